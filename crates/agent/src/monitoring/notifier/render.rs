//! Renders an outbox entry: the most severe alert first, then the rest of its group.
//!
//! Entries for changes and follow-ups carry their own subject.

mod failovers;

use std::cmp::Reverse;

use holdfast_notify::{FurtherAlert, Notification, NotificationStatus};
use holdfast_ops::alert::{
    Acknowledgement, Alert, AlertFamily, AlertKey, Alerts, Attempt, ChangeNotice, Destination,
    FollowUpEvent, FollowUpNotice, OutboxPlace, groups,
};
use holdfast_ops::resource::alert_routes;
use holdfast_state::View;
use holdfast_state::analysis::advice::{PROGRAM, next_step};
use holdfast_types::Timestamp;
use holdfast_wire::wording::{advice, reworded};

use super::Origin;

/// Most alerts that a notification lists beside the first one.
const MOST_LISTED: usize = 20;
/// Labels that a notification shows elsewhere, or that only routes need.
const SHOWN_ELSEWHERE: [&str; 5] = ["alertname", "namespace", "region", "service", "severity"];

/// Reason of the end of an alert that fires, and that another group or route has.
const REROUTED_REASON: &str =
    "the alert routes have changed, so this alert is now part of another notification";
/// Reason of the end of an alert that fires, and that no route has.
const UNROUTED_REASON: &str = "the alert routes have changed, and none matches this alert: no \
    further notifications will be sent";

/// An alert that a notification mentions.
struct Mentioned<'a> {
    /// Receiver and group of the notification.
    to: &'a Destination,
    key: &'a AlertKey,
    /// The alert, unless it ended so long ago that the state has forgotten it.
    alert: Option<&'a Alert>,
    status: NotificationStatus,
}

/// Writes the notification for the letter of an attempt.
///
/// Every attempt to deliver the letter has the same key and the same id.
pub(super) fn write(
    to: &Destination,
    place: &OutboxPlace,
    attempt: &Attempt,
    view: &View,
    (cluster, manual): Origin<'_>,
) -> Notification {
    if to.is_failover() {
        return failovers::write(attempt, view, (cluster, manual));
    }
    if let Some(notice) = to.follow_up() {
        let program = program_with_group(SuggestedCommandTarget::Numbered, view, cluster);
        return about_follow_up(notice, attempt.begun_at, cluster, &program);
    }
    if let Some(event) = to.incident_event() {
        let program = program_with_group(SuggestedCommandTarget::Numbered, view, cluster);
        return incident_notification(to, event, attempt, cluster, &program);
    }
    if let Some(change) = to.change() {
        return about_change(change, attempt.begun_at, cluster);
    }
    let letter = &attempt.letter;
    let mention = |key| Mentioned::new(to, key, view, letter.firing.contains(key));
    let mut mentioned: Vec<_> = letter.firing.union(&place.known).map(mention).collect();
    mentioned.sort_by_cached_key(|one| one.rank(place.known.contains(one.key)));
    let mut mentioned = mentioned.into_iter();
    let first = mentioned.next().map(|first| first.notification(view, (cluster, manual)));
    let further = mentioned.by_ref().take(MOST_LISTED).map(|one| one.further(view)).collect();
    let key = format!("{cluster}/{}", to.group);
    Notification {
        id: format!("{}/{key}", letter.number),
        key,
        at: attempt.begun_at,
        status: match (letter.firing.is_empty(), letter.acknowledged) {
            (true, _) => NotificationStatus::Resolved,
            (false, true) => NotificationStatus::Acknowledged,
            (false, false) => NotificationStatus::Firing,
        },
        severity: letter.severity.into(),
        cluster: cluster.to_owned(),
        further,
        more: mentioned.count(),
        ..first.unwrap_or_default()
    }
}

/// How a suggested command identifies its object.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SuggestedCommandTarget {
    /// By a name, or not at all.
    Named,
    /// By a number, which a run or an incident of another group may have too.
    Numbered,
}

impl SuggestedCommandTarget {
    fn for_alert(key: &AlertKey) -> Self {
        use AlertFamily as F;
        let command_has_subject = matches!(
            key.family(),
            Some(
                F::ApprovalPending
                    | F::DrillFailed
                    | F::DrillRunning
                    | F::EmergencyChange
                    | F::EmergencyReviewOverdue
                    | F::ResolutionLate
                    | F::ResponseLate
                    | F::RunFailed
                    | F::RunNotice
                    | F::RunWaits
                    | F::SilenceEnds
            )
        );
        let has_number = key.as_str().split(['/', ':']).any(|part| part.parse::<u64>().is_ok());
        if command_has_subject && has_number { Self::Numbered } else { Self::Named }
    }
}

/// Returns the command for an alert, directed to the group that sends it.
pub(super) fn alert_command(view: &View, key: &AlertKey, sender: &str) -> String {
    next_step(view, key, &program_with_group(SuggestedCommandTarget::for_alert(key), view, sender))
}

/// Returns the start of a command, with `--in` if needed. A region group's `sender` is `CLUSTER/REGION`.
fn program_with_group(target: SuggestedCommandTarget, view: &View, sender: &str) -> String {
    let group = match sender.rsplit_once('/') {
        Some((_, region)) if view.answers.group.is_regional() => region,
        _ if target == SuggestedCommandTarget::Numbered && !view.region_groups.is_empty() => {
            holdfast_state::regions::registry::GLOBAL_NAME
        }
        _ => return PROGRAM.to_owned(),
    };
    format!("{PROGRAM} --in {group}")
}

/// Rewords the summary of a change. The outbox stores it as one sentence, after the service's name.
fn reword_stored_summary(change: &ChangeNotice) -> String {
    match change.summary.strip_prefix(&format!("{} ", change.service)) {
        Some(how) => format!("{} {}", change.service, reworded(how)),
        None => reworded(&change.summary),
    }
}

/// Writes the notification about a change, for which nobody is called.
fn about_change(change: ChangeNotice, at: Timestamp, cluster: &str) -> Notification {
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    let key = format!("{cluster}/Change/{}", change.number);
    let summary = reword_stored_summary(&change);
    Notification {
        id: key.clone(),
        key,
        at,
        kind: "Change".to_owned(),
        summary,
        cluster: cluster.to_owned(),
        service: given(change.service),
        began: Some(change.at),
        decision: Some(change.number.to_string()),
        explain: given(change.link),
        ..Notification::default()
    }
}

/// Writes an incident event. All events of an incident have the same key.
fn incident_notification(
    to: &Destination,
    event: &str,
    attempt: &Attempt,
    cluster: &str,
    program: &str,
) -> Notification {
    let labels = &to.group.labels;
    let incident = labels.get("incident");
    let key = format!("{cluster}/Incident/{incident}");
    let details = ["incident", "status", "severity", "services", "roles"];
    Notification {
        id: format!("{}/{key}/{event}/{}", attempt.letter.number, labels.get("severity")),
        key,
        at: attempt.begun_at,
        kind: "Incident".to_owned(),
        event: Some(format!("incident.{event}")),
        summary: labels.get("title").to_owned(),
        cluster: cluster.to_owned(),
        command: Some(format!("{program} incident show {incident}")),
        details: details.map(|name| (name.to_owned(), labels.get(name).to_owned())).into(),
        ..Notification::default()
    }
}

/// Writes the notification about a follow-up, for programs that keep lists of tasks.
///
/// All notifications about a follow-up have the same key.
fn about_follow_up(
    notice: FollowUpNotice,
    at: Timestamp,
    cluster: &str,
    program: &str,
) -> Notification {
    let FollowUpNotice { incident, follow_up, .. } = notice;
    let key = format!("{cluster}/FollowUp/{follow_up}");
    let is_open = notice.event != FollowUpEvent::Done;
    let due = notice.due.map(|due| ("due", due.to_string()));
    let details = [
        ("incident", incident.to_string()),
        ("follow_up", follow_up.to_string()),
        ("owner", notice.owner),
    ];
    let details = details.into_iter().chain(due);
    Notification {
        id: format!("{}/{key}", notice.number),
        key,
        at,
        kind: "FollowUp".to_owned(),
        event: Some(format!("follow_up.{}", notice.event.label())),
        summary: notice.text,
        cluster: cluster.to_owned(),
        began: Some(notice.at),
        command: is_open
            .then(|| format!("{program} incident followup done {incident} {follow_up}")),
        details: details.map(|(name, value)| (name.to_owned(), value)).collect(),
        ..Notification::default()
    }
}

impl<'a> Mentioned<'a> {
    fn new(to: &'a Destination, key: &'a AlertKey, view: &'a View, fires: bool) -> Self {
        let alert = view.alerts.get(key).map(|alert| &**alert);
        let is_acknowledged = alert.is_some_and(|alert| alert.acknowledged.is_some());
        let status = match (fires, is_acknowledged) {
            (false, _) => NotificationStatus::Resolved,
            (true, true) => NotificationStatus::Acknowledged,
            (true, false) => NotificationStatus::Firing,
        };
        Self { to, key, alert, status }
    }

    /// Returns why the receiver hears the end of an alert that still fires; `None` if it has ended.
    fn told_instead(&self, view: &View) -> Option<&'static str> {
        let is_end = self.status == NotificationStatus::Resolved;
        let alert = view.alerts.get(self.key).filter(|alert| is_end && alert.is_firing())?;
        let alone: Alerts = [(self.key.clone(), alert.clone())].into();
        let groups = groups(&alone, &alert_routes(&view.resources));
        let way = groups.get(&self.to.group).map(|group| &group.way);
        let is_named = way.is_some_and(|way| {
            let later = way.escalation.iter().map(|step| &step.receiver);
            way.receiver.iter().chain(later).any(|receiver| *receiver == self.to.receiver)
        });
        match (groups.is_empty(), is_named) {
            (true, _) => Some(UNROUTED_REASON),
            (false, false) => Some(REROUTED_REASON),
            // It has begun again, and the next notification says so.
            (false, true) => None,
        }
    }

    /// Returns the place in the order: alerts that fire, the most severe, the new, the oldest.
    ///
    /// Alerts that have ended come last, also among those that are told as over.
    fn rank(&self, is_known: bool) -> impl Ord + use<> {
        let is_told_as_over = self.status == NotificationStatus::Resolved;
        let is_over = !self.alert.is_some_and(Alert::is_firing);
        let severity = self.alert.map(|alert| alert.severity);
        let since = self.alert.map(|alert| alert.since);
        (is_told_as_over, is_over, Reverse(severity), is_known, since, self.key.clone())
    }

    /// Returns who takes care of the alert, if the receiver is told that it fires.
    fn acknowledged(&self) -> Option<Acknowledgement> {
        let alert = self.alert.filter(|_| self.status == NotificationStatus::Acknowledged)?;
        alert.acknowledged.clone()
    }

    fn further(&self, view: &View) -> FurtherAlert {
        let (advice, instead) = (advice(view, self.key), self.told_instead(view));
        FurtherAlert {
            key: self.key.to_string(),
            status: self.status,
            still_fires: instead.is_some(),
            acknowledged: self.acknowledged(),
            summary: advice.summary,
            reason: instead.map_or(advice.reason, ToOwned::to_owned),
        }
    }

    /// Returns a notification with everything that is known of this alert.
    fn notification(&self, view: &View, (cluster, manual): Origin<'_>) -> Notification {
        let key = self.key.to_string();
        let advice = advice(view, self.key).with_manual_at(manual);
        let has_ended = self.status == NotificationStatus::Resolved;
        let told_instead = self.told_instead(view);
        let reason = advice.reason.clone();
        let label = |name: &str| {
            let value = self.alert.map(|alert| alert.labels.get(name)).unwrap_or_default();
            (!value.is_empty()).then(|| value.to_owned())
        };
        let outside = self.alert.and_then(|alert| alert.outside.as_ref());
        let url = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let labels = self.alert.into_iter().flat_map(|alert| alert.labels.iter());
        let details = labels.filter(|(name, _)| !SHOWN_ELSEWHERE.contains(name));
        // Without the URL of the manual, people get the name of the page.
        let has_link = advice.has_link();
        let page = (!has_link).then_some(("runbook", advice.runbook.as_str()));
        let details = details.chain(page.filter(|(_, page)| !page.is_empty()));
        let details = details.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Notification {
            kind: label("alertname")
                .unwrap_or_else(|| key.split('/').next().unwrap_or_default().to_owned()),
            summary: advice.summary,
            reason: told_instead.map_or(reason, ToOwned::to_owned),
            still_fires: told_instead.is_some(),
            alert: Some(key),
            command: Some(alert_command(view, self.key, cluster)),
            service: self.key.service().map(|id| id.to_string()).or_else(|| label("service")),
            region: label("region"),
            runbook: has_link.then_some(advice.runbook),
            explain: outside.and_then(|report| url(&report.source)),
            began: self.alert.map(|alert| alert.resumed_at),
            ended: self.alert.and_then(|alert| alert.ended_at).filter(|_| has_ended),
            acknowledged: self.acknowledged(),
            decision: self.alert.map(|alert| alert.decision.to_string()),
            details,
            ..Notification::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use holdfast_ops::alert::{Labels, OutsideReport, PendingNotification, Severity};
    use holdfast_ops::resource::{
        DeclaredRoute, ResourceKey, ResourceKind, ResourceSpec, ResourceState, Resources,
    };
    use holdfast_types::ResourceName;
    use holdfast_types::id::IncidentId;

    use super::*;
    use crate::monitoring::notifier::tests::destination;

    fn alert(severity: Severity, second: u64, region: &str) -> Arc<Alert> {
        let labels = Labels::new([("region", region), ("owner", "team-a")]).expect("valid");
        Arc::new(Alert::new(severity, labels, (Timestamp(second * 1000), 7)))
    }

    fn keys(subjects: &[&str]) -> BTreeSet<AlertKey> {
        subjects.iter().map(|subject| AlertKey::new("ServiceDown", subject)).collect()
    }

    /// The notification for alerts that fire, to a receiver that knows others as firing.
    fn written(firing: &[&str], known: &[&str], alerts: Alerts) -> Notification {
        let letter = PendingNotification {
            number: 42,
            severity: Severity::Error,
            firing: keys(firing),
            acknowledged: false,
        };
        let attempt = Attempt { term: 1, begun_at: Timestamp(90_000), letter };
        let place = OutboxPlace { known: keys(known), ..OutboxPlace::default() };
        let view = View { alerts, ..View::default() };
        write(&destination("chat", "eu"), &place, &attempt, &view, ("prod", None))
    }

    #[test]
    fn the_most_severe_alert_that_fires_comes_first() {
        let mut alerts = Alerts::default();
        for (subject, severity, second) in
            [("a", Severity::Warning, 10), ("b", Severity::Error, 30), ("c", Severity::Error, 20)]
        {
            let key = AlertKey::new("ServiceDown", subject);
            alerts.insert(key, alert(severity, second, "eu"));
        }
        let notification = written(&["a", "b", "c"], &["a", "gone"], alerts);
        assert_eq!(notification.service.as_deref(), Some("c"));
        assert_eq!(notification.region.as_deref(), Some("eu"));
        let details = [("owner", "team-a"), ("runbook", "docs/runbooks/service-down.md")];
        let details = details.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(notification.details, details);
        let further = notification.further.iter();
        let further: Vec<_> = further.map(|one| (one.key.as_str(), one.status)).collect();
        let expected = [
            ("ServiceDown/b", NotificationStatus::Firing),
            ("ServiceDown/a", NotificationStatus::Firing),
            ("ServiceDown/gone", NotificationStatus::Resolved),
        ];
        assert_eq!(further, expected);
    }

    #[test]
    fn a_page_of_the_manual_is_a_link_if_the_manual_has_a_url() {
        let key = AlertKey::new("ServiceDown", "a");
        let view = View::default();
        let written = |manual| {
            let to = destination("chat", "eu");
            Mentioned::new(&to, &key, &view, true).notification(&view, ("prod", manual))
        };
        let expected = "https://wiki.example/holdfast/runbooks/service-down.md";
        for url in ["https://wiki.example/holdfast", "https://wiki.example/holdfast/"] {
            let linked = written(Some(url));
            assert_eq!((linked.runbook.as_deref(), linked.details), (Some(expected), Vec::new()));
        }
        assert_eq!(written(None).runbook, None);
    }

    #[test]
    fn what_fires_comes_before_what_is_calm_and_only_an_end_has_a_time() {
        let mut calm = Alert::clone(&alert(Severity::Critical, 10, "eu"));
        calm.end(Timestamp(20_000));
        let (calm, fires) = (Arc::new(calm), alert(Severity::Warning, 30, "eu"));
        let key = |subject| AlertKey::new("ServiceDown", subject);
        let alerts: Alerts = [(key("calm"), calm), (key("fires"), fires)].into();
        let both = written(&["calm", "fires"], &["calm"], alerts.clone());
        assert_eq!((both.service.as_deref(), both.ended), (Some("fires"), None));
        assert_eq!(written(&["calm"], &[], alerts.clone()).ended, None);
        assert_eq!(written(&[], &["calm"], alerts).ended, Some(Timestamp(20_000)));
    }

    #[test]
    fn a_notification_says_who_takes_care_of_what_fires() {
        let comment = "a new switch".to_owned();
        let ann = Acknowledgement { by: "ann".to_owned(), at: Timestamp(40_000), comment };
        let mut taken = Alert::clone(&alert(Severity::Error, 10, "eu"));
        taken.acknowledged = Some(ann.clone());
        let key = |subject| AlertKey::new("ServiceDown", subject);
        let both = ["a", "b"].map(|subject| (key(subject), Arc::new(taken.clone())));
        let told = written(&["a", "b"], &[], both.clone().into());
        assert_eq!(told.acknowledged, Some(ann.clone()));
        assert_eq!(told.further[0].acknowledged, Some(ann));
        assert_eq!(written(&[], &["a"], both.into()).acknowledged, None, "it is over");
    }

    #[test]
    fn the_end_of_a_forgotten_alert_has_the_key_of_its_begin_and_no_invented_time() {
        let down = written(&["a"], &[], Alerts::default());
        let up = written(&[], &["a"], Alerts::default());
        assert_eq!((up.status, up.key), (NotificationStatus::Resolved, down.key));
        assert_eq!((up.summary, up.began, up.ended), (down.summary, None, None));
    }

    #[test]
    fn an_alert_that_fires_after_a_change_of_its_routes_is_not_told_as_over() {
        let key = AlertKey::new("ServiceDown", "a");
        let alerts = [(key, alert(Severity::Error, 10, "eu"))].into();
        let up = written(&[], &["a"], alerts);
        let told = (up.status, up.still_fires, up.reason.as_str());
        assert_eq!(told, (NotificationStatus::Resolved, true, UNROUTED_REASON));
        assert_eq!(up.alert.as_deref(), Some("ServiceDown/a"));
    }

    #[test]
    fn whoever_hears_no_more_of_an_alert_that_fires_learns_whether_others_do() {
        let key = AlertKey::new("ServiceDown", "a");
        let alerts: Alerts = [(key.clone(), alert(Severity::Error, 10, "eu"))].into();
        let name = |name: &str| ResourceName::new(name).expect("valid");
        let route = DeclaredRoute { receiver: Some(name("pager")), ..DeclaredRoute::default() };
        let route = ResourceState { spec: ResourceSpec::AlertRoute(route), revision: 7 };
        let main = ResourceKey { kind: ResourceKind::AlertRoute, name: name("main") };
        let resources: Resources = [(main, Arc::new(route))].into();
        let group = groups(&alerts, &alert_routes(&resources)).into_keys().next();
        let present = Destination { receiver: name("pager"), group: group.expect("the route's") };
        let dropped = Destination { receiver: name("boss"), ..present.clone() };
        let view = View { alerts, resources, ..View::default() };
        for (to, fires, expected) in [
            (&destination("chat", "eu"), false, Some(REROUTED_REASON)),
            (&dropped, false, Some(REROUTED_REASON)),
            (&present, false, None),
            (&destination("chat", "eu"), true, None),
        ] {
            let mentioned = Mentioned::new(to, &key, &view, fires);
            assert_eq!(mentioned.told_instead(&view), expected, "{to:?}");
        }
    }

    #[test]
    fn an_alert_from_outside_keeps_its_name_and_its_links() {
        let labels = [("alertname", "Latency"), ("service", "shop")];
        let labels = Labels::new(labels).expect("valid");
        let runbook = ("runbook_url".to_owned(), "https://wiki.example/latency".to_owned());
        let report = OutsideReport {
            annotations: [runbook].into(),
            source: "https://prometheus.example/graph".into(),
            ..OutsideReport::default()
        };
        let alert = Alert::new(Severity::Error, labels, (Timestamp(1), 7));
        let key = AlertKey::new("ServiceDown", "a");
        let alerts = [(key, Arc::new(Alert { outside: Some(report), ..alert }))].into();
        let notification = written(&["a"], &[], alerts);
        assert_eq!([notification.kind, notification.summary], ["Latency", "Latency"]);
        assert_eq!(notification.runbook.as_deref(), Some("https://wiki.example/latency"));
        assert_eq!(notification.explain.as_deref(), Some("https://prometheus.example/graph"));
    }

    #[test]
    fn the_description_of_an_alert_from_outside_is_its_reason_beside_the_summary() {
        let described = |summary: &str| {
            let texts = [("summary", summary), ("description", "p99 is 4 s")];
            let texts = texts.map(|(name, text)| (name.to_owned(), text.to_owned()));
            let report = OutsideReport { annotations: texts.into(), ..OutsideReport::default() };
            let alert = Alert::new(Severity::Error, Labels::default(), (Timestamp(1), 7));
            let alert = Arc::new(Alert { outside: Some(report), ..alert });
            let alerts = [(AlertKey::new("ServiceDown", "a"), alert)].into();
            let notification = written(&["a"], &[], alerts);
            [notification.summary, notification.reason]
        };
        assert_eq!(described("slow answers"), ["slow answers", "p99 is 4 s"]);
        assert_eq!(described(""), ["p99 is 4 s", ""]);
    }

    #[test]
    fn a_stored_change_is_sent_in_the_vocabulary_of_the_manual() {
        let notice = ChangeNotice {
            summary: "shop is answered with eu/e2, because its declaration changed".to_owned(),
            service: "shop".to_owned(),
            ..ChangeNotice::default()
        };
        assert_eq!(
            about_change(notice, Timestamp(0), "prod").summary,
            "shop now answers with eu/e2, because its configuration changed"
        );
    }

    #[test]
    fn a_change_says_itself_what_happened() {
        let notice = ChangeNotice {
            number: 812,
            at: Timestamp(80_000),
            summary: "ci began a change: release 7".to_owned(),
            service: String::new(),
            link: "https://ci.example/7".to_owned(),
        };
        let to = Destination::of_change(&destination("pager", "eu").receiver, &notice);
        let firing = keys(&["a"]);
        let letter = PendingNotification {
            number: 812,
            severity: Severity::Info,
            firing,
            acknowledged: false,
        };
        let attempt = Attempt { term: 1, begun_at: Timestamp(90_000), letter };
        let (place, view) = (OutboxPlace::default(), View::default());
        let written = write(&to, &place, &attempt, &view, ("prod", None));
        assert_eq!((&*written.summary, written.service), ("ci started a change: release 7", None));
        assert_eq!((written.began, written.explain), (Some(notice.at), Some(notice.link)));
    }

    #[test]
    fn a_follow_up_has_one_key_and_each_event_its_own_id() {
        let written = |event, number| {
            let notice = FollowUpNotice {
                event,
                number,
                at: Timestamp(80_000),
                incident: IncidentId(812),
                follow_up: 830,
                text: "add an uplink".to_owned(),
                owner: "ben".to_owned(),
                due: None,
            };
            let to = Destination::of_follow_up(&destination("tasks", "eu").receiver, &notice);
            let severity = Severity::Info;
            let letter =
                PendingNotification { number, severity, firing: keys(&["a"]), acknowledged: false };
            let attempt = Attempt { term: 1, begun_at: Timestamp(90_000), letter };
            let mut view = View::default();
            Arc::make_mut(&mut view.answers).group = holdfast_types::GroupId(2);
            write(&to, &OutboxPlace::default(), &attempt, &view, ("prod/eu", None))
        };
        let added = written(FollowUpEvent::Added, 830);
        let done = written(FollowUpEvent::Done, 840);
        assert_eq!((&added.key, added.id == done.id), (&done.key, false));
        assert_eq!(added.event.as_deref(), Some("follow_up.added"));
        let command = "holdfast --in eu incident followup done 812 830";
        assert_eq!((added.command.as_deref(), done.command), (Some(command), None));
        let details = [("incident", "812"), ("follow_up", "830"), ("owner", "ben")];
        let details = details.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(added.details, details);
    }

    #[test]
    fn a_long_list_is_counted() {
        let subjects: Vec<String> = (0..30).map(|number| format!("s{number}")).collect();
        let subjects: Vec<&str> = subjects.iter().map(String::as_str).collect();
        let notification = written(&subjects, &[], Alerts::default());
        assert_eq!((notification.further.len(), notification.more), (MOST_LISTED, 9));
    }

    #[test]
    fn a_new_alert_comes_first_with_the_start_of_its_present_outage() {
        let mut returned = Alert::clone(&alert(Severity::Error, 20, "eu"));
        returned.end(Timestamp(30_000));
        returned.resume(Timestamp(50_000));
        let key = |subject| AlertKey::new("ServiceDown", subject);
        let alerts = [(key("a"), alert(Severity::Error, 10, "eu")), (key("b"), Arc::new(returned))];
        let sent = written(&["a", "b"], &["a"], alerts.into());
        assert_eq!((sent.service.as_deref(), sent.began), (Some("b"), Some(Timestamp(50_000))));
    }

    #[test]
    fn a_service_named_like_the_program_keeps_its_name_in_a_command() {
        let mut view = View::default();
        Arc::make_mut(&mut view.answers).group = holdfast_types::GroupId(2);
        let key = AlertKey::new(AlertFamily::PauseEnds.label(), "service:holdfast");
        let expected = "holdfast --in eu pause --service holdfast --for 1h --reason …";
        assert_eq!(alert_command(&view, &key, "prod/eu"), expected);
    }
}
