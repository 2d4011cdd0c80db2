//! [`Handover`]: lists the owned work of a lost site, and takes it over on its heir. The heir may then also end the
//! site's sagas, which keep their site.

use std::sync::Arc;

use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::logging::redacted;
use tidewire_core::tree::Tree;

use super::driver::Retirements;
use super::estate::{Estate, StrandedItem};
use super::table::NoticeRecord;
use crate::cluster::homes::{ConsumerHomes, StreamHomes, TreeHomes};
use crate::cluster::owned_work::{OwnedItem, OwnedWork, WorkKind};
use crate::cluster::sinks::Sinks;
use crate::cluster::sources::Sources;
use crate::retirement::NameList;

/// The work of one lost site, as this site sees it.
pub(super) struct Handover<'a> {
    retirements: &'a Retirements,
    lost: &'a ClusterId,
}

impl<'a> Handover<'a> {
    pub(super) fn new(retirements: &'a Retirements, lost: &'a ClusterId) -> Self {
        Self { retirements, lost }
    }

    fn kinds(&self) -> impl Iterator<Item = &'a dyn OwnedWork> {
        self.retirements.work.iter().map(Box::as_ref)
    }

    /// Whatever cannot be read is left out. [`inherit`](Self::inherit) reports it.
    fn items(&self, work: &dyn OwnedWork, tree: &Tree) -> Vec<OwnedItem> {
        work.owned_by(tree, self.lost).unwrap_or_default()
    }

    /// Lists what belongs to the lost site in a tree now.
    pub(super) fn estate(&self, tree: &Tree) -> Estate {
        let mut estate = Estate::default();
        for work in self.kinds() {
            let names = self.items(work, tree).into_iter().map(|item| item.name);
            estate.add(work.kind(), NameList::new(names.collect()));
        }
        estate
    }

    /// Returns whether anything still belongs to the lost site.
    pub(super) fn is_anything_left(&self) -> bool {
        self.retirements.trees.all().iter().any(|tree| self.estate(tree) != Estate::default())
    }

    /// Adds what belongs to a lost site now to its record, so that it can still be reported after the handover.
    pub(super) fn list_estates(retirements: &Retirements, record: &mut NoticeRecord) {
        let handover = Handover::new(retirements, &record.notice.site);
        for tree in retirements.trees.all() {
            for work in handover.kinds() {
                let names: Vec<String> =
                    handover.items(work, &tree).into_iter().map(|item| item.name).collect();
                if !names.is_empty() {
                    let estate = record.estates.entry(tree.identity().tree.to_string()).or_default();
                    estate.add(work.kind(), NameList::new(names));
                }
            }
        }
    }

    /// Returns the items that `heir` cannot take over because it is not a standby for them, by kind, tree and name.
    pub(super) fn stranded(&self, heir: &ClusterId) -> Vec<StrandedItem> {
        let mut stranded = Vec::new();
        for work in self.kinds().filter(|work| work.kind().has_standbys()) {
            for tree in self.retirements.trees.all() {
                let items = self.items(work, &tree).into_iter().filter(|item| !item.can_move_to(heir));
                let (kind, tree) = (work.kind(), &tree.identity().tree);
                stranded.extend(items.map(|item| StrandedItem { kind, tree: tree.clone(), item }));
            }
        }
        stranded.sort_by_key(|stranded| stranded.kind);
        stranded
    }

    /// Checks that `heir` is suitable for each kind of work that the lost site has.
    pub(super) fn check_heir(&self, heir: &ClusterId) -> Result<(), Error> {
        let lost = self.lost;
        for tree in self.retirements.trees.all() {
            for work in self.kinds() {
                if !self.items(work, &tree).is_empty() {
                    work.check_heir(&tree, heir).map_err(|error| {
                        error.reworded(format!(
                            "{heir} cannot be the heir of {lost}: {error}; name another with --heir"
                        ))
                    })?;
                }
            }
        }
        Ok(())
    }

    /// Takes over in every tree, and returns whether that succeeded. A tree that fails does not hold up the others, and
    /// its error is kept for the bulletin.
    pub(super) async fn inherit(&self) -> bool {
        let mut failures = Vec::new();
        for tree in self.retirements.trees.all() {
            if let Err(error) = self.inherit_in(&tree).await {
                failures.push((tree.identity().tree.clone(), error));
            }
        }
        self.retirements.note_handover_failures(self.lost, &failures);
        failures.is_empty()
    }

    async fn inherit_in(&self, tree: &Tree) -> Result<(), Error> {
        let (name, lost) = (&tree.identity().tree, self.lost);
        let (mut homes, mut streams, mut consumers, mut sources, mut sinks) = (0, 0, 0, 0, 0);
        for work in self.kinds() {
            let count = match work.kind() {
                WorkKind::Home => &mut homes,
                WorkKind::Stream => &mut streams,
                WorkKind::Consumer => &mut consumers,
                WorkKind::Source => &mut sources,
                WorkKind::Sink => &mut sinks,
            };
            *count = work.inherit(tree, lost).await?;
        }
        if homes + streams + consumers + sources + sinks > 0 {
            tracing::info!(tree = %name, %lost, homes, streams, consumers, sources, sinks, "took over from a retired site");
        }
        Ok(())
    }
}

impl Retirements {
    /// Replaces the reasons why the handover from `lost` fails, and logs those of trees that did not fail before.
    fn note_handover_failures(&self, lost: &ClusterId, failures: &[(TreeName, Error)]) {
        let problems = &mut self.state.lock().problems;
        problems.retain(|(site, tree), _| site != lost || failures.iter().any(|(failed, _)| failed == tree));
        for (tree, error) in failures {
            if problems.insert((lost.clone(), tree.clone()), error.to_string()).is_none() {
                tracing::warn!(%tree, %lost, error = redacted(error), "cannot take over from a retired site; retrying");
            }
        }
    }
}

/// Returns every kind of owned work, in the order in which an heir takes over. Sinks come last, because their takeover
/// waits until they deliver.
pub(super) fn all_kinds(
    homes: &Arc<TreeHomes>,
    sources: &Arc<Sources>,
    sinks: &Arc<Sinks>,
) -> [Box<dyn OwnedWork>; 5] {
    [
        Box::new(homes.clone()),
        Box::new(StreamHomes(homes.clone())),
        Box::new(ConsumerHomes(homes.clone())),
        Box::new(sources.clone()),
        Box::new(sinks.clone()),
    ]
}
