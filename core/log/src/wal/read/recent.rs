//! [`Recent`], a size-limited cache of the latest groups that all followers share.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::id::Lsn;
use crate::record::Group;

/// The share of the bound that each group needs, however small it is. A group takes a few hundred bytes of memory more than
/// its stored size, and one from a peer keeps the 4 KiB buffer in which it arrived.
const BYTES_PER_GROUP: u64 = 4 * 1024;
/// The number of groups that even the smallest cache may hold, if their stored size fits.
const FEW_GROUPS: u64 = 256;

#[derive(Debug, Default)]
struct RecentGroups {
    groups: VecDeque<Arc<Group>>,
    bytes: u64,
    bound: u64,
}

impl RecentGroups {
    fn evict(&mut self) {
        let max_groups = (self.bound / BYTES_PER_GROUP).max(FEW_GROUPS);
        while self.bytes > self.bound || self.groups.len() as u64 > max_groups {
            let Some(oldest) = self.groups.pop_front() else { break };
            self.bytes -= oldest.stored_bytes();
        }
    }
}

/// The end of a log, in memory.
#[derive(Debug)]
pub(super) struct Recent {
    kept: Mutex<RecentGroups>,
}

impl Recent {
    pub(super) fn new(bound: usize) -> Self {
        Self { kept: Mutex::new(RecentGroups { bound: bound as u64, ..RecentGroups::default() }) }
    }

    /// Changes the bound, and drops the oldest groups over it.
    pub(super) fn resize(&self, bound: usize) {
        let mut kept = self.kept.lock();
        kept.bound = bound as u64;
        kept.evict();
    }

    /// Adds the group that follows the last one, and drops the oldest over the bound.
    pub(super) fn push(&self, group: Arc<Group>) {
        let mut kept = self.kept.lock();
        kept.bytes += group.stored_bytes();
        kept.groups.push_back(group);
        kept.evict();
    }

    /// Bytes that are kept.
    pub(super) fn bytes(&self) -> u64 {
        self.kept.lock().bytes
    }

    /// Groups from the first that reaches beyond `from`, about `limit` bytes; None if the log's files must be asked.
    pub(super) fn read(&self, from: Lsn, limit: usize) -> Option<Vec<Arc<Group>>> {
        let kept = self.kept.lock();
        let first = kept.groups.front()?;
        if from < first.first_lsn() {
            return None;
        }
        let start = kept.groups.partition_point(|group| group.next_lsn() <= from);
        let mut bytes = 0;
        let groups = kept.groups.range(start..).take_while(|group| {
            let take = bytes == 0 || bytes + group.stored_bytes() <= limit as u64;
            bytes += group.stored_bytes();
            take
        });
        Some(groups.cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causal::VersionVector;
    use crate::id::{GroupSequence, Hlc, Incarnation, Offset, OriginTag, PartitionId};
    use crate::record::{BlockBuilder, Frame, FramedBlock, Mutation};

    fn small_group(lsn: u64) -> Arc<Group> {
        let mut builder = BlockBuilder::new(OriginTag::new(1), 1, 0, 64);
        builder.push(&Mutation::set("key", "value"), PartitionId::new(0), Offset::ZERO, Hlc::new(1), false);
        let block = builder.seal(&VersionVector::default(), Incarnation::new(1));
        let frame = Frame {
            sequence: GroupSequence::new(lsn),
            index: 0,
            frames: 1,
            length: u32::try_from(block.bytes().len()).expect("small"),
            first_lsn: Lsn::new(lsn),
            closed: Hlc::new(1),
            skip: 0,
        };
        Arc::new(Group::new(vec![FramedBlock { frame, block }]))
    }

    #[test]
    fn small_groups_are_limited_by_their_number() {
        let recent = Recent::new(4 * 1024 * 1024);
        (0..3_000).for_each(|lsn| recent.push(small_group(lsn)));
        assert_eq!(recent.bytes(), 1_024 * small_group(0).stored_bytes());
        assert!(recent.read(Lsn::new(3_000 - 1_025), 1).is_none());
        assert!(recent.read(Lsn::new(3_000 - 1_024), 1).is_some());
    }
}
