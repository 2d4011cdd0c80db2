//! Nodes whose disks are full or whose clocks are wrong, on sites with and without peers. With a peer, all checks of the
//! random simulation apply too.

use std::sync::Arc;

use tidewire_cluster::status::{HealthState, problem_kinds};
use tidewire_cluster::{Cluster, PutOptions};
use tidewire_tests::nodes::{DiskFate, NodePlan, NodeWorld, Opened};
use tidewire_tests::{ProblemQueries, costly_seeds, virtual_time};
use tokio::time::sleep;

use super::clients::both_trees;
use super::run::Run;
use super::{SECOND, random_plan};

const HOUR_MS: i64 = 3_600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    Disk,
    ClockAhead,
    ClockBehind,
}

impl Run {
    fn spoil(&self, at: usize, flaw: Flaw) {
        self.note(&format!("node {at} becomes unfit: {flaw:?}"));
        let node = &self.world.nodes[at];
        match flaw {
            Flaw::Disk => node.disk_faults().fill(),
            Flaw::ClockAhead => node.clock().set_offset(HOUR_MS),
            Flaw::ClockBehind => node.clock().set_offset(-HOUR_MS),
        }
    }

    fn spoil_randomly(&self, at: usize) {
        self.spoil(at, self.pick(&[Flaw::Disk, Flaw::ClockAhead, Flaw::ClockBehind]));
    }

    /// Lets time pass until `wanted` owns the site. No other standby may get it meanwhile.
    async fn demand_owner(&mut self, former: usize, wanted: usize, seconds: u32) {
        for _ in 0..seconds {
            self.pass(SECOND).await;
            match self.world.owner() {
                Some((at, _)) if at == wanted => return,
                Some((at, _)) => assert_eq!(at, former, "an unfit standby has taken over"),
                None => {}
            }
        }
        assert_eq!(self.world.owner().map(|(at, _)| at), Some(wanted), "the fit standby has not taken over");
    }
}

async fn simulate(seed: u64) {
    let mut run = Run::start(seed, 3, random_plan(seed)).await;
    run.pass(10 * SECOND).await;
    let (owner, opened) = run.await_owner().await;
    let (fit, other) = ((owner + 1) % 3, (owner + 2) % 3);
    run.spoil_randomly(other);
    run.pass(12 * SECOND).await;
    assert!(
        opened.cluster.has_problem(problem_kinds::NODE_UNFIT)
            || opened.cluster.has_problem(problem_kinds::STANDBY_FAILING)
    );
    run.ledger.lock().is_open = true;
    match seed % 3 {
        0 => {
            run.spoil_randomly(owner);
            run.demand_owner(owner, fit, 25).await;
        }
        1 => {
            run.world.nodes[owner].crash(DiskFate::Kept).await;
            run.demand_owner(owner, fit, 15).await;
        }
        _ => {
            run.spoil_randomly(fit);
            run.pass(10 * SECOND).await;
            // A full disk can also end an ownership by itself, which is not a handover.
            run.spoil(owner, run.pick(&[Flaw::ClockAhead, Flaw::ClockBehind]));
            run.pass(25 * SECOND).await;
            let epoch = run.world.owner().map(|(_, now)| now.epoch);
            assert_eq!(epoch, Some(opened.epoch), "all nodes are unfit, but the owner has handed over");
            assert!(opened.cluster.has_problem(problem_kinds::NODE_UNFIT));
            run.world.nodes[fit].heal();
            run.demand_owner(owner, fit, 25).await;
        }
    }
    run.finish().await;
}

#[test]
fn an_unfit_owner_yields_only_to_a_fit_standby() {
    for seed in costly_seeds(3) {
        virtual_time(Box::pin(simulate(seed)));
    }
}

/// Starts a site without peers, and writes a key that expires in half an hour. Returns the site with its owner.
async fn site_without_peers(nodes: usize) -> (NodeWorld, usize, Cluster) {
    let mut world = NodeWorld::new(1, nodes, NodePlan::default()).await;
    for node in &mut world.nodes {
        node.start(Arc::new(|_: Opened| {}));
    }
    // By then, the owner has read the notes of the standbys.
    sleep(60 * SECOND).await;
    let (at, Opened { cluster, .. }) = world.owner().expect("a node owns the site");
    let [tree, _] = both_trees(&cluster);
    tree.put_with("session", "x", PutOptions::ttl(1_800 * SECOND)).await.expect("it is written");
    (world, at, cluster)
}

fn has_session(cluster: &Cluster) -> bool {
    both_trees(cluster)[0].get("session").is_some()
}

async fn accepts_writes(cluster: &Cluster) -> bool {
    let [tree, _] = both_trees(cluster);
    tree.put("k", "v").await.is_ok()
}

#[test]
fn without_peers_an_owner_whose_clock_jumps_keeps_the_time_and_yields() {
    for offset in [HOUR_MS, -HOUR_MS] {
        virtual_time(Box::pin(async move {
            let (world, former, cluster) = site_without_peers(2).await;
            let name = world.nodes[former].name();
            world.nodes[former].clock().set_offset(offset);
            // Reading the notes before the owner has judged the jump must not make them look an hour old.
            assert_eq!(cluster.nodes().await.expect("the store is readable").standbys.len(), 1);
            for _ in 0..5 {
                assert!(has_session(&cluster) && cluster.has_problem(problem_kinds::CLOCK_DISTRUSTED));
                sleep(SECOND).await;
            }
            assert!(!accepts_writes(&cluster).await);
            let report = cluster.nodes().await.expect("the store is readable");
            assert_eq!(Vec::from_iter(report.unfit.into_keys()), [name]);

            sleep(20 * SECOND).await;
            let (at, Opened { cluster, .. }) = world.owner().expect("a node owns the site");
            assert_ne!(at, former, "the owner has kept the site");
            assert!(has_session(&cluster) && accepts_writes(&cluster).await);
            sleep(60 * SECOND).await;
            for report in [cluster.nodes().await, world.nodes[at].builder().list_nodes().await] {
                let unfit = report.expect("the store is readable").unfit;
                assert!(unfit.len() == 1 && unfit[name].contains("its clock was"), "{unfit:?}");
            }

            // The former owner may have been right. It does not oppose the same correction of the new one.
            world.nodes[at].clock().set_offset(offset);
            assert!(accepts_writes(&cluster).await);
            sleep(90 * SECOND).await;
            assert_eq!(cluster.status().health.state, HealthState::Ok);
            assert_eq!(world.panics(), Vec::<String>::new());
        }));
    }
}

#[test]
fn a_lone_node_follows_its_corrected_clock_at_once() {
    virtual_time(Box::pin(async {
        let (world, at, cluster) = site_without_peers(1).await;
        world.nodes[at].clock().set_offset(HOUR_MS);
        assert!(accepts_writes(&cluster).await && !has_session(&cluster));
        assert!(!cluster.has_problem(problem_kinds::CLOCK_DISTRUSTED));
    }));
}

#[test]
fn without_peers_a_correction_is_accepted_once_the_standby_is_corrected_too_or_is_gone() {
    for (is_gone, seconds) in [(false, 30), (true, 150)] {
        virtual_time(Box::pin(async move {
            let (mut world, at, _) = site_without_peers(2).await;
            if is_gone {
                world.nodes[1 - at].crash(DiskFate::Kept).await;
            }
            for node in &world.nodes {
                node.clock().set_offset(HOUR_MS);
            }
            sleep(seconds * SECOND).await;
            let (_, Opened { cluster, .. }) = world.owner().expect("a node owns the site");
            assert!(accepts_writes(&cluster).await && !has_session(&cluster));
            sleep(90 * SECOND).await;
            assert_eq!(cluster.status().health.state, HealthState::Ok);
        }));
    }
}

#[test]
fn an_owner_that_reaches_its_reserve_hands_over_to_a_standby_with_room() {
    virtual_time(Box::pin(async {
        let (world, at, cluster) = site_without_peers(2).await;
        // There is room for writes, but it is less than the reserve.
        let disk = world.nodes[at].disk();
        disk.set_quota(disk.used() + (3 << 20));
        sleep(6 * SECOND).await;
        let [tree, _] = both_trees(&cluster);
        assert!(tree.put("key", "value").await.is_err_and(|error| error.is_disk_full()));
        drop((tree, cluster));
        sleep(30 * SECOND).await;
        let (successor, Opened { cluster, .. }) = world.owner().expect("a node owns the site");
        assert_ne!(successor, at);
        let [tree, _] = both_trees(&cluster);
        assert!(tree.get("session").is_some());
        tree.put("key", "value").await.expect("it is written");
    }));
}
