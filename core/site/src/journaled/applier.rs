//! The task that applies confirmed slots to the local files and the metadata, and answers the callers that wait.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_core::error::{Error, ErrorKind};
use tokio::time::{Instant, sleep_until};

use super::directory::{Directory, Effect};
use super::entry::Entry;
use super::handle::{Shared, closed, storage_error};
use super::queue::{Pending, Waiter};
use crate::protocol::ConfirmedSlot;

/// The task's handle. However the task ends, dropping this ends the ownership and fails all waiting callers.
struct Applier(Arc<Shared>);

pub(super) fn spawn(shared: &Arc<Shared>) {
    let applier = Applier(shared.clone());
    shared.dir.tasks.spawn("apply the journal", async move {
        if let Err(error) = applier.run().await {
            applier.0.journal.resign(error);
        }
    });
}

impl Applier {
    async fn run(&self) -> Result<(), Error> {
        let (shared, tasks) = (self.0.clone(), &self.0.dir.tasks);
        let survey = move || shared.directory.lock().as_mut().ok_or_else(closed)?.expect_present_files();
        tasks.blocking(survey).await??;
        let stop = tasks.stop_token();
        loop {
            let deadline = self.0.queue.lock().batch_deadline();
            tokio::select! { biased;
                () = stop.cancelled() => return Ok(()),
                slot = self.0.journal.confirmed() => self.apply(slot?).await?,
                () = self.0.batch_begun.notified() => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    self.0.queue.lock().flush();
                }
            }
        }
    }

    async fn apply(&self, slot: ConfirmedSlot) -> Result<(), Error> {
        let shared = self.0.clone();
        self.0.dir.tasks.blocking(move || shared.apply_slot(slot)).await?
    }
}

impl Drop for Applier {
    fn drop(&mut self) {
        let shared = &self.0;
        shared.journal.resign(Error::shutting_down());
        let error = storage_error(shared.check_owner().err().unwrap_or_else(closed));
        let left = shared.queue.lock().drain();
        for (pending, was_sent) in left {
            if let Waiter::Log(done) = pending.waiter {
                // The next owner may replay a group that was sent, so its outcome must stay unknown.
                if !was_sent {
                    done.fate().mark_absent();
                }
                done.complete(Err(error.clone()));
            }
        }
        shared.snapshot_waiters.lock().clear();
    }
}

impl Shared {
    /// Applies a whole slot, so that a cut sees all of it or none. Blocks.
    fn apply_slot(&self, slot: ConfirmedSlot) -> Result<(), Error> {
        let mut guard = self.directory.lock();
        let directory = guard.as_mut().ok_or_else(closed)?;
        directory.is_being_copied = self.trims.try_read().is_err();
        let entries = self.queue.lock().take_slot(&slot.entries)?;
        if let Err(error) = entries.iter().try_for_each(|pending| self.apply(directory, pending)) {
            // The files now lack a confirmed entry. They must not be checkpointed or continued.
            let error = Error::new(error.kind(), "cannot apply a confirmed write to the local files")
                .with_source(error);
            self.journal.resign(error.clone());
            *guard = None;
            return Err(error);
        }
        self.next_slot.store(slot.number + 1, Ordering::Release);
        drop(guard);
        // This frees the room in the journal that waiting entries need.
        drop(slot);
        self.queue.lock().finish_slot();
        for pending in entries {
            match pending.waiter {
                Waiter::Log(done) => done.complete(Ok(())),
                Waiter::Task(sender) => _ = sender.send(()),
                Waiter::Nobody => {}
            }
        }
        self.progress.notify_waiters();
        Ok(())
    }

    fn apply(&self, directory: &mut Directory, pending: &Pending) -> Result<(), Error> {
        if let Entry::Metadata(writes) = &pending.entry {
            self.meta.lock().confirm(writes);
        }
        let done = match &pending.waiter {
            Waiter::Log(done) => Some(done),
            Waiter::Task(_) | Waiter::Nobody => None,
        };
        match directory.apply(&pending.entry, done)? {
            Effect::Applied => Ok(()),
            Effect::Duplicate | Effect::NoLog => {
                Err(Error::new(ErrorKind::Corrupt, "the local log does not end where the write belongs"))
            }
        }
    }
}
