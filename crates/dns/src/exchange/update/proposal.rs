//! Proposes a dynamic update to the group and returns the result.
//!
//! DNS starts before the group and stops after it. Without the group, updates get SERVFAIL.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use futures_util::future::BoxFuture;
use hickory_proto::op::ResponseCode;
use holdfast_types::hash::Hash;
use holdfast_types::zone::update::{UpdateCode, ZoneUpdate};
use holdfast_types::{DnsName, GroupId, RequestId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::exchange::tsig::FUDGE;

/// The most updates that wait for the group at a time.
pub(crate) const MAX_UNDER_WAY: usize = 256;

/// What the group made of an update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decided {
    /// It is done, and served here where that could be waited for.
    Done,
    /// It is refused.
    Refused(UpdateCode),
    /// Nobody knows, or nobody leads: the client may ask again.
    Unavailable,
}

/// Has updates agreed on.
pub trait Agreement: Send + Sync {
    /// Hands an update over, and returns at once; the answer comes within 8 s, on any thread. Asked twice under one
    /// request id, it is done once. The place is given back when the update is decided, whether or not anybody waits for
    /// it any more.
    fn decide(
        &self,
        update: ZoneUpdate,
        request: RequestId,
        place: UpdatePlace,
    ) -> BoxFuture<'static, Decided>;
}

/// The places of updates under way. Clones share them.
#[derive(Debug, Clone)]
pub struct UpdatePlaces(Arc<Semaphore>);

/// One of the places of updates under way; free again when this is dropped.
#[derive(Debug)]
pub struct UpdatePlace {
    _permit: OwnedSemaphorePermit,
}

impl Default for UpdatePlaces {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_UNDER_WAY)))
    }
}

impl UpdatePlaces {
    /// One that is free, if any is: there are 256.
    pub fn take(&self) -> Option<UpdatePlace> {
        Arc::clone(&self.0).try_acquire_owned().ok().map(|permit| UpdatePlace { _permit: permit })
    }
}

/// The groups that run on this agent, and the places of updates that wait for them.
#[derive(Default)]
pub(crate) struct Path {
    agreements: ArcSwap<BTreeMap<GroupId, Arc<dyn Agreement>>>,
    places: UpdatePlaces,
}

impl fmt::Debug for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Path").field("places", &self.places).finish_non_exhaustive()
    }
}

impl Path {
    /// Lets the updates of a group's zones go this way from now on; `None` closes it.
    pub(crate) fn lead(&self, group: GroupId, to: Option<Box<dyn Agreement>>) {
        let to: Option<Arc<dyn Agreement>> = to.map(Arc::from);
        self.agreements.rcu(|all| {
            let mut all = BTreeMap::clone(all);
            match &to {
                Some(to) => all.insert(group, Arc::clone(to)),
                None => all.remove(&group),
            };
            all
        });
    }

    /// Begins with an update; `None` where there is no way, or no place on it.
    pub(crate) fn decide(
        &self,
        group: GroupId,
        update: ZoneUpdate,
        request: RequestId,
    ) -> Option<BoxFuture<'static, Decided>> {
        let agreement = self.agreements.load().get(&group).cloned()?;
        Some(agreement.decide(update, request, self.places.take()?))
    }
}

impl Decided {
    /// How it is told.
    pub(crate) fn code(&self) -> ResponseCode {
        match self {
            Self::Done => ResponseCode::NoError,
            Self::Unavailable => ResponseCode::ServFail,
            Self::Refused(code) => match code {
                UpdateCode::NameExists => ResponseCode::YXDomain,
                UpdateCode::SetExists => ResponseCode::YXRRSet,
                UpdateCode::NameMissing => ResponseCode::NXDomain,
                UpdateCode::SetMissing => ResponseCode::NXRRSet,
                UpdateCode::NotOurs => ResponseCode::NotAuth,
                UpdateCode::NotInZone => ResponseCode::NotZone,
                UpdateCode::Refused => ResponseCode::Refused,
            },
        }
    }
}

const _: () = assert!(
    ZoneUpdate::REPLAY_WINDOW.as_secs() >= 4 * FUDGE as u64,
    "a signed update that is sent again is known for as long as its signature counts, by clocks that differ"
);

/// The number of a request: the same for the same message signed with the same key, and no other.
pub(crate) fn request_id(key: &DnsName, mac: &[u8]) -> RequestId {
    let Hash(hash) = Hash::of(&[key.as_str().as_bytes(), &[0], mac].concat());
    RequestId(u128::from_be_bytes(*hash.first_chunk().expect("a hash has 32 bytes")))
}
