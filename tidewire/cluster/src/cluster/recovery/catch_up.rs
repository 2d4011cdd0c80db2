//! Closes the gate of each restored tree until it has caught up with its peers.
//!
//! Peers may hold writes that this site made after the backup was taken, and a new write would reuse the
//! position of one that was already acknowledged. A tree therefore refuses writes until every peer that it is
//! sent to has responded or been sealed, and none is ahead. If a peer is ahead, the tree also refuses reads, and requests a
//! seed. Until then, it closes no new timestamps, so that no peer takes the missing writes for deleted or impossible.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::id::{Hlc, TreeTag};
use tidewire_core::logging::log_at;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::tree::Tree;

use super::Recovery;
use super::later_writes::WriteRequests;
use super::old_seals::OldSeals;
use crate::cluster::recovery_status::LostTrees;
use crate::status::HealthProblem;

/// The first word of [`keys::RESTORED`] once the site has started. Every restore writes another one.
pub(super) const STARTED: &str = "started";
/// The number of reasons that a refusal lists. A hub may wait for hundreds of trees.
const SHOWN_WAITS: usize = 10;
/// The interval between checks of which peers have responded.
pub(super) const LOOK: Duration = Duration::from_millis(500);

impl Recovery {
    /// Checks whether this site was restored and has not caught up. Must run before any tree opens, because a tree may
    /// write on its own.
    pub(in crate::cluster) async fn look_if_restored(&self) -> Result<(), Error> {
        self.recovery_status.unchecked_seals.load(self.context.meta.as_ref()).await?;
        let meta = self.context.meta.clone();
        if let Some(stored) = meta.get(keys::RESTORE_END.key()).await? {
            match <[u8; 8]>::try_from(&stored[..]) {
                Ok(bytes) => *self.recovery_status.end.lock() = Hlc::new(u64::from_le_bytes(bytes)),
                Err(_) => self.record_restore_end().await?,
            }
        }
        let Some(mark) = meta.get(keys::RESTORED.key()).await? else { return Ok(()) };
        let (mark, config) = (String::from_utf8_lossy(&mark), self.context.config());
        self.recovery_status.lost.lock().recall(&mark, &config.trees);
        if !mark.starts_with(STARTED) {
            let started = self.recovery_status.lost.lock().mark(STARTED);
            tidewire_mailbox::begin_restore(meta.as_ref()).await?;
            meta.commit(vec![MetaChange::put(keys::RESTORED.key(), started)]).await?;
        }
        *self.recovery_status.reason.lock() = Some("contacting its peers".to_owned());
        Ok(())
    }

    /// Stores that the restore ends now. Streams then continue in new epochs, also after a restart.
    async fn record_restore_end(&self) -> Result<(), Error> {
        let end = self.context.clock.last();
        let change = MetaChange::put(keys::RESTORE_END.key(), end.get().to_le_bytes().to_vec());
        self.context.meta.commit(vec![change]).await?;
        *self.recovery_status.end.lock() = end;
        Ok(())
    }

    /// Returns the open trees that have to hear from their peers.
    fn recovering_trees(&self) -> Vec<Tree> {
        self.trees.all().into_iter().filter(|tree| self.recovery_status.may_lack_writes(tree)).collect()
    }

    /// Returns the open trees that are recovering or have recovered.
    fn restored_trees(&self) -> Vec<Tree> {
        let (recovered, mut trees) = (self.recovery_status.lost.lock().recovered.clone(), self.trees.all());
        trees.retain(|tree| {
            self.recovery_status.may_lack_writes(tree) || recovered.contains(&tree.identity().tree)
        });
        trees
    }

    /// Blocks writes to the recovering trees, or updates the reason for that.
    pub(super) fn block_writes(&self, reason: String, dead_ends: Vec<HealthProblem>) {
        *self.recovery_status.reason.lock() = Some(reason);
        *self.recovery_status.dead_ends.lock() = dead_ends;
        self.trees.all().iter().for_each(|tree| self.recovery_status.hold_writes(tree));
    }

    /// Starts a task that unblocks writes once the missing ones have been recovered from peers.
    pub(in crate::cluster) fn catch_up(self: &Arc<Self>) {
        if self.recovery_status.reason.lock().is_none() {
            return;
        }
        tracing::info!(
            "this site was restored from a backup or is rejoining, and accepts no writes until it has heard from its peers"
        );
        let (weak, mut rounds) = (std::sync::Arc::downgrade(self), self.context.tasks.background_loop(LOOK));
        let mut seals = OldSeals::of(self);
        self.add_late_trees();
        self.context.tasks.spawn("catch up after a restore", async move {
            let mut requests = WriteRequests::default();
            loop {
                let Some(recovery) = weak.upgrade() else { return };
                match recovery.look_who_is_missing(&mut requests, &mut seals).await {
                    Ok(true) => return,
                    Ok(false) => rounds.succeeded(),
                    Err(error) => {
                        log_at!(rounds.log_level(), %error, "cannot catch up after the restore; retrying")
                    }
                }
                // A peer that is ahead closes the gate at once. The changes that this round has made itself must not
                // start the next, or a tree that fails to open would be retried without a pause.
                let answers = recovery.links.changes.follow();
                drop(recovery);
                tokio::select! { biased;
                    goes_on = rounds.next_round() => if !goes_on { return },
                    () = answers.changed() => {}
                }
            }
        });
    }

    /// Requests missing writes from peers, and opens the trees that lack none. Returns `true` once all are open.
    async fn look_who_is_missing(
        &self,
        requests: &mut WriteRequests,
        seals: &mut OldSeals,
    ) -> Result<bool, Error> {
        // The seals are read first. A site that is resumed in between is then awaited twice, instead of not at all.
        let (mut waits, mut dead_ends) = (seals.waits(self), Vec::new());
        let (has_doubts, additions) = (!waits.is_empty(), self.recovery_status.lost.lock().additions);
        waits.extend(self.open_lost_trees().await?);
        let (mut complete, mut behind, is_all_open) = (Vec::new(), BTreeSet::new(), waits.is_empty());
        let unanswered = self.recovery_status.lost.lock().unanswered.clone();
        let mut waiting: BTreeSet<String> = unanswered.into_iter().map(|tree| tree.name).collect();
        waits.extend(waiting.iter().map(|tree| format!("tree {tree} is created when its edge site calls")));
        for tree in self.recovering_trees() {
            let recovery = requests.request(self, &tree).await?;
            behind.extend(recovery.is_behind.then(|| tree.identity().tree.clone()));
            waiting.extend((!recovery.waits.is_empty()).then(|| tree.identity().tree.to_string()));
            complete.extend(recovery.waits.is_empty().then_some(tree));
            waits.extend(recovery.waits);
            dead_ends.extend(recovery.dead_end);
        }
        self.recovery_status.lost.lock().behind = behind;
        // Only its partners can tell a tree whether they have the rest of its batches.
        let awaits_only_edges = is_all_open && waiting.iter().all(|tree| self.links.is_edge_tree(tree));
        let has_all_parts = |tree: &Tree| {
            let partners = tree.partners().trees();
            partners.is_empty()
                || awaits_only_edges && waiting.iter().all(|it| !partners.contains(&TreeTag::of(it)))
        };
        complete.retain(|tree| !has_doubts && has_all_parts(tree));
        let checks_seals = seals.is_check_due(!waits.is_empty() && complete.is_empty());
        if checks_seals {
            waits.push("checking whether the seals in the backup still apply".to_owned());
        }
        if waits.is_empty() {
            return self.end_catching_up(seals, additions).await;
        }
        if waits.len() > SHOWN_WAITS {
            let others = waits.split_off(SHOWN_WAITS).len();
            waits.push(format!("and {others} more"));
        }
        self.block_writes(waits.join("; "), dead_ends);
        if checks_seals {
            self.context.tasks.stop_token().run_until_cancelled(seals.check(self)).await;
        } else if !complete.is_empty() {
            self.open_complete_trees(&complete, seals).await?;
        } else if awaits_only_edges && requests.has_waited_for_calls() {
            // This includes the trees that share batches with a waiting one.
            waiting.extend(self.recovering_trees().iter().map(|tree| tree.identity().tree.to_string()));
            self.narrow_to_edge_trees(waiting).await?;
        }
        Ok(false)
    }

    /// Lets trees accept writes while others still wait. After a restart, they ask their peers again.
    async fn open_complete_trees(&self, trees: &[Tree], seals: &OldSeals) -> Result<(), Error> {
        let _closed = self.trees.opening.lock().await;
        seals.store_unasked(self).await?;
        for tree in trees.iter().filter(|tree| !tree.partners().trees().is_empty()) {
            tree.partners().settle_own_parts(&self.restored_trees()).await?;
        }
        self.record_restore_end().await?;
        for tree in trees {
            self.recovery_status.lost.lock().recovered.insert(tree.identity().tree.clone());
            self.recovery_status.hold_writes(tree);
            self.replace_copies_of_readers(tree);
            tracing::info!(tree = %tree.identity().tree, "a restored tree has caught up and accepts writes");
        }
        Ok(())
    }

    /// Accepts writes again and returns `true`, unless another tree has begun to rejoin since `additions` was read.
    async fn end_catching_up(&self, seals: &OldSeals, additions: u64) -> Result<bool, Error> {
        let _closed = self.trees.opening.lock().await;
        if self.recovery_status.lost.lock().additions != additions {
            return Ok(false);
        }
        seals.store_unasked(self).await?;
        let (trees, recovering) = (self.restored_trees(), self.recovering_trees());
        for tree in &recovering {
            tree.partners().settle_own_parts(&trees).await?;
        }
        self.record_restore_end().await?;
        self.lifecycle.clear_restore_mark().await?;
        *self.recovery_status.reason.lock() = None;
        *self.recovery_status.lost.lock() = LostTrees::default();
        self.trees.all().iter().for_each(|tree| self.recovery_status.hold_writes(tree));
        recovering.iter().for_each(|tree| self.replace_copies_of_readers(tree));
        tracing::info!("the restored site has caught up with its peers and accepts writes");
        Ok(true)
    }
}
