//! A `resolved` mark in a file comes after every write that it covers, across crashes, seeds and takeovers. Marks keep
//! advancing as sites come and go.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tidewire_cluster::status::problem_kinds::{SINK_FAILING, SINK_INCOMPLETE, SINK_LATE_WRITES};
use tidewire_cluster::{SinkOptions, Tree};
use tidewire_connectors::jsonl::{JsonlConfig, JsonlSink};
use tidewire_core::disk::{Disk, MemDisk, OpenMode, read_whole};
use tidewire_core::id::Hlc;
use tidewire_core::tree::{ChangeView, Changes, ConflictEvent, Conflicts, Event, Start};
use tidewire_tests::{ProblemQueries, Topology, World, enough_seeds, forgetful, seeds, virtual_time};
use tokio::time::{Instant, sleep, timeout_at};

const PATH: &str = "/out/changes.jsonl";
const SECOND: Duration = Duration::from_secs(1);

async fn add_sink(world: &World, at: usize, disk: &MemDisk, owner: Option<usize>) {
    let config = JsonlConfig { resolved: true, ..JsonlConfig::new(PATH) };
    let sink = JsonlSink::on(Arc::new(disk.clone()), config).expect("valid");
    let mut options = SinkOptions::default();
    options.settings.owner = owner.map(|at| world.sites[at].id().clone());
    world.cluster(at).add_sink_with("t", "out", sink, options).await.expect("added");
}

/// Puts new keys on some sites for a few seconds.
async fn write(world: &World, sites: &[usize]) {
    for step in 0..30 {
        let key = format!("key/{}", world.random.next_u64());
        world.tree(sites[step % sites.len()]).put(key, "").await.expect("written");
        sleep(Duration::from_millis(world.random.below(200))).await;
    }
}

/// Checks each mark against the keys of `tree`, and that the last mark covers them all.
fn demand_true_marks(seed: u64, tree: &Tree, files: &[&MemDisk]) {
    let text: Vec<u8> =
        files.iter().flat_map(|disk| read_whole(*disk, Path::new(PATH)).expect("a file")).collect();
    let (rows, mut delivered, mut covered) = (tree.scan(b"key/", None, usize::MAX), BTreeSet::new(), 0);
    for line in String::from_utf8(text).expect("text").lines() {
        let line: Value = serde_json::from_str(line).expect("JSON");
        if let Some(key) = line["key"].as_str() {
            delivered.insert(key.as_bytes().to_vec());
            continue;
        }
        covered = 0;
        for row in &rows {
            let resolved = line["resolved"][ChangeView::origin_name(tree, row.version.origin)].as_str();
            if resolved.is_some_and(|hlc| row.version.hlc.get() <= hlc.parse().expect("a number")) {
                assert!(delivered.contains(&row.key[..]), "seed {seed}: {line} precedes {row:?}");
                covered += 1;
            }
        }
    }
    assert_eq!(covered, rows.len(), "seed {seed}");
}

#[test]
fn a_mark_follows_its_writes_after_a_seed_and_a_crash() {
    let mut seeded = 0;
    for seed in seeds(3) {
        virtual_time(async {
            let (mut world, mut disk) = (World::of_three(seed).await, MemDisk::new());
            add_sink(&world, 2, &disk, None).await;
            write(&world, &[0, 1, 2]).await;
            world.isolate(2);
            write(&world, &[0, 1, 2]).await;
            for _ in 0..2 {
                world.outlast_the_logs(0).await;
                sleep(40 * SECOND).await;
            }
            world.heal().await;
            // The links reconnect only after their pause.
            for _ in 0..30 {
                write(&world, &[0, 1, 2]).await;
                if world.sites[2].counter("tidewire_reseeds_total") > 0 {
                    break;
                }
            }
            seeded += world.sites[2].counter("tidewire_reseeds_total");
            world.kill_and_start(2).await;
            disk = disk.crash(seed);
            write(&world, &[0, 1, 2]).await;
            add_sink(&world, 2, &disk, None).await;
            world.recover().await;
            sleep(70 * SECOND).await;
            demand_true_marks(seed, &world.tree(2), &[&disk]);
            assert!(!world.cluster(2).has_problem(SINK_LATE_WRITES), "seed {seed}");
        });
    }
    assert!(seeded > 0 || !enough_seeds(3), "no site was seeded");
}

#[test]
fn a_tree_that_was_never_written_gets_marks_too() {
    virtual_time(async {
        let (mut world, disk) = (World::new(1, 1), MemDisk::new());
        world.start_all().await;
        add_sink(&world, 0, &disk, None).await;
        let marks_after = async |seconds: u32| {
            sleep(seconds * SECOND).await;
            read_whole(&disk, Path::new(PATH)).expect("a file").split_inclusive(|byte| *byte == b'\n').count()
        };
        let (early, late) = (marks_after(900).await, marks_after(300).await);
        assert!((8..=60).contains(&(late - early)), "{early} marks, and {late} five minutes later");
    });
}

#[test]
fn the_marks_of_a_successor_cover_what_both_owners_delivered() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.start_all().await;
            let disks = [MemDisk::new(), MemDisk::new()];
            for (at, disk) in disks.iter().enumerate() {
                add_sink(&world, at, disk, Some(0)).await;
            }
            write(&world, &[0, 1]).await;
            sleep(SECOND / 2).await;
            world.sites[0].crash().await;
            write(&world, &[1]).await;
            world.cluster(1).take_over_sink("t", "out").await.expect("taken over");
            write(&world, &[1]).await;
            sleep(70 * SECOND).await;
            demand_true_marks(seed, &world.tree(1), &[&disks[0], &disks[1]]);
            assert!(!world.cluster(1).has_problem(SINK_LATE_WRITES), "seed {seed}");
        });
    }
}

fn last_mark(disk: &MemDisk) -> Value {
    let text = String::from_utf8(read_whole(disk, Path::new(PATH)).expect("a file")).expect("text");
    let mut lines = text.lines().rev().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    lines.find(|line| line["resolved"].is_object()).expect("a mark")
}

/// Returns the sites in a mark that have not passed the timestamp `end`.
fn behind(mark: &Value, end: u64) -> Vec<String> {
    let sites = mark["resolved"].as_object().expect("a mark").iter();
    let is_behind = |hlc: &Value| hlc.as_str().expect("text").parse::<u64>().expect("a number") < end;
    sites.filter(|(_, hlc)| is_behind(hlc)).map(|(site, _)| site.clone()).collect()
}

#[test]
fn a_mark_closes_the_time_of_a_write_without_waiting_for_a_pulse() {
    virtual_time(async {
        let (mut world, disk) = (World::new(1, 3), MemDisk::new());
        world.start_all().await;
        add_sink(&world, 0, &disk, None).await;
        for _ in 0..4 {
            // The links fall quiet, and each write comes at another point between two pulses.
            sleep(70 * SECOND).await;
            let version = world.tree(1).put("key", "").await.expect("written");
            sleep(4 * SECOND).await;
            assert_eq!(behind(&last_mark(&disk), version.hlc.get()), [""; 0]);
        }
    });
}

#[test]
fn a_window_waits_for_every_site_that_may_write_and_for_no_other() {
    virtual_time(async {
        let (mut world, disk) = (World::new(1, 3), MemDisk::new());
        world.start(0).await;
        world.start(1).await;
        add_sink(&world, 0, &disk, None).await;
        let awaited = async |world: &World| {
            let end = world.tree(0).put("end", "").await.expect("written").hlc.get();
            sleep(70 * SECOND).await;
            behind(&last_mark(&disk), end)
        };
        assert_eq!(awaited(&world).await, ["c"], "a peer that was never heard from may have writes");
        world.start(2).await;
        write(&world, &[2]).await;
        sleep(40 * SECOND).await;
        assert_eq!(awaited(&world).await, [""; 0]);

        world.sites[2].crash().await;
        assert_eq!(awaited(&world).await, ["c"]);
        world.cluster(0).seal_peer("c").await.expect("sealed");
        world.kill_and_start(0).await;
        add_sink(&world, 0, &disk, None).await;
        assert_eq!(awaited(&world).await, [""; 0]);
        assert!(last_mark(&disk)["retired"]["c"].is_string(), "{}", last_mark(&disk));

        world.cluster(0).resume_peer("c").await.expect("readmitted");
        assert_eq!(awaited(&world).await, ["c"]);
        world.start(2).await;
        sleep(40 * SECOND).await;
        assert_eq!(awaited(&world).await, [""; 0]);
        demand_true_marks(1, &world.tree(0), &[&disk]);
    });
}

#[test]
fn a_write_behind_a_delivered_mark_is_reported_for_an_hour_or_until_it_is_accepted() {
    for accepts in [true, false] {
        virtual_time(async {
            let (mut world, disk) = (World::new(1, 2), MemDisk::new());
            world.start_all().await;
            add_sink(&world, 0, &disk, None).await;
            let plain = JsonlSink::on(Arc::new(MemDisk::new()), JsonlConfig::new(PATH)).expect("valid");
            world.cluster(0).add_sink("t", "plain", plain).await.expect("added");
            write(&world, &[0, 1]).await;
            world.isolate(1);
            world.tree(1).put("late", "").await.expect("written");
            sleep(40 * SECOND).await;
            world.cluster(0).seal_peer("b").await.expect("sealed");
            sleep(70 * SECOND).await;
            assert!(!world.cluster(0).has_problem(SINK_LATE_WRITES));

            world.cluster(0).resume_peer("b").await.expect("readmitted");
            world.heal().await;
            sleep(120 * SECOND).await;
            assert!(world.tree(0).get("late").is_some());
            world.cluster(0).demand_problem(SINK_LATE_WRITES, &["sink out", "a write of b"]);
            assert_eq!(world.cluster(0).problems_like(SINK_LATE_WRITES).len(), 1, "only one sink has marks");
            if accepts {
                world.cluster(0).accept_sink("t", "out").await.expect("accepted");
            }
            sleep(if accepts { 10 * SECOND } else { 3_600 * SECOND }).await;
            assert!(!world.cluster(0).has_problem(SINK_LATE_WRITES));
        });
    }
}

#[test]
fn a_write_behind_a_mark_from_before_a_restart_is_reported() {
    virtual_time(async {
        let (mut world, disk) = (World::new(1, 2), MemDisk::new());
        world.start_all().await;
        add_sink(&world, 0, &disk, None).await;
        write(&world, &[0, 1]).await;
        world.isolate(1);
        world.tree(1).put("late", "").await.expect("written");
        sleep(40 * SECOND).await;
        world.cluster(0).seal_peer("b").await.expect("sealed");
        sleep(70 * SECOND).await;

        // The write arrives before the sink can deliver another mark.
        world.kill_and_start(0).await;
        world.cluster(0).resume_peer("b").await.expect("readmitted");
        world.heal().await;
        sleep(120 * SECOND).await;
        assert!(world.tree(0).get("late").is_some());
        add_sink(&world, 0, &disk, None).await;
        sleep(10 * SECOND).await;
        world.cluster(0).demand_problem(SINK_LATE_WRITES, &["sink out", "a write of b"]);
    });
}

/// Seals `c` on the other sites while it has an unsent write, and lets the marks pass that write.
async fn seal_with_unsent_write(world: &mut World) {
    write(world, &[0, 1, 2]).await;
    sleep(SECOND).await;
    world.isolate(2);
    world.tree(2).put("late", "").await.expect("written");
    sleep(40 * SECOND).await;
    for at in 0..2 {
        world.cluster(at).seal_peer("c").await.expect("sealed");
    }
    world.tree(0).delete("newer").await.expect("deleted");
    sleep(70 * SECOND).await;
}

#[test]
fn a_late_write_in_a_seed_is_reported_through_a_restart_and_not_again_by_the_next_seed() {
    for is_parked_first in [false, true] {
        virtual_time(async {
            let (mut world, disk) = (World::with_limits(1, 3, &forgetful()), MemDisk::new());
            world.start_all().await;
            add_sink(&world, 0, &disk, None).await;
            seal_with_unsent_write(&mut world).await;
            for at in 0..2 {
                world.cluster(at).resume_peer("c").await.expect("readmitted");
            }
            if is_parked_first {
                world.heal().await;
                sleep(120 * SECOND).await;
                assert_eq!(world.tree(0).dead_letters().len(), 1);
            }
            assert!(!world.cluster(0).has_problem(SINK_LATE_WRITES));
            world.cluster(0).reseed("c", None).await.expect("requested");
            world.heal().await;
            sleep(120 * SECOND).await;
            assert!(world.tree(0).get("late").is_some());
            world.kill_and_start(0).await;
            add_sink(&world, 0, &disk, None).await;
            sleep(10 * SECOND).await;
            world.cluster(0).demand_problem(SINK_LATE_WRITES, &["a write of c"]);

            world.cluster(0).accept_sink("t", "out").await.expect("accepted");
            world.cluster(0).reseed("c", None).await.expect("requested");
            sleep(70 * SECOND).await;
            assert!(world.tree(0).seed_wish().is_none() && !world.cluster(0).has_problem(SINK_LATE_WRITES));
        });
    }
}

#[test]
fn rows_that_a_seed_adds_behind_a_mark_are_reported_once() {
    for case in ["plain", "counter", "lost", "nothing"] {
        virtual_time(async {
            let (mut world, disk) = (World::new(1, 2), MemDisk::new());
            world.hold(0, &["key/"]);
            world.start_all().await;
            add_sink(&world, 0, &disk, None).await;
            world.tree(1).put("key/1", "").await.expect("written");
            match case {
                "plain" => _ = world.tree(1).put("more/1", "").await.expect("written"),
                "counter" => _ = world.tree(1).increment("more/1", 1).await.expect("counted"),
                _ => {}
            }
            sleep(70 * SECOND).await;
            // The seed arrives while the sink is not running.
            world.kill_and_start(0).await;
            if case == "lost" {
                assert!(world.tree(0).lose_write(b"key/1"));
            }
            world.hold_now(0, &["key/", "more/"]).await.expect("widened");
            sleep(40 * SECOND).await;
            world.kill_and_start(0).await;
            add_sink(&world, 0, &disk, None).await;
            sleep(10 * SECOND).await;
            assert_eq!(world.cluster(0).has_problem(SINK_LATE_WRITES), case != "nothing", "{case}");

            world.cluster(0).accept_sink("t", "out").await.expect("accepted");
            world.cluster(0).reseed("b", None).await.expect("requested");
            sleep(40 * SECOND).await;
            assert!(world.tree(0).seed_wish().is_none() && !world.cluster(0).has_problem(SINK_LATE_WRITES));
        });
    }
}

#[test]
fn a_successor_reports_a_write_behind_a_mark_of_the_former_owner() {
    for returns in [true, false] {
        virtual_time(async {
            let (mut world, disk) = (World::new(1, 3), MemDisk::new());
            world.start_all().await;
            add_sink(&world, 0, &MemDisk::new(), Some(0)).await;
            add_sink(&world, 1, &disk, Some(0)).await;
            seal_with_unsent_write(&mut world).await;
            world.sites[0].crash().await;
            world.kill_and_start(1).await;
            add_sink(&world, 1, &disk, Some(0)).await;
            if returns {
                world.cluster(1).resume_peer("c").await.expect("readmitted");
                world.network.heal_all();
                sleep(120 * SECOND).await;
            }
            world.cluster(1).take_over_sink("t", "out").await.expect("taken over");
            write(&world, &[1]).await;
            sleep(10 * SECOND).await;
            assert_eq!(world.tree(1).get("late").is_some(), returns);
            assert_eq!(world.cluster(1).has_problem(SINK_LATE_WRITES), returns);
        });
    }
}

#[test]
fn marks_advance_on_a_site_that_only_receives_writes_in_every_topology() {
    for topology in Topology::ALL {
        virtual_time(async {
            let (mut world, disk) = (World::of_topology(1, topology), MemDisk::new());
            world.start_all().await;
            add_sink(&world, 0, &disk, None).await;
            sleep(5 * SECOND).await;
            let end = world.tree(1).put("end", "").await.expect("written").hlc.get();
            // The writes never pause, so no site is ever idle.
            for _ in 0..100 {
                world.tree(1).put("busy", "").await.expect("written");
                sleep(SECOND / 20).await;
            }
            assert_eq!(behind(&last_mark(&disk), end), [""; 0], "{topology:?}");
        });
    }
}

#[test]
fn a_reader_gets_periodic_marks_whether_the_tree_is_busy_or_idle() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        let (tree, writer) = (world.tree(0), world.tree(1));
        let mut changes = tree.changes(Start::Now).with_periodic_marks();
        let mut marks: Vec<u64> = Vec::new();
        let mut read = async |seconds: u32| {
            let reading = async {
                loop {
                    match changes.next().await.expect("readable") {
                        Event::Change(change) => assert!(Some(&change.version.hlc.get()) > marks.last()),
                        Event::Resolved { frontier, .. } => {
                            marks.extend(
                                frontier
                                    .iter()
                                    .map(|(_, hlc)| hlc.get())
                                    .min()
                                    .filter(|_| frontier.len() == 2),
                            );
                        }
                    }
                }
            };
            _ = tokio::time::timeout(seconds * SECOND, reading).await;
            marks.dedup();
            marks.len()
        };
        let writing = async {
            for _ in 0..100 {
                writer.put("busy", "").await.expect("written");
                sleep(SECOND / 10).await;
            }
        };
        let (busy, ()) = tokio::join!(read(10), writing);
        let idle = read(120).await - busy;
        assert!(busy >= 5 && idle >= 4, "{busy} marks while busy, {idle} while idle");
    });
}

/// Reads for a while, and returns the late writes that the marks report.
async fn late_changes(changes: &mut Changes) -> Vec<Hlc> {
    let (mut late, end) = (Vec::new(), Instant::now() + 70 * SECOND);
    while let Ok(event) = timeout_at(end, changes.next()).await {
        if matches!(event.expect("readable"), Event::Resolved { .. }) {
            late.extend(changes.last_mark().late);
        }
    }
    late
}

async fn late_conflicts(conflicts: &mut Conflicts) -> Vec<Hlc> {
    let (mut late, end) = (Vec::new(), Instant::now() + 70 * SECOND);
    while let Ok(event) = timeout_at(end, conflicts.next()).await {
        if matches!(event.expect("readable"), ConflictEvent::Resolved { .. }) {
            late.extend(conflicts.last_mark().late);
        }
    }
    late
}

#[test]
fn the_next_mark_tells_a_reader_of_a_late_change_or_conflict() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        let tree = world.tree(0);
        let open = || tree.changes(Start::Beginning).with_periodic_marks();
        write(&world, &[0, 1]).await;
        sleep(5 * SECOND).await;
        world.isolate(1);
        let late = world.tree(1).put("late", "").await.expect("written").hlc;
        let lost = world.tree(1).put("both", "first").await.expect("written").hlc;
        sleep(40 * SECOND).await;
        tree.put("both", "second").await.expect("written");
        world.cluster(0).seal_peer("b").await.expect("sealed");
        let (mut all, mut narrow) = (open(), open().with_checked_prefix("other/".into()));
        let mut conflicts = tree.conflicts(Start::Beginning).with_periodic_marks();
        assert!(late_changes(&mut all).await.is_empty());
        assert!(late_changes(&mut narrow).await.is_empty());
        assert!(late_conflicts(&mut conflicts).await.is_empty());

        world.cluster(0).resume_peer("b").await.expect("readmitted");
        world.heal().await;
        sleep(120 * SECOND).await;
        assert_eq!(late_changes(&mut all).await, [late]);
        assert_eq!(late_conflicts(&mut conflicts).await, [lost]);
        assert!(late_changes(&mut narrow).await.is_empty());
        assert!(late_changes(&mut open()).await.is_empty());
        assert!(!world.cluster(0).has_problem(SINK_LATE_WRITES));
    });
}

#[test]
fn the_next_mark_tells_a_reader_of_the_oldest_late_row_once() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.hold(0, &["key/"]);
        world.start_all().await;
        world.tree(1).put("key/1", "").await.expect("written");
        let oldest = world.tree(1).put("more/2", "").await.expect("written").hlc;
        world.tree(1).put("more/1", "").await.expect("written");
        let mut changes = world.tree(0).changes(Start::Beginning).with_periodic_marks();
        assert!(late_changes(&mut changes).await.is_empty());
        world.hold_now(0, &["key/", "more/"]).await.expect("widened");
        assert_eq!(late_changes(&mut changes).await, [oldest]);
        world.cluster(0).reseed("b", None).await.expect("requested");
        assert!(late_changes(&mut changes).await.is_empty());
        assert!(world.tree(0).seed_wish().is_none());
    });
}

#[test]
fn a_mark_that_cannot_be_stored_is_withheld_and_reported() {
    virtual_time(async {
        let (mut world, disk) = (World::new(1, 1), MemDisk::new());
        world.sites[0].allow_meta_faults();
        world.start_all().await;
        add_sink(&world, 0, &disk, None).await;
        write(&world, &[0]).await;
        sleep(2 * SECOND).await;
        let is_reported = || {
            let problems = world.cluster(0).problems();
            problems
                .iter()
                .any(|problem| problem.is(SINK_FAILING) && problem.description.contains("resolved marks"))
        };
        let faults = world.sites[0].meta_faults().expect("allowed");
        faults.fail_next_commits(u64::MAX);
        let end = world.tree(0).put("end", "").await.expect("written").hlc.get();
        // An idle sink needs up to a minute for its next mark.
        sleep(90 * SECOND).await;
        assert_eq!(behind(&last_mark(&disk), end), ["a"]);
        assert!(is_reported());

        faults.heal();
        sleep(120 * SECOND).await;
        assert_eq!(behind(&last_mark(&disk), end), [""; 0]);
        assert!(!is_reported());
    });
}

#[test]
fn the_standby_of_an_idle_tree_hears_of_each_mark() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        for at in 0..2 {
            add_sink(&world, at, &MemDisk::new(), Some(0)).await;
        }
        write(&world, &[0, 1]).await;
        sleep(600 * SECOND).await;
        let heard = || world.tree(1).reports().attached_line(world.sites[0].id(), "marks", "out");
        for _ in 0..3 {
            let before = heard();
            sleep(90 * SECOND).await;
            assert_ne!(heard(), before);
        }
    });
}

#[test]
fn a_file_that_is_truncated_just_after_a_takeover_is_reported_unless_a_copy_has_its_lines() {
    for is_copied in [false, true] {
        virtual_time(async {
            let (mut world, disk) = (World::new(1, 2), MemDisk::new());
            world.start_all().await;
            add_sink(&world, 0, &disk, Some(0)).await;
            add_sink(&world, 1, &MemDisk::new(), Some(0)).await;
            sleep(30 * SECOND).await;
            write(&world, &[0]).await;
            world.cluster(1).take_over_sink("t", "out").await.expect("taken over");
            sleep(2 * SECOND).await;
            if is_copied {
                let copy = disk.open(Path::new("/out/changes.jsonl.1"), OpenMode::CreateNew).expect("new");
                copy.append(&read_whole(&disk, Path::new(PATH)).expect("a file")).expect("copied");
            }
            disk.open(Path::new(PATH), OpenMode::Write).expect("a file").set_len(0).expect("emptied");
            sleep(40 * SECOND).await;
            assert_eq!(world.cluster(1).has_problem(SINK_INCOMPLETE), !is_copied);
        });
    }
}
