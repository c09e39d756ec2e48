//! Log entries and their commands.

use holdfast_failover::observation::Target;
use holdfast_state::access::rbac::Ask;
use holdfast_state::log::command::{Command, Entry};
use holdfast_types::Timestamp;
use holdfast_types::zone::patch::{Splice, ZonePatch};

use super::Convert;
use super::mapping::{
    Inline, List, Millis, Narrow, Nested, OneofConversion, Raw, Required, Text, message, oneof,
};
use super::monitoring::outbox;
use super::primitive::{from_list, from_request_id_bytes, list, parse, request_id_bytes, required};
use super::recovery::hook_call;
use super::zones::tsig;
use crate::codec::ENTRY_FORMAT;
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;
use crate::pb::internal::v1::command::Command as Kind;

impl Convert for Entry {
    type Proto = pb::Entry;

    fn to_proto(&self) -> pb::Entry {
        pb::Entry {
            format: ENTRY_FORMAT,
            at_ms: self.at.0,
            request_id: request_id_bytes(self.request_id),
            digest: self.digest,
            actor: Some(self.actor.to_proto()),
            command: Some(self.command.to_proto()),
        }
    }

    fn from_proto(proto: pb::Entry) -> Result<Self, DecodeError> {
        Ok(Self {
            at: Timestamp(proto.at_ms),
            request_id: from_request_id_bytes(&proto.request_id)?,
            digest: proto.digest,
            actor: required("actor", proto.actor)?,
            command: required("command", proto.command)?,
        })
    }
}

impl Convert for Command {
    type Proto = pb::Command;

    fn to_proto(&self) -> pb::Command {
        pb::Command { command: Some(Kind::from_variant(self)) }
    }

    fn from_proto(proto: pb::Command) -> Result<Self, DecodeError> {
        let kind = proto.command.ok_or_else(|| DecodeError::missing(""))?;
        let label = label(&kind);
        kind.into_variant().map_err(|e| e.within(label))
    }
}

oneof!(Command => Kind {
    ApplyZone { zone: Required, if_revision } in pb::ApplyZone,
    ApplyResource { resource: Required, if_revision } in pb::ApplyResource,
    DeleteResource { key: Required, if_revision } in pb::DeleteResource,
    RemoveTsigKey { name: Text } in pb::RemoveTsigKey,
    DeleteZone { name: Text } in pb::DeleteZone,
    ChangeSigning { change: Required, zone: Text } in pb::ChangeSigning,
    ApplyService { service: Required, if_revision } in pb::ApplyService,
    DeleteService { id: Text, if_revision } in pb::DeleteService,
    RegisterEndpoint { endpoint: Required, service: Text, pool: Text } in pb::RegisterEndpoint,
    DeregisterEndpoint { service: Text, endpoint: Text } in pb::DeregisterEndpoint,
    RenewLease { lease: Text } in pb::RenewLease,
    SetOverride {
        order: Required,
        service: Text,
        reason,
        lasting as lasting_ms: Millis,
        ticket,
    } in pb::SetOverride,
    DecideApproval { id, decision: Nested, comment } in pb::DecideApproval,
    ReleaseResource { resource } in pb::ReleaseResource,
    SetSwitches { on: Vec<Text>, off: Vec<Text>, reason } in pb::SetSwitches,
    ClearOverride { id: Raw, reason } in pb::ClearOverride,
    Pause { reason, lasting as lasting_ms: Millis } in pb::Pause,
    Resume { reason } in pb::Resume,
    ResumeMonitoring { reason } in pb::ResumeMonitoring,
    RecordConvergence { term, service: Text, convergence: Required } in pb::RecordConvergence,
    RecordZoneCopy { term, zone: Text, declared, fetched: Required } in pb::RecordZoneCopy,
    RecordZoneSource { term, zone: Text, declared, problem } in pb::RecordZoneSource,
    SilenceObserver { term, agent: Raw, boot: Raw } in pb::SilenceObserver,
    AdmitAgent { id: Raw, name: Text, region: Text, observer } in pb::AdmitAgent,
    RemoveAgent { id: Raw } in pb::RemoveAgent,
    BeginTerm { term, leader: Raw } in pb::BeginTerm,
    AcknowledgeWithdrawals { agent: Raw, grants: List } in pb::AcknowledgeWithdrawals,
    ExpireLeases { grants: List } in pb::ExpireLeases,
    ReleaseAuthorization { service: Text, endpoint: Text, epoch: Raw } in pb::ReleaseAuthorization,
    RecordDrillSight { run, sight: Required } in pb::RecordDrillSight,
    AdvanceTime {} in pb::AdvanceTime,
    KeepWatch {} in pb::KeepWatch,
    RecordAcceptance {} in pb::RecordAcceptance,
    ChangeRun { id: Raw, change: Nested, reason, override_rules: Vec<Text> } in pb::ChangeRun,
    ReportHeadroom { percent: Narrow, service: Text, pool: Text } in pb::ReportHeadroom,
    RaiseLogicVersion { version } in pb::RaiseLogicVersion,
    RecoverGroup { generation, survivor: Raw, left_out: Vec<Raw>, reason } in pb::RecoverGroup,
    AcknowledgeAlert { key: Text, comment, withdraw } in pb::AcknowledgeAlert,
    RecordAddresses { agent: Raw, lookups: List } in pb::RecordAddresses,
    DeclareRoles { agent: Raw, roles: Required } in pb::DeclareRoles,
    DeclareDnsAddresses { agent: Raw, addresses: Vec<Text> } in pb::DeclareDnsAddresses,
    ReportConditions { agent: Raw, reported: Required } in pb::ReportConditions,
    RecordPlan { term, key: Required, plan: Required } in pb::RecordPlan,
    ChangeIncident { id: Raw, change: Required } in pb::ChangeIncident,
    RecordEvents { slo: Text, term, slices: List } in pb::RecordEvents,
    ReportAlerts { alerts: List } in pb::ReportAlerts,
    SetPause {
        part: Option<Nested>,
        reason,
        ticket,
        lasting as lasting_ms: Millis,
    } in pb::SetPause,
    Steer { service: Text, request: Required, reason, overriding: Vec<Text> } in pb::Steer,
    EndPause { part: Required, reason } in pb::EndPause,
    Attest(command: Inline),
    UpdateZone(command: Inline),
    RegisterLeased(command: Inline),
    RecordObservations(command: Inline),
    RequestMembership(command: Inline),
    ReportRetention(command: Inline),
    ChangeCredentials(command: Inline),
    ChangeDrill(command: Inline),
    ChangeSealing(command: Inline),
    ChangeAccess(command: Inline),
    ChangeRegion(command: Inline),
    MoveZone(command: Inline),
    ChangeSettings(command: Inline),
    ReplaySpool(command: Inline),
    Inherit(command: Box<Inline>),
    RecordDelivery(command: Box<Inline>),
    StartRun(command: Inline),
    TestHook(command: Inline),
    OpenIncident(command: Inline),
    ReportChange(command: Inline),
} encode {
    Command::PatchZone { patch, if_revision } => Kind::PatchZone(pb::PatchZone {
        since: patch.since,
        head: Some(patch.head.to_proto()),
        splices: list(&patch.splices),
        if_revision: *if_revision,
    }),
    Command::Noted { note, change } => Kind::Noted(Box::new(pb::Noted {
        note: Some(note.to_proto()),
        change: Some(Box::new(change.to_proto())),
    })),
    Command::SettleChange { id, keep } => {
        Kind::SettleChange(pb::SettleChange { id: request_id_bytes(Some(*id)), keep: *keep })
    }
    Command::CheckRight(Ask { verb, on }) => {
        Kind::CheckRight(pb::CheckRight { verb: verb.to_string(), on: on.clone() })
    }
    Command::ApplyTsigKey { name, key, replace } => Kind::ApplyTsigKey(pb::ApplyTsigKey {
        key: Some(tsig::to_proto((name, key))),
        replace: *replace,
    }),
    Command::RecordHeartbeats { term, beats } => {
        let beat = |(target, reports): &(Target, bool)| pb::Beat {
            target: Some(target.to_proto()),
            reports: *reports,
        };
        let beats = beats.iter().map(beat).collect();
        Kind::RecordHeartbeats(pb::RecordHeartbeats { term: *term, beats })
    }
    Command::ChangeRetention { change, reason } => {
        Kind::ChangeRetention(super::audit::retention::change(change, reason))
    }
    Command::ReportBackup { agent, report } => {
        Kind::ReportBackup(super::backup::schedule::report(*agent, report))
    }
    Command::RecordSeen { run, seen } => Kind::RecordSeen(super::recovery::plan_run::seen(*run, seen)),
    Command::ChangeGuardCall { service, endpoint, id, change } => {
        Kind::ChangeGuardCall(hook_call::encode_guard_call_change(service, endpoint, *id, change))
    }
    Command::ChangeCall { agent, id, change } => {
        Kind::ChangeCall(hook_call::change(*agent, *id, change))
    }
    Command::ChangeOutbox { to, change } => Kind::ChangeOutbox(outbox::change(to, change)),
} decode {
    Kind::PatchZone(proto) => {
        let since = proto.since;
        let if_revision = proto.if_revision;
        let head = required("head", proto.head)?;
        let splices = from_list("splices", proto.splices)?;
        Ok(Command::PatchZone { patch: ZonePatch { since, head, splices }, if_revision })
    }
    Kind::Noted(noted) => {
        let change = noted.change.ok_or_else(|| DecodeError::missing("change"))?;
        let change = Box::new(Command::from_proto(*change)?);
        Ok(Command::Noted { note: required("note", noted.note)?, change })
    }
    Kind::SettleChange(pb::SettleChange { id, keep }) => {
        let id = from_request_id_bytes(&id)?.ok_or_else(|| DecodeError::missing("id"))?;
        Ok(Command::SettleChange { id, keep })
    }
    Kind::CheckRight(pb::CheckRight { verb, on }) => {
        Ok(Command::CheckRight(Ask { verb: parse("verb", &verb)?, on }))
    }
    Kind::ApplyTsigKey(proto) => {
        let key = proto.key.ok_or_else(|| DecodeError::missing("key"))?;
        let (name, key) = tsig::from_proto(key).map_err(|e| e.within("key"))?;
        Ok(Command::ApplyTsigKey { name, key, replace: proto.replace })
    }
    Kind::RecordHeartbeats(proto) => {
        let beats =
            proto.beats.into_iter().map(|b| Ok((required("target", b.target)?, b.reports)));
        let beats = beats.collect::<Result<Vec<(Target, bool)>, DecodeError>>()?;
        Ok(Command::RecordHeartbeats { term: proto.term, beats })
    }
    Kind::ChangeRetention(change) => super::retention_command(change),
    Kind::ReportBackup(proto) => super::backup::schedule::from_report(proto),
    Kind::RecordSeen(proto) => super::recovery::plan_run::from_seen(&proto),
    Kind::ChangeGuardCall(proto) => hook_call::decode_guard_call_change(proto),
    Kind::ChangeCall(proto) => hook_call::from_change(proto),
    Kind::ChangeOutbox(proto) => {
        let (to, change) = outbox::from_change(proto)?;
        Ok(Command::ChangeOutbox { to, change })
    }
});

message!(Splice => pb::Splice { at, gone, come: List });

fn label(kind: &Kind) -> &'static str {
    match kind {
        Kind::ApplyZone(_) => "apply_zone",
        Kind::PatchZone(_) => "patch_zone",
        Kind::DeleteZone(_) => "delete_zone",
        Kind::Attest(_) => "attest",
        Kind::CheckRight(_) => "check_right",
        Kind::Noted(_) => "noted",
        Kind::DecideApproval(_) => "decide_approval",
        Kind::ReleaseResource(_) => "release_resource",
        Kind::SetSwitches(_) => "set_switches",
        Kind::SettleChange(_) => "settle_change",
        Kind::ApplyResource(_) => "apply_resource",
        Kind::DeleteResource(_) => "delete_resource",
        Kind::ApplyTsigKey(_) => "apply_tsig_key",
        Kind::RemoveTsigKey(_) => "remove_tsig_key",
        Kind::UpdateZone(_) => "update_zone",
        Kind::ChangeSigning(_) => "change_signing",
        Kind::ApplyService(_) => "apply_service",
        Kind::DeleteService(_) => "delete_service",
        Kind::RegisterEndpoint(_) => "register_endpoint",
        Kind::DeregisterEndpoint(_) => "deregister_endpoint",
        Kind::RegisterLeased(_) => "register_leased",
        Kind::RenewLease(_) => "renew_lease",
        Kind::RecordObservations(_) => "record_observations",
        Kind::RecordHeartbeats(_) => "record_heartbeats",
        Kind::RecordConvergence(_) => "record_convergence",
        Kind::RecordDelivery(_) => "record_delivery",
        Kind::RecordZoneCopy(_) => "record_zone_copy",
        Kind::RecordZoneSource(_) => "record_zone_source",
        Kind::SilenceObserver(_) => "silence_observer",
        Kind::SetOverride(_) => "set_override",
        Kind::ClearOverride(_) => "clear_override",
        Kind::Pause(_) => "pause",
        Kind::Resume(_) => "resume",
        Kind::AdmitAgent(_) => "admit_agent",
        Kind::RemoveAgent(_) => "remove_agent",
        Kind::RequestMembership(_) => "request_membership",
        Kind::BeginTerm(_) => "begin_term",
        Kind::AcknowledgeWithdrawals(_) => "acknowledge_withdrawals",
        Kind::ExpireLeases(_) => "expire_leases",
        Kind::ReleaseAuthorization(_) => "release_authorization",
        Kind::ChangeSettings(_) => "change_settings",
        Kind::AdvanceTime(_) => "advance_time",
        Kind::ResumeMonitoring(_) => "resume_monitoring",
        Kind::KeepWatch(_) => "keep_watch",
        Kind::RecordAcceptance(_) => "record_acceptance",
        Kind::Inherit(_) => "inherit",
        Kind::StartRun(_) => "start_run",
        Kind::ChangeRun(_) => "change_run",
        Kind::ReportBackup(_) => "report_backup",
        Kind::ReportHeadroom(_) => "report_headroom",
        Kind::RecordSeen(_) => "record_seen",
        Kind::ReplaySpool(_) => "replay_spool",
        Kind::ChangeCall(_) => "change_call",
        Kind::ChangeGuardCall(_) => "change_guard_call",
        Kind::TestHook(_) => "test_hook",
        Kind::RaiseLogicVersion(_) => "raise_logic_version",
        Kind::RecoverGroup(_) => "recover_group",
        Kind::AcknowledgeAlert(_) => "acknowledge_alert",
        Kind::RecordAddresses(_) => "record_addresses",
        Kind::DeclareRoles(_) => "declare_roles",
        Kind::DeclareDnsAddresses(_) => "declare_dns_addresses",
        Kind::ReportConditions(_) => "report_conditions",
        Kind::ChangeOutbox(_) => "change_outbox",
        Kind::RecordPlan(_) => "record_plan",
        Kind::ChangeRetention(_) => "change_retention",
        Kind::ReportRetention(_) => "report_retention",
        Kind::ChangeCredentials(_) => "change_credentials",
        Kind::ChangeDrill(_) => "change_drill",
        Kind::ChangeSealing(_) => "change_sealing",
        Kind::ChangeAccess(_) => "change_access",
        Kind::ChangeRegion(_) => "change_region",
        Kind::MoveZone(_) => "move_zone",
        Kind::RecordDrillSight(_) => "record_drill_sight",
        Kind::OpenIncident(_) => "open_incident",
        Kind::ChangeIncident(_) => "change_incident",
        Kind::ReportChange(_) => "report_change",
        Kind::ReportAlerts(_) => "report_alerts",
        Kind::RecordEvents(_) => "record_events",
        Kind::Steer(_) => "steer",
        Kind::SetPause(_) => "set_pause",
        Kind::EndPause(_) => "end_pause",
    }
}
