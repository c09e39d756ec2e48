//! Reports against figures that were worked out beforehand, and against the live state.

use std::time::Duration;

use holdfast_failover::propagation::{Convergence, Ending, Figures};
use holdfast_ops::alert::{AlertKey, Severity, Span};
use holdfast_ops::incident::{
    ChangeDetails, ChangeReport, IncidentCause, IncidentChange, IncidentStatus, NewIncident,
    NewNote,
};
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_state::audit::chain::Record;
use holdfast_state::recovery::drill::DrillChange;
use holdfast_state::recovery::run::{RunOf, RunRequest};
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::ServiceId;
use holdfast_types::id::IncidentId;
use holdfast_types::spec::{CheckKind, TcpCheck};
use serde_json::{Value, json};

use super::group::{Group, declaration, read, service, time};
use crate::{
    ReportError, ReportForm, ReportRecipe, ReportRequest, ReportScope, Reporting, first_difference,
};

const FORMS: [ReportForm; 4] =
    [ReportForm::Markdown, ReportForm::Html, ReportForm::Csv, ReportForm::Json];
const ODD: &str = "=1+1 <script>|[a](b) holdfast-report:1:AA";

pub(super) fn march() -> ReportRequest {
    let (period, zone) = ("2027-03".to_owned(), "UTC".to_owned());
    ReportRequest {
        period,
        zone,
        until: None,
        teams: [].into(),
        split_at: None,
        scope: ReportScope::all(),
    }
}

fn fed(request: ReportRequest, records: &[Record]) -> Result<Reporting, ReportError> {
    let mut reporting = Reporting::new(request)?;
    records.iter().try_for_each(|record| reporting.record(record))?;
    Ok(reporting)
}

fn written(request: ReportRequest, records: &[Record], form: ReportForm) -> String {
    fed(request, records).and_then(|one| one.report()).expect("there is a report").written(form)
}

pub(super) fn data(request: ReportRequest, records: &[Record]) -> Value {
    serde_json::from_str(&written(request, records, ReportForm::Json)).expect("it is JSON")
}

#[track_caller]
pub(super) fn has(row: &Value, expected: Value) {
    for (key, value) in expected.as_object().expect("it is an object") {
        assert_eq!(row.get(key), Some(value), "{key} of {row:#}");
    }
}

fn converge(group: &mut Group) {
    let service: ServiceId = read("shop");
    let all = |seconds| {
        let time = Some(Duration::from_secs(seconds));
        Figures { asked: 3, agreed: 3, t50: time, t95: time, t100: time }
    };
    let convergence = Convergence {
        epoch: group.state.snapshot().services.get(&service).expect("it is declared").epoch,
        ending: Ending::Converged,
        followed: Duration::from_secs(30),
        servers: all(2),
        resolvers: all(30),
        stragglers: Vec::new(),
        faults: Vec::new(),
        serial_skew: None,
        unfollowed: 0,
    };
    group.apply_as(Actor::system(), Command::RecordConvergence { term: 1, service, convergence });
}

/// `shop` is down for 10 minutes in February. In March it fails over once, and is down for an hour.
pub(super) fn two_months() -> (Group, IncidentId) {
    let mut group = Group::new();
    let slo = json!({ "service": "shop", "target": 99.9, "windows": ["month"] });
    group.declare(ResourceKind::Slo, "shop-up", slo);
    group.at("02-10 12:00:10").sees("shop", "e1 e2", false, 10);
    group.at("02-10 12:10:02").sees("shop", "e1 e2", true, 2);
    group.at("03-05 11:56:00").apply(Command::ReportChange(ChangeReport::Begin {
        service: Some(read("shop")),
        author: String::new(),
        text: ODD.into(),
        link: String::new(),
        key: String::new(),
        details: ChangeDetails::default(),
    }));
    group.at("03-05 12:00:10").sees("shop", "e1", false, 10);
    converge(group.at("03-05 12:00:40"));
    let key = AlertKey::new("EndpointDown", "shop:e1");
    let acknowledge = Command::AcknowledgeAlert { key, comment: "mine".into(), withdraw: false };
    group.at("03-05 12:01:10").apply(acknowledge);
    group.at("03-05 12:30:02").sees("shop", "e1", true, 2);
    group.at("03-20 08:00:20").sees("shop", "e1 e2", false, 20);
    let incident = group.at("03-20 08:05:00").apply(Command::OpenIncident(NewIncident {
        title: ODD.into(),
        severity: Severity::Critical,
        services: [read("shop")].into(),
        began_at: None,
    }));
    group.at("03-20 09:00:02").sees("shop", "e1 e2", true, 2);
    group.at("04-01 06:00:00");
    (group, IncidentId(incident))
}

/// Excludes the first half of the hour in March.
fn exclude(group: &mut Group) {
    let mut spec = json!({
        "type": "force_majeure", "matchers": ["service=shop"], "reason": "flood", "author": "ann",
        "from": "2027-03-20T08:00:00Z", "until": "2027-03-20T08:30:00Z", "approved_by": "ben",
    });
    let approval = declaration(ResourceKind::Exclusion, "flood", spec.clone());
    spec.as_object_mut().expect("it is an object").remove("approved_by");
    group.declare(ResourceKind::Exclusion, "flood", spec);
    group.apply_as(Actor::new(ActorKind::Person, "ben"), approval);
}

#[test]
fn a_month_has_its_failures_with_their_times() {
    let report = data(march(), &two_months().0.records);
    let up = 31 * 86_400_000_u64 - 3_610_000;
    has(
        &report["services"][0],
        json!({
            "service": "shop", "failures": 2, "down_ms": 3_610_000, "mtbf_ms": up / 2, "failovers": 1,
            "incidents": 1, "previous_failures": 1, "previous_down_ms": 600_000,
        }),
    );
    has(&report["services"][1], json!({ "service": "web", "failures": 0, "mtbf_ms": null }));
    let change = format!("{}: {ODD}", report["changes"][0]["change"]);
    has(
        &report["failures"][0],
        json!({
            "at": "2027-03-05T12:00:00.000Z", "detect_ms": 10_000, "acknowledge_ms": 60_000,
            "mitigate_ms": 10_000, "restore_ms": 1_800_000, "likely_change": change,
        }),
    );
    has(
        &report["failures"][1],
        json!({
            "acknowledge_ms": null, "mitigate_ms": 3_600_000, "likely_change": null,
        }),
    );
    has(
        &report["times"][1],
        json!({
            "measure": "MTTD", "n": 2, "median_ms": 15_000, "p90_ms": 20_000, "previous_n": 1,
        }),
    );
    has(
        &report["failovers"][0],
        json!({
            "from": "eu", "to": "us", "detect_ms": 10_000, "decide_ms": 0, "servers_ms": 2000,
            "resolvers_ms": 30_000, "recovery_ms": 40_000, "ending": "converged",
        }),
    );
    has(&report["incidents"][0], json!({ "title": ODD, "service": "shop", "close_ms": null }));
}

#[test]
fn availability_is_that_of_the_live_ledger() {
    let (mut group, _) = two_months();
    exclude(&mut group);
    let report = data(march(), &group.records);
    let row = &report["objectives"][0];
    // 3,610 s and 1,810 s of 31 days; the budget is 2,678.4 s; February lost 600 s of 28 days.
    has(
        row,
        json!({
            "objective": "shop-up", "target_percent": 99.9, "raw_percent": 99.8652,
            "adjusted_percent": 99.9324, "coverage_percent": 100.0, "raw_down_ms": 3_610_000,
            "adjusted_down_ms": 1_810_000, "budget_left_percent": 32.4223, "result": "met",
            "previous_percent": 99.9751, "trend_points": -0.0427,
        }),
    );
    has(
        &report["exclusions"][0],
        json!({
            "type": "force_majeure", "author": "ann", "approved_by": "ben", "afterwards": "yes",
        }),
    );
    let view = group.state.view();
    let live = view.objectives.get(&read("shop-up")).expect("it is declared");
    let window = Span { from: time("03-01 00:00:00"), until: time("04-01 00:00:00") };
    let live = live.attainment(window, group.now);
    for (key, figures) in [("raw_percent", live.raw), ("adjusted_percent", live.adjusted)] {
        let reported = row[key].as_f64().expect("it is a number");
        let cut = 100.0 * figures.availability.expect("there is data") - reported;
        assert!((0.0..0.0001).contains(&cut), "{key}: {cut}");
    }
}

#[test]
fn only_later_records_that_change_a_figure_change_a_byte() {
    let (mut group, incident) = two_months();
    let all = |group: &Group| FORMS.map(|form| written(march(), &group.records, form));
    let first = all(&group);
    group.at("04-02 10:00:10").sees("shop", "e1", false, 10);
    group.at("04-02 11:00:00").sees("shop", "e1", true, 0);
    group.declare(ResourceKind::Slo, "shop-up", json!({ "service": "shop", "target": 99.0 }));
    let key = ResourceKey { kind: ResourceKind::Slo, name: read("shop-up") };
    assert_eq!(all(&group), first);

    let (status, cause) = (Some(IncidentStatus::Resolved), Some(IncidentCause::Network));
    let note = NewNote { text: "over".into(), status, cause, ..NewNote::default() };
    let change = IncidentChange::Note(note);
    group.at("04-03 08:05:00").apply(Command::ChangeIncident { id: incident, change });
    let closed = json!({ "close_ms": 14 * 86_400_000, "cause": "network" });
    has(&data(march(), &group.records)["incidents"][0], closed);
    let second = all(&group);
    exclude(&mut group);
    let third = all(&group);
    assert_ne!(third, second);
    group.apply(Command::DeleteResource { key, if_revision: None });
    assert_eq!(all(&group), third);

    for text in [first, second, third].iter().flatten() {
        let ReportRecipe { request, form, through, .. } =
            ReportRecipe::of(text).expect("it has one");
        let through = usize::try_from(through).expect("it is small");
        assert_eq!(written(request, &group.records[..through], form), *text);
    }
}

#[test]
fn an_outage_across_the_end_of_a_month_is_divided_in_the_time_zone() {
    let mut group = Group::new();
    // April begins at 22:00 UTC in Paris. The verdict comes after that.
    group.at("03-31 22:00:05").sees("web", "e1 e2", false, 15);
    group.at("03-31 22:01:00").sees("web", "e1 e2", true, 0);
    // Within five minutes, so it is the same failure.
    group.at("03-31 22:04:00").sees("web", "e1 e2", false, 0);
    group.at("03-31 22:05:00").sees("web", "e1 e2", true, 0);
    let scope = ReportScope::of("team web".into(), [read("web")]);
    let paris = ReportRequest { zone: "Europe/Paris".into(), scope, ..march() };
    let report = data(paris.clone(), &group.records);
    // The clocks skip an hour.
    let up = (31 * 24 - 1) * 3_600_000_u64 - 10_000;
    assert_eq!(report["services"].as_array().map(Vec::len), Some(1));
    has(&report["services"][0], json!({ "failures": 1, "down_ms": 10_000, "mtbf_ms": up }));
    has(&report["failures"][0], json!({ "down_ms": 130_000, "mitigate_ms": 310_000 }));
    let april = data(ReportRequest { period: "2027-04".into(), ..paris }, &group.records);
    has(&april["services"][0], json!({ "failures": 0, "down_ms": 120_000 }));
}

#[test]
fn a_failure_begins_when_the_downtime_of_the_objective_does() {
    let mut group = Group::new();
    group.declare(ResourceKind::Slo, "shop-up", json!({ "service": "shop", "target": 99.9 }));
    // The observer's clock is an hour behind, and a verdict is dated back by 30 minutes at most.
    group.at("03-05 12:00:00").sees("shop", "e1", false, 3600);
    let report = data(march(), &group.records);
    has(&report["failures"][0], json!({ "down_ms": 1_800_000, "detect_ms": 1_800_000 }));
    has(&report["objectives"][0], json!({ "raw_down_ms": 1_800_000 }));
}

#[test]
fn a_scope_leaves_the_others_out() {
    let records = two_months().0.records;
    let scope = ReportScope::of("service web".into(), [read("web")]);
    let report = data(ReportRequest { scope, ..march() }, &records);
    for sheet in ["objectives", "failures", "failovers", "incidents", "changes"] {
        assert_eq!(report[sheet], json!([]), "{sheet}");
    }
}

#[test]
fn a_vendor_reads_only_of_its_own_objectives_and_services() {
    let mut group = Group::new();
    for name in ["ours", "theirs"] {
        group.declare(ResourceKind::Slo, name, json!({ "service": "shop", "target": 99.9 }));
    }
    group.at("03-05 11:59:00").apply(Command::ReportChange(ChangeReport::Begin {
        service: None,
        author: String::new(),
        text: "secret change".into(),
        link: String::new(),
        key: String::new(),
        details: ChangeDetails::default(),
    }));
    group.at("03-05 12:00:00").sees("shop", "e1 e2", false, 0);
    for (title, services) in [("secret", ""), ("secret too", "web"), ("(both): fail", "shop web")] {
        let (title, severity) = (title.into(), Severity::Error);
        let services = services.split_whitespace().map(read).collect();
        group.apply(Command::OpenIncident(NewIncident {
            title,
            severity,
            services,
            began_at: None,
        }));
    }
    let scope = ReportScope::of("vendor acme".into(), [read("shop")]);
    let scope = ReportScope { objectives: Some([read("theirs")].into()), ..scope };
    let request = ReportRequest { scope, ..march() };
    let text = written(request.clone(), &group.records, ReportForm::Csv);
    for hidden in ["secret", "web", ",ours"] {
        assert!(!text.contains(hidden), "{hidden}: {text}");
    }
    let report = data(request, &group.records);
    has(&report["objectives"][0], json!({ "objective": "theirs" }));
    has(&report["incidents"][0], json!({ "title": "(both): fail", "service": "shop" }));
    has(&report["services"][0], json!({ "incidents": 1, "failures": 1 }));

    let all = data(march(), &group.records);
    has(&all["incidents"][0], json!({ "title": "secret", "service": null }));
    has(&all["incidents"][2], json!({ "service": "shop, web" }));
    has(&all["services"][1], json!({ "service": "web", "incidents": 2 }));
    let change = format!("{}: secret change", all["changes"][0]["change"]);
    has(&all["failures"][0], json!({ "likely_change": change }));
}

#[test]
fn a_lost_verdict_is_no_recovery_and_too_little_data_meets_no_objective() {
    let mut group = Group::new();
    group.declare(ResourceKind::Slo, "up", json!({ "service": "shop", "target": 99.9 }));
    group.at("03-05 12:00:00").sees("shop", "e1 e2", false, 0);
    // Another check begins without a verdict.
    let mut changed = service("shop");
    changed.checks[0].kind = CheckKind::Tcp(TcpCheck { port: Some(81), ..TcpCheck::default() });
    group.at("03-05 12:01:00").apply(Command::ApplyService { service: changed, if_revision: None });
    let unseen = json!({ "down_ms": 60_000, "mitigate_ms": null, "restore_ms": null });
    has(&data(march(), &group.records)["failures"][0], unseen);
    group.at("03-15 12:00:00").sees("shop", "e1 e2", true, 0);
    let report = data(march(), &group.records);
    has(&report["failures"][0], json!({ "down_ms": 60_000, "restore_ms": 10 * 86_400_000 }));
    has(&report["objectives"][0], json!({ "result": "insufficient data" }));
}

#[test]
fn a_target_that_was_lowered_within_the_period_is_shown_as_changed() {
    let mut group = Group::new();
    let declare = |group: &mut Group, target: f64| {
        group.declare(ResourceKind::Slo, "up", json!({ "service": "shop", "target": target }));
        data(march(), &group.records)["objectives"][0]["terms_changed"].clone()
    };
    assert_eq!(declare(&mut group, 99.99), Value::Null);
    assert_eq!(declare(group.at("02-28 23:00:00"), 99.9), Value::Null);
    assert_eq!(declare(group.at("03-31 23:00:00"), 99.0), "2027-03-31T23:00:00.000Z");
}

#[test]
fn the_summary_and_the_review_are_absent_if_the_recipe_predates_them() {
    let records = two_months().0.records;
    let [markdown, html, ..] = FORMS.map(|form| written(march(), &records, form));
    assert!(markdown.contains("holdfast-report:5:") && html.contains("holdfast-report:5:"));
    let summary = html.split("<h2 id=").next().expect("it has a start");
    for expected in ["</strong> availability", "<strong>1</strong> failover<", "<title>2027-03-"] {
        assert!(summary.contains(expected), "{expected}: {summary}");
    }
    let earlier = ReportRecipe::of(&html.replace("-report:5:", "-report:3:")).expect("it has one");
    let mut reporting = Reporting::again(&earlier).expect("it is valid");
    records.iter().try_for_each(|record| reporting.record(record)).expect("they are a chain");
    let again = reporting.report().expect("there is a report").written(ReportForm::Html);
    assert!(again.contains("holdfast-report:3:") && !again.contains("svg"), "{again}");
    for added in
        ["Delivery stability", "Recurrence", "Alert quality", "Manual actions", "transient"]
    {
        assert!(html.contains(added) && !again.contains(added), "{added}");
    }
    assert!(again.contains("<h2 id=\"downtime\">"), "{again}");
    assert!(html.contains("Percentages are rounded down"), "{html}");
    assert!(again.contains("Percentages are cut"), "released wording is kept: {again}");
}

#[test]
fn texts_of_users_stay_text() {
    let records = two_months().0.records;
    let [markdown, html, csv, _] = FORMS.map(|form| written(march(), &records, form));
    assert!(markdown.contains(r"\=1+1 \<script\>\|\[a\](b)"), "{markdown}");
    assert!(html.contains("script") && !html.contains("<script"), "{html}");
    assert!(csv.contains(",title,'=1+1") && !csv.contains(",=1"), "{csv}");
}

#[test]
fn a_changed_report_or_chain_is_found() {
    let mut records = two_months().0.records;
    let text = written(march(), &records, ReportForm::Markdown);
    assert_eq!(first_difference(&text.replace('\n', "\r\n"), &text), None);
    let better = text.replacen("99.8652", "99.9652", 1);
    let found = first_difference(&better, &text).expect("they differ");
    assert!(found.computed.is_some_and(|line| line.contains("99.8652")), "{found:?}");
    let longer = format!("{text}more");
    assert_eq!(first_difference(&longer, &text).map(|found| found.computed), Some(None));
    assert_eq!(ReportRecipe::of("# A page"), Err(ReportError::NoRecipe));
    assert_eq!(ReportRecipe::of("holdfast-report:9:AA"), Err(ReportError::OtherFormulas(9)));

    let refused = |records: &[Record]| fed(march(), records).err();
    assert_eq!(refused(&records[1..]), Some(ReportError::Gap { expected: 1, found: 2 }));
    let Record { previous, mut content, hash, .. } = records[8].clone();
    content.at.0 += 1;
    records[8] = Record::from_parts(9, previous, content.clone(), hash);
    assert_eq!(refused(&records), Some(ReportError::Changed(9)));
    records[8] = Record::after(&records[7].head(), content, holdfast_state::State::LOGIC_VERSION);
    assert_eq!(refused(&records), Some(ReportError::Changed(10)));
}

#[test]
fn a_period_before_the_log_has_no_report() {
    let request = ReportRequest { period: "2026-Q4".into(), ..march() };
    let report = fed(request, &Group::new().records).and_then(|one| one.report());
    assert_eq!(report.err(), Some(ReportError::NoRecords("2026-Q4".into())));
}

#[test]
fn a_mistyped_service_gets_no_faultless_report() {
    let scope = ReportScope::of("shpo".into(), [read("shpo")]);
    let reporting = fed(ReportRequest { scope, ..march() }, &Group::new().records);
    let report = reporting.and_then(|one| one.report());
    assert_eq!(report.err(), Some(ReportError::NoServices("2027-03".into())));
    let scope = ReportScope::of("two".into(), [read("shpo"), read("web")]);
    let reporting = fed(ReportRequest { scope, ..march() }, &Group::new().records);
    let mut reporting = reporting.expect("the chain is whole");
    assert_eq!(reporting.undeclared(), [&read::<ServiceId>("shpo")]);
    reporting.own_up_to("shpo");
    let title = reporting.report().expect("one is declared").title;
    assert!(title.contains("two (no records of shpo)"), "{title}");
}

#[test]
fn a_period_that_lasts_is_judged_by_the_budget_of_all_of_it() {
    let records = two_months().0.records;
    for (until, result) in [("03-20 08:40:00", "within budget"), ("03-20 08:50:00", "over budget")]
    {
        let report = data(ReportRequest { until: Some(time(until)), ..march() }, &records);
        assert_eq!(report["objectives"][0]["result"], result, "{until}");
    }
}

#[test]
fn a_run_of_a_plan_is_listed_in_its_period_with_the_services_of_the_scope() {
    let mut group = Group::new();
    let steps = json!([{ "type": "wait", "duration": "7s" }, { "type": "switch" }]);
    let plan = json!({ "services": ["shop", "web"], "to": "us", "steps": steps });
    group.declare(ResourceKind::Plan, "away", plan);
    let (of, reason) = (RunOf::Plan(read("away")), "a test".into());
    let request = RunRequest { of, reason, ungraceful: false, override_rules: Vec::new() };
    group.at("03-05 12:00:00").apply(Command::StartRun(request));
    group
        .at("04-02 00:00:00")
        .apply(Command::Pause { reason: "x".into(), lasting: Duration::from_secs(60) });
    let all = data(march(), &group.records);
    let expected = json!({ "plan": "away", "services": "shop, web", "state": "succeeded" });
    has(&all["runs"][0], expected);
    has(&all["runs"][0], json!({ "act_ms": 7000, "lag_ms": null }));
    assert_eq!(all.get("drills"), None);
    let scope = ReportScope::of("web".into(), [read("web")]);
    let narrow = data(ReportRequest { scope, ..march() }, &group.records);
    has(&narrow["runs"][0], json!({ "services": "web" }));
    let april = data(ReportRequest { period: "2027-04".into(), ..march() }, &group.records);
    assert_eq!(april.get("runs"), None);
}

#[test]
fn a_drill_is_listed_with_its_target_unless_it_is_about_other_services() {
    let mut group = Group::new();
    let drill = json!({ "services": ["shop"], "fault": { "pool": "eu" }, "rto": "40s" });
    group.declare(ResourceKind::Drill, "weekly", drill);
    let start = DrillChange::Start { drill: read("weekly"), reason: String::new() };
    group.at("03-05 12:00:00").apply(Command::ChangeDrill(start));
    let abort = DrillChange::Abort { run: 1, reason: "lunch".into() };
    group.at("03-05 12:00:05").apply(Command::ChangeDrill(abort));
    group.at("04-02 00:00:00");
    let expected = json!({ "drill": "weekly", "outcome": "INTERRUPTED", "rto_ms": 40_000, "recovery_ms": null });
    has(&data(march(), &group.records)["drills"][0], expected);
    let scope = ReportScope::of("web".into(), [read("web")]);
    assert_eq!(data(ReportRequest { scope, ..march() }, &group.records).get("drills"), None);
}

#[test]
fn downtime_is_listed_in_intervals_that_end_with_the_period() {
    let (mut group, _) = two_months();
    group.at("04-30 23:50:10").sees("web", "e1 e2", false, 10);
    group.at("05-01 00:20:02").sees("web", "e1 e2", true, 2);
    group.at("06-01 06:00:00");
    let listed = |period: &str| {
        data(ReportRequest { period: period.to_owned(), ..march() }, &group.records)["downtime"]
            .take()
    };
    let row = |service: &str, from: &str, until: &str| {
        let (from, until) = (time(from), time(until));
        json!({ "service": service, "from": from.to_string(), "until": until.to_string(), "down_ms": until.0 - from.0 })
    };
    let both = [
        row("shop", "03-05 12:00:00", "03-05 12:00:10"),
        row("shop", "03-20 08:00:00", "03-20 09:00:00"),
    ];
    assert_eq!(listed("2027-03"), json!(both));
    assert_eq!(listed("2027-04"), json!([row("web", "04-30 23:50:00", "05-01 00:00:00")]));
    assert_eq!(listed("2027-05"), json!([row("web", "05-01 00:00:00", "05-01 00:20:00")]));
}

#[test]
fn an_exclusive_service_is_down_until_its_next_writer_is_writable() {
    let (mut group, mut db) = (Group::new(), service("db"));
    db.failover.failback = holdfast_types::spec::Failback::Manual;
    db.failover.exclusive = Some(Default::default());
    let epoch = holdfast_types::Epoch(
        group.apply(Command::ApplyService { service: db, if_revision: None }),
    );
    group.sees("db", "e1 e2", true, 0);
    group.at("03-02 10:00:00").sees("db", "e1", false, 3);
    let expiry = Command::ExpireLeases { grants: vec![(read("db"), epoch)] };
    group.at("03-02 10:00:10").apply_as(Actor::system(), expiry);
    group.at("04-02 00:00:00").sees("db", "e1", true, 0);
    has(
        &data(march(), &group.records)["failures"][0],
        json!({ "down_ms": 13_000, "detect_ms": 3000 }),
    );
}
