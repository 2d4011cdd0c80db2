//! [`MergeOperation`]: an operation on a merged value as data, for batches and for the network.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use super::element_writes::ListEnd;
use super::error::OperationError;
use super::transaction::Transaction;
use crate::contract::item_name;
use crate::error::{Error, ErrorKind};
use crate::record::merged::Number;
use crate::tree::store::ValueType;

/// A pop ends once its items have this many bytes, because they are copied while other writers wait.
const POP_BYTES: usize = 2 * 1024 * 1024;

/// An operation on a counter, a collection or a deadline. It creates the key if necessary, and thereby chooses its type.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum MergeOperation {
    /// Adds to a counter.
    Increment(i64),
    /// Adds a decimal number to a counter.
    IncrementFloat(f64),
    /// Adds to a field of a map.
    IncrementField(Bytes, i64),
    /// Adds a decimal number to a field of a map.
    IncrementFieldFloat(Bytes, f64),
    /// Adds to the score of a member of a sorted set.
    IncrementScore(Bytes, f64),
    /// Adds members to a set.
    Add(Vec<Bytes>),
    /// Removes elements by name from a collection of any type. A list item can also be given by the ID that its
    /// changes have.
    Remove(Vec<Bytes>),
    /// Like [`Remove`](Self::Remove), but fails if the key holds another type than this collection type.
    RemoveFrom(ValueType, Vec<Bytes>),
    /// Sets fields of a map.
    SetFields(Vec<(Bytes, Bytes)>),
    /// Sets the scores of members of a sorted set.
    SetScores(Vec<(Bytes, f64)>),
    /// Sets list items under names that were read from a list, which gives them the same places.
    SetItems(Vec<(Bytes, Bytes)>),
    /// Adds items at one end of a list, one after the other.
    Push(ListEnd, Vec<Bytes>),
    /// Removes up to this many items from one end of a list. Stops early once the items have 2 MiB.
    Pop(ListEnd, usize),
    /// Makes the key expire after this time.
    Expire(Duration),
    /// Makes the key expire at this time, in milliseconds since 1970.
    ExpireAt(u64),
    /// Removes the deadline of the key.
    Persist,
}

// `Batch` is `Eq`. Only an operation with NaN differs from itself, and such an operation always fails.
impl Eq for MergeOperation {}

/// The answer to a [`MergeOperation`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum MergeAnswer {
    /// The new value of a counter, a field or a score.
    Number(Number),
    /// The number of elements that are new or were removed. After a push, the length of the list.
    Count(usize),
    /// The items that were popped.
    Items(Vec<Bytes>),
    /// Whether the key whose deadline was to be changed exists.
    Exists(bool),
}

// An answer is never NaN.
impl Eq for MergeAnswer {}

/// Applies an operation to each item, and counts the items for which it returns true.
fn count<T>(
    items: &[T],
    mut operation: impl FnMut(&T) -> Result<bool, OperationError>,
) -> Result<usize, OperationError> {
    items.iter().try_fold(0, |count, item| Ok(count + usize::from(operation(item)?)))
}

impl Transaction<'_> {
    /// Applies an operation to a key, completely or not at all.
    ///
    /// # Errors
    /// Fails like the method for the operation, such as [`increment`](Self::increment) or [`add`](Self::add).
    pub fn merge(&mut self, key: &[u8], operation: &MergeOperation) -> Result<MergeAnswer, OperationError> {
        use MergeAnswer::{Count, Exists};
        let integer = |value: i64| MergeAnswer::Number(Number::Integer(value.into()));
        let merged = self.atomically(|this| match operation {
            MergeOperation::Increment(by) => this.increment(key, *by).map(integer),
            MergeOperation::IncrementFloat(by) => this.increment_float(key, *by).map(MergeAnswer::Number),
            MergeOperation::IncrementField(field, by) => this.increment_field(key, field, *by).map(integer),
            MergeOperation::IncrementFieldFloat(field, by) => {
                this.increment_field_float(key, field, *by).map(MergeAnswer::Number)
            }
            MergeOperation::IncrementScore(member, by) => {
                this.increment_score(key, member, *by).map(|score| MergeAnswer::Number(Number::Float(score)))
            }
            MergeOperation::Add(members) => count(members, |member| this.add(key, member)).map(Count),
            MergeOperation::Remove(names) => {
                let value_type = this.collection_type(key);
                this.remove_all(key, value_type, names).map(Count)
            }
            MergeOperation::RemoveFrom(value_type, names) => {
                this.remove_all(key, *value_type, names).map(Count)
            }
            MergeOperation::SetFields(fields) => {
                count(fields, |(field, value)| this.set_field(key, field, value)).map(Count)
            }
            MergeOperation::SetScores(scores) => {
                count(scores, |(member, score)| this.set_score(key, member, *score)).map(Count)
            }
            MergeOperation::SetItems(items) => {
                count(items, |(name, value)| this.set_item(key, name, value)).map(Count)
            }
            MergeOperation::Push(end, items) => {
                let len = this.collection(key, ValueType::List)?.len();
                items.iter().try_fold(len, |_, item| this.push(key, *end, item)).map(Count)
            }
            MergeOperation::Pop(end, most) => {
                let (mut items, mut bytes) = (Vec::new(), 0);
                while items.len() < *most
                    && bytes < POP_BYTES
                    && let Some(item) = this.pop(key, *end)?
                {
                    bytes += item.len();
                    items.push(Bytes::from(item));
                }
                Ok(MergeAnswer::Items(items))
            }
            MergeOperation::Expire(ttl) => {
                this.expire(key, Some(this.now_ms.saturating_add(millis(*ttl)))).map(Exists)
            }
            MergeOperation::ExpireAt(deadline_ms) => this.expire(key, Some(*deadline_ms)).map(Exists),
            MergeOperation::Persist => this.expire(key, None).map(Exists),
        });
        merged.map_err(|error| match error {
            OperationError::WrongType(_) if self.info(key).is_some_and(|info| info.is_redis_stream) => {
                let message = "the key holds a Redis stream; change it through the Redis port, or delete it";
                Error::new(ErrorKind::Conflict, message).into()
            }
            other => other,
        })
    }

    fn remove_all(
        &mut self,
        key: &[u8],
        value_type: ValueType,
        names: &[Bytes],
    ) -> Result<usize, OperationError> {
        if !value_type.is_collection() {
            return Err(Error::new(ErrorKind::Invalid, "only a collection has elements").into());
        }
        count(names, |name| match (value_type == ValueType::List).then(|| item_name(name)) {
            Some(Some(item)) => self.remove(key, value_type, &item),
            _ => self.remove(key, value_type, name),
        })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The form in which an operation travels to the home of a consumer.
#[derive(Clone, PartialEq, Message)]
struct EncodedOperation {
    /// The number of the variant, from 1. Pushes and pops have one for each end.
    #[prost(uint32, tag = "1")]
    kind: u32,
    /// The names and values, in the order of the variant's fields. The name of a type comes last.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    texts: Vec<Bytes>,
    /// The integers, times and counts, and the bits of floats.
    #[prost(fixed64, repeated, tag = "3")]
    numbers: Vec<u64>,
}

impl MergeOperation {
    pub(in crate::tree) fn sets_deadline(&self) -> bool {
        matches!(self, Self::Expire(_) | Self::ExpireAt(_))
    }

    /// Returns the approximate memory that the operation occupies.
    pub(in crate::tree) fn bytes(&self) -> usize {
        let size = |text: &Bytes| size_of::<Bytes>() + text.len();
        match self {
            Self::IncrementField(name, _)
            | Self::IncrementFieldFloat(name, _)
            | Self::IncrementScore(name, _) => size(name),
            Self::Add(texts) | Self::Remove(texts) | Self::RemoveFrom(_, texts) | Self::Push(_, texts) => {
                texts.iter().map(size).sum()
            }
            Self::SetFields(pairs) | Self::SetItems(pairs) => {
                pairs.iter().map(|(name, value)| size(name) + size(value)).sum()
            }
            Self::SetScores(scores) => scores.iter().map(|(member, _)| size(member)).sum(),
            _ => size_of::<Self>(),
        }
    }

    pub(in crate::tree) fn encode(self) -> Bytes {
        let flat = |pairs: Vec<(Bytes, Bytes)>| pairs.into_iter().flat_map(<[Bytes; 2]>::from).collect();
        let (kind, texts, numbers) = match self {
            Self::Increment(by) => (1, vec![], vec![by.cast_unsigned()]),
            Self::IncrementFloat(by) => (2, vec![], vec![by.to_bits()]),
            Self::IncrementField(field, by) => (3, vec![field], vec![by.cast_unsigned()]),
            Self::IncrementFieldFloat(field, by) => (4, vec![field], vec![by.to_bits()]),
            Self::IncrementScore(member, by) => (5, vec![member], vec![by.to_bits()]),
            Self::Add(members) => (6, members, vec![]),
            Self::Remove(names) => (7, names, vec![]),
            Self::SetFields(fields) => (8, flat(fields), vec![]),
            Self::SetScores(scores) => {
                let (members, bits) =
                    scores.into_iter().map(|(member, score)| (member, score.to_bits())).unzip();
                (9, members, bits)
            }
            Self::SetItems(items) => (10, flat(items), vec![]),
            Self::Push(end, items) => (11 + end as u32, items, vec![]),
            Self::Pop(end, most) => (13 + end as u32, vec![], vec![most as u64]),
            Self::Expire(ttl) => (15, vec![], vec![millis(ttl)]),
            Self::ExpireAt(deadline_ms) => (16, vec![], vec![deadline_ms]),
            Self::Persist => (17, vec![], vec![]),
            Self::RemoveFrom(value_type, mut names) => {
                names.push(Bytes::from(value_type.name()));
                (18, names, vec![])
            }
        };
        EncodedOperation { kind, texts, numbers }.encode_to_vec().into()
    }

    pub(in crate::tree) fn decode(encoded: Bytes) -> Option<Self> {
        let EncodedOperation { kind, texts, numbers } = EncodedOperation::decode(encoded).ok()?;
        let end = if kind % 2 == 1 { ListEnd::Front } else { ListEnd::Back };
        let pairs = || {
            let (pairs, rest) = texts.as_chunks::<2>();
            rest.is_empty().then(|| pairs.iter().cloned().map(<(Bytes, Bytes)>::from).collect())
        };
        Some(match (kind, &texts[..], &numbers[..]) {
            (1, [], [by]) => Self::Increment(by.cast_signed()),
            (2, [], [by]) => Self::IncrementFloat(f64::from_bits(*by)),
            (3, [field], [by]) => Self::IncrementField(field.clone(), by.cast_signed()),
            (4, [field], [by]) => Self::IncrementFieldFloat(field.clone(), f64::from_bits(*by)),
            (5, [member], [by]) => Self::IncrementScore(member.clone(), f64::from_bits(*by)),
            (6, members, []) => Self::Add(members.to_vec()),
            (7, names, []) => Self::Remove(names.to_vec()),
            (8, _, []) => Self::SetFields(pairs()?),
            (9, members, bits) if members.len() == bits.len() => Self::SetScores(
                members.iter().cloned().zip(bits.iter().copied().map(f64::from_bits)).collect(),
            ),
            (10, _, []) => Self::SetItems(pairs()?),
            (11 | 12, items, []) => Self::Push(end, items.to_vec()),
            (13 | 14, [], [most]) => Self::Pop(end, usize::try_from(*most).ok()?),
            (15, [], [ttl]) => Self::Expire(Duration::from_millis(*ttl)),
            (16, [], [deadline_ms]) => Self::ExpireAt(*deadline_ms),
            (17, [], []) => Self::Persist,
            (18, [names @ .., type_name], []) => {
                use ValueType::{Counter, List, Map, Plain, Set, SortedSet};
                let mut types = [Plain, Counter, Set, Map, SortedSet, List].into_iter();
                Self::RemoveFrom(
                    types.find(|known| known.name().as_bytes() == &type_name[..])?,
                    names.to_vec(),
                )
            }
            _ => return None,
        })
    }
}
