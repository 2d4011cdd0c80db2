//! [`Schema`], the description of a response type for OpenAPI, and the macro that declares response types.

use std::collections::BTreeMap;

use crate::collected::Collected;
use crate::config::{EdgeSettings, SinkConfig};
use crate::retirement::{RetirementReport, ReturnSummary};
use crate::status::{
    EdgeStatus, Member, NodeList, PeerStatus, ReaderStatus, SinkStatus, SinkTakeover, SourceStatus,
    TreeMember,
};

/// The shape of a JSON value.
#[derive(Clone, Copy, Debug)]
pub enum Schema {
    /// A value of the JSON Schema type with this name, which is not described further.
    Plain(&'static str),
    /// A value or null.
    Nullable(&'static Schema),
    /// An array of values.
    List(&'static Schema),
    /// An object with arbitrary keys.
    Map(&'static Schema),
    /// A response type with its name and fields.
    Object(&'static str, &'static [Field]),
    /// A type that `openapi.json` describes by hand under this name.
    Described(&'static str),
}

/// One field of a response type.
#[derive(Debug)]
#[non_exhaustive]
pub struct Field {
    pub(super) identifier: &'static str,
    /// The text of the field's `serde` attribute.
    pub(super) serde: &'static str,
    /// The lines of the doc comment.
    pub docs: &'static [&'static str],
    /// The shape of the value.
    pub schema: Schema,
}

impl Field {
    /// Returns the name in JSON.
    pub fn name(&self) -> &'static str {
        self.identifier.trim_start_matches("r#")
    }

    /// Returns whether a response can lack the field.
    pub fn is_optional(&self) -> bool {
        self.serde.contains("skip_serializing_if")
    }

    /// Returns whether the fields of the value appear in place of this field.
    pub fn is_flattened(&self) -> bool {
        self.serde.contains("flatten")
    }
}

/// A type that can be part of a response.
pub trait HasSchema {
    /// The shape of the type's JSON.
    const SCHEMA: Schema;
}

impl<T: HasSchema> HasSchema for Option<T> {
    const SCHEMA: Schema = Schema::Nullable(&T::SCHEMA);
}

impl<T: HasSchema> HasSchema for Vec<T> {
    const SCHEMA: Schema = Schema::List(&T::SCHEMA);
}

impl<T: HasSchema> HasSchema for BTreeMap<String, T> {
    const SCHEMA: Schema = Schema::Map(&T::SCHEMA);
}

macro_rules! schemas {
    ($($($type:ty),+ => $schema:expr;)+) => {
        $($(impl HasSchema for $type {
            const SCHEMA: Schema = $schema;
        })+)+
    };
}

schemas! {
    bool => Schema::Plain("boolean");
    u64, usize => Schema::Plain("integer");
    f64 => Schema::Plain("number");
    String => Schema::Plain("string");
    Collected, EdgeSettings, EdgeStatus, Member, NodeList, PeerStatus, ReaderStatus, SinkConfig, SinkStatus, TreeMember => Schema::Plain("object");
    RetirementReport => Schema::Described("RetirementReport");
    ReturnSummary => Schema::Described("ReturnReport");
    SinkTakeover => Schema::Described("SinkTakeover");
    SourceStatus => Schema::Described("SourceStatus");
}

/// Declares response types as ordinary structs, and derives their schemas. The doc comments of the fields appear in
/// OpenAPI. The schema follows `skip_serializing_if` and `flatten`, but not `rename`.
///
/// A field that is added to a released type needs `#[serde(default)]`, so that clients can read older servers.
macro_rules! responses {
    ($(
        $(#[$attribute:meta])+
        pub struct $name:ident {$(
            $(#[doc = $doc:literal])+
            $(#[serde($($serde:tt)+)])?
            pub $field:ident: $type:ty,
        )+}
    )+) => {$(
        #[derive(Clone, Debug, Default, serde::Deserialize, serde::Serialize)]
        $(#[$attribute])+
        pub struct $name {$(
            $(#[doc = $doc])+
            $(#[serde($($serde)+)])?
            pub $field: $type,
        )+}

        impl $crate::admin::HasSchema for $name {
            const SCHEMA: $crate::admin::Schema = $crate::admin::Schema::Object(
                stringify!($name),
                &[$($crate::admin::Field {
                    identifier: stringify!($field),
                    serde: stringify!($($($serde)+)?),
                    docs: &[$($doc),+],
                    schema: <$type as $crate::admin::HasSchema>::SCHEMA,
                }),+],
            );
        }
    )+};
}
pub(super) use responses;
