//! Prints configurations: the commented example, and the effective settings with where each came from.

use std::fmt::Write as _;
use std::path::Path;

use super::file::{self, ValueSource};
use super::schema::connectors::{SINK_TYPES, SOURCE_TYPES};
use super::schema::stores::STORE_KEYS;
use super::schema::{SECTIONS, SectionSchema, SettingSchema};
use super::sink_types::ExactlyOnce;
use super::{
    ClusterConfig, ConfigError, Delivery, Peer, SiteSettings, StreamRuleConfig, TokenConfig, TreeConfig,
    Types,
};

/// The configuration that the example shows: every default, one tree.
fn example_config() -> ClusterConfig {
    let mut config = ClusterConfig::new("eu-west", "./data");
    config.trees.push(TreeConfig::new("orders"));
    config
}

/// Returns a complete configuration file that lists every key with its default and a description.
///
/// Optional sections, such as a peer, are commented out. This is the output of `tidewire config example`.
pub fn example() -> String {
    example_with(&Types::default())
}

/// Like [`example`], but also lists the keys of the plugins in `types`.
pub fn example_with(types: &Types) -> String {
    let mut text = String::from(
        "# The configuration of one Tidewire site. Values are the defaults, except for IDs, names and URLs.\n\
         # In sections that appear once ([cluster], [listen], ...), an environment variable can override a key:\n\
         # TIDEWIRE__SECTION__KEY, for example TIDEWIRE__LISTEN__HTTP=127.0.0.1:8401\n",
    );
    let mut config = example_config();
    config.peers.push(Peer::new("us-east", "http://127.0.0.1:7410"));
    config.tokens.push(TokenConfig::with_defaults("dashboard".to_owned(), "dashboard.token".into()));
    config.stream_rules.push(StreamRuleConfig { prefix: "mail/".to_owned(), ..StreamRuleConfig::default() });
    config.site = Some(SiteSettings::new("bucket", "a"));
    let values = to_table(&config);
    for section in SECTIONS.iter() {
        if section.name == "transports" {
            plugin_transports(&mut text, section, types);
            continue;
        }
        if section.name == "stores" {
            example_store(&mut text, section, types);
            continue;
        }
        let table = match values.get(section.name) {
            Some(toml::Value::Array(items)) => items.first().and_then(toml::Value::as_table),
            other => other.and_then(toml::Value::as_table),
        };
        let is_optional = section.optional || section.repeated && section.name != "trees";
        let mark = if is_optional { "# " } else { "" };
        line(&mut text, format_args!("\n# {}\n{mark}{}", section.description, section.head()));
        for key in &section.keys {
            match table.and_then(|table| table.get(key.name)) {
                Some(value) => {
                    let assignment = format!("{mark}{} = {value}", key.name);
                    line(&mut text, format_args!("{assignment:<42} # {}", key.description()));
                }
                // The second `#` keeps the key commented out when the user uncomments the section.
                None => {
                    let mark = if table.is_some() { mark } else { "" };
                    line(&mut text, format_args!("{mark}# {:<40} # {}", key.name, key.description()));
                }
            }
        }
        if section.name == "sinks" {
            built_in_keys(&mut text, &SINK_TYPES);
            plugin_keys(&mut text, "Keys for type = ", types.plugin_sinks());
        }
        if section.name == "sources" {
            built_in_keys(&mut text, &SOURCE_TYPES);
            plugin_keys(&mut text, "Keys for type = ", types.plugin_sources());
        }
        if section.name == "peers" {
            for (name, keys) in types.plugin_mailboxes() {
                line(&mut text, format_args!("# # Keys in mailbox for type = {name:?}: {}", keys.join(", ")));
            }
        }
        if section.name == "log" {
            plugin_keys(&mut text, "Keys in [log.NAME] for provider = ", types.plugin_logs());
        }
    }
    text
}

/// Appends the keys of each built-in type of sink or source, as comments.
fn built_in_keys(text: &mut String, types: &[(&str, Vec<SettingSchema>)]) {
    for (kind, keys) in types {
        line(text, format_args!("# Keys for type = {kind:?}:"));
        for key in keys {
            line(text, format_args!("# {:<40} # {}", key.name, key.description()));
        }
    }
}

/// Appends the keys of a store, as comments.
fn example_store(text: &mut String, section: &SectionSchema, types: &Types) {
    line(text, format_args!("\n# {}\n# {}", section.description, section.head()));
    for (key, description) in STORE_KEYS {
        line(text, format_args!("# {key:<40} # {description}"));
    }
    plugin_keys(text, "Keys for type = ", types.plugin_stores());
}

/// Appends the section of each plugin transport, as comments.
fn plugin_transports(text: &mut String, section: &SectionSchema, types: &Types) {
    for (index, (name, keys)) in types.plugin_transports().enumerate() {
        if index == 0 {
            line(text, format_args!("\n# {}", section.description));
        }
        line(text, format_args!("# [{}.{name}]: {}", section.name, names_of(keys)));
    }
}

fn names_of(keys: Option<&[&str]>) -> String {
    keys.map_or_else(|| "any keys".to_owned(), |keys| keys.join(", "))
}

/// Appends the keys of plugins, as comments. Their descriptions are in each plugin's documentation.
fn plugin_keys(
    text: &mut String,
    what: &str,
    types: impl Iterator<Item = (&'static str, Option<&'static [&'static str]>)>,
) {
    for (name, keys) in types {
        line(text, format_args!("# {what}{name:?}: {}", names_of(keys)));
    }
}

/// Returns the effective settings of a file, each with its source: a line, the environment or the default.
///
/// This is the output of `tidewire config show`.
///
/// # Errors
/// Fails if the file cannot be read or is invalid.
pub fn show(path: &Path) -> Result<String, ConfigError> {
    show_with(path, &Types::default())
}

/// Like [`show`], but also accepts the plugins in `types`.
pub fn show_with(path: &Path, types: &Types) -> Result<String, ConfigError> {
    Ok(render(&file::load_with_sources(path, types)?, types))
}

pub(super) fn render(loaded: &file::LoadedConfig, types: &Types) -> String {
    let mut config = loaded.config.clone();
    for sink in &mut config.sinks {
        if sink.has_type_that(|built_in| built_in.exactly_once == ExactlyOnce::Always) {
            sink.delivery = Delivery::ExactlyOnce;
        }
    }
    let values = to_table(&config);
    let mut text = String::new();
    for section in SECTIONS.iter() {
        match values.get(section.name) {
            Some(toml::Value::Array(items)) => {
                for (index, table) in items.iter().filter_map(toml::Value::as_table).enumerate() {
                    show_section(
                        &mut text,
                        section,
                        &format!("{}[{index}]", section.name),
                        table,
                        (loaded, types),
                    );
                }
            }
            Some(_) if section.name == "stores" => show_stores(&mut text, loaded),
            Some(toml::Value::Table(table)) => {
                show_section(&mut text, section, section.name, table, (loaded, types))
            }
            _ => {}
        }
    }
    text
}

fn show_section(
    text: &mut String,
    section: &SectionSchema,
    path: &str,
    table: &toml::Table,
    (loaded, types): (&file::LoadedConfig, &Types),
) {
    if !text.is_empty() {
        text.push('\n');
    }
    line(text, format_args!("{}", section.head()));
    let keys = section.keys_of(table, types).unwrap_or_else(|| section.keys.clone());
    for key in keys.into_iter().filter(|key| table.contains_key(key.name)) {
        show_setting(text, path, key.name, &table[key.name], loaded);
    }
}

/// Appends the section of each store. Secrets are kept in files, so the settings contain none.
fn show_stores(text: &mut String, loaded: &file::LoadedConfig) {
    for (name, settings) in &loaded.config.stores {
        line(text, format_args!("\n[stores.{name}]"));
        for (key, value) in &settings.0 {
            show_setting(text, &format!("stores.{name}"), key, value, loaded);
        }
    }
}

fn show_setting(text: &mut String, path: &str, key: &str, value: &toml::Value, loaded: &file::LoadedConfig) {
    let origin = match loaded.sources.get(&format!("{path}.{key}")) {
        Some(ValueSource::Line(line)) => format!("line {line}"),
        Some(ValueSource::Environment) => "environment".to_owned(),
        None => "default".to_owned(),
    };
    let assignment = format!("{key} = {value}");
    line(text, format_args!("{assignment:<42} # {origin}"));
}

fn to_table(config: &ClusterConfig) -> toml::Table {
    toml::Table::try_from(config).expect("plain settings are a TOML table")
}

fn line(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    writeln!(text, "{arguments}").expect("writing to a string does not fail");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::file::parse;

    fn read(text: &str) -> ClusterConfig {
        parse(text, std::iter::empty()).unwrap_or_else(|error| panic!("{error}\n{text}")).config
    }

    #[test]
    fn the_example_parses_to_the_defaults() {
        assert_eq!(read(&example()), example_config());
    }

    #[test]
    fn the_example_shows_every_key_and_its_comments_are_valid_when_taken_in() {
        let text = example();
        // A program that has no transports of its own has nothing to set there.
        for section in SECTIONS.iter().filter(|section| section.name != "transports") {
            assert!(text.contains(&section.head()), "{}", section.name);
            for key in &section.keys {
                assert!(text.contains(&key.description()), "{}.{}", section.name, key.name);
            }
        }
        let peers = text.find("# [[peers]]").expect("peers are shown");
        let sinks = text.find("# A sink, which").expect("sinks are named");
        let taken_in = text[peers..sinks].replace("\n# ", "\n").replacen("# ", "", 1);
        let config = read(&format!("{}{taken_in}", &text[..peers]));
        assert_eq!(config.peers, [Peer::new("us-east", "http://127.0.0.1:7410")]);
    }

    #[test]
    fn a_variable_may_hold_a_number_or_a_list() {
        let variables = [("RANGE_DELETE_KEYS", "LIMITS", "7"), ("NAMES", "LISTEN", "a.example, b.example")];
        let variables =
            variables.map(|(key, section, text)| (format!("TIDEWIRE__{section}__{key}"), text.into()));
        let config = parse("[cluster]\nid = \"a\"\n", variables.into_iter()).expect("valid").config;
        assert_eq!(config.limits.range_delete_keys, 7);
        assert_eq!(config.listen.names, ["a.example", "b.example"]);
    }

    #[test]
    #[cfg(feature = "postgres")]
    fn show_says_that_a_postgres_sink_delivers_exactly_once() {
        let text = "[cluster]\nid = 'a'\n[[trees]]\nname = 't'\n[[sinks]]\nname = 'out'\ntree = 't'\n\
                    type = 'postgres'\nurl = 'postgres://user@127.0.0.1/shop'\ntable = 'orders'\n";
        let shown = render(&parse(text, std::iter::empty()).expect("valid"), &Types::default());
        assert_eq!(read(&shown).sinks[0].delivery, Delivery::ExactlyOnce, "{shown}");
    }

    #[test]
    fn show_tells_defaults_lines_and_the_environment_apart() {
        let text = "[cluster]\nid = \"a\"\n[limits]\ndrain_budget = \"10s\"\n";
        let variables = [("TIDEWIRE__LISTEN__HTTP".to_owned(), "127.0.0.1:9".to_owned())];
        let shown = render(&parse(text, variables.into_iter()).expect("valid"), &Types::default());
        let has = |start: &str, end: &str| shown.lines().any(|l| l.starts_with(start) && l.ends_with(end));
        assert!(has("drain_budget = \"10s\"", "# line 4"), "{shown}");
        assert!(has("http = \"127.0.0.1:9\"", "# environment"), "{shown}");
        assert!(has("max_record_bytes = \"1MiB\"", "# default"), "{shown}");
        assert_eq!(read(&shown).limits.drain_budget.to_string(), "10s");
    }
}
