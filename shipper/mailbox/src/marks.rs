//! Compares and combines watermarks. Does no I/O.
//!
//! A watermark's HLC is that of the last record below it, or zero if that is unknown. Two histories of one origin are told
//! apart by these HLCs, so an HLC must always stay with its offset.

use tidewire_core::causal::{OriginMarks, Watermark, Watermarks};
use tidewire_core::id::{Hlc, Offset, OriginTag, PartitionId};
use tidewire_core::record::Block;
use tidewire_core::small_map::SmallMap;

/// Raises one watermark, together with its HLC.
pub(crate) fn raise_mark(marks: &mut OriginMarks, partition: PartitionId, mark: Watermark) {
    let current = marks.get(partition).next;
    if mark.next > current || mark.next == current && mark.hlc != Hlc::ZERO {
        marks.forget_hlc(partition);
        marks.advance(partition, mark.next, mark.hlc);
    }
}

/// Returns the higher watermark of each partition. Where the two name different logs of an origin, `other` wins.
pub(crate) fn joined(one: &Watermarks, other: &Watermarks) -> Watermarks {
    let mut joined = one.clone();
    for (origin, marks) in other.iter().filter(|(_, marks)| marks.covered() > 0) {
        let same_log = one.origin(origin).filter(|own| own.incarnation() == marks.incarnation());
        let mut raised = same_log.unwrap_or(marks).clone();
        marks.iter().for_each(|(partition, mark)| raise_mark(&mut raised, partition, mark));
        joined.insert(origin, raised);
    }
    joined
}

/// Returns the watermarks of the origins that `keep` accepts.
pub(crate) fn only(marks: &Watermarks, keep: impl Fn(OriginTag) -> bool) -> Watermarks {
    let mut kept = Watermarks::default();
    marks
        .iter()
        .filter(|(origin, _)| keep(*origin))
        .for_each(|(origin, marks)| kept.insert(origin, marks.clone()));
    kept
}

/// Returns how many of the offsets below `wanted` are not below `held`.
pub(crate) fn lacking(held: &Watermarks, wanted: &Watermarks) -> u64 {
    let of_origin = |(origin, wanted): (OriginTag, &OriginMarks)| {
        let held = held.origin(origin).filter(|held| held.incarnation() == wanted.incarnation());
        let end = |partition| held.map_or(0, |held| held.get(partition).next.get());
        let missing = wanted.iter().map(|(partition, mark)| mark.next.get().saturating_sub(end(partition)));
        missing.fold(0, u64::saturating_add)
    };
    wanted.iter().map(of_origin).fold(0, u64::saturating_add)
}

/// Returns whether two watermarks of one partition cannot belong to the same log, in which timestamps rise with offsets.
pub(crate) fn contradict(one: Watermark, other: Watermark) -> bool {
    let (low, high) = if one.next <= other.next { (one, other) } else { (other, one) };
    let are_known = low.hlc != Hlc::ZERO && high.hlc != Hlc::ZERO;
    are_known && if low.next == high.next { low.hlc != high.hlc } else { low.hlc > high.hlc }
}

/// Returns an origin of which the two have different histories.
pub(crate) fn diverged(one: &Watermarks, other: &Watermarks) -> Option<OriginTag> {
    let differs = |(origin, marks): &(OriginTag, &OriginMarks)| {
        let other = other.origin(*origin).filter(|other| other.incarnation() == marks.incarnation());
        other
            .is_some_and(|other| marks.iter().any(|(partition, mark)| contradict(mark, other.get(partition))))
    };
    one.iter().find(differs).map(|(origin, _)| origin)
}

/// Returns the watermark at `end(partition)` for each partition in which `block` has the last record below that offset.
pub(crate) fn marks_at(block: &Block, end: impl Fn(PartitionId) -> Offset) -> Vec<(PartitionId, Watermark)> {
    let runs = block.runs().filter(|run| run.first < end(run.partition) && end(run.partition) <= run.end());
    if block.is_filtered() {
        // The record itself may have been left out, so only the end of a run is known.
        let ending = runs.filter(|run| run.end() == end(run.partition));
        return ending.map(|run| (run.partition, Watermark { next: run.end(), hlc: run.last })).collect();
    }
    let mut remaining: SmallMap<PartitionId, u64> =
        runs.map(|run| (run.partition, end(run.partition).since(run.first))).collect();
    let (mut found, mut records) = (Vec::new(), block.records());
    while !remaining.is_empty() {
        let Some(Ok(record)) = records.next() else { break };
        let Some(count) = remaining.get_mut(&record.partition) else { continue };
        *count -= 1;
        if *count == 0 {
            remaining.remove(&record.partition);
            found.push((record.partition, Watermark { next: end(record.partition), hlc: record.hlc }));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use tidewire_core::id::Incarnation;

    use super::*;

    const ORIGIN: OriginTag = OriginTag::new(1);

    fn at(next: u64, hlc: u64) -> Watermarks {
        let mut marks = Watermarks::default();
        marks.origin_mut(ORIGIN, Incarnation::new(1), 1).advance(
            PartitionId::ZERO,
            Offset::new(next),
            Hlc::new(hlc),
        );
        marks
    }

    #[test]
    fn an_hlc_stays_with_its_offset() {
        assert_eq!(joined(&at(5, 50), &at(7, 0)), at(7, 0));
        assert_eq!(joined(&at(7, 70), &at(5, 90)), at(7, 70));
        assert_eq!(joined(&at(7, 70), &at(7, 0)), at(7, 70));
        assert_eq!((lacking(&at(5, 0), &at(7, 0)), lacking(&at(7, 0), &at(5, 0))), (2, 0));
    }

    #[test]
    fn histories_diverge_if_timestamps_do_not_rise_with_offsets() {
        for (other, differs) in [(at(5, 50), false), (at(5, 51), true), (at(4, 60), true), (at(6, 40), true)]
        {
            assert_eq!(diverged(&at(5, 50), &other).is_some(), differs, "{other:?}");
        }
        assert_eq!(diverged(&at(5, 50), &at(6, 60)).or(diverged(&at(5, 50), &at(5, 0))), None);
    }
}
