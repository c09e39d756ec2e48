//! `ApplyManifests`, and lints at admission.

use std::time::Duration;

use holdfast_client::Client;
use holdfast_client::connection::{Connection, Security};
use holdfast_manifest::sample::{self, SERVICE, ZONE};
use holdfast_ops::resource::{ResourceKind, Verb};
use holdfast_state::{Actor, Command, State};
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::metadata::DRY_RUN_METADATA;
use holdfast_wire::pb::v1::cluster_service_client::ClusterServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use holdfast_wire::pb::v1::{self as pb, ManifestOutcome as Outcome};
use tonic::transport::Channel;
use tonic::{Code, Request};

use super::access::person;
use super::bearer::{Secured, bearing, create, wish};
use super::calls::declare;
use super::fixture::{NOW, Node, apply, head, id, registry, service};
use super::refusals::check;
use crate::consensus::{AgreementError, AgreementErrorKind, Consensus as _};

const SLO: &str = "apiVersion: holdfast/v1\nkind: Slo\nmetadata: { name: up }\nspec: { service: shop, target: 99 }\n";

pub(super) fn batch(documents: &[&str]) -> pb::ApplyManifestsRequest {
    pb::ApplyManifestsRequest {
        request_id: id(),
        manifests: documents.join("---\n"),
        errors_in_response: true,
        ..Default::default()
    }
}

pub(super) async fn submit(
    channel: &Channel,
    request: pb::ApplyManifestsRequest,
) -> pb::ApplyManifestsResponse {
    let mut client = ResourceServiceClient::new(channel.clone());
    client.apply_manifests(request).await.expect("errors are in the response").into_inner()
}

pub(super) fn document(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "apiVersion: holdfast/v1\nkind: {kind}\nmetadata: {{ name: {name} }}\nspec: {{ {spec} }}\n"
    )
}

/// A status page that needs the receiver `files`.
pub(super) fn status_page() -> String {
    let spec = "title: Status, url: 'https://status.example.test', receiver: files, \
        groups: [{ name: All, components: [{ name: Web, service: shop }] }]";
    document("StatusPage", "public", spec)
}

pub(super) fn receiver(program: &str) -> String {
    let secrets = match program {
        "webhook" => ", secrets: [whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=]",
        _ => "",
    };
    document(
        "Receiver",
        "files",
        &format!("type: {program}, url: 'https://files.example.test/in'{secrets}"),
    )
}

pub(super) fn in_session(
    session: &str,
    message: &pb::ApplyServiceRequest,
) -> Request<pb::ApplyServiceRequest> {
    let mut request =
        Request::new(pb::ApplyServiceRequest { validate_only: true, ..message.clone() });
    request.metadata_mut().insert(DRY_RUN_METADATA, session.parse().expect("ASCII"));
    request
}

fn set(documents: &[&str]) -> pb::ApplyManifestsRequest {
    pb::ApplyManifestsRequest {
        owner: "team".into(),
        prune: true,
        prune_any: true,
        ..batch(documents)
    }
}

fn outcomes(response: &pb::ApplyManifestsResponse) -> Vec<Outcome> {
    response.results.iter().chain(&response.pruned).map(pb::ManifestResult::outcome).collect()
}

pub(super) async fn start() -> (Node, Channel) {
    let node = Node::start().await;
    let command = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
    node.replica.apply(Proposal {
        request_id: None,
        digest: None,
        actor: Actor::system(),
        command,
    });
    let channel = node.channel().await;
    (node, channel)
}

#[tokio::test]
async fn dependent_documents_are_validated_together_and_applied_once_with_defaults() {
    let (node, channel) = start().await;
    let request = batch(&[SLO, SERVICE, ZONE]);
    let dry =
        submit(&channel, pb::ApplyManifestsRequest { dry_run: true, ..request.clone() }).await;
    assert_eq!(outcomes(&dry), [Outcome::Changed; 3], "{dry:?}");
    assert!(node.replica.view().current().zones.is_empty());

    let first = submit(&channel, request.clone()).await;
    assert_eq!(outcomes(&first), [Outcome::Changed; 3], "{first:?}");
    let expected = sample::service(SERVICE);
    let view = node.replica.view().current();
    assert_eq!(*view.services.get(&expected.id).expect("stored").spec, expected);
    assert_eq!(submit(&channel, request).await, first);
}

#[tokio::test]
async fn every_refusal_is_reported_and_nothing_is_written() {
    let (node, channel) = start().await;
    let same_name = SERVICE.replace("{ name: shop }", "{ name: twin }");
    let request = batch(&[ZONE, SERVICE, &same_name, &SLO.replace("shop", "absent")]);
    let response = submit(&channel, request.clone()).await;
    let kinds: Vec<_> = response.errors.iter().map(|error| error.kind.as_str()).collect();
    assert_eq!(kinds, ["service", "slo"], "{response:?}");
    assert_eq!(response.results[0].outcome(), Outcome::NotSent);
    assert!(node.replica.view().current().zones.is_empty());

    let request = pb::ApplyManifestsRequest { errors_in_response: false, ..request };
    let status =
        ResourceServiceClient::new(channel).apply_manifests(request).await.expect_err("refused");
    assert!(status.message().contains("and 1 more"), "{status}");
}

#[tokio::test]
async fn parse_errors_have_positions_and_no_local_file_is_read() {
    let (node, channel) = start().await;
    let before = head(&node);
    let typo = SERVICE.replace("pools:", "pols:");
    let file = SERVICE.replace("type: tcp", "type: https, tls: { ca_file: Cargo.toml }");
    let errors = submit(&channel, batch(&[&typo, &file, ZONE])).await.errors;
    assert_eq!((errors.len(), errors[0].line, errors[1].document), (2, 6, 2), "{errors:?}");
    assert!(!errors[1].message.contains("contains no PEM"), "{errors:?}");
    assert_eq!(head(&node), before);
}

#[tokio::test]
async fn costly_patterns_are_refused_in_a_batch_and_in_one_service() {
    let (node, channel) = start().await;
    let with_patterns = |count: usize| {
        let assertions = r"'body matches \w{256}',".repeat(count);
        SERVICE
            .replace("type: tcp", &format!("type: http, expect: {{ assertions: [{assertions}] }}"))
    };
    let shop = with_patterns(4);
    let response = submit(&channel, batch(&[&shop, &shop.replace("shop", "cart")])).await;
    assert!(response.errors[0].message.contains("complexity limit"), "{response:?}");
    let request = apply(sample::service(&with_patterns(8)).to_proto());
    let status = registry(&node).await.apply_service(request).await.expect_err("too costly");
    assert!(status.message().contains("complexity limit"), "{status}");
    assert!(node.replica.view().current().services.is_empty());
    assert!(submit(&channel, batch(&[ZONE, &shop])).await.changed);
}

#[tokio::test]
async fn a_refused_deletion_keeps_the_whole_set() {
    let (node, channel) = start().await;
    assert!(submit(&channel, set(&[ZONE, SERVICE, SLO])).await.changed);
    let before = head(&node);
    let refused = submit(&channel, set(&[&SERVICE.replace(":80", ":81")])).await;
    assert_eq!(outcomes(&refused), [Outcome::NotSent, Outcome::NotSent, Outcome::Refused]);
    assert_eq!(head(&node), before);
    let pruned = submit(&channel, set(&[ZONE])).await;
    assert_eq!(outcomes(&pruned), [Outcome::Unchanged, Outcome::Deleted, Outcome::Deleted]);
}

#[tokio::test]
async fn a_token_keeps_its_scope() {
    let agent = Secured::start().await;
    let (_, token) = create(&agent.root, wish(&["read", "declare"], &["service/shop"])).await;
    let request = bearing(&token, batch(&[SERVICE, &SERVICE.replace("shop", "cart")]));
    let response = ResourceServiceClient::new(agent.root.clone()).apply_manifests(request).await;
    let response = response.expect("errors are in the response").into_inner();
    assert_eq!(outcomes(&response), [Outcome::NotSent, Outcome::Refused]);
    assert_eq!(response.errors[0].reason, "PERMISSION_DENIED");
}

#[tokio::test]
async fn a_diff_hides_secrets() {
    let (_node, channel) = start().await;
    let old = SERVICE.replace("type: tcp", "type: http, headers: { Authorization: hunter1 }");
    submit(&channel, batch(&[ZONE, &old])).await;
    let request =
        pb::ApplyManifestsRequest { diff: true, ..batch(&[&old.replace("hunter1", "hunter2")]) };
    let text = format!("{:?}", submit(&channel, request).await);
    assert!(text.contains("changed secret") && !text.contains("hunter"), "{text}");
}

#[tokio::test]
async fn a_diff_hides_other_teams() {
    let (_node, ann) = super::teams::shared(true).await;
    for (team, is_visible) in [("apples", true), ("plums", false)] {
        let text =
            SERVICE.replace("{ name: shop }", &format!("{{ name: shop, namespace: {team} }}"));
        let response = submit(
            &ann,
            pb::ApplyManifestsRequest { diff: true, dry_run: true, ..batch(&[&text]) },
        )
        .await;
        assert_eq!(!response.results[0].changes.is_empty(), is_visible, "{response:?}");
    }
}

#[tokio::test]
async fn strictness_refuses_warnings_in_both_calls_but_not_what_is_stored() {
    let (node, channel) = start().await;
    let mut registry = registry(&node).await;
    let linted = SERVICE.replace("192.0.2.10:80", "192.0.2.10:3306");
    let strict = pb::ApplyManifestsRequest { strict: true, ..batch(&[&linted]) };
    assert_eq!(submit(&channel, strict).await.errors[0].reason, "STRICT");
    assert!(submit(&channel, batch(&[&linted])).await.changed);

    let change = Some(pb::SettingsChange { strict_admission: Some(true), ..Default::default() });
    let request = pb::ChangeSettingsRequest { request_id: id(), change };
    ClusterServiceClient::new(channel.clone()).change_settings(request).await.expect("allowed");
    assert_eq!(outcomes(&submit(&channel, batch(&[&linted])).await), [Outcome::Unchanged]);
    let other = linted.replace("shop", "cart");
    assert_eq!(submit(&channel, batch(&[&other])).await.errors[0].reason, "STRICT");
    let refused = registry.apply_service(apply(sample::service(&other).to_proto())).await;
    assert_eq!(refused.expect_err("it has a warning").code(), Code::FailedPrecondition);

    let spec = "dns: { name: app.example.test }, checks: [{ name: tcp, type: tcp }], \
        pools: [{ name: main, admit: { workloads: [app] } }]";
    let response = submit(&channel, batch(&[&document("Service", "app", spec)])).await;
    assert_eq!(outcomes(&response), [Outcome::Changed], "{response:?}");
}

#[tokio::test]
async fn apply_service_warns_of_a_check_that_verifies_nothing() {
    let node = Node::start().await;
    let mut registry = registry(&node).await;
    for verify in [true, false] {
        let text =
            SERVICE.replace("type: tcp", &format!("type: https, tls: {{ verify: {verify} }}"));
        let response = registry.apply_service(apply(sample::service(&text).to_proto())).await;
        assert_eq!(response.expect("accepted").into_inner().warnings.is_empty(), verify);
    }
}

#[tokio::test]
async fn pruning_warns_of_orphaned_records() {
    let spec = "type: rfc2136, zone: example.test, server: '127.0.0.1:53', key_name: holdfast, \
        secret: Y2hhbmdlLW1lLWNoYW5nZS1tZQ==";
    let provider = document("DnsProvider", "bind", spec);
    let external = SERVICE.replace("shop.example.test", "shop.example.test, external: true");
    for kept in [&provider, &external] {
        let (_node, channel) = start().await;
        assert_eq!(submit(&channel, set(&[&provider, &external])).await.errors, []);
        let strict = pb::ApplyManifestsRequest { strict: true, ..set(&[kept]) };
        assert_eq!(submit(&channel, strict).await.pruned[0].outcome(), Outcome::Refused);
        for dry_run in [true, false] {
            let response =
                submit(&channel, pb::ApplyManifestsRequest { dry_run, ..set(&[kept]) }).await;
            assert!(response.pruned[0].warnings.concat().contains("orphaned"), "{response:?}");
        }
    }
}

#[tokio::test]
async fn a_status_page_is_validated_against_the_receiver_of_its_batch() {
    let (_node, channel) = start().await;
    let response =
        submit(&channel, batch(&[ZONE, SERVICE, &receiver("slack"), &status_page()])).await;
    assert_eq!(
        (response.changed, response.errors[0].name.as_str()),
        (false, "public"),
        "{response:?}"
    );
    assert_eq!(submit(&channel, batch(&[ZONE, SERVICE, &receiver("slack")])).await.errors, []);
    assert_eq!(submit(&channel, batch(&[&receiver("webhook"), &status_page()])).await.errors, []);
}

#[tokio::test]
async fn a_session_takes_a_request_twice_and_ends_when_it_is_written() {
    let (node, _) = start().await;
    let mut client = registry(&node).await;
    let session = id();
    let create = pb::ApplyServiceRequest { if_revision: Some(0), ..apply(service("shop")) };
    for _ in 0..2 {
        let response = client.apply_service(in_session(&session, &create)).await;
        assert!(response.expect("valid").into_inner().changed);
    }
    client.apply_service(create.clone()).await.expect("it is still new");
    let status = client.apply_service(in_session(&session, &create)).await.expect_err("closed");
    check(&status, Code::Aborted, "DRY_RUN_EXPIRED", "interrupted");
}

#[tokio::test]
async fn an_edited_batch_with_a_used_id_changes_nothing() {
    let (node, channel) = start().await;
    let first = batch(&[ZONE, SERVICE]);
    assert!(submit(&channel, first.clone()).await.changed);
    let before = head(&node);
    let edited = batch(&[ZONE, &SERVICE.replace(":80", ":81"), &SERVICE.replace("shop", "cart")]);
    let response =
        submit(&channel, pb::ApplyManifestsRequest { request_id: first.request_id, ..edited })
            .await;
    assert_eq!(outcomes(&response), [Outcome::NotSent, Outcome::Refused, Outcome::NotSent]);
    assert_eq!(head(&node), before);
}

#[tokio::test]
async fn a_lost_quorum_is_reported_although_the_last_agent_is_dead() {
    let (node, _) = start().await;
    let error = AgreementError { kind: AgreementErrorKind::NoQuorum, message: "cut off".into() };
    *node.replica.broken.lock().expect("not poisoned") = Some(error);
    let dead = tokio::net::TcpSocket::new_v4().expect("a socket");
    dead.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
    let members =
        vec![format!("127.0.0.1:{}", node.port), dead.local_addr().expect("bound").to_string()];
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, holdfast_types::RequestId(1), Duration::from_secs(10))
        .expect("valid");
    let documents = [holdfast_manifest::Manifest::Service(sample::service(SERVICE))];
    let options =
        holdfast_apply::Options { dry_run: true, has_sessions: true, ..Default::default() };
    let report =
        holdfast_apply::apply(&client, &documents, options, &|_, _| {}).await.expect("no prune");
    assert_eq!(report.failures().next().and_then(|it| it.reason()), Some("NO_QUORUM"));
}

/// Returns each service as a batch of one pruning run that announces `further_batches`.
fn upload(names: &[&str], further_batches: u32) -> Vec<pb::ApplyManifestBatchesRequest> {
    let mut messages = Vec::new();
    for name in names {
        let service = sample::service(&SERVICE.replace("shop", name)).to_proto();
        let declaration = Some(pb::declaration::Declaration::Service(service));
        let declarations = vec![pb::Declaration { declaration }];
        messages.push(pb::ApplyManifestBatchesRequest { declarations, ..Default::default() });
    }
    let declarations = std::mem::take(&mut messages[0].declarations);
    messages[0].request = Some(pb::ApplyManifestsRequest { declarations, ..set(&[]) });
    messages[0].further_batches = further_batches;
    messages
}

async fn in_batches(
    channel: &Channel,
    names: &[&str],
    further_batches: u32,
) -> pb::ApplyManifestsResponse {
    let messages = upload(names, further_batches);
    let mut client = ResourceServiceClient::new(channel.clone());
    let reports = client.apply_manifest_batches(tokio_stream::iter(messages)).await;
    let report = reports.expect("it starts").into_inner().message().await.expect("it ends");
    report.and_then(|report| report.result).expect("no progress was requested")
}

#[tokio::test]
async fn batches_are_one_set_that_is_applied_only_if_it_is_complete() {
    let (node, channel) = start().await;
    submit(&channel, batch(&[ZONE])).await;
    assert_eq!(outcomes(&in_batches(&channel, &["a", "b"], 1).await), [Outcome::Changed; 2]);
    for (names, further_batches) in [(["a", "c"], 2), (["c", "c"], 1)] {
        let refused = in_batches(&channel, &names, further_batches).await;
        assert_eq!(refused.errors.len(), 1, "{refused:?}");
    }
    let response = in_batches(&channel, &["c", "b"], 1).await;
    assert_eq!(outcomes(&response), [Outcome::Changed, Outcome::Unchanged, Outcome::Deleted]);
    assert_eq!(node.replica.view().current().services.len(), 2);
}

#[tokio::test]
async fn a_batch_that_a_safety_rule_refuses_is_audited_with_that_reason() {
    use holdfast_state::audit::attestation::Attestation;

    let (node, channel) = start().await;
    let switch = document("Switch", "master", "enabled: false");
    let rule = document("SafetyRule", "careful", "switch: master");
    assert_eq!(submit(&channel, batch(&[ZONE, &switch, &rule])).await.errors, []);
    assert_eq!(submit(&channel, set(&[SERVICE])).await.errors, []);
    let mut views = node.replica.view();
    let refused = submit(&channel, set(&[ZONE])).await;
    assert_eq!(refused.errors[0].reason, "UNSAFE", "{refused:?}");
    let is_audit = |command: &Command| matches!(command, Command::Attest(Attestation::Refused { reason, .. }) if reason == "UNSAFE");
    while super::self_registration::logged(&node, is_audit) == 0 {
        let changed = tokio::time::timeout(Duration::from_secs(30), views.changed()).await;
        changed.expect("it is recorded").expect("the group runs");
    }
}

#[tokio::test]
async fn further_batches_must_be_announced_within_the_limit_by_a_caller_who_may_declare() {
    let agent = Secured::start().await;
    let mut client = ResourceServiceClient::new(agent.root.clone());
    for (permission, further_batches, code) in [
        ("read", 1, Code::PermissionDenied),
        ("declare", 0, Code::InvalidArgument),
        ("declare", 32, Code::InvalidArgument),
    ] {
        let (_, token) = create(&agent.root, wish(&[permission], &[])).await;
        let messages = tokio_stream::iter(upload(&["a", "b"], further_batches));
        let refused = client.apply_manifest_batches(bearing(&token, messages)).await;
        assert_eq!(refused.err().map(|status| status.code()), Some(code), "{further_batches}");
    }
    assert_eq!(agent.node.replica.view().current().services.len(), 2);
}

#[tokio::test]
async fn a_short_request_with_a_huge_list_is_refused_before_it_is_decoded() {
    /// Encodes like empty declarations, without their size in memory.
    #[derive(prost::Message)]
    struct EmptyDeclarations {
        #[prost(string, repeated, tag = "5")]
        declarations: Vec<String>,
    }

    let (_node, channel) = start().await;
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.expect("it is connected");
    let request = Request::new(EmptyDeclarations { declarations: vec![String::new(); 200_000] });
    let path = "/holdfast.v1.ResourceService/ApplyManifests".parse().expect("a path");
    let codec = tonic_prost::ProstCodec::<EmptyDeclarations, ()>::default();
    let status = client.unary(request, path, codec).await.expect_err("it is too large");
    check(&status, Code::OutOfRange, "REQUEST_TOO_LARGE", "too many list entries");
}

#[tokio::test]
async fn an_empty_first_batch_is_refused_with_the_field_to_fill() {
    let (_node, channel) = start().await;
    let mut messages = upload(&["a", "b"], 1);
    messages[0].request = Some(set(&[]));
    let mut client = ResourceServiceClient::new(channel);
    let refused = client.apply_manifest_batches(tokio_stream::iter(messages)).await;
    let status = refused.map(drop).expect_err("it is refused");
    assert!(status.message().contains("request.declarations"), "{status:?}");
}

fn client_of_team(node: &Node) -> Client {
    let members = vec![format!("127.0.0.1:{}", node.port)];
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, holdfast_types::RequestId(1), Duration::from_secs(60));
    client.expect("valid").noting(pb::ChangeNote { owner: "team".into(), ..Default::default() })
}

fn pruning() -> holdfast_apply::Options<'static> {
    holdfast_apply::Options {
        prune: Some("team"),
        prune_any: true,
        has_sessions: true,
        ..Default::default()
    }
}

/// Starts an agent whose set `team` has the services a and b.
async fn start_with_set() -> Node {
    let (node, channel) = start().await;
    submit(&channel, batch(&[ZONE])).await;
    assert_eq!(in_batches(&channel, &["a", "b"], 1).await.errors, []);
    node
}

#[tokio::test]
async fn a_prune_continues_after_an_object_that_another_run_has_deleted() {
    let node = start_with_set().await;
    let documents = [holdfast_manifest::Manifest::Service(sample::service(SERVICE))];
    let delete_first = |phase: holdfast_apply::Phase, _: usize| {
        if phase == holdfast_apply::Phase::Sending {
            let id = "a".parse().expect("an id");
            super::self_registration::commit(
                &node,
                Command::DeleteService { id, if_revision: None },
            );
        }
    };
    let client = client_of_team(&node);
    let report = holdfast_apply::apply(&client, &documents, pruning(), &delete_first).await;
    let response = report.expect("it may prune").to_response(&documents);
    assert_eq!(outcomes(&response), [Outcome::Changed, Outcome::Deleted, Outcome::Deleted]);
    assert_eq!(node.replica.view().current().services.len(), 1);
}

#[tokio::test]
async fn an_agent_validates_and_limits_a_prune_as_the_client_does() {
    use holdfast_apply::{Options, apply, apply_in_agent};

    let node = start_with_set().await;
    let client = client_of_team(&node);
    let linted = sample::service(&SERVICE.replace(":80", ":3306"));
    let documents = [holdfast_manifest::Manifest::Service(linted)];
    let careful = Options { prune_any: false, ..pruning() };
    assert!(apply_in_agent(&client, "apply", &documents, careful, &|_, _| {}).await.is_none());

    let options = Options { dry_run: true, ..pruning() };
    let remote = apply_in_agent(&client, "apply", &documents, options, &|_, _| {}).await;
    let remote = remote.expect("the agent runs it").to_response(&documents);
    let local = apply(&client, &documents, options, &|_, _| {}).await;
    assert_eq!(remote, local.expect("it may prune").to_response(&documents));
    assert_eq!(outcomes(&remote), [Outcome::Changed, Outcome::Deleted, Outcome::Deleted]);
}

#[tokio::test]
async fn services_are_validated_without_a_request_each() {
    let config = crate::ApiConfig { requests_per_second: 1, burst: 16, ..Default::default() };
    let node = Node::start_with(config).await;
    super::self_registration::commit(
        &node,
        Command::RaiseLogicVersion { version: State::LOGIC_VERSION },
    );
    let services: Vec<_> =
        (0..64).map(|number| SERVICE.replace("shop", &format!("s{number}"))).collect();
    let request =
        pb::ApplyManifestsRequest { dry_run: true, ..batch(&[ZONE, &services.join("---\n")]) };
    let response = submit(&node.channel().await, request).await;
    assert_eq!(outcomes(&response), [Outcome::Changed; 65], "{:?}", response.errors);
}

#[tokio::test]
async fn a_batch_writes_what_single_requests_write() {
    use holdfast_apply::{Options, apply, apply_in_agent};

    let options = Options { has_sessions: true, ..Options::default() };
    let documents = [holdfast_manifest::Manifest::Service(sample::service(SERVICE))];
    let (node, channel) = start().await;
    submit(&channel, batch(&[ZONE])).await;
    let client = client_of_team(&node);
    let direct = apply_in_agent(&client, "apply", &documents, options, &|_, _| {}).await;
    let direct = direct.expect("the agent runs it").to_response(&documents);
    assert_eq!(outcomes(&direct), [Outcome::Changed], "{direct:?}");
    // Only the same id, actor and content get the first result again.
    let repeated = apply(&client, &documents, options, &|_, _| {}).await;
    assert_eq!(repeated.expect("nothing is pruned").to_response(&documents), direct);
}

#[tokio::test]
async fn each_write_of_a_batch_counts_against_the_request_rate() {
    let config = crate::ApiConfig { requests_per_second: 1, burst: 64, ..Default::default() };
    let node = Node::start_with(config).await;
    super::self_registration::commit(
        &node,
        Command::RaiseLogicVersion { version: State::LOGIC_VERSION },
    );
    let channel = node.channel().await;
    let services: Vec<_> =
        (0..48).map(|number| SERVICE.replace("shop", &format!("s{number}"))).collect();
    assert_eq!(submit(&channel, batch(&[ZONE, &services.join("---\n")])).await.errors, []);
    let mut client = ClusterServiceClient::new(channel);
    let mut refusals = Vec::new();
    for _ in 0..48 {
        refusals.extend(client.get_cluster(pb::GetClusterRequest::default()).await.err());
    }
    assert_eq!(refusals.first().map(tonic::Status::code), Some(Code::ResourceExhausted));
}

#[tokio::test]
async fn a_dry_run_counts_as_use_of_its_binding() {
    let agent = Secured::start().await;
    agent.bind("ann", "admin", "user:ann").await;
    agent.node.replica.pass(Duration::from_secs(2 * 86_400));
    // The group's time advances only with an entry.
    agent.bind("bob", "viewer", "user:bob").await;
    agent.node.replica.commands.lock().expect("not poisoned").clear();
    let ann = person(&agent.node, &agent.authority, "ann").await;
    let request = pb::ApplyManifestsRequest { dry_run: true, ..batch(&[SERVICE]) };
    assert_eq!(submit(&ann, request).await.errors, []);
    let commands = agent.node.replica.commands.lock().expect("not poisoned");
    let records_use = |command: &Command| matches!(command, Command::CheckRight(ask) if ask.verb == Verb::Declare);
    assert!(commands.iter().any(records_use), "{commands:?}");
}

#[tokio::test]
async fn an_expired_binding_allows_no_batch_before_it_is_removed() {
    let agent = Secured::start().await;
    let hour = Duration::from_secs(3600);
    let until = (NOW + hour).to_string();
    let spec = serde_json::json!({ "role": "admin", "subjects": ["user:ann"], "until": until });
    declare(&agent.node, ResourceKind::Binding, "ann", spec);
    let ann = person(&agent.node, &agent.authority, "ann").await;
    assert_eq!(submit(&ann, batch(&[SERVICE])).await.errors, []);
    *agent.node.replica.since_contact.lock().expect("not poisoned") = 2 * hour;
    for dry_run in [true, false] {
        let request = pb::ApplyManifestsRequest { dry_run, ..batch(&[SERVICE]) };
        assert_eq!(submit(&ann, request).await.errors[0].reason, "PERMISSION_DENIED");
    }
}
