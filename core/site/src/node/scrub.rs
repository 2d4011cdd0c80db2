//! The owner's scrub, which reads the site's objects back to notice damaged contents.
//!
//! The [audit](super::audit) only checks that objects exist. Names are never reused, so an object with wrong contents is
//! damaged whichever node owns the site by now.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::audit::slots_between;
use super::checkpointer::Checkpointer;
use crate::checkpoint::{CheckpointList, Piece, retry};
use crate::protocol::{Mark, Place, Slot};

/// The time after which an object is read again.
const SCRUB_EVERY: Duration = Duration::from_hours(24);
/// After each read, the scrub pauses for this many times as long, which leaves most of the network to writes.
const PAUSE_FACTOR: u32 = 9;

/// What an object must contain.
enum Expected {
    Slot { epoch: u64, number: u64 },
    List,
    Piece(Piece),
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
            let due = due.entry(name.clone()).or_insert(started + context.config.tuning.collect_every);
            // A standby that fails to download an object names it.
            if started < *due && !problems.iter().any(|problem| problem.contains(&name)) {
                continue;
            }
            // The audit reports a store that fails, and objects that are missing.
            let Ok(found) = retry(|| place.store().get(&name)).await else { break };
            *due = started + SCRUB_EVERY;
            let is_damaged = found.is_some_and(|(bytes, _)| match expected {
                Expected::Slot { epoch, number } => Slot::decode(epoch, number, bytes).is_err(),
                Expected::List => CheckpointList::decode(&bytes).is_err(),
                Expected::Piece(piece) => !piece.matches(&bytes),
            });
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
