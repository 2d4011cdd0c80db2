//! The background task of key streams. It finds them, records their progress on the home, and times their gaps.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::bounds::{KeyIndex, Lookup, key_numbers};
use super::registry::KeyStreams;
use crate::error::Error;
use crate::logging::redacted;
use crate::opaque::Opaque;
use crate::tree::handle::{Tree, TreeInner};
use crate::tree::streams::catalog::StreamCatalog;
use crate::tree::streams::handle::Stream;
use crate::tree::streams::position::StreamPosition;
use crate::tree::streams::records::{StreamState, WriteRecord};

/// The interval between two passes. It must be well below `reap_after`, so that a pass sees the tombstone of a key that
/// was written and deleted since the previous one.
const PAUSE: Duration = Duration::from_secs(1);

/// A missing key that keeps the readers of a key stream from the keys after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyGap {
    /// The path of the stream.
    pub path: String,
    /// The missing key, without leading zeros.
    pub key: String,
}

impl KeyStreams {
    /// Returns the gaps that have lasted for at least `after`.
    pub(in crate::tree::streams) fn gaps(&self, after: Duration) -> Vec<KeyGap> {
        let gap_of = |index: &KeyIndex| {
            let (number, _) = index.known.lock().gap.filter(|(_, since)| since.elapsed() >= after)?;
            Some(KeyGap { path: index.path.to_string(), key: index.source.key_of(number) })
        };
        self.all().iter().filter_map(|index| gap_of(index)).collect()
    }

    /// Finds the key streams whose creation this site has not seen in its log since it was opened.
    async fn discover(&self, tree: &Tree) {
        let catalog = StreamCatalog::of(tree);
        for path in catalog.paths("", None) {
            let chain = catalog.chain_of(&path, 0, tree.0.seeds.has_all_keys());
            if chain.is_ok_and(|chain| chain.key_source().is_some()) {
                self.discovered.lock().insert(path.into());
            }
            tokio::task::yield_now().await;
        }
    }
}

/// Returns the position of the last item of each key stream.
pub(in crate::tree) fn key_stream_ends(tree: &Tree) -> BTreeMap<Arc<str>, StreamPosition> {
    let end_of = |index: &Arc<KeyIndex>| {
        let info = tree.stream(&*index.path).local_info().ok()??;
        info.options.keys.map(|_| (index.path.clone(), info.last))
    };
    tree.0.streams.key_streams.all().iter().filter_map(end_of).collect()
}

/// Starts the background task of key streams.
pub(in crate::tree::streams) fn start_key_streams(tree: &Tree) {
    let (weak, stop) = (Arc::downgrade(&tree.0), tree.0.tasks.stop_token());
    tree.0.tasks.spawn(format!("key streams of {}", tree.0.identity.tree), async move {
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = watch(weak) => {}
        }
    });
}

async fn watch(tree: Weak<Opaque<TreeInner>>) {
    let mut searched = None;
    loop {
        sleep(PAUSE).await;
        let Some(tree) = tree.upgrade().map(Tree) else { return };
        let (key_streams, seed) = (&tree.0.streams.key_streams, tree.0.seeds.joined());
        if searched.replace(seed) != Some(seed) {
            key_streams.discover(&tree).await;
        }
        let discovered = std::mem::take(&mut *key_streams.discovered.lock());
        for stream in discovered.iter().map(|path| tree.stream(&**path)) {
            drop(stream.chain().map(|chain| stream.key_index(&chain)));
        }
        for index in key_streams.all() {
            match tree.stream(&*index.path).keep_up_with_keys().await {
                Ok(true) => {}
                Ok(false) => key_streams.release(&index),
                // Health already reports a log that takes no writes. The next pass tries again.
                Err(error) => {
                    tracing::debug!(error = redacted(&error), "cannot record the progress of a key stream");
                }
            }
            tokio::task::yield_now().await;
        }
    }
}

impl KeyIndex {
    /// Scans the prefix for the highest key.
    pub(super) async fn find_highest(&self, tree: &Tree) {
        let seed = tree.0.seeds.joined();
        // Puts during the scan raise it too.
        self.known.lock().highest = 0;
        for page in key_numbers(tree, &self.source.prefix) {
            if let Some(number) = page.into_iter().max() {
                let mut known = self.known.lock();
                known.highest = known.highest.max(self.source.item_number(number));
            }
            tokio::task::yield_now().await;
        }
        self.known.lock().scanned = Some(seed);
    }

    /// Returns whether `highest` may be wrong, because a seed has arrived or a key after a gap was removed.
    fn needs_scan(&self, tree: &Tree, last: u64) -> bool {
        let (highest, scanned) = {
            let known = self.known.lock();
            (known.highest, known.scanned)
        };
        scanned != Some(tree.0.seeds.joined())
            || highest > last && !matches!(self.lookup(tree, highest), Lookup::Present(_))
    }
}

impl Stream {
    /// Notes the stream's gap and, on its home, records how far its keys reach. Returns false if it is not a key stream.
    pub(super) async fn keep_up_with_keys(&self) -> Result<bool, Error> {
        let chain = self.chain()?;
        let Some(((index, bounds), now)) = self.key_bounds(&chain)?.zip(chain.stretches.last()) else {
            return Ok(false);
        };
        if index.needs_scan(&self.tree, bounds.last) {
            index.find_highest(&self.tree).await;
        }
        let gap = self.key_gap(&chain)?;
        let (last, writes) = {
            let mut known = index.known.lock();
            let same_gap = known.gap.filter(|(number, _)| Some(*number) == gap);
            known.gap = same_gap.or_else(|| gap.map(|number| (number, Instant::now())));
            (known.last, known.writes.clone())
        };
        let is_recorded = last <= self.stored_state(now)?.keys.map_or(0, |keys| keys.last);
        if is_recorded || self.check_home(now).is_err() {
            return Ok(true);
        }
        let writes: Vec<WriteRecord> =
            writes.iter().map(|(origin, hlc)| WriteRecord { origin: origin.get(), hlc: hlc.get() }).collect();
        let record = move |state: &mut StreamState| {
            let keys = state.keys.get_or_insert_default();
            let is_newer = keys.last < last;
            (keys.last, keys.writes) = (last, writes.clone());
            is_newer
        };
        self.change(Some(now.epoch), record).await.map(|_| true)
    }
}
