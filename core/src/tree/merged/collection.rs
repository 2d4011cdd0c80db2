//! [`Collection`]: reads the elements of a set, map, sorted set or list within a transaction.

use std::borrow::Cow;
use std::ops::{Bound, Range};

use bytes::Bytes;

use super::error::OperationError;
use super::long_names::stored_name;
use super::overlay::{FoundElement, KeyPlace};
use super::transaction::Transaction;
use crate::id::Version;
use crate::record::merged::{
    HiddenKey, Part, SortName, contributions, element_value, long_name, score, score_order, sort_key,
};
use crate::tree::store::ValueType;

/// An element of a collection.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Element {
    /// The member or the field. For an item of a list, 24 bytes that sort in the order of the list.
    pub name: Bytes,
    /// The value of a field or a list item. Empty for a member.
    pub value: Bytes,
    /// The score of a member of a sorted set.
    pub score: Option<f64>,
    /// The newest write that counts towards the element.
    pub version: Version,
}

/// An element that borrows its data from a transaction.
#[derive(Clone, Copy, Debug)]
pub struct ElementRef<'t> {
    part: Part,
    name: &'t [u8],
    contributions: &'t [u8],
}

impl<'t> ElementRef<'t> {
    pub(super) fn new(part: Part, name: &'t [u8], contributions: &'t [u8]) -> Self {
        Self { part, name: long_name(name, contributions).unwrap_or(name), contributions }
    }

    fn of(part: Part, found: FoundElement<'t>) -> Self {
        Self::new(
            part,
            HiddenKey::parse(found.hidden_key).map_or(&[], |hidden| hidden.name),
            found.contributions,
        )
    }

    /// Returns the member or the field. For an item of a list, returns 24 bytes that sort in the order of the list.
    pub fn name(&self) -> &'t [u8] {
        self.name
    }

    /// Returns the value of a field or a list item. A counted field is decimal text, and a member has an empty value.
    pub fn value(&self) -> Cow<'t, [u8]> {
        if self.part == Part::SortedSet { Cow::Borrowed(&[]) } else { element_value(self.contributions) }
    }

    /// Returns the score of a member of a sorted set, and 0 for any other element.
    pub fn score(&self) -> f64 {
        if self.part == Part::SortedSet { score(self.contributions) } else { 0.0 }
    }

    /// Copies the element.
    pub fn to_element(self) -> Element {
        Element {
            name: Bytes::copy_from_slice(self.name),
            value: self.value().into_owned().into(),
            score: (self.part == Part::SortedSet).then(|| self.score()),
            version: contributions(self.contributions)
                .live()
                .map(|live| live.version())
                .max()
                .unwrap_or_default(),
        }
    }
}

/// The elements of one key. A key that does not exist is an empty collection.
///
/// Ranks start at 0. A list is ranked from front to back, and a sorted set by score and then by name. Sets and maps have
/// an arbitrary order. Access by name takes constant time, and access by rank takes logarithmic time.
#[derive(Clone, Copy, Debug)]
pub struct Collection<'t> {
    transaction: &'t Transaction<'t>,
    key: &'t [u8],
    place: KeyPlace,
    pub(super) part: Part,
    len: usize,
}

impl Transaction<'_> {
    /// Returns the elements of a key, which must be a collection of the given type or not exist.
    ///
    /// # Errors
    /// Returns `WrongType` if the key holds another type, and `Rejected` if this site does not store the key.
    pub fn collection<'t>(
        &'t self,
        key: &'t [u8],
        value_type: ValueType,
    ) -> Result<Collection<'t>, OperationError> {
        let place = self.locate(key);
        let info = self.typed_info(place, &self.parts(place), value_type)?;
        if info.is_none() {
            self.check_covers(key)?;
        }
        let (part, len) = info.map_or((value_type.part(), 0), |info| (info.part(), info.count));
        Ok(Collection { transaction: self, key, place, part, len })
    }

    /// Like [`collection`](Self::collection), but does not read a Redis stream as a map.
    ///
    /// # Errors
    /// Returns `WrongType` if the key holds another type.
    #[doc(hidden)]
    pub fn exact_collection<'t>(
        &'t self,
        key: &'t [u8],
        part: Part,
    ) -> Result<Collection<'t>, OperationError> {
        let found = self.collection(key, ValueType::of(part))?;
        if found.is_empty() || found.part == part {
            Ok(found)
        } else {
            Err(OperationError::WrongType(ValueType::Map))
        }
    }
}

impl<'t> Collection<'t> {
    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no elements, which means that the key does not exist.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn find(&self, name: &[u8]) -> Option<FoundElement<'t>> {
        let transaction = self.transaction;
        (self.len > 0).then(|| {
            transaction.overlay.element(transaction.state, self.key, self.part, &stored_name(self.key, name))
        })?
    }

    /// Returns the element with this name.
    pub fn get(&self, name: &[u8]) -> Option<ElementRef<'t>> {
        self.find(name).map(|found| ElementRef::of(self.part, found))
    }

    /// Returns the element with this rank.
    pub fn at(&self, rank: usize) -> Option<ElementRef<'t>> {
        let transaction = self.transaction;
        let found = (rank < self.len)
            .then(|| transaction.overlay.element_at(transaction.state, self.place, self.part, rank));
        found?.map(|found| ElementRef::of(self.part, found))
    }

    /// Returns the elements with these ranks. Ranks beyond the end are ignored. Use `rev` for the other direction.
    pub fn range(&self, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = ElementRef<'t>> + use<'t> {
        let collection = *self;
        (ranks.start..ranks.end.min(self.len)).filter_map(move |rank| collection.at(rank))
    }

    /// Returns a random element.
    pub fn random(&self) -> Option<ElementRef<'t>> {
        self.at(self.transaction.random_below(self.len))
    }

    /// Returns the rank of the element with this name.
    pub fn rank(&self, name: &[u8]) -> Option<usize> {
        let found = self.find(name)?;
        Some(self.count_before(sort_key(self.part, name, found.contributions, found.slot), found.sort_name()))
    }

    /// Returns the ranks of the members of a sorted set whose scores are within the bounds.
    pub fn score_ranks(&self, min: Bound<f64>, max: Bound<f64>) -> Range<usize> {
        let below = |score: f64| self.count_before(score_order(score), SortName::default());
        let up_to = |score: f64| self.count_before(score_order(score).saturating_add(1), SortName::default());
        let start = match min {
            Bound::Included(score) => below(score),
            Bound::Excluded(score) => up_to(score),
            Bound::Unbounded => 0,
        };
        let end = match max {
            Bound::Included(score) => up_to(score),
            Bound::Excluded(score) => below(score),
            Bound::Unbounded => self.len,
        };
        start..end.max(start)
    }

    pub(super) fn count_before(&self, sort_key: u64, name: SortName<'_>) -> usize {
        let transaction = self.transaction;
        transaction.overlay.rank(transaction.state, self.place, self.part, (sort_key, name)).min(self.len)
    }

    /// Visits about `count` elements in no particular order, starting at `cursor`. Returns the cursor for the next
    /// call. Cursors work as in [`Transaction::scan_keys`].
    pub fn scan(&self, cursor: u64, count: usize, visit: &mut dyn FnMut(ElementRef<'t>)) -> u64 {
        if self.is_empty() {
            return 0;
        }
        let (transaction, part) = (self.transaction, self.part);
        let mut visit = |found| visit(ElementRef::of(part, found));
        transaction.overlay.scan_elements(transaction.state, (self.place, part), (cursor, count), &mut visit)
    }
}
