//! [`TailNote`]: identifies the last lines of a process, so that the next one notices if a rotation has lost them.

use std::io::{self, Read};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use tidewire_core::disk::{Disk, DiskFile, OpenMode};
use tidewire_core::sink::Findings;

/// The name of the note. It exists only while the sink keeps recent lines.
const NOTE: &str = "tail";
/// How many bytes [`TailNote::read`] describes.
const READ_BYTES: u64 = 1024;

/// The place and the checksum of the last bytes that the sink has made durable.
#[derive(Clone, Copy)]
pub(super) struct TailNote {
    end: u64,
    length: u16,
    checksum: u64,
}

impl TailNote {
    /// Describes `bytes`, which end at the offset `end`. Returns `None` if there are none.
    pub(super) fn new(end: u64, bytes: &[u8]) -> Option<Self> {
        let length = u16::try_from(bytes.len()).ok().filter(|length| *length > 0)?;
        Some(Self { end, length, checksum: fnv_1a(bytes) })
    }

    /// Describes the bytes of `file` before the offset `end`. Returns `None` if they cannot be read.
    pub(super) fn read(file: &dyn DiskFile, end: u64) -> Option<Self> {
        let start = end.saturating_sub(READ_BYTES);
        let mut bytes = vec![0_u8; usize::try_from(end - start).ok()?];
        // After a short read the checksum matches no file, so the next check finds the truncation.
        file.read_at(&mut bytes, start).ok()?;
        Self::new(end, &bytes)
    }

    pub(super) fn load(findings: &Findings) -> Option<Self> {
        let text = findings.note(NOTE)?;
        let mut fields = text.split(':');
        let (end, length) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(Self { end, length, checksum: fields.next()?.parse().ok()? })
    }

    pub(super) fn store(note: Option<Self>, findings: &Findings) {
        let text = note.map(|Self { end, length, checksum }| format!("{end}:{length}:{checksum}"));
        findings.set_note(NOTE, text.as_deref());
    }

    /// Whether `file` has these bytes at the same offset.
    pub(super) fn is_in(self, file: &dyn DiskFile) -> io::Result<bool> {
        let mut found = vec![0_u8; usize::from(self.length)];
        let read = file.read_at(&mut found, self.end.saturating_sub(u64::from(self.length)))?;
        Ok(fnv_1a(&found[..read]) == self.checksum)
    }

    /// Whether a rotated file in `dir` has these bytes. Its name must start with the stem of `path`, as `orders.jsonl.1`
    /// and `orders-2.jsonl.gz` do.
    pub(super) fn is_in_copy(self, disk: &dyn Disk, dir: &Path, path: &Path) -> bool {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        let mut names = disk.list(dir).unwrap_or_default();
        // Plain copies come first. They are cheaper to check, and gzip removes one only when its output is complete.
        names.sort_by_key(|name| name.ends_with(".gz"));
        names.iter().filter(|name| name.starts_with(&*stem)).any(|name| {
            let check = if name.ends_with(".gz") { Self::is_in_gzip } else { Self::is_in };
            disk.open(&dir.join(name), OpenMode::Read)
                .and_then(|file| check(self, file.as_ref()))
                .unwrap_or(false)
        })
    }

    /// Whether the content of a gzip file has these bytes at the same offset. Fails if it is damaged or too short.
    fn is_in_gzip(self, file: &dyn DiskFile) -> io::Result<bool> {
        let mut content = MultiGzDecoder::new(SequentialReader { file, offset: 0 });
        let start = self.end.saturating_sub(u64::from(self.length));
        io::copy(&mut (&mut content).take(start), &mut io::sink())?;
        let mut found = vec![0_u8; usize::from(self.length)];
        content.read_exact(&mut found)?;
        Ok(fnv_1a(&found) == self.checksum)
    }
}

/// Reads a file as a stream.
struct SequentialReader<'a> {
    file: &'a dyn DiskFile,
    offset: u64,
}

impl Read for SequentialReader<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buf, self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}

fn fnv_1a(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |sum: u64, byte| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
