//! A report in CSV: one figure a line, so that one table holds all sheets.

use serde_json::Value;

use super::{AvailabilityReport, csv_text};
use crate::sheet::Figure;

pub(super) fn written(report: &AvailabilityReport, recipe: &str) -> String {
    let mut text = "sheet,row,subject,column,value\n".to_owned();
    for sheet in &report.sheets {
        let key = sheet.layout.key;
        for (row, number) in sheet.rows.iter().zip(1_u64..) {
            let subject = cell(&row[0]);
            for ((column, _), figure) in sheet.layout.columns.iter().zip(row).skip(1) {
                text += &format!("{key},{number},{subject},{column},{}\n", cell(figure));
            }
        }
    }
    text + &format!("recipe,1,,recipe,{recipe}\n")
}

fn cell(figure: &Figure) -> String {
    match figure.value() {
        Value::Null => String::new(),
        Value::String(text) => csv_text(&text),
        number => number.to_string(),
    }
}
