//! Generates the tables of settings in the manual from their declarations. A marker above each table names its section.

use super::every_setting::{default_of, is_reloaded, page};
use crate::config::schema::connectors::{SINK_TYPES, SOURCE_TYPES};
use crate::config::schema::{SECTIONS, SectionSchema, SettingSchema, ValueKind};

const MARKER: &str = "<!-- Generated from the settings of ";
/// The tables of settings that several connectors share: the subject, the connector that supplies the rows, and the keys.
const SHARED: &[(&str, &str, &[&str])] = &[
    (
        "formats",
        "the jsonl sink",
        &[
            "format",
            "schemas_enable",
            "columns",
            "exclude_fields",
            "mask_fields",
            "tables",
            "on_new_column",
            "set_op",
            "resolved",
        ],
    ),
    (
        "change events",
        "the jsonl sink",
        &[
            "mode",
            "source",
            "send_truncates",
            "topic_prefix",
            "decimals",
            "times",
            "tombstones",
            "replace_null_with_default",
            "key_schemas_enable",
            "unwrap",
            "outbox",
        ],
    ),
    ("Kafka clients", "the kafka sink", &["brokers", "security", "oauth"]),
];
const CONNECTOR_HEADER: &str = "| key | allowed | description |\n|---|---|---|\n";

fn allowed(setting: &SettingSchema) -> String {
    let listed = |choices: &[&str]| {
        choices.iter().map(|choice| format!("`{choice:?}`")).collect::<Vec<_>>().join(", ")
    };
    let kind = match setting.kind {
        ValueKind::Count { min, max: i64::MAX } => &format!("{min} or more"),
        ValueKind::Count { min, max } => &format!("{min} to {max}"),
        ValueKind::Choice(choices) => &listed(choices),
        ValueKind::BoolOr(choices) => &format!("`true`, `false`, {}", listed(choices)),
        ValueKind::Bool => "`true`, `false`",
        ValueKind::Text => "a string",
        ValueKind::Duration => "a duration",
        ValueKind::Size => "a size",
        ValueKind::Address => "`IP:PORT`",
        ValueKind::TextList => "a list of strings",
        ValueKind::Flags(..) => "a list of tables",
        ValueKind::Table => "a table",
        ValueKind::Own => "",
    };
    setting.range.unwrap_or(kind).to_owned()
}

/// Puts text on one line, and turns paths in the manual into links.
fn markdown(text: &str) -> String {
    let words = text.split_whitespace().map(|word| {
        let Some(rest) = word.strip_prefix("docs/") else { return word.replace('|', "\\|") };
        let target = rest.trim_end_matches(['.', ',']);
        let title =
            target.rsplit(['/', '#']).next().unwrap_or(target).trim_end_matches(".md").replace('-', " ");
        format!("[{title}](../{target}){}", &rest[target.len()..])
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Separates the sentence that starts with "Default:" from a description.
fn split_default(text: &str) -> (Option<&str>, String) {
    let Some((before, rest)) = text.split_once(" Default: ") else { return (None, text.to_owned()) };
    let (default, after) = rest.split_once(". ").unwrap_or((rest.trim_end_matches('.'), ""));
    (Some(default), format!("{before} {after}").trim_end().to_owned())
}

fn section_table(section: &SectionSchema) -> String {
    let mut table = "| key | default | allowed | description | SIGHUP |\n|---|---|---|---|---|\n".to_owned();
    for setting in &section.keys {
        let text = markdown(setting.doc);
        let (stated, description) = split_default(&text);
        let default = match (stated, default_of(section, setting), setting.kind) {
            _ if setting.required => "required".to_owned(),
            (Some(stated), ..) => stated.to_owned(),
            (None, Some(value), _) => format!("`{value}`"),
            (None, None, ValueKind::Bool) => "`false`".to_owned(),
            (None, None, _) => "none".to_owned(),
        };
        let reload = if is_reloaded(section, setting) { "yes" } else { "no" };
        table += &format!(
            "| `{}` | {default} | {} | {description} | {reload} |\n",
            setting.name,
            allowed(setting)
        );
    }
    table
}

fn connector_row(setting: &SettingSchema) -> String {
    format!("| `{}` | {} | {} |\n", setting.name, allowed(setting), markdown(&setting.description()))
}

/// The table of one connector. Settings whose rows are among the `shared` ones are only named, in its last row.
fn connector_table(settings: &[SettingSchema], shared: &[String]) -> String {
    let mut table = CONNECTOR_HEADER.to_owned();
    let mut names = Vec::new();
    for setting in settings {
        let row = connector_row(setting);
        if shared.contains(&row) {
            names.push(setting.name);
        } else {
            table += &row;
        }
    }
    if !names.is_empty() {
        table += &format!("| `{}` | | See [shared settings](#shared-settings). |\n", names.join("`, `"));
    }
    table
}

/// The subject and the table of each group of shared settings and of each connector.
fn connector_tables() -> Vec<(String, String)> {
    let sinks = SINK_TYPES.iter().map(|(kind, keys)| (format!("the {kind} sink"), keys));
    let sources = SOURCE_TYPES.iter().map(|(kind, keys)| (format!("the {kind} source"), keys));
    let connectors: Vec<(String, &Vec<SettingSchema>)> = sinks.chain(sources).collect();
    let mut tables = Vec::new();
    let mut shared: Vec<String> = Vec::new();
    for &(subject, supplier, names) in SHARED {
        let Some((_, keys)) = connectors.iter().find(|(name, _)| name == supplier) else { continue };
        let rows: Vec<String> =
            keys.iter().filter(|key| names.contains(&key.name)).map(connector_row).collect();
        tables.push((subject.to_owned(), format!("{CONNECTOR_HEADER}{}", rows.concat())));
        shared.extend(rows);
    }
    for (subject, keys) in connectors {
        tables.push((subject, connector_table(keys, &shared)));
    }
    tables
}

/// Checks the given tables of a page, or rewrites them. Those of connectors that are not built stay as they are.
#[expect(clippy::disallowed_methods, reason = "the manual lies beside the source")]
fn check(name: &str, tables: impl Iterator<Item = (String, String)>) {
    let stored = page(name).expect("the repository has the manual");
    let expected = tables.fold(stored.clone(), |text, (subject, table)| {
        let marker = format!("{MARKER}{subject} -->\n");
        let (before, after) = text.split_once(&marker).expect(&marker);
        let rest: String = after.split_inclusive('\n').skip_while(|line| line.starts_with('|')).collect();
        format!("{before}{marker}{table}{rest}")
    });
    if std::env::var_os("TIDEWIRE_REGENERATE").is_some() {
        return std::fs::write(format!("{}/../../docs/{name}", env!("CARGO_MANIFEST_DIR")), expected)
            .expect("written");
    }
    assert!(stored == expected, "docs/{name} is stale; run this test with TIDEWIRE_REGENERATE=1");
}

#[test]
fn the_reference_is_current() {
    // Only a published package lacks this file.
    if page("../ARCHITECTURE.md").is_none() {
        return;
    }
    let sections = SECTIONS.iter().filter(|section| !section.keys.is_empty());
    check("reference/configuration.md", sections.map(|section| (section.head(), section_table(section))));
    // The tables of the other sinks depend on the rows that this one supplies.
    if cfg!(feature = "jsonl") {
        check("reference/connectors.md", connector_tables().into_iter());
    }
}
