//! [`Lineage`]: the tables and topics that a source's rows have passed through, for the sinks of its tree to pass on.
//!
//! Suppose that a sink writes table T, a source reads T into tree B, and a sink of B writes table U. The source records
//! T for the keys of that table, and the second sink names T in each transaction that has such a key. A source that reads
//! U records T and U, and so on. If the source of T ever finds T named, the rows have gone round in a circle.
//!
//! The keys of a topic have no common prefix, so its source records the hops of single keys. A sample is enough,
//! because the changes in a circle keep returning.
//!
//! Sinks and sources are created independently, so they find each other through a list that the process shares.
//! Sinks on other sites get the tables and a smaller sample of keys with this site's reports. A report can arrive after
//! the change that it describes, and then applies to the next round.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use parking_lot::Mutex;
use tidewire_core::id::OriginTag;
use tidewire_core::reports::{ReportBoard, attachments};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Change, LogView, TreeIdentity};
use tokio::time::Instant;

/// How long a hop is remembered while the table gets only changes that have not passed it.
const MEMORY: Duration = Duration::from_mins(1);

/// The size of the sample of single keys, which is renewed after [`MEMORY`]. Keys that gain hops can double it.
const SAMPLE_BYTES: usize = 1 << 20;
/// The size of a sampled key in addition to its bytes and its hops.
const KEY_OVERHEAD: usize = 96;

/// The attachment of a site's report. `docs/internals/format.md` specifies the encoding.
const ATTACHMENT: &str = attachments::LINEAGE.name;
/// The sizes of one source's tables and keys in the attachment, which every report repeats.
const REPORTED_TABLE_BYTES: usize = attachments::LINEAGE.budget - REPORTED_KEY_BYTES;
const REPORTED_KEY_BYTES: usize = 4 << 10;
/// The shortest time between two updates of the attachment.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The lineage of each running source.
static RUNNING: Mutex<Vec<Weak<Lineage>>> = Mutex::new(Vec::new());

/// Identifies a table or a topic as one source reads it.
pub type Hop = u64;

#[derive(Debug)]
struct KeySample {
    since: Instant,
    bytes: usize,
    /// The hops of each key, and the number of its changes.
    hops: BTreeMap<Vec<u8>, (Vec<Hop>, u32)>,
}

/// The tables and topics that the changes of one source have passed.
#[derive(Debug)]
pub struct Lineage {
    tree: TreeIdentity,
    /// The hops for each table's prefix, with the time at which a change last came through them.
    tables: Mutex<BTreeMap<Vec<u8>, BTreeMap<Hop, Instant>>>,
    keys: Mutex<Option<KeySample>>,
    board: Option<Arc<ReportBoard>>,
    /// This source's part of the attachment, and when it was made.
    reported: Mutex<Option<(Vec<u8>, Instant)>>,
    /// Whether the report had no room for the last attachment.
    is_refused: AtomicBool,
}

impl Lineage {
    /// Creates the lineage of a source of `tree`. Sinks find it until it is dropped.
    pub fn register(tree: &dyn LogView) -> Arc<Self> {
        let lineage = Arc::new(Self {
            tree: tree.identity(),
            board: tree.report_board(),
            reported: Mutex::default(),
            is_refused: AtomicBool::new(false),
            tables: Mutex::default(),
            keys: Mutex::default(),
        });
        let mut running = RUNNING.lock();
        running.retain(|other| other.strong_count() > 0);
        running.push(Arc::downgrade(&lineage));
        lineage
    }

    /// Returns the lineages of those sources of `tree` that read what a sink has written.
    pub fn of(tree: &TreeIdentity) -> Vec<Arc<Self>> {
        let is_relevant = |lineage: &Arc<Self>| {
            lineage.tree.cluster == tree.cluster
                && lineage.tree.tree == tree.tree
                && (!lineage.tables.lock().is_empty() || lineage.keys.lock().is_some())
        };
        // Dropping a lineage needs the lock, so none may be dropped while it is held.
        let mut running: Vec<_> = RUNNING.lock().iter().filter_map(Weak::upgrade).collect();
        running.retain(is_relevant);
        running
    }

    /// Records that a change to the table with `prefix` has passed `hops`. They are empty unless a sink has made it.
    pub fn record(&self, prefix: &[u8], hops: &[Hop]) {
        let mut tables = self.tables.lock();
        if hops.is_empty() && !tables.contains_key(prefix) {
            return;
        }
        let (known, now) = (tables.entry(prefix.to_vec()).or_default(), Instant::now());
        known.extend(hops.iter().map(|hop| (*hop, now)));
        known.retain(|_, seen| now - *seen < MEMORY);
        drop(tables);
        self.report();
    }

    /// Records that the last change to one key has passed `hops`, if the sample has room.
    pub fn record_key(&self, key: &[u8], hops: Vec<Hop>) {
        let mut keys = self.keys.lock();
        let expired = keys.take_if(|sample| sample.since.elapsed() >= MEMORY);
        if hops.is_empty() && keys.is_none() {
            drop(keys);
            if expired.is_some() && self.reported.lock().take().is_some() {
                self.attach();
            }
            return;
        }
        let sample =
            keys.get_or_insert_with(|| KeySample { since: Instant::now(), bytes: 0, hops: BTreeMap::new() });
        let size = |hops: &[Hop]| KEY_OVERHEAD + key.len() + size_of_val(hops);
        let (bytes, changes) =
            sample.hops.remove(key).map_or((0, 0), |(earlier, changes)| (size(&earlier), changes));
        sample.bytes -= bytes;
        // A key in a circle returns with more hops, and must not lose its place in a full sample for that.
        let room = if changes > 0 { 2 * SAMPLE_BYTES } else { SAMPLE_BYTES };
        if !hops.is_empty() && sample.bytes + size(&hops) <= room {
            sample.bytes += size(&hops);
            sample.hops.insert(key.to_vec(), (hops, changes.saturating_add(1)));
        }
        drop(keys);
        self.report();
    }

    /// Checks that the sinks on other sites can learn what was recorded.
    ///
    /// # Errors
    /// Returns the reason if they cannot. The source must then halt, because a loop would go unnoticed.
    pub fn check_reported(&self) -> Result<(), &'static str> {
        if self.is_refused.load(Ordering::Relaxed) {
            return Err(
                "cannot check for loops, because this site's report has no room for where the changes have \
                        been; give the tree fewer sources or sinks, and resume the source",
            );
        }
        Ok(())
    }

    /// Tells the other sites what was recorded. It needs no timer, because the changes in a circle keep returning.
    fn report(&self) {
        if self.reported.lock().as_ref().is_some_and(|(_, at)| at.elapsed() < REPORT_INTERVAL) {
            return;
        }
        let mut bytes = encode_tables(&self.tables.lock());
        if let Some(sample) = &*self.keys.lock() {
            // The keys in a circle change again and again, and gain hops each time.
            let mut keys = Vec::from_iter(&sample.hops);
            keys.sort_by_key(|(_, (hops, changes))| Reverse((*changes > 1, hops.len(), *changes)));
            for (key, (hops, _)) in keys {
                if bytes.len() < REPORTED_KEY_BYTES {
                    encode(&mut bytes, false, key, hops.iter());
                }
            }
        }
        *self.reported.lock() = Some((bytes, Instant::now()));
        self.attach();
    }

    /// Attaches the parts of all sources of the tree to this site's reports.
    fn attach(&self) {
        let Some(board) = &self.board else { return };
        let mut bytes = Vec::new();
        for lineage in Self::of(&self.tree) {
            bytes.extend(lineage.reported.lock().iter().flat_map(|(part, _)| part));
        }
        self.is_refused.store(board.attach_bytes(ATTACHMENT, bytes.into()).is_err(), Ordering::Relaxed);
    }

    /// Adds the hops that a change to `key` may have passed.
    pub fn add_hops(&self, key: &[u8], hops: &mut BTreeSet<Hop>) {
        if let Some(sample) = &*self.keys.lock() {
            hops.extend(sample.hops.get(key).into_iter().flat_map(|(hops, _)| hops));
        }
        if let Some(known) = table_of(&self.tables.lock(), key) {
            hops.extend(known.keys());
        }
    }
}

impl Drop for Lineage {
    fn drop(&mut self) {
        if self.reported.get_mut().is_some() {
            self.attach();
        }
    }
}

/// Encodes as many tables as fit. Those that changed last take precedence, because the tables in a circle keep changing.
fn encode_tables(tables: &BTreeMap<Vec<u8>, BTreeMap<Hop, Instant>>) -> Vec<u8> {
    let mut tables: Vec<_> = tables.iter().filter(|(_, hops)| !hops.is_empty()).collect();
    tables.sort_by_key(|(_, hops)| Reverse(hops.values().max().copied()));
    let (mut entries, mut size) = (BTreeSet::new(), 0);
    for (prefix, hops) in tables {
        if size < REPORTED_TABLE_BYTES {
            let mut entry = Vec::new();
            encode(&mut entry, true, prefix, hops.keys());
            size += entry.len();
            entries.insert(entry);
        }
    }
    // A fixed order keeps the attachment unchanged, so that it causes no further reports.
    entries.into_iter().flatten().collect()
}

fn encode<'a>(
    bytes: &mut Vec<u8>,
    is_prefix: bool,
    key: &[u8],
    hops: impl ExactSizeIterator<Item = &'a Hop>,
) {
    let (Ok(length), Ok(count)) = (u16::try_from(key.len()), u16::try_from(hops.len())) else { return };
    bytes.put_u8(u8::from(is_prefix));
    bytes.put_u16_le(length);
    bytes.put_slice(key);
    bytes.put_u16_le(count);
    hops.for_each(|hop| bytes.put_u64_le(*hop));
}

/// What the sources on another site have reported.
#[derive(Debug, Default)]
struct RemoteLineage {
    attachment: Bytes,
    tables: BTreeMap<Vec<u8>, Vec<Hop>>,
    keys: BTreeMap<Vec<u8>, Vec<Hop>>,
}

impl RemoteLineage {
    fn decode(attachment: &Bytes) -> Self {
        let (mut lineage, mut rest) =
            (Self { attachment: attachment.clone(), ..Self::default() }, &attachment[..]);
        let entry = || {
            let (is_prefix, length) = (rest.try_get_u8().ok()? != 0, rest.try_get_u16_le().ok()?);
            let (key, count) = (rest.split_off(..usize::from(length))?.to_vec(), rest.try_get_u16_le().ok()?);
            let hops: Option<Vec<Hop>> = (0..count).map(|_| rest.try_get_u64_le().ok()).collect();
            Some((is_prefix, key, hops?))
        };
        for (is_prefix, key, hops) in std::iter::from_fn(entry) {
            let entries = if is_prefix { &mut lineage.tables } else { &mut lineage.keys };
            entries.entry(key).or_default().extend(hops);
        }
        lineage
    }
}

/// The lineages of a tree's sources on all sites, as one sink sees them.
#[derive(Debug, Default)]
pub struct TreeLineage {
    local: Vec<Weak<Lineage>>,
    remote: SmallMap<OriginTag, RemoteLineage>,
}

impl TreeLineage {
    /// Looks up the current sources and reports. Call it before each batch.
    pub fn refresh(&mut self, tree: &dyn LogView) {
        self.local = Lineage::of(&tree.identity()).iter().map(Arc::downgrade).collect();
        let mut known = std::mem::take(&mut self.remote);
        for received in tree.report_board().map(|board| board.received()).unwrap_or_default() {
            let Some(attachment) = received.report.attachments.get(ATTACHMENT) else { continue };
            let origin = received.report.site.tag();
            let unchanged = known.remove(&origin).filter(|lineage| lineage.attachment == *attachment);
            self.remote.insert(origin, unchanged.unwrap_or_else(|| RemoteLineage::decode(attachment)));
        }
    }

    /// Adds the hops that a change may have passed.
    pub fn add_hops(&self, change: &Change, hops: &mut BTreeSet<Hop>) {
        // A snapshot row may be older than what the lineage describes.
        if change.dot.is_none() {
            return;
        }
        let key = &change.key[..];
        self.local.iter().filter_map(Weak::upgrade).for_each(|lineage| lineage.add_hops(key, hops));
        // The last report of a lost site stays, so it must apply only to the writes of that site.
        if let Some(RemoteLineage { tables, keys, .. }) = self.remote.get(&change.version.origin) {
            hops.extend(keys.get(key).into_iter().flatten());
            hops.extend(table_of(tables, key).into_iter().flatten());
        }
    }
}

fn table_of<'a, T>(tables: &'a BTreeMap<Vec<u8>, T>, key: &[u8]) -> Option<&'a T> {
    // No prefix of a source starts with another one.
    let (prefix, table) = tables.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
    key.starts_with(prefix).then_some(table)
}

#[cfg(test)]
mod tests {
    use tidewire_core::sink::MemFeed;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_returning_key_or_table_is_followed_however_many_others_there_are() {
        // This lineage is not registered, so other tests do not see it.
        let lineage = Lineage {
            tree: MemFeed::sample().identity(),
            board: None,
            reported: Mutex::default(),
            is_refused: AtomicBool::new(false),
            tables: Mutex::default(),
            keys: Mutex::default(),
        };
        for number in 0..20_000 {
            lineage.record_key(format!("{number}").as_bytes(), vec![1]);
            lineage.record(format!("t{number}/").as_bytes(), &[1]);
        }
        lineage.record_key(b"0", (0..30).collect());
        let mut hops = BTreeSet::new();
        lineage.add_hops(b"0", &mut hops);
        assert_eq!(hops.len(), 30);

        tokio::time::advance(REPORT_INTERVAL).await;
        lineage.record(b"z/", &[2]);
        let reported = RemoteLineage::decode(&lineage.reported.lock().clone().unwrap().0.into());
        assert_eq!(table_of(&reported.tables, b"z/1"), Some(&vec![2]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_hop_applies_to_the_keys_of_its_table_until_other_changes_replace_it() {
        let tree = MemFeed::sample().identity();
        let hops = |key: &str| {
            let mut hops = BTreeSet::new();
            Lineage::of(&tree).iter().for_each(|lineage| lineage.add_hops(key.as_bytes(), &mut hops));
            Vec::from_iter(hops)
        };
        let lineage = Lineage::register(&MemFeed::sample());
        lineage.record(b"x/", &[1, 2]);
        let reported = RemoteLineage::decode(&lineage.reported.lock().clone().unwrap().0.into());
        assert_eq!([b"x/1", b"y/1"].map(|key| table_of(&reported.tables, key)), [Some(&vec![1, 2]), None]);
        lineage.record(b"x/", &[]);
        lineage.record(b"z/", &[3]);
        tokio::time::advance(MEMORY).await;
        assert_eq!([hops("x/1"), hops("y/1"), hops("z/1")], [vec![1, 2], vec![], vec![3]]);
        lineage.record(b"x/", &[2]);
        assert_eq!(hops("x/1"), [2]);
        drop(lineage);
        assert!(hops("x/1").is_empty());
    }
}
