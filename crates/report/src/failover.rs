//! Failovers: how long each phase took, from the first failed probe to the last resolver.
//!
//! ```text
//! first failed probe ─detect─▶ verdict ─decide─▶ selection ─▶ name servers ─▶ resolvers
//! ```

use std::collections::BTreeSet;

use holdfast_failover::decision::{Basis, Cause, Selection, Served};
use holdfast_failover::propagation::{Ending, Figures};
use holdfast_types::time::millis;
use holdfast_types::{Epoch, ServiceId, Timestamp};

use crate::sheet::{Figure, Layout};

/// Most pools or endpoints that a cell names.
const MOST_NAMED: usize = 3;

pub(crate) const LAYOUT: Layout = Layout {
    key: "failovers",
    title: "Failovers",
    if_empty: "No service failed over.",
    columns: &[
        ("service", "service"),
        ("at", "decided"),
        ("cause", "cause"),
        ("from", "from"),
        ("to", "to"),
        ("detect_ms", "detect"),
        ("decide_ms", "decide"),
        ("servers_ms", "name servers"),
        ("resolvers_p50_ms", "half of resolvers"),
        ("resolvers_p95_ms", "95 % of resolvers"),
        ("resolvers_ms", "all resolvers"),
        ("recovery_ms", "recovery time"),
        ("ending", "measurement"),
    ],
};

/// When an endpoint failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Judged {
    /// Time of the first failed probe.
    pub(crate) failed_at: Timestamp,
    /// Time of the verdict.
    pub(crate) judged_at: Timestamp,
}

/// How a changed answer spread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Followed {
    pub(crate) ending: Ending,
    pub(crate) servers: Figures,
    pub(crate) resolvers: Figures,
}

/// A move of clients away from endpoints that failed, or to another pool by order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failover {
    pub(crate) epoch: Epoch,
    pub(crate) at: Timestamp,
    pub(crate) from: String,
    pub(crate) to: String,
    /// The failure behind it; `None` for an order.
    pub(crate) judged: Option<Judged>,
    pub(crate) followed: Option<Followed>,
}

/// Returns the endpoints that clients leave.
pub(crate) fn left<'a>(from: &'a Selection, to: &Selection) -> Vec<&'a Served> {
    let stay: BTreeSet<_> = to.served.iter().map(|one| &one.endpoint).collect();
    from.served.iter().filter(|one| !stay.contains(&one.endpoint)).collect()
}

/// Returns from where and to where clients go, if a changed selection is a failover.
pub(crate) fn way(from: &Selection, to: &Selection, cause: Cause) -> Option<(String, String)> {
    let changes_pool = from.pool_move(to).is_some();
    let is_failover = cause == Cause::Failed || cause == Cause::Ordered && changes_pool;
    let left = left(from, to);
    if !is_failover || left.is_empty() || to.served.is_empty() || to.basis == Basis::AllDown {
        return None;
    }
    let pools = |served: &[&Served]| named(served.iter().map(|one| one.pool.to_string()));
    let endpoints = left.iter().map(|one| format!("{}/{}", one.pool, one.endpoint));
    let from = if changes_pool { pools(&left) } else { named(endpoints) };
    Some((from, pools(&Vec::from_iter(&to.served))))
}

/// Returns the first names, and the number of the others.
pub(crate) fn named(names: impl Iterator<Item = String>) -> String {
    let names = BTreeSet::from_iter(names);
    let first = Vec::from_iter(names.iter().take(MOST_NAMED).map(String::as_str)).join(", ");
    match names.len().saturating_sub(MOST_NAMED) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

impl Failover {
    /// Returns the milliseconds from the first failed probe, or from the order, until every asked
    /// server gave the new answer.
    pub(crate) fn recovery(&self) -> Option<u64> {
        let Followed { servers, resolvers, .. } = self.followed.as_ref()?;
        let asked = [servers, resolvers].into_iter().filter(|figures| figures.asked > 0);
        let all: Option<Vec<_>> = asked.map(|figures| figures.t100).collect();
        let began = self.judged.map_or(self.at, |judged| judged.failed_at);
        Some(millis(self.at.since(began) + all?.into_iter().max()?))
    }

    pub(crate) fn row(&self, service: &ServiceId) -> Vec<Figure> {
        let delay = |time: Option<_>| Figure::maybe(time.map(millis), Figure::Delay);
        let followed = self.followed.as_ref();
        vec![
            Figure::text(service),
            Figure::At(self.at),
            Figure::text(if self.judged.is_some() { "failure" } else { "order" }),
            Figure::text(&self.from),
            Figure::text(&self.to),
            delay(self.judged.map(|judged| judged.judged_at.since(judged.failed_at))),
            delay(self.judged.map(|judged| self.at.since(judged.judged_at))),
            delay(followed.and_then(|followed| followed.servers.t100)),
            delay(followed.and_then(|followed| followed.resolvers.t50)),
            delay(followed.and_then(|followed| followed.resolvers.t95)),
            delay(followed.and_then(|followed| followed.resolvers.t100)),
            Figure::maybe(self.recovery(), Figure::Delay),
            Figure::text(followed.map_or("not measured", |followed| followed.ending.label())),
        ]
    }
}
