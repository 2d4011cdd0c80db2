//! [`Line`]: measures the network path of a link, and limits the bytes that are on their way. Does no I/O.
//!
//! Bytes that exceed the capacity of the line wait in the socket, in front of other trees and of the pings
//! that keep the connection open. So the receiver confirms bytes as they arrive, and the window has as many bytes as the line carries
//! in two of its shortest round trips plus 100 ms. That is enough to fill the line, and keeps its queue short.
//!
//! For example, a line of 2 Mbit/s with a round trip of 80 ms gets a window of 65,000 bytes plus [`BASE_BYTES`]. While the
//! window is too small, receipts take one round trip, so it more than doubles with each. While it is too large, they are
//! late, and it shrinks.

use std::collections::VecDeque;
use std::time::Duration;

use tidewire_core::transport::pages::PART_BYTES;
use tokio::time::Instant;

use crate::handshake::PeerWelcome;
use crate::settings::Settings;

/// The time that the window allows for the peer and for jitter, in addition to two round trips.
const SLACK: Duration = Duration::from_millis(100);
/// Added to every window, so that a link keeps a share of a line whose queue is filled by others.
const BASE_BYTES: u64 = 16 * 1024;
/// On a slow line, the addition is limited to this time's worth of bytes, because each tree adds its own.
const BASE_TIME: Duration = Duration::from_secs(3);
/// The first window is this time's worth of bytes at the rate of the handshake.
const FIRST_TIME: Duration = Duration::from_secs(1);
/// The smallest window and the smallest piece. Below this size, headers would cost too much.
const MIN_BYTES: u64 = 1024;
/// The approximate size of a Hello and a Welcome together.
const HANDSHAKE_BYTES: u64 = 1024;
/// With this many pieces in a window, receipts arrive while the rest of it is still on its way.
const PIECES_PER_WINDOW: u64 = 4;
/// A page may have this many windows of blocks, because it usually shrinks to a quarter.
const WINDOWS_PER_PAGE: u64 = 4;
/// A line with a shorter round trip is a local network.
const LOCAL_ROUND_TRIP: Duration = Duration::from_millis(2);

/// A frame that the peer has not confirmed.
#[derive(Clone, Copy, Debug)]
struct SentPiece {
    /// The bytes sent up to its end.
    end: u64,
    sent_at: Instant,
    /// The confirmed bytes and the window when it was sent.
    confirmed: u64,
    window: u64,
}

/// The line of one session.
#[derive(Debug)]
pub(crate) struct Line {
    /// Whether the peer sends receipts. A mailbox does not, so only its credit limits the link.
    has_receipts: bool,
    window: u64,
    max_window: u64,
    shortest_round_trip: Duration,
    /// The longest round trip that the transport states, or zero.
    stated_round_trip: Duration,
    /// How long the latest receipt took.
    last_delay: Duration,
    sent: u64,
    confirmed: u64,
    in_flight: VecDeque<SentPiece>,
}

impl Line {
    /// Creates the line of a session whose handshake took `round_trip`.
    pub(crate) fn new(has_receipts: bool, round_trip: Duration, max_window: u64) -> Self {
        let max_window = max_window.max(MIN_BYTES);
        let first_window = scale(HANDSHAKE_BYTES, FIRST_TIME, round_trip).clamp(MIN_BYTES, BASE_BYTES);
        Self {
            has_receipts,
            window: if has_receipts { first_window.min(max_window) } else { u64::MAX },
            max_window,
            shortest_round_trip: round_trip,
            stated_round_trip: Duration::ZERO,
            last_delay: Duration::ZERO,
            sent: 0,
            confirmed: 0,
            in_flight: VecDeque::new(),
        }
    }

    /// Creates the line of the session that `welcomed` opens.
    pub(crate) fn of(welcomed: &PeerWelcome, settings: &Settings) -> Self {
        let mut line = Self::new(welcomed.sends_receipts, welcomed.round_trip, settings.window_bytes);
        // Such a transport may queue or poll, so a delay within that time says nothing about its rate. Finding the rate in
        // many long round trips would take too long, and its timeouts allow for a full window.
        if !welcomed.stated_round_trip.is_zero() {
            (line.stated_round_trip, line.window) =
                (welcomed.stated_round_trip, line.window.max(line.max_window));
        }
        line
    }

    pub(crate) fn has_receipts(&self) -> bool {
        self.has_receipts
    }

    /// Returns whether another piece may be sent.
    pub(crate) fn has_room(&self) -> bool {
        self.sent - self.confirmed < self.window
    }

    /// Returns how long the next receipt may take without anything being wrong.
    pub(crate) fn usual_delay(&self) -> Duration {
        self.last_delay.saturating_mul(2)
    }

    /// Returns the number of bytes that the peer has confirmed.
    pub(crate) fn confirmed(&self) -> u64 {
        self.confirmed
    }

    /// Returns how many of the `remaining` bytes of a part or a seed to send in the next frame.
    pub(crate) fn piece_bytes(&self, remaining: usize) -> usize {
        let piece = usize::try_from((self.window / PIECES_PER_WINDOW).max(MIN_BYTES)).unwrap_or(usize::MAX);
        // Cutting costs a copy, which a fast line does not need. A short rest is not worth a frame and a receipt.
        if piece >= PART_BYTES || remaining <= piece + piece / 2 { remaining } else { piece }
    }

    /// Returns the largest size of a page that suits the line. A broken link loses its incomplete page.
    pub(crate) fn page_bytes(&self) -> u64 {
        self.window.saturating_mul(WINDOWS_PER_PAGE).max(BASE_BYTES)
    }

    /// Returns whether the peer is so close that compression would cost more time than it saves.
    pub(crate) fn is_local(&self) -> bool {
        self.shortest_round_trip < LOCAL_ROUND_TRIP
    }

    pub(crate) fn note_round_trip(&mut self, round_trip: Duration) {
        self.shortest_round_trip = self.shortest_round_trip.min(round_trip);
    }

    /// Counts a piece that is sent now.
    pub(crate) fn send(&mut self, bytes: usize, now: Instant) {
        self.sent += bytes as u64;
        if self.has_receipts {
            let (end, confirmed, window) = (self.sent, self.confirmed, self.window);
            self.in_flight.push_back(SentPiece { end, sent_at: now, confirmed, window });
        }
    }

    /// Takes a receipt for the first `bytes` of the session. Returns `false` if fewer were sent.
    pub(crate) fn confirm(&mut self, bytes: u64, now: Instant) -> bool {
        if bytes > self.sent {
            return false;
        }
        self.confirmed = self.confirmed.max(bytes);
        let arrived = self.in_flight.partition_point(|piece| piece.end <= bytes);
        let newest = self.in_flight.drain(..arrived).next_back();
        if let Some(piece) = newest {
            self.adapt(piece, now.duration_since(piece.sent_at));
        }
        true
    }

    /// Sets the window from the bytes that the line has carried in the `delay` between a piece and its receipt.
    fn adapt(&mut self, piece: SentPiece, delay: Duration) {
        self.note_round_trip(delay);
        self.last_delay = delay;
        let horizon =
            self.shortest_round_trip.max(self.stated_round_trip).saturating_mul(2).saturating_add(SLACK);
        let window_for = |bytes: u64| {
            scale(bytes, horizon, delay).saturating_add(scale(bytes, BASE_TIME, delay).min(BASE_BYTES))
        };
        let carried = self.confirmed - piece.confirmed;
        // A link with little to send says little about its line. So a prompt receipt never shrinks the window, and a late
        // one shrinks it only in proportion to its delay.
        let window = if delay <= horizon {
            window_for(carried).max(self.window)
        } else {
            window_for(carried.max(piece.window))
        };
        self.window = window.clamp(MIN_BYTES, self.max_window);
    }
}

/// Returns how many bytes pass in `time`, if `bytes` have passed in `measured`.
fn scale(bytes: u64, time: Duration, measured: Duration) -> u64 {
    u64::try_from(u128::from(bytes) * time.as_micros() / measured.as_micros().max(1)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_WINDOW: u64 = 8 << 20;

    /// Sends a backlog on each of `links` over one line for a minute. Returns the share of the line's rate that each has
    /// used in the second half, and the longest wait in the line's queue during that half.
    fn share(links: usize, bytes_per_second: u64, round_trip: Duration) -> (Vec<f64>, Duration) {
        let start = Instant::now();
        let (half, end) = (start + Duration::from_secs(30), start + Duration::from_secs(60));
        let crossing = |bytes: u64| Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
        let handshake = round_trip + crossing(HANDSHAKE_BYTES);
        let mut lines: Vec<_> = (0..links).map(|_| Line::new(true, handshake, MAX_WINDOW)).collect();
        let (mut receipts, mut carried) = (VecDeque::new(), vec![0; links]);
        let (mut now, mut free_at, mut longest_wait) = (start, start, Duration::ZERO);
        while now < end {
            for (link, line) in lines.iter_mut().enumerate() {
                while line.has_room() {
                    let bytes = line.piece_bytes(PART_BYTES);
                    line.send(bytes, now);
                    if now >= half {
                        longest_wait = longest_wait.max(free_at.saturating_duration_since(now));
                    }
                    free_at = free_at.max(now) + crossing(bytes as u64);
                    receipts.push_back((free_at + round_trip, link, line.sent, bytes));
                }
            }
            let (at, link, confirmed, bytes) = receipts.pop_front().unwrap();
            now = at;
            assert!(lines[link].confirm(confirmed, now));
            carried[link] += if now >= half { bytes } else { 0 };
        }
        (carried.iter().map(|bytes| *bytes as f64 / 30.0 / bytes_per_second as f64).collect(), longest_wait)
    }

    #[test]
    fn a_backlog_fills_the_line_and_keeps_its_queue_short() {
        for bytes_per_second in [250_000, 12_500_000] {
            for round_trip in [5, 80, 250].map(Duration::from_millis) {
                let (shares, wait) = share(1, bytes_per_second, round_trip);
                assert!(shares[0] > 0.98, "{bytes_per_second} {round_trip:?}: {shares:?}");
                assert!(wait < round_trip * 2 + SLACK * 3, "{bytes_per_second} {round_trip:?}: {wait:?}");
            }
        }
    }

    #[test]
    fn twelve_backlogs_share_16_kbit_with_a_queue_that_a_ping_can_pass() {
        let (shares, wait) = share(12, 2_000, Duration::from_millis(80));
        assert!(shares.iter().all(|share| *share > 0.05), "{shares:?}");
        assert!(wait < Duration::from_secs(10), "{wait:?}");
    }

    #[test]
    fn a_quiet_link_keeps_its_window_and_one_late_receipt_does_not_take_it_all() {
        let (round_trip, mut now) = (Duration::from_millis(80), Instant::now());
        let mut line = Line { window: 1_000_000, ..Line::new(true, round_trip, MAX_WINDOW) };
        let mut window_after = |delay: Duration| {
            line.send(300, now);
            now += delay;
            assert!(line.confirm(line.sent, now));
            line.window
        };
        assert_eq!(window_after(round_trip), 1_000_000);
        assert_eq!(window_after(Duration::from_millis(520)), 500_000 + BASE_BYTES);
        assert!(!line.confirm(601, now), "more than was sent");
    }

    #[test]
    fn delay_that_is_not_the_links_own_leaves_it_a_useful_window() {
        for (stated_seconds, delay_seconds, least) in [(0, 2, BASE_BYTES), (5, 5, MAX_WINDOW)] {
            let welcomed = PeerWelcome {
                sends_receipts: true,
                round_trip: Duration::from_millis(80),
                stated_round_trip: Duration::from_secs(stated_seconds),
                ..PeerWelcome::default()
            };
            let (mut line, mut now) = (Line::of(&welcomed, &Settings::default()), Instant::now());
            for _ in 0..100 {
                line.send(usize::try_from(line.window).unwrap(), now);
                now += Duration::from_secs(delay_seconds);
                assert!(line.confirm(line.sent, now));
            }
            assert!(line.window >= least, "{stated_seconds} {delay_seconds}: {}", line.window);
        }
    }

    #[test]
    fn a_peer_without_receipts_gets_whole_parts_without_waiting() {
        let mut line = Line::new(false, Duration::from_secs(1), MAX_WINDOW);
        line.send(1 << 30, Instant::now());
        assert!(line.has_room() && line.in_flight.is_empty());
        assert_eq!(line.piece_bytes(16 << 20), 16 << 20);
    }
}
