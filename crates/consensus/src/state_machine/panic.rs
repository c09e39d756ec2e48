//! Turns a panic of the state machine into an error, so that it cannot end the process.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use holdfast_types::GroupId;

/// The work in which a panic is caught.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Apply,
    View,
    Restore,
}

/// A caught panic.
#[derive(Debug)]
pub(crate) struct Panic {
    stage: Stage,
    /// The index of the entry, view or snapshot.
    pub(crate) index: u64,
    /// The entry's command, if it is known.
    pub(super) command: Option<&'static str>,
    message: String,
}

/// Runs `work`. After an error, the caller must discard everything that `work` could change.
pub(crate) fn contain<T>(stage: Stage, index: u64, work: impl FnOnce() -> T) -> Result<T, Panic> {
    let work = || {
        let done = work();
        #[cfg(test)]
        crate::testing::failpoint(stage, index);
        done
    };
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or_else(|| payload.downcast_ref::<&str>().copied());
        // A failed assertion may print a whole state. The log has the full text.
        let line = message.and_then(|text| text.lines().next()).unwrap_or("no message");
        Panic { stage, index, command: None, message: format!("{line:.200}") }
    })
}

impl Panic {
    /// Adds this panic to the group's metrics.
    pub(crate) fn count(&self, group: GroupId) {
        let stage = match self.stage {
            Stage::Apply => "apply",
            Stage::View => "view",
            Stage::Restore => "restore",
        };
        crate::metrics::panicked(&group.to_string(), stage);
    }
}

impl fmt::Display for Panic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { stage, index, command, message } = self;
        let work = match stage {
            Stage::Apply => "applying the entry",
            Stage::View => "building the view",
            Stage::Restore => "restoring the snapshot",
        };
        let command = command.map(|command| format!(" ({command})")).unwrap_or_default();
        write!(
            f,
            "the state machine panicked while {work} at index {index}{command}: {message}; this is a bug in \
             Holdfast and needs a fixed version; see docs/runbooks/group-panicked.md"
        )
    }
}
