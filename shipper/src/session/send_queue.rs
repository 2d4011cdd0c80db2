//! [`SendQueue`]: the pages that wait for room on the line, and the heartbeats that must follow them. Does no I/O.

use std::collections::VecDeque;

use tidewire_core::transport::fragments::{FragmentCutter, counted_bytes};
use tidewire_core::transport::wire::{Frame, frame::Body};
use tokio::time::Instant;

use crate::line::Line;

/// Frames in the order in which they must arrive. It holds at most one page batch.
#[derive(Debug, Default)]
pub(crate) struct SendQueue {
    frames: VecDeque<Frame>,
    /// The rest of the part that was first in the queue, and the session that it belongs to.
    cutter: FragmentCutter,
    session: u64,
}

impl SendQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty() && self.cutter.remaining() == 0
    }

    pub(crate) fn push(&mut self, frame: Frame) {
        self.frames.push_back(frame);
    }

    /// Returns the next frame if it may be sent now. A part that is too large for the line leaves in fragments.
    pub(crate) fn pop(&mut self, line: &mut Line, now: Instant) -> Option<Frame> {
        if self.cutter.remaining() == 0 {
            let Frame { session, body: Some(Body::Page(part)) } = self.frames.front()? else {
                return self.frames.pop_front();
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
            self.session = *session;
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
