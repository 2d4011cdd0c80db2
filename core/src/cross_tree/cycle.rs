//! [`Cycle`]: one pass of the coordinator, from closing the logs to opening them again, with its failures.

use std::error::Error as _;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::batch::in_tree;
use super::coordinator::CoordinatorShared;
use super::decision::{Decisions, decide, size_of_groups};
use super::intent::Intent;
use super::intent_file::EncodedIntent;
use super::queue::{Outcome, Request, Work, blocked_by, in_doubt};
use crate::error::{Error, ErrorKind, StorageError};
use crate::tree::{ClosedTree, Tree};

/// The pause before a failed step is tried again. It doubles up to the second value.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));
/// Applying more bytes than this would keep a thread of the runtime from its other tasks for too long.
const LARGE_BYTES: usize = 128 * 1024;
/// Logs are not synced if a cycle's parts take at most this fraction of `INTENTS`. The file then has each part twice,
/// which for larger parts costs more than it saves.
const UNSYNCED_FRACTION: usize = 8;

/// A closed tree and the group that it gets.
struct Member {
    closed: ClosedTree,
    intent: Intent,
    /// Whether the first attempt to append the group was made together with the write of the intents.
    is_started: bool,
}

impl Member {
    fn bytes(&self) -> usize {
        let part = &self.intent.part;
        part.local.as_bytes().len() + size_of_groups(&part.foreign).bytes
    }

    fn apply_all(members: &[Self]) {
        ClosedTree::apply_together(&members.iter().map(|member| &member.closed).collect::<Vec<_>>());
    }
}

/// Decided requests on their way into the logs.
///
/// If a cycle is dropped before it has ended, the logs of its members stay closed, and the next start completes it.
pub(super) struct Cycle<'a> {
    shared: &'a CoordinatorShared,
    members: Vec<Member>,
    /// The trees that were only read. They stay closed too, so that no later write to them is visible before the batch.
    only_read: Vec<ClosedTree>,
    decided: Vec<(Request, Outcome)>,
    /// Set once a step has failed.
    retry_pause: Option<Duration>,
}

/// Returns the distinct trees of some requests, in the order of their names.
pub(super) fn trees_of(requests: &[Request]) -> Vec<Tree> {
    let mut trees: Vec<Tree> = Vec::new();
    for tree in requests.iter().flat_map(|request| request.work.trees()) {
        if !trees.iter().any(|known| known.is_same(tree)) {
            trees.push(tree.clone());
        }
    }
    trees.sort_by(|one, other| one.identity().tree.cmp(&other.identity().tree));
    trees
}

impl<'a> Cycle<'a> {
    /// Closes `trees` and decides the requests. Those that do not fit return to the front of the queue.
    pub(super) async fn begin(
        shared: &'a CoordinatorShared,
        trees: Vec<Tree>,
        mut requests: Vec<Request>,
    ) -> Self {
        let results = join_all(trees.iter().map(Tree::close_log)).await;
        let mut closed = Vec::with_capacity(trees.len());
        for (tree, result) in trees.iter().zip(results) {
            match result {
                Ok(tree) => closed.push(tree),
                Err(error) => {
                    let uses_tree =
                        |request: &Request| request.work.trees().iter().any(|used| used.is_same(tree));
                    let (failed, others): (Vec<_>, Vec<_>) = requests.into_iter().partition(uses_tree);
                    let error = in_tree(tree, error);
                    failed.into_iter().for_each(|request| request.answer(Outcome::Failed(error.clone())));
                    requests = others;
                }
            }
        }
        let Decisions { parts, decided, mut deferred } =
            decide(&closed, requests, &shared.clock, &shared.limits);
        if !deferred.is_empty() {
            let mut queue = shared.queue.lock();
            deferred.append(&mut queue.waiting);
            queue.waiting = deferred;
        }
        let (mut members, mut only_read) = (Vec::new(), Vec::new());
        for (mut closed, part) in closed.into_iter().zip(parts) {
            closed.log.bind(&part);
            if part.is_empty() {
                only_read.push(closed);
                continue;
            }
            let (identity, end) = (closed.tree.identity(), closed.tree.applied_end());
            let (tree, origin, incarnation) =
                (identity.tree.clone(), identity.origin(), identity.incarnation);
            let intent = Intent { tree, origin, incarnation, end, part, redo: None };
            members.push(Member { closed, intent, is_started: false });
        }
        Self { shared, members, only_read, decided, retry_pause: None }
    }

    /// Commits the batches and opens the logs. Returns the outcomes that the callers have not been given yet, or `None`
    /// if a log has stopped before it got its part, or a step was interrupted.
    pub(super) async fn finish(mut self) -> Option<Vec<(Request, Outcome)>> {
        if self.members.is_empty() {
            return Some(self.decided);
        }
        match self.store_intents().await? {
            Ok(()) => {
                self.append_parts().await?;
                self.apply_parts().await?;
            }
            Err(error) => {
                self.decided.iter_mut().for_each(|(_, outcome)| *outcome = Outcome::Failed(error.clone()))
            }
        }
        if self.retry_pause.is_some() {
            tracing::info!("the trees of the unfinished batches across trees accept writes again");
        }
        self.members.into_iter().for_each(|member| member.closed.log.release());
        Some(self.decided)
    }

    fn bytes(&self) -> usize {
        self.members.iter().map(Member::bytes).sum()
    }

    /// Makes the intents durable, and starts the appends that need no sync. Returns an error only once it is certain that
    /// no restart will find the intents, and `None` if it was interrupted.
    async fn store_intents(&mut self) -> Option<Result<(), Error>> {
        let shared = self.shared;
        if shared.file.is_mirrored() {
            // The store keeps the order, so the parts need not wait for the intents, and the batch takes one commit.
            let (intents, trees): (Vec<_>, _) = self
                .members
                .iter()
                .map(|member| (member.intent.encode(), member.intent.tree.clone()))
                .unzip();
            return Some(shared.file.write_ahead(&intents, trees).map_err(not_happened));
        }
        let is_small = self.bytes() <= shared.limits.intents_bytes / UNSYNCED_FRACTION;
        let encode = |Member { closed, intent, .. }: &Member| EncodedIntent {
            bytes: intent.encode(),
            draft: is_small.then(|| closed.log.draft(&intent.part)).flatten(),
        };
        let (file, intents) = (shared.file.clone(), self.members.iter().map(encode).collect());
        let cause = match shared.tasks.blocking(move || file.write(intents)).await.ok()? {
            Ok(started) => {
                self.members
                    .iter_mut()
                    .zip(started)
                    .for_each(|(member, started)| member.is_started = started);
                return Some(Ok(()));
            }
            Err(cause) => cause,
        };
        tracing::error!(error = %cause, "cannot store the intents of batches across trees; the batches fail");
        // A write that came before a part would make the next start believe that the log has the part.
        while let Err(error) = shared.file.clear(&shared.tasks).await {
            self.wait_to_retry(error).await;
        }
        Some(Err(not_happened(cause)))
    }

    /// Makes all parts durable, however often a log fails. Returns `None` if a log stops.
    async fn append_parts(&mut self) -> Option<()> {
        let mut missing: Vec<usize> = (0..self.members.len()).collect();
        loop {
            let mut started = Vec::with_capacity(missing.len());
            for at in std::mem::take(&mut missing) {
                let Member { closed, intent, is_started } = &mut self.members[at];
                let start = || closed.log.start_append(&intent.part);
                started.push((at, if std::mem::take(is_started) { Ok(()) } else { start() }));
            }
            let mut cause = None;
            for (at, started) in started {
                let closed = &self.members[at].closed;
                let durable = match started {
                    Ok(()) => closed.log.durable().await,
                    Err(error) => Err(error),
                };
                match durable {
                    Ok(()) => {}
                    Err(error) if error.is_shutting_down() => return None,
                    Err(error) => {
                        missing.push(at);
                        cause = Some(log_failure(&closed.tree, error));
                    }
                }
            }
            let Some(cause) = cause else { return Some(()) };
            self.wait_to_retry(cause).await;
        }
    }

    /// Makes the durable parts visible. Returns `None` if that was interrupted.
    async fn apply_parts(&mut self) -> Option<()> {
        if self.bytes() <= LARGE_BYTES {
            Member::apply_all(&self.members);
            return Some(());
        }
        let members = std::mem::take(&mut self.members);
        let applied = self.shared.tasks.blocking(move || {
            Member::apply_all(&members);
            members
        });
        self.members = applied.await.ok()?;
        Some(())
    }

    /// Reports that a step has failed, so that no caller waits for the cycle, and pauses before the next attempt.
    async fn wait_to_retry(&mut self, cause: Error) {
        if self.retry_pause.is_none() {
            let trees: Vec<&str> = self.members.iter().map(|member| member.intent.tree.as_str()).collect();
            tracing::error!(
                trees = trees.join(","),
                error = %cause,
                "cannot finish batches across trees; their trees reject writes, and the site retries automatically"
            );
        }
        self.report_failure(&cause);
        let pause = next_pause(self.retry_pause);
        self.retry_pause = Some(pause);
        sleep(pause).await;
    }

    fn report_failure(&mut self, cause: &Error) {
        let blocked = blocked_by(cause.clone());
        {
            let mut queue = self.shared.queue.lock();
            queue.cycle.iter_mut().for_each(|cycle| cycle.failure = Some(cause.clone()));
            queue.fail(&blocked);
        }
        self.only_read.clear();
        self.members.iter().for_each(|member| member.closed.log.refuse_writers(blocked.clone()));
        for (request, outcome) in std::mem::take(&mut self.decided) {
            let writes =
                matches!(&outcome, Outcome::Done(_, parts) if parts.iter().any(|part| part.has_records));
            if matches!(request.work, Work::Received(_)) {
                self.decided.push((request, outcome));
            } else if writes {
                request.answer(Outcome::Failed(in_doubt(cause.clone())));
            } else {
                // The decision may rest on a batch that never happens.
                request.answer(Outcome::Failed(blocked.clone()));
            }
        }
    }
}

pub(super) fn next_pause(last: Option<Duration>) -> Duration {
    last.map_or(RETRY_PAUSES.0, |pause| RETRY_PAUSES.1.min(pause * 2))
}

fn not_happened(cause: Error) -> Error {
    Error::new(ErrorKind::Unavailable, "the batch did not happen").with_source(cause)
}

/// Describes the failure of a log without the log's own verdict, which is that the write did not happen.
pub(super) fn log_failure(tree: &Tree, error: Error) -> Error {
    let failure =
        Error::new(ErrorKind::Unavailable, format!("the log of tree {} failed", tree.identity().tree));
    let storage = error.source().and_then(|source| source.downcast_ref::<StorageError>()).cloned();
    match storage {
        Some(storage) => failure.with_source(storage),
        None => failure.with_source(error),
    }
}
