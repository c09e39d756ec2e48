//! Replaces the state that a panic left half changed, so that offline overrides have a sound one.
//!
//! The state is rebuilt from the stored snapshot and the log, as at a start. Keeping a copy to fall
//! back on would instead cost time on every entry.
//!
//! Invariant: the state stays locked from the panic until it is replaced.

use std::io::{Error, Result};

use holdfast_state::{Command, OpinionLog, State};
use openraft::EntryPayload;

use super::{Machine, Panic, Stage, StateMachine, contain, take_membership};
use crate::log_store::{READ_BYTES, WeakLog};
use crate::rt;
use crate::types::{LogId, RaftEntry};

/// Applies a committed entry to a state without side effects. `None` if this program does not
/// understand the entry.
pub(crate) fn replay(state: &mut State, entry: &RaftEntry) -> Option<()> {
    let index = entry.log_id.index;
    match &entry.payload {
        EntryPayload::Blank => {}
        EntryPayload::Membership(members) => take_membership(state, index, members),
        EntryPayload::Normal(blob) => {
            let entry = holdfast_wire::entry::decode(&blob.0).ok()?;
            if let Command::RaiseLogicVersion { version } = entry.command
                && version > State::LOGIC_VERSION
            {
                return None;
            }
            rt::at_length(|| state.apply(index, &entry));
        }
    }
    Some(())
}

impl StateMachine {
    /// Halts the group permanently, and returns the error for Raft.
    pub(super) fn halt_after(&self, panic: &Panic) -> Error {
        panic.count(self.0.group);
        self.halt(panic.to_string());
        Error::other(panic.to_string())
    }

    /// Halts, and returns to the newest state before the panic whose view can be built.
    ///
    /// If that fails, the state is empty, as on an agent that cannot read its log.
    pub(super) fn roll_back(&self, machine: &mut Machine, panic: &Panic) -> Error {
        let error = self.halt_after(panic);
        machine.rolled_back = true;
        rt::at_length(|| {
            (machine.state, machine.applied) = (State::new(self.0.group), None);
            let rebuilt = contain(Stage::Restore, panic.index, || self.rebuild(panic.index));
            match rebuilt.unwrap_or_else(|again| Err(Error::other(again.to_string()))) {
                Ok(rebuilt) => (machine.state, machine.applied) = rebuilt,
                Err(error) => tracing::error!(
                    %error,
                    "the state before the panic cannot be rebuilt, so this agent accepts no new offline \
                     override; restart it to try again"
                ),
            }
            machine.opinions = OpinionLog::new(machine.state.snapshot());
        });
        error
    }

    /// Replays the entries before `end`, or fewer if the view of one of them panics.
    pub(super) fn rebuild(&self, end: u64) -> Result<(State, Option<LogId>)> {
        let log = self.0.log.get().and_then(WeakLog::upgrade);
        let log = log.ok_or_else(|| Error::other("the Raft log is closed"))?;
        let (mut state, mut applied) = (State::new(self.0.group), None);
        if let Some((meta, body)) = self.0.snapshots.load()? {
            state = State::restore(holdfast_wire::snapshot::decode(&body).map_err(Error::other)?);
            applied = meta.last_log_id;
        }
        let published = self.applied_index();
        let mut entries = Vec::new().into_iter();
        for index in applied.map_or(0, |id| id.index + 1)..end {
            if entries.len() == 0 {
                entries = log.entries(index, end, READ_BYTES)?.into_iter();
            }
            let entry = entries.next().filter(|entry| entry.log_id.index == index);
            let entry =
                entry.inspect(|entry| self.stop_monitoring_if_agreed(&mut state, entry.log_id));
            let replayed = entry.and_then(|it| replay(&mut state, &it).map(|()| it.log_id));
            let missing =
                || Error::other(format!("entry {index} cannot be read from the Raft log"));
            applied = Some(replayed.ok_or_else(missing)?);
            // A view is built once per batch, so any unpublished entry may be the cause.
            let publish = || (state.view(), state.next_deadline());
            if index > published && contain(Stage::View, index, publish).is_err() {
                drop(state);
                return self.rebuild(index);
            }
        }
        state.view();
        Ok((state, applied))
    }
}
