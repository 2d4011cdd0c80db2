//! Serves one link in one task, from the first frame to the last. This is the I/O around the [`Session`] state machine.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_core::dead_letters::Letter;
use tidewire_core::id::{ClusterId, Incarnation, OriginTag, Version};
use tidewire_core::logging::{log_at, warn_if};
use tidewire_core::transport::fragments::counted_bytes;
use tidewire_core::transport::marks::{encode_vector, encode_watermarks};
use tidewire_core::transport::offers::is_offer;
use tidewire_core::transport::pages::Page;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, LinkSender, ReportLink, extend_timeout};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::admission::origin_set::OriginSet;
use crate::apply::applier::Applier;
use crate::apply::dead_lettering::judge;
use crate::links::announcements::Announcements;
use crate::links::enrolling::enroll;
pub(super) use crate::links::farewell::farewell;
use crate::links::port::{Ending, Port};
use crate::links::server::ServerInner;
use crate::links::slot::Slot;
use crate::links::{appending, clients, comparing, home_check, offers, reporting};
use crate::observe::view::{Input, View};
use crate::protocol::frontier_pace::FrontierPace;
use crate::protocol::hello::Caller;
use crate::protocol::pause::{Pause, pause};
use crate::protocol::receipts::Receipts;
use crate::protocol::refusal::{Refusal, RefusalKind};
use crate::protocol::seed_front::SeedFront;
use crate::protocol::session::{AckContents, Event, Session, Terms};
use crate::settings::{HELLO_TIMEOUT, REPEAT_ACK};
use tidewire_core::latest::Follower;

/// A caller that has passed the Hello checks.
pub(crate) struct Admission {
    pub(crate) caller: Caller,
    pub(crate) applier: Applier,
    pub(crate) slot: Arc<Slot>,
    pub(crate) port: Arc<Port>,
}

/// The site whose transport has dialled a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Opener {
    Peer,
    /// This site has offered the link, so only it can tell when the connection is outdated.
    ThisSite,
}

/// Why a session is over.
pub(crate) enum End {
    /// This side ended the session and sends a final frame.
    Here(Ending),
    /// The far side ended it, or the link broke: no frame can be sent any more.
    There(String),
}

/// Serves a link until it ends. `pending` is held until the caller has said who it is.
pub(crate) async fn serve(mut link: Link, opener: Opener, server: Arc<ServerInner>, pending: impl Sized) {
    let hello_timeout = extend_timeout(HELLO_TIMEOUT, link.receiver.round_trip());
    let first = tokio::select! { biased;
        () = server.stop.cancelled() => return,
        first = timeout(hello_timeout, link.receiver.receive()) => first,
    };
    drop(pending);
    let is_offered = matches!(&first, Ok(Ok(Some(frame))) if is_offer(frame));
    if !is_offered && server.state.lock().accepts_only_offers {
        return;
    }
    let admitted = match first {
        Ok(Ok(Some(Frame { session: 0, body: Some(Body::Hello(hello)) }))) => {
            server.admit(&hello, link.receiver.identity(), &link.remote)
        }
        Ok(Ok(Some(Frame { session: 0, body: Some(Body::DigestRequest(request)) }))) => {
            if is_offered {
                return offers::park(link, request, &server).await;
            }
            return comparing::answer(link, request, &server).await;
        }
        Ok(Ok(Some(Frame { session: 0, body: Some(Body::AppendRequest(request)) }))) => {
            if request.content_type() == clients::REDIS_CONNECTION {
                return clients::serve(link, request, server).await;
            }
            return appending::serve(link, request, &server).await;
        }
        Ok(Ok(Some(_))) => {
            Err(Refusal::new(RefusalKind::Malformed, "the first frame of a link must be a hello"))
        }
        Ok(Ok(None) | Err(_)) | Err(_) => {
            tracing::debug!(remote = link.remote, "link ended without a hello");
            return;
        }
    };
    let admission = match admitted {
        Ok(admission) => admission,
        Err(refusal) => {
            server.log_refusal("link refused", &link.remote, &refusal);
            let frame = Frame::new(0, Body::Refusal(refusal.to_wire()));
            return farewell(link.sender, link.receiver, vec![frame]).await;
        }
    };
    link.receiver.admitted();
    admission.port.set_round_trip(link.receiver.round_trip());
    let (applier, slot, port) = (admission.applier.clone(), admission.slot.clone(), admission.port.clone());
    open(link, opener, admission, &server).await;
    applier.gaps().disconnected(&port.peer, port.number, Instant::now());
    slot.leave(&port);
}

/// Registers the caller with the tree, sends the Welcome and runs the session.
async fn open(link: Link, opener: Opener, admission: Admission, server: &ServerInner) {
    let Admission { caller, applier, slot, port } = admission;
    let (tree, peer) = (&caller.tree, &caller.peer);
    applier.target().hear_clock(peer, caller.clock_ms);
    let enrolling = async {
        let last_writes = home_check::meet(&caller, &applier).await?;
        enroll(&caller, &applier, server).await.map(|(origins, refused)| (origins, refused, last_writes))
    };
    let enrolled = tokio::select! { biased;
        () = server.stop.cancelled() => return,
        enrolled = enrolling => enrolled,
    };
    let entered = enrolled.and_then(|(origins, refused, last_writes)| {
        port.carry(origins.clone());
        slot.note_left_out(&caller, &refused);
        server
            .enter(&caller, link.receiver.identity(), &slot, &port)
            .map(|()| (origins, refused, last_writes))
    });
    let (origins, refused, last_writes) = match entered {
        Ok(entered) => entered,
        Err(refusal) => {
            server.log_refusal("link refused", &link.remote, &refusal);
            slot.refused(&refusal);
            let frame = Frame::new(0, Body::Refusal(refusal.to_wire()));
            return farewell(link.sender, link.receiver, vec![frame]).await;
        }
    };
    server.register_source(&applier, &caller, &port);
    server.drop_lost_parts(&applier, &caller).await;
    super::seeding::await_replaced_seed(&applier, peer).await;
    let mut view = applier.follow_view();
    let now = view.get_and_mark_seen();
    if !port.is_of(now.epoch) {
        let goodbye = wire::Goodbye { reason: NEW_EPOCH.to_owned(), is_stuck: false };
        return farewell(link.sender, link.receiver, vec![Frame::new(0, Body::Goodbye(goodbye))]).await;
    }
    let mut welcome = welcome(&caller, &applier, &port, &now, (&origins, refused), server);
    let reports = reporting::begin(&applier, &port, caller.pace, &mut welcome);
    let barred = applier.gaps().rules().barred.clone();
    let session = begin(&caller, &applier, &port, &now, (origins, barred), &welcome);
    tracing::info!(%tree, %peer, session = %port.number, remote = link.remote, "link opened");
    let (stop, opened_at, announcements) =
        (server.stop.clone(), Instant::now(), Announcements::new(&welcome));
    let Link { sender, receiver, .. } = link;
    let mut running = Running {
        sender,
        receiver,
        opener,
        applier,
        slot,
        port,
        session,
        view,
        stop,
        reports,
        announcements,
        last_writes,
        seed_limits: server.seed_limits(peer),
        may_get_sums: server.may_get_sums(peer),
        awaits_seed: lists(&welcome.capabilities, wire::SEEDING),
        receipts: Receipts::new(lists(&welcome.capabilities, wire::RECEIPTS), opened_at),
        pace: FrontierPace::new(now.progress.frontier.clone(), opened_at),
    };
    let end = match running.send(Frame::new(running.port.number.get(), Body::Welcome(welcome))).await {
        Ok(()) => running.run().await,
        Err(end) => end,
    };
    running.finish(end, &caller).await;
}

/// Builds the Welcome for a link that carries `origins` and refuses the origins in `refused`.
fn welcome(
    caller: &Caller,
    applier: &Applier,
    port: &Port,
    now: &View,
    (origins, refused): (&BTreeMap<OriginTag, (ClusterId, Incarnation)>, Vec<wire::OriginRefusal>),
    server: &ServerInner,
) -> wire::Welcome {
    let peer = &caller.peer;
    // Read this after the epoch, so that a session that sees a changed interest belongs to an outdated epoch.
    let interest = applier.target().interest();
    let credit = applier.credit(port, now).min(applier.settings().initial_credit_bytes);
    let identity = applier.identity();
    let taken = origins.keys().filter(|origin| **origin != peer.tag()).map(|origin| origin.get()).collect();
    let mut capabilities = caller.capabilities.clone();
    if lists(&capabilities, wire::RECEIPTS) && applier.seed().is_some_and(|(sender, _)| sender != *peer) {
        capabilities.push(wire::SEEDING.to_owned());
    }
    capabilities.extend(applier.target().is_read_only_copy().then(|| wire::REPLACE.to_owned()));
    wire::Welcome {
        session: port.number.get(),
        protocol: caller.protocol,
        cluster: identity.cluster.to_string(),
        boot_id: server.config.boot.get(),
        incarnation: identity.incarnation.get(),
        watermarks: encode_watermarks(&now.progress.watermarks),
        frontier: encode_vector(&now.progress.frontier),
        received: now.received.get(&peer.tag()).copied().unwrap_or(0),
        credit_bytes: credit,
        forwarded: taken,
        not_forwarded: refused,
        snapshot: server.snapshot_request(applier, caller, origins),
        capabilities,
        interest: interest.prefixes().to_vec(),
        clock_ms: applier.target().reported_millis(),
        ..wire::Welcome::default()
    }
}

fn lists(capabilities: &[String], name: &str) -> bool {
    capabilities.iter().any(|capability| capability == name)
}

/// The session that a welcome opens.
fn begin(
    caller: &Caller,
    applier: &Applier,
    port: &Port,
    now: &View,
    (origins, barred): (BTreeMap<OriginTag, (ClusterId, Incarnation)>, OriginSet),
    welcome: &wire::Welcome,
) -> Session {
    let identity = applier.identity();
    let terms = Terms {
        me: identity.origin(),
        peer: caller.peer.clone(),
        origins,
        partitions: identity.partitions,
        packs: caller.packs,
        filters: !welcome.interest.is_empty(),
    };
    let pause = pause_of(applier, port, now);
    let welcomed =
        AckContents { credit: welcome.credit_bytes, ..standing(applier, port, now, pause.as_ref()) };
    let mut session = Session::new(port.number, terms, applier.settings(), welcomed);
    if lists(&welcome.capabilities, wire::RECEIPTS) {
        session.accept_fragments(applier.settings());
    }
    if caller.takes_requests() {
        session.allow_relay_requests();
    }
    if welcome.snapshot.is_some() {
        session.open_to_seed(barred);
    }
    session
}

/// A session with its link.
pub(crate) struct Running {
    sender: Box<dyn LinkSender>,
    pub(crate) receiver: Box<dyn LinkReceiver>,
    opener: Opener,
    pub(crate) applier: Applier,
    pub(crate) slot: Arc<Slot>,
    pub(crate) port: Arc<Port>,
    pub(crate) session: Session,
    /// Only the code that acknowledges a view may mark it as seen. Otherwise the peer would never hear of it.
    pub(crate) view: Follower<Arc<View>>,
    pub(crate) stop: CancellationToken,
    pub(super) reports: Option<ReportLink>,
    pub(super) announcements: Announcements,
    /// The last writes that the peer may send, because it has missed the start of a home. Usually empty.
    pub(super) last_writes: Vec<Version>,
    /// Whether the Welcome mentioned another site's seed, and the peer has sent nothing since. It is then waiting for that
    /// seed to end.
    pub(super) awaits_seed: bool,
    /// Set if the peer is an edge site.
    pub(super) seed_limits: Option<super::seeding::SeedLimits>,
    /// Whether the peer may send a seed by difference.
    pub(super) may_get_sums: bool,
    pub(super) receipts: Receipts,
    pace: FrontierPace,
}

/// A frame that was received and not handed over yet: the link is not read before it is.
#[derive(Default)]
struct Pending {
    page: Option<(Page, Vec<Letter>)>,
    input: Option<Input>,
    /// A seed has begun.
    seed: Option<SeedFront>,
}

/// The most characters of a peer's reason that the status shows.
const MAX_REASON_CHARS: usize = 600;

/// Why a session of an older epoch ends.
const NEW_EPOCH: &str =
    "the tree was seeded from a snapshot, or its home or the set of keys that it holds has changed";

pub(crate) const SHUTTING_DOWN: End = End::Here(Ending::Goodbye("shutting down"));
const RENEWING: End = End::Here(Ending::Goodbye("the connection is being replaced"));

impl Running {
    async fn run(&mut self) -> End {
        let mut pending = Pending::default();
        loop {
            if let Some(front) = pending.seed.take() {
                return self.take_seed(front).await;
            }
            // A timer would delay the receipt by a millisecond, which the sender would take for distance.
            if self.receipts.due_at().is_some_and(|due_at| due_at <= Instant::now())
                && let Err(end) = self.acknowledge(true).await
            {
                return end;
            }
            let has_pending = pending.page.is_some() || pending.input.is_some();
            let keep_alive_at = self.has_unacknowledged().then(|| self.receipts.sent_at + REPEAT_ACK);
            let repeat_at = keep_alive_at.into_iter().chain(self.receipts.due_at()).min();
            let frontier_at = self.pace.due_at();
            tokio::select! { biased;
                () = self.stop.cancelled() => return SHUTTING_DOWN,
                ending = self.port.ended() => return End::Here(ending),
                () = self.view.changed() => {
                    if let Err(end) = self.acknowledge(false).await {
                        return end;
                    }
                }
                () = sleep_until(frontier_at.unwrap_or(self.receipts.sent_at)), if frontier_at.is_some() => {
                    if let Err(end) = self.acknowledge(false).await {
                        return end;
                    }
                }
                () = sleep_until(repeat_at.unwrap_or(self.receipts.sent_at)), if repeat_at.is_some() => {
                    if let Err(end) = self.acknowledge(true).await {
                        return end;
                    }
                }
                () = reporting::due(&mut self.reports) => {
                    if let Err(end) = self.send_reports().await {
                        return end;
                    }
                    // A request for fresh progress also releases the frontier that was waiting for a pulse.
                    if self.pace.awaits_pulse()
                        && !self.is_pulsing()
                        && let Err(end) = self.acknowledge(false).await
                    {
                        return end;
                    }
                }
                taken = hand_over(&self.applier, &self.port, &mut pending), if has_pending => {
                    if !taken {
                        return SHUTTING_DOWN;
                    }
                }
                frame = self.receiver.receive(), if !has_pending => match frame {
                    Ok(Some(_)) if self.needs_new_connection() => return RENEWING,
                    Ok(Some(frame)) => match self.take(frame) {
                        Ok(next) => pending = next,
                        Err(end) => return end,
                    },
                    Ok(None) => return End::There("the peer ended the link".into()),
                    Err(error) => return End::There(error.to_string()),
                },
            }
        }
    }

    /// A page that has partly arrived is finished first, or a large one might never cross a slow line.
    fn needs_new_connection(&self) -> bool {
        self.opener == Opener::ThisSite && !self.session.is_midway() && self.receiver.is_outdated()
    }

    /// Whether the peer waits for a seed, or something that it sent may not be acknowledged yet.
    fn has_unacknowledged(&self) -> bool {
        self.awaits_seed
            || self.applier.queued(&self.port.peer) > 0
            || self.view.peek().waiting(&self.port).next().is_some()
    }

    fn take(&mut self, frame: Frame) -> Result<Pending, End> {
        self.slot.heard();
        self.awaits_seed = false;
        if self.take_reports(&frame)? || self.hear_holdings(&frame)? {
            return Ok(Pending::default());
        }
        let target = self.applier.target();
        if let Some(Body::Heartbeat(heartbeat)) = &frame.body {
            target.hear_clock(&self.port.peer, heartbeat.clock_ms);
        }
        let page_bytes = match &frame.body {
            Some(Body::Page(message)) if frame.session == self.port.number.get() => {
                Some(counted_bytes(message) as u64)
            }
            _ => None,
        };
        let event = self.session.receive(frame, &|hlc| target.excess_skew(hlc)).map_err(|refusal| {
            if refusal.kind == RefusalKind::OwnOrigin {
                self.applier.metrics(&self.port.peer).own_origin.inc();
            }
            End::Here(Ending::Refused(refusal))
        })?;
        if let Some(bytes) = page_bytes {
            self.receipts.count(bytes, self.session.is_midway(), Instant::now());
            self.slot.count_page_bytes(bytes, self.session.is_midway());
        }
        self.check_not_late(&event).map_err(|refusal| End::Here(Ending::Refused(refusal)))?;
        if self.session.has_parts {
            self.applier.expect_parts();
        }
        match event {
            Event::Nothing | Event::SeedBytes(_) | Event::SeedEnd(_) => Ok(Pending::default()),
            Event::SeedBegin(front) => Ok(Pending { seed: Some(front), ..Pending::default() }),
            Event::Goodbye(wire::Goodbye { reason, is_stuck }) => {
                if is_stuck {
                    let shown: String =
                        reason.chars().filter(|it| !it.is_control()).take(MAX_REASON_CHARS).collect();
                    let detail = format!("{} cannot send the tree: {shown}", self.port.peer);
                    self.slot.refused(&Refusal::new(RefusalKind::Unavailable, detail));
                }
                self.slot.note_goodbye(&reason);
                Err(End::There(reason))
            }
            Event::Page(page, beyond) => {
                // The lag counts from now, and not from the last pulse.
                self.slot.progress(&self.view.peek());
                self.slot.note_ends(page.origin, &page.through, true);
                self.slot.count_received_bytes(page.bytes());
                if let Some(beyond) = beyond {
                    self.slot.note_ends(page.origin, &beyond.tails, true);
                    self.slot.set_remaining_bytes(beyond.bytes);
                }
                Ok(Pending { page: Some((page, Vec::new())), ..Pending::default() })
            }
            Event::Faulty(page, faults) => {
                let judged = judge(&self.applier, &self.port.peer, faults);
                let letters =
                    judged.map_err(|refusal| End::Here(Ending::Refused(refusal.of_page(page.id))))?;
                self.slot.note_ends(page.origin, &page.through, true);
                Ok(Pending { page: Some((page, letters)), ..Pending::default() })
            }
            Event::Heartbeat(heartbeat) => {
                self.slot.note_ends(heartbeat.origin, &heartbeat.tails, false);
                if heartbeat.origin == self.port.peer.tag() {
                    self.slot.set_remaining_bytes(0);
                    self.pace.note_pulse();
                }
                self.slot.progress(&self.applier.view());
                Ok(Pending { input: Some(Input::Heartbeat(heartbeat)), ..Pending::default() })
            }
        }
    }

    /// Fails if the session belongs to an earlier epoch of the tree.
    pub(crate) fn check_epoch(&self) -> Result<(), End> {
        let continues = self.port.is_of(self.view.peek().epoch);
        if continues { Ok(()) } else { Err(End::Here(Ending::Goodbye(NEW_EPOCH))) }
    }

    async fn acknowledge(&mut self, repeat: bool) -> Result<(), End> {
        let view = self.view.get_and_mark_seen();
        self.slot.progress(&view);
        if view.closed {
            return Err(SHUTTING_DOWN);
        }
        self.check_epoch()?;
        self.check_seed_request(&view)?;
        self.session.request_origins(&self.requested_origins(&view));
        let pause = self.seed_pause().or_else(|| pause_of(&self.applier, &self.port, &view));
        self.slot.paused(pause.as_ref());
        let is_carried = |origin| self.port.carries(origin);
        let frontier = if self.is_pulsing() {
            self.pace.release_at_pulse(&view.progress, is_carried)
        } else {
            self.pace.release(&view.progress, is_carried, Instant::now())
        };
        let now = AckContents { frontier, ..standing(&self.applier, &self.port, &view, pause.as_ref()) };
        match self.session.acknowledge(now, repeat) {
            Some(mut frame) => {
                if let Some(Body::Ack(ack)) = &mut frame.body {
                    ack.snapshot_bytes = self.receipts.confirm(Instant::now());
                }
                self.send(frame).await
            }
            None => Ok(()),
        }
    }

    pub(crate) async fn send(&mut self, frame: Frame) -> Result<(), End> {
        tokio::select! { biased;
            () = self.stop.cancelled() => Err(SHUTTING_DOWN),
            ending = self.port.ended() => Err(End::Here(ending)),
            sent = self.sender.send(frame) => sent.map_err(|error| End::There(error.to_string())),
        }
    }

    async fn finish(self, end: End, caller: &Caller) {
        let Caller { tree, peer, .. } = caller;
        let session = self.port.number;
        let last = match &end {
            End::There(reason) => {
                tracing::info!(%tree, %peer, %session, reason, "link ended");
                // The session brought whole pages in order: those in the inbox are still taken.
                return;
            }
            End::Here(Ending::Goodbye(reason)) => {
                tracing::info!(%tree, %peer, %session, reason, "link ended");
                vec![self.session.goodbye(reason)]
            }
            End::Here(Ending::Refused(refusal)) => {
                log_at!(warn_if(!refusal.kind.is_ordinary()), %tree, %peer, %session, %refusal, "link ended");
                self.slot.refused(refusal);
                if matches!(refusal.kind, RefusalKind::NotPermitted | RefusalKind::Reaped) {
                    self.count_seed();
                }
                let view = self.view.peek();
                self.session.refuse(refusal, standing(&self.applier, &self.port, &view, None))
            }
        };
        farewell(self.sender, self.receiver, last).await;
    }
}

fn standing<'a>(applier: &Applier, port: &Port, view: &'a View, pause: Option<&'a Pause>) -> AckContents<'a> {
    AckContents {
        marks: &view.progress.watermarks,
        frontier: &view.progress.frontier,
        credit: applier.credit(port, view),
        held_bytes: held_bytes(port, view),
        pause,
    }
}

fn held_bytes(port: &Port, view: &View) -> u64 {
    view.waiting(port).map(|waiting| waiting.bytes).sum()
}

/// Why the peer is to pause now, if it is.
fn pause_of(applier: &Applier, port: &Port, view: &View) -> Option<Pause> {
    pause(view.stalled.as_deref(), applier.credit(port, view), held_bytes(port, view))
}

/// Hands over the pending frame once there is room. Cancel-safe: a frame that was not handed over is still pending.
/// False: the applier has ended.
async fn hand_over(applier: &Applier, port: &Arc<Port>, pending: &mut Pending) -> bool {
    if let Some((page, _)) = &pending.page {
        let permit = applier.room(port, page).await;
        pending.input = pending.page.take().map(|(page, letters)| Input::Page(page, permit, letters));
    }
    applier.submit(port, &mut pending.input).await
}
