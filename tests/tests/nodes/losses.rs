//! Random runs in which the stores lose objects, lose the end of the journal, or go back in time.
//!
//! Each round starts with ordinary faults, during which no node may suspect a loss. The stores are then damaged. If the
//! owner survives, it has to repair them. Otherwise the site has to serve every write or none, and one of the ways out that
//! its nodes name has to work.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tidewire_cluster::Cluster;
use tidewire_cluster::site::{RecoveryOptions, RecoverySource};
use tidewire_cluster::status::{HealthState, problem_kinds};
use tidewire_site::store::MemStore;
use tidewire_tests::nodes::{DiskFate, NODE_TREES, NodePlan, NodeWorld, Opened, STORES, SimNode, Stores};
use tidewire_tests::{CoveringSeeds, enough_seeds, virtual_time};
use tokio::time::{Instant, sleep, timeout};

use super::clients::both_trees;
use super::{SECOND, random_plan};

const SEEDS: u64 = 8;
const ROUNDS: usize = 4;
const PATIENCE: Duration = Duration::from_secs(90);
const DESCRIPTOR: &str = "eu/descriptor";

/// The things that must happen in at least one seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Repaired,
    Unharmed,
    RefusedGap,
    RefusedRollback,
    ObjectsReturned,
    RestoredFromNode,
    RestoredFromCopy,
}

const OUTCOMES: [Outcome; 7] = [
    Outcome::Repaired,
    Outcome::Unharmed,
    Outcome::RefusedGap,
    Outcome::RefusedRollback,
    Outcome::ObjectsReturned,
    Outcome::RestoredFromNode,
    Outcome::RestoredFromCopy,
];

struct LossRun {
    world: NodeWorld,
    /// The acknowledged keys. The value of each is its key.
    keys: Vec<String>,
    attempts: u64,
    outcomes: Vec<Outcome>,
    steps: Vec<String>,
}

impl LossRun {
    async fn start(seed: u64) -> Self {
        let plan = NodePlan { store_loses_data: true, ..random_plan(seed) };
        let mut world = NodeWorld::new(seed, 3, plan).await;
        world.peer.start().await.expect("the peer starts");
        let mut run = Self { world, keys: Vec::new(), attempts: 0, outcomes: Vec::new(), steps: Vec::new() };
        run.start_nodes();
        run
    }

    fn note(&mut self, step: impl std::fmt::Display) {
        self.steps.push(format!("{:.1?} {step}", self.world.began.elapsed()));
    }

    fn pick<T: Clone>(&self, among: &[T]) -> T {
        among[usize::try_from(self.world.random.below(among.len() as u64)).expect("small")].clone()
    }

    fn start_nodes(&mut self) {
        self.world.nodes.iter_mut().for_each(|node| node.start(Arc::new(drop)));
    }

    async fn stop_nodes(&mut self) {
        for node in &mut self.world.nodes {
            node.crash(DiskFate::Kept).await;
        }
    }

    async fn wait_for<T>(&self, what: &str, find: impl Fn(&Self) -> Option<T>) -> T {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(found) = find(self) {
                return found;
            }
            assert!(Instant::now() < deadline, "waited in vain until {what}");
            sleep(SECOND / 10).await;
        }
    }

    async fn await_owner(&self) -> (usize, Opened) {
        self.wait_for("a node owns the site", |run| run.world.owner()).await
    }

    /// Writes a few keys, some of them at the same time.
    async fn write(&mut self) {
        let (_, owner) = self.await_owner().await;
        let [tree, _] = both_trees(&owner.cluster);
        let first = self.attempts;
        self.attempts += 1 + self.world.random.below(12);
        let put = |number: u64| {
            let (tree, key, delay) = (tree.clone(), format!("key/{number}"), self.world.random.below(1_200));
            async move {
                sleep(Duration::from_millis(delay)).await;
                tree.put(key.clone(), key.clone()).await.ok().map(|_| key)
            }
        };
        let written = join_all((first..self.attempts).map(put)).await;
        self.keys.extend(written.into_iter().flatten());
    }

    fn first_lost_key(&self, cluster: &Cluster) -> Option<&String> {
        let [tree, _] = both_trees(cluster);
        self.keys.iter().find(|key| tree.get(key).is_none_or(|entry| entry.value != key.as_bytes()))
    }

    /// Waits until all nodes run and are healthy, and both sites have every key.
    async fn settle(&self) -> (usize, Opened) {
        self.wait_for("the site is healthy", |run| {
            let (at, owner) = run.world.owner()?;
            let is_healthy =
                |node: &SimNode| node.site_node().is_some_and(|node| node.health().state == HealthState::Ok);
            let is_complete =
                [&owner.cluster, run.world.peer.cluster()?].map(|site| run.first_lost_key(site).is_none());
            let is_settled = is_complete == [true; 2]
                && owner.cluster.status().health.state == HealthState::Ok
                && run.world.nodes.iter().all(is_healthy);
            is_settled.then_some((at, owner))
        })
        .await
    }

    /// Runs faults and commands that leave the stores intact.
    async fn ordinary_steps(&mut self) {
        let before: Vec<u64> = self.world.nodes.iter().map(lost_objects).collect();
        for _ in 0..4 {
            self.write().await;
            self.ordinary_step().await;
            self.start_nodes();
            let (_, owner) = self.await_owner().await;
            assert_eq!(self.first_lost_key(&owner.cluster), None, "an intact store has lost a write");
            for (node, before) in self.world.nodes.iter().zip(&before) {
                let (refusal, lost) = (node.refusal(), lost_objects(node));
                assert!(
                    refusal.is_none() && lost <= *before,
                    "an_intact_store_is_never_refused: {refusal:?}, {lost} lost"
                );
            }
        }
    }

    async fn ordinary_step(&mut self) {
        let (owner, Opened { cluster, .. }) = self.await_owner().await;
        let (live, _) = self.world.stores.live().expect("the site is in a store");
        let step = self.pick(&["crash", "crash", "pause", "handover", "move", "snapshot", "older release"]);
        self.note(step);
        match step {
            "crash" | "older release" => {
                // The owner dies with slots in flight, which then arrive in any order.
                let (tree, tasks) = (both_trees(&cluster)[0].clone(), self.world.tasks.part());
                self.world.nodes[owner].store_faults()[live]
                    .set_delay(Duration::ZERO, self.world.plan.lease / 3);
                for index in 0..8 {
                    let tree = tree.clone();
                    tasks.spawn("write", async move { drop(tree.put(format!("unknown/{index}"), "").await) });
                    sleep(SECOND / 9).await;
                }
                let fate = self.pick(&[DiskFate::Kept, DiskFate::PowerLoss, DiskFate::Wiped]);
                self.world.nodes[owner].crash(fate).await;
                tasks.abort_and_join().await;
                self.world.heal();
                if step == "older release" {
                    // A node of version 0.3 writes the descriptor without the fields that it does not know.
                    let descriptor = self.world.stores.descriptor(live).expect("it exists");
                    self.world.stores.0[live].insert(DESCRIPTOR, descriptor.encode());
                }
            }
            "pause" => {
                self.world.nodes[owner].store_faults().iter().for_each(|faults| faults.set_held(true));
                sleep(2 * self.world.plan.lease).await;
                self.world.heal();
                sleep(SECOND).await;
            }
            "handover" => drop(cluster.hand_over(None).await),
            "move" => drop(cluster.move_store(STORES[1 - live], None).await),
            _ => drop(cluster.snapshot(NODE_TREES[0]).await),
        }
    }

    /// Deletes some objects, other than descriptors unless `with_descriptor`, and returns their names.
    fn lose_objects(&mut self, with_descriptor: bool) -> Vec<String> {
        let (live, descriptor) = self.world.stores.live().expect("the site is in a store");
        let journal = format!("eu/journal/{:010}/", descriptor.journals.last().expect("a journal").epoch);
        let kind = self.pick(&[
            "a slot",
            "a slot",
            "a tail",
            "a tail",
            "a piece",
            "the list",
            "everything",
            "the descriptor",
        ]);
        let named = |at: usize, prefix: &str| -> Vec<(usize, String)> {
            let names = self.world.stores.0[at].names().into_iter();
            names.filter(|name| name.starts_with(prefix)).map(|name| (at, name)).collect()
        };
        let in_both = |prefix: &str| [named(0, prefix), named(1, prefix)].concat();
        let one_of = |names: Vec<_>| if names.is_empty() { names } else { vec![self.pick(&names)] };
        let lost = match kind {
            "a slot" => one_of(named(live, "eu/journal/")),
            "a tail" => named(live, &journal).into_iter().rev().take(self.pick(&[1, 2, 5])).collect(),
            "a piece" => one_of(in_both("eu/pieces/")),
            "the descriptor" if with_descriptor => named(live, DESCRIPTOR),
            "everything" => ["eu/journal/", "eu/pieces/", "eu/checkpoints/"].map(in_both).concat(),
            _ => in_both("eu/checkpoints/"),
        };
        lost.iter().for_each(|(at, name)| drop(self.world.stores.0[*at].remove(name)));
        self.note(format!("the stores lose {kind}: {:?}", lost.first()));
        lost.into_iter().map(|(_, name)| name).collect()
    }

    async fn a_surviving_owner_repairs_every_gap(&mut self) {
        let (owner, _) = self.settle().await;
        let before = lost_objects(&self.world.nodes[owner]);
        self.write().await;
        self.lose_objects(false);
        // The owner checks all objects every five seconds.
        sleep(12 * SECOND).await;
        let copy = timeout(PATIENCE, self.world.node_on_copy().builder().open()).await.expect("in time");
        let copy = copy.expect("a_surviving_owner_repairs_every_gap");
        assert_eq!(self.first_lost_key(&copy), None, "a_surviving_owner_repairs_every_gap");
        copy.node().expect("it is a node").abort().await;
        if lost_objects(&self.world.nodes[owner]) > before {
            self.outcomes.push(Outcome::Repaired);
        }
    }

    /// Kills the owner, and damages the stores before another node can take over.
    async fn lose_data_and_owner(&mut self) {
        self.settle().await;
        let older = self.world.stores.copy();
        let is_rollback = self.world.random.chance(0.3);
        if is_rollback && self.world.random.chance(0.5) {
            self.ordinary_steps().await;
        }
        self.write().await;
        // After two more renewals, the descriptor records these writes, and every node has seen that.
        let (owner, _) = self.settle().await;
        sleep(self.world.plan.lease + SECOND).await;
        let fate = self.pick(&[DiskFate::Kept, DiskFate::Kept, DiskFate::PowerLoss, DiskFate::Wiped]);
        self.world.nodes[owner].crash(fate).await;
        // Requests that are still on their way must not undo the damage.
        sleep(self.world.plan.store_delay().1).await;
        self.note(format!("the owner {owner} crashes: {fate:?}"));
        let intact = self.world.stores.copy();
        let mut lost = if is_rollback {
            self.note("the stores go back");
            restore(&self.world.stores, &older);
            vec!["older copy".to_owned()]
        } else {
            self.lose_objects(true)
        };
        // After a move, a node that finds no descriptor may install the move's first one again, which is a rollback.
        if lost == [DESCRIPTOR] {
            lost.push("older copy".to_owned());
        }
        // A node without a past cannot notice a rollback, so a replaced machine stays away.
        let may_start = |at: usize| !is_rollback || at != owner || fate != DiskFate::Wiped;
        for _ in 0..2 {
            for at in (0..3).filter(|at| may_start(*at)) {
                if self.world.nodes[at].refusal().is_some() {
                    self.world.nodes[at]
                        .crash(if at == owner { DiskFate::Kept } else { DiskFate::PowerLoss })
                        .await;
                }
                self.world.nodes[at].start(Arc::new(drop));
            }
            if self.serves_every_write_or_none().await {
                return self.outcomes.push(Outcome::Unharmed);
            }
        }
        self.check_reasons(&lost);
        self.outcomes.push(if is_rollback { Outcome::RefusedRollback } else { Outcome::RefusedGap });
        let is_copy_usable = is_rollback || lost.iter().all(|name| name.contains("/journal/"));
        self.stop_nodes().await;
        match self.world.random.below(4) {
            0..=1 if fate != DiskFate::Wiped => self.restore_from_node(owner, fate).await,
            0..=2 if is_copy_usable => self.restore_from_copy().await,
            _ => self.return_objects(&intact, is_rollback || lost[0] == DESCRIPTOR),
        }
    }

    /// Lets every node try to take over, and returns whether one has.
    async fn serves_every_write_or_none(&mut self) -> bool {
        let deadline = Instant::now() + 6 * self.world.plan.lease + 3 * SECOND;
        while Instant::now() < deadline {
            if let Some(owner) = self.world.nodes.iter().find_map(SimNode::opened) {
                assert_eq!(self.first_lost_key(&owner.cluster), None, "no_takeover_omits_a_recorded_write");
                // The new owner repairs the store, which nodes that have already exited can then use again.
                sleep(4 * SECOND).await;
                for node in self.world.nodes.iter_mut().filter(|node| node.refusal().is_some()) {
                    node.crash(DiskFate::Kept).await;
                }
                self.start_nodes();
                return true;
            }
            sleep(SECOND / 10).await;
        }
        false
    }

    /// Checks that each node has exited or reports a failure, and names what was lost.
    fn check_reasons(&self, lost: &[String]) {
        for node in self.world.nodes.iter().filter(|node| node.is_up()) {
            let problems = node.site_node().map(|node| node.problems()).unwrap_or_default();
            let waiting = problems.iter().find(|problem| problem.is(problem_kinds::TAKEOVER_FAILING));
            let reason = node.refusal().map(|error| error.to_string()).or(waiting.map(ToString::to_string));
            let reason = reason.expect("a node that does not serve says why");
            assert!(
                lost.iter().any(|name| reason.contains(name)) && reason.contains("--from-node"),
                "{reason}"
            );
        }
    }

    fn return_objects(&mut self, intact: &Stores, is_rollback: bool) {
        self.note("the lost objects are returned");
        for (store, intact) in self.world.stores.0.iter().zip(&intact.0) {
            for name in intact.names().iter().filter(|name| is_rollback || store.peek(name).is_none()) {
                store.insert(name, intact.peek(name).expect("it is listed"));
            }
        }
        self.outcomes.push(Outcome::ObjectsReturned);
        self.start_nodes();
    }

    async fn restore_from_node(&mut self, owner: usize, fate: DiskFate) {
        const NAME: &str = "a_former_owner_never_overwrites_the_last_copy";
        self.note("the site is restored from its last owner");
        self.world.stores.0.iter().for_each(|store| store.restore(&MemStore::new()));
        let mut options = RecoveryOptions::new(RecoverySource::Node);
        options.accept_loss = fate == DiskFate::PowerLoss;
        let recovered = self.world.nodes[owner].builder().recover_site(options).await;
        recovered.expect(NAME);
        // This node reaches no peer, so all that it has comes from the owner's disk. After a power failure, the peer
        // has to return what was not synced.
        let copy = self.world.node_on_copy().builder().open().await.expect("the new site opens");
        assert_eq!(self.first_lost_key(&copy).filter(|_| fate == DiskFate::Kept), None, "{NAME}");
        copy.node().expect("it is a node").abort().await;
        self.replace_nodes_except(owner, Outcome::RestoredFromNode).await;
    }

    /// Continues with what the store has. The peer has to return the rest.
    async fn restore_from_copy(&mut self) {
        self.note("the site is restored from what the store has");
        self.world.nodes[0].crash(DiskFate::Wiped).await;
        let live = self.world.stores.live().expect("the site is in a store").0;
        let mut options = RecoveryOptions::new(RecoverySource::Copy);
        options.accept_loss = true;
        let mut config = self.world.plan.config(Some("a"));
        config.site.iter_mut().for_each(|site| STORES[live].clone_into(&mut site.store));
        self.world.nodes[0].builder_with(config).recover_site(options).await.expect("the copy is adopted");
        self.replace_nodes_except(0, Outcome::RestoredFromCopy).await;
    }

    async fn replace_nodes_except(&mut self, kept: usize, outcome: Outcome) {
        for at in (0..3).filter(|at| *at != kept) {
            self.world.nodes[at].crash(DiskFate::Wiped).await;
        }
        self.outcomes.push(outcome);
        self.start_nodes();
    }
}

impl Drop for LossRun {
    #[allow(clippy::print_stdout, reason = "a failing run shows its steps and the state of its nodes")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.steps.join("\n"));
            for node in &self.world.nodes {
                let health = node.opened().map(|opened| opened.cluster.status().health);
                let health = health.or_else(|| Some(node.site_node()?.health()));
                println!("node {}: {health:?}, exited with {:?}", node.name(), node.refusal());
            }
            println!("peer: {:?}", self.world.peer.cluster().map(|peer| peer.status().health));
        }
    }
}

fn restore(stores: &Stores, source: &Stores) {
    stores.0.iter().zip(&source.0).for_each(|(store, source)| store.restore(source));
}

/// Returns the number of objects that the running process has found to be lost.
fn lost_objects(node: &SimNode) -> u64 {
    let text = node.site_node().map(|node| node.metrics().render()).unwrap_or_default();
    let total = text.lines().find_map(|line| line.strip_prefix("tidewire_store_lost_objects_total"));
    total.map_or(0, |rest| rest.rsplit(' ').next().and_then(|number| number.parse().ok()).expect("a number"))
}

async fn simulate(seed: u64) -> Vec<Outcome> {
    let mut run = LossRun::start(seed).await;
    for _ in 0..ROUNDS {
        run.ordinary_steps().await;
        if run.world.random.chance(0.3) {
            run.a_surviving_owner_repairs_every_gap().await;
        } else {
            Box::pin(run.lose_data_and_owner()).await;
        }
        run.settle().await;
        assert_eq!(run.world.panics(), Vec::<String>::new(), "a task has panicked");
    }
    std::mem::take(&mut run.outcomes)
}

#[test]
fn a_store_that_loses_data_is_repaired_or_refused() {
    let (mut seeds, mut totals) =
        (CoveringSeeds::new(SEEDS), BTreeMap::from(OUTCOMES.map(|outcome| (outcome, 0))));
    while let Some(seed) = seeds.next_seed(totals.values().any(|count| *count == 0)) {
        for outcome in virtual_time(Box::pin(simulate(seed))) {
            *totals.entry(outcome).or_default() += 1;
        }
    }
    println!("{totals:?}");
    assert!(totals.values().all(|count| *count > 0) || !enough_seeds(SEEDS), "too little happened");
}
