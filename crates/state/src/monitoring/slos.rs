//! Keeps the ledgers of objectives in step with declarations, verdicts and time.
//!
//! ```text
//! changed services, declarations, windows; deadlines ─▶ terms ─▶ exclusions ─▶ levels ─▶ burn rules ─▶ alerts
//! ```
//!
//! An entry costs only the objectives that it touched. Each change of a ledger is an event.

mod approvals;
mod exclusions;
mod sights;
#[cfg(test)]
mod tests;
mod watch;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::decision::Basis;
use holdfast_ops::alert::{AlertFamily, AlertKey, Labels, labels_of_service};
use holdfast_ops::resource::Slo;
use holdfast_ops::slo::{LedgerEntry, LevelStep, Objective, SloTerms, Trails};
use holdfast_types::id::{ResourceName, ServiceId};

use self::watch::Gap;
use super::conditions::{Condition, Conditions};
use super::monitor::Monitor;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{ServiceState, Snapshot};

impl Monitor<'_> {
    /// Brings the objectives up to date that the entry changed, or that are due.
    pub(crate) fn measure_objectives(&mut self, work: &mut ApplyContext<'_>) {
        let mut names = core::mem::take(&mut self.data_mut().unchecked.objectives);
        let excludes_anew = core::mem::take(&mut self.data_mut().unchecked.exclusions);
        if names.is_empty() && self.data.objectives.is_empty() {
            return;
        }
        let (at, index) = (self.data.at, &self.index.objectives);
        let gap = Gap::before(&self.data, work);
        let mut declared: BTreeSet<ResourceName> = names.clone();
        for id in &self.unchecked.services {
            names.extend(index.of_service(id).cloned());
            names.extend(self.index.journeys.slos_for_service(id).cloned());
            if self.data.services.get(id).is_some_and(|service| service.revision == work.index) {
                declared.extend(index.of_service(id).cloned());
            }
        }
        names.extend(index.due_by(at).cloned());
        if excludes_anew || gap.is_some() {
            names.extend(self.data.objectives.keys().cloned());
        }
        let is_needed = excludes_anew || !declared.is_empty();
        let sources = if is_needed { self.exclusion_sources() } else { Vec::new() };
        for name in &names {
            let mut changed = declared.contains(name) && self.settle_terms(work, name);
            if excludes_anew || declared.contains(name) {
                changed |= self.follow_exclusions(work, name, &sources);
            }
            changed |= self.follow_levels(work, name, gap);
            let due = self.data.objectives.get(name).and_then(|one| one.burning.due);
            if changed || due.is_some_and(|due| due <= at) {
                self.judge_burn(name);
            }
        }
    }

    /// Begins, changes or removes an objective as it is declared. Returns `true` if it has new
    /// terms.
    fn settle_terms(&mut self, work: &mut ApplyContext<'_>, name: &ResourceName) -> bool {
        let Some((slo, service)) = declared(&self.data, name) else {
            self.put_objective(name, None);
            return false;
        };
        let (tier, stored) = (service.spec.dns.tier, self.data.objectives.get(name));
        // A service that leaves its tier keeps the target that it had there.
        let kept = || Some(SloTerms::with_target(slo, tier, stored?.terms.target));
        let Some(terms) = SloTerms::of(slo, tier).or_else(kept) else { return false };
        let (at, id) = (self.data.at, terms.service.clone());
        self.data_mut().unchecked.add_service(&id);
        let entry = match self.data.objectives.get(name) {
            Some(stored) if stored.terms == terms => return false,
            Some(stored) if stored.terms.measures_as(&terms) => LedgerEntry::Changed(terms),
            _ => {
                self.put_objective(name, Some(Objective::new(terms.clone(), at)));
                LedgerEntry::Began(terms)
            }
        };
        self.enter(work, name, entry)
    }

    /// Records the levels that follow from verdicts and answers, and those of them that windows
    /// over some endpoints exclude. Returns `true` if anything is new.
    fn follow_levels(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        gap: Option<Gap>,
    ) -> bool {
        let (at, stored) = (self.data.at, self.data.objectives.get(name));
        let stored = stored.filter(|stored| !stored.terms.indicator.has_events());
        let Some((stored, (slo, service))) = stored.zip(declared(&self.data, name)) else {
            return false;
        };
        let forgets = gap.is_some_and(|gap| gap.forgets);
        let mut trails = if forgets { Trails::from_now(at) } else { stored.trails.clone() };
        let mut steps = sights::update_endpoint_histories(&self.data, service, slo, &mut trails);
        // A verdict that is dated back to before the gap tells what happened in it.
        if let Some(gap) = gap.filter(|gap| steps.iter().all(|step| gap.from < step.from)) {
            steps.insert(0, LevelStep { from: gap.from, level: None });
            steps.dedup_by_key(|step| step.level);
        }
        let first = steps.first().map_or(at, |first| first.from);
        let mut windows = stored.partial_windows.clone();
        windows.follow(service.selection.basis == Basis::AllDown, at);
        let mut entries = windows.entries(slo, &trails, &stored.excluded, first);
        if stored.ledger.steps_from(first) != steps {
            entries.insert(0, LedgerEntry::Levels(steps));
        }
        if trails != stored.trails || windows != stored.partial_windows {
            self.change_objective(name, |objective| {
                (objective.trails, objective.partial_windows) = (trails, windows);
            });
        }
        self.enter_all(work, name, entries)
    }

    /// Makes these entries. Returns `true` if there are any.
    fn enter_all(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        entries: Vec<LedgerEntry>,
    ) -> bool {
        let mut changed = false;
        for entry in entries {
            changed |= self.enter(work, name, entry);
        }
        changed
    }

    /// Makes an entry in a ledger and in the audit log. Returns `false` if there is no such ledger.
    fn enter(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        entry: LedgerEntry,
    ) -> bool {
        let Some((service, event)) = self.record_entry(name, entry) else { return false };
        work.emit_as_group(Some(&service), event);
        true
    }

    /// Makes an entry in a ledger, and returns its event with the service.
    pub(super) fn record_entry(
        &mut self,
        name: &ResourceName,
        entry: LedgerEntry,
    ) -> Option<(ServiceId, Event)> {
        let at = self.data.at;
        let service = self.change_objective(name, |objective| {
            objective.record(at, &entry);
            objective.shrink(at);
            objective.terms.service.clone()
        })?;
        Some((service, Event::ObjectiveRecorded { slo: name.clone(), entry }))
    }

    /// Judges the burn rules of an objective, and has its alerts compared.
    pub(super) fn judge_burn(&mut self, name: &ResourceName) {
        let Some(stored) = self.data.objectives.get(name) else { return };
        let burning = stored.judged(self.data.at);
        if burning != stored.burning {
            let service = stored.terms.service.clone();
            self.data_mut().unchecked.add_service(&service);
            self.change_objective(name, |objective| objective.burning = burning);
        }
    }
}

/// Returns the declaration of an objective, with its service.
fn declared<'a>(data: &'a Snapshot, name: &ResourceName) -> Option<(&'a Slo, &'a ServiceState)> {
    let slo = Slo::named(&data.resources, name)?;
    Some((slo, data.services.get(&slo.service)?))
}

/// Returns the labels of an objective: those of its service, its own owner, and its name.
fn labels_of(data: &Snapshot, name: &ResourceName) -> Option<Labels> {
    let (slo, service) = declared(data, name)?;
    let set = data.owners.get(&format!("service/{}", slo.service));
    let of_service = labels_of_service(&service.spec, set);
    let owner = slo.owner.as_deref().unwrap_or(of_service.get("owner"));
    let others = of_service.iter().filter(|(label, _)| *label != "owner");
    Some(Labels::fitting(others.chain([("owner", owner), ("slo", name.as_str())])))
}

/// Returns the conditions that hold for these objectives.
pub(super) fn of_objectives<'a>(
    data: &Snapshot,
    names: impl Iterator<Item = &'a ResourceName>,
) -> Conditions {
    use AlertFamily::{BudgetBurnsFast, BudgetBurnsSlowly, ObjectiveUnmeasured};
    let mut holding = Conditions::new();
    for name in names {
        let Some(objective) = data.objectives.get(name) else { continue };
        let (burning, id) = (&objective.burning, &objective.terms.service);
        let key = |family: AlertFamily| AlertKey::new(family.label(), &format!("{id}:{name}"));
        for (family, holds) in [
            (BudgetBurnsFast, burning.pages()),
            (BudgetBurnsSlowly, burning.tickets()),
            (ObjectiveUnmeasured, burning.unmeasured),
        ] {
            let Some(labels) = holds.then(|| labels_of(data, name)).flatten() else { continue };
            let tier = data.services.get(id).and_then(|service| service.spec.dns.tier);
            let mut condition = Condition::new(family, family.severity(tier), labels.iter());
            if family == BudgetBurnsSlowly {
                condition.causes.push(key(BudgetBurnsFast));
            }
            holding.insert(key(family), condition);
        }
    }
    holding
}
