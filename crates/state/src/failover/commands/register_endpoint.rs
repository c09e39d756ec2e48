//! `RegisterEndpoint`: adds an endpoint to a pool, or replaces the one of that name.

use alloc::format;
use alloc::string::ToString;

use holdfast_types::id::{PoolName, ServiceId};
use holdfast_types::spec::Endpoint;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl State {
    pub(crate) fn register_endpoint(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        pool: &PoolName,
        endpoint: &Endpoint,
    ) -> Result<Reply, Rejection> {
        let state = self.service(id)?;
        let actor = &work.entry.actor;
        let registrant = self.registrant(actor, id);
        let owner = self.owner_of_unleased_endpoint(actor, state, &endpoint.name);
        let is_own = owner.is_some() && state.leased.get(&endpoint.name) == owner.as_ref();
        if !is_own {
            self.check_unleased(state, &endpoint.name)?;
        }
        let mut spec = state.spec.as_ref().clone();
        if let Some((present, _)) = spec.endpoint(&endpoint.name) {
            if present.name != *pool {
                return Err(Rejection::NameInUse {
                    name: format!("endpoint {}", endpoint.name),
                    owner: format!("pool {}", present.name),
                    next_step:
                        "choose another name, or first `holdfast endpoint deregister` it from there"
                            .to_string(),
                });
            }
            if state.has_registered(pool, endpoint, owner.as_ref().filter(|_| is_own)) {
                return Ok(Reply::Stored { revision: state.revision, changed: false });
            }
        }
        registrant.check_owns_endpoint(state, &endpoint.name)?;
        self.check_pool_admission(actor, &state.spec, &[(pool, endpoint)])?;
        spec.check_takes_registrations().map_err(Rejection::InvalidSpec)?;
        let Some(target) = spec.pools.iter_mut().find(|candidate| candidate.name == *pool) else {
            return Err(not_found("pool", format!("{pool} of service {id}")));
        };
        match target.endpoints.iter_mut().find(|known| known.name == endpoint.name) {
            Some(known) => *known = endpoint.clone(),
            None => target.endpoints.push(endpoint.clone()),
        }
        spec.validate_under(self.data.logic_version).map_err(Rejection::InvalidSpec)?;
        self.check_service_names(&spec)?;
        self.ask_rules_of_endpoints(&spec)?;
        self.check_service_quotas(&[&spec])?;
        work.emit(Some(id), registered(endpoint));
        if owner.is_none() {
            self.follow_endpoints(&spec, &[], core::slice::from_ref(&endpoint.name));
        }
        self.store_service(work, spec);
        self.change_service(id, |service, _| match owner {
            Some(owner) => service.leased.insert(endpoint.name.clone(), owner),
            None => service.leased.remove(&endpoint.name),
        });
        Ok(Reply::Stored { revision: work.index, changed: true })
    }
}

/// Returns the event for a registered endpoint.
pub(crate) fn registered(Endpoint { name, address, port, .. }: &Endpoint) -> Event {
    let address = format!("{address} port {port}");
    Event::EndpointRegistered { endpoint: name.clone(), address }
}
