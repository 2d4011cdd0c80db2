//! Reads the contributions of one entry as a value, a score or a deadline.

use std::borrow::Cow;

use super::contribution::{Contribution, ContributionKind, contributions};
use super::entry_id::EntryId;
use super::key::Part;
use super::number::{Number, Sum};
use crate::id::{Hlc, OriginTag, Version};

/// The deadline of a key that does not expire.
pub const NEVER: u64 = u64::MAX;

/// The value of a deadline contribution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// The time in milliseconds since the Unix epoch, or [`NEVER`].
    pub at_ms: u64,
    /// The plain value that the deadline is for. Such a deadline counts only while the key has that version.
    pub extends: Option<Version>,
}

impl Deadline {
    /// Decodes a deadline.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (at_ms, extends) = match bytes.as_chunks::<8>() {
            ([at_ms], []) => (at_ms, None),
            ([at_ms, hlc, origin], []) => {
                let (hlc, origin) = (u64::from_le_bytes(*hlc), u64::from_le_bytes(*origin));
                (at_ms, Some(Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) }))
            }
            _ => return None,
        };
        Some(Self { at_ms: u64::from_le_bytes(*at_ms), extends })
    }

    /// Returns the deadline that a contribution holds, if it is a live deadline of any kind.
    pub fn of(contribution: &Contribution<'_>) -> Option<Self> {
        if contribution.kind == ContributionKind::CREATION {
            return contribution.is_live().then_some(Self { at_ms: NEVER, extends: None });
        }
        contribution.kind.is_deadline().then(|| Self::decode(contribution.value))?
    }

    /// Encodes the deadline into `buffer`, and returns the bytes that it takes.
    pub fn encode(self, buffer: &mut [u8; 24]) -> &[u8] {
        buffer[..8].copy_from_slice(&self.at_ms.to_le_bytes());
        let Some(version) = self.extends else { return &buffer[..8] };
        buffer[8..16].copy_from_slice(&version.hlc.get().to_le_bytes());
        buffer[16..].copy_from_slice(&version.origin.get().to_le_bytes());
        buffer
    }
}

/// Returns the newest live value of an element, without its totals.
pub fn newest_value(encoded: &[u8]) -> Option<&[u8]> {
    let values = contributions(encoded).live().filter(|live| live.kind == ContributionKind::VALUE);
    values.max_by_key(Contribution::version).map(|newest| newest.value)
}

fn has_totals(encoded: &[u8]) -> bool {
    contributions(encoded).live().any(|live| live.kind.is_total())
}

/// Returns the value of a field or a list item. A counted field reads as decimal text.
pub fn element_value(encoded: &[u8]) -> Cow<'_, [u8]> {
    let value = newest_value(encoded).unwrap_or_default();
    if !has_totals(encoded) {
        return Cow::Borrowed(value);
    }
    Cow::Owned(Sum::of(Number::parse(value), contributions(encoded)).number().to_string().into_bytes())
}

/// Returns the score of a member of a sorted set.
pub fn score(encoded: &[u8]) -> f64 {
    let start = newest_value(encoded).and_then(|value| value.try_into().ok()).map_or(0.0, f64::from_le_bytes);
    if !has_totals(encoded) {
        return start;
    }
    Sum::of(Some(Number::Float(start)), contributions(encoded)).wide().to_f64()
}

/// Maps a score to a number with the same order. Both zeros map to the same number.
pub fn score_order(score: f64) -> u64 {
    let bits = (score + 0.0).to_bits();
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}

/// Returns the number by which a live element is ordered before its name is compared. Sets and maps have no order of
/// their own, and use `slot`.
pub fn sort_key(part: Part, name: &[u8], encoded: &[u8], slot: u64) -> u64 {
    match part {
        Part::SortedSet => score_order(score(encoded)),
        Part::List => name.first_chunk().map_or(0, |place| u64::from_be_bytes(*place)),
        Part::Stream => EntryId::from_name(name).map_or(0, |id| id.millis),
        Part::Own | Part::Map | Part::Set => slot,
    }
}

/// Returns whether a record adds a value or a total. Records with only removals and deadlines are accepted while memory
/// is full.
pub fn adds_data(encoded: &[u8]) -> bool {
    contributions(encoded).live().any(|live| !live.kind.is_deadline())
}

/// Returns the deletes by version in a key's own entry, or in a record of that entry.
pub fn discards(encoded: &[u8]) -> impl Iterator<Item = Contribution<'_>> {
    contributions(encoded).filter(|each| each.kind == ContributionKind::DISCARD)
}

/// Returns whether a record has only the deadlines that accompany writes of elements. No client has asked for these, so
/// readers of the log normally get no change for the record.
pub fn is_implied(encoded: &[u8]) -> bool {
    contributions(encoded).all(|each| {
        each.kind == ContributionKind::CREATION || each.kind == ContributionKind::FALLBACK && each.is_live()
    })
}
