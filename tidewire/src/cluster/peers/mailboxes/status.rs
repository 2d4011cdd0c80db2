//! Adds the state of the mailboxes to the status of links.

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
            }
        }
    }

    fn describe_mailbox_link(&self, peer: &ClusterId, link: &mut PeerStatus, mut status: MailboxStatus) {
        let Ok(tree) = TreeName::new(&link.tree) else { return };
        let (key, state) = ((peer.clone(), tree), self.mailboxes.state.lock());
        let problem = if link.direction == Direction::Send {
            state.senders.get(&key).map(MailboxSender::status).and_then(|sender| {
                (status.bundle, status.receipted) = (sender.written, sender.receipted);
                status.last_heard_ms = sender.last_heard_ms;
                sender.problem
            })
        } else {
            state.receivers.get(&key).map(MailboxReceiver::status).and_then(|receiver| {
                (status.bundle, status.last_heard_ms) = (receiver.applied, receiver.last_heard_ms);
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

/// Returns `Refused` for the problems that need an operator. The others can pass: a disk is plugged in again, or a
/// folder is still being copied.
fn state_of(problem: &Problem) -> PeerState {
    match problem.kind {
        ProblemKind::Unavailable => PeerState::Connecting,
        ProblemKind::Missing | ProblemKind::Truncated => PeerState::Waiting,
        _ => PeerState::Refused,
    }
}
