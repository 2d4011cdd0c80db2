//! Tests with a disk that really blocks its threads. Nothing else may block.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::timeout;

use super::rig::{PARTITIONS, cluster, writer_over};
use crate::disk::{DiskFaults, DiskOperation, FaultyDisk, MemDisk};
use crate::id::{Incarnation, Lsn, TreeName};
use crate::limits::Limits;
use crate::metrics::Metrics;
use crate::record::{MergeMode, Mutation};
use crate::tasks::{Tasks, Threads};
use crate::wal::LogIdentity;
use crate::wal::file::FileStorage;
use crate::wal::{CommitRunner, WalStorage, Writer};

const DEADLINE: Duration = Duration::from_millis(400);

/// A log on a disk that may hang.
fn log_on(disk: &MemDisk, faults: &DiskFaults, name: &str, tasks: &Tasks) -> Arc<FileStorage> {
    let manifest = LogIdentity {
        incarnation: Incarnation::new(77),
        cluster: cluster(),
        tree: TreeName::new("t").expect("a name"),
        partitions: PARTITIONS,
        merge: MergeMode::LastWriterWins,
        origins: Default::default(),
    };
    let disk = Arc::new(FaultyDisk::new(Arc::new(disk.clone()), faults.clone()));
    let (dir, limits) = (Path::new("/data").join(name), Limits::default());
    let opened = FileStorage::open(disk, &dir, manifest, limits, tasks.clone(), Lsn::ZERO, &mut |_| {});
    opened.expect("a new log opens").storage
}

async fn put(writer: &Writer, key: String) -> Result<(), crate::error::Error> {
    let put = timeout(Duration::from_secs(20), async { writer.append(&[Mutation::set(key, "v")]).await });
    put.await.expect("every write is answered").map(drop)
}

async fn works_again(writer: &Writer) {
    let healed = async {
        while put(writer, "again".to_owned()).await.is_err() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(30), healed).await.expect("writes work once the disk answers");
}

/// Heals the disk when it is dropped. A runtime waits for its blocked threads, so a failed test would otherwise hang.
struct HealOnDrop(DiskFaults);

impl Drop for HealOnDrop {
    fn drop(&mut self) {
        self.0.heal();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f26_a_disk_that_hangs_fails_writes_at_the_deadline_in_every_tree_and_they_work_again_when_it_answers()
 {
    let (memory, faults, tasks) = (MemDisk::new(), DiskFaults::from_seed(1), Tasks::new(Threads::Spawn));
    let (runner, metrics) = (CommitRunner::new(tasks.clone()), Metrics::default());
    // The deadline is short only while the disk hangs, so that no write to the sound disk misses it on a busy machine.
    let (limits, patient) = (Limits::default(), Limits::default());
    let impatient = Limits { commit_deadline: DEADLINE, ..Limits::default() };
    let (mut writers, mut logs) = (Vec::new(), Vec::new());
    for name in ["a", "b", "c", "d"] {
        let log = log_on(&memory, &faults, name, &tasks);
        let (writer, ..) = writer_over(log.clone(), limits.clone(), runner.clone(), &tasks, &metrics).await;
        for round in 0..2 {
            put(&writer, format!("before {round}")).await.expect("a sound disk");
        }
        writers.push(writer);
        logs.push(log);
    }
    limits.reload(&patient, &impatient);
    let healing = HealOnDrop(faults.clone());
    faults.hang();
    let before = faults.count(DiskOperation::Write);
    // A caller that blocked its thread could stop the runtime's timers, so this thread waits without them.
    let (sender, results) = std::sync::mpsc::sync_channel(3 * writers.len());
    for wave in 0..3 {
        for writer in &writers {
            let (writer, sender) = (writer.clone(), sender.clone());
            tasks.spawn("put", async move {
                tokio::time::sleep(DEADLINE / 20 * wave).await;
                drop(sender.send(put(&writer, format!("hangs {wave}")).await));
            });
        }
    }
    for answered in 0..3 * writers.len() {
        let result = results.recv_timeout(Duration::from_secs(30));
        result
            .unwrap_or_else(|_| panic!("only {answered} callers were answered"))
            .expect_err("the disk hangs");
    }
    for (writer, log) in writers.iter().zip(&logs) {
        let latched = writer.append(&[Mutation::set("latched", "v")]).now_or_never();
        latched.expect("it does not wait for the disk").expect_err("the log has failed");
        assert_eq!(log.bounds().records, 2, "the status of a log does not wait for the disk");
    }
    tokio::time::sleep(DEADLINE * 8).await;
    let calls = faults.count(DiskOperation::Write) - before;
    assert!(calls <= 2 * writers.len() as u64, "{calls} threads hang in the disk: two for each tree at most");
    limits.reload(&impatient, &patient);
    drop(healing);
    for (writer, log) in writers.iter().zip(&logs) {
        works_again(writer).await;
        let groups = log.read(Lsn::ZERO, 1 << 20).await.expect("readable");
        let first = groups.first().map(|group| group.first_lsn());
        assert_eq!((first, log.bounds().records), (Some(Lsn::ZERO), 3), "two before, and one after");
    }
    tasks.abort_and_join().await;
}

#[test]
fn more_hanging_logs_than_the_runtime_has_threads_fail_their_writes_and_leave_threads_for_reads() {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime =
        runtime.worker_threads(2).max_blocking_threads(140).enable_time().build().expect("a runtime");
    runtime.block_on(async {
        let (memory, faults, tasks) = (MemDisk::new(), DiskFaults::from_seed(1), Tasks::new(Threads::Spawn));
        let (runner, metrics) = (CommitRunner::new(tasks.clone()), Metrics::default());
        let (limits, mut writers) = (Limits { commit_deadline: DEADLINE, ..Limits::default() }, Vec::new());
        for number in 0..150 {
            let log = log_on(&memory, &faults, &number.to_string(), &tasks);
            writers.push(writer_over(log, limits.clone(), runner.clone(), &tasks, &metrics).await.0);
        }
        let healing = HealOnDrop(faults.clone());
        faults.hang();
        let puts = writers.iter().map(|writer| put(writer, "hangs".to_owned()));
        assert!(futures::future::join_all(puts).await.iter().all(Result::is_err));
        let read = timeout(Duration::from_secs(20), tasks.blocking(|| ())).await;
        read.expect("a thread is left").expect("it ran");
        drop(healing);
        tasks.abort_and_join().await;
    });
}
