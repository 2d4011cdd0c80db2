//! Tests of groups from other origins, which are handed over in sequence and written while the previous one is applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::rig::{PARTITIONS, Rig};
use super::threaded::Threaded;
use crate::causal::VersionVector;
use crate::error::StorageErrorKind;
use crate::id::{ClusterId, Hlc, Incarnation, Offset, OriginTag, PartitionId};
use crate::limits::Limits;
use crate::record::{Block, BlockBuilder, Mutation, ReadyGroup};
use crate::wal::{Chain, FaultyStorage, WalCall, WalFault, WalFaults, WalStorage, Writer};

const LONG: usize = 300 * 1024;
const SOON: Duration = Duration::from_secs(10);

fn there() -> OriginTag {
    name().tag()
}

fn name() -> ClusterId {
    ClusterId::new("there").expect("a name")
}

async fn enroll(storage: &impl WalStorage) {
    storage.enroll(&name(), Incarnation::new(5)).await.expect("enrolled");
}

/// The only record of another origin at an HLC.
fn group(hlc: u64, bytes: usize) -> Vec<ReadyGroup> {
    let mutation = Mutation::set(format!("{hlc}"), vec![7; bytes]);
    let mut block = BlockBuilder::new(there(), PARTITIONS, 0, bytes);
    block.push(&mutation, PartitionId::of(&mutation.key, PARTITIONS), Offset::ZERO, Hlc::new(hlc), false);
    let incarnation = Incarnation::new(5);
    let block: Block = block.seal(&VersionVector::default(), incarnation);
    vec![ReadyGroup { origin: there(), incarnation, closed: Hlc::new(hlc + 1), blocks: vec![(block, 0)] }]
}

#[tokio::test(start_paused = true)]
async fn what_follows_a_failed_group_fails_with_it_though_the_log_works_again() {
    let rig = Rig::single(Limits::default()).await;
    enroll(&*rig.storage).await;
    rig.faults.order(WalCall::Append, 1, WalFault::Fail(StorageErrorKind::Io));
    let first = rig.writer.hand_over(group(10, 10), None).await.expect("taken over");
    let chain = first.chain();
    first.applied().await.expect_err("the disk fails");
    assert!(rig.works(), "the log is repaired");
    let behind = rig.writer.hand_over(group(20, 10), Some(chain)).await;
    assert!(behind.is_err(), "it would be applied without the group before it");
    assert!(rig.applied().is_empty());
    for (hlc, chain) in [(10, None), (20, Some(Chain::default()))] {
        let again = rig.writer.hand_over(group(hlc, 10), chain).await;
        match again {
            Ok(taken) => taken.applied().await.expect("the log works"),
            Err(_) => assert_eq!(hlc, 20, "a chain from before the failure is broken for good"),
        }
    }
    assert_eq!(rig.readable_keys(), ["10"]);
    rig.tasks.abort();
}

#[tokio::test(start_paused = true)]
async fn a_local_write_depends_on_what_was_shown_before_it_and_on_nothing_that_is_still_on_its_way() {
    let rig = Rig::single(Limits::default()).await;
    enroll(&*rig.storage).await;
    rig.writer.hand_over(group(10, 10), None).await.expect("taken over").applied().await.expect("applied");
    assert_eq!(rig.writer.observed().get(there()), Hlc::new(10));
    let on_its_way = rig.writer.hand_over(group(20, 10), None).await.expect("taken over");
    rig.put("own").await.expect("written in the same group");
    on_its_way.applied().await.expect("applied");
    let groups = rig.memory.groups();
    let own = groups.iter().flat_map(|group| group.blocks()).find(|framed| framed.block.origin() != there());
    assert_eq!(own.map(|framed| framed.block.deps().get(there())), Some(Hlc::new(10)));
    assert_eq!(rig.writer.observed().get(there()), Hlc::new(20));
    rig.tasks.abort();
}

/// Hands groups over, one behind the other, and leaves them to the log.
async fn send(writer: &Writer, hlcs: &[u64], bytes: usize) {
    for hlc in hlcs {
        drop(writer.hand_over(group(*hlc, bytes), None).await.expect("taken over"));
    }
}

#[tokio::test(start_paused = true)]
#[expect(
    clippy::await_holding_lock,
    reason = "who holds it keeps a group from being applied, which is a thread's work"
)]
async fn a_long_group_is_written_while_the_one_before_it_is_applied_and_a_short_one_is_not() {
    for (bytes, written) in [(LONG, 2), (1_000, 1)] {
        let log = Threaded::with(Limits { linger: Duration::ZERO, ..Limits::default() }).await;
        enroll(&*log.storage).await;
        log.faults.order(WalCall::Append, 1, WalFault::Hang);
        send(&log.writer, &[10], bytes).await;
        assert!(log.until(SOON, |log| log.faults.hanging() == 1).await);
        send(&log.writer, &[20], bytes).await;
        let applying = log.applied.0.lock();
        log.storage.release();
        let most = if written == 2 { SOON } else { Duration::from_millis(40) };
        log.until(most, |log| log.faults.count(WalCall::Append) == 2).await;
        assert_eq!(log.faults.count(WalCall::Append), written, "{bytes} bytes");
        drop(applying);
        log.comes_to(&[1, 1]).await;
        log.ends().await;
    }
}

/// Releases the threads that a log blocks. The runtime of a failed test would otherwise wait for them forever.
struct ReleaseOnDrop(WalFaults, Arc<FaultyStorage>);

impl Drop for ReleaseOnDrop {
    fn drop(&mut self) {
        self.0.heal();
        self.1.release();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f26_a_local_write_is_answered_though_the_next_write_of_a_peer_hangs() {
    let log = Threaded::new().await;
    enroll(&*log.storage).await;
    log.writer.append(&[Mutation::set("first", "v")]).await.expect("taken");
    let _release = ReleaseOnDrop(log.faults.clone(), log.storage.clone());
    log.faults.order(WalCall::Append, 1, WalFault::Block);
    log.faults.order(WalCall::Append, 2, WalFault::Block);
    let (writer, own) = (log.writer.clone(), [Mutation::set("own", vec![7; LONG])]);
    let answered = Arc::new(AtomicBool::new(false));
    let told = answered.clone();
    log.tasks.spawn("own", async move { told.store(writer.append(&own).await.is_ok(), Ordering::Relaxed) });
    assert!(log.until(SOON, |log| log.faults.count(WalCall::Append) == 2).await);
    send(&log.writer, &[10], LONG).await;
    // Until no committer is left from the first write: one has to be sent for.
    log.until(Duration::from_millis(500), |_| false).await;
    // A call is counted before it blocks, so a single release could come too early.
    let release_append = |number: u64| {
        if log.faults.count(WalCall::Append) == number {
            log.storage.release();
        }
    };
    let is_answered = |log: &Threaded| {
        release_append(2);
        answered.load(Ordering::Relaxed) && log.groups().starts_with(&[1, 1])
    };
    let answered = log.until(SOON, is_answered).await;
    let hangs = log.until(SOON, |log| log.faults.count(WalCall::Append) == 3).await;
    assert!(answered && hangs);
    let is_applied = |log: &Threaded| {
        release_append(3);
        log.groups().len() == 3
    };
    assert!(log.until(SOON, is_applied).await);
    log.comes_to(&[1, 1, 1]).await;
    log.ends().await;
}
