//! A plan is the stored form of a [`Batch`]: what one step of a saga will check and write in one tree.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::record;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, OriginTag, Version};
use crate::tree::{Batch, Condition, MergeOperation, Operation, PutOptions, ValueFilter};

#[derive(Clone, PartialEq, Message)]
struct Plan {
    #[prost(message, repeated, tag = "1")]
    conditions: Vec<PlannedCondition>,
    #[prost(message, repeated, tag = "2")]
    writes: Vec<PlannedWrite>,
}

#[derive(Clone, PartialEq, Message)]
struct PlannedCondition {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    /// The number of the variant, from 1.
    #[prost(uint32, tag = "2")]
    kind: u32,
    /// The version, the value, the position or the filter that the variant has.
    #[prost(bytes = "bytes", tag = "3")]
    operand: Bytes,
}

/// A merge operation if `operation` is set, else a put if `value` is set, and else a delete.
#[derive(Clone, PartialEq, Message)]
struct PlannedWrite {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    value: Option<Bytes>,
    #[prost(uint64, optional, tag = "3")]
    ttl_ms: Option<u64>,
    #[prost(uint64, optional, tag = "4")]
    deadline_ms: Option<u64>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    operation: Option<Bytes>,
}

/// Encodes a batch. Equal batches give equal bytes, by which a repeated step is recognized.
pub(super) fn encode(batch: Batch) -> Result<Bytes, Error> {
    let invalid = |message: &str| Err(Error::new(ErrorKind::Invalid, message));
    if batch.is_empty() && batch.conditions.is_empty() {
        return invalid("the batch has neither operations nor conditions");
    }
    if !batch.appends.is_empty() {
        return invalid("a saga cannot append to a stream");
    }
    if batch.merges.iter().any(|merge| matches!(merge.operation, MergeOperation::Pop(..))) {
        return invalid("a saga cannot pop, because its commit returns no items; remove the items by name");
    }
    let (mut writes, mut merges) = (Vec::new(), batch.merges.into_iter().peekable());
    let mut operations = batch.operations.into_iter();
    for written in 0..=operations.len() {
        while let Some(merge) = merges.next_if(|merge| merge.after == written) {
            let encoded = Some(merge.operation.encode());
            writes.push(PlannedWrite { key: merge.key, operation: encoded, ..PlannedWrite::default() });
        }
        writes.extend(operations.next().map(PlannedWrite::of));
    }
    let conditions = batch.conditions.into_iter().map(PlannedCondition::of).collect();
    Ok(record::encode(&Plan { conditions, writes }))
}

/// Decodes a plan. Returns `None` if it is malformed or has a newer format.
pub(super) fn decode(stored: &Bytes) -> Option<Batch> {
    let (plan, mut batch): (Plan, _) = (record::decode(stored)?, Batch::new());
    for condition in plan.conditions {
        batch.require(condition.key.clone(), condition.into_condition()?);
    }
    for PlannedWrite { key, value, ttl_ms, deadline_ms, operation } in plan.writes {
        let operation = match (operation, value, ttl_ms) {
            (Some(merge), ..) => {
                batch.merge(key, MergeOperation::decode(merge)?);
                continue;
            }
            (None, Some(value), Some(ttl)) => {
                Operation::SetWith(key, value, PutOptions::ttl(Duration::from_millis(ttl)))
            }
            (None, Some(value), None) => Operation::Set(key, value),
            (None, None, _) => Operation::Delete(key),
        };
        batch.operation_until(operation, deadline_ms);
    }
    Some(batch)
}

pub(super) fn checksum(tree: &str, plan: &[u8]) -> u64 {
    xxh3_64_with_seed(plan, xxh3_64(tree.as_bytes()))
}

impl PlannedWrite {
    fn of((operation, deadline_ms): (Operation, Option<u64>)) -> Self {
        let (key, value, ttl) = match operation {
            Operation::Set(key, value) => (key, Some(value), None),
            Operation::SetWith(key, value, options) => (key, Some(value), options.ttl),
            Operation::Delete(key) => (key, None, None),
        };
        let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
        Self { key, value, ttl_ms, deadline_ms, operation: None }
    }
}

impl PlannedCondition {
    fn of((key, condition): (Bytes, Condition)) -> Self {
        let (kind, operand) = match condition {
            Condition::Absent => (1, Bytes::new()),
            Condition::Present => (2, Bytes::new()),
            Condition::Version(version) => {
                (3, [version.hlc.get(), version.origin.get()].map(u64::to_le_bytes).concat().into())
            }
            Condition::Value(value) => (4, value),
            Condition::Unchanged(position) => (5, position.to_string().into()),
            Condition::Matches(filter) => (6, filter.encode()),
        };
        Self { key, kind, operand }
    }

    fn into_condition(self) -> Option<Condition> {
        Some(match self.kind {
            1 => Condition::Absent,
            2 => Condition::Present,
            3 => {
                let ([hlc, origin], []) = self.operand.as_chunks::<8>() else { return None };
                let [hlc, origin] = [*hlc, *origin].map(u64::from_le_bytes);
                Condition::Version(Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) })
            }
            4 => Condition::Value(self.operand),
            5 => Condition::Unchanged(std::str::from_utf8(&self.operand).ok()?.parse().ok()?),
            6 => Condition::Matches(ValueFilter::decode(self.operand)?),
            _ => return None,
        })
    }
}
