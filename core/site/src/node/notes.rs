//! The notes in which standbys report their state. They serve status and the checks before a handover or a move, and
//! the safety of the data never depends on them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::Feature;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::context::NodeContext;
use super::distance::measure_standby;
use super::fitness::StandbyFitness;
use super::view::StandbyNote;
use crate::checkpoint::retry;
use crate::protocol::{Descriptor, Folder, Place};
use crate::store::Latency;

/// A note is ignored once it has missed this many renewals.
const MISSED_NOTES: u32 = 3;
/// The age at which the note of a node that never came back is deleted.
const DELETE_AFTER: Duration = Duration::from_hours(24);
/// The shortest time between two notes, because a bucket may limit how often an object is replaced.
const NOTE_GAP: Duration = Duration::from_secs(1);
/// The interval of notes during a download, and in a store that does not charge for requests.
const SHORT_INTERVAL: Duration = Duration::from_secs(3);
/// How long a standby may take to write a new note after a reload.
const RELOAD_DELAY: Duration = Duration::from_secs(3);

/// A note as it is stored.
#[derive(Serialize, Deserialize)]
struct StoredNote {
    #[serde(flatten)]
    note: StandbyNote,
    /// Whether the node has stopped because the store lacks writes that it has seen. Nothing renews such a note, so it
    /// stays valid until it is deleted.
    #[serde(default)]
    refuses: bool,
    /// The features of trees that the node supports. An owner with release 0.6 uses only those that all nodes name.
    #[serde(default)]
    features: Vec<String>,
    #[serde(flatten)]
    standing: StandbyFitness,
}

/// Returns whether the node that wrote a note is probably still running.
fn is_recent(context: &NodeContext, note: &StandbyNote) -> bool {
    age(context, note) <= context.config.tuning.note_every * MISSED_NOTES
}

fn age(context: &NodeContext, note: &StandbyNote) -> Duration {
    Duration::from_millis(context.site_millis().saturating_sub(note.written_ms))
}

/// Returns the interval at which notes are written and read in `place`.
pub(super) fn note_interval(context: &NodeContext, place: &Place) -> Duration {
    let longest = context.config.tuning.note_every.max(Duration::from_millis(1));
    if place.store().latency() == Latency::Database { longest.min(SHORT_INTERVAL) } else { longest }
}

/// Writes this node's note regularly, and whenever `wanted` is notified.
pub(super) async fn write_notes(context: &NodeContext, wanted: &Notify) -> Infallible {
    // The first note waits until the store is known to hold the cluster.
    wanted.notified().await;
    let (limit, mut written_in) = (context.config.tuning.note_every, None);
    loop {
        let place = context.place();
        // Before the first note, one from another process may simply be left from before a restart.
        if written_in == Some(place.location()) {
            let _best_effort = timeout(SHORT_INTERVAL, check_for_namesake(context, &place)).await;
        }
        match timeout(limit, write_note(context, &place, false)).await {
            Ok(Ok(())) => written_in = Some(place.location()),
            Ok(Err(error)) => tracing::debug!(%error, "cannot write the standby's note"),
            Err(_) => {}
        }
        let (view, mut interval) = (context.view.get(), note_interval(context, &place));
        if view.missing_bytes > 0 && view.problem.is_none() {
            interval = interval.min(SHORT_INTERVAL);
        }
        futures::join!(sleep(NOTE_GAP.min(interval)), measure_standby(context, &place));
        let _is_due = timeout(interval.saturating_sub(NOTE_GAP), wanted.notified()).await;
    }
}

/// Checks whether another process with this node's name has replaced its note.
async fn check_for_namesake(context: &NodeContext, place: &Place) {
    let Ok(found) = place.store().get(&place.node_name(&context.config.name)).await else { return };
    let note = found.and_then(|(bytes, _)| serde_json::from_slice::<StandbyNote>(&bytes).ok());
    context.set_namesake(Namesake::Standby, note.is_some_and(|note| note.process != context.process));
}

/// The role of another process that has this node's name.
#[derive(Clone, Copy)]
pub(super) enum Namesake {
    Owner,
    Standby,
}

/// Writes this node's note. `refuses` says that the node is about to stop, because the store has gone back in time.
pub(super) async fn write_note(context: &NodeContext, place: &Place, refuses: bool) -> Result<(), Error> {
    let (config, view) = (&context.config, context.view.get());
    let note = StandbyNote {
        name: config.name.clone(),
        url: config.url.clone(),
        process: context.process,
        has_namesake: view.has_namesake,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        settings_checksum: context.settings_checksum(),
        stores: context.store_locations(),
        missing_bytes: view.missing_bytes,
        problem: view.problem,
        written_ms: context.site_millis(),
    };
    let round_trip_ms = context.distances.lock().own();
    let standing = StandbyFitness { round_trip_ms, ..context.fitness.lock().own.clone() };
    let features = Feature::all().map(|feature| feature.name().to_owned()).collect();
    let bytes = serde_json::to_vec(&StoredNote { note, refuses, features, standing })
        .expect("a note contains only strings and numbers");
    Ok(place.store().put(&place.node_name(&config.name), bytes.into()).await?)
}

/// Refuses a move to `targets` if a standby has no settings for one of them, because that standby would stop.
pub(super) async fn check_standbys_know(
    context: &NodeContext,
    (place, descriptor): (&Place, &Descriptor),
    targets: &[&Place],
) -> Result<(), Error> {
    let check = || async {
        // A move must also work if the source is failing, so the last known notes may have to do.
        let _best_effort = timeout(SHORT_INTERVAL, refresh_standbys(context, place, descriptor)).await;
        let mut standbys = context.view.get().standbys;
        standbys.retain(|standby| standby.problem.is_none() || is_recent(context, standby));
        for target in targets {
            let (name, location) = (target.name(), target.store().location());
            if let Some(standby) = standbys.iter().find(|standby| !standby.stores.contains(&location)) {
                let message = format!(
                    "standby {} has no settings for store {name} ({location}), so it could not follow the move; add \
                     [stores.{name}] to its file and send it SIGHUP, or stop it",
                    standby.name
                );
                return Err(Error::new(ErrorKind::Conflict, message));
            }
        }
        Ok(())
    };
    if check().await.is_ok() {
        return Ok(());
    }
    sleep(RELOAD_DELAY).await;
    check().await
}

/// Deletes this node's note.
pub(super) async fn delete_note(context: &NodeContext) -> Result<(), Error> {
    let place = context.place();
    Ok(place.store().delete(&place.node_name(&context.config.name)).await?)
}

/// Reads the recent notes of all nodes but the owner, and puts them into the view.
pub(super) async fn refresh_standbys(
    context: &NodeContext,
    place: &Place,
    descriptor: &Descriptor,
) -> Result<Vec<StandbyNote>, Error> {
    let owner = descriptor.owner.as_ref().map(|owner| place.node_name(&owner.node));
    let (mut standbys, mut standings) = (Vec::new(), BTreeMap::new());
    for (name, StoredNote { note, refuses, standing, .. }) in read_notes(place).await? {
        // The owner's own note is out of date, unless it comes from a second process with that name.
        if Some(&name) == owner.as_ref() && !note.has_namesake {
            continue;
        }
        if age(context, &note) > DELETE_AFTER {
            let _best_effort = place.store().delete(&name).await;
            continue;
        }
        if refuses || is_recent(context, &note) {
            // A node that has exited no longer knows what time it is.
            let clock_agrees = standing.clock_agrees && !refuses;
            standings.insert(note.name.clone(), StandbyFitness { clock_agrees, ..standing });
            standbys.push(note);
        }
    }
    context.fitness.lock().standbys = standings;
    context.update(|view| view.standbys.clone_from(&standbys));
    Ok(standbys)
}

/// Returns the name of a node that has stopped because the store went back in time.
pub(super) async fn find_refusing_node(place: &Place) -> Result<Option<String>, Error> {
    Ok(read_notes(place)
        .await?
        .into_iter()
        .find(|(_, stored)| stored.refuses)
        .map(|(_, stored)| stored.note.name))
}

/// Returns the readable notes, with the names of their objects.
async fn read_notes(place: &Place) -> Result<Vec<(String, StoredNote)>, Error> {
    let (store, prefix, mut notes) = (place.store(), place.prefix(Folder::Nodes), Vec::new());
    for name in retry(|| store.list(&prefix, "")).await? {
        let found = retry(|| store.get(&name)).await?;
        notes.extend(
            found.and_then(|(bytes, _)| serde_json::from_slice(&bytes).ok()).map(|note| (name, note)),
        );
    }
    Ok(notes)
}
