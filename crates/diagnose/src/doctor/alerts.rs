//! Alerting: critical alerts that fire, severe ones without a route, and missing or failing receivers.

use holdfast_client::failure::Failure;
use holdfast_ops::alert::{AlertFamily, Severity};
use holdfast_ops::resource::{DeclaredRoute, ResourceKind, ResourceSpec, Verb};
use holdfast_present::alerts::{group_by_cause, title};
use holdfast_present::humanize;
use holdfast_present::notices::unheard;
use holdfast_wire::pb::v1 as pb;

use crate::{Facts, Finding};

/// Most alerts that a finding names.
const MAX_NAMED: usize = 5;

/// Reports stopped monitoring, or else the severe alerts that no route takes. Older members name none.
pub(super) fn check_alert_delivery(overview: &pb::GetStatusResponse) -> Option<Finding> {
    if let Some(index) = overview.monitoring_stopped {
        let text = format!("monitoring stopped at log index {index}: no alerts are raised or sent");
        return Some(Finding::bad("alerts", text, "see docs/runbooks/monitoring-stopped.md"));
    }
    let (text, next) = unheard(&overview.unheard_alerts, MAX_NAMED)?;
    Some(Finding::bad("alerts", text, next))
}

/// Reports the critical alerts that fire, and whether an alert could reach a receiver.
pub(super) async fn check(facts: &Facts, is_in_use: bool) -> Vec<Finding> {
    let firing = facts.alerts().await.map(check_critical_alerts);
    vec![
        firing.unwrap_or_else(|failure| finding_for_failed_read("alerts", &failure)),
        check_receivers(facts, is_in_use)
            .await
            .unwrap_or_else(|failure| finding_for_failed_read("receivers", &failure)),
    ]
}

fn finding_for_failed_read(check: &'static str, failure: &Failure) -> Finding {
    if failure.is_denied() {
        return Finding::denied(check, Verb::Read);
    }
    Finding::warning(check, failure.message(), failure.next_step().unwrap_or("holdfast status"))
}

fn is_critical(alert: &pb::Alert) -> bool {
    alert.severity == Severity::Critical.label()
}

/// Names one critical alert for each cause, as the console's lists do.
fn critical_alert_titles(firing: &[pb::Alert]) -> Vec<String> {
    let mut titles = Vec::new();
    for group in group_by_cause(firing.iter().map(|alert| ("", alert)).collect()) {
        let critical = group.into_iter().map(|(_, alert)| alert).filter(|alert| is_critical(alert));
        let lead = critical.min_by_key(|alert| !alert.told_instead.is_empty());
        titles.extend(lead.map(|alert| title(&alert.key)));
    }
    titles
}

/// An acknowledged or silenced alert is still a warning, because its outage continues.
fn check_critical_alerts(firing: &[pb::Alert]) -> Finding {
    let critical = || firing.iter().filter(|alert| is_critical(alert));
    let titles = critical_alert_titles(firing);
    if titles.is_empty() {
        return Finding::ok("alerts", "no critical alert is firing");
    }
    let count = humanize::count(titles.len(), "critical alert");
    let text = format!("{count} firing: {}", humanize::first(&titles, MAX_NAMED));
    let is_handled = |alert: &pb::Alert| {
        alert.acknowledged.is_some() || !alert.silences.is_empty() || !alert.windows.is_empty()
    };
    match critical().all(is_handled) {
        true => Finding::warning("alerts", text, "holdfast alert list"),
        false => Finding::bad("alerts", text, "holdfast alert list"),
    }
}

async fn check_receivers(facts: &Facts, is_in_use: bool) -> Result<Finding, Failure> {
    const CHECK: &str = "receivers";
    // The `alerts` check reports a failure of this read.
    if let Some(finding) = facts.alerts().await.ok().and_then(check_failing_receivers) {
        return Ok(finding);
    }
    let routes = facts.resources(ResourceKind::AlertRoute).await?;
    if routes.iter().any(
        |resource| matches!(&resource.spec, ResourceSpec::AlertRoute(route) if has_receiver(route)),
    ) {
        return Ok(Finding::ok(CHECK, "a route sends alerts to a receiver"));
    }
    Ok(match facts.resources(ResourceKind::Receiver).await?.is_empty() {
        true if !is_in_use => Finding {
            next: Some("create a Receiver and an AlertRoute with the first service".to_owned()),
            ..Finding::ok(CHECK, "no receiver is configured, and there is no service or record yet")
        },
        true => Finding::warning(
            CHECK,
            "no receiver is configured, so an outage pages no one",
            "create a Receiver and an AlertRoute",
        ),
        false => Finding::warning(
            CHECK,
            "no route has a receiver, so an outage pages no one",
            "create an AlertRoute",
        ),
    })
}

/// Reports the receivers for which `ReceiverFails` fires.
fn check_failing_receivers(firing: &[pb::Alert]) -> Option<Finding> {
    let names: Vec<&str> = firing
        .iter()
        .filter_map(|alert| alert.key.split_once('/'))
        .filter(|(family, _)| *family == AlertFamily::ReceiverFails.label())
        .map(|(_, receiver)| receiver)
        .collect();
    let next = format!("holdfast alert test-receiver {}", names.first()?);
    let text = format!("notifications to {} are failing", humanize::first(&names, MAX_NAMED));
    Some(Finding::bad("receivers", text, next))
}

fn has_receiver(route: &DeclaredRoute) -> bool {
    route.receiver.is_some() || route.routes.iter().any(has_receiver)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    #[test]
    fn a_failing_receiver_is_a_problem() {
        let firing = ["ServiceDown/db", "ReceiverFails/chat", "ReceiverFails/mail"]
            .map(|key| pb::Alert { key: key.into(), ..Default::default() });
        assert_eq!(check_failing_receivers(&firing[..1]), None);
        let text = "notifications to chat, mail are failing";
        let expected = Finding::bad("receivers", text, "holdfast alert test-receiver chat");
        assert_eq!(check_failing_receivers(&firing), Some(expected));
    }

    #[test]
    fn a_critical_alert_is_reported_even_if_it_is_silenced() {
        let alert = |severity: &str| pb::Alert {
            key: "ServiceDown/db".into(),
            severity: severity.into(),
            ..Default::default()
        };
        assert_eq!(check_critical_alerts(&[alert("warning")]).level, Level::Ok);
        let text = "1 critical alert firing: “service down” for db";
        let expected = Finding::bad("alerts", text, "holdfast alert list");
        assert_eq!(check_critical_alerts(&[alert("critical"), alert("error")]), expected);
        let related = pb::Alert {
            key: "AllDown/db".into(),
            told_instead: "ServiceDown/db".into(),
            ..alert("critical")
        };
        assert_eq!(check_critical_alerts(&[related, alert("critical")]), expected);
        let silenced = pb::Alert { silences: vec!["known".into()], ..alert("critical") };
        assert_eq!(check_critical_alerts(&[silenced]).level, Level::Warning);
    }

    #[test]
    fn a_severe_alert_that_reaches_nobody_is_wrong() {
        assert_eq!(check_alert_delivery(&pb::GetStatusResponse::default()), None);
        let unheard_alerts = vec!["ServiceDown/db".to_owned(), "ServiceDown/shop".to_owned()];
        let overview = pb::GetStatusResponse { unheard_alerts, ..Default::default() };
        let text =
            "no one is notified of ServiceDown/db, ServiceDown/shop, because no route matches them";
        let next = "create an AlertRoute for the labels in `holdfast alert show ServiceDown/db`";
        assert_eq!(check_alert_delivery(&overview), Some(Finding::bad("alerts", text, next)));
    }
}
