//! [`ChangePages`]: reads the same changes as [`Changes`](super::changes::Changes), a page at a time.
//!
//! Where `Changes` falls back to snapshot rows, this reader stops, so that its caller can start over.

use crate::error::Error;
use crate::feed::{FeedError, FeedReader, KeyRange};
use crate::id::{Lsn, SeedNumber};
use crate::tree::formats::read_position::{ReadPosition, RowsLeft, WhichRows};
use crate::tree::handle::Tree;
use crate::tree::store::HeldChanges;

pub(in crate::tree) struct ChangePages {
    tree: Tree,
    log: Box<dyn FeedReader>,
    /// The position after the last page.
    pub(in crate::tree) position: ReadPosition,
}

impl Tree {
    /// Returns the position from which a reader gets the whole current state as snapshot rows, and no older record.
    pub(in crate::tree) fn snapshot_position(&self) -> ReadPosition {
        let state = self.0.applied.read();
        let end = self.position_at(state.next_lsn());
        let is_empty = (end.cursor.lsn, end.seed) == (Lsn::ZERO, SeedNumber::ZERO);
        ReadPosition { rows: (!is_empty).then_some(RowsLeft { which: WhichRows::All, after: None }), ..end }
    }
}

impl ChangePages {
    /// Returns `None` for a position within rows that only correct an existing copy.
    pub(in crate::tree) fn new(tree: &Tree, position: ReadPosition) -> Option<Self> {
        let log = tree.small_feed(position.cursor);
        let is_supported = position.rows.as_ref().is_none_or(|rows| rows.which == WhichRows::All);
        is_supported.then(|| Self { tree: tree.clone(), log, position })
    }

    /// Returns whether a seed, a repair or a restore has changed the tree without a record in the log.
    pub(in crate::tree) fn has_missed_seed(&self) -> bool {
        self.position.seed != self.tree.0.seeds.joined()
    }

    /// Returns a page of the snapshot rows in `keys`, or whole groups of the log. Returns `None` if the log cannot
    /// supply the next changes. Cancel-safe.
    pub(in crate::tree) async fn next(&mut self, keys: &KeyRange) -> Result<Option<HeldChanges>, Error> {
        if let Some(left) = self.position.rows.take() {
            self.tree.0.applied.settle();
            let (rows, after) = self.tree.rows_left(&left, &self.position, keys.clone());
            self.position.rows = after.map(|after| RowsLeft { after: Some(after), ..left });
            return Ok(Some(rows));
        }
        match self.log.next().await {
            Ok(batch) => {
                self.position.reach(batch.end());
                Ok(Some(self.tree.held_changes(&batch, batch.start().lsn)))
            }
            Err(FeedError::Failed(error)) => Err(error),
            Err(FeedError::FellOff { .. } | FeedError::Foreign { .. } | FeedError::Seeded) => Ok(None),
        }
    }
}
