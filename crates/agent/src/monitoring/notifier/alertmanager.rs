//! The leader's task that resends alerts to every Alertmanager that a route names.
//!
//! ```text
//! each minute, and soon after a change: alerts ─▶ route matching ─▶ every instance
//! ```
//!
//! Instances are contacted independently, so an unresponsive one does not delay the others.
//!
//! An Alertmanager forgets a firing alert that nobody repeats for 4 min. It groups alerts, and has
//! silences of its own. So groups, silences and the outbox do not concern it, and a lost request
//! needs no record: the next repetition replaces it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_consensus::GroupStatus;
use holdfast_console::ConsoleUrl;
use holdfast_notify::{Alertmanager, Courier, Delivery, OpenReceiver, RepeatedAlert};
use holdfast_ops::alert::{Alert, AlertKey, AlertRoute, Labels, mark_passed};
use holdfast_ops::resource::{ReceiverType, ResourceKind, ResourceSpec, alert_routes};
use holdfast_seal::SealingKeys;
use holdfast_state::View;
use holdfast_types::seam::Clock;
use holdfast_types::{ResourceName, Timestamp};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::wording::advice;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::delivery_metrics::DeliveryMetrics;
use super::{Origin, receivers};
use crate::context::leads;

/// Time between two repetitions of all alerts.
const EVERY: Duration = Duration::from_secs(60);
/// Shortest time between two looks at the alerts.
const REST: Duration = Duration::from_secs(1);
/// Longest time for one repetition to one Alertmanager.
const LONGEST: Duration = Duration::from_secs(45);

/// An instance of an Alertmanager: the receiver, and the place of the instance among its URLs.
type Instance = (ResourceName, usize);

/// The task that resends alerts to Alertmanager.
#[derive(Clone)]
pub(super) struct AlertmanagerSync {
    /// The view, which has alerts, routes and receivers.
    pub(super) view: watch::Receiver<Arc<View>>,
    /// The status, which says whether this agent leads.
    pub(super) status: watch::Receiver<GroupStatus>,
    /// Keys that open the secrets of receivers.
    pub(super) keys: SealingKeys,
    /// What carries alerts.
    pub(super) courier: Arc<Courier>,
    /// Wall time, from which alerts last for 4 min.
    pub(super) clock: Arc<dyn Clock>,
    /// Name of the cluster, which each alert has as a label.
    pub(super) cluster: Arc<str>,
    /// URL at which people read the manual.
    pub(super) manual: Option<Arc<str>>,
    /// URL of the shared console.
    pub(super) console: Option<ConsoleUrl>,
}

impl AlertmanagerSync {
    /// Repeats alerts while this agent leads, until cancelled.
    pub(super) async fn run(self, cancel: CancellationToken) {
        cancel.run_until_cancelled(self.repeat_to_all()).await;
    }

    /// Repeats alerts to each declared instance by itself, so that none waits for another.
    async fn repeat_to_all(self) {
        let meters = Arc::new(Mutex::new(DeliveryMetrics::default()));
        let mut view = self.view.clone();
        loop {
            let instances = instances(&view.current_and_update());
            let each = instances.iter();
            let each = each.map(|to| self.clone().repeat_for_ever(to.clone(), meters.clone()));
            let repeating = join_all(each);
            tokio::select! {
                _ = repeating, if !instances.is_empty() => {}
                () = others(&mut view, &instances) => {}
            }
        }
    }

    async fn repeat_for_ever(mut self, to: Instance, meters: Arc<Mutex<DeliveryMetrics>>) {
        // Time of the next repetition of all alerts. A new leader has none, and so begins with it.
        let mut all_at: Option<Instant> = None;
        let mut looked_at = Timestamp(0);
        loop {
            let now = Instant::now();
            let view = self.view.current_and_update();
            // One that is cut off would tell of alerts that ended long ago.
            if self.status.read(leads) {
                let is_whole = all_at.is_none_or(|at| at <= now);
                let since = if is_whole { Timestamp(0) } else { looked_at };
                if let Some(delivery) = self.repeat(&view, &to, since).await {
                    let mut meters = meters.lock();
                    meters.count_repetition(&to.0, &delivery);
                    tell(&to, &delivery);
                }
                looked_at = view.answers.at;
                all_at = if is_whole { Some(now + EVERY) } else { all_at };
            } else {
                all_at = None;
            }
            sleep(REST).await;
            tokio::select! {
                () = sleep_until(all_at.unwrap_or(now + EVERY)) => {}
                () = next(&mut self.view) => {}
            }
        }
    }

    /// Sends to an instance its alerts that changed since a time of the group.
    ///
    /// Returns what came of it, or `None` if there is no such alert.
    async fn repeat(
        &self,
        view: &View,
        (receiver, place): &Instance,
        since: Timestamp,
    ) -> Option<Delivery> {
        let origin = (&*self.cluster, self.manual.as_deref());
        let alerts = alerts_for(view, receiver, since, origin, self.console.as_ref());
        if alerts.is_empty() {
            return None;
        }
        match receivers::open(&view.resources, &self.keys, receiver) {
            Ok(OpenReceiver::Alertmanager(all)) => {
                let urls = vec![all.urls.get(*place)?.clone()];
                let to = Alertmanager { urls, ..all };
                Some(self.send(&alerts, &to, receiver.as_str()).await)
            }
            Ok(_) => None,
            Err(delivery) => Some(delivery),
        }
    }

    async fn send(&self, alerts: &[RepeatedAlert], to: &Alertmanager, name: &str) -> Delivery {
        let courier = self.courier.on_behalf_of("receiver", name);
        let sent = timeout(LONGEST, courier.repeat(alerts, to, self.clock.now())).await;
        let limit = LONGEST.as_secs();
        sent.unwrap_or_else(|_| {
            Delivery::unanswered(format!("Alertmanager did not accept all alerts within {limit} s"))
        })
    }
}

/// Waits for the next view.
async fn next(view: &mut watch::Receiver<Arc<View>>) {
    if view.changed().await.is_err() {
        // The group has ended on this agent, and the task soon ends too.
        std::future::pending::<()>().await;
    }
}

/// Waits until other instances than the known ones are declared.
async fn others(view: &mut watch::Receiver<Arc<View>>, known: &[Instance]) {
    loop {
        next(view).await;
        sleep(REST).await;
        if instances(&view.current_and_update()) != known {
            return;
        }
    }
}

/// Returns the instances of all declared Alertmanagers.
fn instances(view: &View) -> Vec<Instance> {
    let receivers = view.resources.iter().filter(|(key, _)| key.kind == ResourceKind::Receiver);
    let managers = receivers.filter_map(|(key, stored)| match &stored.spec {
        ResourceSpec::Receiver(declared) if declared.program == ReceiverType::Alertmanager => {
            Some((&key.name, declared.urls.len()))
        }
        _ => None,
    });
    let each = managers.flat_map(|(name, urls)| (0..urls).map(move |place| (name.clone(), place)));
    each.collect()
}

/// Returns the alerts that a receiver is to know, without those that changed before a time.
fn alerts_for(
    view: &View,
    receiver: &ResourceName,
    since: Timestamp,
    origin: Origin<'_>,
    console: Option<&ConsoleUrl>,
) -> Vec<RepeatedAlert> {
    let route = alert_routes(&view.resources);
    let told = view.groups.values().filter_map(|group| group.told.get(receiver));
    // Only the group knows whether an escalation came as far as this receiver.
    let told: BTreeSet<&AlertKey> = told.flat_map(|told| told.firing.keys()).collect();
    let changed = view.alerts.iter().filter(|(_, alert)| {
        let ended_at = alert.ended_at.unwrap_or_default();
        alert.resumed_at.max(ended_at) >= since
    });
    let taken = changed.filter(|(key, alert)| {
        told.contains(key) || is_first_told(&route, receiver, &alert.labels)
    });
    let linked = taken.map(|(key, alert)| {
        let alert = repeated(view, key, alert, origin);
        let source = alert.source.or_else(|| Some(console?.alert(&key.to_string())));
        RepeatedAlert { source, ..alert }
    });
    linked.collect()
}

/// Returns `true` if a receiver is the first that hears of alerts with these labels.
fn is_first_told(route: &AlertRoute, receiver: &ResourceName, labels: &Labels) -> bool {
    route.path(labels).ways.iter().any(|way| way.receiver.as_ref() == Some(receiver))
}

/// Returns an alert as an Alertmanager gets it from this cluster.
pub(super) fn repeated(
    view: &View,
    key: &AlertKey,
    alert: &Alert,
    (cluster, manual): Origin<'_>,
) -> RepeatedAlert {
    let (mut annotations, source) = match &alert.outside {
        Some(report) => {
            let source = Some(report.source.clone()).filter(|source| !source.is_empty());
            (report.annotations.clone(), source)
        }
        None => {
            let mut advice = advice(view, key).with_manual_at(manual);
            advice.next_step = super::render::alert_command(view, key, cluster);
            (advice.annotations().collect(), None)
        }
    };
    mark_passed(&mut annotations, cluster);
    // An alert from outside may name its own cluster, and may have no room for one more label.
    let labels = [("cluster", cluster)].into_iter().chain(alert.labels.iter());
    RepeatedAlert {
        labels: Labels::new(labels).unwrap_or_else(|_| alert.labels.clone()),
        annotations: annotations.into_iter().collect(),
        began: alert.since,
        ended: alert.ended_at,
        source,
    }
}

/// Tells the operator about a repetition that failed. The reason has no secret.
fn tell((receiver, place): &Instance, delivery: &Delivery) {
    let instance = place + 1;
    match delivery {
        Delivery::Done(_) => tracing::debug!(%receiver, instance, "Alertmanager is in sync"),
        Delivery::Later { reason, .. } | Delivery::Incomplete { reason, .. } => {
            tracing::warn!(%receiver, instance, reason, "cannot send alerts to Alertmanager; retrying within a minute");
        }
        Delivery::Partly(reason) | Delivery::Refused(reason) | Delivery::Broken(reason) => {
            tracing::error!(%receiver, instance, reason, "Alertmanager rejected alerts");
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_consensus::RaftRole;
    use holdfast_ops::alert::{GroupKey, GroupState, LastNotice, Severity};
    use holdfast_ops::resource::{ResourceKey, ResourceState};
    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::context::clock::SystemClock;

    fn name(text: &str) -> ResourceName {
        ResourceName::new(text).expect("valid")
    }

    fn key(subject: &str) -> AlertKey {
        AlertKey::new("ServiceDown", subject)
    }

    /// Two alerts, of which the route sends only that of the shop to `central`, at this URL.
    fn view(url: &str) -> View {
        let mut view = View::default();
        for (service, second) in [("shop", 10), ("mail", 20)] {
            let labels = Labels::new([("service", service)]).expect("valid");
            let alert = Alert::new(Severity::Error, labels, (Timestamp(second * 1000), 7));
            view.alerts.insert(key(service), Arc::new(alert));
        }
        for (kind, resource, spec) in [
            (ResourceKind::Receiver, "central", json!({ "type": "alertmanager", "urls": [url] })),
            (ResourceKind::Receiver, "chat", json!({ "type": "teams", "url": url })),
            (
                ResourceKind::AlertRoute,
                "main",
                json!({
                    "receiver": "chat",
                    "routes": [{ "matchers": ["service=\"shop\""], "receiver": "central" }],
                }),
            ),
        ] {
            let spec = ResourceSpec::read(kind, spec).expect("valid");
            let key = ResourceKey { kind, name: name(resource) };
            view.resources.insert(key, Arc::new(ResourceState { spec, revision: 1 }));
        }
        view
    }

    /// Returns the services of the alerts that `central` gets.
    fn services(view: &View, since: u64) -> Vec<String> {
        let alerts =
            alerts_for(view, &name("central"), Timestamp(since * 1000), ("prod", None), None);
        alerts.iter().map(|alert| alert.labels.get("service").to_owned()).collect()
    }

    #[test]
    fn an_alertmanager_gets_what_its_route_takes_and_what_escalates_to_it() {
        let mut view = view("http://am.example");
        assert_eq!(instances(&view), [(name("central"), 0)]);
        assert_eq!(services(&view, 0), ["shop"]);
        let told = LastNotice {
            at: Timestamp(30_000),
            firing: [(key("mail"), Timestamp(30_000))].into(),
            acknowledged: false,
            reached: true,
        };
        let group =
            GroupKey { receiver: name("chat"), route: "{}".into(), labels: Labels::default() };
        let state = GroupState { told: [(name("central"), told)].into(), next: None };
        view.groups.insert(group, Arc::new(state));
        assert_eq!(services(&view, 0), ["mail", "shop"]);
    }

    #[test]
    fn between_two_repetitions_only_what_changed_is_sent() {
        let mut view = view("http://am.example");
        assert!(services(&view, 11).is_empty(), "it began before");
        let mut shop = Alert::clone(view.alerts.get(&key("shop")).expect("it is there"));
        shop.end(Timestamp(40_000));
        view.alerts.insert(key("shop"), Arc::new(shop));
        assert_eq!(services(&view, 11), ["shop"], "it ended since");
    }

    #[test]
    fn the_command_names_the_region_group() {
        let mut view = View::default();
        Arc::make_mut(&mut view.answers).group = holdfast_types::GroupId(2);
        let alert = Alert::new(Severity::Error, Labels::default(), (Timestamp(1), 1));
        let sent = repeated(&view, &AlertKey::new("RunWaits", "1"), &alert, ("prod/eu", None));
        let command = ("command".to_owned(), "holdfast --in eu plan status 1".to_owned());
        assert!(sent.annotations.contains(&command), "{:?}", sent.annotations);
    }

    #[test]
    fn labels_name_the_cluster_unless_the_alert_does() {
        let view = view("http://am.example");
        let labelled = |labels: &[(&str, &str)]| {
            let labels = Labels::new(labels.iter().copied()).expect("valid");
            let alert = Alert::new(Severity::Error, labels, (Timestamp(1), 1));
            repeated(&view, &key("shop"), &alert, ("prod", None)).labels.get("cluster").to_owned()
        };
        assert_eq!(labelled(&[("service", "shop")]), "prod");
        assert_eq!(labelled(&[("cluster", "other")]), "other");
    }

    /// Takes one request, answers it, and returns its body.
    async fn hear(listener: &TcpListener) -> Value {
        let (mut stream, _) = listener.accept().await.expect("it listens");
        let mut heard = Vec::new();
        loop {
            heard.push(stream.read_u8().await.expect("a whole request"));
            let text = String::from_utf8_lossy(&heard);
            let Some((_, body)) = text.split_once("\r\n\r\n") else { continue };
            if let Ok(body) = serde_json::from_str(body) {
                let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
                stream.write_all(answer).await.expect("it reads");
                return body;
            }
        }
    }

    /// A group that this agent takes itself to lead, and whose alerts go to a listener.
    struct Followed {
        listener: TcpListener,
        views: watch::Sender<Arc<View>>,
        status: watch::Sender<GroupStatus>,
    }

    impl Followed {
        async fn new(quorum_ok: bool) -> Self {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
            let url = format!("http://{}", listener.local_addr().expect("bound"));
            let status =
                GroupStatus { role: RaftRole::Leader, quorum_ok, ..GroupStatus::default() };
            let (views, status) = (Arc::new(view(&url)), watch::Sender::new(status));
            Self { listener, views: watch::Sender::new(views), status }
        }

        fn repeating(&self) -> AlertmanagerSync {
            AlertmanagerSync {
                view: self.views.subscribe(),
                status: self.status.subscribe(),
                keys: SealingKeys::default(),
                courier: Arc::new(Courier::new(|_| Ok(()))),
                clock: Arc::new(SystemClock),
                cluster: "prod".into(),
                manual: None,
                console: None,
            }
        }
    }

    #[tokio::test]
    async fn a_leader_that_is_cut_off_repeats_nothing() {
        let group = Followed::new(false).await;
        let cancel = CancellationToken::new();
        let _guard = cancel.clone().drop_guard();
        tokio::spawn(group.repeating().run(cancel));
        tokio::task::yield_now().await;
        // Back in the quorum, it learns that the alert has ended.
        let mut view = View::clone(&group.views.current());
        let mut shop = Alert::clone(view.alerts.get(&key("shop")).expect("it is there"));
        shop.end(Timestamp(40_000));
        view.alerts.insert(key("shop"), Arc::new(shop));
        group.status.send_modify(|status| status.quorum_ok = true);
        group.views.send_replace(Arc::new(view));
        let first = hear(&group.listener).await;
        assert_eq!(first[0]["endsAt"], "1970-01-01T00:00:40.000Z");
    }

    /// The clock is virtual, so the waits take no time.
    #[tokio::test(start_paused = true)]
    async fn an_instance_that_never_answers_delays_no_news_to_another() {
        let group = Followed::new(true).await;
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let urls = [&silent, &group.listener].map(|one| one.local_addr().expect("bound"));
        let urls = urls.map(|address| format!("http://{address}"));
        let spec = json!({ "type": "alertmanager", "urls": urls });
        let spec = ResourceSpec::read(ResourceKind::Receiver, spec).expect("valid");
        let central = ResourceKey { kind: ResourceKind::Receiver, name: name("central") };
        let mut view = View::clone(&group.views.current());
        view.resources.insert(central, Arc::new(ResourceState { spec, revision: 2 }));
        group.views.send_replace(Arc::new(view.clone()));
        let cancel = CancellationToken::new();
        let _guard = cancel.clone().drop_guard();
        tokio::spawn(group.repeating().run(cancel));
        hear(&group.listener).await;

        let begun = Instant::now();
        let mut shop = Alert::clone(view.alerts.get(&key("shop")).expect("it is there"));
        shop.end(Timestamp(40_000));
        view.alerts.insert(key("shop"), Arc::new(shop));
        group.views.send_replace(Arc::new(view));
        assert_eq!(hear(&group.listener).await[0]["endsAt"], "1970-01-01T00:00:40.000Z");
        assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    }

    #[tokio::test]
    async fn a_new_leader_begins_with_all_alerts() {
        let group = Followed::new(true).await;
        let cancel = CancellationToken::new();
        let task = tokio::spawn(group.repeating().run(cancel.clone()));
        let body = hear(&group.listener).await;
        let services = body.as_array().into_iter().flatten();
        let services: Vec<&Value> = services.map(|alert| &alert["labels"]["service"]).collect();
        assert_eq!(services, ["shop"]);
        cancel.cancel();
        task.await.expect("it ends");
    }
}
