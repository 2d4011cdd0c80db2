//! [`Sweeper`], which deletes objects in the background, and [`collect`], which finds those that former owners left.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::latest::Latest;
use tidewire_core::logging::{RetryLog, log_at};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::audit::objects_of;
use super::checkpointer::NamedObjects;
use crate::checkpoint::retry;
use crate::protocol::{Folder, Place};
use crate::store::Latency;

/// The number of deletes that are sent at once.
pub(super) const PARALLEL_DELETES: usize = 16;
/// The number of objects that a database deletes at once. Each transaction costs a sync that writers have to share.
const DELETES_PER_STATEMENT: usize = 128;
/// The number of names that may wait, which take about 20 MiB. Others are left to the owner of a later epoch.
const MAX_QUEUED: usize = 200_000;
/// The shortest and the longest pause after a delete has failed.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(30));
/// The number of failures after which an object is given up if the site has left its store, which may be gone.
const MAX_FAILURES: u32 = 20;

#[derive(Debug)]
struct Garbage {
    place: Place,
    name: String,
    failures: u32,
}

/// A queue of objects that no descriptor will ever name again.
#[derive(Debug, Default)]
pub(super) struct Sweeper {
    queue: Mutex<VecDeque<Garbage>>,
    queued: Notify,
    /// When the current series of failed deletes began, and the latest error.
    pub(super) failing: Mutex<Option<(Instant, String)>>,
}

impl Sweeper {
    /// Queues objects for deletion.
    pub(super) fn delete(&self, place: &Place, names: impl IntoIterator<Item = String>) {
        let mut queue = self.queue.lock();
        let room = MAX_QUEUED.saturating_sub(queue.len());
        queue.extend(names.into_iter().take(room).map(|name| Garbage {
            place: place.clone(),
            name,
            failures: 0,
        }));
        self.queued.notify_one();
    }

    /// Deletes queued objects. Never returns.
    pub(super) async fn run(&self, named: &Latest<Arc<NamedObjects>>) {
        loop {
            self.queued.notified().await;
            self.drain(named).await;
        }
    }

    /// Deletes objects until the queue is empty.
    pub(super) async fn drain(&self, named: &Latest<Arc<NamedObjects>>) {
        let retries = RetryLog::default();
        while let Some((place, batch)) = self.take_batch() {
            let names: Vec<String> = batch.iter().map(|garbage| garbage.name.clone()).collect();
            let Err(error) = retry(|| place.store().delete_many(&names)).await else {
                self.failing.lock().take_if(|_| batch.iter().any(|garbage| garbage.failures > 0));
                continue;
            };
            let named = named.get();
            let is_used =
                [&named.place, &named.checkpoint.store.place].iter().any(|used| used.name() == place.name());
            let again = batch.into_iter().filter(|garbage| is_used || garbage.failures < MAX_FAILURES);
            self.queue
                .lock()
                .extend(again.map(|garbage| Garbage { failures: garbage.failures + 1, ..garbage }));
            let earlier = self.failing.lock().as_ref().map(|(since, _)| *since);
            log_at!(retries.failed(), %error, store = place.name(), "cannot delete unused objects; retrying");
            let since = earlier.unwrap_or_else(Instant::now);
            *self.failing.lock() = Some((since, error.to_string()));
            sleep((since.elapsed() / 4).clamp(RETRY_PAUSES.0, RETRY_PAUSES.1)).await;
        }
        *self.failing.lock() = None;
    }

    /// Takes the next objects from the queue. They are all in the same store.
    fn take_batch(&self) -> Option<(Place, Vec<Garbage>)> {
        let mut queue = self.queue.lock();
        let place = queue.front()?.place.clone();
        let limit = match place.store().latency() {
            Latency::Bucket => PARALLEL_DELETES,
            Latency::Database => DELETES_PER_STATEMENT,
        };
        let count =
            queue.iter().take(limit).take_while(|garbage| garbage.place.name() == place.name()).count();
        Some((place, queue.drain(..count).collect()))
    }
}

/// Queues the unnamed objects of lower epochs for deletion.
///
/// The listing only suggests names. An object of the current epoch may be about to be named, and one of a higher epoch
/// belongs to a successor of which this node does not know yet, so both stay.
pub(super) async fn collect(named: &NamedObjects, sweeper: &Sweeper) -> Result<(), Error> {
    let (descriptor, checkpoint) = (&named.descriptor, &named.checkpoint);
    let needed = objects_of(checkpoint);
    let files = &checkpoint.store.place;
    for (place, folder) in
        [(&named.place, Folder::Journal), (files, Folder::Checkpoints), (files, Folder::Pieces)]
    {
        let prefix = place.prefix(folder);
        let mut names = retry(|| place.store().list(&prefix, "")).await?;
        names.retain(|name| {
            let Some(epoch) = place.epoch_of(name) else { return false };
            let is_named = if folder == Folder::Journal {
                descriptor.names_journal(epoch)
            } else {
                needed.contains(name)
            };
            !is_named && epoch < descriptor.epoch
        });
        sweeper.delete(place, names);
    }
    Ok(())
}
