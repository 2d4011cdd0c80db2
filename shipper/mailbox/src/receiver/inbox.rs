//! [`Inbox`]: lists, reads and removes the bundles of one tree.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_core::error::Error;
use tidewire_core::tasks::Tasks;

use crate::format::{BundleHeader, Envelope, PackedBody};
use crate::mailbox::{Mailbox, MessageId};
use crate::offload::offload;
use crate::peer::LIST_LIMIT;
use crate::problem::{Problem, ProblemKind};

/// The number of bundles that are remembered as read. Others are read once more before they are removed.
const MAX_REMEMBERED: usize = 64 * 1024;
/// The number of messages that one sweep reads, so that it does not hold up new bundles.
const READS_PER_SWEEP: usize = 64;

/// An authentic bundle.
#[derive(Debug)]
pub(super) struct Bundle {
    pub(super) header: BundleHeader,
    pub(super) body: PackedBody,
}

/// The result of the last call to `list`.
#[derive(Debug)]
struct Listing {
    from: MessageId,
    ids: Vec<MessageId>,
}

/// The bundles from one peer.
pub(super) struct Inbox {
    mailbox: Arc<dyn Mailbox>,
    envelope: Envelope,
    tasks: Tasks,
    listing: Option<Listing>,
    /// The messages that have been dealt with, and can be removed without being read.
    handled: BTreeSet<MessageId>,
    /// The messages of other sites, which are left in place.
    foreign: BTreeSet<MessageId>,
    /// The late bundles that are left in place.
    kept: BTreeSet<MessageId>,
    /// The latest messages that have been removed.
    removed: BTreeSet<MessageId>,
    /// Where the next sweep begins. It is above the messages that cannot be removed.
    sweep_from: MessageId,
}

impl Inbox {
    pub(super) fn new(mailbox: Arc<dyn Mailbox>, envelope: Envelope, tasks: Tasks) -> Self {
        let (handled, foreign, kept) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        Self {
            mailbox,
            envelope,
            tasks,
            listing: None,
            handled,
            foreign,
            kept,
            removed: BTreeSet::new(),
            sweep_from: MessageId::MIN,
        }
    }

    /// Makes the next lookup ask the mailbox again.
    pub(super) fn refresh(&mut self) {
        self.listing = None;
    }

    /// Returns some of the lowest IDs at or above `from`, or none if there are none.
    async fn ids_from(&mut self, from: MessageId) -> Result<&[MessageId], Error> {
        let answers = |listing: &Listing| {
            listing.from <= from && (listing.ids.len() < LIST_LIMIT || listing.ids.last() >= Some(&from))
        };
        let listing = match self.listing.take().filter(answers) {
            Some(listing) => listing,
            None => Listing { from, ids: self.mailbox.list(&self.envelope.channel, from, LIST_LIMIT).await? },
        };
        let ids = &self.listing.insert(listing).ids;
        Ok(&ids[ids.partition_point(|id| *id < from)..])
    }

    /// Returns the lowest ID at or above `from`. The highest numbers are not valid, because nothing can follow them.
    pub(super) async fn first_from(&mut self, from: MessageId) -> Result<Option<MessageId>, Error> {
        let is_valid = |id: &MessageId| *id >= from && id.series < u64::MAX && id.number < u64::MAX;
        Ok(self.ids_from(from).await?.iter().copied().find(is_valid))
    }

    /// Reads, authenticates and decrypts a bundle. Returns `None` if it is not there.
    pub(super) async fn read(&self, id: MessageId) -> Result<Option<Result<Bundle, Problem>>, Error> {
        let Some(message) = self.mailbox.get(&self.envelope.channel, id).await? else { return Ok(None) };
        let (envelope, size) = (self.envelope.clone(), message.len());
        let opened = offload(&self.tasks, size, move || envelope.open::<BundleHeader>(id, message)).await?;
        Ok(Some(opened.map(|(header, body)| Bundle { header, body })))
    }

    /// Records that a message needs no further look before it is removed.
    pub(super) fn mark_handled(&mut self, id: MessageId) {
        self.foreign.remove(&id);
        if self.handled.len() < MAX_REMEMBERED {
            self.handled.insert(id);
        }
    }

    pub(super) fn mark_foreign(&mut self, id: MessageId) {
        if self.foreign.len() < MAX_REMEMBERED {
            self.foreign.insert(id);
        }
    }

    /// Returns whether a message has recently been removed.
    pub(super) fn has_removed(&self, id: MessageId) -> bool {
        self.removed.contains(&id)
    }

    /// Makes the next sweeps look at the kept bundles again.
    pub(super) fn reconsider_kept(&mut self) {
        if let Some(first) = std::mem::take(&mut self.kept).first() {
            self.sweep_from = self.sweep_from.min(*first);
        }
    }

    /// Returns the ID below which sweeps no longer look, because the messages there cannot be removed.
    pub(super) fn sweep_start(&self) -> MessageId {
        self.sweep_from
    }

    /// Removes messages below `applied`. Returns those that arrived too late to be looked at before, and leaves them
    /// in place if `must_stay` says so. Those from `keep_from` on are left for a later sweep.
    pub(super) async fn sweep(
        &mut self,
        applied: MessageId,
        keep_from: MessageId,
        must_stay: impl Fn(MessageId, &BundleHeader) -> bool,
    ) -> Result<Vec<(MessageId, Result<BundleHeader, Problem>)>, Error> {
        let mut listed = self.ids_from(self.sweep_from).await?.to_vec();
        listed.retain(|id| *id < applied);
        let (mut removable, mut late, mut end) = (Vec::new(), Vec::new(), self.sweep_from);
        for id in listed {
            let mut stays = self.foreign.contains(&id) || self.kept.contains(&id);
            if !stays && !self.handled.contains(&id) {
                if late.len() == READS_PER_SWEEP {
                    break;
                }
                let Some(bundle) = self.read(id).await? else { continue };
                stays = match &bundle {
                    Ok(bundle) => must_stay(id, &bundle.header),
                    Err(problem) => problem.kind == ProblemKind::Foreign,
                };
                if !stays {
                    self.mark_handled(id);
                } else if bundle.is_err() {
                    self.mark_foreign(id);
                } else if self.kept.len() < MAX_REMEMBERED {
                    self.kept.insert(id);
                }
                late.push((id, bundle.map(|bundle| bundle.header)));
            }
            removable.extend((!stays && id < keep_from).then_some(id));
            end = id.next();
        }
        if removable.is_empty() {
            // Without this, a full listing of messages that stay would hide the others.
            if self.foreign.len() + self.kept.len() >= LIST_LIMIT / 2 {
                self.sweep_from = end;
            }
        } else if self.mailbox.remove(&self.envelope.channel, &removable).await.is_ok() {
            self.sweep_from = MessageId::MIN;
            // Late messages are left out, so that the caller can tell whether they have been here before.
            self.removed.extend(removable.iter().filter(|id| late.iter().all(|(late, _)| late != *id)));
            while self.removed.len() > LIST_LIMIT {
                self.removed.pop_first();
            }
        } else {
            self.sweep_from = end;
        }
        self.handled = self.handled.split_off(&end.min(keep_from));
        Ok(late)
    }
}
