//! Sheets: the tables of a report, with figures that know how people and programs read them.
//!
//! Shares are cut and never rounded up, so only a faultless time has 100 %.

use std::time::Duration;

use holdfast_types::Timestamp;
use holdfast_types::time::spelled;
use jiff::tz::TimeZone;
use serde_json::Value;

/// A whole in the unit of [`Figure::Share`].
pub(crate) const WHOLE: i64 = 1_000_000;

/// One cell of a sheet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Figure {
    /// It was not measured, or has not happened.
    Absent,
    Text(String),
    Count(u64),
    At(Timestamp),
    /// Milliseconds without a service, which people read as `h:mm:ss`.
    Downtime(u64),
    /// Milliseconds from one thing to the next.
    Delay(u64),
    /// Millionths of a whole, which all read as a percentage.
    Share(i64),
    /// The difference of two shares.
    Trend(i64),
}

impl Figure {
    pub(crate) fn text(text: impl ToString) -> Self {
        Self::Text(text.to_string())
    }

    pub(crate) fn count(count: usize) -> Self {
        Self::Count(count as u64)
    }

    /// Returns the share of a part in a whole, which is absent if the whole is empty.
    pub(crate) fn ratio(part: usize, whole: usize) -> Self {
        Self::maybe((part as i64 * WHOLE).checked_div(whole as i64), Self::Share)
    }

    /// Returns the figure of a value that may be absent.
    pub(crate) fn maybe<T>(value: Option<T>, figure: impl FnOnce(T) -> Self) -> Self {
        value.map_or(Self::Absent, figure)
    }

    pub(crate) fn is_number(&self) -> bool {
        !matches!(self, Self::Absent | Self::Text(_) | Self::At(_))
    }

    /// Returns the figure as people read it in a time zone.
    pub(crate) fn shown(&self, zone: &TimeZone) -> String {
        match self {
            Self::Absent => "–".to_owned(),
            Self::Text(text) => text.clone(),
            Self::Count(count) => count.to_string(),
            Self::At(at) => local(*at, zone),
            Self::Downtime(ms) => {
                let seconds = ms.div_ceil(1000);
                format!("{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
            }
            Self::Delay(ms) => spelled(Duration::from_millis(*ms)),
            Self::Share(share) => format!("{} %", percent(*share)),
            Self::Trend(trend) if *trend > 0 => format!("+{}", percent(*trend)),
            Self::Trend(trend) => percent(*trend),
        }
    }

    /// Returns the figure for programs: times in UTC, milliseconds, and percentages.
    pub(crate) fn value(&self) -> Value {
        match self {
            Self::Absent => Value::Null,
            Self::Text(text) => text.as_str().into(),
            Self::At(at) => at.to_string().into(),
            Self::Count(number) | Self::Downtime(number) | Self::Delay(number) => (*number).into(),
            Self::Share(share) | Self::Trend(share) => (*share as f64 / 10_000.0).into(),
        }
    }
}

/// Returns millionths as a percentage without needless zeros.
fn percent(share: i64) -> String {
    let (sign, size) = (if share < 0 { "-" } else { "" }, share.unsigned_abs());
    let text = format!("{sign}{}.{:04}", size / 10_000, size % 10_000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Returns a time as the clocks of a zone show it, with their offset.
pub(crate) fn local(at: Timestamp, zone: &TimeZone) -> String {
    let moment = i64::try_from(at.0).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    let shown = |moment: jiff::Timestamp| {
        moment.to_zoned_datetime(zone.clone()).strftime("%Y-%m-%d %H:%M:%S %:z").to_string()
    };
    moment.map_or_else(|| at.to_string(), shown)
}

/// What a sheet is called and which columns it has.
#[derive(Debug)]
pub(crate) struct Layout {
    /// Name for programs.
    pub(crate) key: &'static str,
    pub(crate) title: &'static str,
    /// What people read in place of a table without rows.
    pub(crate) if_empty: &'static str,
    /// Each column's name for programs, with the unit last, and its title for people.
    pub(crate) columns: &'static [(&'static str, &'static str)],
}

/// One table of a report.
#[derive(Debug)]
pub(crate) struct Sheet {
    pub(crate) layout: &'static Layout,
    pub(crate) rows: Vec<Vec<Figure>>,
}

impl Sheet {
    pub(crate) fn new(
        layout: &'static Layout,
        rows: impl IntoIterator<Item = Vec<Figure>>,
    ) -> Self {
        let rows: Vec<Vec<Figure>> = rows.into_iter().collect();
        assert!(rows.iter().all(|row| row.len() == layout.columns.len()), "{}", layout.key);
        Self { layout, rows }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_read_no_better_figure_than_was_measured() {
        let paris = TimeZone::get("Europe/Paris").expect("it is a zone");
        for (figure, expected) in [
            (Figure::Share(999_949), "99.9949 %"),
            (Figure::Share(WHOLE), "100 %"),
            (Figure::Share(0), "0 %"),
            (Figure::Share(-2_500), "-0.25 %"),
            (Figure::Trend(100), "+0.01"),
            (Figure::Downtime(1), "0:00:01"),
            (Figure::Downtime(90_061_000), "25:01:01"),
            (Figure::At(Timestamp(1_795_227_886_123)), "2026-11-21 03:24:46 +01:00"),
        ] {
            assert_eq!(figure.shown(&paris), expected);
        }
    }
}
