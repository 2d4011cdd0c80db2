//! Decides whether a bundle below the last applied one can be removed, or has writes that exist nowhere else.
//!
//! Most late bundles are repeats, or were replaced by a resend. But suppose that a site writes bundle 5 to a stick, and
//! is restored from a backup that ends with bundle 4. It reuses the offsets of the lost writes, so bundle 5 can never be
//! applied when the stick turns up. Such a bundle is recognized by two facts: its sender does not remember it, and the
//! tree lacks its writes.
//!
//! Watermarks show the second fact only until new writes have passed the same offsets. So the receiver also records
//! the *gap* around each start of the peer, from the last write before it to the first write after it. A write from
//! within a gap is not part of the tree's history.
//!
//! A seed, a relay or filtered pages show no gap. A forgotten bundle that the receiver has *passed over* is then kept
//! too, because nothing shows that the tree has its writes. So is a bundle that is older than all these records.

use tidewire_core::causal::Watermarks;
use tidewire_core::id::{Hlc, OriginTag};
use tidewire_core::record::Block;
use tidewire_core::transport::wire::frame::Body;

use super::chores::StoredReceiver;
use super::task::ReceiverTask;
use crate::format::{BundleHeader, StoredId};
use crate::lineage::Lineage;
use crate::mailbox::{Channel, MessageId};
use crate::marks::{diverged, lacking, only};
use crate::problem::{Problem, ProblemKind};

/// The number of gaps, and of changes of series, that are remembered. Each run of the peer adds one of each.
const MAX_RUNS: usize = if cfg!(test) { 128 } else { 1_024 };
/// The number of series whose kept bundles are remembered. Others are judged again after a restart.
const MAX_KEPT_SERIES: usize = 64;

/// A period in which the peer's log has no write. Both bounds are the timestamps of writes.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct WriteGap {
    #[prost(fixed64, tag = "1")]
    after: u64,
    #[prost(fixed64, tag = "2")]
    before: u64,
}

/// The IDs between two bundles of different series that the receiver has taken one after the other.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct PassedOver {
    #[prost(message, required, tag = "1")]
    after: StoredId,
    #[prost(message, required, tag = "2")]
    before: StoredId,
    /// The last bundle of each series in which the sender remembered having written any of them.
    #[prost(message, repeated, tag = "3")]
    ends: Vec<StoredId>,
    /// The series from which on that list counts as complete.
    #[prost(fixed64, optional, tag = "4")]
    known_from: Option<u64>,
}

impl PassedOver {
    /// Returns whether the sender had no record of one of these bundles.
    fn was_forgotten(&self, id: MessageId) -> bool {
        self.known_from.is_some_and(|series| series <= id.series)
            && !self.ends.iter().any(|end| end.get().series == id.series && id <= end.get())
    }
}

/// The kept bundles of one series.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct KeptBundles {
    #[prost(fixed64, tag = "1")]
    series: u64,
    #[prost(uint64, tag = "2")]
    first: u64,
    #[prost(uint64, tag = "3")]
    last: u64,
    /// The timestamp of their newest write.
    #[prost(fixed64, tag = "4")]
    newest: u64,
    /// Whether an operator has ended their report.
    #[prost(bool, tag = "5")]
    is_dismissed: bool,
}

impl KeptBundles {
    fn contains(&self, id: MessageId) -> bool {
        self.series == id.series && (self.first..=self.last).contains(&id.number)
    }
}

/// What to do with a late bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LateVerdict {
    /// Remove it.
    Replaced,
    /// Keep it until the tree's watermarks and the peer's history are known.
    Undecided,
    /// Keep and report it. The timestamp is that of its newest write.
    Lost(Hlc),
}

/// What a late bundle is compared with.
pub(super) struct LateBundles<'a> {
    pub(super) peer: OriginTag,
    pub(super) stored: &'a StoredReceiver,
    pub(super) marks: &'a Watermarks,
    pub(super) last_fed: Option<&'a BundleHeader>,
}

impl LateBundles<'_> {
    pub(super) fn judge(&self, id: MessageId, header: &BundleHeader) -> LateVerdict {
        // The writes that the peer has only forwarded are still on their origins.
        let (before, after) = header.span();
        let (after, log) = (only(&after, |origin| origin == self.peer), header.hello.incarnation);
        if lacking(&before, &after) == 0 || self.stored.deleted_logs.contains(&log) {
            return LateVerdict::Replaced;
        }
        let Some(last_fed) = self.last_fed else { return LateVerdict::Undecided };
        let (is_remembered, newest) = (last_fed.lineage().has_written(id), newest_write(&after, self.peer));
        if is_remembered == Some(true) || last_fed.deleted_logs.contains(&log) || self.has_write(newest) {
            return LateVerdict::Replaced;
        }
        // If the peer may remember the bundle, writes that are merely missing may be in a resend that is under way.
        let is_forgotten = is_remembered == Some(false)
            || self.stored.passed_around(id).is_some_and(|passed| passed.was_forgotten(id))
            || log != last_fed.hello.incarnation;
        let is_lost = is_forgotten
            && (lacking(self.marks, &after) > 0 || self.is_unaccounted_for(id, last_fed))
            || self.stored.is_before_records(id)
            || diverged(&after, self.marks).is_some()
            || self.stored.gaps.iter().any(|gap| gap.after < newest.get() && newest.get() < gap.before)
            || self.stored.kept.iter().any(|kept| kept.contains(id));
        if is_lost { LateVerdict::Lost(newest) } else { LateVerdict::Replaced }
    }

    /// Returns whether a forgotten bundle was never applied, and neither watermarks nor gaps can vouch for its writes.
    fn is_unaccounted_for(&self, id: MessageId, last_fed: &BundleHeader) -> bool {
        let Some(passed) = self.stored.passed_around(id) else { return false };
        let recorded = passed.ends.iter().chain([&passed.before]).map(|end| end.get().series);
        let known = recorded.chain(last_fed.earlier_series.iter().copied());
        let next_series = known.filter(|series| *series > id.series).min();
        let restart_ms = next_series.unwrap_or(passed.before.get().series) >> 16;
        let may_be_later = |hlc: Hlc| hlc == Hlc::ZERO || hlc.millis() >= restart_ms;
        let may_have_reused_offsets = self
            .marks
            .origin(self.peer)
            .is_some_and(|marks| marks.iter().any(|(_, mark)| mark.next.get() > 0 && may_be_later(mark.hlc)));
        let spans_restart = |gap: &WriteGap| {
            (Hlc::new(gap.after).millis()..=Hlc::new(gap.before).millis()).contains(&restart_ms)
        };
        may_have_reused_offsets && !self.stored.gaps.iter().any(spans_restart)
    }

    /// Returns whether the tree is known to have the peer's write with this timestamp, and so all earlier ones.
    fn has_write(&self, hlc: Hlc) -> bool {
        let is_last =
            self.marks.origin(self.peer).is_some_and(|marks| marks.iter().any(|(_, mark)| mark.hlc == hlc));
        hlc != Hlc::ZERO && (is_last || self.stored.gaps.iter().any(|gap| gap.after == hlc.get()))
    }

    /// Returns whether the writes of kept bundles have turned up after all, or their sender has come back with them.
    fn is_recovered(&self, kept: &KeptBundles) -> bool {
        let last = MessageId { series: kept.series, number: kept.last };
        self.has_write(Hlc::new(kept.newest))
            || self.last_fed.is_some_and(|header| header.lineage().has_written(last) == Some(true))
    }
}

fn newest_write(marks: &Watermarks, origin: OriginTag) -> Hlc {
    marks.origin(origin).and_then(|marks| marks.iter().map(|(_, mark)| mark.hlc).max()).unwrap_or_default()
}

/// Finds the gaps among the peer's writes in one unit.
pub(super) struct GapFinder {
    peer: OriginTag,
    /// The last write so far.
    previous: Hlc,
    /// When the peer began those of its series that are not older than that write, in milliseconds since 1970.
    starts: Vec<u64>,
    found: Vec<WriteGap>,
}

impl GapFinder {
    pub(super) fn new(id: MessageId, header: &BundleHeader, peer: OriginTag) -> Self {
        let (before, _) = header.span();
        let previous = newest_write(&before, peer);
        // A gap is certain only if no write is filtered out, and the timestamps of the earlier ones are known.
        let is_exact = header.interest.is_empty()
            && before.origin(peer).is_none_or(|marks| {
                marks.iter().all(|(_, mark)| mark.next.get() == 0 || mark.hlc != Hlc::ZERO)
            });
        let starts = header.earlier_series.iter().chain([&id.series]).map(|series| series >> 16);
        let starts = starts.filter(|start| is_exact && *start >= previous.millis()).collect();
        Self { peer, previous, starts, found: Vec::new() }
    }

    pub(super) fn look_at(&mut self, frame: &Body) {
        let Body::Page(part) = frame else { return };
        let peer = self.peer.get();
        for block in part.groups.iter().filter(|_| part.origin == peer).flat_map(|group| &group.blocks) {
            let Some(start) = self.starts.iter().min().copied() else { return };
            match Block::parse(block.clone()).ok().filter(|block| !block.is_filtered()) {
                Some(block) if block.last_hlc().millis() < start => self.pass(block.last_hlc()),
                Some(block) => block.records().for_each(|record| match record {
                    Ok(record) => self.pass(record.hlc),
                    Err(_) => self.starts.clear(),
                }),
                None => self.starts.clear(),
            }
        }
    }

    fn pass(&mut self, hlc: Hlc) {
        if hlc > self.previous {
            if self.starts.iter().any(|start| *start <= hlc.millis()) {
                self.found.push(WriteGap { after: self.previous.get(), before: hlc.get() });
                self.starts.retain(|start| *start > hlc.millis());
            }
            self.previous = hlc;
        }
    }

    pub(super) fn add_to(mut self, gaps: &mut Vec<WriteGap>) {
        self.found.retain(|gap| !gaps.contains(gap));
        gaps.append(&mut self.found);
        gaps.drain(..gaps.len().saturating_sub(MAX_RUNS));
    }
}

impl StoredReceiver {
    /// Records that the receiver continues with bundle `next` after bundle `last`, and what `lineage` says about the
    /// bundles in between. The sender itself knows that only for its latest series.
    pub(super) fn pass_over(&mut self, last: MessageId, next: MessageId, lineage: Lineage<'_>) {
        let (after, before) = (StoredId::of(last), StoredId::of(next));
        let is_same = |passed: &PassedOver| passed.after == after && passed.before == before;
        if last.series < next.series && !self.passed_over.iter().any(is_same) {
            let ends = lineage.ends.iter().copied().filter(|end| end.get() > last).collect();
            let known_from = Some(lineage.known_from());
            self.passed_over.push(PassedOver { after, before, ends, known_from });
            self.passed_over.drain(..self.passed_over.len().saturating_sub(MAX_RUNS));
        }
    }

    fn passed_around(&self, id: MessageId) -> Option<&PassedOver> {
        self.passed_over.iter().find(|passed| passed.after.get() < id && id < passed.before.get())
    }

    /// Returns whether the records that could vouch for a bundle have been dropped.
    fn is_before_records(&self, id: MessageId) -> bool {
        self.passed_over.len() >= MAX_RUNS && id < self.passed_over[0].after.get()
    }

    /// Ends the report of all kept bundles. Returns whether there was one.
    pub(crate) fn dismiss_kept_bundles(&mut self) -> bool {
        let is_reported = self.kept.iter().any(|kept| !kept.is_dismissed);
        self.kept.iter_mut().for_each(|kept| kept.is_dismissed = true);
        is_reported
    }
}

impl ReceiverTask {
    /// Records a late bundle whose writes are lost. `newest` is the timestamp of the last of them.
    pub(super) fn keep_bundle(&mut self, id: MessageId, newest: Hlc) {
        let (all, MessageId { series, number }) = (&mut self.stored.kept, id);
        match all.iter_mut().find(|kept| kept.series == series) {
            Some(kept) if kept.contains(id) => return,
            Some(kept) => {
                (kept.first, kept.last) = (kept.first.min(number), kept.last.max(number));
                (kept.newest, kept.is_dismissed) = (kept.newest.max(newest.get()), false);
            }
            None => {
                all.push(KeptBundles {
                    series,
                    first: number,
                    last: number,
                    newest: newest.get(),
                    is_dismissed: false,
                });
                all.drain(..all.len().saturating_sub(MAX_KEPT_SERIES));
            }
        }
        let (tree, peer) = (&self.parts.me.tree, &self.parts.peer.peer);
        tracing::warn!(%tree, %peer, bundle = %id, "keeping a late bundle with writes that its sender has lost");
        self.chores.hasten();
    }

    /// Lets the sweep remove the kept bundles that are no longer the only copy of their writes.
    pub(super) fn release_kept_bundles(&mut self) {
        let judge = LateBundles {
            peer: self.parts.peer.peer.tag(),
            stored: &self.stored,
            marks: &self.progress.marks,
            last_fed: self.last_fed_header.as_deref(),
        };
        let remaining: Vec<_> =
            self.stored.kept.iter().filter(|kept| !judge.is_recovered(kept)).cloned().collect();
        if remaining.len() < self.stored.kept.len() {
            self.stored.kept = remaining;
            self.inbox.reconsider_kept();
        }
    }

    pub(super) fn kept_problem(&self) -> Option<Problem> {
        let reported: Vec<_> = self.stored.kept.iter().filter(|kept| !kept.is_dismissed).collect();
        let number = reported.first()?.first;
        let describe = |kept: &&KeptBundles| {
            let first = MessageId { series: kept.series, number: kept.first };
            if kept.last > kept.first {
                format!("{first} to number {}", kept.last)
            } else {
                first.to_string()
            }
        };
        let (peer, channel) = (&self.parts.peer.peer, Channel::bundles(&self.parts.me.tree));
        let detail = format!(
            "bundles from {peer} have writes that this site seems to lack, and that {peer} has lost by being restored, \
             wiped or copied. They can no longer be applied, and are kept in {channel}: {}",
            reported.iter().map(describe).collect::<Vec<_>>().join(", ")
        );
        Some(Problem::new(ProblemKind::Diverged, number, detail))
    }
}
