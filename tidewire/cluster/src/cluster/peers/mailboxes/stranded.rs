//! Reports the writes that have arrived in a mailbox and will not be applied: bundles that nothing reads, and late ones.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::ApplyTarget;
use tidewire_mailbox::{TreeReading, UnreadMail};
use tokio::time::Instant;

use crate::cluster::findings::{Accepting, FindingSource, revision_of};
use crate::cluster::peers::links::Links;
use crate::config::Peer;
use crate::status::causes::links as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// The shortest time between two searches of an inbox.
const SEARCH_EVERY: Duration = Duration::from_secs(10);
/// An inbox is searched once in this many of its polls, because each request to a bucket costs money.
const POLLS_PER_SEARCH: u32 = 20;

/// The search of each peer's inbox, and when it is next due.
type Searches = SmallMap<ClusterId, (UnreadMail, Instant)>;

impl Links {
    /// Starts the task that searches the inboxes for bundles that nothing reads. It also passes the times in
    /// bundles on to the clock.
    pub(in crate::cluster) fn watch_unread_mail(self: &Arc<Self>) {
        // A site may run only until it has read its mail, so the clock must not wait for the first search.
        let (weak, mut rounds) =
            (Arc::downgrade(self), self.context.tasks.background_loop(Duration::from_secs(1)));
        self.context.tasks.spawn("times in the first mail", async move {
            for _ in 1..SEARCH_EVERY.as_secs() {
                let Some(site) = rounds.next_round_with(&weak).await else { return };
                site.context.clock.note_reached(site.mailboxes.latest_peer_clock());
            }
        });
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(SEARCH_EVERY));
        self.context.tasks.spawn("unread mail", async move {
            let mut searches = Searches::new();
            while let Some(links) = rounds.next_round_with(&weak).await {
                links.context.clock.note_reached(links.mailboxes.latest_peer_clock());
                rounds.unless_stopped(links.search_inboxes(&mut searches)).await;
            }
        });
    }

    async fn search_inboxes(&self, searches: &mut Searches) {
        let peers = self.peers_with_inbox();
        searches.retain(|id, _| peers.contains_key(id));
        self.mailboxes.state.lock().unsearched.retain(|id, _| peers.contains_key(id));
        for (id, peer) in peers {
            let (mail, due) =
                searches.entry(id.clone()).or_insert_with(|| (UnreadMail::default(), Instant::now()));
            if *due > Instant::now() {
                continue;
            }
            // The links of a peer report a mailbox that cannot be opened or read.
            let Ok(mailboxes) = self.mailbox_peer(&id, &peer) else { continue };
            *due = Instant::now() + mailboxes.settings.poll_every * POLLS_PER_SEARCH;
            let reading = |tree: &TreeName| self.reading(&id, tree);
            let own_trees: Vec<TreeName> = self.state.lock().trees.keys().cloned().collect();
            let found =
                mail.search(&self.context.tasks, &mailboxes, self.context.id(), &own_trees, &reading).await;
            let mut state = self.mailboxes.state.lock();
            let obstacle = match found {
                Ok(trees) => {
                    state.unread.insert(id.clone(), trees);
                    mail.unlisted().map(str::to_owned)
                }
                Err(error) => Some(error.to_string()),
            };
            state.unsearched.remove(&id);
            state.unsearched.extend(obstacle.map(|reason| (id.clone(), reason)));
        }
    }

    /// Returns the peers that write to a mailbox of this site, including sealed ones.
    fn peers_with_inbox(&self) -> SmallMap<ClusterId, Peer> {
        let state = self.state.lock();
        let has_inbox = |peer: &Peer| peer.mailbox.as_ref().is_some_and(|mailbox| mailbox.receive.is_some());
        let peers = state.roll.peers().filter(|(_, peer)| has_inbox(peer));
        peers.map(|(id, peer)| (id.clone(), peer.clone())).collect()
    }

    fn reading(&self, id: &ClusterId, tree: &TreeName) -> TreeReading {
        let state = self.state.lock();
        let Some(enrolled) = state.trees.get(tree) else { return TreeReading::Missing };
        if state.roll.active().any(|(name, peer, _)| name == id && peer.brings(tree)) {
            return TreeReading::Received;
        }
        TreeReading::NotReceived(enrolled.tree.progress().watermarks)
    }

    /// Returns a health problem for each tree and peer with bundles that nothing reads.
    pub(in crate::cluster) fn stranded_mail(&self) -> Vec<HealthProblem> {
        let (mut problems, state) = (Vec::new(), self.mailboxes.state.lock());
        problems.extend(state.unsearched.iter().map(|(peer, reason)| {
            causes::MAILBOX_UNSEARCHED.problem(ProblemSubject::site().peer(peer), &[("reason", &reason)])
        }));
        let unread = state.unread.clone();
        drop(state);
        for (peer, trees) in &unread {
            problems.extend(trees.iter().filter_map(|tree| self.unread_problem(peer, tree)));
        }
        problems
    }

    /// Describes unread bundles, unless their cause has gone since the search.
    fn unread_problem(&self, peer: &ClusterId, tree: &TreeName) -> Option<HealthProblem> {
        let (me, reading, state) = (&self.context.id, self.reading(peer, tree), self.state.lock());
        state.roll.peer(peer).ok()?.mailbox.as_ref()?;
        let cause = match reading {
            TreeReading::Received => return None,
            _ if state.roll.sealed().any(|sealed| sealed == peer) => &causes::SENDER_SEALED,
            TreeReading::Missing => &causes::TREE_MISSING,
            _ => &causes::TREE_NOT_ALLOWED,
        };
        Some(cause.problem(ProblemSubject::of_tree(tree).peer(peer), &[("site", me)]))
    }

    /// Ends the reports of a peer's kept bundles. Its receivers must be stopped.
    pub(in crate::cluster::peers) async fn dismiss_kept_bundles(&self, peer: &ClusterId) {
        for enrolled in self.enrolled().iter().filter(|_| self.is_mailbox_peer(peer)) {
            let tree = &enrolled.tree.identity().tree;
            // The links must start again in any case, and health still shows the report.
            if let Err(error) =
                tidewire_mailbox::dismiss_kept_bundles(self.context.meta.as_ref(), tree, peer).await
            {
                tracing::warn!(%tree, %peer, %error, "cannot end the report of kept bundles");
            }
        }
    }
}

impl FindingSource for Links {
    fn list(&self) -> Vec<HealthProblem> {
        let state = self.mailboxes.state.lock();
        let problems = state.receivers.iter().filter_map(|((peer, tree), receiver)| {
            let (kept, subject) =
                (receiver.status().kept?.to_string(), ProblemSubject::of_tree(tree).peer(peer));
            Some(causes::BUNDLES_KEPT.finding(subject, revision_of(&kept), &[("bundles", &kept)]))
        });
        problems.collect()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let subject = &problem.subject;
            let tree = TreeName::new(subject.tree.as_deref().unwrap_or_default())?;
            let peer = ClusterId::new(subject.peer.as_deref().unwrap_or_default())?;
            let changing = self.changing.lock().await;
            if FindingSource::list(self).iter().all(|current| current.id != problem.id) {
                return Ok(false);
            }
            // A running receiver would overwrite the stored decision.
            self.end_shippers(&peer).await;
            let dismissed =
                tidewire_mailbox::dismiss_kept_bundles(self.context.meta.as_ref(), &tree, &peer).await;
            drop(changing);
            self.connect().await.and(dismissed).map(|()| true)
        })
    }
}
