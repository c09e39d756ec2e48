//! Names alerts, groups them by cause and describes their state.

use std::collections::BTreeMap;

use holdfast_ops::alert::AlertKey;
use holdfast_wire::pb::v1 as pb;

use crate::humanize;

/// The maximum number of silences or windows that are listed by name.
const MAX_NAMES: usize = 2;
/// Longest chain of causes that is followed.
const MAX_CAUSES: usize = 8;

/// An alert with its region group.
pub type Located<'a> = (&'a str, &'a pb::Alert);

/// Returns the service that an alert key refers to.
pub fn service_of(key: &str) -> Option<String> {
    Some(key.parse::<AlertKey>().ok()?.service()?.to_string())
}

/// Groups alerts by their root cause, or by its service.
pub fn group_by_cause(alerts: Vec<Located<'_>>) -> Vec<Vec<Located<'_>>> {
    let known: BTreeMap<(&str, &str), &pb::Alert> =
        alerts.iter().map(|&(group, one)| ((group, one.key.as_str()), one)).collect();
    let mut groups: BTreeMap<String, Vec<Located<'_>>> = BTreeMap::new();
    for (group, alert) in alerts {
        let chain = std::iter::successors(Some(alert), |one| {
            let mut causes = [&one.told_instead].into_iter().chain(&one.causes);
            causes.find_map(|key| known.get(&(group, key.as_str())).copied())
        });
        let root = &chain.take(MAX_CAUSES).last().unwrap_or(alert).key;
        let subject = service_of(root).unwrap_or_else(|| format!("{group} {root}"));
        groups.entry(subject).or_default().push((group, alert));
    }
    groups.into_values().collect()
}

/// Describes the key `ServiceDown/shop` as `“service down” for shop`.
pub fn title(key: &str) -> String {
    let (family, subject) = key.split_once('/').unwrap_or((key, ""));
    let words = alert_family_title(family);
    match family {
        _ if subject.is_empty() => format!("“{words}”"),
        "Outside" => {
            subject.rsplit_once(':').map_or(subject, |(name, _fingerprint)| name).to_owned()
        }
        "RunFailed" | "RunNotice" | "RunWaits" => format!("“{words}” for run {subject}"),
        _ => format!("“{words}” for {subject}"),
    }
}

fn alert_family_title(family: &str) -> String {
    let words = match family {
        "AllDown" => "all endpoints down",
        "BudgetBurnsFast" => "fast error budget burn",
        "BudgetBurnsSlowly" => "slow error budget burn",
        "CertificateEnds" => "certificate expiring",
        "CheckUnjudged" => "too few check results",
        "ClockOff" => "clock skew",
        "DnsProviderLags" => "DNS provider out of date",
        "ObjectiveUnmeasured" => "no SLO data",
        "RunWaits" => "plan waiting",
        _ => return split_camel_case(family),
    };
    words.to_owned()
}

fn split_camel_case(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

/// Returns the state of an alert, such as `firing`, `resolved` or `silenced by known`.
pub fn state(alert: &pb::Alert, now_ms: u64) -> String {
    if alert.ended_at_ms.is_some() {
        return "resolved".to_owned();
    }
    describe_suppression(alert, now_ms).unwrap_or_else(|| "firing".to_owned())
}

/// Like [`state`], but also says how long the alert has fired.
pub fn state_with_age(alert: &pb::Alert, now_ms: u64) -> String {
    let lasted = humanize::since(alert.ended_at_ms.unwrap_or(now_ms), alert.since_ms);
    if let Some(ended) = alert.ended_at_ms {
        return format!("resolved {} ago, after {lasted}", humanize::since(now_ms, ended));
    }
    match describe_suppression(alert, now_ms) {
        Some(suppression) => format!("firing for {lasted}; {suppression}"),
        None => format!("firing for {lasted}"),
    }
}

/// Describes what keeps a firing alert from paging. What a user did hides an inhibition.
fn describe_suppression(alert: &pb::Alert, now_ms: u64) -> Option<String> {
    let mut parts = Vec::new();
    parts.extend(alert.acknowledged.iter().map(|it| humanize::acknowledged(it, now_ms)));
    for (label, names) in [("silenced by", &alert.silences), ("muted by window", &alert.windows)] {
        if !names.is_empty() {
            parts.push(format!("{label} {}", humanize::first(names, MAX_NAMES)));
        }
    }
    if parts.is_empty() && !alert.told_instead.is_empty() {
        parts.push(format!("inhibited by {}", alert.told_instead));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_use_the_same_words() {
        let mut alert = pb::Alert { since_ms: 1000, ..Default::default() };
        let both = |alert: &pb::Alert| [state(alert, 6000), state_with_age(alert, 6000)];
        assert_eq!(both(&alert), ["firing", "firing for 5.0s"]);
        alert.told_instead = "RegionDown/eu".into();
        assert_eq!(state(&alert, 6000), "inhibited by RegionDown/eu");
        alert.silences.push("known".into());
        assert_eq!(both(&alert), ["silenced by known", "firing for 5.0s; silenced by known"]);
        alert.ended_at_ms = Some(4000);
        assert_eq!(both(&alert), ["resolved", "resolved 2.0s ago, after 3.0s"]);
    }
}
