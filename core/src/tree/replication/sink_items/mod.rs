//! [`SelectedStreams`]: the items that a sink with the setting `streams` delivers, from the log or from the state.

pub(super) mod blocks;
mod scan;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Write as _;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use tokio::time::{Instant, sleep};

use self::scan::ItemScan;
use crate::contract::{Change, LogView, decode_records, decode_rows};
use crate::error::{Error, ErrorKind};
use crate::feed::{Batch, StateRows};
use crate::id::{Dot, Hlc, Lsn, Offset};
use crate::record::{Kind, RecordView};
use crate::sink::{ScanBounds, SettledTree, SinkHost, StreamItems};
use crate::tree::consumers::Source;
use crate::tree::formats::stream_keys::{of_path, parse_item, parse_item_name};
use crate::tree::formats::stream_position::StreamPosition;
use crate::tree::formats::values::read_item;
use crate::tree::handle::Tree;
use crate::tree::streams::{Rollbacks, StreamCatalog};

/// How long a scan waits for the writes that complete a seed before its sink reports that, and how often it checks.
const SETTLING_TIME: Duration = Duration::from_secs(15);
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// The size of the buffers that the keys of delivered items share.
const NAME_BUFFER_BYTES: usize = 4_096;
/// The length of `/POSITION`.
const POSITION_BYTES: usize = 42;

/// The streams of a tree whose paths match one of several patterns.
pub(super) struct SelectedStreams {
    tree: Tree,
    patterns: Vec<Source>,
    /// The text with which all of those paths start.
    prefix: String,
}

impl SelectedStreams {
    pub(super) fn new(tree: &Tree, patterns: &[String]) -> Self {
        // The server stores the stream `/outbox/eu` as `outbox/eu`, but the library takes paths literally.
        let mut patterns: Vec<&str> =
            patterns.iter().flat_map(|text| [text.as_str(), text.trim_matches('/')]).collect();
        patterns.dedup();
        let mut prefix =
            patterns.first().and_then(|first| first.split('*').next()).unwrap_or_default().to_owned();
        while !patterns.iter().all(|pattern| pattern.starts_with(&prefix)) {
            prefix.pop();
        }
        Self { tree: tree.clone(), patterns: patterns.into_iter().map(Source::pattern).collect(), prefix }
    }

    fn has(&self, path: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.has(path))
    }

    /// Returns the path and the position if a stored key is that of an item of these streams.
    fn item_of<'k>(&self, key: &'k [u8]) -> Option<(&'k str, StreamPosition)> {
        parse_item(key).filter(|(path, _)| self.has(path))
    }

    fn is_rolled_back(&self, path: &str, position: StreamPosition) -> bool {
        self.tree.stream(path).rollbacks().is_ok_and(|rollbacks| rollbacks.contains(position))
    }

    /// Removes the records that an operator has dropped as dead letters, unless the tree has since received them or
    /// their trim from another site.
    fn remove_dropped(&self, records: &mut Vec<Change>) {
        let Some(letters) = &self.tree.0.letters else { return };
        let dropped = letters.dropped().get();
        let state = self.tree.0.applied.read();
        records.retain(|record| {
            // The list outlasts the dead letter, but omits writes that are older than the reaped tombstones.
            let was_dropped = record.dot.is_some_and(|dot| state.parked().is_dropped(dot))
                || dropped.lists_individually(record.version, &record.key);
            !was_dropped || state.has_since(&record.key, record.version)
        });
    }

    /// Removes the second copies of collected items.
    fn remove_repeats(&self, records: &mut Vec<Change>) {
        let is_superseded =
            |record: &Change| self.tree.0.applied.read().superseded_records().contains(record.lsn);
        let is_collected = |record: &Change| {
            parse_item(&record.key).is_some_and(|(path, _)| self.tree.stream(path).is_collected())
        };
        if self.tree.has_copies() {
            records.retain(|record| !is_superseded(record) || !is_collected(record));
        }
    }

    /// Returns the result of `read` as of a moment at which no seed is half merged or waits for further writes.
    async fn read_settled<T>(&self, read: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
        let deadline = Instant::now() + SETTLING_TIME;
        let attempt = || match self.tree.partially_seeded() {
            Some(_) => Err(unfinished_seed()),
            None => read(),
        };
        loop {
            let result = self.tree.read_between_merges(|| std::future::ready(attempt())).await;
            if result.is_ok() || Instant::now() >= deadline {
                return result;
            }
            sleep(CHECK_EVERY).await;
        }
    }

    /// Stored items have a version but no offset. The timestamps of the watermarks can stand in for the offsets only if
    /// no dead letter, here or on the sender of a seed, has left a hole before them.
    fn without_holes(&self) -> Result<SettledTree, Error> {
        let (seed, standing, own) =
            (self.tree.0.seeds.joined(), self.tree.standing(), self.tree.0.identity.origin());
        for (origin, marks) in standing.progress.watermarks.iter().filter(|(origin, _)| *origin != own) {
            if marks.iter().any(|(_, mark)| mark.hlc > standing.progress.frontier.get(origin)) {
                let (origin, tree) = (self.tree.origin_name(origin), &self.tree.0.identity.tree);
                let message = format!(
                    "waiting for earlier writes of {origin}, which may include items; if `tidewire dead-letters list \
                     {tree}` shows any, replay them"
                );
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
        }
        let held = &standing.progress.watermarks;
        let is_held = |dot: &Dot| {
            held.origin(dot.origin).is_some_and(|marks| dot.offset < marks.get(dot.partition).next)
        };
        if !self.seeded_writes().iter().all(is_held) {
            return Err(unfinished_seed());
        }
        Ok(SettledTree { seed, standing })
    }
}

fn unfinished_seed() -> Error {
    Error::new(ErrorKind::Unavailable, "waiting for the writes that complete the tree's seed")
}

/// Converts stored items to the form in which sinks receive them.
struct ItemNames<'t> {
    tree: &'t Tree,
    /// The streams that were met so far, by path.
    rollbacks: BTreeMap<Bytes, Rollbacks>,
    buffer: BytesMut,
}

impl<'t> ItemNames<'t> {
    fn new(tree: &'t Tree) -> Self {
        Self { tree, rollbacks: BTreeMap::new(), buffer: BytesMut::new() }
    }

    /// Returns the key `PATH/POSITION` and the item, or `None` if it was rolled back.
    fn present(&mut self, key: &Bytes, value: &Bytes) -> Result<Option<(Bytes, Bytes)>, Error> {
        let Some((path, position)) = parse_item(key) else { return Ok(None) };
        let rollbacks = match self.rollbacks.entry(key.slice_ref(path.as_bytes())) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(self.tree.stream(path).rollbacks()?),
        };
        if rollbacks.contains(position) {
            return Ok(None);
        }
        if self.buffer.capacity() < path.len() + POSITION_BYTES {
            self.buffer = BytesMut::with_capacity(NAME_BUFFER_BYTES);
        }
        // Writing to memory cannot fail.
        _ = write!(self.buffer, "{path}/{position}");
        Ok(Some((self.buffer.split().freeze(), read_item(path, value)?)))
    }
}

#[async_trait]
impl StreamItems for SelectedStreams {
    fn selects(&self, record: &RecordView<'_>) -> bool {
        record.kind == Kind::Set && self.item_of(record.key).is_some()
    }

    fn includes(&self, key: &[u8]) -> bool {
        parse_item_name(key)
            .is_some_and(|(path, position)| self.has(path) && !self.is_rolled_back(path, position))
    }

    fn includes_stored(&self, key: &[u8]) -> bool {
        self.item_of(key).is_some_and(|(path, position)| !self.is_rolled_back(path, position))
    }

    fn decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        let (known_log, mut records) = (self.tree.0.known.get(), Vec::new());
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let incarnation =
                known_log.incarnation_of(framed.block.origin()).unwrap_or(known_log.incarnation);
            decode_records(
                framed,
                incarnation,
                batch,
                from,
                |_, key| self.item_of(key).is_some(),
                &mut records,
            );
        }
        self.remove_dropped(&mut records);
        self.remove_repeats(&mut records);
        let (mut names, mut items) = (ItemNames::new(&self.tree), Vec::with_capacity(records.len()));
        decode_rows(batch, &mut items);
        // A trim is a range delete that starts at the key of an item.
        for record in records.into_iter().filter(|record| record.kind == Kind::Set) {
            if let Some((key, value)) = names.present(&record.key, &record.value)? {
                items.push(Change { key, value, ..record });
            }
        }
        Ok(items)
    }

    fn has_items(&self, except: &[String]) -> bool {
        let (catalog, excepted) = (StreamCatalog::of(&self.tree), Self::new(&self.tree, except));
        let next = |path: &String| catalog.next_path(&self.prefix, Some(path));
        std::iter::successors(catalog.next_path(&self.prefix, None), next).any(|path| {
            self.has(&path)
                && !excepted.has(&path)
                && scan::next_item(&self.tree, &path, &of_path(&path)).is_some()
        })
    }

    fn seeded_writes(&self) -> Vec<Dot> {
        let (floors, known_log) = (self.tree.0.seeds.floors(), self.tree.0.known.get());
        let writes = floors.iter().filter_map(|((origin, partition), floor)| {
            let incarnation = known_log.incarnation_of(origin).unwrap_or(known_log.incarnation);
            Some(Dot {
                origin,
                incarnation,
                partition,
                offset: Offset::new(floor.next.get().checked_sub(1)?),
            })
        });
        writes.collect()
    }

    fn recovered_until(&self) -> Hlc {
        let (floors, own) = (self.tree.0.seeds.floors(), self.tree.0.identity.origin());
        let recovered = floors.iter().filter(|((origin, _), _)| *origin == own);
        recovered.map(|(_, floor)| floor.hlc).max().unwrap_or_default()
    }

    async fn settled(&self) -> Result<SettledTree, Error> {
        self.read_settled(|| self.without_holes()).await
    }

    fn find_gap(&self, bounds: &ScanBounds) -> Option<String> {
        ItemScan { streams: self, bounds }.find_gap(None, None)
    }

    async fn page(
        &self,
        bounds: &ScanBounds,
        after: Option<&[u8]>,
    ) -> Result<(StateRows, Option<String>), Error> {
        ItemScan { streams: self, bounds }.page(after).await
    }
}
