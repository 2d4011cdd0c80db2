//! [`SeedReview`]: looks at each key of a merge for values that the sender has lost, and for rows that arrive late.
//!
//! A value that the sender covers and lacks was normally deleted by a write whose tombstone is gone. That delete must be
//! newer than the value, old enough to have been reaped, and missing here. If there can be no such write, the value was
//! lost.

use bytes::Bytes;

use crate::contract::stream_keys::is_stream_key;
use crate::contract::{MergedChange, Progress};
use crate::dead_letters::DroppedWrites;
use crate::error::Error;
use crate::health::CauseId;
use crate::id::{Hlc, Version};
use crate::record::merged::{HiddenKey, Part, is_merged_key};
use crate::sink::SinkHost;
use crate::small_map::SmallMap;
use crate::tree::Tree;
use crate::tree::commit::rival_writes::find_rival_entry;
use crate::tree::consumers::find_rival_progress;
use crate::tree::replication::contribution_pairs::pairs;
use crate::tree::replication::seed::join::{JoinedKey, stand};
use crate::tree::replication::seed::late::lacks_deletes_up_to;
use crate::tree::replication::seed::rules::{KeyStatus, MergeChoice, MergeRules};
use crate::tree::replication::seed::survey::SeedSummary;
use crate::tree::sagas::{compare_outcomes, is_saga_record};
use crate::tree::store::RangeTombstones;
use crate::tree::write::loss_causes;
use crate::tree::write::loss_notes::LossNotes;

/// The most bytes of a key that a report shows.
const SHOWN_KEY_BYTES: usize = 200;

/// The HLCs above which the sender of a seed cannot have deleted a value without a trace.
#[derive(Clone, Copy, Debug)]
pub(in crate::tree::replication::seed) struct DeleteHorizons {
    /// It has the tombstones of all newer deletes, and has removed no newer value that has expired.
    pub(in crate::tree::replication::seed) reaped: Hlc,
    /// Every newer delete has a tombstone there, or has been applied here.
    pub(in crate::tree::replication::seed) missing: Hlc,
    /// Whether an operator has chosen the sender. Between the two HLCs, it may also be this site that has lost a delete or
    /// has a stale value, so that choice decides.
    pub(in crate::tree::replication::seed) is_chosen: bool,
}

impl DeleteHorizons {
    pub(in crate::tree::replication::seed) fn of(
        tree: &Tree,
        theirs: &SeedSummary,
        has_gone_back: bool,
    ) -> Self {
        let (seeds, reaped) = (&tree.0.seeds, theirs.progress.reaped);
        let mine = {
            let state = tree.0.applied.read();
            Progress { watermarks: state.parked().covered(&state.progress().watermarks), ..state.claimed() }
        };
        let has_gaps = has_gone_back || seeds.widening().is_some() || !tree.lacking_writes().is_empty();
        let missing =
            if has_gaps { reaped } else { lacks_deletes_up_to(&theirs.progress, &theirs.observed, &mine) };
        Self { reaped, missing, is_chosen: seeds.wish().is_some_and(|wish| wish.from.is_some()) }
    }

    /// Returns what happens to a value that the sender covers and lacks, or `None` if it may have been deleted.
    fn loss(self, version: Version, expires: bool) -> Option<CauseId> {
        if version.hlc > self.reaped {
            return Some(loss_causes::KEPT_DESPITE_SEED.id);
        }
        let kind =
            if self.is_chosen { loss_causes::DELETED_BY_SEED.id } else { loss_causes::KEPT_DESPITE_SEED.id };
        (version.hlc > self.missing && !expires).then_some(kind)
    }

    /// Returns whether such a value stays.
    pub(in crate::tree::replication::seed) fn keeps(self, version: Version, expires: bool) -> bool {
        self.loss(version, expires) == Some(loss_causes::KEPT_DESPITE_SEED.id)
    }
}

/// Returns the key under which clients and sinks know a stored key.
fn joined_key(stored: &Bytes) -> Bytes {
    HiddenKey::parse(stored)
        .map_or_else(|| stored.clone(), |hidden| MergedChange::of_hidden(&hidden).joined_key())
}

/// The findings of one merge.
pub(in crate::tree::replication::seed) struct SeedReview {
    tree: Tree,
    /// The number of lost or returned values, and the key of the first.
    losses: SmallMap<CauseId, (u64, Bytes)>,
    recovered: DroppedWrites,
}

impl SeedReview {
    pub(in crate::tree::replication::seed) fn new(tree: &Tree) -> Self {
        Self { tree: tree.clone(), losses: SmallMap::new(), recovered: DroppedWrites::default() }
    }

    pub(in crate::tree::replication::seed) fn examine(&mut self, rules: &MergeRules, keys: &[JoinedKey]) {
        for pair in keys {
            if is_merged_key(&pair.key) {
                self.examine_contributions(rules, pair);
            } else {
                self.examine_plain(rules, pair);
            }
        }
        self.recovered.shrink();
    }

    fn examine_plain(&mut self, rules: &MergeRules, pair: &JoinedKey) {
        let (key, here, row) = (&pair.key, pair.here.as_ref().map(stand), pair.row.as_ref().map(stand));
        if let Some(here) = here.filter(|here| here.live && rules.has_no_trace(key, here.version, row)) {
            self.note_missing(rules, key, here.version, here.expires);
        }
        let Some(new) = row.filter(|row| here.is_none_or(|here| here.version != row.version)) else { return };
        if is_saga_record(key)
            && let (Some(stored), Some(arriving)) = (&pair.here, &pair.row)
            && let (Some(stored), Some(arriving)) = (stored.resident(), arriving.resident())
        {
            compare_outcomes(key, stored, arriving, self.tree.loss_notes());
        }
        let was_live = here.is_some_and(|here| here.live);
        if new.live && !was_live && self.undoes_delete(rules, pair, new) {
            self.count(loss_causes::RETURNED_KEY.id, key);
        }
        if !rules.covers(&rules.mine, key, new.version) {
            if is_stream_key(key)
                && new.version.origin != rules.own
                && let Some(arriving) = &pair.row
                && let Some(value) = arriving.resident()
            {
                find_rival_progress(
                    &self.tree.0.applied.read(),
                    (&key[..], value),
                    new.version,
                    self.tree.loss_notes(),
                );
            }
            if was_live && new.live && !pair.is_same_value() {
                self.tree.0.streams.note_replaced_key(key, self.tree.loss_notes());
            }
        } else if (new.live || was_live)
            && here.is_none_or(|here| here.version < new.version)
            && rules.resolve(key, here, row) == MergeChoice::Row
        {
            self.recovered.insert(new.version, key);
        }
    }

    /// Returns whether a live row becomes visible although this site has a newer tombstone or range delete.
    fn undoes_delete(&self, rules: &MergeRules, pair: &JoinedKey, row: KeyStatus) -> bool {
        let (key, here) = (&pair.key, pair.here.as_ref().map(stand));
        let has_tombstone = here.is_some_and(|here| here.version > row.version);
        let is_in =
            |ranges: &RangeTombstones| ranges.covering(key).is_some_and(|cut| cut.version > row.version);
        let was_deleted = has_tombstone || is_in(&rules.ranges);
        // An internal key that returns is often invisible, for example in a superseded epoch.
        if !was_deleted || is_stream_key(key) || rules.resolve(key, here, Some(row)) != MergeChoice::Row {
            return false;
        }
        let (now, state) = (self.tree.0.clock.shown_millis(), self.tree.0.applied.read());
        (has_tombstone || is_in(state.range_tombstones()))
            && rules.deleted_since(state.range_tombstones(), key, row).is_none()
            && pair.row.as_ref().and_then(|row| row.deadline_ms).is_none_or(|deadline| deadline > now)
    }

    fn examine_contributions(&mut self, rules: &MergeRules, pair: &JoinedKey) {
        let (key, (here, row)) = (&pair.key, pair.values());
        let is_stream = HiddenKey::parse(key).is_some_and(|hidden| hidden.part == Part::Stream);
        for (here, row) in pairs(here, row) {
            if let Some(new) = row.filter(|row| is_stream && row.is_live() && row.site != rules.own)
                && !rules.covers(&rules.mine, key, new.version())
            {
                find_rival_entry(&self.tree.0.applied.read(), key, &new, self.tree.loss_notes());
            }
            if let Some(here) = here.filter(|here| here.is_live() && row.is_none_or(|row| row.hlc < here.hlc))
            {
                self.note_missing(rules, key, here.version(), false);
            }
            if let Some(new) = row.filter(|row| row.is_live() && here.is_none_or(|here| here.hlc < row.hlc))
                && rules.covers(&rules.mine, key, new.version())
                && rules.resolve_contribution(key, here, row).is_some_and(|merged| merged.hlc == new.hlc)
            {
                self.recovered.insert(new.version(), &joined_key(key));
            }
        }
    }

    /// Notes a value of which the sender has no trace.
    fn note_missing(&mut self, rules: &MergeRules, key: &Bytes, version: Version, expires: bool) {
        if rules.was_removed_there(key, version)
            && let Some(kind) = rules.horizons.loss(version, expires)
        {
            self.count(kind, key);
        }
    }

    fn count(&mut self, kind: CauseId, key: &Bytes) {
        self.losses.entry(kind).or_insert_with(|| (0, joined_key(key))).0 += 1;
    }

    /// Stores the findings. Call it before the merge becomes durable, so that no crash can hide them.
    pub(in crate::tree::replication::seed) async fn store(self) -> Result<(), Error> {
        let Self { tree, losses, recovered } = self;
        let name = &tree.0.identity.tree;
        for (kind, (count, key)) in losses {
            tracing::warn!(tree = %name, count, outcome = ?kind, "a seed lacks values or restores deleted ones");
            let key = key[..key.len().min(SHOWN_KEY_BYTES)].escape_ascii();
            let others = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
            tree.loss_notes().note(kind, || format!("\"{key}\"{others}"));
        }
        if tree.0.partners.meta.get().is_some() && !recovered.is_empty() {
            tree.0.recovered_rows.add(tree.0.seeds.joined(), recovered).await?;
        }
        tree.loss_notes().store().await
    }
}

impl Tree {
    /// Returns the losses that health reports for this tree.
    #[doc(hidden)]
    pub fn loss_notes(&self) -> &LossNotes {
        &self.0.applier.losses
    }
}
