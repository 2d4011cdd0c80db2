//! [`TreeFeature`]: something that a tree uses and older versions do not support.

/// Something that a tree uses and older versions do not support. A tree gains a feature at its first use, and never
/// loses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TreeFeature {
    /// Counters, collections and extended deadlines.
    Merge,
    /// Batches across trees, and sagas.
    CrossTree,
}

impl TreeFeature {
    /// Returns the features that this version supports.
    pub fn all() -> impl Iterator<Item = Self> {
        [Self::Merge, Self::CrossTree].into_iter()
    }

    /// Returns the name that is stored and shown in the status. Sites announce their support under the same name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Merge => "merge",
            Self::CrossTree => "cross-tree",
        }
    }

    /// Returns the feature with this name, or `None` if this version does not support it.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::all().find(|feature| feature.name() == name)
    }

    /// Returns a description for messages, as a plural noun.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Merge => "merged values (counters, collections and extended deadlines)",
            Self::CrossTree => "batches across trees and sagas",
        }
    }
}
