//! [`Unwrap`]: translates the transform `ExtractNewRecordState`, which was `UnwrapFromEnvelope` before Debezium 0.10.

use super::converters::Encoding;
use super::document::Section;
use super::options::Options;
use super::release::Release;

/// The fields of `source`. A bare name selects one of them, or else `op`.
const SOURCE_FIELDS: [&str; 16] = [
    "version",
    "connector",
    "name",
    "ts_ms",
    "ts_us",
    "ts_ns",
    "snapshot",
    "db",
    "sequence",
    "schema",
    "table",
    "txId",
    "lsn",
    "xmin",
    "origin",
    "origin_lsn",
];

pub(super) struct Unwrap {
    settings: Section,
    /// Whether a delete is a missing row in a value with a schema, which the JSON converter writes as `null`.
    has_missing_rows: bool,
    /// Whether the transform itself replaces nulls with defaults, whatever the converter does.
    pub(super) fills_defaults: bool,
}

impl Unwrap {
    pub(super) fn take(options: &mut Options, prefix: &str, has_tombstones: bool) -> Self {
        let name = |option: &str| format!("{prefix}{option}");
        let mut settings = Section::default();
        let (deletes, has_missing_rows) = deletes(options, prefix, has_tombstones);
        settings.set("deletes", deletes);
        let fields = added_fields(options, prefix);
        if !fields.is_empty() {
            settings.set("add_fields", fields);
        }

        options.forbid(
            &name("add.headers"),
            "Tidewire cannot add headers. With add.fields, the same data is in the value.",
        );
        options.forbid(&name("route.by.field"), "Tidewire chooses the topic by a column only for an outbox.");
        options.take_choice(&name("operation.header"), &["false"]);
        // Only a transform that is refused could add the header with the fields to drop.
        for without_effect in [
            "add.headers.prefix",
            "drop.fields.header.name",
            "drop.fields.from.key",
            "drop.fields.keep.schema.compatible",
        ] {
            options.take_raw(&name(without_effect));
        }
        if options.release < Release(3, 0) {
            options.ignore_in_release(&name("replace.null.with.default"));
        }
        // To add `__deleted`, the transform copies the row, and reads each null as the column's default.
        let copies_defaults = options.take_flag(&name("replace.null.with.default")).unwrap_or(true);
        Self { settings, has_missing_rows, fills_defaults: copies_defaults && deletes.starts_with("rewrite") }
    }

    /// Adds the setting that depends on the converter, and writes the table.
    pub(super) fn finish(mut self, encoding: &Encoding, sink: &mut Section) {
        if self.has_missing_rows && !encoding.is_avro() {
            self.settings.comment(
                "As in Debezium, a delete is JSON's null, which compaction does not treat as a tombstone.",
            );
            self.settings.set("json_null", true);
        }
        sink.add_table("sinks.unwrap", &self.settings);
    }
}

/// Returns the value of `deletes` that gives the same messages as the connector and the transform together, and
/// [`Unwrap::has_missing_rows`].
fn deletes(options: &mut Options, prefix: &str, has_tombstones: bool) -> (&'static str, bool) {
    let [mode, old_mode, drop_tombstones, drop_deletes] =
        ["delete.tombstone.handling.mode", "delete.handling.mode", "drop.tombstones", "drop.deletes"]
            .map(|option| format!("{prefix}{option}"));
    let release = options.release;
    for (option, is_known) in [
        (&mode, release >= Release(2, 5)),
        (&old_mode, release < Release(3, 2)),
        (&drop_tombstones, release < Release(3, 2)),
        (&drop_deletes, release < Release(0, 10)),
    ] {
        if !is_known {
            options.ignore_in_release(option);
        }
    }
    let mode = options.take_choice(
        &mode,
        &["drop", "tombstone", "delete-to-tombstone", "rewrite", "rewrite-with-tombstone"],
    );
    let old_mode = options.take_choice(&old_mode, &["drop", "none", "rewrite"]);
    let old_mode =
        options.take_flag(&drop_deletes).map(|drops| if drops { "drop" } else { "none" }).or(old_mode);
    let keeps_tombstones = options.take_flag(&drop_tombstones) == Some(false);

    // A delete reaches the transform as an event, followed by a tombstone if the connector sends those.
    let (event, keeps_tombstones) = match mode {
        Some("rewrite-with-tombstone") => ("rewrite", true),
        Some(mode) => (mode, false),
        None if release >= Release(3, 2) => ("tombstone", false),
        None => (old_mode.unwrap_or("drop"), keeps_tombstones),
    };
    match (event, keeps_tombstones && has_tombstones) {
        ("drop", false) => ("drop", false),
        ("rewrite", false) => ("rewrite", false),
        ("rewrite", true) => ("rewrite_with_tombstone", false),
        ("none", true) => {
            options.report.change(
                "A delete gives only its tombstone. Debezium sends a message without a row before it.",
            );
            ("tombstone", false)
        }
        ("none" | "tombstone", _) => ("tombstone", true),
        _ => ("tombstone", false),
    }
}

fn added_fields(options: &mut Options, prefix: &str) -> Vec<String> {
    let [option, old_option, prefix_option] =
        ["add.fields", "add.source.fields", "add.fields.prefix"].map(|option| format!("{prefix}{option}"));
    if options.release >= Release(1, 4) {
        options.ignore_in_release(&old_option);
    }
    let mut fields = options.take_list(&option);
    fields.extend(options.take_list(&old_option).iter().map(|field| format!("source.{field}:{field}")));
    let mut names = Vec::new();
    for entry in &fields {
        let (field, name) = entry
            .split_once(':')
            .map_or((&**entry, entry.replace('.', "_")), |(field, name)| (field, name.to_owned()));
        if field != "op" && !SOURCE_FIELDS.contains(&field.strip_prefix("source.").unwrap_or(field)) {
            options.refuse(
                &option,
                format!("Tidewire can add only op, the times and the fields of source, but not {field}."),
            );
        } else if name.is_empty() || name.contains(':') || names.contains(&name) {
            options.refuse(&option, format!("{entry} must give its field one name that no other field has."));
        }
        names.push(name);
    }
    if options.take_raw(&prefix_option).is_some_and(|prefix| prefix != "__") && !fields.is_empty() {
        options.refuse(&prefix_option, "Tidewire supports only the prefix __.");
    }
    fields
}
