//! Identifiers and positions. Each has its own type, so that they cannot be confused.
//!
//! Ranges of positions are half-open: the end is the position of the next item. Only codecs use raw integers.

use std::fmt;
use std::str::FromStr;

use crate::error::{Error, ErrorKind};
use crate::limits::MAX_NAME_BYTES;

/// Implements `Serialize` and `Deserialize` through a type's text form.
#[macro_export]
macro_rules! serde_as_text {
    ($name:ty) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $raw:ty) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($raw);

        impl $name {
            /// The lowest value.
            pub const ZERO: Self = Self(0);

            /// Wraps a raw number. Intended for codecs and tests.
            pub const fn new(raw: $raw) -> Self {
                Self(raw)
            }

            /// Returns the raw number. Intended for codecs.
            pub const fn get(self) -> $raw {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

macro_rules! position {
    ($(#[$doc:meta])* $name:ident) => {
        number!($(#[$doc])* $name, u64);

        impl $name {
            /// Returns the next position.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }

            /// Returns the position `count` steps after this one.
            #[must_use]
            pub const fn advanced(self, count: u64) -> Self {
                Self(self.0 + count)
            }

            /// Returns the distance from `earlier` to this position, or zero if `earlier` is later.
            pub const fn since(self, earlier: Self) -> u64 {
                self.0.saturating_sub(earlier.0)
            }
        }
    };
}

position!(
    /// The position of a record in a partition at its origin. Offsets count up from 0 and are never reused.
    Offset
);
position!(
    /// A log sequence number: the position of a record in this site's log of a tree. LSNs follow commit order across
    /// all partitions and origins.
    Lsn
);
position!(
    /// The number of a group in this site's log of a tree. Groups are numbered consecutively.
    GroupSequence
);
number!(
    /// A partition of a tree.
    PartitionId,
    u16
);
number!(
    /// The compact form of a site's name in stored and transmitted data: its 64-bit xxh3 hash.
    OriginTag,
    u64
);
number!(
    /// The compact form of a tree's name in the records of a batch across trees: its 64-bit xxh3 hash.
    TreeTag,
    u64
);
number!(
    /// A random id given to a log when it is created. Positions of different incarnations are never compared.
    Incarnation,
    u64
);
number!(
    /// A random id for one run of a site's process.
    BootId,
    u64
);
number!(
    /// The number that the receiver assigns to one session of a link.
    SessionNumber,
    u64
);
number!(
    /// The number of a lease grant. Each grant has a higher number, and none is reused.
    Epoch,
    u64
);
number!(
    /// A random id that a sink receives when it starts from scratch. Zero means none.
    SinkInstance,
    u64
);
position!(
    /// The number of a page within a session.
    PageId
);
position!(
    /// The number of the last seed that a tree has applied. It is zero before the first seed and increases with each
    /// one.
    SeedNumber
);

/// A hybrid logical clock reading: 48 bits of milliseconds since the Unix epoch, followed by a 16-bit counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hlc(u64);

impl Hlc {
    /// The reading before every write.
    pub const ZERO: Self = Self(0);
    /// The reading after every possible write.
    pub const MAX: Self = Self(u64::MAX);

    /// Wraps a raw reading. Intended for codecs and tests.
    pub const fn new(raw: u64) -> Self {
        Self(raw)
    }

    /// Returns the raw reading. Intended for codecs.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the first reading of the given millisecond. Times that exceed 48 bits saturate.
    pub const fn from_millis(millis: u64) -> Self {
        const LAST: u64 = (1 << 48) - 1;
        Self((if millis > LAST { LAST } else { millis }) << 16)
    }

    /// Returns the time of this reading in milliseconds since the Unix epoch.
    pub const fn millis(self) -> u64 {
        self.0 >> 16
    }

    /// Returns the next reading. A full counter carries into the next millisecond.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for Hlc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The version of a write, ordered by HLC and then by origin tag. On every site, the write of a key with the greatest
/// version wins.
///
/// A version converts to and from text, also with serde. The texts sort in the same order as the versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The time at which the write was committed at its origin.
    pub hlc: Hlc,
    /// The site where the write was first committed.
    pub origin: OriginTag,
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v1-{:016x}-{:016x}", self.hlc.get(), self.origin.get())
    }
}

impl FromStr for Version {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let number = |digits: &str| u64::from_str_radix(digits, 16).ok().filter(|_| digits.len() == 16);
        let parsed =
            text.strip_prefix("v1-").and_then(|rest| rest.split_once('-')).and_then(|(hlc, origin)| {
                Some(Self { hlc: Hlc::new(number(hlc)?), origin: OriginTag::new(number(origin)?) })
            });
        parsed.ok_or_else(|| Error::new(ErrorKind::Invalid, format!("{text:?} is not the text of a version")))
    }
}

serde_as_text!(Version);

/// The permanent identity of a write, which is the same on every site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The site where the write was first committed.
    pub origin: OriginTag,
    /// The incarnation of the origin's log.
    pub incarnation: Incarnation,
    /// The partition of the key.
    pub partition: PartitionId,
    /// The position in that partition.
    pub offset: Offset,
}

fn check_name(what: &str, name: &str) -> Result<(), Error> {
    let first = name.bytes().next().is_some_and(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
    let rest = name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"_.-".contains(&b));
    if first && rest && name.len() <= MAX_NAME_BYTES {
        return Ok(());
    }
    Err(Error::new(
        ErrorKind::Invalid,
        format!(
            "{what} name {name:?} must match [a-z0-9][a-z0-9_.-]{{0,62}}: lower-case letters, digits, '_', \
             '.' and '-', at most {MAX_NAME_BYTES} characters"
        ),
    ))
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(std::sync::Arc<str>);

        impl $name {
            /// Validates and wraps a name. A name has 1 to 63 characters from `a-z`, `0-9`, `_`, `.` and `-`, and its
            /// first character is alphanumeric.
            ///
            /// # Errors
            /// Returns `Invalid` if the name breaks these rules.
            pub fn new(name: impl AsRef<str>) -> Result<Self, Error> {
                check_name($what, name.as_ref())?;
                Ok(Self(name.as_ref().into()))
            }

            /// Returns the name as a string slice.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl FromStr for $name {
            type Err = Error;

            fn from_str(text: &str) -> Result<Self, Error> {
                Self::new(text)
            }
        }
    };
}

name!(
    /// The name of a site, as set by `cluster.id`. A site has one clock and one data directory.
    ///
    /// # Examples
    /// ```
    /// # use tidewire_core_log::id::ClusterId;
    /// let site = ClusterId::new("eu-west")?;
    /// assert_eq!(site.as_str(), "eu-west");
    /// assert!(ClusterId::new("EU West").is_err());
    /// # Ok::<(), tidewire_core_log::error::Error>(())
    /// ```
    ClusterId,
    "cluster"
);
name!(
    /// The name of a tree. A tree is a key space, and the unit of configuration, replication and retention.
    ///
    /// # Examples
    /// ```
    /// # use tidewire_core_log::id::TreeName;
    /// let tree: TreeName = "orders".parse()?;
    /// assert_eq!(tree.to_string(), "orders");
    /// assert!(TreeName::new("orders/eu").is_err());
    /// # Ok::<(), tidewire_core_log::error::Error>(())
    /// ```
    TreeName,
    "tree"
);
name!(
    /// The name of a tree's sink. The sink's position is stored under this name.
    SinkName,
    "sink"
);
name!(
    /// The name of a named reader, for which the tree retains its log.
    ReaderName,
    "reader"
);

impl ClusterId {
    /// Returns the tag that represents this site in stored and transmitted data.
    pub fn tag(&self) -> OriginTag {
        OriginTag::new(xxhash_rust::xxh3::xxh3_64(self.0.as_bytes()))
    }
}

impl TreeName {
    /// Returns the tag that represents this tree in the records of a batch across trees.
    pub fn tag(&self) -> TreeTag {
        TreeTag::of(self.as_str())
    }
}

impl TreeTag {
    /// Returns the tag of the tree with this name.
    pub fn of(name: &str) -> Self {
        Self(xxhash_rust::xxh3::xxh3_64(name.as_bytes()))
    }

    /// Returns the text that stands for a tree whose name is unknown: `#` and the tag in hexadecimal. It is never a
    /// valid name.
    pub fn placeholder(self) -> String {
        format!("#{:016x}", self.0)
    }
}

impl PartitionId {
    /// Returns the partition of `key`: its FNV-1a hash modulo the number of partitions.
    pub fn of(key: &[u8], partitions: u16) -> Self {
        let hash = key.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        let partitions = u64::from(partitions.max(1));
        // A division takes as long as hashing a short key.
        let index = if partitions.is_power_of_two() { hash & (partitions - 1) } else { hash % partitions };
        Self(u16::try_from(index).expect("a remainder of a u16 fits a u16"))
    }

    /// Returns the partition number as an array index.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_partition_of_a_key_is_fnv1a_of_its_bytes() {
        // Published test vectors of FNV-1a, 64 bit: "" and "a" and "foobar".
        assert_eq!(PartitionId::of(b"", 64).get(), (0xcbf29ce484222325_u64 % 64) as u16);
        assert_eq!(PartitionId::of(b"a", 61).get(), (0xaf63dc4c8601ec8c_u64 % 61) as u16);
        assert_eq!(PartitionId::of(b"foobar", 59).get(), (0x85944171f73967e8_u64 % 59) as u16);
    }

    #[test]
    fn names_outside_the_contract_are_refused_with_the_rule() {
        for bad in ["", "-a", "A", "a b", "ä", &"x".repeat(64)] {
            let error = ClusterId::new(bad).expect_err(bad);
            assert!(error.to_string().contains("[a-z0-9]"), "{error}");
        }
        assert!(TreeName::new("orders.v2_eu-west").is_ok());
        assert!(TreeName::new("x".repeat(63)).is_ok());
    }

    #[test]
    fn a_full_counter_moves_into_the_next_millisecond() {
        let last = Hlc::new(Hlc::from_millis(7).get() | 0xffff);
        assert_eq!(last.millis(), 7);
        assert_eq!(last.next(), Hlc::from_millis(8));
    }

    #[test]
    fn versions_order_by_clock_then_origin() {
        let v = |h, o| Version { hlc: Hlc::new(h), origin: OriginTag::new(o) };
        assert!(v(2, 0) > v(1, 9));
        assert!(v(2, 1) > v(2, 0));
    }
}
