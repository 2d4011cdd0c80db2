//! [`RunFile`]: stores the [`RunHistory`] of a tree, and keeps it up to date.
//!
//! A missing or outdated history only detects less, so the tree continues after most failures and tries again. The exception
//! is the claim that writes are unsent, which must be withdrawn durably before any of them is sent.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};

use super::WriteHistory;
use super::history::RunHistory;
use crate::causal::{OriginMarks, Watermark};
use crate::disk::{read_whole, write_atomically};
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, PartitionId};
use crate::tree::snapshot::SnapshotName;
use crate::tree::write::loss_causes;
use crate::wal::{Mirror, TreeFile};

/// The run history of an open tree.
#[derive(Default)]
pub(crate) struct RunFile {
    history: RwLock<RunHistory>,
    /// Held while the history is changed and stored.
    storing: Mutex<()>,
    /// The same, for a tree with a mirror.
    mirroring: tokio::sync::Mutex<()>,
    /// Whether the last attempt to store the history has failed.
    is_unstored: AtomicBool,
    /// Whether this run created the log, which then cannot be a copy.
    pub(in crate::tree) is_new_log: AtomicBool,
}

impl<'a> WriteHistory<'a> {
    /// Records this start, so that an older copy is detected even after its log is trimmed. Call it once after the tree
    /// has opened, before it is replicated or written to.
    ///
    /// # Errors
    /// Fails if the tree is shutting down.
    pub async fn record_start(self) -> Result<(), Error> {
        self.record_start_boxed().await
    }

    #[inline(never)]
    fn record_start_boxed(self) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            if self.runs.is_new_log.load(Ordering::Relaxed) {
                return Ok(());
            }
            let tree = self.tree.clone();
            let stored = self.tasks.blocking(move || tree.history().load_history()).await?;
            *self.runs.history.write() = stored;
            let (first, marks) = (self.first_write_of_run().await, self.tree.own_marks());
            self.change_history(move |history| {
                if let Some(first) = first {
                    history.first_write(first);
                }
                history.start(marks);
            })
            .await
        })
    }

    /// Copies the timestamp of this run's first write from the log into the history. Call it before trimming.
    pub(in crate::tree) async fn record_first_write(self) -> Result<(), Error> {
        let Some(first) = self.first_write_of_run().await else { return Ok(()) };
        self.change_history(move |history| history.first_write(first)).await
    }

    /// Stores the history if that has failed before. Call it after trimming, which may have freed the space for it.
    pub(in crate::tree) async fn retry_run_history(self) -> Result<(), Error> {
        if !self.runs.is_unstored.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.change_history(|_| {}).await
    }

    /// Durably records that any local write may leave this site from now on.
    pub(super) async fn record_sending(self) -> Result<(), Error> {
        if self.runs.history.read().unsent_from.is_none() {
            return Ok(());
        }
        if let Some(mirror) = &self.tree.0.mirror {
            return self.mirror_history(mirror.clone(), |history| history.unsent_from = None).await;
        }
        let tree = self.tree.clone();
        let stored = self.tasks.blocking(move || {
            let _one = tree.0.runs.storing.lock();
            let mut history = tree.0.runs.history.read().clone();
            if history.unsent_from.take().is_some() {
                // Removing the file also works on a full disk, where only replication can release the log.
                tree.history().store_history(&history).or_else(|_| tree.history().remove_history())?;
                *tree.0.runs.history.write() = history;
            }
            Ok::<_, io::Error>(())
        });
        stored.await?.map_err(|error| {
            let message = format!("cannot write or remove {}; check the disk", self.history_path().display());
            Error::new(ErrorKind::Unavailable, message).with_source(error)
        })
    }

    /// Returns the partitions in which a peer's last write from this site is at a trimmed offset, and cannot be the
    /// write that this log had there.
    pub(in crate::tree) fn trimmed_conflicts(self, held: Option<&OriginMarks>) -> BTreeSet<PartitionId> {
        let (own, here) = (self.identity.origin(), self.tree.own_marks());
        let history = self.runs.history.read().clone();
        let conflicts = |&(partition, theirs): &(PartitionId, Watermark)| {
            // Lost writes that a seed has brought back are part of this site's history again.
            let floor = self.seeds.floor(own, partition);
            let is_recovered = theirs.next <= floor.next || theirs.hlc == floor.hlc;
            let is_trimmed = theirs.next <= self.storage.trimmed_end(own, partition);
            is_trimmed
                && !is_recovered
                && theirs.next < here.get(partition).next
                && history.contradicts(partition, theirs)
        };
        held.into_iter()
            .flat_map(OriginMarks::iter)
            .filter(conflicts)
            .map(|(partition, _)| partition)
            .collect()
    }

    /// Returns whether a timestamp lies between the last local write before a start and the first one after it.
    pub fn is_between_runs(self, hlc: Hlc) -> bool {
        self.runs.history.read().is_in_gap(hlc)
    }

    /// Reports a peer that has fallen off the log, if the history cannot vouch for its last write from this site either.
    pub(super) async fn note_unchecked_peer(self, last_held: Hlc) -> Result<(), Error> {
        let has_forgotten = self.runs.history.read().has_forgotten(last_held);
        if last_held > Hlc::ZERO && has_forgotten {
            let describe = || format!("{last_held}@{}", self.identity.cluster);
            self.tree.loss_notes().note(loss_causes::UNCHECKED_PEER.id, describe);
            self.tree.loss_notes().store().await?;
        }
        Ok(())
    }

    /// Returns a timestamp from which a peer cannot have had the writes in this log, although it has newer writes from
    /// this site. The peer is known to have had this log's write at `shared`.
    pub(in crate::tree) async fn unsent_since(
        self,
        held: Option<&OriginMarks>,
        shared: Hlc,
    ) -> Result<Option<Hlc>, Error> {
        self.record_first_write().await?;
        Ok(held.and_then(|held| self.runs.history.read().overlap_from(held, shared)))
    }

    /// Returns whether this site has lost writes that a peer has, and may have sent newer ones to other peers.
    pub(in crate::tree) fn has_sent_past_loss(self, held: Option<&OriginMarks>) -> bool {
        held.is_some_and(|held| self.runs.history.read().has_sent_after(held))
    }

    /// Returns the timestamp of the first local write since the recorded start, if the log has it.
    async fn first_write_of_run(self) -> Option<Hlc> {
        let (own, storage) = (self.identity.origin(), self.storage);
        let marks = self.runs.history.read().started_at.clone()?;
        let from = storage.first_uncovered(own, Some(&marks));
        // The next attempt reads the log again, so an error needs no handling.
        let first = self.first_own_write(from, Some(&marks)).await.ok()??;
        // If writes of the run are already trimmed, this is a later one.
        marks
            .iter()
            .all(|(partition, mark)| storage.trimmed_end(own, partition) <= mark.next)
            .then_some(first)
    }

    async fn change_history(
        self,
        change: impl FnOnce(&mut RunHistory) + Send + 'static,
    ) -> Result<(), Error> {
        if let Some(mirror) = &self.tree.0.mirror {
            return self.mirror_history(mirror.clone(), change).await;
        }
        let tree = self.tree.clone();
        let changed = self.tasks.blocking(move || {
            let _one = tree.0.runs.storing.lock();
            let mut history = tree.0.runs.history.read().clone();
            change(&mut history);
            let is_retry = tree.0.runs.is_unstored.load(Ordering::Relaxed);
            if !is_retry && history == *tree.0.runs.history.read() {
                return;
            }
            if let Err(error) = tree.history().store_history(&history)
                && !is_retry
            {
                let path = tree.history().history_path();
                tracing::warn!(path = %path.display(), %error, "cannot store the run history; continuing");
            }
            *tree.0.runs.history.write() = history;
        });
        changed.await
    }

    /// Changes the history through the mirror, even if the future is dropped.
    async fn mirror_history(
        self,
        mirror: Arc<dyn Mirror>,
        change: impl FnOnce(&mut RunHistory) + Send + 'static,
    ) -> Result<(), Error> {
        let tree = self.tree.clone();
        let mirrored = async move {
            let (runs, identity) = (&tree.0.runs, &tree.0.identity);
            let _one = runs.mirroring.lock().await;
            let before = runs.history.read().clone();
            let mut history = before.clone();
            change(&mut history);
            if history == before && !runs.is_unstored.load(Ordering::Relaxed) {
                return Ok(());
            }
            let contents = history.encode(identity.incarnation).into();
            let has_failed =
                mirror.write_file(&identity.tree, TreeFile::RunHistory, Some(contents)).await.is_err();
            runs.is_unstored.store(has_failed, Ordering::Relaxed);
            if has_failed {
                // A missing history only detects less, and a removal also works on a full disk.
                mirror.write_file(&identity.tree, TreeFile::RunHistory, None).await?;
            }
            *runs.history.write() = history;
            Ok(())
        };
        self.tasks.finish(format!("run history of {}", self.identity.tree), mirrored).await
    }

    fn history_path(self) -> PathBuf {
        self.tree.0.snapshots.dir().join(SnapshotName::RUN_HISTORY)
    }

    fn load_history(self) -> RunHistory {
        let path = self.history_path();
        let read = || read_whole(self.seeds.disk(), &path);
        let loaded = read().or_else(|_| read()).and_then(|bytes| {
            let decoded = RunHistory::decode(&bytes, self.identity.incarnation);
            decoded.map_err(|error| io::Error::other(error.to_string()))
        });
        loaded.unwrap_or_else(|error| {
            if error.kind() == io::ErrorKind::NotFound {
                return RunHistory::default();
            }
            tracing::warn!(path = %path.display(), %error, "cannot read the run history; starting a new one");
            RunHistory::after_damage(&self.tree.own_marks())
        })
    }

    fn store_history(self, history: &RunHistory) -> io::Result<()> {
        let disk = self.seeds.disk();
        let bytes = history.encode(self.identity.incarnation);
        let created = disk.create_dir_all(self.tree.0.snapshots.dir());
        let stored = created.and_then(|()| write_atomically(disk, &self.history_path(), &bytes));
        self.runs.is_unstored.store(stored.is_err(), Ordering::Relaxed);
        stored
    }

    fn remove_history(self) -> io::Result<()> {
        let (disk, dir, path) = (self.seeds.disk(), self.tree.0.snapshots.dir(), self.history_path());
        if disk.exists(&path)? {
            disk.remove(&path)?;
        }
        if disk.exists(dir)? { disk.sync_dir(dir) } else { Ok(()) }
    }
}
