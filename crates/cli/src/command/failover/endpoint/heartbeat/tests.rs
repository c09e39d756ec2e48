use std::sync::Arc;

use futures_util::stream::{self, BoxStream};
use holdfast_watch::WatchExt as _;
use holdfast_wire::pb::v1::cluster_service_server::{ClusterService, ClusterServiceServer};
use holdfast_wire::pb::v1::registry_service_server::{RegistryService, RegistryServiceServer};
use holdfast_wire::pb::v1::resource_service_server::{ResourceService, ResourceServiceServer};
use tokio::sync::watch;
use tonic::transport::Server;
use tonic::{Request, Response, Streaming};

use super::*;
use crate::cli::Command;
use crate::command::failover::endpoint;
use crate::testing::{answer_access, answer_cluster, answer_some, command, serve};

/// The check's TTL.
const TTL_MS: u64 = 300;

/// How a member takes beats.
#[derive(Debug, Clone, Copy)]
enum Manner {
    /// It takes them all.
    Takes,
    /// It takes the first, and then does not reach the leader.
    Refuses,
    /// It takes the first, and then ends every stream.
    Ends,
    /// It takes the first, and then hangs.
    Hangs,
    /// It takes none, as an agent of an earlier release that has lost its log.
    KnowsNothing,
    /// It denies the beat of this number, and takes the others.
    Denies(usize),
}

/// A member that takes beats in its manner.
#[derive(Debug, Clone)]
struct Taker {
    manner: Manner,
    /// How many beats it has heard.
    heard: Arc<watch::Sender<usize>>,
}

impl Taker {
    /// What it answers to its next beat.
    async fn answer(&self) -> Result<pb::HeartbeatResponse, Status> {
        self.heard.send_modify(|heard| *heard += 1);
        let number = self.heard.current();
        let is_first = number == 1;
        let refused = |ttl_ms| pb::HeartbeatResponse { ttl_ms, ..Default::default() };
        Ok(match self.manner {
            Manner::KnowsNothing => refused(0),
            Manner::Denies(denied) if denied == number => {
                return Err(Status::permission_denied("no role allows it"));
            }
            Manner::Refuses if !is_first => refused(TTL_MS),
            Manner::Ends if !is_first => return Err(Status::unavailable("it is cut off")),
            Manner::Hangs if !is_first => std::future::pending().await,
            _ => pb::HeartbeatResponse { accepted: true, ..refused(TTL_MS) },
        })
    }
}

answer_some! {
    RegistryService for Taker;
    apply_service: ApplyServiceRequest => ApplyServiceResponse,
    get_service: GetServiceRequest => GetServiceResponse,
    list_services: ListServicesRequest => ListServicesResponse,
    delete_service: DeleteServiceRequest => DeleteServiceResponse,
    apply_zone: ApplyZoneRequest => ApplyZoneResponse,
    get_zone: GetZoneRequest => GetZoneResponse,
    list_zones: ListZonesRequest => ListZonesResponse,
    delete_zone: DeleteZoneRequest => DeleteZoneResponse,
    change_zone_signing: ChangeZoneSigningRequest => ChangeZoneSigningResponse,
    get_zone_signing: GetZoneSigningRequest => GetZoneSigningResponse,
    apply_tsig_key: ApplyTsigKeyRequest => ApplyTsigKeyResponse,
    list_tsig_keys: ListTsigKeysRequest => ListTsigKeysResponse,
    remove_tsig_key: RemoveTsigKeyRequest => RemoveTsigKeyResponse,
    seal_secret: SealSecretRequest => SealSecretResponse,
    register: RegisterRequest => RegisterResponse,
    keep_alive: KeepAliveRequest => KeepAliveResponse,
    deregister: DeregisterRequest => DeregisterResponse,
    register_endpoint: RegisterEndpointRequest => RegisterEndpointResponse,
    deregister_endpoint: DeregisterEndpointRequest => DeregisterEndpointResponse,
    register_leased: RegisterLeasedRequest => RegisterLeasedResponse,
    renew_lease: RenewLeaseRequest => RenewLeaseResponse,
    {
        type HeartbeatStream = BoxStream<'static, Result<pb::HeartbeatResponse, Status>>;
        type WatchServicesStream = BoxStream<'static, Result<pb::WatchServicesResponse, Status>>;

        async fn heartbeat(
            &self,
            request: Request<Streaming<pb::HeartbeatRequest>>,
        ) -> Result<Response<Self::HeartbeatStream>, Status> {
            let beats = (self.clone(), request.into_inner());
            let answers = stream::unfold(beats, |(member, mut beats)| async move {
                beats.message().await.ok()??;
                Some((member.answer().await, (member, beats)))
            });
            let answers: Self::HeartbeatStream = Box::pin(answers);
            Ok(Response::new(answers))
        }

        async fn apply_large_zone(
            &self,
            _: Request<Streaming<pb::ApplyLargeZoneRequest>>,
        ) -> Result<Response<pb::ApplyZoneResponse>, Status> {
            Err(Status::unimplemented("apply_large_zone"))
        }

        async fn watch_services(
            &self,
            _: Request<pb::WatchServicesRequest>,
        ) -> Result<Response<Self::WatchServicesStream>, Status> {
            Err(Status::unimplemented("watch_services"))
        }
    }
}

answer_cluster! { Taker; {
    async fn get_cluster(
        &self,
        _: Request<pb::GetClusterRequest>,
    ) -> Result<Response<pb::GetClusterResponse>, Status> {
        Ok(Response::new(pb::GetClusterResponse { quorum: true, ..Default::default() }))
    }
} }

answer_access! { Taker; {
    async fn check_access(
        &self,
        request: Request<pb::CheckAccessRequest>,
    ) -> Result<Response<pb::CheckAccessResponse>, Status> {
        let pb::CheckAccessRequest { verb, on, .. } = request.into_inner();
        let next_step = format!("ask an admin for {verb} {on}");
        Ok(Response::new(pb::CheckAccessResponse { next_step, ..Default::default() }))
    }
} }

/// The command that beats through members of these manners, and how many beats the last of them has heard.
async fn start(manners: &[Manner], more: &str) -> (Session, Args, watch::Receiver<usize>) {
    let heard: Vec<Arc<watch::Sender<usize>>> = manners.iter().map(|_| Arc::default()).collect();
    let mut members = Vec::new();
    for (&manner, heard) in manners.iter().zip(&heard) {
        let member = RegistryServiceServer::new(Taker { manner, heard: Arc::clone(heard) });
        members.push(serve(Server::builder().add_service(member)).await);
    }
    let (session, args) = beating(&members, more);
    (session, args, heard.last().expect("there are members").subscribe())
}

/// The command that beats through the members with these addresses.
fn beating(members: &[String], more: &str) -> (Session, Args) {
    let (session, command) = command(members, &format!("endpoint heartbeat shop e1 beat{more}"));
    let Command::Endpoint(endpoint::Args::Heartbeat(args)) = command else {
        panic!("another command");
    };
    (session, args)
}

#[tokio::test]
async fn beats_go_on_through_the_next_member_long_before_a_command_gives_up() {
    for manner in [Manner::Refuses, Manner::Ends, Manner::Hangs] {
        let (session, args, mut heard) = start(&[manner, Manner::Takes], "").await;
        let heard = heard.wait_for(|heard| *heard > 1);
        tokio::select! {
            ended = run(&args, &session) => panic!("{manner:?}: it ended: {ended:?}"),
            heard = tokio::time::timeout(session.options.patience(), heard) => {
                assert!(heard.is_ok(), "{manner:?}: the endpoint is down meanwhile");
            }
        }
    }
}

#[tokio::test]
async fn a_member_without_a_quorum_does_not_refuse_for_good() {
    let (session, args, _) = start(&[Manner::KnowsNothing, Manner::Takes], " --once").await;
    assert_eq!(run(&args, &session).await, Ok(Exit::Success));
    let (session, args, _) = start(&[Manner::KnowsNothing], " --once").await;
    let failure = run(&args, &session).await.expect_err("nobody knows the service");
    assert_eq!(failure.exit(), Exit::Unavailable, "{failure}");
}

#[tokio::test]
async fn a_refusal_ends_the_command_only_before_a_beat_was_taken() {
    let (session, args, mut heard) = start(&[Manner::Denies(2)], "").await;
    let heard = heard.wait_for(|heard| *heard > 2);
    tokio::select! {
        ended = run(&args, &session) => panic!("it ended: {ended:?}"),
        heard = tokio::time::timeout(session.options.patience(), heard) => {
            assert!(heard.is_ok(), "it beats no more");
        }
    }
    let (session, args, _) = start(&[Manner::Denies(1)], "").await;
    let failure = run(&args, &session).await.expect_err("it has no right");
    assert_eq!(failure.exit(), Exit::Denied, "{failure}");
}

#[tokio::test]
async fn whoever_lacks_the_right_is_told_who_can_give_it() {
    let member = Taker { manner: Manner::KnowsNothing, heard: Arc::default() };
    let services = Server::builder()
        .add_service(RegistryServiceServer::new(member.clone()))
        .add_service(ClusterServiceServer::new(member.clone()))
        .add_service(ResourceServiceServer::new(member));
    let (session, args) = beating(&[serve(services).await], "");
    let failure = run(&args, &session).await.expect_err("it has no right");
    assert_eq!(failure.exit(), Exit::Denied, "{failure}");
    let next = "next:    ask an admin for report service/shop";
    assert!(failure.to_string().contains(next), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn an_absent_endpoint_ends_the_command_after_a_minute_and_a_missing_right_never() {
    let (mut refusals, started) = (Refusals::default(), Instant::now());
    let denied = || Failure::new(Exit::Denied, "no role allows it");
    for _ in 0..100 {
        assert_eq!(refusals.wait(denied()).await, Ok(()));
    }
    assert!(started.elapsed() > LONGEST_ABSENCE);
    let started = Instant::now();
    let absent = || Failure::new(Exit::Blocked, "there is no service shop");
    while refusals.wait(absent()).await.is_ok() {
        assert!(started.elapsed() <= LONGEST_ABSENCE + RETRY_AFTER, "it goes on");
    }
    assert!(started.elapsed() >= LONGEST_ABSENCE);
    assert_eq!(refusals.wait(absent()).await, Err(absent()));
}

#[test]
fn pauses_after_refusals_grow_up_to_a_limit() {
    let pauses = [0, 1, 3, 4, u32::MAX].map(|others| pause_after(others).as_millis());
    assert_eq!(pauses, [500, 1_000, 4_000, 5_000, 5_000]);
}

#[test]
fn beats_that_are_further_apart_than_the_ttl_are_told_with_a_better_time() {
    let told = |every, ttl| too_slow(Duration::from_millis(every), Duration::from_millis(ttl));
    assert_eq!(told(1_999, 2_000), None);
    let text = told(4_000, 2_000).expect("it is too slow");
    assert!(text.contains("ttl is 2s and a heartbeat is sent every 4s"), "{text}");
    for (ttl, better) in [(2_000, "--every 666ms"), (10_000, "--every 3s"), (3_000, "--every 1s")] {
        let text = told(ttl, ttl).expect("the next beat comes too late");
        assert!(text.ends_with(better), "{text}");
    }
}
