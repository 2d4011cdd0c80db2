//! [`ValueType`]: plain values, counters and the four kinds of collections.

use crate::record::merged::Part;

/// The type of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ValueType {
    /// Bytes, of which the last write wins.
    Plain,
    /// A number to which the increments of all sites add up.
    Counter,
    /// Distinct members.
    Set,
    /// Fields with values. A Redis stream also reads as a map, from IDs to entries.
    Map,
    /// Distinct members, ordered by their scores.
    SortedSet,
    /// Items in the order in which they were pushed.
    List,
}

impl ValueType {
    /// Returns the name of the type in JSON and in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Counter => "counter",
            Self::Set => "set",
            Self::Map => "map",
            Self::SortedSet => "sorted_set",
            Self::List => "list",
        }
    }

    /// Returns whether values of this type have elements.
    pub const fn is_collection(self) -> bool {
        !matches!(self, Self::Plain | Self::Counter)
    }

    /// Returns the part of the hidden keys that hold a value of this type.
    #[doc(hidden)]
    pub const fn part(self) -> Part {
        match self {
            Self::Plain | Self::Counter => Part::Own,
            Self::Set => Part::Set,
            Self::Map => Part::Map,
            Self::SortedSet => Part::SortedSet,
            Self::List => Part::List,
        }
    }

    /// Returns the type whose contents are stored in `part`.
    #[doc(hidden)]
    pub const fn of(part: Part) -> Self {
        match part {
            Part::Own => Self::Counter,
            Part::Set => Self::Set,
            Part::Map | Part::Stream => Self::Map,
            Part::SortedSet => Self::SortedSet,
            Part::List => Self::List,
        }
    }
}
