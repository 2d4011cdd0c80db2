//! Dropping dead letters of a tree, and the list of what was dropped.
//!
//! A dropped write counts as seen here, and the state lacks it. The list is durable before that is so, and goes with every
//! seed from here. It needs no write whose key has a newer one here: the seed has that. Those leave the list before a
//! tombstone among them may be removed, because from then on nothing here says that the key was deleted.

use super::dead_letters::check_letter;
use crate::dead_letters::{Dropped, DroppedWrites, Fate, Letter};
use crate::error::Error;
use crate::id::{Dot, Hlc, Version};
use crate::record::{Interest, Kind};
use crate::tree::handle::Tree;
use crate::tree::store::State;

impl State {
    /// Whether a write of a key, or a newer one, was applied here, and is not forgotten.
    fn has_since(&self, key: &[u8], version: Version) -> bool {
        self.find(key).is_some_and(|entry| entry.version >= version)
            || self.range_tombstones().covering(key).is_some_and(|cut| cut.version > version)
    }

    /// Whether nothing here is newer than a dropped write.
    fn lacks(&self, dropped: Dropped<'_>) -> bool {
        match dropped {
            Dropped::Write(version, key) => !self.has_since(key, version),
            Dropped::Until(_) => true,
        }
    }
}

impl Tree {
    /// Drops a dead letter: it is never applied here, and counts as seen from now on. Seeds from here do not delete its
    /// keys elsewhere.
    ///
    /// # Errors
    /// `NotFound` when nothing is parked under that identity; when it cannot be stored.
    pub async fn drop_letter(&self, dot: Dot) -> Result<(), Error> {
        let letters = self.letters()?;
        let _one = letters.turn.lock().await;
        let letter = self.waiting_letter(letters, dot)?;
        let given_up = self.given_up_with(&letter).await;
        letters.dropped().change(|list| list.join(&given_up, |_| true)).await?;
        let end = self.0.applied.shown().next_lsn;
        letters.settle(dot, Fate::Dropped(end)).await?;
        self.0.applied.write().set_parked(letters.parked());
        self.0.applied.moved.modify(|(_, count)| *count += 1);
        tracing::warn!(tree = %self.0.identity.tree, origin = %letter.origin, partition = %dot.partition, offset = %dot.offset, "a dead letter was dropped: this record is never applied here");
        Ok(())
    }

    /// The writes that the state lacks once a dead letter is dropped. A stale one is not among them: tombstones of its age
    /// are gone here, so its key counts as deleted.
    async fn given_up_with(&self, letter: &Letter) -> DroppedWrites {
        let mut given_up = DroppedWrites::default();
        if check_letter(letter, usize::MAX, self.0.identity.partitions).is_err() {
            given_up.insert_span(letter.origin, letter.hlc, self.last_beside(letter).await);
            return given_up;
        }
        let state = self.0.applied.read();
        for record in letter.parsed() {
            let version = Version { hlc: record.hlc, origin: letter.origin };
            let stale = record.hlc <= state.progress().reaped;
            if record.kind == Kind::Set && !stale && !state.has_since(record.key, version) {
                given_up.insert(version, record.key);
            }
        }
        given_up
    }

    /// The HLC of the last record in the block of a dead letter. The log holds the block while that is parked.
    async fn last_beside(&self, letter: &Letter) -> Hlc {
        let dot = letter.dot();
        let (mut at, end) = (letter.lsn, self.0.applied.shown().next_lsn);
        while at < end {
            let Ok(groups) = self.0.applied.log.read(at, self.0.limits.read_bytes).await else { break };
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
        // Not to be found: a crash came before it was appended, or the log cannot be read. Then all that was seen counts.
        self.0.clock.last()
    }

    /// The list for a seed of these keys. Ask under the lock under which the seed's claims are read.
    pub(super) fn dropped_for(&self, state: &State, interest: &Interest) -> DroppedWrites {
        let mut list = self.0.letters.as_ref().map(|letters| letters.dropped().get()).unwrap_or_default();
        list.retain(|dropped| {
            let held = !matches!(dropped, Dropped::Write(_, key) if !interest.contains(key));
            held && state.lacks(dropped)
        });
        list
    }

    /// Takes the writes off the list whose keys have newer ones here. False: that cannot be stored now, and no tombstone may
    /// be removed.
    pub(crate) async fn forget_outlived(&self) -> bool {
        let Some(letters) = &self.0.letters else { return true };
        let applied = &self.0.applied;
        let changed = letters.dropped().change(|list| {
            let state = applied.read();
            list.retain(|dropped| state.lacks(dropped));
        });
        let changed = changed.await;
        if let Err(error) = &changed {
            tracing::warn!(tree = %self.0.identity.tree, %error, "the list of dropped writes cannot be stored; deleted keys stay in memory until it can");
        }
        changed.is_ok()
    }
}
