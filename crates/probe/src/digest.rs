//! The latest opinion on every target: a map, never a queue. However often an opinion changes between two looks,
//! the reporter finds one entry, so a storm costs no more than the number of targets.
//!
//! One reporter takes from it: the changes, or `page` by page after a new connection to a leader.
//!
//! A change of role, or to or from down, is urgent, and may be taken ahead of a backlog. The other changes of its service go with it.

mod latency;
mod unrecorded;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use holdfast_failover::observation::{Observation, ObserverState, Target};
use holdfast_failover::sample::AbstentionKind;
use holdfast_failover::sampler::SampledOpinion;
use holdfast_types::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

pub(crate) use self::latency::LatencyHistory;

/// The latest opinion on every target.
#[derive(Debug, Default)]
pub struct Digest {
    latest: Mutex<Latest>,
    news: Notify,
    suspicion: Notify,
}

/// An observation without its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TargetState {
    pub(crate) opinion: SampledOpinion,
    pub(crate) fingerprint: u64,
    pub(crate) drill_fault: Option<Timestamp>,
}

impl TargetState {
    fn is_down(&self) -> bool {
        self.opinion.state == ObserverState::Down
    }

    /// Returns `true` until the first probes have given a result or a reason for having none.
    fn awaits_first_result(&self) -> bool {
        self.opinion.state == ObserverState::Unknown && self.reason().is_none()
    }

    fn has_no_way(&self) -> bool {
        matches!(self.reason(), Some(AbstentionKind::CutOff | AbstentionKind::NoRoute))
    }

    /// Why an observer cannot judge; the details may differ each time.
    fn reason(&self) -> Option<AbstentionKind> {
        self.opinion.abstention.as_ref().map(|why| why.kind)
    }

    fn differs_from(&self, old: &Self) -> bool {
        old.opinion.state != self.opinion.state
            || old.reason() != self.reason()
            || old.opinion.failure != self.opinion.failure
            || old.opinion.role != self.opinion.role
            || old.opinion.failure_percent != self.opinion.failure_percent
            || old.fingerprint != self.fingerprint
            || old.opinion.latency != self.opinion.latency
            || old.drill_fault != self.drill_fault
    }
}

#[derive(Debug)]
struct Entry {
    state: TargetState,
    /// Present from the first probe.
    latencies: Option<Arc<LatencyHistory>>,
}

#[derive(Debug, Default)]
struct Latest {
    opinions: BTreeMap<Target, Entry>,
    changed: BTreeSet<Target>,
    /// The part of `changed` that is down or was.
    urgent: BTreeSet<Target>,
    suspects: BTreeSet<Target>,
    /// How many of the opinions say that there is no way to the target.
    without_way: usize,
}

impl Latest {
    /// Returns the opinions on these targets, which are no news from now on.
    fn take(&mut self, targets: &[Target]) -> Vec<Observation> {
        for target in targets {
            self.changed.remove(target);
            self.urgent.remove(target);
        }
        targets
            .iter()
            .filter_map(|target| self.opinions.get_key_value(target))
            .map(observation)
            .collect()
    }
}

impl Digest {
    /// An empty digest.
    pub fn new() -> Self {
        Self::default()
    }

    /// The opinions that changed since the last call, ascending by target.
    pub fn take_changes(&self) -> Vec<Observation> {
        self.take_changes_after(None, usize::MAX)
    }

    /// Forgets which opinions changed, for a reporter that is about to send all.
    pub fn forget_changes(&self) {
        let mut latest = self.lock();
        let old = (std::mem::take(&mut latest.changed), std::mem::take(&mut latest.urgent));
        drop((latest, old));
    }

    /// At most so many changed opinions that follow a target.
    pub fn take_changes_after(&self, after: Option<&Target>, most: usize) -> Vec<Observation> {
        let mut latest = self.lock();
        let rest = latest.changed.range::<Target, _>(behind(after));
        let targets: Vec<Target> = rest.take(most).cloned().collect();
        latest.take(&targets)
    }

    /// The changes of all services that have an urgent one, ascending; none unless more than `backlog` changes wait.
    pub fn take_urgent(&self, backlog: usize) -> Vec<Observation> {
        let (mut latest, mut taken) = (self.lock(), Vec::new());
        if latest.changed.len() <= backlog {
            return taken;
        }
        while let Some(urgent) = latest.urgent.pop_first() {
            let is_beside = |other: &&Target| other.service == urgent.service;
            let first = latest.changed.range(..&urgent).rev().take_while(is_beside).last();
            let rest = latest.changed.range(first.unwrap_or(&urgent)..);
            let targets: Vec<Target> = rest.take_while(is_beside).cloned().collect();
            taken.extend(latest.take(&targets));
        }
        taken
    }

    /// All opinions, ascending by target.
    pub fn full(&self) -> Vec<Observation> {
        self.lock().opinions.iter().map(observation).collect()
    }

    /// At most so many opinions that follow a target, ascending, and whether they are the last ones.
    pub fn page(&self, after: Option<&Target>, most: usize) -> (Vec<Observation>, bool) {
        let latest = self.lock();
        let mut rest = latest.opinions.range::<Target, _>(behind(after));
        let page = rest.by_ref().take(most).map(observation).collect();
        (page, rest.next().is_none())
    }

    /// Makes the opinions on these targets changes again, as far as there are any.
    ///
    /// A pending one is left out, because it would erase the opinion that a rename has kept.
    pub fn repeat(&self, targets: Vec<Target>) {
        let Latest { opinions, changed, .. } = &mut *self.lock();
        let has_result =
            |it: &Target| opinions.get(it).is_some_and(|it| !it.state.awaits_first_result());
        changed.extend(targets.into_iter().filter(has_result));
    }

    /// The targets that began to fail since the last call, ascending: hints for the other observers, never logged.
    pub fn take_suspects(&self) -> Vec<Target> {
        std::mem::take(&mut self.lock().suspects).into_iter().collect()
    }

    /// Waits until there are changes since the last wait. For one waiter.
    pub async fn notified(&self) {
        self.news.notified().await;
    }

    /// Waits until there are suspects since the last wait. For one waiter.
    pub async fn suspected(&self) {
        self.suspicion.notified().await;
    }

    /// Whether most targets cannot be judged because this observer has no way to them.
    pub fn is_mostly_cut_off(&self) -> bool {
        let latest = self.lock();
        latest.without_way * 2 > latest.opinions.len()
    }

    /// How many opinions there are.
    pub fn len(&self) -> usize {
        self.lock().opinions.len()
    }

    /// Whether there is no opinion yet.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Keeps an opinion. It is a change if the state or role differs, or why the endpoint fails, or why there is no opinion, or what was
    /// probed, or the latency, which the sampler changes seldom, or the result under a drill's fault.
    pub(crate) fn put(&self, target: &Target, new: TargetState) {
        let mut latest = self.lock();
        latest.without_way += usize::from(new.has_no_way());
        let entry = latest.opinions.get_mut(target);
        let old = entry.map(|entry| std::mem::replace(&mut entry.state, new.clone()));
        let (is_news, is_urgent) = match &old {
            Some(old) => {
                let lost_role = old.opinion.role.is_some() && old.opinion.role != new.opinion.role;
                (new.differs_from(old), new.is_down() || old.is_down() || lost_role)
            }
            None => (!new.awaits_first_result(), new.is_down()),
        };
        if is_news {
            latest.changed.insert(target.clone());
            latest.urgent.extend(is_urgent.then(|| target.clone()));
        }
        if let Some(old) = old {
            latest.without_way -= usize::from(old.has_no_way());
        } else {
            latest.opinions.insert(target.clone(), Entry { state: new, latencies: None });
        }
        drop(latest);
        if is_news {
            self.news.notify_one();
        }
    }

    /// Hints that a target began to fail.
    pub(crate) fn suspect(&self, target: Target) {
        if self.lock().suspects.insert(target) {
            self.suspicion.notify_one();
        }
    }

    /// Returns the opinion on one target; `None` if this agent has not probed it.
    pub fn observation(&self, target: &Target) -> Option<Observation> {
        self.lock().opinions.get_key_value(target).map(observation)
    }

    /// Returns the start of the last probe of a target that passed.
    pub fn last_success_time(&self, target: &Target) -> Option<Timestamp> {
        let history = self.lock().opinions.get(target)?.latencies.clone();
        history?.last_success_time()
    }

    /// Returns whether each of a target's last probes passed, the oldest first.
    pub fn recent_success_flags(&self, target: &Target) -> Vec<bool> {
        let history = self.lock().opinions.get(target).and_then(|entry| entry.latencies.clone());
        history.map(|history| history.recent_success_flags()).unwrap_or_default()
    }

    /// Returns when a target's latency history starts, and the mean of each minute in microseconds.
    ///
    /// A minute in which no probe passed has 0. `None` before the first probe.
    pub fn latencies(&self, target: &Target, now: Timestamp) -> Option<(Timestamp, Vec<u32>)> {
        let history = self.lock().opinions.get(target)?.latencies.clone();
        history.map(|history| history.read(now))
    }

    /// Returns the latency history of a target, which its slot keeps to avoid further lookups.
    /// `None` before the first opinion on the target.
    pub(crate) fn history_of(&self, target: &Target) -> Option<Arc<LatencyHistory>> {
        Some(self.lock().opinions.get_mut(target)?.latencies.get_or_insert_default().clone())
    }

    /// Forgets a target.
    pub(crate) fn remove(&self, target: &Target) {
        let mut latest = self.lock();
        let old = latest.opinions.remove(target);
        latest.without_way -= usize::from(old.is_some_and(|old| old.state.has_no_way()));
        latest.changed.remove(target);
        latest.urgent.remove(target);
        latest.suspects.remove(target);
    }

    fn lock(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock()
    }
}

fn behind(after: Option<&Target>) -> (Bound<&Target>, Bound<&Target>) {
    (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
}

fn observation((target, entry): (&Target, &Entry)) -> Observation {
    let TargetState { opinion, fingerprint, drill_fault } = &entry.state;
    Observation { drill_fault: *drill_fault, ..opinion.observation(target.clone(), *fingerprint) }
}

#[cfg(test)]
mod tests {
    use holdfast_failover::sample::Abstention;
    use holdfast_types::Timestamp;

    use super::*;

    impl Digest {
        fn insert(&self, one: Observation) {
            let Observation { fingerprint, state, latency, since, role, drill_fault, .. } = one;
            let (failure, abstention) = (one.failure.map(Arc::new), one.abstention.map(Arc::new));
            let opinion = SampledOpinion {
                state,
                failure,
                latency,
                since,
                abstention,
                role,
                failure_percent: one.failure_percent,
            };
            self.put(&one.target, TargetState { opinion, fingerprint, drill_fault });
        }
    }

    #[test]
    fn an_entry_is_small() {
        assert!(size_of::<Entry>() <= 80, "{}", size_of::<Entry>());
        assert!(size_of::<LatencyHistory>() <= 144, "{}", size_of::<LatencyHistory>());
    }

    fn opinion(number: usize, why: Option<AbstentionKind>) -> Observation {
        Observation {
            target: Target {
                service: "shop".parse().expect("valid"),
                endpoint: format!("e{number}").parse().expect("valid"),
                check: "tcp".parse().expect("valid"),
            },
            fingerprint: 1,
            state: if why.is_some() { ObserverState::Unknown } else { ObserverState::Up },
            failure: None,
            latency: std::time::Duration::ZERO,
            since: Timestamp(0),
            abstention: why.map(|kind| Abstention::new(kind, "no way")),
            role: None,
            drill_fault: None,
            failure_percent: 0,
        }
    }

    #[test]
    fn pages_hold_each_opinion_once_and_the_last_one_says_so() {
        let digest = Digest::new();
        assert_eq!(digest.page(None, 2), (Vec::new(), true));
        let all: Vec<_> = (0..4).map(|number| opinion(number, None)).collect();
        all.iter().for_each(|one| digest.insert(one.clone()));
        assert_eq!(digest.page(None, 2), (all[..2].to_vec(), false));
        digest.remove(&all[1].target);
        assert_eq!(digest.page(Some(&all[1].target), 2), (all[2..].to_vec(), true));
    }

    #[test]
    fn only_opinions_with_a_result_are_repeated() {
        let digest = Digest::new();
        let pending = Observation { state: ObserverState::Unknown, ..opinion(0, None) };
        let all = [pending, opinion(1, None), opinion(2, Some(AbstentionKind::CutOff))];
        all.iter().for_each(|one| digest.insert(one.clone()));
        digest.forget_changes();
        digest.repeat(all.iter().map(|one| one.target.clone()).collect());
        assert_eq!(digest.take_changes(), all[1..]);
    }

    #[test]
    fn being_cut_off_follows_opinions_that_come_change_and_go() {
        let (digest, cut) = (Digest::new(), Some(AbstentionKind::CutOff));
        for one in [opinion(0, None), opinion(1, cut), opinion(1, cut)] {
            digest.insert(one);
        }
        assert!(!digest.is_mostly_cut_off());
        digest.insert(opinion(2, Some(AbstentionKind::NoRoute)));
        assert!(digest.is_mostly_cut_off());
        digest.insert(opinion(1, None));
        assert!(!digest.is_mostly_cut_off());
        digest.remove(&opinion(2, None).target);
        digest.remove(&opinion(1, None).target);
        assert!(!digest.is_mostly_cut_off());
    }

    #[test]
    fn a_failure_and_its_end_overtake_a_backlog_with_their_service() {
        let (digest, up, down) = (Digest::new(), ObserverState::Up, ObserverState::Down);
        let put = |service: &str, number: usize, state: ObserverState| {
            let mut one = Observation { state, ..opinion(number, None) };
            one.target.service = service.parse().expect("valid");
            digest.insert(one.clone());
            one
        };
        let calm = [put("a", 0, up), put("b", 0, up), put("z", 0, up)];
        let shop = [put("shop", 0, up), put("shop", 1, down), put("shop", 2, up)];
        assert_eq!(digest.take_urgent(6), [], "all fit into one report");
        assert_eq!(digest.take_urgent(2), shop);
        let back = put("shop", 1, up);
        assert_eq!(digest.take_urgent(2), [back]);
        assert_eq!(digest.take_changes_after(None, 2), calm[..2]);
        digest.repeat(vec![calm[0].target.clone(), opinion(9, None).target]);
        assert_eq!(digest.take_changes_after(Some(&calm[1].target), 1), calm[2..]);
        assert_eq!(digest.take_changes(), calm[..1]);
    }
}
