//! The leader's task that records the schedule of maintenance windows and freezes in the log.
//!
//! Time zone rules differ between releases, so all agents use the logged schedule.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_calendar::{Planning, planning};
use holdfast_consensus::{Group, GroupStatus, RaftRole};
use holdfast_ops::resource::{ResourceKey, ResourceKind, Resources};
use holdfast_state::resources::window_schedule::Plans;
use holdfast_state::{Actor, Command, View};
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::command::Proposal;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep_until};

use crate::context::tasks::Tasks;

/// Time after which plans are looked at again, although no declaration changed.
const REST: Duration = Duration::from_secs(3600);
/// The same, if the group did not decide about a plan.
const RETRY: Duration = Duration::from_secs(5);
/// Time in which the group has to decide about a plan.
const PATIENCE: Duration = Duration::from_secs(5);

/// Begins to plan the windows of a group, while this agent leads.
pub(crate) fn begin(tasks: &Tasks, group: &Group) {
    tasks.run("windows", group.clone(), |group| async move { keep_planned(&group).await });
}

/// Renews plans whenever this agent leads, until the group ends on it.
async fn keep_planned(group: &Group) {
    let (mut views, mut statuses) = (group.steady_view(), group.status());
    let mut planner: Option<Planner> = None;
    loop {
        let leads = |status: &GroupStatus| status.role == RaftRole::Leader;
        let term = statuses.wait_for(leads).await.map(|status| status.term);
        let Ok(term) = term else { break };
        let mut view = views.current_and_update();
        planner.take_if(|planner| planner.term != term || planner.expires <= Instant::now());
        let planner = planner.get_or_insert_with(|| Planner::new(term));
        let mut wake = planner.expires;
        while let Some(key) = planner.pop(&view) {
            if let Some(command) = due(&view, &key, term)
                && !is_decided(group, command).await
            {
                planner.open.insert(queued(&key));
                wake = Instant::now() + RETRY;
                break;
            }
            consume_budget().await;
            view = views.current_and_update();
        }
        let (resources, plans) = (view.resources.clone(), view.plans.clone());
        // The wait can last an hour, in which the view would keep old copies of all services.
        drop(view);
        let is_changed = |now: &Arc<View>| now.resources != resources || now.plans != plans;
        let declared = async {
            let changed = views.wait_for(is_changed).await;
            changed.is_ok()
        };
        let other_term = async {
            let changed = statuses.wait_for(|status| status.term != term).await;
            changed.is_ok()
        };
        let goes_on = tokio::select! {
            goes_on = declared => goes_on,
            goes_on = other_term => goes_on,
            () = sleep_until(wake) => true,
        };
        if !goes_on {
            break;
        }
    }
    // The group has ended on this agent, and the task soon ends too.
    std::future::pending::<()>().await;
}

/// Finds the declarations whose plans may be out of date: all at first, and then those that change.
struct Planner {
    term: u64,
    /// Time of the next pass over all declarations.
    expires: Instant,
    resources: Resources,
    plans: Plans,
    /// Declarations whose plans are not known to be current.
    open: BTreeSet<(bool, ResourceKey)>,
}

/// Returns a declaration's position in the queue. Freezes go first, because requests wait for them.
fn queued(key: &ResourceKey) -> (bool, ResourceKey) {
    (key.kind != ResourceKind::Freeze, key.clone())
}

impl Planner {
    fn new(term: u64) -> Self {
        let (resources, plans, open) = Default::default();
        Self { term, expires: Instant::now() + REST, resources, plans, open }
    }

    /// Queues what changed since the last view, and removes the most urgent declaration.
    fn pop(&mut self, view: &View) -> Option<ResourceKey> {
        self.open.extend(self.resources.differences(&view.resources).map(|(key, ..)| queued(key)));
        self.open.extend(self.plans.differences(&view.plans).map(|(key, ..)| queued(key)));
        (self.resources, self.plans) = (view.resources.clone(), view.plans.clone());
        self.open.pop_first().map(|(_, key)| key)
    }
}

/// Returns the command that brings the plan of a declaration up to date, if it needs one.
fn due(view: &View, key: &ResourceKey, term: u64) -> Option<Command> {
    let (state, plan) = (view.resources.get(key)?, view.plans.get(key).map(|plan| &**plan));
    let key = key.clone();
    Some(match planning(state, plan, view.answers.at)? {
        Planning::Record(plan) => Command::RecordPlan { term, key, plan },
        Planning::Delete => Command::DeleteResource { key, if_revision: Some(state.revision) },
    })
}

/// Proposes a command. Returns `false` if the group does not decide in time.
async fn is_decided(group: &Group, command: Command) -> bool {
    let what = command.label();
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    match group.propose_within(proposal, PATIENCE).await {
        Ok(outcome) => {
            if let Err(why) = outcome.result {
                // A later declaration is planned next, and a window in use is kept.
                tracing::debug!(what, %why, "a maintenance or freeze window's schedule was rejected");
            }
            true
        }
        Err(error) => {
            tracing::warn!(what, %error, "cannot record the schedule of a maintenance or freeze window; retrying");
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::{Maintenance, Period, Resource, ResourceSpec};
    use holdfast_state::State;
    use holdfast_testkit::StateDriver;
    use holdfast_types::{GroupId, Timestamp};

    use super::*;

    fn apply(state: &mut State, at: Timestamp, command: Command) {
        state.must_apply(at, command);
    }

    #[test]
    fn each_window_is_planned_once_and_deleted_when_it_is_over() {
        let spec = ResourceSpec::Maintenance(Maintenance {
            matchers: Vec::new().into(),
            effects: Vec::new(),
            reason: "a quiet time".to_owned(),
            start: "2027-01-01T22:00 UTC".to_owned(),
            duration: Period(Duration::from_secs(3600)),
            repeat: None,
            except: Vec::new(),
            public: None,
        });
        let resource = Resource { name: "night".parse().expect("a name"), spec };
        let other = Resource { name: "other".parse().expect("a name"), ..resource.clone() };
        let key = resource.key();
        let at: Timestamp = "2027-01-01T00:00:00Z".parse().expect("a moment");
        let mut state = State::new(GroupId(1));
        apply(&mut state, at, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        apply(&mut state, at, Command::ApplyResource { resource, if_revision: None });

        let command = due(&state.view(), &key, 1).expect("it is due");
        apply(&mut state, at, command);
        assert!(due(&state.view(), &key, 1).is_none());

        let mut planner = Planner::new(1);
        let mut drain = |view: &View| Vec::from_iter(std::iter::from_fn(|| planner.pop(view)));
        assert!(drain(&state.view()).contains(&key));
        let only = [other.key()];
        apply(&mut state, at, Command::ApplyResource { resource: other, if_revision: None });
        assert_eq!(drain(&state.view()), only, "only what changed is expanded");

        let later = at + Duration::from_secs(3 * 86_400);
        apply(&mut state, later, Command::AdvanceTime);
        let command = due(&state.view(), &key, 1).expect("it is due");
        apply(&mut state, later, command);
        assert!(state.view().resources.get(&key).is_none());
    }

    #[test]
    fn a_new_freeze_overtakes_the_queued_windows() {
        let at: Timestamp = "2027-01-01T00:00:00Z".parse().expect("a moment");
        let mut state = State::new(GroupId(1));
        apply(&mut state, at, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        let mut declare = |kind, name: &str, written: &serde_json::Value| {
            let spec = ResourceSpec::read(kind, written.clone()).expect("valid");
            let resource = Resource { name: name.parse().expect("a name"), spec };
            apply(&mut state, at, Command::ApplyResource { resource, if_revision: None });
            state.view()
        };
        let mut written =
            serde_json::json!({ "reason": "x", "start": "2027-01-01T00:00 UTC", "duration": "1h" });
        let [.., view] =
            ["a", "b", "c"].map(|name| declare(ResourceKind::Maintenance, name, &written));
        let mut planner = Planner::new(1);
        assert!(planner.pop(&view).is_some());
        written["ask"] = "ann".into();
        let view = declare(ResourceKind::Freeze, "stop", &written);
        assert_eq!(planner.pop(&view).map(|key| key.kind), Some(ResourceKind::Freeze));
    }
}
