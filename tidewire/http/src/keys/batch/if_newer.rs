//! The import of plain values by version, which `load --if-newer` uses.

use axum::response::Response;
use bytes::Bytes;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tidewire_core::error::Error;
use tidewire_core::id::Version;
use tidewire_core::tree::{Operation, Tree};

use super::{BatchStep, OperationJson, find_rejected, may_concern_one_operation};
use crate::admin::transfer::import_lines;
use crate::api::Api;
use crate::conditions::version_of;
use crate::failure::{in_operation, invalid};
use crate::json::json_answer;

/// A put or delete, its deadline, and the version that it has in its source.
type VersionedWrite = (Operation, Option<u64>, Version);

impl Api {
    pub(crate) async fn import_if_newer(&self, tree: &Tree, body: Bytes) -> Result<Response, Error> {
        let writes = self.tasks.blocking(move || parse(&body)).await??;
        match tree.transfers().import_if_newer(writes.clone()).await {
            Ok(count) => Ok(json_answer(&json!({"count": count, "skipped": writes.len() - count}))),
            Err(error) if may_concern_one_operation(&error) => {
                let steps =
                    writes.into_iter().map(|(write, deadline_ms, _)| BatchStep::Write(write, deadline_ms));
                let tree = tree.clone();
                Err(self
                    .tasks
                    .blocking(move || find_rejected(&tree, steps.collect(), &error).unwrap_or(error))
                    .await?)
            }
            Err(error) => Err(error),
        }
    }
}

fn parse(body: &[u8]) -> Result<Vec<VersionedWrite>, Error> {
    let lines = import_lines(body)?.into_iter().enumerate();
    lines.map(|(index, line)| parse_write(&line).map_err(|error| in_operation(index, &error))).collect()
}

/// Parses an operation of a batch that has the additional field `version`.
fn parse_write(line: &RawValue) -> Result<VersionedWrite, Error> {
    let malformed = |error: serde_json::Error| invalid(error.to_string());
    let mut fields: Map<String, Value> = serde_json::from_str(line.get()).map_err(malformed)?;
    let version = fields.remove("version");
    let version = version
        .as_ref()
        .and_then(Value::as_str)
        .and_then(|text| version_of(text).or_else(|| text.parse().ok()));
    let version =
        version.ok_or_else(|| invalid("if_newer needs a version, such as 117704279814504448@eu-west"))?;
    match serde_json::from_value::<OperationJson>(fields.into()).map_err(malformed)?.check()? {
        BatchStep::Write(operation, deadline_ms) => Ok((operation, deadline_ms, version)),
        BatchStep::Merge(..) | BatchStep::Append(..) => Err(invalid("if_newer takes only set and delete")),
    }
}
