//! What must happen in time when nothing is in the way: the group forms, a failed endpoint leaves the answers (L1),
//! and after all faults heal everybody agrees again (L5).

use std::time::Duration;

use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_state::State;
use holdfast_types::spec::{Address, Service};
use holdfast_types::{AgentId, PoolName};
use holdfast_watch::WatchExt as _;

use crate::catalogue::{self, SHOP};
use crate::members;
use crate::stage::{Live, Stage};
use crate::trace::note;
use crate::world::Trouble;

/// How long the agents may take to form a group in which each observes.
const FORMATION: Duration = Duration::from_secs(20);
/// How long it may take until everything that is up is known to be, and served from where it belongs.
const RECOVERY: Duration = Duration::from_secs(30);
/// L1: a failed pool is out of every agent's answers within this.
const FAILOVER: Duration = Duration::from_secs(5);
/// L3: the same where a region was cut off a moment ago: its leader is replaced, and its observers fall silent first.
const FAILOVER_ALONE: Duration = Duration::from_secs(15);
/// L5: everybody agrees within this after the last fault.
const AGREEMENT: Duration = Duration::from_secs(30);

/// Waits until the group has formed and every agent is heard.
pub(crate) async fn formation(stage: &Stage) -> Result<(), String> {
    for prober in stage.plan.placement.probers() {
        members::add(stage, prober).await?;
    }
    let everybody = stage.agents().len();
    let formed = |live: &Live| {
        let view = live.view();
        view.agents.len() == everybody && view.agents.values().all(|agent| agent.heard.is_some())
    };
    stage.until_all("a group in which every agent observes", FORMATION, formed).await?;
    let is_new = |live: &Live| live.view().answers.logic_version == State::LOGIC_VERSION;
    stage.until_all("a new group with the newest rules", FORMATION, is_new).await.map(drop)
}

/// L5: one leader, equal states, equal chains, nothing left to check.
pub(crate) async fn agreement(stage: &Stage) -> Result<Duration, String> {
    let agreed = || {
        let running = stage.running();
        let Some(leader) = stage.leader() else { return false };
        let states: Vec<_> = running.iter().map(|(_, live)| live.group.state_hash()).collect();
        let settled = running.iter().zip(&states).all(|((id, live), (_, _, head))| {
            let status = live.group.status().current();
            let checked = stage.oracle.progress(*id).1 == head.length;
            status.leader == Some(leader)
                && status.quorum_ok
                && status.halted.is_none()
                && live.audit.head() == *head
                && checked
        });
        let equal = states.windows(2).all(|pair| pair[0] == pair[1]);
        if !equal && states.windows(2).all(|pair| pair[0].0 == pair[1].0) {
            stage.oracle.fail(format!("S13: equal index, other states: {}", stage.standing()));
        }
        stage.is_complete() && settled && equal
    };
    let took = stage.until("L5: one leader and equal states", AGREEMENT, agreed).await?;
    note!(stage.trace, "agreement after {took:?}");
    Ok(took)
}

/// Waits until every endpoint is up in every view and `shop` is served from its first pool.
pub(crate) async fn recovery(stage: &Stage) -> Result<(), String> {
    let home = |live: &Live| {
        let view = live.view();
        let status = |service: &Service| view.services.get(&service.id).cloned();
        let up = |status: &ServiceStatus| {
            status
                .endpoints
                .iter()
                .all(|endpoint| endpoint.verdict == Verdict::Up && !endpoint.stale)
        };
        let all = stage.services.iter().all(|one| status(one).is_some_and(|status| up(&status)));
        let first: Option<PoolName> =
            stage.services[SHOP].pools.first().map(|pool| pool.name.clone());
        let shop = status(&stage.services[SHOP]);
        all && shop.is_some_and(|shop| shop.selection.active == first)
    };
    stage.until_all("every endpoint up, shop in its first pool", RECOVERY, home).await.map(drop)
}

/// L1: fails the pool that `shop` is served from, and waits until no agent answers with it.
pub(crate) async fn failover(stage: &Stage) -> Result<Duration, String> {
    let what = "L1: the failed pool leaves every answer";
    fail_over(stage, &stage.agents(), what, FAILOVER).await
}

/// L3: the same among those that a cut left together.
pub(crate) async fn failover_alone(stage: &Stage, rest: &[AgentId]) -> Result<Duration, String> {
    let what = "L3: the failed pool leaves the answers of those that have a quorum";
    fail_over(stage, rest, what, FAILOVER_ALONE).await
}

async fn fail_over(
    stage: &Stage,
    of: &[AgentId],
    what: &str,
    limit: Duration,
) -> Result<Duration, String> {
    let shop = &stage.services[SHOP];
    let failed = catalogue::addresses(shop, 0);
    note!(stage.trace, "failover of {}", shop.id);
    stage.world.trouble(&failed, Trouble::Refuses);
    let moved = |live: &Live| {
        live.answers.current().is_some_and(|published| {
            let served = served(published.answers(), shop);
            !served.is_empty() && !served.iter().any(|address| failed.contains(address))
        })
    };
    let all_moved = || of.iter().all(|agent| stage.agent(*agent).is_some_and(|live| moved(&live)));
    let took = stage.until(what, limit, all_moved).await?;
    note!(stage.trace, "failover took {took:?}");
    stage.world.mend();
    Ok(took)
}

/// The addresses that answers have for a service.
pub(crate) fn served(
    answers: &holdfast_failover::answers::Answers,
    service: &Service,
) -> Vec<Address> {
    use holdfast_types::spec::RecordData;
    let sets = answers.names.get(&service.dns.name).map(|name| name.sets.all()).unwrap_or_default();
    let records = sets.iter().flat_map(|set| &set.records);
    let addresses = records.filter_map(|(data, _)| match data {
        RecordData::A(ip) => Some(Address::Ip((*ip).into())),
        _ => None,
    });
    addresses.collect()
}
