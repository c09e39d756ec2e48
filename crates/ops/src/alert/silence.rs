//! Silences: what they hit, when they end, and what still burns then.
//!
//! A silence holds back the begin of an alert, its repetition and its escalation. Its end and its
//! acknowledgement pass. When the silence ends, people are told of each alert that still fires. If
//! it lasts for long, they are warned before: `SilenceEnds`. No silence hits `BreakglassUsed`.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::{Timestamp, spelled};
use serde::{Deserialize, Serialize};

use super::{Alert, AlertKey, Alerts, Labels, Matchers};

/// Longest name and comment of a silence, in bytes.
const LONGEST_TEXT: usize = 500;

/// An interval of time, with its start and without its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Span {
    /// Start of the interval.
    pub from: Timestamp,
    /// End of the interval.
    pub until: Timestamp,
}

/// Times of maintenance windows, by the name of the window.
///
/// Routes name the windows in which they are quiet. The times come from outside, because rules about
/// days and time zones do not belong into `apply`.
pub type Calendars = BTreeMap<ResourceName, Vec<Span>>;

/// Matchers of the alerts that each maintenance window mutes, by the name of the window.
pub type Mutes = BTreeMap<ResourceName, Matchers>;

/// A silence, by which a person mutes alerts for some time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertSilence {
    /// Matchers of the muted alerts.
    pub matchers: Matchers,
    /// Time for which the silence lasts.
    pub span: Span,
    /// Name of the person who silenced the alerts.
    pub by: String,
    /// Reason for the silence.
    pub comment: String,
}

/// Silences by name.
pub type Silences = SharedMap<ResourceName, Arc<AlertSilence>>;

impl AlertSilence {
    /// Longest time for which a silence lasts.
    pub const LONGEST: Duration = Duration::from_secs(7 * 86_400);
    /// Longest time from the declaration of a silence to its start.
    pub const LATEST_START: Duration = Duration::from_secs(90 * 86_400);

    /// Checks that all fields are valid. Errors: the first invalid field, with the allowed values.
    pub fn validate(&self) -> Result<(), SpecError> {
        if self.matchers.hit_every_alert() {
            let problem = "the matchers hit every alert; name a value that a label must have";
            return Err(spec_error("matchers", problem));
        }
        let lasts = self.span.until.since(self.span.from);
        if lasts.is_zero() || lasts > Self::LONGEST {
            let most = spelled(Self::LONGEST);
            return Err(spec_error("until", format!("a silence ends within {most} of its start")));
        }
        if self.by.is_empty() || self.by.len() > LONGEST_TEXT {
            return Err(spec_error("by", "a silence names the person who asked for it"));
        }
        if self.comment.is_empty() || self.comment.len() > LONGEST_TEXT {
            let problem = format!("a silence has a comment of at most {LONGEST_TEXT} bytes");
            return Err(spec_error("comment", problem));
        }
        Ok(())
    }

    /// Returns `true` if the silence mutes alerts already. The group deletes it at its end.
    pub fn has_begun(&self, at: Timestamp) -> bool {
        self.span.from <= at
    }

    /// Returns the alerts that fire and match.
    ///
    /// Before the silence, it is a preview of what the silence will hide. At its end, it is what
    /// still burns.
    pub fn hits<'a>(&'a self, alerts: &'a Alerts) -> impl Iterator<Item = &'a AlertKey> {
        let firing = alerts.iter().filter(|(_, alert)| alert.is_firing());
        firing.filter(move |(key, alert)| self.mutes(alerts, key, alert)).map(|(key, _)| key)
    }

    /// Returns `true` if the silence mutes an alert while it lasts; `alerts` holds all others.
    pub fn mutes(&self, alerts: &Alerts, key: &AlertKey, alert: &Alert) -> bool {
        mutes(&self.matchers, (key, &alert.labels), |other| Some(&alerts.get(other)?.labels))
    }
}

/// Returns `true` if a silence with these matchers mutes an alert with these labels.
///
/// It lets pass the warning that the silence of an alert ends, if it hides that alert itself.
pub fn mutes<'a>(
    matchers: &Matchers,
    (key, labels): (&AlertKey, &Labels),
    labels_of: impl Fn(&AlertKey) -> Option<&'a Labels>,
) -> bool {
    let hides = |key: AlertKey| labels_of(&key).is_some_and(|labels| matchers.matches(labels));
    matchers.matches(labels) && !key.is_never_muted() && !key.hidden().is_some_and(hides)
}

/// Whether an alert is muted at a moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Muted {
    /// Time at which this can change, if the alert is muted.
    pub until: Option<Timestamp>,
    /// Last time at which something stopped muting the alert.
    pub last_end: Option<Timestamp>,
}

impl Muted {
    /// Judges a moment by the times at which the alert is muted.
    pub fn at(at: Timestamp, spans: impl IntoIterator<Item = Span>) -> Self {
        let mut muted = Self::default();
        for span in spans.into_iter().filter(|span| span.from < span.until) {
            if span.until <= at {
                muted.last_end = muted.last_end.max(Some(span.until));
            } else if span.from <= at {
                muted.until = muted.until.max(Some(span.until));
            }
        }
        muted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alert::Severity;

    fn span(from: u64, until: u64) -> Span {
        Span { from: Timestamp(from), until: Timestamp(until) }
    }

    fn silence(matchers: &str, span: Span) -> AlertSilence {
        let matchers = matchers.parse().expect("valid");
        AlertSilence { matchers, span, by: "ann".into(), comment: "a new switch".into() }
    }

    #[test]
    fn a_silence_has_an_end_and_hits_not_everything() {
        let longest = holdfast_types::time::millis(AlertSilence::LONGEST);
        for (matchers, until, expected) in [
            (r#"region="eu""#, 1 + longest, None),
            (r#"region="eu""#, 2 + longest, Some("until")),
            (r#"region="eu""#, 1, Some("until")),
            (r#"region="eu""#, 0, Some("until")),
            (r#"region=~".*""#, 2, Some("matchers")),
            (r#"region!="us""#, 2, Some("matchers")),
            (r#"alertname=~".+""#, 2, Some("matchers")),
            (r#"region!="us",service="shop""#, 2, None),
            ("", 2, Some("matchers")),
        ] {
            let problem = silence(matchers, span(1, until)).validate().err();
            let field = problem.as_ref().map(|problem| problem.field.as_str());
            assert_eq!(field, expected, "{matchers} {until}");
        }
        let nameless = AlertSilence { by: String::new(), ..silence("a=b", span(1, 2)) };
        assert_eq!(nameless.validate().expect_err("refused").field, "by");
    }

    #[test]
    fn a_silence_hits_what_fires_and_matches() {
        let alert = |region: &str, ended_at| {
            let labels = Labels::new([("region", region)]).expect("valid");
            let alert = Alert::new(Severity::Error, labels, (Timestamp(1), 1));
            Arc::new(Alert { ended_at, ..alert })
        };
        let alerts = Alerts::from([
            (AlertKey::new("Down", "a"), alert("eu", None)),
            (AlertKey::new("Down", "b"), alert("us", None)),
            (AlertKey::new("Down", "c"), alert("eu", Some(Timestamp(2)))),
        ]);
        let silence = silence("region=eu", span(1, 9));
        let hit: Vec<&AlertKey> = silence.hits(&alerts).collect();
        assert_eq!(hit, [&AlertKey::new("Down", "a")]);
    }

    #[test]
    fn a_silence_lets_pass_that_it_ends() {
        let alert = |name: &str| {
            let labels = Labels::new([("alertname", name), ("region", "eu")]).expect("valid");
            Arc::new(Alert::new(Severity::Error, labels, (Timestamp(1), 1)))
        };
        let hidden = AlertKey::new("Down", "a");
        let warning = AlertKey::new("SilenceEnds", hidden.as_str());
        let alerts = Alerts::from([
            (hidden.clone(), alert("Down")),
            (warning.clone(), alert("SilenceEnds")),
        ]);
        for (matchers, expected) in [
            ("region=eu", [true, false]),
            ("alertname=Down", [true, false]),
            ("alertname=SilenceEnds", [false, true]),
        ] {
            let silence = silence(matchers, span(1, 9));
            let hit: Vec<&AlertKey> = silence.hits(&alerts).collect();
            let muted = [&hidden, &warning].map(|key| hit.contains(&key));
            assert_eq!(muted, expected, "{matchers}");
        }
    }

    #[test]
    fn no_silence_hits_the_use_of_the_role_breakglass() {
        let alert = |name: &str| {
            let labels = Labels::new([("alertname", name), ("user", "eve")]).expect("valid");
            Arc::new(Alert::new(Severity::Critical, labels, (Timestamp(1), 1)))
        };
        let other = AlertKey::new("Outside", "BreakglassUsed:1");
        let alerts = Alerts::from([
            (AlertKey::new("BreakglassUsed", "7"), alert("BreakglassUsed")),
            (other.clone(), alert("BreakglassUsed")),
        ]);
        for matchers in ["alertname=BreakglassUsed", "user=eve"] {
            let silence = silence(matchers, span(1, 9));
            let hit: Vec<&AlertKey> = silence.hits(&alerts).collect();
            assert_eq!(hit, [&other], "{matchers}");
        }
    }

    #[test]
    fn the_last_of_several_silences_ends_them() {
        let spans = [span(10, 20), span(15, 30), span(40, 50), span(60, 60)];
        for (at, until, last_end) in [
            (9, None, None),
            (10, Some(20), None),
            (15, Some(30), None),
            (20, Some(30), Some(20)),
            (30, None, Some(30)),
            (40, Some(50), Some(30)),
            (99, None, Some(50)),
        ] {
            let expected = Muted { until: until.map(Timestamp), last_end: last_end.map(Timestamp) };
            assert_eq!(Muted::at(Timestamp(at), spans), expected, "{at}");
        }
    }
}
