//! [`Completion`], through which a log provider reports the result of a request.

use super::outcome::StorageOutcome;
use crate::error::{StorageError, StorageErrorKind};

type OnAnswer = Box<dyn FnOnce(Result<(), StorageError>) + Send>;

/// The callback for the result of one [`append`](crate::wal::WalStorage::append) or
/// [`reconcile`](crate::wal::WalStorage::reconcile).
///
/// It is completed once, from any thread. Dropping it without completing it reports a failure. The reported result
/// always agrees with the request's [`StorageOutcome`].
///
/// # Examples
/// ```
/// # use tidewire_core_log::wal::Completion;
/// let (sender, result) = std::sync::mpsc::channel();
/// let done = Completion::new(move |outcome| sender.send(outcome).unwrap());
///
/// // A provider calls `land` once the group is durable, and makes it readable only if that succeeds.
/// assert!(done.land());
/// done.complete(Ok(()));
/// assert!(result.recv().unwrap().is_ok());
/// ```
pub struct Completion {
    answer: Option<OnAnswer>,
    outcome: StorageOutcome,
}

impl std::fmt::Debug for Completion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Completion").field("fate", &self.outcome).finish_non_exhaustive()
    }
}

impl Completion {
    /// Creates a completion that calls `answer` with the result.
    pub fn new(answer: impl FnOnce(Result<(), StorageError>) + Send + 'static) -> Self {
        Self::with_fate(StorageOutcome::default(), answer)
    }

    /// Creates a completion that shares an existing outcome. Use this in a provider that wraps another one and forwards
    /// its results.
    pub fn with_fate(
        outcome: StorageOutcome,
        answer: impl FnOnce(Result<(), StorageError>) + Send + 'static,
    ) -> Self {
        Self { answer: Some(Box::new(answer)), outcome }
    }

    /// Returns the outcome, which a provider can watch to stop early if the caller abandons the request.
    pub fn fate(&self) -> &StorageOutcome {
        &self.outcome
    }

    /// Reports that the group is durable. Call this before any reader can see the group.
    ///
    /// If this returns `true`, the caller receives `Ok` whatever happens next. If it returns `false`, the group was
    /// abandoned and must stay invisible.
    #[must_use]
    pub fn land(&self) -> bool {
        self.outcome.land()
    }

    /// Reports the result of the request.
    pub fn complete(mut self, result: Result<(), StorageError>) {
        self.give(result);
    }

    fn give(&mut self, result: Result<(), StorageError>) {
        let Some(answer) = self.answer.take() else { return };
        let result = match result {
            Ok(()) if self.outcome.land() => Ok(()),
            Ok(()) => {
                let said = "the request completed after it had been abandoned";
                Err(StorageError::new(StorageErrorKind::Deadline, said))
            }
            Err(error) if self.outcome.give_up() => Err(error),
            // A durable group stays durable, whatever fails afterwards.
            Err(error) => {
                tracing::warn!(%error, "a log provider failed after the group was durable");
                Ok(())
            }
        };
        answer(result);
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        let said = "the log provider dropped a write without reporting its result";
        self.give(Err(StorageError::new(StorageErrorKind::Io, said)));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    type Told = Arc<Mutex<Vec<bool>>>;

    fn completion() -> (Completion, Told) {
        let told = Told::default();
        let tell = told.clone();
        (Completion::new(move |answer| tell.lock().push(answer.is_ok())), told)
    }

    #[test]
    fn f25_an_answer_never_contradicts_what_became_of_the_group() {
        let (late, told) = completion();
        assert!(late.fate().give_up());
        late.complete(Ok(()));
        assert_eq!(*told.lock(), [false], "it was given up on before");
        let (landed, told) = completion();
        assert!(landed.land());
        landed.complete(Err(StorageError::new(StorageErrorKind::Io, "afterwards")));
        assert_eq!(*told.lock(), [true], "it was durable before");
        let (failed, told) = completion();
        let outcome = failed.fate().clone();
        failed.complete(Err(StorageError::new(StorageErrorKind::Io, "failed")));
        assert!(!outcome.land(), "a late landing finds the door closed");
        assert_eq!(*told.lock(), [false]);
    }

    #[test]
    fn a_completion_that_is_dropped_says_that_it_failed_once() {
        let (dropped, told) = completion();
        drop(dropped);
        let (panicked, of_panic) = completion();
        assert!(panicked.land());
        drop(panicked);
        assert_eq!((&told.lock()[..], &of_panic.lock()[..]), (&[false][..], &[true][..]));
    }
}
