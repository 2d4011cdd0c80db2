//! A crash at any disk operation leaves a batch whole or absent, and never absent after its acknowledgement.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use tidewire_core::cross_tree::{INTENTS_FILE, ReceivedPart, read_intents};
use tidewire_core::disk::{CrashImages, Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk};
use tidewire_core::error::{ErrorDetail, ErrorKind};
use tidewire_core::feed::FeedSource;
use tidewire_core::id::TreeName;
use tidewire_core::record::ReadyGroup;
use tidewire_core::tree::{ApplyTarget, LogView, Tree};
use tidewire_tests::{costly_seeds, virtual_time};

use super::{DATA, Machine, Node};

const TREES: [&str; 2] = ["orders", "stock"];

/// Returns a machine that treats every batch as large if `syncs_logs` is set, and so syncs it in the logs.
fn machine(seed: u64, syncs_logs: bool) -> Machine {
    let mut machine = Machine::new(seed, &TREES);
    if syncs_logs {
        machine.limits.intents_bytes = 0;
    }
    machine
}

/// A disk that keeps an image of each moment, together with the count that was certain by then.
struct Recorder {
    disk: Arc<CrashImages<i64>>,
    certain: Arc<AtomicI64>,
}

impl Recorder {
    fn new(inner: Arc<dyn Disk>, memory: &MemDisk, certain: i64) -> Self {
        let certain = Arc::new(AtomicI64::new(certain));
        let noted = certain.clone();
        Self {
            disk: Arc::new(CrashImages::over(inner, memory, move || noted.load(Ordering::SeqCst))),
            certain,
        }
    }

    fn over(memory: &MemDisk, certain: i64) -> Self {
        Self::new(Arc::new(memory.clone()), memory, certain)
    }

    fn note(&self, certain: i64) {
        self.certain.store(certain, Ordering::SeqCst);
    }
}

/// Checks a site after its recovery, and returns its count.
fn check(node: &Node, certain: i64, context: &str) -> i64 {
    let count = node.count(context);
    assert!(count >= certain, "{context}: {count} batches are left of {certain}");
    for tree in &node.trees {
        let records = 2 * count + i64::from(tree.get("probe").is_some());
        assert_eq!(tree.size().log.records, records as u64, "{context}: a part was appended twice");
    }
    count
}

async fn restart(machine: &Machine, disk: MemDisk, certain: i64, context: &str) -> i64 {
    let node = machine.start(Arc::new(disk)).await.expect(context);
    let count = check(&node, certain, context);
    node.kill().await;
    count
}

/// Restarts from each image after a power failure and after a kill, and cuts the power at each step of that recovery.
/// Returns how many recoveries have completed a batch.
async fn restart_from_each(machine: &Machine, images: Vec<(MemDisk, i64)>) -> usize {
    let mut completed = 0;
    for (at, (image, certain)) in images.into_iter().enumerate() {
        for (how, disk) in [("crash", image.copy().crash(machine.random.next_u64())), ("kill", image.kill())]
        {
            let context = format!("{how} at operation {at}");
            let recorder = Recorder::over(&disk, certain);
            recorder.disk.record(true);
            let node = machine.start(recorder.disk.clone()).await.expect(&context);
            let count = check(&node, certain, &context);
            completed += usize::from(count > certain);
            // Readers may have seen the count now, and a later write must not hide a missing part.
            recorder.note(count);
            node.await_writes().await;
            node.kill().await;
            for (step, (image, certain)) in recorder.disk.take().into_iter().enumerate() {
                let context = format!("{context}, crash at step {step} of the recovery");
                let found = restart(machine, image.crash(machine.random.next_u64()), certain, &context).await;
                assert!(found <= count, "{context}: a batch has come back");
            }
        }
    }
    completed
}

#[test]
fn a_crash_at_any_disk_operation_leaves_a_batch_whole_or_absent() {
    for (seed, syncs_logs) in costly_seeds(1).flat_map(|seed| [(seed, false), (seed, true)]) {
        virtual_time(async {
            let (machine, recorder) = (machine(seed, syncs_logs), Recorder::over(&MemDisk::new(), 0));
            let node = machine.start(recorder.disk.clone()).await.expect("starts");
            recorder.disk.record(true);
            for count in 1..=2 {
                node.count_up().await.expect("committed");
                recorder.note(count);
            }
            node.coordinator.stop(Duration::from_secs(1)).await;
            assert!(!recorder.disk.exists(&Path::new(DATA).join(INTENTS_FILE)).unwrap());
            assert!(node.count_up().await.unwrap_err().is_shutting_down());
            node.kill().await;
            assert!(
                restart_from_each(&machine, recorder.disk.take()).await > 0,
                "no recovery had work to do"
            );
        });
    }
}

#[test]
fn a_replay_that_resumes_still_completes_the_last_batch_once() {
    virtual_time(async {
        let (mut machine, recorder) = (Machine::new(1, &TREES), Recorder::over(&MemDisk::new(), 0));
        // Each group is a portion of its own, after which the replay saves its progress.
        (machine.limits.replay_save_interval, machine.limits.read_bytes) = (Duration::ZERO, 1);
        let node = machine.start(recorder.disk.clone()).await.expect("starts");
        node.count_up().await.expect("committed");
        recorder.note(1);
        recorder.disk.record(true);
        node.count_up().await.expect("committed");
        node.kill().await;
        assert!(restart_from_each(&machine, recorder.disk.take()).await > 0, "no recovery had work to do");
    });
}

/// Returns the whole log of a tree as a peer would receive it.
async fn groups_of(tree: &Tree) -> Vec<ReadyGroup> {
    let batch = tree.feed(LogView::first(tree)).next().await.expect("read");
    let (origin, incarnation) = (tree.identity().origin(), tree.identity().incarnation);
    let blocks = batch.groups().iter().flat_map(|group| group.blocks());
    blocks
        .map(|framed| ReadyGroup {
            origin,
            incarnation,
            closed: framed.frame.closed,
            blocks: vec![(framed.block.clone(), 0)],
        })
        .collect()
}

#[test]
fn a_crash_leaves_parts_from_another_site_whole_or_absent() {
    for seed in costly_seeds(1) {
        virtual_time(async {
            let origin = Machine { name: "us", ..Machine::new(!seed, &TREES) }.start_empty().await;
            origin.count_up().await.expect("committed");
            origin.count_up().await.expect("committed");
            let (machine, recorder) = (Machine::new(seed, &TREES), Recorder::over(&MemDisk::new(), 0));
            let (node, mut parts) = (machine.start(recorder.disk.clone()).await.expect("starts"), Vec::new());
            for (from, to) in origin.trees.iter().zip(&node.trees) {
                to.enroll(&from.identity().cluster, from.identity().incarnation).await.expect("enrolled");
                let groups = groups_of(from).await;
                assert!(groups.iter().all(|group| group.blocks[0].0.has_parts()));
                parts.push(ReceivedPart { tree: to.clone(), groups, behind: None });
            }
            recorder.disk.record(true);
            let applied = node.coordinator.apply(parts).await.expect("applied");
            assert_eq!(applied.iter().map(|applied| applied.records).collect::<Vec<_>>(), [4, 4]);
            recorder.note(check(&node, 2, "received"));
            node.kill().await;
            origin.kill().await;
            assert!(
                restart_from_each(&machine, recorder.disk.take()).await > 0,
                "no recovery had work to do"
            );
        });
    }
}

/// Fails one disk operation of a batch, and crashes at every moment afterwards. Returns the reported outcome.
async fn fail_once(machine: Machine, operation: DiskOperation, nth: u64, is_first: bool) -> &'static str {
    let context = format!("{operation:?} {nth} fails, first batch: {is_first}");
    let (memory, faults) = (MemDisk::new(), DiskFaults::from_seed(machine.random.next_u64()));
    let recorder =
        Recorder::new(Arc::new(FaultyDisk::over_memory(memory.clone(), faults.clone())), &memory, 0);
    let node = machine.start(recorder.disk.clone()).await.expect("starts");
    if !is_first {
        node.count_up().await.expect("committed");
    }
    let before = node.count(&context);
    recorder.note(before);
    recorder.disk.record(true);
    faults.fail_nth(operation, nth);
    let result = node.count_up().await;
    faults.heal();
    let (reported, expected) = match &result {
        Ok(_) => ("done", before + 1),
        // After a single failure, only a log can leave the outcome open, and its batch must happen.
        Err(error) if error.detail() == Some(ErrorDetail::OutcomeUnknown) => ("unknown", before + 1),
        Err(_) => ("failed", before),
    };
    let until_answer = recorder.disk.take();
    recorder.note(expected);
    node.count(&context);
    node.await_writes().await;
    assert_eq!(node.count(&context), expected, "{context}: {result:?}");
    node.kill().await;
    for (image, certain) in until_answer {
        restart(&machine, image.crash(machine.random.next_u64()), certain, &context).await;
    }
    for (image, _) in recorder.disk.take() {
        let found = restart(&machine, image.crash(machine.random.next_u64()), expected, &context).await;
        assert_eq!(found, expected, "{context}: {result:?}");
    }
    reported
}

#[test]
fn a_failing_disk_leaves_a_batch_whole_or_absent_as_reported() {
    use DiskOperation::{Open, Sync, SyncDir, Write};
    for (seed, syncs_logs) in costly_seeds(1).flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut reported = std::collections::BTreeSet::new();
        for (operation, count, is_first) in
            [(Open, 1, true), (SyncDir, 1, true), (Sync, 1, true), (Write, 4, false), (Sync, 4, false)]
        {
            let fail =
                |nth| async move { fail_once(machine(seed, syncs_logs), operation, nth, is_first).await };
            reported.extend((1..=count).map(|nth| virtual_time(fail(nth))));
        }
        assert_eq!(reported.into_iter().collect::<Vec<_>>(), ["done", "failed", "unknown"]);
    }
}

#[test]
fn a_start_without_a_tree_of_the_last_batch_is_refused_unless_the_intents_were_cleared() {
    virtual_time(async {
        let (mut machine, disk) = (Machine::new(1, &TREES), MemDisk::new());
        let node = machine.start(Arc::new(disk.clone())).await.expect("starts");
        let version = node.count_up().await.expect("committed").version;
        let before = disk.copy();
        node.coordinator.pause().await.expect("paused").clear_intents().await.expect("cleared");
        node.kill().await;
        let listed = read_intents(&before, Path::new(DATA)).expect("read");
        assert_eq!(listed, TREES.map(|tree| (TreeName::new(tree).unwrap(), vec![version])));
        machine.trees.pop();
        let error = machine.start(Arc::new(before.crash(1))).await.err().expect("stock is missing");
        assert!(error.kind() == ErrorKind::Refused && error.to_string().contains("tree stock"), "{error}");
        machine.start(Arc::new(disk.crash(1))).await.expect("starts").kill().await;
    });
}

#[test]
fn a_part_is_not_appended_to_a_log_that_has_lost_earlier_writes() {
    virtual_time(async {
        let (machine, disk) = (Machine::new(1, &TREES), MemDisk::new());
        let node = machine.start(Arc::new(disk.clone())).await.expect("starts");
        let older = disk.copy();
        node.count_up().await.expect("committed");
        node.coordinator.pause().await.expect("paused").clear_intents().await.expect("cleared");
        node.count_up().await.expect("committed");
        node.kill().await;
        let path = Path::new(DATA).join(INTENTS_FILE);
        let intents = tidewire_core::disk::read_whole(&disk, &path).expect("read");
        tidewire_core::disk::write_atomically(&older, &path, &intents).expect("written");
        // Intents that stayed would match the log again once it has grown.
        let faults = DiskFaults::from_seed(1);
        faults.fail_all(DiskOperation::Remove);
        let started = machine.start(Arc::new(FaultyDisk::over_memory(older.copy(), faults))).await;
        let error = started.err().expect("the intents cannot be removed");
        assert!(error.to_string().contains("cannot remove INTENTS"), "{error}");
        assert_eq!(restart(&machine, older, 0, "older logs").await, 0);
    });
}
