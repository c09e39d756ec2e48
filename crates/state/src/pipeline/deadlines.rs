//! Finds the next time at which the state changes without a command, feature by feature.

use core::time::Duration;

use holdfast_failover::delivery::ProviderFailure;
use holdfast_types::time::Timestamp;

use crate::State;
use crate::access::breakglass;

/// Delay of a deadline from which the group counts as having had no leader or no quorum.
pub(crate) const STANDSTILL: Duration = Duration::from_secs(2);

/// The next time at which the state has something due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deadline {
    /// Time of the deadline.
    pub at: Timestamp,
    /// Reason for the deadline.
    pub reason: &'static str,
}

/// A deadline that sorts by time, and then by kind.
pub(crate) type Timer = (Timestamp, TimerKind);

/// What is due. Of simultaneous deadlines, the first in this list gives the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerKind {
    Service,
    Override,
    Pause,
    UnconfirmedChange,
    ExpiryWarning,
    SilenceWarning,
    Run,
    PlanCheck,
    LostZone,
    BreakglassAlert,
    PauseReminder,
    Slo,
    Notification,
    Window,
    ExternalAlert,
    FailingReceiver,
    FailingProvider,
    Incident,
    FollowUp,
    Drill,
    BackupAlert,
    ZoneKey,
    Resource,
    HookCall,
    Lockdown,
    Approval,
    Credential,
    RegistrationLease,
    Sweep,
}

impl TimerKind {
    fn reason(self) -> &'static str {
        match self {
            Self::Service => "a delayed failover or TTL change is due",
            Self::Override => "an override expires",
            Self::Pause => "the pause expires",
            Self::UnconfirmedChange => "an unconfirmed change reaches its deadline",
            Self::ExpiryWarning => "an override is about to expire",
            Self::SilenceWarning => "a silence is about to expire",
            Self::Run => "a plan run continues",
            Self::PlanCheck => "plan readiness checks are due",
            Self::LostZone => "the rebuild period of a lost zone ends",
            Self::BreakglassAlert => "a breakglass alert expires",
            Self::PauseReminder => "a pause reminder is due",
            Self::Slo => "an SLO evaluation is due",
            Self::Notification => "an alert notification is due",
            Self::Window => "a maintenance window starts or ends",
            Self::ExternalAlert => "an external alert expires",
            Self::FailingReceiver => "a receiver keeps failing",
            Self::FailingProvider => "a DNS provider keeps failing",
            Self::Incident => "an incident misses a deadline",
            Self::FollowUp => "a follow-up is overdue",
            Self::Drill => "a drill continues",
            Self::BackupAlert => "a backup is overdue",
            Self::ZoneKey => "a DNSSEC key has propagated to all caches",
            Self::Resource => "a declaration ends",
            Self::HookCall => "a hook call is due",
            Self::Approval => "an approval request expires or is overdue",
            Self::Lockdown => "the lockdown ends",
            Self::Credential => "a token or revocation ends",
            Self::RegistrationLease => "a registration lease may expire",
            Self::Sweep => "a batched evaluation of services continues",
        }
    }
}

fn earliest(timers: &[(TimerKind, Option<Timestamp>)]) -> Option<Timer> {
    timers.iter().filter_map(|&(kind, at)| Some((at?, kind))).min()
}

impl State {
    /// Returns the next deadline, at which the leader proposes `AdvanceTime`.
    pub fn next_deadline(&self) -> Option<Deadline> {
        let timers = [
            self.failover_timer(),
            self.zone_timer(),
            self.resource_timer(),
            self.access_timer(),
            self.recovery_timer(),
            self.monitoring_due,
        ];
        let (at, kind) = timers.into_iter().flatten().min()?;
        Some(Deadline { at, reason: kind.reason() })
    }

    /// Computes monitoring's deadline as part of an entry, so that a panic here has the same log
    /// index on every replica. Stopped monitoring has no deadline.
    pub(crate) fn schedule_monitoring(&mut self) {
        self.monitoring_due = self.monitor(|monitor| monitor.monitoring_timer()).flatten();
    }

    fn failover_timer(&self) -> Option<Timer> {
        let service = self.index.due.iter().find(|(_, id)| !self.is_frozen(id));
        let pauses = self.data.pause.iter().chain(self.data.pauses.values());
        earliest(&[
            (TimerKind::Service, service.map(|(at, _)| *at)),
            (TimerKind::Override, self.index.orders.first().map(|(at, _)| at)),
            (TimerKind::Pause, pauses.map(|pause| pause.expires_at).min()),
            (TimerKind::RegistrationLease, self.data.leases.due),
            (TimerKind::Sweep, self.data.sweeps.first().map(|_| self.data.at)),
        ])
    }

    fn zone_timer(&self) -> Option<Timer> {
        let key = self.index.key_dues.iter().find(|(_, apex)| !self.is_frozen_name(apex));
        earliest(&[
            (TimerKind::LostZone, self.data.writers.incomplete.values().min().copied()),
            (TimerKind::ZoneKey, key.map(|(at, _)| *at)),
        ])
    }

    fn resource_timer(&self) -> Option<Timer> {
        earliest(&[
            (TimerKind::UnconfirmedChange, self.first_pending()),
            (TimerKind::Window, self.index.windows.next_turn()),
            (TimerKind::Resource, self.index.ends.first().map(|(at, _)| *at)),
        ])
    }

    fn access_timer(&self) -> Option<Timer> {
        earliest(&[
            (TimerKind::Lockdown, self.data.elevations.lockdown.as_ref().map(|it| it.expires_at)),
            (TimerKind::Approval, self.next_approval_due()),
            (TimerKind::Credential, self.data.credentials.due),
        ])
    }

    fn recovery_timer(&self) -> Option<Timer> {
        earliest(&[
            (TimerKind::Run, self.next_run_due()),
            (TimerKind::Run, self.next_trigger()),
            (TimerKind::PlanCheck, self.data.readiness.due),
            (TimerKind::Drill, self.next_drill_turn()),
            (TimerKind::HookCall, self.index.call_dues.first().map(|(at, _)| *at)),
        ])
    }

    fn monitoring_timer(&self) -> Option<Timer> {
        let (data, index) = (&*self.data, &*self.index);
        let providers = data.failing_providers.values().map(ProviderFailure::alert_time);
        earliest(&[
            (TimerKind::ExpiryWarning, self.next_warning()),
            (TimerKind::SilenceWarning, self.next_silence_warning()),
            (TimerKind::BreakglassAlert, breakglass::next_end(data)),
            (TimerKind::PauseReminder, self.next_reminder()),
            (TimerKind::Slo, index.objectives.next_due()),
            (TimerKind::Notification, index.groups.dues().next().map(|(at, _)| *at)),
            (TimerKind::ExternalAlert, index.alerts.first_expiring().map(|(at, _)| *at)),
            (TimerKind::FailingReceiver, data.outbox.next_confirmation()),
            (TimerKind::FailingProvider, providers.filter(|at| *at > data.at).min()),
            (TimerKind::Incident, self.next_missed_deadline()),
            (TimerKind::FollowUp, self.next_overdue()),
            (TimerKind::BackupAlert, data.backups.overdue_at().filter(|at| *at > data.at)),
        ])
    }
}
