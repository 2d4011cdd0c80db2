//! `[[trees]]`: the settings of one tree.

use serde::{Deserialize, Serialize};
use tidewire_core::limits::{DEFAULT_PARTITIONS, MAX_PARTITIONS};
use tidewire_core::record::{Interest, InterestError};

use super::log::retention_bounds;
use crate::config::bounds::{between, bytes, gib, hours, mib, seconds};
use crate::config::declaration::settings;
use crate::config::{ByteSize, HumanDuration};

/// How concurrent writes of one key become one value. Pinned when the tree is created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Merge {
    /// The write with the greatest version wins.
    #[default]
    Lww,
}

/// Which dependencies a write of another cluster waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// It becomes visible after everything that its writer had seen.
    #[default]
    Causal,
    /// It becomes visible when it arrives, in its origin's order.
    Eventual,
}

/// How to handle a write of another cluster whose dependencies do not arrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OnStall {
    /// It waits for them, however long.
    #[default]
    Wait,
    /// After `apply_after` it becomes visible without them, counted and shown.
    ApplyAfter,
}

settings! {
    /// One of `[[trees]]`.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct TreeConfig {
        #[required]
        /// Required. [a-z0-9][a-z0-9_.-]{0,62}
        pub name: String,
        /// 1 to 64; pinned when the tree is created.
        #[bounds(between(1, MAX_PARTITIONS))]
        pub partitions: u16 = DEFAULT_PARTITIONS,
        /// "lww": the last writer wins. Pinned when the tree is created.
        pub merge: Merge = Merge::default(),
        /// "causal" or "eventual".
        pub consistency: Consistency = Consistency::default(),
        /// A write whose dependencies do not come: "wait", or "apply_after" shows it without them.
        pub on_stall: OnStall = OnStall::default(),
        /// How long it waits where on_stall = "apply_after".
        #[bounds(between(seconds(1), hours(24)))]
        pub apply_after: HumanDuration = seconds(30),
        /// Records that can never be applied here, parked; "0B": refused instead.
        ///
        /// Dead letters are held in the metadata store and in memory, so their size is limited.
        #[bounds(between(bytes(0), gib(1)))]
        pub dead_letter_bytes: ByteSize = mib(16),
        /// Key prefixes to hold; empty: all. Fewer drop the rest at the next start, more take a seed.
        pub interest: Vec<String> = Vec::new(),
        /// How often the way to each peer is measured, also while nothing is written; 0s: never.
        #[listed_after(consistency)]
        pub canary: HumanDuration = seconds(0),
        /// As in [log], for this tree alone; default: that.
        #[bounds(retention_bounds())]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub wal_retention: Option<HumanDuration> = None,
        /// As in [log], for this tree alone; default: that.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub wal_max_bytes: Option<ByteSize> = None,
    }
}

impl TreeConfig {
    /// A tree with the defaults.
    pub fn new(name: impl Into<String>) -> Self {
        Self::with_defaults(name.into())
    }

    /// Which keys are held.
    ///
    /// # Errors
    /// When a prefix cannot be, or there are too many.
    pub fn interest(&self) -> Result<Interest, InterestError> {
        Interest::new(self.interest.iter().cloned())
    }
}
