//! The public status page as files: HTML, JSON as Statuspage has it, feeds and a badge.
//!
//! ```text
//! View, StatusPage ─▶ public_page ─┐
//! incidents, maintenance ──────────┴▶ PublicPage ─▶ render ─▶ PageFile (path, text)
//! ```
//!
//! [`render`] is a pure function: equal pages at equal times give equal bytes.
//!
//! Invariants:
//!
//! - Text of users stays text. The templates escape it, and nothing here marks a text as safe. No
//!   file has a character that changes the direction of others.
//! - The page has nothing of an incident but the words that a person approved, and nothing of a
//!   maintenance window but its times and its words for the public.
//! - The page needs no script and no other server. It always says from when it is.
#![warn(missing_docs)]

mod bars;
mod feeds;
mod from_view;
mod html;
mod json;
mod model;
mod news;
mod public_names;
mod summary;
#[cfg(test)]
mod tests;
mod uptime;
mod words;

pub use from_view::{declared_page, empty_components, public_page};
pub use model::{
    ComponentState, PageIncident, PageMaintenance, PageUpdate, PublicComponent, PublicDay,
    PublicGroup, PublicImpact, PublicPage, PublicStage,
};
pub use public_names::public_names;
pub use words::check_page;

use holdfast_types::Timestamp;
use holdfast_types::control_chars::changes_direction;

/// A file of a status page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageFile {
    /// Path below the directory of the page, with `/` between its parts.
    pub path: &'static str,
    /// Content of the file.
    pub text: String,
}

/// Returns the files of a page at a moment. Errors: a template failed.
pub fn render(page: &PublicPage, at: Timestamp) -> Result<Vec<PageFile>, askama::Error> {
    let mut files = vec![
        PageFile { path: "index.html", text: html::html(page, at)? },
        PageFile { path: "history.atom", text: feeds::atom(page, at)? },
        PageFile { path: "history.rss", text: feeds::rss(page)? },
    ];
    let json = json::files(page, at).into_iter();
    files.extend(json.map(|(path, value)| PageFile { path, text: format!("{value}\n") }));
    for file in &mut files {
        file.text.retain(|sign| !changes_direction(sign));
    }
    Ok(files)
}
