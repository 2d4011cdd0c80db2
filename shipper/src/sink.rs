//! [`Shipper`]: the sink that sends the log to a peer's applier. This is the I/O around the session state machine.

mod config;
mod renewal;
mod start;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::error::{LinkError, SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::{ClusterId, Incarnation, OriginTag};
use tidewire_core::reports::{Pulse, ReportBoard};
use tidewire_core::sink::{Sink, SinkContext};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::{Link, LinkReceiver};
use tidewire_core::tree::{Feature, LogView, TreeIdentity};
use tokio::time::{Instant, sleep_until, timeout_at};

pub use self::config::{Hold, ShipperConfig};
use self::renewal::LOST_WRITES_RECHECK;
use self::start::{
    LinkStart, StartConditions, choose_start, is_stuck, plan_replacement, seed_replaces_trimmed,
};
use crate::dial::{DialedPeer, close_with};
use crate::error::ShipError;
use crate::forward::Forward;
use crate::handshake::{self, PeerWelcome};
use crate::holdings::HoldingsAnnouncer;
use crate::metrics::PeerMetrics;
use crate::outbox::Outbox;
use crate::relief::MemoryRelief;
use crate::reporting::Reporting;
use crate::route::{Route, peer_marks_of};
use crate::seed::SeedTerms;
use crate::session::Session;
use crate::status::{StatusBoard, Transfer};

/// A session with its link.
struct OpenLink {
    session: Session,
    outbox: Outbox,
    receiver: Box<dyn LinkReceiver>,
    log: Arc<dyn LogView>,
    reports: Reporting,
    holdings: HoldingsAnnouncer,
    features: Vec<Feature>,
    /// Whether the transport was last asked to compress small frames.
    compresses: bool,
}

impl OpenLink {
    /// Passes on the session's frames for which the line has room.
    fn release_frames(&mut self) {
        while let Some(frame) =
            self.session.transmitter.next_frame(Instant::now(), || self.log.reported_millis())
        {
            self.outbox.push(frame);
        }
    }

    /// Sends the heartbeats that are due, after the holdings that must precede them.
    fn send_heartbeats(&mut self, pulse: Option<Pulse>, now: Instant) {
        let heartbeats = self.session.next_heartbeats();
        if heartbeats.is_empty() {
            return;
        }
        self.session.set_pace(pulse, now);
        // Holdings bypass the queue. They cover nothing, so they may arrive early, but never out of sequence.
        self.holdings.before_heartbeats(&*self.log).into_iter().for_each(|frame| self.outbox.push(frame));
        if pulse.is_some() {
            self.holdings.note_pulse(now);
        }
        self.session.transmitter.enqueue(heartbeats);
        self.release_frames();
    }

    /// Switches the transport's compression when the session has learned more about its line.
    fn update_compression(&mut self) {
        if self.compresses != self.session.transmitter.compresses() {
            self.compresses = !self.compresses;
            self.session.transmitter.compressor.has_stream =
                self.receiver.compress_small_frames(self.compresses);
        }
    }
}

/// The number of consecutive seeds after which the shipper backs off.
const SEEDS_IN_A_ROW: u32 = 3;
/// How long a stopping site waits for a peer to read its last report.
const LAST_REPORT_WAIT: Duration = Duration::from_secs(1);

/// The result of dialling a peer.
enum Dialed {
    /// A session is open, from here on.
    Open(Cursor),
    /// The peer is to be seeded.
    Seed(Link, Box<PeerWelcome>),
}

/// A [`Sink`] that sends one tree's log to one peer. Most callers start it with [`spawn`](crate::spawn).
pub struct Shipper {
    pub(crate) config: ShipperConfig,
    board: Arc<StatusBoard>,
    metrics: PeerMetrics,
    live: Option<OpenLink>,
    /// The origins whose writes the peer has asked for.
    requested_origins: BTreeSet<OriginTag>,
    /// When to next read the closed timestamps at the end of the log.
    poll_at: Instant,
    /// When the session ends to see whether an origin that was left out can be carried, or lost writes are applied.
    recheck_at: Option<Instant>,
    relief: MemoryRelief,
    /// The generation of the offer in the last Hello, and the board that has the current one.
    pub(crate) offered: Option<(u64, Arc<ReportBoard>)>,
    /// The [conflicts](Route::conflicts) of the last session.
    pub(crate) conflicts: Arc<Mutex<Vec<String>>>,
}

impl Shipper {
    /// Creates a shipper that is not connected yet; [`spawn`](crate::spawn) calls this for you. `checkpoint` is the
    /// last acknowledged position of the previous run, and is only used to report the lag.
    pub fn new(config: ShipperConfig, log: Arc<dyn LogView>, checkpoint: Option<Cursor>) -> Self {
        let metrics = config.metrics.peer(&log.identity().tree, &config.peer.peer);
        let board = StatusBoard::new(log, &config, metrics.clone(), checkpoint);
        Self {
            board: Arc::new(board),
            metrics,
            config: config.with_extended_timeouts(),
            live: None,
            requested_origins: BTreeSet::new(),
            poll_at: Instant::now(),
            recheck_at: None,
            relief: MemoryRelief::default(),
            offered: None,
            conflicts: Arc::default(),
        }
    }

    pub(crate) fn board(&self) -> Arc<StatusBoard> {
        self.board.clone()
    }

    pub(crate) fn peer(&self) -> &ClusterId {
        &self.config.peer.peer
    }

    /// Ends the session and shows why.
    fn fail(&mut self, error: ShipError) -> SinkError {
        self.live = None;
        self.board.failed(&error);
        if error.concerns_membership() {
            self.config.settings.sealed.iter().for_each(|signal| signal.set(()));
        }
        if error.refusal_kind() == Some(RefusalKind::Paused) {
            self.set_paused(true);
        }
        error.into()
    }

    fn set_paused(&self, is_paused: bool) {
        if let Some(flag) = &self.config.settings.paused {
            flag.store(is_paused, Ordering::Relaxed);
        }
    }

    /// Connects and opens a session. Seeds the peer first if the log lacks records that it needs.
    async fn connect(&mut self, log: &Arc<dyn LogView>) -> Result<Cursor, ShipError> {
        for attempt in 0..SEEDS_IN_A_ROW {
            match self.dial(log).await? {
                Dialed::Open(cursor) => return Ok(cursor),
                Dialed::Seed(link, welcomed) => match self.seed(link, &welcomed, log).await {
                    // Another site began its seed first. The next Welcome says so, and this link then waits for it.
                    Err(error)
                        if attempt == 0
                            && welcomed.sends_receipts
                            && error.refusal_kind() == Some(RefusalKind::Busy) => {}
                    seeded => seeded?,
                },
            }
        }
        match self.dial(log).await? {
            Dialed::Open(cursor) => Ok(cursor),
            // The log is being trimmed faster than the peer can import seeds.
            Dialed::Seed(..) => {
                Err(ShipError::FellOff { peer: self.peer().clone(), lowest: log.first().lsn })
            }
        }
    }

    /// Connects, and opens a session unless the peer needs a seed first. [`start`] has the table of cases.
    async fn dial(&mut self, log: &Arc<dyn LogView>) -> Result<Dialed, ShipError> {
        let (me, peer) = (log.identity(), self.peer().clone());
        let DialedPeer { link, mut welcomed, forwarded, interest } = self.handshake(log).await?;
        self.set_paused(false);
        log.hear_clock(&peer, welcomed.clock_ms);
        let reports = Reporting::begin(log.as_ref(), &peer, &welcomed);
        let has_all_keys = log.whole().is_some_and(|whole| whole.includes(&welcomed.interest));
        let unserved = || ShipError::Interest {
            peer: peer.clone(),
            wanted: welcomed.interest.clone(),
            here: log.whole(),
        };
        // While awaiting a seed for newly held keys, skip only forwarded writes: the seeder may be waiting for ours.
        if self.config.forward == Forward::Always && !interest.includes(&welcomed.interest) {
            return Err(close_with(link, &welcomed, unserved()).await);
        }
        let closed = welcomed.frontier.get(me.origin());
        let position = log.locate_peer(welcomed.marks.as_ref(), closed, &welcomed.interest).await?;
        let terms = welcomed.snapshot.clone().unwrap_or_default();
        if has_all_keys && plan_replacement(log.as_ref(), (&peer, &welcomed), &position).await? {
            welcomed.snapshot = Some(SeedTerms { replaces: true, ..terms });
            return Ok(Dialed::Seed(link, Box::new(welcomed)));
        }
        let start = choose_start(&peer, &position, self.start_conditions(&me, &welcomed, has_all_keys));
        if !matches!(start, Ok(LinkStart::CannotSeed)) {
            self.relief.begin_session(!welcomed.interest.includes(&interest));
        }
        let from = match start {
            Err(why) if is_stuck(log.as_ref(), &why) => return Err(close_with(link, &welcomed, why).await),
            Err(why) => return Err(why),
            Ok(LinkStart::Pages(from)) => from,
            Ok(LinkStart::Seed) => return Ok(Dialed::Seed(link, Box::new(welcomed))),
            Ok(LinkStart::AwaitOtherSeed) => {
                drop(reports);
                return Err(self.await_other_seed(link, &welcomed).await);
            }
            Ok(LinkStart::CannotSeed) => {
                let (wanted, here, lowest) = (welcomed.interest.clone(), log.whole(), log.first().lsn);
                let unseeded = ShipError::Unseeded { peer, wanted, here, lowest };
                return Err(close_with(link, &welcomed, unseeded).await);
            }
        };
        log.meet(&peer);
        let mut route = Route::new(&me, welcomed.marks.clone(), from);
        match self.config.forward {
            Forward::Never if !welcomed.levels && self.requested_origins.is_empty() => {}
            Forward::Always => route.forward(&peer),
            Forward::Never | Forward::OnDemand => {
                route.forward_on_demand(&peer, self.requested_origins.clone())
            }
        }
        for (name, incarnation) in forwarded {
            match peer_marks_of(&welcomed, &name, incarnation, me.partitions) {
                Ok(_) if !has_all_keys => route.leave_out(&name, &unserved().to_string()),
                Ok(peer_marks) => {
                    let position = log.locate(name.tag(), Some(&peer_marks)).await?;
                    if seed_replaces_trimmed(name.tag(), &position, &terms) {
                        return Ok(Dialed::Seed(link, Box::new(welcomed)));
                    }
                    route.carry(&name, peer_marks, position);
                }
                Err(why) => route.leave_out_refused(&name, &why),
            }
        }
        Ok(Dialed::Open(self.open(link, &welcomed, route, log, reports)))
    }

    fn start_conditions(
        &self,
        me: &TreeIdentity,
        welcomed: &PeerWelcome,
        has_all_keys: bool,
    ) -> StartConditions {
        let terms = welcomed.snapshot.as_ref();
        StartConditions {
            requests_seed: terms.is_some_and(|terms| terms.now),
            accepts_seed: terms.is_some_and(|terms| terms.cover(me.origin())),
            seed_frees_memory: self.relief.wants_seed(),
            has_all_keys,
            is_being_seeded: welcomed.is_being_seeded,
        }
    }

    fn forwards(&self) -> bool {
        self.config.forward == Forward::Always || !self.requested_origins.is_empty()
    }

    /// The other origins that are to be sent on, by name.
    pub(crate) fn forwarded(&self, log: &Arc<dyn LogView>) -> Vec<(ClusterId, Incarnation)> {
        let mut origins = if self.forwards() { log.origins() } else { Vec::new() };
        let all = self.config.forward == Forward::Always;
        origins
            .retain(|(name, _)| name != self.peer() && (all || self.requested_origins.contains(&name.tag())));
        origins
    }

    fn open(
        &mut self,
        link: Link,
        welcomed: &PeerWelcome,
        route: Route,
        log: &Arc<dyn LogView>,
        reports: Reporting,
    ) -> Cursor {
        let (me, peer, from) = (log.identity(), self.peer().clone(), route.from);
        let session = welcomed.session;
        tracing::info!(tree = %me.tree, %peer, %session, lsn = %from.lsn, origins = route.carried.len(), "shipping");
        self.metrics.left_out.set(route.reasons.len());
        self.conflicts.lock().clone_from(&route.conflicts);
        (self.config.hold)(from);
        self.config.news.tell_of(&peer);
        let holds_lost = handshake::holds_lost_writes(log.as_ref(), welcomed);
        let after = holds_lost.then_some(LOST_WRITES_RECHECK).or(route.recheck_after(&welcomed.barred));
        self.recheck_at = after.map(|after| Instant::now() + self.config.extended(after));
        if self.board.opened(route.carried.clone(), from, &route.reasons, holds_lost) {
            route.log_reasons(&me, &peer, &welcomed.barred);
        }
        let holdings = HoldingsAnnouncer::new(session, peer.clone(), &route, Instant::now());
        let session = Session::new(peer, me, welcomed, route, &self.config.settings, Instant::now());
        self.live = Some(OpenLink {
            session,
            outbox: Outbox::new(link.sender),
            receiver: link.receiver,
            log: log.clone(),
            reports,
            holdings,
            features: welcomed.features.clone(),
            compresses: false,
        });
        self.poll_at = Instant::now();
        self.announce_holdings();
        from
    }

    fn live(&mut self) -> Result<&mut OpenLink, SinkError> {
        self.live.as_mut().ok_or_else(|| SinkError::new(SinkErrorKind::Transient, "there is no session"))
    }

    /// Sends the frames that may leave now.
    fn flush(&mut self) {
        let Some(live) = &mut self.live else { return };
        live.update_compression();
        let now = Instant::now();
        let pulse = live.reports.pulse(now);
        live.session.set_pace(pulse, now);
        // Queue heartbeats only after new pages or on an empty outbox, so that they cannot pile up on a stalled link.
        let mut may_send_heartbeats = live.outbox.is_empty() && live.session.transmitter.is_empty();
        live.release_frames();
        while let Some(batch) = live.session.next_batch(Instant::now()) {
            self.metrics.records.inc_by(batch.records);
            self.metrics.bytes.inc_by(batch.bytes);
            self.metrics.sent.inc_by(batch.sent);
            let update = live.holdings.before_page(&*live.log);
            update.into_iter().for_each(|frame| live.outbox.push(frame));
            live.session.transmitter.enqueue(batch.frames);
            live.release_frames();
            may_send_heartbeats = true;
        }
        if may_send_heartbeats {
            live.send_heartbeats(pulse, now);
        }
    }

    /// Periodically reads the closed timestamp of every origin, even under continuous writes.
    async fn poll_log(&mut self, idle: bool) -> Result<(), SinkError> {
        self.check_same_home().map_err(|error| SinkError::new_run(error.to_string()))?;
        self.renew_if_due().await?;
        let now = Instant::now();
        if now < self.poll_at && !(idle && self.forwards()) {
            return Ok(());
        }
        self.poll_at = now + self.config.settings.pump.idle_first;
        let log = self.live()?.log.clone();
        let outlook = log.outlook().await;
        self.check_same_home().map_err(|error| SinkError::new_run(error.to_string()))?;
        let session = &mut self.live()?.session;
        let to_come = log.bytes_after(session.read_position());
        let mut ends = outlook.progress.watermarks.clone();
        ends.insert(log.identity().origin(), log.tails());
        session.flow.note_log_end(&ends, to_come);
        match session.note_log_end(outlook) {
            Ok(()) => Ok(()),
            Err(error) => self.restart_session(error).await,
        }
    }

    fn publish_status(&mut self) {
        if let Some(OpenLink { session, .. }) = &mut self.live {
            let paused = session.flow.paused(&self.config.peer.peer).is_some();
            let limited = session.flow.limited(Instant::now());
            self.board.set_flow(paused, limited);
            self.board.note_seed_progress(session.flow.seed_progress());
            let ledger = &session.ledger;
            self.board.set_progress(ledger.peer(), ledger.durable(), session.oldest(), session.wait_reason());
            if let Some((bytes, sent_at)) = session.oldest_page_progress() {
                self.board.transfer_reached(Transfer::Page, bytes, sent_at);
            }
        }
        self.announce_holdings();
    }

    fn announce_holdings(&mut self) {
        let Some(OpenLink { holdings, outbox, log, reports, .. }) = &mut self.live else {
            return;
        };
        let (lag, now) = (|| self.board.read().lag, Instant::now());
        let waits_for_pulse = || reports.pulse(now).is_some();
        if let Some(frame) = holdings.next(&**log, lag, !outbox.is_empty(), waits_for_pulse, now) {
            outbox.push(frame);
        }
    }

    /// Waits for the next thing that happens on the link, and acts on it. Cancel-safe.
    async fn step(&mut self) -> Result<(), SinkError> {
        let peer = self.peer().clone();
        let Some(OpenLink { session, outbox, receiver, log, reports, holdings, .. }) = &mut self.live else {
            return self.live().map(drop);
        };
        let full_peer = session.flow.full_peer_bytes().filter(|_| session.has_backlog());
        let full_peer = full_peer.map(|bytes| (bytes, session.ledger.durable().lsn));
        if self.relief.is_due(full_peer, || log.seed_bytes(), Instant::now()) {
            self.live = None;
            return Err(SinkError::new_run("reconnecting to send a snapshot that frees the peer's memory"));
        }
        // Without a backlog, the pump's next batch leads to the announcement.
        let announce_at = session.has_backlog().then(|| holdings.due_at());
        let check_at = self.relief.check_at().into_iter().chain(announce_at).min();
        let deadline = session.deadline();
        let link_error = |error: LinkError| ShipError::Link { peer: peer.clone(), error };
        let happened = tokio::select! { biased;
            frame = receiver.receive() => match frame {
                Ok(Some(frame)) => reports.receive(frame, session),
                Ok(None) => Err(ShipError::Ended { peer: peer.clone(), reason: "the stream ended".to_owned() }),
                Err(error) => Err(link_error(error)),
            },
            sent = outbox.drive(), if !outbox.is_empty() => sent.map(|()| false).map_err(link_error),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                session.on_time(Instant::now()).map(|()| false)
            }
            () = sleep_until(check_at.unwrap_or_else(Instant::now)), if check_at.is_some() => Ok(false),
            () = reports.due() => {
                reports.send(outbox);
                Ok(false)
            }
        };
        match happened {
            Ok(acknowledged) => {
                if acknowledged {
                    self.board.heard(Instant::now());
                    holdings.acknowledged();
                }
                self.flush();
                self.publish_status();
                Ok(())
            }
            Err(ShipError::Asked { peer, wanted }) => {
                tracing::info!(%peer, origins = wanted.len(),
                    "the peer changed the origins that it requests");
                self.requested_origins.clone_from(&wanted);
                // Writes are waiting for the next session, so it starts without a backoff.
                let error = ShipError::Asked { peer, wanted };
                self.board.failed(&error);
                Err(SinkError::new_run(error.to_string()))
            }
            Err(error) => Err(self.fail(error)),
        }
    }
}

#[async_trait]
impl Sink for Shipper {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.live = None;
        match self.connect(&ctx.log).await {
            Ok(from) => Ok(Some(from)),
            Err(error) => Err(self.fail(error)),
        }
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        if let Some(OpenLink { log, features, .. }) = &self.live {
            let checked = handshake::check_features(log.as_ref(), self.peer(), features);
            checked.map_err(|error| self.fail(error))?;
        }
        self.poll_log(batch.resolved().is_some()).await?;
        for (count, group) in (1..).zip(batch.groups()) {
            while !self.live()?.session.has_room(group) {
                self.flush();
                if self.live()?.session.has_room(group) {
                    break;
                }
                let poll_at = self.poll_at;
                tokio::select! { biased;
                    stepped = self.step() => stepped?,
                    () = sleep_until(poll_at) => {}
                }
                self.poll_log(false).await?;
            }
            let now = Instant::now();
            let session = &mut self.live()?.session;
            let offered = session.offer(group, batch.cursor_after(count), now);
            let left_out = session.count_left_out();
            self.metrics.uninteresting.inc_by(left_out);
            if let Err(error) = offered {
                return self.restart_session(error).await;
            }
        }
        self.flush();
        if let Some(resolved) = batch.resolved() {
            let live = self.live()?;
            let tail_bytes = live.log.bytes_after(live.session.ledger.durable().lsn);
            live.session.queue_timestamp(resolved.clone(), tail_bytes);
            self.flush();
        }
        self.publish_status();
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        loop {
            if let Some(cursor) = self.live()?.session.ledger.take_durable() {
                return Ok(cursor);
            }
            // A pump whose window is full calls nothing but this.
            match self.recheck_at {
                Some(since) => {
                    if !self.step_unless_stuck(since).await? {
                        return Err(self.recheck());
                    }
                }
                None => self.step().await?,
            }
        }
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.live()?.session.is_flushing = true;
        self.flush();
        while self.live()?.session.has_backlog() {
            self.step().await?;
        }
        let session = &mut self.live()?.session;
        session.is_flushing = false;
        session.ledger.take_durable();
        Ok(session.ledger.durable())
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.board.closed();
        let Some(mut live) = self.live.take() else { return Ok(()) };
        let has_last_report = live.log.report_board().is_some_and(|board| {
            board.has_announced_stop() && board.exchanges_reports(self.peer()) == Some(true)
        });
        if has_last_report {
            live.reports.send_now(&mut live.outbox);
        }
        live.outbox.push(live.session.goodbye("the shipper is stopping"));
        live.outbox.close().await.map_err(|error| {
            SinkError::new(SinkErrorKind::Transient, "cannot close the link cleanly").with_source(error)
        })?;
        if has_last_report {
            // Dropping the link could discard the report. The peer closes its side once it has read the goodbye.
            let closed = async { while let Ok(Some(_)) = live.receiver.receive().await {} };
            let _silent = timeout_at(Instant::now() + LAST_REPORT_WAIT, closed).await;
        }
        Ok(())
    }
}
