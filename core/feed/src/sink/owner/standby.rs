//! [`Standby`]: what the runner of a sink with an owner does while it is not delivering.
//!
//! A standby stores the owner's progress, and keeps its own position at the first write that the progress does not
//! cover. That position retains the log and the tombstones in the same way as the position of any other sink.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::corrections::DropListener;
use super::doubts::Doubt;
use super::failover::{Failover, LISTEN_EVERY, OwnerWatch};
use super::inherited::Inherited;
use super::owned_sink::{OwnedSink, REPORT_PAUSE};
use super::ownership::{Ownership, SinkOwner, SinkReport, SinkRole};
use super::passed_copies::PassedCopies;
use super::progress::SinkProgress;
use super::stored::StoredOwner;
use super::tenure::SinkTenure;
use crate::contract::LogProgress;
use crate::cursors::{StoredSink, consumer_of};
use crate::error::{Error, ErrorKind};
use crate::feed::{Cursor, FeedError};
use crate::id::{ClusterId, Lsn, SeedNumber, SinkInstance};
use crate::ownership::{FIRST_EPOCH, HEARING_PATIENCE};
use crate::random::Random;
use crate::record::Group;
use crate::sink::contract::{Sink, SinkContext};
use crate::sink::runner::state::{Phase, RunnerState};
use crate::sink::runner::{SinkRunner, SinkSettings};
use crate::tasks::Tasks;

/// Progress that is heard after a silence of this length may be old. It ends a wait only if more progress follows
/// after [`HEARING_PATIENCE`], by which time old reports have arrived over every path.
const LONG_SILENCE: Duration = Duration::from_secs(30);

/// The right to start delivering.
pub(crate) struct Mandate {
    owned: Arc<OwnedSink>,
    ownership: Ownership,
    inherited: Option<Inherited>,
    copies: PassedCopies,
}

impl Mandate {
    /// Starts the tenure of the sink's instance `instance` at the position `from`.
    pub(crate) fn begin(self, from: Cursor, instance: SinkInstance) -> Arc<SinkTenure> {
        let Self { owned, ownership, inherited, copies } = self;
        let mut state = owned.state.lock();
        state.follow_instance(instance);
        let progress = state.progress.clone().unwrap_or_else(|| {
            let mut progress = SinkProgress::new(ownership.owner.clone(), instance.get());
            // The watermarks of an earlier part of the log are computed when a run resumes.
            progress.is_incomplete = from.lsn > Lsn::ZERO;
            progress
        });
        drop(state);
        SinkTenure::new(owned, ownership, (from.lsn, progress), inherited, copies)
    }
}

/// Follows the owner of a sink, and takes over from it when an operator says so or `failover_after` has passed.
pub(crate) struct Standby {
    pub(super) owned: Arc<OwnedSink>,
    pub(super) board: Arc<RunnerState>,
    pub(super) settings: SinkSettings,
    pub(super) tasks: Tasks,
    pub(super) random: Random,
    stop: CancellationToken,
    /// Whether this process has had a chance to hear of a takeover that happened while it was down.
    pub(super) is_informed: bool,
    /// Whether the destination stores the owner, and fences the others.
    pub(super) is_fenced: bool,
    /// A seed and a moment after it. A standby without a position starts there once the owner has passed that moment.
    baseline: Option<(SeedNumber, LogProgress)>,
    /// The first group that the owner had not passed when the log was last read.
    uncovered: Option<Arc<Group>>,
    /// When this site last heard of new progress.
    last_news: Instant,
    /// The time from which new progress is known to be recent.
    trusts_news_from: Instant,
    /// The takeover that is in progress, and when it began.
    pub(super) takeover: Option<(SinkOwner, Instant)>,
    /// When a pause began, until this site has compared the owner's progress with its log again.
    paused_at: Option<Instant>,
    /// When this site last delivered, if a successor has started without waiting for it to stop.
    overtaken_ms: Option<u64>,
    /// A progress with unsettled writes. The position follows it once they are settled.
    unconfirmed: Option<SinkProgress>,
    /// Set if the sink has `failover_after`.
    pub(super) failover: Option<Failover>,
}

impl Standby {
    pub(crate) fn new(
        owned: Arc<OwnedSink>,
        runner: &SinkRunner,
        board: Arc<RunnerState>,
        tasks: &Tasks,
    ) -> Self {
        owned.host.watch_drops(&owned.name, DropListener::new(&owned));
        // The sink may have had another source before its settings were changed.
        owned.host.report_board().withdraw_delivery(&owned.name);
        Self {
            owned,
            board,
            settings: runner.settings.clone(),
            tasks: tasks.clone(),
            random: runner.random.clone(),
            stop: tasks.stop_token(),
            is_informed: false,
            is_fenced: false,
            baseline: None,
            uncovered: None,
            last_news: Instant::now(),
            trusts_news_from: Instant::now(),
            takeover: None,
            paused_at: None,
            overtaken_ms: None,
            unconfirmed: None,
            failover: runner.settings.failover_after.map(Failover::new),
        }
    }

    /// Notes that the runner is paused, and so does not follow the owner.
    pub(crate) fn pause(&mut self) {
        self.dismiss_suspicion();
        self.owned.set_paused(true);
        self.owned.report();
        self.paused_at.get_or_insert_with(Instant::now);
    }

    /// Waits until this site may deliver. Returns `None` if the runner is woken before that, for example by a pause.
    pub(crate) async fn wait_for_mandate(&mut self, sink: &mut dyn Sink) -> Result<Option<Mandate>, Error> {
        self.board.leave_pause();
        self.owned.set_paused(false);
        self.is_fenced = sink.stateful().is_some_and(|sink| sink.stores_owner());
        loop {
            self.note_if_overtaken();
            self.owned.report();
            let ownership = self.owned.ownership();
            let role = self.owned.role(&ownership.owner);
            self.paused_at = self.paused_at.filter(|_| role == SinkRole::Standby);
            self.takeover.take_if(|_| role != SinkRole::TakingOver);
            if role != SinkRole::Standby {
                self.dismiss_suspicion();
            }
            let continues = match role {
                SinkRole::Standby => self.follow(sink, &ownership.owner).await?,
                SinkRole::TakingOver => self.take_over(sink, ownership).await?,
                SinkRole::Owner if !self.is_informed => self.hear_from_others().await,
                SinkRole::Owner if ownership.owner.epoch == 0 => self.become_first_owner(ownership).await?,
                SinkRole::Owner => return self.mandate(ownership).await,
            };
            if !continues {
                return Ok(None);
            }
        }
    }

    /// Notes whether a successor is already delivering when this site stands down. Call it before the report that a
    /// successor waits for.
    fn note_if_overtaken(&mut self) {
        let (owned, owner) = (&self.owned, self.owned.ownership().owner);
        if owned.role(&owner) != SinkRole::Standby {
            return;
        }
        let Some(delivered_ms) = owned.delivered_ms.lock().take() else { return };
        let has_started = |(_, report): &(ClusterId, SinkReport)| {
            report.progress.as_ref().is_some_and(|progress| progress.author == owner)
        };
        let is_in_key = owned.host.owner_key(&owned.name).is_some_and(|key| key.owner == owner);
        if !self.is_fenced && (is_in_key || owned.heard().iter().any(has_started)) {
            self.overtaken_ms = Some(delivered_ms);
        }
    }

    /// Raises a doubt if this site delivered after `owner` had started, as soon as its key and its progress are known.
    async fn check_overlap(&mut self, owner: &SinkOwner) -> Result<(), Error> {
        let (owned, Some(delivered_ms)) = (self.owned.clone(), self.overtaken_ms) else { return Ok(()) };
        let started_ms = match owned.host.owner_key(&owned.name) {
            Some(key) if key.owner == *owner => owned.host.owner_key_ms(&owned.name),
            // A site with an interest never gets the key.
            None if !owned.log.interest().is_all() => Some(owned.reported_start_ms(owner).unwrap_or(0)),
            _ => None,
        };
        let has_progress = owned.progress().is_some_and(|progress| progress.author == *owner);
        let Some(started_ms) = started_ms.filter(|_| has_progress) else { return Ok(()) };
        if delivered_ms >= started_ms {
            owned.doubt(Doubt::Overlap(owner.site.clone())).await?;
        }
        self.overtaken_ms = None;
        Ok(())
    }

    /// Returns the output of a future, or `None` if the runner is woken or stopped first.
    pub(super) async fn unless_woken<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! { biased;
            () = self.stop.cancelled() => None,
            () = self.board.wake.notified() => None,
            output = future => Some(output),
        }
    }

    /// Waits until the reports satisfy a condition, but not for long. Returns false if the runner is woken.
    pub(super) async fn wait_for_reports(&self, suffice: impl Fn(&OwnedSink) -> bool) -> bool {
        let heard = async {
            loop {
                let report = self.owned.host.next_report();
                if suffice(&self.owned) {
                    return;
                }
                report.await;
            }
        };
        self.unless_woken(timeout(HEARING_PATIENCE, heard)).await.is_some()
    }

    /// Gives the standbys time to say that one of them has taken over. Otherwise a former owner that returns would
    /// overwrite newer changes at the destination with its backlog.
    async fn hear_from_others(&mut self) -> bool {
        let is_needless = self.is_fenced || self.owned.host.other_writers().is_empty();
        self.is_informed = is_needless || self.wait_for_reports(|owned| !owned.heard().is_empty()).await;
        self.is_informed
    }

    async fn become_first_owner(&self, configured: Ownership) -> Result<bool, Error> {
        let owner = SinkOwner { epoch: FIRST_EPOCH.into(), ..configured.owner.clone() };
        let has_run = self.owned.instance() != SinkInstance::ZERO || self.owned.stored_position().is_some();
        {
            let mut state = self.owned.state.lock();
            state.learn(Ownership { owner: owner.clone(), predates_owner: has_run, ..configured });
            state.active = Some(owner);
        }
        self.owned.save().await.map(|()| true)
    }

    async fn mandate(&self, ownership: Ownership) -> Result<Option<Mandate>, Error> {
        let owned = self.owned.clone();
        *owned.waiting.lock() = None;
        self.board.enter(Phase::Starting, None);
        if let Some(items) = &owned.items {
            self.place_items(items, &ownership.owner).await?;
        }
        owned.save().await?;
        let stored = owned.state.lock().clone();
        let inherited = stored.inherited.filter(|_| stored.instance == owned.instance());
        let seed = stored.takeover_seed;
        let mut inherited = inherited.map(|(until, progress)| Inherited::new(progress, until, seed));
        if let (Some(inherited), Some(from)) = (&mut inherited, owned.stored_position()) {
            match self.unless_woken(inherited.read(owned.log.as_ref(), from)).await {
                None => return Ok(None),
                // The takeover has checked the size. The pump reports a position that the log does not have.
                Some(Ok(_) | Err(FeedError::FellOff { .. } | FeedError::Foreign { .. })) => {}
                Some(Err(error)) => return Err(unreadable(error)),
            }
        }
        let mut copies = PassedCopies::default();
        if let Some((from, progress)) = owned.stored_position().zip(owned.progress())
            && owned.host.has_copies()
            && !owned.log.origins().is_empty()
        {
            match self.unless_woken(PassedCopies::read(owned.log.as_ref(), from, &progress)).await {
                None => return Ok(None),
                Some(Ok(passed)) => copies = passed,
                Some(Err(error @ FeedError::Failed(_))) => return Err(unreadable(error)),
                Some(Err(_)) => {}
            }
        }
        Ok(Some(Mandate { owned, ownership, inherited, copies }))
    }

    /// Catches up with the owner's progress, then waits for a change. Returns false if the runner is woken.
    ///
    /// An idle tree sends no further reports, so each call must get as far as the known progress allows.
    async fn follow(&mut self, sink: &mut dyn Sink, owner: &SinkOwner) -> Result<bool, Error> {
        let owned = self.owned.clone();
        self.is_informed = true;
        self.board.enter(Phase::Starting, None);
        let report = owned.host.next_report();
        let is_new = self.adopt_reported().await?;
        self.check_overlap(owner).await?;
        owned.review_doubts().await?;
        let (before, progress) = (self.position(), owned.progress());
        let standing = owned.log.standing();
        // This reader returns on a new write, and also on a seed, which takes the position away.
        let mut tail = owned.log.feed(standing.end);
        let mut obstacle = None;
        match &progress {
            Some(progress) if owned.holds_other_keys(progress) => {
                obstacle = Some(owned.other_keys(&owner.site))
            }
            Some(progress)
                if !progress.is_incomplete && !progress.is_foreign_to(&standing.progress.watermarks) =>
            {
                self.advance(progress, standing.end).await?;
            }
            _ => {}
        }
        owned.save().await?;
        let position = self.position();
        self.board.stand_by_at(position);
        let is_at_end = position.is_some_and(|position| position.lsn >= standing.end.lsn);
        let has_moved = is_new || position != before;
        let held = &standing.progress.watermarks;
        let has_letters = progress.as_ref().is_some_and(|progress| progress.lacks_only_unsettled(held));
        let delay = (!is_at_end).then(|| self.describe_delay(owner, has_letters));
        self.show_wait(obstacle, delay, is_new);
        let is_checking = self.check_last_delivery(sink).await?;
        let is_listening = match self.watch_owner(sink).await? {
            OwnerWatch::Idle => false,
            OwnerWatch::Listening => true,
            OwnerWatch::OwnerChanged => return Ok(true),
            OwnerWatch::Interrupted => return Ok(false),
        };
        let change = async {
            tokio::select! { biased;
                () = report => {}
                _ = tail.next() => {}
                () = sleep(LISTEN_EVERY), if is_listening || is_checking => {}
            }
        };
        let pause = if has_moved { self.settings.checkpoint_every } else { REPORT_PAUSE };
        Ok(self.unless_woken(futures::future::join(sleep(pause), change)).await.is_some())
    }

    /// Lets the sink check what it delivered as the owner. Returns whether it wants to check again.
    async fn check_last_delivery(&self, sink: &mut dyn Sink) -> Result<bool, Error> {
        let findings = self.board.findings.clone();
        self.owned.load_findings(&findings).await?;
        let has_notes = findings.with_notes(|notes| notes.has_values());
        let Some(sink) = sink.stateful().filter(|_| has_notes) else { return Ok(false) };
        let context = SinkContext { findings, ..self.context_between_runs(&self.owned.ownership()) };
        let checked = sink.check_as_standby(&context).await;
        checked.map_err(|error| Error::new(ErrorKind::Unavailable, error.to_string()))
    }

    /// Explains why this site's position is not at the end of its log.
    fn describe_delay(&self, owner: &SinkOwner, has_letters: bool) -> String {
        let (OwnedSink { name, tree, .. }, site) = (&*self.owned, &owner.site);
        if has_letters {
            return format!(
                "the log is retained for writes that the owner {site} has set aside; run `tidewire dead-letters list \
                 {tree} --sink {name}` on {site}, then replay or drop them"
            );
        }
        format!(
            "the owner {site} has not reported that it delivered the latest writes; run `tidewire sinks list` on \
             {site}, or `tidewire sinks takeover {name} --tree {tree}` here if it is lost"
        )
    }

    /// Publishes what this standby is waiting for, and since when the owner is not known to have made progress.
    fn show_wait(&mut self, obstacle: Option<String>, delay: Option<String>, has_news: bool) {
        let (now, paused_at) = (Instant::now(), self.paused_at.take());
        let mut waiting = self.owned.waiting.lock();
        let mut since = waiting.take().map(|(_, since)| since).or(paused_at).unwrap_or(now);
        if has_news && obstacle.is_none() {
            // After a pause or a broken link, the first report may show progress that the owner made before it stalled.
            let silent_since = since.max(std::mem::replace(&mut self.last_news, now));
            if now - silent_since >= LONG_SILENCE {
                (since, self.trusts_news_from) = (silent_since, now + HEARING_PATIENCE);
            } else if now >= self.trusts_news_from {
                since = now;
            }
        }
        *waiting = obstacle.or(delay).map(|reason| (reason, since));
    }

    /// Takes on the latest progress that an owner has reported. Returns whether it is new.
    pub(super) async fn adopt_reported(&mut self) -> Result<bool, Error> {
        self.owned.keep_own_state(&self.board.findings);
        let heard = self.owned.heard().into_iter();
        let own_progress = heard
            .filter_map(|(site, report)| report.progress.filter(|progress| progress.author.site == site));
        let Some(reported) = own_progress.max_by(|a, b| a.author.cmp(&b.author)) else { return Ok(false) };
        let known = self.owned.progress();
        if known.as_ref().is_some_and(|known| known.author > reported.author) {
            return Ok(false);
        }
        self.owned.adopt_state(&reported.author.site, &self.board.findings).await?;
        if known.is_some_and(|known| known == *reported) {
            return Ok(false);
        }
        let progress = SinkProgress::clone(&reported);
        if self.settings.expiry_deletes && progress.expiry_mark > 0 {
            let consumer = consumer_of(&self.owned.name);
            self.owned.cursors.expiry_marks().store(&consumer, progress.expiry_mark, None).await?;
        }
        if self.keeps_position(&progress) {
            let mut state = self.owned.state.lock();
            (state.progress, state.active, state.inherited) = (Some(progress), None, None);
            return Ok(true);
        }
        let adopt = |state: &mut StoredOwner| {
            (state.progress, state.active, state.inherited) = (Some(progress), None, None);
        };
        self.owned.restart_at(None, StoredSink::begun(&self.random), adopt).await?;
        // The dead letters of a former owner are now the successor's.
        if self.owned.has_letters_to_hand_over() {
            self.owned.letters.clear().await?;
        }
        Ok(true)
    }

    /// Returns whether everything before this site's position is also delivered according to `progress`.
    pub(super) fn keeps_position(&self, progress: &SinkProgress) -> bool {
        let (instance, has_letters) = (self.owned.instance(), self.owned.has_letters_to_hand_over());
        let state = self.owned.state.lock();
        if state.items.is_owing() {
            return false;
        }
        // Without fencing, an owner with lower watermarks repeats old changes. The newer ones must then follow again.
        let continues = |known: &SinkProgress| {
            known.series == progress.series && (self.is_fenced || progress.reaches(known))
        };
        state.progress.as_ref().is_some_and(continues) && state.instance == instance && !has_letters
    }

    /// Returns the position from which the log has every write that the owner has not passed, if there is one.
    pub(super) fn position(&self) -> Option<Cursor> {
        let OwnedSink { log, cursors, name, .. } = &*self.owned;
        let (first, end) = (log.first(), log.end());
        let position = self.owned.stored_position().unwrap_or(Cursor { lsn: Lsn::ZERO, ..first });
        let is_in_log =
            position.incarnation == end.incarnation && (first.lsn..=end.lsn).contains(&position.lsn);
        (is_in_log && cursors.filled(&consumer_of(name)) >= log.seeded()).then_some(position)
    }

    /// Moves the position past the writes that `progress` covers, up to `end`.
    async fn advance(&mut self, progress: &SinkProgress, end: Cursor) -> Result<(), Error> {
        if self.position().is_none() {
            self.find_position(progress).await?;
        }
        let Some(from) = self.position() else { return Ok(()) };
        self.baseline = None;
        let Some(progress) = &self.confirmed(progress) else { return Ok(()) };
        self.uncovered.take_if(|group| group.first_lsn() != from.lsn || progress.covers_group(group));
        let (mut reader, mut position) = (self.owned.log.feed(from), from);
        while position.lsn < end.lsn && self.uncovered.is_none() && !self.stop.is_cancelled() {
            let batch = match reader.next().await {
                Ok(batch) => batch,
                Err(FeedError::Failed(error)) => return Err(error),
                Err(FeedError::FellOff { .. }) => return self.find_position(progress).await,
                // A seed has arrived, which also starts the next round.
                Err(_) => return Ok(()),
            };
            let covered = batch.groups().iter().take_while(|group| progress.covers_group(group)).count();
            self.uncovered = batch.groups().get(covered).cloned();
            position = batch.cursor_after(covered);
            tokio::task::yield_now().await;
        }
        if position == from { Ok(()) } else { self.owned.save_at(position).await }
    }

    /// Returns the progress that the position may follow, given the latest one.
    ///
    /// A delete can count as passed because it lost to a range delete that is still unsettled. A successor then needs its
    /// tombstone, which the position retains. The position therefore follows a progress only once its unsettled writes are
    /// settled.
    fn confirmed(&mut self, latest: &SinkProgress) -> Option<SinkProgress> {
        if latest.unsettled.is_empty() {
            self.unconfirmed = None;
            return Some(latest.clone());
        }
        self.unconfirmed.take_if(|earlier| earlier.series != latest.series || !latest.reaches(earlier));
        let confirmed =
            self.unconfirmed.take_if(|earlier| earlier.unsettled.iter().all(|span| latest.covers_span(span)));
        self.unconfirmed.get_or_insert_with(|| latest.clone());
        // A write that was settled in between can be unsettled again, for example as a dead letter.
        confirmed.map(|earlier| SinkProgress { unsettled: latest.unsettled.clone(), ..earlier })
    }

    /// Gives a position to a standby whose log does not hold everything, because it was trimmed or seeded.
    async fn find_position(&mut self, progress: &SinkProgress) -> Result<(), Error> {
        let log = &self.owned.log;
        // After another seed, or once the log is trimmed past it, the baseline can no longer become a position.
        self.baseline.take_if(|(seed, standing)| *seed != log.seeded() || standing.end.lsn < log.first().lsn);
        let (seed, standing) = self.baseline.take().unwrap_or_else(|| (log.seeded(), log.standing()));
        if !progress.covers_all(&standing.progress.watermarks) {
            self.baseline = Some((seed, standing));
            return Ok(());
        }
        self.owned.restart_at(Some((standing.end, seed)), StoredSink::begun(&self.random), |_| ()).await
    }
}

pub(super) fn unreadable(error: FeedError) -> Error {
    Error::new(ErrorKind::Unavailable, format!("cannot read the log: {error}"))
}
