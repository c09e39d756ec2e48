//! A traffic change in the words that the CLI and the console show.

use std::time::Duration;

use holdfast_state::failover::traffic::DEFAULT_DURATION;
use holdfast_types::{PoolName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use pb::traffic_goal::Goal as Requested;

use super::{Change, DnsChange, Goal, Purpose, Refusal, Scope, Situation, Step};
use crate::humanize;

/// The reason with which an agent refuses `MoveTraffic` below cluster version 19.
pub const NEEDS_UPGRADE: &str = "NEEDS_UPGRADE";

/// Most endpoints that a warning names.
const MAX_NAMED: usize = 5;

/// What a failover, failback, drain or undrain does.
#[derive(Debug)]
pub struct TrafficChangeDescription {
    pub goal: Goal,
    /// Completes "cannot …", such as `fail shop over to pool us`.
    pub action: String,
    /// One phrase for each effect; none if the goal is reached already.
    pub steps: Vec<String>,
    /// The ids of the overrides that end.
    pub ended: Vec<u64>,
    /// The pool to which the writer is switched over.
    pub switchover: Option<PoolName>,
    /// The names whose records change.
    pub dns: Vec<DnsChange>,
    /// The endpoints in DNS after the change, if the agent reported them.
    pub served: Vec<String>,
    /// The changes for regions that cannot reach an endpoint.
    pub routes: Vec<pb::RouteChange>,
}

impl TrafficChangeDescription {
    /// Describes an agent's response. Errors: it lacks the goal or the effects.
    pub fn of(id: &ServiceId, response: &pb::MoveTrafficResponse) -> Result<Self, Refusal> {
        let (goal, effects) =
            goal_from_response(response).zip(response.effects.as_ref()).ok_or_else(|| {
                Refusal::blocked(format!("the agent did not describe the change of {id}"))
                    .next("compare the versions: holdfast version, holdfast cluster status")
            })?;
        let action = match &goal {
            Goal::Failover(pool) => format!("fail {id} over to pool {pool}"),
            Goal::Failback(pool) => format!("fail {id} back to pool {pool}"),
            Goal::Drain(scope) => format!("drain {scope} of {id}"),
            Goal::Undrain(Some(scope)) => format!("undrain {scope} of {id}"),
            Goal::Undrain(None) => format!("undrain all endpoints of {id}"),
        };
        let switchover = effects.switchover.as_ref().and_then(|pool| pool.parse().ok());
        let first = effects.ended.iter().cloned().map(Step::Clear);
        let first = first.chain(effects.ended_plan.clone().map(Step::Unpin));
        let first = first.chain(switchover.clone().map(Step::Switchover));
        let last = describe_last_step(&goal, response.created.as_ref(), effects.skips_delays);
        let dns = effects.answers.iter().cloned().map(DnsChange::from);
        let served = response.selection.iter().flat_map(|selection| &selection.served);
        Ok(Self {
            goal,
            action,
            steps: first.map(|step| step.to_string()).chain(last).collect(),
            ended: effects.ended.iter().map(|ended| ended.id).collect(),
            switchover,
            dns: dns.filter(|name| name.before != name.after).collect(),
            served: served.map(|served| served.endpoint.clone()).collect(),
            routes: effects.routes.clone(),
        })
    }

    /// Describes the steps that the client takes in a cluster below version 19.
    pub fn from_client_steps(change: &Change, dns: Vec<DnsChange>) -> Self {
        let switchover = change.steps.iter().find_map(|step| match step {
            Step::Switchover(pool) => Some(pool.clone()),
            _ => None,
        });
        Self {
            goal: change.goal.clone(),
            action: change.action.clone(),
            steps: change.steps.iter().map(ToString::to_string).collect(),
            ended: change.cleared(),
            switchover,
            dns,
            served: Vec::new(),
            routes: Vec::new(),
        }
    }

    /// Returns a sentence for each region with a blind spot whose clients get other endpoints.
    pub fn route_changes(&self) -> impl Iterator<Item = String> {
        self.routes.iter().map(|route| {
            let endpoints = humanize::first(&route.endpoints, MAX_NAMED);
            format!("Clients in region {} get {endpoints} afterwards.", route.region)
        })
    }

    /// Warns if the change takes the last address from IPv6 clients, or sends clients to endpoints
    /// that fail their checks, such as a standby that is forced up, or that their region cannot reach.
    pub fn warnings(&self, now: &pb::ServiceStatus) -> Vec<String> {
        let cut_off = self.dns.iter().filter(|it| it.removes_ipv6());
        let mut warnings: Vec<String> = cut_off
            .map(|it| format!("after this change, {} has no address for IPv6 clients", it.name))
            .collect();
        let failing = now.endpoints.iter().filter(|it| it.verdict() == pb::Verdict::Down);
        let names = failing.map(|it| &it.endpoint).filter(|name| self.served.contains(name));
        let names: Vec<&str> = names.map(String::as_str).collect();
        if !names.is_empty() {
            let names = humanize::first(&names, MAX_NAMED);
            warnings
                .push(format!("after this change, DNS answers include {names}, whose checks fail"));
        }
        for route in self.routes.iter().filter(|route| !route.unreachable.is_empty()) {
            let names = humanize::first(&route.unreachable, MAX_NAMED);
            warnings.push(format!(
                "after this change, clients in region {} get {names}, which that region cannot reach",
                route.region
            ));
        }
        warnings
    }

    /// Returns `false` if the request need not be sent, which spares it an approval.
    ///
    /// A dry run decides at the time of the last log entry. So in an idle cluster, it can miss that
    /// an override now ends sooner than requested.
    pub fn must_send_request(&self, now: &Situation, lasting: Option<Duration>) -> bool {
        let (standing, wanted) = match &self.goal {
            Goal::Failover(_) => (now.overrides.iter().find(|it| it.target.is_some()), lasting),
            Goal::Drain(scope) => {
                (now.drain_of(scope, Purpose::Maintenance), lasting.or(Some(DEFAULT_DURATION)))
            }
            Goal::Failback(_) | Goal::Undrain(_) => (None, None),
        };
        let left_ms = standing.map_or(0, |it| it.expires_at_ms.saturating_sub(now.at_ms));
        let ends_early = wanted.is_some_and(|it| Duration::from_millis(left_ms) < it - it / 10);
        !self.steps.is_empty() || ends_early
    }

    /// Returns the pool whose writer must accept writes before the change of an exclusive service
    /// is complete. An earlier request may have begun that switchover.
    pub fn writer_pool_to_await(&self, before: &Situation) -> Option<PoolName> {
        before.status.writer.as_ref()?;
        match &self.goal {
            Goal::Failover(pool) | Goal::Failback(pool) => Some(pool.clone()),
            Goal::Drain(_) => {
                self.switchover.clone().or_else(|| Some(before.next_writer()?.name.clone()))
            }
            Goal::Undrain(_) => None,
        }
    }
}

fn goal_from_response(response: &pb::MoveTrafficResponse) -> Option<Goal> {
    let effects = response.effects.as_ref()?;
    Some(match response.goal.as_ref()?.goal.as_ref()? {
        Requested::Failover(_) | Requested::Failback(_) => {
            let pool = effects.target.as_ref()?.parse().ok()?;
            if effects.failback { Goal::Failback(pool) } else { Goal::Failover(pool) }
        }
        Requested::Drain(scope) => Goal::Drain(Scope::from_proto(scope)?),
        Requested::Undrain(undrain) => {
            Goal::Undrain(undrain.scope.as_ref().and_then(Scope::from_proto))
        }
    })
}

fn describe_last_step(
    goal: &Goal,
    created: Option<&pb::Override>,
    skips_delays: bool,
) -> Option<String> {
    let lasting_ms = created.map(|it| it.expires_at_ms.saturating_sub(it.set_at_ms));
    match (goal, lasting_ms) {
        (Goal::Drain(scope), Some(ms)) => {
            Some(Step::Drain(scope.clone(), Duration::from_millis(ms)).to_string())
        }
        (Goal::Failover(pool), Some(ms)) => {
            Some(format!("prefer pool {pool} for {}", humanize::duration(ms)))
        }
        (Goal::Failover(pool) | Goal::Failback(pool), None) if skips_delays => {
            Some(Step::Return(pool.clone()).to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drain_that_leaves(endpoint: &str) -> TrafficChangeDescription {
        let scope = Scope::Pool("eu".parse().expect("a name"));
        let served = vec![pb::Served { endpoint: endpoint.into(), ..Default::default() }];
        let response = pb::MoveTrafficResponse {
            goal: Some(pb::TrafficGoal { goal: Some(Requested::Drain(scope.to_proto())) }),
            effects: Some(pb::TrafficEffects::default()),
            selection: Some(pb::Selection { served, ..Default::default() }),
            ..Default::default()
        };
        TrafficChangeDescription::of(&"shop".parse().expect("a name"), &response).expect("a drain")
    }

    #[test]
    fn a_change_warns_only_of_failing_endpoints_that_it_leaves_in_dns() {
        let verdicts = [("us-1", pb::Verdict::Down), ("us-2", pb::Verdict::Up)];
        let endpoints = verdicts.map(|(name, verdict)| pb::EndpointStatus {
            endpoint: name.into(),
            verdict: verdict.into(),
            ..Default::default()
        });
        let now = pb::ServiceStatus { endpoints: endpoints.into(), ..Default::default() };
        assert_eq!(
            drain_that_leaves("us-1").warnings(&now),
            ["after this change, DNS answers include us-1, whose checks fail"]
        );
        assert_eq!(drain_that_leaves("us-2").warnings(&now), [""; 0]);
    }

    #[test]
    fn a_change_names_rerouted_regions_and_warns_if_it_cuts_one_off() {
        let route = |region: &str, unreachable: &[&str]| pb::RouteChange {
            region: region.into(),
            endpoints: vec!["eu-1".into()],
            unreachable: unreachable.iter().map(ToString::to_string).collect(),
        };
        let routes = vec![route("ap", &["eu-1"]), route("sa", &[])];
        let change = TrafficChangeDescription { routes, ..drain_that_leaves("eu-1") };
        assert_eq!(
            change.route_changes().last().expect("two regions"),
            "Clients in region sa get eu-1 afterwards."
        );
        assert_eq!(
            change.warnings(&pb::ServiceStatus::default()),
            ["after this change, clients in region ap get eu-1, which that region cannot reach"]
        );
    }

    #[test]
    fn a_change_warns_if_it_removes_the_last_aaaa_record() {
        let warnings = |after: &str| {
            let name = "shop.example.test".into();
            let before = vec!["A 192.0.2.1".into(), "AAAA 2001:db8::1".into()];
            let dns = vec![DnsChange { name, before, after: vec![after.into()] }];
            let change = TrafficChangeDescription { dns, ..drain_that_leaves("us-1") };
            change.warnings(&pb::ServiceStatus::default())
        };
        assert_eq!(
            warnings("A 192.0.2.1"),
            ["after this change, shop.example.test has no address for IPv6 clients"]
        );
        assert_eq!(warnings("AAAA 2001:db8::2"), [""; 0]);
        assert_eq!(warnings("CNAME lb.example.test"), [""; 0]);
    }
}
