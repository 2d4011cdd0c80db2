//! [`Run`]: the sites of one seed with their clients and readers, from the first transfer to the final checks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_cluster::SagaState;
use tidewire_cluster::config::{Consistency, Forward};
use tidewire_cluster::status::HealthState;
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, World, forgetful};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::backups::Backups;
use super::checks::{Reader, held_parts};
use super::clients::Client;
use super::ledger::{Occurrence, Outcome, SharedLedger};
use super::{SECOND, SITES, TREES, up_to};

const CLIENTS_PER_SITE: usize = 2;
const PATIENCE: Duration = Duration::from_secs(120);

/// How the sites are linked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// Each site sends to both others, and forwards writes as this says.
    Mesh(Forward),
    /// The second site is a relay between the other two.
    Chain,
    /// Each site sends everything to the next one only.
    Ring,
}

impl Shape {
    pub(super) fn sends(self, from: usize, to: usize) -> bool {
        match self {
            Self::Mesh(_) => from != to,
            Self::Chain => from.abs_diff(to) == 1,
            Self::Ring => (from + 1) % SITES == to,
        }
    }

    fn world(self, seed: u64, limits: &Limits) -> World {
        match self {
            Self::Mesh(Forward::Never) => World::with_limits(seed, SITES, limits),
            Self::Mesh(_) => World::with_default_peers(seed, SITES, limits),
            Self::Chain | Self::Ring => {
                let edges =
                    (0..SITES).flat_map(|from| (0..SITES).map(move |to| Edge { from, to, forward: true }));
                let edges: Vec<Edge> = edges.filter(|edge| self.sends(edge.from, edge.to)).collect();
                World::of_edges(seed, SITES, &edges, limits)
            }
        }
    }
}

pub(super) struct Run {
    pub(super) world: World,
    pub(super) shape: Shape,
    pub(super) ledger: SharedLedger,
    /// The clients and readers of each site.
    pub(super) tasks: [JoinSet<()>; SITES],
    pub(super) backups: Backups,
    began: Instant,
    journal: Vec<String>,
}

impl Run {
    /// Starts the sites, and lets each make a first transfer, which needs an answer from its peers.
    pub(super) async fn begin(seed: u64) -> Self {
        let shapes = [Shape::Mesh(Forward::OnDemand), Shape::Chain, Shape::Mesh(Forward::Never), Shape::Ring];
        let shape = shapes[usize::try_from(seed % 4).expect("small")];
        // With two seeds of three, a log is trimmed even if a peer needs it, and that peer gets a seed.
        let limits =
            if seed % 3 == 2 { forgetful() } else { Limits { wal_retention: SECOND, ..forgetful() } };
        // With two seeds of seven, every batch is synced in its logs. That takes time, so more faults hit a batch halfway.
        let intents_bytes = if matches!(seed % 7, 1 | 2) { 0 } else { limits.intents_bytes };
        let mut world =
            shape.world(seed, &Limits { snapshot_chunk_bytes: 2 * 1024, intents_bytes, ..limits });
        world.add_trees(&TREES[1..]);
        if seed % 5 == 4 {
            for (site, tree) in (0..SITES).flat_map(|site| TREES.map(|tree| (site, tree))) {
                world.sites[site].configure_tree(tree, |tree| tree.consistency = Consistency::Eventual);
            }
        }
        world.network.set_default(Duration::ZERO, up_to(&world.random, 60), 0.0);
        let mut run = Self {
            world,
            shape,
            ledger: SharedLedger::default(),
            tasks: std::array::from_fn(|_| JoinSet::new()),
            backups: Backups::default(),
            began: Instant::now(),
            journal: Vec::new(),
        };
        run.start_all().await;
        sleep(SECOND).await;
        for at in 0..SITES {
            for tree in run.reader(at).trees() {
                tree.increment("starts", 1).await.expect("the first merged value is written");
            }
        }
        run.transfer_everywhere().await;
        run.world.watch_stalls();
        run.ledger.lock().is_open = true;
        run
    }

    pub(super) fn note(&mut self, text: &str) {
        self.journal.push(format!("{:7.3} {text}", self.began.elapsed().as_secs_f64()));
    }

    pub(super) fn count(&self, what: Occurrence) {
        self.ledger.lock().count(what);
    }

    pub(super) fn reader(&self, at: usize) -> Reader {
        Reader::new(format!("site {at}"), &self.world.cluster(at))
    }

    pub(super) fn client(&self, at: usize) -> Client {
        let (cluster, ledger, random) =
            (self.world.cluster(at), self.ledger.clone(), self.world.random.fork());
        Client {
            at,
            cluster,
            clock: self.world.sites[at].clock.clone(),
            reader: self.reader(at),
            ledger,
            random,
        }
    }

    pub(super) async fn start_all(&mut self) {
        for at in 0..SITES {
            self.start(at).await;
        }
    }

    /// Starts a site unless it runs. Before anything else happens there, it has to show all that it showed before.
    pub(super) async fn start(&mut self, at: usize) {
        if self.world.sites[at].is_up() {
            return;
        }
        self.note(&format!("site {at} starts"));
        self.world.sites[at].faults.heal();
        self.backups.note_start(at);
        self.world.start(at).await;
        let (reader, mut ledger) = (self.reader(at), self.ledger.lock());
        let before = ledger.shown[at].clone();
        for number in reader.audit(&mut ledger, &before).difference(&before) {
            let transfer = &ledger.transfers[*number];
            if transfer.origin == at && transfer.trees.len() > 1 {
                ledger.count(Occurrence::BatchCompletedAtRestart);
            }
        }
        drop(ledger);
        for _ in 0..CLIENTS_PER_SITE {
            let client = self.client(at);
            self.tasks[at].spawn(client.run());
        }
        for tree in TREES {
            self.tasks[at].spawn(reader.clone().follow(self.ledger.clone(), tree));
        }
        self.tasks[at].spawn(reader.poll(self.ledger.clone(), at, self.world.random.fork()));
    }

    /// Cuts the power of a running site.
    pub(super) async fn kill(&mut self, at: usize) {
        self.note(&format!("site {at} is killed"));
        self.tasks[at].abort_all();
        while let Some(ended) = self.tasks[at].join_next().await {
            assert!(!ended.is_err_and(|error| error.is_panic()), "a client or reader of site {at} failed");
        }
        self.backups.cancel(at).await;
        self.watch_restore();
        self.reader(at).look(&mut self.ledger.lock(), at);
        self.count_metrics(at);
        self.world.sites[at].crash().await;
    }

    /// Adds the counters of a running site, which start at zero with each of its runs.
    fn count_metrics(&self, at: usize) {
        let (site, mut ledger) = (&self.world.sites[at], self.ledger.lock());
        ledger.count_many(Occurrence::Seed, site.counter("tidewire_reseeds_total"));
        for tree in self.reader(at).trees() {
            ledger.count_many(Occurrence::TrimmedLog, u64::from(tree.size().log.trimmed_records > 0));
        }
        let applied = site.applied();
        for origin in (0..SITES).filter(|origin| !self.shape.sends(*origin, at)) {
            let records = applied.get(self.world.sites[origin].id().as_str());
            ledger.count_many(Occurrence::RelayedRecord, records.copied().unwrap_or(0));
        }
    }

    /// Lets time pass, and then fails if a client or reader has failed.
    pub(super) async fn pass(&mut self, time: Duration) {
        sleep(time).await;
        self.watch_restore();
        for (at, tasks) in self.tasks.iter_mut().enumerate() {
            while let Some(ended) = tasks.try_join_next() {
                assert!(ended.is_ok(), "a client or reader of site {at} failed");
            }
        }
        self.check_finished_backups().await;
    }

    /// Waits until `obstacle` returns nothing.
    async fn wait(&mut self, patience: Duration, obstacle: impl Fn(&Self) -> Option<String>) {
        let deadline = Instant::now() + patience;
        while let Some(obstacle) = obstacle(self) {
            assert!(Instant::now() < deadline, "after {patience:?}, {obstacle}");
            self.accept_unconfirmed_batches().await;
            self.repeat_failed_backups();
            self.pass(SECOND / 2).await;
        }
    }

    /// Makes a transfer across all trees on each site, and checks that every site shows them soon.
    async fn transfer_everywhere(&mut self) {
        let first = self.ledger.lock().transfers.len();
        for at in 0..SITES {
            self.client(at).transfer(TREES.to_vec()).await;
        }
        self.wait(10 * SECOND, |run| {
            let ledger = run.ledger.lock();
            let lacking = ledger.shown.iter().position(|shown| shown.range(first..).count() < SITES);
            lacking.map(|at| format!("site {at} lacks some of {:?}", &ledger.transfers[first..]))
        })
        .await;
    }

    /// Describes the first thing that has not recovered from the faults.
    fn unfinished(&self) -> Option<String> {
        for at in 0..SITES {
            let (health, reader) = (self.world.cluster(at).status().health, self.reader(at));
            if health.state != HealthState::Ok {
                return Some(format!("site {at} is {health:?}"));
            }
            if let Some(tree) = reader.trees().iter().find(|tree| tree.partially_seeded().is_some()) {
                return Some(format!("{} is partially seeded on site {at}", tree.identity().tree));
            }
            if self.held_parts(at) > 0 {
                return Some(format!("site {at} holds parts back"));
            }
            if let Some(saga) = self.ledger.lock().sagas[at].first_key_value() {
                return Some(format!("site {at} has not ended {saga:?}"));
            }
        }
        (!self.world.agree()).then(|| "the sites differ".to_owned())
    }

    /// Returns how many parts a running site says that it holds back for their other trees.
    pub(super) fn held_parts(&self, at: usize) -> usize {
        held_parts(&self.world.cluster(at))
    }

    /// Ends all faults, and checks the result. Returns what has occurred.
    pub(super) async fn finish(&mut self) -> BTreeMap<Occurrence, u64> {
        self.note("the faults end");
        self.start_all().await;
        self.world.heal().await;
        self.ledger.lock().is_open = false;
        self.wait(PATIENCE, Self::unfinished).await;
        self.abort_remaining_sagas().await;
        self.transfer_everywhere().await;
        self.wait(PATIENCE, Self::unfinished).await;
        let mut ledger = self.ledger.lock();
        let is_acknowledged = |number: &usize| ledger.transfers[*number].outcome == Outcome::Acknowledged;
        let mut required: BTreeSet<usize> = (0..ledger.transfers.len()).filter(is_acknowledged).collect();
        required.extend(ledger.shown.iter().flatten());
        for at in 0..SITES {
            let (reader, sagas) = (self.reader(at), self.world.cluster(at).open_sagas());
            reader.audit(&mut ledger, &required);
            assert!(sagas.is_empty(), "site {at} has open sagas: {sagas:?}");
        }
        ledger.count(Occurrence::Run);
        drop(ledger);
        (0..SITES).for_each(|at| self.count_metrics(at));
        self.ledger.lock().counts.clone()
    }

    /// Aborts the sagas that a failed prepare, a kill or a restore has left open.
    async fn abort_remaining_sagas(&self) {
        for cluster in (0..SITES).map(|at| self.world.cluster(at)) {
            for open in cluster.open_sagas().into_iter().filter(|open| open.site == cluster.id().as_str()) {
                let saga = cluster.find_saga(&open.name, None).expect("it is listed");
                let result = saga.abort().await;
                let has_expired = saga.info().is_ok_and(|info| info.state == SagaState::Expired);
                assert!(result.is_ok() || has_expired, "cannot abort {open:?}: {result:?}");
            }
        }
    }
}

impl Drop for Run {
    #[allow(clippy::print_stdout, reason = "a failing run shows its steps and the state of its sites")]
    fn drop(&mut self) {
        if !std::thread::panicking() && std::env::var_os("TIDEWIRE_SHOW_STEPS").is_none() {
            return;
        }
        println!("the steps of seed {}, {:?}:\n{}", self.world.seed, self.shape, self.journal.join("\n"));
        for at in (0..SITES).filter(|at| self.world.sites[*at].is_up()) {
            let status = self.world.cluster(at).status();
            println!("site {at}: {:?}", status.health);
            for tree in self.reader(at).trees() {
                println!(
                    "  {}: {:?}, partial seed {:?}",
                    tree.identity().tree,
                    tree.digest(),
                    tree.partially_seeded()
                );
            }
            for link in status.peers.iter().filter(|link| link.lag.entries > 0 || link.reason.is_some()) {
                println!(
                    "  {:?} {} {}: {:?}, {:?}",
                    link.direction, link.id, link.tree, link.state, link.reason
                );
            }
        }
    }
}
