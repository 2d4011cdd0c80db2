//! The owner's scrub, which reads the site's objects back to notice damaged contents.
//!
//! The [audit](super::audit) only checks that objects exist. Names are never reused, so an object with wrong contents is
//! damaged whichever node owns the site by now.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::audit::slots_between;
use super::checkpointer::Checkpointer;
use crate::checkpoint::{CheckpointList, Piece, retry};
use crate::protocol::{Mark, Place, Slot};

/// The time after which an object is read again.
const SCRUB_EVERY: Duration = Duration::from_hours(24);
/// After each read, the scrub pauses for this many times as long, which leaves most of the network to writes.
const PAUSE_FACTOR: u32 = 9;

/// The number of passes in which an object fails to be read from a working store before it counts as lost.
const MAX_FAILURES: u32 = 3;

/// What an object must contain.
enum Expected {
    Slot { epoch: u64, number: u64 },
    List,
    Piece(Piece),
}

impl Expected {
    fn matches(&self, bytes: Bytes) -> bool {
        match self {
            Self::Slot { epoch, number } => Slot::decode(*epoch, *number, bytes).is_ok(),
            Self::List => CheckpointList::decode(&bytes).is_ok(),
            Self::Piece(piece) => piece.matches(&bytes),
        }
    }
}

/// Reads each object once it has lasted for `collect_every`, and then daily. Never returns.
///
/// Most slots and small pieces of a busy site are replaced before that, so they cost no read.
pub(super) async fn scrub_regularly(checkpointer: &Checkpointer) {
    let (context, mut due) = (&checkpointer.context, BTreeMap::new());
    loop {
        sleep(context.config.tuning.note_every).await;
        let objects = needed_objects(checkpointer);
        due.retain(|name, _| objects.contains_key(name));
        let problems: Vec<String> =
            context.view.get().standbys.into_iter().filter_map(|note| note.problem).collect();
        for (name, (place, expected)) in objects {
            let started = Instant::now();
            let (due, failures) =
                due.entry(name.clone()).or_insert((started + context.config.tuning.collect_every, 0));
            // A standby that fails to download an object names it.
            if started < *due && !problems.iter().any(|problem| problem.contains(&name)) {
                continue;
            }
            let descriptor = place.descriptor_name();
            let is_damaged = match retry(|| place.store().get(&name)).await {
                Ok(found) => {
                    (*due, *failures) = (started + SCRUB_EVERY, 0);
                    // The audit reports missing objects.
                    found.is_some_and(|(bytes, _)| !expected.matches(bytes))
                }
                // The whole store is failing, which the owner reports anyway.
                Err(_) if retry(|| place.store().get(&descriptor)).await.is_err() => break,
                // The object may have been archived, or be on a bad sector.
                Err(_) => {
                    *failures += 1;
                    *failures >= MAX_FAILURES
                }
            };
            if is_damaged {
                checkpointer.report_lost(vec![name]);
            }
            sleep(started.elapsed() * PAUSE_FACTOR).await;
        }
    }
}

/// Returns the objects that a takeover would read, by name.
fn needed_objects(checkpointer: &Checkpointer) -> BTreeMap<String, (Place, Expected)> {
    let (named, (place, descriptor, mark)) = (checkpointer.named.get(), checkpointer.owner.last_swap());
    let (checkpoint, mut objects) = (&named.checkpoint, BTreeMap::new());
    for (epoch, numbers) in slots_between(&descriptor, Mark::default(), mark) {
        let slot =
            |number| (place.slot_name(epoch, number), (place.clone(), Expected::Slot { epoch, number }));
        objects.extend(numbers.map(slot));
    }
    let list = checkpoint.reference.iter().map(|reference| (reference.object.clone(), Expected::List));
    let pieces = checkpoint.list.pieces().map(|piece| (piece.object.clone(), Expected::Piece(piece.clone())));
    objects.extend(
        list.chain(pieces).map(|(name, expected)| (name, (checkpoint.store.place.clone(), expected))),
    );
    objects
}
