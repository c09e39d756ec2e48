//! The description of a stored type, and its lookup by name in [`shapes`](super::shapes).

use super::same_name;
use super::shapes::SHAPES;

/// A part of a stored type: a field, or a variant with its fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Part {
    /// Name of the part in the source.
    pub name: &'static str,
    /// Logic version that introduced the part; 0 for a part that is never stored.
    pub since: u32,
    /// Named fields of a variant.
    pub parts: &'static [Part],
}

/// The parts of a stored type or of a variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    /// Name of the type in the source.
    pub name: &'static str,
    /// Parts in their stored order.
    pub parts: &'static [Part],
}

/// First place of unlisted variants, which only the same program can read again.
pub(super) const FIRST_UNLISTED_INDEX: u32 = 1 << 16;

impl Part {
    /// Returns `true` if a logic version has the part.
    pub(super) fn is_known_to(&self, version: u32) -> bool {
        (1..=version).contains(&self.since)
    }
}

impl Shape {
    /// Returns the parts that a logic version has.
    pub(super) fn known_to(self, version: u32) -> impl Iterator<Item = &'static Part> {
        self.parts.iter().filter(move |part| part.is_known_to(version))
    }

    /// Returns the part of this name, with its place.
    pub(super) fn find(self, name: &str) -> Option<(u32, &'static Part)> {
        (0..).zip(self.parts).find(|(_, part)| part.name == name)
    }
}

/// Returns the shape of a type; `None` if it is not listed.
///
/// It must be fast, because a view has millions of structs.
pub fn shape_of(name: &str) -> Option<Shape> {
    let mut slot = slot_of(name);
    loop {
        // A free slot stands for a place behind the last shape.
        let shape = SHAPES.get(SLOTS[slot] as usize)?;
        if same_name(shape.name, name) {
            return Some(*shape);
        }
        slot = (slot + 1) % SLOTS.len();
    }
}

/// Returns the slot at which the search for a name begins.
const fn slot_of(name: &str) -> usize {
    let bytes = name.as_bytes();
    let mut hash = bytes.len();
    let mut place = 0;
    while place < bytes.len() {
        hash = hash.wrapping_mul(31).wrapping_add(bytes[place] as usize);
        // Every third letter tells names apart well enough.
        place += 3;
    }
    hash % 1024
}

/// Places of the shapes in `SHAPES`, each at the first free slot from its own on.
static SLOTS: [u16; 1024] = {
    let mut slots = [u16::MAX; 1024];
    let mut place = 0;
    while place < SHAPES.len() {
        let mut slot = slot_of(SHAPES[place].name);
        while slots[slot] != u16::MAX {
            slot = (slot + 1) % 1024;
        }
        slots[slot] = place as u16;
        place += 1;
    }
    slots
};
