//! [`Claim`], the stage of a takeover in which the old journals are read and sealed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tidewire_core::error::{Error, ErrorKind};

use super::committer;
use super::config::READ_AHEAD_SLOTS;
use super::descriptor::{Descriptor, JournalRange};
use super::lease::Lease;
use super::owner::Owner;
use super::place::Place;
use super::queue::JournalSize;
use super::retry::Retry;
use super::slot::Slot;
use super::swapper::Change;
use super::term::{Resignation, Term, TermGuard};

/// The wait before a read of a slot is repeated. It is long because many large slots share the network.
const READ_PATIENCE: Duration = Duration::from_secs(3);
/// The time after which the read of one slot fails.
const READ_LIMIT: Duration = Duration::from_secs(60);

/// A node that holds the newest epoch but cannot write yet. Its lease is renewed until the claim is dropped.
#[derive(Debug)]
pub struct Claim {
    guard: TermGuard,
    previous: Descriptor,
    /// The old journals. The open one gets its end when a reader finds its first missing slot.
    journals: Vec<JournalRange>,
    /// The size of the old journals, once a reader has returned all of their slots.
    replayed: Option<JournalSize>,
}

impl Claim {
    pub(super) fn new(guard: TermGuard, previous: Descriptor) -> Self {
        let journals = previous.journals.clone();
        let replayed = journals.is_empty().then(JournalSize::default);
        Self { guard, previous, journals, replayed }
    }

    fn term(&self) -> &Arc<Term> {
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

    /// Returns the lease, which also reports if another node takes over.
    pub fn lease(&self) -> Lease {
        Lease::new(self.term().clone())
    }

    /// Starts reading the slots that follow the checkpoint. Once a reader has finished, later ones return the same
    /// slots.
    pub fn journals(&mut self) -> JournalReader<'_> {
        let reader = JournalReader::unclaimed(self.place(), &self.journals);
        JournalReader { claim: Some(self), ..reader }
    }

    /// Returns the error for an object that the descriptor names but the store does not have.
    ///
    /// The error is `Unavailable` if a newer owner may have deleted the object, and `Corrupt` otherwise.
    pub async fn explain_missing(&self, name: &str) -> Error {
        explain_missing(self.term(), name).await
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

async fn explain_missing(term: &Term, name: &str) -> Error {
    let current = term.current();
    match current.place.read().await {
        Ok(Some(found)) if found.descriptor.epoch == current.descriptor.epoch => {
            missing_object(&current.place, name)
        }
        Ok(Some(found)) => {
            let resignation = Resignation::deposed(&found.descriptor);
            term.end(resignation.clone());
            resignation.cause
        }
        Ok(None) => current.place.descriptor_deleted(),
        Err(error) => error,
    }
}

fn missing_object(place: &Place, name: &str) -> Error {
    let message = format!(
        "the site in {} needs the object {name}, which is missing; exclude the site from lifecycle rules, and \
         restore it from a backup",
        place.location()
    );
    Error::new(ErrorKind::Corrupt, message)
}

/// The responses to consecutive reads of slots, each with its slot number.
type Fetches = BoxStream<'static, (u64, Result<Option<Bytes>, Error>)>;

/// Reads the slots of the old journals in order, many at a time.
pub struct JournalReader<'a> {
    claim: Option<&'a mut Claim>,
    place: Place,
    journals: Vec<JournalRange>,
    /// The index of the journal that is being read.
    index: usize,
    fetches: Option<Fetches>,
    size: JournalSize,
}

impl std::fmt::Debug for JournalReader<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JournalReader").field("read", &self.size).finish_non_exhaustive()
    }
}

impl JournalReader<'_> {
    /// Reads journals without a claim. The result is complete only if no owner is writing to them, as in a copy.
    pub fn unclaimed(place: Place, journals: &[JournalRange]) -> Self {
        let (journals, size) = (journals.to_vec(), JournalSize::default());
        Self { claim: None, place, journals, index: 0, fetches: None, size }
    }

    /// Returns the next slot, or `None` after the last one.
    ///
    /// # Errors
    /// Returns `Corrupt` if a slot is damaged or a sealed journal lacks one. Also fails if the store fails or the node
    /// resigns. The reader must not be used after an error, and its claim is over.
    pub async fn next(&mut self) -> Result<Option<Slot>, Error> {
        let Some(term) = self.claim.as_ref().map(|claim| claim.term().clone()) else {
            return self.read_slot(None).await;
        };
        let slot = term.unless_ended(self.read_slot(Some(&term))).await?;
        slot.inspect_err(|error| term.end(Resignation::failed(error.clone())))
    }

    async fn read_slot(&mut self, term: Option<&Term>) -> Result<Option<Slot>, Error> {
        let place = &self.place;
        while let Some(&range) = self.journals.get(self.index) {
            let fetches = self.fetches.get_or_insert_with(|| fetch_slots(place.clone(), range));
            if let Some((number, response)) = fetches.next().await {
                let name = place.slot_name(range.epoch, number);
                let response =
                    response.map_err(|error| error.reworded(format!("cannot read {name}: {error}")))?;
                match (response, range.end, term) {
                    (Some(bytes), ..) => {
                        self.size.slots += 1;
                        self.size.bytes += bytes.len() as u64;
                        let slot = Slot::decode(range.epoch, number, bytes);
                        return slot.map(Some).map_err(|fault| damaged_slot(place, &name, fault));
                    }
                    (None, Some(_), Some(term)) => return Err(explain_missing(term, &name).await),
                    (None, Some(_), None) => return Err(missing_object(place, &name)),
                    // Later slots may exist, but none of them was confirmed.
                    (None, None, _) => self.journals[self.index].end = Some(number),
                }
            }
            self.index += 1;
            self.fetches = None;
        }
        if let Some(claim) = &mut self.claim {
            (claim.journals, claim.replayed) = (self.journals.clone(), Some(self.size));
        }
        Ok(None)
    }
}

fn fetch_slots(place: Place, range: JournalRange) -> Fetches {
    let fetch = move |number| {
        let place = place.clone();
        async move {
            let name = place.slot_name(range.epoch, number);
            let retry = Retry { patience: READ_PATIENCE, ..Retry::within(place.latency(), READ_LIMIT) };
            let found = retry.run(|| place.store().get(&name)).await;
            (number, found.map(|found| found.map(|(bytes, _)| bytes)))
        }
    };
    stream::iter(range.first..range.end.unwrap_or(u64::MAX)).map(fetch).buffered(READ_AHEAD_SLOTS).boxed()
}

fn damaged_slot(place: &Place, name: &str, fault: &str) -> Error {
    let message = format!(
        "the object {name} in {} is damaged: {fault}; restore the site from a backup",
        place.store().location()
    );
    Error::new(ErrorKind::Corrupt, message)
}
