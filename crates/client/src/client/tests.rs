use super::*;
use crate::stubs::status;
use holdfast_wire::pb::v1 as pb;
use pb::status_service_server::{StatusService, StatusServiceServer};
use std::sync::atomic::AtomicUsize;
use tokio::net::TcpListener;
use tonic_types::ErrorDetails;

type Told = Result<Response<pb::GetStatusResponse>, Status>;

/// A member of the cluster, as far as these tests ask it.
trait Member: Send + Sync + 'static {
    fn status(&self, request: Request<pb::GetStatusRequest>) -> Told;
}

struct Served<M>(M);

impl<M: Member> StatusService for Served<M> {
    async fn get_status(&self, request: Request<pb::GetStatusRequest>) -> Told {
        self.0.status(request)
    }

    async fn preview_status_page(
        &self,
        _: Request<pb::PreviewStatusPageRequest>,
    ) -> Result<Response<pb::PreviewStatusPageResponse>, Status> {
        Err(Status::unimplemented("no test asks for it"))
    }
}

/// A member that always says the same.
#[derive(Debug)]
struct Fixed(Result<&'static str, (Code, &'static str)>);

impl Member for Fixed {
    fn status(&self, request: Request<pb::GetStatusRequest>) -> Told {
        assert!(request.metadata().contains_key(REQUEST_HEADER));
        match self.0 {
            Ok(node) => {
                Ok(Response::new(pb::GetStatusResponse { node: node.into(), ..Default::default() }))
            }
            Err((code, message)) => Err(Status::new(code, message)),
        }
    }
}

async fn serve(member: impl Member) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
    let server =
        tonic::transport::Server::builder().add_service(StatusServiceServer::new(Served(member)));
    tokio::spawn(server.serve_with_incoming(incoming));
    address
}

/// An address at which nothing listens.
async fn nobody() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    listener.local_addr().expect("bound").to_string()
}

async fn ask(members: Vec<String>) -> Result<Answer<pb::GetStatusResponse>, Failure> {
    ask_within(members, Duration::from_secs(5)).await
}

async fn ask_within(
    members: Vec<String>,
    timeout: Duration,
) -> Result<Answer<pb::GetStatusResponse>, Failure> {
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(7), timeout).expect("usable");
    let message = pb::GetStatusRequest::default();
    client
        .call("show the status", async |channel| {
            status(channel).get_status(client.request(message.clone())).await
        })
        .await
}

#[tokio::test]
async fn a_member_that_is_gone_is_passed_over() {
    let (gone, good) = (nobody().await, serve(Fixed(Ok("a2"))).await);
    let answer = ask(vec![gone, good]).await.expect("one answers");
    assert_eq!(answer.value.node, "a2");
    assert!(answer.date.is_some(), "servers say their date");
}

#[tokio::test]
async fn a_member_without_quorum_is_passed_over() {
    let (cut, good) =
        (serve(Fixed(Err((Code::Unavailable, "no quorum")))).await, serve(Fixed(Ok("a3"))).await);
    assert_eq!(ask(vec![cut, good]).await.expect("one answers").value.node, "a3");
}

#[tokio::test]
async fn a_refusal_is_final() {
    let (denies, good) = (
        serve(Fixed(Err((Code::PermissionDenied, "viewers only look")))).await,
        serve(Fixed(Ok("a2"))).await,
    );
    let failure = ask(vec![denies, good]).await.expect_err("denied");
    assert_eq!(failure.exit(), Exit::Denied);
    assert!(failure.message().contains("cannot show the status: viewers only look"), "{failure}");
}

#[tokio::test]
async fn when_none_answers_each_is_named() {
    let (cut, gone) =
        (serve(Fixed(Err((Code::Unavailable, "no quorum: 1 of 3")))).await, nobody().await);
    let text = ask(vec![cut.clone(), gone.clone()]).await.expect_err("none answers").to_string();
    assert!(text.starts_with("error: cannot show the status: no quorum: 1 of 3"), "{text}");
    assert!(text.contains(&format!("tried:   {cut} (no quorum")), "{text}");
    assert!(text.contains(&format!("tried:   {gone} (")) && text.contains("refused"), "{text}");
    assert!(text.contains("request: 00000000-0000-0000-0000-000000000007"), "{text}");
    let failure = ask(vec![gone]).await.expect_err("none answers");
    assert_eq!((failure.exit(), failure.is_open()), (Exit::Unavailable, false));
    assert!(failure.message().ends_with("no member responded"), "{failure}");
}

#[tokio::test]
async fn a_member_that_hangs_is_passed_over_in_time_for_the_next() {
    let hanging = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let hangs = hanging.local_addr().expect("bound").to_string();
    let good = serve(Fixed(Ok("a2"))).await;
    let answer = ask_within(vec![hangs.clone(), good], Duration::from_secs(2)).await;
    assert_eq!(answer.expect("one answers").value.node, "a2");
    let failure = ask_within(vec![hangs.clone()], Duration::from_millis(600)).await;
    let failure = failure.expect_err("hangs");
    assert!(failure.is_open(), "it may have done it");
    let text = failure.to_string();
    assert!(text.contains(&format!("tried:   {hangs} (no response within ")), "{text}");
    assert!(text.contains("next:    check the network, and the log and open file limit"), "{text}");
    assert!(
        text.contains("; for a change, retry the command with --request-id 00000000-"),
        "{text}"
    );
}

#[tokio::test]
async fn a_frozen_member_holds_no_command_up() {
    let hanging = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let hangs = hanging.local_addr().expect("bound").to_string();
    let members = vec![hangs, serve(Fixed(Ok("a2"))).await];
    // By turns, the second one would be asked after half an hour.
    let asked = ask_within(members, Duration::from_secs(3600));
    let answer = tokio::time::timeout(Duration::from_secs(30), asked).await.expect("soon");
    assert_eq!(answer.expect("one answers").value.node, "a2");
}

#[tokio::test]
async fn a_member_that_failed_later_is_passed_over_and_none_is_waited_for_beyond_patience() {
    let members = vec![serve(Fixed(Ok("a1"))).await, serve(Fixed(Ok("a2"))).await];
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let minute = Duration::from_secs(60);
    let mut client = Client::new(connection, RequestId(7), minute).expect("usable");
    for expected in ["a1", "a2", "a1"] {
        let answer = client.call("show the status", async |channel| {
            status(channel).get_status(client.request(pb::GetStatusRequest::default())).await
        });
        assert_eq!(answer.await.expect("both answer").value.node, expected);
        client.pass_over();
    }
    assert_eq!(client.patience(), minute);
    let second = Duration::from_secs(1);
    client.hurry(second);
    assert_eq!((client.patience(), client.attempt_limit(1)), (second, second));
    client.hurry(Duration::ZERO);
    assert_eq!(client.attempt_limit(1), MIN_ATTEMPT_TIMEOUT, "it has time to connect");
}

#[tokio::test(start_paused = true)]
async fn far_agents_get_more_time_within_the_timeout() {
    let (member, seconds) = ("127.0.0.1:7444", Duration::from_secs);
    let members = vec![member.to_owned()];
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(7), seconds(10)).expect("usable");
    let limits = || {
        let alone = |limit| client.only(member, seconds(limit)).expect("usable").timeout();
        [alone(3), alone(9), client.attempt_limit(10), client.attempt_limit(1)]
    };
    assert_eq!(limits(), [3, 9, 1, 10].map(seconds));
    let mut answer = tonic::metadata::MetadataMap::new();
    answer.insert("holdfast-leeway-ms", 2000.into());
    client.in_group("eu").hear(&answer);
    assert_eq!(limits(), [5, 10, 5, 10].map(seconds));
    for (hurry, patience) in [(1, 2), (3, 3)] {
        let mut client = client.apart();
        client.hurry(seconds(hurry));
        assert_eq!([client.patience(), client.attempt_limit(1)], [seconds(patience); 2]);
    }
}

#[tokio::test]
async fn a_member_that_speaks_tls_is_told_from_a_silent_one() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let member = listener.local_addr().expect("bound").to_string();
    let answering = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            // As rustls does: it reads no more than it needs, so that the connection is reset.
            let _ = stream.read(&mut [0; 5]).await;
            let _ = stream.write_all(&[21, 3, 3, 0, 2, 2, 50]).await;
        }
    });
    assert!(expects_tls(&member).await);
    let failure = ask_within(vec![member], Duration::from_millis(600)).await.expect_err("in clear");
    assert!(failure.to_string().contains("next:    the member may expect TLS"), "{failure}");
    let hanging = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    assert!(!expects_tls(&hanging.local_addr().expect("bound").to_string()).await);
    answering.abort();
}

/// What a member says with a reason.
fn refusal(code: Code, reason: &str) -> Status {
    let told = ErrorDetails::with_error_info(reason, "holdfast", []);
    Status::with_error_details(code, "not possible", told)
}

/// A member that does not know the outcome for so many requests, and then does.
#[derive(Debug)]
struct Unsure(AtomicUsize);

impl Member for Unsure {
    fn status(&self, _: Request<pb::GetStatusRequest>) -> Told {
        if self.0.fetch_sub(1, Ordering::Relaxed) == 1 {
            return Ok(Response::new(pb::GetStatusResponse::default()));
        }
        Err(refusal(Code::Unavailable, OUTCOME_UNKNOWN))
    }
}

/// A member that has too much to do; with `false` it does not know the outcome of its first request.
#[derive(Debug, Default)]
struct Busy(AtomicBool);

impl Member for Busy {
    fn status(&self, _: Request<pb::GetStatusRequest>) -> Told {
        Err(match self.0.swap(true, Ordering::Relaxed) {
            true => refusal(Code::ResourceExhausted, "OVERLOADED"),
            false => refusal(Code::Unavailable, OUTCOME_UNKNOWN),
        })
    }
}

/// A member that throttles its first request.
#[derive(Debug, Default)]
struct Throttling(AtomicBool);

impl Member for Throttling {
    fn status(&self, _: Request<pb::GetStatusRequest>) -> Told {
        match self.0.swap(true, Ordering::Relaxed) {
            true => Ok(Response::new(pb::GetStatusResponse::default())),
            false => Err(refusal(Code::ResourceExhausted, "QUOTA_RATE_LIMITED")),
        }
    }
}

#[tokio::test]
async fn a_change_that_a_quota_throttles_is_retried() {
    let members = vec![serve(Throttling::default()).await];
    settle(members, Duration::from_secs(20)).await.expect("the second attempt passes");
}

/// Asks these members until the outcome is known or the time is over.
async fn settle(members: Vec<String>, timeout: Duration) -> Result<(), Failure> {
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(7), timeout).expect("usable").apart();
    let asked = client.settle("apply shop", async |channel| {
        status(channel).get_status(client.request(pb::GetStatusRequest::default())).await
    });
    asked.await.map(drop)
}

#[tokio::test]
async fn an_unknown_outcome_is_asked_for_until_it_is_known_or_the_time_is_over() {
    let sure_at = async |request| vec![serve(Unsure(AtomicUsize::new(request))).await];
    settle(sure_at(4).await, Duration::from_secs(20)).await.expect("it is known at last");
    let failure = settle(sure_at(1000).await, Duration::from_secs(1)).await;
    let text = failure.expect_err("never known").to_string();
    assert!(text.contains("reason:  OUTCOME_UNKNOWN"), "{text}");
    assert!(text.contains("next:    retry the command with --request-id 00000000-"), "{text}");
}

#[tokio::test]
async fn what_one_member_may_have_done_a_busy_one_does_not_refuse() {
    let second = Duration::from_secs(1);
    let busy = serve(Busy(AtomicBool::new(true))).await;
    let refused = settle(vec![busy.clone()], second).await.expect_err("it is busy");
    assert_eq!((refused.exit(), refused.is_open()), (Exit::Blocked, false));

    let hanging = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let hangs = hanging.local_addr().expect("bound").to_string();
    for members in [vec![hangs, busy], vec![serve(Busy::default()).await]] {
        let failure = settle(members, second).await.expect_err("nobody knows");
        assert_eq!((failure.exit(), failure.is_open()), (Exit::Unavailable, true), "{failure}");
        let text = failure.to_string();
        assert!(text.contains("next:    retry the command with --request-id 00000000-"), "{text}");
    }
}

#[test]
fn a_lost_connection_leaves_open_what_a_reason_and_a_refused_one_do_not() {
    let said = |reason| refusal(Code::Unavailable, reason);
    for (status, expected) in [
        (said("NO_LEADER"), false),
        (said("NO_QUORUM"), false),
        (said("AUDIT_UNAVAILABLE"), false),
        (said(OUTCOME_UNKNOWN), true),
        (Status::from_error(Box::new(ConnectError("refused".into()))), false),
        (Status::from_error(Box::new(std::io::Error::other("reset"))), true),
        (Status::cancelled("Timeout expired"), true),
    ] {
        assert_eq!(may_have_acted(&status), expected, "{status:?}");
    }
}

#[tokio::test]
async fn a_cluster_that_never_answered_is_not_waited_for() {
    let connection =
        Connection { members: vec![nobody().await], security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(7), Duration::from_secs(60)).expect("usable");
    let asked = client.settle("apply shop", async |channel| {
        status(channel).get_status(client.request(pb::GetStatusRequest::default())).await
    });
    let failure = tokio::time::timeout(Duration::from_secs(30), asked).await.expect("at once");
    assert!(failure.expect_err("nobody is there").message().ends_with("no member responded"));
}

#[test]
fn dates_of_http_are_read() {
    assert_eq!(parse_date("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Timestamp(784_111_777_000)));
    assert_eq!(parse_date("soon"), None);
}

#[test]
fn parts_of_a_request_have_numbers_of_their_own() {
    let connection = Connection { members: vec![], security: Security::Plaintext, group: None };
    let client =
        Client::new(connection, RequestId(u128::MAX), Duration::from_secs(1)).expect("usable");
    assert_eq!(client.request_id_of_part(0), client.request_id());
    let ids = |id| {
        let client = client.apart().numbered(RequestId(id));
        (0..3).map(move |part| client.request_id_of_part(part))
    };
    assert!(ids(812).eq(ids(812)));
    let distinct: std::collections::BTreeSet<_> = (812..815).flat_map(ids).collect();
    assert_eq!(distinct.len(), 9, "consecutive ids share no part");
}

#[tokio::test]
async fn a_timeout_of_the_transport_counts_as_silence() {
    let connection = Connection { members: vec![], security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(7), MIN_ATTEMPT_TIMEOUT).expect("usable");
    // With a longer limit, the transport notices the silence first.
    for problem in ["http2 error: keep-alive timed out", "TLS handshake timeout."] {
        let tried = Tried { member: "a1".into(), problem: problem.into() };
        let passed = FailedAttempts { tried: vec![tried], ..FailedAttempts::default() };
        assert!(
            client.next_when_unanswered(&passed).contains("any agent that does not respond"),
            "{problem}"
        );
    }
}

#[tokio::test]
async fn silent_discovered_members_do_not_delay_the_retry_of_a_lease() {
    let hanging = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let members = vec![serve(Unsure(AtomicUsize::new(2))).await];
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let hour = Duration::from_secs(3600);
    let mut client = Client::new(connection, RequestId(7), hour).expect("usable");
    client.roster.lock().discovered = vec![hanging.local_addr().expect("bound").to_string()];
    let discovered = client.roster.lock().discovered.clone().into();
    assert_eq!(client.count_agents_sharing_deadline(&client.last_asked(), &discovered), 1);
    client.hurry(hour);
    let message = pb::GetStatusRequest::default();
    let asked = rpc!(client.call_idempotent("renew"), status.get_status(message));
    asked.await.expect("the configured agent is asked again meanwhile");
}

#[tokio::test]
async fn a_discovered_address_gets_no_request_before_it_has_named_the_cluster() {
    let members = vec![nobody().await];
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(7), Duration::from_secs(20)).expect("usable");
    let stranger = serve(Fixed(Ok("stranger"))).await;
    client.roster.lock().discovered = vec![stranger];
    let message = pb::GetStatusRequest::default();
    let failure = rpc!(client.call("ask"), status.get_status(message)).await.expect_err("nobody");
    assert_eq!((failure.problems().count(), failure.is_open()), (2, false), "{failure}");
}

/// An agent whose global group has lost its quorum.
struct RegionOnly;

impl Member for RegionOnly {
    fn status(&self, _: Request<pb::GetStatusRequest>) -> Told {
        let mut refusal = Status::unavailable("no quorum");
        let header = holdfast_wire::pb::metadata::GROUPS_METADATA;
        refusal.metadata_mut().insert(header, MetadataValue::from_static("eu"));
        Err(refusal)
    }
}

#[tokio::test]
async fn a_region_is_asked_first_at_the_agent_that_named_it() {
    let survivor = serve(RegionOnly).await;
    let members = vec![nobody().await, survivor.clone()];
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(7), Duration::from_secs(5)).expect("usable");
    let global = client.in_group("global");
    let message = pb::GetStatusRequest::default();
    rpc!(global.call("show the status"), status.get_status(message)).await.expect_err("no quorum");
    assert_eq!(client.in_group("eu").last_asked(), survivor);
}
