//! While a batch cannot be completed, its trees show nothing of it, promise nothing and reject writes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::disk::{Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk};
use tidewire_core::error::{Error, ErrorDetail, ErrorKind, StorageErrorKind};
use tidewire_core::meta::MemMeta;
use tidewire_core::tasks::Threads;
use tidewire_core::tree::LogView;
use tidewire_core::wal::{WalCall, WalFault};
use tidewire_tests::{seeds, virtual_time};
use tokio::time::{sleep, timeout};

use super::{DATA, Machine, Node};

const TREES: [&str; 3] = ["orders", "stock", "other"];

#[track_caller]
fn assert_unavailable<T: std::fmt::Debug>(result: Result<T, Error>, detail: Option<ErrorDetail>) {
    let error = result.expect_err("the write fails");
    assert_eq!((error.kind(), error.detail()), (ErrorKind::Unavailable, detail), "{error}");
}

async fn assert_stuck(node: &Node, cause: &str) {
    let status = node.coordinator.status();
    let stuck = status.stuck.expect("the status shows the failure").1.to_string();
    assert!(stuck.contains(cause), "{stuck}");
    assert_eq!(status.closed_trees.iter().map(|tree| tree.as_str()).collect::<Vec<_>>(), TREES[..2]);
    for tree in &node.trees[..2] {
        assert_unavailable(tree.put("early", "").await, None);
        assert_unavailable(tree.increment("count", 1).await, None);
    }
    assert_unavailable(node.count_up().await, None);
    assert_unavailable(node.coordinator.pause().await, None);
}

#[test]
fn after_a_log_has_failed_its_part_comes_first_with_its_version() {
    for seed in seeds(4) {
        virtual_time(async {
            let machine = Machine::new(seed, &TREES).with_slow_logs();
            let node = machine.start_empty().await;
            node.count_up().await.expect("committed");
            let (failing, faults) = (seed as usize % 2, &machine.logs[seed as usize % 2].1);
            let fault = if seed % 4 < 2 { WalFault::Fail(StorageErrorKind::Io) } else { WalFault::Hang };
            faults.always(WalCall::Append, fault);
            // The put waits for the closed log whose group is durable.
            let behind = async {
                sleep(Duration::from_millis(1)).await;
                node.trees[1 - failing].put("behind", "").await
            };
            let (result, behind) = tokio::join!(biased; node.count_up(), behind);
            assert_unavailable(result, Some(ErrorDetail::OutcomeUnknown));
            assert_unavailable(behind, None);
            let later = node.trees[2].put("later", "").await.expect("other trees are not affected");
            sleep(3 * machine.limits.commit_deadline).await;
            assert_stuck(&node, &format!("the log of tree {} failed", TREES[failing])).await;
            assert_eq!(node.count("stuck"), 1);
            let mut promises = Vec::new();
            for tree in &node.trees[..2] {
                promises.push(tree.outlook().await.progress.frontier.get(later.origin));
            }
            faults.heal();
            node.await_writes().await;
            assert_eq!(node.count("repaired"), 2);
            let version = node.trees[0].get("plain").expect("written").version;
            assert!(version < later && promises.iter().all(|promise| *promise < version.hlc), "{promises:?}");
            assert!(node.coordinator.status().stuck.is_none());
            node.count_up().await.expect("committed");
            node.kill().await;
        });
    }
}

#[test]
fn a_stop_while_a_log_has_failed_leaves_the_batch_to_the_next_start() {
    virtual_time(async {
        let (machine, disk) = (Machine::new(1, &TREES).with_slow_logs(), MemDisk::new());
        let node = machine.start(Arc::new(disk.clone())).await.expect("starts");
        machine.logs[1].1.always(WalCall::Append, WalFault::Fail(StorageErrorKind::Full));
        let error = node.count_up().await.expect_err("the log is full");
        assert_eq!(error.detail(), Some(ErrorDetail::OutcomeUnknown), "{error}");
        node.coordinator.stop(Duration::from_secs(1)).await;
        for tree in &node.trees {
            tree.drain(Duration::from_secs(1)).await;
        }
        node.kill().await;
        let error = machine.start(Arc::new(disk.clone())).await.err().expect("the log is still full");
        assert!(
            error.to_string().contains("cannot complete the last batches across trees in stock"),
            "{error}"
        );
        machine.logs[1].1.heal();
        let node = machine.start(Arc::new(disk)).await.expect("starts");
        assert_eq!(node.count("restarted"), 1);
        node.kill().await;
    });
}

#[test]
fn writes_follow_a_recovered_batch_even_if_the_metadata_was_lost() {
    virtual_time(async {
        let (mut machine, disk) = (Machine::new(1, &TREES).with_slow_logs(), MemDisk::new());
        machine.wall.set_offset(10_000);
        let node = machine.start(Arc::new(disk.clone())).await.expect("starts");
        for (_, faults) in &machine.logs {
            faults.always(WalCall::Append, WalFault::Fail(StorageErrorKind::Full));
        }
        assert_unavailable(node.count_up().await, Some(ErrorDetail::OutcomeUnknown));
        node.kill().await;
        machine.logs.iter().for_each(|(_, faults)| faults.heal());
        machine.wall.set_offset(0);
        machine.meta = MemMeta::new();
        let node = machine.start(Arc::new(disk)).await.expect("starts");
        let recovered = node.trees[0].get("plain").expect("recovered").version;
        let later = node.trees[0].put("plain", "later").await.expect("written");
        assert!(later > recovered, "{later:?} is not after {recovered:?}");
        node.kill().await;
    });
}

#[test]
fn trees_stay_closed_until_intents_that_failed_are_durably_gone() {
    virtual_time(async {
        let (machine, disk, faults) =
            (Machine::new(1, &TREES).with_slow_logs(), MemDisk::new(), DiskFaults::from_seed(1));
        let node =
            machine.start(Arc::new(FaultyDisk::new(Arc::new(disk.clone()), faults.clone()))).await.unwrap();
        node.count_up().await.expect("committed");
        faults.fail_all(DiskOperation::Sync);
        faults.fail_all(DiskOperation::SyncDir);
        assert_unavailable(node.count_up().await, Some(ErrorDetail::OutcomeUnknown));
        assert_stuck(&node, "cannot remove INTENTS").await;
        node.trees[2].put("key", "").await.expect("other trees are not affected");
        faults.heal();
        node.await_writes().await;
        assert_eq!(node.count("healed"), 1);
        faults.fill();
        let error = node.count_up().await.expect_err("the disk is full");
        assert!(error.is_disk_full() && error.detail().is_none(), "{error}");
        faults.heal();
        node.count_up().await.expect("committed");
        assert!(node.metrics.render().contains("tidewire_cross_tree_batches_total{outcome=\"failed\"} 3"));
        node.kill().await;
    });
}

#[test]
fn batches_do_not_hang_with_a_pause_that_never_ends() {
    virtual_time(async {
        let machine = Machine::new(1, &TREES);
        let node = machine.start_empty().await;
        let paused = node.coordinator.pause().await.expect("paused");
        sleep(2 * machine.limits.commit_deadline).await;
        assert!(node.coordinator.status().stuck.is_none(), "no batch waits");
        let waited = timeout(machine.limits.commit_deadline, node.count_up()).await;
        assert_unavailable(waited.expect("the caller gets an answer"), Some(ErrorDetail::OutcomeUnknown));
        assert!(node.coordinator.status().stuck.is_some());
        assert_unavailable(node.count_up().await, None);
        node.trees[0].put("key", "").await.expect("other writes continue");
        drop(paused);
        assert!(node.coordinator.status().stuck.is_none());
        node.count_up().await.expect("committed");
        assert_eq!(node.count("resumed"), 1);
        node.kill().await;
    });
}

/// Runs `work` while the disk hangs. The disk heals even if the test fails, because the runtime waits for its threads.
async fn while_hanging<T>(faults: &DiskFaults, work: impl Future<Output = T>) -> T {
    struct HealOnDrop<'a>(&'a DiskFaults);

    impl Drop for HealOnDrop<'_> {
        fn drop(&mut self) {
            self.0.heal();
        }
    }

    let _heal = HealOnDrop(faults);
    faults.hang();
    timeout(Duration::from_secs(60), Box::pin(work)).await.expect("nothing waits for the disk forever")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_hangs_with_a_disk_that_hangs_while_the_intents_are_written() {
    let mut machine = Machine { threads: Threads::Spawn, ..Machine::new(1, &TREES).with_slow_logs() };
    machine.limits.commit_deadline = Duration::from_millis(600);
    let faults = DiskFaults::from_seed(1);
    let node =
        machine.start(Arc::new(FaultyDisk::new(Arc::new(MemDisk::new()), faults.clone()))).await.unwrap();
    let writes =
        async { (node.count_up().await, node.trees[0].put("behind", "").await, node.coordinator.status()) };
    let (batch, behind, status) = while_hanging(&faults, writes).await;
    assert_unavailable(batch, Some(ErrorDetail::OutcomeUnknown));
    assert_unavailable(behind, None);
    assert!(status.stuck.is_some());
    node.await_writes().await;
    assert_eq!(node.count("healed"), 1);
    node.kill().await;
}

/// The site may have been started again in the same process by then, and the file would belong to that run.
#[test]
fn a_stop_that_has_timed_out_does_not_remove_the_intents_later() {
    let (memory, faults) = (MemDisk::new(), DiskFaults::from_seed(1));
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        let machine = Machine { threads: Threads::Spawn, ..Machine::new(1, &TREES) };
        let node =
            machine.start(Arc::new(FaultyDisk::over_memory(memory.clone(), faults.clone()))).await.unwrap();
        node.count_up().await.expect("committed");
        while_hanging(&faults, node.coordinator.stop(Duration::from_millis(200))).await;
        node.kill().await;
    });
    // Nothing awaits the removal any more, but the runtime waits for its blocking threads.
    drop(runtime);
    assert!(memory.exists(&Path::new(DATA).join(INTENTS_FILE)).unwrap());
}
