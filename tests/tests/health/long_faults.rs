//! Random combinations of faults that last for minutes. Only the stall watcher judges health while they last.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_cluster::status::problem_kinds::SINK_INCOMPLETE;
use tidewire_cluster::{Outcome, Start};
use tidewire_core::disk::DiskOperation;
use tidewire_core::error::SinkErrorKind;
use tidewire_core::feed::Cursor;
use tidewire_core::sink::{SinkCall, SinkFault, SinkFaults};
use tidewire_tests::{ProblemQueries, WorkKind, World, enough_seeds, seeds, virtual_time};
use tokio::time::{sleep, timeout};

use super::{SECOND, STUCK_SECONDS, demand_recovery, write_for};

/// The switches of the sink and the consumer on site `a`.
#[derive(Default)]
struct ReaderFaults {
    sink: SinkFaults,
    handler_hangs: Arc<AtomicBool>,
}

async fn start(seed: u64, faults: &ReaderFaults) -> World {
    let mut world = World::of_three(seed).await;
    world.sites[1].stop().await;
    world.sites[1].allow_meta_faults();
    world.start(1).await;
    world.recover().await;
    world.watch_stalls();
    world.sites[0].add_sink("out", &faults.sink).await;
    let hangs = faults.handler_hangs.clone();
    let handler = move || {
        let hangs = hangs.clone();
        async move {
            while hangs.load(Ordering::Relaxed) {
                sleep(SECOND).await;
            }
            Outcome::Ack
        }
    };
    world.sites[0].consume("jobs", handler).await;
    world
}

/// Starts one fault that lasts until the end of the run. Commands may fail because of earlier faults.
async fn inject(world: &mut World, faults: &ReaderFaults) {
    let at = usize::try_from(world.random.below(3)).expect("small");
    let (here, there) = (world.sites[at].id().clone(), world.sites[(at + 1) % 3].id().clone());
    let (cluster, a) =
        (world.sites[at].cluster().cloned(), world.sites[0].cluster().expect("it runs").clone());
    match (world.random.below(12), cluster) {
        (0, _) => world.network.cut(&here, &there),
        (1, _) => world.network.cut_one_way(&there, &here),
        (2, _) => world.sites[2].crash().await,
        (3, _) => world.sites[at].faults.fill(),
        (4, _) => world.sites[at].faults.fail_all(DiskOperation::Sync),
        (5, _) => world.sites[1].meta_faults().expect("allowed").fail_all(),
        (6, _) => world.sites[1].meta_faults().expect("allowed").hang(),
        (7, _) => _ = a.pause_peer("b").await,
        (8, _) => _ = timeout(SECOND, a.pause_sink("t", "out")).await,
        (9, _) => faults.sink.order_next(SinkCall::Write, 1_000, SinkFault::Fail(SinkErrorKind::Destination)),
        (10, Some(cluster)) if at > 0 => {
            // In every topology, the previous site sends to this one.
            let source = world.sites[at - 1].id();
            world.network.cut(&here, source);
            _ = cluster.reseed(source.as_str(), None).await;
        }
        _ => faults.handler_hangs.store(true, Ordering::Relaxed),
    }
}

/// The sink cannot list its keys, so it is reported if its `checkpoint` has fallen off the log. No other report may end here.
async fn accept_missed_deletes(world: &World, checkpoint: Option<Cursor>) {
    // The site compares the position with the log once more in its next round.
    sleep(6 * SECOND).await;
    let (a, seed) = (world.cluster(0), world.seed);
    let reports = a.problem_text(SINK_INCOMPLETE);
    if !reports.is_empty() {
        let has_fallen_off = checkpoint.is_some_and(|at| at.lsn < world.tree(0).bounds().first);
        let is_expected = reports.lines().all(|report| report.contains("fell off the log"));
        assert!(has_fallen_off && is_expected, "seed {seed}: at {checkpoint:?}, {reports}");
        a.accept_sink("t", "out").await.expect("accepted");
    }
}

#[test]
fn whatever_is_stuck_for_a_minute_among_long_faults_shows_in_health() {
    const SEEDS: u64 = 16;
    let mut seen = BTreeSet::new();
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let faults = ReaderFaults::default();
            let mut world = start(seed, &faults).await;
            for _ in 0..3 {
                inject(&mut world, &faults).await;
                _ = world.tree(0).stream("jobs").append("item").await;
                write_for(&world, &[0, 1, 2], 1 + world.random.below(20)).await;
            }
            write_for(&world, &[0, 1, 2], STUCK_SECONDS).await;
            seen.extend(world.stalls().into_iter().map(|(_, kind)| kind));

            faults.sink.heal();
            faults.handler_hangs.store(false, Ordering::Relaxed);
            let a = world.sites[0].cluster().expect("it runs").clone();
            world.sites.iter().for_each(|site| site.faults.heal());
            a.resume_peer("b").await.expect("resumed");
            a.resume_sink("t", "out").await.expect("resumed");
            // These logs are trimmed within seconds, so the sink may have lost its position.
            let checkpoint = a.status().sinks.remove(0).checkpoint;
            a.reset_sink("t", "out", Start::Beginning).await.expect("reset");
            accept_missed_deletes(&world, checkpoint.map(|text| text.parse().expect("a position"))).await;
            demand_recovery(&mut world).await;
        });
    }
    let wanted =
        [WorkKind::Sending, WorkKind::Receiving, WorkKind::Sink, WorkKind::Consumer, WorkKind::Writer];
    assert!(
        wanted.iter().all(|kind| seen.contains(kind)) || !enough_seeds(SEEDS),
        "too little was stuck: {seen:?}"
    );
}
