//! The settings that would keep a PostgreSQL sink for a whole database from delivering whole transactions.

use crate::config::{Consistency, OnPoison, OnStall, SinkConfig, SinkStart, TreeConfig};

impl SinkConfig {
    /// Returns each setting that conflicts with `source`, with the reason.
    pub(crate) fn database_conflicts(&self, tree: Option<&TreeConfig>) -> Vec<(&'static str, &'static str)> {
        if !self.has_type_that(|built_in| built_in.copies_databases) || !self.settings.contains_key("source")
        {
            return Vec::new();
        }
        let settings = [
            ("start", self.start != SinkStart::Beginning),
            ("on_poison", self.on_poison != OnPoison::Stop),
            ("key_prefixes", !self.key_prefixes.is_empty()),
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

#[cfg(all(test, feature = "server", feature = "postgres"))]
mod tests {
    #[test]
    fn settings_that_do_not_suit_a_whole_database_are_refused() {
        const SERVER: &str = "tree = 't'\ntype = 'postgres'\nurl = 'postgres://me@127.0.0.1/shop'";
        let same_database = format!("[[sources]]\nname = 'db'\n{SERVER}\npublication = 'p'\nslot = 's'");
        for (tree, sink, expected) in [
            ("", "", None),
            ("consistency = 'eventual'", "", Some("sinks[0].source")),
            ("on_stall = 'apply_after'", "", Some("sinks[0].source")),
            ("", "start = 'now'", Some("sinks[0].start")),
            ("", "on_poison = 'dead_letter'", Some("sinks[0].on_poison")),
            ("", "key_prefixes = ['a/']", Some("sinks[0].key_prefixes")),
            ("", "table = 'a'", Some("sinks[0].table")),
            ("", same_database.as_str(), Some("onto itself")),
        ] {
            let text = format!(
                "[cluster]\nid = 'a'\n[[trees]]\nname = 't'\n{tree}\n[[sinks]]\nname = 's'\n{SERVER}\nsource = 'db'\n{sink}"
            );
            let error =
                crate::config::file::parse(&text, std::iter::empty()).err().map(|error| error.to_string());
            assert_eq!(error.is_some(), expected.is_some(), "{text}: {error:?}");
            assert!(error.unwrap_or_default().contains(expected.unwrap_or_default()), "{text}");
        }
    }
}
