//! The lanes of a server: one for each group.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::answer::zone_of;
use holdfast_core::{DnsName, GroupId};
use tokio::sync::watch;

use super::{AnswersSource, Compile, Publisher, Shared};
use crate::dnssec::SigningContext;

#[derive(Debug)]
pub(super) struct Lanes {
    pub(super) global: Arc<Shared>,
    all: watch::Sender<BTreeMap<GroupId, Arc<Shared>>>,
}

impl Lanes {
    pub(super) fn new(signing: Option<SigningContext>, compile: Compile) -> Self {
        let global = Arc::new(Shared::new(GroupId(1), signing, compile));
        let all = watch::Sender::new([(global.group, Arc::clone(&global))].into());
        Self { global, all }
    }

    pub(super) fn pair(self: &Arc<Self>, shared: Arc<Shared>) -> (Publisher, AnswersSource) {
        let source = AnswersSource { lanes: Arc::clone(self), shared: Arc::clone(&shared) };
        (Publisher { lanes: Arc::clone(self), shared }, source)
    }
}

impl Publisher {
    /// The lane of a group, which is made if there is none.
    pub fn lane(&self, group: GroupId) -> (Self, AnswersSource) {
        let global = &self.lanes.global;
        let mut lane = Arc::new(Shared::new(group, global.signing.clone(), global.compile));
        self.lanes.all.send_modify(|all| {
            lane = Arc::clone(all.entry(group).or_insert_with(|| Arc::clone(&lane)));
        });
        self.lanes.pair(lane)
    }

    /// Forgets the lane of a region group.
    pub fn drop_lane(&self, group: GroupId) {
        if group != self.lanes.global.group {
            self.lanes.all.send_if_modified(|all| all.remove(&group).is_some());
        }
    }
}

impl AnswersSource {
    /// The group of this lane.
    pub fn group(&self) -> GroupId {
        self.shared.group
    }

    /// The lane of a group, if there is one.
    pub fn of_group(&self, group: GroupId) -> Option<Self> {
        let lane = self.lanes.all.borrow().get(&group).cloned()?;
        Some(self.lanes.pair(lane).1)
    }

    /// The lane that answers a name.
    pub fn for_name(&self, name: &DnsName) -> Self {
        let depth = |lane: &&Arc<Shared>| {
            let current = lane.current.load_full()?;
            zone_of(&current.answers, name).map(|zone| zone.zone.name.wire_len())
        };
        let all = self.lanes.all.borrow().clone();
        let lane = all.values().rev().max_by_key(depth).unwrap_or(&self.lanes.global);
        self.lanes.pair(Arc::clone(lane)).1
    }
}
