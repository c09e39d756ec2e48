//! Judging an answer against what a check expects: status ranges, bodies, texts.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::spec::{BodyExpectation, StatusRange};
use parking_lot::Mutex;
use regex::bytes::{Regex, RegexBuilder};

use crate::attribution::{Step, abstained, failed};
use crate::json_pointer::{self, ValueDepth};
use crate::trace::Trace;

/// Size limits in bytes with which a pattern is compiled, in turn. The first that fits is its weight.
///
/// Unicode classes are large: `\w{32}` exceeds the first limit.
const PATTERN_SIZES: [usize; 3] = [1 << 20, 4 << 20, 16 << 20];
/// Total weight of the cached patterns; beyond it they are compiled anew.
const MAX_CACHE_WEIGHT: usize = 1 << 30;
/// How much of an unexpected content is shown, in bytes.
const EXCERPT: usize = 60;

/// Compiled regular expressions.
#[derive(Debug, Default)]
pub(crate) struct Patterns(Mutex<PatternCache>);

#[derive(Debug, Default)]
struct PatternCache {
    patterns: BTreeMap<String, Arc<Regex>>,
    weight: usize,
}

impl Patterns {
    /// Whether an expectation holds of an answer without a body. Errors: its expression does not compile.
    pub(crate) fn is_satisfied_by_nothing(
        &self,
        expected: &BodyExpectation,
    ) -> Result<bool, String> {
        match expected {
            BodyExpectation::Contains(text) => Ok(text.is_empty()),
            BodyExpectation::Matches(pattern) => Ok(self.compiled(pattern)?.is_match(b"")),
            BodyExpectation::Pointer { .. } => Ok(false),
        }
    }

    /// Returns a compiled expression. Errors: why it does not compile.
    pub(crate) fn compiled(&self, pattern: &str) -> Result<Arc<Regex>, String> {
        let lock = || self.0.lock();
        if let Some(regex) = lock().patterns.get(pattern) {
            return Ok(Arc::clone(regex));
        }
        // Other probes must not wait for the lock while a large pattern compiles.
        let (regex, weight) =
            compile(pattern).map_err(|why| format!("{pattern:?} is not usable: {why}"))?;
        let regex = Arc::new(regex);
        let mut cache = lock();
        if cache.weight + weight > MAX_CACHE_WEIGHT {
            *cache = PatternCache::default();
        }
        if cache.patterns.insert(pattern.to_owned(), Arc::clone(&regex)).is_none() {
            cache.weight += weight;
        }
        Ok(regex)
    }
}

#[derive(Debug, thiserror::Error)]
enum PatternCompileError {
    #[error("{}", reason(.0))]
    Syntax(regex::Error),
    #[error(
        "it is too large; use smaller repetition counts, or ASCII classes such as [0-9A-Za-z_]"
    )]
    TooLarge,
}

/// Compiles a pattern, and returns it with its weight.
fn compile(pattern: &str) -> Result<(Regex, usize), PatternCompileError> {
    for size in PATTERN_SIZES {
        match RegexBuilder::new(pattern).size_limit(size).dfa_size_limit(size).build() {
            Ok(regex) => return Ok((regex, size)),
            Err(regex::Error::CompiledTooBig(_)) => {}
            Err(error) => return Err(PatternCompileError::Syntax(error)),
        }
    }
    Err(PatternCompileError::TooLarge)
}

/// Why an expression does not compile, in one line.
fn reason(error: &regex::Error) -> String {
    let text = error.to_string();
    let last = text.lines().last().unwrap_or_default();
    last.trim_start_matches("error: ").to_owned()
}

/// Judges a status against ranges; without any, 200–299.
pub(crate) fn status(trace: &mut Trace, code: u16, expected: &[StatusRange]) -> Step {
    const SUCCESS: [StatusRange; 1] = [StatusRange { from: 200, to: 299 }];
    let expected = if expected.is_empty() { &SUCCESS } else { expected };
    let shown = || {
        let parts: Vec<_> = expected
            .iter()
            .map(|range| match range {
                StatusRange { from, to } if from == to => from.to_string(),
                StatusRange { from, to } => format!("{from}-{to}"),
            })
            .collect();
        parts.join(", ")
    };
    if expected.iter().any(|range| (range.from..=range.to).contains(&code)) {
        trace.note(|| format!("status {code} is in {}", shown()));
        return Ok(());
    }
    Err(failed(Phase::Assert, FailureKind::Status, describe_unexpected_status(code, &shown())))
}

fn describe_unexpected_status(code: u16, expected: &str) -> String {
    format!("status {code}, expected {expected}")
}

/// Returns the HTTP status code in the detail of a failed probe, which is stored as text.
pub fn parse_unexpected_status(detail: &str) -> Option<u16> {
    let (code, _) = detail.strip_prefix("status ")?.split_once(", expected ")?;
    code.parse().ok().filter(|code| (100..1000).contains(code))
}

/// Judges a body.
pub(crate) fn body(
    trace: &mut Trace,
    patterns: &Patterns,
    expected: &BodyExpectation,
    body: &[u8],
) -> Step {
    let shown = || format!("; the body begins {}", excerpt(body));
    let outcome = match expected {
        BodyExpectation::Contains(text) if contains(body, text.as_bytes()) => {
            Ok(format!("the body contains {text:?}"))
        }
        BodyExpectation::Contains(text) => Err(format!("{text:?} was not found{}", shown())),
        BodyExpectation::Matches(pattern) => {
            let regex = patterns.compiled(pattern);
            let regex = regex
                .map_err(|why| abstained(AbstentionKind::Invalid, format!("expect_body: {why}")))?;
            if regex.is_match(body) {
                Ok(format!("the body matches {pattern:?}"))
            } else {
                Err(format!("{pattern:?} does not match{}", shown()))
            }
        }
        BodyExpectation::Pointer { pointer: at, equals } => {
            json_pointer::find(body, at, ValueDepth::Whole)?
                .map_err(|error| format!("the body is not JSON ({error}): {}", excerpt(body)))
                .and_then(|found| compare_json(found, at, equals))
        }
    };
    match outcome {
        Ok(note) => {
            trace.note(|| note);
            Ok(())
        }
        Err(why) => Err(failed(Phase::Assert, FailureKind::Content, why)),
    }
}

fn compare_json(
    found: Option<serde_json::Value>,
    at: &str,
    equals: &str,
) -> Result<String, String> {
    let Some(found) = found else {
        return Err(format!("the JSON has no value at {at:?}"));
    };
    let as_text = found.as_str() == Some(equals);
    let as_json =
        serde_json::from_str(equals).is_ok_and(|wanted: serde_json::Value| wanted == found);
    if as_text || as_json {
        Ok(format!("{at:?} is {equals}"))
    } else {
        Err(format!("{at:?} is {}, expected {equals}", excerpt(found.to_string().as_bytes())))
    }
}

/// Whether `needle` occurs in `haystack`.
pub(crate) fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    memchr::memmem::find(haystack, needle).is_some()
}

/// The beginning of a content, printable.
pub(crate) fn excerpt(content: &[u8]) -> String {
    let head = &content[..content.len().min(EXCERPT)];
    let dots = if content.len() > EXCERPT { "..." } else { "" };
    format!("{:?}{dots}", String::from_utf8_lossy(head))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attribution::Stop;

    #[test]
    fn judges_bodies() {
        let contains = |text: &str| BodyExpectation::Contains(text.into());
        let matches = |text: &str| BodyExpectation::Matches(text.into());
        let pointer = |pointer: &str, equals: &str| BodyExpectation::Pointer {
            pointer: pointer.into(),
            equals: equals.into(),
        };
        let (good, bad) = (None, Some(FailureKind::Content));
        for (expected, text, want) in [
            (contains("ok"), "all ok here", good),
            (contains(""), "", good),
            (contains("ok"), "", bad),
            (contains("ok"), "failing", bad),
            (matches("^v[0-9]+$"), "v12", good),
            (matches("^v[0-9]+$"), "v1x", bad),
            (matches("ok"), "ok\u{fffd}", good),
            (pointer("/a/b", "true"), r#"{"a":{"b":true}}"#, good),
            (pointer("/a/b", "up"), r#"{"a":{"b":"up"}}"#, good),
            (pointer("/a/b", "\"up\""), r#"{"a":{"b":"up"}}"#, good),
            (pointer("/n", "1"), r#"{"n":1}"#, good),
            (pointer("/n", "{\"y\":2,\"x\":1}"), r#"{"n":{"x":1,"y":2}}"#, good),
            (pointer("/n", "1"), r#"{"n":2}"#, bad),
            (pointer("/l/1", "b"), r#"{"l":["a","b"]}"#, good),
            (pointer("/x", "1"), r#"{"n":2}"#, bad),
            (pointer("/n", "2"), "<html>", bad),
        ] {
            let mut trace = Trace::new(true);
            let got = body(&mut trace, &Patterns::default(), &expected, text.as_bytes());
            let kind = match got {
                Ok(()) => None,
                Err(Stop::Fail(failure)) => Some(failure.kind),
                Err(Stop::Abstain(why)) => panic!("{expected:?} on {text}: {why:?}"),
            };
            assert_eq!(kind, want, "{expected:?} on {text}");
        }
    }

    #[test]
    fn repeated_classes_compile_and_cover_unicode() {
        for count in [16, 32, 256] {
            let regex = Patterns::default().compiled(&format!(r"^\w{{{count}}}$")).expect("valid");
            assert!(regex.is_match("é".repeat(count).as_bytes()), "{count}");
            assert!(!regex.is_match("a".repeat(count - 1).as_bytes()), "{count}");
        }
    }

    #[test]
    fn a_pattern_that_cannot_be_compiled_says_nothing_about_the_endpoint() {
        for pattern in ["(", "a{1000}{1000}{1000}"] {
            let expected = BodyExpectation::Matches(pattern.into());
            let got = body(&mut Trace::new(false), &Patterns::default(), &expected, b"x");
            match got {
                Err(Stop::Abstain(why)) => assert_eq!(why.kind, AbstentionKind::Invalid),
                other => panic!("{pattern}: {other:?}"),
            }
        }
    }

    #[test]
    fn the_status_code_is_read_back_from_its_detail() {
        assert_eq!(parse_unexpected_status(&describe_unexpected_status(503, "200-299")), Some(503));
        assert_eq!(parse_unexpected_status("status 12345, expected 200"), None);
    }
}
