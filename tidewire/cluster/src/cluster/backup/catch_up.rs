//! Blocks writes after a restore until the site has caught up with its peers.
//!
//! Peers may hold writes that this site made after the backup was taken, and a new write would reuse the
//! position of one that was already acknowledged. Writes therefore stay blocked until every peer that this
//! site sends to has responded or been sealed, and none is ahead. If a peer is ahead, this module requests a
//! seed from it. Until then, the site also closes no new timestamps, so that no peer takes the missing writes for
//! deleted or impossible.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::cursors::Consumer;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, TreeName};
use tidewire_core::logging::log_at;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::tree::{LogView, SeedWish, Tree};
use tidewire_shipper::{ShipError, ShipperState};
use tokio::time::Instant;

use super::lost_trees::LostTrees;
use super::old_seals::{OldSeals, UncheckedSeals};
use super::seed_retries::SeedRetries;
use crate::cluster::handle::Cluster;
use crate::cluster::meta_store::Meta;
use crate::cluster::peers::links::{Links, PEER};
use crate::status::causes::site as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// The trees that were seeded, with the time at which their peers were contacted again.
type SeededTrees = SmallMap<TreeName, Option<Instant>>;

/// The first word of [`keys::RESTORED`] once the site has started. Every restore writes another one.
const STARTED: &str = "started";
/// How long a reachable peer may take to respond.
const ANSWER: Duration = Duration::from_secs(3);
/// The interval between checks of which peers have responded.
const LOOK: Duration = Duration::from_millis(500);

/// The state of a site that is catching up after a restore.
#[derive(Debug, Default)]
pub(in crate::cluster) struct RestoreState {
    /// The reason the site blocks writes, or `None` if it was not restored or has caught up.
    reason: Mutex<Option<String>>,
    /// The trees whose later writes no peer can send back. `reason` describes them too.
    dead_ends: Mutex<Vec<HealthProblem>>,
    /// The sites that an operator has sealed since the start.
    confirmed_seals: Mutex<BTreeSet<ClusterId>>,
    unchecked_seals: UncheckedSeals,
    /// The value of [`keys::RESTORE_END`], or zero if the site was never restored.
    end: Mutex<Hlc>,
    /// Never locked before `reason`.
    pub(super) lost: Mutex<LostTrees>,
}

/// The peers that a tree waits for.
#[derive(Debug, Default, PartialEq, Eq)]
struct AwaitedPeers {
    /// Peers that have not responded yet.
    unheard: BTreeSet<ClusterId>,
    /// One of them that cannot respond, because its link is paused on either side.
    paused: Option<ClusterId>,
    /// Peers that have writes from this site that the backup lacks.
    ahead: BTreeSet<ClusterId>,
    /// The answer of a peer that is busy, for example with writes from this site that it has not applied yet.
    busy: Option<String>,
}

impl AwaitedPeers {
    /// Says what the tree `name` of the site `here` waits for while it requests no seed, or returns `None` if it has
    /// caught up. `giver` is a peer whose seed has not helped, and `dead_end` explains why no peer can send one.
    fn describe(
        &self,
        name: &TreeName,
        here: &ClusterId,
        giver: Option<&ClusterId>,
        dead_end: Option<String>,
    ) -> Option<String> {
        Some(if let Some(busy) = &self.busy {
            format!("tree {name} is waiting because {busy}")
        } else if let Some(paused) = &self.paused {
            format!(
                "tree {name} has not heard from {paused}, because the link is paused; run `tidewire peers resume \
                 {paused}` here, or `tidewire peers resume {here}` on {paused} if it was paused there"
            )
        } else if let Some(unheard) = self.unheard.first() {
            format!("tree {name} has not heard from {unheard}: start that site, or seal it if it is gone")
        } else if let Some(giver) = giver {
            format!(
                "tree {name} lacks later writes that {giver} has received but leaves out of its snapshots, as it does \
                 with dead letters; run `tidewire dead-letters list {name}` on {giver}, replay or drop those from this \
                 site, and then run `tidewire peers reseed {giver} --tree {name}` here"
            )
        } else {
            let ahead = self.ahead.first()?;
            // The peer may have become able to send a seed just now.
            dead_end.unwrap_or_else(|| format!("tree {name} lacks writes that {ahead} has"))
        })
    }
}

/// The part of a site that recovers its own writes from its peers after a restore or a rejoin.
#[derive(Clone, Copy)]
pub(in crate::cluster) struct Restoration<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) state: &'a RestoreState,
    pub(super) meta: &'a Meta,
    pub(super) links: &'a Links,
}

impl Cluster {
    pub(in crate::cluster) fn restoration(&self) -> Restoration<'_> {
        Restoration { cluster: self, state: &self.0.restored, meta: &self.0.meta, links: &self.0.links }
    }
}

impl<'a> Restoration<'a> {
    /// Checks whether this site was restored and has not caught up. Must run before any tree opens, because a tree may
    /// write on its own.
    pub(in crate::cluster) async fn look_if_restored(self) -> Result<(), Error> {
        self.unchecked_seals().load(self.cluster).await?;
        let meta = self.meta.store();
        if let Some(stored) = meta.get(keys::RESTORE_END.key()).await? {
            match <[u8; 8]>::try_from(&stored[..]) {
                Ok(bytes) => *self.state.end.lock() = Hlc::new(u64::from_le_bytes(bytes)),
                Err(_) => self.record_restore_end().await?,
            }
        }
        let Some(mark) = meta.get(keys::RESTORED.key()).await? else { return Ok(()) };
        let (mark, config) = (String::from_utf8_lossy(&mark), self.cluster.0.config());
        self.state.lost.lock().recall(&mark, &config.trees);
        if !mark.starts_with(STARTED) {
            let started = self.state.lost.lock().mark(STARTED);
            tidewire_mailbox::begin_restore(meta.as_ref()).await?;
            meta.commit(vec![MetaChange::put(keys::RESTORED.key(), started)]).await?;
        }
        *self.state.reason.lock() = Some("contacting its peers".to_owned());
        Ok(())
    }

    /// Stores that the restore ends now. Streams then continue in new epochs, also after a restart.
    async fn record_restore_end(self) -> Result<(), Error> {
        let end = self.cluster.0.clock.last();
        let change = MetaChange::put(keys::RESTORE_END.key(), end.get().to_le_bytes().to_vec());
        self.meta.store().commit(vec![change]).await?;
        *self.state.end.lock() = end;
        Ok(())
    }

    /// Blocks writes to `tree` while the site is retired or is catching up after a restore, or while its writes could
    /// never reach a peer. Allows them otherwise.
    pub(in crate::cluster) fn hold_writes(self, tree: &Tree) {
        // The lock orders concurrent calls, so that an outdated reason cannot replace a newer one.
        let restored = self.state.reason.lock();
        tree.stream_admin().set_restore_end(*self.state.end.lock());
        tree.set_catching_up(restored.is_some() && self.may_lack_writes(tree));
        let retired = self.cluster.retirement().own_retirement().map(|problem| problem.to_string());
        let temporary = |message: String| Error::new(ErrorKind::Unavailable, message);
        let lasting = |message: String| temporary(message).needing_operator();
        let reason = retired.map(lasting).or_else(|| restored.as_deref().map(refusal).map(temporary));
        tree.refuse_writes(reason.or_else(|| self.cluster.refusal_of_log(tree).map(lasting)));
    }

    fn may_lack_writes(self, tree: &Tree) -> bool {
        self.state.lost.lock().may_lack_writes(&tree.identity().tree)
    }

    /// Returns the open trees that have to hear from their peers.
    fn recovering_trees(self) -> Vec<Tree> {
        self.cluster.trees().into_iter().filter(|tree| self.may_lack_writes(tree)).collect()
    }

    /// Blocks writes to all trees, or updates the reason for that.
    pub(super) fn block_writes(self, reason: String, dead_ends: Vec<HealthProblem>) {
        *self.state.reason.lock() = Some(reason);
        *self.state.dead_ends.lock() = dead_ends;
        self.cluster.trees().iter().for_each(|tree| self.hold_writes(tree));
    }

    /// Returns the time at which the last restore or rejoin ended, or zero if there was none.
    pub(in crate::cluster) fn restore_end(self) -> Hlc {
        *self.state.end.lock()
    }

    /// Returns the health reason while a restored site blocks writes.
    pub(in crate::cluster) fn catching_up(self) -> Option<String> {
        self.state.reason.lock().as_deref().map(refusal)
    }

    /// Returns the health problems of a restored site that blocks writes.
    pub(in crate::cluster) fn restore_problems(self) -> Vec<HealthProblem> {
        let Some(reason) = self.catching_up() else { return Vec::new() };
        let mut problems = vec![causes::RESTORING.problem(ProblemSubject::site(), &[("reason", &reason)])];
        problems.extend(self.state.dead_ends.lock().clone());
        problems
    }

    /// Notes that an operator has sealed a site, which settles any doubt about its seal in a restored backup.
    pub(in crate::cluster) async fn confirm_seal(self, site: &ClusterId) -> Result<(), Error> {
        if self.catching_up().is_some() {
            self.state.confirmed_seals.lock().insert(site.clone());
        }
        self.unchecked_seals().remove(self.cluster, site).await
    }

    pub(in crate::cluster) fn unchecked_seals(self) -> &'a UncheckedSeals {
        &self.state.unchecked_seals
    }

    pub(super) fn confirmed_seals(self) -> BTreeSet<ClusterId> {
        self.state.confirmed_seals.lock().clone()
    }

    /// Starts a task that unblocks writes once the missing ones have been recovered from peers.
    pub(in crate::cluster) fn catch_up(self) {
        if self.state.reason.lock().is_none() {
            return;
        }
        tracing::info!(
            "this site was restored from a backup or is rejoining, and accepts no writes until it has heard from its peers"
        );
        let (inner, mut rounds) =
            (std::sync::Arc::downgrade(&self.cluster.0), self.cluster.0.tasks.background_loop(LOOK));
        let mut seals = OldSeals::of(self.cluster);
        self.cluster.0.tasks.spawn("catch up after a restore", async move {
            let (mut seeded, mut retries) = (SeededTrees::default(), SeedRetries::default());
            loop {
                let Some(cluster) = inner.upgrade().map(Cluster) else { return };
                match cluster.restoration().look_who_is_missing(&mut seeded, &mut retries, &mut seals).await {
                    Ok(true) => return,
                    Ok(false) => rounds.succeeded(),
                    Err(error) => {
                        log_at!(rounds.log_level(), %error, "cannot catch up after the restore; retrying")
                    }
                }
                drop(cluster);
                if !rounds.next_round().await {
                    return;
                }
            }
        });
    }

    /// Stores that the site has caught up, unless a tree is damaged. That tree catches up at the start after its repair.
    pub(in crate::cluster) async fn clear_restore_mark(self) -> Result<(), Error> {
        if self.cluster.0.damaged_trees().is_empty() {
            self.meta.store().commit(vec![MetaChange::delete(keys::RESTORED.key())]).await?;
        }
        Ok(())
    }

    /// Requests missing writes from peers. Returns `true` once nothing is missing.
    async fn look_who_is_missing(
        self,
        seeded: &mut SeededTrees,
        retries: &mut SeedRetries,
        seals: &mut OldSeals,
    ) -> Result<bool, Error> {
        // The seals are read first. A site that is resumed in between is then awaited twice, instead of not at all.
        let (mut waits, mut dead_ends) = (seals.waits(self.cluster), Vec::new());
        let additions = self.state.lost.lock().additions;
        waits.extend(self.open_lost_trees().await?);
        for tree in self.recovering_trees() {
            let name = tree.identity().tree.clone();
            let missing = self.links.missing_of(&name);
            let writes = tree.tails().covered();
            // Peers take turns, because the writes that are dead letters on one of them may be applied on another.
            let givers = missing.ahead.iter().filter(|peer| self.links.seed_obstacle(&name, peer).is_none());
            let giver = givers.min_by_key(|peer| retries.asked_in_vain(&name, peer, writes));
            let promising = giver.filter(|peer| retries.asked_in_vain(&name, peer, writes).is_none());
            // It may have become fit since its last Hello, unless this site's own settings are in the way.
            let unfit_giver = missing.ahead.iter().find(|peer| !self.links.is_edge_reader(&name, peer));
            let dead_end = self.links.explain_dead_end(&name, &missing);
            if let Some(wish) = tree.seed_wish() {
                let from = wish.from.map_or_else(|| "a peer".to_owned(), |from| from.to_string());
                waits.push(format!("tree {name} is waiting for a snapshot from {from}"));
                waits.extend(dead_end.as_ref().map(ToString::to_string));
                dead_ends.extend(dead_end);
                seeded.insert(name, None);
            } else if let Some(greeted) = seeded
                .get_mut(&name)
                .filter(|at| at.is_none_or(|at| at.elapsed() < self.links.timeout_for_all(ANSWER)))
            {
                // The peers' earlier responses predate the snapshot, so ask again.
                if greeted.is_none() {
                    *greeted = Some(Instant::now());
                    self.links.greet_again(&name);
                }
                waits.push(format!("tree {name} is checking with its peers again"));
            } else if let Some(ahead) =
                promising.or_else(|| giver.or(unfit_giver).filter(|_| retries.try_attempt(&name)))
            {
                tracing::info!(tree = %name, peer = %ahead,
                    "a peer has writes from this site that are newer than the backup; requesting them");
                tree.wish_for_seed(SeedWish { from: Some(ahead.clone()) }).await?;
                retries.note_request(&name, ahead, writes);
                self.links.restart_links(&name);
                waits.push(format!("tree {name} is requesting missing writes from {ahead}"));
            } else {
                waits.extend(missing.describe(
                    &name,
                    self.cluster.id(),
                    giver,
                    dead_end.as_ref().map(ToString::to_string),
                ));
                dead_ends.extend(dead_end);
            }
        }
        let checks_seals = seals.is_check_due(!waits.is_empty());
        if checks_seals {
            waits.push("checking whether the seals in the backup still apply".to_owned());
        }
        if !waits.is_empty() {
            self.block_writes(waits.join("; "), dead_ends);
            if checks_seals {
                let stop = self.cluster.stop_token();
                tokio::select! { biased;
                    () = stop.cancelled() => {}
                    () = seals.check(self.cluster) => {}
                }
            }
            return Ok(false);
        }
        self.end_catching_up(seals, additions).await
    }

    /// Accepts writes again and returns `true`, unless another tree has begun to rejoin since `additions` was read.
    async fn end_catching_up(self, seals: &OldSeals, additions: u64) -> Result<bool, Error> {
        let _closed = self.cluster.0.opening.lock().await;
        if self.state.lost.lock().additions != additions {
            return Ok(false);
        }
        seals.store_unasked(self.cluster).await?;
        let trees = self.recovering_trees();
        for tree in &trees {
            tree.partners().settle_own_parts(&trees).await?;
        }
        self.record_restore_end().await?;
        self.clear_restore_mark().await?;
        *self.state.reason.lock() = None;
        *self.state.lost.lock() = LostTrees::default();
        self.cluster.trees().iter().for_each(|tree| self.hold_writes(tree));
        tracing::info!("the restored site has caught up with its peers and accepts writes");
        Ok(true)
    }
}

/// Returns whether a shipper's failure shows that the peer is running and has no writes from this log, because it has a
/// different tree of this name or none. A peer that has received writes before may still have them in files that are
/// not open.
fn has_another_tree(failure: &ShipError, has_taken_writes: bool) -> bool {
    match failure.refusal_kind() {
        Some(RefusalKind::UnknownTree) => !has_taken_writes && failure.is_tree_missing(),
        // A late copy sends nothing until it is replaced.
        Some(RefusalKind::Incarnation | RefusalKind::LateCopy) => true,
        _ => matches!(failure, ShipError::IncarnationChanged { .. }),
    }
}

fn refusal(waits: &str) -> String {
    format!(
        "restored: this site is catching up after a restore or a rejoin, and accepts no writes yet; {waits}"
    )
}

impl Links {
    /// Makes every shipper of a tree repeat its handshake.
    pub(in crate::cluster) fn greet_again(&self, tree: &TreeName) {
        let state = self.state.lock();
        let of_tree = state.shippers.iter().filter(|((_, name), _)| name == tree);
        of_tree.for_each(|(_, shipper)| shipper.restart());
    }

    fn is_edge_reader(&self, tree: &TreeName, peer: &ClusterId) -> bool {
        self.state.lock().roll.peer(peer).is_ok_and(|peer| peer.is_edge_reader(tree))
    }

    fn seed_obstacle(&self, tree: &TreeName, peer: &ClusterId) -> Option<String> {
        if self.is_edge_reader(tree, peer) {
            let reason = "it may only read that tree; give it the right to write the tree and accept_forwarded = true here, \
                and remove read = false for the tree there, until this site has caught up";
            return Some(reason.to_owned());
        }
        self.server()?.seed_obstacle(tree, peer)
    }

    /// Returns advice if every peer has answered, and none of those that have later writes can send them back.
    fn explain_dead_end(&self, tree: &TreeName, missing: &AwaitedPeers) -> Option<HealthProblem> {
        let have_all_answered = missing.unheard.is_empty() && missing.busy.is_none();
        let peer = missing.ahead.first().filter(|_| have_all_answered)?;
        let obstacles: Option<Vec<String>> =
            missing.ahead.iter().map(|peer| self.seed_obstacle(tree, peer)).collect();
        let subject = ProblemSubject::of_tree(tree).peer(peer);
        Some(causes::RESTORE_BLOCKED.problem(subject, &[("reason", obstacles?.first()?)]))
    }

    fn missing_of(&self, tree: &TreeName) -> AwaitedPeers {
        let (state, mut missing) = (self.state.lock(), AwaitedPeers::default());
        // An embedding program may add its peers after the start. Until then, the log's consumers identify them.
        let held = state.trees.get(tree).map(|enrolled| enrolled.cursors.consumers()).unwrap_or_default();
        let peer_of = |consumer: &Consumer| ClusterId::new(consumer.name.strip_prefix(PEER)?).ok();
        let takers: BTreeSet<ClusterId> =
            held.iter().filter(|consumer| consumer.stored.is_some()).filter_map(peer_of).collect();
        let held = held.iter().filter_map(peer_of);
        for peer in state.roll.receivers(tree).into_iter().chain(held).collect::<BTreeSet<_>>() {
            if state.roll.peer(&peer).is_ok_and(|peer| peer.is_never_heard()) {
                continue;
            }
            let shipper = state.shippers.get(&(peer.clone(), tree.clone()));
            match (shipper.and_then(|shipper| shipper.failure()), shipper.map(|shipper| shipper.status())) {
                (Some(ShipError::LogWentBack { .. }), _) => _ = missing.ahead.insert(peer),
                (Some(ShipError::Refused { kind, detail, .. }), _)
                    if RefusalKind::from_name(&kind) == Some(RefusalKind::Busy) =>
                {
                    missing.busy = Some(format!("{peer} is busy: {detail}"));
                }
                (Some(failure), _) if has_another_tree(&failure, takers.contains(&peer)) => {}
                (_, Some(status))
                    if status.sessions > 0
                        && !matches!(status.state, ShipperState::Paused | ShipperState::Connecting) =>
                {
                    if shipper.is_some_and(|shipper| shipper.peer_holds_lost_writes()) {
                        missing.busy = Some(format!(
                            "{peer} has received writes from this site that are newer than the backup, and has not \
                             applied them yet; `tidewire status` on {peer} shows what they are waiting for"
                        ));
                    }
                }
                (_, status) => {
                    if status.is_some_and(|status| status.state == ShipperState::Paused) {
                        missing.paused = Some(peer.clone());
                    }
                    missing.unheard.insert(peer);
                }
            }
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_without_the_tree_holds_nothing_unless_it_took_some_of_it() {
        let b = ClusterId::new("b").expect("a name");
        let holds_nothing = |kind: &str, detail: &str, took: bool| {
            let (kind, detail) = (kind.to_owned(), detail.to_owned());
            has_another_tree(&ShipError::Refused { peer: b.clone(), kind, detail, retry: false }, took)
        };
        let missing = "b has no tree t: create it there";
        assert!(
            holds_nothing("unknown_tree", missing, false) && !holds_nothing("unknown_tree", missing, true)
        );
        assert!(!holds_nothing("unknown_tree", "a may not ship tree t to b", false));
        assert!(holds_nothing("incarnation", "another log", true) && !holds_nothing("paused", "", false));
        assert!(!has_another_tree(&ShipError::LookAgain { peer: b.clone() }, false));
    }
}
