//! Generates the tables of metrics in the manual from their declarations.
//!
//! No single process has every metric, so this reads the source. A declaration is a name followed by its help text. A
//! comment above it gives the type, the labels and any further notes, such as `// Gauge by tree, peer. It is 0 if ...`.
//! A marker above each table lists the prefixes of its metrics.

use std::collections::BTreeMap;

const PAGE: &str = "docs/reference/monitoring.md";
const MARKER: &str = "<!-- Generated from the metrics that start with: ";
const NAME_START: &str = "\"tidewire_";

/// Returns the string literal at the start of `code`, without its line continuations.
fn literal(code: &str) -> Option<String> {
    let text = code.trim_start().strip_prefix('"')?.split('"').next()?;
    Some(text.split("\\\n").map(str::trim_start).collect())
}

/// Returns the help text after a name, or that of the variable `help` before it.
fn help_text(before: &str, after: &str) -> Option<String> {
    let argument = after.strip_prefix(',')?.trim_start();
    literal(if argument.starts_with("help") { before.rsplit_once("let help =")?.1 } else { argument })
}

/// Returns the table row of a metric, if the code since the previous name has its comment.
fn row(name: &str, help: Option<&str>, code_before: &str) -> Option<String> {
    let starts = ["// Counter", "// Gauge", "// Histogram"]
        .map(|kind| [" by ", "."].map(|next| code_before.rfind(&format!("{kind}{next}"))));
    let comment = &code_before[starts.into_iter().flatten().max()??..];
    let comment =
        comment.lines().map_while(|line| line.trim().strip_prefix("// ")).collect::<Vec<_>>().join(" ");
    let (head, notes) = comment.split_once('.')?;
    let (kind, labels) = head.split_once(" by ").unwrap_or((head, ""));
    let words = help.map(|help| format!("{help}.")).into_iter().chain(notes.split_whitespace().map(linked));
    let (suffix, description) =
        (if kind == "Counter" { "_total" } else { "" }, words.collect::<Vec<_>>().join(" "));
    Some(format!("| `tidewire_{name}{suffix}` | {} | {labels} | {description} |\n", kind.to_lowercase()))
}

/// Turns a word into a link if it is a path in the manual.
fn linked(word: &str) -> String {
    let Some(rest) = word.strip_prefix("docs/") else { return word.to_owned() };
    let target = rest.trim_end_matches(['.', ',']);
    let title = target.rsplit(['/', '#']).next().unwrap_or(target).trim_end_matches(".md").replace('-', " ");
    format!("[{title}](../{target}){}", &rest[target.len()..])
}

/// Returns the row of each declared metric by its name, or `None` for one that lacks its comment.
fn declarations(files: &[(String, String)]) -> BTreeMap<&str, Option<String>> {
    let mut rows = BTreeMap::<&str, Option<String>>::new();
    let is_shipped = |path: &str| path.ends_with(".rs") && path.contains("/src/") && !path.contains("tests");
    for (_, text) in files.iter().filter(|(path, _)| is_shipped(path)) {
        let (text, mut previous) = (text.split("\nmod tests {").next().unwrap_or(text), 0);
        for (at, _) in text.match_indices(NAME_START) {
            let Some((name, after)) = text[at + NAME_START.len()..].split_once('"') else { continue };
            let help = help_text(&text[..at], after).filter(|help| help.contains(' '));
            let found = row(name, help.as_deref(), &text[std::mem::replace(&mut previous, at)..at]);
            let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if is_name && (found.is_some() || help.is_some()) {
                let entry = rows.entry(name).or_default();
                *entry = entry.take().or(found);
            }
        }
    }
    rows
}

fn prefixes(line: &str) -> impl Iterator<Item = &str> {
    line.strip_prefix(MARKER).unwrap_or_default().trim_end_matches("-->").split_whitespace()
}

/// Replaces the table after each marker. A metric goes to the table with its longest prefix.
fn regenerated(page: &str, files: &[(String, String)]) -> Result<String, String> {
    let mut by_prefix: BTreeMap<&str, String> =
        page.lines().flat_map(prefixes).map(|prefix| (prefix, String::new())).collect();
    for (name, row) in declarations(files) {
        let row = row.ok_or(format!("tidewire_{name} needs a comment such as `// Gauge by tree.`"))?;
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
    let table = generate("// Counter by tree. See\n// docs/x.md#y-z.\n(\"tidewire_a\", \"Some help\")")
        .expect("a table");
    assert!(
        table.ends_with(
            "-|\n| `tidewire_a_total` | counter | tree | Some help. See [y z](../x.md#y-z). |\n\nText\n"
        ),
        "{table}"
    );
    assert!(generate("(\"tidewire_a\", \"No comment\")").is_err());
    assert!(generate("// Gauge.\n(\"tidewire_b\", \"No table\")").is_err());
}
