//! `ConnectionBudget`: limits the number of open connections and evicts idle ones to make room.
//!
//! Browsers, connection pools and hostile clients keep unused connections open. When all slots are taken, the
//! connection that has been idle the longest is asked to close. A connection is idle if it has no response
//! left to send and either has no active request or has almost stopped uploading one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// How long to wait for an evicted connection to close. It may have become busy, so another is then chosen.
const EVICTION_WAIT: Duration = Duration::from_millis(50);

/// How long a body may take for the next [`UPLOAD_STEP_BYTES`] before its connection counts as idle.
const UPLOAD_PAUSE: Duration = Duration::from_secs(1);
/// The number of uploaded bytes that resets the idle timer.
const UPLOAD_STEP_BYTES: usize = 4 * 1024;

/// Returns `max`, or less if that many connections would use more than `1 / divisor` of the files that the
/// process may open. The log needs the remaining file descriptors.
pub fn connection_limit(max: usize, divisor: u64) -> usize {
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    let share = files.and_then(|files| usize::try_from(files / divisor).ok());
    share.map_or(max, |share| share.clamp(1, max))
}

/// The open connections of a server.
pub(crate) struct ConnectionBudget {
    /// The name of the protocol, for log messages.
    protocol: &'static str,
    slots: Arc<Semaphore>,
    open: Mutex<OpenConnections>,
}

#[derive(Default)]
struct OpenConnections {
    next: u64,
    activities: BTreeMap<u64, Arc<Activity>>,
}

/// The activity state of one connection.
struct Activity {
    /// The time from which the connection counts as idle, or `None` while a request is being handled.
    idle_from: Mutex<Option<Instant>>,
    /// Whether part of a response is waiting for the client to read it.
    unsent: Arc<AtomicBool>,
    /// Whether a request has arrived and its response has not been produced in full.
    has_request: AtomicBool,
    evicted: Notify,
}

impl Activity {
    fn idle_since(&self) -> Option<Instant> {
        let idle_from = (*self.idle_from.lock()).filter(|_| !self.unsent.load(Ordering::Relaxed));
        idle_from.filter(|from| *from <= Instant::now())
    }
}

impl ConnectionBudget {
    pub(crate) fn new(protocol: &'static str, limit: usize) -> Arc<Self> {
        Arc::new(Self { protocol, slots: Arc::new(Semaphore::new(limit)), open: Mutex::default() })
    }

    /// Takes a free slot. If there is none, evicts an idle connection or waits for one to close. Cancel-safe.
    pub(crate) async fn admit(self: &Arc<Self>) -> ConnectionSlot {
        let mut warned = false;
        let permit = loop {
            if let Ok(permit) = self.slots.clone().try_acquire_owned() {
                break permit;
            }
            match self.longest_idle() {
                Some(idle) => idle.evicted.notify_one(),
                None if warned => {}
                None => {
                    tracing::warn!("all {} connections are busy; new connections must wait", self.protocol);
                    warned = true;
                }
            }
            let freed = timeout(EVICTION_WAIT, self.slots.clone().acquire_owned()).await;
            if let Ok(Ok(permit)) = freed {
                break permit;
            }
        };
        let activity = Arc::new(Activity {
            idle_from: Mutex::new(Some(Instant::now())),
            unsent: Arc::default(),
            has_request: AtomicBool::new(false),
            evicted: Notify::new(),
        });
        let mut open = self.open.lock();
        let id = open.next;
        open.next += 1;
        open.activities.insert(id, activity.clone());
        ConnectionSlot { id, activity, connections: self.clone(), _permit: permit }
    }

    fn longest_idle(&self) -> Option<Arc<Activity>> {
        let open = self.open.lock();
        let idle = open.activities.values().filter_map(|activity| Some((activity.idle_since()?, activity)));
        idle.min_by_key(|(since, _)| *since).map(|(_, activity)| activity.clone())
    }
}

/// One connection's share of the budget, released on drop.
pub struct ConnectionSlot {
    id: u64,
    activity: Arc<Activity>,
    connections: Arc<ConnectionBudget>,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionSlot {
    /// Marks the connection as busy until the result is dropped.
    pub fn begin_request(&self) -> ActiveRequest {
        *self.activity.idle_from.lock() = None;
        self.activity.has_request.store(true, Ordering::Relaxed);
        ActiveRequest(self.activity.clone())
    }

    /// Returns whether the client has sent a request and has not been sent all of the response.
    pub fn has_request(&self) -> bool {
        self.activity.has_request.load(Ordering::Relaxed) || self.activity.unsent.load(Ordering::Relaxed)
    }

    /// Starts tracking the upload of the current request.
    pub fn upload(&self) -> UploadProgress {
        UploadProgress { activity: self.activity.clone(), received: 0 }
    }

    /// The flag that the connection sets while a response is waiting to be written.
    pub fn unsent(&self) -> Arc<AtomicBool> {
        self.activity.unsent.clone()
    }

    /// Waits until the connection is idle and must close to make room for another.
    pub async fn evicted(&self) {
        loop {
            self.activity.evicted.notified().await;
            if self.activity.idle_since().is_some() {
                return;
            }
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.connections.open.lock().activities.remove(&self.id);
    }
}

/// A request that is being answered.
pub struct ActiveRequest(Arc<Activity>);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        *self.0.idle_from.lock() = Some(Instant::now());
        self.0.has_request.store(false, Ordering::Relaxed);
    }
}

/// Tracks the upload of a request, so that a client that stops sending counts as idle.
pub struct UploadProgress {
    activity: Arc<Activity>,
    /// Bytes received since the idle timer was last reset.
    received: usize,
}

impl UploadProgress {
    /// Records that `bytes` more have arrived, possibly zero, and that the upload is still incomplete.
    pub fn advance(&mut self, bytes: usize) {
        self.received += bytes;
        if self.received >= UPLOAD_STEP_BYTES {
            self.received = 0;
            *self.activity.idle_from.lock() = Some(Instant::now() + UPLOAD_PAUSE);
        } else {
            self.activity.idle_from.lock().get_or_insert_with(|| Instant::now() + UPLOAD_PAUSE);
        }
    }

    /// Records that the server has stopped waiting for the client and is working on the response.
    pub fn finish(&self) {
        *self.activity.idle_from.lock() = None;
    }
}

impl Drop for UploadProgress {
    fn drop(&mut self) {
        self.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_millis(10);

    #[tokio::test(start_paused = true)]
    async fn the_longest_idle_gives_way_and_one_at_work_never_does() {
        let connections = ConnectionBudget::new("test", 3);
        let mut slots = Vec::new();
        for _ in 0..3 {
            slots.push(connections.admit().await);
            tokio::time::sleep(SOON).await;
        }
        let [busy, taking, idle] = [slots.remove(0), slots.remove(0), slots.remove(0)];
        let work = busy.begin_request();
        taking.unsent().store(true, Ordering::Relaxed);
        let next = {
            let entering = connections.admit();
            tokio::pin!(entering);
            assert!(timeout(SOON, &mut entering).await.is_err(), "there is no place yet");
            assert!(timeout(SOON, busy.evicted()).await.is_err());
            assert!(timeout(SOON, taking.evicted()).await.is_err());
            timeout(SOON, idle.evicted()).await.expect("asked");
            drop(idle);
            timeout(SOON, entering).await.expect("a place")
        };
        let _work = next.begin_request();
        // Nobody is idle: it waits for the first that ends, or becomes idle.
        let entering = connections.admit();
        tokio::pin!(entering);
        assert!(timeout(SOON * 100, &mut entering).await.is_err());
        drop(work);
        assert!(timeout(SOON * 10, &mut entering).await.is_err());
        timeout(SOON, busy.evicted()).await.expect("asked");
        drop(busy);
        timeout(SOON, entering).await.expect("a place");
    }
}
