//! Operations on merged values in JSON: their fields, and their results.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::MAX_BATCH_OPERATIONS;
use tidewire_core::tree::{ListEnd, MergeAnswer, MergeOperation, ValueType};

use super::{OperationJson, OperationKind};
use crate::failure::invalid;
use crate::json::{bytes_of, insert_bytes};

/// An end of a list.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum EndJson {
    Front,
    Back,
}

impl From<EndJson> for ListEnd {
    fn from(end: EndJson) -> Self {
        match end {
            EndJson::Front => Self::Front,
            EndJson::Back => Self::Back,
        }
    }
}

/// The type of a collection.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum CollectionJson {
    Set,
    Map,
    SortedSet,
    List,
}

impl From<CollectionJson> for ValueType {
    fn from(collection: CollectionJson) -> Self {
        match collection {
            CollectionJson::Set => Self::Set,
            CollectionJson::Map => Self::Map,
            CollectionJson::SortedSet => Self::SortedSet,
            CollectionJson::List => Self::List,
        }
    }
}

impl OperationJson {
    /// Parses the body of a request that names its key in the path.
    pub(in crate::keys) fn parse_merge(body: &[u8]) -> Result<MergeOperation, Error> {
        // Serde would read a list as the fields of an operation in their order, which no client means.
        if body.trim_ascii_start().first() != Some(&b'{') {
            return Err(invalid(
                "the body must be an operation, such as {\"op\":\"increment\",\"by\":1}; use PUT to set a value",
            ));
        }
        let mut json: Self = serde_json::from_slice(body)
            .map_err(|error| invalid(format!("cannot parse the operation: {error}")))?;
        if json.key.is_some() || json.key_base64.is_some() {
            return Err(invalid("the path names the key, so the operation cannot have one"));
        }
        json.take_merge()?.ok_or_else(|| {
            invalid("this operation works only in a batch; use PUT to set a key, and DELETE to delete it")
        })
    }

    /// Takes out the operation on a merged value, or returns `None` for a plain write or an append.
    pub(super) fn take_merge(&mut self) -> Result<Option<MergeOperation>, Error> {
        use OperationKind as Kind;
        let operation = match self.op {
            Kind::Set | Kind::Delete | Kind::DeleteRange | Kind::Append => None,
            Kind::Increment => Some(self.take_increment()?),
            Kind::IncrementScore => {
                let member = self.take_element()?.ok_or_else(|| missing("element"))?;
                let by = self.by.take().map_or(Ok(1.0), |by| float("by", &by))?;
                Some(MergeOperation::IncrementScore(member, by))
            }
            Kind::Expire => Some(match (self.take_deadline()?, self.take_ttl()?) {
                (Some(deadline_ms), _) => MergeOperation::ExpireAt(deadline_ms),
                (None, Some(ttl)) => MergeOperation::Expire(ttl),
                (None, None) => {
                    return Err(invalid("the deadline is missing; set ttl_seconds or deadline_ms"));
                }
            }),
            Kind::Persist => Some(MergeOperation::Persist),
            Kind::Add => Some(MergeOperation::Add(self.take_elements()?)),
            Kind::Remove => Some(match self.value_type.take() {
                Some(wanted) => MergeOperation::RemoveFrom(wanted.into(), self.take_elements()?),
                None => MergeOperation::Remove(self.take_elements()?),
            }),
            Kind::SetFields => Some(self.take_fields()?),
            Kind::SetScores => Some(self.take_scores()?),
            Kind::Push => {
                let items = list_of("values", self.values.take(), self.values_base64.take())?;
                Some(MergeOperation::Push(self.end.take().map_or(ListEnd::Back, ListEnd::from), items))
            }
            Kind::Pop => {
                let count = self.count.take().unwrap_or(1);
                check_count("count", count)?;
                Some(MergeOperation::Pop(self.end.take().map_or(ListEnd::Front, ListEnd::from), count))
            }
        };
        match self.unused_field(operation.is_some()) {
            Some(field) => Err(invalid(format!("{field} does not apply to this operation; remove it"))),
            None => Ok(operation),
        }
    }

    /// Returns a field that the operation has not taken. Plain writes and appends check their own fields.
    fn unused_field(&self, is_merge: bool) -> Option<&'static str> {
        let fields = [
            ("by", self.by.as_ref().is_some_and(|by| !by.is_null())),
            ("element", self.element.is_some() || self.element_base64.is_some()),
            ("elements", self.elements.is_some() || self.elements_base64.is_some()),
            ("fields", self.fields.is_some() || self.fields_base64.is_some()),
            ("scores", self.scores.is_some() || self.scores_base64.is_some()),
            ("values", self.values.is_some() || self.values_base64.is_some()),
            ("type", self.value_type.is_some()),
            ("end", self.end.is_some()),
            ("count", self.count.is_some()),
            ("stream", is_merge && self.stream.is_some()),
            ("value", is_merge && (self.value.is_some() || self.value_base64.is_some())),
            ("ttl_seconds", is_merge && self.ttl_seconds.is_some()),
            ("deadline_ms", is_merge && self.deadline_ms.is_some()),
        ];
        fields.into_iter().find_map(|(name, is_set)| is_set.then_some(name))
    }

    fn take_element(&mut self) -> Result<Option<Bytes>, Error> {
        Ok(bytes_of("element", self.element.take(), self.element_base64.take())?.map(Bytes::from))
    }

    fn take_elements(&mut self) -> Result<Vec<Bytes>, Error> {
        list_of("elements", self.elements.take(), self.elements_base64.take())
    }

    fn take_increment(&mut self) -> Result<MergeOperation, Error> {
        let (field, by) = (self.take_element()?, self.by.take().unwrap_or_else(|| 1.into()));
        let text = by.as_str().map_or_else(|| by.to_string(), str::to_owned);
        let digits = text.strip_prefix(['-', '+']).unwrap_or(&text);
        if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
            let by = text.parse().map_err(|_| invalid("by does not fit in a signed 64-bit integer"))?;
            return Ok(match field {
                Some(field) => MergeOperation::IncrementField(field, by),
                None => MergeOperation::Increment(by),
            });
        }
        match (field, float("by", &by)?) {
            (_, by) if by.is_infinite() => Err(invalid("by must be finite")),
            (Some(field), by) => Ok(MergeOperation::IncrementFieldFloat(field, by)),
            (None, by) => Ok(MergeOperation::IncrementFloat(by)),
        }
    }

    fn take_fields(&mut self) -> Result<MergeOperation, Error> {
        let (fields, decode) =
            one_form("fields", self.fields.take(), self.fields_base64.take(), BTreeMap::len)?;
        let fields = fields.into_iter().map(|(field, value)| Ok((decode(field)?, decode(value)?)));
        Ok(MergeOperation::SetFields(fields.collect::<Result<_, Error>>()?))
    }

    fn take_scores(&mut self) -> Result<MergeOperation, Error> {
        let (scores, decode) = one_form("scores", self.scores.take(), self.scores_base64.take(), Map::len)?;
        let scores =
            scores.into_iter().map(|(member, score)| Ok((decode(member)?, float("a score", &score)?)));
        Ok(MergeOperation::SetScores(scores.collect::<Result<_, Error>>()?))
    }
}

/// Turns a string of the request into the bytes that it stands for.
type Decode = fn(String) -> Result<Bytes, Error>;

/// Returns the field that the request has, of `name` and its base64 form, and the way to decode its strings.
fn one_form<T>(
    name: &str,
    text: Option<T>,
    base64: Option<T>,
    len: fn(&T) -> usize,
) -> Result<(T, Decode), Error> {
    let decode: Decode = if base64.is_some() { from_base64 } else { |text| Ok(text.into()) };
    let given = match (text, base64) {
        (Some(given), None) | (None, Some(given)) => given,
        (None, None) => return Err(missing(name)),
        (Some(_), Some(_)) => {
            return Err(invalid(format!("{name} and {name}_base64 cannot be used together")));
        }
    };
    check_count(&format!("the number of {name}"), len(&given))?;
    Ok((given, decode))
}

fn from_base64(text: String) -> Result<Bytes, Error> {
    let decoded = STANDARD.decode(text);
    decoded.map(Bytes::from).map_err(|error| invalid(format!("a name or value is not valid base64: {error}")))
}

fn list_of(name: &str, text: Option<Vec<String>>, base64: Option<Vec<String>>) -> Result<Vec<Bytes>, Error> {
    let (items, decode) = one_form(name, text, base64, Vec::len)?;
    items.into_iter().map(decode).collect()
}

fn check_count(what: &str, count: usize) -> Result<(), Error> {
    let kind = match count {
        0 => ErrorKind::Invalid,
        1..=MAX_BATCH_OPERATIONS => return Ok(()),
        _ => ErrorKind::TooLarge,
    };
    Err(Error::new(kind, format!("{what} must be from 1 to {MAX_BATCH_OPERATIONS}")))
}

fn missing(name: &str) -> Error {
    invalid(format!("{name} is missing; set {name} or {name}_base64"))
}

/// Tells `null` from a missing field. JavaScript writes an amount that is not a number as `null`.
pub(super) fn keep_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// Reads a JSON number, or a string with a decimal number or `inf`.
fn float(what: &str, number: &Value) -> Result<f64, Error> {
    let float = number.as_f64().or_else(|| number.as_str()?.parse().ok());
    let has_digits = number.as_str().is_some_and(|text| text.bytes().any(|byte| byte.is_ascii_digit()));
    if has_digits && float.is_some_and(f64::is_infinite) {
        return Err(invalid(format!("{what} must be finite, but this number is too large")));
    }
    float.filter(|float| !float.is_nan()).ok_or_else(|| invalid(format!("{what} must be a number")))
}

/// Returns the name of the field that holds the result of an operation.
pub(crate) fn result_name(operation: &MergeOperation) -> &'static str {
    match operation {
        MergeOperation::Add(_) | MergeOperation::SetFields(_) | MergeOperation::SetScores(_) => "added",
        MergeOperation::Remove(_) | MergeOperation::RemoveFrom(..) => "removed",
        MergeOperation::Push(..) => "length",
        MergeOperation::Pop(..) => "items",
        MergeOperation::Expire(_) | MergeOperation::ExpireAt(_) | MergeOperation::Persist => "found",
        _ => "value",
    }
}

/// Returns the result of an operation as an object with the one field `name`.
pub(crate) fn result_json(name: &str, answer: &MergeAnswer) -> Value {
    let item = |value: &Bytes| {
        let mut item = Map::new();
        insert_bytes(&mut item, "value", value);
        Value::Object(item)
    };
    let result: Value = match answer {
        // A JSON number cannot hold every 64-bit integer, nor an infinite score.
        MergeAnswer::Number(number) => number.to_string().into(),
        MergeAnswer::Count(count) => (*count).into(),
        MergeAnswer::Items(items) => items.iter().map(item).collect(),
        MergeAnswer::Exists(exists) => (*exists).into(),
        _ => Value::Null,
    };
    Value::Object(Map::from_iter([(name.to_owned(), result)]))
}
