//! [`Delivery`]: compares the blocks of one run with the reports of the sink, and decides when the run must end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::latest::Latest;
use tidewire_core::ownership::OwnerRank;
use tidewire_core::random::Random;
use tidewire_core::record::Mutation;
use tidewire_core::reports::DeliveryReport;
use tidewire_core::sink::{BlockProgress, EventBlock, SinkHost};
use tidewire_core::tree::SourceKeys;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::window::CopyWindow;
use crate::run::BatchQueue;
use crate::runner::SourceShared;

/// The time after which a pending block counts as lost, unless the sink has made progress in between.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
/// The time after the last delivery at which the last block is deleted from the tree.
const CLEAR_AFTER: Duration = Duration::from_secs(5);

struct PendingBlock {
    bytes: u64,
    /// The size of all undelivered blocks just after this one was written.
    queued: u64,
    written_at: Instant,
}

/// A run that the sink has begun to follow.
struct FollowedRun {
    delivered: BlockProgress,
    /// The undelivered blocks, in order, and their size.
    pending: VecDeque<PendingBlock>,
    pending_bytes: u64,
    window: CopyWindow,
    /// The time of the last delivery, or of the first write after a pause. `None` once the last block is deleted.
    since: Option<Instant>,
    heartbeat: u64,
}

/// The delivery of one run's blocks. It does nothing for a source that writes batches.
pub(crate) struct Delivery {
    pub(super) shared: Arc<SourceShared>,
    pub(super) key: Bytes,
    run: Mutex<Option<FollowedRun>>,
    written: Notify,
    advanced: Latest<()>,
}

impl Delivery {
    pub(crate) fn new(shared: Arc<SourceShared>) -> Self {
        let key = SourceKeys::new(&shared.name).block(shared.host.here());
        Self { shared, key, run: Mutex::default(), written: Notify::new(), advanced: Latest::new(()) }
    }

    /// Returns the reports about the source's sinks. The last one is that of the highest owner.
    pub(super) fn reports(&self) -> Vec<DeliveryReport> {
        let SourceShared { host, name, .. } = &*self.shared;
        let (mut reports, writers) = (host.tree().reports().deliveries(name), host.tree().other_writers());
        // A site that may only read the tree must not make the other system discard changes.
        reports.retain(|report| report.site == *host.here() || writers.contains(&report.site.tag()));
        reports.sort_by(|a, b| OwnerRank::new(a.epoch, &a.site).cmp(&OwnerRank::new(b.epoch, &b.site)));
        reports
    }

    /// Returns the progress of the sink's highest owner, and the text that the status shows while the source waits.
    ///
    /// Numbers are never compared, because they start again when a destination loses its progress.
    fn sink_progress(&self) -> (Option<BlockProgress>, String) {
        let reports = self.reports();
        let Some(newest) = reports.last() else {
            let reason = "waiting for its sink to start; it needs mode = \"changes\" and must run here or on a \
                          peer that writes to this site; see `tidewire sinks list`";
            return (None, reason.to_owned());
        };
        let (sink, site) = (&newest.sink, &newest.site);
        if let Some(other) = reports.iter().find(|report| report.sink != *sink) {
            let reason = format!(
                "it can have only one sink, but has {sink} on {site} and {} on {}; remove one of them, or retire its \
                 site if that is lost",
                other.sink, other.site
            );
            return (None, reason);
        }
        let reason =
            format!("waiting for its sink {sink} on {site} to deliver; see `tidewire sinks list` there");
        (newest.progress.parse().ok(), reason)
    }

    /// Writes first blocks until the sink has delivered one, and returns the position that it has committed.
    pub(super) async fn begin(&self, queue: &BatchQueue) -> Bytes {
        let SourceShared { host, status, .. } = &*self.shared;
        status.lock().writes_blocks = true;
        *self.run.lock() = None;
        let (mut run, mut offered) = (0, None);
        let (mut patience, mut repeat_at) = (PATIENCE, Instant::now());
        let delivered = loop {
            let reports = host.tree().reports().follow_reports();
            let (progress, reason) = self.sink_progress();
            status.lock().sink_wait.extend(reason);
            let Some(progress) = progress else {
                let _elapsed = timeout_at(Instant::now() + PATIENCE, reports.changed()).await;
                continue;
            };
            if offered.is_some() && progress.source_run == run {
                break progress;
            }
            let is_new = offered.as_ref() != Some(&progress);
            if is_new || Instant::now() >= repeat_at {
                // A sink that was down reports again when it returns, so the log need not grow in the meantime.
                (run, patience) =
                    if is_new { (self.new_run_id(queue).await, PATIENCE) } else { (run, patience * 2) };
                let (number, position) = (progress.number.wrapping_add(1), progress.position.clone());
                let block = EventBlock { run, number, is_first: true, position, events: Bytes::new() };
                queue.push([], vec![Mutation::set(self.key.clone(), block.encode())], None, false);
                (offered, repeat_at) = (Some(progress), Instant::now() + patience);
            }
            let _elapsed = timeout_at(repeat_at, reports.changed()).await;
        };
        status.lock().note_followed();
        let position = delivered.position.clone();
        queue.push_delivered(&position);
        let (since, pending, window) = (Some(Instant::now()), VecDeque::new(), CopyWindow::default());
        *self.run.lock() =
            Some(FollowedRun { delivered, pending, pending_bytes: 0, window, since, heartbeat: 0 });
        self.written.notify_one();
        position
    }

    /// Returns an ID that no other run has. It follows from the version of this site's record, which each block rewrites.
    async fn new_run_id(&self, queue: &BatchQueue) -> u64 {
        queue.flush().await;
        let (tree, here) = (queue.tree(), self.shared.host.here());
        let written =
            tree.local_value(queue.keys.record(here)).map(|stored| stored.version.hlc).unwrap_or_default();
        Random::from_seed(here.tag().get() ^ written.max(tree.reports().run()).get()).id()
    }

    /// Queues the next block of the run.
    pub(super) fn push(&self, queue: &BatchQueue, events: Bytes, position: Bytes) {
        let mut run = self.run.lock();
        let run = run.as_mut().expect("a writer exists only once its run is followed");
        let number = run.delivered.number.wrapping_add(run.pending.len() as u64 + 1);
        let block =
            EventBlock { run: run.delivered.source_run, number, is_first: false, position, events }.encode();
        if run.pending.is_empty() {
            run.since = Some(Instant::now());
            self.written.notify_one();
        }
        let bytes = block.len() as u64;
        run.pending_bytes += bytes;
        run.pending.push_back(PendingBlock { bytes, queued: run.pending_bytes, written_at: Instant::now() });
        queue.push([], vec![Mutation::set(self.key.clone(), block)], None, false);
    }

    /// Returns the size of the blocks that the sink delivers in about a second.
    pub(super) fn window(&self) -> u64 {
        self.run.lock().as_ref().map_or(0, |run| run.window.bytes)
    }

    /// Waits until the undelivered blocks have at most `bytes`.
    pub(super) async fn wait_for_backlog(&self, bytes: u64) {
        let mut advanced = self.advanced.follow();
        while self.run.lock().as_ref().is_some_and(|run| run.pending_bytes > bytes) {
            advanced.changed().await;
            advanced.mark_seen();
        }
    }

    /// Stores the positions that the sink delivers. Returns when the run must end.
    pub(crate) async fn follow(&self, queue: &BatchQueue) {
        self.written.notified().await;
        loop {
            let reports = queue.tree().reports().follow_reports();
            let deadline = match self.review(queue) {
                Ok(deadline) => deadline,
                Err(reason) => {
                    let (tree, source) = (&queue.tree().identity().tree, &self.shared.name);
                    return tracing::debug!(%tree, source, reason, "starting a new run of the source");
                }
            };
            tokio::select! { biased;
                () = reports.changed() => {}
                () = self.written.notified() => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {}
            }
        }
    }

    /// Applies the sink's report. Returns the time of the next review, or the reason why the run must end.
    fn review(&self, queue: &BatchQueue) -> Result<Option<Instant>, &'static str> {
        let SourceShared { host, name, status, .. } = &*self.shared;
        let (progress, reason) = self.sink_progress();
        let heartbeat = self.reports().last().map_or(0, |report| report.heartbeat);
        let mut run = self.run.lock();
        let Some(run) = run.as_mut() else { return Ok(None) };
        let runs = |progress: &BlockProgress| (progress.sink_run, progress.source_run);
        let progress = progress.filter(|progress| runs(progress) == runs(&run.delivered));
        let progress = progress.ok_or("the sink has restarted, or follows another run")?;
        if progress.number > run.delivered.number {
            let count = usize::try_from(progress.number - run.delivered.number).unwrap_or(usize::MAX);
            for block in run.pending.drain(..count.min(run.pending.len())) {
                run.pending_bytes -= block.bytes;
                run.window.note_delivery(block.queued, block.written_at.elapsed());
            }
            queue.push_delivered(&progress.position);
            (run.delivered, run.since) = (progress, Some(Instant::now()));
            status.lock().sink_wait.end();
            self.advanced.set(());
        }
        if heartbeat > run.heartbeat {
            (run.heartbeat, run.since) = (heartbeat, Some(Instant::now()));
            status.lock().sink_wait.end();
        }
        if run.pending.is_empty() {
            if run.since.take_if(|since| since.elapsed() >= CLEAR_AFTER).is_some() {
                queue.push([], host.block_deletes(name), None, false);
            }
            return Ok(run.since.map(|since| since + CLEAR_AFTER));
        }
        status.lock().sink_wait.extend(reason);
        if run.since.is_some_and(|since| since.elapsed() >= PATIENCE) {
            return Err("the sink has delivered no pending block");
        }
        Ok(run.since.map(|since| since + PATIENCE))
    }
}
