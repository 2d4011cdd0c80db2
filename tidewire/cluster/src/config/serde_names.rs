//! Finds the names of a struct's fields through its `Deserialize` implementation.

use serde::de::{self, DeserializeOwned, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

type Names = &'static [&'static str];

/// The keys that a struct is read from, or `None` if `T` accepts any keys.
pub(super) fn field_names<T: DeserializeOwned>() -> Option<Names> {
    let mut probe = NameProbe(None);
    drop(T::deserialize(&mut probe));
    probe.0
}

/// A deserializer that records the names that a type passes to it, and then fails.
struct NameProbe(Option<Names>);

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
        self.0 = Some(fields);
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
