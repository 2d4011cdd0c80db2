//! [`TreesSource`]: collects the keys and streams of other trees of the same site into one tree.
//!
//! One run has a [`TreeCopier`] for each matching tree. They share the run's queue, and no thread or timer. A tree that
//! cannot be copied is tried again by itself, and does not hold up the others.

mod output;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::latest::Latest;
use tidewire_core::record::Mutation;
use tidewire_core::tree::{self, COLLECTED, CollectedTree, CopyActivity, CopyTerms, Tree, TreeCopier};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use self::output::{QueueOutput, TreeStates};
use crate::{Source, SourceContext, SourceError, SourceLag, SourcePhase, SourceTable};

/// The number of trees that are scanned at the same time.
const SCANS: usize = 2;
/// The first and the longest pause before a tree that could not be copied is tried again.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));
/// The shortest time between two checks for a loop.
const LOOP_CHECK_PAUSE: Duration = Duration::from_secs(1);

/// The trees that a site has open.
pub type OpenTrees = Arc<Latest<Vec<Tree>>>;

/// Returns whether the name of a tree matches a pattern, in which `*` stands for any text.
pub fn matches_tree(pattern: &str, tree: &str) -> bool {
    tree::Source::pattern(pattern).has(tree)
}

/// The source of the type `trees`.
#[derive(Debug)]
pub struct TreesSource {
    name: String,
    /// The name of the tree that it writes.
    target: String,
    from: String,
    deletes: bool,
    open: OpenTrees,
    states: TreeStates,
}

impl TreesSource {
    /// Creates the source `name` of the tree `target`, which collects the open trees that match `from`.
    pub fn new((name, target): (&str, &str), from: &str, deletes: bool, open: OpenTrees) -> Self {
        let (name, target, from) = (name.to_owned(), target.to_owned(), from.to_owned());
        Self { name, target, from, deletes, open, states: TreeStates::default() }
    }

    fn find(&self, name: &str) -> Option<Tree> {
        self.open.get().into_iter().find(|tree| tree.identity().tree.as_str() == name)
    }

    fn matching(&self) -> Vec<Tree> {
        let mut trees = self.open.get();
        trees.retain(|tree| {
            matches_tree(&self.from, tree.identity().tree.as_str()) && tree.check_open().is_ok()
        });
        trees
    }

    /// Returns the number of uncopied records of each matching tree.
    fn backlogs(&self) -> Vec<(String, u64)> {
        let Some(target) = self.find(&self.target) else { return Vec::new() };
        let pairs = self.matching().into_iter().map(|tree| CollectedTree::new(&tree, &target, &self.name));
        pairs.map(|pair| (pair.name().to_owned(), pair.backlog())).collect()
    }

    /// Copies one tree until it is closed, and returns its name.
    async fn copy(&self, tree: Tree, terms: &CopyTerms<'_>, output: &QueueOutput<'_>) -> String {
        let (pair, mut pause) = (CollectedTree::new(&tree, output.target(), &self.name), RETRY_PAUSES.0);
        loop {
            let began = Instant::now();
            let error = tokio::select! { biased;
                error = self.find_loop(&tree) => error,
                Err(error) = TreeCopier::run(terms, &pair) => error,
            };
            terms.output.flush().await;
            if tree.check_open().is_err() {
                terms.output.show(pair.name(), CopyActivity::Following);
                return pair.name().to_owned();
            }
            output.halt(pair.name(), &error);
            pause =
                if began.elapsed() > RETRY_PAUSES.1 { RETRY_PAUSES.0 } else { RETRY_PAUSES.1.min(2 * pause) };
            sleep(pause).await;
        }
    }

    /// Completes once the stored positions show that the target is collected into `tree`. The configuration refuses such a
    /// loop on one site, but its sources may be on several.
    async fn find_loop(&self, tree: &Tree) -> Error {
        loop {
            let applied = tree.source_access().next_applied();
            let (mut pending, mut seen) = (CollectedTree::origins_of(tree), BTreeSet::new());
            while let Some(name) = pending.pop() {
                if name == self.target {
                    let message = format!(
                        "it collects tree {name}, which would form a loop; remove one of the sources"
                    );
                    return Error::new(ErrorKind::Conflict, message);
                }
                if seen.insert(name.clone()) {
                    pending.extend(self.find(&name).iter().flat_map(CollectedTree::origins_of));
                }
            }
            applied.await;
            sleep(LOOP_CHECK_PAUSE).await;
        }
    }
}

#[async_trait]
impl Source for TreesSource {
    fn kind(&self) -> &str {
        "trees"
    }

    fn upstream(&self) -> Option<String> {
        Some(self.from.clone())
    }

    fn describe_position(&self, _: &[u8]) -> Option<String> {
        let count = self.matching().len();
        Some(format!("in {count} {}", if count == 1 { "tree" } else { "trees" }))
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        // Each tree has a position of its own. That of the source only tells one reset from the next.
        let stored = ctx.position().and_then(|position| position[..].try_into().ok());
        let series = stored.map_or_else(|| ctx.tree().source_access().clock_reading(), u64::from_le_bytes);
        if stored.is_none() {
            let marker = Mutation::set(COLLECTED.to_vec(), "");
            ctx.queue().push([], vec![marker], Some(series.to_le_bytes().to_vec().into()), false);
        }
        ctx.reporter().set_phase(SourcePhase::Streaming);
        let output = QueueOutput::new(ctx, &self.states);
        let (epoch, scans) = (ctx.queue().epoch(), Semaphore::new(SCANS));
        let terms = CopyTerms { epoch, series, deletes: self.deletes, scans, output: &output };
        let (mut copiers, mut running) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let open = self.open.follow();
            for tree in self.matching() {
                if running.insert(tree.identity().tree.to_string()) {
                    copiers.push(self.copy(tree, &terms, &output));
                }
            }
            tokio::select! { biased;
                () = open.changed() => {}
                Some(closed) = copiers.next() => {
                    running.remove(&closed);
                }
            }
        }
    }

    fn corrects_late_writes(&self) -> bool {
        true
    }

    fn lag(&self) -> Option<SourceLag> {
        let entries = self.backlogs().into_iter().map(|(_, backlog)| backlog).fold(0, u64::saturating_add);
        Some(SourceLag { entries: Some(entries), ..SourceLag::default() })
    }

    fn divergence(&self, _: &[u8], timeline: &[u8]) -> Option<String> {
        (!timeline.is_empty()).then(|| String::from_utf8_lossy(timeline).into_owned())
    }

    fn tables(&self, _: &[u8]) -> Vec<SourceTable> {
        self.backlogs()
            .into_iter()
            .filter_map(|(tree, backlog)| self.states.describe(tree, backlog))
            .collect()
    }
}
