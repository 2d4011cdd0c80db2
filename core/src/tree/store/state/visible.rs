//! Reads keys as users see them, with merged values and extended deadlines.

use bytes::Bytes;

use super::State;
use super::held::{HeldEntry, HeldRow};
use crate::contract::ValueType;
use crate::contract::stream_keys::is_stream_key;
use crate::id::Version;
use crate::record::merged::{HiddenKey, is_merged_key};
use crate::tree::store::entry::Value;
use crate::tree::store::key_parts::{KeyParts, PlainValue};
use crate::tree::store::key_table::KeyTag;
use crate::wal::Found;

/// A walk passes over this many hidden entries of one key before it searches for the next key instead.
const PASSED_ENTRIES: usize = 32;
/// A scan visits this many plain entries before it looks for the merged values among them.
const STRETCH_ENTRIES: usize = 128;

/// The rows of a scan, up to a number and a size.
struct LimitedRows {
    rows: Vec<HeldRow>,
    limit: usize,
    free_bytes: usize,
    /// Whether the limit on bytes has cut off a row.
    more: bool,
}

impl LimitedRows {
    fn new((limit, free_bytes): (usize, usize)) -> Self {
        Self { rows: Vec::new(), limit, free_bytes, more: false }
    }

    fn is_full(&self) -> bool {
        self.more || self.rows.len() >= self.limit
    }

    /// Adds a row if there is room for it. Returns whether the scan continues.
    fn push(&mut self, row: Option<HeldRow>) -> bool {
        if let Some(row) = row.filter(|_| !self.is_full()) {
            self.more = self.free_bytes == 0;
            if !self.more {
                self.free_bytes = self.free_bytes.saturating_sub(row.key.len() + row.value.len());
                self.rows.push(row);
            }
        }
        !self.is_full()
    }
}

impl State {
    /// Returns the value in the entry of a key, regardless of merged values. `now` is called only if it can expire.
    pub(crate) fn plain(&self, key: &[u8], now: impl FnOnce() -> u64) -> Option<PlainValue<'_>> {
        PlainValue::of(self.find(key)?)
            .filter(|plain| plain.deadline_ms.is_none_or(|deadline| deadline > now()))
    }

    /// Copies the value of an internal key that never moves to disk, such as the state of a stream.
    pub(crate) fn get(&self, key: &[u8], now: impl FnOnce() -> u64) -> Option<Value> {
        let PlainValue { value, version, deadline_ms } = self.plain(key, now)?;
        let value = value.resident().expect("only plain values and stream items move to disk");
        Some(Value { value: Bytes::copy_from_slice(value), version, deadline_ms })
    }

    /// Looks up a key for a conditional write of the log. This cannot fail, so it leaves out the bytes of a value on disk.
    /// Such a write may compare only the version of a plain value or an item. Anything else takes a transaction.
    pub(crate) fn found(&self, key: &[u8], now: u64) -> Option<Found> {
        let PlainValue { value, version, .. } = self.plain(key, || now)?;
        Some(Found {
            value: Bytes::copy_from_slice(value.resident().unwrap_or_default()),
            version: Some(version),
        })
    }

    /// Returns everything that is stored for a key.
    pub(crate) fn parts(&self, key: &[u8]) -> KeyParts<'_> {
        let tag = KeyTag::of(key);
        let plain = self.slot(tag, key);
        match self.merged_id(tag, key).and_then(|id| self.merged_key(id)) {
            Some(merged) => merged.parts(&self.entries, plain),
            None => {
                let plain = plain.and_then(|slot| PlainValue::of(self.entry(slot)));
                KeyParts::new(plain, &[], [0; 5], Version::default())
            }
        }
    }

    /// Returns whether a key has a contribution that only a newer version can read.
    pub(crate) fn has_unknown_kind(&self, key: &[u8]) -> bool {
        let id = self.merged.as_ref().and_then(|index| index.find(&self.entries, KeyTag::of(key), key));
        id.and_then(|id| self.merged_key(id)).is_some_and(|merged| merged.unknown > 0)
    }

    /// Returns the value of a key and its type. Without merged values, `now` is called only if the value can expire.
    pub(crate) fn visible(&self, key: &[u8], now: impl FnOnce() -> u64) -> Option<(HeldEntry, ValueType)> {
        if self.merged.is_none() {
            let PlainValue { value, version, deadline_ms } = self.plain(key, now)?;
            return Some((HeldEntry { value: value.hold(), version, deadline_ms }, ValueType::Plain));
        }
        let parts = self.parts(key);
        let can_expire = parts.has_own || parts.plain.is_some_and(|plain| plain.deadline_ms.is_some());
        let now = if can_expire { now() } else { 0 };
        let info = parts.info(now)?;
        let value = parts.text(&info, now).hold();
        Some((HeldEntry { value, version: info.version, deadline_ms: info.deadline_ms }, info.value_type))
    }

    /// Like [`scan`](Self::scan), but merges the plain keys with the keys of merged values.
    pub(crate) fn scan_visible(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limits: (usize, usize),
        now: u64,
    ) -> (Vec<HeldRow>, bool) {
        if self.merged.is_none() || is_stream_key(prefix) {
            return self.scan(prefix, after, limits, now);
        }
        let row = |key: &[u8]| Some(self.visible(key, || now)?.0.with_key(Bytes::copy_from_slice(key)));
        // Each stretch takes first the keys that have a plain value, then the others. Stretches are short, so that
        // neither walk goes far beyond the end of the page.
        let (mut plain, mut merged) = (LimitedRows::new(limits), LimitedRows::new(limits));
        let mut start: Option<&[u8]> = after;
        loop {
            let (mut end, mut visited) = (None, 0);
            self.scan_outside_streams(
                |key| key < prefix || start.is_some_and(|start| key <= start),
                now,
                |entry| {
                    if !entry.key().starts_with(prefix) {
                        return false;
                    }
                    #[cfg(test)]
                    super::SCANNED.set(super::SCANNED.get() + 1);
                    visited += 1;
                    let has_room = !entry.is_live() || plain.push(row(entry.key()));
                    end = (!has_room || visited >= STRETCH_ENTRIES).then_some(entry.key());
                    end.is_none()
                },
            );
            self.walk_merged_past_dead(prefix, start, now, |key| {
                #[cfg(test)]
                super::SCANNED.set(super::SCANNED.get() + 1);
                let has_plain = || self.find(key).is_some_and(|entry| entry.is_live());
                key.starts_with(prefix)
                    && end.is_none_or(|end| key <= end)
                    && (has_plain() || merged.push(row(key)))
            });
            if end.is_none() || plain.is_full() || merged.is_full() {
                break;
            }
            start = end;
        }
        let more = plain.more || merged.more;
        plain.rows.append(&mut merged.rows);
        plain.rows.sort_by(|left, right| left.key.cmp(&right.key));
        let mut both = LimitedRows::new(limits);
        plain.rows.into_iter().for_each(|row| _ = both.push(Some(row)));
        (both.rows, more || both.more)
    }

    /// Visits each key that has hidden entries at or after the hidden key `from`, in order, until `visit` returns false.
    pub(crate) fn walk_merged_keys(&self, from: Vec<u8>, mut visit: impl FnMut(&[u8]) -> bool) {
        let mut next = self.merged.is_some().then_some(from);
        while let Some(from) = next.take() {
            let (mut last, mut passed) = (None, 0);
            self.walk(
                |key| key < &from[..],
                |entry| {
                    let Some(HiddenKey { key, .. }) = HiddenKey::parse(entry.key()) else {
                        return is_merged_key(entry.key());
                    };
                    if last.as_ref() == Some(&key) {
                        passed += 1;
                        next = (passed >= PASSED_ENTRIES).then(|| HiddenKey::after(&key));
                        return next.is_none();
                    }
                    let continues = visit(&key);
                    (last, passed) = (Some(key), 0);
                    continues
                },
            );
        }
    }

    /// Returns the number of keys that users see at `now`, which excludes those of streams and consumers.
    pub(crate) fn visible_keys(&self, now: u64) -> u64 {
        self.live(now) - self.totals.live_reserved(now)
    }
}
