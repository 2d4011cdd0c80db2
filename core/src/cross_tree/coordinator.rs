//! [`Coordinator`]: the handle through which a site submits batches across trees, pauses them and stops them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedMutexGuard, Semaphore, oneshot};
use tokio::time::{Instant, timeout};

use super::intent_file::IntentFile;
use super::metrics::CoordinatorMetrics;
use super::queue::{CycleDeadline, Outcome, Queue, Request, Work, blocked_by, in_doubt};
use super::recovery::{Recovery, versions_by_tree};
use super::worker;
use crate::clock::HybridClock;
use crate::disk::Disk;
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::limits::Limits;
use crate::metrics::Metrics;
use crate::tasks::Tasks;
use crate::wal::Mirror;

/// The memory that a waiting batch occupies in addition to its keys and values.
const OVERHEAD_BYTES: usize = 512;
/// How often a caller that waits checks whether the cycle is stuck, as a fraction of the commit deadline.
const CHECKS_PER_DEADLINE: u32 = 8;

/// The settings and components of a [`Coordinator`].
pub struct CoordinatorConfig {
    /// The data directory of the site.
    pub dir: PathBuf,
    /// The disk that holds the data directory.
    pub disk: Arc<dyn Disk>,
    /// The clock that all trees of the site share.
    pub clock: Arc<HybridClock>,
    /// The limits of the site's trees.
    pub limits: Limits,
    /// The task set in which the coordinator runs.
    pub tasks: Tasks,
    /// The registry for its metrics.
    pub metrics: Metrics,
}

/// What a [`Coordinator`] is doing.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CoordinatorStatus {
    /// The number of batches that wait for their turn.
    pub waiting: usize,
    /// The trees of the batches that are being committed.
    pub closed_trees: Vec<TreeName>,
    /// For how long and why those batches cannot be completed. Their trees reject writes meanwhile. Also set, without
    /// closed trees, while the logs of earlier batches cannot be synced, or a pause has outlasted the commit deadline.
    pub stuck: Option<(Duration, Error)>,
}

pub(super) struct CoordinatorShared {
    pub(super) clock: Arc<HybridClock>,
    pub(super) limits: Limits,
    pub(super) tasks: Tasks,
    pub(super) metrics: CoordinatorMetrics,
    pub(super) file: Arc<IntentFile>,
    pub(super) recovery: tokio::sync::Mutex<Recovery>,
    /// The trees whose intents have not been checked since the start.
    pub(super) unrecovered: Mutex<Vec<TreeName>>,
    pub(super) queue: Mutex<Queue>,
    pub(super) arrived: Notify,
    /// Held during a cycle, and during a pause.
    pub(super) turn: Arc<tokio::sync::Mutex<()>>,
    /// One permit for each byte of the batches that may wait.
    room: Arc<Semaphore>,
    room_bytes: u32,
}

impl CoordinatorShared {
    /// Call this before locking the queue, because it takes a lock of the mirror.
    fn cycle_deadline(&self) -> CycleDeadline {
        let deadline = self.limits.commit_deadline();
        let cause = if self.file.is_mirrored() {
            "the store or the disk does not respond"
        } else {
            "the disk does not respond"
        };
        CycleDeadline { deadline, cause: (!self.file.is_mirror_progressing(deadline)).then_some(cause) }
    }
}

/// Commits batches across the trees of one site. Cheap to clone.
///
/// Open the coordinator first, then each tree through [`open_tree`](Self::open_tree), and then call
/// [`finish_recovery`](Self::finish_recovery). `Cluster` in the `tidewire` crate does all this for applications.
#[derive(Clone)]
pub struct Coordinator(pub(super) Arc<CoordinatorShared>);

impl std::fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Coordinator").field("file", &self.0.file.path()).finish_non_exhaustive()
    }
}

/// A guard during whose life no batch across trees is in progress.
#[derive(Debug)]
pub struct Paused {
    coordinator: Coordinator,
    _turn: OwnedMutexGuard<()>,
}

impl Drop for Paused {
    fn drop(&mut self) {
        self.coordinator.0.queue.lock().paused = None;
    }
}

impl Paused {
    /// Removes the stored intents, which are all complete. Call this before a tree is deleted, and keep the guard until
    /// the tree takes no more writes.
    ///
    /// # Errors
    /// Returns `Unavailable` if the file cannot be removed.
    pub async fn clear_intents(&mut self) -> Result<(), Error> {
        let shared = &self.coordinator.0;
        // After a failed start, the next one still needs them.
        if !shared.unrecovered.lock().is_empty() {
            return Ok(());
        }
        shared.file.clear(&shared.tasks).await
    }
}

impl Coordinator {
    /// Reads the intents that the previous process has left, redoes their writes in the logs, and starts the coordinator's
    /// task. No tree of the site may be open.
    ///
    /// # Errors
    /// Returns `Unavailable` if the disk fails, and `Corrupt` if the intents cannot be decoded.
    pub async fn open(config: CoordinatorConfig) -> Result<Self, Error> {
        Self::open_mirrored(config, None).await
    }

    /// Like [`open`](Self::open), but stores the intents through `mirror` if the site has several nodes. It must belong
    /// to the same store as the logs of the trees.
    ///
    /// # Errors
    /// Fails like [`open`](Self::open).
    pub async fn open_mirrored(
        config: CoordinatorConfig,
        mirror: Option<Arc<dyn Mirror>>,
    ) -> Result<Self, Error> {
        let CoordinatorConfig { dir, disk, clock, limits, tasks, metrics } = config;
        let file = Arc::new(IntentFile::new(disk, &dir, limits.intents_bytes, mirror));
        let loading = file.clone();
        let intents = tasks.blocking(move || loading.load()).await??;
        let room_bytes =
            u32::try_from(limits.pending_bytes.clamp(1, Semaphore::MAX_PERMITS)).unwrap_or(u32::MAX);
        let shared = Arc::new(CoordinatorShared {
            clock,
            limits,
            tasks,
            metrics: CoordinatorMetrics::new(&metrics),
            file,
            unrecovered: Mutex::new(versions_by_tree(&intents).into_iter().map(|(tree, _)| tree).collect()),
            recovery: tokio::sync::Mutex::new(Recovery::new(intents)),
            queue: Mutex::default(),
            arrived: Notify::new(),
            turn: Arc::default(),
            room: Arc::new(Semaphore::new(room_bytes as usize)),
            room_bytes,
        });
        worker::spawn(&shared);
        Ok(Self(shared))
    }

    /// Returns what the coordinator is doing.
    pub fn status(&self) -> CoordinatorStatus {
        let deadline = self.0.cycle_deadline();
        let queue = self.0.queue.lock();
        CoordinatorStatus {
            waiting: queue.waiting.len(),
            closed_trees: queue.cycle.as_ref().map(|cycle| cycle.trees.clone()).unwrap_or_default(),
            stuck: queue.stuck(deadline),
        }
    }

    /// Checks that no other program has removed or replaced the intents. If one has, the logs are synced, so that
    /// nothing is lost. Call this regularly. Blocks.
    pub fn check_file(&self) {
        if self.0.file.notice_loss() {
            let path = self.0.file.path().display();
            tracing::warn!(%path, "the intents of batches across trees were removed or replaced; syncing their logs");
            self.0.arrived.notify_one();
        }
    }

    /// Waits until no batch is in progress, and starts none until the guard is dropped. Other writes continue.
    /// Cancel-safe.
    ///
    /// # Errors
    /// Returns `Unavailable` if a batch cannot be completed.
    pub async fn pause(&self) -> Result<Paused, Error> {
        let unfinished = |cause: Error| {
            Error::new(ErrorKind::Unavailable, "a batch across trees cannot be completed yet")
                .with_source(cause)
        };
        if let Some((_, cause)) = self.status().stuck {
            return Err(unfinished(cause));
        }
        let turn = self.unless_stuck(self.0.turn.clone().lock_owned()).await.map_err(unfinished)?;
        let mut queue = self.0.queue.lock();
        let was_interrupted = queue.cycle.is_some();
        if was_interrupted {
            return Err(unfinished(Error::shutting_down()));
        }
        queue.paused = Some(Instant::now());
        Ok(Paused { coordinator: self.clone(), _turn: turn })
    }

    /// Rejects new batches, finishes those in progress and removes the intents. Call this before the trees are drained.
    /// If it takes longer than `budget` or fails, the next start completes the batches.
    pub async fn stop(&self, budget: Duration) {
        {
            let mut queue = self.0.queue.lock();
            queue.is_stopped = true;
            queue.fail(&Error::shutting_down());
        }
        let cleared = timeout(budget, async { self.pause().await?.clear_intents().await }).await;
        let error = match cleared {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".to_owned(),
        };
        self.0.file.cancel_removal();
        tracing::warn!(
            error,
            "cannot finish the batches across trees at shutdown; the next start completes them"
        );
    }

    /// Waits for `future`, or returns the cause if the cycle in progress is stuck meanwhile.
    async fn unless_stuck<T>(&self, future: impl Future<Output = T>) -> Result<T, Error> {
        let (mut future, deadline) = (std::pin::pin!(future), self.0.limits.commit_deadline());
        loop {
            if let Ok(output) = timeout(deadline / CHECKS_PER_DEADLINE, &mut future).await {
                return Ok(output);
            }
            if let Some((_, cause)) = self.status().stuck {
                return Err(cause);
            }
        }
    }

    /// Queues work that holds about `bytes`, and waits for its outcome.
    pub(super) async fn submit(&self, work: Work, bytes: usize) -> Result<(Work, Outcome), Error> {
        let (shared, is_local) = (&self.0, matches!(work, Work::Local(_)));
        // Work that is larger than the queue waits until it is alone.
        let permits = u32::try_from(bytes + OVERHEAD_BYTES).unwrap_or(u32::MAX).min(shared.room_bytes);
        let room = self.unless_stuck(shared.room.clone().acquire_many_owned(permits)).await;
        let room = room.map_err(blocked_by)?.map_err(|_| Error::shutting_down())?;
        let (reply, answer) = oneshot::channel();
        {
            let deadline = shared.cycle_deadline();
            let mut queue = shared.queue.lock();
            if let Some(refusal) = queue.refusal(deadline) {
                return Err(refusal);
            }
            queue.waiting.push(Request { work, reply, _room: room });
        }
        shared.arrived.notify_one();
        // Received parts must not be sent again while they may still be applied, so their caller keeps waiting.
        let answer = if is_local { self.unless_stuck(answer).await.map_err(in_doubt)? } else { answer.await };
        answer.map_err(|_| in_doubt(Error::shutting_down()))
    }
}
