//! Loads a snapshot into a state.
//!
//! Chunks are read and verified in parallel and appended in order. The key table is then built in parallel. Values stay
//! compressed until the tree is open.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::chunk::{Chunk, ChunkRow, EntryView};
use super::file::{SnapshotFault, SnapshotFile};
use crate::error::Error;
use crate::id::OriginTag;
use crate::record::{FormatError, Interest};
use crate::tasks::Tasks;
use crate::tree::store::{KeyTable, KeyTablePart, KeyTag, PackedRow, PackedRows, State, ValueFileInfo};

/// The number of chunks read and decompressed in one step.
const RUN_CHUNKS: usize = 8;
/// The number of runs loaded in parallel, enough to keep two cores busy while a third installs the rows.
const RUNS: usize = 3;
/// Parts of the table of keys that are filled at once.
const TABLE_PARTS: usize = 2;
/// The interval between progress messages during a long load.
pub(in crate::tree) const PROGRESS_EVERY: Duration = Duration::from_secs(3);

/// Keeps the values of a state on disk while the state is loaded.
pub(in crate::tree) trait ValueLoader: Send + Sync {
    /// Sets up an empty state, and opens the files that its rows will refer to. Blocks if there are any.
    fn prepare(&self, state: &mut State, files: &[ValueFileInfo]) -> Result<(), Error>;

    /// Returns whether values have to be spilled before more are added.
    fn is_full(&self, state: &State) -> bool;

    /// Spills values that came from a snapshot. Blocks.
    fn spill_loaded(&self, state: &mut State);
}

/// Loads the entries within `interest`, the deleted ranges, the superseded positions and the progress of a snapshot.
/// The outer error is a failure of this process. The inner error means that the snapshot is unusable.
pub(in crate::tree) async fn load(
    file: &Arc<SnapshotFile>,
    origin: OriginTag,
    partitions: u16,
    interest: &Interest,
    values: Arc<dyn ValueLoader>,
    tasks: &Tasks,
) -> Result<Result<State, SnapshotFault>, Error> {
    let header = &file.header;
    if header.partitions != partitions {
        return Ok(Err(FormatError::Field("the snapshot has a different number of partitions").into()));
    }
    let mut state = State::new(origin, partitions);
    state.set_interest(interest.clone());
    let (loader, files) = (values.clone(), file.footer.value_files.clone());
    state = tasks.blocking(move || loader.prepare(&mut state, &files).map(|()| state)).await??;
    // An entry takes at least 33 bytes, and decompression expands data at most 256 times.
    let most = file.bytes.saturating_mul(8);
    let room = usize::try_from(file.footer.entries.min(most)).unwrap_or(0);
    let runs =
        (0..file.chunks()).step_by(RUN_CHUNKS).map(|first| first..file.chunks().min(first + RUN_CHUNKS));
    // Reuse the buffers between runs, because allocating them costs more than filling them.
    let spare = Arc::new(Mutex::new(Vec::new()));
    let mut unpacked = futures::stream::iter(runs)
        .map(|run| {
            let (file, spare, interest) = (file.clone(), spare.clone(), interest.clone());
            tasks.blocking(move || {
                let mut unpacked: Box<Unpacked> = spare.lock().pop().unwrap_or_default();
                unpacked.fill(&file, run, &interest).map(|()| unpacked)
            })
        })
        .buffered(RUNS);
    let mut told = Instant::now();
    let mut tags = Vec::with_capacity(room);
    while let Some(rows) = unpacked.next().await {
        let mut rows = match rows? {
            Ok(rows) => rows,
            Err(fault) => return Ok(Err(fault)),
        };
        if !rows.chunks.iter().all(|(rows, places)| state.can_resolve(rows, places)) {
            return Ok(Err(FormatError::Field("a reference is outside the snapshot's value files").into()));
        }
        if !rows.chunks.drain(..).all(|(rows, places)| state.append_sorted(rows, &places)) {
            return Ok(Err(out_of_order().into()));
        }
        tags.append(&mut rows.tags);
        spare.lock().push(rows);
        state = make_room(state, &values, tasks).await?;
        if told.elapsed() >= PROGRESS_EVERY {
            told = Instant::now();
            tracing::info!(entries = state.len(), of = file.footer.entries, "loading a snapshot");
        }
    }
    state.index_sorted(table(tags, tasks).await?);
    let dropped = file.footer.entries.saturating_sub(state.len() as u64);
    state.set_unheld_keys(dropped);
    if dropped > 0 {
        tracing::info!(entries = dropped, %interest, "dropped snapshot keys outside the tree's interest");
    }
    for range in &header.ranges {
        state.install_range(range);
    }
    state.install_superseded(file.footer.superseded.clone(), file.footer.end);
    state.set_progress(header.progress.clone());
    state.set_next_lsn(header.covered);
    Ok(Ok(state))
}

async fn make_room(mut state: State, values: &Arc<dyn ValueLoader>, tasks: &Tasks) -> Result<State, Error> {
    if !values.is_full(&state) {
        return Ok(state);
    }
    let values = values.clone();
    let spill = move || {
        values.spill_loaded(&mut state);
        state
    };
    tasks.blocking(spill).await
}

/// Builds the key table from the tags, in several parts in parallel.
async fn table(tags: Vec<KeyTag>, tasks: &Tasks) -> Result<KeyTable, Error> {
    let tags = Arc::new(tags);
    let parts = (0..TABLE_PARTS).map(|part| {
        let tags = tags.clone();
        tasks.blocking(move || KeyTablePart::fill(&tags, part, TABLE_PARTS))
    });
    Ok(KeyTablePart::join(futures::future::try_join_all(parts).await?))
}

/// A run of chunks: their rows in key order, and the tags of all keys.
#[derive(Default)]
struct Unpacked {
    chunks: Vec<(PackedRows, Vec<PackedRow>)>,
    tags: Vec<KeyTag>,
    chunk: Chunk,
    heads: Vec<u8>,
    last: Vec<u8>,
}

impl Unpacked {
    /// Fills the empty buffers from a run of chunks.
    fn fill(
        &mut self,
        file: &SnapshotFile,
        run: Range<usize>,
        interest: &Interest,
    ) -> Result<(), SnapshotFault> {
        let Self { chunks, tags, chunk, heads, last } = self;
        // An entry takes more than one byte even when compressed, so the file size bounds the count.
        let count = file.entries(run.clone()).min(usize::try_from(file.bytes).unwrap_or(usize::MAX));
        tags.reserve(count);
        last.clear();
        let mut is_first = true;
        // Checks the key order, and returns whether the key is within the interest.
        let mut take = |key: &[u8]| {
            if !std::mem::take(&mut is_first) && &last[..] >= key {
                return Err(out_of_order());
            }
            last.clear();
            last.extend_from_slice(key);
            let held = interest.contains(key);
            tags.extend(held.then(|| KeyTag::of(key)));
            Ok(held)
        };
        file.read_sealed(run, |sealed, bytes| {
            let mut places = Vec::with_capacity(count.min(sealed.count() as usize));
            if let Some(rows) = sealed.rows(bytes, heads)? {
                rows.visit(|ChunkRow { key, row }| {
                    places.extend(take(key)?.then_some(row));
                    Ok(())
                })?;
                chunks.push((rows.rows, places));
                return Ok(());
            }
            sealed.unpack(chunk)?;
            let (mut keys, mut values) = (Vec::new(), Vec::new());
            for entry in chunk.entries() {
                let EntryView { key, value, version, lsn, deadline_ms } = entry?;
                if !take(key)? {
                    continue;
                }
                keys.extend(deadline_ms.map(u64::to_le_bytes).iter().flatten());
                places.push(PackedRow::new(
                    (key.len(), value.map(<[u8]>::len), deadline_ms.is_some()),
                    (version, lsn),
                    (keys.len(), values.len()),
                ));
                keys.extend_from_slice(key);
                values.extend_from_slice(value.unwrap_or_default());
            }
            chunks.push((PackedRows::whole(keys, values), places));
            Ok(())
        })
    }
}

fn out_of_order() -> FormatError {
    FormatError::Field("the entries of a snapshot are not in key order")
}
