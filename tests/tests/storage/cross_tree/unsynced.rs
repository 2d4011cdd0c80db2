//! Small batches are synced only in `INTENTS`. Whatever happens next, the logs end up with exactly the groups that
//! readers and peers have seen.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use tidewire_core::cross_tree::{INTENTS_FILE, redo_intents};
use tidewire_core::disk::{CrashImages, Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk, OpenMode};
use tidewire_core::error::ErrorKind;
use tidewire_core::feed::FeedSource;
use tidewire_core::record::Frame;
use tidewire_core::tree::{LogView, Tree};
use tidewire_core::wal::file::LogFiles;
use tidewire_tests::{costly_seeds, enough_seeds, seeds, virtual_time};

use super::{DATA, Machine, Node, put};

const TREES: [&str; 3] = ["orders", "stock", "other"];

async fn start_faulty(machine: &Machine) -> (Node, MemDisk, DiskFaults) {
    let (memory, faults) = (MemDisk::new(), DiskFaults::from_seed(machine.random.next_u64()));
    let node = machine.start(Arc::new(FaultyDisk::over_memory(memory.clone(), faults.clone()))).await;
    (node.expect("starts"), memory, faults)
}

/// Returns the frames and blocks of a whole log.
async fn contents(tree: &Tree) -> Vec<(Frame, Vec<u8>)> {
    let (mut feed, mut found) = (tree.feed(LogView::first(tree)), Vec::new());
    let mut records = 0;
    while records < tree.size().log.records {
        for framed in feed.next().await.expect("read").groups().iter().flat_map(|group| group.blocks()) {
            records += framed.records();
            found.push((framed.frame, framed.block.bytes().to_vec()));
        }
    }
    found
}

#[test]
fn a_small_batch_takes_one_sync_and_a_large_one_syncs_each_log_too() {
    virtual_time(async {
        let machine = Machine::new(1, &TREES);
        let (node, _, faults) = start_faulty(&machine).await;
        node.count_up().await.expect("committed");
        let syncs = async |value: &str| {
            let before = faults.count(DiskOperation::Sync);
            node.commit([put("key", value), put("key", value)]).await.expect("committed");
            faults.count(DiskOperation::Sync) - before
        };
        assert_eq!(syncs("small").await, 1);
        assert_eq!(syncs(&"large".repeat(machine.limits.intents_bytes / 60)).await, 3);
        node.kill().await;
    });
}

#[test]
fn the_logs_are_synced_once_32_of_them_depend_on_the_file() {
    virtual_time(async {
        let names: Vec<&str> = (0..32).map(|at| &*format!("tree-{at}").leak()).collect();
        let mut machine = Machine::new(1, &names);
        machine.limits.intents_bytes = 1 << 20;
        let (node, _, faults) = start_faulty(&machine).await;
        let syncs_of_batch = async |trees: &[Tree]| {
            let before = faults.count(DiskOperation::Sync);
            let parts = trees.iter().map(|tree| (tree.clone(), put("key", "value")));
            node.coordinator.commit(parts.collect()).await.expect("committed");
            tokio::time::sleep(Duration::from_millis(1)).await;
            faults.count(DiskOperation::Sync) - before
        };
        // A tree's first batch has syncs of its own, and the last of these leaves all logs synced.
        for pair in node.trees.chunks(2) {
            syncs_of_batch(pair).await;
        }
        let mut syncs = Vec::new();
        for pair in node.trees.chunks(2) {
            syncs.push(syncs_of_batch(pair).await);
        }
        assert_eq!(syncs, [&[1; 15][..], &[1 + 32]].concat());
        node.kill().await;
    });
}

#[test]
fn the_file_stays_within_its_limit() {
    virtual_time(async {
        let machine = Machine::new(1, &TREES);
        let (node, memory, _) = start_faulty(&machine).await;
        for _ in 0..100 {
            node.count_up().await.expect("committed");
        }
        let file = memory.open(&Path::new(DATA).join(INTENTS_FILE), OpenMode::Read).expect("exists");
        let limit = machine.limits.intents_bytes as u64;
        assert!((limit..limit + limit / 2).contains(&file.len().unwrap()), "{:?}", file.len());
        node.kill().await;
    });
}

#[test]
fn no_crash_loses_an_unsynced_batch_while_files_start_over_roll_and_get_snapshots() {
    for seed in costly_seeds(1) {
        virtual_time(async {
            let (machine, certain) = (Machine::new(seed, &TREES), Arc::new(AtomicI64::new(0)));
            let noted = certain.clone();
            let disk = Arc::new(CrashImages::new(&MemDisk::new(), move || noted.load(Ordering::SeqCst)));
            let node = machine.start(disk.clone()).await.expect("starts");
            disk.record(true);
            for count in 1..=40 {
                node.count_up().await.expect("committed");
                certain.store(count, Ordering::SeqCst);
                let tree = &node.trees[machine.random.below(2) as usize];
                match machine.random.below(12) {
                    0 => drop(tree.put("between", "").await.expect("written")),
                    1 => drop(tree.snapshot().await.expect("written")),
                    _ => {}
                }
            }
            node.kill().await;
            for (at, (image, certain)) in disk.take().into_iter().enumerate() {
                let context = format!("crash at operation {at}");
                let crashed = image.crash(machine.random.next_u64());
                let node = machine.start(Arc::new(crashed)).await.expect(&context);
                assert!((certain..=certain + 1).contains(&node.count(&context)), "{context}: {certain}");
                node.kill().await;
            }
        });
    }
}

/// A failed write leaves a gap in the offsets. If a restart gave the batches after it other offsets, a peer that has
/// received them would take later writes for duplicates.
#[test]
fn after_failed_writes_and_syncs_a_power_failure_leaves_the_logs_as_they_were_read() {
    for seed in seeds(8) {
        virtual_time(async {
            let machine = Machine::new(seed, &TREES);
            let (node, memory, faults) = start_faulty(&machine).await;
            for _ in 0..30 {
                let choice = machine.random.below(8);
                if choice < 2 {
                    let operation = [DiskOperation::Sync, DiskOperation::Write][choice as usize];
                    faults.fail_nth(operation, 1 + machine.random.below(3));
                }
                if machine.random.chance(0.3) {
                    let _may_fail = node.trees[machine.random.below(2) as usize].put("between", "").await;
                }
                let _may_fail = node.count_up().await;
                faults.heal();
                // The probes of `await_writes` would sync the logs.
                tokio::time::sleep(Duration::from_secs(3)).await;
            }
            node.count_up().await.expect("committed");
            let before = [contents(&node.trees[0]).await, contents(&node.trees[1]).await];
            node.kill().await;
            let node = machine.start(Arc::new(memory.crash(seed))).await.expect("starts");
            assert!(before == [contents(&node.trees[0]).await, contents(&node.trees[1]).await]);
            node.kill().await;
        });
    }
}

#[test]
fn the_intents_are_removed_only_once_the_logs_are_durable() {
    for seed in seeds(8) {
        virtual_time(async {
            let machine = Machine::new(seed, &TREES);
            let (node, memory, faults) = start_faulty(&machine).await;
            for _ in 0..3 {
                node.count_up().await.expect("committed");
            }
            let mut paused = node.coordinator.pause().await.expect("paused");
            faults.fail_nth(DiskOperation::Sync, 1 + seed % 2);
            let error = paused.clear_intents().await.expect_err("a log cannot be synced");
            assert!(error.to_string().contains("cannot sync the log of earlier batches"), "{error}");
            // The failed sync has dropped the groups from the file.
            paused.clear_intents().await.expect("cleared");
            node.kill().await;
            let crashed = memory.crash(seed);
            assert!(!crashed.exists(&Path::new(DATA).join(INTENTS_FILE)).unwrap());
            let node = machine.start(Arc::new(crashed)).await.expect("starts");
            assert_eq!(node.count("without the intents"), 3);
            node.kill().await;
        });
    }
}

#[test]
fn a_log_that_cannot_be_synced_is_reported_and_batches_resume_afterwards() {
    virtual_time(async {
        let machine = Machine::new(1, &TREES);
        let (node, memory, faults) = start_faulty(&machine).await;
        node.count_up().await.expect("committed");
        faults.fail_all(DiskOperation::Sync);
        node.count_up().await.expect_err("nothing can be synced");
        let (_, cause) = node.coordinator.status().stuck.expect("the status shows the failure");
        assert!(cause.to_string().contains("cannot sync the log of earlier batches"), "{cause}");
        faults.heal();
        tokio::time::sleep(Duration::from_secs(3)).await;
        node.count_up().await.expect("committed");
        node.kill().await;
        let node = machine.start(Arc::new(memory.crash(1))).await.expect("starts");
        assert_eq!(node.count("restarted"), 2);
        node.kill().await;
    });
}

#[test]
fn trees_accept_writes_while_the_logs_of_earlier_batches_cannot_be_synced() {
    virtual_time(async {
        let mut machine = Machine::new(1, &TREES);
        machine.limits.segment_bytes_min = machine.limits.segment_bytes_max;
        let (node, memory, faults) = start_faulty(&machine).await;
        let mut count = 0;
        while node.coordinator.status().stuck.is_none() {
            assert!(count < 20, "the logs are never synced");
            // The first sync is that of the intents.
            faults.fail_nth(DiskOperation::Sync, 2);
            node.count_up().await.expect("committed");
            tokio::time::sleep(Duration::from_millis(1)).await;
            faults.heal();
            count += 1;
        }
        assert!(node.coordinator.status().closed_trees.is_empty());
        let error = node.count_up().await.expect_err("batches are rejected");
        assert_eq!((error.kind(), error.detail()), (ErrorKind::Unavailable, None), "{error}");
        node.await_writes().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        node.count_up().await.expect("committed");
        node.kill().await;
        let node = machine.start(Arc::new(memory.crash(1))).await.expect("starts");
        assert_eq!(node.count("restarted"), count + 1);
        node.kill().await;
    });
}

/// An operator may delete the file after such a refusal, so the other trees must already have everything.
#[test]
fn a_start_is_refused_without_a_tree_of_an_earlier_batch_and_the_other_trees_need_the_intents_no_more() {
    for seed in seeds(8) {
        virtual_time(async {
            let (mut machine, disk) = (Machine::new(seed, &TREES), MemDisk::new());
            let node = machine.start(Arc::new(disk.clone())).await.expect("starts");
            let parts = node.trees[1..].iter().map(|tree| (tree.clone(), put("early", "")));
            node.coordinator.commit(parts.collect()).await.expect("committed");
            node.count_up().await.expect("committed");
            node.count_up().await.expect("committed");
            node.kill().await;
            let disk = disk.crash(seed);
            machine.trees.pop();
            let error = machine.start(Arc::new(disk.clone())).await.err().expect("a tree is missing");
            assert!(
                error.kind() == ErrorKind::Refused && error.to_string().contains("tree other"),
                "{error}"
            );
            let disk = disk.crash(seed);
            disk.remove(&Path::new(DATA).join(INTENTS_FILE)).expect("removed");
            let node = machine.start(Arc::new(disk)).await.expect("starts");
            assert_eq!(node.count("without the intents"), 2);
            node.kill().await;
        });
    }
}

#[test]
fn offline_commands_find_whole_logs_after_a_power_failure() {
    const SEEDS: u64 = 20;
    let mut were_damaged = 0;
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let (mut machine, disk, value) = (Machine::new(seed, &TREES), MemDisk::new(), "v".repeat(400));
            machine.limits.intents_bytes = 1 << 20;
            let node = machine.start(Arc::new(disk.clone())).await.expect("starts");
            for _ in 0..6 {
                node.commit([put("key", &value), put("key", &value)]).await.expect("committed");
            }
            node.kill().await;
            let disk: Arc<dyn Disk> = Arc::new(disk.crash(seed));
            let check = || {
                let log =
                    LogFiles::open(disk.clone(), &Path::new(DATA).join("trees/orders/wal")).expect("opens");
                log.check(&mut |_, _| {}).expect("read")
            };
            were_damaged += usize::from(check().damage.is_some());
            redo_intents(&*disk, Path::new(DATA)).expect("redone");
            let checkup = check();
            assert!(checkup.damage.is_none(), "seed {seed}");
            assert_eq!(checkup.segments.iter().map(|segment| segment.groups).sum::<u64>(), 6, "seed {seed}");
        });
    }
    assert!(were_damaged > 0 || !enough_seeds(SEEDS), "no power failure left a gap before an intact group");
}
