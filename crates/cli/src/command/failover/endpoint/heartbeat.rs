//! `holdfast endpoint heartbeat`: an endpoint says that it works, through one member after the other.
//!
//! ```text
//! beat ─▶ taken ─▶ the next beat, through the same member
//!   ├───▶ refused for a missing right ─▶ the same beat later; the end, if none was taken before
//!   ├───▶ refused for a name that does not exist ─▶ the same beat later, for a minute; the end, if none was taken before
//!   └───▶ not taken within a third of the TTL, or the longer leeway ─▶ the same beat, through the next member
//! ```

use std::time::Duration;

use holdfast_ops::resource::Verb;
use holdfast_types::time::millis;
use holdfast_types::{CheckName, EndpointName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::client::{
    Client, await_certificate_renewal, certificate_serial, registry, should_try_next_member,
};
use crate::command::access;
use crate::command::failover::service;
use crate::exit::Exit;
use crate::failure::{Failure, causes};
use crate::humanize::{self, parse_duration};
use crate::output::{json, note};
use crate::session::{Outcome, Session};
use crate::stale_reads::member_has_quorum;

/// Beats go out this many times per TTL where no interval is given. A member has as long to answer one.
const BEATS_PER_TTL: u32 = 3;
/// Beats under way at once.
const BEATS_IN_FLIGHT: usize = 4;
/// Time before the first member is tried again, once none has taken a beat. It doubles with each refusal.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// The longest time between two refused beats.
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// How long an endpoint may be absent whose beats were taken. Somebody may declare it again.
const LONGEST_ABSENCE: Duration = Duration::from_secs(60);
/// The least time between beats.
const LEAST_INTERVAL: Duration = Duration::from_millis(100);
const CLOSED: &str = "the member closed the stream";

/// Arguments of `endpoint heartbeat`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Service, as `name` or `namespace/name`.
    service: ServiceId,
    /// Name of the endpoint.
    name: EndpointName,
    /// Name of the heartbeat check.
    check: CheckName,
    /// Time between heartbeats [default: a third of the check's TTL].
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    every: Option<Duration>,
    /// Send one heartbeat and exit.
    #[arg(long)]
    once: bool,
    /// Do not print accepted heartbeats.
    #[arg(skip)]
    quiet: bool,
}

/// Beats beside other work, and waits for a cluster that is away. Errors: as those of [`run`].
#[cfg(target_os = "linux")]
pub(crate) async fn quietly(
    service: &ServiceId,
    name: &EndpointName,
    check: &CheckName,
    session: &Session,
) -> Outcome {
    let (service, name, check) = (service.clone(), name.clone(), check.clone());
    let args = Args { service, name, check, every: None, once: false, quiet: true };
    loop {
        match run(&args, session).await {
            Err(failure) if failure.exit() == Exit::Unavailable => {}
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Beats until stopped. Errors: the cluster refused a beat before it took any, or the endpoint is gone.
pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let mut client = if args.once { session.client()? } else { session.long_running_client()? };
    let (mut was_accepted, mut passed) = (false, 0);
    let mut refusals = Refusals::default();
    loop {
        client.renew();
        let members = client.members().len();
        let end = match open(&client, args).await {
            Ok(mut beats) => {
                let end = beats.go_on(args, &mut client, session).await?;
                if beats.accepted {
                    (was_accepted, passed) = (true, 0);
                    refusals = Refusals::default();
                }
                end
            }
            Err(failure) if !args.once && may_pass(&failure, was_accepted) => {
                passed = members;
                End::Broken(failure.message().to_owned())
            }
            Err(failure) => End::Refused(failure),
        };
        let problem = match end {
            End::Renewed => continue,
            End::Done => return Ok(Exit::Success),
            End::Refused(failure) if was_accepted => {
                refusals.is_patient = args.quiet;
                refusals.wait(failure).await?;
                continue;
            }
            End::Refused(failure) => return Err(failure),
            End::Broken(problem) => problem,
        };
        passed += 1;
        let member = client.last_asked();
        client.pass_over();
        if passed < members {
            note(&format!("! {member}: {problem}; sending heartbeats to the next member"));
            continue;
        }
        if args.once {
            let message = format!("no member accepted the heartbeat: {problem}");
            return Err(Failure::new(Exit::Unavailable, message).next("holdfast doctor"));
        }
        note(&format!("! {problem}; trying again"));
        passed = 0;
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Whether it helps to wait: a member took beats before, or says itself why it takes none.
fn may_pass(failure: &Failure, was_accepted: bool) -> bool {
    failure.exit() == Exit::Unavailable && (was_accepted || failure.reason().is_some())
}

/// A stream of beats through one member, and its answers.
struct Beats {
    send: mpsc::Sender<pb::HeartbeatRequest>,
    answers: tonic::Streaming<pb::HeartbeatResponse>,
    /// Whether the member has taken a beat.
    accepted: bool,
    /// What people were told of the time between beats.
    doubt: Option<String>,
    /// The serial of the certificate with which the stream was opened.
    serial: Option<String>,
}

/// How the beats through one member ended.
enum End {
    /// The only one was taken.
    Done,
    /// The certificate has changed, and the stream would keep the old one in use.
    Renewed,
    /// The cluster refused one.
    Refused(Failure),
    /// The member did not take one, for this reason; another member may.
    Broken(String),
}

/// What came of one beat.
enum Answered {
    /// It was taken; the next is due after this.
    Accepted(Duration),
    /// The cluster refused it: a name is wrong, or a right is missing.
    Refused(Failure),
    /// This member did not take it; another one may.
    Broken(String),
}

/// Refusals since the last beat that was taken.
#[derive(Debug, Default)]
struct Refusals {
    number: u32,
    /// Whether an absent check is awaited for ever, as a guard does to keep its writer running.
    is_patient: bool,
    /// The cause that people were told.
    told: String,
    /// When the cluster first said that there is no such endpoint.
    absent_since: Option<Instant>,
}

impl Refusals {
    /// Tells people a new cause, and waits; longer after each refusal. Errors: the endpoint was absent for too long.
    async fn wait(&mut self, failure: Failure) -> Result<(), Failure> {
        let mut pause = pause_after(self.number);
        let mut limit = "until the cluster accepts it";
        if is_of_absence(&failure) && !self.is_patient {
            let since = *self.absent_since.get_or_insert_with(Instant::now);
            let left = LONGEST_ABSENCE.saturating_sub(since.elapsed());
            if left.is_zero() {
                return Err(failure);
            }
            pause = pause.min(left);
            limit = "for at most a minute";
        } else {
            self.absent_since = None;
        }
        let cause = failure.message();
        if self.told != cause {
            note(&format!("! {cause}; trying again {limit}"));
            cause.clone_into(&mut self.told);
        }
        tokio::time::sleep(pause).await;
        self.number = self.number.saturating_add(1);
        Ok(())
    }
}

/// Whether the cluster has no such endpoint or check. A member that refuses for another cause gives a reason.
fn is_of_absence(failure: &Failure) -> bool {
    failure.exit() == Exit::Blocked && failure.reason().is_none()
}

/// The pause after a refusal that follows so many others.
fn pause_after(others: u32) -> Duration {
    RETRY_AFTER.saturating_mul(2_u32.saturating_pow(others)).min(LONGEST_PAUSE)
}

/// Why the cluster refuses a beat, with who can allow it, or the command that shows the right names.
async fn refusal(client: &Client, id: &ServiceId, problem: &str) -> Failure {
    let message = format!("the heartbeat was not accepted: {problem}");
    if let Some(next) = missing_right(client, id).await {
        return Failure::new(Exit::Denied, message).next(next);
    }
    let next = match service::get(client, id, true).await {
        Err(failure) if failure.is_about_absence() => "holdfast service list".to_owned(),
        _ => format!("holdfast service get {id}"),
    };
    Failure::new(Exit::Blocked, message).next(next)
}

/// Who can give the caller the right to report for a service; `None` if it has the right, or no member says.
async fn missing_right(client: &Client, id: &ServiceId) -> Option<String> {
    let answer = access::to_service(client, Verb::Report, id).await.ok()?;
    (!answer.allowed).then_some(answer.next_step)
}

/// What comes of beats that are further apart than a check's TTL, and a time that suits it.
fn too_slow(every: Duration, ttl: Duration) -> Option<String> {
    if every < ttl {
        return None;
    }
    let better = match millis(ttl / BEATS_PER_TTL) {
        short @ 0..1_000 => short,
        long => long / 1_000 * 1_000,
    };
    let [ttl, every, better] = [millis(ttl), millis(every), better].map(humanize::seconds);
    Some(format!(
        "! the check's ttl is {ttl} and a heartbeat is sent every {every}, so the endpoint is down \
         in between: use --every {better}"
    ))
}

/// Opens a stream with the first beat in it: a member may wait for that before it answers.
async fn open(client: &Client, args: &Args) -> Result<Beats, Failure> {
    let serial = certificate_serial(client);
    let sender = Mutex::new(None);
    let answers = client.call_idempotent("send heartbeats", async |channel| {
        let (send, receive) = mpsc::channel(BEATS_IN_FLIGHT);
        send.try_send(args.beat()).map_err(|error| Status::internal(error.to_string()))?;
        let beats = client.request(ReceiverStream::new(receive));
        let answer = registry(channel).heartbeat(beats).await?;
        *sender.lock() = Some(send);
        Ok(answer)
    });
    let answers = answers.await?.value;
    let send = sender.into_inner();
    let send = send.expect("the attempt that answered left its sender");
    Ok(Beats { send, answers, accepted: false, doubt: None, serial })
}

impl Args {
    fn beat(&self) -> pb::HeartbeatRequest {
        pb::HeartbeatRequest {
            service: self.service.to_string(),
            endpoint: self.name.to_string(),
            check: self.check.to_string(),
        }
    }
}

impl Beats {
    /// Beats as long as the member takes it. Errors: the output cannot be written.
    async fn go_on(
        &mut self,
        args: &Args,
        client: &mut Client,
        session: &Session,
    ) -> Result<End, Failure> {
        loop {
            let sent = Instant::now();
            match self.answer(args, client, session).await? {
                Answered::Accepted(_) if args.once => return Ok(End::Done),
                Answered::Accepted(wait) => {
                    self.accepted = true;
                    let pause = wait.saturating_sub(sent.elapsed());
                    let renewal = await_certificate_renewal(self.serial.as_ref(), client);
                    if tokio::time::timeout(pause, renewal).await.is_ok() {
                        return Ok(End::Renewed);
                    }
                }
                Answered::Refused(failure) => return Ok(End::Refused(failure)),
                Answered::Broken(problem) => return Ok(End::Broken(problem)),
            }
            if self.send.send(args.beat()).await.is_err() {
                return Ok(End::Broken(CLOSED.to_owned()));
            }
        }
    }

    /// The answer to the beat that was sent last. Errors: the output cannot be written.
    async fn answer(
        &mut self,
        args: &Args,
        client: &mut Client,
        session: &Session,
    ) -> Result<Answered, Failure> {
        let received = tokio::time::timeout(client.patience(), self.answers.message()).await;
        let answer = match received {
            Ok(Ok(Some(answer))) => answer,
            Ok(Ok(None)) => return Ok(Answered::Broken(CLOSED.to_owned())),
            // A stream ends when its token expires, and the next one uses the refreshed login.
            Ok(Err(status))
                if should_try_next_member(&status)
                    || status.code() == tonic::Code::Unauthenticated =>
            {
                return Ok(Answered::Broken(causes(&status)));
            }
            Ok(Err(status)) => {
                return Ok(Answered::Refused(Failure::refused("send heartbeats", &status)));
            }
            Err(_) => return Ok(Answered::Broken("the member is not responding".to_owned())),
        };
        if !answer.accepted {
            // Of a check that the member does not know, no TTL is told. Anything else passes, such as an election.
            if answer.ttl_ms != 0 || !member_has_quorum(client).await {
                return Ok(Answered::Broken(answer.problem));
            }
            let failure = refusal(client, &args.service, &answer.problem).await;
            return Ok(Answered::Refused(failure));
        }
        let ttl = Duration::from_millis(answer.ttl_ms);
        client.hurry(ttl / BEATS_PER_TTL);
        let wait = args.every.unwrap_or(ttl / BEATS_PER_TTL).max(LEAST_INTERVAL);
        let next = match args.once {
            true => {
                format!("the next heartbeat is due within {}", humanize::duration(answer.ttl_ms))
            }
            false => format!("next heartbeat in {}", humanize::duration(millis(wait))),
        };
        let text = format!("{} {} {}: accepted, {next}", args.service, args.name, args.check);
        if !args.quiet {
            session.out.event(&text, &json::of(&answer))?;
        }
        let doubt = too_slow(wait, ttl).filter(|_| !args.once);
        if doubt != self.doubt {
            doubt.iter().for_each(|doubt| note(doubt));
            self.doubt = doubt;
        }
        Ok(Answered::Accepted(wait))
    }
}

#[cfg(test)]
mod tests;
