//! Keeps a new site unready until it has caught up with its peers for the first time.
//!
//! A new data directory gets a marker in its metadata. The site is ready once it has what each peer had when that peer
//! connected. It stops waiting for a peer that stays unreachable, unless a tree refuses reads for lack of its data. The
//! marker then lists that peer, and health reports it until the site has caught up with it.
//!
//! `new_trees` closes the gates of the trees that lack data. While a new site may lack any, it creates no streams or consumers,
//! because they could compete with existing ones.

mod completeness;
mod new_trees;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_applier::Applier;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::logging::log_at;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use self::completeness::CatchUpStage;
use self::new_trees::NewTrees;
use super::context::SiteContext;
use super::recovery_status::RecoveryStatus;
use crate::cluster::peers::links::Links;
use crate::config::Dial;
use crate::status::{Direction, HealthProblem, PeerState, PeerStatus, ProblemSubject, causes};

/// How long an unreachable peer keeps the site unready.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(30);
/// How long to wait for a peer's reply to this site's own link, which may be a refusal, after catching up with it.
const REPLY_WAIT: Duration = Duration::from_secs(2);
/// The time between two checks at first. It grows with the time since the start, up to the second value.
const CHECK_EVERY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

struct CatchUpState {
    /// The peers in the marker. The site is unready while there are none.
    given_up: BTreeSet<ClusterId>,
    timers: SmallMap<(ClusterId, TreeName), LinkTimers>,
}

struct LinkTimers {
    /// When the peer was last seen connected, or when the wait began.
    connected_at: Instant,
    /// When the site had everything that the peer first announced.
    caught_up_at: Option<Instant>,
}

/// A tree that this site receives from a peer.
struct IncomingTree {
    peer: ClusterId,
    tree: TreeName,
    local: Tree,
    applier: Applier,
    /// Whether this site has an address for the peer. If not, the peer's writes may come through a relay only.
    is_dialled: bool,
    is_paused_here: bool,
    /// [`REPLY_WAIT`] and [`UNREACHABLE_AFTER`], extended for the round trip to the peer.
    reply_wait: Duration,
    unreachable_after: Duration,
}

/// The part of a site that follows its first catch-up, and that of each new tree.
pub(crate) struct FirstCatchUp {
    context: Arc<SiteContext>,
    recovery_status: Arc<RecoveryStatus>,
    links: Arc<Links>,
    /// `None` if the site's first catch-up is complete.
    state: Mutex<Option<CatchUpState>>,
    new_trees: NewTrees,
}

impl FirstCatchUp {
    pub(in crate::cluster) fn new(
        context: &Arc<SiteContext>,
        recovery_status: &Arc<RecoveryStatus>,
        links: &Arc<Links>,
    ) -> Self {
        Self {
            context: context.clone(),
            recovery_status: recovery_status.clone(),
            links: links.clone(),
            state: Mutex::default(),
            new_trees: NewTrees::default(),
        }
    }

    /// Reads the marker. Must run after the trees are enrolled and before any peer is admitted.
    pub(in crate::cluster) async fn recall_first_catch_up(&self) -> Result<(), Error> {
        let Some(marker) = self.context.meta.get(keys::CATCHING_UP.key()).await? else { return Ok(()) };
        let names = String::from_utf8_lossy(&marker);
        let given_up = names.split_whitespace().filter_map(|name| ClusterId::new(name).ok()).collect();
        *self.state.lock() = Some(CatchUpState { given_up, timers: SmallMap::new() });
        self.mark_appliers();
        Ok(())
    }

    fn is_in_first_catch_up(&self) -> bool {
        self.state.lock().is_some()
    }

    /// Returns whether the site may never have caught up with a peer.
    fn may_await(&self, peer: &ClusterId) -> bool {
        let state = self.state.lock();
        state.as_ref().is_some_and(|state| state.given_up.is_empty() || state.given_up.contains(peer))
    }

    pub(in crate::cluster) fn is_new(&self) -> bool {
        self.state.lock().as_ref().is_some_and(|state| state.given_up.is_empty())
    }

    /// Tells the appliers whether the site is new, in which case they fetch everything that the peers have.
    fn mark_appliers(&self) {
        let is_new = self.is_new();
        self.links.enrolled().iter().for_each(|enrolled| enrolled.applier.set_site_is_new(is_new));
    }

    /// Keeps a tree from creating streams and consumers while it may lack those that its peers have.
    pub(in crate::cluster) fn guard_creation(self: &Arc<Self>, tree: &Tree) {
        let (weak, name) = (Arc::downgrade(self), tree.identity().tree.clone());
        tree.stream_admin().set_catch_up_check(move || {
            weak.upgrade()
                .is_some_and(|first_catch_up| first_catch_up.is_new() && first_catch_up.lacks_data(&name))
        });
    }

    /// Returns whether a tree has caught up with no peer, or is known to be behind one. Unlike readiness, this does not
    /// wait for an unreachable peer once another peer has sent everything.
    fn lacks_data(&self, tree: &TreeName) -> bool {
        let was_caught_up = |link: &IncomingTree| {
            let (state, key) = (self.state.lock(), (link.peer.clone(), link.tree.clone()));
            state
                .as_ref()
                .is_some_and(|state| state.timers.get(&key).is_some_and(|it| it.caught_up_at.is_some()))
        };
        let incoming = self.links.incoming_trees_of(Some(tree)).into_iter();
        let (done, open): (Vec<IncomingTree>, Vec<IncomingTree>) =
            incoming.partition(|link| was_caught_up(link) || link.is_caught_up());
        open.iter().any(|link| done.is_empty() || link.has_heard_from_peer())
    }

    /// Says whether a tree still lacks what a peer had at first: `catching_up` if it does, and `never_caught_up` if it
    /// may, because the peer has not answered. That is also the state of the first site to start.
    #[cfg(feature = "server")]
    pub(in crate::cluster) fn first_catch_up_gap(&self, tree: &Tree) -> Option<&'static str> {
        if !self.is_in_first_catch_up() {
            return None;
        }
        let is_awaited = |link: &IncomingTree| {
            let (state, key) = (self.state.lock(), (link.peer.clone(), link.tree.clone()));
            state.as_ref().is_some_and(|CatchUpState { given_up, timers }| {
                (given_up.is_empty() || given_up.contains(&link.peer))
                    && timers.get(&key).is_none_or(|timers| timers.caught_up_at.is_none())
            })
        };
        let incoming = self.links.incoming_trees_of(Some(&tree.identity().tree)).into_iter();
        let (open, done): (Vec<IncomingTree>, Vec<IncomingTree>) =
            incoming.partition(|link| is_awaited(link) && !link.is_caught_up());
        if open.is_empty() {
            return None;
        }
        let has_nothing = done.is_empty() && tree.size().entries == 0;
        let lacks_data = has_nothing || open.iter().any(IncomingTree::has_heard_from_peer);
        Some(if lacks_data { "catching_up" } else { "never_caught_up" })
    }

    /// Starts a task that updates the marker, and ends when the site has caught up with every peer.
    pub(in crate::cluster) fn watch_first_catch_up(self: &Arc<Self>) {
        if self.state.lock().is_none() {
            return;
        }
        let (weak, began) = (Arc::downgrade(self), Instant::now());
        let mut rounds = self.context.tasks.background_loop(CHECK_EVERY.0);
        self.context.tasks.spawn("first catch-up", async move {
            while let Some(first_catch_up) = rounds.next_round_with(&weak).await {
                match first_catch_up.update_marker().await {
                    Ok(true) => return,
                    Err(error) => {
                        log_at!(
                            rounds.log_level(), %error,
                            "cannot store that the new site has caught up; retrying"
                        );
                    }
                    Ok(false) => rounds.succeeded(),
                }
                rounds.set_interval((began.elapsed() / 50).clamp(CHECK_EVERY.0, CHECK_EVERY.1));
            }
        });
    }

    /// Stores the progress before it takes effect, so that a ready site stays ready after a crash. Returns `true` once
    /// the site has caught up with every peer.
    async fn update_marker(&self) -> Result<bool, Error> {
        let (was_new, awaited) = (self.is_new(), self.awaited_peers());
        if was_new && awaited.values().any(|peer| peer.blocks_readiness) {
            return Ok(false);
        }
        let given_up: BTreeSet<ClusterId> = awaited.into_keys().collect();
        let is_complete = given_up.is_empty();
        let is_stored = self.state.lock().as_ref().is_some_and(|state| state.given_up == given_up);
        if is_stored && !is_complete {
            return Ok(false);
        }
        let names = given_up.iter().map(ClusterId::as_str).collect::<Vec<_>>().join(" ");
        let change = if is_complete {
            MetaChange::delete(keys::CATCHING_UP.key())
        } else {
            MetaChange::put(keys::CATCHING_UP.key(), names.clone().into_bytes())
        };
        self.context.meta.commit(vec![change]).await?;
        {
            let mut state = self.state.lock();
            *state = state.take().filter(|_| !is_complete).map(|state| CatchUpState { given_up, ..state });
        }
        self.mark_appliers();
        if was_new && !is_complete {
            tracing::info!(
                peers = names,
                "the new site is ready without having caught up with unreachable peers"
            );
        }
        Ok(is_complete)
    }

    /// Returns a health problem for each peer that the site has never caught up with. While the site is new, at least
    /// one of the problems keeps it from being ready.
    pub(in crate::cluster) fn first_catch_up_problems(&self) -> Vec<HealthProblem> {
        let is_unready = self.is_new() && !self.links.incoming_trees().is_empty();
        let mut problems: Vec<HealthProblem> = self.awaited_peers().into_values().collect();
        // Whatever an absent edge site has is its own, and health reports it once it is overdue.
        problems
            .retain(|problem| problem.blocks_readiness || !self.links.is_expected_to_call(&problem.subject));
        if is_unready && !problems.iter().any(|problem| problem.blocks_readiness) {
            problems.push(causes::site::FINISHING_CATCH_UP.problem(ProblemSubject::site(), &[]));
        }
        problems
    }

    /// Returns the peers that the site has not caught up with, each with its most pressing tree.
    fn awaited_peers(&self) -> SmallMap<ClusterId, HealthProblem> {
        let mut awaited: SmallMap<ClusterId, HealthProblem> = SmallMap::new();
        if self.state.lock().is_none() {
            return awaited;
        }
        let (incoming, links, now) = (self.links.incoming_trees(), self.links.status(), Instant::now());
        let links: SmallMap<_, _> = links
            .iter()
            .map(|link| ((link.id.as_str(), link.tree.as_str(), link.direction == Direction::Send), link))
            .collect();
        let closed: BTreeSet<&TreeName> =
            incoming.iter().map(|link| &link.tree).filter(|name| self.is_tree_catching_up(name)).collect();
        let mut state = self.state.lock();
        let Some(CatchUpState { given_up, timers }) = state.as_mut() else { return awaited };
        for tree in incoming.iter().filter(|tree| given_up.is_empty() || given_up.contains(&tree.peer)) {
            let link = |sends| links.get(&(tree.peer.as_str(), tree.tree.as_str(), sends)).copied();
            let Some(receiving) = link(false) else { continue };
            let timers = timers
                .entry((tree.peer.clone(), tree.tree.clone()))
                .or_insert(LinkTimers { connected_at: now, caught_up_at: None });
            timers.update(tree, receiving, now);
            let found = if given_up.is_empty() {
                tree.delay(timers, receiving, link(true), closed.contains(&tree.tree))
            } else {
                timers.caught_up_at.is_none().then(|| tree.never_caught_up())
            };
            let is_known = awaited.get(&tree.peer).is_some_and(|known| known.blocks_readiness);
            if let Some(found) = found.filter(|_| !is_known) {
                awaited.insert(tree.peer.clone(), found);
            }
        }
        awaited
    }
}

impl LinkTimers {
    fn update(&mut self, tree: &IncomingTree, receiving: &PeerStatus, now: Instant) {
        if !matches!(receiving.state, PeerState::Connecting | PeerState::Paused) {
            self.connected_at = now;
        }
        if self.caught_up_at.is_none() && tree.is_caught_up() {
            self.caught_up_at = Some(now);
        }
    }
}

impl IncomingTree {
    fn is_caught_up(&self) -> bool {
        let has_everything = match self.applier.initial_backlog(&self.peer) {
            Some(records) => records == 0,
            None => self.has_reported_writes(),
        };
        has_everything || self.applier.has_caught_up_through_relay(&self.peer, !self.is_dialled)
    }

    /// A report can be older than the peer's last writes, so it can only show that the tree is behind.
    fn standing(&self) -> CatchUpStage {
        let backlog = self.applier.initial_backlog(&self.peer);
        let is_seeding = || self.applier.seed().is_some_and(|(sender, _)| sender == self.peer);
        if backlog == Some(0) || self.applier.has_caught_up_through_relay(&self.peer, !self.is_dialled) {
            CatchUpStage::CaughtUp
        } else if backlog.is_some()
            || is_seeding()
            || self.has_heard_from_peer() && !self.has_reported_writes()
        {
            CatchUpStage::Behind
        } else {
            CatchUpStage::Unknown
        }
    }

    /// Whether the peer has said which writes it has, on either of the two links.
    fn has_heard_from_peer(&self) -> bool {
        self.applier.initial_backlog(&self.peer).is_some()
            || self.local.reports().site(&self.peer).is_some_and(|site| site.linked && site.report.is_some())
    }

    /// Whether a peer that only answers this site's link has reported no write that is missing here.
    fn has_reported_writes(&self) -> bool {
        let linked = self.local.reports().site(&self.peer).filter(|site| site.linked);
        let Some(report) = linked.and_then(|site| site.report) else { return false };
        let (own, frontier) = (self.local.identity().origin(), self.local.frontier());
        report.newest.iter().all(|(origin, hlc)| origin == own || frontier.get(origin) >= hlc)
    }

    /// Returns why a new site still waits for this tree from this peer, if it does.
    fn delay(
        &self,
        timers: &LinkTimers,
        receiving: &PeerStatus,
        sending: Option<&PeerStatus>,
        is_closed: bool,
    ) -> Option<HealthProblem> {
        let Self { peer, tree, .. } = self;
        let is_refused = |link: &&PeerStatus| {
            link.state == PeerState::Refused || link.state == PeerState::Paused && !self.is_paused_here
        };
        let cause =
            |link: &PeerStatus| link.reason.as_ref().map_or_else(String::new, |text| format!(": {text}"));
        let incomplete = timers.caught_up_at.is_none().then_some(receiving);
        let reason = if let Some(link) = sending.into_iter().chain(incomplete).find(is_refused) {
            format!(
                "cannot replicate tree {tree} with {peer} until the link is fixed or removed{}",
                cause(link)
            )
        } else if let Some(caught_up_at) = timers.caught_up_at {
            let is_dialling = sending.is_some_and(|link| link.state == PeerState::Connecting);
            if !is_dialling || caught_up_at.elapsed() >= self.reply_wait {
                return None;
            }
            format!("is waiting for {peer} to accept its writes to tree {tree}")
        } else if !is_closed && timers.connected_at.elapsed() >= self.unreachable_after {
            return Some(self.never_caught_up());
        } else if let Some(records) = self.applier.initial_backlog(peer) {
            let noun = if records == 1 { "record" } else { "records" };
            format!("is {records} {noun} behind {peer} in tree {tree}{}", cause(receiving))
        } else {
            format!("has not received tree {tree} from {peer} yet{}", cause(receiving))
        };
        let subject = ProblemSubject::of_tree(tree).peer(peer);
        Some(causes::site::CATCHING_UP.problem(subject, &[("state", &reason)]))
    }

    fn never_caught_up(&self) -> HealthProblem {
        causes::site::NEVER_CAUGHT_UP.problem(ProblemSubject::of_tree(&self.tree).peer(&self.peer), &[])
    }
}

impl Links {
    fn is_expected_to_call(&self, subject: &ProblemSubject) -> bool {
        let (id, state) = (subject.peer.as_ref().and_then(|id| ClusterId::new(id).ok()), self.state.lock());
        let peer = id.and_then(|id| state.roll.peer(&id).ok());
        peer.is_some_and(|peer| peer.dial == Dial::In && peer.expect_every.is_some())
    }

    /// Returns every pair of a tree and a peer that sends it here. A peer that does not have the tree is left out.
    fn incoming_trees(&self) -> Vec<IncomingTree> {
        self.incoming_trees_of(None)
    }

    fn incoming_trees_of(&self, only: Option<&TreeName>) -> Vec<IncomingTree> {
        let (state, mut incoming) = (self.state.lock(), Vec::new());
        let trees = only.map_or(state.trees.iter(), |name| state.trees.range(name.clone()..=name.clone()));
        for (name, enrolled) in trees {
            for (id, peer, is_paused_here) in
                state.roll.active_in(name).filter(|(_, peer, _)| peer.brings(name))
            {
                let shipper = state.shippers.get(&(id.clone(), name.clone()));
                if shipper
                    .and_then(|shipper| shipper.failure())
                    .is_some_and(|failure| failure.is_tree_missing())
                {
                    continue;
                }
                incoming.push(IncomingTree {
                    peer: id.clone(),
                    tree: name.clone(),
                    local: enrolled.tree.clone(),
                    applier: enrolled.applier.clone(),
                    is_dialled: peer.send,
                    is_paused_here,
                    reply_wait: self.transports.timeout_for(peer, REPLY_WAIT),
                    unreachable_after: self.transports.timeout_for(peer, UNREACHABLE_AFTER),
                });
            }
        }
        incoming
    }
}
