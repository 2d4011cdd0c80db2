//! Keeps the bundles of a deleted tree out of a new tree of the same name.
//!
//! A tree accepts only one log of each site. If the new tree took one bundle of the peer's old log, deleted keys would
//! come back, and the peer's new log would be refused permanently. A log counts as deleted in two cases:
//!
//! - The deleted tree on this site had accepted it. The peer may have kept its tree, but only its operator can say so,
//!   by ordering a seed.
//! - This tree has accepted nothing yet, and a newer bundle says that the peer has deleted that log.

use tidewire_core::error::Error;

use super::task::ReceiverTask;
use crate::format::{BundleHeader, FORCED_SEED};
use crate::lineage::add_deleted_log;
use crate::mailbox::MessageId;
use crate::problem::{Problem, ProblemKind};

impl ReceiverTask {
    /// Learns from the newest series which logs the peer has deleted, as long as the tree has accepted none.
    pub(super) async fn preview_deleted_logs(&mut self) -> Result<(), Error> {
        if self.stored.peer_log != 0 || self.progress.applied != MessageId::MIN {
            return Ok(());
        }
        let (mut series, mut newest) = (self.previewed.map_or(0, |(series, _)| series), None);
        while let Some(id) = self.inbox.first_from(MessageId { series: series + 1, number: 0 }).await? {
            (series, newest) = (id.series, Some(id));
        }
        if let Some(id) = newest
            && let Some(Ok(bundle)) = self.inbox.read(id).await?
        {
            // A new tree may have to read much mail from before the peer's upgrade, which must not turn encryption off.
            self.parts.peer.format.hear(id, bundle.header.reads_encrypted, false);
            self.previewed = Some((series, bundle.header.hello.incarnation));
            for log in bundle.header.deleted_logs {
                add_deleted_log(&mut self.stored.deleted_logs, log);
            }
        }
        Ok(())
    }

    /// Returns whether a bundle must be ignored. A seed that was ordered since the deletion readmits its log.
    pub(super) fn is_of_deleted_tree(&mut self, id: MessageId, header: &BundleHeader) -> bool {
        let (log, stored) = (header.hello.incarnation, &mut self.stored);
        let is_ordered = header.seed_request == FORCED_SEED
            && self.previewed.is_none_or(|(_, newest)| newest == log)
            && stored.last_deleted.is_some_and(|last| id > last.get());
        if is_ordered {
            stored.deleted_logs.retain(|deleted| *deleted != log);
        }
        stored.deleted_logs.contains(&log)
    }

    pub(super) fn deleted_problem(&self, id: MessageId) -> Problem {
        let (peer, me, tree) = (&self.parts.peer.peer, &self.parts.me.cluster, &self.parts.me.tree);
        let detail = format!(
            "bundle {} from {peer} is ignored, because it belongs to a tree {tree} that was deleted; delete and create \
             the tree on {peer} too, and carry its new bundles here. To copy the tree that {peer} still has instead, \
             run `tidewire peers resend {me} --tree {tree} --from 0` there",
            id.number
        );
        Problem::new(ProblemKind::Deleted, id.number, detail)
    }
}
