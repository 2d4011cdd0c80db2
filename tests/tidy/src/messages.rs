//! Messages name commands. An operator has no use for the name of a Rust type or method.

use super::source::Source;

/// Files whose messages only the author of a program can meet.
const LIBRARY_ONLY: [&str; 3] = [
    "core/src/tree/consumers/handler/json_items.rs",
    "core/src/tree/consumers/homes/named_home.rs",
    "core/src/tree/lifecycle/closing.rs",
];
/// Parts of the paths of code that is not in the server.
const NOT_SHIPPED: [&str; 5] = ["test", "examples/", "conformance", "suite", "build.rs"];
/// The code before a text that is meant for contributors.
const FOR_CONTRIBUTORS: [&str; 3] = ["reason =", ".expect(", "#[doc ="];

/// Finds `Type`, `Type::method` and `method()` in the texts of the product, and `Type::method` without backticks too.
pub(super) fn rust_names(source: &Source) -> Vec<String> {
    let path = source.path.as_str();
    if LIBRARY_ONLY.contains(&path) || NOT_SHIPPED.iter().any(|part| path.contains(part)) {
        return Vec::new();
    }
    let (mut findings, mut at) = (Vec::new(), 0);
    for word in source.texts[..source.shipped_code().len()].split([' ', '\n']) {
        // A text of one word is no message, but for example the path in an attribute.
        let is_sentence = !(word.starts_with('"') && word.ends_with('"'));
        if is_sentence && is_rust_name(word) {
            let code = source.code[..at].trim_end();
            if !FOR_CONTRIBUTORS.iter().any(|start| code.ends_with(start)) {
                findings
                    .push(source.finding(at, &format!("{word} is a Rust name; name the command instead")));
            }
        }
        at += word.len() + 1;
    }
    findings
}

fn is_rust_name(word: &str) -> bool {
    let is_type = |name: &str| {
        name.starts_with(char::is_uppercase)
            && name.contains(char::is_lowercase)
            && name.chars().all(char::is_alphanumeric)
    };
    let before_path = word.split_once("::").and_then(|(start, _)| start.rsplit(['(', '`', '"']).next());
    let mut parts = word.split('`');
    let quoted = parts.nth(1).filter(|_| parts.next().is_some());
    before_path.is_some_and(is_type) || quoted.is_some_and(|name| is_type(name) || name.ends_with("()"))
}

#[test]
fn a_message_that_names_a_rust_item_is_caught() {
    let caught = |path, text| rust_names(&Source::new(path, text)).len();
    for text in [
        r#"f("run it (`Cluster::gc`)")"#,
        r#"f("see Tree::put")"#,
        r#"f("use `Sink`")"#,
        r#"f("call `gc()`")"#,
    ] {
        assert_eq!(caught("core/src/x.rs", text), 1, "{text}");
        assert_eq!(caught("core/src/x_tests.rs", text), 0, "{text}");
    }
    for text in [
        r#"f("run `tidewire gc` or `SCAN`") // `Cluster::gc`"#,
        r#"f("SELECT xmin::text")"#,
        r#"#[serde(with = "Option::is_none")]"#,
        r#"#[expect(unused, reason = "for `Server`")]"#,
    ] {
        assert_eq!(caught("core/src/x.rs", text), 0, "{text}");
    }
}
