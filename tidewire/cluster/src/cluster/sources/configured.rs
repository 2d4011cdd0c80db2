//! Runs the sources that the configuration lists, and follows its changes.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_source::SourceSettings;

use super::key_of;
use crate::cluster::handle::Cluster;
use crate::config::{ClusterConfig, SourceConfig};

impl Cluster {
    /// Returns the sources of the configuration that run. A command or a program may have removed others.
    pub(in crate::cluster) fn running_listed_sources(&self) -> Vec<SourceConfig> {
        let mut sources = self.0.context.config().sources.clone();
        sources.retain(|source| self.0.sources.handle(&key_of(source)).is_ok());
        sources
    }

    /// Starts a source of the configuration. Returns `false` if its tree is damaged, or it must first drop a former slot.
    pub(in crate::cluster) async fn start_listed_source(&self, source: &SourceConfig) -> Result<bool, Error> {
        if self.0.trees.is_damaged(&source.tree) {
            tracing::warn!(
                tree = source.tree,
                source = source.name,
                "source not started, because its tree is damaged"
            );
            return Ok(false);
        }
        let invalid =
            |cause: String| Error::new(ErrorKind::Invalid, format!("source {}: {cause}", source.name));
        let built = self.0.context.types.source(source).map_err(|error| invalid(error.to_string()))?;
        let owner = source.owner.as_ref().map(ClusterId::new).transpose();
        let mut settings = SourceSettings::default();
        settings.owner = owner.map_err(|error| invalid(format!("owner: {error}")))?;
        settings.min_replicas = source.min_replicas.map(usize::from);
        if self.abandons_slot(&key_of(source), Some(source)) {
            return Ok(false);
        }
        self.store_section(source).await?;
        self.add_source_with(&source.tree, &source.name, built, settings).await.map(|()| true)
    }

    /// Stops a source that was changed or removed. It keeps its position.
    pub(in crate::cluster) async fn stop_listed_source(&self, source: &SourceConfig) -> Result<(), Error> {
        match self.stop_source(&source.tree, &source.name).await {
            // An embedding program may have stopped it in the meantime.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            stopped => stopped,
        }
    }

    /// Refuses sources that would form a loop with a sink that a command has added, and sources or sinks whose
    /// mode conflicts with one. Validation has checked the listed ones.
    pub(in crate::cluster) async fn check_unlisted_sinks(&self, wanted: &ClusterConfig) -> Result<(), Error> {
        if wanted.sources.is_empty() && wanted.sinks.is_empty() {
            return Ok(());
        }
        let mut sinks = self.kept_sinks().await?;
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
