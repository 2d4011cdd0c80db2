//! The rules for `[stores.NAME]`, and for the settings that refer to a store.

use super::problems::Problems;
use crate::config::{ClusterConfig, Problem, Types};

impl ClusterConfig {
    pub(super) fn check_stores(&self, types: &Types, problems: &mut Problems<'_>) {
        for (name, section) in &self.stores {
            let path = format!("stores.{name}");
            // A dot would make the section's header look like a nested table.
            let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
            if !(1..=63).contains(&name.len()) || !name.bytes().all(is_allowed) {
                let message =
                    "is not a valid name for a store; use up to 63 lowercase letters, digits, '-' and '_'";
                problems.push(Problem::new(&path, message));
            }
            if let Err(invalid) = types.validate_store(section) {
                problems.extend(invalid.problems().iter().map(|(key, message)| {
                    let key = if key.is_empty() { path.clone() } else { format!("{path}.{key}") };
                    Problem::new(key, message.clone())
                }));
            }
        }
        if let Some(name) = &self.backup.store {
            self.check_store_name("backup.store", name, types, problems);
            if self.backup.dir.is_some() {
                let message = "cannot be combined with backup.dir; remove one of them";
                problems.push(Problem::new("backup.store", message));
            }
        }
    }

    /// Checks that the setting `key` refers to a store that exists.
    pub(super) fn check_store_name(&self, key: &str, name: &str, types: &Types, problems: &mut Problems<'_>) {
        if !types.store_names(self).contains(&name) {
            problems.push_relying_on(&["stores"], Problem::new(key, types.no_such_store(self, name)));
        }
    }
}
