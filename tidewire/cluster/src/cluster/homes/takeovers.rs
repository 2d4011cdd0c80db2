//! Records the takeovers of streams and consumers, and checks this copy against those that other sites know.

use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;

use super::registry::TreeHomes;
use crate::cluster::site_tree::home::HomeKeeper;
use crate::cluster::site_tree::home::messages::SiteTime;
use crate::cluster::site_tree::home::starts::version;
use crate::cluster::site_tree::home::takeovers::{Takeover, Takeovers, filter_of};

impl HomeKeeper {
    /// Adopts the takeovers that a peer knows, or stores that this copy is late.
    pub(super) async fn check_takeovers(&self, homes: &TreeHomes, theirs: Takeovers) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let (tree, mut stored, me) = (&self.tree, self.stored(), homes.context.id().tag().get());
        let merged = stored.takeovers.merged(&theirs.list);
        if stored.is_late || merged == stored.takeovers {
            return Ok(());
        }
        let mut from_here = merged.list.clone();
        from_here.retain(|it| it.last_write.origin == me && !stored.takeovers.list.contains(it));
        if !from_here.is_empty() {
            // The heir had sealed this site while it took over, so its writes up to now include the takeover.
            let now = self.survey(homes).now().get();
            stored.awaited_heirs.retain(|heir| from_here.iter().all(|it| it.at.origin != heir.origin));
            stored
                .awaited_heirs
                .extend(from_here.iter().map(|it| SiteTime { hlc: it.at.hlc.max(now), ..it.at }));
            self.await_heirs(&stored.awaited_heirs);
            self.settle_writes().await?;
        }
        if from_here.iter().any(|it| !stored.takeovers.has_reversed(it) && it.conflicts_with(tree)) {
            tracing::warn!(tree = %tree.identity().tree, "this copy has diverged from its heir; see `tidewire status`");
            // The list stays as it is, so that the offers differ, which rules out a repair.
            (stored.is_late, stored.started) = (true, None);
        } else {
            stored.takeovers = merged;
        }
        // Each incoming session has to pass the check again.
        let _paused = if from_here.is_empty() { None } else { self.pause_applier(homes).await };
        self.save(homes, stored).await?;
        tree.reports().home_check().end_sessions();
        Ok(())
    }

    pub(super) fn await_heirs(&self, heirs: &[SiteTime]) {
        let writes: VersionVector =
            heirs.iter().map(version).map(|write| (write.origin, write.hlc)).collect();
        self.tree.stream_admin().await_heirs(&writes);
    }

    /// Returns whether a peer's list has a takeover that this site has yet to check.
    pub(super) fn lacks_any_of(&self, theirs: &Takeovers) -> bool {
        let own = &self.state.lock().stored.takeovers;
        own.merged(&theirs.list) != *own
    }
}

impl TreeHomes {
    /// Records that this site is about to take over some streams and consumers of `former`.
    pub(super) async fn record_takeover(
        &self,
        (tree, former): (&Tree, &ClusterId),
        streams: &[String],
        consumers: &[String],
    ) -> Result<(), Error> {
        let keeper = self.of(tree).ok_or_else(Error::shutting_down)?;
        let _turn = keeper.turn.lock().await;
        let (survey, mut stored) = (keeper.survey(self), keeper.stored());
        let takeover = Takeover {
            at: SiteTime { hlc: survey.now().get(), origin: self.context.id().tag().get() },
            last_write: SiteTime {
                hlc: survey.applied().get(former.tag()).get(),
                origin: former.tag().get(),
            },
            streams: filter_of(streams.iter().map(String::as_str)),
            consumers: filter_of(consumers.iter().map(String::as_str)),
        };
        if stored.takeovers.list.iter().any(|known| known.includes(&takeover)) {
            return Ok(());
        }
        stored.takeovers = stored.takeovers.merged(&[takeover]);
        keeper.save(self, stored).await
    }
}
