//! [`Completion`]: the one answer that a log provider must give to each request.

use super::outcome::StorageOutcome;
use crate::error::{StorageError, StorageErrorKind};

type OnAnswer = Box<dyn FnOnce(Result<(), StorageError>) + Send>;

/// The answer to one [`append`](crate::wal::WalStorage::append) or [`reconcile`](crate::wal::WalStorage::reconcile):
/// given once, from any thread; dropped unused it means failed. It carries the [`StorageOutcome`] of the request, and
/// never contradicts it.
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
    /// Calls `answer` when the provider is done.
    pub fn new(answer: impl FnOnce(Result<(), StorageError>) + Send + 'static) -> Self {
        Self::with_fate(StorageOutcome::default(), answer)
    }

    /// The same with an existing outcome: for a provider that wraps another one, and passes the answer on.
    pub fn with_fate(
        outcome: StorageOutcome,
        answer: impl FnOnce(Result<(), StorageError>) + Send + 'static,
    ) -> Self {
        Self { answer: Some(Box::new(answer)), outcome }
    }

    /// The outcome, for a provider that stops early when the caller has given up.
    pub fn fate(&self) -> &StorageOutcome {
        &self.outcome
    }

    /// Reports that the group is durable, before any reader can see it. True: it is, and `Ok` follows, whatever
    /// happens. False: it was given up on, and must stay invisible.
    #[must_use]
    pub fn land(&self) -> bool {
        self.outcome.land()
    }

    /// Gives the answer.
    pub fn complete(mut self, result: Result<(), StorageError>) {
        self.give(result);
    }

    fn give(&mut self, result: Result<(), StorageError>) {
        let Some(answer) = self.answer.take() else { return };
        answer(match result {
            Ok(()) if self.outcome.land() => Ok(()),
            Ok(()) => {
                let said = "it was done after it had been given up on";
                Err(StorageError::new(StorageErrorKind::Deadline, said))
            }
            Err(error) if self.outcome.give_up() => Err(error),
            // A durable group stays durable, whatever fails afterwards.
            Err(error) => {
                tracing::warn!(%error, "a log provider failed after the group was durable");
                Ok(())
            }
        });
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        let said = "the log provider dropped a write without an answer";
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
