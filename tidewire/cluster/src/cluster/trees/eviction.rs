//! Passes the settings for eviction to the trees, refuses those that conflict with a source or a sink, and reports a tree
//! that cannot evict.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::cursors::SINK;
use tidewire_core::error::Error;
use tidewire_core::tree::{EvictionTerms, Tree};

use crate::cluster::context::{SiteContext, eviction_refusal};
use crate::cluster::site_tree::TreeTable;
use crate::cluster::sources::Sources;
use crate::config::TreeConfig;
use crate::status::causes::trees as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// How often the trees learn of changed settings, sources and sinks.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a tree may be unable to evict before health says so. A start or a seed takes a moment.
const GRACE: Duration = Duration::from_secs(5);

/// The part of a site that checks whether its trees may evict keys, and starts that.
pub(crate) struct SiteEviction {
    pub(super) context: Arc<SiteContext>,
    pub(super) trees: Arc<TreeTable>,
    pub(super) sources: Arc<Sources>,
    /// Held from reading terms until they are passed on, so that an old budget cannot replace a newer one.
    updating: Mutex<()>,
}

impl SiteEviction {
    pub(in crate::cluster) fn new(
        context: &Arc<SiteContext>,
        trees: &Arc<TreeTable>,
        sources: &Arc<Sources>,
    ) -> Self {
        Self {
            context: context.clone(),
            trees: trees.clone(),
            sources: sources.clone(),
            updating: Mutex::default(),
        }
    }

    /// Starts the task that evicts. Call it before the tree's links start, so that its first report has the terms.
    pub(in crate::cluster) fn start_evicting(&self, tree: &Tree) {
        self.update_terms(tree);
        let (name, evicting) = (&tree.identity().tree, tree.clone());
        tree.tasks().spawn_until_stopped(format!("eviction of {name}"), async move {
            evicting.eviction().keep_evicting().await
        });
    }

    /// Starts the task that updates the terms of all trees, and reports those that cannot evict.
    pub(in crate::cluster) fn watch_eviction(self: &Arc<Self>) {
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(UPDATE_INTERVAL));
        self.context.tasks.spawn_until_stopped("eviction terms", async move {
            // Each blocked tree has a loop that only holds its problem, which ends when the loop is dropped.
            let mut blocked = BTreeMap::new();
            while let Some(eviction) = rounds.next_round_with(&weak).await {
                let (mut before, _one) = (std::mem::take(&mut blocked), eviction.updating.lock());
                // A tree's settings exist before it opens, so they are read after the list of trees.
                let (trees, config) = (eviction.trees.all(), eviction.context.config());
                let mut configured = config.all_eviction_terms();
                for tree in trees {
                    let terms = configured.remove(tree.identity().tree.as_str()).unwrap_or_default();
                    let shared =
                        tree.eviction().set_eviction_terms(eviction.with_running_connectors(&tree, terms));
                    let Some(problem) = blocked_eviction(&tree, shared) else { continue };
                    let name = tree.identity().tree.clone();
                    let mut holder = before
                        .remove(&name)
                        .unwrap_or_else(|| tree.tasks().background_loop(UPDATE_INTERVAL).with_grace(GRACE));
                    holder.report(problem);
                    blocked.insert(name, holder);
                }
            }
        });
    }

    /// Returns the trees that are caches, with the budget of each site that evicts.
    pub(in crate::cluster) fn evicting_sites(&self) -> BTreeMap<String, BTreeMap<String, u64>> {
        let of_tree = |tree: &Tree| {
            (tree.identity().tree.to_string(), BTreeMap::from_iter(tree.eviction().evicting_sites()))
        };
        self.trees.all().iter().map(of_tree).filter(|(_, sites)| !sites.is_empty()).collect()
    }

    /// Passes the current settings to a tree, which would otherwise evict by its old budget until the next round.
    pub(super) fn update_terms(&self, tree: &Tree) {
        let _one = self.updating.lock();
        // `watch_eviction` retries and reports a failure.
        _ = tree.eviction().set_eviction_terms(self.eviction_terms(tree));
    }

    fn eviction_terms(&self, tree: &Tree) -> EvictionTerms {
        self.with_running_connectors(
            tree,
            self.context.config().eviction_terms(tree.identity().tree.as_str()),
        )
    }

    /// Adds the sources and sinks that commands or the program have created to the configured terms.
    fn with_running_connectors(&self, tree: &Tree, mut terms: EvictionTerms) -> EvictionTerms {
        let name = &tree.identity().tree;
        let consumers = self.trees.cursors(name).map(|cursors| cursors.consumers()).unwrap_or_default();
        terms.has_sink |= consumers.iter().any(|consumer| consumer.name.starts_with(SINK));
        terms.has_source |= !self.sources.of_tree(name).is_empty();
        terms
    }

    /// Refuses new settings for eviction if a source or a sink of the tree forbids them.
    pub(super) fn check_eviction_settings(&self, tree: &Tree, settings: &TreeConfig) -> Result<(), Error> {
        eviction_refusal(&settings.name, settings.eviction_terms().conflict_with(&self.eviction_terms(tree)))
    }
}

fn blocked_eviction(tree: &Tree, shared: Result<(), Error>) -> Option<HealthProblem> {
    let subject = ProblemSubject::of_tree(&tree.identity().tree);
    Some(match shared {
        Ok(()) => {
            causes::EVICTION_BLOCKED.problem(subject, &[("reason", &tree.eviction().eviction_obstacle()?)])
        }
        Err(error) => causes::EVICTION_UNANNOUNCED.problem(subject, &[("error", &error)]),
    })
}
