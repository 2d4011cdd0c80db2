//! Takes the steps that a [`Planner`] has found. None of them discards a value that exists nowhere else.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tidewire_core::dead_letters::Letter;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, OriginTag, Version};
use tidewire_core::record::Kind;
use tidewire_core::tree::{
    ApplyTarget, ChangeView as _, Difference, ELEMENT_SEPARATOR, KeyDifference, MergedChange, Tree, Verified,
};

use super::messages::{Findings, Wait};
use super::missing_deletes::MissingDeletes;
use super::planning::{Planner, Step};

/// The number of seeds after which another one is not expected to help.
const MAX_RESEEDS: u32 = 3;

/// How a step ended, unless it failed.
enum Outcome {
    /// It was taken, as this text describes.
    Done(String),
    /// It found nothing left to do, because another site or tree came first.
    Unneeded,
    /// It was not taken, for this reason.
    Refused(String),
}

impl Planner<'_> {
    /// Takes the next steps, and returns their outcome.
    pub(super) async fn take_steps(&self) -> Findings {
        let (me, mut outcome) = (self.retirements.context.id(), Findings::default());
        for step in self.plan().await.0 {
            let taken = match &step {
                Step::Resume => self.resume().await,
                Step::Reseed(giver) => self.compare_and_reseed(giver).await,
                Step::ReseedOverflow(giver) => self.reseed_overflow(giver).await,
                Step::AppendItems(path) => self.append_items(path).await,
                Step::ReturnStream(path) => self.return_stream(path).await,
                Step::SettleLetters { holder, letters } => self.settle_letters(holder, letters).await,
            };
            match taken {
                Ok(Outcome::Done(step)) => {
                    tracing::info!(site = %self.site, step, "took a step to complete the return of a site");
                    outcome.done.push(format!("{me}: {step}"));
                }
                Ok(Outcome::Unneeded) => {}
                Ok(Outcome::Refused(reason)) => outcome.refusals.push(format!("{me}: {reason}")),
                Err(error) => {
                    let wait = Wait::new(format!("{}: retrying", self.describe(&step)), &error);
                    // Comparisons are paced, and a large one is followed by a long pause.
                    outcome.waits.push(Wait { is_active: error.kind() == ErrorKind::Busy, ..wait });
                    break;
                }
            }
        }
        outcome
    }

    async fn resume(&self) -> Result<Outcome, Error> {
        let (retirements, site) = (self.retirements, &self.site);
        let _one = retirements.exchange.resuming.lock().await;
        if !retirements.has_paused_or_sealed(site) || retirements.table().is_retired(site) {
            return Ok(Outcome::Unneeded);
        }
        retirements.resume_peer(site.as_str()).await?;
        Ok(Outcome::Done(format!("resumed {site}")))
    }

    async fn reseed(&self, giver: &ClusterId) -> Result<Outcome, Error> {
        let name = &self.tree.identity().tree;
        if self.tree.seed_wish().is_some() {
            return Ok(Outcome::Unneeded);
        }
        let earlier = self.retirements.with_work(name, |work| std::mem::take(&mut work.reseeds));
        if earlier >= MAX_RESEEDS {
            return Ok(Outcome::Refused(format!(
                "tree {name} still lacks writes after {earlier} seeds; see `tidewire verify {name} --peer {giver}`"
            )));
        }
        self.retirements.with_work(name, |work| work.reseeds = earlier);
        self.retirements.repairs.reseed(giver.as_str(), Some(name.as_str())).await?;
        self.retirements.with_work(name, |work| work.reseeds += 1);
        Ok(Outcome::Done(format!("requested a snapshot of tree {name} from {giver}")))
    }

    /// Requests a seed for writes that never arrive otherwise. Some of them may be deletes.
    async fn compare_and_reseed(&self, giver: &ClusterId) -> Result<Outcome, Error> {
        if !self.comparable_peers().contains(&giver.as_str()) {
            // A mailbox or a one-way link allows no comparison. The import has its own check.
            return self.reseed(giver).await;
        }
        let comparison = self.tree.comparisons().verify_in_detail(giver.as_str()).await?;
        let (found, reaped) = (&comparison.verified, comparison.reaped_there);
        let mut missing = MissingDeletes::between(&found.here, &found.there, reaped);
        if self.is_older_copy() {
            missing = missing.on_older_copy(
                self.retirements.context.id().tag(),
                ApplyTarget::progress(self.tree).reaped,
                reaped,
            );
        }
        for witness in self.comparable_peers() {
            if witness != giver.as_str() && self.disproves_a_delete(witness, found, reaped).await {
                return Ok(self.refuse_seed(giver));
            }
        }
        self.reseed_unless_damaged(giver, found, missing).await
    }

    /// Returns whether `witness` still has a value that another peer lacks according to `found`, although it has all the
    /// deletes that the peer has reaped.
    async fn disproves_a_delete(&self, witness: &str, found: &Verified, reaped: Hlc) -> bool {
        let mut absent: BTreeMap<&Bytes, Version> = (found.differences.iter().chain(&found.on_their_way))
            .filter(|key| key.there.is_none())
            .filter_map(|key| Some((&key.key, version_only_here(key)?)))
            .collect();
        absent.retain(|_, version| version.hlc <= reaped.min(found.there.get(version.origin)));
        if absent.is_empty() {
            return false;
        }
        // A witness that is away must not hold the return up. It keeps its values, and is compared after the seed.
        let Ok(other) = self.tree.comparisons().verify_in_detail(witness).await else { return false };
        let Verified { differences, on_their_way, there, left_out: 0, .. } = &other.verified else {
            return false;
        };
        for key in differences.iter().chain(on_their_way) {
            absent.remove(&key.key);
        }
        let missing = MissingDeletes::between(there, &found.there, reaped);
        absent.into_iter().any(|(key, version)| {
            // The two sites also agree if the value has expired or was deleted here in the meantime.
            other.interest().contains(key)
                && !missing.explains(version)
                && self.tree.local_view(|view| view.info(key)).is_some_and(|info| info.version == version)
        })
    }

    async fn reseed_overflow(&self, giver: &ClusterId) -> Result<Outcome, Error> {
        let found = self.tree.verify(giver.as_str()).await?;
        self.reseed_unless_damaged(giver, &found, MissingDeletes::default()).await
    }

    /// Requests a seed unless `giver` has lost values that this site has. The seed would take that for a delete.
    async fn reseed_unless_damaged(
        &self,
        giver: &ClusterId,
        found: &Verified,
        missing: MissingDeletes,
    ) -> Result<Outcome, Error> {
        let is_damage = |key: &KeyDifference| {
            matches!(key.difference, Some(Difference::Different | Difference::DeletedOrLost))
                && version_only_here(key).is_some_and(|here| !missing.explains(here))
        };
        let shows_loss = |found: &Verified| {
            found.differences.iter().any(is_damage) || self.has_unexplained_deletes(found, missing)
        };
        // An operator can cut a long comparison short with a seed of their own.
        let seeded = self.tree.seeded();
        let is_over = |part: &Verified| self.tree.seeded() != seeded || shows_loss(part);
        if shows_loss(found)
            || found.left_out > 0
                && self.tree.comparisons().search_differences(giver.as_str(), &is_over).await?
        {
            if self.tree.seeded() != seeded {
                return Ok(Outcome::Unneeded);
            }
            return Ok(self.refuse_seed(giver));
        }
        self.reseed(giver).await
    }

    fn refuse_seed(&self, giver: &ClusterId) -> Outcome {
        let name = &self.tree.identity().tree;
        Outcome::Refused(format!(
            "tree {name} needs a seed from {giver}, but that would delete values which {giver} lacks; see \
             `tidewire verify {name} --peer {giver}`, and write those that you need again, or accept that with \
             `tidewire peers reseed {giver} --tree {name}`"
        ))
    }

    /// Returns whether the peer lacks a value that it has had, although no delete of it has arrived here.
    ///
    /// A comparison lists such a key as in flight, because any dead letter could be its delete. A delete that is still
    /// waiting for space among the dead letters looks like a loss, and counts as one.
    fn has_unexplained_deletes(&self, found: &Verified, missing: MissingDeletes) -> bool {
        let (letters, mut parked, mut ranges) = (self.tree.dead_letters(), BTreeSet::new(), Vec::new());
        for record in letters.iter().flat_map(Letter::parsed) {
            if let (Kind::DeleteRange, Some(end)) = (record.kind, record.end_key) {
                ranges.push((record.key..end, record.hlc));
                continue;
            }
            let merged = MergedChange::of_record(record.key, record.value);
            parked.insert(merged.map_or_else(|| Bytes::copy_from_slice(record.key), |change| change.key));
        }
        found.on_their_way.iter().any(|key| {
            let Some(here) = version_only_here(key) else { return false };
            let is_in_range = |name: &[u8]| {
                ranges.iter().any(|(range, hlc)| *hlc >= here.hlc && range.start <= name && name < range.end)
            };
            found.there.get(here.origin) >= here.hlc
                && !missing.explains(here)
                && !is_among(key, &parked)
                && !names(key).any(is_in_range)
        })
    }

    async fn append_items(&self, path: &str) -> Result<Outcome, Error> {
        let name = &self.tree.identity().tree;
        let count_letters = || {
            self.tree
                .dead_letters()
                .iter()
                .filter(|letter| Tree::stream_of_letter(letter) == Some(path))
                .count()
        };
        let before = count_letters();
        let appended = self.tree.stream(path).append_left_out().await?.len();
        Ok(if appended > 0 {
            let items = if appended == 1 { "item" } else { "items" };
            Outcome::Done(format!(
                "recovered {appended} rolled-back {items} of stream {path:?} of tree {name}"
            ))
        } else if before == 0 {
            Outcome::Unneeded
        } else if count_letters() == before {
            Outcome::Refused(format!(
                "stream {path:?} has dead letters that cannot be applied; see `tidewire dead-letters list {name}`"
            ))
        } else {
            Outcome::Done(format!("settled the dead letters of stream {path:?} of tree {name}"))
        })
    }

    async fn return_stream(&self, path: &str) -> Result<Outcome, Error> {
        let (name, site) = (&self.tree.identity().tree, &self.site);
        self.retirements.homes.check_can_be_home(self.tree, site)?;
        self.tree.stream(path).move_to(site).await?;
        Ok(Outcome::Done(format!("gave stream {path:?} of tree {name} back to {site}")))
    }

    /// Compares the tree with `holder`, and requests a seed if that peer has a value of `letters` that is missing here.
    /// Otherwise each of those values is here already, or was deleted or overwritten since, and its dead letter can go.
    async fn settle_letters(&self, holder: &ClusterId, letters: &[Letter]) -> Result<Outcome, Error> {
        let name = &self.tree.identity().tree;
        let versions = letters.iter().flat_map(|letter| {
            letter.parsed().map(|record| Version { hlc: record.hlc, origin: letter.origin })
        });
        let Some(newest) = versions.max() else { return Ok(Outcome::Unneeded) };
        // A comparison names only one contribution to a merged value, which can hide another that is missing.
        let merged: BTreeSet<Bytes> = (letters.iter().flat_map(Letter::parsed))
            .filter_map(|record| Some(MergedChange::of_record(record.key, record.value)?.key))
            .collect();
        let found = self.tree.verify(holder.as_str()).await?;
        let mut keys = found.differences.iter().chain(&found.on_their_way);
        let is_trusted = self.has_kept_its_writes(holder, newest.origin);
        // A link that waits for space sends nothing, so only a seed can show that.
        let needs_proof = !is_trusted && self.is_short_of_letter_space();
        if found.left_out > 0
            || needs_proof
            || keys.any(|key| is_missing_here(key, newest) || is_among(key, &merged))
        {
            return self.reseed_unless_damaged(holder, &found, MissingDeletes::default()).await;
        }
        if !is_trusted {
            let message = format!(
                "{holder} may have lost these writes itself; see `tidewire dead-letters list {name}`, and write the \
                 values that you need again before you drop them"
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        let (mut replayed, mut dropped) = (0_u64, 0_u64);
        for letter in letters {
            match self.tree.replay_letter(letter.dot()).await {
                Ok(_) => replayed += 1,
                // An operator has settled it in the meantime.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                // A comparison proves nothing about a record that this site cannot apply at all.
                Err(error)
                    if error.kind() == ErrorKind::Conflict
                        && !self.tree.letters().can_apply_letter(letter) =>
                {
                    return Ok(Outcome::Refused(format!("tree {name}: {error}")));
                }
                Err(error) if error.kind() == ErrorKind::Conflict => {
                    self.tree.letters().drop_compared_letter(letter.dot()).await?;
                    dropped += 1;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Outcome::Done(format!(
            "settled the dead letters of tree {name}: {replayed} replayed, {dropped} no longer needed"
        )))
    }

    /// Returns whether a value of `origin` that `holder` lacks must have been deleted. That is not so if `holder` is the
    /// origin and runs on an older copy. Such a site sends nothing, so this site's frontier ends before its start.
    fn has_kept_its_writes(&self, holder: &ClusterId, origin: OriginTag) -> bool {
        let copy = self.tree.reports().site(holder).and_then(|view| view.copy);
        copy.is_some_and(|copy| {
            holder.tag() != origin || self.tree.partners().applied_up_to(origin) >= copy.run
        })
    }
}

/// Returns whether the peer has a write that this site lacks, and that is from the origin of `newest` and no newer.
fn is_missing_here(key: &KeyDifference, newest: Version) -> bool {
    key.there.is_some_and(|(there, _)| {
        there.origin == newest.origin
            && there.hlc <= newest.hlc
            && key.here.is_none_or(|(here, _)| here <= there)
    })
}

/// Returns whether a difference concerns one of `keys`, or an element of one.
fn is_among(key: &KeyDifference, keys: &BTreeSet<Bytes>) -> bool {
    names(key).any(|name| keys.contains(name))
}

/// Returns the key of a difference, and those of the collections whose element it may be.
fn names(KeyDifference { key, .. }: &KeyDifference) -> impl Iterator<Item = &[u8]> {
    let ends = (0..key.len()).filter(|at| key[*at] == ELEMENT_SEPARATOR).chain([key.len()]);
    ends.map(|end| &key[..end])
}

/// Returns the version of a value that this site has, if the peer has neither that value nor a newer write.
fn version_only_here(key: &KeyDifference) -> Option<Version> {
    let (here, is_live) = key.here?;
    (is_live && key.there.is_none_or(|(there, _)| there <= here)).then_some(here)
}
