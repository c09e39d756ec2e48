//! Explains a decision step by step, from its result alone, as `explain` prints it.

use alloc::vec::Vec;

use super::DraftDecision;
use super::selector::{EndpointCounts, HealthView, Selector};
use crate::decision::{Basis, Step};

impl Selector<'_> {
    pub(super) fn explanation(&self, draft: &DraftDecision) -> Vec<Step> {
        let mut steps = Vec::new();
        if let Some((pool, order)) = self.pin {
            steps.push(Step::Pinned { pool: pool.name.clone(), order });
        }
        for pool in &self.pools {
            let EndpointCounts { up, unknown, out, .. } =
                self.counts(pool, &draft.automatic, HealthView::WithOverrides);
            let standing = self.pool_health(pool, &draft.automatic, HealthView::WithOverrides);
            steps.push(Step::Pool {
                pool: pool.name.clone(),
                priority: pool.priority,
                up,
                held: unknown,
                out,
                min_up: pool.min_up,
                standing,
            });
        }
        let wanted = draft.blocked.as_ref().map_or(&draft.selection, |blocked| &blocked.wanted);
        if wanted.basis == Basis::AllDown {
            steps.push(Step::AllDown { policy: self.inputs.spec.failover.all_down.clone() });
        }
        steps.push(Step::Wanted {
            active: wanted.active.clone(),
            endpoints: u16::try_from(wanted.served.len()).unwrap_or(u16::MAX),
        });
        if let Some(blocked) = &draft.blocked {
            steps.push(Step::Blocked { reason: blocked.reason, until: blocked.until });
        }
        steps.push(match draft.cause {
            Some(cause) => Step::Moved { cause },
            None => Step::Kept,
        });
        steps
    }
}
