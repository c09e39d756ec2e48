//! Prints: one page of data as a table for people, or the same data as JSON, YAML or CSV for programs.
//!
//! A command makes a [`Page`] and does not know the format. JSON and YAML are the message of the API in snake_case,
//! complete; the table is what people need of it, and `wide` shows the rest. Colour appears on a terminal only.

mod joined;
pub(crate) mod json;
mod table;
pub(crate) mod tree;

use std::io::{self, IsTerminal as _, Write as _};
use std::sync::Arc;

use holdfast_manifest::json::plain;
pub(crate) use holdfast_manifest::json::pretty;
use holdfast_present::sanitize::shown_lines;
use holdfast_types::control_chars::changes_direction;
use serde_json::Value;

pub(crate) use holdfast_client::AsOf;
pub use holdfast_client::note;
pub(crate) use holdfast_present::sanitize::{SECRET, fact, shown};
pub(crate) use joined::GroupPart;
pub(crate) use table::{Cell, Table, Tone};
pub(crate) use tree::tree;

use crate::failure::Failure;
use crate::groups::GroupHints;

/// The form of the output.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Human-readable output.
    #[default]
    Table,
    /// Human-readable output with all details.
    Wide,
    /// One JSON document; for a stream, one per line.
    Json,
    /// One YAML document; for a stream, one per event.
    Yaml,
    /// The rows of the first table.
    Csv,
}

impl Format {
    /// Whether people read it.
    pub(crate) fn is_text(self) -> bool {
        matches!(self, Self::Table | Self::Wide)
    }
}

/// A part of a page as people see it.
#[derive(Debug, Clone)]
enum Block {
    Text(String),
    Warning(String),
    Table(Table),
    /// For csv alone.
    Rows(Table),
}

/// What shows the text to people.
#[derive(Debug, Clone, Copy, Default)]
struct Screen {
    /// Whether it shows colours.
    colour: bool,
    /// Whether it is a terminal, which wraps long lines.
    terminal: bool,
}

/// What a command has to show.
#[derive(Debug, Clone)]
pub struct Page {
    data: Value,
    blocks: Vec<Block>,
    /// What csv prints of a page of several groups.
    rows: Option<Table>,
}

impl Page {
    /// A page with this data for programs, and nothing for people yet.
    pub(crate) fn new(data: Value) -> Self {
        Self { data, blocks: Vec::new(), rows: None }
    }

    /// A page with one line for people.
    pub fn line(data: Value, text: impl Into<String>) -> Self {
        Self::new(data).text(text)
    }

    /// Lines for people.
    pub fn text(mut self, text: impl Into<String>) -> Self {
        self.blocks.push(Block::Text(text.into()));
        self
    }

    /// Adds a key to the data.
    pub(crate) fn with(mut self, key: &str, value: Value) -> Self {
        self.data[key] = value;
        self
    }

    /// Lines that people must not miss.
    pub fn warnings(mut self, texts: impl IntoIterator<Item = String>) -> Self {
        self.blocks.extend(texts.into_iter().map(Block::Warning));
        self
    }

    /// The number of its warnings.
    pub(crate) fn warned(&self) -> usize {
        self.blocks.iter().filter(|block| matches!(block, Block::Warning(_))).count()
    }

    /// A table.
    pub(crate) fn table(mut self, table: Table) -> Self {
        self.blocks.push(Block::Table(table));
        self
    }

    /// A table, or this text if it is empty. CSV output has the header in either case.
    pub(crate) fn table_or_placeholder(self, table: Table, if_empty: impl Into<String>) -> Self {
        if table.is_empty() { self.text(if_empty).rows(table) } else { self.table(table) }
    }

    /// Rows that csv prints and people do not see: they have lines instead.
    pub(crate) fn rows(mut self, table: Table) -> Self {
        self.blocks.push(Block::Rows(table));
        self
    }

    /// The page in a format, whole. Errors: it cannot be told in that format.
    pub(crate) fn render(&self, format: Format, colour: bool) -> Result<String, Failure> {
        self.render_for(format, Screen { colour, terminal: false })
    }

    fn render_for(&self, format: Format, screen: Screen) -> Result<String, Failure> {
        match format {
            Format::Table => Ok(self.for_people(false, screen)),
            Format::Wide => Ok(self.for_people(true, screen)),
            Format::Json => Ok(pretty(&self.data)),
            Format::Yaml => yaml(&self.data),
            Format::Csv => self.csv(),
        }
    }

    fn for_people(&self, wide: bool, Screen { colour, terminal }: Screen) -> String {
        let mut lines = String::new();
        for block in &self.blocks {
            let text = match block {
                Block::Text(text) => shown_lines(text).into_owned(),
                Block::Warning(text) => {
                    table::paint(&format!("! {}", shown(text)), Tone::Warn, colour)
                }
                Block::Table(table) if terminal => table.for_terminal(wide).render(wide, colour),
                Block::Table(table) => table.render(wide, colour),
                Block::Rows(_) => String::new(),
            };
            lines.push_str(&text);
            if !text.is_empty() && !text.ends_with('\n') {
                lines.push('\n');
            }
        }
        lines
    }

    fn first_table(&self) -> Option<&Table> {
        self.blocks.iter().find_map(|block| match block {
            Block::Table(table) | Block::Rows(table) => Some(table),
            Block::Text(_) | Block::Warning(_) => None,
        })
    }

    fn csv(&self) -> Result<String, Failure> {
        let table = self.rows.as_ref().or_else(|| self.first_table());
        table.map(Table::csv).ok_or_else(|| {
            Failure::usage("this command has no rows to print as csv").next("use -o json")
        })
    }
}

fn yaml(data: &Value) -> Result<String, Failure> {
    let text = serde_saphyr::to_string(data).map_err(|error| {
        Failure::error(format!("cannot print this as YAML: {error}")).next("use -o json")
    })?;
    // YAML takes these as they are; JSON has an escape for each.
    Ok(if text.contains(changes_direction) { pretty(data) } else { text })
}

/// Where output goes, and in which form.
#[derive(Debug, Clone)]
pub struct Output {
    /// The form.
    pub format: Format,
    screen: Screen,
    /// Told with the data.
    pub as_of: AsOf,
    /// What the answers have said of the groups.
    pub(crate) told: Arc<GroupHints>,
    /// Whether the agent chooses the group, so that programs must be told whose log an index is of.
    pub names_group: bool,
    /// Whether commands in its pages get the `--in` that they need.
    pub(crate) aims_advice: bool,
    /// Takes its pages, where they are not printed at once.
    held: Option<joined::Held>,
}

impl Output {
    /// Standard output; in colour on a terminal, unless `NO_COLOR` is set (no-color.org).
    pub(crate) fn standard(format: Format) -> Self {
        let wanted = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let terminal = io::stdout().is_terminal();
        let screen = Screen { colour: wanted && terminal, terminal };
        let (as_of, told) = (AsOf::default(), Arc::default());
        Self { format, screen, as_of, told, names_group: false, aims_advice: false, held: None }
    }

    /// Prints a page.
    pub fn page(&self, page: &Page) -> Result<(), Failure> {
        let needs_aim = self.aims_advice && self.told.several.get().is_some();
        let aimed = needs_aim.then(|| page.aimed(&self.told));
        let page = aimed.as_ref().unwrap_or(page);
        if self.hold(page) {
            return Ok(());
        }
        let group = self.told.group.get();
        let group = group.filter(|_| self.names_group && page.data.get("index").is_some());
        let text = match (self.as_of.get(), &page.data) {
            (as_of, Value::Object(data))
                if matches!(self.format, Format::Json | Format::Yaml)
                    && (as_of.is_some() || group.is_some()) =>
            {
                let mut data = data.clone();
                data.extend(as_of.map(|as_of| ("as_of".to_owned(), as_of.clone())));
                data.extend(group.map(|group| ("in".to_owned(), Value::from(group.as_str()))));
                Page::new(data.into()).render(self.format, false)
            }
            _ => page.render_for(self.format, self.screen),
        };
        write(&text?)
    }

    /// Prints one event of a stream at once: a line for people, or a document for programs.
    pub(crate) fn event(&self, line: &str, data: &Value) -> Result<(), Failure> {
        match self.format {
            Format::Table | Format::Wide => write(&format!("{}\n", shown_lines(line))),
            Format::Json => write(&plain(format!("{data}\n"))),
            Format::Yaml => write(&format!("---\n{}", yaml(data)?)),
            Format::Csv => {
                Err(Failure::usage("a stream cannot be printed as csv").next("use -o json"))
            }
        }
    }

    /// Prints one page of several: programs get a document for each, as of events.
    pub(crate) fn one_of_several(&self, page: &Page) -> Result<(), Failure> {
        match self.format {
            Format::Json | Format::Yaml => self.event("", &page.data),
            Format::Table | Format::Wide | Format::Csv => self.page(page),
        }
    }

    /// Shows a page to people beside the output, whatever its form.
    pub(crate) fn aside(&self, page: &Page) {
        note(page.for_people(false, Screen::default()).trim_end());
    }

    /// Prints text as it is. For a terminal, it writes out what terminals act on, as JSON does.
    pub(crate) fn raw(&self, text: &str) -> Result<(), Failure> {
        match self.screen.terminal {
            true => write(&plain(text.to_owned())),
            false => write(text),
        }
    }

    /// Prints data as JSON, whatever the form.
    pub(crate) fn json(&self, data: &Value) -> Result<(), Failure> {
        write(&pretty(data))
    }
}

fn write(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    let result = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    result.map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::closed(),
        _ => Failure::error(format!("cannot write to standard output: {error}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn page() -> Page {
        let mut table = Table::new(["NAME", "STATE"]).wide(["EPOCH"]);
        table.row([Cell::new("shop"), Cell::state("up"), Cell::new(88)]);
        table.row([Cell::new("a-longer-name"), Cell::state("down"), Cell::new(7)]);
        Page::new(json!({"services": [{"name": "shop", "epoch": 88}]}))
            .text("cluster c")
            .warnings(["paused".to_owned()])
            .table(table)
    }

    #[test]
    fn one_page_has_every_form() {
        let render = |format| page().render(format, false).expect("printable");
        let table =
            "cluster c\n! paused\nNAME           STATE\nshop           UP\na-longer-name  DOWN\n";
        assert_eq!(render(Format::Table), table);
        assert!(
            render(Format::Wide)
                .contains("NAME           STATE  EPOCH\nshop           UP     88\n")
        );
        assert_eq!(render(Format::Csv), "name,state,epoch\nshop,UP,88\na-longer-name,DOWN,7\n");
        let json: Value = serde_json::from_str(&render(Format::Json)).expect("JSON");
        assert_eq!(json["services"][0]["epoch"], 88);
        assert!(render(Format::Yaml).contains("name: shop"));
    }

    #[test]
    fn json_has_nothing_that_a_terminal_acts_on() {
        let data = json!({ "ö\u{9b}2J": "\u{7f}\u{1b}" });
        let text = pretty(&data);
        assert_eq!(text, "{\n  \"ö\\u009b2J\": \"\\u007f\\u001b\"\n}\n");
        assert_eq!(serde_json::from_str::<Value>(&text).expect("JSON"), data);
    }

    #[test]
    fn no_form_of_a_page_turns_the_writing_direction() {
        let odd = "user:a\u{202e}b\u{2066}c\u{9b}";
        let mut table = Table::new(["SUBJECT"]);
        table.row([odd.into()]);
        let data = json!({ "subject": odd });
        let page = Page::new(data.clone()).text(odd).table(table);
        let is_odd = |one: char| changes_direction(one) || one == '\u{9b}';
        for format in [Format::Table, Format::Wide, Format::Json, Format::Yaml, Format::Csv] {
            let text = page.render(format, false).expect("printable");
            assert!(!text.contains(is_odd), "{format:?}: {text:?}");
        }
        let yaml = page.render(Format::Yaml, false).expect("printable");
        assert_eq!(serde_saphyr::from_str::<Value>(&yaml).expect("YAML"), data);
    }

    #[test]
    fn colour_surrounds_words_and_not_the_padding() {
        let text = page().render(Format::Table, true).expect("printable");
        assert!(text.contains("\u{1b}[32mUP\u{1b}[0m\n"), "{text:?}");
        assert!(text.contains("\u{1b}[31mDOWN\u{1b}[0m\n"), "{text:?}");
    }

    #[test]
    fn an_empty_list_is_a_sentence_for_people_and_a_header_in_csv() {
        let page =
            Page::new(json!({})).table_or_placeholder(Table::new(["ID", "BY"]), "no requests");
        assert_eq!(page.render(Format::Table, false).expect("printable"), "no requests\n");
        assert_eq!(page.render(Format::Csv, false).expect("printable"), "id,by\n");
    }

    #[test]
    fn a_page_without_rows_has_no_csv() {
        let failure =
            Page::line(json!({}), "done").render(Format::Csv, false).expect_err("no rows");
        assert_eq!(failure.exit().code(), 64);
    }
}
