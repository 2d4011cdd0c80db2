//! [`collect`]: one pass of garbage collection over a tree.

use std::time::Duration;

use futures::future::BoxFuture;

use super::counting::count_pass;
use super::report::{GcInputs, GcReport};
use super::retention::{Holder, Retention};
use crate::cursors::{Consumer, PEER, Registry};
use crate::error::Error;
use crate::id::Lsn;
use crate::tree::{ChangeView, LogView, ReapTerms, Tree};

/// The options of a garbage collection pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PassOptions {
    /// Whether to only report the expected result, without changing anything.
    pub dry_run: bool,
    /// Whether to take snapshots if only the tree's own recovery prevents trimming.
    pub may_snapshot: bool,
    /// Records older than this may be trimmed even if a consumer still needs them.
    pub wal_retention: Option<Duration>,
}

/// Trims the part of a tree's log that no consumer needs, removes tombstones from its state, and reports both.
///
/// A dry run changes nothing. The caller must run only one pass per tree at a time.
///
/// # Errors
/// Fails without trimming if the consumers' positions cannot be stored or read. Also fails if the log cannot be trimmed
/// or a snapshot cannot be written. After a failed snapshot, the log is still trimmed as far as the existing snapshots
/// allow, because the cause may be a full disk.
pub async fn collect(tree: &Tree, registry: &Registry, options: PassOptions) -> Result<GcReport, Error> {
    collect_boxed(tree, registry, options).await
}

#[inline(never)]
fn collect_boxed<'a>(
    tree: &'a Tree,
    registry: &'a Registry,
    options: PassOptions,
) -> BoxFuture<'a, Result<GcReport, Error>> {
    Box::pin(async move {
        let report = pass(tree, registry, options).await;
        if !options.dry_run {
            // The next pass uses that room. The error of this one says what is wrong.
            if report.is_err() {
                let _ = tree.make_room_for_a_trim().await;
            }
            count_pass(tree, report.as_ref().ok());
            tree.snapshot_if_wasteful();
        }
        report
    })
}

async fn pass(tree: &Tree, registry: &Registry, options: PassOptions) -> Result<GcReport, Error> {
    let PassOptions { dry_run, may_snapshot, wal_retention } = options;
    if !dry_run {
        registry.flush().await?;
    }
    let consumers = registry.read_stored().await?;
    let (before, incarnation) = (tree.bounds(), tree.identity().incarnation);
    let aged = wal_retention.map_or(Lsn::ZERO, |age| tree.first_younger(age));
    let parked_from = tree.parked_from();
    let wanted = wanted_retention(tree, consumers, wal_retention);
    let (snapshots, failed) =
        if may_snapshot { take_snapshots(tree, wanted.keep, dry_run).await } else { (0, None) };
    // Snapshots take time, so include the consumers that registered in the meantime. No more can register until the log
    // has been trimmed.
    let _nobody_comes = registry.begin_pass().await;
    let consumers = registry.read_stored().await?;
    let least = registry.least_filled();
    let checkpoint = tree.checkpoint();
    // A dry run that would take snapshots reports the state after those snapshots.
    let mut retention = if dry_run && snapshots > 0 {
        wanted
    } else {
        Retention::decide(consumers.clone(), checkpoint, incarnation, &before)
            .aged(aged, &before, checkpoint)
            .blocked(parked_from, &before)
    };
    let trim_at = retention.keep_unstable(tree, aged);
    let after = if dry_run { tree.bounds_after_trim(trim_at) } else { tree.trim(trim_at).await? };
    let asked = Retention::of_consumers(awaited_by_reaping(tree, consumers), incarnation, &after);
    let fell_off = asked.fell_off();
    let terms = ReapTerms {
        dry_run,
        acknowledged: asked.keep,
        slowest: if let Holder::Consumer(name) = asked.holder { Some(name) } else { None },
        unheard: registry.unheard().filter(|_| !tree.reaps_without_peers()),
        filled: least.as_ref().map(|(_, seed)| *seed),
        unfilled: least.filter(|(_, seed)| *seed < tree.seeded()).map(|(sink, _)| sink),
        // A sink that has lost its position starts over, and holds nothing until then.
        expiry_mark: registry.expiry_marks().lowest(|sink| fell_off.iter().all(|name| name != sink)),
    };
    let reaping = tree.reap(&terms).await?;
    let bytes_after = |lsn: Lsn| LogView::bytes_after(tree, lsn);
    let (trimmed_records, trimmed_bytes) = if dry_run {
        // The log may have grown between the two measurements.
        let gone = |before: u64, after: u64| before.saturating_sub(after);
        (gone(before.records, after.records), gone(before.retained_bytes, after.retained_bytes))
    } else {
        (after.trimmed_records - before.trimmed_records, after.trimmed_bytes - before.trimmed_bytes)
    };
    let report = GcReport {
        tree: tree.identity().tree.clone(),
        dry_run,
        trimmed_records,
        trimmed_bytes,
        keep: retention.keep,
        held_bytes: bytes_after(retention.keep),
        checkpoint,
        snapshots,
        consumers: GcReport::consumers_of(&retention, &after, bytes_after),
        holder: retention.holder,
        stable: tree.stability().by_origin(),
        inputs: GcInputs {
            wal_retention,
            aged_before: aged,
            dead_letters_from: parked_from,
            ..GcInputs::default()
        },
        reaping,
        before,
        after,
    };
    tell(&report);
    failed.map_or(Ok(report), Err)
}

/// Returns what a pass would keep of a log if it had enough snapshots.
pub fn wanted_retention(tree: &Tree, consumers: Vec<Consumer>, wal_retention: Option<Duration>) -> Retention {
    let (bounds, aged) = (tree.bounds(), wal_retention.map_or(Lsn::ZERO, |age| tree.first_younger(age)));
    let mut wanted = Retention::of_consumers(consumers, tree.identity().incarnation, &bounds)
        .aged(aged, &bounds, bounds.next)
        .blocked(tree.parked_from(), &bounds);
    wanted.keep_unstable(tree, aged);
    wanted
}

/// Leaves out the peers that can never acknowledge anything, or all peers while a home sets the horizon. The log is
/// retained for them, but they read the deletes from there and need no tombstones.
fn awaited_by_reaping(tree: &Tree, mut consumers: Vec<Consumer>) -> Vec<Consumer> {
    if tree.reaps_without_peers() {
        consumers.retain(|consumer| !consumer.name.starts_with(PEER));
    }
    for peer in tree.reports().unheard_peers() {
        consumers.retain(|consumer| consumer.name.strip_prefix(PEER) != Some(peer.as_str()));
    }
    consumers
}

/// Takes snapshots for as long as they free segments. A dry run counts at most one. Returns the number of snapshots,
/// and the error if the last attempt failed.
async fn take_snapshots(tree: &Tree, wanted: Lsn, dry_run: bool) -> (u32, Option<Error>) {
    // Two snapshots are kept, and the tree must be able to open from the older one.
    for taken in 0..2 {
        if !snapshot_frees_something(tree, wanted) {
            return (taken, None);
        }
        if dry_run {
            return (1, None);
        }
        if let Err(error) = tree.snapshot().await {
            // What the present snapshots free may be enough room for the next pass.
            if tree.bounds_after_trim(wanted.min(tree.checkpoint())).first > tree.bounds().first {
                return (taken, Some(error));
            }
            return match tree.advance_checkpoint_without_room(wanted).await {
                Ok(has_advanced) => (taken, (!has_advanced).then_some(error)),
                Err(error) => (taken, Some(error)),
            };
        }
    }
    (2, None)
}

/// Returns whether another snapshot would allow trimming whole segments that no consumer needs.
fn snapshot_frees_something(tree: &Tree, wanted: Lsn) -> bool {
    let checkpoint = tree.checkpoint();
    checkpoint < wanted && tree.bounds_after_trim(wanted).first > tree.bounds_after_trim(checkpoint).first
}

fn tell(report: &GcReport) {
    let held_by = report.held_by();
    // Every tree has a pass at each interval, so a hub with many quiet trees would log little else.
    if report.trimmed_records > 0 || report.reaping.gone.total() > 0 {
        tracing::info!(
            tree = %report.tree,
            dry_run = report.dry_run,
            records = report.trimmed_records,
            bytes = report.trimmed_bytes,
            retained = report.after.retained_bytes,
            keep = %report.keep,
            held_by,
            reaped = report.reaping.gone.total(),
            dead = report.reaping.left.total(),
            "log collected"
        );
    }
    // Passes follow each other closely while memory is short, and most of them trim nothing.
    for consumer in report.fell_off().filter(|_| report.trimmed_records > 0) {
        tracing::warn!(
            tree = %report.tree,
            consumer,
            "a consumer's position was trimmed from the log; it must start over from a snapshot"
        );
    }
}
