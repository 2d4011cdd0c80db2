//! [`Server`]: accepts links from peers and decides which trees each peer may send. A site has one server.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::id::{BootId, ClusterId, OriginTag, SessionNumber, TreeName};
use tidewire_core::logging::{log_at, warn_if};
use tidewire_core::sink::RetrySignal;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::{CertificateNames, Link, Listener, PeerIdentity, wire};
use tokio::sync::Semaphore;
use tokio::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::apply::applier::Applier;
use crate::links::clients::ClientHandler;
use crate::links::comparing::ReadableTree;
use crate::links::link::{Admission, Opener, serve};
use crate::links::offers::OfferingPeer;
use crate::links::port::{Ending, Port};
use crate::links::slot::Slot;
use crate::observe::status::ReceiveStatus;
use crate::protocol::certificates::{Certificates, RefusedCaller, RefusedCallers, UnknownCallers};
use crate::protocol::hello;
use crate::protocol::hello::{Caller, Known};
use crate::protocol::refusal::{Refusal, RefusalKind};
use crate::protocol::rights::Rights;
use crate::settings::MAX_STRANGERS;

/// A refusal is logged again only after it has not occurred for this long. Callers retry about every 30 s.
const REFUSAL_MEMORY: Duration = Duration::from_mins(2);
/// The number of refusals that are remembered. Further ones are logged every time.
const MAX_REFUSALS: usize = 256;

/// The configuration of a [`Server`].
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The ID of this site.
    pub cluster: ClusterId,
    /// The ID of this run of the process.
    pub boot: BootId,
    /// Signalled when a peer connects, because other unreachable peers may then be reachable again too.
    pub news: RetrySignal,
}

/// A peer that may call.
#[derive(Debug)]
pub(crate) struct Peer {
    /// The trees that it may ship; None: every tree that is open here.
    pub(crate) trees: Option<BTreeSet<TreeName>>,
    /// Whether an operator has paused the peer.
    pub(crate) paused: bool,
    pub(crate) slots: SmallMap<TreeName, Arc<Slot>>,
}

impl Peer {
    pub(crate) fn may_ship(&self, tree: &TreeName) -> bool {
        self.trees.as_ref().is_none_or(|trees| trees.contains(tree))
    }

    fn slot(&mut self, peer: &ClusterId, applier: &Applier) -> Arc<Slot> {
        let new =
            || Arc::new(Slot::new(peer.clone(), applier.families().peer(&applier.identity().tree, peer)));
        self.slots.entry(applier.identity().tree.clone()).or_insert_with(new).clone()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Enrolled {
    pub(crate) peers: SmallMap<ClusterId, Peer>,
    pub(crate) trees: SmallMap<TreeName, Applier>,
    /// The trees that are not open because their files are damaged.
    pub(crate) damaged: BTreeSet<TreeName>,
    /// The sites whose writes are refused on every link.
    pub(crate) sealed: BTreeSet<ClusterId>,
    /// The sites whose direct links are refused because they are retired, each with the message that says so.
    pub(crate) retired: SmallMap<ClusterId, String>,
    pub(crate) rights: Rights,
    certificates: Certificates,
    /// The peers that may offer links.
    pub(super) offering: SmallMap<ClusterId, OfferingPeer>,
    pub(super) accepts_only_offers: bool,
    pub(super) refused: RefusedCallers,
    unknown: UnknownCallers,
    sessions: u64,
}

pub(crate) struct ServerInner {
    pub(crate) config: ServerConfig,
    pub(crate) stop: CancellationToken,
    /// Cancelled once callers are accepted.
    opened: CancellationToken,
    pub(crate) state: Mutex<Enrolled>,
    /// Looks up the trees that peers may compare. If `None`, comparisons are refused.
    pub(super) readable: Mutex<Option<ReadableTree>>,
    pub(super) clients: Mutex<Option<ClientHandler>>,
    /// When each recent refusal last occurred, by its detail.
    refusals: Mutex<SmallMap<String, Instant>>,
    /// Whether every caller must present a certificate.
    pub(super) proves_identity: bool,
    tasks: Tasks,
    links: TaskTracker,
    accepting: TaskTracker,
}

/// Accepts replication links from peers and routes each to the [`Applier`] of its tree.
///
/// The handle is cheap to clone, and clones refer to the same server. See the [crate documentation](crate) for an
/// example.
#[derive(Clone)]
pub struct Server {
    pub(crate) inner: Arc<ServerInner>,
    address: Arc<str>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server").field("address", &self.address).finish_non_exhaustive()
    }
}

impl Server {
    /// Starts accepting links. Every peer is refused until [`allow`](Self::allow) and
    /// [`enroll_tree`](Self::enroll_tree) have been called.
    pub fn spawn(tasks: &Tasks, listener: Box<dyn Listener>, config: ServerConfig) -> Self {
        let server = Self::spawn_closed(tasks, listener, config);
        server.open();
        server
    }

    /// Like [`spawn`](Self::spawn), but callers wait until [`open`](Self::open), so that no peer is refused before it
    /// has been allowed.
    pub fn spawn_closed(tasks: &Tasks, listener: Box<dyn Listener>, config: ServerConfig) -> Self {
        let address = listener.address().into();
        let inner = Arc::new(ServerInner {
            config,
            stop: tasks.stop_token().child_token(),
            opened: CancellationToken::new(),
            state: Mutex::default(),
            readable: Mutex::default(),
            clients: Mutex::default(),
            refusals: Mutex::default(),
            proves_identity: listener.proves_identity(),
            tasks: tasks.clone(),
            links: TaskTracker::new(),
            accepting: TaskTracker::new(),
        });
        let token = inner.accepting.token();
        let server = inner.clone();
        tasks.spawn("accept links", async move {
            accept(listener, server).await;
            drop(token);
        });
        inner.accepting.close();
        Self { inner, address }
    }

    /// Starts accepting links after [`spawn_closed`](Self::spawn_closed).
    pub fn open(&self) {
        self.inner.opened.cancel();
    }

    /// Returns the address that peers connect to.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Makes a tree available to the peers that may send it. Replaces any previous applier of that tree.
    pub fn enroll_tree(&self, applier: Applier) {
        let mut state = self.inner.state.lock();
        let tree = applier.identity().tree.clone();
        for (name, peer) in &mut state.peers {
            if peer.may_ship(&tree) {
                applier.metrics(name);
                peer.slot(name, &applier);
            }
        }
        state.update_gaps_of([&applier].into_iter());
        state.trees.insert(tree, applier);
    }

    /// Sets the trees that are not open because their files are damaged. Their links are refused, and keep retrying.
    pub fn set_damaged_trees(&self, trees: BTreeSet<TreeName>) {
        self.inner.state.lock().damaged = trees;
    }

    /// Stops accepting links for a tree and ends its sessions.
    pub fn close_tree(&self, tree: &TreeName) {
        let mut state = self.inner.state.lock();
        state.trees.remove(tree);
        for slot in state.peers.values_mut().filter_map(|peer| peer.slots.remove(tree)) {
            slot.end(Ending::Goodbye("the tree was closed"));
        }
    }

    /// Allows a peer to send the given trees, or all trees if `trees` is `None`. Replaces the list of a known peer.
    pub fn allow(&self, peer: &ClusterId, trees: Option<BTreeSet<TreeName>>) {
        let is_paused = self.inner.state.lock().peers.get(peer).is_some_and(|peer| peer.paused);
        self.allow_all(vec![(peer.clone(), trees, is_paused)]);
    }

    /// Like [`allow`](Self::allow) for each peer, but at a cost that does not grow with the square of their number. The
    /// flag says whether the peer is [paused](Self::pause), and ends no session.
    pub fn allow_all(&self, allowed: Vec<(ClusterId, Option<BTreeSet<TreeName>>, bool)>) {
        let mut state = self.inner.state.lock();
        let Enrolled { peers, trees: open, unknown, .. } = &mut *state;
        for (peer, trees, is_paused) in allowed {
            unknown.forget(&peer);
            let new = || Peer { trees: None, paused: false, slots: SmallMap::new() };
            let entry = peers.entry(peer.clone()).or_insert_with(new);
            for (tree, slot) in
                entry.slots.extract(|tree| trees.as_ref().is_some_and(|it| !it.contains(tree)))
            {
                let detail =
                    format!("{peer} may no longer ship tree {tree} to {}", self.inner.config.cluster);
                slot.end(Ending::Refused(Refusal::new(RefusalKind::UnknownTree, detail)));
            }
            let appliers: Vec<&Applier> = match &trees {
                Some(trees) => trees.iter().filter_map(|tree| open.get(tree)).collect(),
                None => open.values().collect(),
            };
            (entry.trees, entry.paused) = (trees, is_paused);
            for applier in appliers {
                applier.metrics(&peer);
                entry.slot(&peer, applier);
            }
        }
        state.update_gaps();
    }

    /// Sets the names that identify a peer's certificate. If `required` is set, the peer must present a certificate
    /// even where other peers need not.
    ///
    /// By default, a transport that asks for certificates expects the peer's URI. Sessions that were admitted under a
    /// different rule end, and the peer may reconnect.
    pub fn expect_certificate(&self, peer: &ClusterId, names: CertificateNames, required: bool) {
        let mut state = self.inner.state.lock();
        if state.certificates.expect(peer, names, required) {
            for slot in state.peers.get(peer).into_iter().flat_map(|peer| peer.slots.values()) {
                slot.end(Ending::Goodbye("the expected certificate has changed"));
            }
        }
    }

    /// Returns the most recent callers whose certificate did not match the name they claimed, oldest first.
    pub fn refused_callers(&self) -> Vec<RefusedCaller> {
        self.inner.state.lock().refused.all()
    }

    /// Returns the other sites that have recently proven their name, and are neither peers, sealed nor retired.
    pub fn unknown_callers(&self) -> BTreeSet<ClusterId> {
        let (state, me) = (self.inner.state.lock(), &self.inner.config.cluster);
        let callers = state.unknown.recent();
        callers.filter(|site| *site != me && state.check_not_sealed(site, me).is_ok()).cloned().collect()
    }

    /// Closes all sessions of a tree cleanly, so that each peer reconnects and learns the tree's current state.
    pub fn restart_links(&self, tree: &TreeName) {
        let state = self.inner.state.lock();
        for slot in state.peers.values().filter_map(|peer| peer.slots.get(tree)) {
            slot.end(Ending::Goodbye("the tree asks for a snapshot"));
        }
    }

    /// Removes a peer, ends its sessions and clears the refusals recorded for it.
    ///
    /// Waiting writes that the peer made or forwarded are dropped without an acknowledgement, unless another peer
    /// carries the same origin.
    pub async fn remove(&self, peer: &ClusterId) {
        let appliers = {
            let mut state = self.inner.state.lock();
            state.certificates.forget(peer);
            state.rights.forget(peer);
            let removed = state.peers.remove(peer);
            state.update_gaps();
            let Some(removed) = removed else { return };
            let detail = format!("{peer} is no longer a peer of {}", self.inner.config.cluster);
            let mut forgotten = Vec::new();
            for (tree, slot) in &removed.slots {
                let mut origins = slot.carried();
                origins.push(peer.tag());
                slot.end(Ending::Refused(Refusal::new(RefusalKind::UnknownPeer, detail.clone())));
                let others = state.peers.values().filter_map(|other| other.slots.get(tree));
                let brought: BTreeSet<OriginTag> = others.flat_map(|slot| slot.carried()).collect();
                origins.retain(|origin| !brought.contains(origin));
                state.trees.get(tree).inspect(|applier| applier.families().forget(tree, peer));
                forgotten.extend(state.trees.get(tree).map(|applier| (applier.clone(), origins)));
            }
            forgotten
        };
        for (applier, origins) in appliers {
            applier.forget(origins).await;
        }
    }

    /// Returns the status of each allowed pair of peer and tree, sorted by peer and then by tree.
    ///
    /// This also refreshes the gauges, so call it before rendering metrics.
    pub fn status(&self) -> Vec<ReceiveStatus> {
        let state = self.inner.state.lock();
        state.trees.values().for_each(Applier::show_staged_seed);
        let slots = state.peers.values().flat_map(|peer| peer.slots.iter().map(|slot| (slot, peer.paused)));
        let statuses = slots.filter_map(|((tree, slot), paused)| {
            let applier = state.trees.get(tree)?;
            Some(slot.status(applier, paused, |waiting| state.explain_wait(applier, waiting)))
        });
        statuses.collect()
    }

    /// Returns one reason for each peer that is known to be unable to seed `tree`, and the number of other peers that
    /// may send the tree. The reasons are based on each peer's last Hello.
    pub fn unfit_givers(&self, tree: &TreeName) -> (Vec<String>, usize) {
        let state = self.inner.state.lock();
        let slots: Vec<_> = state.peers.values().filter_map(|peer| peer.slots.get(tree)).collect();
        let unfit: Vec<String> = slots.iter().filter_map(|slot| slot.unfit()).collect();
        let others = slots.len() - unfit.len();
        (unfit, others)
    }

    /// Closes all links cleanly, waits for them to end, and releases the address.
    pub async fn stop(&self) {
        self.inner.stop.cancel();
        self.inner.accepting.wait().await;
    }
}

impl ServerInner {
    /// Logs the refusal of a link or request, unless its caller is only retrying.
    pub(super) fn log_refusal(&self, message: &str, remote: &str, refusal: &Refusal) {
        let mut recent = self.refusals.lock();
        recent.retain(|_, last| last.elapsed() < REFUSAL_MEMORY);
        if recent.remove(&refusal.detail).is_none() {
            // The site warns once of a peer with other logs, however many trees and links that affects.
            let is_fault = !refusal.kind.is_ordinary() && refusal.kind != RefusalKind::Incarnation;
            log_at!(warn_if(is_fault), remote, %refusal, "{message}");
        }
        if recent.len() < MAX_REFUSALS {
            recent.insert(refusal.detail.clone(), Instant::now());
        }
    }

    /// Decides whether a caller may come in, and gives its session a number.
    pub(crate) fn admit(
        &self,
        hello: &wire::Hello,
        identity: Option<&PeerIdentity>,
        remote: &str,
    ) -> Result<Admission, Refusal> {
        let mut caller = hello::identify(hello)?;
        let mut state = self.state.lock();
        self.check_certificate(&mut state, &caller.peer, identity, remote)?;
        let Enrolled { peers, trees, sessions, sealed, retired, rights, damaged, .. } = &mut *state;
        if let Some(detail) = retired.get(&caller.peer) {
            return Err(Refusal::new(RefusalKind::Sealed, detail.clone()));
        }
        let applier = trees.get(&caller.tree);
        // Read the epoch before the interest, so that any later change ends the session.
        let epoch = applier.map(|applier| applier.view().epoch);
        let interest = applier.map(|applier| applier.target().interest()).unwrap_or_default();
        let origin = caller.peer.tag();
        let known = Known {
            cluster: &self.config.cluster,
            boot: self.config.boot,
            peers: peers.keys().collect(),
            allowed: peers.get(&caller.peer).map(|peer| peer.may_ship(&caller.tree)),
            barred: rights.check(&self.config.cluster, &caller.peer, &caller.peer, &caller.tree).err(),
            paused: peers.get(&caller.peer).is_some_and(|peer| peer.paused),
            sealed: sealed.contains(&caller.peer),
            is_damaged: damaged.contains(&caller.tree),
            tree: applier.map(|applier| {
                let marks =
                    applier.target().progress().watermarks.origin(origin).map(|marks| marks.incarnation());
                (applier.identity().clone(), interest.clone(), marks)
            }),
        };
        let checked = hello::check(hello, &caller, &known);
        let entry = peers.get_mut(&caller.peer).filter(|peer| peer.may_ship(&caller.tree));
        let Some((peer, applier)) = entry.zip(applier.cloned()) else {
            return Err(checked.expect_err("the door lets in only peers that may ship a tree that is open"));
        };
        let slot = peer.slot(&caller.peer, &applier);
        if let Err(refusal) = checked {
            slot.refused(&refusal);
            return Err(refusal);
        }
        if let Some(refusal) = slot.blocked() {
            return Err(refusal);
        }
        caller.relays &= rights.forwards(&caller.peer);
        caller.levels &= rights.forwards(&caller.peer);
        caller.rights = rights.changes();
        let unfit = rights.unfit(&caller.peer).or_else(|| caller.unfit(&interest));
        let cannot = unfit.is_some();
        if slot.is_unfit(unfit) && cannot && wishes_from(&applier, &caller.peer) {
            // The other peers with a link were not asked.
            let others = peers.iter().filter(|(name, _)| **name != caller.peer);
            for other in others.filter_map(|(_, peer)| peer.slots.get(&caller.tree)) {
                other.end(Ending::Goodbye("the tree asks for a snapshot"));
            }
        }
        // The upper half of a frame's session number is reserved for its checksum.
        *sessions = *sessions % u64::from(u32::MAX) + 1;
        let port = Arc::new(Port::new(SessionNumber::new(*sessions), caller.peer.clone()));
        port.stands_behind(epoch.unwrap_or_default());
        Ok(Admission { caller, applier, slot, port })
    }

    /// Checks that a caller is the peer it claims to be, without affecting that peer's sessions.
    pub(super) fn recognise(
        &self,
        peer: &ClusterId,
        identity: Option<&PeerIdentity>,
        remote: &str,
    ) -> Result<(), Refusal> {
        let (mut state, me) = (self.state.lock(), &self.config.cluster);
        state.check_not_sealed(peer, me)?;
        self.check_certificate(&mut state, peer, identity, remote)?;
        if !state.peers.contains_key(peer) {
            let detail = format!("{peer} is not a peer of {me}; add it there");
            return Err(Refusal::new(RefusalKind::UnknownPeer, detail));
        }
        Ok(())
    }

    /// Checks the certificate of a peer. Other callers are only noted, and are refused later with a more specific reason.
    fn check_certificate(
        &self,
        state: &mut Enrolled,
        peer: &ClusterId,
        identity: Option<&PeerIdentity>,
        remote: &str,
    ) -> Result<(), Refusal> {
        if !state.peers.contains_key(peer) {
            state.unknown.note(peer, identity);
            return Ok(());
        }
        let proven = state.certificates.check(&self.config.cluster, peer, identity, self.proves_identity);
        proven.inspect_err(|_| state.refused.note(remote, peer, identity))
    }

    /// Opens the session of an enrolled caller. Repeats some checks, because the state may have changed since `admit`.
    pub(crate) fn enter(
        &self,
        caller: &Caller,
        identity: Option<&PeerIdentity>,
        slot: &Arc<Slot>,
        port: &Arc<Port>,
    ) -> Result<(), Refusal> {
        let state = self.state.lock();
        state.certificates.check(&self.config.cluster, &caller.peer, identity, self.proves_identity)?;
        let peer = state.peers.get(&caller.peer);
        let now = peer.and_then(|peer| peer.slots.get(&caller.tree));
        let rests = peer.is_some_and(|peer| peer.paused);
        let sealed = state.check_not_sealed(&caller.peer, &self.config.cluster).is_err()
            || state
                .sealed
                .iter()
                .any(|origin| port.carries(origin.tag()) && state.refuses(origin, &caller.tree));
        let allowed = state.rights.changes() == caller.rights;
        if rests || sealed || !allowed || !now.is_some_and(|now| Arc::ptr_eq(now, slot)) {
            return Err(Refusal::new(
                RefusalKind::UnknownPeer,
                "the peer's settings changed during the handshake; try again",
            ));
        }
        slot.enter(caller.boot, port).inspect_err(|refusal| {
            if refusal.kind == RefusalKind::TwoCopies
                && let Some(applier) = state.trees.get(&caller.tree)
            {
                applier.metrics(&caller.peer).two_copies.inc();
            }
        })?;
        self.config.news.tell_of(&caller.peer);
        Ok(())
    }
}

/// Whether a tree waits for a seed of this peer alone.
fn wishes_from(applier: &Applier, peer: &ClusterId) -> bool {
    applier.target().seed_wish().is_some_and(|wish| wish.from.as_ref() == Some(peer))
}

async fn accept(mut listener: Box<dyn Listener>, server: Arc<ServerInner>) {
    let pending_links = Arc::new(Semaphore::new(MAX_STRANGERS));
    let next = async |listener: &mut Box<dyn Listener>| {
        server.opened.cancelled().await;
        let pending = pending_links.clone().acquire_owned().await.expect("the semaphore is never closed");
        listener.accept().await.map(|link| (link, pending))
    };
    loop {
        let accepted = tokio::select! { biased;
            () = server.stop.cancelled() => break,
            accepted = next(&mut listener) => accepted,
        };
        match accepted {
            Ok((link, pending)) => start(link, pending, Opener::Peer, &server),
            Err(error) => {
                tracing::error!(%error, "cannot accept replication links anymore; restart the node");
                server.stop.cancelled().await;
                break;
            }
        }
    }
    // Links say goodbye first: closing the listener may break them.
    server.links.close();
    server.links.wait().await;
    listener.close().await;
}

pub(super) fn start(link: Link, pending: impl Send + 'static, opener: Opener, server: &Arc<ServerInner>) {
    let (token, tasks, server) = (server.links.token(), &server.tasks, server.clone());
    tasks.spawn(format!("link from {}", link.remote), async move {
        serve(link, opener, server, pending).await;
        drop(token);
    });
}
