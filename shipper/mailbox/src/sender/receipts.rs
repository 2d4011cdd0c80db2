//! Reads the peer's receipts, and acts on the newest.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::causal::OriginMarks;
use tidewire_core::error::Error;
use tidewire_core::transport::wire::{self, frame::Body};
use tidewire_core::tree::TreeIdentity;
use tokio::time::Instant;

use super::state::Consequence;
use super::task::SenderTask;
use crate::format::{Envelope, FrameReader, Receipt, StoredId};
use crate::mailbox::{Channel, Mailbox, MessageId};
use crate::pace::Pace;
use crate::peer::{LIST_LIMIT, MailboxPeer, remove_below, remove_selected_below};
use crate::problem::{Problem, ProblemKind};

/// How many of the newest receipts are tried if some are damaged.
const CANDIDATES: usize = 16;
/// The longest wait between resends that do not help. Each may fill the mailbox with the whole backlog.
const LONGEST_RESEND_WAIT: Duration = Duration::from_hours(1);

/// Finds the newest authentic receipt in the inbox.
pub(super) struct ReceiptReader {
    inbox: Option<Arc<dyn Mailbox>>,
    envelope: Envelope,
    poll_at: Instant,
    /// The newest receipt that this run has read.
    read: Option<MessageId>,
    /// The reports in that receipt.
    pub(super) reports: Vec<wire::SiteReport>,
    /// The receipts that the last poll rejected, so that each is counted once.
    rejected: Vec<MessageId>,
    /// Why the inbox or the newest message in it cannot be read.
    failure: Option<Problem>,
    resends: Pace,
}

impl ReceiptReader {
    pub(super) fn new(peer: &MailboxPeer, me: &TreeIdentity) -> Self {
        let (from, to, channel) = (peer.peer.clone(), me.cluster.clone(), Channel::receipts(&me.tree));
        Self {
            inbox: peer.inbox.clone(),
            envelope: Envelope { from, to, channel, secret: peer.secret.clone(), noun: "receipt" },
            poll_at: Instant::now(),
            read: None,
            reports: Vec::new(),
            rejected: Vec::new(),
            failure: None,
            resends: Pace::new(peer.settings.resend_after.max(peer.settings.send_every), LONGEST_RESEND_WAIT),
        }
    }

    /// Returns when to poll next, or `None` if the peer has no way back.
    pub(super) fn due(&self) -> Option<Instant> {
        self.inbox.as_ref().map(|_| self.poll_at)
    }

    /// Returns the problem with reading receipts, or else the one that `receipt` reports.
    pub(super) fn problem(&self, receipt: Option<&Receipt>) -> Option<Problem> {
        self.failure.clone().or_else(|| {
            let reported = receipt?.problem.as_ref()?;
            let detail: String = reported.detail.chars().take(1_000).collect();
            let (kind, detail) =
                (ProblemKind::from_name(&reported.kind), format!("{} reports: {detail}", self.envelope.from));
            Some(Problem { kind, number: reported.number, detail })
        })
    }

    /// Returns the newest authentic receipt at or above `known`, unless this run has read it already.
    async fn newest(
        &mut self,
        inbox: &dyn Mailbox,
        known: MessageId,
    ) -> Result<Option<(MessageId, Receipt)>, Error> {
        let (mut from, mut candidates) = (self.read.map_or(known, MessageId::next), Vec::new());
        loop {
            let ids = inbox.list(&self.envelope.channel, from, LIST_LIMIT).await?;
            candidates.extend(ids.iter().copied().filter(|id| *id >= from));
            candidates.drain(..candidates.len().saturating_sub(CANDIDATES));
            match ids.last() {
                Some(last) if ids.len() == LIST_LIMIT && last.next() > from => from = last.next(),
                _ => break,
            }
        }
        (self.failure, self.rejected) = (None, Vec::new());
        for id in candidates.into_iter().rev() {
            let Some(message) = inbox.get(&self.envelope.channel, id).await? else { continue };
            match self.envelope.open::<Receipt>(id, message) {
                Ok((receipt, body)) => {
                    let frames = body.unpack().and_then(|body| FrameReader::default().read(body, false));
                    let reports =
                        |frame| if let Body::Reports(frame) = frame { frame.reports } else { Vec::new() };
                    self.reports = frames.unwrap_or_default().into_iter().flat_map(reports).collect();
                    self.read = Some(id);
                    return Ok(Some((id, receipt)));
                }
                Err(problem) => {
                    self.rejected.push(id);
                    self.failure.get_or_insert(problem);
                }
            }
        }
        Ok(None)
    }
}

impl SenderTask {
    pub(super) async fn poll_receipts(&mut self) {
        let Some(inbox) = self.receipts.inbox.clone() else { return };
        let (known, counted) = (self.state.stored.receipt_id.get(), self.receipts.rejected.clone());
        let newest = self.receipts.newest(inbox.as_ref(), known).await;
        if let Ok(Some((id, receipt))) = &newest {
            self.parts.peer.format.hear(*id, receipt.reads_encrypted, *id > known);
        }
        match newest {
            Ok(Some((_, receipt))) if self.state.stored.is_outdated(&receipt) => {
                self.receipts.reports.clear()
            }
            Ok(Some((id, receipt))) if id > known => self.take_receipt(inbox.as_ref(), id, receipt).await,
            // After a restart, the stored receipt is read again for its reports.
            Ok(Some(_)) => self.pass_on_receipt().await,
            Ok(None) => {}
            Err(error) => {
                let action = format!("read the receipts of {}", self.parts.peer.peer);
                self.receipts.failure = Some(Problem::unavailable(&action, &error));
            }
        }
        // This also serves a request for a resend in the same receipt.
        self.replace_unreadable_bundles();
        let rejected = self.receipts.rejected.iter().filter(|id| !counted.contains(id)).count();
        self.parts.shared.status.lock().0.rejected += rejected as u64;
        if self.state.is_resend_requested() && self.receipts.resends.is_due() {
            self.receipts.resends.delay();
            self.rewind(None, "the peer has asked for it");
        }
        self.receipts.poll_at = Instant::now() + self.parts.peer.settings.poll_every;
        self.publish();
    }

    async fn take_receipt(&mut self, inbox: &dyn Mailbox, id: MessageId, receipt: Receipt) {
        let (applied, was_waiting) = (receipt.applied.get(), self.awaits_fresh_receipt());
        let before = self.state.stored.receipt.as_ref().map(|receipt| receipt.applied.get());
        if before < Some(applied) && receipt.seed_request == 0 {
            self.receipts.resends.reset();
        }
        let (last, newest) = (self.state.last(), receipt.newest.get());
        let was_refused = self.state.stored.refusal_of_log().is_some();
        let consequence = match self.state.take_receipt(receipt, &self.interest) {
            Ok(consequence) => consequence,
            Err(error) => {
                let detail =
                    format!("receipt {} from {} is invalid: {error}", id.number, self.parts.peer.peer);
                self.receipts.failure = Some(Problem::new(ProblemKind::Unsupported, id.number, detail));
                return;
            }
        };
        self.state.stored.receipt_id = StoredId::of(id);
        self.state.stored.heard_ms = Some(self.parts.peer.wall.now_millis());
        // The shipper notices in a handshake that the peer has writes of this site that the log has lost.
        let applied_there = self.state.receipted.origin(self.me.origin()).map_or(0, OriginMarks::covered);
        let received = self.state.peer_welcome().map_or(0, |welcome| welcome.received);
        let is_peer_ahead = applied_there.max(received) > self.parts.log.tails().covered();
        // A seed's session ends soon anyway. It is cut short only if its bundles would get a jump in their numbers.
        let is_seeding = self.session.as_ref().is_some_and(|session| session.seed.is_some());
        let may_reconnect = !is_seeding || self.state.last() != last;
        let has_new_terms = consequence == Consequence::Reconnect
            || was_refused != self.state.stored.refusal_of_log().is_some();
        if consequence == Consequence::Rewind {
            self.rewind(None, "one of the sites was restored, or the peer holds more keys");
            self.interest = self.peer_interest();
            if newest > last {
                // The clock is behind, so series from before the restore are above the first one since.
                self.first_series = self.state.last().series;
            }
        } else if may_reconnect && (has_new_terms || is_peer_ahead || was_waiting) {
            self.reconnect();
        } else {
            self.pass_on_receipt().await;
        }
        // If this fails, the next bundle stores the receipt or reports the error.
        if self.store().await.is_ok() {
            remove_below(inbox, &self.receipts.envelope.channel, id).await;
            if before < Some(applied) {
                // A bundle that this site has forgotten may have the only copy of its writes. The receiver decides.
                let lineage = self.state.stored.lineage();
                let is_replaced = move |id| lineage.vouches_for(id);
                remove_selected_below(
                    self.parts.outbox.as_ref(),
                    &self.bundles.channel,
                    applied,
                    is_replaced,
                )
                .await;
            }
        }
    }
}
