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

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::tree::TreeIdentity;
use tokio::time::Instant;

/// How long a hop is remembered while the table gets only changes that have not passed it.
const MEMORY: Duration = Duration::from_mins(1);

/// The size of the sample of single keys, which is renewed after [`MEMORY`].
const SAMPLE_BYTES: usize = 1 << 20;
/// The size of a sampled key in addition to its bytes and its hops.
const KEY_OVERHEAD: usize = 96;

/// The lineage of each running source.
static RUNNING: Mutex<Vec<Weak<Lineage>>> = Mutex::new(Vec::new());

/// Identifies a table or a topic as one source reads it.
pub type Hop = u64;

#[derive(Debug)]
struct KeySample {
    since: Instant,
    bytes: usize,
    hops: BTreeMap<Vec<u8>, Vec<Hop>>,
}

/// The tables and topics that the changes of one source have passed.
#[derive(Debug)]
pub struct Lineage {
    tree: TreeIdentity,
    /// The hops for each table's prefix, with the time at which a change last came through them.
    tables: Mutex<BTreeMap<Vec<u8>, BTreeMap<Hop, Instant>>>,
    keys: Mutex<Option<KeySample>>,
}

impl Lineage {
    /// Creates the lineage of a source of `tree`. Sinks find it until it is dropped.
    pub fn register(tree: &TreeIdentity) -> Arc<Self> {
        let lineage = Arc::new(Self { tree: tree.clone(), tables: Mutex::default(), keys: Mutex::default() });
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
        RUNNING.lock().iter().filter_map(Weak::upgrade).filter(is_relevant).collect()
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
    }

    /// Records that the last change to one key has passed `hops`, if the sample has room.
    pub fn record_key(&self, key: &[u8], hops: Vec<Hop>) {
        let mut keys = self.keys.lock();
        keys.take_if(|sample| sample.since.elapsed() >= MEMORY);
        if hops.is_empty() && keys.is_none() {
            return;
        }
        let sample =
            keys.get_or_insert_with(|| KeySample { since: Instant::now(), bytes: 0, hops: BTreeMap::new() });
        let size = |hops: &[Hop]| KEY_OVERHEAD + key.len() + size_of_val(hops);
        sample.bytes -= sample.hops.remove(key).map_or(0, |earlier| size(&earlier));
        if !hops.is_empty() && sample.bytes + size(&hops) <= SAMPLE_BYTES {
            sample.bytes += size(&hops);
            sample.hops.insert(key.to_vec(), hops);
        }
    }

    /// Adds the hops that a change to `key` may have passed.
    pub fn add_hops(&self, key: &[u8], hops: &mut BTreeSet<Hop>) {
        if let Some(sample) = &*self.keys.lock() {
            hops.extend(sample.hops.get(key).into_iter().flatten());
        }
        let tables = self.tables.lock();
        // No prefix of a source starts with another one.
        let nearest = tables.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        if let Some((_, known)) = nearest.filter(|(prefix, _)| key.starts_with(prefix)) {
            hops.extend(known.keys());
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::sink::MemFeed;
    use tidewire_core::tree::LogView as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_hop_applies_to_the_keys_of_its_table_until_other_changes_replace_it() {
        let tree = MemFeed::sample().identity();
        let hops = |key: &str| {
            let mut hops = BTreeSet::new();
            Lineage::of(&tree).iter().for_each(|lineage| lineage.add_hops(key.as_bytes(), &mut hops));
            Vec::from_iter(hops)
        };
        let lineage = Lineage::register(&tree);
        lineage.record(b"x/", &[1, 2]);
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
