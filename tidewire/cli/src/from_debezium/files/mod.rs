//! Reads the files of a connector and a worker, which are JSON, YAML or Java properties.
//!
//! An error never quotes the file, which contains passwords.

mod other_forms;
mod properties;
mod resources;
mod server;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use encoding_rs::UTF_8;
use serde_json::Value;

pub(super) use self::properties::split_unescaped;
pub(super) use self::server::SERVER_SINK;
use super::report::shown_name;

pub(super) type Properties = BTreeMap<String, String>;

const CLASS: &str = "connector.class";
/// The class of the connector, and the aliases that Kafka Connect accepts.
const CLASSES: [&str; 3] =
    ["io.debezium.connector.postgresql.PostgresConnector", "PostgresConnector", "Postgres"];
const CONNECTOR_FORMS: &str = "expected a connector as JSON or properties, Strimzi's KafkaConnector, or the properties of Debezium Server";

enum Contents {
    /// Each option as often as the file has it.
    Properties(Vec<(String, String)>),
    Json(Value),
    /// An array of the file's documents.
    Yaml(Value),
}

pub(super) fn connector(bytes: &[u8]) -> Result<Properties, String> {
    let text = decode(bytes)?;
    let contents = parse(&text).map_err(|error| other_forms::template(&text).unwrap_or(error))?;
    let found = match &contents {
        Contents::Properties(options) => vec![Properties::from_iter(options.clone())],
        Contents::Json(root) | Contents::Yaml(root) => resources::connectors(root)?,
    };
    let with_class = |mut options: Properties| Some((options.remove(CLASS)?.trim().to_owned(), options));
    let (mut own, others): (Vec<_>, Vec<_>) = found
        .into_iter()
        .map(server::as_connector)
        .filter_map(with_class)
        .partition(|(class, _)| CLASSES.contains(&class.as_str()));
    match (own.pop(), others.first()) {
        (Some((_, options)), _) if own.is_empty() => Ok(options),
        (Some(_), _) => Err(format!(
            "has {} connectors for PostgreSQL; save each in a file of its own, and translate them one by one",
            own.len() + 1
        )),
        (None, Some((class, _))) if class.starts_with(['"', '\'']) => {
            Err("connector.class has quotes, which in properties are a part of the value; remove them from all values".into())
        }
        (None, Some((class, _))) => Err(format!(
            "connector.class is {}, but only {} can be translated",
            shown_name(class),
            CLASSES[0]
        )),
        (None, None) => Err(other_forms::wrapped_connector(&text)
            .unwrap_or_else(|| format!("{}; {CONNECTOR_FORMS}", other_forms::describe(&contents)))),
    }
}

/// Returns the options of the `KafkaConnect` resource in a connector's file, if it has one.
pub(super) fn included_worker(bytes: &[u8]) -> Result<Properties, String> {
    match parse(&decode(bytes)?)? {
        Contents::Properties(_) => Ok(Properties::new()),
        Contents::Json(root) | Contents::Yaml(root) => Ok(resources::worker(&root)?.unwrap_or_default()),
    }
}

pub(super) fn worker(bytes: &[u8]) -> Result<Properties, String> {
    const EXPECTED: &str =
        "--worker takes the properties of the Kafka Connect worker, or Strimzi's KafkaConnect";
    let text = decode(bytes)?;
    let contents = parse(&text).map_err(|error| other_forms::template(&text).unwrap_or(error))?;
    let found = match &contents {
        Contents::Properties(options) => Some(Properties::from_iter(options.clone())),
        Contents::Json(root) | Contents::Yaml(root) => {
            resources::worker(root)?.or_else(|| resources::flat(root))
        }
    };
    match found {
        Some(options) if options.contains_key(CLASS) => Err(format!("has a connector.class, but {EXPECTED}")),
        Some(options) if !other_forms::are_variables(&options) => Ok(options),
        _ => Err(other_forms::variables(&text)
            .unwrap_or_else(|| format!("{}; {EXPECTED}", other_forms::describe(&contents)))),
    }
}

/// Returns the options that a file sets more than once. As in Kafka Connect, the last value counts.
pub(super) fn repeated(bytes: &[u8]) -> BTreeSet<String> {
    let text = decode(bytes).unwrap_or_default();
    match parse(&text) {
        Ok(Contents::Properties(options)) => {
            let mut seen = BTreeSet::new();
            options.into_iter().map(|(name, _)| name).filter(|name| !seen.insert(name.clone())).collect()
        }
        Ok(Contents::Json(root)) => {
            // The parser drops repeated keys. Inside a string, their quotes would have backslashes.
            let count = |text: &str, name: &str| {
                let quoted = format!("\"{name}\"");
                text.split(&quoted).skip(1).filter(|rest| rest.trim_start().starts_with(':')).count()
            };
            let (parsed, connectors) = (root.to_string(), resources::connectors(&root).unwrap_or_default());
            let names = connectors.into_iter().chain(resources::flat(&root)).flat_map(Properties::into_keys);
            names.filter(|name| count(&text, name) > count(&parsed, name)).collect()
        }
        // The parser of YAML refuses them.
        _ => BTreeSet::new(),
    }
}

fn decode(bytes: &[u8]) -> Result<String, String> {
    // A byte order mark overrides the encoding.
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    if is_malformed || text.contains('\0') {
        return Err(
            "is not text in UTF-8, or in UTF-16 with a byte order mark; if it is in Latin-1, as older \
             properties files are, convert it: iconv -f LATIN1 -t UTF-8 FILE"
                .into(),
        );
    }
    Ok(text.into_owned())
}

fn parse(text: &str) -> Result<Contents, String> {
    if text.trim_start().starts_with(['{', '[']) {
        return serde_json::from_str(text)
            .map(Contents::Json)
            .map_err(|error| format!("is not valid JSON: {error}"));
    }
    if !is_yaml(text) {
        return properties::parse(text).map(Contents::Properties);
    }
    let options = serde_saphyr::options! { strict_booleans: true, leading_zero_numbers_as_strings: true };
    let documents = serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        let cause = match error.original_error() {
            serde_saphyr::Error::DuplicateMappingKey { .. } => "a key is repeated",
            _ if error.budget_breach().is_some() => "it is too large or too deeply nested",
            _ => "check the indentation and the quotes",
        };
        let place = error.location().map(|at| format!(" at line {} column {}", at.line(), at.column()));
        format!("is not valid YAML{}: {cause}", place.unwrap_or_default())
    })?;
    Ok(Contents::Yaml(Value::Array(documents)))
}

/// Properties may also be written as `name: value`, but they have no documents, nesting or quotes.
fn is_yaml(text: &str) -> bool {
    let lines =
        || text.split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let is_beyond_properties =
        |value: &str| value.is_empty() || value.starts_with(['"', '\'', '{', '&', '#']);
    lines().next().is_some_and(|first| {
        first.starts_with("---")
            || first.starts_with("%YAML")
            || yaml_value(first).is_some() && lines().filter_map(yaml_value).any(is_beyond_properties)
    })
}

/// Returns the value of a line that has the form `name: value`.
fn yaml_value(line: &str) -> Option<&str> {
    let (name, value) = line.split_once(':')?;
    let is_name = !name.trim_start_matches("- ").trim_end().contains(['=', ' ']);
    (is_name && value.chars().next().is_none_or(char::is_whitespace)).then(|| value.trim_start())
}
