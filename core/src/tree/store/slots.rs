//! [`Slots`]: the fixed-size metadata of a state's entries, indexed by number.
//!
//! A slot takes 24 bytes, because the lengths, flags and origin share 32 bits. Measured in isolation, this saves 4
//! bytes per key, out of an overhead of about 58. Fields that do not fit are stored separately, at a cost of about 40
//! more bytes. That applies to keys from 1 KiB, values from 4 KiB, and origins after the 63rd.

use std::collections::BTreeMap;

use super::cells::PAGE;
use crate::id::{Hlc, Lsn};

/// Slots of a chunk.
const CHUNK: usize = if cfg!(test) { 16 } else { PAGE / size_of::<Stored>() };
/// The marker for a shape that is stored separately.
const APART: u32 = u32::MAX;

const _: () = assert!(size_of::<Stored>() == 24);

/// The metadata of an entry, without its key and value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Slot {
    pub(super) hlc: Hlc,
    pub(super) lsn: Lsn,
    /// The index of the entry's cell within its size class. For a row in a snapshot chunk, the index of its run.
    pub(super) place: u32,
    pub(super) shape: Shape,
}

/// The small numbers of a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) value_bytes: u32,
    pub(super) key_bytes: u16,
    pub(super) flags: u8,
    pub(super) origin: u16,
}

impl Shape {
    /// Its fields in 12, 10, 4 and 6 bits, if they fit. Never [`APART`].
    fn to_bits(self) -> Option<u32> {
        let Self { value_bytes, key_bytes, flags, origin } = self;
        let fits = value_bytes < 1 << 12 && key_bytes < 1 << 10 && flags < 1 << 4 && origin < 63;
        fits.then(|| {
            value_bytes | u32::from(key_bytes) << 12 | u32::from(flags) << 22 | u32::from(origin) << 26
        })
    }

    fn from_bits(bits: u32) -> Self {
        Self {
            value_bytes: bits & 0xfff,
            key_bytes: (bits >> 12 & 0x3ff) as u16,
            flags: (bits >> 22 & 0xf) as u8,
            origin: (bits >> 26) as u16,
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Stored {
    hlc: Hlc,
    lsn: Lsn,
    place: u32,
    shape: u32,
}

/// Slots, numbered from 0 without a gap.
#[derive(Debug, Default)]
pub(super) struct Slots {
    /// All but the last are full; none is empty.
    chunks: Vec<Vec<Stored>>,
    apart: BTreeMap<usize, Shape>,
}

impl Slots {
    pub(super) fn len(&self) -> usize {
        self.chunks.last().map_or(0, |last| (self.chunks.len() - 1) * CHUNK + last.len())
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Slot {
        let Stored { hlc, lsn, place, shape } = self.chunks[at / CHUNK][at % CHUNK];
        let shape = if shape == APART { self.shape_apart(at) } else { Shape::from_bits(shape) };
        Slot { hlc, lsn, place, shape }
    }

    #[cold]
    fn shape_apart(&self, at: usize) -> Shape {
        self.apart[&at]
    }

    pub(super) fn set(&mut self, at: usize, slot: Slot) {
        let new = self.store(at, slot);
        let old = std::mem::replace(&mut self.chunks[at / CHUNK][at % CHUNK], new);
        if old.shape == APART && new.shape != APART {
            self.apart.remove(&at);
        }
    }

    pub(super) fn set_place(&mut self, at: usize, place: u32) {
        self.chunks[at / CHUNK][at % CHUNK].place = place;
    }

    pub(super) fn push(&mut self, slot: Slot) {
        let new = self.store(self.len(), slot);
        if self.chunks.last().is_none_or(|last| last.len() == CHUNK) {
            // Most trees are small: the first chunk grows with them.
            let room = if self.chunks.is_empty() { 0 } else { CHUNK };
            self.chunks.push(Vec::with_capacity(room));
        }
        self.chunks.last_mut().expect("there is one with room").push(new);
    }

    /// Removes the last slot, and frees its chunk if that becomes empty.
    pub(super) fn pop(&mut self) -> Option<Slot> {
        let at = self.len().checked_sub(1)?;
        let slot = self.get(at);
        self.apart.remove(&at);
        self.chunks[at / CHUNK].pop();
        self.chunks.pop_if(|last| last.is_empty());
        Some(slot)
    }

    fn store(&mut self, at: usize, Slot { hlc, lsn, place, shape }: Slot) -> Stored {
        let shape = shape.to_bits().unwrap_or_else(|| {
            self.apart.insert(at, shape);
            APART
        });
        Stored { hlc, lsn, place, shape }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every field at both sides of its limit.
    fn slots_at_the_limits() -> Vec<Slot> {
        let mut slots = Vec::new();
        for value_bytes in [0, 4_095, 4_096, u32::MAX] {
            for key_bytes in [0, 1_023, 1_024, u16::MAX] {
                for origin in [0, 62, 63, 64, u16::MAX] {
                    for flags in [0, 15, 16] {
                        let shape = Shape { value_bytes, key_bytes, flags, origin };
                        slots.push(Slot { hlc: Hlc::new(1), lsn: Lsn::new(2), place: 3, shape });
                    }
                }
            }
        }
        slots
    }

    #[test]
    fn any_slot_replaces_any_other_and_nothing_is_left_behind() {
        let (mut model, mut slots) = (slots_at_the_limits(), Slots::default());
        model.iter().for_each(|slot| slots.push(*slot));
        for by in 0..model.len() {
            model.rotate_left(by);
            model.iter().enumerate().for_each(|(at, slot)| slots.set(at, *slot));
            assert_eq!((0..slots.len()).map(|at| slots.get(at)).collect::<Vec<_>>(), model);
            assert_eq!(slots.apart.len(), model.len() - 16, "two values of each field fit");
        }
        while let Some(slot) = model.pop() {
            assert_eq!(slots.pop(), Some(slot));
        }
        assert!(slots.pop().is_none() && slots.chunks.is_empty() && slots.apart.is_empty());
    }
}
