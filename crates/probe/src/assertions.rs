//! Evaluates an assertion against the values of one part of a response.
//!
//! HTTP, DNS and PromQL checks each find those values themselves.

use std::cmp::Ordering;

use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::spec::{AssertOperator, Assertion};
use serde_json::Value;

use crate::attribution::{Step, Stop, abstained, failed};
use crate::expect::{Patterns, contains, excerpt};
use crate::setting_error::SettingError;
use crate::trace::Trace;

/// Most characters of an assertion in a failure, which leaves room for the actual value.
const SHOWN: usize = 90;

/// What the values of a part are, which decides how `==` and `!=` compare them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueType {
    /// Equal only to the same text, so the version `1.10` differs from `1.1`.
    Text,
    /// A number, or JSON other than a string; equal to every spelling of the same value.
    Data,
}

/// Checks an assertion against all values of its part.
pub(crate) fn check_values<V: AsRef<[u8]>>(
    trace: &mut Trace,
    patterns: &Patterns,
    assertion: &Assertion,
    values: &[V],
    value_type: ValueType,
) -> Step {
    let values: Vec<&[u8]> = values.iter().map(AsRef::as_ref).collect();
    match objection(patterns, assertion, &values, value_type)? {
        Some(why) => Err(violated(assertion, &why)),
        None => {
            trace.note(|| format!("{assertion}: true"));
            Ok(())
        }
    }
}

/// Checks that the patterns compile and the numbers parse. Errors: `field: reason`.
pub(crate) fn validate(all: &[Assertion]) -> Result<(), SettingError> {
    let patterns = Patterns::default();
    for (place, Assertion { operator, value, .. }) in all.iter().enumerate() {
        let error = |why: String| SettingError::new(format!("expect.assertions[{place}]"), why);
        if is_pattern(*operator) {
            patterns.compiled(value).map_err(error)?;
        } else if operator.is_numeric() && number(value.as_bytes()).is_none() {
            return Err(error(format!("{value:?} is not a number, such as 100 or 0.05")));
        }
    }
    Ok(())
}

/// Returns `true` if the operand is a regular expression.
pub(crate) fn is_pattern(operator: AssertOperator) -> bool {
    matches!(operator, AssertOperator::Matches | AssertOperator::NotMatches)
}

/// Returns the failure of an assertion.
pub(crate) fn violated(assertion: &Assertion, why: &str) -> Stop {
    let mut text = assertion.to_string();
    if let Some((end, _)) = text.char_indices().nth(SHOWN) {
        text.replace_range(end.., "...");
    }
    failed(Phase::Assert, FailureKind::Content, format!("{text}: {why}"))
}

/// Returns why the values violate an assertion; `None` if it is true.
pub(crate) fn objection(
    patterns: &Patterns,
    assertion: &Assertion,
    values: &[&[u8]],
    value_type: ValueType,
) -> Step<Option<String>> {
    let Assertion { operator, value: operand, .. } = assertion;
    let regex = is_pattern(*operator).then(|| patterns.compiled(operand)).transpose();
    let regex = regex.map_err(|why| abstained(AbstentionKind::Invalid, why))?;
    let operand = operand.as_bytes();
    let passes = |value: &[u8]| {
        let order = || compare(value, operand);
        let positive = match operator {
            AssertOperator::Equal | AssertOperator::NotEqual => {
                value == operand || value_type == ValueType::Data && is_same_data(value, operand)
            }
            AssertOperator::Less => order().is_some_and(Ordering::is_lt),
            AssertOperator::AtMost => order().is_some_and(Ordering::is_le),
            AssertOperator::Greater => order().is_some_and(Ordering::is_gt),
            AssertOperator::AtLeast => order().is_some_and(Ordering::is_ge),
            AssertOperator::Contains | AssertOperator::NotContains => contains(value, operand),
            AssertOperator::Matches | AssertOperator::NotMatches => {
                regex.as_ref().is_some_and(|regex| regex.is_match(value))
            }
            AssertOperator::Exists | AssertOperator::NotExists => true,
        };
        positive != operator.is_negative()
    };
    let needs_all = assertion.needs_all() || *operator == AssertOperator::NotExists;
    let Some(first) = values.first() else {
        let is_true = needs_all && operator.is_negative();
        return Ok((!is_true).then(|| "there is no such value".to_owned()));
    };
    let offender = if needs_all {
        values.iter().find(|value| !passes(value))
    } else {
        (!values.iter().any(|value| passes(value))).then_some(first)
    };
    Ok(offender.map(|value| {
        let is_text = operator.is_numeric() && number(value).is_none();
        let remark = if is_text { ", which is not a number" } else { "" };
        match values.len() {
            1 => format!("got {}{remark}", excerpt(value)),
            count => format!("got {}{remark}, one of {count} values", excerpt(value)),
        }
    }))
}

fn number(text: &[u8]) -> Option<f64> {
    str::from_utf8(text).ok()?.trim().parse().ok()
}

/// Compares two numbers. Integers are compared exactly, because ids exceed the precision of `f64`.
fn compare(left: &[u8], right: &[u8]) -> Option<Ordering> {
    let integer = |text| str::from_utf8(text).ok()?.trim().parse::<i128>().ok();
    match (integer(left), integer(right)) {
        (Some(left), Some(right)) => Some(left.cmp(&right)),
        _ => number(left)?.partial_cmp(&number(right)?),
    }
}

fn is_same_data(value: &[u8], operand: &[u8]) -> bool {
    let json = |text| serde_json::from_slice::<Value>(text).ok();
    let as_json = || json(operand).is_some_and(|wanted| json(value) == Some(wanted));
    compare(value, operand).map_or_else(as_json, Ordering::is_eq)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the detail of the failure, or an empty text.
    fn outcome(assertion: &str, values: &[&str]) -> String {
        let assertion = assertion.parse().expect(assertion);
        let (mut trace, patterns) = (Trace::new(false), Patterns::default());
        match check_values(&mut trace, &patterns, &assertion, values, ValueType::Data) {
            Ok(()) => String::new(),
            Err(Stop::Fail(failure)) => failure.detail,
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn operators_compare_numbers_texts_and_json() {
        for (assertion, passing, failing) in [
            ("json /a == 1.0", "1", "1.5"),
            ("json /a == 9007199254740993", "9007199254740993", "9007199254740992"),
            ("json /a == up", "up", "UP"),
            (r#"json /a == {"y": 2, "x": 1}"#, r#"{"x":1,"y":2}"#, r#"{"x":1}"#),
            ("json /a != 0", "0.1", "0.0"),
            ("value < 10", "9.5", "10"),
            ("value <= 10", "1e1", "+Inf"),
            ("value > 10", "+Inf", "NaN"),
            ("value >= -1", " -1\n", "many"),
            ("body contains ok", "is ok", "is OK"),
            ("body !contains error", "fine", "an error"),
            (r"body matches ^v\d+$", "v12", "v1x"),
            ("body !matches (?i)error", "fine", "ERROR"),
        ] {
            assert_eq!(outcome(assertion, &[passing]), "", "{assertion}");
            let detail = outcome(assertion, &[failing]);
            assert!(detail.starts_with(&format!("{assertion}: got {failing:?}")), "{detail}");
        }
    }

    #[test]
    fn quantifiers_decide_about_repeated_and_missing_values() {
        for (assertion, [of_none, of_mixed]) in [
            ("header A == 1", [false, true]),
            ("all header A == 1", [false, false]),
            ("header A != 1", [true, false]),
            ("any header A != 1", [false, true]),
            ("value < 2", [false, false]),
            ("header A exists", [false, true]),
            ("header A !exists", [true, false]),
            ("any header A !exists", [true, false]),
        ] {
            assert_eq!(outcome(assertion, &[]).is_empty(), of_none, "{assertion}");
            assert_eq!(outcome(assertion, &["1", "2"]).is_empty(), of_mixed, "{assertion}");
        }
        let detail = outcome("value < 2", &["1", "x"]);
        assert_eq!(detail, r#"value < 2: got "x", which is not a number, one of 2 values"#);
    }

    #[test]
    fn a_long_assertion_leaves_room_for_the_value() {
        let detail =
            outcome(&format!("body contains {}", "é".repeat(20) + &"x".repeat(500)), &["no"]);
        assert!(detail.ends_with(r#"x...: got "no""#), "{detail}");
    }
}
