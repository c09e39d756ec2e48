//! Cluster membership, joins and forced recovery. `ClusterService` responds even without a leader.

mod enroll;
mod force_recovery;
pub(crate) mod join;
mod probe_sources;

use std::sync::Arc;

use holdfast_audit::Health;
use holdfast_failover::quorum_margin::{LOST_AFTER, Voter, VoterView, are_reports_missing};
use holdfast_state::cluster::membership::{self as joining, MembershipChange};
use holdfast_state::{Command, State, View};
use holdfast_types::logic_version::SILENT_MEMBER_REMOVAL;
use holdfast_types::spec::SettingsChange;
use holdfast_types::time::{millis, spelled};
use holdfast_types::{AgentId, AgentName, RegionName};
use holdfast_wire::Convert as _;
use holdfast_wire::convert::request_id;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::cluster_service_server::ClusterService;
use holdfast_wire::tls::ServerTls;
use tonic::{Code, Request, Response, Status};

use crate::consensus::{GroupMember, GroupOverview, MemberRole, NewMember};
use crate::node::{ReadinessPart, Task, Upgrade};
use crate::server::caller::Call;
use crate::server::context::{Changed, Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::named;

/// ClusterService.
#[derive(Debug)]
pub(crate) struct Cluster(pub(crate) Context);

impl Cluster {
    /// Has a change of membership agreed on and carried out. Errors: each with the request's id.
    async fn change<T: holdfast_wire::pb::Payload>(
        &self,
        call: &Call<T>,
        id: &str,
        change: Result<MembershipChange, Refusal>,
    ) -> Result<Changed, Status> {
        let leaving = match &change {
            Ok(MembershipChange::Remove(agent)) => Some(*agent),
            _ => None,
        };
        let changed = self.0.try_change(call, id, change.map(Command::RequestMembership)).await;
        changed.map_err(|refusal| {
            let refusal = match leaving.filter(|_| refusal.is_about_membership()) {
                Some(agent) => self.or_once_silent(agent, refusal),
                None => refusal,
            };
            refusal.with("request_id", id).into()
        })
    }

    /// Adds when the removal is possible that would leave one region with too many votes, if the agent is off.
    fn or_once_silent(&self, agent: AgentId, refusal: Refusal) -> Refusal {
        let view = self.0.latest();
        let is_heard = view.agents.get(&agent).is_some_and(|known| known.heard.is_some());
        // Else another rule stands against it.
        let is_about_votes = view.voters.len() > 1 && !self.0.deps.agreement.overview().joint;
        if !is_heard || !is_about_votes || view.answers.logic_version < SILENT_MEMBER_REMOVAL {
            return refusal;
        }
        let time = spelled(self.0.deps.facts.silent_after());
        refusal.or(&format!(
            "if agent {agent} is down, repeat this once it has been unreachable for {time}"
        ))
    }

    /// The node that is to join, as its own answer completes it.
    async fn joining(
        &self,
        call: &Call<pb::AddMemberRequest>,
    ) -> Result<MembershipChange, Refusal> {
        request_id(&call.body.request_id)?;
        let new = new_member(&call.body)?;
        let directory = self.0.deps.agreement.directory_of(&new, call.within).await;
        let directory = directory.map_err(|error| self.0.unavailable(error))?;
        let NewMember { id, name, region, peer_address, api_address } = new;
        let member = joining::Member { name, region, peer_address, api_address, directory };
        Ok(MembershipChange::Add { id, member })
    }
}

impl ClusterService for Cluster {
    async fn get_cluster(
        &self,
        request: Request<pb::GetClusterRequest>,
    ) -> Result<Response<pb::GetClusterResponse>, Status> {
        let call = Call::of(request)?;
        let overview = self.0.deps.agreement.overview();
        let view = self.0.latest();
        let mut page = page(&self.0, &overview, &view);
        let actor = &call.caller.actor;
        // Everyone may ask for the cluster, but these name services and zones.
        if let Some(node) = page.node.as_mut().filter(|node| !node.dns_providers.is_empty())
            && view.rights.check(actor, &view.rights.to_read_all(actor)).is_err()
        {
            node.dns_providers.clear();
        }
        if call.body.with_probe_sources
            && view.rights.check(actor, &view.rights.to_read_all(actor)).is_ok()
        {
            page.probe_sources = probe_sources::find(Arc::clone(&view)).await;
        }
        if call.body.with_state_hash {
            let (index, hash) = self.0.deps.agreement.state_hash();
            page.state_hash = hash.to_string();
            page.state_hash_index = index;
        }
        Ok(at(overview.applied_index, page))
    }

    async fn add_member(
        &self,
        request: Request<pb::AddMemberRequest>,
    ) -> Result<Response<pb::AddMemberResponse>, Status> {
        let call = Call::of(request)?;
        let change = self.joining(&call).await;
        let changed = self.change(&call, &call.body.request_id, change).await?;
        Ok(at(changed.index, pb::AddMemberResponse { id: call.body.id }))
    }

    async fn promote_member(
        &self,
        request: Request<pb::PromoteMemberRequest>,
    ) -> Result<Response<pb::PromoteMemberResponse>, Status> {
        let call = Call::of(request)?;
        let change = member_id(call.body.id).map(MembershipChange::Promote);
        let changed = self.change(&call, &call.body.request_id, change).await?;
        Ok(at(changed.index, pb::PromoteMemberResponse {}))
    }

    async fn remove_member(
        &self,
        request: Request<pb::RemoveMemberRequest>,
    ) -> Result<Response<pb::RemoveMemberResponse>, Status> {
        let call = Call::of(request)?;
        let change = member_id(call.body.id).map(MembershipChange::Remove);
        let changed = self.change(&call, &call.body.request_id, change).await?;
        Ok(at(changed.index, pb::RemoveMemberResponse {}))
    }

    async fn transfer_leadership(
        &self,
        request: Request<pb::TransferLeadershipRequest>,
    ) -> Result<Response<pb::TransferLeadershipResponse>, Status> {
        let call = Call::of(request)?;
        let change = MembershipChange::TransferLeadership(AgentId(call.body.to));
        let changed = self.change(&call, &call.body.request_id, Ok(change)).await?;
        let leader = self.0.deps.agreement.overview().leader.map_or(0, |id| id.0);
        Ok(at(changed.index, pb::TransferLeadershipResponse { leader }))
    }

    async fn update_member(
        &self,
        request: Request<pb::UpdateMemberRequest>,
    ) -> Result<Response<pb::UpdateMemberResponse>, Status> {
        let call = Call::of(request)?;
        let changed = self.change(&call, &call.body.request_id, moved(&call.body)).await?;
        Ok(at(changed.index, pb::UpdateMemberResponse {}))
    }

    async fn recover_cluster(
        &self,
        request: Request<pb::RecoverClusterRequest>,
    ) -> Result<Response<pb::RecoverClusterResponse>, Status> {
        let call = Call::of(request)?;
        Ok(force_recovery::recover(&self.0, call).await?)
    }

    async fn change_settings(
        &self,
        request: Request<pb::ChangeSettingsRequest>,
    ) -> Result<Response<pb::ChangeSettingsResponse>, Status> {
        let call = Call::of(request)?;
        let change = settings_change(&call).map(Command::ChangeSettings);
        let changed = self.0.change(&call, &call.body.request_id, change).await?;
        Ok(at(changed.index, pb::ChangeSettingsResponse { index: changed.index }))
    }

    async fn finalize_upgrade(
        &self,
        request: Request<pb::FinalizeUpgradeRequest>,
    ) -> Result<Response<pb::FinalizeUpgradeResponse>, Status> {
        let call = Call::of(request)?;
        let view = self.0.agreed(call.within).await?;
        let Some(upgrade) = self.0.deps.gate.ask().await else {
            let logic_version = view.answers.logic_version;
            return Ok(at(view.answers.index, pb::FinalizeUpgradeResponse { logic_version }));
        };
        let version = upgrade.logic_version;
        let raise = raise(&upgrade, view.answers.logic_version);
        let changed = self.0.change(&call, &call.body.request_id, raise).await?;
        Ok(at(changed.index, pb::FinalizeUpgradeResponse { logic_version: version }))
    }
}

/// The command that brings newer rules into force. Errors: who holds them back.
fn raise(upgrade: &Upgrade, in_force: u32) -> Result<Command, Refusal> {
    if upgrade.held_back_by.is_empty() {
        return Ok(Command::RaiseLogicVersion { version: upgrade.logic_version });
    }
    Err(Refusal::new(
        Code::FailedPrecondition,
        "HELD_BACK",
        format!("the cluster stays at version {in_force}: {}", upgrade.holding_back()),
        "upgrade or start these agents, or remove them with `holdfast cluster remove`",
    ))
}

fn settings_change(call: &Call<pb::ChangeSettingsRequest>) -> Result<SettingsChange, Refusal> {
    let change = SettingsChange::from_proto(call.body.change.unwrap_or_default());
    let change = change.map_err(|error| Refusal::field("change", error.to_string()))?;
    if change == SettingsChange::default() {
        return Err(Refusal::field("change", "nothing to change; specify at least one setting"));
    }
    Ok(change)
}

fn member_id(id: u64) -> Result<AgentId, Refusal> {
    if id == 0 {
        return Err(Refusal::field("id", "it is missing"));
    }
    Ok(AgentId(id))
}

fn address(field: &str, text: &str) -> Result<String, Refusal> {
    let parsed: Result<std::net::SocketAddr, _> = text.parse();
    parsed.map(|_| text.to_owned()).map_err(|_| {
        Refusal::field(field, format!("{text:.80?} is not IP:PORT; agents are reached by IP"))
    })
}

fn moved(body: &pb::UpdateMemberRequest) -> Result<MembershipChange, Refusal> {
    let given = |field: &str, text: &Option<String>| {
        text.as_ref().map(|text| address(field, text)).transpose()
    };
    let peer_address = given("peer_address", &body.peer_address)?;
    let api_address = given("api_address", &body.api_address)?;
    if peer_address.is_none() && api_address.is_none() {
        return Err(Refusal::field("peer_address", "nothing to change; specify an address"));
    }
    Ok(MembershipChange::Update { id: member_id(body.id)?, peer_address, api_address })
}

fn new_member(body: &pb::AddMemberRequest) -> Result<NewMember, Refusal> {
    Ok(NewMember {
        id: member_id(body.id)?,
        name: named::<AgentName>("name", &body.name)?.to_string(),
        region: named::<RegionName>("region", &body.region)?.to_string(),
        peer_address: address("peer_address", &body.peer_address)?,
        api_address: address("api_address", &body.api_address)?,
    })
}

fn page(context: &Context, overview: &GroupOverview, view: &Arc<View>) -> pb::GetClusterResponse {
    let audit = &context.deps.audit;
    let audit_problem = match audit.health() {
        Health::Writable => String::new(),
        Health::Backfilling { missing } => {
            format!("waiting for audit records {}..={} from a peer", missing.start(), missing.end())
        }
        Health::Halted { reason, .. } => reason,
    };
    let pace = context.deps.agreement.pace();
    let member = |one: &GroupMember| {
        let round_trip = pace.as_ref().and_then(|pace| pace.round_trips.get(&one.id));
        let round_trip_us = round_trip.and_then(|took| u64::try_from(took.as_micros()).ok());
        pb::Member { round_trip_us, ..member(one, overview, view) }
    };
    pb::GetClusterResponse {
        cluster: context.deps.facts.identity().cluster,
        group: overview.group.0,
        generation: overview.generation,
        node: Some(node(context, overview)),
        members: overview.members.iter().map(member).collect(),
        leader: overview.leader.map_or(0, |id| id.0),
        term: overview.term,
        quorum: overview.quorum,
        quorum_margin: Some(quorum_margin(overview, view)),
        last_log_index: overview.log_end.index,
        last_log_term: overview.log_end.term,
        quorum_lost_ms: overview.quorum_lost.map(millis),
        dismissed: overview.dismissed,
        committed_index: overview.committed_index,
        applied_index: overview.applied_index,
        snapshot_index: overview.snapshot_index,
        logic_version: view.answers.logic_version,
        upgrade: context.deps.gate.upgrade().map(|next| upgrade(&next, view)),
        state_hash: String::new(),
        state_hash_index: 0,
        probe_sources: Vec::new(),
        audit_head: Some(overview.audit_head.to_proto()),
        audit_stored: Some(audit.head().to_proto()),
        audit_problem,
        dns_index: view.answers.index,
        dns_at_ms: view.answers.at.0,
        requested_change: overview.requested.as_ref().map(MembershipChange::to_proto),
        joint: overview.joint,
        settings: Some(view.settings.to_proto()),
        timers: pace.as_ref().map(|pace| pb::RaftTimers {
            heartbeat_ms: millis(pace.timings.heartbeat),
            election_min_ms: millis(pace.timings.election_min),
            election_max_ms: millis(pace.timings.election_max),
            measured: pace.measured,
        }),
    }
}

fn quorum_margin(overview: &GroupOverview, view: &View) -> pb::QuorumMargin {
    let voter = |member: &GroupMember| Voter {
        id: member.id,
        is_leader: overview.leader == Some(member.id),
        acknowledged_ago: member.last_heard,
        reports_missing: view.agents.get(&member.id).is_some_and(are_reports_missing),
    };
    let voters = VoterView {
        voters: overview.members.iter().filter(|member| member.voter).map(voter).collect(),
        is_from_leader: overview.members.iter().any(|member| member.matched_index.is_some()),
        has_quorum: overview.quorum,
    };
    let margin = voters.margin(LOST_AFTER);
    pb::QuorumMargin {
        spare: margin.spare(),
        lost_voters: margin.lost.iter().map(|id| id.0).collect(),
    }
}

fn upgrade(next: &Upgrade, view: &View) -> pb::Upgrade {
    let held_back_by = next.held_back_by.iter().map(|holds_back| pb::HoldsBack {
        member: holds_back.member.clone(),
        why: holds_back.why.clone(),
    });
    pb::Upgrade {
        logic_version: next.logic_version,
        held_back_by: held_back_by.collect(),
        due_at_ms: next.due(view.settings.upgrade_wait()).map(|at| at.0),
    }
}

fn node(context: &Context, overview: &GroupOverview) -> pb::Node {
    let (facts, tls) = (&context.deps.facts, context.tls.as_ref().and_then(ServerTls::material));
    let authorities = tls.iter().flat_map(|tls| tls.authorities());
    let identity = facts.identity();
    let (readiness, xdp_fallbacks) = (facts.readiness(), facts.xdp_fallbacks());
    let role = match overview.role {
        MemberRole::Learner => pb::Role::Learner,
        MemberRole::Follower => pb::Role::Follower,
        MemberRole::Candidate => pb::Role::Candidate,
        MemberRole::Leader => pb::Role::Leader,
        MemberRole::Stopped => pb::Role::Stopped,
    };
    pb::Node {
        id: identity.id.0,
        name: identity.name,
        region: identity.region,
        version: identity.version,
        role: role as i32,
        ready: readiness.iter().all(|part| part.ready),
        readiness: readiness.into_iter().map(part).collect(),
        tasks: facts.tasks().into_iter().map(task).collect(),
        peer_address: identity.addresses.peer,
        api_address: identity.addresses.api,
        dns_address: identity.addresses.dns,
        http_address: identity.addresses.http,
        certificate_expires_at_ms: facts.certificate_expires().map(|at| at.0),
        certificate_problem: facts.certificate_problem().unwrap_or_default(),
        certificate: tls.as_ref().map(|tls| tls.certificate().info(Some(tls.signer()))),
        authorities: authorities.map(|one| one.info(None)).collect(),
        disk_problem: facts.disk_problem().unwrap_or_default(),
        audit_alteration: facts.audit_alteration().unwrap_or_default(),
        lane_problems: facts.answering().map(|lanes| lanes.problems()).unwrap_or_default(),
        xdp_problems: xdp_fallbacks.iter().map(xdp_problem).collect(),
        dns_providers: facts.dns_providers(),
        decision_problem: facts.decision_problem().unwrap_or_default(),
        xds_problems: facts.xds_problems(),
        identity_provider_problem: facts.identity_provider_problem().unwrap_or_default(),
        xdp_fallbacks,
        checkpoint_problem: facts.checkpoint_problem().unwrap_or_default(),
        started_at_ms: identity.started_at.0,
        anchors: Some(identity.anchors),
        anchor_problem: facts.anchor_problem().unwrap_or_default(),
        logic_version: State::LOGIC_VERSION,
    }
}

/// The one sentence that older clients read.
fn xdp_problem(fallback: &pb::XdpFallback) -> String {
    format!("{}: {}; {}", fallback.interface, fallback.reason, fallback.next_step)
}

fn part(part: ReadinessPart) -> pb::ReadinessPart {
    pb::ReadinessPart { name: part.name, ready: part.ready, detail: part.detail }
}

fn task(task: Task) -> pb::Task {
    pb::Task {
        name: task.name,
        state: task.state,
        restarts: u32::try_from(task.restarts).unwrap_or(u32::MAX),
        last_error: task.last_error.unwrap_or_default(),
    }
}

fn member(member: &GroupMember, overview: &GroupOverview, view: &View) -> pb::Member {
    let agent = view.agents.get(&member.id);
    let roles = view.roles.get(&member.id).map(|roles| roles.names()).unwrap_or_default();
    pb::Member {
        id: member.id.0,
        name: member.name.clone(),
        region: member.region.clone(),
        peer_address: member.peer_address.clone(),
        api_address: member.api_address.clone(),
        voter: member.voter,
        leader: overview.leader == Some(member.id),
        matched_index: member.matched_index,
        last_heard_ms: member.last_heard.map(millis),
        observing: agent.is_some_and(|agent| agent.heard.is_some()),
        roles: roles.into_iter().map(str::to_owned).collect(),
        round_trip_us: None,
    }
}
