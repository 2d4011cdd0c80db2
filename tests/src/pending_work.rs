//! Measures the pending work of a site and its progress, without using the site's status, metrics or health.
//!
//! The measurements come from the contents of trees and destinations, from the frames on the network, and from the
//! results that writers get.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::config::Forward;
use tidewire_cluster::status::{ProblemKind, ProblemSubject, problem_kinds};
use tidewire_cluster::{Cluster, Error, Peer, Tree};
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::record::Kind;
use tidewire_core::sink::MemDestination;
use tidewire_core::tree::{ApplyTarget, LogView};

use crate::arrivals::Arrivals;
use crate::movable_work::MovableWork;
use crate::problems::ProblemFilter;
use crate::sinks::values;
use crate::site::TREE;

/// The problems of the disk, the metadata store and the clock that explain why a site cannot write.
const STORAGE_FAILS: [ProblemKind; 5] = [
    problem_kinds::LOG_FAILING,
    problem_kinds::WRITES_STALLED,
    problem_kinds::FILES_LOST,
    problem_kinds::CLOCK_DISTRUSTED,
    problem_kinds::CLOCK_NOT_STORED,
];

/// Returns the problems that explain why a site cannot write.
pub(crate) fn writes_fail() -> Vec<ProblemFilter> {
    vec![ProblemFilter::any_of(&STORAGE_FAILS), problem_kinds::RESTORING.into()]
}

/// A kind of component that can have pending work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkKind {
    /// A site has writes that a peer it sends to lacks.
    Sending,
    /// Pages have reached a site and are not applied. This includes writes that wait for their dependencies.
    Receiving,
    /// A tree has asked for a seed.
    Seed,
    /// A sink's destination differs from the tree.
    Sink,
    /// A tree has dead letters.
    DeadLetters,
    /// A stream has items that a consumer's handler has not completed.
    Consumer,
    /// Writers are waiting or getting errors.
    Writer,
    /// Appends to a stream are waiting or getting errors.
    Stream,
}

/// Work that a component has not finished.
pub(crate) struct PendingWork {
    pub(crate) kind: WorkKind,
    pub(crate) name: String,
    /// A number that changes when the component makes progress.
    pub(crate) position: u64,
    /// If the work is stuck, the site must report a problem that matches one of these.
    pub(crate) explanations: Vec<ProblemFilter>,
}

/// For each origin, the number of its records that a site holds.
pub(crate) type RecordCounts = BTreeMap<OriginTag, u64>;

/// Counts the results of the writes on a site. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct WriteTally(Arc<Mutex<WriteCounts>>);

#[derive(Default)]
struct WriteCounts {
    acknowledged: u64,
    /// Whether a write has failed since the last measurement.
    has_failed: bool,
    /// Each write in progress holds a clone, which also covers writes that are dropped.
    in_progress: Arc<()>,
}

impl WriteTally {
    pub(crate) async fn count<T>(&self, write: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let _in_progress = self.0.lock().in_progress.clone();
        let result = write.await;
        let mut counts = self.0.lock();
        counts.acknowledged += u64::from(result.is_ok());
        counts.has_failed |= result.is_err();
        result
    }

    /// Returns the number of acknowledged writes if any write is waiting, or has failed since the last call.
    pub(crate) fn unfinished(&self) -> Option<u64> {
        let mut counts = self.0.lock();
        let has_work = std::mem::take(&mut counts.has_failed) || Arc::strong_count(&counts.in_progress) > 1;
        has_work.then_some(counts.acknowledged)
    }

    fn pending(&self) -> Option<PendingWork> {
        Some(work(WorkKind::Writer, TREE, self.unfinished()?, writes_fail()))
    }
}

/// One run of a site, from its start to its crash or shutdown.
pub(crate) struct SiteRun {
    pub(crate) cluster: Cluster,
    pub(crate) tree: Tree,
    pub(crate) arrivals: Arrivals,
    pub(crate) sinks: Vec<(String, MemDestination)>,
    /// Each consumer reads the stream with its own name.
    pub(crate) consumers: Vec<String>,
    pub(crate) movable: MovableWork,
}

/// The part of a site that the stall watcher observes.
#[derive(Default)]
pub(crate) struct SiteProbe {
    pub(crate) run: Option<SiteRun>,
    /// A run that is shutting down. It has no health to check, but its last records are progress for its peers.
    pub(crate) stopping: Option<SiteRun>,
    pub(crate) writes: WriteTally,
    /// The most that the site has ever held. Its peers cannot know if it has lost records since.
    held: RecordCounts,
    /// What the site held when it was last measured.
    latest: RecordCounts,
    /// The records that the site lost and has received again.
    regained: RecordCounts,
    /// For each peer, how far the site has applied the writes of third sites that this peer has sent.
    forwarded: BTreeMap<String, u64>,
    /// For each peer, how many frames its slow seeds have exchanged with the site.
    seeded: BTreeMap<String, u64>,
}

/// What a site holds, or held before it went down.
pub(crate) struct HeldRecords {
    origin: OriginTag,
    counts: RecordCounts,
    regained: RecordCounts,
    forwarded: BTreeMap<String, u64>,
    seeded: BTreeMap<String, u64>,
}

/// The key under which a consumer's handler stores the number of its last completed item.
pub(crate) fn completed_key(consumer: &str) -> String {
    format!("completed/{consumer}")
}

pub(crate) fn work(
    kind: WorkKind,
    name: &str,
    position: u64,
    explanations: impl Into<Vec<ProblemFilter>>,
) -> PendingWork {
    PendingWork { kind, name: name.to_owned(), position, explanations: explanations.into() }
}

fn record_counts(tree: &Tree) -> RecordCounts {
    let progress = tree.progress();
    let replicated = progress.watermarks.iter().map(|(origin, marks)| (origin, marks.covered()));
    replicated.chain([(tree.identity().origin(), tree.tails().covered())]).collect()
}

impl SiteProbe {
    /// Notes the records that `tree` holds.
    pub(crate) fn note(&mut self, tree: &Tree) {
        let before = std::mem::replace(&mut self.latest, record_counts(tree));
        for (&origin, &count) in &self.latest {
            let held = self.held.entry(origin).or_default();
            let had = before.get(&origin).copied().unwrap_or(0);
            *self.regained.entry(origin).or_default() += count.min(*held).saturating_sub(had);
            *held = count.max(*held);
        }
    }

    /// Returns the records of the site whose own origin is `origin`.
    pub(crate) fn held(&mut self, origin: OriginTag) -> HeldRecords {
        let run = self.run.as_ref().or(self.stopping.as_ref());
        for (peer, frames) in run.map(|run| run.arrivals.take_slow_seed_frames()).unwrap_or_default() {
            *self.seeded.entry(peer).or_default() += frames;
        }
        if let Some((tree, arrivals)) = run.map(|run| (run.tree.clone(), run.arrivals.by_peer())) {
            self.note(&tree);
            let marks = tree.progress().watermarks;
            for (peer, ends) in arrivals {
                let sender = ClusterId::new(&peer).ok().map(|id| id.tag());
                let applied =
                    ends.iter().filter(|((of, _), _)| Some(*of) != sender).map(|((of, partition), end)| {
                        marks.origin(*of).map_or(0, |marks| marks.get(*partition).next.get()).min(*end)
                    });
                let most = self.forwarded.entry(peer).or_default();
                *most = applied.sum::<u64>().max(*most);
            }
        }
        let (counts, regained) = (self.held.clone(), self.regained.clone());
        HeldRecords {
            origin,
            counts,
            regained,
            forwarded: self.forwarded.clone(),
            seeded: self.seeded.clone(),
        }
    }

    /// Returns all pending work of the site. `held` has the records of every site, by its name.
    pub(crate) fn pending(&self, held: &BTreeMap<String, HeldRecords>) -> Vec<PendingWork> {
        let Some(run) = &self.run else { return Vec::new() };
        let mut pending = run.sending(held);
        pending.extend(run.receiving());
        let of_tree = |kind| [ProblemFilter::of(kind, ProblemSubject::of_tree(TREE))];
        let seed = work(WorkKind::Seed, TREE, run.arrivals.seed_parts(), of_tree(problem_kinds::RESEEDING));
        pending.extend(run.tree.seed_wish().map(|_| seed));
        pending.extend(run.sinks.iter().filter_map(|(name, destination)| run.sink(name, destination)));
        let letters = run.tree.dead_letters().len() as u64;
        let reported = of_tree(problem_kinds::DEAD_LETTERS);
        pending.extend((letters > 0).then(|| work(WorkKind::DeadLetters, TREE, letters, reported)));
        pending.extend(run.consumers.iter().filter_map(|name| run.consumer(name)));
        pending.extend(run.movable.pending(&run.cluster, &run.tree));
        pending.extend(self.writes.pending());
        // A retired site does no work at all, and one problem says so.
        pending.iter_mut().for_each(|work| work.explanations.push(problem_kinds::RETIRED.into()));
        pending
    }
}

impl SiteRun {
    pub(crate) fn new(cluster: Cluster, tree: Tree, arrivals: Arrivals) -> Self {
        let movable = MovableWork::default();
        Self { cluster, tree, arrivals, sinks: Vec::new(), consumers: Vec::new(), movable }
    }

    fn sending(&self, held: &BTreeMap<String, HeldRecords>) -> Vec<PendingWork> {
        let (here, own) = (record_counts(&self.tree), self.tree.identity().origin());
        let peers =
            self.cluster.peers().into_iter().filter(|member| !member.sealed).filter_map(|member| member.peer);
        // Behind a one-way mailbox, only the receiver can know that it is behind.
        let is_heard = |peer: &Peer| peer.mailbox.as_ref().is_none_or(|mailbox| mailbox.receive.is_some());
        let behind = peers.filter(|peer| peer.send && is_heard(peer)).filter_map(|peer| {
            let HeldRecords { origin: receiver, counts: there, regained, forwarded, seeded } =
                held.get(&peer.id)?;
            let is_sent =
                |origin: OriginTag| origin == own || peer.forward == Forward::Always && origin != *receiver;
            let sent = || here.iter().filter(|(origin, _)| is_sent(**origin));
            let delivered: u64 =
                sent().map(|(origin, count)| there.get(origin).map_or(0, |held| *held.min(count))).sum();
            // A link that delivers writes on demand makes progress too, although the site's own writes may be waiting.
            let on_demand = forwarded.get(self.cluster.id().as_str()).copied().unwrap_or(0);
            let repeated: u64 = sent().filter_map(|(origin, _)| regained.get(origin)).sum();
            let seeded = seeded.get(self.cluster.id().as_str()).copied().unwrap_or(0);
            let position = delivered + on_demand + repeated + seeded;
            (delivered < sent().map(|(_, count)| count).sum()).then(|| {
                work(
                    WorkKind::Sending,
                    &peer.id,
                    position,
                    [ProblemFilter::link(&peer.id), problem_kinds::LOG_RECREATED.into()],
                )
            })
        });
        behind.collect()
    }

    fn receiving(&self) -> Vec<PendingWork> {
        let marks = self.tree.progress().watermarks;
        let sealed = self.cluster.peers().into_iter().filter(|member| member.sealed);
        let sealed: Vec<_> = sealed.filter_map(|member| ClusterId::new(&member.id).ok()).collect();
        let behind = self.arrivals.by_peer().into_iter().filter_map(|(peer, mut ends)| {
            // Whatever a sealed site has sent or written is refused on purpose.
            ends.retain(|(origin, _), _| sealed.iter().all(|id| id.tag() != *origin && id.as_str() != peer));
            let applied =
                |(origin, partition)| marks.origin(origin).map_or(0, |marks| marks.get(partition).next.get());
            let position: u64 = ends.iter().map(|(place, end)| applied(*place).min(*end)).sum();
            // A drop ends the wait, even if the same pages arrive again before the next measurement.
            let mut progress = position + self.arrivals.drops(&peer);
            let mut explanations = vec![ProblemFilter::link(&peer), problem_kinds::LOG_RECREATED.into()];
            // A seed replaces the pages that are waiting.
            if self.arrivals.is_seeded_by(&peer) {
                progress += self.arrivals.seed_parts();
                explanations.push(ProblemFilter::of(problem_kinds::RESEEDING, ProblemSubject::of_tree(TREE)));
            }
            (position < ends.values().sum()).then(|| work(WorkKind::Receiving, &peer, progress, explanations))
        });
        behind.collect()
    }

    fn sink(&self, name: &str, destination: &MemDestination) -> Option<PendingWork> {
        let (changes, mut delivered) = (destination.changes(), BTreeMap::new());
        for change in &changes {
            match change.kind {
                Kind::Set => delivered.insert(change.key.to_vec(), change.value.to_vec()),
                _ => delivered.remove(&change.key[..]),
            };
        }
        (delivered != values(&self.tree))
            .then(|| work(WorkKind::Sink, name, changes.len() as u64, [ProblemFilter::sink(name)]))
    }

    fn consumer(&self, name: &str) -> Option<PendingWork> {
        let last = self.tree.stream(name).info().ok()??.last.number;
        let completed = self.tree.get(completed_key(name));
        let completed =
            completed.and_then(|found| std::str::from_utf8(&found.value).ok()?.parse::<u64>().ok());
        // A consumer that cannot store its lease or its progress is stuck for the same reason as every writer.
        let explanations = [ProblemFilter::consumer(name), ProblemFilter::any_of(&STORAGE_FAILS)];
        (completed != Some(last))
            .then(|| work(WorkKind::Consumer, name, completed.unwrap_or_default(), explanations))
    }
}
