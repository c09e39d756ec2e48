//! Self-checks: each agent detects local faults and reports them to the group.
//!
//! ```text
//! certificate, clock, audit store, disk ─▶ Health ─▶ ReportConditions ─▶ alerts
//!                  ▲                                       │
//!                  └── the group's time tells the clock's ─┘
//! ```
//!
//! A report names all active faults, so a repetition repairs a lost one. An agent reports after its
//! start, after each change, and at least every [`REPEAT_EVERY`]. The first report after a start
//! ends no alert, because some faults take a while to show.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_ops::alert::{AgentCondition, AgentConditions, AgentTrouble, AlertKey, Severity};
use holdfast_state::{Actor, ActorKind, Command, Rejection};
use holdfast_types::logic_version::{
    ATTESTATIONS, CROSS_GROUP_STATE, MANAGED_CREDENTIALS, PROVIDER_DELIVERY, QUORUM_ALERTS,
    SEALING_KEY_ROTATION,
};
use holdfast_types::seam::Clock;
use holdfast_types::{AgentId, AgentName, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::access::keyring::KeySourceStatus;
use crate::cluster::quorum_margin::lacks_spare_voter;
use crate::context::disk_space::Disk;
use crate::context::tasks::Tasks;
use crate::telemetry::node_status::AgentFacts;

/// Pause between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(15);
/// Pause between two looks at the quorum while its alert fires.
const QUORUM_EVERY: Duration = Duration::from_secs(1);
/// Longest time without a report.
const REPEAT_EVERY: Duration = Duration::from_secs(600);
/// Longest wait for the group's time after a report.
const PATIENCE: Duration = Duration::from_secs(10);

const DAY: Duration = Duration::from_secs(86_400);
/// Days before the end of a certificate from which its alert has each severity.
const CERTIFICATE_STAGES: [(u32, Severity); 4] =
    [(1, Severity::Critical), (7, Severity::Error), (14, Severity::Warning), (30, Severity::Info)];
/// The same before logic version 14. The check of plans goes by the severity, so all agents change at once.
const EARLIER_STAGES: [(u32, Severity); 2] = [(3, Severity::Error), (14, Severity::Warning)];
/// Largest difference between an agent's clock and the group's time that is no trouble.
///
/// The group's time may differ from all clocks for a while, but seldom by as much.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(30);

/// Health of an agent, as it sees itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Health {
    /// Severity of the certificate's end, if that is near.
    certificate: Option<Severity>,
    /// The audit store takes no records, or lacks some that no peer gives.
    audit_halted: bool,
    /// The audit store was found altered a short while ago.
    audit_altered: bool,
    /// The disk has little room.
    disk_full: bool,
    /// The disk takes no data.
    disk_hangs: bool,
    /// A source of sealing keys fails, or lacks a key that is in use.
    keys_fail: bool,
    /// This agent leads, and the voters that acknowledge have none to spare.
    quorum_at_risk: bool,
    /// This agent's region has a group, with whose quorum it has no contact.
    region_lost: bool,
    /// This agent leads, and cannot keep a DNS provider in sync.
    provider_lags: bool,
}

/// Samples local health, except for clock skew, which only a report reveals.
type HealthSampler = dyn Fn() -> Health + Send + Sync;

/// The task that reports this agent's local faults.
#[derive(Clone)]
struct SelfChecks {
    agent: AgentId,
    name: AgentName,
    group: Group,
    clock: Arc<dyn Clock>,
    look: Arc<HealthSampler>,
    /// Number of the last report, which also grows while the task is begun again.
    sequence: Arc<AtomicU64>,
}

/// Begins to report the troubles of this agent.
pub(crate) fn begin(
    tasks: &Tasks,
    facts: &AgentFacts,
    keyring: KeySourceStatus,
    clock: Arc<dyn Clock>,
) {
    let node = &facts.config().node;
    let (found, now) = (facts.clone(), clock.clone());
    let troubles = SelfChecks {
        agent: node.id,
        name: node.name.clone(),
        group: facts.group().clone(),
        clock,
        look: Arc::new(move || {
            let is_known = found.group().logic_version() >= SEALING_KEY_ROTATION;
            Health { keys_fail: is_known && keyring.holds(), ..look(&found, now.now()) }
        }),
        sequence: Arc::default(),
    };
    let token = tasks.cancel_token();
    tasks.supervise("troubles", move || troubles.clone().run(token.clone()));
}

fn look(facts: &AgentFacts, now: Timestamp) -> Health {
    let group = facts.group();
    let disk_hangs = group.disk_hangs();
    let view = group.view().current();
    let fires = quorum_alert_fires(group);
    let status = group.status().current();
    Health {
        certificate: facts
            .certificate_expires()
            .and_then(|ends| severity_of_end(ends.since(now), group.logic_version())),
        audit_halted: facts.audit_halted() || facts.replicas().has_lasting_hole(),
        audit_altered: group.logic_version() >= ATTESTATIONS
            && crate::audit::scrub::latest(&facts.replicas().audit, now).is_some(),
        // A disk that hangs could also hold up this question.
        disk_full: !disk_hangs && facts.disk().and_then(Disk::problem).is_some(),
        disk_hangs,
        keys_fail: false,
        quorum_at_risk: group.logic_version() >= QUORUM_ALERTS
            && lacks_spare_voter(&status, &view.agents, fires),
        region_lost: group.logic_version() >= CROSS_GROUP_STATE
            && !group.id().is_regional()
            && facts.region().lacks_quorum(),
        provider_lags: group.logic_version() < PROVIDER_DELIVERY && facts.providers().is_lagging(),
    }
}

fn severity_of_end(left: Duration, logic_version: u32) -> Option<Severity> {
    let is_new = logic_version >= MANAGED_CREDENTIALS;
    let stages: &[(u32, Severity)] = if is_new { &CERTIFICATE_STAGES } else { &EARLIER_STAGES };
    stages.iter().find(|(days, _)| left < DAY * *days).map(|(_, severity)| *severity)
}

fn quorum_alert_fires(group: &Group) -> bool {
    let key = AlertKey::new(AgentTrouble::Quorum.family().label(), "cluster");
    let view = group.view().current();
    view.alerts.get(&key).is_some_and(|alert| alert.is_firing())
}

impl Health {
    /// Returns the conditions that hold, given how far the clock is off.
    fn conditions(self, clock_off: Duration) -> Vec<AgentCondition> {
        let all = [
            (AgentTrouble::Certificate, self.certificate),
            (AgentTrouble::Clock, (clock_off > CLOCK_TOLERANCE).then_some(Severity::Warning)),
            (AgentTrouble::AuditStore, self.audit_halted.then_some(Severity::Error)),
            (AgentTrouble::Disk, self.disk_full.then_some(Severity::Warning)),
            (AgentTrouble::DiskHangs, self.disk_hangs.then_some(Severity::Error)),
            (AgentTrouble::Quorum, self.quorum_at_risk.then_some(Severity::Error)),
            (AgentTrouble::AuditAltered, self.audit_altered.then_some(Severity::Error)),
            (AgentTrouble::SealingKeys, self.keys_fail.then_some(Severity::Error)),
            (AgentTrouble::RegionQuorum, self.region_lost.then_some(Severity::Critical)),
            (AgentTrouble::DnsProvider, self.provider_lags.then_some(Severity::Error)),
        ];
        let holding = all.into_iter().filter_map(|(trouble, severity)| {
            severity.map(|severity| AgentCondition { trouble, severity })
        });
        holding.collect()
    }
}

impl SelfChecks {
    /// Reports until cancelled.
    async fn run(self, cancel: CancellationToken) {
        cancel.run_until_cancelled(self.keep_reporting()).await;
    }

    async fn keep_reporting(&self) {
        let mut reported: Option<(Vec<AgentCondition>, Instant)> = None;
        let (mut clock_off, mut last) = (Duration::ZERO, Health::default());
        loop {
            let health = (self.look)();
            // A new leader has not heard every voter yet, so one look begins no alert.
            let quorum_at_risk =
                health.quorum_at_risk && (last.quorum_at_risk || quorum_alert_fires(&self.group));
            // Neither does an election in the region.
            let region_lost = health.region_lost && last.region_lost;
            last = health;
            let found = Health { quorum_at_risk, region_lost, ..health }.conditions(clock_off);
            let due = match &reported {
                None => self.with_known(found).await,
                Some((known, at)) if *known == found && at.elapsed() < REPEAT_EVERY => None,
                Some(_) => Some(found),
            };
            if let Some(conditions) = due
                && let Some(off) = self.report(&conditions).await
            {
                clock_off = off;
                reported = Some((conditions, Instant::now()));
            }
            let _ = timeout(LOOK_EVERY, self.quorum_differs(quorum_at_risk)).await;
        }
    }

    /// Waits until the alert of the quorum fires, and this agent no longer sees what it found.
    ///
    /// The state raises that alert for a silent voter, and would end it with that voter's next
    /// report. So the leader has to say before then that the voter acknowledges nothing either.
    async fn quorum_differs(&self, found: bool) {
        loop {
            sleep(QUORUM_EVERY).await;
            if quorum_alert_fires(&self.group) && (self.look)().quorum_at_risk != found {
                return;
            }
        }
    }

    /// Adds what holds by this agent's last report, which may be from before its start.
    ///
    /// Returns `None` if the group does not answer.
    async fn with_known(&self, mut found: Vec<AgentCondition>) -> Option<Vec<AgentCondition>> {
        self.group.read_index().await.ok()?;
        let view = self.group.view().current();
        for trouble in AgentTrouble::ALL {
            let key = AlertKey::new(trouble.family().label(), self.name.as_str());
            let alert = view.alerts.get(&key).filter(|alert| alert.is_firing());
            if let Some(alert) = alert
                && found.iter().all(|one| one.trouble != trouble)
            {
                found.push(AgentCondition { trouble, severity: alert.severity });
            }
        }
        found.sort_by_key(|one| one.trouble);
        Some(found)
    }

    /// Reports what holds, and returns how far this agent's clock is off.
    ///
    /// Returns `None` if the group has not recorded the report.
    async fn report(&self, conditions: &[AgentCondition]) -> Option<Duration> {
        let reported = AgentConditions {
            boot: self.group.boot(),
            sequence: self.sequence.fetch_add(1, Ordering::Relaxed) + 1,
            conditions: conditions.to_vec(),
        };
        let command = Command::ReportConditions { agent: self.agent, reported };
        if command.needed_version() > self.group.logic_version() {
            return None;
        }
        let actor = Actor::new(ActorKind::Agent, self.name.to_string());
        let asked = self.clock.now();
        let outcome = self.group.propose(None, actor, command).await;
        let outcome = outcome.inspect_err(|error| {
            tracing::debug!(%error, "cannot report this agent's health yet");
        });
        let outcome = outcome.ok()?;
        match outcome.result {
            // The group has recorded a later report of this agent.
            Ok(_) | Err(Rejection::Superseded(_)) => {}
            Err(rejection) => {
                tracing::debug!(%rejection, "cannot record this agent's health yet");
                return None;
            }
        }
        let mut views = self.group.view();
        let applied = views.wait_for(|view| view.answers.index >= outcome.index);
        let stamped = timeout(PATIENCE, applied).await.ok()?.ok()?.answers.at;
        Some(outside(stamped, (asked, self.clock.now())))
    }
}

/// Returns how far a time lies outside a span.
fn outside(time: Timestamp, (begin, end): (Timestamp, Timestamp)) -> Duration {
    time.since(end).max(begin.since(time))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use holdfast_state::State;
    use holdfast_testkit::TestClock;

    use super::*;
    use crate::testing::led_group;

    /// A group that this agent leads under the newest rules, and which has admitted it.
    async fn group() -> Group {
        let group = led_group().await;
        let (name, region) = ("alone".parse().expect("valid"), "here".parse().expect("valid"));
        for command in [
            Command::RaiseLogicVersion { version: State::LOGIC_VERSION },
            Command::AdmitAgent { id: AgentId(1), name, region, observer: false },
        ] {
            let outcome = group.propose(None, Actor::system(), command).await.expect("decided");
            outcome.result.expect("possible");
        }
        let mut views = group.view();
        let admitted = views.wait_for(|view| view.agents.contains_key(&AgentId(1))).await;
        drop(admitted.expect("the group goes on"));
        group
    }

    fn troubles(group: &Group, ahead: Duration, look: Arc<HealthSampler>) -> SelfChecks {
        SelfChecks {
            agent: AgentId(1),
            name: "alone".parse().expect("valid"),
            group: group.clone(),
            clock: Arc::new(TestClock::ahead_of_system(ahead)),
            look,
            sequence: Arc::default(),
        }
    }

    /// Waits until an alert about this agent fires, or does not.
    async fn until(group: &Group, family: &str, fires: bool) {
        let key = AlertKey::new(family, "alone");
        let mut views = group.view();
        let is_so = views
            .wait_for(|view| view.alerts.get(&key).is_some_and(|alert| alert.is_firing()) == fires);
        let is_so = timeout(2 * LOOK_EVERY, is_so).await;
        drop(is_so.expect("it becomes so").expect("the group goes on"));
    }

    #[test]
    fn each_trouble_has_its_condition_and_a_healthy_agent_none() {
        let healthy = Health { certificate: severity_of_end(DAY * 30, 14), ..Health::default() };
        assert_eq!(healthy.conditions(CLOCK_TOLERANCE), []);
        let ends = |days: u32, rules| Health {
            certificate: severity_of_end(DAY * days, rules),
            ..healthy
        };
        let (warning, error) = (Severity::Warning, Severity::Error);
        for (found, trouble, severity) in [
            (ends(3, 13), AgentTrouble::Certificate, warning),
            (ends(0, 13), AgentTrouble::Certificate, error),
            (ends(29, 14), AgentTrouble::Certificate, Severity::Info),
            (ends(13, 14), AgentTrouble::Certificate, warning),
            (ends(6, 14), AgentTrouble::Certificate, error),
            (ends(0, 14), AgentTrouble::Certificate, Severity::Critical),
            (Health { audit_halted: true, ..healthy }, AgentTrouble::AuditStore, error),
            (Health { audit_altered: true, ..healthy }, AgentTrouble::AuditAltered, error),
            (Health { disk_full: true, ..healthy }, AgentTrouble::Disk, warning),
            (Health { quorum_at_risk: true, ..healthy }, AgentTrouble::Quorum, error),
            (Health { disk_hangs: true, ..healthy }, AgentTrouble::DiskHangs, error),
            (Health { keys_fail: true, ..healthy }, AgentTrouble::SealingKeys, error),
            (Health { provider_lags: true, ..healthy }, AgentTrouble::DnsProvider, error),
            (
                Health { region_lost: true, ..healthy },
                AgentTrouble::RegionQuorum,
                Severity::Critical,
            ),
        ] {
            let conditions = found.conditions(Duration::ZERO);
            assert_eq!(conditions, [AgentCondition { trouble, severity }]);
        }
        let off = healthy.conditions(CLOCK_TOLERANCE + Duration::from_secs(1));
        assert_eq!(off, [AgentCondition { trouble: AgentTrouble::Clock, severity: warning }]);
    }

    #[test]
    fn a_clock_is_off_by_what_no_delay_explains() {
        let span = (Timestamp(1_000), Timestamp(3_000));
        for (time, off) in [(400, 600), (1_000, 0), (2_000, 0), (3_000, 0), (3_700, 700)] {
            assert_eq!(outside(Timestamp(time), span), Duration::from_millis(off), "{time}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_without_a_spare_voter_raises_the_alert_of_the_cluster() {
        let group = group().await;
        let at_risk = Arc::new(AtomicBool::new(true));
        let seen = at_risk.clone();
        let look =
            move || Health { quorum_at_risk: seen.load(Ordering::Relaxed), ..Health::default() };
        tokio::spawn(
            troubles(&group, Duration::ZERO, Arc::new(look)).run(CancellationToken::new()),
        );
        let key = AlertKey::new("QuorumAtRisk", "cluster");
        for fires in [true, false] {
            at_risk.store(fires, Ordering::Relaxed);
            let mut views = group.view();
            let seen = views.wait_for(|view| {
                view.alerts.get(&key).is_some_and(|alert| alert.is_firing() == fires)
            });
            // A leader follows a firing alert closely.
            let within = if fires { 4 * LOOK_EVERY } else { 2 * QUORUM_EVERY };
            let view = timeout(within, seen).await.expect("in time").expect("it runs");
            assert_eq!(view.alerts.len(), 1, "the agent has no alert of its own");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_alert_follows_the_trouble_of_an_agent() {
        let group = group().await;
        let is_full = Arc::new(AtomicBool::new(true));
        let seen = is_full.clone();
        let look = move || Health { disk_full: seen.load(Ordering::Relaxed), ..Health::default() };
        let cancel = CancellationToken::new();
        let _guard = cancel.clone().drop_guard();
        tokio::spawn(troubles(&group, Duration::ZERO, Arc::new(look)).run(cancel));
        until(&group, "DiskFull", true).await;
        is_full.store(false, Ordering::Relaxed);
        until(&group, "DiskFull", false).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_trouble_that_shows_late_does_not_end_with_a_restart() {
        let group = group().await;
        let agent = troubles(&group, Duration::ZERO, Arc::new(Health::default));
        let condition = |trouble| AgentCondition { trouble, severity: Severity::Error };
        let [audit, hangs] = [AgentTrouble::AuditStore, AgentTrouble::DiskHangs].map(condition);
        agent.report(&[hangs]).await.expect("it is recorded");
        assert_eq!(agent.with_known(vec![audit]).await, Some(vec![audit, hangs]));
        assert_eq!(agent.with_known(vec![hangs]).await, Some(vec![hangs]));
        agent.report(&[]).await.expect("it is recorded");
        assert_eq!(agent.with_known(vec![audit]).await, Some(vec![audit]));
    }

    #[tokio::test(start_paused = true)]
    async fn an_agent_notices_by_its_report_that_its_clock_is_off() {
        let group = group().await;
        let healthy = Arc::new(Health::default);
        let hour = Duration::from_secs(3600);
        let right = troubles(&group, Duration::ZERO, healthy.clone()).report(&[]).await;
        assert!(right.expect("it is recorded") < CLOCK_TOLERANCE);
        let cancel = CancellationToken::new();
        let _guard = cancel.clone().drop_guard();
        let ahead = troubles(&group, hour, healthy);
        ahead.sequence.store(1, Ordering::Relaxed);
        tokio::spawn(ahead.run(cancel));
        until(&group, "ClockOff", true).await;
    }
}
