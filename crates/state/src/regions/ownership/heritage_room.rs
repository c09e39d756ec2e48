//! Keeps what region groups inherit small enough for one log entry.
//!
//! A region group that cannot inherit takes no change and renews no lease. So the global group
//! refuses the declaration that would cause this. Each kind has its own room, so that silences
//! cannot crowd out a binding.

use alloc::format;

use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_types::id::ResourceName;
use holdfast_types::stored;

use crate::State;
use crate::log::command::Rejection;
use crate::regions::inherited_config::Descent;

/// Most bytes of one inherited kind. All these kinds together fit into an entry of 16 MiB.
const MOST_BYTES: usize = 1 << 20;

impl State {
    /// Checks that region groups can still inherit once this resource is declared.
    pub(crate) fn check_inheritable(&self, resource: &Resource) -> Result<(), Rejection> {
        let key = resource.key();
        if self.data.ownership.groups.is_empty() || Descent::of(key.kind) == Descent::Own {
            return Ok(());
        }
        let size = |spec: &ResourceSpec| self.bytes_of(&key.name, spec);
        let old = self.data.resources.get(&key).map_or(0, |state| size(&state.spec));
        match size(&resource.spec).saturating_sub(old) {
            0 => Ok(()),
            more => self.check_room_of(key.kind, more),
        }
    }

    /// Checks that a new region group can inherit what is declared.
    pub(super) fn check_heritage_fits(&self) -> Result<(), Rejection> {
        let mut kinds = ResourceKind::ALL.iter().filter(|kind| Descent::of(**kind) != Descent::Own);
        kinds.try_for_each(|kind| self.check_room_of(*kind, 0))
    }

    fn check_room_of(&self, kind: ResourceKind, more: usize) -> Result<(), Rejection> {
        let all = kind.among(&self.data.resources);
        let used: usize = all.map(|(key, state)| self.bytes_of(&key.name, &state.spec)).sum();
        if used + more <= MOST_BYTES {
            return Ok(());
        }
        let what = format!("bytes of the {} that region groups inherit", kind.plural());
        Err(Rejection::LimitReached { what, limit: MOST_BYTES as u64 })
    }

    fn bytes_of(&self, name: &ResourceName, spec: &ResourceSpec) -> usize {
        stored::encode(&(name, spec), self.data.logic_version).bytes.len()
    }
}
