//! [`Checkpointer`], which stores the owner's checkpoints and keeps the journal short.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::latest::Latest;
use tidewire_core::logging::{RetryLog, log_at};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::audit::{AuditStatus, audit_regularly, check_replication_regularly, objects_of, slots_between};
use super::context::NodeContext;
use super::rebuild::Checkpoint;
use super::scrub::scrub_regularly;
use super::sweeper::{Sweeper, collect};
use crate::checkpoint::{
    CheckpointList, PieceStore, Trust, Upload, disk_error, metadata_file, record_stored, sync_files,
};
use crate::journaled::{Cut, Journaled, LocalDir};
use crate::protocol::{CheckpointRef, Descriptor, JournalSize, Mark, Owner, Place};

/// The pause after a checkpoint, in which the slots that arrived during it can reach the local files.
const PAUSE: Duration = Duration::from_millis(5);
/// The number of journals at which a checkpoint is due regardless of their size. Each takeover adds one.
const MAX_JOURNALS: usize = 4;
/// The time after a checkpoint during which the next swap may have to wait, because a bucket allows one a second.
const FRESH_FOR: Duration = Duration::from_secs(1);
/// A journal that a takeover reads in one round trip.
const SHORT_JOURNAL: JournalSize = JournalSize { slots: 16, bytes: 1 << 20 };

/// The objects that the descriptor named at one point in time. Other objects of lower epochs are never needed again.
#[derive(Debug)]
pub(super) struct NamedObjects {
    pub(super) place: Place,
    pub(super) descriptor: Arc<Descriptor>,
    pub(super) checkpoint: Checkpoint,
}

/// The pieces in one store from which the next checkpoint is built.
pub(super) struct Draft {
    pub(super) store: PieceStore,
    /// The files of the last checkpoint, and those that failed attempts have finished since.
    list: CheckpointList,
    /// The objects that the list or the descriptor may name. They can be deleted only after the next swap.
    retained: BTreeSet<String>,
}

/// Stores the checkpoints of one ownership.
pub(super) struct Checkpointer {
    pub(super) context: Arc<NodeContext>,
    pub(super) dir: LocalDir,
    pub(super) owner: Owner,
    pub(super) journaled: Journaled,
    pub(super) sweeper: Sweeper,
    pub(super) named: Latest<Arc<NamedObjects>>,
    /// Held for the duration of a checkpoint.
    pub(super) draft: tokio::sync::Mutex<Draft>,
    /// Held for the duration of a move.
    pub(super) moving: tokio::sync::Mutex<()>,
    pub(super) audit: Mutex<AuditStatus>,
    wanted: Notify,
    /// When this owner last completed a checkpoint.
    completed: Mutex<Option<Instant>>,
    retries: RetryLog,
    /// Held while `STORED` is updated.
    recording: Arc<Mutex<()>>,
}

impl Draft {
    pub(super) fn new(store: PieceStore, list: CheckpointList) -> Self {
        let mut retained = store.take_created();
        retained.extend(list.objects().map(str::to_owned));
        Self { store, list, retained }
    }

    /// Returns all objects that the draft knows of.
    pub(super) fn into_objects(mut self) -> BTreeSet<String> {
        self.retained.append(&mut self.store.take_created());
        self.retained
    }
}

impl Checkpointer {
    pub(super) fn new(
        context: Arc<NodeContext>,
        dir: LocalDir,
        owner: Owner,
        journaled: Journaled,
        checkpoint: Checkpoint,
    ) -> Self {
        let mut draft = Draft::new(checkpoint.store.clone(), checkpoint.list.as_ref().clone());
        draft.retained.extend(checkpoint.reference.iter().map(|reference| reference.object.clone()));
        context.update(|view| view.checkpoints.stored_bytes = checkpoint.list.total_bytes());
        let named = NamedObjects { place: owner.place(), descriptor: owner.descriptor(), checkpoint };
        Self {
            context,
            dir,
            owner,
            journaled,
            sweeper: Sweeper::default(),
            named: Latest::new(Arc::new(named)),
            draft: tokio::sync::Mutex::new(draft),
            moving: tokio::sync::Mutex::default(),
            audit: Mutex::default(),
            wanted: Notify::new(),
            completed: Mutex::default(),
            retries: RetryLog::default(),
            recording: Arc::default(),
        }
    }

    /// Does all background work. Never returns.
    pub(super) async fn run(&self) {
        tokio::select! {
            biased;
            () = self.checkpoint_when_due() => {}
            () = self.limit_journal() => {}
            () = self.record_each_checkpoint() => {}
            () = self.sweeper.run(&self.named) => {}
            () = self.collect_regularly() => {}
            () = audit_regularly(self) => {}
            () = scrub_regularly(self) => {}
            () = check_replication_regularly(self) => {}
        }
    }

    async fn checkpoint_when_due(&self) {
        let (config, journal) = (&self.context.config, self.owner.journal());
        let due = JournalSize { slots: config.tuning.journal_slots, bytes: config.tuning.journal_bytes };
        if self.owner.descriptor().journals.len() > MAX_JOURNALS {
            self.wanted.notify_one();
        }
        loop {
            tokio::select! {
                biased;
                () = self.wanted.notified() => {}
                () = self.journaled.checkpoint_wanted() => {}
                () = journal.grown_to(due) => {}
            }
            let has_failed = self.checkpoint().await.is_err();
            sleep(if has_failed { config.lease / 2 } else { PAUSE }).await;
        }
    }

    /// Rejects writes while the journal is so long that a takeover would take too much time.
    async fn limit_journal(&self) {
        let (tuning, journal) = (&self.context.config.tuning, self.owner.journal());
        let limit = JournalSize { slots: tuning.max_journal_slots, bytes: tuning.max_journal_bytes };
        let mut named = self.named.follow();
        loop {
            journal.grown_to(limit).await;
            let JournalSize { slots, bytes } = journal.size();
            tracing::error!(
                slots,
                bytes,
                "the journal is too long; rejecting writes until a checkpoint succeeds"
            );
            self.journaled.refuse_groups(Some(format!(
                "the journal has grown to {slots} slots and {bytes} bytes because checkpoints are failing or too \
                 slow; writes resume after the next one, and `tidewire status` shows what is wrong"
            )));
            self.wanted.notify_one();
            loop {
                named.mark_seen();
                let size = journal.size();
                if size.slots < limit.slots && size.bytes < limit.bytes {
                    break;
                }
                named.changed().await;
            }
            self.journaled.refuse_groups(None);
        }
    }

    async fn record_each_checkpoint(&self) {
        let mut named = self.named.follow();
        loop {
            named.changed().await;
            named.mark_seen();
            self.record_locally().await;
        }
    }

    /// Syncs the files of the latest checkpoint and lists them in `STORED`, so that a restart need not read them again.
    pub(super) async fn record_locally(&self) {
        let (dir, named, recording) = (self.dir.clone(), self.named.get(), self.recording.clone());
        let recorded = self.dir.tasks.blocking(move || {
            let _alone = recording.lock();
            sync_files(&dir, &named.checkpoint.list)
                .map_err(|error| disk_error("sync the files in", &dir.root, error))?;
            if let Err(error) = record_stored(&dir, &named.checkpoint.list) {
                tracing::debug!(%error, "cannot write STORED");
            }
            Ok::<_, Error>(())
        });
        if let Ok(Err(error)) = recorded.await {
            // After a failed sync, the files may have lost any bytes.
            self.owner.resign(Error::new(ErrorKind::Corrupt, error.to_string()));
        }
    }

    async fn collect_regularly(&self) {
        let interval = self.context.config.tuning.collect_every.max(PAUSE);
        // The first pass comes early, because a former owner may have left objects behind.
        sleep(interval / 10).await;
        loop {
            if let Err(error) = collect(&self.named.get(), &self.sweeper).await {
                tracing::debug!(%error, "cannot list the store");
            }
            sleep(interval).await;
        }
    }

    /// Runs `work`, and fails as soon as the ownership ends.
    pub(super) async fn unless_resigned<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            resignation = self.owner.resigned() => {
                let message = format!("this node no longer owns the site: {}", resignation.cause);
                Err(Error::new(ErrorKind::Unavailable, message))
            }
            result = work => result,
        }
    }

    /// Returns whether a checkpoint has just completed, and the journal has gained only a few small slots since.
    pub(super) fn is_fresh(&self) -> bool {
        let size = self.owner.journal().size();
        self.completed.lock().is_some_and(|at| at.elapsed() < FRESH_FOR)
            && size.slots <= SHORT_JOURNAL.slots
            && size.bytes <= SHORT_JOURNAL.bytes
    }

    /// Stores a checkpoint now. Cancel-safe.
    pub(super) async fn checkpoint(&self) -> Result<(), Error> {
        self.unless_resigned(async { self.checkpoint_with(&mut *self.draft.lock().await).await }).await
    }

    /// Stores a checkpoint from `draft`, and reports the result in the view.
    pub(super) async fn checkpoint_with(&self, draft: &mut Draft) -> Result<(), Error> {
        let Err(error) = self.attempt(draft).await else {
            self.retries.succeeded();
            self.context.update(|view| view.checkpoints.failing = None);
            return Ok(());
        };
        if error.kind() == ErrorKind::Corrupt {
            self.owner.resign(error.clone());
        }
        if self.owner.resignation().is_none() {
            log_at!(self.retries.failed(), %error, "cannot store a checkpoint; retrying");
            let now = Instant::now();
            self.context.update(|view| {
                let since = view.checkpoints.failing.as_ref().map_or(now, |(since, _)| *since);
                view.checkpoints.failing = Some((since, error.to_string()));
                view.checkpoints.failed += 1;
            });
            self.wanted.notify_one();
        }
        Err(error)
    }

    async fn attempt(&self, draft: &mut Draft) -> Result<(), Error> {
        let lost = self.audit.lock().lost.clone();
        // A file with a lost piece is uploaded again.
        draft.list.files.retain(|_, file| file.pieces.iter().all(|piece| !lost.contains(&piece.object)));
        let (mut cut, epoch) = (self.journaled.cut().await?, self.owner.epoch());
        self.upload_files(draft, &mut cut, epoch).await?;
        if lost.is_empty() && self.is_named(draft, &cut) {
            cut.stored();
            return Ok(());
        }
        let reference = self.upload_list(draft, epoch).await?;
        let slots = self.owner.set_checkpoint(reference.clone(), cut.next_slot).await?;
        cut.stored();
        self.sweeper.delete(&self.owner.place(), slots);
        self.publish(draft, reference);
        Ok(())
    }

    /// Records objects that are missing or damaged in the store, and asks for a checkpoint that replaces them.
    pub(super) fn report_lost(&self, mut objects: Vec<String>) {
        {
            let lost = &mut self.audit.lock().lost;
            objects.retain(|object| lost.insert(object.clone()));
        }
        if let Some(object) = objects.first() {
            let (count, store) = (objects.len(), self.owner.place().name().to_owned());
            tracing::error!(
                object,
                count,
                store,
                "objects have disappeared from the store or are damaged; storing them again"
            );
            self.context.lost_objects.fetch_add(count as u64, Ordering::Relaxed);
        }
        self.update_lost();
    }

    /// Forgets the lost objects that are no longer needed, and asks for a checkpoint if others remain.
    fn update_lost(&self) {
        let lost = &mut self.audit.lock().lost;
        if lost.is_empty() {
            return;
        }
        let (place, descriptor, mark) = self.owner.last_swap();
        let mut needed = objects_of(&self.named.get().checkpoint);
        for (epoch, numbers) in slots_between(&descriptor, Mark::default(), mark) {
            needed.extend(numbers.map(|number| place.slot_name(epoch, number)));
        }
        lost.retain(|object| needed.contains(object));
        if !lost.is_empty() {
            self.wanted.notify_one();
        }
    }

    /// Returns whether the descriptor already names this very checkpoint.
    fn is_named(&self, draft: &Draft, cut: &Cut) -> bool {
        let (named, descriptor) = (self.named.get(), self.owner.descriptor());
        let checkpoint = &named.checkpoint;
        matches!(descriptor.journals[..], [journal] if journal.first == cut.next_slot)
            && descriptor.checkpoint == checkpoint.reference
            && checkpoint
                .reference
                .as_ref()
                .is_some_and(|reference| draft.retained.contains(&reference.object))
            && *checkpoint.list == draft.list
    }

    /// Makes the draft describe the cut.
    pub(super) async fn upload_files(
        &self,
        draft: &mut Draft,
        cut: &mut Cut,
        epoch: u64,
    ) -> Result<(), Error> {
        let mut files = std::mem::take(&mut cut.files);
        files.push(metadata_file(&cut.metadata));
        let (tuning, tasks) = (&self.context.config.tuning, &self.dir.tasks);
        let upload = Upload { store: &draft.store, epoch, trust: Trust::SameFiles, tuning, tasks };
        let uploaded = upload.run(&files, &mut draft.list).await;
        self.sort_created(draft);
        uploaded?;
        self.journaled.verify(cut).await
    }

    /// Stores the list of the draft.
    pub(super) async fn upload_list(&self, draft: &mut Draft, epoch: u64) -> Result<CheckpointRef, Error> {
        let stored = draft.store.put_list(epoch, &draft.list).await;
        draft.retained.extend(stored.iter().map(|reference| reference.object.clone()));
        self.sort_created(draft);
        stored
    }

    /// Retains the new objects that the draft uses, and deletes those of unfinished uploads, which nothing has named.
    fn sort_created(&self, draft: &mut Draft) {
        draft.retained.extend(draft.list.objects().map(str::to_owned));
        let unused = draft.store.take_created().into_iter().filter(|object| !draft.retained.contains(object));
        self.sweeper.delete(&draft.store.place, unused);
    }

    /// Records that the descriptor names the draft, and deletes the objects that it no longer needs.
    pub(super) fn publish(&self, draft: &mut Draft, reference: CheckpointRef) {
        let needed = draft.list.objects().chain([reference.object.as_str()]).map(str::to_owned).collect();
        let retained = std::mem::replace(&mut draft.retained, needed);
        self.sweeper.delete(&draft.store.place, retained.difference(&draft.retained).cloned());
        *self.completed.lock() = Some(Instant::now());
        let list = Arc::new(draft.list.clone());
        self.context.update(|view| {
            view.checkpoints.completed += 1;
            view.checkpoints.stored_bytes = list.total_bytes();
        });
        let checkpoint = Checkpoint { reference: Some(reference), store: draft.store.clone(), list };
        let (place, descriptor) = (self.owner.place(), self.owner.descriptor());
        self.named.set(Arc::new(NamedObjects { place, descriptor, checkpoint }));
        self.update_lost();
    }
}
