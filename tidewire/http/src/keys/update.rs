//! The endpoint that applies one operation to a merged value.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use tidewire_cluster::record_text::version_text;
use tidewire_core::error::Error;
use tidewire_core::id::Version;
use tidewire_core::tree::{Batch, MergeAnswer, MergeOperation, Tree};

use super::batch::OperationJson;
use super::batch::merges::{result_json, result_name};
use super::{failed_write, tagged_version, written};
use crate::api::Api;
use crate::conditions::condition_of;
use crate::failure::RequestFailure;
use crate::json::json_answer;

/// Larger bodies are parsed on a blocking thread.
const INLINE_BYTES: usize = 16 * 1024;

impl Api {
    pub(crate) async fn update(
        &self,
        tree: &Tree,
        key: Bytes,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let received = self.receive(body, self.config.max_batch_bytes, "the limit for a batch").await?;
        let bytes = received.bytes.clone();
        let operation = if bytes.len() <= INLINE_BYTES {
            OperationJson::parse_merge(&bytes)?
        } else {
            self.tasks.blocking(move || OperationJson::parse_merge(&bytes)).await??
        };
        let (name, wanted) = (result_name(&operation), self.replica_wait(tree, headers)?);
        let (version, answer) = match apply(tree, &key, headers, operation).await {
            Ok(applied) => applied,
            Err(error) => return Err(failed_write(tree, &key, error).await),
        };
        // Release the budget for bodies before waiting.
        drop(received);
        let mut result = result_json(name, &answer);
        result["version"] = version_text(tree, version).into();
        result["token"] = tree.token(version).to_string().into();
        let mut response = json_answer(&result);
        response.headers_mut().extend(std::mem::take(written(tree, version).0.headers_mut()));
        Ok(self.confirm(wanted, (tree, version), response).await)
    }
}

/// Applies an operation, under the condition in the headers if there is one.
async fn apply(
    tree: &Tree,
    key: &Bytes,
    headers: &HeaderMap,
    operation: MergeOperation,
) -> Result<(Version, MergeAnswer), Error> {
    let Some(condition) = condition_of(headers, tagged_version(tree, key)).await? else {
        // Unlike a batch, this can remove a collection of any size.
        let decided = tree.merge(key.clone(), operation).await?;
        return Ok((decided.version.unwrap_or_else(|| tree.stability().last_local_version()), decided.value));
    };
    let mut batch = Batch::new();
    batch.require(key.clone(), condition).merge(key.clone(), operation);
    let mut committed = tree.commit(batch).await?;
    Ok((committed.version, committed.answers.pop().expect("each operation has an answer")))
}
