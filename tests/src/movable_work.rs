//! Measures the pending work of streams, consumers and sinks that can move between sites.
//!
//! A stream or consumer is the work of its home. Once the home is sealed, it is the work of every site that has sealed it,
//! because no link reports that site any more. A sink is the work of its owner, and of each standby that has lost its link to
//! the owner.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::retirement::RetirementStage;
use tidewire_cluster::status::{ProblemSubject, problem_kinds};
use tidewire_cluster::{Cluster, ConsumerState, StreamStart, Tree, Version};
use tidewire_core::sink::TransactionalDestination;

use crate::pending_work::{PendingWork, WorkKind, WriteTally, work, writes_fail};
use crate::problems::ProblemFilter;
use crate::site::TREE;

/// What the clients of a site have asked for since it started.
#[derive(Default)]
pub(crate) struct ClientWork {
    /// The last write that no other write competes with.
    pub(crate) last_unique: Option<Version>,
    /// The appends to each stream.
    pub(crate) appends: BTreeMap<String, WriteTally>,
}

/// The watched streams, consumers and sinks of one run of a site.
#[derive(Default)]
pub(crate) struct MovableWork {
    pub(crate) clients: Arc<Mutex<ClientWork>>,
    /// Each consumer with the paths of its streams.
    pub(crate) consumers: Vec<(String, Vec<String>)>,
    pub(crate) sinks: Vec<(String, TransactionalDestination)>,
}

impl MovableWork {
    pub(crate) fn pending(&self, cluster: &Cluster, tree: &Tree) -> Vec<PendingWork> {
        let clients = self.clients.lock();
        let streams = clients.appends.iter().filter_map(|(path, tally)| stream(cluster, tree, path, tally));
        let consumers =
            self.consumers.iter().filter_map(|(name, paths)| consumer(cluster, tree, name, paths));
        let sinks = self
            .sinks
            .iter()
            .filter_map(|(name, destination)| sink(cluster, tree, name, destination, clients.last_unique?));
        streams.chain(consumers).chain(sinks).collect()
    }
}

/// Returns the problems that explain a stall of something with this home, or `None` if another site has to report it.
/// `own` matches the problems of the thing itself.
fn explanations(cluster: &Cluster, home: &str, own: ProblemFilter) -> Option<Vec<ProblemFilter>> {
    if home == cluster.id().as_str() {
        return Some(writes_fail().into_iter().chain([own]).collect());
    }
    let is_sealed = cluster.peers().iter().any(|member| member.sealed && member.id == home);
    is_sealed.then(|| [own].into_iter().chain(unfinished_retirement(cluster, home)).collect())
}

/// Matches whatever holds up the retirement of `lost`, unless it is complete.
fn unfinished_retirement(cluster: &Cluster, lost: &str) -> Option<ProblemFilter> {
    let obstacles = [
        problem_kinds::RETIREMENT_STALLED,
        problem_kinds::RETIREMENT_FAILING,
        problem_kinds::RETIRED_WRITES_MISSING,
        problem_kinds::RETIRED_WRITES_NEED_SEED,
        problem_kinds::RETIRED_WRITES_UNAVAILABLE,
    ];
    let retirement = cluster.retirements().into_iter().find(|retirement| retirement.id == lost)?;
    (retirement.stage != RetirementStage::Complete)
        .then(|| ProblemFilter::any_of(&obstacles).about(ProblemSubject::site().origin(lost)))
}

fn stream(cluster: &Cluster, tree: &Tree, path: &str, appends: &WriteTally) -> Option<PendingWork> {
    let acknowledged = appends.unfinished()?;
    let home = tree.stream(path).info().ok()??.home;
    let stranded =
        ProblemFilter::of(problem_kinds::STREAM_HOME_SEALED, ProblemSubject::of_tree(TREE).stream(path));
    let explanations = explanations(cluster, &home, stranded)?;
    Some(work(WorkKind::Stream, &format!("{path} at {home}"), acknowledged, explanations))
}

fn consumer(cluster: &Cluster, tree: &Tree, name: &str, paths: &[String]) -> Option<PendingWork> {
    let info = tree.consumer(name).local_info().ok()??;
    // A pause has a timer of its own, because a worker cannot complete an item at the moment of a resume.
    let suffix = if matches!(info.state, ConsumerState::Paused(_)) { " (paused)" } else { "" };
    let home = info.home;
    let explanations = explanations(cluster, &home, ProblemFilter::consumer(name))?;
    let has_work = |path: &String| {
        // After a move, the stream's own last position is in the new epoch, and so is not that of its last item.
        let Ok(mut reader) = tree.stream(path).read(StreamStart::Beginning) else { return false };
        let last = std::iter::from_fn(|| reader.take().ok()?).last().map(|item| item.position);
        last.is_some_and(|last| tree.scan(format!("effect/{path}/{last}/").as_bytes(), None, 1).is_empty())
    };
    paths.iter().any(has_work).then(|| {
        let effects = tree.scan(b"effect/", None, usize::MAX).len() as u64;
        work(WorkKind::Consumer, &format!("{name} at {home}{suffix}"), effects, explanations)
    })
}

fn sink(
    cluster: &Cluster,
    tree: &Tree,
    name: &str,
    destination: &TransactionalDestination,
    written: Version,
) -> Option<PendingWork> {
    let changes = destination.changes();
    if changes.iter().rev().any(|change| change.version == written) {
        return None;
    }
    let owns = |site: &str| cluster.sinks_owned_by(site).iter().any(|sink| sink.name == name);
    let owner = cluster.peers().into_iter().map(|member| member.id).find(|site| owns(site));
    let sites = tree.reports().sites();
    if sites.iter().any(|view| owns(view.site.as_str()) && (view.linked || owner.is_none())) {
        // The owner is connected or behind a relay, and has to report the stall itself.
        return None;
    }
    // On a standby, a broken link to the owner explains the stall too.
    let link = owner.as_deref().map(ProblemFilter::link);
    let explanations: Vec<ProblemFilter> = link.into_iter().chain([ProblemFilter::sink(name)]).collect();
    let name = format!("{name} at {}", owner.as_deref().unwrap_or(cluster.id().as_str()));
    Some(work(WorkKind::Sink, &name, changes.len() as u64, explanations))
}
