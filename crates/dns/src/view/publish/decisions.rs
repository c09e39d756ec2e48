//! Derives what integrations serve from the view that queries get.
//!
//! A task of its own follows the published views and does work in proportion to their differences.
//! Publishing never waits for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_failover::answers::{Answers, NameAnswers};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::serving::{Decision, Decisions, ViewPosition};
use holdfast_types::logic_version::EXTERNAL_SERVICES;
use holdfast_types::{DnsName, GroupId};
use holdfast_watch::WatchExt as _;
use tokio::sync::watch;

use super::directory::Route;
use super::{AnswersSource, Position, Published, large};
use crate::base::blocking::beside_other_tasks;

impl AnswersSource {
    /// A channel with what this agent serves for each service of all groups.
    ///
    /// It spawns a task, which ends with the last receiver.
    pub fn decisions(&self) -> watch::Receiver<Arc<Decisions>> {
        let (source, mut changes) = (self.clone(), self.whole_changes());
        let (sender, receiver) = watch::channel(Arc::default());
        let mut seen = Arc::default();
        source.send_decisions(&sender, &mut seen);
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = sender.closed() => return,
                    // The source holds the sender, so this channel cannot close.
                    _ = changes.changed() => source.send_decisions(&sender, &mut seen),
                }
            }
        });
        receiver
    }

    /// Tells whether DNS may answer the writer of this decision at this moment.
    ///
    /// The channel of decisions lags behind DNS, so the decision must also be the present one.
    pub fn holds_lease(&self, decision: &Decision) -> bool {
        let Decision { name, answers, .. } = decision;
        self.whole_served().is_some_and(|view| {
            view.answers.of_service(name) == Some(answers)
                && answers.lease.is_some()
                && view.holds_at(&name.to_wire(), answers.lease)
        })
    }

    /// Brings the channel up to date; `seen` has the answers from which its value was made.
    fn send_decisions(&self, sender: &watch::Sender<Arc<Decisions>>, seen: &mut Arc<Answers>) {
        let before = sender.current();
        let view = self.whole_served();
        let next = match &view {
            Some(view) if large::takes_long(seen, &view.answers) => {
                beside_other_tasks(|| updated(&before, seen, view))
            }
            Some(view) => updated(&before, seen, view),
            None => Decisions::default(),
        };
        *seen = view.map(|view| Arc::clone(&view.answers)).unwrap_or_default();
        let standing = |all: &Decisions| {
            let groups = all.groups.iter().map(|(group, at)| (*group, at.generation, at.live));
            (all.complete, groups.collect::<Vec<_>>())
        };
        let is_news = standing(&before) != standing(&next) || before.services != next.services;
        sender.send_if_modified(|value| {
            *value = Arc::new(next);
            is_news
        });
    }
}

/// Returns the decisions of a view, given those that were made from the answers `seen`.
fn updated(before: &Decisions, seen: &Answers, view: &Arc<Published>) -> Decisions {
    let now = &view.answers;
    let changes = seen.names.differences(&now.names);
    let changes = changes.chain(seen.external.differences(&now.external));
    let (mut services, mut added) = (before.services.clone(), Vec::new());
    for (name, was, is) in changes {
        // Two groups can have a service with one id; the id then stays with the other name.
        if let Some(id) = was.and_then(|was| was.service.as_ref())
            && services.get(id).is_some_and(|known| known.name == *name)
        {
            services.remove(id);
        }
        added.extend(is.and_then(|is| Some((is.service.clone()?, decision(view, name, is)?))));
    }
    services.extend(added);
    let lanes: BTreeMap<GroupId, &Arc<Published>> = match &view.joined {
        Some(joined) => joined.views.iter().map(|(group, lane)| (*group, lane)).collect(),
        None => [(view.group, view)].into(),
    };
    let mut routes = view.joined.iter().flat_map(|joined| joined.directory.routes.values());
    // A view from disk does not say its logic version.
    let is_old = |lane: &&Arc<Published>| {
        (1..EXTERNAL_SERVICES).contains(&lane.answers.logic_version)
            || !lane.position.live && services.is_empty()
    };
    let complete = lanes.contains_key(&GroupId::GLOBAL)
        && !lanes.values().any(is_old)
        && !routes.any(|route| matches!(route, Route::Dark));
    let position = |(group, lane): (&GroupId, &&Arc<Published>)| {
        let Position { generation, index, live, .. } = lane.position;
        (*group, ViewPosition { generation, index, live })
    };
    Decisions { groups: lanes.iter().map(position).collect(), services, complete }
}

fn decision(
    view: &Arc<Published>,
    name: &DnsName,
    data: &Arc<NameAnswers>,
) -> Option<Arc<Decision>> {
    let mut decision = Decision::new(name.clone(), view.group, Arc::clone(data))?;
    if let Some(lane) = view.lane_of(&name.to_wire()) {
        decision.group = lane.group;
    }
    if let Some(status) = view.services.get(data.service.as_ref()?) {
        let down = status
            .endpoints
            .iter()
            .filter(|one| one.verdict == Verdict::Down || status.excludes_by_role(one));
        decision.down = down.map(|one| one.endpoint.clone()).collect();
    }
    Some(Arc::new(decision))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_failover::answers::{NameTerms, RecordSets};
    use holdfast_failover::serving::Serving;
    use holdfast_types::{Epoch, ServiceId};
    use holdfast_watch::ReceiverExt as _;

    use super::*;
    use crate::view::publish::channel;

    fn name() -> DnsName {
        DnsName::new("shop.example.org").expect("valid")
    }

    fn data(epoch: u64, lease: Option<Duration>) -> NameAnswers {
        let terms = NameTerms {
            service: ServiceId::new("shop").ok(),
            epoch: Epoch(epoch),
            lease,
            serving: Some(Serving::default().into()),
            ..NameTerms::default()
        };
        NameAnswers::new(terms, RecordSets::default())
    }

    fn answers(index: u64, data: Option<NameAnswers>) -> Arc<Answers> {
        let external = data.map(|data| (name(), Arc::new(data))).into_iter().collect();
        Arc::new(Answers { index, external, ..Answers::default() })
    }

    /// Waits for the next value, and returns the epochs of its services.
    async fn next(decisions: &mut watch::Receiver<Arc<Decisions>>) -> (Vec<u64>, bool) {
        decisions.changed().await.expect("the task runs");
        let now = decisions.current_and_update();
        (now.services.values().map(|one| one.epoch().0).collect(), now.complete)
    }

    #[tokio::test]
    async fn decisions_follow_the_file_the_group_offline_overrides_and_a_removal() {
        let (publisher, source) = channel();
        let mut decisions = source.decisions();
        assert!(!decisions.current_and_update().complete);
        source.restore(answers(5, Some(data(5, None))));
        assert_eq!(next(&mut decisions).await, (vec![5], true));
        publisher.publish(answers(6, Some(data(6, None))));
        assert_eq!(next(&mut decisions).await, (vec![6], true));
        publisher.lay(vec![(name(), data(7, None))]);
        assert_eq!(next(&mut decisions).await, (vec![7], true));
        publisher.withhold(true);
        assert_eq!(next(&mut decisions).await, (vec![], false));
        publisher.withhold(false);
        assert_eq!(next(&mut decisions).await, (vec![7], true));
        publisher.publish(answers(8, None));
        assert_eq!(next(&mut decisions).await, (vec![], true));
    }

    #[tokio::test]
    async fn external_services_stay_when_a_region_group_is_joined() {
        let (publisher, source) = channel();
        publisher.publish(answers(5, Some(data(5, None))));
        let region = Answers { group: GroupId(2), index: 1, ..Answers::default() };
        publisher.lane(GroupId(2)).0.publish(Arc::new(region));
        let mut decisions = source.decisions();
        decisions.mark_unchanged();
        publisher.publish(answers(6, Some(data(6, None))));
        assert_eq!(next(&mut decisions).await, (vec![6], true));
    }

    #[tokio::test]
    async fn a_writer_is_not_named_before_a_lease_was_confirmed() {
        let (publisher, source) = channel();
        publisher.publish(answers(5, Some(data(5, Some(Duration::from_secs(10))))));
        let decisions = source.decisions().current();
        let decision = decisions.services.values().next().expect("published");
        assert!(!source.holds_lease(decision));
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_is_stale_until_it_is_confirmed_and_again_when_that_expires() {
        let (publisher, source) = channel();
        let (region, _) = publisher.lane(GroupId(2));
        assert_eq!(source.stale_groups(), [GroupId::GLOBAL, GroupId(2)]);
        publisher.mark_decisions_fresh(Duration::from_secs(5));
        region.mark_decisions_fresh(Duration::from_secs(30));
        assert!(source.stale_groups().is_empty());
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!(source.stale_groups(), [GroupId::GLOBAL]);
    }
}
