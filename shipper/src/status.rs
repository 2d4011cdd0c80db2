//! [`ShipperStatus`]: the status of a shipper, which can be read at any time without blocking.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_core::causal::OriginMarks;
use tidewire_core::clock::WallClock;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{ClusterId, Hlc, Lsn, OriginTag};
use tidewire_core::tree::{LogView, SeedPin};
use tokio::time::Instant;

use crate::error::ShipError;
use crate::forward::Forward;
use crate::metrics::PeerMetrics;
use crate::session::ledger::PeerMarks;
use crate::sink::ShipperConfig;

/// The time after which the bytes of a seed or a page count as progress. A quicker one is judged by its result.
const SLOW_AFTER: Duration = Duration::from_secs(5);

/// The state of a shipper.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ShipperState {
    /// No session is open. The status reason gives the error of the last attempt.
    Connecting,
    /// Records are in flight.
    Streaming,
    /// The peer has acknowledged all records meant for it.
    CaughtUp,
    /// A session is open but is not making progress, or the peer is being seeded. The status reason gives the cause.
    Waiting,
    /// The shipper was stopped on request, or the peer has paused its links.
    Paused,
    /// Shipping cannot continue until an operator changes something. The shipper retries at long intervals.
    Refused,
    /// The log no longer contains the records that the peer needs.
    FellOff,
}

impl ShipperState {
    /// Returns the name of the state as it appears in the status, such as `caught_up`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Connecting => "connecting",
            Self::Streaming => "streaming",
            Self::CaughtUp => "caught_up",
            Self::Waiting => "waiting",
            Self::Paused => "paused",
            Self::Refused => "refused",
            Self::FellOff => "fell_off",
        }
    }

    /// Returns whether the link carries new writes.
    pub const fn is_flowing(self) -> bool {
        matches!(self, Self::Streaming | Self::CaughtUp)
    }

    /// Returns whether the link is open, even if its writes have to wait.
    pub const fn is_connected(self) -> bool {
        matches!(self, Self::Streaming | Self::CaughtUp | Self::Waiting)
    }
}

/// How far a peer is behind, as the sender sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lag {
    /// The number of records that the peer lacks, across all partitions and all origins that the link carries.
    ///
    /// Before this process has opened a session, the peer's position is unknown, and this counts every log record after
    /// the stored checkpoint.
    pub entries: u64,
    /// The bytes of log after the durable cursor, including records from other origins.
    pub bytes: u64,
    /// The age in seconds of the oldest unacknowledged record, by the local wall clock. It is 0 if `entries` is 0.
    pub seconds: u64,
}

/// The status of a shipper at one point in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShipperStatus {
    /// The state of the shipper.
    pub state: ShipperState,
    /// An explanation of the state, if it needs one.
    pub reason: Option<String>,
    /// How far the peer is behind.
    pub lag: Lag,
    /// The time since the peer's last acknowledgement, or `None` if there has been none.
    pub last_ack: Option<Duration>,
    /// The number of sessions that this shipper has opened.
    pub sessions: u64,
}

/// The kind of data that a link is sending.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Transfer {
    Page,
    Seed,
}

/// How far each kind of slow work has got. Repeating it up to there is no progress.
#[derive(Debug, Default)]
struct FurthestAttempts {
    page: u64,
    seed: u64,
    /// The peer's work on a seed for which this link waits.
    awaited_seed: u64,
}

#[derive(Debug)]
struct CurrentStatus {
    state: ShipperState,
    reason: Option<String>,
    /// The error that `reason` describes, if it describes one.
    failure: Option<ShipError>,
    peer: Option<PeerMarks>,
    /// The origins that the link has to leave out, with reasons.
    left_out: Option<String>,
    /// Whether the peer had unapplied writes that this site lost in a restore, when the last session opened.
    holds_lost_writes: bool,
    /// Whether the peer has sent a Welcome, and the last one was not that of an older release.
    is_reached: bool,
    /// The limit that pages wait for.
    limited: Option<String>,
    acked: Option<Cursor>,
    last_ack: Option<Instant>,
    sessions: u64,
    behind_since_ms: Option<u64>,
    /// When the peer was first seen lagging at its current position. Used if the log has no write time for it.
    noticed_ms: Option<u64>,
    /// The number of times that the peer has acknowledged more records, or a slow transfer has got further.
    advances: u64,
    /// The durable position when `advances` last rose.
    advanced_to: Option<Cursor>,
    /// The furthest that any attempt has got since the peer last imported a seed or acknowledged more records.
    furthest: FurthestAttempts,
    /// How far the peer was with a seed, according to its last acknowledgement in this session.
    seed_progress: Option<u64>,
    /// Keeps the last seed resumable. It is stored here because the board outlives a paused shipper.
    seed_pin: Option<SeedPin>,
}

/// The status that the shipper writes, for any reader.
pub(crate) struct StatusBoard {
    now: Mutex<CurrentStatus>,
    log: Arc<dyn LogView>,
    wall: Arc<dyn WallClock>,
    metrics: PeerMetrics,
    /// The peer's own origin, if the link forwards the writes of all other origins.
    forwards_all_but: Option<OriginTag>,
}

impl StatusBoard {
    pub(crate) fn new(
        log: Arc<dyn LogView>,
        config: &ShipperConfig,
        metrics: PeerMetrics,
        checkpoint: Option<Cursor>,
    ) -> Self {
        let now = CurrentStatus {
            state: ShipperState::Connecting,
            reason: None,
            failure: None,
            peer: None,
            left_out: None,
            holds_lost_writes: false,
            is_reached: false,
            limited: None,
            acked: checkpoint,
            last_ack: None,
            sessions: 0,
            behind_since_ms: None,
            noticed_ms: None,
            advances: 0,
            advanced_to: None,
            furthest: FurthestAttempts::default(),
            seed_progress: None,
            seed_pin: None,
        };
        let forwards_all_but = (config.forward == Forward::Always).then(|| config.peer.peer.tag());
        Self { now: Mutex::new(now), log, wall: config.wall.clone(), metrics, forwards_all_but }
    }

    /// Returns how often the peer has acknowledged more records, or a slow transfer has got further. Reconnecting does not
    /// count, and neither does repeating a seed that the peer has not imported.
    pub(crate) fn advances(&self) -> u64 {
        self.now.lock().advances
    }

    /// Records that a session has opened. Returns whether the excluded origins or their reasons have changed.
    pub(crate) fn opened(
        &self,
        peer: PeerMarks,
        cursor: Cursor,
        left_out: &[String],
        holds_lost_writes: bool,
    ) -> bool {
        let mut now = self.now.lock();
        (now.holds_lost_writes, now.seed_pin) = (holds_lost_writes, None);
        let before = now.left_out.take();
        now.left_out = (!left_out.is_empty()).then(|| left_out.join("; "));
        (now.state, now.reason, now.failure) = (ShipperState::Streaming, None, None);
        (now.peer, now.acked) = (Some(peer), Some(cursor));
        (now.sessions, now.furthest.awaited_seed) = (now.sessions + 1, 0);
        now.left_out != before
    }

    pub(crate) fn set_reached(&self, is_reached: bool) {
        self.now.lock().is_reached = is_reached;
    }

    pub(crate) fn holds_lost_writes(&self) -> bool {
        self.now.lock().holds_lost_writes
    }

    pub(crate) fn failure(&self) -> Option<ShipError> {
        self.now.lock().failure.clone()
    }

    /// Returns whether the peer has answered a Hello, so that requests may be sent to it.
    pub(crate) fn is_reached(&self) -> bool {
        self.now.lock().is_reached
    }

    /// How the link flows: whether the peer asks for a pause, and the limit that pages wait for.
    pub(crate) fn set_flow(&self, paused: bool, limited: Option<String>) {
        self.metrics.paused.set(paused);
        self.metrics.limited.set(limited.is_some());
        self.now.lock().limited = limited;
    }

    /// The session has moved.
    pub(crate) fn set_progress(
        &self,
        peer: &PeerMarks,
        cursor: Cursor,
        oldest: Option<Hlc>,
        wait_reason: Option<String>,
    ) {
        {
            let mut now = self.now.lock();
            now.state = if wait_reason.is_some() { ShipperState::Waiting } else { ShipperState::Streaming };
            now.reason = match (wait_reason, &now.left_out) {
                (Some(wait_reason), Some(left_out)) => Some(format!("{wait_reason}; {left_out}")),
                (wait_reason, _) => wait_reason,
            };
            if now.peer.as_ref() != Some(peer) {
                let covered =
                    |marks: &PeerMarks| marks.values().map(OriginMarks::covered).fold(0, u64::saturating_add);
                let has_more = now.peer.as_ref().is_some_and(|before| covered(before) < covered(peer));
                // Other links raise the peer's watermarks for a forwarded origin too, even while the oldest page of
                // this link is stuck. So they count only if the durable position has moved as well.
                if has_more && now.advanced_to != Some(cursor) {
                    (now.advances, now.advanced_to) = (now.advances + 1, Some(cursor));
                    now.furthest = FurthestAttempts::default();
                }
                now.peer = Some(peer.clone());
            }
            now.acked = Some(cursor);
            (now.behind_since_ms, now.noticed_ms) = (oldest.map(Hlc::millis), None);
        }
        self.read();
    }

    /// Replaces the pin of the last seed.
    pub(crate) fn pin_seed(&self, pin: Option<SeedPin>) {
        self.now.lock().seed_pin = pin;
    }

    pub(crate) fn metrics(&self) -> &PeerMetrics {
        &self.metrics
    }

    /// Records the progress of a seed, of which earlier sessions have delivered `resumed` bytes and this one `sent`.
    pub(crate) fn seeding(&self, peer: &ClusterId, resumed: u64, sent: u64) {
        let bytes = resumed.saturating_add(sent);
        let note = if resumed > 0 { format!(" (resumed at {resumed} bytes)") } else { String::new() };
        let limit = self.now.lock().limited.as_ref().map(|limit| format!(", {limit}")).unwrap_or_default();
        self.waiting(format!(
            "{peer} is being seeded: {bytes} bytes of a snapshot have been sent{note}{limit}"
        ));
    }

    /// Records how far a seed or a page has got. That is progress if it is slow, and no earlier attempt has got as far.
    pub(crate) fn transfer_reached(&self, transfer: Transfer, position: u64, began: Instant) {
        let mut now = self.now.lock();
        let furthest = match transfer {
            Transfer::Page => &mut now.furthest.page,
            Transfer::Seed => &mut now.furthest.seed,
        };
        if position > *furthest {
            *furthest = position;
            now.advances += u64::from(began.elapsed() >= SLOW_AFTER);
        }
    }

    /// Records how far the peer says that it is with a seed for which this link waits. Waiting is progress while that
    /// number rises within a session, and beyond any earlier attempt.
    pub(crate) fn note_seed_progress(&self, progress: Option<u64>) {
        let mut now = self.now.lock();
        let before = std::mem::replace(&mut now.seed_progress, progress);
        if let Some(progress) = progress.filter(|progress| *progress > now.furthest.awaited_seed) {
            now.furthest.awaited_seed = progress;
            now.advances += u64::from(before.is_some());
        }
    }

    /// Records that the link is open, but cannot send anything yet.
    pub(crate) fn waiting(&self, reason: String) {
        let mut now = self.now.lock();
        (now.state, now.reason, now.failure) = (ShipperState::Waiting, Some(reason), None);
    }

    /// Records that the peer has imported a seed, so that the next one is no repetition.
    pub(crate) fn seed_imported(&self) {
        self.now.lock().furthest = FurthestAttempts::default();
    }

    /// The peer has acknowledged something.
    pub(crate) fn heard(&self, heard_at: Instant) {
        self.now.lock().last_ack = Some(heard_at);
    }

    /// The session has ended, or there was none.
    pub(crate) fn failed(&self, error: &ShipError) {
        {
            let mut now = self.now.lock();
            (now.state, now.reason) = (error.state(), Some(error.to_string()));
            (now.failure, now.seed_progress) = (Some(error.clone()), None);
        }
        self.set_flow(false, None);
        self.read();
    }

    /// The session has ended without a fault.
    pub(crate) fn closed(&self) {
        self.set_flow(false, None);
        let mut now = self.now.lock();
        if matches!(now.state, ShipperState::Streaming | ShipperState::Waiting) {
            (now.state, now.reason) = (ShipperState::Connecting, None);
        }
    }

    /// The status now. Also brings the gauges up to date.
    pub(crate) fn read(&self) -> ShipperStatus {
        let (peer, acked, is_open) = {
            let now = self.now.lock();
            (
                now.peer.clone(),
                now.acked,
                matches!(now.state, ShipperState::Streaming | ShipperState::Waiting),
            )
        };
        let end = self.log.end();
        let acked = acked.filter(|acked| acked.incarnation == end.incarnation);
        let from = acked.map_or(Lsn::ZERO, |acked| acked.lsn);
        let entries = match &peer {
            Some(peer) if is_open => self.behind(peer),
            Some(peer) => self.behind(peer) + self.unannounced(peer),
            None => end.lsn.since(from),
        };
        let mut lag = Lag { entries, bytes: self.log.bytes_after(from), seconds: 0 };
        let wall = self.wall.now_millis();
        let mut now = self.now.lock();
        if entries == 0 {
            (now.behind_since_ms, now.noticed_ms) = (None, None);
        } else {
            let oldest = now.behind_since_ms.or_else(|| self.log.written_ms(from));
            let oldest = oldest.unwrap_or_else(|| *now.noticed_ms.get_or_insert(wall));
            lag.seconds = wall.saturating_sub(oldest) / 1_000;
        }
        self.show_lag(lag);
        let caught_up = now.state == ShipperState::Streaming && entries == 0;
        ShipperStatus {
            state: if caught_up { ShipperState::CaughtUp } else { now.state },
            reason: now.reason.clone().or_else(|| now.left_out.clone()).or_else(|| now.limited.clone()),
            lag,
            last_ack: now.last_ack.map(|heard_at| heard_at.elapsed()),
            sessions: now.sessions,
        }
    }

    /// Sets the gauges of the lag.
    pub(crate) fn show_lag(&self, lag: Lag) {
        self.metrics.lag_entries.set(lag.entries);
        self.metrics.lag_bytes.set(lag.bytes);
        self.metrics.lag_seconds.set(lag.seconds);
    }

    /// Counts the records of origins that a relay has learned of since its last session. The next session offers them.
    fn unannounced(&self, peer: &PeerMarks) -> u64 {
        let Some(receiver) = self.forwards_all_but else { return 0 };
        let (own, marks) = (self.log.identity().origin(), self.log.standing().progress.watermarks);
        let is_new = |origin: &OriginTag| ![own, receiver].contains(origin) && !peer.contains_key(origin);
        marks.iter().filter(|(origin, _)| is_new(origin)).map(|(_, marks)| marks.covered()).sum()
    }

    /// Records of the log that a peer does not cover.
    fn behind(&self, peer: &PeerMarks) -> u64 {
        let since = |tails: &OriginMarks, peer_marks: &OriginMarks| -> u64 {
            tails.iter().map(|(partition, tail)| tail.next.since(peer_marks.get(partition).next)).sum()
        };
        let own = self.log.identity().origin();
        let local = peer.get(&own).map_or(0, |peer_marks| since(&self.log.tails(), peer_marks));
        if peer.len() < 2 {
            return local;
        }
        let marks = self.log.standing().progress.watermarks;
        let others = peer.iter().filter(|(origin, _)| **origin != own);
        local + others.filter_map(|(origin, from)| Some(since(marks.origin(*origin)?, from))).sum::<u64>()
    }
}
