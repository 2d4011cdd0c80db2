//! [`SeedPace`]: cuts the pieces of a seed into chunks that suit the line and the peer's rate limit. Does no I/O.

use std::time::Duration;

use bytes::Bytes;
use tidewire_core::tree::ResumePoint;
use tokio::time::Instant;

use crate::line::Line;
use crate::rate::RateLimit;

/// A receiver gives up on a silent seed, and accepts nothing but data. If a turn is further away than this, because the
/// limit is very low or other trees use it up, one byte is sent ahead of it.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// The part of a seed that is read but not sent yet.
#[derive(Debug)]
pub(super) struct SeedPace {
    rate: Option<RateLimit>,
    rest: Bytes,
    /// The resume point that goes with the last byte of `rest`.
    point: Option<ResumePoint>,
    /// When the next chunk may be sent, and its length.
    turn: Option<(Instant, usize)>,
    sent_at: Instant,
    is_limited: bool,
}

impl SeedPace {
    pub(super) fn new(rate: Option<RateLimit>, now: Instant) -> Self {
        Self { rate, rest: Bytes::new(), point: None, turn: None, sent_at: now, is_limited: false }
    }

    /// Returns whether the next piece has to be read.
    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Takes the next piece, once the previous one is sent.
    pub(super) fn fill(&mut self, piece: Bytes, point: Option<ResumePoint>) {
        (self.rest, self.point) = (piece, point);
    }

    /// Returns the next chunk, or `None` if it has to wait until [`due_at`](Self::due_at).
    pub(super) fn take(&mut self, line: &Line, now: Instant) -> Option<(Bytes, Option<ResumePoint>)> {
        let (turn_at, length) =
            self.turn.take().unwrap_or_else(|| self.reserve(line.piece_bytes(self.rest.len()), now));
        let length = if turn_at <= now {
            length
        } else if self.sent_at + KEEP_ALIVE <= now {
            self.turn = (length > 1).then_some((turn_at, length - 1));
            1
        } else {
            self.turn = Some((turn_at, length));
            return None;
        };
        self.sent_at = now;
        let chunk = self.rest.split_to(length);
        Some((chunk, self.point.take_if(|_| self.rest.is_empty())))
    }

    fn reserve(&mut self, length: usize, now: Instant) -> (Instant, usize) {
        let Some(rate) = &self.rate else { return (now, length) };
        let length = length.min(usize::try_from(rate.page_bytes()).unwrap_or(usize::MAX));
        let turn_at = rate.take(length as u64, now);
        self.is_limited = turn_at > now;
        (turn_at, length)
    }

    /// Returns when to call [`take`](Self::take) again, if a chunk is waiting for its turn.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.turn.map(|(turn_at, _)| turn_at.min(self.sent_at + KEEP_ALIVE))
    }

    /// Returns a status message if the rate limit has delayed the latest chunk.
    pub(super) fn limited(&self) -> Option<String> {
        self.rate.as_ref().filter(|_| self.is_limited).map(RateLimit::describe)
    }
}
