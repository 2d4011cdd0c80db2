//! Completes the batches that a crash has interrupted, while the site opens its trees.
//!
//! Nothing reads the trees yet, so each gets its part on its own. After another crash, the same intents are found again.

use std::cmp::Ordering;
use std::path::Path;

use futures::future::BoxFuture;

use super::coordinator::Coordinator;
use super::cycle::log_failure;
use super::intent::Intent;
use super::intent_file::{self, INTENTS_FILE};
use super::redo::cannot_complete;
use crate::disk::Disk;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, TreeName, Version};
use crate::small_map::SmallMap;
use crate::tree::{ClosedTree, Tree, TreeConfig};

/// The intents that the previous process has left.
pub(super) struct Recovery {
    intents: Vec<Intent>,
    is_durable: bool,
    /// Whether a log was cut or replaced, and has not been given its part.
    has_skipped: bool,
}

impl Recovery {
    pub(super) fn new(intents: Vec<Intent>) -> Self {
        Self { intents, is_durable: false, has_skipped: false }
    }
}

/// Returns the trees that the intents in the data directory `dir` name, each with the versions of its batches. The next
/// start completes those that a log lacks. Blocks.
///
/// # Errors
/// Returns `Unavailable` if the file cannot be read, and `Corrupt` if it cannot be decoded.
pub fn read_intents(disk: &dyn Disk, dir: &Path) -> Result<Vec<(TreeName, Vec<Version>)>, Error> {
    let intents = intent_file::read(disk, &dir.join(INTENTS_FILE))?.unwrap_or_default();
    Ok(versions_by_tree(&intents))
}

pub(super) fn versions_by_tree(intents: &[Intent]) -> Vec<(TreeName, Vec<Version>)> {
    let mut trees: SmallMap<TreeName, Vec<Version>> = SmallMap::new();
    for intent in intents {
        trees.entry(intent.tree.clone()).or_default().extend(intent.versions());
    }
    trees.into_iter().collect()
}

impl Coordinator {
    /// Returns the trees that have to be opened before [`finish_recovery`](Self::finish_recovery).
    pub fn trees_to_recover(&self) -> Vec<TreeName> {
        self.0.unrecovered.lock().clone()
    }

    /// Opens a tree, and gives it the parts that a crash has kept from its log, before anything else can write to it.
    ///
    /// # Errors
    /// Fails if the tree cannot be opened, and with `Unavailable` if the parts cannot be written.
    pub async fn open_tree(&self, config: TreeConfig) -> Result<Tree, Error> {
        self.open_tree_with(config, |_| {}).await
    }

    /// Like [`open_tree`](Self::open_tree), but calls `prepare` before the tree's background tasks can write.
    ///
    /// # Errors
    /// Fails like [`open_tree`](Self::open_tree).
    pub async fn open_tree_with(
        &self,
        config: TreeConfig,
        prepare: impl FnOnce(&Tree),
    ) -> Result<Tree, Error> {
        let set_aside = self.read_set_aside(&config.name).await?;
        let tree = Tree::open_quietly(config).await?;
        self.complete(&tree).await.map_err(|error| cannot_complete(&tree.identity().tree, &error))?;
        if let Some(intents) = set_aside {
            let completed = self.complete_set_aside(&tree, &intents).await;
            completed.map_err(|error| cannot_complete(&tree.identity().tree, &error))?;
        }
        self.0.unrecovered.lock().retain(|name| *name != tree.identity().tree);
        prepare(&tree);
        Ok(tree.begun())
    }

    #[inline(never)]
    fn complete<'a>(&'a self, tree: &'a Tree) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let mut recovery = self.0.recovery.lock().await;
            let Recovery { intents, is_durable, has_skipped } = &mut *recovery;
            let is_own = |intent: &Intent| intent.tree == tree.identity().tree;
            let mut skipped = Vec::new();
            for intent in intents.iter().filter(|intent| is_own(intent)) {
                match state_of_part(tree, intent) {
                    PartState::Present => {}
                    PartState::Skipped => skipped.extend(intent.versions()),
                    PartState::Missing => {
                        if !*is_durable {
                            let file = self.0.file.clone();
                            self.0.tasks.blocking(move || file.make_durable()).await??;
                            *is_durable = true;
                        }
                        self.advance_clock_past(intent).await?;
                        append(tree, intent).await?;
                    }
                }
            }
            *has_skipped |= !skipped.is_empty();
            report_skipped(tree, &skipped);
            intents.retain(|intent| !is_own(intent));
            Ok(())
        })
    }

    /// Gives a tree the parts that were [set aside](Self::set_aside) while it was damaged.
    #[inline(never)]
    fn complete_set_aside<'a>(
        &'a self,
        tree: &'a Tree,
        intents: &'a [Intent],
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let mut skipped = Vec::new();
            for intent in intents {
                match state_of_part(tree, intent) {
                    PartState::Present => {}
                    PartState::Skipped => skipped.extend(intent.versions()),
                    PartState::Missing => {
                        self.advance_clock_past(intent).await?;
                        append(tree, intent).await?;
                    }
                }
            }
            report_skipped(tree, &skipped);
            self.remove_set_aside(&tree.identity().tree).await
        })
    }

    /// Orders later writes after a part. The stored ceiling does that too, unless the metadata was lost.
    async fn advance_clock_past(&self, intent: &Intent) -> Result<(), Error> {
        let clock = &self.0.clock;
        intent.part.local.iter().for_each(|record| clock.observe(record.hlc));
        if clock.last() > clock.ceiling() {
            clock.ready().await?;
        }
        Ok(())
    }

    /// Ends the recovery. Call this before the site serves reads, starts links or commits batches.
    ///
    /// # Errors
    /// Returns `Refused` if a tree of the last batches has not been opened, and `Unavailable` if intents that no longer
    /// match a log cannot be removed.
    pub async fn finish_recovery(&self) -> Result<(), Error> {
        self.finish_recovery_boxed().await
    }

    #[inline(never)]
    fn finish_recovery_boxed(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            if let Some(tree) = self.trees_to_recover().first() {
                let message = format!(
                    "the site stopped uncleanly, and its last batch across trees may be incomplete in tree {tree}, which is \
                 not open; start the site once with that tree, or remove {} to give up that part of the batch",
                    self.0.file.path().display()
                );
                return Err(Error::new(ErrorKind::Refused, message));
            }
            if let Err(error) = self.0.file.clear(&self.0.tasks).await {
                // A log that was cut could grow to the end that the file names, and would get the old part at the next start.
                if self.0.recovery.lock().await.has_skipped {
                    return Err(error);
                }
                tracing::warn!(%error, "cannot remove the intents of completed batches across trees; they do no harm");
            }
            Ok(())
        })
    }
}

fn report_skipped(tree: &Tree, versions: &[Version]) {
    let identity = tree.identity();
    for version in versions {
        // Peers send their writes again. This site's own frontier rises whether or not it gets its parts back.
        let up_to = if version.origin == identity.origin() { Hlc::MAX } else { version.hlc };
        tree.partners().note_lone_part(version.origin, identity.tree.tag(), up_to);
    }
    if !versions.is_empty() {
        tracing::error!(
            tree = %tree.identity().tree,
            ?versions,
            "cannot complete batches across trees, because the log was cut or replaced; they may be incomplete"
        );
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PartState {
    Present,
    /// The log ends exactly where the part belongs.
    Missing,
    /// The part depends on writes that the log has lost.
    Skipped,
}

fn state_of_part(tree: &Tree, intent: &Intent) -> PartState {
    let is_same_log = tree.identity().incarnation == intent.incarnation;
    match tree.applied_end().cmp(&intent.end) {
        Ordering::Greater if is_same_log => PartState::Present,
        Ordering::Equal if is_same_log => PartState::Missing,
        _ => PartState::Skipped,
    }
}

async fn append(tree: &Tree, intent: &Intent) -> Result<(), Error> {
    let mut closed = tree.close_log().await?;
    closed.log.bind(&intent.part);
    closed.log.start_append(&intent.part).map_err(|error| log_failure(tree, error))?;
    closed.log.durable().await.map_err(|error| log_failure(tree, error))?;
    ClosedTree::apply_together(&[&closed]);
    closed.log.release();
    let batches = intent.versions().len();
    tracing::info!(tree = %intent.tree, batches, "completed batches across trees that a crash had interrupted");
    Ok(())
}
