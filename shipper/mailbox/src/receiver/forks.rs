//! Notices a sender whose new bundles have lower IDs than its earlier ones.
//!
//! That happens if it was restored while its clock was behind. Its bundles then look like repeated ones, and would be
//! removed unused. A receipt makes such a sender begin a higher series, but without a way back an operator has to act.
//! Each bundle lists the series that came before it, so a late bundle of any other series belongs to another history.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::transport::marks::decode_watermarks;
use tokio::time::Instant;

use super::task::ReceiverTask;
use crate::format::BundleHeader;
use crate::mailbox::MessageId;
use crate::marks::{diverged, lacking, only};
use crate::problem::{Problem, ProblemKind};

/// The number of series that are remembered.
const MAX_KNOWN_SERIES: usize = 64;
/// How often a read-only inbox is searched for unknown series.
const SEARCH_EVERY: Duration = Duration::from_mins(1);

impl ReceiverTask {
    /// Remembers the series of a bundle, and those that came before it.
    pub(super) fn note_series(&mut self, id: MessageId, header: &BundleHeader) {
        let known = &mut self.stored.known_series;
        if self.parts.peer.outbox.is_none() && !known.contains(&id.series) {
            known.extend(header.earlier_series.iter().chain([&id.series]));
            known.sort_unstable();
            known.dedup();
            known.drain(..known.len().saturating_sub(MAX_KNOWN_SERIES));
        }
    }

    /// Checks a bundle below the last applied one. Returns whether it belongs to another history, and records that.
    pub(super) fn detect_fork(&mut self, id: MessageId, header: &BundleHeader) -> bool {
        let known = &self.stored.known_series;
        let is_deleted = self.stored.deleted_logs.contains(&header.hello.incarnation);
        if self.parts.peer.outbox.is_some() || known.contains(&id.series) || is_deleted {
            return false;
        }
        // A series below all known ones may have been forgotten, so only its writes can give it away.
        let after = decode_watermarks(&header.after, self.parts.me.partitions).unwrap_or_default();
        let (own, marks) =
            (only(&after, |origin| origin == self.parts.peer.peer.tag()), &self.progress.marks);
        let has_other_writes =
            self.applier.welcome.is_some() && (lacking(marks, &own) > 0 || diverged(&own, marks).is_some());
        let is_fork = has_other_writes || known.first().is_some_and(|oldest| *oldest < id.series);
        if is_fork && self.stored.forked_bundle.is_none() {
            self.stored.forked_bundle = Some(id.number);
            self.fork_problem().into_iter().for_each(|problem| self.reject(problem));
        }
        is_fork
    }

    /// Checks the first bundle of each unknown series in the part of a read-only inbox that sweeps no longer visit.
    pub(super) async fn search_for_forks(&mut self) -> Result<(), Error> {
        if self.parts.peer.outbox.is_some() || self.chores.fork_search_at > Instant::now() {
            return Ok(());
        }
        self.chores.fork_search_at = Instant::now() + SEARCH_EVERY;
        let (mut from, end) = (MessageId::MIN, self.inbox.sweep_start());
        while self.stored.forked_bundle.is_none() && from < end {
            let Some(id) = self.inbox.first_from(from).await?.filter(|id| *id < end) else { break };
            from = MessageId { series: id.series + 1, number: 0 };
            if !self.stored.known_series.contains(&id.series)
                && let Some(Ok(bundle)) = self.inbox.read(id).await?
            {
                self.detect_fork(id, &bundle.header);
            }
        }
        Ok(())
    }

    /// Describes the fork. It remains the problem until a bundle arrives that is above all earlier ones.
    pub(super) fn fork_problem(&self) -> Option<Problem> {
        let (peer, me, tree) = (&self.parts.peer.peer, &self.parts.me.cluster, &self.parts.me.tree);
        let number = self.stored.forked_bundle?;
        let detail = format!(
            "bundle {number} from {peer} is ignored, because it is dated before bundles that {me} has applied but is \
             not part of their history; {peer} was probably restored while its clock was behind. If so, correct the \
             clock of {peer}, and run `tidewire peers resend {me} --tree {tree} --from 0` there. If that seed \
             is refused, start {me} over with an empty data directory"
        );
        Some(Problem::new(ProblemKind::Diverged, number, detail))
    }
}
