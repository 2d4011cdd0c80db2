//! [`ConsumedTrimmer`]: takes the streams of this home through the steps of a trim.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::barrier::Barrier;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::Version;
use crate::tree::handle::Tree;
use crate::tree::streams::handle::{Stream, StreamInfo};
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::records::StreamState;
use crate::tree::streams::rules::rule_for;

/// The interval between two checks of all streams with items. They find consumers that were removed or came in a seed.
const RECHECK: Duration = Duration::from_secs(60);
/// Nothing is trimmed for this long after an import, because a dump has its consumers one after another, at its end.
const AFTER_IMPORT: Duration = Duration::from_secs(60);
/// A trim that has waited this long for other sites is logged.
const WARN_AFTER: Duration = Duration::from_mins(5);

/// A trim that waits for other sites.
struct PendingTrim {
    epoch: StreamEpoch,
    /// The number of the first item to keep.
    before: u64,
    step: Step,
    since: Instant,
}

enum Step {
    /// Every site must get these writes of the consumers.
    Replicating(VersionVector),
    /// Every site must confirm the announcement, which has this version.
    Announced(Version, Barrier),
}

/// The trims of finished items that are in progress in one tree.
#[derive(Default)]
pub(in crate::tree::streams) struct ConsumedTrimmer {
    pending: BTreeMap<Arc<str>, PendingTrim>,
    /// The streams that had items when they were last checked.
    with_items: BTreeSet<Arc<str>>,
    rechecked: Option<Instant>,
    warned: Option<Instant>,
}

impl ConsumedTrimmer {
    /// Returns the streams that need a check even if they have not changed.
    pub(in crate::tree::streams) fn due(&mut self, tree: &Tree) -> BTreeSet<Arc<str>> {
        let mut paths: BTreeSet<Arc<str>> = self.pending.keys().cloned().collect();
        if self.rechecked.is_none_or(|at| at.elapsed() >= RECHECK) {
            self.rechecked = Some(Instant::now());
            paths.append(&mut self.with_items);
        }
        let streams = self.pending.values().filter(|trim| trim.since.elapsed() >= WARN_AFTER).count();
        if streams > 0 && self.warned.is_none_or(|at| at.elapsed() >= WARN_AFTER) {
            self.warned = Some(Instant::now());
            tracing::warn!(
                tree = %tree.0.identity.tree, streams,
                "finished items are not trimmed until every site confirms; check for unreachable or older sites"
            );
        }
        paths
    }

    /// Takes as many steps as are possible now.
    pub(in crate::tree::streams) async fn advance(&mut self, stream: &Stream) -> Result<(), Error> {
        let (tree, pending) = (&stream.tree, self.pending.remove(&stream.path));
        let (chain, info) = (stream.chain()?, stream.info()?);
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
        let mut trim = match pending.filter(|trim| trim.epoch == now.epoch) {
            Some(trim) => trim,
            None => {
                let (before, writes) = tree.first_needed_item(stream, &info)?;
                if before <= info.first {
                    return stream.cancel_trim().await;
                }
                PendingTrim {
                    epoch: now.epoch,
                    before,
                    step: Step::Replicating(writes),
                    since: Instant::now(),
                }
            }
        };
        if !trim.advance(stream, &info).await? {
            self.pending.insert(stream.path.clone(), trim);
        }
        Ok(())
    }
}

impl PendingTrim {
    /// Returns whether the trim has ended.
    async fn advance(&mut self, stream: &Stream, info: &StreamInfo) -> Result<bool, Error> {
        let (tree, before) = (&stream.tree, self.before);
        if let Step::Replicating(writes) = &self.step {
            // Version 0.2 makes no reports, and its consumers would ignore the announcement.
            let all_report = tree.reports().sites().iter().all(|site| site.report.is_some());
            if !all_report || !tree.past_seals(tree.stable()).covers(writes) {
                return Ok(false);
            }
            let announce = move |state: &mut StreamState| {
                state.consumed_before = before;
                true
            };
            if !stream.change(Some(self.epoch), announce).await? {
                return Ok(true);
            }
            let version = tree.last_local_version();
            self.step = Step::Announced(version, Barrier::new(version));
        }
        let Step::Announced(version, barrier) = &mut self.step else { return Ok(false) };
        let is_passed = barrier.is_passed(&tree.reports().sites(), &tree.past_seals(tree.seen_now()));
        // The stable frontier also waits for peers that a starting site has not loaded yet.
        if !is_passed || tree.stable().get(version.origin) < version.hlc {
            return Ok(false);
        }
        let before = before.min(tree.first_needed_item(stream, info)?.0);
        let trim = move |state: &mut StreamState| {
            (state.first, state.consumed_before) = (state.first.max(before.min(state.last + 1)), 0);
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

    /// Withdraws an announcement that was made under a rule that this site does not have.
    pub(in crate::tree::streams) async fn cancel_trim_without_rule(&self) -> Result<(), Error> {
        let rule = rule_for(&self.tree.0.limits.stream_rules, self.path());
        if rule.is_some_and(|rule| rule.trim_consumed) { Ok(()) } else { self.cancel_trim().await }
    }

    /// Withdraws the announcement of a trim, if there is one and this site is the stream's home.
    async fn cancel_trim(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last().filter(|now| self.check_home(now).is_ok()) else {
            return Ok(());
        };
        if self.stored_state(now)?.consumed_before > 0 {
            self.change(Some(now.epoch), |state| std::mem::take(&mut state.consumed_before) > 0).await?;
        }
        Ok(())
    }
}
