//! Probe timing: a fixed rate, with phase and jitter derived from the target and the agent.
//!
//! The phase spreads an agent's targets over the interval. A target's observers are staggered by
//! wall clock; an agent that is not yet admitted uses its own phase. Nothing is random, so
//! simulations are reproducible. Targets with identical probes derive both from that identity
//! instead, so they are due together.

use std::time::Duration;

use holdfast_failover::observation::Target;
use holdfast_failover::stagger::Stagger;
use holdfast_types::{AgentName, Timestamp};
use tokio::time::Instant;

/// The first probe of a new target comes within this, or within its interval if that is shorter.
const FIRST_WITHIN: Duration = Duration::from_secs(1);
/// The jitter is below this fraction of the interval.
const JITTER: u64 = 20;

/// This agent's phase among the observers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ObserverPhase {
    pub(crate) stagger: Stagger,
    /// The wall clock at the origin of the grids.
    pub(crate) origin: Timestamp,
}

/// What the grids of all targets of an agent have in common.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GridBase {
    pub(crate) origin: Instant,
    /// Absent unless the group has admitted this agent as an observer.
    pub(crate) turn: Option<ObserverPhase>,
}

/// The numbers from which the phase and the jitter of a target are derived.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Seeds {
    /// For the jitter, and for the phase of an agent without a turn.
    own: u64,
    /// For the phase from which all observers count their turns.
    spread: u64,
}

impl Seeds {
    pub(crate) fn of(target: &Target, agent: &AgentName) -> Self {
        Self { own: seed(target, agent), spread: Stagger::spread(target) }
    }

    /// The seeds of all targets that share a grid.
    pub(crate) fn shared(seed: u64) -> Self {
        Self { own: seed, spread: seed }
    }
}

/// The grid of one target's probes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cadence {
    origin: Instant,
    turn: Option<ObserverPhase>,
    seeds: Seeds,
    interval: Duration,
}

impl Cadence {
    pub(crate) fn new(base: GridBase, seeds: Seeds, interval: Duration) -> Self {
        let GridBase { origin, turn } = base;
        Self { origin, turn, seeds, interval: interval.max(Duration::from_millis(1)) }
    }

    /// The time from the origin to the first point of the grid.
    fn phase(&self) -> Duration {
        let Seeds { own, spread } = self.seeds;
        let Some(turn) = self.turn else { return part(own, self.interval) };
        let past = part(nanos(Duration::from_millis(turn.origin.0)), self.interval);
        let phase = turn.stagger.phase(spread, self.interval) + self.interval - past;
        part(nanos(phase), self.interval)
    }

    /// When the first probe of a target is due that is known since `now`.
    pub(crate) fn first(&self, now: Instant) -> Instant {
        now + part(self.seeds.own, self.interval.min(FIRST_WITHIN))
    }

    /// As [`Self::first`], but on a grid, so that new targets with equal seeds are due together.
    pub(crate) fn aligned_first_due_time(&self, now: Instant) -> Instant {
        let period = self.interval.min(FIRST_WITHIN);
        let past = part(nanos(now.saturating_duration_since(self.origin)), period);
        now + part(nanos(part(self.seeds.own, period) + period - past), period)
    }

    /// The first point of the grid after `now`.
    pub(crate) fn after(&self, now: Instant) -> Instant {
        let phase = self.phase();
        let elapsed = now.saturating_duration_since(self.origin);
        let interval = nanos(self.interval);
        let turn = elapsed.checked_sub(phase).map_or(0, |past| nanos(past) / interval + 1);
        let jitter = Duration::from_nanos(mix(self.seeds.own ^ turn) % (interval / JITTER).max(1));
        self.origin + phase + Duration::from_nanos(interval.saturating_mul(turn)) + jitter
    }

    /// When the probe that follows the one due at `due` comes, asked at `now`: points that were missed are left
    /// out, never made up for in a burst.
    pub(crate) fn following(&self, due: Instant, now: Instant) -> Instant {
        let next = self.after(due);
        if next + self.interval / 2 <= now { self.after(now) } else { next.max(now) }
    }
}

/// A number that follows from target and agent (FNV-1a, then mixed so that close names lie apart).
fn seed(target: &Target, agent: &AgentName) -> u64 {
    const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    let text = format!("{target}@{agent}");
    mix(text.bytes().fold(BASIS, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(PRIME)))
}

/// The finalizer of splitmix64 (Steele, Lea and Flood 2014).
fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

fn part(seed: u64, of: Duration) -> Duration {
    Duration::from_nanos(seed % nanos(of).max(1))
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use holdfast_types::{CheckName, EndpointName, ServiceId};

    use super::*;

    fn target(n: usize) -> Target {
        Target {
            service: ServiceId::new("shop").expect("valid"),
            endpoint: EndpointName::new(&format!("e{n}")).expect("valid"),
            check: CheckName::new("http").expect("valid"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn keeps_the_rate_whatever_a_probe_takes() {
        let origin = Instant::now();
        let interval = Duration::from_secs(1);
        let rhythm =
            Cadence::new(GridBase { origin, turn: None }, Seeds::shared(12_345_678_901), interval);
        let mut due = rhythm.first(origin);
        for turn in 1..1000_u32 {
            let finished = due + Duration::from_millis(u64::from(turn % 10) * 99);
            let next = rhythm.following(due, finished);
            assert!(next > due && next >= finished);
            due = next;
        }
        let rate = (due - origin).as_secs_f64() / 999.0;
        assert!((0.99..1.01).contains(&rate), "one probe per {rate} s");
    }

    #[tokio::test(start_paused = true)]
    async fn missed_probes_are_left_out() {
        let origin = Instant::now();
        let rhythm =
            Cadence::new(GridBase { origin, turn: None }, Seeds::shared(7), Duration::from_secs(1));
        let due = rhythm.after(origin);
        let resumed = due + Duration::from_secs(100);
        let next = rhythm.following(due, resumed);
        assert!(next > resumed && next <= resumed + Duration::from_millis(1100));
    }

    #[tokio::test(start_paused = true)]
    async fn observers_take_turns_whenever_they_started() {
        let (start, interval) = (Instant::now(), Duration::from_secs(6));
        let agents = [1, 2, 3].map(|id| holdfast_failover::status::Agent {
            id: holdfast_types::AgentId(id),
            name: AgentName::new(&format!("a{id}")).expect("valid"),
            region: "eu".parse().expect("valid"),
            observer: true,
            heard: None,
        });
        let mut probes = agents.each_ref().map(|agent| {
            let late = Duration::from_millis(agent.id.0 * agent.id.0 * 777);
            let stagger = Stagger::of(agents.iter(), agent.id).expect("an observer");
            let turn = ObserverPhase { stagger, origin: Timestamp(1_700_000_000_123) + late };
            let base = GridBase { origin: start + late, turn: Some(turn) };
            let rhythm = Cadence::new(base, Seeds::of(&target(1), &agent.name), interval);
            rhythm.after(start + interval * 10)
        });
        probes.sort_unstable();
        for gap in [probes[1] - probes[0], probes[2] - probes[1]] {
            assert!(gap.abs_diff(interval / 3) <= interval / 20, "{gap:?}");
        }
    }

    #[test]
    fn phases_are_spread_and_repeatable() {
        let agents: Vec<_> =
            ["a", "b", "c"].map(|name| AgentName::new(name).expect("valid")).to_vec();
        let mut buckets = [0; 10];
        for agent in &agents {
            for n in 0..1000 {
                let seed = seed(&target(n), agent);
                assert_eq!(seed, super::seed(&target(n), agent));
                buckets[part(seed, Duration::from_secs(10)).as_secs() as usize] += 1;
            }
        }
        assert!(buckets.iter().all(|count| (240..360).contains(count)), "{buckets:?}");
    }
}
