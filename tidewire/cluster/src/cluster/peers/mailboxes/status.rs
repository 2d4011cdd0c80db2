//! Adds the state of the mailboxes to the status of links.

use std::time::Duration;

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_mailbox::{MailboxReceiver, MailboxSender, Problem, ProblemKind};

use crate::cluster::peers::links::Links;
use crate::status::{Direction, MailboxStatus, PeerState, PeerStatus};

impl Links {
    /// Completes the status of the links to mailbox peers, and leaves other links unchanged.
    pub(in crate::cluster::peers) fn add_mailbox_status(&self, links: &mut [PeerStatus]) {
        let state = self.state.lock();
        for (id, peer) in state.roll.peers() {
            let Some(mailbox) = &peer.mailbox else { continue };
            let two_way = mailbox.send.is_some() && mailbox.receive.is_some();
            for link in links.iter_mut().filter(|link| link.id == id.as_str()) {
                let idle = MailboxStatus { kind: mailbox.kind.clone(), two_way, ..MailboxStatus::default() };
                self.describe_mailbox_link(id, link, idle);
                // The applier takes a few seconds of silence for a broken link, but idle bundles are minutes apart.
                let has_caught_up = |tree: TreeName| {
                    state.trees.get(&tree).and_then(|tree| tree.applier.initial_backlog(id)) == Some(0)
                };
                if is_idle(link, peer.expect_every_or_default(), self.context.wall.now_millis())
                    && TreeName::new(&link.tree).is_ok_and(has_caught_up)
                {
                    (link.state, link.reason) = (PeerState::CaughtUp, None);
                }
            }
        }
    }

    fn describe_mailbox_link(&self, peer: &ClusterId, link: &mut PeerStatus, mut status: MailboxStatus) {
        let Ok(tree) = TreeName::new(&link.tree) else { return };
        let (key, state) = ((peer.clone(), tree), self.mailboxes.state.lock());
        let problem = if link.direction == Direction::Send {
            status.complete = state.senders.get(&key).is_some_and(MailboxSender::is_complete);
            state.senders.get(&key).map(MailboxSender::status).and_then(|sender| {
                (status.bundle, status.receipted) = (sender.written, sender.receipted);
                status.last_heard_ms = sender.last_heard_ms;
                sender.problem
            })
        } else {
            state.receivers.get(&key).map(MailboxReceiver::status).and_then(|receiver| {
                (status.bundle, status.last_heard_ms) = (receiver.applied, receiver.last_heard_ms);
                (status.repeated, status.last_repeated) = (receiver.repeated, receiver.last_repeated);
                status.complete = receiver.is_complete;
                status.last_rejected = receiver.last_rejected.map(|problem| problem.detail);
                receiver.problem
            })
        };
        match problem.filter(|_| link.state != PeerState::Paused) {
            Some(problem) => {
                (status.problem, status.problem_bundle) =
                    (Some(problem.kind.name().to_owned()), problem.number);
                (link.state, link.reason) = (state_of(&problem), Some(problem.to_string()));
            }
            None if link.state == PeerState::Connecting && link.direction == Direction::Receive => {
                link.reason = Some(format!("waiting for a bundle from {peer}"));
            }
            None => {}
        }
        link.mailbox = Some(status);
    }
}

/// Returns whether a receiving link is silent but has no work and no problem, and its peer is not overdue.
fn is_idle(link: &PeerStatus, expect_every: Duration, now_ms: u64) -> bool {
    let Some(mailbox) = &link.mailbox else { return false };
    let is_recent = |heard_ms: u64| Duration::from_millis(now_ms.saturating_sub(heard_ms)) <= expect_every;
    link.direction == Direction::Receive
        && link.state == PeerState::Connecting
        && link.lag.entries == 0
        && mailbox.problem.is_none()
        && mailbox.last_heard_ms.is_some_and(is_recent)
}

/// Returns `Refused` for the problems that need an operator. The others can pass: a disk is plugged in again, or a
/// folder is still being copied.
fn state_of(problem: &Problem) -> PeerState {
    match problem.kind {
        ProblemKind::Unavailable => PeerState::Connecting,
        ProblemKind::Missing | ProblemKind::Truncated | ProblemKind::Deleted => PeerState::Waiting,
        _ => PeerState::Refused,
    }
}
