//! The appendix of a report: its formulas, its source, and digests that pin both down.

use std::collections::BTreeMap;

use holdfast_ops::resource::{ResourceKind, ResourceSpec};
use holdfast_state::audit::chain::{Hash, Head, Record};
use holdfast_state::log::event::Event;
use holdfast_types::Timestamp;

use crate::recipe::Formulas;
use crate::request::{Periods, ReportRequest, ReportScope};
use crate::sheet::{Figure, Layout, Sheet};

/// Name of the sheet for programs.
pub(crate) const KEY: &str = "method";

const LAYOUT: Layout = Layout {
    key: KEY,
    title: "Method",
    if_empty: "",
    columns: &[("subject", "subject"), ("text", "method")],
};

/// What the figures mean up to formula version 4.
///
/// The text of a released version cannot change, because `report verify` compares it.
const DEFINITIONS: [(&str, &str); 11] = [
    ("raw", "1 − bad / measured, in time or events. Percentages are cut, and never rounded up."),
    (
        "adjusted",
        "The same with exclusions. Excluded time counts as good (neutral), or not at all (drop).",
    ),
    ("coverage", "Measured time / all time. Below 90 %, the data is insufficient."),
    (
        "budget left",
        "1 − bad / ((1 − target) × whole period), adjusted. The terms are those at the end of the report.",
    ),
    ("trend", "Adjusted availability less that of the period before, in percentage points."),
    (
        "failure",
        "Every served endpoint is down, from the first failed probe on. Outages less than 5 minutes apart are one failure. It belongs to the period in which it began. Exclusions do not apply.",
    ),
    ("MTBF", "Of a service: time up / failures. In Times: from mitigation to the next failure."),
    (
        "MTTD, MTTA",
        "From the first failed probe to the verdict, and from there to the first acknowledged alert of the service.",
    ),
    (
        "MTTM, MTTR",
        "From the first failed probe until the last outage of a failure ends, and until all failed endpoints are up. Unfinished ones are not counted.",
    ),
    (
        "median, p90",
        "p90 is the nearest rank. The true median lies between its bounds with 95 % confidence, from n = 6 on. Means of few times say little.",
    ),
    (
        "recovery time",
        "From the first failed probe, or an order, until all asked name servers and resolvers gave the new answer.",
    ),
];

/// What the first formulas say besides.
const OF_FIRST: [(&str, &str); 1] = [(
    "without a service",
    "Incidents and changes of several services, or of none, are listed in every scope.",
)];

/// What the second formulas say besides.
const OF_SECOND: [(&str, &str); 2] = [
    (
        "without a verdict",
        "Such time is not down. But an outage that loses its verdict has no MTTM, and its MTTR waits until the endpoints are up.",
    ),
    (
        "without a service",
        "Incidents and changes that name no service are listed only in the report on all services.",
    ),
];

/// What the fourth formulas add to the second.
const OF_FOURTH: [(&str, &str); 6] = [
    (
        "journey",
        "Down while too few of its services are up, by its rule at the end of the report and since that rule applies. Exclusions do not apply.",
    ),
    (
        "failed change",
        "A reported change that is the likeliest cause of a failure in the period. Its recovery is the time to mitigate that failure.",
    ),
    (
        "failover success",
        "Failovers that reached all queried servers in time / measured failovers. Superseded ones are not counted.",
    ),
    (
        "recurrence",
        "Failures or incidents with the same service and cause, if both periods together have at least two.",
    ),
    (
        "transient alert",
        "It resolved within 5 minutes without an acknowledgement. Alerts of severity info are not counted; muted ones are.",
    ),
    (
        "manual action",
        "A command by which a person acknowledges an alert, sets an override, pauses failover, or starts or controls a plan run.",
    ),
];

/// What the figures mean from formula version 5 on.
const CURRENT_DEFINITIONS: [(&str, &str); 22] = [
    ("raw", "1 − bad / measured, counted in time or events. Percentages are rounded down."),
    (
        "adjusted",
        "Raw availability with exclusions applied. Excluded time counts as good (neutral) or is \
         ignored (drop).",
    ),
    ("coverage", "Measured time / total time. Data is considered insufficient below 90 %."),
    (
        "budget left",
        "1 − bad / ((1 − target) × whole period), with exclusions applied. It uses the SLO as \
         defined at the end of the report.",
    ),
    ("trend", "Change in adjusted availability since the previous period, in percentage points."),
    (
        "failure",
        "All served endpoints are down, counted from the first failed probe. Outages less than 5 \
         minutes apart count as one failure, in the period in which it began. Exclusions do not \
         apply.",
    ),
    (
        "MTBF",
        "For a service: uptime / number of failures. In the Times table: the time from mitigation \
         to the next failure.",
    ),
    (
        "MTTD, MTTA",
        "MTTD runs from the first failed probe until the failure is confirmed. MTTA runs from \
         then until an alert of the service is first acknowledged.",
    ),
    (
        "MTTM, MTTR",
        "Both start at the first failed probe. MTTM ends with the last outage of the failure, and \
         MTTR when all failed endpoints are up. Unfinished intervals are not counted.",
    ),
    (
        "median, p90",
        "p90 uses the nearest-rank method. With at least 6 samples, the bounds of the median are \
         a 95 % confidence interval. Means of small samples are unreliable.",
    ),
    (
        "recovery time",
        "From the first failed probe or the manual request until all queried name servers and \
         resolvers returned the new answer.",
    ),
    (
        "without a verdict",
        "Time with unknown health does not count as downtime. An outage during which health \
         becomes unknown has no MTTM, and its MTTR runs until the endpoints are up.",
    ),
    (
        "without a service",
        "Incidents and changes that name no service are listed only in the report on all \
         services.",
    ),
    (
        "journey",
        "A journey is down while too few of its services are up. Its latest definition in the \
         report is used, from the time it took effect. Exclusions do not apply.",
    ),
    (
        "failed change",
        "A reported change that is the most likely cause of a failure in the period. Its recovery \
         time is the time to mitigate that failure.",
    ),
    (
        "failover success",
        "The share of measured failovers that reached all queried servers in time. Superseded \
         failovers are not counted.",
    ),
    (
        "recurrence",
        "Two or more failures or incidents with the same service and cause, across this period \
         and the previous one.",
    ),
    (
        "transient alert",
        "An alert that resolved within 5 minutes without being acknowledged. Muted alerts are \
         counted, but those of severity info are not.",
    ),
    (
        "manual action",
        "A command by which a person acknowledges an alert, sets an override, pauses failover, or \
         starts or controls a plan run.",
    ),
    (
        "rollback success",
        "The share of rollbacks after which all failures caused by the change were mitigated \
         within 15 minutes.",
    ),
    (
        "precision",
        "The share of fired alerts that opened an incident, or fired during an incident opened \
         for their service.",
    ),
    (
        "share muted",
        "The share of fired alerts that began under a silence or a maintenance window. Muting is \
         recorded from cluster version 19.",
    ),
];

/// Returns the definitions that a report with these formulas prints.
fn term_definitions(formulas: Formulas) -> impl Iterator<Item = (&'static str, &'static str)> {
    let tables: &[&[(&str, &str)]] = match formulas {
        Formulas::First => &[&DEFINITIONS, &OF_FIRST],
        Formulas::Second | Formulas::Third => &[&DEFINITIONS, &OF_SECOND],
        Formulas::Fourth => &[&DEFINITIONS, &OF_SECOND, &OF_FOURTH],
        Formulas::Fifth => &[&CURRENT_DEFINITIONS],
    };
    tables.concat().into_iter()
}

/// The digest of each declared service and objective of a scope.
#[derive(Debug, Default)]
pub(crate) struct Declarations(BTreeMap<String, String>);

impl Declarations {
    pub(crate) fn record(&mut self, record: &Record, scope: &ReportScope) {
        let service = record.content.service.as_ref().filter(|service| scope.covers(service));
        match (&record.content.event, service) {
            (Event::ServiceApplied { digest }, Some(service)) => {
                self.0.insert(format!("service/{service}"), digest.clone());
            }
            (Event::ServiceDeleted, Some(service)) => {
                self.0.remove(&format!("service/{service}"));
            }
            (Event::ResourceApplied { resource }, _) => {
                let ResourceSpec::Slo(slo) = &resource.spec else { return };
                let key = format!("slo/{}", resource.name);
                self.0.remove(&key);
                if scope.has_objective(&resource.name, &slo.service) {
                    let json = serde_json::to_vec(&record.as_written(resource));
                    self.0.insert(key, Hash::of(&json.expect("it is plain data")).to_string());
                }
            }
            (Event::ResourceDeleted { key }, _) if key.kind == ResourceKind::Slo => {
                self.0.remove(&format!("slo/{}", key.name));
            }
            _ => {}
        }
    }

    pub(crate) fn digest(&self) -> Hash {
        let lines = self.0.iter().map(|(key, digest)| format!("{key} {digest}\n"));
        Hash::of(lines.collect::<String>().as_bytes())
    }
}

/// What the appendix says.
#[derive(Debug)]
pub(crate) struct Method<'a> {
    pub(crate) request: &'a ReportRequest,
    pub(crate) periods: &'a Periods,
    pub(crate) declarations: Hash,
    pub(crate) chain: Head,
    pub(crate) began_at: Timestamp,
}

impl Method<'_> {
    pub(crate) fn sheet(&self) -> Sheet {
        let Self { request, periods, declarations, chain, began_at } = self;
        let ReportScope { title, services, objectives } = &request.scope;
        let listed = |names: Option<Vec<String>>| {
            Figure::text(names.map_or_else(|| "all".to_owned(), |names| names.join(", ")))
        };
        let services = services.as_ref().map(|all| all.iter().map(ToString::to_string).collect());
        let objectives =
            objectives.as_ref().map(|all| all.iter().map(ToString::to_string).collect());
        let facts = [
            ("scope", Figure::text(title)),
            ("services", listed(services)),
            ("objectives", listed(objectives)),
            ("period", Figure::text(&periods.name)),
            ("time zone", Figure::text(&request.zone)),
            ("from", Figure::At(periods.present.from)),
            ("until", Figure::At(periods.present.until)),
            ("source", Figure::text("The audit log: verdicts of a quorum, and recorded events.")),
            ("first record", Figure::At(*began_at)),
            ("audit records", Figure::text(format_args!("1..{}", chain.length))),
            ("audit head", Figure::text(chain.hash)),
            ("declarations", Figure::text(declarations)),
            ("formulas", Figure::text(periods.formulas as u8)),
        ];
        let definitions =
            term_definitions(periods.formulas).map(|(subject, text)| (subject, Figure::text(text)));
        let rows = facts.into_iter().chain(definitions);
        Sheet::new(&LAYOUT, rows.map(|(subject, figure)| vec![Figure::text(subject), figure]))
    }
}
