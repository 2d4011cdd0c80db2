//! Translates the options that choose which operations are sent, and how their values and names are written.

use super::converters::{Encoding, FIRST_WITH_DEFAULTS};
use super::document::Section;
use super::options::Options;
use super::publication::Publication;
use super::release::Release;
use super::transforms::Shape;

/// Returns whether the sink sends truncations.
pub(super) fn translate_operations(options: &mut Options, shape: &Shape, sink: &mut Section) -> bool {
    let skipped = options.take_list("skipped.operations");
    let is_allowed = |operation: &str| match operation.to_ascii_lowercase().as_str() {
        "t" | "none" => true,
        "u" | "d" => matches!(shape, Shape::Outbox(_)),
        _ => false,
    };
    if !skipped.iter().all(|operation| is_allowed(operation)) {
        options.refuse("skipped.operations", "Tidewire can skip only truncations, so it supports t or none.");
    }
    let skips_truncates = skipped.iter().any(|operation| operation.eq_ignore_ascii_case("t"));
    let has_truncates = if options.release < Release(2, 0) {
        options.take_choice("truncate.handling.mode", &["skip", "include"]) == Some("include")
    } else {
        options.take_raw("truncate.handling.mode");
        !skipped.is_empty()
    };
    let is_envelope = matches!(shape, Shape::Envelope);
    if is_envelope && options.release < Release(0, 10) {
        options
            .report
            .change("The block source has the fields of later releases, such as ts_ms instead of ts_usec.");
    }
    if is_envelope && options.release < FIRST_WITH_DEFAULTS {
        options.report.change(
            "Outside a copy, source.snapshot is null instead of false, because the sink keeps nulls.",
        );
    }
    let sends_truncates = has_truncates && !skips_truncates && is_envelope;
    if sends_truncates {
        sink.set("send_truncates", true);
    }
    sends_truncates
}

pub(super) fn translate_values(
    options: &mut Options,
    encoding: &Encoding,
    publication: &Publication,
    sink: &mut Section,
) {
    match options.take_choice("decimal.handling.mode", &["precise", "string", "double"]) {
        None | Some("precise") => {
            for option in &encoding.numeric_decimals {
                options.refuse(option, "Tidewire writes precise decimals only as BASE64.");
            }
        }
        Some(mode) => sink.set("decimals", mode),
    }
    match options.take_choice("time.precision.mode", &["adaptive", "adaptive_time_microseconds", "connect"]) {
        Some("connect") => sink.set("times", "connect"),
        Some("adaptive_time_microseconds") => {
            sink.set("times", "adaptive");
            options.report.sql_step(
                "Tidewire sends time(0) to time(3) in milliseconds, and adaptive_time_microseconds in microseconds. \
                 This query finds such columns. Change their type to time(6) before the switch.",
                publication.sql_columns(
                    "EXISTS (SELECT FROM pg_type t WHERE t.oid = atttypid\n  \
                     AND ARRAY[t.oid, typelem, typbasetype] && ARRAY['time'::regtype::oid]\n  \
                     AND greatest(atttypmod, typtypmod) BETWEEN 0 AND 3)",
                ),
            );
        }
        _ => {}
    }
    if encoding.has_schemas() {
        options.take_choice("include.schema.comments", &["false"]);
        if options.release < FIRST_WITH_DEFAULTS {
            options.report.change(
                "The schemas get the defaults of the columns, which a consumer's converter may use in place of a null. \
                 The sink halts at each such difference before the switch.",
            );
        }
    }
    // Without schemas, JSON has bytes as base64 anyway, and no place for the parameters of a type.
    options.take_choice(
        "binary.handling.mode",
        if encoding.has_schemas() { &["bytes"] } else { &["bytes", "base64"] },
    );
    for option in ["column.propagate.source.type", "datatype.propagate.source.type"] {
        if encoding.has_schemas() {
            options.forbid(option, "Tidewire's schemas do not name the types of the database.");
        }
        options.take_raw(option);
    }
}

/// Reports the end of the messages of `pg_logical_emit_message`, which Debezium sends to `topic` by default.
///
/// The sink looks for that topic after its `prefix`, and after the fixed start of its `template`.
pub(super) fn report_logical_messages(
    options: &mut Options,
    publication: &Publication,
    topic: &str,
    prefix: &str,
    template: &str,
) {
    let excludes_all = options.peek("message.prefix.exclude.list").split(',').any(|item| item.trim() == ".*");
    if publication.has_pgoutput && options.release >= Release(1, 8) {
        options.forbid("message.prefix.include.list", "Tidewire does not send logical messages.");
        if !excludes_all {
            let start = template.split('{').next().unwrap_or_default().trim_end_matches('.');
            let is_checked = topic.strip_suffix(".message").is_some_and(|own| [prefix, start].contains(&own));
            let check = if is_checked {
                "The sink halts before the switch if that topic has any."
            } else {
                "The sink cannot find them there, so check yourself that no consumer needs them."
            };
            options.report.change(format!(
                "Logical messages end. Debezium sends those of pg_logical_emit_message to the topic {topic}. {check}"
            ));
        }
    }
    options.discard("message.prefix.");
}

/// Returns the prefix for the names of schemas.
///
/// Tidewire adjusts names for Avro, where Debezium fails unless it does so too, and never for JSON.
pub(super) fn translate_names(
    options: &mut Options,
    encoding: &Encoding,
    publication: &Publication,
    prefix: &str,
) -> String {
    const SCHEMA_MODE: &str = "schema.name.adjustment.mode";
    let field_mode = options.take_choice("field.name.adjustment.mode", &["none", "avro"]);
    let is_sanitized = options.take_flag("sanitize.field.names") == Some(true);
    if (field_mode == Some("avro") || is_sanitized) && !encoding.is_avro() {
        options.report.sql_step(
            "Tidewire does not adjust the names of fields in JSON. This query must return no rows, because it finds \
             the columns whose fields Debezium renames.",
            publication.sql_columns("attname !~ '^[A-Za-z_][A-Za-z0-9_]*$'"),
        );
    }
    if !encoding.has_schemas() {
        options.take_raw(SCHEMA_MODE);
        return prefix.to_owned();
    }
    let schema_mode = options.take_choice(SCHEMA_MODE, &["none", "avro"]);
    if encoding.is_avro() || schema_mode.map_or(options.release >= Release(2, 0), |mode| mode == "none") {
        return prefix.to_owned();
    }
    options.report.change(
        "If the name of a table has characters that Avro forbids, the names of its schemas keep them.",
    );
    // A key contains the name of its schema, so another name would move rows to other partitions.
    let start = if prefix.starts_with(|first: char| first.is_ascii_digit()) { "_" } else { "" };
    let adjusted = start.to_owned() + &prefix.replace('-', "_");
    if adjusted != prefix {
        options.report.change(format!(
            "source.name is {adjusted} instead of {prefix}, so that the keys stay the same."
        ));
    }
    adjusted
}
