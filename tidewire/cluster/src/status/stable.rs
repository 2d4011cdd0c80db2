//! [`StableStatus`]: the stable frontier of one origin, as the status and the collector's report show it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_core::tree::OriginStability;

/// How far the writes of one origin have reached every site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct StableStatus {
    /// The HLC timestamp up to which every site has the origin's writes on disk.
    pub hlc: String,
    /// The site that is furthest behind, or `None` if every write that this site has is stable.
    pub held_by: Option<String>,
    /// How long the oldest write that is not stable has been waiting, in seconds. It is 0 if there is none.
    pub age_seconds: u64,
}

impl StableStatus {
    pub(crate) fn by_origin(origins: &[OriginStability]) -> BTreeMap<String, Self> {
        let status = |origin: &OriginStability| Self {
            hlc: origin.stable.to_string(),
            held_by: origin.held_by.as_ref().map(ToString::to_string),
            age_seconds: origin.age.as_secs(),
        };
        origins.iter().map(|origin| (origin.origin.clone(), status(origin))).collect()
    }
}
