//! [`LoneParts`]: the parts of batches across trees that a tree shows although the rest had not arrived.
//!
//! The rest may still come. The site reports a part once it cannot, until an operator accepts the loss.

use parking_lot::Mutex;

use super::partners::Partners;
use crate::contract::LogView;
use crate::error::Error;
use crate::id::{Hlc, Lsn, OriginTag, TreeTag};
use crate::meta::{MetaChange, keys};
use crate::record::Interest;
use crate::small_map::SmallMap;
use crate::tree::handle::Tree;

/// For each origin and tree, the HLC up to which that tree needs the origin's writes to complete the batches.
type Needs = SmallMap<(OriginTag, TreeTag), Hlc>;

/// The lone parts of an open tree.
#[derive(Default)]
pub(super) struct LoneParts {
    current: Mutex<Needs>,
    /// During a restore, the HLC up to which peers have confirmed that this tree has all writes of this site.
    confirmed: Mutex<Hlc>,
    /// This site's newest write according to the stored end of the log.
    pub(super) recorded_end: Mutex<Hlc>,
    /// What the metadata store has. The lock is held until a commit returns.
    stored: tokio::sync::Mutex<Needs>,
}

fn encode(needs: &Needs) -> String {
    let line = |((origin, tree), hlc): (&(OriginTag, TreeTag), &Hlc)| {
        format!("{:016x} {:016x} {:016x}\n", origin.get(), tree.get(), hlc.get())
    };
    needs.iter().map(line).collect::<Vec<_>>().concat()
}

fn decode_line(line: &str) -> Option<((OriginTag, TreeTag), Hlc)> {
    let mut numbers = line.split(' ').map(|word| u64::from_str_radix(word, 16).ok());
    let (origin, tree, hlc) = (numbers.next()??, numbers.next()??, numbers.next()??);
    Some(((OriginTag::new(origin), TreeTag::new(tree)), Hlc::new(hlc)))
}

impl Partners<'_> {
    /// Returns each origin whose batches may be incomplete until a tree has its writes up to an HLC.
    pub fn lone_parts(self) -> Vec<(OriginTag, TreeTag, Hlc)> {
        let current = self.state.lone_parts.current.lock();
        current.iter().map(|((origin, tree), hlc)| (*origin, *tree, *hlc)).collect()
    }

    /// Notes that `tree` may lack its parts of the batches that `origin` wrote up to `up_to`.
    pub fn note_lone_part(self, origin: OriginTag, tree: TreeTag, up_to: Hlc) {
        let mut current = self.state.lone_parts.current.lock();
        let highest = current.entry((origin, tree)).or_default();
        *highest = up_to.max(*highest);
    }

    /// Sets this site's newest write according to the stored end of the log. The ends of all logs are stored together, so
    /// a tree that lacks a part of a batch up to there reports its own log as shortened.
    pub fn set_recorded_end(self, newest: Hlc) {
        *self.state.lone_parts.recorded_end.lock() = newest;
    }

    /// Records that a peer which has no lost writes of this site is complete up to `closed` for the keys of `interest`.
    /// That is evidence only during a restore, when this site sends no heartbeats that would pass over lost writes.
    pub(super) fn confirm_own_writes(self, closed: Hlc, interest: &Interest) {
        if LogView::is_catching_up(self.tree) && interest.includes(&self.tree.interest()) {
            let mut confirmed = self.state.lone_parts.confirmed.lock();
            *confirmed = closed.max(Hlc::new(1)).max(*confirmed);
        }
    }

    /// Forgets the doubts about this site's own batches that peers have resolved, and turns the others into losses. Call
    /// it at the end of a restore, when all peers have answered for all `trees`.
    ///
    /// # Errors
    /// Fails if the metadata cannot be written.
    pub async fn settle_own_parts(self, trees: &[Tree]) -> Result<(), Error> {
        for (origin, tag, up_to) in self.lone_parts() {
            if origin == self.identity.origin()
                && let Some(partner) = trees.iter().find(|tree| tree.0.identity.tree.tag() == tag)
            {
                let confirmed = *partner.0.partners.lone_parts.confirmed.lock();
                if up_to <= confirmed {
                    self.forget_lone_part(origin, tag, up_to);
                } else {
                    self.note_lone_part(origin, tag, Hlc::MAX);
                }
            }
        }
        self.store_lone_parts().await
    }

    /// Returns the trees of the local batches that this log has at or after `from`, each with the HLC of its last one.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub async fn last_own_batches(self, from: Lsn) -> Result<SmallMap<TreeTag, Hlc>, Error> {
        let (own, end) = (self.identity.origin(), self.tree.0.applied.shown().next_lsn);
        let (mut at, mut needed) =
            (from.max(self.tree.0.storage.bounds().first), SmallMap::<TreeTag, Hlc>::new());
        while at < end {
            let groups = self.tree.0.applied.log.read(at, self.tree.0.limits.read_bytes).await?;
            for framed in groups.iter().flat_map(|group| group.blocks()) {
                if framed.block.origin() == own {
                    for (hlc, trees) in framed.block.parts() {
                        needed.extend(trees.map(|tree| (tree, hlc)));
                    }
                }
            }
            at = groups.last().map_or(end, |last| last.next_lsn());
        }
        Ok(needed)
    }

    /// Removes a note, unless it has been raised above `up_to`.
    pub fn forget_lone_part(self, origin: OriginTag, tree: TreeTag, up_to: Hlc) {
        let mut current = self.state.lone_parts.current.lock();
        current.retain(|key, hlc| *key != (origin, tree) || *hlc > up_to);
    }

    /// Stores the notes if they have changed.
    ///
    /// # Errors
    /// Fails if the metadata cannot be written. The next call tries again.
    pub async fn store_lone_parts(self) -> Result<(), Error> {
        let partners = self.state;
        let mut stored = partners.lone_parts.stored.lock().await;
        let current = partners.lone_parts.current.lock().clone();
        let Some(meta) = partners.meta.get().filter(|_| current != *stored) else { return Ok(()) };
        let key = keys::LONE_PARTS.of(&self.identity.tree);
        let change = if current.is_empty() {
            MetaChange::delete(key)
        } else {
            MetaChange::put(key, encode(&current).into_bytes())
        };
        meta.commit(vec![change]).await?;
        *stored = current;
        Ok(())
    }

    /// Adds the stored notes to those that the recovery of this tree has made, and stores the result.
    pub(super) async fn load_lone_parts(self) -> Result<(), Error> {
        let partners = self.state;
        let Some(meta) = partners.meta.get() else { return Ok(()) };
        let key = keys::LONE_PARTS.of(&self.identity.tree);
        let bytes = meta.get(&key).await?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let mut stored: Needs = text.lines().filter_map(decode_line).collect();
        for ((origin, tree), hlc) in &stored {
            self.note_lone_part(*origin, *tree, *hlc);
        }
        if text.lines().any(|line| decode_line(line).is_none()) {
            self.tree.loss_notes().discard_damaged(&key).await;
            stored.clear();
        }
        *partners.lone_parts.stored.lock().await = stored;
        // A full disk must not prevent the start. The notes are reported in any case.
        let _stored = self.store_lone_parts().await;
        Ok(())
    }
}
