//! The checksum of a whole frame, with which a site checks its links.

use bytes::Bytes;

use super::wire::{self, Frame, frame::Body};
use crate::record::checksum;

/// Returns the checksum of a frame, which it leaves unchanged. Bulk data is read in place instead of being encoded.
pub fn frame_checksum(seed: u64, frame: &mut Frame) -> u32 {
    let bulk: Vec<Bytes> = bulk_fields(frame).into_iter().map(std::mem::take).collect();
    let mut head = Vec::with_capacity(frame.byte_len() + 8 * bulk.len());
    frame.append_to(&mut head);
    head.extend(bulk.iter().flat_map(|bytes| (bytes.len() as u64).to_le_bytes()));
    let parts: Vec<&[u8]> = std::iter::once(&head[..]).chain(bulk.iter().map(|bytes| &bytes[..])).collect();
    let sum = checksum(seed, &parts);
    for (field, bytes) in bulk_fields(frame).into_iter().zip(bulk) {
        *field = bytes;
    }
    sum
}

fn bulk_fields(frame: &mut Frame) -> Vec<&mut Bytes> {
    match &mut frame.body {
        Some(Body::Page(wire::Page { groups, packed, .. })) => {
            groups.iter_mut().flat_map(|group| &mut group.blocks).chain([packed]).collect()
        }
        Some(Body::SnapshotChunk(chunk)) => vec![&mut chunk.bytes],
        Some(Body::AppendRequest(request)) => vec![&mut request.part],
        _ => Vec::new(),
    }
}
