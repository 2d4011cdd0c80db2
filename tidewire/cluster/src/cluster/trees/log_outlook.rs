//! [`LogOutlook`]: how much of a log could be trimmed, who holds the rest, and how an operator can release it.

use std::collections::BTreeMap;

use tidewire_core::cursors::{PEER, READER, SINK, SOURCE};
use tidewire_core::gc::{self, Holder};
use tidewire_core::id::TreeName;
use tidewire_core::tree::LogView;

use crate::cluster::site_tree::replicated::LogConsumers;

/// How much of a log could be trimmed now, and who holds the rest.
pub(super) struct LogOutlook {
    pub(super) log: LogConsumers,
    holder: Holder,
    pub(super) held_bytes: u64,
    /// The bytes that a pass frees with new snapshots, and those that it frees without.
    pub(super) freed_bytes: u64,
    pub(super) covered_bytes: u64,
}

/// A part of a log that an operator can release.
pub(super) struct KeptLog {
    tree: TreeName,
    bytes: u64,
    reason: String,
    /// The command that releases it, with the situation that calls for it.
    release: String,
}

impl LogOutlook {
    pub(super) fn of(log: LogConsumers) -> Self {
        let (tree, physical_bytes) = (&log.tree, log.tree.bounds().physical_bytes);
        let wanted = gc::wanted_retention(tree, log.registry.consumers(), log.bounds.age());
        let freed = |lsn| physical_bytes.saturating_sub(tree.bounds_after_trim(lsn).physical_bytes);
        let (freed_bytes, covered_bytes) = (freed(wanted.keep), freed(wanted.keep.min(tree.checkpoint())));
        let held_bytes = tree.bytes_after(wanted.keep);
        Self { holder: wanted.holder, held_bytes, freed_bytes, covered_bytes, log }
    }

    /// Returns the part that cannot be trimmed yet.
    pub(super) fn held(&self) -> Option<KeptLog> {
        let tree = self.log.tree.identity().tree.clone();
        let (reason, release) = match &self.holder {
            Holder::Consumer(consumer) => (format!("for {consumer}"), release_consumer(consumer, &tree)?),
            Holder::DeadLetters => (
                "for dead letters".to_owned(),
                format!("replay or drop those that `tidewire dead-letters list {tree}` shows"),
            ),
            Holder::Age => (
                "for as long as wal_retention allows".to_owned(),
                format!(
                    "see who is behind with `tidewire gc {tree} --dry-run`, and let them catch up or lower wal_retention"
                ),
            ),
            Holder::Nobody | Holder::Checkpoint => return None,
        };
        Some(KeptLog { tree, bytes: self.held_bytes, reason, release })
    }

    /// Returns the part that stays only because the tree's collector is off.
    pub(super) fn uncollected(&self) -> KeptLog {
        let tree = self.log.tree.identity().tree.clone();
        let (reason, release) = ("because gc_interval is 0s".to_owned(), format!("run `tidewire gc {tree}`"));
        KeptLog { tree, bytes: self.freed_bytes, reason, release }
    }
}

fn release_consumer(consumer: &str, tree: &TreeName) -> Option<String> {
    if let Some(sink) = consumer.strip_prefix(SINK) {
        return Some(format!(
            "let the sink catch up, or give it up with `tidewire sinks remove {sink} --tree {tree}`"
        ));
    }
    if consumer.starts_with(SOURCE) {
        return Some("let the source catch up, or remove it from the configuration".to_owned());
    }
    if let Some(reader) = consumer.strip_prefix(READER) {
        return Some(format!(
            "let the reader catch up, or give it up with `tidewire readers remove {reader} --tree {tree}`"
        ));
    }
    let site = consumer.strip_prefix(PEER).or_else(|| consumer.strip_prefix("site "))?;
    Some(format!("let {site} catch up, or run `tidewire peers retire {site}` if it is lost"))
}

/// Describes the reason for which the most is kept in all trees together, and how to release its largest log. Returns
/// `None` if that is less than `least` bytes.
pub(super) fn describe_largest(logs: impl Iterator<Item = KeptLog>, least: u64) -> Option<(String, String)> {
    let mut by_reason = BTreeMap::<String, Vec<KeptLog>>::new();
    for log in logs.filter(|log| log.bytes > 0) {
        by_reason.entry(log.reason.clone()).or_default().push(log);
    }
    let totals = by_reason.into_values().map(|logs| (logs.iter().map(|log| log.bytes).sum::<u64>(), logs));
    let (bytes, logs) = totals.filter(|(bytes, _)| *bytes >= least).max_by_key(|(bytes, _)| *bytes)?;
    let KeptLog { tree, reason, release, .. } = logs.iter().max_by_key(|log| log.bytes)?;
    let kept = match logs.len() {
        1 => format!("the log of tree {tree}"),
        count => format!("the logs of {count} trees"),
    };
    Some((format!("{} MiB of {kept} is kept {reason}", bytes >> 20), release.clone()))
}
