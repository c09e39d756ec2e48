//! Translates regular expressions in Go's syntax, which Alertmanager and `blackbox_exporter` use.
//!
//! ```text
//! Go's syntax ─▶ tokens ─┬▶ the syntax of checks (the regex crate)
//!                        └▶ the stored syntax of matchers
//! ```
//!
//! Patterns are translated before they enter the log. The state machine must not use this module,
//! because its results may change between releases.

mod check;
mod matcher;
mod parse;

use alloc::vec::Vec;
use core::fmt;

/// A regular expression in Go's syntax.
#[derive(Debug, Clone)]
pub struct GoPattern<'a> {
    tokens: Vec<(Token<'a>, Flags)>,
}

/// The part of a pattern that is not valid. It does not quote the pattern, which may be secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GoPatternError {
    /// An unknown or incomplete escape sequence.
    Escape,
    /// An unclosed or unknown class, or a reversed range.
    Class,
    /// Unbalanced parentheses, or an unknown kind of group.
    Group,
    /// A repetition without an operand, or with invalid counts.
    Repetition,
}

impl fmt::Display for GoPatternError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = match self {
            Self::Escape => "escape sequence",
            Self::Class => "character class",
            Self::Group => "group",
            Self::Repetition => "repetition",
        };
        write!(f, "the pattern has an invalid {part}")
    }
}

impl core::error::Error for GoPatternError {}

/// The flags in force at a token.
#[derive(Debug, Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    dot_matches_newline: bool,
    is_multiline: bool,
}

#[derive(Debug, Clone)]
enum Token<'a> {
    Literal(char),
    Dot,
    Class(CharClass<'a>),
    /// `^` or `$`.
    Anchor(char),
    /// The letter of `\A`, `\z`, `\b` or `\B`.
    Boundary(char),
    /// The start of a capturing group. Its name is dropped.
    Capture,
    /// The flags of `(?FLAGS:`.
    Group(&'a str),
    /// The flags of `(?FLAGS)`.
    SetFlags(&'a str),
    Close,
    Alternative,
    /// An operator such as `*`, `+?` or `{2,5}`.
    Repeat(&'a str),
}

#[derive(Debug, Clone)]
struct CharClass<'a> {
    is_negated: bool,
    items: Vec<Item<'a>>,
}

/// The first and the last character of a range.
type CharRange = (char, char);

#[derive(Debug, Clone, Copy)]
enum Item<'a> {
    Range(CharRange),
    /// A POSIX class, or one such as `\d`, which has a letter.
    Ascii {
        ranges: &'static [CharRange],
        is_negated: bool,
        letter: Option<char>,
    },
    Unicode {
        name: &'a str,
        is_negated: bool,
    },
}

/// Characters that need a backslash outside a class.
const OPERATORS: &str = r"\.+*?()|[]{}^$";

impl GoPattern<'_> {
    /// Replaces a character wherever the pattern names it alone, and not as part of a range.
    pub fn replace(&mut self, from: char, to: char) {
        for (token, _) in &mut self.tokens {
            match token {
                Token::Literal(literal) if *literal == from => *literal = to,
                Token::Class(class) => class
                    .items
                    .iter_mut()
                    .filter(|item| matches!(item, Item::Range(range) if *range == (from, from)))
                    .for_each(|item| *item = Item::Range((to, to))),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use regex::bytes::Regex;

    use super::*;
    use crate::alert::{Comparison, Labels, Matcher};

    fn check(pattern: &str) -> Regex {
        let translated = GoPattern::parse(pattern).expect(pattern).to_check_syntax();
        Regex::new(&format!("^(?:{translated})$")).expect(pattern)
    }

    #[test]
    fn checks_and_matchers_match_what_go_matches() {
        for (pattern, matching, other) in [
            (r"\<a\>", "<a>", "a"),
            (r"\Qa.b\E+", "a.bb", "axb"),
            (r"\Q[a\d", r"[a\d", "[a1"),
            (r"[\w-.]+", "a-b.c", "é"),
            (r"[\d-\.]+", "1-.", "٣"),
            ("[[:alpha:]_]+", "aB_", "é"),
            ("[[:punct:]]+", r"!-/:@[\]^_`{~", "a"),
            ("[[:^digit:]]", "é", "1"),
            ("[^[:^digit:]1]", "2", "1"),
            ("a[[:space:]]b", "a b", "a\u{a0}b"),
            (r"[\D1]+\x41", "é1A", "2A"),
            ("[a[b]+", "a[b", "]"),
            ("[]a&&b~~]+", "]&~", "c"),
            ("[+--]+", "+,-", "."),
            (r"[A-\]]+", r"A[\]", "^"),
            ("{a}b{,2}c{01}", "{a}b{,2}c{01}", "{a}bc"),
            (r"\101\x42\x{e9}\ \_", "ABé _", "ABe _"),
            (r"\A(?P<1>a){2,}?\z", "aaa", "a"),
        ] {
            let matcher = Matcher::new("a", Comparison::Like, pattern).expect(pattern);
            for (value, expected) in [(matching, true), (other, false)] {
                let labels = Labels::fitting([("a", value)]);
                assert_eq!(matcher.matches(&labels), expected, "{matcher} on {value}");
                assert_eq!(
                    check(pattern).is_match(value.as_bytes()),
                    expected,
                    "{pattern} on {value}"
                );
            }
        }
    }

    #[test]
    fn checks_match_bytes_that_are_not_utf8_between_two_texts() {
        for pattern in ["a.*b", "a.+?b", "a[^<]*b", r"a\S+b", r"\ba\b.*b"] {
            assert!(check(pattern).is_match(b"a\xe9b"), "{pattern}");
        }
        assert!(!check(".+.+").is_match("é".as_bytes()));
    }

    #[test]
    fn what_go_refuses_is_refused() {
        for (patterns, error) in [
            (r"\ \1 \8 \e \Z \E \xg1 \x{110000} [\b] \p{L", GoPatternError::Escape),
            ("[a [] [b-a] [[:none:]]", GoPatternError::Class),
            ("( ) (?=a) (?<!a) (?x)a (?i-) (?P<>a)", GoPatternError::Group),
            ("* a|+ (*) a** a*+ {2} a{3,2} a{1001}", GoPatternError::Repetition),
        ] {
            for pattern in patterns.split(' ') {
                assert_eq!(GoPattern::parse(pattern).err(), Some(error), "{pattern}");
            }
        }
    }
}
