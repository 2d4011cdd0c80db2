//! [`Asked`]: what operators ask of a running sink: keys to send once more, and a record to leave out.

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

/// How long a destination may take for some keys.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// What a [`resend`](SinkHandle::resend) has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resent {
    /// How many keys were sent, deleted ones included. A key that a later record of the log changes is not among them: the
    /// sink gets it by that.
    pub keys: u64,
    /// The keys that are left for the next call.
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
    fn ask(&self, keys: KeyRange) -> oneshot::Receiver<Answer> {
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

    /// Says what became of them.
    pub(super) fn answer(&self, answer: Answer) {
        if let Some((_, caller)) = self.waiting.lock().pop_front() {
            // A caller that is gone does not want to know.
            drop(caller.send(answer));
        }
    }

    /// Answers everybody: the sink sends nothing for the time being.
    pub(crate) fn give_up(&self) {
        for (_, answer) in self.waiting.lock().drain(..) {
            let said = "the sink was paused, changed or removed meanwhile; ask again when it runs";
            drop(answer.send(Err(Error::new(ErrorKind::Conflict, said))));
        }
    }

    /// A run begins: whether a record is refused is open again.
    pub(super) fn begin_run(&self) {
        *self.refused.lock() = None;
    }

    /// The destination does not take this record, and the sink halts there.
    pub(super) fn refuse(&self, letter: DeadLetter) {
        *self.refused.lock() = Some(letter);
    }
}

impl SinkHandle {
    /// Sends the present state of some keys once more, as rows of the state, between two batches: an old value never comes
    /// after a newer one. Ready when the destination has made them durable. At most about 1,000 keys or 256 KiB at once.
    ///
    /// # Errors
    /// `Conflict` when the sink does not deliver at present, or the destination refuses one of the keys; `Unavailable` when
    /// that takes longer than 30 s. Some of the keys may have been sent then, which does no harm.
    pub async fn resend(&self, keys: KeyRange) -> Result<Resent, Error> {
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
            let said = format!("the sink is {state} and sends nothing: {reason}");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        match timeout(ANSWER_WITHIN, self.board.asked.ask(keys)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(Error::new(ErrorKind::Conflict, "the sink was removed")),
            Err(_) => {
                let said = format!(
                    "the destination has not taken them within {} s; see `tidewire sinks list`, and ask again",
                    ANSWER_WITHIN.as_secs()
                );
                Err(Error::new(ErrorKind::Unavailable, said))
            }
        }
    }

    /// The record that the destination refuses, if the sink is halted there.
    pub fn refused(&self) -> Option<DeadLetter> {
        let is_halted = self.status().state == SinkState::Halted;
        self.board.asked.refused.lock().clone().filter(|_| is_halted)
    }

    /// Makes the record at which the sink is halted a dead letter, durably, and lets the sink go on behind it.
    ///
    /// # Errors
    /// `TooLarge` when there is no room for it among the dead letters; else when it cannot be stored.
    pub async fn skip(&self, refused: &DeadLetter) -> Result<(), Error> {
        self.board.letters.park(refused).await?;
        self.restart();
        Ok(())
    }
}
