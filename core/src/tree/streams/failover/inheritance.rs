//! [`Inheritance`]: the items from before a failover, which the former home can still trim or delete.
//!
//! Those removals are ordinary range deletes, and every site applies them. The heir's state does not mention them, so
//! each site works out for itself where the stream now starts. An inherited item that is missing was removed, provided
//! that this site has received all writes that the heir inherited. Otherwise the item may still be on its way.
//!
//! The same rule applies to the items that a fork shares. If the fork was made on a former home, the heir did not know
//! of it, and may have trimmed or deleted its source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use crate::id::{Hlc, OriginTag, Version};
use crate::tree::store::State;
use crate::tree::streams::catalog::epoch_rows;
use crate::tree::streams::chain::{Chain, Epoch, Stretch};
use crate::tree::streams::handle::Stream;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::position::StreamPosition;
use crate::tree::streams::records::{HoldRecord, SharedRecord, StreamState, WriteRecord, read};
use crate::tree::streams::removing::FEW_FORKS;

/// How many items before the last one of an epoch are always checked.
const PROBED_AT_THE_END: u64 = 64;

/// The part of a stream that another site can remove: the items from before a failover, or those that a fork shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree::streams) struct Inheritance {
    /// The number of the last inherited item.
    last: u64,
    /// The newest inherited write of each origin.
    writes: Vec<Version>,
    /// Whether this site has received those writes.
    pub(in crate::tree::streams) has_arrived: bool,
    /// Whether the items precede a failover. If not, they belong to an ordinary fork. Those are common and almost never
    /// lose items, so they are checked with less effort.
    pub(in crate::tree::streams) is_after_failover: bool,
}

impl Inheritance {
    /// Returns the inheritance of an epoch that a failover or a fork began.
    pub(in crate::tree::streams) fn of(heir: &Epoch) -> Option<Self> {
        let last = heir.continues.map(|from| from.number).or(heir.fork.as_ref().map(|fork| fork.last))?;
        let is_after_failover = !heir.inherited.is_empty();
        let writes: Vec<Version> = if is_after_failover {
            heir.inherited.clone()
        } else {
            heir.fork.as_ref()?.writes.iter().map(WriteRecord::version).collect()
        };
        (!writes.is_empty()).then_some(Self { last, writes, has_arrived: false, is_after_failover })
    }
}

impl Chain {
    /// Makes the stream start after the inherited items that were removed. `has_all_keys` is false while this site
    /// lacks keys whose writes it has passed over. `noticed` is a number at which a reader found no item.
    pub(in crate::tree::streams) fn skip_removed(
        &mut self,
        path: &str,
        epochs: &[Epoch],
        state: &State,
        has_all_keys: bool,
        noticed: u64,
    ) {
        if self.failover.is_none() && self.inheritance.is_none() {
            return;
        }
        let find = |stretch: Option<&Stretch>| {
            epochs.iter().find(|epoch| Some(epoch.id) == stretch.map(|it| it.epoch))
        };
        let mut first = find(self.stretches.last()).map_or(0, |now| now.first);
        // Once the home has trimmed all inherited items, nothing can change any more.
        self.inheritance.take_if(|inheritance| first > inheritance.last);
        if let Some(inheritance) = &mut self.inheritance {
            let frontier = state.parked().claimed(&state.progress().frontier);
            let has = |write: &Version| frontier.get(write.origin) >= write.hlc;
            inheritance.has_arrived = has_all_keys && inheritance.writes.iter().all(has);
            if inheritance.has_arrived {
                let search = GapSearch {
                    path,
                    state,
                    trimmed: trim_points(&self.stretches, epochs, state),
                    noticed,
                    first: first.max(1),
                    inheritance,
                };
                let after_gap = self.stretches.iter().rev().find_map(|stretch| search.after_gap(stretch));
                let oldest_known = self.stretches.first().map_or(0, |oldest| oldest.after.saturating_add(1));
                first = first.max(after_gap.unwrap_or(oldest_known));
                if let Some(now) = self.stretches.last_mut() {
                    now.first = first;
                }
            }
        }
        if let Some(oldest) = find(self.stretches.first()) {
            self.keep_last_positions(oldest, first);
        }
    }

    /// If the epochs before `oldest` were deleted, adds empty stretches for the positions at their end. A reader that
    /// had reached such a position has missed nothing.
    fn keep_last_positions(&mut self, oldest: &Epoch, first: u64) {
        let Some(StreamPosition { epoch, number }) = oldest.continues.filter(|from| from.number < first)
        else {
            return;
        };
        let last_item = oldest.failover.and_then(|failover| failover.last_item).filter(|last| *last != epoch);
        let empty = last_item.into_iter().chain([epoch]).map(|epoch| Stretch {
            path: None,
            epoch,
            home: oldest.home.clone(),
            options: oldest.options.clone(),
            after: number,
            last: Some(number),
            first: 0,
        });
        self.stretches = empty.chain(std::mem::take(&mut self.stretches)).collect();
    }
}

/// Returns the numbers up to which a stream with these stretches and epochs, or one of its sources, was trimmed.
fn trim_points(stretches: &[Stretch], epochs: &[Epoch], state: &State) -> BTreeSet<u64> {
    let mut points: BTreeSet<u64> = epochs.iter().map(|epoch| epoch.first.saturating_sub(1)).collect();
    // Both ends of a stretch are probed anyway.
    let long = stretches.iter().filter(|it| it.last.is_some_and(|last| last.saturating_sub(it.after) > 2));
    let sources: BTreeSet<&str> = long.filter_map(|stretch| stretch.path.as_deref()).collect();
    for source in sources {
        for (epoch, _) in epoch_rows(state, source) {
            let found = state.get(&keys::of_part(source, epoch, Part::State), || 0);
            let now = found.and_then(|found| read::<StreamState>(source, &found.value).ok());
            points.extend(now.map(|now| now.first.saturating_sub(1)));
        }
    }
    points
}

/// A search for the last missing item among the inherited ones from `first` on.
struct GapSearch<'a> {
    path: &'a str,
    state: &'a State,
    trimmed: BTreeSet<u64>,
    noticed: u64,
    first: u64,
    inheritance: &'a Inheritance,
}

impl GapSearch<'_> {
    /// Returns the number after the last missing item of a stretch, if any is missing.
    ///
    /// A trim removes a prefix of the epoch, except for the items that forks retain. With a fork that retains 1 to 3, a
    /// trim before 8 leaves `1 2 3 _ _ _ _ 8 9`. A gap therefore starts at the first item or after a fork's last one,
    /// and it ends at the last item or at a trim point. Only those numbers are probed. A binary search then finds the
    /// end of the highest gap.
    ///
    /// A seed from a restored copy of the former home can remove some of the newest items instead, so those are probed
    /// too. An ordinary fork probes only the ends and the trim points. Any other gap is found by the first reader that
    /// reaches it.
    fn after_gap(&self, stretch: &Stretch) -> Option<u64> {
        let (from, to) =
            (self.first.max(stretch.after.saturating_add(1)), self.inheritance.last.min(stretch.last?));
        if from > to {
            return None;
        }
        let is_missing = |number: u64| self.state.plain(&stretch.item(self.path, number), || 0).is_none();
        let mut probes = vec![from, to, self.noticed];
        probes.extend(self.trimmed.range(from..=to));
        if self.inheritance.is_after_failover {
            let owner = stretch.path.as_deref().unwrap_or(self.path);
            let forks = keys::of_part(owner, stretch.epoch, Part::Fork);
            let (holds, _) = self.state.scan(&forks, None, (FEW_FORKS, usize::MAX), 0);
            let holds = holds.iter().filter_map(|row| read::<HoldRecord>(owner, row.value.resident()?).ok());
            probes.extend(holds.filter_map(|hold| hold.last.checked_add(1)));
            probes.extend(to.saturating_sub(PROBED_AT_THE_END)..to);
        }
        let probes = probes.into_iter().filter(|number| (from..=to).contains(number));
        let (mut missing, mut present) =
            (probes.filter(|number| is_missing(*number)).max()?, to.saturating_add(1));
        while present - missing > 1 {
            let middle = missing + (present - missing) / 2;
            if is_missing(middle) { missing = middle } else { present = middle }
        }
        Some(present)
    }
}

impl Stream {
    /// Reports that the item `number` is missing. Returns whether that is a new gap among the inherited items, in which
    /// case the stream now starts after it.
    pub(in crate::tree::streams) fn notice_gap(&self, chain: &Chain, number: u64) -> bool {
        let inheritance = chain.inheritance.as_ref();
        let is_removed =
            inheritance.is_some_and(|inheritance| inheritance.has_arrived && number <= inheritance.last);
        let is_new = is_removed && self.slot.gap.swap(number, Ordering::AcqRel) != number;
        if is_new {
            self.tree.0.streams.count_removal(false);
        }
        is_new
    }

    /// Returns the newest write of each origin among the epochs of `chain` and their items up to `last`.
    pub(in crate::tree::streams) fn writes_up_to(&self, chain: &Chain, last: u64) -> Vec<WriteRecord> {
        let rows = chain.stretches.iter().flat_map(|stretch| {
            let owner = stretch.path.as_deref().unwrap_or(self.path());
            let record = self.tree.stored_version(keys::of_part(owner, stretch.epoch, Part::Record));
            let item =
                self.tree.stored_version(stretch.item(self.path(), last.min(stretch.last.unwrap_or(last))));
            record.into_iter().chain(item)
        });
        newest_by_origin(rows)
    }

    /// Returns the newest write of each origin among the items from `first` on that a new fork shares. Returns `None` if
    /// some have not reached this site, which can happen during a `load` and in an eventual tree.
    pub(in crate::tree::streams) fn shared_writes(
        &self,
        shared: &[SharedRecord],
        first: u64,
    ) -> Option<Vec<WriteRecord>> {
        let with_items = shared.iter().filter(|part| part.last > part.after && part.last >= first);
        let last_write = |part: &SharedRecord| {
            self.tree.stored_version(keys::of_item(&part.path, part.epoch()?, part.last))
        };
        with_items.map(last_write).collect::<Option<Vec<_>>>().map(newest_by_origin)
    }
}

fn newest_by_origin(versions: impl IntoIterator<Item = Version>) -> Vec<WriteRecord> {
    let mut newest = BTreeMap::<OriginTag, Hlc>::new();
    for Version { hlc, origin } in versions {
        newest.entry(origin).and_modify(|known| *known = hlc.max(*known)).or_insert(hlc);
    }
    newest.into_iter().map(|(origin, hlc)| WriteRecord { origin: origin.get(), hlc: hlc.get() }).collect()
}
