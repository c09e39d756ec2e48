//! When client certificates, API tokens and CAs raise `CredentialExpires`.
//!
//! Agents report their own certificates as `CertificateEnds`.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::alert::{AlertFamily, AlertKey, Severity};
use holdfast_types::logic_version::CREDENTIAL_INVENTORY;
use holdfast_types::time::Timestamp;

use super::api_tokens::ApiToken;
use super::holder::{HolderRole, holder_role};
use super::inventory::KnownCertificate;
use crate::Snapshot;
use crate::log::command::ActorKind;
use crate::monitoring::conditions::{Condition, Conditions};

const DAY: Duration = Duration::from_secs(86_400);
/// Time before its expiry at which a certificate or token first alerts.
pub(super) const FIRST_NOTICE: Duration = Duration::from_secs(30 * 86_400);
/// Shortest lifetime of a certificate or token that alerts.
const MIN_ALERTING_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// Days before the expiry of a CA at which each severity starts.
const CA_NOTICE_DAYS: [u32; 4] = [180, 90, 30, 7];

/// A credential that can expire.
#[derive(Debug, Clone, Copy)]
pub enum Credential<'a> {
    /// The certificate of this holder, such as `user ada`.
    Certificate(&'a str),
    /// An API token.
    Token(&'a ApiToken),
    /// The CA with this name.
    Ca(&'a str),
}

impl Credential<'_> {
    /// Returns the key of its alert, which stays the same for its replacement.
    pub fn alert_key(self) -> AlertKey {
        AlertKey::new(AlertFamily::CredentialExpires.label(), &self.resource())
    }

    fn resource(self) -> String {
        match self {
            Self::Certificate(holder) => format!("certificate/{}", holder.replacen(' ', ":", 1)),
            Self::Token(token) => format!("token/{}/{}", token.holder.subject(), token.name),
            Self::Ca(name) => format!("ca/{}", name.replace(' ', "-")),
        }
    }
}

/// The alert schedule of a credential in use.
struct AlertSchedule<'a> {
    credential: Credential<'a>,
    expires_at: Timestamp,
    in_use_until: Timestamp,
    /// Time before the expiry at which each of [`Severity::ALL`] starts.
    notice: [Duration; 4],
    highest: Severity,
}

impl<'a> AlertSchedule<'a> {
    fn from_certificate(one: &'a KnownCertificate, in_use_until: Timestamp) -> Option<Self> {
        let highest = match holder_role(&one.holder)? {
            HolderRole::Workload => Severity::Critical,
            HolderRole::User => Severity::Warning,
            HolderRole::Agent => return None,
        };
        let lifetime = one.expires_at.since(one.issued_at);
        // Certificates that last hours belong to a session, or to an issuer that replaces them.
        if lifetime < MIN_ALERTING_LIFETIME {
            return None;
        }
        Some(Self {
            credential: Credential::Certificate(&one.holder),
            expires_at: one.expires_at,
            in_use_until,
            notice: notice_periods(FIRST_NOTICE, lifetime),
            highest,
        })
    }

    fn from_ca(one: &'a KnownCertificate, in_use_until: Timestamp) -> Self {
        Self {
            credential: Credential::Ca(&one.ca),
            expires_at: one.ca_expires_at,
            in_use_until,
            notice: CA_NOTICE_DAYS.map(|days| DAY * days),
            highest: Severity::Critical,
        }
    }

    fn from_token(token: &'a ApiToken) -> Option<Self> {
        let lifetime = token.expires_at.since(token.created_at);
        let is_workload = token.holder.kind == ActorKind::Workload;
        (lifetime >= MIN_ALERTING_LIFETIME).then(|| Self {
            credential: Credential::Token(token),
            expires_at: token.expires_at,
            in_use_until: token.expires_at,
            notice: notice_periods((lifetime / 3).clamp(DAY * 14, FIRST_NOTICE), lifetime),
            highest: if is_workload { Severity::Error } else { Severity::Warning },
        })
    }

    /// Returns each severity with its start, the mildest first.
    fn severity_stages(&self) -> impl Iterator<Item = (Severity, Timestamp)> {
        let starts = self.notice.map(|notice| self.expires_at.before(notice));
        Severity::ALL.into_iter().zip(starts).filter(|(severity, _)| *severity <= self.highest)
    }
}

/// A short-lived credential escalates only after its automatic renewal was due.
fn notice_periods(first: Duration, lifetime: Duration) -> [Duration; 4] {
    [first, (DAY * 14).min(lifetime / 4), (DAY * 7).min(lifetime / 8), DAY.min(lifetime / 16)]
}

fn alert_schedules(data: &Snapshot) -> Vec<AlertSchedule<'_>> {
    let mut all = Vec::new();
    if data.logic_version < CREDENTIAL_INVENTORY {
        return all;
    }
    let newest = data.credentials.newest_certificates();
    for one in data.credentials.certificates.values() {
        let until = one.usage_end_time(newest[one.holder.as_str()]);
        if data.at < until {
            all.extend(AlertSchedule::from_certificate(one, until));
            all.push(AlertSchedule::from_ca(one, until));
        }
    }
    let mut tokens = BTreeMap::new();
    for token in data.credentials.api_tokens.values().map(|stored| &stored.token) {
        let longest = tokens.entry((token.holder.subject(), &token.name)).or_insert(token);
        if token.expires_at > longest.expires_at {
            *longest = token;
        }
    }
    all.extend(tokens.into_values().filter_map(AlertSchedule::from_token));
    all
}

/// Returns the next time at which an alert may start, escalate or end.
pub(super) fn next_alert_change(data: &Snapshot) -> Option<Timestamp> {
    let all = alert_schedules(data);
    let times = all
        .iter()
        .flat_map(|one| one.severity_stages().map(|(_, at)| at).chain([one.in_use_until]));
    times.filter(|at| *at > data.at).min()
}

/// Returns the conditions of the credentials that expire soon.
pub(crate) fn alert_conditions(data: &Snapshot) -> Conditions {
    let mut all = alert_schedules(data);
    all.sort_by_key(|one| one.expires_at);
    let mut holding = Conditions::new();
    for one in all {
        let reached = one.severity_stages().filter(|(_, start)| *start <= data.at);
        let Some((severity, _)) = reached.max() else { continue };
        holding.entry(one.credential.alert_key()).or_insert_with(|| {
            let resource = one.credential.resource();
            let expires = one.expires_at.to_string();
            let labels = [("resource", resource.as_str()), ("expires", expires.as_str())];
            Condition::new(AlertFamily::CredentialExpires, severity, labels)
        });
    }
    holding
}

/// Returns the summary of the alert with this subject.
pub(crate) fn alert_summary(subject: &str, expires: &str) -> String {
    let (kind, name) = subject.split_once('/').unwrap_or_default();
    let credential = match (kind, name.rsplit_once('/')) {
        ("token", Some((holder, name))) => format!("API token {name} of {holder}"),
        ("ca", _) => format!("CA {name}"),
        _ => format!("the certificate of {name}"),
    };
    format!("{credential} expires at {expires}")
}

/// Returns the command that replaces the credential of the alert with this subject.
pub(crate) fn renewal_command(subject: &str, program: &str) -> String {
    let (kind, name) = subject.split_once('/').unwrap_or_default();
    match (kind, name.rsplit_once('/')) {
        ("token", Some((_, name))) => {
            format!("{program} token create {name} --allow VERB --for 90d")
        }
        ("ca", _) => format!("{program} ca rotate --dir DIR"),
        _ => format!("{program} ca renew FILE --dir DIR"),
    }
}
