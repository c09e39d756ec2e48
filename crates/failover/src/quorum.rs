//! Quorum: turns the opinions of observers into a verdict on an endpoint.
//!
//! A failure counts when enough regions see it, not when one observer does. Silent observers have
//! no vote, so dead agents neither prevent a failover nor cause one.
//!
//! ```text
//! opinions of observers that are heard ─▶ majority of the voters among them? ─no─▶ stale: the last verdict holds
//!        │ yes
//!        ├─▶ each region votes by the majority of these; with none, or a tie, it abstains
//!        └─▶ down: more than half of the regions that vote say so, and at most a third of these observers say up
//! ```
//!
//! One observer never decides alone, because a majority of the voters must have an opinion: two of
//! three agents. A declared number of regions (`at_least`, `all`, `percent`) is counted over all
//! configured regions and never shrinks. Between the thresholds the last verdict stays, and the
//! disagreement is shown as `partial`. ADR 6 has the proof, and `tests/scenarios/placements.rs`
//! tries every placement of up to five agents.
//!
//! [`configured`] holds the rule of logic version 1, which counts silent observers as well.

mod configured;
mod stand_ins;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::time::Duration;

use holdfast_types::id::{AgentId, BootId, RegionName};
use holdfast_types::spec::{Quorum, RegionRule};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::observation::ObserverState;
use crate::sample::{Abstention, Failure};
pub use configured::tally as tally_of_configured;
pub use stand_ins::tally_with_stand_ins;

/// The group's judgement on an endpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Verdict {
    /// The endpoint was not judged yet.
    #[default]
    Unknown,
    /// Enough regions see the endpoint up.
    Up,
    /// Enough regions see the endpoint down.
    Down,
}

impl From<Verdict> for ObserverState {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Unknown => Self::Unknown,
            Verdict::Up => Self::Up,
            Verdict::Down => Self::Down,
        }
    }
}

impl Verdict {
    /// Name of the verdict: `up`, `down` or `unknown`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Down => "down",
        }
    }
}

/// Opinion of one observer, as the event about a verdict records it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// Id of the observer.
    pub agent: AgentId,
    /// Region of the observer.
    pub region: RegionName,
    /// Boot of the observer.
    pub boot: BootId,
    /// Number of the report that brought the opinion.
    pub sequence: u64,
    /// The opinion.
    pub state: ObserverState,
    /// Last failure; present if the opinion is down.
    pub failure: Option<Box<Failure>>,
    /// Time of the first probe in the run that led to the opinion, by the observer's clock.
    pub since: Timestamp,
    /// Time at which the opinion entered the log.
    pub recorded_at: Timestamp,
    /// Reason why the observer cannot judge; present if it tried without result.
    pub abstention: Option<Box<Abstention>>,
}

/// Longest time by which a verdict is dated back to its first probe.
pub const LOOK_BACK: Duration = Duration::from_secs(1800);

/// Returns the first probe that led to a verdict, from those of the observers that agree with it.
///
/// All observers see a real change within one round of probes. One that has been of this opinion
/// for longer had a reason of its own, and does not count.
pub fn first_probe(
    times: impl Iterator<Item = Timestamp> + Clone,
    round: Duration,
) -> Option<Timestamp> {
    let earliest = times.clone().max()?.before(round);
    times.filter(|since| *since >= earliest).min()
}

/// Count of all opinions on one target, with the verdict that follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Count of each configured region, ascending by name.
    pub regions: Vec<RegionTally>,
    /// Number of regions that must agree.
    pub needed: u32,
    /// Number of the group's voters that have an opinion, and of all its voters.
    pub voters: Share,
    /// `true` if too many observers see the endpoint up for a verdict of down.
    pub veto: bool,
    /// Verdict that follows from the opinions; `None` keeps the last verdict.
    pub result: Option<Verdict>,
    /// `true` if too few opinions are fresh, so a failure could not be decided.
    pub stale: bool,
    /// `true` if some observers see the endpoint failing, but too few for a verdict.
    pub partial: bool,
}

/// A part of a number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// Size of the part.
    pub some: u32,
    /// Size of the whole.
    pub all: u32,
}

impl Share {
    fn is_majority(self) -> bool {
        self.some * 2 > self.all
    }
}

/// Count of the opinions of one region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionTally {
    /// Name of the region.
    pub region: RegionName,
    /// Number of configured observers.
    pub observers: u32,
    /// Number of observers that say up.
    pub up: u32,
    /// Number of observers that say down.
    pub down: u32,
    /// Vote of the region; unknown is an abstention.
    pub vote: ObserverState,
}

/// A configured observer with its opinion.
#[derive(Debug, Clone, Copy)]
pub struct ObserverVote<'a> {
    /// Region of the observer.
    pub region: &'a RegionName,
    /// `true` if the observer is a voter of the group.
    pub votes: bool,
    /// Opinion of the observer; unknown if it is silent, has none, or doubts itself.
    pub state: ObserverState,
}

/// Returns the number of regions that must agree, out of `regions`.
pub fn needed(rule: RegionRule, regions: u32) -> u32 {
    let wanted = match rule {
        RegionRule::Any => 1,
        RegionRule::Majority => regions / 2 + 1,
        RegionRule::All => regions,
        RegionRule::AtLeast(k) => u32::from(k),
        RegionRule::Percent(p) => (regions * u32::from(p)).div_ceil(100),
    };
    wanted.clamp(1, regions.max(1))
}

/// Counts the opinions of the configured observers in a group with this number of voters.
pub fn tally<'a>(
    rule: &Quorum,
    voters: u32,
    voices: impl Iterator<Item = ObserverVote<'a>>,
) -> Tally {
    let mut heard = Share { some: 0, all: voters };
    let voices = voices.inspect(|voice| {
        heard.some += u32::from(voice.votes && voice.state != ObserverState::Unknown);
    });
    let mut regions = by_region(voices);
    for region in &mut regions {
        region.vote = match region.down.cmp(&region.up) {
            Ordering::Greater => ObserverState::Down,
            Ordering::Less => ObserverState::Up,
            Ordering::Equal => ObserverState::Unknown,
        };
    }
    let count = |which: fn(&RegionTally) -> bool| {
        u32::try_from(regions.iter().filter(|region| which(region)).count()).unwrap_or(u32::MAX)
    };
    let (up_votes, down_votes) = votes(&regions);
    let seen_by = count(|region| region.up + region.down > 0);
    let (needed, reachable) = match rule.regions {
        RegionRule::Majority => (needed(rule.regions, up_votes + down_votes), true),
        declared => {
            let needed = needed(declared, count(|_| true));
            (needed, seen_by >= needed)
        }
    };
    let stale = !heard.is_majority() || !reachable;
    let veto = is_vetoed(rule, &regions);
    let result = ruling(up_votes, down_votes, needed, veto).filter(|_| !stale);
    let disagree = |region: &RegionTally| region.down > 0 && result.is_none();
    let partial =
        !stale && result != Some(Verdict::Down) && (down_votes > 0 || regions.iter().any(disagree));
    Tally { regions, needed, voters: heard, veto, result, stale, partial }
}

/// Returns the number of regions that say up, and of those that say down.
fn votes(regions: &[RegionTally]) -> (u32, u32) {
    let count = |state| {
        let agreeing = regions.iter().filter(|region| region.vote == state).count();
        u32::try_from(agreeing).unwrap_or(u32::MAX)
    };
    (count(ObserverState::Up), count(ObserverState::Down))
}

/// Returns the verdict that follows from the votes; `None` between the thresholds.
fn ruling(up_votes: u32, down_votes: u32, needed: u32, veto: bool) -> Option<Verdict> {
    if down_votes >= needed && !veto {
        Some(Verdict::Down)
    } else if up_votes >= needed {
        Some(Verdict::Up)
    } else {
        None
    }
}

/// Returns `true` if more observers see the endpoint up than the rule allows for a verdict of down.
///
/// The share is in whole percent, rounded down: 1 of 3 is 33 % and does not veto at the default of
/// 33.
fn is_vetoed(rule: &Quorum, regions: &[RegionTally]) -> bool {
    let up: u32 = regions.iter().map(|r| r.up).sum();
    let down: u32 = regions.iter().map(|r| r.down).sum();
    up * 100 / (up + down).max(1) > u32::from(rule.veto_percent)
}

/// Counts the opinions of each region, which has no vote yet.
fn by_region<'a>(voices: impl Iterator<Item = ObserverVote<'a>>) -> Vec<RegionTally> {
    let mut regions: Vec<RegionTally> = Vec::new();
    for ObserverVote { region, state, .. } in voices {
        let at = match regions.binary_search_by(|tally| tally.region.cmp(region)) {
            Ok(at) => at,
            Err(at) => {
                let (region, vote) = (region.clone(), ObserverState::Unknown);
                regions.insert(at, RegionTally { region, observers: 0, up: 0, down: 0, vote });
                at
            }
        };
        let entry = &mut regions[at];
        entry.observers += 1;
        match state {
            ObserverState::Up => entry.up += 1,
            ObserverState::Down => entry.down += 1,
            ObserverState::Unknown => {}
        }
    }
    regions
}

#[cfg(test)]
mod tests;
