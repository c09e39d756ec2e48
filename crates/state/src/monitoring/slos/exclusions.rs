//! Writes approved exclusions, and maintenance windows that are under way, into the objectives.
//!
//! An objective keeps the past times of a window, also when the window is deleted. A window never
//! excludes time before its declaration: that takes an approved exclusion. Windows exclude all their
//! time only if they cover every endpoint; [`PartialWindows`] has the rule for the others.

use alloc::string::String;
use alloc::vec::Vec;

use holdfast_ops::alert::{Matchers, Span};
use holdfast_ops::resource::{
    Effect, ExclusionType, ResourceKey, ResourceKind, ResourceSpec, ResourceState,
};
use holdfast_ops::slo::{Excluded, LedgerEntry, Objective, PartialWindow, PartialWindows};
use holdfast_types::id::ResourceName;
use holdfast_types::logic_version::{ENDPOINT_EXCLUSIONS, MONITORING_LIMITS};
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

use super::{declared, labels_of};
use crate::State;
use crate::monitoring::monitor::Monitor;
use crate::pipeline::ApplyContext;
use crate::resources::window_schedule::under_way;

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

impl Monitor<'_> {
    /// Has an objective exclude what these sources say. Returns `true` if it gets an entry.
    pub(super) fn follow_exclusions(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        sources: &[Source],
    ) -> bool {
        let (at, data) = (self.data.at, &*self.data);
        let (Some(objective), Some((_, service)), Some(labels)) =
            (data.objectives.get(name), declared(data, name), labels_of(data, name))
        else {
            return false;
        };
        let (mut partial, is_whole) = self.windows_over(&service.spec, sources);
        let covers = |source: &&Source| match is_window(&source.key) {
            true => is_whole && partial.iter().any(|window| window.source == source.key),
            false => source.span.until > objective.since && source.covers.matches(&labels),
        };
        let wanted: Vec<&Source> = sources.iter().filter(covers).collect();
        // Events do not say which endpoint had them.
        if is_whole || objective.terms.indicator.has_events() {
            partial.clear();
        }
        let entries = entries_for(objective, wanted, &partial, at);
        let mut windows =
            if is_whole { PartialWindows::default() } else { objective.partial_windows.clone() };
        windows.renew(partial, at);
        if windows != objective.partial_windows {
            self.change_objective(name, |objective| objective.partial_windows = windows);
        }
        self.enter_all(work, name, entries)
    }
}

impl State {
    /// Marks the objectives whose time these exclusions or windows can exclude.
    pub(crate) fn uncheck_excluded<'a>(
        &mut self,
        changed: impl Iterator<Item = &'a ResourceState>,
    ) {
        if self.data.logic_version < MONITORING_LIMITS {
            self.unchecked.exclusions = true;
            return;
        }
        let (mut exclusions, mut windows) = (Vec::new(), Vec::new());
        for state in changed {
            match &state.spec {
                ResourceSpec::Exclusion(one) if one.approved_by.is_some() => {
                    exclusions.extend(one.covers());
                }
                ResourceSpec::Maintenance(one)
                    if one.effects.contains(&Effect::ExcludeFromObjectives) =>
                {
                    windows.extend(one.covers());
                }
                _ => {}
            }
        }
        let is_excluded = |name: &ResourceName| {
            let labels = labels_of(&self.data, name);
            labels.is_some_and(|labels| exclusions.iter().any(|one| one.matches(&labels)))
        };
        let is_in_window = |name: &ResourceName| {
            let service = declared(&self.data, name).into_iter();
            let mut endpoints = service.flat_map(|(_, service)| self.endpoints_of(&service.spec));
            endpoints.any(|(.., labels)| windows.iter().any(|one| one.matches(&labels)))
        };
        let affected = self.data.objectives.keys().filter(|name| {
            !exclusions.is_empty() && is_excluded(name) || !windows.is_empty() && is_in_window(name)
        });
        let affected: Vec<ResourceName> = affected.cloned().collect();
        self.unchecked.objectives.extend(affected);
    }

    /// Marks the objectives of stored windows that began, ended or were planned again.
    pub(crate) fn uncheck_excluded_by(&mut self, windows: &[ResourceName]) {
        let (resources, kind) = (self.data.resources.clone(), ResourceKind::Maintenance);
        let keys = windows.iter().map(|name| ResourceKey { kind, name: name.clone() });
        self.uncheck_excluded(keys.filter_map(|key| Some(&**resources.get(&key)?)));
    }

    /// Returns all that excludes time from objectives.
    pub(super) fn exclusion_sources(&self) -> Vec<Source> {
        let (at, before) = (self.data.at, self.data.warned_at);
        let kinds = [ResourceKind::Maintenance, ResourceKind::Exclusion].into_iter();
        let stored = kinds.flat_map(|kind| kind.among(&self.data.resources));
        let sources = stored.filter_map(|(key, state)| {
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

    /// Returns the windows over any endpoint of a service, and `true` if they exclude all its time.
    fn windows_over(&self, service: &Service, sources: &[Source]) -> (Vec<PartialWindow>, bool) {
        let all: Vec<_> = self.endpoints_of(service).collect();
        let over = |source: &Source| {
            let covered = all.iter().filter(|(.., one)| source.covers.matches(one));
            let endpoints = covered.map(|(_, name, _)| String::from(name.as_str())).collect();
            PartialWindow { source: source.key.clone(), span: source.span, endpoints }
        };
        let windows = sources.iter().filter(|source| is_window(&source.key)).map(over);
        let windows: Vec<_> = windows.filter(|window| !window.endpoints.is_empty()).collect();
        let is_covered = |name: &str| windows.iter().any(|window| window.endpoints.contains(name));
        let is_whole = self.data.logic_version < ENDPOINT_EXCLUSIONS
            || service.endpoints().all(|(_, endpoint)| is_covered(endpoint.name.as_str()));
        (windows, is_whole)
    }
}

/// Returns the entries after which an objective excludes the times of these sources.
///
/// It leaves those of the partial windows as they are, because they follow the levels.
fn entries_for(
    objective: &Objective,
    mut wanted: Vec<&Source>,
    partial: &[PartialWindow],
    at: Timestamp,
) -> Vec<LedgerEntry> {
    let mut entries = Vec::new();
    for known in &objective.excluded {
        let is_over = is_window(&known.source) && known.spans.iter().all(|one| one.until <= at);
        if let Some(place) = wanted.iter().position(|source| source.is_recorded_in(known)) {
            wanted.remove(place);
        } else if !is_over && partial.iter().all(|window| window.source != known.source) {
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

impl Source {
    fn is_recorded_in(&self, known: &Excluded) -> bool {
        let is_same = |span: &Span| {
            span.until == self.span.until && (is_window(&self.key) || span.from == self.span.from)
        };
        (&known.source, known.kind) == (&self.key, self.kind)
            && known.spans.last().is_some_and(is_same)
    }
}
