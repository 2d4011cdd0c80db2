//! [`LastWrite`]: the write that determines the current state of a key, and whether readers of the log have passed it.

use crate::contract::stream_keys::is_stream_key;
use crate::contract::{Change, ValueType, decode_records};
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{Dot, Lsn, ReaderName, SeedNumber, Version};
use crate::record::Kind;
use crate::record::merged::visible_key;
use crate::tree::formats::read_position::{ReadPosition, WhichRows};
use crate::tree::formats::stream_keys::{of_item, parse_item_name};
use crate::tree::handle::Tree;
use crate::tree::store::KeyTag;

/// The write or delete that determines the current state of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastWrite {
    /// The version of the write.
    pub version: Version,
    /// The effect on the key.
    pub kind: Kind,
    /// The size of the value, expired or not. `None` for a delete.
    pub value_bytes: Option<usize>,
    /// When the value expires, in milliseconds since 1970.
    pub deadline_ms: Option<u64>,
    /// Whether the value has expired.
    pub is_expired: bool,
    /// The position of the write in this site's log, or `None` if it came with a seed or a replayed dead letter.
    pub lsn: Option<Lsn>,
    /// The identity of the write, while the log contains its record.
    pub dot: Option<Dot>,
    /// Whether the key has or had a merged value. The other fields then describe its newest write and its whole value,
    /// and `lsn` is the position of the last write that arrived.
    pub is_merged: bool,
    /// The type of the value, expired or not. `None` for a delete.
    pub value_type: Option<ValueType>,
}

/// The part of a tree that finds the last write to a key, and the readers that have passed it.
#[derive(Clone, Copy)]
pub struct WriteTracer<'a> {
    tree: &'a Tree,
}

impl Tree {
    #[doc(hidden)]
    pub fn tracer(&self) -> WriteTracer<'_> {
        WriteTracer { tree: self }
    }
}

impl WriteTracer<'_> {
    /// Returns the last write or delete of a key, or `None` if it was never written or its tombstone has been removed.
    ///
    /// # Errors
    /// Returns `Invalid` for an internal key of a stream or consumer. Also fails if the log cannot be read.
    pub async fn last_write(self, key: &[u8]) -> Result<Option<LastWrite>, Error> {
        if is_stream_key(key) {
            return Err(Error::new(ErrorKind::Invalid, "this key is reserved for streams and consumers"));
        }
        let find = || self.last_merged_write(key).or_else(|| self.last_write_in_state(key));
        let found = self.tree.read_between_merges(|| std::future::ready(Ok(find()))).await?;
        let Some((write, lsn)) = found else { return Ok(None) };
        self.locate_in_log(key, write, lsn).await.map(Some)
    }

    /// Completes `write`, which the state has at `lsn`, from its record in the log.
    async fn locate_in_log(self, key: &[u8], write: LastWrite, lsn: Lsn) -> Result<LastWrite, Error> {
        let record = self.record_at(lsn).await?.filter(|record| self.is_source(record, key, &write));
        let is_logged = record.is_some() || lsn > Lsn::ZERO || self.tree.0.seeds.joined() == SeedNumber::ZERO;
        Ok(LastWrite {
            kind: record.as_ref().filter(|_| !write.is_merged).map_or(write.kind, |record| record.kind),
            lsn: is_logged.then_some(lsn),
            dot: record.and_then(|record| record.dot),
            ..write
        })
    }

    /// Returns the stored key of the stream item `PATH/POSITION`, and its append or trim.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub async fn last_item_write(self, name: &[u8]) -> Result<Option<(bytes::Bytes, LastWrite)>, Error> {
        let Some((path, position)) = parse_item_name(name) else { return Ok(None) };
        let key = of_item(path, position.epoch, position.number);
        let Some((write, lsn)) = self.last_write_in_state(&key) else { return Ok(None) };
        let write = self.locate_in_log(&key, write, lsn).await?;
        // A stored item starts with the version of its format.
        let value_bytes = write.value_bytes.map(|bytes| bytes.saturating_sub(1));
        Ok(Some((key, LastWrite { value_bytes, ..write })))
    }

    /// Returns whether the state got `write` from `record`. Entries that are not in the log share its first position,
    /// and can even have the version of the record there: a replayed dead letter does, and so does a tombstone that a
    /// seed has left in place of a value.
    fn is_source(self, record: &Change, key: &[u8], write: &LastWrite) -> bool {
        let lsn = record.lsn;
        let without_effect = self.tree.0.applied.read().superseded_records().within(lsn..lsn.next());
        let has_key = match &record.end_key {
            Some(end) => record.key[..] <= *key && *key < end[..],
            None => visible_key(&record.key)[..] == *key,
        };
        has_key
            && record.version == write.version
            && (write.is_merged || (record.kind == Kind::Set) == (write.kind == Kind::Set))
            && (lsn > Lsn::ZERO || !without_effect.contains(lsn))
    }

    fn last_merged_write(self, key: &[u8]) -> Option<(LastWrite, Lsn)> {
        let (now, state) = (self.tree.0.clock.shown_millis(), self.tree.0.applied.read());
        let merged = state.merged_key(state.merged_id(KeyTag::of(key), key)?)?;
        let (version, lsn) = state.find(key).map_or((merged.version, merged.lsn()), |plain| {
            (merged.version.max(plain.version), merged.lsn().max(plain.lsn))
        });
        let parts = state.parts(key);
        let visible = parts.info(now);
        // At time 0, nothing has expired.
        let (info, at) = if visible.is_some() { (visible, now) } else { (parts.info(0), 0) };
        let sized = info.filter(|info| !info.value_type.is_collection());
        let write = LastWrite {
            version,
            kind: if info.is_some() { Kind::Set } else { Kind::Delete },
            value_bytes: sized.map(|info| parts.text(&info, at).len()),
            deadline_ms: info.and_then(|info| info.deadline_ms),
            is_expired: info.is_some() && visible.is_none(),
            lsn: None,
            dot: None,
            is_merged: true,
            value_type: info.map(|info| info.value_type),
        };
        Some((write, lsn))
    }

    fn last_write_in_state(self, key: &[u8]) -> Option<(LastWrite, Lsn)> {
        let (now, state) = (self.tree.0.clock.shown_millis(), self.tree.0.applied.read());
        let (version, lsn) = state.latest_write(key)?;
        let live = state.find(key).filter(|entry| entry.version == version && entry.is_live());
        let is_range = state.range_tombstones().covering(key).is_some_and(|cut| cut.version == version);
        let deadline_ms = live.and_then(|entry| entry.deadline_ms());
        let write = LastWrite {
            version,
            kind: match live {
                Some(_) => Kind::Set,
                None if is_range => Kind::DeleteRange,
                None => Kind::Delete,
            },
            value_bytes: live.and_then(|entry| entry.value()).map(|value| value.len()),
            deadline_ms,
            is_expired: deadline_ms.is_some_and(|deadline| deadline <= now),
            lsn: None,
            dot: None,
            is_merged: false,
            value_type: live.map(|_| ValueType::Plain),
        };
        Some((write, lsn))
    }

    async fn record_at(self, lsn: Lsn) -> Result<Option<Change>, Error> {
        if lsn >= self.tree.0.storage.bounds().next {
            return Ok(None);
        }
        let Some(batch) = self.tree.read_batch(lsn, 1).await? else { return Ok(None) };
        let (batch, known_log, mut changes) =
            (batch.slice(lsn, lsn.next()), self.tree.0.known.get(), Vec::new());
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let incarnation =
                known_log.incarnation_of(framed.block.origin()).unwrap_or(known_log.incarnation);
            decode_records(framed, incarnation, &batch, lsn, |_, _| true, &mut changes);
        }
        Ok(changes.pop())
    }

    /// Returns whether a sink has passed a write, given its position and the last seed whose rows it has delivered.
    pub fn has_passed(self, cursor: Cursor, seed: SeedNumber, write: &LastWrite) -> bool {
        cursor.incarnation == self.tree.0.identity.incarnation
            && write.lsn.map_or(seed >= self.tree.0.seeds.joined(), |lsn| lsn < cursor.lsn)
    }

    /// Returns whether a named reader has acknowledged `write`, the last write of `key`.
    pub fn reader_has_passed(self, name: &ReaderName, key: &[u8], write: &LastWrite) -> bool {
        let stored = self.tree.readers().ok().and_then(|readers| readers.position(name));
        let Some(ReadPosition { cursor, seed, rows }) = stored.and_then(|text| text.parse().ok()) else {
            return false;
        };
        // The cursor of a reader that is within the snapshot rows is already past the writes of those rows.
        let row_is_due = rows.is_some_and(|rows| {
            let is_among = match rows.which {
                WhichRows::All | WhichRows::AllAndNoOther => true,
                WhichRows::Since(since) => write.lsn.unwrap_or(Lsn::ZERO) >= since,
                WhichRows::Unlogged => write.lsn.is_none(),
            };
            // The rows of a collection's elements follow its key.
            let is_due = |after: &[u8]| after < key || write.is_merged && after.starts_with(key);
            is_among && rows.after.as_deref().is_none_or(is_due)
        });
        !row_is_due && self.has_passed(cursor, seed, write)
    }
}
