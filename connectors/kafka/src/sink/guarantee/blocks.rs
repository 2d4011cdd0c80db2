//! [`BlockCommits`]: what the transactions of a run commit for a source of change events. Does no I/O.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use tidewire_core::sink::BlockProgress;

use crate::sink::context::RunContext;
use crate::sink::progress::record::EventProgress;

/// The most demanding contents of some blocks. A sink has recovered once it delivers such contents as it failed at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BlockContents {
    #[default]
    Position,
    Descriptions,
    Changes,
}

#[derive(Default)]
pub(crate) struct BlockCommits {
    /// The last block whose messages were all handed to the client.
    pub(crate) sent: Option<BlockProgress>,
    /// See [`EventProgress::adopted`].
    pub(crate) adopted: BTreeSet<u32>,
    pub(crate) is_exact: bool,
    /// The contents at which earlier runs have failed, those of the open transaction, and those of the current block.
    failed: BlockContents,
    open: BlockContents,
    pub(crate) current: BlockContents,
}

impl BlockCommits {
    /// `failed` is what the previous run has left [`undelivered`](Self::undelivered).
    pub(crate) fn after(failed: BlockContents) -> Self {
        Self { failed, ..Self::default() }
    }

    /// Notes that all messages of the current block were handed to the client.
    pub(crate) fn end_block(&mut self, progress: BlockProgress) {
        self.sent = Some(progress);
        self.open = self.open.max(std::mem::take(&mut self.current));
    }

    /// Notes that the brokers have all messages of the open transaction.
    pub(super) fn note_arrival(&mut self) {
        if std::mem::take(&mut self.open) >= self.failed {
            self.failed = BlockContents::Position;
        }
    }

    /// Returns the contents that the source sends again if the run ends now.
    pub(crate) fn undelivered(&self) -> BlockContents {
        self.failed.max(self.open).max(self.current)
    }

    /// Returns the progress to commit with the messages that were sent so far.
    pub(crate) fn progress(&self) -> EventProgress {
        EventProgress {
            block: self.sent.as_ref().map(BlockProgress::to_string),
            adopted: self.adopted.clone(),
            is_exact: self.is_exact,
        }
    }

    /// Lets the source confirm the blocks that were sent. They must all be committed.
    pub(crate) fn report(&self, run: &RunContext) {
        if let Some((tenure, committed)) = run.tenure().zip(self.sent.as_ref()) {
            tenure.is_retrying_events.store(self.failed > BlockContents::Position, Ordering::Relaxed);
            tenure.report_blocks(committed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::BlockContents::{Changes, Descriptions, Position};
    use super::*;

    #[test]
    fn only_delivered_changes_end_a_failure_at_changes() {
        let failed = BlockCommits { current: Changes, ..BlockCommits::default() }.undelivered();
        let mut next_run = BlockCommits { failed, ..BlockCommits::default() };
        for (open, expected) in [(Position, Changes), (Descriptions, Changes), (Changes, Position)] {
            next_run.open = open;
            next_run.note_arrival();
            assert_eq!(next_run.undelivered(), expected);
        }
    }
}
