//! An external service whose DNS provider lags: summaries, alerts, SLOs, plans and drills.

use holdfast_failover::delivery::{DeliveryProblem, DeliveryReport, LagCause, ProviderReport};
use holdfast_failover::host_names::HostLookup;
use holdfast_failover::outages::Outage;

use super::*;
use crate::analysis::advice::advice;
use crate::analysis::summary::{DeliverySummary, ServiceSummarizer};
use crate::recovery::drill::{DrillChange, DrillOutcome, DrillSight};

const EU: &str = "10.0.0.1";
const US: &str = "10.0.0.2";
const UNKNOWN: &str = "203.0.113.9";

fn external(name: &str) -> Service {
    let mut service = declared(name);
    service.dns.name = named(&format!("{name}.example.org"));
    service.dns.external = true;
    service.dns.ttl = 10 * SECOND;
    service
}

fn accepted(service: &str, ttl: Duration) -> DeliveryReport {
    let service = named(service);
    DeliveryReport {
        service,
        lag: None,
        ttl,
        replaced_ttl: Duration::ZERO,
        obstacle: None,
        found: Vec::new(),
        is_empty: None,
    }
}

fn found(service: &str, cause: LagCause, values: &[&str]) -> DeliveryReport {
    let lag = Some(DeliveryProblem::new(cause, "other records"));
    let found = values.iter().copied().map(named).collect();
    DeliveryReport { lag, found, ..accepted(service, MINUTE) }
}

impl Site {
    /// Creates services whose answers the provider `corp` has accepted with a TTL of a minute.
    fn delivered(names: &[&str]) -> Self {
        let mut site = Self::with(names.iter().copied().map(external).collect());
        site.provider("corp", false);
        site.deliver(None, names.iter().map(|name| accepted(name, MINUTE)).collect());
        site.pass(5 * MINUTE);
        site
    }

    fn provider(&mut self, name: &str, dry_run: bool) {
        let spec = json!({
            "type": "cloudflare", "zone": "example.org", "zone_id": "0a", "secret": "token",
            "dry_run": dry_run,
        });
        self.declare(ResourceKind::DnsProvider, name, spec).expect("possible");
    }

    fn deliver_at(&mut self, index: u64, cause: Option<LagCause>, services: Vec<DeliveryReport>) {
        let problem = cause.map(|cause| DeliveryProblem::new(cause, "REFUSED"));
        let report = ProviderReport { term: 9, provider: named("corp"), index, problem, services };
        self.must(Command::RecordDelivery(report.into()));
    }

    fn deliver(&mut self, cause: Option<LagCause>, services: Vec<DeliveryReport>) {
        self.deliver_at(self.state.index(), cause, services);
    }

    fn accept(&mut self) {
        self.deliver(None, [accepted("db", MINUTE)].into());
    }

    fn lagging_provider(&self) -> Option<&str> {
        self.service("db").oldest_pending_delivery().map(|it| it.provider.as_str())
    }

    fn alert_text(&mut self, key: &str) -> String {
        assert_eq!(self.alerts_of(key), [key]);
        advice(&self.state.view(), &named(key)).summary
    }

    fn provider_outage_and_readiness(&mut self) -> (Outage, String) {
        let view = self.state.view();
        let status = view.services.get(&named::<ServiceId>("db")).expect("declared");
        let summary = ServiceSummarizer::new(&view, self.now, true).summarize(status);
        (summary.deliveries[0].outage(), summary.failover.describe())
    }

    fn provider_is_behind(&mut self) -> bool {
        let view = self.state.view();
        let status = view.services.get(&named::<ServiceId>("db")).expect("declared");
        DeliverySummary::all(&view, status)[0].is_behind()
    }

    /// Moves `db`, whose provider does not follow, and then `web`, which has no provider.
    fn in_two_waves(source: ObserverState, steps: Value) -> Self {
        let mut site = Self::with([external("db"), declared("web")].into());
        site.provider("corp", false);
        site.accept();
        site.pass(5 * MINUTE);
        site.see("db", &["eu"], source);
        let mut plan =
            json!({ "services": ["db", "web"], "from": "eu", "to": "us", "wave_size": 1 });
        plan["steps"] = steps;
        site.plan("away", plan);
        site.start(RunOf::Plan(named("away"))).expect("possible");
        site.pass(8 * MINUTE);
        site
    }

    fn drill_the_switch(&mut self) -> Command {
        self.plan("away", json!({ "services": ["db"], "steps": [{ "type": "switch" }] }));
        let drill = json!({ "plan": "away", "duration": "2m" });
        self.declare(ResourceKind::Drill, "move", drill).expect("possible");
        let start = DrillChange::Start { drill: named("move"), reason: String::new() };
        self.apply(person("ann"), Command::ChangeDrill(start)).expect("possible");
        self.pass(10 * SECOND);
        let run = self.state.data.drills.running().expect("it runs").id;
        Command::RecordDrillSight { run, sight: DrillSight::default() }
    }
}

#[test]
fn an_unconfirmed_failover_is_an_outage_at_once_and_alerts_across_leaders() {
    let mut site = Site::delivered(&["db"]);
    let before = site.state.index();
    site.see("db", &["eu"], ObserverState::Down);
    site.deliver_at(before, None, [accepted("db", MINUTE)].into());
    assert_eq!(site.serves("db"), "us");
    assert_eq!(site.provider_outage_and_readiness().0, Outage::Major);
    site.pass(29 * SECOND);
    assert!(site.alerts_of("ServiceDown").is_empty() && site.alerts_of("Dns").is_empty());
    site.must(Command::BeginTerm { term: 2, leader: AgentId(1) });
    site.pass(2 * SECOND);
    for key in ["ServiceDown/db", "FailedOver/db:eu", "DnsProviderLags/db:corp"] {
        let text = site.alert_text(key);
        assert!(text.contains("provider corp still has the old answer of pool eu"), "{text}");
    }
    site.accept();
    assert!(site.alerts_of("ServiceDown").is_empty() && site.alerts_of("Dns").is_empty());
    assert!(site.alert_text("FailedOver/db:eu").contains("clients go to pool us"));
    let delivery = &site.service("db").deliveries[0];
    assert!(!delivery.is_changed_by(site.state.index(), &accepted("db", MINUTE)));
}

#[test]
fn a_standing_conflict_hides_no_later_failure_and_the_provider_explains_its_services() {
    let mut site = Site::delivered(&["db", "web"]);
    let lag = Some(DeliveryProblem::new(LagCause::Conflict, "foreign records"));
    site.deliver(None, [DeliveryReport { lag, ..accepted("web", MINUTE) }].into());
    site.pass(MINUTE);
    assert!(site.alert_text("DnsProviderLags/web:corp").ends_with("foreign records"));
    site.see("db", &["eu"], ObserverState::Down);
    site.pass(31 * SECOND);
    site.deliver(Some(LagCause::Rejected), Vec::new());
    site.pass(20 * SECOND);
    assert!(site.alert_text("DnsProviderLags/corp").ends_with("for db and 1 more: REFUSED"));
    let alert = site.state.data.alerts.get(&named("DnsProviderLags/db:corp")).expect("it fires");
    let labels = ["service", "provider", "cause"].map(|name| alert.labels.get(name));
    assert_eq!(labels, ["db", "corp", "rejected"]);
    assert_eq!(alert.causes[0].as_str(), "DnsProviderLags/corp");
    let key = named("dnsprovider/corp");
    site.must(Command::DeleteResource { key, if_revision: None });
    assert!(site.alerts_of("Dns").is_empty() && site.service("db").deliveries.is_empty());
}

#[test]
fn a_provider_that_trails_constant_changes_is_not_overdue() {
    let mut site = Site::delivered(&["db"]);
    for seconds in 11..20 {
        let written = site.state.index();
        let mut service = external("db");
        service.dns.ttl = seconds * SECOND;
        site.must(Command::ApplyService { service, if_revision: None });
        site.deliver_at(written, None, [accepted("db", MINUTE)].into());
        site.pass(10 * SECOND);
        assert_eq!(site.lagging_provider(), Some("corp"));
        assert!(!site.service("db").deliveries[0].is_overdue());
    }
    site.pass(MINUTE);
    assert!(site.alerts_of("Dns").is_empty(), "no traffic change waits, and nothing has failed");
}

#[test]
fn every_live_provider_counts_and_a_new_name_starts_over() {
    let mut site = Site::delivered(&["db"]);
    site.provider("next", true);
    assert_eq!(site.lagging_provider(), None);
    site.provider("next", false);
    assert_eq!(site.lagging_provider(), Some("next"));
    site.provider("next", true);
    for (name, lagging) in [("other.example.org", Some("corp")), ("db.example.net", None)] {
        let mut service = external("db");
        service.dns.name = named(name);
        site.must(Command::ApplyService { service, if_revision: None });
        assert_eq!(site.lagging_provider(), lagging);
        assert!(site.service("db").deliveries.iter().all(|it| it.accepted.is_empty()));
    }
}

#[test]
fn a_failover_that_could_not_be_written_is_not_ready() {
    let mut site = Site::delivered(&["db"]);
    let obstacle = Some("CNAME is denied".into());
    site.deliver(None, [DeliveryReport { obstacle, ..accepted("db", MINUTE) }].into());
    let expected = "not ready: DNS provider corp would not apply a failover: CNAME is denied";
    assert_eq!(site.provider_outage_and_readiness(), (Outage::None, expected.into()));
    site.accept();
    assert_eq!(site.provider_outage_and_readiness().1, "ready (standby: us)");
}

#[test]
fn an_slo_counts_the_dead_endpoint_until_the_provider_follows() {
    let mut site = Site::delivered(&["db"]);
    let slo = json!({ "service": "db", "target": 99.9 });
    site.declare(ResourceKind::Slo, "up", slo).expect("possible");
    let is_served = |site: &Site| {
        let objective = site.state.data.objectives.values().next().expect("declared");
        objective.trails.endpoints["eu"].turns.last().is_some_and(|turn| turn.weight.is_some())
    };
    site.pass(MINUTE);
    site.see("db", &["eu"], ObserverState::Down);
    assert!(is_served(&site));
    site.accept();
    assert!(!is_served(&site));
}

#[test]
fn verify_waits_for_the_provider_and_names_the_cause() {
    let mut site = Site::delivered(&["db"]);
    site.go(json!([{ "type": "switch" }, { "type": "verify" }]));
    let seen = [(named("db"), site.service("db").epoch)].into();
    site.must(Command::RecordSeen { run: RunId(1), seen });
    site.deliver(Some(LagCause::Rejected), Vec::new());
    site.is(RunState::Running, "");
    site.pass(MINUTE);
    site.is(RunState::Blocked, "DNS provider corp has not accepted the answer: REFUSED");
    site.accept();
    site.is(RunState::Succeeded, "");
}

#[test]
fn waits_count_the_replaced_ttl_of_the_provider_from_its_write() {
    for steps in [["switch", "wait_ttl"], ["lower_ttl", "switch"]] {
        let mut site = Site::delivered(&["db"]);
        site.go(steps.iter().map(|kind| json!({ "type": kind })).collect());
        site.pass(5 * MINUTE);
        site.is(RunState::Blocked, "corp");
        site.deliver(None, [accepted("db", 30 * SECOND)].into());
        site.pass(59 * SECOND);
        site.is(RunState::Running, "");
        site.pass(20 * SECOND);
        site.is(RunState::Succeeded, "");
    }
}

#[test]
fn a_drill_fails_if_the_provider_never_follows() {
    let mut site = Site::delivered(&["db"]);
    let sight = site.drill_the_switch();
    assert!(site.apply(Actor::system(), sight).is_err());
    site.pass(3 * MINUTE);
    let run = site.state.data.drills.runs.values().next().expect("it is kept");
    assert_eq!(run.outcome, DrillOutcome::Failed);
    assert!(run.note.contains("db: DNS provider corp has not accepted"), "{}", run.note);
}

#[test]
fn a_drill_adds_the_ttl_of_the_provider_to_its_lag() {
    let mut site = Site::delivered(&["db"]);
    let sight = site.drill_the_switch();
    site.accept();
    site.must(sight);
    let run = site.state.data.drills.runs.values().next().expect("it is kept");
    assert!(run.recovery() >= Some(10 * SECOND) && run.cached() >= MINUTE, "{run:?}");
}

#[test]
fn a_written_failover_is_no_outage_although_a_later_change_lags() {
    let mut site = Site::delivered(&["db"]);
    site.see("db", &["eu"], ObserverState::Down);
    let written = site.state.index();
    let mut service = external("db");
    service.dns.ttl = MINUTE;
    site.must(Command::ApplyService { service, if_revision: None });
    site.deliver_at(written, None, [accepted("db", MINUTE)].into());
    assert_eq!(site.lagging_provider(), Some("corp"));
    assert_eq!(site.provider_outage_and_readiness().0, Outage::None);
}

#[test]
fn a_plan_is_not_ready_while_its_provider_fails() {
    let mut site = Site::delivered(&["db"]);
    site.plan("away", json!({ "services": ["db"], "steps": [{ "type": "switch" }] }));
    site.pass(MINUTE);
    site.deliver(Some(LagCause::Rejected), Vec::new());
    site.pass(5 * SECOND);
    assert!(site.alert_text("PlanNotReady/away").ends_with("corp would not follow: REFUSED"));
}

#[test]
fn a_failing_provider_is_behind_as_soon_as_it_lacks_any_change() {
    for cause in [LagCause::Unreachable, LagCause::Throttled, LagCause::Rejected] {
        let mut site = Site::with([external("db")].into());
        site.provider("corp", false);
        assert!(!site.provider_is_behind());
        site.deliver(Some(cause), Vec::new());
        assert!(site.provider_is_behind());
        site.deliver(Some(cause), [accepted("db", MINUTE)].into());
        assert!(!site.provider_is_behind());
    }
}

#[test]
fn held_records_alert_only_if_they_replaced_the_accepted_answer() {
    let mut site = Site::delivered(&["db", "web"]);
    site.see("web", &["eu"], ObserverState::Down);
    let lag = Some(DeliveryProblem::new(LagCause::Held, "paused"));
    let held = |name| DeliveryReport { lag: lag.clone(), ..accepted(name, MINUTE) };
    site.deliver(None, [held("db"), held("web")].into());
    assert!(site.provider_is_behind());
    site.pass(MINUTE);
    assert_eq!(site.alerts_of("Dns"), ["DnsProviderLags/db:corp"]);
    site.accept();
    assert!(site.alerts_of("Dns").is_empty());
}

#[test]
fn an_urgent_run_moves_the_others_and_calls_the_hook_of_a_lagging_service_after_its_delivery() {
    let own = json!({ "type": "hook", "hook": "pg", "action": "shrink", "services": ["db"] });
    let shared = json!({ "type": "hook", "hook": "pg", "action": "shrink", "once": true });
    for shrink in [own, shared] {
        let steps = json!([{ "type": "switch" }, { "type": "wait_ttl" }, shrink]);
        let mut site = Site::in_two_waves(ObserverState::Down, steps);
        assert_eq!(site.serves("web"), "us");
        site.is(RunState::Blocked, "db: DNS provider corp has not accepted");
        site.accept();
        site.pass(59 * SECOND);
        assert!(site.calls().is_empty());
        site.pass(20 * SECOND);
        site.answer("shrink", 0);
        site.is(RunState::Succeeded, "");
    }
}

#[test]
fn a_late_catch_up_asks_and_then_repeats_stale_gates_and_waits() {
    let steps = json!([
        { "type": "switch" },
        { "type": "wait_ttl", "timeout": "10m", "on_failure": "rollback" },
        { "type": "lag", "hook": "pg", "max_lag": "60s", "services": ["db"] },
        { "type": "wait", "duration": "1m" },
        { "type": "hook", "hook": "pg", "action": "shrink", "services": ["db"] },
    ]);
    let mut site = Site::in_two_waves(ObserverState::Down, steps);
    site.pass(10 * MINUTE);
    site.is(RunState::Blocked, "not done after");
    assert_eq!(site.serves("web"), "us");
    site.accept();
    site.change(RunChange::Resume);
    for _ in 0..2 {
        assert!(site.calls().is_empty());
        site.pass(80 * SECOND);
        site.answer("lag", 0);
    }
    site.answer("shrink", 0);
    site.is(RunState::Succeeded, "");
}

#[test]
fn a_rollback_after_a_catch_up_undoes_each_hook_once_in_reverse_wave_order() {
    let shrink = json!({ "type": "hook", "hook": "pg", "action": "shrink", "undo": "grow" });
    let steps = json!([{ "type": "switch" }, { "type": "wait_ttl" }, shrink]);
    let mut site = Site::in_two_waves(ObserverState::Down, steps);
    site.accept();
    site.see("db", &["eu"], ObserverState::Up);
    for service in ["web", "db"] {
        site.pass(80 * SECOND);
        assert_eq!(site.answer("shrink", 0).service, Some(named(service)));
    }
    site.change(RunChange::Rollback);
    assert_eq!(site.answer("grow", 0).service, Some(named("web")));
    let undone = site.run(1).steps.iter().filter(|it| it.undo).map(|it| (it.wave, it.step));
    assert_eq!(Vec::from_iter(undone), [(1, 2), (1, 0), (0, 2)]);
}

#[test]
fn a_provider_delays_later_waves_only_without_an_outage() {
    for kind in ["wait_ttl", "verify"] {
        for (source, pool) in [(ObserverState::Up, "eu"), (ObserverState::Down, "us")] {
            let site = Site::in_two_waves(source, json!([{ "type": "switch" }, { "type": kind }]));
            assert_eq!(site.serves("web"), pool, "{kind}");
        }
    }
}

#[test]
fn an_urgent_run_waits_for_a_provider_that_delays_no_other_service() {
    let mut site = Site::delivered(&["db"]);
    site.see("db", &["eu"], ObserverState::Down);
    site.go(json!([{ "type": "switch" }, { "type": "wait_ttl" }]));
    site.pass(5 * MINUTE);
    site.is(RunState::Blocked, "corp");
    site.accept();
    site.pass(2 * MINUTE);
    site.is(RunState::Succeeded, "");
}

#[test]
fn a_watch_counts_from_when_the_provider_accepts_the_move() {
    let bake = json!([{ "type": "switch" }, { "type": "bake", "duration": "1m" }]);
    let ramp = json!([{ "type": "ramp", "shares": [100], "every": "1m" }]);
    for steps in [bake, ramp] {
        let mut site = Site::delivered(&["db"]);
        site.go(steps);
        site.pass(5 * MINUTE);
        site.is(RunState::Blocked, "corp");
        site.accept();
        site.pass(59 * SECOND);
        site.is(RunState::Running, "");
        site.pass(2 * SECOND);
        site.is(RunState::Succeeded, "");
    }
}

#[test]
fn the_addresses_found_at_a_provider_decide_its_outage() {
    for cause in [LagCause::Pending, LagCause::Conflict, LagCause::Held] {
        let mut site = Site::delivered(&["db"]);
        site.see("db", &["eu"], ObserverState::Down);
        site.accept();
        for (values, outage) in [
            (&[US][..], Outage::None),
            (&[EU, US], Outage::Partial),
            (&[UNKNOWN], Outage::None),
            (&[EU, UNKNOWN], Outage::Partial),
            (&[EU], Outage::Major),
            // A new leader has not read the name yet.
            (&[], Outage::Major),
        ] {
            site.deliver(None, [found("db", cause, values)].into());
            assert_eq!(site.provider_outage_and_readiness().0, outage, "{values:?}");
        }
        site.pass(MINUTE);
        assert!(site.alert_text("ServiceDown/db").contains("corp sends clients to pool eu"));
        let delivery = &site.service("db").deliveries[0];
        assert!(!delivery.is_changed_by(site.state.index(), &found("db", cause, &[EU])));
        site.accept();
        assert!(site.alerts_of("ServiceDown").is_empty());
    }
}

#[test]
fn a_dead_host_is_recognized_by_its_name_its_alias_and_its_addresses() {
    let mut service = external("db");
    service.pools[0].endpoints[0].address = named("eu.example.net");
    let mut site = Site::with([service].into());
    let addresses = [named("192.0.2.1")].into();
    let lookup = HostLookup { service: named("db"), name: named("eu.example.net"), addresses };
    site.must(Command::RecordAddresses { agent: AgentId(1), lookups: [lookup].into() });
    site.provider("corp", false);
    site.accept();
    site.pass(5 * MINUTE);
    site.see("db", &["eu"], ObserverState::Down);
    let former_address = "192.0.2.7";
    site.deliver(None, [found("db", LagCause::Rejected, &[former_address])].into());
    assert_eq!(site.provider_outage_and_readiness().0, Outage::Major);
    for value in ["eu.example.net", "dualstack.eu.example.net", "192.0.2.1"] {
        site.accept();
        site.deliver(None, [found("db", LagCause::Held, &[value])].into());
        assert_eq!(site.provider_outage_and_readiness().0, Outage::Major, "{value}");
    }
}

#[test]
fn after_a_restore_only_new_reports_count() {
    let mut site = Site::delivered(&["db"]);
    site.see("db", &["us"], ObserverState::Down);
    site.deliver(Some(LagCause::Rejected), Vec::new());
    let backup_index = site.state.index();
    site.state = crate::testing::restored(&site.state, MINUTE);
    site.now = site.state.data.at;
    site.checker = None;
    assert!(site.state.data.failing_providers.is_empty());
    site.deliver_at(backup_index, None, [accepted("db", MINUTE)].into());
    assert_eq!(site.lagging_provider(), Some("corp"));
    assert_eq!(site.provider_outage_and_readiness().0, Outage::None);
    site.deliver(None, [found("db", LagCause::Held, &[US])].into());
    assert_eq!(site.provider_outage_and_readiness().0, Outage::Major);
    site.accept();
    assert_eq!(site.lagging_provider(), None);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn one_alert_explains_a_thousand_lagging_services_and_all_recover() {
    let names: Vec<_> = (0..1000).map(|number| format!("s{number:03}")).collect();
    let mut site = Site::with(names.iter().map(|name| external(name)).collect());
    site.provider("corp", false);
    site.deliver(Some(LagCause::Rejected), Vec::new());
    site.pass(MINUTE);
    assert!(site.alert_text("DnsProviderLags/corp").ends_with("and 999 more: REFUSED"));
    let keys = site.alerts_of("DnsProviderLags/s");
    assert_eq!(keys.len(), names.len());
    for key in &keys {
        let alert = site.state.data.alerts.get(&named(key)).expect("it fires");
        assert_eq!(alert.causes[0].as_str(), "DnsProviderLags/corp");
    }
    for batch in names.chunks(ProviderReport::MAX_SERVICES) {
        site.deliver(None, batch.iter().map(|name| accepted(name, MINUTE)).collect());
    }
    site.pass(MINUTE);
    assert!(site.alerts_of("Dns").is_empty());
    assert!(names.iter().all(|name| site.service(name).oldest_pending_delivery().is_none()));
}

/// Lets `web` fail in the pool that it was moved to, which triggers another plan.
fn fail_web_again(site: &mut Site) {
    let steps = json!([{ "type": "switch" }]);
    let plan =
        json!({ "services": ["web"], "from": "us", "to": "eu", "trigger": "auto", "steps": steps });
    site.plan("again", plan);
    site.start(RunOf::Plan(named("again"))).expect_err("only a trigger aborts a run");
    site.see("web", &["us"], ObserverState::Down);
    site.pass(MINUTE);
}

#[test]
fn a_run_that_waits_to_catch_up_gives_way_to_a_triggered_failover() {
    let steps = json!([{ "type": "switch" }, { "type": "wait_ttl" }]);
    let mut site = Site::in_two_waves(ObserverState::Down, steps);
    fail_web_again(&mut site);
    site.is(RunState::Aborted, "run 2 needs its services");
    assert_eq!(site.run(2).state, RunState::Succeeded);
    assert_eq!([site.serves("db"), site.serves("web")], ["us", "eu"]);
}

#[test]
fn a_waiting_trigger_starts_once_the_provider_is_overdue_and_the_parent_undoes_nothing() {
    let mut site = Site::with([external("db"), declared("web")].into());
    site.provider("corp", false);
    site.accept();
    site.pass(5 * MINUTE);
    let steps = json!([{ "type": "switch" }, { "type": "wait_ttl", "services": ["db"] }]);
    site.plan("away", json!({ "services": ["db", "web"], "from": "eu", "steps": steps }));
    let child = json!({ "type": "plan", "plan": "away", "on_failure": "rollback" });
    site.plan("all", json!({ "steps": [child] }));
    site.start(RunOf::Plan(named("all"))).expect("possible");
    fail_web_again(&mut site);
    site.is(RunState::Aborted, "run 3 needs its services");
    assert_eq!(site.run(2).state, RunState::Aborted);
    assert_eq!([site.serves("db"), site.serves("web")], ["us", "eu"]);
}

#[test]
fn a_paused_run_or_one_with_other_work_keeps_its_services() {
    for is_paused in [false, true] {
        let shrink =
            json!({ "type": "hook", "hook": "pg", "action": "shrink", "services": ["db"] });
        let steps = json!([{ "type": "switch" }, { "type": "wait_ttl" }, shrink]);
        let mut site = Site::in_two_waves(ObserverState::Down, steps);
        if is_paused {
            site.change(RunChange::Pause);
        } else {
            site.accept();
        }
        fail_web_again(&mut site);
        assert!(site.run(1).is_open());
        assert_eq!(site.state.data.runs.len(), 1);
    }
}

#[test]
fn a_name_that_has_lost_its_records_is_down_unlike_one_that_never_had_any() {
    let mut site = Site::with([external("db")].into());
    site.provider("corp", false);
    let report = |is_empty| DeliveryReport { is_empty, ..found("db", LagCause::Rejected, &[]) };
    site.deliver(None, [report(Some(true))].into());
    assert_eq!(site.provider_outage_and_readiness().0, Outage::None);
    site.accept();
    site.pass(5 * MINUTE);
    for is_empty in [Some(true), None] {
        site.deliver(None, [report(is_empty)].into());
        site.pass(MINUTE);
        assert_eq!(site.provider_outage_and_readiness().0, Outage::Major);
        assert!(site.alert_text("ServiceDown/db").contains("corp has no address"));
    }
    site.deliver(None, [report(Some(false))].into());
    assert_eq!(site.provider_outage_and_readiness().0, Outage::None);
}

#[test]
fn unknown_addresses_are_never_green_even_at_a_name_that_was_never_written() {
    for cause in [LagCause::Pending, LagCause::Conflict, LagCause::Refused, LagCause::Held] {
        let mut new = Site::with([external("db")].into());
        new.provider("corp", false);
        for mut site in [new, Site::delivered(&["db"])] {
            assert!(!site.provider_is_behind());
            site.deliver(None, [found("db", cause, &[UNKNOWN])].into());
            assert!(site.provider_is_behind(), "{cause:?}");
        }
    }
}
