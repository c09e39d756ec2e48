//! Convergence: measures how fast name servers and resolvers give a changed answer after a
//! failover.
//!
//! ```text
//! sightings of round 1, 2, … ─▶ Curve ─▶ Convergence (t50, t95, t100; stragglers; faults)
//! ```
//!
//! A point is a pair of an agent and a server that it queries. It agrees from the round after which
//! it gave no other answer. A figure is the time from the change until a share of all points
//! agreed; without that share there is no figure. Name servers and resolvers are counted apart,
//! because the resolvers are not ours.
//!
//! Invariant: a curve and its result stay within [`MAX_POINTS`] and [`MAX_NAMED`], whatever the
//! input. This module sends no queries, and no decision depends on it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use holdfast_types::id::Epoch;
use serde::{Deserialize, Serialize};

use super::{Expected, Fault, Finding, Sighting};

/// Most points of one curve: 64 agents that query 64 servers.
///
/// Further points are not counted.
pub const MAX_POINTS: usize = 4096;
/// Most stragglers, and most faults, that a convergence names.
pub const MAX_NAMED: usize = 16;
/// Longest name of a straggler or server at fault, in bytes; longer names are cut.
pub const MAX_NAME: usize = 256;
/// Shortest time for which a failover is followed.
///
/// So agents can query a resolver a few times even if the TTL is short.
pub const SHORTEST: Duration = Duration::from_secs(10);
/// Longest time for which a failover is followed.
pub const LONGEST: Duration = Duration::from_secs(600);

/// Returns the time for which a failover is followed: twice the old answer's TTL, within
/// [`SHORTEST`] and [`LONGEST`].
pub fn bound_of(old_ttl: Duration) -> Duration {
    old_ttl.saturating_mul(2).clamp(SHORTEST, LONGEST)
}

/// End of a convergence measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Ending {
    /// All queried servers give the decided answer.
    Converged,
    /// The answer changed again before all servers gave it.
    Superseded,
    /// Some server did not give the answer in time.
    NotWithin,
}

impl Ending {
    /// All endings.
    pub const ALL: [Self; 3] = [Self::Converged, Self::Superseded, Self::NotWithin];

    /// Name of the ending in events and messages.
    pub fn label(self) -> &'static str {
        match self {
            Self::Converged => "converged",
            Self::Superseded => "superseded",
            Self::NotWithin => "not_within",
        }
    }
}

/// Convergence times of one kind of servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Figures {
    /// Number of points: pairs of an agent and a server that it queries.
    pub asked: u32,
    /// Number of points that agreed at the end.
    pub agreed: u32,
    /// Time from the change until half of the points agreed.
    pub t50: Option<Duration>,
    /// Time from the change until 95 % of the points agreed.
    pub t95: Option<Duration>,
    /// Time from the change until all points agreed.
    pub t100: Option<Duration>,
}

/// Result of following one changed answer at name servers and resolvers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Convergence {
    /// Epoch of the changed answer.
    pub epoch: Epoch,
    /// End of the measurement.
    pub ending: Ending,
    /// Time from the change to the end of the measurement.
    pub followed: Duration,
    /// Times of the zone's name servers.
    pub servers: Figures,
    /// Times of the resolvers; no points if none is configured.
    pub resolvers: Figures,
    /// Servers and agents without the answer at the end, ascending, at most [`MAX_NAMED`].
    pub stragglers: Vec<String>,
    /// Faults at the end, and TTL violations at any time, ascending, at most [`MAX_NAMED`].
    pub faults: Vec<(Fault, String)>,
    /// Time from the change to the last sight of different serials.
    pub serial_skew: Option<Duration>,
    /// Number of this service's changes since the last followed one that were not followed.
    ///
    /// They came too soon, or too many at once.
    pub unfollowed: u32,
}

impl Convergence {
    /// Returns `true` if all lists and names are within their limits, and the figures are
    /// consistent.
    pub fn is_possible(&self) -> bool {
        let names = self.stragglers.iter().chain(self.faults.iter().map(|(_, name)| name));
        let fits = self.stragglers.len() <= MAX_NAMED && self.faults.len() <= MAX_NAMED;
        let kinds = [&self.servers, &self.resolvers];
        fits && names.into_iter().all(|name| name.len() <= MAX_NAME)
            && kinds.into_iter().all(|figures| figures.is_possible(self.followed))
    }
}

impl Figures {
    fn of<'a>(points: impl Iterator<Item = &'a Point>) -> Self {
        let (mut asked, mut agreed) = (0, Vec::new());
        for point in points {
            asked += 1;
            agreed.extend(point.agrees_since);
        }
        agreed.sort_unstable();
        let when = |percent: usize| {
            let rank = (asked * percent).div_ceil(100);
            rank.checked_sub(1).and_then(|place| agreed.get(place).copied())
        };
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Self {
            asked: count(asked),
            agreed: count(agreed.len()),
            t50: when(50),
            t95: when(95),
            t100: when(100),
        }
    }

    fn is_possible(&self, followed: Duration) -> bool {
        let reached: Vec<Duration> =
            [self.t50, self.t95, self.t100].into_iter().flatten().collect();
        self.agreed <= self.asked
            && reached.is_sorted()
            && reached.iter().all(|at| *at <= followed)
            && self.t100.is_some() == (self.asked > 0 && self.agreed == self.asked)
    }
}

/// A pair of an agent and a server that it queries.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PointKey {
    address: SocketAddr,
    asker: String,
}

/// State of one point.
#[derive(Debug, Clone, Default)]
struct Point {
    /// `true` for a name server, `false` for a resolver.
    is_server: bool,
    agrees_since: Option<Duration>,
}

/// Convergence measurement in progress.
#[derive(Debug, Clone, Default)]
pub struct Curve {
    points: BTreeMap<PointKey, Point>,
    /// Agents that did not answer in the last round.
    silent: BTreeSet<String>,
    /// Faults of the last round.
    faults: BTreeSet<(Fault, String)>,
    /// TTL violations of all rounds.
    violations: BTreeSet<(Fault, String)>,
    serial_skew: Option<Duration>,
}

impl Curve {
    /// Adds the responses and findings of one round, at the time `after` the change.
    ///
    /// `silent` names the agents that did not answer. A known point without a response in this
    /// round does not agree.
    pub fn take(
        &mut self,
        expected: &Expected,
        (sightings, findings, silent): (&[Sighting], &[Finding], &[String]),
        after: Duration,
    ) {
        let mut heard = BTreeSet::new();
        for sighting in sightings {
            let key = PointKey {
                address: sighting.target.address,
                asker: cut(&sighting.asker).to_string(),
            };
            if self.points.len() >= MAX_POINTS && !self.points.contains_key(&key) {
                continue;
            }
            let agrees = sighting.seen.as_ref().is_ok_and(|seen| expected.agrees(seen));
            let point = self.points.entry(key.clone()).or_default();
            point.is_server = sighting.target.server.is_some();
            point.agrees_since = agrees.then(|| point.agrees_since.unwrap_or(after));
            heard.insert(key);
        }
        for (key, point) in &mut self.points {
            if !heard.contains(key) {
                point.agrees_since = None;
            }
        }
        self.silent = silent.iter().take(MAX_NAMED).map(|name| cut(name).to_string()).collect();
        self.note(findings, after);
    }

    fn note(&mut self, findings: &[Finding], after: Duration) {
        let named = |finding: &Finding| (finding.fault, cut(&finding.subject).to_string());
        if findings.iter().any(|finding| finding.fault == Fault::SerialSkew) {
            self.serial_skew = Some(after);
        }
        self.faults = findings.iter().map(named).collect();
        let broken = |fault: &Fault| matches!(fault, Fault::LongTtl | Fault::KeptTooLong);
        let broken = self.faults.iter().filter(|(fault, _)| broken(fault)).cloned();
        self.violations.extend(broken);
        while self.violations.len() > MAX_NAMED {
            self.violations.pop_last();
        }
    }

    /// Returns `true` if there are points and all of them agree.
    pub fn agrees(&self) -> bool {
        self.silent.is_empty()
            && !self.points.is_empty()
            && self.points.values().all(|point| point.agrees_since.is_some())
    }

    /// Returns the result of the measurement.
    pub fn end(&self, epoch: Epoch, ending: Ending, followed: Duration) -> Convergence {
        let of = |is_server| {
            Figures::of(self.points.values().filter(move |point| point.is_server == is_server))
        };
        let late = self.points.iter().filter(|(_, point)| point.agrees_since.is_none());
        let late: BTreeSet<String> = late.map(|(key, _)| key.address.to_string()).collect();
        let silent = self.silent.iter().map(|name| cut(&format!("agent {name}")).to_string());
        let mut named: BTreeSet<(Fault, String)> = self.violations.clone();
        for fault in &self.faults {
            if named.len() < MAX_NAMED {
                named.insert(fault.clone());
            }
        }
        Convergence {
            epoch,
            ending,
            followed,
            servers: of(true),
            resolvers: of(false),
            stragglers: late.into_iter().chain(silent).take(MAX_NAMED).collect(),
            faults: named.into_iter().collect(),
            serial_skew: self.serial_skew,
            unfollowed: 0,
        }
    }
}

/// Cuts a name to [`MAX_NAME`] bytes.
fn cut(name: &str) -> &str {
    &name[..name.floor_char_boundary(MAX_NAME)]
}

#[cfg(test)]
mod tests;
