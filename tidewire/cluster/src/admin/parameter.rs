//! [`Parameter`], the description of one field of a request, and the encoding of its values.

use std::collections::BTreeMap;

use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, Visitor};
use serde_json::Value;
use tidewire_core::error::{Error, ErrorKind};

/// The values of a request, one for each parameter of its endpoint and in the same order. They are not percent-encoded.
pub type Arguments = Vec<Option<Vec<u8>>>;

/// Settings by their keys in the configuration file.
pub type Settings = BTreeMap<String, Value>;

/// A JSON body that the client assembles and only the server validates.
#[derive(Clone, Debug)]
pub struct JsonText(pub Vec<u8>);

/// The part of a request that carries a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// One segment of the path.
    Path,
    /// The query string.
    Query,
    /// The whole body.
    Body,
}

/// One field of a request.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Parameter {
    /// The name of the field, which is also its name in the path or the query.
    pub name: &'static str,
    /// The part of the request that carries the value.
    pub location: Location,
    /// The description for OpenAPI.
    pub description: &'static str,
    /// Whether a request must have a value.
    pub is_required: bool,
    /// The JSON Schema of the value, as JSON.
    pub schema: &'static str,
    /// A valid value, as a request would carry it.
    pub example: Option<&'static str>,
    /// The error message for a required value that is missing.
    if_missing: Option<&'static str>,
}

impl Parameter {
    pub(super) const fn path(description: &'static str) -> Self {
        Self::new(Location::Path, description)
    }

    pub(super) const fn query(description: &'static str) -> Self {
        Self::new(Location::Query, description)
    }

    pub(super) const fn body(description: &'static str) -> Self {
        Self::new(Location::Body, description)
    }

    const fn new(location: Location, description: &'static str) -> Self {
        Self {
            name: "",
            location,
            description,
            is_required: false,
            schema: "",
            example: None,
            if_missing: None,
        }
    }

    pub(super) const fn example(self, example: &'static str) -> Self {
        Self { example: Some(example), ..self }
    }

    /// Replaces the schema that follows from the field's type.
    pub(super) const fn schema(self, schema: &'static str) -> Self {
        Self { schema, ..self }
    }

    pub(super) const fn if_missing(self, message: &'static str) -> Self {
        Self { if_missing: Some(message), ..self }
    }

    /// Completes the description with what follows from the name and the type of its field.
    pub(super) const fn for_field<T: Argument>(self, name: &'static str) -> Self {
        let schema = if self.schema.is_empty() { T::SCHEMA } else { self.schema };
        Self { name, is_required: T::IS_REQUIRED, schema, ..self }
    }

    fn missing(&self) -> Error {
        invalid(self.if_missing.map_or_else(|| format!("{} is missing", self.name), str::to_owned))
    }
}

/// Decodes the fields of a request one after another.
pub(super) struct Decoder {
    parameters: std::slice::Iter<'static, Parameter>,
    arguments: std::vec::IntoIter<Option<Vec<u8>>>,
}

impl Decoder {
    pub(super) fn new(parameters: &'static [Parameter], arguments: Arguments) -> Self {
        Self { parameters: parameters.iter(), arguments: arguments.into_iter() }
    }

    pub(super) fn next_field<T: Argument>(&mut self) -> Result<T, Error> {
        let parameter = self.parameters.next().expect("the declaration has a parameter for each field");
        T::decode(self.arguments.next().flatten(), parameter)
    }
}

/// A type that a field of a request can have.
pub(super) trait Argument: Sized {
    const SCHEMA: &'static str = r#"{"type": "string"}"#;
    const IS_REQUIRED: bool;

    /// Returns the value to send, or `None` to leave the parameter out.
    fn encode(&self) -> Option<Vec<u8>>;

    fn decode(value: Option<Vec<u8>>, parameter: &Parameter) -> Result<Self, Error>;
}

impl Argument for Option<Vec<u8>> {
    const IS_REQUIRED: bool = false;

    fn encode(&self) -> Option<Vec<u8>> {
        self.clone()
    }

    fn decode(value: Option<Vec<u8>>, _: &Parameter) -> Result<Self, Error> {
        Ok(value)
    }
}

impl Argument for Option<String> {
    const IS_REQUIRED: bool = false;

    fn encode(&self) -> Option<Vec<u8>> {
        self.clone().map(String::into_bytes)
    }

    fn decode(value: Option<Vec<u8>>, parameter: &Parameter) -> Result<Self, Error> {
        let text = value.map(String::from_utf8).transpose();
        text.map_err(|_| invalid(format!("the parameter {} is not valid UTF-8", parameter.name)))
    }
}

impl Argument for String {
    const IS_REQUIRED: bool = true;

    fn encode(&self) -> Option<Vec<u8>> {
        Some(self.clone().into_bytes())
    }

    fn decode(value: Option<Vec<u8>>, parameter: &Parameter) -> Result<Self, Error> {
        Option::<Self>::decode(value, parameter)?.ok_or_else(|| parameter.missing())
    }
}

impl Argument for u64 {
    const SCHEMA: &'static str = r#"{"type": "integer"}"#;
    const IS_REQUIRED: bool = true;

    fn encode(&self) -> Option<Vec<u8>> {
        Some(self.to_string().into_bytes())
    }

    fn decode(value: Option<Vec<u8>>, parameter: &Parameter) -> Result<Self, Error> {
        String::decode(value, parameter)?.parse().map_err(|_| parameter.missing())
    }
}

impl Argument for bool {
    const SCHEMA: &'static str = r#"{"type": "boolean"}"#;
    const IS_REQUIRED: bool = false;

    /// A flag that is not set is left out, because a server that does not know it would refuse the request.
    fn encode(&self) -> Option<Vec<u8>> {
        self.then(|| b"true".to_vec())
    }

    fn decode(value: Option<Vec<u8>>, parameter: &Parameter) -> Result<Self, Error> {
        match Option::<String>::decode(value, parameter)?.as_deref() {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(other) => Err(invalid(format!("{} must be true or false, not {other:?}", parameter.name))),
        }
    }
}

impl Argument for Settings {
    const SCHEMA: &'static str = r#"{"type": "object"}"#;
    const IS_REQUIRED: bool = true;

    fn encode(&self) -> Option<Vec<u8>> {
        Some(serde_json::to_vec(self).expect("JSON values with text for keys always serialize"))
    }

    fn decode(value: Option<Vec<u8>>, _: &Parameter) -> Result<Self, Error> {
        let settings = serde_json::from_slice::<UniqueSettings>(&value.unwrap_or_default());
        settings.map(|settings| settings.0).map_err(|error| {
            invalid(format!(
                "the body must be an object of settings, such as {{\"wal_retention\":\"7d\"}}: {error}"
            ))
        })
    }
}

/// Settings in which no key is repeated. A map would keep the last value and drop the others.
#[derive(Default)]
struct UniqueSettings(Settings);

impl<'de> Deserialize<'de> for UniqueSettings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for UniqueSettings {
    type Value = Self;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = entries.next_entry::<String, Value>()? {
            if self.0.contains_key(&key) {
                return Err(A::Error::custom(format!("{key} appears more than once")));
            }
            self.0.insert(key, value);
        }
        Ok(self)
    }
}

impl Argument for JsonText {
    const SCHEMA: &'static str = r#"{"type": "object"}"#;
    const IS_REQUIRED: bool = true;

    fn encode(&self) -> Option<Vec<u8>> {
        Some(self.0.clone())
    }

    fn decode(value: Option<Vec<u8>>, _: &Parameter) -> Result<Self, Error> {
        Ok(Self(value.unwrap_or_default()))
    }
}

pub(super) fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Invalid, message)
}
