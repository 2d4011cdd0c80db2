//! [`Partners`]: the trees with which a tree shares batches, and how far it may be ahead of them.
//!
//! A seed brings one tree's parts of batches, whether or not the other trees have theirs yet. The tree is then
//! *partially seeded* up to the newest writes in the seed, until its partners have come as far. The rows of a seed do not
//! show which batches they came from, so every tree remembers its partners, and a seed lists them.
//!
//! A seed from an older release may also contain half of a batch within the tree, so it leaves the same mark.
//!
//! Every change is stored before the writes that it describes become visible.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::{try_join, try_join3};

use super::lone_parts::LoneParts;
use crate::causal::VersionVector;
use crate::contract::{SeedPartners, TreeIdentity};
use crate::error::Error;
use crate::id::{Hlc, OriginTag, TreeTag};
use crate::meta::{Codec, MetaChange, MetaStore, StoredValue, keys};
use crate::tree::handle::Tree;
use crate::tree::write::loss_causes;

/// The stored part of [`Partners`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct PartnerRecord {
    trees: BTreeSet<TreeTag>,
    /// The partners that this site did not serve when a part arrived.
    absent: BTreeSet<TreeTag>,
    /// For each origin, the HLC up to which the tree may show parts that its partners lack.
    partially_seeded: VersionVector,
    /// The part of that mark which is due to writes in seeds, until this tree and its partners have all of them.
    seeded_ahead: VersionVector,
    /// The senders of those seeds, if each had the whole of every batch in its seed. Otherwise empty.
    witnesses: BTreeSet<OriginTag>,
}

/// What a tree's earlier seeds had left to wait for before an import.
pub(super) struct EarlierSeeds {
    seeded_ahead: VersionVector,
    witnesses: BTreeSet<OriginTag>,
}

impl Codec for PartnerRecord {
    fn encode(&self) -> Bytes {
        let trees = self.trees.iter().map(|tree| {
            let kind = if self.absent.contains(tree) { "absent" } else { "tree" };
            format!("{kind} {:016x}\n", tree.get())
        });
        // Older releases reject other kinds of lines, and take the higher HLC if an origin is listed twice.
        let witnesses = self.witnesses.iter().map(|origin| (*origin, Hlc::ZERO));
        let ahead = witnesses.chain(self.seeded_ahead.iter()).chain(self.partially_seeded.iter());
        let ahead = ahead.map(|(origin, hlc)| format!("ahead {:016x} {:016x}\n", origin.get(), hlc.get()));
        trees.chain(ahead).collect::<String>().into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut record = Self::default();
        for line in std::str::from_utf8(bytes).ok()?.lines() {
            let mut words = line.split(' ');
            let kind = words.next()?;
            let numbers: Option<Vec<u64>> = words.map(|word| u64::from_str_radix(word, 16).ok()).collect();
            match (kind, numbers?.as_slice()) {
                ("tree" | "absent", &[tree]) => {
                    record.trees.insert(TreeTag::new(tree));
                    record.absent.extend((kind == "absent").then_some(TreeTag::new(tree)));
                }
                ("ahead", &[origin, 0]) => _ = record.witnesses.insert(OriginTag::new(origin)),
                ("ahead", &[origin, hlc]) => {
                    let origin = OriginTag::new(origin);
                    record.seeded_ahead.raise(origin, record.partially_seeded.get(origin));
                    record.partially_seeded.raise(origin, Hlc::new(hlc));
                }
                _ => return None,
            }
        }
        Some(record)
    }

    fn change(&self, key: &str) -> MetaChange {
        MetaChange::put(key, self.encode())
    }
}

impl PartnerRecord {
    fn end_seeded_ahead(&mut self) {
        self.seeded_ahead = VersionVector::default();
        self.witnesses.clear();
    }

    /// Adds the newest writes of a seed. `witness` is its sender, if that had the whole of every batch in it.
    fn add_seed(&mut self, newest: &VersionVector, witness: Option<OriginTag>) {
        if newest.is_empty() {
            return;
        }
        match witness {
            Some(sender) if self.seeded_ahead.is_empty() || !self.witnesses.is_empty() => {
                self.witnesses.insert(sender);
            }
            _ => self.witnesses.clear(),
        }
        self.seeded_ahead.join(newest);
    }

    fn has_room(&self) -> bool {
        self.trees.len() < SeedPartners::MAX_TREES
    }

    fn add(&mut self, trees: &BTreeSet<TreeTag>, own: TreeTag) {
        for tree in trees.iter().filter(|tree| **tree != own) {
            if self.has_room() {
                self.trees.insert(*tree);
            }
        }
    }
}

/// The partners of an open tree.
#[derive(Default)]
pub(in crate::tree) struct PartnerState {
    /// Unset for a tree that does not belong to a site.
    pub(super) meta: OnceLock<Arc<dyn MetaStore>>,
    pub(super) lone_parts: LoneParts,
    record: StoredValue<PartnerRecord>,
}

/// The part of a tree that tracks the other trees of its batches, and the parts that they lack.
#[derive(Clone, Copy)]
pub struct Partners<'a> {
    pub(super) tree: &'a Tree,
    pub(super) state: &'a PartnerState,
    pub(super) identity: &'a TreeIdentity,
}

impl Tree {
    #[doc(hidden)]
    pub fn partners(&self) -> Partners<'_> {
        Partners { tree: self, state: &self.0.partners, identity: &self.0.identity }
    }

    /// Returns the frontier up to which this tree may show its part of a batch across trees before another tree of this
    /// site does, or `None` if it is not ahead of them.
    ///
    /// A tree gets ahead when it imports a seed, or when another tree of its batches is created later. This ends by
    /// itself once the other trees have caught up.
    pub fn partially_seeded(&self) -> Option<VersionVector> {
        let record = self.0.partners.record.lock();
        (!record.partially_seeded.is_empty()).then(|| record.partially_seeded.clone())
    }
}

impl Partners<'_> {
    /// Returns the newest write of each origin that seeds have brought, if this tree or a partner may still lack other
    /// writes up to there. The site may then show half of a batch.
    pub fn seeded_ahead(self) -> Option<VersionVector> {
        let record = self.state.record.lock();
        (!record.seeded_ahead.is_empty()).then(|| record.seeded_ahead.clone())
    }

    /// Returns the senders of the seeds in [`seeded_ahead`](Self::seeded_ahead), each with an HLC after the end of its seed.
    /// A tree that has everything that they had at that time has its parts of all batches in the seeds. It is empty if a
    /// seed was inexact, or if its sender was partially seeded.
    pub fn seed_witnesses(self) -> VersionVector {
        let record = self.state.record.lock();
        record.witnesses.iter().map(|sender| (*sender, record.partially_seeded.get(*sender))).collect()
    }

    /// Records that this tree and its partners have all batches up to `reached`, if that covers those of the seeds.
    ///
    /// # Errors
    /// Fails if the change cannot be stored.
    pub async fn end_seeded_ahead(self, reached: &VersionVector) -> Result<(), Error> {
        let change = |record: &mut PartnerRecord| {
            if reached.covers(&record.seeded_ahead) {
                record.end_seeded_ahead();
            }
        };
        self.change_partners(&change).await.map(drop)
    }

    /// Returns the other trees that the batches of this tree have written to.
    pub fn trees(self) -> BTreeSet<TreeTag> {
        self.state.record.lock().trees.clone()
    }

    /// Returns the HLC up to which the writes of `origin` are applied, counting dead letters as applied.
    pub fn applied_up_to(self, origin: OriginTag) -> Hlc {
        self.tree.0.applied.shown().frontier.get(origin)
    }

    /// Reads the stored partners and findings of a newly opened tree, and stores later changes in `meta`.
    ///
    /// # Errors
    /// Fails if the entry cannot be read or is damaged.
    pub async fn load_partners(self, meta: Arc<dyn MetaStore>) -> Result<(), Error> {
        let (name, end) = (&self.identity.tree, self.tree.0.storage.bounds().next);
        // The store serves concurrent reads in one round, so they wait only once for its thread and for other commits.
        Box::pin(try_join(
            self.state.record.load(meta.clone(), keys::PARTNERS.of(name)),
            self.tree.loss_notes().load(meta.clone(), name, end),
        ))
        .await?;
        self.state.meta.get_or_init(|| meta.clone());
        self.tree.expect_late_extensions();
        // Once these are loaded, they rely on the notes of losses being stored.
        Box::pin(try_join3(
            self.tree.0.recovered_rows.load(meta.clone(), name, self.tree.loss_notes()),
            self.tree.0.streams.missed_visits.load(meta.clone(), self.tree),
            self.load_lone_parts(),
        ))
        .await?;
        Ok(())
    }

    /// Remembers the trees of a batch. Call it before this tree's part is written.
    ///
    /// # Errors
    /// Fails if a new partner cannot be stored.
    pub async fn note_partners(self, trees: &BTreeSet<TreeTag>) -> Result<(), Error> {
        let own = self.identity.tree.tag();
        let has_room = || self.state.record.lock().has_room();
        let is_known = {
            let record = self.state.record.lock();
            trees.iter().all(|tree| *tree == own || record.trees.contains(tree))
        };
        if is_known {
            return Ok(());
        }
        if has_room() {
            Box::pin(self.change_partners(&|record| record.add(trees, own))).await?;
        }
        // A list that just fits is reported too, because the sender of a seed may have cut it.
        if !has_room() {
            self.tree
                .loss_notes()
                .note(loss_causes::TOO_MANY_PARTNERS.id, || SeedPartners::MAX_TREES.to_string());
        }
        Ok(())
    }

    /// Remembers that parts are applied without these partners, because this site does not serve them.
    ///
    /// # Errors
    /// Fails if that cannot be stored.
    pub async fn note_absent_partners(self, absent: &BTreeSet<TreeTag>) -> Result<(), Error> {
        if absent.is_subset(&self.state.record.lock().absent) {
            return Ok(());
        }
        let change = |record: &mut PartnerRecord| record.absent.extend(absent.intersection(&record.trees));
        self.change_partners(&change).await.map(drop)
    }

    /// Marks this tree as partially seeded if `other` is a partner that has missed parts, because it is new or was not
    /// served. `received` covers the parts that this tree is about to apply.
    ///
    /// # Errors
    /// Fails if the mark cannot be stored.
    pub async fn meet_partner(self, other: &Tree, received: &VersionVector) -> Result<(), Error> {
        let (partner, own) = (other.0.identity.tree.tag(), self.identity.origin());
        let has_missed_parts = {
            let record = self.state.record.lock();
            let is_new =
                || other.0.applied.shown().claimed.watermarks.iter().all(|(_, marks)| marks.covered() == 0);
            record.absent.contains(&partner) || record.trees.contains(&partner) && is_new()
        };
        if !has_missed_parts {
            return Ok(());
        }
        let mut up_to: VersionVector =
            self.tree.0.writer.observed().iter().filter(|(origin, _)| *origin != own).collect();
        up_to.join(received);
        self.mark_partially_seeded(&up_to).await?;
        self.change_partners(&|record| record.absent.retain(|tree| *tree != partner)).await.map(drop)
    }

    /// Marks this tree as partially seeded up to `up_to`, in addition to an existing mark.
    ///
    /// # Errors
    /// Fails if the mark cannot be stored.
    pub async fn mark_partially_seeded(self, up_to: &VersionVector) -> Result<(), Error> {
        self.mark(up_to, &VersionVector::default(), None).await
    }

    /// Adds `up_to` to the mark. `seeded` is the part of it that covers the writes in a seed.
    async fn mark(
        self,
        up_to: &VersionVector,
        seeded: &VersionVector,
        witness: Option<OriginTag>,
    ) -> Result<(), Error> {
        let change = |record: &mut PartnerRecord| {
            record.partially_seeded.join(up_to);
            record.add_seed(seeded, witness);
        };
        if self.change_partners(&change).await? {
            tracing::info!(
                tree = %self.identity.tree,
                "the tree is partially seeded: it may show parts of batches before their other trees do"
            );
        }
        Ok(())
    }

    /// Removes the mark if `reached` covers it. This tree and its partners must have all writes up to `reached`.
    ///
    /// # Errors
    /// Fails if the change cannot be stored.
    pub async fn end_partially_seeded(self, reached: &VersionVector) -> Result<(), Error> {
        let change = |record: &mut PartnerRecord| {
            if reached.covers(&record.partially_seeded) {
                record.partially_seeded = VersionVector::default();
                record.end_seeded_ahead();
            }
        };
        if self.change_partners(&change).await? {
            tracing::info!(tree = %self.identity.tree, "the tree is no longer partially seeded");
        }
        Ok(())
    }

    /// Returns what a seed of this tree tells its receiver.
    pub(super) fn seed_partners(self) -> SeedPartners {
        let record = self.state.record.lock();
        SeedPartners { trees: record.trees.clone(), partially_seeded: record.partially_seeded.clone() }
    }

    /// Takes over the partners of a seed's sender. `newest` covers all writes of other sites in the seed.
    /// `own_writes` covers those of this site, if it had lost some of them. A seed is exact if no row is newer than
    /// its position.
    pub(super) async fn adopt_partners(
        self,
        sent: &SeedPartners,
        newest: &VersionVector,
        own_writes: Option<Hlc>,
        is_exact: bool,
    ) -> Result<(), Error> {
        if is_exact && sent.trees.is_empty() && sent.partially_seeded.is_empty() {
            return Ok(());
        }
        self.note_partners(&sent.trees).await?;
        let own = self.identity.origin();
        let is_foreign = |(origin, _): &(OriginTag, Hlc)| *origin != own;
        let seeded: VersionVector =
            newest.iter().filter(is_foreign).chain(own_writes.map(|hlc| (own, hlc))).collect();
        let mut up_to: VersionVector = sent.partially_seeded.iter().filter(is_foreign).collect();
        up_to.join(&seeded);
        // The applier adds the sender to the mark of a seed with partners. Any other origin is from the sender's own mark.
        let is_whole = is_exact && !sent.trees.is_empty() && sent.partially_seeded.len() == 1;
        let sender = sent.partially_seeded.iter().find(is_foreign).map(|(sender, _)| sender);
        self.mark(&up_to, &seeded, sender.filter(|_| is_whole)).await
    }

    pub(super) fn earlier_seeds(self) -> EarlierSeeds {
        let record = self.state.record.lock();
        EarlierSeeds { seeded_ahead: record.seeded_ahead.clone(), witnesses: record.witnesses.clone() }
    }

    /// Stops waiting for the batches of a seed whose import has failed before it changed any row.
    pub(super) async fn forget_failed_seed(self, earlier: &EarlierSeeds) {
        let change = |record: &mut PartnerRecord| {
            // The wait for the earlier seeds may have ended in the meantime.
            if !record.seeded_ahead.is_empty() && record.partially_seeded.covers(&earlier.seeded_ahead) {
                record.seeded_ahead.clone_from(&earlier.seeded_ahead);
                record.witnesses.clone_from(&earlier.witnesses);
            }
        };
        if let Err(error) = self.change_partners(&change).await {
            tracing::warn!(tree = %self.identity.tree, %error, "cannot remove the mark of a failed seed");
        }
    }

    /// Stores a change and then makes it visible. Returns whether anything changed.
    async fn change_partners(self, change: &(dyn Fn(&mut PartnerRecord) + Sync)) -> Result<bool, Error> {
        self.state.record.update(change).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_keeps_its_format_and_damage_is_detected() {
        let text =
            "tree 0000000000000001\nabsent 00000000000000ff\nahead 0000000000000007 0000000000000010\n";
        let record = PartnerRecord::decode(text.as_bytes()).unwrap();
        assert_eq!(record.trees, [TreeTag::new(1), TreeTag::new(255)].into());
        assert_eq!(record.absent, [TreeTag::new(255)].into());
        assert_eq!(record.partially_seeded.get(OriginTag::new(7)), Hlc::new(16));
        assert_eq!(record.encode(), text);
        assert!(record.seeded_ahead.is_empty());

        let text = "ahead 0000000000000007 000000000000000a\nahead 0000000000000007 0000000000000010\n";
        let record = PartnerRecord::decode(text.as_bytes()).unwrap();
        let marks = [&record.seeded_ahead, &record.partially_seeded].map(|mark| mark.get(OriginTag::new(7)));
        assert_eq!((marks, record.encode()), ([Hlc::new(10), Hlc::new(16)], Bytes::from(text)));
        let text = format!("ahead 0000000000000007 0000000000000000\n{text}");
        let record = PartnerRecord::decode(text.as_bytes()).unwrap();
        assert_eq!(record.witnesses, [OriginTag::new(7)].into());
        assert_eq!(record.encode(), text);
        assert_eq!(PartnerRecord::decode(b""), Some(PartnerRecord::default()));
        for damaged in ["tree", "tree x", "ahead 1", "tree 1 2", "other 1"] {
            assert_eq!(PartnerRecord::decode(damaged.as_bytes()), None, "{damaged}");
        }
    }
}
