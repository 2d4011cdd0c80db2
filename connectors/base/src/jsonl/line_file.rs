//! [`LineFile`]: the file that one sink appends to. Other programs may read, move, truncate or remove it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::disk::{Disk, DiskFile, OpenMode};
use tidewire_core::sink::Findings;
use tokio::time::Instant;

use super::causes::ROTATED_LINES;
use super::file_tail::FileTail;
use super::kept_lines::{KeptLines, LineKind};
use super::last_line::{self, LinePrefixes};
use super::tail_note::TailNote;

/// How many times a sync is attempted on a file that keeps being moved or truncated, before it fails.
const ATTEMPTS: usize = 10;

/// The file at a path. Invariant: after an error nothing more is written until [`open`](Self::open), because the
/// durability of earlier lines is then unknown.
pub(super) struct LineFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    kept: Mutex<KeptLines>,
    held: Mutex<Option<Held>>,
    /// The tail at the last sync, unless that file was moved. Like the durable lines in `kept`, it outlasts a run.
    synced: Mutex<Option<FileTail>>,
    /// A handle without a lock, which tells a move from a deletion after the run has ended.
    last_file: Mutex<Option<Arc<dyn DiskFile>>>,
    findings: Mutex<Findings>,
}

/// The open file. It may have been moved away from the path since it was opened.
struct Held {
    /// The prefixes of the sink's lines, used to detect a torn one. `None` if the sink has not written here before.
    own: Option<LinePrefixes>,
    file: Arc<dyn DiskFile>,
    /// The end of the newest line. If the file lacks it, it was truncated.
    tail: FileTail,
}

impl Held {
    fn is_cut(&self) -> io::Result<bool> {
        Ok(!self.tail.is_in(self.file.as_ref())?)
    }
}

impl LineFile {
    pub(super) fn new(disk: Arc<dyn Disk>, path: PathBuf) -> Self {
        Self {
            disk,
            path,
            kept: Mutex::default(),
            held: Mutex::default(),
            synced: Mutex::default(),
            last_file: Mutex::default(),
            findings: Mutex::default(),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the sink's file was moved here from `before`, judging by the prefix of its last line.
    pub(super) fn was_at(&self, before: &Path, beginning: &LinePrefixes) -> io::Result<bool> {
        if !before.is_absolute() || self.disk.exists(before)? || !self.disk.exists(&self.path)? {
            return Ok(false);
        }
        last_line::is_of(self.disk.open(&self.path, OpenMode::Read)?.as_ref(), beginning)
    }

    /// Opens or creates the file and repairs its last line. A torn line of the sink is removed and written again later.
    pub(super) fn open(&self, own: Option<LinePrefixes>, findings: Findings) -> io::Result<()> {
        let mut held = self.held.lock();
        let earlier = TailNote::load(&findings);
        *self.findings.lock() = findings;
        *held = None; // an earlier run may hold it still
        if own.is_none() {
            *self.kept.lock() = KeptLines::default(); // the sink starts over
        } else if self.next_look().is_none() {
            self.kept.lock().set_earlier(earlier, Instant::now());
        }
        self.kept.lock().carry_over(Instant::now());
        self.check_move();
        self.check_earlier_lines(own.as_ref())?;
        if self.disk.exists(&self.repeat_marker()).unwrap_or(false) {
            let _ = self.disk.remove(&self.repeat_marker());
        }
        let is_cut = self.lacks_recent_lines()?;
        *self.last_file.lock() = None; // frees the space of a deleted file
        let mut opened = Some(self.hold(own, None)?);
        if is_cut {
            self.write_again(&mut opened)
                .and_then(|()| self.sync_held(&mut opened))
                .inspect_err(|_| self.report_loss("could not write"))?;
        } else if let Some(open) = &mut opened
            && let Some(tail) = self.synced.lock().clone()
            && tail.is_in(open.file.as_ref())?
        {
            open.tail = tail;
        }
        *held = opened;
        self.note_tail();
        Ok(())
    }

    /// Reports a loss if the last lines of an earlier process are neither in the file nor in a rotated copy. A file that
    /// is gone was not truncated.
    ///
    /// A run that has not written yet passes the prefixes of its `own` lines. If the file ends with such a line, the
    /// earlier process has repaired the truncation itself, or it ran on another node and had a file of its own.
    fn check_earlier_lines(&self, own: Option<&LinePrefixes>) -> io::Result<()> {
        let Some(tail) = self.kept.lock().earlier() else { return Ok(()) };
        if self.disk.exists(&self.path)? {
            let file = self.disk.open(&self.path, OpenMode::Read)?;
            if tail.is_in(file.as_ref())? {
                return Ok(());
            }
            let has_own_lines = own.map_or(Ok(false), |own| last_line::is_of(file.as_ref(), own))?;
            let is_repaired = has_own_lines && !self.may_have_been_repeating();
            if !is_repaired && !tail.is_in_copy(self.disk.as_ref(), self.dir(), &self.path) {
                self.report_loss("had stopped just after a write");
            }
        }
        self.kept.lock().set_earlier(None, Instant::now());
        Ok(())
    }

    /// Whether the marker exists, or cannot be created, in which case its absence proves nothing.
    fn may_have_been_repeating(&self) -> bool {
        let is_created = self.disk.open(&self.repeat_marker(), OpenMode::CreateNew).is_ok();
        if is_created {
            let _ = self.disk.remove(&self.repeat_marker());
        }
        !is_created
    }

    /// Creates the marker. Returns false if the directory never allows that, which the next process then notices too.
    fn mark_repeating(&self) -> io::Result<bool> {
        use io::ErrorKind::{AlreadyExists, InvalidFilename, PermissionDenied, ReadOnlyFilesystem};
        if let Err(error) = self.disk.open(&self.repeat_marker(), OpenMode::CreateNew) {
            match error.kind() {
                AlreadyExists => {}
                PermissionDenied | ReadOnlyFilesystem | InvalidFilename => return Ok(false),
                _ => return Err(error),
            }
        }
        self.disk.sync_dir(self.dir()).map(|()| true)
    }

    /// Checks the last lines of a sink that another site has taken over. It may no longer repeat them, so they are
    /// treated like those of an earlier process.
    pub(super) fn look_as_standby(&self, own: &LinePrefixes, findings: Findings) {
        let _held = self.held.lock();
        let was_writing = self.synced.lock().take().is_some();
        if was_writing || self.kept.lock().earlier().is_none() {
            let mut kept = KeptLines::default();
            kept.set_earlier(TailNote::load(&findings), Instant::now());
            *self.kept.lock() = kept;
        }
        *self.findings.lock() = findings;
        self.check_move();
        if self.check_earlier_lines(Some(own)).is_err() {
            self.report_loss("could not read its last lines");
        }
        self.kept.lock().forget(Instant::now());
        if self.next_look().is_none() {
            *self.last_file.lock() = None;
        }
        self.note_tail();
    }

    /// Tells the next process where the recent lines end, or that no changes are among them.
    fn note_tail(&self) {
        let synced = self.synced.lock().as_ref().and_then(FileTail::note);
        let earlier = self.kept.lock().earlier();
        let tail = synced.or(earlier).filter(|_| self.kept.lock().has_recent_changes());
        TailNote::store(tail, &self.findings.lock());
    }

    /// Returns the path of an empty file that exists while durable lines are repeated. Without it, a file that has only
    /// some of them would look complete after a crash.
    fn repeat_marker(&self) -> PathBuf {
        self.dir().join(format!(".{}.repeating", self.path.file_name().unwrap_or_default().to_string_lossy()))
    }

    fn dir(&self) -> &Path {
        self.path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Closes the file. Recent lines that it has lost are written again or reported, because there may be no next run.
    pub(super) fn close(&self) -> io::Result<()> {
        let mut held = self.held.lock();
        let checked =
            if held.is_some() && self.next_look().is_some() { self.look_at(&mut held) } else { Ok(()) };
        let has_failed = held.take().is_none() || checked.is_err();
        self.check_move();
        if self.next_look().is_none() {
            *self.last_file.lock() = None;
        }
        if has_failed && self.lacks_recent_lines().unwrap_or(true) {
            self.report_loss("could not write");
        }
        self.note_tail();
        checked
    }

    /// Stops expecting the durable lines at the path if the file that has them was moved.
    fn check_move(&self) {
        let Some(file) = self.last_file.lock().clone() else { return };
        if matches!((file.is_at(&self.path), file.has_name()), (Ok(false), Ok(true))) {
            self.kept.lock().set_earlier(None, Instant::now());
            *self.synced.lock() = None;
        }
    }

    /// Whether durable lines are kept that the file at the path no longer has.
    fn lacks_recent_lines(&self) -> io::Result<bool> {
        let synced = self.synced.lock().clone();
        let Some(tail) = synced.filter(|_| self.next_look().is_some()) else { return Ok(false) };
        Ok(!self.disk.exists(&self.path)?
            || !tail.is_in(self.disk.open(&self.path, OpenMode::Read)?.as_ref())?)
    }

    fn report_loss(&self, reason: &str) {
        self.findings.lock().raise(&ROTATED_LINES, &[("reason", &reason)]);
    }

    /// Appends lines.
    pub(super) fn append(&self, lines: Bytes, kind: LineKind) -> io::Result<()> {
        self.work(|held| {
            self.kept.lock().push(lines.clone(), kind);
            let Some(open) = held else { return Err(failed_before()) };
            if open.is_cut()? {
                return self.write_again(held); // older lines first
            }
            if open.file.len()? > open.tail.end {
                last_line::finish(open.file.as_ref())?; // somebody else wrote something
            }
            let tail = FileTail::append(open.file.as_ref(), &lines)?;
            if tail.end != open.tail.end + lines.len() as u64 && open.is_cut()? {
                return self.write_again(held); // truncated between the check and the write
            }
            open.tail = tail;
            Ok(())
        })
    }

    /// Makes the lines durable in the file that is currently at the path. If the file was replaced or truncated, they
    /// are written again. The caller calls [`settle`](Self::settle) once it has received the result.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.work(|held| self.sync_held(held))
    }

    fn sync_held(&self, held: &mut Option<Held>) -> io::Result<()> {
        for _ in 0..ATTEMPTS {
            let Some(open) = held else { return Err(failed_before()) };
            open.file.sync_data()?;
            if open.file.is_at(&self.path)? && !open.is_cut()? {
                *self.synced.lock() = Some(open.tail.clone());
                return Ok(());
            }
            self.write_again(held)?;
        }
        Err(io::Error::other("the file keeps being moved or truncated while it is written"))
    }

    /// Everything that was appended is known to be durable.
    pub(super) fn settle(&self) {
        self.kept.lock().settle(Instant::now());
        self.note_tail();
    }

    /// Whether the unsynced lines have reached their limit.
    pub(super) fn must_sync(&self) -> bool {
        self.kept.lock().must_sync()
    }

    /// Returns when to check whether the file was truncated or removed after a sync, or `None` if no lines are kept.
    pub(super) fn next_look(&self) -> Option<Instant> {
        self.kept.lock().until()
    }

    /// Rewrites the recent lines if the file was truncated or removed soon after a sync.
    pub(super) fn look(&self) -> io::Result<()> {
        self.work(|held| self.look_at(held))
    }

    fn look_at(&self, held: &mut Option<Held>) -> io::Result<()> {
        let Some(open) = held else { return Err(failed_before()) };
        if open.is_cut()? || !open.file.has_name()? {
            self.sync_held(held)?;
        }
        self.kept.lock().forget(Instant::now());
        self.note_tail();
        Ok(())
    }

    fn work(&self, work: impl FnOnce(&mut Option<Held>) -> io::Result<()>) -> io::Result<()> {
        let mut held = self.held.lock();
        let done = work(&mut held);
        if done.is_err() {
            // Do this even if the caller was cancelled, so that the next call does not report success.
            *held = None;
        }
        done
    }

    /// Continues in the file that is currently at the path. A moved file contains all durable lines. A file that was
    /// truncated, removed or replaced may have been copied before the newest lines were written.
    fn write_again(&self, held: &mut Option<Held>) -> io::Result<()> {
        let Some(Held { own, file, .. }) = held.take() else { return Err(failed_before()) };
        let is_same = file.is_at(&self.path)?;
        let is_moved = !is_same && file.has_name()?;
        if is_moved {
            *self.synced.lock() = None;
            self.kept.lock().set_earlier(None, Instant::now());
        } else if self.kept.lock().has_overflowed() {
            self.report_loss("was writing more lines than it can repeat");
        }
        self.check_earlier_lines(None)?;
        let lines = if is_moved { self.kept.lock().unsynced() } else { self.kept.lock().all() };
        let before = (!is_same).then_some(file); // the same one is let go, because it is held only once
        let mut new = self.hold(own, before.as_deref())?;
        // The lines are repeated even if the sink may not create files in the directory.
        let is_marked = !is_moved && self.next_look().is_some() && self.mark_repeating()?;
        for lines in lines {
            new.tail = FileTail::append(new.file.as_ref(), &lines)?;
        }
        if is_marked {
            new.file.sync_data()?;
            let _ = self.disk.remove(&self.repeat_marker());
        }
        *held = Some(new);
        tracing::info!(
            path = %self.path.display(),
            "the file was moved, removed or truncated; writing continues at the same path"
        );
        Ok(())
    }

    /// Opens the file at the path, or creates it with the permissions of the previous file.
    fn hold(&self, own: Option<LinePrefixes>, before: Option<&dyn DiskFile>) -> io::Result<Held> {
        let dir = self.dir();
        let is_new = !self.disk.exists(&self.path)?;
        if is_new {
            self.disk.create_dir_all(dir)?;
        }
        let file = self.disk.open_to_append(&self.path)?;
        if is_new {
            // Some file systems have no permissions. Writing the lines matters more, so errors are ignored.
            drop(before.map(|before| before.share_rights(&self.path)));
        }
        if is_new || before.is_some() {
            self.disk.sync_dir(dir)?; // also for a file that somebody else put there
        }
        last_line::mend(file.as_ref(), own.as_ref())?;
        // Without this handle, a move counts as a deletion, which only repeats lines.
        *self.last_file.lock() = self.disk.open(&self.path, OpenMode::Read).ok();
        Ok(Held { tail: FileTail::at(file.len()?), own, file })
    }
}

fn failed_before() -> io::Error {
    io::Error::other("an earlier write or sync failed; the file must be reopened")
}
