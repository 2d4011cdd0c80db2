//! Garbage collection of logs: finds the consumers of each log and runs collection passes.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::cursors::consumer_of_reader;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::{self, GcReport, Holder, PassOptions};
use tidewire_core::id::Lsn;
use tidewire_core::tree::{LogView, Tree};

use super::disk_space::Volume;
use crate::cluster::context::SiteContext;
use crate::cluster::log_maintenance::of_consumers;
use crate::cluster::site_tree::TreeTable;
use crate::status::{PinnedBy, ReaderStatus};

/// How often the trees with deleted or expired keys are collected while memory is full.
const FULL_MEMORY_INTERVAL: Duration = Duration::from_secs(10);

/// The part of a site that collects its logs, and reports the readers and limits that hold them.
pub(crate) struct LogRetention {
    pub(super) context: Arc<SiteContext>,
    pub(super) trees: Arc<TreeTable>,
    pub(super) volumes: Mutex<Vec<Volume>>,
}

impl LogRetention {
    pub(in crate::cluster) fn new(context: &Arc<SiteContext>, trees: &Arc<TreeTable>) -> Self {
        Self { context: context.clone(), trees: trees.clone(), volumes: Mutex::default() }
    }

    /// Starts the task that asks for passes while memory is nearly full. The collector of a quiet tree may otherwise sleep for
    /// an hour, and its tombstones stay in memory until then.
    pub(in crate::cluster) fn collect_while_memory_is_full(self: &Arc<Self>) {
        let (weak, mut rounds) =
            (Arc::downgrade(self), self.context.tasks.background_loop(FULL_MEMORY_INTERVAL));
        self.context.tasks.spawn_until_stopped("collect while memory is full", async move {
            while let Some(retention) = rounds.next_round_with(&weak).await {
                let memory = &retention.context.limits.memory;
                if memory.refuses(0).is_none() && !memory.is_nearly_full() {
                    continue;
                }
                for site_tree in retention.trees.open() {
                    let Some(enrolled) = site_tree.replication.get() else { continue };
                    let tree = &enrolled.tree;
                    // The size does not count expired counters and collections.
                    let may_clean_up = !tree.silent_sites().is_empty() && tree.has_merge_feature();
                    if may_clean_up || tree.size().graves.total() > 0 {
                        // A collector runs a pass whenever its bounds are set.
                        enrolled.bounds.modify(|_| ());
                    }
                }
            }
        });
    }

    #[inline(never)]
    pub(in crate::cluster) fn gc<'a>(
        &'a self,
        tree: &'a str,
        dry_run: bool,
    ) -> BoxFuture<'a, Result<GcReport, Error>> {
        Box::pin(async move {
            let consumers = self.trees.consumers_of(tree).ok_or_else(|| {
                Error::new(ErrorKind::NotFound, format!("no tree {tree:?} is open on {}", self.context.id()))
            })?;
            let _turn = consumers.collecting.lock().await;
            let options = PassOptions { dry_run, may_snapshot: true, wal_retention: consumers.bounds.age() };
            let mut report = gc::collect(&consumers.tree, &consumers.registry, options).await?;
            report.inputs.wal_max_bytes = Some(consumers.bounds.wal_max_bytes).filter(|bytes| *bytes > 0);
            report.inputs.is_collector_off = self.is_collector_off(&consumers.tree);
            Ok(report)
        })
    }

    /// The named readers of a tree.
    pub(in crate::cluster) fn reader_statuses(&self, tree: &Tree) -> Vec<ReaderStatus> {
        let readers = tree.named_readers();
        if readers.is_empty() {
            return Vec::new();
        }
        let (name, bounds) = (&tree.identity().tree, tree.bounds());
        let known = self.trees.cursors(name).map(|cursors| cursors.consumers()).unwrap_or_default();
        let held = of_consumers(tree, known).standings;
        let statuses = readers.into_iter().map(|reader| {
            let consumer = consumer_of_reader(&reader.name);
            let claim = held.iter().find(|standing| standing.consumer == consumer);
            let from = claim.and_then(|standing| standing.claim.lowest(&bounds));
            let written_ms = from.and_then(|from| tree.written_ms(from));
            let state = match (reader.is_over, reader.open) {
                (true, _) => "fell_off",
                (false, 0) => "silent",
                (false, _) => "reading",
            };
            ReaderStatus {
                name: reader.name.to_string(),
                tree: name.to_string(),
                state: state.to_owned(),
                ttl_seconds: reader.ttl.as_secs(),
                silent_seconds: reader.silent.as_secs(),
                held_entries: from.map_or(0, |from| bounds.next.since(from)),
                held_bytes: from.map_or(0, |from| tree.bytes_after(from)),
                held_seconds: written_ms
                    .map_or(0, |ms| self.context.clock.wall_millis().saturating_sub(ms) / 1_000),
            }
        });
        statuses.collect()
    }

    /// Returns the consumer that retains the most of a tree's log.
    pub(in crate::cluster) fn pinned_by(&self, tree: &Tree) -> Option<PinnedBy> {
        let consumers = self.trees.consumers_of(tree.identity().tree.as_str())?;
        let mut retention = of_consumers(tree, consumers.registry.consumers());
        retention.keep_unstable(tree, Lsn::ZERO);
        let Holder::Consumer(consumer) = retention.holder else { return None };
        let bytes = tree.bytes_after(retention.keep);
        (bytes > 0).then(|| PinnedBy { consumer, bytes, since: retention.keep.to_string() })
    }
}
