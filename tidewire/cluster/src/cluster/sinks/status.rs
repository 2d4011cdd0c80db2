//! The status of a running sink, and the health problems of a sink that waits for other sites.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::sink::{SinkHandle, SinkOwner, SinkRole, SinkState};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use super::Sinks;
use crate::record_text::records;
use crate::status::causes::delivery as causes;
use crate::status::{Facts, HealthProblem, Lag, PeerState, PeerStatus, ProblemSubject, SinkStatus};

/// How long a sink waits for other sites before its status says so. A standby hears from the owner every few seconds.
const SHOWN_AFTER: Duration = Duration::from_secs(5);
/// How long a sink waits for other sites, or cannot reach them, before health says so.
const REPORTED_AFTER: Duration = Duration::from_secs(15);

pub(super) fn status_of(tree: &TreeName, name: &SinkName, handle: &SinkHandle) -> SinkStatus {
    let status = handle.status();
    let ownership = handle.ownership();
    let role = ownership.as_ref().map(|ownership| ownership.role);
    let state = match role.filter(|_| status.state == SinkState::Starting && status.reason.is_none()) {
        Some(SinkRole::Standby) => "standby",
        Some(SinkRole::TakingOver) => "taking_over",
        _ => status.state.name(),
    };
    let at_once = role == Some(SinkRole::TakingOver);
    let waiting = wait_of(handle, status.state).filter(|(_, waited)| at_once || *waited >= SHOWN_AFTER);
    let contents = match handle.block_source() {
        Some(_) => "change events to ",
        None if handle.stream_items().is_some() => "stream items to ",
        None => "",
    };
    SinkStatus {
        name: name.to_string(),
        tree: tree.to_string(),
        kind: status.kind.to_owned(),
        destination: handle.destination().map(|destination| format!("{contents}{destination}")),
        state: state.to_owned(),
        reason: waiting.map(|(reason, _)| reason).or(status.reason),
        owner: ownership.as_ref().map(|ownership| ownership.owner.site.to_string()),
        owner_epoch: ownership.as_ref().map(|ownership| ownership.owner.epoch),
        standbys: ownership
            .iter()
            .flat_map(|ownership| &ownership.standbys)
            .map(ToString::to_string)
            .collect(),
        min_replicas: handle.min_replicas(),
        lag: Lag { entries: status.lag_entries, bytes: status.lag_bytes, seconds: status.lag_seconds },
        checkpoint: status.checkpoint.map(|checkpoint| checkpoint.to_string()),
        delivered: status.delivered,
        failures: status.failures,
        unresponsive: handle.is_unresponsive(),
        next_try_ms: status.next_try_ms,
        dead_letters: status.dead_letters,
        dead_letters_reason: sink_letters_reason(
            tree.as_str(),
            name.as_str(),
            status.dead_letters,
            handle.stream_items().is_some(),
        ),
    }
}

/// Returns what a sink needs from other sites, and how long it has waited. A sink that is paused or failing has a reason
/// of its own.
fn wait_of(handle: &SinkHandle, state: SinkState) -> Option<(String, Duration)> {
    match state {
        SinkState::Starting => handle.ownership()?.waiting,
        SinkState::Running | SinkState::CaughtUp => {
            let reason = format!(
                "waiting until {} sites have the next write; check the links with `tidewire peers list`, or lower \
                 min_replicas",
                handle.min_replicas()
            );
            Some((reason, handle.replica_wait()?))
        }
        _ => None,
    }
}

/// Returns whether this site has no way to hear from another one.
fn is_out_of_reach(tree: &Tree, site: &ClusterId, links: &[PeerStatus]) -> bool {
    let name = tree.identity().tree.as_str();
    let mut links = links.iter().filter(|link| link.tree == name && link.id == site.as_str()).peekable();
    let is_down = |link: &PeerStatus| matches!(link.state, PeerState::Connecting | PeerState::Refused);
    tree.reports().site(site).is_none() || links.peek().is_some() && links.all(is_down)
}

impl Sinks {
    /// Returns the patterns of the sinks that deliver stream items, by tree and sink.
    pub(in crate::cluster) fn sink_streams(&self) -> BTreeMap<String, BTreeMap<String, Vec<String>>> {
        let mut by_tree = BTreeMap::<String, BTreeMap<String, Vec<String>>>::new();
        for ((tree, name), handle) in &*self.running.lock() {
            if handle.stream_items().is_some() && handle.block_source().is_none() {
                by_tree
                    .entry(tree.to_string())
                    .or_default()
                    .insert(name.to_string(), handle.stream_patterns().to_vec());
            }
        }
        by_tree
    }

    /// Takes a sample, and returns a health problem for each sink that lacks its owner, its replicas or some writes.
    pub(in crate::cluster) fn sinks_without_sites(&self, links: &[PeerStatus]) -> Vec<HealthProblem> {
        let running: Vec<_> = self.running.lock().clone().into_iter().collect();
        let before = self.unreachable.lock().clone();
        let (mut unreachable, mut problems) = (SmallMap::new(), Vec::new());
        for ((tree_name, name), handle) in running {
            let ownership = handle.ownership();
            let is_shared = ownership.is_some() || handle.min_replicas() > 1;
            let Some(tree) = self.trees.find(tree_name.as_str()).filter(|_| is_shared) else { continue };
            let mut is_lost = |site: &ClusterId| {
                let key = (tree_name.clone(), site.to_string());
                let since = before.get(&key).copied().unwrap_or_else(Instant::now);
                is_out_of_reach(&tree, site, links)
                    && unreachable.entry(key).or_insert(since).elapsed() >= REPORTED_AFTER
            };
            let standby = ownership.filter(|ownership| ownership.role == SinkRole::Standby);
            let is_standby = standby.is_some();
            let lack = match standby {
                Some(ownership) => {
                    is_lost(&ownership.owner.site).then(|| self.lack_of_owner(&tree, &name, &ownership.owner))
                }
                None => lack_of_replicas(&tree, &name, handle.min_replicas(), is_lost),
            };
            let waiting = || {
                let (reason, waited) = wait_of(&handle, handle.status().state)?;
                let subject = ProblemSubject::of_tree(&tree_name).sink(&name);
                let facts: Facts<'_> = &[("seconds", &waited.as_secs()), ("reason", &reason)];
                let cause = if is_standby { &causes::STANDBY_WAITING } else { &causes::WAITING };
                (waited >= REPORTED_AFTER).then(|| cause.problem(subject, facts).lasting(waited))
            };
            problems.extend(lack.or_else(waiting));
            problems.extend(blocked_failover(&tree_name, &name, &handle));
        }
        *self.unreachable.lock() = unreachable;
        problems
    }

    /// Describes an owner that this site cannot hear from.
    fn lack_of_owner(&self, tree: &Tree, name: &SinkName, owner: &SinkOwner) -> HealthProblem {
        let (site, tree_name) = (&owner.site, &tree.identity().tree);
        // An owner with epoch 0 is only a name in the settings.
        let is_known = owner.epoch > 0
            || tree.reports().site(site).is_some()
            || self.links.members().iter().any(|peer| peer.id == site.as_str());
        let cause = if is_known { &causes::OWNER_UNREACHABLE } else { &causes::OWNER_UNKNOWN };
        cause.problem(ProblemSubject::of_tree(tree_name).sink(name).peer(site), &[])
    }
}

/// Describes the problem if the owner has been silent for `failover_after`, but this standby must not take over.
fn blocked_failover(tree: &TreeName, name: &SinkName, handle: &SinkHandle) -> Option<HealthProblem> {
    let (owner, reason) = handle.failover_obstacle()?;
    let subject = ProblemSubject::of_tree(tree).sink(name).peer(&owner);
    Some(causes::FAILOVER_BLOCKED.problem(subject, &[("reason", &reason)]))
}

/// Describes the problem if fewer than `min_replicas` sites remain.
fn lack_of_replicas(
    tree: &Tree,
    name: &SinkName,
    min_replicas: usize,
    mut is_lost: impl FnMut(&ClusterId) -> bool,
) -> Option<HealthProblem> {
    let others = tree.reports().possible_holders(&tree.interest());
    let lost: Vec<String> = others.iter().filter(|site| is_lost(site)).map(ToString::to_string).collect();
    let remaining = 1 + others.len() - lost.len();
    let sites = if remaining == 1 { "site remains" } else { "sites remain" };
    let cause = if lost.is_empty() { &causes::TOO_FEW_SITES } else { &causes::REPLICAS_UNREACHABLE };
    let (subject, peers) = (ProblemSubject::of_tree(&tree.identity().tree).sink(name), lost.join(", "));
    let facts: Facts<'_> =
        &[("needed", &min_replicas), ("count", &remaining), ("sites", &sites), ("peers", &peers)];
    (remaining < min_replicas).then(|| cause.problem(subject, facts))
}

/// Returns the health reason about the dead letters of a sink, if it has any.
pub(super) fn sink_letters_reason(tree: &str, name: &str, count: u64, are_items: bool) -> Option<String> {
    sink_letters_problem(tree, name, count, are_items).map(|problem| problem.to_string())
}

pub(in crate::cluster) fn sink_letters_problem(
    tree: &str,
    name: &str,
    count: u64,
    are_items: bool,
) -> Option<HealthProblem> {
    let cause = if are_items { &causes::ITEMS_REJECTED } else { &causes::RECORDS_REJECTED };
    (count > 0)
        .then(|| cause.problem(ProblemSubject::of_tree(tree).sink(name), &[("records", &records(count))]))
}
