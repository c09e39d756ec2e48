//! Declared steering: which served endpoints a client gets, by its place and by latency.
//!
//! ```text
//! served ─▶ geo: the rule of the client's network or place names pools ─▶ nearest: least latency from its region ─▶ spread
//! ```
//!
//! Each stage narrows the result of the one before. All stages are optional, and none leaves
//! nothing: if a rule's pools have nothing served, the other pools follow.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use super::place::{Code, bits, mask};
use super::{Pool, Prefix, SpecError, spec_error};
use crate::id::{PoolName, RegionName};

/// Rules that choose endpoints by client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Steered {
    /// Rules that choose pools by the client's place; 1–256.
    ///
    /// If empty, all pools count as one.
    pub geo: Vec<GeoRule>,
    /// Regions of clients for the choice by latency, at most 32; `None` ignores latency.
    pub nearest: Option<Vec<ClientRegion>>,
    /// Choice among the endpoints that the stages leave.
    pub then: Spread,
}

/// Rule by which an answer is chosen from a group of endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Spread {
    /// All endpoints.
    All,
    /// One endpoint, by weight.
    Weighted,
    /// Up to `max` endpoints, rotated.
    Multivalue {
        /// Most addresses in one answer; 1–32.
        max: u8,
    },
    /// One endpoint by weight, the same for a client's /24 (IPv4) or /56 (IPv6) while it is served.
    Sticky,
}

/// A rule that gives some clients a preference among pools.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GeoRule {
    /// Conditions of which a client meets one; empty for clients that no other rule matches.
    ///
    /// Without a rule for them, those clients get all pools by priority.
    pub matches: Vec<Match>,
    /// Preferred pools, of which the first with a served endpoint is used; at least one.
    ///
    /// If none has any, the other pools follow by priority.
    pub pools: Vec<PoolName>,
}

/// A condition on a client's address or place.
///
/// Networks come first, by the longest prefix of all rules. Then the rules follow in the order of
/// declaration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Match {
    /// The client's address is in this network.
    Network(Prefix),
    /// The client's continent (`AF`, `AN`, `AS`, `EU`, `NA`, `OC`, `SA`).
    Continent(Code),
    /// The client's country (ISO 3166-1).
    Country(Code),
    /// The client's country and its subdivision (ISO 3166-2).
    Subdivision(Code, Code),
    /// The client's autonomous system.
    Asn(u32),
}

impl fmt::Display for Match {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Network(prefix) => write!(f, "cidr:{prefix}"),
            Self::Continent(code) => write!(f, "continent:{code}"),
            Self::Country(code) => write!(f, "country:{code}"),
            Self::Subdivision(country, code) => write!(f, "subdivision:{country}-{code}"),
            Self::Asn(number) => write!(f, "asn:{number}"),
        }
    }
}

/// Reason why a text is not a valid condition on clients.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} recognizes no client; write cidr:192.0.2.0/24, continent:EU, country:DE, subdivision:US-CA or asn:64500"
)]
pub struct MatchError(String);

impl FromStr for Match {
    type Err = MatchError;

    fn from_str(text: &str) -> Result<Self, MatchError> {
        let code = |text: &str| Code::new(text).ok();
        let parsed = text.split_once(':').and_then(|(what, which)| match what {
            "cidr" => which.parse().ok().map(Self::Network),
            "continent" => code(which).map(Self::Continent),
            "country" => code(which).map(Self::Country),
            "subdivision" => {
                let (country, subdivision) = which.split_once('-')?;
                Some(Self::Subdivision(code(country)?, code(subdivision)?))
            }
            "asn" => which.parse().ok().map(Self::Asn),
            _ => None,
        });
        parsed.ok_or_else(|| MatchError(text.chars().take(80).collect()))
    }
}

/// A region of clients whose latency the observers of one region measure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientRegion {
    /// Region of the observers.
    pub region: RegionName,
    /// Conditions of which a client in this region meets one.
    pub matches: Vec<Match>,
    /// Latitude and longitude of the region, in hundredths of a degree.
    ///
    /// A client that no condition matches belongs to the closest region.
    pub at: Option<(i16, i16)>,
}

impl Steered {
    /// Most rules of a stage.
    pub const MAX_RULES: usize = 256;
    /// Most conditions over all rules of a stage.
    pub const MAX_MATCHES: usize = 4096;
    /// Most regions of clients.
    pub const MAX_REGIONS: usize = 32;

    /// Checks that this steering is valid for these pools. Errors: the first invalid field.
    pub(super) fn validate(&self, pools: &[Pool]) -> Result<(), SpecError> {
        if self.geo.is_empty() && self.nearest.is_none() {
            return Err(spec_error("policy.geo.rules", "at least one rule is needed"));
        }
        self.validate_geo(pools)?;
        validate_regions("policy.nearest.regions", self.nearest.as_deref().unwrap_or_default())?;
        self.then.validate()
    }

    fn validate_geo(&self, pools: &[Pool]) -> Result<(), SpecError> {
        let field = "policy.geo.rules";
        if self.geo.len() > Self::MAX_RULES {
            return Err(spec_error(field, format!("at most {}", Self::MAX_RULES)));
        }
        if self.geo.iter().filter(|rule| rule.matches.is_empty()).count() > 1 {
            return Err(spec_error(field, "only one rule can be the default"));
        }
        for (place, rule) in self.geo.iter().enumerate() {
            let field = || format!("{field}[{place}].pools");
            if rule.pools.is_empty() {
                return Err(spec_error(field(), "at least one pool is needed"));
            }
            let mut named = BTreeSet::new();
            for pool in &rule.pools {
                if !pools.iter().any(|known| known.name == *pool) {
                    return Err(spec_error(field(), format!("there is no pool {pool}")));
                }
                if !named.insert(pool) {
                    return Err(spec_error(field(), format!("{pool} is named twice")));
                }
            }
        }
        validate_matches(field, self.geo.iter().flat_map(|rule| &rule.matches))
    }
}

/// Checks regions of clients. Errors: the first invalid one.
pub(super) fn validate_regions(field: &str, regions: &[ClientRegion]) -> Result<(), SpecError> {
    if regions.len() > Steered::MAX_REGIONS {
        return Err(spec_error(field, format!("at most {}", Steered::MAX_REGIONS)));
    }
    let mut named = BTreeSet::new();
    for region in regions {
        let field = || format!("{field}[{}]", region.region);
        if !named.insert(&region.region) {
            return Err(spec_error(field(), "this region is named twice"));
        }
        if region.matches.is_empty() && region.at.is_none() {
            return Err(spec_error(field(), "needs `match`, or `at` with its coordinates"));
        }
        if region.at.is_some_and(|(north, east)| north.abs() > 9000 || east.abs() > 18_000) {
            return Err(spec_error(format!("{}.at", field()), "is not on earth"));
        }
    }
    validate_matches(field, regions.iter().flat_map(|region| &region.matches))
}

fn validate_matches<'a>(
    field: &str,
    matches: impl Iterator<Item = &'a Match>,
) -> Result<(), SpecError> {
    let mut known = BTreeSet::new();
    for one in matches {
        if !known.insert(one) {
            return Err(spec_error(field, format!("{one} is matched twice")));
        }
        if let Match::Network(prefix) = one
            && mask(bits(prefix.address), prefix.length) != bits(prefix.address)
        {
            let problem = format!("{one} has bits set behind its prefix");
            return Err(spec_error(field, problem));
        }
    }
    if known.len() > Steered::MAX_MATCHES {
        let problem: String = format!("at most {} matches", Steered::MAX_MATCHES);
        return Err(spec_error(field, problem));
    }
    Ok(())
}

impl Spread {
    /// Returns `true` if an answer holds one record.
    pub fn is_one(self) -> bool {
        matches!(self, Self::Weighted | Self::Sticky)
    }

    pub(super) fn validate(self) -> Result<(), SpecError> {
        match self {
            Self::Multivalue { max } if !(1..=32).contains(&max) => {
                Err(spec_error("policy.max", "must be 1 to 32"))
            }
            Self::All | Self::Weighted | Self::Multivalue { .. } | Self::Sticky => Ok(()),
        }
    }
}
