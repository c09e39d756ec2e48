//! All data of one name, in little memory.
//!
//! Most names have nothing but static records. So what a service says of its names lies apart, in
//! [`NameTerms`], which its names can share. A [`NameAnswers`] dereferences to its terms.
//!
//! Invariant: a name with the terms of static records holds none. So equal data are equal values.
//! They are stored and printed as one structure.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Deref;
use core::time::Duration;

use holdfast_types::id::{Epoch, ServiceId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{RecordSet, RecordSets};
use crate::serving::{LazyServing, Serving};

/// Terms on which a name is answered; the default is those of static records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NameTerms {
    /// Service that decides the data; `None` for static records.
    pub service: Option<ServiceId>,
    /// Epoch of the service's answer. For the name of an endpoint, where it can be 0, use
    /// [`Answers::epoch_for_name`](super::Answers::epoch_for_name).
    pub epoch: Epoch,
    /// `true` if queries get SERVFAIL, because the service is fail-closed or has no writer.
    pub refused: bool,
    /// Lease without which an agent answers SERVFAIL; present for an exclusive service.
    pub lease: Option<Duration>,
    /// A and AAAA sets that an ALIAS uses where this name is a CNAME to a host-name endpoint.
    pub flattened: Vec<RecordSet>,
    /// Pools and endpoints behind the records; present at a service's own name.
    pub serving: Option<LazyServing>,
}

static OF_ZONE: NameTerms = NameTerms {
    service: None,
    epoch: Epoch(0),
    refused: false,
    lease: None,
    flattened: Vec::new(),
    serving: None,
};

/// All data of one name.
#[derive(Clone, PartialEq, Eq)]
pub struct NameAnswers {
    /// Record sets, one per type.
    pub sets: RecordSets,
    terms: Option<Arc<NameTerms>>,
}

impl NameAnswers {
    /// Creates the data of a name that is answered on these terms.
    pub fn new(terms: NameTerms, sets: RecordSets) -> Self {
        Self { sets, terms: (terms != OF_ZONE).then(|| Arc::new(terms)) }
    }

    /// Creates the data of a name with static records.
    pub fn of_zone(sets: RecordSets) -> Self {
        Self { sets, terms: None }
    }

    /// Returns other sets on the same terms, which both values share.
    #[must_use]
    pub fn with_sets(&self, sets: RecordSets) -> Self {
        Self { sets, terms: self.terms.clone() }
    }
}

impl Deref for NameAnswers {
    type Target = NameTerms;

    #[inline]
    fn deref(&self) -> &NameTerms {
        self.terms.as_deref().unwrap_or(&OF_ZONE)
    }
}

/// The parts in their stored order.
#[derive(Serialize, Deserialize)]
#[serde(rename = "NameAnswers")]
struct Parts<Service, Sets, Flattened, Behind> {
    service: Option<Service>,
    epoch: Epoch,
    refused: bool,
    sets: Sets,
    lease: Option<Duration>,
    flattened: Flattened,
    serving: Option<Behind>,
}

impl Serialize for NameAnswers {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (service, sets) = (self.service.as_ref(), &self.sets);
        let parts = Parts {
            service,
            epoch: self.epoch,
            refused: self.refused,
            sets,
            lease: self.lease,
            flattened: &self.flattened,
            serving: self.serving.as_ref().map(LazyServing::get),
        };
        parts.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NameAnswers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Parts { service, epoch, refused, sets, lease, flattened, serving } =
            Parts::<ServiceId, RecordSets, Vec<RecordSet>, Serving>::deserialize(deserializer)?;
        let serving = serving.map(LazyServing::from);
        Ok(Self::new(NameTerms { service, epoch, refused, lease, flattened, serving }, sets))
    }
}

impl fmt::Debug for NameAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NameAnswers")
            .field("service", &self.service)
            .field("epoch", &self.epoch)
            .field("refused", &self.refused)
            .field("sets", &self.sets)
            .field("lease", &self.lease)
            .field("flattened", &self.flattened)
            .field("serving", &self.serving)
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_the_terms_alone_is_kept_and_stored() {
        let none = NameTerms::default;
        let plain = NameAnswers::of_zone(RecordSets::default());
        assert_eq!(NameAnswers::new(none(), RecordSets::default()), plain);
        for terms in [
            NameTerms { service: ServiceId::new("shop").ok(), ..none() },
            NameTerms { epoch: Epoch(7), ..none() },
            NameTerms { refused: true, ..none() },
            NameTerms { serving: Some(Serving::default().into()), ..none() },
            NameTerms { lease: Some(Duration::ZERO), ..none() },
        ] {
            let here = NameAnswers::new(terms.clone(), RecordSets::default());
            assert_eq!(*here, terms);
            assert_ne!(here, plain);
            assert_eq!(here.with_sets(RecordSets::default()), here);
            let text = serde_json::to_string(&here).expect("it can be written");
            assert_eq!(serde_json::from_str::<NameAnswers>(&text).ok(), Some(here));
        }
    }
}
