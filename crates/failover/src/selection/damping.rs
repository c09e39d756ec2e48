//! Damping: keeps a flapping endpoint out of the answer until it has been up for its hold-down.
//!
//! It keeps at most half of the healthy endpoints out, so that it cannot overload the rest.

use holdfast_types::spec::{AddressFamily, Endpoint, Policy, Pool};
use holdfast_types::time::Timestamp;

use super::selector::Selector;
use super::{Admission, Automatic};

impl Selector<'_> {
    /// Returns the time until which damping keeps an endpoint out of the answer, if it does.
    pub(super) fn damped_until(
        &self,
        pool: &Pool,
        endpoint: &Endpoint,
        automatic: &Automatic,
    ) -> Option<Timestamp> {
        let until = self.hold_down_end(endpoint)?;
        let is_needed =
            self.inputs.guide.bounds_damping && self.damps_too_many(pool, endpoint, automatic);
        (!is_needed).then_some(until)
    }

    /// Returns the end of a flapping endpoint's hold-down, unless it has passed.
    fn hold_down_end(&self, endpoint: &Endpoint) -> Option<Timestamp> {
        let hold_down = self.inputs.spec.failover.hold_down;
        let at = self.inputs.brakes.at;
        let footing = self.footing(&endpoint.name);
        let settled = footing.up_since.unwrap_or(at) + hold_down;
        let departures = self.inputs.departures.and_then(|all| all.get(&endpoint.name));
        let flaps = footing.flapping || departures.is_some_and(|it| it.flaps(hold_down));
        (flaps && at < settled).then_some(settled)
    }

    /// Returns `true` if damping keeps more than half of a pool's healthy endpoints out.
    ///
    /// Where all pools serve, a pool of one endpoint is counted together with the others, or it
    /// could never be damped. Only endpoints with the address families of this one count.
    fn damps_too_many(&self, pool: &Pool, endpoint: &Endpoint, automatic: &Automatic) -> bool {
        let spec = self.inputs.spec;
        let counts_all = spec.policy != Policy::Failover && pool.endpoints.len() == 1;
        let pools = spec.pools.iter().filter(|other| counts_all || other.name == pool.name);
        let endpoints = pools.flat_map(|pool| &pool.endpoints).filter(|other| {
            let mut families = AddressFamily::ALL.into_iter();
            families.all(|it| !self.has(&endpoint.address, it) || self.has(&other.address, it))
        });
        let healthy = endpoints.filter(|one| self.given_footing(&one.name).can_serve());
        let damped = healthy.clone().filter(|one| {
            automatic.admission.get(&one.name) == Some(&Admission::Out)
                && self.hold_down_end(one).is_some()
        });
        damped.count() * 2 > healthy.count()
    }
}
