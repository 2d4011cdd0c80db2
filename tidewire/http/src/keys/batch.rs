//! The endpoint that runs several operations in one request.

mod across_trees;
mod if_newer;
pub(crate) mod merges;
mod operation_list;
pub(crate) mod parts;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Map, Value};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{
    Batch, Committed, Condition, FailedMerge, MergeOperation, Operation, PutOptions, Tree,
};

use self::merges::{CollectionJson, EndJson, result_name};
pub(crate) use self::operation_list::OperationList;
use self::parts::PartShape;
use crate::api::Api;
use crate::conditions::ConditionJson;
use crate::failure::{RequestFailure, in_operation, invalid};
use crate::json::{bytes_of, json_answer};
use crate::streams::stream_path;

/// The most pops in a batch. Each returns less than 4 MiB of items, so this bounds the response.
const MAX_POPS: usize = 16;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BatchJson {
    #[serde(default = "atomic_unless_said")]
    atomic: bool,
    /// The conditions that must hold for the batch to be applied.
    #[serde(default, rename = "if")]
    conditions: Vec<ConditionJson>,
    ops: OperationList,
}

/// A parsed batch request.
#[derive(Debug)]
struct BatchRequest {
    atomic: bool,
    conditions: Vec<(Bytes, Condition)>,
    steps: Vec<BatchStep>,
}

/// One operation of a request.
#[derive(Debug, PartialEq, Eq)]
enum BatchStep {
    /// A write of a key, and when its value expires if that is given as a moment.
    Write(Operation, Option<u64>),
    /// An operation on a merged value.
    Merge(Bytes, MergeOperation),
    /// An item for a stream.
    Append(String, Bytes),
}

impl BatchStep {
    fn add_to(self, tree: &Tree, batch: &mut Batch) -> Result<(), Error> {
        match self {
            Self::Write(operation, deadline_ms) => batch.operation_until(operation, deadline_ms),
            Self::Merge(key, operation) => batch.merge(key, operation),
            Self::Append(stream, item) => batch.append(stream_path(tree, &stream)?, item),
        };
        Ok(())
    }
}

fn atomic_unless_said() -> bool {
    true
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum OperationKind {
    Set,
    Delete,
    DeleteRange,
    Append,
    Increment,
    IncrementScore,
    Expire,
    Persist,
    Add,
    Remove,
    SetFields,
    SetScores,
    Push,
    Pop,
}

/// One operation in JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OperationJson {
    op: OperationKind,
    /// The stream to append to. Appends have this instead of a key.
    stream: Option<String>,
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    ttl_seconds: Option<u64>,
    deadline_ms: Option<DeadlineJson>,
    /// This field and all that follow belong to operations on merged values.
    #[serde(default, deserialize_with = "merges::keep_null")]
    by: Option<Value>,
    element: Option<String>,
    element_base64: Option<String>,
    elements: Option<Vec<String>>,
    elements_base64: Option<Vec<String>>,
    fields: Option<BTreeMap<String, String>>,
    fields_base64: Option<BTreeMap<String, String>>,
    scores: Option<Map<String, Value>>,
    scores_base64: Option<Map<String, Value>>,
    values: Option<Vec<String>>,
    values_base64: Option<Vec<String>>,
    #[serde(rename = "type")]
    value_type: Option<CollectionJson>,
    end: Option<EndJson>,
    count: Option<usize>,
}

/// Milliseconds since 1970: text, as changes and scans have them, or a number.
#[derive(Deserialize)]
#[serde(untagged)]
enum DeadlineJson {
    Number(u64),
    Text(String),
}

impl Api {
    pub(crate) async fn batch(
        &self,
        tree: &Tree,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let received = self.receive_batch(headers, body).await?;
        let bytes = received.bytes.clone();
        let BatchRequest { atomic, conditions, steps } = self.tasks.blocking(move || parse(&bytes)).await??;
        let shape = PartShape::of(&steps);
        let wanted = self.replica_wait(tree, headers)?;
        let committed = if atomic {
            let mut batch = joined(tree, steps)?;
            for (key, condition) in conditions {
                batch.require(key, condition);
            }
            match tree.commit_strictly(batch).await {
                Ok(committed) => committed,
                Err(error) if may_concern_one_operation(&error) => {
                    let (tree, bytes) = (tree.clone(), received.bytes.clone());
                    let attributed = move || {
                        // The request is parsed again, so that a batch that succeeds need not keep a copy of its operations.
                        let request = parse(&bytes).ok();
                        request
                            .and_then(|request| find_rejected(&tree, request.steps, &error))
                            .unwrap_or(error)
                    };
                    return Err(self.tasks.blocking(attributed).await?.into());
                }
                Err(error) => return Err(error.into()),
            }
        } else {
            one_by_one(tree, steps).await?
        };
        let answer = shape.answer(tree, &committed);
        // Release the budget for bodies before waiting. A site that has the last operation has all earlier ones.
        drop(received);
        Ok(self.confirm(wanted, (tree, committed.version), json_answer(&answer)).await)
    }
}

/// Returns the index of each operation on a merged value, and the name of its result.
fn result_names(steps: &[BatchStep]) -> Vec<(usize, &'static str)> {
    let names = steps.iter().enumerate().filter_map(|(index, step)| match step {
        BatchStep::Merge(_, operation) => Some((index, result_name(operation))),
        BatchStep::Write(..) | BatchStep::Append(..) => None,
    });
    names.collect()
}

/// Returns `false` for the errors that are about the site or about a condition.
fn may_concern_one_operation(error: &Error) -> bool {
    use ErrorKind::{Conflict, Invalid, Refused, TooLarge};
    error.detail().is_none() && matches!(error.kind(), Invalid | Refused | TooLarge | Conflict)
}

/// Finds the operation for which the tree rejected a batch with `error`, and returns the error with its index.
fn find_rejected(tree: &Tree, steps: Vec<BatchStep>, error: &Error) -> Option<Error> {
    if let Some(failed) =
        std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<FailedMerge>())
    {
        return result_names(&steps).get(failed.index).map(|(index, _)| in_operation(*index, error));
    }
    let mut keys = BTreeSet::new();
    steps.into_iter().enumerate().find_map(|(index, step)| {
        if let BatchStep::Write(
            Operation::Set(key, _) | Operation::SetWith(key, ..) | Operation::Delete(key),
            _,
        ) = &step
            && !keys.insert(key.clone())
            && error.kind() == ErrorKind::Invalid
        {
            return Some(in_operation(index, error));
        }
        let mut alone = Batch::new();
        let own = step.add_to(tree, &mut alone).and_then(|()| tree.check_batch(alone)).err()?;
        (own.kind() == error.kind()).then(|| in_operation(index, &own))
    })
}

/// Commits the operations separately and in order. Returns the version of the last one.
async fn one_by_one(tree: &Tree, steps: Vec<BatchStep>) -> Result<Committed, Error> {
    let (count, mut appended, mut answers) = (steps.len(), Vec::new(), Vec::new());
    let mut last = Err(invalid("a batch needs at least one operation"));
    for (done, step) in steps.into_iter().enumerate() {
        let mut batch = Batch::new();
        let committed = async {
            step.add_to(tree, &mut batch)?;
            tree.commit_strictly(batch).await
        };
        let mut committed = committed.await.map_err(|error| {
            let message = format!("{done} of {count} operations were applied, and this one failed: {error}");
            // Clients and proxies repeat a request after 429 and 503, which would apply the earlier operations again.
            let invites_retry = matches!(error.kind(), ErrorKind::Busy | ErrorKind::Unavailable);
            let error = if done > 0 && invites_retry {
                Error::outcome_unknown(message)
            } else {
                error.reworded(message)
            };
            in_operation(done, &error)
        })?;
        appended.append(&mut committed.appended);
        answers.append(&mut committed.answers);
        last = Ok(committed);
    }
    let mut last = last?;
    last.appended = appended;
    last.answers = answers;
    Ok(last)
}

/// Operations that are written at once.
pub(crate) fn batch_of(tree: &Tree, operations: OperationList) -> Result<Batch, Error> {
    joined(tree, steps_of(operations)?)
}

fn joined(tree: &Tree, steps: Vec<BatchStep>) -> Result<Batch, Error> {
    let mut batch = Batch::new();
    for (index, step) in steps.into_iter().enumerate() {
        step.add_to(tree, &mut batch).map_err(|error| in_operation(index, &error))?;
    }
    Ok(batch)
}

fn steps_of(operations: OperationList) -> Result<Vec<BatchStep>, Error> {
    let steps = operations
        .checked()?
        .into_iter()
        .enumerate()
        .map(|(at, operation)| operation.check().map_err(|error| in_operation(at, &error)));
    steps.collect()
}

fn parse(bytes: &[u8]) -> Result<BatchRequest, Error> {
    // Serde would read a list as the fields of a batch in their order, which no client means.
    if bytes.trim_ascii_start().first() == Some(&b'[') {
        return Err(invalid(
            "a batch must be an object, such as {\"ops\":[{\"op\":\"set\",\"key\":\"k\",\"value\":\"v\"}]}",
        ));
    }
    let batch: BatchJson =
        serde_json::from_slice(bytes).map_err(|error| invalid(format!("cannot parse the batch: {error}")))?;
    batch.check()
}

impl BatchJson {
    fn check(self) -> Result<BatchRequest, Error> {
        if !self.atomic && !self.conditions.is_empty() {
            return Err(invalid("conditions require an atomic batch; remove \"atomic\":false"));
        }
        let conditions = self.conditions.into_iter().enumerate().map(|(at, condition)| {
            condition.check().map_err(|error| error.reworded(format!("if[{at}]: {error}")))
        });
        let steps = steps_of(self.ops)?;
        check_pops(steps.iter())?;
        Ok(BatchRequest { atomic: self.atomic, steps, conditions: conditions.collect::<Result<_, _>>()? })
    }
}

fn check_pops<'a>(steps: impl Iterator<Item = &'a BatchStep>) -> Result<(), Error> {
    if steps.filter(|step| matches!(step, BatchStep::Merge(_, MergeOperation::Pop(..)))).count() > MAX_POPS {
        let message =
            format!("a batch may have at most {MAX_POPS} pops; use count to pop several items at once");
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    Ok(())
}

impl OperationJson {
    fn check(mut self) -> Result<BatchStep, Error> {
        if let Some(operation) = self.take_merge()? {
            return Ok(BatchStep::Merge(self.take_key()?, operation));
        }
        if matches!(self.op, OperationKind::Append) {
            return self.append();
        }
        if self.stream.is_some() {
            return Err(invalid("only an append can have a stream"));
        }
        let deadline = self.take_deadline()?;
        if deadline.is_some() && matches!(self.op, OperationKind::Delete) {
            return Err(invalid("a delete cannot have deadline_ms"));
        }
        Ok(BatchStep::Write(self.operation()?, deadline))
    }

    fn take_key(&mut self) -> Result<Bytes, Error> {
        let key = bytes_of("key", self.key.take(), self.key_base64.take())?;
        let key: Bytes = key.ok_or_else(|| invalid("the key is missing; set key or key_base64"))?.into();
        Tree::check_key(&key)?;
        Ok(key)
    }

    fn take_ttl(&mut self) -> Result<Option<Duration>, Error> {
        match self.ttl_seconds.take() {
            Some(0) => Err(invalid("ttl_seconds must be at least 1")),
            seconds => Ok(seconds.map(Duration::from_secs)),
        }
    }

    fn take_deadline(&mut self) -> Result<Option<u64>, Error> {
        let deadline = match self.deadline_ms.take() {
            None => None,
            Some(DeadlineJson::Number(millis)) => Some(millis),
            Some(DeadlineJson::Text(text)) => {
                let millis = text.parse();
                Some(millis.map_err(|_| invalid("deadline_ms must be a number of milliseconds since 1970"))?)
            }
        };
        if deadline.is_some() && self.ttl_seconds.is_some() {
            return Err(invalid("deadline_ms and ttl_seconds cannot be used together"));
        }
        super::check_deadline("deadline_ms", deadline, matches!(self.op, OperationKind::Set))?;
        Ok(deadline)
    }

    fn append(self) -> Result<BatchStep, Error> {
        let Self { stream, key, key_base64, ttl_seconds, deadline_ms, .. } = self;
        if key.is_some() || key_base64.is_some() || ttl_seconds.is_some() || deadline_ms.is_some() {
            return Err(invalid("an append can have only a stream and a value"));
        }
        let stream = stream.ok_or_else(|| invalid("the stream is missing"))?;
        let item = bytes_of("value", self.value, self.value_base64)?;
        let item = item.ok_or_else(|| invalid("the value is missing; set value or value_base64"))?;
        Ok(BatchStep::Append(stream, item.into()))
    }

    fn operation(mut self) -> Result<Operation, Error> {
        if matches!(self.op, OperationKind::DeleteRange) {
            return Err(invalid("a batch cannot delete a range; use DELETE /v1/trees/{tree}/keys?from=&to="));
        }
        let (key, ttl) = (self.take_key()?, self.take_ttl()?);
        let value = bytes_of("value", self.value, self.value_base64)?;
        match (self.op, value, ttl) {
            (OperationKind::Set, Some(value), None) => Ok(Operation::Set(key, value.into())),
            (OperationKind::Set, Some(value), Some(ttl)) => {
                Ok(Operation::SetWith(key, value.into(), PutOptions::ttl(ttl)))
            }
            (OperationKind::Set, None, _) => Err(invalid("the value is missing; set value or value_base64")),
            (_, None, None) => Ok(Operation::Delete(key)),
            (_, Some(_), _) => Err(invalid("a delete cannot have a value")),
            (_, None, Some(_)) => Err(invalid("a delete cannot have ttl_seconds")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_atomic_unless_it_says_otherwise() {
        let ops =
            r#""ops":[{"op":"set","key":"a","value_base64":"/w=="},{"op":"delete","key_base64":"/w=="}]"#;
        let BatchRequest { atomic, steps, .. } = parse(format!("{{{ops}}}").as_bytes()).expect("fine");
        assert!(atomic);
        let bytes = |bytes: &'static [u8]| Bytes::from_static(bytes);
        let (set, delete) = (Operation::Set(bytes(b"a"), bytes(b"\xff")), Operation::Delete(bytes(b"\xff")));
        assert_eq!(steps, [BatchStep::Write(set, None), BatchStep::Write(delete, None)]);
        assert!(!parse(format!("{{\"atomic\":false,{ops}}}").as_bytes()).expect("fine").atomic);
    }

    #[test]
    fn what_an_operation_does_not_know_is_refused_with_its_place() {
        for (bad, place) in [
            (r#"{"op":"set","key":"a"}"#, "ops[1]"),
            (r#"{"op":"set","key":"a","value":"x","value_base64":"eA=="}"#, "ops[1]"),
            (r#"{"op":"delete","key":"a","value":""}"#, "ops[1]"),
            (r#"{"op":"delete","key":""}"#, "ops[1]"),
            (r#"{"op":"delete","key_base64":"*"}"#, "ops[1]"),
            (r#"{"op":"delete"}"#, "ops[1]"),
            (r#"{"op":"delete","key":"a","deadline_ms":"5"}"#, "ops[1]"),
            (r#"{"op":"set","key":"a","value":"","deadline_ms":"soon"}"#, "ops[1]"),
            (r#"{"op":"set","key":"a","value":"","deadline_ms":"5","ttl_seconds":5}"#, "used together"),
            (r#"{"op":"delete","key":"a","ttl":1}"#, "ttl"),
            (r#"{"op":"rename","key":"a"}"#, "rename"),
            (r#"{"op":"append","key":"a","value":""}"#, "ops[1]"),
            (r#"{"op":"append","stream":"a"}"#, "ops[1]"),
            (r#"{"op":"delete","key":"a","stream":"a"}"#, "ops[1]"),
        ] {
            let text = format!(r#"{{"ops":[{{"op":"delete","key":"z"}},{bad}]}}"#);
            let error = parse(text.as_bytes()).expect_err(bad);
            assert_eq!(error.kind(), ErrorKind::Invalid, "{bad}");
            assert!(error.to_string().contains(place), "{error}");
        }
        assert!(parse(br#"{"ops":[],"atomci":true}"#).is_err());
        for bad in [r#"{"key":"a"}"#, r#"{"key":"a","absent":true,"value":"v"}"#, r#"{"absent":true}"#] {
            let text = format!(r#"{{"if":[{bad}],"ops":[{{"op":"delete","key":"z"}}]}}"#);
            assert!(parse(text.as_bytes()).expect_err(bad).to_string().contains("if[0]"), "{bad}");
        }
    }
}
