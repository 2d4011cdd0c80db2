//! [`Lineage`]: the published tables that a source's rows have passed through, for the sinks of its tree to pass on.
//!
//! Suppose that a sink writes table T, a source reads T into tree B, and a sink of B writes table U. The source records
//! T for the keys of that table, and the second sink names T in each transaction that has such a key. A source that reads
//! U records T and U, and so on. If the source of T ever finds T named, the rows have gone round in a circle.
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

/// The lineage of each running source.
static RUNNING: Mutex<Vec<Weak<Lineage>>> = Mutex::new(Vec::new());

/// Identifies a table as one source reads it.
pub(crate) type Hop = u64;

pub(crate) struct Lineage {
    tree: TreeIdentity,
    /// The hops for each table's prefix, with the time at which a change last came through them.
    tables: Mutex<BTreeMap<Vec<u8>, BTreeMap<Hop, Instant>>>,
}

impl Lineage {
    /// Creates the lineage of a source of `tree`. Sinks find it until it is dropped.
    pub(crate) fn register(tree: &TreeIdentity) -> Arc<Self> {
        let lineage = Arc::new(Self { tree: tree.clone(), tables: Mutex::default() });
        let mut running = RUNNING.lock();
        running.retain(|other| other.strong_count() > 0);
        running.push(Arc::downgrade(&lineage));
        lineage
    }

    /// Returns the lineages of those sources of `tree` that read what a sink has written.
    pub(crate) fn of(tree: &TreeIdentity) -> Vec<Arc<Self>> {
        let is_relevant = |lineage: &Arc<Self>| {
            lineage.tree.cluster == tree.cluster
                && lineage.tree.tree == tree.tree
                && !lineage.tables.lock().is_empty()
        };
        RUNNING.lock().iter().filter_map(Weak::upgrade).filter(is_relevant).collect()
    }

    /// Records that a change to the table with `prefix` has passed `hops`. They are empty unless a sink has made it.
    pub(crate) fn record(&self, prefix: &[u8], hops: &[Hop]) {
        let mut tables = self.tables.lock();
        if hops.is_empty() && !tables.contains_key(prefix) {
            return;
        }
        let (known, now) = (tables.entry(prefix.to_vec()).or_default(), Instant::now());
        known.extend(hops.iter().map(|hop| (*hop, now)));
        known.retain(|_, seen| now - *seen < MEMORY);
    }

    /// Adds the hops that a change to `key` may have passed.
    pub(crate) fn add_hops(&self, key: &[u8], hops: &mut BTreeSet<Hop>) {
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
