//! [`WriteRequests`]: fetches the writes of this site that only its peers have, after a restore or a log that went back.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::cursors::Consumer;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::tree::{LogView, SeedWish, Tree};
use tidewire_shipper::{ShipError, ShipperState};
use tokio::time::{Instant, sleep};

use super::Recovery;
use super::catch_up::LOOK;
use super::edge_sites::CALLING_TIME;
use super::seed_retries::SeedRetries;
use crate::cluster::peers::links::{Links, PEER};
use crate::cluster::recovery::refused_logs::has_another_tree;
use crate::config::Dial;
use crate::status::causes::site as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};

/// How long a reachable peer may take to respond.
const ANSWER: Duration = Duration::from_secs(3);
/// The number of edge sites that a problem names.
const SHOWN_READERS: usize = 5;

/// The seeds that the trees of a site have requested in order to recover their later writes.
#[derive(Default)]
pub(super) struct WriteRequests {
    /// The trees that were seeded, with the time at which their peers were contacted again.
    seeded: SmallMap<TreeName, Option<Instant>>,
    retries: SeedRetries,
    /// When the first request was made.
    began: Option<Instant>,
}

/// How far one tree is with recovering its later writes.
pub(super) struct TreeRecovery {
    /// Describes its remaining steps. It is empty once the tree has all its writes.
    pub(super) waits: Vec<String>,
    pub(super) dead_end: Option<HealthProblem>,
    /// Whether a peer is known to have writes that the tree lacks.
    pub(super) is_behind: bool,
}

impl WriteRequests {
    /// Returns whether the edge sites have had time to call.
    pub(super) fn has_waited_for_calls(&mut self) -> bool {
        self.began.get_or_insert_with(Instant::now).elapsed() >= CALLING_TIME
    }

    /// Takes the next step for one tree.
    pub(super) async fn request(&mut self, recovery: &Recovery, tree: &Tree) -> Result<TreeRecovery, Error> {
        recovery.forget_interrupted_fetch(tree).await;
        let (name, links, mut waits) = (&tree.identity().tree, &recovery.links, Vec::new());
        let mut missing = links.missing_of(name);
        missing.excuse_readers(recovery, tree, self.has_waited_for_calls());
        let (Self { seeded, retries, .. }, writes, wish) = (self, tree.tails().covered(), tree.seed_wish());
        let is_behind = !missing.ahead.is_empty() || wish.as_ref().is_some_and(|wish| wish.from.is_some());
        // Peers take turns, because the writes that are dead letters on one of them may be applied on another.
        let givers = missing.ahead.iter().filter(|peer| links.seed_obstacle(name, peer).is_none());
        // A hub comes before an edge site, whose seed cannot bring the writes of other hubs.
        let giver =
            givers.min_by_key(|peer| (retries.asked_in_vain(name, peer, writes), links.is_edge_site(peer)));
        let promising = giver.filter(|peer| retries.asked_in_vain(name, peer, writes).is_none());
        // It may have become fit since its last Hello, unless this site's own settings are in the way.
        let unfit_giver = missing.ahead.iter().find(|peer| !links.is_edge_reader(name, peer));
        let mut dead_end = links.explain_dead_end(name, &missing);
        if let Some(wish) = wish {
            let from = wish.from.map_or_else(|| "a peer".to_owned(), |from| from.to_string());
            waits.push(format!("tree {name} is waiting for a snapshot from {from}"));
            waits.extend(dead_end.as_ref().map(ToString::to_string));
            seeded.insert(name.clone(), None);
        } else if let Some(greeted) =
            seeded.get_mut(name).filter(|at| at.is_none_or(|at| at.elapsed() < links.timeout_for_all(ANSWER)))
        {
            // The peers' earlier responses predate the snapshot, so ask again.
            if greeted.is_none() {
                *greeted = Some(Instant::now());
                links.greet_again(name);
            }
            waits.push(format!("tree {name} is checking with its peers again"));
            dead_end = None;
        } else if let Some(ahead) =
            promising.or_else(|| giver.or(unfit_giver).filter(|_| retries.try_attempt(name)))
        {
            tracing::info!(tree = %name, peer = %ahead, "a peer has later writes of this site; requesting them");
            tree.wish_for_seed(SeedWish { from: Some(ahead.clone()) }).await?;
            retries.note_request(name, ahead, writes);
            seeded.insert(name.clone(), None);
            links.restart_links(name);
            waits.push(format!("tree {name} is requesting missing writes from {ahead}"));
            dead_end = None;
        } else {
            let obstacle = dead_end.as_ref().map(ToString::to_string);
            waits.extend(missing.describe(name, recovery.context.id(), giver, obstacle));
        }
        Ok(TreeRecovery { waits, dead_end, is_behind })
    }
}

impl Recovery {
    /// Starts the task that fetches the later writes of the trees whose logs went back without a restore.
    pub(in crate::cluster) fn recover_older_logs(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        let rounds = async move {
            let mut requests = WriteRequests::default();
            while let Some(recovery) = weak.upgrade() {
                let (changes, trees) = (recovery.links.changes.follow(), recovery.older_logs());
                for tree in trees.iter().filter(|tree| !LogView::is_catching_up(*tree)) {
                    // Writes that were made on the older copy are repeated, so a comparison checks the result.
                    let recovery = async {
                        if !requests.seeded.contains_key(&tree.identity().tree) {
                            recovery.repairs.request_comparisons(std::slice::from_ref(tree)).await?;
                        }
                        requests.request(&recovery, tree).await
                    };
                    if let Err(error) = recovery.await {
                        tracing::debug!(tree = %tree.identity().tree, %error, "cannot request later writes; retrying");
                    }
                }
                let is_recovering = !trees.is_empty();
                drop((recovery, trees));
                if is_recovering {
                    sleep(LOOK).await;
                } else {
                    requests = WriteRequests::default();
                    changes.changed().await;
                }
            }
        };
        self.context.tasks.spawn_until_stopped("older logs", rounds);
    }
}

/// The peers that a tree waits for.
#[derive(Debug, Default, PartialEq, Eq)]
struct AwaitedPeers {
    /// Peers that have not responded yet.
    unheard: BTreeSet<ClusterId>,
    /// Those of them that are edge sites, and so have to call this one.
    absent: BTreeSet<ClusterId>,
    /// Whether an edge site that reads the tree has responded.
    has_heard_reader: bool,
    /// One of them that cannot respond, because its link is paused on either side.
    paused: Option<ClusterId>,
    /// Peers that have writes from this site that the backup lacks.
    ahead: BTreeSet<ClusterId>,
    /// The answer of a peer that is busy, for example with writes from this site that it has not applied yet.
    busy: Option<String>,
}

impl AwaitedPeers {
    /// Leaves out the readers of a shared tree that it no longer waits for.
    fn excuse_readers(&mut self, recovery: &Recovery, tree: &Tree, has_waited: bool) {
        let (name, is_accepted) = (&tree.identity().tree, tree.seeds().has_accepted_lost_writes());
        let is_awaited = |peer: &ClusterId| !recovery.links.is_edge_reader(name, peer);
        // Without a backup or another hub, a reader that has nothing does not prove that the others have nothing.
        if has_waited
            && self.ahead.is_empty()
            && recovery.recovery_status.is_rejoining(name)
            && tree.size().entries == 0
            && recovery.links.has_only_readers(name)
        {
            self.ahead.clone_from(&self.absent);
        }
        if is_accepted {
            self.ahead.retain(is_awaited);
        }
        // Once a reader is ahead, the tree waits for an operator anyway.
        if is_accepted || self.has_heard_reader && has_waited || !self.ahead.iter().all(is_awaited) {
            self.unheard.retain(is_awaited);
            self.absent.retain(is_awaited);
            self.paused.take_if(|peer| !is_awaited(peer));
        }
    }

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
        } else if let Some(unheard) = self.unheard.difference(&self.absent).next() {
            format!("tree {name} has not heard from {unheard}: start that site, or seal it if it is gone")
        } else if let Some(absent) = self.absent.first() {
            format!(
                "tree {name} is waiting for a call from the edge site {absent}, which may have its later writes"
            )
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

impl Links {
    fn seed_obstacle(&self, tree: &TreeName, peer: &ClusterId) -> Option<String> {
        if self.is_edge_reader(tree, peer) {
            return Some("it may only read that tree".to_owned());
        }
        self.server()?.seed_obstacle(tree, peer)
    }

    /// Returns advice if every peer has answered, and none of those that have later writes can send them back.
    fn explain_dead_end(&self, tree: &TreeName, missing: &AwaitedPeers) -> Option<HealthProblem> {
        let have_all_answered = missing.unheard.is_empty() && missing.busy.is_none();
        let peer = missing.ahead.first().filter(|_| have_all_answered)?;
        if missing.ahead.iter().all(|peer| self.is_edge_reader(tree, peer)) {
            let shown: Vec<&str> = missing.ahead.iter().take(SHOWN_READERS).map(ClusterId::as_str).collect();
            let others = if missing.ahead.len() > SHOWN_READERS { " and others" } else { "" };
            let facts: Facts<'_> = &[("readers", &(shown.join(", ") + others)), ("reader", peer)];
            return Some(causes::ONLY_READERS_HAVE_WRITES.problem(ProblemSubject::of_tree(tree), facts));
        }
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
            let settings = state.roll.peer(&peer).ok();
            let (unheard_before, is_reader) =
                (missing.unheard.len(), settings.is_some_and(|it| it.is_edge_reader(tree)));
            match (shipper.and_then(|shipper| shipper.failure()), shipper.map(|shipper| shipper.status())) {
                (Some(ShipError::LogWentBack { .. }), _) => _ = missing.ahead.insert(peer),
                (Some(ShipError::Refused { kind, detail, .. }), _)
                    if RefusalKind::from_name(&kind) == Some(RefusalKind::Busy) =>
                {
                    if is_reader {
                        missing.absent.insert(peer.clone());
                        missing.unheard.insert(peer);
                    } else {
                        missing.busy = Some(format!("{peer} is busy: {detail}"));
                    }
                }
                (Some(failure), _) if has_another_tree(&failure, takers.contains(&peer)) => {}
                (_, Some(status))
                    if status.sessions > 0
                        && !matches!(status.state, ShipperState::Paused | ShipperState::Connecting) =>
                {
                    let holds_lost_writes = shipper.is_some_and(|shipper| shipper.peer_holds_lost_writes());
                    if holds_lost_writes && is_reader {
                        missing.ahead.insert(peer);
                    } else if holds_lost_writes {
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
                    missing.absent.extend(settings.filter(|it| it.dial == Dial::In).map(|_| peer.clone()));
                    missing.unheard.insert(peer);
                }
            }
            missing.has_heard_reader |= is_reader && missing.unheard.len() == unheard_before;
        }
        missing
    }
}
