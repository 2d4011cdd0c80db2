//! Makes the running sinks and sources match the configuration. A start, a reload and a node's takeover all do that.
//!
//! A sink or source that leaves the configuration stops. As long as it holds the log or a replication slot, it is listed
//! with the state `removed`, and it resumes from its position if it returns.

use tidewire_core::error::{Error, ErrorKind};

use crate::cluster::Cluster;
use crate::cluster::reloaded::Reloaded;
use crate::config::{ClusterConfig, SinkConfig, SourceConfig};

/// Some sinks and sources of a configuration.
#[derive(Clone, Copy)]
struct Sections<'a> {
    sinks: &'a [SinkConfig],
    sources: &'a [SourceConfig],
}

#[derive(Debug, PartialEq)]
enum Step<'a> {
    StopSource(&'a SourceConfig),
    StopSink(&'a SinkConfig),
    /// Starts a sink, or gives a running one these settings.
    StartSink(&'a SinkConfig),
    StartSource(&'a SourceConfig),
}

/// Returns the steps from `running` to `wanted`. In this order, an old source never runs together with a new sink, nor
/// an old sink with a new source, which could form a loop. A renamed sink also finds its destination free.
fn plan<'a>(running: Sections<'a>, wanted: Sections<'a>) -> Vec<Step<'a>> {
    let outdated = running.sources.iter().filter(|source| !wanted.sources.contains(source));
    let removed = running.sinks.iter().filter(|sink| !wanted.sinks.iter().any(|new| new.is_same_sink(sink)));
    let sinks = wanted.sinks.iter().filter(|sink| !running.sinks.contains(sink));
    let sources = wanted.sources.iter().filter(|source| !running.sources.contains(source));
    let stops = outdated.map(Step::StopSource).chain(removed.map(Step::StopSink));
    stops.chain(sinks.map(Step::StartSink)).chain(sources.map(Step::StartSource)).collect()
}

impl Cluster {
    /// Starts the stored sinks, and the sinks and sources of the configuration.
    pub(in crate::cluster) async fn start_sinks_and_sources(&self) -> Result<(), Error> {
        self.0.sinks.recall_sinks().await?;
        self.0.sources.recall_sources().await?;
        self.apply_sinks_and_sources(&self.0.context.config(), &mut Reloaded::default()).await?;
        self.0.sinks.watch_missed_deletes();
        Ok(())
    }

    /// Stops, changes and starts sinks and sources. After an error, the next call continues with the rest.
    pub(super) async fn apply_sinks_and_sources(
        &self,
        wanted: &ClusterConfig,
        done: &mut Reloaded,
    ) -> Result<(), Error> {
        let (sinks, sources) =
            (self.0.sinks.running_listed_sinks().await?, self.0.sources.running_listed_sources());
        let running = Sections { sinks: &sinks, sources: &sources };
        for step in plan(running, Sections { sinks: &wanted.sinks, sources: &wanted.sources }) {
            if self.take_step(&step).await? {
                let (changed, name) = match step {
                    Step::StopSink(it) | Step::StartSink(it) => (&mut done.sinks, [&*it.tree, &it.name]),
                    Step::StopSource(it) | Step::StartSource(it) => {
                        (&mut done.sources, [&*it.tree, &it.name])
                    }
                };
                let name = name.join("/");
                if !changed.contains(&name) {
                    changed.push(name);
                }
            }
        }
        self.0.context.change_config(|config| {
            config.sinks.clone_from(&wanted.sinks);
            config.sources.clone_from(&wanted.sources);
        });
        for tree in self.trees() {
            self.0.sinks.list_removed_sinks(&tree.identity().tree).await;
        }
        self.0.sources.retain_collected_logs().await?;
        self.0.sources.list_removed_sources().await
    }

    /// Takes a step, and notes it in the running configuration. Returns `false` if a sink or source has to wait instead.
    async fn take_step(&self, step: &Step<'_>) -> Result<bool, Error> {
        let is_done = match *step {
            Step::StopSource(source) => self.0.sources.stop_listed_source(source).await.map(|()| true),
            Step::StopSink(sink) => self.0.sinks.stop_listed_sink(sink).await.map(|()| true),
            Step::StartSink(sink) => self.0.sinks.start_listed_sink(sink).await,
            Step::StartSource(source) => self.0.sources.start_listed_source(source).await,
        }?;
        self.0.context.change_config(|config| match *step {
            Step::StopSource(source) => config.sources.retain(|known| known != source),
            Step::StopSink(sink) => config.sinks.retain(|known| known != sink),
            Step::StartSink(sink) => {
                config.sinks.retain(|known| !known.is_same_sink(sink));
                config.sinks.push(sink.clone());
            }
            Step::StartSource(source) => {
                config.sources.retain(|known| !known.is_same_source(source));
                config.sources.push(source.clone());
            }
        });
        Ok(is_done)
    }

    /// Refuses sources that would form a loop with a sink that a command has added, and sources or sinks whose
    /// mode conflicts with one. Validation has checked the listed ones.
    pub(super) async fn check_unlisted_sinks(&self, wanted: &ClusterConfig) -> Result<(), Error> {
        if wanted.sources.is_empty() && wanted.sinks.is_empty() {
            return Ok(());
        }
        let mut sinks = self.0.sinks.kept_sinks().await?;
        sinks.retain(|sink| {
            !wanted.sinks.iter().any(|new| (&new.tree, &new.name) == (&sink.tree, &sink.name))
        });
        sinks.extend_from_slice(&wanted.sinks);
        let circle = wanted.source_loops(&sinks, &self.0.context.types).first().map(ToString::to_string);
        let mismatch = || Some(wanted.mode_mismatches(&sinks, &self.0.context.types).pop()?.message);
        let Some(problem) = circle.or_else(mismatch) else {
            return Ok(());
        };
        let advice = "a sink that was added by command runs until `tidewire sinks remove`";
        Err(Error::new(ErrorKind::Invalid, format!("{problem}; {advice}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_sinks_and_sources_stop_before_new_ones_start_and_unchanged_ones_are_left_alone() {
        let sink = |name, kind| SinkConfig::new(name, "t", kind);
        let source = |name, kind| SourceConfig::new(name, "t", kind);
        let old_sinks = [sink("same", "a"), sink("changed", "a"), sink("removed", "a")];
        let new_sinks = [sink("same", "a"), sink("changed", "b"), sink("added", "a")];
        let old_sources = [source("same", "a"), source("changed", "a"), source("removed", "a")];
        let new_sources = [source("same", "a"), source("changed", "b")];
        let running = Sections { sinks: &old_sinks, sources: &old_sources };
        let expected = [
            Step::StopSource(&old_sources[1]),
            Step::StopSource(&old_sources[2]),
            Step::StopSink(&old_sinks[2]),
            Step::StartSink(&new_sinks[1]),
            Step::StartSink(&new_sinks[2]),
            Step::StartSource(&new_sources[1]),
        ];
        assert_eq!(plan(running, Sections { sinks: &new_sinks, sources: &new_sources }), expected);
        assert_eq!(plan(running, running), []);
    }
}
