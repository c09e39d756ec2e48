//! The chain over the API: searched, followed, verified, taken away.

use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_state::audit::chain::{Head, Record};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_client::AuditServiceClient;
use tonic::Code;

use super::fixture::{Node, apply, head, registry, service};
use super::refusals::check;
use super::shares::record_reasons;

#[tokio::test]
async fn records_are_found_by_what_they_say() {
    let node = Node::start().await;
    let mut registry = registry(&node).await;
    for name in ["a", "b", "c"] {
        registry.apply_service(apply(service(name))).await.expect("it is possible");
    }
    let mut client = AuditServiceClient::new(node.channel().await);
    let list = |filter: pb::AuditFilter| pb::ListRecordsRequest {
        filter: Some(filter),
        page_size: 2,
        ..Default::default()
    };
    let applied = pb::AuditFilter { kind: "service.applied".to_owned(), ..Default::default() };
    let page = client.list_records(list(applied.clone())).await.expect("a page").into_inner();
    assert_eq!(page.records.len(), 2);
    assert_eq!(page.head, Some(head(&node).to_proto()));
    let more = pb::ListRecordsRequest { page_token: page.next_page_token, ..list(applied) };
    let page = client.list_records(more).await.expect("a page").into_inner();
    assert_eq!(page.records.iter().map(|r| r.service.as_str()).collect::<Vec<_>>(), ["c"]);

    let of_b = pb::AuditFilter { service: "b".to_owned(), ..Default::default() };
    let page = client.list_records(list(of_b)).await.expect("a page").into_inner();
    assert!(page.records.iter().all(|record| record.service == "b"));
    assert_eq!(page.records[0].actor.as_ref().expect("somebody").name, "anonymous");
    let nobody = pb::AuditFilter { actor: "nobody".to_owned(), ..Default::default() };
    let page = client.list_records(list(nobody)).await.expect("a page").into_inner();
    assert_eq!(page.records, []);
}

#[tokio::test]
async fn a_tail_begins_with_the_newest_and_goes_on() {
    let node = Node::start().await;
    let mut registry = registry(&node).await;
    for name in ["a", "b"] {
        registry.apply_service(apply(service(name))).await.expect("it is possible");
    }
    let mut client = AuditServiceClient::new(node.channel().await);
    let filter = pb::AuditFilter { kind: "service.*".to_owned(), ..Default::default() };
    let request = pb::TailRecordsRequest { filter: Some(filter), after_sequence: None, last: 1 };
    let mut tail = client.tail_records(request).await.expect("there is room").into_inner();
    registry.apply_service(apply(service("c"))).await.expect("it is possible");
    for expected in ["b", "c"] {
        let record = tail.message().await.expect("the stream goes on").and_then(|r| r.record);
        assert_eq!(record.expect("a record").service, expected);
    }
    let everything = pb::TailRecordsRequest { filter: None, after_sequence: Some(0), last: 0 };
    let mut tail = client.tail_records(everything).await.expect("there is room").into_inner();
    for sequence in 1..=head(&node).length {
        let record = tail.message().await.expect("the stream goes on").and_then(|r| r.record);
        assert_eq!(record.expect("a record").sequence, sequence);
    }
}

#[tokio::test]
async fn the_chain_verifies_against_what_is_replicated() {
    let node = Node::start().await;
    let mut registry = registry(&node).await;
    registry.apply_service(apply(service("shop"))).await.expect("it is possible");
    let mut client = AuditServiceClient::new(node.channel().await);
    let verified = client.verify_log(pb::VerifyLogRequest::default()).await.expect("a verdict");
    let verified = verified.into_inner();
    assert!(verified.intact, "{verified:?}");
    assert_eq!(verified.checked, head(&node).length);
    assert_eq!(verified.head, verified.replicated_head);
    assert_eq!(verified.head, Some(head(&node).to_proto()));
}

#[tokio::test]
async fn an_agent_catches_up_before_it_verifies_or_says_that_it_may_be_behind() {
    let node = Node::start().await;
    let mut registry = registry(&node).await;
    registry.apply_service(apply(service("shop"))).await.expect("it is possible");
    node.replica.behind.store(true, Ordering::Relaxed);
    registry.apply_service(apply(service("cart"))).await.expect("it is possible");
    let mut client = AuditServiceClient::new(node.channel().await);
    for has_quorum in [false, true] {
        node.replica.quorum.send_replace(has_quorum);
        let verified = client.verify_log(pb::VerifyLogRequest::default()).await.expect("a verdict");
        let verified = verified.into_inner();
        assert!(verified.intact, "{verified:?}");
        assert_eq!(verified.may_be_behind, !has_quorum);
        assert_eq!(verified.head == Some(head(&node).to_proto()), has_quorum, "{verified:?}");
    }
}

#[tokio::test]
async fn without_a_replicated_head_nothing_is_called_verified() {
    let node = Node::start().await;
    assert_eq!(head(&node), Head::EMPTY);
    let mut client = AuditServiceClient::new(node.channel().await);
    let status = client.verify_log(pb::VerifyLogRequest::default()).await.expect_err("of what?");
    check(&status, Code::Unavailable, "NO_REPLICATED_HEAD", "audit log cannot be compared");
}

#[tokio::test]
async fn records_on_their_way_to_the_store_are_waited_for() {
    let node = Node::start().await;
    let mut registry = registry(&node).await;
    registry.apply_service(apply(service("a"))).await.expect("it is possible");
    node.replica.hold_records_up();
    registry.apply_service(apply(service("b"))).await.expect("it is possible");
    let mut client = AuditServiceClient::new(node.channel().await);
    let mut asked = std::pin::pin!(client.verify_log(pb::VerifyLogRequest::default()));
    let early = tokio::time::timeout(Duration::from_millis(200), &mut asked).await;
    assert!(early.is_err(), "it did not wait for the records");
    node.replica.let_records_arrive();
    let verified = asked.await.expect("a verdict").into_inner();
    assert!(verified.intact, "{verified:?}");
    assert_eq!(verified.head, Some(head(&node).to_proto()));
}

#[tokio::test]
async fn an_export_verifies_by_itself() {
    let node = Node::start().await;
    let mut registry = registry(&node).await;
    for i in 0..40 {
        registry.apply_service(apply(service(&format!("shop-{i}")))).await.expect("it is possible");
    }
    let mut client = AuditServiceClient::new(node.channel().await);
    let request = pb::ExportLogRequest { filter: None, binary: false };
    let mut export = client.export_log(request).await.expect("there is room").into_inner();
    let mut text = String::new();
    while let Some(piece) = export.message().await.expect("the stream goes on") {
        assert!(piece.lines.ends_with('\n'), "pieces are whole lines");
        text.push_str(&piece.lines);
    }
    let head = head(&node);
    let lines = u64::try_from(text.lines().count()).expect("a small number");
    assert_eq!(lines, head.length);
    let verified = holdfast_audit::verify_export(
        &mut text.as_bytes(),
        holdfast_audit::Contiguity::Chain,
        Some(&head),
    );
    assert!(verified.expect("it can be read").is_ok());
}

#[tokio::test]
async fn opinions_are_told_once_the_records_of_their_entries_are_stored() {
    let node = Node::start().await;
    let mut client = AuditServiceClient::new(node.channel().await);
    let of_a = || pb::GetOpinionHistoryRequest { service: "a".to_owned() };
    let status = client.get_opinion_history(of_a()).await.expect_err("it is not declared");
    assert_eq!(status.code(), Code::NotFound);
    let mut registry = registry(&node).await;
    node.replica.hold_records_up();
    registry.apply_service(apply(service("a"))).await.expect("it is possible");
    let mut asked = std::pin::pin!(client.get_opinion_history(of_a()));
    let early = tokio::time::timeout(Duration::from_millis(200), &mut asked).await;
    assert!(early.is_err(), "it did not wait for the records");
    node.replica.let_records_arrive();
    let history = asked.await.expect("a history").into_inner().history.expect("it is there");
    assert_eq!(history.probed_checks, ["tcp"]);
    assert_eq!(history.heartbeat_checks, ["beat"]);
}

#[tokio::test]
async fn a_binary_export_has_the_whole_chain_and_no_json() {
    let node = Node::start().await;
    record_reasons(&node, 520, 1);
    let mut client = AuditServiceClient::new(node.channel().await);
    let request = pb::ExportLogRequest { filter: None, binary: true };
    let mut export = client.export_log(request).await.expect("there is room").into_inner();
    let mut reached = Head::EMPTY;
    let mut pages = 0;
    while let Some(page) = export.message().await.expect("the stream continues") {
        assert_eq!(page.lines, "");
        for bytes in &page.records {
            let record = Record::from_bytes(bytes).expect("a record");
            assert!(record.is_intact());
            assert_eq!(record.previous, reached.hash);
            reached = record.head();
        }
        pages += 1;
    }
    assert_eq!(reached, head(&node));
    assert_eq!(pages, 2);
}
