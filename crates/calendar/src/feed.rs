//! The calendar feed (RFC 5545): one event per interval, in UTC.
//!
//! Times with a zone would need that zone's rules in the feed. Texts of users are escaped, so that
//! no text adds a line or an event.

use holdfast_types::Timestamp;
use holdfast_types::control_chars::changes_direction;

use crate::stamp::stamp;
use crate::window::Interval;

/// The media type of the feed.
pub const FEED_TYPE: &str = "text/calendar; charset=utf-8";

/// A line has no more bytes, without its end.
const LONGEST_LINE: usize = 75;

/// An event of the feed: one interval of a window.
#[derive(Debug, Clone, Copy)]
pub struct Planned<'a> {
    /// The name of the window. No other window of the group has it.
    pub window: &'a str,
    /// Whether the window repeats. Then each start is an event of its own.
    pub repeats: bool,
    /// What calendars show.
    pub summary: &'a str,
    /// When it takes place.
    pub interval: Interval,
    /// The number of changes to the declaration.
    pub revision: u64,
    /// When the declaration last changed.
    pub changed: Timestamp,
    /// Whether it does not take place after all.
    pub cancelled: bool,
}

impl Planned<'_> {
    /// The name by which calendars know the event again after a change.
    fn uid(&self, group: &str) -> String {
        if self.repeats {
            format!("{}-{}@{group}", self.window, stamp(self.interval.from))
        } else {
            format!("{}@{group}", self.window)
        }
    }

    fn write(&self, group: &str, feed: &mut String) {
        let status = if self.cancelled { "CANCELLED" } else { "CONFIRMED" };
        line(feed, "BEGIN", "VEVENT");
        line(feed, "UID", &escaped(&self.uid(group)));
        line(feed, "DTSTAMP", &stamp(self.changed));
        line(feed, "DTSTART", &stamp(self.interval.from));
        line(feed, "DTEND", &stamp(self.interval.until));
        line(feed, "SUMMARY", &escaped(self.summary));
        line(feed, "SEQUENCE", &self.revision.to_string());
        line(feed, "STATUS", status);
        line(feed, "END", "VEVENT");
    }
}

/// Writes the feed of a group, in the order of the events.
pub fn feed(group: &str, events: &[Planned<'_>]) -> String {
    let mut feed = String::new();
    line(&mut feed, "BEGIN", "VCALENDAR");
    line(&mut feed, "VERSION", "2.0");
    line(&mut feed, "PRODID", "-//Holdfast//EN");
    for event in events {
        event.write(group, &mut feed);
    }
    line(&mut feed, "END", "VCALENDAR");
    feed
}

/// Appends a property. A long one continues on lines that begin with a space.
fn line(feed: &mut String, name: &str, value: &str) {
    let mut length = 0;
    for c in name.chars().chain([':']).chain(value.chars()) {
        if length + c.len_utf8() > LONGEST_LINE {
            feed.push_str("\r\n ");
            length = 1;
        }
        feed.push(c);
        length += c.len_utf8();
    }
    feed.push_str("\r\n");
}

/// Escapes a text of users.
///
/// Control characters other than ends of lines are left out, and those that change the direction.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.replace("\r\n", "\n").chars() {
        match c {
            '\\' | ';' | ',' => escaped.extend(['\\', c]),
            '\n' | '\r' => escaped.push_str("\\n"),
            c if c.is_control() || changes_direction(c) => {}
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn planned(summary: &str) -> Planned<'_> {
        Planned {
            window: "db-upgrade",
            repeats: true,
            summary,
            interval: Interval {
                from: "2027-03-28T01:30:00Z".parse().expect("it is a moment"),
                until: "2027-03-28T03:30:00Z".parse().expect("it is a moment"),
            },
            revision: 2,
            changed: "2027-03-01T09:00:00Z".parse().expect("it is a moment"),
            cancelled: false,
        }
    }

    /// The value of a property, after its lines are joined.
    fn value(feed: &str, name: &str) -> String {
        let joined = feed.replace("\r\n ", "");
        let mut lines = joined.split("\r\n").filter_map(|line| line.split_once(':'));
        lines.find(|(known, _)| *known == name).expect("the feed has it").1.to_owned()
    }

    #[test]
    fn the_feed_has_an_event_per_interval() {
        let expected = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//Holdfast//EN\r\n\
            BEGIN:VEVENT\r\nUID:db-upgrade-20270328T013000Z@prod-eu\r\nDTSTAMP:20270301T090000Z\r\n\
            DTSTART:20270328T013000Z\r\nDTEND:20270328T033000Z\r\nSUMMARY:Upgrade\r\nSEQUENCE:2\r\n\
            STATUS:CONFIRMED\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
        assert_eq!(feed("prod-eu", &[planned("Upgrade")]), expected);
    }

    #[test]
    fn a_single_window_stays_the_same_event_when_it_moves_or_is_cancelled() {
        let before = Planned { repeats: false, ..planned("Upgrade") };
        let until = before.interval.until;
        let interval = Interval { from: until, until };
        let after = Planned { interval, revision: 3, cancelled: true, ..before };
        let (before, after) = (feed("prod-eu", &[before]), feed("prod-eu", &[after]));
        assert_eq!(value(&before, "UID"), "db-upgrade@prod-eu");
        assert_eq!(value(&after, "UID"), value(&before, "UID"));
        assert_eq!(value(&after, "SEQUENCE"), "3");
        assert_eq!(value(&after, "STATUS"), "CANCELLED");
    }

    #[test]
    fn a_text_adds_neither_lines_nor_events() {
        let summary = "a;b,c\\n\r\nEND:VEVENT\rBEGIN:VEVENT\n\u{7}\u{202e}";
        let feed = feed("prod-eu", &[planned(summary)]);
        assert_eq!(value(&feed, "SUMMARY"), "a\\;b\\,c\\\\n\\nEND:VEVENT\\nBEGIN:VEVENT\\n");
        assert_eq!(feed.matches("\r\nBEGIN:VEVENT\r\n").count(), 1);
    }

    #[test]
    fn long_lines_are_folded_between_characters() {
        let feed = feed("prod-eu", &[planned(&"é".repeat(80))]);
        let lines: Vec<&str> = feed.split("\r\n").filter(|line| line.contains('é')).collect();
        // `SUMMARY:` has 8 bytes, and each letter two.
        let letters: Vec<usize> = lines.iter().map(|line| line.matches('é').count()).collect();
        assert_eq!(letters, [33, 37, 10]);
        assert!(lines[1].starts_with(' ') && lines[2].starts_with(' '));
    }

    proptest! {
        #[test]
        fn a_text_comes_back_from_the_feed(summary in "[ -~é€😀\n]{0,200}") {
            let feed = feed("prod-eu", &[planned(&summary)]);
            prop_assert!(feed.split("\r\n").all(|line| line.len() <= LONGEST_LINE));
            let mut back = String::new();
            let value = value(&feed, "SUMMARY");
            let mut chars = value.chars();
            while let Some(c) = chars.next() {
                let escaped = if c == '\\' { chars.next() } else { None };
                back.push(match escaped {
                    Some('n') => '\n',
                    Some(other) => other,
                    None => c,
                });
            }
            prop_assert_eq!(back, summary);
        }
    }
}
