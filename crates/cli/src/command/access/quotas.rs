//! The table of `holdfast list quotas`: what each namespace uses, beside its limits.

use serde_json::Value;

use crate::output::{Cell, Table};

/// Returns a row for each limited or used item of these quotas, which are in their JSON form.
pub(crate) fn table(quotas: &[Value]) -> Table {
    let mut table = Table::new(["NAMESPACE", "ITEM", "USED", "LIMIT"]);
    for row in quotas.iter().flat_map(rows) {
        table.row(row.map(Cell::new));
    }
    table
}

fn rows(quota: &Value) -> Vec<[String; 4]> {
    let (usage, limits) = (&quota["usage"], &quota["spec"]);
    let maps = [usage, limits].into_iter().filter_map(Value::as_object);
    let mut items: Vec<&str> = maps.flatten().map(|(item, _)| item.as_str()).collect();
    items.sort_unstable();
    items.dedup();
    items.retain(|item| *item == "services" || usage[*item] != 0 || !limits[*item].is_null());
    let namespace = quota["name"].as_str().unwrap_or_default();
    let shown = |value: &Value| if value.is_null() { "-".to_owned() } else { value.to_string() };
    let row = |item: &str| {
        [namespace.to_owned(), item.to_owned(), shown(&usage[item]), shown(&limits[item])]
    };
    items.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_shown_beside_its_limit() {
        let quota = serde_json::json!({
            "name": "pay",
            "spec": { "services": 5, "changes_per_second": 10 },
            "usage": { "services": 2, "endpoints": 4, "plans": 0 },
        });
        let lines: Vec<String> = rows(&quota).iter().map(|row| row.join(" ")).collect();
        assert_eq!(lines, ["pay changes_per_second - 10", "pay endpoints 4 -", "pay services 2 5"]);
    }
}
