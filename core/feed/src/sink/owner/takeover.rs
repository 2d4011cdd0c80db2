//! The takeover of a sink: fences the former owner, waits for the writes that it delivered, and chooses a position.
//!
//! An exactly-once successor reads the watermarks from the destination. Any other waits up to 5 s for a final report, and
//! uses the last one that it has. It then delivers the uncovered writes, including the former owner's dead letters, unless
//! that owner has passed a newer write of the key. Three things can be incomplete although the watermarks cover them:
//!
//! - A snapshot or a scan for expired values skips keys with a newer, undelivered write, which can be lost with the owner.
//!   It counts as finished only when the writes that preceded its end are delivered too.
//! - A merged value can include later writes. A successor sends it again unless `min_replicas` sites, and at least two, had them.
//! - An expanded range delete leaves out keys that were written again. Until those writes are delivered, the watermarks list
//!   the keys. Above 1,000 keys, or within a range that spans transactions, a successor repeats all deletes of the range.

use tokio::time::{Instant, sleep, timeout};

use super::doubts::Doubt;
use super::inherited::Inherited;
use super::owned_sink::{OwnedSink, REPORT_PAUSE};
use super::ownership::{OwnerRecord, Ownership, SinkOwner};
use super::progress::SinkProgress;
use super::standby::{Standby, unreadable};
use super::stored::StoredOwner;
use super::tenure::SinkTenure;
use crate::contract::LogProgress;
use crate::cursors::StoredSink;
use crate::error::{Error, ErrorKind};
use crate::feed::{Cursor, FeedError};
use crate::id::{Hlc, Lsn, OriginTag, SeedNumber};
use crate::ownership::TakeoverWait;
use crate::sink::contract::{Sink, SinkContext};
use crate::sink::runner::state::Phase;

impl Standby {
    /// Prepares this site to deliver as `ownership`. Returns false if the runner is woken; the next call starts over.
    pub(super) async fn take_over(
        &mut self,
        sink: &mut dyn Sink,
        ownership: Ownership,
    ) -> Result<bool, Error> {
        let (owned, owner) = (self.owned.clone(), ownership.owner.clone());
        self.is_informed = true;
        self.note_takeover(&owner);
        owned.host.report_board().freshness().request();
        let record = if self.is_fenced {
            let Some(record) = self.claim(sink, &ownership).await? else { return Ok(false) };
            if let Some(rival) = record.owner.as_ref().filter(|rival| **rival > owner) {
                owned.meet_rival(&ownership, rival);
                return Ok(true);
            }
            Some(record)
        } else {
            None
        };
        // Unless the destination has exact watermarks, give the former owner time to stop and to report how far it came.
        self.show_takeover("waiting for the former owner to stop and report its progress");
        let committed = record.as_ref().and_then(|record| record.progress.as_ref());
        let has_stopped = |owned: &OwnedSink| {
            owned.heard().iter().all(|(site, report)| report.ownership.owner.site != *site)
        };
        if committed.is_none_or(|progress| progress.is_incomplete)
            && !self.wait_for_reports(has_stopped).await
        {
            return Ok(false);
        }
        self.board.enter(Phase::Starting, None);
        owned.items.iter().for_each(|items| items.withhold_owner_key(true));
        owned.write_key(&ownership).await;
        if !self.is_fenced && !owned.log.interest().is_all() {
            owned.note_start(&owner, &self.board.findings).await?;
        }
        let instance = owned.instance();
        if owned.state.lock().instance != instance {
            // An operator has reset the sink, which gave it a position of its own.
            owned.state.lock().active = Some(owner);
            return owned.save().await.map(|()| true);
        }
        self.wait_and_inherit(&owner, record.as_ref()).await
    }

    /// Records that the takeover as `owner` begins now, unless it has begun before.
    fn note_takeover(&mut self, owner: &SinkOwner) {
        if self.takeover.as_ref().is_none_or(|(known, _)| known != owner) {
            let began = Instant::now();
            self.takeover = Some((owner.clone(), began));
            self.board.note_takeover(began);
        }
    }

    /// Publishes what the takeover is waiting for. The time counts from its start, even if it was paused since.
    fn show_takeover(&self, reason: &str) {
        *self.owned.waiting.lock() = self.takeover.as_ref().map(|(_, began)| (reason.to_owned(), *began));
    }

    /// Claims the destination, and returns the record that it had. Returns `None` if the runner is woken.
    async fn claim(&self, sink: &mut dyn Sink, ownership: &Ownership) -> Result<Option<OwnerRecord>, Error> {
        self.owned.log.check_lease().await?;
        let context = self.context_between_runs(ownership);
        self.show_takeover("the destination has not confirmed the new owner yet; check that it is reachable");
        let claimed = match sink.stateful() {
            Some(destination) => self.unless_woken(destination.claim(&context)).await,
            None => None,
        };
        self.close(sink).await;
        let failed =
            |error| Error::new(ErrorKind::Unavailable, format!("cannot claim the destination: {error}"));
        // A failed claim is shown with its own error.
        *self.owned.waiting.lock() = None;
        claimed.transpose().map_err(failed)
    }

    /// Returns the context in which the sink reads or claims the destination's record.
    pub(super) fn context_between_runs(&self, ownership: &Ownership) -> SinkContext {
        let OwnedSink { name, log, .. } = &*self.owned;
        let nothing = (Lsn::ZERO, SinkProgress::new(ownership.owner.clone(), 0));
        let tenure =
            SinkTenure::new(self.owned.clone(), ownership.clone(), nothing, None, Default::default());
        let start = Cursor { lsn: Lsn::ZERO, ..log.first() };
        let (tasks, random) = (self.tasks.clone(), self.random.clone());
        let context = SinkContext::new(name.as_str(), log.clone(), log.clone(), start, tasks, random);
        SinkContext { tenure: Some(tenure), ..context }
    }

    pub(super) async fn close(&self, sink: &mut dyn Sink) {
        if timeout(self.settings.pump.stop_budget, sink.close()).await.is_err() {
            tracing::info!(sink = %self.owned.name, "sink not closed in time");
        }
    }

    /// Waits until this site has every write that the former owner has passed, then takes over its progress.
    async fn wait_and_inherit(
        &mut self,
        owner: &SinkOwner,
        record: Option<&OwnerRecord>,
    ) -> Result<bool, Error> {
        let owned = self.owned.clone();
        let mut wait = TakeoverWait::default();
        while owned.ownership().owner == *owner {
            self.adopt_reported().await?;
            let progress = owned.progress_to_inherit(record);
            let standing = owned.log.standing();
            let held = &standing.progress.watermarks;
            let missing = progress.as_ref().map(|progress| progress.missing_in(held)).unwrap_or_default();
            let Some(&(origin, count)) = missing.first() else {
                return self.inherit(owner, progress, standing).await.map(|()| true);
            };
            let since = wait.observe(missing);
            let is_foreign = progress.as_ref().is_some_and(|progress| progress.is_foreign_to(held));
            let may_arrive = !is_foreign && owned.host.other_writers().contains(&origin);
            let reason = self.describe_missing(origin, count, may_arrive);
            self.show_takeover(&reason);
            let is_blocked = !may_arrive || since.elapsed() >= self.settings.stall_after;
            if is_blocked {
                self.board.enter(Phase::Blocked, Some(reason));
            } else {
                self.board.enter(Phase::Starting, None);
            }
            owned.set_halted(is_blocked).await;
            owned.report();
            let pause = if since.elapsed() < self.settings.stall_after {
                REPORT_PAUSE
            } else {
                self.settings.checkpoint_every
            };
            if self.unless_woken(sleep(pause)).await.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn describe_missing(&self, origin: OriginTag, count: u64, may_arrive: bool) -> String {
        let OwnedSink { name, tree, log, .. } = &*self.owned;
        let (origin, writes) = (log.origin_name(origin), if count == 1 { "write" } else { "writes" });
        let advice = if may_arrive { "the sink resumes when they arrive; if no site has them, " } else { "" };
        let remedy = if self.owned.block_source().is_some() {
            format!(
                "`tidewire sinks accept {name} --tree {tree}` continues without them, and loses no change event"
            )
        } else if self.owned.items.is_some() {
            format!(
                "`tidewire sinks accept {name} --tree {tree}` continues without them, and may repeat items"
            )
        } else {
            format!(
                "`tidewire sinks reset {name} --to beginning --tree {tree}` makes the destination equal to the tree again"
            )
        };
        format!(
            "the former owner delivered {count} {writes} from {origin} that this site does not have; {advice}{remedy}"
        )
    }

    /// Stores the position from which this site delivers. It has every write that `progress` covers at `standing`.
    async fn inherit(
        &mut self,
        owner: &SinkOwner,
        progress: Option<SinkProgress>,
        standing: LogProgress,
    ) -> Result<(), Error> {
        // The last report of a lost owner is about a second old. Without fencing, nothing says what it delivered after that.
        let (stops, here) = (self.owned.host.report_board().clean_stops(), &standing.progress);
        // A gap in the epochs means that another owner came in between, and never reported its progress.
        let has_left_nothing = |former: &SinkOwner| {
            former.epoch + 1 == owner.epoch
                && stops.has_left_nothing(&former.site, &here.frontier, &here.watermarks)
        };
        let former =
            progress.as_ref().map(|progress| &progress.author).filter(|former| !has_left_nothing(former));
        if let Some(SinkOwner { site: former, .. }) = former
            && *former != owner.site
            && !self.owned.has_stood_down(former)
            && !self.is_fenced
            && self.owned.min_replicas < 2
        {
            self.owned.doubt(Doubt::Unreported(former.clone(), self.owned.log.expiry_clock())).await?;
        }
        if let Some(items) = &self.owned.items {
            return self.inherit_items(items, owner, progress).await;
        }
        let until = standing.end.lsn;
        let exact = progress
            .clone()
            .filter(|progress| !progress.is_incomplete && !self.owned.holds_other_keys(progress));
        let from = match &exact {
            Some(exact) => self.resumable_position(exact, until).await?,
            None => None,
        };
        let has_stale_keys = match (&exact, &progress) {
            (Some(exact), _) => self.may_lack_deletes(exact, &standing),
            (None, progress) => progress.is_some() || standing.progress.reaped > Hlc::ZERO,
        };
        let sink = match from {
            Some(_) => StoredSink::begun(&self.random),
            None => StoredSink { emptied: !has_stale_keys, ..StoredSink::anew(&self.random) },
        };
        let progress = progress.map(|mut progress| {
            (progress.author, progress.commit) = (owner.clone(), 0);
            progress.is_incomplete = from.is_none();
            progress
        });
        let seed = self.owned.log.seeded();
        let activate = |state: &mut StoredOwner| {
            (state.active, state.progress) = (Some(owner.clone()), progress);
            (state.inherited, state.takeover_seed) = (exact.map(|exact| (until, exact)), seed);
        };
        if self.owned.letters.count() > 0 {
            // They are from an earlier tenure of this site, and would keep it from delivering those writes again.
            self.owned.letters.clear().await?;
        }
        self.owned.restart_at(from, sink, activate).await?;
        let OwnedSink { name, tree, .. } = &*self.owned;
        let from = if from.is_some() { "the log" } else { "a snapshot" };
        tracing::info!(sink = %name, %tree, epoch = owner.epoch, from, "sink taken over");
        Ok(())
    }

    /// Returns whether snapshot rows may lack a delete that `progress` does not cover, because its tombstone is gone. A
    /// range delete leaves no tombstone for a key whose value arrived here after it, although that may have been delivered.
    pub(super) fn may_lack_deletes(&self, progress: &SinkProgress, standing: &LogProgress) -> bool {
        let horizon = standing.progress.reaped.max(self.owned.host.newest_range_delete());
        progress.may_lack_older(&standing.progress.watermarks, horizon)
    }

    /// Returns a position from which the log has every write that `progress` does not cover, if there is one.
    pub(super) fn start_of_remaining_writes(&self, progress: &SinkProgress) -> Option<Cursor> {
        let log = &self.owned.log;
        let whole_log =
            Some(log.first()).filter(|first| first.lsn == Lsn::ZERO && log.seeded() == SeedNumber::ZERO);
        self.position().filter(|_| self.keeps_position(progress)).or(whole_log)
    }

    /// Returns where to resume, if the log has every write that `progress` does not cover.
    async fn resumable_position(
        &self,
        progress: &SinkProgress,
        until: Lsn,
    ) -> Result<Option<(Cursor, SeedNumber)>, Error> {
        let log = self.owned.log.as_ref();
        let seed = log.seeded();
        let Some(from) = self.start_of_remaining_writes(progress) else { return Ok(None) };
        match Inherited::new(progress.clone(), until, seed).read(log, from).await {
            Ok(fits) => Ok(fits.then_some((from, seed))),
            Err(error @ FeedError::Failed(_)) => Err(unreadable(error)),
            Err(_) => Ok(None),
        }
    }
}

/// Returns the progress to take over, from the destination's record, if it has one, and the owner's last report.
pub(super) fn choose_progress(
    record: Option<&OwnerRecord>,
    reported: Option<SinkProgress>,
) -> Option<SinkProgress> {
    let (Some(record), Some(reported)) = (record, &reported) else {
        return record.and_then(|record| record.progress.clone()).or(reported);
    };
    let stamp = |progress: &SinkProgress| (progress.author.clone(), progress.commit);
    let Some(committed) = &record.progress else {
        // Either no owner has committed anything yet, or the destination has lost its record.
        let mut progress = reported.clone();
        progress.is_incomplete |= reported.commit > 0;
        return Some(progress);
    };
    let mut progress = committed.clone();
    if reported.commit > 0 && stamp(reported) > stamp(committed) {
        // The destination has lost transactions.
        progress.is_incomplete = true;
    } else if committed.is_incomplete && stamp(reported) == stamp(committed) && reported.reaches(committed) {
        // The owner completed its watermarks in a part of the log that needed no transaction.
        progress = reported.clone();
    }
    Some(progress)
}
