//! Appends groups of other origins. A caller hands over several groups without waiting for the first answer
//! ([`Handed`]), so that the next ones are ready when the log has room.

use std::sync::Arc;

use super::group_commit::Placed;
use super::pending::Foreign;
use super::state::WriterState;
use super::writer::{Writer, WriterShared};
use crate::error::Error;
use crate::record::ReadyGroup;

/// Ties groups to earlier ones of the same caller that are not answered yet: if those fail, so do these, however soon
/// the log works again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Chain(u64);

/// Groups that a writer has taken over. They are written whether or not the caller waits for them.
pub struct Handed {
    shared: Arc<WriterShared>,
    placed: Placed,
    chain: Chain,
}

impl Handed {
    /// The chain to name when the next groups are handed over.
    pub fn chain(&self) -> Chain {
        self.chain
    }

    /// Waits until they are durable and applied. Dropping the future changes nothing about them.
    ///
    /// # Errors
    /// `Unavailable` when the log failed or is stopping: then nothing was applied.
    pub async fn applied(self) -> Result<(), Error> {
        self.placed.wait(&self.shared).await
    }
}

impl Writer {
    /// The chain of groups without predecessors.
    pub fn chain(&self) -> Chain {
        Chain(self.shared().state.lock().failures)
    }

    /// Takes groups of other origins over as they are, in the order given and all into one group of this log, behind
    /// what was taken over before. Raises the clock before any reader can see them. Waits for room only.
    ///
    /// # Errors
    /// `Unavailable` when the log failed or is stopping, or what `behind` stands for has failed: then nothing was taken.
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
        let (ticket, records) = (state.pending.ticket.clone(), state.pending.records());
        let part = self.start(state);
        Ok(Some((Placed { ticket, records, part }, chain)))
    }
}
