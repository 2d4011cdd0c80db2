//! [`MergedChange`]: the additional fields of a change to a counter or a collection, and the keys of such changes.

use bytes::Bytes;

use super::value_type::ValueType;
use crate::record::merged::{
    HiddenKey, ItemName, Number, Part, contributions, is_merged_key, is_name_digest,
};
use crate::record::{Kind, RecordView};

/// The byte between the key of a collection and the name of an element in [`Change::key`](super::Change::key).
pub const ELEMENT_SEPARATOR: u8 = 0x1f;

/// Describes a change to a counter, to a collection, or to a deadline that was extended.
///
/// The value of such a change is read from the tree when the change is decoded, so it can include later writes. Its
/// version and dot are those of the write. Apply these changes in the order of delivery, and do not compare their
/// versions: the last change of a key is the current one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MergedChange {
    /// The type of the value. It is [`ValueType::Plain`] if only the deadline of a plain value was written.
    pub value_type: ValueType,
    /// The key of the value, without the name of an element.
    pub key: Bytes,
    /// The member, the field, or the ID of the list item. IDs are 48 hexadecimal digits that sort in list order.
    ///
    /// A change to a collection that has no element describes only the collection's deadline.
    pub element: Option<Bytes>,
    /// The amount that the write added, as decimal text.
    pub increment: Option<String>,
    /// For an element that exists, when its collection expires, in milliseconds since 1970. This deadline can be
    /// extended without another change to the element, so do not expire the element yourself.
    pub collection_deadline_ms: Option<u64>,
    /// Whether the map is a Redis stream.
    pub is_redis_stream: bool,
}

impl MergedChange {
    /// Describes a change to `key`, or to one of its elements.
    pub fn new(value_type: ValueType, key: Bytes, element: Option<Bytes>) -> Self {
        Self {
            value_type,
            key,
            element,
            increment: None,
            collection_deadline_ms: None,
            is_redis_stream: false,
        }
    }

    /// Returns whether [`element`](Self::element) is only the digest of a member or field that does not fit into a key.
    /// The value of the change is then a JSON object with the whole `element` and its `value`.
    pub fn has_long_element(&self) -> bool {
        self.element.as_deref().is_some_and(is_name_digest)
    }

    /// Returns whether the change is that of a collection's own key, which describes only its deadline.
    #[doc(hidden)]
    pub fn describes_collection(&self) -> bool {
        self.element.is_none() && !matches!(self.value_type, ValueType::Plain | ValueType::Counter)
    }

    /// Describes a change to one part of a value.
    #[doc(hidden)]
    pub fn of_part(part: Part, key: &[u8], element: Option<Bytes>) -> Self {
        let change = Self::new(ValueType::of(part), Bytes::copy_from_slice(key), element);
        Self { is_redis_stream: part == Part::Stream, ..change }
    }

    /// Returns the key of the change: the key of the value, followed by [`ELEMENT_SEPARATOR`] and the element if there
    /// is one.
    pub fn joined_key(&self) -> Bytes {
        let Some(element) = &self.element else { return self.key.clone() };
        [&self.key[..], &[ELEMENT_SEPARATOR], &element[..]].concat().into()
    }

    /// Describes the entry of a hidden key. The entry of a key itself counts as a counter.
    #[doc(hidden)]
    pub fn of_hidden(hidden: &HiddenKey<'_>) -> Self {
        let element = match hidden.part {
            Part::Own => None,
            Part::List => Some(item_id(hidden.name)),
            Part::Map | Part::SortedSet | Part::Set | Part::Stream => {
                Some(Bytes::copy_from_slice(hidden.name))
            }
        };
        Self::of_part(hidden.part, &hidden.key, element)
    }

    /// Describes a record without looking at the tree. Returns `None` unless the record belongs to a merged value.
    #[doc(hidden)]
    pub fn of_record(key: &[u8], value: &[u8]) -> Option<Self> {
        let mut change = Self::of_hidden(&HiddenKey::parse(key)?);
        if change.element.is_none() && !contributions(value).any(|each| each.kind.is_total()) {
            change.value_type = ValueType::Plain;
        }
        let amounts = contributions(value).filter_map(|each| each.increment_amount());
        let sum = amounts.reduce(|left, right| match (left, right) {
            (Number::Integer(left), Number::Integer(right)) => Number::Integer(left.saturating_add(right)),
            _ => left.plus_decimal(right.to_f64()),
        });
        Some(Self { increment: sum.map(|sum| sum.to_string()), ..change })
    }
}

/// Returns the operation of a record as users know it. Removals from merged values are stored as sets.
pub fn visible_kind(record: &RecordView<'_>) -> Kind {
    let only_removes = is_merged_key(record.key) && contributions(record.value).live().next().is_none();
    if only_removes { Kind::Delete } else { record.kind }
}

/// Returns the ID of the list item that is stored under `name`.
fn item_id(name: &[u8]) -> Bytes {
    hex::encode(name).into()
}

/// Returns the name under which the list item with this ID is stored, or `None` if the ID is malformed.
pub fn item_name(id: &[u8]) -> Option<[u8; ItemName::BYTES]> {
    let mut name = [0; ItemName::BYTES];
    hex::decode_to_slice(id, &mut name).ok()?;
    // An item has only one ID, which is in lowercase.
    (!id.iter().any(u8::is_ascii_uppercase)).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Version;

    #[test]
    fn item_ids_sort_in_list_order_and_convert_back() {
        let names = [i64::MIN, -1, 0, 10, 255]
            .map(|place| ItemName { place, version: Version::default() }.to_bytes());
        let ids = names.map(|name| item_id(&name));
        assert!(ids.is_sorted(), "{ids:?}");
        assert_eq!(ids.clone().map(|id| item_name(&id)), names.map(Some));
        for malformed in [&b""[..], &ids[0][1..], &ids[0][2..], &ids[1].to_ascii_uppercase()[..]] {
            assert_eq!(item_name(malformed), None);
        }
    }
}
