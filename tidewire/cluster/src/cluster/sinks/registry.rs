//! Adds and changes sinks at run time, and stores their settings.
//!
//! A sink is either *listed* in the configuration or *kept*: added by an admin command and stored in the
//! metadata with the settings as they were given. If it is both, the configuration takes precedence. When its
//! settings change, the sink is closed and then resumes from its position, provided that the destination is
//! still the same.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::meta::{MetaChange, keys};

use super::Sinks;
use crate::config::SinkConfig;

/// Returns the metadata key of a sink that was added at run time.
pub(super) fn kept_key(tree: &str, name: &str) -> String {
    keys::SINK_SETTINGS.of_pair(tree, name)
}

impl Sinks {
    /// Starts a sink of the configuration, or gives a running one its new settings. Returns `false` if its tree is damaged.
    pub(in crate::cluster) async fn start_listed_sink(
        self: &Arc<Self>,
        sink: &SinkConfig,
    ) -> Result<bool, Error> {
        let (tree, name) = (TreeName::new(&sink.tree)?, SinkName::new(&sink.name)?);
        let forget_kept = self.forget_kept_sink(&sink.tree, &sink.name);
        if let Err(damage) = self.trees.check_intact(&sink.tree) {
            forget_kept.await?;
            self.show_unstarted(tree, name, &sink.kind, Some(&damage)).await;
            return Ok(false);
        }
        // A sink that a program has added is not replaced.
        let is_replaced = self.handle(&tree, &name).is_ok()
            && (self.context.config().sinks.iter().any(|known| known.is_same_sink(sink))
                || self.context.meta.get(&kept_key(&sink.tree, &sink.name)).await?.is_some());
        if is_replaced {
            self.replace_sink(sink, forget_kept).await?;
        } else {
            forget_kept.await?;
            self.start_sink(sink).await?;
        }
        Ok(true)
    }

    /// Stops a sink that has left the configuration. It keeps its position and dead letters.
    pub(in crate::cluster) async fn stop_listed_sink(&self, sink: &SinkConfig) -> Result<(), Error> {
        let (tree_name, name) = (TreeName::new(&sink.tree)?, SinkName::new(&sink.name)?);
        let (tree, _) = self.tree_and_cursors(&tree_name)?;
        if self.suspend(&tree, &name).await? {
            self.forget_sink_gauges(&tree_name, &name);
            self.show_unstarted(tree_name, name, &sink.kind, None).await;
        }
        Ok(())
    }

    /// Returns the sinks of the configuration that run with its settings. Commands may have removed or replaced others.
    pub(in crate::cluster) async fn running_listed_sinks(&self) -> Result<Vec<SinkConfig>, Error> {
        let (kept, mut sinks) = (self.kept_sinks().await?, self.context.config().sinks.clone());
        let running = self.running.lock();
        sinks.retain(|sink| {
            running.keys().any(|(tree, name)| tree.as_str() == sink.tree && name.as_str() == sink.name)
                && !kept.iter().any(|other| other.is_same_sink(sink))
        });
        Ok(sinks)
    }

    /// Returns the settings of the listed and the kept sinks.
    #[cfg(feature = "server")]
    async fn running_sink_configs(&self) -> Result<Vec<SinkConfig>, Error> {
        Ok([self.running_listed_sinks().await?, self.kept_sinks().await?].concat())
    }

    /// Returns the settings of the kept sinks, as they were given.
    pub(crate) async fn kept_sinks(&self) -> Result<Vec<SinkConfig>, Error> {
        let kept = self.context.meta.list(keys::SINK_SETTINGS.prefix()).await?;
        Ok(kept.iter().filter_map(|(_, settings)| stored(settings)).collect())
    }

    pub(super) async fn store_kept(&self, sink: &SinkConfig) -> Result<(), Error> {
        let text = toml::to_string(sink).map_err(|error| {
            Error::new(ErrorKind::Invalid, format!("cannot store the settings of sink {}", sink.name))
                .with_source(error)
        })?;
        let put = MetaChange::put(kept_key(&sink.tree, &sink.name), text.into_bytes());
        Ok(self.context.meta.commit(vec![put]).await?)
    }

    /// Deletes a sink's stored settings, if any, because the configuration lists it.
    async fn forget_kept_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        let (meta, key) = (self.context.meta.clone(), kept_key(tree, name));
        if meta.get(&key).await?.is_some() {
            tracing::info!(
                tree,
                sink = name,
                "the configuration lists this sink, which replaces the settings given at run time"
            );
            meta.commit(vec![MetaChange::delete(key)]).await?;
        }
        Ok(())
    }

    /// Starts the kept sinks that are not listed. One that cannot start still holds the log, but does not affect the others.
    pub(in crate::cluster) async fn recall_sinks(self: &Arc<Self>) -> Result<(), Error> {
        for (key, value) in self.context.meta.list(keys::SINK_SETTINGS.prefix()).await? {
            if self.context.config().sinks.iter().any(|listed| kept_key(&listed.tree, &listed.name) == key) {
                continue;
            }
            let (place, sink) = (&key[keys::SINK_SETTINGS.prefix().len()..], stored(&value));
            let started = match &sink {
                Some(sink) => self.start_kept(sink).await,
                None => Err(Error::new(ErrorKind::Corrupt, "its settings cannot be read")),
            };
            let Err(error) = started else { continue };
            tracing::error!(sink = place, %error,
                "cannot start a sink that was added at run time; change or remove it");
            let names = place
                .split_once('/')
                .and_then(|(tree, name)| Some((TreeName::new(tree).ok()?, SinkName::new(name).ok()?)));
            if let Some((tree, name)) = names {
                let kind = sink.as_ref().map_or("unknown", |sink| sink.kind.as_str());
                self.show_unstarted(tree, name, kind, Some(&error)).await;
            }
        }
        Ok(())
    }
}

pub(super) fn stored(bytes: &[u8]) -> Option<SinkConfig> {
    toml::from_str(std::str::from_utf8(bytes).ok()?).ok()
}

/// The admin commands, which arrive over HTTP.
#[cfg(feature = "server")]
mod orders {
    use std::collections::BTreeMap;

    use serde_json::Value;

    use super::*;
    use crate::admin::sinks::ConfiguredSink;
    use crate::config::{ClusterConfig, ConfigError, sink_of, sink_with, with_secrets};
    use crate::status::REMOVED;

    impl Sinks {
        /// Adds a sink and stores it across restarts.
        pub(crate) async fn keep_sink(
            self: &Arc<Self>,
            settings: BTreeMap<String, Value>,
        ) -> Result<SinkConfig, Error> {
            let sinks = self.clone();
            let work = async move { sinks.keep_now(settings).await };
            self.context.tasks.finish("adding a sink", work).await
        }

        async fn keep_now(self: &Arc<Self>, settings: BTreeMap<String, Value>) -> Result<SinkConfig, Error> {
            let _one = self.context.lock_settings().await?;
            let sink = sink_of(settings).map_err(|error| unfit("", &error))?;
            let whole = self.checked(&sink)?;
            self.check_modes(&sink).await?;
            if self.sink_is_there(&sink) {
                let said =
                    format!("sink {} of tree {} already exists; change or remove it", sink.name, sink.tree);
                return Err(Error::new(ErrorKind::Conflict, said));
            }
            self.store_kept(&sink).await?;
            if let Err(error) = self.start_sink(&whole).await {
                let key = kept_key(&sink.tree, &sink.name);
                if self.context.meta.commit(vec![MetaChange::delete(key)]).await.is_err() {
                    // The sink stays stored and will start next time, so show it in the status.
                    let (tree, name) = (TreeName::new(&sink.tree)?, SinkName::new(&sink.name)?);
                    self.show_unstarted(tree, name, &sink.kind, Some(&error)).await;
                }
                return Err(error);
            }
            tracing::info!(tree = sink.tree, sink = sink.name, kind = sink.kind, "sink added by command");
            Ok(sink)
        }

        /// Returns the response to a command that has added or changed a sink.
        pub(crate) async fn configured_sink(&self, tree: String, sink: String) -> ConfiguredSink {
            // The command has succeeded, even if the other sinks cannot be read now.
            let mut sinks = self.running_sink_configs().await.unwrap_or_default();
            sinks.retain(|known| known.tree == tree);
            ConfiguredSink {
                sink,
                tree,
                warnings: self.context.config().event_warnings(&sinks, &self.context.types),
            }
        }

        /// Changes the settings of a sink that was added at run time.
        pub(crate) async fn change_sink(
            self: &Arc<Self>,
            tree: &str,
            name: &str,
            settings: BTreeMap<String, Value>,
        ) -> Result<(), Error> {
            let (sinks, tree, name) = (self.clone(), tree.to_owned(), name.to_owned());
            let what = format!("changing sink {name}");
            // Run to completion even if the caller is gone, because the sink does not exist between its two runs.
            let work = async move { sinks.change_now(&tree, &name, settings).await };
            self.context.tasks.finish(what, work).await
        }

        async fn change_now(
            self: &Arc<Self>,
            tree: &str,
            name: &str,
            settings: BTreeMap<String, Value>,
        ) -> Result<(), Error> {
            let _one = self.context.lock_settings().await?;
            let kept = self.context.meta.get(&kept_key(tree, name)).await?;
            let Some(kept) = kept else {
                self.handle(&TreeName::new(tree)?, &SinkName::new(name)?)?;
                let said = format!(
                    "sink {name} of tree {tree} was not added with `sinks add`; \
                     change it in the configuration file and send SIGHUP"
                );
                return Err(Error::new(ErrorKind::Conflict, said));
            };
            let kept = stored(&kept).ok_or_else(|| {
                Error::new(
                    ErrorKind::Corrupt,
                    format!("the settings of sink {name} cannot be read; remove the sink"),
                )
            })?;
            let sink = sink_with(&kept, settings).map_err(|error| unfit(name, &error))?;
            let whole = self.checked(&sink)?;
            self.check_modes(&sink).await?;
            self.replace_sink(&whole, self.store_kept(&sink)).await?;
            tracing::info!(tree, sink = name, "sink changed by command");
            Ok(())
        }

        pub(super) async fn start_kept(self: &Arc<Self>, sink: &SinkConfig) -> Result<(), Error> {
            self.start_sink(&self.checked(sink)?).await
        }

        /// Refuses a sink whose mode conflicts with another sink that a command has added.
        async fn check_modes(&self, sink: &SinkConfig) -> Result<(), Error> {
            let mut sinks = self.running_sink_configs().await?;
            sinks.retain(|known| (&known.tree, &known.name) != (&sink.tree, &sink.name));
            let key = format!("sinks[{}].source", sinks.len());
            sinks.push(sink.clone());
            let last = self.context.config().mode_mismatches(&sinks, &self.context.types).pop();
            last.filter(|problem| problem.key == key)
                .map_or(Ok(()), |problem| Err(Error::new(ErrorKind::Invalid, problem.message)))
        }

        fn sink_is_there(&self, sink: &SinkConfig) -> bool {
            let running = self.status();
            running
                .iter()
                .any(|known| known.tree == sink.tree && known.name == sink.name && known.state != REMOVED)
        }

        /// Validates a sink together with the configured ones, and returns it with the paths of its secrets resolved.
        fn checked(&self, sink: &SinkConfig) -> Result<SinkConfig, Error> {
            self.context.types.check_order(sink)?;
            let mut config = ClusterConfig::clone(&self.context.config());
            let secrets = config.cluster.secrets_dir.as_deref();
            let whole = with_secrets(sink, secrets).map_err(|error| unfit(&sink.name, &error))?;
            config.sinks.retain(|known| (&known.tree, &known.name) != (&sink.tree, &sink.name));
            let place = format!("sinks[{}].", config.sinks.len());
            config.sinks.push(whole.clone());
            let Err(error) = config.validate_with(&self.context.types) else { return Ok(whole) };
            let told = error.problems().iter().map(|problem| {
                let key = problem.key.strip_prefix(&place).unwrap_or(&problem.key);
                format!("{key}: {}", problem.message)
            });
            let said = format!("sink {}: {}", sink.name, told.collect::<Vec<_>>().join("; "));
            Err(Error::new(ErrorKind::Invalid, said))
        }
    }

    fn unfit(sink: &str, error: &ConfigError) -> Error {
        let said: Vec<String> = error.problems().iter().map(ToString::to_string).collect();
        let at = if sink.is_empty() { String::new() } else { format!(" {sink}") };
        Error::new(ErrorKind::Invalid, format!("sink{at}: {}", said.join("; ")))
    }
}

#[cfg(not(feature = "server"))]
impl Sinks {
    /// Starts a stored sink without validation, since this build has no admin commands.
    async fn start_kept(self: &Arc<Self>, sink: &SinkConfig) -> Result<(), Error> {
        self.start_sink(sink).await
    }
}

#[cfg(all(test, feature = "server", feature = "http"))]
#[path = "registry_tests.rs"]
mod tests;
