//! Snapshots: everything that is replicated.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_failover::decision::{Selection, Step};
use holdfast_failover::delivery::FailingProviders;
use holdfast_failover::flapping::Flaps;
use holdfast_failover::observation::Target;
use holdfast_failover::placement::Guidance;
use holdfast_failover::removals::Removals;
use holdfast_failover::reroute::Rerouting;
use holdfast_failover::selection::{Admission, Automatic, Departures};
use holdfast_failover::status::Agent;
use holdfast_failover::vote_signature::SignedVote;
use holdfast_ops::alert::Outbox;
use holdfast_ops::resource::{Resource, ResourceKey, ResourceState};
use holdfast_state::access::approvals::Approval;
use holdfast_state::audit::retention::Retention;
use holdfast_state::backup::ledger::BackupLedger;
use holdfast_state::failover::offline_override::OfflineMarks;
use holdfast_state::failover::sweeps::{Sweep, SweepScope};
use holdfast_state::log::command::Outcome;
use holdfast_state::recovery::drill::Drills;
use holdfast_state::recovery::hook_call::HookCalls;
use holdfast_state::recovery::readiness::PlanChecks;
use holdfast_state::resources::drift::Drift;
use holdfast_state::resources::revision::Revisions;
use holdfast_state::view::Dynamic;
use holdfast_state::{
    AgentState, CheckState, EndpointState, OpinionState, ServiceState, Snapshot, StoredReply,
    ZoneState,
};
use holdfast_types::spec::Record;
use holdfast_types::zone::copied::Copied;
use holdfast_types::{
    AgentId, BootId, DnsName, Epoch, GroupId, RequestId, ResourceName, Timestamp,
};

use super::Convert;
use super::failover::overrides::{from_part_pause, part_pause};
use super::failover::writer_lease::from_state as from_authorization;
use super::mapping::{Nested, Text, message};
use super::monitoring::alert::{alert, from_alert};
use super::monitoring::incident::{from_incident, from_outside_change, incident, outside_change};
use super::monitoring::{outages, outbox, slo};
use super::primitive::{
    each, enumerated, enumeration, from_list, from_request_id_bytes, list, narrow, optional, parse,
    parse_option, request_id_bytes, required, stamps,
};
use super::recovery::hook_call;
use super::resources::revision::{from_pending, pending};
use super::resources::window_schedule;
use super::zones::tsig;
use crate::codec::SNAPSHOT_FORMAT;
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;
use crate::pb::v1 as holdfast_v1;

impl Convert for Snapshot {
    type Proto = pb::Snapshot;

    fn to_proto(&self) -> pb::Snapshot {
        let reply = |(id, reply): (&RequestId, &StoredReply)| pb::ReplyState {
            request_id: request_id_bytes(Some(*id)),
            outcome: Some(reply.outcome().to_proto()),
            request: reply.request,
        };
        let order = |(at, id): &(Timestamp, RequestId)| pb::ReplyOrder {
            at_ms: at.0,
            request_id: request_id_bytes(Some(*id)),
        };
        pb::Snapshot {
            format: SNAPSHOT_FORMAT,
            group: self.group.0,
            generation: self.generation,
            index: self.index,
            at_ms: self.at.0,
            logic_version: self.logic_version,
            settings: Some(self.settings.to_proto()),
            term: self.term.map(|(term, leader)| pb::BeginTerm { term, leader: leader.0 }),
            warm_up_until_ms: self.warm_up_until.0,
            monitoring_stopped: self.monitoring_stopped,
            failing_providers: self.failing_providers.to_proto(),
            leases: self.leases.due.map(|_| self.leases.to_proto()),
            pause: self.pause.as_ref().map(Convert::to_proto),
            audit: Some(self.audit.to_proto()),
            writers: (self.writers != Arc::default()).then(|| self.writers.to_proto()),
            authorizations: self
                .authorizations
                .iter()
                .map(super::failover::writer_lease::state)
                .collect(),
            membership: Some(self.membership.to_proto()),
            tsig_keys: self.tsig_keys.iter().map(tsig::to_proto).collect(),
            agents: self.agents.values().map(agent).collect(),
            zones: self.zones.values().map(zone).collect(),
            deleted_zones: self.deleted_zones.iter().map(deleted_zone).collect(),
            services: self.services.values().map(|state| service(state)).collect(),
            overrides: self.overrides.values().map(Convert::to_proto).collect(),
            moves_ms: self.moves.iter().map(|at| at.0).collect(),
            removals_ms: self.removals.times.iter().map(|at| at.0).collect(),
            panic_since_ms: self.removals.panic_since.map(|at| at.0),
            replies: self.replies.iter().map(reply).collect(),
            reply_order: self.reply_order.iter().map(order).collect(),
            update_order: self.update_order.iter().map(order).collect(),
            resources: self.resources.iter().map(resource).collect(),
            bindings_used: self.bindings_used.iter().map(binding_use).collect(),
            revisions: self.revisions.iter().map(revisions).collect(),
            owners: self.owners.iter().map(owner).collect(),
            pending: self.pending.iter().map(pending).collect(),
            deleted_serials: self.deleted_serials.iter().map(deleted_serial).collect(),
            alerts: self.alerts.iter().map(alert).collect(),
            alerts_dropped: self.alerts_dropped,
            groups: self.groups.iter().map(outbox::group).collect(),
            outbox: self.outbox.places.iter().map(outbox::place).collect(),
            notices_dropped: self.outbox.dropped,
            failing_receivers: self.outbox.failing.iter().map(outbox::failing).collect(),
            plans: self.plans.iter().map(window_schedule::state).collect(),
            drills: (*self.drills != Drills::default()).then(|| self.drills.to_proto()),
            sealing: (self.sealing != Arc::default()).then(|| self.sealing.to_proto()),
            inheritance: self.inheritance.as_ref().map(|had| had.to_proto()),
            approvals: self.approvals.values().map(Convert::to_proto).collect(),
            sweeps: list(&self.sweeps),
            evacuations: (!self.evacuations.is_empty()).then(|| self.evacuations.to_proto()),
            drift: self.drift.values().map(Convert::to_proto).collect(),
            elevations: (self.elevations != Arc::default()).then(|| self.elevations.to_proto()),
            retention: (*self.retention != Retention::default()).then(|| self.retention.to_proto()),
            backups: (*self.backups != BackupLedger::default()).then(|| self.backups.to_proto()),
            audit_base: self.audit_base.map(|base| base.to_proto()),
            ownership: (self.ownership != Arc::default()).then(|| self.ownership.to_proto()),
            turned_at_ms: self.turned_at.0,
            incidents: self.incidents.iter().map(incident).collect(),
            changes: self.changes.iter().map(outside_change).collect(),
            outages: self.outages.iter().map(outages::outages).collect(),
            pauses: self.pauses.iter().map(part_pause).collect(),
            warned_at_ms: self.warned_at.0,
            offline: (self.offline != OfflineMarks::default()).then(|| self.offline.to_proto()),
            watched: self.watched,
            credentials: super::access::credentials::state(&self.credentials),
            runs: self.runs.values().map(|run| run.to_proto()).collect(),
            headroom: super::recovery::plan_run::headroom(&self.headroom),
            readiness: super::recovery::readiness::state(&self.readiness),
            fired: self.fired.iter().map(ToString::to_string).collect(),
            calls: hook_call::state(&self.calls),
            journeys: self.journeys.iter().map(outages::outages).collect(),
            objectives: self.objectives.iter().map(slo::state).collect(),
        }
    }

    fn from_proto(proto: pb::Snapshot) -> Result<Self, DecodeError> {
        let overrides: Vec<holdfast_failover::overrides::Override> =
            from_list("overrides", proto.overrides)?;
        let order = |o: pb::ReplyOrder| Ok((Timestamp(o.at_ms), known_id(&o.request_id)?));
        let reply = |r: pb::ReplyState| {
            let Outcome { index, result } = required("outcome", r.outcome)?;
            Ok((known_id(&r.request_id)?, StoredReply { index, result, request: r.request }))
        };
        Ok(Self {
            group: GroupId(proto.group),
            generation: proto.generation,
            index: proto.index,
            at: Timestamp(proto.at_ms),
            logic_version: proto.logic_version,
            settings: required("settings", proto.settings)?,
            term: proto.term.map(|term| (term.term, AgentId(term.leader))),
            warm_up_until: Timestamp(proto.warm_up_until_ms),
            monitoring_stopped: proto.monitoring_stopped,
            failing_providers: Arc::new(FailingProviders::from_proto(proto.failing_providers)?),
            leases: optional("leases", proto.leases)?.unwrap_or_default(),
            pause: optional("pause", proto.pause)?,
            audit: required("audit", proto.audit)?,
            writers: optional("writers", proto.writers)?.map(Arc::new).unwrap_or_default(),
            authorizations: each("authorizations", proto.authorizations, from_authorization)?,
            membership: required("membership", proto.membership)?,
            agents: each("agents", proto.agents, from_agent)?,
            zones: each("zones", proto.zones, from_zone)?,
            deleted_zones: each("deleted_zones", proto.deleted_zones, from_deleted_zone)?,
            tsig_keys: Arc::new(each("tsig_keys", proto.tsig_keys, tsig::from_proto)?),
            services: each("services", proto.services, from_service)?,
            overrides: overrides.into_iter().map(|order| (order.id, order)).collect(),
            moves: proto.moves_ms.into_iter().map(Timestamp).collect(),
            removals: Removals {
                times: proto.removals_ms.into_iter().map(Timestamp).collect(),
                panic_since: proto.panic_since_ms.map(Timestamp),
            },
            replies: each("replies", proto.replies, reply)?,
            reply_order: each("reply_order", proto.reply_order, order)?,
            update_order: each("update_order", proto.update_order, order)?,
            resources: each("resources", proto.resources, from_resource)?,
            bindings_used: Arc::new(each("bindings_used", proto.bindings_used, from_binding_use)?),
            revisions: each("revisions", proto.revisions, from_revisions)?,
            owners: proto.owners.into_iter().map(|one| (one.name, one.owner)).collect(),
            pending: Arc::new(each("pending", proto.pending, from_pending)?),
            deleted_serials: each("deleted_serials", proto.deleted_serials, from_deleted_serial)?,
            alerts: each("alerts", proto.alerts, from_alert)?,
            alerts_dropped: proto.alerts_dropped,
            groups: each("groups", proto.groups, outbox::from_group)?,
            outbox: Arc::new(Outbox {
                places: each("outbox", proto.outbox, outbox::from_place)?,
                dropped: proto.notices_dropped,
                failing: each("failing_receivers", proto.failing_receivers, outbox::from_failing)?,
            }),
            plans: each("plans", proto.plans, window_schedule::from_state)?,
            drills: Arc::new(optional("drills", proto.drills)?.unwrap_or_default()),
            sealing: Arc::new(optional("sealing", proto.sealing)?.unwrap_or_default()),
            inheritance: optional("inheritance", proto.inheritance)?.map(Arc::new),
            audit_base: optional("audit_base", proto.audit_base)?,
            ownership: Arc::new(optional("ownership", proto.ownership)?.unwrap_or_default()),
            approvals: Arc::new(each("approvals", proto.approvals, |proto| {
                Approval::from_proto(proto).map(|one| (one.request.id, one))
            })?),
            sweeps: from_list("sweeps", proto.sweeps)?,
            evacuations: proto
                .evacuations
                .map(Convert::from_proto)
                .transpose()?
                .unwrap_or_default(),
            drift: Arc::new(each("drift", proto.drift, |proto| {
                Drift::from_proto(proto).map(|one| (one.resource.clone(), one))
            })?),
            elevations: Arc::new(optional("elevations", proto.elevations)?.unwrap_or_default()),
            retention: Arc::new(optional("retention", proto.retention)?.unwrap_or_default()),
            backups: Arc::new(optional("backups", proto.backups)?.unwrap_or_default()),
            turned_at: Timestamp(proto.turned_at_ms),
            incidents: each("incidents", proto.incidents, from_incident)?,
            changes: Arc::new(each("changes", proto.changes, from_outside_change)?),
            outages: each("outages", proto.outages, outages::from_outages)?,
            pauses: each("pauses", proto.pauses, from_part_pause)?,
            warned_at: Timestamp(proto.warned_at_ms),
            offline: optional::<OfflineMarks>("offline", proto.offline)?.unwrap_or_default(),
            watched: proto.watched,
            credentials: Arc::new(optional("credentials", proto.credentials)?.unwrap_or_default()),
            runs: each("runs", proto.runs, super::recovery::plan_run::from_run)?,
            headroom: super::recovery::plan_run::from_headroom(proto.headroom)?,
            readiness: optional::<PlanChecks>("readiness", proto.readiness)?.unwrap_or_default(),
            fired: each("fired", proto.fired, |name| parse("plan", &name))?,
            calls: optional::<HookCalls>("calls", proto.calls)?.unwrap_or_default(),
            journeys: each("journeys", proto.journeys, outages::from_outages)?,
            objectives: each("objectives", proto.objectives, slo::from_state)?,
        })
    }
}

fn resource((key, state): (&ResourceKey, &Arc<ResourceState>)) -> pb::ResourceState {
    let resource = Resource { name: key.name.clone(), spec: state.spec.clone() };
    pb::ResourceState { resource: Some(resource.to_proto()), revision: state.revision }
}

fn from_resource(
    proto: pb::ResourceState,
) -> Result<(ResourceKey, Arc<ResourceState>), DecodeError> {
    let resource: Resource = required("resource", proto.resource)?;
    let (key, revision) = (resource.key(), proto.revision);
    Ok((key, Arc::new(ResourceState { spec: resource.spec, revision })))
}

fn binding_use((name, at): (&ResourceName, &Timestamp)) -> pb::BindingUse {
    pb::BindingUse { name: name.to_string(), at_ms: at.0 }
}

fn from_binding_use(proto: pb::BindingUse) -> Result<(ResourceName, Timestamp), DecodeError> {
    Ok((parse("name", &proto.name)?, Timestamp(proto.at_ms)))
}

fn revisions((name, revisions): (&String, &Revisions)) -> pb::Revisions {
    pb::Revisions { name: name.clone(), revisions: list(revisions) }
}

fn from_revisions(proto: pb::Revisions) -> Result<(String, Revisions), DecodeError> {
    Ok((proto.name, Arc::new(from_list("revisions", proto.revisions)?)))
}

fn owner((name, owner): (&String, &String)) -> pb::Owner {
    pb::Owner { name: name.clone(), owner: owner.clone() }
}

fn known_id(bytes: &[u8]) -> Result<RequestId, DecodeError> {
    from_request_id_bytes(bytes)?.ok_or_else(|| DecodeError::missing("request_id"))
}

fn agent(state: &AgentState) -> pb::AgentState {
    pb::AgentState {
        id: state.agent.id.0,
        name: state.agent.name.to_string(),
        region: state.agent.region.to_string(),
        observer: state.agent.observer,
        heard: state.agent.heard.map(|boot| boot.0),
        boot: state.boot.map(|boot| boot.0),
        sequence: state.sequence,
        paged: state.paged.as_ref().map(Convert::to_proto),
        conditions: state.conditions.as_ref().map(Convert::to_proto),
        roles: state.roles.as_ref().map(Convert::to_proto),
        signer: state.signer.as_ref().map(|mark| mark.0.clone()),
        void_boot: state.void_through.map(|(boot, _)| boot.0),
        void_sequence: state.void_through.map_or(0, |(_, sequence)| sequence),
        dns_addresses: state.dns_addresses.iter().map(ToString::to_string).collect(),
        grace_until_ms: state.grace_until.map(|at| at.0),
    }
}

fn from_agent(proto: pb::AgentState) -> Result<(AgentId, AgentState), DecodeError> {
    let agent = Agent {
        id: AgentId(proto.id),
        name: parse("name", &proto.name)?,
        region: parse("region", &proto.region)?,
        observer: proto.observer,
        heard: proto.heard.map(BootId),
    };
    let boot = proto.boot.map(BootId);
    let paged: Option<Target> = optional("paged", proto.paged)?;
    let conditions = optional("conditions", proto.conditions)?;
    let (sequence, roles) = (proto.sequence, optional("roles", proto.roles)?);
    let signer = proto.signer.map(holdfast_types::octets::Octets);
    let void_through = proto.void_boot.map(|boot| (BootId(boot), proto.void_sequence));
    let dns_addresses = proto.dns_addresses.iter().map(|text| parse("dns_addresses", text));
    let dns_addresses = dns_addresses.collect::<Result<_, _>>()?;
    Ok((
        agent.id,
        AgentState {
            agent,
            boot,
            sequence,
            paged,
            conditions,
            roles,
            signer,
            void_through,
            dns_addresses,
            grace_until: proto.grace_until_ms.map(Timestamp),
        },
    ))
}

message!(Sweep => pb::Sweep { scope: Nested, after: Option<Text> });

enumeration!(
    SweepScope,
    pb::SweepScope { Paused, GroupBudget, Unremoved, Voided, Selecting, All, Alerts }
);

fn deleted_zone((name, until): (&DnsName, &Timestamp)) -> pb::DeletedZone {
    pb::DeletedZone { name: name.to_string(), kept_until_ms: until.0 }
}

fn from_deleted_zone(proto: pb::DeletedZone) -> Result<(DnsName, Timestamp), DecodeError> {
    Ok((parse("name", &proto.name)?, Timestamp(proto.kept_until_ms)))
}

fn deleted_serial((name, serial): (&DnsName, &u32)) -> pb::DeletedSerial {
    pb::DeletedSerial { name: name.to_string(), serial: *serial }
}

fn from_deleted_serial(proto: pb::DeletedSerial) -> Result<(DnsName, u32), DecodeError> {
    Ok((parse("name", &proto.name)?, proto.serial))
}

fn zone(state: &ZoneState) -> pb::ZoneState {
    pb::ZoneState {
        zone: Some(state.zone.to_proto()),
        revision: state.revision,
        touched: state.touched,
        signing: Some(state.signing.to_proto()),
        copied: state.copied.as_ref().map(|copied| copied.to_proto()),
        stale: state.stale.clone(),
        dynamic: state.dynamic.values().flatten().map(Convert::to_proto).collect(),
        former_ttls_until_ms: state.former_ttls_until.0,
        serial_lead: state.serial_lead,
        resyncs: state.resyncs,
        member_servers: list(&state.member_servers),
        delegations: list(&state.delegations),
    }
}

fn from_zone(proto: pb::ZoneState) -> Result<(DnsName, ZoneState), DecodeError> {
    let zone: holdfast_types::spec::Zone = required("zone", proto.zone)?;
    let name = zone.name.clone();
    let signing = optional("signing", proto.signing)?.unwrap_or_default();
    let copied: Option<Copied> = optional("copied", proto.copied)?;
    let state = ZoneState {
        touched: proto.touched,
        signing,
        former_ttls_until: Timestamp(proto.former_ttls_until_ms),
        serial_lead: proto.serial_lead,
        resyncs: proto.resyncs,
        member_servers: from_list("member_servers", proto.member_servers)?,
        delegations: from_list("delegations", proto.delegations)?,
        copied: copied.map(Arc::new),
        stale: proto.stale,
        dynamic: from_dynamic(proto.dynamic)?,
        ..ZoneState::new(zone, proto.revision)
    };
    Ok((name, state))
}

fn from_dynamic(protos: Vec<holdfast_v1::Record>) -> Result<Dynamic, DecodeError> {
    let mut dynamic: BTreeMap<DnsName, Vec<Record>> = BTreeMap::new();
    for record in from_list::<Record>("dynamic", protos)? {
        dynamic.entry(record.name.clone()).or_default().push(record);
    }
    Ok(dynamic.into_iter().collect())
}

pub(crate) fn service(state: &ServiceState) -> pb::ServiceState {
    let leased = state.leased.iter().map(|(endpoint, lease)| pb::LeasedEndpoint {
        endpoint: endpoint.to_string(),
        lease: lease.clone(),
    });
    pb::ServiceState {
        spec: Some(state.spec.to_proto()),
        revision: state.revision,
        epoch: state.epoch.0,
        selection: Some(state.selection.to_proto()),
        selected_at_ms: state.selected_at.0,
        last_good: state.last_good.as_deref().map(Convert::to_proto),
        automatic: Some(state.automatic.to_proto()),
        blocked: state.blocked.as_deref().map(Convert::to_proto),
        moves_ms: stamps(&state.moves),
        steps: list(&state.steps),
        decided_at_ms: state.decided_at.0,
        endpoints: state.endpoints.iter().map(endpoint).collect(),
        ttl: Some(state.ttl.to_proto()),
        convergence: state.convergence.as_deref().map(Convert::to_proto),
        departures: state
            .departures
            .iter()
            .map(|(endpoint, departures)| pb::Departures {
                endpoint: endpoint.to_string(),
                times_ms: stamps(departures.times()),
            })
            .collect(),
        recheck_ms: state.recheck.map(|at| at.0),
        unjudged: state.unjudged.iter().map(ToString::to_string).collect(),
        guidance: (*state.guidance != Guidance::default()).then(|| state.guidance.to_proto()),
        rerouting: super::failover::reroute::rerouting(&state.rerouting),
        writer: state.writer.as_deref().map(Convert::to_proto),
        hosts: state.hosts.to_proto(),
        leased: leased.collect(),
        deliveries: list(&state.deliveries),
    }
}

fn from_service(
    proto: pb::ServiceState,
) -> Result<(holdfast_types::ServiceId, Arc<ServiceState>), DecodeError> {
    let spec: holdfast_types::spec::Service = required("spec", proto.spec)?;
    let selection: Arc<Selection> = Arc::new(required("selection", proto.selection)?);
    let last_good: Option<Selection> = optional("last_good", proto.last_good)?;
    let last_good =
        last_good.map(|good| if good == *selection { selection.clone() } else { Arc::new(good) });
    let steps: Vec<Step> = from_list("steps", proto.steps)?;
    let state = ServiceState {
        revision: proto.revision,
        epoch: Epoch(proto.epoch),
        selection,
        selected_at: Timestamp(proto.selected_at_ms),
        last_good,
        automatic: required("automatic", proto.automatic)?,
        blocked: optional("blocked", proto.blocked)?.map(Box::new),
        moves: proto.moves_ms.into_iter().map(Timestamp).collect(),
        steps: steps.into(),
        decided_at: Timestamp(proto.decided_at_ms),
        endpoints: each("endpoints", proto.endpoints, from_endpoint)?,
        ttl: required("ttl", proto.ttl)?,
        convergence: optional("convergence", proto.convergence)?.map(Arc::new),
        departures: each("departures", proto.departures, |proto: pb::Departures| {
            let times = proto.times_ms.into_iter().map(Timestamp).collect();
            Ok((parse("endpoint", &proto.endpoint)?, Departures::at(times)))
        })?,
        recheck: proto.recheck_ms.map(Timestamp),
        unjudged: each("unjudged", proto.unjudged, |check: String| parse("check", &check))?,
        guidance: optional::<Guidance>("guidance", proto.guidance)?.unwrap_or_default().into(),
        rerouting: optional::<Rerouting>("rerouting", proto.rerouting)?.unwrap_or_default().into(),
        writer: optional("writer", proto.writer)?.map(Arc::new),
        hosts: Convert::from_proto(proto.hosts)?,
        deliveries: from_list("deliveries", proto.deliveries)?,
        leased: each("leased", proto.leased, |one: pb::LeasedEndpoint| {
            Ok((parse("endpoint", &one.endpoint)?, one.lease))
        })?,
        spec: Arc::new(spec),
    };
    Ok((state.spec.id.clone(), Arc::new(state)))
}

enumeration!(Admission, pb::Admission { New, In, Out });

impl Convert for Automatic {
    type Proto = pb::Automatic;

    fn to_proto(&self) -> pb::Automatic {
        let admitted = |(endpoint, admission): (&holdfast_types::EndpointName, &Admission)| {
            pb::Admitted { endpoint: endpoint.to_string(), admission: admission.to_proto() }
        };
        let lowered = |(endpoint, percent): (&holdfast_types::EndpointName, &u8)| {
            pb::LoweredWeight { endpoint: endpoint.to_string(), percent: (*percent).into() }
        };
        let capacity = |(pool, percent): (&holdfast_types::id::PoolName, &u16)| pb::SpillCapacity {
            pool: pool.to_string(),
            percent: (*percent).into(),
        };
        pb::Automatic {
            active: self.active.as_ref().map(ToString::to_string),
            family_pool: self.family_pool.as_ref().map(ToString::to_string),
            detour: self.detour.as_ref().map(ToString::to_string),
            admission: self.admission.iter().map(admitted).collect(),
            lowered: self.lowered.iter().map(lowered).collect(),
            spill_pools: self.spill_pools.iter().map(ToString::to_string).collect(),
            spill_capacities: self.spill_capacities.iter().map(capacity).collect(),
        }
    }

    fn from_proto(proto: pb::Automatic) -> Result<Self, DecodeError> {
        let admitted = |a: pb::Admitted| {
            Ok((parse("endpoint", &a.endpoint)?, enumerated("admission", a.admission)?))
        };
        let capacities: BTreeMap<holdfast_types::id::PoolName, u16> =
            each("spill_capacities", proto.spill_capacities, |one: pb::SpillCapacity| {
                Ok((parse("pool", &one.pool)?, narrow("percent", one.percent)?))
            })?;
        Ok(Self {
            spill_capacities: capacities.into(),
            active: parse_option("active", proto.active.as_ref())?,
            family_pool: parse_option("family_pool", proto.family_pool.as_ref())?,
            detour: parse_option("detour", proto.detour.as_ref())?,
            admission: each("admission", proto.admission, admitted)?,
            lowered: each("lowered", proto.lowered, |one: pb::LoweredWeight| {
                Ok((parse("endpoint", &one.endpoint)?, narrow("percent", one.percent)?))
            })?,
            spill_pools: each("spill_pools", proto.spill_pools, |pool: String| {
                parse("pool", &pool)
            })?,
        })
    }
}

fn endpoint((name, state): (&holdfast_types::EndpointName, &EndpointState)) -> pb::EndpointState {
    pb::EndpointState {
        endpoint: name.to_string(),
        verdict: state.verdict.to_proto(),
        since_ms: state.since.0,
        checks: state.checks.iter().map(check).collect(),
        probed_at_ms: state.probed_at.map(|at| at.0),
        role: state.role.as_ref().map(Convert::to_proto),
        serves_reads: state.serves_reads,
        never_up: state.never_up,
        flaps: state.flaps.0.into(),
        expected_down: state.expected_down,
        ejected: state.ejected,
        reinstated_at_ms: state.reinstated_at.map(|at| at.0),
        looked_clean: state.looked_clean,
    }
}

fn from_endpoint(
    proto: pb::EndpointState,
) -> Result<(holdfast_types::EndpointName, EndpointState), DecodeError> {
    let state = EndpointState {
        verdict: enumerated("verdict", proto.verdict)?,
        since: Timestamp(proto.since_ms),
        checks: each("checks", proto.checks, from_check)?,
        probed_at: proto.probed_at_ms.map(Timestamp),
        role: optional("role", proto.role)?,
        serves_reads: proto.serves_reads,
        never_up: proto.never_up,
        flaps: Flaps(narrow("flaps", proto.flaps)?),
        expected_down: proto.expected_down,
        ejected: proto.ejected,
        reinstated_at: proto.reinstated_at_ms.map(Timestamp),
        looked_clean: proto.looked_clean,
    };
    Ok((parse("endpoint", &proto.endpoint)?, state))
}

fn check((name, state): (&holdfast_types::CheckName, &CheckState)) -> pb::CheckState {
    pb::CheckState {
        check: name.to_string(),
        fingerprint: state.fingerprint,
        verdict: state.verdict.to_proto(),
        opinions: state.opinions.iter().map(opinion).collect(),
        comparison: state.comparison.as_deref().map(Convert::to_proto),
        reported_at_secs: state.reported_at_secs,
        failure_percent: state.failure_percent.into(),
        wait_ends_ms: state.wait_ends.map(|at| at.0),
        was_down: state.was_down,
    }
}

fn from_check(
    proto: pb::CheckState,
) -> Result<(holdfast_types::CheckName, CheckState), DecodeError> {
    let opinions = each("opinions", proto.opinions, from_opinion)?;
    let verdict = enumerated("verdict", proto.verdict)?;
    let comparison = optional("comparison", proto.comparison)?.map(Box::new);
    let state = CheckState {
        fingerprint: proto.fingerprint,
        verdict,
        opinions,
        comparison,
        reported_at_secs: proto.reported_at_secs,
        wait_ends: proto.wait_ends_ms.map(Timestamp),
        was_down: proto.was_down,
        failure_percent: narrow("failure_percent", proto.failure_percent)?,
    };
    Ok((parse("check", &proto.check)?, state))
}

fn opinion((agent, state): (&AgentId, &OpinionState)) -> pb::OpinionState {
    pb::OpinionState {
        agent: agent.0,
        state: state.state.to_proto(),
        failure: state.failure.as_deref().map(Convert::to_proto),
        since_ms: state.since.0,
        band: state.band.into(),
        latency_us: state.latency_us,
        role: state.role.as_ref().map(Convert::to_proto),
        sequence: state.sequence,
        boot: state.boot.0,
        recorded_at_ms: state.recorded_at.0,
        abstention: state.abstention.as_deref().map(Convert::to_proto),
        vote: state.vote.as_deref().map(SignedVote::to_proto),
        drill_fault_ms: state.drill_fault.map(|since| since.0),
        failure_percent: state.failure_percent.into(),
    }
}

fn from_opinion(proto: pb::OpinionState) -> Result<(AgentId, OpinionState), DecodeError> {
    let state = OpinionState {
        state: enumerated("state", proto.state)?,
        failure: optional("failure", proto.failure)?.map(Box::new),
        since: Timestamp(proto.since_ms),
        band: narrow("band", proto.band)?,
        latency_us: proto.latency_us,
        role: optional("role", proto.role)?,
        sequence: proto.sequence,
        boot: BootId(proto.boot),
        recorded_at: Timestamp(proto.recorded_at_ms),
        abstention: optional("abstention", proto.abstention)?.map(Box::new),
        vote: optional::<SignedVote>("vote", proto.vote)?.map(Arc::new),
        drill_fault: proto.drill_fault_ms.map(Timestamp),
        failure_percent: narrow("failure_percent", proto.failure_percent)?,
    };
    Ok((AgentId(proto.agent), state))
}
