//! Reads the shares of the service `shop` from each output, as its clients do.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::{StreamExt as _, stream};
use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::RecordType;
use holdfast_decision::{AgentCheck, Source, Tokens};
use holdfast_dns::{AnswersSource, Peer, Responder, Transport};
use holdfast_providers::Desired;
use holdfast_state::View;
use holdfast_types::ServiceId;
use holdfast_types::hash::Hash;
use holdfast_types::spec::AddressFamily;
use holdfast_xds::{AgentState, Client, Problems, Server};
use hyper::Request;
use hyper::client::conn::http2;
use hyper::service::Service as _;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

use super::Weights;
use super::scenario::parse;

const NAME: &str = "shop.example.test";
const ADS: &str =
    "http://agent/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
const EDS: &[u8] = b"type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";

/// Counts the addresses in the replies to one client in each /24 of 10.0.0.0/14.
pub(super) fn dns(source: &AnswersSource, family: AddressFamily) -> Weights {
    let mut responder = Responder::new(source.clone(), Arc::default(), Arc::default());
    responder.acquire();
    let kind = if family == AddressFamily::Ipv4 { RecordType::A } else { RecordType::AAAA };
    let mut query = Message::new(1, MessageType::Query, OpCode::Query);
    query.add_query(Query::query(parse(NAME), kind));
    let query = query.to_vec().expect("a valid query");
    let mut replies: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
    for [high, low] in (0..1024).map(u16::to_be_bytes) {
        let peer = Peer { address: ([10, high, low, 1], 40_000).into(), transport: Transport::Tcp };
        let mut reply = Vec::new();
        assert!(responder.respond(&query, peer, &mut reply));
        *replies.entry(reply).or_default() += 1;
    }
    let mut counts = Weights::new();
    for (reply, count) in replies {
        for record in Message::from_vec(&reply).expect("a valid reply").answers {
            *counts.entry(record.data.ip_addr().expect("an address")).or_default() += count;
        }
    }
    counts
}

/// Returns what a provider is asked to write, as weighted sets or as plain records.
pub(super) fn provider(view: &View, is_weighted: bool) -> Weights {
    let weighted = Vec::from_iter(is_weighted.then_some(NAME));
    let spec = json!({ "type": "route53", "zone": "example.test", "approximate": true, "weighted": weighted });
    let spec = serde_json::from_value(spec).expect("a valid provider");
    let mut desired = Desired::default();
    desired.follow(&spec, &[], &view.answers, &view.services, None);
    let shares = desired.traffic_shares_for_name(&spec, &parse(NAME));
    shares.into_iter().map(|(ip, weight)| (parse(&ip), weight.into())).collect()
}

/// HAProxy's agent check and the decision URL.
pub(super) struct Checks {
    agent_check: AgentCheck,
    router: TowerToHyperService<axum::Router>,
}

impl Checks {
    pub(super) fn new(source: &AnswersSource) -> Self {
        let source = Source::new(source.decisions(), |_| false);
        let router = holdfast_decision::router(source.clone(), Tokens::default());
        let agent_check = AgentCheck::new(source, Tokens(vec![Hash::of(b"token")]), Duration::ZERO);
        Self { agent_check, router: TowerToHyperService::new(router) }
    }

    /// Returns the weight in percent; 0 for `down`.
    pub(super) async fn haproxy(&self, target: &str) -> u64 {
        let (mut client, server) = duplex(512);
        client.write_all(format!("token {target}\n").as_bytes()).await.expect("room");
        self.agent_check.respond(server).await;
        let mut reply = String::new();
        client.read_to_string(&mut reply).await.expect("text");
        match reply.split([' ', '%']).collect::<Vec<_>>()[..] {
            ["up", percent, ..] => parse(percent),
            ["down", ..] => 0,
            _ => panic!("unexpected reply {reply:?}"),
        }
    }

    pub(super) async fn url(&self, target: &str) -> bool {
        let request = Request::get(format!("/served/{target}")).body(Body::empty()).expect("valid");
        let status = self.router.call(request).await.expect("infallible").status().as_u16();
        assert!(matches!(status, 200 | 503), "{target}: {status}");
        status == 200
    }
}

struct Reader;

impl Client for Reader {
    fn name(&self) -> String {
        "reader".into()
    }

    fn refresh(&mut self) -> Result<bool, tonic::Status> {
        Ok(false)
    }

    fn may_read(&self, _: &ServiceId) -> bool {
        true
    }

    fn agent_state(&self) -> AgentState {
        AgentState { has_quorum: true, ..AgentState::default() }
    }
}

/// Returns each address of the assignment with the weight of its locality.
pub(super) async fn xds(source: &AnswersSource) -> Weights {
    let (server, follow) = Server::new(source.decisions(), Problems::default());
    let (near, far) = duplex(4096);
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(follow);
    tasks.spawn(server.serve(far, || Ok(Box::new(Reader) as Box<dyn Client>)));
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(near)).await.expect("HTTP/2");
    tasks.spawn(async move { drop(connection.await) });

    // A gRPC frame with the fields `resource_names` and `type_url`.
    let length = |bytes: &[u8]| u8::try_from(bytes.len()).expect("short");
    let message = [&b"\x1a\x04shop\x22"[..], &[length(EDS)], EDS].concat();
    let frame = [vec![0, 0, 0, 0, length(&message)], message].concat();
    let body =
        Body::from_stream(stream::iter([Ok::<_, Infallible>(frame)]).chain(stream::pending()));
    let response = sender.send_request(Request::post(ADS).body(body).expect("valid")).await;
    let mut chunks = Body::new(response.expect("a response").into_body()).into_data_stream();
    let mut frame: Vec<u8> = Vec::new();
    while frame.len() < 5 || frame.len() - 5 < usize::from(u16::from_be_bytes([frame[3], frame[4]]))
    {
        frame.extend(chunks.next().await.expect("an open stream").expect("data"));
    }

    let mut weights = Weights::new();
    // resources.value.endpoints
    for locality in fields(&frame[5..], &[2, 2, 2]) {
        // load_balancing_weight.value
        let weight = varint(&mut fields(locality, &[3, 1])[0]);
        // lb_endpoints.endpoint.address.socket_address.address
        for address in fields(locality, &[2, 1, 1, 1, 2]) {
            weights.insert(parse(&String::from_utf8_lossy(address)), weight);
        }
    }
    weights
}

/// Returns the values at a path of Protobuf field numbers.
fn fields<'a>(mut message: &'a [u8], path: &[u64]) -> Vec<&'a [u8]> {
    let Some((number, below)) = path.split_first() else { return vec![message] };
    let mut found = Vec::new();
    while !message.is_empty() {
        let key = varint(&mut message);
        let mut value = message;
        let length = usize::try_from(varint(&mut message)).expect("small");
        if key % 8 == 2 {
            (value, message) = message.split_at(length);
        }
        if key / 8 == *number {
            found.extend(fields(value, below));
        }
    }
    found
}

fn varint(bytes: &mut &[u8]) -> u64 {
    let last = bytes.iter().position(|byte| *byte < 0x80).expect("a complete number");
    let (digits, rest) = bytes.split_at(last + 1);
    *bytes = rest;
    digits.iter().rev().fold(0, |value, byte| (value << 7) | u64::from(byte & 0x7f))
}
