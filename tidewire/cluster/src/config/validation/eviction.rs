//! Finds the sources and sinks of a configuration that conflict with `evict_above`.

use std::collections::BTreeMap;

use tidewire_core::tree::EvictionTerms;

use crate::config::{ClusterConfig, TreeConfig};

impl TreeConfig {
    pub(crate) fn eviction_terms(&self) -> EvictionTerms {
        EvictionTerms {
            budget: self.evict_above.map_or(0, |budget| budget.get()),
            includes_sinks: self.evict_from_sinks == Some(true),
            ..EvictionTerms::default()
        }
    }
}

impl ClusterConfig {
    /// Returns the terms of all trees that the configuration mentions, in one pass.
    pub(crate) fn all_eviction_terms(&self) -> BTreeMap<&str, EvictionTerms> {
        let mut terms: BTreeMap<_, _> =
            self.trees.iter().map(|tree| (tree.name.as_str(), tree.eviction_terms())).collect();
        for source in &self.sources {
            terms.entry(source.tree.as_str()).or_default().has_source = true;
        }
        for sink in &self.sinks {
            terms.entry(sink.tree.as_str()).or_default().has_sink = true;
        }
        terms
    }

    pub(crate) fn eviction_terms(&self, tree: &str) -> EvictionTerms {
        let settings = self.trees.iter().find(|settings| settings.name == tree);
        EvictionTerms {
            has_source: self.sources.iter().any(|source| source.tree == tree),
            has_sink: self.sinks.iter().any(|sink| sink.tree == tree),
            ..settings.map(TreeConfig::eviction_terms).unwrap_or_default()
        }
    }
}
