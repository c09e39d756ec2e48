//! Two agents, of which one serves the group of its region: every request reaches its group, and
//! no region group is more open than the global one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::QuorumContact;
use holdfast_ops::alert::Severity;
use holdfast_ops::incident::{IncidentChange, NewIncident};
use holdfast_state::access::elevation::AccessChange;
use holdfast_state::regions::inherited_config::InheritedConfig;
use holdfast_state::regions::registry::{RegionChange, ZoneMove};
use holdfast_state::regions::zone_migration::errands;
use holdfast_state::{Actor, ActorKind, Command, State, View};
use holdfast_types::id::IncidentId;
use holdfast_types::{AgentId, GroupId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::ca::{Authority, CertificateRole};
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::metadata::STALE_METADATA;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::override_service_client::OverrideServiceClient;
use holdfast_wire::pb::v1::plan_service_client::PlanServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use holdfast_wire::tls::LiveTls;
use prost::Message as _;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use super::access::{binding, person, resource};
use super::bearer::{bearing, create, revoke, uncertified, wish};
use super::check_secrets::asking;
use super::fixture::{Node, Replica, apply, apply_zone, deps, id, service};
use super::manifests::{batch, document, in_session, receiver, status_page, submit};
use super::refusals::check;
use super::staleness::{drain, is_no_quorum};
use super::traffic::{active, failover, force_up, send};
use super::trust::{authority, material};
use crate::consensus::{AgreementError, AgreementErrorKind, Consensus as _, GroupMember};
use crate::{ABOUT_METADATA, ApiConfig, GROUP_METADATA, GROUPS_METADATA, RegionRouter};

const EU: GroupId = GroupId(2);

/// `near` is eu-1 and serves group eu, which owns example.test with the service shop. `far` is us-1.
struct Pair {
    authority: Authority,
    global: Arc<Replica>,
    region: Arc<Replica>,
    near: Node,
    far: Node,
    /// Ends the region group at `near`.
    leave: CancellationToken,
    _certificates: [LiveTls; 2],
}

fn decide(replica: &Replica, actor: Actor, command: Command) -> u64 {
    let outcome = replica.apply(Proposal { request_id: None, actor, command, digest: None });
    outcome.result.expect("it is possible");
    outcome.index
}

fn view(replica: &Replica) -> Arc<View> {
    replica.view().current()
}

fn member(id: u64, name: &str, node: &Node) -> GroupMember {
    GroupMember {
        id: AgentId(id),
        name: name.to_owned(),
        region: name[..2].to_owned(),
        peer_address: String::new(),
        api_address: format!("127.0.0.1:{}", node.port),
        voter: true,
        matched_index: None,
        last_heard: None,
    }
}

/// A request with one line of metadata.
fn with<T>((key, value): (&'static str, &str), message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(key, value.parse().expect("ASCII"));
    request
}

fn in_eu<T>(message: T) -> Request<T> {
    with((GROUP_METADATA, "eu"), message)
}

fn shop() -> pb::GetServiceRequest {
    pb::GetServiceRequest { service: "shop".to_owned(), ..Default::default() }
}

fn pause_request() -> pb::PauseAutomationRequest {
    pb::PauseAutomationRequest { request_id: id(), reason: "racks".to_owned(), lasting_ms: 60_000 }
}

/// Pauses group eu, and returns the log index of that.
async fn pause(channel: Channel, request: pb::PauseAutomationRequest) -> Result<u64, Status> {
    let answer = OverrideServiceClient::new(channel).pause_automation(in_eu(request)).await?;
    Ok(answer.into_inner().index)
}

fn no_quorum() -> AgreementError {
    AgreementError { kind: AgreementErrorKind::NoQuorum, message: "it is cut off".to_owned() }
}

impl Pair {
    /// The region group has inherited nothing yet, so its own bindings let everybody do everything.
    async fn start() -> Self {
        let pair = Self::with_region_at(State::LOGIC_VERSION).await;
        pair.declare().await;
        pair
    }

    /// Starts the agents with empty groups.
    async fn with_region_at(version: u32) -> Self {
        let (authority, guests) = (authority("demo"), RegionRouter::default());
        let (global, region) = (Arc::new(Replica::of(GroupId::GLOBAL)), Arc::new(Replica::of(EU)));
        for (replica, version) in [(&global, State::LOGIC_VERSION), (&region, version)] {
            decide(replica, Actor::system(), Command::RaiseLogicVersion { version });
        }
        let live = ["eu-1", "us-1"]
            .map(|name| LiveTls::new(material(&authority, CertificateRole::Agent, name)));
        let config = |live: &LiveTls, guests: RegionRouter| ApiConfig {
            tls: Some(live.server()),
            guests,
            ..ApiConfig::default()
        };
        let near = Node::serving(Arc::clone(&global), config(&live[0], guests.clone())).await;
        let facts = Arc::new(Replica::of(GroupId::GLOBAL));
        *facts.agent.lock().expect("not poisoned") = (AgentId(2), "us-1");
        let far_deps = crate::Deps { facts, ..deps(&global) };
        let far =
            Node::with(Arc::clone(&global), config(&live[1], RegionRouter::default()), far_deps)
                .await;
        *global.listed.lock().expect("not poisoned") =
            Some(vec![member(1, "eu-1", &near), member(2, "us-1", &far)]);
        let leave = CancellationToken::new();
        let stop = leave.clone().cancelled_owned();
        tokio::spawn(guests.host("eu", EU, ApiConfig::default(), deps(&region), stop));
        Self { authority, global, region, near, far, leave, _certificates: live }
    }

    async fn declare(&self) {
        let root = self.person(&self.near, "root").await;
        let mut registry = RegistryServiceClient::new(root.clone());
        registry.apply_zone(apply_zone()).await.expect("it is possible");
        registry.apply_service(apply(service("shop"))).await.expect("it is possible");
        let region = "eu".parse().expect("a name");
        decide(&self.global, Actor::system(), Command::ChangeRegion(RegionChange::Add { region }));
        let release = ZoneMove::Release { apex: "example.test".parse().expect("a name"), to: EU };
        decide(&self.global, Actor::system(), Command::MoveZone(release));
        for _ in 0..2 {
            for (group, command) in errands(&view(&self.global), &view(&self.region)) {
                let replica = if group == EU { &self.region } else { &self.global };
                decide(replica, Actor::system(), command);
            }
        }
        assert!(view(&self.global).services.is_empty(), "the zone has moved");
        let mut resources = ResourceServiceClient::new(root);
        for (name, role) in [("root", "admin"), ("olga", "operator"), ("vera", "viewer")] {
            let binding = binding(name, role, &format!("user:{name}"));
            resources.apply_resource(binding).await.expect("anybody may so far");
        }
        self.unbind("people");
    }

    fn unbind(&self, name: &str) {
        let key = format!("binding/{name}").parse().expect("a key");
        decide(&self.global, Actor::system(), Command::DeleteResource { key, if_revision: None });
    }

    async fn person(&self, node: &Node, name: &str) -> Channel {
        person(node, &self.authority, name).await
    }

    fn paused_by(&self) -> Option<String> {
        view(&self.region).pause.as_ref().map(|pause| pause.actor.clone())
    }
}

#[tokio::test]
async fn every_agent_answers_for_a_region_group_and_finds_the_owner() {
    let pair = Pair::start().await;
    for node in [&pair.near, &pair.far] {
        let mut client = RegistryServiceClient::new(pair.person(node, "vera").await);
        for aim in [
            (GROUP_METADATA, "eu"),
            (ABOUT_METADATA, "service/shop"),
            (ABOUT_METADATA, "name/shop.example.test"),
        ] {
            let answer = client.get_service(with(aim, shop())).await.expect("group eu has it");
            let told = |key| answer.metadata().get(key).and_then(|value| value.to_str().ok());
            assert_eq!((told(GROUP_METADATA), told(GROUPS_METADATA)), (Some("eu"), Some("eu")));
        }
        let unknown = client.get_service(with((GROUP_METADATA, "mars"), shop())).await;
        let unknown = unknown.expect_err("there is no such group");
        check(&unknown, Code::NotFound, "UNKNOWN_GROUP", "the groups are: global, eu");
        let zone = pb::GetZoneRequest { zone: "example.test".to_owned(), ..Default::default() };
        let astray = client.get_zone(zone).await.expect_err("the global group is asked");
        check(&astray, Code::NotFound, "NOT_FOUND", "to that group with --in eu");
    }
}

#[tokio::test]
async fn a_change_that_is_passed_on_is_made_once_in_the_name_of_its_caller() {
    let pair = Pair::start().await;
    let request = pause_request();
    let first = pause(pair.person(&pair.far, "olga").await, request.clone()).await;
    let again = pause(pair.person(&pair.near, "olga").await, request).await;
    assert_eq!(first.expect("she is an operator"), again.expect("it is a repetition"));
    assert_eq!(pair.paused_by().as_deref(), Some("olga"));
    assert_eq!(view(&pair.global).pause, None);
}

#[tokio::test]
async fn a_region_group_that_has_inherited_nothing_is_not_open() {
    let pair = Pair::start().await;
    for node in [&pair.near, &pair.far] {
        let mut stranger = RegistryServiceClient::new(pair.person(node, "sam").await);
        let denied = stranger.get_service(in_eu(shop())).await.expect_err("he has no role");
        check(&denied, Code::PermissionDenied, "PERMISSION_DENIED", "user:sam");
    }
    let pair = Pair::start().await;
    // Only `apply` judges this, in the region's log.
    let mut viewer = ResourceServiceClient::new(pair.person(&pair.near, "vera").await);
    let denied = viewer.apply_resource(in_eu(binding("mine", "admin", "user:vera"))).await;
    check(
        &denied.expect_err("she only reads"),
        Code::PermissionDenied,
        "PERMISSION_DENIED",
        "vera",
    );
    let denied = pause(pair.person(&pair.far, "vera").await, pause_request()).await;
    check(
        &denied.expect_err("she only reads"),
        Code::PermissionDenied,
        "PERMISSION_DENIED",
        "vera",
    );
    assert_eq!(pair.paused_by(), None);
}

#[tokio::test]
async fn a_withdrawn_right_stays_gone_and_a_region_has_no_bindings_of_its_own() {
    let pair = Pair::start().await;
    let older =
        InheritedConfig::due(&view(&pair.global), &view(&pair.region)).expect("it has none");
    pair.unbind("olga");
    let mut root = ResourceServiceClient::new(pair.person(&pair.far, "root").await);
    let own = root.apply_resource(in_eu(binding("olga", "operator", "user:olga"))).await;
    check(
        &own.expect_err("it inherits"),
        Code::PermissionDenied,
        "PERMISSION_DENIED",
        "--in global",
    );

    decide(&pair.region, Actor::new(ActorKind::Agent, "eu-2"), Command::Inherit(Box::new(older)));
    let command = Command::Pause { reason: "racks".to_owned(), lasting: Duration::from_secs(60) };
    assert!(pair.region.may(&Actor::new(ActorKind::Person, "olga"), &command).is_err());
    assert_eq!(view(&pair.region).rights, view(&pair.global).rights);
    assert_eq!(InheritedConfig::due(&view(&pair.global), &view(&pair.region)), None);
}

#[tokio::test]
async fn a_lockdown_holds_in_a_region_that_is_cut_off() {
    let pair = Pair::start().await;
    let root = || Actor::new(ActorKind::Person, "root");
    let (title, services) = ("orders fail".to_owned(), BTreeSet::new());
    let new = NewIncident { title, severity: Severity::Error, services, began_at: None };
    let id = IncidentId(decide(&pair.global, root(), Command::OpenIncident(new)));
    let change = IncidentChange::Assign { role: "commander".into(), person: "root".into() };
    decide(&pair.global, root(), Command::ChangeIncident { id, change });
    let (lasting, reason) = (Duration::from_secs(3600), "theft".to_owned());
    let lock = AccessChange::Lock { incident: id, lasting, reason };
    decide(&pair.global, root(), Command::ChangeAccess(lock));
    pair.global.quorum.send_replace(false);
    *pair.global.broken.lock().expect("not poisoned") = Some(no_quorum());

    let denied = pause(pair.person(&pair.near, "olga").await, pause_request()).await;
    check(&denied.expect_err("it is locked"), Code::PermissionDenied, "PERMISSION_DENIED", "theft");
    pause(pair.person(&pair.near, "root").await, pause_request()).await.expect("he commands");
}

#[tokio::test]
async fn only_a_member_speaks_for_another_caller() {
    let pair = Pair::start().await;
    let root = Actor::new(ActorKind::Person, "root").to_proto().encode_to_vec();
    for (role, name) in [(CertificateRole::User, "us-1"), (CertificateRole::Agent, "ap-7")] {
        let tls = material(&pair.authority, role, name).client(None);
        let channel = pair.near.tls_channel(tls).await.expect("it is one of ours");
        let mut request = in_eu(pause_request());
        request.metadata_mut().insert_bin("holdfast-caller-bin", MetadataValue::from_bytes(&root));
        let refused = OverrideServiceClient::new(channel).pause_automation(request).await;
        check(&refused.expect_err("it is no member"), Code::PermissionDenied, "NOT_A_MEMBER", name);
    }
    assert_eq!(pair.paused_by(), None);
}

#[tokio::test]
async fn the_certificate_of_an_agent_changes_a_region_only_at_that_agent() {
    let pair = Pair::start().await;
    let as_agent = async |node: &Node, name: &str| {
        let tls = material(&pair.authority, CertificateRole::Agent, name).client(None);
        node.tls_channel(tls).await.expect("it is one of ours")
    };
    for node in [&pair.near, &pair.far] {
        let stranger = as_agent(node, "ap-7").await;
        let refused = pause(stranger.clone(), pause_request()).await.expect_err("it is no member");
        check(&refused, Code::PermissionDenied, "NOT_A_MEMBER", "ap-7");
        let refused = OverrideServiceClient::new(stranger).pause_automation(pause_request()).await;
        check(&refused.expect_err("nor globally"), Code::PermissionDenied, "NOT_A_MEMBER", "ap-7");
        let foreign = as_agent(node, "us-1").await;
        let refused = pause(foreign.clone(), pause_request()).await.expect_err("eu-1 serves it");
        check(&refused, Code::PermissionDenied, "PERMISSION_DENIED", "act on behalf of agent us-1");
        RegistryServiceClient::new(foreign).get_service(in_eu(shop())).await.expect("it reads");
    }
    assert_eq!((pair.paused_by(), view(&pair.global).pause.is_some()), (None, false));

    let own = as_agent(&pair.near, "eu-1").await;
    let removal = pb::RemoveMemberRequest { request_id: id(), id: 2 };
    let mut cluster = pb::cluster_service_client::ClusterServiceClient::new(own.clone());
    let refused = cluster.remove_member(in_eu(removal)).await.expect_err("it inherits them");
    check(&refused, Code::PermissionDenied, "PERMISSION_DENIED", "--in global");
    pause(own, pause_request()).await.expect("this is the way out of a lock-out");
    assert_eq!(pair.paused_by().as_deref(), Some("eu-1"));
}

#[tokio::test]
async fn a_forwarded_watch_depends_only_on_the_quorum_of_its_own_group() {
    let pair = Pair::start().await;
    let mut client = RegistryServiceClient::new(pair.person(&pair.far, "root").await);
    pair.global.quorum.send_replace(false);
    pair.global.contact.send_replace(QuorumContact::Lost);
    let watch = client.watch_services(in_eu(pb::WatchServicesRequest::default())).await;
    let watch = watch.expect("the region has a quorum");
    assert!(!watch.metadata().contains_key(STALE_METADATA));
    pair.region.contact.send_replace(QuorumContact::Lost);
    let end = drain("WatchServices", watch.into_inner()).await.expect_err("it has a reason");
    assert!(is_no_quorum(&end), "{end:?}");
    let stale = pb::GetServiceRequest { consistency: pb::Consistency::Stale.into(), ..shop() };
    let response = client.get_service(in_eu(stale)).await.expect("it needs no quorum");
    assert!(response.metadata().contains_key(STALE_METADATA));
}

#[tokio::test]
async fn streams_flow_through_another_agent_and_end_with_the_group() {
    let pair = Pair::start().await;
    let mut client = RegistryServiceClient::new(pair.person(&pair.far, "root").await);
    let (endpoint, kind) = ("blue-1".to_owned(), "beat".to_owned());
    let beat = pb::HeartbeatRequest { service: "shop".to_owned(), endpoint, check: kind };
    let answers = client.heartbeat(in_eu(tokio_stream::iter([beat]))).await.expect("it is taken");
    assert!(answers.into_inner().message().await.expect("it flows").expect("an answer").accepted);
    assert_eq!(pair.region.beats.lock().expect("not poisoned").len(), 1);

    let watch = client.watch_services(in_eu(pb::WatchServicesRequest::default())).await;
    let mut watch = watch.expect("it is taken").into_inner();
    watch.message().await.expect("it flows").expect("it begins with what there is");
    pair.leave.cancel();
    let end = loop {
        if let Err(end) = watch.message().await.map(|next| next.expect("it ends with a reason")) {
            break end;
        }
    };
    assert_eq!(end.code(), Code::Unavailable, "{end:?}");
    // Neither agent serves the group now, and neither sends the request back to the other.
    for node in [&pair.near, &pair.far] {
        let refused = pause(pair.person(node, "olga").await, pause_request()).await;
        check(
            &refused.expect_err("nobody serves it"),
            Code::Unavailable,
            "GROUP_UNREACHABLE",
            "eu",
        );
    }
}

#[tokio::test]
async fn a_service_is_not_declared_in_two_groups_and_twins_need_a_name() {
    let pair = Pair::start().await;
    let mut client = RegistryServiceClient::new(pair.person(&pair.near, "root").await);
    let mut zone = apply_zone();
    let other = zone.zone.as_mut().expect("it has one");
    (other.name, other.name_servers[0].name) = ("other.test".into(), "ns1.other.test".into());
    client.apply_zone(zone).await.expect("it is the global group's");
    let mut twin = service("shop");
    twin.dns.as_mut().expect("it has one").name = "shop.other.test".to_owned();
    let refused =
        client.apply_service(with(("holdfast-declares", "shop"), apply(twin.clone()))).await;
    check(&refused.expect_err("eu has it"), Code::AlreadyExists, "SERVICE_ELSEWHERE", "group eu");

    client.apply_service(apply(twin)).await.expect("this client does not ask");
    let open = client.get_service(with((ABOUT_METADATA, "service/shop"), shop())).await;
    check(&open.expect_err("two have it"), Code::FailedPrecondition, "AMBIGUOUS", "global, eu");
}

#[tokio::test]
async fn a_token_keeps_its_scope_in_a_region_group_until_it_is_revoked() {
    let pair = Pair::start().await;
    let olga = pair.person(&pair.near, "olga").await;
    let (_, reader) = create(&olga, wish(&["read"], &[])).await;
    let (id, operator) = create(&olga, wish(&["order"], &[])).await;
    let (_, narrow) = create(&olga, wish(&["order"], &["service/shop"])).await;
    let pause_with = async |node: &Node, token: &str| {
        let mut request = bearing(token, pause_request());
        request.metadata_mut().insert(GROUP_METADATA, "eu".parse().expect("ASCII"));
        let mut client = OverrideServiceClient::new(uncertified(node, &pair.authority).await);
        client.pause_automation(request).await.map(drop).map_err(|status| status.code())
    };
    for node in [&pair.near, &pair.far] {
        assert_eq!(pause_with(node, &reader).await, Err(Code::PermissionDenied));
        assert_eq!(pause_with(node, &narrow).await, Err(Code::PermissionDenied));
        assert_eq!(pause_with(node, &operator).await, Ok(()));
    }
    assert_eq!(pair.paused_by().as_deref(), Some("olga"));
    revoke(&olga, id).await;
    assert_eq!(pause_with(&pair.far, &operator).await, Err(Code::Unauthenticated));
}

#[tokio::test]
async fn a_region_group_refuses_tokens_until_it_is_upgraded() {
    let version = holdfast_types::logic_version::API_TOKENS;
    let pair = Pair::with_region_at(version - 1).await;
    let region = "eu".parse().expect("a name");
    decide(&pair.global, Actor::system(), Command::ChangeRegion(RegionChange::Add { region }));
    let (_, token) = create(&pair.person(&pair.near, "root").await, wish(&["read"], &[])).await;
    let mut client = RegistryServiceClient::new(uncertified(&pair.near, &pair.authority).await);
    let request = || {
        let mut request = bearing(&token, pb::ListServicesRequest::default());
        request.metadata_mut().insert(GROUP_METADATA, "eu".parse().expect("ASCII"));
        request
    };
    let refused = client.list_services(request()).await.expect_err("the group is behind");
    check(&refused, Code::Unavailable, "GROUP_NOT_UPGRADED", "client certificate");
    decide(&pair.region, Actor::system(), Command::RaiseLogicVersion { version });
    client.list_services(request()).await.expect("the group is upgraded");
}

#[tokio::test]
async fn an_emergency_names_its_request_and_a_revoked_token_gets_no_approval() {
    use holdfast_wire::pb::metadata::{EMERGENCY_METADATA, NOTE_METADATA};
    use holdfast_wire::pb::v1::approval_service_client::ApprovalServiceClient;

    let pair = Pair::start().await;
    let root = pair.person(&pair.near, "root").await;
    let mut resources = ResourceServiceClient::new(root.clone());
    resources.apply_resource(binding("ada", "admin", "user:ada")).await.expect("root may");
    resources.apply_resource(resource("ApprovalPolicy", "all", &[])).await.expect("root may");
    let (token, secret) = create(&root, wish(&["declare"], &[])).await;
    let delete = || {
        let service = "shop".to_owned();
        in_eu(pb::DeleteServiceRequest { request_id: id(), service, ..Default::default() })
    };
    let latest = || *view(&pair.region).approvals.keys().next_back().expect("a request");

    let mut request = bearing(&secret, delete().into_inner());
    request.metadata_mut().insert(GROUP_METADATA, "eu".parse().expect("ASCII"));
    let mut bot = RegistryServiceClient::new(uncertified(&pair.near, &pair.authority).await);
    let held = bot.delete_service(request).await.expect_err("it waits");
    check(&held, Code::FailedPrecondition, "APPROVAL_REQUIRED", "second person");
    revoke(&root, token).await;
    let decision = pb::ApprovalDecision::Approve.into();
    let approve = pb::DecideApprovalRequest {
        request_id: id(),
        id: latest(),
        decision,
        ..Default::default()
    };
    let mut ada = ApprovalServiceClient::new(pair.person(&pair.near, "ada").await);
    let refused = ada.decide_approval(in_eu(approve)).await.expect_err("its token is revoked");
    check(&refused, Code::FailedPrecondition, "APPROVAL", "holdfast approval reject");

    let mut request = delete();
    let note = pb::ChangeNote { emergency: "fire".into(), ..Default::default() }.encode_to_vec();
    request.metadata_mut().insert_bin(NOTE_METADATA, MetadataValue::from_bytes(&note));
    let mut far = RegistryServiceClient::new(pair.person(&pair.far, "root").await);
    let done = far.delete_service(request).await.expect("an emergency does not wait");
    let named = done.metadata().get(EMERGENCY_METADATA).and_then(|id| id.to_str().ok());
    assert_eq!(named, Some(latest().to_string().as_str()));
}

#[tokio::test]
async fn a_traffic_change_finds_its_group_and_a_viewer_may_only_preview_it() {
    let pair = Pair::start().await;
    force_up(&pair.region, "shop", &["blue", "green"]);
    for node in [&pair.near, &pair.far] {
        let viewer = pair.person(node, "vera").await;
        let dry_run = pb::MoveTrafficRequest { dry_run: true, ..failover(None) };
        assert!(send(&viewer, dry_run).await.expect("she may read").changed);
        let denied = send(&viewer, failover(None)).await.expect_err("she only reads");
        check(&denied, Code::PermissionDenied, "PERMISSION_DENIED", "vera");
        assert_eq!(active(&pair.region), "blue");
    }
    let moved = send(&pair.person(&pair.far, "olga").await, failover(None)).await;
    assert_eq!(moved.expect("she may").created.expect("an override").actor, "olga");
    assert_eq!(active(&pair.region), "green");
}

#[tokio::test]
async fn a_relayed_request_keeps_the_scope_of_its_token() {
    let pair = Pair::start().await;
    force_up(&pair.region, "shop", &["blue", "green"]);
    let (_, token) = create(&pair.person(&pair.near, "root").await, wish(&["read"], &[])).await;
    let mut client = OverrideServiceClient::new(pair.person(&pair.far, "root").await);
    let denied = client.move_traffic(bearing(&token, failover(None))).await;
    check(
        &denied.expect_err("it only reads"),
        Code::PermissionDenied,
        "PERMISSION_DENIED",
        "token",
    );
    assert_eq!(active(&pair.region), "blue");
}

#[tokio::test]
async fn an_evacuation_names_each_group_and_waits_for_no_lost_one() {
    let pair = Pair::start().await;
    let root = pair.person(&pair.far, "root").await;
    let mut shop = service("shop");
    shop.pools[0].region = Some("west".into());
    let mut registry = RegistryServiceClient::new(root.clone());
    registry.apply_service(in_eu(apply(shop))).await.expect("it is possible");
    force_up(&pair.region, "shop", &["blue", "green"]);
    let evacuate = |region: &str| pb::EvacuateRegionRequest {
        request_id: id(),
        evacuation: Some(pb::Evacuation { region: region.into(), ..Default::default() }),
        reason: "flood".into(),
        ..Default::default()
    };
    let mut viewer = PlanServiceClient::new(pair.person(&pair.far, "vera").await);
    let denied = viewer.evacuate_region(evacuate("west")).await.expect_err("she only reads");
    check(&denied, Code::PermissionDenied, "PERMISSION_DENIED", "vera");
    let mut client = PlanServiceClient::new(root);
    let unknown = client.evacuate_region(evacuate("mars")).await.expect_err("no pool is there");
    check(&unknown, Code::FailedPrecondition, "RUN", "region mars");
    assert_eq!(active(&pair.region), "blue");

    *pair.global.broken.lock().expect("not poisoned") = Some(no_quorum());
    let request = evacuate("west");
    let partial = client.evacuate_region(request.clone()).await.expect("eu accepts").into_inner();
    let [global, eu] = &partial.groups[..] else { panic!("{partial:?}") };
    assert!(!partial.complete);
    assert_eq!(global.error.as_ref().expect("an error").reason, "NO_QUORUM");
    assert_eq!((eu.group.as_str(), eu.run_id), ("eu", Some(1)));
    assert_eq!(active(&pair.region), "green");

    *pair.global.broken.lock().expect("not poisoned") = None;
    let retried = client.evacuate_region(request.clone()).await.expect("a retry").into_inner();
    assert!(retried.complete && retried.groups[0].unaffected, "{retried:?}");
    let alone = client.evacuate_region(in_eu(request)).await.expect("a retry").into_inner();
    assert_eq!((alone.groups[0].group.as_str(), alone.groups[0].run_id), ("eu", Some(1)));
}

#[tokio::test]
async fn a_batch_reaches_the_group_of_each_document() {
    let pair = Pair::start().await;
    let cart = holdfast_manifest::sample::SERVICE.replace("shop", "cart");
    let role =
        "apiVersion: holdfast/v1\nkind: Role\nmetadata: { name: night }\nspec: { allow: [read] }\n";
    let response = submit(&pair.person(&pair.far, "root").await, batch(&[&cart, role])).await;
    let groups: Vec<_> = response.results.iter().map(|result| result.group.as_str()).collect();
    assert_eq!(groups, ["eu", ""], "{response:?}");
    assert_eq!((response.errors.len(), view(&pair.region).services.len()), (0, 2));
}

#[tokio::test]
async fn a_program_registers_in_a_region_group_through_any_agent() {
    let pair = Pair::start().await;
    for (node, service) in [(&pair.near, "web"), (&pair.far, "cart")] {
        let mut client = RegistryServiceClient::new(pair.person(node, "root").await);
        let registration = pb::RegisterRequest {
            service: service.into(),
            address: "192.0.2.7:8080".into(),
            dns_name: format!("{service}.example.test"),
            ..Default::default()
        };
        let pb::RegisterResponse { service, endpoint, .. } =
            client.register(registration).await.expect("it registers").into_inner();
        assert_eq!(view(&pair.region).leases.by_id.len(), 1);
        let alive = pb::KeepAliveRequest { service, endpoint, unhealthy: false };
        client.keep_alive(alive.clone()).await.expect("it has a lease");
        let pb::KeepAliveRequest { service, endpoint, .. } = alive;
        let leave = pb::DeregisterRequest { service, endpoint, request_id: id() };
        assert!(client.deregister(leave).await.expect("it is the owner").into_inner().removed);
    }
    assert_eq!(pair.region.beats.lock().expect("not poisoned").len(), 4);
}

#[tokio::test]
async fn a_secret_is_sealed_by_the_group_that_owns_its_service() {
    let pair = Pair::start().await;
    let mut client = RegistryServiceClient::new(pair.person(&pair.far, "root").await);
    let seal = pb::SealSecretRequest { service: "shop".into(), secret: b"hunter2".to_vec() };
    let sealed = client.seal_secret(seal).await.expect("it has a key").into_inner().sealed;
    let request = in_eu(apply(asking("shop", &[("X-Shop", &sealed)])));
    assert!(client.apply_service(request).await.expect("the text is unused").into_inner().changed);
}

#[tokio::test]
async fn only_an_admin_applies_an_exported_secret_to_a_service_without_history() {
    let pair = Pair::start().await;
    let root = pair.person(&pair.near, "root").await;
    let deployer = binding("dora", "deployer", "user:dora");
    ResourceServiceClient::new(root.clone()).apply_resource(deployer).await.expect("an admin may");
    let context = holdfast_seal::check_context(&"cart".parse().expect("an id"));
    let exported = deps(&pair.region).sealer.seal_text(b"hunter2", &context).expect("it has a key");
    let request = || in_eu(apply(asking("cart", &[("X-Cart", &exported)])));
    let mut dora = RegistryServiceClient::new(pair.person(&pair.near, "dora").await);
    let refused = dora.apply_service(request()).await.expect_err("no destination is known");
    check(&refused, Code::FailedPrecondition, "SECRET_DESTINATION", "have an admin");
    RegistryServiceClient::new(root).apply_service(request()).await.expect("an admin may");
    dora.apply_service(request()).await.expect("the destinations are known");
}

#[tokio::test]
async fn a_regional_document_may_need_a_global_one_of_its_batch() {
    let pair = Pair::start().await;
    let root = pair.person(&pair.far, "root").await;
    let response = submit(&root, batch(&[&receiver("webhook"), &status_page()])).await;
    assert_eq!(response.errors, []);
    assert_eq!(response.results[1].group, "eu");
}

#[tokio::test]
async fn a_batch_requests_the_approval_of_each_service() {
    let pair = Pair::start().await;
    let root = pair.person(&pair.far, "root").await;
    assert_eq!(
        submit(&root, batch(&[&document("ApprovalPolicy", "all", "risk: low")])).await.errors,
        []
    );
    let [cart, bank] =
        ["cart", "bank"].map(|name| holdfast_manifest::sample::SERVICE.replace("shop", name));
    let response = submit(&root, batch(&[&cart, &bank])).await;
    let outcomes: Vec<_> = response.results.iter().map(pb::ManifestResult::outcome).collect();
    assert_eq!(outcomes, [pb::ManifestOutcome::AwaitsApproval; 2], "{response:?}");
    assert_eq!(view(&pair.region).services.len(), 1);
}

#[tokio::test]
async fn a_forwarded_session_stays_at_its_agent() {
    let pair = Pair::start().await;
    let live = LiveTls::new(material(&pair.authority, CertificateRole::Agent, "eu-2"));
    let guests = RegionRouter::default();
    let config =
        ApiConfig { tls: Some(live.server()), guests: guests.clone(), ..ApiConfig::default() };
    let second = Node::serving(Arc::clone(&pair.global), config).await;
    let stop = pair.leave.clone().cancelled_owned();
    tokio::spawn(guests.host("eu", EU, ApiConfig::default(), deps(&pair.region), stop));
    let mut client = RegistryServiceClient::new(pair.person(&pair.far, "root").await);
    let session = id();
    let mut is_new = async || {
        let mut request = in_session(&session, &apply(service("cart")));
        request.metadata_mut().insert(GROUP_METADATA, MetadataValue::from_static("eu"));
        client.apply_service(request).await.expect("valid").into_inner().changed
    };
    assert!(is_new().await);
    *pair.global.listed.lock().expect("not poisoned") =
        Some(vec![member(3, "eu-2", &second), member(2, "us-1", &pair.far)]);
    // The proxy chooses an agent again after a second.
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(1)).await;
    tokio::time::resume();
    assert!(!is_new().await);
}

#[tokio::test]
async fn the_sessions_of_one_caller_do_not_evict_those_of_another() {
    let pair = Pair::start().await;
    let mut root = RegistryServiceClient::new(pair.person(&pair.near, "root").await);
    let vera = pair.person(&pair.near, "vera").await;
    let session = id();
    let request = || in_session(&session, &apply(service("cart")));
    let before = root.apply_service(request()).await.expect_err("its zone is in eu");
    for _ in 0..40 {
        let role = batch(&[&document("Role", "night", "allow: [read]")]);
        submit(&vera, pb::ApplyManifestsRequest { dry_run: true, ..role }).await;
    }
    let after = root.apply_service(request()).await.expect_err("its zone is in eu");
    assert_eq!(after.message(), before.message());
}
