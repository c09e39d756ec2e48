//! One page of what several groups have printed.
//!
//! People get each group under its name. Programs get the global group's data, whose lists go on
//! with the rows of the region groups; each of these rows has the field `in`.

use std::sync::Arc;

use holdfast_state::regions::registry::GLOBAL_NAME;
use parking_lot::Mutex;
use serde_json::{Map, Value};

use super::{AsOf, Block, Output, Page, Table};
use crate::failure::Failure;
use crate::groups::{GroupHints, RegionGroupAdvice as _};

/// Pages that wait until it is known whether other groups add to them.
pub(super) type Held = Arc<Mutex<Vec<Page>>>;

/// What one group adds to a page.
#[derive(Debug)]
pub(crate) struct GroupPart {
    /// Name of the group.
    pub name: String,
    /// Why its part is missing.
    pub problem: Option<String>,
    pages: Vec<Page>,
    as_of: Option<Value>,
}

impl GroupPart {
    /// The part of a group that has printed nothing.
    pub(crate) fn empty(name: String) -> Self {
        Self { name, problem: None, pages: Vec::new(), as_of: None }
    }

    /// Whether there is anything to show.
    pub(crate) fn has_news(&self) -> bool {
        self.problem.is_some() || !self.pages.is_empty()
    }

    /// The part of a group that has printed to this output.
    pub(crate) fn of(name: String, out: &Output) -> Self {
        Self { pages: out.take_held(), as_of: out.as_of.get().cloned(), ..Self::empty(name) }
    }
}

impl Output {
    /// The same output, which holds its pages back; their data is as old as `as_of` says.
    pub(crate) fn holding(&self, as_of: AsOf) -> Self {
        Self { held: Some(Held::default()), as_of, told: Arc::default(), ..self.clone() }
    }

    /// Prints what was held back, as it is.
    pub(crate) fn release(&self) -> Result<(), Failure> {
        let direct = Self { held: None, ..self.clone() };
        self.take_held().iter().try_for_each(|page| direct.page(page))
    }

    /// Holds a page back; returns whether this output does so.
    pub(super) fn hold(&self, page: &Page) -> bool {
        let Some(held) = &self.held else { return false };
        held.lock().push(page.clone());
        true
    }

    fn take_held(&self) -> Vec<Page> {
        let Some(held) = &self.held else { return Vec::new() };
        std::mem::take(&mut *held.lock())
    }
}

impl Page {
    /// The same page, whose advice reaches the group that answered.
    pub(super) fn aimed(&self, told: &GroupHints) -> Self {
        let mut page = self.clone();
        for block in &mut page.blocks {
            if let Block::Text(text) | Block::Warning(text) = block {
                *text = told.aim(text);
            }
        }
        aim_steps(&mut page.data, told);
        page
    }

    /// The parts as one page; that of the global group comes first.
    pub(crate) fn joined(parts: Vec<GroupPart>) -> Self {
        let (mut data, mut blocks, mut rows) = (Map::new(), Vec::new(), Vec::new());
        for GroupPart { name, problem, pages, as_of } in parts {
            let gap = if blocks.is_empty() { "" } else { "\n" };
            blocks.push(Block::Text(format!("{gap}group {name}")));
            let mut own = Map::new();
            for page in pages {
                rows.extend(page.first_table().map(|table| (name.clone(), table.clone())));
                blocks.extend(page.blocks);
                if let Value::Object(fields) = page.data {
                    own.extend(fields);
                }
            }
            own.extend(as_of.map(|as_of| ("as_of".to_owned(), as_of)));
            if let Some(problem) = problem {
                append(&mut data, "unanswered", [Value::from(name.as_str())]);
                blocks.push(Block::Warning(problem));
            }
            add(&mut data, &name, own);
        }
        if data.contains_key("unanswered") && data.contains_key("healthy") {
            data.insert("healthy".to_owned(), false.into());
        }
        Self { data: data.into(), blocks, rows: Table::of_groups(rows) }
    }
}

fn aim_steps(data: &mut Value, told: &GroupHints) {
    if let Some(Value::String(text)) = data.get_mut("next_step") {
        *text = told.aim(text);
    }
    match data {
        Value::Array(list) => list.iter_mut().for_each(|item| aim_steps(item, told)),
        Value::Object(fields) => fields.values_mut().for_each(|field| aim_steps(field, told)),
        _ => {}
    }
}

fn append(data: &mut Map<String, Value>, key: &str, more: impl IntoIterator<Item = Value>) {
    if let Value::Array(list) = data.entry(key).or_insert_with(|| Value::Array(Vec::new())) {
        list.extend(more);
    }
}

/// Adds the data of a group: its rows to the lists, and the rest under `region_groups`.
fn add(data: &mut Map<String, Value>, name: &str, own: Map<String, Value>) {
    if name == GLOBAL_NAME {
        data.extend(own);
        return;
    }
    let mut rest = Map::from_iter([("in".to_owned(), Value::from(name))]);
    for (key, value) in own {
        match value {
            Value::Array(mut list) if list.iter().all(Value::is_object) => {
                for row in list.iter_mut().filter_map(Value::as_object_mut) {
                    row.insert("in".to_owned(), name.into());
                }
                append(data, &key, list);
            }
            value => {
                if key == "healthy" && value == false {
                    data.insert(key.clone(), false.into());
                }
                rest.insert(key, value);
            }
        }
    }
    append(data, "region_groups", [Value::Object(rest)]);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::output::Format;

    fn part(group: &str, service: &str, index: u64) -> GroupPart {
        let mut table = Table::new(["SERVICE"]);
        table.row([service.into()]);
        let data = json!({ "services": [{ "id": service }], "index": index, "healthy": true });
        GroupPart { pages: vec![Page::new(data).table(table)], ..GroupPart::empty(group.into()) }
    }

    #[test]
    fn csv_has_the_cells_of_groups_with_other_columns_under_their_titles() {
        let part = |group: &str, titles: &[&'static str]| {
            let mut table = Table::new(titles.iter().copied());
            table.row(titles.iter().map(|title| format!("{group}.{title}").into()));
            let pages = vec![Page::new(json!({})).table(table)];
            GroupPart { pages, ..GroupPart::empty(group.into()) }
        };
        let parts = [part("global", &["ap", "us"]), part("us", &["us"]), part("eu", &["eu", "us"])];
        let text = Page::joined(parts.into()).render(Format::Csv, false).expect("printable");
        assert_eq!(
            text.lines().collect::<Vec<_>>(),
            ["ap,us,eu,in", "global.ap,global.us,-,global", "-,us.us,-,us", "-,eu.us,eu.eu,eu"]
        );
    }

    #[test]
    fn every_format_has_all_groups_and_names_the_silent_one() {
        let silent =
            GroupPart { problem: Some("us is away".into()), ..GroupPart::empty("us".into()) };
        let page = Page::joined(vec![part("global", "www", 9), part("eu", "shop", 4), silent]);
        let shown = |format| page.render(format, false).expect("printable");
        assert_eq!(
            shown(Format::Table),
            "group global\nSERVICE\nwww\n\ngroup eu\nSERVICE\nshop\n\ngroup us\n! us is away\n"
        );
        assert_eq!(
            shown(Format::Csv).lines().collect::<Vec<_>>(),
            ["service,in", "www,global", "shop,eu"]
        );
        let data: Value = serde_json::from_str(&shown(Format::Json)).expect("JSON");
        let expected = json!({
            "services": [{ "id": "www" }, { "id": "shop", "in": "eu" }],
            "index": 9,
            "healthy": false,
            "region_groups": [{ "in": "eu", "index": 4, "healthy": true }, { "in": "us" }],
            "unanswered": ["us"],
        });
        assert_eq!(data, expected);
    }
}
