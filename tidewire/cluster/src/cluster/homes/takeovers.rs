//! [`Takeovers`]: the streams and consumers that heirs have taken over, which can make a former home's copy late.
//!
//! An heir records a takeover before it makes one. The list travels in each handshake, and every site merges it into its
//! own. A former home therefore hears of the takeover from any site that has the heir's later writes.

use prost::Message;
use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;
use xxhash_rust::xxh3::xxh3_64;

use super::keeper::HomeKeeper;
use super::messages::SiteTime;
use super::registry::TreeHomes;
use super::starts::{offered_bytes, version};
use crate::cluster::handle::Cluster;

/// The number of takeovers that are remembered. The list must fit into a Hello.
const MAX_TAKEOVERS: usize = 64;

/// The work that one heir has taken over from one site.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
struct Takeover {
    /// The time and the heir.
    #[prost(message, required, tag = "1")]
    at: SiteTime,
    /// The former home, and the time up to which the heir had its writes.
    #[prost(message, required, tag = "2")]
    last_write: SiteTime,
    /// The [`filter_of`] the paths of the streams.
    #[prost(fixed64, tag = "3")]
    streams: u64,
    /// The [`filter_of`] the names of the consumers.
    #[prost(fixed64, tag = "4")]
    consumers: u64,
}

/// Returns one bit for each name. That keeps a takeover small, and at worst includes work that was not taken over.
fn filter_of<'n>(names: impl IntoIterator<Item = &'n str>) -> u64 {
    names.into_iter().fold(0, |filter, name| filter | (1 << (xxh3_64(name.as_bytes()) % 64)))
}

impl Takeover {
    fn includes(&self, other: &Self) -> bool {
        (self.at.origin, self.last_write) == (other.at.origin, other.last_write)
            && other.streams & !self.streams == 0
            && other.consumers & !self.consumers == 0
    }

    /// Returns whether the former home's copy, `tree`, has changed the inherited work since the heir took it over.
    fn conflicts_with(&self, tree: &Tree) -> bool {
        let (at, last_write) = (version(&self.at), version(&self.last_write));
        // A copy that has followed the heir under an older release has been merged already.
        if tree.frontier().get(at.origin) > at.hlc {
            return false;
        }
        let has_stream = |path: &str| self.streams & filter_of([path]) != 0;
        let has_consumer = |name: &str| self.consumers & filter_of([name]) != 0;
        tree.stream_admin().has_removed_inherited_items(last_write, &has_stream)
            || tree.consumer_admin().has_effects_that_heir_repeats(last_write, &has_consumer)
    }
}

/// The latest takeovers, oldest first. In an offer, this field follows those of the starts.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Takeovers {
    #[prost(message, repeated, tag = "4")]
    list: Vec<Takeover>,
}

impl Takeovers {
    pub(super) fn from_offer(offer: &str) -> Option<Self> {
        Self::decode(&offered_bytes(offer)?[..]).ok()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    fn merged(&self, others: &[Takeover]) -> Self {
        let mut list = [&self.list[..], others].concat();
        list.sort_unstable();
        list.dedup();
        list.drain(..list.len().saturating_sub(MAX_TAKEOVERS));
        Self { list }
    }

    /// Returns whether the heir of `takeover` was itself replaced by the former home, later. Two sites that have given each
    /// other up must not both be late, or neither could rejoin.
    fn has_reversed(&self, takeover: &Takeover) -> bool {
        let reversed = (takeover.last_write.origin, takeover.at.origin);
        self.list.iter().any(|it| (it.at.origin, it.last_write.origin) == reversed && it.at > takeover.at)
    }
}

impl HomeKeeper {
    /// Adopts the takeovers that a peer knows, or stores that this copy is late.
    pub(super) async fn check_takeovers(&self, cluster: &Cluster, theirs: Takeovers) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let (tree, mut stored, me) = (&self.tree, self.stored(), cluster.id().tag().get());
        let merged = stored.takeovers.merged(&theirs.list);
        if stored.is_late || merged == stored.takeovers {
            return Ok(());
        }
        let mut from_here = merged.list.clone();
        from_here.retain(|it| it.last_write.origin == me && !stored.takeovers.list.contains(it));
        if !from_here.is_empty() {
            // The heir had sealed this site while it took over, so its writes up to now include the takeover.
            let now = self.survey(cluster).now().get();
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
        let _paused = if from_here.is_empty() { None } else { self.pause_applier(cluster).await };
        self.save(cluster, stored).await?;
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
        cluster: &Cluster,
        (tree, former): (&Tree, &ClusterId),
        streams: &[String],
        consumers: &[String],
    ) -> Result<(), Error> {
        let keeper = self.of(tree).ok_or_else(Error::shutting_down)?;
        let _turn = keeper.turn.lock().await;
        let (survey, mut stored) = (keeper.survey(cluster), keeper.stored());
        let takeover = Takeover {
            at: SiteTime { hlc: survey.now().get(), origin: cluster.id().tag().get() },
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
        keeper.save(cluster, stored).await
    }
}
