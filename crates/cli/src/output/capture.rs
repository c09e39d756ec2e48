//! Keeps what a command prints, for the console: its pages and its notes, in their order.

use std::cell::RefCell;

use holdfast_console::{Printed, PrintedBlock};

use super::sanitize::shown_lines;
use super::{Block, Page};

tokio::task_local! {
    static PRINTED: RefCell<Printed>;
}

/// Runs work that prints pages and notes; returns its result, and what it would have printed.
pub(crate) async fn captured<T>(work: impl Future<Output = T>) -> (T, Printed) {
    let kept = async { (work.await, PRINTED.with(RefCell::take)) };
    PRINTED.scope(RefCell::default(), kept).await
}

/// Returns `true` if the console takes what is printed.
pub(crate) fn is_captured() -> bool {
    PRINTED.try_with(|_| ()).is_ok()
}

/// Keeps a page; returns whether anybody captures it.
pub(super) fn keep_page(page: &Page) -> bool {
    let block = |block: &Block| match block {
        Block::Text(text) => PrintedBlock::Text(shown_lines(text).into_owned()),
        Block::Warning(text) => PrintedBlock::Warning(shown_lines(text).into_owned()),
        Block::Table(table) => PrintedBlock::Table(table.printed()),
        Block::Rows(table) => PrintedBlock::Rows(table.printed()),
    };
    let kept = PRINTED.try_with(|printed| {
        let mut printed = printed.borrow_mut();
        printed.data = page.data.clone();
        printed.blocks.extend(page.blocks.iter().map(block));
    });
    kept.is_ok()
}

/// Keeps a note; returns whether anybody captures it.
pub(super) fn keep_note(text: &str) -> bool {
    let note = || PrintedBlock::Warning(shown_lines(text.trim_start_matches("! ")).into_owned());
    PRINTED.try_with(|printed| printed.borrow_mut().blocks.push(note())).is_ok()
}
