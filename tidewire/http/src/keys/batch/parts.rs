//! Parses the field `trees` of a request that writes to several trees. What it does in one tree is called a part.

use std::collections::BTreeSet;
use std::fmt;

use axum::body::Body;
use axum::http::HeaderMap;
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::{Value, json};
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::Caller;
use tidewire_cluster::record_text::version_text;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::limits::{MAX_BATCH_OPERATIONS, MAX_BATCH_TREES};
use tidewire_core::tree::{Batch, Committed, Tree};

use super::merges::result_json;
use super::{
    BatchJson, BatchRequest, BatchStep, OperationList, atomic_unless_said, check_pops, result_names,
};
use crate::api::Api;
use crate::body::ReceivedBody;
use crate::conditions::ConditionJson;
use crate::failure::{RequestFailure, in_operation, in_tree, invalid};
use crate::preconditions::times_packed;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BodyJson {
    trees: PartsJson,
}

/// The batch of one tree, except that it may consist of conditions alone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PartJson {
    #[serde(default = "atomic_unless_said")]
    atomic: bool,
    #[serde(default, rename = "if")]
    conditions: Vec<ConditionJson>,
    #[serde(default)]
    ops: OperationList,
}

/// The value of `trees`. Unlike a map, it keeps a repeated name, so that the request can be refused instead of losing a
/// part. To bound its memory, the parts beyond the limits of a batch are only counted.
#[derive(Default)]
pub(crate) struct PartsJson {
    parts: Vec<(String, PartJson)>,
    trees: usize,
    operations: usize,
}

/// What a request does in one tree.
#[derive(Debug)]
pub(crate) struct TreePart {
    pub(crate) tree: String,
    pub(crate) batch: Batch,
    pub(crate) shape: PartShape,
}

/// What the response needs to know about a batch, once the batch itself has been handed to the tree.
#[derive(Debug)]
pub(crate) struct PartShape {
    /// The number of operations.
    pub(crate) count: usize,
    result_names: Vec<(usize, &'static str)>,
}

impl PartShape {
    pub(super) fn of(steps: &[BatchStep]) -> Self {
        Self { count: steps.len(), result_names: result_names(steps) }
    }

    /// Returns the response to the batch of one tree.
    pub(crate) fn answer(&self, tree: &Tree, committed: &Committed) -> Value {
        let mut answer = json!({
            "version": version_text(tree, committed.version),
            "token": tree.token(committed.version).to_string(),
            "count": self.count,
        });
        if !committed.appended.is_empty() {
            answer["appended"] = committed.appended.iter().map(ToString::to_string).collect();
        }
        if !self.result_names.is_empty() {
            let mut results = vec![Value::Null; self.count];
            for ((index, name), result) in self.result_names.iter().zip(&committed.answers) {
                results[*index] = result_json(name, result);
            }
            answer["results"] = results.into();
        }
        answer
    }
}

impl Api {
    /// Reads and decompresses the body of a batch.
    pub(crate) async fn receive_batch(
        &self,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<ReceivedBody, RequestFailure> {
        let (most, bound) = (self.config.max_batch_bytes, "the limit for a batch");
        let mut received = self.receive(body, most, bound).await?;
        for _ in 0..times_packed(headers) {
            received = self.unpack(&received, most, bound).await?;
        }
        Ok(received)
    }

    /// Returns the trees with these names. All rights are checked before any tree is looked up, so that a refusal does
    /// not reveal whether a tree exists.
    pub(crate) fn writable_trees(&self, caller: Caller<'_>, names: &[&str]) -> Result<Vec<Tree>, Error> {
        for name in names {
            caller.authorize(Role::Write, Some(name)).map_err(|error| in_tree(name, &error))?;
        }
        let find = |name: &str| {
            if !caller.is_limited() {
                return self.tree(name);
            }
            // The usual message lists all trees of the site.
            self.site.find_tree(name).ok_or_else(|| self.missing_tree(name, ""))
        };
        names.iter().map(|name| find(name).map_err(|error| in_tree(name, &error))).collect()
    }
}

/// Parses a body that has only the field `trees`. The parts are in the order of the request.
pub(crate) fn parse_parts(body: &[u8]) -> Result<Vec<TreePart>, Error> {
    let parts = parse_step(body)?;
    if parts.iter().all(|part| part.shape.count == 0) {
        return Err(invalid("a batch needs at least one operation"));
    }
    Ok(parts)
}

/// Like [`parse_parts`], for a step of a saga, which may consist of conditions alone.
pub(crate) fn parse_step(body: &[u8]) -> Result<Vec<TreePart>, Error> {
    parts_json(body)?.check()
}

/// Returns the conditions and operations that a body has for one tree.
pub(super) fn request_for(tree: &str, body: &[u8]) -> Option<BatchRequest> {
    let requests = parts_json(body).and_then(PartsJson::requests).ok()?;
    requests.into_iter().find_map(|(name, request)| (name == tree).then_some(request))
}

fn parts_json(body: &[u8]) -> Result<PartsJson, Error> {
    // Serde would read a list as the fields in their order, which no client means.
    if body.trim_ascii_start().first() != Some(&b'{') {
        return Err(invalid(
            r#"the body must be an object, such as {"trees":{"orders":{"ops":[{"op":"set","key":"k","value":"v"}]}}}"#,
        ));
    }
    let body: BodyJson =
        serde_json::from_slice(body).map_err(|error| invalid(format!("cannot parse the batch: {error}")))?;
    Ok(body.trees)
}

impl PartsJson {
    /// Validates the parts, without looking at any tree.
    pub(crate) fn check(self) -> Result<Vec<TreePart>, Error> {
        let parts = self.requests()?.into_iter().map(|(tree, request)| {
            let shape = PartShape::of(&request.steps);
            let batch = batch_without_appends(request).map_err(|error| in_tree(&tree, &error))?;
            Ok(TreePart { tree, batch, shape })
        });
        parts.collect()
    }

    fn requests(self) -> Result<Vec<(String, BatchRequest)>, Error> {
        let too_large = |message: String| Err(Error::new(ErrorKind::TooLarge, message));
        if self.trees > MAX_BATCH_TREES {
            let trees = self.trees;
            return too_large(format!(
                "a batch may have at most {MAX_BATCH_TREES} trees, but this one has {trees}"
            ));
        }
        if self.operations > MAX_BATCH_OPERATIONS {
            return too_large(format!(
                "a batch may have at most {MAX_BATCH_OPERATIONS} operations in all trees together"
            ));
        }
        let (mut names, mut requests) = (BTreeSet::new(), Vec::new());
        for (tree, part) in self.parts {
            TreeName::new(tree.as_str()).map_err(|error| invalid(format!("trees: {error}")))?;
            let request = if names.insert(tree.clone()) {
                part.check()
            } else {
                Err(invalid("the tree appears more than once; put all of its operations in one list"))
            };
            let request = request.map_err(|error| in_tree(&tree, &error))?;
            requests.push((tree, request));
        }
        check_pops(requests.iter().flat_map(|(_, request)| &request.steps))?;
        Ok(requests)
    }
}

impl PartJson {
    fn check(self) -> Result<BatchRequest, Error> {
        let Self { atomic, conditions, ops } = self;
        if !atomic {
            return Err(invalid("a batch across trees is always atomic; remove \"atomic\":false"));
        }
        if conditions.is_empty() && ops.is_empty() {
            return Err(invalid("there are neither operations nor conditions; leave the tree out"));
        }
        BatchJson { atomic, conditions, ops }.check()
    }
}

fn batch_without_appends(request: BatchRequest) -> Result<Batch, Error> {
    let mut batch = Batch::new();
    for (index, step) in request.steps.into_iter().enumerate() {
        match step {
            BatchStep::Write(operation, deadline_ms) => batch.operation_until(operation, deadline_ms),
            BatchStep::Merge(key, operation) => batch.merge(key, operation),
            BatchStep::Append(..) => {
                let message =
                    "only the batch of one tree can append to a stream; use POST /v1/trees/{tree}/batch";
                return Err(in_operation(index, &invalid(message)));
            }
        };
    }
    for (key, condition) in request.conditions {
        batch.require(key, condition);
    }
    Ok(batch)
}

impl<'de> Deserialize<'de> for PartsJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for PartsJson {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object with a batch for each tree")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some(tree) = entries.next_key::<String>()? {
            self.trees += 1;
            if self.trees > MAX_BATCH_TREES || self.operations > MAX_BATCH_OPERATIONS {
                entries.next_value::<IgnoredAny>()?;
                continue;
            }
            let part: PartJson = entries.next_value()?;
            self.operations += part.ops.len();
            self.parts.push((tree, part));
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::tree::Condition;

    use super::*;
    use crate::failure::error_json;

    const DELETE: &str = r#"{"op":"delete","key":"k"}"#;

    fn part(operation: &str, count: usize) -> String {
        format!(r#"{{"ops":[{}]}}"#, vec![operation; count].join(","))
    }

    fn refusal(trees: &str) -> Value {
        let error = parse_parts(format!(r#"{{"trees":{{{trees}}}}}"#).as_bytes()).expect_err("refused");
        error_json(&error)["error"].clone()
    }

    #[test]
    fn parts_keep_their_order_and_may_have_only_conditions() {
        let body = br#"{"trees":{"stock":{"if":[{"key":"book","absent":false}]},
            "orders":{"ops":[{"op":"set","key":"a","value":"1"},{"op":"increment","key":"n","by":2}]}}}"#;
        let (mut stock, mut orders) = (Batch::new(), Batch::new());
        stock.require("book", Condition::Present);
        orders.put("a", "1").increment("n", 2);
        let parts = parse_parts(body).expect("valid");
        let found: Vec<_> =
            parts.iter().map(|part| (part.tree.as_str(), &part.batch, part.shape.count)).collect();
        assert_eq!(found, [("stock", &stock, 0), ("orders", &orders, 2)]);
    }

    #[test]
    fn an_invalid_part_is_refused_with_its_tree() {
        let valid = part(DELETE, 1);
        for (tree, second, message, operation) in [
            ("a", valid.as_str(), "more than once", Value::Null),
            ("b", "{}", "neither operations nor conditions", Value::Null),
            ("b", r#"{"atomic":false,"ops":[{"op":"delete","key":"k"}]}"#, "always atomic", Value::Null),
            ("b", r#"{"if":[{"key":"k"}]}"#, "if[0]", Value::Null),
            ("b", r#"{"ops":[{"op":"delete","key":"k"},{"op":"set","key":"j"}]}"#, "ops[1]", json!(1)),
            ("b", r#"{"ops":[{"op":"append","stream":"s","value":"v"}]}"#, "append to a stream", json!(0)),
        ] {
            let error = refusal(&format!(r#""a":{valid},"{tree}":{second}"#));
            let found = (&error["kind"], &error["tree"], &error["operation"]);
            assert_eq!(found, (&json!("invalid"), &json!(tree), &operation), "{error}");
            assert!(error["message"].as_str().expect("text").contains(message), "{error}");
        }
        for trees in
            [String::new(), format!(r#""a/b":{valid}"#), r#""a":{"if":[{"key":"k","absent":true}]}"#.into()]
        {
            assert_eq!(refusal(&trees)["kind"], "invalid", "{trees}");
        }
        for body in ["", "[]", "{}", r#"{"trees":[]}"#, valid.as_str()] {
            assert_eq!(parse_parts(body.as_bytes()).expect_err(body).kind(), ErrorKind::Invalid);
        }
    }

    #[test]
    fn the_limits_apply_to_all_trees_together() {
        let trees = |count: usize, part: &str| {
            (0..count).map(|number| format!(r#""t{number}":{part}"#)).collect::<Vec<_>>().join(",")
        };
        let pop = r#"{"op":"pop","key":"k"}"#;
        for (count, operation, each) in
            [(MAX_BATCH_TREES, DELETE, 1), (2, DELETE, MAX_BATCH_OPERATIONS / 2), (2, pop, 8)]
        {
            let part = part(operation, each);
            let body = format!(r#"{{"trees":{{{}}}}}"#, trees(count, &part));
            assert_eq!(parse_parts(body.as_bytes()).expect("at the limit").len(), count);
            assert_eq!(refusal(&trees(count + 1, &part))["kind"], "too_large", "{count} trees of {each}");
        }
    }
}
