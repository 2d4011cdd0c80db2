//! Makes the changes of a repair durable, and then visible all at once.
//!
//! The steps are ordered so that a crash leaves the tree either unchanged or fully repaired:
//!
//! 1. Take the next seed number. Sinks and change readers then fetch the repaired entries, also after a restart.
//! 2. Write a snapshot of the repaired state. The repair has happened once this file exists.
//! 3. Name that snapshot in the seed record, so that the tree never falls back to an older one.
//! 4. Apply the changes in memory.
//!
//! The frontier and the watermarks do not change, because they already cover the repaired writes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::change::{EntryChange, EntryChanges};
use crate::error::Error;
use crate::id::{ClusterId, Version};
use crate::record::merged::is_merged_key;
use crate::tree::replication::verify::Comparisons;
use crate::tree::replication::verify::sums::Era;
use crate::tree::sagas::find_second_outcome;
use crate::tree::snapshot::{ChunkBuilder, cannot_write};
use crate::tree::store::{NewEntry, ReapGuard, State};
use crate::tree::write::applied_state::AppliedState;
use crate::tree::write::loss_notes::LossNotes;

/// How many times faster than a routine snapshot the snapshot of a repair is written. An operator is waiting for it.
const SPEEDUP: u64 = 4;

impl Comparisons<'_> {
    /// Applies the changes, and returns the keys that they changed. Runs to completion even if the future is dropped.
    pub(super) async fn commit_repair(
        self,
        changes: EntryChanges,
        era: Era,
        guard: ReapGuard,
        peer: ClusterId,
    ) -> Result<BTreeSet<Bytes>, Error> {
        let tree = self.tree.clone();
        let commit = async move {
            let changed = tree.comparisons().store_and_apply(Arc::new(changes), &era).await?;
            drop(guard);
            tree.0.gauges.repaired.inc_by(changed.len() as u64);
            for (_, version) in &changed {
                let origin = tree.origin_name(version.origin);
                tracing::info!(tree = %tree.0.identity.tree, %peer, origin, hlc = %version.hlc, "repaired a key");
            }
            // Remove the repaired writes from the list of dropped writes. After a failure, the collector does that.
            tree.letters().forget_outlived().await;
            tree.seeds().take_another_snapshot();
            Ok(changed.into_iter().map(|(key, _)| key).collect())
        };
        self.tasks.finish(format!("repair of {}", self.identity.tree), commit).await
    }

    async fn store_and_apply(
        self,
        changes: Arc<EntryChanges>,
        era: &Era,
    ) -> Result<Vec<(Bytes, Version)>, Error> {
        // This lock keeps out seeds, replays of dead letters and other repairs.
        let _one = self.tree.0.snapshots.writing.lock().await;
        self.check_era(era)?;
        self.tree.check_memory(changes.values().map(EntryChange::bytes).sum())?;
        if let Some(refusal) = self.tree.0.writer.closure_refusal() {
            return Err(refusal);
        }
        let mut missing = BTreeSet::new();
        for (key, change) in changes.iter() {
            missing.extend(self.applied.features().missing_for(key, change.value()));
        }
        for feature in missing {
            self.tree.upgrades().adopt_feature(feature).await?;
        }
        if changes.keys().any(|key| is_merged_key(key)) {
            // An increment must not continue a total of this site that is about to be corrected.
            self.tree.0.merging.instances.await_seed(self.tree.0.clock.last());
        }
        self.seeds.count_replay(true).await?;
        self.store_repaired_state(&changes).await?;
        let changed = Arc::new(Mutex::new(Vec::new()));
        let (tree, result) = (self.tree.clone(), changed.clone());
        self.tree
            .letters()
            .before_next_round(Box::new(move || {
                *result.lock() = tree.comparisons().apply_in_memory(&changes)
            }))
            .await;
        Ok(std::mem::take(&mut *changed.lock()))
    }

    /// Writes a snapshot that contains the changes, and retires the older snapshots.
    async fn store_repaired_state(self, changes: &Arc<EntryChanges>) -> Result<(), Error> {
        let (snapshots, changes) = (self.tree.0.snapshots.clone(), changes.clone());
        let number = snapshots.next_number();
        let (header, _reading) = self.tree.snapshot_header(number);
        let pace = self.limits.snapshot_bytes_per_second.saturating_mul(SPEEDUP);
        let tree = self.tree.clone();
        let read = move |applied: &AppliedState, chunk: &mut ChunkBuilder, after: Option<&[u8]>, most| {
            let (last, bytes) = read_repaired(applied, &changes, tree.loss_notes(), chunk, after, most);
            if last.is_none() {
                // The snapshot stores these notes. A restart examines only the writes after its end.
                tree.comparisons().find_replaced_items(&applied.read(), &changes);
            }
            (last, bytes)
        };
        if let Err(error) = self.tree.write_snapshot_with(&header, pace, Arc::new(read)).await {
            // The file may be complete, and a restart would then show a repair that has failed.
            let remove = move || snapshots.take_back(number).map_err(|error| cannot_write(&snapshots, error));
            if self.tasks.blocking(remove).await?? {
                self.tree.store_snapshots().await?;
            }
            return Err(error);
        }
        match self.seeds.require_snapshot(number).await {
            Ok(()) => self.tasks.blocking(move || snapshots.drop_below(number)).await,
            // The repair is durable without this step, so it has to become visible too.
            Err(error) => {
                tracing::warn!(
                    tree = %self.identity.tree,
                    %error,
                    "cannot retire the snapshots from before a repair; later snapshots will replace them"
                );
                Ok(())
            }
        }
    }

    /// Notes the items of key streams for which `changes` have a second value.
    ///
    /// A repair does not look for rival homes of consumers and Redis streams. Those checks rely on the order in which
    /// writes first arrive, so a former home's write that was merely damaged here would look like a rival's.
    fn find_replaced_items(self, state: &State, changes: &EntryChanges) {
        for (key, change) in changes {
            if let EntryChange::Plain(entry) = change
                && let Some(value) = entry.resident()
            {
                self.tree.0.streams.find_overwrite(state, key, value, entry.version, self.tree.loss_notes());
            }
        }
    }

    /// Applies the changes under one lock, and notifies everything that follows the tree. Returns the changed keys
    /// with their new versions.
    fn apply_in_memory(self, changes: &EntryChanges) -> Vec<(Bytes, Version)> {
        let mut changed = Vec::new();
        let stream_bytes = {
            let mut state = self.applied.decide();
            self.find_replaced_items(&state, changes);
            for (key, change) in changes {
                find_second_outcome(&state, key, change.value(), self.tree.loss_notes());
                let Some(entry) = change.resolve(key, &state) else { continue };
                state.overwrite(&NewEntry::new(
                    key,
                    entry.resident(),
                    entry.deadline_ms,
                    entry.version,
                    entry.lsn,
                ));
                changed.push((key.clone(), entry.version));
            }
            self.seeds.note_patched(changed.iter().map(|(key, _)| &key[..]));
            self.seeds.finish_repair();
            state.stream_bytes()
        };
        self.tree.0.streams.set_bytes(stream_bytes);
        self.tree.0.consumers.wake_all();
        self.tree.0.merging.watchers.wake_all();
        self.applied.moved.modify(|(_, count)| *count += 1);
        changed
    }
}

/// Adds about `most` bytes of entries after the key `after` to a chunk, as they are with the changes applied. Returns
/// the last key, or `None` at the end, and the number of bytes read.
fn read_repaired(
    applied: &AppliedState,
    changes: &EntryChanges,
    losses: &LossNotes,
    chunk: &mut ChunkBuilder,
    after: Option<&[u8]>,
    most: usize,
) -> (Option<Bytes>, u64) {
    applied.settle();
    let state = applied.read();
    let stored = state.export(after, most);
    let last = stored.last().map(|entry| entry.key.clone());
    // Lost keys have no entry. Each belongs to the piece whose range contains it, and the final, empty piece takes those
    // after the last entry.
    let range = (
        after.map_or(Bound::Unbounded, Bound::Excluded),
        last.as_deref().map_or(Bound::Unbounded, Bound::Included),
    );
    let repaired = changes.range::<[u8], _>(range).filter_map(|(key, change)| change.resolve(key, &state));
    let mut entries = BTreeMap::new();
    for entry in stored.into_iter().chain(repaired) {
        entries.insert(entry.key.clone(), entry);
    }
    // The snapshot stores these notes before it hides an outcome. A restart finds one that arrives later in the log.
    for (key, change) in changes.range::<[u8], _>(range) {
        find_second_outcome(&state, key, change.value(), losses);
    }
    drop(state);
    let before = chunk.bytes();
    entries.values().for_each(|entry| chunk.push_image(entry));
    (last, (chunk.bytes() - before) as u64)
}
