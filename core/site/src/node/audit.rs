//! The owner's audit, which notices objects that have disappeared from the store.
//!
//! It runs *after* each swap, and checks the objects that the descriptor newly relies on. A rollback of the store cannot
//! remove those later without undoing the swap, which the owner notices too. The owner has everything on its own disk, so
//! its next checkpoint repairs any loss.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use tidewire_core::error::Error;
use tokio::time::{Instant, sleep};

use super::checkpointer::Checkpointer;
use super::rebuild::Checkpoint;
use crate::checkpoint::retry;
use crate::protocol::{CheckpointRef, Descriptor, Folder, Mark, Place};
use crate::store::{StoreError, StoreErrorKind};

/// The number of objects that are read at once because a listing lacks them.
const PARALLEL_READS: usize = 4;
/// Up to this many small slots are read instead of listed. On S3, one listing costs as much as twelve reads.
const FEW_SLOTS: usize = 8;
/// The average size up to which slots count as small.
const SMALL_SLOT_BYTES: u64 = 64 << 10;
/// How often the owner asks its stores how they replicate. It renews its lease about 50 times as often.
const REPLICATION_CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// What the owner has found in the store.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct AuditStatus {
    /// The objects that the descriptor relies on and the store has lost or damaged, until a checkpoint replaces them.
    pub lost: BTreeSet<String>,
    /// When the current series of failed audits began, and the latest error.
    pub failing: Option<(Instant, String)>,
    /// The same for deletes of unused objects.
    pub deletes_failing: Option<(Instant, String)>,
    /// Whether each store of the site replicates asynchronously, or why it cannot tell, by name.
    pub asynchronous: BTreeMap<String, Result<bool, StoreError>>,
}

/// The objects that earlier audits have checked.
#[derive(Default)]
pub(super) struct Audited {
    slots: Mark,
    checkpoint: Option<CheckpointRef>,
    /// The list and the pieces of that checkpoint.
    objects: BTreeSet<String>,
}

/// Audits after each swap. Never returns.
pub(super) async fn audit_regularly(checkpointer: &Checkpointer) {
    let (mut audited, mut begun) = (Audited::default(), Instant::now());
    let (owner, mut named) = (&checkpointer.owner, checkpointer.named.follow());
    loop {
        // A lifecycle rule or a mistake can delete an object at any age.
        if begun.elapsed() >= checkpointer.context.config.tuning.collect_every {
            (audited, begun) = (Audited::default(), Instant::now());
        }
        let revision = owner.descriptor().revision;
        named.mark_seen();
        let error = audit(checkpointer, &mut audited).await.err();
        {
            let failing = &mut checkpointer.audit.lock().failing;
            let since = failing.as_ref().map_or_else(Instant::now, |(since, _)| *since);
            *failing = error.map(|error| (since, error.to_string()));
        }
        tokio::select! {
            biased;
            () = owner.swapped_after(revision) => {}
            () = named.changed() => {}
        }
    }
}

/// Keeps asking the stores of the journal and the checkpoint whether a failover can lose writes. Never returns.
pub(super) async fn check_replication_regularly(checkpointer: &Checkpointer) {
    loop {
        let mut places =
            vec![checkpointer.owner.place(), checkpointer.named.get().checkpoint.store.place.clone()];
        places.dedup_by(|first, second| first.name() == second.name());
        // The site may have moved.
        checkpointer
            .audit
            .lock()
            .asynchronous
            .retain(|name, _| places.iter().any(|place| place.name() == name));
        for place in places {
            let result = place.store().replicates_asynchronously().await;
            if result.as_ref().err().map(StoreError::kind) != Some(StoreErrorKind::Unavailable) {
                checkpointer.audit.lock().asynchronous.insert(place.name().to_owned(), result);
            }
        }
        sleep(REPLICATION_CHECK_INTERVAL).await;
    }
}

/// Checks the objects that the descriptor relies on and `audited` does not cover, and reports the lost ones.
pub(super) async fn audit(checkpointer: &Checkpointer, audited: &mut Audited) -> Result<(), Error> {
    let (owner, named) = (&checkpointer.owner, checkpointer.named.get());
    let (place, descriptor, mark) = owner.last_swap();
    if descriptor.checkpoint != named.checkpoint.reference {
        // A checkpoint is just being completed, and another audit follows it.
        return Ok(());
    }
    let size = owner.journal().size();
    let has_small_slots = size.bytes <= size.slots.saturating_mul(SMALL_SLOT_BYTES);
    let slots = unlisted_slots(&place, &descriptor, (audited.slots, mark), has_small_slots);
    let objects = (audited.checkpoint != descriptor.checkpoint).then(|| objects_of(&named.checkpoint));
    let new_objects = objects.iter().flat_map(|all| all.difference(&audited.objects)).cloned().collect();
    let files = &named.checkpoint.store.place;
    let (slots, pieces) = futures::try_join!(slots, unlisted_in_checkpoint(files, new_objects))?;
    let lost = [missing(&place, slots).await?, missing(files, pieces).await?].concat();
    if !lost.is_empty() {
        // This owner or a successor may have deleted them in the meantime, after storing a newer checkpoint.
        let found = place.read().await?.map(|found| found.descriptor);
        let is_current = |found: Descriptor| {
            (found.epoch, &found.checkpoint, &found.moved)
                == (descriptor.epoch, &descriptor.checkpoint, &None)
        };
        if !found.is_some_and(is_current) {
            return Ok(());
        }
        checkpointer.report_lost(lost);
    }
    audited.slots = mark;
    if let Some(objects) = objects {
        (audited.checkpoint, audited.objects) = (descriptor.checkpoint.clone(), objects);
    }
    Ok(())
}

/// Returns the names of the list and the pieces of a checkpoint.
pub(super) fn objects_of(checkpoint: &Checkpoint) -> BTreeSet<String> {
    let list = checkpoint.reference.iter().map(|reference| reference.object.as_str());
    checkpoint.list.objects().chain(list).map(str::to_owned).collect()
}

/// Returns the numbers of the slots between two marks that `descriptor` relies on, by epoch.
pub(super) fn slots_between(descriptor: &Descriptor, from: Mark, to: Mark) -> Vec<(u64, Range<u64>)> {
    let journals = descriptor.journals.iter().filter(|journal| journal.epoch >= from.epoch);
    journals
        .map(|journal| {
            let (epoch, first) = (journal.epoch, journal.first.max(from.end_in(journal.epoch)));
            (epoch, first..journal.end.unwrap_or(to.end_in(epoch)))
        })
        .collect()
}

/// Returns the slots between two marks that have to be read to know that they exist.
async fn unlisted_slots(
    place: &Place,
    descriptor: &Descriptor,
    (from, to): (Mark, Mark),
    are_small: bool,
) -> Result<Vec<String>, Error> {
    let mut unknown = Vec::new();
    for (epoch, numbers) in slots_between(descriptor, from, to) {
        let names: Vec<String> = numbers.map(|number| place.slot_name(epoch, number)).collect();
        let is_reading_cheaper = are_small && names.len() <= FEW_SLOTS;
        let prefix = place.journal_prefix(epoch);
        unknown.extend(if is_reading_cheaper { names } else { unlisted(place, &prefix, names).await? });
    }
    Ok(unknown)
}

/// Returns the lists and pieces among the sorted `names` that the store does not list.
pub(super) async fn unlisted_in_checkpoint(place: &Place, names: Vec<String>) -> Result<Vec<String>, Error> {
    let (lists_prefix, pieces_prefix) = (place.prefix(Folder::Checkpoints), place.prefix(Folder::Pieces));
    let (lists, pieces) = names.into_iter().partition(|name| name.starts_with(&lists_prefix));
    let (lists, pieces) =
        futures::try_join!(unlisted(place, &lists_prefix, lists), unlisted(place, &pieces_prefix, pieces))?;
    Ok([lists, pieces].concat())
}

/// Returns those of the sorted `names` that a listing of `prefix` lacks. A listing may lag, so they may still exist.
async fn unlisted(place: &Place, prefix: &str, mut names: Vec<String>) -> Result<Vec<String>, Error> {
    // The listing starts just before the first name, which skips the objects of earlier audits.
    let Some(mut after) = names.first().cloned() else { return Ok(names) };
    after.pop();
    let listed: BTreeSet<String> = retry(|| place.store().list(prefix, &after)).await?.into_iter().collect();
    names.retain(|name| !listed.contains(name));
    Ok(names)
}

/// Reads `names` until one is missing, and returns it together with the rest.
///
/// Once one object is known to be lost, uploading the others again is quicker than asking for each of them.
async fn missing(place: &Place, mut names: Vec<String>) -> Result<Vec<String>, Error> {
    let exists =
        |name: String| async move { retry(|| place.store().get(&name)).await.map(|found| found.is_some()) };
    let mut reads = stream::iter(names.clone()).map(exists).buffered(PARALLEL_READS);
    let mut present = 0;
    while reads.try_next().await? == Some(true) {
        present += 1;
    }
    Ok(names.split_off(present))
}
