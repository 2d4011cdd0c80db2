//! Checks one unit, and replays its frames to the applier.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::causal::{OriginMarks, Watermarks};
use tidewire_core::error::Error;
use tidewire_core::transport::marks::{decode_watermarks, encode_offsets};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire::{self, frame::Body};
use tokio::time::timeout;

use super::checks::{LocalCopy, Objection, Plan, check_frame};
use super::inbox::Bundle;
use super::late::GapFinder;
use super::scan::{Candidate, Verdict, missing_bundles};
use super::task::{Interruption, ReceiverTask};
use crate::format::{BundleHeader, FORCED_SEED, FrameReader, LARGE_BUNDLE_BYTES, PackedBody};
use crate::mailbox::MessageId;
use crate::marks::{diverged, lacking, only};
use crate::problem::Problem;

/// How long a session is used. Some decisions of the applier, such as which origins it takes, show only in a Welcome.
const SESSION_LIFETIME: Duration = Duration::from_mins(5);
/// How often the applier hears from a receiver that is waiting for the next bundle of a seed.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(5);

/// A complete unit that has passed the checks of its header.
struct ReadyUnit<'a> {
    first: MessageId,
    last: MessageId,
    header: &'a BundleHeader,
    /// The body of the first bundle, if it has just been read.
    body: Option<PackedBody>,
    is_covered: bool,
}

impl ReceiverTask {
    /// Feeds the unit that begins with `id` if it can be applied.
    pub(super) async fn try_unit(
        &mut self,
        id: MessageId,
        candidate: &mut Candidate,
    ) -> Result<Verdict, Interruption> {
        let (header, body) = match candidate.header.clone() {
            Some(header) => (header, None),
            None => match self.inbox.read(id).await? {
                Some(Ok(Bundle { header, body })) => (Arc::new(header), Some(body)),
                Some(Err(problem)) => return Ok(Verdict::Unreadable(problem)),
                None => return Ok(Verdict::Gone),
            },
        };
        candidate.header = Some(header.clone());
        self.note_heard(id, &header);
        if self.is_of_deleted_tree(id, &header) {
            return Ok(Verdict::Deleted);
        }
        self.prepare_session(id, &header).await?;
        let Some(session) = &self.session else {
            return Ok(Verdict::Blocked(self.refused(id, &self.applier.refusal.clone().unwrap_or_default())));
        };
        let is_requested = header.seed_request != 0
            && [FORCED_SEED, self.stored.seed_request].contains(&header.seed_request);
        let is_wanted_seed = header.is_seed && is_requested && id > self.progress.applied;
        let fed = self.progress.fed_marks();
        let copy = LocalCopy {
            me: &self.parts.me,
            sender: self.parts.peer.peer.tag(),
            welcome: &session.welcome,
            taken: &session.taken,
            fed: &fed,
        };
        let (after, is_covered) = match copy.judge(id.number, &header, is_wanted_seed) {
            Ok(Plan::Feed { after, is_covered }) => (after, is_covered),
            Ok(Plan::Skip) => {
                if id > self.progress.applied {
                    self.count_repeated(&[id.number]);
                }
                self.inbox.mark_handled(id);
                return Ok(self.finish_unit(id, id, &header, &Watermarks::default()));
            }
            Err(objection) => return Ok(self.object(id, &header, objection)),
        };
        let last = match self.find_end(id, header.more, candidate).await? {
            Ok(last) => last,
            Err(verdict) => return Ok(verdict),
        };
        if !header.is_seed {
            self.confirm_in_flight(&fed).await?;
        }
        self.feeding = Some(id);
        let unit = ReadyUnit { first: id, last, header: &header, body, is_covered };
        if let Err(verdict) = self.feed(unit, &fed).await? {
            // The next try must not rely on bundles that have changed or disappeared.
            (candidate.header, candidate.verified, self.feeding) = (None, None, None);
            if last != id {
                // The applier may have the start of a page or a seed, which only the end of the session discards.
                self.disconnect().await?;
            }
            return Ok(verdict);
        }
        if header.is_seed {
            self.await_import(id, &header, &after).await?;
        }
        self.feeding = None;
        Ok(self.finish_unit(id, last, &header, &after))
    }

    /// Makes a new session fail with a gap unless the applier still has the pages that earlier sessions gave it.
    ///
    /// A shipper starts each session at the applied watermarks, but this one continues after the units in flight. The
    /// applier may have dropped those in between, and a page shows a gap only in its own partitions. A heartbeat is
    /// checked in all of them, and with the timestamp 0 it has no other effect.
    async fn confirm_in_flight(&mut self, fed: &Watermarks) -> Result<(), Interruption> {
        if self.session.as_ref().is_some_and(|session| session.is_used) {
            return Ok(());
        }
        for (origin, marks) in fed.iter() {
            if self.progress.marks.origin(origin).map_or(0, OriginMarks::covered) < marks.covered() {
                let tails: Vec<_> = marks.iter().map(|(partition, mark)| (partition, mark.next)).collect();
                let (origin, incarnation, tails) =
                    (origin.get(), marks.incarnation().get(), encode_offsets(&tails));
                self.send(Body::Heartbeat(wire::Heartbeat {
                    origin,
                    incarnation,
                    tails,
                    ..Default::default()
                }))
                .await?;
            }
        }
        Ok(())
    }

    async fn send(&mut self, frame: Body) -> Result<(), Interruption> {
        let mut frame = self.session.as_mut().ok_or(Interruption::Ended)?.adapt(frame);
        while frame.is_some() {
            self.step(&mut frame).await?;
        }
        Ok(())
    }

    fn finish_unit(
        &mut self,
        first: MessageId,
        last: MessageId,
        header: &Arc<BundleHeader>,
        after: &Watermarks,
    ) -> Verdict {
        if self.last_fed_header.replace(header.clone()).is_none() {
            self.inbox.reconsider_kept();
        }
        let expected = self.progress.last_fed().number + 1;
        if first.number > expected {
            let (tree, peer) = (&self.parts.me.tree, &self.parts.peer.peer);
            tracing::info!(%tree, %peer, from = expected, to = first.number - 1, "passing over bundles that are not needed");
        }
        self.stored.pass_over(self.progress.last_fed(), first, header.lineage());
        self.progress.feed(first, last, after);
        self.settle();
        Verdict::Fed
    }

    /// Opens a new session if the current one does not fit the bundle.
    async fn prepare_session(&mut self, id: MessageId, header: &BundleHeader) -> Result<(), Interruption> {
        if self.may_hold_lost_writes(id, header) {
            // When an origin restarts, the applier drops a part of a batch whose other parts have never arrived.
            self.boot = self.parts.random.id();
            self.connect(&header.hello, id.series).await?;
            if self.session.as_ref().is_some_and(|session| session.welcome.received == 0) {
                self.progress.abandon();
            }
            return Ok(());
        }
        let is_same = self
            .greeting
            .as_ref()
            .is_some_and(|(hello, series)| *hello == header.hello && *series == id.series);
        let fits = self.session.as_ref().is_some_and(|session| {
            let is_old =
                session.opened_at.elapsed() >= SESSION_LIFETIME && self.progress.oldest_in_flight().is_none();
            let may_seed = !session.is_used && session.welcome.snapshot.is_some();
            is_same && !is_old && (may_seed || !header.is_seed)
        });
        if fits { Ok(()) } else { self.connect(&header.hello, id.series).await }
    }

    /// Returns whether the applier has long been holding writes that the peer may have lost in a restore.
    fn may_hold_lost_writes(&self, id: MessageId, header: &BundleHeader) -> bool {
        let Some(unit) = self.progress.oldest_in_flight() else { return false };
        if unit.first.series >= id.series || unit.fed_at.elapsed() < self.parts.peer.settings.resend_after {
            return false;
        }
        let held = only(&self.progress.fed_marks(), |origin| origin == self.parts.peer.peer.tag());
        let after = decode_watermarks(&header.after, self.parts.me.partitions).unwrap_or_default();
        let is_rewritten = diverged(&after, &held).is_some() || lacking(&after, &held) > 0;
        lacking(&self.progress.marks, &held) > 0 && (header.is_restored || is_rewritten)
    }

    /// Returns the last bundle of a unit once all of its bundles are there and authentic. The applier would give up on a
    /// seed that pauses, and could take no other one in the meantime.
    async fn find_end(
        &mut self,
        first: MessageId,
        more: bool,
        candidate: &mut Candidate,
    ) -> Result<Result<MessageId, Verdict>, Interruption> {
        loop {
            let (last, more) = *candidate.verified.get_or_insert((first, more));
            if !more {
                return Ok(Ok(last));
            }
            let next = last.next();
            match self.inbox.read(next).await? {
                Some(Ok(bundle)) if bundle.header.first == first.number => {
                    self.note_heard(next, &bundle.header);
                    candidate.verified = Some((next, bundle.header.more));
                }
                Some(Err(problem)) => return Ok(Err(Verdict::Blocked(problem))),
                None if self.inbox.first_from(next).await?.is_none() => return Ok(Err(Verdict::Arriving)),
                _ => {
                    return Ok(Err(Verdict::Blocked(missing_bundles(
                        &self.parts.peer.peer,
                        next.number,
                        next.number,
                    ))));
                }
            }
        }
    }

    /// Sends the frames of a unit. `fed` has the watermarks from before it.
    async fn feed(
        &mut self,
        mut unit: ReadyUnit<'_>,
        fed: &Watermarks,
    ) -> Result<Result<(), Verdict>, Interruption> {
        let (mut reader, sender) = (FrameReader::default(), self.parts.peer.peer.tag());
        let taken = self.session.as_ref().map(|session| session.taken.clone()).unwrap_or_default();
        let fed = only(fed, |origin| taken.contains(&origin));
        let mut gaps = GapFinder::new(unit.first, unit.header, sender);
        for number in unit.first.number..=unit.last.number {
            let id = MessageId { number, ..unit.first };
            let body = match unit.body.take() {
                Some(body) => body,
                None => match self.read_within_unit(id, unit.header).await? {
                    Some(Ok(bundle)) => bundle.body,
                    _ => return Ok(Err(Verdict::Arriving)),
                },
            };
            let size = body.size() as u64;
            self.chores.has_backlog |= body.unpacked_size() >= LARGE_BUNDLE_BYTES;
            let frames = body
                .unpack()
                .and_then(|body| reader.read(body, id < unit.last))
                .map_err(Objection::Malformed);
            let checked = frames.and_then(|frames| {
                frames.iter().try_for_each(|frame| check_frame(frame, sender, &fed)).map(|()| frames)
            });
            let mut frames = match checked {
                Ok(frames) => frames,
                Err(objection) => return Ok(Err(self.object(id, unit.header, objection))),
            };
            frames.iter().for_each(|frame| gaps.look_at(frame));
            frames.retain(|frame| !(unit.is_covered && matches!(frame, Body::Page(_))));
            for frame in frames {
                self.send(frame).await?;
            }
            self.inbox.mark_handled(id);
            if id > self.progress.applied {
                let mut status = self.parts.status.lock();
                (status.bundles, status.bytes) = (status.bundles + 1, status.bytes + size);
            }
        }
        gaps.add_to(&mut self.stored.gaps);
        Ok(Ok(()))
    }

    /// Reads a bundle of the unit that is being fed. A slow mailbox must not make the applier give up on a seed.
    async fn read_within_unit(
        &self,
        id: MessageId,
        header: &BundleHeader,
    ) -> Result<Option<Result<Bundle, Problem>>, Error> {
        let mut read = pin!(self.inbox.read(id));
        loop {
            if let Ok(bundle) = timeout(KEEP_ALIVE_EVERY, &mut read).await {
                return bundle;
            }
            if let Some(session) = self.session.as_ref().filter(|session| header.is_seed && session.is_used) {
                session.keep_alive();
            }
        }
    }

    /// Waits for the session of a seed to end, and checks in the next Welcome that the seed was imported.
    async fn await_import(
        &mut self,
        id: MessageId,
        header: &BundleHeader,
        after: &Watermarks,
    ) -> Result<(), Interruption> {
        loop {
            match self.step(&mut None).await {
                Ok(()) => {}
                Err(Interruption::Ended) => break,
                Err(interruption) => return Err(interruption),
            }
        }
        self.session = None;
        if header.seed_request != 0 {
            // If the tree still wants a seed, that is a new request.
            self.stored.seed_request = 0;
        }
        self.connect(&header.hello, id.series).await?;
        let taken = &self.session.as_ref().ok_or(Interruption::Ended)?.taken;
        if lacking(&self.progress.marks, &only(after, |origin| taken.contains(&origin))) > 0 {
            let kind = RefusalKind::Unavailable.name().to_owned();
            let detail = "the import of its snapshot was interrupted".to_owned();
            return Err(Interruption::Refused(wire::Refusal { kind, detail, retry: true }));
        }
        // The import has dropped the pages that were waiting, and the seed contains their writes.
        self.progress.abandon();
        Ok(())
    }
}
