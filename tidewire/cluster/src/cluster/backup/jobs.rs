//! [`BackupJobs`]: decides which backup answers a request. Does no I/O.
//!
//! A backup must contain every write that was acknowledged before it was requested, so a new request never receives the
//! result of a backup that has already started. The exception is a caller that received `"done": false` and repeats its
//! request. Requests do not identify their callers, so each such response entitles one later request to resume.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::latest::Latest;
use tokio::time::Instant;

use super::history::BackupHistory;
use crate::admin::maintenance::BackupProgress;

/// How long the result of a finished backup is kept for a caller that is expected to repeat its request.
const KEPT: Duration = Duration::from_secs(60);

/// One backup, which is queued, running or finished.
pub(super) struct BackupJob {
    has_started: AtomicBool,
    /// The end time and the result.
    outcome: Latest<Option<(Instant, Result<BackupProgress, Error>)>>,
}

/// The relation between a request and the job that answers it.
pub(super) enum Assignment {
    /// The caller must run the job, after this earlier one of the same name.
    Run(Option<Arc<BackupJob>>),
    /// The job was queued by another request and has not started.
    Share,
    /// The request is treated as a repetition. The job may have started before it.
    Resume,
}

/// The newest backup of a name.
struct NewestJob {
    job: Arc<BackupJob>,
    /// The number of callers that were asked to repeat their request and have not done so yet.
    expected_repeats: usize,
}

/// The backups that are in progress or have just ended.
#[derive(Default)]
pub(in crate::cluster) struct BackupJobs {
    by_name: Mutex<BTreeMap<String, NewestJob>>,
    /// Held while the mark of this site's backups is read or created.
    pub(super) marking: tokio::sync::Mutex<()>,
    pub(super) history: BackupHistory,
}

impl BackupJobs {
    /// Returns the job that answers a request.
    pub(super) fn assign(&self, name: &str) -> (Arc<BackupJob>, Assignment) {
        let mut jobs = self.by_name.lock();
        jobs.retain(|_, newest| {
            newest
                .job
                .outcome
                .get()
                .is_none_or(|(ended, _)| newest.expected_repeats > 0 && ended.elapsed() < KEPT)
        });
        if let Some(newest) = jobs.get_mut(name) {
            if newest.expected_repeats > 0 {
                newest.expected_repeats -= 1;
                return (newest.job.clone(), Assignment::Resume);
            }
            if !newest.job.has_started.load(Ordering::SeqCst) {
                return (newest.job.clone(), Assignment::Share);
            }
        }
        let job = Arc::new(BackupJob { has_started: AtomicBool::new(false), outcome: Latest::new(None) });
        let earlier = jobs.insert(name.to_owned(), NewestJob { job: job.clone(), expected_repeats: 0 });
        (job, Assignment::Run(earlier.map(|earlier| earlier.job)))
    }

    /// Records that a caller was asked to repeat its request.
    pub(super) fn expect_repeat(&self, name: &str) {
        if let Some(newest) = self.by_name.lock().get_mut(name) {
            newest.expected_repeats += 1;
        }
    }
}

impl BackupJob {
    /// Waits until `earlier` has finished, and then runs `backup`.
    pub(super) async fn run(
        &self,
        earlier: Option<Arc<Self>>,
        backup: impl Future<Output = Result<BackupProgress, Error>>,
    ) {
        if let Some(earlier) = earlier {
            let _reported_to_its_callers = earlier.result().await;
        }
        self.has_started.store(true, Ordering::SeqCst);
        let result = backup.await;
        self.outcome.set(Some((Instant::now(), result)));
    }

    /// Waits for the result.
    pub(super) async fn result(&self) -> Result<BackupProgress, Error> {
        let mut outcome = self.outcome.follow();
        loop {
            if let Some((_, result)) = outcome.get_and_mark_seen() {
                return result;
            }
            outcome.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::time::sleep;

    use super::*;

    async fn finished(jobs: &BackupJobs) {
        let (job, assignment) = jobs.assign("daily");
        assert!(matches!(assignment, Assignment::Run(None)));
        job.run(None, async { Ok(BackupProgress::default()) }).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_finished_backup_answers_only_an_expected_repeat() {
        let jobs = BackupJobs::default();
        finished(&jobs).await;
        finished(&jobs).await;
        jobs.expect_repeat("daily");
        sleep(Duration::from_secs(30)).await;
        assert!(matches!(jobs.assign("daily").1, Assignment::Resume), "the caller asks how it ended");
        finished(&jobs).await;
        jobs.expect_repeat("daily");
        sleep(Duration::from_secs(61)).await;
        finished(&jobs).await;
    }

    fn backup_of(files: usize) -> BackupProgress {
        BackupProgress { files: Some(files), ..BackupProgress::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn requests_during_a_backup_share_the_next_one() {
        let jobs = BackupJobs::default();
        let (first, _) = jobs.assign("daily");
        let mut running =
            std::pin::pin!(first.run(None, sleep(Duration::from_secs(5)).map(|()| Ok(backup_of(1)))));
        assert!(running.as_mut().now_or_never().is_none());
        let (second, Assignment::Run(earlier)) = jobs.assign("daily") else {
            panic!("it needs its own backup")
        };
        let mut queued = std::pin::pin!(second.run(earlier, async { Ok(backup_of(2)) }));
        assert!(queued.as_mut().now_or_never().is_none(), "one at a time");
        let (third, Assignment::Share) = jobs.assign("daily") else { panic!("one queued backup is enough") };
        tokio::join!(running, queued);
        assert_eq!(third.result().await.expect("a result").files, Some(2));
    }
}
