//! Writes the notification about failovers: the earliest one, and a line for each further one.

use holdfast_notify::Notification;
use holdfast_ops::alert::{AlertFamily, AlertKey, Attempt, FailoverEvent};
use holdfast_state::View;
use holdfast_wire::wording::advice;

use crate::monitoring::notifier::Origin;

pub(super) fn write(attempt: &Attempt, view: &View, (cluster, manual): Origin<'_>) -> Notification {
    let letter = &attempt.letter;
    let mut all: Vec<FailoverEvent> = letter.firing.iter().filter_map(FailoverEvent::of).collect();
    all.sort();
    let Some((first, further)) = all.split_first() else { return Notification::default() };
    let FailoverEvent { at, service, from, to, family, planned } = first;
    let alert = AlertKey::new(AlertFamily::FailedOver.label(), &format!("{service}:{from}"));
    let advice = advice(view, &alert).with_manual_at(manual);
    let details = [("service", service), ("from", from), ("to", to)];
    let details = details.map(|(name, value)| (name.to_owned(), value.clone()));
    let family = family.map(|family| ("family".to_owned(), family.label().to_owned()));
    let planned = planned.then(|| ("planned".to_owned(), "true".to_owned()));
    let lines = further.iter().zip(2_usize..);
    let lines =
        lines.map(|(one, number)| (format!("failover {number}"), format!("{one} at {}", one.at)));
    let key = format!("{cluster}/Failover/{service}@{}", at.0);
    Notification {
        id: format!("{}/{key}", letter.number),
        key,
        at: attempt.begun_at,
        kind: "Failover".to_owned(),
        event: Some("failover".to_owned()),
        severity: letter.severity.into(),
        summary: match further.len() {
            0 => first.to_string(),
            more => format!("{first}, the first of {} failovers", more + 1),
        },
        reason: advice.reason.clone(),
        cluster: cluster.to_owned(),
        began: Some(*at),
        runbook: advice.has_link().then_some(advice.runbook),
        command: Some(super::alert_command(view, &alert, cluster)),
        details: details.into_iter().chain(family).chain(planned).chain(lines).collect(),
        ..Notification::default()
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::{PendingNotification, Severity};
    use holdfast_types::Timestamp;

    use super::*;

    #[test]
    fn an_event_names_each_failover_whatever_has_happened_since() {
        let firing =
            ["cart:eu:ap:2000:ipv6", "shop:eu:us:1000"].map(|it| AlertKey::new("Failover", it));
        let letter = PendingNotification {
            number: 7,
            severity: Severity::Error,
            firing: firing.into(),
            acknowledged: false,
        };
        let attempt = Attempt { term: 1, begun_at: Timestamp(31_000), letter };
        let sent = write(&attempt, &View::default(), ("prod", Some("https://wiki.example")));
        assert_eq!(sent.summary, "shop failed over from pool eu to us, the first of 2 failovers");
        assert_eq!(sent.began, Some(Timestamp(1000)));
        assert!(
            sent.details[3]
                .1
                .starts_with("cart failed over from pool eu to ap for IPv6 clients at ")
        );
        assert_eq!(sent.runbook.as_deref(), Some("https://wiki.example/runbooks/failed-over.md"));
    }
}
