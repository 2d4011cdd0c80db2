//! [`Findings`]: what is wrong in a destination, although delivery continues.
//!
//! A *late write* is older than a resolved mark that the sink has already delivered. A *shared key* is the joined key of
//! an element that is also the key of another value, so that both get the same row. These two are noticed as batches
//! pass to the sink. A *risk* is a lasting defect that the sink has found itself, or cannot rule out. A *notice* says
//! that a loss could go unnoticed, and leaves health `ok`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::causes::{DAMAGED_FINDINGS, LATE_WRITE_REPORTED_FOR, LATE_WRITES, MISSED_DELETES, SHARED_ROW};
use super::closed_times::{ClosedTimes, join_numbers, split_numbers};
use super::contract::Sink;
use super::notes::{Shared, SinkNotes};
use super::pump::PumpLog;
use super::risk::{SinkRisks, kind_of, name_of, problem_of, text_of};
use super::shared_rows::SharedRows;
use crate::causal::VersionVector;
use crate::clock::WallClock;
use crate::contract::stream_keys::is_stream_key;
use crate::contract::{ChangeView, ELEMENT_SEPARATOR, ResolvedMark};
use crate::error::Error;
use crate::feed::{Batch, StateRow};
use crate::health::{Cause, Facts, HealthProblem, ProblemSubject};
use crate::id::{ClusterId, Hlc, Lsn, OriginTag, SinkInstance, SinkName, TreeName, Version};
use crate::meta::{MetaChange, MetaStore, keys};

/// How much of a shared key is shown.
const SHOWN_KEY_BYTES: usize = 200;
/// The note of a sink whose marks nobody has asked for.
const UNREQUESTED_MARKS: &str = "unrequested_marks";

/// Returns the metadata key of what a sink's marks have promised, which must be deleted when the sink is removed.
pub fn stored_promise_key(tree: &TreeName, sink: &SinkName) -> String {
    keys::SINK_MARKS.of_pair(tree, sink)
}

/// What the marks of a sink have promised so far, as of a position in this log.
#[derive(Clone, Debug)]
struct Promise {
    by_origin: VersionVector,
    /// The time that all sites of one mark had passed. A destination may have closed its windows up to here, so this also
    /// applies to sites that the mark did not list.
    closed: Hlc,
    /// The log position of the last mark. Earlier records are only repeated.
    at: Lsn,
}

impl Promise {
    fn covers(&self, version: Version) -> bool {
        version.hlc <= self.closed.max(self.by_origin.get(version.origin))
    }

    fn encode(&self, instance: SinkInstance) -> String {
        let origins = self.by_origin.iter().flat_map(|(origin, hlc)| [origin.get(), hlc.get()]);
        join_numbers([instance.get(), self.at.get(), self.closed.get()].into_iter().chain(origins))
    }

    /// Returns a promise with the instance of the sink that made it.
    fn decode(line: &str) -> Option<(SinkInstance, Self)> {
        let numbers = split_numbers(line)?;
        let (&[instance, at, closed], origins) = numbers.split_first_chunk::<3>()?;
        let origins = origins.as_chunks::<2>().0.iter();
        let by_origin = origins.map(|&[origin, hlc]| (OriginTag::new(origin), Hlc::new(hlc))).collect();
        let promise = Self { by_origin, closed: Hlc::new(closed), at: Lsn::new(at) };
        Some((SinkInstance::new(instance), promise))
    }
}

/// Returns the origin that a mark names. One whose name is unknown is listed by its tag.
fn origin_of(name: &str) -> Option<OriginTag> {
    match name.strip_prefix("origin ") {
        Some(tag) => u64::from_str_radix(tag, 16).ok().map(OriginTag::new),
        None => ClusterId::new(name).ok().map(|site| site.tag()),
    }
}

/// Returns the timestamp of each origin in a mark, and the time that all its sites have passed.
fn times_of(mark: &ResolvedMark) -> (VersionVector, Hlc) {
    let sites = mark.resolved.iter().chain(&mark.retired);
    let mut by_origin = VersionVector::default();
    for (origin, hlc) in sites.filter_map(|(name, hlc)| Some((origin_of(name)?, *hlc))) {
        by_origin.raise(origin, hlc);
    }
    (by_origin, mark.resolved.values().copied().min().unwrap_or(Hlc::ZERO))
}

/// Returns whether the value of [`stored_promise_key`] can be parsed. Any line may be empty or missing.
fn is_intact(stored: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(stored) else { return false };
    let line = |number: usize| text.lines().nth(number).filter(|line| !line.is_empty());
    line(0).is_none_or(|line| Promise::decode(line).is_some())
        && line(1).is_none_or(|line| ClosedTimes::decode(line).is_some())
        && line(3).is_none_or(SinkRisks::is_intact)
        && line(4).is_none_or(SinkNotes::is_intact)
}

#[derive(Default)]
struct Found {
    /// The tree and the name of the sink.
    subject: ProblemSubject,
    wall: Option<Arc<dyn WallClock>>,
    /// The instance of the sink that `promise` belongs to.
    instance: SinkInstance,
    promise: Option<Promise>,
    closed: ClosedTimes,
    /// The value of [`stored_promise_key`], once it has been read.
    stored: Option<String>,
    /// The store and the key of that value, once the sink has run.
    location: Option<(Weak<dyn MetaStore>, String)>,
    /// Held while that value is written, so that an older one never replaces a newer one.
    storing: Arc<tokio::sync::Mutex<()>>,
    /// The origin of the last late write, and when it was delivered.
    late: Option<(String, Instant)>,
    /// Changes with each late write.
    late_revision: u64,
    separates_elements: bool,
    shared_rows: SharedRows,
    /// The notices that are not stored, by the names of their causes.
    notices: BTreeMap<&'static str, HealthProblem>,
    risks: SinkRisks,
    notes: SinkNotes,
    /// How many changes of the notes and new risks are stored.
    stored_changes: u64,
    shared: Shared,
}

impl Found {
    fn now_ms(&self) -> u64 {
        self.wall.as_ref().map_or(0, |wall| wall.now_millis())
    }

    fn late_problem(&self) -> Option<HealthProblem> {
        let (origin, at) = self.late.as_ref()?;
        (at.elapsed() < LATE_WRITE_REPORTED_FOR && self.notes.get(UNREQUESTED_MARKS).is_none())
            .then(|| LATE_WRITES.finding(self.subject.clone(), self.late_revision, &[("origin", origin)]))
    }
}

impl std::fmt::Debug for Found {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Found").field("subject", &self.subject).finish_non_exhaustive()
    }
}

/// The findings of one sink, across its runs. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Findings(Arc<Mutex<Found>>);

impl Findings {
    pub(super) fn new(tree: &TreeName, sink: &str, wall: Option<Arc<dyn WallClock>>) -> Self {
        let subject = ProblemSubject::of_tree(tree).sink(sink);
        Self(Arc::new(Mutex::new(Found { subject, wall, ..Found::default() })))
    }

    /// Continues with the value of [`stored_promise_key`]. Only the first call has an effect.
    pub fn load(&self, stored: &[u8]) {
        let mut found = self.0.lock();
        if found.stored.is_some() {
            return;
        }
        let text = String::from_utf8_lossy(stored).into_owned();
        let mut lines = text.lines();
        if let Some((instance, promise)) = lines.next().and_then(Promise::decode) {
            (found.instance, found.promise) = (instance, Some(promise));
        }
        found.closed = lines.next().and_then(ClosedTimes::decode).unwrap_or_default();
        let late = lines.next().unwrap_or_default();
        let (origin, revision) = late.split_once('\t').unwrap_or((late, ""));
        found.late = (!origin.is_empty()).then(|| (origin.to_owned(), Instant::now()));
        found.late_revision = revision.parse().unwrap_or(0);
        found.risks.merge(lines.next().unwrap_or_default());
        found.notes.adopt(lines.next().unwrap_or_default());
        found.shared_rows = lines.next().and_then(SharedRows::decode).unwrap_or_default();
        if !is_intact(stored) {
            let (now_ms, text) = (found.now_ms(), text_of(&DAMAGED_FINDINGS, &found.subject, &[]));
            found.risks.raise(name_of(&DAMAGED_FINDINGS), now_ms, text);
        }
        found.stored_changes = found.notes.changes;
        found.stored = Some(text);
    }

    /// Returns whether [`load`](Self::load) has been called.
    pub fn is_loaded(&self) -> bool {
        self.0.lock().stored.is_some()
    }

    /// Starts a run. Another instance or a restored log can repeat records after the position of the last mark.
    pub(super) fn begin(&self, instance: SinkInstance, is_restored: bool) {
        let mut found = self.0.lock();
        if found.instance != instance || is_restored {
            (found.instance, found.promise) = (instance, None);
        }
        if is_restored {
            found.shared_rows = SharedRows::default();
        }
    }

    /// Returns the value to store under [`stored_promise_key`], if it has changed.
    fn unstored(&self) -> Option<String> {
        let (closed, late) = (self.closed_times(), self.late_origin());
        let found = self.0.lock();
        let promise = found.promise.as_ref().map(|promise| promise.encode(found.instance));
        let late = late.map(|origin| format!("{origin}\t{}", found.late_revision));
        let notes = Some(found.notes.encode(found.notes.handover()));
        let lines = [promise, closed, late, found.risks.encode(), notes, found.shared_rows.encode()]
            .map(Option::unwrap_or_default);
        let text = lines.join("\n").trim_end().to_owned();
        (*found.stored.as_ref()? != text).then_some(text)
    }

    /// Stores the marks, risks and notes under `key`, which is the sink's [`stored_promise_key`], if they have changed.
    ///
    /// # Errors
    /// Fails if the metadata store does. The next call tries again.
    pub async fn store(&self, meta: &dyn MetaStore, key: String) -> Result<(), Error> {
        self.store_with(meta, key, Vec::new()).await
    }

    /// Like [`store`](Self::store), in one transaction with `writes`.
    ///
    /// # Errors
    /// Fails if the metadata store does.
    pub async fn store_with(
        &self,
        meta: &dyn MetaStore,
        key: String,
        mut writes: Vec<MetaChange>,
    ) -> Result<(), Error> {
        let storing = self.0.lock().storing.clone();
        let _one = storing.lock().await;
        let changes = self.0.lock().notes.changes;
        let text = self.unstored();
        writes.extend(text.clone().map(|text| MetaChange::put(key, text)));
        if !writes.is_empty() {
            meta.commit(writes).await?;
        }
        let mut found = self.0.lock();
        (found.stored, found.stored_changes) = (text.or_else(|| found.stored.take()), changes);
        Ok(())
    }

    /// Sets where [`store_now`](Self::store_now) writes.
    pub(super) fn set_location(&self, meta: &Arc<dyn MetaStore>, key: String) {
        self.0.lock().location = Some((Arc::downgrade(meta), key));
    }

    /// Like [`note_mark`](Self::note_mark), but durable. A sink without a runner stores nothing.
    ///
    /// # Errors
    /// Fails if the metadata store does. The mark must then not be delivered.
    pub async fn store_mark(&self, mark: &ResolvedMark, at: Lsn) -> Result<(), Error> {
        self.note_mark(mark, at);
        self.store_now().await
    }

    /// Stores the findings before the next checkpoint, for a sink that is about to remove the evidence for one.
    ///
    /// # Errors
    /// Fails if the metadata store does.
    pub async fn store_now(&self) -> Result<(), Error> {
        let location = self.0.lock().location.clone();
        let Some((meta, key)) = location.and_then(|(meta, key)| Some((meta.upgrade()?, key))) else {
            return Ok(());
        };
        self.store(meta.as_ref(), key).await
    }

    /// Like [`store`](Self::store), but only if the notes have changed or there is a new risk.
    pub(super) async fn store_notes(&self, meta: &dyn MetaStore, key: String) -> Result<(), Error> {
        let is_stored = {
            let found = self.0.lock();
            found.stored_changes == found.notes.changes
        };
        if is_stored { Ok(()) } else { self.store(meta, key).await }
    }

    /// Returns the value of a note.
    pub fn note(&self, name: &str) -> Option<String> {
        self.0.lock().notes.get(name).map(str::to_owned)
    }

    /// Sets or removes a note. It is stored before any position that the sink returns later, and outlasts `sinks accept`
    /// and `sinks reset`. The name and the value must not contain white space or `=`.
    pub fn set_note(&self, name: &str, value: Option<&str>) {
        self.0.lock().notes.set(name, value);
    }

    pub(super) fn with_notes<T>(&self, action: impl FnOnce(&mut SinkNotes) -> T) -> T {
        action(&mut self.0.lock().notes)
    }

    /// Asks that the standbys get the sink's notes and its state, which must be text without tabs.
    pub fn share_state(&self) {
        self.0.lock().shared = Shared::NotesAndState;
    }

    /// Asks that the standbys get at least the sink's notes.
    pub fn share_notes(&self) {
        let shared = &mut self.0.lock().shared;
        *shared = Shared::Notes.max(*shared);
    }

    pub(super) fn shared(&self) -> Shared {
        self.0.lock().shared
    }

    /// Returns the times that marks have closed, as one line for the sink's standbys.
    pub fn closed_times(&self) -> Option<String> {
        let closed = &self.0.lock().closed;
        (closed.until > Hlc::ZERO).then(|| closed.encode())
    }

    /// Adopts the [`closed_times`](Self::closed_times) of the sink's owner.
    pub fn inherit(&self, line: &str) {
        let mut found = self.0.lock();
        if let Some(closed) = ClosedTimes::decode(line).filter(|closed| closed.until >= found.closed.until) {
            found.closed = closed;
        }
    }

    /// Forgets all marks, as the destination does after a reset.
    pub fn forget_marks(&self) {
        let mut found = self.0.lock();
        (found.promise, found.closed) = (None, ClosedTimes::default());
    }

    /// Notes that the sink delivers `mark` after the records before `at`.
    pub fn note_mark(&self, mark: &ResolvedMark, at: Lsn) {
        let found = &mut *self.0.lock();
        let promise = found.promise.get_or_insert_with(|| Promise {
            by_origin: VersionVector::default(),
            closed: Hlc::ZERO,
            at,
        });
        let (by_origin, closed) = times_of(mark);
        promise.by_origin.join(&by_origin);
        promise.closed = promise.closed.max(closed);
        promise.at = promise.at.max(at);
        found.closed.note_mark(&promise.by_origin, promise.closed);
    }

    /// Notes a mark that the sink has read back from its destination. It may be newer than the stored ones.
    pub fn recall_mark(&self, mark: &ResolvedMark) {
        let (by_origin, closed) = times_of(mark);
        self.0.lock().closed.note_mark(&by_origin, closed);
    }

    /// Says whether the user has asked for marks. If not, the sink tells only its destination of late writes.
    pub fn set_marks_requested(&self, is_requested: bool) {
        self.set_note(UNREQUESTED_MARKS, (!is_requested).then_some("yes"));
    }

    /// Says whether the sink delivers the key and the element of a change in separate fields.
    pub fn set_separates_elements(&self, separates: bool) {
        self.0.lock().separates_elements = separates;
    }

    /// Begins or ends the notice of a condition that the sink checks again after a restart.
    pub fn set_notice(&self, cause: &Cause, applies: bool, facts: Facts<'_>) {
        let found = &mut *self.0.lock();
        if applies {
            found.notices.insert(name_of(cause), cause.problem(found.subject.clone(), facts));
        } else {
            found.notices.remove(name_of(cause));
        }
    }

    /// Returns the notices that end with their conditions.
    pub fn standing_notices(&self) -> Vec<HealthProblem> {
        self.0.lock().notices.values().cloned().collect()
    }

    /// Returns the origin of the last late write, if that was recent.
    pub fn late_origin(&self) -> Option<String> {
        let late = self.0.lock().late.clone();
        late.filter(|(_, at)| at.elapsed() < LATE_WRITE_REPORTED_FOR).map(|(origin, _)| origin)
    }

    /// Returns a problem for each risk and for a recent late write. `catalogue` has the causes of all types of sink.
    pub fn problems(&self, catalogue: &[&Cause]) -> Vec<HealthProblem> {
        let found = &mut *self.0.lock();
        let risks = found.risks.0.list();
        risks
            .iter()
            .map(|risk| problem_of(risk, &found.subject, catalogue))
            .chain(found.late_problem())
            .collect()
    }

    /// Ends the one of the [`problems`](Self::problems) that has this ID. Returns whether there is one.
    pub fn accept(&self, id: &str, catalogue: &[&Cause]) -> bool {
        let found = &mut *self.0.lock();
        if found.late_problem().is_some_and(|late| late.id == id) {
            found.late = None;
            return true;
        }
        let risks = found.risks.0.list();
        let seen = risks.iter().find(|risk| problem_of(risk, &found.subject, catalogue).id == id);
        seen.inspect(|seen| found.risks.accept(seen)).is_some()
    }

    /// Reports a new occurrence of a risk. It is stored before any position that the sink returns later, and lasts until
    /// it is accepted or the sink is reset.
    ///
    /// The message of the cause must start with `sink {sink} ({tree})`, and its remedy must have no other placeholders.
    pub fn raise(&self, cause: &Cause, facts: Facts<'_>) {
        self.raise_for(cause, "", facts);
    }

    /// Like [`raise`](Self::raise), with a separate report for each `part`, which must have no tabs or line breaks.
    pub fn raise_for(&self, cause: &Cause, part: &str, facts: Facts<'_>) {
        let found = &mut *self.0.lock();
        let (now_ms, text) = (found.now_ms(), text_of(cause, &found.subject, facts));
        found.notes.changes += u64::from(found.risks.raise(&kind_of(cause, part), now_ms, text));
    }

    /// Like [`raise`](Self::raise), for evidence that may be known already, such as a flag in the sink's state. It does not
    /// reopen a report that an operator has accepted.
    pub fn recall(&self, cause: &Cause, facts: Facts<'_>) {
        self.recall_for(cause, "", facts);
    }

    pub(super) fn recall_for(&self, cause: &Cause, part: &str, facts: Facts<'_>) {
        let subject = self.0.lock().subject.clone();
        self.note_risk(&kind_of(cause, part), || text_of(cause, &subject, facts));
    }

    /// Raises a risk, or only recalls it if its evidence is at the same `position` as the last time.
    pub fn raise_at(&self, cause: &Cause, position: u64) {
        let position = Some(position.to_string());
        if self.note(cause.id) == position {
            self.recall(cause, &[]);
        } else {
            self.raise(cause, &[]);
            self.set_note(cause.id, position.as_deref());
        }
    }

    /// Like [`recall`](Self::recall), for a risk without a declared cause.
    ///
    /// `describe` returns the message, which continues a sentence whose subject is the sink, and the remedy.
    /// They must not contain tabs or line breaks.
    pub fn note_risk(&self, kind: &str, describe: impl FnOnce() -> (String, String)) {
        let found = &mut *self.0.lock();
        found.notes.changes += u64::from(found.risks.recall(kind, describe));
    }

    /// Withdraws the report of a risk, if there is one with this cause.
    pub fn resolve(&self, cause: &Cause) {
        self.end_risk(&kind_of(cause, ""));
    }

    /// Withdraws the report of a risk, if there is one of this kind.
    pub fn end_risk(&self, kind: &str) {
        self.0.lock().risks.resolve(|known| known == kind);
    }

    /// Returns the risks, including those that have ended, as one line for the sink's other sites.
    pub fn risk_line(&self) -> Option<String> {
        self.0.lock().risks.share()
    }

    /// Adopts the newer records in the [`risk_line`](Self::risk_line) of another site.
    pub fn merge_risks(&self, line: &str) {
        self.0.lock().risks.merge(line);
    }

    /// Forgets the late writes, shared keys and risks that were found so far, and the state of a former owner.
    /// Missed deletes stay, because starting over does not repair them.
    pub fn dismiss(&self) {
        let mut found = self.0.lock();
        found.late = None;
        found.risks.resolve(|kind| kind != name_of(&MISSED_DELETES));
        found.shared_rows = SharedRows::default();
        found.notes.set_handover("");
    }

    /// Examines a batch that `sink` is about to get.
    pub(super) fn examine(
        &self,
        batch: &Batch,
        (log, view): (&dyn PumpLog, &dyn ChangeView),
        sink: &dyn Sink,
        name: &str,
    ) -> Result<(), Error> {
        let (promise, closed, seeks_shared_key) = {
            let found = self.0.lock();
            // A snapshot has one row for each joined key, whatever the format is.
            let can_share =
                (!found.separates_elements || !batch.rows().is_empty()) && !view.has_stream_items();
            (found.promise.clone(), found.closed.clone(), can_share)
        };
        if seeks_shared_key {
            self.examine_shared_rows(batch, log, sink);
        }
        if promise.is_none() && closed.until == Hlc::ZERO {
            return Ok(());
        }
        for row in batch.rows() {
            if closed.is_late(row.version) && !is_stream_key(&row.key) && sink.wants(&row.key) {
                self.note_late(row.version, log, name);
            }
        }
        // Decode the batch only if one of its blocks is old enough.
        let promise = promise.filter(|promise| batch.end().lsn > promise.at);
        let is_late = |version: Version, lsn: Lsn| {
            closed.is_late(version)
                || promise.as_ref().is_some_and(|promise| lsn >= promise.at && promise.covers(version))
        };
        let mut blocks = batch.groups().iter().flat_map(|group| group.blocks()).map(|framed| &framed.block);
        if !blocks
            .any(|block| is_late(Version { hlc: block.first_hlc(), origin: block.origin() }, batch.end().lsn))
        {
            return Ok(());
        }
        for change in view.try_decode(batch, batch.start().lsn)? {
            let is_wanted = change.dot.is_some() && (change.end_key.is_some() || sink.wants(&change.key));
            if is_wanted && is_late(change.version, change.lsn) {
                self.note_late(change.version, log, name);
            }
        }
        Ok(())
    }

    /// Reports a shared row, unless the batch only repeats what was reported before.
    fn examine_shared_rows(&self, batch: &Batch, log: &dyn PumpLog, sink: &dyn Sink) {
        let shared_keys = |batch: &Batch| log.shared_keys(batch).into_iter().filter(|key| sink.wants(key));
        let keys: Vec<_> = shared_keys(batch).collect();
        let Some(last) = keys.last() else { return };
        let row = batch.rows().iter().find(|row| row.key == *last);
        let has_new_row = row.is_some_and(|row| self.0.lock().shared_rows.note_row(last, row.version.hlc));
        let first_new = self.0.lock().shared_rows.note_records(batch.start().lsn, batch.end());
        let key = if has_new_row || row.is_none() && first_new == Some(batch.start().lsn) {
            keys.into_iter().next()
        } else {
            first_new.and_then(|first| shared_keys(&batch.slice(first, batch.end().lsn)).next())
        };
        if let Some(key) = key {
            // The rest names an element, which the sink may have to mask.
            let start = key.split_inclusive(|byte| *byte == ELEMENT_SEPARATOR).next().unwrap_or_default();
            self.raise(&SHARED_ROW, &[("start", &start[..start.len().min(SHOWN_KEY_BYTES)].escape_ascii())]);
        }
    }

    /// Examines the rows of repaired or replayed keys. Other rows mostly repeat what the destination has.
    pub(super) fn examine_patches(&self, rows: &[StateRow], log: &dyn PumpLog, sink: &dyn Sink, name: &str) {
        let (promise, closed) = {
            let found = self.0.lock();
            (found.promise.clone(), found.closed.until)
        };
        let is_late = |version: Version| {
            version.hlc <= closed || promise.as_ref().is_some_and(|promise| promise.covers(version))
        };
        let late =
            rows.iter().find(|row| is_late(row.version) && !is_stream_key(&row.key) && sink.wants(&row.key));
        if let Some(row) = late {
            self.note_late(row.version, log, name);
        }
    }

    /// Returns whether a write is late. `is_new` gets the position of the last mark, and says whether the write came
    /// after it.
    pub(super) fn is_late(&self, version: Version, is_new: impl FnOnce(Lsn) -> bool) -> bool {
        let found = self.0.lock();
        found.closed.is_late(version)
            || found.promise.as_ref().is_some_and(|promise| promise.covers(version) && is_new(promise.at))
    }

    /// Notes that a late write was delivered, so that later snapshots can repeat it.
    pub(super) fn note_delivered(&self, version: Version) {
        self.0.lock().closed.note_delivered(version);
    }

    fn note_late(&self, version: Version, log: &dyn PumpLog, name: &str) {
        let origin = log.origin_name(version.origin);
        if self.late_origin().is_none() {
            tracing::warn!(
                consumer = name,
                %origin,
                hlc = %version.hlc,
                "delivering a write that is older than a resolved mark"
            );
        }
        let mut found = self.0.lock();
        found.closed.note_delivered(version);
        found.late = Some((origin, Instant::now()));
        found.late_revision = found.late_revision.saturating_add(1).max(found.now_ms());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_findings_are_a_risk_until_they_are_dismissed() {
        let intact = ["", "1 2 3", "1 2 3\n4\nus\nkind\t\t\t2\na=b c=\tstate", "\n\n\n\n\tstate"];
        let damaged = ["1 x 3", "\nx", "\n\n\nkind\tcause", "\n\n\nkind\tcause\tremedy\tx", "\n\n\n\na=b c"];
        for stored in intact.into_iter().chain(damaged) {
            let findings = Findings::default();
            findings.load(stored.as_bytes());
            assert_eq!(findings.gap().is_some(), damaged.contains(&stored), "{stored:?}");
            findings.dismiss();
            let restarted = Findings::default();
            restarted.load(findings.unstored().as_deref().unwrap_or(stored).as_bytes());
            assert_eq!(restarted.gap(), None, "{stored:?}");
        }
    }
}
