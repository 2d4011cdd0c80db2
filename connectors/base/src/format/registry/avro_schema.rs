//! [`AvroSchema`]: an Avro schema from `schema_file`, with the defaults of its fields.

use std::collections::HashMap;

use serde_avro_fast::schema::{LogicalType, RegularType, SchemaKey, SchemaMut};
use serde_json::Value;

use super::avro_document;
use crate::format::columns::MAX_PRECISION;

pub(super) struct AvroSchema {
    pub(super) types: SchemaMut,
    /// The default of each field of each record, as JSON.
    defaults: HashMap<SchemaKey, Vec<Option<String>>>,
}

impl AvroSchema {
    /// The error is a message for the user.
    pub(super) fn new(mut json: Value) -> Result<Self, String> {
        if !(json.is_object() || json.is_array() || json.is_string()) {
            return Err("it must be an object, an array or the name of a type".to_owned());
        }
        let mut defaults = Vec::new();
        prepare(&mut json, &mut defaults);
        let types = json.to_string().parse::<SchemaMut>().map_err(|error| error.to_string())?;
        // The parser does not keep defaults, but it lists the records in the same order as `prepare`.
        let nodes = types.nodes().iter().enumerate();
        let records = nodes.filter(|(_, node)| matches!(node.type_, RegularType::Record(_)));
        let defaults = records.map(|(at, _)| SchemaKey::from_idx(at)).zip(defaults).collect();
        let schema = Self { types, defaults };
        schema.check()?;
        Ok(schema)
    }

    /// Returns the default of a record's field.
    pub(super) fn default_of(&self, record: SchemaKey, field: usize) -> Option<&str> {
        self.defaults.get(&record)?.get(field)?.as_deref()
    }

    fn check(&self) -> Result<(), String> {
        for (at, node) in self.types.nodes().iter().enumerate() {
            if let Some(LogicalType::Decimal(decimal)) = &node.logical_type
                && !((1..=usize::from(MAX_PRECISION)).contains(&decimal.precision)
                    && decimal.scale as usize <= decimal.precision)
            {
                return Err(format!(
                    "a decimal needs a precision of 1 to {MAX_PRECISION}, and a scale up to the precision"
                ));
            }
            let RegularType::Record(record) = &node.type_ else { continue };
            for (index, field) in record.fields.iter().enumerate() {
                let Some(default) = self.default_of(SchemaKey::from_idx(at), index) else { continue };
                avro_document::check_default(self, field.type_, default)
                    .map_err(|mismatch| format!("the default of {:?} {}", field.name, mismatch.problem))?;
            }
        }
        Ok(())
    }
}

/// Collects the defaults of each record, outer records first. Also adds the scale of decimals, which is optional in Avro
/// but required by the parser.
fn prepare(schema: &mut Value, defaults: &mut Vec<Vec<Option<String>>>) {
    if let Value::Array(branches) = schema {
        return branches.iter_mut().for_each(|branch| prepare(branch, defaults));
    }
    let Value::Object(object) = schema else { return };
    if object.get("logicalType").is_some_and(|name| name == "decimal") {
        object.entry("scale").or_insert(0.into());
    }
    let children = match object.get("type").and_then(Value::as_str) {
        Some("array") => "items",
        Some("map") => "values",
        Some("record") => "fields",
        _ => return,
    };
    match object.get_mut(children) {
        Some(Value::Array(fields)) if children == "fields" => {
            defaults.push(fields.iter().map(|field| field.get("default").map(Value::to_string)).collect());
            fields
                .iter_mut()
                .filter_map(|field| field.get_mut("type"))
                .for_each(|kind| prepare(kind, defaults));
        }
        Some(child) => prepare(child, defaults),
        None => {}
    }
}
