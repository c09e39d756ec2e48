//! Rewrites the inline flags and named groups of Go's patterns into the syntax that is stored.
//!
//! This happens before a declaration enters the log, so replicas of all releases read it alike.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::str::Chars;

/// Flags in force at one place of a pattern.
#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    dot_matches_newline: bool,
}

/// Returns an equivalent pattern without inner flags; `None` if it is malformed or has flag `m`.
pub(super) fn without_flags(pattern: &str) -> Option<String> {
    if let Some(rest) = pattern.strip_prefix("^(?i)")
        && !rest.replace("(?:", "").contains("(?")
    {
        return Some(format!("(?i)^{rest}"));
    }
    let (mut out, mut rest) = (String::new(), pattern.chars());
    let (mut flags, mut outer) = (Flags::default(), Vec::new());
    while let Some(sign) = rest.next() {
        match sign {
            '\\' => out.extend([sign, rest.next()?]),
            '[' => copy_class(&mut rest, flags.ignores_case, &mut out)?,
            '(' => {
                let before = flags;
                if flags.read(&mut rest)? {
                    outer.push(before);
                    out.push('(');
                }
            }
            ')' => {
                flags = outer.pop()?;
                out.push(')');
            }
            '.' if flags.dot_matches_newline => out.push_str(r"[\s\S]"),
            'a'..='z' | 'A'..='Z' if flags.ignores_case => {
                out.extend(['[', sign, other_case(sign), ']'])
            }
            _ => out.push(sign),
        }
    }
    Some(out)
}

impl Flags {
    /// Reads the flags or the name after a `(`. Returns `true` if a group begins there.
    fn read(&mut self, rest: &mut Chars<'_>) -> Option<bool> {
        let Some(text) = rest.as_str().strip_prefix('?') else { return Some(true) };
        if let Some(named) = text.strip_prefix("P<").or_else(|| text.strip_prefix('<')) {
            let (name, inside) = named.split_once('>')?;
            *rest = inside.chars();
            return name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_').then_some(true);
        }
        *rest = text.chars();
        let mut is_set = true;
        loop {
            match rest.next()? {
                'i' => self.ignores_case = is_set,
                's' => self.dot_matches_newline = is_set,
                // Greed does not decide whether a whole value matches.
                'U' => {}
                '-' if is_set => is_set = false,
                end @ (':' | ')') => return Some(end == ':'),
                _ => return None,
            }
        }
    }
}

/// Copies a class after its `[`, and adds the other case of its letters if asked to.
fn copy_class(rest: &mut Chars<'_>, ignores_case: bool, out: &mut String) -> Option<()> {
    out.push('[');
    for first in ['^', ']'] {
        if rest.as_str().starts_with(first) {
            out.extend(rest.next());
        }
    }
    loop {
        let low = rest.next()?;
        out.push(low);
        let mut high = low;
        match low {
            ']' => return Some(()),
            '\\' => out.push(rest.next()?),
            _ if rest.as_str().strip_prefix('-').is_some_and(|it| !it.starts_with([']', '\\'])) => {
                high = rest.nth(1)?;
                out.extend(['-', high]);
            }
            _ => {}
        }
        for (first, last) in [('a', 'z'), ('A', 'Z')] {
            let (low, high) = (low.max(first), high.min(last));
            if ignores_case && low <= high {
                out.extend([other_case(low), '-', other_case(high)]);
            }
        }
    }
}

fn other_case(letter: char) -> char {
    if letter.is_ascii_lowercase() {
        letter.to_ascii_uppercase()
    } else {
        letter.to_ascii_lowercase()
    }
}
