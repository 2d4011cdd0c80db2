//! [`Slot`]: the state of one peer and tree that persists across sessions.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::causal::Watermarks;
use tidewire_core::id::{BootId, ClusterId, Offset, OriginTag, PartitionId};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalCause;
use tidewire_core::transport::wire;
use tokio::time::Instant;

use crate::admission::gate::Waiting;
use crate::admission::origin_set::OriginSet;
use crate::apply::applier::Applier;
use crate::links::loop_guard::LoopGuard;
use crate::links::port::{Ending, Port};
use crate::links::slow_work::SlowWork;
use crate::observe::metrics::PeerMetrics;
use crate::observe::status::{ReceiveLag, ReceiveState, ReceiveStatus, WaitsFor};
use crate::observe::view::View;
use crate::protocol::boot_history::{Arrival, BootHistory};
use crate::protocol::hello::Caller;
use crate::protocol::holdings::{Holdings, covered};
use crate::protocol::pause::{Pause, PauseKind, Stall};
use crate::protocol::refusal::{Refusal, RefusalKind};

/// The known end of the records that a peer has in one partition of an origin.
#[derive(Debug, Default)]
struct Tail {
    /// The end according to pages and heartbeats.
    end: Offset,
    /// The end according to pages alone. It stands still while the link delivers nothing.
    paged: Offset,
}

#[derive(Debug)]
struct SlotState {
    boots: BootHistory,
    live: Option<Arc<Port>>,
    refused: Option<Refusal>,
    /// The forwarded origins that the last session excluded, with reasons.
    left_out: Option<String>,
    /// Why the peer cannot seed the tree, according to its last Hello. `None` if it can or has not connected yet.
    unfit: Option<String>,
    /// The reason that the peer gave for ending the last session.
    parted: Option<String>,
    wire: LoopGuard,
    /// The known end of the records that the peer has for this site.
    tails: SmallMap<(OriginTag, PartitionId), Tail>,
    /// The peer's latest announcement, and when it arrived.
    holdings: Option<(Holdings, Instant)>,
    last_page: Option<Instant>,
    slow_work: SlowWork,
    /// The bytes that the peer last reported as unsent, minus those received since.
    to_come: u64,
    /// Why the peer was asked to pause.
    pause: Option<Pause>,
    /// When the last frame arrived or the session started.
    heard: Instant,
    /// When this site was last caught up with the peer, or when the slot was created.
    caught_up: Instant,
}

/// How long a connected peer may be silent before the status reports it. An idle peer sends a pulse every 8 s.
const SILENT: std::time::Duration = std::time::Duration::from_secs(10);

/// One peer and one tree.
#[derive(Debug)]
pub(crate) struct Slot {
    peer: ClusterId,
    metrics: PeerMetrics,
    state: Mutex<SlotState>,
}

impl Slot {
    pub(crate) fn new(peer: ClusterId, metrics: PeerMetrics) -> Self {
        let state = SlotState {
            boots: BootHistory::default(),
            live: None,
            refused: None,
            left_out: None,
            unfit: None,
            parted: None,
            wire: LoopGuard::default(),
            tails: SmallMap::new(),
            holdings: None,
            last_page: None,
            slow_work: SlowWork::default(),
            to_come: 0,
            pause: None,
            heard: Instant::now(),
            caught_up: Instant::now(),
        };
        Self { peer, metrics, state: Mutex::new(state) }
    }

    /// Registers a new session and ends the previous one.
    ///
    /// # Errors
    /// Fails if two processes use the peer's ID. The existing session then ends too. Also fails if the Hello may be stale.
    pub(crate) fn enter(&self, boot: BootId, port: &Arc<Port>) -> Result<(), Refusal> {
        let mut state = self.state.lock();
        let arrival = state.boots.arrive(boot);
        if arrival == Arrival::Late {
            let detail = format!("another process has connected as {} in the meantime; try again", self.peer);
            return Err(Refusal::new(RefusalKind::Unavailable, detail));
        }
        if arrival == Arrival::TwoCopies {
            let detail = format!(
                "{cause} are running as {0}; stop the copy, then run `tidewire peers restart {0}` on \
                 the site that refuses the link",
                self.peer,
                cause = RefusalCause::TwoProcesses
            );
            let refusal = Refusal::new(RefusalKind::TwoCopies, detail);
            if let Some(other) = state.live.take() {
                other.end(Ending::Refused(refusal.clone()));
            }
            return Err(refusal);
        }
        if arrival == Arrival::Restarted {
            // The peer may have been restored from a backup, so its log may end earlier than it did.
            state.tails.values_mut().for_each(|tail| tail.end = Offset::ZERO);
        }
        let now = Instant::now();
        state.heard = now;
        (state.parted, state.holdings) = (None, None);
        state.wire.entered(now);
        state.slow_work.end_attempt();
        if let Some(before) = state.live.replace(port.clone()) {
            before.end(Ending::Goodbye("replaced by a newer link"));
        }
        Ok(())
    }

    /// A session is over.
    pub(crate) fn leave(&self, port: &Arc<Port>) {
        let mut state = self.state.lock();
        if state.live.take_if(|live| Arc::ptr_eq(live, port)).is_some() {
            state.pause = None;
        }
    }

    /// Notes why the peer cannot seed the tree; None: it can. Returns whether that has changed.
    pub(crate) fn is_unfit(&self, why: Option<String>) -> bool {
        let mut state = self.state.lock();
        let news = state.unfit != why;
        state.unfit = why;
        news
    }

    /// Why the peer cannot seed the tree, as far as is known.
    pub(crate) fn unfit(&self) -> Option<String> {
        self.state.lock().unfit.clone()
    }

    /// The peer ends the session, and says why.
    pub(crate) fn note_goodbye(&self, reason: &str) {
        self.state.lock().parted = Some(reason.to_owned());
    }

    /// Whether there is a session.
    pub(crate) fn is_live(&self) -> bool {
        self.state.lock().live.is_some()
    }

    /// Whether there is a session on which the peer has not fallen silent.
    pub(crate) fn is_reachable(&self) -> bool {
        let state = self.state.lock();
        state.live.as_ref().is_some_and(|port| state.heard.elapsed() < port.extended(SILENT))
    }

    /// Whether the peer's last session or frame was refused.
    pub(crate) fn is_refused(&self) -> bool {
        self.state.lock().refused.is_some()
    }

    /// The origins that the present session carries.
    pub(crate) fn carried(&self) -> Vec<OriginTag> {
        self.state.lock().live.iter().flat_map(|port| port.origins().collect::<Vec<_>>()).collect()
    }

    /// Counts the applied records, up to the ends that the peer's pages have shown in this session or an earlier one.
    pub(crate) fn delivered(&self, applied: &Watermarks) -> u64 {
        let state = self.state.lock();
        let counts = state.tails.iter().filter_map(|((origin, partition), tail)| {
            Some(applied.origin(*origin)?.get(*partition).next.min(tail.paged).get())
        });
        counts.fold(0, u64::saturating_add)
    }

    /// Records the peer's announcement of its holdings.
    pub(crate) fn note_holdings(&self, holdings: Holdings, view: &View) {
        self.progress(view);
        self.state.lock().holdings = Some((holdings, Instant::now()));
    }

    /// Stops counting the records of these origins as lag, because they will not be accepted.
    pub(crate) fn forget_origins(&self, origins: &OriginSet) {
        let mut state = self.state.lock();
        state.tails.retain(|(origin, _), _| !origins.contains(origin));
        if let Some((holdings, _)) = &mut state.holdings {
            holdings.origins.retain(|origin, _| !origins.contains(origin));
        }
    }

    /// Ends the session that is there.
    pub(crate) fn end(&self, ending: Ending) {
        if let Some(live) = self.state.lock().live.take() {
            live.end(ending);
        }
    }

    /// Records a refusal, which is reported until data from the peer is accepted again. If the peer sent this site's
    /// own writes back, its link is blocked for a while.
    pub(crate) fn refused(&self, refusal: &Refusal) {
        if refusal.kind == RefusalKind::Paused {
            return;
        }
        self.metrics.refused.inc();
        // The peer only has to wait for another site's seed, which may take hours and is reported by itself.
        if refusal.kind == RefusalKind::Busy {
            return;
        }
        let mut state = self.state.lock();
        if refusal.kind == RefusalKind::OwnOrigin {
            let shut = state.wire.trip(Instant::now());
            tracing::error!(peer = %self.peer, seconds = shut.as_secs(),
                "a peer sent this site's own writes back; blocking its link");
        }
        state.refused = Some(refusal.clone());
    }

    /// Records the forwarded origins that the new session excludes. Logs each reason that is new.
    pub(crate) fn note_left_out(&self, caller: &Caller, refused: &[wire::OriginRefusal]) {
        let before = self.state.lock().left_out.clone().unwrap_or_default();
        let message = refused.iter().filter_map(|wire::OriginRefusal { origin, kind, detail }| {
            let (name, _) = caller.forwarded.iter().find(|(name, _)| name.tag().get() == *origin)?;
            let refusal = format!("{kind}: {detail}");
            let reason = format!("writes from {name} are not accepted through {}: {refusal}", self.peer);
            let is_new = !before.contains(&reason);
            if is_new && kind == RefusalKind::Sealed.name() {
                tracing::info!(tree = %caller.tree, peer = %self.peer, origin = %name,
                    "a relay does not forward a sealed origin");
            } else if is_new {
                tracing::warn!(tree = %caller.tree, peer = %self.peer, origin = %name, %refusal,
                    "refusing an origin that a relay forwards");
            }
            Some(reason)
        });
        let message = message.collect::<Vec<_>>().join("; ");
        self.state.lock().left_out = (!message.is_empty()).then_some(message);
    }

    /// Returns the refusal for new sessions while the loop guard blocks the link.
    pub(crate) fn blocked(&self) -> Option<Refusal> {
        let state = self.state.lock();
        let left = state.wire.blocked(Instant::now())?;
        let mut refusal = state.refused.clone()?;
        refusal.page = None;
        refusal.detail =
            format!("{}; the link is blocked for another {} s", refusal.detail, left.as_secs() + 1);
        Some(refusal)
    }

    /// Ends the present session, and clears the refusals noted against the peer.
    pub(crate) fn restart(&self, ending: Ending) {
        let mut state = self.state.lock();
        (state.boots, state.refused, state.wire) = (BootHistory::default(), None, LoopGuard::default());
        if let Some(live) = state.live.take() {
            live.end(ending);
        }
    }

    /// Something came from the peer.
    pub(crate) fn heard(&self) {
        let mut state = self.state.lock();
        state.heard = Instant::now();
        state.boots.hear();
    }

    /// Records that the peer has an origin's records up to `ends`, as shown by a page or heartbeat. Clears the last
    /// refusal if the link is healthy.
    pub(crate) fn note_ends(&self, origin: OriginTag, ends: &[(PartitionId, Offset)], by_page: bool) {
        let mut state = self.state.lock();
        let now = Instant::now();
        if state.wire.note_delivery(now) {
            state.refused = None;
        }
        if by_page {
            state.last_page = Some(now);
        }
        for (partition, end) in ends {
            let tail = state.tails.entry((origin, *partition)).or_default();
            tail.end = tail.end.max(*end);
            if by_page && *end > tail.paged {
                tail.paged = *end;
                state.slow_work.start_next();
            }
        }
    }

    /// Counts a part or a fragment. `is_midway` is whether more of its page has yet to arrive.
    pub(crate) fn count_page_bytes(&self, bytes: u64, is_midway: bool) {
        let slow_work = &mut self.state.lock().slow_work;
        if is_midway { slow_work.count(bytes, Instant::now()) } else { slow_work.end_attempt() }
    }

    /// Returns how often a slow page or an awaited seed has got further.
    pub(crate) fn slow_work_advances(&self) -> u64 {
        self.state.lock().slow_work.advances
    }

    /// Sets the number of bytes that the peer still has to send.
    pub(crate) fn set_remaining_bytes(&self, bytes: u64) {
        self.state.lock().to_come = bytes;
    }

    /// Subtracts received bytes from those that the peer still has to send.
    pub(crate) fn count_received_bytes(&self, bytes: u64) {
        let mut state = self.state.lock();
        state.to_come = state.to_come.saturating_sub(bytes);
    }

    /// The peer is asked to pause, or not.
    pub(crate) fn paused(&self, pause: Option<&Pause>) {
        let mut state = self.state.lock();
        if let Some(Pause { kind: PauseKind::Seeding(progress), .. }) = pause {
            state.slow_work.await_seed(*progress);
        }
        if state.pause.as_ref() != pause {
            state.pause = pause.cloned();
        }
    }

    /// Notes the time if this site is caught up with the peer.
    pub(crate) fn progress(&self, view: &View) {
        let mut state = self.state.lock();
        if state.behind(view) == 0 {
            state.caught_up = Instant::now();
        }
    }

    /// Returns the current status and refreshes the gauges. `is_paused` is whether an operator has paused the peer.
    /// `explain` describes a wait for dependencies, and may look at other slots.
    pub(crate) fn status(
        &self,
        applier: &Applier,
        is_paused: bool,
        explain: impl FnOnce(&Waiting) -> String,
    ) -> ReceiveStatus {
        let view = applier.view();
        applier.show_dead_letters();
        let series = applier.metrics(&self.peer);
        let live = self.state.lock().live.clone();
        let waiting = live.as_ref().and_then(|port| view.waiting(port).next());
        let explanation = waiting.map(explain);
        let state = self.state.lock();
        let lag = state.lag(&view, applier.queued(&self.peer));
        let waits_for = waiting.map(|waiting| WaitsFor {
            origin: applier.name(waiting.on),
            hlc: waiting.until.to_string(),
            seconds: waiting.since.elapsed().as_secs_f64(),
            bytes: waiting.bytes,
        });
        let seed = applier.seed().filter(|(from, _)| *from == self.peer);
        let pause = state.pause.clone().or_else(|| view.stalled.as_deref().map(Stall::pause));
        let paused = pause.is_some() && state.live.is_some();
        let (state_name, reason) = match (&state.refused, &state.live, pause, explanation) {
            _ if is_paused => {
                (ReceiveState::Paused, Some("paused by the operator; received writes are kept".into()))
            }
            (_, Some(_), ..) if seed.is_some() => {
                let bytes = seed.map_or(0, |(_, bytes)| bytes);
                let reason = format!("reseeding: received {bytes} bytes of a snapshot from {}", self.peer);
                (ReceiveState::Waiting, Some(reason))
            }
            (Some(refusal), ..) => (ReceiveState::Refused, Some(refusal.to_string())),
            (_, None, ..) => {
                let parted =
                    state.parted.as_ref().map(|message| format!("; it closed the last link with: {message}"));
                let message = format!("{} is not connected{}", self.peer, parted.unwrap_or_default());
                (ReceiveState::Connecting, Some(message))
            }
            (_, _, Some(Pause { kind, detail }), explanation) => {
                let wait = explanation.map_or_else(String::new, |text| format!(". {text}"));
                let reason = format!("{} is asked to pause ({}): {detail}{wait}", self.peer, kind.name());
                (ReceiveState::Waiting, Some(reason))
            }
            (_, _, _, Some(explanation)) => (ReceiveState::Waiting, Some(explanation)),
            _ if state.heard.elapsed()
                >= state.live.as_ref().map_or(SILENT, |port| port.extended(SILENT)) =>
            {
                let seconds = state.heard.elapsed().as_secs();
                let reason =
                    format!("received nothing from {} for {seconds} s; its link may be down", self.peer);
                (ReceiveState::Connecting, Some(reason))
            }
            _ if lag.entries > 0 => (ReceiveState::Streaming, None),
            _ => (ReceiveState::CaughtUp, None),
        };
        let status = ReceiveStatus {
            id: self.peer.to_string(),
            tree: applier.identity().tree.to_string(),
            direction: "receive",
            state: state_name,
            reason: state.with_left_out(reason, waits_for.is_some()),
            lag,
            waits_for,
            paused,
            applied_without_dependencies: series.gave_up.get(),
            dead_letters: u64::try_from(series.dead_letters.get()).unwrap_or(0),
            last_page_seconds: state.last_page.map(|received_at| received_at.elapsed().as_secs_f64()),
        };
        self.metrics.show(&status);
        status
    }
}

impl SlotState {
    /// Adds the excluded origins to the reason if there is no other reason, or if writes may be waiting for them.
    fn with_left_out(&self, reason: Option<String>, is_waiting: bool) -> Option<String> {
        match (reason, &self.left_out) {
            (Some(reason), Some(left_out)) if is_waiting => Some(format!("{reason} Also, {left_out}")),
            (reason, left_out) => reason.or_else(|| left_out.clone()),
        }
    }

    /// Returns the lag. `queued` is the number of bytes that have arrived and are not applied.
    fn lag(&self, view: &View, queued: u64) -> ReceiveLag {
        let entries = self.behind(view);
        let is_pending = |holdings: &Holdings| {
            holdings.undelivered(&view.progress.watermarks).any(|(_, records)| records > 0)
        };
        if let Some((holdings, received_at)) =
            self.holdings.as_ref().filter(|(holdings, _)| is_pending(holdings))
        {
            // The sender knows best, because most of a backlog has not left its log.
            let seconds = holdings.lag_seconds as f64 + received_at.elapsed().as_secs_f64();
            return ReceiveLag { entries, bytes: holdings.lag_bytes, seconds };
        }
        let to_come = if entries > 0 { self.to_come } else { 0 };
        let is_caught_up = entries == 0 && self.live.is_some();
        let seconds = if is_caught_up { 0.0 } else { self.caught_up.elapsed().as_secs_f64() };
        ReceiveLag { entries, bytes: queued.saturating_add(to_come), seconds }
    }

    /// Records that the peer is known to have and that are not applied.
    fn behind(&self, view: &View) -> u64 {
        let watermarks = &view.progress.watermarks;
        let applied = |origin, partition| {
            watermarks.origin(origin).map_or(Offset::ZERO, |marks| marks.get(partition).next)
        };
        let behind =
            self.tails.iter().map(|((origin, partition), tail)| tail.end.since(applied(*origin, *partition)));
        // The offsets come from the peer and cannot be trusted not to overflow.
        let by_pages = behind.fold(0, u64::saturating_add).max(self.queued_before_restart(view));
        let announced = self.holdings.iter().flat_map(|(holdings, _)| holdings.undelivered(watermarks));
        by_pages.max(announced.map(|(_, records)| records).fold(0, u64::saturating_add))
    }

    /// Counts the records that arrived before the peer restarted and are still waiting. A peer that was restored from a
    /// backup no longer has them, so its heartbeats and announcements leave them out.
    fn queued_before_restart(&self, view: &View) -> u64 {
        if self.tails.values().all(|tail| tail.paged <= tail.end) {
            return 0;
        }
        let queued = view.received.iter().map(|(origin, received)| {
            let applied = covered(&view.progress.watermarks, *origin);
            let tails = self.tails.iter().filter(|((of, _), _)| of == origin);
            let paged = tails.map(|(_, tail)| tail.paged.get()).fold(0, u64::saturating_add);
            paged.min(*received).saturating_sub(applied)
        });
        queued.fold(0, u64::saturating_add)
    }
}
