//! [`Session`]: the state machine of a link after the Hello. It turns frames into pages and heartbeats, and builds
//! acknowledgements. Does no I/O.
//!
//! Each frame is first validated against the terms of the Hello and against earlier frames. A failed check ends the
//! session instead of skipping the frame, because coverage is only correct for an unbroken run of an origin's history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::causal::{OriginMarks, VersionVector, Watermarks};
use tidewire_core::id::{ClusterId, Hlc, Incarnation, OriginTag, PageId, SessionNumber};
use tidewire_core::limits::MAX_GROUP_FRAMES;
use tidewire_core::record::{Block, FormatError, Kind};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::fragments::FragmentJoiner;
use tidewire_core::transport::marks::{decode_offsets, encode_origin, encode_vector};
use tidewire_core::transport::pages::{Assembler, Page};
use tidewire_core::transport::refusal::RefusalCause;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::SEED_PIECE_BYTES;

use crate::admission::faults;
use crate::admission::faults::Fault;
use crate::admission::origin_set::OriginSet;
use crate::protocol::heartbeat::{Beyond, Heartbeat};
use crate::protocol::pause::{Pause, PauseKind};
use crate::protocol::refusal::{Refusal, RefusalKind};
use crate::protocol::seed_front::SeedFront;
use crate::settings::Settings;

/// The terms that Hello and Welcome agreed on.
#[derive(Clone, Debug)]
pub(crate) struct Terms {
    /// This site, whose own records must never come back.
    pub(crate) me: OriginTag,
    /// The peer that ships.
    pub(crate) peer: ClusterId,
    /// The origins that the link carries, with the incarnations of their logs: the peer itself, and those that it
    /// forwards.
    pub(crate) origins: BTreeMap<OriginTag, (ClusterId, Incarnation)>,
    /// Partitions of the tree.
    pub(crate) partitions: u16,
    /// Whether pages may be compressed.
    pub(crate) packs: bool,
    /// Whether only some keys are held here, so that the peer leaves out the others.
    pub(crate) filters: bool,
}

/// The meaning of a frame, once it has been checked.
#[derive(Debug)]
pub(crate) enum Event {
    /// Nothing to do: part of a page, or a frame of another session.
    Nothing,
    /// A complete, validated page, and the end of the peer's log if the peer reported it.
    Page(Page, Option<Beyond>),
    /// A complete page that contains records that can never be applied.
    Faulty(Page, Vec<Fault>),
    /// A validated heartbeat.
    Heartbeat(Heartbeat),
    /// A seed begins.
    SeedBegin(SeedFront),
    /// The next bytes of it.
    SeedBytes(Bytes),
    /// It is whole, and the sender finished it at this HLC.
    SeedEnd(Hlc),
    /// The far side ends the session.
    Goodbye(wire::Goodbye),
}

/// The contents of an acknowledgement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AckContents<'a> {
    /// The watermarks of every origin.
    pub(crate) marks: &'a Watermarks,
    /// How far every origin is applied.
    pub(crate) frontier: &'a VersionVector,
    /// The bytes that the peer may send.
    pub(crate) credit: u64,
    /// Bytes that wait for dependencies.
    pub(crate) held_bytes: u64,
    /// Why the peer is to pause.
    pub(crate) pause: Option<&'a Pause>,
}

/// One link after its Hello.
#[derive(Debug)]
pub(crate) struct Session {
    number: SessionNumber,
    terms: Terms,
    max_record_bytes: usize,
    /// Set if the peer may send parts in fragments.
    joiner: Option<FragmentJoiner>,
    assembler: Assembler,
    sent_marks: SmallMap<OriginTag, OriginMarks>,
    sent_frontier: VersionVector,
    sent_room: (u64, u64),
    sent_pause: Option<PauseKind>,
    /// Whether the peer forwards other origins on demand.
    relays: bool,
    wanted: Vec<u64>,
    sent_wanted: Vec<u64>,
    seed: Seed,
    /// The sites that may not write to the tree. A seed must not contain their writes either.
    barred: OriginSet,
    /// Whether a page may have contained a part of a batch across trees.
    pub(crate) has_parts: bool,
}

/// How far a session is with a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Seed {
    /// None may come.
    Closed,
    /// One may come, before anything else.
    Open,
    /// A seed is in progress, with the numbers of bytes received and acknowledged.
    Coming { bytes: u64, acknowledged: u64 },
}

/// How far an HLC is ahead of the wall clock, if that is too far.
type Skew<'a> = &'a dyn Fn(Hlc) -> Option<Duration>;

impl Session {
    /// Creates a session whose Welcome had the positions in `welcomed`.
    pub(crate) fn new(
        number: SessionNumber,
        terms: Terms,
        settings: &Settings,
        welcomed: AckContents<'_>,
    ) -> Self {
        let assembler = Assembler::new(terms.partitions, settings.max_page_bytes);
        let max_record_bytes = settings.max_record_bytes;
        Self {
            number,
            max_record_bytes,
            joiner: None,
            assembler: if terms.packs { assembler.unpacking(max_record_bytes) } else { assembler },
            sent_marks: welcomed
                .marks
                .iter()
                .filter(|(origin, _)| terms.origins.contains_key(origin))
                .map(|(origin, marks)| (origin, marks.clone()))
                .collect(),
            sent_frontier: welcomed.frontier.clone(),
            sent_room: (welcomed.credit, welcomed.held_bytes),
            sent_pause: None,
            relays: false,
            wanted: Vec::new(),
            sent_wanted: Vec::new(),
            seed: Seed::Closed,
            barred: OriginSet::default(),
            has_parts: false,
            terms,
        }
    }

    /// Allows a seed, as announced in the Welcome. It must not contain writes from the `barred` sites.
    pub(crate) fn open_to_seed(&mut self, barred: OriginSet) {
        (self.seed, self.barred) = (Seed::Open, barred);
    }

    /// Accepts parts in fragments, up to the size of a page.
    pub(crate) fn accept_fragments(&mut self, settings: &Settings) {
        self.joiner = Some(FragmentJoiner::new(settings.max_page_bytes));
    }

    /// Returns whether a page has begun and is not complete.
    pub(crate) fn is_midway(&self) -> bool {
        self.assembler.is_midway() || self.joiner.as_ref().is_some_and(FragmentJoiner::is_midway)
    }

    /// Notes that the peer forwards other origins on demand.
    pub(crate) fn allow_relay_requests(&mut self) {
        self.relays = true;
    }

    /// Sets the origins whose writes the peer is asked for, from the next acknowledgement on.
    pub(crate) fn request_origins(&mut self, wanted: &BTreeSet<OriginTag>) {
        let others = wanted.iter().filter(|origin| self.relays && **origin != self.terms.peer.tag());
        self.wanted = others.map(|origin| origin.get()).collect();
    }

    /// Takes a frame.
    ///
    /// # Errors
    /// The first thing that does not hold; the session is over then.
    pub(crate) fn receive(&mut self, frame: Frame, skew: Skew<'_>) -> Result<Event, Refusal> {
        if frame.session != self.number.get() {
            return Ok(Event::Nothing);
        }
        if let Seed::Coming { .. } = self.seed {
            return self.receive_seed(frame.body);
        }
        match frame.body {
            Some(Body::SnapshotBegin(begin)) if self.seed == Seed::Open => self.begin_seed(&begin),
            Some(Body::Page(message)) => {
                self.seed = Seed::Closed;
                let part = match &mut self.joiner {
                    Some(joiner) => joiner.push(message).map_err(malformed)?,
                    None => Some(message),
                };
                let Some(part) = part else { return Ok(Event::Nothing) };
                let id = PageId::new(part.page_id);
                self.receive_part(part, skew).map_err(|refusal| refusal.of_page(id))
            }
            Some(Body::Heartbeat(heartbeat)) => self.receive_heartbeat(&heartbeat, skew),
            Some(Body::Goodbye(goodbye)) => Ok(Event::Goodbye(goodbye)),
            _ => Err(malformed("expected a page, a heartbeat or a goodbye after the hello")),
        }
    }

    fn begin_seed(&mut self, begin: &wire::SnapshotBegin) -> Result<Event, Refusal> {
        let front = SeedFront::parse(begin)?;
        if let Some((name, _)) = front.origins.iter().find(|(name, _)| self.barred.contains(&name.tag())) {
            let detail = format!(
                "the snapshot from {} may contain writes from {name}, which may not write to this tree on \
                 the receiver; seed from a peer without those writes, or change the rights of {name} on the \
                 receiver",
                self.terms.peer
            );
            return Err(Refusal::new(RefusalKind::NotPermitted, detail));
        }
        self.seed = Seed::Coming { bytes: 0, acknowledged: 0 };
        Ok(Event::SeedBegin(front))
    }

    fn receive_seed(&mut self, body: Option<Body>) -> Result<Event, Refusal> {
        let Seed::Coming { bytes, acknowledged } = self.seed else {
            return Err(malformed("received snapshot data before the start of a snapshot"));
        };
        match body {
            Some(Body::SnapshotChunk(wire::SnapshotChunk { at, bytes: piece, .. })) => {
                if at != bytes || piece.is_empty() || piece.len() > SEED_PIECE_BYTES {
                    return Err(malformed("a snapshot chunk is out of order or has an invalid size"));
                }
                self.seed = Seed::Coming { bytes: bytes + piece.len() as u64, acknowledged };
                Ok(Event::SeedBytes(piece))
            }
            Some(Body::SnapshotEnd(end)) if end.bytes == bytes => {
                Ok(Event::SeedEnd(Hlc::new(end.finished_at)))
            }
            Some(Body::Goodbye(goodbye)) => Ok(Event::Goodbye(goodbye)),
            _ => Err(malformed("expected the next chunk or the end of the snapshot")),
        }
    }

    /// How many bytes of the seed are acknowledged.
    pub(crate) fn seed_acknowledged(&self) -> u64 {
        if let Seed::Coming { acknowledged, .. } = self.seed { acknowledged } else { 0 }
    }

    /// The acknowledgement of the bytes of the seed that are kept.
    pub(crate) fn acknowledge_seed(&mut self, kept: u64, pause: Option<&Pause>) -> Frame {
        if let Seed::Coming { acknowledged, .. } = &mut self.seed {
            *acknowledged = kept;
        }
        let (credit_bytes, held_bytes) = self.sent_room;
        let pause = pause.map(Pause::to_wire);
        let ack = wire::Ack { credit_bytes, held_bytes, snapshot_bytes: kept, pause, ..wire::Ack::default() };
        self.frame(Body::Ack(ack))
    }

    /// Returns the frame with the next sums for a seed by difference.
    pub(crate) fn seed_sums(&self, sums: wire::RangeSums) -> Frame {
        self.frame(Body::Ack(wire::Ack { sums: Some(sums), ..wire::Ack::default() }))
    }

    fn receive_part(&mut self, part: wire::Page, skew: Skew<'_>) -> Result<Event, Refusal> {
        let name = self.check_origin(part.origin, part.incarnation)?.clone();
        let beyond = match part.tails.as_slice() {
            [] => None,
            tails => Some(Beyond {
                tails: decode_offsets(tails, self.terms.partitions).map_err(malformed)?,
                bytes: part.tail_bytes,
            }),
        };
        let page = self.assembler.push(part).map_err(malformed)?;
        let Some(mut page) = page else { return Ok(Event::Nothing) };
        self.check_range(&page)?;
        let (mut closed, mut faults) = (Hlc::ZERO, Vec::new());
        for group in &mut page.groups {
            if group.blocks.len() > MAX_GROUP_FRAMES {
                return Err(malformed("a group has too many blocks"));
            }
            let mut last = closed.next();
            for block in &mut group.blocks {
                faults.append(&mut self.check_block(block, page.incarnation)?);
                if block.first_hlc() < last {
                    return Err(malformed("the groups or blocks of a page are not in timestamp order"));
                }
                last = block.last_hlc();
            }
            if group.closed < last {
                return Err(malformed("a group contains records after its closed timestamp"));
            }
            closed = group.closed;
        }
        check_skew(&name, closed, skew)?;
        Ok(if faults.is_empty() { Event::Page(page, beyond) } else { Event::Faulty(page, faults) })
    }

    fn receive_heartbeat(&mut self, heartbeat: &wire::Heartbeat, skew: Skew<'_>) -> Result<Event, Refusal> {
        let name = self.check_origin(heartbeat.origin, heartbeat.incarnation)?;
        if self.is_midway() {
            return Err(malformed("received a heartbeat between the parts of a page"));
        }
        let closed = Hlc::new(heartbeat.closed);
        check_skew(name, closed, skew)?;
        let tails = decode_offsets(&heartbeat.tails, self.terms.partitions).map_err(malformed)?;
        let (origin, incarnation) = (name.tag(), Incarnation::new(heartbeat.incarnation));
        Ok(Event::Heartbeat(Heartbeat { origin, incarnation, closed, tails, canary: heartbeat.canary }))
    }

    /// The name of an origin that the link carries under this incarnation.
    fn check_origin(&self, origin: u64, incarnation: u64) -> Result<&ClusterId, Refusal> {
        let (origin, incarnation) = (OriginTag::new(origin), Incarnation::new(incarnation));
        let Terms { me, peer, origins, .. } = &self.terms;
        if origin == *me {
            let detail = format!(
                "{peer} sent the receiver's own records back, which a relay never does, so another site or a \
                 copy is running under the receiver's id; give each site an id of its own, and check the \
                 urls under [[peers]] on {peer}"
            );
            return Err(Refusal::new(RefusalKind::OwnOrigin, detail));
        }
        match origins.get(&origin) {
            Some((name, agreed)) if *agreed == incarnation => Ok(name),
            Some((name, agreed)) => {
                let detail = format!(
                    "{peer} announced incarnation {agreed} of the log of {name}, but sent incarnation \
                     {incarnation}"
                );
                Err(Refusal::new(RefusalKind::Incarnation, detail))
            }
            None => {
                let detail =
                    format!("{peer} sent records of origin {origin}, which this link does not carry");
                Err(Refusal::new(RefusalKind::Malformed, detail))
            }
        }
    }

    /// Blocks lie inside the range of their page and never go back. Offsets between them are covered by the range.
    fn check_range(&self, page: &Page) -> Result<(), Refusal> {
        let mut reached = page.after.clone();
        for run in page.blocks().flat_map(Block::runs) {
            match reached.iter_mut().find(|(partition, _)| *partition == run.partition) {
                Some((_, end)) if run.first >= *end => *end = run.end(),
                _ => return Err(malformed("the blocks of a page overlap or start before its range")),
            }
        }
        Ok(())
    }

    /// Finds the records of a block that can never be applied, though the origin wrote them this way.
    fn check_block(&mut self, block: &mut Block, incarnation: Incarnation) -> Result<Vec<Fault>, Refusal> {
        let peer = &self.terms.peer;
        block.verify(incarnation).map_err(|error| match error {
            FormatError::Checksum(_) => {
                let detail = format!(
                    "{error}: the data was damaged in transit or in the log of {peer}; verify that log if \
                     this repeats"
                );
                Refusal::new(RefusalKind::Checksum, detail)
            }
            other => malformed(other),
        })?;
        if block.is_filtered() && !self.terms.filters {
            return Err(malformed("received a filtered block, but the receiver holds all keys"));
        }
        let checked = block.check_and_remember(self.terms.partitions);
        self.has_parts |= checked.as_ref().map_or_else(|_| block.has_parts(), |checked| checked.cross_tree);
        let marks = || block.records().flatten().any(|record| record.kind == Kind::Mark);
        if !block.is_cover() && checked.as_ref().map_or_else(|_| marks(), |checked| checked.marks) {
            return Err(malformed("received a maintenance record, which is never replicated"));
        }
        if checked.is_ok_and(|checked| checked.largest <= self.max_record_bytes) {
            // Nearly every block: it was read once for all that.
            return Ok(Vec::new());
        }
        Ok(faults::find(block, incarnation, self.terms.partitions, self.max_record_bytes))
    }

    /// Builds an acknowledgement with the changes since the last one. Returns `None` if there are none, unless `repeat`
    /// is set.
    pub(crate) fn acknowledge(&mut self, now: AckContents<'_>, repeat: bool) -> Option<Frame> {
        debug_assert!(
            !self.wanted.contains(&self.terms.peer.tag().get()),
            "a peer is no relay of its own writes"
        );
        let room = (now.credit, now.held_bytes);
        let pause = now.pause.map(|pause| pause.kind);
        let moved = |(origin, marks): &(OriginTag, &OriginMarks)| {
            self.terms.origins.contains_key(origin) && self.sent_marks.get(origin) != Some(marks)
        };
        let moved: Vec<_> = now.marks.iter().filter(moved).collect();
        let watermarks: Vec<_> = moved.iter().map(|(origin, marks)| encode_origin(*origin, marks)).collect();
        let risen: VersionVector =
            now.frontier.iter().filter(|(origin, hlc)| *hlc > self.sent_frontier.get(*origin)).collect();
        let same = (room, pause) == (self.sent_room, self.sent_pause) && self.wanted == self.sent_wanted;
        if watermarks.is_empty() && risen.is_empty() && same && !repeat {
            return None;
        }
        self.sent_marks.extend(moved.into_iter().map(|(origin, marks)| (origin, marks.clone())));
        self.sent_frontier.join(&risen);
        (self.sent_room, self.sent_pause) = (room, pause);
        self.sent_wanted.clone_from(&self.wanted);
        Some(self.frame(Body::Ack(wire::Ack {
            watermarks,
            frontier: encode_vector(&risen),
            credit_bytes: now.credit,
            held_bytes: now.held_bytes,
            pause: now.pause.map(Pause::to_wire),
            wanted: self.wanted.clone(),
            ..wire::Ack::default()
        })))
    }

    /// Builds the frames that end a session with a refusal. For a refused page, they include the position to resume
    /// from.
    pub(crate) fn refuse(&self, refusal: &Refusal, now: AckContents<'_>) -> Vec<Frame> {
        let page = refusal.to_page_wire().map(|refused| {
            self.frame(Body::Ack(wire::Ack {
                watermarks: now
                    .marks
                    .iter()
                    .filter(|(origin, _)| self.terms.origins.contains_key(origin))
                    .map(|(origin, marks)| encode_origin(origin, marks))
                    .collect(),
                frontier: encode_vector(now.frontier),
                credit_bytes: 0,
                held_bytes: now.held_bytes,
                refused: Some(refused),
                ..wire::Ack::default()
            }))
        });
        page.into_iter().chain([self.frame(Body::Refusal(refusal.to_wire()))]).collect()
    }

    /// The last frame of an orderly end.
    pub(crate) fn goodbye(&self, reason: &str) -> Frame {
        self.frame(Body::Goodbye(wire::Goodbye { reason: reason.to_owned(), is_stuck: false }))
    }

    fn frame(&self, body: Body) -> Frame {
        Frame::new(self.number.get(), body)
    }
}

/// Checks only the closed timestamp, because it is at or above the HLC of every record before it.
fn check_skew(origin: &ClusterId, closed: Hlc, skew: Skew<'_>) -> Result<(), Refusal> {
    let Some(ahead) = skew(closed) else { return Ok(()) };
    let cause = RefusalCause::ClockAhead(origin.clone());
    let detail = format!(
        "{cause} {} ms ahead of the receiver's, which exceeds the limit; synchronize both \
         clocks. If they already agree, that clock was ahead earlier: use `tidewire serve --accept-clock` to \
         accept its writes",
        ahead.as_millis()
    );
    Err(Refusal::new(RefusalKind::ClockSkew, detail))
}

pub(crate) fn malformed(what: impl std::fmt::Display) -> Refusal {
    Refusal::new(
        RefusalKind::Malformed,
        format!("{what}; upgrade the older of the two sites, or report a bug"),
    )
}

#[cfg(test)]
#[path = "session_tests.rs"]
mod tests;
