//! The rules for `mode = "changes"` that involve general settings or several sections.
//!
//! A source and its sink may be on different sites, so neither needs the other in the same file.

use crate::config::sink_types::ChangeEvents;
use crate::config::{
    ClusterConfig, Consistency, OnPoison, OnPositionLost, OnStall, Problem, SinkConfig, SinkStart,
    SourceConfig, TreeConfig, Types,
};

fn has_change_mode(settings: &toml::Table) -> bool {
    settings.get("mode").and_then(toml::Value::as_str) == Some("changes")
}

impl SourceConfig {
    /// Returns whether the source passes change events to a sink, instead of storing rows.
    pub(super) fn sends_events(&self) -> bool {
        self.kind == "postgres" && has_change_mode(&self.settings)
    }
}

impl SinkConfig {
    /// Returns whether the settings select change events.
    pub(in crate::config) fn takes_events(&self, types: &Types) -> bool {
        let is_native = self.has_type_that(|built_in| built_in.change_events == ChangeEvents::Native)
            && !types.is_plugin_sink(&self.kind);
        (is_native || types.can_wrap(&self.kind)) && has_change_mode(&self.settings)
    }

    /// Returns the tree and the name of the source whose tables the sink delivers, unless `source` is a plugin's own.
    fn table_source(&self, types: &Types) -> Option<(&str, &str)> {
        let name = self.settings.get("source")?.as_str()?;
        (!types.is_plugin_sink(&self.kind) || types.can_wrap(&self.kind)).then_some((&self.tree, name))
    }

    /// Returns each setting that conflicts with `mode = "changes"`, and why.
    pub(crate) fn event_conflicts(
        &self,
        tree: Option<&TreeConfig>,
        has_peers: bool,
    ) -> Vec<(&'static str, &'static str)> {
        const UNUSED: &str =
            "cannot be combined with mode = \"changes\", which delivers only the source's events; remove it";
        const SKIPS: &str = "must be \"stop\" with mode = \"changes\", so that no change is skipped";
        let rules = [
            (
                self.owner.is_none() && has_peers,
                "mode",
                "\"changes\" needs an owner on a site with peers; set owner to the cluster.id of the site that delivers",
            ),
            (
                tree.is_some_and(|tree| {
                    tree.consistency != Consistency::Causal || tree.on_stall != OnStall::Wait
                }),
                "mode",
                "\"changes\" needs a tree with consistency = \"causal\" and on_stall = \"wait\"; set them",
            ),
            (
                tree.is_some_and(|tree| !tree.interest.is_empty()),
                "mode",
                "\"changes\" needs the whole tree; remove the tree's interest, or run the sink on other sites",
            ),
            (
                self.start != SinkStart::Beginning,
                "start",
                "cannot be combined with mode = \"changes\"; to leave out the existing rows, set first_copy = false in \
                 the source",
            ),
            (!self.streams.is_empty(), "streams", UNUSED),
            (self.on_poison != OnPoison::Stop, "on_poison", SKIPS),
            (self.on_position_lost != OnPositionLost::Stop, "on_position_lost", SKIPS),
        ];
        rules
            .into_iter()
            .filter(|(is_broken, ..)| *is_broken)
            .map(|(_, key, message)| (key, message))
            .collect()
    }
}

impl ClusterConfig {
    /// Returns a warning for each of `sinks` that shares its tree with change events, but gets none of them. A sink that
    /// names a source or streams is not meant to.
    #[doc(hidden)]
    pub fn event_warnings(&self, sinks: &[SinkConfig], types: &Types) -> Vec<String> {
        let sources = self.sources.iter().filter(|it| it.sends_events() && !types.is_plugin_source(&it.kind));
        let named =
            sinks.iter().filter(|sink| sink.takes_events(types)).filter_map(|sink| sink.table_source(types));
        let sources: Vec<_> = sources.map(|source| (&*source.tree, &*source.name)).chain(named).collect();
        let warning = |sink: &SinkConfig| {
            let (tree, source) = sources.iter().find(|(tree, _)| *tree == sink.tree)?;
            Some(format!(
                "sink {} gets only the keys of tree {tree}, and none of the change events of source {source}, which feeds \
                 one sink with mode = \"changes\"; a further sink of events needs its own source, slot and tree",
                sink.name
            ))
        };
        let others =
            sinks.iter().filter(|sink| sink.table_source(types).is_none() && sink.streams.is_empty());
        others.filter_map(warning).collect()
    }

    /// Returns another source of change events in the tree of the sink at `index`, if that takes events too.
    fn other_event_source<'a>(
        &'a self,
        sinks: &'a [SinkConfig],
        index: usize,
        types: &Types,
    ) -> Option<&'a str> {
        let events_of = |sink: &'a SinkConfig| sink.table_source(types).filter(|_| sink.takes_events(types));
        let (tree, name) = events_of(&sinks[index])?;
        let sources = self.sources.iter().filter(|it| it.sends_events() && !types.is_plugin_source(&it.kind));
        let sources = sources.map(|source| (&*source.tree, &*source.name));
        let mut others = sinks[..index].iter().filter_map(events_of).chain(sources);
        others.find(|other| other.0 == tree && other.1 != name).map(|(_, other)| other)
    }

    /// Returns a problem for each of `sinks` that has another mode than its source, or shares its events or its tree.
    pub(crate) fn mode_mismatches(&self, sinks: &[SinkConfig], types: &Types) -> Vec<Problem> {
        let mismatch = |(index, sink): (usize, &SinkConfig)| {
            let (tree, name) = sink.table_source(types)?;
            let source = self.sources.iter().find(|source| source.tree == tree && source.name == name);
            let source = source.filter(|source| !types.is_plugin_source(&source.kind));
            let fault = match (source.map(SourceConfig::sends_events), sink.takes_events(types)) {
                (Some(true), false) => {
                    "that source has mode = \"changes\", so it stores no rows and feeds only one sink with the \
                     same mode; set the sink's mode, or give it a source with mode = \"rows\""
                        .to_owned()
                }
                (Some(false), true) => {
                    "mode = \"changes\" needs a PostgreSQL source with the same mode; set it in both sections or in \
                     neither"
                        .to_owned()
                }
                _ if let Some(other) = self.other_event_source(sinks, index, types) => format!(
                    "tree {tree} carries the change events of source {other}; correct the name, or give each such source \
                     and its sink their own tree, because a destination that is down would retain the log of both"
                ),
                _ => {
                    let rival = sinks[..index].iter().find(|other| {
                        other.table_source(types) == Some((tree, name))
                            && (other.takes_events(types) || source.is_none() && sink.takes_events(types))
                    })?;
                    format!(
                        "sink {} already does, and mode = \"changes\" allows only one; add a second source with its own \
                         slot and tree",
                        rival.name
                    )
                }
            };
            let message = format!("sink {} cannot deliver source {name}: {fault}", sink.name);
            Some(Problem::new(format!("sinks[{index}].source"), message))
        };
        sinks.iter().enumerate().filter_map(mismatch).collect()
    }
}
