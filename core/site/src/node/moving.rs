//! Moves a cluster to other stores while it serves.
//!
//! Most bytes are copied while writes and checkpoints continue. The journal is held only for the last few pieces and the
//! fence. Until then the source is untouched, so a failed move leaves nothing but unused objects in the target.

use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tokio::time::timeout;

use super::checkpointer::{Checkpointer, Draft};
use super::notes::check_standbys_know;
use crate::checkpoint::{CheckpointList, PieceStore, Relocation};
use crate::protocol::Place;

/// The number of times that the latest checkpoint is copied before checkpoints are paused for the rest.
const COPY_ROUNDS: usize = 3;
/// The longest time that a move waits for a last checkpoint in the source.
const CHECKPOINT_LIMIT: Duration = Duration::from_secs(30);
/// The longest time for which the last upload may hold writes. It is well below their deadline.
const HOLD_LIMIT: Duration = Duration::from_secs(8);

/// Moves the descriptor and the journal to `target`, and the pieces to `files`.
pub(super) async fn move_cluster(
    checkpointer: &Checkpointer,
    target: Place,
    files: Option<Place>,
) -> Result<(), Error> {
    let _alone = checkpointer.moving.try_lock().map_err(|_| {
        Error::new(ErrorKind::Conflict, "the site is already moving; wait until that move has finished")
    })?;
    let (owner, old_files) = (&checkpointer.owner, checkpointer.named.get().checkpoint.store.place.clone());
    let is_same = |one: &Place, other: &Place| one.location() == other.location();
    let default_files = if is_same(&old_files, &owner.place()) { &target } else { &old_files };
    let files = files.unwrap_or_else(|| default_files.clone());
    let moves_files = !is_same(&files, &old_files);
    // If nothing would move, this check says so.
    let target = Some(target).filter(|target| !moves_files || !is_same(target, &owner.place()));
    if let Some(target) = &target {
        owner.check_target(target).await?;
    }
    let targets: Vec<&Place> = target.iter().chain(moves_files.then_some(&files)).collect();
    check_standbys_know(&checkpointer.context, (&owner.place(), &owner.descriptor()), &targets).await?;
    if moves_files {
        check_files_target(checkpointer, &files).await?;
        move_with_files(checkpointer, target.as_ref(), files).await?;
    } else if let Some(target) = &target {
        let mut draft = checkpointer.draft.lock().await;
        try_checkpoint(checkpointer, &mut draft).await;
        fence(checkpointer, &mut draft, target).await?;
    }
    let files = checkpointer.named.get().checkpoint.store.place.location();
    tracing::info!(store = owner.place().location(), files, "the site has moved");
    Ok(())
}

/// Refuses a store in which another site with the same name has its descriptor. Each would delete the other's pieces.
async fn check_files_target(checkpointer: &Checkpointer, files: &Place) -> Result<(), Error> {
    let boot = checkpointer.owner.descriptor().boot;
    if files.read().await?.is_none_or(|found| found.descriptor.boot == boot) {
        return Ok(());
    }
    let message = format!(
        "cannot move the site to {}, because that place holds another site; use an empty prefix",
        files.location()
    );
    Err(Error::new(ErrorKind::Conflict, message))
}

async fn move_with_files(
    checkpointer: &Checkpointer,
    target: Option<&Place>,
    files: Place,
) -> Result<(), Error> {
    let store = PieceStore::new(files, &checkpointer.context.config.random);
    // The pieces carry the epoch in which they are first named, which keeps the collection from deleting them.
    let epoch = checkpointer.owner.epoch() + u64::from(target.is_some());
    let source = checkpointer.named.get().checkpoint.store.clone();
    let mut relocation = Relocation::new(checkpointer.dir.clone(), source, store.clone(), epoch);
    let mut new_draft = None;
    let moved = async {
        for _ in 0..COPY_ROUNDS {
            relocation.copy(&checkpointer.named.get().checkpoint.list.clone()).await?;
        }
        let mut draft = checkpointer.draft.lock().await;
        try_checkpoint(checkpointer, &mut draft).await;
        let list = checkpointer.named.get().checkpoint.list.clone();
        relocation.copy(&list).await?;
        let new_draft = new_draft.insert(Draft::new(store.clone(), relocation.translate(&list)));
        match target {
            Some(target) => fence(checkpointer, new_draft, target).await?,
            None => checkpointer.checkpoint_with(new_draft).await?,
        }
        std::mem::swap(&mut *draft, new_draft);
        Ok(())
    };
    let moved: Result<(), Error> = moved.await;
    // A failed swap ends the ownership, so as long as it lasts, an error means that the source is still the live store.
    let is_abandoned = moved.is_err() && checkpointer.owner.resignation().is_none();
    // After a success, `new_draft` is the old one. `stores reclaim` deletes a store that the descriptor has left.
    if is_abandoned || moved.is_ok() && target.is_none() {
        let draft = new_draft.unwrap_or_else(|| Draft::new(store, CheckpointList::default()));
        checkpointer.sweeper.delete(&draft.store.place.clone(), draft.into_objects());
    }
    moved
}

/// Tries to store a checkpoint in the source. That shortens the hold, but a move must also work if the source is failing.
async fn try_checkpoint(checkpointer: &Checkpointer, draft: &mut Draft) {
    let _best_effort = timeout(CHECKPOINT_LIMIT, checkpointer.checkpoint_with(draft)).await;
}

/// Holds the journal, completes `draft` with the last changes, and moves the descriptor to `target`.
async fn fence(checkpointer: &Checkpointer, draft: &mut Draft, target: &Place) -> Result<(), Error> {
    let epoch = checkpointer.owner.epoch() + 1;
    let prepare = async {
        let hold = checkpointer.owner.hold().await?;
        checkpointer.journaled.applied(hold.next_slot()).await?;
        let mut cut = checkpointer.journaled.cut().await?;
        checkpointer.upload_files(draft, &mut cut, epoch).await?;
        Ok::<_, Error>((hold, cut, checkpointer.upload_list(draft, epoch).await?))
    };
    let (hold, cut, reference) = timeout(HOLD_LIMIT, prepare).await.map_err(|_| {
        let message = format!(
            "the move was abandoned because its last upload held writes for {HOLD_LIMIT:?}; try again when there \
             are fewer writes"
        );
        Error::new(ErrorKind::Unavailable, message)
    })??;
    hold.move_to(target.clone(), reference.clone()).await?;
    cut.stored();
    checkpointer.publish(draft, reference);
    Ok(())
}
