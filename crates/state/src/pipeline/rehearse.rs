//! Executes declarations on a private copy of the state, to validate a batch as a whole.

use holdfast_ops::resource::{Resource, ResourceKind};

use super::{ApplyContext, State};
use crate::Snapshot;
use crate::log::command::{Entry, Rejection, Reply};
use crate::regions::inherited_config::Descent;
use crate::store::index::{Index, complete_forked_index};

/// A copy of a state that shares its services, zones and history with the original.
#[derive(Debug)]
pub struct StateFork {
    data: Snapshot,
    index: Index,
}

impl StateFork {
    /// Indexes resources, overrides and alerts. The result is fit only for [`State::dry_run_entry`].
    pub fn into_state(self) -> State {
        let empty = State::new(self.data.group);
        let (data, index) = complete_forked_index(self.data, self.index);
        State { data, index, ..empty }
    }
}

impl State {
    /// Does the part of copying that needs the replica's lock, and leaves the state as it was.
    pub fn fork(&mut self) -> StateFork {
        // These queues are long, and only serve to expire replies.
        let reply_order = core::mem::take(self.data.unindexed().reply_order);
        let update_order = core::mem::take(self.data.unindexed().update_order);
        let data = self.snapshot().clone();
        *self.data.unindexed().reply_order = reply_order;
        *self.data.unindexed().update_order = update_order;
        StateFork { data, index: self.index.fork() }
    }

    /// Executes an entry as if it were approved, and returns whether it changed anything.
    ///
    /// Monitoring and the audit chain are skipped, so never call this on a replica.
    pub fn dry_run_entry(&mut self, entry: &Entry) -> Result<bool, Rejection> {
        let mut work = self.begin_dry_run(entry);
        self.authorize(&mut work)?;
        // A repeated request gets its first result, and is not executed again.
        if let Some(first) = self.replay(entry) {
            return match first.result {
                Err(reused @ Rejection::RequestIdReused(_)) => Err(reused),
                _ => Ok(false),
            };
        }
        let reply = self.execute_authorized(&mut work);
        self.evaluate_touched(&mut work);
        // No monitoring stage empties this set, and every later entry would count it again.
        for id in core::mem::take(&mut self.unchecked.services) {
            self.count_endpoints(&id);
        }
        Ok(!matches!(reply?, Reply::Stored { changed: false, .. }))
    }

    /// Adds a resource that a region group's copy would inherit, unless it grants permissions.
    pub fn inherit_resource_for_dry_run(&mut self, entry: &Entry, resource: &Resource) {
        let kind = resource.spec.kind();
        let grants = matches!(kind, ResourceKind::Role | ResourceKind::Binding);
        if self.data.inheritance.is_some() && Descent::of(kind) != Descent::Own && !grants {
            let mut work = self.begin_dry_run(entry);
            // Only the global group authorizes this, so the caller must not learn the result.
            let _ = self.apply_resource(&mut work, resource, None);
        }
    }

    fn begin_dry_run<'a>(&mut self, entry: &'a Entry) -> ApplyContext<'a> {
        let index = self.data.index + 1;
        let data = self.data.unindexed();
        *data.index = index;
        *data.at = entry.at.max(*data.at);
        let mut work = ApplyContext { is_rehearsal: true, ..ApplyContext::new(index, entry) };
        self.expire(&mut work);
        work
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::id::{GroupId, RequestId};
    use holdfast_types::spec::fixtures::{service, zone};
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::log::command::{Actor, Command};

    fn declare(id: &str, host: &str) -> Command {
        let mut service = service();
        service.id = id.parse().expect("an id");
        service.dns.name = zone().name.child(host).expect("a name");
        Command::ApplyService { service, if_revision: None }
    }

    #[test]
    fn a_fork_from_any_point_accepts_and_refuses_what_the_replica_does() {
        let delete =
            |id: &str| Command::DeleteService { id: id.parse().expect("an id"), if_revision: None };
        let steps = [
            (Command::RaiseLogicVersion { version: State::LOGIC_VERSION }, true),
            (declare("a", "one"), false),
            (Command::ApplyZone { zone: zone(), if_revision: None }, true),
            (declare("a", "one"), true),
            (declare("b", "one"), false),
            (declare("a", "two"), true),
            (declare("b", "one"), true),
            (delete("a"), true),
            (Command::DeleteZone { name: zone().name }, false),
            (delete("b"), true),
            (Command::DeleteZone { name: zone().name }, true),
        ];
        let mut state = State::new(GroupId(1));
        let mut forks = alloc::vec::Vec::<State>::new();
        for (index, (command, is_accepted)) in (1_u64..).zip(steps) {
            let request_id = Some(RequestId(index.into()));
            let entry = Entry {
                at: Timestamp(index),
                actor: Actor::system(),
                request_id,
                command,
                digest: None,
            };
            assert_eq!(state.apply(index, &entry).outcome.result.is_ok(), is_accepted, "{index}");
            let hash = state.hash();
            for fork in &mut forks {
                assert_eq!(fork.dry_run_entry(&entry).is_ok(), is_accepted, "{index}");
                assert!(fork.unchecked.services.is_empty(), "{index} leaves work for the next");
            }
            let fork = state.fork().into_state();
            assert_eq!(fork.index.names.nodes_beside(&state.index.names), 0);
            assert_eq!(state.hash(), hash);
            forks.push(fork);
        }
    }
}
