//! Moves between stores: the owner's [`Hold`], and how every node follows a cluster that has moved.
//!
//! The swap that marks the source's descriptor as moved is the fence. Before it, the move has no effect. After it, the
//! source confirms nothing, and any node can finish the move by installing the descriptor that the mark contains.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};

use super::descriptor::{CheckpointRef, Descriptor, Moved};
use super::evidence::Evidence;
use super::place::{DescriptorVersion, Folder, Place, StoredDescriptor, SwapOutcome};
use super::retry::Retry;
use super::swapper::Change;
use super::term::Term;
use crate::store::NamedStore;

/// The number of moves that one read follows. This stops a cycle of damaged descriptors.
const MAX_MOVES: usize = 64;

/// Stops the journal from sending slots. Entries can still be submitted, and are sent when the hold is dropped.
#[derive(Debug)]
pub struct Hold {
    term: Arc<Term>,
    next_slot: u64,
}

impl Hold {
    /// Stops new slots, and waits until all slots in flight are confirmed.
    pub(super) async fn acquire(term: Arc<Term>) -> Result<Self, Error> {
        let next_slot = term.queue.lock().hold();
        let hold = Self { term, next_slot };
        let term = &hold.term;
        term.wait_for(&term.slots_changed, || (term.queue.lock().confirmed_end() >= next_slot).then_some(()))
            .await?;
        Ok(hold)
    }

    /// Returns the first slot that has not been sent. All earlier slots are confirmed.
    pub fn next_slot(&self) -> u64 {
        self.next_slot
    }

    /// Moves the cluster to `target`, where the same owner and journal continue with the next epoch.
    ///
    /// `checkpoint` must contain all slots below [`next_slot`](Self::next_slot). Dropping the future does not cancel the
    /// move.
    ///
    /// # Errors
    /// Fails like [`Owner::check_target`](super::Owner::check_target), in which case the cluster stays where it is.
    /// Also fails if the node resigns. The next owner then finishes the move if the fence was stored.
    pub async fn move_to(self, target: Place, checkpoint: CheckpointRef) -> Result<(), Error> {
        let term = self.term.clone();
        check_target(&term, &target).await?;
        // The swapping task keeps the hold. A slot that was confirmed just before the fence would be left behind.
        term.change(Change::Move { target, checkpoint, hold: self }).await.map(drop)
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.term.queue.lock().resume();
        self.term.wake_committer.notify_one();
    }
}

/// Checks that `target` is empty, or is a place that this cluster has left earlier.
pub(super) async fn check_target(term: &Term, target: &Place) -> Result<(), Error> {
    let current = term.current();
    if target.location() == current.place.location() {
        let message = format!(
            "the cluster is already in {}; even on another server, the target needs a different bucket, table \
             or prefix",
            target.location()
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    super::standby::check_lease(&term.config, target)?;
    match target.read().await? {
        Some(found)
            if found.descriptor.moved.is_none() || found.descriptor.epoch > current.descriptor.epoch =>
        {
            Err(occupied(target))
        }
        _ => Ok(()),
    }
}

fn occupied(target: &Place) -> Error {
    let message = format!(
        "cannot move the site to {}, because that place holds another site; use an empty prefix",
        target.location()
    );
    Error::new(ErrorKind::Conflict, message)
}

/// Installs the first descriptor of a moved cluster in `target`, unless that has already happened. Returns the
/// descriptor that `target` has afterwards. `evidence` is that of the fence.
pub(super) async fn install(
    target: &Place,
    descriptor: &Descriptor,
    evidence: &Evidence,
    retry: Retry<'_>,
) -> Result<DescriptorVersion, Error> {
    loop {
        let seen = match target.read_with(retry).await? {
            Some(found) if found.descriptor.epoch >= descriptor.epoch => return Ok(found),
            Some(found) if found.descriptor.moved.is_none() => return Err(occupied(target)),
            None if has_lost_descriptor(target, descriptor.epoch, retry).await? => {
                return Err(target.descriptor_deleted());
            }
            seen => seen,
        };
        if let SwapOutcome::Written(tag) = target.swap(seen.as_ref(), descriptor, evidence, retry).await? {
            return Ok(DescriptorVersion { descriptor: descriptor.clone(), evidence: evidence.clone(), tag });
        }
    }
}

/// Returns whether a target without a descriptor has slots from `epoch` on, which are written only after the move.
///
/// Installing the first descriptor again would then hide the journals of all later owners.
async fn has_lost_descriptor(target: &Place, epoch: u64, retry: Retry<'_>) -> Result<bool, Error> {
    let (store, prefix) = (target.store(), target.prefix(Folder::Journal));
    let names = retry.run(|| store.list(&prefix, "")).await?;
    let Some(slot) = names.iter().rfind(|name| target.epoch_of(name) >= Some(epoch)) else {
        return Ok(false);
    };
    // A listing may be out of date, and the owner may have finished the move in the meantime.
    Ok(retry.run(|| store.get(slot)).await?.is_some() && target.read_with(retry).await?.is_none())
}

impl Place {
    /// Reads the cluster's current descriptor, following moves through `stores` and finishing an interrupted one.
    ///
    /// # Errors
    /// Fails like [`read`](Self::read) and [`resolve`](Self::resolve). Returns `NotFound` if there is no descriptor, and
    /// `Refused` if the cluster was exported or the store is a copy.
    pub async fn read_live(&self, stores: &[NamedStore]) -> Result<(Self, StoredDescriptor), Error> {
        let (place, found) = self.follow_moves(self.read_version().await?, stores).await?;
        Ok((place, found.into()))
    }

    /// Follows moves, starting from the result of a read in this place.
    pub(super) async fn follow_moves(
        &self,
        found: Option<DescriptorVersion>,
        stores: &[NamedStore],
    ) -> Result<(Self, DescriptorVersion), Error> {
        let mut stored = found.ok_or_else(|| self.no_site())?;
        let mut place = self.clone();
        for _ in 0..MAX_MOVES {
            place.check_not_copied(&stored.descriptor)?;
            match stored.descriptor.moved.take() {
                None => return Ok((place, stored)),
                Some(Moved::Store { store, descriptor }) => {
                    place = place.resolve(&store, stores)?;
                    stored = install(&place, &descriptor, &stored.evidence, place.brief_retry()).await?;
                }
                Some(Moved::Exported) => {
                    let message = format!(
                        "the site in {} was exported to a data directory; remove [site] from the \
                         configuration and serve that directory",
                        place.location()
                    );
                    return Err(Error::new(ErrorKind::Refused, message));
                }
            }
        }
        let message = format!(
            "the descriptor in {} leads through more than {MAX_MOVES} moves; set site.store to the store \
             that the site is in now",
            self.location()
        );
        Err(Error::new(ErrorKind::Invalid, message))
    }

    fn check_not_copied(&self, descriptor: &Descriptor) -> Result<(), Error> {
        let location = self.location();
        if descriptor.place == location {
            return Ok(());
        }
        let message = format!(
            "{location} is a copy of {}, and serving both would split the site; if the copy replaces the \
             original, run `tidewire site init --from-copy`",
            descriptor.place
        );
        Err(Error::new(ErrorKind::Refused, message))
    }
}
