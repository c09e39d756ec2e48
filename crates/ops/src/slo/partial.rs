//! Maintenance windows over some endpoints of a service: they exclude only the failures of these.
//!
//! A time is excluded if something is bad in it, and windows cover all served endpoints that fail.
//! A time in which the whole service is down always counts, because the others failed too. Verdicts
//! are dated back, so the excluded times are computed again with the levels.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::quorum::LOOK_BACK;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Excluded, LedgerEntry, Trails, overlap};
use crate::alert::Span;
use crate::resource::{ExclusionType, ResourceKey, Slo};

/// Most windows that are over, and are kept for verdicts that are dated back into them.
const MOST_ENDED: usize = 8;
const NEVER: Timestamp = Timestamp(u64::MAX);

/// A time in which a maintenance window covers some endpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartialWindow {
    /// The window.
    pub source: ResourceKey,
    /// The time.
    pub span: Span,
    /// Names of the covered endpoints.
    pub endpoints: BTreeSet<String>,
}

/// Windows over some endpoints of an objective's service that last, or ended lately.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartialWindows {
    /// The windows, the oldest first.
    pub windows: Vec<PartialWindow>,
    /// End of the last time in which the whole service was down; the greatest time while it is.
    pub excludes_from: Timestamp,
}

impl PartialWindows {
    /// Takes over the windows that are under way, and ends the others.
    pub fn renew(&mut self, mut present: Vec<PartialWindow>, now: Timestamp) {
        for known in self.windows.iter_mut().filter(|known| known.span.until > now) {
            let is_same = |one: &PartialWindow| {
                (&one.source, one.span.until) == (&known.source, known.span.until)
                    && one.endpoints == known.endpoints
            };
            match present.iter().position(is_same) {
                Some(place) => drop(present.remove(place)),
                None => known.span.until = now,
            }
        }
        self.windows.append(&mut present);
    }

    /// Forgets old windows, and takes over whether the whole service is down.
    pub fn follow(&mut self, is_all_down: bool, now: Timestamp) {
        let mut ended = self.windows.iter().filter(|one| one.span.until <= now).count();
        self.windows.retain(|one| {
            let is_surplus = one.span.until <= now && ended > MOST_ENDED;
            ended -= usize::from(is_surplus);
            !is_surplus && one.span.until >= now.before(LOOK_BACK)
        });
        self.excludes_from = match (self.windows.is_empty(), is_all_down) {
            (true, _) => Timestamp(0),
            (false, true) => NEVER,
            (false, false) => self.excludes_from.min(now),
        };
    }

    /// Returns the entries after which these excluded times agree with the trails from a time on.
    pub fn entries(
        &self,
        slo: &Slo,
        trails: &Trails,
        excluded: &[Excluded],
        first: Timestamp,
    ) -> Vec<LedgerEntry> {
        let first = first.max(trails.settled);
        let mut entries = Vec::new();
        let mut sources = BTreeSet::new();
        let times = self.excluded_from(slo, trails, first);
        for PartialWindow { source, span, .. } in &self.windows {
            if !sources.insert(source) {
                continue;
            }
            let from = first.max(span.from);
            let ahead = |span: &Span| overlap(*span, Span { from, until: NEVER });
            let own = excluded.iter().filter(|one| one.source == *source);
            let known: Vec<Span> = own.flat_map(|one| &one.spans).filter_map(ahead).collect();
            let own = times.iter().filter(|(by, _)| *by == source);
            let wanted: Vec<Span> = own.map(|(_, span)| *span).collect();
            if known == wanted {
                continue;
            }
            if !known.is_empty() {
                entries.push(LedgerEntry::Included { source: source.clone(), from });
            }
            entries.extend(wanted.into_iter().map(|span| LedgerEntry::Excluded {
                source: source.clone(),
                kind: ExclusionType::PlannedMaintenance,
                span,
                retroactive: false,
            }));
        }
        entries
    }

    /// Returns the times that the windows exclude from a time on, if no endpoint changes any more.
    fn excluded_from(
        &self,
        slo: &Slo,
        trails: &Trails,
        first: Timestamp,
    ) -> Vec<(&ResourceKey, Span)> {
        let mut found: Vec<(&ResourceKey, Span)> = Vec::new();
        if self.windows.is_empty() {
            return found;
        }
        let first = first.max(self.excludes_from);
        let edges = self.windows.iter().flat_map(|one| [one.span.from, one.span.until]);
        let mut times = trails.times_from(first);
        times.extend(edges.filter(|at| *at > first));
        for (&from, &until) in times.iter().zip(times.iter().skip(1)) {
            let Some(source) = self.over_all(&trails.failing(slo, from), from) else { continue };
            match found.last_mut() {
                Some((by, last)) if *by == source && last.until == from => last.until = until,
                _ => found.push((source, Span { from, until })),
            }
        }
        found
    }

    /// Returns the window over the first of these endpoints, if each has one at this time.
    fn over_all(&self, endpoints: &[&str], at: Timestamp) -> Option<&ResourceKey> {
        let over = |name: &str| {
            let mut under_way = self.windows.iter().filter(|one| one.span.from <= at);
            under_way.find(|one| at < one.span.until && one.endpoints.contains(name))
        };
        let first = over(endpoints.first()?)?;
        endpoints.iter().all(|name| over(name).is_some()).then_some(&first.source)
    }
}
