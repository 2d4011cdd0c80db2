//! Copies snapshot rows, when the log lacks writes that have not been copied.
//!
//! The rows go in the order of their versions, and those of one version form one batch. They thus look like a log without
//! the overwritten values, and the position advances in the same way. Deletes are left to the comparison that follows.

use std::collections::BinaryHeap;

use bytes::Bytes;

use super::batch::{Draft, current_value};
use super::{CopyActivity, TreeCopier};
use crate::error::Error;
use crate::feed::KeyRange;
use crate::id::{Lsn, Version};
use crate::tree::formats::stream_keys::{of_prefix, parse_item};
use crate::tree::store::State;

/// The number of keys that are examined under one lock.
pub(super) const PAGE_KEYS: usize = if cfg!(test) { 3 } else { 1_024 };
/// The memory for the keys that one scan sorts. A larger tree takes several scans.
const SORTED_BYTES: usize = if cfg!(test) { 512 } else { 32 << 20 };
/// The memory of a sorted key in addition to its bytes.
const KEY_OVERHEAD: usize = 64;

/// The rows of the lowest versions. It has all rows of each version that it has.
#[derive(Default)]
struct OldestRows {
    rows: BinaryHeap<(Version, Bytes)>,
    bytes: usize,
    /// The lowest version that was left out.
    limit: Option<Version>,
    lowest: Option<Version>,
}

impl OldestRows {
    fn offer(&mut self, version: Version, key: &[u8]) {
        if self.limit.is_some_and(|limit| limit <= version) {
            return;
        }
        self.lowest = Some(self.lowest.map_or(version, |lowest| lowest.min(version)));
        self.bytes += key.len() + KEY_OVERHEAD;
        self.rows.push((version, Bytes::copy_from_slice(key)));
        while let Some(&(highest, _)) = self.rows.peek()
            && (self.bytes > SORTED_BYTES && Some(highest) != self.lowest || Some(highest) == self.limit)
        {
            self.limit = Some(highest);
            self.bytes -= self.rows.pop().map_or(0, |(_, key)| key.len() + KEY_OVERHEAD);
        }
    }
}

/// Returns the version of a key or an item, unless it was written at or after `end`.
fn version_before(state: &State, key: &[u8], end: Lsn) -> Option<Version> {
    let entries = state.entries_of(key);
    entries.iter().map(|entry| entry.version).max().filter(|_| entries.iter().all(|entry| entry.lsn < end))
}

impl TreeCopier<'_> {
    /// Copies the rows that are not covered, and passes the log's present end. Returns early if a seed arrives.
    pub(super) async fn copy_rows(&mut self) -> Result<(), Error> {
        let (tree, terms) = (&self.pair.tree, self.terms);
        self.show(CopyActivity::Copying);
        let _turn = terms.scans.acquire().await;
        let seeds = tree.0.seeds.epoch();
        let is_intact = || !tree.0.seeds.is_joining() && tree.0.seeds.epoch() == seeds;
        let (end, watermarks) = {
            let state = tree.0.applied.read();
            // The rows of a seed count as being at the first position.
            (state.next_lsn().max(Lsn::ZERO.next()), state.progress().watermarks.clone())
        };
        self.position.compared = 0;
        loop {
            let OldestRows { rows, limit, .. } = self.oldest_rows(end).await;
            for rows in rows.into_sorted_vec().chunk_by(|left, right| left.0 == right.0) {
                if !is_intact() {
                    return Ok(());
                }
                self.copy_write(rows, end).await?;
            }
            if limit.is_none() {
                break;
            }
        }
        if !is_intact() {
            return Ok(());
        }
        for (origin, marks) in watermarks.iter() {
            for (partition, mark) in marks.iter() {
                self.position.pass(Version { hlc: mark.hlc, origin }, marks.incarnation());
                self.position.pass_offsets(origin, marks.incarnation(), partition, mark.next);
            }
        }
        self.send(Draft::default(), None).await
    }

    async fn oldest_rows(&self, end: Lsn) -> OldestRows {
        let (applied, mut rows, now) = (&self.pair.tree.0.applied, OldestRows::default(), self.now_ms());
        let mut range = Some(KeyRange::default());
        while let Some(rest) = range.take() {
            applied.settle();
            {
                let state = applied.read();
                let keys = state.joined_keys(&rest, PAGE_KEYS);
                for key in &keys {
                    let version = version_before(&state, key, end).filter(|it| !self.is_copied(*it));
                    if let Some(version) = version.filter(|_| current_value(&state, key, now).is_some()) {
                        rows.offer(version, key);
                    }
                }
                range = keys.last().map(|last| rest.after(last));
            }
            tokio::task::yield_now().await;
        }
        let streams = of_prefix("");
        let mut after = Some(streams.clone());
        while let Some(from) = after.take() {
            let mut examined = 0;
            applied.read().walk(
                |key| key <= &from[..],
                |entry| {
                    let is_due = entry.is_live() && entry.lsn < end && parse_item(entry.key()).is_some();
                    if is_due && !self.is_copied(entry.version) {
                        rows.offer(entry.version, entry.key());
                    }
                    examined += 1;
                    let is_inside = entry.key().starts_with(&streams);
                    after = (is_inside && examined == PAGE_KEYS).then(|| entry.key().to_vec());
                    is_inside && after.is_none()
                },
            );
            tokio::task::yield_now().await;
        }
        rows
    }

    /// Copies the rows of one version. The log has the newer write of a key that has changed in the meantime.
    async fn copy_write(&mut self, rows: &[(Version, Bytes)], end: Lsn) -> Result<(), Error> {
        let (write, mut draft, mut bytes) = (rows[0].0, Draft::default(), 0);
        for (_, key) in rows {
            let found = {
                let state = self.pair.tree.0.applied.read();
                let is_unchanged = version_before(&state, key, end) == Some(write);
                is_unchanged.then(|| current_value(&state, key, self.now_ms())).flatten()
            };
            let Some((value, deadline_ms)) = found else { continue };
            bytes += value.len();
            self.check_size(bytes, rows.len())?;
            let value = value.fetch().await?;
            if parse_item(key).is_some() {
                self.append(&mut draft, write, key, &value)?;
            } else {
                self.put(&mut draft, key, value, deadline_ms)?;
            }
        }
        self.position.pass(write, self.log_of(write.origin));
        if draft.is_empty() { Ok(()) } else { self.send(draft, Some(write)).await }
    }
}
