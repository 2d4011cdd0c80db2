//! [`Inbound`]: the receiving direction of a connection, which puts pieces in order and gives credit. It does no I/O.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf, Bytes};
use tokio::io::ReadBuf;

use super::packet::Report;
use super::{FIRST_WINDOW, PIECE_OVERHEAD};

/// Returns the number of positions that a piece takes up in its stream.
pub(super) fn weight(piece: &[u8]) -> u64 {
    piece.len() as u64 + PIECE_OVERHEAD
}

#[derive(Debug)]
pub(super) struct Inbound {
    /// The pieces from `consumed` to `received`.
    ready: VecDeque<Bytes>,
    /// The pieces after a gap, by position.
    early: BTreeMap<u64, Bytes>,
    early_weight: u64,
    consumed: u64,
    received: u64,
    /// The credit in the last report.
    credit: u64,
    pub(super) window: u64,
    latest_probe: u64,
    owes_answer: bool,
}

impl Inbound {
    pub(super) fn new() -> Self {
        Self {
            ready: VecDeque::new(),
            early: BTreeMap::new(),
            early_weight: 0,
            consumed: 0,
            received: 0,
            credit: FIRST_WINDOW,
            window: FIRST_WINDOW,
            latest_probe: 0,
            owes_answer: false,
        }
    }

    /// Stores a piece, unless it is repeated or exceeds the credit.
    pub(super) fn insert(&mut self, position: u64, piece: Bytes) {
        let added = weight(&piece);
        if position < self.received || position.saturating_add(added) > self.credit {
            return;
        }
        if position > self.received {
            // Only pieces that overlap, which no correct sender produces, can add up to more than the window.
            if self.early_weight + added <= self.window && !self.early.contains_key(&position) {
                self.early_weight += added;
                self.early.insert(position, piece);
            }
            return;
        }
        self.received += added;
        self.ready.push_back(piece);
        while let Some(next) = self.early.first_entry().filter(|next| *next.key() <= self.received) {
            let (position, piece) = next.remove_entry();
            self.early_weight -= weight(&piece);
            if position == self.received {
                self.received += weight(&piece);
                self.ready.push_back(piece);
            }
        }
    }

    /// Moves bytes into `buffer`, or none at the end of the stream. Returns `false` if the reader has to wait.
    pub(super) fn read(&mut self, buffer: &mut ReadBuf<'_>) -> bool {
        let is_readable = !self.ready.is_empty();
        while let Some(piece) = self.ready.front_mut().filter(|piece| !piece.is_empty()) {
            let count = piece.len().min(buffer.remaining());
            buffer.put_slice(&piece[..count]);
            piece.advance(count);
            self.consumed += count as u64;
            if !piece.is_empty() {
                break;
            }
            self.consumed += PIECE_OVERHEAD;
            self.ready.pop_front();
        }
        is_readable
    }

    pub(super) fn probed(&mut self, number: u64) {
        self.owes_answer |= number > self.latest_probe;
        self.latest_probe = self.latest_probe.max(number);
    }

    /// Returns whether a probe has arrived, or the reader has freed a quarter of the window.
    pub(super) fn is_report_due(&self) -> bool {
        self.owes_answer || self.consumed + self.window >= self.credit + self.window / 4
    }

    pub(super) fn report(&mut self, max_gaps: usize) -> Report {
        self.owes_answer = false;
        self.credit = self.consumed + self.window;
        let offset = |position: u64| u32::try_from(position - self.received).unwrap_or(u32::MAX);
        let (mut gaps, mut start) = (Vec::new(), 0);
        for (position, piece) in &self.early {
            if offset(*position) > start {
                gaps.push(start..offset(*position));
            }
            start = offset(position + weight(piece));
        }
        // Everything after the last piece is missing too. Only the sender knows whether anything was sent there.
        gaps.push(start..u32::MAX);
        gaps.truncate(max_gaps);
        Report { probe: self.latest_probe, received: self.received, credit: self.credit, gaps }
    }

    #[cfg(test)]
    pub(super) fn stored_bytes(&self) -> usize {
        self.ready.iter().chain(self.early.values()).map(Bytes::len).sum()
    }
}
