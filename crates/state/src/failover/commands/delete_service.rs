//! `DeleteService`: deletes a service with its overrides; refused while a resource refers to it.

use alloc::vec::Vec;

use holdfast_failover::pauses::PausedPart;
use holdfast_failover::ttl::calm_ttl;
use holdfast_types::id::{OverrideId, ServiceId};

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::resources::revision::{Declaration, DeclarationKey};
use crate::validate::check_revision;

impl State {
    pub(crate) fn delete_service(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        if_revision: Option<u64>,
    ) -> Result<Reply, Rejection> {
        let state = self.service(id)?;
        check_revision(id, if_revision, state.revision)?;
        let key = DeclarationKey::Service(id.clone());
        self.check_unused(&key)?;
        let (spec, revision) = (state.declared(), state.revision);
        let orders: Vec<OverrideId> = self.orders_of(id).map(|order| order.id).collect();
        for order in orders {
            self.end_override(work, order, "the service was deleted", true);
        }
        let part = PausedPart::Service(id.clone());
        self.end_part_pause(work, &part, "the service was deleted", true);
        let former = calm_ttl(&spec.dns, self.data.settings.ttl_floor);
        self.keep_former_ttl(&spec.dns.name, former);
        self.touch_zone(&spec.dns.name, work.index);
        self.retire_writer(work, id, &spec.dns.name);
        self.remove_service(id);
        self.remove_from_evacuations(id);
        self.data.unindexed().headroom.remove(id);
        self.data.unindexed().offline.services.remove(id);
        work.emit(Some(id), Event::ServiceDeleted);
        self.settle_authorization(work, id);
        let before = Some((revision, Declaration::Service(spec)));
        self.record_revision(work, &key, before);
        Ok(Reply::Done)
    }
}
