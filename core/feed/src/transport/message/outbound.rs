//! [`Outbound`]: the sending direction of a connection, which cuts a stream into pieces and keeps each until it is
//! confirmed. It does no I/O.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use super::inbound::weight;
use super::packet::{DATA_HEADER_BYTES, Packet, Report};
use super::{FIRST_WINDOW, MAX_WINDOW, PIECE_OVERHEAD, WINDOW_MESSAGES};

/// A piece is not cut below this size to fit the remaining credit. It is far less than any window.
const MIN_CUT_BYTES: usize = 4096;

/// Returns the window of a connection whose caller has been admitted.
pub(super) fn full_window(message_bytes: usize) -> u64 {
    (WINDOW_MESSAGES * (message_bytes as u64 + PIECE_OVERHEAD)).clamp(FIRST_WINDOW, MAX_WINDOW)
}

#[derive(Debug)]
struct SentPiece {
    position: u64,
    bytes: Bytes,
    /// The number of probes that had been sent when this piece was last sent.
    probes_before: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamEnd {
    Open,
    Queued,
    Sent,
}

#[derive(Debug)]
pub(super) struct Outbound {
    unsent: BytesMut,
    end: StreamEnd,
    unconfirmed: VecDeque<SentPiece>,
    /// The positions of the pieces to send again.
    lost: VecDeque<u64>,
    position: u64,
    credit: u64,
    probes: u64,
    answered_probe: u64,
}

impl Outbound {
    pub(super) fn new() -> Self {
        Self {
            unsent: BytesMut::new(),
            end: StreamEnd::Open,
            unconfirmed: VecDeque::new(),
            lost: VecDeque::new(),
            position: 0,
            credit: FIRST_WINDOW,
            probes: 0,
            answered_probe: 0,
        }
    }

    /// Takes as many of `bytes` as there is room for, and returns their number.
    pub(super) fn write(&mut self, bytes: &[u8], message_bytes: usize) -> usize {
        let room = (2 * message_bytes).max(4 * MIN_CUT_BYTES) - self.unsent.len();
        let count = bytes.len().min(room);
        self.unsent.extend_from_slice(&bytes[..count]);
        count
    }

    pub(super) fn finish(&mut self) {
        if self.end == StreamEnd::Open {
            self.end = StreamEnd::Queued;
        }
    }

    fn has_unsent(&self) -> bool {
        !self.unsent.is_empty() || self.end == StreamEnd::Queued
    }

    /// Returns whether anything still has to be sent or confirmed.
    pub(super) fn is_busy(&self) -> bool {
        self.has_unsent() || !self.unconfirmed.is_empty()
    }

    /// Returns the size of the oldest unconfirmed message.
    pub(super) fn oldest_message_bytes(&self) -> Option<usize> {
        self.unconfirmed.front().map(|oldest| DATA_HEADER_BYTES + oldest.bytes.len())
    }

    pub(super) fn next_probe(&mut self) -> u64 {
        self.probes += 1;
        self.probes
    }

    /// Returns a lost piece, or else a new one if there is credit for it.
    pub(super) fn next_piece(&mut self, message_bytes: usize) -> Option<Packet> {
        while let Some(position) = self.lost.pop_front() {
            if let Ok(index) = self.unconfirmed.binary_search_by_key(&position, |piece| piece.position) {
                let piece = &mut self.unconfirmed[index];
                piece.probes_before = self.probes;
                return Some(Packet::Data { position, bytes: piece.bytes.clone() });
            }
        }
        let wanted = self.unsent.len().min(message_bytes - DATA_HEADER_BYTES);
        let room = usize::try_from(self.credit.checked_sub(self.position + PIECE_OVERHEAD)?).ok()?;
        if !self.has_unsent() || room < wanted.min(MIN_CUT_BYTES) {
            return None;
        }
        if wanted == 0 {
            self.end = StreamEnd::Sent;
        }
        let (position, bytes) = (self.position, self.unsent.split_to(wanted.min(room)).freeze());
        self.position += weight(&bytes);
        self.unconfirmed.push_back(SentPiece { position, bytes: bytes.clone(), probes_before: self.probes });
        Some(Packet::Data { position, bytes })
    }

    /// Applies a report. Returns whether it shows progress: it confirms a piece, or leaves none unconfirmed.
    pub(super) fn apply(&mut self, report: &Report, message_bytes: usize) -> bool {
        if report.received > self.position || report.probe > self.probes {
            return false;
        }
        let confirmed = self.unconfirmed.partition_point(|piece| piece.position < report.received);
        self.unconfirmed.drain(..confirmed);
        self.credit = self.credit.max(report.credit.min(report.received + full_window(message_bytes)));
        if report.probe >= self.answered_probe {
            self.answered_probe = report.probe;
            // A missing piece may still be in flight. It counts as lost if a probe that was sent after it has arrived.
            // This needs no estimate of the round trip, and never floods a slow medium with copies.
            let is_lost = |piece: &&SentPiece| {
                let offset = u32::try_from(piece.position - report.received).unwrap_or(u32::MAX);
                piece.probes_before < report.probe && report.gaps.iter().any(|gap| gap.contains(&offset))
            };
            self.lost = self.unconfirmed.iter().filter(is_lost).map(|piece| piece.position).collect();
        }
        confirmed > 0 || self.unconfirmed.is_empty()
    }
}
