//! [`SourceHandle`]: observes and commands a source that has been started.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::Tasks;
use tokio::sync::{mpsc, oneshot};

use super::SourceShared;
use super::commands::{Command, Request, no_owner};
use super::status::{SourceReport, SourceState, StatusBoard};
use super::supervisor::Supervisor;
use crate::host::SourceHost;
use crate::settings::SourceSettings;
use crate::source::Source;

/// A handle to a source on this site. Cheap to clone. The source stops when the last clone is dropped.
///
/// A command that has been sent is carried out even if its future is dropped. Each command fails with `Unavailable` if
/// the source has stopped.
#[derive(Clone)]
pub struct SourceHandle {
    shared: Arc<SourceShared>,
    requests: mpsc::Sender<Request>,
}

impl std::fmt::Debug for SourceHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SourceHandle").field("name", &self.shared.name).finish_non_exhaustive()
    }
}

impl SourceHost {
    /// Starts a source as one of `tasks`. Its position is stored under `name`, which must be a valid name for a sink,
    /// and must not be in use by another running source of this host.
    pub fn start(
        &self,
        tasks: &Tasks,
        name: &str,
        source: Box<dyn Source>,
        settings: SourceSettings,
        is_paused: bool,
    ) -> SourceHandle {
        let mut status = StatusBoard::default();
        status.has_owner = settings.owner.is_some();
        status.state = if is_paused { SourceState::Paused } else { SourceState::Starting };
        let (host, status) = (self.clone(), Mutex::new(status));
        let shared = Arc::new(SourceShared { name: name.to_owned(), host, source, settings, status });
        let (requests, receiver) = mpsc::channel(1);
        let supervisor = Supervisor::new(shared.clone(), receiver, is_paused);
        let rounds = tasks.background_loop(Duration::ZERO);
        tasks.spawn(format!("source {name} of {}", self.tree().identity().tree), supervisor.run(rounds));
        SourceHandle { shared, requests }
    }
}

impl SourceHandle {
    /// Returns the source itself.
    pub fn source(&self) -> &dyn Source {
        &*self.shared.source
    }

    /// Returns the status of the source.
    pub fn report(&self) -> SourceReport {
        self.shared.report()
    }

    /// Returns the stored position from which the owner would resume.
    pub fn position(&self) -> Option<Bytes> {
        self.shared.ownership().ok()?.current()?.1.position.clone()
    }

    /// Returns whether this site is the owner and has finished taking over.
    pub fn is_active(&self) -> bool {
        self.shared.ownership().is_ok_and(|ownership| ownership.is_active())
    }

    /// Ends the current run, and starts no other until [`resume`](Self::resume). The caller stores this decision.
    ///
    /// # Errors
    /// Fails only if the source has stopped.
    pub async fn pause(&self) -> Result<(), Error> {
        self.send(Command::Pause).await
    }

    /// Runs a source again that is paused, halted or backing off.
    ///
    /// # Errors
    /// Returns `Conflict` if late writes have halted the source. It is no longer paused in that case.
    pub async fn resume(&self) -> Result<(), Error> {
        self.send(Command::Resume).await
    }

    /// Calls [`Source::reset`] and clears the position, so that the source starts over. The tree keeps its keys.
    ///
    /// # Errors
    /// Returns `Conflict` on a standby. Also fails if the source's reset fails or the tree takes no writes.
    pub async fn reset(&self) -> Result<(), Error> {
        self.send(Command::Reset).await
    }

    /// Stores a request to compare one table, or all of them, with the tree. A halted source runs again.
    ///
    /// # Errors
    /// Returns `NotFound` for an unknown table, and `Conflict` on a standby or if the source has no tables.
    pub async fn resync(&self, table: Option<&str>) -> Result<(), Error> {
        // A command ends the current run, and a mistyped name should not interrupt a long copy.
        self.shared.plan_resync(&self.shared.ownership()?, table)?;
        self.send(Command::Resync(table.map(str::to_owned))).await
    }

    /// Ends the finding with this ID on all sites, and returns whether there is one. The source reconnects.
    ///
    /// # Errors
    /// Returns `Conflict` on a standby. Also fails if the tree takes no writes.
    pub async fn accept(&self, id: &str) -> Result<bool, Error> {
        match self.send(Command::Accept(id.to_owned())).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            result => result.map(|()| true),
        }
    }

    /// Stores a claim that makes this site the owner. The source then completes the takeover by itself. On the owner
    /// this changes nothing.
    ///
    /// # Errors
    /// Returns `Conflict` if the source has no owner or is paused. Also fails if the tree takes no writes.
    pub async fn take_over(&self) -> Result<(), Error> {
        if self.shared.ownership()?.owner().is_none() {
            return Err(no_owner());
        }
        self.send(Command::TakeOver).await
    }

    /// Stops the source, and deletes its position unless another site may still need it.
    ///
    /// # Errors
    /// Fails if the position cannot be deleted. The source continues in that case.
    pub async fn remove(&self) -> Result<(), Error> {
        self.send(Command::Remove).await
    }

    /// Stops the source and keeps its position. No write of the source is in flight afterwards.
    pub async fn stop(&self) {
        let _already_stopped = self.send(Command::Stop).await;
    }

    /// Tells the other sites that this one no longer has the source. Call it after [`stop`](Self::stop), unless the
    /// whole site is stopping.
    pub fn withdraw(&self) {
        self.shared.host.withdraw(&self.shared.name);
    }

    async fn send(&self, command: Command) -> Result<(), Error> {
        let stopped =
            || Error::new(ErrorKind::Unavailable, format!("source {} has stopped", self.shared.name));
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request { command, reply }).await.map_err(|_| stopped())?;
        answer.await.map_err(|_| stopped())?
    }
}
