//! Certificates, API tokens and CAs that expire soon, and agents that differ in whom they trust.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_ops::alert::{AlertFamily, AlertKey, Severity};
use holdfast_present::humanize;
use holdfast_state::access::expiry::Credential;
use holdfast_wire::ca::is_authority_name;
use holdfast_wire::pb::v1 as pb;

use super::agents;
use crate::survey::{Member, Survey};
use crate::{Facts, Finding, Level};

const CHECK: &str = "certificates";
const DAY_MS: u64 = 86_400_000;
/// The days left before expiry, with the severity and the urgency of the advice.
const EXPIRY_THRESHOLDS: [(u64, Level, &str); 4] = [
    (1, Level::Bad, "now"),
    (7, Level::Bad, "today"),
    (14, Level::Warning, "this week"),
    (30, Level::Warning, "within two weeks"),
];

/// Checks the certificates that this command sees, and adds the cluster's alerts about all others.
pub(super) async fn check(facts: &Facts, survey: &Survey) -> Vec<Finding> {
    let client = facts.client();
    let now = facts.now.0;
    let mut findings = agents::check_certificates(survey, now);
    findings.extend(check_certificate_authorities(survey, now));
    let mut reported = Vec::new();
    if let Some(own) = client.connection().security.material()
        && let Some(finding) =
            agents::check_certificate_expiry("your own certificate", Some(own.expires().0), now)
    {
        findings.push(finding);
        reported.push(Credential::Certificate(&own.certificate().holder).alert_key());
    }
    let nodes = survey.members.iter().filter_map(Member::node);
    for ca in nodes.flat_map(|node| &node.authorities) {
        if expiry_warning_threshold(ca.expires_at_ms.saturating_sub(now)).is_some() {
            reported.push(Credential::Ca(&ca.holder).alert_key());
        }
    }
    // The check of alerts reports why they cannot be read.
    let firing = facts.alerts().await.unwrap_or_default();
    findings.extend(firing.iter().filter_map(|alert| finding_from_alert(alert, &reported)));
    if findings.iter().any(|finding| finding.level > Level::Ok) {
        findings.retain(|finding| finding.level > Level::Ok);
    }
    findings
}

fn finding_from_alert(alert: &pb::Alert, reported: &[AlertKey]) -> Option<Finding> {
    let key: AlertKey = alert.key.parse().ok()?;
    if key.family() != Some(AlertFamily::CredentialExpires) || reported.contains(&key) {
        return None;
    }
    Some(match Severity::named(&alert.severity) >= Some(Severity::Error) {
        true => Finding::bad(CHECK, &alert.summary, &alert.next_step),
        false => Finding::warning(CHECK, &alert.summary, &alert.next_step),
    })
}

fn expiry_warning_threshold(remaining_ms: u64) -> Option<(u64, Level, &'static str)> {
    EXPIRY_THRESHOLDS.into_iter().find(|(days, ..)| remaining_ms < days * DAY_MS)
}

/// Reports a credential that expires soon. `remedy` is the command that renews it.
pub(super) fn expiry_finding(subject: &str, remaining_ms: u64, remedy: &str) -> Option<Finding> {
    let (_, level, when) = expiry_warning_threshold(remaining_ms)?;
    let text = match remaining_ms {
        0 => format!("{subject} has expired"),
        _ => format!("{subject} expires in {}", humanize::duration(remaining_ms)),
    };
    Some(Finding { level, check: CHECK, text, next: Some(format!("{when}: {remedy}")) })
}

/// Reports CAs that expire soon, or that only some agents trust.
fn check_certificate_authorities(survey: &Survey, now: u64) -> Vec<Finding> {
    let nodes = survey.members.iter().filter_map(Member::node);
    let nodes: Vec<_> = nodes.filter(|node| !node.authorities.is_empty()).collect();
    let mut trusted = BTreeMap::new();
    for (node, authority) in
        nodes.iter().flat_map(|node| node.authorities.iter().map(move |one| (node, one)))
    {
        let (_, names) =
            trusted.entry(&authority.fingerprint).or_insert((authority, BTreeSet::new()));
        names.insert(&node.name);
    }
    let all = trusted.values().map(|(authority, _)| *authority);
    let own =
        Vec::from_iter(all.filter(|ca| is_authority_name(&ca.holder, &survey.cluster.cluster)));
    let mut findings = Vec::from_iter(check_ca_rotation(&own, &nodes));
    for (authority, names) in trusted.into_values() {
        let subject = format!("CA {}", authority.holder);
        findings.extend(expiry_finding(
            &subject,
            authority.expires_at_ms.saturating_sub(now),
            "holdfast ca rotate",
        ));
        let others = nodes.iter().map(|node| &node.name).filter(|name| !names.contains(name));
        let others: Vec<&str> = others.map(String::as_str).collect();
        if !others.is_empty() {
            let text = format!("{subject} is not trusted by {}", others.join(", "));
            findings.push(Finding::warning(CHECK, text, "give every agent the same ca.pem"));
        }
    }
    findings
}

/// Warns if the agents trust more than one of the cluster's own CAs.
fn check_ca_rotation(own: &[&pb::CertificateInfo], nodes: &[&pb::Node]) -> Option<Finding> {
    let describe = |ca: &&pb::CertificateInfo| {
        let certificates = nodes.iter().filter_map(|node| node.certificate.as_ref());
        let signed = certificates.filter(|one| one.signer == ca.fingerprint).count();
        format!("{} (used by {})", ca.holder, humanize::count(signed, "agent"))
    };
    (own.len() > 1).then(|| {
        let names = Vec::from_iter(own.iter().map(describe)).join(", ");
        let next = "continue `holdfast ca rotate` on the host that began it; if that host is lost: \
                    docs/guides/certificates.md";
        Finding::warning(CHECK, format!("a CA rotation is unfinished: agents trust {names}"), next)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_is_reported_at_thirty_fourteen_seven_and_one_day() {
        let found = |remaining_ms| {
            expiry_finding("it", remaining_ms, "renew")
                .map(|one| (one.level, one.next.unwrap_or_default()))
        };
        assert_eq!(found(30 * DAY_MS), None);
        for (days, level, next) in [
            (30, Level::Warning, "within two weeks: renew"),
            (14, Level::Warning, "this week: renew"),
            (7, Level::Bad, "today: renew"),
            (1, Level::Bad, "now: renew"),
        ] {
            assert_eq!(found(days * DAY_MS - 1), Some((level, next.to_owned())));
        }
    }
}
