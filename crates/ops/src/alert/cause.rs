//! Causes: of alerts that explain each other, people are told of the first one that reaches them.
//!
//! A service fails with those that it needs. Each of its alerts names theirs as causes. While a
//! cause fires, the alert is held back from everybody whom the cause reaches. Alerts that are held
//! back stay in the state and are shown.
//!
//! A cause reaches the people on a way if it takes a way to all of them itself, to each as soon,
//! and no silence and no window mutes it there.
//!
//! Invariant: above each alert that is held back from people, there is one that they are told. So
//! services that depend on each other in a circle never hide each other: of a circle, people are
//! told the first alert that reaches them.

use alloc::vec::Vec;

use holdfast_types::time::Timestamp;

use super::{Alert, AlertFamily, AlertKey, Alerts};

/// Longest chain of causes that holds an alert back; an alert below a longer one is told.
const LONGEST_CHAIN: usize = 16;

/// Returns the alert that explains this one, if a cause of it fires.
pub fn cause_of<'a>(alerts: &'a Alerts, key: &'a AlertKey) -> Option<&'a AlertKey> {
    told_instead(alerts, key, |_, _| true)
}

/// Returns the alert that people are told in place of this one, if there is one.
///
/// `reaches` says which alerts reach these people.
pub fn told_instead<'a>(
    alerts: &'a Alerts,
    key: &'a AlertKey,
    mut reaches: impl FnMut(&'a AlertKey, &'a Alert) -> bool,
) -> Option<&'a AlertKey> {
    let mut reaches = |key: &'a AlertKey| alerts.get(key).is_some_and(|alert| reaches(key, alert));
    let mut chain = Vec::from([key]);
    let (mut last, mut told) = (key, None);
    while chain.len() <= LONGEST_CHAIN {
        let hiding = firing_causes(alerts, last);
        let reaching = hiding.iter().copied().find(|&cause| reaches(cause));
        let Some(next) = reaching.or(hiding.first().copied()) else { return told };
        if let Some(start) = chain.iter().position(|known| *known == next) {
            let circle = chain.iter().skip(start).copied();
            return match circle.filter(|&one| reaches(one)).min() {
                Some(first) => (first != key).then_some(first),
                None => told,
            };
        }
        told = reaching.or(told);
        chain.push(next);
        last = next;
    }
    None
}

/// Returns the causes of an alert that fire, and are at least as severe.
///
/// A warning must not hide a page. But a firing warning of a service leads to the page of its journey.
fn firing_causes<'a>(alerts: &'a Alerts, key: &AlertKey) -> Vec<&'a AlertKey> {
    let Some(alert) = alerts.get(key) else { return Vec::new() };
    let firing = |key: &AlertKey| alerts.get(key).filter(|cause| cause.is_firing());
    let hides = |key: &AlertKey| firing(key).is_some_and(|one| one.severity >= alert.severity);
    let mut found = Vec::new();
    for cause in &alert.causes {
        if hides(cause) {
            found.push(cause);
        } else if let Some(milder) = firing(cause) {
            let above = milder.causes.iter();
            let above = above.filter(|one| one.family() == Some(AlertFamily::JourneyFails));
            found.extend(above.filter(|one| hides(one)));
        }
    }
    found
}

/// Returns the time at which the last cause of an alert ended, if one did a short while ago.
pub(super) fn freed_at(alerts: &Alerts, alert: &Alert) -> Option<Timestamp> {
    alert.causes.iter().filter_map(|cause| alerts.get(cause)?.ended_at).max()
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::sync::Arc;

    use super::*;
    use crate::alert::{Labels, Severity};

    fn key(name: &str) -> AlertKey {
        AlertKey::new("Down", name)
    }

    /// Alerts that fire, each with its causes.
    fn alerts(causes: &[(&str, &[&str])]) -> Alerts {
        let alert = |(name, causes): &(&str, &[&str])| {
            let mut alert = Alert::new(Severity::Critical, Labels::default(), (Timestamp(1), 1));
            alert.causes = causes.iter().map(|name| key(name)).collect();
            (key(name), Arc::new(alert))
        };
        causes.iter().map(alert).collect()
    }

    #[test]
    fn the_last_cause_that_fires_is_told() {
        let alerts = alerts(&[("link", &[]), ("db", &["link"]), ("shop", &["gone", "db"])]);
        assert_eq!(cause_of(&alerts, &key("shop")), Some(&key("link")));
        assert_eq!(cause_of(&alerts, &key("db")), Some(&key("link")));
        assert_eq!(cause_of(&alerts, &key("link")), None);
    }

    #[test]
    fn an_ended_or_a_milder_cause_holds_nothing_back() {
        let all = alerts(&[("db", &[]), ("shop", &["db"])]);
        let with = |change: fn(&mut Alert)| {
            let mut alerts = all.clone();
            let mut db = Alert::clone(alerts.get(&key("db")).expect("it is there"));
            change(&mut db);
            alerts.insert(key("db"), Arc::new(db));
            cause_of(&alerts, &key("shop")).cloned()
        };
        assert_eq!(with(|_| {}), Some(key("db")));
        assert_eq!(with(|db| db.severity = Severity::Error), None);
        assert_eq!(with(|db| db.end(Timestamp(5))), None);
    }

    #[test]
    fn a_milder_cause_leads_to_the_page_of_its_journey() {
        let mut alerts = alerts(&[("link", &[]), ("db", &["link"]), ("shop", &["db"])]);
        let mut db = Alert::clone(alerts.get(&key("db")).expect("it is there"));
        db.severity = Severity::Warning;
        alerts.insert(key("db"), Arc::new(db.clone()));
        assert_eq!(cause_of(&alerts, &key("shop")), None, "the link is no journey");
        let checkout = AlertKey::new("JourneyFails", "checkout");
        let page = Alert::new(Severity::Critical, Labels::default(), (Timestamp(1), 1));
        alerts.insert(checkout.clone(), Arc::new(page));
        db.causes.push(checkout.clone());
        alerts.insert(key("db"), Arc::new(db.clone()));
        assert_eq!(cause_of(&alerts, &key("shop")), Some(&checkout));
        db.end(Timestamp(5));
        alerts.insert(key("db"), Arc::new(db));
        assert_eq!(cause_of(&alerts, &key("shop")), None, "the db works");
    }

    #[test]
    fn one_alert_of_a_circle_is_told() {
        let alerts = alerts(&[("a", &["b"]), ("b", &["c"]), ("c", &["a"]), ("d", &["c"])]);
        let causes = ["a", "b", "c", "d"].map(|name| cause_of(&alerts, &key(name)).cloned());
        assert_eq!(causes, [None, Some(key("a")), Some(key("a")), Some(key("a"))]);
    }

    /// Returns what people are told in place of an alert, if only these alerts reach them.
    fn instead(alerts: &Alerts, reaching: &[&str], name: &AlertKey) -> Option<AlertKey> {
        let reaches = |one: &AlertKey, _: &Alert| reaching.iter().any(|name| key(name) == *one);
        told_instead(alerts, name, reaches).cloned()
    }

    #[test]
    fn only_a_cause_that_reaches_people_holds_an_alert_back_from_them() {
        let alerts = alerts(&[("link", &[]), ("db", &["link"]), ("web", &["cart", "db"])]);
        for (reaching, expected) in [
            (&["web"][..], None),
            (&["web", "db"][..], Some("db")),
            (&["web", "link"][..], Some("link")),
            (&["web", "db", "link"][..], Some("link")),
        ] {
            assert_eq!(instead(&alerts, reaching, &key("web")), expected.map(key), "{reaching:?}");
        }
    }

    #[test]
    fn of_several_causes_one_that_reaches_people_counts() {
        let alerts = alerts(&[("db", &[]), ("mail", &[]), ("web", &["db", "mail"])]);
        assert_eq!(instead(&alerts, &["web", "mail"], &key("web")), Some(key("mail")));
    }

    #[test]
    fn of_a_circle_people_are_told_the_first_alert_that_reaches_them() {
        let alerts = alerts(&[("a", &["b"]), ("b", &["c"]), ("c", &["a"]), ("d", &["c"])]);
        let instead = |reaching: &[&str]| {
            ["a", "b", "c", "d"].map(|name| instead(&alerts, reaching, &key(name)))
        };
        let b = || Some(key("b"));
        assert_eq!(instead(&["b", "c", "d"]), [b(), None, b(), b()]);
        assert_eq!(instead(&["d"]), [None, None, None, None], "the circle reaches nobody");
    }

    /// However long the chain or circle is, at least one of its alerts is told.
    #[test]
    fn no_chain_or_circle_hides_all_its_alerts() {
        for length in 1..2 * LONGEST_CHAIN {
            // The last alert of a chain names one that is not there.
            for after in [length + 1, length] {
                let names: Vec<_> = (0..length).map(|place| format!("{place:02}")).collect();
                let cause = |place: usize| names.get((place + 1) % after).map(|name| key(name));
                let alert = |place| {
                    let mut alert =
                        Alert::new(Severity::Info, Labels::default(), (Timestamp(1), 1));
                    alert.causes = cause(place).into_iter().collect();
                    (key(&names[place]), Arc::new(alert))
                };
                let alerts: Alerts = (0..length).map(alert).collect();
                let told = alerts.keys().filter(|key| cause_of(&alerts, key).is_none());
                assert!(told.count() > 0, "{length} {after}");
            }
        }
    }
}
