//! [`MemSource`], which keeps logs in memory, so that tests of code built on a tree need no disk for them.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;

use super::identity::LogIdentity;
use super::memory::MemStorage;
use crate::error::StorageError;
use crate::id::{Lsn, TreeName};
use crate::small_map::SmallMap;
use crate::wal::{FoundLog, LogSource, LogStart, Visitor, WalStorage};

/// An in-memory [`LogSource`] for any number of trees.
///
/// Clones share the logs, so a test can keep a clone across a simulated crash. Only the most recent opener of a log can
/// write to it.
#[derive(Clone)]
pub struct MemSource {
    in_flight: usize,
    logs: Arc<Mutex<SmallMap<TreeName, (LogIdentity, MemStorage)>>>,
}

impl std::fmt::Debug for MemSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemSource").field("logs", &self.logs.lock().len()).finish_non_exhaustive()
    }
}

impl MemSource {
    /// Creates a source with no logs. Each log allows `in_flight` groups in flight, from 1 to 16.
    pub fn new(in_flight: usize) -> Self {
        Self { in_flight, logs: Arc::default() }
    }

    fn known(&self, tree: &TreeName) -> Option<LogIdentity> {
        let logs = self.logs.lock();
        let (identity, log) = logs.get(tree)?;
        let mut origins = log.origins();
        origins.remove(&identity.cluster.tag());
        Some(LogIdentity { origins, ..identity.clone() })
    }
}

#[async_trait]
impl LogSource for MemSource {
    fn name(&self) -> &str {
        "memory"
    }

    fn location(&self, tree: &TreeName) -> String {
        format!("memory:{tree}")
    }

    async fn find(&self, tree: &TreeName) -> Result<Option<FoundLog>, StorageError> {
        Ok(self.known(tree).map(|identity| FoundLog { identity, has_groups: true }))
    }

    async fn open(&self, new: LogIdentity, from: Lsn, mut visit: Visitor) -> Result<LogStart, StorageError> {
        let tree = new.tree.clone();
        let storage = {
            let mut logs = self.logs.lock();
            let (_, log) = logs.entry(tree.clone()).or_insert_with(|| {
                let log = MemStorage::new(&new.cluster, new.incarnation, self.in_flight);
                (new.clone(), log)
            });
            log.taken_over()
        };
        storage.groups().iter().filter(|group| group.next_lsn() > from).for_each(&mut visit);
        Ok(LogStart {
            identity: self.known(&tree).unwrap_or(new),
            next_lsn: storage.bounds().next,
            next_group: storage.next_group(),
            storage: Arc::new(storage),
        })
    }

    async fn remove(&self, tree: &TreeName) -> Result<(), StorageError> {
        let removed = self.logs.lock().remove(tree);
        // Revoke write access from any handle that is still open.
        drop(removed.map(|(_, log)| log.taken_over()));
        Ok(())
    }
}
