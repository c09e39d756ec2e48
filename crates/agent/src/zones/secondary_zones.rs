//! The leader's task that transfers secondary zones from their primaries and replicates them.
//!
//! ```text
//! view: zones with primaries ─▶ RefreshQueue ── due ─▶ try each primary ─▶ RecordZoneCopy
//!       refresh, retry (SOA) ───▶ │                       └─ expired ─▶ RecordZoneSource
//!       NOTIFY, here or told ────▶ │
//! ```
//!
//! Only the leader transfers, so nothing is fetched or proposed twice; followers forward NOTIFY. A
//! former leader's proposal is rejected by term, and a new leader refreshes every zone. Timers have
//! up to 10% jitter, and a zone is requested at most once per [`SHORTEST`].
//!
//! `apply` decides whether a copy is valid and newer. A copy that it would certainly reject is not
//! proposed, and a rejected one is not fetched again immediately.
//!
//! Invariant: a copy's omissions are recorded before it is accepted, so the next leader knows them.

mod queue;
mod refresh;
mod rejected_serials;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::{Group, RaftRole};
use holdfast_dns::{FetchError, Notices, Source, Transfers, beside_other_tasks};
use holdfast_probe::AddressPolicy;
use holdfast_state::{Actor, Command, Rejection, Reply, View};
use holdfast_types::seam::Entropy;
use holdfast_types::spec::Primaries;
use holdfast_types::zone::copied::{Copied, Fetched, LeftOut, Problem};
use holdfast_types::{AgentId, DnsName};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::agent::encode_zone_notice;
use holdfast_wire::command::Proposal;
use holdfast_wire::peer::MessageKind;
use metrics::counter;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::context::peers::Peers;
use queue::{RefreshOutcome, RefreshQueue, SoaTimers, StartedRefresh};
use refresh::{PrimaryClient, Refresh, in_turn};
use rejected_serials::RejectedSerials;

/// Zones that are asked for at once.
const AT_ONCE: usize = 8;
/// How long the leader may take to hear of a notice.
const PASS_TIMEOUT: Duration = Duration::from_millis(500);
/// Between two notices to the leader.
const PASS_PAUSE: Duration = Duration::from_millis(50);
/// How long a copy may take to be agreed on: who gives up earlier fetches and proposes all of it again.
const AGREEMENT: Duration = Duration::from_secs(60);
const FETCHES: &str = "holdfast_zone_fetches_total";

/// What the task works with.
#[derive(Clone)]
pub(crate) struct SecondaryZones {
    /// The group: its view, and where copies are proposed.
    pub(crate) group: Group,
    /// The way to the leader.
    pub(crate) peers: Peers,
    /// What asks primaries, and hears their notices.
    pub(crate) transfers: Arc<Transfers>,
    /// The addresses to ask from.
    pub(crate) from: Arc<[SocketAddr]>,
    /// Which primaries may be asked.
    pub(crate) policy: AddressPolicy,
    /// Jitter.
    pub(crate) entropy: Arc<dyn Entropy>,
    /// Notices that other agents passed on.
    pub(crate) notices: Arc<Notices>,
}

/// One attempt to bring a copy up to date.
struct Attempt {
    term: u64,
    zone: DnsName,
    /// The revision of the declaration.
    declared: u64,
    primaries: Primaries,
    known: Option<Arc<Copied>>,
    /// The copy's problem as the group knows it.
    problem: Option<String>,
    /// Whether the copy is stale if this attempt fails too.
    overdue: bool,
    /// What is not to be fetched again.
    refusals: RejectedSerials,
}

/// Asks primaries for an attempt.
struct TransferClient<'a> {
    copies: &'a SecondaryZones,
    attempt: &'a mut Attempt,
}

/// What is under way.
#[derive(Default)]
struct ActiveRefreshes {
    queue: RefreshQueue,
    attempts: JoinSet<RefreshOutcome>,
    /// The notice that is passed on.
    passing: JoinSet<()>,
}

impl SecondaryZones {
    /// Copies while this agent leads, until cancelled.
    pub(crate) async fn run(self, cancel: CancellationToken) {
        metrics::describe_counter!(
            FETCHES,
            "Attempts to transfer a zone from its primaries, by result"
        );
        let (mut view, mut status) = (self.group.steady_view(), self.group.status());
        let mut work = ActiveRefreshes::default();
        loop {
            let (term, leader) = status.read_and_update(|status| {
                ((status.role == RaftRole::Leader).then_some(status.term), status.leader)
            });
            let latest = view.current_and_update();
            match term {
                Some(term) => self.fetch_due(&mut work, &latest, term),
                None => work.enter(None),
            }
            let leader = leader.filter(|leader| !self.peers.is_self(*leader));
            let heard = work.passing.is_empty() && (term.is_some() || leader.is_some());
            let wake = work.queue.wake().filter(|_| work.attempts.len() < AT_ONCE);
            let of_primaries = self.transfers.notices_of(self.group.id());
            tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                changed = status.changed() => if changed.is_err() { return cancel.cancelled().await },
                changed = view.changed() => if changed.is_err() { return cancel.cancelled().await },
                Some(done) = work.attempts.join_next(), if !work.attempts.is_empty() => {
                    // Nobody aborts an attempt of the set at hand; one that panicked takes the task along, which begins anew.
                    let ended = done.expect("an attempt ends");
                    let times = SoaTimers::of(&self.group.view().current(), &ended.zone);
                    work.queue.end(ended, (times, self.entropy.next_u64()), Instant::now());
                }
                Some(_) = work.passing.join_next(), if !work.passing.is_empty() => {}
                zone = self.notices.next() => work.queue.hint(&zone, Instant::now()),
                zone = of_primaries.next(), if heard => match (term, leader) {
                    (None, Some(leader)) => self.pass_on(&mut work, leader, zone),
                    _ => work.queue.hint(&zone, Instant::now()),
                },
                () = sleep_until(wake) => {}
            }
        }
    }

    /// Begins with every zone that is due, as the leader of this term.
    fn fetch_due(&self, work: &mut ActiveRefreshes, view: &View, term: u64) {
        let now = Instant::now();
        work.enter(Some(term));
        work.queue.follow(view, now);
        while work.attempts.len() < AT_ONCE
            && let Some(begun) = work.queue.begin(now)
            && let Some(attempt) = Attempt::of(view, term, begun)
        {
            work.attempts.spawn(self.clone().attempt(attempt));
        }
    }

    /// Tells the leader of a primary's notice: one at a time, so that a flood of notices stays here.
    fn pass_on(&self, work: &mut ActiveRefreshes, leader: AgentId, zone: DnsName) {
        let (peers, body) = (self.peers.clone(), encode_zone_notice(&zone));
        work.passing.spawn(async move {
            // A hint: one that is lost costs a refresh interval at most, and primaries repeat theirs.
            let passed =
                peers.call(leader, MessageKind::ZoneNotice, body, PASS_TIMEOUT + peers.leeway());
            if let Err(error) = passed.await {
                tracing::debug!(%zone, %error, "a primary's NOTIFY was not forwarded");
            }
            tokio::time::sleep(PASS_PAUSE).await;
        });
    }

    async fn attempt(self, mut attempt: Attempt) -> RefreshOutcome {
        let zone = attempt.zone.clone();
        let outcome = self.refresh(&mut attempt).await;
        let result = match &outcome {
            Ok(Refresh::Newer) => "copied",
            Ok(Refresh::Nothing) => "fresh",
            Ok(Refresh::Superseded) => "superseded",
            Err(_) => "failed",
        };
        counter!(FETCHES, "zone" => zone.to_string(), "result" => result).increment(1);
        let known = attempt.known_problem();
        let note = match &outcome {
            Err(problem) => {
                tracing::warn!(%zone, problem, "zone transfer failed; the last transferred version, if any, is still served");
                let failing = Problem { failure: Some(problem), ..known };
                (attempt.overdue && known.failure.is_none()).then_some(failing)
            }
            Ok(Refresh::Nothing) => known.failure.map(|_| Problem { failure: None, ..known }),
            Ok(Refresh::Newer | Refresh::Superseded) => None,
        };
        if let Some(problem) = note
            && let Err(problem) = self.note(&attempt, problem.text()).await
        {
            tracing::debug!(problem, "the status of a zone's primaries was not recorded");
        }
        RefreshOutcome { zone, found: outcome.ok(), refusals: attempt.refusals }
    }

    /// Has the group take note of a copy's problem. Errors: why that was not decided.
    async fn note(&self, attempt: &Attempt, problem: Option<String>) -> Result<(), String> {
        let (term, zone, declared) = (attempt.term, attempt.zone.clone(), attempt.declared);
        let command = Command::RecordZoneSource { term, zone, declared, problem };
        self.propose(command).await.map(drop)
    }

    /// What the primaries have. Errors: why none answered.
    async fn refresh(&self, attempt: &mut Attempt) -> Result<Refresh, String> {
        let servers = attempt.primaries.addresses.clone();
        in_turn(&servers, &mut TransferClient { copies: self, attempt }).await
    }

    /// What a primary has. Errors: why it gave nothing, or nothing that could be taken.
    async fn ask(&self, attempt: &mut Attempt, server: SocketAddr) -> Result<Refresh, String> {
        let denied = |denial| format!("{server}: this agent may not connect to it: {denial}");
        self.policy.check(server.ip()).map_err(denied)?;
        let answers = self.group.view().current().answers.clone();
        let refused = attempt.refusals.at(server, Instant::now());
        let source = Source {
            server,
            key: attempt.primaries.key.as_ref(),
            from: &self.from,
            refused: refused.map(|(serial, _)| serial),
            whole: attempt.lacks_records(),
        };
        let known = attempt.known.as_deref();
        let found = self.transfers.fetch(&answers, &attempt.zone, known, source).await;
        let (serial, problem) = match found {
            Ok(None) => return Ok(Refresh::Nothing),
            Ok(Some((fetched, left_out))) => {
                let serial = fetched.serial;
                match self.offer(attempt, fetched, &left_out).await? {
                    Ok(found) => return Ok(found),
                    Err(problem) => (serial, format!("{server}: serial {serial}: {problem}")),
                }
            }
            Err(error) => match (&error, refused) {
                (FetchError::Impossible { serial, .. }, _) => (*serial, error.to_string()),
                (FetchError::Refused(..), Some((_, why))) => return Err(why.to_owned()),
                _ => return Err(error.to_string()),
            },
        };
        attempt.refusals.note(server, serial, problem.clone(), Instant::now());
        Err(problem)
    }

    /// Has what was fetched agreed on; what became of it, or why it cannot be taken. Errors: why nobody knows.
    async fn offer(
        &self,
        attempt: &mut Attempt,
        fetched: Fetched,
        left_out: &LeftOut,
    ) -> Result<Result<Refresh, String>, String> {
        let check = || fetched.check(&attempt.zone, attempt.known.as_deref());
        if let Err(error) = beside_other_tasks(check) {
            return Ok(Err(error.to_string()));
        }
        let (known, lacks) = (attempt.known_problem(), left_out.text());
        if lacks.is_some() && lacks.as_deref() != known.left_out {
            // The failure stands until the copy is taken.
            let problem = Problem { left_out: lacks.as_deref(), ..known }.text();
            self.note(attempt, problem.clone()).await?;
            attempt.problem = problem;
        }
        let (term, zone, declared) = (attempt.term, attempt.zone.clone(), attempt.declared);
        let copy = Command::RecordZoneCopy { term, zone, declared, fetched };
        Ok(match self.propose(copy).await? {
            Ok(_) => {
                if lacks.is_none()
                    && attempt.lacks_records()
                    && let Err(problem) = self.note(attempt, None).await
                {
                    tracing::debug!(
                        problem,
                        "the warning about skipped records remains until the next zone transfer"
                    );
                }
                Ok(Refresh::Newer)
            }
            Err(Rejection::Superseded(why)) => {
                tracing::debug!(zone = %attempt.zone, why, "discarded an outdated zone transfer");
                Ok(Refresh::Superseded)
            }
            Err(rejection) => Err(rejection.to_string()),
        })
    }

    /// What the group makes of a command. Errors: why it was not decided.
    async fn propose(&self, command: Command) -> Result<Result<Reply, Rejection>, String> {
        let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
        let proposed = self.group.propose_within(proposal, AGREEMENT).await;
        proposed.map(|outcome| outcome.result).map_err(|error| error.to_string())
    }
}

impl ActiveRefreshes {
    /// Begins anew where the term is another one; what is fetched for a term that is over ends.
    fn enter(&mut self, term: Option<u64>) {
        if self.queue.enter(term) {
            self.attempts = JoinSet::new();
        }
    }
}

impl PrimaryClient for TransferClient<'_> {
    async fn ask(&mut self, server: SocketAddr) -> Result<Refresh, String> {
        self.copies.ask(self.attempt, server).await
    }
}

impl Attempt {
    fn of(
        view: &View,
        term: u64,
        StartedRefresh { zone, overdue, refusals }: StartedRefresh,
    ) -> Option<Self> {
        let (declaration, declared) = view.zones.get(&zone)?;
        let (primaries, declared) = (declaration.primaries.clone()?, *declared);
        let status = view.copies.get(&zone);
        let known = status.and_then(|status| status.copied.clone());
        let problem = status.and_then(|status| status.stale.clone());
        let refusals = refusals.of(declared);
        Some(Self { term, zone, declared, primaries, known, problem, overdue, refusals })
    }

    fn known_problem(&self) -> Problem<'_> {
        Problem::of(self.problem.as_deref())
    }

    /// Whether the copy lacks records, which an increment would not bring.
    fn lacks_records(&self) -> bool {
        self.known_problem().left_out.is_some()
    }
}

async fn sleep_until(wake: Option<Instant>) {
    match wake {
        Some(wake) => tokio::time::sleep_until(wake).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
