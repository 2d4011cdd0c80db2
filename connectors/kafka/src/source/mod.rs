//! [`KafkaSource`]: a source that brings the messages of a Kafka topic into a tree.
//!
//! A run has two blocking threads, each with its own client. One (`PartitionReader`) polls the topic and builds batches
//! (`Batcher`), each of which carries the offsets after it (`TopicPosition`). The other (`monitor`) looks up the
//! partitions and their ends. The async part passes batches to the tree, and has the topic's settings looked up.
//! Nothing is stored in Kafka.
//!
//! A source that starts over in a topic that it shares with a sink first reads ahead (`survey`), to find the messages
//! that the tree has superseded (`TopicHistory`).
//!
//! A broker that has lost its partitions may still answer, with old offsets. So the source confirms the leaders with the
//! other brokers before it halts or starts over (`Connection::confirmed`).

mod batcher;
mod circles;
mod connection;
mod elections;
mod errors;
#[cfg(test)]
pub(crate) mod gap_fixture;
mod gaps;
mod history;
mod lag;
mod missing_keys;
mod own_messages;
mod position;
mod probes;
mod reader;
mod recall;
mod recent_keys;
mod stalls;
mod survey;
#[cfg(test)]
mod tests;
mod tombstones;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use tidewire_connectors_base::InvalidSettings;
use tidewire_core::id::TreeName;
use tidewire_core::logging::redacted;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_source::{Source, SourceContext, SourceError, SourceFinding, SourceReporter};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::batcher::Chunk;
use self::circles::CircleWatch;
use self::lag::LagTracker;
use self::own_messages::OwnMessages;
use self::position::TopicPosition;
use self::reader::{ChunkSender, PartitionReader};
use self::recall::RememberedRange;
use self::recent_keys::RecentKeys;
use self::tombstones::RetentionLookup;
use crate::audit::awaited_ends::AwaitedEnds;
use crate::audit::settings;
use crate::causes;
use crate::client::admin;
use crate::client::fetch_size::FetchFactor;
use crate::client::sharing::caller::CallerHandle;
use crate::config::source::{KafkaSourceConfig, KafkaStart, OnMissingKey};
use crate::config::topic_names;

/// The number of chunks that may wait for the tree. Each has about 1 MiB, or one larger message.
const QUEUED_CHUNKS: usize = 2;
/// Invalid or outdated messages that are skipped cause at most one warning in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// How long a run waits before it first looks up whether its topic allows unclean leader elections.
const ELECTION_LOOKUP_DELAY: Duration = Duration::from_secs(10);

/// A source that stores each committed message of a Kafka topic in a tree, exactly once.
///
/// # Examples
///
/// ```
/// # mod tidewire_connectors { pub use tidewire_connectors_kafka as kafka; }
/// # use tidewire_connectors::kafka::{KafkaSource, KafkaSourceConfig, OnInvalidMessage};
/// let mut config = KafkaSourceConfig::new("127.0.0.1:9092", "orders");
/// config.on_invalid = OnInvalidMessage::Skip;
///
/// // Creating the source validates the settings, but does not connect.
/// let source = KafkaSource::new(config)?;
/// # Ok::<(), tidewire_connectors_base::InvalidSettings>(())
/// ```
#[derive(Debug)]
pub struct KafkaSource {
    config: KafkaSourceConfig,
    reset_ends: AwaitedEnds,
    recent_keys: Arc<Mutex<RecentKeys>>,
    next_comparison: Arc<Mutex<Option<Instant>>>,
    fetch_factor: Arc<Mutex<FetchFactor>>,
    allows_unclean_elections: AtomicBool,
}

impl KafkaSource {
    /// Creates a source. It does not contact the brokers until it runs.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn new(config: KafkaSourceConfig) -> Result<Self, InvalidSettings> {
        Ok(Self {
            config: config.validate()?,
            reset_ends: AwaitedEnds::default(),
            recent_keys: Arc::default(),
            next_comparison: Arc::default(),
            fetch_factor: Arc::default(),
            allows_unclean_elections: AtomicBool::new(false),
        })
    }

    /// Looks up whether a topic allows unclean leader elections. After a failure, the last result stays.
    pub(crate) async fn check_election_setting(&self, name: &str, tasks: &Tasks) {
        let (config, name) = (self.config.shared(), name.to_owned());
        let look = move |caller: &CallerHandle| {
            Ok(admin::settings_of(&config, &[name.as_str()], || caller.is_gone()))
        };
        if let Ok(Some(settings)) = CallerHandle::run(tasks, look).await {
            let is_allowed = settings.iter().any(admin::allows_unclean_elections);
            self.allows_unclean_elections.store(is_allowed, Ordering::Relaxed);
        }
    }

    /// Repeats that lookup, and never completes.
    async fn follow_election_setting(&self, name: &str, tasks: &Tasks) -> Result<(), SourceError> {
        tokio::time::sleep(ELECTION_LOOKUP_DELAY).await;
        loop {
            self.check_election_setting(name, tasks).await;
            tokio::time::sleep(settings::CHECK_INTERVAL).await;
        }
    }
}

/// What the threads of one run share.
struct RunState {
    config: KafkaSourceConfig,
    tree: TreeName,
    topic: String,
    own: OwnMessages,
    reporter: SourceReporter,
    lag: LagTracker,
    retention: Mutex<Option<RetentionLookup>>,
    /// How far the topic must be readable after a reset. This outlives the run.
    reset_ends: AwaitedEnds,
    /// This outlives the run too.
    recent_keys: Arc<Mutex<RecentKeys>>,
    /// The earliest time at which the reader stops for another comparison of the keys. It outlives the run.
    next_comparison: Arc<Mutex<Option<Instant>>>,
    /// The size of the reader's fetches. It outlives the run, and the reader changes it only when it ends.
    fetch_factor: Arc<Mutex<FetchFactor>>,
    /// The timeline when the run started.
    remembered: RememberedRange,
    /// Whether that timeline is damaged. This matters only after a reset, because a source with a position then recalls
    /// its keys from the start of the topic.
    is_timeline_damaged: bool,
    circles: CircleWatch,
    ended: CancellationToken,
}

impl RunState {
    fn new(config: &KafkaSourceConfig, ctx: &SourceContext) -> Self {
        let tree = ctx.identity().tree.clone();
        Self {
            config: config.clone(),
            topic: topic_names::of(&config.topic, tree.as_str()),
            tree,
            own: OwnMessages(ctx.tree().clone()),
            reporter: ctx.reporter(),
            lag: LagTracker::new(ctx.reporter()),
            retention: Mutex::default(),
            reset_ends: AwaitedEnds::default(),
            recent_keys: Arc::default(),
            next_comparison: Arc::default(),
            fetch_factor: Arc::default(),
            remembered: RememberedRange::decode(ctx.timeline().unwrap_or_default()).unwrap_or_default(),
            is_timeline_damaged: TopicPosition::decode(ctx.timeline().unwrap_or_default())
                .map_or(true, |left| left.has_lost_history),
            circles: CircleWatch::new(ctx, &config.brokers, &config.topic),
            ended: CancellationToken::new(),
        }
    }

    fn has_ended(&self) -> bool {
        self.ended.is_cancelled()
    }

    fn set_problem(&self, problem: Option<&str>) {
        // A thread may outlive its run for a moment, and must not report for the next one.
        if !self.has_ended() {
            self.reporter.set_problem(problem.map(str::to_owned));
        }
    }
}

#[async_trait]
impl Source for KafkaSource {
    fn kind(&self) -> &str {
        "kafka"
    }

    fn upstream(&self) -> Option<String> {
        Some(format!("topic {} at {}", self.config.topic, self.config.brokers))
    }

    fn describe_position(&self, position: &[u8]) -> Option<String> {
        TopicPosition::describe(position)
    }

    fn timeline_after_reset(&self, position: &[u8], _: &[u8], has_late_writes: bool) -> Option<Bytes> {
        (self.config.start == KafkaStart::Earliest)
            .then(|| TopicPosition::after_reset(position, has_late_writes))?
    }

    fn findings(&self, position: &[u8], _timeline: &[u8]) -> Vec<SourceFinding> {
        let Ok(position) = TopicPosition::decode(position) else { return Vec::new() };
        let (order, count) = (position.order_risk.unwrap_or_default(), position.invalid_messages);
        let flags = [
            (&causes::SOURCE_MOVED_KEYS, order.has_moved_keys && order.has_unchecked, order.unchecked_ms),
            (&causes::SOURCE_DAMAGED_HISTORY, position.has_lost_history, position.lost_history_ms),
            (
                &causes::SOURCE_HIDDEN_SETTINGS,
                position.tombstones.is_unchecked(self.config.on_missing_key),
                0,
            ),
            (&causes::SOURCE_UNCLEAN_ELECTIONS, self.allows_unclean_elections.load(Ordering::Relaxed), 0),
        ];
        let flagged = flags
            .into_iter()
            .filter(|(_, is_set, _)| *is_set)
            .map(|(cause, _, at_ms)| SourceFinding::new(cause, &[]).with_occurrence(at_ms));
        let skipped =
            (count > 0).then(|| SourceFinding::new(&causes::SOURCE_SKIPPED_MESSAGES, &[("count", &count)]));
        position.tombstones.divergence().into_iter().chain(flagged).chain(skipped).collect()
    }

    fn accept(&self, finding: &SourceFinding, position: &mut Bytes, _timeline: &mut Bytes) {
        let Ok(mut stored) = TopicPosition::decode(&position[..]) else { return };
        if finding.cause == &causes::SOURCE_MOVED_KEYS {
            stored.order_risk.get_or_insert_default().has_unchecked = false;
            self.recent_keys.lock().risk.has_unchecked = false;
        } else if finding.cause == &causes::SOURCE_DAMAGED_HISTORY {
            stored.has_lost_history = false;
        } else {
            (stored.tombstones.missing_keys, stored.tombstones.example) = (0, String::new());
        }
        *position = stored.to_bytes();
    }

    fn response_timeout(&self) -> Option<Duration> {
        Some(self.config.connect_timeout.get())
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let run = Arc::new(RunState {
            reset_ends: self.reset_ends.clone(),
            recent_keys: self.recent_keys.clone(),
            next_comparison: self.next_comparison.clone(),
            fetch_factor: self.fetch_factor.clone(),
            ..RunState::new(&self.config, ctx)
        });
        let _end_threads = run.ended.clone().drop_guard();
        let tasks = Tasks::new(Threads::Spawn);
        let (chunk_sender, chunks) = channel(QUEUED_CHUNKS);
        let (credits, credit_receiver) = sync_channel(QUEUED_CHUNKS);
        let sender = ChunkSender { chunks: chunk_sender, credits: credit_receiver };

        let mut stored =
            ctx.position().map(|stored| TopicPosition::parse(&stored, &run.topic)).transpose()?;
        if let Some(position) = &mut stored {
            missing_keys::compare(ctx, &run, &tasks, position).await?;
        }
        let before_reset = ctx.timeline().filter(|_| stored.is_none()).and_then(TopicPosition::left_by_reset);
        let (for_reader, limits) = (run.clone(), ctx.limits());
        let reading = tasks
            .blocking(move || PartitionReader::open(for_reader, stored, before_reset, limits)?.read(&sender));
        // The reader's own error is returned only after everything before it is stored.
        let reading = async { reading.await.map_err(SourceError::from) };
        let copying = futures::future::try_join(reading, write_chunks(ctx, &run, chunks, credits));
        let for_monitor = run.clone();
        let needs_retention = self.config.on_missing_key != OnMissingKey::Keep;
        tokio::select! {
            biased;
            copied = copying => copied?.0,
            monitored = tasks.blocking(move || lag::monitor(&for_monitor)) => monitored?,
            followed = tombstones::follow_retention(&run, &tasks), if needs_retention => followed,
            followed = self.follow_election_setting(&run.topic, &tasks) => followed,
        }
    }
}

/// Passes the reader's batches to the tree until the reader ends, and waits until they are stored.
async fn write_chunks(
    ctx: &mut SourceContext,
    run: &RunState,
    mut chunks: Receiver<Chunk>,
    credits: SyncSender<()>,
) -> Result<(), SourceError> {
    // Sending a credit fails only if the reader has ended.
    for _ in 0..QUEUED_CHUNKS {
        let _ = credits.try_send(());
    }
    let mut next_warning = Instant::now();
    while let Some(chunk) = chunks.recv().await {
        let _ = credits.try_send(());
        for batch in chunk.batches {
            ctx.write(batch).await?;
        }
        if let Some(timeline) = chunk.timeline {
            ctx.set_timeline(timeline);
        }
        run.reporter.add_skipped(chunk.skipped);
        run.lag.set_written(chunk.next, chunk.timestamp);
        if let Some((count, first)) = chunk.invalid.filter(|_| Instant::now() >= next_warning) {
            next_warning = Instant::now() + WARNING_INTERVAL;
            tracing::warn!(
                source = ctx.name(),
                topic = run.topic,
                count,
                first = redacted(first),
                "skipped invalid messages"
            );
        }
    }
    ctx.flush().await
}
