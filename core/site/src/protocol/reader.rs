//! [`JournalReader`], which reads the slots that follow a checkpoint, and tells the end of a journal from a gap in it.

use std::future::ready;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::MemoryBound;

use super::claim::{Claim, confirm_loss};
use super::config::{READ_AHEAD_SLOTS, SLOTS_IN_FLIGHT, SLOTS_PER_QUERY, concurrent_reads};
use super::descriptor::JournalRange;
use super::evidence::Mark;
use super::place::{Place, RECOVERY_FROM_NODE};
use super::queue::JournalSize;
use super::retry::Retry;
use super::slot::Slot;
use super::term::Resignation;
use crate::store::Latency;

/// The wait before a read of a slot is repeated. It is long because many large slots share the network.
const READ_PATIENCE: Duration = Duration::from_secs(3);
/// The time after which the read of one slot fails.
const READ_LIMIT: Duration = Duration::from_secs(60);

/// A slot that was confirmed, and is now missing or damaged.
#[derive(Clone, Debug)]
pub(crate) struct Gap {
    pub(crate) epoch: u64,
    pub(crate) slot: u64,
    /// The error that names the object.
    pub(crate) error: Error,
}

/// Why a reader cannot continue.
enum ReadFailure {
    Gap(Gap),
    Store(Error),
}

/// Reads the slots of the old journals in order, many at a time.
pub struct JournalReader<'a> {
    claim: Option<&'a mut Claim>,
    place: Place,
    journals: Vec<JournalRange>,
    /// The point that an open journal must reach.
    mark: Mark,
    /// The index of the journal that is being read.
    index: usize,
    fetches: Option<Fetches>,
    concurrent_reads: usize,
    size: JournalSize,
}

impl std::fmt::Debug for JournalReader<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JournalReader").field("read", &self.size).finish_non_exhaustive()
    }
}

impl<'a> JournalReader<'a> {
    /// Reads journals without a claim. The result is correct only if no owner is writing to them, as in a copy.
    pub fn unclaimed(place: Place, journals: &[JournalRange]) -> Self {
        let (journals, size) = (journals.to_vec(), JournalSize::default());
        let (mark, concurrent_reads) = (Mark::default(), READ_AHEAD_SLOTS);
        Self { claim: None, place, journals, mark, index: 0, fetches: None, concurrent_reads, size }
    }

    /// Reads fewer slots at a time if the limit of `memory` is small.
    pub(crate) fn within(self, memory: &MemoryBound) -> Self {
        Self { concurrent_reads: concurrent_reads(memory), ..self }
    }

    /// Makes the reader fail if the open journal ends before `mark`.
    pub(crate) fn requiring(self, mark: Mark) -> Self {
        Self { mark, ..self }
    }

    pub(super) fn claimed_by(self, claim: &'a mut Claim) -> Self {
        let reader = self.within(&claim.term().config.limits.memory);
        Self { claim: Some(claim), ..reader }
    }

    /// Returns the next slot, or `None` after the last one.
    ///
    /// # Errors
    /// Returns `Corrupt` if a slot that was confirmed is missing or damaged. Also fails if the store fails or the node
    /// resigns. The reader must not be used after an error, and its claim is over.
    pub async fn next(&mut self) -> Result<Option<Slot>, Error> {
        let term = self.claim.as_ref().map(|claim| claim.term().clone());
        let read = async {
            match (self.read_slot().await, &term) {
                (Ok(slot), _) => Ok(slot),
                (Err(ReadFailure::Gap(gap)), Some(term)) => {
                    // Reads that are no longer polled would keep their connections for themselves.
                    self.fetches = None;
                    Err(confirm_loss(term, gap.error).await)
                }
                (Err(ReadFailure::Gap(Gap { error, .. }) | ReadFailure::Store(error)), _) => Err(error),
            }
        };
        let Some(term) = &term else { return read.await };
        term.unless_ended(read).await?.inspect_err(|error| term.end(Resignation::failed(error.clone())))
    }

    /// Reads all slots without using them, and returns the first gap.
    pub(crate) async fn find_gap(mut self) -> Result<Option<Gap>, Error> {
        loop {
            match self.read_slot().await {
                Ok(Some(_)) => {}
                Ok(None) => return Ok(None),
                Err(ReadFailure::Gap(gap)) => return Ok(Some(gap)),
                Err(ReadFailure::Store(error)) => return Err(error),
            }
        }
    }

    async fn read_slot(&mut self) -> Result<Option<Slot>, ReadFailure> {
        while let Some(&range) = self.journals.get(self.index) {
            let (place, epoch) = (&self.place, range.epoch);
            let gap = |slot, problem: &str| {
                ReadFailure::Gap(Gap {
                    epoch,
                    slot,
                    error: lost_slot(place, &place.slot_name(epoch, slot), problem),
                })
            };
            let fetches = self
                .fetches
                .get_or_insert_with(|| Fetches::start(place.clone(), range, self.concurrent_reads));
            match fetches.next().await? {
                Some((number, Some(bytes))) => {
                    self.size.slots += 1;
                    self.size.bytes += bytes.len() as u64;
                    let slot = Slot::decode(epoch, number, bytes);
                    return slot.map(Some).map_err(|fault| gap(number, &format!("is damaged ({fault})")));
                }
                Some((number, None)) => {
                    let is_recorded = range.end.is_some() || number < self.mark.end_in(epoch);
                    if is_recorded || fetches.has_slot_far_after(number).await? {
                        return Err(gap(number, "is missing"));
                    }
                    // The next few slots may exist, but nothing shows that any of them was confirmed.
                    self.journals[self.index].end = Some(number);
                }
                None => {}
            }
            self.index += 1;
            self.fetches = None;
        }
        if let Some(claim) = &mut self.claim {
            claim.finish_reading(self.journals.clone(), self.size);
        }
        Ok(None)
    }
}

/// A slot's number, and its bytes if it exists.
type Fetched = (u64, Option<Bytes>);

/// The reads of the consecutive slots of one journal.
struct Fetches {
    responses: BoxStream<'static, Result<Fetched, Error>>,
    /// The first slot that is not requested.
    end: Arc<AtomicU64>,
}

impl Fetches {
    fn start(place: Place, range: JournalRange, concurrent_reads: usize) -> Self {
        let end = Arc::new(AtomicU64::new(range.end.unwrap_or(u64::MAX)));
        let limit = end.clone();
        let batches = match place.latency() {
            Latency::Bucket => stream::iter(range.first..)
                .take_while(move |number| ready(*number < limit.load(Ordering::Relaxed)))
                .map(move |number| fetch(place.clone(), range.epoch, number..number + 1))
                .buffered(concurrent_reads)
                .boxed(),
            // One query at a time leaves the other connections free for the renewals of the lease.
            Latency::Database => stream::try_unfold(range.first, move |first| {
                let end = first.saturating_add(SLOTS_PER_QUERY).min(limit.load(Ordering::Relaxed));
                let place = place.clone();
                async move {
                    if first >= end {
                        return Ok(None);
                    }
                    let batch = fetch(place, range.epoch, first..end).await?;
                    let next = first + batch.len() as u64;
                    Ok(Some((batch, next)))
                }
            })
            .boxed(),
        };
        Self { responses: batches.map_ok(|batch| stream::iter(batch).map(Ok)).try_flatten().boxed(), end }
    }

    async fn next(&mut self) -> Result<Option<Fetched>, ReadFailure> {
        self.responses.next().await.transpose().map_err(ReadFailure::Store)
    }

    /// Finishes the reads that have been started, and returns whether they prove that `missing` was confirmed.
    ///
    /// An owner has at most four unconfirmed slots, so it sends slot 14 only after slot 10 is confirmed. Slots 11 to 13
    /// prove nothing, because they can overtake slot 10 on their way to the store.
    async fn has_slot_far_after(&mut self, missing: u64) -> Result<bool, ReadFailure> {
        self.end.store(missing.saturating_add(READ_AHEAD_SLOTS as u64), Ordering::Relaxed);
        while let Some((number, bytes)) = self.next().await? {
            if bytes.is_some() && number - missing >= SLOTS_IN_FLIGHT as u64 {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Reads the first of the slots `numbers`, and as many of the following ones as the store returns with it.
async fn fetch(place: Place, epoch: u64, numbers: Range<u64>) -> Result<Vec<Fetched>, Error> {
    let names: Vec<_> = numbers.clone().map(|number| place.slot_name(epoch, number)).collect();
    let retry = Retry { patience: READ_PATIENCE, ..Retry::within(place.latency(), READ_LIMIT) };
    let error = match retry.run(|| place.store().get_many(&names)).await {
        Ok(found) if !found.is_empty() => return Ok(numbers.zip(found).collect()),
        Ok(_) => Error::new(ErrorKind::Invalid, "the store's get_many returned no result"),
        Err(error) => error,
    };
    Err(error.reworded(format!("cannot read {}: {error}", names[0])))
}

fn lost_slot(place: &Place, name: &str, problem: &str) -> Error {
    let message = format!(
        "the object {name} in {}, a part of the journal, {problem}; check that no lifecycle rule applies to it. Put \
         the object back, or {RECOVERY_FROM_NODE}. If that node's disk is lost too, run `tidewire site init \
         --from-copy --accept-loss` with an empty data_dir, which discards the writes from this object on",
        place.store().location()
    );
    Error::new(ErrorKind::Corrupt, message)
}

pub(super) fn missing_object(place: &Place, name: &str) -> Error {
    let message = format!(
        "the site in {} needs the object {name}, which is missing; check that no lifecycle rule applies to it. Put \
         the object back, or {RECOVERY_FROM_NODE}, or restore a backup",
        place.location()
    );
    Error::new(ErrorKind::Corrupt, message)
}
