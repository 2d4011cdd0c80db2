//! [`Session`]: the state machine of a link after the handshake. It turns log groups into pages and
//! heartbeats, and processes acknowledgements. It does no I/O, and the caller passes in the time.
//!
//! The log is read once for all origins on the link and sent in log order. A page covers only offsets that
//! this log contains, or that it has trimmed and the peer already covers.
//!
//! Two limits apply in turn. The `window` bounds the pages that are not durable at the peer, and so the peer's memory.
//! The `line` bounds the bytes that have not even arrived, and so the queue on the network.
//!
//! The session only coordinates its parts. In the order in which a record meets them:
//!
//! | Part | Job |
//! |---|---|
//! | [`PageBuilder`] | Selects the records that the peer needs, and collects them in the open page batch. |
//! | [`Window`], [`FlowState`] | Decide when that batch may leave. |
//! | [`Transmitter`] | Releases its frames as the line has room. |
//! | [`Heartbeats`] | Sends closed timestamps after the records that they cover. |
//! | [`Ledger`] | Tracks the pages until they are durable at the peer. |
//! | [`PeerWatchdog`] | Notices when that takes too long. |

mod closed_timestamps;
mod flow;
mod heartbeats;
mod interest_filter;
pub(super) mod ledger;
mod origin_progress;
mod origins;
mod page_batch;
mod page_builder;
mod partial_blocks;
mod terms;
mod transmitter;
mod watchdog;
mod window;

use tidewire_core::error::LinkError;
use tidewire_core::feed::{Cursor, Resolved};
use tidewire_core::id::{ClusterId, Hlc, Lsn, OriginTag};
use tidewire_core::record::Group;
use tidewire_core::reports::Pulse;
use tidewire_core::transport::marks::{decode_origin, decode_vector};
use tidewire_core::transport::pages::split;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{LogProgress, TreeIdentity};
use tokio::time::{Duration, Instant};

use self::flow::FlowState;
use self::heartbeats::{Heartbeats, encode_tails};
use self::ledger::{Ledger, SentPage};
use self::page_batch::{OpenPage, PageBatch};
use self::page_builder::PageBuilder;
use self::terms::SessionTerms;
use self::transmitter::Transmitter;
use self::watchdog::PeerWatchdog;
use self::window::Window;
use crate::error::ShipError;
use crate::handshake::{PeerWelcome, check_incarnation};
use crate::route::Route;
use crate::settings::Settings;

/// How long after the previous page a small one waits for more records.
const SMALL_PAGE_DELAY: Duration = Duration::from_millis(5);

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
    terms: SessionTerms,
    builder: PageBuilder,
    window: Window,
    pub(crate) flow: FlowState,
    pub(crate) transmitter: Transmitter,
    heartbeats: Heartbeats,
    pub(crate) ledger: Ledger,
    watchdog: PeerWatchdog,
    /// Whether the open page batch and the heartbeats leave without waiting for more records or for a pulse.
    pub(crate) is_flushing: bool,
}

impl Session {
    /// A session that the peer has welcomed, on a route that was agreed.
    pub(crate) fn new(
        peer: ClusterId,
        me: TreeIdentity,
        welcomed: &PeerWelcome,
        route: Route,
        settings: &Settings,
        now: Instant,
    ) -> Self {
        let builder = PageBuilder::new(&route, welcomed.interest.clone(), settings);
        let Route { carried, omitted: mut known_origins, from, forwards, requested_origins, .. } = route;
        known_origins.extend(carried.keys());
        let mut heartbeats = Heartbeats::default();
        if forwards {
            heartbeats.timestamps.know(&welcomed.frontier);
        }
        Self {
            terms: SessionTerms {
                number: welcomed.session,
                peer,
                me,
                forwards,
                known_origins,
                requested_origins,
            },
            builder,
            window: Window::new(settings, welcomed.credit),
            flow: FlowState::new(settings, now),
            transmitter: Transmitter::new(welcomed, settings, now),
            heartbeats,
            ledger: Ledger::new(carried, from),
            watchdog: PeerWatchdog::new(settings, now),
            is_flushing: false,
        }
    }

    /// Whether a group can be offered now; if not, the open page batch has to leave first, and is marked as due.
    pub(crate) fn has_room(&mut self, group: &Group) -> bool {
        let bytes = self.builder.bytes_to_send(group, &self.ledger);
        let Some(batch) = &mut self.builder.batch else { return true };
        let fits = bytes == 0 || self.window.fits(batch.bytes(), bytes, self.transmitter.line.page_bytes());
        batch.is_due |= !fits;
        fits
    }

    /// Adds a group for which there is room. `cursor_after` is the log position after it.
    ///
    /// # Errors
    /// Fails without adding the group if the peer does not know its origin, or would see keys that it may not read. The
    /// session must then end.
    pub(crate) fn offer(
        &mut self,
        group: &Group,
        cursor_after: Cursor,
        now: Instant,
    ) -> Result<(), ShipError> {
        self.terms.check_known(group.blocks().iter().map(|framed| framed.block.origin()))?;
        let was_idle = self.is_idle();
        self.builder.add(group, cursor_after, &self.terms, &mut self.ledger, now)?;
        self.note_new_work(was_idle, now);
        self.release_timestamps();
        Ok(())
    }

    /// Covers the records that were left out so far.
    fn cover(&mut self, now: Instant) {
        let was_idle = self.is_idle();
        self.builder.cover(&mut self.ledger);
        self.note_new_work(was_idle, now);
    }

    /// Returns whether no page is open or in flight.
    fn is_idle(&self) -> bool {
        self.builder.batch.is_none() && self.ledger.is_empty()
    }

    /// Starts the wait for the peer when an idle session has opened a page, so that the idle time is not taken for a stall.
    fn note_new_work(&mut self, was_idle: bool, now: Instant) {
        if was_idle && self.builder.batch.is_some() {
            self.watchdog.moved_at = now;
        }
    }

    /// Returns how many records were left out for the interest of the peer since the previous call.
    pub(crate) fn count_left_out(&mut self) -> u64 {
        self.builder.origins.count_left_out()
    }

    /// Queues a closed timestamp of the local origin, to be sent after all pages so far. A later one replaces it.
    pub(crate) fn queue_timestamp(&mut self, resolved: Resolved, tail_bytes: u64) {
        self.heartbeats.queue(self.terms.me.origin(), resolved, tail_bytes);
    }

    /// Saves the closed timestamps at the end of the log, to be sent once the log has been read that far.
    ///
    /// # Errors
    /// Fails if they include an origin that the peer does not know. The session must then end.
    pub(crate) fn note_log_end(&mut self, log_end: LogProgress) -> Result<(), ShipError> {
        self.terms.check_known(log_end.progress.frontier.iter().map(|(origin, _)| origin))?;
        let (origins, timestamps) = (&self.builder.origins, &mut self.heartbeats.timestamps);
        let empty_marks = |origin| origins.empty_marks(origin, self.terms.me.partitions);
        timestamps.free(&log_end.progress, empty_marks, |origin, tails| {
            origins.is_behind(origin, tails, self.ledger.peer().get(&origin))
        });
        timestamps.save(log_end);
        self.release_timestamps();
        Ok(())
    }

    /// Makes the saved timestamps due if the log has been read up to them.
    fn release_timestamps(&mut self) {
        let empty_marks = |origin| self.builder.origins.empty_marks(origin, self.terms.me.partitions);
        self.heartbeats.timestamps.reach(self.builder.read_position.lsn, empty_marks);
    }

    /// Returns whether the handshake decided to carry `origin` or to leave it out.
    pub(crate) fn knows(&self, origin: OriginTag) -> bool {
        self.terms.known_origins.contains(&origin)
    }

    /// Decides whether heartbeats may leave. With a `pulse`, they wait for it unless something depends on them.
    pub(crate) fn set_pace(&mut self, pulse: Option<Pulse>, now: Instant) {
        self.flow.on_time(now);
        if self.flow.has_canary() && self.heartbeats.pulse_at().is_some() {
            // A probe with a timestamp that has been held back would measure that wait too.
            self.heartbeats.timestamps.discard(self.terms.me.origin());
        }
        self.heartbeats.set_pace(pulse.filter(|_| !self.is_flushing && !self.flow.has_canary()), now);
    }

    /// The open page batch, if it is to leave now. Groups that the peer covers by now, because another link brought
    /// them, are left out.
    pub(crate) fn next_batch(&mut self, now: Instant) -> Option<OutgoingBatch> {
        if self.is_flushing || self.heartbeats.may_leave() && self.heartbeats.timestamps.is_due() {
            self.cover(now);
        }
        self.end_delay(now);
        // While the line is full, the batch keeps growing, which makes it cheaper to send.
        let batch = self
            .builder
            .batch
            .as_ref()
            .filter(|_| self.transmitter.is_empty() && self.transmitter.line.has_room())?;
        let bytes = batch.bytes();
        let is_due = batch.is_due || self.is_flushing || self.window.is_time(bytes, self.ledger.small());
        if !(is_due && self.window.allows(bytes, self.ledger.bytes()) && self.flow.may_leave(bytes, now)) {
            return None;
        }
        if self.ledger.is_empty() {
            self.watchdog.heard_at = now;
            self.watchdog.note_progress(now);
        }
        let pages = self.builder.batch.take().expect("it was seen a moment ago").into_pages();
        let mut out = OutgoingBatch { frames: Vec::new(), records: 0, bytes: 0, sent: 0 };
        let small = self.window.is_small(bytes);
        let last = pages.len() - 1;
        for (index, open) in pages.into_iter().enumerate() {
            self.send(open, small && index == last, now, &mut out);
        }
        self.flow.note_sent(out.sent);
        self.transmitter.batch_sent_at = now;
        Some(out)
    }

    /// Adds the frames of a page to `out`, and enters the page in the ledger.
    fn send(&mut self, mut open: OpenPage, small: bool, now: Instant, out: &mut OutgoingBatch) {
        let Self { terms, builder: PageBuilder { origins, .. }, flow, transmitter, ledger, .. } = self;
        let (origin, cursor_after) = (open.origin, open.cursor_after);
        debug_assert_ne!(origin, terms.peer.tag(), "a write is never sent back to its origin");
        let Some(incarnation) = origins.incarnation(origin) else { return };
        if !open.leave_out(|block| !ledger.lacks(block)) {
            ledger.pass(cursor_after);
            return;
        }
        let (bytes, first_hlc) = (open.bytes(), open.first_hlc());
        let page = transmitter.number(open, incarnation);
        origins.note_sent(origin, &page.through);
        let mut parts = split(&page);
        out.sent += bytes.saturating_sub(transmitter.compressor.compress(&mut parts, &transmitter.line));
        // A page that reaches the end of the log need not say where that is.
        let log_end = flow.take_log_end(origin).filter(|(tails, _)| !origins.is_behind(origin, tails, None));
        if let Some((last, (tails, bytes))) = parts.last_mut().zip(log_end) {
            (last.tails, last.tail_bytes) = (encode_tails(&tails), bytes);
        }
        let line_bytes = transmitter.count(&parts);
        out.frames.extend(parts.into_iter().map(|part| terms.frame(Body::Page(part))));
        out.records += page.records();
        out.bytes += bytes;
        let through = page.through;
        ledger.push(SentPage {
            origin,
            bytes,
            small,
            through,
            cursor_after,
            first_hlc,
            sent_at: now,
            line_bytes,
        });
    }

    /// Returns the heartbeats that are due and whose records have all been sent.
    pub(crate) fn next_heartbeats(&mut self) -> Vec<Frame> {
        if !self.heartbeats.may_leave() {
            return Vec::new();
        }
        let has_open_batch = self.builder.batch.is_some();
        debug_assert!(
            has_open_batch || !self.heartbeats.timestamps.is_due() || !self.builder.origins.has_uncovered(),
            "skipped records are covered before the timestamp that passes them"
        );
        self.heartbeats.take(has_open_batch, &self.terms, &mut self.flow)
    }

    /// The last frame of an orderly end.
    pub(crate) fn goodbye(&self, reason: &str) -> Frame {
        self.terms.frame(Body::Goodbye(wire::Goodbye { reason: reason.to_owned(), is_stuck: false }))
    }

    /// Processes a frame from the peer. Returns whether it was an acknowledgement.
    ///
    /// # Errors
    /// Fails if the frame ends the session.
    pub(crate) fn receive(&mut self, frame: Frame, now: Instant) -> Result<bool, ShipError> {
        if frame.session != self.terms.number.get() {
            return Ok(false);
        }
        let peer = &self.terms.peer;
        match frame.body {
            Some(Body::Ack(ack)) => self.acknowledge(ack, now).map(|()| true),
            Some(Body::Refusal(wire::Refusal { kind, detail, retry })) => {
                Err(ShipError::Refused { peer: peer.clone(), kind, detail, retry })
            }
            Some(Body::Goodbye(wire::Goodbye { reason, .. })) => {
                Err(ShipError::Ended { peer: peer.clone(), reason })
            }
            _ => Err(ShipError::protocol(peer, "expected an ack, a refusal or a goodbye from the peer")),
        }
    }

    /// Returns the position up to which the log has been read.
    pub(crate) fn read_position(&self) -> Lsn {
        self.builder.read_position.lsn
    }

    fn acknowledge(&mut self, mut ack: wire::Ack, now: Instant) -> Result<(), ShipError> {
        let link = |error: LinkError| ShipError::Link { peer: self.terms.peer.clone(), error };
        let before = self.ledger.durable();
        for encoded in &ack.watermarks {
            let Some(agreed) = self.builder.origins.incarnation(OriginTag::new(encoded.origin)) else {
                continue;
            };
            let (origin, marks) = decode_origin(encoded, self.terms.me.partitions).map_err(link)?;
            if origin == self.terms.me.origin() {
                check_incarnation(Some(&marks), &self.terms.peer, &self.terms.me)?;
            } else if marks.incarnation() != agreed {
                let what = "an ack names a different incarnation of a forwarded origin than was agreed";
                return Err(ShipError::protocol(&self.terms.peer, what));
            }
            self.ledger.advance(origin, &marks);
        }
        if self.terms.forwards {
            self.heartbeats.timestamps.know(&decode_vector(&ack.frontier).map_err(link)?);
        }
        if self.take_receipt(ack.snapshot_bytes, now)? || self.ledger.durable() != before {
            self.watchdog.note_progress(now);
        }
        debug_assert!(
            self.ledger.durable().lsn <= self.builder.read_position.lsn,
            "only what was read can be durable"
        );
        self.watchdog.heard_at = now;
        self.watchdog.bytes_held_by_peer = ack.held_bytes;
        if let Some(sent_at) = self.ledger.take_settled().filter(|_| !self.transmitter.line.has_receipts()) {
            self.transmitter.line.note_round_trip(now.duration_since(sent_at));
        }
        self.flow.set_pause(ack.pause.take());
        self.window.grant(ack.credit_bytes);
        if ack.refused.is_none() {
            self.terms.check_requested(&ack.wanted)?;
        }
        match ack.refused {
            Some(wire::PageRefusal { kind, detail, .. }) => {
                Err(ShipError::refused_page(&self.terms.peer, kind, detail))
            }
            None => Ok(()),
        }
    }

    /// Takes the peer's count of received bytes. Returns whether more of the oldest page has arrived. Later pages are no
    /// progress, because they may be piling up behind one that the peer cannot apply.
    fn take_receipt(&mut self, bytes: u64, now: Instant) -> Result<bool, ShipError> {
        let line = &mut self.transmitter.line;
        let before = line.confirmed();
        if line.has_receipts() && !line.confirm(bytes, now) {
            return Err(ShipError::protocol(&self.terms.peer, "an ack confirms more bytes than were sent"));
        }
        let was_in_transit = self.ledger.oldest().is_some_and(|page| page.line_bytes.end > before);
        Ok(was_in_transit && line.confirmed() > before)
    }

    /// Returns how many bytes of the oldest page have arrived, and when that page left.
    pub(crate) fn oldest_page_progress(&self) -> Option<(u64, Instant)> {
        let SentPage { line_bytes, sent_at, .. } = self.ledger.oldest()?;
        let confirmed = self.transmitter.line.confirmed().clamp(line_bytes.start, line_bytes.end);
        Some((confirmed - line_bytes.start, *sent_at))
    }

    /// When to call [`on_time`](Self::on_time) next.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let Self { watchdog, transmitter: Transmitter { line, .. }, .. } = self;
        let stalls_at = (self.is_owed() && !watchdog.is_stalled).then(|| watchdog.stalls_at(line));
        let silent_at = watchdog.silent_at(&self.ledger, line);
        let timers =
            [stalls_at, silent_at, self.flow.turn_at(), self.builder.cover_at(), self.small_page_at()];
        timers.into_iter().chain([self.heartbeats.pulse_at()]).flatten().min()
    }

    /// Acts on the timers that have expired.
    ///
    /// # Errors
    /// Fails if the peer has been silent for too long. The session must then end.
    pub(crate) fn on_time(&mut self, now: Instant) -> Result<(), ShipError> {
        let line = &self.transmitter.line;
        if self.watchdog.silent_at(&self.ledger, line).is_some_and(|deadline| deadline <= now) {
            let silence = now.duration_since(self.watchdog.heard_at);
            return Err(ShipError::Silent { peer: self.terms.peer.clone(), silence });
        }
        self.watchdog.is_stalled = self.is_owed() && self.watchdog.stalls_at(line) <= now;
        self.flow.on_time(now);
        if self.builder.cover_at().is_some_and(|deadline| deadline <= now) {
            self.cover(now);
        }
        self.end_delay(now);
        Ok(())
    }

    /// When the open batch stops waiting for an acknowledgement. Only receipts keep such pages from flooding a slow line,
    /// and a peer that holds back pages gains nothing from more of them.
    fn small_page_at(&self) -> Option<Instant> {
        let is_waiting = self.builder.batch.as_ref().is_some_and(|batch| !batch.is_due);
        (is_waiting && self.transmitter.line.has_receipts() && self.watchdog.bytes_held_by_peer == 0)
            .then(|| self.transmitter.batch_sent_at + SMALL_PAGE_DELAY)
    }

    /// Marks the open batch as due if it has waited long enough.
    fn end_delay(&mut self, now: Instant) {
        if self.small_page_at().is_some_and(|deadline| deadline <= now) {
            self.builder.batch.iter_mut().for_each(|batch| batch.is_due = true);
        }
    }

    /// Whether anything waits for the peer, not for its own turn under a limit.
    fn is_owed(&self) -> bool {
        !self.ledger.is_empty() || self.builder.batch.is_some() && self.flow.turn_at().is_none()
    }

    /// Returns when the peer last made progress.
    pub(crate) fn moved_at(&self) -> Instant {
        self.watchdog.moved_at
    }

    /// Returns why the link is waiting, if the peer has asked for a pause or nothing has become durable for long.
    pub(crate) fn wait_reason(&self) -> Option<String> {
        let peer = &self.terms.peer;
        self.flow
            .paused(peer)
            .or_else(|| self.watchdog.stall_reason(peer, self.window.credit(), self.ledger.bytes()))
    }

    /// Returns the HLC of the oldest record that has been read but not acknowledged.
    pub(crate) fn oldest(&self) -> Option<Hlc> {
        self.ledger
            .oldest()
            .map(|page| page.first_hlc)
            .or_else(|| self.builder.batch.as_ref().map(PageBatch::first_hlc))
    }

    /// Returns whether any record that has been read is unacknowledged.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.is_idle() || self.builder.origins.has_uncovered()
    }

    /// Returns whether all unacknowledged pages are being held back by the peer, which may take hours.
    pub(crate) fn has_arrived(&self) -> bool {
        self.builder.batch.is_none() && self.ledger.bytes() <= self.watchdog.bytes_held_by_peer
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod relay_tests;
