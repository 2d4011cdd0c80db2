//! [`MailboxSender`]: writes a tree's log to a peer's mailbox.
//!
//! The sender starts an ordinary shipper, and answers it as an applier would (`session`). It collects the frames
//! (`draft`), writes them as bundles (`writing`), and reads the peer's receipts (`receipts`). What has been sent and
//! confirmed is kept in `state`, and `history` and `retention` decide how much of the log must stay.

mod draft;
mod history;
mod receipts;
mod retention;
mod session;
mod state;
mod task;
mod writing;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::clock::WallClock;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::feed::Cursor;
use tidewire_core::random::Random;
use tidewire_core::sink::PumpLog;
use tidewire_core::tasks::Tasks;
use tidewire_shipper::{
    Compression, Intermediary, ShipError, ShipperConfig, ShipperHandle, ShipperState, ShipperStatus,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::retention::LogRetention;
pub(crate) use self::state::StoredSender;
use self::task::{Requests, ResendRequest, SenderParts, SenderTask};
use crate::peer::{MailboxPeer, STOP_TIMEOUT};
use crate::pipe;
use crate::problem::{Problem, ProblemKind};

/// How long a resend command waits for a sender that is busy with its mailbox.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the shipper waits for a sender that is busy with a slow mailbox. Their link cannot break unnoticed, and giving
/// up on it would only start a seed over.
const LINK_TIMEOUT: Duration = Duration::from_hours(1);
/// The number of small pages that the shipper may send without an acknowledgement. Bundles are acknowledged only once
/// per `send_every`, and further writes would have to wait for the bundle after the next.
const SMALL_PAGES: usize = 64;

/// The status of a [`MailboxSender`]. The counters start at 0 in each run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SenderStatus {
    /// The number of the last bundle that was written, or 0.
    pub written: u64,
    /// The number of the last bundle that the peer has applied, or `None` if no receipt has arrived.
    pub receipted: Option<u64>,
    /// Whether the last receipt shows that the peer has applied a bundle of this log, and still accepts it.
    pub is_accepted: bool,
    /// When the last receipt was read, in milliseconds since 1970.
    pub last_heard_ms: Option<u64>,
    /// When the oldest write without a receipt was made. It is always `None` if the peer has no way back.
    pub oldest_unreceipted_ms: Option<u64>,
    /// When the bundle with that write was written.
    pub unreceipted_since_ms: Option<u64>,
    /// A problem with the mailbox, or the one that the peer reported in its last receipt.
    pub problem: Option<Problem>,
    /// The number of bundles that were written.
    pub bundles: u64,
    /// Their total size.
    pub bytes: u64,
    /// How often the sender went back to send writes again.
    pub resends: u64,
    /// The number of receipts that were damaged or from another site.
    pub rejected: u64,
}

/// What a sender has yet to write to its outbox.
#[derive(Clone, Copy, Debug)]
enum Outstanding {
    Bundles,
    /// Only the records that the shipper has not had acknowledged, if there are any.
    LagOfShipper,
    Nothing,
}

/// What the task shares with the handles.
struct SharedSender {
    /// The status, and the number of records that are in bundles without a receipt.
    status: Mutex<(SenderStatus, u64)>,
    outstanding: Mutex<Outstanding>,
    retention: Arc<LogRetention>,
    has_way_back: bool,
    wall: Arc<dyn WallClock>,
    hurry: CancellationToken,
    stop: CancellationToken,
    stopped: CancellationToken,
}

#[async_trait]
impl Intermediary for SharedSender {
    fn amend(&self, shown: &mut ShipperStatus) {
        let ((status, unreceipted), now) = (self.status.lock().clone(), self.wall.now_millis());
        if self.has_way_back {
            shown.last_ack =
                status.last_heard_ms.map(|heard| Duration::from_millis(now.saturating_sub(heard)));
        }
        if unreceipted > 0 {
            let age = status.oldest_unreceipted_ms.map_or(0, |oldest| now.saturating_sub(oldest) / 1_000);
            shown.lag.entries = shown.lag.entries.saturating_add(unreceipted);
            shown.lag.bytes = shown.lag.bytes.max(self.retention.bytes());
            shown.lag.seconds = shown.lag.seconds.max(age);
            if shown.state == ShipperState::CaughtUp {
                shown.state = ShipperState::Streaming;
            }
        }
        let Some(problem) = status.problem else { return };
        // The shipper's own reasons come first, except for timeouts that a failing mailbox has caused.
        let is_hidden = match shown.state {
            ShipperState::Streaming | ShipperState::CaughtUp => false,
            ShipperState::Connecting | ShipperState::Waiting => problem.kind != ProblemKind::Unavailable,
            ShipperState::Paused | ShipperState::Refused | ShipperState::FellOff => true,
        };
        if !is_hidden {
            (shown.state, shown.reason) = (ShipperState::Waiting, Some(problem.detail));
        }
    }

    fn hurry(&self) {
        self.hurry.cancel();
    }

    async fn stop(&self) {
        self.stop.cancel();
        self.stopped.cancelled().await;
    }
}

/// Sends one tree to one peer through its mailbox. Clones refer to the same sender, and dropping them does not stop it.
#[derive(Clone)]
pub struct MailboxSender {
    shipper: ShipperHandle,
    /// The same shipper without this sender's amendments, so that its lag ends when a bundle is written.
    direct: ShipperHandle,
    shared: Arc<SharedSender>,
    resends: mpsc::Sender<ResendRequest>,
}

impl std::fmt::Debug for MailboxSender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MailboxSender").field("status", &self.status()).finish()
    }
}

impl MailboxSender {
    /// Starts a shipper whose frames go to the peer's outbox. The arguments are those of [`tidewire_shipper::spawn`].
    ///
    /// The transport and the window in `config` are replaced. Its `hold` is called whenever the position changes from
    /// which the log is needed, so there is no separate callback for progress.
    ///
    /// # Errors
    /// Returns `Invalid` if the peer has no outbox, or its settings are out of bounds.
    pub fn spawn(
        tasks: &Tasks,
        peer: &MailboxPeer,
        mut config: ShipperConfig,
        log: Arc<dyn PumpLog>,
        random: Random,
        checkpoint: Option<Cursor>,
    ) -> Result<Self, Error> {
        peer.settings.validate()?;
        let no_outbox =
            || Error::new(ErrorKind::Invalid, format!("peer {} has no mailbox to send to", peer.peer));
        let outbox = peer.outbox.clone().ok_or_else(no_outbox)?;
        let bundle_bytes = peer.settings.bundle_bytes.min(outbox.max_message_bytes()).max(4 << 10);
        let compress = config.settings.compression == Compression::Zstd;
        let readable = config.settings.readable.clone();
        let retention = Arc::new(LogRetention::new(log.clone(), config.hold.clone()));
        let (transport, dialled) = pipe::transport();
        let (located, advanced) = (retention.clone(), retention.clone());
        config.transport = transport;
        config.hold = Arc::new(move |cursor| located.start_at(cursor));
        fit_to_bundles(&mut config.settings, bundle_bytes, peer.settings.send_every);
        let on_durable = Arc::new(move |cursor| advanced.advance(cursor));
        let shipper =
            tidewire_shipper::spawn(tasks, config, log.clone(), random.fork(), checkpoint, on_durable);
        let shared = Arc::new(SharedSender {
            status: Mutex::default(),
            outstanding: Mutex::new(Outstanding::Bundles),
            retention,
            has_way_back: peer.inbox.is_some(),
            wall: peer.wall.clone(),
            hurry: CancellationToken::new(),
            stop: CancellationToken::new(),
            stopped: CancellationToken::new(),
        });
        let (resends, commands) = mpsc::channel(4);
        let sender = Self {
            shipper: shipper.clone().through(shared.clone()),
            direct: shipper.clone(),
            shared: shared.clone(),
            resends,
        };
        let name = format!("mailbox sender {} to {}", log.identity().tree, peer.peer);
        let (abort, stop, stopped) =
            (tasks.stop_token(), shared.stop.clone(), shared.stopped.clone().drop_guard());
        let (mut peer, own_tasks) = (peer.clone(), tasks.clone());
        // The shipper would refuse a peer that is assumed to hold keys that it may not read.
        peer.settings.interest = peer.settings.interest.common(&readable).unwrap_or(readable);
        let parts = SenderParts {
            peer,
            outbox,
            log,
            shipper,
            shared,
            tasks: own_tasks,
            random,
            bundle_bytes,
            compress,
        };
        tasks.spawn(name, async move {
            let _stopped = stopped;
            let overdue = async {
                stop.cancelled().await;
                sleep(STOP_TIMEOUT).await;
            };
            tokio::select! { biased;
                () = abort.cancelled() => {}
                () = overdue => {}
                () = SenderTask::run(parts, Requests { dialled, resends: commands }) => {}
            }
        });
        Ok(sender)
    }

    /// Returns the shipper. Stopping or draining it stops this sender, and its lag counts the bundles without a receipt.
    pub fn shipper(&self) -> ShipperHandle {
        self.shipper.clone()
    }

    /// Returns whether the outbox has everything that the peer needs from this sender, so that it can be carried away.
    pub fn is_complete(&self) -> bool {
        let outstanding = *self.shared.outstanding.lock();
        let is_written = match outstanding {
            // This site needs a seed before it can send anything, and asks for it in a receipt.
            _ if matches!(self.direct.failure(), Some(ShipError::LogWentBack { .. })) => true,
            Outstanding::Bundles => false,
            Outstanding::LagOfShipper => self.direct.status().state == ShipperState::CaughtUp,
            Outstanding::Nothing => true,
        };
        is_written && self.status().problem.is_none_or(|problem| problem.kind != ProblemKind::Unavailable)
    }

    /// Returns the current status.
    pub fn status(&self) -> SenderStatus {
        self.shared.status.lock().0.clone()
    }

    /// Sends the writes of bundle `from` and of all later bundles again, under new numbers. If the log no longer contains
    /// them, or if `from` is 0, it sends a seed. Returns once the command is stored.
    ///
    /// # Errors
    /// Returns `Invalid` if that bundle has not been written yet, and `Unavailable` if the sender has stopped or cannot
    /// write.
    pub async fn resend(&self, from: u64) -> Result<(), Error> {
        let (reply, replied) = oneshot::channel();
        let handled = timeout(COMMAND_TIMEOUT, async {
            self.resends.send(ResendRequest { from, reply }).await.ok()?;
            replied.await.ok()
        });
        handled.await.ok().flatten().unwrap_or_else(|| {
            let cause = self
                .status()
                .problem
                .map_or_else(|| "the sender is stopped or busy".to_owned(), |problem| problem.detail);
            Err(Error::new(ErrorKind::Unavailable, format!("cannot resend bundles now: {cause}")))
        })
    }
}

/// Adapts the pages, the window and the timeouts of a shipper to bundles.
fn fit_to_bundles(settings: &mut tidewire_shipper::Settings, bundle_bytes: usize, send_every: Duration) {
    // A page may wait for `send_every` before it is written and acknowledged.
    settings.ack_timeout += send_every;
    (settings.welcome_timeout, settings.silence_timeout) = (LINK_TIMEOUT, LINK_TIMEOUT + send_every);
    settings.page_bytes = settings.page_bytes.min(bundle_bytes as u64 / 4);
    settings.small_page_bytes = settings.small_page_bytes.min(settings.page_bytes);
    // The shipper fills the next bundle while the last one is being written.
    settings.window_bytes = 2 * bundle_bytes as u64;
    settings.pump.window_bytes = settings.pump.window_bytes.max(settings.window_bytes);
    (settings.small_pages, settings.canary) = (SMALL_PAGES, None);
}
