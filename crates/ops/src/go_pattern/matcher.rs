//! Writes a pattern in the stored syntax of matchers, which replicas of all releases read alike.
//!
//! That syntax has no POSIX classes, no numeric escapes, and no flag but a leading `(?i)` for ASCII.

use alloc::string::String;
use alloc::vec::Vec;

use super::{CharClass, CharRange, Flags, GoPattern, Item, OPERATORS, Token};

/// Characters that need a backslash inside a class.
const CLASS_OPERATORS: &str = r"\[]^-";
/// Most characters of a range whose other case is looked up. No alphabet is longer.
const MAX_FOLDED: usize = 512;

impl GoPattern<'_> {
    /// Returns the pattern in the stored syntax of matchers.
    ///
    /// Returns `None` for word boundaries, line anchors and Unicode classes, which it lacks.
    pub(crate) fn to_matcher_syntax(&self) -> Option<String> {
        let has_prefix = self.tokens.iter().any(|(_, flags)| flags.ignores_case)
            && self.tokens.iter().all(|(token, flags)| allows_ignore_case_prefix(token, *flags));
        let mut out = String::from(if has_prefix { "(?i)" } else { "" });
        for (token, flags) in &self.tokens {
            let folds = flags.ignores_case && !has_prefix;
            match token {
                Token::Literal(literal) => match other_case(*literal).filter(|_| folds) {
                    Some(other) => out.extend(['[', *literal, other, ']']),
                    None => write_char(&mut out, *literal, OPERATORS),
                },
                Token::Dot if flags.dot_matches_newline => out.push_str(r"[\s\S]"),
                Token::Dot => out.push('.'),
                Token::Class(class) => write_class(&mut out, class, folds)?,
                Token::Anchor(anchor) if !flags.is_multiline => out.push(*anchor),
                Token::Boundary('A') => out.push('^'),
                Token::Boundary('z') => out.push('$'),
                Token::Anchor(_) | Token::Boundary(_) => return None,
                Token::Capture | Token::Group(_) => out.push('('),
                Token::SetFlags(_) => {}
                Token::Close => out.push(')'),
                Token::Alternative => out.push('|'),
                Token::Repeat(operator) => out.push_str(operator),
            }
        }
        Some(out)
    }
}

/// Returns `true` if a leading `(?i)`, which turns ASCII into lower case, suits this token.
fn allows_ignore_case_prefix(token: &Token<'_>, flags: Flags) -> bool {
    let fits = |item: &Item<'_>| match *item {
        Item::Range(('A'..='Z', 'A'..='Z')) => true,
        Item::Range((first, last)) => last < 'A' || first > 'Z' && last.is_ascii(),
        Item::Ascii { letter, .. } => letter.is_some(),
        Item::Unicode { .. } => false,
    };
    match token {
        Token::Literal(literal) => {
            other_case(*literal).is_none() || flags.ignores_case && literal.is_ascii()
        }
        Token::Class(class) => flags.ignores_case && class.items.iter().all(fits),
        _ => true,
    }
}

fn write_class(out: &mut String, class: &CharClass<'_>, folds: bool) -> Option<()> {
    let cased =
        |ranges: &[CharRange]| if folds { add_case_variants(ranges) } else { ranges.to_vec() };
    match class.items[..] {
        [Item::Ascii { letter: Some(letter), .. }] if !class.is_negated => {
            out.extend(['\\', letter]);
            return Some(());
        }
        [Item::Ascii { ranges, is_negated: true, letter: None }] => {
            let items = ranges.iter().copied().map(Item::Range).collect();
            return write_class(out, &CharClass { is_negated: !class.is_negated, items }, folds);
        }
        _ => out.push_str(if class.is_negated { "[^" } else { "[" }),
    }
    for item in &class.items {
        let ranges = match *item {
            Item::Ascii { letter: Some(letter), .. } => {
                out.extend(['\\', letter]);
                continue;
            }
            Item::Ascii { ranges, is_negated: true, .. } => complement(&cased(ranges)),
            Item::Ascii { ranges, .. } => cased(ranges),
            Item::Range(range) => cased(&[range]),
            Item::Unicode { .. } => return None,
        };
        ranges.into_iter().for_each(|range| write_range(out, range));
    }
    out.push(']');
    Some(())
}

fn write_range(out: &mut String, (first, last): CharRange) {
    // A range cannot end with an escape, so such characters are written singly.
    for end in (first..=last).rev() {
        if end > first && !CLASS_OPERATORS.contains(end) && !"\t\n\r".contains(end) {
            write_char(out, first, CLASS_OPERATORS);
            out.extend(['-', end]);
            return;
        }
        write_char(out, end, CLASS_OPERATORS);
    }
}

fn write_char(out: &mut String, literal: char, operators: &str) {
    match literal {
        '\t' | '\n' | '\r' => out.extend(literal.escape_default()),
        _ if operators.contains(literal) => out.extend(['\\', literal]),
        _ => out.push(literal),
    }
}

fn ranges_contain(ranges: &[CharRange], wanted: char) -> bool {
    ranges.iter().any(|(first, last)| (*first..=*last).contains(&wanted))
}

/// Joins consecutive characters into ranges.
fn to_ranges(characters: &[char]) -> Vec<CharRange> {
    let runs = characters.chunk_by(|one, next| u32::from(*one) + 1 == u32::from(*next));
    runs.map(|run| (run[0], run[run.len() - 1])).collect()
}

/// Returns all characters outside these ASCII ranges.
fn complement(ranges: &[CharRange]) -> Vec<CharRange> {
    let others: Vec<char> = ('\0'..='\x7f').filter(|one| !ranges_contain(ranges, *one)).collect();
    let mut all = to_ranges(&others);
    all.push(('\u{80}', char::MAX));
    all
}

fn add_case_variants(ranges: &[CharRange]) -> Vec<CharRange> {
    let members = ranges.iter().flat_map(|(first, last)| (*first..=*last).take(MAX_FOLDED));
    let others: Vec<char> =
        members.filter_map(other_case).filter(|one| !ranges_contain(ranges, *one)).collect();
    ranges.iter().copied().chain(to_ranges(&others)).collect()
}

/// Returns the letter in its other case, if the two map to each other.
fn other_case(letter: char) -> Option<char> {
    let swapped = |one: char| one.to_lowercase().chain(one.to_uppercase()).find(|it| *it != one);
    swapped(letter).filter(|other| swapped(*other) == Some(letter))
}
