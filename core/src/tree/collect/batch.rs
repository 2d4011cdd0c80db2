//! [`CopiedBatch`]: turns the changes of one write into a batch of the target tree, and checks that it fits.

use bytes::Bytes;

use super::TreeCopier;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::limits::{MAX_BATCH_OPERATIONS, MAX_KEY_BYTES};
use crate::record::Mutation;
use crate::tree::formats::stream_keys::{MAX_PATH_BYTES, parse_item};
use crate::tree::formats::values::read_item;
use crate::tree::sources::SourceItems;
use crate::tree::store::{HeldValue, State};

/// The number of streams whose ends one copier remembers.
const KNOWN_STREAMS: usize = 256;
/// The most records in one batch. More could exceed the memory of a write, which would halt the whole source.
const MAX_RECORDS: usize = 20 * MAX_BATCH_OPERATIONS;

/// An atomic write of a source of the type `trees`.
#[derive(Debug)]
pub struct CopiedBatch {
    /// The writes of ordinary keys.
    pub changes: Vec<Mutation>,
    /// The appends.
    pub items: SourceItems,
    /// The write of the position after them.
    pub position: Mutation,
}

/// The parts of a batch that is being built.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) changes: Vec<Mutation>,
    pub(super) items: SourceItems,
    /// The originals of the streams that have new items.
    paths: Vec<String>,
}

impl Draft {
    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.items.0.is_empty() && self.paths.is_empty()
    }
}

/// Returns the value that a copy of a key has at the time `now`, and its deadline. The key of an element is joined.
pub(super) fn current_value(state: &State, key: &[u8], now: u64) -> Option<(HeldValue, Option<u64>)> {
    let (value, deadline_ms) = match state.current(key, now) {
        Some(current) if current.merged.describes_collection() => return None,
        Some(current) => (current.value?, current.deadline_ms.or(current.merged.collection_deadline_ms)),
        None => state.find(key).and_then(|entry| Some((entry.value()?.hold(), entry.deadline_ms())))?,
    };
    deadline_ms.is_none_or(|deadline| now < deadline).then_some((value, deadline_ms))
}

impl TreeCopier<'_> {
    pub(super) fn copied_key(&self, key: &[u8]) -> Bytes {
        [self.pair.prefix.as_bytes(), key].concat().into()
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.pair.tree.0.clock.shown_millis()
    }

    fn fits(&self, key_bytes: usize, value_bytes: usize) -> bool {
        let key_bytes = self.pair.prefix.len() + key_bytes;
        let record_bytes = Mutation::set("", "").record_bytes() + key_bytes + value_bytes;
        key_bytes <= MAX_KEY_BYTES && record_bytes <= self.pair.target.0.limits.max_record_bytes
    }

    /// Adds a put. One that does not fit is left out if the key has since been deleted, or has got a value that fits.
    pub(super) fn put(
        &mut self,
        draft: &mut Draft,
        key: &[u8],
        value: Bytes,
        deadline_ms: Option<u64>,
    ) -> Result<(), Error> {
        if self.fits(key.len(), value.len()) {
            self.note_deadline(deadline_ms);
            draft.changes.push(Mutation::set(self.copied_key(key), value));
            return Ok(());
        }
        let current = current_value(&self.pair.tree.0.applied.read(), key, self.now_ms());
        if current.is_none_or(|(value, _)| self.fits(key.len(), value.len())) {
            return Ok(());
        }
        let shown = key[..key.len().min(100)].escape_ascii();
        let message = format!(
            "the key \"{shown}\" or its value is too large with the prefix {:?}; delete the key, or shorten the value",
            self.pair.prefix
        );
        Err(Error::new(ErrorKind::TooLarge, message))
    }

    pub(super) fn note_deadline(&mut self, deadline_ms: Option<u64>) {
        let deadlines = self.position.deadline_ms.into_iter().chain(deadline_ms);
        self.position.deadline_ms = deadlines.min();
    }

    pub(super) fn delete(&self, draft: &mut Draft, key: &[u8]) {
        if self.terms.deletes && self.fits(key.len(), 0) {
            draft.changes.push(Mutation::delete(self.copied_key(key)));
        }
    }

    /// Adds the item that `write` has stored under `key`, unless it was rolled back. One that does not fit is left out if it
    /// has since been trimmed.
    pub(super) fn append(
        &mut self,
        draft: &mut Draft,
        write: Version,
        key: &[u8],
        value: &Bytes,
    ) -> Result<(), Error> {
        let Some((path, position)) = parse_item(key) else { return Ok(()) };
        let (pair, original) = (self.pair, self.pair.tree.stream(path));
        if original.rollbacks()?.contains(position) {
            return Ok(());
        }
        let too_large = || {
            let message = format!(
                "the path or item {} of the stream {:?} is too large with the prefix {:?}; trim or delete the stream",
                position.number,
                &path[..path.floor_char_boundary(100)],
                pair.prefix
            );
            let is_stored = pair.tree.stored_version(key).is_some();
            if is_stored { Err(Error::new(ErrorKind::TooLarge, message)) } else { Ok(()) }
        };
        if pair.prefix.len() + path.len() > MAX_PATH_BYTES {
            return too_large();
        }
        let copied_path = || format!("{}{path}", pair.prefix);
        if !self.streams.contains_key(path) {
            let content_type =
                original.local_info()?.map(|info| info.options.content_type).unwrap_or_default();
            self.streams
                .insert(path.to_owned(), pair.target.stream(copied_path()).open_copy(write, content_type)?);
        }
        let value = self.streams[path].encode(read_item(path, value)?);
        if !self.fits(key.len(), value.len()) {
            return too_large();
        }
        let copy = self.streams.get_mut(path).expect("it was just opened");
        let had_items = copy.has_items();
        let missing = copy.push((&original, position), write, value)?;
        if missing > 0 {
            self.terms.output.note_gap(&copied_path(), missing);
        }
        draft.paths.extend((copy.has_items() && !had_items).then(|| path.to_owned()));
        Ok(())
    }

    pub(super) fn check_size(&self, bytes: usize, records: usize) -> Result<(), Error> {
        let message = if bytes > self.pair.target.max_write_bytes() {
            format!("a batch has at least {bytes} bytes with its prefixes; raise limits.pending_bytes")
        } else if records > MAX_RECORDS {
            format!("one write changes more than {MAX_RECORDS} keys")
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorKind::TooLarge, message))
    }

    /// Queues a draft with the current position. `write` is the write that it copies, unless it is a correction.
    pub(super) async fn send(&mut self, draft: Draft, write: Option<Version>) -> Result<(), Error> {
        let (Draft { changes, mut items, paths }, target) = (draft, &self.pair.target);
        for path in &paths {
            let copy = self.streams.get_mut(path).expect("a stream is known until its items are sent");
            items.0.push(copy.take_write(target.identity().cluster.as_str()));
        }
        if !paths.is_empty() {
            target.check_room_for_items().await?;
        }
        let bytes = changes.iter().map(Mutation::record_bytes).sum::<usize>() + items.bytes();
        self.check_size(bytes, changes.len() + items.records())?;
        let key = self.pair.positions.key(target.identity().origin());
        let position = Mutation::set(key, self.position.encode_for(write));
        self.terms.output.write(CopiedBatch { changes, items, position }).await;
        if self.streams.len() > KNOWN_STREAMS {
            self.terms.output.flush().await;
            self.streams.clear();
        }
        Ok(())
    }

    /// Queues a draft of corrections or deletes once it is large, and starts another.
    pub(super) async fn send_if_full(&mut self, draft: &mut Draft, bytes: &mut usize) -> Result<(), Error> {
        let operations = draft.changes.len() + draft.items.0.len();
        if operations >= MAX_BATCH_OPERATIONS || *bytes >= self.pair.target.0.limits.pending_bytes / 2 {
            *bytes = 0;
            self.send(std::mem::take(draft), None).await?;
        }
        Ok(())
    }
}
