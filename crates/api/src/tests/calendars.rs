//! Calendar programs that subscribe to the maintenance windows over a real socket.

use holdfast_ops::resource::ResourceKind;
use serde_json::json;

use super::calls::{Called, TOKEN, declare};

const PATH: &str = "/maintenance.ics";

#[tokio::test]
async fn a_calendar_subscribes_with_a_password_or_with_a_token_in_the_url() {
    let called = Called::start().await;
    let window = json!({
        "reason": "a new switch",
        "start": "2026-01-03T02:30 Europe/Paris",
        "duration": "1h",
    });
    declare(&called.node, ResourceKind::Maintenance, "racks", window);
    // The password behind `Basic` is `secret`.
    for (path, header) in [
        (PATH, TOKEN),
        (PATH, "Authorization: Basic YW5uOnNlY3JldA=="),
        ("/maintenance.ics?token=secret", "X-None: 1"),
    ] {
        let answer = called.send(&format!("GET {path}"), header, "").await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{path}: {answer}");
        assert!(answer.contains("content-type: text/calendar; charset=utf-8\r\n"), "{answer}");
        assert!(answer.contains("\r\nUID:racks@demo\r\n"), "{answer}");
        assert!(answer.contains("\r\nDTSTART:20260103T013000Z\r\n"), "{answer}");
    }
}

#[tokio::test]
async fn a_token_in_the_url_opens_the_calendar_alone() {
    let called = Called::start().await;
    for path in [PATH, "/maintenance.ics?token=other", "/api/v2/alerts?token=secret"] {
        let answer = called.send(&format!("GET {path}"), "X-None: 1", "").await;
        assert!(answer.starts_with("HTTP/1.1 401"), "{path}: {answer}");
        // Calendar programs ask for a password then.
        assert!(answer.contains("www-authenticate: Basic"), "{path}: {answer}");
    }
}
