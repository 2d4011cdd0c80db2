//! Builds the status and the health of a node.

use std::time::Duration;

use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::error::Error;
use tidewire_core::metrics::Metrics;
use tidewire_core::tasks::Tasks;
use tidewire_site::node::{NodeView, OwnerAddress, Role, StandbyNote, TakeoverPhases};
use tidewire_site::protocol::{OwnerStats, ResignationKind};

use super::node::SiteNode;
use super::tenure::Tenure;
use crate::status::causes::nodes as causes;
use crate::status::causes::site::TASK_PANICKED;
use crate::status::{
    Facts, Health, HealthProblem, NodeList, NodeOwner, NodeRole, NodeStatus, ProblemSubject, StandbyStatus,
    TakeoverPhase,
};

/// How long audits or deletes may fail before health reports it. Both are repeated many times within it.
const AUDIT_PATIENCE: Duration = Duration::from_secs(60);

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
        Health::of(&self.problems())
    }

    /// Returns the problems from which the [`health`](Self::health) of this node is derived, also while it is a standby.
    pub fn problems(&self) -> Vec<HealthProblem> {
        let cluster = self.cluster();
        match cluster.as_ref().and_then(|cluster| cluster.0.tenure.as_ref()) {
            Some(tenure) => tenure.problems(),
            None => self.0.problem_starts.date_all(|| self.wall_millis(), || self.standby_problems()),
        }
    }

    /// Returns the time of the node's wall clock, in milliseconds since the Unix epoch.
    #[doc(hidden)]
    pub fn wall_millis(&self) -> u64 {
        let wall = self.0.template.lock().wall.clone();
        wall.map_or_else(|| SystemClock.now_millis(), |wall| wall.now_millis())
    }

    /// Returns the subject of a problem with this node.
    #[doc(hidden)]
    pub fn problem_subject(&self) -> ProblemSubject {
        ProblemSubject::site().node(&self.0.name)
    }

    /// Updates and returns the metrics of the node and its stores. The metrics of its cluster include them.
    pub fn metrics(&self) -> &Metrics {
        self.0.gauges.show(
            &self.status(),
            &self.view(),
            self.owner_stats().as_ref(),
            self.0.node.lost_objects(),
        );
        &self.0.metrics
    }

    fn owner_stats(&self) -> Option<OwnerStats> {
        let cluster = self.cluster()?;
        cluster.0.tenure.as_ref().map(|tenure| tenure.ownership.owner().stats())
    }

    /// Returns the problems that keep this node from taking over, followed by those that only need attention.
    fn standby_problems(&self) -> Vec<HealthProblem> {
        let (view, name) = (self.view(), &self.0.name);
        // Once another node serves the site, an earlier failure of this one does not keep it from forwarding.
        let has_other_owner = view.owner.as_ref().is_some_and(|owner| owner.name != *name);
        let last = self.0.state.lock().failure.clone().filter(|_| !has_other_owner);
        let errors = view.problem.into_iter().chain(last.map(|(_, error)| error.to_string()));
        let failures =
            errors.map(|error| causes::TAKEOVER_FAILING.problem(of_node(name), &[("error", &error)]));
        let differs = view.settings_differ && has_other_owner;
        let warnings = [
            differs.then(|| causes::SETTINGS_DIFFER.problem(of_node(name), &[])),
            view.has_namesake.then(|| duplicate_setting(name, "site.node")),
        ];
        let warnings =
            warnings.into_iter().flatten().chain(self.unfit_nodes()).chain(self.missing_clusters());
        failures.chain(self.panics()).chain(warnings).chain(self.skipped_checks()).collect()
    }

    /// Describes the nodes whose marks were older than the descriptor's history.
    fn skipped_checks(&self) -> Vec<HealthProblem> {
        let describe =
            |name: String| causes::HISTORY_UNCHECKED.finding(of_node(&name), self.view().epoch, &[]);
        self.0.node.nodes_with_skipped_check().into_iter().map(describe).collect()
    }

    /// Describes the unfit nodes, except for those that are already reported because they cannot take over.
    fn unfit_nodes(&self) -> Vec<HealthProblem> {
        let (view, mut unfit) = (self.view(), self.0.node.unfit_nodes());
        let own = view.problem.as_ref().map(|_| &self.0.name);
        for name in
            view.standbys.iter().filter(|note| note.problem.is_some()).map(|note| &note.name).chain(own)
        {
            unfit.remove(name);
        }
        unfit
            .iter()
            .map(|(name, reason)| causes::UNFIT.problem(of_node(name), &[("reason", reason)]))
            .collect()
    }

    /// Describes the clusters in `site.clusters` that were not in the store when they were last looked for.
    #[doc(hidden)]
    pub fn missing_clusters(&self) -> Vec<HealthProblem> {
        let describe = |id| causes::CLUSTER_MISSING.problem(self.problem_subject().component(id), &[]);
        self.0.state.lock().missing_clusters.iter().map(describe).collect()
    }

    fn panics(&self) -> Vec<HealthProblem> {
        panicked_tasks(&self.0.tasks, &self.problem_subject())
    }

    /// Reads the standbys from the store.
    pub(super) async fn list(&self) -> Result<NodeList, Error> {
        let notes = self.0.node.standbys().await?;
        let view = self.view();
        let owner_version = (view.role == Role::Owner).then(|| env!("CARGO_PKG_VERSION").to_owned());
        Ok(NodeList { owner_version, unfit: self.0.node.unfit_nodes(), ..self.list_of(&view, &notes) })
    }

    fn list_of(&self, view: &NodeView, notes: &[StandbyNote]) -> NodeList {
        let now = self.0.node.site_millis();
        node_list(view.owner.clone(), view.epoch, notes, self.settings_checksum(), now)
    }
}

impl Tenure {
    /// Returns the problems of the node that owns the site, with the failures first.
    pub(in crate::cluster) fn problems(&self) -> Vec<HealthProblem> {
        let find_all = || [self.failures(), self.warnings()].concat();
        self.node.0.problem_starts.date_all(|| self.node.wall_millis(), find_all)
    }

    /// Returns only the failures, for a readiness probe. The warnings never affect readiness, and are costly to find.
    pub(in crate::cluster) fn dated_failures(&self) -> Vec<HealthProblem> {
        self.node.0.problem_starts.date_some(|| self.node.wall_millis(), self.failures())
    }

    /// Returns the problems that keep the cluster from serving requests.
    fn failures(&self) -> Vec<HealthProblem> {
        let (owner, name) = (self.ownership.owner(), &self.node.0.name);
        let stats = owner.stats();
        let has_ended =
            |state: &str| Some(causes::OWNERSHIP_ENDED.problem(of_node(name), &[("state", &state)]));
        let failure = match owner.resignation() {
            Some(ended) if matches!(ended.kind, ResignationKind::Released) => {
                has_ended("has handed the site over")
            }
            Some(ended) => has_ended(&format!("no longer owns the site: {}", ended.cause)),
            None if stats.has_lease => None,
            None => {
                let error = stats.store_error.as_deref().unwrap_or("the store is not responding");
                let (seconds, store) = (stats.lease_age.as_secs(), self.node.view().store);
                let facts: Facts<'_> = &[("seconds", &seconds), ("error", &error), ("store", &store)];
                Some(causes::LEASE_EXPIRED.problem(of_node(name), facts).lasting(stats.lease_age))
            }
        };
        failure.into_iter().chain(self.node.panics()).collect()
    }

    /// Returns the problems that need attention although the cluster is serving.
    fn warnings(&self) -> Vec<HealthProblem> {
        let (view, stats, name) = (self.node.view(), self.ownership.owner().stats(), &self.node.0.name);
        let mut warnings = Vec::new();
        if let Some(error) = stats.store_error.filter(|_| stats.has_lease) {
            let subject = self.node.problem_subject().component(&view.store);
            warnings.push(causes::STORE_FAILING.problem(subject, &[("error", &error)]));
        }
        if let Some((since, error)) = &view.checkpoints.failing {
            let subject = self.node.problem_subject().component(&view.files_store);
            let facts: Facts<'_> = &[("seconds", &since.elapsed().as_secs()), ("error", &error)];
            warnings.push(causes::CHECKPOINTS_FAILING.problem(subject, facts).lasting(since.elapsed()));
        }
        warnings.extend(self.audit_warnings(&view.store));
        for standby in self.node.list_of(&view, &view.standbys).standbys {
            warnings.extend(standby_warnings(&standby));
        }
        warnings.extend(self.node.unfit_nodes());
        warnings.extend(self.node.missing_clusters());
        for change in self.shared.postponed.lock().iter() {
            warnings.push(causes::CHANGE_POSTPONED.problem(of_node(name), &[("change", change)]));
        }
        warnings.extend(self.replication_notices());
        warnings.extend(self.node.skipped_checks());
        warnings
    }

    /// Describes the stores that can go back in time at a failover, and those that cannot tell.
    fn replication_notices(&self) -> Vec<HealthProblem> {
        let mut notices = Vec::new();
        for (store, is_asynchronous) in self.ownership.audit_status().asynchronous {
            let subject = self.node.problem_subject().component(&store);
            notices.push(match is_asynchronous {
                Ok(false) => continue,
                Ok(true) => causes::STORE_ASYNCHRONOUS.problem(subject, &[]),
                Err(error) => causes::STANDBYS_UNCHECKED.problem(subject, &[("error", &error)]),
            });
        }
        notices
    }

    /// Describes the objects that the store has lost, and a lasting failure to look for such objects or to delete unused ones.
    fn audit_warnings(&self, store: &str) -> Vec<HealthProblem> {
        let (audit, subject) = (self.ownership.audit_status(), self.node.problem_subject().component(store));
        let lost = audit.lost.first().map(|object| {
            let others = if audit.lost.len() > 1 { " and others are" } else { " is" };
            causes::OBJECTS_LOST.problem(subject.clone(), &[("objects", &format!("{object}{others}"))])
        });
        let failures = [
            (audit.failing, "check whether the store has lost objects"),
            (audit.deletes_failing, "delete unused objects, so the store keeps growing"),
        ];
        let failures = failures.into_iter().find_map(|(failing, what)| {
            let (since, error) = failing.filter(|(since, _)| since.elapsed() >= AUDIT_PATIENCE)?;
            let problem =
                causes::AUDIT_FAILING.problem(subject.clone(), &[("task", &what), ("error", &error)]);
            Some(problem.lasting(since.elapsed()))
        });
        lost.into_iter().chain(failures).collect()
    }
}

fn of_node(name: &str) -> ProblemSubject {
    ProblemSubject::site().node(name)
}

fn standby_warnings(standby: &StandbyStatus) -> impl Iterator<Item = HealthProblem> + use<> {
    let (name, version, own) = (&standby.name, &standby.version, env!("CARGO_PKG_VERSION"));
    let failing = |error| causes::STANDBY_FAILING.problem(of_node(name), &[("error", &error)]);
    let problem = standby.problem.as_ref().map(failing);
    let upgrade = (version != own)
        .then(|| causes::VERSION_DIFFERS.problem(of_node(name), &[("version", &version), ("own", &own)]));
    let duplicate = standby.duplicate_setting.as_ref().map(|setting| duplicate_setting(name, setting));
    let differs = standby.settings_differ.then(|| causes::SETTINGS_DIFFER.problem(of_node(name), &[]));
    [problem, duplicate, upgrade, differs].into_iter().flatten()
}

pub(super) fn duplicate_setting(standby: &str, setting: &str) -> HealthProblem {
    causes::DUPLICATE.problem(of_node(standby), &[("setting", &setting)])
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
    NodeList { owner: owner.map(owner_of), epoch, standbys, ..NodeList::default() }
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

/// Describes the tasks of a site or a node that have panicked.
pub(in crate::cluster) fn panicked_tasks(tasks: &Tasks, subject: &ProblemSubject) -> Vec<HealthProblem> {
    let describe = |error| TASK_PANICKED.problem(subject.clone(), &[("error", &error)]);
    tasks.panics().into_iter().map(describe).collect()
}
