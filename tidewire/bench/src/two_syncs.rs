//! Measures the best replication latency that this disk allows. The bytes of live writes are synced to one file and
//! then to another, as at the two ends of a link, with no other work.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::local::Latencies;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::time::{Instant, sleep_until};

use super::live::Live;
use super::replicate::VALUE_BYTES;
use super::wal::{Bare, written_over};

/// The interval between two groups of writes.
const EVERY: Duration = Duration::from_millis(2);

/// Two bare loops.
pub(super) struct TwoSyncs {
    tasks: Tasks,
    ends: [Bare; 2],
}

/// How long the groups of one run took.
#[derive(Clone, Default)]
struct Timed {
    both: Arc<Mutex<Latencies>>,
    second: Arc<Mutex<Latencies>>,
}

impl TwoSyncs {
    pub(super) fn start(dir: &Path) -> io::Result<Self> {
        let tasks = Tasks::new(Threads::Spawn);
        let [first, second] = [written_over(&dir.join("first"))?, written_over(&dir.join("second"))?];
        let ends = [Bare::start(&tasks, first), Bare::start(&tasks, second)];
        Ok(Self { tasks, ends })
    }

    /// Measures the time until a group is synced to both files, and the time of the second sync alone. The latter
    /// corresponds to the delay from acknowledgement to visibility on the other site. Groups start at fixed times,
    /// regardless of the disk's speed.
    pub(super) async fn run(&self, entries_per_second: f64, lasting: Duration) -> [Live; 2] {
        let (timed, groups) = (Timed::default(), Tasks::new(Threads::Spawn));
        let entries = (entries_per_second * EVERY.as_secs_f64()).max(1.0) as usize;
        let count = lasting.div_duration_f64(EVERY) as u32;
        let began = Instant::now();
        for at in 0..count {
            sleep_until(began + EVERY * at).await;
            let (ends, timed) = (self.ends.clone(), timed.clone());
            groups.spawn("two syncs", async move {
                if let Err(error) = timed.sync(&ends, entries).await {
                    tracing::warn!(%error, "cannot write to the disk");
                }
            });
        }
        groups.join().await;
        let (entries, took) = (u64::from(count) * entries as u64, began.elapsed());
        [timed.both, timed.second].map(|latencies| {
            let visible = std::mem::take(&mut *latencies.lock());
            let held = visible.len() == count as usize;
            Live { entries, entries_per_second: entries as f64 / took.as_secs_f64(), visible, held }
        })
    }

    pub(super) async fn end(self) {
        drop(self.ends);
        self.tasks.join().await;
    }
}

impl Timed {
    async fn sync(&self, [first, second]: &[Bare; 2], entries: usize) -> io::Result<()> {
        let (due, value) = (Instant::now(), [b'v'; VALUE_BYTES]);
        first.append(&value, entries).await?;
        let answered = Instant::now();
        second.append(&value, entries).await?;
        self.both.lock().record(due.elapsed());
        self.second.lock().record(answered.elapsed());
        Ok(())
    }
}
