//! When a sink of stream items scans the tree because its log lacks items, and when it halts instead.

use tidewire_cluster::Start;
use tidewire_cluster::config::ValueStorage;
use tidewire_cluster::status::problem_kinds::SINK_FAILOVER_BLOCKED;
use tidewire_core::sink::{SinkCall, SinkFault};
use tidewire_core::tree::{ChangeView, LogView};
use tidewire_tests::{forgetful, seeds, virtual_time};

use super::super::owners::{put, scenario, three_sites};
use super::*;

/// The number of items that a scan of two pages delivers.
const TWO_PAGES: u64 = 80;

/// Lets the site `at` receive what `writes` does on the site `c` in a seed, so that its log lacks it.
async fn seed_with(world: &World, at: usize, writes: impl Future<Output = ()>) {
    world.isolate(at);
    writes.await;
    let before = world.tree(at).seeded();
    cluster(world, at).reseed("c", None).await.expect("a peer");
    world.network.heal(world.sites[at].id(), world.sites[2].id());
    for waited in 0.. {
        if world.tree(at).seeded() > before {
            break;
        }
        assert!(waited < 120, "no seed: {}", world.account());
        seconds(1).await;
    }
    world.network.heal_all();
}

async fn append_two_pages(world: &World) {
    for _ in 0..TWO_PAGES {
        world.tree(2).stream("out/s").append(vec![b'x'; 4_000]).await.expect("appended");
    }
}

/// Leaves the owner paused after the first page of a scan. Returns the number of items in that page.
async fn interrupt_a_scan(world: &World, sink: &SharedSink) -> u64 {
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    seed_with(world, 0, append_two_pages(world)).await;
    sink.faults.order(SinkCall::Write, 1, SinkFault::Hang);
    cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
    seconds(20).await;
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    let count = sink.destination.changes().len() as u64;
    assert!((1..TWO_PAGES).contains(&count), "{count} items");
    count
}

fn scanned(sink: &SharedSink) -> usize {
    sink.destination.changes().iter().filter(|change| change.dot.is_none()).count()
}

#[test]
fn a_scan_names_the_rejected_item_and_delivers_those_before_it() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        sink.faults.reject(|change| change.value == "refused");
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        let writes = async {
            let items = ["first", "refused", "third"].map(Bytes::from);
            world.tree(2).stream("out/s").append_all(items.to_vec()).await.expect("appended");
        };
        seed_with(world, 0, writes).await;
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
        demand_halt(world, sink, &["refuses item 2", "streams trim 'out/s' 3"]).await;
        trim(world, 2, "out/s", 3).await;
        seconds(30).await;
        accept(world, 0).await;
        demand_items(world, sink, "out/s", [1, 3]).await;
    });
}

#[test]
fn seeded_items_arrive_between_those_of_the_log_although_delivered_ones_were_trimmed() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        append(world, 2, "out/s", 3).await;
        demand_items(world, sink, "out/s", 1..=3).await;
        for round in 1..=2 {
            cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
            append(world, 2, "out/s", 1).await;
            seconds(1).await;
            let writes = async {
                append(world, 2, "out/s", 1).await;
                trim(world, 2, "out/s", 3 * round).await;
                append(world, 2, "other", 1).await;
                trim(world, 2, "other", u64::MAX).await;
            };
            seed_with(world, 0, writes).await;
            append(world, 2, "out/s", 1).await;
            seconds(5).await;
            cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
            demand_items(world, sink, "out/s", 1..=3 + 3 * round).await;
        }
        assert_eq!(scanned(sink), 6);
    });
}

#[test]
fn a_seed_that_brings_only_delivered_writes_leaves_the_sink_on_the_log() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        append(world, 2, "out/s", 3).await;
        trim(world, 2, "out/s", 4).await;
        seconds(1).await;
        seed_with(world, 0, async {}).await;
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
        demand_items(world, sink, "out/s", 1..=3).await;
        sink.take_over(&world.sites[1]).await.expect("a standby");
        append(world, 2, "out/s", 1).await;
        demand_items(world, sink, "out/s", 1..=4).await;
    });
}

#[test]
fn a_trim_inside_a_seed_halts_the_sink_until_it_moves_or_the_gap_is_accepted() {
    for moves in [true, false] {
        scenario(&keeping_tombstones(), outbox, async |world, sink| {
            append(world, 2, "out/s", 2).await;
            demand_items(world, sink, "out/s", 1..=2).await;
            let lose_items = async |before| {
                append(world, 2, "out/s", 3).await;
                trim(world, 2, "out/s", before).await;
            };
            seed_with(world, 0, lose_items(5)).await;
            demand_halt(world, sink, &["\"out/s\" was trimmed", "sinks takeover out", "sinks accept out"])
                .await;
            if moves {
                sink.take_over(&world.sites[1]).await.expect("a standby");
                return demand_items(world, sink, "out/s", 1..=5).await;
            }
            accept(world, 0).await;
            demand_items(world, sink, "out/s", [1, 2, 5]).await;
            // The permission does not extend to the next seed.
            seed_with(world, 0, lose_items(8)).await;
            demand_halt(world, sink, &["was trimmed"]).await;
        });
    }
}

#[test]
fn the_owner_resumes_its_scan_after_a_crash_and_another_seed() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        let delivered = interrupt_a_scan(world, sink).await;
        restart(world, sink, 0).await;
        let writes = async {
            append(world, 2, "out/behind", 2).await;
            append(world, 2, "out/s", 2).await;
            trim(world, 2, "out/s", delivered + 1).await;
        };
        seed_with(world, 0, writes).await;
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
        demand_items(world, sink, "out/s", 1..=TWO_PAGES + 2).await;
        assert_eq!(numbers(sink, "out/behind"), [1, 2]);
    });
}

#[test]
fn a_trim_ahead_of_a_scan_halts_it() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        let delivered = interrupt_a_scan(world, sink).await;
        trim(world, 2, "out/s", delivered + 2).await;
        seconds(2).await;
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
        demand_halt(world, sink, &["was trimmed or deleted; permit gaps"]).await;
        accept(world, 0).await;
        demand_items(world, sink, "out/s", (1..=delivered).chain(delivered + 2..=TWO_PAGES)).await;
    });
}

#[test]
fn every_successor_halts_after_a_move_in_the_middle_of_a_scan() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        let delivered = interrupt_a_scan(world, sink).await;
        for at in [1, 2] {
            sink.take_over(&world.sites[at]).await.expect("a standby");
            restart(world, sink, at).await;
            demand_halt(world, sink, &["not known exactly", "sinks accept out"]).await;
        }
        accept(world, 2).await;
        demand_items(world, sink, "out/s", (1..=delivered).chain(1..=TWO_PAGES)).await;
    });
}

/// Writes on a site until its log is trimmed and a tombstone of now is reaped.
async fn outlive_the_log(world: &World, writer: usize, at: usize) {
    let (deleted, end) =
        (world.tree(writer).delete("tombstone").await.expect("deleted"), world.tree(at).end());
    for waited in 0.. {
        if world.tree(at).standing().progress.reaped >= deleted.hlc && world.tree(at).first().lsn > end.lsn {
            break;
        }
        assert!(waited < 200, "nothing is collected: {}", world.account());
        put(world, writer, "filler", &"x".repeat(3_000)).await;
        seconds(2).await;
    }
}

#[test]
fn a_sink_that_fell_off_the_log_halts_and_so_does_a_successor_that_has_forgotten_the_trims() {
    scenario(
        &Limits { wal_retention: Duration::from_secs(60), ..forgetful() },
        outbox,
        async |world, sink| {
            append(world, 2, "out/s", 2).await;
            demand_items(world, sink, "out/s", 1..=2).await;
            cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
            append(world, 2, "out/s", 3).await;
            trim(world, 2, "out/s", 5).await;
            outlive_the_log(world, 2, 1).await;
            seconds(20).await;
            cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
            demand_halt(world, sink, &["trimmed past the sink's position", "sinks accept out"]).await;
            sink.take_over(&world.sites[1]).await.expect("a standby");
            demand_halt(world, sink, &["no longer knows which streams were trimmed"]).await;
            accept(world, 1).await;
            demand_items(world, sink, "out/s", [1, 2, 5]).await;
        },
    );
}

#[test]
fn the_owner_key_of_a_successor_that_never_wrote_does_not_fail_its_scan() {
    let limits = Limits { reap_after: Duration::from_secs(100), ..forgetful() };
    scenario(&limits, outbox, async |world, sink| {
        outlive_the_log(world, 2, 1).await;
        append(world, 2, "out/s", 1).await;
        demand_items(world, sink, "out/s", [1]).await;
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        seed_with(world, 1, append(world, 2, "out/s", 2)).await;
        sink.take_over(&world.sites[1]).await.expect("a standby");
        demand_items(world, sink, "out/s", 1..=3).await;
        seconds(10).await;
        assert_eq!((scanned(sink), world.tree(2).sink_owner_keys()[0].1.owner.epoch), (2, 2));
    });
}

#[test]
fn a_standby_that_would_halt_leaves_an_automatic_takeover_to_one_with_the_log() {
    let automatic = || {
        let mut sink = outbox();
        sink.options.settings.failover_after = Some(Duration::from_secs(10));
        sink
    };
    scenario(&keeping_tombstones(), automatic, async |world, sink| {
        append(world, 2, "out/s", 1).await;
        demand_items(world, sink, "out/s", [1]).await;
        cluster(world, 2).pause_sink(TREE, SINK).await.expect("paused");
        world.sites[0].crash().await;
        let writes = async {
            append(world, 2, "out/s", 2).await;
            trim(world, 2, "out/s", 3).await;
        };
        seed_with(world, 1, writes).await;
        seconds(40).await;
        demand_sink_problem(world, 1, SINK_FAILOVER_BLOCKED, &["was trimmed"]);
        cluster(world, 2).resume_sink(TREE, SINK).await.expect("resumed");
        demand_items(world, sink, "out/s", 1..=3).await;
    });
}

#[test]
fn a_new_sink_starts_with_the_retained_items_even_if_they_are_on_disk() {
    for (seed, (start, first)) in seeds(2).zip([(Start::Beginning, 4), (Start::Now, TWO_PAGES + 1)]) {
        virtual_time(async {
            let (mut world, mut sink) = (three_sites(seed, &forgetful()).await, outbox());
            world.sites[0].store_values(ValueStorage::Disk);
            world.kill_and_start(0).await;
            seconds(5).await;
            append_two_pages(&world).await;
            trim(&world, 2, "out/s", 3).await;
            outlive_the_log(&world, 2, 0).await;
            trim(&world, 2, "out/s", 4).await;
            seconds(1).await;
            sink.options.settings.start = start;
            sink.add_to_all(&world).await;
            append(&world, 2, "out/s", 1).await;
            demand_items(&world, &sink, "out/s", first..=TWO_PAGES + 1).await;
            assert!(
                sink.destination.changes().iter().rev().skip(1).all(|item| item.value == vec![b'x'; 4_000])
            );
        });
    }
}
