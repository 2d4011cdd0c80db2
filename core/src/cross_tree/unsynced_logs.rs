//! [`UnsyncedLogs`]: the logs whose latest groups are durable only in `INTENTS`.

use std::sync::Arc;

use crate::error::{Error, ErrorKind};
use crate::wal::RedoStorage;

/// The logs are synced once there are this many, because batches wait while they are synced one by one.
const MAX_LOGS: usize = 32;

/// The logs that must be synced before `INTENTS` is overwritten or removed.
#[derive(Default)]
pub(super) struct UnsyncedLogs(Vec<Arc<dyn RedoStorage>>);

impl UnsyncedLogs {
    /// Adds a log that is about to get a group without a sync, unless it is already listed.
    pub(super) fn add(&mut self, log: &Arc<dyn RedoStorage>) {
        if !self.0.iter().any(|known| Arc::ptr_eq(known, log)) {
            self.0.push(log.clone());
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether there are so many logs that they should be synced now.
    pub(super) fn is_full(&self) -> bool {
        self.0.len() >= MAX_LOGS
    }

    /// Syncs and removes each log. After a failure, the logs that are not synced remain. Blocks.
    pub(super) fn sync(&mut self) -> Result<(), Error> {
        while let Some(log) = self.0.last() {
            log.sync().map_err(|error| {
                Error::new(ErrorKind::Unavailable, "cannot sync the log of earlier batches")
                    .with_source(error)
            })?;
            self.0.pop();
        }
        Ok(())
    }
}
