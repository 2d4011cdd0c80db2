//! Tests that `openapi.json` describes exactly the endpoints that the server has.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::harness::Served;
use crate::path::Resource;

pub(super) const FILE: &str = "tidewire/http/src/openapi.json";
const PATH: &str = include_str!("../path.rs");
const CONSUMERS: &str = "/__ds/subscriptions";
/// HEAD and OPTIONS work on every path, so the description leaves them out.
const EVERYWHERE: [&str; 2] = ["head", "options"];

pub(super) fn description() -> Value {
    serde_json::from_str(include_str!("../openapi.json")).expect("JSON")
}

/// A parameter, or what a reference stands for.
fn resolved<'d>(description: &'d Value, value: &'d Value) -> &'d Value {
    match value["$ref"].as_str() {
        Some(place) => description.pointer(&place[1..]).unwrap_or_else(|| panic!("{place} is not there")),
        None => value,
    }
}

/// The parameters of an operation, with those of its path.
fn parameters<'d>(description: &'d Value, path: &'d Value, operation: &'d Value) -> Vec<&'d Value> {
    let lists = [&path["parameters"], &operation["parameters"]].into_iter().filter_map(Value::as_array);
    lists.flatten().map(|parameter| resolved(description, parameter)).collect()
}

/// A path with an example in the place of each name.
pub(super) fn sample(description: &Value, template: &str, path: &Value) -> String {
    let mut sample = template.to_owned();
    for parameter in parameters(description, path, &Value::Null) {
        let example = match &parameter["example"] {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        sample = sample.replace(&format!("{{{}}}", parameter["name"].as_str().expect("a name")), &example);
    }
    assert!(!sample.contains('{'), "{FILE}: {template} has a name without a parameter with an example");
    sample
}

/// The operations of a path, by method.
pub(super) fn operations(path: &Value) -> BTreeMap<&str, &Value> {
    let all = path.as_object().expect("an object").iter();
    all.map(|(name, value)| (name.as_str(), value)).filter(|(name, _)| *name != "parameters").collect()
}

/// The variants of an enum, by the text of its file.
fn variants(source: &'static str, name: &str) -> Vec<&'static str> {
    let (_, body) = source.split_once(&format!("enum {name} {{\n")).expect("an enum");
    let lines = body.lines().take_while(|line| *line != "}").filter_map(|line| line.strip_prefix("    "));
    let named = lines.filter(|line| line.starts_with(|first: char| first.is_ascii_uppercase()));
    named.map(|line| line.split(['(', ' ', ',']).next().expect("a name")).collect()
}

/// The same with `{}` for `{name}`.
fn without_names(template: &str) -> String {
    let segment = |segment: &str| if segment.starts_with('{') { "{}".to_owned() } else { segment.to_owned() };
    template.split('/').map(segment).collect::<Vec<_>>().join("/")
}

fn an_operation(method: &str) -> String {
    format!(
        r##""{method}": {{"operationId": "A_NAME", "tags": ["administration"], "summary": "WHAT IT DOES", "parameters": [{{"name": "x", "in": "query", "description": "WHAT IT SAYS", "schema": {{"type": "string"}}}}], "responses": {{"200": {{"description": "WHAT IS ANSWERED"}}, "default": {{"$ref": "#/components/responses/Error"}}}}}}"##
    )
}

#[test]
fn every_path_and_method_that_is_served_is_described_and_no_other() {
    let description = description();
    let (mut problems, mut reached, mut known) = (Vec::new(), String::new(), BTreeSet::new());
    for (template, path) in description["paths"].as_object().expect("paths") {
        known.insert(without_names(template));
        let sample = sample(&description, template, path);
        let Ok(resource) = Resource::parse(&sample) else {
            problems.push(format!("{template}: nothing has this path; remove it under \"paths\""));
            continue;
        };
        reached += &format!("{resource:?} ");
        // Consumers have a router of their own, which `every_call_of_a_consumer_is_described_and_no_other` probes.
        if template.contains(CONSUMERS) || template.ends_with(crate::streams::PUBLIC_KEYS) {
            continue;
        }
        let served: BTreeSet<String> = resource.methods().split(", ").map(str::to_lowercase).collect();
        let described = operations(path);
        let missing = served.iter().filter(|method| !EVERYWHERE.contains(&method.as_str()));
        for method in missing.filter(|method| !described.contains_key(method.as_str())) {
            let add = an_operation(method);
            problems.push(format!("{template}: takes {method}; add under \"paths\", in its object: {add}"));
        }
        for method in described.keys().filter(|method| !served.contains(**method)) {
            problems.push(format!("{template}: does not take {method}; remove it there"));
        }
    }
    let words: BTreeSet<&str> = reached.split(|part: char| !part.is_alphanumeric()).collect();
    for variant in variants(PATH, "Resource").into_iter().filter(|variant| !words.contains(variant)) {
        let add = an_operation("get");
        problems.push(format!(
                "no path leads to Resource::{variant}; add under \"paths\": \"/THE/PATH/{{tree}}\": {{\"parameters\": [{{\"$ref\": \"#/components/parameters/tree\"}}], {add}}}"
            ));
    }
    let whole = PATH.lines().filter_map(|line| line.trim().strip_prefix('"')?.split_once("\" => return Ok("));
    for template in whole.map(|(path, _)| path.to_owned()).filter(|template| !known.contains(template)) {
        let add = an_operation("post");
        problems
            .push(format!("{template} is missing; add it under \"paths\", with its methods such as {add}"));
    }
    assert!(problems.is_empty(), "{FILE}:\n{}", problems.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_parameter_that_a_call_knows_is_described_and_no_other() {
    let (server, description) = (Served::start().await, description());
    for path in ["/v1/stream/mail/eu", "/v1/trees/orders/streams/mail/eu"] {
        let created = server.send(&format!("PUT {path}"), &[], b"");
        assert!([200, 201].contains(&created.status), "{created:?}");
    }
    let (mut problems, mut checked) = (Vec::new(), 0);
    for (template, path) in description["paths"].as_object().expect("paths") {
        let sample = sample(&description, template, path);
        for (method, operation) in operations(path) {
            let answer = server.send(&format!("{} {sample}?no-such=1", method.to_uppercase()), &[], b"");
            let said = String::from_utf8_lossy(&answer.body).into_owned();
            // Some calls take what they do not know.
            let Some((_, rest)) = said.split_once("unknown parameter") else { continue };
            let known = rest.split_once("; expected one of ").map_or("", |(_, known)| known);
            let known = known.trim_end_matches(['"', '}']).split(", ").filter(|name| !name.is_empty());
            let known: BTreeSet<&str> = known.collect();
            let in_query = parameters(&description, path, operation).into_iter();
            let in_query = in_query.filter(|parameter| parameter["in"] == "query");
            let described: BTreeSet<&str> =
                in_query.map(|parameter| parameter["name"].as_str().expect("a name")).collect();
            for name in known.difference(&described) {
                problems.push(format!(
                    r#"{method} {template}: knows {name}; add to its "parameters": {{"name": "{name}", "in": "query", "description": "WHAT IT SAYS", "schema": {{"type": "string"}}}}"#
                ));
            }
            for name in described.difference(&known) {
                problems.push(format!("{method} {template}: does not know {name}; remove it there"));
            }
            checked += 1;
        }
    }
    assert!(problems.is_empty(), "{FILE}:\n{}", problems.join("\n"));
    assert!(checked > 30, "only {checked} calls said what they know");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_server_shows_its_description_and_operations_have_names_of_their_own() {
    let server = Served::start().await;
    let answer = server.get("/openapi.json");
    assert_eq!((answer.status, answer.json()), (200, description()));
    let tag = answer.header("ETag").expect("a tag");
    assert_eq!(server.send("GET /openapi.json", &[("If-None-Match", tag)], b"").status, 304);
    let (mut names, description) = (BTreeSet::new(), description());
    for path in description["paths"].as_object().expect("paths").values() {
        for operation in operations(path).values() {
            let name = operation["operationId"].as_str().expect("a name");
            assert!(names.insert(name), "{FILE}: two operations are called {name}");
        }
    }
    server.stop().await;
}

/// The code of the server in a folder below `http`, without tests.
#[expect(clippy::disallowed_methods, reason = "reads the source code")]
fn sources(folder: &str) -> String {
    let mut pending = vec![std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(folder)];
    let mut code = String::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() && !path.ends_with("tests") {
            pending.extend(path.read_dir().expect("a folder").map(|entry| entry.expect("an entry").path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(path).expect("a source file");
            code += text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        }
    }
    code
}

/// The texts between quotes that consist of lowercase letters and hyphens.
fn quoted_words(code: &str) -> BTreeSet<&str> {
    let is_word = |text: &&str| text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    code.split('"').filter(|text| !text.is_empty()).filter(is_word).collect()
}

/// Tries every word in the code of streams as an action, with every method. An action exists if the server does not
/// respond as it does to a made-up one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_of_a_consumer_is_described_and_no_other() {
    let (server, description, code) = (Served::start().await, description(), sources("streams"));
    let mut routes = vec![String::new(), "/{}".to_owned(), "/{}/streams/{}".to_owned()];
    routes.extend(quoted_words(&code).into_iter().map(|action| format!("/{{}}/{action}")));
    for base in ["/v1/stream", "/v1/trees/{}/streams"].map(|base| format!("{base}{CONSUMERS}")) {
        let response = |method: &str, route: &str| {
            let target = format!("{base}{route}").replace("{}", "orders");
            server.send(&format!("{} {target}", method.to_uppercase()), &[], b"").body
        };
        let mut served = BTreeSet::new();
        for method in ["get", "put", "post", "delete"] {
            let unknown = response(method, "/{}/made-up");
            let found = routes.iter().filter(|route| response(method, route) != unknown);
            served.extend(found.map(|route| format!("{method} {base}{route}")));
        }
        // The router reads a missing stream path as an empty one, which is no call of its own.
        served.remove(&format!("delete {base}/{{}}/streams"));
        let mut described = BTreeSet::new();
        for (template, path) in description["paths"].as_object().expect("paths") {
            let template = without_names(template);
            let methods = operations(path).into_keys().filter(|_| template.starts_with(&base));
            described.extend(methods.map(|method| format!("{method} {template}")));
        }
        assert!(served.len() > 10, "{served:?}");
        let different: Vec<_> = served.symmetric_difference(&described).collect();
        assert!(different.is_empty(), "{FILE}: only served, or only described: {different:?}");
    }
    server.stop().await;
}

#[test]
fn every_header_and_every_field_of_a_request_is_described() {
    let (code, description) = (sources(""), description());
    let text = description.to_string().to_lowercase();
    let is_header = |word: &&str| {
        ["tidewire-", "stream-", "producer-"].iter().any(|prefix| word.starts_with(prefix) && word != prefix)
    };
    let mut names: Vec<&str> = quoted_words(&code).into_iter().filter(is_header).collect();
    for declaration in code.split("Deserialize)]").skip(1) {
        let lines: Vec<&str> = declaration.lines().take_while(|line| *line != "}").collect();
        for pair in lines.windows(2).filter(|pair| !pair[1].trim().starts_with(['/', '#'])) {
            let renamed = pair[0].split_once("rename = \"").and_then(|(_, rest)| rest.split('"').next());
            names.extend(pair[1].trim().split_once(": ").map(|(field, _)| renamed.unwrap_or(field)));
        }
    }
    assert!(names.contains(&"stream-forked-from") && names.contains(&"lease_ttl_ms"), "{names:?}");
    names.retain(|name| !text.contains(&format!("\"{name}\"")));
    assert!(names.is_empty(), "{FILE}: these headers and fields are missing: {names:?}");
}
