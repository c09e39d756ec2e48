//! Signatures that were made before anybody asked for them: a table that every thread reads without a lock.
//!
//! ```text
//! digest ─▶ slot: 12 bits of the digest, and a number ─▶ chunk ─▶ place: 160 bits of the digest, and the signature
//! ```
//!
//! Places are filled one behind the other, so only slots are ever spare. A place is written once, and before its slot.
//! So a reader sees a whole signature or none. The table grows by new slots for the same chunks. It forgets by being
//! replaced: whoever fills it marks what is still needed, and copies that into a new one.
//!
//! Two digests with the same 160 bits would give one set a signature that validators refuse. Finding them takes 2^80
//! hashes.
//!
//! Invariant: one writer at a time puts in (the `Filler`), and at most three quarters of [`MOST_SLOTS`] are kept;
//! what finds no room is signed when it is asked for.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;

use super::signatures::{Digest, Signature};

/// The slots of the first table.
const FEWEST_SLOTS: usize = 1 << 10;
/// The slots of the largest. Three quarters of them are taken at the most, so that a search soon meets an empty one.
const MOST_SLOTS: usize = 1 << 20;
/// The bits of a slot that number its place, from 1. An empty slot is 0.
const NUMBER: u32 = MOST_SLOTS as u32 - 1;
/// The places of a chunk, of 88 bytes each.
const CHUNK: usize = 1 << 10;

/// The part of a digest that is kept.
type Key = [u8; 20];
type Chunk = Arc<[OnceLock<(Key, Signature)>]>;

fn key_of(digest: &Digest) -> Key {
    std::array::from_fn(|at| digest[at])
}

/// The bits of a key that its slot has.
fn tag_of(key: &Key) -> u32 {
    u32::from_le_bytes([key[8], key[9], key[10], key[11]]) & !NUMBER
}

/// Signatures by key, each in the first free slot from where its key says.
#[derive(Debug, Default)]
struct Table {
    slots: Box<[AtomicU32]>,
    chunks: Box<[OnceLock<Chunk>]>,
    taken: AtomicUsize,
}

impl Table {
    fn with_slots(count: usize) -> Self {
        Self {
            slots: std::iter::repeat_with(AtomicU32::default).take(count).collect(),
            chunks: std::iter::repeat_with(OnceLock::new).take(count.div_ceil(CHUNK)).collect(),
            taken: AtomicUsize::new(0),
        }
    }

    fn len(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    /// The slots in which a key may stand, in order.
    fn slots_of(&self, key: &Key) -> impl Iterator<Item = &AtomicU32> {
        let count = self.slots.len();
        let start = u32::from_le_bytes([key[0], key[1], key[2], key[3]]) as usize;
        (0..count).map(move |step| &self.slots[start.wrapping_add(step) & (count - 1)])
    }

    fn at(&self, place: usize) -> Option<&(Key, Signature)> {
        self.chunks.get(place / CHUNK)?.get()?[place % CHUNK].get()
    }

    /// What is kept, in the order of the places.
    fn all(&self) -> impl Iterator<Item = &(Key, Signature)> {
        (0..self.len()).map_while(move |place| self.at(place))
    }

    /// The place of a key, and its signature.
    fn find(&self, key: &Key) -> Option<(usize, &Signature)> {
        let tag = tag_of(key);
        for slot in self.slots_of(key) {
            let slot = slot.load(Ordering::Acquire);
            let place = (slot & NUMBER).checked_sub(1)? as usize;
            if slot & !NUMBER == tag
                && let Some((known, signature)) = self.at(place)
                && known == key
            {
                return Some((place, signature));
            }
        }
        None
    }

    /// Puts in a signature unless it is there, and returns its place. `None` if there is no room.
    fn put(&self, key: Key, signature: Signature) -> Option<usize> {
        if let Some((place, _)) = self.find(&key) {
            return Some(place);
        }
        let place = self.len();
        if place >= self.slots.len() / 4 * 3 {
            return None;
        }
        let empty = || std::iter::repeat_with(OnceLock::new).take(CHUNK).collect();
        self.chunks[place / CHUNK].get_or_init(empty)[place % CHUNK].set((key, signature)).ok()?;
        self.enter(&key);
        Some(place)
    }

    /// Gives the next place, which has this key, a slot.
    fn enter(&self, key: &Key) {
        // There are fewer places than slots, so one is free, and the number fits.
        let number = self.taken.fetch_add(1, Ordering::Relaxed) as u32 + 1;
        if let Some(slot) = self.slots_of(key).find(|slot| slot.load(Ordering::Relaxed) == 0) {
            slot.store(tag_of(key) | number, Ordering::Release);
        }
    }

    /// This table's places with more slots; `None` where there is none larger.
    fn enlarged(&self) -> Option<Self> {
        let count = (self.slots.len() * 2).max(FEWEST_SLOTS);
        let mut larger = (count <= MOST_SLOTS).then(|| Self::with_slots(count))?;
        larger.chunks[..self.chunks.len()].clone_from_slice(&self.chunks);
        self.all().for_each(|(key, _)| larger.enter(key));
        Some(larger)
    }

    /// Puts a signature into a table that nobody reads, as far as any has room for it.
    fn add(&mut self, key: Key, signature: Signature) {
        if self.put(key, signature).is_none()
            && let Some(larger) = self.enlarged()
        {
            larger.put(key, signature);
            *self = larger;
        }
    }
}

/// The signatures as readers see them.
#[derive(Debug, Default)]
pub(super) struct Presigned(ArcSwap<Table>);

impl Presigned {
    pub(super) fn find(&self, digest: &Digest) -> Option<Signature> {
        self.0.load().find(&key_of(digest)).map(|(_, signature)| *signature)
    }

    /// Puts in a signature, and returns its place. `None` if there is no room.
    fn put(&self, key: Key, signature: Signature) -> Option<usize> {
        let table = self.0.load_full();
        table.put(key, signature).or_else(|| {
            let larger = table.enlarged()?;
            let place = larger.put(key, signature);
            self.0.store(Arc::new(larger));
            place
        })
    }
}

/// What is still needed, as far as it was gone through.
#[derive(Debug, Default)]
struct Needed {
    /// For each place of the table that others read.
    marks: Vec<bool>,
    /// What found no room there.
    beside: Table,
}

/// Fills the table that others read; there is one.
#[derive(Debug, Default)]
pub(super) struct Filler {
    needed: Option<Needed>,
}

impl Filler {
    /// Begins to go through everything that is needed; what was not put in until `end` is forgotten then.
    pub(super) fn begin(&mut self) {
        self.needed = Some(Needed::default());
    }

    /// Forgets what was not needed since `begin`. Says how many signatures are left.
    pub(super) fn end(&mut self, presigned: &Presigned) -> usize {
        if let Some(Needed { marks, beside }) = self.needed.take() {
            let (table, mut next) = (presigned.0.load_full(), Table::default());
            let marked = table.all().zip(marks).filter_map(|(kept, mark)| mark.then_some(kept));
            marked.chain(beside.all()).for_each(|(key, signature)| next.add(*key, *signature));
            presigned.0.store(Arc::new(next));
        }
        presigned.0.load().len()
    }

    /// Puts in a signature; false where there is no room for it.
    pub(super) fn put(
        &mut self,
        presigned: &Presigned,
        digest: Digest,
        signature: Signature,
    ) -> bool {
        let key = key_of(&digest);
        let place = presigned.put(key, signature);
        match (&mut self.needed, place) {
            (Some(Needed { marks, .. }), Some(place)) => {
                marks.resize(marks.len().max(place + 1), false);
                marks[place] = true;
            }
            (Some(Needed { beside, .. }), None) => beside.add(key, signature),
            (None, _) => {}
        }
        place.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(number: usize) -> Digest {
        let mut digest = [0; 32];
        // Neighbours meet at one slot, and all have one tag.
        digest[..8].copy_from_slice(&(number as u64 / 4).to_le_bytes());
        digest[12..20].copy_from_slice(&number.to_be_bytes());
        digest
    }

    #[test]
    #[ignore = "slow; .ci/long runs it"]
    fn what_is_put_in_is_found_while_the_table_grows() {
        let (presigned, mut filler) = (Presigned::default(), Filler::default());
        assert_eq!(presigned.find(&digest(0)), None, "nothing yet");
        for number in 0..5000 {
            assert!(filler.put(&presigned, digest(number), [number as u8; 64]));
            assert!(filler.put(&presigned, digest(number), [number as u8; 64]), "again");
        }
        for number in 0..5000 {
            assert_eq!(presigned.find(&digest(number)), Some([number as u8; 64]), "{number}");
        }
        assert_eq!(presigned.find(&digest(5000)), None);
        assert_eq!(presigned.0.load().len(), 5000, "each once");
    }

    #[test]
    fn what_is_not_needed_is_forgotten() {
        let (presigned, mut filler) = (Presigned::default(), Filler::default());
        (0..100).for_each(|number| assert!(filler.put(&presigned, digest(number), [1; 64])));
        filler.begin();
        (50..150).for_each(|number| assert!(filler.put(&presigned, digest(number), [1; 64])));
        assert!(presigned.find(&digest(0)).is_some(), "until the end");
        assert_eq!(filler.end(&presigned), 100);
        assert_eq!(presigned.find(&digest(49)), None);
        assert!((50..150).all(|number| presigned.find(&digest(number)).is_some()));
    }

    #[test]
    fn a_full_table_takes_no_more_and_keeps_what_it_has() {
        let (table, key) = (Table::with_slots(8), |number| key_of(&digest(number)));
        let kept = (0..20).filter_map(|number| table.put(key(number), [1; 64]));
        assert_eq!(kept.collect::<Vec<_>>(), [0, 1, 2, 3, 4, 5]);
        assert!((0..6).all(|number| table.find(&key(number)).is_some()));
        assert_eq!(table.find(&key(7)), None);
        assert_eq!(table.put(key(2), [1; 64]), Some(2), "what is there needs no room");
    }

    #[test]
    fn what_finds_no_room_is_there_once_the_round_has_forgotten_the_rest() {
        let full = Table::with_slots(MOST_SLOTS);
        full.taken.store(MOST_SLOTS / 4 * 3, Ordering::Relaxed);
        let (presigned, mut filler) = (Presigned(ArcSwap::from_pointee(full)), Filler::default());
        filler.begin();
        assert!(!filler.put(&presigned, digest(1), [1; 64]));
        assert_eq!(filler.end(&presigned), 1);
        assert_eq!(presigned.find(&digest(1)), Some([1; 64]));
    }
}
