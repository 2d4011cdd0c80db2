//! [`Asked`]: operator requests to a running sink, to resend keys or to skip a record.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;

use crate::error::{Error, ErrorKind};
use crate::feed::KeyRange;
use crate::sink::dead_letter::DeadLetter;
use crate::sink::runner::handle::SinkHandle;
use crate::sink::runner::status::SinkState;

/// The timeout for one resend request.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// The result of [`SinkHandle::resend`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resent {
    /// The number of keys sent, including deleted keys. It excludes keys that a later log record changes, because the
    /// sink receives those from the log.
    pub keys: u64,
    /// The keys that remain for the next call, if any.
    pub rest: Option<KeyRange>,
}

type Answer = Result<Resent, Error>;

/// Requests to a sink, and the record at which it is halted.
#[derive(Default)]
pub(crate) struct Asked {
    waiting: Mutex<VecDeque<(KeyRange, oneshot::Sender<Answer>)>>,
    comes: Notify,
    refused: Mutex<Option<DeadLetter>>,
}

impl Asked {
    pub(crate) fn ask(&self, keys: KeyRange) -> oneshot::Receiver<Answer> {
        let (answer, answered) = oneshot::channel();
        self.waiting.lock().push_back((keys, answer));
        self.comes.notify_one();
        answered
    }

    /// Ready when keys are to be sent whose caller still waits. Cancel-safe; for one task.
    pub(super) async fn comes(&self) {
        while self.first().is_none() {
            self.comes.notified().await;
        }
    }

    /// The keys that are to be sent next.
    pub(super) fn first(&self) -> Option<KeyRange> {
        let mut waiting = self.waiting.lock();
        waiting.retain(|(_, answer)| !answer.is_closed());
        waiting.front().map(|(keys, _)| keys.clone())
    }

    /// Sends the result of the first request to its caller.
    pub(super) fn answer(&self, answer: Answer) {
        if let Some((_, caller)) = self.waiting.lock().pop_front() {
            // A caller that is gone does not want to know.
            drop(caller.send(answer));
        }
    }

    /// Fails all pending requests, because the sink has stopped delivering.
    pub(crate) fn give_up(&self) {
        for (_, answer) in self.waiting.lock().drain(..) {
            let said = "the sink was paused, changed or removed meanwhile; retry when it is running";
            drop(answer.send(Err(Error::new(ErrorKind::Conflict, said))));
        }
    }

    /// Clears the rejected record at the start of a run, which retries it.
    pub(super) fn begin_run(&self) {
        *self.refused.lock() = None;
    }

    /// The destination does not take this record, and the sink halts there.
    pub(super) fn refuse(&self, letter: DeadLetter) {
        *self.refused.lock() = Some(letter);
    }
}

impl SinkHandle {
    /// Resends the current state of `keys` as snapshot rows, and returns when the destination has made them durable.
    ///
    /// The rows are sent between two batches, so an old value never follows a newer one. One call sends at most about
    /// 1,000 keys or 256 KiB.
    ///
    /// # Errors
    /// Returns `Conflict` if the sink is not delivering or the destination rejects a key, and `Unavailable` after 30 s.
    /// Some keys may have been sent anyway, which is harmless.
    pub async fn resend(&self, keys: KeyRange) -> Result<Resent, Error> {
        self.check_owner()?;
        if let Some(source) = self.block_source() {
            let message = format!(
                "the tree stores no change events, so none can be resent; copy the rows again with \
                 `tidewire sources resync {source}`"
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        if self.stream_items().is_some() {
            let message = "a sink of stream items cannot resend or replay them, because they would arrive twice or out of \
                           order; append the item again instead";
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let status = self.status();
        if matches!(
            status.state,
            SinkState::BackingOff
                | SinkState::Stalled
                | SinkState::Halted
                | SinkState::Paused
                | SinkState::Stopped
        ) {
            let (state, reason) = (status.state.name(), status.reason.unwrap_or_default());
            let said = format!("the sink is {state} and cannot resend keys: {reason}");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        match timeout(ANSWER_WITHIN, self.board.asked.ask(keys)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(Error::new(ErrorKind::Conflict, "the sink was removed")),
            Err(_) => {
                let said = format!(
                    "the destination did not confirm the keys within {} s; check `tidewire sinks list` and retry",
                    ANSWER_WITHIN.as_secs()
                );
                Err(Error::new(ErrorKind::Unavailable, said).caused_by_timeout())
            }
        }
    }

    /// Returns the rejected record at which the sink is halted, if any.
    pub fn refused(&self) -> Option<DeadLetter> {
        let is_halted = self.status().state == SinkState::Halted;
        self.board.asked.refused.lock().clone().filter(|_| is_halted)
    }

    /// Durably stores the rejected record as a dead letter, and restarts the sink after it.
    ///
    /// # Errors
    /// Returns `TooLarge` if there is no room for another dead letter. Also fails if it cannot be stored.
    pub async fn skip(&self, refused: &DeadLetter) -> Result<(), Error> {
        self.board.letters.park(refused).await?;
        self.restart();
        Ok(())
    }
}
