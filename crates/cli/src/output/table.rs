//! Tables: columns as wide as their widest cell, two spaces apart, nothing drawn. Only a terminal gets long texts last, or cut.

use std::fmt::Write as _;

use holdfast_report::csv_text as quoted;

use super::shown;

/// A text with more characters is long on a terminal.
const LONG: usize = 60;

/// What a cell means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    /// Nothing in particular.
    Plain,
    /// All is well.
    Good,
    /// Something is to be looked at.
    Warn,
    /// Something is broken.
    Bad,
}

/// One cell.
#[derive(Debug, Clone)]
pub(crate) struct Cell {
    text: String,
    /// The value in CSV output, if it differs from the text.
    csv: Option<String>,
    tone: Tone,
}

impl Cell {
    /// A cell with a text.
    pub(crate) fn new(text: impl ToString) -> Self {
        Self::toned(text, Tone::Plain)
    }

    /// A cell that means something.
    pub(crate) fn toned(text: impl ToString, tone: Tone) -> Self {
        Self { text: shown(&text.to_string()).into_owned(), csv: None, tone }
    }

    /// Sets the value in CSV output. Scripts compare it, so it stays when the text is reworded.
    pub(crate) fn with_csv_value(self, value: &str) -> Self {
        Self { csv: Some(shown(value).into_owned()), ..self }
    }

    /// A state, in capitals, toned by its name.
    pub(crate) fn state(state: &str) -> Self {
        let tone = match state {
            "up" | "ready" | "ok" | "running" => Tone::Good,
            "down" | "refused" | "unreachable" | "stopped" | "bad" => Tone::Bad,
            "degraded" | "unknown" | "not_ready" | "restarting" | "warning" => Tone::Warn,
            _ => Tone::Plain,
        };
        Self { text: state.to_ascii_uppercase(), csv: None, tone }
    }

    /// A severity, toned by its name.
    pub(crate) fn severity(severity: &str) -> Self {
        let tone = match severity {
            "critical" | "error" => Tone::Bad,
            "warning" => Tone::Warn,
            _ => Tone::Plain,
        };
        Self::toned(severity, tone)
    }

    /// The cell with the beginning of its text, where that is long.
    fn cut(self) -> Self {
        if length(&self.text) <= LONG {
            return self;
        }
        let start: String = self.text.chars().take(LONG - 1).collect();
        Self { text: start + "…", ..self }
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

/// One column.
#[derive(Debug, Clone)]
struct Column {
    title: String,
    /// The header in CSV output, which scripts rely on.
    csv: String,
    /// Whether only `-o wide` and CSV show it.
    wide: bool,
}

impl Column {
    /// `TITLE=name` gives the CSV header; by default it is the title in snake case.
    fn new(title: &str, wide: bool) -> Self {
        let (title, csv) = title.split_once('=').unwrap_or((title, title));
        Self { title: title.to_owned(), csv: csv.to_ascii_lowercase().replace(' ', "_"), wide }
    }
}

/// Rows under titles.
#[derive(Debug, Clone)]
pub(crate) struct Table {
    columns: Vec<Column>,
    rows: Vec<Vec<Cell>>,
}

impl Table {
    /// A table without rows.
    pub(crate) fn new(titles: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { columns: Vec::new(), rows: Vec::new() }.columns(titles)
    }

    /// Appends columns that are always shown.
    pub(crate) fn columns(self, titles: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.wide_unless(true, titles)
    }

    /// Appends columns that only `-o wide` and CSV show.
    pub(crate) fn wide(self, titles: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.wide_unless(false, titles)
    }

    /// Appends columns that the default format shows only if `is_relevant`.
    pub(crate) fn wide_unless(
        mut self,
        is_relevant: bool,
        titles: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        for title in titles {
            self.columns.push(Column::new(&title.into(), !is_relevant));
        }
        self
    }

    /// Adds a row: one cell for each column.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = Cell>) {
        let cells: Vec<Cell> = cells.into_iter().collect();
        debug_assert_eq!(cells.len(), self.columns.len(), "a cell for each column");
        self.rows.push(cells);
    }

    /// The rows of several groups, with the group in a last column. Cells are matched by their titles.
    pub(super) fn of_groups(tables: Vec<(String, Self)>) -> Option<Self> {
        let mut columns = tables.first()?.1.columns.clone();
        for column in tables.iter().flat_map(|(_, table)| &table.columns) {
            if !columns.iter().any(|known| known.title == column.title) {
                columns.push(column.clone());
            }
        }
        let mut rows: Vec<Vec<Cell>> = Vec::new();
        for (group, table) in tables {
            let place =
                |wanted: &Column| table.columns.iter().position(|own| own.title == wanted.title);
            let places: Vec<Option<usize>> = columns.iter().map(place).collect();
            for row in &table.rows {
                let cells = places.iter().map(|place| place.and_then(|at| row.get(at)));
                let cells = cells.map(|cell| cell.cloned().unwrap_or_else(|| Cell::new("-")));
                rows.push(cells.chain([Cell::new(&group)]).collect());
            }
        }
        columns.push(Column::new("IN", false));
        Some(Self { columns, rows })
    }

    /// Whether there are no rows.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The places of the columns that people see.
    fn shown(&self, wide: bool) -> Vec<usize> {
        (0..self.columns.len()).filter(|&i| wide || !self.columns[i].wide).collect()
    }

    fn width(&self, i: usize) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.get(i)).map(|cell| length(&cell.text));
        cells.chain([length(&self.columns[i].title)]).max().unwrap_or(0)
    }

    /// The table for a terminal: the column with the longest text stands last, where it widens no other line. Further long texts
    /// are cut, unless people want everything.
    pub(crate) fn for_terminal(&self, wide: bool) -> Self {
        let mut places = self.shown(wide);
        // The others keep their order.
        places.sort_by_cached_key(|&i| Some(self.width(i)).filter(|width| *width > LONG));
        let last = places.last().copied();
        let cell = |i: usize, cell: &Cell| match wide || last == Some(i) {
            true => cell.clone(),
            false => cell.clone().cut(),
        };
        let row = |row: &Vec<Cell>| {
            places.iter().filter_map(|&i| Some(cell(i, row.get(i)?))).collect::<Vec<Cell>>()
        };
        Self {
            columns: places.iter().map(|&i| self.columns[i].clone()).collect(),
            rows: self.rows.iter().map(row).collect(),
        }
    }

    /// The table as lines.
    pub(crate) fn render(&self, wide: bool, colour: bool) -> String {
        let shown = self.shown(wide);
        let widths: Vec<usize> = shown.iter().map(|&i| self.width(i)).collect();
        let titles =
            shown.iter().map(|&i| (&*self.columns[i].title, Tone::Plain)).collect::<Vec<_>>();
        let mut lines = line(&titles, &widths, false);
        for row in &self.rows {
            let cells: Vec<(&str, Tone)> = shown
                .iter()
                .filter_map(|&i| row.get(i))
                .map(|cell| (cell.text.as_str(), cell.tone))
                .collect();
            lines.push_str(&line(&cells, &widths, colour));
        }
        lines
    }

    /// The table as comma-separated values (RFC 4180, lines end in LF), titles in lower case.
    pub(crate) fn csv(&self) -> String {
        let titles: Vec<&str> = self.columns.iter().map(|column| &*column.csv).collect();
        let mut lines = titles.join(",");
        lines.push('\n');
        for row in &self.rows {
            let cells: Vec<String> =
                row.iter().map(|cell| quoted(cell.csv.as_ref().unwrap_or(&cell.text))).collect();
            lines.push_str(&cells.join(","));
            lines.push('\n');
        }
        lines
    }
}

fn length(text: &str) -> usize {
    text.chars().count()
}

fn line(cells: &[(&str, Tone)], widths: &[usize], colour: bool) -> String {
    let mut text = String::new();
    for (place, (cell, tone)) in cells.iter().enumerate() {
        let last = place + 1 == cells.len();
        let padding = if last { 0 } else { widths[place] - length(cell) + 2 };
        // Writing to a String cannot fail.
        let _ = write!(text, "{}{:padding$}", paint(cell, *tone, colour), "");
    }
    let mut text = text.trim_end().to_owned();
    text.push('\n');
    text
}

/// The text in the colour of its meaning.
pub(super) fn paint(text: &str, tone: Tone, colour: bool) -> String {
    let code = match tone {
        Tone::Plain => return text.to_owned(),
        Tone::Good => 32,
        Tone::Warn => 33,
        Tone::Bad => 31,
    };
    if colour { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_column_keeps_its_released_csv_header() {
        let table = Table::new(["HEALTH=verdict", "UP FOR"]);
        assert_eq!(table.render(false, false), "HEALTH  UP FOR\n");
        assert_eq!(table.csv(), "verdict,up_for\n");
    }

    #[test]
    fn values_that_would_break_csv_are_quoted() {
        let mut table = Table::new(["UP FOR", "NOTE"]);
        table.row(["a,b".into(), "say \"x\"".into()]);
        table.row(["-".into(), "-2.5s!".into()]);
        table.row(["=1+A1".into(), "@SUM(A1,A2)".into()]);
        let lines = "\"a,b\",\"say \"\"x\"\"\"\n-,-2.5s!\n'=1+A1,\"'@SUM(A1,A2)\"\n";
        assert_eq!(table.csv(), format!("up_for,note\n{lines}"));
    }

    #[test]
    fn what_a_spreadsheet_would_compute_has_an_apostrophe() {
        for (text, expected) in [
            ("+A1", "'+A1"),
            ("-A1", "'-A1"),
            ("-sum", "'-sum"),
            ("+1:1", "'+1:1"),
            ("-1+cmd|' /C calc'!A0", "'-1+cmd|' /C calc'!A0"),
            ("＝A1", "'＝A1"),
            ("x;=A1", "x;'=A1"),
            ("x;y;-A1;-1", "x;y;'-A1;-1"),
            ("x;\"=A1", "\"x;'\"\"=A1\""),
            ("v=DKIM1; k=rsa; p=MIGf+/=", "v=DKIM1; k=rsa; p=MIGf+/="),
        ] {
            assert_eq!(quoted(text), expected);
        }
        for number in ["-", "-1", "+1.5", "-1e-5", "-2.5s!", "+3m20s!", "+49 30 1234", "-5%"] {
            assert_eq!(quoted(number), number);
        }
    }

    #[test]
    fn a_terminal_gets_the_longest_text_last_and_other_long_ones_cut() {
        let mut table = Table::new(["NAME", "DATA", "NOTE", "BY"]);
        let (key, note) = ("k".repeat(400), "n".repeat(61));
        table.row(["a".into(), key.clone().into(), note.clone().into(), "ada".into()]);
        table.row(["b".into(), "1".into(), "2".into(), "ben".into()]);
        let start = "n".repeat(59);
        let (gap, dots) = (" ".repeat(58), "…");
        let expected = format!(
            "NAME  BY   NOTE{gap}DATA\na     ada  {start}{dots}  {key}\nb     ben  2   {gap}1\n"
        );
        assert_eq!(table.for_terminal(false).render(false, false), expected);
        assert!(table.for_terminal(true).render(true, false).contains(&note), "`wide` is whole");
        let piped = table.render(false, false);
        assert!(piped.starts_with("NAME  DATA ") && piped.contains(&note), "{piped}");
        let mut short = Table::new(["NAME"]).wide(["EPOCH"]);
        short.row(["shop".into(), "8".into()]);
        assert_eq!(short.for_terminal(false).render(false, false), "NAME\nshop\n");
    }

    #[test]
    fn cells_are_measured_in_characters() {
        let mut table = Table::new(["MOVE", "AT"]);
        table.row(["eu → us".into(), "1".into()]);
        table.row(["eu".into(), "2".into()]);
        assert_eq!(table.render(false, false), "MOVE     AT\neu → us  1\neu       2\n");
    }
}
