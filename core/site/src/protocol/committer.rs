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

/// The extra time that a slot gets for each KiB before it is sent again. It assumes that four slots share 1 MB/s,
/// because a copy of an upload that is making progress would only slow it down.
const PATIENCE_PER_KIB: Duration = Duration::from_millis(4);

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
            writes.push(write_slot(term, slot, last_descriptor.clone()).boxed());
            continue;
        }
        if !needs_read {
            // A peek may have overtaken the read. If it ran on into a move, it would take the fence for a takeover.
            read = None;
        } else if read.is_none() {
            read = Some(confirm(term, last_descriptor.clone()).boxed());
        }
        let deadline = oldest_sent.map(|sent| sent + term.config.deadline());
        let confirmed = tokio::select! {
            biased;
            Some(written) = writes.next() => written,
            Some(outcome) = OptionFuture::from(read.as_mut()) => {
                read = None;
                outcome.map(Some)
            }
            () = sleep_if_some(deadline) => Err(term.missed_deadline("a write", &term.journal_health)),
            () = term.wake_committer.notified() => Ok(None),
            () = sleep_if_some(next_send) => Ok(None),
        };
        match confirmed {
            Ok(None) => {}
            Ok(Some(Confirmation { end, descriptor })) => {
                last_descriptor = Some(descriptor);
                term.queue.lock().confirm(end, Instant::now());
                term.slots_changed.notify_waiters();
            }
            Err(resignation) => return resignation,
        }
    }
}

async fn sleep_if_some(until: Option<Instant>) {
    match until {
        Some(until) => sleep_until(until).await,
        None => std::future::pending().await,
    }
}

/// Stores a slot. Also confirms it, if the store reads the descriptor in the same round trip.
async fn write_slot(
    term: &Term,
    slot: OutgoingSlot,
    known: Option<Bytes>,
) -> Result<Option<Confirmation>, Resignation> {
    let current = term.current();
    let (place, epoch) = (&current.place, current.descriptor.epoch);
    let OutgoingSlot { number, entries } = slot;
    // Every attempt sends the same bytes, because an earlier attempt can overwrite a later one.
    let (name, bytes) = (place.slot_name(epoch, number), Slot::encode(epoch, number, &entries));
    drop(entries);
    let mut retry = Retry::forever(place.latency(), &term.journal_health);
    // If the request hangs, its copy still needs time to finish before the deadline.
    let upload_time = PATIENCE_PER_KIB * u32::try_from(bytes.len() / 1024).unwrap_or(u32::MAX);
    let measured = term.queue.lock().upload_time(bytes.len(), Instant::now(), term.config.deadline());
    retry.patience += upload_time.max(measured * 2).min(term.config.deadline() * 2 / 3);
    // An earlier slot that is still on its way could be stored after the read, so the read would prove nothing.
    let is_next = term.queue.lock().stored_end() == number;
    let descriptor_name = place.descriptor_name();
    let peeked = retry.run(|| place.store().put_then_peek(&name, bytes.clone(), &descriptor_name)).await;
    let peeked = peeked.map_err(Resignation::failed)?;
    term.queue.lock().mark_stored(number);
    let Some(descriptor) = peeked.filter(|_| is_next) else { return Ok(None) };
    check_owner(&current.descriptor, &descriptor, known)?;
    Ok(Some(Confirmation { end: number + 1, descriptor }))
}

/// Confirms the stored slots by checking that no other node has claimed the cluster.
///
/// A claim that this read does not see comes after the slots were stored, so the claiming node will find them.
async fn confirm(term: &Term, known: Option<Bytes>) -> Result<Confirmation, Resignation> {
    let end = term.queue.lock().stored_end();
    let current = term.current();
    let (place, name) = (&current.place, current.place.descriptor_name());
    let retry = Retry::forever(place.latency(), &term.journal_health);
    let found = retry.run(|| place.store().get(&name)).await.map_err(Resignation::failed)?;
    let (descriptor, _) = found.ok_or_else(|| Resignation::failed(place.descriptor_deleted()))?;
    check_owner(&current.descriptor, &descriptor, known)?;
    Ok(Confirmation { end, descriptor })
}

/// Checks a descriptor that was read. `known` has passed the check before, and need not be parsed again.
fn check_owner(own: &Descriptor, read: &Bytes, known: Option<Bytes>) -> Result<(), Resignation> {
    if known.as_ref() == Some(read) {
        return Ok(());
    }
    let found = Descriptor::decode(read).map_err(Resignation::failed)?;
    if is_still_owner(own, &found) { Ok(()) } else { Err(Resignation::deposed(own, &found)) }
}

/// Returns `true` if `found` is the owner's descriptor `own`, or a later one of the same ownership. An earlier revision
/// means that the store has lost writes.
fn is_still_owner(own: &Descriptor, found: &Descriptor) -> bool {
    found.epoch == own.epoch && found.moved.is_none() && found.revision >= own.revision
}
