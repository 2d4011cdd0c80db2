//! [`Transmitter`]: numbers pages, and releases their frames when the line has room. Does no I/O.

use std::collections::VecDeque;
use std::ops::Range;

use tidewire_core::id::{Incarnation, PageId};
use tidewire_core::transport::fragments::{FragmentCutter, counted_bytes};
use tidewire_core::transport::pages::Page;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tokio::time::Instant;

use super::page_batch::OpenPage;
use crate::compression::PageCompressor;
use crate::handshake::PeerWelcome;
use crate::line::Line;
use crate::settings::Settings;

/// The part of a session that deals with bytes on the line.
#[derive(Debug)]
pub(crate) struct Transmitter {
    pub(super) line: Line,
    pub(crate) compressor: PageCompressor,
    /// Frames in the order in which they must arrive: at most one page batch, and the heartbeats that follow it.
    frames: VecDeque<Frame>,
    /// The rest of the part that was first in the queue.
    cutter: FragmentCutter,
    /// The number that the frames of fragments carry.
    session: u64,
    next_page: PageId,
    /// The bytes of all pages so far, as receipts count them.
    counted_bytes: u64,
    /// When the last page batch left.
    pub(super) batch_sent_at: Instant,
}

impl Transmitter {
    pub(super) fn new(welcomed: &PeerWelcome, settings: &Settings, now: Instant) -> Self {
        Self {
            line: Line::of(welcomed, settings),
            compressor: PageCompressor::new(settings.compression, welcomed.unpacks),
            frames: VecDeque::new(),
            cutter: FragmentCutter::default(),
            session: welcomed.session.get(),
            next_page: PageId::new(1),
            counted_bytes: 0,
            batch_sent_at: now,
        }
    }

    /// Completes a page, and gives it the next number.
    pub(super) fn number(&mut self, open: OpenPage, incarnation: Incarnation) -> Page {
        let id = self.next_page;
        self.next_page = id.next();
        open.into_page(id, incarnation)
    }

    /// Returns the place of the next page's parts among the bytes that receipts count.
    pub(super) fn count(&mut self, parts: &[wire::Page]) -> Range<u64> {
        let first_byte = self.counted_bytes;
        self.counted_bytes += parts.iter().map(|part| counted_bytes(part) as u64).sum::<u64>();
        first_byte..self.counted_bytes
    }

    /// Returns whether the link is to be compressed.
    pub(crate) fn compresses(&self) -> bool {
        self.compressor.is_on(&self.line)
    }

    /// Returns whether no frame is waiting for the line.
    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty() && self.cutter.remaining() == 0
    }

    /// Queues frames after those that wait for the line.
    pub(crate) fn enqueue(&mut self, frames: impl IntoIterator<Item = Frame>) {
        self.frames.extend(frames);
    }

    /// Returns the next frame if it may be sent now. A part that is too large for the line leaves in fragments.
    /// `clock_ms` returns the local time.
    pub(crate) fn next_frame(&mut self, now: Instant, clock_ms: impl FnOnce() -> u64) -> Option<Frame> {
        let line = &mut self.line;
        if self.cutter.remaining() == 0 {
            let part = match &mut self.frames.front_mut()?.body {
                Some(Body::Page(part)) => &*part,
                other => {
                    // A heartbeat may have waited behind a large page for minutes, and the peer compares this time with
                    // its own.
                    if let Some(Body::Heartbeat(heartbeat)) = other {
                        heartbeat.clock_ms = clock_ms();
                    }
                    return self.frames.pop_front();
                }
            };
            if !line.has_room() {
                return None;
            }
            let bytes = counted_bytes(part);
            if line.piece_bytes(bytes) == bytes {
                line.send(bytes, now);
                return self.frames.pop_front();
            }
            debug_assert!(line.has_receipts(), "a peer without receipts cannot join fragments");
            self.cutter.start(part);
            self.frames.pop_front();
        }
        line.has_room().then(|| {
            let bytes = line.piece_bytes(self.cutter.remaining());
            line.send(bytes, now);
            Frame::new(self.session, Body::Page(self.cutter.cut(bytes)))
        })
    }
}
