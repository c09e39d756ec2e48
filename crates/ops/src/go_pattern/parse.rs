//! Splits a pattern in Go's syntax into tokens.

use alloc::vec::Vec;

use super::{CharClass, CharRange, Flags, GoPattern, GoPatternError as Error, Item, Token};

/// Highest count of a repetition.
const MAX_COUNT: u32 = 1000;
const DIGIT: &[CharRange] = &[('0', '9')];
const WORD: &[CharRange] = &[('0', '9'), ('A', 'Z'), ('_', '_'), ('a', 'z')];
/// Unlike `[:space:]`, `\s` excludes the vertical tab.
const SPACE: &[CharRange] = &[('\t', '\n'), ('\x0c', '\r'), (' ', ' ')];

fn posix_class(name: &str) -> Option<&'static [CharRange]> {
    let ranges: &'static [CharRange] = match name {
        "alnum" => &[('0', '9'), ('A', 'Z'), ('a', 'z')],
        "alpha" => &[('A', 'Z'), ('a', 'z')],
        "ascii" => &[('\0', '\x7f')],
        "blank" => &[('\t', '\t'), (' ', ' ')],
        "cntrl" => &[('\0', '\x1f'), ('\x7f', '\x7f')],
        "digit" => DIGIT,
        "graph" => &[('!', '~')],
        "lower" => &[('a', 'z')],
        "print" => &[(' ', '~')],
        "punct" => &[('!', '/'), (':', '@'), ('[', '`'), ('{', '~')],
        "space" => &[('\t', '\r'), (' ', ' ')],
        "upper" => &[('A', 'Z')],
        "word" => WORD,
        "xdigit" => &[('0', '9'), ('A', 'F'), ('a', 'f')],
        _ => return None,
    };
    Some(ranges)
}

#[derive(Default)]
struct Parser<'a> {
    rest: &'a str,
    tokens: Vec<(Token<'a>, Flags)>,
    flags: Flags,
    /// The flags outside each open group.
    outer: Vec<Flags>,
}

impl<'a> GoPattern<'a> {
    /// Parses a pattern. Errors: it is not valid in Go.
    pub fn parse(pattern: &'a str) -> Result<Self, Error> {
        let mut parser = Parser { rest: pattern, ..Parser::default() };
        while !parser.rest.is_empty() {
            if parser.skip(r"\Q") {
                let text =
                    parser.take_until(r"\E").unwrap_or_else(|| core::mem::take(&mut parser.rest));
                let flags = parser.flags;
                parser.tokens.extend(text.chars().map(|one| (Token::Literal(one), flags)));
            } else {
                let token = parser.parse_token()?;
                parser.tokens.push((token, parser.flags));
            }
        }
        if parser.outer.is_empty() { Ok(Self { tokens: parser.tokens }) } else { Err(Error::Group) }
    }
}

/// Reads `{MIN}`, `{MIN,}` or `{MIN,MAX}`, and returns both counts with the rest of the text.
fn parse_repeat_counts(text: &str) -> Option<(u32, u32, &str)> {
    let text = text.strip_prefix('{')?;
    let (inside, rest) = text.split_at(text.find(|one: char| !one.is_ascii_digit() && one != ',')?);
    let number = |digits: &str| {
        let has_leading_zero = digits.len() > 1 && digits.starts_with('0');
        let is_number = !(digits.is_empty() || digits.contains(',') || has_leading_zero);
        is_number.then(|| digits.parse().unwrap_or(u32::MAX))
    };
    let (min, max) = inside.split_once(',').unwrap_or((inside, ""));
    let max = if max.is_empty() { min } else { max };
    Some((number(min)?, number(max)?, rest.strip_prefix('}')?))
}

impl<'a> Parser<'a> {
    fn next_char(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        self.rest.starts_with(prefix) && self.take(prefix.len()).is_some()
    }

    fn take(&mut self, bytes: usize) -> Option<&'a str> {
        let (text, rest) = self.rest.split_at_checked(bytes)?;
        self.rest = rest;
        Some(text)
    }

    /// Returns the text before `end`, and skips both.
    fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    /// Reads a backslash that is followed by one of these ASCII letters.
    fn parse_escaped_letter(&mut self, letters: &str) -> Option<char> {
        let letter = self.rest.strip_prefix('\\')?.chars().next();
        let letter = letter.filter(|letter| letters.contains(*letter))?;
        self.take(2).and(Some(letter))
    }

    fn parse_token(&mut self) -> Result<Token<'a>, Error> {
        if let Some(operator) = self.parse_repetition()? {
            return Ok(Token::Repeat(operator));
        }
        if let Some(letter) = self.parse_escaped_letter("AzbB") {
            return Ok(Token::Boundary(letter));
        }
        if let Some(item) = self.parse_escaped_class()? {
            return Ok(Token::Class(CharClass { is_negated: false, items: Vec::from([item]) }));
        }
        Ok(match self.next_char().ok_or(Error::Escape)? {
            '\\' => Token::Literal(self.parse_escaped_char().ok_or(Error::Escape)?),
            '[' => Token::Class(self.parse_class()?),
            '(' => self.parse_group().ok_or(Error::Group)?,
            ')' => {
                self.flags = self.outer.pop().ok_or(Error::Group)?;
                Token::Close
            }
            '|' => Token::Alternative,
            '.' => Token::Dot,
            anchor @ ('^' | '$') => Token::Anchor(anchor),
            literal => Token::Literal(literal),
        })
    }

    fn parse_repetition(&mut self) -> Result<Option<&'a str>, Error> {
        use Token::{Alternative, Capture, Group, Repeat, SetFlags};
        let simple = self.rest.strip_prefix(['*', '+', '?']).map(|rest| (0, 0, rest));
        let Some((min, max, rest)) = simple.or(parse_repeat_counts(self.rest)) else {
            return Ok(None);
        };
        let lacks_operand = self.tokens.last().is_none_or(|(token, _)| {
            matches!(token, Alternative | Capture | Group(_) | Repeat(_) | SetFlags(_))
        });
        if lacks_operand || min > max || max > MAX_COUNT {
            return Err(Error::Repetition);
        }
        let rest = rest.strip_prefix('?').unwrap_or(rest);
        Ok(self.take(self.rest.len() - rest.len()))
    }

    /// Reads what follows an opening parenthesis.
    fn parse_group(&mut self) -> Option<Token<'a>> {
        self.outer.push(self.flags);
        if self.skip("?P<") || self.skip("?<") {
            let name = self.take_until(">").filter(|name| !name.is_empty())?;
            let is_valid = name.chars().all(|one| one.is_ascii_alphanumeric() || one == '_');
            return is_valid.then_some(Token::Capture);
        }
        if !self.skip("?") {
            return Some(Token::Capture);
        }
        let letters = self.take(self.rest.find([':', ')'])?)?;
        let mut is_set = true;
        for letter in letters.chars() {
            match letter {
                'i' => self.flags.ignores_case = is_set,
                's' => self.flags.dot_matches_newline = is_set,
                'm' => self.flags.is_multiline = is_set,
                'U' => {}
                '-' if is_set && !letters.ends_with('-') => is_set = false,
                _ => return None,
            }
        }
        if self.next_char()? == ':' {
            return Some(Token::Group(letters));
        }
        self.outer.pop();
        Some(Token::SetFlags(letters))
    }

    /// Reads what follows an opening bracket.
    fn parse_class(&mut self) -> Result<CharClass<'a>, Error> {
        let is_negated = self.skip("^");
        let mut items = Vec::new();
        while items.is_empty() || !self.skip("]") {
            items.push(self.parse_class_item()?);
        }
        Ok(CharClass { is_negated, items })
    }

    fn parse_class_item(&mut self) -> Result<Item<'a>, Error> {
        if let Some((name, rest)) = self.rest.strip_prefix("[:").and_then(|it| it.split_once(":]"))
        {
            self.rest = rest;
            let ranges = posix_class(name.strip_prefix('^').unwrap_or(name)).ok_or(Error::Class)?;
            return Ok(Item::Ascii { ranges, is_negated: name.starts_with('^'), letter: None });
        }
        if let Some(item) = self.parse_escaped_class()? {
            return Ok(item);
        }
        let first = self.parse_class_char()?;
        let is_range = !self.rest.starts_with("-]") && self.skip("-");
        let last = if is_range { self.parse_class_char()? } else { first };
        if first <= last { Ok(Item::Range((first, last))) } else { Err(Error::Class) }
    }

    fn parse_class_char(&mut self) -> Result<char, Error> {
        match self.next_char().ok_or(Error::Class)? {
            '\\' => self.parse_escaped_char().ok_or(Error::Escape),
            literal => Ok(literal),
        }
    }

    /// Reads a class such as `\d` or `\p{Greek}`, if one follows.
    fn parse_escaped_class(&mut self) -> Result<Option<Item<'a>>, Error> {
        let Some(letter) = self.parse_escaped_letter("dDsSwWpP") else { return Ok(None) };
        let is_negated = letter.is_ascii_uppercase();
        let ranges = match letter.to_ascii_lowercase() {
            'd' => DIGIT,
            's' => SPACE,
            'w' => WORD,
            _ => {
                let name = if self.skip("{") { self.take_until("}") } else { self.take(1) };
                let name = name.ok_or(Error::Escape)?;
                let is_negated = is_negated != name.starts_with('^');
                let name = name.strip_prefix('^').unwrap_or(name);
                return Ok(Some(Item::Unicode { name, is_negated }));
            }
        };
        Ok(Some(Item::Ascii { ranges, is_negated, letter: Some(letter) }))
    }

    /// Reads what follows a backslash and stands for one character.
    fn parse_escaped_char(&mut self) -> Option<char> {
        let octal = self.rest.chars().take(3).take_while(|one| one.is_digit(8)).count();
        // A single digit other than 0 would be a backreference.
        if octal > 1 || self.rest.starts_with('0') {
            return parse_code_point(self.take(octal)?, 8);
        }
        Some(match self.next_char()? {
            'a' => '\x07',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            'x' => {
                let digits = if self.skip("{") { self.take_until("}") } else { self.take(2) };
                parse_code_point(digits?, 16)?
            }
            other if other.is_ascii() && !other.is_ascii_alphanumeric() => other,
            _ => return None,
        })
    }
}

fn parse_code_point(digits: &str, radix: u32) -> Option<char> {
    let number = u32::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
    char::from_u32(number)
}
