//! The backlog: gaps and all other findings in one ranked list with owners, and the register of waivers.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_types::spec::{Service, Tier};
use holdfast_types::{ServiceId, Timestamp};

use super::exceptions::PolicyException;
use super::gaps::{AssessedService, Criterion, rank};
use super::inventory::Inventory;
use super::waivers::{self, Waiver};
use super::{signals, targets};
use crate::Finding;

/// Kinds of findings, in their order within a tier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    SlaBreach,
    LateJob,
    FollowUp,
    SloTarget,
    SlaMargin,
    Gap(Criterion),
    NoisyAlert,
    InvalidWaiver,
}

impl Kind {
    /// Returns every kind.
    fn all() -> impl Iterator<Item = Self> {
        [Self::SlaBreach, Self::LateJob, Self::FollowUp, Self::SloTarget, Self::SlaMargin]
            .into_iter()
            .chain(Criterion::ALL.map(Self::Gap))
            .chain([Self::NoisyAlert, Self::InvalidWaiver])
    }

    /// Its name in tables, JSON and waivers.
    fn label(self) -> &'static str {
        match self {
            Self::SlaBreach => "sla_breach",
            Self::LateJob => "late_job",
            Self::FollowUp => "follow_up",
            Self::SloTarget => "slo_target",
            Self::SlaMargin => "sla_margin",
            Self::Gap(criterion) => criterion.label(),
            Self::NoisyAlert => "noisy_alert",
            Self::InvalidWaiver => "invalid_waiver",
        }
    }
}

/// A finding before it is ranked.
#[derive(Debug)]
pub(super) struct BacklogCandidate {
    kind: Kind,
    pub finding: Finding,
    /// The services that it concerns, if any. It is listed under the most important one.
    services: Vec<ServiceId>,
    /// Who fixes it, if that is not the team of the service.
    owner: Option<String>,
}

impl BacklogCandidate {
    pub(super) fn new(kind: Kind, text: String, next: &str) -> Self {
        Self {
            kind,
            finding: Finding::warning(kind.label(), text, next),
            services: Vec::new(),
            owner: None,
        }
    }

    pub(super) fn with_services(self, services: Vec<ServiceId>) -> Self {
        Self { services, ..self }
    }

    pub(super) fn with_owner(self, owner: Option<String>) -> Self {
        Self { owner, ..self }
    }
}

/// A finding in the backlog.
#[derive(Debug)]
pub struct BacklogItem<'a> {
    pub service: Option<&'a Service>,
    pub finding: Finding,
    kind: Kind,
    owner: Option<String>,
    has_expired_waiver: bool,
}

impl BacklogItem<'_> {
    pub fn tier(&self) -> Option<u8> {
        self.service?.dns.tier.map(Tier::number)
    }

    pub fn owner(&self) -> Option<&str> {
        let team = self.service.map(|service| service.context.owner.team.as_str());
        self.owner.as_deref().or(team).filter(|owner| !owner.is_empty())
    }
}

/// A waiver and its effect.
#[derive(Debug)]
pub struct WaiverEntry<'a> {
    pub service: &'a ServiceId,
    pub kind: &'a str,
    pub waiver: Waiver<'a>,
    pub state: WaiverState,
    /// The authenticated author of the revision that added the waiver, if that is still stored.
    pub applied_by: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaiverState {
    Active,
    Expired,
    /// It matches no finding.
    Unused,
}

impl WaiverState {
    /// Returns its name in tables and JSON.
    pub fn label(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Expired => "expired",
            Self::Unused => "unused",
        }
    }
}

/// The findings that no waiver hides, the most important first, and all waivers.
#[derive(Debug)]
pub struct Backlog<'a> {
    pub items: Vec<BacklogItem<'a>>,
    pub waivers: Vec<WaiverEntry<'a>>,
    pub exceptions: Vec<PolicyException>,
}

impl<'a> Backlog<'a> {
    /// Ranks the findings of these services. Those of no service are listed unless `is_filtered`.
    pub fn new(all: &[AssessedService<'a>], inventories: &[Inventory], is_filtered: bool) -> Self {
        let now = inventories.first().map_or(Timestamp(0), |inventory| inventory.now);
        let services: BTreeMap<&ServiceId, &'a Service> =
            all.iter().map(|assessed| (&assessed.service.id, assessed.service)).collect();
        let mut found: Vec<(Option<&'a Service>, BacklogCandidate)> = Vec::new();
        for assessed in all {
            found.extend(
                service_backlog_candidates(assessed)
                    .into_iter()
                    .map(|finding| (Some(assessed.service), finding)),
            );
        }
        let others = inventories.iter().flat_map(signals::findings);
        for finding in others.chain(targets::findings(inventories)) {
            let concerned = finding.services.iter().filter_map(|id| services.get(id).copied());
            let service = concerned.min_by_key(|service| rank(service));
            if service.is_some() || !is_filtered {
                found.push((service, finding));
            }
        }
        let mut items = Vec::new();
        let mut matched = BTreeSet::new();
        for (service, BacklogCandidate { kind, mut finding, owner, .. }) in found {
            let waiver = service.and_then(|service| Waiver::find(service, finding.check));
            if let Some((service, waiver)) = service.zip(waiver) {
                matched.insert((&service.id, finding.check));
                if waiver.applies(now) {
                    continue;
                }
                let Waiver { accepted_by, until, .. } = waiver;
                finding.text += &format!("; the waiver by {accepted_by} expired after {until}");
            }
            items.push(BacklogItem {
                service,
                finding,
                kind,
                owner,
                has_expired_waiver: waiver.is_some(),
            });
        }
        items.sort_by_key(|item| {
            let tier = item.service.map_or(1, rank);
            (item.kind != Kind::SlaBreach, tier, !item.has_expired_waiver, item.kind)
        });
        let mut register = Vec::new();
        for service in services.into_values() {
            for (kind, waiver) in waivers::declared_waivers(service) {
                let Some(waiver) = waiver else { continue };
                let state = match (matched.contains(&(&service.id, kind)), waiver.applies(now)) {
                    (_, false) => WaiverState::Expired,
                    (true, true) => WaiverState::Active,
                    (false, true) => WaiverState::Unused,
                };
                let key = (service.id.clone(), kind.to_owned());
                let applied_by = inventories
                    .iter()
                    .find_map(|group| group.signals.waiver_authors.get(&key))
                    .cloned();
                register.push(WaiverEntry {
                    service: &service.id,
                    kind,
                    waiver,
                    state,
                    applied_by,
                });
            }
        }
        register.sort_by_key(|entry| entry.waiver.until);
        Self { items, waivers: register, exceptions: collect_policy_exceptions(all, inventories) }
    }

    /// Returns the number of findings.
    pub fn count(&self) -> usize {
        self.items.len()
    }
}

/// Returns the waivers of all freezes and of these services' gates, in order of expiry.
fn collect_policy_exceptions(
    all: &[AssessedService<'_>],
    inventories: &[Inventory],
) -> Vec<PolicyException> {
    let services: BTreeSet<&ServiceId> = all.iter().map(|assessed| &assessed.service.id).collect();
    let mut listed = Vec::new();
    for exception in inventories.iter().flat_map(|inventory| &inventory.signals.exceptions) {
        let is_selected = exception.service.as_ref().is_none_or(|id| services.contains(id));
        // Region groups have copies of the global freezes.
        if is_selected && !listed.contains(exception) {
            listed.push(exception.clone());
        }
    }
    listed.sort_by_key(|exception| exception.until);
    listed
}

/// Returns the gaps of a service, waived or not, and its invalid waivers.
fn service_backlog_candidates(assessed: &AssessedService<'_>) -> Vec<BacklogCandidate> {
    let finding = |kind: Kind, text: String, next: &str| {
        BacklogCandidate::new(kind, text, next).with_services(vec![assessed.service.id.clone()])
    };
    let gaps = assessed.gaps.iter().chain(&assessed.waived);
    let gaps = gaps.map(|gap| {
        finding(Kind::Gap(gap.criterion), gap.finding.text.clone(), gap.finding.next_step())
    });
    let invalid = waivers::declared_waivers(assessed.service).filter_map(|(kind, waiver)| {
        let (problem, next) = if !Kind::all().any(|known| known.label() == kind) {
            let kinds: Vec<&str> = Kind::all().map(Kind::label).collect();
            ("names an unknown check", format!("use one of {}", kinds.join(", ")))
        } else if waiver.is_none() {
            ("is malformed", format!("write it as \"{}\"", waivers::WAIVER_FORMAT))
        } else {
            return None;
        };
        let text = format!("the annotation {}{kind} {problem}, and is ignored", waivers::PREFIX);
        Some(finding(Kind::InvalidWaiver, text, &next))
    });
    gaps.chain(invalid).collect()
}

#[cfg(test)]
mod tests {
    use holdfast_report::AlertCounts;
    use holdfast_types::spec::{Check, CheckEffect, CheckKind, HeartbeatCheck};
    use holdfast_wire::pb::v1 as pb;
    use serde_json::json;

    use super::super::check;
    use super::super::gaps::assess;
    use super::super::targets::tests::add_slo;
    use super::super::tests::inventory;
    use super::*;
    use crate::forecast::tests::june;

    fn backlog(cluster: &Inventory, is_filtered: bool) -> Backlog<'_> {
        Backlog::new(&assess(cluster), std::slice::from_ref(cluster), is_filtered)
    }

    /// Returns these fields of each item as a line.
    fn lines(backlog: &Backlog<'_>, keys: &[&str]) -> Vec<String> {
        let line = |item: &BacklogItem<'_>| {
            let fields = keys.iter().map(|key| match *key {
                "service" => item.service.map_or("-", |service| service.id.name()),
                "owner" => item.owner().unwrap_or("-"),
                "kind" => item.finding.check,
                "next_step" => item.finding.next_step(),
                _ => item.finding.text.as_str(),
            });
            fields.collect::<Vec<_>>().join(" ")
        };
        backlog.items.iter().map(line).collect()
    }

    fn annotate(cluster: &mut Inventory, name: &str, text: &str) {
        let annotations = &mut cluster.services[0].0.context.metadata.annotations;
        annotations.insert(name.to_owned(), text.to_owned());
    }

    fn add_sla(cluster: &mut Inventory, service: &str, bad: f64) {
        let labels = json!({ "sla": "acme" });
        let sla = json!({ "service": service, "target": 99.9, "owner": "sales", "labels": labels });
        add_slo(cluster, "contract", sla);
        let (budget, now) = june(10, bad);
        cluster.signals.budgets = vec![budget];
        cluster.now = now;
    }

    #[test]
    fn findings_of_all_kinds_are_ranked_with_their_owners() {
        let mut cluster = inventory(&[("region: us", "region: eu")]);
        let wiki = [("name: shop }", "name: wiki }"), ("tier: 0", "tier: 3"), ("team: pay, ", "")];
        cluster.services.extend(inventory(&wiki).services);
        cluster.with_slo = None;
        cluster.known_since = None;
        add_sla(&mut cluster, "wiki", 1296.0);
        let task = |owner: &str, due_ms| pb::FollowUp {
            owner: owner.to_owned(),
            due_ms: Some(due_ms),
            ..Default::default()
        };
        let follow_ups = vec![task("ben", 0), task("eve", cluster.now.0)];
        let services = vec!["wiki".to_owned(), "shop".to_owned()];
        cluster.signals.incidents =
            vec![pb::Incident { services, follow_ups, ..Default::default() }];
        let alerts = |service: &str, fired, transient| {
            let counts = AlertCounts { fired, transient, acknowledged: 0 };
            ("Flaky".to_owned(), service.parse::<ServiceId>().ok(), counts)
        };
        cluster.signals.alerts = vec![
            alerts("shop", 10, 5),
            alerts("wiki", 11, 5),
            alerts("wiki", 4, 4),
            alerts("", 6, 6),
        ];
        let weekly = HeartbeatCheck { ttl: std::time::Duration::from_secs(8 * 86_400) };
        let mut backup =
            Check::new("backup".parse().expect("a name"), CheckKind::Heartbeat(weekly));
        backup.effect = CheckEffect::Advisory;
        for (service, _) in &mut cluster.services {
            service.checks.push(backup.clone());
        }
        let key = "ServiceDegraded/shop:check:backup".to_owned();
        cluster.signals.current_alerts = vec![pb::Alert { key, ..Default::default() }];
        let expected = [
            "wiki sales sla_breach",
            "shop pay late_job",
            "shop ben follow_up",
            "shop pay second_region",
            "shop pay noisy_alert",
            "- - noisy_alert",
            "wiki sales sla_margin",
            "wiki - owner",
        ];
        assert_eq!(lines(&backlog(&cluster, false), &["service", "owner", "kind"]), expected);
        assert_eq!(backlog(&cluster, true).count(), 7, "a filter omits what has no service");
    }

    #[test]
    fn the_breach_of_an_sla_is_forecast_before_it_happens() {
        let found = |bad: f64, exhausted_at_ms: Option<u64>| {
            let mut cluster = inventory(&[]);
            add_slo(&mut cluster, "internal", json!({ "service": "shop", "target": 99.95 }));
            add_sla(&mut cluster, "shop", bad);
            cluster.signals.budgets[0].windows[0].exhausted_at_ms = exhausted_at_ms;
            lines(&backlog(&cluster, false), &["finding"]).concat()
        };
        let soon: Timestamp = "2026-06-12T00:00:00Z".parse().expect("a moment");
        assert_eq!(found(100.0, None), "");
        for (bad, recent, expected) in [
            (1296.0, None, "runs out at 2026-06-21T00:00:00.000Z at the average rate"),
            (1296.0, Some(soon.0), "runs out at 2026-06-12T00:00:00.000Z at the last hour's rate"),
            (2600.0, None, "is exhausted"),
        ] {
            assert_eq!(
                found(bad, recent),
                format!("the budget of SLA contract (month) {expected}")
            );
        }
    }

    #[test]
    fn an_expired_waiver_brings_the_gap_back_and_closes_the_gate() {
        let mut cluster = inventory(&[("region: us", "region: eu")]);
        annotate(&mut cluster, "waiver/second_region", "until 2026-06-30 by ann: one site");
        annotate(&mut cluster, "waiver/owner", "until 2026-12-31 by ben: no team yet");
        let register = |cluster: &Inventory| {
            let entries = backlog(cluster, false).waivers.into_iter();
            let lines = entries.map(|entry| {
                format!("{} {} {}", entry.kind, entry.state.label(), entry.waiver.accepted_by)
            });
            lines.collect::<Vec<_>>()
        };
        assert_eq!(register(&cluster), ["second_region active ann", "owner unused ben"]);
        assert_eq!(backlog(&cluster, false).count(), 0);
        assert_eq!(check(&assess(&cluster), &[], 100), Ok(()));

        cluster.now = Timestamp(cluster.now.0 + 86_400_000);
        cluster.known_since = None;
        assert_eq!(register(&cluster)[0], "second_region expired ann");
        assert_eq!(
            lines(&backlog(&cluster, false), &["finding"]),
            ["no endpoint in a second region; the waiver by ann expired after 2026-06-30"]
        );
        assert!(check(&assess(&cluster), &[], 100).is_err());
    }

    #[test]
    fn a_waiver_of_an_unknown_kind_is_invalid() {
        let mut cluster = inventory(&[("region: us", "region: eu")]);
        annotate(&mut cluster, "waiver/secnd_region", "until 2026-12-31 by ann: one site");
        let rows = backlog(&cluster, false);
        assert_eq!(lines(&rows, &["kind"]), ["second_region", "invalid_waiver"]);
        assert!(lines(&rows, &["next_step"])[1].contains("second_region"), "{rows:?}");
    }

    #[test]
    fn a_malformed_waiver_hides_nothing() {
        let mut cluster = inventory(&[("region: us", "region: eu")]);
        annotate(&mut cluster, "waiver/second_region", "forever");
        let kinds = lines(&backlog(&cluster, false), &["kind"]);
        assert_eq!(kinds, ["second_region", "invalid_waiver"]);
    }
}
