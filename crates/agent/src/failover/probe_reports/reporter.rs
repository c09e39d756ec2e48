//! Sends what this node observes to the leader of the group.
//!
//! Level-triggered: after anything that went wrong (no leader, no answer, a leader that does not know this boot) the
//! whole digest is sent, so nothing has to be remembered about what was lost. Where only the way to the leader is cut, other
//! members pass the report on; the leader takes what comes twice once. Reports of one boot are numbered by a
//! counter that only grows. What is too much for one message goes in several, one after the other; a digest that was
//! cut off begins again from its first page.
//!
//! A digest of many pages takes seconds, and a failure must not wait for these. So what has changed goes between two
//! pages. Each page is read when its turn comes, so it takes back no newer opinion. In the same way, failures go
//! between the pages of other news, such as the first opinions on thousands of services.
//!
//! A digest that is only due by the clock has no news, so it rests between its pages and leaves the log to others.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use holdfast_consensus::Group;
use holdfast_failover::observation::{Extent, Observation, Report};
use holdfast_failover::status::ServiceStatus;
use holdfast_failover::vote_signature::VoteSignature;
use holdfast_probe::Digest;
use holdfast_types::logic_version::{
    ABSTENTION_REASONS, FAILURE_RATIO, SIGNED_VOTES, WRITER_DIAGNOSIS,
};
use holdfast_types::{AgentId, BootId, ServiceId, SharedMap};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::agent::{Bulletin, BulletinReply};
use holdfast_wire::peer::{MessageKind, WireError};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::batching::BatchSizer;
use super::receiver::{RELAY_TIMEOUT, ReportReceiver};
use super::signing::ReportSigner;
use crate::context::peers::Peers;

/// How long the leader may take to record a report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// A leader that does not answer for so long is told through other members as well: a link may be cut that nobody else needs.
const DETOUR_AFTER: Duration = Duration::from_millis(500);
/// The pause after a report that did not arrive.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The longest such pause.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// The whole digest is sent this often, whatever happened.
const FULL_EVERY: Duration = Duration::from_secs(300);
/// A digest that is only due by the clock rests between its pages for so long after its begin; tests have few pages.
const LEISURE: Duration = Duration::from_secs(if cfg!(test) { 15 } else { 120 });
/// A rest is so many times as long as the page before it took.
const RESTS: u32 = 4;
// A digest renews the signatures of lasting opinions, with room for clocks that differ.
const _: () =
    assert!(2 * (FULL_EVERY.as_secs() + LEISURE.as_secs()) < VoteSignature::LASTS.as_secs());

/// Observations in one report. The group decides for all of its services in one step, which must be short beside the time
/// in which a leader has to be heard.
const LONGEST_PAGE: usize = 1024;
/// The same; tests have many pages of few targets.
const PAGE: usize = if cfg!(test) { 4 } else { LONGEST_PAGE };

/// Sends this node's observations to the leader.
#[derive(Debug)]
pub(crate) struct Reporter {
    /// This agent.
    pub(crate) agent: AgentId,
    /// This process.
    pub(crate) boot: BootId,
    /// What it observes.
    pub(crate) digest: Arc<Digest>,
    /// The group whose leader is told.
    pub(crate) group: Group,
    /// The way to other agents.
    pub(crate) peers: Peers,
    /// The leader's side, where this agent is the leader.
    pub(crate) hub: Arc<ReportReceiver>,
    /// How often it says that it is there when there is nothing new.
    pub(crate) every: Duration,
    /// The number of the last report of this process; outlives a restart of the task.
    pub(crate) sequence: Arc<AtomicU64>,
    /// What signs its opinions of down; `None` without TLS.
    pub(crate) signer: Option<ReportSigner>,
}

/// What has been sent so far.
struct Progress {
    need_full: bool,
    last_full: Instant,
    /// The services whose declarations this observer's opinions have been sent for, and the log index of that view.
    declared: (SharedMap<ServiceId, Arc<ServiceStatus>>, u64),
    /// Whether the group knows why observers abstain.
    reasons: bool,
    /// Whether the opinions of down have been sent with signatures.
    signs: bool,
    pause: Duration,
    portions: BatchSizer,
}

impl Reporter {
    /// Reports and hints until cancelled.
    pub(crate) async fn run(self: Arc<Self>, cancel: CancellationToken) {
        tokio::select! {
            biased;
            () = self.keep_reporting(cancel) => {}
            () = self.keep_hinting() => {}
        }
    }

    /// Asks all observers to look at each suspect. No leader is needed, so they confirm during an election.
    async fn keep_hinting(&self) {
        loop {
            let suspects = self.digest.take_suspects();
            if !suspects.is_empty() {
                self.hub.ask_everybody(&suspects);
            }
            self.digest.suspected().await;
        }
    }

    async fn keep_reporting(&self, cancel: CancellationToken) {
        let mut status = self.group.status();
        let mut progress = Progress {
            need_full: true,
            last_full: Instant::now(),
            declared: Default::default(),
            reasons: false,
            signs: false,
            pause: RETRY_PAUSE,
            portions: BatchSizer::new(PAGE),
        };
        loop {
            let leader = status.read_and_update(|status| status.leader);
            let reported = async {
                // Another member may still hear a leader; in an election there is none to be told.
                if leader.is_none() {
                    tokio::time::sleep(LONGEST_PAUSE).await;
                }
                self.report(leader, &mut progress).await
            };
            let wait = tokio::select! {
                biased;
                wait = reported => wait,
                // Another one leads than was asked: what was under way is sent again, to that one. Where a member that is cut off
                // loses sight of the leader again and again, the way around takes longer than that.
                _ = status.wait_for(|status| status.leader.is_some() && status.leader != leader) => {
                    progress.need_full = true;
                    progress.pause = RETRY_PAUSE;
                    Duration::ZERO
                }
            };
            let news = leader.is_some() && !progress.need_full;
            tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                changed = status.wait_for(|status| status.leader != leader) => {
                    if changed.is_err() {
                        return;
                    }
                    progress.pause = RETRY_PAUSE;
                }
                () = self.digest.notified(), if news => {}
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Sends what there is to say; returns how long to wait for something new.
    async fn report(&self, leader: Option<AgentId>, progress: &mut Progress) -> Duration {
        let reasons = self.group.logic_version() >= ABSTENTION_REASONS;
        let news = reasons && !std::mem::replace(&mut progress.reasons, reasons);
        let signs = self.signer().is_some();
        let news = (signs && !std::mem::replace(&mut progress.signs, signs)) || news;
        let (is_needed, begun) = (progress.need_full || news, Instant::now());
        let full = is_needed || progress.last_full.elapsed() >= FULL_EVERY;
        let sent = match full {
            true => self.send_digest(leader, progress, !is_needed).await,
            false => self.send_news_or_nothing(leader, progress).await,
        };
        match sent {
            Ok(reply) => {
                progress.need_full = reply.need_full;
                if full {
                    progress.last_full = begun;
                }
                progress.pause = RETRY_PAUSE;
                if reply.need_full { Duration::ZERO } else { self.every }
            }
            Err(why) => {
                tracing::debug!(
                    ?leader,
                    why,
                    "cannot deliver check results to the leader; all results will be resent"
                );
                metrics::counter!("holdfast_reports_failed_total").increment(1);
                progress.need_full = true;
                // The link may have become slower, so its round trip is measured again.
                progress.portions = BatchSizer::new(PAGE);
                let pause = progress.pause;
                progress.pause = (pause * 2).min(LONGEST_PAUSE);
                pause
            }
        }
    }

    /// Returns what signs, once the group accepts signatures. It would refuse a report with one before.
    fn signer(&self) -> Option<&ReportSigner> {
        let version = self.group.logic_version();
        self.signer.as_ref().filter(|_| version >= SIGNED_VOTES)
    }

    /// Returns the services that were declared or edited since the last call.
    fn redeclared(&self, progress: &mut Progress) -> Vec<Arc<ServiceStatus>> {
        let view = self.group.view().current();
        let latest = (view.services.clone(), view.answers.index);
        let (known, since) = std::mem::replace(&mut progress.declared, latest);
        let newer = known.differences(&view.services).filter_map(|(_, _, newer)| newer);
        newer.filter(|status| status.revision > since).cloned().collect()
    }

    /// Sends the whole digest; returns the leader's last answer. Errors: where it stopped.
    async fn send_digest(
        &self,
        leader: Option<AgentId>,
        progress: &mut Progress,
        may_rest: bool,
    ) -> Result<BulletinReply, String> {
        // The pages have all that has changed so far, but those of a resting digest come too late.
        if !may_rest {
            self.digest.forget_changes();
            drop(self.redeclared(progress));
        }
        let (begun, mut after) = (Instant::now(), None);
        loop {
            let sent = Instant::now();
            let (mut page, mut last) = self.digest.page(after.as_ref(), PAGE);
            // A resting digest repeats known opinions, which cause no decisions.
            if !may_rest {
                let length = progress.portions.next(&page, begun.elapsed(), self.may_panic());
                last &= length == page.len();
                page.truncate(length);
            }
            let through = page.last().map(|observation| observation.target.clone());
            let extent = Extent::Page { after: std::mem::replace(&mut after, through), last };
            let reply = self.send_report(leader, extent, page, progress).await?;
            if last {
                return Ok(reply);
            }
            if may_rest && begun.elapsed() < LEISURE {
                let until = Instant::now() + (sent.elapsed() * RESTS).min(self.every);
                let reply = self.rest(leader, progress, until).await?;
                if reply.need_full {
                    return Ok(reply);
                }
            } else {
                self.send_news(leader, progress).await?;
            }
        }
    }

    /// Sends only what changes, until this time or until the leader needs the whole digest. Returns its last answer.
    async fn rest(
        &self,
        leader: Option<AgentId>,
        progress: &mut Progress,
        until: Instant,
    ) -> Result<BulletinReply, String> {
        loop {
            let reply = self.send_news_or_nothing(leader, progress).await?;
            let is_over = reply.need_full || Instant::now() >= until;
            if is_over || tokio::time::timeout_at(until, self.digest.notified()).await.is_err() {
                return Ok(reply);
            }
        }
    }

    /// Sends what has changed, or else a bulletin without a report. Errors: where it stopped.
    async fn send_news_or_nothing(
        &self,
        leader: Option<AgentId>,
        progress: &mut Progress,
    ) -> Result<BulletinReply, String> {
        match self.send_news(leader, progress).await? {
            Some(reply) => Ok(reply),
            None => self.send(leader, self.bulletin(None)).await,
        }
    }

    /// Sends what has changed; returns the last answer, if anything has. Errors: where it stopped.
    async fn send_news(
        &self,
        leader: Option<AgentId>,
        progress: &mut Progress,
    ) -> Result<Option<BulletinReply>, String> {
        for status in self.redeclared(progress) {
            self.digest.resend_unrecorded_opinions(&status, self.agent);
        }
        let (mut after, mut last) = (None, None);
        loop {
            last =
                self.send_changes(leader, self.digest.take_urgent(PAGE), progress).await?.or(last);
            let page = self.digest.take_changes_after(after.as_ref(), PAGE);
            after = page.get(PAGE - 1).map(|observation| observation.target.clone());
            last = self.send_changes(leader, page, progress).await?.or(last);
            if after.is_none() {
                return Ok(last);
            }
        }
    }

    /// Sends these opinions in portions; returns the last answer, if there are any. Errors: where it stopped.
    async fn send_changes(
        &self,
        leader: Option<AgentId>,
        news: Vec<Observation>,
        progress: &mut Progress,
    ) -> Result<Option<BulletinReply>, String> {
        let (mut news, taken, mut last) = (news.into_iter(), Instant::now(), None);
        while !news.as_slice().is_empty() {
            let length = progress.portions.next(news.as_slice(), taken.elapsed(), self.may_panic());
            let page = news.by_ref().take(length).collect();
            last = Some(self.send_report(leader, Extent::Changes, page, progress).await?);
        }
        Ok(last)
    }

    /// Returns `true` if a panic threshold is set.
    fn may_panic(&self) -> bool {
        self.group.view().current().settings.panic_percent.is_some()
    }

    async fn send_report(
        &self,
        leader: Option<AgentId>,
        extent: Extent,
        mut observations: Vec<Observation>,
        progress: &mut Progress,
    ) -> Result<BulletinReply, String> {
        let version = self.group.logic_version();
        if version < FAILURE_RATIO {
            observations.iter_mut().for_each(|observation| observation.failure_percent = 0);
        }
        if version < WRITER_DIAGNOSIS {
            for failure in observations.iter_mut().filter_map(|it| it.failure.as_mut()) {
                failure.kind = failure.kind.without_diagnosis();
            }
        }
        if version < ABSTENTION_REASONS {
            observations.iter_mut().for_each(|observation| observation.abstention = None);
        }
        let (agent, boot) = (self.agent, self.boot);
        let sequence = self.sequence.fetch_add(1, Ordering::Relaxed) + 1;
        let mut report = Report { agent, boot, sequence, extent, observations, ballot: None };
        report.ballot = self.signer().and_then(|signer| signer.ballot(&report));
        let sent = Instant::now();
        let reply = self.send(leader, self.bulletin(Some(report))).await?;
        progress.portions.note(leader, sent.elapsed());
        Ok(reply)
    }

    fn bulletin(&self, report: Option<Report>) -> Bulletin {
        Bulletin { agent: self.agent, boot: self.boot, report, suspects: Vec::new() }
    }

    /// To the leader, if this agent knows one; another member may, where it does not.
    async fn send(
        &self,
        leader: Option<AgentId>,
        bulletin: Bulletin,
    ) -> Result<BulletinReply, String> {
        if leader == Some(self.agent) {
            return self.hub.take(bulletin).await.map_err(|refusal| refusal.to_string());
        }
        let body = bulletin.encode();
        let Some(leader) = leader else {
            let answer = self.around(None, &body).await.ok_or("no member knows a leader")?;
            return BulletinReply::decode(&answer).map_err(|error| error.to_string());
        };
        let timeout = REPORT_TIMEOUT + self.peers.leeway();
        let direct = self.peers.call(leader, MessageKind::Report, body.clone(), timeout);
        let mut direct = std::pin::pin!(direct);
        let answer = match tokio::time::timeout(DETOUR_AFTER, &mut direct).await {
            Ok(Ok(answer)) => answer,
            // It said no: another way leads to the same answer.
            Ok(Err(error @ WireError::Refused(_))) => return Err(error.to_string()),
            Ok(Err(error)) => {
                self.around(Some(leader), &body).await.ok_or_else(|| error.to_string())?
            }
            Err(_) => tokio::select! {
                Some(answer) = self.around(Some(leader), &body) => answer,
                answer = direct => answer.map_err(|error| error.to_string())?,
            },
        };
        BulletinReply::decode(&answer).map_err(|error| error.to_string())
    }

    /// Has all other members take a bulletin to the leader, which takes it once; returns the leader's first answer. One
    /// that is cut off itself holds up nobody: this member may lose sight of the leader before the next could be asked.
    async fn around(&self, leader: Option<AgentId>, bulletin: &[u8]) -> Option<Bytes> {
        let others = self.peers.others().into_iter().filter(|member| Some(*member) != leader);
        let asks = others.map(|member| {
            // The member waits for the leader, and this one for the member.
            let timeout = RELAY_TIMEOUT + DETOUR_AFTER + self.peers.leeway();
            let asked = self.peers.call(member, MessageKind::Relay, bulletin.to_vec(), timeout);
            Box::pin(async move {
                let answer = asked.await;
                answer.inspect_err(
                    |error| tracing::debug!(%member, %error, "cannot relay probe results to the leader through this member"),
                )
            })
        });
        let asks: Vec<_> = asks.collect();
        if asks.is_empty() {
            return None;
        }
        futures_util::future::select_ok(asks).await.ok().map(|(answer, _)| answer)
    }
}

#[cfg(test)]
mod tests {
    use holdfast_failover::observation::{ObserverState, Target};
    use holdfast_failover::sample::{Failure, FailureKind, Phase};
    use holdfast_types::Timestamp;

    use super::*;

    fn observations(count: usize) -> Vec<Observation> {
        let label = |prefix: &str, number: usize| format!("{prefix:x<54}-{number:08}");
        let observation = |number: usize| Observation {
            target: Target {
                service: label("service", number / 10).parse().expect("valid"),
                endpoint: label("endpoint", number).parse().expect("valid"),
                check: label("check", 0).parse().expect("valid"),
            },
            fingerprint: u64::MAX,
            state: ObserverState::Down,
            failure: Some(Failure::new(Phase::Connect, FailureKind::Refused, "x".repeat(4096))),
            latency: Duration::from_secs(1),
            since: Timestamp(u64::MAX),
            abstention: None,
            role: None,
            drill_fault: None,
            failure_percent: 0,
        };
        (0..count).map(observation).collect()
    }

    #[test]
    fn a_page_of_the_longest_observations_fits_into_a_message() {
        let (agent, boot, observations) = (AgentId(1), BootId(1), observations(LONGEST_PAGE));
        let (extent, ballot) = (Extent::WHOLE, None);
        let report = Some(Report { agent, boot, sequence: 1, extent, observations, ballot });
        let bulletin = Bulletin { agent, boot, report, suspects: Vec::new() };
        assert!(bulletin.encode().len() < holdfast_wire::peer::MAX_MESSAGE_BYTES);
    }
}
