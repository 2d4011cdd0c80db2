//! A reader who has seen one part of a batch finds the others, however it reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, ThreadId};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tidewire_core::feed::FeedSource;
use tidewire_core::id::Version;
use tidewire_core::limits::Limits;
use tidewire_core::tasks::Threads;
use tidewire_core::tree::{Batch, LogView, ObservedWrite, Observer, Tree};
use tidewire_tests::{seeds, virtual_time};
use tokio::time::sleep;

use super::{Machine, Node, number, put};

const TREES: [&str; 3] = ["a", "b", "c"];
const TRANSFERS: u64 = 12;
const CALLERS: u64 = 4;

/// Checks each part that a reader sees. A part's key is `batch/N`, and its value lists the trees of the batch.
struct Witness {
    trees: Vec<Tree>,
    checked: AtomicU64,
    faults: Mutex<Vec<String>>,
}

impl Witness {
    fn saw(&self, reader: &str, key: &[u8], trees: &[u8], version: Version) {
        if !key.starts_with(b"batch/") {
            return;
        }
        self.checked.fetch_add(1, Ordering::Relaxed);
        for tree in trees.iter().map(|at| &self.trees[usize::from(*at)]) {
            let found = [
                tree.get(key).is_some_and(|found| found.version == version),
                !tree.scan(key, None, 1).is_empty(),
                tree.view(|view| view.info(key).is_some()),
                tree.frontier().get(version.origin) >= version.hlc,
            ];
            if found != [true; 4] {
                self.faults
                    .lock()
                    .push(format!("{reader} saw {}, but {tree:?} has {found:?}", key.escape_ascii()));
            }
        }
    }

    async fn follow(self: Arc<Self>, tree: Tree) {
        let mut feed = tree.feed(LogView::first(&tree));
        loop {
            let batch = feed.next().await.expect("read");
            for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
                for record in framed.block.records().flatten() {
                    let version = Version { hlc: record.hlc, origin: framed.block.origin() };
                    self.saw("a change reader", record.key, record.value, version);
                }
            }
        }
    }

    async fn poll_totals(self: Arc<Self>) {
        loop {
            let total: i64 = self.trees.iter().map(|tree| number(tree, "balance")).sum();
            self.faults.lock().extend((total != 0).then(|| format!("the balances add up to {total}")));
            sleep(Duration::from_millis(1)).await;
        }
    }
}

impl Observer for Witness {
    fn applied(&self, write: &ObservedWrite<'_>) {
        self.saw("an observer", write.record.key, write.record.value, write.version);
    }
}

/// Moves amounts between two or three trees, between plain writes and transactions.
async fn transfer(node: &Node, machine: &Machine, caller: u64) {
    for number in 0..TRANSFERS {
        let left_out = machine.random.below(4) as u8;
        let trees: Vec<u8> = (0..3).filter(|at| *at != left_out).collect();
        let part = |(place, at): (usize, &u8)| {
            let mut batch = Batch::new();
            let amount = if place == 0 { 1 - trees.len() as i64 } else { 1 };
            batch.put(format!("batch/{caller}-{number:02}"), trees.clone()).increment("balance", amount);
            (node.trees[usize::from(*at)].clone(), batch)
        };
        node.coordinator.commit(trees.iter().enumerate().map(part).collect()).await.expect("committed");
        let tree = &node.trees[machine.random.below(3) as usize];
        if machine.random.chance(0.5) {
            tree.put("plain", "value").await.expect("written");
        } else {
            tree.increment("own", 1).await.expect("written");
        }
    }
}

#[test]
fn a_batch_is_whole_on_its_own_site() {
    for seed in seeds(6) {
        virtual_time(async {
            let machine = Machine::new(seed, &TREES);
            let machine = if seed % 2 == 0 { machine } else { machine.with_slow_logs() };
            let node = machine.start_empty().await;
            let witness =
                Witness { trees: node.trees.clone(), checked: AtomicU64::new(0), faults: Mutex::default() };
            let witness = Arc::new(witness);
            let observing: Vec<_> = node.trees.iter().map(|tree| tree.observe(witness.clone())).collect();
            for tree in &node.trees {
                node.tasks.spawn("changes", witness.clone().follow(tree.clone()));
            }
            node.tasks.spawn("totals", witness.clone().poll_totals());
            join_all((0..CALLERS).map(|caller| transfer(&node, &machine, caller))).await;
            drop(observing);
            node.kill().await;
            assert_eq!(*witness.faults.lock(), Vec::<String>::new());
            assert!(witness.checked.load(Ordering::Relaxed) >= 4 * CALLERS * TRANSFERS);
        });
    }
}

/// Reads one tree after the other until `is_done`. No read may be older than the one before it.
fn read_in_turns(trees: &[Tree], is_done: &AtomicBool) {
    let (mut last, mut version) = (0, Version::default());
    while !is_done.load(Ordering::Relaxed) {
        for (tree, other) in [(&trees[0], &trees[1]), (&trees[1], &trees[0])] {
            assert!(
                tree.frontier().get(version.origin) >= version.hlc,
                "the frontier lags behind {version:?}"
            );
            // A reader that holds one tree while it reads the other must not deadlock with the coordinator.
            let found = other.view(|_| number(tree, "number"));
            assert!(found >= last, "{tree:?} has {found} after another tree had {last}");
            (last, version) = (found, tree.stability().last_local_version());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_is_whole_for_readers_on_other_threads() {
    let mut machine = Machine { threads: Threads::Spawn, ..Machine::new(1, &TREES[..2]) };
    machine.limits.commit_deadline = Duration::from_secs(60);
    let (node, is_done) = (machine.start_empty().await, Arc::new(AtomicBool::new(false)));
    let (trees, stop) = (node.trees.clone(), is_done.clone());
    let reader = node.tasks.begin_blocking(move || read_in_turns(&trees, &stop));
    let mut failure = None;
    for number in 1..=150 {
        let batch = put("number", &number.to_string());
        failure = failure.or(node.commit([batch.clone(), batch]).await.err());
    }
    is_done.store(true, Ordering::Relaxed);
    reader.await.expect("the reader found every part");
    assert!(failure.is_none(), "{failure:?}");
    node.kill().await;
}

/// Notes the threads on which writes are applied.
#[derive(Default)]
struct ApplyingThreads(Mutex<Vec<ThreadId>>);

impl Observer for ApplyingThreads {
    fn applied(&self, _write: &ObservedWrite<'_>) {
        self.0.lock().push(thread::current().id());
    }
}

#[tokio::test]
async fn only_small_parts_are_applied_on_a_thread_of_the_runtime() {
    let machine =
        Machine { threads: Threads::Spawn, limits: Limits::default(), ..Machine::new(1, &TREES[..2]) };
    let (node, threads) = (machine.start_empty().await, Arc::new(ApplyingThreads::default()));
    let observing = node.trees[0].observe(threads.clone());
    for value in ["small".to_owned(), "x".repeat(100_000), "small again".to_owned()] {
        node.commit([put("key", &value), put("key", &value)]).await.expect("committed");
        assert!(node.trees.iter().all(|tree| tree.get("key").is_some_and(|found| found.value == value)));
    }
    drop(observing);
    node.kill().await;
    let on_runtime: Vec<bool> = threads.0.lock().iter().map(|id| *id == thread::current().id()).collect();
    assert_eq!(on_runtime, [true, false, true]);
}
