//! The metrics of mailbox links, which are copied from the senders and receivers when they are rendered.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use tidewire_core::health::ProblemKind;
use tidewire_core::metrics::{Labels, Metrics};
use tidewire_core::small_map::SmallMap;

use super::LinkKey;
use crate::cluster::peers::links::Links;
use crate::status::{HealthProblem, problem_kinds};

/// The labels of the links or peers that have series.
pub(super) type ShownSeries = BTreeSet<Labels>;

const COUNTERS: [(&str, &str); 4] = [
    // Counter by tree, peer, direction.
    ("tidewire_mailbox_bundles", "Bundles written to or read from a mailbox"),
    // Counter by tree, peer, direction.
    ("tidewire_mailbox_bytes", "Bytes of bundles written to or read from a mailbox"),
    // Counter by tree, peer, direction. On a sending link, these are receipts.
    ("tidewire_mailbox_rejected", "Messages from a mailbox that were damaged or not authentic"),
    // Counter by tree, peer, direction. It is always 0 on a sending link.
    ("tidewire_mailbox_repeated", "Bundles that were ignored because they were repeated or replaced"),
];
const GAUGES: [(&str, &str); 2] = [
    // Gauge by tree, peer, direction. It is absent for a peer without a way back.
    ("tidewire_mailbox_silence_seconds", "Time since the last new message from a mailbox peer"),
    // Gauge by tree, peer, direction.
    ("tidewire_mailbox_blocked", "1 while a mailbox is unavailable, or a bundle is missing or rejected"),
];

/// The problems that make a mailbox peer overdue.
const OVERDUE: [ProblemKind; 3] =
    [problem_kinds::MAILBOX_SILENT, problem_kinds::LINK_STALLED, problem_kinds::LINK_REFUSED];

struct LinkSample {
    /// The values of [`COUNTERS`].
    counts: [u64; 4],
    last_heard_ms: Option<u64>,
    is_blocked: bool,
}

fn labels((peer, tree): &LinkKey, direction: &str) -> Labels {
    vec![("tree", tree.to_string()), ("peer", peer.to_string()), ("direction", direction.to_owned())]
}

impl Links {
    /// Updates the gauges of each mailbox peer. `problems` are those of the whole site.
    pub(in crate::cluster) fn show_mailbox_peers(&self, metrics: &Metrics, problems: &[HealthProblem]) {
        // Gauge by peer.
        let expected =
            metrics.gauges("tidewire_mailbox_expect_every_seconds", "The expect_every of a mailbox peer");
        // Gauge by peer.
        let overdue = metrics.gauges(
            "tidewire_mailbox_overdue",
            "1 while a mailbox peer is silent or stalled for longer than its expect_every, or refused",
        );
        let mut shown = ShownSeries::new();
        for (peer, interval) in self.mailbox_intervals() {
            let is_overdue = problems.iter().any(|problem| {
                problem.subject.peer.as_ref() == Some(&peer)
                    && OVERDUE.into_iter().any(|kind| problem.is(kind))
            });
            let labels = vec![("peer", peer)];
            expected.get_or_create(&labels).set(i64::try_from(interval.as_secs()).unwrap_or(i64::MAX));
            overdue.get_or_create(&labels).set(i64::from(is_overdue));
            shown.insert(labels);
        }
        let mut state = self.mailboxes.state.lock();
        for ended in state.shown_peers.difference(&shown) {
            expected.remove(ended);
            overdue.remove(ended);
        }
        state.shown_peers = shown;
    }

    pub(in crate::cluster) fn show_mailboxes(&self, metrics: &Metrics) {
        let counters = COUNTERS.map(|(name, help)| metrics.counters(name, help));
        let [silence, blocked] = GAUGES.map(|(name, help)| metrics.gauges(name, help));
        let (now, mut state) = (self.wall.now_millis(), self.mailboxes.state.lock());
        // A peer that was never heard has been silent since its mailboxes were opened, unless it has no way back.
        let since = |(peer, _): &LinkKey, heard: Option<u64>| {
            state
                .opened
                .get(peer)
                .filter(|open| open.inbox.is_some())
                .map(|open| heard.unwrap_or(open.opened_ms))
        };
        let sending = state.senders.iter().map(|(key, sender)| {
            let status = sender.status();
            let (counts, is_blocked) =
                ([status.bundles, status.bytes, status.rejected, 0], status.problem.is_some());
            (
                labels(key, "send"),
                LinkSample { counts, last_heard_ms: since(key, status.last_heard_ms), is_blocked },
            )
        });
        let receiving = state.receivers.iter().map(|(key, receiver)| {
            let status = receiver.status();
            let (counts, is_blocked) =
                ([status.bundles, status.bytes, status.rejected, status.repeated], status.problem.is_some());
            (
                labels(key, "receive"),
                LinkSample { counts, last_heard_ms: since(key, status.last_heard_ms), is_blocked },
            )
        });
        let samples: SmallMap<Labels, LinkSample> = sending.chain(receiving).collect();
        for ended in state.shown.iter().filter(|labels| !samples.contains_key(*labels)) {
            counters.iter().for_each(|family| _ = family.remove(ended));
            silence.remove(ended);
            blocked.remove(ended);
        }
        for (labels, sample) in &samples {
            for (family, count) in counters.iter().zip(sample.counts) {
                family.get_or_create(labels).inner().store(count, Ordering::Relaxed);
            }
            blocked.get_or_create(labels).set(i64::from(sample.is_blocked));
            if let Some(heard) = sample.last_heard_ms {
                silence
                    .get_or_create(labels)
                    .set(i64::try_from(now.saturating_sub(heard) / 1_000).unwrap_or(i64::MAX));
            }
        }
        state.shown = samples.into_keys().collect();
    }
}
