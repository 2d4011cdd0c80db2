//! `POST /v1/batch`: one atomic write to several trees.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::Response;
use serde_json::{Map, json};
use tidewire_cluster::frontend::access::Caller;
use tidewire_cluster::record_text::version_text;
use tidewire_core::cross_tree::FailedPart;
use tidewire_core::error::{Error, ErrorDetail};
use tidewire_core::tree::{FailedCondition, Tree};

use super::parts::{parse_parts, request_for};
use super::{find_rejected, may_concern_one_operation};
use crate::api::Api;
use crate::failure::{RequestFailure, cause, in_condition, in_tree};
use crate::json::json_answer;

impl Api {
    pub(crate) async fn batch_across_trees(
        &self,
        caller: Caller<'_>,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let received = self.receive_batch(headers, body).await?;
        let bytes = received.bytes.clone();
        let parts = self.tasks.blocking(move || parse_parts(&bytes)).await??;
        let names: Vec<&str> = parts.iter().map(|part| part.tree.as_str()).collect();
        let trees = self.writable_trees(caller, &names)?;
        let (batches, shapes): (Vec<_>, Vec<_>) =
            parts.into_iter().map(|part| ((part.tree, part.batch), part.shape)).unzip();

        // A tree that only has conditions has nothing to replicate.
        let written: Vec<Tree> = trees
            .iter()
            .zip(&shapes)
            .filter(|(_, shape)| shape.count > 0)
            .map(|(tree, _)| tree.clone())
            .collect();
        let wanted = self.replica_wait_all(&written, headers)?;
        let committed = match self.site.batch_boxed(batches).await {
            Ok(committed) => committed,
            Err(error) => {
                let bytes = received.bytes.clone();
                return Err(self.tasks.blocking(move || attributed(error, &trees, &bytes)).await?.into());
            }
        };

        let (mut answers, mut writes) = (Map::new(), Vec::new());
        for (tree, shape) in trees.iter().zip(&shapes) {
            let name = tree.identity().tree.as_str();
            let missing =
                || Error::outcome_unknown(format!("the site returned no result for the tree {name}"));
            let result = committed.tree(name).ok_or_else(missing)?;
            answers.insert(name.to_owned(), shape.answer(tree, result));
            if shape.count > 0 {
                writes.push((tree.clone(), result.version));
            }
        }
        let version = trees.first().map(|tree| version_text(tree, committed.version));
        let response = json_answer(&json!({"version": version, "trees": answers}));
        // Release the budget for bodies before waiting.
        drop(received);
        Ok(self.confirm_all(wanted, &writes, response).await)
    }
}

/// Adds to the error of a batch the tree that caused it, and the condition or operation if one is to blame.
fn attributed(error: Error, trees: &[Tree], body: &[u8]) -> Error {
    let culprit = match (cause::<FailedPart>(&error), trees) {
        (Some(part), _) => {
            trees.iter().find(|tree| tree.identity().tree == part.tree).map(|tree| (tree, &part.error))
        }
        // A batch with one tree is an ordinary batch, whose errors do not name their tree.
        (None, [tree]) => Some((tree, &error)),
        (None, _) => None,
    };
    let Some((tree, own)) = culprit else { return error };
    in_tree(tree.identity().tree.as_str(), located(tree, own, body).as_ref().unwrap_or(own))
}

/// Finds the condition or operation for which a tree rejected its part. The body is parsed again, so that a batch that
/// succeeds need not keep a copy of its operations.
fn located(tree: &Tree, error: &Error, body: &[u8]) -> Option<Error> {
    let request = || request_for(tree.identity().tree.as_str(), body);
    if may_concern_one_operation(error) {
        return find_rejected(tree, request()?.steps, error);
    }
    if error.detail() != Some(ErrorDetail::ConditionFailed) {
        return None;
    }
    // The error has no index if there is only one condition.
    let (index, reason) = match cause::<FailedCondition>(error) {
        Some(failed) => (failed.index, error.reworded(failed.to_string())),
        None => (0, error.clone()),
    };
    request()?.conditions.get(index).map(|(key, _)| in_condition(index, key, &reason))
}
