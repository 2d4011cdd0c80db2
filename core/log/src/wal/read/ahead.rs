//! [`Ahead`], a read that starts early, while the follower processes the previous one.

use std::pin::Pin;
use std::task::{Poll, ready};

use futures::future::{BoxFuture, MaybeDone, maybe_done};

use crate::error::{StorageError, StorageErrorKind};
use crate::id::Lsn;

/// A reading of a log that may have begun.
pub(super) type Reading<T> = BoxFuture<'static, Result<T, StorageError>>;

/// The reading in progress, if there is one, and where it begins.
pub(super) struct Ahead<T>(Option<(Lsn, MaybeDone<Reading<T>>)>);

impl<T> Default for Ahead<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> Ahead<T> {
    /// The result of the reading that begins at a position: of the one in progress, or of a new one. Cancel-safe.
    pub(super) async fn take(
        &mut self,
        from: Lsn,
        read: impl FnOnce() -> Reading<T>,
    ) -> Result<T, StorageError> {
        if self.0.as_ref().is_none_or(|(at, _)| *at != from) {
            self.0 = Some((from, maybe_done(read())));
        }
        // The pending read stays in its place until it is done: this future may be dropped, and a new one continues.
        let done = std::future::poll_fn(|context| {
            let Some((_, reading)) = &mut self.0 else { return Poll::Ready(None) };
            ready!(Pin::new(&mut *reading).poll(context));
            Poll::Ready(Pin::new(reading).take_output())
        });
        let done = done.await;
        self.0 = None;
        let lost = || Err(StorageError::new(StorageErrorKind::Closed, "the read was interrupted"));
        done.unwrap_or_else(lost)
    }

    /// Starts a read by polling it once, because a provider does no work before the first poll.
    pub(super) async fn begin(&mut self, from: Lsn, reading: Reading<T>) {
        let mut reading = maybe_done(reading);
        let begun = std::future::poll_fn(|context| Poll::Ready(Pin::new(&mut reading).poll(context)));
        let _done_or_on_its_way = begun.await;
        self.0 = Some((from, reading));
    }

    /// Gives up the reading in progress, and frees its memory.
    pub(super) fn clear(&mut self) {
        self.0 = None;
    }
}
