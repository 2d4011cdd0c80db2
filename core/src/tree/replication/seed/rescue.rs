//! Preserves the local writes that were made after a log was restored from an older copy.
//!
//! Peers already know different writes at the same offsets. The local writes are therefore written again, at new
//! offsets, before a seed brings back the earlier ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::try_join_all;

use super::join::{Join, JoinedKey};
use super::rules::MergeRules;
use crate::causal::Watermark;
use crate::error::Error;
use crate::id::{Hlc, PartitionId};
use crate::record::Mutation;
use crate::tree::Tree;
use crate::tree::lifecycle::snapshot::SnapshotFile;
use crate::tree::store::RangeTombstones;

/// The number of writes that are repeated concurrently.
const AT_ONCE: usize = 32;

impl Tree {
    /// Repeats the local writes up to `line` that the sender lacks, in the partitions that went back. Skips keys for
    /// which the sender has a newer tombstone.
    pub(super) async fn rescue(
        &self,
        file: &Arc<SnapshotFile>,
        rules: &MergeRules,
        theirs: &RangeTombstones,
        line: Hlc,
    ) -> Result<u64, Error> {
        let mut join = Join::new(file, &self.interest());
        let mut rewritten = 0;
        let mut mutations = self.lost_ranges(rules, theirs, line);
        loop {
            let mut last = false;
            while mutations.len() < AT_ONCE && !last {
                match join.next(&self.0.applied).map_err(|fault| self.unusable(&fault))? {
                    Some(pair) => mutations.extend(lost(&pair, rules, theirs, line)),
                    None => last = true,
                }
            }
            rewritten += mutations.len() as u64;
            let written = mutations.iter().map(|mutation| {
                let one = std::slice::from_ref(mutation);
                self.0.writer.append(one)
            });
            try_join_all(written).await?;
            mutations.clear();
            if last {
                return Ok(rewritten);
            }
        }
    }

    /// Returns the local range deletes that are newer than every write that the sender has from this site.
    fn lost_ranges(&self, rules: &MergeRules, theirs: &RangeTombstones, line: Hlc) -> Vec<Mutation> {
        let known = rules.theirs.watermarks.origin(rules.own);
        let newest = known.and_then(|marks| marks.iter().map(|(_, mark): (_, Watermark)| mark.hlc).max());
        let newest = newest.unwrap_or_default();
        let had: BTreeSet<_> = theirs.iter().map(|(_, _, cut)| cut.version).collect();
        let ranges = self.0.applied.read().ranges();
        let lost = ranges.into_iter().filter(|range| {
            let version = range.version;
            version.origin == rules.own
                && version.hlc > newest
                && version.hlc <= line
                && !had.contains(&version)
        });
        lost.map(|range| Mutation::delete_range(range.from, range.to)).collect()
    }
}

fn lost(pair: &JoinedKey, rules: &MergeRules, theirs: &RangeTombstones, line: Hlc) -> Option<Mutation> {
    let here = pair.here.as_ref()?;
    let partition = PartitionId::of(&pair.key, rules.partitions);
    let version = here.version;
    // If the sender has reaped past this version, it had the write, and the key has since been deleted.
    let had = version.hlc <= rules.own_covered(&rules.theirs, partition)
        || pair.row.as_ref().is_some_and(|row| row.version >= version)
        || theirs.covering(&pair.key).is_some_and(|cut| cut.version >= version);
    if version.origin != rules.own || version.hlc > line || had || !rules.gone_back.contains(&partition) {
        return None;
    }
    let key = pair.key.clone();
    let mutation = match &here.value {
        Some(value) => Mutation { deadline_ms: here.deadline_ms, ..Mutation::set(key, value.clone()) },
        None => Mutation::delete(key),
    };
    Some(mutation)
}
