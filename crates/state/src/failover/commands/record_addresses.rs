//! `RecordAddresses`: stores what an agent resolved the host names of endpoints to.

use holdfast_failover::host_names::HostLookup;
use holdfast_types::id::AgentId;

use crate::State;
use crate::log::command::Reply;
use crate::pipeline::{ApplyContext, Touch};

impl State {
    /// Lookups of names that are no longer declared, or whose zone is moving, are ignored.
    pub(crate) fn record_addresses(
        &mut self,
        work: &mut ApplyContext<'_>,
        agent: AgentId,
        lookups: &[HostLookup],
    ) -> Reply {
        for HostLookup { service: id, name, addresses } in lookups {
            let Some(service) = self.data.services.get(id) else { continue };
            if self.is_frozen(id) || service.spec.host_names().all(|declared| declared != name) {
                continue;
            }
            let Some(next) = service.hosts.after(agent, name, addresses) else { continue };
            if service.hosts.0.get(name).is_none_or(|known| known.addresses != next.addresses) {
                let answered = service.spec.dns.name.clone();
                self.touch_zone(&answered, work.index);
                work.touch(id, Touch::Resolved);
            }
            self.change_service(id, |service, _| service.hosts.0.insert(name.clone(), next));
            self.published.mark(id);
        }
        Reply::Done
    }
}
