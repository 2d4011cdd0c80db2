//! Generates the tables of metrics in the manual from their declarations.
//!
//! No single process has every metric, so this reads the `metrics!` declarations in the source. A marker above each table
//! lists the prefixes of its metrics.

use std::collections::{BTreeMap, BTreeSet};

const PAGE: &str = "docs/reference/metrics.md";
const MARKER: &str = "<!-- Generated from the metrics that start with: ";
/// The methods that register a metric without a declaration.
const UNDECLARED: [&str; 3] = [".counters(", ".gauges(", ".seconds("];

/// One field of a `metrics!` declaration.
struct DeclaredMetric<'a> {
    /// The name without `tidewire_`.
    name: &'a str,
    kind: &'a str,
    labels: Vec<&'a str>,
    doc: String,
}

impl DeclaredMetric<'_> {
    /// Returns what all declarations of one metric must agree on: the type, the help text and the number of labels.
    fn family(&self) -> (&str, &str, usize) {
        (self.kind, self.doc.split(". ").next().unwrap_or_default(), self.labels.len())
    }
}

/// Reads the body of one `metrics!` declaration.
fn fields(body: &str) -> Result<Vec<DeclaredMetric<'_>>, String> {
    let (mut fields, mut shared, mut doc) = (Vec::new(), Vec::new(), String::new());
    for line in body.lines().map(str::trim).filter(|line| !matches!(*line, "" | "}")) {
        if let Some(text) = line.strip_prefix("///") {
            doc.extend([text.trim(), " "]);
        } else if let Some((_, labels)) = line.split_once(" by [") {
            shared = labels.trim_end_matches("] {").split_terminator(", ").collect();
            doc.clear();
        } else {
            let words: Vec<&str> = line.split([' ', ',', '"']).filter(|word| !word.is_empty()).collect();
            let name = words.get(3).and_then(|name| name.strip_prefix("tidewire_"));
            fields.push(DeclaredMetric {
                name: name.ok_or(format!("`{line}` needs a name that starts with tidewire_"))?,
                kind: words[1].trim_start_matches("Optional"),
                labels: shared.iter().chain(words.get(5)).copied().collect(),
                doc: std::mem::take(&mut doc),
            });
        }
    }
    Ok(fields)
}

/// Returns the table row of a metric. If components share it, the longest comment describes it.
fn row(declarations: &[DeclaredMetric<'_>]) -> Result<String, String> {
    let longest = declarations.iter().max_by_key(|metric| metric.doc.len()).expect("a declaration");
    let DeclaredMetric { name, kind, labels, doc } = longest;
    if declarations.iter().any(|metric| metric.family() != longest.family()) {
        return Err(format!("the declarations of tidewire_{name} differ in their type, help text or labels"));
    }
    let alternatives = |position: usize| {
        let names: BTreeSet<&str> = declarations.iter().map(|metric| metric.labels[position]).collect();
        Vec::from_iter(names).join(" or ")
    };
    let labels = Vec::from_iter((0..labels.len()).map(alternatives)).join(", ");
    let description = Vec::from_iter(doc.split_whitespace().map(linked)).join(" ");
    let suffix = if *kind == "Counter" { "_total" } else { "" };
    Ok(format!("| `tidewire_{name}{suffix}` | {} | {labels} | {description} |\n", kind.to_lowercase()))
}

/// Turns a word into a link if it is a path in the manual.
fn linked(word: &str) -> String {
    let Some(rest) = word.strip_prefix("docs/") else { return word.to_owned() };
    let target = rest.trim_end_matches(['.', ',']);
    let title = target.rsplit(['/', '#']).next().unwrap_or(target).trim_end_matches(".md").replace('-', " ");
    format!("[{title}](../{target}){}", &rest[target.len()..])
}

/// Returns the declarations of each metric by its name.
fn declarations(files: &[(String, String)]) -> Result<BTreeMap<&str, Vec<DeclaredMetric<'_>>>, String> {
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    let is_shipped = |path: &str| path.ends_with(".rs") && path.contains("/src/") && !path.contains("tests");
    for (path, text) in files.iter().filter(|(path, _)| is_shipped(path)) {
        let text = text.split("\nmod tests {").next().unwrap_or(text);
        let mut calls = UNDECLARED.iter().flat_map(|method| text.split(method).skip(1));
        if calls.any(|arguments| arguments.trim_start().starts_with("\"tidewire_")) {
            return Err(format!("{path} must declare its metrics with `metrics!`"));
        }
        for rest in text.split("metrics! {\n").skip(1).filter(|rest| rest.starts_with(' ')) {
            for metric in fields(rest.split("\n}").next().unwrap_or(rest))? {
                by_name.entry(metric.name).or_default().push(metric);
            }
        }
    }
    Ok(by_name)
}

fn prefixes(line: &str) -> impl Iterator<Item = &str> {
    line.strip_prefix(MARKER).unwrap_or_default().trim_end_matches("-->").split_whitespace()
}

/// Replaces the table after each marker. A metric goes to the table with its longest prefix.
fn regenerated(page: &str, files: &[(String, String)]) -> Result<String, String> {
    let mut by_prefix: BTreeMap<&str, String> =
        page.lines().flat_map(prefixes).map(|prefix| (prefix, String::new())).collect();
    for (name, declared) in declarations(files)? {
        let row = row(&declared)?;
        let longest = by_prefix.iter_mut().rfind(|(prefix, _)| name.starts_with(**prefix));
        *longest.ok_or(format!("add {name} to the marker of a table in {PAGE}"))?.1 += &row;
    }
    let (mut text, mut lines) = (String::new(), page.lines().peekable());
    while let Some(line) = lines.next() {
        text.extend([line, "\n"]);
        if line.starts_with(MARKER) {
            while lines.next_if(|line| line.starts_with('|')).is_some() {}
            text += "| metric | type | labels | description |\n|---|---|---|---|\n";
            text.extend(prefixes(line).map(|prefix| by_prefix[prefix].as_str()));
        }
    }
    Ok(text)
}

#[test]
#[expect(clippy::disallowed_methods, reason = "writes to the source tree, which no Disk knows")]
fn the_reference_is_current() {
    let files = super::project();
    let page = super::docs::text_of(&files, PAGE);
    let expected = regenerated(page, &files).expect("every metric has a row");
    if std::env::var_os("TIDEWIRE_REGENERATE").is_some() {
        return std::fs::write(super::root().join(PAGE), expected).expect("written");
    }
    assert!(page == expected, "{PAGE} is stale; run this test with TIDEWIRE_REGENERATE=1");
}

#[test]
fn a_table_has_exactly_the_declared_metrics() {
    let page = format!("{MARKER}a -->\n| removed |\n\nText\n");
    let generate = |code: &str| regenerated(&page, &[("core/src/x.rs".to_owned(), code.to_owned())]);
    let declared = |label: &str, doc: &str, name: &str| {
        format!(
            "metrics! {{\n /// S.\n struct S by [tree] {{\n /// {doc}\n x: Counter = \"{name}\" by {label},\n }}\n}}\n"
        )
    };
    let first = declared("sink", "Some help. See\n /// docs/x.md#y-z.", "tidewire_a");
    let table = generate(&(declared("peer", "Some help.", "tidewire_a") + &first)).expect("a table");
    let row = "| `tidewire_a_total` | counter | tree, peer or sink | Some help. See [y z](../x.md#y-z). |";
    assert!(table.ends_with(&format!("-|\n{row}\n\nText\n")), "{table}");
    assert!(generate(&(declared("peer", "Other help.", "tidewire_a") + &first)).is_err());
    assert!(generate("metrics.gauges(\"tidewire_a\", \"No declaration\")").is_err());
    assert!(generate(&declared("peer", "No table.", "tidewire_b")).is_err());
    assert!(generate(&declared("peer", "No prefix.", "a")).is_err());
}
