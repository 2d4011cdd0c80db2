//! [`Outbox`]: translates the transform `EventRouter`.

use super::converters::{Encoding, Format};
use super::document::Section;
use super::leftovers::TRACES_END;
use super::options::Options;
use super::release::Release;
use super::routing::Routing;

/// Options that do not change a message whose additional columns are all headers.
const WITHOUT_EFFECT: [&str; 4] = [
    "table.field.event.type",
    "table.field.event.schema.version",
    "table.fields.additional.error.on.missing",
    "table.field.additional.missing",
];

pub(super) struct Outbox {
    settings: Section,
    /// The option that expands the payload, if it is on.
    expansion: Option<String>,
}

impl Outbox {
    pub(super) fn take(options: &mut Options, prefix: &str, routing: &mut Routing) -> Self {
        let name = |option: &str| format!("{prefix}{option}");
        if options.release < Release(1, 0) {
            options.refuse(&name("type"), "Tidewire sends the outbox messages of Debezium 1.0 and later.");
        }
        if options.release >= Release(2, 0) {
            options.ignore_in_release(&name("table.field.event.payload.id"));
        }
        let mut settings = Section::default();
        let fallback_key = options.take(&name("table.field.event.payload.id"));
        for (setting, option, default) in [
            ("route_by", "route.by.field", "aggregatetype"),
            ("key", "table.field.event.key", fallback_key.as_deref().unwrap_or("aggregateid")),
            ("payload", "table.field.event.payload", "payload"),
            ("id", "table.field.event.id", "id"),
        ] {
            settings.set(setting, options.take(&name(option)).as_deref().unwrap_or(default));
        }
        let headers = headers(options, &name("table.fields.additional.placement"));
        if !headers.is_empty() {
            settings.set("headers", headers);
        }
        let expansion =
            Some(name("table.expand.json.payload")).filter(|option| options.take_flag(option) == Some(true));
        for option in
            ["table.json.payload.null.behavior", "table.json.payload.empty.array.behavior"].map(name)
        {
            if expansion.is_some() {
                options.take_choice(&option, &["ignore"]);
            }
            options.take_raw(&option);
        }

        let pattern = options.take(&name("route.topic.regex"));
        let replacement = options.take_raw(&name("route.topic.replacement"));
        let option = name(if pattern.is_some() { "route.topic.regex" } else { "route.topic.replacement" });
        routing.start_outbox();
        routing.route(
            options,
            &option,
            pattern.as_deref().unwrap_or("(?<routedByValue>.*)"),
            replacement.as_deref().unwrap_or("outbox.event.${routedByValue}"),
        );

        options.forbid(
            &name("table.field.event.timestamp"),
            "A message has the time at which Tidewire sent it. Remove this option if no consumer reads that time.",
        );
        options.take_choice(&name("route.tombstone.on.empty.payload"), &["false"]);
        for option in ["table.op.invalid.behavior", "debezium.op.invalid.behavior"].map(name) {
            if options.take_choice(&option, &["warn", "error", "fatal"]) == Some("fatal") {
                options.report.change("An update of the outbox is dropped, and does not stop the sink.");
            }
        }
        if !options.names(&name("tracing.")).is_empty() {
            options.report.change(TRACES_END);
        }
        options.discard(&name("tracing."));
        WITHOUT_EFFECT.iter().for_each(|option| options.discard(&name(option)));
        options
            .report
            .step("Check that every published table is an outbox, because the sink halts at any other.");
        Self { settings, expansion }
    }

    /// Adds the settings that depend on the converters, and writes the table.
    pub(super) fn finish(mut self, options: &mut Options, encoding: &Encoding, sink: &mut Section) {
        if let Some(option) = &self.expansion {
            if !matches!(encoding.value, Format::Json { .. }) {
                options.refuse(option, "Tidewire expands a payload only for the JSON converter.");
            }
            self.settings.set("expand_json", true);
        }
        for (setting, format) in [("string_key", &encoding.key), ("string_value", &encoding.value)] {
            if *format == Format::String {
                self.settings.set(setting, true);
            }
        }
        sink.add_table("sinks.outbox", &self.settings);
    }
}

/// Turns each `COLUMN:header:NAME` into `COLUMN:NAME`.
fn headers(options: &mut Options, option: &str) -> Vec<String> {
    let mut headers = Vec::new();
    for entry in options.take_list(option) {
        let mut parts: Vec<_> = entry.split(':').collect();
        if matches!(parts.len(), 2 | 3)
            && !parts.contains(&"")
            && parts.remove(1).eq_ignore_ascii_case("header")
        {
            headers.push(parts.join(":"));
        } else {
            options.refuse(
                option,
                format!("Tidewire supports only COLUMN:header and COLUMN:header:NAME, but not {entry}."),
            );
        }
    }
    headers
}
