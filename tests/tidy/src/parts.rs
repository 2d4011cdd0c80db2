//! Rules for the parts of a cluster that the order of imports cannot express: a part never sees the whole, and calls no
//! method that a higher floor has added to a lower type.

use std::collections::BTreeMap;

use super::source::{Source, words};

/// The types through which every part can be reached.
const WHOLE: [&str; 2] = ["Cluster", "Inner"];

/// Checks the files of all floors. Each comes with its path in the building, which starts with its floor.
pub(super) fn findings(files: &[(Vec<&str>, Source)]) -> Vec<String> {
    let mut floors_of_types = BTreeMap::<&str, Vec<&str>>::new();
    for (module, source) in files {
        let code = source.shipped_code();
        for at in words(code, "struct").chain(words(code, "enum")) {
            floors_of_types.entry(next_word(&code[at..])).or_default().push(module[0]);
        }
    }
    let mut findings = Vec::new();
    for (module, source) in files {
        let code = source.shipped_code();
        let named = WHOLE.iter().flat_map(|name| words(code, name));
        findings.extend(named.map(|at| source.finding(at, "a part must not name the whole cluster")));
        for at in words(code, "impl").filter(|at| *at == 0 || code[..*at].ends_with('\n')) {
            let block = code[at..].split("\n}").next().unwrap_or_default();
            let is_foreign =
                floors_of_types.get(next_word(block)).is_some_and(|floors| !floors.contains(&module[0]));
            if is_foreign && is_visible_to_other_floors(block, module) {
                findings.push(
                    source.finding(at, "methods for a type of another floor must be private to this one"),
                );
            }
        }
    }
    findings
}

/// Returns the name after the keyword at the start of `code`.
fn next_word(code: &str) -> &str {
    code.split(|c: char| !c.is_alphanumeric()).nth(1).unwrap_or_default()
}

fn is_visible_to_other_floors(block: &str, module: &[&str]) -> bool {
    ["pub ", "pub(crate)", "pub(in crate::cluster)"].iter().any(|visibility| block.contains(visibility))
        || module.len() == 1 && block.contains("pub(super)")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_method_that_a_lower_floor_could_call_is_caught() {
        for (module, method, expected) in [
            (vec!["trees", "interest"], "pub(in crate::cluster) fn f() {}", 1),
            (vec!["trees"], "pub(super) fn f() {}", 1),
            (vec!["trees", "interest"], "pub(super) fn f() {}", 0),
            (vec!["peers", "updates"], "pub(in crate::cluster) fn f() {}", 0),
        ] {
            let block = format!("impl Links {{\n    {method}\n}}");
            let files = [
                (vec!["peers"], Source::new("a.rs", "struct Links;")),
                (module, Source::new("b.rs", &block)),
            ];
            assert_eq!(findings(&files).len(), expected, "{method}");
        }
    }
}
