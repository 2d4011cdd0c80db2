//! The endpoint that applies one operation to a merged value.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use tidewire_core::tree::{Batch, Committed, Tree};

use super::batch::OperationJson;
use super::batch::merges::{result_json, result_name};
use super::{failed_write, tagged_version, written};
use crate::http::api::Api;
use crate::http::conditions::condition_of;
use crate::http::failure::RequestFailure;
use crate::http::json::json_answer;
use crate::record_text::version_text;

/// Larger bodies are parsed on a blocking thread.
const INLINE_BYTES: usize = 16 * 1024;

impl Api {
    pub(in crate::http) async fn update(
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
        let commit = async {
            let mut batch = Batch::new();
            if let Some(condition) = condition_of(headers, tagged_version(tree, &key)).await? {
                batch.require(key.clone(), condition);
            }
            batch.merge(key.clone(), operation);
            tree.commit(batch).await
        };
        let Committed { version, answers, .. } = match commit.await {
            Ok(committed) => committed,
            Err(error) => return Err(failed_write(tree, &key, error).await),
        };
        // Release the budget for bodies before waiting.
        drop(received);
        let mut result = result_json(name, answers.first().expect("each operation has an answer"));
        result["version"] = version_text(tree, version).into();
        result["token"] = tree.token(version).to_string().into();
        let mut response = json_answer(&result);
        response.headers_mut().extend(std::mem::take(written(tree, version).0.headers_mut()));
        Ok(self.confirm(wanted, (tree, version), response).await)
    }
}
