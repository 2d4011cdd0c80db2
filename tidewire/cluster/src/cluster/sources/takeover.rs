//! Moves a source to this site, by command or because its owner was retired.

use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;
use tidewire_source::{SourceHandle, SourceHost, SourceState};
use tokio::time::{Instant, sleep};

use crate::cluster::handle::Cluster;
use crate::status::SourceTakeover;

/// How long a command waits for a takeover to complete, and how often it checks.
const PATIENCE: Duration = Duration::from_secs(10);
const CHECK_EVERY: Duration = Duration::from_millis(20);

impl Cluster {
    /// Makes this site the owner of a source. The former owner becomes a standby, whether it is running or returns later.
    ///
    /// The decision is durable, and the source carries it out by itself. This method waits up to 10 s for that, and
    /// otherwise reports what the source is waiting for. On the owner it changes nothing.
    ///
    /// # Errors
    /// Returns `NotFound` if this site has no such source. Returns `Conflict` if the source has no `owner` or is paused,
    /// or if another site takes it over at the same time. Also fails if the tree takes no writes.
    pub async fn take_over_source(&self, tree: &str, name: &str) -> Result<SourceTakeover, Error> {
        self.finish_source_command("take over", (tree, name), async move |cluster, key| {
            take_over(&cluster.0.sources.handle(&key)?, cluster.id()).await
        })
        .await
    }

    /// Claims the sources of `lost` in a tree for which this site is a standby, and returns their number.
    pub(in crate::cluster) async fn inherit_sources(
        &self,
        tree: &Tree,
        lost: &ClusterId,
    ) -> Result<usize, Error> {
        let (tree, mut count) = (&tree.identity().tree, 0);
        for name in self.0.sources.of_tree(tree) {
            let key = (tree.to_string(), name);
            let Ok(handle) = self.0.sources.handle(&key) else { continue };
            if handle.report().owner.is_some_and(|owner| owner.site == *lost) {
                let failed =
                    |error: Error| error.reworded(format!("cannot take over source {}: {error}", key.1));
                handle.take_over().await.map_err(failed)?;
                count += 1;
            }
        }
        Ok(count)
    }

    /// Says what to do about each source of `lost` that `heir` cannot take over.
    pub(in crate::cluster) fn stranded_source_advice(
        &self,
        lost: &ClusterId,
        heir: &ClusterId,
    ) -> Vec<String> {
        let mut advice = Vec::new();
        for tree in self.trees() {
            let (host, tree) = (SourceHost::new(tree.clone(), self.0.limits.clone()), &tree.identity().tree);
            let mut names = host.remote_sources();
            names.extend(self.0.sources.of_tree(tree));
            for name in names {
                let here = self
                    .0
                    .sources
                    .handle(&(tree.to_string(), name.clone()))
                    .ok()
                    .map(|source| source.report());
                let here = here.and_then(|report| Some((report.owner?, report.standbys)));
                let Some((owner, mut standbys)) = here.or_else(|| host.remote_owner(&name)) else { continue };
                standbys.retain(|site| site != lost);
                if owner.site == *lost && !standbys.contains(heir) {
                    let place = standbys
                        .first()
                        .map_or("a site to which you have added the source", ClusterId::as_str);
                    advice.push(format!(
                        "source {name} ({tree}) still belongs to {lost}, because {heir} is not a standby for it; run \
                         `tidewire sources takeover {name} --tree {tree}` on {place}"
                    ));
                }
            }
        }
        advice
    }
}

async fn take_over(handle: &SourceHandle, here: &ClusterId) -> Result<SourceTakeover, Error> {
    let from = handle.report().owner.map(|owner| owner.site).filter(|site| site != here);
    handle.take_over().await?;
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (is_active, report) = (handle.is_active(), handle.report());
        let owner = report.owner.ok_or_else(|| Error::new(ErrorKind::Conflict, "it has no `owner`"))?;
        if owner.site != *here {
            return Err(Error::new(
                ErrorKind::Conflict,
                format!("{} took it over at the same time", owner.site),
            ));
        }
        let is_stuck =
            matches!(report.state, SourceState::Halted | SourceState::Paused | SourceState::Stopped);
        if is_active || is_stuck || Instant::now() >= deadline {
            let reason = report
                .reason
                .unwrap_or_else(|| format!("the source is {}", report.state.name().replace('_', " ")));
            return Ok(SourceTakeover {
                from: from.as_ref().map(ToString::to_string),
                owner: here.to_string(),
                epoch: owner.epoch.into(),
                waiting: (is_stuck || !is_active).then_some(reason),
            });
        }
        sleep(CHECK_EVERY).await;
    }
}
