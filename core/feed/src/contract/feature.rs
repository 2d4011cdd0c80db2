//! [`Feature`]: something that a tree uses and older versions do not support.
//!
//! A new feature is declared here, and named in the capabilities of the transport. Handshakes, local writes, received
//! records, seeds and repairs follow from that.

use crate::record::is_saga_key;
use crate::record::merged::{
    ContributionKind, EntryId, HiddenKey, Part, contributions, ends_with_digest, is_merged_key,
};

/// Something that a tree uses and older versions do not support. A tree gains a feature at its first use, and never
/// loses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Feature {
    /// Counters, collections and extended deadlines.
    Merge,
    /// Batches across trees, and sagas.
    CrossTree,
    /// Members and fields that do not fit into a key.
    LongMembers,
    /// The streams of the Redis port.
    RedisStreams,
    /// Deadlines that stay in force when other sites write the key concurrently.
    Deadlines,
}

impl Feature {
    /// Returns the features that this version supports.
    pub fn all() -> impl Iterator<Item = Self> {
        [Self::Merge, Self::CrossTree, Self::LongMembers, Self::RedisStreams, Self::Deadlines].into_iter()
    }

    /// Returns the name that is stored and shown in the status. Sites announce their support under the same name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Merge => "merge",
            Self::CrossTree => "cross-tree",
            Self::LongMembers => "long-members",
            Self::RedisStreams => "redis-streams",
            Self::Deadlines => "deadlines",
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
            Self::LongMembers => "long members and fields",
            Self::RedisStreams => "Redis streams",
            Self::Deadlines => "merged deadlines",
        }
    }

    /// Returns whether a tree must have the feature before it stores a record or a row with this key and value.
    #[inline]
    fn is_needed_by(self, key: &[u8], value: &[u8]) -> bool {
        match self {
            Self::Merge => is_merged_key(key),
            Self::CrossTree => is_saga_key(key),
            Self::LongMembers => {
                is_merged_key(key)
                    && ends_with_digest(key)
                    && contributions(value).any(|each| each.kind == ContributionKind::NAME)
            }
            // Looking at the place of the part's byte first saves parsing nearly all other keys.
            Self::RedisStreams => {
                key.iter().nth_back(EntryId::NAME_BYTES) == Some(&(Part::Stream as u8))
                    && HiddenKey::parse(key).is_some_and(|hidden| hidden.part == Part::Stream)
            }
            Self::Deadlines => {
                is_merged_key(key) && contributions(value).any(|each| each.kind.needs_deadlines_feature())
            }
        }
    }
}

/// A set of features, with one bit for each. The bits are never stored or sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FeatureSet(pub u32);

impl FeatureSet {
    /// Returns this set with `feature` added.
    #[must_use]
    pub const fn with(self, feature: Feature) -> Self {
        Self(self.0 | 1 << feature as u32)
    }

    /// Returns whether the set has `feature`.
    pub const fn contains(self, feature: Feature) -> bool {
        self.0 & 1 << feature as u32 != 0
    }

    /// Returns the features that a record or a row needs, and that are not in this set.
    #[inline]
    pub fn missing_for(self, key: &[u8], value: &[u8]) -> impl Iterator<Item = Feature> {
        Feature::all().filter(move |feature| !self.contains(*feature) && feature.is_needed_by(key, value))
    }
}
