//! [`Consumer`]: creates a consumer, and says how far it is.

use std::sync::Arc;

use bytes::Bytes;

use super::keys::{self, MAX_NAME_BYTES, Part};
use super::records::{Checkpoint, ConsumerRecord};
use super::registry::Slot;
use super::source::Source;
use crate::error::{Error, ErrorKind};
use crate::tree::handle::Tree;
use crate::tree::read::token::Token;
use crate::tree::streams::{MAX_PATH_BYTES, StreamPosition, read, write};

/// Streams that a consumer can name.
const MAX_STREAMS: usize = 1_000;
/// Bounds of the time without a sign of life, in milliseconds.
const LEASE_MILLIS: std::ops::RangeInclusive<u64> = 1_000..=600_000;

/// A named consumer of streams. Cheap to clone.
#[derive(Clone)]
pub struct Consumer {
    pub(super) tree: Tree,
    pub(super) name: Arc<str>,
    pub(super) slot: Arc<Slot>,
}

impl std::fmt::Debug for Consumer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consumer").field("name", &self.name).finish_non_exhaustive()
    }
}

/// How a consumer is created. Fixed as long as it is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerOptions {
    /// What it reads.
    pub source: Source,
    /// How long a holder keeps the lease without a sign of life, in milliseconds: 1,000 to 600,000. Tasks of the cluster's own
    /// process give one by being there.
    pub lease_millis: u64,
    /// A stream, which has to be there, that gets an item of JSON when there is something for a holder to claim; empty: none.
    pub wake_stream: String,
    /// For people.
    pub description: String,
}

impl ConsumerOptions {
    /// Those of a source, with a lease of 30 s.
    pub fn new(source: Source) -> Self {
        Self { source, lease_millis: 30_000, wake_stream: String::new(), description: String::new() }
    }
}

/// What a consumer does.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConsumerState {
    /// There is nothing for it.
    Idle,
    /// There is something, and nobody has claimed it.
    Waking,
    /// This holder deals with it.
    Leased(String),
    /// An item failed, and is tried again.
    BackingOff {
        /// The stream of the item.
        stream: String,
        /// How often it failed.
        failures: u32,
        /// When it is tried again, in milliseconds since 1970.
        until_ms: u64,
        /// Why it failed last.
        error: String,
    },
    /// It goes no further until an operator says so: why.
    Paused(String),
}

/// A consumer as it is now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerInfo {
    /// Its name.
    pub name: String,
    /// The cluster that gives its leases.
    pub home: String,
    /// How it was created.
    pub options: ConsumerOptions,
    /// When, in milliseconds since 1970.
    pub created_ms: u64,
    /// The epoch of its last lease.
    pub epoch: u64,
    /// What it does.
    pub state: ConsumerState,
}

/// How far a consumer is in one stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerStream {
    /// The path.
    pub path: String,
    /// Its source names the stream, rather than being like it.
    pub is_named: bool,
    /// The last item that it is done with; None: it begins with the first.
    pub acknowledged: Option<StreamPosition>,
    /// The last item of the stream; None: there is no stream.
    pub last: Option<StreamPosition>,
    /// Whether there is something for it.
    pub is_pending: bool,
}

impl Tree {
    /// The consumer of a name. Reads and writes nothing yet.
    pub fn consumer(&self, name: impl Into<String>) -> Consumer {
        let name: Arc<str> = name.into().into();
        Consumer { slot: self.0.consumers.slot(&name), tree: self.clone(), name }
    }

    /// The consumers whose names begin so, in their order: those after a name, at most `limit`.
    ///
    /// # Errors
    /// `Conflict` for one that a newer version has written.
    pub fn consumers(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ConsumerInfo>, Error> {
        let (mut after, mut found) = (after.map(str::to_owned), Vec::new());
        while found.len() < limit {
            let Some(name) = self.next_consumer(prefix, after.as_deref()) else { break };
            found.extend(self.consumer(&*name).info()?);
            after = Some(name);
        }
        Ok(found)
    }

    /// The names of all consumers, in their order.
    pub(super) fn consumer_names(&self) -> impl Iterator<Item = String> {
        std::iter::successors(self.next_consumer("", None), |name| self.next_consumer("", Some(name)))
    }

    /// The first name behind another one.
    pub(super) fn next_consumer(&self, prefix: &str, after: Option<&str>) -> Option<String> {
        // Behind everything that the other one has.
        let after = after.map(|after| [&keys::of_prefix(after)[..], &[1]].concat());
        let row = self.scan(&keys::of_prefix(prefix), after.as_deref(), 1).pop()?;
        keys::parse(&row.key).map(|(name, _)| name.to_owned())
    }
}

impl Tree {
    /// The consumers that go no further until an operator says so, with the reason; of the first 100.
    pub fn paused_consumers(&self) -> Vec<(String, String)> {
        let mut paused = Vec::new();
        if !self.0.applied.read().has_streams() {
            return paused;
        }
        for name in self.consumer_names().take(100) {
            let found = self.get(keys::of_consumer(&name));
            let record = found.and_then(|found| read::<ConsumerRecord>(&name, &found.value).ok());
            if let Some(record) = record.filter(|record| !record.paused.is_empty()) {
                paused.push((name, record.paused));
            }
        }
        paused
    }
}

impl Consumer {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The name of its tree.
    pub fn tree(&self) -> &str {
        self.tree.identity().tree.as_str()
    }

    /// Creates it. This cluster becomes its home, and gives its leases. Answers whether it was not there.
    ///
    /// # Errors
    /// `Invalid` for options out of their bounds; `Conflict` if it is there with others. Else as
    /// [`Stream::append`](crate::tree::Stream::append).
    pub async fn create(&self, options: ConsumerOptions) -> Result<bool, Error> {
        check(&self.name, &options)?;
        loop {
            if let Some((there, _)) = self.record()? {
                if there.options() == options {
                    return Ok(false);
                }
                let said =
                    format!("the consumer {:?} is there with other options; remove it first", self.name);
                return Err(Error::new(ErrorKind::Conflict, said));
            }
            self.tree.check_first_stream()?;
            let passed = if options.source.is_from_now {
                Token::new(self.tree.seen_now()).to_string()
            } else {
                String::new()
            };
            let home = self.tree.identity().cluster.as_str();
            let record = ConsumerRecord::new(home, options.clone(), passed, self.tree.0.clock.shown_millis());
            if self.write_if(vec![(self.key(), None)], vec![(self.key(), write(&record))]).await? {
                // Another one of this name may have been removed.
                self.slot.begin(record.options().source);
                self.tree.0.consumers.register(&self.name, &self.slot);
                if !record.options().wake_stream.is_empty() {
                    self.tree.announce();
                }
                self.slot.stir();
                return Ok(true);
            }
        }
    }

    /// What it is now; None: there is none.
    ///
    /// # Errors
    /// `Conflict` if a newer version has written it.
    pub fn info(&self) -> Result<Option<ConsumerInfo>, Error> {
        let Some((record, _)) = self.record()? else { return Ok(None) };
        Ok(Some(ConsumerInfo {
            name: self.name.to_string(),
            home: record.home.clone(),
            options: record.options(),
            created_ms: record.created_ms,
            epoch: record.epoch,
            state: self.state(&record)?,
        }))
    }

    pub(super) fn key(&self) -> Bytes {
        keys::of_consumer(&self.name)
    }

    /// Who holds it, as it is stored, and as bytes.
    pub(super) fn record(&self) -> Result<Option<(ConsumerRecord, Bytes)>, Error> {
        let Some(found) = self.tree.get(self.key()) else { return Ok(None) };
        let record: ConsumerRecord = read(&self.name, &found.value)?;
        let mut source = self.slot.source.lock();
        if source.streams.is_empty() && source.pattern.is_empty() {
            *source = record.options().source;
        }
        Ok(Some((record, found.value)))
    }

    /// The same, if this cluster gives its leases.
    pub(super) fn own_record(&self) -> Result<(ConsumerRecord, Bytes), Error> {
        let missing = || Error::new(ErrorKind::NotFound, format!("there is no consumer {:?}", self.name));
        let (record, bytes) = self.record()?.ok_or_else(missing)?;
        if record.home != self.tree.identity().cluster.as_str() {
            let said = format!("{} gives the leases of the consumer {:?}; ask there", record.home, self.name);
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        Ok((record, bytes))
    }

    /// How far it is in a stream, as it is stored, and as bytes.
    pub(super) fn checkpoint(&self, path: &str) -> Result<(Checkpoint, Option<Bytes>), Error> {
        let found = self.tree.get(keys::of_checkpoint(&self.name, path)).map(|found| found.value);
        let checkpoint = found.as_ref().map(|found| read(&self.name, found)).transpose()?;
        Ok((checkpoint.unwrap_or_default(), found))
    }

    /// The streams that have a checkpoint, behind a path, at most `limit`.
    pub(super) fn checkpointed(&self, after: Option<&str>, limit: usize) -> Vec<String> {
        let prefix = keys::of_checkpoint(&self.name, "");
        let (mut after, mut found) = (after.map(|after| self.behind(after)), Vec::new());
        while found.len() < limit {
            let Some(row) = self.tree.scan(&prefix, after.as_deref(), 1).pop() else { break };
            let Some((_, Part::Checkpoint(path) | Part::Skipped(path, _))) = keys::parse(&row.key) else {
                break;
            };
            found.push(path.to_owned());
            after = Some(self.behind(path));
        }
        found
    }

    /// Behind everything that is kept for a path.
    fn behind(&self, path: &str) -> Vec<u8> {
        [&keys::of_checkpoint(&self.name, path)[..], &[1]].concat()
    }
}

/// Checks a name and options.
pub(super) fn check(name: &str, options: &ConsumerOptions) -> Result<(), Error> {
    let ConsumerOptions { source, lease_millis, wake_stream, description } = options;
    let is_path = |path: &str| !path.is_empty() && path.len() <= MAX_PATH_BYTES && !path.contains('\0');
    let said = if name.is_empty()
        || name.len() > MAX_NAME_BYTES
        || name.contains(|letter: char| letter == '/' || letter.is_control())
    {
        format!("the name of a consumer has 1 to {MAX_NAME_BYTES} bytes, no slash and no control characters")
    } else if source.streams.is_empty() && source.pattern.is_empty() {
        "a consumer reads at least one stream, or those like a pattern".to_owned()
    } else if source.streams.len() > MAX_STREAMS {
        format!("a consumer names at most {MAX_STREAMS} streams; use a pattern")
    } else if !source.streams.iter().all(|path| is_path(path))
        || !(source.pattern.is_empty() || is_path(&source.pattern))
        || !(wake_stream.is_empty() || is_path(wake_stream))
    {
        format!("the path of a stream has 1 to {MAX_PATH_BYTES} bytes, none of them zero")
    } else if !LEASE_MILLIS.contains(lease_millis) {
        "a lease lasts 1,000 to 600,000 milliseconds".to_owned()
    } else if description.len() > 1_024 {
        "a description has at most 1,024 bytes".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::new(ErrorKind::Invalid, said))
}
