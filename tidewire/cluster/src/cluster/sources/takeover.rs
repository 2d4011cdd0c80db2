//! Lists the sources that a site owns, and moves them to this site, by command or because their owner was retired.

use std::sync::Arc;

use async_trait::async_trait;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;
use tidewire_source::{SourceHandle, SourceHost, SourceReport, SourceState};

use super::Sources;
use crate::cluster::owned_work::{OwnedItem, OwnedWork, TakeoverDeadline, WorkKind, outranked_by};
use crate::status::SourceTakeover;

impl Sources {
    pub(in crate::cluster) async fn take_over_source(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
    ) -> Result<SourceTakeover, Error> {
        self.finish_source_command("take over", (tree, name), async move |sources, key| {
            take_over(&sources.handle(&key)?, sources.context.id()).await
        })
        .await
    }
}

#[async_trait]
impl OwnedWork for Arc<Sources> {
    fn kind(&self) -> WorkKind {
        WorkKind::Source
    }

    fn owned_by(&self, tree: &Tree, owner: &ClusterId) -> Result<Vec<OwnedItem>, Error> {
        let (host, tree) =
            (SourceHost::new(tree.clone(), self.context.limits.clone()), &tree.identity().tree);
        let mut names = host.remote_sources();
        names.extend(self.of_tree(tree));
        let item = |name: String| {
            let report = self.handle(&(tree.to_string(), name.clone())).ok().map(|source| source.report());
            let here = report.and_then(|report| Some((report.owner?, report.standbys)));
            let (current, mut standbys) = here.or_else(|| host.remote_owner(&name))?;
            standbys.retain(|site| site != owner);
            (current.site == *owner).then_some(OwnedItem { name, standbys: Some(standbys) })
        };
        Ok(names.into_iter().filter_map(item).collect())
    }

    async fn inherit(&self, tree: &Tree, lost: &ClusterId) -> Result<usize, Error> {
        let mut count = 0;
        for source in self.owned_by(tree, lost)? {
            if !source.can_move_to(self.context.id()) {
                continue;
            }
            let key = (tree.identity().tree.to_string(), source.name);
            // The source may have been removed while an earlier one was taken over.
            let Ok(handle) = self.handle(&key) else { continue };
            let failed = |error: Error| error.reworded(format!("cannot take over source {}: {error}", key.1));
            handle.take_over().await.map_err(failed)?;
            count += 1;
        }
        Ok(count)
    }
}

async fn take_over(handle: &SourceHandle, here: &ClusterId) -> Result<SourceTakeover, Error> {
    let from = handle.report().owner.map(|owner| owner.site).filter(|site| site != here);
    handle.take_over().await?;
    let is_pending = |(is_active, report): &(bool, SourceReport)| {
        !is_active
            && !is_stuck(report.state)
            && report.owner.as_ref().is_some_and(|owner| owner.site == *here)
    };
    let (is_active, report) =
        TakeoverDeadline::start().wait(|| (handle.is_active(), handle.report()), is_pending).await;
    let owner = report.owner.ok_or_else(|| Error::new(ErrorKind::Conflict, "it has no `owner`"))?;
    if owner.site != *here {
        return Err(outranked_by(owner.site));
    }
    let reason =
        report.reason.unwrap_or_else(|| format!("the source is {}", report.state.name().replace('_', " ")));
    Ok(SourceTakeover {
        from: from.as_ref().map(ToString::to_string),
        owner: here.to_string(),
        epoch: owner.epoch.into(),
        waiting: (is_stuck(report.state) || !is_active).then_some(reason),
    })
}

/// Returns whether a source stays in this state until an operator acts.
fn is_stuck(state: SourceState) -> bool {
    matches!(state, SourceState::Halted | SourceState::Paused | SourceState::Stopped)
}
