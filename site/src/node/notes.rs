//! The notes in which standbys report their state. Nothing but status depends on them.

use std::time::Duration;

use tidewire_core::error::Error;

use super::context::NodeContext;
use super::view::StandbyNote;
use crate::checkpoint::retry;
use crate::protocol::{Descriptor, Folder, Place};

/// A note is ignored once it has missed this many renewals.
const MISSED_NOTES: u32 = 3;
/// The age at which the note of a node that never came back is deleted.
const DELETE_AFTER: Duration = Duration::from_hours(24);

/// Writes this node's note.
pub(super) async fn write_note(context: &NodeContext) -> Result<(), Error> {
    let (config, view, place) = (&context.config, context.view.get(), context.place());
    let note = StandbyNote {
        name: config.name.clone(),
        url: config.url.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        settings_checksum: context.settings_checksum(),
        missing_bytes: view.missing_bytes,
        problem: view.problem,
        written_ms: config.wall.now_millis(),
    };
    let bytes = serde_json::to_vec(&note).expect("a note contains only strings and numbers");
    Ok(place.store().put(&place.node_name(&config.name), bytes.into()).await?)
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
    let (store, prefix, config) = (place.store(), place.prefix(Folder::Nodes), &context.config);
    let owner = descriptor.owner.as_ref().map(|owner| place.node_name(&owner.node));
    let mut standbys = Vec::new();
    for name in retry(|| store.list(&prefix, "")).await? {
        if Some(&name) == owner.as_ref() {
            continue;
        }
        let found = retry(|| store.get(&name)).await?;
        let Some(note) = found.and_then(|(bytes, _)| serde_json::from_slice::<StandbyNote>(&bytes).ok())
        else {
            continue;
        };
        let age = Duration::from_millis(config.wall.now_millis().saturating_sub(note.written_ms));
        if age <= config.tuning.note_every * MISSED_NOTES {
            standbys.push(note);
        } else if age > DELETE_AFTER {
            let _best_effort = store.delete(&name).await;
        }
    }
    context.update(|view| view.standbys.clone_from(&standbys));
    Ok(standbys)
}
