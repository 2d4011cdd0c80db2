//! Recovers the items of streams that two sites have created. Reports all other rolled-back items, until an operator
//! appends them again or dismisses them.
//!
//! Items are rolled back by the arrival of a record, so no operation could report it. The streams of a tree are searched
//! in steps instead, whenever the tree has changed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{SeedNumber, TreeName};
use tidewire_core::logging::redacted;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{ChangeView, LogView, Tree};
use tokio::time::Instant;

use crate::cluster::context::SiteContext;
use crate::cluster::findings::{Accepting, FindingSource, revision_of};
use crate::cluster::site_tree::TreeTable;
use crate::status::causes::losses;
use crate::status::{HealthProblem, ProblemSubject};

/// The pause between two steps of the search.
const STEP_EVERY: Duration = Duration::from_secs(5);
/// The number of epochs that one step examines in each tree. Most streams have one.
const STEP_EPOCHS: usize = 2_000;
/// Items can seem rolled back while the records of a failover are still arriving.
const REPORT_AFTER: Duration = Duration::from_secs(15);
/// How many streams of one tree are reported at a time.
const MAX_REPORTED: usize = 10;

/// Returns the metadata key that holds the [`RolledBack::fingerprint`] of a stream's dismissed items.
fn dismissed_key(tree: &TreeName, path: &str) -> String {
    keys::ROLLED_BACK.of_pair(tree, path)
}

/// The rolled-back items of one stream.
struct RolledBack {
    total: usize,
    /// Changes when further items are rolled back, which a dismissal does not cover.
    fingerprint: String,
}

impl RolledBack {
    fn of(tree: &Tree, path: &str) -> Result<Option<Self>, Error> {
        let (items, total) = tree.stream(path).left_out_with_total(1)?;
        Ok(items.first().map(|first| Self { total, fingerprint: format!("{} {total}", first.position) }))
    }

    /// Like [`of`](Self::of), but leaves out the items that an operator has dismissed.
    async fn undismissed(rolled_back: &RolledBackSearch, tree: &Tree, path: &str) -> Option<Self> {
        let dismissed =
            rolled_back.context.meta.get(&dismissed_key(&tree.identity().tree, path)).await.ok().flatten();
        Self::of(tree, path).ok()?.filter(|items| dismissed.as_deref() != Some(items.fingerprint.as_bytes()))
    }

    fn problem(&self, tree: &Tree, path: &str) -> HealthProblem {
        let items = format!("{} acknowledged item{}", self.total, if self.total == 1 { "" } else { "s" });
        let (subject, quoted) =
            (ProblemSubject::of_tree(&tree.identity().tree).stream(path), format!("{path:?}"));
        let revision = revision_of(&self.fingerprint);
        losses::ROLLED_BACK.finding(subject, revision, &[("items", &items), ("stream", &quoted)])
    }

    async fn dismiss(self, rolled_back: &RolledBackSearch, tree: &Tree, path: &str) -> Result<(), Error> {
        let (subject, key) = (self.problem(tree, path).subject, dismissed_key(&tree.identity().tree, path));
        rolled_back.context.meta.commit(vec![MetaChange::put(key, self.fingerprint)]).await?;
        rolled_back.problems.lock().retain(|problem| problem.subject != subject);
        Ok(())
    }
}

impl FindingSource for RolledBackSearch {
    fn list(&self) -> Vec<HealthProblem> {
        self.problems.lock().clone()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let Some(tree) = self.trees.tree_of(problem) else { return Ok(false) };
            let path = problem.subject.stream.as_deref().unwrap_or_default();
            let seen =
                RolledBack::of(&tree, path)?.filter(|items| items.problem(&tree, path).id == problem.id);
            let Some(seen) = seen else { return Ok(false) };
            seen.dismiss(self, &tree, path).await.map(|()| true)
        })
    }
}

/// The search in one tree.
#[derive(Default)]
struct Search {
    /// The state of the tree when the latest pass began.
    began_at: Option<(Cursor, SeedNumber)>,
    /// The path after which that pass continues, unless it is complete.
    after: Option<String>,
    /// When each affected stream was first found.
    found: BTreeMap<String, Instant>,
}

impl Search {
    fn step(&mut self, tree: &Tree) {
        if self.after.is_none() {
            let state = (tree.end(), tree.seeded());
            if self.began_at.replace(state) == Some(state) {
                return;
            }
        }
        let (paths, after) = tree.stream_admin().find_rolled_back(self.after.as_deref(), STEP_EPOCHS);
        self.after = after;
        for path in paths {
            self.found.entry(path).or_insert_with(Instant::now);
        }
    }

    /// Appends the items of rivals to the streams of this home. If that keeps failing, the items are reported.
    async fn recover_items_of_rivals(&self, rolled_back: &RolledBackSearch, tree: &Tree) {
        for path in self.found.keys() {
            let (stream, name) = (tree.stream(path.as_str()), &tree.identity().tree);
            if !stream.has_rivals_here() || RolledBack::undismissed(rolled_back, tree, path).await.is_none() {
                continue;
            }
            match stream.append_items_of_rivals().await.map(|positions| positions.len()) {
                Ok(0) => {}
                Ok(items) => {
                    tracing::info!(tree = %name, items, "appended the items of a stream that another site had also created")
                }
                Err(error) => {
                    tracing::debug!(tree = %name, error = redacted(&error), "cannot append rolled-back items")
                }
            }
        }
    }

    /// Describes the first streams that need an operator. Forgets the earlier ones that no longer do.
    async fn problems(&mut self, rolled_back: &RolledBackSearch, tree: &Tree) -> Vec<HealthProblem> {
        let mut problems = Vec::new();
        let due = self.found.iter().filter(|(_, since)| since.elapsed() >= REPORT_AFTER);
        for path in due.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
            match RolledBack::undismissed(rolled_back, tree, &path).await {
                Some(_) if problems.len() == MAX_REPORTED => break,
                Some(items) => problems.push(items.problem(tree, &path)),
                None => _ = self.found.remove(&path),
            }
        }
        problems
    }
}

/// The part of a site that searches its trees for rolled-back items.
pub(crate) struct RolledBackSearch {
    pub(super) context: Arc<SiteContext>,
    pub(super) trees: Arc<TreeTable>,
    /// The problems that the last step has found.
    problems: Mutex<Vec<HealthProblem>>,
}

impl RolledBackSearch {
    pub(in crate::cluster) fn new(context: &Arc<SiteContext>, trees: &Arc<TreeTable>) -> Self {
        Self { context: context.clone(), trees: trees.clone(), problems: Mutex::default() }
    }

    /// Starts the task that searches all trees for rolled-back items.
    pub(in crate::cluster) fn watch_rolled_back_items(self: &Arc<Self>) {
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(STEP_EVERY));
        self.context.tasks.spawn_until_stopped("search for rolled-back items", async move {
            let mut searches = SmallMap::<TreeName, Search>::new();
            while let Some(rolled_back) = rounds.next_round_with(&weak).await {
                searches.retain(|name, _| rolled_back.trees.find(name.as_str()).is_some());
                let mut problems = Vec::new();
                for tree in rolled_back.trees.all() {
                    let search = searches.entry(tree.identity().tree.clone()).or_default();
                    search.step(&tree);
                    if !rolled_back.context.is_isolated {
                        search.recover_items_of_rivals(&rolled_back, &tree).await;
                    }
                    problems.extend(search.problems(&rolled_back, &tree).await);
                }
                *rolled_back.problems.lock() = problems;
            }
        });
    }

    /// Returns the number of a stream's rolled-back items, unless there are none or an operator has dismissed them.
    pub(in crate::cluster) async fn undismissed_items(&self, tree: &Tree, path: &str) -> Option<usize> {
        RolledBack::undismissed(self, tree, path).await.map(|items| items.total)
    }

    pub(in crate::cluster) async fn dismiss_rolled_back(&self, tree: &str, path: &str) -> Result<(), Error> {
        let tree = self.trees.require_open(tree)?;
        let Some(items) = RolledBack::of(&tree, path)? else { return Ok(()) };
        items.dismiss(self, &tree, path).await
    }
}
