//! [`HiddenKey`]: the key of an entry that holds a part of a merged value.

use std::borrow::Cow;

use super::entry_id::EntryId;
use crate::id::Version;

/// The prefix of every hidden key of a merged value: the prefix that streams reserve, followed by `m`.
pub const MERGED_KEYS: [u8; 9] = [0xff, 0x8f, 0xf0, 0x6a, 0x43, 0xaa, 0x9d, 0xfc, b'm'];
/// The first key after all hidden keys of merged values.
pub const AFTER_MERGED_KEYS: [u8; 9] = [0xff, 0x8f, 0xf0, 0x6a, 0x43, 0xaa, 0x9d, 0xfc, b'n'];

/// Returns whether `key` is in the range of hidden keys of merged values.
#[inline]
pub fn is_merged_key(key: &[u8]) -> bool {
    key.starts_with(&MERGED_KEYS)
}

/// Returns the key that users know an entry by: the key inside a hidden key, and otherwise `key` itself.
#[inline]
pub fn visible_key(key: &[u8]) -> Cow<'_, [u8]> {
    HiddenKey::parse(key).map_or(Cow::Borrowed(key), |hidden| hidden.key)
}

/// The part of a merged value that an entry holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Part {
    /// The key's own entry, with its totals and deadlines.
    Own = b'k',
    /// A field of a map.
    Map = b'm',
    /// A member of a sorted set.
    SortedSet = b'z',
    /// A member of a set.
    Set = b's',
    /// An item of a list.
    List = b'l',
    /// An entry or the head of a Redis stream.
    Stream = b'x',
}

impl Part {
    /// The parts of collections. If a key has elements of several, the first one is visible.
    pub const COLLECTIONS: [Self; 5] = [Self::Map, Self::SortedSet, Self::Set, Self::List, Self::Stream];

    fn from_byte(byte: u8) -> Option<Self> {
        Self::COLLECTIONS.into_iter().chain([Self::Own]).find(|part| *part as u8 == byte)
    }
}

/// A decoded hidden key. Encoded keys sort by `key`, then by the byte of `part`, then by `name`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HiddenKey<'a> {
    /// The key of the merged value. It is copied only if it contains a zero byte.
    pub key: Cow<'a, [u8]>,
    /// The part of the value.
    pub part: Part,
    /// The name of the element, which is empty for [`Part::Own`].
    pub name: &'a [u8],
}

impl<'a> HiddenKey<'a> {
    /// Decodes a hidden key. Returns `None` for any other key, and for a malformed one.
    #[inline]
    pub fn parse(encoded: &'a [u8]) -> Option<Self> {
        Self::parse_after_prefix(encoded.strip_prefix(&MERGED_KEYS)?)
    }

    fn parse_after_prefix(mut rest: &'a [u8]) -> Option<Self> {
        let mut unescaped = Vec::new();
        let (last, rest) = loop {
            let zero = memchr::memchr(0, rest)?;
            match rest.get(zero + 1)? {
                0 => break (&rest[..zero], &rest[zero + 2..]),
                0xff => unescaped.extend_from_slice(&rest[..=zero]),
                _ => return None,
            }
            rest = &rest[zero + 2..];
        };
        let key = if unescaped.is_empty() {
            Cow::Borrowed(last)
        } else {
            unescaped.extend_from_slice(last);
            Cow::Owned(unescaped)
        };
        let (part, name) = rest.split_first()?;
        let part = Part::from_byte(*part)?;
        let name_fits = match part {
            Part::Own => name.is_empty(),
            Part::List => name.len() == ItemName::BYTES,
            Part::Stream => name.len() == EntryId::NAME_BYTES,
            Part::Map | Part::SortedSet | Part::Set => true,
        };
        (name_fits && !key.is_empty()).then_some(Self { key, part, name })
    }

    /// Appends a hidden key to `out`.
    pub fn encode(out: &mut Vec<u8>, key: &[u8], part: Part, name: &[u8]) {
        Self::encode_prefix(out, key);
        out.extend_from_slice(&[0, 0, part as u8]);
        out.extend_from_slice(name);
    }

    /// Returns the number of bytes that [`encode`](Self::encode) appends.
    pub fn encoded_len(key: &[u8], name: &[u8]) -> usize {
        MERGED_KEYS.len() + key.len() + memchr::memchr_iter(0, key).count() + 3 + name.len()
    }

    /// Returns the lowest bound of the hidden keys of `key` and of all greater keys.
    pub fn first_of(key: &[u8]) -> Vec<u8> {
        let mut bound = Vec::new();
        Self::encode_prefix(&mut bound, key);
        bound
    }

    /// Returns a bound that is above the hidden keys of `key`, and below those of all greater keys.
    pub fn after(key: &[u8]) -> Vec<u8> {
        let mut bound = Self::first_of(key);
        bound.extend_from_slice(&[0, 1]);
        bound
    }

    fn encode_prefix(out: &mut Vec<u8>, mut key: &[u8]) {
        out.extend_from_slice(&MERGED_KEYS);
        while let Some(zero) = memchr::memchr(0, key) {
            out.extend_from_slice(&key[..=zero]);
            out.push(0xff);
            key = &key[zero + 1..];
        }
        out.extend_from_slice(key);
    }
}

/// The name of a list item. Encoded names sort in the order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ItemName {
    /// The place in the list. A push takes the place before the first item or after the last one.
    pub place: i64,
    /// The write that pushed the item, which orders concurrent pushes to the same place.
    pub version: Version,
}

impl ItemName {
    /// The length of an encoded name.
    pub const BYTES: usize = 24;

    /// Encodes the name.
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..8].copy_from_slice(&(self.place ^ i64::MIN).to_be_bytes());
        bytes[8..16].copy_from_slice(&self.version.hlc.get().to_be_bytes());
        bytes[16..].copy_from_slice(&self.version.origin.get().to_be_bytes());
        bytes
    }

    /// Returns the place in an encoded name.
    pub fn place_of(name: &[u8]) -> Option<i64> {
        name.first_chunk().map(|place| i64::from_be_bytes(*place) ^ i64::MIN)
    }
}
