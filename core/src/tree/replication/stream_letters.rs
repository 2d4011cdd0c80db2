//! Settles many dead letters of a stream at once, including stale ones that [`Tree::replay_letter`] refuses.

use super::dead_letters::check_letter;
use crate::dead_letters::{Fate, Letter};
use crate::error::Error;
use crate::tree::handle::Tree;

impl Tree {
    /// Returns whether the store of dead letters is more than half full, so that a link may be waiting for space.
    pub(in crate::tree) fn is_short_of_letter_space(&self) -> bool {
        self.0.letters.as_ref().map(|letters| letters.bytes()).is_some_and(|(bytes, most)| bytes > most / 2)
    }

    /// Replays `wanted`, which the caller knows to restore no deleted key, and drops the stale dead letters among
    /// `unwanted`. Dead letters that this site still cannot apply, such as oversized ones, stay parked. Runs to completion
    /// even if the future is dropped.
    pub(in crate::tree) async fn settle_stream_letters(
        &self,
        wanted: Vec<Letter>,
        unwanted: Vec<Letter>,
    ) -> Result<(), Error> {
        if wanted.is_empty() && unwanted.is_empty() {
            return Ok(());
        }
        let (tree, name) = (self.clone(), format!("settling dead letters of {}", self.0.identity.tree));
        self.0.tasks.finish(name, async move { tree.settle_letters(wanted, unwanted).await }).await
    }

    async fn settle_letters(&self, mut wanted: Vec<Letter>, mut unwanted: Vec<Letter>) -> Result<(), Error> {
        let letters = self.letters()?;
        let _one = letters.turn.lock().await;
        let reaped = self.0.applied.shown().claimed.reaped;
        let can_settle = |letter: &Letter| {
            letters.is_waiting(letter)
                && check_letter(letter, self.0.limits.max_record_bytes, self.0.identity.partitions).is_ok()
        };
        wanted.retain(can_settle);
        // A stale write counts as deleted, so it needs no entry in the list of dropped writes.
        unwanted.retain(|letter| can_settle(letter) && letter.parsed().all(|record| record.hlc <= reaped));
        let (replayed, dropped) = (wanted.len(), unwanted.len());
        if dropped > 0 {
            letters.settle_all(&unwanted, Fate::Dropped(self.0.applied.shown().next_lsn)).await?;
            self.0.applied.write().set_parked(letters.parked());
            self.0.applied.moved.modify(|(_, count)| *count += 1);
        }
        if replayed > 0 {
            // All or none: a trim that was applied ahead of its items could be reaped before they are replayed.
            self.check_memory_for(&wanted)?;
            let _still = self.0.snapshots.writing.lock().await;
            // Change readers do not see the keys of streams, so they need not start over.
            self.replay_checked(letters, wanted, false).await?;
        }
        tracing::info!(tree = %self.0.identity.tree, replayed, dropped, "settled the dead letters of a stream");
        Ok(())
    }
}
