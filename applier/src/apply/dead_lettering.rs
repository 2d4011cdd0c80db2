//! Handles records that can never be applied. The peer resends them a few times, and then they are stored as dead
//! letters or refused. The `faults` module detects such records, and this module acts on them.

use crate::admission::stale_records::{name_of, no_room};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use tidewire_core::dead_letters::Letter;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::tree::{ApplyTarget, Applying, Progress, ReadyGroup};
use tidewire_core::wal::Chain;

use crate::admission::faults::{Fault, TRIES};
use crate::admission::gate::GaveUp;
use crate::apply::applier::Applier;
use crate::links::port::{Ending, Port};
use crate::observe::metrics::Origins;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// Returns the dead letters to store for a page that contains invalid records.
///
/// # Errors
/// Fails if the peer should resend the page first, or if the tree cannot store the dead letters.
pub(crate) fn judge(applier: &Applier, peer: &ClusterId, faults: Vec<Fault>) -> Result<Vec<Letter>, Refusal> {
    let Some(Fault { kind, letter }) = faults.first() else { return Ok(Vec::new()) };
    let (kind, dot) = (*kind, letter.dot());
    let detail = format!(
        "the record {}/{}/{} from {peer} can never be applied: {}",
        applier.name(dot.origin),
        dot.partition,
        dot.offset,
        letter.reason
    );
    let letters: Vec<Letter> = faults.into_iter().map(|fault| fault.letter).collect();
    match applier.target().cannot_park(&letters) {
        Some(error) if error.kind() == ErrorKind::Refused => return Err(Refusal::new(kind, detail)),
        Some(error) => {
            let detail = format!("{detail}; later records are not accepted because {error}");
            return Err(Refusal::new(RefusalKind::DeadLettersFull, detail));
        }
        None => {}
    }
    match applier.attempts().count(dot) {
        tries if tries < TRIES => {
            let detail = format!("{detail}; it is parked as a dead letter after {TRIES} attempts");
            Err(Refusal::new(RefusalKind::Unavailable, detail))
        }
        _ => Ok(letters),
    }
}

/// Parks the dead letters durably, then hands the groups to the tree.
pub(crate) async fn park_and_take_over(
    target: &dyn ApplyTarget,
    letters: Vec<Letter>,
    groups: Vec<ReadyGroup>,
    behind: Option<Chain>,
) -> Result<Applying, Error> {
    if !letters.is_empty() {
        target.park(letters).await?;
    }
    target.take_over(groups, behind).await
}

/// Counts a page or heartbeat of an origin that was taken, or ends the session that brought it.
pub(crate) fn record_admission(
    origins: &Mutex<Origins>,
    port: &Port,
    origin: OriginTag,
    taken: Result<u64, Refusal>,
) {
    let origins = origins.lock();
    let metrics = origins.get(&origin).map(|(_, metrics)| metrics);
    match taken {
        Ok(duplicates) => {
            metrics.inspect(|metrics| _ = metrics.duplicates.inc_by(duplicates));
        }
        Err(refusal) => {
            if refusal.kind == RefusalKind::Gap {
                metrics.inspect(|metrics| _ = metrics.gaps.inc());
            }
            port.end(Ending::Refused(refusal));
        }
    }
}

/// Logs and counts records that were applied without their dependencies.
pub(crate) fn report_given_up(applier: &Applier, origins: &Mutex<Origins>, given_up: &GaveUp) {
    let GaveUp { origin, on, until, records } = *given_up;
    tracing::warn!(
        tree = %applier.identity().tree,
        origin = applier.name(origin),
        waited_for = applier.name(on),
        %until,
        records,
        "applied without its dependencies, as on_stall allows"
    );
    if let Some((_, series)) = origins.lock().get(&origin) {
        series.gave_up.inc_by(records);
    }
}

/// Adds stale records to the dead letters of their page. Returns `false` if there is no room. In that case a relay's
/// link restarts without the origin, and the origin's direct link is refused.
pub(crate) fn take_late(
    applier: &Applier,
    port: &Port,
    applied: &Progress,
    letters: &mut Vec<Letter>,
    late: Vec<Letter>,
) -> bool {
    let known: BTreeSet<_> = letters.iter().map(name_of).collect();
    letters.extend(late.into_iter().filter(|letter| !known.contains(&name_of(letter))));
    let (Some(error), Some(origin)) =
        (applier.target().cannot_park(letters), letters.first().map(|letter| letter.origin))
    else {
        return true;
    };
    if origin == port.peer.tag() {
        port.end(Ending::Refused(no_room(&port.peer, letters.len(), &error)));
        return false;
    }
    let detail = applier.left_out().note(origin, applied.watermarks.origin(origin), letters, &error);
    let (tree, name) = (&applier.identity().tree, applier.name(origin));
    tracing::warn!(%tree, peer = %port.peer, origin = name, detail,
        "excluding an origin from the links that forward it");
    port.end(Ending::Goodbye(
        "records of a forwarded origin arrived too late, so that origin is excluded from the link",
    ));
    false
}
