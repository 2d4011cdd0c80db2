//! Finds work that makes no progress, and describes its cause and the remedy for the site's health.
//!
//! Links and sinks are judged by their positions, not by their states, so a failure that has no state of its own is
//! reported too. A background task samples the positions, because nobody may ask for the status for hours.

use std::sync::Arc;
use std::time::Duration;

use tidewire_applier::LongWait;
use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::tree::{ApplyTarget, ConsumerState, LogView, OldestTrim, Tree, UnstableWrites};
use tokio::time::{Instant, sleep};

use crate::cluster::consumers::with_stuck_consumers;
use crate::cluster::cross_tree::long_partial_seed;
use crate::cluster::handle::Cluster;
use crate::status::{
    Direction, HealthProblem, PeerState, PeerStatus, ProblemSubject, SinkStatus, problem_kinds,
};

/// The time between two samples.
const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// How long work may make no progress before it is reported. This leaves time for sampling and for delayed
/// acknowledgements, so that every stall is reported within a minute.
const STALLED_AFTER: Duration = Duration::from_secs(30);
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

/// A link, a sink or an origin whose writes a site lacks, by its tree and its name, or a partially seeded tree.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::cluster) enum Delivery {
    Send(String, String),
    Receive(String, String),
    Sink(String, String),
    Origin(String, String),
    SealedOrigin(String, String),
    PartialSeed(String),
}

impl Cluster {
    /// Starts the tasks that sample progress and that retry a failed renewal of the clock's ceiling.
    pub(in crate::cluster) fn watch_progress(&self) {
        self.watch_rolled_back_items();
        let (inner, clock) = (Arc::downgrade(&self.0), self.0.clock.clone());
        let sampling = async move {
            loop {
                sleep(SAMPLE_EVERY).await;
                let Some(cluster) = inner.upgrade().map(Cluster) else { return };
                let links = cluster.0.links.status();
                cluster.report_links(&links);
                cluster.0.links.report_mailbox_delays();
                cluster.release_unneeded_seeds(&links);
                cluster.note_peers_without_trees();
                // This samples the positions, and notes when each problem begins and ends.
                cluster.problems();
            }
        };
        let site = Arc::downgrade(&self.0);
        let remembering = async move {
            loop {
                sleep(SAMPLE_EVERY).await;
                let Some(cluster) = site.upgrade().map(Cluster) else { return };
                let held = cluster.held_writes();
                // The next round tries again. Until then, a restart only delays a warning.
                let _best_effort = cluster.0.links.note_held_logs(&held).await;
            }
        };
        let renewing = async move {
            loop {
                sleep(SAMPLE_EVERY).await;
                clock.retry_renewal().await;
            }
        };
        self.0.tasks.spawn_until_stopped("progress watch", async move {
            tokio::select! { biased;
                () = sampling => {}
                () = remembering => {}
                () = renewing => {}
            }
        });
    }

    /// Takes a sample, and returns a health problem for everything that is stalled.
    pub(in crate::cluster) fn stalls(
        &self,
        links: &[PeerStatus],
        sinks: &[SinkStatus],
    ) -> Vec<HealthProblem> {
        let mut problems = Vec::new();
        for tree in self.trees() {
            problems.extend(failing_consumers(&tree));
            problems.extend(self.stranded_consumers(&tree));
            problems.extend(self.stranded_streams(&tree));
            problems.extend(self.unrenewed_stream(&tree));
            problems.extend(stalled_writer(&tree));
            problems.extend(stalled_snapshot(&tree));
            problems.extend(stalled_load(&tree));
            problems.extend(key_stream_gap(&tree));
            problems.extend(failing_stream_rule(&tree));
            problems.extend(self.stalled_trim(&tree));
            problems.extend(self.long_waits(&tree));
            problems.extend(with_stuck_consumers(&tree, stalled_consumers(&tree)));
        }
        problems.extend(sinks.iter().filter_map(|sink| self.unanswered_sink(sink)));
        problems.extend(sinks.iter().filter_map(|sink| self.slowed_sink(sink)));
        problems.extend(self.sinks_without_sites(links));
        problems.extend(self.0.links.silent_mailbox_peers(links));
        problems.extend(self.stalled_deliveries(links, sinks));
        problems
    }

    /// Samples the position of each [`Delivery`], and describes those that have not moved for too long.
    fn stalled_deliveries(&self, links: &[PeerStatus], sinks: &[SinkStatus]) -> Vec<HealthProblem> {
        let mut problems = Vec::new();
        let is_blocked = |link: &PeerStatus| link.mailbox.as_ref().is_some_and(|it| it.problem.is_some());
        let links: Vec<&PeerStatus> =
            links.iter().filter(|link| link.lag.entries > 0 || is_blocked(link)).collect();
        let sinks: Vec<&SinkStatus> = sinks.iter().filter(|sink| sink.lag.entries > 0).collect();
        let link_positions = links.iter().map(|link| {
            let kind = if link.direction == Direction::Send { Delivery::Send } else { Delivery::Receive };
            (kind(link.tree.clone(), link.id.clone()), self.0.links.position(link).unwrap_or_default())
        });
        let sink_positions = sinks
            .iter()
            .map(|sink| (Delivery::Sink(sink.tree.clone(), sink.name.clone()), self.sink_progress(sink)));
        let held = self.held_writes();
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
        let gaps = self.sealed_gaps();
        let mut positions: Vec<_> =
            link_positions.chain(sink_positions).chain(held_positions).chain(ahead_positions).collect();
        positions.extend(
            gaps.iter().map(|gap| (Delivery::SealedOrigin(gap.tree.to_string(), gap.origin.to_string()), 0)),
        );
        let waited = self.0.stall_timers.lock().observe(positions, Instant::now());
        let (of_links, of_others) = waited.split_at(links.len());
        let (of_sinks, of_others) = of_others.split_at(sinks.len());
        let (of_held, of_others) = of_others.split_at(held.len());
        let (of_ahead, of_gaps) = of_others.split_at(ahead.len());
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
            (&tree.identity().tree, tree.oldest_waiting_trim()?);
        let waited = Duration::from_millis(self.0.clock.wall_millis().saturating_sub(since_ms));
        // A confirmation can take a mailbox there and back, even if the awaited site is behind that peer.
        let slowest = self.0.links.longest_mailbox_delay(tree);
        if waited < self.0.links.timeout_for_all(TRIM_STALLED_AFTER).max(slowest.saturating_mul(2)) {
            return None;
        }
        let sites: Vec<&str> = awaited.iter().map(ClusterId::as_str).collect();
        let sites = if sites.is_empty() { "every site".to_owned() } else { sites.join(", ") };
        let description = format!(
            "tree {name}: the finished items of the stream {path:?} are not trimmed, because trim_consumed has waited \
             {} s for a confirmation from {sites}",
            waited.as_secs()
        );
        let advice = "check that writes get there and back, upgrade a site that runs version 0.2, or retire one that is lost";
        let subject = ProblemSubject::of_tree(name).stream(path);
        Some(
            HealthProblem::new(problem_kinds::STREAM_TRIM_STALLED, subject, description)
                .with_advice(advice)
                .since(since_ms),
        )
    }

    /// Returns the writes that logs without an age limit keep for other sites.
    fn held_writes(&self) -> Vec<(Tree, UnstableWrites)> {
        let mut held = Vec::new();
        for tree in self.trees() {
            let consumers = self.0.links.consumers_of(tree.identity().tree.as_str());
            if consumers.is_some_and(|consumers| consumers.bounds.age().is_none()) {
                let kept =
                    tree.unstable_writes().into_iter().filter(|writes| writes.from < tree.bounds().next);
                held.extend(kept.map(|writes| (tree.clone(), writes)));
            }
        }
        held
    }

    /// Returns whether a seed from the link's peer is arriving.
    fn is_seeding_here(&self, link: &PeerStatus) -> bool {
        let seed = TreeName::new(&link.tree).ok().and_then(|tree| self.0.links.seed_of(&tree));
        seed.is_some_and(|(sender, _)| sender.as_str() == link.id)
    }

    /// Describes a link that has made no progress, unless another health problem already does.
    fn stalled_link(&self, link: &PeerStatus, waited: Duration) -> Option<HealthProblem> {
        let PeerStatus { id, tree, .. } = link;
        let member = self.peers().into_iter().find(|member| member.id == *id);
        let advice = match (link.state, link.direction) {
            (PeerState::Refused, _) => return None,
            _ if member.as_ref().is_some_and(|member| member.sealed) => return None,
            (PeerState::Paused, _) if member.is_some_and(|member| member.paused) => {
                format!("run `tidewire peers resume {id}` (`Cluster::resume_peer`)")
            }
            _ if link.mailbox.is_some() => return self.0.links.stalled_mailbox_link(link, waited),
            // A seed is reported as `reseeding`, and ends by itself if no more of it arrives.
            (_, Direction::Receive) if self.is_seeding_here(link) => return None,
            (PeerState::Paused, _) => format!("run `tidewire peers resume {}` on {id}", self.id()),
            (PeerState::Connecting, Direction::Send) => format!(
                "check that {id} is running and reachable, or run `tidewire peers retire {id}` if it is lost \
                 (`Cluster::retire_peers`)"
            ),
            (PeerState::Connecting, Direction::Receive) => {
                format!("check that {id} is running and can reach this site")
            }
            (PeerState::Waiting, Direction::Receive) => {
                "fix the other problems that this site reports".to_owned()
            }
            _ => format!("run `tidewire status` on {id} to see what holds it up"),
        };
        let work = if link.direction == Direction::Send { "send" } else { "receive" };
        let cause = link.reason.clone().unwrap_or_else(|| format!("the link is {}", link.state.name()));
        // A cause that is written in sentences includes its own advice.
        let has_advice = cause.ends_with('.') && link.direction == Direction::Receive;
        let description = format!(
            "peer {id} ({tree}): nothing delivered for {} s, with {} to {work}: {cause}",
            waited.as_secs(),
            records(link.lag.entries)
        );
        let problem =
            HealthProblem::new(problem_kinds::LINK_STALLED, link_subject(link), description).lasting(waited);
        Some(if has_advice { problem } else { problem.with_advice(advice) })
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
        let description = format!("sink {name} ({tree}) has had no response for {} s", waited.as_secs());
        let advice = format!(
            "check its destination, or run `tidewire sinks restart {name} --tree {tree}` (`Cluster::restart_sink`)"
        );
        let subject = ProblemSubject::of_tree(tree).sink(name);
        Some(
            HealthProblem::new(problem_kinds::SINK_UNRESPONSIVE, subject, description)
                .with_advice(advice)
                .lasting(waited),
        )
    }

    /// Describes a running sink that is behind for a reason that its destination has given, such as a quota.
    fn slowed_sink(&self, sink: &SinkStatus) -> Option<HealthProblem> {
        let SinkStatus { name, tree, state, lag, .. } = sink;
        let handle = self.0.sinks.handle(&TreeName::new(tree).ok()?, &SinkName::new(name).ok()?).ok()?;
        let cause = handle.delay_cause().filter(|_| state == "running")?;
        // Snapshot rows cause no lag.
        let is_behind = lag.seconds >= SLOWED_AFTER.as_secs_f64()
            || handle.unanswered_for().is_some_and(|waited| waited >= SLOWED_AFTER);
        let description = format!("sink {name} ({tree}) is slowed down: {cause}");
        let subject = ProblemSubject::of_tree(tree).sink(name);
        is_behind.then(|| HealthProblem::new(problem_kinds::SINK_SLOWED, subject, description))
    }

    /// Describes the writes that have long been missing although other writes depend on them or a peer has them.
    fn long_waits(&self, tree: &Tree) -> Vec<HealthProblem> {
        let name = &tree.identity().tree;
        let patience = self.0.links.timeout_for_all(STALLED_AFTER);
        let describe = |LongWait { origin, waited, is_held_back, description, .. }| {
            let kind =
                if is_held_back { problem_kinds::WRITES_HELD_BACK } else { problem_kinds::WRITES_MISSING };
            let subject = ProblemSubject::of_tree(name).origin(origin);
            HealthProblem::new(kind, subject, format!("tree {name}: {description}")).lasting(waited)
        };
        let waits = self.0.links.server().map(|server| server.long_waits(name, patience));
        waits.into_iter().flatten().map(describe).collect()
    }

    /// Returns a health problem for each tree and sink with dead letters, which wait for an operator.
    pub(in crate::cluster) fn dead_letter_problems(&self, sinks: &[SinkStatus]) -> Vec<HealthProblem> {
        let of_trees = self.trees().into_iter().filter_map(|tree| self.tree_letters_problem(&tree));
        let of_sinks = sinks.iter().filter(|sink| sink.dead_letters > 0).filter_map(|sink| {
            sink_letters_problem(&sink.tree, &sink.name, sink.dead_letters, self.0.sinks.delivers_items(sink))
        });
        of_trees.chain(of_sinks).collect()
    }

    /// Describes the dead letters of a tree, if it has any.
    pub(in crate::cluster) fn tree_letters_problem(&self, tree: &Tree) -> Option<HealthProblem> {
        let (name, letters) = (&tree.identity().tree, tree.dead_letters());
        let oldest = letters.iter().min_by_key(|letter| letter.first_seen_ms)?;
        let of_stream = letters.iter().find_map(Tree::stream_of_letter).map_or_else(String::new, |path| {
            format!(
                "; some belong to the stream {path:?}, so first run `tidewire streams rolled-back {path} --tree \
                 {name} --append` on this site"
            )
        });
        let of_stale = if oldest.hlc <= tree.progress().reaped {
            "; before you drop stale ones, `tidewire peers reseed PEER` recovers those that PEER has, and if their site \
             has returned, `tidewire peers resume SITE --complete` does all of this on every site"
        } else {
            ""
        };
        let description = format!(
            "dead letters of tree {name}: {} could not be applied, the oldest {} s ago: {}",
            records(letters.len() as u64),
            self.0.clock.wall_millis().saturating_sub(oldest.first_seen_ms) / 1_000,
            oldest.reason
        );
        let advice =
            format!("see `tidewire dead-letters list {name}`, then replay or drop them{of_stale}{of_stream}");
        let problem =
            HealthProblem::new(problem_kinds::DEAD_LETTERS, ProblemSubject::of_tree(name), description);
        Some(problem.with_advice(advice).since(oldest.first_seen_ms))
    }
}

/// Returns the subject of a problem with this link.
pub(in crate::cluster) fn link_subject(link: &PeerStatus) -> ProblemSubject {
    let direction = if link.direction == Direction::Send { "send" } else { "receive" };
    ProblemSubject::of_tree(&link.tree).peer(&link.id).direction(direction)
}

/// Returns the health reason about the dead letters of a sink, if it has any.
pub(in crate::cluster) fn sink_letters_reason(
    tree: &str,
    name: &str,
    count: u64,
    are_items: bool,
) -> Option<String> {
    sink_letters_problem(tree, name, count, are_items).map(|problem| problem.to_string())
}

fn sink_letters_problem(tree: &str, name: &str, count: u64, are_items: bool) -> Option<HealthProblem> {
    (count > 0).then(|| {
        let remedy = if are_items {
            format!(
                "append any item that is still needed again, then run `tidewire dead-letters drop {tree} DOT --sink \
                 {name}` for each"
            )
        } else {
            "then replay or drop them".to_owned()
        };
        let description = format!(
            "dead letters of sink {name} ({tree}): the destination did not accept {}",
            records(count)
        );
        HealthProblem::new(
            problem_kinds::SINK_DEAD_LETTERS,
            ProblemSubject::of_tree(tree).sink(name),
            description,
        )
        .with_advice(format!(
            "see `tidewire dead-letters list {tree} --sink {name}`, {remedy}"
        ))
    })
}

fn records(count: u64) -> String {
    if count == 1 { "1 record".to_owned() } else { format!("{count} records") }
}

/// Describes a log that accepts writes but completes none. A log that rejects writes is reported as failing instead.
fn stalled_writer(tree: &Tree) -> Option<HealthProblem> {
    let (waited, cause) = tree.write_stall(STALLED_AFTER).filter(|_| tree.failure().is_none())?;
    let (name, seconds) = (&tree.identity().tree, waited.as_secs());
    let description = format!("tree {name}: no write has succeeded for {seconds} s: {cause}");
    let problem =
        HealthProblem::new(problem_kinds::WRITES_STALLED, ProblemSubject::of_tree(name), description);
    Some(
        problem
            .with_advice("check the disk that holds the log and, with [site], the speed of the store")
            .lasting(waited),
    )
}

/// Describes a snapshot that is due and keeps failing. The log cannot be trimmed without it.
fn stalled_snapshot(tree: &Tree) -> Option<HealthProblem> {
    let (waited, cause) = tree.snapshot_failure().filter(|(waited, _)| *waited >= STALLED_AFTER)?;
    let (name, seconds) = (&tree.identity().tree, waited.as_secs());
    tree.failure().is_none().then(|| {
        let description = format!(
            "tree {name}: snapshots have been failing for {seconds} s, so the log keeps growing: {cause}"
        );
        HealthProblem::new(problem_kinds::SNAPSHOTS_FAILING, ProblemSubject::of_tree(name), description)
            .with_advice("fix the cause, and the node retries automatically")
            .lasting(waited)
    })
}

/// Describes a log that cannot be trimmed because another site does not get the writes of a third.
fn held_log(tree: &Tree, writes: &UnstableWrites, waited: Duration) -> HealthProblem {
    let (name, UnstableWrites { origin, site, from, .. }) = (&tree.identity().tree, writes);
    let description = format!(
        "tree {name}: {site} has confirmed no writes of {origin} for {} s, so {} bytes of the log are retained for it",
        waited.as_secs(),
        tree.bytes_after(*from)
    );
    let advice = format!(
        "run `tidewire status` on {site} to see why, run `tidewire peers retire {site}` if it is lost, or set \
         wal_retention if it is not meant to get them"
    );
    let subject = ProblemSubject::of_tree(name).peer(site).origin(origin);
    HealthProblem::new(problem_kinds::LOG_HELD, subject, description).with_advice(advice).lasting(waited)
}

/// Describes the streams that an interrupted `load` has left without some of their items.
fn stalled_load(tree: &Tree) -> Option<HealthProblem> {
    let (name, paths) = (&tree.identity().tree, tree.half_loaded_streams(STALLED_AFTER));
    let (path, others) = paths.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    let description = format!(
        "tree {name}: the stream {path:?}{others} is only partly loaded, so its readers and consumers stop at the \
         first missing item"
    );
    let advice = format!("run `tidewire load` again, or `tidewire streams delete {path:?} --tree {name}`");
    let subject = ProblemSubject::of_tree(name).stream(path);
    Some(HealthProblem::new(problem_kinds::STREAM_PARTLY_LOADED, subject, description).with_advice(advice))
}

/// Describes a stream whose rule cannot be applied. The streams after it are not trimmed either.
fn failing_stream_rule(tree: &Tree) -> Option<HealthProblem> {
    let (name, (path, error)) = (&tree.identity().tree, tree.failing_stream_rule(STALLED_AFTER)?);
    let description = format!(
        "tree {name}: the stream rules are not applied, because trimming {path:?} keeps failing: {error}"
    );
    Some(HealthProblem::new(
        problem_kinds::STREAM_RULE_FAILING,
        ProblemSubject::of_tree(name).stream(path),
        description,
    ))
}

/// Describes the key streams whose readers cannot get past a missing key.
fn key_stream_gap(tree: &Tree) -> Option<HealthProblem> {
    let (name, gaps) = (&tree.identity().tree, tree.key_stream_gaps(STALLED_AFTER));
    let (tidewire_core::tree::KeyGap { path, key }, others) = gaps.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    let description = format!(
        "tree {name}: the stream {path:?}{others} stops at the missing key {key:?}, although later keys exist"
    );
    let advice = "put that key, or run `tidewire streams trim` to start the stream after it";
    let subject = ProblemSubject::of_tree(name).stream(path);
    Some(HealthProblem::new(problem_kinds::STREAM_KEY_MISSING, subject, description).with_advice(advice))
}

/// Describes a sink that has made no progress, unless its state is already reported as a problem.
fn stalled_sink(sink: &SinkStatus, waited: Duration) -> Option<HealthProblem> {
    let SinkStatus { name, tree, state, .. } = sink;
    let advice = match (state.as_str(), &sink.reason) {
        ("paused", _) => format!("run `tidewire sinks resume {name} --tree {tree}` (`Cluster::resume_sink`)"),
        // Snapshot rows do not move the position. `unanswered_sink` reports a destination that stops responding.
        ("running", Some(_)) if sink.failures == 0 => return None,
        ("running", _) => {
            format!(
                "check its destination, or run `tidewire sinks restart {name} --tree {tree}` (`Cluster::restart_sink`)"
            )
        }
        ("starting", None) => "check its destination and the disk that holds data_dir".to_owned(),
        _ => return None,
    };
    let cause = sink.reason.as_ref().map_or_else(String::new, |reason| format!(": {reason}"));
    let description = format!(
        "sink {name} ({tree}) is {state} and has delivered nothing for {} s, with {} pending{cause}",
        waited.as_secs(),
        records(sink.lag.entries)
    );
    let subject = ProblemSubject::of_tree(tree).sink(name);
    Some(
        HealthProblem::new(problem_kinds::SINK_STALLED, subject, description)
            .with_advice(advice)
            .lasting(waited),
    )
}

/// Describes the consumers whose home cannot be reached, or whose background work keeps failing.
fn failing_consumers(tree: &Tree) -> Vec<HealthProblem> {
    let tree_name = &tree.identity().tree;
    let describe = |(name, waited, error): (String, Duration, String)| {
        let description =
            format!("consumer {name} of tree {tree_name} has been stuck for {} s: {error}", waited.as_secs());
        let subject = ProblemSubject::of_tree(tree_name).consumer(&name);
        HealthProblem::new(problem_kinds::CONSUMER_FAILING, subject, description)
            .with_advice(format!(
                "see also `tidewire consumers show {name} --tree {tree_name}` (`Consumer::info`)"
            ))
            .lasting(waited)
    };
    tree.failing_consumers(STALLED_AFTER).into_iter().map(describe).collect()
}

fn stalled_consumers(tree: &Tree) -> Vec<HealthProblem> {
    let tree_name = &tree.identity().tree;
    let describe = |(name, waited, state): (String, Duration, ConsumerState)| {
        let cause = match state {
            ConsumerState::Leased(worker) => format!("the worker {worker:?} has not finished its item"),
            ConsumerState::BackingOff { stream, error, .. } => format!("an item of {stream} failed: {error}"),
            _ => "its worker keeps returning the item unprocessed".to_owned(),
        };
        let description = format!(
            "consumer {name} of tree {tree_name} has completed no item for {} s: {cause}",
            waited.as_secs()
        );
        let subject = ProblemSubject::of_tree(tree_name).consumer(&name);
        HealthProblem::new(problem_kinds::CONSUMER_STALLED, subject, description)
            .with_advice(format!(
                "check the worker, or run `tidewire consumers skip {name} --tree {tree_name}` (`Consumer::skip`)"
            ))
            .lasting(waited)
    };
    tree.stalled_consumers(CONSUMER_STALLED_AFTER).into_iter().map(describe).collect()
}
