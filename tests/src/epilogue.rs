//! What must hold after every story, whatever happened in it.
//!
//! Once the agents have come to rest at one index: equal state hashes, equal audit heads, every chain verified by the
//! CLI, equal records, equal epochs. Then the shared checkers go over what was recorded: S1, S3, S9 and S14 record
//! by record, and S4 for what each agent's DNS answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use hickory_proto::op::ResponseCode;
use holdfast_failover::answers::Answers;
use holdfast_failover::decision::Selection;
use holdfast_failover::status::{Agent, ServiceStatus};
use holdfast_failover::ttl::Ttl;
use holdfast_state::analysis::invariant::{
    Budget, Evidence, Observed, OneSelection, Served, check_chain,
};
use holdfast_state::audit::chain::{Head, Record};
use holdfast_state::view::View;
use holdfast_types::spec::{Address, Service};
use holdfast_types::{AgentId, Epoch, GroupId, ServiceId, SharedMap, Timestamp};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_client::AuditServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;

use crate::cluster::{Cluster, LIMIT};
use crate::dns::Answer;
use crate::poll;

const PAGE: u32 = 1000;

/// What an agent shows of itself at rest.
#[derive(Debug)]
struct Testimony {
    node: AgentId,
    cluster: pb::GetClusterResponse,
    services: Vec<pb::ServiceEntry>,
    records: Vec<Record>,
    /// What its DNS answered for each service, at that same index.
    answers: Vec<(ServiceId, Answer)>,
}

/// Holds the agents that run to every property. Errors: the first that does not hold.
pub fn hold(cluster: &Cluster) -> Result<()> {
    let testimonies = poll::until("all agents at rest at one index", LIMIT, || at_rest(cluster))?;
    let first = testimonies.first().ok_or_else(|| anyhow!("no agent runs"))?;
    ensure!(!first.records.is_empty(), "a story without a record");
    for one in &testimonies {
        ensure!(
            one.cluster.state_hash == first.cluster.state_hash,
            "S13: states differ at one index"
        );
        ensure!(one.records == first.records, "S13: records differ");
        ensure!(epochs(one) == epochs(first), "epochs differ");
        let verified = cluster.cli_at(place(one), &["audit", "verify"])?.ok();
        verified.with_context(|| format!("audit verify on agent {}", one.node))?;
    }
    check_export(cluster, first)?;
    let mut one_selection = OneSelection::default();
    let mut served = Served::default();
    for one in &testimonies {
        let view = view(one)?;
        check_records(one, &view, &mut one_selection)?;
        served.commit(one.node, &view);
        check_answers(one, &mut served)?;
    }
    Ok(())
}

fn place(one: &Testimony) -> usize {
    usize::try_from(one.node.0).expect("an agent's number is small") - 1
}

fn epochs(one: &Testimony) -> BTreeMap<String, u64> {
    let epoch = |entry: &pb::ServiceEntry| entry.status.as_ref().map_or(0, |status| status.epoch);
    let id = |entry: &pb::ServiceEntry| {
        entry.spec.as_ref().map_or_else(String::new, |spec| spec.id.clone())
    };
    one.services.iter().map(|entry| (id(entry), epoch(entry))).collect()
}

/// Asks every agent for everything. Errors: they are at different indexes, or moved meanwhile.
fn at_rest(cluster: &Cluster) -> Result<Vec<Testimony>> {
    let mut testimonies = Vec::new();
    for place in cluster.running() {
        let before = cluster.cluster_as_seen_by(place)?;
        let (services, records) = (services(cluster, place)?, records(cluster, place)?);
        let answers = answers(cluster, place, &services)?;
        let after = cluster.cluster_as_seen_by(place)?;
        let head = after.audit_head.clone().unwrap_or_default();
        ensure!(
            before.state_hash_index == after.state_hash_index,
            "agent {} is not at rest",
            place + 1
        );
        ensure!(
            before.dns_index == before.state_hash_index,
            "the DNS of agent {} is behind",
            place + 1
        );
        ensure!(
            after.audit_stored.as_ref() == Some(&head),
            "the audit store of agent {} is behind",
            place + 1
        );
        ensure!(after.audit_problem.is_empty(), "the audit store stopped: {}", after.audit_problem);
        ensure!(
            records.last().map(|last| last.hash.to_string()) == Some(head.hash),
            "records of agent {} do not reach the head",
            place + 1
        );
        testimonies.push(Testimony {
            node: AgentId(place as u64 + 1),
            cluster: after,
            services,
            records,
            answers,
        });
    }
    let indexes: Vec<u64> = testimonies.iter().map(|one| one.cluster.state_hash_index).collect();
    ensure!(indexes.windows(2).all(|pair| pair[0] == pair[1]), "the agents are at {indexes:?}");
    Ok(testimonies)
}

fn services(cluster: &Cluster, place: usize) -> Result<Vec<pb::ServiceEntry>> {
    let request = pb::ListServicesRequest {
        consistency: pb::Consistency::Stale.into(),
        page_size: PAGE,
        ..pb::ListServicesRequest::default()
    };
    cluster.call(place, async |channel| {
        Ok(RegistryServiceClient::new(channel).list_services(request).await?.into_inner().services)
    })
}

/// Every audit record that an agent has, oldest first, with the stubs of pruned ones.
pub fn records(cluster: &Cluster, place: usize) -> Result<Vec<Record>> {
    let mut all = listed(cluster, place, "")?;
    if all.iter().any(|record| record.content.event.kind() == "audit.pruned") {
        all.extend(listed(cluster, place, "record.pruned")?);
        all.sort_by_key(|record| record.sequence);
    }
    Ok(all)
}

fn listed(cluster: &Cluster, place: usize, kind: &str) -> Result<Vec<Record>> {
    let filter = Some(pb::AuditFilter { kind: kind.to_owned(), ..pb::AuditFilter::default() });
    let found = cluster.call(place, async |channel| {
        let mut client = AuditServiceClient::new(channel);
        let mut request =
            pb::ListRecordsRequest { filter, page_size: PAGE, ..pb::ListRecordsRequest::default() };
        let mut found = Vec::new();
        loop {
            let page = client.list_records(request.clone()).await?.into_inner();
            found.extend(page.records);
            if page.next_page_token.is_empty() {
                return Ok(found);
            }
            request.page_token = page.next_page_token;
        }
    })?;
    found.into_iter().map(|record| Ok(Record::from_proto(record)?)).collect()
}

/// `holdfast audit export` holds the same records, in order.
fn check_export(cluster: &Cluster, one: &Testimony) -> Result<()> {
    let text = cluster.cli_at(place(one), &["audit", "export"])?.ok()?;
    let mut exported = Vec::new();
    for line in text.lines() {
        let line: serde_json::Value =
            serde_json::from_str(line).with_context(|| line.to_owned())?;
        let hash = line["hash"].as_str().unwrap_or_default().to_owned();
        exported.push((line["sequence"].as_u64().unwrap_or_default(), hash));
    }
    let kept: Vec<_> =
        one.records.iter().map(|record| (record.sequence, record.hash.to_string())).collect();
    // Records may have followed since; what was there is there.
    ensure!(exported.starts_with(&kept), "the export differs from the records");
    Ok(())
}

fn check_records(one: &Testimony, view: &View, one_selection: &mut OneSelection) -> Result<()> {
    let head = check_chain(Head::EMPTY, &one.records)?;
    ensure!(Some(head) == view.audit, "S14: the records end elsewhere than the state says");
    if one.records.iter().any(Record::is_pruned) {
        // The other checkers need every verdict and every move.
        return Ok(());
    }
    // All at once: the view is the last one, and shows neither the rules nor the verdicts that a declaration found.
    Evidence::default().check(view, &one.records)?;
    Budget::default().check(view, &one.records)?;
    one_selection.check(view, &one.records)?;
    Ok(())
}

/// Asks an agent's DNS for the name of each service that is not external.
fn answers(
    cluster: &Cluster,
    place: usize,
    services: &[pb::ServiceEntry],
) -> Result<Vec<(ServiceId, Answer)>> {
    let mut answers = Vec::new();
    for entry in services {
        let spec = status(entry)?.spec;
        if !spec.dns.external {
            answers.push((spec.id.clone(), cluster.ask(place, spec.dns.name.as_str())?));
        }
    }
    Ok(answers)
}

/// S4: what an agent's DNS answers is what it has applied.
fn check_answers(one: &Testimony, served: &mut Served) -> Result<()> {
    let view = view(one)?;
    for (id, answer) in &one.answers {
        let refused = match answer.code {
            ResponseCode::NoError => false,
            ResponseCode::ServFail => true,
            other => bail!("S8: {id} is answered with {other}"),
        };
        // `Answer` holds addresses only, so a CNAME cannot be compared here.
        let mut selected = view.services.get(id).into_iter().flat_map(|it| &it.selection.served);
        if !refused
            && answer.addresses.is_empty()
            && selected.any(|it| it.address.host_name().is_some())
        {
            continue;
        }
        // A flattened address stands for its host name.
        let endpoint_of = |ip| {
            let status = view.services.get(id)?;
            let mut served = status.selection.served.iter().map(|one| &one.address);
            served.find(|address| status.hosts.ips(address).contains(&ip)).cloned()
        };
        let ips = answer.addresses.iter().map(|ip| (*ip).into());
        let addresses = ips.map(|ip| endpoint_of(ip).unwrap_or(Address::Ip(ip))).collect();
        served.check(&Observed { server: one.node, service: id.clone(), addresses, refused })?;
    }
    Ok(())
}

/// The part of an agent's view that the checkers look at.
fn view(one: &Testimony) -> Result<View> {
    let mut services = SharedMap::new();
    for entry in &one.services {
        let status = status(entry)?;
        services.insert(status.spec.id.clone(), Arc::new(status));
    }
    let (mut agents, mut roles) = (BTreeMap::new(), BTreeMap::new());
    for member in &one.cluster.members {
        let id = AgentId(member.id);
        let (name, region) = (member.name.parse()?, member.region.parse()?);
        let its = holdfast_state::cluster::agent_roles::AgentRoles::from_names(&member.roles)
            .unwrap_or_default();
        agents.insert(id, Agent { id, name, region, observer: its.prober, heard: None });
        roles.insert(id, its);
    }
    let audit = one.cluster.audit_head.clone().map(Head::from_proto).transpose()?;
    let answers = Answers {
        group: GroupId(1),
        index: one.cluster.state_hash_index,
        logic_version: one.cluster.logic_version,
        ..Answers::default()
    };
    let voters = one.cluster.members.iter().filter(|member| member.voter);
    let voters = Arc::new(voters.map(|member| AgentId(member.id)).collect());
    Ok(View {
        answers: Arc::new(answers),
        services,
        agents: Arc::new(agents),
        roles: Arc::new(roles),
        voters,
        audit,
        ..View::default()
    })
}

fn status(entry: &pb::ServiceEntry) -> Result<ServiceStatus> {
    let spec = entry.spec.clone().ok_or_else(|| anyhow!("a service without its declaration"))?;
    let status = entry.status.clone().ok_or_else(|| anyhow!("a service without its status"))?;
    let selection = status.selection.ok_or_else(|| anyhow!("a status without a selection"))?;
    let ttl = status.ttl.ok_or_else(|| anyhow!("a status without a TTL"))?;
    Ok(ServiceStatus {
        allows_cname: true,
        deliveries: Vec::new(),
        ttl_floor: Duration::ZERO,
        spec: Arc::new(Service::from_proto(spec)?),
        revision: entry.revision,
        epoch: Epoch(status.epoch),
        selection: Arc::new(Selection::from_proto(selection)?),
        selected_at: Timestamp(status.selected_at_ms),
        steps: Arc::default(),
        decided_at: Timestamp(status.decided_at_ms),
        writer: None,
        authorization: status
            .authorization
            .map(holdfast_failover::writer_lease::Authorization::from_proto)
            .transpose()?
            .map(Arc::new),
        blocked: None,
        moves: Vec::new(),
        rerouting: Default::default(),
        endpoints: Vec::new(),
        ttl: Ttl::from_proto(ttl)?,
        convergence: None,
        guidance: Default::default(),
        leased: Default::default(),
        hosts: holdfast_failover::host_names::Hosts::from_proto(status.hosts)?,
    })
}

/// The records of one service, oldest first, as an agent has them.
pub fn records_of(cluster: &Cluster, place: usize, service: &str) -> Result<Vec<Record>> {
    let service = ServiceId::new(service)?;
    let mut found = records(cluster, place)?;
    found.retain(|record| record.content.service.as_ref() == Some(&service));
    Ok(found)
}
