//! [`SourceSettings`]: where a source runs, and when it confirms a position.

use std::time::Duration;

use tidewire_core::backoff::BackoffSettings;
use tidewire_core::id::ClusterId;

/// The settings that every type of source has.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceSettings {
    /// The site that runs the source first. Other sites with the same source are standbys, and can take it over. With
    /// `None`, the source runs on this site and has no standbys.
    pub owner: Option<ClusterId>,
    /// The number of sites, including this one, that must have stored a position before it is confirmed to the other
    /// system. The default is 2 if the source has standbys, and otherwise 1.
    pub min_replicas: Option<usize>,
    /// The pause after the first failure. It doubles with each further failure.
    pub backoff_min: Duration,
    /// The longest pause between two runs.
    pub backoff_max: Duration,
}

impl SourceSettings {
    pub(crate) fn backoff(&self) -> BackoffSettings {
        BackoffSettings { first: self.backoff_min, most: self.backoff_max, jitter_percent: 0 }
    }
}

impl Default for SourceSettings {
    fn default() -> Self {
        Self {
            owner: None,
            min_replicas: None,
            backoff_min: Duration::from_millis(100),
            backoff_max: Duration::from_secs(10),
        }
    }
}
