//! The lag of each SIEM stream, which every agent measures from the replicated cursors.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_watch::WatchExt as _;
use tokio::time::sleep;

use super::Chain;
use super::siem_streams::FAILURES;

/// Pause between two measurements.
const EVERY: Duration = Duration::from_secs(1);
const RECORDS: &str = "holdfast_audit_stream_lag_records";
const SECONDS: &str = "holdfast_audit_stream_lag_seconds";

pub(super) async fn measure(chain: &Chain) {
    metrics::describe_gauge!(RECORDS, "audit records that a stream has not sent");
    metrics::describe_gauge!(SECONDS, "age of the oldest audit record that a stream has not sent");
    metrics::describe_counter!(FAILURES, "batches of audit records that a SIEM did not accept");
    let mut shown: Vec<String> = Vec::new();
    loop {
        sleep(EVERY).await;
        let view = chain.group.view().current();
        // A stream that was forgotten is not behind.
        let mut lags: BTreeMap<String, (u64, Duration)> =
            shown.drain(..).map(|name| (name, Default::default())).collect();
        for cursor in &view.retention.streams {
            let (length, next) = (view.audit.map_or(0, |head| head.length), cursor.sent + 1);
            let oldest = chain.read(move |audit| audit.time_of(next)).await.ok().flatten();
            let age = oldest.map(|at| chain.group.time().since(at)).unwrap_or_default();
            lags.insert(cursor.name.to_string(), (length.saturating_sub(cursor.sent), age));
            shown.push(cursor.name.to_string());
        }
        for (name, (records, age)) in lags {
            metrics::gauge!(RECORDS, "stream" => name.clone()).set(records as f64);
            metrics::gauge!(SECONDS, "stream" => name).set(age.as_secs_f64());
        }
    }
}
