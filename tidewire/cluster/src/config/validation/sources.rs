//! The rules for `[[sources]]`.

use tidewire_core::id::{ClusterId, SinkName};

use super::cluster::{check_name, no_such_tree};
use super::problems::Problems;
use super::source_loops::database_of;
use crate::config::declaration::DeclaredSection;
use crate::config::{ClusterConfig, Problem, SourceConfig, Types};

impl ClusterConfig {
    pub(super) fn check_sources(&self, types: &Types, problems: &mut Problems<'_>) {
        let known = self.tree_names();
        for (index, source) in self.sources.iter().enumerate() {
            let at = |key: &str| format!("sources[{index}].{key}");
            // Sources are named like sinks.
            if let Err(error) = SinkName::new(&source.name) {
                problems.push(Problem::new(at("name"), error.to_string().replacen("sink", "source", 1)));
            }
            if let Some(owner) = &source.owner {
                check_name(&at("owner"), ClusterId::new(owner), problems);
            }
            source.check_bounds(&format!("sources[{index}]"), problems);
            if self.sources[..index].iter().any(|earlier| earlier.is_same_source(source)) {
                let message = format!(
                    "{:?} is listed twice for tree {:?}; give each source a unique name",
                    source.name, source.tree
                );
                problems.push(Problem::new(at("name"), message));
            }
            if !known.contains(&source.tree.as_str()) {
                let message = no_such_tree(&source.tree, &known);
                problems.push_relying_on(&["trees"], Problem::new(at("tree"), message));
            }
            if let Err(invalid) = types.source(source) {
                problems.extend(invalid.problems().iter().map(|(key, message)| {
                    Problem::new(at(if key.is_empty() { "type" } else { key }), message.clone())
                }));
            }
            let slot = replication_slot(source).filter(|_| !types.is_plugin_source(&source.kind));
            let mut earlier = self.sources[..index].iter();
            if let Some(other) = earlier.find(|other| slot.is_some() && replication_slot(other) == slot) {
                let message =
                    format!("source {} already uses this slot; give each source its own", other.name);
                problems.push(Problem::new(at("slot"), message));
            }
        }
        problems.extend(self.source_loops(&self.sinks, types));
        problems.extend(self.mode_mismatches(&self.sinks, types));
    }
}

/// Returns the server and the slot of a PostgreSQL source. All databases of a server share the names of slots.
fn replication_slot(source: &SourceConfig) -> Option<(String, &str)> {
    let (server, _) = database_of(&source.settings).filter(|_| source.kind == "postgres")?;
    Some((server, source.settings.get("slot")?.as_str()?))
}
