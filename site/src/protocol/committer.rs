//! The task that writes an owner's slots to the store and confirms them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until};

use super::descriptor::Descriptor;
use super::queue::OutgoingSlot;
use super::retry::Retry;
use super::slot::Slot;
use super::term::{Resignation, Term};

/// The extra time that a slot gets for each KiB before it is sent again. It assumes about 4 MB/s.
const PATIENCE_PER_KIB: Duration = Duration::from_micros(250);

/// The result of a confirming read.
struct Confirmation {
    /// The slots below this one are confirmed.
    end: u64,
    /// The descriptor that was read.
    descriptor: Bytes,
}

/// Sends and confirms slots until the ownership ends.
pub(super) async fn run(term: Arc<Term>) -> Resignation {
    let term = &*term;
    let mut writes = FuturesUnordered::new();
    // One read runs at a time. All slots that are stored in the meantime share the next one.
    let mut read: Option<BoxFuture<'_, Result<Confirmation, Resignation>>> = None;
    let mut last_descriptor = None;
    loop {
        let (now, pace) = (Instant::now(), term.config.pace_on(term.current().place.latency()));
        let (slot, next_send, oldest_sent, needs_read) = {
            let mut queue = term.queue.lock();
            let slot = queue.take_slot(now, pace);
            (
                slot,
                queue.next_send(now, pace),
                queue.oldest_sent(),
                queue.stored_end() > queue.confirmed_end(),
            )
        };
        if let Some(slot) = slot {
            writes.push(write_slot(term, slot).boxed());
            continue;
        }
        if needs_read && read.is_none() {
            read = Some(confirm(term, last_descriptor.take()).boxed());
        }
        let deadline = oldest_sent.map(|sent| sent + term.config.deadline());
        tokio::select! {
            biased;
            Some(written) = writes.next() => match written {
                Ok(number) => term.queue.lock().mark_stored(number),
                Err(resignation) => return resignation,
            },
            Some(outcome) = OptionFuture::from(read.as_mut()) => match outcome {
                Ok(Confirmation { end, descriptor }) => {
                    (read, last_descriptor) = (None, Some(descriptor));
                    term.queue.lock().confirm(end, Instant::now());
                    term.slots_changed.notify_waiters();
                }
                Err(resignation) => return resignation,
            },
            () = sleep_if_some(deadline) => return term.missed_deadline("a write", &term.journal_health),
            () = term.wake_committer.notified() => {}
            () = sleep_if_some(next_send) => {}
        }
    }
}

async fn sleep_if_some(until: Option<Instant>) {
    match until {
        Some(until) => sleep_until(until).await,
        None => std::future::pending().await,
    }
}

/// Stores a slot and returns its number.
async fn write_slot(term: &Term, slot: OutgoingSlot) -> Result<u64, Resignation> {
    let current = term.current();
    let (place, epoch) = (&current.place, current.descriptor.epoch);
    let OutgoingSlot { number, entries } = slot;
    // Every attempt sends the same bytes, because an earlier attempt can overwrite a later one.
    let (name, bytes) = (place.slot_name(epoch, number), Slot::encode(epoch, number, &entries));
    drop(entries);
    let mut retry = Retry::forever(place.latency(), &term.journal_health);
    retry.patience += PATIENCE_PER_KIB * u32::try_from(bytes.len() / 1024).unwrap_or(u32::MAX);
    retry.run(|| place.store().put(&name, bytes.clone())).await.map_err(Resignation::failed)?;
    Ok(number)
}

/// Confirms the stored slots by checking that no other node has claimed the cluster.
///
/// A claim that this read does not see comes after the slots were stored, so the claiming node will find them. `known`
/// is a descriptor that has passed the check before, and need not be parsed again.
async fn confirm(term: &Term, known: Option<Bytes>) -> Result<Confirmation, Resignation> {
    let end = term.queue.lock().stored_end();
    let current = term.current();
    let (place, name) = (&current.place, current.place.descriptor_name());
    let retry = Retry::forever(place.latency(), &term.journal_health);
    let found = retry.run(|| place.store().get(&name)).await.map_err(Resignation::failed)?;
    let (descriptor, _) = found.ok_or_else(|| Resignation::failed(place.descriptor_deleted()))?;
    if known.as_ref() != Some(&descriptor) {
        let found = Descriptor::decode(&descriptor).map_err(Resignation::failed)?;
        if !is_still_owner(&current.descriptor, &found) {
            return Err(Resignation::deposed(&found));
        }
    }
    Ok(Confirmation { end, descriptor })
}

/// Returns `true` if `found` is the owner's descriptor `own`, or a later one of the same ownership. An earlier revision
/// means that the store has lost writes.
fn is_still_owner(own: &Descriptor, found: &Descriptor) -> bool {
    found.epoch == own.epoch && found.moved.is_none() && found.revision >= own.revision
}
