//! Places of the outbox, and the order in which a full outbox drops their letters.

use core::fmt;
use core::ops::Deref;

use holdfast_types::shared_map::{Iter, SharedMap};

use super::{Destination, OutboxPlace};
use crate::alert::Severity;

/// Severity, number and destination of a letter that may be dropped.
type Rank = (Severity, u64, Destination);

/// Places by destination.
#[derive(Clone, Default)]
pub struct OutboxPlaces {
    all: SharedMap<Destination, OutboxPlace>,
    /// Letters that a full outbox may drop: the least severe first, and of these the oldest.
    ///
    /// The end of an alert that a receiver may know is none of them.
    ranks: SharedMap<Rank, ()>,
}

impl OutboxPlaces {
    /// Returns the severity and destination of the letter that a full outbox drops first.
    pub(super) fn least(&self) -> Option<(Severity, &Destination)> {
        self.ranks.keys().next().map(|(severity, _, to)| (*severity, to))
    }

    /// Changes the place of a destination, and returns what `change` does; `None` if it is absent.
    pub(in crate::alert) fn change<T>(
        &mut self,
        to: &Destination,
        change: impl FnOnce(&mut OutboxPlace) -> T,
    ) -> Option<T> {
        let place = self.all.get_mut(to)?;
        let before = rank(to, place);
        let changed = change(place);
        let after = rank(to, place);
        if before != after {
            self.rank_anew(before, after);
        }
        Some(changed)
    }

    pub(super) fn insert(&mut self, to: Destination, place: OutboxPlace) {
        let after = rank(&to, &place);
        let before = self.all.get(&to).and_then(|place| rank(&to, place));
        self.all.insert(to, place);
        self.rank_anew(before, after);
    }

    /// Removes the place of a destination, and returns it.
    pub(in crate::alert) fn remove(&mut self, to: &Destination) -> Option<OutboxPlace> {
        let place = self.all.remove(to)?;
        self.rank_anew(rank(to, &place), None);
        Some(place)
    }

    fn rank_anew(&mut self, before: Option<Rank>, after: Option<Rank>) {
        if let Some(before) = before {
            self.ranks.remove(&before);
        }
        if let Some(after) = after {
            self.ranks.insert(after, ());
        }
    }
}

/// Returns the rank of the letter at a place, if a full outbox may drop it.
fn rank(to: &Destination, place: &OutboxPlace) -> Option<Rank> {
    let letter = place.newest().filter(|_| !place.may_be_known())?;
    Some((letter.severity, letter.number, to.clone()))
}

impl Deref for OutboxPlaces {
    type Target = SharedMap<Destination, OutboxPlace>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl PartialEq for OutboxPlaces {
    /// The ranks follow from the places.
    fn eq(&self, other: &Self) -> bool {
        self.all == other.all
    }
}

impl Eq for OutboxPlaces {}

impl fmt::Debug for OutboxPlaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.all.fmt(f)
    }
}

impl<'a> IntoIterator for &'a OutboxPlaces {
    type Item = (&'a Destination, &'a OutboxPlace);
    type IntoIter = Iter<'a, Destination, OutboxPlace>;

    fn into_iter(self) -> Self::IntoIter {
        self.all.iter()
    }
}

impl FromIterator<(Destination, OutboxPlace)> for OutboxPlaces {
    fn from_iter<I: IntoIterator<Item = (Destination, OutboxPlace)>>(places: I) -> Self {
        let mut all = Self::default();
        places.into_iter().for_each(|(to, place)| all.insert(to, place));
        all
    }
}

#[cfg(test)]
impl OutboxPlaces {
    /// Returns `true` if the ranks are those that the places have.
    pub(super) fn are_ranked(&self) -> bool {
        let ranks = self.all.iter().filter_map(|(to, place)| Some((rank(to, place)?, ())));
        self.ranks == ranks.collect::<SharedMap<Rank, ()>>()
    }
}
