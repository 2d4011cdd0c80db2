//! Makes the allocator return the memory of a stopped cluster, or of deleted keys, to the operating system.
//!
//! mimalloc returns freed memory only when the thread that allocated it tidies its heap, as it does when it is busy.
//! The threads of a standby hardly allocate, so the memory would stay resident, and would count against
//! `limits.max_memory_bytes` after the next takeover. A site that rejects values because its memory is full hardly
//! allocates either, so it would stay full after its keys were deleted.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::memory::used_bytes;
use tidewire_core::heap::tidy_heap;
use tidewire_core::tasks::Tasks;
use tidewire_core::wal::EventLoop;
use tokio::runtime::Handle;
use tokio::time::sleep;

/// Freed pages are purged after a delay, and the last requests may hold a tree for a moment, so there are several passes.
const PASSES: usize = 4;
const PASS_INTERVAL: Duration = Duration::from_millis(500);
/// The number of blocking threads that a pass visits. Idle threads get work in turn, so the next pass visits others.
const BLOCKING_THREADS: usize = 8;
/// The number of passes that follow the end of a cluster.
const PASSES_AFTER_CLUSTER: usize = 64;
/// How long a thread waits for the others of its pass.
const MAX_WAIT: Duration = Duration::from_millis(20);
/// How often the memory usage is compared with its limit.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The smallest memory limit that leaves room for huge pages, which speed up large trees.
const HUGE_PAGES_MIN_LIMIT: u64 = 1 << 30;

/// Turns transparent huge pages off for the rest of the process if its memory `limit` is small.
///
/// A huge page is resident as a whole, so each thread costs megabytes that it does not use. The kernel also keeps merging
/// small pages into huge ones, which makes memory resident again that the allocator has returned. Both count against the
/// limit, and no delete frees them: an empty site would refuse writes.
pub(super) fn avoid_huge_pages(limit: u64) {
    if (1..HUGE_PAGES_MIN_LIMIT).contains(&limit) {
        #[cfg(target_os = "linux")]
        if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
            tracing::debug!(%error, "cannot turn huge pages off");
        }
    }
}

/// Tidies the heaps whenever the process is at its memory limit, until the cluster stops. Above half of the limit, it also
/// does so when the trees have shrunk by a tenth of it, because other threads cannot reuse that memory.
pub(super) fn tidy_while_full(cluster: &Cluster, redis_thread: Option<EventLoop>) {
    let site = cluster.clone();
    cluster.tasks().spawn_until_stopped("release memory", async move {
        // The tombstones of a replay may be gone before the first check.
        let mut peak = stored_bytes(&site);
        loop {
            sleep(CHECK_INTERVAL).await;
            let limit = site.memory_limit();
            if limit == 0 {
                continue;
            }
            // A reload may have lowered the limit.
            avoid_huge_pages(limit);
            let Some(used) = used_bytes().filter(|used| *used > limit / 2) else { continue };
            let stored = stored_bytes(&site);
            peak = peak.max(stored);
            if used >= limit || peak - stored > limit / 10 {
                peak = stored;
                tidy_all_heaps(site.tasks(), redis_thread.as_ref(), PASSES).await;
            }
        }
    });
}

fn stored_bytes(cluster: &Cluster) -> u64 {
    cluster.trees().iter().map(|tree| tree.size().state_bytes).sum()
}

/// Returns the memory of a cluster that has been dropped.
///
/// Its values may come from any blocking thread. A standby's requests to the store keep several of those alive without
/// tidying their heaps, and a few passes can miss one, because the pool is large or the thread is busy.
pub(super) async fn tidy_after_cluster(tasks: Tasks, redis_thread: Option<EventLoop>) {
    tidy_all_heaps(&tasks, redis_thread.as_ref(), PASSES_AFTER_CLUSTER).await;
}

/// Tidies the heaps of the runtime's threads and of the Redis port's thread.
async fn tidy_all_heaps(tasks: &Tasks, redis_thread: Option<&EventLoop>, passes: usize) {
    for _ in 0..passes {
        start_pass(tasks, redis_thread);
        sleep(PASS_INTERVAL).await;
    }
}

fn start_pass(tasks: &Tasks, redis_thread: Option<&EventLoop>) {
    let workers = Handle::current().metrics().num_workers();
    let pass = Arc::new(Pass { missing: Mutex::new(workers + BLOCKING_THREADS), complete: Condvar::new() });
    for _ in 0..workers {
        let pass = pass.clone();
        tasks.spawn("tidy heap", async move { pass.visit() });
    }
    for _ in 0..BLOCKING_THREADS {
        let pass = pass.clone();
        drop(tasks.begin_blocking(move || pass.visit()));
    }
    if let Some(thread) = redis_thread {
        thread.spawn(tasks, "tidy heap", async { tidy_heap() });
    }
}

/// Keeps each thread occupied until all have had their turn, so that no thread takes two.
struct Pass {
    missing: Mutex<usize>,
    complete: Condvar,
}

impl Pass {
    fn visit(&self) {
        tidy_heap();
        let mut missing = self.missing.lock();
        *missing -= 1;
        if *missing == 0 {
            self.complete.notify_all();
        } else {
            self.complete.wait_for(&mut missing, MAX_WAIT);
        }
    }
}
