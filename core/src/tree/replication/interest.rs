//! [`Tree::hold`]: changes which keys an open tree holds.
//!
//! It takes the same steps, in the same order, as opening the tree with another interest. First the new interest is
//! stored durably, with the part of it that is complete; from then on it limits what other clusters may get from here.
//! Then the state follows: records of keys that are not held have no effect, and local writes of such keys are refused.
//! Last the keys that are not held any more are removed, in small steps. After a crash in between, the next opening
//! takes the steps again, with the interest of the configuration.
//!
//! A local write that was accepted just before the change, and whose group is applied just after it, is durable and
//! goes to the clusters that hold its key. It counts as written before the change, and leaves the state with the rest.

use std::sync::atomic::Ordering;

use crate::error::{Error, ErrorKind};
use crate::record::Interest;
use crate::tree::handle::Tree;

impl Tree {
    /// Which keys are held here now.
    pub fn interest(&self) -> Interest {
        self.0.interest.read().clone()
    }

    /// Whether keys that are not held any more are being removed.
    #[doc(hidden)]
    pub fn is_dropping(&self) -> bool {
        self.0.dropping.load(Ordering::Relaxed)
    }

    /// Holds these keys from now on: others are dropped, and those that were not held before are asked for with a seed.
    /// Durable when it returns. Only while nothing of other clusters is applied or joined and nobody ships from here: see
    /// [`ApplyTarget::hold`](crate::contract::ApplyTarget::hold).
    ///
    /// # Errors
    /// `Unavailable` when it cannot be stored; `Conflict` for fewer keys while an ordered seed, as for a log that went back
    /// to an older copy, has yet to come. Nothing has changed then.
    #[doc(hidden)]
    pub async fn hold(&self, interest: Interest) -> Result<(), Error> {
        let before = self.interest();
        if before == interest {
            return Ok(());
        }
        let tree = &self.0.identity.tree;
        let fewer = !interest.includes(&before);
        let ordered = self.0.seeds.wish().is_some_and(|wish| wish.from.is_some());
        if fewer && (ordered || !self.0.seeds.holes().is_empty()) {
            let said = format!(
                "tree {tree} waits for a seed that was ordered, and if its log went back to an older copy, what was written on \
                 the copy would be lost with the keys that are not held any more: wait until health says no more that it is \
                 reseeding, then reload again"
            );
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        let (seeds, held) = (self.0.seeds.clone(), interest.clone());
        let covered = self.0.applied.read().progress().watermarks.clone();
        self.0.tasks.blocking(move || seeds.hold(&held, &covered)).await??;
        // Records first: a write of a new key that was let in earlier would have no effect.
        self.0.applied.write().set_interest(interest.clone());
        *self.0.interest.write() = interest.clone();
        let seeded = self.0.seeds.wish().is_some();
        tracing::warn!(%tree, %before, now = %interest, seeded, "other keys are held than before");
        if fewer {
            self.0.dropping.store(true, Ordering::Relaxed);
            let dropped = self.take_out_unheld().await;
            self.0.dropping.store(false, Ordering::Relaxed);
            let dropped = dropped?;
            self.0.gauges.dropped.inc_by(dropped);
            tracing::info!(%tree, entries = dropped, "keys are not held any more");
        }
        Ok(())
    }
}
