//! [`KafkaSink`]: the [`Sink`] implementation for Kafka.
//!
//! A run (`KafkaRun`) consists of these parts, each of which uses only those before it:
//!
//! | Module | Job |
//! |---|---|
//! | `delivery` | A thread polls the client, and records which messages were delivered. |
//! | `context` | The settings and the clients. |
//! | `topics` | Finds or creates the topics, recognizes them after a restart, and encodes their state. |
//! | `output` | Numbers the messages of all topics from 0, and hands them to the client. |
//! | `progress` | Reads and writes the sink's position in its progress topic. |
//! | `guarantee` | `AtLeastOnce` or `ExactlyOnce`: decides when a position is durable. |
//! | `messages` | `Keys`, `Tables` or `Events`: turns batches into messages. |
//! | `watch` | Audits the topics in the background. |
//!
//! The sink maintains these invariants:
//!
//! - A position is durable only after all required brokers have acknowledged its messages.
//! - A rejected message ends the run, and no later message of its partition arrives before it is sent again.
//! - Outside a transaction, one request is in flight to each broker by default, so none can overtake a refused one.
//! - A key that a late request of an earlier client has overwritten is sent again (`LateWatch`).
//! - The sink waits while the client's queue is full.
//! - No call blocks a worker thread of the runtime.

mod context;
pub(crate) mod delivery;
pub(crate) mod guarantee;
pub(crate) mod messages;
pub(crate) mod output;
pub(crate) mod progress;
pub(crate) mod run;
pub(crate) mod topics;
pub(crate) mod watch;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_connectors_base::InvalidSettings;
use tidewire_connectors_base::internal::ColumnGuard;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor, SnapshotPosition};
use tidewire_core::id::Version;
use tidewire_core::sink::{LossCheck, OwnerRecord, Sink, SinkContext, StatefulSink};
use tokio::time::Instant;

use self::guarantee::GuaranteeMemory;
use self::guarantee::ownership::read_owner;
use self::run::KafkaRun;
use self::topics::key_page::Listing;
use self::topics::placement::PlacementMemory;
use self::watch::TopicWatch;
use crate::audit::awaited_ends::AwaitedEnds;
use crate::audit::topic_audit::TopicAudits;
use crate::client::{faults, properties};
use crate::config::{KafkaConfig, topic_names};

/// A sink that is fenced twice within this time halts.
const FENCED_AGAIN: Duration = Duration::from_mins(1);

/// A sink that delivers the changes of a tree to a Kafka topic, at least once or exactly once.
///
/// # Examples
///
/// ```
/// # mod tidewire_connectors { pub use tidewire_connectors_kafka as kafka; }
/// # use tidewire_connectors::kafka::{KafkaConfig, KafkaDelivery, KafkaSink};
/// # use tidewire_core::sink::Sink;
/// // `{tree}` is replaced by the name of the tree.
/// let mut config = KafkaConfig::new("127.0.0.1:9092", "changes.{tree}");
/// config.delivery = KafkaDelivery::ExactlyOnce;
///
/// // Creating the sink validates the settings, but does not connect.
/// let sink = KafkaSink::new(config)?;
/// assert_eq!(sink.kind(), "kafka");
/// # Ok::<(), tidewire_connectors_base::InvalidSettings>(())
/// ```
pub struct KafkaSink {
    config: KafkaConfig,
    run: Option<KafkaRun>,
    guard: ColumnGuard,
    /// Audits the topic during the run.
    watch: Option<TopicWatch>,
    /// The last audit, which outlasts a run.
    audit: Arc<TopicAudits>,
    /// When a newer process last fenced this sink.
    fenced: Option<Instant>,
    memory: GuaranteeMemory,
    /// How far each topic must be readable for a listing of its keys.
    listing_ends: BTreeMap<Arc<str>, AwaitedEnds>,
    placement: Option<PlacementMemory>,
}

impl std::fmt::Debug for KafkaSink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KafkaSink").field("config", &self.config).finish_non_exhaustive()
    }
}

impl KafkaSink {
    /// Creates a sink. It does not contact the brokers or create a topic until it runs.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn new(config: KafkaConfig) -> Result<Self, InvalidSettings> {
        Ok(Self {
            config: config.validate()?,
            run: None,
            guard: ColumnGuard::default(),
            watch: None,
            audit: Arc::default(),
            fenced: None,
            memory: GuaranteeMemory::default(),
            listing_ends: BTreeMap::new(),
            placement: None,
        })
    }

    /// Makes the run believe that the topic had so many partitions until now.
    #[cfg(test)]
    pub(crate) fn believe_partitions(&mut self, count: u32) {
        let topic = &mut self.run().pipeline.out.topics[0];
        topic.partitions = count;
        topic.tracker.see_partitions(count);
    }

    /// The partitions that were counted last.
    #[cfg(test)]
    pub(crate) fn seen_partitions(&mut self) -> u32 {
        self.run().pipeline.out.topics[0].tracker.partitions()
    }

    /// Whether the run has yet to complete its sample of the topic.
    #[cfg(test)]
    pub(crate) fn is_sampling(&mut self) -> bool {
        self.run().pipeline.out.topics[0].sample.is_pending()
    }

    /// Creates a run that continues with what the earlier ones have learned.
    fn new_run(&mut self, ctx: &SinkContext) -> &mut KafkaRun {
        self.run.insert(KafkaRun::new(self.config.clone(), ctx.clone(), &self.memory))
    }

    #[cfg(test)]
    pub(crate) fn run(&mut self) -> &mut KafkaRun {
        self.watched_run().1
    }

    fn watched_run(&mut self) -> (Option<&mut TopicWatch>, &mut KafkaRun) {
        (self.watch.as_mut(), self.run.as_mut().expect("a run begins with resume"))
    }

    /// Returns the next page of keys, or the first one if `anew` is set.
    async fn list(&mut self, anew: bool, listing: Listing) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let run = self.run.as_mut().expect("a run begins with resume");
        let keys = run.keys(anew.then_some(listing), &mut self.listing_ends).await;
        if keys.as_ref().map_or_else(|error| error.kind() == SinkErrorKind::Config, Vec::is_empty) {
            self.listing_ends.clear();
        }
        keys
    }

    /// Refines an error. If the sink is fenced repeatedly while it holds its lease, a duplicate is running.
    fn judge<T>(&mut self, answer: Result<T, SinkError>) -> Result<T, SinkError> {
        answer.map_err(|error| {
            if error.is_destination_gone() && self.config.source.is_some() {
                // The pump would take all topics for empty, and start over without deleting the stale keys of the others.
                return SinkError::destination_changed(error.to_string());
            }
            if !faults::is_fenced(&error) {
                return match &self.run {
                    Some(run) => run.blame(error),
                    None => error,
                };
            }
            if let Some(patience) = self.run.as_ref().and_then(|run| run.transactions()?.has_outlasted()) {
                return faults::outlasted(patience);
            }
            let now = Instant::now();
            let before = self.fenced.replace(now);
            let again = before.is_some_and(|before| now.duration_since(before) < FENCED_AGAIN);
            if again { faults::fenced_again(&error) } else { error }
        })
    }
}

#[async_trait]
impl Sink for KafkaSink {
    fn kind(&self) -> &'static str {
        "kafka"
    }

    fn destination(&self) -> Option<String> {
        Some(format!("topic {} at {}", self.config.topic, self.config.brokers))
    }

    fn block_source(&self) -> Option<&str> {
        self.config.source.as_deref().filter(|_| self.config.has_events())
    }

    fn destination_for(&self, tree: &str) -> Option<String> {
        Some(format!("topic {} at {}", topic_names::of(&self.config.topic, tree), self.config.brokers))
    }

    fn delivers_while_idle(&self) -> bool {
        // After a takeover, a sink must watch for late requests even if it has nothing to deliver.
        self.config.resolved || !self.config.is_exactly_once() || self.config.format().hides_fields()
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.guard = ColumnGuard::of_keys(&self.config.format(), self.config.source.as_deref(), ctx);
        let (audit, mut placement) = (self.audit.clone(), self.placement.clone());
        let checks_writes =
            !self.config.is_exactly_once() && (!self.memory.has_checked_writes || ctx.restart.is_examining);
        let run = self.new_run(ctx);
        let position = run.resume(audit.clone(), &mut placement, checks_writes).await;
        self.watch = Some(TopicWatch::new(run.context(), audit));
        self.placement = placement;
        self.memory.has_checked_writes |= position.is_ok();
        self.judge(position)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.guard.check(&batch)?;
        let (watch, run) = self.watched_run();
        let written = TopicWatch::during(watch, run.write(&batch)).await;
        self.judge(written)
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        let (watch, run) = self.watched_run();
        let durable = TopicWatch::during(watch, run.durable()).await;
        self.judge(durable)
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let (watch, run) = self.watched_run();
        let durable = TopicWatch::during(watch, run.sync()).await;
        self.judge(durable)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.watch = None;
        if let Some(mut run) = self.run.take() {
            run.stop(&mut self.memory).await;
            if let Some(bytes) = run.context().deliveries.refused_batch() {
                properties::shrink_batches(&mut self.config, bytes);
            }
        }
        Ok(())
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        Some(self)
    }
}

/// The sink recognizes its topic by the last message that it delivered there.
#[async_trait]
impl StatefulSink for KafkaSink {
    fn state(&self) -> Bytes {
        self.run.as_ref().map(KafkaRun::state).unwrap_or_default()
    }

    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        self.run.as_ref()?.transactions()?.writer.snapshot()
    }

    fn is_checked_without_listing(&self) -> bool {
        // The run reports a refused listing itself, unless the topic was empty.
        true
    }

    async fn keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        self.list(after.is_none(), Listing::Live).await
    }

    async fn deleted_keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        self.list(after.is_none(), Listing::Deleted).await
    }

    fn loss_check(&self) -> LossCheck {
        // The source of a restored site may have forgotten that a hidden column was renamed, so an operator must look.
        if self.config.has_events() && self.config.format().hides_fields() {
            return LossCheck::Unknown;
        }
        LossCheck::Versions
    }

    fn stores_owner(&self) -> bool {
        self.config.is_exactly_once()
    }

    async fn claim(&mut self, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
        // Being fenced by an earlier takeover is no sign of a duplicate process.
        self.fenced = None;
        self.new_run(ctx).claim().await
    }

    fn reads_owner(&self) -> bool {
        self.config.is_exactly_once()
    }

    async fn read_owner(&mut self, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
        read_owner(self.new_run(ctx).context()).await
    }
}
