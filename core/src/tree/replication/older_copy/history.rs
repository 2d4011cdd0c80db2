//! [`RunHistory`]: the facts about a tree's starts that remain after its log is trimmed. Does no I/O.
//!
//! An older copy always takes effect at a start, so the lost writes branch off from the log there. Two facts show that
//! a peer's watermark refers to such a write:
//!
//! - It is beyond the writes that this site can have sent. This does not depend on any clock, but it only holds until
//!   the first peer is connected.
//! - Its timestamp falls between the last write before a start and the first write after it. This holds permanently,
//!   but misses lost writes that are newer than the copy's first write.

use crate::causal::{OriginMarks, Watermark};
use crate::id::{Hlc, Incarnation, Offset, PartitionId};
use crate::record::{Fields, FormatError, checksum};

const MAGIC: &[u8; 4] = b"TWH1";
const WHAT: &str = "the run history";
/// The number of gaps that are kept. Each run with local writes adds one.
const MAX_GAPS: usize = 1_024;

/// A period in which this log has no local write. Both bounds are exclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct WriteGap {
    after: Hlc,
    before: Hlc,
}

/// What a tree remembers about its starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RunHistory {
    /// No local write beyond these watermarks has left this site. `None` once a peer has been connected.
    pub(super) unsent_from: Option<OriginMarks>,
    /// The local watermarks at the last start, until the first write after it has been looked up.
    pub(super) started_at: Option<OriginMarks>,
    /// The gaps around earlier starts, oldest first.
    gaps: Vec<WriteGap>,
}

impl RunHistory {
    /// Replaces a history that cannot be read. An empty gap marks the last write that it would have covered.
    pub(super) fn after_damage(marks: &OriginMarks) -> Self {
        Self { gaps: vec![WriteGap { after: newest(marks), before: Hlc::ZERO }], ..Self::default() }
    }

    /// Returns whether a gap around this timestamp may have been lost or dropped.
    pub(super) fn has_forgotten(&self, hlc: Hlc) -> bool {
        let is_full = self.gaps.len() >= MAX_GAPS;
        self.gaps.first().is_some_and(|oldest| (is_full || oldest.before == Hlc::ZERO) && hlc < oldest.after)
    }

    /// Records a start at which the local watermarks are `marks`.
    pub(super) fn start(&mut self, marks: OriginMarks) {
        // A log that was cut may end before the stored watermarks.
        self.unsent_from
            .take_if(|from| from.iter().any(|(partition, at)| at.next > marks.get(partition).next));
        self.unsent_from.get_or_insert_with(|| marks.clone());
        self.started_at = Some(marks);
    }

    /// Records the timestamp of the first local write after the last start.
    pub(super) fn first_write(&mut self, hlc: Hlc) {
        let Some(marks) = self.started_at.take() else { return };
        if self.gaps.len() >= MAX_GAPS {
            self.gaps.remove(0);
        }
        self.gaps.push(WriteGap { after: newest(&marks), before: hlc });
    }

    /// Returns whether a peer cannot have got this watermark from the local log.
    pub(super) fn contradicts(&self, partition: PartitionId, held: Watermark) -> bool {
        self.is_in_gap(held.hlc)
            || self.unsent_from.as_ref().is_some_and(|from| held.next > from.get(partition).next)
    }

    /// Returns the first unsent write if the timestamps of a peer's writes may overlap with the unsent ones. They do
    /// not if the peer's last write is in a gap. The runs up to the write at `shared`, which the peer had, count as sent.
    pub(super) fn overlap_from(&self, held: &OriginMarks, shared: Hlc) -> Option<Hlc> {
        let last_sent = newest(self.unsent_from.as_ref().filter(|_| !self.is_in_gap(newest(held)))?);
        self.gaps.iter().map(|gap| gap.before).find(|first| *first > last_sent.max(shared))
    }

    /// Returns whether a peer's last write is from a gap, and writes after that gap may have been sent to other peers.
    pub(super) fn has_sent_after(&self, held: &OriginMarks) -> bool {
        let (lost, last_sent) = (newest(held), self.unsent_from.as_ref().map(newest));
        let mut gaps = self.gaps.iter().filter(|gap| gap.after < lost && lost < gap.before);
        gaps.any(|gap| last_sent.is_none_or(|last_sent| last_sent >= gap.before))
    }

    pub(super) fn is_in_gap(&self, hlc: Hlc) -> bool {
        self.gaps.iter().any(|gap| gap.after < hlc && hlc < gap.before)
    }

    pub(super) fn encode(&self, incarnation: Incarnation) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        for marks in [&self.unsent_from, &self.started_at] {
            let partitions = marks.as_ref().map_or(0, |marks| marks.iter().len());
            bytes.extend(u16::try_from(partitions).expect("partitions are bounded").to_le_bytes());
            for (_, mark) in marks.iter().flat_map(OriginMarks::iter) {
                bytes.extend(mark.next.get().to_le_bytes());
                bytes.extend(mark.hlc.get().to_le_bytes());
            }
        }
        bytes.extend(u32::try_from(self.gaps.len()).expect("gaps are bounded").to_le_bytes());
        for gap in &self.gaps {
            bytes.extend(gap.after.get().to_le_bytes());
            bytes.extend(gap.before.get().to_le_bytes());
        }
        let crc = checksum(incarnation.get(), &[&bytes]);
        bytes.extend(crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8], incarnation: Incarnation) -> Result<Self, FormatError> {
        let (whole, crc) = bytes.split_last_chunk::<4>().ok_or(FormatError::Short(WHAT))?;
        let body = whole.strip_prefix(MAGIC).ok_or(FormatError::Magic(WHAT))?;
        if checksum(incarnation.get(), &[whole]) != u32::from_le_bytes(*crc) {
            return Err(FormatError::Checksum(WHAT));
        }
        let mut fields = Fields::new(WHAT, body);
        let unsent_from = read_marks(&mut fields, incarnation)?;
        let started_at = read_marks(&mut fields, incarnation)?;
        let mut gaps = Vec::new();
        for _ in 0..fields.count(16)? {
            gaps.push(WriteGap { after: Hlc::new(fields.u64()?), before: Hlc::new(fields.u64()?) });
        }
        fields.finish()?;
        Ok(Self { unsent_from, started_at, gaps })
    }
}

/// Returns the timestamp of the last write below any of the watermarks.
pub(super) fn newest(marks: &OriginMarks) -> Hlc {
    marks.iter().map(|(_, mark)| mark.hlc).max().unwrap_or_default()
}

fn read_marks(fields: &mut Fields<'_>, incarnation: Incarnation) -> Result<Option<OriginMarks>, FormatError> {
    let partitions = fields.u16()?;
    let mut marks = OriginMarks::new(incarnation, partitions);
    for partition in (0..partitions).map(PartitionId::new) {
        marks.advance(partition, Offset::new(fields.u64()?), Hlc::new(fields.u64()?));
    }
    Ok((partitions > 0).then_some(marks))
}

#[cfg(test)]
mod tests {
    use super::*;

    const INCARNATION: Incarnation = Incarnation::new(7);

    fn marks(next: u64, hlc: u64) -> OriginMarks {
        let mut marks = OriginMarks::new(INCARNATION, 1);
        marks.advance(PartitionId::ZERO, Offset::new(next), Hlc::new(hlc));
        marks
    }

    fn contradicts(history: &RunHistory, next: u64, hlc: u64) -> bool {
        history.contradicts(PartitionId::ZERO, marks(next, hlc).get(PartitionId::ZERO))
    }

    /// Returns the history of two runs without a peer. The first began with 5 writes, the second with 9.
    fn two_runs() -> RunHistory {
        let mut history = RunHistory::default();
        history.start(marks(5, 50));
        history.first_write(Hlc::new(100));
        history.start(marks(9, 130));
        history
    }

    #[test]
    fn no_peer_has_an_unsent_write_or_a_write_from_a_gap() {
        let mut history = two_runs();
        assert!(!contradicts(&history, 5, 50) && contradicts(&history, 6, 100));
        assert_eq!(history.overlap_from(&marks(7, 110), Hlc::ZERO), Some(Hlc::new(100)));
        assert_eq!(history.overlap_from(&marks(7, 110), Hlc::new(100)), None);
        assert_eq!(history.overlap_from(&marks(7, 70), Hlc::ZERO), None);
        assert!(!history.has_sent_after(&marks(7, 70)));
        history.unsent_from = None;
        assert!(history.has_sent_after(&marks(7, 70)) && !history.has_sent_after(&marks(7, 110)));
        assert!(!contradicts(&history, 5, 50) && !contradicts(&history, 6, 100));
        assert!(contradicts(&history, 6, 51) && contradicts(&history, 8, 99));
    }

    #[test]
    fn only_the_newest_gaps_are_kept() {
        let mut history = RunHistory::default();
        for run in 0..=MAX_GAPS as u64 {
            history.start(marks(run, 10 * run));
            history.first_write(Hlc::new(10 * run + 5));
        }
        assert!(!history.is_in_gap(Hlc::new(1)) && history.is_in_gap(Hlc::new(11)));
        assert!(history.has_forgotten(Hlc::new(1)) && !history.has_forgotten(Hlc::new(11)));
        assert!(!two_runs().has_forgotten(Hlc::new(1)));
    }

    #[test]
    fn a_damaged_history_or_that_of_another_log_is_rejected() {
        for history in [RunHistory::default(), two_runs()] {
            let bytes = history.encode(INCARNATION);
            assert_eq!(RunHistory::decode(&bytes, INCARNATION).ok(), Some(history));
            assert!(RunHistory::decode(&bytes, Incarnation::new(8)).is_err());
            for at in 0..bytes.len() {
                let mut damaged = bytes.clone();
                damaged[at] ^= 1;
                assert!(RunHistory::decode(&damaged, INCARNATION).is_err());
                assert!(RunHistory::decode(&bytes[..at], INCARNATION).is_err());
            }
        }
    }
}
