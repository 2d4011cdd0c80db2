//! Runs the sources that the configuration lists, and follows its changes.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_source::SourceSettings;

use super::{Sources, key_of};
use crate::config::SourceConfig;

impl Sources {
    /// Returns the sources of the configuration that run. A command or a program may have removed others.
    pub(in crate::cluster) fn running_listed_sources(&self) -> Vec<SourceConfig> {
        let mut sources = self.context.config().sources.clone();
        sources.retain(|source| self.handle(&key_of(source)).is_ok());
        sources
    }

    /// Starts a source of the configuration. Returns `false` if its tree is damaged, or it must first drop a former slot.
    pub(in crate::cluster) async fn start_listed_source(&self, source: &SourceConfig) -> Result<bool, Error> {
        if self.trees.is_damaged(&source.tree) {
            tracing::warn!(
                tree = source.tree,
                source = source.name,
                "source not started, because its tree is damaged"
            );
            return Ok(false);
        }
        let invalid =
            |cause: String| Error::new(ErrorKind::Invalid, format!("source {}: {cause}", source.name));
        let built = self
            .context
            .types
            .source_on_site(source, &self.open_trees)
            .map_err(|error| invalid(error.to_string()))?;
        let owner = source.owner.as_ref().map(ClusterId::new).transpose();
        let mut settings = SourceSettings::default();
        settings.owner = owner.map_err(|error| invalid(format!("owner: {error}")))?;
        // Each site retains the logs of collected trees by itself, so nothing waits for a confirmation.
        let default_replicas = self.context.types.collected_by(source).map(|_| 1);
        settings.min_replicas = source.min_replicas.map(usize::from).or(default_replicas);
        if self.abandons_slot(&key_of(source), Some(source)) {
            return Ok(false);
        }
        self.store_section(source).await?;
        self.check_new(&source.tree, &source.name, &settings)?;
        self.start(&self.trees.require(&source.tree)?, &source.name, Box::new(built), settings)
            .await
            .map(|()| true)
    }

    /// Stops a source that was changed or removed. It keeps its position.
    pub(in crate::cluster) async fn stop_listed_source(
        self: &Arc<Self>,
        source: &SourceConfig,
    ) -> Result<(), Error> {
        match self.stop_source(&source.tree, &source.name).await {
            // An embedding program may have stopped it in the meantime.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            stopped => stopped,
        }
    }
}
