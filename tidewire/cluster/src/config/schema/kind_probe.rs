//! Finds the [`ValueKind`] of a setting through the `Deserialize` implementation of its type.

use std::any::TypeId;
use std::net::SocketAddr;

use serde::de::{self, DeserializeOwned, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

use super::ValueKind;
use crate::config::serde_names::field_names;
use crate::config::{ByteSize, Forward, HumanDuration, TreeRight};

/// The values that a field of type `T` accepts. Lists are taken to be lists of strings, unless they are named here.
pub(super) fn kind_of<T: DeserializeOwned + 'static>() -> ValueKind {
    // Serde sees durations, sizes and addresses as strings.
    if is_or_wraps::<T, HumanDuration>() {
        return ValueKind::Duration;
    }
    if is_or_wraps::<T, ByteSize>() {
        return ValueKind::Size;
    }
    if is_or_wraps::<T, SocketAddr>() {
        return ValueKind::Address;
    }
    if is_or_wraps::<T, Forward>() {
        return ValueKind::BoolOr(&["on_demand"]);
    }
    #[cfg(feature = "postgres")]
    if is_or_wraps::<T, tidewire_connectors::postgres::FirstCopy>() {
        return ValueKind::BoolOr(&["skip"]);
    }
    if is_or_wraps::<T, Vec<TreeRight>>() {
        let fields = field_names::<TreeRight>().expect("the type is a struct that derives `Deserialize`");
        return ValueKind::Flags(fields[0], &fields[1..]);
    }
    let mut probe = KindProbe(ValueKind::Own);
    drop(T::deserialize(&mut probe));
    probe.0
}

fn is_or_wraps<T: 'static, U: 'static>() -> bool {
    [TypeId::of::<U>(), TypeId::of::<Option<U>>()].contains(&TypeId::of::<T>())
}

/// A deserializer that records what a type asks it for, and then fails.
struct KindProbe(ValueKind);

macro_rules! record_kinds {
    ($($method:ident($($parameter:ident: $type:ty),*) => $kind:expr;)+) => {
        $(fn $method<V: Visitor<'de>>(self, $($parameter: $type,)* _visitor: V) -> Result<V::Value, Self::Error> {
            self.0 = $kind;
            Err(de::Error::custom("only the kind is needed"))
        })+
    };
}

impl<'de> Deserializer<'de> for &mut KindProbe {
    type Error = de::value::Error;

    record_kinds! {
        deserialize_any() => ValueKind::Own;
        deserialize_bool() => ValueKind::Bool;
        deserialize_u16() => ValueKind::Count { min: 0, max: u16::MAX.into() };
        deserialize_u32() => ValueKind::Count { min: 0, max: u32::MAX.into() };
        deserialize_str() => ValueKind::Text;
        deserialize_string() => ValueKind::Text;
        deserialize_seq() => ValueKind::TextList;
        deserialize_map() => ValueKind::Table;
        deserialize_struct(_name: &'static str, _fields: &'static [&'static str]) => ValueKind::Table;
        deserialize_enum(_name: &'static str, variants: &'static [&'static str]) => ValueKind::Choice(variants);
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
        visitor.visit_some(self)
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u64 u128 f32 f64 char bytes byte_buf unit unit_struct newtype_struct tuple
        tuple_struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Delivery;

    #[test]
    fn the_kind_of_a_setting_follows_from_its_type() {
        assert!(matches!(kind_of::<Option<std::path::PathBuf>>(), ValueKind::Text));
        assert!(matches!(kind_of::<Option<HumanDuration>>(), ValueKind::Duration));
        assert!(matches!(kind_of::<ByteSize>(), ValueKind::Size));
        assert!(matches!(kind_of::<u16>(), ValueKind::Count { min: 0, max: 65_535 }));
        assert!(matches!(kind_of::<Option<Vec<String>>>(), ValueKind::TextList));
        assert!(matches!(kind_of::<Delivery>(), ValueKind::Choice(names) if names.contains(&"exactly_once")));
    }
}
