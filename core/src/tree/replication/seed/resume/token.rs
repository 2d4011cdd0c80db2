//! [`ResumeToken`]: everything that the sender needs to continue a seed. See `docs/internals/format.md` for the layout.

use bytes::{BufMut, Bytes};

use crate::causal::Watermark;
use crate::id::{Hlc, Lsn, Offset, OriginTag, PartitionId};
use crate::record::{Fields, FormatError};
use crate::tree::replication::seed::outgoing::SpoolPlace;

const WHAT: &str = "the resume token of a seed";
const VERSION: u8 = 2;

/// The facts about a seed that are fixed when it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct SeedBasis {
    /// A hash of everything that must be exactly the same when the seed resumes.
    pub(in crate::tree) fingerprint: u64,
    pub(in crate::tree) position: Lsn,
    /// The HLC up to which the sender had removed tombstones.
    pub(in crate::tree) reaped: Hlc,
    /// The number of records of each origin that the seed covers.
    pub(in crate::tree) covered: Vec<(OriginTag, u64)>,
}

/// The end of a complete chunk of a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct ResumeToken {
    pub(in crate::tree) basis: SeedBasis,
    /// The size of the seed up to here.
    pub(in crate::tree) bytes: u64,
    /// The number of chunks up to here.
    pub(in crate::tree) chunks: u32,
    /// The sender's newest own write when the seed started. A log that lacks it is an older copy.
    pub(in crate::tree) newest_write: (PartitionId, Watermark),
    /// Where the sender keeps the next chunk.
    pub(in crate::tree) spool: SpoolPlace,
}

impl ResumeToken {
    pub(in crate::tree) fn encode(&self) -> Bytes {
        let (basis, (partition, mark)) = (&self.basis, self.newest_write);
        let count = |count: usize| u32::try_from(count).expect("origins are counted in 32 bits");
        let mut bytes = vec![VERSION];
        for word in [basis.fingerprint, basis.position.get(), basis.reaped.get(), self.bytes] {
            bytes.put_u64_le(word);
        }
        bytes.put_u32_le(self.chunks);
        bytes.put_u16_le(partition.get());
        bytes.put_u64_le(mark.next.get());
        bytes.put_u64_le(mark.hlc.get());
        bytes.put_u32_le(count(basis.covered.len()));
        for (origin, records) in &basis.covered {
            bytes.put_u64_le(origin.get());
            bytes.put_u64_le(*records);
        }
        bytes.put_u64_le(self.spool.number);
        bytes.put_u64_le(self.spool.offset);
        bytes.into()
    }

    pub(in crate::tree) fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut fields = Fields::new(WHAT, bytes);
        if fields.u8()? != VERSION {
            return Err(FormatError::Field("the resume token of a seed has an unknown version"));
        }
        let (fingerprint, position, reaped) =
            (fields.u64()?, Lsn::new(fields.u64()?), Hlc::new(fields.u64()?));
        let (size, chunks, partition) = (fields.u64()?, fields.u32()?, PartitionId::new(fields.u16()?));
        let mark = Watermark { next: Offset::new(fields.u64()?), hlc: Hlc::new(fields.u64()?) };
        let mut covered = Vec::new();
        for _ in 0..fields.count(16)? {
            covered.push((OriginTag::new(fields.u64()?), fields.u64()?));
        }
        let spool = SpoolPlace { number: fields.u64()?, offset: fields.u64()? };
        fields.finish()?;
        let basis = SeedBasis { fingerprint, position, reaped, covered };
        Ok(Self { basis, bytes: size, chunks, newest_write: (partition, mark), spool })
    }
}
