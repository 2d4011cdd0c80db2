//! Reads a configuration file, applies overrides from the environment, and reports each error with its line.
//!
//! The text is first checked against the schema, key by key, so that the error for a typo can suggest the closest key.
//! The keys that pass become a [`ClusterConfig`], which is then validated.

use std::collections::BTreeMap;
use std::path::Path;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::members::Members;
use super::schema::{self, SECTIONS, SectionSchema};
use super::unreadable_sections::UnreadableSections;
use super::{ClusterConfig, ConfigError, Problem, Types, former_locations, ignored_settings, relative_paths};

/// Where the value of a key came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueSource {
    /// A line of the file.
    Line(usize),
    /// The environment.
    Environment,
}

/// A validated configuration and the source of each key. Keys that are not in `sources` have their default.
#[derive(Debug)]
pub(super) struct LoadedConfig {
    pub(super) config: ClusterConfig,
    pub(super) sources: BTreeMap<String, ValueSource>,
}

/// Reads a configuration file, applies the `TIDEWIRE__SECTION__KEY` environment variables, and validates the result.
/// Relative paths start at the directory of the file.
///
/// # Errors
/// Fails if the file cannot be read or is invalid, or if a relative path also leads to data from the working directory.
/// The error lists every problem, each with its line.
pub fn load(path: &Path) -> Result<ClusterConfig, ConfigError> {
    load_with(path, &Types::default())
}

/// Like [`load`], but also accepts the plugins in `types`.
pub fn load_with(path: &Path, types: &Types) -> Result<ClusterConfig, ConfigError> {
    load_with_sources(path, types).map(|loaded| loaded.config)
}

pub(super) fn load_with_sources(path: &Path, types: &Types) -> Result<LoadedConfig, ConfigError> {
    let file = path.display().to_string();
    let text = tidewire_connectors::text_file::read_toml(path).map_err(|error| {
        let advice = "; `tidewire config example` prints a file to start from";
        ConfigError::from(Problem::new("", format!("cannot be read: {error}{advice}"))).in_file(&file)
    })?;
    let environment = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.to_string_lossy().into_owned())));
    parse_in(Some(path), &text, environment, types).map_err(|error| error.or_in_file(file))
}

/// Like [`parse_with`], without plugins.
#[cfg(test)]
pub(super) fn parse(
    text: &str,
    environment: impl Iterator<Item = (String, String)>,
) -> Result<LoadedConfig, ConfigError> {
    parse_with(text, environment, &Types::default())
}

/// Like [`parse_in`], for a text that is in no file.
#[cfg(test)]
pub(super) fn parse_with(
    text: &str,
    environment: impl Iterator<Item = (String, String)>,
    types: &Types,
) -> Result<LoadedConfig, ConfigError> {
    parse_in(None, text, environment, types)
}

/// Parses and validates the text of `file`. Unrelated variables in `environment` are ignored.
fn parse_in(
    file: Option<&Path>,
    text: &str,
    environment: impl Iterator<Item = (String, String)>,
    types: &Types,
) -> Result<LoadedConfig, ConfigError> {
    let (mut config, mut problems, reader) = read(text, environment, types)?;
    if let Some(file) = file {
        if let Some(directory) = relative_paths::directory_of(file) {
            if !config.relative_paths.were_always_resolved {
                let ambiguous = former_locations::check(&config, &directory);
                problems.extend(ambiguous.iter().map(|problem| reader.located(problem)));
            }
            relative_paths::resolve(&mut config, &directory);
        }
        config.find_unlisted_trees(file)?;
    }
    let config = config.validate_without(&reader.unreadable.sections, types);
    let broken_rules = config.as_ref().err().into_iter().flat_map(ConfigError::problems);
    problems.extend(broken_rules.map(|problem| reader.located(problem)));
    ConfigError::unless_empty(problems)?;
    Ok(LoadedConfig { config: config?, sources: reader.sources })
}

/// Parses the text without validating the result. Keys that the schema rejects are reported and left out.
pub(super) fn read<'a>(
    text: &str,
    environment: impl Iterator<Item = (String, String)>,
    types: &'a Types,
) -> Result<(ClusterConfig, Vec<Problem>, ConfigReader<'a>), ConfigError> {
    let mut reader = ConfigReader::new(text, types);
    let (tree, mut values) = reader.parse(text)?;
    reader.ignored = ignored_settings::remove_from(&mut values);
    reader.check_root(&tree, &values);
    drop(tree);
    reader.overlay(environment, &mut values);
    reader.check_required(&values);
    let mut problems = std::mem::take(&mut reader.problems);
    reader.invalid_keys.iter().for_each(|(path, key)| leave_out(&mut values, path, key));
    reader.unreadable.leave_out(&mut values);
    let plugin_settings = take_plugin_settings(&mut values, types);
    match values.clone().try_into::<ClusterConfig>() {
        Ok(mut config) => {
            for (sink, settings) in config.sinks.iter_mut().zip(plugin_settings) {
                sink.settings.extend(settings);
            }
            config.relative_paths.were_always_resolved =
                reader.ignored.get(&ignored_settings::RELATIVE_TO_FILE) == Some(&true.into());
            let release = reader.ignored.get(&ignored_settings::OLDEST_RELEASE);
            config.ignored_release = release.and_then(toml::Value::as_str).map(str::to_owned);
            Ok((config, problems, reader))
        }
        Err(error) => {
            problems.extend(reader.locate_in_tables(values, &error));
            ConfigError::unless_empty(problems).and(Err(Problem::new("", error.message()).into()))
        }
    }
}

/// Parses `members.toml`, whose peers, trees and sinks are checked like those of a configuration.
pub(super) fn parse_members(text: &str) -> Result<Members, ConfigError> {
    let types = Types::default();
    let mut reader = ConfigReader::new(text, &types);
    let (tree, values) = reader.parse(text)?;
    let sections =
        tree.into_iter().filter(|(name, _)| matches!(&**name.get_ref(), "peers" | "trees" | "sinks"));
    reader.check_root(&sections.collect(), &values);
    reader.check_required(&values);
    drop(values);
    // The file has none of the other sections that a configuration requires.
    reader.problems.retain(|problem| problem.line.is_some());
    ConfigError::unless_empty(std::mem::take(&mut reader.problems))?;
    toml::from_str(text).map_err(|error| {
        let line = error.span().map(|span| reader.line_of(span.start));
        Problem { line, ..Problem::new("", error.message()) }.into()
    })
}

/// Removes and returns, for each sink, the settings of its plugin that would be mistaken for those of every sink.
fn take_plugin_settings(values: &mut toml::Table, types: &Types) -> Vec<toml::Table> {
    let Some(toml::Value::Array(sinks)) = values.get_mut("sinks") else { return Vec::new() };
    let take = |sink: &mut toml::Table| -> toml::Table {
        let keys = types.keys_kept_by_plugin(sink).into_iter();
        keys.filter_map(|key| Some((key.to_owned(), sink.remove(key)?))).collect()
    };
    sinks.iter_mut().filter_map(toml::Value::as_table_mut).map(take).collect()
}

/// Removes a key from the section at `path`, such as `limits` or `trees[0]`.
fn leave_out(values: &mut toml::Table, path: &str, key: &str) {
    let (section, index) = path.split_once('[').unwrap_or((path, ""));
    let table = match values.get_mut(section) {
        Some(toml::Value::Array(items)) => {
            let index = index.trim_end_matches(']').parse::<usize>().ok();
            index.and_then(|index| items.get_mut(index)?.as_table_mut())
        }
        single => single.and_then(toml::Value::as_table_mut),
    };
    if let Some(table) = table {
        table.remove(key);
    }
}

/// Checks the text of a file against the schema and collects the problems.
pub(super) struct ConfigReader<'a> {
    /// The positions of the text's line breaks.
    line_ends: Vec<usize>,
    types: &'a Types,
    problems: Vec<Problem>,
    /// The section path and name of each key that is unknown or has an invalid value.
    invalid_keys: Vec<(String, String)>,
    /// The same for each optional key whose value is a table. The schema does not check the contents of those.
    table_keys: Vec<(String, String)>,
    ignored: ignored_settings::IgnoredValues,
    unreadable: UnreadableSections,
    sources: BTreeMap<String, ValueSource>,
}

impl<'a> ConfigReader<'a> {
    fn new(text: &str, types: &'a Types) -> Self {
        Self {
            line_ends: text.match_indices('\n').map(|(position, _)| position).collect(),
            types,
            problems: Vec::new(),
            invalid_keys: Vec::new(),
            table_keys: Vec::new(),
            ignored: ignored_settings::IgnoredValues::new(),
            unreadable: UnreadableSections::default(),
            sources: BTreeMap::new(),
        }
    }

    fn line_of(&self, position: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < position)
    }

    /// Returns the values of a text twice: with their positions, and without.
    fn parse<'t>(&self, text: &'t str) -> Result<(DeTable<'t>, toml::Table), ConfigError> {
        let tree = DeTable::parse(text).map_err(|error| self.syntax(&error))?;
        let values = serde::Deserialize::deserialize(toml::Deserializer::from(tree.clone()));
        Ok((tree.into_inner(), values.map_err(|error| self.syntax(&error))?))
    }

    fn syntax(&self, error: &toml::de::Error) -> ConfigError {
        let line = error.span().map(|span| self.line_of(span.start));
        let message = error.message().lines().collect::<Vec<_>>().join(", ");
        Problem { line, key: String::new(), message: format!("not valid TOML: {message}") }.into()
    }

    fn report(&mut self, line: usize, key: impl Into<String>, message: impl Into<String>) {
        self.problems.push(Problem { line: Some(line), key: key.into(), message: message.into() });
    }

    /// Finds the table that `error` is about, by leaving out one table after another until the error goes away.
    fn locate_in_tables(&self, mut values: toml::Table, error: &toml::de::Error) -> Option<Problem> {
        let text = error.to_string();
        let (path, key) = self.table_keys.iter().find(|(path, key)| {
            leave_out(&mut values, path, key);
            values.clone().try_into::<ClusterConfig>().err().is_none_or(|next| next.to_string() != text)
        })?;
        // The text ends with the keys but not their indexes, as in "in `peers.read_prefixes.orders`".
        let inner = text.trim_end().strip_suffix('`').and_then(|text| text.rsplit_once(&format!(".{key}.")));
        let key = inner.map_or_else(|| format!("{path}.{key}"), |(_, inner)| format!("{path}.{key}.{inner}"));
        Some(self.located(&Problem::new(&key, error.message().replace("a sequence", "a list"))))
    }

    fn check_root(&mut self, tree: &DeTable<'_>, values: &toml::Table) {
        // `values` lacks the sections that have only ignored settings.
        let mut entries: Vec<_> =
            tree.iter().filter(|(name, _)| values.contains_key(&**name.get_ref())).collect();
        entries.sort_by_key(|(name, _)| name.span().start);
        for (name, value) in entries {
            let line = self.line_of(name.span().start);
            let name: &str = name.get_ref();
            let Some(section) = SectionSchema::named(name) else {
                let is_section = !matches!(
                    value.get_ref(),
                    DeValue::String(_) | DeValue::Integer(_) | DeValue::Boolean(_)
                );
                self.report(line, name, unknown_section(name, is_section));
                self.unreadable.add(name, sections_meant(name, is_section));
                continue;
            };
            match (section.repeated, value.get_ref(), &values[name]) {
                (false, DeValue::Table(table), toml::Value::Table(plain)) => {
                    self.check_keys(section, name, table, plain);
                }
                (true, DeValue::Array(items), toml::Value::Array(plain)) => {
                    for (index, (item, plain)) in items.iter().zip(plain).enumerate() {
                        self.check_item(section, index, item, plain);
                    }
                }
                _ => {
                    self.report(line, name, format!("is a section: write it as {}", section.head()));
                    self.unreadable.add(name, Some(section));
                }
            }
        }
    }

    fn check_item(
        &mut self,
        section: &SectionSchema,
        index: usize,
        item: &Spanned<DeValue<'_>>,
        plain: &toml::Value,
    ) {
        let path = format!("{}[{index}]", section.name);
        let line = self.line_of(item.span().start);
        self.sources.insert(path.clone(), ValueSource::Line(line));
        match (item.get_ref(), plain) {
            (DeValue::Table(table), toml::Value::Table(plain)) => {
                self.check_keys(section, &path, table, plain)
            }
            _ => {
                self.report(line, &path, format!("is a section: write it as {}", section.head()));
                self.unreadable.add(&path, Some(section));
            }
        }
    }

    fn check_keys(&mut self, section: &SectionSchema, path: &str, table: &DeTable<'_>, plain: &toml::Table) {
        // If the type is unknown, so are its keys. Only the type is reported in that case.
        let known = section.keys_of(plain, self.types);
        let takes_any = known.is_none();
        let keys = known.unwrap_or_else(|| section.common_keys(plain, self.types));
        let mut entries: Vec<_> = table.iter().collect();
        let kind = plain.get("type").and_then(toml::Value::as_str).filter(|_| path.starts_with("sinks["));
        entries.retain(|(name, _)| {
            !ignored_settings::is_ignored(path, name.get_ref())
                && !kind.is_some_and(|kind| ignored_settings::is_ignored_in_sink(kind, name.get_ref()))
        });
        entries.sort_by_key(|(name, _)| name.span().start);
        for (name, value) in entries {
            let line = self.line_of(name.span().start);
            let name: &str = name.get_ref();
            let at = format!("{path}.{name}");
            // A problem may name a key within a table, such as `columns.total`.
            for inner in value.get_ref().as_table().into_iter().flat_map(DeTable::keys) {
                let source = ValueSource::Line(self.line_of(inner.span().start));
                self.sources.insert(format!("{at}.{}", inner.get_ref()), source);
            }
            match keys.iter().find(|key| key.name == name) {
                Some(key) => {
                    if let Err(message) = key.check(&plain[name]) {
                        self.report(line, &at, message);
                        if key.required {
                            self.unreadable.add(path, Some(section));
                        }
                        self.invalid_keys.push((path.to_owned(), name.to_owned()));
                    } else if plain[name].is_table() && !key.required {
                        self.table_keys.push((path.to_owned(), name.to_owned()));
                    }
                    self.sources.insert(at, ValueSource::Line(line));
                }
                None if section.name == "stores" && plain[name].is_table() => {
                    self.sources.insert(at, ValueSource::Line(line));
                }
                None if section.name == "stores" => {
                    self.report(line, at, format!("belongs to no store; move it under {}", section.head()));
                    self.unreadable.add(path, Some(section));
                }
                None if takes_any => {}
                None => {
                    self.report(line, at, unknown_key(name, section, &keys));
                    self.invalid_keys.push((path.to_owned(), name.to_owned()));
                }
            }
        }
    }

    /// Overrides the values of the file with the `TIDEWIRE__SECTION__KEY` variables.
    fn overlay(&mut self, environment: impl Iterator<Item = (String, String)>, values: &mut toml::Table) {
        let mut variables: Vec<_> = environment.filter(|(name, _)| name.starts_with("TIDEWIRE__")).collect();
        variables.sort();
        for (variable, given) in variables {
            if let Some(setting) = ignored_settings::of_variable(&variable) {
                self.ignored.insert(setting, if given == "true" { true.into() } else { given.into() });
                continue;
            }
            let Some((section, key)) = overridable_settings()
                .find(|(section, key)| variable_name(section.name, key.name) == variable)
            else {
                let names: Vec<String> = overridable_settings()
                    .map(|(section, key)| variable_name(section.name, key.name))
                    .collect();
                let hint = schema::did_you_mean(&variable, names.iter().map(String::as_str));
                self.problems.push(Problem::new(
                    &variable,
                    format!(
                        "this environment variable does not match any setting{hint}; allowed: {}",
                        names.join(", ")
                    ),
                ));
                continue;
            };
            if given.contains(char::REPLACEMENT_CHARACTER) {
                self.problems.push(Problem::new(&variable, "is not valid UTF-8; correct its value"));
                continue;
            }
            let value = value_of_variable(key.kind, given);
            if let Err(message) = key.check(&value) {
                self.problems.push(Problem::new(&variable, message));
                continue;
            }
            let entry = values.entry(section.name).or_insert_with(|| toml::Value::Table(toml::Table::new()));
            if let toml::Value::Table(table) = entry {
                table.insert(key.name.to_owned(), value);
                self.sources.insert(format!("{}.{}", section.name, key.name), ValueSource::Environment);
            }
        }
    }

    fn check_required(&mut self, values: &toml::Table) {
        for section in SECTIONS.iter() {
            let tables: Vec<(String, Option<&toml::Value>)> = match values.get(section.name) {
                Some(toml::Value::Array(items)) => items
                    .iter()
                    .enumerate()
                    .map(|(i, item)| (format!("{}[{i}]", section.name), Some(item)))
                    .collect(),
                None if section.repeated || section.optional => continue,
                single => vec![(section.name.to_owned(), single)],
            };
            for (path, table) in tables {
                let plain = table.and_then(toml::Value::as_table);
                let known = plain.and_then(|plain| section.keys_of(plain, self.types));
                let keys = known.unwrap_or_else(|| section.keys.clone());
                for key in keys.into_iter().filter(|key| key.required) {
                    if table.is_none_or(|table| table.get(key.name).is_none()) {
                        let line = self.line(&path);
                        let message = format!("is missing; {} needs it: {}", section.head(), key.meaning());
                        self.problems.push(Problem { line, key: format!("{path}.{}", key.name), message });
                        self.unreadable.add(&path, Some(section));
                    }
                }
            }
        }
    }

    fn line(&self, path: &str) -> Option<usize> {
        match self.sources.get(path) {
            Some(ValueSource::Line(line)) => Some(*line),
            Some(ValueSource::Environment) | None => None,
        }
    }

    /// Adds the line of the problem's key, or of the entry that contains it.
    fn located(&self, problem: &Problem) -> Problem {
        let problem = self.unreadable.in_file(problem);
        let parent = problem.key.rsplit_once('.').map_or("", |(parent, _)| parent);
        Problem { line: self.line(&problem.key).or_else(|| self.line(parent)), ..problem }
    }
}

/// The keys that the environment can set.
fn overridable_settings() -> impl Iterator<Item = (&'static SectionSchema, &'static schema::SettingSchema)> {
    SECTIONS
        .iter()
        .filter(|section| !section.repeated)
        .flat_map(|section| section.keys.iter().map(move |key| (section, key)))
}

pub(super) fn variable_name(section: &str, key: &str) -> String {
    format!("TIDEWIRE__{section}__{key}").to_uppercase()
}

/// Returns the sections that the user may have meant: those with a similar name, or with a key of this name.
fn sections_meant(name: &str, is_section: bool) -> impl Iterator<Item = &'static SectionSchema> {
    SECTIONS.iter().filter(move |section| {
        let is_like = !schema::did_you_mean(name, std::iter::once(section.name)).is_empty();
        is_like || !is_section && section.key(name).is_some()
    })
}

fn unknown_section(name: &str, is_section: bool) -> String {
    let heads = SECTIONS.iter().map(SectionSchema::head).collect::<Vec<_>>().join(", ");
    let holds = |section: &&SectionSchema| !is_section && section.key(name).is_some();
    if let Some(section) = SECTIONS.iter().find(holds) {
        return format!("is outside any section; move it under {}", section.head());
    }
    let hint = schema::did_you_mean(name, SECTIONS.iter().map(|section| section.name));
    format!("unknown section{hint}; allowed: {heads}")
}

/// Converts the text of an environment variable to a TOML value. List elements are separated by commas.
pub(super) fn value_of_variable(kind: schema::ValueKind, given: String) -> toml::Value {
    match kind {
        schema::ValueKind::Bool => given.parse().map_or(toml::Value::String(given), toml::Value::Boolean),
        schema::ValueKind::Count { .. } => {
            given.parse().map_or(toml::Value::String(given), toml::Value::Integer)
        }
        schema::ValueKind::TextList => {
            let items = given.split(',').map(str::trim).filter(|item| !item.is_empty());
            toml::Value::Array(items.map(toml::Value::from).collect())
        }
        _ => toml::Value::String(given),
    }
}

fn unknown_key(name: &str, section: &SectionSchema, keys: &[schema::SettingSchema]) -> String {
    if keys.is_empty() {
        return "is not known: this program has no custom transports; remove the section".to_owned();
    }
    let hint = schema::did_you_mean(name, keys.iter().map(|key| key.name));
    let allowed = keys.iter().map(|key| key.name).collect::<Vec<_>>().join(", ");
    format!("unknown key{hint}; allowed under {}: {allowed}", section.head())
}
