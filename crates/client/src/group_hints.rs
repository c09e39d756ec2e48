//! What responses have said about the region groups.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// What the answers to one command have said of the groups.
#[derive(Debug, Default)]
pub struct GroupHints {
    /// The region group that answered.
    pub group: OnceLock<String>,
    /// The region groups, if there are any and the command named no group.
    pub others: OnceLock<Vec<String>>,
    /// Set if the cluster has region groups.
    pub several: OnceLock<()>,
    /// Whether the command leaves out region groups, and has not said so yet.
    pub owes_warning: AtomicBool,
    /// The drift that a change caused in the group that answered.
    pub drift: OnceLock<holdfast_wire::pb::v1::Drift>,
}

impl GroupHints {
    /// The region groups that nobody has asked, as a list.
    pub fn unasked(&self) -> Option<String> {
        self.others.get().filter(|_| self.group.get().is_none()).map(|all| all.join(", "))
    }

    /// Returns, once, the warning that a command leaves out the region groups.
    ///
    /// It is due at the first answer: the command may prompt, fail or never end.
    pub fn left_out(&self) -> Option<String> {
        let others = self.unasked().filter(|_| self.owes_warning.swap(false, Ordering::Relaxed))?;
        Some(format!(
            "! this covers only the global group; for a region group ({others}), add --in GROUP"
        ))
    }
}
