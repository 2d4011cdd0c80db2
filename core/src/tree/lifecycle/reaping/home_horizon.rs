//! [`HomeHorizon`]: lets a tree with a home reap without the sites that cannot write to it. The cluster sets it.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::id::{Hlc, OriginTag};
use crate::tree::store::State;
use crate::tree::{Tree, TreeHome};

/// Writes of this age belong to a backlog, and each batch of them waits at most this long for a pass.
const BACKLOG_AGE_MS: u64 = 2_000;

/// The facts about the other sites from which reaping can tell that no older write will arrive.
#[derive(Clone, Debug, Default)]
pub struct HomeHorizon {
    /// The home for which `until` was determined. It says nothing about another one.
    pub home: TreeHome,
    /// The time up to which that home is known to have been the only writer, or `None` unless it has started.
    pub until: Option<Hlc>,
    /// The sites that leave all writes to the home, and whose earlier writes have arrived here.
    pub passive: BTreeSet<OriginTag>,
    /// The sites that increment counters only as the home, and so have seen every earlier removal by then.
    pub aware: BTreeSet<OriginTag>,
    /// Whether any site has a sink or source for which it may write keys without being the home.
    pub has_owned_work: bool,
}

impl HomeHorizon {
    /// Returns the time up to which no write of `origin` can arrive, whatever its frontier is.
    pub(super) fn promise(&self, origin: OriginTag) -> Hlc {
        self.until.filter(|_| self.passive.contains(&origin)).unwrap_or_default()
    }
}

impl Tree {
    /// Replaces the horizon. Once this returns, a later reading of `reaped` includes all use of the previous one.
    #[doc(hidden)]
    pub fn set_home_horizon(&self, horizon: HomeHorizon) {
        let _no_raise = self.0.applied.read();
        *self.0.reaper.home.lock() = horizon;
    }

    /// Returns whether the tree has a home, and no keys that other sites write. Locks the state.
    #[doc(hidden)]
    pub fn home_sets_horizon(&self) -> bool {
        self.home() != TreeHome::None && !self.has_shared_keys(&self.0.applied.read())
    }

    fn has_shared_keys(&self, state: &State) -> bool {
        state.has_streams() || state.has_sagas() || self.0.reaper.home.lock().has_owned_work
    }

    /// Returns the horizon if memory is short and a started home sets it.
    pub(super) fn home_horizon(&self, state: &State) -> Option<HomeHorizon> {
        let is_wanted = self.is_memory_short() && !self.has_shared_keys(state);
        let horizon = is_wanted.then(|| self.0.reaper.home.lock().clone())?;
        (horizon.until.is_some() && horizon.home == self.home()).then_some(horizon)
    }

    /// Lets a running pass finish before more of the home's backlog is applied, if memory is short. A pass locks the state
    /// dozens of times, and would otherwise wait each time for a batch that adds thousands of tombstones.
    pub(in crate::tree) async fn yield_to_reaping(&self, written: Hlc) {
        let pass = &self.0.reaper.horizon;
        if !self.0.merging.home.is_open()
            && self.is_memory_short()
            && self.0.clock.wall_millis().saturating_sub(written.millis()) > BACKLOG_AGE_MS
            && pass.try_lock().is_err()
        {
            // Boxed, so that the future of every other batch stays small.
            drop(Box::pin(tokio::time::timeout(Duration::from_millis(BACKLOG_AGE_MS), pass.lock())).await);
        }
    }

    /// Returns whether reaping ignores the peers' acknowledgements at the moment. They find the deletes in the log.
    pub(crate) fn reaps_without_peers(&self) -> bool {
        self.home_horizon(&self.0.applied.read()).is_some()
    }
}
