//! [`Connection`]: one end of a reliable byte stream over messages. It decides what to send and when, and does no I/O.
//!
//! A sender with unconfirmed pieces, or without credit, sends probes until a report helps. That one rule recovers from a
//! lost piece, a lost last piece, lost credit and a lost probe.

use std::io;
use std::time::Duration;

use tokio::time::Instant;

use super::endpoint::EndpointSettings;
use super::inbound::Inbound;
use super::outbound::{Outbound, full_window};
use super::packet::{Packet, Report};
use super::{FIRST_PROBE_DELAY, LOST_REPEATEDLY, MAX_PROBE_DELAY, STALL_TIMEOUT};
use crate::backoff::BackoffSettings;
use crate::transport::extend_timeout;

/// What a connection does next.
#[derive(Debug)]
pub(super) enum Step {
    /// Sends a packet with this ID.
    Send(u64, Packet),
    /// Waits for a packet or for the stream's user, but not beyond this time.
    Wait(Option<Instant>),
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The caller sends `Open`.
    Opening,
    /// The caller has received `Accept`, and sends probes until the listener's end of the connection answers.
    Confirming,
    Established,
    /// The connection has ended here, and the other end does not know yet.
    Resetting,
    Ended,
}

/// The timers of a connection that needs an answer.
#[derive(Debug)]
struct Waiting {
    progress_at: Instant,
    report_at: Option<Instant>,
    probe_at: Instant,
    probes: u32,
    /// Whether no piece has been offered since the last probe.
    has_just_probed: bool,
}

impl Waiting {
    fn new(now: Instant, first_probe: Duration) -> Self {
        Self {
            progress_at: now,
            report_at: None,
            probe_at: now + first_probe,
            probes: 0,
            has_just_probed: false,
        }
    }
}

#[derive(Debug)]
pub(super) struct Connection {
    id: u64,
    remote_id: u64,
    own_address: String,
    /// The smaller of the limits of the two ends.
    message_bytes: usize,
    probe_delays: BackoffSettings,
    stall_timeout: Duration,
    phase: Phase,
    waiting: Option<Waiting>,
    failure: Option<(io::ErrorKind, String)>,
    pub(super) inbound: Inbound,
    pub(super) outbound: Outbound,
}

impl Connection {
    /// Creates the caller's end of a connection.
    pub(super) fn new(id: u64, settings: &EndpointSettings) -> Self {
        // On a slow medium, the delays are a quarter and a half of the round trip.
        let allowance = extend_timeout(Duration::ZERO, settings.round_trip);
        let (first, most) = (FIRST_PROBE_DELAY.max(allowance / 16), MAX_PROBE_DELAY.max(allowance / 8));
        Self {
            id,
            remote_id: 0,
            own_address: settings.address.clone(),
            message_bytes: settings.message_bytes,
            probe_delays: BackoffSettings { first, most, ..BackoffSettings::default() },
            stall_timeout: STALL_TIMEOUT + allowance,
            phase: Phase::Opening,
            waiting: None,
            failure: None,
            inbound: Inbound::new(),
            outbound: Outbound::new(),
        }
    }

    /// Turns a new connection into the listener's end of a completed handshake.
    pub(super) fn accepted_from(self, remote_id: u64) -> Self {
        Self { remote_id, phase: Phase::Established, ..self }
    }

    pub(super) fn is_established(&self) -> bool {
        self.phase == Phase::Established
    }

    /// Lets the other end send a full window.
    pub(super) fn widen(&mut self) {
        self.inbound.window = full_window(self.message_bytes);
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> usize {
        self.outbound.write(bytes, self.message_bytes)
    }

    /// Returns why the connection has ended, if it has.
    pub(super) fn check(&self) -> io::Result<()> {
        self.failure.as_ref().map_or(Ok(()), |(kind, cause)| Err(io::Error::new(*kind, cause.clone())))
    }

    /// Ends the connection. The bytes that have arrived in order can still be read.
    pub(super) fn fail(&mut self, kind: io::ErrorKind, cause: impl Into<String>) {
        if self.failure.is_none() {
            self.failure = Some((kind, cause.into()));
            self.phase = if self.phase == Phase::Opening { Phase::Ended } else { Phase::Resetting };
            self.outbound = Outbound::new();
        }
    }

    pub(super) fn receive(&mut self, packet: Packet, now: Instant) {
        match (self.phase, packet) {
            (Phase::Opening, Packet::Accept { message_bytes, from }) => {
                (self.phase, self.remote_id, self.waiting) = (Phase::Confirming, from, None);
                self.message_bytes = self.message_bytes.min(message_bytes);
            }
            (Phase::Opening, Packet::Reset) => {
                self.fail(io::ErrorKind::ConnectionRefused, "it is not listening")
            }
            (Phase::Opening | Phase::Resetting | Phase::Ended, _)
            | (_, Packet::Open { .. } | Packet::Accept { .. }) => {}
            (_, Packet::Reset) => {
                self.fail(
                    io::ErrorKind::ConnectionReset,
                    "the other site has ended the link, or has restarted",
                );
                self.phase = Phase::Ended;
            }
            (_, Packet::Data { position, bytes }) => {
                self.phase = Phase::Established;
                self.inbound.insert(position, bytes);
            }
            (_, Packet::Probe { number, .. }) => self.inbound.probed(number),
            (_, Packet::Report(report)) => {
                self.phase = Phase::Established;
                self.apply(&report, now);
            }
        }
    }

    fn apply(&mut self, report: &Report, now: Instant) {
        let was_confirmed = self.outbound.oldest_message_bytes().is_none();
        let has_progressed = self.outbound.apply(report, self.message_bytes);
        let Some(waiting) = &mut self.waiting else { return };
        waiting.report_at = Some(now);
        if has_progressed {
            waiting.progress_at = now;
        }
        // While a slow reader merely withholds credit, the probes stay rare.
        if has_progressed && !was_confirmed {
            (waiting.probes, waiting.probe_at) = (0, waiting.probe_at.min(now + self.probe_delays.first));
        }
    }

    pub(super) fn step(&mut self, now: Instant) -> Step {
        if self.waiting.as_ref().is_some_and(|waiting| now >= waiting.progress_at + self.stall_timeout) {
            self.fail(io::ErrorKind::TimedOut, self.describe_stall(now));
        }
        match self.phase {
            Phase::Ended => return Step::End,
            Phase::Resetting => {
                self.phase = Phase::Ended;
                return Step::Send(self.remote_id, Packet::Reset);
            }
            Phase::Established if self.inbound.is_report_due() => {
                let report = self.inbound.report(Report::max_gaps(self.message_bytes));
                return Step::Send(self.remote_id, Packet::Report(report));
            }
            Phase::Established if !self.outbound.is_busy() => {
                self.waiting = None;
                return Step::Wait(None);
            }
            Phase::Opening | Phase::Confirming | Phase::Established => {}
        }
        let first_probe = if self.is_established() { self.probe_delays.first } else { Duration::ZERO };
        let waiting = self.waiting.get_or_insert_with(|| Waiting::new(now, first_probe));
        // If sending takes longer than the delay, the next probe is always due already.
        if std::mem::take(&mut waiting.has_just_probed)
            && let Some(piece) = self.outbound.next_piece(self.message_bytes)
        {
            return Step::Send(self.remote_id, piece);
        }
        if now >= waiting.probe_at {
            (waiting.probes, waiting.has_just_probed) = (waiting.probes + 1, true);
            waiting.probe_at = now + self.probe_delays.wait_after(waiting.probes);
            return self.probe();
        }
        let wake_at = waiting.probe_at.min(waiting.progress_at + self.stall_timeout);
        let piece = self.outbound.next_piece(self.message_bytes);
        piece.map_or(Step::Wait(Some(wake_at)), |piece| Step::Send(self.remote_id, piece))
    }

    fn probe(&mut self) -> Step {
        let reply_to = self.own_address.clone();
        if self.phase == Phase::Opening {
            return Step::Send(self.id, Packet::Open { message_bytes: self.message_bytes, reply_to });
        }
        Step::Send(
            self.remote_id,
            Packet::Probe { number: self.outbound.next_probe(), from: self.id, reply_to },
        )
    }

    fn describe_stall(&self, now: Instant) -> String {
        let seconds = self.stall_timeout.as_secs();
        let report_at = self.waiting.as_ref().and_then(|waiting| waiting.report_at);
        let is_answering = report_at.is_some_and(|report_at| now < report_at + self.stall_timeout / 2);
        match self.outbound.oldest_message_bytes() {
            Some(bytes) if is_answering => format!(
                "a message of {bytes} bytes {LOST_REPEATEDLY} for {seconds} s, although the other site answers; \
                 check that the medium carries messages of this size unchanged"
            ),
            _ => format!("the other site has confirmed nothing for {seconds} s"),
        }
    }
}
