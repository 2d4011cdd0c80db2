//! Tests that every setting is documented, that it can be set in the file and, unless its section repeats, in the
//! environment, and that a reload treats it as the manual says. New settings are covered automatically.

use toml::{Table, Value};

use crate::config::file::read;
use crate::config::schema::connectors::{SINK_TYPES, SOURCE_TYPES};
use crate::config::schema::{SECTIONS, SectionSchema, SettingSchema, ValueKind};
use crate::config::{ClusterConfig, Types, needs_restart};

/// What each section needs beside the key that is looked at.
const NEEDED: &[(&str, &[&str])] = &[
    ("cluster", &["id = \"a\""]),
    ("tokens", &["name = \"reader\"", "file = \"reader.token\""]),
    ("stream_rules", &["prefix = \"\""]),
    ("site", &["store = \"bucket\"", "node = \"a\""]),
    ("trees", &["name = \"orders\""]),
    ("peers", &["id = \"b\""]),
    ("sinks", &["name = \"out\"", "tree = \"orders\"", "type = \"jsonl\"", "path = \"out\""]),
    ("sources", &["name = \"in\"", "tree = \"orders\"", "type = \"custom\""]),
];

/// Values of a key, of which one at least is not its default.
fn values(key: &SettingSchema) -> Vec<Value> {
    let text = match key.kind {
        ValueKind::Text => "other",
        ValueKind::Duration => "7m",
        ValueKind::Size => "7MiB",
        ValueKind::Address => "127.0.0.1:7",
        ValueKind::Choice(choices) => choices.last().expect("some"),
        ValueKind::Bool | ValueKind::BoolOr(_) => return vec![Value::Boolean(true), Value::Boolean(false)],
        ValueKind::Count { .. } => return vec![Value::Integer(7)],
        ValueKind::TextList => return vec![Value::Array(vec!["one".into(), "two".into()])],
        ValueKind::Flags(name, flags) => {
            let flags = flags.iter().map(|flag| ((*flag).to_owned(), Value::Boolean(false)));
            let name = (name.to_owned(), Value::from("orders"));
            return vec![Value::Array(vec![Value::Table(flags.chain([name]).collect())])];
        }
        ValueKind::Table if key.name == "read_prefixes" => {
            return vec![Value::Table(Table::from_iter([("orders".to_owned(), Value::from(vec!["eu/"]))]))];
        }
        ValueKind::Table | ValueKind::Own => return vec![Value::Table(Table::new())],
    };
    vec![Value::from(text)]
}

/// A file with one key set, or without it.
fn file(section: &SectionSchema, key: Option<(&SettingSchema, &Value)>) -> String {
    let mut text = String::new();
    for known in SECTIONS.iter() {
        let needed = NEEDED.iter().find(|(name, _)| *name == known.name).map_or(&[][..], |(_, lines)| lines);
        let set = key.filter(|_| known.name == section.name);
        let is_other =
            |line: &&&str| set.is_none_or(|(key, _)| !line.starts_with(&format!("{} =", key.name)));
        text += &format!("{}\n", known.head());
        needed.iter().filter(is_other).for_each(|line| text += &format!("{line}\n"));
        set.into_iter().for_each(|(key, value)| text += &format!("{} = {value}\n", key.name));
    }
    text
}

fn config(text: &str, environment: &[(String, String)]) -> ClusterConfig {
    let types = Types::default();
    let (config, problems, _) = read(text, environment.iter().cloned(), &types).expect(text);
    assert!(problems.is_empty(), "{problems:?}\n{text}");
    config
}

/// What a configuration holds under a key.
fn held(config: &ClusterConfig, section: &SectionSchema, key: &SettingSchema) -> Option<Value> {
    let all = Table::try_from(config).expect("plain data");
    let section = match &all[section.name] {
        Value::Array(items) => items[0].as_table(),
        single => single.as_table(),
    };
    section.expect("a section").get(key.name).cloned()
}

/// The value that a setting has in a file that does not set it.
pub(super) fn default_of(section: &SectionSchema, key: &SettingSchema) -> Option<Value> {
    let plain = config(&file(section, None), &[]);
    // Some defaults are not serialized. Setting such a value changes nothing.
    let is_default =
        |value: &Value| value.is_bool() && config(&file(section, Some((key, value))), &[]) == plain;
    held(&plain, section, key).or_else(|| values(key).into_iter().find(is_default))
}

/// Whether a setting can be changed without a restart.
pub(super) fn is_reloaded(section: &SectionSchema, key: &SettingSchema) -> bool {
    let plain = config(&file(section, None), &[]);
    let changed = values(key)
        .iter()
        .map(|value| config(&file(section, Some((key, value))), &[]))
        .find(|changed| *changed != plain);
    changed.is_some_and(|changed| {
        !needs_restart(&plain, &changed).iter().any(|name| name.starts_with(section.name))
    })
}

/// A page of the manual. A published package does not include the manual.
pub(super) fn page(name: &str) -> Option<String> {
    #[expect(clippy::disallowed_methods, reason = "the manual lies beside the source")]
    std::fs::read_to_string(format!("{}/../../docs/{name}", env!("CARGO_MANIFEST_DIR"))).ok()
}

/// The part of the manual under the heading of a section.
fn chapter<'a>(manual: &'a str, section: &SectionSchema) -> &'a str {
    let (_, rest) = manual.split_once(&format!("\n## `{}`", section.head())).expect("a heading");
    rest.split("\n## ").next().unwrap_or_default()
}

/// The table row that documents a setting.
fn row<'a>(chapter: &'a str, setting: &str) -> Option<&'a str> {
    chapter.lines().find(|line| {
        line.strip_prefix("| ")
            .and_then(|line| line.split(" |").next())
            .is_some_and(|names| names.split(", ").any(|name| name == format!("`{setting}`")))
    })
}

/// Whether the manual says that SIGHUP takes a key over; None where its table has no such column.
fn is_taken_over(manual: &str, section: &SectionSchema, key: &SettingSchema) -> Option<bool> {
    let chapter = chapter(manual, section);
    let has_column = chapter.lines().any(|line| line.starts_with("| key") && line.ends_with("SIGHUP |"));
    has_column.then(|| row(chapter, key.name).expect("the manual has every key").ends_with("| yes |"))
}

/// The settings that have no row in the table of their section.
fn undocumented(manual: &str) -> Vec<String> {
    let settings = SECTIONS.iter().flat_map(|section| section.keys.iter().map(move |key| (section, key)));
    let missing = settings.filter(|(section, key)| row(chapter(manual, section), key.name).is_none());
    missing.map(|(section, key)| format!("{}.{}", section.name, key.name)).collect()
}

#[test]
fn every_setting_is_in_the_manual() {
    // Only a published package lacks this file. In the repository, a missing page fails the test.
    if page("../ARCHITECTURE.md").is_none() {
        return;
    }
    let manual = page("reference/configuration.md").expect("the repository has the manual");
    assert_eq!(undocumented(&manual), [""; 0], "missing from docs/reference/configuration.md");
    assert_eq!(undocumented(&manual.replace("| `linger` |", "| linger |")), ["log.linger", "site.linger"]);

    let pages = [
        "connect/sinks.md",
        "connect/http-sink.md",
        "connect/kafka.md",
        "connect/postgres-sink.md",
        "connect/formats.md",
    ];
    let pages = pages.map(|name| page(name).expect(name)).concat();
    for (kind, keys) in SINK_TYPES.iter() {
        for key in keys {
            assert!(pages.contains(&format!("`{}`", key.name)), "{} of a {kind} sink is missing", key.name);
        }
    }
    for (kind, keys) in SOURCE_TYPES.iter() {
        let page = page(&format!("connect/{kind}-source.md")).expect("each type of source has a page");
        for key in keys {
            assert!(page.contains(&format!("`{}`", key.name)), "{} of a {kind} source is missing", key.name);
        }
    }
}

#[test]
fn every_setting_comes_through_every_door() {
    let manual = page("reference/configuration.md");
    for section in SECTIONS.iter() {
        for key in &section.keys {
            let at = format!("{}.{}", section.name, key.name);
            let plain = config(&file(section, None), &[]);
            let set = |value: Value| (config(&file(section, Some((key, &value))), &[]), value);
            let all: Vec<_> = values(key).into_iter().map(set).collect();
            let (by_file, value) = all.iter().find(|(set, _)| *set != plain).unwrap_or(&all[0]);
            assert_eq!(held(by_file, section, key).as_ref(), Some(value), "{at}");
            if !section.repeated {
                let name = format!("TIDEWIRE__{}__{}", section.name, key.name).to_uppercase();
                let given = match value {
                    Value::String(text) => text.clone(),
                    Value::Array(_) => "one, two".to_owned(),
                    other => other.to_string(),
                };
                assert_eq!(
                    config(&file(section, None), &[(name, given)]),
                    *by_file,
                    "{at} by the environment"
                );
            }
            // With one choice alone there is nothing to change.
            if plain == *by_file {
                continue;
            }
            let named = needs_restart(&plain, by_file);
            let is_named = named.iter().any(|name| name.starts_with(section.name));
            if let Some(manual) = &manual {
                let taken_over = is_taken_over(manual, section, key).unwrap_or(false);
                assert_eq!(is_named, !taken_over, "{at}: a reload names {named:?}");
            }
        }
    }
}
