//! `PatchZone`: replaces a zone as `ApplyZone` does, from the stored zone and a list of
//! differences.

use alloc::borrow::Cow;

use holdfast_types::zone::patch::ZonePatch;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::pipeline::ApplyContext;

impl State {
    pub(crate) fn patch_zone(
        &mut self,
        work: &mut ApplyContext<'_>,
        patch: &ZonePatch,
        if_revision: Option<u64>,
    ) -> Result<Reply, Rejection> {
        let stored = self.data.zones.get(&patch.head.name);
        let stored = stored.filter(|stored| stored.revision == patch.since);
        let Some(zone) = stored.and_then(|stored| patch.applied_to(&stored.zone)) else {
            return Err(Rejection::Superseded(alloc::format!(
                "zone {} is not stored at revision {}",
                patch.head.name,
                patch.since
            )));
        };
        self.apply_zone(work, Cow::Owned(zone), if_revision)
    }
}
