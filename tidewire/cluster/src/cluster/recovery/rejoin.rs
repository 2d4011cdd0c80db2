//! Lets a site that has lost its files, and has no backup, rejoin under its old ID.
//!
//! Peers identify the site's writes by the incarnation of its log, and refuse any other log. So the site asks them which
//! incarnation they know, and creates an empty log with it. That is the same as restoring a backup from before the first
//! write, and `recovery::catch_up` does the rest: it blocks writes until the peers have sent everything back.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use tidewire_applier::KnownLog;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Incarnation, TreeName};
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire;
use tidewire_core::tree::LogView;
use tokio::time::sleep;

use super::Recovery;
use super::edge_sites::is_edge_tree;
use super::members_file::MembersFile;
use crate::cluster::site_tree::refusal::{LogRefusalCause, RefusedLog};
use crate::cluster::trees::registry::{StoredTree, store};
use crate::config::members::Members;
use crate::config::{Peer, TreeConfig};
use crate::status::TreeSource;

/// The pause before the peers are asked again.
const RETRY: Duration = Duration::from_secs(1);

/// The state of a start that may rejoin.
#[derive(Debug)]
pub(in crate::cluster) struct Rejoin {
    is_confirmed: bool,
    pub(super) file: Option<MembersFile>,
}

/// Why a peer does not say which incarnation it knows.
pub(super) struct NoAnswer {
    pub(super) reason: String,
    /// Whether it cannot say until it is upgraded or its settings change.
    pub(super) is_permanent: bool,
}

/// The peers' answers about one tree.
pub(super) struct Answers {
    /// The log that this site had.
    pub(super) log: Option<Incarnation>,
    heard: Vec<KnownLog>,
    /// Why the other peers have not answered.
    pub(super) waits: Vec<String>,
}

impl Answers {
    /// Returns whether the peers lack this tree, or have a later one of its name.
    fn is_gone(&self, tree: &TreeConfig) -> bool {
        let is_other =
            |answer: &KnownLog| answer.partitions.is_some_and(|count| count != u64::from(tree.partitions));
        !self.heard.is_empty() && self.heard.iter().all(|answer| answer.lacks_tree || is_other(answer))
    }
}

/// The result of asking the peers about all trees that lack their files.
#[derive(Default)]
struct Inquiry {
    /// The trees that had a log.
    lost: Vec<(TreeConfig, Incarnation)>,
    /// Why some peers have not answered, if a tree depends on them.
    waits: BTreeSet<String>,
    /// The trees of edge sites that have not answered. They are added later.
    unanswered: Vec<TreeConfig>,
}

impl Rejoin {
    pub(in crate::cluster) fn new(is_confirmed: bool, file: Option<MembersFile>) -> Self {
        Self { is_confirmed, file }
    }

    fn show_wait(&self, wait: Option<String>) {
        if let Some(file) = &self.file {
            *file.wait.lock() = wait;
        }
    }
}

impl Recovery {
    /// Adds the peers and trees that a new, restored or rejoining site lacks. Also prepares the trees that have no files,
    /// or whose empty log the peers refuse, if an operator has confirmed that. Must run before the trees open. An
    /// interrupted call can be repeated. Returns the entries of the file with the sinks that the site may have forgotten.
    pub(in crate::cluster) async fn rejoin(&self) -> Result<Members, Error> {
        let is_restored = self.recovery_status.catching_up().is_some()
            && self.recovery_status.lost.lock().incarnations.is_empty();
        let (missing, lost) = if self.rejoin.is_confirmed {
            self.wait_for_answers().await?
        } else if self.rejoin.file.is_none() {
            return Ok(Members::default());
        } else if self.recovery_status.catching_up().is_some() {
            // A restored site must start even if all peers are down, so it asks only once.
            let mut missing = self.missing_members().await?;
            let Inquiry { lost, waits, unanswered } = self.inquire(&[], &mut missing).await?;
            self.recovery_status.lost.lock().unanswered = unanswered;
            if !waits.is_empty() {
                tracing::warn!(reasons = ?waits, "some trees of {} were left out; run `tidewire doctor --fix`", Members::FILE);
            }
            (missing, lost)
        } else if self.is_directory_new().await? {
            // The site may have lost its disk and been restarted with its old files.
            let mut missing = self.missing_members().await?;
            let peers = self.active_peers(&missing).await?;
            let calls: Vec<_> = missing.trees.iter().map(|tree| self.deleted_by(&peers, tree)).collect();
            let mut deletions = join_all(calls).await.into_iter();
            missing.trees.retain(|_| deletions.next().flatten().is_none());
            (missing, Vec::new())
        } else {
            return Ok(Members::default());
        };
        if !lost.is_empty() || !self.recovery_status.lost.lock().unanswered.is_empty() {
            for (settings, incarnation) in &lost {
                self.recovery_status.lost.lock().incarnations.insert(settings.name.clone(), *incarnation);
            }
            let mark = self.recovery_status.lost.lock().mark("1");
            self.context.meta.commit(vec![MetaChange::put(keys::RESTORED.key(), mark)]).await?;
            self.look_if_restored().await?;
        } else if self.rejoin.is_confirmed {
            tracing::info!("no tree needs to rejoin");
        }
        let mut forgotten = missing.clone();
        // The site knows the sinks of the trees that it has kept better than the file does.
        if !is_restored && !self.trees.stored_trees().is_empty() {
            forgotten.sinks.retain(|sink| lost.iter().any(|(tree, _)| tree.name == sink.tree));
            forgotten.former_sinks.clear();
        }
        self.adopt_members(missing).await?;
        for (settings, incarnation) in lost {
            self.clear_closed_tree(&settings).await?;
            tracing::info!(
                tree = settings.name, %incarnation,
                "rejoining; writes that no peer has received are lost"
            );
        }
        Ok(forgotten)
    }

    /// Asks until the peers have answered for every tree. An operator can supply other peers meanwhile, by replacing
    /// `members.toml`. Returns the missing entries of that file, and the trees that had a log.
    async fn wait_for_answers(&self) -> Result<(Members, Vec<(TreeConfig, Incarnation)>), Error> {
        let mut file = self.missing_members().await?;
        let (stored, mut trees) = (self.trees.stored_trees(), Vec::new());
        for settings in &self.context.config().trees {
            if !stored.contains(&settings.name) {
                trees.push((settings.clone(), None));
            } else if let Some(refused) =
                RefusedLog::load(self.context.meta.as_ref(), &TreeName::new(&settings.name)?).await?
                && refused.cause == LogRefusalCause::Recreated
            {
                self.check_no_own_writes(settings).await?;
                trees.push((settings.clone(), Some(refused.incarnation)));
            }
        }
        let (interruption, retries) =
            (self.context.tree_metrics.replay_monitor().interruption(), RetryLog::default());
        let mut unreadable = None;
        loop {
            if self.active_peers(&file).await?.is_empty() {
                let message = "cannot rejoin, because this site has no peer to ask; copy its current members.toml from \
                               the folder of `tidewire init`, or list its peers in the configuration file";
                return Err(Error::new(ErrorKind::Invalid, message));
            }
            let mut missing = file.clone();
            let Inquiry { lost, waits, unanswered } = self.inquire(&trees, &mut missing).await?;
            if waits.is_empty() {
                self.recovery_status.lost.lock().unanswered = unanswered;
                self.rejoin.show_wait(None);
                return Ok((missing, lost));
            }
            let reason = waits.into_iter().chain(unreadable.take()).collect::<Vec<_>>().join("; ");
            log_at!(retries.failed(), reason, "{}", Members::WAITING);
            self.rejoin.show_wait(Some(format!("{}: {reason}", Members::WAITING)));
            tokio::select! { biased;
                () = interruption.cancelled() => return Err(Error::shutting_down()),
                () = sleep(RETRY) => {}
            }
            // The file may be half copied.
            match self.missing_members().await {
                Ok(read) => file = read,
                Err(error) => unreadable = Some(error.to_string()),
            }
        }
    }

    /// Asks once about the `missing` trees and the `listed` ones, which come with the log that the peers have refused.
    ///
    /// A tree is removed from `missing` if it has no answer yet, or if the peers no longer have it.
    async fn inquire(
        &self,
        listed: &[(TreeConfig, Option<Incarnation>)],
        missing: &mut Members,
    ) -> Result<Inquiry, Error> {
        let (peers, stored) = (self.active_peers(missing).await?, self.trees.stored_trees());
        let added = missing.trees.iter().filter(|tree| !stored.contains(&tree.name));
        let trees: Vec<_> = listed.iter().cloned().chain(added.map(|tree| (tree.clone(), None))).collect();
        if !trees.is_empty() {
            self.links.accept_early_offers(&self.context.tasks, &peers).await?;
        }
        let calls: Vec<_> =
            trees.iter().map(|(tree, refused)| self.ask_all(tree, &peers, *refused)).collect();
        let (answers, mut inquiry) = (join_all(calls).await, Inquiry::default());
        for ((tree, _), answer) in trees.into_iter().zip(answers) {
            let is_added = missing.trees.contains(&tree);
            let waits = match answer {
                Ok(answers) if is_added && answers.is_gone(&tree) => {
                    tracing::info!(
                        tree = tree.name,
                        "leaving out a tree of {} that no peer has",
                        Members::FILE
                    );
                    Vec::new()
                }
                Ok(Answers { log: Some(incarnation), .. }) => {
                    inquiry.lost.push((tree, incarnation));
                    continue;
                }
                Ok(answers) if answers.waits.is_empty() => continue,
                Ok(_) if is_added && is_edge_tree(peers.iter(), &tree.name) => {
                    inquiry.unanswered.push(tree.clone());
                    Vec::new()
                }
                Ok(answers) => answers.waits,
                Err(error) if self.rejoin.is_confirmed => return Err(error),
                Err(error) => vec![error.to_string()],
            };
            inquiry.waits.extend(waits);
            missing.trees.retain(|other| *other != tree);
        }
        Ok(inquiry)
    }

    /// Removes what is left of a tree, including positions in its log. It keeps the settings that a command has stored.
    async fn clear_closed_tree(&self, settings: &TreeConfig) -> Result<(), Error> {
        let (meta, name) = (self.context.meta.clone(), &settings.name);
        let kept = (self.trees.source_of(name) == TreeSource::Kept).then(|| settings.clone());
        store(&meta, name, &StoredTree { deleting: true, kept }).await?;
        self.lifecycle.remove_remains(name).await
    }

    /// Fails if a tree has accepted writes since its log was recreated. No other site has those.
    async fn check_no_own_writes(&self, settings: &TreeConfig) -> Result<(), Error> {
        let (name, tree) = (&settings.name, self.lifecycle.open(settings).await?.tree.clone());
        tree.drain(self.context.limits.drain_budget()).await;
        let count = tree.tails().covered();
        self.lifecycle.close_unconnected(&tree).await?;
        if count == 0 {
            return Ok(());
        }
        let message = format!(
            "cannot rejoin, because tree {name} has writes that exist only here ({count}); start without --rejoin \
             and save them with `tidewire watch {name} --from beginning`, then move data_dir away and rejoin"
        );
        Err(Error::new(ErrorKind::Refused, message))
    }

    /// Asks each peer once which log this site had, other than `refused`.
    pub(super) async fn ask_all(
        &self,
        settings: &TreeConfig,
        peers: &[Peer],
        refused: Option<Incarnation>,
    ) -> Result<Answers, Error> {
        let tree = &TreeName::new(&settings.name)?;
        let peers: Vec<&Peer> = peers.iter().filter(|peer| peer.gets(tree)).collect();
        if !peers.is_empty() && peers.iter().all(|peer| peer.mailbox.is_some()) {
            let message = format!(
                "cannot rejoin, because tree {tree} is sent only through mailboxes; restore a backup, or retire \
                 this site and start it under a new ID"
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        let linked = peers.iter().filter(|peer| peer.mailbox.is_none());
        let calls: Vec<_> = linked.map(|peer| self.ask_peer(settings, peer)).collect();
        let (mut heard, mut failures) = (Vec::new(), Vec::new());
        for answer in join_all(calls).await {
            match answer {
                Ok(answer) => heard.push(answer),
                Err(failure) => failures.push(failure),
            }
        }
        let logs = heard.iter().filter_map(|answer| answer.log);
        let mut known: BTreeSet<Incarnation> = logs.filter(|log| Some(*log) != refused).collect();
        if known.len() > 1 {
            let message = format!(
                "cannot rejoin, because the peers know different logs of tree {tree} on this site; retire this site \
                 and start it under a new ID"
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let is_hopeless = !failures.is_empty() && failures.iter().all(|failure| failure.is_permanent);
        let reasons: Vec<String> = failures.into_iter().map(|failure| failure.reason).collect();
        if is_hopeless && known.is_empty() {
            let message = format!(
                "cannot rejoin, because no peer can say which log tree {tree} had: {}; fix that, or retire this site \
                 and start it under a new ID",
                reasons.join("; ")
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        Ok(Answers { log: known.pop_first(), heard, waits: reasons })
    }

    /// Returns when the last of the peers has deleted a tree, unless one of those that answer still has it.
    pub(in crate::cluster) async fn deleted_by(&self, peers: &[Peer], tree: &TreeConfig) -> Option<u64> {
        let heard = self.ask_all(tree, peers, None).await.ok()?.heard;
        heard
            .iter()
            .filter_map(|answer| answer.deleted_ms)
            .max()
            .filter(|_| heard.iter().all(|it| it.lacks_tree))
    }

    /// Returns a peer's answer, or the reason that it gives none.
    pub(super) async fn ask_peer(&self, settings: &TreeConfig, peer: &Peer) -> Result<KnownLog, NoAnswer> {
        let interest = settings.interest().map(|interest| interest.prefixes().to_vec()).unwrap_or_default();
        let hello = wire::Hello { tree: settings.name.clone(), interest, ..wire::Hello::default() };
        let Some(probe) = self.retirements.probe_with(peer, hello) else {
            return Ok(KnownLog::default());
        };
        let Some(refusal) = probe.ask_incarnation().await else {
            return Err(NoAnswer { reason: format!("{} does not answer", peer.id), is_permanent: false });
        };
        if let Some(answer) = KnownLog::parse(&refusal.detail) {
            return Ok(answer);
        }
        let kind = RefusalKind::from_name(&refusal.kind);
        let is_permanent = matches!(kind, Some(RefusalKind::UnknownTree | RefusalKind::Protocol));
        Err(NoAnswer { is_permanent, reason: refusal.detail })
    }
}
