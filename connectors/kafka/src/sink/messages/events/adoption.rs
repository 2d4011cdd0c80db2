//! Compares the last messages of existing topics with those that the sink would send, before it sends any.
//!
//! Once the source has a position, a topic is checked again only if a setting changes that can alter its keys. Otherwise they
//! change only through migrations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};
use tidewire_connectors_base::internal::{
    EventEncoder, ExistingValues, MessageDifference, TableEncoder, event_topic_prefix,
};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;

use super::Events;
use super::last_events::{LastEvents, read_last_events};
use super::routes::TableRoute;
use crate::causes;
use crate::client::sharing::caller::CallerHandle;
use crate::config::{KafkaConfig, is_default};
use crate::partitioner::{murmur2, partition_of};
use crate::sink::context::RunContext;
use crate::sink::output::Output;

/// The notes with the topics at which the sink has halted, and with those that `sinks accept` has approved.
const REFUSED: &str = "refused_keys";
const ACCEPTED: &str = "accepted_keys";
/// The most topics that a halt names for one difference, or a notice as missing.
const SHOWN_TOPICS: usize = 5;
/// The most differences in a halt, for those that would reveal data and for the others.
const SHOWN_REVEALING: usize = 50;
const SHOWN_OTHERS: usize = 8;

/// Identifies a topic together with the encoding of its keys, so that a change of the encoding repeats the check. The result
/// is stored, so the settings that release 0.5 lacks count only if they differ from their defaults.
pub(super) fn hash_of(config: &KafkaConfig, topic: &str) -> u32 {
    let is_avro = config.schema_registry.is_some();
    let has_schemas = config.key_schemas_enable.or(config.schemas_enable) != Some(false);
    let prefix = config.topic_prefix.as_deref().filter(|prefix| *prefix != event_topic_prefix(&config.topic));
    let settings = [
        prefix.map(|prefix| json!({"topic_prefix": prefix})),
        config.decimals.filter(|it| !is_default(it)).map(|decimals| json!({"decimals": decimals})),
        config.times.filter(|it| !is_default(it)).map(|times| json!({"times": times})),
        config.outbox.as_ref().map(|outbox| json!({"outbox": [outbox.key, outbox.string_key]})),
    ];
    let given: String = settings.iter().flatten().map(Value::to_string).collect();
    murmur2(format!("{topic} {is_avro} {has_schemas}{given}").as_bytes())
}

/// Identifies what `sinks accept` approves for a topic, so that it never covers a column that the halt has not named. Other
/// differences do not count, because they can vary with each new message.
fn refusal_hash(config: &KafkaConfig, topic: &str, differences: &[(String, MessageDifference)]) -> u32 {
    let revealing = differences.iter().filter(|(_, difference)| difference.reveals_data);
    revealing.fold(hash_of(config, topic), |hash, (_, difference)| hash ^ murmur2(difference.text.as_bytes()))
}

/// Applies `sinks accept` to the topics of the last halt, and to no others.
pub(super) fn note_accepted_keys(run: &RunContext, adopted: &BTreeSet<u32>) {
    let mut accepted = &noted_topics(run, ACCEPTED) - adopted;
    // A refused topic is still among the adopted ones if it passed an earlier check, since a halt commits nothing.
    if run.ctx.restart.is_accepted {
        accepted.extend(noted_topics(run, REFUSED));
    }
    note_topics(run, ACCEPTED, &accepted);
}

/// Discards the results of earlier checks, because the configuration may have been corrected since.
pub(super) fn forget_checks(run: &RunContext, adopted: &mut BTreeSet<u32>) {
    adopted.clear();
    let notices = [&causes::DIFFERENT_VALUES, &causes::MISSING_TOPICS];
    for problem in run.ctx.findings.problems(&notices) {
        if notices.iter().any(|cause| problem.cause.as_deref() == Some(cause.id)) {
            run.ctx.findings.accept(&problem.id, &notices);
        }
    }
}

fn noted_topics(run: &RunContext, note: &str) -> BTreeSet<u32> {
    serde_json::from_str(&run.ctx.findings.note(note).unwrap_or_default()).unwrap_or_default()
}

fn note_topics(run: &RunContext, note: &str, topics: &BTreeSet<u32>) {
    let text = serde_json::to_string(topics).ok().filter(|_| !topics.is_empty());
    run.ctx.findings.set_note(note, text.as_deref());
}

impl Events {
    /// Returns each unchecked topic of the new routes and of `needed`, with its routes from the oldest on. A new pipeline
    /// also gets the topics that may have Debezium's logical messages, which have no routes.
    pub(super) fn unchecked_routes(
        &mut self,
        run: &RunContext,
        adopted: &BTreeSet<u32>,
        needed: &BTreeSet<u64>,
    ) -> BTreeMap<Arc<str>, Vec<u64>> {
        let mut unchecked = BTreeMap::<_, Vec<_>>::new();
        for route in needed | &self.routes.added.clone().collect() {
            let topic = &self.routes.get(route).topic;
            if !adopted.contains(&hash_of(&run.config, topic)) {
                unchecked.entry(topic.clone()).or_default().push(route);
            }
        }
        if self.routes.expected_topics.is_some() {
            // A router that changes the start of the tables' topics also changes that of the messages.
            let prefixes =
                run.config.topic_prefix.as_deref().into_iter().chain([event_topic_prefix(&run.topic)]);
            let topics =
                prefixes.filter(|prefix| !prefix.is_empty()).map(|prefix| format!("{prefix}.message"));
            for topic in topics.filter(|topic| self.routes.table_in(topic).is_none()) {
                unchecked.entry(topic.into()).or_default();
            }
        }
        unchecked
    }

    /// Fails if a consumer of one of these topics would see a difference. This creates and registers nothing.
    pub(super) async fn check_topics(
        &mut self,
        Output { run, topics: own_topics, .. }: &Output,
        adopted: &mut BTreeSet<u32>,
        routes: BTreeMap<Arc<str>, Vec<u64>>,
    ) -> Result<(), SinkError> {
        if routes.is_empty() {
            return Ok(());
        }
        let (message_topics, topics) = routes.keys().cloned().partition(|topic| routes[topic].is_empty());
        let mut found = last_events(run, topics).await?;
        found.retain(|_, last| last.key.is_some() || last.is_forbidden);
        let expected = self.routes.expected_topics.iter().flatten();
        let missing: Vec<_> = expected.filter(|topic| !found.contains_key(*topic)).cloned().collect();
        let (accepted, mut refused, mut differences) =
            (noted_topics(run, ACCEPTED), BTreeSet::new(), Vec::new());
        for (topic, last) in &mut found {
            // The values in a topic that the sink has written change only if the operator changes its settings.
            if own_topics.iter().any(|own| own.is_used() && own.tracker.name == *topic) {
                last.values = ExistingValues::default();
            }
            if let headers @ [_, ..] = &last.values.trace_headers()[..] {
                tracing::warn!(%topic, ?headers, "the topic has trace headers, and the sink continues no traces");
            }
            #[cfg(feature = "avro")]
            self.find_schemas(run, &routes[topic], last).await?;
            let compared = routes[topic].iter().map(|route| differences_of(self.routes.get(*route), last));
            let compared = of_shared_topic(compared.collect());
            let hash = refusal_hash(&run.config, topic, &compared);
            if !compared.is_empty() && !accepted.contains(&hash) {
                for (_, MessageDifference { text, .. }) in &compared {
                    tracing::warn!(%topic, difference = %text, "the topic's next messages would differ");
                }
                refused.insert(hash);
                differences.extend(compared);
            }
        }
        note_topics(run, REFUSED, &refused);
        if !refused.is_empty() {
            run.ctx.findings.store_now().await?;
            return Err(different_messages(&run.ctx, refused.len(), differences));
        }
        check_logical_messages(run, message_topics, &accepted).await?;
        if !missing.is_empty() {
            let examples = missing[..missing.len().min(SHOWN_TOPICS)].join(", ");
            run.ctx
                .findings
                .raise(&causes::MISSING_TOPICS, &[("count", &missing.len()), ("examples", &examples)]);
        }
        // The next commit keeps the check from being repeated.
        run.ctx.findings.store_now().await?;
        adopted.extend(found.keys().map(|topic| hash_of(&run.config, topic)));
        Ok(())
    }

    /// Looks up the schemas of these routes and of their topic's last value, and registers nothing.
    #[cfg(feature = "avro")]
    async fn find_schemas(
        &mut self,
        run: &RunContext,
        routes: &[u64],
        last: &mut LastEvents,
    ) -> Result<(), SinkError> {
        for route in routes {
            self.find_schema_ids(run, *route, false).await?;
        }
        let id = last.values.value.as_deref().and_then(tidewire_connectors_base::internal::schema_id);
        if let Some((registry, id)) = run.config.schema_registry.as_ref().zip(id) {
            let client = self.registry.client(&run.config, registry, &run.ctx.tasks).await?;
            last.values.avro_schema = crate::sink::messages::registry::schema_with_id(client, id).await?;
        }
        Ok(())
    }
}

async fn last_events(
    run: &RunContext,
    topics: Vec<Arc<str>>,
) -> Result<BTreeMap<Arc<str>, LastEvents>, SinkError> {
    if topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let config = run.config.clone();
    run.clients.run(move |caller: &CallerHandle| read_last_events(&config, &topics, caller)).await
}

/// Fails if one of these topics has logical messages, unless the operator has accepted that they end.
async fn check_logical_messages(
    run: &RunContext,
    topics: Vec<Arc<str>>,
    accepted: &BTreeSet<u32>,
) -> Result<(), SinkError> {
    for topic in topics {
        let hash = hash_of(&run.config, &topic);
        // The sink never writes to this topic, so it may have no rights on it. Kafka then hides whether it exists.
        let last = match last_events(run, vec![topic.clone()]).await {
            Ok(mut found) => found.remove(&topic).unwrap_or_default(),
            Err(error) if error.kind() == SinkErrorKind::Config => LastEvents::forbidden(),
            Err(error) => return Err(error),
        };
        if last.is_forbidden {
            tracing::warn!(%topic, "cannot read the topic to check for Debezium's logical messages");
        } else if last.may_be_logical_message() && !accepted.contains(&hash) {
            note_topics(run, REFUSED, &[hash].into());
            run.ctx.findings.store_now().await?;
            let SinkContext { sink, tree, .. } = &run.ctx;
            let message = format!(
                "topic {topic} has logical messages, which Debezium sends for pg_logical_emit_message and this sink \
                 does not; if a consumer needs them, keep Debezium until they are written to an outbox table \
                 instead; to continue without them, run `tidewire sinks accept {sink} --tree {tree}`"
            );
            return Err(SinkError::new(SinkErrorKind::Config, message));
        }
    }
    Ok(())
}

/// Returns each difference, after the names of the topic and the table.
fn differences_of(route: &TableRoute, last: &LastEvents) -> Vec<(String, MessageDifference)> {
    let (key, values) = match &route.encoder {
        _ if last.is_forbidden => {
            (Some("the sink cannot compare the keys; grant Read on the topic".to_owned()), Vec::new())
        }
        TableEncoder::Debezium(encoder) => {
            (key_difference(route, encoder, last), encoder.value_differences(&last.values))
        }
        TableEncoder::Exact(_) => {
            let text = "its messages do not have the format \"exact\"; Debezium's need format = \"debezium\"";
            let is_exact = last.values.header_names.iter().any(|name| name == super::ID_HEADER);
            ((!is_exact && last.values.value.is_some()).then(|| text.to_owned()), Vec::new())
        }
    };
    let (key, values) = (key.map(|text| MessageDifference { text, reveals_data: false }), values.into_iter());
    let values = values.map(|it| MessageDifference { text: format!("the values differ: {}", it.text), ..it });
    let place = format!("{} of table {}", route.topic, route.table);
    let on_one_line =
        |it: MessageDifference| MessageDifference { text: it.text.replace(char::is_control, " "), ..it };
    key.into_iter().chain(values).map(|difference| (place.clone(), on_one_line(difference))).collect()
}

/// Combines the differences of the tables that share a topic. Its last message belongs to the one that it fits best. The
/// others cannot be compared, so any further column of theirs may be one that should be hidden.
fn of_shared_topic(mut tables: Vec<Vec<(String, MessageDifference)>>) -> Vec<(String, MessageDifference)> {
    tables.sort_by_key(Vec::len);
    let mut combined = Vec::<(String, MessageDifference)>::new();
    for (at, differences) in tables.into_iter().enumerate() {
        for (place, difference) in differences.into_iter().filter(|(_, it)| at == 0 || it.reveals_data) {
            if !combined.iter().any(|(_, known)| *known == difference) {
                combined.push((place, difference));
            }
        }
    }
    combined
}

fn key_difference(route: &TableRoute, encoder: &EventEncoder, last: &LastEvents) -> Option<String> {
    let (place, key) = last.key.as_ref()?;
    // The registry's explanation says more than two IDs.
    let unregistered =
        route.unregistered_key.clone().filter(|_| key.as_ref().is_some_and(|key| key.starts_with(&[0])));
    let difference = unregistered.or_else(|| encoder.key_difference(key.as_deref()));
    difference.map(|text| format!("its last key differs, so rows could change partitions: {text}")).or_else(|| {
        let (found, own) = (place.partition, partition_of(key.as_ref()?, last.partitions));
        (found != own).then(|| {
            format!(
                "its last key is in partition {found}, but Kafka's default partitioner chooses {own}; either \
                 partitions were added since, or the former producer routed messages in a way that this sink cannot"
            )
        })
    })
}

/// Returns the halt. It starts with the differences that would reveal data, which cannot be taken back.
fn different_messages(
    SinkContext { sink, tree, .. }: &SinkContext,
    topics: usize,
    differences: Vec<(String, MessageDifference)>,
) -> SinkError {
    let mut places = BTreeMap::<_, Vec<_>>::new();
    for (place, MessageDifference { text, reveals_data }) in differences {
        places.entry((reveals_data, text)).or_default().push(place);
    }
    let mut shown = Vec::new();
    for (is_revealing, most) in [(true, SHOWN_REVEALING), (false, SHOWN_OTHERS)] {
        let kind = places.iter().filter(|((reveals_data, _), _)| *reveals_data == is_revealing);
        shown.extend(kind.take(most).map(|((_, text), places)| {
            let (named, rest) = places.split_at(places.len().min(SHOWN_TOPICS));
            let rest = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
            format!("topic {}{rest}: {text}", named.join(", "))
        }));
    }
    if shown.len() < places.len() {
        shown.push(format!("the log has {} further differences", places.len() - shown.len()));
    }
    let hint =
        if places.keys().any(|(reveals_data, _)| *reveals_data) { ", such as exclude_fields," } else { "" };
    let message = format!(
        "the messages of this sink do not match those in {topics} of its topics ({}); nothing was sent there; correct \
         the settings{hint} and send SIGHUP, or run `tidewire sinks accept {sink} --tree {tree}` to send the new \
         messages anyway",
        shown.join(". "),
    );
    SinkError::new(SinkErrorKind::Config, message)
}
