//! Translates the options of Kafka Connect's producer, and those for creating topics.

use toml::{Table, Value};

use super::document::Section;
use super::leftovers::TRACES_END;
use super::options::{Options, WORKER};
use super::security;

/// Returns the option that decides a setting of the producer, and drops those that it overrides.
///
/// The worker's own setting comes last. Its producers do not inherit the login, but the same brokers need the same.
pub(super) fn option_for(options: &mut Options, setting: &str) -> String {
    let names = ["producer.override.".to_owned(), format!("{WORKER}producer."), WORKER.to_owned()]
        .map(|prefix| prefix + setting);
    let chosen = names.iter().find(|name| options.has(name)).unwrap_or(&names[2]);
    for name in names.iter().filter(|name| *name != chosen) {
        options.take_raw(name);
    }
    chosen.clone()
}

pub(super) fn translate_connection(options: &mut Options, sink: &mut Section) {
    let option = option_for(options, "bootstrap.servers");
    let servers = options.take_list(&option);
    // Kafka's clients ignore a protocol in front of an address.
    let brokers: Vec<_> = servers
        .iter()
        .map(|server| server.split_once("://").map_or(&**server, |(_, address)| address))
        .collect();
    if !brokers.iter().all(|broker| {
        !broker.is_empty() && broker.chars().all(|c| c.is_ascii_alphanumeric() || "._-:[]".contains(c))
    }) {
        options.refuse(&option, "must be a list of HOST:PORT.");
    }
    if brokers.is_empty() {
        options
            .report
            .step("Set the sink's brokers, and its security if Kafka needs a login. --worker supplies both.");
        sink.comment("Replace this with the worker's bootstrap.servers.").set("brokers", "localhost:9092");
    } else {
        sink.set("brokers", brokers.join(","));
    }
    security::translate(options, sink);
}

pub(super) fn translate_topics(options: &mut Options, sends_truncates: bool, sink: &mut Section) {
    let option = option_for(options, "compression.type");
    match options.take_choice(&option, &["none", "gzip", "snappy", "lz4", "zstd"]) {
        Some("gzip") => options
            .report
            .change("Tidewire has no gzip, so it does not compress. Set compression to lz4, snappy or zstd."),
        Some(codec) => sink.set("compression", codec),
        None => {}
    }
    let option = option_for(options, "max.request.size");
    if let Some(bytes) = take_number(options, &option, i32::MAX.into()) {
        // These are librdkafka's default and maximum.
        let limit = Value::from(bytes.clamp(1_000_000, 1_000_000_000));
        sink.set("librdkafka", Table::from_iter([("message.max.bytes".to_owned(), limit)]));
    }
    for (setting, reason) in [
        ("partitioner.class", "Tidewire chooses partitions only as Kafka's default partitioner does."),
        ("interceptor.classes", "Tidewire cannot run interceptors. Remove this option if they only monitor."),
    ] {
        let option = option_for(options, setting);
        let is_harmless = |class: &str| {
            class.ends_with(".internals.DefaultPartitioner")
                || class.ends_with(".MonitoringProducerInterceptor")
        };
        let (tracers, classes): (Vec<_>, Vec<_>) = options
            .take_list(&option)
            .into_iter()
            .partition(|class| class.ends_with("TracingProducerInterceptor"));
        if !tracers.is_empty() {
            options.report.change(TRACES_END);
        }
        if !classes.iter().all(|class| is_harmless(class)) {
            options.refuse(&option, reason);
        }
    }
    let option = option_for(options, "partitioner.ignore.keys");
    options.take_choice(&option, &["false"]);
    translate_creation(options, sends_truncates, sink);
}

fn translate_creation(options: &mut Options, sends_truncates: bool, sink: &mut Section) {
    const DEFAULT: &str = "topic.creation.default.";
    for (option, setting, maximum) in
        [("partitions", "partitions", 10_000), ("replication.factor", "replication", 100)]
    {
        if let Some(number) = take_number(options, &format!("{DEFAULT}{option}"), maximum) {
            sink.set(setting, number);
        }
    }
    let mut settings = Table::new();
    for option in options.names(DEFAULT) {
        let setting = &option[DEFAULT.len()..];
        let Some(value) = options.take(&option).filter(|_| !matches!(setting, "include" | "exclude")) else {
            continue;
        };
        if setting.is_empty() || !setting.chars().all(|c| c.is_ascii_alphanumeric() || c == '.') {
            options.refuse(&option, "is not a setting of a topic.");
        } else if setting == "cleanup.policy" && value.contains("compact") && sends_truncates {
            options.refuse(
                &option,
                "A compacted topic rejects truncations, which have no key. Set skipped.operations to t.",
            );
        }
        settings.insert(setting.to_owned(), value.into());
    }
    if !settings.is_empty() {
        sink.comment("Applies only to the topics that Tidewire creates.").set("topic_config", settings);
    }
    if options.has("topic.creation.groups") {
        options.report.change("topic.creation.groups no longer applies. Create a new topic yourself if it needs other settings.");
    }
    options.discard("topic.creation.");
}

/// Returns `None` for -1, which selects the brokers' default.
fn take_number(options: &mut Options, option: &str, maximum: i64) -> Option<i64> {
    let text = options.take(option).filter(|text| text != "-1")?;
    let number = text.parse().ok().filter(|number| (1..=maximum).contains(number));
    if number.is_none() {
        options.refuse(option, format!("must be a number from 1 to {maximum}."));
    }
    number
}
