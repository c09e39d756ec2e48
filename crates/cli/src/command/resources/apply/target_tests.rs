//! The warning for records without a target, against mock agents.

use std::collections::BTreeSet;
use std::path::Path;

use holdfast_apply::lints::without_target;
use holdfast_manifest::lints::MAX_NAME_LOOKUPS;
use holdfast_types::DnsName;
use holdfast_types::spec::Zone;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::dns_service_server::{DnsService, DnsServiceServer};
use tonic::transport::Server;

use crate::manifest::{self, Format, Manifest, sample};
use crate::testing::{OneName, answer_some, command, serve};

/// A member that answers nothing.
#[derive(Debug)]
struct Refusing;

answer_some! {
    DnsService for Refusing;
    dump_answers: DumpAnswersRequest => DumpAnswersResponse,
    check_propagation: CheckPropagationRequest => CheckPropagationResponse,
    wait_applied: WaitAppliedRequest => WaitAppliedResponse,
    preview_answer: PreviewAnswerRequest => PreviewAnswerResponse,
    {}
}

fn zone(records: &str) -> Zone {
    let text = sample::ZONE.replace("spec: {", &format!("spec: {{ records: [{records}],"));
    match manifest::parse(&text, Format::Yaml, Path::new(".")).expect("right").remove(0) {
        Manifest::Zone(zone) => zone,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_target_that_nobody_declares_is_told_with_the_name_that_clients_ask_for() {
    let known = DnsServiceServer::new(OneName("dynamic.example.test"));
    let member = serve(Server::builder().add_service(known)).await;
    let (session, _) = command(&[member], "status");
    let client = session.client().expect("it can be asked");
    let zone = zone(
        "{ name: \"@\", type: MX, data: 10 mial }, { name: _sip._tcp, type: SRV, data: 1 1 5060 dynamic }, \
             { name: www, type: CNAME, data: shop }",
    );
    let name: DnsName = "shop.example.test".parse().expect("a name");
    let services = BTreeSet::from([&name]);
    let mut left = MAX_NAME_LOOKUPS;
    let told = without_target(&client, &zone, &services, &mut left).await;
    let expected = "zone example.test: the MX record of example.test points to mial.example.test, which does \
         not exist; correct it, or define mial.example.test";
    assert_eq!(told, [expected]);
    assert_eq!(left, MAX_NAME_LOOKUPS - 2);
    let mut one = 1;
    let told = without_target(&client, &zone, &services, &mut one).await;
    assert_eq!((told, one), (Vec::new(), 0), "only dynamic.example.test is asked for");
}

#[tokio::test]
async fn nobody_is_asked_again_after_an_error() {
    let member = serve(Server::builder().add_service(DnsServiceServer::new(Refusing))).await;
    let (session, _) = command(&[member], "status");
    let client = session.client().expect("it can be asked");
    let zone = zone("{ name: \"@\", type: MX, data: 10 mial }");
    let mut left = MAX_NAME_LOOKUPS;
    assert_eq!(without_target(&client, &zone, &BTreeSet::new(), &mut left).await, [""; 0]);
    assert_eq!(left, 0);
}
