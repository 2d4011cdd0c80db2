//! [`HomeKeeper`]: what a site knows about the home of one tree. The protocol that changes it is in `homes`.

pub(in crate::cluster) mod messages;
pub(in crate::cluster) mod starts;
pub(in crate::cluster) mod takeovers;
pub(in crate::cluster) mod wait;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::id::Hlc;
use tidewire_core::logging::RetryLog;
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use self::messages::{HomeTerm, SiteTime, StoredHome};
use self::wait::HomeWait;

/// A term, and the sum of the numbers of all retirement notices. A wait starts over when either changes.
type WaitBasis = (HomeTerm, u64);

#[derive(Default)]
pub(in crate::cluster) struct KeeperState {
    pub(in crate::cluster) stored: StoredHome,
    pub(in crate::cluster) wait: Option<(WaitBasis, HomeWait)>,
    /// What that wait lacked in the last round.
    pub(in crate::cluster) obstacles: Vec<String>,
    /// The inquiry with which a move checks that all sites are reachable.
    pub(in crate::cluster) probe: Option<u64>,
    /// The inquiries that this site has answered with its current record, and the writes that it had then.
    pub(in crate::cluster) answers: (Vec<u64>, Vec<SiteTime>),
    /// The horizon that the bulletin names. It does not follow every pass, so that an idle site makes no reports.
    pub(in crate::cluster) reaped: Hlc,
    /// Whether the last bulletin named a home.
    pub(in crate::cluster) has_named_home: bool,
    /// Why the last round failed.
    pub(in crate::cluster) failure: Option<Error>,
    pub(in crate::cluster) retries: RetryLog,
    /// Since when the home has been waiting, or the sites have disagreed about it.
    pub(in crate::cluster) unsettled_since: Option<Instant>,
}

pub(in crate::cluster) struct HomeKeeper {
    pub(in crate::cluster) tree: Tree,
    pub(in crate::cluster) state: Mutex<KeeperState>,
    /// Held while the stored home is changed.
    pub(in crate::cluster) turn: tokio::sync::Mutex<()>,
    /// Allows one move at a time.
    pub(in crate::cluster) moving: tokio::sync::Mutex<()>,
}

impl HomeKeeper {
    pub(in crate::cluster) fn new(tree: Tree, stored: StoredHome) -> Self {
        let state = Mutex::new(KeeperState { stored, ..KeeperState::default() });
        Self { tree, state, turn: tokio::sync::Mutex::default(), moving: tokio::sync::Mutex::default() }
    }

    pub(in crate::cluster) fn stored(&self) -> StoredHome {
        self.state.lock().stored.clone()
    }
}
