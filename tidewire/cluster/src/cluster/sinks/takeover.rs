//! Lists the sinks that a site owns, and moves them to this site, by command or because their owner was retired.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::sink::{OwnerStatus, SinkHandle, SinkHost, SinkOwner, SinkRole, SinkState};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tokio::time::timeout;

use super::status::status_of;
use super::{Sinks, paused_key};
use crate::cluster::owned_work::{OwnedItem, OwnedWork, TakeoverDeadline, WorkKind, outranked_by};
use crate::status::{OwnedSink, SinkTakeover};

/// How long the deletion of an owner key may take.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the links of a stopping site stay open for the sinks that it owns.
const STOP_WAIT: Duration = Duration::from_secs(4);
/// How often a takeover is repeated because the destination names a later owner than this site had heard of.
const ATTEMPTS: u32 = 3;

#[async_trait]
impl OwnedWork for Arc<Sinks> {
    fn kind(&self) -> WorkKind {
        WorkKind::Sink
    }

    fn owned_by(&self, tree: &Tree, owner: &ClusterId) -> Result<Vec<OwnedItem>, Error> {
        let item = |(name, sink): (SinkName, KnownSink)| OwnedItem {
            name: name.to_string(),
            standbys: Some(sink.sites.into_iter().collect()),
        };
        Ok(self.owned_in(tree, owner.as_str()).into_iter().map(item).collect())
    }

    async fn inherit(&self, tree: &Tree, lost: &ClusterId) -> Result<usize, Error> {
        let mut sinks = self.owned_by(tree, lost)?;
        sinks.retain(|sink| sink.can_move_to(self.context.id()));
        // Each takeover waits a while for its sink to start, so they run concurrently.
        let tree = tree.identity().tree.as_str();
        let takeovers: Vec<_> = sinks.iter().map(|sink| self.take_over_sink(tree, &sink.name)).collect();
        for takeover in futures::future::join_all(takeovers).await {
            takeover?;
        }
        Ok(sinks.len())
    }
}

/// What this site knows about a sink that has an owner.
struct KnownSink {
    /// The highest owner that any site names.
    owner: SinkOwner,
    /// The sites that have the sink.
    sites: BTreeSet<ClusterId>,
}

impl Sinks {
    pub(in crate::cluster) async fn take_over_sink(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
    ) -> Result<SinkTakeover, Error> {
        self.see_through("taking over", (tree, name), async move |sinks, tree, name| {
            let taken = sinks.take_over(&tree, &name).await;
            taken.map_err(|error| Error::new(error.kind(), format!("cannot take over sink {name}: {error}")))
        })
        .await
    }

    pub(in crate::cluster) fn sinks_owned_by(&self, site: &str) -> Vec<OwnedSink> {
        let mut owned = Vec::new();
        for tree in self.trees.all() {
            let sinks = self.owned_in(&tree, site).into_iter();
            owned.extend(sinks.map(|(name, KnownSink { owner, sites })| OwnedSink {
                tree: tree.identity().tree.to_string(),
                name: name.to_string(),
                owner: site.to_owned(),
                epoch: owner.epoch,
                standbys: sites.iter().map(ToString::to_string).collect(),
            }));
        }
        owned
    }

    /// At a shutdown, drains the sinks of a tree that this site owns, and then reports that they have stopped.
    pub(in crate::cluster) async fn announce_stop(&self, tree: &Tree, budget: Duration) {
        let name = &tree.identity().tree;
        let handles = self.of_tree(name).into_iter().filter_map(|sink| self.handle(name, &sink).ok());
        let owned: Vec<SinkHandle> = handles
            .filter(|sink| sink.ownership().is_some_and(|now| now.role != SinkRole::Standby))
            .collect();
        let drained = futures::future::join_all(owned.iter().map(|sink| sink.drain(budget)));
        // The doubts of this site would be lost with it, so a successor has to raise its own.
        if !owned.is_empty()
            && timeout(STOP_WAIT.min(budget), drained).await.is_ok()
            && owned.iter().all(|sink| sink.doubts().is_empty())
        {
            tree.stability().announce_stop();
        }
    }

    /// Returns the sinks of a tree that `site` owns, each with the other sites that have it.
    fn owned_in(&self, tree: &Tree, site: &str) -> SmallMap<SinkName, KnownSink> {
        let (identity, mut sinks) = (tree.identity(), SmallMap::new());
        let mut note = |name: SinkName, owner: SinkOwner, has_it: Option<ClusterId>| {
            let known = sinks
                .entry(name)
                .or_insert_with(|| KnownSink { owner: owner.clone(), sites: BTreeSet::new() });
            known.owner = owner.max(known.owner.clone());
            known.sites.extend(has_it.filter(|other| other.as_str() != site));
        };
        for (name, key) in tree.sink_owner_keys() {
            note(name, key.owner, None);
        }
        let writers = tree.other_writers();
        for (other, report) in tree.heard_sinks() {
            if writers.contains(&other.tag()) {
                note(report.sink, report.ownership.owner, Some(other));
            }
        }
        for name in self.of_tree(&identity.tree) {
            if let Some(here) = self.handle(&identity.tree, &name).ok().and_then(|sink| sink.ownership()) {
                note(name, here.owner, Some(identity.cluster.clone()));
            }
        }
        sinks.retain(|_, sink| sink.owner.site.as_str() == site);
        sinks
    }

    async fn take_over(&self, tree: &TreeName, name: &SinkName) -> Result<SinkTakeover, Error> {
        let deadline = TakeoverDeadline::start();
        let (mut former_owner, mut rival) = (None, String::new());
        for _ in 0..ATTEMPTS {
            let handle = {
                let _one = self.changing.lock().await;
                let handle = self.handle(tree, name)?;
                let is_paused =
                    self.context.meta.get(&paused_key(&(tree.clone(), name.clone()))).await?.is_some();
                if is_paused && handle.check_owner().is_err() {
                    let message =
                        format!("it is paused here; run `tidewire sinks resume {name} --tree {tree}` first");
                    return Err(Error::new(ErrorKind::Conflict, message));
                }
                former_owner = handle.take_over().await?.or(former_owner);
                handle
            };
            let is_starting = |now: &Option<OwnerStatus>| {
                now.as_ref().is_some_and(|now| now.role == SinkRole::TakingOver)
                    && handle.status().state == SinkState::Starting
            };
            deadline.wait(|| handle.ownership(), is_starting).await;
            // The sink may have started between the two reads of the last check.
            let Some(now) = handle.ownership() else { break };
            if now.role == SinkRole::Standby {
                rival = now.owner.site.to_string();
                continue;
            }
            let status = status_of(tree, name, &handle);
            let waiting =
                status.reason.unwrap_or_else(|| format!("the sink is {}", status.state.replace('_', " ")));
            return Ok(SinkTakeover {
                tree: tree.to_string(),
                sink: name.to_string(),
                owner: now.owner.site.to_string(),
                epoch: now.owner.epoch,
                former_owner: former_owner.as_ref().map(ToString::to_string),
                waiting: (now.role == SinkRole::TakingOver).then_some(waiting),
            });
        }
        Err(outranked_by(rival))
    }
}

/// Tells the other sites that this one has removed a sink. If it was the last site with the sink, the owner key goes too,
/// so that a new sink of that name follows its settings.
pub(super) async fn withdraw(tree: &Tree, name: &SinkName, handle: Option<&SinkHandle>) {
    tree.report_sink(name, None);
    let may_have_owner = handle.is_none_or(|handle| handle.ownership().is_some());
    let is_elsewhere = tree.heard_sinks().iter().any(|(_, report)| report.sink == *name);
    let is_silent = tree.reports().sites().iter().any(|site| site.report.is_none());
    if !may_have_owner || is_elsewhere || is_silent || tree.owner_key(name).is_none() {
        return;
    }
    if !matches!(timeout(WITHDRAWAL_TIMEOUT, tree.write_owner_key(name, None)).await, Ok(Ok(()))) {
        tracing::warn!(sink = %name, "cannot delete the owner key; a new sink of this name will start with that owner");
    }
}
