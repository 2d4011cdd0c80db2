//! Prepares the consumer of a handler. If every site starts that handler, only the named home creates the consumer.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::error::{Error, ErrorKind};
use crate::tree::consumers::handle::{Consumer, ConsumerOptions, check};
use crate::tree::consumers::source::Source;
use crate::tree::streams::CreationChecks;

/// How often a handler checks whether its consumer is ready.
const READY_POLL: Duration = Duration::from_millis(250);

impl Consumer {
    /// Creates or updates the consumer for a handler. Returns false if that depends on another site, in which case the
    /// handler has to [wait](Self::wait_until_prepared).
    pub(in crate::tree::consumers) async fn prepare(&self, source: &Source) -> Result<bool, Error> {
        let Some(home) = &source.home else { return self.try_prepare(source).await };
        check(&self.name, &ConsumerOptions::new(source.clone()))?;
        self.check_knows_home(home).await?;
        match self.try_prepare(source).await {
            // Sites start in any order, so a peer that has not connected yet is no reason to fail.
            Err(error) if error.kind() == ErrorKind::Conflict && !self.exists()? => Ok(false),
            Err(error) if error.kind() == ErrorKind::Unavailable => {
                self.tree.check_open_for_writes().map(|()| false)
            }
            prepared => prepared,
        }
    }

    /// Waits until the consumer exists with this source. The site's health reports an error that persists.
    pub(in crate::tree::consumers) async fn wait_until_prepared(&self, source: &Source) {
        tracing::info!(consumer = %self.name, home = source.home, "a handler is waiting for its consumer");
        loop {
            tokio::time::sleep(READY_POLL).await;
            let prepared = self.try_prepare(source).await.map_err(|error| {
                Error::new(ErrorKind::Unavailable, format!("its handler cannot start: {error}"))
            });
            self.tree.0.consumers.unprepared.note(&self.name, prepared.as_ref().err());
            if matches!(prepared, Ok(true)) {
                return;
            }
        }
    }

    async fn try_prepare(&self, source: &Source) -> Result<bool, Error> {
        self.tree.check_open_for_writes()?;
        let options = match self.current().record()?.map(|(record, _)| record.options()) {
            Some(stored) if stored.source == source.completed_from(&stored.source) => return Ok(true),
            Some(stored) => ConsumerOptions { source: source.clone(), ..stored },
            None if self.other_home(source).is_some() => return Ok(false),
            None => ConsumerOptions::new(source.clone()),
        };
        self.create(options).await.map(|_| true)
    }

    /// Returns the home that `source` names, unless it is this site.
    pub(in crate::tree::consumers) fn other_home<'s>(&self, source: &'s Source) -> Option<&'s str> {
        source.home.as_deref().filter(|home| *home != self.tree.identity().cluster.as_str())
    }

    /// Refuses a source with which each site would create its own consumer.
    pub(in crate::tree::consumers) fn check_names_home(&self, source: &Source) -> Result<(), Error> {
        if source.home.is_some() || self.known_sites().len() == 1 || self.exists()? {
            return Ok(());
        }
        let message = format!(
            "consumer {:?} needs a home, because tree {} has peers that could process the same items; pass the same \
             site to `Source::home` on every site",
            self.name,
            self.tree()
        );
        Err(Error::new(ErrorKind::Invalid, message))
    }

    /// Refuses a home that would never create the consumer.
    async fn check_knows_home(&self, home: &str) -> Result<(), Error> {
        let sites = self.known_sites();
        if sites.contains(home) || self.exists()? {
            return Ok(());
        }
        // The first home may have been retired since. A new site then receives the consumer while it catches up.
        _ = CreationChecks::of(&self.tree).wait_before_creating().await;
        if self.exists()? {
            return Ok(());
        }
        let message = format!(
            "the home {home:?} of consumer {:?} is not among the sites of tree {} ({}); correct the name, or add that \
             peer first",
            self.name,
            self.tree(),
            Vec::from_iter(sites).join(", ")
        );
        Err(Error::new(ErrorKind::Invalid, message))
    }

    /// Returns this site and those that it exchanges the tree with.
    fn known_sites(&self) -> BTreeSet<String> {
        let writers = self.tree.members().unwrap_or_default().into_values();
        let sites =
            writers.chain(self.tree.0.streams.receivers()).chain([self.tree.identity().cluster.clone()]);
        sites.map(|site| site.to_string()).collect()
    }

    fn exists(&self) -> Result<bool, Error> {
        Ok(self.current().record()?.is_some())
    }
}
