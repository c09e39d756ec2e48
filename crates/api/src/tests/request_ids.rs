//! A request id stands for one request of one actor.

use holdfast_state::{Actor, Command, Rejection, State};
use holdfast_types::RequestId;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use tonic::{Code, Request, Status};

use super::fixture::{Node, registry};
use super::keys::key;
use super::patches::{holding, upgrade};
use super::refusals::check;

fn check_reused(status: &Status) {
    check(status, Code::AlreadyExists, "REQUEST_ID_REUSED", "new request id");
}

fn with<T>(message: T, header: &'static str, value: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(header, value.parse().expect("ASCII"));
    request
}

#[tokio::test]
async fn an_id_is_refused_for_other_content_another_method_and_another_actor() {
    let node = Node::start().await;
    upgrade(&node);
    let (mut client, first) = (registry(&node).await, key(true));
    let added = client.apply_tsig_key(first.clone()).await.expect("new").into_inner();

    let secret = pb::ApplyTsigKeyRequest { secret: vec![8; 32], ..first.clone() };
    check_reused(&client.apply_tsig_key(secret).await.expect_err("another secret"));
    let zone = pb::ApplyZoneRequest { request_id: first.request_id.clone(), ..holding([1]) };
    check_reused(&client.apply_zone(zone).await.expect_err("another method"));
    let by_other = with(first.clone(), crate::ACTOR_METADATA, "somebody-else");
    check_reused(&client.apply_tsig_key(by_other).await.expect_err("another actor"));

    // The secret is sealed anew, so the command differs from the first.
    assert_eq!(client.apply_tsig_key(first).await.expect("repeated").into_inner(), added);
}

#[tokio::test]
async fn a_zone_is_recognised_after_it_has_changed() {
    let node = Node::start().await;
    upgrade(&node);
    let (mut client, first) = (registry(&node).await, holding([1]));
    let index = client.apply_zone(first.clone()).await.expect("new").into_inner().index;
    client.apply_zone(holding([2])).await.expect("changed");
    let other = pb::ApplyZoneRequest { request_id: first.request_id.clone(), ..holding([3]) };
    check_reused(&client.apply_zone(other).await.expect_err("other records"));
    assert_eq!(client.apply_zone(first).await.expect("repeated").into_inner().index, index);
}

#[tokio::test]
async fn an_intent_identifies_a_request_that_is_rebuilt() {
    let node = Node::start().await;
    upgrade(&node);
    let (mut client, first) = (registry(&node).await, holding([1]));
    let rebuilt = pb::ApplyZoneRequest { request_id: first.request_id.clone(), ..holding([2]) };
    let mut send = async |message, intent: &[u8]| {
        let mut request = Request::new(message);
        let value = tonic::metadata::MetadataValue::from_bytes(intent);
        request.metadata_mut().insert_bin(holdfast_wire::pb::metadata::INTENT_METADATA, value);
        client.apply_zone(request).await.map(|answer| answer.into_inner().index)
    };
    let index = send(first, b"one").await.expect("new");
    assert_eq!(send(rebuilt.clone(), b"one").await.expect("repeated"), index);
    check_reused(&send(rebuilt, b"two").await.expect_err("another intent"));
}

#[tokio::test]
async fn a_retry_through_an_agent_that_sends_no_digest_gets_the_first_result() {
    let node = Node::start().await;
    upgrade(&node);
    let propose = |id, digest| {
        let (request_id, actor) = (Some(RequestId(id)), Actor::system());
        let command = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
        node.replica.apply(Proposal { request_id, actor, command, digest })
    };
    for (id, first, second) in [(1, Some(2), None), (2, None, Some(2))] {
        assert_eq!(propose(id, first), propose(id, second));
    }
    assert!(matches!(propose(1, Some(4)).result, Err(Rejection::RequestIdReused(_))));
}
