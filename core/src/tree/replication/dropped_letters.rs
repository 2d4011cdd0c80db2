//! Drops dead letters, and maintains the list of dropped writes.
//!
//! A dropped write counts as seen on this site although the state lacks it. The list is made durable first, and is sent
//! with every seed from this site. A write can leave the list once its key has a newer write, because a seed then
//! contains the newer one. It must leave the list before a newer tombstone is removed, because nothing records the
//! delete after that.
//!
//! A second list has the keys that outlive a dropped delete. A sink that is added later resends them after a takeover.
//!
//! Health reports both lists, and a third with the stale writes, which seeds treat as deleted. Accepting the loss only
//! copies their entries to a fourth, because seeds and sinks still need them.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::contribution_pairs::{has_newer_value, pairs};
use super::dead_letters::{Letters, check_letter};
use crate::contract::stream_keys::is_stream_key;
use crate::dead_letters::{Dropped, DroppedWrites, Fate, Letter, TreeLetters};
use crate::error::Error;
use crate::id::{Dot, Hlc, Version};
use crate::record::merged::{HiddenKey, Part, contributions, is_merged_key};
use crate::record::{Interest, Kind};
use crate::tree::handle::Tree;
use crate::tree::store::State;

/// The most keys that are listed for a range delete. A sink could not store more.
const MAX_RANGE_KEYS: usize = 1_000;

/// Returns the keys that a dead letter would have removed, each with the version of its delete.
fn surviving_keys(state: &State, letter: &Letter) -> DroppedWrites {
    let mut keys = DroppedWrites::default();
    for record in letter.parsed() {
        let version = Version { hlc: record.hlc, origin: letter.origin };
        if is_merged_key(record.key) {
            let stored = state.find(record.key).and_then(|entry| entry.resident()).unwrap_or_default();
            let mut both = pairs(stored, record.value).filter_map(|(old, new)| old.zip(new));
            if both.any(|(old, new)| old.is_live() && new.removal.is_some() && old.removal != new.removal) {
                keys.insert(version, record.key);
            }
        } else if let Some(end) = record.end_key.filter(|_| !is_stream_key(record.key)) {
            state.walk(
                |key| key < record.key,
                |entry| {
                    let is_inside = entry.key() < end;
                    let is_internal = is_stream_key(entry.key()) || is_merged_key(entry.key());
                    if is_inside && !is_internal && entry.is_live() && entry.version < version {
                        keys.insert(version, entry.key());
                    }
                    is_inside && keys.len() <= MAX_RANGE_KEYS
                },
            );
            if keys.len() > MAX_RANGE_KEYS {
                keys.insert_span(letter.origin, record.hlc, record.hlc);
            }
        } else if record.kind == Kind::Delete && still_survives(state, Dropped::Write(version, record.key)) {
            keys.insert(version, record.key);
        }
    }
    keys
}

/// Returns whether the state may still have what a dropped delete would have removed.
pub(super) fn still_survives(state: &State, delete: Dropped<'_>) -> bool {
    let Dropped::Write(version, key) = delete else { return true };
    state.find(key).is_some_and(|entry| entry.is_live() && (is_merged_key(key) || entry.version < version))
}

impl State {
    /// Returns whether the state contains this write to `key` or a newer one.
    pub(in crate::tree) fn has_since(&self, key: &[u8], version: Version) -> bool {
        self.find(key).is_some_and(|entry| entry.version >= version)
            || self.range_tombstones().covering(key).is_some_and(|cut| cut.version > version)
    }

    /// Returns whether a hidden entry is known to contain this write or a newer one of the same contribution.
    ///
    /// The list of dropped writes does not name the contribution. That is unambiguous only in sets, lists and Redis
    /// streams, where a site has one per element. Elsewhere, a later write may belong to another total.
    fn has_contribution_since(&self, key: &[u8], version: Version) -> bool {
        let has_one = HiddenKey::parse(key)
            .is_some_and(|hidden| matches!(hidden.part, Part::Set | Part::List | Part::Stream));
        let stored = self.find(key).and_then(|entry| entry.resident()).unwrap_or_default();
        contributions(stored).any(|known| {
            known.site == version.origin && (known.hlc == version.hlc || has_one && known.hlc > version.hlc)
        })
    }

    /// Returns whether the state has nothing that supersedes a dropped write.
    pub(super) fn lacks(&self, dropped: Dropped<'_>) -> bool {
        match dropped {
            Dropped::Write(version, key) if is_merged_key(key) => !self.has_contribution_since(key, version),
            Dropped::Write(version, key) => !self.has_since(key, version),
            Dropped::Until(_) => true,
        }
    }
}

impl Tree {
    /// Discards a dead letter. Its records are never applied on this site, but count as seen.
    ///
    /// Seeds from this site do not delete the affected keys on other sites. A sink that another site has owned resends
    /// those keys when this site delivers.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no dead letter with this ID. Also fails if the outcome cannot be stored.
    pub async fn drop_letter(&self, dot: Dot) -> Result<(), Error> {
        self.letters().drop_letter_boxed(dot, false).await
    }
}

impl<'a> Letters<'a> {
    /// Drops a stale dead letter whose values a comparison has shown to be obsolete, so that health omits them.
    ///
    /// # Errors
    /// Fails like [`drop_letter`](Tree::drop_letter).
    pub async fn drop_compared_letter(self, dot: Dot) -> Result<(), Error> {
        self.drop_letter_boxed(dot, true).await
    }

    #[inline(never)]
    fn drop_letter_boxed(self, dot: Dot, is_compared: bool) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let letters = self.store()?;
            let _one = letters.turn.lock().await;
            let letter = self.waiting_letter(letters, dot)?;
            self.tree.tell_sinks_of_drop(&letter).await?;
            let (given_up, stale) = self.given_up_with(&letter).await;
            // An accepted span must not hide a write that is dropped later.
            let may_hide = |entry: Dropped<'_>| matches!(entry, Dropped::Until(last) if last.origin == letter.origin && last.hlc >= letter.hlc);
            letters.accepted_drops().change(|list| list.retain(|entry| !may_hide(entry))).await?;
            letters.dropped_stale().change(|list| list.join(&stale, |_| !is_compared)).await?;
            letters.dropped().change(|list| list.join(&given_up, |_| true)).await?;
            let note_deletes = |list: &mut DroppedWrites| {
                let state = self.applied.read();
                list.retain(|delete| still_survives(&state, delete));
                if check_letter(&letter, usize::MAX, self.identity.partitions).is_ok() {
                    list.join(&surviving_keys(&state, &letter), |_| true);
                }
            };
            letters.dropped_deletes().change(note_deletes).await?;
            let end = self.applied.shown().next_lsn;
            letters.settle(dot, Fate::Dropped(end)).await?;
            self.applied.write().set_parked(letters.parked());
            self.applied.moved.modify(|(_, count)| *count += 1);
            tracing::info!(
                tree = %self.identity.tree,
                origin = %letter.origin,
                partition = %dot.partition,
                offset = %dot.offset,
                "a dead letter was dropped; its record will never be applied on this site"
            );
            self.log_incomplete_batches(&letter);
            Ok(())
        })
    }

    /// Returns the writes that the state will lack once a dead letter is dropped. Stale writes come second: tombstones
    /// of their age have been removed, so their keys count as deleted.
    async fn given_up_with(self, letter: &Letter) -> (DroppedWrites, DroppedWrites) {
        let (mut given_up, mut stale_writes) = (DroppedWrites::default(), DroppedWrites::default());
        if check_letter(letter, usize::MAX, self.identity.partitions).is_err() {
            given_up.insert_span(letter.origin, letter.hlc, self.last_beside(letter).await);
            return (given_up, stale_writes);
        }
        let state = self.applied.read();
        for record in letter.parsed() {
            let version = Version { hlc: record.hlc, origin: letter.origin };
            let stale = record.hlc <= state.progress().reaped;
            let is_lacking = if is_merged_key(record.key) {
                let stored = state.find(record.key).and_then(|entry| entry.resident()).unwrap_or_default();
                has_newer_value(stored, record.value)
            } else {
                !state.has_since(record.key, version)
            };
            if record.kind == Kind::Set && is_lacking {
                let list = if stale { &mut stale_writes } else { &mut given_up };
                list.insert(version, record.key);
            }
        }
        (given_up, stale_writes)
    }

    /// Returns the dropped writes and deletes whose effect the state may still lack.
    fn unrepaired_drops(self, letters: &TreeLetters) -> DroppedWrites {
        let (mut list, deletes) = (letters.dropped().get(), letters.dropped_deletes().get());
        list.join(&letters.dropped_stale().get(), |_| true);
        if list.is_empty() && deletes.is_empty() {
            return list;
        }
        let interest = self.tree.interest();
        let state = self.applied.read();
        list.retain(|entry| state.lacks(entry));
        list.join(&deletes, |delete| still_survives(&state, delete));
        list.retain(|entry| match entry {
            Dropped::Write(_, key) => interest.contains(key),
            // An open span comes from a widened interest, and not from a dead letter.
            Dropped::Until(last) => last.hlc != Hlc::MAX,
        });
        list
    }

    /// Returns the dropped writes and deletes that were neither repaired, superseded nor accepted as lost.
    pub fn unaccepted_drops(self) -> DroppedWrites {
        let Some(letters) = &self.tree.0.letters else { return DroppedWrites::default() };
        let (mut list, accepted) = (self.unrepaired_drops(letters), letters.accepted_drops().get());
        list.retain(|entry| !accepted.lists(entry));
        list
    }

    /// Durably accepts the loss of the [`unaccepted_drops`](Self::unaccepted_drops) that an operator has seen.
    ///
    /// # Errors
    /// Fails if the decision cannot be stored.
    pub async fn accept_drops(self, seen: &DroppedWrites) -> Result<(), Error> {
        let Some(letters) = &self.tree.0.letters else { return Ok(()) };
        let extend = |accepted: &mut DroppedWrites| {
            let mut list = self.unrepaired_drops(letters);
            list.retain(|entry| accepted.lists(entry) || seen.lists(entry));
            *accepted = list;
        };
        letters.accepted_drops().change(extend).await?;
        Ok(())
    }

    /// Returns the HLC of the last record in a dead letter's block. The log retains the block while the dead letter
    /// exists.
    async fn last_beside(self, letter: &Letter) -> Hlc {
        let dot = letter.dot();
        let (mut at, end) = (letter.lsn, self.applied.shown().next_lsn);
        while at < end {
            let Ok(groups) = self.applied.log.read(at, self.limits.read_bytes).await else { break };
            let blocks = groups.iter().flat_map(|group| group.blocks()).map(|framed| &framed.block);
            let mut of_origin = blocks.filter(|block| block.origin() == dot.origin);
            let holds = of_origin.find(|block| {
                block.run(dot.partition).is_some_and(|run| run.first <= dot.offset && dot.offset < run.end())
            });
            if let Some(block) = holds {
                return block.last_hlc();
            }
            let Some(last) = groups.last() else { break };
            at = last.next_lsn();
        }
        // The block was not appended before a crash, or the log is unreadable. Use the highest HLC seen so far.
        self.tree.0.clock.last()
    }

    /// Returns the dropped writes for a seed of `interest`. Call it under the lock that reads the seed's progress.
    pub(super) fn dropped_for(self, state: &State, interest: &Interest) -> DroppedWrites {
        let mut list =
            self.tree.0.letters.as_ref().map(|letters| letters.dropped().get()).unwrap_or_default();
        list.retain(|dropped| {
            let held = !matches!(dropped, Dropped::Write(_, key) if !interest.contains(key));
            held && state.lacks(dropped)
        });
        self.tree.seeds().close_spans(&mut list, state.progress(), interest);
        list
    }

    /// Returns the versions of the dropped writes to each hidden key.
    pub(in crate::tree) fn dropped_contributions(self) -> BTreeMap<Bytes, Vec<Version>> {
        let list = self.tree.0.letters.as_ref().map(|letters| letters.dropped().get()).unwrap_or_default();
        let mut by_key = BTreeMap::<Bytes, Vec<Version>>::new();
        for (version, key) in list.writes().filter(|(_, key)| is_merged_key(key)) {
            by_key.entry(key.clone()).or_default().push(*version);
        }
        by_key
    }

    /// Removes superseded writes from the list of dropped writes. Returns `false` if the list cannot be stored, in
    /// which case no tombstone may be removed.
    pub(crate) async fn forget_outlived(self) -> bool {
        let Some(letters) = &self.tree.0.letters else { return true };
        let applied = self.applied;
        let changed = letters.dropped().change(|list| {
            let state = applied.read();
            list.retain(|dropped| state.lacks(dropped));
        });
        let stale = letters.dropped_stale().change(|list| list.retain(|entry| applied.read().lacks(entry)));
        let changed = changed.await.and(stale.await);
        if let Err(error) = &changed {
            tracing::warn!(
                tree = %self.identity.tree,
                %error,
                "cannot store the list of dropped writes; tombstones stay in memory until this succeeds"
            );
        }
        changed.is_ok()
    }
}
