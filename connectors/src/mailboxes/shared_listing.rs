//! [`SharedListing`]: one listing of a mailbox that answers the polls of all its trees. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_mailbox::{Channel, MessageId};
use tokio::time::Instant;

/// The number of names that a bucket returns for one request.
const NAMES_PER_REQUEST: usize = 1_000;
/// The largest number of requests for one listing. All trees wait for them.
const MAX_REQUESTS: usize = 10;

/// The messages of each channel.
pub(super) type Messages = BTreeMap<Channel, BTreeSet<MessageId>>;

/// The last listing, and when the next one is due.
#[derive(Debug)]
pub(super) struct SharedListing {
    shortest: Duration,
    longest: Duration,
    /// A failure is shared too, or every tree would repeat the request.
    messages: Result<Messages, Error>,
    changed_at: Option<Instant>,
    due: Option<Instant>,
}

impl SharedListing {
    pub(super) fn new(shortest: Duration, longest: Duration) -> Self {
        Self {
            shortest,
            longest: longest.max(shortest),
            messages: Ok(Messages::new()),
            changed_at: None,
            due: None,
        }
    }

    pub(super) fn is_due(&self) -> bool {
        self.due.is_none_or(|due| due <= Instant::now())
    }

    /// Makes the next call list the mailbox.
    pub(super) fn expire(&mut self) {
        self.due = None;
    }

    /// Returns whether each channel should be listed by itself, because a backlog makes the whole listing slow.
    pub(super) fn is_too_long(&self) -> bool {
        self.messages.as_ref().is_ok_and(|messages| {
            messages.values().map(BTreeSet::len).sum::<usize>()
                > NAMES_PER_REQUEST * messages.len().min(MAX_REQUESTS)
        })
    }

    /// Takes a new listing. It lasts for a quarter of the time for which the mailbox has not changed.
    pub(super) fn replace(&mut self, listed: Result<Messages, Error>) {
        let now = Instant::now();
        if listed.as_ref().ok() != self.messages.as_ref().ok() {
            self.changed_at = Some(now);
        }
        let quiet = now - *self.changed_at.get_or_insert(now);
        (self.messages, self.due) = (listed, Some(now + (quiet / 4).clamp(self.shortest, self.longest)));
    }

    pub(super) fn messages(&self) -> Result<&Messages, Error> {
        self.messages.as_ref().map_err(Error::clone)
    }

    pub(super) fn remove(&mut self, channel: &Channel, ids: &[MessageId]) {
        if let Ok(messages) = &mut self.messages
            && let Some(listed) = messages.get_mut(channel)
        {
            for id in ids {
                listed.remove(id);
            }
        }
    }
}
