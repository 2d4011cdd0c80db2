//! The metrics of mailbox links, which are copied from the senders and receivers when they are rendered.

use tidewire_core::health::ProblemKind;
use tidewire_core::metrics::Metrics;

use super::LinkKey;
use crate::cluster::peers::links::Links;
use crate::status::{HealthProblem, problem_kinds};

tidewire_core::metrics! {
    /// The series of one mailbox link.
    struct LinkSeries by [tree, peer, direction] {
        /// Bundles written to or read from a mailbox.
        bundles: Counter = "tidewire_mailbox_bundles",
        /// Bytes of bundles written to or read from a mailbox.
        bytes: Counter = "tidewire_mailbox_bytes",
        /// Messages from a mailbox that were damaged or not authentic. On a sending link, these are receipts.
        rejected: Counter = "tidewire_mailbox_rejected",
        /// Bundles that were ignored because they were repeated or replaced. It is always 0 on a sending link.
        repeated: Counter = "tidewire_mailbox_repeated",
        /// Time since the last new message from a mailbox peer. It is absent for a peer without a way back.
        silence: OptionalGauge = "tidewire_mailbox_silence_seconds",
        /// 1 while a mailbox is unavailable, or a bundle is missing or rejected.
        blocked: Gauge = "tidewire_mailbox_blocked",
    }

    /// The series of one mailbox peer.
    struct PeerSeries by [peer] {
        /// The expect_every of a mailbox peer, or of any other peer that has one.
        expected: Gauge = "tidewire_mailbox_expect_every_seconds",
        /// 1 while a mailbox peer is silent or stalled for longer than its expect_every, or refused.
        overdue: Gauge = "tidewire_mailbox_overdue",
    }
}

/// The problems that make a mailbox peer overdue.
const OVERDUE: [ProblemKind; 3] =
    [problem_kinds::MAILBOX_SILENT, problem_kinds::LINK_STALLED, problem_kinds::LINK_REFUSED];

fn labels<'a>((peer, tree): &'a LinkKey, direction: &'a str) -> [&'a str; 3] {
    [tree.as_str(), peer.as_str(), direction]
}

impl Links {
    /// Updates the gauges of each mailbox peer. `problems` are those of the whole site.
    pub(in crate::cluster) fn show_mailbox_peers(&self, metrics: &Metrics, problems: &[HealthProblem]) {
        let (intervals, absences, mut shown) =
            (self.mailbox_intervals(), self.expected_absences(), Vec::new());
        // Alerts on lag make their exception with this gauge.
        for (peer, interval) in &absences {
            PeerSeries::new(metrics, [peer]).expected.set(interval.as_secs());
            shown.push([peer.as_str()]);
        }
        for (peer, interval) in &intervals {
            let is_overdue = problems.iter().any(|problem| {
                problem.subject.peer.as_ref() == Some(peer)
                    && OVERDUE.into_iter().any(|kind| problem.is(kind))
            });
            let series = PeerSeries::new(metrics, [peer]);
            series.expected.set(interval.as_secs());
            series.overdue.set(is_overdue);
            shown.push([peer.as_str()]);
        }
        PeerSeries::GROUP.retain(metrics, &shown);
    }

    pub(in crate::cluster) fn show_mailboxes(&self, metrics: &Metrics) {
        let (now, state) = (self.context.wall.now_millis(), self.mailboxes.state.lock());
        // A peer that was never heard has been silent since its mailboxes were opened, unless it has no way back.
        let silence = |(peer, _): &LinkKey, heard: Option<u64>| {
            let open = state.opened.get(peer).filter(|open| open.inbox.is_some())?;
            Some(now.saturating_sub(heard.unwrap_or(open.opened_ms)) / 1_000)
        };
        let mut shown = Vec::new();
        for (key, sender) in &state.senders {
            let (series, status) = (LinkSeries::new(metrics, labels(key, "send")), sender.status());
            series.bundles.set(status.bundles);
            series.bytes.set(status.bytes);
            series.rejected.set(status.rejected);
            series.blocked.set(status.problem.is_some());
            series.silence.set(silence(key, status.last_heard_ms));
            shown.push(labels(key, "send"));
        }
        for (key, receiver) in &state.receivers {
            let (series, status) = (LinkSeries::new(metrics, labels(key, "receive")), receiver.status());
            series.bundles.set(status.bundles);
            series.bytes.set(status.bytes);
            series.rejected.set(status.rejected);
            series.repeated.set(status.repeated);
            series.blocked.set(status.problem.is_some());
            series.silence.set(silence(key, status.last_heard_ms));
            shown.push(labels(key, "receive"));
        }
        LinkSeries::GROUP.retain(metrics, &shown);
    }
}
