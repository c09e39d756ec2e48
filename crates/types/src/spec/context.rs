//! Context of a service: who keeps it running, and what it depends on. No failover looks at it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Metadata, RecoveryObjectives, Redundancy, SpecError, spec_error};
use crate::id::ServiceId;
use crate::sparse::Empty;
use crate::time::Timestamp;

/// Longest text about an owner, in bytes.
const LONGEST_TEXT: usize = 255;
/// Longest URL of a runbook, in bytes.
const LONGEST_URL: usize = 2048;

/// Owner, dependencies and objectives of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceContext {
    /// People who keep the service running.
    pub owner: ServiceOwner,
    /// Services that this one needs, each once; at most [`ServiceContext::MOST_DEPENDENCIES`].
    pub depends_on: Vec<Dependency>,
    /// Objectives for the recovery of the service.
    pub objectives: RecoveryObjectives,
    /// Spare endpoints of the service.
    pub redundancy: Redundancy,
    /// Labels and annotations.
    pub metadata: Metadata,
}

/// People who keep a service running. Each text may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceOwner {
    /// Name of the team.
    pub team: String,
    /// Person or schedule that is called when the team does not answer.
    pub escalation: String,
    /// URL of the service's runbook.
    pub runbook: String,
    /// Channel in which the team chats.
    pub chat: String,
    /// Person who is responsible for the data of the service.
    pub steward: String,
    /// Day on which somebody last checked the runbook, such as `2026-12-01`.
    pub runbook_reviewed: String,
}

/// A service that another one needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dependency {
    /// Id of the needed service, which need not be declared in this group.
    pub service: ServiceId,
    /// `true` if the other service also works without it, only worse.
    pub soft: bool,
}

impl Empty for ServiceContext {
    const EMPTY: &'static Self = &Self {
        owner: ServiceOwner {
            team: String::new(),
            escalation: String::new(),
            runbook: String::new(),
            chat: String::new(),
            steward: String::new(),
            runbook_reviewed: String::new(),
        },
        depends_on: Vec::new(),
        objectives: RecoveryObjectives { rto: None, rpo: None, mtd: None },
        redundancy: Redundancy { policy: None, needs: None, anti_affinity: BTreeMap::new() },
        metadata: Metadata { labels: BTreeMap::new(), annotations: BTreeMap::new() },
    };
}

impl ServiceContext {
    /// Most dependencies of a service.
    pub const MOST_DEPENDENCIES: usize = 64;

    /// Checks the context of the service with this id. Errors: the first invalid field.
    pub(super) fn validate(&self, id: &ServiceId) -> Result<(), SpecError> {
        self.owner.validate()?;
        self.objectives.validate()?;
        self.redundancy.validate()?;
        self.metadata.validate()?;
        if self.depends_on.len() > Self::MOST_DEPENDENCIES {
            let problem = format!("at most {}", Self::MOST_DEPENDENCIES);
            return Err(spec_error("depends_on", problem));
        }
        let mut known = BTreeSet::from([id]);
        for Dependency { service, .. } in &self.depends_on {
            if !known.insert(service) {
                let problem = match service == id {
                    true => "a service cannot depend on itself; remove the entry",
                    false => "this service is named twice; remove one entry",
                };
                return Err(spec_error(format!("depends_on[{service}]"), problem));
            }
        }
        Ok(())
    }
}

impl ServiceOwner {
    /// Time for which the review of a runbook counts.
    const REVIEWED_FOR: Duration = Duration::from_secs(90 * 86_400);

    /// Returns `true` if somebody has to check the runbook again.
    ///
    /// A runbook without the day of a review never needs one.
    pub fn is_review_due(&self, at: Timestamp) -> bool {
        let reviewed = midnight(&self.runbook_reviewed);
        reviewed.is_some_and(|reviewed| at.since(reviewed) > Self::REVIEWED_FOR)
    }

    fn validate(&self) -> Result<(), SpecError> {
        let texts = [
            ("owner.team", &self.team),
            ("owner.escalation", &self.escalation),
            ("owner.chat", &self.chat),
            ("owner.steward", &self.steward),
        ];
        for (field, text) in texts {
            if text.len() > LONGEST_TEXT || text.chars().any(char::is_control) {
                let problem = format!("must be one line of at most {LONGEST_TEXT} bytes");
                return Err(spec_error(field, problem));
            }
        }
        if !self.runbook.is_empty() && !is_link(&self.runbook) {
            let problem = format!(
                "must be a URL of at most {LONGEST_URL} bytes, such as https://wiki.example/shop"
            );
            return Err(spec_error("owner.runbook", problem));
        }
        if !self.runbook_reviewed.is_empty() && midnight(&self.runbook_reviewed).is_none() {
            return Err(spec_error("owner.runbook_reviewed", "write a day like 2026-12-01"));
        }
        Ok(())
    }
}

/// Returns the begin of a day in UTC, if a text is a day such as `2026-12-01`.
fn midnight(day: &str) -> Option<Timestamp> {
    let text = (day.len() == 10).then(|| format!("{day}T00:00:00Z"));
    text.and_then(|text| text.parse().ok())
}

/// Returns `true` if a text can be a link to a web page.
fn is_link(url: &str) -> bool {
    let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    host.is_some_and(|host| !host.is_empty() && !host.starts_with('/'))
        && url.len() <= LONGEST_URL
        && url.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> ServiceId {
        name.parse().expect("an id")
    }

    fn refused(context: &ServiceContext) -> Option<String> {
        context.validate(&id("shop")).err().map(|error| error.field)
    }

    #[test]
    fn a_service_names_each_other_service_once_and_never_itself() {
        let needing = |names: &[&str]| {
            let need = |name: &&str| Dependency { service: id(name), soft: false };
            let depends_on = names.iter().map(need).collect();
            refused(&ServiceContext { depends_on, ..ServiceContext::default() })
        };
        assert_eq!(needing(&["payments", "eu/shop"]), None);
        assert_eq!(needing(&["payments", "shop"]), Some("depends_on[shop]".into()));
        assert_eq!(needing(&["payments", "payments"]), Some("depends_on[payments]".into()));
        let many: Vec<String> = (0..=64).map(|number| format!("s{number}")).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        assert_eq!(needing(&many[..64]), None);
        assert_eq!(needing(&many), Some("depends_on".into()));
    }

    #[test]
    fn an_owner_has_short_texts_and_a_link() {
        let owned = |owner| refused(&ServiceContext { owner, ..ServiceContext::default() });
        let with_runbook =
            |url: &str| owned(ServiceOwner { runbook: url.into(), ..ServiceOwner::default() });
        assert_eq!(with_runbook("https://wiki.example.com/shop?a=1"), None);
        for wrong in ["javascript:alert(1)", "see the wiki", "https://", "https://a.example/b c"] {
            assert_eq!(with_runbook(wrong), Some("owner.runbook".into()), "{wrong}");
        }
        let reviewed =
            |day: &str| ServiceOwner { runbook_reviewed: day.into(), ..ServiceOwner::default() };
        assert_eq!(owned(reviewed("2026-12-01")), None);
        for wrong in ["2026-02-30", "2026-12-01T10:00:00Z", "yesterday"] {
            assert_eq!(owned(reviewed(wrong)), Some("owner.runbook_reviewed".into()), "{wrong}");
        }
        let with_team = |team: String| owned(ServiceOwner { team, ..ServiceOwner::default() });
        assert_eq!(with_team("Zahlungen".into()), None);
        assert_eq!(with_team("t".repeat(256)), Some("owner.team".into()));
        assert_eq!(with_team("a\nb".into()), Some("owner.team".into()));
    }

    #[test]
    fn the_review_of_a_runbook_counts_for_90_days() {
        let is_due = |day: &str, at: &str| {
            let owner = ServiceOwner { runbook_reviewed: day.into(), ..ServiceOwner::default() };
            owner.is_review_due(at.parse().expect("a moment"))
        };
        assert!(!is_due("2026-01-01", "2026-04-01T00:00:00Z"));
        assert!(is_due("2026-01-01", "2026-04-01T00:00:01Z"));
        assert!(!is_due("", "2026-04-01T00:00:01Z"), "nobody said when");
    }
}
