//! The syntax of webhook templates: text with placeholders such as `{{.summary | max 100}}`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The longest template in bytes.
const LONGEST: usize = 8192;
/// The most placeholders of a template.
const MOST_PLACEHOLDERS: usize = 64;
/// The longest value of a placeholder, in UTF-16 units.
const LONGEST_VALUE: usize = 4000;

/// A parsed template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template<'a> {
    /// The placeholders in their order.
    pub placeholders: Vec<Placeholder<'a>>,
    /// The text behind the last one.
    pub rest: &'a str,
}

/// A place for one value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placeholder<'a> {
    /// The text since the previous placeholder.
    pub before: &'a str,
    /// One of [`Template::FIELDS`].
    pub field: &'a str,
    /// The markup that is escaped in the value.
    pub markup: Option<Markup>,
    /// The length to which the escaped value is cut, in UTF-16 units.
    pub most: usize,
}

/// A language in which a receiver reads text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Markup {
    /// Markdown, with the mentions of chat services.
    Markdown,
    /// HTML.
    Html,
}

impl<'a> Template<'a> {
    /// The fields of a notification that a placeholder may name.
    pub const FIELDS: [&'static str; 18] = [
        "title", "text", "links", "summary", "reason", "status", "severity", "priority", "kind",
        "alert", "alias", "id", "cluster", "service", "region", "began", "ended", "command",
    ];

    /// Parses a template. Errors: what is wrong, and how to write it.
    pub fn parse(text: &'a str) -> Result<Self, String> {
        if text.len() > LONGEST || text.matches("{{").count() > MOST_PLACEHOLDERS {
            return Err(format!(
                "write at most {LONGEST} bytes with {MOST_PLACEHOLDERS} placeholders"
            ));
        }
        let (mut placeholders, mut rest) = (Vec::new(), text);
        while let Some((before, open)) = rest.split_once("{{") {
            let number = placeholders.len() + 1;
            let wrong = |why: &str| format!("placeholder {number} {why}");
            let closed = open.split_once("}}");
            let (inside, after) = closed.ok_or_else(|| wrong("is not closed; end it with }}"))?;
            placeholders.push(placeholder(before, inside).map_err(|why| wrong(&why))?);
            rest = after;
        }
        Ok(Self { placeholders, rest })
    }
}

fn placeholder<'a>(before: &'a str, inside: &'a str) -> Result<Placeholder<'a>, String> {
    let mut words = inside.split('|').map(str::trim);
    let field = words.next().and_then(|word| word.strip_prefix('.'));
    let Some(field) = Template::FIELDS.into_iter().find(|known| Some(*known) == field) else {
        return Err(format!("names no field; use one of .{}", Template::FIELDS.join(", .")));
    };
    let mut read = Placeholder { before, field, markup: None, most: LONGEST_VALUE };
    for filter in words {
        let most = filter.strip_prefix("max ").and_then(|most| most.trim().parse::<usize>().ok());
        match (filter, most) {
            ("markdown", _) if read.markup.is_none() => read.markup = Some(Markup::Markdown),
            ("html", _) if read.markup.is_none() => read.markup = Some(Markup::Html),
            (_, Some(most @ 1..=LONGEST_VALUE)) => read.most = most,
            _ => {
                return Err(format!(
                    "has a wrong filter; use either markdown or html, and max 1 to {LONGEST_VALUE}"
                ));
            }
        }
    }
    Ok(read)
}
