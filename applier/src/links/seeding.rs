//! Serves a link that carries a seed, the peer's complete state, instead of pages. This is the I/O around [`Staging`].
//!
//! Each chunk is written to disk before the link is read again, which limits the peer to the speed of the disk. Written
//! chunks are acknowledged. While the seed is being merged into the tree, the last acknowledgement is repeated with the
//! progress of the merge. If the link breaks, the chunks stay on disk, and the next Welcome asks the same peer for the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, Incarnation, OriginTag, TreeName, TreeTag};
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{Feature, Imported, LateRows, ResumePoint, SeedScope, Staging};
use tokio::time::{Instant, sleep, sleep_until};

use crate::apply::applier::Applier;
use crate::apply::exclusive_task::Work;
use crate::links::link::{End, Running, SHUTTING_DOWN};
use crate::links::port::Ending;
use crate::links::server::{Server, ServerInner};
use crate::protocol::hello::Caller;
use crate::protocol::pause::{Pause, PauseKind};
use crate::protocol::receipts::KEEP_ALIVE;
use crate::protocol::refusal::{Refusal, RefusalKind};
use crate::protocol::seed_front::SeedFront;
use crate::protocol::session::{Event, malformed};

/// A peer that sends no seed data for this long is considered dead, and another peer may seed the tree.
const SILENCE: Duration = Duration::from_secs(30);
/// The interval between keep-alive acknowledgements during the merge.
const REPEAT: Duration = Duration::from_secs(5);
/// The number of bytes between acknowledgements for a sender without receipts.
const ACK_BYTES: u64 = 1024 * 1024;
/// The most bytes of sums in one frame, and the most frames that await an answer. More would block a slow line.
const SUMS_BYTES: usize = 4 * 1024;
const UNANSWERED_SUMS: usize = 4;
/// How often a long seed logs its progress.
const LOG_EVERY: Duration = Duration::from_secs(5);
/// How long a new session waits for the one that it replaces to store its seed, and how often it checks.
const HANDOVER: Duration = Duration::from_secs(2);
const HANDOVER_CHECK: Duration = Duration::from_millis(10);

/// Waits briefly until the previous session of `peer` has stopped receiving a seed, so that the new one can resume it.
/// The peer often notices a broken link first.
pub(super) async fn await_replaced_seed(applier: &Applier, peer: &ClusterId) {
    let deadline = Instant::now() + HANDOVER;
    while applier.seed().is_some_and(|(sender, _)| sender == *peer) && Instant::now() < deadline {
        sleep(HANDOVER_CHECK).await;
    }
}

/// The seed that one tree is receiving from one peer; the status shows it as long as this lives.
pub(crate) struct Seeding {
    applier: Applier,
    /// The size of the sums that were sent. They count as progress too.
    sums_bytes: u64,
}

impl Seeding {
    fn begin(applier: &Applier, peer: &ClusterId, bytes: u64) -> Self {
        applier.show_seed(Some((peer.clone(), bytes)));
        Self { applier: applier.clone(), sums_bytes: 0 }
    }

    fn show(&self, peer: &ClusterId, bytes: u64) {
        self.applier.show_seed(Some((peer.clone(), bytes + self.sums_bytes)));
    }
}

impl Drop for Seeding {
    fn drop(&mut self) {
        self.applier.show_seed(None);
    }
}

impl ServerInner {
    /// Returns the conditions under which the caller should send a snapshot instead of pages: when its log lacks writes
    /// that the tree needs, either its own or those of origins without a direct link. Returns `None` during another
    /// seed, or if the caller may send no seeds.
    pub(crate) fn snapshot_request(
        &self,
        applier: &Applier,
        caller: &Caller,
        carried: &BTreeMap<OriginTag, (ClusterId, Incarnation)>,
    ) -> Option<wire::SnapshotRequest> {
        if !applier.target().takes_seeds() || applier.seed().is_some() {
            return None;
        }
        let (wish, range_bytes) = (applier.target().seed_wish(), applier.target().seed_range_bytes());
        let progress = applier.target().progress();
        let fills_gap = applier.overdue(&progress).seed_from.contains(&caller.peer);
        let state = self.state.lock();
        if state.rights.unfit(&caller.peer).is_some() {
            return None;
        }
        // If the peer named in the reseed command cannot seed the tree, any other peer may.
        let cannot = |from: &ClusterId| {
            let slot = state.peers.get(from).and_then(|peer| peer.slots.get(&caller.tree));
            slot.is_some_and(|slot| slot.unfit().is_some())
        };
        let now = wish.is_some_and(|wish| wish.from.is_none_or(|from| from == caller.peer || cannot(&from)));
        let linked = |name: &ClusterId| {
            let slot = state.peers.get(name).and_then(|peer| peer.slots.get(&caller.tree));
            slot.is_some_and(|slot| slot.is_live())
        };
        // Forwarding on demand needs no setting, so its seeds must not put the link at risk.
        let may_seed = |name: &ClusterId| {
            let (is_linked, gaps) = (linked(name), applier.gaps());
            let is_down = !is_linked || gaps.is_overdue(name.tag(), &progress.watermarks, Instant::now());
            is_down && gaps.may_seed(&caller.peer, name.tag(), &progress)
        };
        let here = |name: &ClusterId| {
            *name == caller.peer || if caller.takes_requests() { may_seed(name) } else { !linked(name) }
        };
        let origins = carried.iter().filter(|(_, (name, _))| here(name)).map(|(origin, _)| origin.get());
        let resumes = caller.capabilities.iter().any(|capability| capability == wire::RESUME);
        let partial = applier.target().partial_seed().filter(|seed| resumes && seed.sender == caller.peer);
        let resume_token = partial.map(|seed| seed.point.token).unwrap_or_default();
        let range_bytes = if state.rights.may_get_sums(&caller.peer) { range_bytes } else { 0 };
        Some(wire::SnapshotRequest {
            now: now || fills_gap,
            origins: origins.collect(),
            resume_token,
            range_bytes,
        })
    }
}

impl ServerInner {
    pub(crate) fn may_get_sums(&self, peer: &ClusterId) -> bool {
        self.state.lock().rights.may_get_sums(peer)
    }

    /// Returns the limits of a seed from a peer that may forward no writes.
    pub(crate) fn seed_limits(&self, peer: &ClusterId) -> Option<SeedLimits> {
        let state = self.state.lock();
        let trees = state.rights.seeded_trees(peer)?;
        // The writes of a retired site arrive from nowhere else, and those of this site may have been lost here.
        let origins = state.retired.keys().chain([peer, &self.config.cluster]).map(ClusterId::tag).collect();
        Some(SeedLimits { origins, trees })
    }
}

/// The origins and trees to which an edge site's seed is limited.
pub(crate) struct SeedLimits {
    origins: BTreeSet<OriginTag>,
    /// The trees that the site may write, or `None` for all.
    trees: Option<BTreeSet<TreeTag>>,
}

impl Applier {
    /// Begins to receive a seed.
    pub(super) async fn stage(
        &self,
        peer: &ClusterId,
        front: &SeedFront,
        scope: SeedScope,
    ) -> Result<Box<dyn Staging>, Error> {
        let is_other = |name: &ClusterId| *name != self.identity().cluster && scope.admits(name.tag());
        for (name, incarnation) in front.origins.iter().filter(|(name, _)| is_other(name)) {
            self.target().enroll(name, *incarnation).await?;
            self.metrics(name);
        }
        let mut staging = self.target().stage(peer, &front.resume_token).await?;
        staging.set_scope(scope);
        staging.dropped(front.dropped.clone())?;
        if front.cross_tree {
            self.target().adopt_feature(Feature::CrossTree).await?;
        }
        Ok(staging)
    }
}

impl Server {
    /// Returns why `peer` cannot seed `tree`, if its last Hello showed that.
    pub fn seed_obstacle(&self, tree: &TreeName, peer: &ClusterId) -> Option<String> {
        self.inner.state.lock().peers.get(peer)?.slots.get(tree)?.unfit()
    }
}

impl Running {
    /// Receives and merges a seed. The session ends afterwards, whether or not that succeeds.
    pub(crate) async fn take_seed(&mut self, front: SeedFront) -> End {
        match self.receive_seed(front).await {
            Ok(()) => {
                self.count_seed();
                End::Here(Ending::Goodbye("the snapshot was imported"))
            }
            Err(end) => end,
        }
    }

    async fn receive_seed(&mut self, mut front: SeedFront) -> Result<(), End> {
        let (applier, peer) = (self.applier.clone(), self.port.peer.clone());
        let tree = applier.identity().tree.clone();
        if front.range_bytes > 0 && !self.may_get_sums {
            return Err(End::Here(Ending::Refused(malformed("a snapshot by difference was not offered"))));
        }
        let scope = match self.seed_limits.take() {
            Some(SeedLimits { origins, trees }) => {
                front.partners.trees.retain(|tree| trees.as_ref().is_none_or(|trees| trees.contains(tree)));
                SeedScope::Limited(origins)
            }
            None if front.replaces && applier.target().is_read_only_copy() => {
                SeedScope::Replacing(peer.tag())
            }
            None => SeedScope::Whole,
        };
        let mut staging = applier.stage(&peer, &front, scope).await.map_err(|error| refused(&error))?;
        let resumed_bytes = staging.bytes();
        let mut seeding = Seeding::begin(&applier, &peer, resumed_bytes);
        tracing::info!(%tree, %peer, resumed_bytes, "receiving a snapshot");
        let mut partners = front.partners;
        let transfer = async {
            if front.range_bytes > 0 {
                self.send_sums(staging.as_mut(), front.range_bytes, &mut seeding).await?;
            }
            self.receive_chunks(staging.as_mut(), &seeding, &tree).await
        };
        let (finished_at, received) = match transfer.await {
            Ok(end) => end,
            Err(end) => {
                staging.suspend().await;
                return Err(end);
            }
        };
        // What the peer has said about the partner trees may be older than the seed. Once they have its writes up to
        // this HLC, they also know which writes of other sites it had.
        partners.partially_seeded.raise(peer.tag(), finished_at);
        staging.partners(partners);
        self.import(staging, received, &tree, &peer).await
    }

    /// Tells the peer which rows the tree has, so that it can leave them out.
    async fn send_sums(
        &mut self,
        staging: &mut dyn Staging,
        range_bytes: u32,
        seeding: &mut Seeding,
    ) -> Result<(), End> {
        staging.begin_difference(range_bytes).await;
        let (mut unsent, mut unanswered, mut is_last) = (Bytes::new(), 0, false);
        while !is_last || unanswered > 0 {
            if is_last || unanswered == UNANSWERED_SUMS {
                let frame = self.next_seed_frame().await?;
                match frame.body {
                    Some(Body::SnapshotChunk(chunk)) if chunk.bytes.is_empty() => unanswered -= 1,
                    Some(Body::Goodbye(wire::Goodbye { reason, .. })) => return Err(End::There(reason)),
                    _ => return Err(End::Here(Ending::Refused(malformed("expected an answer to the sums")))),
                }
                continue;
            }
            if unsent.is_empty() {
                let next = staging.next_sums().await.map_err(|error| refused(&error))?;
                (is_last, unsent) = (next.is_none(), next.unwrap_or_default());
            }
            // Even a frame without sums shows that this site is at work.
            let sums = unsent.split_to(unsent.len().min(SUMS_BYTES));
            seeding.sums_bytes += sums.len() as u64;
            seeding.show(&self.port.peer, staging.bytes());
            self.send(self.session.seed_sums(wire::RangeSums { sums, is_last })).await?;
            unanswered += 1;
        }
        Ok(())
    }

    /// Waits for the next frame of a seed.
    async fn next_seed_frame(&mut self) -> Result<Frame, End> {
        let silence = self.port.extended(SILENCE);
        let silent_at = Instant::now() + silence;
        let frame = loop {
            self.check_epoch()?;
            tokio::select! { biased;
                () = self.stop.cancelled() => return Err(SHUTTING_DOWN),
                ending = self.port.ended() => return Err(End::Here(ending)),
                // The session ends with the seed, so only the view's epoch still matters.
                () = self.view.changed() => {
                    self.view.mark_seen();
                }
                frame = self.receiver.receive() => break frame,
                () = sleep_until(silent_at) => {
                    return Err(End::There(format!("received no snapshot data for {} s", silence.as_secs())));
                }
            }
        };
        self.slot.heard();
        let closed = || End::There("the peer closed the link in the middle of a snapshot".to_owned());
        frame.ok().flatten().ok_or_else(closed)
    }

    /// Stages the chunks up to the end of the seed, and returns the HLC at which the peer finished it and the number of
    /// bytes received. Acknowledgements count only those.
    async fn receive_chunks(
        &mut self,
        staging: &mut dyn Staging,
        seeding: &Seeding,
        tree: &TreeName,
    ) -> Result<(Hlc, u64), End> {
        let (peer, mut received) = (self.port.peer.clone(), 0);
        let mut logged_at = Instant::now();
        let finished_at = loop {
            let frame = self.next_seed_frame().await?;
            let point = match &frame.body {
                Some(Body::SnapshotChunk(chunk)) if !chunk.resume_token.is_empty() => {
                    Some(ResumePoint { bytes: chunk.resume_at, token: chunk.resume_token.clone() })
                }
                _ => None,
            };
            let event = self.session.receive(frame, &|_| None);
            match event.map_err(|refusal| End::Here(Ending::Refused(refusal)))? {
                Event::SeedBytes(piece) => {
                    if let Some(point) = point {
                        staging.note_resume_point(point);
                    }
                    received += piece.len() as u64;
                    staging.write(piece).await.map_err(|error| refused(&error))?;
                    seeding.show(&peer, staging.bytes());
                    self.log_progress(tree, &peer, staging.bytes(), &mut logged_at);
                    if self.receipts.is_agreed
                        || self.receipts.sent_at.elapsed() >= KEEP_ALIVE
                        || received >= self.session.seed_acknowledged() + ACK_BYTES
                    {
                        self.acknowledge_seed(received).await?;
                    }
                }
                Event::SeedEnd(finished_at) => break finished_at,
                Event::Goodbye(wire::Goodbye { reason, .. }) => return Err(End::There(reason)),
                _ => {}
            }
        };
        self.acknowledge_seed(received).await.map(|()| (finished_at, received))
    }

    fn log_progress(&self, tree: &TreeName, peer: &ClusterId, bytes: u64, logged_at: &mut Instant) {
        if logged_at.elapsed() >= LOG_EVERY {
            *logged_at = Instant::now();
            tracing::info!(%tree, %peer, bytes, "receiving a snapshot");
        }
    }

    /// Merges the seed into the tree, sending keep-alives to the peer in the meantime.
    async fn import(
        &mut self,
        staging: Box<dyn Staging>,
        received: u64,
        tree: &TreeName,
        peer: &ClusterId,
    ) -> Result<(), End> {
        let bytes = staging.bytes();
        tracing::info!(%tree, %peer, bytes, received, "received a complete snapshot; merging it into the tree");
        let applier = self.applier.clone();
        let mut answer = applier
            .schedule_exclusive(Work::Import(staging, Some(self.port.clone())))
            .await
            .ok_or(SHUTTING_DOWN)?;
        let imported = loop {
            let again = Instant::now() + REPEAT;
            tokio::select! { biased;
                () = self.stop.cancelled() => return Err(SHUTTING_DOWN),
                ending = self.port.ended() => return Err(End::Here(ending)),
                answer = &mut answer => break answer,
                () = sleep_until(again) => self.acknowledge_seed(received).await?,
            }
        };
        match imported {
            Ok(Ok(imported)) => {
                let Imported { rows, bytes, changed, rewritten } = imported.unwrap_or_default();
                tracing::info!(%tree, %peer, rows, bytes, changed, rewritten, "seeded from a snapshot");
                Ok(())
            }
            Ok(Err(error)) => Err(refused(&error)),
            Err(_) => Err(SHUTTING_DOWN),
        }
    }

    async fn acknowledge_seed(&mut self, bytes: u64) -> Result<(), End> {
        let ack = self.session.acknowledge_seed(bytes, self.seed_pause().as_ref());
        self.receipts.sent_at = Instant::now();
        self.send(ack).await
    }

    /// Returns the pause that shows the peer how far a seed is, if it has to wait for one. No page is applied during a
    /// merge, so every peer waits for that.
    pub(super) fn seed_pause(&self) -> Option<Pause> {
        let is_waiting = self.awaits_seed || self.applier.target().import_progress() > 0;
        if !is_waiting || !self.receipts.is_agreed {
            return None;
        }
        let progress = self.applier.seed_progress()?;
        Some(Pause { kind: PauseKind::Seeding(progress), detail: "the tree is being seeded".to_owned() })
    }
}

/// Converts an error during seeding into the end of the session.
fn refused(error: &Error) -> End {
    let cause = std::error::Error::source(error);
    let kind = match error.kind() {
        _ if cause.is_some_and(|cause| cause.is::<LateRows>()) => RefusalKind::Reaped,
        ErrorKind::Busy => RefusalKind::Busy,
        ErrorKind::Conflict => RefusalKind::Incarnation,
        ErrorKind::Refused => RefusalKind::ClockSkew,
        ErrorKind::Corrupt => RefusalKind::Checksum,
        _ if error.is_shutting_down() => return SHUTTING_DOWN,
        _ => RefusalKind::Unavailable,
    };
    End::Here(Ending::Refused(Refusal::new(kind, error.to_string())))
}
