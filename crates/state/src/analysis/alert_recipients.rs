//! Determines who is notified of an alert: its routes' receivers, those of its cause, or nobody.

use alloc::vec::Vec;
use core::slice;

use holdfast_ops::alert::{
    Alert, AlertKey, Alerts, ResolvedRoute, Severity, cause_of, told_instead,
};
use holdfast_ops::resource::AlertRules;
use holdfast_types::time::Timestamp;

use crate::analysis::muting::PresentWindows;

/// Everything that decides who hears of an alert.
#[derive(Debug, Clone, Copy)]
pub struct AlertRecipients<'a> {
    /// All alerts.
    pub alerts: &'a Alerts,
    /// Declared routes and silences.
    pub rules: &'a AlertRules,
    /// Maintenance windows that are under way.
    pub windows: &'a PresentWindows,
    /// Present time.
    pub at: Timestamp,
}

impl<'a> AlertRecipients<'a> {
    /// Returns the alert from which this one follows wherever people would be told of it.
    ///
    /// If no route takes this one, that is a firing cause.
    pub fn told_instead(&self, key: &'a AlertKey, alert: &Alert) -> Option<&'a AlertKey> {
        if !alert.is_firing() || alert.causes.is_empty() {
            return None;
        }
        let mut instead = cause_of(self.alerts, key);
        for way in self.ways(alert) {
            instead = told_instead(self.alerts, key, |one, alert| self.reaches(&way, one, alert));
            instead?;
        }
        instead
    }

    /// Returns `true` if an alert fires, and no route takes it or an alert that explains it.
    pub fn is_unheard(&self, key: &AlertKey, alert: &Alert) -> bool {
        let is_routed = |alert: &Alert| !self.ways(alert).is_empty();
        alert.is_firing()
            && !is_routed(alert)
            && told_instead(self.alerts, key, |_, cause| is_routed(cause)).is_none()
    }

    /// Returns the severe alerts that reach nobody, except for those that people acknowledged.
    ///
    /// Of alerts that explain each other, it is the first one.
    pub fn unheard(&self) -> impl Iterator<Item = &'a AlertKey> {
        let severe = self.alerts.iter().filter(|(_, alert)| {
            alert.is_firing() && alert.severity >= Severity::Error && alert.acknowledged.is_none()
        });
        let first = severe.filter(move |(key, _)| cause_of(self.alerts, key).is_none());
        first.filter(move |(key, alert)| self.is_unheard(key, alert)).map(|(key, _)| key)
    }

    /// Returns the ways on which people are told of an alert.
    fn ways(&self, alert: &Alert) -> Vec<ResolvedRoute> {
        let mut ways = self.rules.route.path(&alert.labels).ways;
        ways.retain(|way| way.receiver.is_some());
        ways
    }

    /// Returns `true` if a cause reaches everybody on a way.
    fn reaches(&self, way: &ResolvedRoute, key: &AlertKey, alert: &Alert) -> bool {
        let mut silences = self.rules.silences.values().filter(|one| one.has_begun(self.at));
        if silences.any(|silence| silence.mutes(self.alerts, key, alert)) {
            return false;
        }
        let muting =
            |own: &ResolvedRoute| self.windows.muting((key, &alert.labels), slice::from_ref(own));
        let in_time = |own: &ResolvedRoute| own.covers(way) && !own.lags_behind(way);
        self.ways(alert).iter().any(|own| in_time(own) && muting(own).is_empty())
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::{String, ToString};
    use alloc::sync::Arc;

    use holdfast_ops::alert::{AlertRoute, AlertSilence, Labels, Span};
    use holdfast_types::id::ResourceName;

    use super::*;

    fn name(text: &str) -> ResourceName {
        ResourceName::new(text).expect("valid")
    }

    /// Each alert has the label `service`, and its causes.
    fn alerts(causes: &[(&str, &[&str])]) -> Alerts {
        let key = |name: &&str| AlertKey::new("Down", name);
        let alert = |(name, causes): &(&str, &[&str])| {
            let labels = Labels::new([("service", *name)]).expect("valid");
            let alert = Alert::new(Severity::Error, labels, (Timestamp(1), 1));
            (key(name), Arc::new(Alert { causes: causes.iter().map(key).collect(), ..alert }))
        };
        causes.iter().map(alert).collect()
    }

    /// Tells `chat` of these services.
    fn rules(services: &[&str]) -> AlertRules {
        let route = |service: &&str| AlertRoute {
            matchers: format!("service={service}").parse().expect("valid"),
            receiver: Some(name("chat")),
            continues: true,
            ..AlertRoute::default()
        };
        let routes = services.iter().map(route).collect();
        AlertRules { route: AlertRoute { routes, ..AlertRoute::default() }, ..Default::default() }
    }

    /// Returns what people hear in place of the alert of `web`, and the severe alerts that reach
    /// nobody.
    fn heard(alerts: &Alerts, rules: &AlertRules) -> (Option<String>, usize) {
        let windows = PresentWindows::default();
        let hearing = AlertRecipients { alerts, rules, windows: &windows, at: Timestamp(5) };
        let web = AlertKey::new("Down", "web");
        let alert = alerts.get(&web).expect("it fires");
        (hearing.told_instead(&web, alert).map(ToString::to_string), hearing.unheard().count())
    }

    #[test]
    fn an_alert_follows_from_a_cause_that_reaches_the_same_people() {
        let alerts = alerts(&[("db", &[]), ("web", &["db"])]);
        let db = || Some("Down/db".to_string());
        for (routed, expected) in [
            (&["db", "web"][..], (db(), 0)),
            (&["web"][..], (None, 1)),
            (&["db"][..], (db(), 0)),
            (&[][..], (db(), 1)),
        ] {
            assert_eq!(heard(&alerts, &rules(routed)), expected, "{routed:?}");
        }
    }

    #[test]
    fn a_silenced_cause_reaches_nobody() {
        let alerts = alerts(&[("db", &[]), ("web", &["db"])]);
        let mut rules = rules(&["db", "web"]);
        let silence = AlertSilence {
            matchers: "service=db".parse().expect("valid"),
            span: Span { from: Timestamp(1), until: Timestamp(9) },
            by: "ann".into(),
            comment: "a new switch".into(),
        };
        rules.silences.insert(name("quiet"), Arc::new(silence));
        assert_eq!(heard(&alerts, &rules), (None, 0));
    }
}
