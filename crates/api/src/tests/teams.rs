//! A team whose reads are limited to its namespace.

use holdfast_ops::resource::ResourceKind;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_client::AuditServiceClient;
use holdfast_wire::pb::v1::cluster_service_client::ClusterServiceClient;
use holdfast_wire::pb::v1::explain_service_client::ExplainServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use holdfast_wire::pb::v1::slo_service_client::SloServiceClient;
use holdfast_wire::pb::v1::status_service_client::StatusServiceClient;
use serde_json::json;
use tokio_stream::StreamExt as _;
use tonic::Code;
use tonic::transport::Channel;

use super::access::{call, closed, methods, person};
use super::calls::{Called, TOKEN, declare};
use super::fixture::{Node, apply, apply_zone, service};
use super::trust::{authority, secured};

fn bind(node: &Node, name: &str, subject: &str, limit_reads: bool) {
    let on = ["service/apples/*"];
    let spec =
        json!({ "role": "auditor", "subjects": [subject], "on": on, "limit_reads": limit_reads });
    declare(node, ResourceKind::Binding, name, spec);
}

/// Starts a node with the teams `plums` and `apples`. Returns the channel of `ann`, of the latter.
pub(super) async fn shared(limit_reads: bool) -> (Node, Channel) {
    let authority = authority("demo");
    let node = secured(&authority).await;
    closed(&node, &authority).await;
    let mut root = RegistryServiceClient::new(person(&node, &authority, "root").await);
    root.apply_zone(apply_zone()).await.expect("root may");
    for team in ["plums", "apples"] {
        let id = format!("{team}/shop");
        let shop = pb::Service { id: id.clone(), ..service(team) };
        root.apply_service(apply(shop)).await.expect("root may");
        declare(&node, ResourceKind::Slo, team, json!({ "service": id, "target": 99 }));
        // The second team takes the name over, and must not read its history.
        let plan = json!({ "services": [id], "steps": [{ "type": "approval" }] });
        declare(&node, ResourceKind::Plan, "away", plan);
    }
    bind(&node, "team", "user:ann", limit_reads);
    let ann = person(&node, &authority, "ann").await;
    (node, ann)
}

#[tokio::test]
async fn listings_have_other_teams_only_without_the_limit() {
    for limit_reads in [true, false] {
        let (_node, ann) = shared(limit_reads).await;
        let mut registry = RegistryServiceClient::new(ann.clone());
        let mut resources = ResourceServiceClient::new(ann.clone());
        let mut audit = AuditServiceClient::new(ann.clone());
        let mut status = StatusServiceClient::new(ann.clone());
        let mut slos = SloServiceClient::new(ann.clone());
        let from_start = pb::TailRecordsRequest { after_sequence: Some(0), ..Default::default() };
        let mut tail = audit.tail_records(from_start).await.expect("she may").into_inner();
        let mut events = String::new();
        while !events.contains("apples") {
            events += &format!("{:?}", tail.next().await.expect("it goes on"));
        }
        let history = resources.list_revisions(pb::ListRevisionsRequest::default()).await;
        let history: Vec<_> = history.expect("she may").into_inner().collect().await;
        for answer in [
            events,
            format!("{history:?}"),
            format!("{:?}", audit.list_records(pb::ListRecordsRequest::default()).await),
            format!("{:?}", registry.list_services(pb::ListServicesRequest::default()).await),
            format!("{:?}", resources.list_resources(pb::ListResourcesRequest::default()).await),
            format!("{:?}", status.get_status(pb::GetStatusRequest::default()).await),
            format!("{:?}", slos.list_slos(pb::ListSlosRequest::default()).await),
        ] {
            assert!(answer.contains("apples"), "{answer}");
            assert_eq!(answer.contains("plums"), !limit_reads, "{answer}");
        }
        let mut explain = ExplainServiceClient::new(ann);
        for (id, is_read) in [("apples/shop", true), ("plums/shop", !limit_reads)] {
            let get = pb::GetServiceRequest { service: id.into(), ..Default::default() };
            assert_eq!(registry.get_service(get).await.is_ok(), is_read, "{id}");
            let why = pb::ExplainServiceRequest { service: id.into(), ..Default::default() };
            assert_eq!(explain.explain_service(why).await.is_ok(), is_read, "{id}");
            let probe = pb::RunCheckRequest { service: id.into(), ..Default::default() };
            let code = explain.run_check(probe).await.expect_err("it has no prober").code();
            assert_eq!(code != Code::PermissionDenied, is_read, "{id}");
        }
    }
}

#[tokio::test]
async fn probe_sources_require_permission_to_read_all_services() {
    let authority = authority("demo");
    let node = secured(&authority).await;
    closed(&node, &authority).await;
    let mut shop = pb::Service { id: "apples/shop".into(), ..service("apples") };
    for (pool, ip) in shop.pools.iter_mut().zip(["127.0.0.2", "127.0.0.3"]) {
        pool.endpoints[0].address = Some(pb::endpoint::Address::Ip(ip.into()));
    }
    let mut root = RegistryServiceClient::new(person(&node, &authority, "root").await);
    root.apply_zone(apply_zone()).await.expect("root may");
    root.apply_service(apply(shop)).await.expect("root may");
    bind(&node, "limited", "user:ann", true);
    bind(&node, "unlimited", "user:bob", false);

    for (user, with_probe_sources, expected) in [
        ("root", true, "127.0.0.1"),
        ("root", false, ""),
        ("bob", true, "127.0.0.1"),
        ("ann", true, ""),
        ("unbound", true, ""),
    ] {
        let mut client = ClusterServiceClient::new(person(&node, &authority, user).await);
        let request = pb::GetClusterRequest { with_probe_sources, ..Default::default() };
        let cluster = client.get_cluster(request).await.expect("anybody may").into_inner();
        assert_eq!(cluster.probe_sources.join(" "), expected, "{user}, {with_probe_sources}");
    }
}

/// Methods that filter their answers, that `apply` judges, or that everybody may call.
const OPEN: &str = "
    ListAlerts GetAlert ListRecords TailRecords WatchAuthorization PreviewAnswer WaitApplied
    ExplainService ListIncidents GetIncident ListOutsideChanges ListOverrides PreviewOverride
    PreviewRun GetRun ListRuns CheckPlans GetService ListServices GetZone ListZones WatchServices
    GetResource ListResources ListRevisions ListPendingChanges ListOwned ListRegionGroups ListSlos
    GetSlo CheckGate WatchService GetStatus RunCheck MoveTraffic EvacuateRegion
    ListApprovals DecideApproval ListDrift ReleaseResource SearchServices ListDependents GetLatency
    CreateApiToken ListApiTokens RevokeApiToken ApplyManifestBatches
    ReleaseAuthorization ChangeRun SettleChange ApplyResource DeleteResource ApplyManifests
    RequestAccess ReviewAccess EndLockdown GetCluster DeliverOrder CheckAccess RenewCertificate";

#[tokio::test]
async fn every_method_that_does_not_filter_is_denied() {
    let (_node, ann) = shared(true).await;
    for method in methods() {
        let is_open = OPEN.split_whitespace().any(|name| method.ends_with(&format!("/{name}")));
        let code = call(&ann, &method).await.err().map(|status| status.code());
        assert_eq!(code != Some(Code::PermissionDenied), is_open, "{method}");
    }
}

#[tokio::test]
async fn a_stream_ends_when_the_reads_of_its_reader_become_limited() {
    let (node, ann) = shared(false).await;
    let mut audit = AuditServiceClient::new(ann);
    let tail = audit.tail_records(pb::TailRecordsRequest::default()).await;
    let tail = tail.expect("she may").into_inner();
    bind(&node, "team", "user:ann", true);
    bind(&node, "later", "user:bob", true);
    let end = tail.filter_map(Result::err).next().await.expect("it ends with a status");
    assert_eq!(end.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn http_routes_that_do_not_filter_are_denied() {
    let called = Called::start().await;
    bind(&called.node, "programs", "workload:prometheus", true);
    for path in ["alerts", "alerts/groups", "silences", "silence/x", "status", "receivers"] {
        assert_eq!(called.ask(&format!("GET /api/v2/{path}"), TOKEN, "").await.0, 403, "{path}");
    }
    assert_eq!(called.ask("GET /gate?service=plums/shop", TOKEN, "").await.0, 403);
    assert_eq!(called.ask("GET /gate?service=apples/shop", TOKEN, "").await.0, 404);
}

#[tokio::test]
async fn a_team_reads_the_alerts_with_its_namespace() {
    let called = Called::start().await;
    let alerts = ["apples", "plums"]
        .map(|team| json!({ "labels": { "alertname": "Slow", "namespace": team } }));
    assert_eq!(called.ask("POST /api/v2/alerts", TOKEN, &json!(alerts).to_string()).await.0, 200);
    let admins = json!({ "role": "admin", "subjects": ["user:root"] });
    declare(&called.node, ResourceKind::Binding, "people", admins);
    bind(&called.node, "team", "user:anonymous", true);
    let mut client = pb::alert_service_client::AlertServiceClient::new(called.node.channel().await);
    let listed = format!("{:?}", client.list_alerts(pb::ListAlertsRequest::default()).await);
    assert!(listed.contains("apples") && !listed.contains("plums"), "{listed}");
}
