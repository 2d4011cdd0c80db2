//! [`SharedSettings`]: the settings that `tidewire doctor` compares and `tidewire invite` copies.

use serde::{Deserialize, Serialize};

use crate::config::ClusterConfig;

/// The settings outside `[[trees]]` that should be the same on every site.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct SharedSettings {
    /// The maximum size of one write.
    pub max_record_bytes: u64,
    /// The tree whose streams are served under `/v1/stream`, if the configuration determines one.
    pub streams_tree: Option<String>,
    /// The trees that `SELECT` chooses on the Redis port, if the configuration determines them.
    pub redis_databases: Vec<String>,
    /// The keyspace events that the Redis port publishes from the start.
    pub keyspace_events: String,
}

impl SharedSettings {
    /// Returns the effective settings of a configuration.
    pub fn of(config: &ClusterConfig) -> Self {
        // The only tree of the file stays the default when others are created later.
        let only = if let [tree] = config.trees.as_slice() { Some(&tree.name) } else { None };
        Self {
            max_record_bytes: config.limits.max_record_bytes.get(),
            streams_tree: config.streams.tree.as_ref().or(only).cloned(),
            redis_databases: match config.redis.databases.as_slice() {
                [] => Vec::from_iter(only.cloned()),
                databases => databases.to_vec(),
            },
            keyspace_events: config.redis.keyspace_events.clone(),
        }
    }
}
