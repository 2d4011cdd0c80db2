//! Finds work that makes no progress, and describes its cause and the remedy for the site's health.
//!
//! Links and sinks are judged by their positions, not by their states, so a failure that has no state of its own is
//! reported too. A background task samples the positions, because nobody may ask for the status for hours.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::tree::{ApplyTarget, ConsumerState, LogView, OldestTrim, Tree, UnstableWrites};
use tokio::time::{Instant, sleep};

use super::cross_tree::long_partial_seed;
use super::handle::Cluster;
use crate::status::{Direction, PeerState, PeerStatus, SinkStatus};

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

/// A link, a sink or an origin whose writes another site lacks, by its tree and its name, or a partially seeded tree.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Delivery {
    Send(String, String),
    Receive(String, String),
    Sink(String, String),
    Origin(String, String),
    PartialSeed(String),
}

impl Cluster {
    /// Starts the tasks that sample progress and that retry a failed renewal of the clock's ceiling.
    pub(super) fn watch_progress(&self) {
        let (inner, clock, stop) = (Arc::downgrade(&self.0), self.0.clock.clone(), self.stop_token());
        let sampling = async move {
            loop {
                sleep(SAMPLE_EVERY).await;
                let Some(cluster) = inner.upgrade().map(Cluster) else { return };
                let links = cluster.0.links.status();
                cluster.report_links(&links);
                cluster.note_peers_without_trees();
                cluster.alarms();
                cluster.stalls(&links, &cluster.0.sinks.status());
            }
        };
        let renewing = async move {
            loop {
                sleep(SAMPLE_EVERY).await;
                clock.retry_renewal().await;
            }
        };
        self.0.tasks.spawn("progress watch", async move {
            tokio::select! { biased;
                () = stop.cancelled() => {}
                () = sampling => {}
                () = renewing => {}
            }
        });
    }

    /// Takes a sample, and returns a health reason for everything that is stalled.
    pub(super) fn stalls(&self, links: &[PeerStatus], sinks: &[SinkStatus]) -> Vec<String> {
        let mut reasons = Vec::new();
        for tree in self.trees() {
            reasons.extend(failing_consumers(&tree));
            reasons.extend(self.stranded_consumers(&tree));
            reasons.extend(self.stranded_streams(&tree));
            reasons.extend(stalled_writer(&tree));
            reasons.extend(stalled_snapshot(&tree));
            reasons.extend(stalled_load(&tree));
            reasons.extend(key_stream_gap(&tree));
            reasons.extend(failing_stream_rule(&tree));
            reasons.extend(self.stalled_trim(&tree));
            reasons.extend(self.long_waits(&tree));
            reasons.extend(stalled_consumers(&tree));
        }
        reasons.extend(sinks.iter().filter_map(|sink| self.unanswered_sink(sink)));
        reasons.extend(self.sinks_without_sites(links));
        reasons.extend(self.0.links.silent_mailbox_peers(links));
        let is_blocked = |link: &PeerStatus| link.mailbox.as_ref().is_some_and(|it| it.problem.is_some());
        let links: Vec<&PeerStatus> =
            links.iter().filter(|link| link.lag.entries > 0 || is_blocked(link)).collect();
        let sinks: Vec<&SinkStatus> = sinks.iter().filter(|sink| sink.lag.entries > 0).collect();
        let link_positions = links.iter().map(|link| {
            let kind = if link.direction == Direction::Send { Delivery::Send } else { Delivery::Receive };
            (kind(link.tree.clone(), link.id.clone()), self.0.links.position(link).unwrap_or_default())
        });
        let sink_positions =
            sinks.iter().map(|sink| (Delivery::Sink(sink.tree.clone(), sink.name.clone()), sink.delivered));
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
        let positions: Vec<_> =
            link_positions.chain(sink_positions).chain(held_positions).chain(ahead_positions).collect();
        let waited = self.0.stall_timers.lock().observe(positions, Instant::now());
        let (of_links, of_others) = waited.split_at(links.len());
        let (of_sinks, of_others) = of_others.split_at(sinks.len());
        let (of_held, of_ahead) = of_others.split_at(held.len());
        let stalled_links = links
            .iter()
            .zip(of_links)
            .filter(|(link, waited)| **waited >= self.0.links.timeout_for(&link.id, STALLED_AFTER));
        reasons.extend(stalled_links.filter_map(|(link, waited)| self.stalled_link(link, *waited)));
        let stalled_sinks = sinks.iter().zip(of_sinks).filter(|(_, waited)| **waited >= STALLED_AFTER);
        reasons.extend(stalled_sinks.filter_map(|(sink, waited)| stalled_sink(sink, *waited)));
        let patience = |site: &str| self.0.links.expect_every(site).unwrap_or_default().max(LOG_HELD_AFTER);
        let long_held = held
            .iter()
            .zip(of_held)
            .filter(|((_, writes), waited)| **waited >= patience(writes.site.as_str()));
        reasons.extend(long_held.map(|((tree, writes), waited)| held_log(tree, writes, *waited)));
        let long_ahead = ahead.iter().zip(of_ahead).filter(|(_, waited)| **waited >= STALLED_AFTER);
        reasons.extend(long_ahead.filter_map(|(tree, waited)| long_partial_seed(tree, *waited)));
        reasons
    }

    /// Describes the trim of finished items that has waited longest, if it has waited too long.
    fn stalled_trim(&self, tree: &Tree) -> Option<String> {
        let (name, OldestTrim { path, since_ms, awaited }) =
            (&tree.identity().tree, tree.oldest_waiting_trim()?);
        let waited = Duration::from_millis(self.0.clock.wall_millis().saturating_sub(since_ms));
        // A confirmation can take a mailbox there and back, even if the awaited site is behind that peer.
        let peers = self.peers();
        let slowest = peers.iter().filter_map(|peer| self.0.links.expect_every(&peer.id)).max();
        if waited < self.0.links.timeout_for_all(TRIM_STALLED_AFTER).max(2 * slowest.unwrap_or_default()) {
            return None;
        }
        let sites: Vec<&str> = awaited.iter().map(ClusterId::as_str).collect();
        let sites = if sites.is_empty() { "every site".to_owned() } else { sites.join(", ") };
        Some(format!(
            "tree {name}: the finished items of the stream {path:?} are not trimmed, because trim_consumed has waited \
             {} s for a confirmation from {sites}; check that writes get there and back, upgrade a site that runs \
             version 0.2, or retire one that is lost",
            waited.as_secs()
        ))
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

    /// Describes a link that has made no progress, unless another health reason already does.
    fn stalled_link(&self, link: &PeerStatus, waited: Duration) -> Option<String> {
        let PeerStatus { id, tree, .. } = link;
        let member = self.peers().into_iter().find(|member| member.id == *id);
        let advice = match (link.state, link.direction) {
            (PeerState::Refused, _) => return None,
            _ if member.as_ref().is_some_and(|member| member.sealed) => return None,
            (PeerState::Paused, _) if member.is_some_and(|member| member.paused) => {
                format!("run `tidewire peers resume {id}`")
            }
            _ if link.mailbox.is_some() => return self.0.links.stalled_mailbox_link(link, waited),
            (PeerState::Paused, _) => format!("run `tidewire peers resume {}` on {id}", self.id()),
            (PeerState::Connecting, Direction::Send) => format!(
                "check that {id} is running and reachable, or run `tidewire peers retire {id}` if it is lost"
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
        let cause = if cause.ends_with('.') && link.direction == Direction::Receive {
            cause
        } else {
            format!("{cause}; {advice}")
        };
        Some(format!(
            "peer {id} ({tree}): nothing delivered for {} s, with {} to {work}: {cause}",
            waited.as_secs(),
            records(link.lag.entries)
        ))
    }

    /// Describes a sink whose destination hangs, but which still counts as running because its `stall_after` is long.
    /// This includes work that is not in the log and so causes no lag, such as a resend or a delete on expiry.
    fn unanswered_sink(&self, sink: &SinkStatus) -> Option<String> {
        let SinkStatus { name, tree, state, failures, .. } = sink;
        let patience = match state.as_str() {
            "running" | "caught_up" if *failures == 0 => STALLED_AFTER,
            "running" | "caught_up" if *failures > 0 && sink.lag.entries == 0 => RETRY_STALLED_AFTER,
            _ => return None,
        };
        let handle = self.0.sinks.handle(&TreeName::new(tree).ok()?, &SinkName::new(name).ok()?).ok()?;
        let seconds = handle.unanswered_for().filter(|waited| *waited >= patience)?.as_secs();
        Some(format!(
            "sink {name} ({tree}) has had no response for {seconds} s; check its destination, or run `tidewire \
             sinks restart {name} --tree {tree}`"
        ))
    }

    /// Describes the writes that have long been missing although other writes depend on them or a peer has them.
    fn long_waits(&self, tree: &Tree) -> Vec<String> {
        let name = &tree.identity().tree;
        let patience = self.0.links.timeout_for_all(STALLED_AFTER);
        let missing = self.0.links.server().map(|server| server.missing_writes(name, patience));
        missing.into_iter().flatten().map(|description| format!("tree {name}: {description}")).collect()
    }

    /// Returns a health reason for each tree and sink with dead letters, which wait for an operator.
    pub(super) fn dead_letter_reasons(&self, sinks: &[SinkStatus]) -> Vec<String> {
        let of_trees = self.trees().into_iter().filter_map(|tree| self.tree_letters_reason(&tree));
        of_trees.chain(sinks.iter().filter_map(|sink| sink.dead_letters_reason.clone())).collect()
    }

    /// Describes the dead letters of a tree, if it has any.
    pub(super) fn tree_letters_reason(&self, tree: &Tree) -> Option<String> {
        let (name, letters) = (&tree.identity().tree, tree.dead_letters());
        let oldest = letters.iter().min_by_key(|letter| letter.first_seen_ms)?;
        let of_stream = letters.iter().find_map(Tree::stream_of_letter).map_or_else(String::new, |path| {
            format!(
                "; some belong to the stream {path:?}, so first run `tidewire streams rolled-back {path} --tree \
                 {name} --append` on this site"
            )
        });
        let of_stale = if oldest.hlc <= tree.progress().reaped {
            "; before you drop stale ones, `tidewire peers reseed PEER` recovers those that PEER has"
        } else {
            ""
        };
        Some(format!(
            "dead letters of tree {name}: {} could not be applied, the oldest {} s ago: {}; see `tidewire \
             dead-letters list {name}`, then replay or drop them{of_stale}{of_stream}",
            records(letters.len() as u64),
            self.0.clock.wall_millis().saturating_sub(oldest.first_seen_ms) / 1_000,
            oldest.reason
        ))
    }
}

/// Describes the dead letters of a sink, if it has any.
pub(super) fn sink_letters_reason(tree: &str, name: &str, count: u64) -> Option<String> {
    (count > 0).then(|| {
        format!(
            "dead letters of sink {name} ({tree}): the destination did not accept {}; see `tidewire \
             dead-letters list {tree} --sink {name}`, then replay or drop them",
            records(count)
        )
    })
}

fn records(count: u64) -> String {
    if count == 1 { "1 record".to_owned() } else { format!("{count} records") }
}

/// Describes a log that accepts writes but completes none. A log that rejects writes is reported as failing instead.
fn stalled_writer(tree: &Tree) -> Option<String> {
    let (waited, cause) = tree.write_stall(STALLED_AFTER).filter(|_| tree.failure().is_none())?;
    let (name, seconds) = (&tree.identity().tree, waited.as_secs());
    Some(format!(
        "tree {name}: no write has succeeded for {seconds} s: {cause}; check the disk that holds the log"
    ))
}

/// Describes a snapshot that is due and keeps failing. The log cannot be trimmed without it.
fn stalled_snapshot(tree: &Tree) -> Option<String> {
    let (waited, cause) = tree.snapshot_failure().filter(|(waited, _)| *waited >= STALLED_AFTER)?;
    let (name, seconds) = (&tree.identity().tree, waited.as_secs());
    tree.failure().is_none().then(|| {
        format!(
            "tree {name}: snapshots have been failing for {seconds} s, so the log keeps growing: {cause}; fix the \
             cause, and the node retries automatically"
        )
    })
}

/// Describes a log that cannot be trimmed because another site does not get the writes of a third.
fn held_log(tree: &Tree, writes: &UnstableWrites, waited: Duration) -> String {
    let (name, UnstableWrites { origin, site, from, .. }) = (&tree.identity().tree, writes);
    format!(
        "tree {name}: {site} has confirmed no writes of {origin} for {} s, so {} bytes of the log are retained for \
         it; run `tidewire status` on {site} to see why, run `tidewire peers retire {site}` if it is lost, or set \
         wal_retention if it is not meant to get them",
        waited.as_secs(),
        tree.bytes_after(*from)
    )
}

/// Describes the streams that an interrupted `load` has left without some of their items.
fn stalled_load(tree: &Tree) -> Option<String> {
    let (name, paths) = (&tree.identity().tree, tree.half_loaded_streams(STALLED_AFTER));
    let (path, others) = paths.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    Some(format!(
        "tree {name}: the stream {path:?}{others} is only partly loaded, so its readers and consumers stop at the \
         first missing item; run `tidewire load` again, or `tidewire streams delete {path:?} --tree {name}`"
    ))
}

/// Describes a stream whose rule cannot be applied. The streams after it are not trimmed either.
fn failing_stream_rule(tree: &Tree) -> Option<String> {
    let (name, (path, error)) = (&tree.identity().tree, tree.failing_stream_rule(STALLED_AFTER)?);
    Some(format!(
        "tree {name}: the stream rules are not applied, because trimming {path:?} keeps failing: {error}"
    ))
}

/// Describes the key streams whose readers cannot get past a missing key.
fn key_stream_gap(tree: &Tree) -> Option<String> {
    let (name, gaps) = (&tree.identity().tree, tree.key_stream_gaps(STALLED_AFTER));
    let (tidewire_core::tree::KeyGap { path, key }, others) = gaps.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    Some(format!(
        "tree {name}: the stream {path:?}{others} stops at the missing key {key:?}, although later keys exist; put that \
         key, or run `tidewire streams trim` to start the stream after it"
    ))
}

/// Describes a sink that has made no progress, unless its state is already reported as a problem.
fn stalled_sink(sink: &SinkStatus, waited: Duration) -> Option<String> {
    let SinkStatus { name, tree, state, .. } = sink;
    let advice = match (state.as_str(), &sink.reason) {
        ("paused", _) => format!("run `tidewire sinks resume {name} --tree {tree}`"),
        // Snapshot rows do not move the position. `unanswered_sink` reports a destination that stops responding.
        ("running", Some(_)) if sink.failures == 0 => return None,
        ("running", _) => {
            format!("check its destination, or run `tidewire sinks restart {name} --tree {tree}`")
        }
        ("starting", None) => "check its destination and the disk that holds data_dir".to_owned(),
        _ => return None,
    };
    let cause = sink.reason.as_ref().map_or_else(String::new, |reason| format!(": {reason}"));
    Some(format!(
        "sink {name} ({tree}) is {state} and has delivered nothing for {} s, with {} pending{cause}; {advice}",
        waited.as_secs(),
        records(sink.lag.entries)
    ))
}

/// Describes the consumers whose home cannot be reached, or whose background work keeps failing.
fn failing_consumers(tree: &Tree) -> Vec<String> {
    let tree_name = &tree.identity().tree;
    let describe = |(name, waited, error): (String, Duration, String)| {
        format!(
            "consumer {name} of tree {tree_name} has been stuck for {} s: {error}; see also `tidewire consumers \
             show {name} --tree {tree_name}`",
            waited.as_secs()
        )
    };
    tree.failing_consumers(STALLED_AFTER).into_iter().map(describe).collect()
}

fn stalled_consumers(tree: &Tree) -> Vec<String> {
    let tree_name = &tree.identity().tree;
    let describe = |(name, waited, state): (String, Duration, ConsumerState)| {
        let cause = match state {
            ConsumerState::Leased(worker) => format!("the worker {worker:?} has not finished its item"),
            ConsumerState::BackingOff { stream, error, .. } => format!("an item of {stream} failed: {error}"),
            _ => "its worker keeps returning the item unprocessed".to_owned(),
        };
        format!(
            "consumer {name} of tree {tree_name} has completed no item for {} s: {cause}; check the worker, or \
             run `tidewire consumers skip {name} --tree {tree_name}`",
            waited.as_secs()
        )
    };
    tree.stalled_consumers(CONSUMER_STALLED_AFTER).into_iter().map(describe).collect()
}
