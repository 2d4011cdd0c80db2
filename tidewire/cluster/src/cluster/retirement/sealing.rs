//! Seals a site on this site alone, after fetching its last writes from the peers that can be reached.

use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep};

use super::commands::{COMMAND_TIME, POLL_INTERVAL};
use super::driver::Retirements;
use super::levelling::PATIENCE;
use super::obstacle::writes;
use super::survey::writes_of;
use crate::cluster::site_tree::replicated::ReplicatedTree;
use crate::retirement::SealReport;
use crate::status::{Direction, PeerState};

/// How long peers get to announce their latest writes, which they do up to twice a second.
const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(1);
/// How long a mailbox peer counts as connected after its last message. Its idle link stays `caught up` for much longer,
/// but the peer may have received more writes of the lost site since.
const MAILBOX_CURRENT_FOR: Duration = Duration::from_secs(10);

/// A peer that sends a tree here, and what it has of the site that is being sealed.
struct Source {
    enrolled: ReplicatedTree,
    peer: ClusterId,
    is_connected: bool,
    /// `None` if the peer has not said.
    writes: Option<u64>,
}

impl Source {
    fn missing(&self, lost: &ClusterId) -> u64 {
        self.writes.unwrap_or(0).saturating_sub(writes_of(&self.enrolled.tree, lost).0)
    }

    /// Returns whether the peer is known to lack keys that this site holds, in which case it cannot seed this site.
    fn holds_fewer_keys(&self) -> bool {
        let tree = &self.enrolled.tree;
        let copy = tree.reports().site(&self.peer).and_then(|view| view.copy);
        copy.is_some_and(|copy| !copy.interest.includes(&tree.interest()))
    }

    /// Describes the writes that this peer has or may have, and that did not arrive.
    fn unfetched(&self, lost: &ClusterId) -> Option<String> {
        let (tree, peer) = (&self.enrolled.tree.identity().tree, &self.peer);
        match self.missing(lost) {
            0 if self.is_connected && self.writes.is_some() => None,
            _ if self.holds_fewer_keys() => Some(format!(
                "tree {tree}: {peer} may have writes of {lost} that are missing here, but it holds only some keys \
                 (interest), so it can neither forward them nor seed this site; if no other peer has them, read them \
                 on {peer} and write them again"
            )),
            0 => Some(format!(
                "tree {tree}: {peer} could not be asked for writes of {lost}; if `tidewire verify {tree} --peer \
                 {peer}` finds any missing here, run `tidewire peers reseed {peer} --tree {tree}`"
            )),
            missing => Some(format!(
                "tree {tree}: {peer} has {} of {lost} that could not be fetched; run `tidewire peers reseed {peer} \
                 --tree {tree}`, which needs accept_forwarded = true and a peer that holds all keys of this site",
                writes(missing)
            )),
        }
    }
}

impl Retirements {
    #[inline(never)]
    pub(in crate::cluster) fn seal_peer<'a>(
        &'a self,
        id: &'a str,
    ) -> BoxFuture<'a, Result<SealReport, Error>> {
        Box::pin(async move {
            let lost = ClusterId::new(id)?;
            self.links.check_sealable(&lost)?;
            let is_sealed = self.links.state.lock().roll.sealed().any(|sealed| *sealed == lost);
            if self.senders_of(&lost).iter().any(|source| source.is_connected) {
                sleep(ANNOUNCEMENT_TIME).await;
            }
            let sources = self.senders_of(&lost);
            if !is_sealed {
                self.fetch_from(&sources, &lost).await?;
            }
            let behind_seeds = self.batches.trees_behind_seeds(lost.tag());
            let freed_bytes = self.links.seal(&lost).await?;
            self.recovery_status.confirm_seal(self.context.meta.as_ref(), &lost).await?;
            let mut unfetched: Vec<String> =
                sources.iter().filter_map(|source| source.unfetched(&lost)).collect();
            unfetched.extend(behind_seeds.keys().map(|tree| {
                format!(
                    "tree {tree}: a seed has brought writes of {lost}, and the rest of their batches may be missing; \
                     check the batches that {lost} wrote last"
                )
            }));
            unfetched.extend(self.trees.damaged_trees().keys().map(|tree| {
                format!(
                    "tree {tree} is damaged, so no writes of {lost} were fetched for it; once it is repaired, run \
                     `tidewire peers reseed PEER --tree {tree}` if a remaining peer has them"
                )
            }));
            for problem in &unfetched {
                tracing::warn!(site = %lost, problem, "writes of a sealed site may be missing here");
            }
            Ok(SealReport { freed_bytes, unfetched })
        })
    }

    fn senders_of(&self, lost: &ClusterId) -> Vec<Source> {
        let mut sources = Vec::new();
        let (links, trees) = (self.links.status(), self.links.enrolled());
        for link in links.iter().filter(|link| link.direction == Direction::Receive) {
            let enrolled = trees.iter().find(|enrolled| enrolled.tree.identity().tree.as_str() == link.tree);
            let (Some(enrolled), Ok(peer)) = (enrolled, ClusterId::new(&link.id)) else { continue };
            let writes = self.announced_writes(&enrolled.tree, &peer, lost);
            // A peer that is only listed because a relay forwards its writes never connects.
            let has_link = self.links.state.lock().roll.peer(&peer).is_ok_and(|peer| peer.sends());
            let heard_ms = link.mailbox.as_ref().and_then(|mailbox| mailbox.last_heard_ms);
            let silence =
                heard_ms.map(|at| Duration::from_millis(self.context.clock.wall_millis().saturating_sub(at)));
            let is_outdated = link.state == PeerState::CaughtUp && silence > Some(MAILBOX_CURRENT_FOR);
            if peer != *lost && (has_link || writes.is_some()) {
                sources.push(Source {
                    enrolled: enrolled.clone(),
                    peer,
                    is_connected: link.state.is_connected() && !is_outdated,
                    writes,
                });
            }
        }
        sources
    }

    fn announced_writes(&self, tree: &Tree, peer: &ClusterId, lost: &ClusterId) -> Option<u64> {
        let holdings = self.links.server()?.peer_holdings(&tree.identity().tree, lost.tag());
        holdings.into_iter().find(|(holder, _)| holder == peer).map(|(_, writes)| writes)
    }

    /// Waits until this site has what the connected sources have, or until nothing more arrives.
    async fn fetch_from(&self, sources: &[Source], lost: &ClusterId) -> Result<(), Error> {
        let ahead: Vec<&Source> =
            sources.iter().filter(|source| source.is_connected && source.missing(lost) > 0).collect();
        let _requests: Vec<_> = ahead.iter().map(|source| source.enrolled.applier.level(lost)).collect();
        let (started, mut before, mut since) = (Instant::now(), 0, Instant::now());
        loop {
            let missing = ahead.iter().map(|source| source.missing(lost)).fold(0, u64::saturating_add);
            if missing != before || ahead.iter().any(|source| source.enrolled.applier.seed().is_some()) {
                (before, since) = (missing, Instant::now());
            }
            if missing == 0 || since.elapsed() >= PATIENCE {
                return Ok(());
            }
            if started.elapsed() >= COMMAND_TIME {
                let message =
                    format!("{lost} is not sealed yet, because its writes are still arriving; try again");
                return Err(Error::new(ErrorKind::Unavailable, message).caused_by_timeout());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
