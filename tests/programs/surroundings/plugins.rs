//! The code around the fragment in `docs/connect/plugins.md`.

use tidewire::feed::Lsn;
use tidewire::plugin::*;
use tidewire_ledger::{Ledger, LedgerConfig};

struct TableLog;

impl TableLog {
    fn open(_settings: ()) -> Result<Self, InvalidSettings> {
        Ok(Self)
    }
}

#[async_trait]
impl LogSource for TableLog {
    fn name(&self) -> &str {
        "table"
    }

    fn location(&self, tree: &TreeName) -> String {
        tree.to_string()
    }

    async fn find(&self, _: &TreeName) -> Result<Option<FoundLog>, StorageError> {
        Ok(None)
    }

    async fn open(&self, _: LogIdentity, _: Lsn, _: Visitor) -> Result<LogStart, StorageError> {
        unreachable!("this is only compiled")
    }

    async fn remove(&self, _: &TreeName) -> Result<(), StorageError> {
        Ok(())
    }
}

// FRAGMENT
