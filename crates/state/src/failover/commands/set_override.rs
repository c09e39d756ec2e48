//! `SetOverride`: places an order on a service for a limited time, with its owner and reason.

use alloc::format;
use core::time::Duration;

use holdfast_failover::intent::Intent;
use holdfast_failover::overrides::{Order, Override, Scope};
use holdfast_failover::pipeline::strongest_avoiding_intent;
use holdfast_failover::ttl::{calm_ttl, short_ttl};
use holdfast_types::id::{OverrideId, ResourceName, ServiceId};
use holdfast_types::spec::Service;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::check_safety::overridden;
use crate::recovery::safety::Shift;
use crate::validate::{check_order, not_found};

/// Most overrides in force in a group.
pub(crate) const MAX_OVERRIDES: usize = 10_000;

impl State {
    pub(crate) fn set_override(
        &mut self,
        work: &mut ApplyContext<'_>,
        service: &ServiceId,
        order: (&Order, bool),
        overriding: &[ResourceName],
        (reason, ticket): (&str, &str),
        lasting: Duration,
    ) -> Result<Reply, Rejection> {
        let entry = work.entry;
        let reply = self.place_order(
            work,
            service,
            order,
            overriding,
            (&entry.actor.name, reason, ticket),
            lasting,
        )?;
        self.note_ordered(service);
        Ok(reply)
    }

    /// Places an order in the name of this owner.
    pub(crate) fn place_order(
        &mut self,
        work: &mut ApplyContext<'_>,
        service: &ServiceId,
        (order, failover): (&Order, bool),
        overriding: &[ResourceName],
        (owner, reason, ticket): (&str, &str, &str),
        lasting: Duration,
    ) -> Result<Reply, Rejection> {
        self.check_service_unfrozen(service)?;
        let spec = &self.service(service)?.spec;
        check_scope(spec, order)?;
        self.check_writer_override(service, order)?;
        check_ttl(spec, self.data.settings.ttl_floor, order)?;
        check_order(reason, ticket, lasting)?;
        self.check_override_limit()?;
        let id = OverrideId(self.entry_number());
        let expires_at = self.data.at + lasting;
        let order = Override {
            id,
            service: service.clone(),
            order: order.clone(),
            actor: owner.into(),
            reason: reason.into(),
            set_at: self.data.at,
            expires_at,
            ticket: ticket.into(),
            failover,
            target: None,
        };
        self.store_override(work, order, overriding)?;
        // An older client fails over by drains alone, which replaces the target of the last failover.
        let replaced = self.orders_of(service).find(|it| failover && it.target.is_some()).cloned();
        if let Some(replaced) = replaced {
            self.put_order(Override { target: None, ..replaced });
        }
        Ok(Reply::Ordered { id, expires_at })
    }

    pub(crate) fn check_override_limit(&self) -> Result<(), Rejection> {
        if self.data.overrides.len() < MAX_OVERRIDES {
            return Ok(());
        }
        Err(Rejection::LimitReached { what: "overrides".into(), limit: MAX_OVERRIDES as u64 })
    }

    /// Stores a valid override under the number of this entry. Errors: a safety rule refuses it.
    pub(crate) fn store_override(
        &mut self,
        work: &mut ApplyContext<'_>,
        mut stored: Override,
        overriding: &[ResourceName],
    ) -> Result<(), Rejection> {
        stored.id = OverrideId(self.entry_number());
        let service = &stored.service;
        let spec = &self.service(service)?.spec;
        let records = Intent::from_override(&stored, spec);
        let avoided = spec.endpoints().filter(|(pool, it)| {
            strongest_avoiding_intent(&records, &pool.name, &it.name).is_some()
        });
        let avoided = avoided.map(|(_, endpoint)| endpoint.name.clone()).collect();
        // A manual failover avoids more than its order says.
        let shift = if stored.target.is_some() {
            Shift::Drain(&avoided)
        } else {
            Shift::Order(&stored.order)
        };
        for refusal in self.ask_rules(service, shift, overriding)? {
            work.emit(Some(service), overridden(refusal));
        }
        work.emit(Some(service), Event::OverrideSet(stored.clone()));
        work.touch(service, Touch::Ordered);
        self.put_order(stored);
        Ok(())
    }
}

/// Checks that an ordered TTL is within the limits of the declaration and the group.
fn check_ttl(spec: &Service, floor: Duration, order: &Order) -> Result<(), Rejection> {
    let Order::LowerTtl(to) = order else { return Ok(()) };
    let (least, declared) = (short_ttl(&spec.dns, floor), calm_ttl(&spec.dns, floor));
    if (least..declared).contains(to) {
        return Ok(());
    }
    Err(Rejection::InvalidOrder(if least < declared {
        format!(
            "a TTL of {to:?} is not possible for service {}: at least {least:?} (dns.ttl_min, and ttl_floor of the group's settings), less than {declared:?} (dns.ttl)",
            spec.id
        )
    } else {
        format!(
            "the TTL of service {} is {declared:?}, which is the least that it may have (dns.ttl_min, and ttl_floor of the group's settings)",
            spec.id
        )
    }))
}

pub(crate) fn check_scope(spec: &Service, order: &Order) -> Result<(), Rejection> {
    let has_pool =
        |name: &holdfast_types::id::PoolName| spec.pools.iter().any(|pool| pool.name == *name);
    match order {
        Order::Pin(pool)
        | Order::ForceUp(Scope::Pool(pool))
        | Order::ForceDown(Scope::Pool(pool))
        | Order::Drain(Scope::Pool(pool)) => {
            if has_pool(pool) {
                Ok(())
            } else {
                Err(not_found("pool", format!("{pool} of service {}", spec.id)))
            }
        }
        Order::LowerTtl(_) => Ok(()),
        Order::ForceUp(Scope::Endpoint(name))
        | Order::ForceDown(Scope::Endpoint(name))
        | Order::Drain(Scope::Endpoint(name)) => match spec.endpoint(name) {
            Some(_) => Ok(()),
            None => Err(not_found("endpoint", format!("{name} of service {}", spec.id))),
        },
    }
}
