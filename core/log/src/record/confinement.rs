//! Removes the last traces of other keys from the blocks for a peer that may read only some prefixes. Does no I/O.
//!
//! Filtering by [`Interest`] leaves two: the bounds of a range delete that extends beyond the interest, and the
//! contents of a damaged block, which is passed on whole.

use super::block::Block;
use super::coverage::Coverage;
use super::error::FormatError;
use super::interest::{Interest, Kept};
use super::mutation::Kind;
use super::view::{self, RecordView};
use crate::id::{Incarnation, PartitionId};
use crate::limits::MAX_KEY_BYTES;

/// The most bytes 0xff that the new start of a range may need.
const MOST_PADDING: usize = 64;

impl Interest {
    /// Returns a filtered block in which no range delete names a key outside the interest, or `None` if ordinary
    /// filtering achieves that.
    ///
    /// # Errors
    /// Fails if the block cannot be sent without revealing other keys.
    #[doc(hidden)]
    pub fn confine(
        &self,
        block: &Block,
        partitions: u16,
        incarnation: Incarnation,
    ) -> Result<Option<Block>, FormatError> {
        let (mut has_others, mut needs_clipping) = (false, false);
        for record in block.records() {
            let record = record?;
            has_others |= !self.wants(&record);
            needs_clipping |= self.wants(&record) && self.clip_record(&record, partitions)?.is_some();
        }
        if has_others && self.keeps(block) == Kept::Whole {
            return Err(FormatError::Field("the record counts of a block are wrong"));
        }
        // The loop above has shown that clipping succeeds.
        let clip = |record: &RecordView<'_>| self.clip_record(record, partitions).ok().flatten();
        Ok(needs_clipping.then(|| Coverage::default().filter_with(block, self, incarnation, clip)))
    }

    /// Encodes a range delete with bounds that reveal nothing. Returns `None` if the record can stay as it is.
    fn clip_record(&self, record: &RecordView<'_>, partitions: u16) -> Result<Option<Vec<u8>>, FormatError> {
        let (Kind::DeleteRange, Some(end)) = (record.kind, record.end_key) else { return Ok(None) };
        let Some((from, to)) = self.clip(record.key, end) else { return Ok(None) };
        if from == record.key && to == end {
            return Ok(None);
        }
        let start =
            if from == record.key { Some(from.to_vec()) } else { start_before(&from, record, partitions) };
        let start = start.ok_or(FormatError::Field("the start of a range delete cannot be hidden"))?;
        let mut bytes = Vec::new();
        view::encode(&mut bytes, &RecordView { key: &start, end_key: Some(&to), ..*record });
        Ok(Some(bytes))
    }
}

/// Makes up a key just below `prefix` to replace the start of a range delete.
///
/// The prefix itself will not do, because a record must stay in the partition of its key. For the prefix `eu/`, the
/// result is `eu.`, a byte 0xff, and two bytes that select the partition. It is never below the original start, so the
/// range does not grow.
fn start_before(prefix: &[u8], record: &RecordView<'_>, partitions: u16) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte > 0)?;
    let mut stem = prefix[..=last].to_vec();
    stem[last] -= 1;
    for _ in 0..MOST_PADDING {
        stem.push(u8::MAX);
        if stem[..] >= *record.key {
            let mut keys = (0..=u16::MAX).map(|salt| [&stem[..], &salt.to_be_bytes()[..]].concat());
            let key = keys.find(|key| PartitionId::of(key, partitions) == record.partition)?;
            return (key.len() <= MAX_KEY_BYTES).then_some(key);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causal::VersionVector;
    use crate::id::{Hlc, Offset, OriginTag};
    use crate::record::{BlockBuilder, Mutation};

    const LOG: Incarnation = Incarnation::new(7);

    fn range_block(from: &'static str, to: &'static str, partitions: u16) -> Block {
        let mut builder = BlockBuilder::new(OriginTag::new(3), partitions, 0, 64);
        let partition = PartitionId::of(from.as_bytes(), partitions);
        builder.push(&Mutation::delete_range(from, to), partition, Offset::new(5), Hlc::new(9), false);
        builder.seal(&VersionVector::default(), LOG)
    }

    #[test]
    fn a_clipped_range_deletes_the_same_held_keys_and_names_no_other() {
        let interest = Interest::new(["eu/", "uk/"]).unwrap();
        let ranges =
            [("a-secret", "z-secret"), ("eu/5", "f-secret"), ("f-secret", "uk/5"), ("eu.secret", "uk/")];
        for partitions in [1, 4, 61, 64] {
            for (from, to) in ranges {
                let block =
                    interest.confine(&range_block(from, to, partitions), partitions, LOG).unwrap().unwrap();
                block.check(partitions).unwrap();
                assert!(!block.bytes().windows(6).any(|bytes| bytes == b"secret"), "{from}..{to}");
                let record = block.records().next().unwrap().unwrap();
                let (original, clipped) =
                    (from.as_bytes()..to.as_bytes(), record.key..record.end_key.unwrap());
                assert!(original.start <= clipped.start && clipped.end <= original.end);
                for key in ["eu/", "eu/4", "eu/5", "eu/z", "uk/", "uk/4", "uk/5", "uk/z"].map(str::as_bytes) {
                    assert_eq!(original.contains(&key), clipped.contains(&key), "{from}..{to}");
                }
            }
        }
    }

    #[test]
    fn ranges_inside_and_outside_the_interest_are_left_to_the_filter() {
        let interest = Interest::new(["eu/"]).unwrap();
        for (from, to) in [("eu/", "eu0"), ("eu/1", "eu/2"), ("us/1", "us/2")] {
            assert!(interest.confine(&range_block(from, to, 4), 4, LOG).unwrap().is_none());
        }
    }

    #[test]
    fn a_start_that_cannot_be_hidden_is_an_error() {
        let interest = Interest::new(["eu\0"]).unwrap();
        assert!(interest.confine(&range_block("eu", "ev", 4), 4, LOG).is_err());
    }
}
