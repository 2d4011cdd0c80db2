//! Hides the merge of a seed from fallible reads and from writes that depend on the stored data.
//!
//! A seed is merged into memory a chunk at a time, so that plain writes can continue. In between, the state has the seed's
//! rows up to some key and the old rows after it, which may be half of a batch. A caller that holds the state's lock
//! checks that no merge is in progress. Any other reader repeats its read if a merge has overlapped it.

use std::future::Future;
use std::sync::Arc;

use super::SeedStatus;
use crate::error::{Error, ErrorKind};
use crate::id::Hlc;
use crate::tree::Tree;
use crate::tree::gate::Access;
use crate::tree::merged::Transaction;
use crate::wal::{Conditional, Decide};

/// The source of the error of a call that met a merge.
#[derive(Debug, thiserror::Error)]
#[error("a snapshot from another site is being merged into it; retry in a moment")]
struct MergeInProgress;

fn merge_in_progress() -> Error {
    Error::new(ErrorKind::Unavailable, "the tree cannot be read").with_source(MergeInProgress)
}

impl SeedStatus {
    /// Checks that the state is not partly merged with a seed. The result holds for as long as the state stays locked.
    pub(in crate::tree::merged) fn check_not_merging(&self) -> Result<(), Error> {
        self.between_merges().map(drop).ok_or_else(merge_in_progress)
    }
}

impl Tree {
    /// Reads through a consistent view. Writes wait meanwhile, so `read` must be short and must not use the tree.
    ///
    /// The view judges expiry by the same clock as transactions do. The call waits like [`fetch`](Self::fetch).
    ///
    /// # Errors
    /// Returns `Unavailable` if the tree is incomplete, if the merge of a seed takes too long, or if another node may have taken this site over.
    pub async fn fetch_view<T>(&self, mut read: impl FnMut(&mut Transaction<'_>) -> T) -> Result<T, Error> {
        loop {
            self.admit(Access::Read).await?;
            self.await_merge().await?;
            if let Ok(answer) = self.try_view(&mut read) {
                return self.checked_read(Ok(answer)).await;
            }
        }
    }

    /// Like [`local_view`](Self::local_view), unless the gate is closed or a seed is being merged.
    ///
    /// # Errors
    /// Returns `Unavailable` in those cases, without calling `read`.
    #[doc(hidden)]
    pub fn try_view<T>(&self, read: impl FnOnce(&mut Transaction<'_>) -> T) -> Result<T, Error> {
        self.try_admit(Access::Read)?;
        self.local_view(|view| self.0.merging.seeds.check_not_merging().map(|()| read(view)))
    }

    /// Waits until no seed is being merged, and returns a number that changes when the next merge begins.
    ///
    /// # Errors
    /// Returns `Unavailable` if the merge lasts longer than a write may take, or the site stops, and `NotFound` if the
    /// tree was deleted.
    #[doc(hidden)]
    pub async fn await_merge(&self) -> Result<u64, Error> {
        self.check_not_deleted()?;
        match self.0.merging.seeds.between_merges() {
            Some(merges) => Ok(merges),
            None => Box::pin(self.await_end_of_merge()).await,
        }
    }

    /// Waits for the seeds that hold up this tree's writers. A batch across trees does so before it closes any log.
    pub(crate) async fn await_seeds(&self) -> Result<(), Error> {
        self.0.writer.unpaused().await;
        self.await_merge().await.map(drop)
    }

    async fn await_end_of_merge(&self) -> Result<u64, Error> {
        let (seeds, stop) = (&self.0.merging.seeds, self.0.tasks.stop_token());
        let deadline = tokio::time::Instant::now() + self.0.limits.commit_deadline;
        loop {
            let ended = seeds.merge_ended.follow();
            if let Some(merges) = seeds.between_merges() {
                return Ok(merges);
            }
            tokio::select! { biased;
                () = ended.changed() => {}
                () = stop.cancelled() => return Err(Error::shutting_down()),
                () = tokio::time::sleep_until(deadline) => return Err(merge_in_progress().caused_by_timeout()),
            }
        }
    }

    /// Runs a read, whether or not the gate is open. Repeats it if it has overlapped a merge, and then checks the lease.
    pub(in crate::tree) async fn read_between_merges<T, F>(&self, read: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        loop {
            let before = self.await_merge().await?;
            let result = read().await;
            if self.0.merging.seeds.between_merges() == Some(before) {
                return self.checked_read(result).await;
            }
        }
    }

    /// Appends a conditional write, which is decided before or after a merge but never during one.
    pub(in crate::tree) async fn append_between_merges(&self, write: &Conditional) -> Result<Hlc, Error> {
        let (seeds, decide) = (self.0.merging.seeds.clone(), write.decide.clone());
        let decide: Arc<Decide> = Arc::new(move |look| seeds.check_not_merging().and_then(|()| decide(look)));
        let guarded = Conditional { decide, ..write.clone() };
        let met_merge = |error: &Error| {
            std::error::Error::source(error).is_some_and(<dyn std::error::Error>::is::<MergeInProgress>)
        };
        loop {
            self.await_merge().await?;
            let written = self.0.writer.append_if(&guarded).await;
            if !written.as_ref().is_err_and(met_merge) {
                return written;
            }
        }
    }
}
