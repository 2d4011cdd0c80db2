//! [`Appends`]: writers that append to streams, and readers on every site that follow them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_cluster::{ErrorDetail, StreamPosition, StreamStart, Tree};
use tidewire_core::random::Random;
use tokio::task::JoinSet;

use crate::site::Site;

/// The stream that every site tries to begin.
pub const CONTESTED: &str = "contested";
/// How long a reader waits before it looks whether its site was started again.
const PATIENCE: Duration = Duration::from_millis(100);

/// Items by their positions.
pub type Items = BTreeMap<StreamPosition, Bytes>;

type Slot = Arc<Mutex<Option<Tree>>>;
type Noted = Arc<Mutex<BTreeMap<String, Items>>>;

/// Writers and readers of streams, until they are stopped.
pub struct Appends {
    writers: JoinSet<()>,
    readers: JoinSet<()>,
    answered: Noted,
    /// What the readers of each site have read.
    read: Vec<Noted>,
}

impl Appends {
    /// Starts some writers on each site, each with a stream of the site and the [contested](CONTESTED) one; and a reader of every
    /// stream on every site.
    pub fn start(sites: &[Site], writers: u32, random: &Random) -> Self {
        let mut appends = Self {
            writers: JoinSet::new(),
            readers: JoinSet::new(),
            answered: Noted::default(),
            read: Vec::new(),
        };
        let paths: Vec<String> =
            sites.iter().map(|site| site.id().to_string()).chain([CONTESTED.into()]).collect();
        for site in sites {
            let read = Noted::default();
            for path in &paths {
                appends.readers.spawn(follow(path.clone(), site.slot(), read.clone()));
            }
            appends.read.push(read);
        }
        appends.write(sites, writers, random);
        appends
    }

    /// Starts more writers on each site.
    pub fn write(&mut self, sites: &[Site], writers: u32, random: &Random) {
        for site in sites {
            for _ in 0..writers {
                let name = format!("{}{:x}", site.id(), random.below(1 << 32));
                let name = format!("{name:width$}", width = site.value_width);
                let paths = [site.id().to_string(), CONTESTED.to_owned()];
                self.writers.spawn(append(name, paths, site.slot(), random.fork(), self.answered.clone()));
            }
        }
    }

    /// Stops the writers where they stand. Returns the answered items of each stream.
    pub async fn stop(&mut self) -> BTreeMap<String, Items> {
        end(&mut self.writers).await;
        self.answered.lock().clone()
    }

    /// Stops the readers. Returns what those of each site have read, by stream.
    pub async fn read(mut self) -> Vec<BTreeMap<String, Items>> {
        end(&mut self.readers).await;
        self.read.iter().map(|read| read.lock().clone()).collect()
    }
}

/// Stops tasks. One that panicked panics here.
async fn end(tasks: &mut JoinSet<()>) {
    tasks.abort_all();
    while let Some(ended) = tasks.join_next().await {
        if let Some(panic) = ended.err().and_then(|error| error.try_into_panic().ok()) {
            std::panic::resume_unwind(panic);
        }
    }
}

async fn append(name: String, paths: [String; 2], slot: Slot, random: Random, answered: Noted) {
    for number in 0_u64.. {
        tokio::time::sleep(Duration::from_micros(random.below(12_000))).await;
        let Some(tree) = slot.lock().clone() else { continue };
        let path = &paths[usize::from(random.chance(0.2))];
        let item = Bytes::from(format!("{name}/{number}"));
        // Some callers do not wait for their answer.
        let patience = Duration::from_micros(1 << (10 + random.below(16)));
        let Ok(Ok(position)) = tokio::time::timeout(patience, tree.stream(path).append(item.clone())).await
        else {
            continue;
        };
        let before = answered.lock().entry(path.clone()).or_default().insert(position, item);
        assert_eq!(before, None, "{path}: {position} was given twice");
    }
}

async fn follow(path: String, slot: Slot, read: Noted) {
    let mut last = None;
    loop {
        tokio::time::sleep(PATIENCE).await;
        let Some(tree) = slot.lock().clone() else { continue };
        let start = last.map_or(StreamStart::Beginning, StreamStart::Behind);
        let mut reader = tree.stream(&path).read(start).expect("of this version");
        while let Ok(item) = tokio::time::timeout(PATIENCE, reader.next()).await {
            let mut read = read.lock();
            let items = read.entry(path.clone()).or_default();
            match item {
                Ok(item) => {
                    let next = last.map_or(1, |last: StreamPosition| last.number + 1);
                    assert_eq!(item.position.number, next, "{path}: a reader passes nothing over");
                    items.insert(item.position, item.value);
                    last = Some(item.position);
                }
                // The site has stopped. The next reader resumes at the same position.
                Err(error) if error.detail().is_none() && tree.check_open().is_err() => break,
                Err(error) => {
                    assert_eq!(error.detail(), Some(ErrorDetail::FellOff), "{path}: {error}");
                    (*items, last) = (Items::new(), None);
                    break;
                }
            }
        }
    }
}

/// The items of a stream on a site, and those that are there and do not count.
pub fn stream_items(tree: &Tree, path: &str) -> (Items, Items) {
    let mut reader = tree.stream(path).read(StreamStart::Beginning).expect("of this version");
    let counted = std::iter::from_fn(|| reader.take().expect("from its beginning"));
    let counted = counted.map(|item| (item.position, item.value)).collect();
    let left_out = tree.stream(path).left_out(usize::MAX).expect("of this version");
    (counted, left_out.into_iter().map(|item| (item.position, item.value)).collect())
}
