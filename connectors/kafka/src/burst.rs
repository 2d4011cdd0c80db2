//! [`Burst`]: collects messages while a sink is behind, so that the client sends them in large batches. Does no I/O.
//!
//! A longer `linger.ms` would have the same effect, but would also delay a single change.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use rdkafka::message::OwnedHeaders;
use tidewire_connectors_base::format::Message;
use tokio::time::Instant;

/// How long a message waits for further writes.
const HOLD_TIME: Duration = Duration::from_millis(20);
/// The messages of a write with this many changes are sent together. A sink is behind if such writes follow each other
/// within that time.
const MANY_CHANGES: usize = 64;
/// The most bytes that are held. Each message counts with [`BESIDE`] for its headers.
const MOST_BYTES: usize = 4 << 20;
const BESIDE: usize = 512;
/// Larger messages fill batches by themselves.
const LARGEST_MESSAGE: usize = 16 << 10;

/// Where a message goes, and its number in the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct MessageAddress {
    /// The index of the topic in the run.
    pub(super) topic: usize,
    pub(super) partition: i32,
    pub(super) number: usize,
}

pub(super) struct HeldMessage {
    pub(super) address: MessageAddress,
    /// The places of the key and the value in [`Burst::bytes`].
    pub(super) parts: [Option<Range<usize>>; 2],
    pub(super) headers: Option<OwnedHeaders>,
}

#[derive(Default)]
pub(super) struct Burst {
    pub(super) messages: VecDeque<HeldMessage>,
    pub(super) bytes: Vec<u8>,
    deadline: Option<Instant>,
    in_large_write: bool,
    is_behind: bool,
    /// When the previous write ended, if it had many changes.
    large_write_ended: Option<Instant>,
}

impl Burst {
    pub(super) fn begin_write(&mut self, changes: usize) {
        self.in_large_write = changes >= MANY_CHANGES;
        self.is_behind =
            self.in_large_write && self.large_write_ended.is_some_and(|end| end.elapsed() < HOLD_TIME);
    }

    /// Returns whether the held messages must be sent now.
    pub(super) fn end_write(&mut self) -> bool {
        self.large_write_ended = std::mem::take(&mut self.in_large_write).then(Instant::now);
        !self.is_behind || self.is_due()
    }

    /// Whether a message should be held. If not, the held ones must be sent before it.
    pub(super) fn accepts(&self, message: &Message) -> bool {
        let taken = self.bytes.len() + self.messages.len() * BESIDE;
        self.in_large_write
            && message.len() <= LARGEST_MESSAGE
            && (self.messages.is_empty() || taken < MOST_BYTES)
    }

    pub(super) fn hold(&mut self, address: MessageAddress, message: &Message, headers: Option<OwnedHeaders>) {
        if self.messages.is_empty() {
            self.bytes.clear();
            self.deadline = Some(Instant::now() + HOLD_TIME);
        }
        let parts = [message.key(), message.value()].map(|part| {
            let start = self.bytes.len();
            self.bytes.extend_from_slice(part?);
            Some(start..self.bytes.len())
        });
        self.messages.push_back(HeldMessage { address, parts, headers });
    }

    /// Returns when the held messages must be sent, if there are any.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline.filter(|_| !self.messages.is_empty())
    }

    pub(super) fn is_due(&self) -> bool {
        self.deadline().is_some_and(|deadline| deadline <= Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn messages_outlast_a_write_only_while_large_writes_follow_each_other() {
        let mut burst = Burst::default();
        for (pause_ms, changes, holds) in [(0, 500, false), (1, 500, true), (50, 500, false), (1, 1, false)] {
            tokio::time::advance(Duration::from_millis(pause_ms)).await;
            burst.begin_write(changes);
            assert_eq!(burst.accepts(&Message::default()), changes > 1);
            assert_eq!(burst.end_write(), !holds);
        }
    }
}
