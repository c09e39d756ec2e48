//! Faults under which a server keeps running, and what a database check finds then.

use holdfast_failover::sample::FailureKind;
use rand::RngExt as _;

use super::Database;

/// A fault of a running server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Impairment {
    /// Checks cannot log in, but the hook and connected clients work.
    NoSlots,
    /// It stores nothing, and checks see that.
    FullDisk,
    /// It stores nothing, and checks see that only on a primary.
    SlowDisk,
    /// It cannot replicate.
    CutLink,
}

impl Database {
    /// Begins and ends impairments. Plans cannot detach a standby, so their databases have none.
    pub(super) fn change_impairments(&mut self) {
        use Impairment::{CutLink, FullDisk, NoSlots, SlowDisk};
        let has_faults = self.has_faults() && !self.setup.has_plans;
        for place in 0..self.servers.len() {
            match self.servers[place].impairment {
                Some((_, until)) if !has_faults || until <= self.now => {
                    self.servers[place].impairment = None;
                    self.note("server repaired", place);
                }
                None if has_faults && self.dice.random_ratio(1, 300) => {
                    let impairment = self.pick(&[NoSlots, FullDisk, SlowDisk, CutLink]);
                    let longest = self.pick(&[5000, 15_000, 70_000]);
                    self.servers[place].impairment = Some((impairment, self.within(longest)));
                    self.note(&format!("server {impairment:?}").to_lowercase(), place);
                }
                _ => {}
            }
        }
    }

    fn impairment(&self, place: usize) -> Option<Impairment> {
        self.servers[place].impairment.map(|(impairment, _)| impairment)
    }

    pub(super) fn can_store(&self, place: usize) -> bool {
        !matches!(self.impairment(place), Some(Impairment::FullDisk | Impairment::SlowDisk))
    }

    pub(super) fn can_replicate(&self, primary: usize, standby: usize) -> bool {
        let is_cut = |place| self.impairment(place) == Some(Impairment::CutLink);
        self.can_store(standby) && !is_cut(primary) && !is_cut(standby)
    }

    /// Returns the failure that a server reports to a check that reaches it.
    pub fn reported_failure(&self, place: usize) -> Option<FailureKind> {
        let server = self.servers.get(place).filter(|_| !self.setup.has_plans)?;
        match self.impairment(place) {
            Some(Impairment::NoSlots) => Some(FailureKind::Overloaded),
            Some(Impairment::FullDisk) => Some(FailureKind::Unwritable),
            Some(Impairment::SlowDisk) if server.is_primary => Some(FailureKind::Unwritable),
            _ if self.accepts_writes(place) && !self.can_commit(place) => {
                Some(FailureKind::AwaitsStandby)
            }
            _ => None,
        }
    }
}
