//! Obtains the ID of a sink's schema from the registry.

use std::time::Duration;

use hyper::Method;
use serde_json::{Value, json};
use tidewire_connectors_base::format::{Format, FormatName};
use tidewire_connectors_base::internal::{MessageSchema, ServiceClient, ServiceResponse, TableLayout};
use tidewire_connectors_base::text_file;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::tasks::Tasks;
use tokio::time::Instant;

use crate::config::KafkaConfig;
use crate::config::registry::SchemaRegistryConfig;

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// The most characters of the registry's reason that are shown. Some registries append both schemas.
const MAX_REASON_CHARS: usize = 1_000;
/// A client that was unused for this long is replaced, which reads the password again.
const IDLE_TIME: Duration = Duration::from_mins(1);

/// The client that the tables of a run share, and the time of its last use.
#[derive(Default)]
pub(crate) struct SharedRegistry(Option<(ServiceClient, Instant)>);

impl SharedRegistry {
    pub(crate) async fn client(
        &mut self,
        config: &KafkaConfig,
        registry: &SchemaRegistryConfig,
        tasks: &Tasks,
    ) -> Result<&ServiceClient, SinkError> {
        let (registry, timeout) = (registry.clone(), config.connect_timeout.get());
        let client = match self.0.take().filter(|(_, used)| used.elapsed() < IDLE_TIME) {
            Some((client, _)) => client,
            None => tasks.blocking(move || client(&registry, timeout)).await.map_err(|error| {
                SinkError::new(SinkErrorKind::Transient, "reading the registry's login did not complete")
                    .with_source(error)
            })??,
        };
        Ok(&self.0.insert((client, Instant::now())).0)
    }
}

/// Registers the sink's schema under the subject `TOPIC-value`, and returns the format that writes it.
///
/// # Errors
/// Returns a `Config` error if a file is unusable or the registry refuses, and a `Destination` error if it is unavailable.
pub(super) async fn registered_format(
    config: &KafkaConfig,
    registry: &SchemaRegistryConfig,
    topic: &str,
    tasks: &Tasks,
) -> Result<Box<dyn Format>, SinkError> {
    let (settings, file, timeout) =
        (config.format(), config.schema_file.clone(), config.connect_timeout.get());
    let (format, subject) = (settings.format, format!("{topic}-value"));
    let (registry, topic) = (registry.clone(), topic.to_owned());
    let read_files = move || {
        let schema = match file {
            Some(file) => MessageSchema::read(format, &file)?,
            None => MessageSchema::of_columns(&settings, &topic),
        };
        Ok::<_, SinkError>((schema, client(&registry, timeout)?))
    };
    let (schema, client) = tasks.blocking(read_files).await.map_err(|error| {
        SinkError::new(SinkErrorKind::Transient, "reading the schema did not complete").with_source(error)
    })??;

    register(&client, format, &subject, schema).await
}

/// Like [`registered_format`], for the schema of a table.
pub(super) async fn table_format(
    config: &KafkaConfig,
    registry: &SchemaRegistryConfig,
    topic: &str,
    layout: TableLayout,
    shared: &mut SharedRegistry,
    tasks: &Tasks,
) -> Result<Box<dyn Format>, SinkError> {
    let client = shared.client(config, registry, tasks).await?;
    let (format, subject, mut latest) = (config.format().format, format!("{topic}-value"), None);
    if format == FormatName::JsonSchema {
        let path = format!("/subjects/{subject}/versions/latest");
        let response =
            client.request(Method::GET, &path, CONTENT_TYPE, String::new()).await.map_err(in_context)?;
        latest = latest_of(&response, &subject).map_err(|(kind, problem)| {
            SinkError::new(kind, format!("the schema registry at {client} {problem}"))
        })?;
    }
    register(client, format, &subject, MessageSchema::of_table(layout, latest.as_deref())).await
}

/// Returns the ID of an Avro schema of change events. If it is new and `may_register` is not set, says how it differs.
pub(crate) async fn event_schema_id(
    client: &ServiceClient,
    subject: &str,
    schema: &str,
    may_register: bool,
) -> Result<Result<u32, String>, SinkError> {
    let (path, body) = (format!("/subjects/{subject}"), json!({"schema": schema}).to_string());
    let ask = |method, path: String, body| async move {
        client.request(method, &path, CONTENT_TYPE, body).await.map_err(in_context)
    };
    let refusal =
        |(kind, problem)| SinkError::new(kind, format!("the schema registry at {client} {problem}"));
    let mut response = ask(Method::POST, path.clone(), body.clone()).await?;
    if response.status == 404 {
        // Some registries compare the text, so another order of properties would get a new ID, and move every key.
        response = ask(Method::GET, format!("{path}/versions/latest"), String::new()).await?;
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
        let difference = match latest_of(&response, subject).map_err(refusal)? {
            Some(latest) => avro_difference(&parse(&latest), &parse(schema)),
            None => {
                Some("does not exist; check schema_registry.url and the former naming of subjects".to_owned())
            }
        };
        if let Some(difference) = difference {
            if !may_register {
                return Ok(Err(format!("the schema {subject} {difference}")));
            }
            response = ask(Method::POST, format!("{path}/versions"), body).await?;
        }
    }
    id_of(&response, subject).map(Ok).map_err(refusal)
}

/// Returns the text of the schema with this ID, or `None` if the registry has none.
pub(super) async fn schema_with_id(client: &ServiceClient, id: u32) -> Result<Option<String>, SinkError> {
    let path = format!("/schemas/ids/{id}");
    let response =
        client.request(Method::GET, &path, CONTENT_TYPE, String::new()).await.map_err(in_context)?;
    if response.is_temporary_failure() {
        let message =
            format!("the schema registry at {client} responded with status {}; retrying", response.status);
        return Err(SinkError::new(SinkErrorKind::Destination, message));
    }
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    Ok(body["schema"].as_str().map(str::to_owned))
}

/// Describes the first difference between two Avro schemas, without showing a default.
fn avro_difference(old: &Value, new: &Value) -> Option<String> {
    fn fields(schema: &Value) -> &[Value] {
        // The record may be the type of a field, or the second branch of that type.
        let records = [schema, &schema["type"], &schema["type"][1]];
        records.into_iter().find_map(|record| record["fields"].as_array()).map_or(&[], Vec::as_slice)
    }
    let names = |schema| fields(schema).iter().map(|field| field["name"].clone()).collect::<Value>();
    let summaries = [
        ("namespace", old["namespace"].clone(), new["namespace"].clone()),
        ("fields", names(old), names(new)),
    ];
    if let Some((what, old, new)) = summaries.iter().find(|(_, old, new)| old != new) {
        return Some(format!("has the {what} {old}, but the sink sends {new}"));
    }
    let inner = fields(old).iter().zip(fields(new)).find_map(|(old, new)| avro_difference(old, new));
    inner.or_else(|| (old != new).then(|| format!("has another type or default for {}", new["name"])))
}

/// Returns the subject's newest schema. Only a 404 means that it has none, and so no former properties to keep.
fn latest_of(response: &ServiceResponse, subject: &str) -> Result<Option<String>, (SinkErrorKind, String)> {
    if response.status == 404 {
        return Ok(None);
    }
    id_of(response, subject)?;
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    Ok(body["schema"].as_str().map(str::to_owned))
}

async fn register(
    client: &ServiceClient,
    format: FormatName,
    subject: &str,
    schema: MessageSchema,
) -> Result<Box<dyn Format>, SinkError> {
    // Old registries know only Avro, and reject a request that names the type.
    let body = match format {
        FormatName::Avro => json!({"schema": schema.text}),
        _ => json!({"schema": schema.text, "schemaType": "JSON"}),
    };
    let post = async |path: String| {
        client.request(Method::POST, &path, CONTENT_TYPE, body.to_string()).await.map_err(in_context)
    };
    // Looking the schema up first lets a sink without write access use a schema that someone else has registered.
    let mut response = post(format!("/subjects/{subject}")).await?;
    if response.status != 200 && !response.is_temporary_failure() {
        response = post(format!("/subjects/{subject}/versions")).await?;
    }
    let id = id_of(&response, subject).map_err(|(kind, problem)| {
        SinkError::new(kind, format!("the schema registry at {client} {problem}"))
    })?;
    tracing::debug!(subject, id, "the schema is registered");
    Ok(schema.into_format(id))
}

fn client(registry: &SchemaRegistryConfig, timeout: Duration) -> Result<ServiceClient, SinkError> {
    let client = ServiceClient::new(&registry.url, registry.ca_file.as_deref(), timeout)
        .map_err(in_context)?
        .with_keep_alive();
    let (Some(username), Some(file)) = (&registry.username, &registry.password_file) else {
        return Ok(client);
    };
    let password = text_file::read(file).map_err(|error| {
        let file = file.display();
        let message = format!(
            "schema_registry.password_file {file} cannot be read; check the path and the permissions"
        );
        SinkError::new(SinkErrorKind::Config, message).with_source(error)
    })?;
    Ok(client.with_login(username, password.trim_end_matches(['\r', '\n'])))
}

fn in_context(error: SinkError) -> SinkError {
    SinkError::new(error.kind(), format!("schema registry: {error}"))
}

fn id_of(response: &ServiceResponse, subject: &str) -> Result<u32, (SinkErrorKind, String)> {
    let (status, body) =
        (response.status, serde_json::from_slice::<Value>(&response.body).unwrap_or_default());
    if let Some(id) = body["id"].as_u64().and_then(|id| u32::try_from(id).ok()).filter(|_| status == 200) {
        return Ok(id);
    }
    let reason = body["message"].as_str().unwrap_or("no reason given").chars().take(MAX_REASON_CHARS);
    let reason: String = reason.map(|letter| if letter.is_control() { ' ' } else { letter }).collect();
    if response.is_temporary_failure() {
        return Err((
            SinkErrorKind::Destination,
            format!("responded with status {status} ({reason}); retrying"),
        ));
    }
    let problem = match status {
        // The reason is left out, because it may quote the credentials.
        401 | 403 => format!(
            "denied access to the subject {subject} with status {status}; check schema_registry.username, the password \
             and the user's permissions"
        ),
        409 => format!(
            "rejected the schema as incompatible with the subject {subject} ({reason}); undo the change of the schema, \
             change the subject's compatibility level, or use a new topic"
        ),
        400 | 422 => format!("rejected the schema for the subject {subject} ({reason})"),
        _ => format!(
            "responded with status {status} and no schema ID ({reason}); check that schema_registry.url leads to \
             Confluent's API"
        ),
    };
    Err((SinkErrorKind::Config, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_of_avro_schemas_names_the_column() {
        let envelope =
            |columns| json!({"fields": [{"name": "before", "type": ["null", {"fields": columns}]}]});
        let own = envelope(json!([{"name": "total", "type": "bytes"}]));
        assert_eq!(avro_difference(&own, &own), None);
        for columns in [json!([]), json!([{"name": "total", "type": "double"}])] {
            assert!(avro_difference(&envelope(columns), &own).unwrap().contains("total"));
        }
    }

    #[test]
    fn a_refused_lookup_does_not_count_as_a_new_subject() {
        let latest = |status, body: &'static str| {
            latest_of(&ServiceResponse { status, body: body.into() }, "t-value").map_err(|(kind, _)| kind)
        };
        assert_eq!(latest(200, r#"{"id":1,"schema":"{}"}"#), Ok(Some("{}".to_owned())));
        assert_eq!(latest(404, ""), Ok(None));
        assert_eq!(latest(403, ""), Err(SinkErrorKind::Config));
        assert_eq!(latest(200, "<html>"), Err(SinkErrorKind::Config));
        assert_eq!(latest(503, ""), Err(SinkErrorKind::Destination));
    }
}
