//! `[redis]`: the databases of the Redis port, and the warnings about its settings.

use crate::config::ClusterConfig;
use crate::config::declaration::settings;

settings! {
    /// The `[redis]` section: the databases of the Redis port, which `listen.redis` turns on.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct RedisSettings {
        /// The trees that SELECT 0, SELECT 1 and so on choose. Default: the only tree.
        ///
        /// Each tree may appear once. Commands for a tree that does not exist fail until it is created.
        pub databases: Vec<String> = Vec::new(),
        /// The keyspace events that each database publishes from the start: any of the flags gxKE.
        ///
        /// See docs/data/redis.md#keyspace-events.
        pub keyspace_events: String = String::new(),
    }
}

impl Default for RedisSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

impl ClusterConfig {
    /// Returns the warnings about the Redis port. A missing tree is not an error, because trees can be created and
    /// deleted at run time.
    pub(super) fn redis_warnings(&self) -> Vec<String> {
        if self.listen.redis.is_none() {
            return Vec::new();
        }
        let mut warnings = Vec::new();
        if self.redis.databases.is_empty() && self.known_trees().count() > 1 {
            let message = "there are several trees, so Redis commands fail until redis.databases names one";
            warnings.push(message.to_owned());
        }
        for name in self.redis.databases.iter().filter(|name| !self.tree_names().contains(&name.as_str())) {
            warnings.push(format!(
                "redis.databases names the tree {name}, which is not under [[trees]]; commands for it fail until it \
                 is created"
            ));
        }
        warnings
    }
}
