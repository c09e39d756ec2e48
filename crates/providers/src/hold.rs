//! Decides when the records at a provider may be better than Holdfast's own selection.
//!
//! A provider outlives a service and a cluster. A new service starts on its first pool, and a
//! restored one on the backup's, while the provider may have the result of a later failover.

use std::collections::BTreeSet;

use holdfast_failover::decision::{Basis, Selection};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::Timestamp;
use holdfast_types::id::EndpointName;

const UNCONFIRMED: &str = "no served endpoint is known to be up";
const RESTORED: &str = "automation is paused after a restore (`holdfast resume` ends that)";

/// A reason to keep existing records, unless they point to endpoints that are down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) why: &'static str,
    /// Addresses and host names that may be replaced all the same.
    pub(crate) dead: BTreeSet<String>,
}

impl Hold {
    /// `restored_at` is the start of a restore's pause, while that lasts.
    pub(crate) fn of(service: &ServiceStatus, restored_at: Option<Timestamp>) -> Option<Self> {
        let selection = &service.selection;
        let is_ordered = matches!(selection.basis, Basis::Ordered | Basis::Split);
        let is_paused = restored_at.is_some_and(|at| !is_ordered || service.selected_at <= at);
        // The verdicts in a backup are stale until observers report.
        let health = service
            .endpoints
            .iter()
            .map(|one| (&one.endpoint, if one.stale { Verdict::Unknown } else { one.verdict }));
        if !is_paused && (is_ordered || is_confirmed(selection, health.clone())) {
            return None;
        }
        let down = replaceable(selection, health);
        let mut dead = BTreeSet::new();
        for (_, endpoint) in service.spec.endpoints().filter(|(_, it)| down.contains(&it.name)) {
            let address = &endpoint.address;
            dead.extend(address.host_name().map(|name| name.as_str().to_owned()));
            dead.extend(service.hosts.ips(address).iter().map(ToString::to_string));
        }
        Some(Self { why: if is_paused { RESTORED } else { UNCONFIRMED }, dead })
    }

    /// Returns `true` if all present values are dead, or if some are removed and all of those are.
    pub(crate) fn permits(&self, present: &BTreeSet<&String>, wanted: &BTreeSet<&String>) -> bool {
        let is_dead = |value: &&String| self.dead.contains(*value);
        present.iter().all(is_dead)
            || !present.is_subset(wanted) && present.difference(wanted).all(is_dead)
    }
}

fn is_served(selection: &Selection, name: &EndpointName) -> bool {
    selection.served.iter().any(|one| one.endpoint == *name)
}

/// Returns `true` if a served endpoint is up, or if the all-down policy applies and all are checked.
fn is_confirmed<'a>(
    selection: &Selection,
    mut health: impl Iterator<Item = (&'a EndpointName, Verdict)>,
) -> bool {
    if selection.basis == Basis::AllDown {
        return health.all(|(_, verdict)| verdict != Verdict::Unknown);
    }
    health.any(|(name, verdict)| verdict == Verdict::Up && is_served(selection, name))
}

/// Returns the endpoints that are down; none if a guardrail keeps the service on one of them.
fn replaceable<'a>(
    selection: &Selection,
    health: impl Iterator<Item = (&'a EndpointName, Verdict)>,
) -> BTreeSet<&'a EndpointName> {
    let down = health.filter(|(_, verdict)| *verdict == Verdict::Down);
    let down: BTreeSet<_> = down.map(|(name, _)| name).collect();
    let is_stuck =
        selection.basis != Basis::AllDown && down.iter().any(|name| is_served(selection, name));
    if is_stuck { BTreeSet::new() } else { down }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use holdfast_failover::decision::Served;
    use holdfast_failover::quorum::Verdict::{Down, Unknown, Up};
    use holdfast_failover::status::EndpointStatus;
    use holdfast_failover::ttl::{Ttl, TtlCause};
    use holdfast_types::id::Epoch;
    use holdfast_types::spec::fixtures::service;

    use super::*;

    /// A service that serves 10.0.0.1, and has the standby 10.0.0.2.
    fn status(basis: Basis, verdicts: [Verdict; 2]) -> ServiceStatus {
        let spec = Arc::new(service());
        let served = spec.endpoints().take(1).map(|(pool, endpoint)| Served {
            pool: pool.name.clone(),
            endpoint: endpoint.name.clone(),
            address: endpoint.address.clone(),
            port: endpoint.port,
            weight: 1,
        });
        let endpoints = spec.endpoints().zip(verdicts).map(|((_, it), verdict)| EndpointStatus {
            endpoint: it.name.clone(),
            verdict,
            stale: false,
            partial: false,
            since: Timestamp(0),
            checks: Vec::new(),
            role: None,
            serves_reads: false,
            ejected: false,
            flaps: Default::default(),
        });
        ServiceStatus {
            ttl_floor: Duration::ZERO,
            spec: spec.clone(),
            revision: 1,
            epoch: Epoch(1),
            selection: Arc::new(Selection {
                served: served.collect(),
                basis,
                ..Selection::default()
            }),
            selected_at: Timestamp(10),
            steps: Arc::default(),
            decided_at: Timestamp(10),
            authorization: None,
            writer: None,
            blocked: None,
            moves: Vec::new(),
            endpoints: endpoints.collect(),
            ttl: Ttl {
                served: Duration::ZERO,
                cause: TtlCause::Declared,
                forgotten_at: Timestamp(0),
                calm_since: None,
                grown_at: Timestamp(0),
                relapses: 0,
                next: None,
            },
            convergence: None,
            guidance: Default::default(),
            rerouting: Default::default(),
            hosts: Default::default(),
            leased: Default::default(),
            allows_cname: true,
            deliveries: Vec::new(),
        }
    }

    fn dead(status: &ServiceStatus) -> Option<String> {
        Hold::of(status, None).map(|hold| Vec::from_iter(hold.dead).join(" "))
    }

    #[test]
    fn an_unconfirmed_selection_replaces_only_endpoints_that_are_down() {
        for (basis, health, expected) in [
            (Basis::Unjudged, [Unknown, Unknown], Some("")),
            (Basis::Healthy, [Unknown, Up], Some("")),
            (Basis::Healthy, [Up, Unknown], None),
            (Basis::Healthy, [Unknown, Down], Some("10.0.0.2")),
            (Basis::Healthy, [Down, Up], Some("")),
            (Basis::Healthy, [Down, Down], Some("")),
            (Basis::AllDown, [Down, Unknown], Some("10.0.0.1")),
            (Basis::AllDown, [Down, Down], None),
            (Basis::Ordered, [Down, Up], None),
            (Basis::Ordered, [Unknown, Unknown], None),
        ] {
            assert_eq!(dead(&status(basis, health)).as_deref(), expected, "{basis:?} {health:?}");
        }
    }

    #[test]
    fn the_verdicts_of_a_backup_confirm_and_replace_nothing() {
        let mut restored = status(Basis::Healthy, [Up, Down]);
        restored.endpoints.iter_mut().for_each(|one| one.stale = true);
        assert_eq!(dead(&restored).as_deref(), Some(""));
    }

    #[test]
    fn the_pause_of_a_restore_holds_all_but_later_overrides() {
        let why =
            |basis, at| Hold::of(&status(basis, [Up, Up]), Some(Timestamp(at))).map(|it| it.why);
        assert_eq!(why(Basis::Healthy, 5), Some(RESTORED));
        assert_eq!(why(Basis::Ordered, 10), Some(RESTORED));
        assert_eq!(why(Basis::Ordered, 5), None);
    }

    #[test]
    fn records_that_may_work_are_neither_removed_nor_diluted() {
        let hold = Hold { why: UNCONFIRMED, dead: ["x".to_owned()].into() };
        for (present, wanted, expected) in [
            ("us", "eu", false),
            ("us", "eu us x", false),
            ("us x", "eu", false),
            ("us x", "us", true),
            ("x", "eu", true),
            ("x", "eu x", true),
        ] {
            let [old, new] =
                [present, wanted].map(|it| Vec::from_iter(it.split(' ').map(String::from)));
            let found = hold.permits(&old.iter().collect(), &new.iter().collect());
            assert_eq!(found, expected, "{present} to {wanted}");
        }
    }
}
