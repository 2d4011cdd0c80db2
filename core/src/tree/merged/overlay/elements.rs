//! The elements of collections in an [`Overlay`]: access by name and by rank, and keeping their order current.

use super::order_delta::{AddedElement, OrderDelta, RankedElement};
use super::{EntryDraft, KeyPlace, OpenKey, Overlay, Span, stored_value};
use crate::record::merged::{HiddenKey, Part, SortName, contributions, sort_key};
use crate::tree::store::{ElementOrder, KeyTag, State};

/// The elements of sets and maps that have no slot yet sort after all others, from this number on.
const FIRST_NEW_SLOT: u64 = 1 << 32;

/// A live element.
#[derive(Clone, Copy, Debug)]
pub(in crate::tree::merged) struct FoundElement<'x> {
    pub(in crate::tree::merged) hidden_key: &'x [u8],
    pub(in crate::tree::merged) contributions: &'x [u8],
    /// The slot of its entry, or the number that stands in for it.
    pub(in crate::tree::merged) slot: u64,
}

impl<'x> FoundElement<'x> {
    pub(in crate::tree::merged) fn sort_name(&self) -> SortName<'x> {
        SortName::of(self.hidden_key, self.contributions)
    }
}

impl EntryDraft {
    fn sort_name<'x>(&self, key_bytes: &'x [u8]) -> SortName<'x> {
        SortName { key: self.key.of(key_bytes), long: self.long_name.map(|name| name.of(key_bytes)) }
    }
}

fn stored_order(state: &State, place: KeyPlace, part: Part) -> Option<&ElementOrder> {
    place.merged_key(state)?.order(part)
}

fn stored_element(state: &State, slot: u32) -> FoundElement<'_> {
    let hidden_key = state.entry(slot).key();
    FoundElement { hidden_key, contributions: stored_value(state, Some(slot)), slot: slot.into() }
}

fn is_live(element: &FoundElement<'_>) -> bool {
    contributions(element.contributions).live().next().is_some()
}

/// Returns the number of added elements before the place of a sort key and a name.
fn added_before(
    delta: &OrderDelta,
    entries: &[EntryDraft],
    key_bytes: &[u8],
    place: (u64, SortName<'_>),
) -> usize {
    delta.added.partition_point(|added| {
        added.sort_key < place.0
            || (added.sort_key == place.0 && entries[added.draft].sort_name(key_bytes).is_before(place.1))
    })
}

impl Overlay {
    fn find_element(&self, tag: KeyTag, hidden_key: &[u8]) -> Option<usize> {
        let is_it = |found: &(KeyTag, usize)| {
            found.0 == tag && self.entries[found.1].key.of(&self.key_bytes) == hidden_key
        };
        self.element_table.find(tag.hash(), is_it).map(|(_, entry)| *entry)
    }

    fn drafted_element<'x>(&'x self, state: &'x State, entry: usize) -> FoundElement<'x> {
        let draft = &self.entries[entry];
        FoundElement {
            hidden_key: draft.key.of(&self.key_bytes),
            contributions: self.contributions(state, entry),
            slot: draft.slot.map_or(FIRST_NEW_SLOT + entry as u64, u64::from),
        }
    }

    /// Returns the element in a slot, with the changes that the round has made to it.
    fn current_element<'x>(&'x self, state: &'x State, place: KeyPlace, slot: u32) -> FoundElement<'x> {
        let stored = stored_element(state, slot);
        let find = || self.find_element(KeyTag::of(stored.hidden_key), stored.hidden_key);
        self.is_changed(place).then(find).flatten().map_or(stored, |entry| self.drafted_element(state, entry))
    }

    /// Returns the live element with this name.
    pub(in crate::tree::merged) fn element<'x>(
        &'x self,
        state: &'x State,
        key: &[u8],
        part: Part,
        name: &[u8],
    ) -> Option<FoundElement<'x>> {
        let mut hidden_key = self.hidden_key.borrow_mut();
        hidden_key.clear();
        HiddenKey::encode(&mut hidden_key, key, part, name);
        let tag = KeyTag::of(&hidden_key);
        let found = match self.find_element(tag, &hidden_key) {
            Some(entry) => self.drafted_element(state, entry),
            None => stored_element(state, state.slot(tag, &hidden_key)?),
        };
        Some(found).filter(is_live)
    }

    fn source_of(&self, place: KeyPlace, part: Part, rank: usize) -> RankedElement {
        self.delta(place, part).map_or(RankedElement::Stored(rank), |delta| delta.at(rank))
    }

    /// Returns the element with this rank.
    pub(in crate::tree::merged) fn element_at<'x>(
        &'x self,
        state: &'x State,
        place: KeyPlace,
        part: Part,
        rank: usize,
    ) -> Option<FoundElement<'x>> {
        Some(match self.source_of(place, part, rank) {
            RankedElement::Draft(entry) => self.drafted_element(state, entry),
            RankedElement::Stored(rank) => {
                self.current_element(state, place, stored_order(state, place, part)?.slot_at(rank)?)
            }
        })
    }

    /// Returns the number of elements before the place of a sort key and a name.
    pub(in crate::tree::merged) fn rank(
        &self,
        state: &State,
        place: KeyPlace,
        part: Part,
        of: (u64, SortName<'_>),
    ) -> usize {
        let stored = stored_order(state, place, part).map_or(0, |order| state.rank_in(order, of.0, of.1));
        self.delta(place, part).map_or(stored, |delta| {
            delta.visible_among(stored) + added_before(delta, &self.entries, &self.key_bytes, of)
        })
    }

    /// Visits about `count` elements from the slot `cursor` on. Returns the next cursor, or 0 at the end.
    pub(in crate::tree::merged) fn scan_elements<'x>(
        &'x self,
        state: &'x State,
        (place, part): (KeyPlace, Part),
        (cursor, count): (u64, usize),
        visit: &mut dyn FnMut(FoundElement<'x>),
    ) -> u64 {
        let mut slots =
            stored_order(state, place, part).into_iter().flat_map(|order| order.slots_from(cursor));
        let stored = slots.by_ref().take(count.max(1)).map(|slot| self.current_element(state, place, slot));
        stored.filter(is_live).for_each(&mut *visit);
        if let Some(next) = slots.next() {
            return next.into();
        }
        let added = self.delta(place, part).into_iter().flat_map(|delta| &delta.added);
        let new = added.filter(|added| self.entries[added.draft].stored_sort_key.is_none());
        new.for_each(|added| visit(self.drafted_element(state, added.draft)));
        0
    }

    /// Returns the draft of a hidden entry, which is created if necessary.
    pub(in crate::tree::merged) fn hidden_entry(
        &mut self,
        state: &State,
        open: OpenKey,
        part: Part,
        name: &[u8],
    ) -> usize {
        if part == Part::Own {
            return self.own_entry(state, open);
        }
        let mut hidden_key = self.hidden_key.take();
        hidden_key.clear();
        HiddenKey::encode(&mut hidden_key, self.keys[open.draft].key.of(&self.key_bytes), part, name);
        let entry = self.element_entry(state, open, part, (&hidden_key, name.len()));
        self.hidden_key.replace(hidden_key);
        entry
    }

    /// Returns the draft of a key's own entry, which is created if necessary.
    pub(in crate::tree::merged) fn own_entry(&mut self, state: &State, open: OpenKey) -> usize {
        if let Some(own) = self.keys[open.draft].own {
            return own;
        }
        let slot = open.place.merged_key(state).and_then(|merged| merged.own);
        let hidden_key = if let Some(slot) = slot {
            state.entry(slot).key()
        } else {
            let buffer = self.hidden_key.get_mut();
            buffer.clear();
            HiddenKey::encode(buffer, self.keys[open.draft].key.of(&self.key_bytes), Part::Own, &[]);
            &buffer[..]
        };
        let key = Span::append(&mut self.key_bytes, hidden_key);
        let entry = self.push_entry(open.draft, key, Some(Part::Own), slot);
        self.keys[open.draft].own = Some(entry);
        entry
    }

    /// Returns the draft of the element with this rank, which is created if necessary.
    pub(in crate::tree::merged) fn entry_at(
        &mut self,
        state: &State,
        open: OpenKey,
        part: Part,
        rank: usize,
    ) -> Option<usize> {
        let rank = match self.source_of(open.place, part, rank) {
            RankedElement::Draft(entry) => return Some(entry),
            RankedElement::Stored(rank) => rank,
        };
        let hidden_key = state.entry(stored_order(state, open.place, part)?.slot_at(rank)?).key();
        Some(self.element_entry(state, open, part, (hidden_key, HiddenKey::parse(hidden_key)?.name.len())))
    }

    fn element_entry(
        &mut self,
        state: &State,
        open: OpenKey,
        part: Part,
        (hidden_key, name_bytes): (&[u8], usize),
    ) -> usize {
        let tag = KeyTag::of(hidden_key);
        if let Some(entry) = self.find_element(tag, hidden_key) {
            return entry;
        }
        let key = Span::append(&mut self.key_bytes, hidden_key);
        let entry = self.push_entry(open.draft, key, Some(part), state.slot(tag, hidden_key));
        self.element_table.insert_unique(tag.hash(), (tag, entry), |(tag, _)| tag.hash());
        self.entries[entry].name_bytes = name_bytes;
        let stored = self.current_sort_key(state, entry, part);
        let draft = &mut self.entries[entry];
        (draft.stored_sort_key, draft.sort_key) = (stored, stored);
        entry
    }

    /// Returns whether the element with this draft is live.
    pub(in crate::tree::merged) fn is_present(&self, entry: usize) -> bool {
        self.entries[entry].sort_key.is_some()
    }

    fn current_sort_key(&self, state: &State, entry: usize, part: Part) -> Option<u64> {
        let found = Some(self.drafted_element(state, entry)).filter(is_live)?;
        let name = &found.hidden_key[found.hidden_key.len() - self.entries[entry].name_bytes..];
        Some(sort_key(part, name, found.contributions, found.slot))
    }

    /// Moves an element to its place after its contributions have changed.
    pub(super) fn reorder(&mut self, state: &State, entry: usize, part: Part) {
        let after = self.current_sort_key(state, entry, part);
        let before = std::mem::replace(&mut self.entries[entry].sort_key, after);
        if before == after {
            return;
        }
        // The name must not change while the element is among the added ones, where it is found by that name.
        let is_added = before.is_some() && before != self.entries[entry].stored_sort_key;
        if part == Part::SortedSet && !is_added && self.entries[entry].long_name.is_none() {
            let long = self.drafted_element(state, entry).sort_name().long.map(<[u8]>::to_vec);
            self.entries[entry].long_name = long.map(|name| Span::append(&mut self.key_bytes, &name));
        }
        let Self { keys, entries, key_bytes, .. } = self;
        let draft = &entries[entry];
        let (owner, name) = (&mut keys[draft.owner], draft.sort_name(key_bytes));
        let order = stored_order(state, owner.place, part);
        let stored_rank =
            |sort_key, name: SortName<'_>| order.map_or(0, |order| state.rank_in(order, sort_key, name));
        let at = owner.deltas.iter().position(|delta| delta.part == part).unwrap_or_else(|| {
            owner.deltas.push(OrderDelta::new(part));
            owner.deltas.len() - 1
        });
        let delta = &mut owner.deltas[at];
        for (sort_key, arrives) in [(before, false), (after, true)] {
            let Some(sort_key) = sort_key else { continue };
            if Some(sort_key) == draft.stored_sort_key {
                delta.toggle(stored_rank(sort_key, SortName::of(name.key, stored_value(state, draft.slot))));
                continue;
            }
            let at = added_before(delta, entries, key_bytes, (sort_key, name));
            if arrives {
                delta.added.insert(
                    at,
                    AddedElement { sort_key, draft: entry, stored_before: stored_rank(sort_key, name) },
                );
            } else {
                delta.added.remove(at);
            }
        }
    }
}
