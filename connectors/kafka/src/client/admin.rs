//! Admin requests, which create topics and read their settings. These calls block, so they run on the blocking thread
//! pool.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, ResourceSpecifier, TopicReplication, TopicResult};
use rdkafka::client::DefaultClientContext;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use tidewire_core::error::{SinkError, SinkErrorKind};

#[cfg(feature = "kafka-full")]
use super::login::admin_connection::AdminConnection;
use super::lookup::SLICE;
use super::sharing::caller::CallerHandle;
use super::topic_settings::{COMPACT, PROGRESS, TopicContents, TopicSettings};
use super::{faults, properties};
use crate::config::KafkaConfig;

/// The replicas of a new topic, if there are that many brokers.
const REPLICAS: usize = 3;
/// The replication factor that leaves the choice to the brokers.
const BROKERS_DEFAULT: i32 = -1;

/// How long tombstones are assumed to last if a compacted topic has no setting for that. It is short, so that a source
/// examines its gaps unless it has kept up.
const UNSTATED_TOMBSTONE_MS: u64 = 5_000;

/// How long to wait for the settings of a topic.
const SETTINGS_TIME: Duration = Duration::from_secs(5);
/// How often the settings are requested. The client reports a refusal and a temporary error in the same way.
const LOOKUPS: usize = 3;
/// How many short requests for settings may stay unanswered in a row.
const SHORT_REQUESTS: u32 = 5;
/// How long to wait for a topic to be created.
const CREATION_TIME: Duration = Duration::from_secs(10);

pub(crate) enum Admin {
    Client(AdminClient<DefaultClientContext>),
    /// Used with `OAUTHBEARER`, which the admin client does not support.
    #[cfg(feature = "kafka-full")]
    Connection(std::cell::RefCell<AdminConnection>),
}

impl Admin {
    /// Returns no settings if the brokers refuse or do not support the request. Fails if they do not respond.
    fn topic_settings(&self, topic: &str) -> Result<BTreeMap<String, String>, String> {
        self.topic_settings_within(topic, SETTINGS_TIME)
    }

    /// A connection with `OAUTHBEARER` has its own timeout.
    fn topic_settings_within(
        &self,
        topic: &str,
        timeout: Duration,
    ) -> Result<BTreeMap<String, String>, String> {
        match self {
            Self::Client(client) => {
                let options = AdminOptions::new().request_timeout(Some(timeout));
                let resource = ResourceSpecifier::Topic(topic);
                let request = client.describe_configs([&resource], &options);
                let entries = match futures::executor::block_on(request) {
                    Ok(results) => results.into_iter().flatten().flat_map(|resource| resource.entries),
                    Err(KafkaError::AdminOp(
                        Code::TopicAuthorizationFailed
                        | Code::ClusterAuthorizationFailed
                        | Code::UnsupportedFeature
                        | Code::UnsupportedVersion,
                    )) => return Ok(BTreeMap::new()),
                    Err(error) => return Err(error.to_string()),
                };
                Ok(entries.filter_map(|entry| Some((entry.name, entry.value?))).collect())
            }
            #[cfg(feature = "kafka-full")]
            Self::Connection(connection) => {
                connection.borrow_mut().topic_settings(topic).map_err(|error| error.to_string())
            }
        }
    }

    /// Returns the replication factor for a new topic, unless the brokers' default is known to be as high.
    fn raised_replication(&self) -> Option<i32> {
        let wanted = |brokers: usize| i32::try_from(brokers.min(REPLICAS)).ok().filter(|count| *count > 1);
        match self {
            Self::Client(client) => {
                // Naming a topic could create it with the brokers' defaults.
                let metadata = client.inner().fetch_metadata(None, CREATION_TIME).ok();
                let Some(brokers) = metadata.as_ref().map(|metadata| metadata.brokers()) else {
                    return wanted(REPLICAS);
                };
                let (wanted, resource) = (wanted(brokers.len())?, ResourceSpecifier::Broker(brokers[0].id()));
                let options = AdminOptions::new().request_timeout(Some(SETTINGS_TIME));
                let described = futures::executor::block_on(client.describe_configs([&resource], &options));
                let default = described.into_iter().flatten().flatten().find_map(|broker| {
                    broker.get("default.replication.factor")?.value.as_ref()?.parse::<i32>().ok()
                });
                default.is_none_or(|default| default < wanted).then_some(wanted)
            }
            #[cfg(feature = "kafka-full")]
            Self::Connection(connection) => {
                wanted(connection.borrow_mut().count_brokers().unwrap_or(REPLICAS))
            }
        }
    }

    fn is_usable(&self) -> bool {
        match self {
            // It reconnects by itself.
            Self::Client(_) => true,
            #[cfg(feature = "kafka-full")]
            Self::Connection(connection) => connection.borrow_mut().is_alive(),
        }
    }

    fn create_topics(&self, new: &[NewTopic<'_>]) -> KafkaResult<Vec<TopicResult>> {
        match self {
            Self::Client(client) => {
                let timeout = Some(CREATION_TIME);
                let options = AdminOptions::new().request_timeout(timeout).operation_timeout(timeout);
                futures::executor::block_on(client.create_topics(new, &options))
            }
            #[cfg(feature = "kafka-full")]
            Self::Connection(connection) => connection.borrow_mut().create_topics(new).map_err(|error| {
                tracing::debug!(%error, "the topics were not created");
                KafkaError::AdminOp(Code::BrokerTransportFailure)
            }),
        }
    }
}

/// When the brokers delete the messages of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retention {
    /// The last message of each key is kept forever.
    Forever,
    /// Messages expire after this many milliseconds.
    Millis(u64),
    /// Messages are deleted when a partition exceeds a size.
    BySize,
}

/// Returns the retention of a topic, or `None` if the brokers do not reveal it.
pub(crate) fn retention(config: &KafkaConfig, topic: &str, caller: &CallerHandle) -> Option<Retention> {
    retention_in(&with_admin(config, caller, |admin| admin.topic_settings(topic)).ok()?.ok()?)
}

/// Whether a topic may keep old values forever.
pub(crate) fn keeps_values(config: &KafkaConfig, topic: &str, caller: &CallerHandle) -> bool {
    let Ok(Ok(settings)) = with_admin(config, caller, |admin| admin.topic_settings(topic)) else {
        return true;
    };
    has_policy(&settings, COMPACT.1) != Some(false) || retention_in(&settings) == Some(Retention::Forever)
}

/// Returns the settings of each topic, which are empty if the brokers do not reveal them. Returns `None` if the brokers
/// do not respond, and soon after `has_ended` becomes true.
pub(crate) fn settings_of(
    config: &KafkaConfig,
    topics: &[&str],
    has_ended: impl Fn() -> bool,
) -> Option<Vec<BTreeMap<String, String>>> {
    let admin = connect(config).ok()?;
    let look_up = |topic: &&str| {
        for _ in 0..LOOKUPS {
            let settings = (1..=SHORT_REQUESTS)
                .take_while(|_| !has_ended())
                // Each attempt waits longer, so that a slow broker is checked too.
                .find_map(|attempt| admin.topic_settings_within(topic, SLICE * attempt).ok())?;
            if !settings.is_empty() {
                return Some(settings);
            }
        }
        Some(BTreeMap::new())
    };
    topics.iter().map(look_up).collect()
}

/// Returns whether a replica that lacks acknowledged messages may become the leader.
pub(crate) fn allows_unclean_elections(settings: &BTreeMap<String, String>) -> bool {
    settings.get("unclean.leader.election.enable").is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Returns whether `cleanup.policy` includes a policy, or `None` if the brokers do not reveal it. A topic without any
/// cleanup has an empty list in Kafka, and `none` in Redpanda.
fn has_policy(settings: &BTreeMap<String, String>, policy: &str) -> Option<bool> {
    Some(settings.get(COMPACT.0)?.to_ascii_lowercase().contains(policy))
}

/// Returns a limit of time or size. No limit, which is written as a negative or the largest number, becomes `u64::MAX`.
fn limit(settings: &BTreeMap<String, String>, name: &str) -> Option<u64> {
    let value: i128 = settings.get(name)?.trim().parse().ok()?;
    Some(u64::try_from(value).ok().filter(|_| value < i128::from(i64::MAX)).unwrap_or(u64::MAX))
}

pub(crate) fn retention_in(settings: &BTreeMap<String, String>) -> Option<Retention> {
    if !has_policy(settings, "delete")? {
        return Some(Retention::Forever);
    }
    Some(match (limit(settings, "retention.bytes"), limit(settings, "retention.ms")) {
        (Some(u64::MAX), Some(u64::MAX)) => Retention::Forever,
        (Some(u64::MAX), Some(millis)) => Retention::Millis(millis),
        // A limit that the brokers leave out may still exist.
        _ => Retention::BySize,
    })
}

/// Returns whether the brokers compact a topic, or `None` if they do not reveal it.
pub(crate) fn is_compacted(config: &KafkaConfig, topic: &str) -> Option<bool> {
    let settings = connect(config).ok()?.topic_settings(topic).ok()?;
    has_policy(&settings, COMPACT.1)
}

/// Returns how long compaction keeps tombstones, or `None` if the brokers do not reveal it.
///
/// # Errors
/// Fails if the brokers do not respond.
pub(crate) fn tombstone_retention(
    config: &KafkaConfig,
    topic: &str,
    caller: &CallerHandle,
) -> Result<Option<Retention>, String> {
    let request = || {
        let settings = with_admin(config, caller, |admin| admin.topic_settings(topic))
            .map_err(|error| error.to_string())??;
        Ok(tombstone_retention_in(&settings))
    };
    (0..LOOKUPS).find_map(|_| request().transpose()).transpose()
}

/// Like [`tombstone_retention`], but with short requests, so that it returns soon after the caller is gone.
/// Returns `None` after any failure.
pub(crate) fn quick_tombstone_retention(
    config: &KafkaConfig,
    topic: &str,
    caller: &CallerHandle,
) -> Option<Retention> {
    let look_up = |admin: &Admin| {
        let request = |_| admin.topic_settings_within(topic, SLICE).ok();
        let mut answers = (0..LOOKUPS).take_while(|_| !caller.is_gone()).filter_map(request).peekable();
        answers.peek().ok_or(())?;
        Ok::<_, ()>(answers.find_map(|settings| tombstone_retention_in(&settings)))
    };
    with_admin(config, caller, look_up).ok()?.ok()?
}

fn tombstone_retention_in(settings: &BTreeMap<String, String>) -> Option<Retention> {
    if !has_policy(settings, COMPACT.1)? {
        return Some(Retention::Forever);
    }
    // Redpanda keeps tombstones without a limit by default. That is not `Forever`, which says that nothing is compacted.
    Some(Retention::Millis(limit(settings, "delete.retention.ms").unwrap_or(UNSTATED_TOMBSTONE_MS)))
}

/// Connects the caller's admin client ahead of its first request, which will report any failure.
pub(crate) fn connect_early(config: &KafkaConfig, topic: &str, caller: &CallerHandle) {
    // The client connects to the controller only once it has a request for it, so this one may time out.
    let ask = |admin: &Admin| match (admin, admin.topic_settings_within(topic, SLICE)) {
        (Admin::Client(_), _) => Ok(()),
        #[cfg(feature = "kafka-full")]
        (Admin::Connection(_), answer) => answer.map(drop),
    };
    drop(with_admin::<(), String>(config, caller, ask));
}

/// Creates those of the topics that do not exist by now, with as few requests as the brokers allow.
///
/// # Errors
/// Fails if the brokers refuse or do not respond.
pub(crate) fn create(
    config: &KafkaConfig,
    topics: &[&str],
    contents: TopicContents,
    caller: &CallerHandle,
) -> Result<(), SinkError> {
    let partitions = config.partitions.map_or(-1, |count| i32::try_from(count).unwrap_or(i32::MAX));
    let choices = contents.settings(config);
    let create = |admin: &Admin| {
        first_accepted(admin, config, choices, |replicas, defaults| {
            let mut settings: BTreeMap<&str, &str> = defaults.iter().copied().collect();
            settings.extend(config.topic_config.iter().map(|(name, value)| (name.as_str(), value.as_str())));
            let new = topics.iter().map(|topic| {
                let new = NewTopic::new(topic, partitions, TopicReplication::Fixed(replicas));
                settings.iter().fold(new, |new, (name, value)| new.set(name, value))
            });
            request_in_parts(admin, &new.collect::<Vec<_>>())
        })
    };
    with_admin(config, caller, create)?.map_err(|(topic, error)| match error {
        KafkaError::AdminOp(Code::InvalidConfig) if !config.topic_config.is_empty() => {
            let names: Vec<&str> = config.topic_config.keys().map(String::as_str).collect();
            let message = format!(
                "cannot create topic {topic}: the brokers reject a name or value in topic_config ({}); correct it",
                names.join(", ")
            );
            SinkError::new(SinkErrorKind::Config, message)
        }
        error if is_refusal(&error) && choices.len() > 1 => {
            let what = format!(
                "topic {topic} so that it keeps every key (if keys may expire from it, set \
                 topic_config = {{ \"cleanup.policy\" = \"delete\" }})"
            );
            faults::not_created(&what, &error)
        }
        error => faults::not_created(&format!("topic {topic}"), &error),
    })
}

/// Creates the compacted topic for the position of a sink, unless it exists by now.
///
/// # Errors
/// Fails if the brokers refuse or do not respond.
pub(crate) fn create_progress(
    config: &KafkaConfig,
    topic: &str,
    caller: &CallerHandle,
) -> Result<(), SinkError> {
    let create = |admin: &Admin| {
        first_accepted(admin, config, PROGRESS, |replicas, settings| {
            let new = NewTopic::new(topic, 1, TopicReplication::Fixed(replicas));
            request(admin, &[settings.iter().fold(new, |new, (name, value)| new.set(name, value))])
        })
    };
    with_admin(config, caller, create)?.map_err(|(_, error)| {
        let what = format!("the progress topic {topic} with one partition and cleanup.policy=compact");
        faults::not_created(&what, &error)
    })
}

/// Calls `create` with a replication factor and each choice of settings, until the brokers accept one. The last resort
/// is their own replication factor, which a hosted service may insist on.
fn first_accepted(
    admin: &Admin,
    config: &KafkaConfig,
    choices: &[TopicSettings],
    create: impl Fn(i32, TopicSettings) -> Result<(), (String, KafkaError)>,
) -> Result<(), (String, KafkaError)> {
    let factors = match config.replication {
        Some(given) => vec![given.into()],
        None => admin.raised_replication().into_iter().chain([BROKERS_DEFAULT]).collect(),
    };
    let mut result = Ok(());
    for (replicas, settings) in factors.iter().flat_map(|factor| choices.iter().map(move |it| (*factor, *it)))
    {
        result = create(replicas, settings);
        if !result.as_ref().is_err_and(|(_, error)| is_refusal(error)) {
            break;
        }
    }
    result
}

/// Whether the brokers may accept a topic with other settings.
fn is_refusal(error: &KafkaError) -> bool {
    matches!(error, KafkaError::AdminOp(Code::PolicyViolation | Code::InvalidConfig | Code::InvalidRequest))
}

/// Makes a request with the caller's admin client, which is kept unless the request fails.
fn with_admin<T, E>(
    config: &KafkaConfig,
    caller: &CallerHandle,
    request: impl FnOnce(&Admin) -> Result<T, E>,
) -> Result<Result<T, E>, SinkError> {
    let mut kept = caller.clients.admin.lock();
    let admin = kept.take().filter(Admin::is_usable).map_or_else(|| connect(config), Ok)?;
    let result = request(&admin);
    *kept = result.is_ok().then_some(admin);
    Ok(result)
}

fn connect(config: &KafkaConfig) -> Result<Admin, SinkError> {
    #[cfg(feature = "kafka-full")]
    if let Some(oauth) = &config.oauth {
        return Ok(Admin::Connection(AdminConnection::open(config, oauth)?.into()));
    }
    properties::plain(config)?
        // Nothing would take the statistics from its queue.
        .remove("statistics.interval.ms")
        .create()
        .map(Admin::Client)
        .map_err(|error| faults::refused("creating the admin client", &error))
}

/// Like [`request`], but halves a request that the brokers refuse. Kafka creates at most 10,000 partitions at once, and
/// reports more as a violation of its policy. The count is unknown here if the brokers choose it.
fn request_in_parts(admin: &Admin, new: &[NewTopic<'_>]) -> Result<(), (String, KafkaError)> {
    match request(admin, new) {
        Err((_, KafkaError::AdminOp(Code::PolicyViolation))) if new.len() > 1 => {
            new.chunks(new.len().div_ceil(2)).try_for_each(|half| request_in_parts(admin, half))
        }
        result => result,
    }
}

/// Creates at least one topic. An error names the first that was not created.
fn request(admin: &Admin, new: &[NewTopic<'_>]) -> Result<(), (String, KafkaError)> {
    for result in admin.create_topics(new).map_err(|error| (new[0].name.to_owned(), error))? {
        match result {
            Ok(name) => tracing::info!(topic = name, "created the topic"),
            Err((_, Code::TopicAlreadyExists)) => {}
            Err((name, code)) => return Err((name, KafkaError::AdminOp(code))),
        }
    }
    Ok(())
}
