//! A report in JSON: a list of objects for each sheet.

use serde_json::{Map, Value};

use super::AvailabilityReport;
use crate::sheet::Figure;

pub(super) fn written(report: &AvailabilityReport, recipe: &str) -> String {
    let mut all = Map::new();
    all.insert("title".to_owned(), report.title.as_str().into());
    for sheet in &report.sheets {
        let object = |row: &Vec<Figure>| {
            let keys = sheet.layout.columns.iter().map(|(key, _)| (*key).to_owned());
            Value::Object(keys.zip(row.iter().map(Figure::value)).collect())
        };
        all.insert(sheet.layout.key.to_owned(), sheet.rows.iter().map(object).collect());
    }
    all.insert("recipe".to_owned(), recipe.into());
    format!("{:#}\n", Value::Object(all))
}
