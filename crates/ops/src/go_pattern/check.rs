//! Writes a pattern for the regex crate, whose classes and word boundaries default to Unicode.

use alloc::format;
use alloc::string::String;

use super::{CharClass, CharRange, GoPattern, Item, OPERATORS, Token};

impl GoPattern<'_> {
    /// Returns the pattern in the syntax of checks, on one line. Groups keep their numbers.
    pub fn to_check_syntax(&self) -> String {
        let mut pattern = String::new();
        for (place, (token, _)) in self.tokens.iter().enumerate() {
            let text = match token {
                Token::Literal(literal) => escape_literal(*literal, OPERATORS),
                Token::Dot => ".".into(),
                Token::Class(class) => bracket_expression(class),
                Token::Anchor(anchor) => String::from(*anchor),
                Token::Boundary(letter @ ('b' | 'B')) => format!(r"(?-u:\{letter})"),
                Token::Boundary(letter) => format!(r"\{letter}"),
                Token::Capture => "(".into(),
                Token::Group(flags) => format!("(?{flags}:"),
                Token::SetFlags("") => continue,
                Token::SetFlags(flags) => format!("(?{flags})"),
                Token::Close => ")".into(),
                Token::Alternative => "|".into(),
                Token::Repeat(operator) => String::from(*operator),
            };
            if matches_all_beyond_ascii(token) && self.can_repeat_in_byte_mode(place) {
                pattern.extend(["(?-u:", text.as_str(), ")"]);
            } else {
                pattern.push_str(&text);
            }
        }
        pattern
    }

    /// Returns `true` if the token repeats so that counting bytes or characters makes no difference.
    ///
    /// In Go, `.` matches a byte that is not UTF-8. The regex crate does so only in byte mode.
    fn can_repeat_in_byte_mode(&self, place: usize) -> bool {
        let after = |distance: usize| self.tokens.get(place + distance).map(|(token, _)| token);
        match (after(1), after(2)) {
            (Some(Token::Repeat("*" | "*?")), Some(_)) => true,
            (Some(Token::Repeat("+" | "+?")), Some(Token::Literal(_) | Token::Anchor(_))) => {
                !matches!(after(3), Some(Token::Repeat(_)))
            }
            _ => false,
        }
    }
}

fn matches_all_beyond_ascii(token: &Token<'_>) -> bool {
    let Token::Class(class) = token else { return matches!(token, Token::Dot) };
    let mut has_all = false;
    for item in &class.items {
        match item {
            Item::Range((_, last)) if last.is_ascii() => {}
            Item::Ascii { is_negated, .. } => has_all |= *is_negated,
            _ => return false,
        }
    }
    has_all != class.is_negated
}

fn bracket_expression(class: &CharClass<'_>) -> String {
    let items: String = class.items.iter().copied().map(format_class_item).collect();
    match class.items[..] {
        _ if class.is_negated => format!("[^{items}]"),
        [Item::Unicode { .. } | Item::Ascii { is_negated: true, .. }] => items,
        _ => format!("[{items}]"),
    }
}

fn format_class_item(item: Item<'_>) -> String {
    match item {
        Item::Range(ends) => format_range(ends),
        Item::Ascii { ranges, is_negated, .. } => {
            let text: String = ranges.iter().copied().map(format_range).collect();
            if is_negated { format!("[^{text}]") } else { text }
        }
        Item::Unicode { name, is_negated: false } => format!(r"\p{{{name}}}"),
        Item::Unicode { name, is_negated: true } => format!(r"\P{{{name}}}"),
    }
}

fn format_range((first, last): CharRange) -> String {
    let end = |literal| escape_literal(literal, r"\[]^-&~");
    if first == last { end(first) } else { format!("{}-{}", end(first), end(last)) }
}

fn escape_literal(literal: char, operators: &str) -> String {
    match literal {
        '\t' | '\n' | '\r' => literal.escape_default().collect(),
        '\x0c' => r"\f".into(),
        _ if literal.is_control() => format!(r"\x{:02x}", u32::from(literal)),
        _ if operators.contains(literal) => format!(r"\{literal}"),
        _ => literal.into(),
    }
}
