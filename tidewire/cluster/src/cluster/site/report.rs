//! Builds the status and the health of a node.

use std::time::Duration;

use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::error::Error;
use tidewire_core::metrics::Metrics;
use tidewire_site::node::{NodeView, OwnerAddress, Role, StandbyNote, TakeoverPhases};
use tidewire_site::protocol::{OwnerStats, ResignationKind};

use super::node::SiteNode;
use super::tenure::Tenure;
use crate::status::{
    Health, HealthState, NodeList, NodeOwner, NodeRole, NodeStatus, StandbyStatus, TakeoverPhase,
};

impl SiteNode {
    /// Returns what this node is doing.
    pub fn role(&self) -> NodeRole {
        role_of(&self.view())
    }

    /// Returns the node that owns the site, which may be this one.
    ///
    /// A standby follows the owner only while [`acquire`](Self::acquire) is running.
    pub fn owner(&self) -> Option<NodeOwner> {
        self.view().owner.map(owner_of)
    }

    /// Returns the state of this node.
    pub fn status(&self) -> NodeStatus {
        let (view, stats) = (self.view(), self.owner_stats());
        let store = self.named_store(&view.store).unwrap_or_else(|_| self.0.first_store.clone());
        let lease_age = stats.as_ref().map(|stats| stats.lease_age).or_else(|| view.lease_age());
        NodeStatus {
            name: self.0.name.clone(),
            role: role_of(&view),
            epoch: view.epoch,
            location: store.store.location(),
            store: store.name,
            lease_age_seconds: lease_age.map(|age| age.as_secs_f64()),
            journal_slots: stats.as_ref().map_or(0, |stats| stats.journal.slots),
            journal_bytes: stats.as_ref().map_or(0, |stats| stats.journal.bytes),
            standbys: self.list_of(&view, &view.standbys).standbys,
            last_takeover: view.last_takeover.as_ref().map(phases).unwrap_or_default(),
            problems: self.health().reasons,
            owner: view.owner.map(owner_of),
        }
    }

    /// Returns the health of this node. While it owns the site, the cluster's health includes these reasons.
    pub fn health(&self) -> Health {
        let cluster = self.cluster();
        let (failures, warnings) = match cluster.as_ref().and_then(|cluster| cluster.0.tenure.as_ref()) {
            Some(tenure) => (tenure.failures(), tenure.warnings()),
            None => self.standby_problems(),
        };
        let state = match (failures.is_empty(), warnings.is_empty()) {
            (false, _) => HealthState::Failing,
            (true, false) => HealthState::Degraded,
            (true, true) => HealthState::Ok,
        };
        Health { state, reasons: [failures, warnings].concat() }
    }

    /// Updates and returns the metrics of the node and its stores. The metrics of its cluster include them.
    pub fn metrics(&self) -> &Metrics {
        self.0.gauges.show(&self.status(), &self.view(), self.owner_stats().as_ref());
        &self.0.metrics
    }

    fn owner_stats(&self) -> Option<OwnerStats> {
        let cluster = self.cluster()?;
        cluster.0.tenure.as_ref().map(|tenure| tenure.ownership.owner().stats())
    }

    /// Returns the reasons why this node cannot take over, and those that only need attention.
    fn standby_problems(&self) -> (Vec<String>, Vec<String>) {
        let (view, name) = (self.view(), &self.0.name);
        // Once another node serves the site, an earlier failure of this one does not keep it from forwarding.
        let has_other_owner = view.owner.as_ref().is_some_and(|owner| owner.name != *name);
        let last = self.0.state.lock().failure.clone().filter(|_| !has_other_owner);
        let causes = view.problem.into_iter().chain(last.map(|(_, error)| error.to_string()));
        let failures = causes.map(|cause| format!("node {name} cannot take over: {cause}"));
        let differs = view.settings_differ && has_other_owner;
        let warnings = [
            differs.then(|| settings_differ(name)),
            view.has_namesake.then(|| duplicate_setting(name, "site.node")),
        ];
        let warnings = warnings.into_iter().flatten().chain(self.missing_clusters());
        (failures.chain(self.panics()).collect(), warnings.collect())
    }

    /// Describes the clusters in `site.clusters` that were not in the store when they were last looked for.
    pub fn missing_clusters(&self) -> Vec<String> {
        let describe = |id| {
            format!(
                "the cluster {id} in site.clusters does not exist; correct the name, or create it with \
                 `tidewire site init`"
            )
        };
        self.0.state.lock().missing_clusters.iter().map(describe).collect()
    }

    fn panics(&self) -> Vec<String> {
        let panics = self.0.tasks.panics().into_iter();
        panics.map(|panic| format!("a task panicked: {panic}; restart the node")).collect()
    }

    /// Reads the standbys from the store.
    pub(super) async fn list(&self) -> Result<NodeList, Error> {
        let notes = self.0.node.standbys().await?;
        let view = self.view();
        let owner_version = (view.role == Role::Owner).then(|| env!("CARGO_PKG_VERSION").to_owned());
        Ok(NodeList { owner_version, ..self.list_of(&view, &notes) })
    }

    fn list_of(&self, view: &NodeView, notes: &[StandbyNote]) -> NodeList {
        let wall = self.0.template.lock().wall.clone();
        let now = wall.map_or_else(|| SystemClock.now_millis(), |wall| wall.now_millis());
        node_list(view.owner.clone(), view.epoch, notes, self.settings_checksum(), now)
    }
}

impl Tenure {
    /// Returns the reasons why the cluster cannot serve requests.
    pub(in crate::cluster) fn failures(&self) -> Vec<String> {
        let (owner, name) = (self.ownership.owner(), &self.node.0.name);
        let stats = owner.stats();
        let failure = match owner.resignation() {
            Some(ended) if matches!(ended.kind, ResignationKind::Released) => {
                Some(format!("node {name} has handed the site over"))
            }
            Some(ended) => Some(format!("node {name} no longer owns the site: {}", ended.cause)),
            None if stats.has_lease => None,
            None => Some(format!(
                "node {name} has not renewed its lease for {} s, so reads and writes wait: {}; check store {}",
                stats.lease_age.as_secs(),
                stats.store_error.as_deref().unwrap_or("the store is not responding"),
                self.node.view().store
            )),
        };
        failure.into_iter().chain(self.node.panics()).collect()
    }

    /// Returns the problems that need attention although the cluster is serving.
    pub(in crate::cluster) fn warnings(&self) -> Vec<String> {
        let (view, stats) = (self.node.view(), self.ownership.owner().stats());
        let mut warnings = Vec::new();
        if let Some(error) = stats.store_error.filter(|_| stats.has_lease) {
            warnings.push(format!("requests to store {} are failing: {error}", view.store));
        }
        if let Some((since, error)) = &view.checkpoints.failing {
            warnings.push(format!(
                "checkpoints have been failing for {} s, so the journal grows and a takeover gets slower: {error}; \
                 check store {}",
                since.elapsed().as_secs(),
                view.files_store
            ));
        }
        for standby in self.node.list_of(&view, &view.standbys).standbys {
            warnings.extend(standby_warnings(&standby));
        }
        warnings.extend(self.node.missing_clusters());
        warnings.extend(self.postponed.lock().iter().map(|change| {
            format!(
                "node {} took over with different settings, and waits before {change}; \
                 check its configuration file, and send SIGHUP to confirm it",
                self.node.0.name
            )
        }));
        warnings
    }
}

fn standby_warnings(standby: &StandbyStatus) -> impl Iterator<Item = String> + use<> {
    let (name, version, own) = (&standby.name, &standby.version, env!("CARGO_PKG_VERSION"));
    let problem =
        standby.problem.as_ref().map(|problem| format!("standby {name} cannot take over: {problem}"));
    let upgrade = (version != own).then(|| {
        format!("standby {name} runs version {version}, and the owner runs {own}; finish the upgrade")
    });
    let duplicate = standby.duplicate_setting.as_ref().map(|setting| duplicate_setting(name, setting));
    let differs = standby.settings_differ.then(|| settings_differ(name));
    [problem, duplicate, upgrade, differs].into_iter().flatten()
}

pub(super) fn duplicate_setting(standby: &str, setting: &str) -> String {
    format!(
        "standby {standby} has the same {setting} as another node; give each node its own, and restart it"
    )
}

fn settings_differ(standby: &str) -> String {
    format!(
        "the settings of standby {standby} differ from the owner's; compare them with `tidewire config show`, \
         and reload or restart the node whose file is outdated"
    )
}

/// Describes the nodes of a site whose owner's shared settings have the checksum `settings`.
pub(super) fn node_list(
    owner: Option<OwnerAddress>,
    epoch: u64,
    notes: &[StandbyNote],
    settings: u64,
    now_ms: u64,
) -> NodeList {
    let is_owner = |note: &StandbyNote| owner.as_ref().is_some_and(|owner| owner.name == note.name);
    let others = notes.iter().filter(|note| note.has_namesake || !is_owner(note));
    let find_duplicate = |note: &StandbyNote| {
        let standbys = others.clone().map(|other| (&other.name, &other.url));
        let mut nodes = standbys.chain(owner.iter().map(|owner| (&owner.name, &owner.url)));
        let shares_url =
            !note.url.is_empty() && nodes.any(|(name, url)| *name != note.name && *url == note.url);
        note.has_namesake.then_some("site.node").or(shares_url.then_some("site.url")).map(str::to_owned)
    };
    let standby = |note: &StandbyNote| StandbyStatus {
        name: note.name.clone(),
        url: Some(note.url.clone()).filter(|url| !url.is_empty()),
        version: note.version.clone(),
        missing_bytes: note.missing_bytes,
        settings_differ: note.settings_checksum != settings,
        age_seconds: now_ms.saturating_sub(note.written_ms) / 1_000,
        problem: note.problem.clone(),
        duplicate_setting: find_duplicate(note),
    };
    let mut standbys: Vec<StandbyStatus> = others.clone().map(standby).collect();
    standbys.sort_by(|a, b| a.name.cmp(&b.name));
    NodeList { owner: owner.map(owner_of), owner_version: None, epoch, standbys }
}

fn owner_of(owner: OwnerAddress) -> NodeOwner {
    NodeOwner { name: owner.name, url: Some(owner.url).filter(|url| !url.is_empty()) }
}

fn role_of(view: &NodeView) -> NodeRole {
    match view.role {
        Role::Standby => NodeRole::Standby,
        Role::TakingOver => NodeRole::TakingOver,
        // The protocol's part is over, but the cluster is still opening.
        Role::Owner if view.last_takeover.is_some_and(|phases| phases.open.is_none()) => NodeRole::TakingOver,
        Role::Owner => NodeRole::Owner,
    }
}

/// The names of the phases of a takeover, in order.
pub(super) const PHASES: [&str; 5] = ["claim", "download", "replay", "seal", "open"];

fn phases(takeover: &TakeoverPhases) -> Vec<TakeoverPhase> {
    let finished = [takeover.claim, takeover.download, takeover.replay, takeover.seal];
    let phase =
        |(name, took): (&str, Duration)| TakeoverPhase { name: name.to_owned(), seconds: took.as_secs_f64() };
    PHASES.into_iter().zip(finished.into_iter().chain(takeover.open)).map(phase).collect()
}
