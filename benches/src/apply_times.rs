//! How long log entries held `apply`, from the agents' histograms.

use std::collections::BTreeMap;

use anyhow::Result;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::cluster::Cluster;
use crate::report::{Bound, Report};

const BUCKETS: &str = "holdfast_raft_apply_duration_seconds_bucket{";
/// The goal for one entry.
const LONGEST_MS: f64 = 50.0;

/// The number of entries in each bucket, by command and by the bucket's limit in microseconds.
#[derive(Debug, Default)]
pub(crate) struct ApplyTimes(BTreeMap<String, BTreeMap<u64, u64>>);

impl ApplyTimes {
    /// Reads the sum over these agents. Releases up to 7adf2b14 have no such histogram.
    pub(crate) async fn read(cluster: &Cluster, agents: &[usize]) -> Result<Self> {
        let mut times = Self::default();
        for agent in agents {
            let address = cluster.agents[*agent].addresses.http;
            let mut stream = TcpStream::connect(address).await?;
            let request = format!("GET /metrics HTTP/1.0\r\nhost: {address}\r\n\r\n");
            stream.write_all(request.as_bytes()).await?;
            let mut metrics = String::new();
            stream.read_to_string(&mut metrics).await?;
            times.add(&metrics);
        }
        Ok(times)
    }

    fn add(&mut self, metrics: &str) {
        for (command, limit, entries) in metrics.lines().filter_map(bucket) {
            *self.0.entry(command.to_owned()).or_default().entry(limit).or_default() += entries;
        }
    }

    /// Returns the bucket of each command's slowest entry since an earlier reading, in milliseconds.
    fn longest_since(&self, before: &Self) -> Vec<(&str, f64)> {
        let longest = self.0.iter().filter_map(|(command, buckets)| {
            let earlier = |limit: u64| before.0.get(command)?.get(&limit).copied();
            let added = |limit: u64| buckets[&limit] - earlier(limit).unwrap_or_default();
            // Each bucket includes those below it.
            let all = added(*buckets.keys().next_back()?);
            let limit = buckets.keys().find(|limit| added(**limit) == all).filter(|_| all > 0)?;
            Some((command.as_str(), *limit as f64 / 1000.0))
        });
        longest.collect()
    }

    /// Reports the slowest entries since an earlier reading.
    pub(crate) fn report_since(&self, before: &Self, phase: &str, report: &mut Report) {
        let longest = self.longest_since(before);
        for (command, ms) in &longest {
            report.number(&format!("{phase}_apply_ms_at_most_{command}"), *ms);
        }
        if let Some(ms) = longest.iter().map(|(_, ms)| *ms).reduce(f64::max) {
            report.goal(&format!("{phase}: longest apply, ms"), Bound::AtMost(LONGEST_MS), ms);
        }
    }
}

/// Parses a line of the histogram into its command, limit and count.
fn bucket(line: &str) -> Option<(&str, u64, u64)> {
    let (labels, entries) = line.strip_prefix(BUCKETS)?.split_once("} ")?;
    let label = |name: &str| {
        labels.split(',').find_map(|label| Some(label.strip_prefix(name)?.trim_matches('"')))
    };
    let seconds: f64 = label("le=")?.parse().ok()?;
    Some((label("command=")?, (seconds * 1e6).round() as u64, entries.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(counts: [u64; 3]) -> ApplyTimes {
        let mut times = ApplyTimes::default();
        for (limit, count) in ["0.025", "0.05", "+Inf"].into_iter().zip(counts) {
            times.add(&format!("{BUCKETS}group=\"1\",command=\"pause\",le=\"{limit}\"}} {count}"));
        }
        times
    }

    #[test]
    fn only_entries_since_the_earlier_reading_count() {
        let before = reading([1, 1, 2]);
        assert_eq!(reading([3, 4, 5]).longest_since(&before), [("pause", 50.0)]);
        assert_eq!(reading([3, 3, 4]).longest_since(&before), [("pause", 25.0)]);
        assert!(before.longest_since(&before).is_empty());
    }
}
