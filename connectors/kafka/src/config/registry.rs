//! The schema registry of the formats `avro` and `json_schema`: its settings, and the registration of a sink's schema.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tidewire_connectors_base::format::{Columns, FormatName};

use super::KafkaConfig;

/// A schema registry with Confluent's HTTP API. Requires the `avro` feature.
///
/// Later versions may add fields, so create it with [`new`](Self::new).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaRegistryConfig {
    /// The `http://` or `https://` URL of the API.
    pub url: String,
    /// The user name for basic authentication.
    #[serde(default)]
    pub username: Option<String>,
    /// The file that holds the password.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
    /// The CA certificates for verifying the registry. Defaults to those of the system.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
}

impl SchemaRegistryConfig {
    /// Creates the settings for a registry that needs no login.
    pub fn new(url: impl Into<String>) -> Self {
        Self { url: url.into(), username: None, password_file: None, ca_file: None }
    }

    fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        #[cfg(feature = "avro")]
        if let Err(message) = tidewire_connectors_base::internal::ServiceClient::check_url(&self.url) {
            problems.push(format!("url {message}"));
        }
        if self.url.contains(['?', '#', ',']) {
            problems.push("url must be a single URL without a query or a fragment".to_owned());
        }
        if self.username.is_some() != self.password_file.is_some() {
            problems.push("username and password_file must both be set".to_owned());
        }
        if self.ca_file.is_some() && self.url.starts_with("http:") {
            problems.push("ca_file applies only to https; remove it, or use an https URL".to_owned());
        }
        problems
    }
}

/// Validates the settings that concern the registry and the schema.
pub(crate) fn check(config: &KafkaConfig, problems: &mut Vec<(&str, String)>) {
    let format = config.format().format;
    let has_avro_events = config.has_events() && config.schema_registry.is_some();
    if !format.needs_registry() && !has_avro_events {
        let given = [
            ("schema_registry", config.schema_registry.is_some()),
            ("schema_file", config.schema_file.is_some()),
        ];
        for (key, _) in given.into_iter().filter(|(_, is_given)| *is_given) {
            let message = "applies only to the formats \"avro\" and \"json_schema\"; use one of them, or remove this setting";
            problems.push((key, message.to_owned()));
        }
        return;
    }
    if !cfg!(feature = "avro") {
        problems.push((
            "format",
            "this build has no schema registry client; build with the feature `avro`".into(),
        ));
    }
    match &config.schema_registry {
        Some(registry) => {
            problems.extend(registry.problems().into_iter().map(|text| ("schema_registry", text)))
        }
        None => problems.push(("schema_registry", "is missing; this format needs { url = \"...\" }".into())),
    }
    match (config.columns.is_empty(), &config.schema_file) {
        (true, None) if config.source.is_none() => {
            problems.push(("format", "needs a schema; set columns or schema_file".into()))
        }
        (false, Some(_)) => {
            problems.push(("schema_file", "conflicts with columns; remove one of them".into()))
        }
        _ => {}
    }
    for column in Columns::new(&config.columns).iter() {
        if format == FormatName::Avro && !is_avro_name(&column.name) {
            let message = format!(
                "{:?} is not an Avro name, which has only ASCII letters, digits and _ and does not start with a digit; \
                 rename the column like this: \"/unit-price as unit_price\", with ~1 for any slash in a field's name",
                column.name
            );
            problems.push(("columns", message));
        }
    }
}

fn is_avro_name(name: &str) -> bool {
    !name.starts_with(|first: char| first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
