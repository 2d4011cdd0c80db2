//! The task of a spool, which fills it from the scan and removes it when it is no longer needed.

use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::scan::SeedScan;
use super::spool::{END, Spool, SpoolHead, SpoolReader};
use crate::contract::LogView;
use crate::error::{Error, ErrorKind};
use crate::id::OriginTag;
use crate::tree::Tree;
use crate::tree::replication::seed::resume::RESUME_WINDOW;
use crate::tree::replication::seed::{SeedBook, Seeds};

/// The disk space that spools leave for the log. A seed can be sent without one, so this is generous.
const ROOM_LEFT: u64 = 32 * 1024 * 1024;
/// The number of chunks that are written before their reader is woken, and before the saved entries are measured.
const CHUNKS_PER_STEP: usize = 4;
/// The number of steps between syncs. One large sync at the end would delay those of the log.
const STEPS_PER_SYNC: u64 = 16;
/// How long writers wait for a step that hangs.
const STEP_PATIENCE: Duration = Duration::from_secs(5);
/// The factor by which the saved entries may exceed their limit while writers are being stopped.
const HEADROOM: usize = 4;
/// How often a complete spool is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Seeds<'_> {
    /// Starts to write a scan to a spool, and returns its reader. Returns the scan if the disk has no room for it.
    /// `header` is the encoded header of the seed.
    #[expect(clippy::result_large_err, reason = "the scan goes back to the caller, once for each seed")]
    pub(in crate::tree) async fn spool(
        self,
        scan: SeedScan,
        head: SpoolHead,
        header: &[u8],
    ) -> Result<SpoolReader, SeedScan> {
        let (seeds, spools) = (self.book.clone(), &self.book.spools);
        spools.release(Duration::ZERO, |receiver| head.receiver == Some(receiver));
        if spools.has_failed.swap(false, Ordering::SeqCst) {
            return Err(scan);
        }
        // The header has the time, so a spool of another run has another number.
        let salt = head.fingerprint.wrapping_add(spools.started.fetch_add(1, Ordering::SeqCst));
        let number = xxh3_64_with_seed(header, salt).max(1);
        let spilled = self.applied.read().spilled_bytes();
        // The basis of an incoming seed has to leave room for that seed.
        let is_basis = head.receiver == Some(self.identity.origin());
        let files = (self.tree.bytes_of_entries() + spilled) * if is_basis { 2 } else { 1 };
        let needed = files.saturating_add(self.room_after_spools());
        let tree = self.tree.clone();
        // The file must get its task even if the caller is dropped.
        let create = async move {
            let created = tree.0.tasks.blocking(move || {
                check_room(&seeds, needed)?;
                seeds.spools.create(seeds.disk(), number, head).map_err(cannot_write)
            });
            let spool = created.await??;
            tree.0.seeds.spools.open.lock().push(spool.clone());
            Ok((SpoolReader::new(spool.clone()), tree.seeds().keep_spool(spool)))
        };
        match self.tasks.finish(format!("spool of {}", self.identity.tree), create).await {
            Ok((reader, filler)) => {
                scan.entries.set_max_saved_bytes(scan.max_saved_bytes.saturating_mul(HEADROOM));
                filler.send(scan).map(|()| reader)
            }
            Err(error) if is_basis => {
                tracing::info!(tree = %self.identity.tree, %error, "receiving all rows of a snapshot");
                Err(scan)
            }
            Err(error) => {
                tracing::warn!(tree = %self.identity.tree, %error, "sending a snapshot without a file; it cannot resume");
                Err(scan)
            }
        }
    }

    /// Returns the free bytes that spools must leave for the log and for the next snapshot, without which the log cannot
    /// be trimmed. Nothing reserves them, so every spool keeps checking.
    fn room_after_spools(self) -> u64 {
        let (snapshot, limits) = (self.tree.bytes_of_entries(), self.limits);
        // A tree with values on disk needs more than that, or it refuses writes.
        let for_values =
            if limits.values_on_disk { snapshot.saturating_add(limits.value_reserve_bytes) } else { 0 };
        snapshot.max(limits.disk.reserved()).saturating_add(for_values).saturating_add(ROOM_LEFT)
    }

    /// Removes the files of the interrupted seeds whose receivers `is_done` selects. It is not called if there are none.
    pub fn release_seeds(self, is_done: &dyn Fn(OriginTag) -> bool) {
        self.book.spools.release(CHECK_INTERVAL, is_done);
    }

    /// Watches the spools that an earlier run completed, and removes the others.
    pub(in crate::tree) fn tend_spools(self) {
        let spools = &self.book.spools;
        let open = spools.open.lock().clone();
        open.into_iter().for_each(|spool| drop(self.keep_spool(spool)));
        let (leftovers, seeds) = (std::mem::take(&mut *spools.leftovers.lock()), self.book.clone());
        if !leftovers.is_empty() {
            // After a failure, the next start removes them.
            drop(
                self.tasks.begin_blocking(move || {
                    leftovers.iter().for_each(|path| drop(seeds.disk().remove(path)))
                }),
            );
        }
    }

    /// Starts the task of a spool. It first writes the scan that it is sent, if any.
    fn keep_spool(self, spool: Arc<Spool>) -> tokio::sync::oneshot::Sender<SeedScan> {
        let (filler, scan) = tokio::sync::oneshot::channel();
        let (weak, seeds, tasks) = (Arc::downgrade(&self.tree.0), self.book.clone(), self.tasks.clone());
        let name = self.identity.tree.clone();
        self.tasks.spawn(format!("spool of {name}"), async move {
            let keep = async {
                if let (Ok(scan), Some(tree)) = (scan.await, weak.upgrade().map(Tree))
                    && let Err(error) = tree.seeds().fill(&spool, scan).await
                {
                    if error.kind() == ErrorKind::Corrupt {
                        spool.written.set(Err(error.clone()));
                    }
                    spool.discard(&error.to_string());
                }
                while spool.discarded.run_until_cancelled(sleep(CHECK_INTERVAL)).await.is_some() {
                    let Some(tree) = weak.upgrade().map(Tree) else { return };
                    if let Some(reason) = tree.seeds().why_spool_is_useless(&spool).await {
                        tracing::info!(tree = %name, reason, "discarded the file of an outgoing snapshot");
                        spool.discard(reason);
                    }
                }
            };
            tasks.stop_token().run_until_cancelled(keep).await;
            if spool.discarded.is_cancelled() {
                seeds.spools.open.lock().retain(|open| !Arc::ptr_eq(open, &spool));
                if let Ok(Err(error)) =
                    tasks.blocking(move || seeds.spools.remove(seeds.disk(), &spool)).await
                {
                    tracing::warn!(tree = %name, %error, "cannot remove the file of an outgoing snapshot");
                }
            }
        });
        filler
    }

    /// Writes all chunks of a scan. Writers wait while it has saved too many entries.
    async fn fill(self, spool: &Arc<Spool>, mut scan: SeedScan) -> Result<(), Error> {
        let (mut pause, mut steps) = (None, 0_u64);
        while !spool.discarded.is_cancelled() {
            let is_behind = scan.entries.saved_bytes() > scan.max_saved_bytes;
            pause = is_behind.then(|| pause.take().unwrap_or_else(|| self.writer.pause()));
            steps += 1;
            let (seeds, spool, room) = (self.book.clone(), spool.clone(), self.room_after_spools());
            let mut step = self.tasks.begin_blocking(move || {
                let is_complete =
                    write_step(&seeds, &spool, &mut scan, room, steps.is_multiple_of(STEPS_PER_SYNC))?;
                Ok::<_, Error>((!is_complete).then_some(scan))
            });
            let rest = if let Ok(rest) = timeout(STEP_PATIENCE, &mut step).await {
                rest
            } else {
                pause = None;
                step.await
            };
            match rest?? {
                Some(rest) => scan = rest,
                None => break,
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn why_spool_is_useless(self, spool: &Spool) -> Option<&'static str> {
        let (seeds, needed) = (self.book.clone(), self.room_after_spools());
        if self.tasks.blocking(move || check_room(&seeds, needed)).await.is_ok_and(|room| room.is_err()) {
            return Some("the log and the next snapshot need its disk space");
        }
        let idle = spool.idle_since()?.elapsed();
        if spool.head.position < LogView::first(self.tree).lsn {
            Some("the log was trimmed past its position")
        } else {
            (idle >= RESUME_WINDOW).then_some("it has not resumed for a day")
        }
    }
}

/// Appends the next chunks to a spool, if that leaves `room` bytes free. Returns whether it is complete. Blocks.
fn write_step(
    seeds: &SeedBook,
    spool: &Spool,
    scan: &mut SeedScan,
    room: u64,
    syncs: bool,
) -> Result<bool, Error> {
    let mut chunks = Vec::new();
    let is_complete = loop {
        let Some(rows) = scan.next_chunk()? else { break true };
        chunks.push(rows.bytes);
        if chunks.len() == CHUNKS_PER_STEP {
            break false;
        }
    };
    chunks.extend(is_complete.then(|| END.to_vec()));
    let (at, length) = (spool.written.get()?, chunks.iter().map(|chunk| chunk.len() as u64).sum::<u64>());
    let write = || {
        check_room(seeds, length.saturating_add(room))?;
        let mut slices: Vec<IoSlice<'_>> = chunks.iter().map(|chunk| IoSlice::new(chunk)).collect();
        spool.file.write_all_at(&mut slices, at).map_err(cannot_write)?;
        spool.written.modify(|written| written.iter_mut().for_each(|end| *end = at + length));
        if is_complete {
            seeds.spools.complete(seeds.disk(), spool).map_err(cannot_write)
        } else if syncs {
            spool.file.sync_data().map_err(cannot_write)
        } else {
            Ok(())
        }
    };
    write().inspect_err(|_| seeds.spools.has_failed.store(true, Ordering::SeqCst))?;
    Ok(is_complete)
}

/// Checks that the disk has `needed` free bytes. Blocks.
fn check_room(seeds: &SeedBook, needed: u64) -> Result<(), Error> {
    // The directory of the spools may be on another disk, or may not exist yet.
    let available =
        seeds.disk().available(&seeds.spools.dir).or_else(|_| seeds.disk().available(seeds.dir()));
    let Some(free) = available.ok().flatten().filter(|free| *free < needed) else { return Ok(()) };
    let message = format!("{} needs {needed} free bytes, but has only {free}", seeds.spools.dir.display());
    Err(Error::new(ErrorKind::Unavailable, message))
}

fn cannot_write(error: std::io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, "cannot write the file of an outgoing snapshot").with_source(error)
}
