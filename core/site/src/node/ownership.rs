//! [`Ownership`], the handle on which a cluster is opened.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_core::clock::{CeilingStore, HybridClock};
use tidewire_core::disk::Disk;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::BootId;
use tidewire_core::meta::MetaStore;
use tokio::time::timeout;

use super::audit::{AuditStatus, Audited, audit};
use super::fitness::await_successor;
use super::moving::move_cluster;
use super::tenure::{ResignOnDrop, Tenure};
use crate::journaled::Journaled;
use crate::protocol::Owner;

/// How long a handover waits for its checkpoint. Without one, the next owner replays more of the journal.
const LAST_CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an owner that is about to stop looks for lost objects.
const LAST_AUDIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a former owner keeps deleting unused objects. The next owner collects the rest.
const LAST_SWEEP_TIMEOUT: Duration = Duration::from_millis(500);

/// One period in which a node owns the cluster. Cheap to clone; the node resigns when the last clone is dropped.
#[derive(Clone)]
pub struct Ownership {
    tenure: Arc<Tenure>,
    _resigns: Arc<ResignOnDrop>,
}

impl std::fmt::Debug for Ownership {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ownership").field("epoch", &self.tenure.owner.epoch()).finish_non_exhaustive()
    }
}

impl Ownership {
    pub(super) fn new(tenure: Arc<Tenure>) -> Self {
        Self { _resigns: Arc::new(ResignOnDrop(tenure.owner.clone())), tenure }
    }

    /// Returns the disk that the cluster must use.
    ///
    /// On this disk, locking the data directory succeeds although the node holds the lock. Once the node stands by
    /// again, nothing can be changed through it or through the files that it has opened.
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.tenure.dir.disk.clone()
    }

    /// Returns the logs and the metadata, whose changes go through the journal.
    pub fn journaled(&self) -> &Journaled {
        &self.tenure.journaled
    }

    /// Returns the handle for the lease, the descriptor and the journal's figures.
    pub fn owner(&self) -> &Owner {
        &self.tenure.owner
    }

    /// Returns the cluster's metadata.
    pub fn meta(&self) -> Arc<dyn MetaStore> {
        self.tenure.journaled.meta()
    }

    /// Returns the store of the clock's ceiling.
    pub fn ceiling(&self) -> Arc<dyn CeilingStore> {
        self.tenure.owner.ceiling()
    }

    /// Returns the boot id that all nodes use on links to peers.
    pub fn boot_id(&self) -> BootId {
        self.tenure.owner.descriptor().boot_id()
    }

    /// Returns which objects the store has lost, and whether the owner is able to check that.
    pub fn audit_status(&self) -> AuditStatus {
        let checkpointer = &self.tenure.checkpointer;
        let deletes_failing = checkpointer.sweeper.failing.lock().clone();
        AuditStatus { deletes_failing, ..checkpointer.audit.lock().clone() }
    }

    /// Checks all objects that the site needs, and stores the data of lost ones again. Call this before stopping the
    /// cluster for a handover, because the node's disk may go away with it. A slow store is checked only briefly.
    ///
    /// # Errors
    /// Fails like [`checkpoint`](Self::checkpoint) if objects are lost and cannot be replaced.
    pub async fn repair_store(&self) -> Result<(), Error> {
        let checkpointer = &self.tenure.checkpointer;
        let _best_effort = timeout(LAST_AUDIT_TIMEOUT, audit(checkpointer, &mut Audited::default())).await;
        if self.audit_status().lost.is_empty() { Ok(()) } else { checkpointer.checkpoint().await }
    }

    /// Publishes the site's time, and keeps judging whether this node is fit to own the site. Once it has been unfit for
    /// a while, returns the name of a fit standby, to which the caller should hand the site over. It does the same
    /// once a fit standby has been closer to the database for a minute. Cancel-safe.
    pub async fn fit_successor(&self, clock: &HybridClock, has_peers: impl Fn() -> bool) -> String {
        await_successor(&self.tenure, clock, has_peers).await
    }

    /// Records that the cluster is open, which completes the takeover.
    pub fn opened(&self) {
        let open = self.tenure.started.elapsed();
        self.tenure.context.found_damage.store(false, Ordering::Relaxed);
        self.tenure.context.accepts_clock.store(false, Ordering::Relaxed);
        self.tenure.context.update(|view| {
            view.last_takeover.iter_mut().for_each(|phases| phases.open = phases.open.or(Some(open)));
        });
    }

    /// Releases a cluster that could not be opened, so that another node can try.
    ///
    /// Before this node claims the cluster again, it verifies its files and waits for
    /// [`Tuning::backoff`](super::Tuning::backoff). The first `Corrupt` error may be due to a local file, which the node
    /// can fetch again. It then waits for only one lease, and this returns `true` to say that another attempt is
    /// worthwhile.
    pub async fn open_failed(&self, error: &Error) -> bool {
        let (tenure, config) = (&self.tenure, &self.tenure.context.config);
        let may_recover =
            error.kind() == ErrorKind::Corrupt && !tenure.context.found_damage.swap(true, Ordering::Relaxed);
        let backoff = if may_recover { config.lease } else { config.tuning.backoff };
        tracing::error!(%error, ?backoff, "cannot open the site; leaving it to another node");
        tenure.distrusts_files.store(true, Ordering::Relaxed);
        // If this fails, the others take over when the lease expires.
        let _released = tenure.owner.release(None).await;
        tenure.context.delay_claims(backoff);
        if let Err(error) = tenure.end().await {
            tracing::debug!(%error, "cannot clean up after the ownership");
        }
        may_recover
    }

    /// Stores a checkpoint that contains every write acknowledged before the call.
    ///
    /// # Errors
    /// Fails if the store or the disk does, or if the node resigns. The node keeps trying in the background.
    pub async fn checkpoint(&self) -> Result<(), Error> {
        self.tenure.checkpointer.checkpoint().await
    }

    /// Ends the ownership as a crash would. If `reason` is of kind `Corrupt`, the node verifies all local files and
    /// fetches the damaged ones again.
    pub fn resign(&self, reason: Error) {
        if reason.kind() == ErrorKind::Corrupt {
            self.tenure.distrusts_files.store(true, Ordering::Relaxed);
        }
        self.tenure.owner.resign(reason);
    }

    /// Waits until the ownership has ended, and returns the reason. Cancel-safe.
    pub async fn resigned(&self) -> Error {
        self.tenure.owner.resigned().await.cause
    }

    /// Hands a stopped cluster over to the node `to`, or to any node. This node does not claim it again for one lease.
    ///
    /// # Errors
    /// Fails if the node has resigned or the store does not respond. The ownership has ended in any case, and the
    /// standbys take over when the lease expires.
    pub async fn release(&self, to: Option<&str>) -> Result<(), Error> {
        let tenure = &self.tenure;
        if tenure.owner.resignation().is_none() {
            let checkpoint = async {
                tenure.journaled.settled().await;
                // Stopping usually ends with a checkpoint of new snapshots. Another would only delay the handover.
                let is_needless = tenure.checkpointer.is_fresh() && self.audit_status().lost.is_empty();
                if is_needless { Ok(()) } else { tenure.checkpointer.checkpoint().await }
            };
            if !matches!(timeout(LAST_CHECKPOINT_TIMEOUT, checkpoint).await, Ok(Ok(()))) {
                tracing::info!("handing over without a final checkpoint");
            }
        }
        let config = &tenure.context.config;
        // If the cluster is reserved for a node that does not claim it, the other standbys come first.
        tenure.context.yield_epoch(tenure.owner.epoch(), config.lease * if to.is_some() { 2 } else { 1 });
        tenure.owner.release(to.map(str::to_owned)).await?;
        tenure.last_copy.save_end(&tenure.owner, &tenure.journaled).await;
        tenure.checkpointer.record_locally().await;
        let checkpointer = &tenure.checkpointer;
        let _unfinished = timeout(LAST_SWEEP_TIMEOUT, checkpointer.sweeper.drain(&checkpointer.named)).await;
        Ok(())
    }

    /// Moves the cluster to the store named `store` while it keeps serving. Dropping the future does not cancel the move.
    ///
    /// The pieces move to the store named `files`. If that is `None`, they stay where they are if they have a store of
    /// their own, and otherwise move to `store` as well. Naming the current `store` moves only the pieces.
    ///
    /// # Errors
    /// Returns `NotFound` if a store is not configured, `Invalid` if nothing would move, and `Conflict` if the target
    /// holds another site, a standby has no settings for it, or another move is in progress. The cluster stays where
    /// it is, unless the node has resigned. In that case, the next owner may find it in either store.
    pub async fn move_to(&self, store: &str, files: Option<&str>) -> Result<(), Error> {
        let (tenure, stores) = (self.tenure.clone(), self.tenure.context.stores());
        let cluster = &tenure.context.config.cluster;
        let target = stores.place(store, cluster)?;
        let files = files.map(|files| stores.place(files, cluster)).transpose()?;
        let moving = async move {
            tenure.checkpointer.unless_resigned(move_cluster(&tenure.checkpointer, target, files)).await?;
            tenure.context.set_place(tenure.owner.place());
            tenure.moved.notify_one();
            tenure.context.update(|view| {
                if tenure.owner.resignation().is_none() {
                    tenure.show(view);
                }
            });
            Ok(())
        };
        self.tenure.tasks.finish("site move", moving).await
    }
}
