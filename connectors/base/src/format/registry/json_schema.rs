//! [`JsonSchema`]: checks the structure of values against a JSON Schema from `schema_file`.
//!
//! This is not a complete validator. It knows the keywords that describe the shape of a value, and ignores the others.
//! Where the drafts differ, it follows the more lenient one, so that it does not reject a valid value.

use serde_json::{Map, Value};

use super::{MAX_DEPTH, Mismatch};

/// How many subschemas may be applied for each byte of a value. Recursive alternatives can take exponential time.
const STEPS_PER_BYTE: usize = 256;

pub(super) struct JsonSchema(Value);

impl JsonSchema {
    /// The error is a message for the user.
    pub(super) fn new(schema: Value) -> Result<Self, String> {
        if !schema.is_object() {
            return Err("it must be an object".to_owned());
        }
        if schema["type"] == "record" {
            return Err("it is an Avro schema; set format = \"avro\"".to_owned());
        }
        Ok(Self(schema))
    }

    pub(super) fn check(&self, json: &str) -> Result<(), Mismatch> {
        let value = serde_json::from_str(json).map_err(|_| {
            Mismatch::new("is nested too deeply, or has a number that is too large or invalid Unicode")
        })?;
        let steps_left = (json.len() + 1_024).saturating_mul(STEPS_PER_BYTE);
        Checker { root: &self.0, depth: 0, steps_left }.check(&self.0, &value)
    }
}

struct Checker<'a> {
    root: &'a Value,
    depth: usize,
    steps_left: usize,
}

impl Checker<'_> {
    fn check(&mut self, schema: &Value, value: &Value) -> Result<(), Mismatch> {
        if self.depth == 2 * MAX_DEPTH || self.steps_left == 0 {
            return Err(Mismatch::new("is too complex to check"));
        }
        self.steps_left -= 1;
        self.depth += 1;
        let checked = match (schema, schema["$ref"].as_str()) {
            (Value::Bool(false), _) => Err(Mismatch::new("is not allowed")),
            // Up to draft 7, the keywords next to a reference are ignored.
            (_, Some(reference)) => {
                let root = self.root;
                let target = reference.strip_prefix('#').and_then(|pointer| root.pointer(pointer));
                target.map_or(Ok(()), |target| self.check(target, value))
            }
            _ => self.check_keywords(schema, value),
        };
        self.depth -= 1;
        checked
    }

    fn check_keywords(&mut self, schema: &Value, value: &Value) -> Result<(), Mismatch> {
        check_type(&schema["type"], value)?;
        let is_same = |other: &Value| other == value || other.is_number() && other.as_f64() == value.as_f64();
        if schema["enum"].as_array().is_some_and(|allowed| !allowed.iter().any(is_same))
            || schema.get("const").is_some_and(|allowed| !is_same(allowed))
        {
            return Err(Mismatch::new("is not one of the allowed values"));
        }
        check_bounds(schema, value)?;
        for part in list(&schema["allOf"]) {
            self.check(part, value)?;
        }
        // Several branches of `oneOf` may seem to fit, if they differ in a keyword that is ignored.
        for keyword in ["anyOf", "oneOf"] {
            let branches = list(&schema[keyword]);
            if !branches.is_empty() && !branches.iter().any(|branch| self.check(branch, value).is_ok()) {
                return Err(Mismatch::new(format!("fits no alternative of {keyword}")));
            }
        }
        match value {
            Value::Object(members) => self.check_members(schema, members),
            Value::Array(items) => items
                .iter()
                .skip(list(&schema["prefixItems"]).len())
                .try_for_each(|item| self.check(&schema["items"], item))
                .map_err(|mismatch| mismatch.within("*")),
            _ => Ok(()),
        }
    }

    fn check_members(&mut self, schema: &Value, members: &Map<String, Value>) -> Result<(), Mismatch> {
        let mut required = list(&schema["required"]).iter().filter_map(Value::as_str);
        if let Some(name) = required.find(|name| !members.contains_key(*name)) {
            return Err(Mismatch::new("is missing").within(name));
        }
        for (name, member) in members {
            let (member_schema, shown_name) = match schema["properties"].get(name) {
                Some(property) => (property, name.as_str()),
                None if schema.get("patternProperties").is_some() => continue,
                None => (&schema["additionalProperties"], "*"),
            };
            self.check(member_schema, member).map_err(|mismatch| mismatch.within(shown_name))?;
        }
        Ok(())
    }
}

fn list(keyword: &Value) -> &[Value] {
    keyword.as_array().map_or(&[], Vec::as_slice)
}

fn check_type(allowed: &Value, value: &Value) -> Result<(), Mismatch> {
    let found = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let is_integer = value.as_f64().is_some_and(|number| number.fract() == 0.0);
    let fits = |name: &Value| name == found || name == "integer" && is_integer;
    if allowed.is_null() || fits(allowed) || list(allowed).iter().any(fits) {
        return Ok(());
    }
    Err(Mismatch::new(format!("is of type {found}, but must be {allowed}")))
}

fn check_bounds(schema: &Value, value: &Value) -> Result<(), Mismatch> {
    let (size, lowest, highest) = match value {
        Value::Number(number) => (number.as_f64().unwrap_or_default(), "minimum", "maximum"),
        Value::String(text) => (text.chars().count() as f64, "minLength", "maxLength"),
        Value::Array(items) => (items.len() as f64, "minItems", "maxItems"),
        _ => return Ok(()),
    };
    let broken = if schema[lowest].as_f64().is_some_and(|bound| size < bound) {
        lowest
    } else if schema[highest].as_f64().is_some_and(|bound| size > bound) {
        highest
    } else {
        return Ok(());
    };
    Err(Mismatch::new(format!("violates {broken} = {}", schema[broken])))
}
