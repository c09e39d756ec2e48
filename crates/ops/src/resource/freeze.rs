//! Freezes (`kind: Freeze`): times in which declared changes of services and zones are refused.
//!
//! With `traffic`, planned traffic changes are refused too. Automatic failover and endpoints that
//! register themselves are never frozen.
//! The leader writes into the log when each freeze takes place.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::{Moment, Timestamp};
use serde::{Deserialize, Serialize};

use super::brief::serialize_briefly;
use super::{DeclaredMatchers, Period, Plain, Timetable, matchers};
use crate::alert::{Labels, Matchers};

/// Longest reason, approver and address of those to ask, in bytes.
const LONGEST_TEXT: usize = 500;
/// Declarations that a freeze covers, with their labels.
const FROZEN: (&str, &[&str]) =
    ("services and zones", &["namespace", "service", "tier", "owner", "zone"]);

/// Risk of a declared change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Risk {
    /// The change creates a service or a zone.
    #[default]
    Low,
    /// The change replaces a stored service or zone.
    Medium,
    /// The change deletes a service or a zone.
    High,
}

impl Risk {
    /// Name of the risk in manifests.
    pub fn label(self) -> &'static str {
        match self {
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
        }
    }
}

/// A freeze, as people declare it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Freeze {
    /// What is frozen, by `namespace`, `service`, `tier`, `owner` or `zone`. Value: list of matchers, such as
    /// `namespace="shop"`. Default: `[]`: everything.
    #[serde(default, deserialize_with = "matchers::of_freeze")]
    pub matchers: DeclaredMatchers,
    /// The least refused risk: `low` is something new, `medium` a change, `high` a deletion. Default: `low`.
    #[serde(default)]
    pub risk: Risk,
    /// Reason for the freeze.
    pub reason: String,
    /// Who can waive the freeze.
    pub ask: String,
    /// When it first starts, as for a [maintenance window](#maintenance). Value: local time and time zone, such as
    /// `2027-12-15T00:00 Europe/Paris`.
    pub start: String,
    /// How long it lasts each time. Value: time, up to `366d`.
    pub duration: Period,
    /// When it repeats. Value: a rule, such as `FREQ=WEEKLY;BYDAY=FR`. Default: none: it takes place once.
    #[serde(default)]
    pub repeat: Option<String>,
    /// Up to 100 dates on which it is skipped. Value: list of dates, such as `2027-12-24`. Default: `[]`.
    #[serde(default)]
    pub except: Vec<String>,
    /// Exceptions that have been approved.
    #[serde(default)]
    pub waivers: Vec<Waiver>,
    /// Whether it also refuses [planned traffic changes](guides/daily-operations.md#freeze-planned-traffic-changes).
    #[serde(default)]
    pub traffic: bool,
}

// Older agents and clients refuse unknown keys, so `traffic` is written only if it is set.
serialize_briefly! { Freeze {
    "matchers": matchers,
    "risk": risk,
    "reason": reason,
    "ask": ask,
    "start": start,
    "duration": duration,
    "repeat": repeat,
    "except": except,
    "waivers": waivers;
    "traffic": traffic
} }

/// An exception from a freeze, which a person approves for others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Waiver {
    /// Who approves an exception: the person who applies it. It does not hold for this person.
    pub approved_by: String,
    /// When the exception expires. Value: date and time, such as `2027-12-16T18:00:00Z`.
    pub until: Moment,
    /// What may change. Value: list of matchers, such as `service="cart"`. Default: `[]`: everything.
    #[serde(default, deserialize_with = "matchers::of_freeze")]
    pub matchers: DeclaredMatchers,
}

impl Freeze {
    /// Most waivers of a freeze.
    pub const MOST_WAIVERS: usize = 100;

    /// Returns `true` if the freeze refuses a change of this risk at this time, by this actor.
    ///
    /// The labels are those of the changed service or zone. Nobody uses a waiver that they approved
    /// themselves.
    pub fn refuses(&self, labels: &Labels, risk: Risk, at: Timestamp, by: &str) -> bool {
        self.refuses_change_with_waiver_filter(labels, risk, at, |waiver| waiver.approved_by != by)
    }

    /// Like [`Self::refuses`], where `is_usable` selects the waivers that count.
    pub fn refuses_change_with_waiver_filter(
        &self,
        labels: &Labels,
        risk: Risk,
        at: Timestamp,
        is_usable: impl Fn(&Waiver) -> bool,
    ) -> bool {
        // Matchers that cannot be read do not freeze anything, and waive nothing.
        let hits = |list: &DeclaredMatchers| list.compiled().is_ok_and(|all| all.matches(labels));
        let waives =
            |waiver: &Waiver| waiver.until.0 > at && is_usable(waiver) && hits(&waiver.matchers);
        risk >= self.risk && hits(&self.matchers) && !self.waivers.iter().any(waives)
    }

    /// Returns the matchers of the frozen services and zones. Errors: a text is no matcher.
    pub fn covers(&self) -> Result<Matchers, SpecError> {
        self.matchers.compiled()
    }
}

impl Waiver {
    fn validate(&self) -> Result<(), SpecError> {
        matchers::check_labels(&self.matchers.compiled()?, FROZEN)?;
        if self.approved_by.is_empty() || self.approved_by.len() > LONGEST_TEXT {
            return Err(spec_error("approved_by", "name the person who approved the exception"));
        }
        Ok(())
    }
}

impl Plain for Freeze {
    fn validate(&self) -> Result<(), SpecError> {
        matchers::check_labels(&self.covers()?, FROZEN)?;
        for (field, text) in [("reason", &self.reason), ("ask", &self.ask)] {
            if text.is_empty() || text.len() > LONGEST_TEXT {
                let problem = format!("write 1 to {LONGEST_TEXT} bytes for those who are refused");
                return Err(spec_error(field, problem));
            }
        }
        if self.waivers.len() > Self::MOST_WAIVERS {
            let most = Self::MOST_WAIVERS;
            let problem = format!("at most {most} are allowed; leave out those that are over");
            return Err(spec_error("waivers", problem));
        }
        for (place, waiver) in self.waivers.iter().enumerate() {
            waiver.validate().map_err(|SpecError { field, problem }| {
                spec_error(format!("waivers[{place}].{field}"), problem)
            })?;
        }
        self.timetable().map_or(Ok(()), |timetable| timetable.validate())
    }

    fn timetable(&self) -> Option<Timetable<'_>> {
        Some(Timetable {
            start: &self.start,
            duration: self.duration.0,
            repeat: self.repeat.as_deref(),
            except: &self.except,
        })
    }

    fn matchers(&self) -> Vec<(String, &DeclaredMatchers)> {
        let mut all = Vec::from([("matchers".into(), &self.matchers)]);
        for (place, waiver) in self.waivers.iter().enumerate() {
            all.push((format!("waivers[{place}].matchers"), &waiver.matchers));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use serde_json::{Value, json};

    use super::*;
    use crate::resource::tests::spec;
    use crate::resource::{ResourceKind, ResourceSpec};

    fn written() -> Value {
        json!({
            "matchers": ["namespace=\"shop\""],
            "risk": "medium",
            "reason": "the best weeks of the year",
            "ask": "the release team",
            "start": "2027-12-15T00:00 Europe/Paris",
            "duration": "14d",
            "waivers": [{
                "approved_by": "ann",
                "until": "2027-12-16T18:00:00Z",
                "matchers": ["service=\"cart\""],
            }],
        })
    }

    fn freeze(written: Value) -> Freeze {
        match spec(ResourceKind::Freeze, written) {
            Ok(ResourceSpec::Freeze(freeze)) => freeze,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_freeze_refuses_by_matcher_risk_and_waiver() {
        let freeze = freeze(written());
        let waived: Timestamp = "2027-12-16T17:59:59Z".parse().expect("valid");
        let later: Timestamp = "2027-12-16T18:00:00Z".parse().expect("valid");
        for ((namespace, service), risk, at, by, expected) in [
            (("shop", "web"), Risk::Medium, waived, "bob", true),
            (("shop", "web"), Risk::High, waived, "bob", true),
            (("shop", "web"), Risk::Low, waived, "bob", false),
            (("bank", "web"), Risk::High, waived, "bob", false),
            (("shop", "cart"), Risk::High, waived, "bob", false),
            (("shop", "cart"), Risk::High, waived, "ann", true),
            (("shop", "cart"), Risk::High, later, "bob", true),
        ] {
            let labels = Labels::new([("namespace", namespace), ("service", service)]);
            let refuses = freeze.refuses(&labels.expect("valid"), risk, at, by);
            assert_eq!(refuses, expected, "{namespace}/{service} {risk:?} {at} by {by}");
        }
    }

    #[test]
    fn a_wrong_freeze_is_refused_with_its_field() {
        assert_eq!(freeze(written()).validate(), Ok(()));
        let unknown = json!([{
            "approved_by": "ann",
            "until": "2027-12-16T18:00:00Z",
            "matchers": ["region=eu"],
        }]);
        let unapproved = json!([{ "approved_by": "", "until": "2027-12-16T18:00:00Z" }]);
        for (key, wrong, field) in [
            ("matchers", json!(["shop"]), "matchers"),
            ("matchers", json!(["servce=shop"]), "matchers"),
            ("waivers", unknown, "waivers[0].matchers"),
            ("reason", json!(""), "reason"),
            ("ask", json!(""), "ask"),
            ("duration", json!("0s"), "duration"),
            ("waivers", unapproved, "waivers[0].approved_by"),
        ] {
            let mut written = written();
            written[key] = wrong;
            let refused = freeze(written.clone()).validate().expect_err(key);
            assert_eq!(refused.field, field, "{written}");
        }
    }

    #[test]
    fn an_empty_value_does_not_freeze_everything() {
        let mut written = written();
        written["matchers"] = Value::Null;
        let refused = spec(ResourceKind::Freeze, written).expect_err("it has no value");
        assert!(refused.to_string().contains("omit the key"), "{refused}");
    }
}
