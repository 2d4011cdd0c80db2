//! [`SenderState`]: what a sender has written, and what the peer has confirmed. Does no I/O.

use prost::Message;
use tidewire_core::causal::Watermarks;
use tidewire_core::id::{ClusterId, Lsn, OriginTag, TreeName};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::record::Interest;
use tidewire_core::transport::marks::{decode_watermarks, encode_watermarks};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire;
use tidewire_core::tree::TreeIdentity;

use super::history::{History, ResendPoint};
use crate::format::{Receipt, StoredId};
use crate::lineage::{Lineage, MAX_SERIES, MAX_SERIES_ENDS, add_deleted_log};
use crate::mailbox::MessageId;
use crate::marks::{joined, lacking, only};
use crate::peer_format::FormatEvidence;

/// The durable part of the state. It is stored before each bundle is written, so that no ID is used twice.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct StoredSender {
    /// The incarnation of the local log, to which the positions refer, or 0 after the tree was deleted.
    #[prost(fixed64, tag = "1")]
    incarnation: u64,
    /// The current series, and the last number that has been used.
    #[prost(message, required, tag = "2")]
    last: StoredId,
    #[prost(message, repeated, tag = "3")]
    sent: Vec<wire::OriginWatermarks>,
    /// The last bundle with writes, and when it was written.
    #[prost(message, required, tag = "4")]
    last_writes: StoredId,
    #[prost(uint64, tag = "5")]
    last_writes_ms: u64,
    /// The series that the last resend began.
    #[prost(fixed64, tag = "6")]
    resent_series: u64,
    /// The last request for a seed that was served, and the last bundle of that seed.
    #[prost(fixed64, tag = "7")]
    served_request: u64,
    #[prost(message, required, tag = "8")]
    seed_end: StoredId,
    /// Whether the operator has ordered a seed that is not completely written.
    #[prost(bool, tag = "9")]
    pub(super) owes_seed: bool,
    /// The newest receipt, with the last Welcome that any receipt contained.
    #[prost(message, optional, tag = "10")]
    pub(super) receipt: Option<Receipt>,
    #[prost(message, required, tag = "11")]
    pub(super) receipt_id: StoredId,
    /// When that receipt was read.
    #[prost(uint64, optional, tag = "12")]
    pub(super) heard_ms: Option<u64>,
    /// The last few series in which bundles were written, oldest first.
    #[prost(fixed64, repeated, tag = "13")]
    pub(super) used_series: Vec<u64>,
    /// The last bundle of each of them, and of some earlier ones.
    #[prost(message, repeated, tag = "14")]
    pub(super) series_ends: Vec<StoredId>,
    /// The incarnations of the earlier logs of the tree that were deleted by command, and their last bundle.
    #[prost(fixed64, repeated, tag = "15")]
    pub(super) deleted_logs: Vec<u64>,
    #[prost(message, optional, tag = "16")]
    last_deleted: Option<StoredId>,
    /// Whether the peer can read encrypted messages.
    #[prost(message, optional, tag = "17")]
    pub(super) peer_format: Option<FormatEvidence>,
    /// Whether a bundle has been encrypted since the peer last turned out to need unencrypted ones.
    #[prost(bool, tag = "18")]
    pub(super) has_encrypted: bool,
}

impl StoredSender {
    /// Returns what remains after the tree is deleted.
    pub(crate) fn deleted(self) -> Self {
        let Self { incarnation, last, used_series, series_ends, mut deleted_logs, .. } = self;
        add_deleted_log(&mut deleted_logs, incarnation);
        Self { last, used_series, series_ends, deleted_logs, last_deleted: Some(last), ..Self::default() }
    }

    pub(super) fn lineage(&self) -> Lineage<'_> {
        Lineage { series: &self.used_series, ends: &self.series_ends }
    }

    /// Returns whether the current log may have written a bundle.
    fn is_own(&self, id: StoredId) -> bool {
        id.get() > self.last_deleted.unwrap_or_default().get()
            && self.lineage().has_written(id.get()) != Some(false)
    }

    /// Returns whether a receipt was written before the peer heard of the tree that has replaced a deleted one.
    pub(super) fn is_outdated(&self, receipt: &Receipt) -> bool {
        self.last_deleted.is_some_and(|last| receipt.newest.get() <= last.get())
    }

    /// Returns the peer's refusal if it has read a bundle of this log, and knows another log of this site.
    pub(super) fn refusal_of_log(&self) -> Option<&wire::Refusal> {
        let receipt = self.receipt.as_ref().filter(|receipt| self.is_own(receipt.newest))?;
        receipt
            .refusal
            .as_ref()
            .filter(|refusal| RefusalKind::from_name(&refusal.kind) == Some(RefusalKind::Incarnation))
    }

    /// Returns whether the peer has applied a bundle of this log, and still accepts it.
    pub(super) fn is_log_accepted(&self) -> bool {
        self.receipt.as_ref().is_some_and(|receipt| receipt.refusal.is_none() && self.is_own(receipt.applied))
    }
}

/// What a new receipt requires of the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consequence {
    /// The session continues.
    Nothing,
    /// The shipper needs a new Welcome.
    Reconnect,
    /// The bundles without a receipt are useless to the peer, so the sender starts over from the peer's watermarks.
    Rewind,
}

/// The state of one sender.
#[derive(Debug)]
pub(super) struct SenderState {
    pub(super) stored: StoredSender,
    /// What the peer has once it has applied every bundle.
    pub(super) sent: Watermarks,
    /// What the peer had when it wrote its last receipt.
    pub(super) receipted: Watermarks,
    pub(super) history: History,
    partitions: u16,
}

impl SenderState {
    pub(super) fn new(mut stored: StoredSender, points: Vec<ResendPoint>, me: &TreeIdentity) -> Self {
        let mut history = History::new(points);
        if stored.incarnation == 0 {
            stored.incarnation = me.incarnation.get();
        } else if stored.incarnation != me.incarnation.get() {
            // The tree has lost its files. Only the numbering continues.
            stored = StoredSender {
                incarnation: me.incarnation.get(),
                last: stored.last,
                ..StoredSender::default()
            };
            history.clear();
        }
        let decode =
            |marks: &[wire::OriginWatermarks]| decode_watermarks(marks, me.partitions).unwrap_or_default();
        let welcome = stored.receipt.as_ref().and_then(|receipt| receipt.welcome.as_ref());
        let receipted = welcome.map(|welcome| decode(&welcome.watermarks)).unwrap_or_default();
        Self { sent: decode(&stored.sent), receipted, stored, history, partitions: me.partitions }
    }

    /// Returns the changes that store this state.
    pub(super) fn changes(&mut self, tree: &TreeName, peer: &ClusterId) -> Vec<MetaChange> {
        self.stored.sent = encode_watermarks(&self.sent);
        let mut changes = self.history.changes(&keys::MAILBOX_RESEND.of_pair(tree, peer));
        changes.push(MetaChange::put(keys::MAILBOX_SENDER.of_pair(tree, peer), self.stored.encode_to_vec()));
        changes
    }

    /// Returns the current series with the last number that has been used.
    pub(super) fn last(&self) -> MessageId {
        self.stored.last.get()
    }

    /// Returns the highest series that this site is known to have used, even before a restore.
    pub(super) fn highest_series(&self) -> u64 {
        self.last().series.max(self.stored.receipt.as_ref().map_or(0, |receipt| receipt.newest.get().series))
    }

    pub(super) fn begin_series(&mut self, series: u64) {
        self.stored.last = StoredId::of(MessageId { series, ..self.last() });
    }

    /// Takes the ID of the next bundle.
    pub(super) fn next_id(&mut self, has_writes: bool, now_ms: u64) -> MessageId {
        let id = self.last().next();
        self.stored.last = StoredId::of(id);
        let used = &mut self.stored.used_series;
        if used.last() != Some(&id.series) {
            used.push(id.series);
            used.drain(..used.len().saturating_sub(MAX_SERIES));
        }
        let ends = &mut self.stored.series_ends;
        ends.retain(|end| end.get().series != id.series);
        ends.push(StoredId::of(id));
        ends.drain(..ends.len().saturating_sub(MAX_SERIES_ENDS));
        if has_writes {
            (self.stored.last_writes, self.stored.last_writes_ms) = (self.stored.last, now_ms);
        }
        id
    }

    /// Records that the next bundle begins a unit with writes, which are at or after `lsn` in the log.
    pub(super) fn add_resend_point(&mut self, lsn: Lsn, oldest_ms: u64, now_ms: u64) {
        self.history.push(ResendPoint {
            id: StoredId::of(self.last().next()),
            since: self.stored.last_writes.get().number + 1,
            sent: encode_watermarks(&self.sent),
            lsn: lsn.get(),
            written_ms: now_ms,
            oldest_ms,
        });
    }

    /// Gives up resending the bundles that were written before `cutoff_ms`.
    pub(super) fn expire(&mut self, cutoff_ms: u64) {
        if self.stored.last_writes_ms <= cutoff_ms {
            self.history.clear();
        }
        self.history.expire(cutoff_ms);
    }

    /// Returns the last Welcome of the peer's applier.
    pub(super) fn peer_welcome(&self) -> Option<&wire::Welcome> {
        self.stored.receipt.as_ref()?.welcome.as_ref()
    }

    /// Returns the peer's request for a seed, or 0 if it has none or it has been served.
    pub(super) fn open_seed_request(&self) -> u64 {
        let request = self.stored.receipt.as_ref().map_or(0, |receipt| receipt.seed_request);
        if request == self.stored.served_request { 0 } else { request }
    }

    /// Records that a seed is completely written. `request` and `was_ordered` are as they were when it began.
    pub(super) fn finish_seed(&mut self, covered: &Watermarks, request: u64, was_ordered: bool) {
        self.sent = joined(&self.sent, covered);
        self.stored.owes_seed &= !was_ordered;
        if request != 0 {
            (self.stored.served_request, self.stored.seed_end) = (request, self.stored.last);
        }
    }

    /// Returns the number of records that are in bundles and that the peer has not confirmed.
    pub(super) fn unreceipted(&self, peer: OriginTag) -> u64 {
        if self.history.oldest().is_none() {
            return 0;
        }
        lacking(&self.receipted, &only(&self.sent, |origin| origin != peer))
    }

    /// Replaces the newest receipt. `assumed` is the interest for which the bundles so far were filtered.
    pub(super) fn take_receipt(
        &mut self,
        mut receipt: Receipt,
        assumed: &Interest,
    ) -> Result<Consequence, String> {
        let previous = self.stored.receipt.clone().unwrap_or_default();
        if receipt.welcome.is_none() {
            // `fed` says how recent the Welcome is, so the two stay together.
            (receipt.welcome, receipt.fed) = (previous.welcome.clone(), previous.fed);
        }
        let (mut marks, mut interest) = (Watermarks::default(), assumed.clone());
        if let Some(welcome) = &receipt.welcome {
            marks =
                decode_watermarks(&welcome.watermarks, self.partitions).map_err(|error| error.to_string())?;
            interest = Interest::new(welcome.interest.iter().cloned()).map_err(|error| error.to_string())?;
        }
        let (applied, newest, last) = (receipt.applied.get(), receipt.newest.get(), self.last());
        // After a restore here, the peer has seen bundles that this site has forgotten.
        self.stored.last = StoredId::of(MessageId { number: last.number.max(newest.number), ..last });
        let is_numbered_too_low = newest > last;
        let peer_went_back = lacking(&marks, &self.receipted) > 0;
        let consequence = if peer_went_back || is_numbered_too_low || !assumed.includes(&interest) {
            Consequence::Rewind
        } else if session_terms(&receipt) != session_terms(&previous) || newest.number > last.number {
            Consequence::Reconnect
        } else {
            Consequence::Nothing
        };
        if applied >= self.stored.last_writes.get() {
            self.history.clear();
        }
        self.history.release(applied);
        (self.stored.receipt, self.receipted) = (Some(receipt), marks);
        Ok(consequence)
    }

    /// Returns whether the last receipt asks for bundles that have not been resent since.
    pub(super) fn is_resend_requested(&self) -> bool {
        let Some(receipt) = &self.stored.receipt else { return false };
        // A request about an earlier series was made before the peer saw the last resend.
        let has_gap =
            (self.stored.resent_series.max(1)..=self.last().series).contains(&receipt.resend_series);
        let is_served = receipt.seed_request != 0 && receipt.seed_request == self.stored.served_request;
        has_gap || is_served && receipt.applied.get() > self.stored.seed_end.get()
    }

    /// Goes back to the peer's watermarks, or with `from` to the position before that bundle. Begin a new series first.
    pub(super) fn rewind(&mut self, from: Option<u64>) {
        (self.stored.resent_series, self.stored.served_request) = (self.last().series, 0);
        if from.is_some_and(|from| from > self.stored.last_writes.get().number) {
            return;
        }
        let point = self.history.rewind_to(from.unwrap_or(0));
        let at_point = point.and_then(|point| decode_watermarks(&point.sent, self.partitions).ok());
        self.sent = at_point.unwrap_or_else(|| self.receipted.clone());
    }
}

/// Returns the parts of a receipt that the shipper learns only from a Welcome or a refusal.
fn session_terms(receipt: &Receipt) -> impl PartialEq + '_ {
    let welcome = receipt.welcome.as_ref().map(|welcome| {
        let wire::Welcome { incarnation, run, incomplete, capabilities, interest, not_forwarded, .. } =
            welcome;
        (incarnation, run, incomplete, capabilities, interest, not_forwarded)
    });
    (welcome, &receipt.refusal, receipt.seed_request)
}
