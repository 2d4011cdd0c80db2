//! [`Receipts`]: counts the bytes of pages that have arrived, and decides when to confirm them. Does no I/O.
//!
//! A receipt says nothing about durability. It shows the sender that its line works and how fast it is. Every
//! acknowledgement carries the count, so a page that is applied promptly needs no receipt of its own. None is ever sent
//! without new bytes, because that would hide a line that is cut in one direction.

use std::time::Duration;

use tokio::time::Instant;

/// How long the receipt for a complete page waits for that page's acknowledgement.
const COMPLETE_PAGE_DELAY: Duration = Duration::from_millis(50);
/// A mailbox has no use for the count, but gives up a link on which it hears nothing. While a page or a seed
/// arrives, it gets an acknowledgement if the last one is this old.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(2);

/// The receipts of one session.
#[derive(Debug)]
pub(crate) struct Receipts {
    /// Whether the sender has the capability.
    pub(crate) is_agreed: bool,
    received: u64,
    due_at: Option<Instant>,
    /// When the last acknowledgement was sent.
    pub(crate) sent_at: Instant,
}

impl Receipts {
    pub(crate) fn new(is_agreed: bool, now: Instant) -> Self {
        Self { is_agreed, received: 0, due_at: None, sent_at: now }
    }

    /// Counts a part or a fragment. `is_midway` is whether more of its page has yet to arrive.
    pub(crate) fn count(&mut self, bytes: u64, is_midway: bool, now: Instant) {
        // The first receipt never waits for the disk, so that the sender learns its true round trip.
        let is_first = self.received == 0;
        self.received += bytes;
        let due_at = match (self.is_agreed, is_midway) {
            (true, false) if !is_first => Some(now + COMPLETE_PAGE_DELAY),
            (true, _) => Some(now),
            (false, true) => Some(self.sent_at + KEEP_ALIVE),
            (false, false) => None,
        };
        self.due_at = self.due_at.into_iter().chain(due_at).min();
    }

    /// Returns when to send an acknowledgement even if nothing else has changed.
    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.due_at
    }

    /// Notes an acknowledgement that is sent now, and returns the count for it.
    pub(crate) fn confirm(&mut self, now: Instant) -> u64 {
        (self.due_at, self.sent_at) = (None, now);
        if self.is_agreed { self.received } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_bytes_cause_a_receipt_and_a_mailbox_gets_few() {
        let now = Instant::now();
        for (is_agreed, is_midway, delay) in [
            (true, true, Some(Duration::ZERO)),
            (true, false, Some(COMPLETE_PAGE_DELAY)),
            (false, true, Some(KEEP_ALIVE)),
            (false, false, None),
        ] {
            let mut receipts = Receipts::new(is_agreed, now);
            receipts.count(1, false, now);
            assert_eq!(receipts.due_at(), is_agreed.then_some(now), "the first page");
            receipts.confirm(now);
            receipts.count(6, is_midway, now);
            receipts.count(5, is_midway, now + Duration::from_millis(1));
            assert_eq!(receipts.due_at(), delay.map(|delay| now + delay));
            assert_eq!(receipts.confirm(now), if is_agreed { 12 } else { 0 });
            assert_eq!(receipts.due_at(), None);
        }
    }
}
