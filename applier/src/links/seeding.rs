//! Serves a link that carries a seed, the peer's complete state, instead of pages. This is the I/O around [`Staging`].
//!
//! Each chunk is written to disk before the link is read again, which limits the peer to the speed of the disk. Written
//! chunks are acknowledged. While the seed is being merged into the tree, the last acknowledgement is repeated with the
//! progress of the merge. If the link breaks, the chunks stay on disk, and the next Welcome asks the same peer for the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, Incarnation, OriginTag, TreeName, TreeTag};
use tidewire_core::transport::wire::{self, frame::Body};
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
use crate::protocol::session::Event;

/// A peer that sends no seed data for this long is considered dead, and another peer may seed the tree.
const SILENCE: Duration = Duration::from_secs(30);
/// The interval between keep-alive acknowledgements during the merge.
const REPEAT: Duration = Duration::from_secs(5);
/// The number of bytes between acknowledgements for a sender without receipts.
const ACK_BYTES: u64 = 1024 * 1024;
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
}

impl Seeding {
    fn begin(applier: &Applier, peer: &ClusterId, bytes: u64) -> Self {
        applier.show_seed(Some((peer.clone(), bytes)));
        Self { applier: applier.clone() }
    }

    fn show(&self, peer: &ClusterId, bytes: u64) {
        self.applier.show_seed(Some((peer.clone(), bytes)));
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
        let wish = applier.target().seed_wish();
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
        Some(wire::SnapshotRequest { now: now || fills_gap, origins: origins.collect(), resume_token })
    }
}

impl ServerInner {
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
        let seeding = Seeding::begin(&applier, &peer, resumed_bytes);
        tracing::info!(%tree, %peer, resumed_bytes, "receiving a snapshot");
        let mut partners = front.partners;
        match self.receive_chunks(staging.as_mut(), &seeding, &tree).await {
            // What the peer has said about the partner trees may be older than the seed. Once they have its writes up to
            // this HLC, they also know which writes of other sites it had.
            Ok(finished_at) => _ = partners.partially_seeded.raise(peer.tag(), finished_at),
            Err(end) => {
                staging.suspend().await;
                return Err(end);
            }
        }
        staging.partners(partners);
        self.import(staging, resumed_bytes, &tree, &peer).await
    }

    /// Stages the chunks up to the end of the seed, and returns the HLC at which the peer finished it. Acknowledgements
    /// count only the bytes of this session.
    async fn receive_chunks(
        &mut self,
        staging: &mut dyn Staging,
        seeding: &Seeding,
        tree: &TreeName,
    ) -> Result<Hlc, End> {
        let (peer, resumed_bytes) = (self.port.peer.clone(), staging.bytes());
        let silence = self.port.extended(SILENCE);
        let (mut heard, mut logged_at) = (Instant::now(), Instant::now());
        let finished_at = loop {
            self.check_epoch()?;
            let frame = tokio::select! { biased;
                () = self.stop.cancelled() => return Err(SHUTTING_DOWN),
                ending = self.port.ended() => return Err(End::Here(ending)),
                () = self.view.changed() => {
                    // The session ends with the seed, so only the view's epoch still matters.
                    self.view.mark_seen();
                    continue;
                }
                frame = self.receiver.receive() => frame,
                () = sleep_until(heard + silence) => {
                    return Err(End::There(format!("received no snapshot data for {} s", silence.as_secs())));
                }
            };
            heard = Instant::now();
            self.slot.heard();
            let Ok(Some(frame)) = frame else {
                return Err(End::There("the peer closed the link in the middle of a snapshot".to_owned()));
            };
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
                    staging.write(piece).await.map_err(|error| refused(&error))?;
                    seeding.show(&peer, staging.bytes());
                    self.log_progress(tree, &peer, staging.bytes(), &mut logged_at);
                    let received = staging.bytes() - resumed_bytes;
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
        self.acknowledge_seed(staging.bytes() - resumed_bytes).await.map(|()| finished_at)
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
        resumed_bytes: u64,
        tree: &TreeName,
        peer: &ClusterId,
    ) -> Result<(), End> {
        let bytes = staging.bytes();
        tracing::info!(%tree, %peer, bytes, "received a complete snapshot; merging it into the tree");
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
                () = sleep_until(again) => self.acknowledge_seed(bytes - resumed_bytes).await?,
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
