//! [`SenderTask`]: the event loop of a sender.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Lsn;
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::random::Random;
use tidewire_core::record::Interest;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::wire::{self, frame::Body};
use tidewire_core::tree::{LogView, TreeIdentity};
use tidewire_shipper::ShipperHandle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::draft::Draft;
use super::history::ResendPoint;
use super::receipts::ReceiptReader;
use super::session::ShipperSession;
use super::state::SenderState;
use super::writing::Schedule;
use super::{Outstanding, SharedSender};
use crate::format::Envelope;
use crate::mailbox::{Channel, Mailbox};
use crate::pace::Pace;
use crate::peer::MailboxPeer;
use crate::pipe::PipeEnd;
use crate::problem::Problem;
use crate::stored;

/// The first and the longest wait before a failed write is retried.
pub(super) const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(10));

/// An operator's command to resend bundles.
pub(super) struct ResendRequest {
    pub(super) from: u64,
    pub(super) reply: oneshot::Sender<Result<(), Error>>,
}

/// The queues through which the shipper and the handles reach the task.
pub(super) struct Requests {
    pub(super) dialled: mpsc::Receiver<PipeEnd>,
    pub(super) resends: mpsc::Receiver<ResendRequest>,
}

/// The dependencies and settings of a sender.
pub(super) struct SenderParts {
    pub(super) peer: MailboxPeer,
    pub(super) outbox: Arc<dyn Mailbox>,
    pub(super) log: Arc<dyn LogView>,
    pub(super) shipper: ShipperHandle,
    pub(super) shared: Arc<SharedSender>,
    pub(super) tasks: Tasks,
    pub(super) random: Random,
    pub(super) bundle_bytes: usize,
    pub(super) compress: bool,
}

/// A running sender.
pub(super) struct SenderTask {
    pub(super) parts: SenderParts,
    pub(super) me: TreeIdentity,
    pub(super) bundles: Envelope,
    pub(super) state: SenderState,
    /// The first series since the restore, while this site is catching up after one. A receipt that has seen it is newer
    /// than the restore. It is stored, because the site may be stopped while its bundles travel.
    pub(super) first_series: u64,
    pub(super) session: Option<ShipperSession>,
    pub(super) sessions: u64,
    /// The shipper's last Hello, as bundles carry it.
    pub(super) hello: Option<wire::Hello>,
    /// The keys for which the shipper filters its pages.
    pub(super) interest: Interest,
    pub(super) draft: Draft,
    /// The memory of the last bundle, if it was large.
    pub(super) message_buffer: Vec<u8>,
    pub(super) schedule: Schedule,
    pub(super) receipts: ReceiptReader,
    /// Why the last write to the outbox or the metadata store failed.
    pub(super) write_failure: Option<Problem>,
    retries: RetryLog,
}

enum Event {
    Resend(ResendRequest),
    PollReceipts,
    WriteBundle,
    Hurry,
    Frame(Box<Option<Body>>),
    Stop,
    Dialled(PipeEnd),
}

impl SenderTask {
    /// Runs until the sender is told to stop. Dropping the future is like a crash, and loses nothing.
    pub(super) async fn run(parts: SenderParts, mut requests: Requests) {
        let mut task = Self::load(parts).await;
        loop {
            match task.next_event(&mut requests).await {
                Event::Resend(request) => task.resend(request).await,
                Event::PollReceipts => task.poll_receipts().await,
                Event::WriteBundle => task.write_draft().await,
                Event::Hurry => task.schedule.is_hurried = true,
                Event::Frame(frame) => task.take_frame(*frame).await,
                Event::Dialled(pipe) => task.accept(pipe),
                Event::Stop => return task.finish().await,
            }
            task.replace_unreadable_bundles();
            task.publish_outstanding();
        }
    }

    async fn load(parts: SenderParts) -> Self {
        let (me, mut retry) = (parts.log.identity(), Pace::new(RETRY.0, RETRY.1));
        let (state, restored_series) = loop {
            match load_state(&parts.peer, &me).await {
                Ok(loaded) => break loaded,
                Err(error) => {
                    let problem = Problem::unavailable("read the stored state of the mailbox", &error);
                    parts.shared.status.lock().0.problem = Some(problem);
                }
            }
            retry.delay();
            sleep_until(retry.due()).await;
        };
        // Without a way back, nothing could ever show that the peer has been upgraded.
        if parts.peer.inbox.is_some() {
            parts.peer.format.recall(state.stored.peer_format, state.stored.receipt_id.get());
        }
        let MailboxPeer { peer, secret, settings, .. } = &parts.peer;
        let (from, to, channel) = (me.cluster.clone(), peer.clone(), Channel::bundles(&me.tree));
        let mut task = Self {
            bundles: Envelope { from, to, channel, secret: secret.clone(), noun: "bundle" },
            first_series: 0,
            session: None,
            sessions: 0,
            hello: None,
            interest: Interest::all(),
            draft: Draft::default(),
            message_buffer: Vec::new(),
            schedule: Schedule::new(settings),
            receipts: ReceiptReader::new(&parts.peer, &me),
            write_failure: None,
            retries: RetryLog::default(),
            state,
            me,
            parts,
        };
        task.interest = task.peer_interest();
        task.begin_series();
        task.first_series = if restored_series == 0 { task.state.last().series } else { restored_series };
        task.parts.shared.status.lock().0.written = task.state.last().number;
        task.publish();
        task
    }

    async fn next_event(&mut self, requests: &mut Requests) -> Event {
        let (poll_at, write_at) = (self.receipts.due(), self.write_at());
        let (shared, session) = (&self.parts.shared, &mut self.session);
        let frame = async {
            match session {
                Some(session) => session.pipe.incoming.recv().await,
                None => std::future::pending().await,
            }
        };
        // Receipts come first, so that the first Welcome reflects them. Frames come before a stop, so that none is lost.
        tokio::select! { biased;
            Some(request) = requests.resends.recv() => Event::Resend(request),
            () = sleep_until_some(poll_at) => Event::PollReceipts,
            () = sleep_until_some(write_at) => Event::WriteBundle,
            () = shared.hurry.cancelled(), if !self.schedule.is_hurried => Event::Hurry,
            frame = frame => Event::Frame(Box::new(frame.and_then(|frame| frame.body))),
            () = shared.stop.cancelled() => Event::Stop,
            Some(pipe) = requests.dialled.recv() => Event::Dialled(pipe),
        }
    }

    /// Writes the last closed timestamps, and stores the final position.
    async fn finish(&mut self) {
        self.end_session();
        let has_last_report = self.parts.log.report_board().is_some_and(|board| board.has_announced_stop());
        if self.draft.has_unsent_heartbeats()
            || self.hello.is_some() && (has_last_report || self.owes_first_bundle())
        {
            self.write_draft().await;
        }
        // Without this, the next run sends the last bundle's writes again.
        let _best_effort = self.store().await;
    }

    async fn resend(&mut self, ResendRequest { from, reply }: ResendRequest) {
        let (written, peer) = (self.state.last().number, &self.parts.peer.peer);
        if reply.is_closed() {
            return;
        }
        if from > written + 1 {
            let message =
                format!("the last bundle of tree {} for {peer} is {written}, not {from}", self.me.tree);
            let _gone = reply.send(Err(Error::new(ErrorKind::Invalid, message)));
            return;
        }
        self.rewind(Some(from), "an operator has asked for it");
        self.state.stored.owes_seed |= from == 0;
        let _gone = reply.send(self.store().await);
    }

    pub(super) fn begin_series(&mut self) {
        let now_ms = self.parts.peer.wall.now_millis();
        self.state.begin_series(stored::next_series(self.state.highest_series(), now_ms, &self.parts.random));
    }

    /// Starts a new series from an earlier position. See [`SenderState::rewind`].
    pub(super) fn rewind(&mut self, from: Option<u64>, reason: &str) {
        let (tree, peer) = (&self.me.tree, &self.parts.peer.peer);
        tracing::info!(%tree, %peer, from, reason, "sending bundles again");
        self.reconnect();
        self.draft.discard();
        self.begin_series();
        self.state.rewind(from);
        self.parts.shared.retention.rewind();
        self.parts.shared.status.lock().0.resends += 1;
        self.schedule.idle.shorten();
        self.publish();
    }

    /// Sends all unconfirmed writes again if the peer turns out to be unable to read encrypted bundles.
    ///
    /// The peer cannot be relied on to ask for that. Once an unencrypted bundle follows an encrypted one, it only waits
    /// for its own upgrade.
    pub(super) fn replace_unreadable_bundles(&mut self) {
        if self.state.stored.has_encrypted && self.parts.peer.format.needs_plaintext() {
            self.state.stored.has_encrypted = false;
            self.rewind(None, "the peer has a release before 0.7, which cannot read encrypted bundles");
        }
    }

    pub(super) async fn store(&mut self) -> Result<(), Error> {
        self.state.stored.peer_format = Some(self.parts.peer.format.evidence());
        let (tree, site) = (&self.me.tree, &self.parts.peer.peer);
        let mut changes = self.state.changes(tree, site);
        if self.parts.log.is_catching_up() {
            changes.push(MetaChange::put(
                keys::MAILBOX_RESTORED.of_pair(tree, site),
                self.first_series.encode_to_vec(),
            ));
        }
        self.parts.peer.meta.commit(changes).await?;
        self.state.history.mark_stored();
        Ok(())
    }

    /// Returns whether a restored site has yet to write the bundle that makes the peer send a fresh receipt.
    fn owes_first_bundle(&self) -> bool {
        self.awaits_fresh_receipt() && self.state.stored.used_series.last() != Some(&self.state.last().series)
    }

    fn publish_outstanding(&self) {
        let (session, state) = (self.session.as_ref(), &self.state);
        let owes_seed = state.stored.owes_seed
            || state.open_seed_request() != 0
            || session.is_some_and(|session| session.seed.is_some());
        let is_greeted = session.is_some_and(|session| session.terms.is_some());
        let outstanding = if self.awaits_fresh_receipt() {
            // A restored site needs an answer before it can send anything else.
            if self.owes_first_bundle() { Outstanding::Bundles } else { Outstanding::Nothing }
        } else if owes_seed || state.is_resend_requested() || !is_greeted {
            Outstanding::Bundles
        } else {
            Outstanding::LagOfShipper
        };
        *self.parts.shared.outstanding.lock() = outstanding;
    }

    /// Updates the retention of the log and the status.
    pub(super) fn publish(&self) {
        self.publish_outstanding();
        let (shared, peer, state) = (&self.parts.shared, &self.parts.peer.peer, &self.state);
        let oldest = state.history.oldest();
        shared.retention.set_resendable(oldest.map(|point| Lsn::new(point.lsn)));
        let unreceipted = if shared.has_way_back { state.unreceipted(peer.tag()) } else { 0 };
        let problem =
            self.write_failure.clone().or_else(|| self.receipts.problem(state.stored.receipt.as_ref()));
        let mut guard = shared.status.lock();
        let (status, shown_unreceipted) = &mut *guard;
        if let Some(problem) = &problem {
            log_at!(self.retries.failed(), tree = %self.me.tree, %peer, %problem, "bundles do not reach a peer");
        } else {
            self.retries.succeeded();
        }
        status.problem = problem;
        status.receipted = state.stored.receipt.as_ref().map(|receipt| receipt.applied.get().number);
        status.last_heard_ms = state.stored.heard_ms;
        status.is_accepted = state.stored.is_log_accepted();
        status.oldest_unreceipted_ms = oldest.filter(|_| unreceipted > 0).map(|point| point.oldest_ms);
        status.unreceipted_since_ms = oldest.filter(|_| unreceipted > 0).map(|point| point.written_ms);
        *shown_unreceipted = unreceipted;
    }
}

/// Returns the stored state, and the first series after the last restore or 0.
async fn load_state(peer: &MailboxPeer, me: &TreeIdentity) -> Result<(SenderState, u64), Error> {
    let (tree, site) = (&me.tree, &peer.peer);
    let state = stored::load(peer.meta.as_ref(), &keys::MAILBOX_SENDER.of_pair(tree, site)).await?;
    let restored_series: u64 =
        stored::load(peer.meta.as_ref(), &keys::MAILBOX_RESTORED.of_pair(tree, site)).await?;
    let points = peer.meta.list(&keys::MAILBOX_RESEND.of_pair(tree, site)).await?;
    let points = points.into_iter().filter_map(|(_, point)| ResendPoint::decode(point).ok());
    Ok((SenderState::new(state, points.collect(), me), restored_series))
}

async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        // A timer fires only on its next tick, which would let later branches of a select overtake it.
        Some(deadline) if deadline <= Instant::now() => {}
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
