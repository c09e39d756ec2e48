//! Spans reach a collector as OTLP specifies, and its answers are read so.

use std::time::Duration;

use holdfast_notify::{Courier, Delivery, OtlpBatch, OtlpCollector, OtlpTaken, Secret, TraceSpan};
use holdfast_types::Timestamp;
use serde_json::{Value, json};

use crate::server::{Heard, Server, Turn, answer};

async fn export(turn: Turn) -> (Result<OtlpTaken, Delivery>, Heard) {
    let mut server = Server::start([turn]).await;
    let to = OtlpCollector {
        url: format!("{}/v1/traces", server.url),
        authorization: Some(Secret::new("Bearer hunter2")),
        ca_pem: None,
    };
    let span = TraceSpan {
        trace: [0xab; 16],
        id: [1; 8],
        parent: Some([2; 8]),
        name: "publish",
        start: Duration::new(1_800_000_000, 1),
        end: Duration::new(1_800_000_001, 0),
        attributes: vec![("holdfast.service", "a \"shop\"".into())],
    };
    let resource = vec![("service.name", "holdfast".to_owned())];
    let spans = [span];
    let taken = Courier::new(|_| Ok(()))
        .export(&resource, OtlpBatch::Spans(&spans), &to, Timestamp(0))
        .await;
    (taken, server.heard().await)
}

#[tokio::test]
async fn ids_are_hexadecimal_and_times_are_texts() {
    let (taken, heard) = export(answer(200, "{}")).await;
    assert_eq!(taken, Ok(OtlpTaken::default()));
    for line in
        ["POST /v1/traces ", "content-type: application/json", "authorization: Bearer hunter2"]
    {
        assert!(heard.head.contains(line), "{line} is not in {}", heard.head);
    }
    let body: Value = serde_json::from_str(&heard.body).expect("JSON");
    let expected = json!({
        "traceId": "abababababababababababababababab",
        "spanId": "0101010101010101",
        "parentSpanId": "0202020202020202",
        "name": "publish",
        "kind": 1,
        "startTimeUnixNano": "1800000000000000001",
        "endTimeUnixNano": "1800000001000000000",
        "attributes": [{ "key": "holdfast.service", "value": { "stringValue": "a \"shop\"" } }],
    });
    assert_eq!(body["resourceSpans"][0]["scopeSpans"][0]["spans"], json!([expected]));
}

#[tokio::test]
async fn rejected_spans_are_counted_in_both_forms_of_a_number() {
    for count in ["3", "\"3\""] {
        let said = format!(r#""rejectedSpans":{count},"errorMessage":"hunter2 has no quota""#);
        let body = format!(r#"{{"partialSuccess":{{{said}}}}}"#);
        let expected = OtlpTaken { rejected: 3, reason: "… has no quota".to_owned() };
        assert_eq!(export(answer(200, &body)).await.0, Ok(expected));
    }
}

#[tokio::test]
async fn a_web_page_is_no_collector() {
    let taken = export(answer(200, "\n<html>Sign in")).await.0;
    assert!(matches!(taken, Err(Delivery::Refused(why)) if why.contains("check the url")));
}

#[tokio::test]
async fn only_four_statuses_and_a_missing_answer_allow_another_attempt() {
    for status in [301, 400, 401, 408, 413, 429, 500, 501, 502, 503, 504, 505] {
        let failed = export(answer(status, "hunter2 is wrong")).await.0.expect_err("it failed");
        let is_later = matches!(failed, Delivery::Later { .. });
        assert_eq!(is_later, [429, 502, 503, 504].contains(&status), "{status}");
        assert!(!format!("{failed:?}").contains("hunter2"), "{failed:?}");
    }
    assert!(matches!(export(Turn::Cut).await.0, Err(Delivery::Later { .. })));
    let asked = export(Turn::With(503, "retry-after: 7".into())).await.0;
    assert!(matches!(asked, Err(Delivery::Later { pause, .. }) if pause.as_secs() == 7));
}
