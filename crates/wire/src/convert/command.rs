//! Commands: one alternative each, in the order of the core's enumeration.

use holdfast_core::access::Ask;
use holdfast_core::call::HookTest;
use holdfast_core::command::{Command, Entry};
use holdfast_core::id::IncidentId;
use holdfast_core::incident::{ChangeReport, NewIncident};
use holdfast_core::membership::MembershipChange;
use holdfast_core::observation::{Report, Target};
use holdfast_core::overrides::Order;
use holdfast_core::patch::{Splice, ZonePatch};
use holdfast_core::spec::{Endpoint, Service, SettingsChange, Zone};
use holdfast_core::update::ZoneUpdate;
use holdfast_core::{AgentId, BootId, Epoch, OverrideId, Timestamp};

use super::primitive::{
    from_list, from_ms, from_request_id_bytes, list, ms, optional, parse, request_id_bytes,
    required,
};
use super::{Convert, call, outbox, tsig};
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
        pb::Command { command: Some(to_kind(self)) }
    }

    fn from_proto(proto: pb::Command) -> Result<Self, DecodeError> {
        from_kind(proto.command.ok_or_else(|| DecodeError::missing(""))?)
    }
}

/// The message of a command.
#[expect(clippy::too_many_lines, reason = "one alternative each: the compiler finds a missing one")]
fn to_kind(command: &Command) -> Kind {
    match command {
        Command::ApplyZone { zone, if_revision } => Kind::ApplyZone(pb::ApplyZone {
            zone: Some(zone.to_proto()),
            if_revision: *if_revision,
        }),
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
        Command::Attest(attestation) => Kind::Attest(attestation.to_proto()),
        Command::CheckRight(Ask { verb, on }) => {
            Kind::CheckRight(pb::CheckRight { verb: verb.to_string(), on: on.clone() })
        }
        Command::ApplyResource { resource, if_revision } => {
            Kind::ApplyResource(pb::ApplyResource {
                resource: Some(resource.to_proto()),
                if_revision: *if_revision,
            })
        }
        Command::DeleteResource { key, if_revision } => Kind::DeleteResource(pb::DeleteResource {
            key: Some(key.to_proto()),
            if_revision: *if_revision,
        }),
        Command::ApplyTsigKey { name, key, replace } => Kind::ApplyTsigKey(pb::ApplyTsigKey {
            key: Some(tsig::to_proto((name, key))),
            replace: *replace,
        }),
        Command::RemoveTsigKey { name } => {
            Kind::RemoveTsigKey(pb::RemoveTsigKey { name: name.to_string() })
        }
        Command::DeleteZone { name } => Kind::DeleteZone(pb::DeleteZone { name: name.to_string() }),
        Command::UpdateZone(update) => Kind::UpdateZone(update.to_proto()),
        Command::ChangeSigning { zone, change } => Kind::ChangeSigning(pb::ChangeSigning {
            zone: zone.to_string(),
            change: Some(change.to_proto()),
        }),
        Command::ApplyService { service, if_revision } => Kind::ApplyService(pb::ApplyService {
            service: Some(service.to_proto()),
            if_revision: *if_revision,
        }),
        Command::DeleteService { id, if_revision } => {
            Kind::DeleteService(pb::DeleteService { id: id.to_string(), if_revision: *if_revision })
        }
        Command::RegisterEndpoint { service, pool, endpoint } => {
            Kind::RegisterEndpoint(pb::RegisterEndpoint {
                service: service.to_string(),
                pool: pool.to_string(),
                endpoint: Some(endpoint.to_proto()),
            })
        }
        Command::DeregisterEndpoint { service, endpoint } => {
            Kind::DeregisterEndpoint(pb::DeregisterEndpoint {
                service: service.to_string(),
                endpoint: endpoint.to_string(),
            })
        }
        Command::SetOverride { service, order, reason, lasting, ticket } => {
            Kind::SetOverride(pb::SetOverride {
                service: service.to_string(),
                order: Some(order.to_proto()),
                reason: reason.clone(),
                lasting_ms: ms(*lasting),
                ticket: ticket.clone(),
            })
        }
        Command::ClearOverride { id, reason } => {
            Kind::ClearOverride(pb::ClearOverride { id: id.0, reason: reason.clone() })
        }
        Command::Pause { reason, lasting } => {
            Kind::Pause(pb::Pause { reason: reason.clone(), lasting_ms: ms(*lasting) })
        }
        Command::Resume { reason } => Kind::Resume(pb::Resume { reason: reason.clone() }),
        Command::RecordObservations(report) => Kind::RecordObservations(report.to_proto()),
        Command::RecordHeartbeats { term, beats } => {
            let beat = |(target, reports): &(Target, bool)| pb::Beat {
                target: Some(target.to_proto()),
                reports: *reports,
            };
            let beats = beats.iter().map(beat).collect();
            Kind::RecordHeartbeats(pb::RecordHeartbeats { term: *term, beats })
        }
        Command::RecordConvergence { term, service, convergence } => {
            Kind::RecordConvergence(pb::RecordConvergence {
                term: *term,
                service: service.to_string(),
                convergence: Some(convergence.to_proto()),
            })
        }
        Command::RecordZoneCopy { term, zone, declared, fetched } => {
            let (term, declared) = (*term, *declared);
            let (zone, fetched) = (zone.to_string(), Some(fetched.to_proto()));
            Kind::RecordZoneCopy(pb::RecordZoneCopy { term, zone, fetched, declared })
        }
        Command::RecordZoneSource { term, zone, declared, problem } => {
            Kind::RecordZoneSource(pb::RecordZoneSource {
                term: *term,
                zone: zone.to_string(),
                problem: problem.clone(),
                declared: *declared,
            })
        }
        Command::SilenceObserver { term, agent, boot } => {
            Kind::SilenceObserver(pb::SilenceObserver { term: *term, agent: agent.0, boot: boot.0 })
        }
        Command::AdmitAgent { id, name, region, observer } => Kind::AdmitAgent(pb::AdmitAgent {
            id: id.0,
            name: name.to_string(),
            region: region.to_string(),
            observer: *observer,
        }),
        Command::RemoveAgent { id } => Kind::RemoveAgent(pb::RemoveAgent { id: id.0 }),
        Command::RequestMembership(change) => Kind::RequestMembership(change.to_proto()),
        Command::BeginTerm { term, leader } => {
            Kind::BeginTerm(pb::BeginTerm { term: *term, leader: leader.0 })
        }
        Command::AcknowledgeWithdrawals { agent, grants } => {
            let (agent, grants) = (agent.0, list(grants));
            Kind::AcknowledgeWithdrawals(pb::AcknowledgeWithdrawals { agent, grants })
        }
        Command::ExpireLeases { grants } => {
            Kind::ExpireLeases(pb::ExpireLeases { grants: list(grants) })
        }
        Command::ReleaseAuthorization { service, endpoint, epoch } => {
            let (service, endpoint, epoch) = (service.to_string(), endpoint.to_string(), epoch.0);
            Kind::ReleaseAuthorization(pb::ReleaseAuthorization { service, endpoint, epoch })
        }
        Command::ChangeRetention { change, reason } => {
            Kind::ChangeRetention(super::retention::change(change, reason))
        }
        Command::ReportRetention(report) => Kind::ReportRetention(report.to_proto()),
        Command::ChangeCredentials(change) => Kind::ChangeCredentials(change.to_proto()),
        Command::ChangeDrill(change) => Kind::ChangeDrill(change.to_proto()),
        Command::ChangeSealing(change) => Kind::ChangeSealing(change.to_proto()),
        Command::ChangeAccess(change) => Kind::ChangeAccess(change.to_proto()),
        Command::ChangeRegion(change) => Kind::ChangeRegion(change.to_proto()),
        Command::MoveZone(step) => Kind::MoveZone(step.to_proto()),
        Command::ReportBackup { agent, report } => {
            Kind::ReportBackup(super::backups::report(*agent, report))
        }
        Command::RecordDrillSight { run, sight } => Kind::RecordDrillSight(pb::RecordDrillSight {
            run: *run,
            sight: Some(sight.to_proto()),
        }),
        Command::ChangeSettings(settings) => Kind::ChangeSettings(settings.to_proto()),
        Command::AdvanceTime => Kind::AdvanceTime(pb::AdvanceTime {}),
        Command::ReplaySpool(replay) => Kind::ReplaySpool(replay.to_proto()),
        Command::KeepWatch => Kind::KeepWatch(pb::KeepWatch {}),
        Command::Inherit(heritage) => Kind::Inherit(heritage.to_proto()),
        Command::StartRun(request) => Kind::StartRun(request.to_proto()),
        Command::ChangeRun { id, change, reason, override_rules } => {
            Kind::ChangeRun(super::run::change(*id, *change, reason, override_rules))
        }
        Command::ReportHeadroom { service, pool, percent } => {
            Kind::ReportHeadroom(super::run::report(service, pool, *percent))
        }
        Command::RecordSeen { run, seen } => Kind::RecordSeen(super::run::seen(*run, seen)),
        Command::ChangeCall { agent, id, change } => {
            Kind::ChangeCall(call::change(*agent, *id, change))
        }
        Command::TestHook(test) => Kind::TestHook(test.to_proto()),
        Command::RaiseLogicVersion { version } => {
            Kind::RaiseLogicVersion(pb::RaiseLogicVersion { version: *version })
        }
        Command::RecoverGroup { generation, survivor, left_out, reason } => {
            Kind::RecoverGroup(recovery(*generation, *survivor, left_out, reason))
        }
        Command::AcknowledgeAlert { key, comment, withdraw } => {
            let (key, comment) = (key.to_string(), comment.clone());
            Kind::AcknowledgeAlert(pb::AcknowledgeAlert { key, comment, withdraw: *withdraw })
        }
        Command::RecordAddresses { agent, lookups } => {
            Kind::RecordAddresses(pb::RecordAddresses { agent: agent.0, lookups: list(lookups) })
        }
        Command::DeclareRoles { agent, roles } => {
            Kind::DeclareRoles(pb::DeclareRoles { agent: agent.0, roles: Some(roles.to_proto()) })
        }
        Command::ReportConditions { agent, reported } => {
            let reported = Some(reported.to_proto());
            Kind::ReportConditions(pb::ReportConditions { agent: agent.0, reported })
        }
        Command::ChangeOutbox { to, change } => Kind::ChangeOutbox(outbox::change(to, change)),
        Command::RecordPlan { term, key, plan } => {
            let (key, plan) = (Some(key.to_proto()), Some(plan.to_proto()));
            Kind::RecordPlan(pb::RecordPlan { term: *term, key, plan })
        }
        Command::OpenIncident(new) => Kind::OpenIncident(new.to_proto()),
        Command::ChangeIncident { id, change } => {
            let change = Some(change.to_proto());
            Kind::ChangeIncident(pb::ChangeIncident { id: id.0, change })
        }
        Command::ReportChange(report) => Kind::ReportChange(report.to_proto()),
        Command::RecordEvents { slo, term, slices } => {
            let (slo, term, slices) = (slo.to_string(), *term, list(slices));
            Kind::RecordEvents(pb::RecordEvents { slo, term, slices })
        }
        Command::ReportAlerts { alerts } => {
            Kind::ReportAlerts(pb::ReportAlerts { alerts: list(alerts) })
        }
        Command::SetPause { part, reason, ticket, lasting } => Kind::SetPause(pb::SetPause {
            part: part.as_ref().map(Convert::to_proto),
            reason: reason.clone(),
            ticket: ticket.clone(),
            lasting_ms: ms(*lasting),
        }),
        Command::Steer { service, request, reason, overriding } => Kind::Steer(pb::Steer {
            service: service.to_string(),
            request: Some(request.to_proto()),
            reason: reason.clone(),
            overriding: overriding.iter().map(ToString::to_string).collect(),
        }),
        Command::EndPause { part, reason } => {
            Kind::EndPause(pb::EndPause { part: Some(part.to_proto()), reason: reason.clone() })
        }
    }
}

impl Convert for Splice {
    type Proto = pb::Splice;

    fn to_proto(&self) -> pb::Splice {
        pb::Splice { at: self.at, gone: self.gone, come: list(&self.come) }
    }

    fn from_proto(proto: pb::Splice) -> Result<Self, DecodeError> {
        let pb::Splice { at, gone, come } = proto;
        Ok(Self { at, gone, come: from_list("come", come)? })
    }
}

fn recovery(
    generation: u64,
    survivor: AgentId,
    left_out: &[AgentId],
    reason: &str,
) -> pb::RecoverGroup {
    let left_out = left_out.iter().map(|id| id.0).collect();
    pb::RecoverGroup { generation, survivor: survivor.0, left_out, reason: reason.to_owned() }
}

fn from_kind(kind: Kind) -> Result<Command, DecodeError> {
    let label = label(&kind);
    decode(kind).map_err(|e| e.within(label))
}

#[expect(clippy::too_many_lines, reason = "one alternative each: the compiler finds a missing one")]
fn decode(kind: Kind) -> Result<Command, DecodeError> {
    match kind {
        Kind::ApplyZone(proto) => {
            let zone: Zone = required("zone", proto.zone)?;
            Ok(Command::ApplyZone { zone, if_revision: proto.if_revision })
        }
        Kind::PatchZone(proto) => {
            let (since, if_revision) = (proto.since, proto.if_revision);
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
        Kind::Attest(proto) => Convert::from_proto(proto).map(Command::Attest),
        Kind::CheckRight(pb::CheckRight { verb, on }) => {
            Ok(Command::CheckRight(Ask { verb: parse("verb", &verb)?, on }))
        }
        Kind::ApplyResource(pb::ApplyResource { resource, if_revision }) => {
            Ok(Command::ApplyResource { resource: required("resource", resource)?, if_revision })
        }
        Kind::DeleteResource(pb::DeleteResource { key, if_revision }) => {
            Ok(Command::DeleteResource { key: required("key", key)?, if_revision })
        }
        Kind::ApplyTsigKey(proto) => {
            let key = proto.key.ok_or_else(|| DecodeError::missing("key"))?;
            let (name, key) = tsig::from_proto(key).map_err(|e| e.within("key"))?;
            Ok(Command::ApplyTsigKey { name, key, replace: proto.replace })
        }
        Kind::RemoveTsigKey(proto) => {
            Ok(Command::RemoveTsigKey { name: parse("name", &proto.name)? })
        }
        Kind::DeleteZone(proto) => Ok(Command::DeleteZone { name: parse("name", &proto.name)? }),
        Kind::UpdateZone(proto) => ZoneUpdate::from_proto(proto).map(Command::UpdateZone),
        Kind::ChangeSigning(proto) => {
            let change = required("change", proto.change)?;
            Ok(Command::ChangeSigning { zone: parse("zone", &proto.zone)?, change })
        }
        Kind::ApplyService(proto) => {
            let service: Service = required("service", proto.service)?;
            Ok(Command::ApplyService { service, if_revision: proto.if_revision })
        }
        Kind::DeleteService(proto) => {
            let id = parse("id", &proto.id)?;
            Ok(Command::DeleteService { id, if_revision: proto.if_revision })
        }
        Kind::RegisterEndpoint(proto) => {
            let endpoint: Endpoint = required("endpoint", proto.endpoint)?;
            let service = parse("service", &proto.service)?;
            Ok(Command::RegisterEndpoint { service, pool: parse("pool", &proto.pool)?, endpoint })
        }
        Kind::DeregisterEndpoint(proto) => Ok(Command::DeregisterEndpoint {
            service: parse("service", &proto.service)?,
            endpoint: parse("endpoint", &proto.endpoint)?,
        }),
        Kind::SetOverride(proto) => {
            let order: Order = required("order", proto.order)?;
            Ok(Command::SetOverride {
                service: parse("service", &proto.service)?,
                order,
                reason: proto.reason,
                lasting: from_ms(proto.lasting_ms),
                ticket: proto.ticket,
            })
        }
        Kind::ClearOverride(proto) => {
            Ok(Command::ClearOverride { id: OverrideId(proto.id), reason: proto.reason })
        }
        Kind::Pause(proto) => {
            Ok(Command::Pause { reason: proto.reason, lasting: from_ms(proto.lasting_ms) })
        }
        Kind::Resume(proto) => Ok(Command::Resume { reason: proto.reason }),
        Kind::RecordObservations(proto) => {
            Report::from_proto(proto).map(Command::RecordObservations)
        }
        Kind::RecordHeartbeats(proto) => {
            let beats =
                proto.beats.into_iter().map(|b| Ok((required("target", b.target)?, b.reports)));
            let beats = beats.collect::<Result<Vec<(Target, bool)>, DecodeError>>()?;
            Ok(Command::RecordHeartbeats { term: proto.term, beats })
        }
        Kind::RecordConvergence(proto) => Ok(Command::RecordConvergence {
            term: proto.term,
            service: parse("service", &proto.service)?,
            convergence: required("convergence", proto.convergence)?,
        }),
        Kind::RecordZoneCopy(proto) => Ok(Command::RecordZoneCopy {
            term: proto.term,
            zone: parse("zone", &proto.zone)?,
            declared: proto.declared,
            fetched: required("fetched", proto.fetched)?,
        }),
        Kind::RecordZoneSource(proto) => Ok(Command::RecordZoneSource {
            term: proto.term,
            zone: parse("zone", &proto.zone)?,
            declared: proto.declared,
            problem: proto.problem,
        }),
        Kind::SilenceObserver(pb::SilenceObserver { term, agent, boot }) => {
            Ok(Command::SilenceObserver { term, agent: AgentId(agent), boot: BootId(boot) })
        }
        Kind::AdmitAgent(proto) => Ok(Command::AdmitAgent {
            id: AgentId(proto.id),
            name: parse("name", &proto.name)?,
            region: parse("region", &proto.region)?,
            observer: proto.observer,
        }),
        Kind::RemoveAgent(proto) => Ok(Command::RemoveAgent { id: AgentId(proto.id) }),
        Kind::RequestMembership(proto) => {
            MembershipChange::from_proto(proto).map(Command::RequestMembership)
        }
        Kind::BeginTerm(proto) => {
            Ok(Command::BeginTerm { term: proto.term, leader: AgentId(proto.leader) })
        }
        Kind::AcknowledgeWithdrawals(proto) => Ok(Command::AcknowledgeWithdrawals {
            agent: AgentId(proto.agent),
            grants: from_list("grants", proto.grants)?,
        }),
        Kind::ExpireLeases(proto) => {
            Ok(Command::ExpireLeases { grants: from_list("grants", proto.grants)? })
        }
        Kind::ReleaseAuthorization(proto) => Ok(Command::ReleaseAuthorization {
            service: parse("service", &proto.service)?,
            endpoint: parse("endpoint", &proto.endpoint)?,
            epoch: Epoch(proto.epoch),
        }),
        Kind::ChangeSettings(proto) => {
            SettingsChange::from_proto(proto).map(Command::ChangeSettings)
        }
        Kind::ChangeRetention(change) => super::retention_command(change),
        Kind::ReportRetention(report) => Convert::from_proto(report).map(Command::ReportRetention),
        Kind::ChangeCredentials(change) => {
            Convert::from_proto(change).map(Command::ChangeCredentials)
        }
        Kind::ChangeDrill(change) => Convert::from_proto(change).map(Command::ChangeDrill),
        Kind::ChangeSealing(change) => Convert::from_proto(change).map(Command::ChangeSealing),
        Kind::ChangeAccess(change) => Convert::from_proto(change).map(Command::ChangeAccess),
        Kind::RecordDrillSight(pb::RecordDrillSight { run, sight }) => {
            Ok(Command::RecordDrillSight { run, sight: required("sight", sight)? })
        }
        Kind::AdvanceTime(pb::AdvanceTime {}) => Ok(Command::AdvanceTime),
        Kind::ReplaySpool(proto) => Convert::from_proto(proto).map(Command::ReplaySpool),
        Kind::KeepWatch(pb::KeepWatch {}) => Ok(Command::KeepWatch),
        Kind::Inherit(heritage) => {
            Convert::from_proto(heritage).map(Box::new).map(Command::Inherit)
        }
        Kind::StartRun(proto) => Convert::from_proto(proto).map(Command::StartRun),
        Kind::ChangeRun(proto) => super::run::from_change(proto),
        Kind::ChangeRegion(change) => Convert::from_proto(change).map(Command::ChangeRegion),
        Kind::MoveZone(step) => Convert::from_proto(step).map(Command::MoveZone),
        Kind::ReportBackup(proto) => super::backups::from_report(proto),
        Kind::ReportHeadroom(proto) => super::run::from_report(&proto),
        Kind::RecordSeen(proto) => super::run::from_seen(&proto),
        Kind::ChangeCall(proto) => call::from_change(proto),
        Kind::TestHook(proto) => HookTest::from_proto(proto).map(Command::TestHook),
        Kind::RaiseLogicVersion(proto) => Ok(Command::RaiseLogicVersion { version: proto.version }),
        Kind::RecoverGroup(proto) => Ok(Command::RecoverGroup {
            generation: proto.generation,
            survivor: AgentId(proto.survivor),
            left_out: proto.left_out.into_iter().map(AgentId).collect(),
            reason: proto.reason,
        }),
        Kind::AcknowledgeAlert(pb::AcknowledgeAlert { key, comment, withdraw }) => {
            Ok(Command::AcknowledgeAlert { key: parse("key", &key)?, comment, withdraw })
        }
        Kind::RecordAddresses(pb::RecordAddresses { agent, lookups }) => {
            Ok(Command::RecordAddresses {
                agent: AgentId(agent),
                lookups: from_list("lookups", lookups)?,
            })
        }
        Kind::DeclareRoles(pb::DeclareRoles { agent, roles }) => {
            Ok(Command::DeclareRoles { agent: AgentId(agent), roles: required("roles", roles)? })
        }
        Kind::ReportConditions(pb::ReportConditions { agent, reported }) => {
            let reported = required("reported", reported)?;
            Ok(Command::ReportConditions { agent: AgentId(agent), reported })
        }
        Kind::ChangeOutbox(proto) => {
            let (to, change) = outbox::from_change(proto)?;
            Ok(Command::ChangeOutbox { to, change })
        }
        Kind::RecordPlan(pb::RecordPlan { term, key, plan }) => {
            let (key, plan) = (required("key", key)?, required("plan", plan)?);
            Ok(Command::RecordPlan { term, key, plan })
        }
        Kind::OpenIncident(proto) => NewIncident::from_proto(proto).map(Command::OpenIncident),
        Kind::ChangeIncident(proto) => {
            let (id, change) = (IncidentId(proto.id), required("change", proto.change)?);
            Ok(Command::ChangeIncident { id, change })
        }
        Kind::ReportChange(proto) => ChangeReport::from_proto(proto).map(Command::ReportChange),
        Kind::RecordEvents(pb::RecordEvents { slo, term, slices }) => {
            let (slo, slices) = (parse("slo", &slo)?, from_list("slices", slices)?);
            Ok(Command::RecordEvents { slo, term, slices })
        }
        Kind::ReportAlerts(pb::ReportAlerts { alerts }) => {
            Ok(Command::ReportAlerts { alerts: from_list("alerts", alerts)? })
        }
        Kind::SetPause(pb::SetPause { part, reason, ticket, lasting_ms }) => {
            let (part, lasting) = (optional("part", part)?, from_ms(lasting_ms));
            Ok(Command::SetPause { part, reason, ticket, lasting })
        }
        Kind::Steer(pb::Steer { service, request, reason, overriding }) => Ok(Command::Steer {
            service: parse("service", &service)?,
            request: required("request", request)?,
            reason,
            overriding: super::primitive::parse_each("overriding", &overriding)?,
        }),
        Kind::EndPause(pb::EndPause { part, reason }) => {
            Ok(Command::EndPause { part: required("part", part)?, reason })
        }
    }
}

#[expect(clippy::too_many_lines, reason = "one alternative each")]
fn label(kind: &Kind) -> &'static str {
    match kind {
        Kind::ApplyZone(_) => "apply_zone",
        Kind::PatchZone(_) => "patch_zone",
        Kind::DeleteZone(_) => "delete_zone",
        Kind::Attest(_) => "attest",
        Kind::CheckRight(_) => "check_right",
        Kind::Noted(_) => "noted",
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
        Kind::RecordObservations(_) => "record_observations",
        Kind::RecordHeartbeats(_) => "record_heartbeats",
        Kind::RecordConvergence(_) => "record_convergence",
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
        Kind::KeepWatch(_) => "keep_watch",
        Kind::Inherit(_) => "inherit",
        Kind::StartRun(_) => "start_run",
        Kind::ChangeRun(_) => "change_run",
        Kind::ReportBackup(_) => "report_backup",
        Kind::ReportHeadroom(_) => "report_headroom",
        Kind::RecordSeen(_) => "record_seen",
        Kind::ReplaySpool(_) => "replay_spool",
        Kind::ChangeCall(_) => "change_call",
        Kind::TestHook(_) => "test_hook",
        Kind::RaiseLogicVersion(_) => "raise_logic_version",
        Kind::RecoverGroup(_) => "recover_group",
        Kind::AcknowledgeAlert(_) => "acknowledge_alert",
        Kind::RecordAddresses(_) => "record_addresses",
        Kind::DeclareRoles(_) => "declare_roles",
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
