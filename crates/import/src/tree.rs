//! The input of an import: a tree with line numbers that records what the converters consumed.
//!
//! Reading a value consumes it. [`Node::omissions`] reports everything else, so a key that no
//! converter knows cannot be lost. Reports contain keys and never values, which may be secrets.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use holdfast_manifest::{duration, keys_in};
use serde::Serialize;

/// Deepest nesting of an input.
pub(super) const MAX_DEPTH: usize = 64;
/// Characters that look like a space, and that YAML reads as text.
pub(super) const NO_BREAK_SPACES: [char; 2] = ['\u{a0}', '\u{202f}'];

/// A value of the input.
#[derive(Debug, Clone)]
pub(super) struct Node {
    /// Its key in the parent; empty in a list and for a document.
    pub(super) key: String,
    pub(super) line: usize,
    pub(super) content: Content,
    is_consumed: Cell<bool>,
    is_imported: Cell<bool>,
    remarks: RefCell<BTreeSet<(Kind, String)>>,
}

#[derive(Debug, Clone)]
pub(super) enum Content {
    Null,
    Text(String),
    Binary(Vec<u8>),
    List(Vec<Node>),
    Map(Vec<Node>),
}

/// How the manifests differ from a part of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The entry has no service.
    Skipped,
    /// The key has no effect on the manifests.
    Omitted,
    /// It was imported, and behaves differently.
    Changed,
    /// It was imported, and needs attention.
    Note,
}

/// One line of the report.
#[derive(Debug, Serialize)]
pub struct Omission {
    pub file: String,
    pub line: usize,
    pub key: String,
    pub kind: Kind,
    pub reason: String,
}

/// Returns the variables of a text. `${1}` is not one, but a group of a regular expression.
pub(super) fn variables(text: &str) -> impl Iterator<Item = &str> {
    keys_in(text).filter(|key| key.parse::<u8>().is_err())
}

/// Parses a duration, which in Go can have a fraction, as in `1.5s`.
pub(super) fn parse_go_duration(text: &str) -> Option<Duration> {
    duration::parse(text).ok().or_else(|| {
        let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
        let unit_millis = match unit {
            "s" => 1000.0,
            "m" => 60_000.0,
            "h" => 3_600_000.0,
            _ => return None,
        };
        let millis = number.parse::<f64>().ok()? * unit_millis;
        (millis >= 0.0).then(|| Duration::from_millis(millis.round() as u64))
    })
}

impl Node {
    pub(super) fn new(line: usize, content: Content) -> Self {
        let (is_consumed, is_imported) = (Cell::new(false), Cell::new(false));
        let (key, remarks) = (String::new(), RefCell::default());
        Self { key, line, content, is_consumed, is_imported, remarks }
    }

    pub(super) fn children(&self) -> &[Self] {
        match &self.content {
            Content::List(children) | Content::Map(children) => children,
            Content::Null | Content::Text(_) | Content::Binary(_) => &[],
        }
    }

    /// Returns the value at keys that are separated by dots, unless it is null or an empty collection.
    pub(super) fn at(&self, path: &str) -> Option<&Self> {
        path.split('.').try_fold(self, |node, key| {
            let child = node.children().iter().find(|child| child.key == key)?;
            let is_scalar = matches!(child.content, Content::Text(_) | Content::Binary(_));
            if !is_scalar && child.children().is_empty() {
                child.consume();
                return None;
            }
            Some(child)
        })
    }

    /// Returns the elements of a list; any other value is a list of one.
    pub(super) fn items(&self, path: &str) -> &[Self] {
        self.at(path).map_or(&[], |node| match &node.content {
            Content::List(items) => items,
            _ => std::slice::from_ref(node),
        })
    }

    /// Returns the entries of a map.
    pub(super) fn entries(&self, path: &str) -> &[Self] {
        self.at(path).filter(|node| node.is_map()).map_or(&[], Self::children)
    }

    pub(super) fn is_map(&self) -> bool {
        matches!(self.content, Content::Map(_))
    }

    /// Returns the text without consuming it.
    pub(super) fn peek(&self) -> Option<&str> {
        if let Content::Text(text) = &self.content { Some(text) } else { None }
    }

    pub(super) fn value(&self) -> Option<&str> {
        self.peek().inspect(|_| self.consume())
    }

    /// Returns a text unless it is empty, which Go does not distinguish from an absent one.
    pub(super) fn text(&self, path: &str) -> Option<&str> {
        self.at(path)?.value().filter(|text| !text.is_empty())
    }

    pub(super) fn texts(&self, path: &str) -> Vec<&str> {
        self.items(path).iter().filter_map(Self::value).collect()
    }

    fn parsed<T>(&self, what: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let parsed = self.value().and_then(parse);
        if parsed.is_none() {
            self.omit(format!("expected {what}"));
        }
        parsed
    }

    pub(super) fn as_number<T: FromStr>(&self) -> Option<T> {
        self.parsed("a whole number in the allowed range", |text| text.parse().ok())
    }

    pub(super) fn number<T: FromStr>(&self, path: &str) -> Option<T> {
        self.at(path)?.as_number()
    }

    /// Returns a duration unless it is zero, which selects the default.
    pub(super) fn duration(&self, path: &str) -> Option<Duration> {
        self.at(path)?
            .parsed("a duration such as 90s", parse_go_duration)
            .filter(|it| !it.is_zero())
    }

    pub(super) fn flag(&self, path: &str) -> Option<bool> {
        self.at(path)?.parsed("true or false", |text| match &*text.to_ascii_lowercase() {
            "true" | "yes" | "on" => Some(true),
            "false" | "no" | "off" => Some(false),
            _ => None,
        })
    }

    /// Consumes the value and everything below it.
    pub(super) fn consume(&self) {
        self.is_consumed.set(true);
    }

    /// Consumes keys that do not affect behavior, such as the bookkeeping of an API.
    pub(super) fn ignore(&self, paths: &[&str]) {
        paths.iter().filter_map(|path| self.at(path)).for_each(Self::consume);
    }

    /// Consumes a key if it has the value that matches Holdfast's behavior.
    pub(super) fn ignore_if(&self, path: &str, usual: &str) {
        let is_usual = |node: &&Self| node.peek().is_some_and(|it| it.eq_ignore_ascii_case(usual));
        self.at(path).filter(is_usual).into_iter().for_each(Self::consume);
    }

    pub(super) fn remark(&self, kind: Kind, reason: impl Into<String>) {
        self.remarks.borrow_mut().insert((kind, reason.into()));
    }

    pub(super) fn change(&self, reason: impl Into<String>) {
        self.remark(Kind::Changed, reason);
    }

    /// Reports the value, and everything below it, with a better reason than the default.
    pub(super) fn omit(&self, reason: impl Into<String>) {
        self.consume();
        self.remark(Kind::Omitted, reason.into() + &self.hint());
    }

    pub(super) fn omit_key(&self, path: &str, reason: &str) {
        self.at(path).into_iter().for_each(|node| node.omit(reason));
    }

    /// Reports an entry that cannot become a service.
    pub(super) fn skip(&self, reason: impl Into<String>) {
        self.remark(Kind::Skipped, reason.into() + &self.hint());
    }

    /// Records that the entry became at least one service.
    pub(super) fn set_imported(&self) {
        self.is_imported.set(true);
    }

    fn no_break_space_hint(&self) -> &'static str {
        let mut texts = self.peek().into_iter().chain([self.key.as_str()]);
        let has_one = texts.any(|text| text.contains(NO_BREAK_SPACES));
        if has_one { "; it has a no-break space" } else { "" }
    }

    /// Names a variable or a character that may be why the value was not understood.
    fn hint(&self) -> String {
        self.variable().map_or(self.no_break_space_hint().to_owned(), |key| {
            format!("; if that is due to ${{{key}}}, import with --set {key}=VALUE")
        })
    }

    fn variable(&self) -> Option<&str> {
        let own = self.peek().and_then(|text| variables(text).next());
        own.or_else(|| self.children().iter().find_map(Self::variable))
    }

    fn is_touched(&self) -> bool {
        self.is_consumed.get()
            || !self.remarks.borrow().is_empty()
            || self.children().iter().any(Self::is_touched)
    }

    /// Adds the remarks at and below this value, and what was not consumed.
    pub(super) fn omissions(&self, file: &str, path: &str, all: &mut Vec<Omission>) {
        let mut remarks = self.remarks.borrow().clone();
        let is_skip = |(kind, _): &(Kind, String)| *kind == Kind::Skipped;
        let is_skipped = !self.is_imported.get() && remarks.iter().any(is_skip);
        let is_leaf = self.children().is_empty();
        // A map with one key is reported by that key, which says more.
        let is_wrapper = self.is_map() && self.children().len() == 1;
        let is_unread =
            if is_leaf { !self.is_consumed.get() } else { !is_wrapper && !self.is_touched() };
        if is_skipped {
            remarks.retain(is_skip);
        } else if is_unread {
            let reason =
                format!("no equivalent in the imported manifests{}", self.no_break_space_hint());
            remarks.insert((Kind::Omitted, reason));
        }
        let key = if path.is_empty() { "(document)" } else { path };
        all.extend(remarks.into_iter().map(|(kind, reason)| Omission {
            file: file.into(),
            line: self.line,
            key: key.into(),
            kind,
            reason,
        }));
        if is_skipped || is_unread || self.is_consumed.get() {
            return;
        }
        for (place, child) in self.children().iter().enumerate() {
            let path = match (self.is_map(), path) {
                (false, _) => format!("{path}[{place}]"),
                (true, "") => child.key.clone(),
                (true, _) => format!("{path}.{}", child.key),
            };
            child.omissions(file, &path, all);
        }
    }
}
