//! [`Transaction`]: a consistent view of a tree, through which a decision also writes. This file reads whole keys.

use std::borrow::Cow;
use std::cell::Cell;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::context::MergeContext;
use super::error::{OperationError, unknown_kind};
use super::large_removal::LargeRemoval;
use super::overlay::{KeyPlace, Overlay};
use crate::contract::FeatureSet;
use crate::contract::stream_keys::is_stream_key;
use crate::error::Error;
use crate::feed::Cursor;
use crate::id::{Hlc, Version};
use crate::record::Mutation;
use crate::tree::ReadPosition;
use crate::tree::store::{
    DiskValue, FetchedValues, KeyInfo, KeyParts, KeyTag, State, StoredValue, ValueText, ValueType,
};
use crate::wal::Lookup;

/// Cursors from this number on refer to the index of merged values, and lower ones to slots.
pub(super) const FIRST_MERGED_CURSOR: u64 = 1 << 32;
/// The number of slots without a key that one step of a scan may pass over.
const SKIPPED_SLOTS: usize = 4_096;

/// A consistent view of a tree on this site. Within a decision it can also write, and then sees its own writes.
///
/// Get one from [`Tree::fetch_view`](crate::tree::Tree::fetch_view), [`Tree::transact`](crate::tree::Tree::transact) or a
/// [`Pipeline`](crate::tree::Pipeline). All writes of a transaction share one version and are applied atomically on
/// every site. An operation that fails changes nothing, and the transaction can continue. If the writes together exceed
/// six times [`pending_bytes`](crate::limits::Limits::pending_bytes), or 24 MiB, the transaction writes nothing.
pub struct Transaction<'a> {
    pub(super) state: &'a State,
    pub(super) overlay: &'a mut Overlay,
    pub(super) context: &'a MergeContext,
    pub(super) version: Version,
    pub(super) now_ms: u64,
    /// `None` in a read-only view.
    pub(super) decision: Option<DecisionState<'a>>,
    draws: Cell<u64>,
    fetched: FetchedValues,
    has_failed_read: Cell<bool>,
}

/// The parts of a transaction that only a decision has.
pub(super) struct DecisionState<'a> {
    /// Looks up the keys of the conditional writes that are part of the decision.
    pub(super) look: Lookup<'a>,
    /// The time by which `get` judges expiry.
    pub(super) shown_ms: u64,
    /// The instances of totals up to this HLC must not be continued.
    pub(super) instance_floor: Hlc,
    /// The features of the tree. With `merge`, a put or delete may have to remove merged values.
    pub(super) features: FeatureSet,
    /// Whether the decision follows the rules of the feature `deadlines`, which the tree may not have yet.
    pub(super) merges_deadlines: bool,
    /// The size of the overlay before the decision.
    pub(super) overlay_bytes: usize,
    /// Records that are not made from the overlay: deleted ranges, and those of streams and consumers.
    pub(super) mutations: Vec<Mutation>,
    /// Set once the transaction has exceeded a limit.
    pub(super) oversized: Option<Error>,
    /// The key whose elements were being removed when that happened.
    pub(super) large_removal: Option<Bytes>,
    /// Whether collections that have not expired may be removed in several writes.
    pub(super) removes_in_steps: bool,
    /// The collections to shrink if the transaction exceeds a limit.
    pub(super) shrinkable: Option<LargeRemoval>,
}

impl std::fmt::Debug for Transaction<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transaction").field("version", &self.version).finish_non_exhaustive()
    }
}

impl<'a> Transaction<'a> {
    /// Creates a read-only view, which judges expiry by the time of `hlc`.
    pub(super) fn new(
        state: &'a State,
        overlay: &'a mut Overlay,
        context: &'a MergeContext,
        hlc: Hlc,
    ) -> Self {
        let version = Version { hlc, origin: context.origin };
        Self {
            state,
            overlay,
            context,
            version,
            now_ms: hlc.millis(),
            decision: None,
            draws: Cell::new(0),
            fetched: FetchedValues::default(),
            has_failed_read: Cell::new(false),
        }
    }
}

impl Transaction<'_> {
    /// Returns the time by which this transaction judges expiry, in milliseconds since 1970. Compute deadlines from it.
    ///
    /// This is the time of the site's hybrid logical clock, which may be a little ahead of its wall clock.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// Returns the version that the writes of this transaction get. In a read-only view, it only tells the time.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0. A decision derives it from its version.
    pub fn random_below(&self, bound: usize) -> usize {
        let draw = match self.decision {
            Some(_) => self.draws.replace(self.draws.get() + 1),
            None => self.context.draws.fetch_add(1, Ordering::Relaxed),
        };
        let random = xxh3_64_with_seed(&draw.to_le_bytes(), self.version.hlc.get());
        ((u128::from(random) * bound as u128) >> 64) as usize
    }

    /// Loads the entries of up to 32 keys into the processor's cache, so that the following lookups are faster.
    #[doc(hidden)]
    pub fn load_cache_lines<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        self.state.load_cache_lines(keys);
    }

    pub(super) fn locate(&self, key: &[u8]) -> KeyPlace {
        if is_stream_key(key) { KeyPlace::default() } else { self.overlay.locate(self.state, key) }
    }

    pub(super) fn parts(&self, place: KeyPlace) -> KeyParts<'_> {
        self.overlay.parts(self.state, place)
    }

    /// Describes a key that has to be read as `wanted`. Plain values and counters are read as each other.
    pub(super) fn typed_info(
        &self,
        place: KeyPlace,
        parts: &KeyParts<'_>,
        wanted: ValueType,
    ) -> Result<Option<KeyInfo>, OperationError> {
        match parts.info(self.now_ms) {
            Some(_) if place.merged_key(self.state).is_some_and(|merged| merged.unknown > 0) => {
                Err(unknown_kind().into())
            }
            Some(info) if info.value_type.part() != wanted.part() => {
                Err(OperationError::WrongType(info.value_type))
            }
            info => Ok(info),
        }
    }

    /// Returns the type, size and deadline of a key, or `None` if it does not exist.
    pub fn info(&self, key: &[u8]) -> Option<KeyInfo> {
        self.parts(self.locate(key)).info(self.now_ms)
    }

    /// Returns a plain value, or a counter as decimal text. A value in memory is not copied. While one is read from
    /// disk, the writers of the tree wait.
    ///
    /// # Errors
    /// Returns `WrongType` for a collection, and `Rejected` if the value is on disk and cannot be read.
    pub fn get(&self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>, OperationError> {
        let Some(text) = self.text(key)? else { return Ok(None) };
        Ok(Some(self.read_text(text)?))
    }

    /// Returns the length of the value that [`get`](Self::get) returns, without reading it from disk.
    ///
    /// # Errors
    /// Returns `WrongType` for a collection.
    pub fn value_len(&self, key: &[u8]) -> Result<Option<usize>, OperationError> {
        Ok(self.text(key)?.map(|text| text.len()))
    }

    #[inline]
    fn text(&self, key: &[u8]) -> Result<Option<ValueText<'_>>, OperationError> {
        let place = self.locate(key);
        let parts = self.parts(place);
        match self.typed_info(place, &parts, ValueType::Plain)? {
            Some(info) => Ok(Some(parts.text(&info, self.now_ms))),
            None => Ok(self.check_covers(key).map(|()| None)?),
        }
    }

    /// Fails if the tree refuses writes. Call it for a command that may turn out to change nothing.
    ///
    /// # Errors
    /// Returns the error of the reason for which the gate is closed.
    #[doc(hidden)]
    #[inline]
    pub fn check_gate(&self) -> Result<(), Error> {
        self.context.seeds.gate.check_writable()
    }

    /// Returns whether this site has the data of every key.
    #[doc(hidden)]
    #[inline]
    pub fn covers_all_keys(&self) -> bool {
        self.context.seeds.gate.coverage.get().is_none()
    }

    /// Checks that this site has a key's data, so that a missing key really does not exist.
    ///
    /// # Errors
    /// Returns `Invalid` for a key outside the interest, and `Unavailable` for one that was added to it and has not arrived.
    #[doc(hidden)]
    #[inline]
    pub fn check_covers(&self, key: &[u8]) -> Result<(), Error> {
        let coverage = self.context.seeds.gate.coverage.get();
        coverage.map_or(Ok(()), |coverage| coverage.check_key(&self.context.identity, key))
    }

    /// Like [`check_covers`](Self::check_covers), for the keys with a prefix. The site may store only some of them.
    ///
    /// # Errors
    /// Returns `Invalid` if it stores none, and `Unavailable` if some have not arrived.
    #[doc(hidden)]
    pub fn check_covers_prefix(&self, prefix: &[u8]) -> Result<(), Error> {
        let coverage = self.context.seeds.gate.coverage.get();
        coverage.map_or(Ok(()), |coverage| coverage.check_prefix(&self.context.identity, prefix))
    }

    /// Returns a key as [`Tree::fetch`](crate::tree::Tree::fetch) shows it, for conditions. Reads no file, so a key whose
    /// value is damaged still exists and has its version.
    pub(in crate::tree) fn shown(&self, key: &[u8]) -> Option<(KeyInfo, ValueText<'_>)> {
        let now = self.decision.as_ref().map_or(self.now_ms, |decision| decision.shown_ms);
        let parts = self.parts(self.locate(key));
        parts.info(now).map(|info| (info, parts.text(&info, now)))
    }

    #[inline]
    pub(in crate::tree) fn read_text<'t>(&'t self, text: ValueText<'t>) -> Result<Cow<'t, [u8]>, Error> {
        match text {
            ValueText::Plain(value) => self.read_plain(value),
            ValueText::Computed(text) => Ok(Cow::Owned(text.into_bytes())),
        }
    }

    #[inline]
    pub(super) fn read_plain<'t>(&'t self, value: StoredValue<'t>) -> Result<Cow<'t, [u8]>, Error> {
        match value {
            StoredValue::Resident(value) => Ok(Cow::Borrowed(value)),
            StoredValue::OnDisk(value) => self.read_from_disk(value),
        }
    }

    #[inline(never)]
    fn read_from_disk(&self, value: DiskValue<'_>) -> Result<Cow<'_, [u8]>, Error> {
        if let Some(fetched) = self.fetched.get(value.digest()) {
            return Ok(Cow::Borrowed(fetched));
        }
        let handle = value.handle();
        if let Some(cached) = handle.read_cached() {
            return Ok(Cow::Owned(cached.into()));
        }
        self.context.blocking_reads.inc();
        Ok(Cow::Owned(handle.read().inspect_err(|_| self.has_failed_read.set(true))?.into()))
    }

    /// Lets this transaction use values that were read ahead.
    #[doc(hidden)]
    #[inline]
    pub fn use_fetched(&mut self, values: FetchedValues) {
        self.fetched = values;
    }

    /// Returns whether an operation of this transaction has failed because a value on disk was unreadable.
    #[doc(hidden)]
    pub fn has_failed_read(&self) -> bool {
        self.has_failed_read.get()
    }

    /// Returns the number of keys.
    pub fn key_count(&self) -> u64 {
        self.overlay.changed_keys().fold(self.state.visible_keys(self.now_ms), |count, (key, place)| {
            let exists = |parts: KeyParts<'_>| u64::from(parts.until() > self.now_ms);
            count + exists(self.parts(place)) - exists(self.state.parts(key))
        })
    }

    /// Visits about `count` keys in no particular order, starting at `cursor`. Returns the cursor for the next call.
    ///
    /// A scan begins and ends with the cursor 0. It visits every key that exists throughout, and visits a key twice only
    /// if the key was written in between. A call may visit no key. Cursors have 33 bits and are valid until the tree is
    /// closed.
    pub fn scan_keys(&self, cursor: u64, count: usize, visit: &mut dyn FnMut(&[u8], &KeyInfo)) -> u64 {
        let (slots, end) =
            (self.state.slot_limit().into(), FIRST_MERGED_CURSOR + self.state.merged_id_limit() as u64);
        let (mut at, mut wanted, mut skips) = (cursor, count.max(1), SKIPPED_SLOTS.saturating_add(count));
        loop {
            if (slots..FIRST_MERGED_CURSOR).contains(&at) {
                at = FIRST_MERGED_CURSOR;
            }
            if at >= end {
                break;
            }
            if wanted == 0 || skips == 0 {
                return at;
            }
            match self.key_at(at).and_then(|key| Some((key, self.info(key)?))) {
                Some((key, info)) => {
                    visit(key, &info);
                    wanted -= 1;
                }
                None => skips -= 1,
            }
            at += 1;
        }
        for (key, place) in self.overlay.changed_keys() {
            let has_plain = place.plain.is_some_and(|slot| self.state.entry(slot).is_live());
            let is_new = !has_plain && place.merged_key(self.state).is_none();
            if let Some(info) = self.parts(place).info(self.now_ms).filter(|_| is_new) {
                visit(key, &info);
            }
        }
        0
    }

    /// Returns the stored key that a scan finds at `cursor`.
    pub(super) fn key_at(&self, cursor: u64) -> Option<&[u8]> {
        if let Some(id) = cursor.checked_sub(FIRST_MERGED_CURSOR) {
            return Some(self.state.merged_key(u32::try_from(id).ok()?)?.key());
        }
        let entry = self.state.entry(u32::try_from(cursor).ok()?);
        let key = Some(entry.key()).filter(|key| entry.is_live() && !is_stream_key(key))?;
        self.state.merged_id(KeyTag::of(key), key).is_none().then_some(key)
    }

    /// Returns the position after the last applied write, for [`is_unchanged`](Self::is_unchanged).
    pub fn position(&self) -> ReadPosition {
        let cursor = Cursor { incarnation: self.context.identity.incarnation, lsn: self.state.next_lsn() };
        ReadPosition::in_log(cursor, self.context.seeds.joined())
    }

    /// Returns the versions of the last writes to the plain value of a key and to its merged value. Deletes count until
    /// they are reaped.
    #[doc(hidden)]
    pub fn last_versions(&self, key: &[u8]) -> [Option<Version>; 2] {
        self.overlay.last_versions(self.state, self.locate(key))
    }

    /// Returns the version of the last write of any kind to a key, including a range delete that found no value there.
    pub(in crate::tree) fn last_version(&self, key: &[u8]) -> Option<Version> {
        let [plain, merged] = self.last_versions(key);
        plain.max(merged).max(self.state.range_tombstones().covering(key).map(|range| range.version))
    }

    /// Returns whether it is certain that no write, seed or replayed dead letter has changed a key since `position`.
    /// Expiry is not a change.
    pub fn is_unchanged(&self, key: &[u8], position: &ReadPosition) -> bool {
        let Some(since) = position.lsn_before(&self.position()) else { return false };
        let place = self.locate(key);
        let plain = place.plain.map(|slot| self.state.entry(slot));
        // Without a plain value, a later write may have been reaped without a trace.
        let is_known = plain.is_some_and(|plain| plain.is_live()) || self.state.remembers(since);
        is_known
            && !self.context.seeds.is_joining()
            && !self.overlay.is_changed(place)
            && plain.is_none_or(|plain| plain.lsn < since)
            && place.merged_key(self.state).is_none_or(|merged| merged.lsn() < since)
    }
}
