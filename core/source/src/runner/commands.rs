//! The commands of an operator. The supervisor carries them out between two runs.

use std::time::Duration;

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::health::Ending;
use tokio::sync::oneshot;
use tokio::time::{timeout, timeout_at};

use super::SourceShared;
use super::status::SourceState;
use super::supervisor::Supervisor;
use crate::ownership::Ownership;

/// How long [`Source::reset`](crate::Source::reset) may take.
const RESET_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Pause,
    Resume,
    Reset,
    Resync(Option<String>),
    /// Has the ID of a problem.
    Accept(String),
    TakeOver,
    Remove,
    Stop,
}

pub(super) struct Request {
    pub(super) command: Command,
    pub(super) reply: oneshot::Sender<Result<(), Error>>,
}

pub(super) fn no_owner() -> Error {
    Error::new(ErrorKind::Conflict, "it has no `owner`; set one on every site that has the source")
}

impl SourceShared {
    /// Returns the timeline, or the reason why this site must not change it.
    fn own_timeline(&self, ownership: &Ownership, verb: &str) -> Result<Bytes, Error> {
        let refusal = match ownership.owner().filter(|owner| owner.site != ownership.here) {
            Some(owner) => Some(format!("{} owns the source; {verb} it there", owner.site)),
            None if !ownership.is_active() => Some("it has not started on this site yet".to_owned()),
            None => self.late_writes(ownership),
        };
        if let Some(refusal) = refusal {
            return Err(Error::new(ErrorKind::Conflict, refusal));
        }
        Ok(self.host.timeline(&self.name, &ownership.here).unwrap_or_default())
    }

    /// Returns the timeline that a resync stores, or the reason why this site refuses the command.
    pub(super) fn plan_resync(&self, ownership: &Ownership, table: Option<&str>) -> Result<Bytes, Error> {
        self.source.timeline_for_resync(&self.own_timeline(ownership, "resync")?, table)
    }
}

impl Supervisor {
    pub(super) async fn obey(&mut self, Request { command, reply }: Request) {
        let result = match &command {
            Command::Pause => {
                self.is_paused = true;
                self.shared.status.lock().enter(SourceState::Paused, None);
                Ok(())
            }
            Command::Resume => self.resume(),
            Command::Reset => self.reset().await,
            Command::Resync(table) => self.resync(table.as_deref()).await,
            Command::Accept(id) => self.accept(id).await,
            Command::TakeOver => self.take_over().await,
            Command::Remove => {
                self.shared.host.remove(&self.shared.name, self.shared.settings.owner.as_ref()).await
            }
            Command::Stop => Ok(()),
        };
        if matches!(command, Command::Remove | Command::Stop) && result.is_ok() {
            self.is_stopped = true;
            if command == Command::Remove {
                self.shared.host.withdraw(&self.shared.name);
            }
            self.show_stopped();
        }
        // The caller may have given up waiting.
        _ = reply.send(result);
    }

    fn resume(&mut self) -> Result<(), Error> {
        self.is_paused = false;
        self.start_again();
        let ownership = self.shared.ownership()?;
        let late = self.shared.late_writes(&ownership).filter(|_| ownership.own_epoch().is_some());
        late.map_or(Ok(()), |reason| Err(Error::new(ErrorKind::Conflict, reason)))
    }

    /// Clears the last failure, so that the status after a command never shows the state before it.
    fn start_again(&mut self) {
        self.forget_failures();
        if !self.is_paused {
            self.shared.status.lock().enter(SourceState::Starting, None);
        }
    }

    /// Reads the ownership once this site has had a chance to hear from the others.
    async fn informed_ownership(&mut self) -> Result<Ownership, Error> {
        loop {
            let (changed, ownership) = (self.shared.host.next_change(), self.shared.observe_ownership()?);
            let Some(until) = self.hearing_deadline(&ownership) else { return self.shared.ownership() };
            let _elapsed = timeout_at(until, changed).await;
        }
    }

    async fn reset(&mut self) -> Result<(), Error> {
        let ownership = self.informed_ownership().await?;
        let Some(epoch) = ownership.own_epoch() else {
            let owner = ownership.owner().expect("a standby has an owner").site;
            let message = format!("{owner} owns the source; reset it there, or take it over first");
            return Err(Error::new(ErrorKind::Conflict, message));
        };
        self.shared.host.tree().source_access().check_source_writable()?;
        let SourceShared { host, name, source, settings, .. } = &*self.shared;
        let stored = host.stored(name, settings.owner.as_ref())?;
        let prepare = source.slot().map_or_else(|| source.reset(), |slot| slot.prepare_reset(&stored));
        timeout(RESET_TIMEOUT, prepare).await.map_err(|_| {
            Error::new(
                ErrorKind::Unavailable,
                "the other system did not answer in time; the position is kept",
            )
        })??;
        // Late writes may have arrived in the meantime, and the reset covers them too.
        let ownership = self.shared.ownership()?;
        let former = ownership
            .current()
            .and_then(|(site, record)| record.position.clone().or_else(|| host.timeline(name, site)));
        let is_late = ownership.late_site().is_some();
        // The record itself has no position afterwards, so that older versions start over too.
        let timeline =
            ownership.current().and_then(|(site, _)| host.timeline(name, site)).unwrap_or_default();
        let timeline = former.and_then(|former| source.timeline_after_reset(&former, &timeline, is_late));
        let (record, writes) = (ownership.reset(epoch), host.change_timeline(name, timeline));
        host.replace_record(name, ownership.own_record(), Some(&record), writes.into_iter().collect())
            .await?;
        self.start_again();
        Ok(())
    }

    async fn resync(&mut self, table: Option<&str>) -> Result<(), Error> {
        let ownership = self.informed_ownership().await?;
        let (SourceShared { host, name, .. }, own) = (&*self.shared, ownership.own_record());
        let write = host.change_timeline(name, Some(self.shared.plan_resync(&ownership, table)?));
        host.replace_record(name, own, own, write.into_iter().collect()).await?;
        self.start_again();
        Ok(())
    }

    async fn accept(&mut self, id: &str) -> Result<(), Error> {
        let ownership = self.informed_ownership().await?;
        let (SourceShared { host, name, source, .. }, own) = (&*self.shared, ownership.own_record());
        let mut timeline = self.shared.own_timeline(&ownership, "accept")?;
        let changed = || Error::new(ErrorKind::NotFound, "the problem has changed or ended");
        let mut record = own.cloned().unwrap_or_default();
        let position = record.position.as_mut().ok_or_else(changed)?;
        let mut findings = source.findings(position, &timeline).into_iter();
        let seen = findings
            .find(|found| found.cause.ends == Ending::OnAccept && found.problem(&self.shared).id == id);
        source.accept(&seen.ok_or_else(changed)?, position, &mut timeline);
        let write = host.change_timeline(name, Some(timeline).filter(|timeline| !timeline.is_empty()));
        host.replace_record(name, own, Some(&record), write.into_iter().collect()).await
    }

    async fn take_over(&mut self) -> Result<(), Error> {
        let conflict = |message: String| Err(Error::new(ErrorKind::Conflict, message));
        let ownership = self.informed_ownership().await?;
        let owner = ownership.owner().ok_or_else(no_owner)?;
        if owner.site == ownership.here {
            return Ok(());
        }
        if self.is_paused {
            return conflict(format!("it is paused here; run {} first", self.shared.command("resume")));
        }
        let Some(epoch) = owner.rank().next_epoch() else {
            return conflict("it has no epochs left".to_owned());
        };
        self.store(&ownership, &ownership.claim(epoch)).await?;
        self.shared.status.lock().enter(SourceState::TakingOver, None);
        let (tree, source) = (&self.shared.host.tree().identity().tree, &self.shared.name);
        tracing::info!(%tree, source, former_owner = %owner.site, epoch, "taking over a source");
        Ok(())
    }
}
