//! Estimates how long the group's limits would hold the changes that the loss of a site needs.

use core::time::Duration;

use holdfast_types::spec::{Endpoint, Mode, Pool, Service, Settings};

use crate::removals::{MIN_PANIC_ENDPOINTS, is_panic};

/// What the loss of one site would need. The estimate assumes unused budgets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SiteLoss {
    /// Services that would fail over.
    pub failovers: usize,
    /// Endpoints that would leave the answers of services whose pools all serve.
    pub removals: usize,
    /// Endpoints that would be down.
    pub down: usize,
    /// Endpoints of all services.
    pub endpoints: usize,
}

impl SiteLoss {
    /// Adds a service with the pool that serves alone, if one does.
    pub fn add(
        &mut self,
        spec: &Service,
        active: Option<&Pool>,
        is_lost: impl Fn(&Pool, &Endpoint) -> bool,
    ) {
        let all = spec.endpoints().count();
        let lost = spec.endpoints().filter(|(pool, one)| is_lost(pool, one)).count();
        self.endpoints += all;
        if spec.failover.mode != Mode::Observe {
            self.down += lost;
        }
        if spec.failover.mode != Mode::Enforce || lost == all {
            return;
        }
        match active {
            Some(pool) => {
                self.failovers += usize::from(pool.endpoints.iter().all(|one| is_lost(pool, one)))
            }
            None => self.removals += lost,
        }
    }

    /// Returns how long the last change would wait for `max_moves` or `max_removed_percent`.
    pub fn wait(&self, settings: &Settings) -> Duration {
        let windows = |changes: usize, budget: usize| changes.saturating_sub(1) / budget.max(1);
        let for_moves = settings.max_moves.map(|max| windows(self.failovers, max as usize));
        let removable =
            settings.max_removed_percent.map(|it| self.endpoints * usize::from(it) / 100);
        let for_removals = removable.map(|max| windows(self.removals, max));
        let longest = for_moves.max(for_removals).filter(|_| !settings.exempt_outages).unwrap_or(0);
        settings.window * u32::try_from(longest).unwrap_or(u32::MAX)
    }

    /// Returns `true` if `panic_percent` would keep dead endpoints in answers indefinitely.
    pub fn exceeds_panic_threshold(&self, settings: &Settings) -> bool {
        !settings.exempt_outages
            && self.removals > 0
            && self.endpoints >= MIN_PANIC_ENDPOINTS
            && is_panic(settings, self.down, self.endpoints)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_holds_a_large_site_unless_outages_are_exempt() {
        let limits = Settings {
            max_moves: Some(50),
            max_removed_percent: Some(50),
            panic_percent: Some(70),
            ..Settings::default()
        };
        let exempt = Settings { exempt_outages: true, ..limits.clone() };
        for (failovers, removals, minutes, panics) in
            [(50, 0, 0, false), (160, 0, 3, false), (0, 120, 1, false), (0, 150, 1, true)]
        {
            let loss = SiteLoss { failovers, removals, down: failovers + removals, endpoints: 200 };
            assert_eq!(loss.wait(&limits).as_secs(), minutes * 60, "{loss:?}");
            assert_eq!(loss.exceeds_panic_threshold(&limits), panics, "{loss:?}");
            assert!(
                loss.wait(&exempt).is_zero() && !loss.exceeds_panic_threshold(&exempt),
                "{loss:?}"
            );
        }
    }
}
