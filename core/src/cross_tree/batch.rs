//! The calls that submit batches across trees, with their arguments and results.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::coordinator::Coordinator;
use super::decision::size_of_groups;
use super::queue::{Outcome, PartOutcome, Work};
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, TreeName, TreeTag, Version};
use crate::limits::MAX_BATCH_TREES;
use crate::record::ReadyGroup;
use crate::tree::{Applied, Batch, Committed, DecidePart, Tree};
use crate::wal::Chain;

/// How often a batch is submitted again because the clock has reached its ceiling.
const CLOCK_TRIES: u32 = 8;

/// The result of a batch across trees.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommittedBatch {
    /// The version that the writes in all trees share. If the batch changed nothing, the version of this site's last
    /// write to any of its trees.
    pub version: Version,
    /// The result in each tree. A tree in which the batch changed nothing has the version of this site's last write to
    /// it, so use these versions for tokens and to wait for replicas.
    pub trees: BTreeMap<TreeName, Committed>,
}

impl CommittedBatch {
    /// Returns the result in one tree.
    pub fn tree(&self, name: &str) -> Option<&Committed> {
        self.trees.iter().find(|(tree, _)| tree.as_str() == name).map(|(_, committed)| committed)
    }

    fn of(trees: BTreeMap<TreeName, Committed>, written: Option<Version>) -> Self {
        let newest = || trees.values().map(|committed| committed.version).max();
        Self { version: written.or_else(newest).unwrap_or_default(), trees }
    }
}

/// The source of an error that one tree of a batch has caused.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct FailedPart {
    /// The name of the tree.
    pub tree: TreeName,
    /// The error, as a batch in that tree alone would have returned it.
    #[source]
    pub error: Error,
}

/// Adds the name of a tree to its error.
pub(super) fn in_tree(tree: &Tree, error: Error) -> Error {
    let tree = tree.identity().tree.clone();
    error.reworded(format!("tree {tree}")).with_source(FailedPart { tree, error })
}

/// One tree's share of [`Coordinator::transact`].
pub struct PartTransaction {
    /// The tree.
    pub tree: Tree,
    /// The memory that `decide` holds, in bytes.
    pub bytes: usize,
    /// The transaction, which has the same duties as that of [`Tree::transact`].
    pub decide: DecidePart,
}

/// Groups from other sites for one tree, for [`Coordinator::apply`].
#[derive(Debug)]
pub struct ReceivedPart {
    /// The tree.
    pub tree: Tree,
    /// The groups, in the order in which they are to be appended.
    pub groups: Vec<ReadyGroup>,
    /// The unfinished groups that these follow. If those fail, these fail too.
    pub behind: Option<Chain>,
}

/// Checks that a batch names each tree once.
fn check_distinct<'a>(trees: impl Iterator<Item = &'a Tree>) -> Result<(), Error> {
    let mut names: Vec<&TreeName> = trees.map(|tree| &tree.identity().tree).collect();
    names.sort_unstable();
    names.windows(2).find(|pair| pair[0] == pair[1]).map_or(Ok(()), |pair| {
        Err(Error::new(ErrorKind::Invalid, format!("tree {} occurs twice in the batch", pair[0])))
    })
}

fn check_trees<'a>(trees: impl ExactSizeIterator<Item = &'a Tree>) -> Result<(), Error> {
    match trees.len() {
        0 => Err(Error::new(ErrorKind::Invalid, "a batch needs at least one tree")),
        1..=MAX_BATCH_TREES => check_distinct(trees),
        count => {
            let message =
                format!("a batch can span at most {MAX_BATCH_TREES} trees, but this one has {count}");
            Err(Error::new(ErrorKind::TooLarge, message))
        }
    }
}

impl Coordinator {
    /// Commits a batch in several trees atomically, if the conditions in all of them hold. Returns once it is durable
    /// and visible in all of them. A tree may have only conditions, and none may have appends unless it is alone.
    ///
    /// If the future is dropped, the batch is written either completely or not at all.
    ///
    /// # Errors
    /// Fails like [`Tree::commit`]. An error that one tree has caused names it, and has a [`FailedPart`] as its source.
    pub async fn commit(&self, parts: Vec<(Tree, Batch)>) -> Result<CommittedBatch, Error> {
        check_trees(parts.iter().map(|(tree, _)| tree))?;
        match <[_; 1]>::try_from(parts) {
            Ok([(tree, batch)]) => {
                let committed =
                    Box::pin(tree.commit_strictly(batch)).await.map_err(|error| in_tree(&tree, error))?;
                Ok(CommittedBatch::of([(tree.identity().tree.clone(), committed)].into(), None))
            }
            Err(parts) => {
                let began = Instant::now();
                self.count(began, self.commit_parts(parts).await)
            }
        }
    }

    async fn commit_parts(&self, parts: Vec<(Tree, Batch)>) -> Result<CommittedBatch, Error> {
        let (mut written, mut prepared) = (Vec::new(), Vec::with_capacity(parts.len()));
        for (tree, batch) in parts {
            written.extend((!batch.is_empty()).then(|| tree.clone()));
            let (bytes, decide) = tree.prepare_part(batch).await.map_err(|error| in_tree(&tree, error))?;
            prepared.push(PartTransaction { tree, bytes, decide });
        }
        if written.is_empty() {
            return Err(Error::new(ErrorKind::Invalid, "a batch needs at least one operation"));
        }
        self.decide(prepared, written).await
    }

    /// Like [`commit`](Self::commit), with a transaction for each tree. They run with one version, in the order of the
    /// trees' names. If one fails, none writes anything.
    ///
    /// # Errors
    /// Returns the first error of a transaction. Otherwise fails like [`commit`](Self::commit).
    pub async fn transact(&self, parts: Vec<PartTransaction>) -> Result<CommittedBatch, Error> {
        check_trees(parts.iter().map(|part| &part.tree))?;
        let (began, written) = (Instant::now(), parts.iter().map(|part| part.tree.clone()).collect());
        self.count(began, self.decide(parts, written).await)
    }

    fn count(&self, began: Instant, result: Result<CommittedBatch, Error>) -> Result<CommittedBatch, Error> {
        let metrics = &self.0.metrics;
        match &result {
            Ok(_) => {
                metrics.local_wait.observe(began.elapsed().as_secs_f64());
                metrics.committed.inc()
            }
            Err(error) if error.kind() == ErrorKind::Unavailable => metrics.failed.inc(),
            Err(_) => metrics.rejected.inc(),
        };
        result
    }

    /// Submits a batch until it is decided. `written` are the trees that it may write to.
    async fn decide(
        &self,
        mut parts: Vec<PartTransaction>,
        written: Vec<Tree>,
    ) -> Result<CommittedBatch, Error> {
        for tree in &written {
            if !tree.has_cross_tree_feature() {
                Box::pin(tree.upgrades().enable_cross_tree()).await.map_err(|error| in_tree(tree, error))?;
            }
        }
        if written.len() > 1 {
            let tags: BTreeSet<TreeTag> = written.iter().map(|tree| tree.identity().tree.tag()).collect();
            for tree in &written {
                tree.partners().note_partners(&tags).await.map_err(|error| in_tree(tree, error))?;
            }
        }
        for tree in parts.iter().map(|part| part.tree.clone()).collect::<Vec<_>>() {
            tree.await_seeds().await.map_err(|error| in_tree(&tree, error))?;
        }
        parts.sort_unstable_by(|one, other| one.tree.identity().tree.cmp(&other.tree.identity().tree));
        let bytes = parts.iter().map(|part| part.bytes).sum();
        // All trees of a site share one lease.
        let any_tree = parts[0].tree.clone();
        let (mut work, mut tries) = (Work::Local(parts), CLOCK_TRIES);
        loop {
            self.0.clock.ready_to_write(&self.0.limits).await?;
            let (returned, outcome) = self.submit(work, bytes).await?;
            work = returned;
            match outcome {
                Outcome::Done(hlc, outcomes) => {
                    if !outcomes.iter().any(|outcome| outcome.has_records) {
                        any_tree.check_lease().await?;
                    }
                    return Ok(committed(&work, hlc, outcomes));
                }
                Outcome::NeedsFeature(tree, feature) => {
                    Box::pin(tree.upgrades().enable_feature(feature))
                        .await
                        .map_err(|error| in_tree(&tree, error))?;
                }
                Outcome::NoClock(_) if tries > 0 => tries -= 1,
                Outcome::NoClock(error) => return Err(error),
                Outcome::Failed(error) => return any_tree.checked_read(Err(error)).await,
            }
        }
    }

    /// Makes groups from other sites durable and visible in several trees together. Returns a result for each part.
    ///
    /// The caller must give these trees no further groups and no seed until this returns, and must not drop the future
    /// unless the site stops. If a log fails halfway, the call waits for its repair.
    ///
    /// # Errors
    /// Fails like [`ApplyTarget::apply`](crate::tree::ApplyTarget::apply). Nothing is applied then, except that the next
    /// start may complete a call that a shutdown has interrupted.
    pub async fn apply(&self, parts: Vec<ReceivedPart>) -> Result<Vec<Applied>, Error> {
        check_distinct(parts.iter().map(|part| &part.tree))?;
        let (began, mut admitted, mut bytes) = (Instant::now(), Vec::with_capacity(parts.len()), 0);
        for ReceivedPart { tree, groups, .. } in &parts {
            admitted.push(tree.admit_groups(groups).await.map_err(|error| in_tree(tree, error))?);
            bytes += size_of_groups(groups).bytes;
        }
        if let (_, Outcome::Failed(error)) = self.submit(Work::Received(parts), bytes).await? {
            return Err(error);
        }
        self.0.metrics.received_wait.observe(began.elapsed().as_secs_f64());
        let mut applied = Vec::with_capacity(admitted.len());
        for groups in admitted {
            applied.push(groups.finish().await);
        }
        Ok(applied)
    }
}

fn committed(work: &Work, hlc: Hlc, outcomes: Vec<PartOutcome>) -> CommittedBatch {
    let (mut trees, mut written) = (BTreeMap::new(), None);
    for (tree, PartOutcome { has_records, answers }) in work.trees().into_iter().zip(outcomes) {
        let own = has_records.then(|| Version { hlc, origin: tree.identity().origin() });
        // Without a record, other sites would have nothing to confirm, and a token nothing to wait for.
        let version = own.unwrap_or_else(|| tree.stability().last_local_version());
        trees.insert(tree.identity().tree.clone(), Committed { version, appended: Vec::new(), answers });
        written = written.or(own);
    }
    CommittedBatch::of(trees, written)
}
