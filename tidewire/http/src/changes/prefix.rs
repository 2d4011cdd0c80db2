//! [`PrefixFilter`]: limits a change stream to the keys that start with a prefix.

use bytes::Bytes;
use tidewire_core::tree::Change;

/// The keys with a prefix. An empty prefix matches every key.
#[derive(Clone, Debug)]
pub(super) struct PrefixFilter {
    prefix: Bytes,
    /// The first key after all those with the prefix, if there is one.
    end: Option<Bytes>,
}

impl PrefixFilter {
    pub(super) fn new(prefix: Vec<u8>) -> Self {
        let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
        let end = last.map(|last| [&prefix[..last], &[prefix[last] + 1]].concat().into());
        Self { prefix: prefix.into(), end }
    }

    pub(super) fn matches(&self, key: &[u8]) -> bool {
        key.starts_with(&self.prefix)
    }

    /// Returns whether a change concerns the prefix. A range delete is clipped to it, so that a client that applies the
    /// change keeps the keys that it has from elsewhere.
    pub(super) fn narrow(&self, change: &mut Change) -> bool {
        match &mut change.end_key {
            Some(end) if !self.prefix.is_empty() => self.clip(&mut change.key, end),
            _ => self.matches(&change.key),
        }
    }

    fn clip(&self, from: &mut Bytes, to: &mut Bytes) -> bool {
        if *from < self.prefix {
            *from = self.prefix.clone();
        }
        if let Some(end) = self.end.as_ref().filter(|end| **end < *to) {
            *to = end.clone();
        }
        from < to
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clipped_range_has_exactly_its_keys_with_the_prefix() {
        let bytes = [0, 1, 254, 255];
        let pairs = bytes.into_iter().flat_map(|first| bytes.map(|second| vec![first, second]));
        let keys: Vec<Bytes> = pairs.chain(bytes.map(|byte| vec![byte])).map(Bytes::from).collect();
        for prefix in &keys {
            let filter = PrefixFilter::new(prefix.to_vec());
            for (from, to) in keys.iter().flat_map(|from| keys.iter().map(move |to| (from, to))) {
                let (mut start, mut end) = (from.clone(), to.clone());
                let is_kept = filter.clip(&mut start, &mut end);
                let found: Vec<_> = keys.iter().filter(|key| (&start..&end).contains(key)).collect();
                let expected: Vec<_> =
                    keys.iter().filter(|key| (from..to).contains(key) && key.starts_with(prefix)).collect();
                assert_eq!(
                    (is_kept, &found),
                    (!expected.is_empty(), &expected),
                    "{prefix:?} {from:?} {to:?}"
                );
            }
        }
    }
}
