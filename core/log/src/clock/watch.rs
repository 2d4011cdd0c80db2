//! [`ClockWatch`], which collects evidence about the wall clock and estimates the time while it is distrusted.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use super::PEER_WAIT;
use super::judgement::{Doubt, Estimate, Evidence, FAR, judge};
use crate::id::ClusterId;
use crate::small_map::SmallMap;

/// A sample of the machine's wall clock and monotonic clock, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Look {
    /// The time of day.
    pub(super) wall: u64,
    /// The steady clock.
    pub(super) steady: u64,
    /// The highest reading that was given out or observed.
    pub(super) last: u64,
}

#[derive(Debug, Default)]
struct Known {
    /// The samples from when the clock was opened and when it was last trusted.
    opened: Look,
    believed: Option<Look>,
    confirmed: bool,
    supported: bool,
    accepted: u64,
    /// The time that each peer reported, with the local monotonic time of the report.
    peers: SmallMap<ClusterId, (u64, u64)>,
    has_peers: bool,
    standby_agrees: bool,
    /// The longest downtime that needs no confirmation by a peer, and the monotonic time at which it was first allowed.
    allowed_downtime: Option<(u64, u64)>,
    /// How far the wall clock was ahead of the last reading before startup, when it was first trusted.
    downtime: u64,
    /// Not all peers are known yet.
    is_starting: bool,
    doubt: Option<Doubt>,
    /// The monotonic time at which the doubt began.
    doubted_since: Option<u64>,
}

impl Known {
    /// Returns how much longer writes wait for a peer's time. After a long downtime, a peer that is reachable gets the
    /// chance to contradict the clock before anything is written.
    fn peer_wait(&self, steady: u64) -> Duration {
        let is_unconfirmed =
            self.downtime > FAR && !self.supported && !self.confirmed && self.peers.is_empty();
        let since =
            self.allowed_downtime.filter(|_| is_unconfirmed).map(|(_, since)| steady.saturating_sub(since));
        since.map_or(Duration::ZERO, |since| PEER_WAIT.saturating_sub(Duration::from_millis(since)))
    }
}

/// The evidence about the wall clock of a site.
#[derive(Debug)]
pub(super) struct ClockWatch {
    /// In milliseconds.
    max_skew: AtomicU64,
    doubted: AtomicBool,
    /// The wall-clock time of the last trusted sample.
    looked: AtomicU64,
    known: Mutex<Known>,
    /// A peer has said what time it is.
    heard: Notify,
}

/// The monotonic clock is assumed to drift by at most one part in this many, or about 9 s a day.
const DRIFT: u64 = 10_000;

/// Extrapolates a clock that read `time` at the monotonic time `steady` to the monotonic time `now`.
fn moved_on((time, steady): (u64, u64), now: u64) -> Estimate {
    let passed = now.abs_diff(steady);
    let time = if now >= steady { time.saturating_add(passed) } else { time.saturating_sub(passed) };
    Estimate { time, drift: passed / DRIFT, is_old: false }
}

fn whole_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl ClockWatch {
    /// A watch that begins now; `accepted` is up to where an operator has confirmed readings.
    pub(super) fn new(max_skew: Duration, opened: Look, accepted: u64) -> Self {
        let known = Known { opened, accepted, ..Known::default() };
        Self {
            max_skew: AtomicU64::new(whole_millis(max_skew)),
            doubted: AtomicBool::new(true),
            looked: AtomicU64::new(0),
            known: Mutex::new(known),
            heard: Notify::new(),
        }
    }

    /// Returns the accepted skew in milliseconds.
    pub(super) fn max_skew(&self) -> u64 {
        self.max_skew.load(Ordering::Relaxed)
    }

    pub(super) fn set_max_skew(&self, max_skew: Duration) {
        self.max_skew.store(whole_millis(max_skew), Ordering::Relaxed);
    }

    /// Returns `true` if the clock was distrusted at the last check, or must be checked again.
    pub(super) fn is_doubted(&self) -> bool {
        self.doubted.load(Ordering::Acquire)
    }

    /// Whether the clock was believed at the last look, and has moved little since: then no other clock is looked at.
    pub(super) fn is_near(&self, wall: u64) -> bool {
        wall.abs_diff(self.looked.load(Ordering::Acquire)) <= self.max_skew() && !self.is_doubted()
    }

    /// An operator confirms the clock as it is, and the readings up to here.
    pub(super) fn confirm(&self, now: Look) {
        let mut known = self.known.lock();
        known.confirmed = true;
        known.believed = Some(now);
        known.accepted = u64::MAX;
    }

    /// Up to where an operator has confirmed readings.
    pub(super) fn accepted(&self) -> u64 {
        self.known.lock().accepted
    }

    /// Sets the peers. `None` means that they are not known yet.
    pub(super) fn declare_peers(&self, peers: Option<&[ClusterId]>) {
        let mut known = self.known.lock();
        known.has_peers = peers.is_none_or(|peers| !peers.is_empty());
        if std::mem::replace(&mut known.is_starting, peers.is_none()) {
            // What was doubted before all peers were known is logged if it still is.
            known.doubt = None;
        }
        if let Some(peers) = peers {
            known.peers.retain(|peer, _| peers.contains(peer));
        }
        // The new set of peers may change the verdict.
        self.doubted.store(true, Ordering::Release);
    }

    /// Sets the longest downtime after which the clock is trusted without a peer. Zero allows none.
    pub(super) fn allow_downtime(&self, longest: Duration, now: Look) {
        let mut known = self.known.lock();
        let since = known.allowed_downtime.map_or(now.steady, |(_, since)| since);
        known.allowed_downtime = (!longest.is_zero()).then(|| (whole_millis(longest), since));
        self.doubted.store(true, Ordering::Release);
    }

    /// Returns how much longer writes wait for the time of a peer, although the clock is trusted.
    pub(super) fn peer_wait(&self, now: Look) -> Duration {
        self.known.lock().peer_wait(now.steady)
    }

    /// Records whether the clock of a standby agrees with the site's time.
    pub(super) fn set_standby_agrees(&self, agrees: bool) {
        self.known.lock().standby_agrees = agrees;
    }

    /// Records the current time of a peer.
    pub(super) fn hear(&self, peer: &ClusterId, time: u64, now: Look) {
        self.known.lock().peers.insert(peer.clone(), (time, now.steady));
        self.heard.notify_waiters();
    }

    /// Ready when the next peer says what time it is, from this call on.
    pub(super) fn heard(&self) -> Notified<'_> {
        self.heard.notified()
    }

    /// Re-evaluates the wall clock. Returns its time if it is trusted, and otherwise an estimate and the reason.
    pub(super) fn look(&self, now: Look) -> (u64, Option<Doubt>) {
        let mut known = self.known.lock();
        let opened = known.opened;
        if known.believed.is_none() && opened.last > 0 {
            known.supported |= now.wall.abs_diff(opened.last) <= FAR;
            known.downtime = now.wall.saturating_sub(opened.last);
        }
        let evidence = Evidence {
            wall: now.wall,
            steady: known.believed.map(|then| moved_on((then.wall, then.steady), now.steady)),
            confirmed: known.confirmed,
            supported: known.supported,
            stored: opened.last,
            last: now.last,
            accepted: known.accepted,
            peers: known
                .peers
                .iter()
                .map(|(peer, said)| {
                    let is_old = known.believed.is_some_and(|then| said.1 <= then.steady);
                    (peer.clone(), Estimate { is_old, ..moved_on(*said, now.steady) })
                })
                .collect(),
            has_peers: known.has_peers,
            is_downtime_allowed: known.allowed_downtime.is_some_and(|(longest, _)| known.downtime <= longest),
            standby_agrees: known.standby_agrees,
            doubted_for: known.doubted_since.map_or(0, |since| now.steady.saturating_sub(since)),
            max_skew: self.max_skew(),
        };
        let doubt = judge(&evidence);
        let before = std::mem::replace(&mut known.doubt, doubt.clone());
        match doubt {
            Some(_) => _ = known.doubted_since.get_or_insert(now.steady),
            None => known.doubted_since = None,
        }
        if doubt.is_none() {
            known.confirmed &= evidence.steady.is_none_or(|steady| evidence.agrees(&steady));
            known.supported |= evidence.peers.iter().any(|(_, clock)| evidence.agrees(clock));
            known.believed = Some(now);
            self.looked.store(now.wall, Ordering::Release);
        }
        self.doubted.store(doubt.is_some() || !known.peer_wait(now.steady).is_zero(), Ordering::Release);
        let is_starting = known.is_starting;
        drop(known);
        match (&before, &doubt) {
            _ if is_starting => {}
            (None, Some(doubt)) => {
                tracing::error!(%doubt, "the local clock is not trusted; writes are rejected")
            }
            (Some(_), None) => tracing::info!("the local clock is trusted again"),
            _ => {}
        }
        (doubt.as_ref().map_or(now.wall, |doubt| evidence.best_guess(doubt)), doubt)
    }
}

impl Evidence {
    /// Estimates the time while the wall clock is distrusted. The estimate is never far ahead of any other clock.
    fn best_guess(&self, doubt: &Doubt) -> u64 {
        let steady = self.steady.filter(|_| matches!(doubt, Doubt::Jumped { .. }));
        let peers = self.peers.iter().map(|(_, clock)| clock.time).min();
        steady.map(|steady| steady.time).or(peers).unwrap_or_else(|| self.wall.min(self.last))
    }
}
