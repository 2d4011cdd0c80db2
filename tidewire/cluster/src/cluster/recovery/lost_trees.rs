//! Lets one tree rejoin under its old log, on a site that is running or was restored without it.
//!
//! The site asks its peers once which log it had. An empty log with that incarnation would reuse positions, so one commit
//! comes before it: the tree's settings, and the mark of a restore with the incarnation in it. After a crash, the next
//! start therefore finds either nothing or enough to continue without asking again. `catch_up` does the rest.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Hlc, Incarnation, TreeName};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::transport::refusal::{RefusalCause, RefusalKind};
use tidewire_core::transport::wire;
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::tree::MergeMode;
use tokio::time::timeout;

use super::Recovery;
use crate::cluster::trees::registry::{StoredTree, change_to};
use crate::config::{Merge, Peer, TreeConfig};
use crate::status::Member;

/// How long a peer may take to answer a site that was never restored. Such a site rarely had the tree before, so a peer
/// that is down should not hold up its creation.
const BRIEF_WAIT: Duration = Duration::from_secs(2);

impl Recovery {
    /// Prepares the configured trees that a restored backup lacks. Must run before the trees open.
    pub(in crate::cluster) async fn find_lost_trees(self: &Arc<Self>) -> Result<(), Error> {
        if self.recovery_status.catching_up().is_none() {
            return Ok(());
        }
        let (config, peers) = (self.context.config(), self.read_peers(&[]).await?.show());
        let stored = self.trees.stored_trees();
        if config.trees.iter().any(|tree| !stored.contains(&tree.name)) {
            let peers: Vec<Peer> = peers.iter().filter_map(|member| member.peer.clone()).collect();
            self.links.accept_early_offers(&self.context.tasks, &peers).await?;
        }
        let calls: Vec<_> = config.trees.iter().map(|tree| self.prepare_opening(tree, &peers)).collect();
        join_all(calls).await.into_iter().collect()
    }

    /// Prepares a tree that a restored site opens without a command. If the peers name no single log, it gets a new one.
    pub(in crate::cluster) async fn prepare_opening(
        self: &Arc<Self>,
        settings: &TreeConfig,
        peers: &[Member],
    ) -> Result<(), Error> {
        if self.needs_log(&settings.name).await?
            && self.trees.deleted_at(&settings.name).is_none()
            && let Ok(Some(incarnation)) = self.ask_once(settings, peers, false).await
        {
            self.begin_rejoin(settings, incarnation, false).await?;
        }
        Ok(())
    }

    /// Prepares a tree that a command creates. Returns whether it rejoins, in which case its settings are stored.
    ///
    /// Unless the rejoin `is_requested`, only a restored site asks, and not about a tree that it has deleted.
    pub(in crate::cluster) async fn prepare_creation(
        self: &Arc<Self>,
        settings: &TreeConfig,
        is_requested: bool,
    ) -> Result<bool, Error> {
        let may_be_lost = self.was_restored() && self.trees.deleted_at(&settings.name).is_none();
        if !(is_requested || may_be_lost) || !self.needs_log(&settings.name).await? {
            return Ok(false);
        }
        let peers = self.links.members();
        let known = self.ask_once(settings, &peers, is_requested).await?;
        let Some(incarnation) = known else { return Ok(false) };
        // A restored site is waiting for all of its peers anyway.
        if self.recovery_status.catching_up().is_none() || self.recovery_status.lost.lock().are_others_intact
        {
            self.check_peers_accept(settings, incarnation, &peers).await?;
        }
        self.begin_rejoin(settings, incarnation, true).await
    }

    fn was_restored(&self) -> bool {
        self.recovery_status.catching_up().is_some() || self.recovery_status.restore_end() != Hlc::ZERO
    }

    /// Returns whether opening a tree would create a log with a new incarnation.
    async fn needs_log(&self, tree: &String) -> Result<bool, Error> {
        let _closed = self.trees.opening.lock().await;
        self.lifecycle.finish_removal(tree).await?;
        Ok(!self.has_log(tree))
    }

    fn has_log(&self, tree: &String) -> bool {
        self.trees.stored_trees().contains(tree)
            || self.trees.is_damaged(tree)
            || self.recovery_status.lost.lock().incarnations.contains_key(tree)
    }

    /// Returns the incarnation that the peers know. With `needs_answer`, fails if none of them can say so right now.
    async fn ask_once(
        &self,
        settings: &TreeConfig,
        peers: &[Member],
        needs_answer: bool,
    ) -> Result<Option<Incarnation>, Error> {
        let tree = TreeName::new(&settings.name)?;
        let limit = if self.was_restored() { Duration::MAX } else { self.links.timeout_for_all(BRIEF_WAIT) };
        let calls: Vec<_> =
            linked(peers, &tree).map(|(peer, _)| timeout(limit, self.ask_peer(settings, peer))).collect();
        let (mut answers, mut failures) = (BTreeSet::new(), Vec::new());
        for (answer, (peer, _)) in join_all(calls).await.into_iter().zip(linked(peers, &tree)) {
            match answer {
                Ok(Ok(answer)) => _ = answers.insert(answer.log),
                Ok(Err(failure)) if failure.is_permanent => {}
                Ok(Err(failure)) => failures.push(failure.reason),
                Err(_) => failures.push(format!("{} does not answer", peer.id)),
            }
        }
        if needs_answer && answers.is_empty() {
            check_no_obstacle(&tree, &failures)?;
        }
        answers.remove(&None);
        if answers.len() > 1 {
            let message = format!(
                "tree {tree} cannot rejoin, because the peers know different logs of it on this site; delete the \
                 tree on the sites that have an outdated copy, and try again"
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        Ok(answers.pop_first().flatten())
    }

    /// Fails unless each peer would accept the tree's link, or lacks the tree. The site would otherwise be unready
    /// until that is fixed.
    async fn check_peers_accept(
        &self,
        settings: &TreeConfig,
        incarnation: Incarnation,
        peers: &[Member],
    ) -> Result<(), Error> {
        let tree = TreeName::new(&settings.name)?;
        let hello = wire::Hello {
            tree: settings.name.clone(),
            incarnation: incarnation.get(),
            partitions: u32::from(settings.partitions),
            merge_mode: match settings.merge {
                Merge::Lww => MergeMode::LastWriterWins.name().to_owned(),
            },
            interest: settings.interest().map(|interest| interest.prefixes().to_vec()).unwrap_or_default(),
            ..wire::Hello::default()
        };
        let calls: Vec<_> = linked(peers, &tree)
            .map(|(peer, is_paused)| self.find_obstacle(peer, is_paused, &hello))
            .collect();
        let obstacles: Vec<String> = join_all(calls).await.into_iter().flatten().collect();
        check_no_obstacle(&tree, &obstacles)
    }

    async fn find_obstacle(&self, peer: &Peer, is_paused: bool, hello: &wire::Hello) -> Option<String> {
        let id = &peer.id;
        if is_paused {
            return Some(format!("{id} is paused; run `tidewire peers resume {id}`"));
        }
        match self.retirements.probe_with(peer, hello.clone())?.greet().await {
            Some(Body::Welcome(_)) => None,
            Some(Body::Refusal(refusal)) => {
                let is_busy = RefusalKind::from_name(&refusal.kind) == Some(RefusalKind::Busy);
                (!is_busy && !RefusalCause::is_missing_tree(&refusal.detail)).then_some(refusal.detail)
            }
            _ => Some(format!(
                "{id} does not answer; start it, or run `tidewire peers retire {id}` if it is lost"
            )),
        }
    }

    /// Stores that a tree rejoins, with its settings if it `is_kept`, and blocks writes. The caller then opens the tree.
    /// Returns `false` if it has got a log in the meantime.
    pub(super) async fn begin_rejoin(
        self: &Arc<Self>,
        settings: &TreeConfig,
        incarnation: Incarnation,
        is_kept: bool,
    ) -> Result<bool, Error> {
        // This lock also keeps an earlier catch-up from ending and removing the mark.
        let (name, _closed) = (&settings.name, self.trees.opening.lock().await);
        if self.has_log(name) {
            return Ok(false);
        }
        let mut stored = self.recovery_status.lost.lock().clone();
        stored.incarnations.insert(name.clone(), incarnation);
        let mut changes = vec![MetaChange::put(keys::RESTORED.key(), stored.mark("1"))];
        changes.push(MetaChange::delete(keys::DELETED.of(name)));
        if is_kept {
            changes.push(change_to(name, &StoredTree { deleting: false, kept: Some(settings.clone()) })?);
        } else {
            self.lifecycle.remember_tree(name).await?;
        }
        self.context.meta.commit(changes).await?;
        tracing::info!(tree = name, %incarnation, "rejoining; writes that no peer has received are lost");
        if is_kept {
            self.lifecycle.configure(settings);
        }
        let was_caught_up = self.recovery_status.catching_up().is_none();
        {
            let mut lost = self.recovery_status.lost.lock();
            lost.incarnations.insert(name.clone(), incarnation);
            lost.are_others_intact |= was_caught_up;
            lost.additions += 1;
        }
        if was_caught_up {
            self.block_writes(format!("tree {name} is contacting its peers"), Vec::new());
            self.catch_up();
        }
        Ok(true)
    }

    /// Retries the trees that have failed to open, and describes those that cannot hear from their peers yet.
    pub(super) async fn open_lost_trees(&self) -> Result<Vec<String>, Error> {
        let (lost, mut waits) = (self.recovery_status.lost.lock().clone(), Vec::new());
        for name in lost.incarnations.keys().filter(|name| !self.trees.is_damaged(name)) {
            if lost.failed.contains_key(name) {
                // The tree may be deleted until this lock is held.
                let _one = self.context.lock_settings().await?;
                let Some(settings) = self.recovery_status.lost.lock().failed.get(name).cloned() else {
                    continue;
                };
                if let Err(error) = self.lifecycle.start_tree(settings).await {
                    waits.push(format!(
                        "tree {name} cannot be opened: {error}; fix that, or run `tidewire trees delete {name} --force`"
                    ));
                }
            } else if self.trees.find(name).is_none() {
                waits.push(format!("tree {name} is being created"));
            } else if self.links.members().is_empty() {
                // An embedding program may add its peers after the start, and a new log has no consumers to name them.
                waits.push(format!("tree {name} has no peer to ask: add one, or delete the tree"));
            }
        }
        Ok(waits)
    }
}

/// Returns the peers that get a tree over a link, and whether each is paused. A mailbox cannot carry a question.
fn linked<'a>(members: &'a [Member], tree: &'a TreeName) -> impl Iterator<Item = (&'a Peer, bool)> {
    let active = members.iter().filter(|member| !member.sealed);
    let peers = active.filter_map(|member| Some((member.peer.as_ref()?, member.paused)));
    peers.filter(move |(peer, _)| peer.gets(tree) && peer.mailbox.is_none())
}

fn check_no_obstacle(tree: &TreeName, obstacles: &[String]) -> Result<(), Error> {
    if obstacles.is_empty() {
        return Ok(());
    }
    let message = format!(
        "tree {tree} was not created, because this site must first get any earlier writes to it back from its peers: {}",
        obstacles.join("; ")
    );
    Err(Error::new(ErrorKind::Unavailable, message))
}
