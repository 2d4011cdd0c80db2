//! Reports the status of replication links, with one entry per peer, tree and direction.

use tidewire_applier::{BlockedOrigin, ReceiveState, ReceiveStatus};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::transport::refusal::{RefusalCause, RefusalKind};
use tidewire_core::tree::{ApplyTarget, LogView};
use tidewire_shipper::{ShipError, ShipperStatus};

use super::links::{Links, consumer};
use crate::cluster::site_tree::replicated::ReplicatedTree;
use crate::status::{
    ComesFrom, Direction, HealthProblem, Lag, PeerState, PeerStatus, ProblemSubject, RefusedStatus,
    WaitingPins, WaitingStatus, WaitsFor, causes,
};

impl Links {
    /// The last callers whose certificate did not prove their name.
    pub(in crate::cluster) fn refused_callers(&self) -> Vec<RefusedStatus> {
        let refused = self.server().map(|server| server.refused_callers()).unwrap_or_default();
        let shown = refused.into_iter().map(|caller| RefusedStatus {
            address: caller.address,
            claimed: caller.claimed.to_string(),
            proven: caller.proven,
            count: caller.count,
        });
        shown.collect()
    }

    /// Returns a notice for each site that calls with a valid certificate, but is unknown here.
    pub(in crate::cluster) fn unknown_callers(&self) -> Vec<HealthProblem> {
        let mut callers = self.server().map(|server| server.unknown_callers()).unwrap_or_default();
        // The server does not know a peer whose settings are invalid, which has a problem of its own.
        let registry = &self.state.lock().roll;
        callers.retain(|site| registry.peer(site).is_err() && registry.doubtful().all(|(id, _)| id != site));
        let notice = |site| causes::links::UNKNOWN_CALLER.problem(ProblemSubject::site().peer(site), &[]);
        callers.iter().map(notice).collect()
    }

    /// Whether the peer of a sending link has writes of this site that the log here has lost.
    pub(in crate::cluster) fn log_went_back(&self, link: &PeerStatus) -> bool {
        let (Ok(peer), Ok(tree)) = (ClusterId::new(&link.id), TreeName::new(&link.tree)) else {
            return false;
        };
        let failure = self.state.lock().shippers.get(&(peer, tree)).and_then(|shipper| shipper.failure());
        link.direction == Direction::Send && matches!(failure, Some(ShipError::LogWentBack { .. }))
    }

    /// Whether a link is refused because its receiver knows another log of its sender.
    pub(in crate::cluster) fn has_recreated_log(&self, link: &PeerStatus) -> bool {
        let Some(reason) = link.reason.as_deref().filter(|_| link.state == PeerState::Refused) else {
            return false;
        };
        let (Ok(peer), Ok(tree)) = (ClusterId::new(&link.id), TreeName::new(&link.tree)) else {
            return false;
        };
        if link.direction == Direction::Receive {
            return RefusalKind::from_reason(reason) == Some(RefusalKind::Incarnation)
                && RefusalCause::find(reason) == Some(RefusalCause::LogRecreated(peer));
        }
        let failure = self.state.lock().shippers.get(&(peer, tree)).and_then(|shipper| shipper.failure());
        failure.is_some_and(|failure| failure.is_log_recreated(&self.context.id))
    }

    /// Returns the peers that refuse a tree because their copies are late, each with its remedy.
    pub(in crate::cluster) fn late_peers(&self, tree: &TreeName) -> Vec<(ClusterId, String)> {
        let state = self.state.lock();
        let of_tree = state.shippers.iter().filter(|((_, name), _)| name == tree);
        let late = of_tree.filter_map(|(_, shipper)| match shipper.failure()? {
            ShipError::Refused { peer, kind, detail, .. }
                if RefusalKind::from_name(&kind) == Some(RefusalKind::LateCopy) =>
            {
                Some((peer, detail))
            }
            _ => None,
        });
        late.collect()
    }

    /// Whether any peer has writes of this site that the log of a tree has lost.
    #[cfg(feature = "server")]
    pub(in crate::cluster) fn has_lost_writes(&self, tree: &TreeName) -> bool {
        let state = self.state.lock();
        state.roll.receivers(tree).into_iter().any(|peer| {
            let failure = state.shippers.get(&(peer, tree.clone())).and_then(|shipper| shipper.failure());
            matches!(failure, Some(ShipError::LogWentBack { .. }))
        })
    }

    /// Whether a tree lacks writes that a peer already had when it connected.
    #[cfg(feature = "server")]
    pub(in crate::cluster) fn has_backlog(&self, tree: &TreeName) -> bool {
        let state = self.state.lock();
        let Some(applier) = state.trees.get(tree).map(|enrolled| enrolled.applier.clone()) else {
            return false;
        };
        let senders = state.roll.active_in(tree).filter(|(_, peer, _)| peer.brings(tree));
        let senders: Vec<(ClusterId, bool)> = senders.map(|(id, peer, _)| (id.clone(), peer.send)).collect();
        drop(state);
        senders.iter().any(|(id, is_dialled)| {
            applier.initial_backlog(id).is_some_and(|records| records > 0)
                && !applier.has_caught_up_through_relay(id, !is_dialled)
        })
    }

    /// Every link: one entry for each peer, tree and direction.
    pub(in crate::cluster) fn status(&self) -> Vec<PeerStatus> {
        let now = self.context.wall.now_millis();
        let state = self.state.lock();
        let sending = state.shippers.iter().map(|((peer, tree), shipper)| {
            let pins = || state.trees.get(tree).map_or(0, |enrolled| pinned(enrolled, peer));
            let transport = state.roll.peer(peer).ok().and_then(|peer| peer.transport.clone());
            PeerStatus { transport, ..send_status(peer, tree, &shipper.status(), &pins, now) }
        });
        let mut all: Vec<PeerStatus> = sending.collect();
        drop(state);
        if let Some(server) = self.server() {
            all.extend(server.status().into_iter().map(|status| receive_status(status, now)));
        }
        self.add_mailbox_status(&mut all);
        self.offers.add_status(&mut all);
        self.last_contacts.add_status(&mut all);
        all.sort_by(|a, b| (&a.id, &a.tree, a.direction as u8).cmp(&(&b.id, &b.tree, b.direction as u8)));
        all
    }

    /// Ends the backoff of links that were refused for a missing tree, if the peer now sends that tree. Its connection
    /// usually does so, but not if it comes right after another one, because retry signals are rate limited.
    pub(in crate::cluster) fn retry_created_trees(&self, links: &[PeerStatus]) {
        let lacked_tree =
            |link: &&PeerStatus| link.reason.as_deref().is_some_and(RefusalCause::is_missing_tree);
        for refused in links.iter().filter(lacked_tree) {
            let mut both = links.iter().filter(|link| link.id == refused.id && link.tree == refused.tree);
            if both.any(|link| matches!(link.state, PeerState::Streaming | PeerState::CaughtUp))
                && let Some(place) = ClusterId::new(&refused.id).ok().zip(TreeName::new(&refused.tree).ok())
                && let Some(shipper) = self.state.lock().shippers.get(&place)
            {
                shipper.restart();
            }
        }
    }

    /// Returns a number that changes whenever the link makes progress, or `None` if the link no longer exists.
    pub(in crate::cluster) fn position(&self, link: &PeerStatus) -> Option<u64> {
        let (peer, name) = (ClusterId::new(&link.id).ok()?, TreeName::new(&link.tree).ok()?);
        if link.direction == Direction::Send {
            return Some(self.state.lock().shippers.get(&(peer, name))?.advances());
        }
        let tree = self.state.lock().trees.get(&name)?.tree.clone();
        let server = self.server()?;
        let delivered = server.delivered_records(&peer, &name, &tree.progress().watermarks);
        Some(delivered.saturating_add(server.unfinished_progress(&peer, &name)))
    }

    /// Records of a tree that wait for writes of other clusters.
    pub(in crate::cluster) fn waiting(&self, tree: &TreeName) -> Vec<WaitingStatus> {
        let Some(enrolled) = self.state.lock().trees.get(tree).cloned() else { return Vec::new() };
        let held = enrolled.applier.held();
        let Some(server) = self.server().filter(|_| !held.is_empty()) else { return Vec::new() };
        let now = self.context.wall.now_millis();
        let links = self.status();
        let waits = |held: BlockedOrigin| {
            let on = enrolled.tree.origin_name(held.on);
            let carriers = server.carriers(tree, held.on);
            let brings = |link: &&PeerStatus| {
                let here = link.tree == tree.as_str() && link.direction == Direction::Receive;
                here && (link.id == on || carriers.iter().any(|peer| *peer.as_str() == link.id))
            };
            let from = links
                .iter()
                .filter(brings)
                .map(|link| ComesFrom { peer: link.id.clone(), state: link.state });
            WaitingStatus {
                origin: enrolled.tree.origin_name(held.origin),
                bytes: held.bytes,
                since_ms: now.saturating_sub((held.seconds * 1_000.0) as u64),
                waits_for: WaitsFor {
                    origin: on.clone(),
                    hlc: held.until.to_string(),
                    from: from.collect(),
                    asked: held.asked,
                },
                pins: WaitingPins {
                    logs_of: server.carriers(tree, held.origin).iter().map(ToString::to_string).collect(),
                    reaping_above: held.reached.to_string(),
                },
            }
        };
        held.into_iter().map(waits).collect()
    }

    /// Returns a health problem for each site behind a relay whose log the other end of a link refuses. That site
    /// cannot tell, because its own peer accepts the log.
    pub(in crate::cluster) fn refused_origins(&self) -> Vec<HealthProblem> {
        let mut links = self.mailboxes.conflicting_origins();
        links.extend(
            self.state
                .lock()
                .shippers
                .iter()
                .map(|(link, shipper)| (link.clone(), shipper.conflicting_origins())),
        );
        let describe = |((peer, tree), conflicts): ((ClusterId, TreeName), Vec<String>)| {
            crate::status::causes::links::ORIGIN_REFUSED
                .problem(ProblemSubject::of_tree(tree).peer(peer), &[("reason", &conflicts.join("; "))])
        };
        links.into_iter().filter(|(_, conflicts)| !conflicts.is_empty()).map(describe).collect()
    }
}

/// Returns the number of log bytes after a peer's stored position.
fn pinned(enrolled: &ReplicatedTree, peer: &ClusterId) -> u64 {
    let name = consumer(peer);
    let stored = enrolled.cursors.stored().into_iter().find(|(registered, _)| *registered == name);
    stored.map_or(0, |(_, at)| {
        enrolled.tree.bytes_after(at.map_or_else(|| enrolled.tree.first().lsn, |cursor| cursor.lsn))
    })
}

fn send_status(
    peer: &ClusterId,
    tree: &TreeName,
    status: &ShipperStatus,
    pins: &dyn Fn() -> u64,
    now: u64,
) -> PeerStatus {
    let paused = || format!("paused by the operator; {} bytes of the log are retained for it", pins());
    PeerStatus {
        id: peer.to_string(),
        tree: tree.to_string(),
        direction: Direction::Send,
        transport: None,
        mailbox: None,
        state: status.state,
        reason: match status.state {
            PeerState::Paused => status.reason.clone().or_else(|| Some(paused())),
            _ => status.reason.clone(),
        },
        lag: Lag { entries: status.lag.entries, bytes: status.lag.bytes, seconds: status.lag.seconds as f64 },
        dead_letters: 0,
        applied_without_dependencies: 0,
        last_ack: status
            .last_ack
            .map(|ago| now.saturating_sub(u64::try_from(ago.as_millis()).unwrap_or(u64::MAX))),
    }
}

fn receive_status(status: ReceiveStatus, now: u64) -> PeerStatus {
    PeerStatus {
        id: status.id,
        tree: status.tree,
        direction: Direction::Receive,
        transport: None,
        mailbox: None,
        state: match status.state {
            ReceiveState::Connecting => PeerState::Connecting,
            ReceiveState::Streaming => PeerState::Streaming,
            ReceiveState::CaughtUp => PeerState::CaughtUp,
            ReceiveState::Waiting => PeerState::Waiting,
            ReceiveState::Paused => PeerState::Paused,
            ReceiveState::Refused => PeerState::Refused,
        },
        reason: status.reason,
        lag: Lag { entries: status.lag.entries, bytes: status.lag.bytes, seconds: status.lag.seconds },
        last_ack: status.last_page_seconds.map(|ago| now.saturating_sub((ago * 1_000.0) as u64)),
        dead_letters: status.dead_letters,
        applied_without_dependencies: status.applied_without_dependencies,
    }
}

/// Returns the subject of a problem with this link.
pub(in crate::cluster) fn link_subject(link: &PeerStatus) -> ProblemSubject {
    let direction = if link.direction == Direction::Send { "send" } else { "receive" };
    ProblemSubject::of_tree(&link.tree).peer(&link.id).direction(direction)
}
