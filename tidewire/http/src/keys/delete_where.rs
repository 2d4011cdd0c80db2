//! The endpoint that deletes keys by condition.
//!
//! It has a path of its own, so that a server without it refuses the request instead of deleting the whole range.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, json};
use tidewire_cluster::record_text::version_text;
use tidewire_core::error::Error;
use tidewire_core::tree::{KeySelection, Tree, ValueFilter};

use super::{REPLICAS, written};
use crate::api::Api;
use crate::failure::{RequestFailure, invalid};
use crate::json::{any_json, bytes_of, insert_bytes, json_answer};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DeleteWhereJson {
    prefix: Option<String>,
    prefix_base64: Option<String>,
    from: Option<String>,
    from_base64: Option<String>,
    to: Option<String>,
    to_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    field: Option<String>,
    #[serde(default, deserialize_with = "any_json")]
    equals: Option<Box<RawValue>>,
    #[serde(default)]
    dry_run: bool,
}

/// Returns the keys and the filter of a request, and whether it is a dry run.
fn parse(body: &[u8]) -> Result<(KeySelection, ValueFilter, bool), Error> {
    // Serde would read an array as the fields in their order, which no client means.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(invalid(
            r#"nothing was deleted: the body must be an object, such as {"prefix":"a","value":"b"}"#,
        ));
    }
    let request: DeleteWhereJson = serde_json::from_slice(body)
        .map_err(|error| invalid(format!("nothing was deleted, because the request is invalid: {error}")))?;
    let prefix = bytes_of("prefix", request.prefix, request.prefix_base64)?;
    let from = bytes_of("from", request.from, request.from_base64)?;
    let to = bytes_of("to", request.to, request.to_base64)?;
    let keys = match (prefix, from, to) {
        (Some(prefix), None, None) if prefix.is_empty() => {
            return Err(invalid(
                "nothing was deleted, because an empty prefix would select the whole tree; to select it on purpose, \
                 give a range with from and to",
            ));
        }
        (Some(prefix), None, None) => KeySelection::prefix(prefix),
        (None, Some(from), Some(to)) => KeySelection::range(from, to),
        _ => return Err(invalid("nothing was deleted: select the keys with either prefix, or from and to")),
    };
    let filter =
        match (bytes_of("value", request.value, request.value_base64)?, request.field, request.equals) {
            (Some(value), None, None) => ValueFilter::equals(value),
            (None, Some(field), Some(equals)) => ValueFilter::json_field(&field, equals.get())?,
            _ => {
                return Err(invalid(
                    "nothing was deleted: give the condition as either value, or field and equals",
                ));
            }
        };
    Ok((keys, filter, request.dry_run))
}

fn dry_run_json(keys: &[Bytes]) -> Box<[u8]> {
    let mut text = format!("{{\"count\":{},\"keys\":[", keys.len());
    for (at, key) in keys.iter().enumerate() {
        let mut entry = Map::new();
        insert_bytes(&mut entry, "key", key);
        text.push_str(if at == 0 { "" } else { "," });
        text.push_str(&serde_json::Value::Object(entry).to_string());
    }
    text.push_str("]}");
    text.into_bytes().into()
}

impl Api {
    pub(crate) async fn delete_where(
        &self,
        tree: &Tree,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let received = self.receive(body, self.config.max_batch_bytes, "the limit for a batch").await?;
        let turn = self.value_scans.acquire().await.expect("it is never closed");
        let bytes = received.bytes.clone();
        let (keys, filter, dry_run) = self.tasks.blocking(move || parse(&bytes)).await??;
        if dry_run {
            if headers.contains_key(REPLICAS) {
                return Err(invalid("a dry run writes nothing; remove the header Tidewire-Replicas").into());
            }
            let keys = tree.keys_where(keys, filter).await?;
            return Ok(self.page_response(self.tasks.blocking(move || dry_run_json(&keys)).await?)?);
        }
        let wanted = self.replica_wait(tree, headers)?;
        let (count, version) = {
            let deleted = tree.delete_where(keys, filter).await?;
            (deleted.keys.len(), deleted.version.unwrap_or_else(|| tree.stability().last_local_version()))
        };
        // Let other requests continue while this one waits for replicas.
        drop((received, turn));
        let token = tree.token(version).to_string();
        let mut response =
            json_answer(&json!({"count": count, "version": version_text(tree, version), "token": token}));
        response.headers_mut().extend(std::mem::take(written(tree, version).0.headers_mut()));
        Ok(self.confirm(wanted, (tree, version), response).await)
    }
}
