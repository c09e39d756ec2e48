//! Tracks the heartbeat checks of a view.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::observation::Target;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_state::View;
use holdfast_types::spec::CheckKind;
use holdfast_types::{CheckName, ServiceId, SharedMap, Timestamp};

use super::durable;

/// The heartbeat checks of a view, kept by what differs in the next one: most services have none.
#[derive(Debug, Default)]
pub(super) struct Watch {
    seen: SharedMap<ServiceId, Arc<ServiceStatus>>,
    pub(super) services: BTreeMap<ServiceId, Vec<Watched>>,
    /// Whether a heartbeat check, or what its beats are compared with, differs since this was last cleared.
    pub(super) differs: bool,
}

/// A heartbeat check of an endpoint, as the view has it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Watched {
    pub(super) target: Target,
    pub(super) ttl: Duration,
    pub(super) verdict: Verdict,
    /// Whether an endpoint of its service is up.
    pub(super) spared: bool,
    /// When the stored heartbeat expires, if the check has a durable TTL.
    pub(super) expires_at: Option<Timestamp>,
}

impl Watch {
    /// Takes the view; costs what differs from the one before. Returns how many services were looked at.
    pub(super) fn follow(&mut self, view: &View) -> usize {
        let seen = std::mem::replace(&mut self.seen, view.services.clone());
        let mut looked_at = 0;
        for (id, _, status) in seen.differences(&view.services) {
            looked_at += 1;
            let watched = status.map(|status| watched(status)).unwrap_or_default();
            let before = self.services.get(id).map(Vec::as_slice).unwrap_or_default();
            self.differs |= watched != before;
            if watched.is_empty() {
                self.services.remove(id);
            } else {
                self.services.insert(id.clone(), watched);
            }
        }
        looked_at
    }
}

fn watched(status: &ServiceStatus) -> Vec<Watched> {
    let ttls = status.spec.checks.iter().filter_map(|check| match &check.kind {
        CheckKind::Heartbeat(heartbeat) => Some((&check.name, heartbeat.ttl)),
        _ => None,
    });
    let of_check = |(name, ttl): (&CheckName, Duration)| {
        let name = name.clone();
        let spared = status.endpoints.iter().any(|endpoint| endpoint.verdict == Verdict::Up);
        status.endpoints.iter().map(move |endpoint| {
            let verdict = endpoint.checks.iter().find(|c| c.check == name).map(|c| c.verdict);
            let service = status.spec.id.clone();
            let endpoint = endpoint.endpoint.clone();
            let target = Target { service, endpoint, check: name.clone() };
            let expires_at = durable::stored_heartbeat_expiry(status, &target);
            Watched { target, ttl, verdict: verdict.unwrap_or_default(), spared, expires_at }
        })
    };
    let mut all = Vec::new();
    ttls.for_each(|check| all.extend(of_check(check)));
    all
}

#[cfg(test)]
mod tests {
    use holdfast_state::{Command, State};
    use holdfast_testkit::StateDriver;
    use holdfast_types::GroupId;

    use super::*;
    use crate::testing;

    const TTL: Duration = Duration::from_secs(6);

    #[test]
    fn a_view_costs_the_services_that_differ_whatever_their_number() {
        let mut state = State::new(GroupId(1));
        let mut watch = Watch::default();
        let mut apply = |command| {
            state.must_apply(Timestamp(0), command);
            let view = state.view();
            (watch.follow(&view), watch.services.len(), std::mem::take(&mut watch.differs))
        };
        let declared = |number: u32, address: &str| {
            let pools = vec![testing::pool("one", 10, "e1", address)];
            let mut service = testing::service(TTL, pools);
            service.id = format!("s{number}").parse().expect("valid");
            service.dns.name = format!("s{number}.example.test").parse().expect("valid");
            Command::ApplyService { service, if_revision: None }
        };
        apply(Command::ApplyZone { zone: testing::zone(), if_revision: None });
        for number in 1..=300 {
            let kept = usize::try_from(number).expect("small");
            assert_eq!(apply(declared(number, "192.0.2.10")), (1, kept, true));
        }
        // Heartbeats do not ask where an endpoint is.
        assert_eq!(apply(declared(7, "192.0.2.11")), (1, 300, false));
        let id = "s7".parse().expect("valid");
        assert_eq!(apply(Command::DeleteService { id, if_revision: None }), (1, 299, true));
    }
}
