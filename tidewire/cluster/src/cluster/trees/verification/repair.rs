//! Repairs a tree with the data of a peer that has the right to provide it.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, OriginTag, TreeName};
use tidewire_core::tree::{RepairOptions, RepairOutcome, RepairReport, Tree};

use super::Repairs;
use crate::cluster::peers::links::Links;

impl Repairs {
    #[inline(never)]
    pub(in crate::cluster) fn repair<'a>(
        &'a self,
        tree: &'a str,
        peer: &'a str,
        options: &'a RepairOptions,
    ) -> BoxFuture<'a, Result<RepairReport, Error>> {
        Box::pin(async move {
            let open: Tree = self.trees.find(tree).ok_or_else(|| self.trees.no_tree(tree))?;
            let name = &open.identity().tree;
            let replica = self.links.replica(peer, name)?;
            let barred = self.links.check_repair_source(replica.site(), name)?;
            let report = open.comparisons().repair_from(&*replica, options, &barred).await?;
            let uncompared = report.left_out + report.count(RepairOutcome::InFlight) as u64;
            self.comparisons.record(tree, peer, report.remaining(), uncompared);
            tracing::info!(
                tree,
                peer,
                dry_run = options.dry_run,
                repaired = report.count(RepairOutcome::Repaired),
                remaining = report.remaining(),
                left_out = report.left_out,
                "finished a repair"
            );
            Ok(report)
        })
    }
}

impl Links {
    /// Checks that a peer has the rights that a seed would need. Returns the origins that may not write to the tree.
    fn check_repair_source(&self, peer: &ClusterId, tree: &TreeName) -> Result<BTreeSet<OriginTag>, Error> {
        let (state, own) = (self.state.lock(), &self.context.id);
        let settings = state.roll.peer(peer)?;
        let refused = |reason: String| {
            Error::new(ErrorKind::Refused, format!("cannot repair tree {tree} from {peer}: {reason}"))
        };
        if !settings.brings(tree) {
            return Err(refused(format!(
                "{own} accepts no writes to it from {peer}; check `receive` and `rights` of that peer, or choose another"
            )));
        }
        if !settings.accept_forwarded {
            return Err(refused(format!(
                "a repair copies the writes of all sites, but {own} accepts only {peer}'s own; set \
                 accept_forwarded = true for that peer, or choose another"
            )));
        }
        let peers = state.roll.peers();
        let barred =
            peers.filter(|(_, other)| other.grants().writes.is_some_and(|trees| !trees.contains(tree)));
        // The rights of a peer with unreadable settings are unknown.
        let unknown = state.roll.doubtful().map(|(id, _)| id);
        Ok(barred.map(|(id, _)| id).chain(unknown).map(ClusterId::tag).collect())
    }
}
