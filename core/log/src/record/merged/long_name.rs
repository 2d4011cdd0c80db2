//! Members and fields that do not fit into a key.
//!
//! Such an element is stored under a digest of its name. Every write to it also writes the whole name, as a contribution
//! of the kind `NAME`, so the name survives whenever a value or a total survives a concurrent removal.

use super::contribution::{ContributionKind, contributions};
use super::key::HiddenKey;

/// The start of a digest. The SHA-256 of the name follows in hexadecimal.
pub const DIGEST_PREFIX: &str = "tidewire-sha256:";
/// The length of a digest.
pub const DIGEST_BYTES: usize = DIGEST_PREFIX.len() + 64;

/// Returns whether the name of an element is the digest of a long name.
#[inline]
pub fn is_name_digest(name: &[u8]) -> bool {
    name.len() == DIGEST_BYTES && name.starts_with(DIGEST_PREFIX.as_bytes())
}

/// Returns whether a stored name or a hidden key ends with a digest.
#[inline]
pub fn ends_with_digest(stored: &[u8]) -> bool {
    stored.last_chunk::<DIGEST_BYTES>().is_some_and(|end| is_name_digest(end))
}

/// Returns the whole name of a live element that is stored under a digest. `stored` is its stored name or hidden key.
#[inline]
pub fn long_name<'a>(stored: &[u8], encoded: &'a [u8]) -> Option<&'a [u8]> {
    if !ends_with_digest(stored) {
        return None;
    }
    contributions(encoded).live().find(|live| live.kind == ContributionKind::NAME).map(|name| name.value)
}

/// Orders the elements of one collection that have the same sort key. The default comes before all elements.
#[derive(Clone, Copy, Debug, Default)]
pub struct SortName<'a> {
    /// The hidden key of the element.
    pub key: &'a [u8],
    /// Its whole name, if the key has only a digest.
    pub long: Option<&'a [u8]>,
}

impl<'a> SortName<'a> {
    /// Returns the sort name of the entry with this hidden key and these contributions.
    #[inline]
    pub fn of(key: &'a [u8], encoded: &'a [u8]) -> Self {
        Self { key, long: long_name(key, encoded) }
    }

    /// Returns whether this element comes before `other`.
    #[inline]
    pub fn is_before(self, other: SortName<'_>) -> bool {
        if self.long.is_none() && other.long.is_none() {
            // The hidden keys of a collection differ only in the name.
            return self.key < other.key;
        }
        (self.name(), self.key) < (other.name(), other.key)
    }

    fn name(self) -> &'a [u8] {
        self.long.or_else(|| Some(HiddenKey::parse(self.key)?.name)).unwrap_or_default()
    }
}
