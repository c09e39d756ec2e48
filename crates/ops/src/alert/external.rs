//! External alerts, reported by programs such as Prometheus.
//!
//! The sender repeats a firing alert. It ends when the sender resolves it or the last report
//! expires.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};

use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{AlertKey, Labels, PASSED, Severity};

/// First part of the key of each alert from outside.
pub(super) const OUTSIDE: &str = "Outside";
/// Longest part of a key that names the alert, in characters.
const LONGEST_NAME: usize = 100;
/// Annotations that are kept first if there is no room for all.
const FIRST_KEPT: [&str; 4] = [PASSED, "summary", "description", "runbook_url"];

/// Details of an alert from outside, beside its labels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsideReport {
    /// Texts for people, by name.
    pub annotations: BTreeMap<String, String>,
    /// URL of the page that shows the cause; may be empty.
    pub source: String,
    /// Time at which the alert began, as the program says.
    pub began: Timestamp,
    /// Time at which the alert ends, unless a later report says otherwise.
    pub until: Timestamp,
}

/// An alert, as a program outside reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsideAlert {
    /// Labels, by which the alert is known.
    pub labels: Labels,
    /// Everything else.
    pub report: OutsideReport,
}

impl OutsideReport {
    /// Most bytes of all annotations together, with their names.
    pub const MOST_BYTES: usize = 2048;
    /// Longest annotation, and longest URL, in bytes.
    pub const LONGEST: usize = 1000;

    /// Returns the annotations that have room, with long texts cut.
    ///
    /// A long URL is left out, because its beginning alone leads elsewhere.
    pub fn fitting(annotations: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let first = FIRST_KEPT.iter().filter_map(|name| annotations.get_key_value(*name));
        let others = annotations.iter().filter(|(name, _)| !FIRST_KEPT.contains(&name.as_str()));
        let (mut fitting, mut room) = (BTreeMap::new(), Self::MOST_BYTES);
        for (name, text) in first.chain(others) {
            let Some(text) = shortened(text) else { continue };
            let size = name.len() + text.len();
            if size <= room && !text.is_empty() {
                room -= size;
                fitting.insert(name.clone(), text);
            }
        }
        fitting
    }

    /// Returns the annotation of this name; empty if there is none.
    pub fn annotation(&self, name: &str) -> &str {
        self.annotations.get(name).map_or("", String::as_str)
    }
}

/// Returns a text that is not too long; `None` for a long URL.
fn shortened(text: &str) -> Option<String> {
    if text.len() <= OutsideReport::LONGEST {
        return Some(text.to_string());
    }
    let is_url = text.starts_with("http://") || text.starts_with("https://");
    let end = text.floor_char_boundary(OutsideReport::LONGEST - "…".len());
    (!is_url).then(|| format!("{}…", &text[..end]))
}

impl OutsideAlert {
    /// Most alerts of one command.
    pub const MOST_AT_ONCE: usize = 256;

    /// Returns the key of the alert, such as `Outside/HighLatency:60dd2f01b04421fc`.
    ///
    /// It ends with the fingerprint by which Alertmanager knows the labels.
    pub fn key(&self) -> AlertKey {
        let is_plain = |sign: char| sign.is_ascii_alphanumeric() || "_-.".contains(sign);
        let name = self.labels.get("alertname").chars().take(LONGEST_NAME);
        let name: String = name.map(|sign| if is_plain(sign) { sign } else { '_' }).collect();
        AlertKey::new(OUTSIDE, &format!("{name}:{:016x}", self.labels.fingerprint()))
    }

    /// Returns the severity that the label `severity` means, in any case.
    ///
    /// An unknown one counts as a warning.
    pub fn severity(&self) -> Severity {
        let name = self.labels.get("severity").trim().to_ascii_lowercase();
        match name.as_str() {
            "critical" | "crit" | "page" | "emergency" | "fatal" | "disaster" | "p0" | "p1" => {
                Severity::Critical
            }
            "error" | "err" | "high" | "major" | "severe" | "p2" => Severity::Error,
            "info" | "information" | "notice" | "debug" | "low" | "none" | "ok" => Severity::Info,
            // Such as `warning`, `warn`, `medium` and `minor`.
            _ => Severity::Warning,
        }
    }

    /// Checks the bounds. Errors: the first field that exceeds one.
    pub fn validate(&self) -> Result<(), SpecError> {
        if self.labels.iter().next().is_none() {
            return Err(spec_error("labels", "an alert has at least one label"));
        }
        let annotations = self.report.annotations.iter();
        let bytes: usize = annotations.map(|(name, text)| name.len() + text.len()).sum();
        if bytes > OutsideReport::MOST_BYTES {
            let most = OutsideReport::MOST_BYTES;
            return Err(spec_error("annotations", format!("at most {most} bytes are kept")));
        }
        if self.report.source.len() > OutsideReport::LONGEST {
            let most = OutsideReport::LONGEST;
            return Err(spec_error("source", format!("at most {most} bytes are kept")));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alert(labels: &[(&str, &str)]) -> OutsideAlert {
        let labels = Labels::new(labels.iter().copied()).expect("valid");
        OutsideAlert { labels, report: OutsideReport::default() }
    }

    #[test]
    fn a_key_names_the_alert_and_tells_label_sets_apart() {
        let key = |service| alert(&[("alertname", "Service Down"), ("service", service)]).key();
        assert!(key("a").as_str().starts_with("Outside/Service_Down:"), "{}", key("a"));
        assert_ne!(key("a"), key("b"));
        let known = alert(&[("alertname", "ServiceDown"), ("service", "checkout")]).key();
        assert_eq!(known.as_str(), "Outside/ServiceDown:60dd2f01b04421fc");
        assert_eq!(known.about(), known.as_str(), "no condition of the state ends it");
    }

    #[test]
    fn the_label_says_how_severe_an_alert_is() {
        for (label, expected) in [
            ("critical", Severity::Critical),
            ("page", Severity::Critical),
            ("CRITICAL", Severity::Critical),
            ("Crit", Severity::Critical),
            ("high", Severity::Error),
            ("Error", Severity::Error),
            ("warn", Severity::Warning),
            ("Medium", Severity::Warning),
            ("low", Severity::Info),
            ("info", Severity::Info),
            ("none", Severity::Info),
            ("P7", Severity::Warning),
            ("", Severity::Warning),
        ] {
            assert_eq!(alert(&[("severity", label)]).severity(), expected, "{label}");
        }
    }

    #[test]
    fn annotations_are_cut_until_they_fit() {
        let text = |count: usize| "é".repeat(count);
        let annotations = [
            ("a", text(400)),
            ("b", text(400)),
            ("dashboard", "https://grafana.example/".to_string() + &text(500)),
            ("summary", text(900)),
        ];
        let annotations = annotations.map(|(name, text)| (name.to_string(), text)).into();
        let fitting = OutsideReport::fitting(&annotations);
        let names: alloc::vec::Vec<&str> = fitting.keys().map(String::as_str).collect();
        assert_eq!(names, ["a", "summary"], "the summary comes first, and b has no room");
        assert!(fitting["summary"].ends_with('…'));
        assert!(fitting["summary"].len() <= OutsideReport::LONGEST);
        let report = OutsideReport { annotations: fitting, ..OutsideReport::default() };
        let kept = OutsideAlert { report, ..alert(&[("a", "b")]) };
        assert_eq!(kept.validate(), Ok(()));
        let report = OutsideReport { annotations, ..OutsideReport::default() };
        let refused = OutsideAlert { report, ..kept }.validate().expect_err("it is too much");
        assert_eq!(refused.field, "annotations");
        assert_eq!(alert(&[]).validate().expect_err("nothing names it").field, "labels");
    }
}
