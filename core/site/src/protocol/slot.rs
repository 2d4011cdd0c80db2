//! [`Slot`], one object of a journal, and its encoding.

use bytes::{Buf, BufMut, Bytes};
use tidewire_core::heap::count_shared_bytes;
use tidewire_core::record::checksum;

const MAGIC: &[u8; 4] = b"TWJ1";
/// The magic, the epoch, the slot number and the number of entries.
const HEADER_BYTES: usize = 4 + 8 + 8 + 4;
const LENGTH_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 4;

/// A slot that was read from a store. The protocol does not interpret its entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slot {
    /// The epoch of the owner that wrote the slot.
    pub epoch: u64,
    /// The position of the slot in that owner's journal.
    pub number: u64,
    /// The entries, in the order in which they were submitted.
    pub entries: Vec<Bytes>,
}

impl Slot {
    /// Encodes a slot. Each entry is given as a list of parts, which are copied only here.
    pub(super) fn encode(epoch: u64, number: u64, entries: &[Vec<Bytes>]) -> Bytes {
        let as_u32 = |count: usize| u32::try_from(count).expect("the journal limits entries and slots");
        let length_of = |parts: &[Bytes]| parts.iter().map(Bytes::len).sum::<usize>();
        let body: usize = entries.iter().map(|parts| LENGTH_BYTES + length_of(parts)).sum();
        count_shared_bytes(body);
        let mut bytes = Vec::with_capacity(HEADER_BYTES + body + CHECKSUM_BYTES);
        bytes.put_slice(MAGIC);
        bytes.put_u64_le(epoch);
        bytes.put_u64_le(number);
        bytes.put_u32_le(as_u32(entries.len()));
        for parts in entries {
            bytes.put_u32_le(as_u32(length_of(parts)));
            for part in parts {
                bytes.put_slice(part);
            }
        }
        let sum = checksum(0, &[&bytes]);
        bytes.put_u32_le(sum);
        bytes.into()
    }

    /// Decodes the object that should hold slot `number` of `epoch`, or says what is wrong with it.
    pub(crate) fn decode(epoch: u64, number: u64, mut bytes: Bytes) -> Result<Self, &'static str> {
        if bytes.len() < HEADER_BYTES + CHECKSUM_BYTES || !bytes.starts_with(MAGIC) {
            return Err("it is not a slot");
        }
        let mut trailer = bytes.split_off(bytes.len() - CHECKSUM_BYTES);
        if trailer.get_u32_le() != checksum(0, &[&bytes]) {
            return Err("its checksum does not match");
        }
        bytes.advance(MAGIC.len());
        if (bytes.get_u64_le(), bytes.get_u64_le()) != (epoch, number) {
            return Err("it contains a different slot");
        }
        let mut entries = Vec::new();
        for _ in 0..bytes.get_u32_le() {
            let length = bytes.try_get_u32_le().ok().map(|length| length as usize);
            let length = length.filter(|length| *length <= bytes.len()).ok_or("an entry is incomplete")?;
            entries.push(bytes.split_to(length));
        }
        if bytes.is_empty() { Ok(Self { epoch, number, entries }) } else { Err("it has trailing bytes") }
    }
}
