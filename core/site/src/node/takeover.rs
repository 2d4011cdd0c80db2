//! The steps between a claim and an ownership: download, replay and seal.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tokio::time::Instant;

use super::context::NodeContext;
use super::directory::{NodeDirectory, OwnedFiles};
use super::last_copy::LastCopy;
use super::rebuild::Checkpoint;
use super::standby::Claimed;
use super::tenure::Tenure;
use super::view::{Role, TakeoverPhases};
use crate::checkpoint::forget_stored;
use crate::journaled::{Journaled, LocalDir, Metadata};
use crate::protocol::Claim;

/// Turns a claim into an ownership. After a failure, the node leaves the cluster to others for a while.
pub(super) async fn take_over(
    context: &Arc<NodeContext>,
    directory: &NodeDirectory,
    claimed: Claimed,
) -> Result<Arc<Tenure>, Error> {
    let config = &context.config;
    context.update(|view| {
        view.role = Role::TakingOver;
        view.owner = None;
        view.epoch = claimed.claim.epoch();
    });
    let result = complete(context, directory, claimed).await;
    if let Err(error) = &result {
        let is_temporary = error.kind() == ErrorKind::Unavailable;
        context.delay_claims(if is_temporary { config.lease } else { config.tuning.backoff });
        context.update(|view| view.role = Role::Standby);
    }
    result
}

async fn complete(
    context: &Arc<NodeContext>,
    directory: &NodeDirectory,
    Claimed { mut claim, checkpoint, waited, is_chosen }: Claimed,
) -> Result<Arc<Tenure>, Error> {
    let settings_differed = ![0, context.settings_checksum()].contains(&claim.previous().settings);
    let mut phases = TakeoverPhases { claim: waited, settings_differed, ..TakeoverPhases::default() };
    let mut rebuilt = rebuild(directory, &checkpoint, &mut claim, &mut phases).await;
    if let Err(error) = &rebuilt
        && error.kind() == ErrorKind::Corrupt
        && claim.lease().resignation().is_none()
    {
        tracing::warn!(%error, "the local files may be damaged; verifying them against the store");
        rebuilt = match directory.change(forget_stored).await {
            Ok(()) => rebuild(directory, &checkpoint, &mut claim, &mut phases).await,
            Err(error) => Err(error),
        };
    }
    let (dir, metadata, last_copy) = match rebuilt {
        Ok(rebuilt) => rebuilt,
        Err(error) => {
            // If this fails too, the others take over when the lease expires.
            let _released = claim.release().await;
            return Err(error);
        }
    };

    let sealing = Instant::now();
    let owner = claim.seal().await?;
    phases.seal = sealing.elapsed();
    owner.set_settings(context.settings_checksum());
    context.distances.lock().become_owner(is_chosen);
    let trees = context.fitness.lock().become_owner();
    // This node's file may be outdated, so only a reload removes trees.
    owner.change_fitness(|fields| {
        fields.configured_trees.extend(trees);
        fields.configured_trees.sort_unstable();
        fields.configured_trees.dedup();
    });
    tracing::info!(epoch = owner.epoch(), waited = ?phases.claim, download = ?phases.download,
        replay = ?phases.replay, seal = ?phases.seal, "took over the site");
    let journaled = Journaled::start(dir.clone(), metadata, &owner);
    let tenure =
        Tenure::start(context.clone(), directory.clone(), dir, owner, journaled, checkpoint, last_copy);
    context.update(|view| {
        tenure.show(view);
        view.missing_bytes = 0;
        view.problem = None;
        view.takeovers += 1;
        view.last_takeover = Some(phases);
    });
    Ok(tenure)
}

/// Makes the directory equal to the state that the former owner had confirmed.
async fn rebuild(
    directory: &NodeDirectory,
    checkpoint: &Checkpoint,
    claim: &mut Claim,
    phases: &mut TakeoverPhases,
) -> Result<(LocalDir, Metadata, LastCopy), Error> {
    let downloading = Instant::now();
    let dir = directory.access().await?;
    // The standby has downloaded this checkpoint, so this only fetches files that were lost or damaged since.
    match checkpoint.download(&dir).await {
        // A node that has taken over from this one may have deleted the pieces.
        Err(error) if error.kind() == ErrorKind::Corrupt => {
            let explained = claim.explain_missing("").await;
            return Err(if explained.kind() == ErrorKind::Corrupt { error } else { explained });
        }
        downloaded => downloaded?,
    };
    phases.download += downloading.elapsed();
    let replaying = Instant::now();
    let metadata = checkpoint.replay(&dir, claim.journals()).await?;
    let owned = OwnedFiles::of(claim.epoch(), claim.previous());
    let last_copy = LastCopy::begin(directory, &dir, metadata.clone(), owned).await?;
    phases.replay += replaying.elapsed();
    Ok((dir, metadata, last_copy))
}
