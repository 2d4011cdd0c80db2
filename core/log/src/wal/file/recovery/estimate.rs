//! Estimates how much of a log a replay has to read, from the headers of its segments.

use std::path::Path;

use crate::disk::{Disk, OpenMode};
use crate::id::Lsn;
use crate::wal::file::format::segment_header::{HEADER_BYTES, SegmentHeader, SegmentNumber};

/// Estimates the size of the groups after `from` in the unopened log in `dir`. Returns `None` if the files cannot be
/// read, which opening the log then reports. Blocks.
///
/// The newest segment counts with the whole size of its file, so the estimate can be up to one segment too high.
pub fn estimate_bytes_after(disk: &dyn Disk, dir: &Path, from: Lsn) -> Option<u64> {
    let mut numbers: Vec<_> =
        disk.list(dir).ok()?.iter().filter_map(|name| SegmentNumber::from_file_name(name)).collect();
    numbers.sort();
    let (mut total, mut successor) = (0, None::<SegmentHeader>);
    for number in numbers.into_iter().rev() {
        let file = disk.open(&dir.join(number.file_name()), OpenMode::Read).ok()?;
        let mut head = [0; HEADER_BYTES];
        let read = file.read_at(&mut head, 0).ok()?;
        // A crash can leave a segment without a header.
        let Ok(header) = SegmentHeader::decode(&head[..read]) else { continue };
        let length = match successor.and_then(|next| next.before) {
            Some((_, valid)) => valid,
            None => file.len().ok()?,
        };
        let bytes = length.saturating_sub(HEADER_BYTES as u64);
        if header.first_lsn <= from {
            // The replay starts inside this segment. Assume that its records are of equal size.
            let Some(next) = successor else { return Some(bytes) };
            let (replayed, all) = (next.first_lsn.since(from), next.first_lsn.since(header.first_lsn));
            return Some(total + bytes.saturating_mul(replayed) / all.max(1));
        }
        total += bytes;
        successor = Some(header);
    }
    Some(total)
}
