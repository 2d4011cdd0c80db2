//! [`SmallMap`], an ordered map that is cheap to compile.
//!
//! The compiler generates a whole B-tree for every pair of key and value types, and a sort for every `collect` into one.
//! A sorted `Vec` takes about a tenth of that time to compile, and iterates in the same order.
//!
//! Use it for maps with one entry per site, tree, sink or partition. Inserting takes linear time, so keep `BTreeMap`
//! wherever data decides the size, as with keys, streams, consumers and tables. Also keep it in public signatures, and
//! for the types of map that those already use, since they are compiled anyway.

mod iter;
#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::{Index, RangeInclusive};

pub use iter::{IntoKeys, IntoValues, Iter, IterMut, Keys, Values, ValuesMut};

/// A map whose entries are sorted by key. Its methods behave like those of `BTreeMap` with the same names.
#[derive(Clone, PartialEq, Eq)]
pub struct SmallMap<K, V>(Vec<(K, V)>);

/// A binary search that is not generic, so that all types of map share it. `compare` orders an entry against the target.
#[inline]
fn search(len: usize, compare: &dyn Fn(usize) -> Ordering) -> Result<usize, usize> {
    let (mut low, mut high) = (0, len);
    while low < high {
        let middle = low + (high - low) / 2;
        match compare(middle) {
            Ordering::Less => low = middle + 1,
            Ordering::Equal => return Ok(middle),
            Ordering::Greater => high = middle,
        }
    }
    Err(low)
}

// These methods use `match` instead of combinators, because each closure would be more code for each type of map.
impl<K, V> SmallMap<K, V> {
    /// Creates an empty map.
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if there are no entries.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Iterates over the entries.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.0.iter())
    }

    /// Iterates over the entries, with mutable values.
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut(self.0.iter_mut())
    }

    /// Iterates over the keys.
    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.0.iter())
    }

    /// Iterates over the values.
    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.0.iter())
    }

    /// Iterates over the values mutably.
    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.0.iter_mut())
    }

    /// Turns the map into its keys.
    pub fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self.0.into_iter())
    }

    /// Turns the map into its values.
    pub fn into_values(self) -> IntoValues<K, V> {
        IntoValues(self.0.into_iter())
    }

    /// Removes the entries for which `keep` returns `false`.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.retain_with(&mut keep);
    }

    /// Compiled once for each type of map, instead of once for each caller of `retain`.
    fn retain_with(&mut self, keep: &mut dyn FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keep(key, value));
    }

    /// Removes and returns the entries whose key is `wanted`.
    pub fn extract(&mut self, wanted: impl Fn(&K) -> bool) -> Vec<(K, V)> {
        self.0.extract_if(.., |(key, _)| wanted(key)).collect()
    }

    /// Returns the index of `key`, or the index at which it belongs.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        let entries = self.0.as_slice();
        search(entries.len(), &|index| entries[index].0.borrow().cmp(key))
    }

    /// Returns `true` if there is an entry for `key`.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    /// Returns the value of `key`.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        match self.find(key) {
            Ok(index) => Some(&self.0.as_slice()[index].1),
            Err(_) => None,
        }
    }

    /// Returns the value of `key` mutably.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        match self.find(key) {
            Ok(index) => Some(&mut self.0.as_mut_slice()[index].1),
            Err(_) => None,
        }
    }

    /// Removes the entry for `key`, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        match self.find(key) {
            Ok(index) => Some(self.0.remove(index).1),
            Err(_) => None,
        }
    }
}

impl<K: Ord, V> SmallMap<K, V> {
    /// Sets the value of `key`, and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(index) => Some(std::mem::replace(&mut self.0.as_mut_slice()[index].1, value)),
            Err(index) => {
                self.0.insert(index, (key, value));
                None
            }
        }
    }

    /// Iterates over the entries whose keys are in `keys`.
    pub fn range(&self, keys: RangeInclusive<K>) -> Iter<'_, K, V> {
        let (Ok(start) | Err(start)) = self.find(keys.start());
        let end = match self.find(keys.end()) {
            Ok(index) => index + 1,
            Err(index) => index,
        };
        Iter(self.0[start..end].iter())
    }

    /// Finds the place of `key`, so that a missing value can be inserted.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { place: self.find(&key), entries: &mut self.0, key }
    }
}

/// The place of one key in a [`SmallMap`], which may or may not have a value.
pub struct Entry<'a, K, V> {
    entries: &'a mut Vec<(K, V)>,
    place: Result<usize, usize>,
    key: K,
}

impl<'a, K, V> Entry<'a, K, V> {
    /// Returns the value, after inserting the result of `create` if there was none.
    pub fn or_insert_with(self, create: impl FnOnce() -> V) -> &'a mut V {
        let (Ok(index) | Err(index)) = self.place;
        if self.place.is_err() {
            self.entries.insert(index, (self.key, create()));
        }
        &mut self.entries.as_mut_slice()[index].1
    }

    /// Returns the value, after inserting `value` if there was none.
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    /// Returns the value, after inserting the default if there was none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    /// Changes the value if there is one.
    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Ok(index) = self.place {
            change(&mut self.entries.as_mut_slice()[index].1);
        }
        self
    }
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SmallMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SmallMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SmallMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SmallMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SmallMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}
