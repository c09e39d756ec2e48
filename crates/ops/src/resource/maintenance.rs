//! Maintenance (`kind: Maintenance`): planned times in which alerts, returns or clients are held
//! back.
//!
//! The leader writes into the log when each window takes place. What
//! a window covers follows from the [labels of endpoints](crate::alert::labels_of_endpoint), and
//! for `mute` from the labels of alerts.

use alloc::string::String;
use alloc::vec::Vec;

use holdfast_types::spec::{SpecError, spec_error};
use serde::{Deserialize, Serialize};

use super::{Announcement, DeclaredMatchers, Period, Plain, Timetable, matchers};
use crate::alert::{ALERT_LABELS, ENDPOINT_LABELS, Labels, Matchers};

/// Longest reason, in bytes.
const LONGEST_REASON: usize = 500;

/// Effect of a maintenance window on what it covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// New alerts are not notified until the window ends.
    Mute,
    /// No automatic failback to a covered pool; failovers continue.
    HoldFailback,
    /// The time does not count in SLOs.
    ExcludeFromObjectives,
    /// Covered endpoints get no new clients, as with the `drain` override.
    Drain,
    /// Services with a covered endpoint neither fail over nor fail back automatically.
    Pause,
}

impl Effect {
    /// All effects.
    pub const ALL: [Self; 5] =
        [Self::Mute, Self::HoldFailback, Self::ExcludeFromObjectives, Self::Drain, Self::Pause];

    /// Name of the effect in manifests.
    pub fn label(self) -> &'static str {
        match self {
            Self::Mute => "mute",
            Self::HoldFailback => "hold_failback",
            Self::ExcludeFromObjectives => "exclude_from_objectives",
            Self::Drain => "drain",
            Self::Pause => "pause",
        }
    }

    /// Returns `true` if the effect can change or hold the answer of a service.
    pub fn affects_dns_answers(self) -> bool {
        matches!(self, Self::Drain | Self::HoldFailback | Self::Pause)
    }
}

impl core::str::FromStr for Effect {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|effect| effect.label() == text).ok_or_else(|| {
            let known = Self::ALL.map(Self::label).join(", ");
            alloc::format!("{text:?} is none of {known}")
        })
    }
}

/// A maintenance window, as people declare it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Maintenance {
    /// What the window covers; one of the matchers must demand a value, as this one does. Effects other than `mute`
    /// compare `namespace`, `service`, `tier`, `owner`, `pool`, `endpoint`, `region` and service labels. Value: list
    /// of matchers, such as `service="shop"`. Default: required for any effect.
    #[serde(default)]
    pub matchers: DeclaredMatchers,
    /// What the window does. Default: `[]`: only a quiet time for routes.
    #[serde(default)]
    pub effects: Vec<Effect>,
    /// Reason for the window.
    pub reason: String,
    /// When it first starts. Value: local time and time zone, such as `2027-03-28T02:30 Europe/Paris`.
    pub start: String,
    /// How long it lasts each time. Value: time, up to `366d`.
    pub duration: Period,
    /// When it repeats. Value: a rule, such as `FREQ=WEEKLY;BYDAY=SU`. Default: none: it takes place once.
    #[serde(default)]
    pub repeat: Option<String>,
    /// Up to 100 dates on which it is skipped. Value: list of dates, such as `2027-12-26`. Default: `[]`.
    #[serde(default)]
    pub except: Vec<String>,
    /// Words with which status pages announce the window; without them, they do not show it.
    #[serde(default)]
    pub public: Option<Announcement>,
}

impl Maintenance {
    /// Returns the matchers of what the window covers. Errors: a text is no matcher.
    pub fn covers(&self) -> Result<Matchers, SpecError> {
        self.matchers.compiled()
    }

    /// Checks that the matchers fit the effects. Logic versions up to 18 allow no service labels.
    pub fn check_matchers(&self, allows_service_labels: bool) -> Result<(), SpecError> {
        let covers = self.covers()?;
        if self.effects.is_empty() && !covers.is_empty() {
            // The message is hashed, so later effects are added only when it is displayed.
            let known = "mute, hold_failback, exclude_from_objectives, drain";
            let problem = alloc::format!("name what the window does; there are {known}");
            return Err(spec_error("effects", problem));
        }
        if !self.effects.is_empty() && covers.hit_every_alert() {
            let problem = "the matchers cover everything; name a value that a label must have";
            return Err(spec_error("matchers", problem));
        }
        // External alerts have labels of their own.
        if self.effects.iter().all(|effect| *effect == Effect::Mute) {
            return Ok(());
        }
        let mut known: Vec<&str> = ENDPOINT_LABELS.into();
        // A team must not be able to improve its SLO by setting a label.
        if allows_service_labels && !self.effects.contains(&Effect::ExcludeFromObjectives) {
            for matcher in covers.iter().filter(|matcher| !ALERT_LABELS.contains(&matcher.name())) {
                // With a mistyped name, such a matcher would drain what it was meant to spare.
                if matcher.matches(&Labels::default()) {
                    let name = matcher.name();
                    let problem = alloc::format!(
                        "{matcher} also matches services without the label {name}; write {name}=VALUE"
                    );
                    return Err(spec_error("matchers", problem));
                }
                known.push(matcher.name());
            }
        }
        matchers::check_labels(&covers, ("endpoints", &known))
    }
}

impl Plain for Maintenance {
    fn validate(&self) -> Result<(), SpecError> {
        self.check_matchers(true)?;
        let mut effects = self.effects.clone();
        effects.sort_unstable();
        effects.dedup();
        if effects.len() < self.effects.len() {
            return Err(spec_error("effects", "name each effect once"));
        }
        if self.reason.is_empty() || self.reason.len() > LONGEST_REASON {
            let problem = alloc::format!("a window has a reason of at most {LONGEST_REASON} bytes");
            return Err(spec_error("reason", problem));
        }
        self.public.as_ref().map_or(Ok(()), Announcement::validate)?;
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
        Vec::from([("matchers".into(), &self.matchers)])
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use serde_json::{Value, json};

    use super::*;
    use crate::resource::tests::spec;
    use crate::resource::{ResourceKind, ResourceSpec};

    fn written() -> Value {
        json!({
            "matchers": ["service=\"shop\"", "region=\"eu\""],
            "effects": ["mute", "drain"],
            "reason": "a new database",
            "start": "2027-03-28T02:30 Europe/Paris",
            "duration": "2h",
        })
    }

    fn maintenance(written: Value) -> Maintenance {
        match spec(ResourceKind::Maintenance, written) {
            Ok(ResourceSpec::Maintenance(maintenance)) => maintenance,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_wrong_window_is_refused_with_its_field() {
        assert_eq!(maintenance(written()).validate(), Ok(()));
        for (key, wrong) in [
            ("matchers", json!([])),
            ("matchers", json!(["region!=\"us\""])),
            ("matchers", json!(["region=~\"(\""])),
            ("matchers", json!(["severity=critical"])),
            ("matchers", json!(["service=shop", "regon!=eu"])),
            ("effects", json!([])),
            ("effects", json!(["mute", "drain", "mute"])),
            ("reason", json!("")),
            ("start", json!("")),
            ("duration", json!("0s")),
            ("repeat", json!("")),
            ("except", json!(vec!["2027-03-28"; Timetable::MOST_EXCEPTIONS + 1])),
        ] {
            let mut written = written();
            written[key] = wrong;
            let refused = maintenance(written.clone()).validate().expect_err(key);
            assert_eq!(refused.field, key, "{written}");
        }
    }

    #[test]
    fn a_window_that_only_mutes_takes_labels_of_alerts_from_outside() {
        let mut muting = written();
        (muting["matchers"], muting["effects"]) = (json!(["team=db"]), json!(["mute"]));
        assert_eq!(maintenance(muting).validate(), Ok(()));
    }

    #[test]
    fn a_quiet_time_covers_nothing_by_itself() {
        let mut quiet = written();
        (quiet["matchers"], quiet["effects"]) = (json!([]), json!([]));
        assert_eq!(maintenance(quiet).validate(), Ok(()));
    }

    #[test]
    fn what_the_public_reads_needs_a_title() {
        for (public, field) in [
            (json!({ "title": "New database", "text": "It takes\nan hour." }), None),
            (json!({ "title": " " }), Some("public.title")),
            (json!({ "title": "two\nlines" }), Some("public.title")),
            (json!({ "title": "New database", "text": "x".repeat(2001) }), Some("public.text")),
        ] {
            let mut written = written();
            written["public"] = public;
            let refused = maintenance(written).validate().err().map(|error| error.field);
            assert_eq!(refused.as_deref(), field);
        }
        let mut untitled = written();
        untitled["public"] = json!({});
        let refused = spec(ResourceKind::Maintenance, untitled).expect_err("it has no title");
        assert!(alloc::format!("{refused}").contains("title"), "{refused}");
    }

    #[test]
    fn effects_have_the_same_names_in_manifests_and_commands() {
        for effect in Effect::ALL {
            assert_eq!(effect.label().parse(), Ok(effect));
            assert_eq!(json!(effect), json!(effect.label()));
        }
    }
}
