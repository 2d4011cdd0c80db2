//! [`RecoveryStatus`]: whether the site is catching up after a restore, and which sites are retired.
//!
//! Recovery and retirements publish these facts, and the parts below them read them. The status also sets the gate's slots
//! for a restored tree and for a retired site.

mod lost_trees;
mod retired_sites;
mod unchecked_seals;

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, TreeName};
use tidewire_core::meta::MetaStore;
use tidewire_core::tree::{GateReason, Tree};

pub(super) use self::lost_trees::LostTrees;
pub(super) use self::retired_sites::{RetirementFacts, Succession};
use self::unchecked_seals::UncheckedSeals;
use crate::config::TreeConfig;
use crate::status::causes::site as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// The facts that decide whether this site may write.
#[derive(Debug)]
pub(super) struct RecoveryStatus {
    site: ClusterId,
    retirements: Mutex<RetirementFacts>,
    /// The reason the site blocks writes, or `None` if it was not restored or has caught up.
    pub(in crate::cluster) reason: Mutex<Option<String>>,
    /// The trees whose later writes no peer can send back. `reason` describes them too.
    pub(in crate::cluster) dead_ends: Mutex<Vec<HealthProblem>>,
    /// The sites that an operator has sealed since the start.
    confirmed_seals: Mutex<BTreeSet<ClusterId>>,
    pub(in crate::cluster) unchecked_seals: UncheckedSeals,
    /// The value of the metadata key `RESTORE_END`, or zero if the site was never restored.
    pub(in crate::cluster) end: Mutex<Hlc>,
    /// Never locked before `reason`.
    pub(super) lost: Mutex<LostTrees>,
}

impl RecoveryStatus {
    pub(super) fn new(site: ClusterId) -> Self {
        Self {
            site,
            retirements: Mutex::default(),
            reason: Mutex::default(),
            dead_ends: Mutex::default(),
            confirmed_seals: Mutex::default(),
            unchecked_seals: UncheckedSeals::default(),
            end: Mutex::default(),
            lost: Mutex::default(),
        }
    }

    /// Sets the slots of a tree's gate for a retirement and for a restore.
    pub(super) fn hold_writes(&self, tree: &Tree) {
        // The lock orders concurrent calls, so that an outdated reason cannot replace a newer one.
        let restored = self.reason.lock();
        let restored = restored.as_deref().filter(|_| self.may_lack_writes(tree));
        tree.stream_admin().set_restore_end(*self.end.lock());
        tree.set_catching_up(restored.is_some());
        let retired = self.own_retirement().map(|problem| problem.to_string());
        let temporary = |message: String| Error::new(ErrorKind::Unavailable, message);
        tree.set_gate(GateReason::Retired, retired.map(|message| temporary(message).needing_operator()));
        let restored = restored.map(refusal).map(temporary);
        let is_behind = self.lost.lock().behind.contains(&tree.identity().tree);
        let behind = restored.as_ref().filter(|_| is_behind).map(|error| {
            temporary(format!("{error}. Tree {} serves no reads until then either", tree.identity().tree))
        });
        tree.set_gate(GateReason::RestoredBehind, behind);
        tree.set_gate(GateReason::Restored, restored);
    }

    pub(in crate::cluster) fn may_lack_writes(&self, tree: &Tree) -> bool {
        self.lost.lock().may_lack_writes(&tree.identity().tree)
    }

    /// Returns the time at which the last restore or rejoin ended, or zero if there was none.
    pub(super) fn restore_end(&self) -> Hlc {
        *self.end.lock()
    }

    /// Returns the health reason while a restored site blocks writes.
    pub(super) fn catching_up(&self) -> Option<String> {
        self.reason.lock().as_deref().map(refusal)
    }

    /// Like [`catching_up`](Self::catching_up), unless this tree has all its writes.
    pub(super) fn catching_up_of(&self, tree: &Tree) -> Option<String> {
        self.catching_up().filter(|_| self.may_lack_writes(tree))
    }

    /// Returns whether a tree has lost its files, and gets its earlier log back from its peers.
    pub(super) fn is_rejoining(&self, tree: &TreeName) -> bool {
        self.lost.lock().incarnations.contains_key(tree.as_str())
    }

    /// Returns the health problems of a restored site that blocks writes.
    pub(super) fn restore_problems(&self) -> Vec<HealthProblem> {
        let Some(reason) = self.catching_up() else { return Vec::new() };
        let is_narrowed = self.lost.lock().awaits_only_edge_trees();
        let (cause, reason) = if is_narrowed {
            (&causes::EDGE_TREES_RESTORING, self.reason.lock().clone().unwrap_or_default())
        } else {
            (&causes::RESTORING, reason)
        };
        let mut problems = vec![cause.problem(ProblemSubject::site(), &[("reason", &reason)])];
        problems.extend(self.dead_ends_where(false));
        problems
    }

    /// Returns the dead ends that an operator can accept, or the others.
    pub(super) fn dead_ends_where(&self, can_accept: bool) -> Vec<HealthProblem> {
        let mut problems =
            if self.catching_up().is_some() { self.dead_ends.lock().clone() } else { Vec::new() };
        problems
            .retain(|it| (it.cause.as_deref() == Some(causes::ONLY_READERS_HAVE_WRITES.id)) == can_accept);
        problems
    }

    /// Notes that an operator has sealed a site, which settles any doubt about its seal in a restored backup.
    pub(super) async fn confirm_seal(&self, meta: &dyn MetaStore, site: &ClusterId) -> Result<(), Error> {
        if self.catching_up().is_some() {
            self.confirmed_seals.lock().insert(site.clone());
        }
        self.unchecked_seals.remove(meta, site).await
    }

    pub(super) fn confirmed_seals(&self) -> BTreeSet<ClusterId> {
        self.confirmed_seals.lock().clone()
    }

    /// Notes whether a tree has failed to open. If it is rejoining, the catch-up then tries again.
    pub(super) fn note_opening(&self, settings: TreeConfig, has_failed: bool) {
        let mut lost = self.lost.lock();
        lost.failed.remove(&settings.name);
        if has_failed && lost.incarnations.contains_key(&settings.name) {
            lost.failed.insert(settings.name.clone(), settings);
        }
    }

    /// Ends the rejoin of a tree that was deleted.
    pub(super) fn forget_tree(&self, tree: &str) {
        let mut lost = self.lost.lock();
        lost.incarnations.remove(tree);
        lost.recovered.retain(|name| name.as_str() != tree);
        lost.edge_trees.remove(tree);
        lost.failed.remove(tree);
    }
}

fn refusal(waits: &str) -> String {
    format!(
        "restored: this site is catching up after a restore or a rejoin, and accepts no writes yet; {waits}"
    )
}
