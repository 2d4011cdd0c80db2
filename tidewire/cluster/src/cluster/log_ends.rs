//! Notices a log that has become shorter while the site was not running.
//!
//! A log without its newest segment, or with only the start of it, looks like one that a crash has interrupted. The site
//! therefore stores the end of each log that has grown, once a second and at a clean shutdown. A stored end was already
//! durable, so no crash leaves a log shorter than that. A node gets its logs from the store, and does none of this.
//!
//! A loss is reported until peers have returned the writes, or until an operator accepts the log as it is.
//! A log that has lost all its segments is not opened at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::causal::{OriginMarks, Watermark};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, Offset, OriginTag, PartitionId, SeedNumber, TreeName};
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::record::Interest;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{ChangeView, Located, LogProgress, LogView, Tree};
use tidewire_core::wal::LogIdentity;

use super::cross_tree::{LastBatches, parse_pair};
use super::handle::Cluster;
use crate::cluster::findings::{Accepting, FindingSource, revision_of, tree_of};
use crate::status::causes::losses;
use crate::status::{HealthProblem, ProblemSubject};

/// How often the ends of growing logs are stored.
const STORE_EVERY: Duration = Duration::from_secs(1);
/// The longest pause between attempts while the metadata store fails.
const LONGEST_RETRY: Duration = Duration::from_secs(30);

/// Returns the key of a tree's stored end, if that cannot be decoded.
pub(super) async fn damaged_log_end(meta: &dyn MetaStore, tree: &TreeName) -> Result<Option<String>, Error> {
    let key = keys::LOG_END.of(tree);
    let stored = meta.get(&key).await?;
    Ok(stored.is_some_and(|bytes| LogEnd::decode(&bytes).is_none()).then_some(key))
}

/// The end of a log, and the writes that the tree had there.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LogEnd {
    cursor: Cursor,
    /// The number of records that a start has found missing, or 0.
    lost: u64,
    /// The site's own writes in each partition. Their offsets are reused after a loss, so a count would not do.
    own: Vec<Watermark>,
    /// The number of writes of each other site.
    others: BTreeMap<OriginTag, u64>,
}

impl LogEnd {
    fn at(standing: &LogProgress, site: OriginTag) -> Self {
        let watermarks = &standing.progress.watermarks;
        let own = watermarks.origin(site).into_iter().flat_map(OriginMarks::iter).map(|(_, mark)| mark);
        let others = watermarks.iter().filter(|(origin, _)| *origin != site);
        let others = others.map(|(origin, marks)| (origin, marks.covered())).collect();
        Self { cursor: standing.end, lost: 0, own: own.collect(), others }
    }

    fn of(tree: &Tree) -> Self {
        Self::at(&LogView::standing(tree), tree.identity().origin())
    }

    fn encode(&self) -> String {
        let pair = |first: u64, second: u64| format!("{first}:{second}");
        let own: Vec<_> = self.own.iter().map(|mark| pair(mark.next.get(), mark.hlc.get())).collect();
        let others: Vec<_> = self.others.iter().map(|(origin, count)| pair(origin.get(), *count)).collect();
        format!("{}\n{}\n{}\n{}\n", self.cursor, self.lost, own.join(" "), others.join(" "))
    }

    fn newest_own(&self) -> Hlc {
        self.own.iter().map(|mark| mark.hlc).max().unwrap_or_default()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let pairs = |line: &str| line.split_whitespace().map(parse_pair).collect::<Option<Vec<_>>>();
        let mut lines = std::str::from_utf8(bytes).ok()?.lines();
        let (cursor, lost) = (lines.next()?.parse().ok()?, lines.next()?.parse().ok()?);
        let (own, others) = (pairs(lines.next()?)?.into_iter(), pairs(lines.next()?)?.into_iter());
        // The remaining lines belong to `LastBatches`.
        lines.all(|line| parse_pair(line).is_some()).then(|| Self {
            cursor,
            lost,
            own: own.map(|(next, hlc)| Watermark { next: Offset::new(next), hlc: Hlc::new(hlc) }).collect(),
            others: others.map(|(origin, count)| (OriginTag::new(origin), count)).collect(),
        })
    }

    /// Returns what a log lacks of this stored end, if it was opened with the end `found`.
    fn loss(mut self, found: &Self) -> Option<Self> {
        if self.lost > 0 {
            return Some(self);
        }
        let is_same_log = self.cursor.incarnation == found.cursor.incarnation;
        let kept = if is_same_log { found.cursor.lsn.get() } else { 0 };
        self.lost = self.cursor.lsn.get().checked_sub(kept).filter(|lost| *lost > 0)?;
        let count = |end: &Self| end.own.iter().map(|mark| mark.next.get()).sum::<u64>();
        let kept_own = if is_same_log { count(found) } else { 0 };
        if count(&self) <= kept_own {
            self.own.clear();
        }
        Some(self)
    }

    /// Returns whether a seed has brought back the site's own writes. The test is that of a peer which has them all.
    async fn has_own_writes(&self, tree: &Tree) -> bool {
        let identity = tree.identity();
        let mut marks = OriginMarks::new(identity.incarnation, identity.partitions);
        for (partition, mark) in (0..identity.partitions).zip(&self.own) {
            marks.advance(PartitionId::new(partition), mark.next, mark.hlc);
        }
        self.cursor.incarnation == identity.incarnation
            && matches!(
                tree.locate_peer(Some(&marks), Hlc::ZERO, &Interest::all()).await,
                Ok(Located::At(_) | Located::FellOff { .. })
            )
    }

    fn problem(&self, tree: &TreeName) -> HealthProblem {
        let revision = revision_of((self.cursor.to_string(), self.lost));
        losses::LOG_SHORTENED.finding(ProblemSubject::of_tree(tree), revision, &[("count", &self.lost)])
    }
}

/// A log that lacks writes which it once had.
#[derive(Clone)]
struct ShortenedLog {
    /// The earlier end. Its own writes are cleared once the tree has them.
    end: LogEnd,
    /// The tree's last seed and whether it waited for another, when its own writes were last looked for.
    searched_at: Option<(SeedNumber, bool)>,
}

impl ShortenedLog {
    async fn is_recovered(&mut self, tree: &Tree) -> bool {
        let seeds = Some((tree.seeded(), tree.seed_wish().is_some()));
        if !self.end.own.is_empty()
            && std::mem::replace(&mut self.searched_at, seeds) != seeds
            && self.end.has_own_writes(tree).await
        {
            self.end.own.clear();
        }
        let here = LogEnd::of(tree).others;
        let has_all = |(origin, count): (&OriginTag, &u64)| here.get(origin).unwrap_or(&0) >= count;
        self.end.own.is_empty() && self.end.others.iter().all(has_all)
    }
}

/// What a site knows about the ends of its logs.
#[derive(Default)]
pub(super) struct LogEnds {
    /// The stored end of each log, or `None` if a loss is stored. The lock is held until a commit returns, so no end is
    /// stored for a deleted tree.
    pub(super) stored: tokio::sync::Mutex<SmallMap<TreeName, Option<Cursor>>>,
    shortened: Mutex<SmallMap<TreeName, ShortenedLog>>,
    pub(super) last_batches: Mutex<LastBatches>,
}

impl LogEnds {
    fn put(&self, name: &TreeName, end: &LogEnd) -> MetaChange {
        MetaChange::put(keys::LOG_END.of(name), self.last_batches.lock().encode_with(name, end.encode()))
    }

    /// Forgets a tree that is no longer open.
    pub(super) async fn forget(&self, tree: &TreeName) {
        self.stored.lock().await.remove(tree);
        self.shortened.lock().remove(tree);
    }

    pub(super) fn is_shortened(&self, tree: &TreeName) -> bool {
        self.shortened.lock().contains_key(tree)
    }
}

impl Cluster {
    /// Fails with `Corrupt` if a log has no segments although it once had some.
    ///
    /// A crash during the creation of a log also leaves only its manifest. Such a log has never been open, so it has no
    /// stored end, and its manifest names no other site.
    pub(super) async fn check_log_has_segments(&self, tree: &TreeName) -> Result<(), Error> {
        if self.0.context.node.is_some() {
            return Ok(());
        }
        let (disk, dir) = (self.0.context.disk.clone(), self.0.context.directory.tree(tree.as_str()));
        let wal = dir.join("wal");
        // Opening the log reports the files that cannot be read.
        let lone_manifest = move || match LogIdentity::has_segments(disk.as_ref(), &wal) {
            Ok(false) => LogIdentity::load(disk.as_ref(), &wal).ok().flatten(),
            Ok(true) | Err(_) => None,
        };
        let Some(manifest) = self.0.context.tasks.blocking(lone_manifest).await? else { return Ok(()) };
        let stored = self.0.context.meta.get(&keys::LOG_END.of(tree)).await?;
        // An end that cannot be decoded also shows that a log has been open.
        let is_own = |end: LogEnd| end.cursor.incarnation == manifest.incarnation;
        let has_end = stored.is_some_and(|bytes| LogEnd::decode(&bytes).is_none_or(is_own));
        if !has_end && manifest.origins.is_empty() {
            return Ok(());
        }
        let message = format!(
            "{} has lost all its segments: the log of this tree is missing; restore the tree's directory from a \
             copy, or move it away and start once with `tidewire serve --rejoin`; if no peer has the tree, omit \
             that option to continue with an empty one",
            dir.join("wal").display()
        );
        Err(Error::new(ErrorKind::Corrupt, message))
    }

    /// Compares a tree with its stored end. `opened` is its state before it could write anything.
    pub(super) async fn check_log_end(&self, tree: &Tree, opened: &LogProgress) -> Result<(), Error> {
        if self.0.context.node.is_some() {
            return Ok(());
        }
        let (name, ends) = (&tree.identity().tree, &self.0.log_ends);
        let found = LogEnd::at(opened, tree.identity().origin());
        ends.last_batches.lock().note_opened(name.tag(), found.newest_own());
        let (meta, key) = (self.0.context.meta.clone(), keys::LOG_END.of(name));
        let bytes = meta.get(&key).await?.unwrap_or_default();
        ends.last_batches.lock().load(name.tag(), &bytes);
        // `discard_damaged_records` reports an end that cannot be decoded.
        let Some(stored) = LogEnd::decode(&bytes) else { return Ok(()) };
        tree.partners().set_recorded_end(stored.newest_own());
        let cursor = stored.cursor;
        let Some(end) = stored.loss(&found) else {
            ends.stored.lock().await.insert(name.clone(), Some(cursor));
            return Ok(());
        };
        tracing::error!(tree = %name, records = end.lost, "the log is shorter than it was in an earlier run");
        // The log may have grown past its old end by the next crash. A full disk must not prevent the start, though.
        let committed = meta.commit(vec![ends.put(name, &end)]).await;
        if let Err(error) = &committed {
            tracing::warn!(tree = %name, %error, "cannot store that the log was shortened");
        }
        ends.stored.lock().await.insert(name.clone(), committed.is_err().then_some(cursor));
        ends.shortened.lock().insert(name.clone(), ShortenedLog { end, searched_at: None });
        Ok(())
    }

    /// Starts the task that stores the ends, and notices when lost writes are back.
    pub(super) fn watch_log_ends(&self) {
        if self.0.context.node.is_some() {
            return;
        }
        let inner = Arc::downgrade(&self.0);
        let mut rounds =
            self.0.context.tasks.background_loop(STORE_EVERY).with_backoff(STORE_EVERY, LONGEST_RETRY);
        self.0.context.tasks.spawn_until_stopped("ends of the logs", async move {
            while let Some(cluster) = rounds.next_round_with(&inner).await.map(Cluster) {
                cluster.note_recovered_logs().await;
                // A failing metadata store also stops the clock, which health reports.
                if cluster.store_log_ends().await { rounds.succeeded() } else { rounds.failed() }
            }
        });
    }

    async fn note_recovered_logs(&self) {
        let shortened = self.0.log_ends.shortened.lock().clone();
        for (name, mut log) in shortened {
            let Some(tree) = self.find_tree(name.as_str()) else { continue };
            if log.is_recovered(&tree).await {
                tracing::info!(tree = %name, "peers have returned the writes that the log had lost");
                self.0.log_ends.shortened.lock().remove(&name);
            } else if let Some(known) = self.0.log_ends.shortened.lock().get_mut(&name) {
                *known = log;
            }
        }
    }

    /// Stores the ends that have changed, and the losses that a start could not store. Returns whether it succeeded.
    async fn store_log_ends(&self) -> bool {
        let ends = &self.0.log_ends;
        let mut stored = ends.stored.lock().await;
        let has_changed = |tree: &Tree| {
            let (name, end) = (&tree.identity().tree, LogView::end(tree));
            if ends.is_shortened(name) {
                return stored.get(name) != Some(&None);
            }
            stored.get(name).map_or(end.lsn.get() > 0, |stored| *stored != Some(end))
        };
        let trees = self.trees().into_iter().filter(has_changed);
        let end_of = |tree: Tree| {
            let name = tree.identity().tree.clone();
            let loss = ends.shortened.lock().get(&name).map(|log| log.end.clone());
            (name, loss.unwrap_or_else(|| LogEnd::of(&tree)))
        };
        let changed: Vec<_> = trees.map(end_of).collect();
        if changed.is_empty() {
            return true;
        }
        let puts = changed.iter().map(|(name, end)| ends.put(name, end));
        if let Err(error) = self.0.context.meta.commit(puts.collect()).await {
            tracing::debug!(%error, "cannot store the ends of the logs");
            return false;
        }
        stored.extend(changed.into_iter().map(|(name, end)| (name, (end.lost == 0).then_some(end.cursor))));
        true
    }

    /// Stores the end of each log, after the trees have stopped.
    pub(super) async fn store_final_log_ends(&self) {
        if self.0.context.node.is_none() {
            let _stored =
                tokio::time::timeout(self.0.context.limits.commit_deadline(), self.store_log_ends()).await;
        }
    }
}

/// The open trees whose logs lack writes that they once had. Accepting takes such a log as it is now.
pub(super) struct ShortenedLogs;

impl FindingSource for ShortenedLogs {
    fn list(&self, cluster: &Cluster) -> Vec<HealthProblem> {
        let shortened = cluster.0.log_ends.shortened.lock();
        let open = shortened.iter().filter(|(name, _)| cluster.find_tree(name.as_str()).is_some());
        open.map(|(name, log)| log.end.problem(name)).collect()
    }

    fn accept<'a>(&'a self, cluster: &'a Cluster, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let Some(tree) = tree_of(cluster, problem) else { return Ok(false) };
            let (name, ends) = (&tree.identity().tree, &cluster.0.log_ends);
            let mut stored = ends.stored.lock().await;
            if !ends.is_shortened(name) {
                return Ok(false);
            }
            let end = LogEnd::of(&tree);
            cluster.0.context.meta.commit(vec![ends.put(name, &end)]).await?;
            stored.insert(name.clone(), Some(end.cursor));
            Ok(ends.shortened.lock().remove(name).is_some())
        })
    }
}
