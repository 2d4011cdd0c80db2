//! Decides which value files to clean and to check.

use std::time::Duration;

use super::file_format::HEADER_BYTES;
use super::selection::MAX_FILE_VALUES;
use crate::tree::store::FileUse;

/// A file is small if this many like it would fit into a full one.
const SMALL_DIVISOR: u64 = 8;
/// Each file takes a descriptor, so small files are merged when there are more than this.
const MAX_SMALL_FILES: usize = 64;

/// Returns the size of the records in a file that no entry refers to.
pub(super) fn dead_bytes(used: &FileUse) -> u64 {
    used.file.info.bytes.saturating_sub(HEADER_BYTES + used.live_bytes)
}

/// Returns the files whose live values should be copied into one new file of about `file_bytes`, if any.
pub(super) fn files_to_clean(files: &[FileUse], file_bytes: u64, is_space_low: bool) -> Vec<&FileUse> {
    // Cleaning cannot free a file that holds only damaged values, so counting it would keep cleaning due forever.
    let mut files: Vec<_> =
        files.iter().filter(|used| used.live_values > 0 && !used.file.has_failed()).collect();
    let (dead, live) =
        files.iter().fold((0, 0), |(dead, live), used| (dead + dead_bytes(used), live + used.live_bytes));
    if is_space_low || 2 * dead >= live {
        // If a third of all bytes is dead, the same holds for at least one file. On a nearly full disk, a tenth
        // of a file is enough, or scattered deletes would free nothing.
        let live_per_dead = if is_space_low { 9 } else { 2 };
        files.retain(|used| live_per_dead * dead_bytes(used) >= used.live_bytes);
        files.sort_by_key(|used| used.live_bytes * 1_000 / used.file.info.bytes);
    } else {
        files.retain(|used| {
            used.file.info.bytes < file_bytes / SMALL_DIVISOR
                && used.live_values < MAX_FILE_VALUES / SMALL_DIVISOR
        });
        files.sort_by_key(|used| used.live_bytes);
        files.truncate(if files.len() > MAX_SMALL_FILES { MAX_SMALL_FILES / 2 } else { 0 });
    }
    let (mut bytes, mut values, mut read) = (0, 0, 0);
    let fitting = files.iter().take_while(|used| {
        (bytes, values, read) =
            (bytes + used.live_bytes, values + used.live_values, read + used.file.info.bytes);
        // Spilling waits for this step, so the bytes that it reads are limited too.
        bytes <= file_bytes && values <= MAX_FILE_VALUES && read <= 3 * file_bytes
    });
    let count = fitting.count();
    files.truncate(count.max(1));
    files
}

/// Returns whether a file's check falls between two wall-clock times. The id gives each file its own moment in the
/// interval, which spreads the checks and does not start over at a restart.
pub(super) fn is_check_due(id: u64, (after_ms, until_ms): (u64, u64), interval: Duration) -> bool {
    let period = |millis: u64| (u128::from(millis) + u128::from(id)).checked_div(interval.as_millis());
    period(until_ms) > period(after_ms)
}
