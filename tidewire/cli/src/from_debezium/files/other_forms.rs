//! Says what a file contains if it has no connector or worker in a form that can be read.
//!
//! A shell, a template or a container changes quotes, backslashes and variables before Debezium sees them, so these forms
//! are named and not read.

use std::collections::BTreeSet;

use super::{CLASS, Contents, Properties, resources};
use crate::from_debezium::report::shown_name;

const SAVE: &str =
    "save the running connector instead: curl http://WORKER:8083/connectors/NAME/config > connector.json";

/// Texts that show what surrounds a connector's options, in lowercase. The first that occurs counts.
const WRAPPERS: [(&str, &str); 10] = [
    ("http/1.1 2", "an HTTP response with its headers"),
    ("create source connector", "a statement for ksqlDB"),
    ("resource \"", "a configuration of Terraform"),
    ("curl ", "a script with a curl command"),
    ("invoke-restmethod", "a script for PowerShell"),
    ("content-type", "an HTTP request"),
    ("kind: configmap", "a ConfigMap of Kubernetes"),
    ("debezium.source.", "a file that wraps the properties of Debezium Server"),
    ("\"connector.class\"", "JSON or code with other text around the options"),
    ("connector.class:", "YAML with a connector's options, but without a KafkaConnector"),
];

/// Explains a syntax error that comes from a template.
pub(super) fn template(text: &str) -> Option<String> {
    text.contains("{{").then(|| "is a template; render it first, for example with `helm template`".to_owned())
}

/// Describes a file that has a connector's options inside something else.
pub(super) fn wrapped_connector(text: &str) -> Option<String> {
    let lowercase = text.to_ascii_lowercase();
    if !lowercase.contains(CLASS) {
        return variables(text).or_else(|| template(text));
    }
    let (mark, form) = WRAPPERS.iter().find(|(mark, _)| lowercase.contains(mark))?;
    let is_of_server = lowercase.contains("debezium.source.") && *mark != "curl ";
    Some(format!("is {form}; {}", if is_of_server { "save only the properties in a file" } else { SAVE }))
}

/// Describes the environment of a container, as in an `.env` file or a file for Docker Compose.
pub(super) fn variables(text: &str) -> Option<String> {
    let (owner, example) = if text.contains("DEBEZIUM_SOURCE_") {
        ("Debezium Server", "debezium.source.topic.prefix for DEBEZIUM_SOURCE_TOPIC_PREFIX")
    } else if text.contains("CONNECTOR_CLASS") {
        ("a connector", "connector.class for CONNECTOR_CLASS")
    } else if text.contains("BOOTSTRAP_SERVERS") {
        ("a worker", "key.converter for CONNECT_KEY_CONVERTER, and pass them with --worker")
    } else {
        return None;
    };
    Some(format!("has the environment variables of {owner}; write them as properties, such as {example}"))
}

/// Returns whether a worker's options are really variables, each of which may follow a word such as `export`.
pub(super) fn are_variables(options: &Properties) -> bool {
    let is_variable = |text: &str| {
        text.split('=')
            .next()
            .is_some_and(|name| name.contains("CONNECT_") || name.ends_with("BOOTSTRAP_SERVERS"))
    };
    options.iter().any(|(name, value)| is_variable(name) || !name.contains('.') && is_variable(value))
}

pub(super) fn describe(contents: &Contents) -> String {
    let (language, root) = match contents {
        Contents::Properties(options) if options.is_empty() => return "is empty".into(),
        Contents::Properties(options) if options.iter().any(|(name, _)| name == "bootstrap.servers") => {
            return "has no connector.class, and looks like the properties of a worker, which belong after --worker".into();
        }
        Contents::Properties(options) if options.iter().any(|(_, value)| value == "KafkaConnector") => {
            return "has other text in front of the YAML of a KafkaConnector, which you must remove".into();
        }
        Contents::Properties(_) => return "has no connector.class".into(),
        Contents::Json(root) => ("JSON", root),
        Contents::Yaml(root) => ("YAML", root),
    };
    let resources = resources::outermost(root, &|value| value["kind"].is_string() && value["kind"] != "List");
    let kinds: BTreeSet<_> = resources.iter().filter_map(|it| it["kind"].as_str()).map(shown_name).collect();
    if !kinds.is_empty() {
        format!("is {language} with Kubernetes resources of the kind {}", Vec::from_iter(kinds).join(", "))
    } else if root["error_code"].is_number() {
        format!("is the error {} from Kafka Connect's REST API", root["error_code"])
    } else if language == "JSON" && root.is_array() {
        "is a JSON array without a connector".into()
    } else {
        format!("is {language} that has no connector.class")
    }
}
