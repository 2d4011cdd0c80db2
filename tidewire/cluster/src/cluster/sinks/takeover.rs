//! The [`Cluster`] methods for sinks that have an owner: takes one over, and lists those of a site.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::sink::{SinkHandle, SinkHost, SinkOwner, SinkRole, SinkState};
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep, timeout};

use super::status::status_of;
use super::{Sinks, paused_key};
use crate::cluster::handle::Cluster;
use crate::status::{OwnedSink, SinkTakeover};

/// How long a takeover waits for the sink to start delivering, and how often it looks.
const PATIENCE: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How often a takeover is repeated because the destination names a later owner than this site had heard of.
const ATTEMPTS: u32 = 3;

impl Cluster {
    /// Makes this site the owner of a sink. The former owner becomes a standby, whether it is running or returns later.
    ///
    /// The decision is durable, and the sink carries it out by itself. This method waits up to 10 s for the sink to
    /// start delivering, and otherwise reports what it is waiting for. On the owner it changes nothing.
    ///
    /// # Errors
    /// Returns `NotFound` if this site has no such sink. Returns `Conflict` if the sink has no `owner` or is paused, if
    /// the owner holds other keys than this site, or if another site takes the sink over at the same time.
    pub async fn take_over_sink(&self, tree: &str, name: &str) -> Result<SinkTakeover, Error> {
        self.see_through("taking over", (tree, name), async move |cluster, tree, name| {
            let taken = cluster.0.sinks.take_over(&tree, &name).await;
            taken.map_err(|error| Error::new(error.kind(), format!("cannot take over sink {name}: {error}")))
        })
        .await
    }

    /// Returns the sinks of all open trees whose current owner is `site`, sorted by tree and name. It includes sinks that
    /// this site does not have.
    pub fn sinks_owned_by(&self, site: &str) -> Vec<OwnedSink> {
        let mut owned = Vec::new();
        for tree in self.trees() {
            let tree_name = &tree.identity().tree;
            // For each sink, the highest owner that anyone names, and the sites that have the sink.
            let mut sinks: BTreeMap<SinkName, (SinkOwner, BTreeSet<String>)> = BTreeMap::new();
            let mut note = |name: SinkName, owner: SinkOwner, has_it: Option<String>| {
                let (highest, sites) = sinks.entry(name).or_insert_with(|| (owner.clone(), BTreeSet::new()));
                *highest = owner.max(highest.clone());
                sites.extend(has_it);
            };
            for (name, key) in tree.sink_owner_keys() {
                note(name, key.owner, None);
            }
            let writers = tree.other_writers();
            for (other, report) in tree.heard_sinks() {
                if writers.contains(&other.tag()) {
                    note(report.sink, report.ownership.owner, Some(other.to_string()));
                }
            }
            for name in self.0.sinks.of_tree(tree_name) {
                if let Some(here) =
                    self.0.sinks.handle(tree_name, &name).ok().and_then(|sink| sink.ownership())
                {
                    note(name, here.owner, Some(self.id().to_string()));
                }
            }
            for (name, (owner, mut standbys)) in
                sinks.into_iter().filter(|(_, (owner, _))| owner.site.as_str() == site)
            {
                standbys.remove(site);
                owned.push(OwnedSink {
                    tree: tree_name.to_string(),
                    name: name.to_string(),
                    owner: site.to_owned(),
                    epoch: owner.epoch,
                    standbys: standbys.into_iter().collect(),
                });
            }
        }
        owned
    }
}

impl Sinks {
    async fn take_over(&self, tree: &TreeName, name: &SinkName) -> Result<SinkTakeover, Error> {
        let deadline = Instant::now() + PATIENCE;
        let (mut former_owner, mut rival) = (None, String::new());
        for _ in 0..ATTEMPTS {
            let handle = {
                let _one = self.changing.lock().await;
                let handle = self.handle(tree, name)?;
                let is_paused = self.meta.get(&paused_key(&(tree.clone(), name.clone()))).await?.is_some();
                if is_paused && handle.check_owner().is_err() {
                    let message =
                        format!("it is paused here; run `tidewire sinks resume {name} --tree {tree}` first");
                    return Err(Error::new(ErrorKind::Conflict, message));
                }
                former_owner = handle.take_over().await?.or(former_owner);
                handle
            };
            let is_taking_over = || handle.ownership().is_some_and(|now| now.role == SinkRole::TakingOver);
            while is_taking_over()
                && handle.status().state == SinkState::Starting
                && Instant::now() < deadline
            {
                sleep(LOOK_EVERY).await;
            }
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
        Err(Error::new(ErrorKind::Conflict, format!("{rival} took it over at the same time")))
    }
}

/// Tells the other sites that this one has removed a sink. If it was the last site with the sink, the owner key goes too,
/// so that a new sink of that name follows its settings.
pub(super) async fn withdraw(tree: &Tree, name: &SinkName, handle: Option<&SinkHandle>) {
    tree.report_sink(name, None);
    let had_owner = handle.is_some_and(|handle| handle.ownership().is_some());
    let is_elsewhere = tree.heard_sinks().iter().any(|(_, report)| report.sink == *name);
    let is_silent = tree.reports().sites().iter().any(|site| site.report.is_none());
    if !had_owner || is_elsewhere || is_silent || tree.owner_key(name).is_none() {
        return;
    }
    if !matches!(timeout(PATIENCE, tree.write_owner_key(name, None)).await, Ok(Ok(()))) {
        tracing::warn!(sink = %name, "cannot delete the owner key; a new sink of this name will start with that owner");
    }
}
