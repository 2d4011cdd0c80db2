//! Logs the batches across trees that the repair of an older copy may split.
//!
//! Each tree is repaired by a seed of its own, and rows do not say which batch wrote them. That affects two kinds of
//! batches:
//!
//! - Those that were written on the copy. Their writes are repeated one by one with new versions, so other sites get
//!   all of them, but not together. The log still has their records, so each is named.
//! - Those that the copy lacks. If a peer got one part ahead of the others, the rest exists nowhere. Only the newest
//!   version that the seed brings back is known.

use super::WriteHistory;
use crate::causal::OriginMarks;
use crate::error::Error;
use crate::id::Hlc;

/// The number of batches that get a log line of their own.
const NAMED_BATCHES: u64 = 100;

impl WriteHistory<'_> {
    /// Logs the batches that are affected by a seed whose sender has the watermarks `held` for this site. The local
    /// writes up to `line` are repeated. `unshared` is where the sender may begin to lack them despite its watermarks.
    pub(in crate::tree) async fn log_split_batches(
        self,
        held: Option<&OriginMarks>,
        unshared: Option<Hlc>,
        line: Hlc,
    ) {
        let (tree, site) = (&self.identity.tree, &self.identity.cluster);
        let newest = held.and_then(|marks| marks.iter().map(|(_, mark)| mark.hlc).max()).unwrap_or_default();
        if newest > Hlc::ZERO {
            tracing::warn!(
                %tree,
                version = format!("{newest}@{site}"),
                "a seed brings back this site's lost writes up to this version; a batch across trees among them \
                 is incomplete if no peer received its other parts"
            );
        }
        let from = unshared.unwrap_or(Hlc::MAX).min(newest.next());
        match self.log_own_batches(from, line).await {
            Ok(count) if count > NAMED_BATCHES => {
                let more = count - NAMED_BATCHES;
                tracing::warn!(%tree, more, "more batches across trees are repeated as separate writes");
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(%tree, %error, "cannot list the batches across trees that are repeated")
            }
        }
    }

    /// Logs this site's first batches across trees with an HLC in `from..=to`, and returns how many there are in all.
    async fn log_own_batches(self, from: Hlc, to: Hlc) -> Result<u64, Error> {
        let (identity, end) = (self.identity, self.applied.shown().next_lsn);
        let (own, mut at, mut count) = (identity.origin(), self.storage.bounds().first, 0);
        while at < end {
            let groups = self.applied.log.read(at, self.tree.0.limits.read_bytes).await?;
            for framed in groups.iter().flat_map(|group| group.blocks()) {
                if framed.block.origin() != own || framed.block.last_hlc() < from {
                    continue;
                }
                for (hlc, trees) in framed.block.parts().filter(|(hlc, _)| (from..=to).contains(hlc)) {
                    count += 1;
                    if count <= NAMED_BATCHES {
                        tracing::warn!(
                            tree = %identity.tree,
                            version = format!("{hlc}@{}", identity.cluster),
                            trees = self.tree.tree_list(trees),
                            "a batch across trees that was written on an older copy is repeated as separate writes"
                        );
                    }
                }
            }
            at = groups.last().map_or(end, |last| last.next_lsn());
        }
        Ok(count)
    }
}
