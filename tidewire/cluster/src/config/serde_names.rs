//! Finds the names of a struct's fields or an enum's variants through its `Deserialize` implementation.

use serde::de::{self, DeserializeOwned, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

type Names = &'static [&'static str];

/// The keys that a struct is read from, or `None` if `T` accepts any keys.
pub(super) fn field_names<T: DeserializeOwned>() -> Option<Names> {
    let probe = NameProbe::run::<T>();
    probe.names.filter(|_| !probe.is_enum)
}

/// The variants of an enum, or `None` if `T` is not read as an enum.
#[cfg(feature = "server")]
pub(super) fn variant_names<T: DeserializeOwned>() -> Option<Names> {
    let probe = NameProbe::run::<T>();
    probe.names.filter(|_| probe.is_enum)
}

/// A deserializer that records the names that a type passes to it, and then fails.
#[derive(Default)]
struct NameProbe {
    names: Option<Names>,
    is_enum: bool,
}

impl NameProbe {
    fn run<T: DeserializeOwned>() -> Self {
        let mut probe = Self::default();
        drop(T::deserialize(&mut probe));
        probe
    }
}

impl<'de> Deserializer<'de> for &mut NameProbe {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("only the names are needed"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.names = Some(fields);
        self.deserialize_any(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.names = Some(variants);
        self.is_enum = true;
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map identifier ignored_any
    }
}
