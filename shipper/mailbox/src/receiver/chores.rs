//! The periodic work of a receiver: it stores its position, writes receipts and removes bundles that are not needed.

use std::time::Duration;

use prost::Message;
use tidewire_core::causal::{OriginMarks, Watermarks};
use tidewire_core::error::Error;
use tidewire_core::logging::{RetryLog, log_at, warn_if};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::transport::marks::{decode_watermarks, encode_vector, encode_watermarks};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire;
use tidewire_core::tree::TreeIdentity;
use tokio::time::Instant;

use super::checks::Objection;
use super::late::{KeptBundles, LateBundles, LateVerdict, PassedOver, WriteGap};
use super::scan::Verdict;
use super::task::{ReceiverParts, ReceiverTask};
use crate::format::{BundleHeader, ENVELOPE_BYTES, Envelope, Receipt, ReportedProblem, StoredId};
use crate::lineage::add_deleted_log;
use crate::mailbox::{Channel, Mailbox, MessageId};
use crate::marks::diverged;
use crate::pace::Pace;
use crate::peer::{MailboxPeer, remove_selected_below};
use crate::peer_format::FormatEvidence;
use crate::problem::{Problem, ProblemKind};
use crate::stored;

/// How long a receipt waits after a change, so that it includes the frontier that follows.
const GATHER: Duration = Duration::from_millis(50);
/// The least time between two rounds during a backlog. A round needs several syncs, and no bundle is fed meanwhile.
const BACKLOG_PAUSE: Duration = Duration::from_millis(250);
/// No receipt is kept for longer than twice this power of two of later receipts.
const OLDEST_RECEIPT_BITS: u32 = 12;

/// Returns whether receipt `number` stays in the outbox although receipt `newest` has replaced it.
///
/// A tool such as rsync lists the files first and reads them later, so it would never find a receipt that is replaced
/// every second. A receipt therefore stays for twice as many later ones as the largest power of two that divides its
/// number: next to 23, the receipts 22, 20, 16 and 8 remain. Whatever the tool's delay, it finds one about as old as that.
fn outlives_replacement(number: u64, newest: u64) -> bool {
    newest.checked_sub(number).is_some_and(|age| age < 2 << number.trailing_zeros().min(OLDEST_RECEIPT_BITS))
}

/// The durable state of a receiver. The tree's watermarks decide what is applied, but only this records kept bundles and forks.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct StoredReceiver {
    /// The incarnation of the local log, into which the bundles were applied.
    #[prost(fixed64, tag = "1")]
    incarnation: u64,
    #[prost(message, required, tag = "2")]
    pub(super) applied: StoredId,
    /// The newest authentic bundle that has been read, and when.
    #[prost(message, required, tag = "3")]
    pub(super) newest: StoredId,
    #[prost(uint64, optional, tag = "4")]
    pub(super) heard_ms: Option<u64>,
    /// The current series of receipts, and the last number that has been used.
    #[prost(message, required, tag = "5")]
    pub(super) last_receipt: StoredId,
    /// Identifies the tree's current request for a seed, or is 0.
    #[prost(fixed64, tag = "6")]
    pub(super) seed_request: u64,
    /// For a peer without a way back, the latest series of its history in ascending order.
    #[prost(fixed64, repeated, tag = "7")]
    pub(super) known_series: Vec<u64>,
    /// The number of a late bundle that is not part of that history.
    #[prost(uint64, optional, tag = "8")]
    pub(super) forked_bundle: Option<u64>,
    /// The incarnation of the peer's log that the tree has accepted, or 0.
    #[prost(fixed64, tag = "9")]
    pub(super) peer_log: u64,
    /// The peer's logs whose bundles are ignored, because they belong to a deleted tree of this name.
    #[prost(fixed64, repeated, tag = "10")]
    pub(super) deleted_logs: Vec<u64>,
    /// The newest bundle that had been read when the tree was last deleted here.
    #[prost(message, optional, tag = "11")]
    pub(super) last_deleted: Option<StoredId>,
    /// The late bundles with writes that the peer has lost.
    #[prost(message, repeated, tag = "12")]
    pub(super) kept: Vec<KeptBundles>,
    /// The periods without writes around the peer's latest starts, oldest first.
    #[prost(message, repeated, tag = "13")]
    pub(super) gaps: Vec<WriteGap>,
    /// When the receiver first started, so that a peer that is never heard is reported even if this site restarts often.
    #[prost(uint64, optional, tag = "14")]
    pub(super) listening_since_ms: Option<u64>,
    /// Whether a removed bundle has come back, as happens if a tool copies everything that the inbox lacks.
    #[prost(bool, tag = "15")]
    has_seen_repeats: bool,
    /// When the current stall began.
    #[prost(uint64, optional, tag = "16")]
    pub(super) stalled_since_ms: Option<u64>,
    /// The latest changes from one series to another, oldest first.
    #[prost(message, repeated, tag = "17")]
    pub(super) passed_over: Vec<PassedOver>,
    /// Whether the peer can read encrypted messages.
    #[prost(message, optional, tag = "18")]
    pub(super) peer_format: Option<FormatEvidence>,
}

impl StoredReceiver {
    /// Returns what remains after the tree is deleted.
    pub(crate) fn deleted(self) -> Self {
        let last_deleted = self.newest.get().max(self.last_deleted.unwrap_or_default().get());
        let Self { last_receipt, peer_log, mut deleted_logs, .. } = self;
        add_deleted_log(&mut deleted_logs, peer_log);
        Self { last_receipt, deleted_logs, last_deleted: Some(StoredId::of(last_deleted)), ..Self::default() }
    }

    /// Returns the newest bundle that was applied, or that was read before the tree was deleted.
    pub(crate) fn last_settled(&self) -> MessageId {
        self.applied.get().max(self.last_deleted.unwrap_or_default().get())
    }

    fn key(peer: &MailboxPeer, me: &TreeIdentity) -> String {
        keys::MAILBOX_RECEIVER.of_pair(&me.tree, &peer.peer)
    }

    pub(super) async fn load(peer: &MailboxPeer, me: &TreeIdentity) -> Result<Self, Error> {
        let (loaded, incarnation) =
            (stored::load::<Self>(peer.meta.as_ref(), &Self::key(peer, me)).await?, me.incarnation.get());
        if loaded.incarnation == incarnation {
            return Ok(loaded);
        }
        // The tree is new, so only the numbering of receipts and the record of deletions continue.
        let Self { last_receipt, deleted_logs, last_deleted, .. } = loaded;
        Ok(Self { incarnation, last_receipt, deleted_logs, last_deleted, ..Self::default() })
    }
}

/// When the chores are due, and what they did last.
#[derive(Debug)]
pub(super) struct Chores {
    due: Instant,
    last_round_at: Instant,
    /// Whether a large bundle has been fed since the inbox was last empty.
    pub(super) has_backlog: bool,
    pub(super) rounds: u64,
    pub(super) is_stopping: bool,
    /// Whether the applier has sent changed reports that are in no receipt yet.
    pub(super) has_reports: bool,
    /// When a read-only inbox is next searched for bundles of another history.
    pub(super) fork_search_at: Instant,
    /// Whether the next receipt must be written even if it repeats the last.
    owes_receipt: bool,
    /// The earliest time for the next receipt.
    receipt_at: Instant,
    /// When to write a receipt that the peer is not waiting for.
    idle: Pace,
    /// The last receipt without the parts that change by themselves, and its watermarks.
    last_receipt: Option<(Receipt, Watermarks)>,
    last_stored: StoredReceiver,
    envelope: Envelope,
    failure: Option<Problem>,
    retries: RetryLog,
}

impl Chores {
    pub(super) fn new(parts: &ReceiverParts, stored: &StoredReceiver) -> Self {
        let (settings, now) = (&parts.peer.settings, Instant::now());
        let (from, to, channel) =
            (parts.me.cluster.clone(), parts.peer.peer.clone(), Channel::receipts(&parts.me.tree));
        Self {
            due: now + settings.poll_every,
            last_round_at: now,
            has_backlog: false,
            rounds: 0,
            is_stopping: false,
            has_reports: false,
            fork_search_at: now,
            owes_receipt: false,
            receipt_at: now,
            idle: Pace::new(settings.send_every, settings.idle_every),
            last_receipt: None,
            last_stored: stored.clone(),
            envelope: Envelope { from, to, channel, secret: parts.peer.secret.clone(), noun: "receipt" },
            failure: None,
            retries: RetryLog::default(),
        }
    }

    /// Returns the time of the next round.
    pub(super) fn due(&self) -> Instant {
        if self.has_backlog { self.due.max(self.last_round_at + BACKLOG_PAUSE) } else { self.due }
    }

    /// Brings the next round forward to the earliest time for a receipt.
    pub(super) fn hasten(&mut self) {
        self.due = self.due.min(self.receipt_at.max(Instant::now() + GATHER));
    }
}

impl ReceiverTask {
    pub(super) async fn do_chores_if_due(&mut self) {
        if self.chores.due() <= Instant::now() {
            self.do_chores().await;
        }
    }

    pub(super) async fn do_chores(&mut self) {
        self.inbox.refresh();
        let outcome = self.try_chores().await;
        let failure = self.chores.retries.error_of(outcome);
        let (tree, peer, settings) = (&self.parts.me.tree, &self.parts.peer.peer, &self.parts.peer.settings);
        let is_lasting = self.is_stall_lasting();
        let stall = self.stall.as_mut().filter(|stall| is_lasting && !stall.is_logged);
        let new_stall = stall.map(|stall| {
            stall.is_logged = true;
            (warn_if(true), &stall.problem)
        });
        let failed = failure.as_ref().map(|problem| (self.chores.retries.failed(), problem));
        for (level, problem) in new_stall.into_iter().chain(failed) {
            log_at!(level, %tree, %peer, %problem, "bundles from a peer are not being applied or confirmed");
        }
        self.chores.failure = failure;
        self.chores.rounds += 1;
        self.chores.last_round_at = Instant::now();
        self.chores.due = self.chores.last_round_at + settings.poll_every;
        self.publish();
    }

    async fn try_chores(&mut self) -> Result<(), Problem> {
        let receipt = self.due_receipt();
        if receipt.is_some() {
            self.stored.last_receipt = StoredId::of(self.stored.last_receipt.get().next());
        } else if self.parts.peer.outbox.is_none() {
            // There are no receipts to set the pace, so this limits how often the position is stored.
            self.chores.receipt_at = Instant::now() + self.parts.peer.settings.send_every;
        }
        self.stored.applied = StoredId::of(self.progress.applied);
        self.stored.peer_format = Some(self.parts.peer.format.evidence());
        if self.stored != self.chores.last_stored {
            let key = StoredReceiver::key(&self.parts.peer, &self.parts.me);
            let stored =
                self.parts.peer.meta.commit(vec![MetaChange::put(key, self.stored.encode_to_vec())]).await;
            stored.map_err(|error| Problem::unavailable("store the number of the last bundle", &error))?;
            self.chores.last_stored = self.stored.clone();
        }
        let written = match receipt.zip(self.parts.peer.outbox.clone()) {
            Some((receipt, outbox)) => self.write_receipt(outbox.as_ref(), receipt).await,
            None => Ok(()),
        };
        let action = format!("read the bundles of {}", self.parts.peer.peer);
        self.sweep().await.map_err(|error| Problem::unavailable(&action, &error))?;
        written
    }

    /// Removes the messages below the last applied bundle, and reports those that have arrived late.
    async fn sweep(&mut self) -> Result<(), Error> {
        self.release_kept_bundles();
        let keep_from = self.keep_from();
        let judge = LateBundles {
            peer: self.parts.peer.peer.tag(),
            stored: &self.stored,
            marks: &self.progress.marks,
            last_fed: self.last_fed_header.as_deref(),
        };
        let must_stay = |id, header: &BundleHeader| judge.judge(id, header) != LateVerdict::Replaced;
        let swept = self.inbox.sweep(self.progress.applied, keep_from, must_stay).await?;
        let verdicts: Vec<_> = swept
            .iter()
            .map(|(id, late)| late.as_ref().ok().map(|header| judge.judge(*id, header)))
            .collect();
        let mut repeated = Vec::new();
        for ((id, late), verdict) in swept.into_iter().zip(verdicts) {
            match late {
                Ok(header) => {
                    let is_harmless = self.check_late(id, &header);
                    if let Some(LateVerdict::Lost(newest)) = verdict {
                        self.keep_bundle(id, newest);
                    } else if is_harmless && verdict == Some(LateVerdict::Replaced) && id < keep_from {
                        self.stored.has_seen_repeats |= self.inbox.has_removed(id);
                        repeated.push(id.number);
                    }
                }
                Err(problem) => self.reject(problem),
            }
        }
        self.count_repeated(&repeated);
        self.search_for_forks().await
    }

    /// Returns the first applied bundle that stays in the inbox. If removed bundles come back, they stay until the sender
    /// has removed its own files. Otherwise the copies would take the bandwidth that the new bundles need.
    fn keep_from(&self) -> MessageId {
        if !self.stored.has_seen_repeats || self.parts.peer.outbox.is_none() {
            return self.progress.applied;
        }
        let Some(header) = &self.last_fed_header else { return MessageId::MIN };
        header.receipted.map_or(self.progress.applied, StoredId::get)
    }

    /// Checks a bundle that has arrived after a later one was applied. Returns whether it is harmless.
    fn check_late(&mut self, id: MessageId, header: &BundleHeader) -> bool {
        // The sender may have missed the receipts, or have gone back to lower numbers after a restore.
        self.chores.owes_receipt = true;
        if self.detect_fork(id, header) {
            return false;
        }
        let after = decode_watermarks(&header.after, self.parts.me.partitions).unwrap_or_default();
        let Some(origin) = diverged(&after, &self.progress.marks) else { return true };
        if let Verdict::Blocked(problem) = self.object(id, header, Objection::Diverged(origin)) {
            self.reject(problem);
        }
        false
    }

    /// Counts and logs bundles that are not needed.
    pub(super) fn count_repeated(&self, numbers: &[u64]) {
        let Some(last) = numbers.last() else { return };
        let (tree, peer) = (&self.parts.me.tree, &self.parts.peer.peer);
        tracing::info!(%tree, %peer, ?numbers, "ignoring bundles that are repeated or replaced");
        let mut status = self.parts.status.lock();
        (status.repeated, status.last_repeated) = (status.repeated + numbers.len() as u64, Some(*last));
    }

    /// Returns whether the stall is worth reporting. A short one is normal while a directory is being copied.
    fn is_stall_lasting(&self) -> bool {
        let after = self.parts.peer.settings.resend_after;
        self.stall.as_ref().is_some_and(|stall| self.chores.is_stopping || stall.since.elapsed() >= after)
    }

    /// Builds a receipt without watermarks and frontier.
    fn bare_receipt(&self) -> Receipt {
        let (stall, peer) =
            (self.stall.as_ref().filter(|_| self.is_stall_lasting()), self.parts.peer.peer.tag());
        let covered = |marks: &Watermarks| marks.origin(peer).map_or(0, OriginMarks::covered);
        let (applied, fed) = (covered(&self.progress.marks), covered(&self.progress.fed_marks()));
        let welcome = self.applier.welcome.clone().map(|welcome| wire::Welcome {
            session: 0,
            boot_id: 0,
            credit_bytes: 0,
            clock_ms: 0,
            watermarks: Vec::new(),
            frontier: Vec::new(),
            // The applier may also be holding writes of the peer that a relay has delivered.
            received: Some(fed.max(welcome.received)).filter(|received| *received > applied).unwrap_or(0),
            ..welcome
        });
        // A late file cannot help with bundles that lack keys, so that request does not wait.
        let lacks_keys = self.stall.as_ref().filter(|stall| stall.problem.kind == ProblemKind::Interest);
        Receipt {
            welcome,
            refusal: self.applier.refusal.clone(),
            applied: StoredId::of(self.progress.applied),
            newest: self.stored.newest,
            problem: stall.map(|stall| {
                let Problem { kind, number, detail } = stall.problem.clone();
                ReportedProblem { kind: kind.name().to_owned(), number, detail }
            }),
            resend_series: stall.or(lacks_keys).map_or(0, |stall| stall.resend_series),
            seed_request: self.stored.seed_request,
            wanted: self.applier.wanted.clone(),
            fed: Some(StoredId::of(self.progress.last_fed())),
            reads_encrypted: true,
        }
    }

    /// Returns the next bare receipt if it is time for one.
    fn due_receipt(&self) -> Option<Receipt> {
        let (receipt, chores) = (self.parts.peer.outbox.as_ref().map(|_| self.bare_receipt())?, &self.chores);
        if receipt.welcome.is_none() && receipt.refusal.is_none() && receipt.problem.is_none() {
            return None;
        }
        let last = chores.last_receipt.as_ref();
        let is_urgent = chores.owes_receipt || last.is_none_or(|(last, _)| *last != receipt);
        // A request is repeated, because its receipt may be lost.
        let has_request = receipt.problem.is_some() || receipt.seed_request != 0;
        let has_changed = chores.has_reports || last.is_some_and(|(_, marks)| *marks != self.progress.marks);
        let is_time = chores.receipt_at <= Instant::now()
            && (is_urgent || chores.idle.is_due() && (has_changed || has_request));
        (is_time || chores.is_stopping && (is_urgent || has_changed || has_request)).then_some(receipt)
    }

    async fn write_receipt(&mut self, outbox: &dyn Mailbox, bare: Receipt) -> Result<(), Problem> {
        let (id, mut receipt) = (self.stored.last_receipt.get(), bare.clone());
        if let Some(welcome) = &mut receipt.welcome {
            welcome.watermarks = encode_watermarks(&self.progress.marks);
            welcome.frontier = encode_vector(&self.applier.frontier);
        }
        let (settings, chores, mut body) = (&self.parts.peer.settings, &mut self.chores, Vec::new());
        let limit = outbox.max_message_bytes().min(settings.bundle_bytes.max(1 << 20));
        self.applier
            .reports
            .append_to(&mut body, limit.saturating_sub(receipt.encoded_len() + ENVELOPE_BYTES));
        chores.receipt_at = Instant::now() + settings.send_every;
        let written = async {
            let message = chores.envelope.seal(id, &receipt, &body, self.parts.peer.format.protection()?);
            outbox.put(&chores.envelope.channel, id, message).await
        };
        let written = written.await;
        chores.owes_receipt = written.is_err();
        let action = format!("write a receipt to the mailbox of {}", self.parts.peer.peer);
        written.map_err(|error| Problem::unavailable(&action, &error))?;
        if chores.last_receipt.as_ref().is_none_or(|(last, _)| *last != bare) {
            chores.idle.reset();
        }
        chores.idle.delay();
        (chores.last_receipt, chores.has_reports) = (Some((bare, self.progress.marks.clone())), false);
        let is_obsolete = |old: MessageId| !outlives_replacement(old.number, id.number);
        remove_selected_below(outbox, &chores.envelope.channel, id, is_obsolete).await;
        Ok(())
    }

    /// Starts a series of receipts above the current one and above `seen`.
    pub(super) fn begin_receipt_series(&mut self, seen: u64) {
        let (last, now_ms) = (self.stored.last_receipt.get(), self.parts.peer.wall.now_millis());
        let series = stored::next_series(last.series.max(seen), now_ms, &self.parts.random);
        self.stored.last_receipt = StoredId::of(MessageId { series, ..last });
        self.chores.owes_receipt = true;
    }

    /// Returns whether more time would change neither the tree nor the receipt, until other messages arrive.
    fn is_complete(&self) -> bool {
        let patience = self.parts.peer.settings.resend_after;
        let is_settled = self.is_idle
            && self.feeding.is_none()
            && self.read_failure.is_none()
            && self.chores.failure.is_none()
            && self
                .progress
                .oldest_in_flight()
                .is_none_or(|unit| unit.fed_at.max(self.advanced_at).elapsed() >= patience)
            && (self.stall.is_none() || self.is_stall_lasting());
        let is_answered = || match &self.chores.last_receipt {
            Some((last, _)) => *last == self.bare_receipt(),
            None => self.applier.welcome.is_none() && self.applier.refusal.is_none() && self.stall.is_none(),
        };
        is_settled && (self.parts.peer.outbox.is_none() || is_answered())
    }

    /// Updates the status.
    pub(super) fn publish(&self) {
        let is_complete = self.is_complete();
        let stall = self.stall.as_ref().map(|stall| &stall.problem);
        let mut status = self.parts.status.lock();
        (status.applied, status.last_heard_ms) = (self.progress.applied.number, self.stored.heard_ms);
        (status.is_complete, status.peer_clock_ms) = (is_complete, self.peer_clock_ms);
        status.listening_since_ms = self.stored.listening_since_ms;
        status.stalled_since_ms = self.stored.stalled_since_ms;
        let problem = self.read_failure.as_ref().or(stall).or(self.chores.failure.as_ref());
        status.problem = problem.cloned().or_else(|| self.fork_problem());
        status.kept = self.kept_problem();
        let left_out = self.applier.welcome.iter().flat_map(|welcome| &welcome.not_forwarded);
        let conflicts = left_out
            .filter(|refusal| RefusalKind::from_name(&refusal.kind) == Some(RefusalKind::Incarnation));
        status.conflicting_origins = conflicts.map(|refusal| refusal.detail.clone()).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_receipts_stay_and_a_slow_copy_finds_a_recent_one() {
        let kept = |newest: u64| (1..=newest).filter(move |number| outlives_replacement(*number, newest));
        assert_eq!(kept(23).collect::<Vec<_>>(), [8, 16, 20, 22, 23]);
        for listed_at in 9_000..9_020 {
            assert!(kept(listed_at).count() <= 14);
            for delay in [1, 5, 60, 3_000] {
                let found =
                    kept(listed_at).filter(|number| outlives_replacement(*number, listed_at + delay)).max();
                assert!(listed_at - found.unwrap() <= 2 * delay, "{listed_at} after {delay}");
            }
        }
    }
}
