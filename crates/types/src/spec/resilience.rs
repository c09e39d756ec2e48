//! What a service has to withstand: how soon it recovers, and how many endpoints it can spare.
//!
//! No failover looks at these. The `recovery` module compares the recovery time with the declaration,
//! and the redundancy decides when a service has the alert of lost redundancy.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::bounds::within;
use super::{Service, SpecError, spec_error};
use crate::id::EndpointName;

/// Longest recovery objective.
const LONGEST_OBJECTIVE: Duration = Duration::from_secs(30 * 86_400);
/// Longest name or value of a label, in bytes.
const LONGEST_LABEL: usize = 63;

/// Objectives for the recovery of a service, in the terms of NIST SP 800-34.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryObjectives {
    /// Recovery time objective: longest time for which a failure may reach clients; 1 s – 30 days.
    pub rto: Option<Duration>,
    /// Recovery point objective: longest span of data that a failover may lose; at most 30 days.
    pub rpo: Option<Duration>,
    /// Maximum tolerable downtime, longer than `rto`; 1 s – 30 days.
    pub mtd: Option<Duration>,
}

/// Spare endpoints of a service, and the places that its endpoints must not share.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redundancy {
    /// Rule for the number of endpoints that have to be up, over all pools.
    pub policy: Option<RedundancyPolicy>,
    /// The policy's N: number of endpoints that carry the load; `None` is 1.
    pub needs: Option<u16>,
    /// Value of each endpoint by label, such as `zone`; no two endpoints should share a value.
    ///
    /// An endpoint need not be declared, because it may register later.
    pub anti_affinity: BTreeMap<String, BTreeMap<EndpointName, String>>,
}

/// Rule for the number of endpoints that have to be up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RedundancyPolicy {
    /// N+1: one more than carry the load.
    OneSpare,
    /// 2N: twice as many as carry the load.
    Double,
}

impl RecoveryObjectives {
    pub(super) fn validate(&self) -> Result<(), SpecError> {
        let second = Duration::from_secs(1);
        for (field, objective, least) in [
            ("objectives.rto", self.rto, second),
            ("objectives.rpo", self.rpo, Duration::ZERO),
            ("objectives.mtd", self.mtd, second),
        ] {
            objective.map_or(Ok(()), |time| within(field, time, (least, LONGEST_OBJECTIVE)))?;
        }
        match (self.rto, self.mtd) {
            (Some(rto), Some(mtd)) if rto >= mtd => {
                let problem = format!(
                    "{rto:?} is not shorter than objectives.mtd, {mtd:?}; the tolerable downtime \
                     also holds the work after a recovery"
                );
                Err(spec_error("objectives.rto", problem))
            }
            _ => Ok(()),
        }
    }
}

impl RedundancyPolicy {
    /// Name of the policy: `N+1` or `2N`.
    pub fn label(self) -> &'static str {
        match self {
            Self::OneSpare => "N+1",
            Self::Double => "2N",
        }
    }
}

impl Redundancy {
    /// Most labels for anti-affinity.
    pub const MOST_LABELS: usize = 8;
    /// Largest N.
    pub const MOST_NEEDED: u16 = 512;

    /// Returns the number of endpoints that have to be up; 2 without a policy.
    pub fn wanted(&self) -> usize {
        let needs = usize::from(self.needs.unwrap_or(1));
        match self.policy {
            None => 2,
            Some(RedundancyPolicy::OneSpare) => needs + 1,
            Some(RedundancyPolicy::Double) => needs * 2,
        }
    }

    /// Returns a label and its value, if there are several endpoints and all of them have it.
    pub fn common_place(&self, endpoints: &[&EndpointName]) -> Option<(&str, &str)> {
        let (first, others) = endpoints.split_first().filter(|(_, others)| !others.is_empty())?;
        self.anti_affinity.iter().find_map(|(label, values)| {
            let place = values.get(*first)?;
            let is_common = others.iter().all(|other| values.get(*other) == Some(place));
            is_common.then_some((label.as_str(), place.as_str()))
        })
    }

    pub(super) fn validate(&self) -> Result<(), SpecError> {
        if self.needs.is_some() && self.policy.is_none() {
            let problem = "is the N of a policy; add redundancy.policy, N+1 or 2N";
            return Err(spec_error("redundancy.needs", problem));
        }
        if self.needs.is_some_and(|needs| !(1..=Self::MOST_NEEDED).contains(&needs)) {
            let problem = format!("must be 1 to {}", Self::MOST_NEEDED);
            return Err(spec_error("redundancy.needs", problem));
        }
        let wrong = |problem: String| Err(spec_error("redundancy.anti_affinity", problem));
        if self.anti_affinity.len() > Self::MOST_LABELS {
            return wrong(format!("at most {} labels", Self::MOST_LABELS));
        }
        for (label, values) in &self.anti_affinity {
            if !values.values().chain([label]).all(|text| is_word(text)) {
                return wrong(format!(
                    "a label and its values have 1 to {LONGEST_LABEL} letters, digits and signs \
                     of ASCII, without blanks"
                ));
            }
            if values.is_empty() || values.len() > Service::MAX_ENDPOINTS {
                return wrong(format!(
                    "label {label} needs 1 to {} endpoints, such as {{ eu-1: a, eu-2: b }}",
                    Service::MAX_ENDPOINTS
                ));
            }
        }
        Ok(())
    }
}

fn is_word(text: &str) -> bool {
    (1..=LONGEST_LABEL).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_recovery_time_is_shorter_than_the_tolerable_downtime() {
        let refused = |times: [Option<u64>; 3]| {
            let [rto, rpo, mtd] = times.map(|time| time.map(Duration::from_secs));
            RecoveryObjectives { rto, rpo, mtd }.validate().err().map(|error| error.field)
        };
        assert_eq!(refused([Some(60), Some(0), Some(61)]), None);
        assert_eq!(refused([None, None, Some(1)]), None);
        assert_eq!(refused([Some(60), None, Some(60)]), Some("objectives.rto".into()));
        assert_eq!(refused([Some(0), None, None]), Some("objectives.rto".into()));
        assert_eq!(refused([None, Some(31 * 86_400), None]), Some("objectives.rpo".into()));
    }

    #[test]
    fn a_policy_says_how_many_endpoints_have_to_be_up() {
        use RedundancyPolicy::{Double, OneSpare};
        let wanted = |policy, needs| {
            let redundancy = Redundancy { policy, needs, ..Redundancy::default() };
            redundancy.validate().ok().map(|()| redundancy.wanted())
        };
        assert_eq!(wanted(None, None), Some(2));
        assert_eq!(wanted(Some(OneSpare), None), Some(2));
        assert_eq!(wanted(Some(OneSpare), Some(3)), Some(4));
        assert_eq!(wanted(Some(Double), Some(3)), Some(6));
        assert_eq!(wanted(Some(Double), Some(0)), None);
        assert_eq!(wanted(None, Some(3)), None);
    }

    #[test]
    fn a_label_has_endpoints_and_short_values() {
        let is_valid = |values: &[&str]| {
            let of_one = |value: &&str| ("e1".parse().expect("a name"), String::from(*value));
            let anti_affinity = [("zone".into(), values.iter().map(of_one).collect())].into();
            Redundancy { anti_affinity, ..Redundancy::default() }.validate().is_ok()
        };
        assert!(is_valid(&["eu-west-1a"]));
        assert!(!is_valid(&[]) && !is_valid(&[""]) && !is_valid(&["a\nb"]));
    }
}
