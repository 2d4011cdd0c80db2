//! Notices a log that has become shorter while the site was not running.
//!
//! A log without its newest segment, or with only the start of it, looks like one that a crash has interrupted. The site
//! therefore stores the end of each log that has grown, once a second and at a clean shutdown. A stored end was already
//! durable, so no crash leaves a log shorter than that. A node gets its logs from the store, and does none of this.
//!
//! A loss is reported until peers have returned the writes, or until an operator accepts the log as it is.
//! A log that has lost all its segments is not opened at all.

mod last_batches;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::tree::{LogProgress, LogView, Tree};
use tidewire_core::wal::LogIdentity;

use self::last_batches::LastBatches;
use super::context::SiteContext;
use super::site_tree::log_end::{LogEnd, LogEndState, ShortenedLog};
use super::site_tree::{SiteTree, TreeTable};
use crate::cluster::findings::{Accepting, FindingSource};
use crate::status::HealthProblem;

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

/// What a site knows about the ends of its logs.
pub(crate) struct LogEnds {
    context: Arc<SiteContext>,
    trees: Arc<TreeTable>,
    /// Held until a commit of ends returns, so that none is stored for a deleted tree.
    pub(super) storing: tokio::sync::Mutex<()>,
    pub(super) last_batches: Mutex<LastBatches>,
}

impl LogEnds {
    pub(in crate::cluster) fn new(context: &Arc<SiteContext>, trees: &Arc<TreeTable>) -> Self {
        Self {
            context: context.clone(),
            trees: trees.clone(),
            storing: tokio::sync::Mutex::default(),
            last_batches: Mutex::default(),
        }
    }

    fn put(&self, name: &TreeName, end: &LogEnd) -> MetaChange {
        MetaChange::put(keys::LOG_END.of(name), self.last_batches.lock().encode_with(name, end.encode()))
    }

    /// Fails with `Corrupt` if a log has no segments although it once had some.
    ///
    /// A crash during the creation of a log also leaves only its manifest. Such a log has never been open, so it has no
    /// stored end, and its manifest names no other site.
    pub(super) async fn check_log_has_segments(&self, tree: &TreeName) -> Result<(), Error> {
        if self.context.node.is_some() {
            return Ok(());
        }
        let (disk, dir) = (self.context.disk.clone(), self.context.directory.tree(tree.as_str()));
        let wal = dir.join("wal");
        // Opening the log reports the files that cannot be read.
        let lone_manifest = move || match LogIdentity::has_segments(disk.as_ref(), &wal) {
            Ok(false) => LogIdentity::load(disk.as_ref(), &wal).ok().flatten(),
            Ok(true) | Err(_) => None,
        };
        let Some(manifest) = self.context.tasks.blocking(lone_manifest).await? else { return Ok(()) };
        let stored = self.context.meta.get(&keys::LOG_END.of(tree)).await?;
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
    pub(super) async fn check_log_end(
        &self,
        tree: &Tree,
        opened: &LogProgress,
    ) -> Result<LogEndState, Error> {
        if self.context.node.is_some() {
            return Ok(LogEndState::default());
        }
        let name = &tree.identity().tree;
        let found = LogEnd::at(opened, tree.identity().origin());
        self.last_batches.lock().note_opened(name.tag(), found.newest_own());
        let (meta, key) = (self.context.meta.clone(), keys::LOG_END.of(name));
        let bytes = meta.get(&key).await?.unwrap_or_default();
        self.last_batches.lock().load(name.tag(), &bytes);
        // `discard_damaged_records` reports an end that cannot be decoded.
        let Some(stored) = LogEnd::decode(&bytes) else { return Ok(LogEndState::default()) };
        tree.partners().set_recorded_end(stored.newest_own());
        let cursor = stored.cursor;
        let Some(end) = stored.loss(&found) else {
            return Ok(LogEndState { stored: Some(Some(cursor)), shortened: None });
        };
        tracing::error!(tree = %name, records = end.lost, "the log is shorter than it was in an earlier run");
        // The log may have grown past its old end by the next crash. A full disk must not prevent the start, though.
        let committed = meta.commit(vec![self.put(name, &end)]).await;
        if let Err(error) = &committed {
            tracing::warn!(tree = %name, %error, "cannot store that the log was shortened");
        }
        let stored = Some(committed.is_err().then_some(cursor));
        Ok(LogEndState { stored, shortened: Some(ShortenedLog { end, searched_at: None }) })
    }

    /// Starts the task that stores the ends, and notices when lost writes are back.
    pub(super) fn watch_log_ends(self: &Arc<Self>) {
        if self.context.node.is_some() {
            return;
        }
        let weak = Arc::downgrade(self);
        let mut rounds =
            self.context.tasks.background_loop(STORE_EVERY).with_backoff(STORE_EVERY, LONGEST_RETRY);
        self.context.tasks.spawn_until_stopped("ends of the logs", async move {
            while let Some(log_ends) = rounds.next_round_with(&weak).await {
                log_ends.note_recovered_logs().await;
                // A failing metadata store also stops the clock, which health reports.
                if log_ends.store_log_ends().await { rounds.succeeded() } else { rounds.failed() }
            }
        });
    }

    async fn note_recovered_logs(&self) {
        for site_tree in self.trees.open_where(SiteTree::is_log_shortened) {
            let Some(mut log) = site_tree.log_end.lock().shortened.clone() else { continue };
            if log.is_recovered(&site_tree.tree).await {
                tracing::info!(tree = %site_tree.name(), "peers have returned the writes that the log had lost");
                site_tree.log_end.lock().shortened = None;
            } else if let Some(known) = &mut site_tree.log_end.lock().shortened {
                *known = log;
            }
        }
    }

    /// Stores the ends that have changed, and the losses that a start could not store. Returns whether it succeeded.
    async fn store_log_ends(&self) -> bool {
        let _one = self.storing.lock().await;
        let has_changed = |site_tree: &Arc<SiteTree>| {
            let (end, known) = (LogView::end(&site_tree.tree), site_tree.log_end.lock());
            if known.shortened.is_some() {
                return known.stored != Some(None);
            }
            known.stored.map_or(end.lsn.get() > 0, |stored| stored != Some(end))
        };
        let with_end = |site_tree: Arc<SiteTree>| {
            let loss = site_tree.log_end.lock().shortened.as_ref().map(|log| log.end.clone());
            (loss.unwrap_or_else(|| LogEnd::of(&site_tree.tree)), site_tree)
        };
        let changed: Vec<_> = self.trees.open().into_iter().filter(has_changed).map(with_end).collect();
        if changed.is_empty() {
            return true;
        }
        let puts = changed.iter().map(|(end, site_tree)| self.put(site_tree.name(), end));
        if let Err(error) = self.context.meta.commit(puts.collect()).await {
            tracing::debug!(%error, "cannot store the ends of the logs");
            return false;
        }
        for (end, site_tree) in changed {
            site_tree.log_end.lock().stored = Some((end.lost == 0).then_some(end.cursor));
        }
        true
    }

    /// Stores the end of each log, after the trees have stopped.
    pub(super) async fn store_final_log_ends(&self) {
        if self.context.node.is_none() {
            let _stored =
                tokio::time::timeout(self.context.limits.commit_deadline(), self.store_log_ends()).await;
        }
    }
}

impl FindingSource for LogEnds {
    fn list(&self) -> Vec<HealthProblem> {
        let problem = |site_tree: &Arc<SiteTree>| {
            Some(site_tree.log_end.lock().shortened.as_ref()?.end.problem(site_tree.name()))
        };
        self.trees.open_where(SiteTree::is_log_shortened).iter().filter_map(problem).collect()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let _one = self.storing.lock().await;
            let site_tree = problem.subject.tree.as_deref().and_then(|name| self.trees.get(name));
            let Some(site_tree) = site_tree.filter(|site_tree| site_tree.is_log_shortened()) else {
                return Ok(false);
            };
            let (name, end) = (site_tree.name(), LogEnd::of(&site_tree.tree));
            self.context.meta.commit(vec![self.put(name, &end)]).await?;
            let mut known = site_tree.log_end.lock();
            known.stored = Some(Some(end.cursor));
            Ok(known.shortened.take().is_some())
        })
    }
}
