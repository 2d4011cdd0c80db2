//! The endpoint that returns a tree's digest, for comparing sites.

use axum::http::HeaderMap;
use axum::response::Response;
use serde_json::json;
use tidewire_core::error::Error;
use tidewire_core::tree::Tree;

use crate::api::Api;
use crate::conditions::{unless_known, weak_tag};
use crate::json::{frontier_json, json_answer};

impl Api {
    pub(crate) async fn digest(&self, tree: Tree, headers: &HeaderMap) -> Result<Response, Error> {
        let _turn = self.digests.acquire().await.map_err(|_| Error::shutting_down())?;
        let read = tree.clone();
        let digest = self.tasks.blocking(move || read.digest()).await?;
        let text = format!("{:032x}", digest.digest);
        Ok(unless_known(headers, weak_tag(&text), || {
            json_answer(&json!({
                "frontier": frontier_json(&tree, &digest.frontier),
                "digest": text,
                "entries": digest.entries,
            }))
        }))
    }
}
