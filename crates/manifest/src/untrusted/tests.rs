//! Requests mean what files mean, report all wrong documents, and stay within their limits.

use serde_json::json;

use super::*;
use crate::sample::{SERVICE, ZONE};
use crate::{NoFiles, parse, to_json, with_variables};

fn errors(text: &str) -> Vec<ManifestError> {
    parse_untrusted(text, Format::Yaml, &Attachments::default()).expect_err("it is refused")
}

#[track_caller]
fn assert_only(errors: &[ManifestError], expected: &str) {
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(errors[0].to_string().contains(expected), "{}", errors[0]);
}

fn repeated(document: &str, count: usize) -> String {
    format!("{document}---\n").repeat(count)
}

#[test]
fn a_request_means_what_a_file_means() {
    let text = include_str!("../tests/new.yaml");
    let expected = parse(text, Format::Yaml, &NoFiles).expect("valid");
    let json: Vec<String> =
        expected.iter().map(|one| to_json(one).expect("writable").to_string()).collect();
    for text in [format!("\u{feff}{text}"), json.join("\n"), format!("[{}]", json.join(","))] {
        let parsed = parse_untrusted(&text, Format::Yaml, &Attachments::default());
        assert_eq!(parsed.expect("valid"), expected);
    }
}

#[test]
fn every_wrong_document_is_reported() {
    let unknown = SERVICE.replace("type: tcp", "type: tcp, pathh: /");
    let impossible = SERVICE.replace("type: tcp", "type: tcp, rise: 0");
    let errors = errors(&[unknown.as_str(), ZONE, &impossible, &unknown].join("---\n"));
    let lines: Vec<_> = errors.iter().map(|error| error.position().map(|at| at.0)).collect();
    assert_eq!(lines, [Some(7), None, Some(28)]);
    assert!(errors[1].to_string().starts_with("document 3 (Service shop)"), "{}", errors[1]);
}

#[test]
fn errors_in_a_json_list_keep_their_columns() {
    let wrong = json!({ "kind": "Zone", "spec": { "ttll": 1 } }).to_string();
    let text = format!("[{wrong},{wrong}]");
    let first = parse(&text, Format::Yaml, &NoFiles).expect_err("an unknown key");
    let (line, column) = first.position().expect("a position");
    let positions: Vec<_> = errors(&text).iter().filter_map(ManifestError::position).collect();
    assert_eq!(positions, [(line, column), (line, column + wrong.len() as u64 + 1)]);
}

#[test]
fn errors_are_limited_in_number_and_length() {
    let errors = errors(&repeated(&format!("kind: {}\n", "x".repeat(3000)), MAX_ERRORS + 1));
    assert_eq!(errors.len(), MAX_ERRORS);
    assert!(errors.iter().all(|error| error.to_string().len() < MAX_MESSAGE_BYTES + 100));
}

#[test]
fn size_and_documents_are_limited() {
    assert_only(&errors(&" ".repeat(MAX_REQUEST_BYTES + 1)), "limit of 4194304 bytes");
    let full = repeated(ZONE, MAX_REQUEST_DOCUMENTS);
    assert!(parse_untrusted(&full, Format::Yaml, &Attachments::default()).is_ok());
    assert_only(&errors(&(full + ZONE)), "limit of 1000 documents");
    assert_only(&errors(""), "there is no document");
}

#[test]
fn nesting_is_limited_before_the_stack_is() {
    // The stack of the agent's thread for a batch.
    let thread = std::thread::Builder::new().stack_size(8 << 20).spawn(refuse_deep_nesting);
    assert!(thread.expect("it starts").join().is_ok());
}

fn refuse_deep_nesting() {
    let nested = |depth: usize| {
        let open = "type: transaction, steps: [{ name: a, ".repeat(depth);
        SERVICE.replace("type: tcp", &format!("{open}type: http{}", " }]".repeat(depth)))
    };
    assert_only(&errors(&nested(29)), "a step must be of type http or https");
    assert_only(&errors(&nested(50)), "nested too deeply");
    let toml = format!("a = {}", "[".repeat(100_000));
    assert!(parse_untrusted(&toml, Format::Toml, &Attachments::default()).is_err());
}

#[test]
fn aliases_are_limited_across_documents() {
    let many_nodes = format!("a: &a [{}]\nb: [{}]\n", "x,".repeat(1000), "*a,".repeat(9));
    assert_only(&errors(&repeated(&many_nodes, 60)), "values, with aliases expanded");
    let long_text = format!("a: &a {}\nb: [{}]\n", "x".repeat(200_000), "*a,".repeat(90));
    assert_only(&errors(&long_text), "bytes, with aliases expanded");
}

#[test]
fn the_next_step_for_a_variable_names_the_field_of_the_request() {
    let text = SERVICE.replace("type: tcp", "type: '${A}'");
    assert!(errors(&text)[0].advice_for_api_client().contains("field `variables`"));
}

#[test]
fn variables_are_limited() {
    let set = [("A".to_owned(), "x".repeat(1 << 20))];
    let text = SERVICE.replace("type: tcp", &format!("type: tcp, send: '{}'", "${A}".repeat(17)));
    assert_only(&with_variables(Some(&set), || errors(&text)).0, "inserted by variables");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_attachment_counts_each_time_it_is_named() {
    let pem = format!("-----BEGIN CERTIFICATE-----\n{}", "A".repeat(1_000_000));
    let files = Attachments([("ca.pem".to_owned(), pem.into_bytes())].into());
    let text = repeated(&SERVICE.replace("type: tcp", "type: tls, tls: { ca_file: ca.pem }"), 17);
    let errors = parse_untrusted(&text, Format::Yaml, &files).expect_err("too much");
    assert_only(&errors, "of attached files");
}

#[test]
fn matchers_are_limited_across_documents() {
    let route = "apiVersion: holdfast/v1\nkind: AlertRoute\nmetadata: { name: a }\n\
                 spec: { receiver: a, matchers: ['service=~\"(a{90}){10}\"'] }\n";
    assert_only(&errors(&repeated(route, 300)), "cost of its matchers");
}

#[test]
fn limits_apply_before_the_rest_of_a_text_is_parsed() {
    let keys: Vec<_> = (0..2 * narrow::MAX_KEYS).map(|number| format!("k{number}: 1\n")).collect();
    let aliases = format!("a: &a [{}]\nb: [{}]\nc: 1\n", "x,".repeat(1000), "*a,".repeat(40));
    for (start, expected) in [
        (keys.concat(), "more than 1000 keys"),
        (aliases, "with aliases expanded"),
        (repeated(ZONE, MAX_REQUEST_DOCUMENTS + 1), "limit of 1000 documents"),
    ] {
        assert_only(&errors(&format!("{start}unclosed: '")), expected);
    }
}
