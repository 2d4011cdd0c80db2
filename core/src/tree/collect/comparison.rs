//! Compares a copy with its original, and corrects the keys whose last write the position already covers.
//!
//! The position stores a checksum of everything that can change either tree without a write to copy: the seeds and repairs
//! of the original, and the batches of other owners. A comparison is due when that checksum changes. Expired values and the
//! keys of a range delete are found in the same way, by looking for copies without an original.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep, sleep_until};
use xxhash_rust::xxh3::xxh3_64;

use super::batch::{Draft, current_value};
use super::rows::PAGE_KEYS;
use super::{CopyActivity, TreeCopier, is_settled};
use crate::error::Error;
use crate::feed::KeyRange;
use crate::tree::streams::StreamCatalog;

/// The shortest pause between two searches for expired values.
const SEARCH_PAUSE: Duration = Duration::from_secs(1);
/// The pause is at least this many times as long as the search, so that a large tree does not keep a core busy.
const PAUSE_PER_SEARCH: u32 = 9;
/// The longest wait for a deadline, after which the wall clock is read again.
const LONGEST_WAIT: Duration = Duration::from_mins(1);

impl<'a> TreeCopier<'a> {
    fn circumstances(&self) -> u64 {
        let (tree, identity) = (&self.pair.tree, self.pair.tree.identity());
        let (seed, deletes) = (tree.0.seeds.joined().get(), self.terms.deletes.into());
        let facts = [self.terms.series, identity.incarnation.get(), identity.origin().get(), seed, deletes];
        let facts = facts.into_iter().chain([self.other_positions]).flat_map(u64::to_le_bytes);
        xxh3_64(&facts.collect::<Vec<u8>>()) | 1
    }

    /// Completes when it is this tree's turn to be compared, or to be searched for expired values. Cancel-safe.
    pub(super) async fn comparison_due(&self) -> Option<SemaphorePermit<'a>> {
        if self.position.compared == self.circumstances() {
            let Some(deadline) = self.position.deadline_ms.filter(|_| self.terms.deletes) else {
                return std::future::pending().await;
            };
            while let Some(left @ 1..) = deadline.checked_sub(self.now_ms()) {
                sleep(Duration::from_millis(left).min(LONGEST_WAIT)).await;
            }
            sleep_until(self.next_search).await;
        }
        // A site that is behind would take the newer copies for wrong.
        loop {
            let applied = self.pair.tree.0.applied.moved.follow();
            if self.pair.has_copied_writes() && is_settled(&self.pair.tree) {
                return self.terms.scans.acquire().await.ok();
            }
            applied.changed().await;
        }
    }

    /// Makes the corrections that are due.
    pub(super) async fn compare(&mut self) -> Result<(), Error> {
        let (circumstances, mut draft, mut bytes) = (self.circumstances(), Draft::default(), 0);
        self.terms.output.flush().await;
        let began = Instant::now();
        // The batches in between keep the old deadline, in case the comparison is interrupted.
        let mut deadline_ms = None;
        if self.position.compared != circumstances {
            self.show(CopyActivity::Comparing);
            // The copy is all that is left of such writes.
            if !self.pair.lacking_origins().is_empty() {
                self.position.kept_until = self.pair.target.0.clock.last().get();
            }
            self.adopt_streams().await?;
            deadline_ms = self.correct_values().await?;
        }
        let mut rest = self.terms.deletes.then(|| KeyRange::with_prefix(self.pair.prefix.clone()));
        while let Some(range) = rest.take() {
            let orphans = self.orphans_in(range, true);
            bytes += orphans.keys.iter().map(Bytes::len).sum::<usize>();
            orphans.keys.iter().for_each(|key| self.delete(&mut draft, key));
            (deadline_ms, rest) = (deadline_ms.into_iter().chain(orphans.deadline_ms).min(), orphans.rest);
            self.send_if_full(&mut draft, &mut bytes).await?;
            tokio::task::yield_now().await;
        }
        (self.position.compared, self.position.deadline_ms) = (circumstances, deadline_ms);
        self.next_search = Instant::now() + SEARCH_PAUSE.max(began.elapsed() * PAUSE_PER_SEARCH);
        self.send(draft, None).await
    }

    /// Makes this site the home of the tree's collected streams.
    async fn adopt_streams(&mut self) -> Result<(), Error> {
        let (pair, mut draft, mut bytes) = (self.pair, Draft::default(), 0);
        for path in StreamCatalog::of(&pair.target).paths(&pair.prefix, None) {
            let write = pair.target.stream(path).adopt_copy(pair.target.identity().cluster.as_str())?;
            bytes += write.as_ref().map_or(0, |write| write.bytes);
            draft.items.0.extend(write);
            self.send_if_full(&mut draft, &mut bytes).await?;
            tokio::task::consume_budget().await;
        }
        if draft.is_empty() { Ok(()) } else { self.send(draft, None).await }
    }

    /// Writes the covered values that the copy lacks. Returns the earliest deadline among all covered values.
    async fn correct_values(&mut self) -> Result<Option<u64>, Error> {
        let (pair, mut draft, mut bytes, mut earliest) = (self.pair, Draft::default(), 0, None);
        let mut rest = Some(KeyRange::default());
        while let Some(range) = rest.take() {
            pair.tree.0.applied.settle();
            let keys = pair.tree.0.applied.read().joined_keys(&range, PAGE_KEYS);
            for key in &keys {
                let found = {
                    let state = pair.tree.0.applied.read();
                    let is_covered = state.entries_of(key).iter().all(|entry| self.is_copied(entry.version));
                    is_covered.then(|| current_value(&state, key, self.now_ms())).flatten()
                };
                let Some((value, deadline_ms)) = found else { continue };
                earliest = earliest.into_iter().chain(deadline_ms).min();
                let value = value.fetch().await?;
                if !pair.target.has_value(&self.copied_key(key), Some(&value)) {
                    bytes += key.len() + value.len();
                    self.put(&mut draft, key, value, deadline_ms)?;
                    self.send_if_full(&mut draft, &mut bytes).await?;
                }
            }
            rest = keys.last().map(|last| range.after(last));
            tokio::task::yield_now().await;
        }
        if !draft.is_empty() {
            self.send(draft, None).await?;
        }
        Ok(earliest)
    }

    /// Adds deletes for the copies of the keys that a range delete has removed. Those beyond one batch are sent ahead.
    pub(super) async fn delete_range(
        &mut self,
        draft: &mut Draft,
        from: &[u8],
        end: &[u8],
    ) -> Result<(), Error> {
        self.terms.output.flush().await;
        let (mut rest, mut bytes) = (Some(KeyRange::between(self.copied_key(from), self.copied_key(end))), 0);
        while let Some(range) = rest.take() {
            let orphans = self.orphans_in(range, false);
            if !orphans.keys.is_empty() {
                self.send_if_full(draft, &mut bytes).await?;
            }
            bytes += orphans.keys.iter().map(Bytes::len).sum::<usize>();
            orphans.keys.iter().for_each(|key| self.delete(draft, key));
            rest = orphans.rest;
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    /// Examines one page of the copies in `range`. With `only_covered`, it skips keys with a write that is still to be copied.
    fn orphans_in(&self, range: KeyRange, only_covered: bool) -> Orphans {
        let (pair, now, mut copies) = (self.pair, self.now_ms(), Vec::new());
        pair.target.0.applied.settle();
        pair.target.0.applied.read().walk(
            |key| range.is_above(key),
            |entry| {
                let is_inside = range.contains(entry.key());
                copies.extend(
                    is_inside.then(|| (Bytes::copy_from_slice(entry.key()), entry.is_live(), entry.version)),
                );
                is_inside && copies.len() < PAGE_KEYS
            },
        );
        let rest = copies.last().filter(|_| copies.len() == PAGE_KEYS).map(|(last, ..)| range.after(last));
        // A former owner's late batch can bring a copy before its original. It also makes another comparison due.
        let is_behind = !pair.has_copied_writes();
        let (state, mut orphans) =
            (pair.tree.0.applied.read(), Orphans { keys: Vec::new(), deadline_ms: None, rest });
        for (copy, _, version) in copies.into_iter().filter(|(_, is_live, _)| *is_live) {
            let key = copy.slice(pair.prefix.len()..);
            let entries = state.entries_of(&key);
            if only_covered && !entries.iter().all(|entry| self.is_copied(entry.version)) {
                continue;
            }
            match current_value(&state, &key, now) {
                Some((_, deadline_ms)) => {
                    orphans.deadline_ms = orphans.deadline_ms.into_iter().chain(deadline_ms).min()
                }
                None if entries.is_empty()
                    && (is_behind || version.hlc.get() <= self.position.kept_until) => {}
                None => orphans.keys.push(key),
            }
        }
        orphans
    }
}

/// The result for one page of copies.
struct Orphans {
    /// The keys of the original that no longer have a value.
    keys: Vec<Bytes>,
    /// The earliest deadline of the others.
    deadline_ms: Option<u64>,
    /// The copies after the page.
    rest: Option<KeyRange>,
}
