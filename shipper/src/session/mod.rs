//! [`Session`]: the state machine of a link after the handshake. It turns log groups into pages and
//! heartbeats, and processes acknowledgements. It does no I/O, and the caller passes in the time.
//!
//! The log is read once for all origins on the link and sent in log order. A page covers only offsets that
//! this log contains, or that it has trimmed and the peer already covers.
//!
//! Two limits apply in turn. The `window` bounds the pages that are not durable at the peer, and so the peer's memory.
//! The `line` bounds the bytes that have not even arrived, and so the queue on the network.

mod closed_timestamps;
mod flow;
mod groups;
mod heartbeat_pace;
mod interest_filter;
pub(super) mod ledger;
mod origin_progress;
mod origins;
mod page_batch;
mod partial_blocks;
mod send_queue;
mod timeouts;
mod window;

use std::collections::BTreeSet;

use tidewire_core::causal::OriginMarks;
use tidewire_core::error::LinkError;
use tidewire_core::feed::{Cursor, Resolved};
use tidewire_core::id::{ClusterId, Hlc, Lsn, OriginTag, PageId, SessionNumber};
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::reports::Pulse;
use tidewire_core::transport::fragments::counted_bytes;
use tidewire_core::transport::marks::{decode_origin, decode_vector, encode_offsets};
use tidewire_core::transport::pages::split;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{LogProgress, TreeIdentity};
use tokio::time::Instant;

use self::closed_timestamps::{ClosedTimestamp, ClosedTimestamps};
use self::flow::FlowState;
use self::groups::SkippedRun;
use self::heartbeat_pace::HeartbeatPace;
use self::ledger::{Ledger, PeerMarks, SentPage};
use self::origins::{Origins, WantedBlocks};
use self::page_batch::{OpenPage, PageBatch};
use self::send_queue::SendQueue;
use self::window::Window;
use crate::compression::PageCompressor;
use crate::error::ShipError;
use crate::handshake::{PeerWelcome, check_incarnation};
use crate::line::Line;
use crate::route::Route;
use crate::settings::Settings;

/// A page batch as it leaves.
#[derive(Debug)]
pub(crate) struct OutgoingBatch {
    pub(crate) frames: Vec<Frame>,
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    /// The size of the pages after any compression.
    pub(crate) sent: u64,
}

/// One link after its Welcome.
#[derive(Debug)]
pub(crate) struct Session {
    number: SessionNumber,
    peer: ClusterId,
    me: TreeIdentity,
    settings: Settings,
    window: Window,
    line: Line,
    queue: SendQueue,
    /// The bytes of all pages so far, as receipts count them.
    queued_bytes: u64,
    compressor: PageCompressor,
    flow: FlowState,
    ledger: Ledger,
    /// The peer's watermarks when the session began, which were checked against the log.
    held_at_start: PeerMarks,
    origins: Origins,
    /// Whether the peer may read only some keys, so that no trace of the others may be sent.
    is_restricted: bool,
    /// The parts that the peer wants of the next group.
    wanted: Option<WantedBlocks>,
    /// Origins whose blocks are skipped on purpose.
    omitted: BTreeSet<OriginTag>,
    forwards: bool,
    /// The origins that the peer had asked for in the Hello, where only those are forwarded.
    asked: Option<BTreeSet<OriginTag>>,
    /// The position up to which the log has been read.
    at: Cursor,
    batch: Option<PageBatch>,
    /// When the last batch left.
    sent_at: Instant,
    skipped: Option<SkippedRun>,
    promises: ClosedTimestamps,
    pace: HeartbeatPace,
    tail_bytes: u64,
    next_page: PageId,
    flushing: bool,
    answered: Cursor,
    /// Bytes that the peer holds back, by its last word.
    held: u64,
    /// When the peer last acknowledged anything, or pages began to be in flight.
    heard_at: Instant,
    /// When something last became durable, more of the oldest page arrived, or something began to wait.
    moved_at: Instant,
    waits: bool,
}

impl Session {
    /// A session that the peer has welcomed, on a route that was agreed.
    pub(crate) fn new(
        peer: ClusterId,
        me: TreeIdentity,
        welcomed: &PeerWelcome,
        route: Route,
        settings: Settings,
        now: Instant,
    ) -> Self {
        let mut promises = ClosedTimestamps::default();
        if route.forwards {
            promises.know(&welcomed.frontier);
        }
        Self {
            number: welcomed.session,
            window: Window::new(&settings, welcomed.credit),
            line: Line::of(welcomed, &settings),
            queue: SendQueue::default(),
            queued_bytes: 0,
            compressor: PageCompressor::new(settings.compression, welcomed.unpacks),
            flow: FlowState::new(&settings, now),
            origins: Origins::new(&route.carried, welcomed.interest.clone()),
            is_restricted: !settings.readable.is_all(),
            wanted: None,
            omitted: route.omitted,
            forwards: route.forwards,
            asked: route.asked,
            held_at_start: route.carried.clone(),
            ledger: Ledger::new(route.carried, route.from),
            at: route.from,
            peer,
            me,
            settings,
            batch: None,
            sent_at: now,
            skipped: None,
            promises,
            pace: HeartbeatPace::default(),
            tail_bytes: 0,
            next_page: PageId::new(1),
            flushing: false,
            answered: route.from,
            held: 0,
            heard_at: now,
            moved_at: now,
            waits: false,
        }
    }

    /// Queues a closed timestamp of the local origin, to be sent after all pages so far. A later one replaces it.
    pub(crate) fn promise(&mut self, resolved: Resolved, tail_bytes: u64) {
        let Resolved { closed, tails } = resolved;
        self.promises.make(self.me.origin(), ClosedTimestamp { closed, tails });
        self.tail_bytes = tail_bytes;
    }

    /// Saves the closed timestamps at the end of the log, to be sent once the log has been read that far.
    ///
    /// # Errors
    /// Fails if they include an origin that the peer does not know. The session must then end.
    pub(crate) fn note_log_end(&mut self, standing: LogProgress) -> Result<(), ShipError> {
        if self.forwards && self.asked.is_none() {
            self.demand_known(standing.progress.frontier.iter().map(|(origin, _)| origin))?;
        }
        let Self { promises, origins, ledger, me, .. } = self;
        let nothing = |origin: OriginTag| Some(OriginMarks::new(origins.incarnation(origin)?, me.partitions));
        promises.free(&standing.progress, nothing, |origin, tails| {
            origins.is_behind(origin, tails, ledger.peer().get(&origin))
        });
        promises.save(standing);
        self.reach();
        Ok(())
    }

    fn reach(&mut self) {
        let Self { promises, origins, me, at, .. } = self;
        let nothing = |origin: OriginTag| {
            origins.incarnation(origin).map(|incarnation| OriginMarks::new(incarnation, me.partitions))
        };
        promises.reach(at.lsn, nothing);
    }

    /// Returns whether the handshake decided to carry `origin` or to leave it out.
    pub(crate) fn knows(&self, origin: OriginTag) -> bool {
        self.origins.incarnation(origin).is_some() || self.omitted.contains(&origin)
    }

    fn demand_known(&self, mut origins: impl Iterator<Item = OriginTag>) -> Result<(), ShipError> {
        match origins.find(|origin| !self.knows(*origin)) {
            Some(origin) => Err(ShipError::NewOrigin { peer: self.peer.clone(), origin }),
            None => Ok(()),
        }
    }

    /// Sends the open page batch without waiting until it is full, until this is set back.
    pub(crate) fn set_flushing(&mut self, flushing: bool) {
        self.flushing = flushing;
    }

    /// Decides whether heartbeats may leave. With a `pulse`, they wait for it unless something depends on them.
    pub(crate) fn set_pace(&mut self, pulse: Option<Pulse>, now: Instant) {
        self.flow.on_time(now);
        if self.flow.has_canary() && self.pace.pulse_at().is_some() {
            // A probe with a timestamp that has been held back would measure that wait too.
            self.promises.discard(self.me.origin());
        }
        let is_urgent = || self.flushing || self.flow.has_canary() || self.promises.has_first();
        self.pace.update(pulse.filter(|_| !is_urgent()), now);
    }

    /// The open page batch, if it is to leave now. Groups that the peer covers by now, because another link brought
    /// them, are left out.
    pub(crate) fn next_batch(&mut self, now: Instant) -> Option<OutgoingBatch> {
        if self.flushing || self.pace.is_due() && self.promises.is_due() {
            self.cover(now);
        }
        self.end_delay(now);
        // While the line is full, the batch keeps growing, which makes it cheaper to send.
        let batch = self.batch.as_ref().filter(|_| self.queue.is_empty() && self.line.has_room())?;
        let bytes = batch.bytes();
        let is_due = batch.is_due || self.flushing || self.window.is_time(bytes, self.ledger.small());
        if !(is_due && self.window.allows(bytes, self.ledger.bytes()) && self.flow.may_leave(bytes, now)) {
            return None;
        }
        if self.ledger.is_empty() {
            (self.heard_at, self.moved_at, self.waits) = (now, now, false);
        }
        let pages = self.batch.take().expect("it was seen a moment ago").into_pages();
        let mut out = OutgoingBatch { frames: Vec::new(), records: 0, bytes: 0, sent: 0 };
        let small = self.window.is_small(bytes);
        let last = pages.len() - 1;
        for (index, open) in pages.into_iter().enumerate() {
            self.send(open, small && index == last, now, &mut out);
        }
        self.flow.note_sent(out.sent);
        self.sent_at = now;
        Some(out)
    }

    fn send(&mut self, mut open: OpenPage, small: bool, at: Instant, out: &mut OutgoingBatch) {
        let (origin, cursor_after) = (open.origin, open.cursor_after);
        let Some(incarnation) = self.origins.incarnation(origin) else { return };
        if !open.leave_out(|block| !self.ledger.lacks(block)) {
            self.ledger.pass(cursor_after);
            return;
        }
        let (bytes, first_hlc) = (open.bytes(), open.first_hlc());
        let page = open.into_page(self.next_page, incarnation);
        self.origins.note_sent(origin, &page.through);
        self.next_page = self.next_page.next();
        let mut parts = split(&page);
        out.sent += bytes.saturating_sub(self.compressor.compress(&mut parts, &self.line));
        // A page that reaches the end of the log need not say where that is.
        let log_end =
            self.flow.take_log_end(origin).filter(|(tails, _)| !self.origins.is_behind(origin, tails, None));
        if let Some((last, (tails, bytes))) = parts.last_mut().zip(log_end) {
            (last.tails, last.tail_bytes) = (encode_tails(&tails), bytes);
        }
        let first_byte = self.queued_bytes;
        self.queued_bytes += parts.iter().map(|part| counted_bytes(part) as u64).sum::<u64>();
        out.frames.extend(parts.into_iter().map(|part| self.frame(Body::Page(part))));
        out.records += page.records();
        out.bytes += bytes;
        self.ledger.push(SentPage {
            origin,
            bytes,
            small,
            through: page.through,
            cursor_after,
            first_hlc,
            at,
            line_bytes: first_byte..self.queued_bytes,
        });
    }

    /// Queues frames behind the pages that wait for the line.
    pub(crate) fn enqueue(&mut self, frames: impl IntoIterator<Item = Frame>) {
        frames.into_iter().for_each(|frame| self.queue.push(frame));
    }

    /// Returns the next queued frame if the line has room for it. `clock_ms` returns the local time.
    pub(crate) fn next_frame(&mut self, now: Instant, clock_ms: impl FnOnce() -> u64) -> Option<Frame> {
        let mut frame = self.queue.pop(&mut self.line, now)?;
        // A heartbeat may have waited behind a large page for minutes, and the peer compares this time with its own.
        if let Some(Body::Heartbeat(heartbeat)) = &mut frame.body {
            heartbeat.clock_ms = clock_ms();
        }
        Some(frame)
    }

    /// Returns whether frames are waiting for the line.
    pub(crate) fn has_queued_frames(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Returns whether the link is to be compressed.
    pub(crate) fn compresses(&self) -> bool {
        self.compressor.is_on(&self.line)
    }

    /// Notes whether the transport compresses small frames.
    pub(crate) fn set_compressed_stream(&mut self, has_stream: bool) {
        self.compressor.has_stream = has_stream;
    }

    /// Returns the heartbeats that are due and whose records have all been sent.
    pub(crate) fn next_heartbeats(&mut self) -> Vec<Frame> {
        if !self.pace.is_due() {
            return Vec::new();
        }
        debug_assert!(
            self.batch.is_some() || !self.promises.is_due() || !self.origins.has_uncovered(),
            "skipped records are covered before the timestamp that passes them"
        );
        // An open batch may wait long for its turn under a rate limit; closed timestamps that do not depend on it need
        // not.
        let due = if self.batch.is_some() { self.promises.take_free() } else { self.promises.take() };
        if due.iter().any(|(origin, _)| *origin == self.me.origin()) {
            self.pace.note_sent();
        }
        due.into_iter().map(|(origin, promise)| self.heartbeat(origin, &promise)).collect()
    }

    fn heartbeat(&mut self, origin: OriginTag, promise: &ClosedTimestamp) -> Frame {
        let canary = origin == self.me.origin() && self.flow.take_canary();
        self.frame(Body::Heartbeat(wire::Heartbeat {
            origin: origin.get(),
            incarnation: promise.tails.incarnation().get(),
            closed: promise.closed.get(),
            tails: encode_tails(&promise.tails),
            tail_bytes: self.tail_bytes,
            canary,
            clock_ms: 0,
        }))
    }

    /// The last frame of an orderly end.
    pub(crate) fn goodbye(&self, reason: &str) -> Frame {
        self.frame(Body::Goodbye(wire::Goodbye { reason: reason.to_owned() }))
    }

    /// Processes a frame from the peer. Returns whether it was an acknowledgement.
    ///
    /// # Errors
    /// Fails if the frame ends the session.
    pub(crate) fn receive(&mut self, frame: Frame, now: Instant) -> Result<bool, ShipError> {
        if frame.session != self.number.get() {
            return Ok(false);
        }
        let peer = self.peer.clone();
        match frame.body {
            Some(Body::Ack(ack)) => self.acknowledge(ack, now).map(|()| true),
            Some(Body::Refusal(wire::Refusal { kind, detail, retry })) => {
                Err(ShipError::Refused { peer, kind, detail, retry })
            }
            Some(Body::Goodbye(wire::Goodbye { reason })) => Err(ShipError::Ended { peer, reason }),
            _ => Err(ShipError::protocol(&peer, "expected an ack, a refusal or a goodbye from the peer")),
        }
    }

    /// Returns the position up to which the log has been read.
    pub(crate) fn at(&self) -> Lsn {
        self.at.lsn
    }

    fn acknowledge(&mut self, mut ack: wire::Ack, now: Instant) -> Result<(), ShipError> {
        let link = |error: LinkError| ShipError::Link { peer: self.peer.clone(), error };
        let before = self.ledger.durable();
        for encoded in &ack.watermarks {
            let Some(agreed) = self.origins.incarnation(OriginTag::new(encoded.origin)) else { continue };
            let (origin, marks) = decode_origin(encoded, self.me.partitions).map_err(link)?;
            if origin == self.me.origin() {
                check_incarnation(Some(&marks), &self.peer, &self.me)?;
            } else if marks.incarnation() != agreed {
                let what = "an ack names a different incarnation of a forwarded origin than was agreed";
                return Err(ShipError::protocol(&self.peer, what));
            }
            self.ledger.advance(origin, &marks);
        }
        if self.forwards {
            self.promises.know(&decode_vector(&ack.frontier).map_err(link)?);
        }
        if self.take_receipt(ack.snapshot_bytes, now)? || self.ledger.durable() != before {
            (self.moved_at, self.waits) = (now, false);
        }
        debug_assert!(self.ledger.durable().lsn <= self.at.lsn, "only what was read can be durable");
        self.heard_at = now;
        self.held = ack.held_bytes;
        if let Some(sent_at) = self.ledger.take_settled().filter(|_| !self.line.has_receipts()) {
            self.line.note_round_trip(now.duration_since(sent_at));
        }
        self.flow.set_pause(ack.pause.take());
        self.window.grant(ack.credit_bytes);
        if ack.refused.is_none() {
            self.check_wanted_origins(&ack.wanted)?;
        }
        match ack.refused {
            Some(wire::PageRefusal { kind, detail, .. }) => {
                Err(ShipError::refused_page(&self.peer, kind, detail))
            }
            None => Ok(()),
        }
    }

    /// Takes the peer's count of received bytes. Returns whether more of the oldest page has arrived. Later pages are no
    /// progress, because they may be piling up behind one that the peer cannot apply.
    fn take_receipt(&mut self, bytes: u64, now: Instant) -> Result<bool, ShipError> {
        let before = self.line.confirmed();
        if self.line.has_receipts() && !self.line.confirm(bytes, now) {
            return Err(ShipError::protocol(&self.peer, "an ack confirms more bytes than were sent"));
        }
        let was_in_transit = self.ledger.oldest().is_some_and(|page| page.line_bytes.end > before);
        Ok(was_in_transit && self.line.confirmed() > before)
    }

    /// Returns how many bytes of the oldest page have arrived, and when that page left.
    pub(crate) fn oldest_page_progress(&self) -> Option<(u64, Instant)> {
        let SentPage { line_bytes, at, .. } = self.ledger.oldest()?;
        Some((self.line.confirmed().clamp(line_bytes.start, line_bytes.end) - line_bytes.start, *at))
    }

    /// Fails if the origins that the peer requests differ from those in the Hello.
    fn check_wanted_origins(&self, wanted: &[u64]) -> Result<(), ShipError> {
        let Some(asked) = &self.asked else { return Ok(()) };
        let others =
            wanted.iter().map(|origin| OriginTag::new(*origin)).filter(|origin| *origin != self.me.origin());
        let wanted: BTreeSet<OriginTag> = others.take(MAX_KNOWN_CLUSTERS).collect();
        if wanted == *asked { Ok(()) } else { Err(ShipError::Asked { peer: self.peer.clone(), wanted }) }
    }

    /// The flow on the link.
    pub(crate) fn flow(&mut self) -> &mut FlowState {
        &mut self.flow
    }

    /// The durable position, if it has moved since it was last asked for.
    pub(crate) fn take_durable(&mut self) -> Option<Cursor> {
        let durable = self.ledger.durable();
        (durable.lsn > self.answered.lsn).then(|| {
            self.answered = durable;
            durable
        })
    }

    /// The pages in flight, and the peer's watermarks.
    pub(crate) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Returns the HLC of the oldest record that has been read but not acknowledged.
    pub(crate) fn oldest(&self) -> Option<Hlc> {
        self.ledger
            .oldest()
            .map(|page| page.first_hlc)
            .or_else(|| self.batch.as_ref().map(PageBatch::first_hlc))
    }

    /// Returns whether any record that has been read is unacknowledged.
    pub(crate) fn has_backlog(&self) -> bool {
        self.batch.is_some() || !self.ledger.is_empty() || self.origins.has_uncovered()
    }

    /// Returns whether all unacknowledged pages are being held back by the peer, which may take hours.
    pub(crate) fn has_arrived(&self) -> bool {
        self.batch.is_none() && self.ledger.bytes() <= self.held
    }

    fn frame(&self, body: Body) -> Frame {
        Frame::new(self.number.get(), body)
    }
}

fn encode_tails(tails: &OriginMarks) -> Vec<wire::PartitionMark> {
    let offsets: Vec<_> = tails.iter().map(|(partition, mark)| (partition, mark.next)).collect();
    encode_offsets(&offsets)
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod relay_tests;
