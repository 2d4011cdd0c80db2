//! Lets a site that has lost its files, and has no backup, rejoin under its old ID.
//!
//! Peers identify the site's writes by the incarnation of its log, and refuse any other log. So the site asks them which
//! incarnation they know, and creates an empty log with it. That is the same as restoring a backup from before the first
//! write, and `backup::catch_up` does the rest: it blocks writes until the peers have sent everything back.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tidewire_applier::parse_known_incarnation;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Incarnation, TreeName};
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::random::Random;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire;
use tidewire_core::tree::LogView;
use tokio::time::sleep;

use super::catch_up::Restoration;
use crate::cluster::trees::registry::{StoredTree, store};
use crate::config::{Peer, TreeConfig};

/// The pause before the peers are asked again.
const RETRY: Duration = Duration::from_secs(1);

/// The state of a start that may rejoin.
#[derive(Debug, Default)]
pub(in crate::cluster) struct Rejoin {
    is_confirmed: bool,
    /// The incarnation for each tree whose log has yet to be created.
    pub(super) incarnations: Mutex<SmallMap<String, Incarnation>>,
}

/// Why a peer does not say which incarnation it knows.
pub(super) struct NoAnswer {
    pub(super) reason: String,
    /// Whether it cannot say until it is upgraded or its settings change.
    pub(super) is_permanent: bool,
}

impl Rejoin {
    pub(in crate::cluster) fn new(is_confirmed: bool) -> Self {
        Self { is_confirmed, ..Self::default() }
    }
}

impl Restoration<'_> {
    /// Prepares the trees that have no files, or whose empty log the peers refuse, if an operator has confirmed that.
    /// Must run before the trees open. An interrupted call can be repeated.
    pub(in crate::cluster) async fn rejoin(self) -> Result<(), Error> {
        if !self.cluster.0.rejoin.is_confirmed {
            return Ok(());
        }
        let (config, stored) = (self.cluster.0.config(), self.cluster.0.stored_trees());
        let mut peers = self.links.stored_peers().await?;
        peers.retain(|peer| config.peers.iter().all(|listed| listed.id != peer.id));
        peers.extend(config.peers.iter().cloned());
        if peers.is_empty() {
            let message = "cannot rejoin, because this site has no peer to ask; list its peers in the configuration file";
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        let mut lost = Vec::new();
        for settings in &config.trees {
            let name = TreeName::new(&settings.name)?;
            let has_files = stored.contains(&settings.name);
            let refused = self.links.recreated_log(&name).filter(|_| has_files);
            if has_files && refused.is_none() {
                continue;
            }
            if refused.is_some() {
                self.check_no_own_writes(settings).await?;
            }
            let known = self.ask_for_incarnation(settings, &peers, refused).await?;
            lost.extend(known.map(|incarnation| (settings, incarnation)));
        }
        if lost.is_empty() {
            tracing::info!("no tree needs to rejoin");
            return Ok(());
        }
        self.meta.store().commit(vec![MetaChange::put(keys::RESTORED.key(), "1")]).await?;
        self.look_if_restored().await?;
        for (settings, incarnation) in lost {
            self.clear_closed_tree(settings).await?;
            tracing::info!(
                tree = settings.name, %incarnation,
                "rejoining; writes that no peer has received are lost"
            );
            self.cluster.0.rejoin.incarnations.lock().insert(settings.name.clone(), incarnation);
        }
        Ok(())
    }

    /// Returns the generator from which a tree takes the incarnation of a new log.
    pub(in crate::cluster) fn incarnation_source(self, tree: &str) -> Random {
        let (random, known) =
            (self.cluster.0.random.fork(), self.cluster.0.rejoin.incarnations.lock().remove(tree));
        match known {
            Some(incarnation) => random.with_id(incarnation.get()),
            None => random,
        }
    }

    /// Removes what is left of a tree, including positions in its log. It keeps the settings that a command has stored.
    async fn clear_closed_tree(self, settings: &TreeConfig) -> Result<(), Error> {
        let (meta, name) = (self.meta.store(), &settings.name);
        let kept = self.cluster.0.tree_roll.lock().kept.contains(name).then(|| settings.clone());
        store(&meta, name, &StoredTree { deleting: true, kept }).await?;
        self.cluster.catalog().remove_remains(name).await
    }

    /// Fails if a tree has accepted writes since its log was recreated. No other site has those.
    async fn check_no_own_writes(self, settings: &TreeConfig) -> Result<(), Error> {
        let (name, tree) = (&settings.name, self.cluster.catalog().open_tree(settings).await?);
        tree.drain(self.cluster.0.limits.drain_budget()).await;
        let count = tree.tails().covered();
        self.cluster.0.trees.remove(name);
        self.cluster.catalog().close_files(&tree).await?;
        self.cluster.0.metrics.remove_tree(name);
        if count == 0 {
            return Ok(());
        }
        let message = format!(
            "cannot rejoin, because tree {name} has writes that exist only here ({count}); start without --rejoin \
             and save them with `tidewire watch {name} --from beginning`, then move data_dir away and rejoin"
        );
        Err(Error::new(ErrorKind::Refused, message))
    }

    /// Asks until a peer names an incarnation other than `refused`. Returns `None` if all peers say that they know none.
    async fn ask_for_incarnation(
        self,
        settings: &TreeConfig,
        peers: &[Peer],
        refused: Option<Incarnation>,
    ) -> Result<Option<Incarnation>, Error> {
        let tree = &TreeName::new(&settings.name)?;
        let peers: Vec<&Peer> = peers.iter().filter(|peer| peer.gets(tree)).collect();
        if !peers.is_empty() && peers.iter().all(|peer| peer.mailbox.is_some()) {
            let message = format!(
                "cannot rejoin, because tree {tree} is sent only through mailboxes; restore a backup, or retire \
                 this site and start it under a new ID"
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        let (interruption, retries) =
            (self.cluster.0.tree_metrics.replay_monitor().interruption(), RetryLog::default());
        loop {
            let linked = peers.iter().filter(|peer| peer.mailbox.is_none());
            let calls: Vec<_> = linked.map(|peer| self.ask_peer(settings, peer)).collect();
            let (mut known, mut failures) = (BTreeSet::new(), Vec::<NoAnswer>::new());
            for answer in join_all(calls).await {
                match answer {
                    Ok(incarnation) => known.extend(incarnation.filter(|known| Some(*known) != refused)),
                    Err(failure) => failures.push(failure),
                }
            }
            if known.len() > 1 {
                let message = format!(
                    "cannot rejoin, because the peers know different logs of tree {tree} on this site; retire this \
                     site and start it under a new ID"
                );
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            if !known.is_empty() || failures.is_empty() {
                return Ok(known.pop_first());
            }
            let reason =
                failures.iter().map(|failure| failure.reason.as_str()).collect::<Vec<_>>().join("; ");
            if failures.iter().all(|failure| failure.is_permanent) {
                let message = format!(
                    "cannot rejoin, because no peer can say which log tree {tree} had: {reason}; fix that, or retire \
                     this site and start it under a new ID"
                );
                return Err(Error::new(ErrorKind::Refused, message));
            }
            log_at!(retries.failed(), %tree, reason, "waiting for a peer in order to rejoin");
            tokio::select! { biased;
                () = interruption.cancelled() => return Err(Error::shutting_down()),
                () = sleep(RETRY) => {}
            }
        }
    }

    /// Returns the incarnation that a peer knows, or why it does not say.
    pub(super) async fn ask_peer(
        self,
        settings: &TreeConfig,
        peer: &Peer,
    ) -> Result<Option<Incarnation>, NoAnswer> {
        let interest = settings.interest().map(|interest| interest.prefixes().to_vec()).unwrap_or_default();
        let hello = wire::Hello { tree: settings.name.clone(), interest, ..wire::Hello::default() };
        let Some(probe) = self.cluster.retirement().probe_with(peer, hello) else { return Ok(None) };
        let Some(refusal) = probe.ask_incarnation().await else {
            return Err(NoAnswer { reason: format!("{} does not answer", peer.id), is_permanent: false });
        };
        if let Some(incarnation) = parse_known_incarnation(&refusal.detail) {
            return Ok(Some(incarnation).filter(|known| *known != Incarnation::ZERO));
        }
        Err(match refusal.kind.as_str() {
            "malformed" | "protocol" => {
                NoAnswer { reason: format!("{} runs an older version", peer.id), is_permanent: true }
            }
            kind => NoAnswer { is_permanent: kind == "unknown_tree", reason: refusal.detail.clone() },
        })
    }
}
