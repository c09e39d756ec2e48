//! Compares audit chains and state checksums between replicas, and fetches missing records.
//!
//! Record hashes must match at equal sequence numbers, and [checksums](super::state_checksums) at
//! equal log indexes. An agent that a majority contradicts reports it and stops applying, while DNS
//! serves the last view. On restart it adopts its peers' state and chain. Without a majority, all
//! agents raise an alarm and continue.
//!
//! Peer status also shows where to fetch records, and up to which log index a quorum holds them.
//! The log can be purged that far, whatever happens to the local store.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use holdfast_audit::{AuditLog, Health};
use holdfast_consensus::{AuditSink as _, Group, Rules};
use holdfast_state::Sum;
use holdfast_state::audit::chain::Record;
use holdfast_types::{AgentId, Timestamp};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::agent::{ReplicaStatus, decode_audit_records, encode_audit_range};
use holdfast_wire::peer::MessageKind;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::audit::writer::AuditWriter;
use crate::cluster::replica_lag::Lag;
use crate::cluster::state_checksums::{ChecksumDeferral, StateChecksums};
use crate::context::peers::Peers;

/// How often replicas compare.
const COMPARE_EVERY: Duration = Duration::from_secs(2);
/// How long a peer may take to answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a peer may take to send records.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after a back-fill that brought nothing.
const FILL_PAUSE: Duration = Duration::from_millis(500);
/// Missing records that nobody gives for so long are a trouble.
const LONGEST_HOLE: Duration = Duration::from_secs(60);

/// What is compared, for people.
const AUDIT_CHAIN: &str = "audit chain";

/// Who stores most first, who does not answer last.
fn likeliest_first(
    mut peers: Vec<AgentId>,
    standings: &BTreeMap<AgentId, ReplicaStatus>,
) -> Vec<AgentId> {
    peers.sort_by_key(|id| Reverse(standings.get(id).map(|standing| standing.stored)));
    peers
}

/// Through which log index a majority of the voters stores all records.
fn on_quorum(mut stored: Vec<u64>) -> u64 {
    stored.sort_unstable_by_key(|index| Reverse(*index));
    stored.get(stored.len() / 2).copied().unwrap_or(0)
}

/// Why another agent that leads refuses changes, as it said when it was last asked.
fn refused_by(leader: AgentId, standings: &BTreeMap<AgentId, ReplicaStatus>) -> Option<String> {
    let refuses = standings.get(&leader).is_some_and(|standing| !standing.writable);
    refuses
        .then(|| format!("the audit store of the leader, agent {leader}, is not accepting records"))
}

/// Compares this replica with the others, and fills its audit log.
#[derive(Debug)]
pub(crate) struct ReplicaChecker {
    /// The group.
    pub(crate) group: Group,
    /// This replica's chain.
    pub(crate) audit: AuditLog,
    /// What carries records to it.
    pub(crate) bridge: AuditWriter,
    /// The others.
    pub(crate) peers: Peers,
    /// How those of the others stand that answered when they were last asked.
    pub(crate) standings: Mutex<BTreeMap<AgentId, ReplicaStatus>>,
    /// The sums of this replica's state.
    pub(crate) sums: StateChecksums,
    /// Whether this replica keeps up with the others.
    pub(crate) lag: Lag,
    /// Whether this agent doubts its own way to the world.
    pub(crate) doubts: AtomicBool,
    /// The first missing record for which stores that were set aside were looked into; 0 for none.
    looked_aside: AtomicU64,
    /// Since when missing records are asked for in vain.
    unfilled_since: Mutex<Option<Instant>>,
}

impl ReplicaChecker {
    /// This replica, before it has asked the others.
    pub(crate) fn new(group: Group, audit: AuditLog, bridge: AuditWriter, peers: Peers) -> Self {
        let (standings, sums) = (Mutex::default(), StateChecksums::default());
        let (lag, looked_aside) = (Lag::default(), AtomicU64::new(0));
        Self {
            group,
            audit,
            bridge,
            peers,
            standings,
            sums,
            lag,
            doubts: AtomicBool::new(false),
            unfilled_since: Mutex::default(),
            looked_aside,
        }
    }

    /// This agent.
    pub(crate) fn me(&self) -> AgentId {
        self.peers.me()
    }

    /// Where this replica stands: what is durable of its audit chain, whether it would take changes if it led, and which
    /// rules it knows.
    pub(crate) fn standing(&self) -> ReplicaStatus {
        let Rules { known, since } = self.group.rules();
        ReplicaStatus {
            index: self.group.status().read(|status| status.applied),
            audit: self.audit.head(),
            stored: self.audit.durable().current().index,
            writable: self.bridge.refuse_mutations().is_none(),
            logic_version: known,
            logic_version_since: since,
            sum: self.sums.newest(),
            doubts: self.doubts.load(Ordering::Relaxed),
        }
    }

    /// Why the leader refuses changes; `None` if it takes them, or nobody leads.
    pub(crate) fn changes_refused(&self) -> Option<String> {
        let leader = self.group.status().read(|status| status.leader)?;
        if leader == self.me() {
            return self.bridge.refuse_mutations();
        }
        refused_by(leader, &self.standings())
    }

    /// When the group began: the time of its first audit record, where this replica has it.
    pub(crate) fn began(&self) -> Option<Timestamp> {
        Some(self.audit.read(1..=1, usize::MAX).ok()?.first()?.content.at)
    }

    /// How those of the others stand that answered when they were last asked.
    pub(crate) fn last_standings(&self) -> BTreeMap<AgentId, ReplicaStatus> {
        self.standings().clone()
    }

    /// Compares until cancelled.
    pub(crate) async fn compare(self: Arc<Self>, cancel: CancellationToken) {
        let mut sum = Sum::default();
        let mut deferral = ChecksumDeferral::default();
        let mut failovers = self.group.early_view();
        loop {
            tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                () = tokio::time::sleep(self.group.calm_pause(COMPARE_EVERY)) => {}
            }
            let has_moved_traffic = failovers.has_changed().unwrap_or(false);
            if has_moved_traffic {
                failovers.mark_unchanged();
            }
            if !deferral.should_defer(has_moved_traffic) {
                self.sums.follow(&self.group, &mut sum);
            }
            self.compare_once().await;
        }
    }

    /// Asks the others, all at once, how they stand, and remembers who answered.
    pub(crate) async fn ask(&self) -> BTreeMap<AgentId, ReplicaStatus> {
        let asks = self.peers.others().into_iter().map(|peer| async move {
            let answer = self.peers.call(peer, MessageKind::AuditHead, Vec::new(), ASK_TIMEOUT);
            Some((peer, ReplicaStatus::decode(&answer.await.ok()?).ok()?))
        });
        let answers = futures_util::future::join_all(asks).await;
        let standings: BTreeMap<_, _> = answers.into_iter().flatten().collect();
        self.standings().clone_from(&standings);
        standings
    }

    async fn compare_once(&self) {
        let generation = self.group.generation();
        let standings = self.ask().await;
        self.bridge.note_quorum(self.stored_on_quorum(&standings));
        let furthest = standings.values().map(|standing| standing.index).max();
        let applied = self.group.status().read(|status| status.applied);
        self.lag.note((generation, applied), furthest.unwrap_or(0));
        let against = |contradicts: &dyn Fn(&ReplicaStatus) -> Option<bool>| -> Vec<AgentId> {
            let against = standings.iter().filter(|(_, told)| contradicts(told) == Some(true));
            against.map(|(peer, _)| *peer).collect()
        };
        let chain = against(&|standing| self.contradicts(standing));
        metrics::gauge!("holdfast_audit_divergent_peers").set(chain.len() as f64);
        let state = against(&|standing| self.sums.contradict(standing.sum?));
        metrics::gauge!("holdfast_state_divergent_peers").set(state.len() as f64);
        for (against, what) in [(chain, AUDIT_CHAIN), (state, "state")] {
            if against.is_empty() {
                continue;
            }
            tracing::error!(
                ?against,
                "the {what} differs between replicas; run `holdfast doctor`, and `holdfast audit verify` on each"
            );
            if against.len() * 2 > self.peers.count() {
                let reason = format!(
                    "agents {against:?} have a different {what} from this agent, which will use \
                     their copy after a restart"
                );
                if what == AUDIT_CHAIN {
                    self.audit.distrust(&reason);
                }
                self.group.distrust(&reason);
            }
        }
    }

    fn stored_on_quorum(&self, standings: &BTreeMap<AgentId, ReplicaStatus>) -> u64 {
        let own = self.audit.durable().current().index;
        let status = self.group.status().current();
        let voters = status.members.iter().filter(|member| member.voter);
        let stored = voters.map(|member| {
            if self.peers.is_self(member.id) {
                own
            } else {
                standings.get(&member.id).map_or(0, |standing| standing.stored)
            }
        });
        on_quorum(stored.collect())
    }

    /// Whether a peer's head contradicts this chain; `None` where this chain does not reach as far.
    fn contradicts(&self, standing: &ReplicaStatus) -> Option<bool> {
        let length = standing.audit.length;
        if length == 0 {
            return None;
        }
        // The head of a lagging peer may be in a closed segment, and opening that syncs files.
        let read = || self.audit.read(length..=length, usize::MAX);
        let own = holdfast_consensus::at_length(read).ok()?.pop()?;
        Some(own.hash != standing.audit.hash)
    }

    /// Fills holes of the audit log from peers, until cancelled.
    pub(crate) async fn fill(self: Arc<Self>, cancel: CancellationToken) {
        let mut health = self.audit.watch_health();
        loop {
            let missing = match health.current_and_update() {
                Health::Backfilling { missing } => Some(missing),
                Health::Writable | Health::Halted { .. } => None,
            };
            if let Some(range) = missing {
                let filled = self.fill_once(*range.start(), *range.end()).await;
                self.note_unfilled(!filled);
                if filled {
                    continue;
                }
                tokio::select! {
                    biased;
                    () = cancel.cancelled() => return,
                    () = tokio::time::sleep(FILL_PAUSE) => continue,
                }
            }
            self.note_unfilled(false);
            tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                changed = health.changed() => if changed.is_err() { return },
            }
        }
    }

    fn note_unfilled(&self, is_unfilled: bool) {
        let mut since = self.unfilled_since.lock();
        *since = is_unfilled.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Tells whether the audit log has long lacked records that no peer gives.
    pub(crate) fn has_lasting_hole(&self) -> bool {
        let since = self.unfilled_since.lock();
        since.is_some_and(|since| since.elapsed() >= LONGEST_HOLE)
    }

    /// Asks each peer for the low end of what is missing; returns whether one brought something.
    async fn fill_once(&self, from: u64, to: u64) -> bool {
        // Nobody has the records that a restored backup lacked.
        if let Some(base) = self.group.applied_state().audit_base.filter(|base| base.length >= from)
            && self.audit.rebase(base).await.is_ok()
            && self.audit.first_sequence() > from
        {
            return true;
        }
        let to = to.min(from + AuditLog::MAX_TRANSFER as u64 - 1);
        let others = likeliest_first(self.peers.others(), &self.standings());
        for peer in others {
            match self.fetch(peer, from, to).await {
                Ok(records) if records.is_empty() => {}
                Ok(records) => {
                    let count = records.len();
                    match self.audit.backfill(records).await {
                        Ok(filled) => {
                            tracing::info!(%peer, count, missing = ?filled.missing, "missing audit records recovered");
                            return filled.taken > 0;
                        }
                        Err(error) => {
                            tracing::warn!(%peer, %error, "a peer's audit records do not match the hash chain");
                        }
                    }
                }
                Err(why) => tracing::debug!(%peer, why, "a peer returned no audit records"),
            }
            // The last to be asked, until it says again how it stands.
            self.standings().remove(&peer);
        }
        self.fill_from_aside(from).await
    }

    /// Fills from a store of this agent's that was set aside; looks into it once for each gap.
    async fn fill_from_aside(&self, from: u64) -> bool {
        if self.looked_aside.swap(from, Ordering::Relaxed) == from || !self.audit.has_set_aside() {
            return false;
        }
        let audit = self.audit.clone();
        let read = tokio::task::spawn_blocking(move || audit.set_aside(from)).await;
        let records = read.unwrap_or_default();
        if records.is_empty() {
            return false;
        }
        let count = records.len();
        match self.audit.backfill(records).await {
            Ok(filled) => {
                tracing::info!(count, missing = ?filled.missing, "missing audit records recovered from a store that was set aside");
                filled.taken > 0
            }
            Err(error) => {
                tracing::warn!(%error, "the records in the damaged audit store that was set aside do not match the hash chain");
                false
            }
        }
    }

    fn standings(&self) -> MutexGuard<'_, BTreeMap<AgentId, ReplicaStatus>> {
        self.standings.lock()
    }

    async fn fetch(&self, peer: AgentId, from: u64, to: u64) -> Result<Vec<Record>, String> {
        let body = encode_audit_range(from, to);
        let timeout = FETCH_TIMEOUT + self.peers.leeway();
        let answer = self.peers.call(peer, MessageKind::AuditRead, body, timeout).await;
        let encoded = decode_audit_records(&answer.map_err(|error| error.to_string())?);
        let encoded = encoded.map_err(|error| error.to_string())?;
        encoded
            .iter()
            .map(|bytes| {
                Record::from_bytes(bytes).ok_or_else(|| "a record cannot be read".to_owned())
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use holdfast_state::audit::chain::Head;

    use super::*;

    #[test]
    fn a_majority_of_the_voters_stores_so_far() {
        let cases: [(&[u64], u64); 7] = [
            (&[], 0),
            (&[7], 7),
            (&[7, 5], 5),
            (&[0, 7, 5], 5),
            (&[9, 0, 0], 0),
            (&[1, 2, 3, 4], 2),
            (&[5, 1, 4, 2, 3], 3),
        ];
        for (stored, expected) in cases {
            assert_eq!(on_quorum(stored.to_vec()), expected, "{stored:?}");
        }
    }

    fn standing(stored: u64) -> ReplicaStatus {
        ReplicaStatus {
            doubts: false,
            index: 9,
            audit: Head::EMPTY,
            stored,
            writable: true,
            logic_version: 1,
            logic_version_since: Timestamp(0),
            sum: None,
        }
    }

    #[test]
    fn a_leader_that_stores_no_records_refuses_changes() {
        let full = ReplicaStatus { writable: false, ..standing(7) };
        let standings = BTreeMap::from([(AgentId(2), full), (AgentId(3), standing(7))]);
        let refused = refused_by(AgentId(2), &standings).expect("its store is full");
        assert!(refused.contains("agent 2"), "{refused}");
        assert_eq!(refused_by(AgentId(3), &standings), None, "another agent's store is full");
        assert_eq!(refused_by(AgentId(4), &standings), None, "it was not asked yet");
    }

    #[test]
    fn who_stores_most_is_asked_first_and_who_is_silent_last() {
        let standings =
            [(2, 0), (3, 8), (4, 5)].map(|(id, stored)| (AgentId(id), standing(stored)));
        let peers = [1, 2, 3, 4].map(AgentId).to_vec();
        let order = likeliest_first(peers, &BTreeMap::from(standings));
        assert_eq!(order, [3, 4, 2, 1].map(AgentId));
    }
}
