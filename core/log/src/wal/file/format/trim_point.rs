//! [`TrimPoint`], the position from which a log is retained. It is made durable before any earlier data is removed.
//!
//! It distinguishes a trimmed log from a damaged one: missing records before it were trimmed, and missing records after
//! it are lost.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use super::segment_header::{SegmentHeader, SegmentNumber};
use super::small_file::{check_version, seal, unseal};
use crate::disk::{Disk, OpenMode, read_whole, write_atomically};
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{GroupSequence, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::record::Fields;
use crate::small_map::SmallMap;
use crate::wal::file::index::Extents;
use crate::wal::file::zeros::write_zeros;

const MAGIC: &[u8; 4] = b"TWT1";
const NAME: &str = "TRIM";

/// Where a log begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TrimPoint {
    pub(crate) incarnation: Incarnation,
    /// The first retained segment. The next two fields repeat its header.
    pub(crate) segment: SegmentNumber,
    pub(crate) first_lsn: Lsn,
    pub(crate) first_group: GroupSequence,
    /// Where the offsets end that were trimmed, for each origin and partition.
    pub(crate) ends: SmallMap<(OriginTag, PartitionId), Offset>,
}

impl TrimPoint {
    /// A log that begins with the segment of `first`, after one that began at `before`, once `trimmed` is gone.
    pub(crate) fn advanced<'a>(
        before: Option<&Self>,
        first: &SegmentHeader,
        trimmed: impl Iterator<Item = &'a Extents>,
    ) -> Self {
        let mut ends = before.map(|before| before.ends.clone()).unwrap_or_default();
        for (place, extent) in trimmed.flatten() {
            let end = ends.entry(*place).or_default();
            *end = extent.end.max(*end);
        }
        Self {
            incarnation: first.incarnation,
            segment: first.number,
            first_lsn: first.first_lsn,
            first_group: first.first_group,
            ends,
        }
    }

    /// Returns `true` if `header` is that of the first retained segment.
    pub(crate) fn fits(&self, header: &SegmentHeader) -> bool {
        (header.number, header.first_lsn, header.first_group)
            == (self.segment, self.first_lsn, self.first_group)
    }

    pub(crate) fn path(dir: &Path) -> PathBuf {
        dir.join(NAME)
    }

    pub(crate) fn prepared_path(dir: &Path) -> PathBuf {
        dir.join("TRIM.tmp")
    }

    /// Reads it, if the log was ever trimmed.
    pub(crate) fn load(
        disk: &dyn Disk,
        dir: &Path,
        incarnation: Incarnation,
    ) -> Result<Option<Self>, StorageError> {
        let path = Self::path(dir);
        let io = |error: std::io::Error| {
            StorageError::new(StorageErrorKind::Io, format!("{} cannot be read", path.display()))
                .with_source(error)
        };
        if !disk.exists(&path).map_err(io)? {
            return Ok(None);
        }
        let bytes = read_whole(disk, &path).map_err(io)?;
        check_version(&path, &bytes, MAGIC)?;
        let decoded = Self::decode(&bytes).and_then(|point| {
            let own = point.incarnation == incarnation;
            if own {
                Ok(point)
            } else {
                Err("the file belongs to a different log than the MANIFEST in its directory".to_owned())
            }
        });
        decoded.map(Some).map_err(|what| {
            StorageError::new(
                StorageErrorKind::Corrupt,
                format!("{}: {what}; restore this tree's directory from a backup", path.display()),
            )
        })
    }

    /// Replaces it; durable when it returns. With a [prepared](Self::prepare) file, that takes no free space.
    pub(crate) fn store(&self, disk: &dyn Disk, dir: &Path) -> io::Result<()> {
        let (prepared, bytes) = (Self::prepared_path(dir), self.encode());
        let Ok(file) = disk.open(&prepared, OpenMode::Write) else {
            return write_atomically(disk, &Self::path(dir), &bytes);
        };
        file.write_all_at(&mut [IoSlice::new(&bytes)], 0)?;
        file.set_len(bytes.len() as u64)?;
        file.sync_data()?;
        disk.rename(&prepared, &Self::path(dir))?;
        disk.sync_dir(dir)
    }

    /// Takes the space for the next trim point in advance. Must not overlap with [`store`](Self::store).
    ///
    /// Space that is freed later may never be available again: another program takes it, or ext4 refills the blocks that
    /// it reserves for root.
    pub(crate) fn prepare(disk: &dyn Disk, dir: &Path, bytes: u64) -> io::Result<()> {
        let path = Self::prepared_path(dir);
        let file =
            disk.open(&path, if disk.exists(&path)? { OpenMode::Write } else { OpenMode::CreateNew })?;
        write_zeros(file.as_ref(), file.len()?.min(bytes), bytes)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        let words = [self.incarnation.get(), self.segment.0, self.first_lsn.get(), self.first_group.get()];
        for word in words {
            bytes.extend_from_slice(&word.to_le_bytes());
        }
        let count = u32::try_from(self.ends.len()).expect("origins and partitions are bounded");
        bytes.extend_from_slice(&count.to_le_bytes());
        for ((origin, partition), end) in &self.ends {
            bytes.extend_from_slice(&origin.get().to_le_bytes());
            bytes.extend_from_slice(&partition.get().to_le_bytes());
            bytes.extend_from_slice(&end.get().to_le_bytes());
        }
        seal(bytes)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let fields = unseal(bytes, MAGIC, "trim point")?;
        Self::decode_body(fields).ok_or_else(|| "the trim point has an invalid field".to_owned())
    }

    fn decode_body(body: &[u8]) -> Option<Self> {
        let mut fields = Fields::new("a trim point", body);
        let mut point = Self {
            incarnation: Incarnation::new(fields.u64().ok()?),
            segment: SegmentNumber(fields.u64().ok()?),
            first_lsn: Lsn::new(fields.u64().ok()?),
            first_group: GroupSequence::new(fields.u64().ok()?),
            ends: SmallMap::new(),
        };
        let count = fields.u32().ok()?;
        for _ in 0..count {
            let origin = OriginTag::new(fields.u64().ok()?);
            let partition = PartitionId::new(fields.u16().ok()?);
            point.ends.insert((origin, partition), Offset::new(fields.u64().ok()?));
        }
        fields.is_empty().then_some(point)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point() -> TrimPoint {
        TrimPoint {
            incarnation: Incarnation::new(0x77),
            segment: SegmentNumber(5),
            first_lsn: Lsn::new(900),
            first_group: GroupSequence::new(40),
            ends: [((OriginTag::new(3), PartitionId::new(1)), Offset::new(450))].into(),
        }
    }

    #[test]
    fn a_trim_point_reads_back_and_every_flipped_bit_is_noticed() {
        let bytes = point().encode();
        assert_eq!(TrimPoint::decode(&bytes), Ok(point()));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 4;
            assert!(TrimPoint::decode(&damaged).is_err(), "byte {at}");
        }
    }

    #[test]
    fn the_bytes_of_a_trim_point_are_those_of_version_1() {
        let hex: String = point().encode().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, include_str!("../../../../golden/trim-v1.hex").trim());
    }
}
