//! [`ReceiverTask`]: the main loop of a receiver, and its sessions with the applier.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::marks::{decode_origin, decode_vector, decode_watermarks};
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{SeedLack, TreeIdentity};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::ReceiverStatus;
use super::chores::{Chores, StoredReceiver};
use super::inbox::Inbox;
use super::progress::Progress;
use super::scan::{Candidate, Stall};
use super::session::{ApplierSession, Step};
use crate::format::{BundleHeader, Envelope, FORCED_SEED, ReportSet};
use crate::mailbox::{Channel, Mailbox, MessageId};
use crate::pace::Pace;
use crate::peer::{MailboxPeer, STOP_TIMEOUT};
use crate::pipe::LinkInlet;
use crate::problem::Problem;

/// The first and the longest wait before a refused Hello or bundle is tried again.
pub(super) const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(15));
/// How long a stopping receiver waits for the bundles in flight, so that its last receipt includes them.
const LAST_ACKS: Duration = Duration::from_millis(500);
/// How long it then waits for the applier's watermarks, if acks may be missing.
const LAST_WELCOME: Duration = Duration::from_secs(1);

/// The dependencies and settings of a receiver.
pub(super) struct ReceiverParts {
    pub(super) peer: MailboxPeer,
    pub(super) inbox: Arc<dyn Mailbox>,
    pub(super) me: TreeIdentity,
    pub(super) inlet: LinkInlet,
    pub(super) tasks: Tasks,
    pub(super) random: Random,
    pub(super) status: Arc<Mutex<ReceiverStatus>>,
}

/// Why the receiver has to go back to the first bundle that is not applied.
#[derive(Debug)]
pub(super) enum Interruption {
    /// The applier has ended the session without a complaint.
    Ended,
    /// The applier has refused a frame.
    Refused(wire::Refusal),
    /// The inbox cannot be read.
    Inbox(Error),
}

impl From<Error> for Interruption {
    fn from(error: Error) -> Self {
        Self::Inbox(error)
    }
}

/// What the applier has said, for the next receipt.
#[derive(Debug, Default)]
pub(super) struct ApplierView {
    pub(super) welcome: Option<wire::Welcome>,
    /// Its answer to the last Hello, if that was a refusal.
    pub(super) refusal: Option<wire::Refusal>,
    pub(super) frontier: VersionVector,
    pub(super) wanted: Vec<u64>,
    pub(super) reports: ReportSet,
}

/// A running receiver.
pub(super) struct ReceiverTask {
    pub(super) parts: ReceiverParts,
    pub(super) inbox: Inbox,
    pub(super) stored: StoredReceiver,
    pub(super) progress: Progress,
    pub(super) session: Option<ApplierSession>,
    /// The last Hello that the applier accepted, and the series of its bundle.
    pub(super) greeting: Option<(wire::Hello, u64)>,
    /// The header of the last unit that was fed or passed over in this run. It describes the peer's current history.
    pub(super) last_fed_header: Option<Arc<BundleHeader>>,
    /// The newest series that has been asked which of the peer's logs were deleted, and the incarnation of its log.
    pub(super) previewed: Option<(u64, u64)>,
    /// The boot ID that the applier sees for the peer.
    pub(super) boot: u64,
    pub(super) applier: ApplierView,
    /// The messages that could not be applied when they were last looked at.
    pub(super) candidates: BTreeMap<MessageId, Candidate>,
    /// The first bundle of the unit that is being fed.
    pub(super) feeding: Option<MessageId>,
    /// The unit that the applier last refused. That remains the problem during retries, until the unit is applied.
    pub(super) refused_unit: Option<(MessageId, Problem)>,
    pub(super) stall: Option<Stall>,
    /// Why the last scan could not read the inbox.
    pub(super) read_failure: Option<Problem>,
    /// Whether the last scan found nothing to do, and no new bundle has been read since.
    pub(super) is_idle: bool,
    /// When a unit was last applied.
    pub(super) advanced_at: Instant,
    pub(super) peer_clock_ms: u64,
    pub(super) chores: Chores,
    reconnects: Pace,
}

impl ReceiverTask {
    /// Runs until `stop`. Dropping the future is like a crash, and loses nothing.
    pub(super) async fn run(parts: ReceiverParts, stop: CancellationToken) {
        let Some(mut task) = stop.run_until_cancelled(Self::load(parts)).await else { return };
        tokio::select! { biased;
            () = stop.cancelled() => {}
            () = task.receive() => {}
        }
        let _overdue = timeout(STOP_TIMEOUT, task.finish()).await;
    }

    async fn load(parts: ReceiverParts) -> Self {
        let stored = loop {
            match StoredReceiver::load(&parts.peer, &parts.me).await {
                Ok(stored) => break stored,
                Err(error) => {
                    let problem = Problem::unavailable("read the stored state of the mailbox", &error);
                    parts.status.lock().problem = Some(problem);
                }
            }
            sleep(parts.peer.settings.poll_every).await;
        };
        parts.peer.format.recall(stored.peer_format, stored.newest.get());
        let (from, to, channel) =
            (parts.peer.peer.clone(), parts.me.cluster.clone(), Channel::bundles(&parts.me.tree));
        let envelope = Envelope { from, to, channel, secret: parts.peer.secret.clone(), noun: "bundle" };
        let mut task = Self {
            inbox: Inbox::new(parts.inbox.clone(), envelope, parts.tasks.clone()),
            progress: Progress::new(stored.applied.get()),
            session: None,
            greeting: None,
            last_fed_header: None,
            previewed: None,
            boot: parts.random.id(),
            applier: ApplierView::default(),
            candidates: BTreeMap::new(),
            feeding: None,
            refused_unit: None,
            stall: None,
            read_failure: None,
            is_idle: false,
            advanced_at: Instant::now(),
            peer_clock_ms: 0,
            chores: Chores::new(&parts, &stored),
            reconnects: Pace::new(RETRY.0, RETRY.1),
            stored,
            parts,
        };
        task.stored.listening_since_ms.get_or_insert(task.parts.peer.wall.now_millis());
        task.begin_receipt_series(0);
        task.publish();
        task
    }

    async fn receive(&mut self) {
        let mut has_fed = false;
        loop {
            let outcome = match self.scan().await {
                Ok(true) => {
                    has_fed = true;
                    self.do_chores_if_due().await;
                    Ok(())
                }
                // More may have arrived since the inbox was listed.
                Ok(false) if std::mem::take(&mut has_fed) => {
                    self.inbox.refresh();
                    Ok(())
                }
                Ok(false) => self.idle().await,
                Err(interruption) => Err(interruption),
            };
            if let Err(interruption) = outcome {
                self.recover(interruption).await;
            }
        }
    }

    /// Waits for the next poll. The session stays open meanwhile, so that receipts can carry the tree's requests.
    async fn idle(&mut self) -> Result<(), Interruption> {
        if self.session.is_none()
            && self.reconnects.is_due()
            && let Some((hello, series)) = self.greeting.clone()
        {
            self.reconnects.delay();
            self.connect(&hello, series).await?;
        }
        (self.chores.has_backlog, self.is_idle) = (false, true);
        self.publish();
        let round = self.chores.rounds;
        while self.chores.rounds == round {
            self.step(&mut None).await?;
        }
        Ok(())
    }

    async fn recover(&mut self, interruption: Interruption) {
        let feeding = self.feeding.take();
        let culprit = self.progress.oldest_in_flight().map(|unit| unit.first).or(feeding);
        let is_inbox = matches!(interruption, Interruption::Inbox(_));
        match interruption {
            Interruption::Ended => {}
            Interruption::Refused(refusal) if SeedLack::is_cause_of(&refusal.detail) => {
                self.blame(feeding, &refusal)
            }
            Interruption::Refused(refusal) => self.blame(culprit, &refusal),
            Interruption::Inbox(error) => {
                let action = format!("read the bundles of {}", self.parts.peer.peer);
                self.read_failure = Some(Problem::unavailable(&action, &error));
            }
        }
        // The session survives a failure of the inbox, unless it has got only a part of a unit.
        if !is_inbox || feeding.is_some() {
            self.session = None;
            self.progress.restart();
        }
        self.publish();
        sleep(if is_inbox { self.parts.peer.settings.poll_every } else { RETRY.0 }).await;
        self.do_chores_if_due().await;
    }

    async fn finish(&mut self) {
        let deadline = Instant::now() + LAST_ACKS;
        while self.progress.oldest_in_flight().is_some() {
            let Some(session) = &mut self.session else { break };
            let Step::Heard(frame) = session.step(&mut None, deadline).await else { break };
            if self.hear(*frame).is_err() {
                break;
            }
        }
        // The tree may have writes that no ack has reported: those of a unit that was cut short, or of a session that
        // has ended. The Welcome of a new session includes them.
        let may_lack_acks =
            self.feeding.is_some() || self.session.is_none() || self.progress.oldest_in_flight().is_some();
        if may_lack_acks && let Some((hello, series)) = self.greeting.clone() {
            self.session = None;
            let refusal = self.applier.refusal.clone();
            let _unanswered = timeout(LAST_WELCOME, self.connect(&hello, series)).await;
            // A new refusal only reflects the reason for this stop, and no later receipt would withdraw it.
            self.applier.refusal = refusal;
        }
        self.chores.is_stopping = true;
        self.do_chores().await;
    }

    /// Handles the next event: a frame from the applier, the chores, or room for `frame`, which is then taken.
    pub(super) async fn step(&mut self, frame: &mut Option<Frame>) -> Result<(), Interruption> {
        let step = match &mut self.session {
            Some(session) => session.step(frame, self.chores.due()).await,
            None if frame.is_some() => Step::Closed,
            None => {
                sleep_until(self.chores.due()).await;
                Step::Timer
            }
        };
        match step {
            Step::Sent => {}
            Step::Heard(frame) => self.hear(*frame)?,
            Step::Closed => return Err(Interruption::Ended),
            Step::Timer => self.do_chores().await,
        }
        Ok(())
    }

    fn hear(&mut self, frame: Body) -> Result<(), Interruption> {
        match frame {
            Body::Ack(ack) => {
                let decoded = ack
                    .watermarks
                    .iter()
                    .filter_map(|marks| decode_origin(marks, self.parts.me.partitions).ok());
                decoded.for_each(|(origin, marks)| self.progress.marks.insert(origin, marks));
                self.applier.frontier.join(&decode_vector(&ack.frontier).unwrap_or_default());
                self.applier.wanted = ack.wanted;
                self.settle();
            }
            Body::Reports(reports) => self.chores.has_reports |= self.applier.reports.add(reports),
            Body::Refusal(refusal) => return Err(Interruption::Refused(refusal)),
            _ => return Err(Interruption::Ended),
        }
        Ok(())
    }

    /// Moves past the bundles that are durable in the tree.
    pub(super) fn settle(&mut self) {
        if self.session.as_ref().is_some_and(|session| self.progress.settle(&session.taken)) {
            (self.advanced_at, self.stored.stalled_since_ms) = (Instant::now(), None);
            self.candidates = self.candidates.split_off(&self.progress.applied.next());
            if self.refused_unit.take_if(|(id, _)| *id <= self.progress.applied).is_some() {
                self.stall = None;
            }
            self.chores.hasten();
            self.publish();
        }
    }

    /// Waits until the applier has read every frame and has ended the session. The pages in flight stay admitted.
    pub(super) async fn disconnect(&mut self) -> Result<(), Interruption> {
        let Some(session) = &mut self.session else { return Ok(()) };
        session.close();
        loop {
            let Some(session) = &mut self.session else { return Ok(()) };
            match session.step(&mut None, self.chores.due()).await {
                Step::Heard(frame) => self.hear(*frame)?,
                Step::Timer => self.do_chores().await,
                Step::Sent | Step::Closed => self.session = None,
            }
        }
    }

    /// Replaces the session with one for `hello`. If the applier refuses it, there is no session afterwards.
    pub(super) async fn connect(&mut self, hello: &wire::Hello, series: u64) -> Result<(), Interruption> {
        self.disconnect().await?;
        // The secret proves only the envelope, so a peer must not speak for another site or tree inside it.
        let (cluster, tree) = (self.parts.peer.peer.to_string(), self.parts.me.tree.to_string());
        let own = wire::Hello { cluster, tree, boot_id: self.boot, clock_ms: 0, ..hello.clone() };
        let mut session = match ApplierSession::open(&self.parts.inlet, &self.parts.peer.peer, own).await {
            Ok(session) => session,
            Err(None) => return Err(Interruption::Ended),
            Err(refusal) => {
                self.applier.refusal = refusal;
                return Ok(());
            }
        };
        self.stored.peer_log = hello.incarnation;
        let welcome = &session.welcome;
        self.progress.marks =
            decode_watermarks(&welcome.watermarks, self.parts.me.partitions).unwrap_or_default();
        self.applier.frontier = decode_vector(&welcome.frontier).unwrap_or_default();
        match welcome.snapshot.as_ref().map(|request| request.now) {
            Some(false) => self.stored.seed_request = 0,
            Some(true) if self.stored.seed_request == 0 => {
                self.stored.seed_request = self.parts.random.id().min(FORCED_SEED - 1);
            }
            _ => {}
        }
        (self.applier.welcome, self.applier.refusal) = (Some(welcome.clone()), None);
        session.hides_holdings = self.stored.seed_request != 0 && self.parts.peer.outbox.is_some();
        (self.session, self.greeting) = (Some(session), Some((hello.clone(), series)));
        self.reconnects.reset();
        self.chores.hasten();
        self.settle();
        Ok(())
    }
}
