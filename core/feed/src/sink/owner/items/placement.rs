//! Chooses the position and the watermarks with which a sink of stream items starts: when it is new, after a takeover,
//! and after `sinks accept`.

use super::ItemDelivery;
use super::contract::{ScanBounds, StreamItems};
use super::state::ItemState;
use crate::contract::{LogProgress, Start};
use crate::cursors::{StoredSink, consumer_of};
use crate::error::Error;
use crate::feed::Cursor;
use crate::id::{Lsn, SeedNumber};
use crate::sink::owner::failover::Resumption;
use crate::sink::owner::owned_sink::OwnedSink;
use crate::sink::owner::ownership::{OwnerRecord, SinkOwner};
use crate::sink::owner::progress::SinkProgress;
use crate::sink::owner::standby::Standby;
use crate::sink::owner::stored::StoredOwner;
use crate::sink::owner::takeover::choose_progress;
use crate::sink::pump::PumpLog;

/// The tree at the moment from which a new sink starts.
#[derive(Clone)]
pub(super) struct Baseline {
    standing: LogProgress,
    has_items: bool,
}

impl Baseline {
    pub(super) fn of(log: &dyn PumpLog, source: &dyn StreamItems) -> Self {
        Self { standing: log.standing(), has_items: source.has_items(&[]) }
    }
}

impl OwnedSink {
    /// Returns the progress to take over.
    pub(in crate::sink::owner) fn progress_to_inherit(
        &self,
        record: Option<&OwnerRecord>,
    ) -> Option<SinkProgress> {
        let reported = self.progress();
        let mut progress = choose_progress(record, reported.clone())?;
        if self.items.is_none() {
            return Some(progress);
        }
        // Only the destination knows whether it has a part of a scan.
        let committed = record.and_then(|record| record.progress.as_ref());
        progress.is_incomplete |= committed.is_some_and(|committed| committed.is_incomplete);
        // A restored owner learns only after its last commit that the watermarks in it are not exact.
        let is_revoked = reported.as_ref().is_some_and(|reported| {
            reported.is_incomplete
                && reported.series == progress.series
                && (&reported.author, reported.commit) >= (&progress.author, progress.commit)
        });
        progress.is_incomplete |= is_revoked;
        // Other writes than items need no commit. If the owner has passed a trim, it is no reason to halt.
        let held = self.log.standing().progress.watermarks;
        let is_usable = |reported: &SinkProgress| {
            reported.series == progress.series
                && !reported.is_incomplete
                && reported.missing_in(&held).is_empty()
        };
        if let Some(reported) = reported.filter(is_usable) {
            progress.join(&reported);
        }
        Some(progress)
    }

    /// Returns the stored position with the last seed whose items are delivered, if the log still has that position.
    fn position_in_log(&self) -> Option<(Cursor, SeedNumber)> {
        let (position, first, end) = (self.stored_position()?, self.log.first(), self.log.end());
        let is_in_log =
            position.incarnation == end.incarnation && (first.lsn..=end.lsn).contains(&position.lsn);
        is_in_log.then(|| (position, self.cursors.filled(&consumer_of(&self.name))))
    }

    /// Continues as the instance `sink` with the known watermarks, and permits the gaps that exist now. The sink must
    /// be paused. Returns false, and changes nothing, for a sink of keys or one that has not started since a reset.
    pub(crate) async fn accept_item_gaps(&self, sink: StoredSink) -> Result<bool, Error> {
        let owner = self.ownership().owner;
        let stored = self.state.lock().clone();
        let Some(items) = self.items.as_ref().filter(|_| stored.instance == self.instance()) else {
            return Ok(false);
        };
        let Some(mut progress) = stored.progress else { return Ok(false) };
        let (seed, standing, position) = (self.log.seeded(), self.log.standing(), self.position_in_log());
        (progress.author, progress.series) = (owner.clone(), sink.instance.get());
        (progress.commit, progress.is_incomplete) = (0, false);
        // Otherwise every successor would wait for writes that were lost with a former owner.
        progress.limit_to(&standing.progress.watermarks);
        let needs_scan = stored.items.needs_scan || position.is_none();
        let accept = |state: &mut StoredOwner| {
            (state.active, state.progress, state.inherited) = (Some(owner), Some(progress), None);
            state.items = ItemState { needs_scan, accepted: Some(seed), ..ItemState::default() };
        };
        self.restart_at(position.or(Some((standing.end, SeedNumber::ZERO))), sink, accept).await?;
        items.withhold_owner_key(false);
        Ok(true)
    }
}

impl Standby {
    /// Gives a position to a sink that is new, or was reset to the beginning.
    pub(in crate::sink::owner) async fn place_items(
        &self,
        items: &ItemDelivery,
        owner: &SinkOwner,
    ) -> Result<(), Error> {
        let owned = &self.owned;
        let is_reset = owned.cursors.sink(&consumer_of(&owned.name)).is_some_and(|sink| sink.resnapshot);
        let start = if is_reset { Start::Beginning } else { self.settings.start };
        items.set_scanning(false);
        if owned.state.lock().instance != owned.instance() {
            items.withhold_owner_key(false);
        }
        if owned.stored_position().is_some() || matches!(start, Start::At(_)) {
            return Ok(());
        }
        let Baseline { standing, has_items } =
            if is_reset || items.opened.standing.end.lsn < owned.log.first().lsn {
                Baseline::of(owned.log.as_ref(), items.source.as_ref())
            } else {
                items.opened.clone()
            };
        let sink = StoredSink::begun(&self.random);
        let mut nothing = SinkProgress::new(owner.clone(), sink.instance.get());
        nothing.interest = owned.selection_checksum();
        let mut everything = nothing.clone();
        everything.pass_all(&standing.progress.watermarks);
        let place = |state: &mut StoredOwner| {
            if has_items && start == Start::Beginning {
                (state.progress, state.items.needs_scan) = (Some(nothing), true);
                state.items.added_at = Some((standing.progress.reaped, everything));
            } else {
                state.progress = Some(everything);
            }
        };
        owned.restart_at(Some((standing.end, SeedNumber::ZERO)), sink, place).await
    }

    /// Returns a position before which `progress` covers the whole log, with the last seed that it is known to cover.
    fn start_of_remaining_items(&self, progress: &SinkProgress) -> Option<(Cursor, SeedNumber)> {
        let whole_log =
            Some((self.owned.log.first(), SeedNumber::ZERO)).filter(|(first, _)| first.lsn == Lsn::ZERO);
        self.owned.position_in_log().filter(|_| self.keeps_position(progress)).or(whole_log)
    }

    /// Stores the position from which this site delivers. It has every write that `progress` covers.
    pub(in crate::sink::owner) async fn inherit_items(
        &self,
        items: &ItemDelivery,
        owner: &SinkOwner,
        progress: Option<SinkProgress>,
    ) -> Result<(), Error> {
        let (owned, sink) = (&self.owned, StoredSink::begun(&self.random));
        let held = owned.log.standing().progress.watermarks;
        let is_inexact = progress.as_ref().is_some_and(|known| {
            known.is_incomplete || owned.holds_other_keys(known) || known.counts_other_writes_than(&held)
        });
        let mut progress = progress.unwrap_or_else(|| SinkProgress::new(owner.clone(), sink.instance.get()));
        let from = self.start_of_remaining_items(&progress);
        (progress.author, progress.commit, progress.is_incomplete) = (owner.clone(), 0, is_inexact);
        progress.interest = owned.selection_checksum();
        let activate = |state: &mut StoredOwner| {
            (state.active, state.progress, state.inherited) = (Some(owner.clone()), Some(progress), None);
            state.items = ItemState { needs_scan: from.is_none(), is_inexact, ..ItemState::default() };
        };
        // Until the scan has finished, the lowest seed number keeps the tombstones of seeds.
        owned.restart_at(from.or(Some((owned.log.end(), SeedNumber::ZERO))), sink, activate).await?;
        items.withhold_owner_key(!is_inexact && from.is_none_or(|(_, filled)| filled < owned.log.seeded()));
        tracing::info!(sink = %owned.name, tree = %owned.tree, epoch = owner.epoch, "sink taken over");
        Ok(())
    }

    /// Checks that this site would not halt if it took over the exact watermarks `progress`.
    pub(in crate::sink::owner) fn check_item_fitness(
        &self,
        items: &ItemDelivery,
        progress: &SinkProgress,
    ) -> Result<Resumption, String> {
        let log = &self.owned.log;
        let from = self.start_of_remaining_items(progress);
        if from.is_some_and(|(_, filled)| filled >= log.seeded() || items.has_passed_seeds(progress)) {
            return Ok(Resumption::FromLog);
        }
        let mut target = progress.clone();
        target.pass_all(&log.standing().progress.watermarks);
        let bounds = ScanBounds {
            passed: progress.newest(),
            target: target.newest(),
            added_at: None,
            one_by_one: false,
        };
        match items.source.find_gap(&bounds) {
            Some(gap) => Err(format!("this site cannot deliver the remaining items from its log, and {gap}")),
            None => Ok(Resumption::FromRows),
        }
    }
}
