//! Reduces a JSON Schema of any draft to the keywords that a sink always enforces.
//!
//! Where the drafts differ, the result follows the more lenient one. Malformed keywords are left out.

use serde_json::{Map, Value, json};

/// The keywords that contain no other schema.
const PLAIN_KEYWORDS: [&str; 10] = [
    "type",
    "enum",
    "const",
    "required",
    "minimum",
    "maximum",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
];

/// Returns a schema of draft 2020-12.
pub(super) fn structure_of(root: &Value) -> Value {
    // Each target of a reference becomes a numbered definition. Reducing one may find more.
    let (mut targets, mut definitions) = (vec![""], Map::new());
    while let Some(pointer) = targets.get(definitions.len()) {
        let reduced = reduce(root.pointer(pointer).unwrap_or(&Value::Null), &mut targets);
        definitions.insert(definitions.len().to_string(), reduced);
    }
    json!({"$ref": "#/$defs/0", "$defs": definitions})
}

fn reduce<'a>(schema: &'a Value, targets: &mut Vec<&'a str>) -> Value {
    if !schema.is_object() {
        return Value::Bool(schema.as_bool().unwrap_or(true));
    }
    // Up to draft 7, the keywords next to a reference are ignored.
    if let Some(reference) = schema["$ref"].as_str() {
        let Some(pointer) = reference.strip_prefix('#') else { return Value::Bool(true) };
        let index = targets.iter().position(|target| *target == pointer).unwrap_or_else(|| {
            targets.push(pointer);
            targets.len() - 1
        });
        return json!({"$ref": format!("#/$defs/{index}")});
    }
    let plain = PLAIN_KEYWORDS.into_iter().filter_map(|keyword| Some(json!({keyword: schema.get(keyword)?})));
    let mut parts: Vec<Value> = plain.filter(jsonschema::draft202012::meta::is_valid).collect();
    let list = |keyword: &str| schema[keyword].as_array().filter(|list| !list.is_empty());
    parts.extend(list("allOf").into_iter().flatten().map(|part| reduce(part, targets)));
    // Several branches of `oneOf` may seem to fit, if they differ in a keyword that is left out.
    for branches in ["anyOf", "oneOf"].into_iter().filter_map(list) {
        let branches: Vec<_> = branches.iter().map(|branch| reduce(branch, targets)).collect();
        // The double negation keeps the library from collecting the errors of every branch, recursively.
        parts.push(json!({"not": {"not": {"anyOf": branches}}}));
    }
    let properties = schema["properties"].as_object().into_iter().flatten();
    let properties: Map<_, _> =
        properties.map(|(name, part)| (name.clone(), reduce(part, targets))).collect();
    let mut children = json!({"properties": properties, "items": reduce(&schema["items"], targets)});
    if let Some(prefix) = list("prefixItems") {
        children["prefixItems"] = vec![true; prefix.len()].into();
    }
    if schema.get("patternProperties").is_none() {
        children["additionalProperties"] = reduce(&schema["additionalProperties"], targets);
    }
    parts.push(children);
    json!({"allOf": parts})
}
