//! Records as events and as messages of syslog, also with hostile texts.

use serde_json::Value;

use super::*;
use crate::{cloud_event, record_from_json, record_to_json, syslog_message};

fn refusal(actor: &str, message: String) -> Record {
    let event = Event::CommandRefused { command: "pause".into(), reason: "DENIED".into(), message };
    let actor = Actor::new(ActorKind::Person, actor);
    Record::after(&Head::EMPTY, Content { actor, event, ..content(3) }, 1)
}

#[test]
fn an_event_has_the_hash_as_its_id_and_data_that_verifies() {
    for record in chain(8) {
        let event = cloud_event(&record, "prod eu");
        assert_eq!(event["id"], record.hash.to_string());
        assert_eq!(event["source"], "/holdfast/prod%20eu/audit");
        assert_eq!(event["sequence"], format!("0000000000000000000{}", record.sequence));
        assert_eq!(event.get("subject").is_some(), record.content.service.is_some());
        assert_eq!(record_from_json(&event["data"].to_string()), Ok(record));
    }
}

#[test]
fn no_text_of_a_user_forges_a_line_or_structured_data() {
    let forged = "\r\n99 <110>1 - - - - - \u{2028}\u{85}\0\u{7f}😀";
    let record = refusal("eve\"] [x@1 a=\"\\\n", forged.into());
    let message = syslog_message(&record, "prod eu");
    assert!(message.bytes().all(|byte| matches!(byte, b' '..=b'~')), "{message}");
    let (head, text) = message.split_once("\"] {").expect("the data ends");
    let expected = format!(
        "<108>1 {} prod_eu holdfast - command.refused [holdfast@32473 sequence=\"1\" id=\"{}\" \
         kind=\"command.refused\" actor=\"eve\\\"\\] [x@1 a=\\\"\\\\?\" service=\"shop",
        record.content.at, record.hash
    );
    assert_eq!(head, expected);
    let data: Value = serde_json::from_str(&format!("{{{text}")).expect("it is JSON");
    assert_eq!(data.to_string(), record_to_json(&record));
}

#[test]
fn a_record_that_a_receiver_would_split_goes_without_its_text() {
    let message = syslog_message(&refusal("eve", "ä".repeat(2000)), "prod");
    assert!(message.ends_with("service=\"shop\" cut=\"true\"]"), "{message}");
}
