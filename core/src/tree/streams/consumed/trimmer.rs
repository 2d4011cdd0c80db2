//! [`ConsumedTrimmer`]: takes the streams of this home through the steps of a trim.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::barrier::Barrier;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::{ClusterId, Hlc, OriginTag, Version};
use crate::reports::SiteView;
use crate::tree::handle::Tree;
use crate::tree::streams::handle::{Stream, StreamInfo};
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::records::{StreamState, WaitingTrim, WriteRecord};
use crate::tree::streams::rules::rule_for;

/// The interval between two checks of all streams with items. They find consumers that were removed or came in a seed.
const RECHECK: Duration = Duration::from_secs(60);
/// Nothing is trimmed for this long after an import, because a dump has its consumers one after another, at its end.
const AFTER_IMPORT: Duration = Duration::from_secs(60);

/// A trim that waits for other sites.
struct PendingTrim {
    epoch: StreamEpoch,
    /// The number of the first item to keep.
    before: u64,
    step: Step,
    /// When the step began, in milliseconds since 1970.
    since_ms: u64,
}

enum Step {
    /// Every site must get these writes of the consumers.
    Replicating(VersionVector),
    /// Every site must confirm the announcement, which has this version.
    Announced(Version, Barrier),
}

/// The trim of finished items that has been waiting longest for other sites.
#[derive(Clone, Debug)]
pub struct OldestTrim {
    /// The path of the stream.
    pub path: String,
    /// When its current step began, in milliseconds since 1970.
    pub since_ms: u64,
    /// The sites that have not confirmed that step.
    pub awaited: Vec<ClusterId>,
}

/// The trims of finished items that are in progress in one tree.
#[derive(Default)]
pub(in crate::tree::streams) struct ConsumedTrimmer {
    pending: BTreeMap<Arc<str>, PendingTrim>,
    /// The streams that had items when they were last checked.
    with_items: BTreeSet<Arc<str>>,
    rechecked: Option<Instant>,
}

impl ConsumedTrimmer {
    /// Returns the streams that need a check even if they have not changed.
    pub(in crate::tree::streams) fn due(&mut self) -> BTreeSet<Arc<str>> {
        let mut paths: BTreeSet<Arc<str>> = self.pending.keys().cloned().collect();
        if self.rechecked.is_none_or(|at| at.elapsed() >= RECHECK) {
            self.rechecked = Some(Instant::now());
            paths.append(&mut self.with_items);
        }
        paths
    }

    /// Returns the trim that has been waiting longest.
    pub(in crate::tree::streams) fn oldest(&self, tree: &Tree) -> Option<OldestTrim> {
        let (path, trim) = self.pending.iter().min_by_key(|(_, trim)| trim.since_ms)?;
        let received = tree.past_seals(tree.seen_now());
        let has_confirmed = |view: &SiteView| match &trim.step {
            Step::Replicating(writes) => view.report.as_ref().is_some_and(|report| {
                let has = |(origin, hlc)| origin == view.site.tag() || report.copy.holds_until(origin) >= hlc;
                writes.iter().all(has)
            }),
            Step::Announced(_, barrier) => barrier.has_passed(&view.site, &received),
        };
        let awaited = tree.reports().sites().into_iter().filter(|view| !has_confirmed(view));
        let awaited = awaited.map(|view| view.site).collect();
        Some(OldestTrim { path: path.to_string(), since_ms: trim.since_ms, awaited })
    }

    /// Takes as many steps as are possible now.
    pub(in crate::tree::streams) async fn advance(&mut self, stream: &Stream) -> Result<(), Error> {
        let (tree, pending) = (&stream.tree, self.pending.remove(&stream.path));
        let (chain, info) = (stream.chain()?, stream.local_info()?);
        let Some((now, info)) = chain.stretches.last().zip(info) else { return Ok(()) };
        if stream.check_home(now).is_err() || now.options.keys.is_some() {
            return Ok(());
        }
        if info.first <= info.last.number {
            self.with_items.insert(stream.path.clone());
        }
        if tree.0.streams.imported_at.lock().is_some_and(|at| at.elapsed() < AFTER_IMPORT) {
            return Ok(());
        }
        let stored = stream.stored_state(now)?.waiting_trim;
        let resumed = || PendingTrim::from_record(now.epoch, stored.as_ref()?);
        let mut trim = match pending.filter(|trim| trim.epoch == now.epoch).or_else(resumed) {
            Some(trim) => trim,
            None => {
                let (before, writes) = tree.first_needed_item(stream, &info)?;
                if before <= info.first {
                    return stream.cancel_trim().await;
                }
                let since_ms = tree.0.clock.wall_millis();
                PendingTrim { epoch: now.epoch, before, step: Step::Replicating(writes), since_ms }
            }
        };
        if trim.advance(stream, &info).await? {
            return Ok(());
        }
        let record = trim.to_record();
        self.pending.insert(stream.path.clone(), trim);
        if record != stored {
            // Only a new step asks, so that a site that is away for weeks does not keep the other links busy.
            tree.reports().freshness().request();
            let store = move |state: &mut StreamState| {
                state.waiting_trim.clone_from(&record);
                true
            };
            stream.change(Some(now.epoch), store).await?;
        }
        Ok(())
    }
}

impl PendingTrim {
    fn from_record(epoch: StreamEpoch, record: &WaitingTrim) -> Option<Self> {
        let mut writes = record.writes.iter().map(WriteRecord::version);
        let step = match record.is_announced {
            true => writes.next().map(|version| Step::Announced(version, Barrier::new(version)))?,
            false => Step::Replicating(writes.map(|version| (version.origin, version.hlc)).collect()),
        };
        Some(Self { epoch, before: record.before, step, since_ms: record.since_ms })
    }

    fn to_record(&self) -> Option<WaitingTrim> {
        let record = |(origin, hlc): (OriginTag, Hlc)| WriteRecord { origin: origin.get(), hlc: hlc.get() };
        let (is_announced, writes): (bool, Vec<WriteRecord>) = match &self.step {
            Step::Replicating(writes) => (false, writes.iter().map(record).collect()),
            Step::Announced(version, _) => (true, vec![record((version.origin, version.hlc))]),
        };
        let fits = writes.len() <= WaitingTrim::MAX_WRITES;
        fits.then_some(WaitingTrim { before: self.before, since_ms: self.since_ms, is_announced, writes })
    }

    /// Returns whether the trim has ended.
    async fn advance(&mut self, stream: &Stream, info: &StreamInfo) -> Result<bool, Error> {
        let tree = &stream.tree;
        if let Step::Replicating(writes) = &self.step {
            // Version 0.2 makes no reports, and its consumers would ignore the announcement.
            if tree.reports().sites().iter().any(|site| site.report.is_none()) {
                return Ok(false);
            }
            let stable = tree.past_seals(tree.stable());
            if !stable.covers(writes) {
                // Those writes may never get everywhere, for example if their site was removed. Later progress may.
                let (before, writes) = tree.first_needed_item(stream, info)?;
                if before <= info.first {
                    return stream.cancel_trim().await.map(|()| true);
                } else if !stable.covers(&writes) {
                    return Ok(false);
                }
                self.before = before;
            }
            let before = self.before;
            let announce = move |state: &mut StreamState| {
                state.consumed_before = before;
                true
            };
            if !stream.change(Some(self.epoch), announce).await? {
                return Ok(true);
            }
            let version = tree.stability().last_local_version();
            self.step = Step::Announced(version, Barrier::new(version));
            self.since_ms = tree.0.clock.wall_millis();
        }
        let Step::Announced(version, barrier) = &mut self.step else { return Ok(false) };
        let is_passed = barrier.is_passed(&tree.reports().sites(), &tree.past_seals(tree.seen_now()));
        // The stable frontier also waits for peers that a starting site has not loaded yet.
        if !is_passed || tree.stable().get(version.origin) < version.hlc {
            return Ok(false);
        }
        let before = self.before.min(tree.first_needed_item(stream, info)?.0);
        let trim = move |state: &mut StreamState| {
            // A restored site may have resumed a trim whose announcement it had withdrawn since the backup.
            let before = before.min(state.consumed_before).min(state.last + 1);
            (state.first, state.consumed_before, state.waiting_trim) = (state.first.max(before), 0, None);
            true
        };
        if stream.change(Some(self.epoch), trim).await? {
            stream.clear().await?;
        }
        Ok(true)
    }
}

impl Stream {
    /// Returns the position at which a new consumer starts: after the items that are trimmed or about to be.
    pub(in crate::tree) fn start_for_consumers(&self, info: &StreamInfo) -> Result<StreamPosition, Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last() else { return Ok(info.start) };
        let state = self.stored_state(now)?;
        // The trim may have happened since `info` was read.
        let last_gone = state.consumed_before.max(state.first).saturating_sub(1).min(state.last);
        if last_gone <= info.start.number {
            return Ok(info.start);
        }
        Ok(self.position_of(last_gone)?.unwrap_or(info.start))
    }

    fn trims_consumed(&self) -> bool {
        rule_for(&self.tree.0.limits.stream_rules, self.path()).is_some_and(|rule| rule.trim_consumed)
    }

    /// Returns the size by which a waiting trim can enlarge the stream's state.
    pub(in crate::tree::streams) fn bytes_of_waiting_trim(&self) -> usize {
        if self.trims_consumed() { WaitingTrim::MAX_BYTES } else { 0 }
    }

    /// Withdraws a trim that was begun under a rule that this site does not have.
    pub(in crate::tree::streams) async fn cancel_trim_without_rule(&self) -> Result<(), Error> {
        if self.trims_consumed() { Ok(()) } else { self.cancel_trim().await }
    }

    /// Withdraws a trim, if one is in progress and this site is the stream's home.
    async fn cancel_trim(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last().filter(|now| self.check_home(now).is_ok()) else {
            return Ok(());
        };
        let state = self.stored_state(now)?;
        if state.consumed_before > 0 || state.waiting_trim.is_some() {
            let withdraw = |state: &mut StreamState| {
                (state.consumed_before, state.waiting_trim) = (0, None);
                true
            };
            self.change(Some(now.epoch), withdraw).await?;
        }
        Ok(())
    }
}
