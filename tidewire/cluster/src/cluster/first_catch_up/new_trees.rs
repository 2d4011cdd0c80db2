//! Closes the gates of trees that have just opened or are in their first catch-up, as [`Completeness`] decides.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::latest::Latest;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{GateReason, LogView, Tree};
use tidewire_shipper::ShipError;
use tokio::time::{Instant, sleep};

use super::FirstCatchUp;
use super::completeness::{Completeness, Origin, Sender, TreeFacts, Verdict};
use crate::cluster::peers::links::{Links, PEER};
use crate::config::Dial;

/// The time between two checks while a peer is about to answer, during a catch-up, and while a peer is away.
const WHILE_HELD: Duration = Duration::from_millis(10);
const WHILE_CLOSED: Duration = Duration::from_millis(50);
const WHILE_AWAITING: Duration = Duration::from_secs(1);
/// A round over this many trees is followed by a rest of [`WHILE_HELD`].
const TREES_PER_REST: usize = 25;

/// The trees whose gates may still close.
pub(super) struct NewTrees {
    state: Mutex<NewTreesState>,
    /// Signalled when a peer has connected.
    links: Arc<Latest<()>>,
}

#[derive(Default)]
struct NewTreesState {
    trees: SmallMap<TreeName, NewTree>,
    /// The trees that have the key [`keys::INCOMPLETE`].
    stored: BTreeSet<TreeName>,
    is_site_invited: bool,
}

struct NewTree {
    tree: Tree,
    was_empty: bool,
    /// `None` until the site knows its peers.
    completeness: Option<Completeness>,
    verdict: Verdict,
}

impl Default for NewTrees {
    fn default() -> Self {
        Self { state: Mutex::default(), links: Arc::new(Latest::new(())) }
    }
}

fn is_empty(tree: &Tree) -> bool {
    LogView::standing(tree).progress.watermarks.iter().all(|(_, marks)| marks.covered() == 0)
}

impl FirstCatchUp {
    /// Reads which trees are incomplete. Must run before they are enrolled.
    pub(in crate::cluster) async fn recall_new_trees(&self, is_site_invited: bool) -> Result<(), Error> {
        let stored = self.context.meta.list(keys::INCOMPLETE.prefix()).await?;
        let names = stored.iter().filter_map(|(key, _)| key.strip_prefix(keys::INCOMPLETE.prefix()));
        let mut state = self.new_trees.state.lock();
        state.stored = names.filter_map(|name| TreeName::new(name).ok()).collect();
        state.is_site_invited = is_site_invited;
        Ok(())
    }

    /// Notes a tree that is about to be enrolled, before any peer can send it data.
    pub(in crate::cluster) fn note_new_tree(&self, tree: &Tree) {
        let new = NewTree {
            tree: tree.clone(),
            was_empty: is_empty(tree),
            completeness: None,
            verdict: Verdict::Open,
        };
        self.new_trees.state.lock().trees.entry(tree.identity().tree.clone()).or_insert(new);
    }

    /// Forgets a tree that was deleted together with its metadata.
    pub(in crate::cluster) fn forget_new_tree(&self, name: &str) {
        let mut state = self.new_trees.state.lock();
        state.trees.retain(|tree, _| tree.as_str() != name);
        state.stored.retain(|tree| tree.as_str() != name);
    }

    /// Returns whether a tree refuses reads because it is in its first catch-up.
    pub(super) fn is_tree_catching_up(&self, name: &TreeName) -> bool {
        let state = self.new_trees.state.lock();
        state.trees.get(name).is_some_and(|new| matches!(new.verdict, Verdict::CatchingUp(_)))
    }

    /// Sets the gates, and starts the task that keeps them current. Call it once the links have started.
    pub(in crate::cluster) fn watch_new_trees(self: &Arc<Self>) {
        self.update_new_trees();
        let weak = Arc::downgrade(self);
        let rounds = async move {
            while let Some(first_catch_up) = weak.upgrade() {
                let (changes, links) =
                    (first_catch_up.links.changes.follow(), first_catch_up.new_trees.links.follow());
                let mut pause = first_catch_up.update_new_trees();
                // A thousand shops that connect at once must not cause a round each.
                let rest =
                    WHILE_HELD * (first_catch_up.new_trees.state.lock().trees.len() / TREES_PER_REST) as u32;
                let unstored = first_catch_up.unstored_incomplete_trees();
                let meta = first_catch_up.context.meta.clone();
                drop(first_catch_up);
                if !unstored.is_empty() {
                    let change = |(name, is_incomplete): &(TreeName, bool)| match is_incomplete {
                        true => MetaChange::put(keys::INCOMPLETE.of(name), ""),
                        false => MetaChange::delete(keys::INCOMPLETE.of(name)),
                    };
                    // The gate does not wait for the disk, and a failed attempt is repeated in the next round.
                    let stored = meta.commit(unstored.iter().map(change).collect()).await;
                    match weak.upgrade().filter(|_| stored.is_ok()) {
                        Some(weak) => weak.new_trees.note_stored(unstored),
                        None => pause = pause.or(Some(WHILE_AWAITING)),
                    }
                }
                if !rest.is_zero() {
                    sleep(rest).await;
                }
                tokio::select! { biased;
                    () = changes.changed() => {}
                    () = links.changed() => {}
                    () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
                }
            }
        };
        self.context.tasks.spawn_until_stopped("new trees", rounds);
    }

    fn unstored_incomplete_trees(&self) -> Vec<(TreeName, bool)> {
        let state = self.new_trees.state.lock();
        let known = state.trees.iter().filter_map(|(name, new)| Some((name, new.completeness.as_ref()?)));
        let differing = known.filter(|(name, tree)| tree.is_incomplete() != state.stored.contains(*name));
        differing.map(|(name, tree)| (name.clone(), tree.is_incomplete())).collect()
    }

    /// Sets the gates from the current state of the links. Returns when to look again, unless only a change can matter.
    pub(in crate::cluster) fn update_new_trees(&self) -> Option<Duration> {
        if !self.links.state.lock().complete {
            return None;
        }
        let (mut state, now) = (self.new_trees.state.lock(), Instant::now());
        let NewTreesState { trees, stored, is_site_invited } = &mut *state;
        let mut pauses = Vec::new();
        trees.retain(|name, NewTree { tree, was_empty, completeness, verdict }| {
            let Some(facts) = self.links.facts_of(tree, &self.new_trees.links) else { return true };
            let completeness = completeness.get_or_insert_with(|| {
                let is_known_to_lack =
                    *is_site_invited && self.is_new() || self.recovery_status.is_rejoining(name);
                let peers = facts.senders.iter().map(|sender| &sender.peer);
                let origin = Origin {
                    is_incomplete: stored.contains(name) || *was_empty && is_known_to_lack,
                    is_restored: LogView::is_catching_up(&*tree),
                    is_site_new: self.is_in_first_catch_up(),
                    caught_up: peers.filter(|peer| !self.may_await(peer)).cloned().collect(),
                };
                Completeness::new(origin, *was_empty, now)
            });
            let current = completeness.update(&facts, now);
            if current != *verdict {
                set_gate(tree, &current, completeness.is_incomplete());
                *verdict = current;
            }
            pauses.extend(match verdict {
                Verdict::NewTree | Verdict::Starting => Some(WHILE_HELD),
                Verdict::CatchingUp(_) if facts.senders.iter().any(|sender| sender.is_connected) => {
                    Some(WHILE_CLOSED)
                }
                Verdict::CatchingUp(_) | Verdict::Open => {
                    completeness.awaits_peers().then_some(WHILE_AWAITING)
                }
            });
            !completeness.is_final() || stored.contains(name)
        });
        pauses.into_iter().min()
    }
}

impl NewTrees {
    fn note_stored(&self, changes: Vec<(TreeName, bool)>) {
        let stored = &mut self.state.lock().stored;
        for (name, is_incomplete) in changes {
            _ = if is_incomplete { stored.insert(name) } else { stored.remove(&name) };
        }
    }
}

/// Fills the slots of a verdict before it clears the others, so that no request passes in between.
fn set_gate(tree: &Tree, verdict: &Verdict, is_incomplete: bool) {
    let name = &tree.identity().tree;
    let contacting =
        || format!("tree {name} has just opened, and is contacting its peers; retry in a moment");
    let closed = match verdict {
        Verdict::Open => None,
        Verdict::NewTree => Some((GateReason::NewTree, contacting())),
        Verdict::Starting => Some((GateReason::Starting, contacting())),
        Verdict::CatchingUp(peer) => {
            let if_lost = format!(
                ". If {peer} is lost, run `tidewire peers retire {peer}`, and if it never sends here, set receive = \
                 false for it"
            );
            let message = format!(
                "tree {name} is still catching up with {peer}, and lacks data until then; try again later, or use \
                 another site{}",
                if is_incomplete { if_lost.as_str() } else { "" }
            );
            Some((GateReason::CatchingUp, message))
        }
    };
    let reason = closed.as_ref().map(|(reason, _)| *reason);
    if let Some((reason, message)) = closed {
        tree.set_gate(reason, Some(Error::new(ErrorKind::Unavailable, message)));
    }
    for other in [GateReason::NewTree, GateReason::Starting, GateReason::CatchingUp] {
        if Some(other) != reason {
            tree.set_gate(other, None);
        }
    }
}

impl Links {
    /// Returns the facts about an enrolled tree, and has its new links announced.
    fn facts_of(&self, tree: &Tree, link_changes: &Arc<Latest<()>>) -> Option<TreeFacts> {
        let (name, state) = (&tree.identity().tree, self.state.lock());
        let enrolled = state.trees.get(name)?;
        enrolled.applier.announce_links_to(link_changes.clone());
        let holders = enrolled.cursors.consumers().into_iter();
        let mut holders = holders.filter_map(|holder| ClusterId::new(holder.name.strip_prefix(PEER)?).ok());
        let unlisted = holders.find(|id| state.roll.peer(id).is_err());
        let (mut is_dialling, mut reached) = (false, BTreeSet::<ClusterId>::new());
        for (id, peer, is_paused) in state.roll.active_in(name) {
            if is_paused || !peer.gets(name) || peer.mailbox.is_some() || peer.dial == Dial::In {
                continue;
            }
            let shipper = state.shippers.get(&(id.clone(), name.clone()));
            match shipper.map(|shipper| (shipper.failure(), shipper.status().sessions)) {
                // Such an answer closes the gate for its own reason, which must come first.
                Some((Some(failure), _)) if self.disputes_log(&failure) => is_dialling = true,
                Some((Some(_), _)) => {}
                Some((None, 1..)) => _ = reached.insert(id.clone()),
                Some((None, 0)) | None => is_dialling = true,
            }
        }
        drop(state);
        let senders = self.incoming_trees_of(Some(name)).into_iter().map(|link| Sender {
            standing: link.standing(),
            is_connected: link.applier.is_linked_with(&link.peer),
            is_reached: reached.contains(&link.peer),
            peer: link.peer,
        });
        Some(TreeFacts { senders: senders.collect(), unlisted, is_dialling, is_empty: is_empty(tree) })
    }

    fn disputes_log(&self, failure: &ShipError) -> bool {
        matches!(failure, ShipError::LogWentBack { .. })
            || failure.is_log_recreated(&self.context.id)
            || failure.is_site_duplicate()
    }
}
