//! Reports the streams that have rolled-back items, until an operator appends those items again or dismisses them.
//!
//! Items are rolled back by the arrival of a record, so no operation could report it. The streams of a tree are searched
//! in steps instead, whenever the tree has changed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{SeedNumber, TreeName};
use tidewire_core::meta::MetaChange;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{ChangeView, LogView, Tree};
use tokio::time::Instant;

use crate::cluster::handle::Cluster;
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};

/// The pause between two steps of the search.
const STEP_EVERY: Duration = Duration::from_secs(5);
/// The number of epochs that one step examines in each tree. Most streams have one.
const STEP_EPOCHS: usize = 2_000;
/// Items can seem rolled back while the records of a failover are still arriving.
const REPORT_AFTER: Duration = Duration::from_secs(15);

/// Returns the metadata key that holds the [`RolledBack::fingerprint`] of a stream's dismissed items.
fn dismissed_key(tree: &TreeName, path: &str) -> String {
    format!("rolled-back/{tree}/{path}")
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
        let (paths, after) = tree.find_rolled_back(self.after.as_deref(), STEP_EPOCHS);
        self.after = after;
        for path in paths {
            self.found.entry(path).or_insert_with(Instant::now);
        }
    }
}

impl Cluster {
    /// Starts the task that searches all trees for rolled-back items.
    pub(in crate::cluster) fn watch_rolled_back_items(&self) {
        let (inner, mut rounds) = (Arc::downgrade(&self.0), self.0.tasks.background_loop(STEP_EVERY));
        self.0.tasks.spawn_until_stopped("search for rolled-back items", async move {
            let mut searches = SmallMap::<TreeName, Search>::new();
            while let Some(cluster) = rounds.next_round_with(&inner).await.map(Cluster) {
                searches.retain(|name, _| cluster.find_tree(name.as_str()).is_some());
                let mut problem = None;
                for tree in cluster.trees() {
                    let search = searches.entry(tree.identity().tree.clone()).or_default();
                    search.step(&tree);
                    if problem.is_none() {
                        problem = cluster.first_rolled_back(&tree, &mut search.found).await;
                    }
                }
                match problem {
                    Some(problem) => rounds.report(problem),
                    None => rounds.succeeded(),
                }
            }
        });
    }

    /// Describes the first stream in `found` that needs an operator. Removes the earlier ones that no longer do.
    async fn first_rolled_back(
        &self,
        tree: &Tree,
        found: &mut BTreeMap<String, Instant>,
    ) -> Option<HealthProblem> {
        let name = &tree.identity().tree;
        let due = found.iter().filter(|(_, since)| since.elapsed() >= REPORT_AFTER);
        for path in due.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
            match self.undismissed_items(tree, &path).await {
                Some(total) => return Some(problem_of(name, &path, total)),
                None => _ = found.remove(&path),
            }
        }
        None
    }

    /// Returns the number of a stream's rolled-back items, unless there are none or an operator has dismissed them.
    pub(in crate::cluster) async fn undismissed_items(&self, tree: &Tree, path: &str) -> Option<usize> {
        let dismissed =
            self.0.meta.store().get(&dismissed_key(&tree.identity().tree, path)).await.ok().flatten();
        let items = RolledBack::of(tree, path).ok().flatten()?;
        (dismissed.as_deref() != Some(items.fingerprint.as_bytes())).then_some(items.total)
    }

    /// Stops reporting the items that are rolled back in a stream now. They stay listed, and can still be appended.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree, and `Unavailable` if the decision cannot be stored.
    pub async fn dismiss_rolled_back(&self, tree: &str, path: &str) -> Result<(), Error> {
        let tree = self.tree_of_streams(tree)?;
        let Some(items) = RolledBack::of(&tree, path)? else { return Ok(()) };
        let dismissal = MetaChange::put(dismissed_key(&tree.identity().tree, path), items.fingerprint);
        Ok(self.0.meta.store().commit(vec![dismissal]).await?)
    }
}

fn problem_of(tree: &TreeName, path: &str, total: usize) -> HealthProblem {
    let items =
        if total == 1 { "1 acknowledged item".to_owned() } else { format!("{total} acknowledged items") };
    let description = format!(
        "stream {path:?} of tree {tree} lacks {items} after a failover, a restore, or its creation on two sites"
    );
    let advice = format!(
        "list them with `tidewire streams rolled-back {path:?} --tree {tree}`, then add --append to recover them, \
         or --dismiss on each site to leave them out; after a site has returned, `tidewire peers resume SITE --complete` \
         recovers those of all streams"
    );
    HealthProblem::new(
        problem_kinds::STREAM_ROLLED_BACK,
        ProblemSubject::of_tree(tree).stream(path),
        description,
    )
    .with_advice(advice)
}
