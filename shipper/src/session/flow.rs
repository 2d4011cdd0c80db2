//! [`FlowState`]: the flow control state of a link, apart from the send window. Does no I/O.
//!
//! It tracks a pause requested by the peer, the open page batch's turn under the rate limit, how much of the log
//! remains after a page, and when the next latency probe is due.

use tidewire_core::causal::{OriginMarks, Watermarks};
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire;
use tokio::time::{Duration, Instant};

use crate::rate::RateLimit;
use crate::settings::Settings;

/// How long the status reports the rate limit after a page was last delayed by it.
const LIMITED: Duration = Duration::from_secs(1);

/// Whether the open page batch has a turn under the rate limit.
#[derive(Clone, Copy, Debug)]
enum RateTurn {
    NotTaken,
    At(Instant),
    Come,
}

/// The flow on one link.
#[derive(Debug)]
pub(crate) struct FlowState {
    rate: Option<RateLimit>,
    turn: RateTurn,
    /// Bytes that the turn is for. The batch may have grown when the turn comes.
    taken: u64,
    /// When something last waited for its turn.
    limited_at: Option<Instant>,
    pause: Option<wire::Pause>,
    /// Where records of an origin end, until a page has said so.
    beyond: SmallMap<OriginTag, OriginMarks>,
    beyond_bytes: u64,
    canary_every: Option<Duration>,
    canary_at: Instant,
    canary_due: bool,
}

impl FlowState {
    /// Creates the state for a new session.
    pub(crate) fn new(settings: &Settings, now: Instant) -> Self {
        Self {
            rate: settings.rate.clone(),
            turn: RateTurn::NotTaken,
            taken: 0,
            limited_at: None,
            pause: None,
            beyond: SmallMap::new(),
            beyond_bytes: 0,
            canary_every: settings.canary,
            canary_at: now,
            canary_due: false,
        }
    }

    /// Whether a page batch of that size may leave under the rate limit. Takes a turn for it.
    pub(crate) fn may_leave(&mut self, bytes: u64, now: Instant) -> bool {
        let Some(rate) = &self.rate else { return true };
        if let RateTurn::NotTaken = self.turn {
            self.turn = RateTurn::At(rate.take(bytes, now));
            self.taken = bytes;
        }
        self.on_time(now);
        let comes = matches!(self.turn, RateTurn::At(_));
        if comes {
            self.limited_at = Some(now);
        }
        !comes
    }

    /// Records that the page batch was sent as `sent` bytes.
    pub(crate) fn note_sent(&mut self, sent: u64) {
        self.turn = RateTurn::NotTaken;
        if let Some(rate) = &self.rate {
            rate.settle(self.taken, sent);
        }
    }

    /// When the open page batch may leave, if it waits for its turn.
    pub(crate) fn turn_at(&self) -> Option<Instant> {
        if let RateTurn::At(time) = self.turn { Some(time) } else { None }
    }

    /// Time has passed.
    pub(crate) fn on_time(&mut self, now: Instant) {
        if self.turn_at().is_some_and(|time| time <= now) {
            self.turn = RateTurn::Come;
        }
        if let Some(every) = self.canary_every.filter(|_| self.canary_at <= now) {
            self.canary_due = true;
            self.canary_at = now + every;
        }
    }

    /// Returns whether a latency probe is waiting for a heartbeat.
    pub(crate) fn has_canary(&self) -> bool {
        self.canary_due
    }

    /// Whether the next closed timestamp of the local origin is a latency probe; each time once.
    pub(crate) fn take_canary(&mut self) -> bool {
        std::mem::take(&mut self.canary_due)
    }

    /// Takes the pause from an acknowledgement. One without a pause ends it.
    pub(crate) fn set_pause(&mut self, pause: Option<wire::Pause>) {
        self.pause = pause;
    }

    /// Records where the log ends and how many of its bytes remain to be read.
    pub(crate) fn note_log_end(&mut self, ends: &Watermarks, bytes: u64) {
        self.beyond = ends.iter().map(|(origin, marks)| (origin, marks.clone())).collect();
        self.beyond_bytes = bytes;
    }

    /// Returns where the records of an origin end and how many bytes of the log remain, once for each look at the log.
    pub(crate) fn take_log_end(&mut self, origin: OriginTag) -> Option<(OriginMarks, u64)> {
        self.beyond.remove(&origin).map(|tails| (tails, self.beyond_bytes))
    }

    /// Why the peer takes nothing, if it has asked for a pause.
    pub(crate) fn paused(&self, peer: &ClusterId) -> Option<String> {
        let wire::Pause { kind, detail, .. } = self.pause.as_ref()?;
        let short = |text: &str, most: usize| text.chars().take(most).collect::<String>();
        Some(format!("{peer} asks for a pause ({}): {}", short(kind, 32), short(detail, 512)))
    }

    /// Returns the size of the peer's live data if it has asked for a pause because its memory is full.
    pub(crate) fn full_peer_bytes(&self) -> Option<u64> {
        self.pause.as_ref().filter(|pause| pause.kind == "memory_full").map(|pause| pause.live_bytes)
    }

    /// Returns how far the peer is with another site's seed, if it has asked for a pause to merge one.
    pub(crate) fn seed_progress(&self) -> Option<u64> {
        self.pause.as_ref().filter(|pause| pause.kind == wire::SEEDING).map(|pause| pause.live_bytes)
    }

    /// Returns a status message if the rate limit has recently delayed pages.
    pub(crate) fn limited(&self, now: Instant) -> Option<String> {
        let lately = self.limited_at.is_some_and(|time| now.duration_since(time) < LIMITED);
        self.rate.as_ref().filter(|_| lately).map(RateLimit::describe)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_batch_waits_for_its_turn_once_and_a_turn_that_came_stays() {
        let now = Instant::now();
        let settings = Settings { rate: Some(RateLimit::new(1_000)), ..Settings::default() };
        let mut flow = FlowState::new(&settings, now);
        assert!(flow.may_leave(1_100, now), "the first has nothing to wait for");
        flow.note_sent(1_100);
        assert!(!flow.may_leave(500, now) && !flow.may_leave(500, now));
        let at = flow.turn_at().unwrap();
        assert_eq!(at - now, Duration::from_secs(1));
        assert!(flow.limited(now).is_some_and(|said| said.contains("1000 bytes per second")));
        flow.on_time(at);
        assert_eq!(flow.turn_at(), None, "nothing to wait for any more, whatever the window says");
        assert!(flow.may_leave(500, at));
        flow.note_sent(100);
        assert!(!flow.may_leave(1, at));
        assert_eq!(
            flow.turn_at().unwrap() - at,
            Duration::from_millis(100),
            "what packing saved is given back"
        );
        assert!(flow.limited(at + LIMITED).is_none());
    }

    #[test]
    fn a_canary_is_due_once_in_its_time() {
        let now = Instant::now();
        let settings = Settings { canary: Some(Duration::from_secs(10)), ..Settings::default() };
        let mut flow = FlowState::new(&settings, now);
        let mut due = |seconds| {
            flow.on_time(now + Duration::from_secs(seconds));
            flow.take_canary()
        };
        assert_eq!(
            [0, 1, 9, 10, 11, 25, 34, 35].map(&mut due),
            [true, false, false, true, false, true, false, true]
        );
        let mut never = FlowState::new(&Settings::default(), now);
        never.on_time(now + Duration::from_secs(1_000));
        assert!(!never.take_canary());
    }
}
