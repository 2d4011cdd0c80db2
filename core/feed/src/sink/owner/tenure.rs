//! [`SinkTenure`]: the time during which this site owns a sink, as the pump and the sink see it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use parking_lot::Mutex;

use super::inherited::Inherited;
use super::items::ItemDelivery;
use super::items::view::ItemView;
use super::ledger::{ProgressLedger, ProvisionalValue, Step};
use super::owned_sink::OwnedSink;
use super::ownership::{Ownership, SinkOwner};
use super::passed_copies::PassedCopies;
use super::progress::{LeftOut, MAX_LEFT_OUT, SinkProgress, Span, key_checksum};
use super::rewind::rewind_to;
use crate::contract::{Change, ChangeView, LogProgress, SourceView};
use crate::cursors::consumer_of;
use crate::error::{Error, SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, FeedError, KeyRange, StateRows};
use crate::id::{Incarnation, Lsn, OriginTag, SeedNumber, TreeTag};
use crate::ownership::FIRST_EPOCH;
use crate::reports::deliveries::{AT_LEAST_ONCE, EventNeeds};
use crate::sink::blocks::BlockProgress;
use crate::small_map::SmallMap;

/// The ownership under which a run delivers, in [`SinkContext::tenure`](crate::sink::SinkContext::tenure).
///
/// Most sinks ignore it, and may then repeat changes after a takeover. To deliver exactly once across a takeover, see
/// [`StatefulSink::claim`](crate::sink::StatefulSink::claim).
pub struct SinkTenure {
    owned: Arc<OwnedSink>,
    ownership: Ownership,
    inherited: Option<Inherited>,
    pub(super) copies: PassedCopies,
    ledger: Mutex<ProgressLedger>,
    /// The incarnation of each origin's log.
    incarnations: Mutex<SmallMap<OriginTag, Incarnation>>,
    /// Set by a sink of blocks until it has delivered the events at which it failed. Every run first commits an empty
    /// block, which must not pass for a recovery.
    #[doc(hidden)]
    pub is_retrying_events: AtomicBool,
    event_needs: Mutex<EventNeeds>,
}

impl std::fmt::Debug for SinkTenure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SinkTenure").field("ownership", &self.ownership).finish_non_exhaustive()
    }
}

impl SinkTenure {
    /// Creates the tenure of a sink that has made `progress` at the position `from`.
    pub(super) fn new(
        owned: Arc<OwnedSink>,
        ownership: Ownership,
        (from, progress): (Lsn, SinkProgress),
        inherited: Option<Inherited>,
        copies: PassedCopies,
    ) -> Arc<Self> {
        let ledger = Mutex::new(ProgressLedger::new(from, progress));
        Arc::new(Self {
            owned,
            ownership,
            inherited,
            copies,
            ledger,
            incarnations: Mutex::default(),
            is_retrying_events: false.into(),
            event_needs: Mutex::default(),
        })
    }

    /// Returns this site as the owner, and the facts from which to derive names at the destination.
    pub fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    /// Checks the owner that the destination stores. Call it in `resume`, before fencing anyone.
    ///
    /// # Errors
    /// Fails if that is another owner. Return the error; this site then becomes a standby.
    pub fn check(&self, stored: &SinkOwner) -> Result<(), SinkError> {
        if *stored == self.ownership.owner {
            return Ok(());
        }
        self.owned.meet_rival(&self.ownership, stored);
        let SinkOwner { epoch, site } = stored;
        let message = format!("the destination belongs to {site}, the sink's owner in epoch {epoch}");
        Err(SinkError::new(SinkErrorKind::Transient, message))
    }

    /// Passes on the progress that the destination stores. Call it in `resume`, if you return the stored position.
    pub fn resume_from(&self, stored: &SinkProgress) {
        if self.owned.items.is_some() {
            self.raise_watermarks(stored);
        } else {
            self.ledger.lock().resume_from(stored);
        }
    }

    pub(super) fn raise_watermarks(&self, to: &SinkProgress) {
        self.ledger.lock().raise(to);
    }

    /// Returns whether this site builds on the progress that the destination stores, which a former owner may have
    /// made. After `sinks reset` or `sinks accept` it does not.
    #[doc(hidden)]
    pub fn continues(&self, stored: &SinkProgress) -> bool {
        self.ledger.lock().continues(stored)
    }

    /// Returns the progress to commit in the transaction that ends at `position`.
    pub fn progress_to_commit(&self, position: Cursor) -> SinkProgress {
        let commit = self.ledger.lock().begin_commit(position.lsn);
        let mut progress = SinkProgress { commit, ..self.progress_at(position.lsn) };
        progress.is_incomplete |= self.owned.items.as_ref().is_some_and(ItemDelivery::is_scanning);
        progress
    }

    /// Returns whether the sink receives blocks of change events.
    #[doc(hidden)]
    pub fn takes_blocks(&self) -> bool {
        self.owned.block_source().is_some()
    }

    /// Sets what the following reports ask of the source of change events.
    #[doc(hidden)]
    pub fn set_event_needs(&self, needs: EventNeeds) {
        *self.event_needs.lock() = needs;
    }

    /// Tells the source of change events what the destination has committed. Call it when a run starts, after fencing
    /// former owners, and after each commit.
    #[doc(hidden)]
    pub fn report_blocks(&self, progress: &BlockProgress) {
        self.report_delivery(&progress.to_string());
    }

    /// Like [`report_blocks`](Self::report_blocks) for a destination that cannot hold the progress, so this site stores it
    /// first.
    ///
    /// # Errors
    /// Fails, and reports nothing, if the progress cannot be stored.
    #[doc(hidden)]
    pub async fn store_blocks(&self, progress: &BlockProgress) -> Result<(), Error> {
        self.owned.state.lock().blocks = Some(format!("{}{progress}", self.blocks_label()));
        self.owned.save().await?;
        self.report_delivery(&format!("{progress} {AT_LEAST_ONCE}"));
        Ok(())
    }

    /// Repeats the stored progress with a new `heartbeat`, so that the source does not give up on a slow destination.
    #[doc(hidden)]
    pub fn report_heartbeat(&self, stored: &BlockProgress, heartbeat: u64) {
        self.report_delivery(&format!("{stored} {AT_LEAST_ONCE} {heartbeat}"));
    }

    /// Returns the progress that this site has stored, unless the sink has had another owner or source since.
    ///
    /// # Errors
    /// Fails if it is damaged.
    #[doc(hidden)]
    pub fn stored_blocks(&self) -> Result<Option<BlockProgress>, Error> {
        let stored = self.owned.state.lock().blocks.clone().unwrap_or_default();
        stored.strip_prefix(&self.blocks_label()).map(str::parse).transpose()
    }

    fn blocks_label(&self) -> String {
        let epoch = self.ownership.owner.epoch.max(FIRST_EPOCH.into());
        format!("{epoch} {} ", self.owned.block_source().unwrap_or_default())
    }

    fn report_delivery(&self, progress: &str) {
        let OwnedSink { name, tree, host, .. } = &*self.owned;
        let line = format!("{progress}{}", *self.event_needs.lock());
        if let Some(source) = self.owned.block_source()
            && !host.report_board().report_delivery(name, source, self.ownership.owner.epoch, &line)
        {
            tracing::warn!(sink = %name, %tree, "this site's report has no room for the position of change events");
        }
    }

    fn progress_at(&self, position: Lsn) -> SinkProgress {
        let OwnedSink { name, log, host, letters, cursors, .. } = &*self.owned;
        let interest = self.owned.selection_checksum();
        if self.owned.items.is_some() {
            // Such a sink never passes a write that a successor would have to deliver.
            return SinkProgress { interest, ..self.ledger.lock().passed_at(position) };
        }
        // Read the dead letters first. One that is replayed in between then shows up as a new seed.
        let (parked, rejected) = (host.parked_records(), letters.dots());
        let seeded = log.seeded();
        self.confirm_values();
        let mut progress = self.ledger.lock().at(position, seeded);
        progress.interest = interest;
        let (mark, end) = (cursors.expiry_marks().get(&consumer_of(name)).unwrap_or(0), log.end().lsn);
        progress.expiry_mark = self.ledger.lock().settle_expiry_mark(mark, end);
        for (origin, stretch) in parked {
            progress.unsettle(Span {
                origin,
                partition: stretch.partition,
                first: stretch.first,
                end: stretch.end(),
            });
        }
        rejected.into_iter().for_each(|dot| progress.unsettle(Span::of_dot(dot)));
        progress
    }

    /// Settles the provisional values whose writes have reached enough sites.
    fn confirm_values(&self) {
        let writes = self.ledger.lock().provisional_writes();
        if !writes.is_empty() {
            let replicated = self.owned.host.replicated_part(self.owned.min_replicas.max(2), &writes);
            self.ledger.lock().confirm(&replicated);
        }
    }

    /// Returns the progress at the durable position.
    pub(crate) fn durable_progress(&self) -> SinkProgress {
        let durable = self.ledger.lock().durable();
        self.progress_at(durable)
    }

    /// Stores the progress, and reports it to the standbys. The stored position must have reached it, so that the sink
    /// never repeats a change that a successor would skip.
    pub(crate) async fn store(&self, progress: SinkProgress) -> Result<(), Error> {
        self.owned.store_progress(progress).await
    }

    /// Ends this tenure, and makes this site take over in the next epoch, from the progress that the destination stores.
    pub(crate) fn take_over_again(&self) {
        let owner = &self.ownership.owner;
        let epoch = owner.rank().next_epoch().unwrap_or(u32::MAX).into();
        self.owned.meet_rival(&self.ownership, &SinkOwner { epoch, ..owner.clone() });
    }

    pub(super) fn owned(&self) -> &OwnedSink {
        &self.owned
    }

    /// Returns whether writes that the former owner has passed may follow the durable position.
    pub(crate) fn is_among_inherited(&self) -> bool {
        self.inherited.as_ref().is_some_and(|inherited| self.ledger.lock().durable() < inherited.until)
    }

    /// Completes when this site must stop delivering.
    pub(crate) async fn ended(&self) {
        self.owned.watch_ownership(&self.ownership).await;
    }

    /// Starts a run. `standing` must be read before `seed`, and `seed` before `owes_rows`.
    pub(crate) fn begin_run(&self, standing: LogProgress, seed: SeedNumber, owes_rows: bool) {
        self.ledger.lock().begin_run(standing, seed, owes_rows);
    }

    /// Computes the watermarks at `from`, where the run resumes, if they are unknown.
    pub(crate) async fn find_watermarks(&self, from: Cursor) -> Result<(), FeedError> {
        let unknown = self.ledger.lock().without_watermarks();
        let Some(progress) = unknown else { return Ok(()) };
        if let Some(progress) = rewind_to(self.owned.log.as_ref(), from, progress).await? {
            self.ledger.lock().replace(progress);
        }
        Ok(())
    }

    /// Announces snapshot rows, which may contain any write that the site has at `standing`.
    pub(crate) fn begin_rows(&self, standing: LogProgress, seed: SeedNumber) {
        self.ledger.lock().begin_rows(standing, seed);
    }

    /// Records that all snapshot rows are durable.
    pub(crate) fn end_rows(&self) {
        let end = self.owned.log.end().lsn;
        self.ledger.lock().end_rows(end);
    }

    /// Notes the writes of a batch that is about to be passed to the sink.
    pub(crate) fn pass(&self, batch: &Batch) {
        let (mut ledger, mut incarnations) = (self.ledger.lock(), self.incarnations.lock());
        for group in batch.groups() {
            for (span, hlc) in Span::of_group(group) {
                let incarnation =
                    *incarnations.entry(span.origin).or_insert_with(|| self.incarnation_of(span.origin));
                ledger.push(Step { end: group.next_lsn(), span, incarnation, hlc });
            }
        }
    }

    fn incarnation_of(&self, origin: OriginTag) -> Incarnation {
        let other = self.owned.log.origins().into_iter().find(|(name, _)| name.tag() == origin);
        other.map_or_else(|| self.owned.log.identity().incarnation, |(_, incarnation)| incarnation)
    }

    /// Records that everything before `position` is durable.
    pub(crate) fn advance(&self, position: Cursor) {
        self.ledger.lock().advance(position.lsn);
    }

    /// Returns the changes as this owner must deliver them.
    pub(crate) fn view(self: &Arc<Self>) -> Arc<dyn ChangeView> {
        match &self.owned.items {
            Some(items) => Arc::new(ItemView { tenure: self.clone(), source: items.source.clone() }),
            None => Arc::new(TenureView(self.clone())),
        }
    }
}

/// The changes of the tree, without those that a former owner has delivered or made obsolete.
struct TenureView(Arc<SinkTenure>);

impl TenureView {
    /// Notes the changes to merged values. Each has the current value, which may include writes that follow the
    /// batch's `end` in the log, and that no other site has yet.
    fn note_provisional(&self, changes: &[Change], end: Lsn) {
        let SinkTenure { owned, inherited, ledger, .. } = &*self.0;
        if changes.iter().all(|change| change.merged.is_none()) {
            return;
        }
        // The watermarks reveal a lost write that was passed, so only later writes need the list. With `min_replicas`,
        // the passed writes are replicated, and the values that include no others are settled at once.
        let passed = (owned.min_replicas < 2).then(|| ledger.lock().newest_at(end));
        let mut keys = BTreeSet::new();
        for change in changes.iter().rev().filter(|change| change.merged.is_some()) {
            let Some(dot) = change.dot else { continue };
            let is_skipped = inherited.as_ref().is_some_and(|inherited| inherited.is_settled(dot));
            if !is_skipped && keys.insert(&change.key[..]) {
                let writes = owned.host.writes_in_value(change);
                if passed.as_ref().is_some_and(|passed| passed.covers(&writes)) {
                    continue;
                }
                let value = ProvisionalValue { span: Span::of_dot(dot), writes, until: owned.log.end().lsn };
                ledger.lock().add_provisional(&change.key, value);
            }
        }
        if !keys.is_empty() {
            self.0.confirm_values();
        }
    }

    /// Notes the keys that one page of a range delete leaves out because they were written again. Those writes follow in
    /// the log, but if this site is lost before it delivers them, the successor has to delete the keys.
    fn note_left_out(&self, range: &Change, after: Option<&[u8]>, last: Option<&[u8]>, page: &[Bytes]) {
        let SinkTenure { owned, inherited, ledger, .. } = &*self.0;
        let Some(dot) = range.dot else { return };
        // A key of the page may have been written since the page was read.
        let limit = MAX_LEFT_OUT + page.len() + 1;
        let rewritten = owned.host.rewritten(range, after, last, limit);
        let is_complete = rewritten.len() < limit;
        let is_owed = |key: &&Bytes| {
            page.binary_search(key).is_err()
                && inherited.as_ref().is_none_or(|inherited| inherited.owes(range, key))
        };
        let keys: LeftOut = rewritten.iter().filter(is_owed).map(|key| key_checksum(key)).collect();
        if !is_complete || !keys.is_empty() {
            let until = owned.log.end().lsn;
            ledger.lock().postpone(Span::of_dot(dot), until, is_complete.then_some(keys));
        }
    }

    /// Records the delivery of a batch, and drops the changes that a former owner has delivered.
    fn deliverable(&self, batch: &Batch, mut changes: Vec<Change>) -> Vec<Change> {
        self.note_provisional(&changes, batch.end().lsn);
        if let Some(inherited) = &self.0.inherited {
            inherited.filter(self.0.owned.host.as_ref(), batch, &mut changes);
        }
        self.0.copies.remove_repeats(batch, &mut changes);
        if !changes.is_empty() {
            *self.0.owned.delivered_ms.lock() = Some(self.0.owned.log.expiry_clock());
        }
        changes
    }
}

impl ChangeView for TenureView {
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        Ok(self.deliverable(batch, self.0.owned.log.try_decode(batch, from)?))
    }

    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        let OwnedSink { log, host, .. } = &*self.0.owned;
        let (mut found, mut after) = (Vec::new(), after.map(Bytes::copy_from_slice));
        loop {
            let mut page = log.removed(change, after.as_deref(), limit);
            let last = page.last().filter(|_| page.len() == limit).cloned();
            if let Some(inherited) = &self.0.inherited {
                page = inherited.correct_removed(
                    host.as_ref(),
                    change,
                    (after.as_deref(), last.as_deref()),
                    page,
                    limit,
                );
            }
            self.note_left_out(change, after.as_deref(), last.as_deref(), &page);
            found.extend(page);
            if last.is_none() || found.len() >= limit {
                found.truncate(limit);
                return found;
            }
            after = last;
        }
    }

    fn is_forgotten(&self, change: &Change) -> bool {
        self.0.owned.log.is_forgotten(change)
    }

    fn seeded(&self) -> SeedNumber {
        self.0.owned.log.seeded()
    }

    fn try_rows(&self, below: Lsn, after: Option<&[u8]>) -> Result<StateRows, Error> {
        self.0.owned.log.try_rows(below, after)
    }

    fn try_rows_of(&self, keys: &KeyRange, below: Lsn) -> Result<StateRows, Error> {
        self.0.owned.log.try_rows_of(keys, below)
    }

    fn knows(&self, key: &[u8]) -> bool {
        self.0.owned.log.knows(key)
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        self.0.owned.log.sources()
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        self.0.owned.log.origin_name(origin)
    }

    fn tree_name(&self, tree: TreeTag) -> String {
        self.0.owned.log.tree_name(tree)
    }
}
