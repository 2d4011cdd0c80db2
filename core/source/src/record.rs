//! [`SiteRecord`]: what one site stores in the tree about a source. `docs/internals/format.md` specifies the encoding.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};

const VERSION: u8 = 1;
const ACTIVE: u8 = 1;
const RELEASED: u8 = 2;
const PARTIAL: u8 = 4;
const HAS_POSITION: u8 = 8;

/// One site's claim to a source, and the position that it has reached. Every batch rewrites it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SiteRecord {
    /// The highest epoch that the site has claimed. It is 0 for a source without an owner.
    pub(crate) claimed: u32,
    /// The last epoch in which the site ran the source, to which the position belongs.
    pub(crate) active: Option<u32>,
    /// Whether the site has stopped, and makes no more writes until it clears this flag.
    pub(crate) is_released: bool,
    /// Whether the last batch was a part of a larger transaction.
    pub(crate) is_partial: bool,
    /// The number of batches with changes that the site has written in all epochs. A reset counts as one.
    pub(crate) batches: u64,
    /// The `batches` of each other site that the position accounts for, by origin tag.
    pub(crate) inherited: BTreeMap<u64, u64>,
    pub(crate) position: Option<Bytes>,
}

impl SiteRecord {
    pub(crate) fn encode(&self) -> Bytes {
        let position = self.position.as_deref().unwrap_or_default();
        let mut bytes = Vec::with_capacity(20 + 16 * self.inherited.len() + position.len());
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        bytes.put_u8(VERSION);
        bytes.put_u8(
            flag(self.active.is_some(), ACTIVE)
                | flag(self.is_released, RELEASED)
                | flag(self.is_partial, PARTIAL)
                | flag(self.position.is_some(), HAS_POSITION),
        );
        bytes.put_u32_le(self.claimed);
        bytes.put_u32_le(self.active.unwrap_or(0));
        bytes.put_u64_le(self.batches);
        bytes.put_u16_le(u16::try_from(self.inherited.len()).expect("the number of sites is limited"));
        for (tag, batches) in &self.inherited {
            bytes.put_u64_le(*tag);
            bytes.put_u64_le(*batches);
        }
        bytes.put_slice(position);
        bytes.into()
    }

    /// Returns `None` if the bytes are damaged or were written by a newer version.
    pub(crate) fn decode(mut bytes: Bytes) -> Option<Self> {
        let (version, flags) = (bytes.try_get_u8().ok()?, bytes.try_get_u8().ok()?);
        if version != VERSION || flags & !(ACTIVE | RELEASED | PARTIAL | HAS_POSITION) != 0 {
            return None;
        }
        let (claimed, active) = (bytes.try_get_u32_le().ok()?, bytes.try_get_u32_le().ok()?);
        let batches = bytes.try_get_u64_le().ok()?;
        let inherited = (0..bytes.try_get_u16_le().ok()?)
            .map(|_| Some((bytes.try_get_u64_le().ok()?, bytes.try_get_u64_le().ok()?)))
            .collect::<Option<_>>()?;
        Some(Self {
            claimed,
            active: (flags & ACTIVE != 0).then_some(active),
            is_released: flags & RELEASED != 0,
            is_partial: flags & PARTIAL != 0,
            batches,
            inherited,
            position: (flags & HAS_POSITION != 0).then_some(bytes),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_encoding_and_a_short_or_newer_one_is_refused() {
        let record = SiteRecord {
            claimed: 3,
            active: Some(2),
            is_released: false,
            is_partial: true,
            batches: 9,
            inherited: [(7, 5)].into(),
            position: Some("at".into()),
        };
        let expected: &[u8] =
            b"\x01\x0d\x03\0\0\0\x02\0\0\0\x09\0\0\0\0\0\0\0\x01\0\x07\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0at";
        assert_eq!(record.encode(), expected);
        assert_eq!(SiteRecord::decode(expected.into()), Some(record));
        assert_eq!(SiteRecord::decode(SiteRecord::default().encode()), Some(SiteRecord::default()));
        assert!(
            (0..expected.len() - 2).all(|length| SiteRecord::decode(expected[..length].into()).is_none())
        );
        assert_eq!(SiteRecord::decode([&[2], &expected[1..]].concat().into()), None);
    }
}
