//! [`KeyRange`]: a half-open range of keys.

use bytes::Bytes;

/// A range of keys with an inclusive start and an optional exclusive end. The default contains all keys.
///
/// # Examples
///
/// ```
/// # use tidewire_core_feed::feed::KeyRange;
/// let orders = KeyRange::with_prefix("order-");
/// assert!(orders.contains(b"order-17"));
/// assert!(!orders.after(b"order-17").contains(b"order-17"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    from: Bytes,
    before: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range that contains only `key`.
    pub fn one(key: impl Into<Bytes>) -> Self {
        let from = key.into();
        let before = Some(next(&from));
        Self { from, before }
    }

    /// Returns the range of all keys that start with `prefix`.
    pub fn with_prefix(prefix: impl Into<Bytes>) -> Self {
        let from = prefix.into();
        let mut before = from.to_vec();
        while before.pop_if(|last| *last == u8::MAX).is_some() {}
        let before = before.last_mut().map(|last| *last += 1).map(|()| before.into());
        Self { from, before }
    }

    /// Returns the range from `from` (inclusive) to `before` (exclusive).
    pub fn between(from: impl Into<Bytes>, before: impl Into<Bytes>) -> Self {
        Self { from: from.into(), before: Some(before.into()) }
    }

    /// Narrows the range to the keys greater than `key`.
    #[must_use]
    pub fn after(self, key: &[u8]) -> Self {
        Self { from: next(key).max(self.from), ..self }
    }

    /// Returns the key immediately before the range, if there is one, as passed to [`after`](Self::after).
    pub fn behind(&self) -> Option<&[u8]> {
        self.from.strip_suffix(&[0])
    }

    /// Returns whether `key` is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        !self.is_above(key) && self.before.as_ref().is_none_or(|before| key < before)
    }

    /// Returns the lowest key of the range.
    #[doc(hidden)]
    pub fn start(&self) -> &[u8] {
        &self.from
    }

    /// Returns whether the range extends as far as an element of `key` with the key `joined`. A range that ends directly
    /// after `key` includes all of its elements.
    #[doc(hidden)]
    pub fn reaches(&self, key: &[u8], joined: &[u8]) -> bool {
        self.before.as_deref().is_none_or(|before| joined < before || before.strip_suffix(&[0]) == Some(key))
    }

    /// Returns whether the range starts after `key`.
    pub fn is_above(&self, key: &[u8]) -> bool {
        key < self.from
    }

    /// Returns the key if the range contains exactly one.
    pub fn only(&self) -> Option<&Bytes> {
        let before = self.before.as_deref().and_then(|before| before.strip_suffix(&[0]));
        Some(&self.from).filter(|from| before == Some(from))
    }
}

/// Returns the smallest key greater than `key`.
fn next(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_stands_for_the_keys_that_begin_so_and_one_key_for_itself() {
        let keys: [&[u8]; 8] = [b"a", b"b", b"b\0", b"b\xff", b"b\xff\xff", b"b\xffz", b"c", b"\xff"];
        for prefix in [&b""[..], b"b", b"b\xff", b"\xff", b"\xff\xff", b"bb"] {
            let range = KeyRange::with_prefix(prefix);
            for key in keys {
                assert_eq!(range.contains(key), key.starts_with(prefix), "{prefix:?} {key:?}");
            }
        }
        for key in keys {
            let one = KeyRange::one(key);
            assert_eq!(one.only().map(|key| &key[..]), Some(key));
            assert!(keys.iter().all(|other| one.contains(other) == (*other == key)), "{key:?}");
            assert!(!one.after(key).contains(key));
        }
        let behind = KeyRange::with_prefix("b").after(b"b\0");
        let left: Vec<_> = keys.into_iter().filter(|key| behind.contains(key)).collect();
        assert_eq!((left.len(), behind.only()), (3, None));
    }
}
