//! Translates a connector and its worker into a configuration and a report. Does no I/O.

use super::document::{self, Section};
use super::files::{Properties, SERVER_SINK};
use super::options::Options;
use super::release::Release;
use super::report::{Report, shown_name};
use super::routing::Routing;
use super::tables::TableFilter;
use super::transforms::Shape;
use super::{columns, converters, database, leftovers, messages, producer, publication, transforms};

/// Returns no configuration if the report refuses an option.
pub(super) fn translate(
    release: Release,
    connector: Properties,
    worker: Properties,
) -> (Option<String>, Report) {
    let options = &mut Options::new(release, connector, worker);
    let (mut source, mut sink) = (Section::default(), Section::default());

    check_server(options);
    database::translate(options, &mut source);
    let tables = TableFilter::take(options);
    columns::drop_rules_of_other_tables(options, &tables);
    let publication = publication::translate(options, &tables, &mut source);

    producer::translate_connection(options, &mut sink);
    let mut routing = Routing::take(options, &tables);
    let has_tombstones = options.take_flag("tombstones.on.delete").unwrap_or(true);
    let shape = transforms::translate(options, &mut routing, has_tombstones);
    let template = routing.translate(options, &mut sink);
    let encoding = converters::translate(options, &shape, &mut sink);
    routing.check_encoding(options, &encoding);
    let sends_truncates = messages::translate_operations(options, &shape, &mut sink);
    if !has_tombstones && matches!(shape, Shape::Envelope) {
        sink.set("tombstones", false);
    }
    messages::translate_values(options, &encoding, &publication, &mut sink);
    let prefix = messages::translate_names(options, &encoding, &publication, &routing.prefix);
    messages::report_logical_messages(options, &publication, &routing.message_topic, &prefix, &template);
    if template != routing.usual_template() || prefix != routing.prefix {
        sink.comment("For source.name and the names of schemas.").set("topic_prefix", prefix);
    }
    columns::translate(options, &publication, &mut sink);
    producer::translate_topics(options, sends_truncates, &mut sink);
    match shape {
        Shape::Envelope => {}
        Shape::Row(unwrap) => unwrap.finish(&encoding, &mut sink),
        Shape::Outbox(outbox) => outbox.finish(options, &encoding, &mut sink),
    }
    leftovers::account_for(options);

    let report = std::mem::take(&mut options.report);
    ((!report.has_refusals()).then(|| document::render(&routing.prefix, &source, &sink)), report)
}

/// Refuses a Debezium Server whose destination is not Kafka.
fn check_server(options: &mut Options) {
    let Some(destination) = options.take(SERVER_SINK) else { return };
    options.report.warn(
        "The file configures Debezium Server. Its options are named below as in Kafka Connect, so debezium.format.value \
         is value.converter, and debezium.sink.kafka.producer is producer.override.",
    );
    if destination != "kafka" {
        let reason = format!(
            "Debezium Server sends to {}, but only a Kafka sink can be translated. For an HTTP sink, set this option \
             to kafka, and replace the printed sink as docs/connect/change-events.md describes.",
            shown_name(&destination)
        );
        options.refuse(SERVER_SINK, reason);
    }
}
