//! A desk that tells people of alerts: what is sent, and when.
//!
//! Time leaps from one due moment to the next, as in the state. So a moment that a group does not
//! announce is missed here too.

use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec;
use core::time::Duration;

use super::*;
use crate::alert::{Acknowledgement, AlertSilence, Escalation, FailingReceiver, Mutes};

fn second(number: u64) -> Timestamp {
    Timestamp(number * 1000)
}

fn name(text: &str) -> ResourceName {
    ResourceName::new(text).expect("valid")
}

fn key(subject: &str) -> AlertKey {
    AlertKey::new("Down", subject)
}

/// All alerts go to `ops` in one group, with the waits that Alertmanager has by default.
fn to_ops() -> AlertRoute {
    AlertRoute { receiver: Some(name("ops")), ..AlertRoute::default() }
}

struct Desk {
    at: Timestamp,
    route: AlertRoute,
    alerts: Alerts,
    silences: Silences,
    calendars: Calendars,
    mutes: Mutes,
    failing: FailingReceivers,
    stand_in: Option<ResourceName>,
    told: BTreeMap<GroupKey, BTreeMap<ResourceName, LastNotice>>,
    reachable: bool,
    /// Each notice with its second and receiver. Ended alerts have a `-`.
    sent: Vec<String>,
}

impl Desk {
    fn new(route: AlertRoute) -> Self {
        route.validate().expect("valid");
        Self {
            at: Timestamp(0),
            route,
            alerts: Alerts::new(),
            silences: Silences::new(),
            calendars: Calendars::new(),
            mutes: Mutes::new(),
            failing: FailingReceivers::new(),
            stand_in: None,
            told: BTreeMap::new(),
            reachable: true,
            sent: Vec::new(),
        }
    }

    /// Changes an alert, which begins if there is none.
    fn change(&mut self, subject: &str, change: impl FnOnce(&mut Alert)) {
        let labels = Labels::new([("service", subject)]).expect("valid");
        let known = self.alerts.get(&key(subject)).map(|alert| Alert::clone(alert));
        let mut alert = known.unwrap_or_else(|| Alert::new(Severity::Error, labels, (self.at, 1)));
        change(&mut alert);
        self.alerts.insert(key(subject), Arc::new(alert));
    }

    fn fire(&mut self, subject: &str) {
        let at = self.at;
        self.change(subject, |alert| alert.resume(at));
    }

    fn end(&mut self, subject: &str) {
        let at = self.at;
        self.change(subject, |alert| alert.end(at));
    }

    fn acknowledge(&mut self, subject: &str) {
        let (by, comment) = ("ann".into(), "mine".into());
        let by_ann = Acknowledgement { by, at: self.at, comment };
        self.change(subject, |alert| alert.acknowledged = Some(by_ann));
    }

    fn withdraw(&mut self, subject: &str) {
        let at = self.at;
        self.change(subject, |alert| {
            alert.acknowledged = None;
            alert.withdrawn_at = Some(at);
        });
    }

    /// A receiver accepts nothing, and has an alert.
    fn lose(&mut self, receiver: &str) {
        let failing = FailingReceiver { since: self.at, confirmed: true };
        self.failing.insert(name(receiver), failing);
        let alert = Alert::new(Severity::Error, Labels::default(), (self.at, 1));
        let key = AlertKey::new(AlertFamily::ReceiverFails.label(), receiver);
        self.alerts.insert(key, Arc::new(alert));
    }

    fn silence(&mut self, subject: &str, from: u64, until: u64) {
        let matchers = format!("service={subject}").parse().expect("valid");
        let span = Span { from: second(from), until: second(until) };
        let silence = AlertSilence { matchers, span, by: "ann".into(), comment: "tests".into() };
        silence.validate().expect("valid");
        self.silences.insert(name(&format!("from-{from}")), Arc::new(silence));
    }

    /// Sends what is due to one group, and returns its next moment.
    fn tell_group(&mut self, key: &GroupKey, sorted: SortedAlerts<'_>) -> Option<Timestamp> {
        let empty = AlertGroup::default();
        let group = sorted.groups.get(key).unwrap_or(&empty);
        let (mut silenced, mut mutes) = (Coverage::default(), Coverage::default());
        for (name, silence) in &self.silences {
            silenced.rule_changed(name, Some(silence.matchers.clone()), &self.alerts);
        }
        for (name, matchers) in &self.mutes {
            mutes.rule_changed(name, Some(matchers.clone()), &self.alerts);
        }
        let situation = Situation {
            sorted: Some(sorted),
            heeds_waits: true,
            mutes_pools: true,
            is_own_page: false,
            alerts: &self.alerts,
            silences: &self.silences,
            calendars: &self.calendars,
            mutes: &mutes,
            silenced: &silenced,
            failing: &self.failing,
            stand_in: self.stand_in.as_ref(),
            at: self.at,
        };
        let told = self.told.entry(key.clone()).or_default();
        let due = group.due(told, situation);
        for notice in due.notices {
            self.sent.push(written(self.at, &notice));
            told.remove(&notice.receiver);
            if let Some(one) = LastNotice::after(&notice, self.at) {
                told.insert(notice.receiver, LastNotice { reached: self.reachable, ..one });
            }
        }
        due.next
    }

    /// Sends what is due, and returns the next moment.
    fn tell(&mut self) -> Option<Timestamp> {
        for _ in 0..10 {
            let (groups, before) = (groups(&self.alerts, &self.route), self.sent.len());
            let keys: BTreeSet<GroupKey> = groups.keys().chain(self.told.keys()).cloned().collect();
            let mut of_alert: BTreeMap<AlertKey, BTreeSet<GroupKey>> = BTreeMap::new();
            for (name, group) in &groups {
                for alert in &group.alerts {
                    of_alert.entry(alert.clone()).or_default().insert(name.clone());
                }
            }
            let sorted = SortedAlerts { groups: &groups, of_alert: &of_alert };
            let next = keys.iter().filter_map(|key| self.tell_group(key, sorted)).min();
            if self.sent.len() == before {
                return next;
            }
        }
        panic!("there is always something to tell: {:?}", self.sent);
    }

    /// Lets time pass up to this second.
    fn run_to(&mut self, end: u64) {
        while let Some(next) = self.tell().filter(|next| *next <= second(end)) {
            assert!(next > self.at, "time goes on: {:?}", self.sent);
            self.at = next;
        }
        self.at = second(end);
    }

    /// Lets time pass up to this second, and checks everything that was sent since the start.
    fn expect(&mut self, end: u64, sent: &[&str]) {
        self.run_to(end);
        assert_eq!(self.sent, sent, "after {end} s");
    }
}

fn written(at: Timestamp, notice: &Notice) -> String {
    let subject = |key: &AlertKey| key.to_string().replace("Down/", "");
    let firing = notice.firing.keys().map(subject);
    let ended = notice.ended.iter().map(|key| format!("-{}", subject(key)));
    let acknowledged = notice.acknowledged.then(|| "(acknowledged)".into());
    let words: Vec<String> = firing.chain(ended).chain(acknowledged).collect();
    format!("{} {}: {}", at.0 / 1000, notice.receiver, words.join(" "))
}

#[test]
fn an_alert_that_ends_within_the_wait_is_never_sent() {
    let mut desk = Desk::new(to_ops());
    desk.fire("shop");
    desk.run_to(29);
    desk.end("shop");
    desk.expect(9000, &[]);
}

#[test]
fn a_group_waits_for_further_alerts_and_then_for_its_interval() {
    let mut desk = Desk::new(to_ops());
    desk.fire("a");
    desk.run_to(20);
    desk.fire("b");
    desk.run_to(40);
    desk.fire("c");
    desk.run_to(50);
    desk.end("a");
    desk.expect(329, &["30 ops: a b"]);
    desk.expect(400, &["30 ops: a b", "330 ops: b c -a"]);
    desk.end("b");
    desk.end("c");
    desk.expect(9999, &["30 ops: a b", "330 ops: b c -a", "630 ops: -b -c"]);
}

#[test]
fn a_notice_is_repeated_until_somebody_acknowledges() {
    let mut desk = Desk::new(to_ops());
    desk.fire("shop");
    desk.run_to(20_000);
    desk.acknowledge("shop");
    let sent = ["30 ops: shop", "14430 ops: shop", "20000 ops: shop (acknowledged)"];
    desk.expect(99_999, &sent);
    desk.fire("cart");
    let sent = [&sent[..], &["100029 ops: cart shop"]].concat();
    desk.expect(100_100, &sent);
}

/// It fires for ten seconds of every twenty, for an hour. So after 50 s, it has fired for 30 s.
#[test]
fn an_alert_that_flaps_is_one_page_and_ends_when_it_is_calm() {
    let mut desk = Desk::new(to_ops());
    for cycle in 0..180 {
        desk.run_to(20 * cycle);
        desk.fire("shop");
        desk.run_to(20 * cycle + 10);
        desk.end("shop");
    }
    desk.expect(3889, &["50 ops: shop"]);
    desk.expect(9999, &["50 ops: shop", "3890 ops: -shop"]);
}

#[test]
fn the_end_of_an_alert_that_returned_is_sent_after_the_group_interval() {
    let mut desk = Desk::new(to_ops());
    desk.fire("shop");
    desk.run_to(300);
    desk.end("shop");
    desk.run_to(320);
    desk.fire("shop");
    desk.run_to(600);
    desk.end("shop");
    desk.expect(899, &["30 ops: shop"]);
    desk.expect(9999, &["30 ops: shop", "900 ops: -shop"]);
}

#[test]
fn what_still_burns_at_the_end_of_a_silence_is_sent_at_once() {
    let mut desk = Desk::new(to_ops());
    desk.silence("new", 0, 1000);
    desk.silence("known", 100, 2000);
    desk.run_to(10);
    desk.fire("new");
    desk.fire("known");
    let sent = ["40 ops: known", "1000 ops: known new", "2000 ops: known new"];
    desk.expect(9999, &sent);
}

#[test]
fn the_end_of_an_alert_passes_through_a_silence() {
    let mut desk = Desk::new(to_ops());
    desk.fire("shop");
    desk.silence("shop", 60, 5000);
    desk.run_to(600);
    desk.end("shop");
    desk.expect(9999, &["30 ops: shop", "630 ops: -shop"]);
}

#[test]
fn a_quiet_time_holds_back_until_it_ends() {
    let night = Span { from: second(0), until: second(3600) };
    let mut desk = Desk::new(AlertRoute {
        routes: vec![AlertRoute { quiet: vec![name("night")], ..AlertRoute::default() }],
        ..to_ops()
    });
    desk.calendars.insert(name("night"), vec![night]);
    desk.fire("shop");
    desk.expect(9999, &["3600 ops: shop"]);
}

#[test]
fn a_maintenance_window_mutes_what_it_covers_until_it_ends() {
    let upgrade = Span { from: second(0), until: second(3600) };
    let mut desk = Desk::new(to_ops());
    desk.calendars.insert(name("upgrade"), vec![upgrade]);
    desk.mutes.insert(name("upgrade"), "service=shop".parse().expect("valid"));
    desk.fire("shop");
    desk.fire("web");
    desk.expect(9999, &["30 ops: web", "3600 ops: shop web"]);
}

#[test]
fn a_region_with_200_dependants_is_one_page() {
    let mut desk = Desk::new(AlertRoute { group_by: Some(vec!["service".into()]), ..to_ops() });
    for number in 0..200 {
        let service = format!("service-{number:03}");
        desk.change(&service, |alert| alert.causes = vec![key("region")]);
    }
    desk.run_to(20);
    desk.fire("region");
    desk.run_to(2000);
    assert_eq!(desk.sent, ["50 ops: region"]);
    desk.end("region");
    desk.run_to(2010);
    for number in 1..200 {
        desk.end(&format!("service-{number:03}"));
    }
    // What does not recover with the region has trouble of its own.
    let sent = ["50 ops: region", "2030 ops: -region", "2030 ops: service-000"];
    desk.expect(9999, &sent);
}

#[test]
fn a_cause_that_reaches_only_others_holds_nothing_back() {
    let to_dba = AlertRoute {
        matchers: "service=db".parse().expect("valid"),
        receiver: Some(name("dba")),
        ..AlertRoute::default()
    };
    let mut desk = Desk::new(AlertRoute { routes: vec![to_dba], ..to_ops() });
    desk.fire("db");
    desk.change("web", |alert| alert.causes = vec![key("db")]);
    desk.change("cart", |alert| alert.causes = vec![key("web")]);
    desk.run_to(9999);
    desk.sent.sort();
    assert_eq!(desk.sent, ["30 dba: db", "30 ops: web"]);
}

#[test]
fn a_silence_of_the_cause_alone_frees_what_it_explains() {
    let mut desk = Desk::new(to_ops());
    desk.silence("db", 100, 5000);
    desk.fire("db");
    desk.change("web", |alert| alert.causes = vec![key("db")]);
    desk.expect(4999, &["30 ops: db", "330 ops: db web"]);
}

#[test]
fn a_thousand_alerts_in_a_minute_are_two_notices() {
    let mut desk = Desk::new(to_ops());
    for second in 0..60 {
        desk.run_to(second);
        for number in (0..1000).filter(|number| number % 60 == second) {
            desk.fire(&format!("service-{number:03}"));
        }
    }
    desk.run_to(9999);
    let told = desk.sent.iter().map(|notice| notice.matches("service").count());
    let told: Vec<usize> = told.collect();
    assert_eq!((told.len(), told.last()), (2, Some(&1000)), "{told:?}");
}

/// `boss` after ten minutes, `chief` after twenty.
fn escalating() -> AlertRoute {
    let step = |minutes: u64, receiver| Escalation {
        after: Duration::from_secs(60 * minutes),
        receiver: name(receiver),
    };
    AlertRoute { escalation: Some(vec![step(10, "boss"), step(20, "chief")]), ..to_ops() }
}

#[test]
fn an_acknowledgement_stops_the_escalation() {
    let mut desk = Desk::new(escalating());
    desk.fire("shop");
    desk.run_to(700);
    desk.acknowledge("shop");
    desk.run_to(5000);
    desk.end("shop");
    let sent = [
        "30 ops: shop",
        "630 boss: shop",
        "700 ops: shop (acknowledged)",
        "700 boss: shop (acknowledged)",
        "5030 ops: -shop",
        "5030 boss: -shop",
    ];
    desk.expect(9999, &sent);
}

#[test]
fn a_withdrawn_acknowledgement_calls_everybody_again_who_was_told() {
    let mut desk = Desk::new(escalating());
    desk.fire("shop");
    desk.run_to(700);
    desk.acknowledge("shop");
    desk.run_to(800);
    desk.withdraw("shop");
    desk.run_to(900);
    desk.acknowledge("shop");
    let sent = [
        "30 ops: shop",
        "630 boss: shop",
        "700 ops: shop (acknowledged)",
        "700 boss: shop (acknowledged)",
        "800 ops: shop",
        "800 boss: shop",
        "900 ops: shop (acknowledged)",
        "900 boss: shop (acknowledged)",
    ];
    desk.expect(9999, &sent);
}

#[test]
fn a_withdrawn_acknowledgement_begins_the_escalation_anew() {
    let mut desk = Desk::new(escalating());
    desk.fire("shop");
    desk.run_to(100);
    desk.acknowledge("shop");
    desk.run_to(800);
    desk.withdraw("shop");
    let sent = ["30 ops: shop", "100 ops: shop (acknowledged)", "800 ops: shop", "1400 boss: shop"];
    desk.expect(1500, &sent);
}

/// Of two alerts, people acknowledged one. So they were never told that all are acknowledged.
#[test]
fn a_withdrawal_is_told_beside_an_alert_that_nobody_acknowledged() {
    let mut desk = Desk::new(to_ops());
    desk.fire("cart");
    desk.fire("shop");
    desk.run_to(100);
    desk.acknowledge("shop");
    desk.run_to(200);
    desk.withdraw("shop");
    desk.expect(300, &["30 ops: cart shop", "200 ops: cart shop"]);
}

#[test]
fn nobody_who_answers_is_a_reason_to_tell_the_next_and_then_the_last() {
    let mut desk = Desk::new(escalating());
    desk.fire("shop");
    desk.expect(3000, &["30 ops: shop", "630 boss: shop", "1230 chief: shop"]);
    let mut desk = Desk::new(escalating());
    desk.reachable = false;
    desk.fire("shop");
    desk.expect(3000, &["30 ops: shop", "150 boss: shop", "270 chief: shop"]);
}

#[test]
fn the_next_receiver_that_works_hears_at_once_of_one_that_fails() {
    let mut desk = Desk::new(escalating());
    desk.lose("ops");
    desk.expect(3000, &["30 boss: ReceiverFails/ops", "1230 chief: ReceiverFails/ops"]);
    let mut desk = Desk::new(escalating());
    desk.lose("ops");
    desk.lose("boss");
    desk.lose("chief");
    desk.expect(3000, &[]);
    desk.stand_in = Some(name("aunt"));
    desk.expect(3030, &["3000 aunt: ReceiverFails/boss ReceiverFails/chief ReceiverFails/ops"]);
}

/// The group decides nothing for two hours.
#[test]
fn an_absence_of_the_group_does_not_call_everybody_at_once() {
    let mut desk = Desk::new(escalating());
    desk.fire("shop");
    desk.run_to(40);
    desk.at = second(7200);
    desk.expect(9000, &["30 ops: shop", "7200 boss: shop", "7800 chief: shop"]);
}

#[test]
fn a_receiver_learns_at_once_of_the_end_when_the_route_changes() {
    let mut desk = Desk::new(to_ops());
    desk.fire("shop");
    desk.run_to(100);
    desk.route.receiver = Some(name("dev"));
    desk.expect(9999, &["30 ops: shop", "100 dev: shop", "100 ops: -shop"]);
}
