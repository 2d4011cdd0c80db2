//! [`Claim`], the stage of a takeover in which the old journals are read and sealed.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};

use super::committer;
use super::descriptor::{Descriptor, JournalRange};
use super::evidence::Mark;
use super::lease::Lease;
use super::owner::Owner;
use super::place::Place;
use super::queue::JournalSize;
use super::reader::{JournalReader, missing_object};
use super::swapper::Change;
use super::term::{Resignation, Term, TermGuard};

/// A node that holds the newest epoch but cannot write yet. Its lease is renewed until the claim is dropped.
#[derive(Debug)]
pub struct Claim {
    guard: TermGuard,
    previous: Descriptor,
    /// The old journals. The open one gets its end when a reader finds its first missing slot.
    journals: Vec<JournalRange>,
    /// The furthest point that the descriptor or this node knows to have been confirmed.
    mark: Mark,
    /// The size of the old journals, once a reader has returned all of their slots.
    replayed: Option<JournalSize>,
}

impl Claim {
    pub(super) fn new(guard: TermGuard, previous: Descriptor, mark: Mark) -> Self {
        let journals = previous.journals.clone();
        let replayed = journals.is_empty().then(JournalSize::default);
        Self { guard, previous, journals, mark, replayed }
    }

    /// Records that a reader has returned all slots, and where the journals end.
    pub(super) fn finish_reading(&mut self, journals: Vec<JournalRange>, size: JournalSize) {
        (self.journals, self.replayed) = (journals, Some(size));
    }

    pub(super) fn term(&self) -> &Arc<Term> {
        &self.guard.0
    }

    /// Returns the descriptor that this claim replaced. It names the checkpoint to start from.
    pub fn previous(&self) -> &Descriptor {
        &self.previous
    }

    /// Returns the place where the cluster is.
    pub fn place(&self) -> Place {
        self.term().current().place.clone()
    }

    /// Returns the claimed epoch.
    pub fn epoch(&self) -> u64 {
        self.term().current().descriptor.epoch
    }

    /// Returns the furthest point in the old journals that is known to have been confirmed.
    pub(crate) fn mark(&self) -> Mark {
        self.mark
    }

    /// Returns the lease, which also reports if another node takes over.
    pub fn lease(&self) -> Lease {
        Lease::new(self.term().clone())
    }

    /// Starts reading the slots that follow the checkpoint. Once a reader has finished, later ones return the same
    /// slots.
    pub fn journals(&mut self) -> JournalReader<'_> {
        JournalReader::unclaimed(self.place(), &self.journals).requiring(self.mark).claimed_by(self)
    }

    /// Returns the error for an object that the descriptor names but the store does not have.
    ///
    /// The error is `Unavailable` if a newer owner may have deleted the object, and `Corrupt` otherwise.
    pub async fn explain_missing(&self, name: &str) -> Error {
        confirm_loss(self.term(), missing_object(&self.place(), name)).await
    }

    /// Records where the old journals end, and starts this node's own journal.
    ///
    /// A slot of the former owner can still arrive after this. The seal makes every later takeover ignore it, as this
    /// one did.
    ///
    /// # Errors
    /// Fails if no reader has read the journals to their end, or if the node resigns.
    pub async fn seal(self) -> Result<Owner, Error> {
        let inherited = self.replayed.ok_or_else(|| {
            Error::new(ErrorKind::Invalid, "cannot seal the journals before all of their slots are read")
        })?;
        let term = self.term().clone();
        term.change(Change::Seal(self.journals)).await?;
        term.queue.lock().inherit(inherited);
        term.spawn("site journal", committer::run(term.clone()));
        Ok(Owner::new(self.guard))
    }

    /// Gives up the claim, so that another node can take over without waiting for the lease.
    ///
    /// # Errors
    /// Fails if the node has resigned, or if the store does not respond in time.
    pub async fn release(self) -> Result<(), Error> {
        self.term().finish(Change::Release(None)).await
    }

    /// Marks the cluster as exported, after which no node can claim it.
    ///
    /// # Errors
    /// Fails like [`release`](Self::release). The mark may have been stored even then.
    pub async fn mark_exported(self) -> Result<(), Error> {
        self.term().finish(Change::Export).await
    }
}

/// Returns `loss` if the term still has the newest epoch. Otherwise a newer owner may have deleted the object.
pub(super) async fn confirm_loss(term: &Term, loss: Error) -> Error {
    let current = term.current();
    match current.place.read().await {
        Ok(Some(found)) if found.descriptor.epoch == current.descriptor.epoch => loss,
        Ok(Some(found)) => {
            let resignation = Resignation::deposed(&current.descriptor, &found.descriptor);
            term.end(resignation.clone());
            resignation.cause
        }
        Ok(None) => current.place.descriptor_deleted(),
        Err(error) => error,
    }
}
