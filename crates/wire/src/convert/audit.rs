//! The audit chain: heads, records, and the facts that they hold.

use holdfast_core::audit::{Content, Hash, Head, Record};
use holdfast_core::event::Event;
use holdfast_core::id::{ChangeId, IncidentId, RunId};
use holdfast_core::membership::MembershipChange;
use holdfast_core::overrides::{Override, Pause};
use holdfast_core::propagation::Convergence;
use holdfast_core::{AgentId, Epoch, Timestamp};

use super::Convert;
use super::alert::severity;
use super::primitive::{
    enumerated, from_list, from_ms, list, ms, narrow, parse, request_id, required,
};
use crate::error::DecodeError;
use crate::pb::v1 as pb;
use crate::pb::v1::event::Event as Kind;

fn hash(field: &str, text: &str) -> Result<Hash, DecodeError> {
    let wrong = || DecodeError::invalid(field, "a hash has 64 hexadecimal digits");
    if text.len() != 64 || !text.is_ascii() {
        return Err(wrong());
    }
    let mut bytes = [0; 32];
    for (i, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&text[2 * i..2 * i + 2], 16).map_err(|_| wrong())?;
    }
    Ok(Hash(bytes))
}

impl Convert for Head {
    type Proto = pb::AuditHead;

    fn to_proto(&self) -> pb::AuditHead {
        pb::AuditHead { length: self.length, hash: self.hash.to_string() }
    }

    fn from_proto(proto: pb::AuditHead) -> Result<Self, DecodeError> {
        Ok(Self { length: proto.length, hash: hash("hash", &proto.hash)? })
    }
}

impl Convert for Record {
    type Proto = pb::AuditRecord;

    fn to_proto(&self) -> pb::AuditRecord {
        let content = &self.content;
        pb::AuditRecord {
            sequence: self.sequence,
            previous: self.previous.to_string(),
            index: content.index,
            at_ms: content.at.0,
            actor: Some(content.actor.to_proto()),
            request_id: content.request_id.map(|id| id.to_string()).unwrap_or_default(),
            service: content.service.as_ref().map(ToString::to_string).unwrap_or_default(),
            event: Some(content.event.to_proto()),
            hash: self.hash.to_string(),
            kind: content.event.kind().to_owned(),
        }
    }

    /// Gives the record as it was sent: whether its hash fits is [`Record::is_intact`]'s to say.
    fn from_proto(proto: pb::AuditRecord) -> Result<Self, DecodeError> {
        let given = |text: &str| !text.is_empty();
        let content = Content {
            index: proto.index,
            at: Timestamp(proto.at_ms),
            actor: required("actor", proto.actor)?,
            request_id: Some(proto.request_id.as_str())
                .filter(|text| given(text))
                .map(request_id)
                .transpose()?,
            service: Some(proto.service.as_str())
                .filter(|text| given(text))
                .map(|text| parse("service", text))
                .transpose()?,
            event: required("event", proto.event)?,
        };
        let previous = hash("previous", &proto.previous)?;
        Ok(Self::from_parts(proto.sequence, previous, content, hash("hash", &proto.hash)?))
    }
}

impl Convert for Event {
    type Proto = pb::Event;

    fn to_proto(&self) -> pb::Event {
        pb::Event { event: Some(to_kind(self)) }
    }

    fn from_proto(proto: pb::Event) -> Result<Self, DecodeError> {
        from_kind(proto.event.ok_or_else(|| DecodeError::missing(""))?)
    }
}

/// The message of a fact.
#[expect(clippy::too_many_lines, reason = "one alternative each: the compiler finds a missing one")]
fn to_kind(event: &Event) -> Kind {
    match event {
        Event::ServiceApplied { digest } => {
            Kind::ServiceApplied(pb::ServiceApplied { digest: digest.clone() })
        }
        Event::ServiceDeleted => Kind::ServiceDeleted(pb::ServiceDeleted {}),
        Event::EndpointRegistered { endpoint, address } => {
            Kind::EndpointRegistered(pb::EndpointRegistered {
                endpoint: endpoint.to_string(),
                address: address.clone(),
            })
        }
        Event::EndpointDeregistered { endpoint } => {
            let endpoint = endpoint.to_string();
            Kind::EndpointDeregistered(pb::EndpointDeregistered { endpoint })
        }
        Event::VerdictChanged { endpoint, check, from, to, evidence, probed_at, signed } => {
            Kind::VerdictChanged(pb::VerdictChanged {
                endpoint: endpoint.to_string(),
                check: check.to_string(),
                before: from.to_proto(),
                after: to.to_proto(),
                evidence: list(evidence),
                probed_at_ms: probed_at.map(|at| at.0),
                signed: signed.as_ref().map(Convert::to_proto),
            })
        }
        Event::CheckUnjudged { check, endpoint, endpoints, why } => {
            Kind::CheckUnjudged(pb::CheckUnjudged {
                check: check.to_string(),
                endpoint: endpoint.to_string(),
                endpoints: *endpoints,
                why: Some(why.to_proto()),
            })
        }
        Event::CheckJudged { check } => {
            Kind::CheckJudged(pb::CheckJudged { check: check.to_string() })
        }
        Event::SelectionChanged { epoch, from, to, cause, trouble_since, all_down } => {
            Kind::SelectionChanged(pb::SelectionChanged {
                epoch: epoch.0,
                before: Some(from.to_proto()),
                after: Some(to.to_proto()),
                cause: cause.to_proto(),
                trouble_since_ms: trouble_since.map(|at| at.0),
                all_down: all_down.as_ref().map(Convert::to_proto),
            })
        }
        Event::ReachChanged { region, endpoint, check, reachable, evidence } => {
            Kind::ReachChanged(pb::ReachChanged {
                region: region.to_string(),
                endpoint: endpoint.to_string(),
                check: check.to_string(),
                reachable: *reachable,
                evidence: list(evidence),
            })
        }
        Event::Rerouted { epoch, region, to, held_by } => Kind::Rerouted(pb::Rerouted {
            epoch: epoch.0,
            region: region.to_string(),
            to: list(to),
            held_by: held_by.as_ref().map(Convert::to_proto),
        }),
        Event::DecisionUnsettled => Kind::DecisionUnsettled(pb::DecisionUnsettled {}),
        Event::ChangeExplained { reason, ticket } => Kind::ChangeExplained(pb::ChangeExplained {
            reason: reason.clone(),
            ticket: ticket.clone(),
        }),
        Event::ChangeConfirmed { id } => {
            Kind::ChangeConfirmed(pb::ChangeConfirmed { id: id.clone() })
        }
        Event::ChangeStays { name, problem } => {
            Kind::ChangeStays(pb::ChangeStays { name: name.clone(), problem: problem.clone() })
        }
        Event::MoveBlocked { reason, wanted } => Kind::MoveBlocked(pb::MoveBlocked {
            reason: reason.to_proto(),
            wanted: Some(wanted.to_proto()),
        }),
        Event::MoveWithheld { wanted } => {
            Kind::MoveWithheld(pb::MoveWithheld { wanted: Some(wanted.to_proto()) })
        }
        Event::OverrideSet(order) => Kind::OverrideSet(order.to_proto()),
        Event::OverrideEnded { order, by, reason } => Kind::OverrideEnded(pb::OverrideEnded {
            r#override: Some(order.to_proto()),
            by: by.clone(),
            reason: reason.clone(),
        }),
        Event::TtlChanged { from, to, cause, forgotten_at } => Kind::TtlChanged(pb::TtlChanged {
            before_ms: ms(*from),
            after_ms: ms(*to),
            cause: cause.to_proto(),
            forgotten_at_ms: forgotten_at.0,
        }),
        Event::DrillStarted { run, drill, reason } => {
            let (run, drill, reason) = (*run, drill.to_string(), reason.clone());
            Kind::DrillStarted(pb::DrillStarted { run, drill, reason })
        }
        Event::DrillSkipped { drill, why } => {
            Kind::DrillSkipped(pb::DrillSkipped { drill: drill.to_string(), why: why.clone() })
        }
        Event::RetentionChanged { news, reason } => {
            Kind::RetentionChanged(super::retention::changed(news, reason))
        }
        Event::AuditPruned(pruning) => Kind::AuditPruned(pruning.to_proto()),
        Event::RecordPruned { class, pruning, before } => {
            let (class, pruning, before) = (class.to_proto(), *pruning, before.clone());
            Kind::RecordPruned(pb::RecordPruned { class, pruning, before })
        }
        Event::DrillEnded(run) => Kind::DrillEnded(run.as_ref().to_proto()),
        Event::CertificateRevoked(revoked) => Kind::CertificateRevoked(revoked.to_proto()),
        Event::JoinChanged { agent, name, step, note } => Kind::JoinChanged(pb::JoinChanged {
            agent: agent.0,
            name: name.clone(),
            step: step.to_proto(),
            note: note.clone(),
        }),
        Event::Ownership(news) => Kind::Ownership(news.as_ref().to_proto()),
        Event::Backup(news) => Kind::Backup(news.as_ref().to_proto()),
        Event::DrillSigned { run, comment } => {
            Kind::DrillSigned(pb::DrillSigned { run: *run, comment: comment.clone() })
        }
        Event::FailoverConverged(convergence) => Kind::FailoverConverged(convergence.to_proto()),
        Event::ZoneApplied { zone, digest } => {
            Kind::ZoneApplied(pb::ZoneApplied { zone: zone.to_string(), digest: digest.clone() })
        }
        Event::ZoneDeleted { zone } => {
            Kind::ZoneDeleted(pb::ZoneDeleted { zone: zone.to_string() })
        }
        Event::ZoneCopied { zone, from, serial, added, removed, digest } => {
            Kind::ZoneCopied(pb::ZoneCopied {
                zone: zone.to_string(),
                from: from.clone(),
                serial: *serial,
                added: *added,
                removed: *removed,
                digest: digest.clone(),
            })
        }
        Event::ZoneStale { zone, problem } => {
            Kind::ZoneStale(pb::ZoneStale { zone: zone.to_string(), problem: problem.clone() })
        }
        Event::ZoneFresh { zone } => Kind::ZoneFresh(pb::ZoneFresh { zone: zone.to_string() }),
        Event::ZoneUpdated { zone, key, changes, unnamed } => Kind::ZoneUpdated(pb::ZoneUpdated {
            zone: zone.to_string(),
            key: key.to_string(),
            changes: changes.clone(),
            unnamed: *unnamed,
        }),
        Event::TsigKeyApplied { key, algorithm } => Kind::TsigKeyApplied(pb::TsigKeyApplied {
            key: key.to_string(),
            algorithm: algorithm.clone(),
        }),
        Event::TsigKeyRemoved { key } => {
            Kind::TsigKeyRemoved(pb::TsigKeyRemoved { key: key.to_string() })
        }
        Event::ZoneSigningChanged { zone, change, tags, reason } => {
            Kind::ZoneSigningChanged(pb::ZoneSigningChanged {
                zone: zone.to_string(),
                change: change.clone(),
                tags: tags.iter().map(|tag| u32::from(*tag)).collect(),
                reason: reason.clone(),
            })
        }
        Event::ResourceApplied { resource } => {
            Kind::ResourceApplied(pb::ResourceApplied { resource: Some(resource.to_proto()) })
        }
        Event::ResourceDeleted { key } => {
            Kind::ResourceDeleted(pb::ResourceDeleted { key: Some(key.to_proto()) })
        }
        Event::AutomationPaused(pause) => Kind::AutomationPaused(pause.to_proto()),
        Event::AutomationResumed { by, reason } => {
            let (by, reason) = (by.clone(), reason.clone());
            Kind::AutomationResumed(pb::AutomationResumed { by, reason })
        }
        Event::AgentAdmitted { agent, description } => Kind::AgentAdmitted(pb::AgentAdmitted {
            agent: agent.0,
            description: description.clone(),
        }),
        Event::AgentRemoved { agent } => Kind::AgentRemoved(pb::AgentRemoved { agent: agent.0 }),
        Event::ObserverSilenced { agent } => {
            Kind::ObserverSilenced(pb::ObserverSilenced { agent: agent.0 })
        }
        Event::ObserverHeard { agent } => Kind::ObserverHeard(pb::ObserverHeard { agent: agent.0 }),
        Event::ObserverCertified { agent, certificates } => {
            Kind::ObserverCertified(super::ballot::certified(*agent, certificates))
        }
        Event::TermBegan { term, leader } => {
            Kind::TermBegan(pb::TermBegan { term: *term, leader: leader.0 })
        }
        Event::SettingsChanged { from, to } => Kind::SettingsChanged(pb::SettingsChanged {
            before: Some(from.to_proto()),
            after: Some(to.to_proto()),
        }),
        Event::LogicVersionRaised { version } => {
            Kind::LogicVersionRaised(pb::LogicVersionRaised { version: *version })
        }
        Event::GroupRestored(backup) => Kind::GroupRestored(super::restoration::to_event(backup)),
        Event::GroupRecovered { generation, survivor, left_out, reason } => {
            Kind::GroupRecovered(pb::GroupRecovered {
                generation: *generation,
                survivor: survivor.0,
                left_out: left_out.iter().map(|id| id.0).collect(),
                reason: reason.clone(),
            })
        }
        Event::CommandRefused { command, reason, message } => {
            Kind::CommandRefused(pb::CommandRefused {
                command: command.clone(),
                reason: reason.clone(),
                message: message.clone(),
            })
        }
        Event::MembershipRequested(change) => Kind::MembershipRequested(change.to_proto()),
        Event::AlertBegan { key, severity } => Kind::AlertBegan(pb::AlertBegan {
            key: key.to_string(),
            severity: severity.label().to_owned(),
        }),
        Event::AlertEnded { key } => Kind::AlertEnded(pb::AlertEnded { key: key.to_string() }),
        Event::AlertAcknowledged { key, comment, withdrawn } => {
            let (key, comment) = (key.to_string(), comment.clone());
            Kind::AlertAcknowledged(pb::AlertAcknowledged { key, comment, withdrawn: *withdrawn })
        }
        Event::NoticeDelivered { receiver, group } => {
            let (receiver, group) = (receiver.to_string(), group.clone());
            Kind::NotificationDelivered(pb::NotificationDelivered { receiver, group })
        }
        Event::NoticeRefused { receiver, group, reason } => {
            let (receiver, group) = (receiver.to_string(), group.clone());
            let reason = reason.clone();
            Kind::NotificationRefused(pb::NotificationRefused { receiver, group, reason })
        }
        Event::NoticeDropped { receiver, group } => {
            let (receiver, group) = (receiver.to_string(), group.clone());
            Kind::NotificationDropped(pb::NotificationDropped { receiver, group })
        }
        Event::IncidentChanged { incident, change } => {
            let (incident, change) = (incident.0, change.clone());
            Kind::IncidentChanged(pb::IncidentChanged { incident, change })
        }
        Event::OutsideChangeBegan { author, text, link } => {
            let (author, text, link) = (author.clone(), text.clone(), link.clone());
            Kind::OutsideChangeBegan(pb::OutsideChangeBegan { author, text, link })
        }
        Event::OutsideChangeEnded { change, text } => {
            let (change, text) = (change.0, text.clone());
            Kind::OutsideChangeEnded(pb::OutsideChangeEnded { change, text })
        }
        Event::PartPaused { part, pause } => {
            let (part, pause) = (Some(part.to_proto()), Some(pause.to_proto()));
            Kind::PartPaused(pb::PartPaused { part, pause })
        }
        Event::Guided(change) => Kind::Guided(change.to_proto()),
        Event::AuthorizationChanged { epoch, endpoint, step } => {
            let (epoch, endpoint, step) = (epoch.0, endpoint.to_string(), step.to_proto());
            Kind::AuthorizationChanged(pb::AuthorizationChanged { epoch, endpoint, step })
        }
        Event::PartResumed { part, by, reason } => {
            let (part, by, reason) = (Some(part.to_proto()), by.clone(), reason.clone());
            Kind::PartResumed(pb::PartResumed { part, by, reason })
        }
        Event::CallOpened { key, hook, action, owner, epoch } => Kind::CallOpened(pb::CallOpened {
            key: key.clone(),
            hook: hook.to_string(),
            action: action.clone(),
            owner: owner.clone(),
            epoch: epoch.0,
        }),
        Event::CallEnded { key, hook, action, agent, attempts, result } => {
            Kind::CallEnded(pb::CallEnded {
                key: key.clone(),
                hook: hook.to_string(),
                action: action.clone(),
                agent: agent.clone(),
                attempts: *attempts,
                result: Some(result.to_proto()),
            })
        }
        Event::RunStarted { run, plan, reason, services } => {
            let (plan, reason) = (plan.to_string(), reason.clone());
            Kind::RunStarted(pb::RunStarted { run: run.0, plan, reason, services: *services })
        }
        Event::RunStepChanged { run, wave, step, state, note } => {
            let (run, wave, state) = (run.0, u32::from(*wave), state.to_proto());
            let (step, note) = (step.clone(), note.clone());
            Kind::RunStepChanged(pb::RunStepChanged { run, wave, step, state, note })
        }
        Event::RunChanged { run, change, reason } => {
            let (change, reason) = (change.to_proto(), reason.clone());
            Kind::RunChanged(pb::RunChanged { run: run.0, change, reason })
        }
        Event::RunEnded(summary) => Kind::RunEnded(summary.to_proto()),
        Event::ObjectiveRecorded { slo, entry } => {
            let (slo, entry) = (slo.to_string(), Some(entry.to_proto()));
            Kind::ObjectiveRecorded(pb::ObjectiveRecorded { slo, entry })
        }
        Event::SecretRead { what } => Kind::SecretRead(pb::SecretRead { what: what.clone() }),
        Event::AuditAltered { agent, first, last, reason } => {
            Kind::AuditAltered(pb::AuditAltered {
                agent: agent.clone(),
                first_sequence: *first,
                last_sequence: *last,
                reason: reason.clone(),
            })
        }
        Event::Spooled { agent, event } => {
            Kind::Spooled(pb::Spooled { agent: agent.clone(), event: Some(event.to_proto()) })
        }
        Event::SealingKeyUsed { key } => {
            Kind::SealingKeyUsed(pb::SealingKeyUsed { key: key.to_string() })
        }
        Event::SecretsResealed { key, names } => Kind::SecretsResealed(pb::SecretsResealed {
            key: key.to_string(),
            names: names.clone(),
        }),
        Event::AccessChanged(request) => Kind::AccessChanged(request.as_ref().to_proto()),
        Event::LockdownBegan(lockdown) => Kind::LockdownBegan(lockdown.to_proto()),
        Event::LockdownEnded { incident, reason } => {
            Kind::LockdownEnded(pb::LockdownEnded { incident: incident.0, reason: reason.clone() })
        }
        Event::BreakglassUsed { binding, command } => {
            let (binding, command) = (binding.to_string(), command.clone());
            Kind::BreakglassUsed(pb::BreakglassUsed { binding, command })
        }
    }
}

/// The fact that a message holds.
#[expect(clippy::too_many_lines, reason = "one alternative each: the compiler finds a missing one")]
fn from_kind(kind: Kind) -> Result<Event, DecodeError> {
    match kind {
        Kind::ServiceApplied(e) => Ok(Event::ServiceApplied { digest: e.digest }),
        Kind::ServiceDeleted(pb::ServiceDeleted {}) => Ok(Event::ServiceDeleted),
        Kind::EndpointRegistered(e) => Ok(Event::EndpointRegistered {
            endpoint: parse("endpoint", &e.endpoint)?,
            address: e.address,
        }),
        Kind::EndpointDeregistered(e) => {
            Ok(Event::EndpointDeregistered { endpoint: parse("endpoint", &e.endpoint)? })
        }
        Kind::VerdictChanged(e) => Ok(Event::VerdictChanged {
            endpoint: parse("endpoint", &e.endpoint)?,
            check: parse("check", &e.check)?,
            from: enumerated("before", e.before)?,
            to: enumerated("after", e.after)?,
            evidence: from_list("evidence", e.evidence)?,
            probed_at: e.probed_at_ms.map(Timestamp),
            signed: e.signed.map(Convert::from_proto).transpose()?,
        }),
        Kind::CheckUnjudged(e) => Ok(Event::CheckUnjudged {
            check: parse("check", &e.check)?,
            endpoint: parse("endpoint", &e.endpoint)?,
            endpoints: e.endpoints,
            why: required("why", e.why)?,
        }),
        Kind::CheckJudged(e) => Ok(Event::CheckJudged { check: parse("check", &e.check)? }),
        Kind::SelectionChanged(e) => Ok(Event::SelectionChanged {
            epoch: Epoch(e.epoch),
            from: required("before", e.before)?,
            to: required("after", e.after)?,
            cause: enumerated("cause", e.cause)?,
            trouble_since: e.trouble_since_ms.map(Timestamp),
            all_down: e.all_down.map(Convert::from_proto).transpose()?,
        }),
        Kind::ReachChanged(e) => super::reroute::from_reach_changed(e),
        Kind::Rerouted(e) => super::reroute::from_rerouted(e),
        Kind::DecisionUnsettled(pb::DecisionUnsettled {}) => Ok(Event::DecisionUnsettled),
        Kind::ChangeExplained(pb::ChangeExplained { reason, ticket }) => {
            Ok(Event::ChangeExplained { reason, ticket })
        }
        Kind::ChangeConfirmed(pb::ChangeConfirmed { id }) => Ok(Event::ChangeConfirmed { id }),
        Kind::ChangeStays(pb::ChangeStays { name, problem }) => {
            Ok(Event::ChangeStays { name, problem })
        }
        Kind::MoveBlocked(e) => Ok(Event::MoveBlocked {
            reason: enumerated("reason", e.reason)?,
            wanted: required("wanted", e.wanted)?,
        }),
        Kind::MoveWithheld(e) => Ok(Event::MoveWithheld { wanted: required("wanted", e.wanted)? }),
        Kind::OverrideSet(order) => Override::from_proto(order).map(Event::OverrideSet),
        Kind::OverrideEnded(e) => Ok(Event::OverrideEnded {
            order: required("override", e.r#override)?,
            by: e.by,
            reason: e.reason,
        }),
        Kind::TtlChanged(e) => Ok(Event::TtlChanged {
            from: from_ms(e.before_ms),
            to: from_ms(e.after_ms),
            cause: enumerated("cause", e.cause)?,
            forgotten_at: Timestamp(e.forgotten_at_ms),
        }),
        Kind::DrillStarted(pb::DrillStarted { run, drill, reason }) => {
            Ok(Event::DrillStarted { run, drill: parse("drill", &drill)?, reason })
        }
        Kind::DrillSkipped(pb::DrillSkipped { drill, why }) => {
            Ok(Event::DrillSkipped { drill: parse("drill", &drill)?, why })
        }
        Kind::RetentionChanged(changed) => super::retention::from_changed(changed),
        Kind::AuditPruned(pruning) => Convert::from_proto(pruning).map(Event::AuditPruned),
        Kind::RecordPruned(pb::RecordPruned { class, pruning, before }) => {
            Ok(Event::RecordPruned { class: enumerated("class", class)?, pruning, before })
        }
        Kind::Ownership(news) => Ok(Event::Ownership(Box::new(Convert::from_proto(news)?))),
        Kind::Backup(news) => Ok(Event::Backup(Box::new(Convert::from_proto(news)?))),
        Kind::DrillEnded(run) => Ok(Event::DrillEnded(Box::new(Convert::from_proto(run)?))),
        Kind::CertificateRevoked(e) => Convert::from_proto(e).map(Event::CertificateRevoked),
        Kind::JoinChanged(pb::JoinChanged { agent, name, step, note }) => Ok(Event::JoinChanged {
            agent: AgentId(agent),
            name,
            step: enumerated("step", step)?,
            note,
        }),
        Kind::DrillSigned(pb::DrillSigned { run, comment }) => {
            Ok(Event::DrillSigned { run, comment })
        }
        Kind::FailoverConverged(convergence) => {
            Convergence::from_proto(convergence).map(Event::FailoverConverged)
        }
        Kind::ZoneApplied(e) => {
            Ok(Event::ZoneApplied { zone: parse("zone", &e.zone)?, digest: e.digest })
        }
        Kind::ZoneDeleted(e) => Ok(Event::ZoneDeleted { zone: parse("zone", &e.zone)? }),
        Kind::ZoneCopied(e) => Ok(Event::ZoneCopied {
            zone: parse("zone", &e.zone)?,
            from: e.from,
            serial: e.serial,
            added: e.added,
            removed: e.removed,
            digest: e.digest,
        }),
        Kind::ZoneStale(e) => {
            Ok(Event::ZoneStale { zone: parse("zone", &e.zone)?, problem: e.problem })
        }
        Kind::ZoneFresh(e) => Ok(Event::ZoneFresh { zone: parse("zone", &e.zone)? }),
        Kind::ZoneUpdated(e) => Ok(Event::ZoneUpdated {
            zone: parse("zone", &e.zone)?,
            key: parse("key", &e.key)?,
            changes: e.changes,
            unnamed: e.unnamed,
        }),
        Kind::TsigKeyApplied(e) => {
            Ok(Event::TsigKeyApplied { key: parse("key", &e.key)?, algorithm: e.algorithm })
        }
        Kind::TsigKeyRemoved(e) => Ok(Event::TsigKeyRemoved { key: parse("key", &e.key)? }),
        Kind::ZoneSigningChanged(e) => Ok(Event::ZoneSigningChanged {
            zone: parse("zone", &e.zone)?,
            change: e.change,
            tags: e.tags.into_iter().map(|tag| narrow("tags", tag)).collect::<Result<_, _>>()?,
            reason: e.reason,
        }),
        Kind::ResourceApplied(e) => {
            Ok(Event::ResourceApplied { resource: required("resource", e.resource)? })
        }
        Kind::ResourceDeleted(e) => Ok(Event::ResourceDeleted { key: required("key", e.key)? }),
        Kind::AutomationPaused(pause) => Pause::from_proto(pause).map(Event::AutomationPaused),
        Kind::AutomationResumed(e) => Ok(Event::AutomationResumed { by: e.by, reason: e.reason }),
        Kind::AgentAdmitted(e) => {
            Ok(Event::AgentAdmitted { agent: AgentId(e.agent), description: e.description })
        }
        Kind::AgentRemoved(e) => Ok(Event::AgentRemoved { agent: AgentId(e.agent) }),
        Kind::ObserverSilenced(e) => Ok(Event::ObserverSilenced { agent: AgentId(e.agent) }),
        Kind::ObserverHeard(e) => Ok(Event::ObserverHeard { agent: AgentId(e.agent) }),
        Kind::ObserverCertified(e) => Ok(super::ballot::from_certified(e)),
        Kind::TermBegan(e) => Ok(Event::TermBegan { term: e.term, leader: AgentId(e.leader) }),
        Kind::SettingsChanged(changed) => Ok(Event::SettingsChanged {
            from: required("before", changed.before)?,
            to: required("after", changed.after)?,
        }),
        Kind::LogicVersionRaised(e) => Ok(Event::LogicVersionRaised { version: e.version }),
        Kind::GroupRestored(e) => Ok(Event::GroupRestored(super::restoration::from_event(e))),
        Kind::GroupRecovered(e) => Ok(Event::GroupRecovered {
            generation: e.generation,
            survivor: AgentId(e.survivor),
            left_out: e.left_out.into_iter().map(AgentId).collect(),
            reason: e.reason,
        }),
        Kind::CommandRefused(e) => {
            Ok(Event::CommandRefused { command: e.command, reason: e.reason, message: e.message })
        }
        Kind::MembershipRequested(change) => {
            MembershipChange::from_proto(change).map(Event::MembershipRequested)
        }
        Kind::AlertBegan(e) => Ok(Event::AlertBegan {
            key: parse("key", &e.key)?,
            severity: severity("severity", &e.severity)?,
        }),
        Kind::AlertEnded(e) => Ok(Event::AlertEnded { key: parse("key", &e.key)? }),
        Kind::AlertAcknowledged(e) => Ok(Event::AlertAcknowledged {
            key: parse("key", &e.key)?,
            comment: e.comment,
            withdrawn: e.withdrawn,
        }),
        Kind::NotificationDelivered(e) => {
            Ok(Event::NoticeDelivered { receiver: parse("receiver", &e.receiver)?, group: e.group })
        }
        Kind::NotificationRefused(e) => Ok(Event::NoticeRefused {
            receiver: parse("receiver", &e.receiver)?,
            group: e.group,
            reason: e.reason,
        }),
        Kind::NotificationDropped(e) => {
            Ok(Event::NoticeDropped { receiver: parse("receiver", &e.receiver)?, group: e.group })
        }
        Kind::IncidentChanged(e) => {
            Ok(Event::IncidentChanged { incident: IncidentId(e.incident), change: e.change })
        }
        Kind::OutsideChangeBegan(pb::OutsideChangeBegan { author, text, link }) => {
            Ok(Event::OutsideChangeBegan { author, text, link })
        }
        Kind::OutsideChangeEnded(e) => {
            Ok(Event::OutsideChangeEnded { change: ChangeId(e.change), text: e.text })
        }
        Kind::PartPaused(pb::PartPaused { part, pause }) => {
            let (part, pause) = (required("part", part)?, required("pause", pause)?);
            Ok(Event::PartPaused { part, pause })
        }
        Kind::Guided(change) => Convert::from_proto(change).map(Event::Guided),
        Kind::AuthorizationChanged(proto) => Ok(Event::AuthorizationChanged {
            epoch: Epoch(proto.epoch),
            endpoint: parse("endpoint", &proto.endpoint)?,
            step: enumerated("step", proto.step)?,
        }),
        Kind::PartResumed(pb::PartResumed { part, by, reason }) => {
            Ok(Event::PartResumed { part: required("part", part)?, by, reason })
        }
        Kind::CallOpened(pb::CallOpened { key, hook, action, owner, epoch }) => {
            let (hook, epoch) = (parse("hook", &hook)?, Epoch(epoch));
            Ok(Event::CallOpened { key, hook, action, owner, epoch })
        }
        Kind::CallEnded(pb::CallEnded { key, hook, action, agent, attempts, result }) => {
            let (hook, result) = (parse("hook", &hook)?, required("result", result)?);
            Ok(Event::CallEnded { key, hook, action, agent, attempts, result })
        }
        Kind::RunStarted(pb::RunStarted { run, plan, reason, services }) => {
            Ok(Event::RunStarted { run: RunId(run), plan: parse("plan", &plan)?, reason, services })
        }
        Kind::RunStepChanged(pb::RunStepChanged { run, wave, step, state, note }) => {
            let (wave, state) = (narrow("wave", wave)?, enumerated("state", state)?);
            Ok(Event::RunStepChanged { run: RunId(run), wave, step, state, note })
        }
        Kind::RunChanged(pb::RunChanged { run, change, reason }) => {
            Ok(Event::RunChanged { run: RunId(run), change: enumerated("change", change)?, reason })
        }
        Kind::RunEnded(summary) => Convert::from_proto(summary).map(Event::RunEnded),
        Kind::ObjectiveRecorded(pb::ObjectiveRecorded { slo, entry }) => {
            let (slo, entry) = (parse("slo", &slo)?, required("entry", entry)?);
            Ok(Event::ObjectiveRecorded { slo, entry })
        }
        Kind::SecretRead(pb::SecretRead { what }) => Ok(Event::SecretRead { what }),
        Kind::AuditAltered(pb::AuditAltered { agent, first_sequence, last_sequence, reason }) => {
            Ok(Event::AuditAltered { agent, first: first_sequence, last: last_sequence, reason })
        }
        Kind::Spooled(pb::Spooled { agent, event }) => {
            Ok(Event::Spooled { agent, event: Box::new(required("event", event)?) })
        }
        Kind::SealingKeyUsed(used) => Ok(Event::SealingKeyUsed { key: parse("key", &used.key)? }),
        Kind::SecretsResealed(pb::SecretsResealed { key, names }) => {
            Ok(Event::SecretsResealed { key: parse("key", &key)?, names })
        }
        Kind::AccessChanged(one) => Ok(Event::AccessChanged(Box::new(Convert::from_proto(one)?))),
        Kind::LockdownBegan(lockdown) => Convert::from_proto(lockdown).map(Event::LockdownBegan),
        Kind::LockdownEnded(pb::LockdownEnded { incident, reason }) => {
            Ok(Event::LockdownEnded { incident: IncidentId(incident), reason })
        }
        Kind::BreakglassUsed(pb::BreakglassUsed { binding, command }) => {
            Ok(Event::BreakglassUsed { binding: parse("binding", &binding)?, command })
        }
    }
}
