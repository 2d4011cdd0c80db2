//! [`StdoutWatch`]: reports that the file behind standard output was truncated soon after a write.
//!
//! While the sink runs, every such truncation is reported. One that follows a stop may be the shell's, as in
//! `tidewire serve > file`, which discards the lines on request. It counts as a rotation only if there is a copy from just
//! before the last write.

use std::fs::Metadata;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use tidewire_core::disk::{Disk, DiskFile, OpenMode, RealDisk};
use tidewire_core::sink::Findings;
use tokio::time::Instant;

use super::causes::{ROTATED_LINES, UNREADABLE_OUTPUT};
use super::kept_lines::RECENT;
use super::stdout;
use super::tail_note::TailNote;

/// A link to the file behind standard output. The descriptor itself is write-only.
const LINK: &str = "/proc/self/fd/1";
/// The note with the length and the modification time of the file. It exists only while a write is recent.
const STDOUT_NOTE: &str = "stdout";

/// The file as it was after the sink's last write.
#[derive(Clone, Copy)]
struct LastWrite {
    /// The time until which the write counts as recent.
    until: Instant,
    length: u64,
    /// The modification time, since 1970.
    modified: Duration,
    /// `None` if the process may not read the file.
    tail: Option<TailNote>,
    /// Whether the write is known only from the notes, so that it may be old.
    is_earlier: bool,
}

impl LastWrite {
    fn load(findings: &Findings) -> Option<Self> {
        let text = findings.note(STDOUT_NOTE)?;
        let (length, nanos) = text.split_once(':')?;
        Some(Self {
            until: Instant::now() + RECENT,
            length: length.parse().ok()?,
            modified: Duration::from_nanos(nanos.parse().ok()?),
            tail: TailNote::load(findings),
            is_earlier: true,
        })
    }

    /// Whether a copy such as `out.1` or `out-20300101.gz` was made just before this write, and no copy includes it.
    fn is_missing_from_copy(&self) -> bool {
        let Ok(path) = Path::new(LINK).read_link() else { return false };
        let (Some(dir), Some(stem)) = (path.parent(), path.file_stem()) else { return false };
        let is_early_copy = |name: &String| {
            let suffix = name.strip_prefix(&*stem.to_string_lossy()).unwrap_or_default();
            let is_numbered =
                suffix.split(['.', '-']).skip(1).any(|part| part.starts_with(|c: char| c.is_ascii_digit()));
            let is_early = |copy: Metadata| {
                let age = self.modified.checked_sub(modification_time(&copy));
                // File times are coarse, so an equal one needs the check of the contents below.
                age.is_some_and(|age| age <= RECENT && (!age.is_zero() || self.tail.is_some()))
            };
            is_numbered && dir.join(name).metadata().is_ok_and(is_early)
        };
        RealDisk.list(dir).unwrap_or_default().iter().any(is_early_copy)
            && !self.tail.is_some_and(|tail| tail.is_in_copy(&RealDisk, dir, &path))
    }
}

fn modification_time(file: &Metadata) -> Duration {
    file.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default()
}

#[derive(Default)]
pub(super) struct StdoutWatch {
    findings: Findings,
    /// Without it, only lengths are compared.
    reader: Option<Arc<dyn DiskFile>>,
    last_write: Option<LastWrite>,
}

impl StdoutWatch {
    /// Starts to watch, and checks the last write of an earlier run unless the sink starts over.
    pub(super) fn resume(&mut self, findings: Findings, starts_over: bool) -> io::Result<()> {
        let known = self
            .last_write
            .map(|last| LastWrite { is_earlier: last.is_earlier || last.until <= Instant::now(), ..last });
        self.last_write = known.or_else(|| LastWrite::load(&findings)).filter(|_| !starts_over);
        self.findings = findings;
        self.open_reader(stdout::file_metadata()?.map(|_| Path::new(LINK)));
        self.check(0)
    }

    /// Opens the file behind standard output, if there is one, and gives a notice if that fails.
    fn open_reader(&mut self, file: Option<&Path>) {
        self.reader = file.and_then(|path| RealDisk.open(path, OpenMode::Read).ok());
        self.findings.set_notice(&UNREADABLE_OUTPUT, file.is_some() && self.reader.is_none(), &[]);
    }

    /// Returns when to check the file of an idle sink, or `None` if no write is recent.
    pub(super) fn next_look(&self) -> Option<Instant> {
        self.last_write.map(|last| last.until)
    }

    /// Checks the file after the sink has written `added` more bytes.
    pub(super) fn check(&mut self, added: usize) -> io::Result<()> {
        let (file, now) = (stdout::file_metadata()?, Instant::now());
        if let (Some(file), Some(last)) = (&file, self.last_write)
            && (file.len() < last.length + added as u64 || self.is_overwritten(&last)?)
        {
            self.last_write = None;
            if !last.is_earlier || last.is_missing_from_copy() {
                self.findings.raise(&ROTATED_LINES, &[("reason", &"had just written to standard output")]);
            }
        }
        self.last_write = match file {
            Some(file) if added > 0 => Some(LastWrite {
                until: now + RECENT,
                length: file.len(),
                modified: modification_time(&file),
                tail: self.reader.as_ref().and_then(|reader| TailNote::read(reader.as_ref(), file.len())),
                is_earlier: false,
            }),
            Some(_) => self.last_write.filter(|last| last.until > now),
            None => None,
        };
        let note = self.last_write.map(|last| format!("{}:{}", last.length, last.modified.as_nanos()));
        self.findings.set_note(STDOUT_NOTE, note.as_deref());
        TailNote::store(self.last_write.and_then(|last| last.tail), &self.findings);
        Ok(())
    }

    /// Whether other writers have refilled the file after a truncation.
    fn is_overwritten(&self, last: &LastWrite) -> io::Result<bool> {
        let Some((tail, reader)) = last.tail.zip(self.reader.as_ref()) else { return Ok(false) };
        Ok(!tail.is_in(reader.as_ref())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_output_file_that_cannot_be_opened_gives_a_notice() {
        let readable = std::env::current_exe().unwrap();
        let (unreadable, mut watch) = (readable.join("missing"), StdoutWatch::default());
        for (file, notices) in [(Some(unreadable), 1), (Some(readable), 0), (None, 0)] {
            watch.open_reader(file.as_deref());
            assert_eq!(watch.findings.notices().len(), notices, "{file:?}");
        }
    }
}
