//! A node with a real state machine and audit log behind a real server, and a client of it.

mod declarations;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_audit::{AuditLog, Config, MemoryStore};
use holdfast_consensus::{GroupPace, LogEnd, QuorumContact, RecoverError, RecoveryOrder};
use holdfast_failover::answers::Answers;
use holdfast_failover::observation::Target;
use holdfast_failover::overrides::Order;
use holdfast_failover::propagation::{Delegation, ParentSighting, Seen, Sighting, Unasked};
use holdfast_failover::recovery_time::GroupTimes;
use holdfast_failover::writer_lease::LeaseHolder;
use holdfast_ops::resource::Resource;
use holdfast_seal::{Sealer, SealingKeys};
use holdfast_state::audit::chain::{Hash, Head, Record};
use holdfast_state::cluster::membership::{self as joining, MembershipChange};
use holdfast_state::failover::traffic::{TrafficPreview, TrafficRequest};
use holdfast_state::recovery::run::{DryRun, RunRequest};
use holdfast_state::{
    Actor, AnswerChange, Command, Declared, Entry, OpinionHistory, OpinionLog, Outcome, Rejection,
    State, View,
};
use holdfast_testkit::TestClock;
use holdfast_types::spec::{Service, SpecError, Zone};
use holdfast_types::time::millis;
use holdfast_types::zone::signing::Ds;
use holdfast_types::{AgentId, GroupId, RequestId, ServiceId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::entry;
use holdfast_wire::lookup::Lookup;
use holdfast_wire::pb::v1 as pb;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio_stream::wrappers::WatchStream;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint};

pub(super) use self::declarations::{apply, apply_zone, service, zone};
use crate::consensus::{
    AgreementError, Consensus, GroupMember, GroupOverview, MemberRole, NewMember,
};
use crate::node::{
    Addresses, HeartbeatSink, HoldsBack, NodeFacts, NodeIdentity, Propagation, PropagationResults,
    ReadinessPart, Task, Undelivered, Upgrade, VersionGate,
};
use crate::{ApiConfig, ApiServerError, Deps, serve};

/// 2026-01-01.
pub(super) const NOW: Timestamp = Timestamp(1_767_225_600_000);

/// One replica, which agrees with itself.
pub(super) struct Replica {
    state: Mutex<State>,
    view: watch::Sender<Arc<View>>,
    audit: AuditLog,
    at: AtomicU64,
    /// How far the group's time is past the last contact with a quorum, and past the wall clock.
    pub(super) since_contact: Mutex<Duration>,
    pub(super) renewals: Mutex<Vec<LeaseHolder>>,
    pub(super) pace: Mutex<Option<GroupPace>>,
    /// Whether it says that there is a quorum.
    pub(super) quorum: watch::Sender<bool>,
    /// While it is lost, linearizable reads never return.
    pub(super) contact: watch::Sender<QuorumContact>,
    /// What every proposal and every linearizable read is answered with, where there is something.
    pub(super) broken: Mutex<Option<AgreementError>>,
    pub(super) beats: Mutex<Vec<Target>>,
    /// Why no beat reaches the leader, where none does.
    pub(super) undelivered: Mutex<Option<Undelivered>>,
    /// Why DNS answers SERVFAIL to every question, where it does.
    pub(super) withheld: Mutex<Option<String>>,
    /// Every command that was applied, in order.
    pub(super) commands: Mutex<Vec<Command>>,
    /// Whether its view waits for the next linearizable read, as that of a follower that is behind.
    pub(super) behind: AtomicBool,
    /// Records on their way to the store, while they are held up.
    held_up: Mutex<Option<Vec<Batch>>>,
    /// The agent that it says it is.
    pub(super) agent: Mutex<(AgentId, &'static str)>,
    /// The members that it lists, where these are others than itself alone.
    pub(super) listed: Mutex<Option<Vec<GroupMember>>>,
}

/// Records, and the index that they reach.
type Batch = (Vec<Record>, u64);

impl Replica {
    fn new() -> Self {
        Self::of(GroupId::GLOBAL)
    }

    pub(super) fn of(group: GroupId) -> Self {
        let mut state = State::new(group);
        let members = BTreeMap::from([(AgentId(1), joining(1))]);
        state.take_membership(0, members, BTreeSet::from([AgentId(1)]), false);
        let view = state.view();
        let store = Arc::new(MemoryStore::new());
        let (audit, _) = AuditLog::synchronous(store, &Config::default()).expect("an empty store");
        Self {
            state: Mutex::new(state),
            view: watch::Sender::new(view),
            audit,
            at: AtomicU64::new(NOW.0),
            quorum: watch::Sender::new(true),
            contact: watch::Sender::new(QuorumContact::Recent),
            broken: Mutex::default(),
            since_contact: Mutex::default(),
            renewals: Mutex::default(),
            pace: Mutex::default(),
            beats: Mutex::default(),
            undelivered: Mutex::default(),
            withheld: Mutex::default(),
            commands: Mutex::default(),
            behind: AtomicBool::new(false),
            held_up: Mutex::default(),
            agent: Mutex::new((AgentId(1), "eu-1")),
            listed: Mutex::default(),
        }
    }

    /// So much later is the next entry.
    pub(super) fn pass(&self, time: Duration) {
        self.at.fetch_add(millis(time), Ordering::Relaxed);
    }

    /// From here on, records do not arrive at the store.
    pub(super) fn hold_records_up(&self) {
        *self.held_up.lock().expect("not poisoned") = Some(Vec::new());
    }

    /// What was held up arrives.
    pub(super) fn let_records_arrive(&self) {
        let held_up = self.held_up.lock().expect("not poisoned").take();
        held_up.into_iter().flatten().for_each(|(records, index)| self.store(records, index));
    }

    fn store(&self, records: Vec<Record>, index: u64) {
        if let Some(held_up) = self.held_up.lock().expect("not poisoned").as_mut() {
            held_up.push((records, index));
            return;
        }
        self.audit.try_append(records, index).expect("the chain goes on");
    }

    pub(super) fn apply(&self, proposal: Proposal) -> Outcome {
        let Proposal { request_id, actor, command, digest } = proposal;
        let at = Timestamp(self.at.fetch_add(1, Ordering::Relaxed));
        let written = entry::encode(&Entry { at, request_id, actor, command, digest });
        let entry = entry::decode(&written).expect("our own bytes");
        let mut state = self.state.lock().expect("not poisoned");
        let index = state.index() + 1;
        let applied = state.apply(index, &entry);
        self.store(applied.records, index);
        self.commands.lock().expect("not poisoned").push(entry.command);
        if !self.behind.load(Ordering::Relaxed) {
            self.view.send_replace(state.view());
        }
        applied.outcome
    }

    /// Raft's log says that agents 1 to `count` are the members, and the first `voters` of them vote.
    pub(super) fn take_members(&self, count: u64, voters: u64) {
        self.take(count, voters, false);
    }

    /// As `take_members`, in the first of two entries: the voters before count as well.
    pub(super) fn take_half(&self, count: u64, voters: u64) {
        self.take(count, voters, true);
    }

    /// Raft's log says that the members are in these regions, and that all of them vote.
    pub(super) fn take_in(&self, regions: &[&str]) {
        let mut state = self.state.lock().expect("not poisoned");
        let placed = |(id, region): (u64, &&str)| {
            (AgentId(id), joining::Member { region: (*region).to_owned(), ..joining(id) })
        };
        let members: BTreeMap<_, _> = (1..).zip(regions).map(placed).collect();
        let (index, voters) = (state.index() + 1, members.keys().copied().collect());
        state.take_membership(index, members, voters, false);
    }

    fn take(&self, count: u64, voters: u64, joint: bool) {
        let mut state = self.state.lock().expect("not poisoned");
        let members = (1..=count).map(|id| (AgentId(id), joining(id))).collect();
        let index = state.index() + 1;
        state.take_membership(index, members, (1..=voters).map(AgentId).collect(), joint);
    }

    /// The change of membership that is agreed on and not carried out.
    pub(super) fn requested(&self) -> Option<MembershipChange> {
        requested_in(&self.state.lock().expect("not poisoned"))
    }

    fn check(&self) -> Result<(), AgreementError> {
        self.broken.lock().expect("not poisoned").clone().map_or(Ok(()), Err)
    }
}

fn requested_in(state: &State) -> Option<MembershipChange> {
    state.snapshot().membership.requested.as_ref().map(|requested| requested.change.clone())
}

#[async_trait]
impl Consensus for Replica {
    async fn propose(&self, proposal: Proposal, _: Duration) -> Result<Outcome, AgreementError> {
        self.check()?;
        Ok(self.apply(proposal))
    }

    fn time(&self) -> Timestamp {
        self.known_until() + *self.since_contact.lock().expect("not poisoned")
    }

    fn known_until(&self) -> Timestamp {
        NOW.max(self.view.current().answers.at)
    }

    async fn read_index_for_writer_lease(
        &self,
        holder: LeaseHolder,
        within: Duration,
    ) -> Result<u64, AgreementError> {
        self.renewals.lock().expect("not poisoned").push(holder);
        self.read_index(within).await
    }

    fn quorum_contact(&self) -> QuorumContact {
        self.contact.current()
    }

    async fn read_index(&self, _: Duration) -> Result<u64, AgreementError> {
        if self.quorum_contact() == QuorumContact::Lost {
            std::future::pending::<()>().await;
        }
        self.check()?;
        let mut state = self.state.lock().expect("not poisoned");
        if self.behind.swap(false, Ordering::Relaxed) {
            self.view.send_replace(state.view());
        }
        Ok(state.index())
    }

    fn view(&self) -> watch::Receiver<Arc<View>> {
        self.view.subscribe()
    }

    fn overview(&self) -> GroupOverview {
        let state = self.state.lock().expect("not poisoned");
        let listed = self.listed.lock().expect("not poisoned").clone();
        GroupOverview {
            group: state.snapshot().group,
            generation: 0,
            role: MemberRole::Leader,
            leader: Some(AgentId(1)),
            term: 1,
            quorum: self.quorum.current(),
            quorum_lost: (!self.quorum.current()).then_some(Duration::from_secs(90)),
            dismissed: false,
            log_end: LogEnd { term: 1, index: state.index() },
            former: vec!["eu-9".to_owned()],
            members: listed.unwrap_or_else(|| {
                vec![GroupMember {
                    id: AgentId(1),
                    name: "eu-1".to_owned(),
                    region: "eu".to_owned(),
                    peer_address: "127.0.0.1:7443".to_owned(),
                    api_address: "127.0.0.1:7444".to_owned(),
                    voter: true,
                    matched_index: None,
                    last_heard: None,
                }]
            }),
            requested: requested_in(&state),
            joint: state.snapshot().membership.joint,
            committed_index: state.index(),
            applied_index: state.index(),
            snapshot_index: 0,
            audit_head: state.audit_head(),
        }
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        WatchStream::from_changes(self.quorum.subscribe()).map(drop).boxed()
    }

    fn check_zone(&self, zone: &Zone, if_revision: Option<u64>) -> Result<Declared, Rejection> {
        self.state.lock().expect("not poisoned").check_zone(zone, if_revision)
    }

    fn check_service(
        &self,
        service: &Service,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.state.lock().expect("not poisoned").check_service(service, if_revision)
    }

    fn fork_state(&self) -> Option<holdfast_state::StateFork> {
        Some(self.state.lock().expect("not poisoned").fork())
    }

    fn is_request_acceptance_recorded(&self, actor: &Actor, id: RequestId) -> bool {
        self.state.lock().expect("not poisoned").is_request_acceptance_recorded(actor, id)
    }

    fn may(&self, actor: &Actor, command: &Command) -> Result<(), Rejection> {
        self.state.lock().expect("not poisoned").may(actor, command).map(drop)
    }

    fn check_resource(
        &self,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.state.lock().expect("not poisoned").check_resource(resource, if_revision)
    }

    fn check_release(&self, apex: &holdfast_types::DnsName, to: GroupId) -> Result<u64, Rejection> {
        self.state.lock().expect("not poisoned").check_release(apex, to)
    }

    fn preview_order(
        &self,
        service: &ServiceId,
        order: &Order,
        lasting: Duration,
    ) -> Result<Vec<AnswerChange>, Rejection> {
        self.state.lock().expect("not poisoned").preview_order(service, order, lasting)
    }

    fn preview_traffic(&self, request: &TrafficRequest<'_>) -> Result<TrafficPreview, Rejection> {
        self.state.lock().expect("not poisoned").preview_traffic(request)
    }

    fn dry_run(&self, request: &RunRequest) -> Result<DryRun, Rejection> {
        self.state.lock().expect("not poisoned").dry_run(request)
    }

    /// It keeps no changes, so a history has the present opinions alone.
    fn opinion_history(&self, service: &ServiceId) -> Option<OpinionHistory> {
        let state = self.state.lock().expect("not poisoned");
        OpinionLog::new(state.snapshot()).history(state.snapshot(), service, OpinionLog::MOST_TOLD)
    }

    fn pace(&self) -> Option<GroupPace> {
        self.pace.lock().expect("not poisoned").clone()
    }

    fn state_hash(&self) -> (u64, Hash) {
        let state = self.state.lock().expect("not poisoned");
        (state.index(), state.hash())
    }

    /// A group of one is its own quorum, unless that is said to be gone.
    async fn recover_alone(&self, order: RecoveryOrder) -> Result<u64, RecoverError> {
        if self.quorum.current() {
            return Err(RecoverError::Quorum(vec!["eu-2".to_owned()]));
        }
        if !order.lose_more {
            let (theirs, own) = (Some(LogEnd { term: 1, index: 9 }), LogEnd::default());
            return Err(RecoverError::More { name: "eu-2".to_owned(), theirs, own });
        }
        Ok(1)
    }

    async fn directory_of(&self, joining: &NewMember, _: Duration) -> Result<u128, AgreementError> {
        self.check()?;
        Ok(joining.id.0.into())
    }
}

#[async_trait]
impl HeartbeatSink for Replica {
    async fn beat(&self, targets: Vec<Target>) -> Result<(), Undelivered> {
        if let Some(undelivered) = self.undelivered.lock().expect("not poisoned").clone() {
            return Err(undelivered);
        }
        self.beats.lock().expect("not poisoned").extend(targets);
        Ok(())
    }
}

/// Every target tells what a resolver would that still has 192.0.2.9 for a minute.
#[async_trait]
impl Propagation for Replica {
    async fn look(&self, lookup: Lookup, zone: &Zone) -> PropagationResults {
        let seen = || Seen { data: vec!["192.0.2.9".to_owned()], ttl: Some(60), ..Seen::default() };
        let sighting = |target| Sighting {
            asker: "eu-1".to_owned(),
            target,
            seen: Ok(seen()),
            round_trip: Duration::from_millis(1),
        };
        assert!(lookup.parent, "whoever asks wants to know what the parent says");
        let delegation = Delegation {
            parent: ([192, 0, 2, 1], 53).into(),
            servers: vec![zone.name.clone()],
            glue: vec![],
            ds: Ds::from_data(&[0, 7, 13, 2, 1]).map(|ds| vec![ds]),
        };
        let told = |asker: &str, told| ParentSighting { asker: asker.to_owned(), told };
        PropagationResults {
            sightings: lookup.targets.into_iter().map(sighting).collect(),
            silent: vec!["eu-2".to_owned()],
            parent: vec![
                told("eu-1", Ok(delegation.clone())),
                told("us-1", Ok(delegation)),
                told("us-2", Err(Unasked { parent: None, why: "no resolver".to_owned() })),
            ],
        }
    }
}

impl NodeFacts for Replica {
    fn indicator_problem(&self, slo: &holdfast_types::ResourceName) -> Option<String> {
        (slo.as_str() == "unanswered").then(|| "it answered 503".to_owned())
    }

    fn identity(&self) -> NodeIdentity {
        let (id, name) = *self.agent.lock().expect("not poisoned");
        NodeIdentity {
            cluster: "demo".to_owned(),
            id,
            name: name.to_owned(),
            region: "eu".to_owned(),
            version: "0.1.0".to_owned(),
            addresses: Addresses::default(),
            started_at: NOW,
            anchors: 0,
        }
    }

    fn tasks(&self) -> Vec<Task> {
        vec![Task {
            name: "ticker".to_owned(),
            state: "running".to_owned(),
            restarts: 0,
            last_error: None,
        }]
    }

    fn readiness(&self) -> Vec<ReadinessPart> {
        let part = |name: &str, ready| ReadinessPart {
            name: name.to_owned(),
            ready,
            detail: String::new(),
        };
        vec![part("dns", true), part("quorum", false)]
    }

    fn certificate_expires(&self) -> Option<Timestamp> {
        None
    }

    fn certificate_problem(&self) -> Option<String> {
        None
    }

    fn anchor_problem(&self) -> Option<String> {
        None
    }

    fn disk_problem(&self) -> Option<String> {
        None
    }

    fn changes_refused(&self) -> Option<String> {
        Some("the audit store is full".to_owned())
    }

    fn group_times(&self) -> GroupTimes {
        let second = Duration::from_secs(1);
        GroupTimes { election: second, round_trip: second, publish: second, doubt: second }
    }

    fn silent_after(&self) -> Duration {
        Duration::from_secs(3)
    }

    fn served(&self) -> Result<Arc<Answers>, String> {
        match self.withheld.lock().expect("not poisoned").clone() {
            Some(why) => Err(why),
            None => Ok(Arc::clone(&self.view.current().answers)),
        }
    }
}

/// One member of two knows nothing newer than what is in force.
#[async_trait]
impl VersionGate for Replica {
    fn upgrade(&self) -> Option<Upgrade> {
        let in_force = self.state.lock().expect("not poisoned").snapshot().logic_version;
        let held = HoldsBack { member: "eu-2".to_owned(), why: "knows logic version 1".to_owned() };
        (in_force < State::LOGIC_VERSION).then(|| Upgrade {
            logic_version: State::LOGIC_VERSION,
            known_since: NOW,
            from_the_beginning: false,
            held_back_by: vec![held],
        })
    }

    async fn ask(&self) -> Option<Upgrade> {
        self.upgrade()
    }
}

/// A node that serves, until it is dropped or stopped.
pub(super) struct Node {
    pub(super) replica: Arc<Replica>,
    pub(super) port: u16,
    stop: Option<oneshot::Sender<()>>,
    served: tokio::task::JoinHandle<Result<(), ApiServerError>>,
}

impl Node {
    pub(super) async fn start() -> Self {
        Self::start_with(ApiConfig::default()).await
    }

    pub(super) async fn start_with(config: ApiConfig) -> Self {
        Self::serving(Arc::new(Replica::new()), config).await
    }

    /// Another server of a replica that has lived already.
    pub(super) async fn over(replica: Arc<Replica>) -> Self {
        Self::serving(replica, ApiConfig::default()).await
    }

    pub(super) async fn serving(replica: Arc<Replica>, config: ApiConfig) -> Self {
        let deps = deps(&replica);
        Self::with(replica, config, deps).await
    }

    pub(super) async fn with(replica: Arc<Replica>, config: ApiConfig, deps: Deps) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("it is bound").port();
        let (stop, stopped) = oneshot::channel::<()>();
        let shutdown = async move { drop(stopped.await) };
        let served = tokio::spawn(serve(listener, config, deps, shutdown));
        Self { replica, port, stop: Some(stop), served }
    }

    /// Stops it, and waits until it has.
    pub(super) async fn stop(mut self) {
        drop(self.stop.take());
        self.served.await.expect("no panic").expect("a clean end");
    }

    pub(super) async fn channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", self.port));
        endpoint.expect("a good address").connect().await.expect("the node serves")
    }

    pub(super) async fn tls_channel(
        &self,
        tls: ClientTlsConfig,
    ) -> Result<Channel, tonic::transport::Error> {
        let endpoint = Endpoint::from_shared(format!("https://127.0.0.1:{}", self.port))?;
        endpoint.tls_config(tls)?.connect().await
    }
}

/// Endpoints at this port pass no check.
pub(super) const UNASKABLE: u16 = 666;

pub(super) fn deps(replica: &Arc<Replica>) -> Deps {
    Deps {
        agreement: Arc::<Replica>::clone(replica),
        audit: replica.audit.clone(),
        facts: Arc::<Replica>::clone(replica),
        heartbeats: Arc::<Replica>::clone(replica),
        propagation: Arc::<Replica>::clone(replica),
        prober: None,
        latency: None,
        validator: Arc::new(super::validating_hooks::PolicyServer::default()),
        gate: Arc::<Replica>::clone(replica),
        backups: Arc::new(super::backups::Orders),
        offline: Arc::new(super::offline::Desk::default()),
        restorer: Arc::new(super::restores::Full),
        clock: Arc::new(TestClock::fixed(NOW)),
        sealer: Sealer::new(SealingKeys::new([[7; 32]]), Arc::new(Dice)),
        election_timeout: Duration::from_millis(1500),
        possible: |check, endpoints| {
            let error = |problem: &str| {
                let (field, problem) = (format!("checks[{}]", check.name), problem.to_owned());
                Err(SpecError { field, problem })
            };
            if check.name.as_str() == "impossible" {
                return error("no endpoint could pass it");
            }
            match endpoints.iter().any(|endpoint| endpoint.port == UNASKABLE) {
                true => error("this endpoint cannot be asked"),
                false => Ok(()),
            }
        },
    }
}

/// Randomness of the operating system.
struct Dice;

impl holdfast_types::seam::Entropy for Dice {
    fn next_u64(&self) -> u64 {
        uuid::Uuid::new_v4().as_u64_pair().1
    }
}

/// Agent `id`, as Raft's log has it.
pub(super) fn joining(id: u64) -> joining::Member {
    joining::Member {
        name: format!("eu-{id}"),
        region: "eu".to_owned(),
        peer_address: format!("127.0.0.{id}:7443"),
        api_address: format!("127.0.0.{id}:7444"),
        directory: id.into(),
    }
}

/// A request id of its own.
pub(super) fn id() -> String {
    uuid::Uuid::new_v4().to_string()
}

/// A registry client of a node that has a zone.
pub(super) async fn registry(
    node: &Node,
) -> pb::registry_service_client::RegistryServiceClient<Channel> {
    let channel = node.channel().await;
    let mut client = pb::registry_service_client::RegistryServiceClient::new(channel);
    client.apply_zone(apply_zone()).await.expect("the zone is possible");
    client
}

/// The chain of the node, as the state has it.
pub(super) fn head(node: &Node) -> Head {
    node.replica.overview().audit_head
}
