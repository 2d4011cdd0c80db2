//! [`sift`]: removes the blocks of a group that are already covered. Does no I/O.

use std::collections::BTreeMap;

use tidewire_core::causal::OriginMarks;
use tidewire_core::id::{Hlc, Offset, PartitionId};
use tidewire_core::record::{Block, Coverage, Kind, PartitionRun, RecordView};

use crate::admission::faults::TOO_MUCH;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// Returns the blocks that are not fully covered, each with the number of leading records to skip. Adds the number of
/// covered records to `duplicates`.
pub(crate) fn sift(
    blocks: Vec<Block>,
    admitted: &OriginMarks,
    closed: Hlc,
    reaped: Hlc,
    duplicates: &mut u64,
) -> Result<Vec<(Block, u16)>, Refusal> {
    let mut fresh: Vec<(Block, u16)> = Vec::with_capacity(blocks.len());
    for block in blocks {
        let continues = block.runs().any(|run| run.end() > admitted.get(run.partition).next);
        if block.is_filtered() && !continues {
            *duplicates += u64::from(block.count());
            continue;
        }
        let covered = covered_records(&block, admitted);
        *duplicates += covered;
        if covered == u64::from(block.count()) {
            // Coverage beyond the records of a block is kept too, or the peer would send the block for ever.
            if continues {
                fresh.push((Coverage::of(&block).cover(block.origin(), admitted.incarnation()), 0));
            }
            continue;
        }
        if block.is_cover() {
            // It holds no record, so it cannot be stale.
            fresh.push((block, 0));
            continue;
        }
        let first =
            if covered == 0 { Some(block.first_hlc()) } else { first_uncovered(&block, covered, admitted) };
        let Some((first, skip)) = first.zip(u16::try_from(covered).ok()) else {
            let detail = "a block is partly covered, but not from its start: the origin's log differs from the one \
                 that the receiver knows";
            return Err(Refusal::new(RefusalKind::Malformed, detail));
        };
        if fresh.is_empty() && first <= closed {
            let detail = format!(
                "received a new record that is {} ms older than the time up to which its origin was already complete: \
                 the origin's clock or log went back",
                closed.millis() - first.millis()
            );
            return Err(Refusal::new(RefusalKind::Malformed, detail));
        }
        if first <= reaped {
            return Err(too_late());
        }
        fresh.push((block, skip));
    }
    Ok(fresh)
}

/// The refusal of a stale record: its origin was no member when tombstones were removed. Such records are parked one by
/// one before this check; this is the refusal for a block whose records could not be separated.
fn too_late() -> Refusal {
    Refusal::new(
        RefusalKind::Reaped,
        format!(
            "a record arrived too late and could restore a deleted key: tombstones of that age \
             were removed here while its origin was not a member. It cannot be stored as a dead letter, \
             because its block cannot be split into records. {TOO_MUCH}"
        ),
    )
}

fn covered_records(block: &Block, admitted: &OriginMarks) -> u64 {
    if block.is_filtered() {
        let covered = |record: &RecordView<'_>| {
            record.kind != Kind::Mark
                && record.offset.is_some_and(|offset| offset < admitted.get(record.partition).next)
        };
        let any = block.runs().any(|run| run.first < admitted.get(run.partition).next);
        return if any { block.records().flatten().filter(covered).count() as u64 } else { 0 };
    }
    let covered =
        |run: PartitionRun| admitted.get(run.partition).next.since(run.first).min(u64::from(run.count));
    block.runs().map(covered).sum()
}

/// The HLC of the record after the `covered` leading ones, if exactly those are covered.
fn first_uncovered(block: &Block, covered: u64, admitted: &OriginMarks) -> Option<Hlc> {
    let mut next: BTreeMap<PartitionId, Offset> =
        block.runs().map(|run| (run.partition, run.first)).collect();
    for (leading, record) in (0_u64..).zip(block.records()) {
        let record = record.ok()?;
        let offset = next.get_mut(&record.partition)?;
        *offset = record.offset.unwrap_or(*offset);
        if *offset >= admitted.get(record.partition).next {
            return (leading == covered).then_some(record.hlc);
        }
        *offset = offset.next();
    }
    None
}
