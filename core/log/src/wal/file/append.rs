//! Writes a group into a segment with one vectored write.

use std::io::{self, IoSlice};

use crate::disk::DiskFile;
use crate::record::Group;

/// Most slices of one write that the system takes.
const SLICES: usize = 1_024;

/// Writes a group at a position.
pub(super) fn write_unsynced(file: &dyn DiskFile, group: &Group, mut at: u64, seed: u64) -> io::Result<()> {
    with_parts(group, seed, |parts| {
        for chunk in parts.chunks(SLICES) {
            let mut slices: Vec<IoSlice<'_>> = chunk.iter().map(|part| IoSlice::new(part)).collect();
            file.write_all_at(&mut slices, at)?;
            at += chunk.iter().map(|part| part.len() as u64).sum::<u64>();
        }
        Ok(())
    })
}

/// Returns the bytes of a group in the segment with this checksum seed.
pub(super) fn stored_form(group: &Group, seed: u64) -> Vec<u8> {
    with_parts(group, seed, |parts| parts.concat())
}

/// Calls `visit` with the frames and blocks of a group, in the order in which they are stored.
fn with_parts<T>(group: &Group, seed: u64, visit: impl FnOnce(&[&[u8]]) -> T) -> T {
    let frames: Vec<_> = group
        .blocks()
        .iter()
        .map(|framed| {
            let block = framed.block.bytes();
            framed.frame.encode(seed, &block[block.len() - 4..])
        })
        .collect();
    let parts: Vec<&[u8]> = frames
        .iter()
        .zip(group.blocks())
        .flat_map(|(frame, framed)| [&frame[..], &framed.block.bytes()[..]])
        .collect();
    visit(&parts)
}
