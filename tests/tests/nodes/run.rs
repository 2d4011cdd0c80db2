//! [`Run`]: the nodes and the peer of one seed with their clients, and the checks that run while time passes.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join_all};
use tidewire_cluster::status::{HealthState, problem_kinds};
use tidewire_cluster::{Cluster, ConsumerOptions, Source};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::LogView;
use tidewire_tests::SharedSink;
use tidewire_tests::nodes::{DiskFate, NODE_SITE, NodePlan, NodeWorld, OnOpen, Opened};
use tokio::time::{Instant, sleep, timeout};

use super::clients::{Client, both_trees};
use super::invariants::{
    Reliance, a_seed_or_snapshot_counts_only_once_it_is_stored,
    an_answered_write_survives_the_loss_of_every_disk, check_contents, check_health, check_links,
    check_takeover, closed_timestamp, is_seeding, no_closed_timestamp_lies_above_the_stored_ceiling,
};
use super::ledger::{Event, Kind, Ledger, Outcome, SharedLedger, Term};
use super::{SCRATCH, SECOND, SINK, STREAM};
use crate::streams::consumer_failover::{effects_by_item, work_with};

/// The time between two checks of the stores and the closed timestamps.
const TICK: Duration = Duration::from_millis(200);
/// How long a site may take to recover once all faults have ended.
const PATIENCE: Duration = Duration::from_secs(90);

pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) world: NodeWorld,
    pub(super) ledger: SharedLedger,
    sink: SharedSink,
    peer_clients: Tasks,
    /// Whether a seed was being imported at the last check, by the owner and by the peer.
    was_seeding: [bool; 2],
    /// The last ownership that was seen together with an earlier one.
    last_overlap: Option<Term>,
    ticks: u64,
}

impl Run {
    /// Starts the nodes and the peer, and creates the stream and its consumer. Clients do not write yet.
    pub(super) async fn start(seed: u64, nodes: usize, plan: NodePlan) -> Self {
        let world = NodeWorld::new(seed, nodes, plan).await;
        let mut run = Self {
            seed,
            peer_clients: world.tasks.part(),
            world,
            ledger: Ledger::shared(),
            sink: SharedSink::new(SINK, NODE_SITE, 1),
            was_seeding: [false; 2],
            last_overlap: None,
            ticks: 0,
        };
        run.start_peer().await;
        run.start_nodes();
        let (_, owner) = run.await_owner().await;
        run.pass(SECOND).await;
        let client = run.client(&owner);
        assert_eq!(client.write(Kind::Append).await.1, Outcome::Acknowledged);
        let options = ConsumerOptions { lease_millis: 2_000, ..ConsumerOptions::new(Source::stream(STREAM)) };
        client.trees[0].consumer("c").create(options).await.expect("the consumer is created");
        run
    }

    pub(super) fn note(&self, text: &str) {
        self.ledger.lock().note(text);
    }

    pub(super) fn term(&self, opened: &Opened) -> Term {
        (self.ledger.lock().exports, opened.epoch)
    }

    pub(super) fn client(&self, opened: &Opened) -> Client {
        Client::new(&opened.cluster, Some(self.term(opened)), &self.ledger, self.world.random.fork())
    }

    pub(super) fn peer(&self) -> Cluster {
        self.world.peer.cluster().expect("the peer runs").clone()
    }

    pub(super) async fn start_peer(&mut self) {
        self.world.peer.start().await.expect("the peer starts");
        let client = Client::new(&self.peer(), None, &self.ledger, self.world.random.fork());
        self.peer_clients = self.world.tasks.part();
        self.peer_clients.spawn("peer's writer", client.keep_writing(2 * SECOND));
    }

    pub(super) async fn crash_peer(&mut self) {
        self.peer_clients.abort_and_join().await;
        self.world.peer.crash().await;
    }

    /// Starts the nodes that are down.
    pub(super) fn start_nodes(&mut self) {
        (0..self.world.nodes.len()).for_each(|at| self.start_node(at));
    }

    pub(super) fn start_node(&mut self, at: usize) {
        let on_open = self.on_open();
        self.world.nodes[at].start(on_open);
    }

    /// Returns the callback that checks each new owner and starts its clients.
    fn on_open(&self) -> OnOpen {
        let (ledger, random) = (self.ledger.clone(), self.world.random.fork());
        let (destination, options) = (self.sink.destination.clone(), self.sink.options.clone());
        Arc::new(move |opened: Opened| {
            let term = {
                let mut ledger = ledger.lock();
                let term = (ledger.exports, opened.epoch);
                ledger.note(&format!("{} opens the cluster in {term:?}", opened.node));
                check_takeover(&mut ledger, &opened.cluster, term);
                ledger.count(Event::Takeover);
                term
            };
            let client = || Client::new(&opened.cluster, Some(term), &ledger, random.fork());
            let clients: Vec<BoxFuture<'static, ()>> = vec![
                client().connect(destination.clone(), options.clone()).boxed(),
                client().keep_writing(SECOND / 2).boxed(),
                client().keep_writing(SECOND).boxed(),
                client().keep_writing(2 * SECOND).boxed(),
                client().keep_reading().boxed(),
                client().follow_log(0).boxed(),
                client().follow_log(1).boxed(),
                work_with(client().trees[0].clone(), random.fork(), |_, _| {}).boxed(),
            ];
            let (cluster, ledger) = (opened.cluster.clone(), ledger.clone());
            opened.tasks.spawn("clients", async move {
                let spent = async {
                    let cause = cluster.resigned().await;
                    ledger.lock().note(&format!("{term:?} has resigned: {cause}"));
                    sleep(2 * SECOND).await;
                };
                tokio::select! {
                    biased;
                    () = spent => {}
                    _ = join_all(clients) => {}
                }
            });
        })
    }

    /// Lets time pass, and checks the sites at every tick.
    pub(super) async fn pass(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep(TICK.min(end - Instant::now())).await;
            self.observe();
        }
    }

    /// Waits until `find` returns something. If that takes too long, the test fails with its last explanation.
    pub(super) async fn wait_for<T>(&mut self, find: impl Fn(&Self) -> Result<T, String>) -> T {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match find(self) {
                Ok(found) => return found,
                Err(reason) => assert!(Instant::now() < deadline, "no progress without faults: {reason}"),
            }
            self.pass(TICK).await;
        }
    }

    pub(super) async fn await_owner(&mut self) -> (usize, Opened) {
        self.wait_for(|run| run.world.owner().ok_or_else(|| "no node owns the site".to_owned())).await
    }

    fn observe(&mut self) {
        assert_eq!(self.world.panics(), Vec::<String>::new(), "a task has panicked");
        let opened: Vec<Opened> = self.world.nodes.iter().filter_map(|node| node.opened()).collect();
        if let Some((_, descriptor)) = self.world.stores.live() {
            for cluster in opened.iter().map(|opened| &opened.cluster).chain(self.world.peer.cluster()) {
                for tree in both_trees(cluster) {
                    no_closed_timestamp_lies_above_the_stored_ceiling(&tree, descriptor.ceiling);
                }
            }
        }
        for opened in &opened {
            for (log, tree) in self.ledger.lock().logs.iter_mut().zip(both_trees(&opened.cluster)) {
                let closed = log.closed.entry(tree.end().lsn).or_default();
                *closed = closed_timestamp(&tree).max(*closed);
            }
        }
        self.note_overlap(&opened);
        self.note_seeds();
        self.ticks += 1;
        if self.ticks.is_multiple_of(10) {
            self.inspect(&opened);
        }
    }

    fn note_overlap(&mut self, opened: &[Opened]) {
        let newest = opened.iter().map(|opened| self.term(opened)).max();
        if opened.len() > 1 && newest > self.last_overlap {
            self.last_overlap = newest;
            let mut ledger = self.ledger.lock();
            ledger.count(Event::TakeoverFromLiveOwner);
            if opened.iter().filter(|opened| both_trees(&opened.cluster)[0].has_lease()).count() > 1 {
                ledger.count(Event::WrongSuspicion);
            }
        }
    }

    /// Counts the seeds that have ended since the last tick. The owner's seed must be in the store by now.
    fn note_seeds(&mut self) {
        let owner = self.world.owner().map(|(_, opened)| opened.cluster);
        let sites = [(owner, Event::SeedImported), (self.world.peer.cluster().cloned(), Event::SeedGiven)];
        for (index, (cluster, event)) in sites.into_iter().enumerate() {
            let Some(cluster) = cluster else { continue };
            let is_seeding = both_trees(&cluster).iter().any(is_seeding);
            if std::mem::replace(&mut self.was_seeding[index], is_seeding) && !is_seeding {
                self.ledger.lock().count(event);
                if event == Event::SeedImported {
                    self.audit();
                }
            }
        }
    }

    /// Runs the checks that are too slow for every tick.
    fn inspect(&self, opened: &[Opened]) {
        for opened in opened {
            let term = self.term(opened);
            check_health(&mut self.ledger.lock(), &opened.cluster, term);
        }
        let owner = self.world.owner().map(|(_, opened)| opened.cluster);
        for cluster in owner.iter().chain(self.world.peer.cluster()) {
            check_links(&cluster.status());
            check_contents(&self.ledger.lock().writes, cluster);
        }
    }

    /// Copies the stores as they are now. In the background, a new node opens the copy with an empty disk, and must find
    /// everything that was acknowledged or that the owner relies on.
    pub(super) fn audit(&self) {
        let (node, ledger) = (self.world.node_on_copy(), self.ledger.clone());
        let writes = self.ledger.lock().writes.clone();
        let owner =
            self.world.owner().map(|(_, opened)| both_trees(&opened.cluster).each_ref().map(Reliance::of));
        self.note("the stores are copied");
        self.world.tasks.spawn("audit", async move {
            let opened = timeout(PATIENCE, node.builder().open()).await;
            let cluster = opened.expect("the copy opens in time").expect("the copy opens");
            an_answered_write_survives_the_loss_of_every_disk(&writes, &cluster, |write| {
                write.term.is_some()
            });
            check_contents(&writes, &cluster);
            for (reliance, tree) in owner.iter().flatten().zip(both_trees(&cluster)) {
                a_seed_or_snapshot_counts_only_once_it_is_stored(reliance, &tree);
            }
            cluster.node().expect("it is a node").abort().await;
            ledger.lock().count(Event::Audit);
        });
    }

    /// Ends all faults, and checks that the site accepts writes again. Then replaces every machine, and checks that both
    /// sites, the consumer and the sink end up with everything.
    pub(super) async fn finish(&mut self) {
        self.note("== all faults end");
        self.world.heal();
        self.start_nodes();
        let before = {
            let mut ledger = self.ledger.lock();
            ledger.is_open = true;
            ledger.occurrences(Event::Acknowledged)
        };
        let acknowledged = |run: &Self| run.ledger.lock().occurrences(Event::Acknowledged) - before;
        self.wait_for(|run| (acknowledged(run) >= 10).then_some(()).ok_or_else(|| "writes fail".to_owned()))
            .await;
        self.ledger.lock().is_open = false;
        for node in &mut self.world.nodes {
            node.crash(DiskFate::Wiped).await;
        }
        self.note("== every disk is lost");
        self.start_nodes();
        let (_, owner) = self.await_owner().await;
        if owner.cluster.find_tree(SCRATCH).is_some() {
            self.ledger.lock().scratch.known = None;
            owner.cluster.delete_tree(SCRATCH, true).await.expect("the scratch tree is deleted");
        }
        // The report of failed backups outlives their faults, until one succeeds.
        if owner.cluster.problems().iter().any(|problem| problem.is(problem_kinds::BACKUPS_FAILING)) {
            super::commands::back_up(owner.cluster.clone()).await.expect("a backup works again");
        }
        let cluster = self.wait_for(Self::settled_owner).await;
        let mut ledger = self.ledger.lock();
        for cluster in [&cluster, &self.peer()] {
            an_answered_write_survives_the_loss_of_every_disk(&ledger.writes, cluster, |_| true);
            check_contents(&ledger.writes, cluster);
        }
        let [tree, _] = both_trees(&cluster);
        for (item, effects) in effects_by_item(&tree, |_| true) {
            assert_eq!(effects, 1, "the effects of {item}");
            ledger.count(Event::ItemConsumed);
        }
        if tree.size().log.first > tidewire_core::id::Lsn::ZERO {
            ledger.count(Event::LogTrimmed);
        }
        self.sink.demand_each_change_once(self.seed);
        ledger.note(&format!("the final digest is {:x}", tree.digest().digest));
    }

    /// Returns the owner's cluster if nothing is left to do, and otherwise what is left.
    fn settled_owner(&self) -> Result<Cluster, String> {
        let (_, Opened { cluster, .. }) = self.world.owner().ok_or("no node owns the site")?;
        let (trees, peer) = (both_trees(&cluster), self.peer());
        let digests = |cluster: &Cluster| both_trees(cluster).map(|tree| tree.digest().digest);
        if digests(&cluster) != digests(&peer) {
            return Err("the sites differ".to_owned());
        }
        if effects_by_item(&trees[0], |_| true).values().any(|effects| *effects == 0) {
            return Err("the consumer is behind".to_owned());
        }
        if !self.sink.equals(&trees[0]) {
            return Err("the sink's destination differs".to_owned());
        }
        let standbys = self.world.nodes.iter().filter(|node| node.opened().is_none());
        let standbys = standbys.map(|node| node.site_node().map(|node| node.health()));
        let mut reports =
            [&cluster, &peer].map(|cluster| Some(cluster.status().health)).into_iter().chain(standbys);
        match reports.find(|health| health.as_ref().is_none_or(|health| health.state != HealthState::Ok)) {
            Some(health) => Err(format!("health is {health:?}")),
            None => Ok(cluster),
        }
    }

    #[allow(clippy::print_stdout, reason = "a failing run shows its steps and the state of its nodes")]
    pub(super) fn show(&self) {
        let mut text = self.ledger.lock().trace.join("\n");
        _ = write!(text, "\n{:?}", self.world.plan);
        for at in 0..2 {
            _ = write!(text, "\nstore {at}: {:?}", self.world.stores.descriptor(at));
        }
        for node in &self.world.nodes {
            let status = node.site_node().map(|node| node.status());
            _ = write!(text, "\nnode {}: {status:?}\n  last error: {:?}", node.name(), node.last_error());
        }
        let opened = self.world.nodes.iter().filter_map(|node| node.opened()).map(|opened| opened.cluster);
        for status in opened.chain(self.world.peer.cluster().cloned()).map(|cluster| cluster.status()) {
            _ = write!(text, "\nsite {}: {:?}\n  {:?}", status.cluster, status.health, status.sinks);
            for link in &status.peers {
                _ = write!(
                    text,
                    "\n  {:?} {}: {:?}, {:?}",
                    link.direction, link.tree, link.state, link.reason
                );
            }
        }
        println!("the steps of seed {}:\n{text}", self.seed);
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() || std::env::var_os("TIDEWIRE_SHOW_STEPS").is_some() {
            self.show();
        }
    }
}
