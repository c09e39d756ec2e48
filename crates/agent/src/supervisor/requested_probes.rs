//! Runs the probes that clients request with `holdfast check run --from`.
//!
//! Each has a prober of its own, so it shares no connection, cache or queue with scheduled probes,
//! and its result never reaches the digest.

use std::sync::Arc;

use async_trait::async_trait;
use holdfast_api::node::CheckRunner;
use holdfast_failover::observation::Target;
use holdfast_failover::sample::{FailureKind, Finding};
use holdfast_probe::{ProbeReport, ProbeSpec, Prober as _};
use holdfast_seal::{SealingKeys, secrets_of};
use holdfast_types::seam::Clock;
use holdfast_types::spec::{Check, CheckKind, Endpoint, Service};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use pb::probe_result::Finding as Found;

use crate::access::secrets::open_check;
use crate::config::Probe;

/// Replaces a text that may quote the endpoint.
const WITHHELD: &str = "details are withheld because the check has secrets";

/// Probes with this agent's address policy, commands and sealing keys.
pub(crate) struct RequestedProbes {
    pub(crate) config: Probe,
    pub(crate) keys: SealingKeys,
    pub(crate) clock: Arc<dyn Clock>,
}

#[async_trait]
impl CheckRunner for RequestedProbes {
    async fn probe(
        &self,
        service: &Service,
        check: &Check,
        endpoint: &Endpoint,
    ) -> pb::ProbeResult {
        let mut spec = ProbeSpec {
            target: Target {
                service: service.id.clone(),
                endpoint: endpoint.name.clone(),
                check: check.name.clone(),
            },
            service: service.probed_name(check).clone(),
            endpoint: check.subject(endpoint),
            needs_ipv4: service.dns.flatten && check.address.is_none(),
            check: check.clone().into(),
            timeout: check.timeout,
        };
        let prober = self.config.prober(self.clock.clone());
        if let Err(why) = open_check(&mut spec, &self.keys) {
            let notes = vec![why.to_string()];
            let sample = prober.test_connection(&spec, why).await;
            return result(ProbeReport {
                sample,
                address: None,
                timings: Vec::new(),
                notes,
                steps: Vec::new(),
            });
        }
        let mut report = prober.probe_debug(&spec).await;
        if !secrets_of(check).is_empty() {
            withhold_quotes(&mut report, check);
        }
        result(report)
    }
}

/// Removes the texts that may quote the endpoint, which could echo a secret in any encoding.
///
/// Only the kinds of the check and the finding decide, so rewording a detail cannot expose one.
fn withhold_quotes(report: &mut ProbeReport, check: &Check) {
    report.notes = vec![WITHHELD.to_owned()];
    let (detail, may_quote) = match &mut report.sample.finding {
        Finding::Pass => return,
        Finding::Abstain(why) => {
            let may_quote = matches!(check.kind, CheckKind::Promql(_) | CheckKind::Transaction(_));
            (&mut why.detail, may_quote)
        }
        Finding::Fail(failure) => {
            let may_quote = match failure.kind.without_diagnosis() {
                // After a timeout or reset, a dialogue quotes the last thing that it received.
                FailureKind::Content
                | FailureKind::Protocol
                | FailureKind::Timeout
                | FailureKind::Reset => true,
                FailureKind::Status => check.kind.http_requests().is_empty(),
                _ => false,
            };
            (&mut failure.detail, may_quote)
        }
    };
    if may_quote {
        *detail = match report.steps.iter().rfind(|step| !step.is_cleanup) {
            Some(step) => format!("{}: {WITHHELD}", step.name),
            None => WITHHELD.to_owned(),
        };
    }
}

fn result(report: ProbeReport) -> pb::ProbeResult {
    let micros = |time: std::time::Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let timings = report
        .timings
        .iter()
        .map(|(phase, took)| pb::PhaseTiming { phase: phase.to_proto(), took_us: micros(*took) });
    let steps = report.steps.into_iter().map(|step| pb::StepTiming {
        name: step.name,
        cleanup: step.is_cleanup,
        finding: step.finding,
        took_us: micros(step.took),
    });
    pb::ProbeResult {
        finding: Some(match &report.sample.finding {
            Finding::Pass => Found::Passed(true),
            Finding::Fail(failure) => Found::Failure(failure.to_proto()),
            Finding::Abstain(why) => Found::Abstention(why.to_proto()),
        }),
        latency_us: micros(report.sample.latency),
        role: report.sample.role.map(|role| role.to_proto()),
        address: report.address.map(|address| address.to_string()).unwrap_or_default(),
        timings: timings.collect(),
        notes: report.notes,
        steps: steps.collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_failover::sample::{Abstention, AbstentionKind, Failure, Phase, Sample};
    use holdfast_probe::StepTiming;
    use holdfast_types::spec::TransactionCheck;

    use super::*;

    #[test]
    fn a_transaction_abstains_without_details() {
        let kind = CheckKind::Transaction(TransactionCheck::default());
        let check = Check::new("buy".parse().expect("a name"), kind);
        let abstain =
            |detail: &str| Finding::Abstain(Abstention::new(AbstentionKind::Dependency, detail));
        let mut report = ProbeReport {
            sample: Sample {
                finding: abstain("got c2VjcmV0"),
                latency: Duration::ZERO,
                role: None,
            },
            address: None,
            timings: Vec::new(),
            notes: Vec::new(),
            steps: Vec::new(),
        };
        withhold_quotes(&mut report, &check);
        assert_eq!(report.sample.finding, abstain(WITHHELD));
    }

    #[test]
    fn a_withheld_detail_still_names_the_failing_step() {
        let kind = CheckKind::Transaction(TransactionCheck::default());
        let (check, took) = (Check::new("buy".parse().expect("a name"), kind), Duration::ZERO);
        let step = |name: &str, is_cleanup| StepTiming {
            name: name.into(),
            is_cleanup,
            finding: "fail".into(),
            took,
        };
        let failure = |kind, detail: &str| Finding::Fail(Failure::new(Phase::Assert, kind, detail));
        for (kind, detail, is_withheld) in [
            (FailureKind::Content, "pay: got \"c2VjcmV0\"", true),
            (FailureKind::Timeout, "pay: no response: received \"c2VjcmV0\"", true),
            (FailureKind::Timeout, "pay: no response: received c2VjcmV0", true),
            (FailureKind::Reset, "pay: closed after c2VjcmV0", true),
            (FailureKind::Refused, "pay: connection refused", false),
        ] {
            let mut report = ProbeReport {
                sample: Sample { finding: failure(kind, detail), latency: took, role: None },
                address: None,
                timings: Vec::new(),
                notes: Vec::new(),
                steps: vec![step("pay", false), step("delete", true)],
            };
            withhold_quotes(&mut report, &check);
            let want = if is_withheld { &format!("pay: {WITHHELD}") } else { detail };
            assert_eq!(report.sample.finding, failure(kind, want));
            assert_eq!(result(report).steps.len(), 2);
        }
    }
}
