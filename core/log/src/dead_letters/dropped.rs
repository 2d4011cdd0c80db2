//! [`DroppedWrites`], the writes that this site counts as seen but never applied. Their dead letters were dropped,
//! either here or on a site that seeded this one. This module does no I/O.
//!
//! A site that receives a seed deletes the keys that the sender covers but does not have. A dropped write looks the
//! same, although it was never deleted. Every seed therefore includes this list. The receiver keeps its copies of the
//! listed writes, and adopts the list for its own seeds. A write leaves the list when its key has a newer write here,
//! or when a seed supplies its outcome.
//!
//! For an unreadable record, only a time span is known, and a seed deletes nothing that the origin wrote in that span.
//! Once the list is [full](MOST_BYTES), the older writes of an origin are also merged into spans. Deleted keys can then
//! survive on a receiver that missed the delete, but no data is lost.

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes, BytesMut};

use crate::id::{Hlc, OriginTag, Version};
use crate::limits::MAX_KEY_BYTES;
use crate::record::Fields;
use crate::small_map::SmallMap;

/// The maximum size of the individually listed writes, chosen so that a list fits in one message.
const MOST_BYTES: usize = 256 * 1024;
/// The maximum number of spans. Above it, the spans of each origin are merged into one.
const MOST_SPANS: usize = 64;
/// The first byte of an encoded list.
const FORMAT: u8 = 1;
/// Version and length of the key.
const WRITE_BYTES: usize = 18;
const SPAN_BYTES: usize = 24;

/// One entry of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped<'a> {
    /// One write of a key.
    Write(Version, &'a [u8]),
    /// A span of writes by one origin, none of them above this version.
    Until(Version),
}

/// A bounded list of dropped writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DroppedWrites {
    /// The writes of a batch share a version.
    writes: BTreeSet<(Version, Bytes)>,
    /// By origin, first and last HLC.
    spans: BTreeSet<(OriginTag, Hlc, Hlc)>,
}

impl DroppedWrites {
    /// Adds a write of `key`.
    pub fn insert(&mut self, version: Version, key: &[u8]) {
        self.writes.insert((version, Bytes::copy_from_slice(key)));
    }

    /// Adds all writes that `origin` made from `first` to `last`, inclusive.
    pub fn insert_span(&mut self, origin: OriginTag, first: Hlc, last: Hlc) {
        self.spans.insert((origin, first, last.max(first)));
    }

    /// Adds the entries of `other` for which `wanted` returns `true`.
    pub fn join(&mut self, other: &Self, wanted: impl Fn(Dropped<'_>) -> bool) {
        let mut other = other.clone();
        other.retain(wanted);
        self.writes.append(&mut other.writes);
        self.spans.append(&mut other.spans);
    }

    /// Keeps only the entries for which `keep` returns `true`.
    pub fn retain(&mut self, keep: impl Fn(Dropped<'_>) -> bool) {
        self.writes.retain(|(version, key)| keep(Dropped::Write(*version, key)));
        self.spans.retain(|(origin, _, last)| keep(Dropped::Until(Version { hlc: *last, origin: *origin })));
    }

    /// Returns `true` if the write is listed or falls within a listed span.
    pub fn contains(&self, version: Version, key: &[u8]) -> bool {
        self.spans_over(version) || self.lists_individually(version, key)
    }

    /// Returns `true` if the write is listed with its key, which shows that the list's site has received it.
    pub fn lists_individually(&self, version: Version, key: &[u8]) -> bool {
        !self.writes.is_empty() && self.writes.contains(&(version, Bytes::copy_from_slice(key)))
    }

    fn spans_over(&self, Version { hlc, origin }: Version) -> bool {
        self.spans.iter().any(|(of, first, last)| *of == origin && (*first..=*last).contains(&hlc))
    }

    /// Returns where the earliest span that ends with `last` begins.
    pub fn span_start(&self, last: Version) -> Option<Hlc> {
        let span = self.spans.iter().find(|(origin, _, end)| *origin == last.origin && *end == last.hlc);
        span.map(|(_, first, _)| *first)
    }

    /// Returns `true` if this list also contains an entry of another list.
    pub fn lists(&self, dropped: Dropped<'_>) -> bool {
        match dropped {
            Dropped::Write(version, key) => self.contains(version, key),
            Dropped::Until(last) => self.spans_over(last),
        }
    }

    /// Returns the individually listed writes with their keys.
    pub fn writes(&self) -> impl Iterator<Item = &(Version, Bytes)> {
        self.writes.iter()
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.writes.len() + self.spans.len()
    }

    /// Returns whether the list has no entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Shrinks the list to its limits, by repeatedly turning the older half of the largest origin's writes into a span.
    pub fn shrink(&mut self) {
        while self.writes.iter().map(|(_, key)| WRITE_BYTES + key.len()).sum::<usize>() > MOST_BYTES {
            let mut counts = SmallMap::<OriginTag, usize>::new();
            self.writes.iter().for_each(|(version, _)| *counts.entry(version.origin).or_default() += 1);
            let Some((origin, count)) = counts.into_iter().max_by_key(|(_, count)| *count) else { return };
            let of_origin = self.writes.iter().filter(|(version, _)| version.origin == origin);
            let older: Vec<(Version, Bytes)> = of_origin.take(count.div_ceil(2)).cloned().collect();
            if let [(first, _), ..] = older[..] {
                self.insert_span(origin, first.hlc, older[older.len() - 1].0.hlc);
            }
            older.iter().for_each(|write| _ = self.writes.remove(write));
        }
        if self.spans.len() > MOST_SPANS {
            let mut whole = SmallMap::<OriginTag, (Hlc, Hlc)>::new();
            for (origin, first, last) in &self.spans {
                let span = whole.entry(*origin).or_insert((*first, *last));
                *span = (span.0.min(*first), span.1.max(*last));
            }
            self.spans = whole.into_iter().map(|(origin, (first, last))| (origin, first, last)).collect();
        }
    }

    /// Encodes the list for storage and transfer. An empty list has an empty encoding.
    pub fn encode(&self) -> Bytes {
        if self.is_empty() {
            return Bytes::new();
        }
        let count = |count: usize| u32::try_from(count).expect("the list is bounded");
        let mut bytes = BytesMut::new();
        bytes.put_u8(FORMAT);
        bytes.put_u32_le(count(self.writes.len()));
        for (version, key) in &self.writes {
            bytes.put_u64_le(version.origin.get());
            bytes.put_u64_le(version.hlc.get());
            bytes.put_u16_le(u16::try_from(key.len()).expect("keys are bounded"));
            bytes.put_slice(key);
        }
        bytes.put_u32_le(count(self.spans.len()));
        for (origin, first, last) in &self.spans {
            [origin.get(), first.get(), last.get()].iter().for_each(|long| bytes.put_u64_le(*long));
        }
        bytes.freeze()
    }

    /// Decodes a list. Returns `None` if the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut list = Self::default();
        if bytes.is_empty() {
            return Some(list);
        }
        let mut fields = Fields::new("a list of dropped writes", bytes);
        if fields.u8().ok()? != FORMAT {
            return None;
        }
        for _ in 0..fields.count(WRITE_BYTES).ok()? {
            let (origin, hlc) = (fields.u64().ok()?, fields.u64().ok()?);
            let length = usize::from(fields.u16().ok()?);
            let key = fields.bytes(length).ok().filter(|_| length <= MAX_KEY_BYTES)?;
            list.insert(Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) }, key);
        }
        for _ in 0..fields.count(SPAN_BYTES).ok()? {
            let [origin, first, last] = [fields.u64().ok()?, fields.u64().ok()?, fields.u64().ok()?];
            list.insert_span(OriginTag::new(origin), Hlc::new(first), Hlc::new(last));
        }
        fields.is_empty().then_some(list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(origin: u64, hlc: u64) -> Version {
        Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) }
    }

    #[test]
    fn a_list_survives_being_stored_and_half_of_one_is_refused() {
        let mut list = DroppedWrites::default();
        assert!(list.encode().is_empty() && DroppedWrites::decode(&[]) == Some(list.clone()));
        list.insert(version(7, 9), b"key");
        list.insert(version(8, 9), b"");
        list.insert_span(OriginTag::new(7), Hlc::new(20), Hlc::new(30));
        let bytes = list.encode();
        assert_eq!(DroppedWrites::decode(&bytes), Some(list.clone()));
        assert!((1..bytes.len()).all(|length| DroppedWrites::decode(&bytes[..length]).is_none()));
        let has = |origin, hlc| list.contains(version(origin, hlc), b"key");
        assert!(has(7, 9) && has(7, 20) && has(7, 30));
        assert!(!has(9, 9) && !has(8, 25) && !has(7, 31) && !has(8, 9), "another key of that version");
    }

    #[test]
    fn the_writes_of_a_batch_are_listed_each_for_itself() {
        let mut list = DroppedWrites::default();
        let of_batch = version(7, 9);
        list.insert(of_batch, b"a");
        list.insert(of_batch, b"b");
        assert!(!list.contains(of_batch, b"c"), "it was applied");
        // A newer write of one says nothing of the other.
        list.retain(|dropped| dropped != Dropped::Write(of_batch, b"b"));
        assert!(list.contains(of_batch, b"a") && !list.contains(of_batch, b"b"));
        assert_eq!(DroppedWrites::decode(&list.encode()), Some(list));
    }

    #[test]
    fn a_full_list_forgets_keys_and_no_write() {
        let (mut list, mut all) = (DroppedWrites::default(), Vec::new());
        for number in 0..3_000 {
            let version = version(number % 200, 10 + number);
            list.insert(version, &[1; 200]);
            all.push(version);
            if number % 100 == 0 {
                list.insert_span(version.origin, version.hlc, version.hlc);
            }
            list.shrink();
            assert!(list.encode().len() < MOST_BYTES + 300 * SPAN_BYTES);
        }
        assert!(all.into_iter().all(|version| list.contains(version, &[1; 200])));
        assert!(list.writes.len() > 500, "the newest are known one by one");
    }
}
