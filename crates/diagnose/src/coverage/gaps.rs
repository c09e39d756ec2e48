//! The criteria of coverage, and the gaps of each service. `coverage` and `doctor` both show what [`assess`] finds.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_manifest::lints::is_best_effort;
use holdfast_present::humanize;
use holdfast_state::analysis::dependencies::is_in_one_place;
use holdfast_types::ServiceId;
use holdfast_types::spec::{Service, Tier, drill_cadence};
use holdfast_types::time::readable_duration;

use super::inventory::Inventory;
use super::waivers::Waiver;
use crate::Finding;

/// Endpoints or services that a gap names.
const MAX_NAMED: usize = 5;

/// What a service should have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Criterion {
    RecoveryTime,
    Redundancy,
    AntiAffinity,
    SecondRegion,
    Owner,
    Runbook,
    Objective,
    Drill,
    Dependencies,
    Plan,
    RecoveryPoint,
}

impl Criterion {
    /// Every criterion. A waiver can name only these.
    pub(super) const ALL: [Self; 11] = [
        Self::RecoveryTime,
        Self::Redundancy,
        Self::AntiAffinity,
        Self::SecondRegion,
        Self::Owner,
        Self::Runbook,
        Self::Objective,
        Self::Drill,
        Self::Dependencies,
        Self::Plan,
        Self::RecoveryPoint,
    ];

    /// Its name in tables and JSON.
    pub fn label(self) -> &'static str {
        self.into()
    }

    /// Returns `true` if it applies only to services that declare such a target.
    pub fn requires_declared_target(self) -> bool {
        matches!(self, Self::RecoveryTime | Self::Redundancy | Self::AntiAffinity)
    }
}

/// A criterion that a service does not meet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gap {
    pub criterion: Criterion,
    pub finding: Finding,
}

/// A service with its gaps.
#[derive(Debug)]
pub struct AssessedService<'a> {
    pub service: &'a Service,
    /// Number of criteria that apply to it, and were looked at.
    pub criteria: usize,
    pub gaps: Vec<Gap>,
    /// Gaps that count as met while their waiver applies.
    pub waived: Vec<Gap>,
}

/// The result of one criterion for one service.
pub(super) enum Outcome {
    /// The criterion does not apply, or could not be checked.
    NotApplicable,
    Met,
    /// What is wrong, and the next step.
    Unmet(String, String),
}

/// Every service with its gaps, the most important tier first. A service without a tier counts as one in tier 1.
pub fn assess(inventory: &Inventory) -> Vec<AssessedService<'_>> {
    let declared: BTreeSet<&ServiceId> = inventory.services.iter().map(|(it, _)| &it.id).collect();
    assess_with_dependencies(inventory, &declared)
}

/// As [`assess`], where these services of any group may be depended on.
pub(super) fn assess_with_dependencies<'a>(
    inventory: &'a Inventory,
    declared: &BTreeSet<&ServiceId>,
) -> Vec<AssessedService<'a>> {
    let mut all = Vec::with_capacity(inventory.services.len());
    for (service, shortfall) in &inventory.services {
        let mut assessed =
            AssessedService { service, criteria: 0, gaps: Vec::new(), waived: Vec::new() };
        for (criterion, outcome) in [
            (Criterion::RecoveryTime, check_recovery_time(service, shortfall)),
            (Criterion::Redundancy, check_redundancy(service)),
            (Criterion::AntiAffinity, check_anti_affinity(service)),
            (Criterion::SecondRegion, check_second_region(service)),
            (Criterion::Owner, check_owner(service)),
            (Criterion::Runbook, check_runbook(service, inventory)),
            (Criterion::Objective, check_has_slo(service, inventory)),
            (Criterion::Drill, check_drill(service, inventory)),
            (Criterion::Dependencies, check_dependencies(service, inventory, declared)),
            (Criterion::Plan, inventory.preparation.check_plan(service)),
            (Criterion::RecoveryPoint, inventory.preparation.recovery_point(service)),
        ] {
            assessed.criteria += usize::from(!matches!(outcome, Outcome::NotApplicable));
            if let Outcome::Unmet(text, next) = outcome {
                let waiver = Waiver::find(service, criterion.label());
                let is_waived = waiver.is_some_and(|waiver| waiver.applies(inventory.now));
                let list = if is_waived { &mut assessed.waived } else { &mut assessed.gaps };
                list.push(Gap {
                    criterion,
                    finding: Finding::warning(criterion.label(), text, next),
                });
            }
        }
        all.push(assessed);
    }
    all.sort_by_key(|assessed| rank(assessed.service));
    all
}

pub(super) fn rank(service: &Service) -> u8 {
    service.dns.tier.map_or(1, Tier::number)
}

/// A gap that a change of the manifest closes.
fn gap_with_manifest_fix(service: &Service, text: impl Into<String>, change: &str) -> Outcome {
    let next = format!("{change}: holdfast get service {} --manifest yaml", service.id);
    Outcome::Unmet(text.into(), next)
}

fn check_recovery_time(service: &Service, shortfall: &str) -> Outcome {
    match (service.context.objectives.rto, shortfall) {
        (None, _) => Outcome::NotApplicable,
        (Some(_), "") => Outcome::Met,
        (Some(_), _) => {
            let next = format!("holdfast service explain {}", service.id);
            Outcome::Unmet(format!("the RTO of {shortfall}"), next)
        }
    }
}

fn check_redundancy(service: &Service) -> Outcome {
    let declared = &service.context.redundancy;
    let Some(policy) = declared.policy else { return Outcome::NotApplicable };
    let has = service.endpoints().count();
    let wanted = declared.wanted();
    if has >= wanted {
        return Outcome::Met;
    }
    let text = format!(
        "redundancy policy {} requires {wanted} endpoints, but the service has {has}",
        policy.label()
    );
    Outcome::Unmet(text, format!("holdfast endpoint register {} POOL NAME IP:PORT", service.id))
}

fn check_anti_affinity(service: &Service) -> Outcome {
    let labels = &service.context.redundancy.anti_affinity;
    let mut faults = Vec::new();
    for (label, values) in labels {
        let mut places: BTreeMap<Option<&String>, Vec<&str>> = BTreeMap::new();
        for (_, endpoint) in service.endpoints() {
            places.entry(values.get(&endpoint.name)).or_default().push(endpoint.name.as_str());
        }
        faults.extend(places.into_iter().filter_map(|(value, names)| {
            let named = humanize::first(&names, MAX_NAMED);
            match value {
                None => Some(format!("no {label} is defined for {named}")),
                Some(value) => (names.len() > 1).then(|| format!("{named} share {label} {value}")),
            }
        }));
    }
    faults.truncate(MAX_NAMED);
    match (labels.is_empty(), faults.is_empty()) {
        (true, _) => Outcome::NotApplicable,
        (false, true) => Outcome::Met,
        (false, false) => gap_with_manifest_fix(
            service,
            faults.join("; "),
            "separate the endpoints, and update redundancy.anti_affinity",
        ),
    }
}

fn check_second_region(service: &Service) -> Outcome {
    match (is_best_effort(service.dns.tier), is_in_one_place(service)) {
        (true, _) => Outcome::NotApplicable,
        (false, false) => Outcome::Met,
        (false, true) => gap_with_manifest_fix(
            service,
            "no endpoint in a second region",
            "add a pool in another region",
        ),
    }
}

fn check_owner(service: &Service) -> Outcome {
    match service.context.owner.team.is_empty() {
        true => gap_with_manifest_fix(service, "no owning team", "add owner.team"),
        false => Outcome::Met,
    }
}

fn check_runbook(service: &Service, inventory: &Inventory) -> Outcome {
    let owner = &service.context.owner;
    if owner.runbook.is_empty() {
        gap_with_manifest_fix(service, "no runbook", "add owner.runbook")
    } else if owner.is_review_due(inventory.now) {
        let text = format!("the runbook was last reviewed on {}", owner.runbook_reviewed);
        gap_with_manifest_fix(service, text, "review it, and update owner.runbook_reviewed")
    } else {
        Outcome::Met
    }
}

fn check_has_slo(service: &Service, inventory: &Inventory) -> Outcome {
    match inventory.with_slo.as_ref().filter(|_| !is_best_effort(service.dns.tier)) {
        None => Outcome::NotApplicable,
        Some(with_slo) if with_slo.contains(&service.id) => Outcome::Met,
        Some(_) => gap_with_manifest_fix(service, "no SLO", "add slos"),
    }
}

/// Any failover counts as a drill, whether manual or automatic. A service with one pool is exempt.
///
/// A service that a declared drill names has to pass one.
fn check_drill(service: &Service, inventory: &Inventory) -> Outcome {
    let pools = || service.pools.iter().filter(|pool| !pool.endpoints.is_empty());
    let first = pools().min_by_key(|pool| pool.priority).filter(|_| pools().count() > 1);
    let (Some(cadence), Some(first)) = (drill_cadence(service.dns.tier), first) else {
        return Outcome::NotApplicable;
    };
    let days = cadence.as_secs() / 86_400;
    if let Some(drill) = inventory.preparation.drills.get(&service.id) {
        if !inventory.preparation.overdue.contains(&service.id.to_string()) {
            return Outcome::Met;
        }
        let text = format!("no successful drill in {days} days");
        return Outcome::Unmet(text, format!("holdfast drill run {drill}"));
    }
    let due = inventory.now.before(cadence);
    let last = inventory.failovers.get(&service.id);
    if last.is_some_and(|last| *last >= due) {
        return Outcome::Met;
    }
    if inventory.known_since.is_none_or(|since| since > due) {
        return Outcome::NotApplicable;
    }
    let last = last.map(|last| {
        format!("; the last was {} ago", readable_duration(inventory.now.since(*last)))
    });
    let text = format!("no failover or drill in {days} days{}", last.unwrap_or_default());
    let next = format!(
        "holdfast override set {} --drain pool/{} --for 10m --reason drill --dry-run",
        service.id, first.name
    );
    Outcome::Unmet(text, next)
}

fn check_dependencies(
    service: &Service,
    inventory: &Inventory,
    declared: &BTreeSet<&ServiceId>,
) -> Outcome {
    let needed = service.context.depends_on.iter().filter(|needed| !needed.soft);
    if !inventory.is_complete || needed.clone().next().is_none() {
        return Outcome::NotApplicable;
    }
    let unknown = needed.map(|needed| &needed.service).filter(|id| !declared.contains(id));
    let unknown: Vec<String> = unknown.map(ToString::to_string).collect();
    if unknown.is_empty() {
        return Outcome::Met;
    }
    let text = format!("unmonitored dependencies: {}", humanize::first(&unknown, MAX_NAMED));
    Outcome::Unmet(text, "define each as a service: holdfast apply -f FILE".to_owned())
}
