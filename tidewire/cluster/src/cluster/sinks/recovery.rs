//! Gives a new, rejoining or restored site the sinks that `members.toml` records.
//!
//! The file may be older or newer than a restored backup. It overrides a stored sink only if it knows exactly those settings
//! as former ones, which shows that it is the newer of the two.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::SinkName;
use tidewire_core::meta::MetaChange;

use super::Sinks;
use super::registry::kept_key;
use crate::config::SinkConfig;
use crate::config::members::Members;

fn is_former(file: &Members, stored: &SinkConfig) -> bool {
    file.former_sinks.iter().any(|former| former.records(stored))
}

impl Sinks {
    /// Adds and corrects the stored sinks. Must run before the trees are created, because after a start that fails later,
    /// the directory is no longer new.
    pub(in crate::cluster) async fn recover_sinks(&self, file: &Members) -> Result<(), Error> {
        if file.sinks.is_empty() {
            return Ok(());
        }
        let (stored, config) = (self.kept_sinks().await?, self.context.config());
        for sink in &file.sinks {
            let own = stored.iter().find(|own| own.is_same_sink(sink));
            if own.is_some_and(|own| !is_former(file, own))
                || config.sinks.iter().any(|listed| listed.is_same_sink(sink))
            {
                continue;
            }
            if SinkName::new(&sink.name).is_err() || config.trees.iter().all(|tree| tree.name != sink.tree) {
                let message = "was left out; run `tidewire doctor`";
                tracing::warn!(tree = sink.tree, sink = sink.name, "a sink of {} {message}", Members::FILE);
                continue;
            }
            self.store_kept(sink).await?;
            tracing::info!(tree = sink.tree, sink = sink.name, "took a sink from {}", Members::FILE);
        }
        Ok(())
    }

    /// Removes the sinks that a backup has brought back. Must run after the trees have opened, and before the sinks start.
    pub(in crate::cluster) async fn remove_former_sinks(
        self: &Arc<Self>,
        file: &Members,
    ) -> Result<(), Error> {
        if file.former_sinks.is_empty() {
            return Ok(());
        }
        let (stored, config) = (self.kept_sinks().await?, self.context.config());
        for sink in stored.iter().filter(|own| is_former(file, own)) {
            if file.sinks.iter().chain(&config.sinks).any(|current| current.is_same_sink(sink)) {
                continue;
            }
            match self.remove_sink(&sink.tree, &sink.name).await {
                // It has no position, or its tree is not open.
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    let settings = MetaChange::delete(kept_key(&sink.tree, &sink.name));
                    self.context.meta.commit(vec![settings]).await?;
                }
                removed => _ = removed?,
            }
            tracing::info!(tree = sink.tree, sink = sink.name, "removed a sink as {} says", Members::FILE);
        }
        Ok(())
    }
}
