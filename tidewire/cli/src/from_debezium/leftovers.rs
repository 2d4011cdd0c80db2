//! Accounts for the options that have no setting: those that must keep their default, those whose effect ends with the
//! switch, those that are irrelevant, and unknown ones.

use super::options::{Options, WORKER};
use super::report::shown_name;

/// Options for which Tidewire has only these values.
const FIXED: [(&str, &[&str]); 13] = [
    ("hstore.handling.mode", &["json"]),
    ("include.unknown.datatypes", &["false"]),
    ("interval.handling.mode", &["numeric"]),
    ("money.fraction.digits", &["2"]),
    ("provide.transaction.metadata", &["false"]),
    ("skip.messages.without.change", &["false"]),
    (
        "snapshot.mode",
        &[
            "initial",
            "no_data",
            "schema_only",
            "never",
            "when_needed",
            "always",
            "exported",
            "configuration_based",
            "custom",
        ],
    ),
    ("source.struct.version", &["v2"]),
    ("sourceinfo.struct.maker", &["io.debezium.connector.postgresql.PostgresSourceInfoStructMaker"]),
    ("toasted.value.placeholder", &["__debezium_unavailable_value"]),
    ("topic.naming.strategy", &["io.debezium.schema.SchemaTopicNamingStrategy"]),
    ("topic.selection.strategy", &["topic_per_schema"]),
    ("unavailable.value.placeholder", &["__debezium_unavailable_value"]),
];

const UNSUPPORTED: [(&str, &str); 2] = [
    ("message.key.columns", "Tidewire's key is always the primary key, or else a unique index."),
    (
        "slot.stream.params",
        "Tidewire passes no parameters to the plugin. Remove this option unless they select tables.",
    ),
];

/// Options whose effect ends, each with the values that have no effect, and what the operator should know.
const ENDING: [(&str, &[&str], &str); 13] = [
    (
        "heartbeat.interval.ms",
        &["0"],
        "The heartbeat topic gets no more messages. The slot advances without them.",
    ),
    ("heartbeat.action.query", &[], "Tidewire does not run heartbeat.action.query."),
    ("database.initial.statements", &[], "Tidewire does not run database.initial.statements."),
    ("errors.tolerance", &["none"], HALTS),
    ("event.processing.failure.handling.mode", &["fail"], HALTS),
    ("flush.lsn.source", &["true"], CONFIRMS),
    ("lsn.flush.mode", &["connector", "connector_and_driver"], CONFIRMS),
    (
        "notification.enabled.channels",
        &[],
        "Debezium's notifications end. Use `tidewire sources list` instead.",
    ),
    ("signal.data.collection", &[], SIGNALS),
    ("signal.enabled.channels", &["source"], SIGNALS),
    ("replica.identity.autoset.values", &[], "Tidewire does not set the replica identity of a new table."),
    (
        "snapshot.select.statement.overrides",
        &[],
        "A later copy sends all published rows and columns, regardless of snapshot.select.statement.overrides.",
    ),
    ("openlineage.integration.enabled", &["false"], "Tidewire reports nothing to OpenLineage."),
];
const HALTS: &str = "Tidewire never skips an event that it cannot send. It halts until you remove the cause.";
const CONFIRMS: &str =
    "Tidewire advances the slot itself. It first repeats everything since the slot's confirmed position.";
pub(super) const TRACES_END: &str = "Tracing ends, so messages get no trace headers such as traceparent. The sink's check of the topics ignores them.";
const SIGNALS: &str = "Signals have no effect. To copy a table again, run `tidewire sources resync`.";

/// Options of a connector that do not affect the messages. A name that ends with a dot stands for all below it.
const IRRELEVANT: &str = "\
    name tasks.max tasks.max.enforce task.class config.action.reload errors. exactly.once.support \
    transaction.boundary transaction.boundary.interval.ms offsets.storage.topic connector.plugin.version \
    admin.override. consumer.override. advanced.metrics.enable connection.validation.timeout.ms \
    create.slot.command.timeout custom.metric.tags custom.retriable.exception custom.sanitize.pattern \
    database.history database.history. database.include.list database.exclude.list database.whitelist \
    database.blacklist database.server.id database.query.timeout.ms database.tcpKeepAlive \
    event.converting.failure.handling.mode executor.shutdown.timeout.ms extended.headers.enabled guardrail. \
    heartbeat.topics.prefix include.schema.changes include.schema.comments \
    incremental.snapshot. internal. legacy.snapshot.max.threads \
    log.position.check.enable lsn.flush.timeout.ms lsn.flush.timeout.action max.batch.size max.queue.size \
    max.queue.size.in.bytes memory.management. notification. \
    offset.activity.monitor.interval.ms offset.mismatch.strategy openlineage. poll.interval.ms \
    poll.dispatch.interval.ms publish.via.partition.root query.fetch.size \
    queue.provider.type read.only retriable.restart.connector.wait.ms rows.fetch.size schema.history.internal \
    schema.history.internal. schema.refresh.mode signal. slot.failover slot.max.retries slot.retry.delay.ms \
    slot.seek.to.known.offset.on.start snapshot.custom.class snapshot.delay.ms snapshot.fetch.size \
    snapshot.include.collection.list snapshot.isolation.mode snapshot.lock.timeout.ms snapshot.locking. \
    snapshot.max. snapshot.mode. snapshot.query. snapshot.scan.all.columns.force snapshot.select. \
    snapshot.tables.order.by.row.count statistics.metrics.enabled status.update.interval.ms streaming.delay.ms \
    table.ignore.builtin topic.cache.size topic.heartbeat. topic.transaction transaction.topic \
    transaction.metadata.factory xmin.fetch.interval.ms";

/// The same for Kafka's clients, after a prefix such as `producer.override.`.
const IRRELEVANT_IN_CLIENT: &str = "\
    acks batch.size buffer.memory client. compression. connections.max.idle.ms delivery.timeout.ms enable. \
    linger.ms max.block.ms max.in.flight.requests.per.connection metadata. metric.reporters metrics. partitioner. \
    receive.buffer.bytes reconnect. request.timeout.ms retries retry. sasl. security.providers send.buffer.bytes \
    socket. ssl. transaction.timeout.ms transactional.id confluent.";

/// The same for the worker.
const IRRELEVANT_IN_WORKER: &str = "\
    access.control. admin. config. connect.protocol connector.client.config.override.policy consumer. \
    exactly.once.source.support group.id heartbeat.interval.ms inter.worker. internal. listeners listeners. \
    offset. plugin. rebalance.timeout.ms response.http.headers.config rest. scheduled.rebalance.max.delay.ms \
    session.timeout.ms status.storage. task.shutdown.graceful.timeout.ms topic.creation.enable topic.tracking. worker.";

pub(super) fn account_for(options: &mut Options) {
    for (name, allowed) in FIXED {
        options.take_choice(name, allowed);
    }
    for (name, reason) in UNSUPPORTED {
        options.forbid(name, reason);
    }
    for name in ["converters", "post.processors"] {
        for alias in options.take_list(name) {
            options.refuse(name, "Tidewire cannot run plugins that change values.");
            options.discard(&format!("{alias}."));
            options.discard(&format!("{name}.{alias}."));
        }
    }
    for (name, without_effect, text) in ENDING {
        let value = options.take_raw(name).unwrap_or_default().to_ascii_lowercase();
        if !value.is_empty() && !without_effect.contains(&value.as_str()) {
            options.report.change(text);
        }
    }
    for name in options.names("").iter().filter(|name| !is_irrelevant(name)) {
        options.report.warn(unknown(name));
    }
}

fn is_irrelevant(name: &str) -> bool {
    let is_in = |list: &str, name: &str| {
        list.split(' ').any(|known| name == known || known.ends_with('.') && name.starts_with(known))
    };
    match name.strip_prefix(WORKER) {
        Some(name) => {
            is_in(IRRELEVANT_IN_WORKER, name)
                || is_in(IRRELEVANT_IN_CLIENT, name.trim_start_matches("producer."))
        }
        None => {
            let of_client = name.strip_prefix("producer.override.");
            is_in(IRRELEVANT, name) || of_client.is_some_and(|name| is_in(IRRELEVANT_IN_CLIENT, name))
        }
    }
}

fn unknown(name: &str) -> String {
    if let Some(name) = name.strip_prefix(WORKER) {
        return format!("The worker's option {} is unknown, and is ignored.", shown_name(name));
    }
    let shown = shown_name(name);
    if name.starts_with("database.") || name.starts_with("driver.") {
        format!("Debezium passes {shown} to the JDBC driver, which Tidewire does not use. It is ignored.")
    } else if name.starts_with("transforms.") {
        format!("{shown} is not an option of any transform that is listed in transforms, and is ignored.")
    } else {
        format!("{shown} is not an option of Debezium's connector or of Kafka Connect, and is ignored.")
    }
}
