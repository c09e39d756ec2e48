//! Reports lagging audit streams and blocked pruning.

use holdfast_present::humanize;
use holdfast_wire::pb::v1 as pb;

use crate::Finding;

const CHECK: &str = "audit";
/// Age of an unsent record from which its stream is behind.
const MAX_STREAM_LAG_MS: u64 = 60_000;

pub(super) fn check(answer: &pb::GetRetentionResponse) -> Vec<Finding> {
    let Some(retention) = &answer.retention else { return Vec::new() };
    let streams = retention.streams.iter().zip(&answer.lags);
    let mut found: Vec<Finding> = streams
        .map(|(cursor, lag)| check_audit_stream(cursor, lag, !retention.rules.is_empty()))
        .collect();
    if !retention.problem.is_empty() {
        let text = format!("old audit records are not pruned: {}", retention.problem);
        found.push(Finding::warning(
            CHECK,
            text,
            "fix the cause; the leader retries automatically",
        ));
    }
    found
}

fn check_audit_stream(cursor: &pb::StreamCursor, lag: &pb::StreamLag, prunes: bool) -> Finding {
    let name = &cursor.name;
    if cursor.problem.is_empty() && lag.age_ms < MAX_STREAM_LAG_MS {
        return Finding::ok(
            CHECK,
            format!("audit stream {name} has sent up to record {}", cursor.sent),
        );
    }
    let records = humanize::count(usize::try_from(lag.records).unwrap_or(usize::MAX), "record");
    let waits = if prunes { ", and pruning is waiting for it" } else { "" };
    let text = format!(
        "audit stream {name} is {records} and {} behind{waits}",
        humanize::duration(lag.age_ms)
    );
    let forget = format!(
        "if its destination is permanently gone: holdfast audit stream forget {name} \
            --reason …"
    );
    match cursor.problem.as_str() {
        "" => {
            Finding::warning(CHECK, text, format!("configure this stream on every agent; {forget}"))
        }
        why => Finding::warning(
            CHECK,
            format!("{text}: {why}"),
            format!("check its destination; {forget}"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_that_fails_or_that_nobody_sends_is_a_warning() {
        assert_eq!(check(&pb::GetRetentionResponse::default()), []);
        let judged = |problem: &str, age_ms| {
            let cursor = pb::StreamCursor {
                name: "siem".into(),
                sent: 4,
                problem: problem.into(),
                rewinds: 0,
            };
            check_audit_stream(
                &cursor,
                &pb::StreamLag { name: "siem".into(), records: 3, age_ms },
                true,
            )
        };
        assert_eq!(
            judged("", 900),
            Finding::ok(CHECK, "audit stream siem has sent up to record 4")
        );
        assert!(judged("it answered 500", 900).text.ends_with("waiting for it: it answered 500"));
        assert!(
            judged("", MAX_STREAM_LAG_MS).next.is_some_and(|next| next.contains("every agent"))
        );
    }
}
