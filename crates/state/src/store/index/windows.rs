//! Index of the maintenance windows: what they cover, and when they begin and end.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_ops::alert::{Alerts, Calendars, Coverage, Matchers, Span};
use holdfast_ops::resource::{Effect, ResourceKey, ResourceKind, ResourceSpec, ResourceState};
use holdfast_types::id::ResourceName;
use holdfast_types::time::Timestamp;

use crate::resources::window_schedule::{Plan, next_turn, under_way};

/// Maintenance windows, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct WindowIndex {
    /// Planned times of each window.
    pub(crate) calendars: Calendars,
    /// Alerts that the muting windows match.
    pub(crate) mutes: Coverage,
    /// Windows that change the answers of services.
    steering: BTreeMap<ResourceName, SteeringWindow>,
    /// Matchers of the windows whose endpoints are expected to be down.
    pub(crate) downtimes: BTreeMap<ResourceName, Matchers>,
    /// Next begin or end of each window.
    turns: BTreeSet<(Timestamp, ResourceName)>,
}

/// A window that drains endpoints, holds failbacks to their pools, or pauses their services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SteeringWindow {
    /// Matchers of the covered endpoints.
    pub(crate) covers: Matchers,
    /// Covered endpoints are drained.
    pub(crate) drains: bool,
    /// Services with a covered endpoint are paused.
    pub(crate) pauses: bool,
    /// Clients do not return to the pools of covered endpoints.
    pub(crate) holds_failback: bool,
}

impl WindowIndex {
    /// Returns a window that changes the answers of services.
    pub(crate) fn steering(&self, name: &ResourceName) -> Option<&SteeringWindow> {
        self.steering.get(name)
    }

    /// Returns the windows that change the answers of services now, each with its present time.
    pub(crate) fn steering_at(
        &self,
        at: Timestamp,
    ) -> impl Iterator<Item = (&ResourceName, &SteeringWindow, Span)> {
        let planned = move |name: &ResourceName| under_way(self.calendars.get(name)?, at);
        self.steering.iter().filter_map(move |(name, window)| Some((name, window, planned(name)?)))
    }

    /// Returns a copy that knows only the windows that change answers.
    pub(super) fn clone_steering_windows(&self) -> Self {
        Self {
            calendars: self.calendars.clone(),
            steering: self.steering.clone(),
            ..Self::default()
        }
    }

    /// Returns the next time at which a window begins or ends.
    pub(crate) fn next_turn(&self) -> Option<Timestamp> {
        self.turns.first().map(|(turn, _)| *turn)
    }

    /// Records that a resource comes, changes or goes.
    pub(super) fn resource_changed(
        &mut self,
        key: &ResourceKey,
        after: Option<&ResourceState>,
        alerts: &Alerts,
    ) {
        if key.kind != ResourceKind::Maintenance {
            return;
        }
        let (effects, covers) = match after.map(|state| &state.spec) {
            Some(ResourceSpec::Maintenance(window)) => (&window.effects[..], window.covers().ok()),
            _ => (&[][..], None),
        };
        let has = |effect: Effect| effects.contains(&effect);
        self.mutes.rule_changed(&key.name, covers.clone().filter(|_| has(Effect::Mute)), alerts);
        match covers.clone().filter(|_| has(Effect::Mute) || has(Effect::Drain)) {
            Some(covers) => self.downtimes.insert(key.name.clone(), covers),
            None => self.downtimes.remove(&key.name),
        };
        self.steering.remove(&key.name);
        if let Some(covers) =
            covers.filter(|_| effects.iter().any(|effect| effect.affects_dns_answers()))
        {
            let window = SteeringWindow {
                covers,
                drains: has(Effect::Drain),
                pauses: has(Effect::Pause),
                holds_failback: has(Effect::HoldFailback),
            };
            self.steering.insert(key.name.clone(), window);
        }
    }

    /// Records a new plan; `turned` is the time up to which windows have begun and ended.
    pub(super) fn plan_changed(
        &mut self,
        key: &ResourceKey,
        after: Option<&Plan>,
        turned: Timestamp,
    ) {
        if key.kind != ResourceKind::Maintenance {
            return;
        }
        self.turns.retain(|(_, name)| *name != key.name);
        match after {
            Some(plan) => {
                self.calendars.insert(key.name.clone(), plan.spans.clone());
                self.await_turn(&key.name, turned);
            }
            None => {
                self.calendars.remove(&key.name);
            }
        }
    }

    /// Returns the windows that began or ended by this time, and awaits their next turns.
    pub(super) fn turn(&mut self, at: Timestamp) -> Vec<ResourceName> {
        let mut turned = Vec::new();
        while let Some((turn, _)) = self.turns.first()
            && *turn <= at
        {
            turned.extend(self.turns.pop_first().map(|(_, name)| name));
        }
        turned.iter().for_each(|name| self.await_turn(name, at));
        turned
    }

    fn await_turn(&mut self, name: &ResourceName, turned: Timestamp) {
        let spans = self.calendars.get(name);
        if let Some(next) = spans.and_then(|spans| next_turn(spans, turned)) {
            self.turns.insert((next, name.clone()));
        }
    }
}
