//! Invariants of the cluster, as checkers for tests, the simulation and `holdfast doctor`.
//!
//! There is one property per file, with the number that it has on the safety page.
//!
//! A [`Checker`] watches any number of nodes. After each entry or batch, or over a recorded
//! history, it gets a node's view and records, and reports a broken property. It needs only what a
//! node publishes, so it can run beside a live cluster as well as in a test.
//!
//! It trusts no result that can be computed again from published data, and computes it with
//! separate code. It keeps all that it has seen, so it is for histories that end.

mod agreement;
mod budget;
mod chain;
mod evidence;
mod never_empty;
mod one_selection;
mod progress;
mod ruled;
mod served;
#[cfg(test)]
mod tests;

pub use agreement::ReplicaAgreement;
pub use budget::Budget;
pub use chain::check_chain;
pub use evidence::Evidence;
pub use never_empty::check_never_empty;
pub use one_selection::OneSelection;
pub use progress::Progress;
use ruled::Ruled;
pub use served::{Observed, Served};

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::fmt;

use holdfast_types::id::AgentId;

use crate::audit::chain::{Hash, Head, Record};
use crate::log::event::Event;
use crate::regions::registry::OwnershipStep;
use crate::view::View;

/// A property of the safety page that a checker tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    /// A service has one selection per epoch, on all nodes and at all times.
    S1,
    /// A node's index, epochs and generation never decrease.
    S2,
    /// Every automatic decision has valid evidence.
    S3,
    /// Each DNS answer equals a committed epoch, and a server's answers never go back.
    S4,
    /// A registered name is never empty and never unknown, and safety rules hold.
    S8,
    /// Automatic moves per window stay within the budget.
    S9,
    /// Nodes with equal index have equal state.
    S13,
    /// The audit chain is intact.
    S14,
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A broken property, with the evidence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{property} does not hold: {what}")]
pub struct Violation {
    /// The property.
    pub property: Property,
    /// The evidence as text.
    pub what: String,
}

fn broken(property: Property, what: impl Into<String>) -> Violation {
    Violation { property, what: what.into() }
}

/// Returns `true` for the acquisition of a zone, whose verdicts and orders no earlier record shows.
fn brings_services(record: &Record) -> bool {
    matches!(&record.content.event, Event::Ownership(news) if news.step == OwnershipStep::ZoneAcquired)
}

/// Published data of a node after an entry or a batch.
#[derive(Debug, Clone, Copy)]
pub struct Witness<'a> {
    /// Id of the node.
    pub node: AgentId,
    /// View of the node.
    pub view: &'a View,
    /// Records that the entry or batch added to the audit chain, in order.
    pub records: &'a [Record],
    /// Hash of the node's state, if it was computed.
    pub hash: Option<Hash>,
}

/// Checks any number of nodes against all properties.
#[derive(Debug, Default)]
pub struct Checker {
    one_selection: OneSelection,
    served: Served,
    agreement: ReplicaAgreement,
    nodes: BTreeMap<AgentId, Node>,
}

/// Data that the checker keeps of one node.
#[derive(Debug, Default)]
struct Node {
    progress: Progress,
    evidence: Evidence,
    budget: Budget,
    ruled: Ruled,
    /// Head of the node's audit chain; `None` before its first record, and after a restore.
    head: Option<Head>,
}

impl Checker {
    /// Creates a checker that has seen nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// Checks the published data of a node. Errors: the first broken property.
    pub fn check(&mut self, witness: &Witness<'_>) -> Result<(), Violation> {
        let Witness { view, records, .. } = witness;
        let node = self.nodes.entry(witness.node).or_default();
        node.head = match (node.head, records.first()) {
            (Some(head), _) => Some(check_chain(head, records)?),
            (None, Some(first)) => {
                let before =
                    Head { length: first.sequence.saturating_sub(1), hash: first.previous };
                Some(check_chain(before, records)?)
            }
            (None, None) => None,
        };
        chain::check_ends_at(node.head, view)?;
        node.progress.check(view)?;
        node.evidence.check(view, records)?;
        node.budget.check(view, records)?;
        node.ruled.check(view, records)?;
        self.one_selection.check(view, records)?;
        check_never_empty(view)?;
        self.served.commit(witness.node, view);
        match witness.hash {
            Some(hash) => self.agreement.check(witness.node, view, hash),
            None => Ok(()),
        }
    }

    /// Checks an answer of a server. Errors: it equals no committed epoch, or is older than the
    /// server's last answer.
    pub fn check_answer(&mut self, observed: &Observed) -> Result<(), Violation> {
        self.served.check(observed)
    }

    /// Records that a node was restored from a snapshot, or started anew.
    ///
    /// Its audit chain and evidence are followed from its present state on. Its progress and its
    /// earlier answers still count.
    pub fn restored(&mut self, node: AgentId) {
        if let Some(known) = self.nodes.get_mut(&node) {
            let progress = core::mem::take(&mut known.progress);
            *known = Node { progress, ..Node::default() };
        }
    }
}
