//! [`Owner`], the handle of a node that owns the cluster.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::CeilingStore;
use tidewire_core::error::Error;

use super::ceiling::DescriptorCeiling;
use super::descriptor::{CheckpointRef, Descriptor};
use super::evidence::{Mark, Memory};
use super::fitness::FitnessFields;
use super::journal::Journal;
use super::lease::Lease;
use super::place::Place;
use super::queue::JournalSize;
use super::relocation::{Hold, check_target};
use super::swapper::{Announcement, Change};
use super::term::{Resignation, Term, TermGuard};

/// An owner's figures for status and metrics. Totals start at zero with each ownership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerStats {
    /// The owner's epoch.
    pub epoch: u64,
    /// The revision of the last descriptor that it stored.
    pub revision: u64,
    /// The time since it sent the last successful renewal.
    pub lease_age: Duration,
    /// Whether it may answer reads.
    pub has_lease: bool,
    /// The size of the slots that a takeover would replay.
    pub journal: JournalSize,
    /// The size of the entries that are submitted but not confirmed.
    pub pending_bytes: u64,
    /// The number of slots that are sent but not confirmed.
    pub slots_in_flight: u64,
    /// The total number of confirmed slots.
    pub slots_confirmed: u64,
    /// The total size of their entries.
    pub bytes_confirmed: u64,
    /// The total time from sending each of those slots to its confirmation.
    pub commit_time: Duration,
    /// That time for the last slot.
    pub last_commit: Duration,
    /// The total number of requests that were repeated because they failed or were slow.
    pub retries: u64,
    /// The store's last error, until a request of the same kind succeeds.
    pub store_error: Option<String>,
}

/// A node that owns the cluster. Cheap to clone; the node resigns when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Owner(Arc<TermGuard>);

impl Owner {
    pub(super) fn new(guard: TermGuard) -> Self {
        Self(Arc::new(guard))
    }

    fn term(&self) -> &Arc<Term> {
        &self.0.0
    }

    /// Returns the place where the cluster is. It changes with a move.
    pub fn place(&self) -> Place {
        self.term().current().place.clone()
    }

    /// Returns the last descriptor that this owner has stored.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        self.term().current().descriptor.clone()
    }

    /// Returns the owner's epoch. It increases with a move.
    pub fn epoch(&self) -> u64 {
        self.term().current().descriptor.epoch
    }

    /// Returns the last stored descriptor, together with its place and the point that it vouches for.
    pub(crate) fn last_swap(&self) -> (Place, Arc<Descriptor>, Mark) {
        let current = self.term().current();
        (current.place.clone(), current.descriptor.clone(), current.mark)
    }

    /// Returns the ends of the latest journals before this owner's, oldest first.
    pub(crate) fn history(&self) -> Vec<Mark> {
        self.term().current().evidence.history.clone()
    }

    /// Returns what the last stored descriptor proves.
    pub(crate) fn memory(&self) -> Memory {
        let current = self.term().current();
        let descriptor = &current.descriptor;
        Memory {
            boot: descriptor.boot,
            revision: descriptor.revision,
            mark: current.mark,
            ..Memory::default()
        }
    }

    /// Like [`memory`](Self::memory), but includes the slots that were confirmed after the last swap. Only for an owner
    /// that has resigned, because a move changes the epoch of the journal.
    pub(crate) fn final_memory(&self) -> Memory {
        let (memory, end) = (self.memory(), self.term().queue.lock().confirmed_end());
        Memory { mark: Mark { end, ..memory.mark }, ..memory }
    }

    /// Waits until the owner has stored a descriptor after `revision`. Never returns after a resignation. Cancel-safe.
    pub(crate) async fn swapped_after(&self, revision: u64) {
        let term = self.term();
        let has_swapped = || (term.current().descriptor.revision > revision).then_some(());
        if term.wait_for(&term.swapped, has_swapped).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns the journal.
    pub fn journal(&self) -> Journal {
        Journal::new(self.term().clone())
    }

    /// Returns the lease for reads.
    pub fn lease(&self) -> Lease {
        Lease::new(self.term().clone())
    }

    /// Returns the storage for the ceiling of the cluster's clock. Only one clock may use it at a time.
    pub fn ceiling(&self) -> Arc<dyn CeilingStore> {
        Arc::new(DescriptorCeiling(self.term().clone()))
    }

    /// Returns the current figures.
    pub fn stats(&self) -> OwnerStats {
        let term = self.term();
        let (descriptor, journal) = (self.descriptor(), term.queue.lock().stats());
        let store_error = term.journal_health.error().or_else(|| term.swap_health.error());
        OwnerStats {
            epoch: descriptor.epoch,
            revision: descriptor.revision,
            lease_age: term.lease.age(term.config.wall.steady_millis()),
            has_lease: self.lease().is_valid(),
            retries: term.journal_health.retries() + term.swap_health.retries(),
            store_error: store_error.map(|error| error.to_string()),
            ..journal
        }
    }

    /// Sets the names of the cluster's trees. The next swap stores them, within about a second.
    pub fn set_trees(&self, trees: Vec<String>) {
        self.term().announcement.lock().trees = trees;
        self.term().wake_swapper.notify_one();
    }

    /// Sets the checksum of the shared settings, like [`set_trees`](Self::set_trees). Until then, the descriptor keeps
    /// the former owner's checksum.
    pub fn set_settings(&self, checksum: u64) {
        self.term().announcement.lock().settings = checksum;
        self.term().wake_swapper.notify_one();
    }

    /// Returns the fields about fitness that the next swap stores.
    pub(crate) fn fitness(&self) -> FitnessFields {
        self.term().announcement.lock().fitness.clone()
    }

    /// Changes those fields, like [`set_trees`](Self::set_trees).
    pub(crate) fn change_fitness(&self, change: impl FnOnce(&mut FitnessFields)) {
        change(&mut self.term().announcement.lock().fitness);
        self.term().wake_swapper.notify_one();
    }

    /// Waits until the descriptor has everything that was set. Never returns after a resignation. Cancel-safe.
    pub(crate) async fn announced(&self) {
        loop {
            let current = self.term().current();
            if *self.term().announcement.lock() == Announcement::of(&current.descriptor, &current.evidence) {
                return;
            }
            self.swapped_after(current.descriptor.revision).await;
        }
    }

    /// Sets the site's time in milliseconds since 1970. Each renewal carries it, advanced by the steady clock.
    pub(crate) fn set_time(&self, millis: u64) {
        *self.term().time.lock() = Some((millis, self.term().config.wall.steady_millis()));
    }

    /// Makes the descriptor name a new checkpoint, and returns the names of the slots that can now be deleted.
    ///
    /// The checkpoint must contain the old journals and this owner's slots below `first_slot`.
    ///
    /// # Errors
    /// Returns `Invalid` if `first_slot` is below that of the current checkpoint or beyond the confirmed slots. Also
    /// fails if the node resigns. Either checkpoint may then be the current one, so nothing may be deleted.
    pub async fn set_checkpoint(
        &self,
        checkpoint: CheckpointRef,
        first_slot: u64,
    ) -> Result<Vec<String>, Error> {
        let replaced = self.term().change(Change::Checkpoint { checkpoint, first_slot }).await?;
        let mut names = Vec::new();
        for range in &replaced.descriptor.journals {
            let slots = range.first..range.end.unwrap_or(first_slot);
            names.extend(slots.map(|slot| replaced.place.slot_name(range.epoch, slot)));
        }
        Ok(names)
    }

    /// Stops serving and gives the cluster up, so that a standby can claim it without waiting for the lease.
    ///
    /// If `to` names a node, the others wait for one lease. The ownership ends even if this fails or is dropped.
    ///
    /// # Errors
    /// Fails if the node has resigned, or if the store does not respond in time.
    pub async fn release(&self, to: Option<String>) -> Result<(), Error> {
        self.term().finish(Change::Release(to)).await
    }

    /// Checks that the cluster can move to `target`.
    ///
    /// # Errors
    /// Returns `Conflict` if `target` holds another site, and `Invalid` if it is the current place or needs a longer
    /// lease. Also fails like [`Place::read`].
    pub async fn check_target(&self, target: &Place) -> Result<(), Error> {
        check_target(self.term(), target).await
    }

    /// Stops sending slots, and waits until those in flight are confirmed. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the node resigns.
    pub async fn hold(&self) -> Result<Hold, Error> {
        Hold::acquire(self.term().clone()).await
    }

    /// Ends the ownership immediately, as a crash would. Standbys take over when the lease has expired.
    ///
    /// Does nothing if the ownership has already ended.
    pub fn resign(&self, cause: Error) {
        self.term().end(Resignation::failed(cause));
    }

    /// Waits until the ownership ends. Cancel-safe.
    pub async fn resigned(&self) -> Resignation {
        self.term().resigned().await
    }

    /// Returns how the ownership ended, or `None` if it has not.
    pub fn resignation(&self) -> Option<Resignation> {
        self.term().resignation()
    }
}
