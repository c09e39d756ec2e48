//! Writes approved exclusions, and maintenance windows that are under way, into the objectives.
//!
//! An objective keeps the past times of a window, also when the window is deleted. A window never
//! excludes time before its declaration: that takes an approved exclusion.

use alloc::vec::Vec;

use super::{declared, labels_of};
use crate::alert::{Matchers, Span};
use crate::id::ResourceName;
use crate::objective::{Excluded, LedgerEntry};
use crate::plan::under_way;
use crate::resource::{Effect, ExclusionType, ResourceKey, ResourceKind, ResourceSpec};
use crate::state::State;
use crate::time::Timestamp;

/// An approved exclusion, or a window that excludes the present time.
pub(super) struct Source {
    key: ResourceKey,
    kind: ExclusionType,
    covers: Matchers,
    span: Span,
}

fn is_window(key: &ResourceKey) -> bool {
    key.kind == ResourceKind::Maintenance
}

impl State {
    /// Returns all that excludes time from objectives.
    pub(super) fn exclusion_sources(&self) -> Vec<Source> {
        let (at, before) = (self.data.at, self.data.warned_at);
        let sources = self.data.resources.iter().filter_map(|(key, state)| {
            let (kind, covers, span) = match &state.spec {
                ResourceSpec::Exclusion(one) if one.approved_by.is_some() => {
                    (one.kind, one.covers(), one.span())
                }
                ResourceSpec::Maintenance(window)
                    if window.effects.contains(&Effect::ExcludeFromObjectives) =>
                {
                    let span = under_way(&self.data.plans.get(key)?.spans, at)?;
                    // The first entry after its begin may come a moment late.
                    let is_on_time = before < span.from && state.revision < self.data.index;
                    let from = if is_on_time { span.from } else { at };
                    (ExclusionType::PlannedMaintenance, window.covers(), Span { from, ..span })
                }
                _ => return None,
            };
            Some(Source { key: key.clone(), kind, covers: covers.ok()?, span })
        });
        sources.collect()
    }

    /// Returns the entries after which an objective excludes what these sources say.
    pub(super) fn exclusion_entries(
        &self,
        name: &ResourceName,
        sources: &[Source],
    ) -> Vec<LedgerEntry> {
        let (at, data) = (self.data.at, &*self.data);
        let (Some(objective), Some((_, service)), Some(labels)) =
            (data.objectives.get(name), declared(data, name), labels_of(data, name))
        else {
            return Vec::new();
        };
        let covers = |source: &&Source| match is_window(&source.key) {
            true => self.endpoints_of(&service.spec).any(|(.., one)| source.covers.matches(&one)),
            false => source.span.until > objective.since && source.covers.matches(&labels),
        };
        let mut wanted: Vec<&Source> = sources.iter().filter(covers).collect();
        let mut entries = Vec::new();
        for known in &objective.excluded {
            let is_over = is_window(&known.source) && known.spans.iter().all(|one| one.until <= at);
            if let Some(place) = wanted.iter().position(|source| source.is_recorded_in(known)) {
                wanted.remove(place);
            } else if !is_over {
                let from = if is_window(&known.source) { at } else { Timestamp(0) };
                entries.push(LedgerEntry::Included { source: known.source.clone(), from });
            }
        }
        entries.extend(wanted.into_iter().map(|source| LedgerEntry::Excluded {
            source: source.key.clone(),
            kind: source.kind,
            span: source.span,
            retroactive: !is_window(&source.key) && source.span.from.max(objective.since) < at,
        }));
        entries
    }
}

impl Source {
    fn is_recorded_in(&self, known: &Excluded) -> bool {
        let is_same = |span: &Span| {
            span.until == self.span.until && (is_window(&self.key) || span.from == self.span.from)
        };
        (&known.source, known.kind) == (&self.key, self.kind)
            && known.spans.last().is_some_and(is_same)
    }
}
