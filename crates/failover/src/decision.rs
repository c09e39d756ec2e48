//! Vocabulary of decisions: what is served, and for which reasons.
//!
//! The pipeline decides in these terms, events record them, and `explain` prints them.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, OverrideId, PoolName};
use holdfast_types::spec::{Address, AddressFamily, AllDown, Service};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::family_index::AddressFamilyIndex;
use crate::host_names::Hosts;
use crate::quorum::Verdict;

/// An endpoint that DNS answers hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// Pool of the endpoint.
    pub pool: PoolName,
    /// Name of the endpoint.
    pub endpoint: EndpointName,
    /// Address in the answer.
    pub address: Address,
    /// Port in SRV answers.
    pub port: u16,
    /// Share of the answers: pool weight × endpoint weight.
    pub weight: u32,
}

/// Endpoints with which a service's name is answered, and the basis of that choice.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// Pool in charge; only for `failover`.
    pub active: Option<PoolName>,
    /// Served endpoints in order of preference.
    ///
    /// The list is empty only if the service has no endpoints or `refused` is set.
    pub served: Vec<Served>,
    /// `true` if queries get SERVFAIL, because nothing is up and the service is `fail_closed`.
    pub refused: bool,
    /// Basis of the choice.
    pub basis: Basis,
    /// Separate answer for an address family of which the serving pools have no usable endpoint.
    pub family: Option<Box<FamilyAnswer>>,
}

/// What the clients of one address family get in place of the serving pools.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FamilyAnswer {
    /// The family.
    pub family: AddressFamily,
    /// Pool to which the family has failed over; `None` if no pool has taken it.
    pub pool: Option<PoolName>,
    /// Those of the served endpoints that answer this family, and only this one.
    pub endpoints: Vec<EndpointName>,
    /// Basis of this choice.
    pub basis: Basis,
}

/// The move that one approval permits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApprovedMove<'a> {
    /// Destination of the move.
    pub pool: &'a PoolName,
    /// Address family that moves alone; `None` if the serving pool changes.
    pub family: Option<AddressFamily>,
}

impl FamilyAnswer {
    /// Returns `true` if a served endpoint may appear in the answers of a family.
    pub fn permits(&self, one: &Served, family: AddressFamily) -> bool {
        self.permits_family(family, self.endpoints.contains(&one.endpoint))
    }

    /// Listed endpoints answer only this answer's family, and all others only the other family.
    pub(crate) fn permits_family(&self, family: AddressFamily, is_listed: bool) -> bool {
        is_listed == (self.family == family)
    }
}

impl Selection {
    /// Returns the pool to report as serving: the active pool, unless the all-down policy
    /// answers only with the endpoints of one other pool.
    pub fn reported_pool(&self) -> Option<&PoolName> {
        let active = self.active.as_ref()?;
        let is_only_pool = |pool: &&PoolName| {
            self.basis == Basis::AllDown && self.served.iter().all(|one| one.pool == **pool)
        };
        self.served.first().map(|first| &first.pool).filter(is_only_pool).or(Some(active))
    }

    /// Returns `true` if the same endpoints are served; of the basis, only shares matter.
    ///
    /// The DNS records can still differ: see [`same_records`](Self::same_records).
    pub fn same_answer(&self, other: &Self) -> bool {
        self.active == other.active
            && self.served == other.served
            && self.refused == other.refused
            && self.basis.has_shares() == other.basis.has_shares()
    }

    /// Returns `true` if the same endpoints are served, and each of them in the same DNS records.
    pub fn same_records(&self, other: &Self) -> bool {
        self.same_answer(other)
            && (self.family == other.family || self.partly_served().eq(other.partly_served()))
    }

    /// Returns the served endpoints that a separate answer keeps out of some records.
    ///
    /// Each comes with its only address family, and with `true` if it is down, which keeps it out
    /// of the SRV and HTTPS records. An IP address has only one family in any case.
    fn partly_served(&self) -> impl Iterator<Item = (&EndpointName, AddressFamily, bool)> {
        let separate = self.family_index();
        self.served.iter().filter_map(move |one| {
            let family = self.family.as_ref()?.family;
            let is_down = separate.is_served_while_down(&one.endpoint);
            let is_host = one.address.host_name().is_some() && separate.contains(&one.endpoint);
            (is_down || is_host).then_some((&one.endpoint, family, is_down))
        })
    }

    /// Returns `true` if the change leads clients to another pool.
    ///
    /// While nothing is up, no pool is in charge of the answer, so a change from that state does
    /// not count. Nor does it count again when the second address family follows the first.
    pub fn changes_pool(&self, to: &Self) -> bool {
        let follows = self.active != to.active
            && to.active.is_some()
            && to.active.as_ref() == self.family_pool();
        self.basis != Basis::AllDown && !follows && self.pool_move(to).is_some()
    }

    /// Returns the pool that serves one address family in place of the pool in charge.
    pub fn family_pool(&self) -> Option<&PoolName> {
        self.family.as_ref()?.pool.as_ref()
    }

    /// Returns the pools between which a change moves all clients, or else those of one family.
    pub fn pool_move<'a>(&'a self, to: &'a Self) -> Option<[Option<&'a PoolName>; 2]> {
        if self.active != to.active {
            return Some([self.active.as_ref(), to.active.as_ref()]);
        }
        self.family_move(to).map(|(_, pools)| pools)
    }

    /// Returns the family that a change moves alone, and the pools between which it moves.
    fn family_move<'a>(
        &'a self,
        to: &'a Self,
    ) -> Option<(AddressFamily, [Option<&'a PoolName>; 2])> {
        // A standby that was served while it was down gains no clients when it recovers.
        if self.active != to.active || to.basis == Basis::AllDown || self.same_answer(to) {
            return None;
        }
        let active = self.active.as_ref();
        to.family.iter().chain(&self.family).map(|it| it.family).find_map(|family| {
            let from = self.separate(family).and_then(|one| one.pool.as_ref()).or(active);
            let next = to.separate(family).map_or(active, |one| one.pool.as_ref());
            (next.is_some() && from != next).then_some((family, [from, next]))
        })
    }

    /// Returns the pool that an operator names to approve a change.
    pub fn destination<'a>(&'a self, to: &'a Self) -> Option<&'a PoolName> {
        self.pool_move(to).map_or(to.active.as_ref(), |[_, destination]| destination)
    }

    /// Returns what an approval of a change permits.
    pub fn approval<'a>(&'a self, to: &'a Self) -> Option<ApprovedMove<'a>> {
        let family = self.family_move(to).map(|(family, _)| family);
        Some(ApprovedMove { pool: self.destination(to)?, family })
    }

    /// Returns the names of the served endpoints, for repeated lookups.
    pub fn served_endpoint_names(&self) -> BTreeSet<&EndpointName> {
        self.served.iter().map(|one| &one.endpoint).collect()
    }

    /// Returns the served endpoints whose clients a move between pools leads away.
    pub fn left_by<'a>(&'a self, to: &'a Self) -> impl Iterator<Item = &'a Served> {
        let kept = (self.active == to.active).then(|| to.served_endpoint_names());
        let separate = self.family_index();
        self.served.iter().filter(move |one| match &kept {
            Some(kept) => !kept.contains(&one.endpoint),
            None if self.basis == Basis::Spill => Some(&one.pool) == self.active.as_ref(),
            None => !separate.contains(&one.endpoint),
        })
    }

    pub(crate) fn family_index(&self) -> AddressFamilyIndex<'_> {
        AddressFamilyIndex::new(self.family.as_deref())
    }

    /// Returns the separate answer of a family, if it has one.
    pub fn separate(&self, family: AddressFamily) -> Option<&FamilyAnswer> {
        self.family.as_deref().filter(|one| one.family == family)
    }

    /// Returns `true` if a family has lost all its endpoints, while the other one has not.
    pub fn is_all_down_in(&self, family: AddressFamily) -> bool {
        let Some(answer) = self.family.as_deref() else { return false };
        if answer.family == family {
            return answer.basis == Basis::AllDown;
        }
        let separate = self.family_index();
        // The other family has a standby, and the pool in charge serves nothing.
        answer.pool.is_some() && self.served.iter().all(|one| separate.contains(&one.endpoint))
    }

    /// Returns the endpoints whose addresses the clients of a family get.
    pub fn served_to<'a>(
        &'a self,
        family: AddressFamily,
        hosts: &'a Hosts,
    ) -> impl Iterator<Item = &'a Served> {
        let separate = self.family_index();
        self.served
            .iter()
            .filter(move |one| hosts.has(&one.address, family) && separate.permits(one, family))
    }

    /// Returns the family whose clients get no working address, although not all that is served is
    /// down.
    pub fn failing_family(
        &self,
        spec: &Service,
        hosts: &Hosts,
        is_down: impl Fn(&EndpointName) -> bool,
    ) -> Option<AddressFamily> {
        let is_down = |one: &Served| is_down(&one.endpoint);
        if self.basis == Basis::Unjudged || self.served.iter().all(is_down) {
            return None;
        }
        let is_answered = |family| self.served_to(family, hosts).next().is_some();
        // No other pool may answer IPv4 for a writer that has only IPv6.
        if spec.is_exclusive()
            && is_answered(AddressFamily::Ipv6)
            && !is_answered(AddressFamily::Ipv4)
            && spec.endpoints().any(|(_, one)| hosts.has(&one.address, AddressFamily::Ipv4))
        {
            return Some(AddressFamily::Ipv4);
        }
        AddressFamily::ALL.into_iter().find(|family| {
            let mut served = self.served_to(*family, hosts).peekable();
            (served.peek().is_some() || self.is_all_down_in(*family)) && served.all(is_down)
        })
    }
}

/// Basis on which endpoints are served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Basis {
    /// Nothing has been judged yet, so the preferred pool is served on trust.
    #[default]
    Unjudged,
    /// Observers see the served endpoints up.
    Healthy,
    /// Orders of operators decide it, or leave nothing to serve but what they drained.
    Ordered,
    /// Nothing is up, so the all-down policy decides.
    AllDown,
    /// A plan gives one pool a share, so each answer has one endpoint, by weight.
    Split,
    /// The serving pool lacks headroom, and later pools get shares as in a split.
    Spill,
}

impl Basis {
    /// Returns `true` if each answer has one endpoint, by weight, whatever the policy.
    pub fn has_shares(self) -> bool {
        matches!(self, Self::Split | Self::Spill)
    }

    /// Name of the basis: `unjudged`, `healthy`, `ordered`, `all_down`, `split` or `spill`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unjudged => "unjudged",
            Self::Healthy => "healthy",
            Self::Ordered => "ordered",
            Self::AllDown => "all_down",
            Self::Split => "split",
            Self::Spill => "spill",
        }
    }
}

/// Cause of a change of the selection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cause {
    /// The declaration changed.
    Declared,
    /// An operator's order began or ended.
    Ordered,
    /// A served endpoint failed.
    Failed,
    /// An endpoint that was down recovered.
    Recovered,
    /// A new endpoint was found up for the first time, or a served one became a standby.
    Judged,
    /// Advisory checks changed a weight, or the pools that take a spill changed.
    Load,
}

impl Cause {
    /// Name of the cause: `declared`, `ordered`, `failed`, `recovered`, `judged` or `load`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Declared => "declared",
            Self::Ordered => "ordered",
            Self::Failed => "failed",
            Self::Recovered => "recovered",
            Self::Judged => "judged",
            Self::Load => "load",
        }
    }

    /// Returns `true` if the change counts as an automatic move.
    pub fn is_automatic(self) -> bool {
        matches!(self, Self::Failed | Self::Recovered)
    }
}

/// Brake that blocks a move for which the verdicts ask.
///
/// Each brake has a metric label and a next step.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[strum(serialize_all = "snake_case")]
pub enum BlockReason {
    /// Automatic moves are paused.
    Paused,
    /// A leader took office only recently.
    WarmUp,
    /// The service moved only recently.
    Cooldown,
    /// The recovered pool or endpoint has not been up for long enough.
    HoldDown,
    /// Failback is manual.
    ManualFailback,
    /// The service has used up its budget of moves.
    ServiceBudget,
    /// The group has used up its budget of moves.
    GroupBudget,
    /// The service is in observe mode.
    ObserveMode,
    /// A maintenance window holds returns to the pool back.
    Maintenance,
    /// The move waits for an operator's approval.
    Approval,
    /// Only orders and plans move the service between pools.
    ManualMode,
    /// A plan with a trigger moves the service between pools.
    AwaitsPlan,
    /// A safety rule refuses the move.
    SafetyRule,
    /// The move would leave the region, which `prevent_cross_region` forbids.
    CrossRegion,
    /// The group has removed as many endpoints from answers as its window allows.
    RemovalBudget,
    /// So many endpoints are down that the verdicts are in doubt.
    Panic,
    /// The switchover of the writer has not passed its checks and its demotion yet.
    Switchover,
    /// The pool cannot carry all the traffic, so the failover waits for an approval.
    Capacity,
}

impl BlockReason {
    /// All brakes.
    pub const ALL: [Self; 18] = [
        Self::Paused,
        Self::WarmUp,
        Self::Cooldown,
        Self::HoldDown,
        Self::ManualFailback,
        Self::ServiceBudget,
        Self::GroupBudget,
        Self::ObserveMode,
        Self::Maintenance,
        Self::Approval,
        Self::ManualMode,
        Self::AwaitsPlan,
        Self::SafetyRule,
        Self::CrossRegion,
        Self::RemovalBudget,
        Self::Panic,
        Self::Switchover,
        Self::Capacity,
    ];

    /// Explains the guardrail to an operator, as a clause that can follow "because".
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Paused => "automatic failover is paused",
            Self::WarmUp => "the new leader is warming up",
            Self::Cooldown => "the cooldown after the last failover is still running",
            Self::HoldDown => "the hold-down after recovery is still running",
            Self::ManualFailback => "failback is manual",
            Self::ServiceBudget => "it has used up its failover budget",
            Self::GroupBudget => "the cluster has used up its failover budget",
            Self::ObserveMode => "it is in observe mode",
            Self::Maintenance => "a maintenance window blocks failback",
            Self::Approval => "the failover is waiting for approval",
            Self::ManualMode => "its failover mode is manual",
            Self::Switchover => "its writer has to be switched over first",
            Self::AwaitsPlan => "only its plan can fail it over",
            Self::SafetyRule => "a safety rule blocks the failover",
            Self::CrossRegion => "a cross-region failover is waiting for approval",
            Self::Capacity => {
                "the next pool lacks headroom, so the failover is waiting for approval"
            }
            Self::RemovalBudget => "the cluster has reached its endpoint removal limit",
            Self::Panic => "the cluster has reached its panic threshold",
        }
    }

    /// Name of the brake in metrics and in the CLI's output.
    pub fn label(self) -> &'static str {
        self.into()
    }

    /// Returns `true` if the declaration, a plan or a safety rule sets the brake.
    pub fn is_declared_hold(self) -> bool {
        matches!(
            self,
            Self::Approval
                | Self::ManualMode
                | Self::AwaitsPlan
                | Self::SafetyRule
                | Self::CrossRegion
                | Self::Capacity
        )
    }

    /// Returns what an operator can do about the brake.
    pub fn next_step(self) -> &'static str {
        match self {
            Self::Paused => "holdfast resume --reason …",
            Self::WarmUp => "wait, or holdfast failover SERVICE",
            Self::Cooldown | Self::HoldDown => "wait, or holdfast failback SERVICE",
            Self::ManualFailback => "holdfast failback SERVICE",
            Self::ServiceBudget | Self::GroupBudget => {
                "find the flapping endpoint (holdfast audit search), then holdfast failover \
                 SERVICE --to POOL"
            }
            Self::ObserveMode => "set failover.mode: enforce in the manifest",
            Self::Maintenance => "holdfast maintenance list, then holdfast maintenance end NAME",
            Self::Approval | Self::CrossRegion | Self::Capacity => {
                "holdfast service approve SERVICE --to POOL --reason …"
            }
            Self::ManualMode => "holdfast override set SERVICE --pin POOL --for 5m --reason …",
            Self::RemovalBudget => "wait, or holdfast override set SERVICE --drain ENDPOINT …",
            Self::Panic => {
                "holdfast status --by-region, then holdfast settings set --panic-percent none"
            }
            Self::AwaitsPlan => "holdfast plan status",
            Self::Switchover => "holdfast service explain SERVICE",
            Self::SafetyRule => {
                "holdfast service approve SERVICE --to POOL --override-rule RULE --reason …"
            }
        }
    }
}

/// One step in the explanation of a decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// An operator pinned a pool.
    Pinned {
        /// Name of the pool.
        pool: PoolName,
        /// Id of the override.
        order: OverrideId,
    },
    /// A pool was judged.
    Pool {
        /// Name of the pool.
        pool: PoolName,
        /// Priority of the pool.
        priority: u16,
        /// Number of endpoints that are up.
        up: u16,
        /// Number of endpoints without a fresh verdict, which stay served.
        held: u16,
        /// Number of endpoints that are not served: down, forced down or drained.
        out: u16,
        /// Number of endpoints that must be up.
        min_up: u16,
        /// Judgement on the pool.
        standing: Standing,
    },
    /// The verdicts ask for this selection.
    Wanted {
        /// Pool in charge; only for `failover`.
        active: Option<PoolName>,
        /// Number of served endpoints.
        endpoints: u16,
    },
    /// Nothing is up, so the all-down policy was applied.
    AllDown {
        /// The policy.
        policy: AllDown,
    },
    /// A brake blocks the move.
    Blocked {
        /// The brake.
        reason: BlockReason,
        /// Time at which the brake ends, if it ends by itself.
        until: Option<Timestamp>,
    },
    /// The answer stays as it is.
    Kept,
    /// The answer changed.
    Moved {
        /// Cause of the change.
        cause: Cause,
    },
}

/// Judgement on a pool: whether a service can move to it, or stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Standing {
    /// Enough endpoints are up, so a service can move to the pool.
    Up,
    /// Too few are known to be up, and too few to be down.
    ///
    /// A service can stay on the pool, but not move to it.
    Unsure,
    /// Too few endpoints are left.
    Down,
}

impl Standing {
    /// Name of the judgement: `up`, `unsure` or `down`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Unsure => "unsure",
            Self::Down => "down",
        }
    }
}

/// The verdict and the overrides that count for one endpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Footing")]
pub struct EndpointHealth {
    /// Verdict of the observers.
    pub judged: Verdict,
    /// Verdict that an operator forces instead (`force_up`, `force_down`).
    pub forced: Option<Verdict>,
    /// `true` if an operator drained the endpoint.
    pub drained: bool,
    /// Time since which the endpoint has been up without a break.
    ///
    /// It is later by as much as flapping has lengthened the hold-down.
    pub up_since: Option<Timestamp>,
    /// `true` if too few opinions are fresh, so the last verdict is kept.
    pub stale: bool,
    /// `true` if the endpoint waits for the hold-down even within its pool.
    pub flapping: bool,
    /// Share of its weight to which advisory checks limit the endpoint.
    pub weight_percent: Option<u8>,
}

/// The released name of [`EndpointHealth`].
pub type Footing = EndpointHealth;

impl EndpointHealth {
    /// Returns `true` if the endpoint is up or was when last heard of, and is not drained.
    pub fn can_serve(&self) -> bool {
        !self.drained && self.forced.unwrap_or(self.judged) == Verdict::Up
    }

    /// Returns the forced verdict, or else the fresh one.
    pub fn verdict(&self) -> Verdict {
        self.forced.unwrap_or(self.known())
    }

    /// Returns the observers' verdict; unknown if it is stale.
    pub fn known(&self) -> Verdict {
        if self.stale { Verdict::Unknown } else { self.judged }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use core::net::Ipv4Addr;

    use super::*;

    fn selection(numbers: &[u8]) -> Selection {
        let served = numbers.iter().map(|number| Served {
            pool: PoolName::new("eu").expect("a label"),
            endpoint: EndpointName::new(&format!("e{number}")).expect("a label"),
            address: Address::Ip(Ipv4Addr::new(10, 0, 0, *number).into()),
            port: 80,
            weight: 1,
        });
        Selection { served: served.collect(), ..Selection::default() }
    }

    #[test]
    fn an_all_down_answer_from_one_pool_is_reported_as_that_pool() {
        let us = PoolName::new("us").expect("a label");
        let mut answer = Selection { basis: Basis::AllDown, ..selection(&[1, 2]) };
        assert_eq!(answer.reported_pool(), None);
        answer.active = Some(us.clone());
        assert_eq!(answer.reported_pool().map(PoolName::as_str), Some("eu"));
        answer.served[1].pool = us.clone();
        assert_eq!(answer.reported_pool(), Some(&us));
        answer.served.clear();
        assert_eq!(answer.reported_pool(), Some(&us));
    }

    #[test]
    fn the_family_index_agrees_with_a_search() {
        let served = selection(&[1, 2, 3]).served;
        for basis in [Basis::Healthy, Basis::AllDown] {
            let endpoints = Vec::from([served[2].endpoint.clone(), served[0].endpoint.clone()]);
            let answer = FamilyAnswer { family: AddressFamily::Ipv4, pool: None, endpoints, basis };
            let index = AddressFamilyIndex::new(Some(&answer));
            for one in &served {
                let is_dead = basis == Basis::AllDown && answer.endpoints.contains(&one.endpoint);
                assert_eq!(index.is_served_while_down(&one.endpoint), is_dead);
                for family in AddressFamily::ALL {
                    assert_eq!(index.permits(one, family), answer.permits(one, family));
                    assert!(AddressFamilyIndex::new(None).permits(one, family));
                }
            }
        }
    }

    #[test]
    fn a_change_within_a_pool_leaves_the_removed_endpoints_in_their_order() {
        let from = selection(&[4, 3, 2, 1]);
        let to = selection(&[1, 5, 3]);
        let left: Vec<Served> = from.left_by(&to).cloned().collect();
        assert_eq!(left, selection(&[4, 2]).served);
        assert_eq!(from.left_by(&from).count(), 0);
    }
}
