//! Finds the keys of the tree for which a compacted topic has no message, and reports or deletes them.
//!
//! The tree does not record who wrote a key, so only the operator can say whether such keys may be deleted.

use std::hash::BuildHasher as _;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use bytes::Bytes;
use foldhash::HashSet;
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{Tree, ValueType};
use tidewire_source::{SourceBatch, SourceContext, SourceError, SourcePhase};
use tokio::time::Instant;

use super::connection::Connection;
use super::position::TopicPosition;
use super::tombstones::{TombstoneState, retention};
use super::{RunState, survey};
use crate::client::admin::Retention;
use crate::client::source_consumer::Purpose;
use crate::config::source::OnMissingKey;

/// The number and the size of the rows that are read from the tree at a time.
const PAGE: (usize, usize) = (10_000, 4 << 20);
/// The number of missing keys that health shows.
const EXAMPLE_KEYS: u64 = 10;
/// The length of each key that health shows. They are part of every position.
const EXAMPLE_BYTES: usize = 64;
/// After a comparison, the source reads for this many times as long before it starts another. It falls behind while it
/// compares, so with a short `delete.retention.ms` each comparison can cause the next.
const PAUSE_FACTOR: u32 = 10;

/// Compares the tree with the topic if `position` asks for that, and stores the result in it.
pub(super) async fn compare(
    ctx: &mut SourceContext,
    run: &Arc<RunState>,
    tasks: &Tasks,
    position: &mut TopicPosition,
) -> Result<(), SourceError> {
    let (policy, known) = (run.config.on_missing_key, &position.tombstones);
    let is_reported = policy == OnMissingKey::Report && !known.is_policy_unknown;
    if !known.needs_comparison() && (known.missing_keys == 0 || is_reported) {
        return Ok(());
    }
    let (began, for_lookup) = (Instant::now(), run.clone());
    let retention = match policy {
        OnMissingKey::Keep => Some(Retention::Forever),
        _ => tasks.blocking(move || retention(&for_lookup)).await??,
    };
    let is_policy_unknown = retention.is_none();
    if is_policy_unknown && known.is_policy_unknown && !known.needs_comparison() {
        return Ok(());
    }
    // A collision of two hashes only hides a missing key.
    let mut missing = HashSet::<u64>::default();
    if policy != OnMissingKey::Keep && (known.was_compacted() || retention != Some(Retention::Forever)) {
        run.set_problem(None);
        run.reporter.set_phase(SourcePhase::Snapshot);
        let mut pages = KeyPages::default();
        while let Some(keys) = pages.next(ctx.tree()).await? {
            for key in keys {
                missing.insert(missing.hasher().hash_one(&key[..]));
            }
        }
        let (run, position) = (run.clone(), position.clone());
        // If the position does not fit the topic, the reader finds out why.
        let Some(rest) = tasks.blocking(move || without_topic(&run, &position, missing)).await?? else {
            return Ok(());
        };
        missing = rest;
    }
    let mut state = TombstoneState {
        read_until_ms: known.read_until_ms,
        retention: known.retention,
        is_policy_unknown,
        ..TombstoneState::default()
    };
    let (mut pages, mut batch) = (KeyPages { after: None, is_done: missing.is_empty() }, SourceBatch::new());
    while let Some(keys) = pages.next(ctx.tree()).await? {
        for key in keys.into_iter().filter(|key| missing.contains(&missing.hasher().hash_one(&key[..]))) {
            if policy == OnMissingKey::Delete && !is_policy_unknown {
                if !ctx.limits().has_room(&batch, key.len(), 0) {
                    ctx.write(std::mem::take(&mut batch)).await?;
                }
                batch.delete(key);
                continue;
            }
            state.missing_keys += 1;
            if state.missing_keys <= EXAMPLE_KEYS {
                // The report adds the first and the last quote.
                state.example += if state.missing_keys == 1 { "" } else { "\", \"" };
                state.example.extend(key[..key.len().min(EXAMPLE_BYTES)].escape_ascii().map(char::from));
            }
        }
    }
    *run.next_comparison.lock() = Some(Instant::now() + began.elapsed() * PAUSE_FACTOR);
    state.found_ms = if state.missing_keys > 0 { SystemClock.now_millis() } else { 0 };
    position.tombstones = state;
    batch.set_position(position.to_bytes());
    ctx.write(batch).await
}

fn offsets(run: &Arc<RunState>) -> Result<Vec<Range<i64>>, SourceError> {
    let connection = Connection::open(run.clone(), Purpose::CommittedOffsets)?;
    let partitions = connection.offsets(0)?.len();
    connection.confirmed(|| connection.offsets(partitions))
}

/// Removes the hashes of the topic's keys from `keys`. Returns `None` if `position` is not in this topic. Blocks.
fn without_topic(
    run: &Arc<RunState>,
    position: &TopicPosition,
    mut keys: HashSet<u64>,
) -> Result<Option<HashSet<u64>>, SourceError> {
    let mut read: Vec<Range<i64>> = Vec::new();
    // During a pass, compaction can remove a message because its key has a newer one beyond the end. So further passes
    // read what was appended meanwhile, until one of them finds none of the keys.
    loop {
        let (mut unread, count) = (offsets(run)?, keys.len());
        for (unread, read) in unread.iter_mut().zip(&read) {
            unread.start = unread.start.max(read.end).min(unread.end);
        }
        let ids = survey::read(run, &unread, |message| {
            keys.remove(&keys.hasher().hash_one(message.key().unwrap_or_default()));
            if keys.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if !position.fits(&run.topic, &ids, &unread) {
            return Ok(None);
        }
        if keys.is_empty() || keys.len() == count && !read.is_empty() {
            return Ok(Some(keys));
        }
        read = unread;
    }
}

/// Lists the keys with plain values. A source writes no others.
#[derive(Default)]
struct KeyPages {
    after: Option<Bytes>,
    is_done: bool,
}

impl KeyPages {
    async fn next(&mut self, tree: &Tree) -> Result<Option<Vec<Bytes>>, SourceError> {
        if self.is_done {
            return Ok(None);
        }
        let page = tree.fetch_key_page(b"", self.after.as_deref(), PAGE).await?;
        self.after = page.rows.last().map(|row| row.key.clone());
        self.is_done = !page.more || self.after.is_none();
        let is_plain = |key: &Bytes| {
            tree.local_view(|view| view.info(key)).is_some_and(|info| info.value_type == ValueType::Plain)
        };
        Ok(Some(page.rows.into_iter().map(|row| row.key).filter(is_plain).collect()))
    }
}
