//! Appending groups from other origins. A caller can submit several groups without waiting for the first result
//! ([`Handed`]), so that the next ones are ready when the log has capacity.

use std::sync::Arc;

use super::group_commit::Placed;
use super::pending::Foreign;
use super::state::WriterState;
use super::writer::{Writer, WriterShared};
use crate::error::Error;
use crate::record::ReadyGroup;

/// A token that links groups to earlier, unfinished groups of the same caller. If the earlier groups fail, the later
/// ones fail too, even if the log has recovered in between.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Chain(pub(super) u64);

/// A handle to groups that a writer has accepted. They are written even if the caller does not wait for them.
pub struct Handed {
    shared: Arc<WriterShared>,
    placed: Placed,
    chain: Chain,
}

impl Handed {
    /// Returns the chain to pass when handing over the next groups.
    pub fn chain(&self) -> Chain {
        self.chain
    }

    /// Waits until the groups are durable and applied. Dropping the future does not affect them.
    ///
    /// # Errors
    /// Returns `Unavailable` if the log failed or is stopping. Nothing was applied in that case.
    pub async fn applied(self) -> Result<(), Error> {
        self.placed.wait(&self.shared).await
    }
}

impl Writer {
    /// Returns the chain for groups that have no predecessors.
    pub fn chain(&self) -> Chain {
        Chain(self.shared().state.lock().failures)
    }

    /// Accepts groups from other origins, and appends them unchanged and in order to one group of this log.
    ///
    /// They follow all groups accepted earlier. The clock is advanced before any reader can see them. This call waits
    /// only for capacity, not for durability.
    ///
    /// # Errors
    /// Returns `Unavailable` if the log failed or is stopping, or if the groups that `behind` refers to have failed.
    /// Nothing was accepted in that case.
    pub async fn hand_over(
        &self,
        mut groups: Vec<ReadyGroup>,
        behind: Option<Chain>,
    ) -> Result<Handed, Error> {
        let shared = self.shared();
        let blocks = || groups.iter().flat_map(|group| &group.blocks).map(|(block, _)| block);
        if let Some(newest) = blocks().map(|block| block.last_hlc()).max() {
            shared.clock.observe(newest);
        }
        let (bytes, frames) = (blocks().map(|block| block.bytes().len()).sum(), blocks().count());
        let place = || shared.place_foreign(&mut groups, (bytes, frames), behind);
        let (placed, chain) = shared.with_room(place).await?;
        Ok(Handed { shared: shared.clone(), placed, chain })
    }
}

impl WriterShared {
    /// Takes the blocks of groups over, if there is room for them.
    fn place_foreign(
        self: &Arc<Self>,
        groups: &mut Vec<ReadyGroup>,
        (bytes, frames): (usize, usize),
        behind: Option<Chain>,
    ) -> Result<Option<(Placed, Chain)>, Error> {
        let mut state = self.admit()?;
        let chain = Chain(state.failures);
        if behind.is_some_and(|behind| behind != chain) {
            return Err(WriterState::broken_chain());
        }
        if !state.has_room(bytes, frames, &self.limits) {
            return Ok(None);
        }
        for group in groups.drain(..) {
            for (block, skip) in group.blocks {
                state.pending.push_foreign(Foreign { block, closed: group.closed, skip });
            }
        }
        state.pending.add_writer();
        let ticket = state.pending.ticket.clone();
        let part = self.start(state);
        Ok(Some((Placed { ticket, part }, chain)))
    }
}
