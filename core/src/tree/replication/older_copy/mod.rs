//! Detects that a tree continues from an older copy of its files, in the cases that its log does not reveal.
//!
//! Normally a peer's watermarks are compared with the records in the log. That misses two cases:
//!
//! - The copy has reused the offsets of the lost writes and has trimmed those records. The run history keeps enough
//!   facts about each start to tell that the peer's watermark cannot refer to this log (`runs.rs`).
//! - The copy's clock is behind a timestamp that the original had closed. The peer considers the copy's writes up to
//!   that time impossible, so it would refuse them in a page and ignore them in a seed (`backdated.rs`).

mod backdated;
mod history;
mod runs;
mod split_batches;

use std::sync::Arc;

pub(crate) use runs::RunFile;

use crate::causal::OriginMarks;
use crate::contract::{Located, LogView, TreeIdentity};
use crate::error::Error;
use crate::id::Hlc;
use crate::record::Interest;
use crate::tasks::Tasks;
use crate::tree::Tree;
use crate::tree::replication::seed::SeedBook;
use crate::tree::write::applied_state::AppliedState;
use crate::wal::WalStorage;

/// The part of a tree that checks its own past writes against those that a peer has seen.
#[derive(Clone, Copy)]
pub struct WriteHistory<'a> {
    pub(super) tree: &'a Tree,
    pub(super) runs: &'a RunFile,
    pub(super) identity: &'a TreeIdentity,
    pub(super) storage: &'a Arc<dyn WalStorage>,
    pub(super) applied: &'a Arc<AppliedState>,
    pub(super) seeds: &'a Arc<SeedBook>,
    pub(super) tasks: &'a Tasks,
}

impl Tree {
    #[doc(hidden)]
    pub fn history(&self) -> WriteHistory<'_> {
        WriteHistory {
            tree: self,
            runs: &self.0.runs,
            identity: &self.0.identity,
            storage: &self.0.storage,
            applied: &self.0.applied,
            seeds: &self.0.seeds,
            tasks: &self.0.tasks,
        }
    }
}

impl WriteHistory<'_> {
    /// Implements [`LogView::locate_peer`].
    pub(super) async fn check_peer(
        self,
        held: Option<&OriginMarks>,
        closed: Hlc,
        interest: &Interest,
    ) -> Result<Located, Error> {
        self.advance_clock_to(closed);
        let mut located = self.tree.locate(self.identity.origin(), held).await?;
        if matches!(located, Located::WentBack { .. }) {
            return Ok(located);
        }
        let mut conflicts = self.trimmed_conflicts(held);
        if let Located::At(cursor) = located
            && closed > Hlc::ZERO
            && self.first_own_write(cursor.lsn, held).await?.is_some_and(|first| first <= closed)
        {
            // The peer would refuse this record. A seed replaces it, unless the seed has backdated values too.
            located = Located::FellOff { lowest: self.storage.bounds().first };
        }
        if conflicts.is_empty() && matches!(located, Located::FellOff { .. }) {
            conflicts = self.backdated_partitions(held, closed, interest).await?;
        }
        if let Some(&partition) = conflicts.first() {
            let held = held.map(|marks| marks.get(partition)).unwrap_or_default();
            return Ok(Located::WentBack { partition, held, here: self.tree.own_marks().get(partition) });
        }
        let last_held = held.map(history::newest).unwrap_or_default();
        if matches!(located, Located::FellOff { .. }) {
            self.note_unchecked_peer(last_held).await?;
        }
        self.tree.partners().confirm_own_writes(closed.max(last_held), interest);
        self.record_sending().await?;
        Ok(located)
    }
}
