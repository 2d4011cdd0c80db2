//! [`PartnerTrees`]: the table in which the appliers of a site offer their parts to each other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use tidewire_core::cross_tree::{Coordinator, FailedPart, ReceivedPart};
use tidewire_core::error::Error;
use tidewire_core::id::{OriginTag, TreeName, TreeTag};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::Tasks;

use super::cut::{OfferedGroup, find_cut};
use super::member::Member;

/// Some trees of a site.
pub(super) type Members = SmallMap<TreeTag, Arc<Member>>;
/// The groups that each tree applies in one call of the coordinator.
type Shares = Vec<(Arc<Member>, Vec<OfferedGroup>)>;

/// What has become of one tree's groups that went to the coordinator.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Applied,
    /// Nothing was applied, because of this tree or the coordinator.
    Failed(Error),
    /// Nothing was applied, because another tree failed or the site is stopping.
    Postponed,
}

/// The state of one origin's next groups in one tree.
enum Slot {
    Offered(Vec<OfferedGroup>),
    Running,
    /// The number of groups that went to the coordinator, and their outcome.
    Finished(usize, Outcome),
}

struct Entry {
    member: Arc<Member>,
    /// The trees whose progress wakes this one.
    watches: BTreeSet<TreeTag>,
    slots: SmallMap<OriginTag, Slot>,
}

/// What has become of the offers of a tree.
#[derive(Default)]
pub(super) struct Withdrawn {
    /// The origins whose groups are with the coordinator.
    pub(super) running: BTreeSet<OriginTag>,
    pub(super) finished: Vec<(OriginTag, usize, Outcome)>,
}

struct Board {
    coordinator: Coordinator,
    tasks: Tasks,
    entries: Mutex<SmallMap<TreeTag, Entry>>,
    damaged: Mutex<SmallMap<TreeTag, TreeName>>,
}

/// Connects the appliers of one site, so that they apply the parts of a batch across trees together. Cheap to clone.
#[derive(Clone)]
pub struct PartnerTrees(Arc<Board>);

impl std::fmt::Debug for PartnerTrees {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartnerTrees").finish_non_exhaustive()
    }
}

impl PartnerTrees {
    /// Creates a table without trees. `tasks` are those of the site.
    pub fn new(coordinator: Coordinator, tasks: Tasks) -> Self {
        Self(Arc::new(Board { coordinator, tasks, entries: Mutex::default(), damaged: Mutex::default() }))
    }

    /// Compares a newly added tree with its partners, or all trees with theirs if `tree` is `None`. One that has applied
    /// parts without the other is marked as partially seeded.
    ///
    /// Each call visits every tree, so a site that starts adds all its trees and then makes one call.
    ///
    /// # Errors
    /// Fails if a mark cannot be stored.
    pub async fn introduce(&self, tree: Option<&TreeName>) -> Result<(), Error> {
        let (members, new) = (self.members(), tree.map(TreeName::tag));
        let is_new = |member: &Member| new.is_none_or(|new| new == member.tag);
        for one in members.values() {
            for tag in one.tree.partners().trees() {
                if let Some(partner) = members.get(&tag)
                    && (is_new(one) || is_new(partner))
                {
                    let received = one.last_parts.lock().clone();
                    one.tree.partners().meet_partner(&partner.tree, &received).await?;
                }
            }
            if one.tree.partially_seeded().is_some() {
                one.wake.notify_one();
            }
        }
        Ok(())
    }

    /// Removes a tree that is being deleted, so that no part waits for it any more. A tree that only stops must stay.
    pub fn remove(&self, tree: &TreeName) {
        let removed = self.0.entries.lock().remove(&tree.tag());
        if let Some(entry) = removed {
            self.wake_watchers(&entry.member);
        }
    }

    /// Sets the trees that are not open because their files are damaged. Parts wait for such a tree, whereas they do not
    /// wait for one that the site does not have.
    pub fn set_damaged_trees(&self, trees: &BTreeSet<TreeName>) {
        *self.0.damaged.lock() = trees.iter().map(|tree| (tree.tag(), tree.clone())).collect();
        self.members().values().for_each(|member| member.wake.notify_one());
    }

    /// Returns the name of a tree if it is damaged.
    pub(super) fn damaged_tree(&self, tag: TreeTag) -> Option<TreeName> {
        self.0.damaged.lock().get(&tag).cloned()
    }

    pub(super) fn add(&self, member: Arc<Member>) {
        let tag = member.tag;
        self.0.entries.lock().insert(tag, Entry { member, watches: BTreeSet::new(), slots: SmallMap::new() });
    }

    pub(super) fn members(&self) -> Members {
        self.0.entries.lock().iter().map(|(tag, entry)| (*tag, entry.member.clone())).collect()
    }

    /// Makes the progress of `trees`, and of no others, wake `own`. Returns those that this site serves.
    pub(super) fn watch(&self, own: &Member, trees: BTreeSet<TreeTag>) -> Members {
        let mut entries = self.0.entries.lock();
        let served: Members =
            trees.iter().filter_map(|tree| Some((*tree, entries.get(tree)?.member.clone()))).collect();
        for member in served.values() {
            member.is_watched.store(true, Ordering::SeqCst);
        }
        if let Some(entry) = entry_of(&mut entries, own) {
            entry.watches = trees;
        }
        served
    }

    pub(super) fn wake_watchers(&self, watched: &Member) {
        if watched.is_watched.load(Ordering::SeqCst) {
            for entry in self.0.entries.lock().values().filter(|entry| entry.watches.contains(&watched.tag)) {
                entry.member.wake.notify_one();
            }
        }
    }

    /// Takes back a tree's offers that no partner has accepted, and collects the outcomes of the others.
    pub(super) fn withdraw(&self, own: &Member) -> Withdrawn {
        let (mut entries, mut withdrawn) = (self.0.entries.lock(), Withdrawn::default());
        let Some(entry) = entry_of(&mut entries, own) else { return withdrawn };
        for (origin, slot) in std::mem::take(&mut entry.slots) {
            match slot {
                Slot::Offered(_) => {}
                Slot::Running => {
                    withdrawn.running.insert(origin);
                    entry.slots.insert(origin, Slot::Running);
                }
                Slot::Finished(count, outcome) => withdrawn.finished.push((origin, count, outcome)),
            }
        }
        withdrawn
    }

    /// Offers the next groups of `origin`. If the partners' offers match, hands them all to the coordinator and returns
    /// `true`. Otherwise a partner may do that at any time, until the offer is withdrawn.
    pub(super) fn offer(&self, own: &Member, origin: OriginTag, groups: Vec<OfferedGroup>) -> bool {
        let shares = self.match_offers(own, origin, groups);
        if shares.is_empty() {
            return false;
        }
        let board = self.clone();
        self.0.tasks.spawn_until_stopped("apply batches across trees", async move {
            let result = board.apply(&shares).await;
            board.finish(origin, &shares, result);
        });
        true
    }

    fn match_offers(&self, own: &Member, origin: OriginTag, groups: Vec<OfferedGroup>) -> Shares {
        let mut entries = self.0.entries.lock();
        let Some(entry) = entry_of(&mut entries, own) else { return Vec::new() };
        entry.slots.insert(origin, Slot::Offered(groups));
        let offers = entries.iter().filter_map(|(tag, entry)| match entry.slots.get(&origin)? {
            Slot::Offered(groups) => Some((*tag, groups.as_slice())),
            _ => None,
        });
        let (cut, mut shares) = (find_cut(own.tag, offers.collect()), Vec::new());
        for (tree, count) in cut {
            if let Some(entry) = entries.get_mut(&tree)
                && let Some(Slot::Offered(mut groups)) = entry.slots.insert(origin, Slot::Running)
            {
                groups.truncate(count);
                shares.push((entry.member.clone(), groups));
            }
        }
        shares
    }

    /// Applies all shares or none. An error comes with the tree that caused it, if one did.
    async fn apply(&self, shares: &Shares) -> Result<(), (Option<TreeTag>, Error)> {
        let mut parts = Vec::with_capacity(shares.len());
        for (member, offered) in shares {
            let letters: Vec<_> = offered.iter().flat_map(|offered| &offered.letters).cloned().collect();
            if !letters.is_empty() {
                member.applier.target().park(letters).await.map_err(|error| (Some(member.tag), error))?;
            }
            let groups = offered.iter().map(|offered| offered.group.clone()).collect();
            parts.push(ReceivedPart { tree: member.tree.clone(), groups, behind: None });
        }
        let Err(error) = self.0.coordinator.apply(parts).await else { return Ok(()) };
        let failed = std::error::Error::source(&error).and_then(|source| source.downcast_ref::<FailedPart>());
        let failed = failed.map(|part| (Some(part.tree.tag()), part.error.clone()));
        Err(failed.unwrap_or((None, error)))
    }

    fn finish(&self, origin: OriginTag, shares: &Shares, result: Result<(), (Option<TreeTag>, Error)>) {
        let mut entries = self.0.entries.lock();
        for (member, groups) in shares {
            let outcome = match &result {
                Ok(()) => Outcome::Applied,
                // The deletion of one tree looks like a shutdown, and must not stop the appliers of the others.
                Err((_, error)) if error.is_shutting_down() => Outcome::Postponed,
                Err((Some(tree), _)) if *tree != member.tag => Outcome::Postponed,
                Err((_, error)) => Outcome::Failed(error.clone()),
            };
            if let Some(entry) = entry_of(&mut entries, member) {
                entry.slots.insert(origin, Slot::Finished(groups.len(), outcome));
            }
            member.wake.notify_one();
        }
    }
}

/// Returns the entry of a member, unless its tree was deleted. A new tree may have the same name.
fn entry_of<'a>(entries: &'a mut SmallMap<TreeTag, Entry>, member: &Member) -> Option<&'a mut Entry> {
    entries.get_mut(&member.tag).filter(|entry| std::ptr::eq(Arc::as_ptr(&entry.member), member))
}
