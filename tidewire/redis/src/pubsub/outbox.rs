//! [`Outbox`]: collects the messages of the command that a connection is deciding, including those of its script.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::StagedMessage;
use super::inbox::Message;
use crate::data::Client;
use crate::error::CommandError;

/// The code that decides a write must [`take`](Self::take) its messages before the decision returns.
#[derive(Default)]
pub(crate) struct Outbox {
    /// Lets a connection that publishes nothing skip the lock.
    is_used: AtomicBool,
    messages: Mutex<Vec<StagedMessage>>,
}

impl Outbox {
    /// Whether the connection has ever published.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    pub(crate) fn take(&self) -> Vec<StagedMessage> {
        if self.is_used() { std::mem::take(&mut *self.messages.lock()) } else { Vec::new() }
    }
}

/// Stages all of these messages or none, and returns the number of their receivers.
pub(super) fn stage(
    client: &Client,
    messages: impl IntoIterator<Item = Message>,
) -> Result<usize, CommandError> {
    let staged = messages.into_iter().map(|message| client.server.broker.stage(client.database, message));
    let (staged, receivers): (Vec<_>, Vec<usize>) = staged.collect::<Result<_, _>>()?;
    if !staged.is_empty() {
        client.outbox.is_used.store(true, Ordering::Relaxed);
        client.outbox.messages.lock().extend(staged);
    }
    Ok(receivers.into_iter().sum())
}
