//! Eviction: keeps a cache within its budget by deleting expired keys, and then those that were written longest ago.
//!
//! The deletes are ordinary writes, so they reach every site and sink. Sites therefore report their budgets, sources and
//! sinks to each other, and `policy` decides from those whether this site may evict.

mod batch;
mod policy;

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use self::batch::Victims;
pub use self::policy::EvictionTerms;
use crate::error::Error;
use crate::latest::Latest;
use crate::tree::{Tree, TreeHome};

/// While writes arrive, the size is checked this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// The pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A batch frees this fraction of the budget in addition to the excess, so that not every write needs one.
const HEADROOM_DIVISOR: u64 = 64;
const NO_ROOM: &str = "streams, consumers and sagas fill the budget; trim them or raise evict_above";

/// The state of eviction in one tree.
#[derive(Debug)]
pub(crate) struct Evictor {
    terms: Latest<EvictionTerms>,
    obstacle: Mutex<Option<String>>,
}

impl Default for Evictor {
    fn default() -> Self {
        Self { terms: Latest::new(EvictionTerms::default()), obstacle: Mutex::default() }
    }
}

/// The part of a tree that evicts keys when memory runs short.
#[derive(Clone, Copy)]
pub struct Eviction<'a> {
    tree: &'a Tree,
    evictor: &'a Evictor,
}

impl Tree {
    #[doc(hidden)]
    pub fn eviction(&self) -> Eviction<'_> {
        Eviction { tree: self, evictor: &self.0.evictor }
    }
}

impl Eviction<'_> {
    /// Sets this site's budget, and whether it has sources and sinks, and reports that to the other sites.
    ///
    /// # Errors
    /// Returns `TooLarge`, and keeps the former terms, if the report has no room.
    pub fn set_eviction_terms(self, terms: EvictionTerms) -> Result<(), Error> {
        if self.evictor.terms.get() != terms {
            self.tree.0.reports.attach(policy::ATTACHMENT, &terms)?;
            self.evictor.terms.set(terms);
        }
        Ok(())
    }

    /// Returns the name and the budget of each site that evicts keys of this tree.
    pub fn evicting_sites(self) -> Vec<(String, u64)> {
        policy::evicting_sites(self.tree)
            .into_iter()
            .map(|(site, terms)| (site.to_string(), terms.budget))
            .collect()
    }

    /// If this site has a budget, returns the peers that have no way to report their sources and sinks.
    pub fn peers_unchecked_by_eviction(self) -> Vec<String> {
        if self.evictor.terms.get().budget == 0 {
            return Vec::new();
        }
        self.tree.0.reports.unheard_peers().iter().map(ToString::to_string).collect()
    }

    /// Returns the number of keys that this site has evicted since it started.
    pub fn evicted_keys(self) -> u64 {
        self.tree.gc_metrics().evicted.get()
    }

    /// Returns why this site cannot evict although the tree exceeds its budget.
    pub fn eviction_obstacle(self) -> Option<String> {
        self.evictor.obstacle.lock().clone()
    }

    /// Evicts whenever the tree exceeds its budget, until the future is dropped.
    pub async fn keep_evicting(self) {
        let (mut terms, mut reports) = (self.evictor.terms.follow(), self.tree.0.reports.follow_reports());
        let (mut writes, mut home, mut position) =
            (self.tree.0.applied.moved.follow(), self.tree.follow_home(), 0);
        // This creates the metric.
        self.evicted_keys();
        loop {
            let own = terms.get_and_mark_seen();
            reports.mark_seen();
            writes.mark_seen();
            home.mark_seen();
            let has_budget = own.budget > 0;
            let outcome = if has_budget { evict(self.tree, &own, &mut position).await } else { Ok(false) };
            *self.evictor.obstacle.lock() = outcome.clone().err();
            match outcome {
                Ok(true) => tokio::task::yield_now().await,
                Ok(false) => {
                    tokio::select! {
                        biased;
                        () = terms.changed() => {}
                        () = reports.changed(), if has_budget => {}
                        () = home.changed() => {}
                        () = writes.changed(), if has_budget => sleep(CHECK_INTERVAL).await,
                    }
                }
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    }
}

/// Evicts one batch if the tree exceeds its budget, and returns whether it did.
async fn evict(tree: &Tree, terms: &EvictionTerms, position: &mut u64) -> Result<bool, String> {
    let objection = policy::objection(tree, terms);
    // Values on disk count, so that a budget means the same on sites with either setting.
    let (live_bytes, stream_bytes) = {
        let state = tree.0.applied.read();
        (state.live_bytes() + state.spilled_bytes(), state.stream_bytes() + state.spilled_stream_bytes())
    };
    let excess = live_bytes.saturating_sub(terms.budget);
    if excess == 0 {
        return Ok(false);
    }
    if let TreeHome::Elsewhere(home) = tree.home() {
        let is_covered = policy::evicting_sites(tree).values().any(|of_home| of_home.budget <= terms.budget);
        return if is_covered {
            Ok(false)
        } else {
            Err(format!("only the home evicts; set the same evict_above on {home}"))
        };
    }
    objection.map_or(Ok(()), Err)?;
    if stream_bytes >= terms.budget {
        return Err(NO_ROOM.to_owned());
    }
    let victims = Victims::choose(tree, excess + terms.budget / HEADROOM_DIVISOR, position).await;
    let victims = victims.ok_or(NO_ROOM)?;
    let outcomes = tree.run_for_upkeep(victims).await.outcomes;
    let evicted = outcomes.iter().filter(|outcome| matches!(outcome, Ok(Some(_)))).count();
    tree.gc_metrics().evicted.inc_by(evicted as u64);
    let failure = outcomes.iter().find_map(|outcome| outcome.as_ref().err()).filter(|_| evicted == 0);
    failure.map(Error::to_string).map_or(Ok(evicted > 0), Err)
}
