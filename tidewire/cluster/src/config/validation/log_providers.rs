//! Checks the log providers that `[log]` and the trees name, and their `[log.NAME]` sections.

use std::collections::BTreeSet;

use tidewire_core::wal::file::FileSource;

use super::problems::Problems;
use crate::config::{ClusterConfig, Problem, Types};

impl ClusterConfig {
    pub(super) fn check_log_providers(&self, types: &Types, problems: &mut Problems<'_>) {
        let mut used = BTreeSet::from([types.default_log(&self.log)]);
        for (index, tree) in self.trees.iter().enumerate() {
            let Some(name) = tree.log_provider.as_deref() else { continue };
            let checked = if self.site.is_some() && name != FileSource::NAME {
                Err("cannot be combined with [site], which keeps all logs in its store; remove it".to_owned())
            } else {
                types.check_log_name(name)
            };
            match checked {
                Ok(()) => _ = used.insert(name),
                Err(message) => problems.push(Problem::new(format!("trees[{index}].log_provider"), message)),
            }
        }
        for name in self.log.providers.keys() {
            if name != FileSource::NAME && types.check_log_name(name).is_ok() {
                used.insert(name);
            } else if !types.has_given_log() && (name == FileSource::NAME || *name != self.log.provider) {
                // A program that passes in its provider may read sections of its own.
                let message = "is not a custom log provider of this program; remove the section";
                problems.push_relying_on(&["log"], Problem::new(format!("log.{name}"), message));
            }
        }
        for invalid in used.into_iter().filter_map(|name| types.log_source(name, &self.log).err()) {
            for (key, message) in invalid.problems() {
                problems.push_relying_on(&["log"], Problem::new(format!("log.{key}"), message.clone()));
            }
        }
    }

    /// Returns a warning for each `[log.NAME]` section that nothing in the file uses, because `provider` may be missing.
    pub(in crate::config) fn log_provider_warnings(&self) -> Vec<String> {
        let is_used = |name: &String| {
            self.log.provider == *name
                || self.known_trees().any(|tree| tree.log_provider.as_ref() == Some(name))
        };
        let warning = |name| {
            format!(
                "no tree in this file uses [log.{name}]; set log.provider or a tree's log_provider, unless it is meant \
                 for trees that are created by command"
            )
        };
        self.log.providers.keys().filter(|name| !is_used(name)).map(warning).collect()
    }
}
