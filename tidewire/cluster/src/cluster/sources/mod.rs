//! [`Sources`]: runs the sources that bring the changes of other systems into each tree.

mod collected;
mod commands;
mod configured;
#[cfg(all(test, feature = "server"))]
mod configured_tests;
pub(super) mod metrics;
mod slots;
mod takeover;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::health::Ending;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::latest::Latest;
use tidewire_core::meta::keys;
use tidewire_core::small_map::SmallMap;
use tidewire_source::{OpenTrees, SourceHandle, SourceState, SourceTable, TableEventCounts};

use super::context::SiteContext;
use super::site_tree::TreeTable;
use crate::cluster::findings::{Accepting, FindingSource};
use crate::config::SourceConfig;
use crate::status::{HealthProblem, SourceEventCounts, SourceStatus, SourceTableStatus, causes};

/// How long a stopping site waits for the writes that its sources have in flight.
const STOP_PATIENCE: Duration = Duration::from_secs(5);

/// The names of a tree and of one of its sources.
type SourceKey = (String, String);

/// The sources of a cluster.
pub(crate) struct Sources {
    context: Arc<SiteContext>,
    trees: Arc<TreeTable>,
    running: Mutex<SmallMap<SourceKey, SourceHandle>>,
    /// The connected trees, which sources can collect.
    open_trees: OpenTrees,
    /// The stored sections of each source that may have a replication slot, newest first. There are none for a source
    /// of which only the position is left.
    sections: Mutex<SmallMap<SourceKey, Vec<SourceConfig>>>,
    /// Held while a source is added, stopped, paused or resumed, so that its stored state matches the running one.
    changing: tokio::sync::Mutex<()>,
}

impl Sources {
    pub(in crate::cluster) fn new(context: &Arc<SiteContext>, trees: &Arc<TreeTable>) -> Self {
        Self {
            context: context.clone(),
            trees: trees.clone(),
            running: Mutex::default(),
            open_trees: Arc::new(Latest::new(Vec::new())),
            sections: Mutex::default(),
            changing: tokio::sync::Mutex::default(),
        }
    }

    fn handle(&self, key: &SourceKey) -> Result<SourceHandle, Error> {
        let handle = self.running.lock().get(key).cloned();
        handle.ok_or_else(|| {
            let message = if self.sections.lock().contains_key(key) {
                format!("source {} of tree {} is not running; `tidewire sources list` says why", key.1, key.0)
            } else {
                format!("tree {} has no source {}", key.0, key.1)
            };
            Error::new(ErrorKind::NotFound, message)
        })
    }

    /// Returns the sources that do not run, but may have a replication slot.
    fn removed(&self) -> Vec<SourceKey> {
        let (running, sections) = (self.running.lock(), self.sections.lock());
        sections.keys().filter(|key| !running.contains_key(*key)).cloned().collect()
    }

    /// Returns the running and the removed sources.
    fn keys(&self) -> Vec<SourceKey> {
        let mut keys = self.removed();
        keys.extend(self.running.lock().keys().cloned());
        keys
    }

    /// Returns the names of the sources of a tree.
    pub(super) fn of_tree(&self, tree: &TreeName) -> Vec<String> {
        let running = self.running.lock();
        running.keys().filter(|(of, _)| of == tree.as_str()).map(|(_, name)| name.clone()).collect()
    }

    /// Returns the divergences and the notices that end with their conditions.
    pub(super) fn notices(&self) -> Vec<HealthProblem> {
        self.findings(Ending::WithCondition)
    }

    fn findings(&self, ends: Ending) -> Vec<HealthProblem> {
        let running = self.running.lock().clone();
        let ending_of = |problem: &HealthProblem| {
            problem.cause.as_deref().and_then(causes::find).map_or(Ending::WithCondition, |cause| cause.ends)
        };
        running
            .values()
            .map(SourceHandle::report)
            // A standby has a reason only if the owner is absent. Otherwise the owner reports the same findings.
            .filter(|report| report.state != SourceState::Standby || report.reason.is_some())
            .flat_map(|report| report.findings)
            .filter(|problem| ending_of(problem) == ends)
            .collect()
    }

    /// Stops all sources at a shutdown, before the trees stop taking writes.
    pub(super) async fn stop(&self) {
        let handles: Vec<SourceHandle> = self.running.lock().values().cloned().collect();
        let stopping = futures::future::join_all(handles.iter().map(SourceHandle::stop));
        // A source that is still busy ends with the other tasks of its tree.
        let _elapsed = tokio::time::timeout(STOP_PATIENCE, stopping).await;
    }

    /// Forgets the sources of a deleted tree. They end with its tasks.
    pub(super) fn forget_tree(&self, tree: &TreeName) {
        self.running.lock().retain(|(of, _), _| of != tree.as_str());
        self.open_trees.modify(|open| open.retain(|known| known.identity().tree != *tree));
    }
}

fn key_of(source: &SourceConfig) -> SourceKey {
    (source.tree.clone(), source.name.clone())
}

fn paused_key((tree, name): &SourceKey) -> String {
    keys::SOURCE_PAUSED.of_pair(tree, name)
}

fn status_of((tree, name): SourceKey, handle: &SourceHandle, here: &ClusterId, now_ms: u64) -> SourceStatus {
    let report = handle.report();
    // While its owner is paused, the other system has to retain the changes, so that needs attention too.
    let is_owner = report.owner.as_ref().is_none_or(|owner| owner.site == *here);
    let paused = (report.state == SourceState::Paused && is_owner)
        .then(|| format!("paused by the operator; run `tidewire sources resume {name} --tree {tree}`"));
    let time_after =
        |pause: Duration| now_ms.saturating_add(u64::try_from(pause.as_millis()).unwrap_or(u64::MAX));
    let event_counts = |TableEventCounts { copied, inserts, updates, deletes, truncates }| {
        SourceEventCounts { copied, inserts, updates, deletes, truncates }
    };
    let table_status =
        |SourceTable { name, state, rows, estimated_rows, problem, events }| SourceTableStatus {
            name,
            state: state.to_owned(),
            rows,
            estimated_rows,
            problem,
            events: events.map(event_counts),
        };
    SourceStatus {
        kind: handle.source().kind().to_owned(),
        upstream: handle.source().upstream().map(|upstream| upstream.replace("{tree}", &tree)),
        name,
        tree,
        state: report.state.name().to_owned(),
        reason: report.reason.or_else(|| report.divergence.clone()),
        problem: report.problem.or(paused).or_else(|| report.divergence.clone()),
        divergence: report.divergence,
        tables: report.tables.into_iter().map(table_status).collect(),
        owner: report.owner.as_ref().map(|owner| owner.site.to_string()),
        owner_epoch: report.owner.map(|owner| owner.epoch.into()),
        standbys: report.standbys.iter().map(ToString::to_string).collect(),
        min_replicas: report.min_replicas,
        position: report.position,
        partial_transaction: report.is_partial,
        lag_entries: report.lag.entries,
        lag_bytes: report.lag.bytes,
        lag_seconds: report.lag.age.map(|age| age.as_secs_f64()),
        unconfirmed_seconds: report.unconfirmed.as_secs_f64(),
        applied: report.applied,
        batches: report.batches,
        skipped: report.skipped,
        failures: report.failures,
        next_try_ms: report.next_try.map(time_after),
    }
}

impl FindingSource for Sources {
    fn list(&self) -> Vec<HealthProblem> {
        self.findings(Ending::OnAccept)
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        let key = problem.subject.tree.clone().zip(problem.subject.source.clone()).unwrap_or_default();
        Box::pin(async move { self.handle(&key)?.accept(&problem.id).await })
    }
}
