//! Recent history of which endpoints were served and whether they were healthy.
//!
//! A verdict comes seconds after the first failed probe, and takes the endpoint out of the answer
//! at once. So the state never shows the time in which clients were failed. This records when the
//! endpoint was served. The verdict is written back into it, and the levels are computed again from
//! there. Endpoints that fail together so count together, in whatever order their verdicts come.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::quorum::LOOK_BACK;
use holdfast_types::id::ServiceId;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{FULL_OUTAGE, LevelStep};
use crate::resource::{Journey, Slo, Weighting};

/// Most turns of a trail.
const MOST_TURNS: usize = 8;
/// Level of a partial outage under the preset `statuspage`, in millionths.
const PARTIAL: u32 = 300_000;

/// Whether an endpoint does what an objective asks of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fitness {
    /// There is no fresh verdict.
    Unknown,
    /// The endpoint is up, and fast enough.
    Good,
    /// The endpoint is down, or too slow.
    Bad,
}

/// State of an endpoint from a time on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailTurn {
    /// Begin of the state.
    pub at: Timestamp,
    /// Weight of the endpoint in the answer; `None` if it is not served.
    pub weight: Option<u32>,
    /// Whether the endpoint works.
    pub fitness: Fitness,
}

/// Latest states of an endpoint that clients got.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trail {
    /// Pool or region whose weight the endpoint shares; empty if the objective has no weights.
    pub place: String,
    /// The states, in order.
    pub turns: Vec<TrailTurn>,
}

/// Trails of the endpoints that clients got lately.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trails {
    /// Time before which no level changes any more.
    pub settled: Timestamp,
    /// Trails by endpoint; the empty name stands for refused queries.
    pub endpoints: BTreeMap<String, Trail>,
}

/// Present state of an endpoint.
#[derive(Debug, Clone, Copy)]
pub struct Sight<'a> {
    /// See [`Trail::place`].
    pub place: &'a str,
    /// The state, with the time of the first probe that showed its fitness.
    pub turn: TrailTurn,
}

impl Trail {
    fn at(&self, at: Timestamp) -> Option<&TrailTurn> {
        self.turns.iter().rfind(|turn| turn.at <= at)
    }

    /// Changes all turns from a time on.
    fn change(&mut self, from: Timestamp, change: impl Fn(&mut TrailTurn)) {
        let place = self.turns.partition_point(|turn| turn.at < from);
        if let Some(&before) = self.at(from).filter(|turn| turn.at < from) {
            self.turns.insert(place, TrailTurn { at: from, ..before });
        }
        self.turns[place..].iter_mut().for_each(change);
        self.turns.dedup_by_key(|turn| (turn.weight, turn.fitness));
    }

    /// Takes over the present state, and returns the time from which anything changed.
    fn follow(&mut self, seen: Option<TrailTurn>, (settled, now): Times) -> Option<Timestamp> {
        let last = *self.turns.last()?;
        let seen = seen.unwrap_or(TrailTurn { weight: None, ..last });
        let mut changed = None;
        if seen.weight != last.weight {
            self.change(now, |turn| turn.weight = seen.weight);
            changed = Some(now);
        }
        if seen.fitness != last.fitness {
            let same = self.turns.iter().rev().take_while(|turn| turn.fitness == last.fitness);
            let judged_at = same.last().map_or(now, |turn| turn.at);
            let from = seen.at.max(judged_at).max(settled).min(now);
            self.change(from, |turn| turn.fitness = seen.fitness);
            changed = Some(from);
        }
        changed
    }
}

/// The settled and the present time.
type Times = (Timestamp, Timestamp);

impl Trails {
    /// Creates trails that know nothing before this time.
    pub fn from_now(settled: Timestamp) -> Self {
        Self { settled, endpoints: BTreeMap::new() }
    }

    /// Takes over the present state of all endpoints, and returns the levels from the first change
    /// on.
    pub fn follow(
        &mut self,
        slo: &Slo,
        sights: &BTreeMap<&str, Sight<'_>>,
        now: Timestamp,
    ) -> Vec<LevelStep> {
        let settled = self.settled.max(now.before(LOOK_BACK));
        let mut changes = Vec::new();
        for (name, trail) in &mut self.endpoints {
            let sight = sights.get(name.as_str());
            changes.extend(trail.follow(sight.map(|sight| sight.turn), (settled, now)));
            if let Some(sight) = sight.filter(|sight| sight.place != trail.place) {
                trail.place = sight.place.into();
            }
        }
        for (name, Sight { place, turn }) in sights {
            if turn.weight.is_some() && !self.endpoints.contains_key(*name) {
                let turns = Vec::from([TrailTurn { at: now, ..*turn }]);
                self.endpoints.insert((*name).into(), Trail { place: (*place).into(), turns });
            }
        }
        let first = changes.into_iter().min();
        let steps = self.steps_from(slo, first.unwrap_or(now));
        if first.is_some() {
            self.forget(settled);
        }
        steps
    }

    /// Returns what precedes the names of a service's endpoints in the trails of a journey's SLO.
    pub fn endpoint_name_prefix(slo: &Slo, service: &ServiceId) -> String {
        if *service == slo.service { String::new() } else { format!("{service}:") }
    }

    /// Returns the levels of a journey from a time on.
    pub fn journey_level_changes(
        &self,
        slo: &Slo,
        journey: &Journey,
        first: Timestamp,
    ) -> Vec<LevelStep> {
        let mut by_prefix: BTreeMap<&str, Vec<&Trail>> = BTreeMap::new();
        for (name, trail) in &self.endpoints {
            by_prefix.entry(name.trim_end_matches(|it: char| it != ':')).or_default().push(trail);
        }
        let step = |from: Timestamp| {
            let level = |id: &ServiceId| {
                let trails = by_prefix.get(Self::endpoint_name_prefix(slo, id).as_str())?;
                Self::outage_level_at(trails.iter().copied(), slo, from)
            };
            let best = journey.state(|id| level(id).or(Some(0)));
            let worst = journey.state(|id| level(id).or(Some(FULL_OUTAGE)));
            // A service of unknown health proves neither an outage nor availability.
            LevelStep { from, level: best.filter(|best| *best > 0 || worst == Some(0)) }
        };
        let mut steps: Vec<LevelStep> = self.times_from(first).into_iter().map(step).collect();
        steps.dedup_by_key(|step| step.level);
        steps
    }

    /// Returns a time, and those of all later turns.
    pub(super) fn times_from(&self, first: Timestamp) -> BTreeSet<Timestamp> {
        let turns = self.endpoints.values().flat_map(|trail| &trail.turns).map(|turn| turn.at);
        turns.filter(|at| *at > first).chain([first]).collect()
    }

    /// Returns the served endpoints that fail at a time; none if that does not count.
    pub(super) fn failing(&self, slo: &Slo, at: Timestamp) -> Vec<&str> {
        let counts = self.level(slo, at).is_some_and(|level| level > 0);
        let fails = |turn: &TrailTurn| turn.weight.is_some() && turn.fitness == Fitness::Bad;
        let failing =
            self.endpoints.iter().filter(|(_, one)| counts && one.at(at).is_some_and(fails));
        failing.map(|(name, _)| name.as_str()).collect()
    }

    fn steps_from(&self, slo: &Slo, first: Timestamp) -> Vec<LevelStep> {
        let times = self.times_from(first);
        let step = |from| LevelStep { from, level: self.level(slo, from) };
        let mut steps: Vec<LevelStep> = times.into_iter().map(step).collect();
        steps.dedup_by_key(|step| step.level);
        steps
    }

    /// Drops the turns that no verdict can change any more, and those that are too many.
    fn forget(&mut self, settled: Timestamp) {
        let oldest_kept = self.endpoints.values().filter_map(|trail| {
            let over = trail.turns.len().checked_sub(MOST_TURNS).filter(|over| *over > 0)?;
            Some(trail.turns.get(over)?.at)
        });
        let settled = oldest_kept.fold(settled, Timestamp::max);
        self.settled = settled;
        self.endpoints.retain(|_, trail| {
            let past = trail.turns.partition_point(|turn| turn.at <= settled);
            trail.turns.drain(..past.saturating_sub(1));
            trail.turns.iter().any(|turn| turn.weight.is_some())
        });
    }

    /// Returns the level of outage at a time; `None` if nothing served has a verdict.
    fn level(&self, slo: &Slo, at: Timestamp) -> Option<u32> {
        Self::outage_level_at(self.endpoints.values(), slo, at)
    }

    fn outage_level_at<'a>(
        trails: impl Iterator<Item = &'a Trail>,
        slo: &Slo,
        at: Timestamp,
    ) -> Option<u32> {
        let mut places: BTreeMap<&str, Vec<(u32, bool)>> = BTreeMap::new();
        for trail in trails {
            let known = trail.at(at).filter(|turn| turn.fitness != Fitness::Unknown);
            if let Some(&TrailTurn { weight: Some(weight), fitness, .. }) = known {
                places.entry(&trail.place).or_default().push((weight, fitness == Fitness::Bad));
            }
        }
        let (mut bad, mut all) = (0, 0);
        for (place, endpoints) in places {
            let weight = u64::from(slo.weights.get(place).copied().unwrap_or(1));
            (bad, all) = (bad + weight * bad_share(&endpoints), all + weight);
        }
        let share = u32::try_from((all > 0).then(|| bad.div_ceil(all))?).unwrap_or(FULL_OUTAGE);
        Some(match slo.partial.unwrap_or_default() {
            _ if share == 0 || share == FULL_OUTAGE => share,
            Weighting::Proportional => share,
            Weighting::Binary => 0,
            Weighting::Statuspage => PARTIAL,
        })
    }
}

/// Returns the millionths of the weights that the bad ones of these endpoints have.
fn bad_share(endpoints: &[(u32, bool)]) -> u64 {
    // Endpoints without any weight are chosen equally often.
    let least = u32::from(endpoints.iter().all(|(weight, _)| *weight == 0));
    let weight = |(weight, _): &(u32, bool)| u64::from(least.max(*weight));
    let bad: u64 = endpoints.iter().filter(|(_, is_bad)| *is_bad).map(weight).sum();
    let all: u64 = endpoints.iter().map(weight).sum();
    (bad * u64::from(FULL_OUTAGE)).div_ceil(all.max(1))
}
