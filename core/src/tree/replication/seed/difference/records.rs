//! The records in which a seed by difference travels. Does no I/O.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::id::Incarnation;
use crate::limits::MAX_RECORD_BYTES_CEILING;
use crate::record::{Fields, FormatError};

const WHAT: &str = "a record of a seed by difference";
/// The kind of a record and the length of its body.
const HEAD_BYTES: usize = 5;
const AS_IT_IS: u8 = 0;
const PATCH: u8 = 1;
/// Stands for the range of rows that the sender includes.
const INCLUDED: u32 = u32::MAX;
/// The most bytes of a record, and of the rows of a chunk. A chunk exceeds its usual size by at most one row.
pub(super) const MAX_BYTES: usize = 3 * MAX_RECORD_BYTES_CEILING;

/// Consecutive rows of a seed that come from one place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RowRun {
    /// The number of the receiver's range at which they begin, or `None` if the sender includes them. Rows of the basis
    /// that were used before are not used again, so a run that continues in the next chunk repeats its number.
    pub(super) range: Option<u32>,
    pub(super) rows: u32,
}

/// The instructions for one chunk.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ChunkPatch {
    /// The digest of the sender's chunk.
    pub(super) digest: u128,
    /// The two values on which the checksum of a chunk depends.
    pub(super) incarnation: Incarnation,
    pub(super) index: u32,
    pub(super) runs: Vec<RowRun>,
    /// A chunk with the included rows, or empty.
    pub(super) included: Bytes,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum DifferenceRecord {
    /// The next bytes of the whole seed.
    AsItIs(Bytes),
    Patch(ChunkPatch),
}

fn narrow(length: usize) -> u32 {
    u32::try_from(length).expect("records are far smaller than 4 GiB")
}

pub(super) fn put_as_it_is(out: &mut Vec<u8>, bytes: &[u8]) {
    for part in bytes.chunks(MAX_BYTES) {
        out.put_u8(AS_IT_IS);
        out.put_u32_le(narrow(part.len()));
        out.put_slice(part);
    }
}

impl ChunkPatch {
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        let mut body = self.digest.to_le_bytes().to_vec();
        body.put_u64_le(self.incarnation.get());
        body.put_u32_le(self.index);
        body.put_u32_le(narrow(self.runs.len()));
        for run in &self.runs {
            body.put_u32_le(run.range.unwrap_or(INCLUDED));
            body.put_u32_le(run.rows);
        }
        out.put_u8(PATCH);
        out.put_u32_le(narrow(body.len() + self.included.len()));
        out.put_slice(&body);
        out.put_slice(&self.included);
    }

    fn decode(body: &Bytes) -> Result<Self, FormatError> {
        let mut fields = Fields::new(WHAT, body);
        let digest = u128::from(fields.u64()?) | u128::from(fields.u64()?) << 64;
        let (incarnation, index, count) = (Incarnation::new(fields.u64()?), fields.u32()?, fields.u32()?);
        let mut runs = Vec::new();
        for _ in 0..count {
            runs.push(RowRun {
                range: Some(fields.u32()?).filter(|range| *range != INCLUDED),
                rows: fields.u32()?,
            });
        }
        Ok(Self { digest, incarnation, index, runs, included: body.slice_ref(fields.rest()) })
    }
}

impl DifferenceRecord {
    /// Removes the first record from `received`, or returns `None` if it has not arrived whole.
    pub(super) fn take(received: &mut BytesMut) -> Result<Option<Self>, FormatError> {
        let Some(&[kind, ref length @ ..]) = received.first_chunk::<HEAD_BYTES>() else { return Ok(None) };
        let length = u32::from_le_bytes(*length) as usize;
        if length > MAX_BYTES || kind > PATCH {
            return Err(FormatError::Field("a record of a seed by difference has an invalid head"));
        }
        if received.len() < HEAD_BYTES + length {
            return Ok(None);
        }
        received.advance(HEAD_BYTES);
        let body = received.split_to(length).freeze();
        Ok(Some(if kind == PATCH { Self::Patch(ChunkPatch::decode(&body)?) } else { Self::AsItIs(body) }))
    }
}
