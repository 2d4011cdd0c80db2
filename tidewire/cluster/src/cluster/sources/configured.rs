//! Runs the sources that the configuration lists, and follows its changes.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_source::SourceSettings;

use crate::cluster::handle::Cluster;
use crate::cluster::reloaded::Reloaded;
use crate::config::{ClusterConfig, SourceConfig};

impl Cluster {
    /// Starts the sources of the configuration.
    pub(in crate::cluster) async fn start_configured_sources(&self) -> Result<(), Error> {
        for source in &self.0.config().sources {
            self.start_configured_source(source).await?;
        }
        Ok(())
    }

    async fn start_configured_source(&self, source: &SourceConfig) -> Result<(), Error> {
        if self.0.is_damaged(&source.tree) {
            tracing::warn!(
                tree = source.tree,
                source = source.name,
                "source not started, because its tree is damaged"
            );
            return Ok(());
        }
        let invalid =
            |cause: String| Error::new(ErrorKind::Invalid, format!("source {}: {cause}", source.name));
        let built = self.0.types.source(source).map_err(|error| invalid(error.to_string()))?;
        let owner = source.owner.as_ref().map(ClusterId::new).transpose();
        let mut settings = SourceSettings::default();
        settings.owner = owner.map_err(|error| invalid(format!("owner: {error}")))?;
        settings.min_replicas = source.min_replicas.map(usize::from);
        self.add_source_with(&source.tree, &source.name, built, settings).await
    }

    /// Refuses sources that would form a loop with a running sink that `wanted` does not list, and sources or sinks whose
    /// mode conflicts with one. Validation has checked the listed ones.
    pub(in crate::cluster) async fn check_unlisted_sinks(&self, wanted: &ClusterConfig) -> Result<(), Error> {
        if wanted.sources.is_empty() && wanted.sinks.is_empty() {
            return Ok(());
        }
        let mut sinks = self.running_sink_configs().await?;
        sinks.retain(|sink| {
            !wanted.sinks.iter().any(|new| (&new.tree, &new.name) == (&sink.tree, &sink.name))
        });
        sinks.extend_from_slice(&wanted.sinks);
        let circle = wanted.source_loops(&sinks, &self.0.types).first().map(ToString::to_string);
        let mismatch = || Some(wanted.mode_mismatches(&sinks, &self.0.types).pop()?.message);
        let Some(problem) = circle.or_else(mismatch) else {
            return Ok(());
        };
        let advice = "a sink that the file does not list runs until `tidewire sinks remove`";
        Err(Error::new(ErrorKind::Invalid, format!("{problem}; {advice}")))
    }

    /// Stops the sources that were changed or removed. They keep their positions.
    pub(in crate::cluster) async fn stop_outdated_sources(
        &self,
        wanted: &[SourceConfig],
        next: &mut ClusterConfig,
        done: &mut Reloaded,
    ) -> Result<(), Error> {
        while let Some(index) = next.sources.iter().position(|source| !wanted.contains(source)) {
            let SourceConfig { tree, name, .. } = &next.sources[index];
            match self.stop_source(tree, name).await {
                // An embedding program may have stopped it already.
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let stopped = next.sources.remove(index);
            self.0.set_config(next.clone());
            if !wanted.iter().any(|source| source.is_same_source(&stopped)) {
                tracing::warn!(
                    tree = stopped.tree,
                    source = stopped.name,
                    "source stopped because the configuration does not list it; the other system may still retain \
                     changes for it, for example in a replication slot"
                );
                done.sources.push(format!("{}/{}", stopped.tree, stopped.name));
            }
        }
        Ok(())
    }

    /// Starts the sources that are new or have new settings.
    pub(in crate::cluster) async fn start_new_sources(
        &self,
        wanted: &[SourceConfig],
        next: &mut ClusterConfig,
        done: &mut Reloaded,
    ) -> Result<(), Error> {
        for source in wanted {
            if !next.sources.contains(source) {
                self.start_configured_source(source).await?;
                next.sources.push(source.clone());
                self.0.set_config(next.clone());
                done.sources.push(format!("{}/{}", source.tree, source.name));
            }
        }
        Ok(())
    }
}
