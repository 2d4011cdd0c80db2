//! [`Cluster::trace`]: finds out where the last write of a key is, from what this site already knows.

use tidewire_applier::QueuedWrite;
use tidewire_core::cursors::ReaderInfo;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::record::Kind;
use tidewire_core::tree::{LastWrite, Tree, ValueType, visible_kind};

use crate::cluster::Cluster;
use crate::cluster::consumers::trace_consumers;
use crate::record_text::{dot_text, op_name, version_text};
use crate::trace::{DeliveryState, DeliveryTrace, KeyState, KeyTrace, TracedWrite, WaitingWrite};

/// The maximum number of waiting writes in a trace.
const MAX_WAITING: usize = 100;

impl Cluster {
    /// Returns the last write or delete of a key, which sites, sinks and named readers have it, and the newer writes
    /// that wait on this site.
    ///
    /// No peer is contacted, so this also works while peers are unreachable. A key without a known write is not an
    /// error.
    ///
    /// # Errors
    /// Returns `NotFound` if the tree is not open, and `Invalid` or `TooLarge` for an invalid key. Also fails if the log or the
    /// dead letters of a sink cannot be read.
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::trace::{KeyState, SiteTraceState};
    /// use tidewire::{Cluster, ClusterConfig};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let dir = tempfile::tempdir()?;
    /// # let mut config = ClusterConfig::new("eu-west", dir.path());
    /// # config.listen.replication = "127.0.0.1:0".parse()?;
    /// let cluster = Cluster::open(config).await?;
    /// cluster.tree("orders").await?.put("order-17", "paid").await?;
    ///
    /// let trace = cluster.trace("orders", "order-17").await?;
    /// assert_eq!(trace.state, KeyState::Live);
    /// assert!(trace.sites.iter().all(|site| site.state == SiteTraceState::Has));
    /// # cluster.shutdown().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn trace(&self, tree: &str, key: impl AsRef<[u8]>) -> Result<KeyTrace, Error> {
        let key = key.as_ref();
        Tree::check_key(key)?;
        let not_open =
            || Error::new(ErrorKind::NotFound, format!("no tree {tree:?} is open on {}", self.id()));
        let tree = self.find_tree(tree).ok_or_else(not_open)?;
        // Look at the queues first. A write that leaves them in the meantime then shows as the last write.
        let (mut waiting, searched_queues) = self.waiting_writes(&tree, key).await;
        let is_held = tree.interest().contains(key);
        let write = tree.tracer().last_write(key).await?.filter(|_| is_held);
        let (item_key, item_write) =
            tree.tracer().last_item_write(key).await?.filter(|_| write.is_none()).unzip();
        let write = write.or(item_write);
        waiting.retain(|(version, _)| {
            write.as_ref().is_none_or(|last| last.is_merged || last.version < *version)
        });
        waiting.sort_by_key(|(version, _)| *version);
        let excess = waiting.len().saturating_sub(MAX_WAITING);
        let mut trace = KeyTrace {
            site: self.id().to_string(),
            tree: tree.identity().tree.to_string(),
            state: if is_held { state_of(write.as_ref()) } else { KeyState::NotHeld },
            write: write.as_ref().map(|write| traced_write(&tree, write)),
            sites: Vec::new(),
            sinks: Vec::new(),
            readers: Vec::new(),
            consumers: trace_consumers(&tree, key),
            waiting: waiting.into_iter().skip(excess).map(|(_, write)| write).collect(),
            waiting_complete: searched_queues && excess == 0,
        };
        if let Some(write) = &write {
            trace.sites = self.0.links.trace_sites(&tree, item_key.as_deref().unwrap_or(key), write.version);
            trace.sinks = self.0.sinks.trace_sinks(&tree, (key, item_key.is_some()), write).await?;
        }
        if let Some(write) = write.as_ref().filter(|_| item_key.is_none()) {
            trace.readers =
                tree.named_readers().iter().map(|reader| trace_reader(&tree, reader, key, write)).collect();
        }
        Ok(trace)
    }

    /// Returns the writes of a key in the receive queues and among the dead letters, and whether the queues could be
    /// searched.
    async fn waiting_writes(&self, tree: &Tree, key: &[u8]) -> (Vec<(Version, WaitingWrite)>, bool) {
        let applier = self.0.trees.applier(&tree.identity().tree);
        let queued = match applier {
            Some(applier) => applier.queued_writes(key).await,
            None => Some(Vec::new()),
        };
        let (searched_queues, now) = (queued.is_some(), self.0.context.clock.wall_millis());
        let mut waiting: Vec<_> =
            queued.iter().flatten().map(|write| (write.version, queued_write(tree, write, now))).collect();
        for letter in tree.dead_letters() {
            for record in letter.parsed().filter(|record| record.affects(key)) {
                let version = Version { hlc: record.hlc, origin: letter.origin };
                let write = WaitingWrite {
                    op: op_name(visible_kind(&record)),
                    version: version_text(tree, version),
                    since_ms: letter.first_seen_ms,
                    waits_for: None,
                    dead_letter: Some(dot_text(tree, letter.dot())),
                    reason: letter.reason.clone(),
                };
                waiting.push((version, write));
            }
        }
        (waiting, searched_queues)
    }
}

fn state_of(write: Option<&LastWrite>) -> KeyState {
    match write.map(|write| (write.kind, write.is_expired)) {
        Some((Kind::Set, false)) => KeyState::Live,
        Some((Kind::Set, true)) => KeyState::Expired,
        Some((Kind::Delete, _)) => KeyState::Deleted,
        Some((Kind::DeleteRange, _)) => KeyState::RangeDeleted,
        Some((Kind::Mark, _)) | None => KeyState::Unknown,
    }
}

fn traced_write(tree: &Tree, write: &LastWrite) -> TracedWrite {
    TracedWrite {
        op: op_name(write.kind),
        version: version_text(tree, write.version),
        origin: tree.origin_name(write.version.origin),
        hlc_ms: write.version.hlc.millis(),
        dot: write.dot.map(|dot| dot_text(tree, dot)),
        seeded: write.lsn.is_none(),
        value_type: write.value_type.filter(|of| *of != ValueType::Plain).map(|of| of.name().to_owned()),
        value_bytes: write.value_bytes.map(|bytes| bytes as u64),
        deadline_ms: write.deadline_ms.map(|deadline| deadline.to_string()),
    }
}

fn queued_write(tree: &Tree, write: &QueuedWrite, now_ms: u64) -> WaitingWrite {
    let waits_for = write.waits_for.map(|(origin, _)| tree.origin_name(origin));
    WaitingWrite {
        op: op_name(write.kind),
        version: version_text(tree, write.version),
        since_ms: now_ms.saturating_sub(u64::try_from(write.waited.as_millis()).unwrap_or(u64::MAX)),
        reason: match &waits_for {
            Some(site) => format!("it depends on writes from {site} that have not arrived"),
            None => "this site's log has not accepted it yet".to_owned(),
        },
        waits_for,
        dead_letter: None,
    }
}

fn trace_reader(tree: &Tree, reader: &ReaderInfo, key: &[u8], write: &LastWrite) -> DeliveryTrace {
    let (state, reason) = if tree.tracer().reader_has_passed(&reader.name, key, write) {
        (DeliveryState::Passed, None)
    } else if reader.is_over {
        (DeliveryState::Pending, Some("the reader has expired and must start over".to_owned()))
    } else {
        let idle = || format!("the reader has been disconnected for {} s", reader.silent.as_secs());
        (DeliveryState::Pending, (reader.open == 0).then(idle))
    };
    DeliveryTrace { name: reader.name.to_string(), state, reason, owner: None }
}
