//! Finds connectors and workers in JSON or YAML: the forms of Kafka Connect's REST API, and Strimzi's resources.

use serde_json::Value;

use super::{CLASS, Properties, server};
use crate::from_debezium::report::shown_name;

/// Returns the options of each connector in a document, or in an array of documents.
pub(super) fn connectors(root: &Value) -> Result<Vec<Properties>, String> {
    let has_class = |value: &Value| value.get(CLASS).or(value.get(server::SERVER_CLASS)).is_some();
    let documents = root.as_array().map_or(std::slice::from_ref(root), Vec::as_slice);
    let mut found =
        documents.iter().filter(|it| has_class(it)).map(options).collect::<Result<Vec<_>, _>>()?;
    for object in outermost(root, &|value| value["kind"] == "KafkaConnector" || has_class(&value["config"])) {
        if object["kind"] == "KafkaConnector" {
            let mut config = options(&object["spec"]["config"])?;
            config.extend(object["spec"]["class"].as_str().map(|class| (CLASS.to_owned(), class.to_owned())));
            found.push(config);
        } else {
            found.push(options(&object["config"])?);
        }
    }
    Ok(found)
}

/// Returns the options of a file that has one object without nesting, which may be under `config`.
pub(super) fn flat(root: &Value) -> Option<Properties> {
    let document = if let Some([only]) = root.as_array().map(Vec::as_slice) { only } else { root };
    let document = document.get("config").unwrap_or(document);
    options(document).ok().filter(|_| document.is_object())
}

/// Returns the properties that Strimzi gives the workers of a `KafkaConnect` resource, as far as they are translated.
pub(super) fn worker(root: &Value) -> Result<Option<Properties>, String> {
    let spec = match outermost(root, &|value| value["kind"] == "KafkaConnect")[..] {
        [] => return Ok(None),
        [resource] => &resource["spec"],
        _ => {
            return Err(
                "has several KafkaConnect resources; keep only the one that runs the connector".into()
            );
        }
    };
    let mut worker = options(&spec["config"])?;
    for converter in ["key.converter", "value.converter"] {
        worker
            .entry(converter.into())
            .or_insert_with(|| "org.apache.kafka.connect.json.JsonConverter".into());
    }
    let (login, has_tls) = (&spec["authentication"], spec["tls"].is_object());
    let kind = login["type"].as_str().unwrap_or_default();
    let has_sasl = if kind == "custom" { login["sasl"] == true } else { !matches!(kind, "" | "tls") };
    if kind == "custom" {
        worker.extend(options(&login["config"])?);
    }
    let mut set = |name: &str, value: Option<&str>| {
        worker.extend(value.map(|value| (name.to_owned(), value.to_owned())));
    };
    set("bootstrap.servers", spec["bootstrapServers"].as_str());
    let protocols = [["PLAINTEXT", "SSL"], ["SASL_PLAINTEXT", "SASL_SSL"]];
    set("security.protocol", Some(protocols[usize::from(has_sasl)][usize::from(has_tls)]));
    // The certificates are in Kubernetes secrets. The translation asks only whether there are any.
    set("ssl.truststore.location", spec["tls"]["trustedCertificates"].get(0).map(|_| "secret"));
    set("ssl.keystore.location", (kind == "tls").then_some("secret"));
    if has_sasl && kind != "custom" {
        set("sasl.mechanism", Some(if kind == "oauth" { "OAUTHBEARER" } else { kind }));
        set("sasl.oauthbearer.token.endpoint.url", login["tokenEndpointUri"].as_str());
        let given = ["username", "clientId", "scope"].into_iter().filter(|name| login[name].is_string());
        let settings: Vec<_> = given.map(|name| format!("{name}={}", login[name])).collect();
        set("sasl.jaas.config", Some(&settings.join(" ")));
    }
    Ok(Some(worker))
}

/// Returns the objects at any depth that meet a condition, apart from those inside another one that does.
pub(super) fn outermost<'a>(value: &'a Value, is_wanted: &dyn Fn(&Value) -> bool) -> Vec<&'a Value> {
    match value {
        Value::Object(_) if is_wanted(value) => vec![value],
        Value::Object(members) => members.values().flat_map(|member| outermost(member, is_wanted)).collect(),
        Value::Array(items) => items.iter().flat_map(|item| outermost(item, is_wanted)).collect(),
        _ => Vec::new(),
    }
}

fn options(object: &Value) -> Result<Properties, String> {
    let given = object.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    given
        .map(|(name, value)| match value {
            Value::String(text) => Ok((name.clone(), text.clone())),
            Value::Bool(_) | Value::Number(_) => Ok((name.clone(), value.to_string())),
            _ => Err(format!(
                "the value of {} is an array or an object; expected the options of one connector, each with a string",
                shown_name(name)
            )),
        })
        .collect()
}
