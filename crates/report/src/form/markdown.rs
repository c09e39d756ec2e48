//! A report in Markdown. Its tables are aligned, so that a terminal shows them well too.

use jiff::tz::TimeZone;

use super::{AvailabilityReport, markdown_text, numeric};
use crate::sheet::{Figure, Sheet};

/// A longer cell does not widen its column.
const WIDEST: usize = 40;

pub(super) fn written(report: &AvailabilityReport, recipe: &str) -> String {
    let mut text = format!("# {}\n\n{}\n", markdown_text(&report.title), report.covers);
    for sheet in &report.sheets {
        let body = match sheet.rows.is_empty() {
            true => format!("{}\n", sheet.layout.if_empty),
            false => table(sheet, &report.zone),
        };
        text += &format!("\n## {}\n\n{body}", sheet.layout.title);
    }
    text + &format!("\n<!-- {recipe} -->\n")
}

fn table(sheet: &Sheet, zone: &TimeZone) -> String {
    let cell = |figure: &Figure| match figure {
        Figure::Text(text) => markdown_text(text),
        other => other.shown(zone),
    };
    let titles = sheet.layout.columns.iter().map(|(_, title)| (*title).to_owned()).collect();
    let mut rows: Vec<Vec<String>> = vec![titles];
    rows.extend(sheet.rows.iter().map(|row| row.iter().map(cell).collect::<Vec<_>>()));
    let width = |place: usize| {
        let lengths = rows.iter().map(|row| row[place].chars().count());
        lengths.filter(|length| *length <= WIDEST).max().unwrap_or_default().max(3)
    };
    let columns = numeric(sheet).into_iter().enumerate();
    let columns: Vec<(bool, usize)> = columns.map(|(place, right)| (right, width(place))).collect();
    let rule =
        |(right, width): &(bool, usize)| "-".repeat(width - 1) + if *right { ":" } else { "-" };
    rows.insert(1, columns.iter().map(rule).collect());
    let padded = |(cell, &(right, width)): (&String, &(bool, usize))| match right {
        true => format!("{cell:>width$}"),
        false => format!("{cell:<width$}"),
    };
    let line = |row: &Vec<String>| {
        format!("| {} |\n", Vec::from_iter(row.iter().zip(&columns).map(padded)).join(" | "))
    };
    rows.iter().map(line).collect()
}
