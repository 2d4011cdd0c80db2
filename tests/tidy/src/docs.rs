//! Rules about the pages: what they name exists, and what a user may look up is on them.

use std::collections::BTreeSet;

/// The benchmarks are a workspace of their own, which the walk leaves out.
const BENCHMARKS: &str = "tests/bench/";
/// These folders have wrong paths as samples.
const QUOTING: &[&str] = &["tests/scripts/", "tests/tidy/"];

/// Files as paths from the root with their text, sorted.
type Files = [(String, String)];

/// Everything that is wrong with the pages of the project.
pub(super) fn findings(files: &Files) -> Vec<String> {
    let pages = files.iter().filter(|(path, _)| path.ends_with(".md"));
    let mut findings: Vec<String> = pages
        .flat_map(|(path, text)| links(files, path, text).into_iter().chain(places(files, path, text)))
        .collect();
    let others = files
        .iter()
        .filter(|(path, _)| !path.ends_with(".md") && !QUOTING.iter().any(|folder| path.starts_with(folder)));
    findings.extend(others.flat_map(|(path, text)| mentions(files, path, text)));
    findings.extend(unexplained(files, "docs/reference/metrics.md", &metrics(files)));
    findings.extend(unexplained(files, "tests/README.md", &faults(files)));
    findings.extend(unexplained(files, "scripts/README.md", &scripts(files)));
    findings.extend(log_lines(files, "docs/reference/logs.md"));
    findings
}

pub(super) fn text_of<'a>(files: &'a Files, path: &str) -> &'a str {
    files.iter().find(|(known, _)| known == path).map_or("", |(_, text)| text)
}

/// A file or a folder.
fn exists(files: &Files, path: &str) -> bool {
    let folder = format!("{}/", path.trim_end_matches('/'));
    files.iter().any(|(known, _)| known == path || known.starts_with(&folder))
}

/// A page without its blocks of code.
fn prose(text: &str) -> String {
    let parts = text.split("```").step_by(2);
    parts.collect::<Vec<_>>().join("\n")
}

/// Relative links lead to a file, and to a heading of it.
fn links(files: &Files, path: &str, text: &str) -> Vec<String> {
    let prose = prose(text);
    let targets = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let broken = targets.filter(|target| !target.contains("://")).filter(|target| {
        let (file, heading) = target.split_once('#').unwrap_or((target, ""));
        let file = if file.is_empty() { path.to_owned() } else { beside(path, file) };
        let found = file.starts_with(BENCHMARKS) || exists(files, &file);
        !found || !(heading.is_empty() || headings(text_of(files, &file)).contains(heading))
    });
    broken.map(|target| format!("{path}: the link {target:?} leads nowhere")).collect()
}

/// A page that a message, a comment or a script names is there. So is its heading, whether that is given as
/// `docs/page.md#the-heading` or as `"The heading" in docs/page.md`.
fn mentions(files: &Files, path: &str, text: &str) -> Vec<String> {
    let text: String = text.split("\\\n").map(str::trim_start).collect();
    let broken = text.match_indices("docs/").filter_map(|(at, _)| {
        let word = text[at..]
            .split(|c: char| !c.is_alphanumeric() && !"/-_.#".contains(c))
            .next()?
            .trim_end_matches('.');
        let (page, fragment) = word.split_once('#').unwrap_or((word, ""));
        let title = text[..at].strip_suffix("\" in ").and_then(|before| before.rsplit('"').next());
        let heading = title.filter(|title| !title.contains('{')).map_or_else(|| fragment.to_owned(), anchor);
        let is_url = text[..at].rsplit(char::is_whitespace).next()?.contains("://");
        let is_found = || {
            exists(files, page) && (heading.is_empty() || headings(text_of(files, page)).contains(&heading))
        };
        (page.ends_with(".md") && !is_url && !is_found())
            .then(|| format!("{path}: {page}#{heading} is not there"))
    });
    broken.collect()
}

/// A relative path, seen from the folder of a file.
fn beside(path: &str, target: &str) -> String {
    let mut parts: Vec<&str> = path.split('/').collect();
    parts.pop();
    for part in target.split('/') {
        match part {
            ".." => drop(parts.pop()),
            "." | "" => {}
            name => parts.push(name),
        }
    }
    parts.join("/")
}

/// The names under which headings can be linked to.
fn headings(text: &str) -> BTreeSet<String> {
    let prose = prose(text);
    let titles =
        prose.lines().filter_map(|line| Some(line.trim_start_matches('#')).filter(|rest| *rest != line));
    titles.map(anchor).collect()
}

fn anchor(title: &str) -> String {
    let kept = title.trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// A path in backquotes is there. It begins at the root, so a source file is never named without its folder.
fn places(files: &Files, path: &str, text: &str) -> Vec<String> {
    const FOLDERS: &[&str] = &[
        "core",
        "shipper",
        "applier",
        "mailbox",
        "site",
        "source",
        "connectors",
        "tidewire",
        "examples",
        "tests",
        "docs",
        "scripts",
    ];
    let prose = prose(text);
    let named = prose.split('`').skip(1).step_by(2).filter(|name| !name.contains([' ', '<', '{']));
    let missing = named.filter(|name| {
        let folder = name.split('/').next().filter(|folder| folder.len() < name.len());
        let is_path = name.ends_with(".rs") || folder.is_some_and(|folder| FOLDERS.contains(&folder));
        let is_metadata_key =
            || text_of(files, "core/log/src/meta/keys.rs").contains(&format!("= {name:?},"));
        is_path && !name.starts_with(BENCHMARKS) && !exists(files, name) && !is_metadata_key()
    });
    missing.map(|name| format!("{path}: {name} is not there")).collect()
}

fn unexplained(files: &Files, page: &str, names: &BTreeSet<String>) -> Vec<String> {
    let text = text_of(files, page);
    names
        .iter()
        .filter(|name| !text.contains(name.as_str()))
        .map(|name| format!("{page}: {name} is missing"))
        .collect()
}

/// The messages that a page explains in its tables are in the code; three dots stand for the rest of one.
fn log_lines(files: &Files, page: &str) -> Vec<String> {
    let lines = text_of(files, page).lines();
    let explained = lines.filter_map(|line| line.strip_prefix("| `")?.split(" | ").next());
    let messages = explained.flat_map(|cell| cell.split('`').step_by(2));
    let sources = || files.iter().filter(|(path, _)| path.ends_with(".rs") && path.contains("/src/"));
    let gone = messages
        .map(|message| message.trim_end_matches("...").trim_end())
        .filter(|message| !message.is_empty() && !sources().any(|(_, text)| text.contains(message)));
    gone.map(|message| format!("{page}: nothing logs {message:?} any more")).collect()
}

/// The string literal that follows each occurrence of one of these prefixes.
fn literals_after(text: &str, prefixes: &[&str]) -> BTreeSet<String> {
    let rests = prefixes.iter().flat_map(|prefix| text.split(*prefix).skip(1));
    rests
        .filter_map(|rest| Some(rest.trim_start().strip_prefix('"')?.split('"').next()?.to_owned()))
        .collect()
}

fn metrics(files: &Files) -> BTreeSet<String> {
    let sources = files.iter().filter(|(path, _)| path.ends_with(".rs") && path.contains("/src/"));
    let names = sources.flat_map(|(_, text)| literals_after(text, &["Counter =", "Gauge =", "Histogram ="]));
    names.filter(|name| name.starts_with("tidewire_")).collect()
}

/// The files and folders in `scripts/`, in backquotes as its index names them.
fn scripts(files: &Files) -> BTreeSet<String> {
    let names = files.iter().filter_map(|(path, _)| path.strip_prefix("scripts/")?.split('/').next());
    names
        .filter(|name| *name != "README.md" && !name.starts_with('.'))
        .map(|name| format!("`{name}`"))
        .collect()
}

/// The numbers of faults that names of tests begin with.
fn faults(files: &Files) -> BTreeSet<String> {
    let sources = files.iter().filter(|(path, _)| path.ends_with(".rs"));
    let names = sources.flat_map(|(_, text)| text.split("fn f").skip(1));
    let numbers = names.flat_map(|name| {
        name.split('_').map_while(|part| {
            let digits = part.strip_prefix('f').unwrap_or(part);
            (digits.len() == 2 && digits.bytes().all(|b| b.is_ascii_digit())).then(|| format!("f{digits}"))
        })
    });
    numbers.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn project(files: &[(&str, &str)]) -> Vec<(String, String)> {
        files.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
    }

    #[test]
    fn a_link_or_a_heading_that_is_not_there_is_caught() {
        let files =
            project(&[("README.md", "# A `[b]`: c_d\n"), ("docs/x.md", "## E\n```\n# no heading\n```\n")]);
        let caught = |text: &str| links(&files, "docs/y.md", text).len();
        assert_eq!(caught("[a](../README.md#a-b-c_d) [b](x.md#e) [c](../docs) [d](https://e.org/f) `x`"), 0);
        assert_eq!(caught("[a](README.md) [b](x.md#no-heading) [c](#f)"), 3);
        assert_eq!(caught("```\n[a](nowhere.md)\n```"), 0);
    }

    #[test]
    fn a_page_or_a_heading_that_a_message_names_in_vain_is_caught() {
        let files = project(&[("docs/a/x.md", "## A batch\n")]);
        let caught = |text: &str| mentions(&files, "core/src/x.rs", text).len();
        assert_eq!(
            caught(
                r#"See docs/a/x.md. \"A batch\" in docs/a/x.md, docs/a/x.md#a-batch. docs/1 https://e.org/docs/y.md"#
            ),
            0
        );
        assert_eq!(caught("docs/x.md; docs/a/x.md#b; \\\"A \\\n  saga\\\" in \\\n  docs/a/x.md"), 3);
    }

    #[test]
    fn a_path_that_is_not_there_is_caught() {
        let files = project(&[("core/src/x.rs", "")]);
        let caught = |text: &str| places(&files, "A.md", text).len();
        assert_eq!(caught("`core/src/x.rs`, `core/src/`, `wal/`, `tests/<name>`, core/no.rs"), 0);
        assert_eq!(caught("`core/src/y.rs`, `tests/z` and `x.rs`"), 3);
    }

    #[test]
    fn a_script_that_the_index_lacks_is_caught() {
        let files = project(&[
            ("scripts/README.md", "`check-features`, `eslint`"),
            ("scripts/check", ""),
            ("scripts/check-features", ""),
            ("scripts/eslint/package.json", ""),
        ]);
        assert_eq!(findings(&files), ["scripts/README.md: `check` is missing"]);
    }

    #[test]
    fn what_the_pages_do_not_explain_is_caught() {
        let files = project(&[
            (
                "core/src/x.rs",
                "a: Counter = \"tidewire_a\", b: Gauge = \"tidewire_b\",\nfn f01_f62_it_holds() {}",
            ),
            ("docs/reference/logs.md", "# Log lines\n| `it_holds ...`, `it broke` | what |"),
            ("docs/reference/metrics.md", "`tidewire_a_total`"),
            ("tests/README.md", "f01"),
        ]);
        let found = findings(&files);
        assert_eq!(found.len(), 3, "{found:?}");
        for (finding, part) in found.iter().zip(["tidewire_b", "f62", "it broke"]) {
            assert!(finding.contains(part), "{finding}");
        }
    }
}
