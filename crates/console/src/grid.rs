//! Tables on a page: what a command printed, with links and buttons, filtered and cut into pages on the server.

use std::ops::Range;

use holdfast_state::regions::registry::GLOBAL_NAME;

use crate::query::Query;
use crate::screen::Link;
use crate::source::{PrintedTable, Shade};

/// Rows on one page of a table.
pub(crate) const PAGE_ROWS: usize = 50;
/// A cell with more characters is prose, which may wrap.
const PROSE: usize = 28;

/// Rows under titles.
#[derive(Debug, Default)]
pub(crate) struct Grid {
    pub titles: Vec<String>,
    pub rows: Vec<Row>,
}

#[derive(Debug, Default)]
pub(crate) struct Row {
    /// Name of what the row is about. The browser keeps the focus with it when rows move.
    pub key: String,
    pub cells: Vec<Cell>,
    pub actions: Vec<Link>,
}

#[derive(Debug, Default)]
pub(crate) struct Cell {
    /// Title of its column, which narrow screens show beside it.
    pub title: String,
    pub text: String,
    pub shade: Shade,
    /// Page that it leads to; empty if there is none.
    pub href: String,
}

/// Place in a long list, and the links to its neighbours.
#[derive(Debug)]
pub(crate) struct Pager {
    pub shown: Range<usize>,
    pub text: String,
    pub links: Vec<Link>,
}

impl Cell {
    pub(crate) fn is_state(&self) -> bool {
        self.shade != Shade::Plain
    }

    pub(crate) fn class(&self) -> &'static str {
        match self.text.len() {
            _ if self.text.is_empty() || self.text == "-" => "none",
            0..=PROSE => "word",
            _ => "prose",
        }
    }
}

impl Row {
    /// Returns the group of a row in a list of all groups; empty in other tables.
    pub(crate) fn group(&self) -> &str {
        self.get("IN")
    }

    /// Names the row by a text, which rows of other groups may have too.
    fn name(&mut self, text: &str) {
        self.key = match self.group() {
            "" | GLOBAL_NAME => text.to_owned(),
            group => format!("{group}/{text}"),
        };
    }

    /// Returns the text in the column of this title.
    pub(crate) fn get(&self, title: &str) -> &str {
        self.cells.iter().find(|cell| cell.title == title).map_or("", |cell| &cell.text)
    }
}

impl Grid {
    pub(crate) fn new(titles: &[&str]) -> Self {
        Self { titles: titles.iter().map(|title| (*title).to_owned()).collect(), rows: Vec::new() }
    }

    pub(crate) fn of(table: PrintedTable) -> Self {
        let mut grid = Self { titles: table.titles, rows: Vec::new() };
        table.rows.into_iter().for_each(|cells| grid.push(cells));
        grid
    }

    pub(crate) fn push(&mut self, cells: impl IntoIterator<Item = (String, Shade)>) {
        let cell = |(title, (text, shade)): (&String, (String, Shade))| Cell {
            title: title.clone(),
            text,
            shade,
            href: String::new(),
        };
        let cells: Vec<Cell> = self.titles.iter().zip(cells).map(cell).collect();
        let key = cells.first().map(|cell| cell.text.clone()).unwrap_or_default();
        let mut row = Row { cells, ..Row::default() };
        row.name(&key);
        self.rows.push(row);
    }

    /// Makes the cells of a column links.
    pub(crate) fn link(&mut self, title: &str, href: impl Fn(&str) -> String) {
        let cells = self.rows.iter_mut().flat_map(|row| &mut row.cells);
        for cell in cells.filter(|cell| cell.title == title && cell.class() != "none") {
            cell.href = href(&cell.text);
        }
    }

    /// Makes the cells of a column links that depend on the whole row.
    pub(crate) fn link_rows(&mut self, title: &str, href: impl Fn(&Row) -> String) {
        for row in &mut self.rows {
            let href = href(row);
            if let Some(cell) = row.cells.iter_mut().find(|cell| cell.title == title) {
                cell.href = href;
            }
        }
    }

    /// Gives each row buttons, and names it by its text in a column.
    pub(crate) fn act(&mut self, title: &str, actions: impl Fn(&Row) -> Vec<Link>) {
        for row in &mut self.rows {
            let key = row.get(title).to_owned();
            row.name(&key);
            row.actions = actions(row);
        }
    }

    pub(crate) fn has_actions(&self) -> bool {
        self.rows.iter().any(|row| !row.actions.is_empty())
    }

    /// Leaves columns out.
    pub(crate) fn without(&mut self, titles: &[&str]) {
        self.titles.retain(|title| !titles.contains(&title.as_str()));
        for row in &mut self.rows {
            row.cells.retain(|cell| !titles.contains(&cell.title.as_str()));
        }
    }

    /// Keeps the rows that have every word of a search.
    pub(crate) fn search(&mut self, wanted: &str) {
        self.rows.retain(|row| matches(wanted, row.cells.iter().map(|cell| cell.text.as_str())));
    }
}

/// Whether each word of a search is in one of the texts, in small letters or capitals.
pub(crate) fn matches<'a>(wanted: &str, texts: impl IntoIterator<Item = &'a str>) -> bool {
    if wanted.is_empty() {
        return true;
    }
    let all = texts.into_iter().collect::<Vec<_>>().join(" ").to_lowercase();
    wanted.to_lowercase().split_whitespace().all(|word| all.contains(word))
}

impl Pager {
    /// Finds the rows that the field `page` asks for; beyond the end, the last ones.
    pub(crate) fn of(total: usize, page: &str, query: &Query) -> Self {
        let last = total.div_ceil(PAGE_ROWS).max(1);
        let number = query.get("page").parse().unwrap_or(1_usize).clamp(1, last);
        let shown = (number - 1) * PAGE_ROWS..total.min(number * PAGE_ROWS);
        let steps = [("First", 1), ("Previous", number - 1), ("Next", number + 1), ("Last", last)];
        let steps = steps.into_iter().filter(|(_, to)| *to != number && (1..=last).contains(to));
        let link = |(label, to): (&str, usize)| {
            Link::new(label, query.with(page, "page", &to.to_string()))
        };
        let text = match total {
            0 => "Nothing matches.".to_owned(),
            _ => format!("{}–{} of {total}", shown.start + 1, shown.end),
        };
        Self { shown, text, links: steps.map(link).collect() }
    }
}
