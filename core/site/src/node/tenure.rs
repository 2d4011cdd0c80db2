//! [`Tenure`], the state and the background tasks of one ownership.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::Tasks;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::checkpointer::Checkpointer;
use super::context::NodeContext;
use super::directory::NodeDirectory;
use super::distance::measure_owner;
use super::last_copy::LastCopy;
use super::notes::{delete_note, note_interval, refresh_standbys};
use super::rebuild::Checkpoint;
use super::view::{NodeView, Role};
use crate::checkpoint::forget_stored;
use crate::journaled::{Journaled, LocalDir};
use crate::protocol::Owner;

/// The first pauses between reads of the notes. Standbys announce themselves just after a takeover or a move.
const EARLY_PAUSES: &[Duration] = &[Duration::from_secs(3), Duration::from_secs(6)];

/// The state of one ownership, from the seal until the node has cleaned up after it.
pub(super) struct Tenure {
    pub(super) context: Arc<NodeContext>,
    pub(super) owner: Owner,
    pub(super) journaled: Journaled,
    pub(super) checkpointer: Arc<Checkpointer>,
    /// The directory, through the view that is revoked at the end.
    pub(super) dir: LocalDir,
    pub(super) tasks: Tasks,
    pub(super) started: Instant,
    /// Whether all local files must be verified before they are used again.
    pub(super) distrusts_files: AtomicBool,
    /// Notified after a move to another store.
    pub(super) moved: Notify,
    pub(super) last_copy: LastCopy,
    directory: NodeDirectory,
    has_ended: tokio::sync::Mutex<bool>,
}

impl Tenure {
    pub(super) fn start(
        context: Arc<NodeContext>,
        directory: NodeDirectory,
        dir: LocalDir,
        owner: Owner,
        journaled: Journaled,
        checkpoint: Checkpoint,
        last_copy: LastCopy,
    ) -> Arc<Self> {
        let checkpointer =
            Checkpointer::new(context.clone(), dir.clone(), owner.clone(), journaled.clone(), checkpoint);
        let tenure = Arc::new(Self {
            tasks: context.config.tasks.part(),
            checkpointer: Arc::new(checkpointer),
            started: Instant::now(),
            distrusts_files: AtomicBool::new(false),
            moved: Notify::new(),
            has_ended: tokio::sync::Mutex::new(false),
            context,
            owner,
            journaled,
            dir,
            last_copy,
            directory,
        });
        let running = tenure.clone();
        tenure.tasks.spawn("site checkpoints", async move {
            let _resigns_on_panic = ResignOnDrop(running.owner.clone());
            let (owner, interval) = (&running.owner, running.context.config.tuning.note_every);
            tokio::select! {
                biased;
                _ = owner.resigned() => {
                    running.context.update(|view| running.show_resignation(view));
                    running.last_copy.save_end(owner, &running.journaled).await;
                }
                () = running.last_copy.keep_up(owner, &running.journaled, interval) => {}
                () = running.checkpointer.run() => {}
                () = running.follow_standbys() => {}
            }
        });
        tenure
    }

    /// Writes the state of the ownership into a view.
    pub(super) fn show(&self, view: &mut NodeView) {
        view.role = Role::Owner;
        view.describe(&self.owner.place(), &self.owner.descriptor(), self.context.settings_checksum());
        view.settings_differ = false;
        view.has_namesake = false;
    }

    /// Removes the state of the ownership from a view.
    pub(super) fn show_resignation(&self, view: &mut NodeView) {
        view.role = Role::Standby;
        view.owner = None;
        view.renewed = None;
        view.standbys.clear();
        view.checkpoints.failing = None;
    }

    async fn follow_standbys(&self) {
        let _best_effort = delete_note(&self.context).await;
        let (mut last_place, mut early_pauses) = (None, EARLY_PAUSES.iter());
        loop {
            let (place, descriptor) = (self.owner.place(), self.owner.descriptor());
            if let Err(error) = refresh_standbys(&self.context, &place, &descriptor).await {
                tracing::debug!(%error, "cannot read the notes of the standbys");
            }
            if last_place.replace(place.location()) != Some(place.location()) {
                early_pauses = EARLY_PAUSES.iter();
            }
            let interval = note_interval(&self.context, &place);
            let pause = early_pauses.next().map_or(interval, |early| interval.min(*early));
            let (_has_moved, ()) =
                futures::join!(timeout(pause, self.moved.notified()), measure_owner(&self.context, &place));
        }
    }

    /// Resigns if necessary, and waits until nothing of this ownership can change the directory. Can be repeated.
    pub(super) async fn end(&self) -> Result<(), Error> {
        let mut has_ended = self.has_ended.lock().await;
        if *has_ended {
            return Ok(());
        }
        self.owner.resign(Error::shutting_down());
        self.tasks.abort_and_join().await;
        self.context.update(|view| self.show_resignation(view));
        self.context.set_place(self.owner.place());
        self.journaled.close().await;
        self.last_copy.finish(&self.owner, &self.journaled).await;
        self.directory.revoke().await?;
        let found_damage = self.owner.resignation().is_some_and(|end| end.cause.kind() == ErrorKind::Corrupt);
        if found_damage || self.distrusts_files.load(Ordering::Relaxed) {
            self.directory.change(forget_stored).await?;
        }
        *has_ended = true;
        Ok(())
    }
}

/// Ends an ownership when it is dropped.
pub(super) struct ResignOnDrop(pub(super) Owner);

impl Drop for ResignOnDrop {
    fn drop(&mut self) {
        self.0.resign(Error::shutting_down());
    }
}
