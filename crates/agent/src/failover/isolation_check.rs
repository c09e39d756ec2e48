//! Detects network isolation by contacting anchors and agents in other regions.
//!
//! The scheduler requests a check when probes start to fail. All sentinels are tried in parallel
//! and one response suffices. A refused connection counts, since the network delivered it.
//!
//! Silence indicates isolation only if a response was expected:
//! - With voters in fewer than two other regions, silence may mean that those regions failed, so
//!   without anchors it proves nothing, and no failure is in doubt for it.
//! - An anchor may be mistyped, or long dead, so sentinels are also checked every [`CALM`].
//!   The operator is warned of silent anchors before it matters.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, join, join_all};
use futures_util::stream::FuturesUnordered;
use holdfast_consensus::{Group, MemberStatus};
use holdfast_probe::{SentinelSilence, Sentinels};
use holdfast_types::AgentId;
use holdfast_types::time::spelled;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{MessageKind, WireError};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::context::peers::Peers;

/// How long a sentinel may take to answer.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest time between two looks.
const PAUSE: Duration = Duration::from_millis(100);
/// How often every sentinel is asked while nothing fails.
const CALM: Duration = Duration::from_secs(10);
/// And while none answers.
const SILENT: Duration = Duration::from_secs(2);

/// Tries the sentinels of this agent.
#[derive(Debug)]
pub(crate) struct IsolationCheck {
    pub(crate) group: Group,
    peers: Peers,
    anchors: Vec<SocketAddr>,
    seen: Mutex<Reachability>,
    wanted: Notify,
    /// A look that was asked for found nobody.
    unanswered: Notify,
}

/// What the looks found.
#[derive(Debug, Default)]
struct Reachability {
    /// When the last look began that anybody answered.
    answered: Option<Instant>,
    /// Between which looks no sentinel has answered whose silence would mean a cut.
    silence: Option<SentinelSilence>,
    /// Whether agents vote in two other regions.
    has_neighbours: bool,
    /// The anchors that did not answer last, each with the first look that it missed.
    silent: Vec<(SocketAddr, Instant)>,
}

impl Reachability {
    /// Takes in whom a look in calm found, and names the anchors that fell silent.
    fn take(
        &mut self,
        begun: Instant,
        anchors: &[(SocketAddr, bool)],
        far: Option<bool>,
    ) -> Vec<SocketAddr> {
        let missing = anchors.iter().filter(|(_, answers)| !answers).map(|(anchor, _)| *anchor);
        let before = std::mem::take(&mut self.silent);
        let since = |anchor| before.iter().find(|(known, _)| *known == anchor).map(|(_, at)| *at);
        self.silent = missing.map(|anchor| (anchor, since(anchor).unwrap_or(begun))).collect();
        let fell = self.silent.iter().filter(|(anchor, _)| since(*anchor).is_none());
        let fell = fell.map(|(anchor, _)| *anchor).collect();
        let asked = !anchors.is_empty() || far.is_some();
        let heard = anchors.iter().any(|(_, answers)| *answers) || far == Some(true);
        self.has_neighbours = far.is_some();
        let since = self.silence.map_or(begun, |silence| silence.since);
        self.silence = (asked && !heard).then_some(SentinelSilence { since, until: begun });
        fell
    }
}

impl IsolationCheck {
    pub(crate) fn new(group: Group, peers: Peers, anchors: Vec<SocketAddr>) -> Self {
        Self {
            group,
            peers,
            anchors,
            seen: Mutex::default(),
            wanted: Notify::new(),
            unanswered: Notify::new(),
        }
    }

    /// Looks whenever it is asked to, and in calm, until cancelled.
    pub(crate) async fn run(&self, cancel: CancellationToken) {
        cancel.run_until_cancelled(join(self.look_when_asked(), self.look_in_calm())).await;
    }

    async fn look_when_asked(&self) {
        loop {
            self.wanted.notified().await;
            let begun = Instant::now();
            if self.does_anybody_answer().await {
                self.lock_reachability().answered = Some(begun);
            } else if self.silence().is_none() {
                // How long the silence lasts counts from now.
                self.unanswered.notify_one();
            }
            tokio::time::sleep_until(begun + PAUSE).await;
        }
    }

    async fn look_in_calm(&self) {
        loop {
            let begun = Instant::now();
            let far = self.far_members();
            let anchors =
                self.anchors.iter().map(async |anchor| (*anchor, is_there(*anchor).await));
            let members = async {
                if !are_two_regions(&far) {
                    return None;
                }
                let asked: FuturesUnordered<_> =
                    far.iter().map(|one| self.answers(one.id)).collect();
                Some(anybody(asked).await)
            };
            let (anchors, members) = join(join_all(anchors), members).await;
            for anchor in self.lock_reachability().take(begun, &anchors, members) {
                tracing::warn!(
                    %anchor,
                    "an anchor does not respond: the agent probes this reference address to \
                     distinguish a network partition from failing endpoints; check the address in \
                     probe.anchors"
                );
            }
            let silent = self.silence().is_some();
            let next = begun + if silent { SILENT } else { CALM };
            tokio::select! {
                () = tokio::time::sleep_until(next) => {}
                () = self.unanswered.notified() => {}
            }
        }
    }

    async fn does_anybody_answer(&self) -> bool {
        let far = self.far_members();
        if self.anchors.is_empty() && !are_two_regions(&far) {
            return true;
        }
        let anchors =
            self.anchors.iter().map(|anchor| Box::pin(is_there(*anchor)) as BoxFuture<'_, bool>);
        let members =
            far.iter().map(|member| Box::pin(self.answers(member.id)) as BoxFuture<'_, bool>);
        anybody(anchors.chain(members).collect()).await
    }

    async fn answers(&self, member: AgentId) -> bool {
        let told = self.peers.call(member, MessageKind::AuditHead, Vec::new(), TIMEOUT).await;
        matches!(told, Ok(_) | Err(WireError::Refused(_)))
    }

    /// The members of other regions.
    fn far_members(&self) -> Vec<MemberStatus> {
        let mut members = self.group.status().read(|status| status.members.clone());
        let me = members.iter().find(|member| self.peers.is_self(member.id));
        let Some(region) = me.map(|me| me.region.clone()) else { return Vec::new() };
        members.retain(|member| member.region != region);
        members
    }

    fn lock_reachability(&self) -> parking_lot::MutexGuard<'_, Reachability> {
        self.seen.lock()
    }

    /// Whether there are anchors, and none of them answers.
    pub(crate) fn lacks_anchors(&self) -> bool {
        !self.anchors.is_empty() && self.lock_reachability().silent.len() == self.anchors.len()
    }

    /// The anchors that do not answer; `None` where all do.
    pub(crate) fn problem(&self) -> Option<String> {
        let seen = self.lock_reachability();
        let told = seen
            .silent
            .iter()
            .map(|(anchor, since)| format!("{anchor} (for {})", spelled(since.elapsed())));
        let told: Vec<String> = told.collect();
        (!told.is_empty()).then(|| format!("no response from {}", told.join(", ")))
    }
}

/// Whether voters among these are in two regions or more.
fn are_two_regions(members: &[MemberStatus]) -> bool {
    let mut regions = members.iter().filter(|member| member.voter).map(|member| &member.region);
    regions.next().is_some_and(|first| regions.any(|region| region != first))
}

/// Whether one of these answers: the first will do.
async fn anybody(asked: FuturesUnordered<impl Future<Output = bool>>) -> bool {
    let mut answers = std::pin::pin!(asked.filter(|answered| std::future::ready(*answered)));
    answers.next().await.is_some()
}

impl Sentinels for IsolationCheck {
    fn anchored(&self) -> bool {
        !self.anchors.is_empty() || self.lock_reachability().has_neighbours
    }

    fn answered(&self) -> Option<Instant> {
        self.lock_reachability().answered
    }

    fn silence(&self) -> Option<SentinelSilence> {
        self.lock_reachability().silence
    }

    fn look(&self) {
        self.wanted.notify_one();
    }
}

/// Whether a host answers at this port, if only by refusing.
async fn is_there(anchor: SocketAddr) -> bool {
    match tokio::time::timeout(TIMEOUT, TcpStream::connect(anchor)).await {
        Ok(Ok(_)) => true,
        Ok(Err(error)) => error.kind() == std::io::ErrorKind::ConnectionRefused,
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_anchors_are_named_once_and_mean_a_cut_only_where_nobody_answers() {
        let [one, two] = [1, 2].map(|port| SocketAddr::from(([192, 0, 2, 1], port)));
        let (mut seen, begun) = (Reachability::default(), Instant::now());
        let mut looks = |after, anchors: &[(SocketAddr, bool)], far| {
            let fell = seen.take(begun + Duration::from_secs(after), anchors, far);
            (fell, seen.silence.map(|silence| (silence.since - begun).as_secs()))
        };
        assert_eq!(looks(0, &[(one, true), (two, false)], None), (vec![two], None));
        assert_eq!(looks(1, &[(one, false), (two, false)], None), (vec![one], Some(1)));
        assert_eq!(looks(2, &[(one, false), (two, false)], Some(false)), (vec![], Some(1)));
        assert_eq!(looks(3, &[(one, false), (two, false)], Some(true)), (vec![], None));
        assert_eq!(looks(4, &[(one, true), (two, true)], None), (vec![], None));
        assert_eq!(looks(5, &[(one, false), (two, true)], None), (vec![one], None), "anew");
        assert_eq!(looks(6, &[], None), (vec![], None), "nobody is asked");
    }

    #[tokio::test]
    async fn a_refusal_is_an_answer_and_a_missing_route_is_none() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        assert!(is_there(address).await);
        drop(listener);
        assert!(is_there(address).await, "refused");
        assert!(!is_there("255.255.255.255:9".parse().expect("an address")).await, "no host");
    }
}
