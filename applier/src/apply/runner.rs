//! [`Runner`]: the task behind an [`Applier`]. It passes pages through the gate, submits ready groups to the tree, and
//! publishes the results to all sessions.
//!
//! It submits the next batch while the previous one is being made durable. The log writes all pending batches as one
//! group, so small batches cost no extra syncs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_core::causal::VersionVector;
use tidewire_core::dead_letters::RecordFault;
use tidewire_core::error::Error;
use tidewire_core::id::Hlc;
use tidewire_core::logging::log_at;
use tidewire_core::reports::Pulse;
use tidewire_core::tasks::{BackgroundLoop, Tasks};
use tidewire_core::tree::{Applied, Applying, TreeIdentity};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::admission::batch::Batch;
use crate::admission::demand::Demands;
use crate::admission::faults::TRIES;
use crate::admission::gaps::Overdue;
use crate::admission::gate::{Gate, Waiting};
use crate::apply::applier::{Applier, AtRest, Message, Shared};
use crate::apply::dead_lettering::{park_and_take_over, record_admission, report_given_up, take_late};
use crate::apply::exclusive_task::ExclusiveTask;
use crate::apply::in_flight::InFlight;
use crate::observe::latency_probes::LatencyProbes;
use crate::observe::metrics::{applied, observe_latencies, show_origins};
use crate::observe::view::{Input, View};
use crate::partners::holder::PartHolder;
use crate::protocol::pause::Stall;
use crate::settings::{BUSY, RECHECK, RETRY};

pub(crate) struct Runner {
    shared: Arc<Shared>,
    gate: Gate,
    demands: Demands,
    messages: mpsc::Receiver<Message>,
    in_flight: InFlight,
    /// `None` if the applier knows no other trees.
    parts: Option<PartHolder>,
    at_rest: Option<AtRest>,
    stalled: Option<Arc<Stall>>,
    /// Paces the retries after a failed batch. Health learns of the failure from `stalled`.
    rounds: BackgroundLoop,
    /// The size limit of the next batch. It drops to one group when memory is full, so that deletes do not fail together
    /// with the values after them, and doubles with each batch that is applied.
    batch_bytes: u64,
    epoch: u64,
    /// Latency probes that have arrived and are not visible yet.
    latency_probes: LatencyProbes,
    /// When a link last delivered a page or a heartbeat.
    heard_at: Option<Instant>,
}

impl Runner {
    pub(crate) fn new(
        tasks: &Tasks,
        shared: Arc<Shared>,
        messages: mpsc::Receiver<Message>,
        parts: Option<PartHolder>,
    ) -> Self {
        let relay_after = Some(shared.settings.relay_after).filter(|after| !after.is_zero());
        let rounds = tasks
            .background_loop(Duration::ZERO)
            .with_backoff(RETRY.0, RETRY.1)
            .stopped_by(shared.stop.clone());
        Self {
            gate: Gate::new(shared.identity.partitions, shared.identity.consistency),
            demands: Demands::new(relay_after),
            batch_bytes: shared.settings.apply_bytes,
            shared,
            messages,
            in_flight: InFlight::default(),
            parts,
            at_rest: None,
            stalled: None,
            rounds,
            epoch: 0,
            latency_probes: LatencyProbes::default(),
            heard_at: None,
        }
    }

    pub(crate) async fn run(mut self) {
        self.publish(false);
        while self.step().await && self.process_pending().await {}
        if let Some(parts) = &mut self.parts {
            parts.collect(&mut self.gate);
        }
        // The tree applies the batches in flight, whether or not this task waits for them.
        while !self.in_flight.is_empty() {
            if let (batch, Ok(_)) = self.in_flight.next().await {
                self.applied(&batch);
            }
        }
        self.messages.close();
        self.publish(true);
    }

    /// Waits for the next event. Returns `false` if the applier should stop.
    async fn step(&mut self) -> bool {
        let stop = self.shared.stop.clone();
        let is_idle = self.in_flight.is_empty();
        let late = self.in_flight.since().filter(|_| self.stalled.is_none()).map(|since| since + BUSY);
        let is_partial = self.parts.as_ref().is_some_and(PartHolder::is_partially_seeded);
        // Between two pulses, a gap can become overdue, and the settings or a retirement can change what to ask peers for.
        let has_link = self.heard_at.is_some_and(|heard_at| heard_at.elapsed() < 2 * Pulse::INTERVAL);
        let rechecks = has_link || self.gate.is_holding() || self.demands.is_asking() || is_partial;
        tokio::select! { biased;
            () = stop.cancelled() => return false,
            (batch, answer) = self.in_flight.next(), if !is_idle => return self.complete(batch, answer).await,
            Some(message) = self.messages.recv(), if self.at_rest.is_none() => self.take(message),
            () = sleep_until(late.unwrap_or_else(Instant::now)), if late.is_some() => self.is_busy(),
            () = PartHolder::woken(self.parts.as_ref()) => {}
            () = sleep(RECHECK), if is_idle && rechecks => {}
        }
        true
    }

    /// Processes pending messages and submits the ready groups. Returns `false` if the tree has shut down.
    async fn process_pending(&mut self) -> bool {
        loop {
            while self.at_rest.is_none()
                && let Ok(message) = self.messages.try_recv()
            {
                self.take(message);
            }
            if !self.collect_parts().await {
                return false;
            }
            let is_idle = self.in_flight.is_empty() && !self.is_coordinating();
            let continues = match self.at_rest.take_if(|_| is_idle) {
                Some(work) => self.work_at_rest(work).await.then_some(true),
                None if self.at_rest.is_some() => Some(false),
                None => self.hand_over().await,
            };
            match continues {
                Some(true) => {}
                Some(false) => break,
                None => return false,
            }
        }
        if self.in_flight.is_empty() {
            // Nothing is in flight, so the stall is over. Otherwise peers would be asked to pause for ever.
            if !self.is_coordinating() {
                self.stalled = None;
            }
            self.publish(false);
        }
        true
    }

    /// Whether groups of this tree are being applied together with those of other trees.
    fn is_coordinating(&self) -> bool {
        self.parts.as_ref().is_some_and(PartHolder::is_running)
    }

    /// Withdraws the offers to other trees, and handles the results of those that were accepted. Returns `false` if the
    /// tree has shut down.
    async fn collect_parts(&mut self) -> bool {
        let Some(parts) = &mut self.parts else { return true };
        for (batch, answer) in parts.collect(&mut self.gate) {
            if !self.complete(batch, answer).await {
                return false;
            }
        }
        true
    }

    /// Releases or offers the held parts of batches across trees. Returns `false` if the tree has shut down.
    async fn exchange_parts(&mut self) -> bool {
        let Some(parts) = &mut self.parts else { return true };
        let limit = self.shared.settings.apply_bytes.min(self.batch_bytes);
        if parts.is_idle(&self.gate) {
            return true;
        }
        let in_flight = self.in_flight.origins();
        let exchanged = Box::pin(parts.exchange(&mut self.gate, &in_flight, limit)).await;
        match exchanged {
            Ok(()) => true,
            Err(error) => self.complete(Batch::default(), Err(error)).await,
        }
    }

    async fn work_at_rest(&mut self, work: AtRest) -> bool {
        match work {
            AtRest::Exclusive(turn) => self.run_exclusive(turn).await,
            AtRest::Forget(origins, done) => {
                origins.into_iter().for_each(|origin| self.gate.forget(origin));
                drop(done);
                true
            }
        }
    }

    /// Submits the next batch if one is ready and there is room. Returns whether there may be more to do, or `None` if
    /// the tree has shut down.
    async fn hand_over(&mut self) -> Option<bool> {
        if !self.exchange_parts().await {
            return None;
        }
        let frontier = self.in_flight.frontier_after(self.shared.target.visible());
        self.give_up(&frontier);
        // One batch is written or applied while the next one waits for its turn, however long its groups are.
        let most = self.shared.settings.apply_bytes;
        let room = (2 * most).saturating_sub(self.in_flight.bytes()).min(most).min(self.batch_bytes);
        let batch = self.gate.take(&frontier, room, &self.in_flight);
        for (origin, closed) in &batch.advances {
            self.shared.target.advance(*origin, *closed);
        }
        if let Some(parts) = self.parts.as_ref().filter(|_| !batch.advances.is_empty()) {
            parts.progressed();
        }
        if batch.groups.is_empty() {
            return Some(!batch.advances.is_empty());
        }
        match self.begin(&batch).await {
            Ok(applying) => {
                self.in_flight.push(batch, applying);
                Some(true)
            }
            Err(error) => {
                // The batches in flight come first, whatever their outcome.
                let mut back = self.settle().await;
                back.push((batch, error));
                self.failed(back).await.then_some(true)
            }
        }
    }

    /// Submits a batch to the tree. If that is slow, the log is saturated and peers are asked to pause.
    async fn begin(&mut self, batch: &Batch) -> Result<Applying, Error> {
        let (target, chain) = (self.shared.target.clone(), self.in_flight.chain());
        let mut taken = Box::pin(park_and_take_over(&*target, batch.letters(), batch.ready(), chain));
        match timeout(BUSY, &mut taken).await {
            Ok(taken) => taken,
            Err(_) => {
                self.is_busy();
                taken.await
            }
        }
    }

    /// Asks peers to pause until the slow log responds.
    fn is_busy(&mut self) {
        if self.stalled.is_none() {
            self.stalled = Some(Arc::new(Stall::Busy));
            self.publish(false);
        }
    }

    /// Handles the result of the oldest batch. Returns `false` if the tree has shut down.
    async fn complete(&mut self, batch: Batch, answer: Result<Applied, Error>) -> bool {
        match answer {
            Ok(_) => {
                self.applied(&batch);
                drop(batch);
                self.publish(false);
                true
            }
            Err(error) => {
                let mut back = vec![(batch, error)];
                back.append(&mut self.settle().await);
                self.failed(back).await
            }
        }
    }

    /// Waits for all batches in flight. Returns the failed ones, in order.
    async fn settle(&mut self) -> Vec<(Batch, Error)> {
        let mut failed = Vec::new();
        while !self.in_flight.is_empty() {
            match self.in_flight.next().await {
                (batch, Ok(_)) => self.applied(&batch),
                (batch, Err(error)) => failed.push((batch, error)),
            }
        }
        failed
    }

    /// Returns failed batches to the gate and backs off. The first batch caused the others to fail. Returns `false` if
    /// the tree has shut down.
    async fn failed(&mut self, mut batches: Vec<(Batch, Error)>) -> bool {
        let Some((first, error)) = batches.first_mut() else { return true };
        let error = error.clone();
        let blamed = RecordFault::of(&error).is_some_and(|RecordFault { dot, reason }| {
            self.shared.attempts.count(*dot) >= TRIES && first.blame(*dot, reason)
        });
        debug_assert!(self.in_flight.is_empty(), "no later group of an origin overtakes a failed one");
        batches.into_iter().rev().for_each(|(batch, _)| self.gate.give_back(batch));
        if blamed {
            return true;
        }
        if error.is_shutting_down() {
            return false;
        }
        self.stall(&error);
        if error.is_disk_full() {
            // A smaller batch may fit, and may let the sender trim its log.
            self.batch_bytes = 0;
        } else if error.is_memory_full() {
            // A retry costs no disk access, and a seed that frees memory waits for this task.
            self.batch_bytes = 0;
            self.rounds.shorten_backoff(RECHECK);
        }
        self.rounds.failed();
        self.rounds.next_round().await
    }

    /// Where the settings say so, releases groups that have waited too long.
    fn give_up(&mut self, frontier: &VersionVector) {
        let Some(patience) = self.shared.settings.apply_after else { return };
        for one in self.gate.give_up(frontier, patience, Instant::now()) {
            report_given_up(&Applier(self.shared.clone()), &self.shared.origins, &one);
        }
    }

    /// Runs exclusive work, then drops the waiting groups and restarts the links. Returns `false` if the tree has shut
    /// down.
    async fn run_exclusive(&mut self, ExclusiveTask { work, answer }: ExclusiveTask) -> bool {
        let (target, before) = (self.shared.target.clone(), self.shared.target.interest());
        let Some(done) = self.rounds.unless_stopped(work.run(&*target, self.epoch)).await else {
            return false;
        };
        // The interest may have changed even though removing the unwanted keys failed.
        if done.is_ok() || target.interest() != before {
            let TreeIdentity { tree, partitions, consistency, .. } = &self.shared.identity;
            self.gate = Gate::new(*partitions, *consistency);
            self.epoch += 1;
            self.parts.iter().for_each(PartHolder::progressed);
            done.iter().flatten().for_each(|imported| self.shared.metrics.seeded(tree, imported));
            self.publish(false);
        }
        let _gone = answer.send(done);
        true
    }

    fn take(&mut self, message: Message) {
        let (port, input) = match message {
            Message::AtRest(work) => {
                self.at_rest = Some(work);
                return;
            }
            Message::ListQueued(answer) => {
                let _gone = answer
                    .send(self.gate.queued(&self.in_flight.frontier_after(self.shared.target.visible())));
                return;
            }
            Message::Needed(origin) => {
                self.demands.request(&[origin].into(), Instant::now());
                return;
            }
            Message::From(port, input) => (port, input),
        };
        self.heard_at = Some(Instant::now());
        let mut applied = self.shared.target.progress();
        if port.has_ended() || !port.is_of(self.epoch) {
            return;
        }
        let (origin, taken) = match input {
            Input::Page(page, permit, mut letters) => {
                let (origin, id) = (page.origin, page.id);
                self.demands.note_arrival(origin, origin == port.peer.tag(), Instant::now());
                if self.parts.is_some() && self.shared.has_parts.load(Ordering::Acquire) {
                    self.gate.hold_parts(self.shared.identity.tree.tag());
                }
                let late = self.gate.late(&page, &applied);
                if !late.is_empty() {
                    if !take_late(&Applier(self.shared.clone()), &port, &applied, &mut letters, late) {
                        return;
                    }
                    applied.reaped = Hlc::ZERO;
                }
                let taken = self.gate.admit(page, permit, &applied, Instant::now());
                if taken.is_ok() {
                    self.gate.blame(letters);
                }
                (origin, taken.map_err(|refusal| refusal.of_page(id)))
            }
            Input::Heartbeat(heartbeat) => {
                if heartbeat.origin == port.peer.tag() {
                    self.demands.note_arrival(heartbeat.origin, true, Instant::now());
                }
                let taken = self.gate.heartbeat(&heartbeat, &applied).map(|()| 0);
                if heartbeat.canary && taken.is_ok() {
                    self.latency_probes.add(heartbeat.origin, heartbeat.closed);
                }
                (heartbeat.origin, taken)
            }
        };
        debug_assert_ne!(origin, self.shared.identity.origin(), "a session refuses this site's own writes");
        record_admission(&self.shared.origins, &port, origin, taken);
    }

    fn applied(&mut self, batch: &Batch) {
        self.parts.iter().for_each(PartHolder::progressed);
        self.rounds.succeeded();
        self.batch_bytes = self.batch_bytes.saturating_mul(2).max(batch.bytes);
        self.stalled.take_if(|stall| **stall == Stall::Busy);
        if self.stalled.take().is_some() {
            tracing::info!(tree = %self.shared.identity.tree, "the log accepts replicated writes again");
        }
        let wall = self.shared.target.wall_millis();
        let origins = self.shared.origins.lock();
        applied(&origins, &batch.counts());
        observe_latencies(&origins, wall, batch.written());
    }

    fn stall(&mut self, error: &Error) {
        log_at!(self.rounds.log_level(), tree = %self.shared.identity.tree, %error,
                "cannot append replicated writes to the log; keeping them and retrying");
        let message = error.to_string();
        self.stalled = Some(Arc::new(if error.is_memory_full() {
            Stall::MemoryFull { live_bytes: self.shared.target.live_bytes(), message }
        } else {
            Stall::Failing { full: error.is_disk_full(), message }
        }));
        self.publish(false);
    }

    /// Asks for heartbeats if they may end a wait. A short wait is normal, and ends with the pages that are on their way.
    fn request_freshness(&self, waiting: &[Waiting]) {
        let is_partial = self.parts.as_ref().is_some_and(PartHolder::is_partially_seeded);
        if (is_partial || waiting.iter().any(|wait| wait.since.elapsed() >= RECHECK))
            && let Some(board) = self.shared.target.report_board()
        {
            board.freshness().request();
        }
    }

    /// Publishes the progress to the sessions.
    fn publish(&mut self, closed: bool) {
        let progress = self.shared.target.progress();
        let arrived = self.latency_probes.arrived(&progress.frontier);
        observe_latencies(&self.shared.origins.lock(), self.shared.target.wall_millis(), arrived);
        let frontier = self.in_flight.frontier_after(self.shared.target.visible());
        let mut waiting = self.gate.waiting(&frontier);
        waiting.extend(self.parts.iter().flat_map(|parts| parts.waiting(&self.gate, &frontier)));
        let Shared { identity, origins, .. } = &*self.shared;
        show_origins(&origins.lock(), &waiting, &progress.frontier);
        self.shared.own_frontier.set(progress.frontier.get(identity.origin()).millis());
        let applier = Applier(self.shared.clone());
        if !waiting.is_empty() {
            applier.gaps().note_waiting(self.gate.first_waiting());
        }
        self.request_freshness(&waiting);
        // A tree that cannot write has gaps through no fault of any link.
        let overdue = if self.stalled.is_some() { Overdue::default() } else { applier.overdue(&progress) };
        self.demands.set_delay(applier.relay_after());
        self.demands.request(&overdue.origins, Instant::now());
        let mut wanted =
            self.demands.poll(waiting.iter().filter(|wait| wait.partners.is_empty()), Instant::now());
        applier.retain_requestable(&mut wanted);
        let seed_from = overdue.seed_from.into_iter().next();
        let (stalled, epoch) = (self.stalled.clone(), self.epoch);
        let received = self.gate.received(&self.in_flight);
        let view = View { progress, waiting, received, wanted, seed_from, stalled, closed, epoch };
        self.shared.view.set(Arc::new(view));
    }
}
