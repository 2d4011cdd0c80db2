//! [`Description`]: makes calls of the operations that an OpenAPI file has.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::{Value, json};
use tidewire_core::random::Random;

/// What a text may be. None is an address.
const TEXTS: [&str; 12] = [
    "",
    "k",
    "order-17",
    "orders",
    "us-east",
    "ä🦀",
    "a b",
    "../..",
    "-1",
    "\"*\"",
    "now",
    "99999999999999999999",
];
/// Operations, and what has to be done before them.
const BEFORE: [(&str, &str); 15] = [
    ("getSaga", "prepareSaga"),
    ("commitSaga", "prepareSaga"),
    ("abortSaga", "prepareSaga"),
    ("getElements", "writeBatch"),
    ("queryElements", "writeBatch"),
    ("addPeer", "removePeer"),
    ("moveConsumer", "createConsumer"),
    ("takeConsumerOver", "createConsumer"),
    ("takeConsumerOver", "pausePeer"),
    ("takeConsumerOver", "sealPeer"),
    ("takeStreamsOver", "pausePeer"),
    ("takeStreamsOver", "sealPeer"),
    ("restartPeer", "resumePeer"),
    ("sealPeer", "pausePeer"),
    ("deleteTree", "createTree"),
];
/// A peer's address in the examples.
const PLACEHOLDER: &str = "http://127.0.0.1:7410";
/// A Kafka broker's address in the examples.
const EXAMPLE_BROKER: &str = "localhost:9092";

/// A request.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) method: String,
    pub(super) target: String,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: Vec<u8>,
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = format!("{} {:?} {:?}", self.target, self.headers, String::from_utf8_lossy(&self.body));
        write!(f, "{} {}", self.method, whole.chars().take(2_000).collect::<String>())
    }
}

/// An operation: one method of one path.
#[derive(Debug)]
pub(super) struct Operation {
    pub(super) name: String,
    pub(super) method: String,
    pub(super) path: String,
    parameters: Vec<Value>,
    /// The type of its body, an example, and its schema.
    body: Option<(String, Value, Value)>,
    statuses: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Description {
    /// Of a server that others may be told to connect to.
    address: String,
    document: Value,
    pub(super) operations: Vec<Operation>,
}

fn resolved(document: &Value, value: &Value) -> Value {
    match value["$ref"].as_str() {
        Some(place) => document.pointer(&place[1..]).expect("what it names").clone(),
        None => value.clone(),
    }
}

fn encoded(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn pick<'a, T>(random: &Random, all: &'a [T]) -> &'a T {
    &all[random.below(all.len() as u64) as usize]
}

impl Operation {
    /// Whether the description has an answer of success.
    pub(super) fn can_succeed(&self) -> bool {
        self.statuses.iter().any(|status| status.starts_with('2'))
    }

    fn in_place<'a>(&'a self, place: &'a str) -> impl Iterator<Item = (&'a str, &'a Value)> {
        let there = self.parameters.iter().filter(move |parameter| parameter["in"] == place);
        there.map(|parameter| (parameter["name"].as_str().expect("a name"), parameter))
    }

    /// The call that the examples make. `letter` stands for a dead letter that is there.
    pub(super) fn example(&self, letter: Option<[String; 3]>) -> Call {
        let mut target = self.path.clone();
        if let Some(letter) = letter.filter(|_| self.path.contains("/dead-letters/{origin}")) {
            for (name, part) in ["{origin}", "{partition}", "{offset}"].iter().zip(letter) {
                target = target.replace(name, &part);
            }
        }
        for (name, parameter) in self.in_place("path") {
            target = target.replace(&format!("{{{name}}}"), &encoded(&text_of(&parameter["example"])));
        }
        let given = self.in_place("query").filter(|(_, parameter)| !parameter["example"].is_null());
        let query: Vec<String> = given
            .map(|(name, parameter)| format!("{name}={}", encoded(&text_of(&parameter["example"]))))
            .collect();
        if !query.is_empty() {
            target += &format!("?{}", query.join("&"));
        }
        let mut call = Call { method: self.method.clone(), target, headers: Vec::new(), body: Vec::new() };
        if let Some((kind, example, _)) = &self.body {
            call.headers.push(("Content-Type".to_owned(), kind.clone()));
            call.body = text_of(example).into_bytes();
        }
        call
    }
}

impl Description {
    /// Replaces the addresses of the peer and the broker in the examples, so that the server connects only to the test.
    pub(super) fn new(document: Value, address: &str, broker: &str) -> Self {
        let document = document.to_string().replace(PLACEHOLDER, address).replace(EXAMPLE_BROKER, broker);
        let document: Value = serde_json::from_str(&document).expect("as it was");
        let mut operations = Vec::new();
        for (path, item) in document["paths"].as_object().expect("paths") {
            let methods = item.as_object().expect("an object").iter();
            for (method, operation) in methods.filter(|(name, _)| *name != "parameters") {
                let lists = [&item["parameters"], &operation["parameters"]].into_iter();
                let parameters = lists.filter_map(Value::as_array).flatten();
                let content = operation["requestBody"]["content"].as_object();
                let body = content.and_then(|content| content.iter().next()).map(|(kind, content)| {
                    (kind.clone(), content["example"].clone(), content["schema"].clone())
                });
                operations.push(Operation {
                    name: operation["operationId"].as_str().expect("a name").to_owned(),
                    method: method.to_uppercase(),
                    path: path.clone(),
                    parameters: parameters.map(|parameter| resolved(&document, parameter)).collect(),
                    body,
                    statuses: operation["responses"].as_object().expect("answers").keys().cloned().collect(),
                });
            }
        }
        Self { address: address.to_owned(), document, operations }
    }

    /// The names of all errors.
    pub(super) fn error_kinds(&self) -> BTreeSet<String> {
        let place = "/components/schemas/Error/properties/error/properties/kind/enum";
        let kinds = self.document.pointer(place).and_then(Value::as_array).expect("the kinds of errors");
        kinds.iter().map(text_of).collect()
    }

    /// The operations without which this one finds nothing to do.
    pub(super) fn before<'a>(&'a self, operation: &'a Operation) -> impl Iterator<Item = &'a Operation> {
        self.operations.iter().filter(|other| {
            let makes = operation.method == "DELETE" && other.method == "PUT" && other.path == operation.path;
            makes || BEFORE.contains(&(&operation.name, &other.name))
        })
    }

    /// A call of any operation, with parameters and a body that fit or do not.
    pub(super) fn any_call(&self, random: &Random) -> Call {
        let operation = pick(random, &self.operations);
        let mut target = operation.path.clone();
        for (name, parameter) in operation.in_place("path") {
            let value = if random.chance(0.8) {
                text_of(&parameter["example"])
            } else {
                self.any_text(random, parameter)
            };
            target = target.replace(&format!("{{{name}}}"), &encoded(&value));
        }
        let mut query = Vec::new();
        for (name, parameter) in operation.in_place("query").filter(|_| random.chance(0.4)) {
            query.push(format!("{name}={}", encoded(&self.any_text(random, parameter))));
        }
        if random.chance(0.05) {
            query.push(
                (*pick(random, &["x=1", "limit=5&limit=6", "%zz", "prefix=%", "&&=", "tree"])).to_owned(),
            );
        }
        if !query.is_empty() {
            target += &format!("?{}", query.join("&"));
        }
        let mut headers = Vec::new();
        for (name, parameter) in operation.in_place("header").filter(|_| random.chance(0.2)) {
            let value =
                self.any_text(random, parameter).replace(|character: char| !character.is_ascii(), "?");
            // A read may wait for its token no longer than this test does.
            let value = if name == "Tidewire-Wait" { random.below(500).to_string() } else { value };
            headers.push((name.to_owned(), value));
        }
        if random.chance(0.2) {
            headers.push(("Accept-Encoding".to_owned(), "gzip".to_owned()));
        }
        let others = ["GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "PATCH"];
        let method = if random.chance(0.05) { *pick(random, &others) } else { &operation.method };
        let body = self.any_body(random, operation, &mut headers);
        Call { method: method.to_owned(), target, headers, body }
    }

    fn any_body(
        &self,
        random: &Random,
        operation: &Operation,
        headers: &mut Vec<(String, String)>,
    ) -> Vec<u8> {
        let Some((kind, example, schema)) = &operation.body else {
            return if random.chance(0.02) { b"{}".to_vec() } else { Vec::new() };
        };
        let kind = if random.chance(0.95) { kind } else { "text/plain" };
        headers.push(("Content-Type".to_owned(), kind.to_owned()));
        let mut body = match random.below(10) {
            0..=2 => text_of(example),
            3..=8 if !schema.is_null() => self.any_json(random, schema, 0).to_string(),
            _ => (*pick(random, &["", "{}", "[]", "null", "{\"ops\":[]}", "\u{0}"])).to_owned(),
        };
        if random.chance(0.1) {
            // Cut, never changed: an address in it must not become another one.
            body.truncate(body.floor_char_boundary(random.below(body.len() as u64 + 1) as usize));
        }
        body.into_bytes()
    }

    /// A parameter's value: mostly one that its schema allows.
    fn any_text(&self, random: &Random, parameter: &Value) -> String {
        match random.below(10) {
            0..=2 if !parameter["example"].is_null() => text_of(&parameter["example"]),
            0..=6 => text_of(&self.any_json(random, &parameter["schema"], 0)),
            7 => "x".repeat(random.below(6_000) as usize),
            _ => (*pick(random, &TEXTS)).to_owned(),
        }
    }

    /// Something that a schema allows.
    fn any_json(&self, random: &Random, schema: &Value, depth: usize) -> Value {
        let schema = resolved(&self.document, schema);
        if let Some(choices) = schema["enum"].as_array() {
            return pick(random, choices).clone();
        }
        let kind = schema["type"].as_array().map_or(&schema["type"], |kinds| pick(random, kinds));
        match kind.as_str() {
            Some("boolean") => json!(random.chance(0.5)),
            Some("integer") => {
                let least = schema["minimum"].as_u64().unwrap_or_default();
                let most = schema["maximum"].as_u64().unwrap_or(least + 100_000);
                json!(least + random.below(most - least + 1))
            }
            Some("array") if depth < 5 => {
                let items = 0..random.below(4);
                items.map(|_| self.any_json(random, &schema["items"], depth + 1)).collect()
            }
            Some("object") => {
                // The trees of a batch. Their lists start at depth 0, so that they are not left out.
                if schema["minProperties"] == 1 {
                    let names = ["orders", "stock", "missing"].into_iter().filter(|_| random.chance(0.6));
                    let part = |name| (name, self.any_json(random, &schema["additionalProperties"], 0));
                    return names.map(part).collect();
                }
                let Some(properties) = schema["properties"].as_object() else { return json!({}) };
                let required = schema["required"].as_array();
                let is_required = |name: &String| required.is_some_and(|all| all.contains(&json!(name)));
                let chosen = properties.iter().filter(|(name, _)| is_required(name) || random.chance(0.4));
                chosen
                    .map(|(name, schema)| match name.as_str() {
                        // A claim may wait no longer than this test does.
                        "wait_ms" => (name.clone(), json!(random.below(500))),
                        _ => (name.clone(), self.any_json(random, schema, depth + 1)),
                    })
                    .collect::<serde_json::Map<_, _>>()
                    .into()
            }
            Some("null") => Value::Null,
            // The server connects to it: nothing but the test's own.
            _ if schema["format"] == "uri" => json!(self.address),
            _ if schema["contentEncoding"] == "base64" => json!("b3JkZXItMTc="),
            _ => json!(pick(random, &TEXTS)),
        }
    }
}
