//! Checks that the sender of a seed has the writes that a tree needs after its interest was widened.
//!
//! Records that were filtered out under the narrower interest count as covered, so no link sends them again and only
//! the seed can bring them. If a sender lacks some of them, the seed is requested again later, and the status names the
//! origin. The tree does not wait for a sealed origin, and accepts whichever of its writes the sender has. If that
//! origin returns, another seed brings the rest.
//!
//! This site's own writes are a special case. If the state still has all of them, the seed is accepted and merged with
//! them. If some may have been dropped with a removed prefix, the sender must receive them first. Once the log has
//! trimmed them, it could get them only in a seed from this site, which has to be seeded first, so waiting would never
//! end. Another peer may then have the only copy, so an operator has to choose the sender.

use futures::future::BoxFuture;

use super::Seeds;
use super::book::Owed;
use crate::causal::{OriginMarks, Watermarks};
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Incarnation, Offset, OriginTag, PartitionId};
use crate::tree::Tree;
use crate::tree::snapshot::SnapshotHeader;

/// The error for a seed whose sender lacks writes that this site skipped under a narrower interest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{giver} has not yet received writes from {origin} that this site skipped before its interest was widened \
     (partition {partition}: it has {there} of {owed}). The seed will be requested again. If {origin} is \
     permanently lost, run `tidewire peers seal {origin}` on this site."
)]
pub struct SeedLack {
    /// The site that sends the seed.
    pub giver: String,
    /// The origin whose writes the sender lacks.
    pub origin: String,
    /// A partition in which the sender is behind. There may be others.
    pub partition: PartitionId,
    /// The number of offsets that this site covers in the partition.
    pub owed: Offset,
    /// The number of offsets that the sender covers in the partition.
    pub there: Offset,
    /// The time at which this was first noticed, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

impl SeedLack {
    /// Returns whether a refusal by this process means that only a newer seed can help. The protocol has no kind for that.
    pub fn is_cause_of(detail: &str) -> bool {
        detail.contains("has not yet received writes from")
    }
}

/// Returns the watermarks of a seed, excluding those for another incarnation of this site's log.
pub(super) fn covered_by(header: &SnapshotHeader, own: OriginTag, incarnation: Incarnation) -> Watermarks {
    let mut watermarks = Watermarks::default();
    for (origin, marks) in header.progress.watermarks.iter() {
        if origin != own || marks.incarnation() == incarnation {
            watermarks.insert(origin, marks.clone());
        }
    }
    watermarks
}

impl Tree {
    /// Returns the writes that the senders of a seed must receive first, excluding those from sealed origins.
    #[doc(hidden)]
    pub fn seed_lacks(&self) -> Vec<SeedLack> {
        let sealed = self.sealed_origins();
        let lacks = self.0.seeds.lacking().into_iter().filter(|(_, owed, _)| !sealed.contains(&owed.origin));
        lacks.map(|(giver, owed, since_ms)| self.seeds().lack(giver, &owed, since_ms)).collect()
    }

    /// Prepares for the return of a sealed site, and returns whether another seed is needed.
    ///
    /// A seed is requested if the interest was widened and no seed has brought all of that site's writes since. The
    /// request is durable when this returns. Call this before accepting writes from the site again.
    ///
    /// # Errors
    /// Fails if the request cannot be stored.
    #[doc(hidden)]
    pub async fn let_return(&self, cluster: &ClusterId) -> Result<bool, Error> {
        self.seeds().let_return_boxed(cluster).await
    }
}

impl<'a> Seeds<'a> {
    /// Checks from the header of a seed that its sender covers all required writes.
    pub(super) fn check_served(self, header: &SnapshotHeader) -> Result<(), Error> {
        let (own, known) = (self.identity.origin(), self.identity.incarnation);
        let sealed = self.tree.sealed_origins();
        let (giver, theirs) = (self.giver_of(header), covered_by(header, own, known));
        let mut owed = self.book.owes(&theirs);
        owed.retain(|owed| !sealed.contains(&owed.origin));
        if owed.iter().any(|owed| owed.origin == own) && self.may_lack_own_writes(&giver, theirs.origin(own))
        {
            owed.retain(|owed| owed.origin != own);
        }
        let new = self.book.lacks(&giver, &owed, self.clock.wall_millis());
        let Some(first) = owed.first() else { return Ok(()) };
        let lack = self.lack(giver, first, self.clock.wall_millis());
        if new {
            tracing::info!(
                tree = %self.identity.tree,
                giver = lack.giver,
                origin = lack.origin,
                partition = %lack.partition,
                owed = %lack.owed,
                there = %lack.there,
                "the sender of a seed lacks writes needed for the wider interest; the seed will be requested again"
            );
        }
        Err(Error::new(ErrorKind::Unavailable, self.explain_lack(&lack)))
    }

    /// Returns whether to accept a seed from a sender that has this site's writes only up to `held`. Remembers the
    /// sender if an operator has to decide.
    fn may_lack_own_writes(self, giver: &str, held: Option<&OriginMarks>) -> bool {
        let (own, seeds) = (self.identity.origin(), self.book);
        // Writes below a floor came back in a seed after a restore, and that seed was limited to the old interest.
        let has_recovered_writes = (0..self.identity.partitions).map(PartitionId::new).all(|partition| {
            seeds.floor(own, partition).next <= held.map_or(Offset::ZERO, |marks| marks.get(partition).next)
        });
        if seeds.never_narrowed() && has_recovered_writes {
            return true;
        }
        if !self.tree.lacks_trimmed(own, held) {
            // The link will deliver them.
            seeds.stranded.lock().remove(giver);
            return false;
        }
        *seeds.stranded.lock().entry(giver.to_owned()).or_default()
    }

    /// Accepts the next seed from `giver` although it lacks trimmed writes of this site. Has no effect unless such a
    /// seed has been refused, so that the operator has had the chance to read what may be lost.
    pub fn confirm_seed_from(self, giver: &ClusterId) {
        if let Some(is_confirmed) = self.book.stranded.lock().get_mut(giver.as_str()) {
            *is_confirmed = true;
        }
    }

    /// Describes what the sender of a seed lacks, and what to do about it.
    pub fn explain_lack(self, lack: &SeedLack) -> String {
        let SeedLack { giver, origin, partition, owed, there, .. } = lack;
        if origin != self.identity.cluster.as_str() {
            return lack.to_string();
        }
        let behind = format!("(partition {partition}: it has {there} of {owed})");
        if !self.book.stranded.lock().contains_key(giver) {
            return format!(
                "{giver} has not yet received writes from {origin} that the seed for its wider interest must \
                 include {behind}. The seed will be requested again. If this persists, check the link from \
                 {origin} to {giver}."
            );
        }
        format!(
            "{giver} lacks writes from {origin} that were trimmed from the log of {origin} {behind}. Its seed is \
             not accepted automatically, because {origin} may have held the added prefixes before and dropped its \
             own writes to them. If another peer has more writes from {origin}, connect it and reseed from that \
             peer. Otherwise run `tidewire peers reseed {giver}` on {origin}. This keeps all writes that {origin} \
             still stores, and loses any that it dropped and {giver} never received."
        )
    }

    #[inline(never)]
    fn let_return_boxed(self, cluster: &'a ClusterId) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let covered = self.applied.read().progress().watermarks.clone();
            let wanted = self.book.let_return(cluster.tag(), &covered).await?;
            self.remove_open_span(cluster).await?;
            if wanted {
                tracing::info!(
                    tree = %self.identity.tree,
                    %cluster,
                    "requesting a seed, because writes that the returning site made before it was sealed may be missing"
                );
            }
            Ok(wanted)
        })
    }

    fn lack(self, giver: String, owed: &Owed, since_ms: u64) -> SeedLack {
        let origin = self.tree.origin_name(owed.origin);
        SeedLack { giver, origin, partition: owed.partition, owed: owed.owed, there: owed.there, since_ms }
    }

    /// Identifies the sender of a seed by the incarnation of its log.
    fn giver_of(self, header: &SnapshotHeader) -> String {
        let known_log = self.tree.0.known.get();
        let found = known_log.origins.values().find(|(_, incarnation)| *incarnation == header.incarnation);
        found.map_or_else(|| "the sender of the seed".to_owned(), |(name, _)| name.to_string())
    }
}
