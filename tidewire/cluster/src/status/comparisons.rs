//! [`ComparisonStatus`]: the last result of a scheduled comparison.

use serde::{Deserialize, Serialize};

/// The last scheduled comparison of a tree with one of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct ComparisonStatus {
    /// The peer's id.
    pub peer: String,
    /// The interval between two comparisons, in seconds.
    pub every_seconds: u64,
    /// The age of the last result in seconds, or `None` if there has been none since this site started.
    pub age_seconds: Option<u64>,
    /// The number of keys that differed.
    pub differences: u64,
    /// Why the latest attempt had no result. The other fields then describe an earlier comparison.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl ComparisonStatus {
    /// Returns whether a comparison has been attempted since this site started.
    pub fn was_attempted(&self) -> bool {
        self.age_seconds.is_some() || self.error.is_some()
    }
}
