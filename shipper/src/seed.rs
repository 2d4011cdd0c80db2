//! Seeds a peer by sending the whole applied state instead of log pages.
//!
//! The shipper first retains the log from its current end, then records the position, and then reads the
//! state. In any other order, records after the position could be trimmed before the peer receives them. The
//! session ends after the seed, and the next one resumes from the recorded position.
//!
//! If the peer has kept a part of an interrupted seed, the shipper sends only the rest, and retains the log from that
//! seed's position. If it has most of the tree, the shipper first waits for its sums, and leaves out the rows that match.

mod pace;
mod waiting;

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::dead_letters::{Dropped, DroppedWrites};
use tidewire_core::error::LinkError;
use tidewire_core::id::{ClusterId, Hlc, OriginTag};
use tidewire_core::transport::Link;
use tidewire_core::transport::marks::encode_vector;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{Feature, LogView, ResumePoint, SeedReader};
use tokio::time::{Instant, sleep_until};

use self::pace::SeedPace;
use crate::error::ShipError;
use crate::handshake::{PeerWelcome, check_features};
use crate::line::Line;
use crate::outbox::Outbox;
use crate::sink::Shipper;
use crate::status::Transfer;

/// The kinds of refusal after which the peer keeps the part of a seed that it has.
const TEMPORARY: [RefusalKind; 3] = [RefusalKind::Busy, RefusalKind::Paused, RefusalKind::ShuttingDown];

/// A peer without receipts acknowledges a seed only after this many bytes, and at its end.
const ACK_BYTES: u64 = 1024 * 1024;

/// The conditions under which a peer accepts a seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SeedTerms {
    /// Whether the peer wants a seed even if the local log has all the records that it needs.
    pub(crate) now: bool,
    /// Whether the seed replaces the peer's copy. This site decides that.
    pub(crate) replaces: bool,
    /// Otherwise, the peer accepts a seed if the log lacks records that it needs from one of these origins.
    pub(crate) origins: Vec<OriginTag>,
    /// The place at which the peer can resume an interrupted seed from this site, or empty.
    pub(crate) resume_token: Bytes,
    /// The average size of the ranges if the peer takes a seed by difference, or 0.
    pub(crate) range_bytes: u32,
}

impl SeedTerms {
    /// Returns whether the peer accepts a seed in place of trimmed records from `origin`.
    pub(crate) fn cover(&self, origin: OriginTag) -> bool {
        self.now || self.origins.contains(&origin)
    }
}

/// The unacknowledged bytes of a seed, within a bound. Does no I/O.
#[derive(Debug)]
struct SeedWindow {
    number: u64,
    bound: u64,
    line: Line,
    /// How far the peer says that it is with merging the seed.
    import_progress: Option<u64>,
    /// Whether the peer has yet to send the last sums for a seed by difference, and how many frames of them it has sent.
    awaits_sums: bool,
    frames_of_sums: u64,
    sent: u64,
    acknowledged: u64,
    whole: bool,
    heard_at: Instant,
}

impl SeedWindow {
    fn new(number: u64, bound: u64, line: Line) -> Self {
        let heard_at = Instant::now();
        Self {
            number,
            bound,
            line,
            import_progress: None,
            awaits_sums: false,
            frames_of_sums: 0,
            sent: 0,
            acknowledged: 0,
            whole: false,
            heard_at,
        }
    }

    fn has_room(&self) -> bool {
        !self.awaits_sums && !self.whole && self.sent - self.acknowledged < self.bound && self.line.has_room()
    }

    /// Returns a number that grows with every byte that is sent or acknowledged. It is the maximum once the peer has
    /// the whole seed, because sending another one gets no further.
    fn position(&self, resumed_bytes: u64) -> u64 {
        if self.whole && self.acknowledged == self.sent {
            return u64::MAX;
        }
        resumed_bytes.saturating_mul(2).saturating_add(self.frames_of_sums + self.sent + self.acknowledged)
    }

    /// Restarts the wait for the peer unless it owes an acknowledgement already. Call this before sending a frame.
    fn excuse_silence(&mut self, now: Instant) {
        let owed_from = if self.line.has_receipts() { 1 } else { ACK_BYTES };
        if self.sent - self.acknowledged < owed_from {
            self.heard_at = now;
        }
    }

    fn begin(&self, seed: &dyn SeedReader, begin: wire::SnapshotBegin) -> Frame {
        let partners = seed.partners();
        let begin = wire::SnapshotBegin {
            partner_trees: partners.trees.iter().map(|tree| tree.get()).collect(),
            partially_seeded: encode_vector(&partners.partially_seeded),
            ..begin
        };
        Frame::new(self.number, Body::SnapshotBegin(begin))
    }

    /// Returns the frame for the next piece.
    fn send(&mut self, bytes: Bytes, point: Option<ResumePoint>) -> Frame {
        let at = self.sent;
        self.sent += bytes.len() as u64;
        self.line.send(bytes.len(), Instant::now());
        let ResumePoint { bytes: resume_at, token: resume_token } = point.unwrap_or_default();
        Frame::new(
            self.number,
            Body::SnapshotChunk(wire::SnapshotChunk { at, bytes, resume_token, resume_at }),
        )
    }

    /// Returns the last frame.
    fn end(&mut self, finished_at: Hlc) -> Frame {
        self.whole = true;
        let end = wire::SnapshotEnd { bytes: self.sent, finished_at: finished_at.get() };
        Frame::new(self.number, Body::SnapshotEnd(end))
    }

    /// Passes the sums in a frame on to `seed`, if they are awaited. Returns the answer, which lets the peer send more.
    fn take_sums(&mut self, frame: &Frame, seed: &mut dyn SeedReader) -> Option<Frame> {
        let Some(Body::Ack(wire::Ack { sums: Some(sums), .. })) = &frame.body else { return None };
        (self.awaits_sums && frame.session == self.number).then(|| {
            seed.add_sums(&sums.sums);
            (self.awaits_sums, self.frames_of_sums) = (!sums.is_last, self.frames_of_sums + 1);
            Frame::new(self.number, Body::SnapshotChunk(wire::SnapshotChunk::default()))
        })
    }

    /// Processes a frame from the peer. Returns `true` once the peer has imported the seed.
    fn receive(&mut self, frame: Frame, peer: &ClusterId, now: Instant) -> Result<bool, ShipError> {
        if frame.session != self.number {
            return Ok(false);
        }
        self.heard_at = now;
        let peer = peer.clone();
        match frame.body {
            Some(Body::Ack(ack)) if self.line.confirm(ack.snapshot_bytes, now) => {
                self.import_progress = ack.pause.map(|pause| pause.live_bytes);
                self.acknowledged = self.acknowledged.max(ack.snapshot_bytes);
                Ok(false)
            }
            // The session ends after the seed, and the next one begins with all reports.
            Some(Body::Reports(_)) => Ok(false),
            Some(Body::Goodbye(_)) if self.whole => Ok(true),
            Some(Body::Goodbye(wire::Goodbye { reason, .. })) => Err(ShipError::Ended { peer, reason }),
            Some(Body::Refusal(wire::Refusal { kind, detail, retry })) => {
                Err(ShipError::Refused { peer, kind, detail, retry })
            }
            _ => Err(ShipError::protocol(
                &peer,
                "expected an ack, a refusal or a goodbye in reply to the snapshot",
            )),
        }
    }
}

impl Shipper {
    /// Seeds a peer that accepts a snapshot. Returns when the peer has imported it.
    pub(crate) async fn seed(
        &mut self,
        link: Link,
        welcomed: &PeerWelcome,
        log: &Arc<dyn LogView>,
    ) -> Result<(), ShipError> {
        let (mut seed, token) = self.open_seed(welcomed, log).await?;
        seed.set_receiver(self.peer().tag());
        let result = self.send_seed(link, welcomed, log, (seed.as_mut(), token)).await;
        let may_resume = match &result {
            Ok(()) => false,
            Err(ShipError::Refused { kind, .. }) => {
                RefusalKind::from_name(kind).is_some_and(|kind| TEMPORARY.contains(&kind))
            }
            Err(_) => true,
        };
        if !may_resume {
            self.board().pin_seed(None);
            seed.discard();
        }
        result
    }

    /// Resumes the peer's interrupted seed if possible, and otherwise starts one. Returns the token that was used.
    async fn open_seed(
        &mut self,
        welcomed: &PeerWelcome,
        log: &Arc<dyn LogView>,
    ) -> Result<(Box<dyn SeedReader>, Bytes), ShipError> {
        let token = welcomed.snapshot.as_ref().map(|terms| terms.resume_token.clone()).unwrap_or_default();
        let receiver = self.peer().tag();
        let own = welcomed.watermarks.origin(receiver).map(|marks| (receiver, marks));
        if !token.is_empty()
            && let Some(seed) = log.resume_seed(&welcomed.interest, own, &token).await?
        {
            (self.config.hold)(seed.position());
            self.board().metrics().seeds_resumed.inc();
            return Ok((seed, token));
        }
        (self.config.hold)(log.end());
        let seed = log.seed(&welcomed.interest, own).await?;
        Ok((seed, Bytes::new()))
    }

    async fn send_seed(
        &mut self,
        link: Link,
        welcomed: &PeerWelcome,
        log: &Arc<dyn LogView>,
        (seed, token): (&mut dyn SeedReader, Bytes),
    ) -> Result<(), ShipError> {
        let (tree, peer, board) = (log.identity().tree, self.peer().clone(), self.board());
        let (resumed_bytes, began) = (seed.resumed_bytes(), Instant::now());
        board.pin_seed(seed.pin().filter(|_| welcomed.resumes_seeds));
        let settings = &self.config.settings;
        let mut flow =
            SeedWindow::new(welcomed.session.get(), settings.window_bytes, Line::of(welcomed, settings));
        let mut pace = SeedPace::new(self.config.settings.rate.clone(), Instant::now());
        let Link { sender, mut receiver, .. } = link;
        let mut outbox = Outbox::new(sender);
        let begin = describe_seed(seed, token, welcomed, log.as_ref());
        if begin.range_bytes > 0 {
            seed.begin_difference(begin.range_bytes).await?;
            (flow.awaits_sums, flow.heard_at) = (true, Instant::now());
        }
        outbox.push(flow.begin(seed, begin));
        tracing::info!(%tree, %peer, session = %welcomed.session, position = %seed.position(), resumed_bytes,
            "sending a snapshot");
        let link_error = |error: LinkError| ShipError::Link { peer: peer.clone(), error };
        loop {
            board.seeding(&peer, resumed_bytes, flow.sent);
            while outbox.is_empty() && flow.has_room() {
                if pace.is_empty() {
                    let piece = seed.next().await?;
                    check_features(log.as_ref(), &peer, &welcomed.features)?;
                    self.check_same_home()?;
                    let Some(piece) = piece else {
                        flow.excuse_silence(Instant::now());
                        outbox.push(flow.end(seed.finished_at()));
                        break;
                    };
                    pace.fill(piece, welcomed.resumes_seeds.then(|| seed.take_resume_point()).flatten());
                }
                let Some((chunk, point)) = pace.take(&flow.line, Instant::now()) else { break };
                board.metrics().seed_bytes.inc_by(chunk.len() as u64);
                flow.excuse_silence(Instant::now());
                outbox.push(flow.send(chunk, point));
            }
            board.transfer_reached(Transfer::Seed, flow.position(resumed_bytes), began);
            board.note_seed_progress(flow.import_progress);
            board.set_flow(false, pace.limited().filter(|_| !flow.whole));
            let turn_at = pace.due_at().filter(|_| outbox.is_empty() && flow.has_room());
            let silent_at = flow.heard_at + self.config.settings.silence_timeout;
            tokio::select! { biased;
                frame = receiver.receive() => {
                    let Some(frame) = frame.map_err(link_error)? else {
                        let reason = "the stream ended in the middle of a snapshot".to_owned();
                        return Err(ShipError::Ended { peer, reason });
                    };
                    flow.take_sums(&frame, seed).into_iter().for_each(|answer| outbox.push(answer));
                    if flow.receive(frame, &peer, Instant::now())? {
                        break;
                    }
                }
                sent = outbox.drive(), if !outbox.is_empty() => sent.map_err(link_error)?,
                () = sleep_until(turn_at.unwrap_or(silent_at)), if turn_at.is_some() => {}
                () = sleep_until(silent_at) => {
                    return Err(ShipError::Silent { peer, silence: self.config.settings.silence_timeout });
                }
            }
        }
        board.seed_imported();
        tracing::info!(%tree, %peer, bytes = flow.sent, "the peer has imported the snapshot");
        Ok(())
    }
}

fn describe_seed(
    seed: &dyn SeedReader,
    resume_token: Bytes,
    welcomed: &PeerWelcome,
    log: &dyn LogView,
) -> wire::SnapshotBegin {
    let dropped = if is_release_0_3(welcomed) { without_notes(seed.dropped()) } else { seed.dropped() };
    let begin = wire::SnapshotBegin::of(seed.origins(), dropped, log.has_feature(Feature::CrossTree));
    let SeedTerms { replaces, range_bytes, .. } = welcomed.snapshot.clone().unwrap_or_default();
    wire::SnapshotBegin { resume_token, replaces, range_bytes, ..begin }
}

/// Returns whether the peer runs release 0.3, which is possible behind a mailbox.
fn is_release_0_3(welcomed: &PeerWelcome) -> bool {
    !welcomed.features.contains(&Feature::Deadlines)
}

/// Removes the entries with the HLC zero from a list of dropped writes. They are notes that an older release does not
/// understand. While it widens its interest, it would keep them as writes that it lacks.
fn without_notes(encoded: Bytes) -> Bytes {
    let Some(mut list) = DroppedWrites::decode(&encoded) else { return encoded };
    list.retain(|entry| !matches!(entry, Dropped::Write(version, _) if version.hlc == Hlc::ZERO));
    list.encode()
}

#[cfg(test)]
mod tests {
    use tidewire_core::id::Version;

    use super::*;

    #[test]
    fn an_older_release_gets_the_dropped_writes_without_the_notes() {
        let (mut list, origin) = (DroppedWrites::default(), OriginTag::new(7));
        list.insert(Version { hlc: Hlc::new(9), origin }, b"key");
        let expected = list.encode();
        list.insert(Version { hlc: Hlc::ZERO, origin }, b"note");
        assert_eq!(without_notes(list.encode()), expected);
    }

    fn flow() -> SeedWindow {
        SeedWindow::new(3, 10, Line::new(false, std::time::Duration::ZERO, 10))
    }

    fn frame(body: Body) -> Frame {
        Frame::new(3, body)
    }

    fn ack(snapshot_bytes: u64) -> Frame {
        frame(Body::Ack(wire::Ack { snapshot_bytes, ..wire::Ack::default() }))
    }

    #[test]
    fn no_more_bytes_are_on_their_way_than_the_bound_and_one_piece() {
        let (mut flow, peer, now) = (flow(), ClusterId::new("there").unwrap(), Instant::now());
        let piece = || Bytes::from_static(b"seven b");
        assert!(flow.has_room());
        flow.send(piece(), None);
        assert!(flow.has_room(), "7 of 10");
        let Some(Body::SnapshotChunk(second)) = flow.send(piece(), None).body else { panic!("a chunk") };
        assert_eq!(second.at, 7);
        assert!(!flow.has_room());
        assert!(!flow.receive(ack(7), &peer, now).unwrap() && flow.has_room());
        assert!(flow.receive(ack(15), &peer, now).is_err(), "more than was sent");
        flow.end(Hlc::ZERO);
        assert!(!flow.has_room(), "it is whole");
    }

    #[test]
    fn the_position_grows_until_the_peer_has_the_whole_seed() {
        let (mut flow, peer, now) = (flow(), ClusterId::new("there").unwrap(), Instant::now());
        flow.send(Bytes::from_static(b"seven b"), None);
        flow.end(Hlc::ZERO);
        assert_eq!((flow.position(0), flow.position(10)), (7, 27));
        flow.receive(ack(3), &peer, now).unwrap();
        assert_eq!(flow.position(0), 10);
        flow.receive(ack(7), &peer, now).unwrap();
        assert_eq!(flow.position(0), u64::MAX);
    }

    #[test]
    fn f46_only_a_goodbye_behind_the_end_says_that_a_seed_is_taken_over() {
        let (mut flow, peer, now) = (flow(), ClusterId::new("there").unwrap(), Instant::now());
        let goodbye = || frame(Body::Goodbye(wire::Goodbye { reason: "over".into(), is_stuck: false }));
        assert!(matches!(flow.receive(goodbye(), &peer, now), Err(ShipError::Ended { .. })));
        flow.end(Hlc::ZERO);
        assert!(!flow.receive(Frame { session: 2, ..goodbye() }, &peer, now).unwrap(), "of another session");
        assert!(flow.receive(goodbye(), &peer, now).unwrap());
    }
}
