//! Removes what other servers sent from error messages, because a response can contain secrets.
//!
//! Alerts, runs and delivery errors are stored as text, so there is no field to remove.
//! An excerpt can be truncated or unquoted, so its end cannot be found. A message is therefore cut
//! where the details of the failure begin.

use holdfast_notify::failure_text::{RESPONSE_LABEL, strip_response_body};
use holdfast_wire::pb::v1 as pb;

use crate::output::SECRET;

/// Cuts a message after the kind of a failed probe or request. An HTTP status code is kept.
pub(super) fn removed(message: &str) -> String {
    let message = &without_reply(message);
    let mut colons = message.match_indices(": ").map(|(at, _)| at);
    let Some(at) = colons.find(|at| precedes_details(&message[..*at])) else {
        return message.clone();
    };
    format!("{}: {}", &message[..at], redact_probe_detail(&message[at + 2..]))
}

/// Replaces the detail of a probe's result. An HTTP status code is kept.
pub(super) fn redact_probe_detail(detail: &str) -> String {
    match holdfast_probe::parse_unexpected_status(detail) {
        Some(code) => format!("status {code}, {SECRET}"),
        None => SECRET.to_owned(),
    }
}

/// Cuts a message after the HTTP, gRPC or SMTP status with which a server responded.
fn without_reply(message: &str) -> String {
    strip_response_body(message)
        .map_or_else(|| message.to_owned(), |kept| format!("{kept}: {SECRET}"))
}

/// Whether a text ends with the kind of a probe's failure, an abstention or a refused request.
fn precedes_details(text: &str) -> bool {
    let (before, last) = split_last_word(text);
    let previous = before.strip_suffix(' ').map_or("", |rest| split_last_word(rest).1);
    let starts_clause =
        before.is_empty() || ["(", ": ", "; "].iter().any(|end| before.ends_with(*end));
    let name = |prefix: &str, word: &str| format!("{prefix}_{}", word.to_ascii_uppercase());
    let is_failure = pb::Phase::from_str_name(&name("PHASE", previous)).is_some()
        && pb::FailureKind::from_str_name(&name("FAILURE_KIND", last)).is_some();
    let is_abstention = pb::AbstentionKind::from_str_name(&name("ABSTENTION_KIND", last)).is_some();
    is_failure || (starts_clause && (is_abstention || last == RESPONSE_LABEL))
}

fn split_last_word(text: &str) -> (&str, &str) {
    text.split_at(text.trim_end_matches(is_word_character).len())
}

fn is_word_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests {
    use holdfast_failover::sample::{Abstention, Failure};
    use holdfast_wire::Convert as _;

    use super::*;

    const DETAIL: &str = "the body begins \"key: hunter2\n";

    #[test]
    fn the_details_of_every_kind_of_failure_are_removed() {
        let phases = (1..).map_while(|number: i32| pb::Phase::try_from(number).ok());
        for phase in phases {
            for kind in (1..).map_while(|number: i32| pb::FailureKind::try_from(number).ok()) {
                let sent =
                    pb::Failure { phase: phase.into(), kind: kind.into(), detail: DETAIL.into() };
                let in_event = crate::events::failure(&sent);
                let in_alert = Failure::from_proto(sent).expect("valid").to_string();
                for failure in [in_event, in_alert] {
                    let message = format!("e1 fails check web: {failure}");
                    assert_eq!(removed(&message), message.replace(DETAIL, SECRET));
                }
            }
        }
    }

    #[test]
    fn the_details_of_every_kind_of_abstention_are_removed() {
        for kind in (1..).map_while(|number: i32| pb::AbstentionKind::try_from(number).ok()) {
            let sent = pb::Abstention { kind: kind.into(), detail: DETAIL.into() };
            let why = Abstention::from_proto(sent).expect("valid");
            for message in [format!("a1 abstains ({why}"), format!("cannot be evaluated: {why}")] {
                assert_eq!(removed(&message), message.replace(DETAIL, SECRET));
            }
        }
    }

    #[test]
    fn status_codes_and_other_messages_are_kept() {
        for (message, expected) in [
            ("assert status: status 503, expected 200", "assert status: status 503, (secret)"),
            ("hook h: it responded 500: hunter2", "hook h: it responded 500: (secret)"),
            ("it responded NOT_FOUND: hunter2", "it responded NOT_FOUND: (secret)"),
            ("it responded 550-hunter2 is unknown", "it responded 550: (secret)"),
            (
                "it responded 302, and it responded 500: hunter2",
                "it responded 302, and it responded 500: (secret)",
            ),
            ("check the url; response: hunter2", "check the url; response: (secret)"),
            ("eu → us: the context is invalid: no ca", "eu → us: the context is invalid: no ca"),
        ] {
            assert_eq!(removed(message), expected);
        }
    }
}
