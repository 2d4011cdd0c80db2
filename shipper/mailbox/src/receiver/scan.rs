//! Looks for the next bundle that can be applied, and names the reason if there is none.
//!
//! Each bundle of a series continues the previous one, so only the first authentic bundle of each series is a candidate.
//! Suppose that bundle 5 is lost. The receiver stops at bundle 6, because the tree lacks the watermarks that it starts
//! from. A resend begins a new series, for example with bundle 9, which starts from the watermarks after bundle 4. That
//! one is applied, and bundles 6 to 8 are removed unused.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::id::ClusterId;
use tidewire_core::logging::{log_at, warn_if};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire;
use tidewire_core::tree::SeedLack;
use tokio::time::Instant;

use super::checks::Objection;
use super::task::{Interruption, RETRY, ReceiverTask};
use crate::format::{BundleHeader, StoredId};
use crate::mailbox::MessageId;
use crate::pace::Pace;
use crate::problem::{Problem, ProblemKind};

/// The number of candidates that are remembered. Further ones are read again in every scan.
const MAX_CANDIDATES: usize = 1_024;
/// After this many unreadable or ignored messages, the rest of their series is left for later.
const MAX_UNREADABLE: usize = 16;

/// The result of trying a message.
#[derive(Clone, Debug)]
pub(super) enum Verdict {
    /// Its unit was given to the applier, or was not needed.
    Fed,
    /// It is no longer there.
    Gone,
    /// The rest of its unit has not arrived, and neither has anything after that.
    Arriving,
    /// It is damaged or from another site.
    Unreadable(Problem),
    /// It belongs to a tree that was deleted.
    Deleted,
    /// It needs writes that the tree lacks. The number is that of the first bundle of its unit.
    Gap(u64),
    /// It is authentic, but cannot be applied.
    Blocked(Problem),
}

/// A message that could not be applied.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) header: Option<Arc<BundleHeader>>,
    /// The last bundle of its unit that has been authenticated, and whether another follows it.
    pub(super) verified: Option<(MessageId, bool)>,
    verdict: Verdict,
    retry: Pace,
    has_met_gap: bool,
}

impl Candidate {
    fn new() -> Self {
        Self {
            header: None,
            verified: None,
            verdict: Verdict::Gone,
            retry: Pace::new(RETRY.0, RETRY.1),
            has_met_gap: false,
        }
    }
}

/// Why the receiver is not making progress.
#[derive(Debug)]
pub(super) struct Stall {
    pub(super) problem: Problem,
    /// The newest series that a resend would have to replace, or 0 if a resend would not help.
    pub(super) resend_series: u64,
    pub(super) since: Instant,
    pub(super) is_logged: bool,
}

impl ReceiverTask {
    /// Gives the applier the next unit. Returns `false` if there is none that it can take.
    pub(super) async fn scan(&mut self) -> Result<bool, Interruption> {
        self.preview_deleted_logs().await?;
        let (mut from, mut deleted) = (self.progress.next, None);
        let (mut unreadable, mut blocked) = (Vec::<(MessageId, Problem)>::new(), None);
        let (mut resend_series, mut skipped, mut incomplete) = (0, 0, None);
        while let Some(id) = self.inbox.first_from(from).await? {
            skipped = if id.series == from.series { skipped } else { 0 };
            from = MessageId { series: id.series + 1, number: 0 };
            let problem = match self.try_candidate(id).await? {
                Verdict::Fed => {
                    (self.read_failure, self.is_idle) = (None, false);
                    self.stall.take_if(|_| self.refused_unit.is_none());
                    self.retry_gaps();
                    self.publish();
                    return Ok(true);
                }
                Verdict::Arriving => {
                    incomplete = self.name_missing_end(id);
                    continue;
                }
                Verdict::Gone => {
                    from = id.next();
                    continue;
                }
                Verdict::Unreadable(problem) => {
                    skipped += 1;
                    from = if skipped < MAX_UNREADABLE { id.next() } else { from };
                    unreadable.extend((unreadable.len() < MAX_UNREADABLE).then_some((id, problem)));
                    continue;
                }
                Verdict::Deleted => {
                    skipped += 1;
                    from = if skipped < MAX_UNREADABLE { id.next() } else { from };
                    deleted = Some(id);
                    continue;
                }
                Verdict::Gap(first) => self.name_gap(id, first, &unreadable),
                Verdict::Blocked(problem) => problem,
            };
            if !matches!(problem.kind, ProblemKind::Refused | ProblemKind::Unsupported) {
                resend_series = id.series;
            }
            blocked.get_or_insert(problem);
        }
        if blocked.is_none() {
            // Nothing shows whether the damaged messages contained writes, so they are assumed to.
            let damaged = unreadable.iter().find(|(_, problem)| problem.kind != ProblemKind::Foreign);
            resend_series = damaged.map_or(0, |(id, _)| id.series);
            blocked = damaged.map(|(_, problem)| problem.clone());
        }
        self.read_failure = None;
        // A message of another site holds nothing up, so it must not hide a problem that does.
        let foreign = unreadable.into_iter().next().map(|(_, problem)| problem);
        let deleted = deleted.map(|id| self.deleted_problem(id));
        self.set_stall(blocked.or(incomplete).or(deleted).or(foreign), resend_series);
        Ok(false)
    }

    /// Tries a message, unless it has failed too recently.
    async fn try_candidate(&mut self, id: MessageId) -> Result<Verdict, Interruption> {
        if let Some(known) = self.candidates.get(&id).filter(|known| !known.retry.is_due()) {
            return Ok(known.verdict.clone());
        }
        let mut candidate = self.candidates.remove(&id).unwrap_or_else(Candidate::new);
        let outcome = self.try_unit(id, &mut candidate).await;
        if let Ok(verdict) = &outcome {
            if let Verdict::Unreadable(problem) = verdict {
                self.remember_unreadable(id, problem, matches!(candidate.verdict, Verdict::Unreadable(_)));
            }
            match verdict {
                Verdict::Fed | Verdict::Gone | Verdict::Arriving => {}
                _ => candidate.retry.delay(),
            }
            candidate.verdict = verdict.clone();
        }
        // A unit in flight is remembered too, so that the waits keep growing if the applier refuses it again.
        if id > self.progress.applied && self.candidates.len() < MAX_CANDIDATES {
            self.candidates.insert(id, candidate);
        }
        outcome
    }

    fn remember_unreadable(&mut self, id: MessageId, problem: &Problem, is_counted: bool) {
        if problem.kind == ProblemKind::Foreign {
            self.inbox.mark_foreign(id);
        } else {
            self.inbox.mark_handled(id);
        }
        if !is_counted {
            self.reject(problem.clone());
        }
    }

    /// Counts and logs a message that is damaged or from another site.
    pub(super) fn reject(&self, problem: Problem) {
        let (tree, peer) = (&self.parts.me.tree, &self.parts.peer.peer);
        log_at!(
            warn_if(problem.kind != ProblemKind::Truncated), %tree, %peer, %problem,
            "ignoring a message in a mailbox"
        );
        let mut status = self.parts.status.lock();
        status.rejected += 1;
        status.last_rejected = Some(problem);
    }

    /// Lets the bundles that were waiting for earlier writes be tried again at once.
    fn retry_gaps(&mut self) {
        let waiting = self.candidates.values_mut().filter(|known| matches!(known.verdict, Verdict::Gap(_)));
        waiting.for_each(|known| known.retry.reset());
    }

    /// Records that the applier has refused the unit that begins with `id`, or a frame outside of any unit in flight.
    pub(super) fn blame(&mut self, id: Option<MessageId>, refusal: &wire::Refusal) {
        let problem = self.refused(id.unwrap_or(self.progress.applied), refusal);
        let Some(id) = id else { return self.reject(problem) };
        let is_gap = RefusalKind::from_name(&refusal.kind) == Some(RefusalKind::Gap);
        self.refused_unit = (!is_gap).then(|| (id, problem.clone()));
        let candidate = self.candidates.entry(id).or_insert_with(Candidate::new);
        // After a gap, the next try compares the watermarks itself and names the missing bundle.
        candidate.verdict = if is_gap { Verdict::Arriving } else { Verdict::Blocked(problem) };
        // The first retry after a gap comes at once, so that a later series does not replace this one needlessly.
        if !is_gap || std::mem::replace(&mut candidate.has_met_gap, true) {
            candidate.retry.delay();
        }
    }

    pub(super) fn refused(&self, id: MessageId, refusal: &wire::Refusal) -> Problem {
        let (number, peer, wire::Refusal { kind, detail, .. }) = (id.number, &self.parts.peer.peer, refusal);
        Problem::new(
            if SeedLack::is_cause_of(detail) {
                ProblemKind::Interest
            } else if RefusalKind::from_name(kind) == Some(RefusalKind::HomeChanged) {
                // This asks for a resend, before which the sender checks its copy.
                ProblemKind::Missing
            } else {
                ProblemKind::Refused
            },
            number,
            format!("bundle {number} from {peer} is refused ({kind}): {detail}"),
        )
    }

    /// Records that an authentic bundle has been read.
    pub(super) fn note_heard(&mut self, id: MessageId, header: &BundleHeader) {
        self.note_series(id, header);
        self.peer_clock_ms = self.peer_clock_ms.max(header.written_ms);
        let is_new = id > self.stored.newest.get();
        self.parts.peer.format.hear(id, header.reads_encrypted, is_new);
        if is_new {
            self.stored.forked_bundle = None;
            (self.stored.newest, self.stored.heard_ms) =
                (StoredId::of(id), Some(self.parts.peer.wall.now_millis()));
            self.is_idle = false;
            self.chores.hasten();
            self.publish();
        }
        if header.receipt_series > self.stored.last_receipt.get().series {
            // This site was restored, and the peer would ignore receipts below those that it has read.
            self.begin_receipt_series(header.receipt_series);
        }
    }

    /// Names the bundle that an incomplete unit needs next, once nothing has arrived for a while. No resend is requested,
    /// because the bundle may still be on its way. If it is lost, the sender's next bundle shows that.
    fn name_missing_end(&self, first: MessageId) -> Option<Problem> {
        let (last, _) = self.candidates.get(&first)?.verified.filter(|(_, more)| *more)?;
        let (peer, number) = (&self.parts.peer, last.next().number);
        let silence = Duration::from_millis(peer.wall.now_millis().saturating_sub(self.stored.heard_ms?));
        let detail = format!(
            "bundle {number} from {} has not arrived yet, and the bundles from {} on cannot be applied without it",
            peer.peer, first.number
        );
        (silence >= peer.settings.resend_after).then(|| Problem::new(ProblemKind::Missing, number, detail))
    }

    /// Names what is missing before bundle `id`, whose unit begins with bundle `first`.
    fn name_gap(&self, id: MessageId, first: u64, unreadable: &[(MessageId, Problem)]) -> Problem {
        let (expected, peer) = (self.progress.last_fed().number + 1, &self.parts.peer.peer);
        let missing = if first < id.number { expected.min(first) } else { expected };
        if missing >= id.number {
            let detail = format!(
                "bundle {} from {peer} continues from writes that this site no longer has",
                id.number
            );
            return Problem::new(ProblemKind::Missing, 1, detail);
        }
        // Every pair of sites counts from 1, so a foreign message of another series has the same number only by chance.
        let series = [self.progress.last_fed().series, id.series];
        let in_its_place = unreadable.iter().find(|(of, problem)| {
            of.number == missing && (problem.kind != ProblemKind::Foreign || series.contains(&of.series))
        });
        in_its_place
            .map_or_else(|| missing_bundles(peer, missing, id.number - 1), |(_, problem)| problem.clone())
    }

    pub(super) fn object(&self, id: MessageId, header: &BundleHeader, objection: Objection) -> Verdict {
        let (peer, me) = (&self.parts.peer.peer, &self.parts.me.cluster);
        let (kind, what) = match objection {
            Objection::Gap => return Verdict::Gap(header.first),
            Objection::Diverged(origin) => {
                let names =
                    header.hello.forwarded.iter().filter_map(|origin| ClusterId::new(&origin.name).ok());
                let site =
                    names.into_iter().find(|name| name.tag() == origin).unwrap_or_else(|| peer.clone());
                let what = format!(
                    "contradicts writes of {site} that {me} has, so {site} is running on an older copy of its data; \
                     restore the newest copy there, or run `tidewire peers reseed` there"
                );
                (ProblemKind::Diverged, what)
            }
            Objection::Interest(interest) => {
                (ProblemKind::Interest, format!("contains only {interest}, but {me} holds more keys"))
            }
            Objection::Needs(name) => {
                (ProblemKind::Unsupported, format!("needs the capability {name:?}; upgrade {me}"))
            }
            Objection::SeedDeclined => {
                let what = format!(
                    "begins a snapshot, but {me} is receiving another one, or does not allow {peer} to forward writes"
                );
                (ProblemKind::Refused, what)
            }
            Objection::Malformed(error) => (
                ProblemKind::Unsupported,
                format!("cannot be decoded ({error}); upgrade {me}, or report a bug"),
            ),
        };
        Verdict::Blocked(Problem::new(kind, id.number, format!("bundle {} from {peer} {what}", id.number)))
    }

    fn set_stall(&mut self, problem: Option<Problem>, resend_series: u64) {
        let refusal = self.applier.refusal.as_ref().filter(|_| self.session.is_none());
        let problem = problem.or_else(|| refusal.map(|refusal| self.refused(self.progress.applied, refusal)));
        let problem = problem.or_else(|| self.refused_unit.clone().map(|(_, problem)| problem));
        let before = self.stall.take();
        self.stall = problem.map(|mut problem| {
            // With a way back, the advice only says that a resend has been requested.
            if resend_series != 0 || self.parts.peer.outbox.is_none() {
                self.add_advice(&mut problem, resend_series != 0);
            }
            let same = before.filter(|before| {
                (before.problem.kind, before.problem.number) == (problem.kind, problem.number)
            });
            let (since, is_logged) =
                same.map_or((Instant::now(), false), |same| (same.since, same.is_logged));
            Stall { problem, resend_series, since, is_logged }
        });
        let since_ms = self.stored.stalled_since_ms.unwrap_or_else(|| self.parts.peer.wall.now_millis());
        self.stored.stalled_since_ms = self.stall.is_some().then_some(since_ms);
        self.publish();
    }

    fn add_advice(&self, problem: &mut Problem, needs_resend: bool) {
        let (peer, me, number) = (&self.parts.peer.peer, &self.parts.me.cluster, problem.number.unwrap_or(1));
        let tree = &self.parts.me.tree;
        // Only a seed brings the keys that an interest has added.
        let number =
            if problem.kind == ProblemKind::Interest && self.stored.seed_request != 0 { 0 } else { number };
        let resend = format!("run `tidewire peers resend {me} --tree {tree} --from {number}` on {peer}");
        let has_receipts = self.parts.peer.outbox.is_some();
        let advice = match problem.kind {
            ProblemKind::Missing | ProblemKind::Truncated | ProblemKind::Altered | ProblemKind::Interest
                if has_receipts =>
            {
                format!("a receipt asks {peer} to send the writes again")
            }
            ProblemKind::Foreign if needs_resend && !has_receipts => {
                format!("it has replaced a bundle of {peer}, so deliver that again, or {resend}")
            }
            ProblemKind::Missing | ProblemKind::Truncated | ProblemKind::Altered => {
                format!("deliver it again, or {resend}")
            }
            ProblemKind::Interest => format!("check read_prefixes for {me} on {peer}, and {resend}"),
            _ => return,
        };
        problem.detail = format!("{}; {advice}", problem.detail);
    }
}

pub(super) fn missing_bundles(peer: &ClusterId, first: u64, last: u64) -> Problem {
    let detail = if first == last {
        format!("bundle {first} from {peer} is missing")
    } else {
        format!("bundle {first} from {peer} is missing, and those up to {last} are missing or unreadable")
    };
    Problem::new(ProblemKind::Missing, first, detail)
}
