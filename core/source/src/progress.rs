//! What a running source reports about itself, and the position that it may confirm.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::latest::{Follower, Latest};

use crate::table::SourceTable;

/// What a run is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourcePhase {
    /// The source has not reached the other system yet. Every run starts in this phase.
    #[default]
    Connecting,
    /// The source is copying the existing contents of the other system.
    Snapshot,
    /// The source is following changes.
    Streaming,
}

/// How far a source is behind the other system. Set the fields that the system can tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceLag {
    /// The number of changes that have not been read yet.
    pub entries: Option<u64>,
    /// The size of those changes, in bytes.
    pub bytes: Option<u64>,
    /// The age of the last change that was read, or zero if there are no more.
    pub age: Option<Duration>,
}

/// What a run has reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunReport {
    pub(crate) phase: SourcePhase,
    pub(crate) lag: SourceLag,
    pub(crate) position: Option<String>,
    pub(crate) problem: Option<String>,
    pub(crate) warning: Option<String>,
    pub(crate) skipped: u64,
    pub(crate) table: Option<SourceTable>,
}

/// Reports the progress of a run to the status of the source. Cheap to clone and to call.
#[derive(Clone, Debug, Default)]
pub struct SourceReporter(pub(crate) Arc<Mutex<RunReport>>);

impl SourceReporter {
    /// Sets the phase. Call it once you are connected: a source that stays in `Connecting` is reported as unhealthy.
    pub fn set_phase(&self, phase: SourcePhase) {
        self.0.lock().phase = phase;
    }

    /// Sets the lag.
    pub fn set_lag(&self, lag: SourceLag) {
        self.0.lock().lag = lag;
    }

    /// Sets the text that the status shows as the position, such as `0/16B3748`.
    pub fn set_position_text(&self, text: impl Into<String>) {
        self.0.lock().position = Some(text.into());
    }

    /// Reports that the run cannot make progress although it has not failed, for example while its client reconnects.
    /// The source is unhealthy until this is called with `None`.
    pub fn set_problem(&self, problem: Option<String>) {
        self.0.lock().problem = problem;
    }

    /// Like [`set_problem`](Self::set_problem), for a lasting condition that is shown while there is no other problem,
    /// and also while the tree takes no writes.
    #[doc(hidden)]
    pub fn set_warning(&self, warning: Option<String>) {
        self.0.lock().warning = warning;
    }

    /// Sets the progress of the table that is being copied. The status shows it instead of what is stored.
    #[doc(hidden)]
    pub fn set_table(&self, table: Option<SourceTable>) {
        self.0.lock().table = table;
    }

    /// Counts changes that the source has left out on purpose, such as those that came from its own tree.
    pub fn add_skipped(&self, changes: u64) {
        self.0.lock().skipped += changes;
    }
}

/// Follows the newest position that `min_replicas` sites have stored. Only this position may be confirmed to the other
/// system, including in keepalives, because a successor may resume from it.
#[derive(Debug)]
pub struct Confirmed {
    latest: Arc<Latest<Option<Bytes>>>,
    follower: Follower<Option<Bytes>>,
}

impl Confirmed {
    pub(crate) fn new(latest: Arc<Latest<Option<Bytes>>>) -> Self {
        Self { follower: latest.follow(), latest }
    }

    /// Returns the position, or `None` if there is none yet. At the start of a run, it can be `None` for a while even
    /// though the run resumes from a position.
    pub fn get(&self) -> Option<Bytes> {
        self.latest.get()
    }

    /// Waits until the position has changed since this handle was created or this method last returned, and returns
    /// it. Cancel-safe.
    pub async fn changed(&mut self) -> Option<Bytes> {
        self.follower.changed().await;
        self.follower.get_and_mark_seen()
    }
}

impl Clone for Confirmed {
    fn clone(&self) -> Self {
        Self::new(self.latest.clone())
    }
}
