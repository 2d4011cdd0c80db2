//! [`Findings`]: what is wrong in a destination, although delivery continues.
//!
//! A *late write* is older than a resolved mark that the sink has already delivered. A *shared key* is the joined key of
//! an element that is also the key of another value, so that both get the same row. These two are noticed as batches
//! pass to the sink. A *gap* is a lasting defect that the sink has found itself.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::contract::Sink;
use super::pump::PumpLog;
use crate::causal::VersionVector;
use crate::contract::ResolvedMark;
use crate::contract::stream_keys::is_stream_key;
use crate::feed::{Batch, StateRow};
use crate::id::{ClusterId, Hlc, Lsn, OriginTag, SinkInstance, SinkName, TreeName, Version};

/// How long a late write is reported. Nothing in the site needs a repair, so the report ends by itself.
const LATE_WRITE_REPORTED_FOR: Duration = Duration::from_hours(1);

/// Returns the metadata key of what a sink's marks have promised, which must be deleted when the sink is removed.
#[doc(hidden)]
pub fn stored_promise_key(tree: &TreeName, sink: &SinkName) -> String {
    format!("sink-gaps/{tree}/{sink}/marks")
}

/// What the marks of a sink have promised so far.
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
        let numbers = [instance.get(), self.at.get(), self.closed.get()].into_iter().chain(origins);
        numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(" ")
    }

    /// Returns `None` if the promise is unreadable or belongs to another instance of the sink.
    fn decode(stored: &[u8], instance: SinkInstance) -> Option<Self> {
        let words = std::str::from_utf8(stored).ok()?.split(' ');
        let numbers: Vec<u64> = words.map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let (&[stored_instance, at, closed], origins) = numbers.split_first_chunk::<3>()?;
        let origins = origins.as_chunks::<2>().0.iter();
        let by_origin = origins.map(|&[origin, hlc]| (OriginTag::new(origin), Hlc::new(hlc))).collect();
        let promise = Self { by_origin, closed: Hlc::new(closed), at: Lsn::new(at) };
        (stored_instance == instance.get()).then_some(promise)
    }
}

#[derive(Debug, Default)]
struct Found {
    /// The instance of the sink that `promise` belongs to.
    instance: SinkInstance,
    promise: Option<Promise>,
    has_new_promise: bool,
    /// The origin of the last late write, and when it was delivered.
    late: Option<(String, Instant)>,
    separates_elements: bool,
    shared_key: Option<Bytes>,
    gap: Option<(String, String)>,
}

/// The findings of one sink, across its runs. Clones share them.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Findings(Arc<Mutex<Found>>);

impl Findings {
    /// Continues with the stored promise, unless this process has a later one. Earlier instances have promised nothing.
    pub(super) fn begin(&self, instance: SinkInstance, stored: Option<&[u8]>) {
        let mut found = self.0.lock();
        if found.instance != instance || found.promise.is_none() {
            (found.instance, found.promise) =
                (instance, stored.and_then(|bytes| Promise::decode(bytes, instance)));
        }
    }

    /// Returns the value to store under [`stored_promise_key`], if there has been a mark since the last call.
    pub fn take_new_promise(&self) -> Option<String> {
        let mut found = self.0.lock();
        let is_new = std::mem::take(&mut found.has_new_promise);
        found.promise.as_ref().filter(|_| is_new).map(|promise| promise.encode(found.instance))
    }

    /// Notes that the sink delivers `mark` after the records before `at`.
    pub fn note_mark(&self, mark: &ResolvedMark, at: Lsn) {
        let mut found = self.0.lock();
        found.has_new_promise = true;
        let promise = found.promise.get_or_insert_with(|| Promise {
            by_origin: VersionVector::default(),
            closed: Hlc::ZERO,
            at,
        });
        for (name, hlc) in mark.resolved.iter().chain(&mark.retired) {
            if let Ok(site) = ClusterId::new(name.as_str()) {
                promise.by_origin.raise(site.tag(), *hlc);
            }
        }
        promise.closed = promise.closed.max(mark.resolved.values().copied().min().unwrap_or(Hlc::ZERO));
        promise.at = promise.at.max(at);
    }

    /// Says whether the sink delivers the key and the element of a change in separate fields.
    pub fn set_separates_elements(&self, separates: bool) {
        self.0.lock().separates_elements = separates;
    }

    /// Returns the origin of the last late write, if that was recent.
    pub fn late_origin(&self) -> Option<String> {
        let late = self.0.lock().late.clone();
        late.filter(|(_, at)| at.elapsed() < LATE_WRITE_REPORTED_FOR).map(|(origin, _)| origin)
    }

    /// Returns the first shared key that the sink has delivered.
    pub fn shared_key(&self) -> Option<Bytes> {
        self.0.lock().shared_key.clone()
    }

    /// Reports a gap. `cause` continues a sentence whose subject is the sink, and `remedy` says how to repair it.
    ///
    /// The report is not stored. A sink keeps the gap in its state, which `sinks accept` discards, and renews or withdraws
    /// the report in every run.
    pub fn set_gap(&self, cause: String, remedy: String) {
        self.0.lock().gap = Some((cause, remedy));
    }

    /// Withdraws the report of a gap.
    pub fn clear_gap(&self) {
        self.0.lock().gap = None;
    }

    /// Returns the cause and the remedy of the gap.
    pub fn gap(&self) -> Option<(String, String)> {
        self.0.lock().gap.clone()
    }

    /// Forgets the late writes and shared keys that were found so far.
    pub fn dismiss(&self) {
        let mut found = self.0.lock();
        (found.late, found.shared_key) = (None, None);
    }

    /// Examines a batch that `sink` is about to get.
    pub(super) fn examine(&self, batch: &Batch, log: &dyn PumpLog, sink: &dyn Sink, name: &str) {
        let (promise, seeks_shared_key) = {
            let found = self.0.lock();
            // A snapshot has one row for each joined key, whatever the format is.
            let can_share = !found.separates_elements || !batch.rows().is_empty();
            (found.promise.clone(), can_share && found.shared_key.is_none())
        };
        if seeks_shared_key && let Some(key) = log.shared_keys(batch).into_iter().find(|key| sink.wants(key))
        {
            self.0.lock().shared_key = Some(key);
        }
        // Decode the batch only if it has new records, and one of its blocks is old enough.
        let Some(promise) = promise.filter(|promise| batch.end().lsn > promise.at) else { return };
        let mut blocks = batch.groups().iter().flat_map(|group| group.blocks()).map(|framed| &framed.block);
        if !blocks.any(|block| promise.covers(Version { hlc: block.first_hlc(), origin: block.origin() })) {
            return;
        }
        let late = log.decode(batch, batch.start().lsn).into_iter().find(|change| {
            let is_new = change.dot.is_some() && change.lsn >= promise.at;
            is_new && promise.covers(change.version) && (change.end_key.is_some() || sink.wants(&change.key))
        });
        if let Some(change) = late {
            self.note_late(change.version, log, name);
        }
    }

    /// Examines the rows of repaired or replayed keys. Other rows mostly repeat what the destination has.
    pub(super) fn examine_patches(&self, rows: &[StateRow], log: &dyn PumpLog, sink: &dyn Sink, name: &str) {
        let Some(promise) = self.0.lock().promise.clone() else { return };
        let late = rows
            .iter()
            .find(|row| promise.covers(row.version) && !is_stream_key(&row.key) && sink.wants(&row.key));
        if let Some(row) = late {
            self.note_late(row.version, log, name);
        }
    }

    fn note_late(&self, version: Version, log: &dyn PumpLog, name: &str) {
        let origin = log.origin_name(version.origin);
        if self.late_origin().as_ref() != Some(&origin) {
            tracing::warn!(
                consumer = name,
                %origin,
                hlc = %version.hlc,
                "delivering a write that is older than a resolved mark"
            );
        }
        self.0.lock().late = Some((origin, Instant::now()));
    }
}
