//! [`Site`]: a site with the trees `orders` and `stock`, whose peers are all reached through mailboxes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_applier::{Applier, ApplierMetrics, PartnerTrees, Server, ServerConfig};
use tidewire_core::clock::{HybridClock, WallClock};
use tidewire_core::cross_tree::{Coordinator, CoordinatorConfig};
use tidewire_core::disk::MemDisk;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{BootId, ClusterId, Lsn, TreeName};
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, StoredCeiling};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::Interest;
use tidewire_core::reports::{PeerRole, ReportPolicy};
use tidewire_core::sink::RetrySignal;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::TestClock;
use tidewire_core::transport::DialTarget;
use tidewire_core::tree::{Batch, Consistency, LogView, MergeMode, Tree, TreeConfig, TreeMetrics};
use tidewire_core::wal::file::FileSource;
use tidewire_core::wal::{CommitRunner, WalMetrics};
use tidewire_shipper::{Forward, ShipperConfig, ShipperMetrics};
use tokio::time::sleep;

use super::older_release::OlderRelease;
use crate::{
    Channel, LinkInlet, Mailbox, MailboxPeer, MailboxReceiver, MailboxSender, MailboxSettings, MemMailbox,
    MessageId, PeerFormat, Problem, ProblemKind, Secret,
};

const TREES: [&str; 2] = ["orders", "stock"];

pub(super) fn name(site: &str) -> ClusterId {
    ClusterId::new(site).unwrap()
}

pub(super) fn bundles_of(tree: &str) -> Channel {
    Channel::bundles(&TreeName::new(tree).unwrap())
}

/// Returns the bundles of `orders` that are in a mailbox.
pub(super) fn bundles(mailbox: &MemMailbox) -> Vec<MessageId> {
    let messages = mailbox.messages().into_iter();
    messages.filter(|(channel, _)| *channel == bundles_of("orders")).map(|(_, id)| id).collect()
}

pub(super) async fn pass(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

#[derive(Clone)]
pub(super) struct PeerSpec {
    name: ClusterId,
    pub(super) outbox: Option<MemMailbox>,
    pub(super) inbox: Option<MemMailbox>,
    pub(super) secret: &'static str,
}

/// What a site keeps between its runs.
pub(super) struct Site {
    name: ClusterId,
    wall: Arc<dyn WallClock>,
    random: Random,
    disk: MemDisk,
    meta: MemMeta,
    pub(super) peers: Vec<PeerSpec>,
    pub(super) settings: MailboxSettings,
    pub(super) interest: Interest,
    pub(super) shipping: tidewire_shipper::Settings,
    pub(super) forward: Forward,
    /// Whether the next run behaves as after a restore from a backup.
    pub(super) is_catching_up: bool,
    /// Whether the next run reads and writes mail as release 0.6 does.
    pub(super) is_older_release: bool,
    /// Whether the next run writes bundles, and not only receipts.
    pub(super) sends_writes: bool,
}

pub(super) fn sites<const N: usize>(names: [&str; N], seed: u64) -> [Site; N] {
    let (wall, random) = (Arc::new(TestClock::running(1_800_000_000_000)), Random::from_seed(seed));
    names.map(|site| Site {
        name: name(site),
        wall: wall.clone(),
        random: random.fork(),
        disk: MemDisk::new(),
        meta: MemMeta::new(),
        peers: Vec::new(),
        settings: MailboxSettings::default(),
        interest: Interest::all(),
        shipping: tidewire_shipper::Settings::default(),
        forward: Forward::Always,
        is_catching_up: false,
        is_older_release: false,
        sends_writes: true,
    })
}

/// Adds a mailbox from one site to another.
pub(super) fn link(from: &mut Site, to: &mut Site) -> MemMailbox {
    let mailbox = MemMailbox::new();
    from.peer(&to.name).outbox = Some(mailbox.clone().with_max_message_bytes(from.settings.bundle_bytes));
    to.peer(&from.name).inbox = Some(mailbox.clone());
    mailbox
}

/// Returns the sites `a` and `b` with the mailbox from `a` to `b`, and with one back if `has_way_back` is set.
pub(super) fn pair(has_way_back: bool) -> (Site, Site, MemMailbox) {
    let [mut a, mut b] = sites(["a", "b"], 1);
    if has_way_back {
        link(&mut b, &mut a);
    }
    let mailbox = link(&mut a, &mut b);
    (a, b, mailbox)
}

impl Site {
    fn peer(&mut self, name: &ClusterId) -> &mut PeerSpec {
        if !self.peers.iter().any(|peer| peer.name == *name) {
            self.peers.push(PeerSpec {
                name: name.clone(),
                outbox: None,
                inbox: None,
                secret: "the shared secret",
            });
        }
        self.peers.iter_mut().find(|peer| peer.name == *name).unwrap()
    }

    /// Sets the clock of the next runs forward or back.
    pub(super) fn shift_clock(&mut self, seconds: i64) {
        self.wall =
            Arc::new(TestClock::running(self.wall.now_millis().saturating_add_signed(seconds * 1_000)));
    }

    pub(super) fn backup(&self) -> (MemDisk, MemMeta) {
        (self.disk.copy(), self.meta.copy())
    }

    pub(super) fn restore(&mut self, backup: (MemDisk, MemMeta)) {
        (self.disk, self.meta) = backup;
    }

    /// Runs the site for a few seconds, and returns the digests of its trees.
    pub(super) async fn turn(&mut self) -> Vec<String> {
        let run = self.start().await;
        pass(3).await;
        let digests = run.digests();
        self.stop(run).await;
        digests
    }

    pub(super) async fn start(&self) -> Run {
        let (tasks, metrics) = (Tasks::new(Threads::Inline), Metrics::default());
        let ceiling = Arc::new(StoredCeiling::new(Arc::new(self.meta.clone())));
        let clock =
            Arc::new(HybridClock::open(self.wall.clone(), ceiling, Duration::from_secs(30)).await.unwrap());
        let coordinator = Coordinator::open(CoordinatorConfig {
            dir: PathBuf::from("/trees"),
            disk: Arc::new(self.disk.clone()),
            clock: clock.clone(),
            limits: Limits::tiny(),
            tasks: tasks.clone(),
            metrics: metrics.clone(),
        });
        let coordinator = coordinator.await.unwrap();
        let mut trees = Vec::new();
        for tree in TREES {
            trees
                .push(coordinator.open_tree(self.tree_config(tree, &tasks, &clock, &metrics)).await.unwrap());
        }
        coordinator.finish_recovery().await.unwrap();
        let (inlet, listener) = crate::listener();
        let boot = BootId::new(self.random.id());
        let config = ServerConfig { cluster: self.name.clone(), boot, news: RetrySignal::default() };
        let server = Server::spawn(&tasks, listener, config);
        let partners = PartnerTrees::new(coordinator.clone(), tasks.clone());
        for tree in &trees {
            tree.history().record_start().await.unwrap();
            tree.set_catching_up(self.is_catching_up);
            tree.reports().declare(self.report_policy());
            let (reporting, stop) = (tree.clone(), tasks.stop_token());
            tasks.spawn("reports", async move {
                _ = stop.run_until_cancelled(reporting.stability().keep_reporting()).await
            });
            let (settings, metrics) = (tidewire_applier::Settings::default(), ApplierMetrics::new(&metrics));
            server.enroll_tree(Applier::spawn_with_partners(tree, settings, &metrics, &partners).unwrap());
        }
        partners.introduce(None).await.unwrap();
        let (senders, receivers) = (SmallMap::new(), SmallMap::new());
        let mut run = Run { tasks, trees, coordinator, server, senders, receivers, held: Arc::default() };
        self.peers.iter().for_each(|peer| self.connect(&mut run, peer, &inlet, &metrics));
        run
    }

    fn tree_config(
        &self,
        tree: &str,
        tasks: &Tasks,
        clock: &Arc<HybridClock>,
        metrics: &Metrics,
    ) -> TreeConfig {
        let (dir, disk) = (PathBuf::from("/trees").join(tree), Arc::new(self.disk.clone()));
        TreeConfig {
            cluster: self.name.clone(),
            name: TreeName::new(tree).unwrap(),
            log: Arc::new(FileSource::new(disk.clone(), &dir, Limits::tiny(), tasks.clone())),
            dir,
            partitions: 4,
            merge: MergeMode::LastWriterWins,
            consistency: Consistency::Causal,
            interest: self.interest.clone(),
            limits: Limits::tiny(),
            disk,
            clock: clock.clone(),
            letters: None,
            tasks: tasks.clone(),
            runner: CommitRunner::simulated(tasks.clone(), Duration::from_millis(2), self.random.fork()),
            random: self.random.fork(),
            wal_metrics: WalMetrics::new(metrics),
            tree_metrics: TreeMetrics::new(metrics),
        }
    }

    fn report_policy(&self) -> ReportPolicy {
        let role = |peer: &PeerSpec| {
            let (writes, is_sent_to) = (peer.inbox.is_some(), peer.outbox.is_some());
            (peer.name.clone(), PeerRole { may_read: true, writes, is_sent_to, may_relay: true })
        };
        let unheard = self.peers.iter().filter(|peer| peer.inbox.is_none()).map(|peer| peer.name.clone());
        ReportPolicy {
            peers: self.peers.iter().map(role).collect(),
            unheard: unheard.collect(),
            ..ReportPolicy::default()
        }
    }

    pub(super) fn mailbox_peer(&self, spec: &PeerSpec) -> MailboxPeer {
        let secret = Secret::new(spec.secret.as_bytes()).unwrap();
        let shared = |mailbox: &Option<MemMailbox>| {
            mailbox.clone().map(|mailbox| -> Arc<dyn Mailbox> {
                if self.is_older_release {
                    Arc::new(OlderRelease::new(mailbox, secret.clone()))
                } else {
                    Arc::new(mailbox)
                }
            })
        };
        MailboxPeer {
            peer: spec.name.clone(),
            outbox: shared(&spec.outbox),
            inbox: shared(&spec.inbox),
            secret: secret.clone(),
            format: PeerFormat::default(),
            settings: self.settings.clone(),
            meta: Arc::new(self.meta.clone()),
            wall: self.wall.clone(),
        }
    }

    fn connect(&self, run: &mut Run, spec: &PeerSpec, inlet: &LinkInlet, metrics: &Metrics) {
        let peer = self.mailbox_peer(spec);
        for (tree, tree_name) in run.trees.iter().zip(TREES) {
            let key = (tree_name, spec.name.to_string());
            if peer.inbox.is_some() {
                run.server.allow(&spec.name, None);
                let receiver = MailboxReceiver::spawn(
                    &run.tasks,
                    &peer,
                    tree.identity().clone(),
                    inlet.clone(),
                    self.random.fork(),
                );
                run.receivers.insert(key.clone(), receiver.unwrap());
            }
            if peer.outbox.is_some() && self.sends_writes {
                let (held, held_key) = (run.held.clone(), key.clone());
                let config = ShipperConfig {
                    peer: DialTarget { peer: spec.name.clone(), url: String::new() },
                    forward: self.forward,
                    hold: Arc::new(move |cursor| _ = held.lock().insert(held_key.clone(), cursor)),
                    boot: BootId::new(self.random.id()),
                    known_clusters: Arc::new(Vec::new),
                    transport: crate::no_transport(),
                    settings: self.shipping.clone(),
                    wall: self.wall.clone(),
                    metrics: ShipperMetrics::new(metrics),
                    news: RetrySignal::default(),
                };
                let sender = MailboxSender::spawn(
                    &run.tasks,
                    &peer,
                    config,
                    Arc::new(tree.clone()),
                    self.random.fork(),
                    None,
                );
                run.senders.insert(key, sender.unwrap());
            }
        }
    }

    /// Stops a run cleanly.
    pub(super) async fn stop(&mut self, run: Run) {
        for sender in run.senders.values() {
            sender.shipper().drain(Duration::from_secs(5)).await;
        }
        for receiver in run.receivers.values() {
            receiver.stop().await;
        }
        run.server.stop().await;
        run.coordinator.stop(Duration::from_secs(5)).await;
        self.crash(run).await;
    }

    /// Ends a run as a power failure does.
    pub(super) async fn crash(&mut self, run: Run) {
        (self.disk, self.meta) = (self.disk.crash(self.random.next_u64()), self.meta.crash());
        run.tasks.abort_and_join().await;
        assert_eq!(run.tasks.panics(), Vec::<String>::new());
    }
}

/// The name of a tree and of a peer.
type LinkKey = (&'static str, String);

/// One run of a site. Its methods concern the tree `orders`, unless they say otherwise.
pub(super) struct Run {
    tasks: Tasks,
    pub(super) trees: Vec<Tree>,
    coordinator: Coordinator,
    pub(super) server: Server,
    senders: SmallMap<LinkKey, MailboxSender>,
    receivers: SmallMap<LinkKey, MailboxReceiver>,
    held: Arc<Mutex<SmallMap<LinkKey, Cursor>>>,
}

impl Run {
    pub(super) fn orders(&self) -> &Tree {
        &self.trees[0]
    }

    pub(super) fn sender(&self, peer: &str) -> &MailboxSender {
        &self.senders[&("orders", peer.to_owned())]
    }

    pub(super) fn receiver(&self, peer: &str) -> &MailboxReceiver {
        &self.receivers[&("orders", peer.to_owned())]
    }

    /// Returns the receiver's problem, which must be of this kind.
    #[track_caller]
    pub(super) fn problem(&self, peer: &str, kind: ProblemKind) -> Problem {
        let problem = self.receiver(peer).status().problem;
        assert_eq!(problem.as_ref().map(|problem| problem.kind), Some(kind), "{problem:?}");
        problem.unwrap()
    }

    pub(super) fn has_kept_bundles(&self) -> bool {
        self.receivers.values().any(|receiver| receiver.status().kept.is_some())
    }

    /// Describes all senders and receivers, for a failed assertion.
    pub(super) fn describe(&self) -> String {
        let senders =
            self.senders.iter().map(|(key, sender)| format!("{key:?} {sender:?} {:?}\n", sender.shipper()));
        let receivers =
            self.receivers.iter().map(|(key, receiver)| format!("{key:?} {:?}\n", receiver.status()));
        senders.chain(receivers).chain([format!("{:?}\n", self.server.status())]).collect()
    }

    /// Returns the position from which the log is held for a peer.
    pub(super) fn held(&self, peer: &str) -> Lsn {
        self.held.lock()[&("orders", peer.to_owned())].lsn
    }

    pub(super) fn digests(&self) -> Vec<String> {
        self.trees.iter().map(|tree| format!("{:x}", tree.digest().digest)).collect()
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.orders().get(key).is_some()
    }

    pub(super) async fn put(&self, key: &str) {
        self.orders().put(key.to_owned(), key.repeat(4)).await.unwrap();
    }

    /// Writes a key, and returns the bundle that contains it.
    pub(super) async fn put_in_bundle(&self, key: &str, mailbox: &MemMailbox) -> MessageId {
        pass(2).await;
        self.put(key).await;
        sleep(Duration::from_millis(100)).await;
        *bundles(mailbox).last().unwrap()
    }

    /// Writes a key to both trees atomically.
    pub(super) async fn put_in_both_trees(&self, key: &str) {
        let part = |tree: &Tree| {
            let mut batch = Batch::new();
            batch.put(key.to_owned(), "part");
            (tree.clone(), batch)
        };
        self.coordinator.commit(self.trees.iter().map(part).collect()).await.unwrap();
    }

    /// Writes enough to fill several segments.
    pub(super) async fn fill(&self, prefix: &str) {
        for number in 0..60 {
            self.orders().put(format!("{prefix}{number}"), format!("{number:03}").repeat(300)).await.unwrap();
        }
    }

    /// Trims as much of the log as its snapshots allow, whatever is held.
    pub(super) async fn trim(&self) {
        for key in ["before the first snapshot", "before the second snapshot"] {
            self.put(key).await;
            self.orders().snapshot().await.unwrap();
        }
        self.orders().trim(self.orders().checkpoint()).await.unwrap();
        assert!(self.orders().first().lsn > Lsn::ZERO);
    }
}

/// Waits until the runs have equal trees.
pub(super) async fn converge(runs: &[&Run], seconds: u64) {
    for _ in 0..seconds {
        pass(1).await;
        if runs.iter().all(|run| run.digests() == runs[0].digests()) {
            return;
        }
    }
    panic!("the sites differ:\n{}", runs.iter().map(|run| run.describe()).collect::<Vec<_>>().join("\n"));
}
