//! The erased layer gives the values and the errors that the parser gives by itself.

use alloc::collections::BTreeMap;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use serde::Deserialize;

use super::*;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sample {
    port: u16,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    steps: Option<Vec<Step>>,
}

#[derive(Debug, PartialEq, Deserialize)]
enum Step {
    Stop,
    Wait(Seconds),
    Range(i8, u128),
    Call { to: core::net::IpAddr, retry: bool },
}

#[derive(Debug, PartialEq, Deserialize)]
struct Seconds(f64);

const VALID: &str = r#"{"port": 80, "labels": {"a": "b"},
    "steps": ["Stop", {"Wait": 1.5}, {"Range": [-1, 2]},
              {"Call": {"to": "192.0.2.1", "retry": true}}]}"#;

fn parser(text: &str) -> serde_json::Deserializer<serde_json::de::StrRead<'_>> {
    serde_json::Deserializer::from_str(text)
}

#[test]
fn values_messages_and_locations_equal_those_of_the_parser() {
    let outcome = |read: serde_json::Result<Sample>| {
        read.map_err(|error| (error.to_string(), error.line(), error.column(), error.classify()))
    };
    let replacements = ["", "null", "-7", "70000", "1e30", "\"x\"", "[]", "[1]", "{}", "\"port\""];
    let (mut accepted, mut refused) = (0, 0);
    for start in 0..VALID.len() {
        for end in start..VALID.len().min(start + 14) {
            for replacement in replacements {
                let text = [&VALID[..start], replacement, &VALID[end..]].concat();
                let direct = outcome(Sample::deserialize(&mut parser(&text)));
                assert_eq!(outcome(deserialize(&mut parser(&text))), direct, "{text}");
                *(if direct.is_ok() { &mut accepted } else { &mut refused }) += 1;
            }
        }
    }
    assert!(accepted > 100 && refused > 100, "{accepted} accepted, {refused} refused");
}

#[test]
fn a_substitution_rewrites_values_and_leaves_keys() {
    let substitution: Substitution<'_> = &|text| match text {
        "$unset" => Err("it is not set".into()),
        _ => Ok(text.replace("$n", "53").into()),
    };
    let read =
        |text| read(&mut parser(text), Some(substitution), |erased| Sample::deserialize(erased));
    let labels = BTreeMap::from([("$n".into(), "53".into())]);
    let sample = read(r#"{"port": "$n", "labels": {"$n": "$n"}}"#).unwrap();
    assert_eq!(sample, Sample { port: 53, labels, steps: None });
    let error = read("{\n\"port\": \"$unset\"}").unwrap_err();
    assert_eq!(error.to_string(), "it is not set at line 2 column 16");
}
