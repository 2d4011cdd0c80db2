//! Schedules that random runs rarely reach. All checks of the random simulation apply to them too.

use std::time::Duration;

use tidewire_cluster::status::{HealthState, problem_kinds};
use tidewire_site::store::{Fault, Latency, Listing, RequestKind, StoreFaults};
use tidewire_tests::nodes::{DiskFate, NodePlan, Opened, PEER_SITE, STORES};
use tidewire_tests::{ProblemQueries, virtual_time};
use tokio::time::sleep;

use super::clients::{Client, both_trees};
use super::invariants::is_seeding;
use super::ledger::{Event, Kind, Outcome};
use super::run::Run;
use super::{SECOND, marker, small_plan};

const MILLISECOND: Duration = Duration::from_millis(1);

/// Starts a run whose clients have written for a few seconds, and returns it with its owner.
async fn busy_site(seed: u64, plan: NodePlan) -> (Run, usize, Opened) {
    let mut run = Run::start(seed, 3, plan).await;
    run.ledger.lock().is_open = true;
    run.pass(3 * SECOND).await;
    let (at, owner) = run.await_owner().await;
    (run, at, owner)
}

impl Run {
    fn all_store_faults(&self) -> Vec<StoreFaults> {
        self.world.nodes.iter().flat_map(|node| node.store_faults()).collect()
    }

    fn demand_occurred(&self, event: Event) {
        assert!(self.ledger.lock().occurrences(event) > 0, "{event:?} never occurred");
    }
}

#[test]
fn a_wrong_suspicion_costs_time_and_never_data() {
    virtual_time(Box::pin(async {
        let (mut run, ..) = busy_site(1, NodePlan { lease: 5 * SECOND, ..small_plan() }).await;
        for _ in 0..4 {
            // The owner stays busy, and finds out late that it was deposed.
            let (at, _) = run.await_owner().await;
            run.world.nodes[at].store_faults()[0].set_delay(SECOND / 2, SECOND);
            run.ignore_the_lease().await;
            run.pass(3 * SECOND).await;
            run.world.heal();
        }
        run.demand_occurred(Event::WrongSuspicion);
        run.finish().await;
    }));
}

#[test]
fn a_paused_owner_serves_no_stale_read_and_acknowledges_nothing() {
    virtual_time(Box::pin(async {
        let mut plan = small_plan();
        plan.limits.commit_deadline = 15 * SECOND;
        let (mut run, at, former) = busy_site(2, plan).await;
        run.world.nodes[at].store_faults()[0].set_held(true);
        let late = run.client(&former);
        former.tasks.spawn("late write", async move {
            assert_ne!(late.write(Kind::Put).await.1, Outcome::Acknowledged);
        });
        let successor = |run: &Run| run.world.owner().filter(|(new, _)| *new != at).ok_or_else(String::new);
        let (_, owner) = run.wait_for(successor).await;
        let (number, outcome) = run.client(&owner).write(Kind::Put).await;
        assert_eq!(outcome, Outcome::Acknowledged);
        assert!(
            run.world.nodes[at].opened().is_some(),
            "the former owner has noticed too early for this test"
        );
        let read = both_trees(&former.cluster)[0].fetch(marker(number)).await;
        assert!(read.is_err(), "a_read_is_fresh_on_every_node: the former owner returns {read:?}");
        run.world.heal();
        run.pass(2 * SECOND).await;
        assert!(run.world.nodes[at].opened().is_none(), "the former owner has not resigned");
        run.finish().await;
    }));
}

#[test]
fn a_listing_decides_nothing() {
    virtual_time(Box::pin(async {
        let (mut run, ..) = busy_site(3, small_plan()).await;
        run.all_store_faults().iter().for_each(|faults| faults.set_listing(Listing::Lying));
        for to in [1, 0] {
            let (at, _) = run.await_owner().await;
            run.world.nodes[at].crash(DiskFate::Wiped).await;
            run.start_nodes();
            run.pass(10 * SECOND).await;
            let (_, owner) = run.await_owner().await;
            owner.cluster.move_store(STORES[to], None).await.expect("the site moves");
            owner.cluster.reclaim_store(STORES[1 - to]).await.expect("the source is reclaimed");
            run.audit();
        }
        let listings: u64 = run.all_store_faults().iter().map(|faults| faults.counts().list).sum();
        assert!(listings >= 4, "only {listings} listings");
        run.finish().await;
    }));
}

/// The site moves back and forth. Each time, the owner crashes after sending one more write of the move. A cut at a
/// read leaves the same state as one at the write before it.
#[test]
fn a_move_cut_at_any_request_leaves_one_live_store() {
    virtual_time(Box::pin(async {
        let (mut run, ..) =
            busy_site(4, NodePlan { lease: SECOND, latency: Latency::Database, ..small_plan() }).await;
        let (mut stayed, mut moved) = (0, 0);
        run.ledger.lock().is_open = false;
        for cut in 1..100 {
            let (at, owner) = run.await_owner().await;
            let (source, _) = run.world.stores.live().expect("the site is in a store");
            let faults = run.world.nodes[at].store_faults();
            let sent = || faults.iter().map(|faults| faults.counts().put + faults.counts().swap).sum::<u64>();
            let (before, moves) = (sent(), run.ledger.lock().occurrences(Event::Move));
            let (cluster, ledger) = (owner.cluster.clone(), run.ledger.clone());
            let client = run.client(&owner);
            owner.tasks.spawn("writes", async move {
                for _ in 0..3 {
                    client.write(Kind::Condition).await;
                    sleep(20 * MILLISECOND).await;
                }
            });
            owner.tasks.spawn("move", async move {
                cluster.move_store(STORES[1 - source], None).await.expect("the site moves");
                ledger.lock().count(Event::Move);
            });
            let is_done = |run: &Run| run.ledger.lock().occurrences(Event::Move) > moves;
            while sent() < before + cut && !is_done(&run) {
                sleep(MILLISECOND).await;
                run.world.stores.live();
            }
            if is_done(&run) && moved > 0 {
                break;
            }
            run.world.nodes[at].crash(DiskFate::Wiped).await;
            run.start_nodes();
            run.await_owner().await;
            let has_stayed = run.world.stores.live().is_some_and(|(now, _)| now == source);
            *(if has_stayed { &mut stayed } else { &mut moved }) += 1;
        }
        assert!(stayed > 0 && moved > 0, "{stayed} moves were cut before the fence, and {moved} after it");
        run.demand_occurred(Event::Move);
        run.finish().await;
    }));
}

/// The peer's writes arrive only in a seed, while uploads are slow. The stores are copied as soon as the owner relies on
/// the seed, and again as soon as it relies on a snapshot.
#[test]
fn a_seed_or_snapshot_counts_only_once_it_is_stored() {
    virtual_time(Box::pin(async {
        let mut run = Run::start(5, 2, NodePlan { tiny_checkpoints: false, ..small_plan() }).await;
        let (at, owner) = run.await_owner().await;
        let (set_links, [tree, _]) = (run.peer_links(), both_trees(&owner.cluster));
        let delay_an_upload = |run: &Run| {
            run.world.nodes[at].store_faults()[0].fail_next(RequestKind::Put, "pieces/", Fault::Slow(SECOND));
        };
        set_links(false);
        owner.cluster.reseed(PEER_SITE, Some("t")).await.expect("the request is stored");
        let peer = Client::new(&run.peer(), None, &run.ledger, run.world.random.fork());
        let (number, _) = peer.write(Kind::Put).await;
        delay_an_upload(&run);
        set_links(true);
        for _ in 0..30_000 {
            if !is_seeding(&tree) {
                break;
            }
            sleep(MILLISECOND).await;
        }
        assert!(!is_seeding(&tree) && tree.get(marker(number)).is_some(), "the seed has not arrived");
        run.audit();
        run.client(&owner).write(Kind::Put).await;
        delay_an_upload(&run);
        tree.snapshot().await.expect("a snapshot");
        run.audit();
        let audits = |run: &Run| run.ledger.lock().occurrences(Event::Audit);
        run.wait_for(|run| (audits(run) >= 2).then_some(()).ok_or_else(String::new)).await;
    }));
}

#[test]
fn no_node_reports_ok_while_the_store_is_away_or_full() {
    let faults: [fn(&StoreFaults, bool); 3] =
        [StoreFaults::set_away, StoreFaults::set_full, StoreFaults::set_held];
    virtual_time(Box::pin(async {
        let mut plan = small_plan();
        plan.limits.commit_deadline = 15 * SECOND;
        let (mut run, ..) = busy_site(6, plan).await;
        for set_fault in faults {
            run.all_store_faults().iter().for_each(|faults| set_fault(faults, true));
            run.pass(25 * SECOND).await;
            for node in &run.world.nodes {
                assert!(node.opened().is_none(), "node {} still runs the site", node.name());
                let (health, problems) =
                    node.site_node().map(|node| (node.health(), node.problems())).expect("it runs");
                assert!(
                    !problems.is_empty() && problems.iter().all(|problem| problem.since_ms > 0),
                    "{problems:?}"
                );
                assert_ne!(health.state, HealthState::Ok, "node {} is stuck in silence", node.name());
            }
            run.world.heal();
            run.await_owner().await;
            run.pass(SECOND).await;
        }
        run.demand_occurred(Event::StuckAndReported);
        run.finish().await;
    }));
}

#[test]
fn an_owner_reports_checkpoints_that_keep_failing() {
    virtual_time(Box::pin(async {
        let (mut run, at, owner) = busy_site(7, NodePlan { separate_files: true, ..small_plan() }).await;
        run.world.nodes[at].store_faults()[1].set_full(true);
        run.pass(10 * SECOND).await;
        let failing = owner.cluster.problems_like(problem_kinds::CHECKPOINTS_FAILING);
        let of_node = run.world.nodes[at].site_node().expect("it runs").problems();
        assert!(matches!(&failing[..], [problem] if of_node.contains(problem)), "{failing:?}, {of_node:?}");
        run.audit();
        run.finish().await;
    }));
}

/// The first owner's clock is ahead, and it closes timestamps without writing. Its successors' clocks are behind.
#[test]
fn a_new_owner_writes_above_every_closed_timestamp() {
    virtual_time(Box::pin(async {
        let mut run = Run::start(8, 3, small_plan()).await;
        for hands_over in [false, true] {
            let (at, owner) = run.await_owner().await;
            for (index, node) in run.world.nodes.iter().enumerate() {
                node.clock().set_offset(if index == at { 10_000 } else { -10_000 });
            }
            // While no swap succeeds, the owner must not follow its clock.
            run.world.nodes[at].store_faults()[0].hold(RequestKind::Swap, "");
            run.pass(SECOND).await;
            run.world.nodes[at].store_faults()[0].release();
            run.pass(3 * SECOND).await;
            if hands_over {
                owner.cluster.shutdown().await.expect("the site is released");
            } else {
                run.world.nodes[at].crash(DiskFate::Wiped).await;
            }
            let (_, owner) = run.await_owner().await;
            assert_eq!(run.client(&owner).write(Kind::Put).await.1, Outcome::Acknowledged);
            run.start_nodes();
            run.pass(SECOND).await;
        }
        run.finish().await;
    }));
}

#[test]
#[should_panic(expected = "an_answered_write_survives_the_loss_of_every_disk")]
fn the_checks_notice_a_store_that_loses_slots() {
    virtual_time(Box::pin(async {
        let (mut run, ..) = busy_site(9, NodePlan::default()).await;
        // No node can notice a rollback of the whole store once all disks are gone.
        let older = run.world.stores.0[0].snapshot();
        run.pass(2 * SECOND).await;
        run.crash_peer().await;
        for node in &mut run.world.nodes {
            node.crash(DiskFate::Wiped).await;
        }
        sleep(SECOND).await;
        run.world.stores.0[0].restore(&older);
        run.finish().await;
    }));
}

#[test]
#[should_panic(expected = "a_read_is_fresh_on_every_node")]
fn the_checks_notice_stale_reads_when_the_lease_is_ignored() {
    // With some seeds, the former owner hears from its peer that its log went back, and then refuses reads anyway.
    for seed in 10..16 {
        virtual_time(Box::pin(async {
            let plan = NodePlan { lease: 20 * SECOND, ..NodePlan::default() };
            let (mut run, at, _) = busy_site(seed, plan).await;
            run.world.nodes[at].store_faults()[0].set_held(true);
            run.pass(SECOND).await;
            run.world.nodes[(at + 1) % 3].skip_a_lease();
            run.pass(5 * SECOND).await;
        }));
    }
}

#[test]
fn a_node_that_takes_over_again_resumes_its_replay() {
    virtual_time(Box::pin(async {
        let mut plan = small_plan();
        (plan.limits.replay_save_interval, plan.limits.snapshot_log_bytes) = (Duration::ZERO, u64::MAX);
        let (mut run, at, _) = busy_site(1, plan).await;
        let mut has_resumed = false;
        for _ in 0..3 {
            run.pass(10 * SECOND).await;
            // The first start saves its replay. It is killed before the store has the snapshot that replaces it.
            for _ in 0..2 {
                for node in &mut run.world.nodes {
                    node.crash(DiskFate::Kept).await;
                }
                run.start_node(at);
                run.await_owner().await;
            }
            let metrics = run.world.nodes[at].site_node().expect("it runs").metrics().render();
            let mut resumed =
                metrics.lines().filter(|line| line.starts_with("tidewire_replay_resumed_records{"));
            has_resumed |= resumed.any(|line| !line.ends_with(" 0"));
        }
        assert!(has_resumed, "the metrics of the node show no resumed replay");
        run.start_nodes();
        run.finish().await;
    }));
}
