//! Connects each tree's reports to the peer settings, and stores the names of the sites that are learned from reports.
//!
//! Reports themselves are not stored. Without the names, a restarted site would forget a site behind a relay, and would
//! consider writes stable that this site lacks. The features that each peer supports are stored with them, as the mark
//! that it has answered. So are the clean stops of sites that own sinks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::reports::{CleanStops, PeerRole, ReportPolicy};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{LogView, Tree};

use super::links::Links;
use super::registry::PeerRegistry;
use crate::cluster::site_tree::replicated::StoreFailure;
use crate::status::causes::links as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// The delay before storing the names again after a failure.
const RETRY: Duration = Duration::from_secs(5);

impl Links {
    /// Returns the role of each peer that is not sealed.
    pub(in crate::cluster) fn peer_roles(&self, tree: &TreeName) -> BTreeMap<ClusterId, PeerRole> {
        policy(&self.state.lock().roll, tree, true).peers
    }

    /// Returns the peers that have answered at any time, which is known from the stored features that they support.
    pub(in crate::cluster) fn joined_peers(&self) -> Vec<String> {
        let mut joined = BTreeSet::new();
        for enrolled in self.enrolled() {
            let support = enrolled.tree.upgrades().follow_peer_support().peek();
            joined.extend(
                support.into_iter().filter(|(_, names)| !names.is_empty()).map(|(peer, _)| peer.to_string()),
            );
            // A peer that only sends this tree never answers a shipper, but its first link has enrolled its log.
            let origins = LogView::origins(&enrolled.tree).into_iter().map(|(origin, _)| origin);
            let (roll, name) = (&self.state.lock().roll, &enrolled.tree.identity().tree);
            let senders = origins.filter(|origin| {
                roll.get(origin)
                    .is_some_and(|it| !it.note.sealed && it.peer().is_some_and(|peer| !peer.gets(name)))
            });
            joined.extend(senders.map(|peer| peer.to_string()));
        }
        joined.into_iter().collect()
    }

    /// Forgets that a removed peer has answered, because another site may take its name.
    pub(super) fn forget_support(&self, peer: &ClusterId) {
        for enrolled in self.enrolled() {
            enrolled.tree.upgrades().set_peer_support(peer, BTreeSet::new());
        }
    }

    /// Returns a health problem for each tree that cannot store the names that it has learned.
    pub(in crate::cluster) fn unstored_site_names(&self) -> Vec<HealthProblem> {
        let state = self.state.lock();
        let problems = state.trees.iter().filter_map(|(name, enrolled)| {
            let error = enrolled.names_failure.lock().clone()?;
            Some(causes::NAMES_NOT_STORED.problem(ProblemSubject::of_tree(name), &[("error", &error)]))
        });
        problems.collect()
    }

    /// Whether a cluster was sealed out.
    pub(in crate::cluster) fn is_sealed(&self, cluster: &str) -> bool {
        self.state.lock().roll.sealed().any(|sealed| sealed.as_str() == cluster)
    }
}

/// Returns the roles of the peers for a tree. `complete` says whether the registry has been loaded completely.
pub(super) fn policy(registry: &PeerRegistry, tree: &TreeName, complete: bool) -> ReportPolicy {
    let sealed: BTreeSet<ClusterId> = registry.sealed().cloned().collect();
    let valid = registry.peers().map(|(id, peer)| {
        let role = PeerRole {
            may_read: peer.may_read(tree),
            writes: peer.brings(tree),
            is_sent_to: peer.gets(tree),
            may_relay: peer.accept_forwarded,
        };
        (id.clone(), role)
    });
    // A peer with invalid settings has no links, but the log is still retained for it.
    let unknown = PeerRole { may_read: true, writes: true, is_sent_to: true, may_relay: false };
    let invalid = registry.doubtful().map(|(id, _)| (id.clone(), unknown));
    let peers = valid.chain(invalid).filter(|(id, _)| !sealed.contains(id)).collect();
    let unheard =
        registry.peers().filter(|(_, peer)| peer.is_never_heard()).map(|(id, _)| id.clone()).collect();
    ReportPolicy { peers, sealed, unheard, starting: !complete, ..ReportPolicy::default() }
}

/// Tells a tree's board which peers get only some reports, or none.
pub(super) fn declare_audience(registry: &PeerRegistry, tree: &Tree) {
    let name = &tree.identity().tree;
    let limited = registry.peers().filter(|(_, peer)| !peer.readable_keys(name).is_all());
    tree.reports().declare_limited(limited.map(|(id, _)| id.clone()).collect());
    let readers = registry.peers().filter(|(_, peer)| peer.may_read(name) && peer.is_edge_reader(name));
    tree.reports().declare_edge_readers(readers.map(|(id, _)| id.clone()).collect());
}

fn prefix(tree: &Tree) -> String {
    keys::REPORTING_SITE.of(&tree.identity().tree)
}

/// Counts the sites that the tree learned in earlier runs, and returns their names. Also recalls what its peers support.
pub(super) async fn recall_sites(meta: &dyn MetaStore, tree: &Tree) -> Result<BTreeSet<ClusterId>, Error> {
    let prefix = prefix(tree);
    let stored = meta.list(&prefix).await?;
    let sites: BTreeSet<ClusterId> =
        stored.iter().filter_map(|(key, _)| ClusterId::new(&key[prefix.len()..]).ok()).collect();
    sites.iter().for_each(|site| tree.reports().recall(site));
    for (key, names) in &stored {
        if keys::PEER_SUPPORT.contains(key)
            && let Some(Ok(peer)) = key[prefix.len()..].split('/').next().map(ClusterId::new)
        {
            let names = String::from_utf8_lossy(names);
            tree.upgrades().set_peer_support(&peer, names.split_whitespace().map(str::to_owned).collect());
        }
    }
    let stops = meta.get(&keys::CLEAN_STOPS.of(&tree.identity().tree)).await?.unwrap_or_default();
    tree.reports().recall_clean_stops(CleanStops::decode(stops).unwrap_or_default());
    Ok(sites)
}

/// Makes the tree's own reports and stores the names that it learns, until the tree's tasks stop.
pub(super) fn keep_reporting(
    meta: Arc<dyn MetaStore>,
    tree: &Tree,
    stored: BTreeSet<ClusterId>,
) -> StoreFailure {
    let (reporter, stop, failure) = (tree.clone(), tree.tasks().stop_token(), StoreFailure::default());
    let (shown, support) = (failure.clone(), tree.upgrades().follow_peer_support().peek());
    let stops = tree.reports().clean_stops();
    tree.tasks().spawn(format!("reports of {}", tree.identity().tree), async move {
        tokio::select! { biased;
            () = stop.cancelled() => {}
            () = reporter.stability().keep_reporting() => {}
            () = store_sites(meta.as_ref(), &reporter, stored, &failure) => {}
            () = store_support(meta.as_ref(), &reporter, support) => {}
            () = store_clean_stops(meta.as_ref(), &reporter, stops) => {}
        }
    });
    shown
}

async fn store_support(meta: &dyn MetaStore, tree: &Tree, mut stored: SmallMap<ClusterId, BTreeSet<String>>) {
    let mut changes = tree.upgrades().follow_peer_support();
    loop {
        let support = changes.get_and_mark_seen();
        let mut commit = Vec::new();
        for (peer, names) in support.iter().filter(|(peer, names)| stored.get(*peer) != Some(*names)) {
            let key = keys::PEER_SUPPORT.of_pair(&tree.identity().tree, peer);
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            commit.push(if names.is_empty() {
                MetaChange::delete(key)
            } else {
                MetaChange::put(key, names.join(" "))
            });
        }
        if commit.is_empty() || meta.commit(commit).await.is_ok() {
            stored = support;
            changes.changed().await;
        } else {
            // At worst, the peer has to connect once more after a restart. Other work reports a failing store.
            tokio::time::sleep(RETRY).await;
        }
    }
}

async fn store_clean_stops(meta: &dyn MetaStore, tree: &Tree, mut stored: CleanStops) {
    let (key, mut changes) = (keys::CLEAN_STOPS.of(&tree.identity().tree), tree.reports().follow_reports());
    loop {
        changes.mark_seen();
        let stops = tree.reports().clean_stops();
        if stops == stored
            || meta.commit(vec![MetaChange::put(key.clone(), stops.encode_to_vec())]).await.is_ok()
        {
            stored = stops;
            changes.changed().await;
        } else {
            // Other work reports a failing store.
            tokio::time::sleep(RETRY).await;
        }
    }
}

async fn store_sites(
    meta: &dyn MetaStore,
    tree: &Tree,
    mut stored: BTreeSet<ClusterId>,
    failure: &StoreFailure,
) {
    let (prefix, mut changes) = (prefix(tree), tree.reports().follow_reports());
    loop {
        changes.mark_seen();
        let learned = tree.reports().learned();
        if learned == stored {
            *failure.lock() = None;
            changes.changed().await;
            continue;
        }
        let added = learned.iter().map(|site| MetaChange::put(format!("{prefix}{site}"), Vec::<u8>::new()));
        let removed = stored.difference(&learned).map(|site| MetaChange::delete(format!("{prefix}{site}")));
        let commit: Vec<MetaChange> = added.chain(removed).collect();
        match meta.commit(commit).await {
            Ok(()) => stored = learned,
            Err(error) => {
                if failure.lock().replace(error.to_string()).is_none() {
                    tracing::warn!(tree = %tree.identity().tree, %error,
                        "cannot store the names of the sites behind relays; retrying");
                }
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}
