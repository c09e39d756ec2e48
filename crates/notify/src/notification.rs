//! The content of a notification, whoever receives it.

use holdfast_ops::alert::{Acknowledgement, Severity};
use holdfast_types::Timestamp;

use crate::text::cut;

/// The longest text of a shortened notification.
const SHORT: usize = 500;

/// A notification of one alert, and of further alerts of its group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Notification {
    /// Key of the alert. All notifications of the alert have the same one.
    pub key: String,
    /// Key of the alert that comes first, as `holdfast alert ack` takes it.
    pub alert: Option<String>,
    /// Id of this notification. All attempts to deliver it have the same one.
    pub id: String,
    /// Time of this attempt.
    pub at: Timestamp,
    /// Kind of the alert, such as `ServiceDown`.
    pub kind: String,
    /// Type of the event for programs, such as `follow_up.added`; `None` if it is about an alert.
    pub event: Option<String>,
    /// State of the alert.
    pub status: NotificationStatus,
    /// `true` if a resolved alert still fires, and its routes have changed.
    ///
    /// Then `reason` says whether people hear of it elsewhere.
    pub still_fires: bool,
    /// Severity of the alert.
    pub severity: NotificationSeverity,
    /// One sentence about the alert.
    pub summary: String,
    /// Name of the cluster that raised the alert.
    pub cluster: String,
    /// Service that the alert is about.
    pub service: Option<String>,
    /// Region that the alert is about.
    pub region: Option<String>,
    /// Time at which the alert began, if it is still known.
    pub began: Option<Timestamp>,
    /// Time at which the alert was resolved.
    pub ended: Option<Timestamp>,
    /// Who takes care of the alert, if it fires and somebody does.
    pub acknowledged: Option<Acknowledgement>,
    /// Reason of the alert; may be empty.
    pub reason: String,
    /// Id of the decision that raised the alert.
    pub decision: Option<String>,
    /// URL of the runbook.
    pub runbook: Option<String>,
    /// URL of the page that explains the decision.
    pub explain: Option<String>,
    /// URL of the page of the shared console on which a person can act.
    pub console: Option<String>,
    /// Command that a person would run next.
    pub command: Option<String>,
    /// Further facts, by name.
    pub details: Vec<(String, String)>,
    /// Further alerts of the same group.
    pub further: Vec<FurtherAlert>,
    /// Number of alerts of the group that `further` leaves out.
    pub more: usize,
}

/// One further alert of a notification's group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FurtherAlert {
    /// Key of the alert.
    pub key: String,
    /// State of the alert.
    pub status: NotificationStatus,
    /// `true` if a resolved alert still fires, and its routes have changed.
    pub still_fires: bool,
    /// Who takes care of the alert, if it fires and somebody does.
    pub acknowledged: Option<Acknowledgement>,
    /// One sentence about the alert.
    pub summary: String,
    /// Reason of the alert; may be empty.
    pub reason: String,
}

/// The state of an alert.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NotificationStatus {
    /// Its cause persists.
    #[default]
    Firing,
    /// Its cause persists, and a person takes care of it.
    Acknowledged,
    /// Its cause is gone.
    Resolved,
}

/// The severity of an alert.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NotificationSeverity {
    /// A person must act at once.
    Critical,
    /// A person must act soon.
    Error,
    /// A person should look at it.
    Warning,
    /// Nobody has to act.
    #[default]
    Info,
}

impl NotificationStatus {
    /// Returns the state in lower case.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Acknowledged => "acknowledged",
            Self::Resolved => "resolved",
        }
    }
}

impl From<Severity> for NotificationSeverity {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Critical => Self::Critical,
            Severity::Error => Self::Error,
            Severity::Warning => Self::Warning,
            Severity::Info => Self::Info,
        }
    }
}

impl NotificationSeverity {
    /// Returns the severity in lower case, which is also PagerDuty's word for it.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Info => "info",
        }
    }
}

impl Notification {
    /// Returns the notification without details and further alerts, and with short texts.
    ///
    /// A long command or URL is left out, because its beginning alone would do something else.
    pub(crate) fn shortened(&self) -> Self {
        let whole = |text: &Option<String>| text.clone().filter(|text| text.len() <= SHORT);
        Self {
            summary: cut(&self.summary, SHORT),
            reason: cut(&self.reason, SHORT),
            runbook: whole(&self.runbook),
            explain: whole(&self.explain),
            command: whole(&self.command),
            details: Vec::new(),
            further: Vec::new(),
            more: self.more + self.further.len(),
            ..self.clone()
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A service that went down at 2026-11-21T14:01:10Z; the attempt comes two seconds later.
    pub(crate) fn checkout_down() -> Notification {
        Notification {
            key: "prod-eu/checkout/down".into(),
            id: "n-42".into(),
            at: Timestamp(1_795_269_672_000),
            kind: "ServiceDown".into(),
            severity: NotificationSeverity::Critical,
            summary: "checkout is down".into(),
            cluster: "prod-eu".into(),
            service: Some("checkout".into()),
            region: Some("eu-west".into()),
            began: Some(Timestamp(1_795_269_670_000)),
            reason: "3 of 5 regions report it as down".into(),
            decision: Some("d-7f32".into()),
            runbook: Some("https://wiki.example/checkout?a=1&b=2".into()),
            explain: Some("https://ha.example/d-7f32".into()),
            command: Some("holdfast service explain checkout".into()),
            ..Notification::default()
        }
    }

    /// The same service, up again after four minutes.
    pub(crate) fn checkout_up() -> Notification {
        Notification {
            status: NotificationStatus::Resolved,
            ended: Some(Timestamp(1_795_269_910_000)),
            ..checkout_down()
        }
    }

    /// A notification in which every text is as long as no receiver accepts it.
    pub(crate) fn endless() -> Notification {
        let long = "<&*_'\"\u{1F525}".repeat(20_000);
        Notification {
            summary: long.clone(),
            reason: long.clone(),
            command: Some(long.clone()),
            runbook: Some(format!("https://wiki.example/{}", "x".repeat(100_000))),
            details: (0..500).map(|n| (format!("detail {n}"), long[..800].to_owned())).collect(),
            further: vec![FurtherAlert { summary: long, ..FurtherAlert::default() }; 20],
            ..checkout_down()
        }
    }

    #[test]
    fn a_shortened_notification_counts_what_it_leaves_out() {
        let long = Notification { more: 7, ..endless() };
        let short = long.shortened();
        assert_eq!((short.further.len(), short.more), (0, 27));
        assert_eq!((short.command.clone(), short.runbook.clone()), (None, None));
        assert_eq!(short.explain, long.explain);
        assert_eq!(short.shortened(), short);
    }
}
