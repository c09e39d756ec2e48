//! The API as HTTP and JSON: the role matrix with tokens, event streams, and limits.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering};

use holdfast_ops::resource::Role;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Code;
use tonic::codegen::http::uri::PathAndQuery;
use tonic_prost::ProstCodec;

use super::access::WHO_MAY;
use super::bearer::{Secured, bearing, create, revoke, uncertified, wish};
use super::fixture::{apply, apply_zone, deps, service};
use super::traffic::force_up;
use crate::http::json_api::HTTP_STREAMS;
use crate::{CallerToken, CallsConfig, CallsDeps, serve_calls};

/// Methods whose permission depends on the message, which `access.rs` tests.
const BY_CONTENT: [&str; 2] = ["ResourceService/ApplyResource", "ResourceService/DeleteResource"];
const WATCH: &str = "GET /v1/RegistryService/WatchServices";

struct Served {
    agent: Secured,
    address: SocketAddr,
    stop: DropGuard,
}

/// A response whose body has not been read yet.
struct Reply {
    status: u16,
    headers: Vec<String>,
    lines: Lines<BufReader<TcpStream>>,
}

impl Reply {
    /// Returns the rest of the next line that has this start.
    async fn next(&mut self, start: &str) -> String {
        loop {
            let line = self.lines.next_line().await.expect("text").expect("another line");
            if let Some(rest) = line.strip_prefix(start) {
                return rest.to_owned();
            }
        }
    }

    async fn json(mut self) -> (u16, Value) {
        let text = format!("{{{}", self.next("{").await);
        (self.status, serde_json::from_str(&text).expect("JSON"))
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

impl Served {
    async fn start() -> Self {
        let agent = Secured::start().await;
        let all = deps(&agent.node.replica);
        let guests = agent.guests.clone();
        let deps =
            CallsDeps { agreement: all.agreement, facts: all.facts, clock: all.clock, guests };
        // The digest is that of `printf secret | sha256sum`.
        let digest = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b".to_owned();
        let callers = vec![CallerToken { name: "prometheus".to_owned(), digest }];
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let (address, stop) = (listener.local_addr().expect("bound"), CancellationToken::new());
        let config = CallsConfig { callers, ..CallsConfig::default() };
        tokio::spawn(serve_calls(listener, config, deps, stop.clone().cancelled_owned()));
        Self { agent, address, stop: stop.drop_guard() }
    }

    async fn token(&self, allow: &[&str], on: &[&str]) -> String {
        create(&self.agent.root, wish(allow, on)).await.1
    }

    /// Sends a request such as `GET /path`; `headers` are whole lines.
    async fn send(&self, request: &str, token: &str, headers: &str, body: &str) -> Reply {
        // Requests come from many hosts, because one address has fewer connections than an identity.
        static HOST: AtomicU8 = AtomicU8::new(0);
        let source = SocketAddr::from(([127, 0, HOST.fetch_add(1, Ordering::Relaxed), 1], 0));
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(source).expect("it is a loopback address");
        let mut stream = socket.connect(self.address).await.expect("it listens");
        let length = body.len();
        let text = format!(
            "{request} HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n{headers}\
             Authorization: Bearer {token}\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(text.as_bytes()).await.expect("it reads");
        let mut reply =
            Reply { status: 0, headers: Vec::new(), lines: BufReader::new(stream).lines() };
        reply.status = reply.next("HTTP/1.1 ").await[..3].parse().expect("a status");
        loop {
            match reply.next("").await {
                line if line.is_empty() => return reply,
                line => reply.headers.push(line),
            }
        }
    }

    async fn get(&self, path: &str, token: &str) -> Reply {
        self.send(&format!("GET {path}"), token, "", "").await
    }
}

/// A role, its permissions, and for each method whether a token with them may call it.
type Column = (&'static str, Vec<&'static str>, Vec<(&'static str, bool)>);

fn matrix() -> Vec<Column> {
    let rows: Vec<Vec<&str>> =
        WHO_MAY.trim().lines().map(|row| row.split_whitespace().collect()).collect();
    let column = |(column, role): (usize, &&'static str)| {
        let name = role.parse().expect("a name");
        let verbs = Role::built_in(&name).or(Role::unless_declared(&name)).expect("built in");
        let rows = rows[1..].iter().filter(|row| !BY_CONTENT.contains(&row[0]));
        // The scope of a token has to name `administer` for a recovery.
        let needs_more = |method| method == "ClusterService/RecoverCluster" && *role != Role::ADMIN;
        let cells = rows.map(|row| (row[0], row[column] == "x" && !needs_more(row[0])));
        (*role, verbs.iter().map(|verb| verb.label()).collect(), cells.collect())
    };
    rows[0].iter().enumerate().skip(1).map(column).collect()
}

#[tokio::test]
#[ignore = "slow; .ci/long runs it"]
async fn the_role_matrix_holds_over_http_for_a_token_whose_holder_has_lost_other_roles() {
    let served = Served::start().await;
    let document: Value = serde_json::from_str(holdfast_gateway::openapi()).expect("JSON");
    served.agent.bind("bot", Role::ADMIN, "workload:bot").await;
    let all = holdfast_ops::resource::Verb::ALL.map(holdfast_ops::resource::Verb::label);
    let request = pb::CreateApiTokenRequest { workload: "bot".into(), ..wish(&all, &[]) };
    let (_, token) = create(&served.agent.root, request).await;
    for (role, _, cells) in matrix() {
        served.agent.bind("bot", role, "workload:bot").await;
        for (method, mut allowed) in cells {
            let path = format!("/v1/{method}");
            let schema = format!("{}Request", method.rsplit('/').next().expect("a name"));
            let has_id = document["components"]["schemas"][schema]["properties"].get("request_id");
            // An invalid id keeps a change from being made, as the empty one does over gRPC.
            let body = has_id.map_or("", |_| r#"{"request_id":"none"}"#);
            let status = served.send(&format!("POST {path}"), &token, "", body).await.status;
            if method == "CredentialService/RenewCertificate" {
                assert_eq!((status, document["paths"].get(&path)), (404, None));
                continue;
            }
            allowed |= (role, method) == (Role::BREAKGLASS, "ClusterService/RecoverCluster");
            assert!(document["paths"].get(&path).is_some() && status != 401, "{method}: {status}");
            assert_eq!(status != 403, allowed, "{method} as {role}: {status}");
        }
    }
}

#[tokio::test]
#[ignore = "slow; .ci/long runs it"]
async fn the_role_matrix_holds_over_grpc_for_an_admin_whose_token_has_the_verbs_of_a_role() {
    let agent = Secured::start().await;
    let mut client = tonic::client::Grpc::new(uncertified(&agent.node, &agent.authority).await);
    for (role, verbs, cells) in matrix() {
        let (_, token) = create(&agent.root, wish(&verbs, &[])).await;
        for (method, allowed) in cells {
            client.ready().await.expect("the node serves");
            let path = PathAndQuery::try_from(format!("/holdfast.v1.{method}")).expect("a path");
            let codec = ProstCodec::<(), ()>::default();
            let response = client.server_streaming(bearing(&token, ()), path, codec).await;
            let code = response.map_or_else(|status| status.code(), |_| Code::Ok);
            assert_ne!(code, Code::Unauthenticated, "{method}");
            assert_eq!(code != Code::PermissionDenied, allowed, "{method} as {role}: {code}");
        }
    }
}

#[tokio::test]
async fn registering_is_idempotent_and_a_refused_heartbeat_is_an_error() {
    let served = Served::start().await;
    let token = served.token(&["report"], &["service/shop"]).await;
    let endpoint = json!({ "name": "web", "ip": "192.0.2.9", "port": 80 });
    let body = json!({ "service": "shop", "pool": "blue", "endpoint": endpoint }).to_string();
    let register = async |headers| {
        served.send("POST /v1/RegistryService/RegisterEndpoint", &token, headers, &body).await
    };
    let first = register("Idempotency-Key: boot-1\r\n").await;
    assert!(
        first.header("holdfast-request-id").is_some() && first.header("x-holdfast-index").is_some()
    );
    let first = first.json().await;
    assert_eq!((first.0, &first.1["changed"]), (200, &json!(true)), "{first:?}");
    assert_eq!(register("Idempotency-Key: boot-1\r\n").await.json().await, first);
    assert_eq!(register("").await.json().await.1["changed"], false);

    let beat = async |endpoint: &str| {
        let body = json!({ "service": "shop", "endpoint": endpoint, "check": "beat" }).to_string();
        served.send("POST /v1/RegistryService/Heartbeat", &token, "", &body).await.json().await
    };
    let (status, accepted) = beat("web").await;
    assert_eq!((status, &accepted["ttl_ms"]), (200, &json!("5000")), "{accepted}");
    assert_eq!(served.agent.node.replica.beats.lock().expect("not poisoned").len(), 1);
    let (status, refused) = beat("ghost").await;
    assert_eq!((status, &refused["next_step"]), (409, &json!("register it first")), "{refused}");
}

#[tokio::test]
async fn errors_have_their_status_reason_and_headers() {
    let served = Served::start().await;
    let token = served.token(&["read"], &[]).await;
    served.agent.lose_quorum();
    let shop = "/v1/RegistryService/GetService?service=shop";
    let stale = format!("{shop}&consistency=CONSISTENCY_STALE");
    assert_eq!(served.get(&stale, &token).await.json().await.1["service"]["spec"]["id"], "shop");
    for (path, token, status, reason, header) in [
        (shop, &*token, 503, "NO_QUORUM", "retry-after"),
        (shop, "secret", 401, "INVALID_TOKEN", "www-authenticate"),
        (&stale.replace("shop", "ghost"), &token, 404, "NOT_FOUND", "content-type"),
        ("/v1/RegistryService/DeleteZone", &token, 405, "METHOD_NOT_ALLOWED", "allow"),
        ("/v1/PeerService/Vote", &token, 404, "UNKNOWN_METHOD", "content-type"),
    ] {
        let reply = served.get(path, token).await;
        assert!(reply.header(header).is_some(), "{path}: {:?}", reply.headers);
        let (found, error) = reply.json().await;
        assert_eq!((found, &error["reason"]), (status, &json!(reason)), "{path}: {error}");
    }
}

#[tokio::test]
async fn both_kinds_of_token_reach_the_older_paths() {
    let served = Served::start().await;
    served.agent.bind("prometheus", "viewer", "workload:prometheus").await;
    let (reader, reporter) =
        (served.token(&["read"], &[]).await, served.token(&["report"], &[]).await);
    for (token, status) in [("secret", 200), (&reader, 200), (&reporter, 403), ("hft_1_x", 401)] {
        assert_eq!(served.get("/api/v2/alerts", token).await.status, status, "{token}");
    }
}

#[tokio::test]
async fn a_watch_resumes_after_its_last_event_and_ends_with_its_token() {
    let served = Served::start().await;
    let (id, token) = create(&served.agent.root, wish(&["read", "declare"], &[])).await;
    let mut first = served.send(WATCH, &token, "", "").await;
    assert_eq!(first.header("content-type"), Some("text/event-stream"));
    let bookmark = loop {
        let id = first.next("id: ").await;
        if first.next("data: ").await.contains("WATCH_KIND_BOOKMARK") {
            break id;
        }
    };
    let delete =
        served.send("POST /v1/RegistryService/DeleteService", &token, "", r#"{"service":"cart"}"#);
    assert_eq!(delete.await.status, 200);
    let mut resumed =
        served.send(WATCH, &token, &format!("Last-Event-ID: {bookmark}\r\n"), "").await;
    let change = loop {
        let event: Value = serde_json::from_str(&resumed.next("data: ").await).expect("JSON");
        if event["kind"] != "WATCH_KIND_BOOKMARK" {
            break event;
        }
    };
    assert_eq!([&change["kind"], &change["service_id"]], ["WATCH_KIND_DELETED", "cart"]);
    revoke(&served.agent.root, id).await;
    assert_eq!(resumed.next("event: ").await, "error");
    assert!(resumed.next("data: ").await.contains("INVALID_TOKEN"));
}

#[tokio::test]
async fn a_caller_has_a_limited_number_of_streams_which_end_at_shutdown() {
    let served = Served::start().await;
    let (token, mut open) = (served.token(&["read"], &[]).await, Vec::new());
    for _ in 0..HTTP_STREAMS.1 {
        open.push(served.send(WATCH, &token, "", "").await);
    }
    assert!(open.iter().all(|reply| reply.status == 200));
    let refused = served.send(WATCH, &token, "", "").await;
    assert_eq!((refused.status, refused.header("retry-after")), (429, Some("1")));
    assert_eq!(served.get("/v1/StatusService/GetStatus", &token).await.status, 200);
    open.pop();
    while served.send(WATCH, &token, "", "").await.status != 200 {}
    drop(served.stop);
    assert_eq!(open[0].next("event: ").await, "error");
    assert!(open[0].next("data: ").await.contains("SHUTTING_DOWN"));
}

#[tokio::test]
async fn one_post_fails_a_service_over() {
    let served = Served::start().await;
    let mut registry = RegistryServiceClient::new(served.agent.root.clone());
    registry.apply_zone(apply_zone()).await.expect("it is possible");
    registry.apply_service(apply(service("shop"))).await.expect("it is possible");
    force_up(&served.agent.node.replica, "shop", &["blue", "green"]);
    let token = served.token(&["read", "order"], &["service/shop"]).await;
    let body = json!({ "service": "shop", "goal": { "failover": {} } }).to_string();
    let reply = served.send("POST /v1/OverrideService/MoveTraffic", &token, "", &body).await;
    let (status, moved) = reply.json().await;
    assert_eq!((status, &moved["selection"]["active"]), (200, &json!("green")), "{moved}");
}

#[tokio::test]
async fn a_manifest_file_is_a_body_and_its_errors_are_an_http_error() {
    const APPLY: &str = "POST /v1/ResourceService/ApplyManifests";
    let served = Served::start().await;
    let token = served.token(&["read", "declare"], &[]).await;
    let file = holdfast_manifest::sample::SERVICE;
    let wrapped = json!({ "manifests": file }).to_string();
    for (query, body, changed) in
        [("?dry_run=true", file, true), ("", wrapped.as_str(), true), ("", file, false)]
    {
        let (status, response) =
            served.send(&format!("{APPLY}{query}"), &token, "", body).await.json().await;
        assert_eq!((status, &response["changed"]), (200, &json!(changed)), "{response}");
    }
    let (status, error) =
        served.send(APPLY, &token, "", &file.replace("pools", "pols")).await.json().await;
    assert_eq!((status, &error["errors"][0]["line"]), (400, &json!(6)), "{error}");
}
