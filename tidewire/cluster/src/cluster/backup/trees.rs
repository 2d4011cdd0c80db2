//! Copies the trees into a backup, so that it contains each batch across trees completely or not at all.
//!
//! Trees without the feature `cross-tree` are copied first, one at a time, and each holds back trimming only during its
//! own copy. The others are captured together: their logs are listed while the coordinator is paused, so no batch is
//! durable in some of them only, and the backup needs no `INTENTS`. A tree that gains the feature after its own copy is
//! copied again with them.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::keys;
use tidewire_core::tree::{Tree, ValueFileCheck};
use tidewire_core::wal::file::CopiedFile;
use tokio::sync::OwnedMutexGuard;

use super::Backups;
use super::coverage::TreeCoverage;
use super::writer::BackupWriter;

/// How often a backup tries to capture the trees together. An attempt fails if the set of those trees changes during it.
const ATTEMPTS: usize = 20;
/// The pause between two attempts.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The metadata entries that must match the copied files: the settings and the partners of each tree.
type TreeRecords = BTreeMap<String, Bytes>;

/// The files of a tree at one moment.
struct CapturedTree {
    tree: Tree,
    files: Vec<CopiedFile>,
    coverage: TreeCoverage,
    /// The tree's metadata entry about its partners, which says whether it was partially seeded at that moment.
    partners: Option<Bytes>,
    /// Blocks trimming until the files are copied, because the files of trimmed segments are reused.
    _no_trimming: OwnedMutexGuard<()>,
}

impl Backups {
    /// Copies the files of all trees, and returns their metadata records.
    pub(super) async fn copy_trees(&self, writing: &mut BackupWriter) -> Result<TreeRecords, Error> {
        let mut records = TreeRecords::new();
        for tree in self.trees.all().into_iter().filter(|tree| !tree.has_cross_tree_feature()) {
            match self.capture_alone(&tree).await {
                Ok(captured) => self.copy_tree(captured, writing, &mut records).await?,
                Err(error) => self.skip_unless_served(&tree, error)?,
            }
        }
        for captured in self.capture_together().await? {
            self.copy_tree(captured, writing, &mut records).await?;
        }
        Ok(records)
    }

    async fn capture_alone(&self, tree: &Tree) -> Result<CapturedTree, Error> {
        let no_trimming = self.block_trimming(tree).await?;
        let backup = tree.begin_backup().await?;
        let (coverage, files) = (TreeCoverage::of(tree), backup.files().await?);
        Ok(CapturedTree { tree: tree.clone(), files, coverage, partners: None, _no_trimming: no_trimming })
    }

    /// Captures all trees that take part in batches across trees.
    async fn capture_together(&self) -> Result<Vec<CapturedTree>, Error> {
        for _ in 0..ATTEMPTS {
            let trees = self.trees_with_batches();
            if trees.is_empty() {
                return Ok(Vec::new());
            }
            match self.try_capture(&trees).await {
                Ok(Some(captured)) => return Ok(captured),
                Err(error) if trees.iter().all(|tree| self.serves(tree)) => return Err(error),
                // A tree has gained the feature, or is being created or deleted.
                Ok(None) | Err(_) => tokio::time::sleep(RETRY_AFTER).await,
            }
        }
        let message = "trees that take part in batches across trees kept being added or deleted during the backup; \
                       try again";
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Captures `trees` between two batches. Returns `None` if other trees take part in batches by then, or if a
    /// partial seed begins or ends at that moment.
    async fn try_capture(&self, trees: &[Tree]) -> Result<Option<Vec<CapturedTree>>, Error> {
        let mut prepared = Vec::new();
        // The trees are sorted by name, so two backups cannot wait for each other.
        for tree in trees {
            prepared.push((self.block_trimming(tree).await?, tree.begin_backup().await?));
        }
        let paused = self.batches.pause_batches("cannot back up the site").await?;
        let identity = |tree: &Tree| (tree.identity().tree.clone(), tree.identity().incarnation);
        if !self.trees_with_batches().iter().map(identity).eq(trees.iter().map(identity)) {
            return Ok(None);
        }
        let (partners, mut listed) = (self.partner_records(trees).await?, Vec::new());
        for (tree, (_, backup)) in trees.iter().zip(&prepared) {
            listed.push((TreeCoverage::of(tree), backup.files().await?));
        }
        if self.partner_records(trees).await? != partners {
            return Ok(None);
        }
        drop(paused);
        let mut captured = Vec::new();
        for (((tree, (coverage, files)), partners), (no_trimming, backup)) in
            trees.iter().zip(listed).zip(partners).zip(prepared)
        {
            // A seed of a tree that was listed early may have released a part in one that was listed later.
            backup.check_not_seeded()?;
            captured.push(CapturedTree {
                tree: tree.clone(),
                files,
                coverage,
                partners,
                _no_trimming: no_trimming,
            });
        }
        Ok(Some(captured))
    }

    async fn partner_records(&self, trees: &[Tree]) -> Result<Vec<Option<Bytes>>, Error> {
        let (meta, mut records) = (self.context.meta.clone(), Vec::new());
        for tree in trees {
            records.push(meta.get(&keys::PARTNERS.of(tree.identity().tree.as_str())).await?);
        }
        Ok(records)
    }

    /// Returns the open trees that may contain a part of a batch, sorted by name.
    fn trees_with_batches(&self) -> Vec<Tree> {
        self.trees.all().into_iter().filter(Tree::has_cross_tree_feature).collect()
    }

    async fn block_trimming(&self, tree: &Tree) -> Result<OwnedMutexGuard<()>, Error> {
        let consumers = self.trees.consumers_of(tree.identity().tree.as_str());
        Ok(consumers.ok_or_else(Error::shutting_down)?.collecting.lock_owned().await)
    }

    /// Adds a tree to the backup, in place of any earlier copy.
    async fn copy_tree(
        &self,
        captured: CapturedTree,
        writing: &mut BackupWriter,
        records: &mut TreeRecords,
    ) -> Result<(), Error> {
        let (tree, name) = (&captured.tree, &captured.tree.identity().tree);
        let key = keys::TREE.of(name);
        remove_files(writing, name);
        records.remove(&key);
        let record = self.context.meta.get(&key).await?;
        let mut copied = self.copy_files(tree, &captured.files, writing).await;
        if copied.is_ok() && !self.serves(tree) {
            copied = Err(Error::new(ErrorKind::NotFound, format!("tree {name} was deleted")));
        }
        if let Err(error) = copied {
            remove_files(writing, name);
            return self.skip_unless_served(tree, error);
        }
        let place = format!("trees/{name}/{}", TreeCoverage::FILE);
        writing.write(&place, captured.coverage.encode_to_vec().into()).await?;
        records.extend(record.map(|record| (key, record)));
        records
            .extend(captured.partners.clone().map(|partners| (keys::PARTNERS.of(name.as_str()), partners)));
        Ok(())
    }

    async fn copy_files(
        &self,
        tree: &Tree,
        files: &[CopiedFile],
        writing: &mut BackupWriter,
    ) -> Result<(), Error> {
        for file in files {
            let copied = writing.copy(format!("trees/{}/{}", tree.identity().tree, file.place), file).await;
            if copied.as_ref().is_err_and(|error| error.kind() == ErrorKind::Corrupt)
                && let Some(check) = ValueFileCheck::of(&file.place)
            {
                tree.suspect_value_file(check.id());
            }
            copied?;
        }
        Ok(())
    }

    /// Returns the error from copying a tree, unless the tree is being created or deleted.
    fn skip_unless_served(&self, tree: &Tree, error: Error) -> Result<(), Error> {
        if self.serves(tree) {
            return Err(error);
        }
        tracing::info!(tree = %tree.identity().tree, %error,
            "skipping a tree that is being created or deleted in the backup");
        Ok(())
    }

    /// Whether this very tree is neither being created nor deleted. A cluster that stops serves its trees to the end.
    fn serves(&self, tree: &Tree) -> bool {
        let name = tree.identity().tree.as_str();
        let is_stopping = self.context.is_stopping();
        let found = self.trees.find(name).filter(|_| self.trees.consumers_of(name).is_some());
        is_stopping || found.is_some_and(|found| found.identity().incarnation == tree.identity().incarnation)
    }
}

/// Takes the files of a tree off the backup's list. They are deleted when the backup ends.
fn remove_files(writing: &mut BackupWriter, tree: &TreeName) {
    let folder = format!("trees/{tree}/");
    writing.files.retain(|file| !file.place.starts_with(&folder));
}
