//! Names and categories of events.

use holdfast_failover::decision::{Basis, Cause};

use super::Event;

impl Event {
    /// Returns `true` if a failure or an override moved traffic away from a whole pool.
    pub fn is_pool_failover(&self) -> bool {
        let Self::SelectionChanged { from, to, cause, .. } = self else { return false };
        let mut pools = from.served.iter().map(|served| &served.pool);
        matches!(cause, Cause::Failed | Cause::Ordered)
            && from.basis != Basis::AllDown
            && to.basis != Basis::AllDown
            && (from.basis != Basis::Spill || from.active != to.active)
            && pools.any(|pool| to.served.iter().all(|served| served.pool != *pool))
    }

    /// Name of the event in queries, metrics and exports.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::ZoneApplied { .. } => "zone.applied",
            Self::ZoneDeleted { .. } => "zone.deleted",
            Self::ZoneUpdated { .. } => "zone.updated",
            Self::ResourceApplied { .. } => "resource.applied",
            Self::ResourceDeleted { .. } => "resource.deleted",
            Self::ChangeExplained { .. } => "change.explained",
            Self::ChangeConfirmed { .. } => "change.confirmed",
            Self::ChangeStays { .. } => "change.stays",
            Self::ApprovalChanged(request) => request.status.event_kind(),
            Self::DriftDetected(_) => "drift.detected",
            Self::DriftResolved { .. } => "drift.resolved",
            Self::TsigKeyApplied { .. } => "tsig_key.applied",
            Self::TsigKeyRemoved { .. } => "tsig_key.removed",
            Self::ZoneSigningChanged { .. } => "zone.signing_changed",
            Self::ZoneCopied { .. } => "zone.copied",
            Self::ZoneStale { .. } => "zone.stale",
            Self::ZoneFresh { .. } => "zone.fresh",
            Self::RetentionChanged { news, .. } => news.kind(),
            Self::AuditPruned(_) => "audit.pruned",
            Self::RecordPruned { .. } => "record.pruned",
            Self::DrillStarted { .. } => "drill.started",
            Self::Backup(news) => news.kind(),
            Self::Ownership(news) => news.kind(),
            Self::DrillSkipped { .. } => "drill.skipped",
            Self::DrillEnded(_) => "drill.ended",
            Self::CertificateRevoked(_) => "certificate.revoked",
            Self::ApiTokenChanged(change) => change.kind(),
            Self::SubjectRevoked { .. } => "subject.revoked",
            Self::SessionEnded { .. } => "session.ended",
            Self::JoinChanged { step, .. } => step.kind(),
            Self::DrillSigned { .. } => "drill.signed",
            Self::ServiceApplied { .. } => "service.applied",
            Self::ServiceDeleted => "service.deleted",
            Self::EndpointRegistered { .. } => "endpoint.registered",
            Self::EndpointDeregistered { .. } => "endpoint.deregistered",
            Self::VerdictChanged { .. } => "verdict.changed",
            Self::EjectionChanged { .. } => "ejection.changed",
            Self::CheckUnjudged { .. } => "check.unjudged",
            Self::CheckJudged { .. } => "check.judged",
            Self::SelectionChanged { .. } => "selection.changed",
            Self::AuthorizationChanged { .. } => "authorization.changed",
            Self::ReachChanged { .. } => "reach.changed",
            Self::Rerouted { held_by: None, .. } => "route.changed",
            Self::Rerouted { .. } => "route.blocked",
            Self::DecisionUnsettled => "decision.unsettled",
            Self::MoveBlocked { .. } => "move.blocked",
            Self::MoveWithheld { .. } => "move.withheld",
            Self::OverrideSet(_) => "override.set",
            Self::OverrideEnded { .. } => "override.ended",
            Self::AutomationPaused(_) => "automation.paused",
            Self::AutomationResumed { .. } => "automation.resumed",
            Self::AgentAdmitted { .. } => "agent.admitted",
            Self::AgentRemoved { .. } => "agent.removed",
            Self::ObserverSilenced { .. } => "observer.silenced",
            Self::ObserverHeard { .. } => "observer.heard",
            Self::ObserverCertified { .. } => "observer.certified",
            Self::TermBegan { .. } => "term.began",
            Self::SettingsChanged { .. } => "settings.changed",
            Self::LogicVersionRaised { .. } => "logic_version.raised",
            Self::MonitoringChanged { .. } => "monitoring.changed",
            Self::GroupRecovered { .. } => "group.recovered",
            Self::GroupRestored(_) => "group.restored",
            Self::CommandRefused { .. } => "command.refused",
            Self::MembershipRequested(_) => "membership.requested",
            Self::TtlChanged { .. } => "ttl.changed",
            Self::FailoverConverged(_) => "failover.converged",
            Self::AlertBegan { .. } => "alert.began",
            Self::AlertEnded { .. } => "alert.ended",
            Self::AlertAcknowledged { .. } => "alert.acknowledged",
            Self::NoticeDelivered { .. } => "notification.delivered",
            Self::NoticeRefused { .. } => "notification.refused",
            Self::NoticeDropped { .. } => "notification.dropped",
            Self::IncidentChanged { .. } => "incident.changed",
            Self::OutsideChangeBegan { .. } => "outside_change.began",
            Self::OutsideChangeEnded { .. } => "outside_change.ended",
            Self::PartPaused { .. } => "automation.part_paused",
            Self::PartResumed { .. } => "automation.part_resumed",
            Self::BreakglassUsed { .. } => "access.breakglass",
            Self::AccessChanged(request) => request.event_kind(),
            Self::LockdownBegan(_) => "access.lockdown_began",
            Self::LockdownEnded { .. } => "access.lockdown_ended",
            Self::SealingKeyUsed { .. } => "secret.key_used",
            Self::SecretsResealed { .. } => "secret.resealed",
            Self::SecretRead { .. } => "secret.read",
            Self::AuditAltered { .. } => "audit.altered",
            Self::ObjectiveRecorded { .. } => "objective.recorded",
            Self::RunStarted { .. } => "run.started",
            Self::RunStepChanged { .. } => "run.step_changed",
            Self::RunChanged { .. } => "run.changed",
            Self::Spooled { event, .. } => event.deed.kind(),
            Self::RunEnded(_) => "run.ended",
            Self::CallOpened { .. } => "hook.called",
            Self::CallEnded { .. } => "hook.ended",
            Self::Guided(change) => change.kind(),
        }
    }
}
