//! [`Ledger`]: what the clients were promised. [`Journal`]: what the operator did.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::{Bytes, ClusterId, StreamPosition, Tree, Version};
use tokio::time::Instant;

use super::batches::Pair;
use super::steps::Step;
use crate::merged::tally::Tally;

/// An acknowledged write of a key that is written only once.
pub(super) struct Write {
    pub(super) key: String,
    pub(super) version: Version,
    /// The sites that have shown the key.
    pub(super) seen: BTreeSet<ClusterId>,
    /// The sites that were counted as its replicas.
    pub(super) counted: BTreeSet<ClusterId>,
}

impl Write {
    /// Returns a write that the site of `tree` has just acknowledged.
    pub(super) fn acknowledged(tree: &Tree, key: String, version: Version) -> Self {
        Self {
            key,
            version,
            seen: BTreeSet::from([tree.identity().cluster.clone()]),
            counted: BTreeSet::new(),
        }
    }
}

/// An item of a stream.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) path: &'static str,
    pub(super) position: StreamPosition,
    pub(super) value: Bytes,
}

/// The answers that the clients have received.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) writes: Vec<Write>,
    /// The appends that were acknowledged in this round, each with the name of the home that answered, and with whether
    /// the site that was asked had the stream. A new site that lacks it creates another one at the same path.
    pub(super) answered: Vec<(Item, Option<String>, bool)>,
    /// The writes to the merged values of each round, by their prefix.
    pub(super) tallies: Vec<[Tally; 2]>,
    /// The keys that batches and sagas write in two trees. Their positions are part of the keys.
    pub(super) pairs: Vec<Pair>,
    /// The keys that deletes by condition have reported in this round, each with the site that deleted it.
    pub(super) deleted_jobs: Vec<(Bytes, usize)>,
    /// The number of keys and items that were handed out, which makes each of them unique.
    pub(super) issued: u64,
    /// Whether clients start new writes and appends.
    pub(super) is_open: bool,
}

#[derive(Default)]
struct Entries {
    lines: Vec<String>,
    succeeded: BTreeSet<Step>,
}

/// The steps of a run and their outcomes. Clones share their state.
#[derive(Clone)]
pub(super) struct Journal {
    began: Instant,
    entries: Arc<Mutex<Entries>>,
}

impl Journal {
    pub(super) fn new() -> Self {
        Self { began: Instant::now(), entries: Arc::default() }
    }

    pub(super) fn note(&self, text: &str) {
        self.entries.lock().lines.push(format!("{:7.2} {text}", self.began.elapsed().as_secs_f64()));
    }

    pub(super) fn succeed(&self, step: Step) {
        self.entries.lock().succeeded.insert(step);
    }

    pub(super) fn succeeded(&self) -> BTreeSet<Step> {
        self.entries.lock().succeeded.clone()
    }

    pub(super) fn text(&self) -> String {
        self.entries.lock().lines.join("\n")
    }
}
