//! The endpoint that traces the last write of a key.

use axum::response::Response;
use serde::Serialize;
use tidewire_cluster::trace::KeyTrace;
use tidewire_connectors::format::json::text_or_base64;
use tidewire_core::error::Error;
use tidewire_core::tree::Tree;

use crate::api::Api;
use crate::failure::invalid;
use crate::json::json_answer;
use crate::query::Query;

#[derive(Serialize)]
struct TraceJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(flatten)]
    trace: KeyTrace,
}

impl Api {
    pub(crate) async fn trace(&self, tree: &str, raw: Option<&str>) -> Result<Response, Error> {
        let key = Query::parse(raw, &["key", "key_base64"])?.take_bytes("key", "key_base64")?;
        let key = key.ok_or_else(|| invalid("key is missing; set it to the key to trace"))?;
        Tree::check_key(&key)?;
        self.tree(tree)?;
        let trace = self.site.trace_boxed(tree, &key).await?;
        let (key, key_base64) = text_or_base64(&key);
        Ok(json_answer(&TraceJson { key, key_base64, trace }))
    }
}
