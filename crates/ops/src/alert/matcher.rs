//! Matchers: conditions on labels, read and printed as Alertmanager does.
//!
//! ```text
//! {severity="critical",region=~"eu-.*",team!="web"}
//! ```
//!
//! An alert matches if all matchers match. A missing label is the empty text.
//!
//! The public constructors refuse what costs too much before they compile it. Stored declarations
//! may be older than these limits, and are compiled by [`Matchers::compile`]. Clones share the
//! compiled patterns.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::{self, Write as _};
use core::str::FromStr;

use super::labels::{is_reserved, write_name, write_quoted};
use super::pattern::Pattern;
use super::{AlertFamily, Labels, Severity};
use crate::go_pattern::GoPattern;

/// Longest pattern that is translated, in bytes. A stored pattern is at most half as long.
const MAX_TRANSLATED_PATTERN_BYTES: usize = 1024;
/// Quotation marks that people type or paste in place of `"`.
const OTHER_QUOTES: &str = "'`´‘’‚‛“”„‟«»‹›′″＂";

/// Comparison of a label with the value of a matcher.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// The label has this value.
    Equal,
    /// The label has another value.
    NotEqual,
    /// The regular expression matches the whole label.
    Like,
    /// The regular expression does not match the whole label.
    NotLike,
}

impl Comparison {
    /// All comparisons, a sign before those with which it begins.
    const ALL: [Self; 4] = [Self::Like, Self::NotLike, Self::NotEqual, Self::Equal];

    /// Sign of the comparison: `=`, `!=`, `=~` or `!~`.
    pub fn sign(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Like => "=~",
            Self::NotLike => "!~",
        }
    }

    /// Returns `true` if the value is a regular expression.
    pub fn is_regex(self) -> bool {
        matches!(self, Self::Like | Self::NotLike)
    }

    /// Returns `true` if labels must have the value, and `false` if they must not.
    pub fn is_equal(self) -> bool {
        matches!(self, Self::Equal | Self::Like)
    }
}

/// A condition on one label.
#[derive(Debug, Clone)]
pub struct Matcher {
    name: String,
    comparison: Comparison,
    value: String,
    /// The compiled value, if it is a regular expression.
    pattern: Option<Arc<Pattern>>,
}

impl PartialEq for Matcher {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, self.comparison, &self.value) == (&other.name, other.comparison, &other.value)
    }
}

impl Eq for Matcher {}

/// A matcher that is parsed, but neither checked nor compiled.
struct Parsed {
    name: String,
    comparison: Comparison,
    value: String,
}

impl fmt::Display for Parsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_name(f, &self.name)?;
        f.write_str(self.comparison.sign())?;
        write_quoted(f, &self.value)
    }
}

impl Parsed {
    /// Parses a matcher as Alertmanager reads it, where escapes also count outside quotes.
    fn from_input(text: &str) -> Result<Self, String> {
        let mut parsed: Self = text.parse()?;
        if !text.trim_end().ends_with('"')
            && let Some((value, _)) = unquote(&format!("{}\"", parsed.value))
        {
            parsed.value = value;
        }
        Ok(parsed.with_plain_pattern())
    }

    /// Rewrites a pattern that the stored syntax would refuse, or read differently than Go.
    fn with_plain_pattern(mut self) -> Self {
        // The translation drops a leading `(?i)` where lowering ASCII is not enough, as for `[A-z]`.
        let drops_flag = |plain: &str| self.value.starts_with("(?i)") && !plain.starts_with("(?i)");
        if self.comparison.is_regex()
            && self.value.len() <= MAX_TRANSLATED_PATTERN_BYTES
            && let Some(plain) =
                GoPattern::parse(&self.value).ok().and_then(|it| it.to_matcher_syntax())
            && (Pattern::cost(&self.value).is_none()
                || drops_flag(&plain) && Pattern::cost(&plain).is_some())
        {
            self.value = plain;
        }
        self
    }

    fn cost(&self) -> usize {
        self.comparison.is_regex().then(|| Pattern::cost(&self.value)).flatten().unwrap_or(1)
    }

    fn check_cost(&self) -> Result<(), String> {
        let (name, cost, most) = (&self.name, self.cost(), Matcher::MOST_PATTERN_COST);
        if cost <= most {
            return Ok(());
        }
        Err(format!(
            "the pattern of label {name:?} costs {cost} with its repetitions written out, and the \
             limit is {most}; use smaller counts, or * or + in place of a count"
        ))
    }

    fn compile(self) -> Result<Matcher, String> {
        let Self { name, comparison, value } = self;
        if name.is_empty() || name.len() > Labels::LONGEST_NAME {
            return Err(format!("the name of a label has 1 to {} bytes", Labels::LONGEST_NAME));
        }
        let pattern = if comparison.is_regex() {
            let pattern = Pattern::new(&value).map(Arc::new);
            Some(pattern.map_err(|why| format!("the pattern of label {name:?} {why}"))?)
        } else if value.len() > Labels::LONGEST_VALUE {
            let most = Labels::LONGEST_VALUE;
            return Err(format!("the value for label {name:?} is longer than {most} bytes"));
        } else {
            None
        };
        Ok(Matcher { name, comparison, value, pattern })
    }
}

impl Matcher {
    /// Highest cost of a new pattern.
    const MOST_PATTERN_COST: usize = 2000;

    /// Creates a matcher. Errors: the name or value is too long, or the pattern is not valid or
    /// costs too much.
    pub fn new(name: &str, comparison: Comparison, value: &str) -> Result<Self, String> {
        let parsed =
            Parsed { name: name.into(), comparison, value: value.into() }.with_plain_pattern();
        parsed.check_cost()?;
        parsed.compile()
    }

    /// Returns the name of the label.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the comparison.
    pub fn comparison(&self) -> Comparison {
        self.comparison
    }

    /// Returns the value or regular expression.
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Returns `true` if the labels fulfil the condition.
    pub fn matches(&self, labels: &Labels) -> bool {
        #[cfg(debug_assertions)]
        super::effort::record(|effort| effort.compared += 1);
        let value = labels.get(&self.name);
        let same = match &self.pattern {
            Some(pattern) => pattern.matches(value),
            None => value == self.value,
        };
        same == self.comparison.is_equal()
    }
}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_name(f, &self.name)?;
        f.write_str(self.comparison.sign())?;
        write_quoted(f, &self.value)
    }
}

impl FromStr for Matcher {
    type Err = String;

    /// Parses a matcher. The value may lack its quotes.
    fn from_str(text: &str) -> Result<Self, String> {
        let Parsed { name, comparison, value } = Parsed::from_input(text)?;
        Self::new(&name, comparison, &value)
    }
}

impl FromStr for Parsed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let refused = |why: &str| {
            let start: String = text.trim().chars().take(80).collect();
            format!("{start:?} {why}; write it like severity=\"critical\"")
        };
        let problem = || refused("is no matcher");
        let is_quoted_oddly = |part: &str| {
            let is_quote = |sign: char| OTHER_QUOTES.contains(sign);
            part.starts_with(is_quote) || part.ends_with(is_quote)
        };
        let odd_quotes = || refused("has quotation marks other than \"");
        let (name, rest) = match text.trim_start().strip_prefix('"') {
            Some(quoted) => unquote(quoted).ok_or_else(problem)?,
            None => {
                let end = text.find(['=', '!']).ok_or_else(problem)?;
                let (name, rest) = text.split_at(end);
                let name = name.trim();
                if is_quoted_oddly(name) {
                    return Err(odd_quotes());
                }
                if name.contains(is_reserved) {
                    return Err(problem());
                }
                (name.to_string(), rest)
            }
        };
        let rest = rest.trim();
        let read = |one: Comparison| Some((one, rest.strip_prefix(one.sign())?.trim()));
        let (comparison, value) = Comparison::ALL.into_iter().find_map(read).ok_or_else(problem)?;
        let value = match value.strip_prefix('"') {
            Some(quoted) => match unquote(quoted).ok_or_else(problem)? {
                (value, "") => value,
                _ => return Err(problem()),
            },
            None if value.contains('"') => return Err(problem()),
            None if is_quoted_oddly(value) => return Err(odd_quotes()),
            None => value.to_string(),
        };
        Ok(Self { name, comparison, value })
    }
}

/// Reads a text up to its closing quote, and returns it with the rest.
///
/// A backslash before another character than `n`, `"` or itself stays, so that patterns need no
/// second one.
fn unquote(text: &str) -> Option<(String, &str)> {
    let (mut value, mut rest) = (String::new(), text.chars());
    loop {
        match rest.next()? {
            '"' => return Some((value, rest.as_str())),
            '\\' => match rest.next()? {
                'n' => value.push('\n'),
                sign @ ('"' | '\\') => value.push(sign),
                sign => value.extend(['\\', sign]),
            },
            sign => value.push(sign),
        }
    }
}

/// Matchers that must all match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Matchers(Arc<[Matcher]>);

impl Matchers {
    /// Most matchers in a list.
    pub const MOST: usize = 20;
    /// Highest cost of a new list.
    const MOST_LIST_COST: usize = 4000;
    /// Cost of an empty list, which bounds the number of routes without matchers.
    const BASE_COST: usize = 10;

    /// Creates a list. Errors: it is too long.
    pub fn new(matchers: Vec<Matcher>) -> Result<Self, String> {
        if matchers.len() > Self::MOST {
            return Err(format!("at most {} matchers are allowed", Self::MOST));
        }
        Ok(Self(matchers.into()))
    }

    /// Rewrites a user's list so that [`Self::compile`] reads it as Alertmanager would.
    ///
    /// Most texts need no change, and neither does the result.
    pub(crate) fn normalized(text: &str) -> String {
        let (mut parts, mut differs) = (Vec::new(), false);
        for part in split(text).unwrap_or_default() {
            let (Ok(stored), Ok(meant)) = (part.parse::<Parsed>(), Parsed::from_input(part)) else {
                return text.into();
            };
            differs |= stored.value != meant.value;
            parts.push(meant.to_string());
        }
        if differs { parts.join(",") } else { text.into() }
    }

    /// Compiles a list, whatever it costs. Errors: the text is no list of matchers.
    pub(crate) fn compile(text: &str) -> Result<Self, String> {
        let compiled = split(text)?.into_iter().map(|part| part.parse::<Parsed>()?.compile());
        Self::new(compiled.collect::<Result<_, _>>()?)
    }

    /// Returns the cost of the list that these texts make together, without compiling it.
    pub fn cost(texts: &[String]) -> usize {
        readable(texts).map(|one| one.cost()).fold(Self::BASE_COST, usize::saturating_add)
    }

    /// Checks the cost of that list and of its patterns. Errors: the exceeded limit.
    pub fn check_cost(texts: &[String]) -> Result<(), String> {
        readable(texts).try_for_each(|one| one.check_cost())?;
        let (cost, most) = (Self::cost(texts), Self::MOST_LIST_COST);
        if cost <= most {
            return Ok(());
        }
        Err(format!(
            "the matchers cost {cost} together, and the limit is {most}; use fewer or shorter patterns"
        ))
    }

    /// Returns the value that these texts require of a label with `=`, without compiling them.
    pub fn required(texts: &[String], label: &str) -> Option<String> {
        let requires = |one: &Parsed| one.name == label && one.comparison == Comparison::Equal;
        readable(texts).find(requires).map(|one| one.value)
    }

    /// Returns the matchers in their order.
    pub fn iter(&self) -> impl Iterator<Item = &Matcher> {
        self.0.iter()
    }

    /// Returns `true` if there are no matchers, so that all labels match.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the first matcher that the labels do not fulfil.
    pub fn refusing(&self, labels: &Labels) -> Option<&Matcher> {
        self.0.iter().find(|matcher| !matcher.matches(labels))
    }

    /// Returns `true` if the labels fulfil all matchers.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.refusing(labels).is_none()
    }

    /// Returns `true` if the matchers leave out no alert of Holdfast.
    ///
    /// Each alert has a name and a severity. So a matcher that takes all of these leaves out none.
    pub fn hit_every_alert(&self) -> bool {
        let named = |family: AlertFamily| {
            Severity::ALL.into_iter().all(|severity| {
                let labels = [("alertname", family.label()), ("severity", severity.label())];
                self.matches(&Labels::fitting(labels))
            })
        };
        self.matches(&Labels::default()) || AlertFamily::of_version_11().all(named)
    }
}

impl fmt::Display for Matchers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('{')?;
        for (place, matcher) in self.0.iter().enumerate() {
            let comma = if place == 0 { "" } else { "," };
            write!(f, "{comma}{matcher}")?;
        }
        f.write_char('}')
    }
}

impl FromStr for Matchers {
    type Err = String;

    /// Parses matchers between commas. Braces around them and a last comma are optional.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = Self::normalized(text);
        Self::check_cost(core::slice::from_ref(&text))?;
        Self::compile(&text)
    }
}

/// Returns the matchers in these texts that can be parsed. Compiling reports the others.
fn readable(texts: &[String]) -> impl Iterator<Item = Parsed> {
    let parts = texts.iter().flat_map(|text| split(text).unwrap_or_default());
    parts.filter_map(|part| part.parse().ok())
}

/// Splits a list into the texts of its matchers.
fn split(text: &str) -> Result<Vec<&str>, String> {
    let text = text.trim();
    let list = match text.strip_prefix('{') {
        Some(list) => list.strip_suffix('}').ok_or("the matchers lack their closing }")?,
        None => text,
    };
    let (mut quoted, mut escaped) = (false, false);
    let mut parts: Vec<&str> = list
        .split(|sign| {
            let ends = sign == ',' && !quoted;
            quoted ^= sign == '"' && !escaped;
            escaped = sign == '\\' && !escaped;
            ends
        })
        .collect();
    parts.pop_if(|last| last.trim().is_empty());
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels() -> Labels {
        Labels::new([("severity", "critical"), ("region", "eu-west")]).expect("valid")
    }

    #[test]
    fn a_missing_label_is_the_empty_text() {
        for (matcher, expected) in [
            (r#"severity="critical""#, true),
            (r#"severity!="critical""#, false),
            (r#"region=~"eu-.*""#, true),
            (r#"region=~"eu""#, false),
            (r#"region!~"us-.*""#, true),
            (r#"team="""#, true),
            (r#"team!="""#, false),
            (r#"team!="web""#, true),
            (r#"team=~".*""#, true),
            (r#"team=~".+""#, false),
            (r#"team!~".+""#, true),
        ] {
            let parsed: Matcher = matcher.parse().expect(matcher);
            assert_eq!(parsed.matches(&labels()), expected, "{matcher}");
            assert_eq!(parsed.to_string(), matcher);
        }
    }

    #[test]
    fn people_write_matchers_in_several_ways() {
        for (written, printed) in [
            ("", "{}"),
            ("{}", "{}"),
            ("severity=critical", r#"{severity="critical"}"#),
            (r#" { a = "x" , b!~"y|z", } "#, r#"{a="x",b!~"y|z"}"#),
            (r#"a="x,\"y\",z",b=c"#, r#"{a="x,\"y\",z",b="c"}"#),
            (r#"a=~"x\.y""#, r#"{a=~"x\\.y"}"#),
            (r#""my name"="x""#, r#"{"my name"="x"}"#),
            ("a=", r#"{a=""}"#),
            (r#"a="{}""#, r#"{a="{}"}"#),
        ] {
            let parsed: Matchers = written.parse().expect(written);
            assert_eq!(parsed.to_string(), printed, "{written}");
            assert_eq!(printed.parse::<Matchers>(), Ok(parsed), "{printed}");
        }
    }

    #[test]
    fn what_is_no_matcher_is_refused() {
        for written in [
            "severity", "{a=\"x\"", "=x", "a b=x", "a=\"x", "a=\"x\"y", "a=x\"y", "a!x",
            "a=x,,b=y", "a=~\"(\"",
        ] {
            assert!(written.parse::<Matchers>().is_err(), "{written}");
        }
        let most = |count| alloc::vec!["a=x"; count].join(",").parse::<Matchers>();
        assert!(most(Matchers::MOST).is_ok() && most(Matchers::MOST + 1).is_err());
    }

    /// They would be part of the value, which no alert has.
    #[test]
    fn other_quotation_marks_are_refused_unless_they_are_quoted() {
        for written in [
            "severity=“critical”",
            "severity=„critical“",
            "severity=~”critical|error”",
            "severity='critical'",
            "severity=“a,b”",
            "“severity”=critical",
        ] {
            let refused = written.parse::<Matchers>().expect_err(written);
            assert!(refused.contains("has quotation marks other than \""), "{refused}");
        }
        for (written, value) in [("team=o’neil", "o’neil"), ("team=\"“a”\"", "“a”")] {
            let labels = Labels::new([("team", value)]).expect("valid");
            assert!(written.parse::<Matchers>().expect(written).matches(&labels), "{written}");
        }
    }

    #[test]
    fn what_hits_every_alert_is_judged_by_what_it_does() {
        for (written, expected) in [
            ("", true),
            ("region=~.*", true),
            ("region!=us", true),
            ("alertname=~.+", true),
            ("alertname=~\"[A-Z].*\"", true),
            ("alertname!=\"\"", true),
            ("severity!=\"\"", true),
            ("severity=~\"info|warning|error|critical\"", true),
            ("severity=~.+,alertname!~\"\",region!=us", true),
            ("severity=~\"error|critical\"", false),
            ("alertname=~\"Disk.*\"", false),
            ("alertname=~.+,region=eu", false),
            ("service=~.+", false),
        ] {
            let matchers: Matchers = written.parse().expect(written);
            assert_eq!(matchers.hit_every_alert(), expected, "{written}");
        }
        // Agents of all releases have to judge alike.
        assert_eq!(AlertFamily::of_version_11().count(), 31);
    }

    #[test]
    fn escapes_and_flags_mean_what_they_do_in_alertmanager() {
        for (written, taken, refused) in [
            (r"a=~db\\d+", "db1", r"db\d"),
            (r"a=~db\d+", "db1", "dbd"),
            (r"a=x\\y", r"x\y", r"x\\y"),
            (r"a=x\", r"x\", "x"),
            (r#"a=~"^(?i)pay$""#, "Pay", "pays"),
            (r#"a=~"eu-(?i)west|x""#, "eu-WEST", "EU-west"),
            (r#"a=~"(?i:[a-cx-]+\d)z""#, "aB-X1z", "aB1Z"),
            (r#"a=~"(?i)[A-z]+""#, "a_B", "a-B"),
            (r#"a=~"(?i)a(?-i)b""#, "Ab", "AB"),
            (r#"a=~"((?i)[^a])b""#, "Cb", "Ab"),
            (r#"a=~"(?i)zürich-[а-я]""#, "ZÜRICH-Ж", "zurich-ж"),
            (r#"a=~"(?i)[[:^upper:]]\Q.x\E""#, "1.X", "a.x"),
            (r#"a=~"db[[:space:][:digit:]]""#, "db1", "dbs"),
            (r#"a=~"(?s:.)(?P<rest>.)""#, "\nx", "x\n"),
        ] {
            let stored = Matchers::normalized(written);
            assert_eq!(Matchers::normalized(&stored), stored);
            let matchers = Matchers::compile(&stored).expect(written);
            assert_eq!(written.parse::<Matchers>().as_ref(), Ok(&matchers));
            let takes = |value: &str| matchers.matches(&Labels::fitting([("a", value)]));
            assert!(takes(taken) && !takes(refused), "{written} as {stored}");
        }
        assert_eq!(Matchers::normalized("{ a = b }"), "{ a = b }");
    }
}
