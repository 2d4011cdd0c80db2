//! Finds work that makes no progress, and describes its cause and the remedy for the site's health.
//!
//! Links and sinks are judged by their positions, not by their states, so a failure that has no state of its own is
//! reported too. A background task samples the positions, because nobody may ask for the status for hours.

use std::sync::Arc;
use std::time::Duration;

use tidewire_applier::LongWait;
use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::tree::{ConsumerState, LogView, OldestTrim, Tree, UnstableWrites};
use tokio::time::Instant;

use super::outages::PeerOutages;
use super::recreated_logs::RecreatedLogs;
use crate::cluster::Cluster;
use crate::cluster::consumers::with_stuck_consumers;
use crate::cluster::cross_tree::long_partial_seed;
use crate::cluster::peers::absences::Absences;
use crate::cluster::peers::link_status::link_subject;
use crate::cluster::sinks::status::sink_letters_problem;
use crate::cluster::trees::gauges::tree_letters_problem;
use crate::record_text::records;
use crate::status::{
    Direction, Facts, HealthProblem, PeerState, PeerStatus, ProblemSubject, REMOVED, SinkStatus, causes,
};

/// The time between two samples.
const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// How long work may make no progress before it is reported. This leaves time for sampling and for delayed
/// acknowledgements, so that every stall is reported within a minute.
pub(super) const STALLED_AFTER: Duration = Duration::from_secs(30);
/// The same for a sink whose previous attempt has failed.
const RETRY_STALLED_AFTER: Duration = Duration::from_secs(2);
/// The same for consumers, whose workers may need a while for one item.
const CONSUMER_STALLED_AFTER: Duration = Duration::from_secs(50);
/// The same for one step of `trim_consumed`, which needs a round trip to every site.
const TRIM_STALLED_AFTER: Duration = Duration::from_secs(45);
/// The same for a log that is kept for another site. That only costs disk space, and the site reports its own stall.
const LOG_HELD_AFTER: Duration = Duration::from_secs(600);
/// The lag from which a sink is reported if its destination slows it down.
const SLOWED_AFTER: Duration = Duration::from_secs(15);

/// A link, a sink or an origin whose writes a site lacks, by its tree and its name, a partially seeded tree, or an absent peer.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::cluster) enum Delivery {
    Send(String, String),
    Receive(String, String),
    Sink(String, String),
    Origin(String, String),
    SealedOrigin(String, String),
    PartialSeed(String),
    Absence(String),
}

impl Cluster {
    /// Starts the tasks that sample the progress of deliveries, and forget the notices that have ended.
    pub(in crate::cluster) fn watch_progress(&self) {
        let (inner, mut rounds) =
            (Arc::downgrade(&self.0), self.0.context.tasks.background_loop(SAMPLE_EVERY));
        self.0.context.tasks.spawn_until_stopped("progress watch", async move {
            let mut outages = PeerOutages::default();
            while let Some(cluster) = rounds.next_round_with(&inner).await.map(Cluster) {
                let links = cluster.0.links.status();
                outages.observe(
                    &links,
                    &Absences::among(&links, &cluster.0.links),
                    &RecreatedLogs::of(&cluster, &links),
                );
                // This samples the positions, and notes when each problem begins and ends.
                cluster.report_to_hubs(cluster.problems_by_tree());
            }
        });
        // This loop writes to the metadata, which must not hold up the other.
        let (inner, mut rounds) =
            (Arc::downgrade(&self.0), self.0.context.tasks.background_loop(SAMPLE_EVERY));
        self.0.context.tasks.spawn_until_stopped("ended notices", async move {
            while let Some(site) = rounds.next_round_with(&inner).await {
                site.health.notices.forget_ended(site.context.meta.as_ref()).await;
            }
        });
    }

    /// Takes a sample, and returns a health problem for everything that is stalled.
    pub(in crate::cluster) fn stalls(
        &self,
        links: &[PeerStatus],
        sinks: &[SinkStatus],
    ) -> Vec<HealthProblem> {
        let (mut problems, absences) = (Vec::new(), Absences::among(links, &self.0.links));
        for tree in self.trees() {
            problems.extend(failing_consumers(&tree));
            problems.extend(self.0.homes.stranded_consumers(&tree));
            problems.extend(self.0.homes.stranded_streams(&tree));
            problems.extend(self.0.homes.unrenewed_stream(&tree));
            problems.extend(self.0.sources.abandoned(&tree, &|site| self.0.links.is_sealed(site.as_str())));
            problems.extend(stalled_writer(&tree));
            problems.extend(stalled_snapshot(&tree));
            problems.extend(stalled_load(&tree));
            problems.extend(key_stream_gap(&tree));
            problems.extend(failing_stream_rule(&tree));
            problems.extend(self.stalled_trim(&tree));
            let waits = self.long_waits(&tree);
            if !waits.is_empty() && !absences.cut_off(tree.identity().tree.as_str(), links) {
                problems.extend(waits);
            }
            problems.extend(with_stuck_consumers(&tree, stalled_consumers(&tree)));
        }
        problems.extend(sinks.iter().filter_map(|sink| self.unanswered_sink(sink)));
        problems.extend(sinks.iter().filter_map(|sink| self.slowed_sink(sink)));
        problems.extend(self.0.sinks.sinks_without_sites(links));
        problems.extend(self.0.links.silent_mailbox_peers(links));
        problems.extend(self.stalled_deliveries(links, sinks, &absences));
        problems
    }

    /// Samples the position of each [`Delivery`], and describes those that have not moved for too long.
    fn stalled_deliveries(
        &self,
        links: &[PeerStatus],
        sinks: &[SinkStatus],
        absences: &Absences,
    ) -> Vec<HealthProblem> {
        let mut problems = Vec::new();
        let is_blocked = |link: &PeerStatus| link.mailbox.as_ref().is_some_and(|it| it.problem.is_some());
        let links: Vec<&PeerStatus> = links
            .iter()
            .filter(|link| (link.lag.entries > 0 || is_blocked(link)) && !absences.explain(link))
            .collect();
        let sinks: Vec<&SinkStatus> = sinks.iter().filter(|sink| sink.lag.entries > 0).collect();
        let link_positions = links.iter().map(|link| {
            let kind = if link.direction == Direction::Send { Delivery::Send } else { Delivery::Receive };
            (kind(link.tree.clone(), link.id.clone()), self.0.links.position(link).unwrap_or_default())
        });
        let sink_positions = sinks
            .iter()
            .map(|sink| (Delivery::Sink(sink.tree.clone(), sink.name.clone()), self.sink_progress(sink)));
        let held = self.0.links.held_writes();
        let held_positions = held.iter().map(|(tree, writes)| {
            (
                Delivery::Origin(tree.identity().tree.to_string(), writes.origin.clone()),
                writes.held_until.get(),
            )
        });
        let ahead: Vec<Tree> =
            self.trees().into_iter().filter(|tree| tree.partially_seeded().is_some()).collect();
        let ahead_positions =
            ahead.iter().map(|tree| (Delivery::PartialSeed(tree.identity().tree.to_string()), 0));
        let gaps = self.0.retirements.sealed_gaps();
        let mut positions: Vec<_> =
            link_positions.chain(sink_positions).chain(held_positions).chain(ahead_positions).collect();
        positions.extend(
            gaps.iter().map(|gap| (Delivery::SealedOrigin(gap.tree.to_string(), gap.origin.to_string()), 0)),
        );
        positions.extend(absences.peers().map(|peer| (Delivery::Absence(peer.clone()), 0)));
        let waited = self.0.health.stall_timers.lock().observe(positions, Instant::now());
        let (of_links, of_others) = waited.split_at(links.len());
        let (of_sinks, of_others) = of_others.split_at(sinks.len());
        let (of_held, of_others) = of_others.split_at(held.len());
        let (of_ahead, of_others) = of_others.split_at(ahead.len());
        let (of_gaps, of_absences) = of_others.split_at(gaps.len());
        problems.extend(absences.overdue(of_absences, self.0.context.wall.now_millis()));
        let stalled_links = links
            .iter()
            .zip(of_links)
            .filter(|(link, waited)| **waited >= self.0.links.timeout_for(&link.id, STALLED_AFTER));
        problems.extend(stalled_links.filter_map(|(link, waited)| self.stalled_link(link, *waited)));
        let stalled_sinks = sinks.iter().zip(of_sinks).filter(|(_, waited)| **waited >= STALLED_AFTER);
        problems.extend(stalled_sinks.filter_map(|(sink, waited)| stalled_sink(sink, *waited)));
        let long_held = held
            .iter()
            .zip(of_held)
            .filter_map(|((tree, writes), waited)| self.long_held_log(tree, writes, *waited));
        problems.extend(long_held);
        let long_ahead = ahead.iter().zip(of_ahead).filter(|(_, waited)| **waited >= STALLED_AFTER);
        problems.extend(long_ahead.filter_map(|(tree, waited)| long_partial_seed(tree, *waited)));
        let long_gaps = gaps.iter().zip(of_gaps).filter(|(_, waited)| **waited >= STALLED_AFTER);
        problems.extend(long_gaps.map(|(gap, waited)| gap.problem(*waited)));
        problems
    }

    /// Describes writes that a site should have confirmed by now, although mailboxes may delay it or their origin.
    fn long_held_log(
        &self,
        tree: &Tree,
        writes: &UnstableWrites,
        in_this_run: Duration,
    ) -> Option<HealthProblem> {
        // After a start, the confirmation may be about to arrive.
        if in_this_run < STALLED_AFTER {
            return None;
        }
        let waited = in_this_run.max(self.0.links.held_for(tree, writes));
        let is_overdue = |site: &str| waited >= self.0.links.mailbox_delay(tree, site);
        (waited >= LOG_HELD_AFTER && is_overdue(writes.site.as_str()) && is_overdue(&writes.origin))
            .then(|| held_log(tree, writes, waited))
    }

    /// Returns a number that changes when a sink advances, even if only past keys that it leaves out.
    fn sink_progress(&self, sink: &SinkStatus) -> u64 {
        let place = TreeName::new(&sink.tree).ok().zip(SinkName::new(&sink.name).ok());
        place
            .and_then(|(tree, name)| self.0.sinks.handle(&tree, &name).ok())
            .map_or(0, |sink| sink.passed_records())
    }

    /// Describes the trim of finished items that has waited longest, if it has waited too long.
    fn stalled_trim(&self, tree: &Tree) -> Option<HealthProblem> {
        let (name, OldestTrim { path, since_ms, awaited }) =
            (&tree.identity().tree, tree.stream_admin().oldest_waiting_trim()?);
        let waited = Duration::from_millis(self.0.context.clock.wall_millis().saturating_sub(since_ms));
        // A confirmation can take a mailbox there and back, even if the awaited site is behind that peer.
        let slowest = self.0.links.longest_mailbox_delay(tree).max(self.0.links.longest_absence(tree));
        if waited < self.0.links.timeout_for_all(TRIM_STALLED_AFTER).max(slowest.saturating_mul(2)) {
            return None;
        }
        let sites: Vec<&str> = awaited.iter().map(ClusterId::as_str).collect();
        let sites = if sites.is_empty() { "every site".to_owned() } else { sites.join(", ") };
        let facts: Facts<'_> =
            &[("path", &format!("{path:?}")), ("seconds", &waited.as_secs()), ("sites", &sites)];
        Some(
            causes::streams::TRIM_STALLED
                .problem(ProblemSubject::of_tree(name).stream(path), facts)
                .since(since_ms),
        )
    }

    /// Returns whether a seed from the link's peer is arriving.
    fn is_seeding_here(&self, link: &PeerStatus) -> bool {
        let seed = TreeName::new(&link.tree).ok().and_then(|tree| self.0.links.seed_of(&tree));
        seed.is_some_and(|(sender, _)| sender.as_str() == link.id)
    }

    /// Describes a link that has made no progress, unless another health problem already does.
    fn stalled_link(&self, link: &PeerStatus, waited: Duration) -> Option<HealthProblem> {
        let note = self.0.links.note(&ClusterId::new(&link.id).ok()?);
        let cause = match (link.state, link.direction) {
            (PeerState::Refused, _) => return None,
            _ if note.sealed => return None,
            (PeerState::Paused, _) if note.paused => &causes::links::PAUSED,
            _ if link.mailbox.is_some() => return self.0.links.stalled_mailbox_link(link, waited),
            // A seed is reported as `reseeding`, and ends by itself if no more of it arrives.
            (_, Direction::Receive) if self.is_seeding_here(link) => return None,
            (PeerState::Paused, _) => &causes::links::PAUSED_BY_PEER,
            (PeerState::Connecting, Direction::Send) => &causes::links::UNREACHABLE,
            (PeerState::Connecting, Direction::Receive) => &causes::links::DISCONNECTED,
            (PeerState::Waiting, Direction::Receive) => &causes::links::BLOCKED,
            _ => &causes::links::STALLED,
        };
        let reason = link.reason.clone().unwrap_or_else(|| format!("the link is {}", link.state.name()));
        let (reason, seconds, records) =
            (reason.trim_end_matches('.'), waited.as_secs(), records(link.lag.entries));
        let facts: Facts<'_> =
            &[("seconds", &seconds), ("records", &records), ("reason", &reason), ("site", &self.id())];
        Some(cause.problem(link_subject(link), facts).lasting(waited))
    }

    /// Describes a sink whose destination hangs, but which still counts as running because its `stall_after` is long.
    /// This includes work that is not in the log and so causes no lag, such as a resend or a delete on expiry.
    fn unanswered_sink(&self, sink: &SinkStatus) -> Option<HealthProblem> {
        let SinkStatus { name, tree, state, failures, .. } = sink;
        let patience = match state.as_str() {
            "running" | "caught_up" if *failures == 0 => STALLED_AFTER,
            "running" | "caught_up" if *failures > 0 && sink.lag.entries == 0 => RETRY_STALLED_AFTER,
            _ => return None,
        };
        let handle = self.0.sinks.handle(&TreeName::new(tree).ok()?, &SinkName::new(name).ok()?).ok()?;
        let waited = handle.unanswered_for().filter(|waited| *waited >= patience)?;
        let subject = ProblemSubject::of_tree(tree).sink(name);
        Some(
            causes::delivery::UNRESPONSIVE
                .problem(subject, &[("seconds", &waited.as_secs())])
                .lasting(waited),
        )
    }

    /// Describes a running sink that is behind for a reason that its destination has given, such as a quota.
    fn slowed_sink(&self, sink: &SinkStatus) -> Option<HealthProblem> {
        let SinkStatus { name, tree, state, lag, .. } = sink;
        let handle = self.0.sinks.handle(&TreeName::new(tree).ok()?, &SinkName::new(name).ok()?).ok()?;
        let reason = handle.delay_cause().filter(|_| state == "running")?;
        // Snapshot rows cause no lag.
        let is_behind = lag.seconds >= SLOWED_AFTER.as_secs_f64()
            || handle.unanswered_for().is_some_and(|waited| waited >= SLOWED_AFTER);
        let subject = ProblemSubject::of_tree(tree).sink(name);
        is_behind.then(|| causes::delivery::SLOWED.problem(subject, &[("reason", &reason)]))
    }

    /// Describes the writes that have long been missing although other writes depend on them or a peer has them.
    fn long_waits(&self, tree: &Tree) -> Vec<HealthProblem> {
        let name = &tree.identity().tree;
        let patience = self.0.links.timeout_for_all(STALLED_AFTER);
        let describe = |LongWait { origin, waited, is_held_back, description, .. }| {
            let cause =
                if is_held_back { &causes::links::WRITES_HELD_BACK } else { &causes::links::WRITES_MISSING };
            let subject = ProblemSubject::of_tree(name).origin(origin);
            cause.problem(subject, &[("reason", &description.trim_end_matches('.'))]).lasting(waited)
        };
        let waits = self.0.links.server().map(|server| server.long_waits(name, patience));
        waits.into_iter().flatten().map(describe).collect()
    }

    /// Returns a health problem for each tree and sink with dead letters, which wait for an operator.
    pub(in crate::cluster) fn dead_letter_problems(&self, sinks: &[SinkStatus]) -> Vec<HealthProblem> {
        let of_trees =
            self.trees().into_iter().filter_map(|tree| tree_letters_problem(&self.0.context, &tree));
        let of_sinks = sinks.iter().filter(|sink| sink.dead_letters > 0).filter_map(|sink| {
            sink_letters_problem(&sink.tree, &sink.name, sink.dead_letters, self.0.sinks.delivers_items(sink))
        });
        of_trees.chain(of_sinks).collect()
    }
}

/// Describes a log that accepts writes but completes none. A log that rejects writes is reported as failing instead.
fn stalled_writer(tree: &Tree) -> Option<HealthProblem> {
    let (waited, error) = tree.write_stall(STALLED_AFTER).filter(|_| tree.failure().is_none())?;
    let subject = ProblemSubject::of_tree(&tree.identity().tree);
    let facts: Facts<'_> = &[("seconds", &waited.as_secs()), ("error", &error)];
    Some(causes::trees::WRITES_STALLED.problem(subject, facts).lasting(waited))
}

/// Describes a snapshot that is due and keeps failing. The log cannot be trimmed without it.
fn stalled_snapshot(tree: &Tree) -> Option<HealthProblem> {
    let (waited, error) = tree.snapshot_failure().filter(|(waited, _)| *waited >= STALLED_AFTER)?;
    let subject = ProblemSubject::of_tree(&tree.identity().tree);
    let facts: Facts<'_> = &[("seconds", &waited.as_secs()), ("error", &error)];
    tree.failure().is_none().then(|| causes::trees::SNAPSHOTS_FAILING.problem(subject, facts).lasting(waited))
}

/// Describes a log that cannot be trimmed because another site does not get the writes of a third.
fn held_log(tree: &Tree, writes: &UnstableWrites, waited: Duration) -> HealthProblem {
    let (name, UnstableWrites { origin, site, from, .. }) = (&tree.identity().tree, writes);
    let subject = ProblemSubject::of_tree(name).peer(site).origin(origin);
    let facts: Facts<'_> = &[("seconds", &waited.as_secs()), ("bytes", &tree.bytes_after(*from))];
    causes::trees::LOG_HELD.problem(subject, facts).lasting(waited)
}

/// Describes the streams that an interrupted `load` has left without some of their items.
fn stalled_load(tree: &Tree) -> Option<HealthProblem> {
    let (name, paths) = (&tree.identity().tree, tree.stream_admin().half_loaded_streams(STALLED_AFTER));
    let (path, others) = paths.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    let facts: Facts<'_> = &[("path", &format!("{path:?}")), ("others", &others)];
    Some(causes::streams::PARTLY_LOADED.problem(ProblemSubject::of_tree(name).stream(path), facts))
}

/// Describes a stream whose rule cannot be applied. The streams after it are not trimmed either.
fn failing_stream_rule(tree: &Tree) -> Option<HealthProblem> {
    let (name, (path, error)) =
        (&tree.identity().tree, tree.stream_admin().failing_stream_rule(STALLED_AFTER)?);
    let facts: Facts<'_> = &[("path", &format!("{path:?}")), ("error", &error)];
    Some(causes::streams::RULE_FAILING.problem(ProblemSubject::of_tree(name).stream(path), facts))
}

/// Describes the key streams whose readers cannot get past a missing key.
fn key_stream_gap(tree: &Tree) -> Option<HealthProblem> {
    let (name, gaps) = (&tree.identity().tree, tree.stream_admin().key_stream_gaps(STALLED_AFTER));
    let (tidewire_core::tree::KeyGap { path, key }, others) = gaps.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    let facts: Facts<'_> =
        &[("path", &format!("{path:?}")), ("others", &others), ("key", &format!("{key:?}"))];
    Some(causes::streams::KEY_MISSING.problem(ProblemSubject::of_tree(name).stream(path), facts))
}

/// Describes a sink that has made no progress, unless its state is already reported as a problem.
fn stalled_sink(sink: &SinkStatus, waited: Duration) -> Option<HealthProblem> {
    let SinkStatus { name, tree, state, .. } = sink;
    let cause = match (state.as_str(), &sink.reason) {
        ("paused", _) => &causes::delivery::PAUSED,
        (REMOVED, _) => &causes::delivery::SINK_REMOVED,
        // Snapshot rows do not move the position. `unanswered_sink` reports a destination that stops responding.
        ("running", Some(_)) if sink.failures == 0 => return None,
        ("running", _) => &causes::delivery::STALLED,
        ("starting", None) => &causes::delivery::SLOW_START,
        _ => return None,
    };
    let reason = sink.reason.as_ref().map_or_else(String::new, |reason| format!(": {reason}"));
    let (seconds, records) = (waited.as_secs(), records(sink.lag.entries));
    let facts: Facts<'_> =
        &[("state", &state), ("seconds", &seconds), ("records", &records), ("reason", &reason)];
    Some(cause.problem(ProblemSubject::of_tree(tree).sink(name), facts).lasting(waited))
}

/// Describes the consumers whose home cannot be reached, or whose background work keeps failing.
fn failing_consumers(tree: &Tree) -> Vec<HealthProblem> {
    let describe = |(name, waited, error): (String, Duration, String)| {
        let subject = ProblemSubject::of_tree(&tree.identity().tree).consumer(name);
        let facts: Facts<'_> = &[("seconds", &waited.as_secs()), ("error", &error)];
        causes::streams::CONSUMER_FAILING.problem(subject, facts).lasting(waited)
    };
    tree.consumer_admin().failing_consumers(STALLED_AFTER).into_iter().map(describe).collect()
}

fn stalled_consumers(tree: &Tree) -> Vec<HealthProblem> {
    let describe = |(name, waited, state): (String, Duration, ConsumerState)| {
        let reason = match state {
            ConsumerState::Leased(worker) => format!("the worker {worker:?} has not finished its item"),
            ConsumerState::BackingOff { stream, error, .. } => format!("an item of {stream} failed: {error}"),
            _ => "its worker keeps returning the item unprocessed".to_owned(),
        };
        let subject = ProblemSubject::of_tree(&tree.identity().tree).consumer(name);
        let facts: Facts<'_> = &[("seconds", &waited.as_secs()), ("reason", &reason)];
        causes::streams::CONSUMER_STALLED.problem(subject, facts).lasting(waited)
    };
    tree.consumer_admin().stalled_consumers(CONSUMER_STALLED_AFTER).into_iter().map(describe).collect()
}
