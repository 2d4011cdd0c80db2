//! The settings that would keep a PostgreSQL sink for a whole database from delivering whole transactions.

use crate::config::{Consistency, OnPoison, OnStall, SinkConfig, SinkStart, TreeConfig};

impl SinkConfig {
    /// Returns each setting that conflicts with `source`, with the reason.
    pub(crate) fn database_conflicts(&self, tree: Option<&TreeConfig>) -> Vec<(&'static str, &'static str)> {
        if self.kind != "postgres" || !self.settings.contains_key("source") {
            return Vec::new();
        }
        let settings = [
            ("start", self.start != SinkStart::Beginning),
            ("on_poison", self.on_poison != OnPoison::Stop),
            ("key_prefixes", !self.key_prefixes.is_empty()),
            ("expiry_deletes", self.expiry_deletes),
            ("streams", !self.streams.is_empty()),
        ];
        let message = "cannot be combined with source, which delivers every transaction whole; remove it";
        let mut conflicts: Vec<_> =
            settings.iter().filter(|(_, is_set)| *is_set).map(|(key, _)| (*key, message)).collect();
        if tree.is_some_and(|tree| tree.consistency != Consistency::Causal || tree.on_stall != OnStall::Wait)
        {
            let message = "needs a tree with consistency = \"causal\" and on_stall = \"wait\"; set them";
            conflicts.push(("source", message));
        }
        conflicts
    }
}
