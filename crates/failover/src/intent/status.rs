//! Compares an override record with the answer: it is effective, outranked or unmet.

use holdfast_types::spec::{Endpoint, Pool, Service};

use super::{Intent, IntentEffect};
use crate::decision::{Basis, Selection, Served};
use crate::pipeline::{pin_in_force, strongest_avoiding_intent};

/// Whether the answer follows a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IntentStatus<'a> {
    /// It does.
    Effective,
    /// It follows this record instead.
    Outranked(&'a Intent),
    /// It cannot, because of the health of the endpoints or the record's obstacle.
    Unmet,
}

impl Intent {
    /// Returns the status of this record among all records of a service.
    pub fn status<'a>(
        &self,
        all: &'a [Self],
        spec: &Service,
        answer: &Selection,
    ) -> IntentStatus<'a> {
        if self.is_followed(answer) {
            return IntentStatus::Effective;
        }
        let pin = pin_in_force(spec, all).map(|(pin, _)| pin).filter(|pin| *pin != self);
        let winner = pin.or_else(|| self.overriding_intent(all, spec, answer));
        winner.map_or(IntentStatus::Unmet, IntentStatus::Outranked)
    }

    fn selects(&self, served: &Served) -> bool {
        self.selector.covers(&served.pool, &served.endpoint)
    }

    /// Returns `true` if an answer is as the record asks.
    pub fn is_followed(&self, answer: &Selection) -> bool {
        let is_served = answer.served.iter().any(|served| self.selects(served));
        let is_active = answer.active.iter().all(|pool| self.selector.covers_pool(pool));
        match self.effect {
            IntentEffect::Avoid | IntentEffect::ForceDown => !is_served,
            IntentEffect::Pin | IntentEffect::Prefer => is_served && is_active,
            IntentEffect::Share(_) => is_served && answer.basis != Basis::AllDown,
            IntentEffect::ForceUp
            | IntentEffect::HoldAll
            | IntentEffect::HoldFailback
            | IntentEffect::Ttl(_) => true,
        }
    }

    /// Returns the record that explains why the answer does not follow this one.
    fn overriding_intent<'a>(
        &self,
        all: &'a [Self],
        spec: &Service,
        answer: &Selection,
    ) -> Option<&'a Self> {
        let served = answer.served.iter().find(|served| self.selects(served));
        match self.effect {
            IntentEffect::Avoid => {
                let served = served?;
                self.cancelling_intent(all, &served.pool, &served.endpoint).or_else(|| {
                    // A manual failover has two records, which share their fate.
                    let mut own = all.iter().filter(|other| other.owner == self.owner);
                    own.find(|it| it.is_failover_target())?.overriding_intent(all, spec, answer)
                })
            }
            IntentEffect::ForceDown => {
                let served = served?;
                all.iter().rfind(|it| it.effect == IntentEffect::ForceUp && it.selects(served))
            }
            _ => all.iter().filter(|other| other.obstacle.is_none()).rfind(|other| {
                let is_as_strong = other.precedence() >= self.precedence();
                match other.effect {
                    IntentEffect::Avoid | IntentEffect::ForceDown => {
                        self.is_target_drained_by(other, all, spec)
                    }
                    IntentEffect::Prefer | IntentEffect::Share(_) => {
                        is_as_strong && other.owner != self.owner && other.is_followed(answer)
                    }
                    _ => false,
                }
            }),
        }
    }

    /// Returns `true` if `other` helps to keep each pool that this record asks for below `min_up`.
    fn is_target_drained_by(&self, other: &Self, all: &[Self], spec: &Service) -> bool {
        let mut wanted = spec.pools.iter().filter(|pool| self.selector.covers_pool(&pool.name));
        let is_emptied = |pool: &Pool| {
            let is_left = |endpoint: &&Endpoint| {
                let mut forced =
                    all.iter().filter(|it| it.has_active_effect(IntentEffect::ForceDown));
                strongest_avoiding_intent(all, &pool.name, &endpoint.name).is_none()
                    && !forced.any(|it| it.selector.covers(&pool.name, &endpoint.name))
            };
            pool.endpoints.iter().filter(is_left).count() < usize::from(pool.min_up)
        };
        wanted.clone().all(is_emptied)
            && wanted.any(|pool| {
                pool.endpoints.iter().any(|it| other.selector.covers(&pool.name, &it.name))
            })
    }
}
