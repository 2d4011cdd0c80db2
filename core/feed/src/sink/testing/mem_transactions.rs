//! [`TransactionalDestination`]: an in-memory destination that commits changes and the sink's position in one
//! transaction, for testing the code that drives exactly-once sinks.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;

use super::conformance::DeliveredChange;
use super::mem_sink::keys_there;
use crate::causal::OriginMarks;
use crate::contract::{Change, ChangeView, Located};
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, SnapshotPosition};
use crate::id::Version;
use crate::record::Kind;
use crate::sink::contract::{Sink, SinkContext};
use crate::sink::owner::ownership::OwnerRecord;
use crate::sink::position_check::{KeptPosition, PositionCheck, StoredPosition};
use crate::sink::stateful::{LossCheck, StatefulSink};

/// How long a transaction lasts.
const INTERVAL: Duration = Duration::from_millis(5);

/// How often a sink looks at its destination while nothing is outstanding.
const LOOK: Duration = Duration::from_secs(1);

/// The position, and which rows of the state are there.
type Kept = (KeptPosition, Option<SnapshotPosition>);

/// Everything that a destination holds.
#[derive(Clone, Default)]
pub(super) struct Data {
    /// Tells it from others of the same name.
    number: u64,
    pub(super) changes: Vec<Change>,
    pub(super) kept: Option<Kept>,
    /// The stored position before the last transaction.
    pub(super) kept_before: Option<Kept>,
    /// The owner and its progress, if the sink has one.
    record: OwnerRecord,
}

#[derive(Default)]
struct State {
    data: Data,
    /// The last process that began; those before it may write nothing.
    writer: u64,
    /// Whether a range delete is stored as one delete for each key that it removed.
    expands_ranges: bool,
    /// Whether standbys fail to read the record.
    hides_record: bool,
    loss_check: LossCheck,
}

/// The committed data of a [`TransactionalSink`]. Cheap to clone; outlives its sinks.
#[derive(Clone, Default)]
pub struct TransactionalDestination(Arc<Mutex<State>>);

/// A point-in-time copy of a [`TransactionalDestination`].
pub struct DestinationCopy(Data);

impl TransactionalDestination {
    /// Creates an empty destination.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty destination that, like a Kafka topic, stores one delete for each key that a range delete removed.
    pub fn without_ranges() -> Self {
        let destination = Self::new();
        destination.0.lock().expands_ranges = true;
        destination
    }

    /// Returns how many times a process has fenced off the others.
    pub fn fencings(&self) -> u64 {
        self.0.lock().writer
    }

    /// Makes a standby's reads of the record fail, or work again.
    pub fn hide_record(&self, is_hidden: bool) {
        self.0.lock().hides_record = is_hidden;
    }

    /// Makes the sinks look for writes that their site has lost, as the built-in ones do.
    pub fn check_for_losses(&self) {
        self.0.lock().loss_check = LossCheck::Versions;
    }

    /// Creates a sink for this destination, as a newly started process would.
    pub fn sink(&self) -> TransactionalSink {
        TransactionalSink { destination: self.clone(), run: None }
    }

    /// Replaces the destination with an empty one of the same name.
    pub fn replace(&self) {
        let data = &mut self.0.lock().data;
        *data = Data { number: data.number + 1, ..Data::default() };
    }

    /// Returns a copy of the destination's current contents.
    pub fn copy(&self) -> DestinationCopy {
        DestinationCopy(self.0.lock().data.clone())
    }

    /// Restores the destination from a copy.
    pub fn restore(&self, copy: &DestinationCopy) {
        self.0.lock().data = copy.0.clone();
    }

    /// Returns all committed changes in delivery order.
    pub fn changes(&self) -> Vec<Change> {
        self.0.lock().data.changes.clone()
    }

    /// Returns all committed changes in the form that the conformance suites expect.
    pub fn held(&self) -> Vec<DeliveredChange> {
        let held = |change: &Change| {
            let value = (change.kind == Kind::Set).then(|| change.value.clone());
            DeliveredChange { key: change.key.clone(), value }
        };
        self.0.lock().data.changes.iter().map(held).collect()
    }

    pub(super) fn data(&self) -> Data {
        self.0.lock().data.clone()
    }
}

pub(super) struct TransactionalRun {
    pub(super) ctx: SinkContext,
    writer: u64,
    /// The destination's number when the run started.
    number: u64,
    /// Changes of the open transaction.
    open: Vec<Change>,
    reached: Cursor,
    pub(super) within_group: bool,
    snapshot: Option<SnapshotPosition>,
    /// Whether the open transaction must be committed even if it has no changes.
    is_new: bool,
    durable: Cursor,
    committed: Option<Cursor>,
}

impl TransactionalRun {
    /// Makes sure that the destination is the one of before, and has lost nothing.
    fn recognise(&self, data: &Data) -> Result<(), SinkError> {
        if data.number != self.number {
            return Err(SinkError::destination_changed("it was replaced"));
        }
        let kept = data.kept.as_ref().map(|(kept, _)| kept.position.lsn);
        if self.committed.is_some_and(|committed| kept.is_none_or(|kept| kept < committed.lsn)) {
            return Err(SinkError::destination_changed("it has lost data"));
        }
        Ok(())
    }
}

/// A sink that delivers each change to a [`TransactionalDestination`] exactly once.
pub struct TransactionalSink {
    pub(super) destination: TransactionalDestination,
    pub(super) run: Option<TransactionalRun>,
}

/// Decodes the sink's state into the destination's number and position.
fn read_state(state: &[u8]) -> Option<(u64, Cursor)> {
    let (number, committed) = std::str::from_utf8(state).ok()?.split_once(' ')?;
    Some((number.parse().ok()?, committed.parse().ok()?))
}

/// Returns a delete for each key that a range delete removed. The small pages exercise the paging.
fn deletes_of(view: &dyn ChangeView, range: &Change) -> Vec<Change> {
    let mut keys: Vec<Bytes> = Vec::new();
    loop {
        let page = view.removed(range, keys.last().map(|key| &key[..]), 2);
        let is_last = page.len() < 2;
        keys.extend(page);
        if is_last {
            let delete = |key| Change { kind: Kind::Delete, key, end_key: None, ..range.clone() };
            return keys.into_iter().map(delete).collect();
        }
    }
}

impl TransactionalSink {
    fn run(&mut self) -> &mut TransactionalRun {
        self.run.as_mut().expect("a run begins with resume")
    }

    /// Starts a run, assuming that the destination contains `data`.
    pub(super) fn begin(&mut self, ctx: &SinkContext, data: &Data) -> Result<Option<Cursor>, SinkError> {
        if let (Some(tenure), Some(owner)) = (&ctx.tenure, &data.record.owner) {
            tenure.check(owner)?;
        }
        let known = ctx.state.as_deref().and_then(read_state);
        if known.is_some_and(|(number, _)| number != data.number) {
            return Err(SinkError::destination_changed("it was replaced"));
        }
        let (committed, kept) = (known.map(|(_, committed)| committed), data.kept.clone());
        let position = kept.as_ref().map(|(position, _)| *position);
        let from = match PositionCheck::new(StoredPosition::of(ctx, committed), position) {
            PositionCheck::Continue(from) => from,
            PositionCheck::Fenced(_) => {
                return Err(SinkError::new(SinkErrorKind::Transient, "the lease is lost"));
            }
            PositionCheck::LogWentBack => return Err(SinkError::log_went_back()),
            other => return Err(SinkError::destination_changed(format!("{other:?}"))),
        };
        let own = kept.filter(|(position, _)| position.instance == ctx.instance);
        let committed = own.as_ref().map(|(kept, _)| kept.position).or(committed);
        if let (Some(tenure), Some(progress), Some(_)) = (&ctx.tenure, &data.record.progress, &own) {
            tenure.resume_from(progress);
        }
        let writer = {
            let mut state = self.destination.0.lock();
            state.writer += 1;
            state.writer
        };
        let answer = own.is_some().then_some(from);
        self.run = Some(TransactionalRun {
            ctx: ctx.clone(),
            writer,
            number: data.number,
            open: Vec::new(),
            reached: from,
            within_group: false,
            snapshot: own.and_then(|(_, snapshot)| snapshot),
            is_new: false,
            durable: from,
            committed,
        });
        Ok(answer)
    }

    /// Commits the open transaction, unless it ends inside a group.
    pub(super) fn commit(&mut self) -> Result<Cursor, SinkError> {
        let destination = self.destination.clone();
        let run = self.run();
        if run.within_group {
            return Ok(run.durable);
        }
        let mut state = destination.0.lock();
        if state.writer != run.writer {
            return Err(SinkError::new(SinkErrorKind::Transient, "fenced by a newer process"));
        }
        run.recognise(&state.data)?;
        if !run.open.is_empty() || run.is_new {
            let SinkContext { instance, epoch, .. } = run.ctx;
            let position = KeptPosition { position: run.reached, instance, epoch };
            state.data.changes.append(&mut run.open);
            let before = state.data.kept.replace((position, run.snapshot.clone()));
            state.data.kept_before = before;
            state.data.record = OwnerRecord {
                owner: run.ctx.tenure.as_ref().map(|tenure| tenure.ownership().owner.clone()),
                progress: run.ctx.tenure.as_ref().map(|tenure| tenure.progress_to_commit(run.reached)),
            };
            (run.committed, run.is_new) = (Some(run.reached), false);
        }
        run.durable = run.reached;
        Ok(run.durable)
    }
}

#[async_trait]
impl Sink for TransactionalSink {
    fn kind(&self) -> &'static str {
        "transactions"
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let (data, identity) = (self.destination.data(), ctx.log.identity());
        let is_own = data.kept.as_ref().is_some_and(|(kept, _)| kept.instance == ctx.instance);
        let newest = data.changes.last().filter(|_| is_own && self.loss_check() != LossCheck::Unknown);
        if let Some((dot, version)) = newest.and_then(|change| Some((change.dot?, change.version)))
            && dot.origin == identity.origin()
        {
            let mut marks = OriginMarks::new(identity.incarnation, identity.partitions);
            marks.advance(dot.partition, dot.offset.next(), version.hlc);
            if let Located::WentBack { .. } = ctx.log.locate(dot.origin, Some(&marks)).await? {
                return Err(SinkError::log_went_back());
            }
        }
        self.begin(ctx, &data)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let destination = self.destination.clone();
        let run = self.run();
        run.recognise(&destination.0.lock().data)?;
        let (view, expands_ranges) = (run.ctx.changes.as_ref(), destination.0.lock().expands_ranges);
        for change in view.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)? {
            if expands_ranges && change.kind == Kind::DeleteRange {
                run.open.extend(deletes_of(view, &change));
            } else {
                run.open.push(change);
            }
        }
        run.within_group = batch.ends_within_group();
        if !run.within_group {
            run.reached = batch.end();
        }
        if let Some(snapshot) = batch.snapshot() {
            (run.snapshot, run.is_new) = (Some(snapshot.clone()), true);
        }
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        let destination = self.destination.clone();
        let run = self.run();
        if run.within_group || run.durable == run.reached {
            // The caller gives up waiting when it has more. Until then it looks out for another destination.
            loop {
                tokio::time::sleep(LOOK).await;
                run.recognise(&destination.0.lock().data)?;
            }
        }
        if !run.open.is_empty() {
            tokio::time::sleep(INTERVAL).await;
        }
        self.commit()
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.commit()
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.run = None;
        Ok(())
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        Some(self)
    }
}

#[async_trait]
impl StatefulSink for TransactionalSink {
    fn state(&self) -> Bytes {
        let Some(run) = &self.run else { return Bytes::new() };
        run.committed.map(|committed| format!("{} {committed}", run.number).into()).unwrap_or_default()
    }

    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        self.run.as_ref()?.snapshot.clone()
    }

    async fn keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        Ok(keys_there(self.destination.changes(), after.as_deref()))
    }

    fn loss_check(&self) -> LossCheck {
        self.destination.0.lock().loss_check
    }

    fn stores_owner(&self) -> bool {
        true
    }

    async fn claim(&mut self, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
        let owner = ctx.tenure.as_ref().map(|tenure| tenure.ownership().owner.clone());
        let mut state = self.destination.0.lock();
        let record = state.data.record.clone();
        if record.owner < owner {
            state.writer += 1;
            state.data.record.owner = owner;
        }
        Ok(record)
    }

    fn reads_owner(&self) -> bool {
        true
    }

    async fn read_owner(&mut self, _: &SinkContext) -> Result<OwnerRecord, SinkError> {
        let state = self.destination.0.lock();
        if state.hides_record {
            return Err(SinkError::new(SinkErrorKind::Destination, "the record is hidden"));
        }
        Ok(state.data.record.clone())
    }
}
