//! [`Update`]: a put or a delete, as feeds and destinations receive it.

use bytes::Bytes;

use crate::id::Version;

/// A put or a delete of one key. Apply updates in the order in which they arrive, without comparing their versions.
///
/// Updates from a [`Typed`](super::Typed) have decoded values, and keys without its prefix. A counter arrives as a put
/// of its current total, and each element of a collection under a [key of its own](crate::tree::MergedChange::joined_key).
///
/// # Examples
/// ```
/// # use tidewire_core::tree::Update;
/// let mut copy = std::collections::BTreeMap::new();
/// for update in [Update::put("17", 40), Update::put("18", 25), Update::delete("17")] {
///     match update {
///         Update::Put { key, value, .. } => copy.insert(key, value),
///         Update::Delete { key, .. } => copy.remove(&key),
///     };
/// }
/// assert_eq!(copy.into_values().sum::<u32>(), 25);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update<T = Bytes> {
    /// The key has a new value.
    #[non_exhaustive]
    Put {
        /// The key.
        key: Bytes,
        /// The value.
        value: T,
        /// When the value expires, in milliseconds since 1970.
        deadline_ms: Option<u64>,
        /// The version of the write.
        version: Version,
    },
    /// The key has no value. It may not have had one before.
    #[non_exhaustive]
    Delete {
        /// The key.
        key: Bytes,
        /// The version of the write.
        version: Version,
    },
}

impl<T> Update<T> {
    /// Creates a put with no deadline and the default version, for testing code that applies updates.
    pub fn put(key: impl AsRef<[u8]>, value: T) -> Self {
        let key = Bytes::copy_from_slice(key.as_ref());
        Self::Put { key, value, deadline_ms: None, version: Version::default() }
    }

    /// Creates a delete with the default version, for testing code that applies updates.
    pub fn delete(key: impl AsRef<[u8]>) -> Self {
        Self::Delete { key: Bytes::copy_from_slice(key.as_ref()), version: Version::default() }
    }

    /// Returns the key.
    pub fn key(&self) -> &Bytes {
        let (Self::Put { key, .. } | Self::Delete { key, .. }) = self;
        key
    }
}
