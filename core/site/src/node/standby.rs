//! The loop of a standby, which watches the descriptor, downloads checkpoints and writes its note.
//!
//! A standby claims the cluster only once it has the current checkpoint. A node that has the files therefore wins against
//! one that does not, and a node that cannot get them never blocks the others.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::logging::{RetryLog, log_at};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::context::NodeContext;
use super::directory::NodeDirectory;
use super::fitness::{StandbyFitness, find_bar, judge_standby};
use super::last_copy::check_store_has_copy;
use super::notes::{Namesake, write_notes};
use super::rebuild::Checkpoint;
use super::view::{OwnerAddress, Role};
use crate::checkpoint::{Download, check_room};
use crate::protocol::{CheckpointRef, Claim, Descriptor, Mark, Memory, Observation, Standby};

/// The number of renewals under this node's name that show another process. One may be a late request of its own.
const NAMESAKE_RENEWALS: u32 = 3;

/// The number of leases for which an unfit standby leaves the site to the others.
const UNFIT_DELAY_LEASES: u32 = 2;

/// A claim, with the checkpoint that the directory equals.
pub(super) struct Claimed {
    pub(super) claim: Claim,
    pub(super) checkpoint: Checkpoint,
    /// The time since the former owner's last sign of life.
    pub(super) waited: Duration,
    /// Whether an operator has handed the site to this node.
    pub(super) is_chosen: bool,
}

/// A download that has failed.
struct Failure {
    reference: Option<CheckpointRef>,
    error: Error,
    at: Instant,
    /// Whether the descriptor still named the checkpoint afterwards. If not, the owner had deleted it legitimately.
    is_confirmed: bool,
}

type Downloaded = (Option<CheckpointRef>, Result<Checkpoint, Error>);

/// The state of a standby.
struct Watch<'a> {
    context: &'a NodeContext,
    directory: &'a NodeDirectory,
    /// Asks for a new note before the next one is due.
    note_wanted: &'a Notify,
    /// The result of the last poll, if it succeeded.
    latest: Option<Observation>,
    /// The revision that was last seen, and when it first was.
    renewed: Option<(u64, Instant)>,
    /// The number of consecutive revisions whose owner had this node's name.
    namesake_renewals: u32,
    retries: RetryLog,
    /// The place, settings and stores for which a note was last requested.
    announced: Option<(String, u64, Vec<String>)>,
    download: Option<BoxFuture<'a, Downloaded>>,
    /// The checkpoint that the directory equals.
    ready: Option<Checkpoint>,
    /// Whether it has been equal to any checkpoint since the node began to stand by.
    has_downloaded: bool,
    failure: Option<Failure>,
    /// Why the last claim failed, until the descriptor changes. A full store still answers polls.
    claim_error: Option<String>,
    /// What was last saved in `NODE`, and when.
    remembered: Option<(Memory, Instant)>,
    /// Why saving it has failed since.
    disk_error: Option<String>,
    /// The revision from which the owner last asked for notes.
    question: u64,
    /// Why the node must not claim the cluster at all.
    bar: Option<String>,
    /// When the latest revision became claimable.
    claimable_since: Option<Instant>,
}

/// Stands by until this node has claimed the cluster.
pub(super) async fn stand_by(
    context: &NodeContext,
    directory: &NodeDirectory,
    standby: &mut Standby,
) -> Result<Claimed, Error> {
    context.update(|view| view.role = Role::Standby);
    context.forget_namesakes();
    let note_wanted = Notify::new();
    let watch = Watch {
        context,
        directory,
        note_wanted: &note_wanted,
        latest: None,
        renewed: None,
        namesake_renewals: 0,
        retries: RetryLog::default(),
        announced: None,
        download: None,
        ready: None,
        has_downloaded: false,
        failure: None,
        claim_error: None,
        remembered: None,
        disk_error: None,
        question: 0,
        bar: None,
        claimable_since: None,
    };
    tokio::select! {
        biased;
        claimed = watch.run(standby) => claimed,
        never = write_notes(context, &note_wanted) => match never {},
    }
}

impl<'a> Watch<'a> {
    async fn run(mut self, standby: &mut Standby) -> Result<Claimed, Error> {
        loop {
            let download = async {
                match &mut self.download {
                    Some(download) => download.await,
                    None => std::future::pending().await,
                }
            };
            let event = tokio::select! {
                biased;
                downloaded = download => Event::Downloaded(downloaded),
                polled = standby.poll() => Event::Polled(polled),
            };
            match event {
                Event::Downloaded(downloaded) => self.finish_download(downloaded),
                Event::Polled(Ok(observation)) => self.observe(observation)?,
                Event::Polled(Err(error)) => self.lose_contact(error)?,
            }
            self.judge(standby).await;
            if let Some(claimed) = self.try_claim(standby).await? {
                return Ok(claimed);
            }
            self.start_download(standby.memory().mark);
        }
    }

    /// Saves what the node has seen, and decides whether it is fit to own the site.
    async fn judge(&mut self, standby: &Standby) {
        let Some(descriptor) = self.latest.as_ref().map(|latest| latest.descriptor.clone()) else { return };
        let (context, memory, fields) = (self.context, standby.memory(), standby.fitness());
        if standby.has_skipped_check() && !context.skipped_check.swap(true, Ordering::Relaxed) {
            tracing::warn!("cannot check that the store has kept the writes that this node saw earlier");
        }
        let is_asked = std::mem::replace(&mut self.question, fields.unfit) < fields.unfit;
        // An idle owner only raises the revision, which is not worth a write each time.
        let is_due = |(saved, at): (Memory, Instant)| {
            Memory { revision: memory.revision, ..saved } != memory
                || at.elapsed() >= context.config.tuning.note_every
        };
        // This write also shows whether the disk can sync a file.
        if self.directory.record().is_some() && (is_asked || self.remembered.is_none_or(is_due)) {
            self.disk_error = self.directory.remember(memory).await.err().map(|error| error.to_string());
            self.remembered = self.disk_error.is_none().then(|| (memory, Instant::now()));
        }
        let unfit =
            judge_standby(context, &fields, memory.clock_lead).await.or_else(|| self.disk_error.clone());
        let bar = find_bar(context, &descriptor, &fields, memory.clock_lead);
        if std::mem::replace(&mut self.bar, bar) != self.bar {
            self.report(self.obstacle());
        }
        self.has_downloaded |= self.ready.is_some();
        let (downloaded, clock_agrees) = (self.has_downloaded, memory.clock_lead == 0);
        let skipped_check = context.skipped_check.load(Ordering::Relaxed);
        let standing = StandbyFitness {
            revision: descriptor.revision,
            unfit,
            downloaded,
            clock_agrees,
            skipped_check,
            round_trip_ms: None,
        };
        let mut fitness = context.fitness.lock();
        let has_changed = (fitness.own.unfit.is_some(), fitness.own.downloaded, fitness.own.clock_agrees)
            != (standing.unfit.is_some(), downloaded, clock_agrees);
        if is_asked || has_changed {
            self.note_wanted.notify_one();
        }
        (fitness.own, fitness.clock_correction) = (standing, memory.clock_lead.saturating_neg());
        fitness.judged_time = None;
    }

    /// Returns why the last download or claim has failed.
    fn obstacle(&self) -> Option<String> {
        self.failure.as_ref().map(|failure| failure.error.to_string()).or_else(|| self.claim_error.clone())
    }

    fn observe(&mut self, observation: Observation) -> Result<(), Error> {
        let (context, descriptor) = (self.context, &observation.descriptor);
        self.directory.check(&observation.place, descriptor)?;
        context.set_place(observation.place.clone());
        context.patience.begin();
        if self.renewed.is_none() {
            tracing::info!("standing by");
        }
        let current = (observation.place.location(), context.settings_checksum(), context.store_locations());
        if self.announced.as_ref() != Some(&current) {
            self.announced = Some(current);
            self.note_wanted.notify_one();
        }
        let unchanged = self.renewed.filter(|(revision, _)| *revision == descriptor.revision);
        if unchanged.is_none() {
            self.note_renewal(descriptor);
        }
        let earlier = self.claimable_since.filter(|_| unchanged.is_some());
        self.claimable_since = observation.claimable.then(|| earlier.unwrap_or_else(Instant::now));
        let (_, renewed) = *self.renewed.insert(unchanged.unwrap_or((descriptor.revision, Instant::now())));
        let own_address = OwnerAddress { name: context.config.name.clone(), url: context.config.url.clone() };
        context.update(|view| {
            view.describe(&observation.place, descriptor, context.settings_checksum());
            // After a crash or a resignation, the descriptor still names this node.
            view.owner.take_if(|owner| *owner == own_address);
            view.renewed = Some(renewed);
        });

        self.failure.take_if(|failure| failure.reference != descriptor.checkpoint && !failure.is_confirmed);
        if let Some(failure) = &mut self.failure {
            failure.is_confirmed = true;
            // While there is an owner, it may still repair the checkpoint or replace it.
            let is_final = observation.claimable && failure.reference == descriptor.checkpoint;
            match failure.error.kind() {
                ErrorKind::Unavailable => {}
                ErrorKind::Corrupt if !is_final => {}
                _ => return Err(failure.error.clone()),
            }
        }
        self.claim_error.take_if(|_| unchanged.is_none());
        self.report(self.obstacle());
        self.latest = Some(observation);
        Ok(())
    }

    /// Notices an owner that keeps renewing its lease under this node's name.
    fn note_renewal(&mut self, descriptor: &Descriptor) {
        let has_own_name =
            descriptor.owner.as_ref().is_some_and(|owner| owner.node == self.context.config.name);
        self.namesake_renewals = if has_own_name { self.namesake_renewals.saturating_add(1) } else { 0 };
        self.context.set_namesake(Namesake::Owner, self.namesake_renewals >= NAMESAKE_RENEWALS);
        if self.namesake_renewals == NAMESAKE_RENEWALS {
            self.note_wanted.notify_one();
        }
    }

    fn lose_contact(&mut self, error: Error) -> Result<(), Error> {
        if error.kind() != ErrorKind::Unavailable {
            return Err(error);
        }
        self.latest = None;
        self.report(Some(error.to_string()));
        Ok(())
    }

    fn report(&self, problem: Option<String>) {
        let problem = problem.or_else(|| self.bar.clone());
        if self.context.view.get().problem.is_some() != problem.is_some() {
            self.note_wanted.notify_one();
            if problem.is_none() {
                self.retries.succeeded();
                tracing::info!("this standby can take over again");
            }
        }
        if let Some(problem) = &problem {
            log_at!(self.retries.failed(), problem, "this standby cannot take over at the moment");
        }
        self.context.update(|view| view.problem.clone_from(&problem));
    }

    fn start_download(&mut self, mark: Mark) {
        let Some(latest) = self.latest.clone().filter(|_| self.download.is_none()) else { return };
        let wanted = latest.descriptor.checkpoint.clone();
        let is_too_early = |failure: &Failure| {
            let pause = self.context.config.lease;
            !failure.is_confirmed || failure.reference == wanted && failure.at.elapsed() < pause
        };
        if self.ready.as_ref().is_some_and(|ready| ready.reference == wanted)
            || self.failure.as_ref().is_some_and(is_too_early)
        {
            return;
        }
        self.ready = None;
        let (context, directory) = (self.context, self.directory);
        self.download =
            Some(async move { (wanted, download(context, directory, &latest, mark).await) }.boxed());
    }

    fn finish_download(&mut self, (reference, result): Downloaded) {
        self.download = None;
        match result {
            Ok(checkpoint) => {
                self.ready = Some(checkpoint);
                self.failure = None;
                self.report(None);
            }
            Err(error) => {
                self.failure = Some(Failure { reference, error, at: Instant::now(), is_confirmed: false });
            }
        }
    }

    fn is_successor(&self, descriptor: &Descriptor) -> bool {
        descriptor.reserved.as_ref().is_some_and(|reserved| reserved.node == self.context.config.name)
    }

    /// Returns whether the node's fitness keeps it from claiming a cluster that is claimable.
    fn holds_back(&self, descriptor: &Descriptor) -> bool {
        let config = &self.context.config;
        let is_chosen = self.is_successor(descriptor);
        let is_early =
            self.claimable_since.is_some_and(|since| since.elapsed() < config.lease * UNFIT_DELAY_LEASES);
        self.bar.is_some() || is_early && !is_chosen && self.context.fitness.lock().own.unfit.is_some()
    }

    async fn try_claim(&mut self, standby: &mut Standby) -> Result<Option<Claimed>, Error> {
        let (Some(latest), Some(ready)) = (&self.latest, &self.ready) else { return Ok(None) };
        if !latest.claimable
            || ready.reference != latest.descriptor.checkpoint
            || !self.context.may_claim(latest.descriptor.epoch)
            || self.holds_back(&latest.descriptor)
        {
            return Ok(None);
        }
        let checkpoint = ready.clone();
        // An owner that hands over by itself asks for notes first, and leaves that question in the descriptor.
        let is_chosen = self.is_successor(&latest.descriptor) && self.question == 0;
        self.latest = None;
        // The disk may have filled up since the download.
        let config = &self.context.config;
        if let Err(error) =
            check_room(&config.local_dir(&config.data_dir), config.tuning.disk_reserve_bytes).await
        {
            self.ready = None;
            self.finish_download((checkpoint.reference, Err(error)));
            return Ok(None);
        }
        match standby.claim().await {
            Ok(claim) => {
                let waited = self.renewed.map(|(_, renewed)| renewed.elapsed()).unwrap_or_default();
                Ok(claim.map(|claim| Claimed { claim, checkpoint, waited, is_chosen }))
            }
            Err(error) => {
                self.claim_error = Some(error.to_string());
                self.lose_contact(error).map(|()| None)
            }
        }
    }
}

enum Event {
    Downloaded(Downloaded),
    Polled(Result<Observation, Error>),
}

/// Makes the directory equal to the checkpoint that `seen` names.
async fn download(
    context: &NodeContext,
    directory: &NodeDirectory,
    seen: &Observation,
    mark: Mark,
) -> Result<Checkpoint, Error> {
    let (config, stores) = (&context.config, context.stores().all());
    let checked = async {
        let checkpoint = Checkpoint::find(&seen.place, &seen.descriptor, &stores, &config.random).await?;
        let site = (&seen.place, &*seen.descriptor);
        check_store_has_copy(directory, site, &checkpoint, mark, &config.limits.memory).await?;
        Ok::<_, Error>(checkpoint)
    };
    let checkpoint = checked.await.map_err(|error| {
        let was_owner = directory.record().is_some_and(|record| record.owned.is_some());
        if !was_owner || error.kind() != ErrorKind::Corrupt {
            return error;
        }
        // The node keeps running, because an owner may still repair the store, or an operator return the object.
        let message = format!(
            "this node has owned the site, and keeps its files because they may be the last copy: {error}"
        );
        Error::new(ErrorKind::Unavailable, message)
    })?;
    directory.adopt(&seen.place, &seen.descriptor).await?;
    let download = Download {
        dir: &directory.access().await?,
        store: &checkpoint.store,
        list: &checkpoint.list,
        reserve_bytes: config.tuning.disk_reserve_bytes,
        verifies_log_ends: false,
        progress: &|missing_bytes| context.update(|view| view.missing_bytes = missing_bytes),
    };
    download.run().await?;
    Ok(checkpoint)
}
