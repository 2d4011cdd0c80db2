//! [`Consumer`]: the handle that creates a consumer and reports its state.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::catalog::ConsumerCatalog;
use super::keys::{ConsumerKeys, MAX_NAME_BYTES};
use super::records::{ConsumerRecord, Placement, read};
use super::registry::Slot;
use super::retries::StuckStream;
use super::source::Source;
use super::upkeep::start_upkeep;
use super::webhooks::WebhookUrl;
use crate::error::{Error, ErrorKind};
use crate::tree::handle::Tree;
use crate::tree::read::token::Token;
use crate::tree::streams::CreationChecks;
use crate::tree::streams::{MAX_PATH_BYTES, StreamPosition};

/// The maximum number of streams that a consumer can list by path.
const MAX_STREAMS: usize = 1_000;
/// The allowed range of lease durations, in milliseconds.
const LEASE_MILLIS: std::ops::RangeInclusive<u64> = 1_000..=600_000;

/// A handle to a named consumer of streams. Cheap to clone.
///
/// Call [`run`](Self::run) to start a handler for its items, or claim and settle them yourself. It works on
/// every site: calls that change the consumer are forwarded to its home.
///
/// # Examples
/// ```
/// # use tidewire_core::tree::{Batch, Claimed, ConsumerOptions, Outcome, Source};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// tree.stream("mail/eu").append("order 17 was paid").await?;
/// let billing = tree.consumer("billing");
/// billing.create(ConsumerOptions::new(Source::stream("mail/eu"))).await?;
///
/// let Claimed::Leased(lease) = billing.claim("worker-1").await? else { panic!("expected a lease") };
/// assert_eq!(lease.next.item.value, "order 17 was paid");
///
/// // Acknowledge the item and release the lease.
/// let item = (lease.next.stream.as_str(), lease.next.item.position);
/// billing.settle(lease.epoch, item, &Outcome::Ack, Batch::new(), false).await?;
/// assert_eq!(billing.claim("worker-1").await?, Claimed::Nothing);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Consumer {
    pub(super) tree: Tree,
    pub(super) name: Arc<str>,
    pub(super) slot: Arc<Slot>,
    /// The keys of the epoch that was [current](Self::current) when this handle was made.
    pub(super) keys: ConsumerKeys,
}

impl std::fmt::Debug for Consumer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consumer").field("name", &self.name).finish_non_exhaustive()
    }
}

/// The options of a consumer, which are fixed when it is created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerOptions {
    /// The streams that the consumer reads.
    pub source: Source,
    /// How long an inactive worker keeps the lease, from 1,000 to 600,000 milliseconds. A handler in the node's own
    /// process keeps its lease for as long as it runs.
    pub lease_millis: u64,
    /// The path of a stream that receives a JSON item whenever there is work to claim. The stream must exist. An empty
    /// path disables these notifications.
    pub wake_stream: String,
    /// A human-readable description.
    pub description: String,
}

impl ConsumerOptions {
    /// Returns options for `source`, with a lease of 30 s.
    pub fn new(source: Source) -> Self {
        Self { source, lease_millis: 30_000, wake_stream: String::new(), description: String::new() }
    }
}

/// The current activity of a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConsumerState {
    /// There are no items to process.
    Idle,
    /// Items are pending, but no worker has claimed them.
    Waking,
    /// The worker with this name holds the lease. For a shared consumer, it lists up to five workers.
    Leased(String),
    /// An item failed and is waiting to be retried.
    BackingOff {
        /// The stream of the item.
        stream: String,
        /// The number of times that the item has failed.
        failures: u32,
        /// The time of the next attempt, in milliseconds since 1970.
        until_ms: u64,
        /// The reason for the latest failure.
        error: String,
    },
    /// The consumer is paused for this reason, until an operator intervenes.
    Paused(String),
}

/// The options and current state of a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerInfo {
    /// The name of the consumer.
    pub name: String,
    /// The site that grants the consumer's leases.
    pub home: String,
    /// The options of the consumer.
    pub options: ConsumerOptions,
    /// The creation time, in milliseconds since 1970.
    pub created_ms: u64,
    /// The epoch of the latest lease. The leases of a shared consumer's streams are not included.
    pub epoch: u64,
    /// The current activity.
    pub state: ConsumerState,
    /// If the consumer is paused at an item that has failed, the stream of that item. Use [`Consumer::resume`] or
    /// [`Consumer::skip`] to continue.
    pub failed_in: Option<String>,
    /// If the consumer is paused and its position in a stream was trimmed or rolled back, that stream. Use
    /// [`Consumer::restart`] to continue.
    pub fell_off_in: Option<String>,
    /// Whether `fell_off_in` is a key stream. Earlier items may still exist there, so use [`Consumer::skip`] instead.
    pub has_lost_keys: bool,
    /// The last worker that released a lease or let it expire.
    pub last_worker: Option<String>,
    /// The time when that worker left, in milliseconds since 1970.
    pub worker_left_ms: Option<u64>,
    /// The number of pending items if the state is [`Waking`](ConsumerState::Waking), and otherwise 0. At most 1,000
    /// streams are counted.
    pub items_without_worker: u64,
    /// If the consumer retries forever, up to 20 streams in which it is stuck. Lost positions come first, and then the items
    /// with the most failures.
    pub stuck_streams: Vec<StuckStream>,
}

/// The progress of a consumer in one stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerStream {
    /// The path of the stream.
    pub path: String,
    /// Whether the source lists the stream by path, as opposed to matching it only by pattern.
    pub is_named: bool,
    /// The last acknowledged item, or `None` if the consumer starts with the first item.
    pub acknowledged: Option<StreamPosition>,
    /// The last item of the stream, or `None` if the stream does not exist.
    pub last: Option<StreamPosition>,
    /// Whether the stream has items that the consumer has not processed.
    pub is_pending: bool,
}

impl Consumer {
    pub(super) fn new(tree: &Tree, name: Arc<str>) -> Self {
        let slot = tree.0.consumers.slot(&name);
        Self { slot, keys: ConsumerCatalog::of(tree).keys_of(&name), tree: tree.clone(), name }
    }

    /// Returns a handle to each consumer of a tree, in name order.
    pub(super) fn all(tree: &Tree) -> impl Iterator<Item = Self> {
        ConsumerCatalog::of(tree).names().map(|name| Self::new(tree, name.into()))
    }

    /// Like [`all`](Self::all), without the consumers that are known to be idle.
    pub(super) fn active(tree: &Tree) -> impl Iterator<Item = Self> {
        ConsumerCatalog::of(tree).active_names().into_iter().map(|name| Self::new(tree, name))
    }

    /// Like [`all`](Self::all), without most consumers that do not read the stream `path`.
    pub(super) fn possible_readers(tree: &Tree, path: &str) -> impl Iterator<Item = Self> {
        let names = tree.0.consumers.stored_sources.lock().candidates(ConsumerCatalog::of(tree), path);
        names.into_iter().map(move |name| Self::new(tree, name))
    }

    /// Returns the name of the consumer.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the name of the consumer's tree.
    pub fn tree(&self) -> &str {
        self.tree.identity().tree.as_str()
    }

    /// Creates the consumer. This site becomes its home and grants its leases. Returns false if the consumer already
    /// exists with the same options. Only [`Source::retry_forever`] can be added to an existing consumer.
    ///
    /// From now on the consumer misses no item: if one is trimmed before it was processed, the consumer pauses.
    ///
    /// # Errors
    /// Returns `Invalid` if an option is out of range or another site is the named [home](Source::home) of a new
    /// consumer, and `Conflict` if the consumer exists with different options.
    /// Otherwise fails like [`Stream::append`](crate::tree::Stream::append).
    pub async fn create(&self, options: ConsumerOptions) -> Result<bool, Error> {
        self.create_boxed(options).await
    }

    #[inline(never)]
    fn create_boxed(&self, options: ConsumerOptions) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            check(&self.name, &options)?;
            if self.current().stored_record()?.is_none() {
                CreationChecks::of(&self.tree).wait_before_creating().await?;
            }
            let created = self.current().create_checked(options).await;
            self.tree.checked_update(created).await
        })
    }

    async fn create_checked(&self, options: ConsumerOptions) -> Result<bool, Error> {
        loop {
            if let Some((there, _)) = self.record()? {
                let source = options.source.completed_from(&there.options().source);
                let mut updated = there.options();
                updated.source.retries_forever = source.retries_forever;
                if updated == (ConsumerOptions { source, ..options.clone() }) {
                    if updated.source.retries_forever && !there.retries_forever {
                        self.add_endless_retries(&there).await?;
                    }
                    if self.is_home(&there) {
                        self.anchor_unless_lost().await?;
                    }
                    return Ok(false);
                }
                let difference = match (there.is_shared, options.source.is_shared) {
                    (true, false) => "and is shared; ask for a shared consumer too, or",
                    (false, true) => "and is not shared; use it without sharing, or",
                    _ => "with different options;",
                };
                let said = format!("consumer {:?} already exists {difference} remove it first", self.name);
                return Err(Error::new(ErrorKind::Conflict, said));
            }
            if let Some(home) = self.other_home(&options.source) {
                let message = format!("consumer {:?} must be created on its home {home}", self.name);
                return Err(Error::new(ErrorKind::Invalid, message));
            }
            let passed = if options.source.is_from_now {
                Token::new(self.tree.seen_now()).to_string()
            } else {
                String::new()
            };
            let home = self.tree.identity().cluster.as_str();
            let mut record =
                ConsumerRecord::new(home, options.clone(), passed, self.tree.0.clock.shown_millis());
            record.has_all_options = true;
            if self.write_if(vec![(self.key(), None)], self.record_values(&record)).await? {
                self.anchor_unless_lost().await?;
                self.stir();
                return Ok(true);
            }
        }
    }

    /// Anchors a new consumer. If a rival from another site has just taken its place, that site anchors it instead.
    async fn anchor_unless_lost(&self) -> Result<(), Error> {
        self.anchor().await.or_else(|error| self.remote_home().map(drop).ok_or(error))
    }

    pub(super) fn key(&self) -> Bytes {
        self.keys.record.clone()
    }

    /// Returns the consumer's stored record, both decoded and as bytes.
    pub(super) fn stored_record(&self) -> Result<Option<(ConsumerRecord, Bytes)>, Error> {
        let found = self.tree.get(&self.keys.record).map(|found| found.value);
        found.map(|bytes| Ok((self.decode_record(&bytes)?, bytes))).transpose()
    }

    /// Returns whether the consumer exists and leases each stream separately.
    pub(super) fn is_shared(&self) -> bool {
        let found = self.tree.get(&self.keys.record);
        found.is_some_and(|found| read::<Placement>(&self.name, &found.value).is_ok_and(|it| it.is_shared))
    }

    /// Like [`stored_record`](Self::stored_record), but also keeps the slot in step with the record.
    pub(super) fn record(&self) -> Result<Option<(ConsumerRecord, Bytes)>, Error> {
        self.tree.check_not_deleted()?;
        let record = self.stored_record()?;
        if let Some((record, _)) = record.as_ref().filter(|(record, _)| !record.is_superseded) {
            self.slot.follow_home(&self.keys.record, record.moves);
        }
        if *self.slot.options.lock() != record.as_ref().map(|(record, _)| record.options()) {
            let options =
                || self.current().stored_record().ok().flatten().map(|(record, _)| record.options());
            self.tree.0.consumers.refresh(&self.name, &self.slot, options);
            start_upkeep(&self.tree);
        }
        Ok(record)
    }

    /// Like [`record`](Self::record), but fails unless the consumer exists.
    pub(super) fn existing_record(&self) -> Result<(ConsumerRecord, Bytes), Error> {
        let missing = || Error::new(ErrorKind::NotFound, format!("there is no consumer {:?}", self.name));
        self.record()?.ok_or_else(missing)
    }

    /// Like [`record`](Self::record), but fails unless the consumer exists and this site is its home.
    pub(super) fn own_record(&self) -> Result<(ConsumerRecord, Bytes), Error> {
        let (record, bytes) = self.existing_record()?;
        if !self.is_home(&record) {
            let said = format!(
                "site {} is the home of consumer {:?}; send the request there",
                record.home, self.name
            );
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        Ok((record, bytes))
    }

    pub(super) fn is_home(&self, record: &ConsumerRecord) -> bool {
        record.home == self.tree.identity().cluster.as_str() && !record.is_superseded
    }

    /// Wakes the workers that wait for this consumer, and the background task if it may have work.
    pub(super) fn stir(&self) {
        self.tree.0.consumers.stir(&self.name, &self.slot);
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
        format!("a consumer name must have 1 to {MAX_NAME_BYTES} bytes and no slash or control characters")
    } else if source.streams.is_empty() && source.pattern.is_empty() {
        "a consumer needs at least one stream or a pattern".to_owned()
    } else if source.streams.len() > MAX_STREAMS {
        format!("a consumer can list at most {MAX_STREAMS} streams; use a pattern")
    } else if !source.streams.iter().all(|path| is_path(path))
        || !(source.pattern.is_empty() || is_path(&source.pattern))
        || !(wake_stream.is_empty() || is_path(wake_stream))
    {
        format!("a stream path must have 1 to {MAX_PATH_BYTES} bytes and no NUL byte")
    } else if !LEASE_MILLIS.contains(lease_millis) {
        "a lease must last 1,000 to 600,000 milliseconds".to_owned()
    } else if let Some(Err(message)) = source.webhook_url().map(WebhookUrl::parse) {
        format!("the webhook URL {message}")
    } else if source.webhook_url().is_some() && (source.is_shared || !wake_stream.is_empty()) {
        "a webhook cannot be shared or have a wake stream".to_owned()
    } else if description.len() > 1_024 {
        "a description can have at most 1,024 bytes".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::new(ErrorKind::Invalid, said))
}
