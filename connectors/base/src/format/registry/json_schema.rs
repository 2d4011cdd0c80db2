//! [`JsonSchema`]: validates values against a JSON Schema from `schema_file`, without fetching any reference.

use jsonschema::error::ValidationErrorKind;
use jsonschema::{Draft, ValidationError, Validator};
use serde_json::Value;

use super::Mismatch;
use super::json_structure::structure_of;

/// Explaining a failure of recursive alternatives takes time that is exponential in the depth of the value.
const MAX_EXPLAINED_DEPTH: usize = 3;

pub(super) struct JsonSchema {
    whole: Validator,
    /// Only the structural keywords, whose violations can be explained at any depth.
    structure: Validator,
    /// The schema, to find the names that a message may quote.
    text: String,
}

impl JsonSchema {
    /// The error is a message for the user.
    pub(super) fn new(schema: &Value) -> Result<Self, String> {
        if !schema.is_object() {
            return Err("it must be an object".to_owned());
        }
        if schema["type"] == "record" {
            return Err("it is an Avro schema; set format = \"avro\"".to_owned());
        }
        if schema["$ref"] == "#" {
            return Err("it refers only to itself".to_owned());
        }
        Ok(Self {
            whole: compile(schema, Draft::Draft7)
                .map_err(|cause| format!("{cause}; it must be valid, and refer to no other document"))?,
            structure: compile(&structure_of(schema), Draft::Draft202012)?,
            text: schema.to_string(),
        })
    }

    pub(super) fn check(&self, json: &str) -> Result<(), Mismatch> {
        let value: Value = serde_json::from_str(json).map_err(|_| {
            Mismatch::new("is nested too deeply, or has a number that is too large or invalid Unicode")
        })?;
        if self.whole.is_valid(&value) {
            return Ok(());
        }
        self.structure.validate(&value).map_err(|error| match error.kind() {
            ValidationErrorKind::Not { .. } => {
                self.at(&error, "fits no alternative of oneOf or anyOf".to_owned())
            }
            _ => self.describe(&error),
        })?;
        Err(self.explain(&value))
    }

    fn explain(&self, value: &Value) -> Mismatch {
        let has_any = |keywords: &[&str]| keywords.iter().any(|keyword| self.has_name(keyword));
        let is_costly = depth(value) > MAX_EXPLAINED_DEPTH
            && has_any(&["anyOf", "oneOf"])
            && has_any(&["$ref", "$dynamicRef", "$recursiveRef"]);
        let error = if is_costly { None } else { self.whole.validate(value).err() };
        error.map_or_else(|| Mismatch::new("is invalid"), |error| self.describe(&error))
    }

    /// The library's own messages quote the value or the names of its members, which may be confidential.
    fn describe(&self, error: &ValidationError<'_>) -> Mismatch {
        use ValidationErrorKind as Kind;
        let of_member = |name: &str, problem: &str| {
            let mut mismatch = self.at(error, problem.to_owned());
            mismatch.path.extend(["/", name]);
            mismatch
        };
        let keyword = error.kind().keyword();
        let problem = match error.kind() {
            Kind::Required { property } => return of_member(property.as_str().unwrap_or("*"), "is missing"),
            Kind::AdditionalProperties { .. } => return of_member("*", "is not allowed"),
            Kind::FalseSchema => "is not allowed".to_owned(),
            Kind::Type { .. } => error.masked_with("").to_string().trim_start().to_owned(),
            Kind::Minimum { limit } | Kind::Maximum { limit } => format!("violates {keyword} = {limit}"),
            Kind::MinLength { limit }
            | Kind::MaxLength { limit }
            | Kind::MinItems { limit }
            | Kind::MaxItems { limit } => {
                format!("violates {keyword} = {limit}")
            }
            _ => format!("violates {keyword}"),
        };
        self.at(error, problem)
    }

    fn at(&self, error: &ValidationError<'_>, problem: String) -> Mismatch {
        let names = error.instance_path().as_str().split('/').skip(1);
        let path = names.flat_map(|name| ["/", if self.has_name(name) { name } else { "*" }]).collect();
        Mismatch { path, problem }
    }

    fn has_name(&self, name: &str) -> bool {
        self.text.contains(&format!("\"{name}\":"))
    }
}

fn compile(schema: &Value, default: Draft) -> Result<Validator, String> {
    let options = jsonschema::options().offline();
    let options = if schema.get("$schema").is_some() { options } else { options.with_draft(default) };
    options.build(schema).map_err(|error| error.to_string())
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}
