//! [`Links`]: runs the sending and receiving sides of replication for all trees and peers.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_applier::{Applier, ApplierMetrics, Server, ServerConfig};
use tidewire_core::clock::HybridClock;
use tidewire_core::cursors::{Registry, SINK};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::Keeper;
use tidewire_core::id::{BootId, ClusterId, TreeName};
use tidewire_core::latest::Latest;
use tidewire_core::metrics::{BufferMetrics, Metrics};
use tidewire_core::reports::ReportPolicy;
use tidewire_core::sink::RetrySignal;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::{CertificateNames, DialTarget, PeerIdentity, Transport};
use tidewire_core::tree::{GateReason, LogView, Tree};
use tidewire_shipper::{ShipperConfig, ShipperHandle, ShipperMetrics};

use super::edge_sites::inbox::HubInbox;
use super::edge_sites::records::EdgeRecords;
use super::flow_control::FlowControl;
use super::last_contacts::LastContacts;
use super::mailboxes::Mailboxes;
use super::offers::Offers;
use super::registry::PeerRegistry;
use super::reports;
use super::rights::read_only_refusal;
use super::transports::Transports;
use crate::cluster::context::SiteContext;
use crate::cluster::log_maintenance::{hold, keep_collected, keep_cursors, window};
use crate::cluster::site_tree::replicated::ReplicatedTree;
use crate::cluster::site_tree::{SiteTree, TreeTable};
use crate::config::{Dial, OnStall, Peer};
use crate::metrics::SiteSeries;

/// A shipper that is to be started.
struct PendingShipper {
    peer: ClusterId,
    settings: Peer,
    url: String,
    transport: Arc<dyn Transport>,
    paused: bool,
    enrolled: ReplicatedTree,
}

#[derive(Default)]
pub(in crate::cluster) struct LinksState {
    pub(in crate::cluster) roll: PeerRegistry,
    pub(in crate::cluster) trees: SmallMap<TreeName, ReplicatedTree>,
    pub(in crate::cluster) shippers: SmallMap<(ClusterId, TreeName), ShipperHandle>,
    /// The links that this site last described in its reports, by tree.
    pub(super) reported_links: super::site_links::LinkLists,
    /// The names that prove each peer, as they are now.
    pub(super) proofs: SmallMap<ClusterId, Arc<Latest<CertificateNames>>>,
    /// Whether the registry contains every peer from before this start.
    pub(in crate::cluster) complete: bool,
    pub(super) edges: EdgeRecords,
    /// The clock that learns who the peers are.
    clock: Option<Arc<HybridClock>>,
}

impl LinksState {
    /// Declares its members and their roles to a tree.
    fn declare_to(&self, tree: &Tree) {
        let (name, roll) = (&tree.identity().tree, self.roll.for_tree(tree));
        if self.complete {
            tree.declare_members(roll.members(name));
            tree.stream_admin().declare_receivers(roll.receivers(name));
        }
        let policy = reports::policy(&roll, name, self.complete);
        let has_peers = policy.peers.values().any(|role| role.writes || role.is_sent_to);
        tree.declare_has_peers(has_peers);
        tree.declare_alone(self.complete && !has_peers);
        let has_writers = policy.peers.values().any(|role| role.writes);
        tree.declare_only_writer(self.complete && !has_writers);
        tree.set_gate(GateReason::ReadOnly, read_only_refusal(&roll, name));
        reports::declare_audience(&roll, tree);
        tree.reports().declare(ReportPolicy { edge_sites: self.roll.index().edge_sites.clone(), ..policy });
    }

    /// Declares the peers to every tree and to the clock.
    fn declare(&self) {
        self.trees.values().for_each(|enrolled| self.declare_to(&enrolled.tree));
        // Sealed, paused and mailbox peers have no connection, so they cannot report their time.
        let speaking = self.roll.active().filter(|(_, peer, paused)| !paused && peer.mailbox.is_none());
        let (speaking, settings): (Vec<ClusterId>, Vec<&Peer>) =
            speaking.map(|(id, peer, _)| (id.clone(), peer)).unzip();
        // `None` sorts first, so one peer that should always be reachable allows no absence.
        let absences = settings.iter().map(|peer| peer.expected_absence().filter(|_| peer.dial == Dial::Out));
        let absence = absences.min().flatten();
        if let Some(clock) = self.clock.as_ref().filter(|_| self.complete) {
            if absence.is_some() || self.roll.peers().any(|(_, peer)| peer.mailbox.is_some()) {
                clock.guard_downtime();
            }
            clock.allow_downtime(absence.unwrap_or_default());
            clock.declare_peers(Some(&speaking));
        }
    }
}

/// The links of a cluster.
pub(in crate::cluster) struct Links {
    pub(in crate::cluster) context: Arc<SiteContext>,
    pub(in crate::cluster) trees: Arc<TreeTable>,
    /// The boot id that peers see.
    pub(in crate::cluster) boot: BootId,
    pub(in crate::cluster) transports: Transports,
    pub(in crate::cluster) mailboxes: Mailboxes,
    pub(super) offers: Offers,
    pub(super) last_contacts: LastContacts,
    pub(in crate::cluster) hub_inbox: Arc<HubInbox>,
    /// Held while the records of edge sites are stored.
    pub(super) storing_edges: tokio::sync::Mutex<()>,
    pub(in crate::cluster) shipper_metrics: ShipperMetrics,
    applier_metrics: ApplierMetrics,
    pub(in crate::cluster) flows: FlowControl,
    /// Whether peers are dialled by the addresses that are in their urls.
    pub(in crate::cluster) dials_urls: bool,
    /// Signalled when a peer is reached, so that others retry at once.
    pub(super) news: RetrySignal,
    /// Signalled when trees or peers were added, and when a peer says that it has sealed this site or refuses its log.
    pub(in crate::cluster) changes: Arc<Latest<()>>,
    server: Mutex<Option<Server>>,
    pub(in crate::cluster) state: Mutex<LinksState>,
    /// One change of the peers at a time.
    pub(in crate::cluster) changing: tokio::sync::Mutex<()>,
}

impl Links {
    pub(in crate::cluster) fn new(
        context: &Arc<SiteContext>,
        trees: &Arc<TreeTable>,
        boot: BootId,
        transports: Transports,
        dials_urls: bool,
    ) -> Self {
        Self {
            context: context.clone(),
            trees: trees.clone(),
            boot,
            transports,
            mailboxes: Mailboxes::new(&context.types, &context.config()),
            offers: Offers::default(),
            last_contacts: LastContacts::default(),
            hub_inbox: Arc::default(),
            storing_edges: tokio::sync::Mutex::default(),
            shipper_metrics: ShipperMetrics::new(&context.metrics),
            applier_metrics: ApplierMetrics::new(&context.metrics),
            flows: FlowControl::default(),
            dials_urls,
            news: RetrySignal::default(),
            changes: Arc::new(Latest::new(())),
            server: Mutex::default(),
            state: Mutex::new(LinksState { clock: Some(context.clock.clone()), ..LinksState::default() }),
            changing: tokio::sync::Mutex::default(),
        }
    }

    /// Passes a change of the registry on to the trees, the clock and the edge sites.
    pub(super) fn declare(&self, state: &LinksState) {
        state.declare();
        self.update_hub_messages(state);
    }

    /// Binds the address for links. Callers wait until the server is opened.
    pub(in crate::cluster) async fn listen(&self, tasks: &Tasks, listed: &[Peer]) -> Result<(), Error> {
        let stored = PeerRegistry::read(self.context.meta.as_ref()).await?;
        self.last_contacts.load(self.context.meta.as_ref(), self.context.wall.now_millis()).await?;
        self.load_edge_records().await?;
        // An embedding program adds its mailbox peers only after the start.
        if tidewire_mailbox::was_used(self.context.meta.as_ref()).await? {
            self.context.clock.guard_downtime();
        }
        let ids: BTreeSet<&String> = listed.iter().map(|peer| &peer.id).collect();
        let is_unlisted = |peer: &&Peer| !ids.contains(&peer.id);
        let peers: Vec<&Peer> =
            stored.peers().map(|(_, peer)| peer).filter(is_unlisted).chain(listed).collect();
        let listener = self.mailboxes.listen(self.transports.listen(&peers).await?);
        let (cluster, news) = (self.context.id.clone(), self.news.clone());
        let config = ServerConfig { cluster, boot: self.boot, news };
        *self.server.lock() = Some(Server::spawn_closed(tasks, listener, config));
        self.offers.run_with(tasks);
        Ok(())
    }

    /// Returns this site's certificate identity, or `None` if the transport has no certificates.
    pub(in crate::cluster) fn certificate(&self) -> Option<PeerIdentity> {
        self.transports.certificate()
    }

    /// Updates the gauge of connections that are not yet admitted as a peer, and the counters of damaged frames.
    pub(in crate::cluster) fn show_unknown(&self, metrics: &Metrics) {
        self.transports.show_damage(metrics);
        let unknown = self.transports.unknown_connections();
        SiteSeries::new(metrics, []).unknown_connections.set(Some(unknown as u64));
    }

    /// The receiving side, once it listens.
    pub(in crate::cluster) fn server(&self) -> Option<Server> {
        self.server.lock().clone()
    }

    /// Where peers dial this cluster.
    pub(in crate::cluster) fn address(&self) -> Option<String> {
        self.server().and(self.transports.default_address())
    }

    /// Starts the applier of a tree, once.
    pub(in crate::cluster) async fn enroll_tree(&self, site_tree: &SiteTree) -> Result<(), Error> {
        let (tree, bounds) = (&site_tree.tree, site_tree.log_bounds());
        let SiteContext { limits, partners, .. } = &*self.context;
        let tasks = tree.tasks();
        let name = tree.identity().tree.clone();
        let log = tree.clone();
        let cursors =
            Arc::new(Registry::open(self.context.meta.clone(), &name).await?.over(move || window(&log)));
        // Check every sink, even those that do not start now. Once the log has grown, it no longer shows what it lost.
        for (consumer, _) in cursors.stored().iter().filter(|(consumer, _)| consumer.starts_with(SINK)) {
            cursors.check_history(consumer).await?;
        }
        let learned = reports::recall_sites(self.context.meta.as_ref(), tree).await?;
        let mut state = self.state.lock();
        if state.trees.contains_key(&name) {
            return Ok(());
        }
        if tasks.stop_token().is_cancelled() {
            return Err(Error::new(ErrorKind::NotFound, format!("tree {name} has just been deleted")));
        }
        keep_cursors(tasks, &name, cursors.clone());
        state.declare_to(tree);
        let names_failure = reports::keep_reporting(self.context.meta.clone(), tree, learned);
        let own = self.context.tree_settings(name.as_str());
        let settings = tidewire_applier::Settings {
            max_record_bytes: limits.max_record_bytes,
            // Half of what may be pending, so that local writes leave room for it.
            apply_bytes: (limits.pending_bytes as u64 / 2).max(4 * 1024),
            relay_after: limits.relay_after(),
            apply_after: (own.on_stall == OnStall::ApplyAfter).then(|| own.apply_after.get()),
            buffer_bytes: limits.apply_buffer_bytes,
            ..tidewire_applier::Settings::default()
        };
        let settings = tidewire_applier::Settings {
            initial_credit_bytes: settings.initial_credit_bytes.min(settings.buffer_bytes),
            ..settings
        };
        let applier = Applier::spawn_with_partners(tree, settings, &self.applier_metrics, partners)?;
        if let Some(server) = &*self.server.lock() {
            server.enroll_tree(applier.clone());
        }
        let (collecting, pressure, bounds) = (Arc::default(), Arc::default(), Arc::new(Latest::new(bounds)));
        let enrolled = ReplicatedTree {
            tree: tree.clone(),
            applier,
            cursors,
            collecting,
            pressure,
            bounds,
            names_failure,
        };
        let keeper = Keeper {
            tree: enrolled.tree.clone(),
            registry: enrolled.cursors.clone(),
            turn: enrolled.collecting.clone(),
            pressure: enrolled.pressure.clone(),
            limits: limits.clone(),
            bounds: enrolled.bounds.clone(),
            random: self.context.random.fork(),
        };
        keep_collected(tasks, keeper);
        site_tree.replication.get_or_init(|| enrolled.clone());
        state.trees.insert(name, enrolled);
        // The name may be that of a deleted tree, which the edge sites believe is no longer sent.
        self.update_hub_messages(&state);
        Ok(())
    }

    /// Starts the shippers that are missing: one for each peer that is sent to, and tree; at rest where the peer is paused.
    /// Each is registered as a consumer of the log, durably, before it reads.
    pub(in crate::cluster) async fn start_missing(&self) -> Result<(), Error> {
        self.changes.set(());
        self.start_offers();
        let missing = self.missing()?;
        register(&missing).await?;
        for missing in missing {
            let name = missing.enrolled.tree.identity().tree.clone();
            let consumer = consumer(&missing.peer);
            let checkpoint = missing.enrolled.cursors.register(&consumer).await?;
            if !missing.settings.is_never_heard() {
                missing.enrolled.cursors.expect(&consumer);
            }
            let mut state = self.state.lock();
            let place = (missing.peer.clone(), name);
            // An edge site's return concerns only its own links.
            let is_edge = missing.settings.dial == Dial::In;
            let news = is_edge.then(|| self.transports.offered_by(&missing.settings).returned);
            // A Hello names only the writers of its tree, because a hub has more peers than a Hello can hold.
            let (log, me) = (missing.enrolled.tree.clone(), self.context.id.clone());
            let known_clusters = Arc::new(move || {
                log.origins().into_iter().map(|(name, _)| name).chain([me.clone()]).collect()
            });
            let certificate = state.proofs.get(&missing.peer).cloned();
            let canary = self.context.tree_settings(place.1.as_str()).canary.get();
            let config = ShipperConfig {
                peer: DialTarget { peer: missing.peer, url: missing.url },
                forward: missing.settings.forwarding(),
                hold: hold(&missing.enrolled.cursors, &consumer),
                boot: self.boot,
                known_clusters,
                transport: missing.transport,
                settings: tidewire_shipper::Settings {
                    certificate,
                    sealed: Some(self.changes.clone()),
                    paused: Some(missing.enrolled.applier.pause_flag(&place.0)),
                    ..self.flows.settings(&place.0, &missing.settings, &place.1, canary)
                },
                wall: self.context.wall.clone(),
                metrics: self.shipper_metrics.clone(),
                news: news.unwrap_or_else(|| self.news.clone()),
            };
            let (tree, cursors) = (missing.enrolled.tree, missing.enrolled.cursors);
            let (tasks, log) = (tree.tasks().clone(), Arc::new(tree));
            let shipper = if missing.paused {
                ShipperHandle::resting(config, log, checkpoint)
            } else if missing.settings.mailbox.is_some() {
                self.start_mailbox_sender(
                    &missing.settings,
                    log,
                    config,
                    self.context.random.fork(),
                    checkpoint,
                )?
            } else {
                let durable = Arc::new(move |cursor| {
                    cursors.report(&consumer, cursor);
                });
                tidewire_shipper::spawn(&tasks, config, log, self.context.random.fork(), checkpoint, durable)
            };
            state.shippers.insert(place, shipper);
        }
        self.start_mailbox_receivers()
    }

    fn missing(&self) -> Result<Vec<PendingShipper>, Error> {
        let state = self.state.lock();
        let mut missing = Vec::new();
        for (id, peer, paused) in state.roll.active().filter(|(_, peer, _)| peer.sends()) {
            let Some(transport) = self.transports.of(peer) else { continue };
            let Some(url) = peer.link_url().or_else(|| peer.mailbox.as_ref()?.send.clone()) else {
                let said = format!("peer {id} has no url to send to; set url, or set send = false");
                return Err(Error::new(ErrorKind::Invalid, said));
            };
            let wanted = |name: &TreeName| {
                peer.gets(name) && !state.shippers.contains_key(&(id.clone(), name.clone()))
            };
            let names: BTreeSet<TreeName> = match peer.limited_trees() {
                Some(names) => names.into_iter().filter_map(|name| TreeName::new(name).ok()).collect(),
                None => state.trees.keys().cloned().collect(),
            };
            for enrolled in names.iter().filter(|name| wanted(name)).filter_map(|name| state.trees.get(name))
            {
                missing.push(PendingShipper {
                    peer: id.clone(),
                    settings: peer.clone(),
                    url: url.clone(),
                    transport: transport.clone(),
                    paused,
                    enrolled: enrolled.clone(),
                });
            }
        }
        Ok(missing)
    }

    /// Restarts every incoming link of a tree.
    pub(in crate::cluster) fn restart_links(&self, tree: &TreeName) {
        if let Some(server) = &*self.server.lock() {
            server.restart_links(tree);
        }
    }

    /// The peer whose seed a tree is receiving, and how many bytes have arrived.
    pub(in crate::cluster) fn seed_of(&self, tree: &TreeName) -> Option<(ClusterId, u64)> {
        self.state.lock().trees.get(tree)?.applier.seed()
    }

    /// Which peers cannot seed a tree, and why; and how many others may ship it.
    pub(in crate::cluster) fn unfit_givers(&self, tree: &TreeName) -> (Vec<String>, usize) {
        self.server().map_or_else(Default::default, |server| server.unfit_givers(tree))
    }

    /// Updates the metrics of the appliers' buffers.
    pub(in crate::cluster) fn show_buffers(&self, buffers: &BufferMetrics) {
        for (name, enrolled) in &self.state.lock().trees {
            let (bytes, budget) = enrolled.applier.buffered();
            buffers.show(name.as_str(), "apply", bytes, budget);
        }
    }
}

/// Registers the consumers of these links in one transaction per tree, because each transaction costs a sync.
async fn register(missing: &[PendingShipper]) -> Result<(), Error> {
    let mut trees: SmallMap<&TreeName, (&Registry, Vec<String>)> = SmallMap::new();
    for PendingShipper { peer, enrolled, .. } in missing {
        let of_tree = trees.entry(&enrolled.tree.identity().tree);
        of_tree.or_insert_with(|| (enrolled.cursors.as_ref(), Vec::new())).1.push(consumer(peer));
    }
    for (registry, consumers) in trees.into_values() {
        registry.register_all(&consumers).await?;
    }
    Ok(())
}

/// The prefix of a peer's name among the consumers of a log.
pub(in crate::cluster) const PEER: &str = tidewire_core::cursors::PEER;

/// The name of a peer among the consumers of a log.
pub(in crate::cluster) fn consumer(peer: &ClusterId) -> String {
    format!("{PEER}{peer}")
}
