//! Generates the paths and response schemas of the admin commands in `openapi.json` from their declarations, and
//! the paths of the default tree from those of a named tree.
//!
//! The test fails if the file is outdated. With `TIDEWIRE_UPDATE_OPENAPI=1`, it rewrites the generated parts instead.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use tidewire_cluster::admin::{Endpoint, Field, Location, Parameter, Schema, endpoints};

use super::openapi::{FILE, description};
use crate::incomplete::SITE_LISTS;

const UPDATE: &str = "TIDEWIRE_UPDATE_OPENAPI";
/// The order in which keys are written. All others follow alphabetically.
const KEY_ORDER: [&str; 12] = [
    "operationId",
    "tags",
    "summary",
    "name",
    "in",
    "type",
    "required",
    "description",
    "parameters",
    "requestBody",
    "schema",
    "example",
];
/// Longer objects and arrays are written with one member on each line.
const LINE_WIDTH: usize = 160;

/// The generated parts of the description.
#[derive(Default)]
struct Generated {
    paths: BTreeMap<String, Value>,
    schemas: BTreeMap<String, Value>,
}

impl Generated {
    fn from_declarations() -> Self {
        let mut generated = Self::default();
        for endpoint in endpoints() {
            let operation = generated.operation(endpoint);
            let path = generated.paths.entry(endpoint.path.to_owned()).or_default();
            path[endpoint.method.name().to_lowercase()] = operation;
            let parameters: Vec<Value> = endpoint.parameters_in(Location::Path).map(parameter).collect();
            if !parameters.is_empty() {
                path["parameters"] = parameters.into();
            }
        }
        for (template, path) in description()["paths"].as_object().expect("paths") {
            if let Some(rest) = template.strip_prefix("/v1/trees/{tree}/streams") {
                generated.paths.insert(format!("/v1/stream{rest}"), of_default_tree(path));
            }
        }
        generated
    }

    fn operation(&mut self, endpoint: &Endpoint) -> Value {
        let (initial, rest) = endpoint.name.split_at(1);
        let (summary, details) = endpoint.docs.split_at(1);
        let content = json!({"application/json": {"schema": self.schema(&endpoint.response)}});
        let mut operation = json!({
            "operationId": initial.to_lowercase() + rest,
            "tags": [if endpoint.path.starts_with("/v1/admin/") { "administration" } else { "keys" }],
            "summary": joined(summary),
            "responses": {
                "200": {"description": endpoint.response_description, "content": content},
                "default": {"$ref": "#/components/responses/Error"},
            },
        });
        let is_list = SITE_LISTS.contains(&endpoint.path) && endpoint.method.name() == "GET";
        if is_list || endpoint.path == "/v1/admin/backup" {
            operation["responses"]["200"]["headers"] =
                json!({"Tidewire-Incomplete": {"$ref": "#/components/headers/Tidewire-Incomplete"}});
        }
        if !details.is_empty() {
            operation["description"] = joined(details).into();
        }
        let query: Vec<Value> = endpoint.parameters_in(Location::Query).map(parameter).collect();
        if !query.is_empty() {
            operation["parameters"] = query.into();
        }
        if let Some(body) = endpoint.parameters_in(Location::Body).next() {
            let content = json!({"application/json": schema_and_example(body)});
            operation["requestBody"] =
                json!({"description": body.description, "required": true, "content": content});
        }
        operation
    }

    /// Returns the JSON Schema of a value, and records those of the response types that it refers to.
    fn schema(&mut self, schema: &Schema) -> Value {
        let reference = |name: &str| json!({"$ref": format!("#/components/schemas/{name}")});
        match *schema {
            Schema::Plain(name) => json!({"type": name}),
            Schema::Nullable(Schema::Plain(name)) => json!({"type": [name, "null"]}),
            Schema::Nullable(value) => json!({"oneOf": [self.schema(value), {"type": "null"}]}),
            Schema::List(item) => json!({"type": "array", "items": self.schema(item)}),
            Schema::Map(value) => json!({"type": "object", "additionalProperties": self.schema(value)}),
            Schema::Described(name) => reference(name),
            Schema::Object(name, fields) => {
                let object = self.object(fields);
                let earlier = self.schemas.insert(name.to_owned(), object.clone());
                assert!(
                    earlier.is_none_or(|earlier| earlier == object),
                    "two response types are called {name}"
                );
                reference(name)
            }
        }
    }

    fn object(&mut self, fields: &'static [Field]) -> Value {
        let (mut properties, mut required) = (Map::new(), Vec::new());
        for field in flattened(fields) {
            let mut property = match field.schema {
                // Such a field is absent instead of null.
                Schema::Nullable(value) if field.is_optional() => self.schema(value),
                other => self.schema(&other),
            };
            property["description"] = joined(field.docs).into();
            properties.insert(field.name().to_owned(), property);
            required.extend((!field.is_optional()).then(|| field.name()));
        }
        json!({"type": "object", "required": required, "properties": properties})
    }
}

/// Returns the operations of a path without its parameter `tree`.
fn of_default_tree(path: &Value) -> Value {
    let mut path = path.as_object().expect("an object").clone();
    let Some(Value::Array(mut parameters)) = path.remove("parameters") else {
        panic!("{FILE}: a path lacks its tree")
    };
    for operation in path.values_mut() {
        for (field, suffix) in [("operationId", "OfDefaultTree"), ("summary", " (default tree)")] {
            operation[field] = format!("{}{suffix}", operation[field].as_str().expect("text")).into();
        }
    }
    parameters.retain(|parameter| parameter["$ref"] != "#/components/parameters/tree");
    if !parameters.is_empty() {
        path.insert("parameters".to_owned(), parameters.into());
    }
    path.into()
}

fn flattened(fields: &'static [Field]) -> Vec<&'static Field> {
    let expand = |field: &'static Field| match field.schema {
        Schema::Object(_, inner) if field.is_flattened() => flattened(inner),
        _ => vec![field],
    };
    fields.iter().flat_map(expand).collect()
}

fn joined(doc_lines: &[&str]) -> String {
    doc_lines.concat().trim().to_owned()
}

fn parameter(parameter: &Parameter) -> Value {
    let mut described = schema_and_example(parameter);
    described["name"] = parameter.name.into();
    described["in"] = if parameter.location == Location::Path { "path" } else { "query" }.into();
    described["description"] = parameter.description.into();
    if parameter.is_required {
        described["required"] = true.into();
    }
    described
}

fn schema_and_example(parameter: &Parameter) -> Value {
    let parse =
        |text: &str| serde_json::from_str::<Value>(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    let mut described = json!({"schema": parse(parameter.schema)});
    if let Some(example) = parameter.example {
        described["example"] =
            if described["schema"]["type"] == "string" { example.into() } else { parse(example) };
    }
    described
}

/// Formats a value that starts on a line with `indent` spaces. Without an indent, it stays on one line.
fn formatted(value: &Value, indent: Option<usize>) -> String {
    let (members, [open, close]): (Vec<(String, &Value)>, _) = match value {
        Value::Array(items) => (items.iter().map(|item| (String::new(), item)).collect(), ['[', ']']),
        Value::Object(object) => {
            let mut members: Vec<_> = object.iter().collect();
            members.sort_by_key(|(key, _)| {
                KEY_ORDER.iter().position(|known| known == key).unwrap_or(usize::MAX)
            });
            (members.into_iter().map(|(key, value)| (format!("{key:?}: "), value)).collect(), ['{', '}'])
        }
        plain => return plain.to_string(),
    };
    let list = |indent: Option<usize>, separator: &str| {
        let members = members.iter().map(|(key, value)| format!("{key}{}", formatted(value, indent)));
        members.collect::<Vec<_>>().join(separator)
    };
    let line = format!("{open}{}{close}", list(None, ", "));
    match indent.filter(|indent| indent + line.len() > LINE_WIDTH) {
        None => line,
        Some(indent) => {
            let (outer, inner) = (" ".repeat(indent), " ".repeat(indent + 2));
            format!("{open}\n{inner}{}\n{outer}{close}", list(Some(indent + 2), &format!(",\n{inner}")))
        }
    }
}

/// Rewrites the object that opens on the line `header`, whose members each start on a line of their own. The members
/// that are written by hand keep their text, and the `generated` ones follow them.
fn rewritten(text: &str, header: &str, generated: &BTreeMap<String, Value>) -> String {
    let outer = " ".repeat(header.len() - header.trim_start().len());
    let (before, rest) = text.split_once(&format!("\n{header}")).expect("the start of the object");
    let (body, after) = rest.split_once(&format!("\n{outer}}}")).expect("the end of the object");
    let member_start = format!("\n{outer}  \"");
    let is_handwritten = |member: &&str| {
        let key = member.split('"').next().unwrap_or_default();
        !generated.contains_key(key) && !key.starts_with("/v1/admin/") && !key.starts_with("/v1/stream")
    };
    let kept = body
        .split(&member_start)
        .skip(1)
        .filter(is_handwritten)
        .map(|member| member.trim_end_matches(',').to_owned());
    let new =
        generated.iter().map(|(key, value)| format!("{key}\": {}", formatted(value, Some(outer.len() + 2))));
    let members: Vec<String> = kept.chain(new).map(|member| format!("{member_start}{member}")).collect();
    format!("{before}\n{header}{}\n{outer}}}{after}", members.join(","))
}

#[test]
#[expect(clippy::disallowed_methods, reason = "rewrites a source file on request")]
fn the_admin_commands_are_described_as_they_are_declared() {
    let (generated, current) = (Generated::from_declarations(), include_str!("../openapi.json"));
    let text = rewritten(current, r#"  "paths": {"#, &generated.paths);
    let text = rewritten(&text, r#"    "schemas": {"#, &generated.schemas);
    let expected: Value = serde_json::from_str(&text).expect("JSON");
    if std::env::var_os(UPDATE).is_some() {
        std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/src/openapi.json"), text).expect("written");
        return;
    }
    assert!(description() == expected, "{FILE} is outdated; run this test again with {UPDATE}=1");
    for name in expected["components"]["schemas"].as_object().expect("schemas").keys() {
        let is_used = text.contains(&format!("\"#/components/schemas/{name}\""));
        assert!(is_used, "{FILE}: nothing refers to the schema {name}; remove it");
    }
    for reference in text.split("\"$ref\": \"#").skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(expected.pointer(reference).is_some(), "{FILE}: {reference} is missing; describe it by hand");
    }
}
