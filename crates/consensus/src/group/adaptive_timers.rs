//! Adapts Raft timers to the round-trip time between members, and measures the local clock offset.
//!
//! ```text
//! ask each member every 2 s ─▶ minimum of 10 round trips ─▶ the slowest member ─▶ a step
//!        ─a slower step─▶ 100 more, none faster ─▶ the file `timers` ─▶ the group restarts
//! ```
//!
//! Changing timers restarts the local group, so changes are rare and there are four steps. Distance
//! delays every reply but load does not, so one fast reply in the burst vetoes slower timers;
//! replies never wait for apply. Otherwise slower timers apply at once, since late heartbeats lose
//! the leader. Faster ones need ten minutes with twice the margin and all members responding.
//! Voters switch one at a time while that keeps a quorum. Each member decides locally, so no quorum
//! is required.
//!
//! A host that is short of CPU does delay every reply. So replies state how long their sender waits
//! for the CPU. If stalls at either end explain the round trips, the timers stay while the group
//! has a quorum.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_types::AgentId;
use holdfast_types::time::millis;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::PeerAddress;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until};

use super::{Group, MemberStatus};
use crate::codec::decode;
use crate::codec::rpc::IdentifyReply;
use crate::config::{GroupConfig, Timings};
use crate::error::ReadError;
use crate::network::IDENTIFY;

/// The file with the heartbeat of the next start, in milliseconds.
const FILE: &str = "timers";
/// The heartbeats that round trips lead to.
const STEPS: [Duration; 4] = [ms(50), ms(250), ms(500), ms(1000)];
/// The slowest step that a learner causes: it needs the log, and elections do not need it.
const FOR_LEARNERS: Duration = STEPS[1];
/// How often each member is asked, and how long its answer may take.
const EVERY: Duration = Duration::from_secs(2);
/// The round trips of which the shortest counts.
const SAMPLES: usize = 10;
/// How often a slow member is asked before slower timers come, and the time between two of these questions.
const BURST: u32 = 100;
const BURST_EVERY: Duration = ms(20);
/// A round trip is forgotten after this time.
const FRESH: Duration = Duration::from_mins(1);
/// How long faster timers must have been enough.
const CALM: Duration = Duration::from_mins(10);
/// The time between the changes of two members, beside the first one's hold.
const TURN: Duration = Duration::from_secs(6);

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The timers of a member, and what it has measured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupPace {
    /// The timers in force.
    pub timings: Timings,
    /// Whether they follow the round trip.
    pub measured: bool,
    /// The shortest recent round trip to each member that answers.
    pub round_trips: BTreeMap<AgentId, Duration>,
    /// The round trip to the slowest voter, in whole tens of milliseconds; zero until ten answers tell it from load.
    pub distance: Duration,
    /// How far this member's clock is ahead of the middle of its own and the others', in milliseconds.
    pub clock_offset_ms: i64,
}

impl GroupPace {
    /// The longest election timeout: the configured one, or what the round trip has led to.
    pub fn election_timeout(&self, configured: Duration) -> Duration {
        let measured = self.measured.then(|| timings_at(self.timings.heartbeat).election_max);
        configured.max(measured.unwrap_or_default())
    }
}

/// One answer of a member.
#[derive(Debug, Clone, Copy)]
struct Sample {
    at: Instant,
    took: Duration,
    /// How far this member's clock was ahead of the other's; older programs do not tell theirs.
    ahead_ms: Option<i64>,
    /// The longest time that the other member recently waited for the CPU.
    stall: Duration,
}

/// How late this member began its latest rounds of measurement.
#[derive(Debug, Default)]
pub(super) struct SchedulingStalls(Mutex<VecDeque<Duration>>);

impl SchedulingStalls {
    /// Sleeps until the deadline, and records how late the task woke up.
    async fn sleep_and_record_stall(&self, deadline: Instant) {
        // A round that waited for an unreachable member ends late without any stall.
        let due = deadline.max(Instant::now());
        sleep_until(deadline).await;
        let mut stalls = self.0.lock();
        stalls.truncate(SAMPLES - 1);
        stalls.push_front(due.elapsed());
    }

    pub(super) fn longest_ms(&self) -> u64 {
        self.0.lock().iter().copied().max().map_or(0, millis)
    }
}

/// The latest answers of the other members.
#[derive(Debug, Default)]
pub(super) struct Samples(Mutex<BTreeMap<AgentId, VecDeque<Sample>>>);

impl Samples {
    fn fresh(&self) -> MutexGuard<'_, BTreeMap<AgentId, VecDeque<Sample>>> {
        let mut all = self.0.lock();
        all.retain(|_, samples| {
            samples.retain(|sample| sample.at.elapsed() <= FRESH);
            !samples.is_empty()
        });
        all
    }

    fn add(&self, member: AgentId, sample: Sample) {
        let mut all = self.fresh();
        let samples = all.entry(member).or_default();
        samples.truncate(SAMPLES - 1);
        samples.push_front(sample);
    }

    /// The fastest answer of each member that gave at least so many.
    fn fastest(&self, least: usize) -> BTreeMap<AgentId, Sample> {
        let all = self.fresh();
        let enough = all.iter().filter(|(_, samples)| samples.len() >= least);
        let fastest = |samples: &VecDeque<Sample>| samples.iter().min_by_key(|s| s.took).copied();
        enough.filter_map(|(id, samples)| Some((*id, fastest(samples)?))).collect()
    }
}

/// The step at which a heartbeat is answered in time: Raft waits for three quarters of it.
fn step_for(round_trip: Duration, votes: bool) -> Duration {
    let enough = STEPS.into_iter().find(|step| *step * 2 >= round_trip * 3);
    let step = enough.unwrap_or(STEPS[STEPS.len() - 1]);
    if votes { step } else { step.min(FOR_LEARNERS) }
}

/// The heartbeat that would be better than `now`. Each member comes with its vote and its round trip, if known.
fn better(
    shortest: Duration,
    now: Duration,
    members: &[(bool, Option<Duration>)],
) -> Option<Duration> {
    let needed = |room: u32| {
        let steps =
            members.iter().filter_map(|(votes, trip)| Some(step_for((*trip)? * room, *votes)));
        steps.fold(shortest, Duration::max)
    };
    if needed(1) > now {
        return Some(needed(1));
    }
    let are_known = members.iter().all(|(_, trip)| trip.is_some());
    Some(needed(2)).filter(|step| are_known && *step < now)
}

/// Returns the longest time that this task waited to be scheduled, over the length of a burst.
async fn measure_longest_stall() -> Duration {
    let end = Instant::now() + BURST_EVERY * (BURST - 1);
    let mut longest = Duration::ZERO;
    while Instant::now() < end {
        let due = Instant::now() + BURST_EVERY;
        sleep_until(due).await;
        longest = longest.max(due.elapsed());
    }
    longest
}

fn timings_at(heartbeat: Duration) -> Timings {
    Timings { heartbeat, election_min: heartbeat * 3, election_max: heartbeat * 6 }
}

/// The time after which a member that changes to this step takes part again.
fn turn_at(step: Duration) -> Duration {
    TURN + timings_at(step).hold()
}

/// Voters go first. The learners of a region take turns too: its group starts again with them.
///
/// Without a quorum, only the group of the own region is left to keep, unless it has the same members.
fn turns_before(me: AgentId, members: &[MemberStatus], has_quorum: bool) -> u32 {
    let Some(own) = members.iter().find(|one| one.id == me) else { return 0 };
    if !has_quorum && members.iter().all(|one| one.region == own.region) {
        return 0;
    }
    let rivals = members.iter().filter(|one| one.voter && has_quorum || one.region == own.region);
    let before = rivals.filter(|one| (!one.voter, one.id) < (!own.voter, me));
    u32::try_from(before.count()).unwrap_or(0)
}

impl GroupConfig {
    /// The timings that the last round trips of the life before asked for.
    pub(super) fn paced(&self) -> Timings {
        let stored = self.storage.read(FILE).ok().flatten();
        let stored = stored.and_then(|bytes| std::str::from_utf8(&bytes).ok()?.trim().parse().ok());
        match (self.shortest_heartbeat, stored.map(ms)) {
            (Some(shortest), Some(heartbeat))
                if heartbeat > shortest && STEPS.contains(&heartbeat) =>
            {
                timings_at(heartbeat)
            }
            _ => self.timings,
        }
    }
}

impl Group {
    /// The timers in force, and what [`Group::keep_pace`] has measured.
    pub fn pace(&self) -> GroupPace {
        let fastest = self.0.samples.fastest(1);
        let mut ahead: Vec<i64> = fastest.values().filter_map(|s| s.ahead_ms).chain([0]).collect();
        ahead.sort_unstable();
        let middle = [ahead[(ahead.len() - 1) / 2], ahead[ahead.len() / 2]];
        GroupPace {
            timings: self.0.config.timings,
            measured: self.0.config.shortest_heartbeat.is_some(),
            round_trips: fastest.iter().map(|(id, sample)| (*id, sample.took)).collect(),
            distance: self.distance(),
            clock_offset_ms: i64::midpoint(middle[0], middle[1]),
        }
    }

    fn distance(&self) -> Duration {
        let known = self.0.samples.fastest(SAMPLES);
        let voters = self.partners().into_iter().filter(|one| one.voter);
        let slowest = voters.filter_map(|one| Some(millis(known.get(&one.id)?.took))).max();
        ms(slowest.unwrap_or(0) / 10 * 10)
    }

    /// The pause of a task in which each member asks all others: as usual, unless a slow heartbeat is configured.
    pub fn calm_pause(&self, usual: Duration) -> Duration {
        let config = &self.0.config;
        match config.shortest_heartbeat {
            Some(_) => usual,
            None => (config.timings.heartbeat * 8).min(usual * 4).max(usual),
        }
    }

    /// Measures round trips for ever, and asks for a [renewal](Group::renewal) when other timers are better.
    pub async fn keep_pace(&self) {
        let mut wanted: Option<(Duration, Instant)> = None;
        loop {
            let next = Instant::now() + self.calm_pause(EVERY);
            let others = self.partners();
            let answers = join_all(others.iter().map(|member| self.measure(member))).await;
            crate::metrics::pace(&self.0.label, &self.pace());
            let now = self.0.config.timings.heartbeat;
            wanted = self.better_heartbeat(&others).map(|step| {
                wanted.filter(|(same, _)| *same == step).unwrap_or_else(|| (step, Instant::now()))
            });
            if let Some((step, since)) = wanted {
                let is_due = match step < now {
                    true => {
                        answers.iter().all(Option::is_some)
                            && since.elapsed() >= CALM + self.turn(step, true)
                    }
                    false => {
                        self.may_slow_down(step, since).await
                            && self.stays_slow(&others, step).await
                    }
                };
                if is_due {
                    self.change_pace(step).await;
                }
            }
            self.0.stalls.sleep_and_record_stall(next).await;
        }
    }

    /// How long this member waits for others that change to this step.
    fn turn(&self, step: Duration, has_quorum: bool) -> Duration {
        let me = self.0.config.me.id;
        turn_at(step) * self.0.status.read(|status| turns_before(me, &status.members, has_quorum))
    }

    /// Whether the turn of this member has come, which has wanted a slower step since then.
    async fn may_slow_down(&self, step: Duration, since: Instant) -> bool {
        let has_come = |has_quorum| since.elapsed() >= self.turn(step, has_quorum);
        // The status would not do: followers also hear a leader that has no quorum.
        has_come(true)
            || has_come(false) && matches!(self.read_index().await, Err(ReadError::Unavailable(_)))
    }

    /// The members that this one exchanges the log with.
    fn partners(&self) -> Vec<MemberStatus> {
        let me = self.0.config.me.id;
        let mut members = self.0.status.read(|status| status.members.clone());
        let votes = members.iter().any(|one| one.id == me && one.voter);
        members.retain(|one| one.id != me && (votes || one.voter));
        members
    }

    /// Asks the slow members many times. Returns `true` if they answer, and still need this step.
    async fn stays_slow(&self, others: &[MemberStatus], step: Duration) -> bool {
        let (known, now) = (self.0.samples.fastest(SAMPLES), self.0.config.timings.heartbeat);
        let is_slow = |one: &&MemberStatus| {
            known.get(&one.id).is_some_and(|sample| step_for(sample.took, one.voter) > now)
        };
        let slow: Vec<&MemberStatus> = others.iter().filter(is_slow).collect();
        let bursts: Vec<_> = slow.iter().copied().map(|member| self.burst(member)).collect();
        let (answered, stall) = tokio::join!(join_all(bursts), measure_longest_stall());
        answered.contains(&true)
            && self.better_heartbeat(others) == Some(step)
            && !self.is_tolerable_stall(&slow, stall).await
    }

    /// Returns `true` if stalls explain the round trip to each slow member, and there is a quorum.
    async fn is_tolerable_stall(&self, slow: &[&MemberStatus], local_stall: Duration) -> bool {
        let fastest = self.0.samples.fastest(1);
        let is_explained = slow
            .iter()
            .filter_map(|member| fastest.get(&member.id))
            .all(|sample| local_stall + sample.stall >= sample.took);
        is_explained && self.read_index().await.is_ok()
    }

    /// Keeps the fastest answer of a burst, and returns `true` if enough answers came.
    async fn burst(&self, member: &MemberStatus) -> bool {
        let begun = Instant::now();
        let ask = |number: u32| async move {
            sleep_until(begun + BURST_EVERY * number).await;
            self.sample(member).await
        };
        let answers = join_all((0..BURST).map(ask)).await;
        let answers: Vec<Sample> = answers.into_iter().flatten().collect();
        if let Some(fastest) = answers.iter().min_by_key(|one| one.took) {
            self.0.samples.add(member.id, *fastest);
        }
        answers.len() >= SAMPLES
    }

    async fn measure(&self, member: &MemberStatus) -> Option<()> {
        let sample = self.sample(member).await?;
        self.0.samples.add(member.id, sample);
        Some(())
    }

    async fn sample(&self, member: &MemberStatus) -> Option<Sample> {
        let (link, sent) = (&self.0.link, Instant::now());
        let peer = PeerAddress { id: member.id, address: member.address.clone() };
        let answer = link.ask(&peer, IDENTIFY, Bytes::new(), EVERY).await.ok()?;
        let took = sent.elapsed();
        let reply = decode::<IdentifyReply>("identity", &answer).ok()?;
        let own = link.clocks.own().before(took / 2).0;
        let ahead_ms =
            reply.clock_ms.and_then(|shown| (i128::from(own) - i128::from(shown)).try_into().ok());
        Some(Sample { at: Instant::now(), took, ahead_ms, stall: ms(reply.stall_ms) })
    }

    fn better_heartbeat(&self, others: &[MemberStatus]) -> Option<Duration> {
        let shortest = self.0.config.shortest_heartbeat.filter(|_| self.raft().is_ok())?;
        let known = self.0.samples.fastest(SAMPLES);
        let trip = |one: &MemberStatus| (one.voter, known.get(&one.id).map(|sample| sample.took));
        let members: Vec<_> = others.iter().map(trip).collect();
        better(shortest, self.0.config.timings.heartbeat, &members)
    }

    async fn change_pace(&self, heartbeat: Duration) {
        if self.0.renewal.is_cancelled() {
            return;
        }
        let text = format!("{}\n", heartbeat.as_millis());
        if let Err(error) = self.0.config.storage.replace_beside(FILE, text.into()).await {
            return tracing::debug!(%error, "cannot save new raft timeouts; keeping the current ones");
        }
        let slowest = self.pace().round_trips.into_values().max().unwrap_or_default();
        tracing::warn!(
            group = self.0.label,
            ?slowest,
            ?heartbeat,
            "restarting raft with timeouts adjusted to the latency between agents"
        );
        self.0.renewal.cancel();
    }
}

#[cfg(test)]
mod tests;
