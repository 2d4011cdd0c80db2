//! [`Tree::hold`]: changes the interest of an open tree, which is the set of keys that it stores.
//!
//! The steps are the same as when a tree is opened with a different interest:
//!
//! - First, the new interest and the part of it that is complete are stored durably. They limit what other sites can
//!   get from this one.
//! - Next, the state is updated. Records outside the interest have no effect, and local writes outside it are rejected.
//! - Finally, the keys outside the interest are removed in small steps.
//!
//! After a crash, the next startup repeats the steps with the interest from the configuration.
//!
//! A local write may be accepted just before the change and applied just after it. Such a write is durable and is
//! replicated to the sites that store its key. It counts as written before the change, and is removed with the other
//! keys.

use std::sync::atomic::Ordering;

use futures::future::BoxFuture;

use crate::error::{Error, ErrorKind};
use crate::record::Interest;
use crate::tree::handle::Tree;

impl Tree {
    /// Returns the set of keys that this site currently stores.
    pub fn interest(&self) -> Interest {
        self.0.partial_interest.get().unwrap_or_default()
    }

    /// Returns whether keys outside the interest are being removed.
    #[doc(hidden)]
    pub fn is_dropping(&self) -> bool {
        self.0.dropping.load(Ordering::Relaxed)
    }

    /// Changes the set of keys that this site stores. The change is durable when this returns.
    ///
    /// Keys outside the new interest are dropped, and a seed is requested for newly included keys. Call this only while
    /// no remote writes or seeds are being applied and no shipper is reading the tree. See
    /// [`ApplyTarget::hold`](crate::contract::ApplyTarget::hold).
    ///
    /// # Errors
    /// Returns `Unavailable` if the change cannot be stored. Returns `Conflict` if it would drop keys while a requested
    /// seed is pending, for example after the log was restored from an older copy. Nothing changes in either case.
    #[doc(hidden)]
    pub async fn hold(&self, interest: Interest) -> Result<(), Error> {
        self.hold_boxed(interest).await
    }

    #[inline(never)]
    fn hold_boxed(&self, interest: Interest) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let before = self.interest();
            if before == interest {
                return Ok(());
            }
            let tree = &self.0.identity.tree;
            let fewer = !interest.includes(&before);
            let ordered = self.0.seeds.wish().is_some_and(|wish| wish.from.is_some());
            if fewer && (ordered || !self.0.seeds.holes().is_empty()) {
                let said = format!(
                    "cannot narrow the interest of tree {tree} while it waits for a requested seed: if its log was \
                 restored from an older copy, writes made on that copy to the excluded keys would be lost; wait \
                 until the health status stops reporting reseeding, then reload again"
                );
                return Err(Error::new(ErrorKind::Conflict, said));
            }
            let covered = self.0.applied.read().progress().watermarks.clone();
            self.0.seeds.hold(interest.clone(), covered).await?;
            // Update the state first. Otherwise a write to a newly included key could be accepted but have no effect.
            self.0.applied.write().set_interest(interest.clone());
            self.0.partial_interest.set((!interest.is_all()).then(|| interest.clone()));
            let seeded = self.0.seeds.wish().is_some();
            tracing::info!(%tree, %before, now = %interest, seeded, "the tree's interest has changed");
            if fewer {
                self.0.dropping.store(true, Ordering::Relaxed);
                let dropped = self.take_out_unheld().await;
                self.0.dropping.store(false, Ordering::Relaxed);
                let dropped = dropped?;
                self.0.gauges.dropped.inc_by(dropped);
                tracing::info!(%tree, entries = dropped, "dropped keys outside the tree's interest");
            }
            Ok(())
        })
    }
}
