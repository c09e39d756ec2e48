//! What the webhook receiver has been sent about each service.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_tests::ear::{Ear, Heard};

#[derive(Debug, Default)]
pub(crate) struct Notifications {
    /// The number of failover events, by service.
    pub failovers: BTreeMap<String, usize>,
    /// The kinds of alerts, by the service or other object that they concern.
    pub alerts: BTreeMap<String, BTreeSet<String>>,
}

impl Notifications {
    pub(crate) fn at(receiver: &Ear) -> Self {
        let heard = receiver.heard();
        // A repeated delivery has the same ID.
        let unique: BTreeMap<&str, &Heard> = heard.iter().map(|it| (it.text("/id"), it)).collect();
        let mut all = Self::default();
        for notification in unique.into_values() {
            match notification.text("/type") {
                "holdfast.failover" => all.add_failovers(notification),
                _ => all.add_alerts(notification),
            }
        }
        all
    }

    fn add_failovers(&mut self, notification: &Heard) {
        let details = notification.body["data"]["details"].as_object().into_iter().flatten();
        // Each further failover of a batch is a line that starts with its service.
        let lines = details.filter(|(key, _)| *key == "service" || key.starts_with("failover "));
        for service in lines.filter_map(|(_, line)| line.as_str()?.split(' ').next()) {
            *self.failovers.entry(service.to_owned()).or_default() += 1;
        }
    }

    fn add_alerts(&mut self, notification: &Heard) {
        let data = &notification.body["data"];
        let further = data["further"].as_array().into_iter().flatten().map(|alert| &alert["key"]);
        let keys = further.chain([&data["alert"]]);
        // A key is KIND/OBJECT or KIND/OBJECT:PART.
        for (kind, subject) in keys.filter_map(|key| key.as_str()?.split_once('/')) {
            let object = subject.split_once(':').map_or(subject, |(object, _)| object);
            self.alerts.entry(object.to_owned()).or_default().insert(kind.to_owned());
        }
    }
}
