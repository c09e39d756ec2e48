//! The forms of a report: Markdown and HTML for people, CSV and JSON for programs.
//!
//! Each has all sheets, and ends with the recipe from which the report can be computed again.

mod csv;
mod escape_csv;
mod escape_direction;
mod escape_markdown;
mod html;
mod json;
mod markdown;

pub use escape_csv::csv_text;
pub(crate) use escape_direction::undirected;
pub use escape_markdown::markdown_text;

use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use crate::method;
use crate::recipe::{Formulas, OtherSource, ReportRecipe};
use crate::request::ReportRequest;
use crate::sheet::{Figure, Sheet};
use crate::summary::Summary;

/// Form in which a report is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReportForm {
    /// Markdown with tables.
    Markdown,
    /// One page that needs no script and no other file.
    Html,
    /// One figure a line: sheet, row, subject, column and value.
    Csv,
    /// One object with a list for each sheet.
    Json,
}

/// A computed report.
#[derive(Debug)]
pub struct AvailabilityReport {
    /// `true` if nothing is known of some time that a service spent in another group.
    pub has_gap: bool,
    pub(crate) request: ReportRequest,
    pub(crate) title: String,
    /// Sentences that say which time the report covers.
    pub(crate) covers: String,
    pub(crate) zone: TimeZone,
    pub(crate) sheets: Vec<Sheet>,
    /// Only HTML shows it.
    pub(crate) summary: Option<Summary>,
    /// Sequence of the last audit record that it rests on.
    pub(crate) through: u64,
    pub(crate) others: Option<Vec<OtherSource>>,
    pub(crate) formulas: Formulas,
}

impl AvailabilityReport {
    /// Returns the text of the report; equal reports give equal bytes.
    pub fn written(&self, form: ReportForm) -> String {
        let (request, through, formulas) = (self.request.clone(), self.through, self.formulas);
        let others = self.others.clone();
        let recipe = ReportRecipe { request, form, through, others, formulas }.to_string();
        match form {
            ReportForm::Markdown => markdown::written(self, &recipe),
            ReportForm::Html => undirected(&html::written(self, &recipe)),
            ReportForm::Csv => undirected(&csv::written(self, &recipe)),
            ReportForm::Json => json::written(self, &recipe),
        }
    }

    /// Returns `true` if both reports say the same, whichever records they rest on.
    pub fn says_the_same_as(&self, other: &Self) -> bool {
        let is_same = |(one, other): (&Sheet, &Sheet)| {
            one.layout.key == method::KEY || one.rows == other.rows
        };
        self.sheets.len() == other.sheets.len()
            && self.sheets.iter().zip(&other.sheets).all(is_same)
    }
}

/// Returns for each column whether it has numbers, which are set to the right.
fn numeric(sheet: &Sheet) -> Vec<bool> {
    let column = |place: usize| sheet.rows.iter().any(|row| Figure::is_number(&row[place]));
    (0..sheet.layout.columns.len()).map(column).collect()
}
