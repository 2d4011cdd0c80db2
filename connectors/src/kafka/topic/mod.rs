//! The destination topic: looks up its partition count and creates it. These calls block, so they run on the
//! blocking thread pool.

pub(super) mod continuity;
pub(super) mod key_page;
pub(super) mod name;
pub(super) mod reader;
pub(super) mod state;

use std::time::Duration;

use rdkafka::ClientContext;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, ResourceSpecifier, TopicReplication};
use rdkafka::client::{Client, DefaultClientContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use tidewire_core::error::{SinkError, SinkErrorKind};

use super::config::KafkaConfig;
use super::{client, faults};

/// The timeout of one request to the brokers. It can be repeated, and connecting continues in the meantime.
pub(super) const SLICE: Duration = Duration::from_secs(1);

/// The segment size of the progress topic: 16 MiB, so that it is compacted soon.
const SEGMENT_BYTES: &str = "16777216";

/// How long to wait for the settings of a topic.
const SETTINGS_TIME: Duration = Duration::from_secs(5);

/// The brokers' answer about a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TopicLookup {
    /// The topic exists and has this many partitions.
    Partitions(u32),
    /// It does not exist.
    Missing,
    /// Not known now; asking again may help.
    Unsettled(RDKafkaErrorCode),
}

/// Asks for a topic, for a second at most.
///
/// # Errors
/// When asking again cannot help.
pub(super) fn look<C: ClientContext>(client: &Client<C>, topic: &str) -> Result<TopicLookup, SinkError> {
    let metadata = match client.fetch_metadata(Some(topic), SLICE) {
        Ok(metadata) => metadata,
        Err(error) => {
            let code = error.rdkafka_error_code().unwrap_or(RDKafkaErrorCode::Unknown);
            let hopeless = faults::kind_of(code) == SinkErrorKind::Config;
            let asked = format!("looking up topic {topic}");
            return if hopeless {
                Err(faults::refused(&asked, &error))
            } else {
                Ok(TopicLookup::Unsettled(code))
            };
        }
    };
    let Some(found) = metadata.topics().iter().find(|found| found.name() == topic) else {
        return Ok(TopicLookup::Missing);
    };
    match found.error().map(RDKafkaErrorCode::from) {
        None => {}
        Some(RDKafkaErrorCode::UnknownTopicOrPartition | RDKafkaErrorCode::UnknownTopic) => {
            return Ok(TopicLookup::Missing);
        }
        Some(code) if faults::kind_of(code) == SinkErrorKind::Config => {
            let asked = format!("looking up topic {topic}");
            return Err(faults::refused(&asked, &KafkaError::MetadataFetch(code)));
        }
        Some(code) => return Ok(TopicLookup::Unsettled(code)),
    }
    let partitions = u32::try_from(found.partitions().len()).unwrap_or(0);
    Ok(if partitions == 0 { TopicLookup::Missing } else { TopicLookup::Partitions(partitions) })
}

/// How long a topic keeps each message, in milliseconds; None if that is not known, or depends on how many there are.
pub(super) fn keeps_for(config: &KafkaConfig, topic: &str) -> Option<u64> {
    let admin: AdminClient<DefaultClientContext> = client::plain(config).ok()?.create().ok()?;
    let options = AdminOptions::new().request_timeout(Some(SETTINGS_TIME));
    let of_topic = ResourceSpecifier::Topic(topic);
    let asked = admin.describe_configs([&of_topic], &options);
    let settings = futures::executor::block_on(asked).ok()?.pop()?.ok()?;
    let value = |name| settings.get(name)?.value.as_deref();
    match (value("cleanup.policy")?.contains("delete"), value("retention.bytes")?) {
        (false, _) => Some(u64::MAX),
        // A negative time is for ever.
        (true, "-1") => Some(u64::try_from(value("retention.ms")?.parse::<i64>().ok()?).unwrap_or(u64::MAX)),
        (true, _) => None,
    }
}

/// Creates the topic of a sink; it is no error if it exists by now.
///
/// # Errors
/// When the brokers refuse or do not answer.
pub(super) fn create(config: &KafkaConfig, topic: &str) -> Result<(), SinkError> {
    let partitions = config.partitions.map_or(-1, |count| i32::try_from(count).unwrap_or(i32::MAX));
    create_new(config, NewTopic::new(topic, partitions, replication(config)))
}

/// Creates the topic for the position of a sink: one partition, of which little more than the last record is kept.
///
/// # Errors
/// When the brokers refuse or do not answer.
pub(super) fn create_progress(config: &KafkaConfig, topic: &str) -> Result<(), SinkError> {
    let new = NewTopic::new(topic, 1, replication(config));
    create_new(config, new.set("cleanup.policy", "compact").set("segment.bytes", SEGMENT_BYTES))
}

fn replication(config: &KafkaConfig) -> TopicReplication<'static> {
    TopicReplication::Fixed(config.replication.map_or(-1, i32::from))
}

fn create_new(config: &KafkaConfig, new: NewTopic<'_>) -> Result<(), SinkError> {
    let what = format!("creating topic {}", new.name);
    let refused = |error: &KafkaError| faults::refused(&what, error);
    let admin: AdminClient<DefaultClientContext> =
        client::plain(config)?.create().map_err(|error| refused(&error))?;
    let patience = Some(Duration::from_secs(10));
    let options = AdminOptions::new().request_timeout(patience).operation_timeout(patience);
    let answers = futures::executor::block_on(admin.create_topics([&new], &options));
    for answer in answers.map_err(|error| refused(&error))? {
        match answer {
            Ok(name) => tracing::info!(topic = name, "created the topic"),
            Err((_, RDKafkaErrorCode::TopicAlreadyExists)) => {}
            Err((_, code)) => return Err(refused(&KafkaError::AdminOp(code))),
        }
    }
    Ok(())
}
