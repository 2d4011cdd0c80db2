//! The [`Cluster`] methods that manage sources.

use tidewire_core::error::Error;
use tidewire_source::{Source, SourceSettings};

use crate::cluster::Cluster;
use crate::status::{SourceStatus, SourceTakeover};

impl Cluster {
    /// Starts bringing the changes that `source` reads into `tree`.
    ///
    /// The source's position is stored in the tree under `name`, atomically with its changes, and the source resumes
    /// from there. See [`plugin`](crate::plugin) for how to implement a source.
    ///
    /// # Errors
    /// Returns `Invalid` if a name is invalid, and `Conflict` if the source already exists.
    pub async fn add_source(&self, tree: &str, name: &str, source: impl Source) -> Result<(), Error> {
        self.add_source_with(tree, name, source, SourceSettings::default()).await
    }

    /// Like [`add_source`](Self::add_source), but with custom settings.
    ///
    /// # Errors
    /// Fails like [`add_source`](Self::add_source), and returns `Invalid` if a setting is out of range.
    pub async fn add_source_with(
        &self,
        tree: &str,
        name: &str,
        source: impl Source,
        settings: SourceSettings,
    ) -> Result<(), Error> {
        self.0.sources.check_new(tree, name, &settings)?;
        self.0.sources.start(&self.tree(tree).await?, name, Box::new(source), settings).await
    }

    /// Stops a source. Its position is kept, and it stays paused if it was, so it can be
    /// added again with other settings.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source.
    pub async fn stop_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sources.stop_source(tree, name).await
    }

    /// Stops a source, drops its replication slot, and deletes its position unless another site may have the source too.
    /// The keys that it has written remain. A standby drops no slot, and neither does a source that never had its own.
    ///
    /// `keep_slot` leaves the replication slot to another reader, and needs no database. The slot then retains the
    /// database's log until it is read or dropped.
    ///
    /// This also removes a source that is listed as `removed`. One that the configuration lists starts over at the next
    /// reload.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source, `Conflict` if this site cannot tell that the slot may be dropped,
    /// and `Unavailable` if the database is unreachable or the position cannot be deleted. The source continues then.
    pub async fn remove_source(&self, tree: &str, name: &str, keep_slot: bool) -> Result<(), Error> {
        self.0.sources.remove_source(tree, name, !keep_slot).await
    }

    /// Pauses a source on this site. It stays paused until it is resumed, even across restarts. The other system has to
    /// keep its changes in the meantime.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source.
    pub async fn pause_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sources.pause_source(tree, name).await
    }

    /// Runs a source again that is paused, halted or backing off.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source, and `Conflict` if late writes of a former owner have halted it.
    pub async fn resume_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sources.resume_source(tree, name).await
    }

    /// Clears the position of a source, so that it starts over. The tree keeps its keys, and a paused source stays paused.
    /// A replication slot is dropped only if it cannot be read, or is in a database that the source no longer reads.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source, and `Conflict` on a standby. Also fails if the other system is
    /// unreachable, or if the tree takes no writes.
    pub async fn reset_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sources.reset_source(tree, name).await
    }

    /// Makes a PostgreSQL source compare one table, or all of them, with the tree and write the rows that differ. Returns
    /// once the request is stored. A halted source runs again, and a paused one stays paused. With `mode = "changes"`,
    /// the source sends all rows of those tables again.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source or table, and `Conflict` on a standby or for a source without tables.
    pub async fn resync_source(&self, tree: &str, name: &str, table: Option<&str>) -> Result<(), Error> {
        self.0.sources.resync_source(tree, name, table).await
    }

    /// Returns the status of each source on this site, sorted by tree and name.
    pub fn sources(&self) -> Vec<SourceStatus> {
        self.0.sources.status()
    }

    /// Makes this site the owner of a source. The former owner becomes a standby, whether it is running or returns later.
    ///
    /// The decision is durable, and the source carries it out by itself. This method waits up to 10 s for that, and
    /// otherwise reports what the source is waiting for. On the owner it changes nothing.
    ///
    /// # Errors
    /// Returns `NotFound` if this site has no such source. Returns `Conflict` if the source has no `owner` or is paused,
    /// or if another site takes it over at the same time. Also fails if the tree takes no writes.
    pub async fn take_over_source(&self, tree: &str, name: &str) -> Result<SourceTakeover, Error> {
        self.0.sources.take_over_source(tree, name).await
    }
}
