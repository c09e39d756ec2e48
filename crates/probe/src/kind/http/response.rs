//! The parts of an HTTP response that assertions test and extractions read.
//!
//! The beginning of a body can prove that a text occurs, and nothing else.

use std::borrow::Cow;
use std::cell::OnceCell;

use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::Timestamp;
use holdfast_types::spec::{
    AssertOperator, Assertion, BodyExpectation, Extraction, ResponseField, ResponsePart,
};
use serde_json::Value;

use crate::assertions::{ValueType, check_values, objection, violated};
use crate::attribution::{Step, Stop, failed, limit_exceeded_error, misconfigured};
use crate::charset::to_utf8;
use crate::encoding::{DecodedBody, decoded};
use crate::exchange::Answer;
use crate::expect::{self, Patterns, contains, excerpt};
use crate::json_pointer::{self, ValueDepth};
use crate::trace::Trace;

/// Most bytes of an extracted value.
const LONGEST_VALUE: usize = 8 * 1024;
/// Bytes that must follow a match in a truncated body, or `$` could have matched at the cut.
const LOOKAHEAD: usize = 4;

/// A value, or why the response has none.
type ValueOrReason<T> = Result<T, String>;

/// A response with the first `window` bytes of its body, which are decoded on demand.
pub(super) struct Response<'a> {
    answer: &'a Answer,
    window: usize,
    patterns: &'a Patterns,
    now: Timestamp,
    body: OnceCell<Step<DecodedBody<'a>>>,
    converted: OnceCell<Option<String>>,
}

impl<'a> Response<'a> {
    pub(super) fn new(
        answer: &'a Answer,
        window: usize,
        patterns: &'a Patterns,
        now: Timestamp,
    ) -> Self {
        Self { answer, window, patterns, now, body: OnceCell::new(), converted: OnceCell::new() }
    }

    fn body(&self) -> Step<&DecodedBody<'a>> {
        self.body.get_or_init(|| decoded(self.answer, self.window)).as_ref().map_err(Stop::clone)
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.body().is_ok_and(|body| body.is_truncated)
    }

    fn too_long(&self) -> Stop {
        let window = self.window;
        limit_exceeded_error(format!(
            "the body is longer than {window} bytes; raise max_body_bytes, or check a smaller page"
        ))
    }

    /// Returns the body in UTF-8, if it has another character encoding.
    fn transcoded_body(&self) -> Option<&[u8]> {
        let convert = || {
            let body = self.body().ok()?;
            // Half a character at the cut does not show that the body has another encoding.
            let end = match str::from_utf8(&body.bytes) {
                Err(error) if body.is_truncated && error.error_len().is_none() => {
                    error.valid_up_to()
                }
                _ => body.bytes.len(),
            };
            to_utf8(&self.answer.headers, &body.bytes[..end]).map(Cow::into_owned)
        };
        self.converted.get_or_init(convert).as_deref().map(str::as_bytes)
    }

    /// Returns the body as text, and as it came if that differs: servers mislabel UTF-8.
    fn decoded_and_raw_body(&self) -> Step<Vec<&[u8]>> {
        let raw: &[u8] = &self.body()?.bytes;
        Ok(self.transcoded_body().into_iter().chain([raw]).collect())
    }

    /// Abstains if the body is truncated, unless its beginning decides this comparison.
    fn abstain_if_truncated(&self, operator: AssertOperator, operand: &str) -> Step {
        use AssertOperator::{Contains, Exists, Matches, NotContains, NotExists, NotMatches};
        if !self.is_truncated() {
            return Ok(());
        }
        let mut forms = self.decoded_and_raw_body()?.into_iter();
        let is_decided = match operator {
            Exists | NotExists => forms.any(|form| !form.is_empty()),
            Contains | NotContains => forms.any(|form| contains(form, operand.as_bytes())),
            Matches | NotMatches => {
                let regex = self.patterns.compiled(operand).map_err(misconfigured)?;
                forms.any(|form| {
                    regex.shortest_match(form).is_some_and(|end| end + LOOKAHEAD <= form.len())
                })
            }
            _ => false,
        };
        if is_decided { Ok(()) } else { Err(self.too_long()) }
    }

    fn json(&self, pointer: &str, detail: ValueDepth) -> Step<ValueOrReason<Option<Value>>> {
        let body = self.body()?;
        if body.is_truncated {
            return Err(self.too_long());
        }
        let mut found = json_pointer::find(&body.bytes, pointer, detail)?.ok();
        if found.is_none()
            && let Some(converted) = self.transcoded_body()
        {
            found = json_pointer::find(converted, pointer, detail)?.ok();
        }
        Ok(found.ok_or_else(|| format!("the body is not JSON: {}", excerpt(&body.bytes))))
    }

    /// Returns the whole seconds since a time; zero if it is in the future.
    fn seconds_since_timestamp(&self, value: Option<Value>) -> ValueOrReason<Vec<Vec<u8>>> {
        let Some(value) = value.filter(|value| !value.is_null()) else { return Ok(Vec::new()) };
        let Some(time) = value.as_str().and_then(|text| text.parse::<Timestamp>().ok()) else {
            let shown = excerpt(value.to_string().as_bytes());
            return Err(format!("got {shown}, which is not an RFC 3339 time"));
        };
        Ok(vec![self.now.since(time).as_secs().to_string().into_bytes()])
    }

    /// Returns the values of a header, a JSON pointer, a length or an age.
    fn values(
        &self,
        field: &ResponseField,
        detail: ValueDepth,
    ) -> Step<ValueOrReason<(Vec<Vec<u8>>, ValueType)>> {
        if field.part == ResponsePart::Header {
            let values = self.answer.headers.get_all(field.key.as_str()).iter();
            let values = values.map(|value| value.as_bytes().to_vec()).collect();
            return Ok(Ok((values, ValueType::Text)));
        }
        if field.part == ResponsePart::Age {
            let found = self.json(&field.key, ValueDepth::Whole)?;
            return Ok(found
                .and_then(|value| self.seconds_since_timestamp(value))
                .map(|age| (age, ValueType::Data)));
        }
        let is_length = field.part == ResponsePart::Length;
        let found = self.json(&field.key, if is_length { ValueDepth::Outline } else { detail })?;
        Ok(found.and_then(|value| {
            let text = match (is_length, value) {
                (_, None) | (true, Some(Value::Null)) => return Ok((Vec::new(), ValueType::Data)),
                (false, Some(Value::String(text))) => {
                    return Ok((vec![text.into_bytes()], ValueType::Text));
                }
                (false, Some(other)) => other.to_string(),
                (true, Some(Value::String(text))) => text.chars().count().to_string(),
                (true, Some(Value::Array(elements))) => elements.len().to_string(),
                (true, Some(Value::Object(members))) => members.len().to_string(),
                (true, Some(other)) => return Err(format!("{other} has no length")),
            };
            Ok((vec![text.into_bytes()], ValueType::Data))
        }))
    }

    /// Checks the expectation on the body.
    pub(super) fn check_body(&self, trace: &mut Trace, expected: &BodyExpectation) -> Step {
        let (operator, operand) = match expected {
            BodyExpectation::Contains(text) => (AssertOperator::Contains, text),
            BodyExpectation::Matches(pattern) => (AssertOperator::Matches, pattern),
            BodyExpectation::Pointer { equals, .. } => (AssertOperator::Equal, equals),
        };
        self.abstain_if_truncated(operator, operand)?;
        let mut compare = |body: &[u8]| expect::body(trace, self.patterns, expected, body);
        let Err(mismatch) = compare(&self.body()?.bytes) else { return Ok(()) };
        compare(self.transcoded_body().ok_or(mismatch)?)
    }

    /// Checks one assertion.
    pub(super) fn check(&self, trace: &mut Trace, assertion: &Assertion) -> Step {
        use AssertOperator::{Equal, Exists, NotEqual, NotExists};
        let operator = assertion.operator;
        if assertion.field.part != ResponsePart::Body {
            let detail = if operator == Exists { ValueDepth::Outline } else { ValueDepth::Whole };
            let found = self.values(&assertion.field, detail)?;
            let (values, value_type) = found.map_err(|why| violated(assertion, &why))?;
            return check_values(trace, self.patterns, assertion, &values, value_type);
        }
        self.abstain_if_truncated(operator, &assertion.value)?;
        let forms = self.decoded_and_raw_body()?.into_iter();
        let forms: Vec<&[u8]> = match operator {
            Exists | NotExists => forms.filter(|body| !body.is_empty()).collect(),
            Equal | NotEqual => forms.map(<[u8]>::trim_ascii).collect(),
            _ => forms.collect(),
        };
        // One form of the body must contain a text, and none may contain a forbidden one.
        let unquantified = Assertion { quantifier: None, ..assertion.clone() };
        if let Some(why) = objection(self.patterns, &unquantified, &forms, ValueType::Text)? {
            return Err(violated(assertion, &why));
        }
        trace.note(|| format!("{assertion}: true"));
        Ok(())
    }

    /// Returns the value for a variable.
    pub(super) fn extract(&self, Extraction { name, source }: &Extraction) -> Step<String> {
        let detail = |why: &str| format!("cannot extract {name} from {source}: {why}");
        let failure = |why: &str| failed(Phase::Assert, FailureKind::Content, detail(why));
        let value = if source.part == ResponsePart::Body {
            self.capture(&source.key)?.map(<[u8]>::to_vec)
        } else {
            let (values, value_type) =
                self.values(source, ValueDepth::Whole)?.map_err(|why| failure(&why))?;
            values
                .into_iter()
                .next()
                .filter(|value| value_type == ValueType::Text || value != b"null")
        };
        let value = value.filter(|value| !value.is_empty());
        let value = value.ok_or_else(|| failure("it is missing or empty"))?;
        if value.len() > LONGEST_VALUE {
            return Err(limit_exceeded_error(detail(&format!(
                "it has more than {LONGEST_VALUE} bytes"
            ))));
        }
        String::from_utf8(value).map_err(|_| failure("it is not UTF-8"))
    }

    /// Returns the group of a pattern's first match, or without a pattern the whole body.
    fn capture(&self, pattern: &str) -> Step<Option<&[u8]>> {
        let is_whole = !self.is_truncated();
        let mut forms = self.decoded_and_raw_body()?.into_iter();
        let found = if pattern.is_empty() {
            forms.next().filter(|_| is_whole).map(<[u8]>::trim_ascii)
        } else {
            let regex = self.patterns.compiled(pattern).map_err(misconfigured)?;
            forms.find_map(|body| {
                let group = regex.captures(body)?.get(1)?;
                (is_whole || group.end() + LOOKAHEAD <= body.len()).then(|| group.as_bytes())
            })
        };
        if found.is_some() || is_whole { Ok(found) } else { Err(self.too_long()) }
    }
}
