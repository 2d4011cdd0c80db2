//! The library `tidewire` is enough for a program: each type in a public signature can be named through it.
//!
//! The rule reads what `tidewire/src/lib.rs` and its public modules export, then the fields, variants and functions of
//! those types where they are defined. What is `#[doc(hidden)]` is no signature for programs.

use std::collections::BTreeMap;

use super::order::CORE_SOURCES;
use super::source::Source;

/// Types of the standard library, and what a program gets from the crate that it uses them with.
const KNOWN: &str = "Any Arc AsRef AsyncFn BTreeMap BTreeSet Bound Box BoxFuture ClientConfig Cow DeserializeOwned \
    Display DoubleEndedIterator Duration ExactSizeIterator ExitCode \
    Fn FnMut FnOnce Future Into IntoIterator IoSlice Item Iterator Option Output Path PathBuf Range Result Self Send Sized \
    Serialize SocketAddr Stream String Sync Unpin Vec Weak";
const FACADE: &str = "tidewire/src/lib.rs";

type Files = BTreeMap<String, Source>;
/// The names that can be reached, each with the beginnings of the paths of files that may define it.
type Names = BTreeMap<String, Vec<String>>;

pub(super) fn findings(project: &[(String, String)]) -> Vec<String> {
    let code = project.iter().filter(|(path, _)| path.contains("/src/") && path.ends_with(".rs"));
    let source =
        |(path, text): &(String, String)| (public_path(path), Source::new(path, &expand_settings(text)));
    let files: Files = code.map(source).collect();
    let mut names = Names::new();
    exports(&files, FACADE, &mut names);
    let shipped = files.values().filter(|source| !source.path.ends_with("tests.rs"));
    shipped.flat_map(|source| unnamed(source, &names)).collect()
}

/// The path that a file would have if it were in the module through which `tidewire-core` exports it.
fn public_path(path: &str) -> String {
    let inside = CORE_SOURCES.iter().find_map(|folder| path.strip_prefix(folder));
    match inside.filter(|inside| *inside != "lib.rs") {
        Some(inside) if inside.starts_with("contract/") => format!("core/src/tree/{inside}"),
        Some(inside) => format!("core/src/{inside}"),
        None => path.to_owned(),
    }
}

/// Turns each struct inside `settings! {` into a plain one, unindented and without defaults. Line numbers are kept.
fn expand_settings(text: &str) -> String {
    let mut is_inside = false;
    let lines = text.lines().map(|line| {
        is_inside = line == "settings! {" || (is_inside && line != "}");
        let Some(line) = line.strip_prefix("    ").filter(|_| is_inside) else { return format!("{line}\n") };
        let field = line.split_once(" = ").filter(|_| line.starts_with("    pub "));
        field.map_or_else(|| format!("{line}\n"), |(field, _)| format!("{field},\n"))
    });
    lines.collect()
}

/// What a module exports: by `pub use`, by a public module, by defining it.
fn exports(files: &Files, path: &str, names: &mut Names) {
    let Some(source) = files.get(path) else { return };
    let (folder, code) = (folder_of(path), &source.code);
    for (home, name) in reexports(folder, code) {
        if name.starts_with(char::is_uppercase) {
            follow(files, home, &name, names.entry(name.clone()).or_default());
        } else if name == "*" {
            let (parent, module) = home.rsplit_once('/').unwrap_or_default();
            submodule(files, parent, module, names);
        } else {
            submodule(files, &home, &name, names);
        }
    }
    for (at, _) in code.match_indices("pub mod ").filter(|(at, _)| !is_hidden(code, *at)) {
        let name = code[at + "pub mod ".len()..].split([';', ' ']).next().unwrap_or_default();
        submodule(files, folder, name, names);
    }
    for (_, name, _) in blocks(code).filter(|(kind, ..)| *kind != "impl") {
        names.entry(name.to_owned()).or_default().push(path.to_owned());
    }
}

fn submodule(files: &Files, folder: &str, name: &str, names: &mut Names) {
    // A crate is a module too: `tidewire_connectors`.
    let folder = if name.starts_with("tidewire_") { home("", name) } else { format!("{folder}/{name}") };
    for path in module_files(&folder) {
        exports(files, &path, names);
    }
}

fn module_files(folder: &str) -> [String; 3] {
    [format!("{folder}.rs"), format!("{folder}/mod.rs"), format!("{folder}/lib.rs")]
}

fn folder_of(path: &str) -> &str {
    let folder = path.strip_suffix("/lib.rs").or_else(|| path.strip_suffix("/mod.rs"));
    folder.unwrap_or_else(|| path.trim_end_matches(".rs"))
}

/// The names in the visible `pub use` items of a file, each after the module from which it comes.
fn reexports(folder: &str, code: &str) -> Vec<(String, String)> {
    let items = code.match_indices("pub use ").filter(|(at, _)| !is_hidden(code, *at));
    let paths =
        items.flat_map(|(at, start)| flat(code[at + start.len()..].split(';').next().unwrap_or_default()));
    let split = |used: String| {
        let (place, name) = used.rsplit_once("::").unwrap_or(("", &used));
        (home(folder, place), name.to_owned())
    };
    paths.map(split).collect()
}

/// Adds a module to the possible homes of a type, and the modules from which that one re-exports it.
fn follow(files: &Files, home: String, name: &str, homes: &mut Vec<String>) {
    if homes.contains(&home) {
        return;
    }
    let sources = module_files(&home).into_iter().filter_map(|path| files.get(&path));
    let further: Vec<_> = sources.flat_map(|source| reexports(&home, &source.code)).collect();
    homes.push(home);
    for (home, _) in further.into_iter().filter(|(_, exported)| exported == name) {
        follow(files, home, name, homes);
    }
}

/// The folder, or the file without its ending, in which a module is.
fn home(folder: &str, module: &str) -> String {
    if let Some(inside) = module.strip_prefix("crate::") {
        let package = folder.split("/src").next().unwrap_or_default();
        return format!("{package}/src/{}", inside.replace("::", "/"));
    }
    match module.strip_prefix("tidewire_") {
        Some(rest) => {
            let (package, inside) = rest.split_once("::").unwrap_or((rest, ""));
            let package = match package {
                "site" | "source" => format!("core/{package}"),
                "mailbox" => "shipper/mailbox".to_owned(),
                "cluster" | "http" | "redis" => format!("tidewire/{package}"),
                _ => package.replace("connectors_", "connectors/"),
            };
            format!("{package}/src/{}", inside.replace("::", "/")).trim_end_matches('/').to_owned()
        }
        None => format!("{folder}/{}", module.replace("::", "/")).trim_end_matches('/').to_owned(),
    }
}

/// The paths of a tree of imports: `a::{b, c::{D, E as F}}` gives `a::b`, `a::c::D`, `a::c::F`.
fn flat(tree: &str) -> Vec<String> {
    let Some((before, inside)) = tree.split_once('{') else {
        let tree = tree.trim();
        return match tree.split_once(" as ") {
            Some((path, name)) if name.starts_with(char::is_uppercase) => {
                vec![format!("{}::{name}", path.rsplit_once("::").map_or("", |(place, _)| place))]
            }
            Some((module, _)) => vec![module.to_owned()],
            None => vec![tree.to_owned()],
        };
    };
    let inside = inside.rsplit_once('}').map_or(inside, |(inside, _)| inside);
    let (mut depth, mut parts) = (0, vec![String::new()]);
    for c in inside.chars() {
        depth += i32::from(c == '{') - i32::from(c == '}');
        match parts.last_mut() {
            Some(part) if depth > 0 || c != ',' => part.push(c),
            _ => parts.push(String::new()),
        }
    }
    let whole = parts.iter().filter(|part| !part.trim().is_empty());
    whole.flat_map(|part| flat(part)).map(|path| format!("{}{path}", before.trim())).collect()
}

/// The types and implementations at the top of a file: which of them it is, its name, and where it begins and ends.
fn blocks(code: &str) -> impl Iterator<Item = (&'static str, &str, std::ops::Range<usize>)> {
    let starts = code.match_indices('\n').map(|(at, _)| at + 1);
    starts.filter_map(move |at| {
        let kinds = ["pub struct ", "pub enum ", "pub trait ", "pub type ", "impl"];
        let kind = *kinds.iter().find(|kind| code[at..].starts_with(**kind))?;
        let line = code[at + kind.len()..].lines().next()?;
        let line = if line.starts_with('<') { line.split_once("> ")?.1 } else { line.trim_start() };
        if kind == "impl" && line.contains(" for ") {
            return None;
        }
        let name = line.split(|c: char| !c.is_alphanumeric()).next()?;
        let end = if line.ends_with('{') { code[at..].find("\n}")? } else { code[at..].find(";\n")? };
        (!is_hidden(code, at)).then_some((kind, name, at..at + end))
    })
}

/// Whether the lines right above say `#[doc(hidden)]`.
fn is_hidden(code: &str, at: usize) -> bool {
    let above = code[..at].lines().rev().skip_while(|line| line.trim().is_empty());
    above.take_while(|line| line.trim().starts_with("#[")).any(|line| line.contains("doc(hidden)"))
}

/// Types in the signatures of one file that no path of the library leads to.
fn unnamed(source: &Source, names: &Names) -> Vec<String> {
    let code = source.shipped_code();
    let path = public_path(&source.path);
    let reached = |name: &str| {
        names.get(name).is_some_and(|homes| homes.iter().any(|home| path.starts_with(home.as_str())))
    };
    let mut findings = Vec::new();
    // An associated type of a trait in the same file is named through its trait.
    let is_associated = |name: &str| code.contains(&format!("\n    type {name};"));
    for (kind, name, range) in blocks(code).filter(|(_, name, _)| reached(name)) {
        for (at, signature) in signatures(code, kind, range) {
            let words = signature.split(|c: char| !c.is_alphanumeric() && c != '_');
            let types = words.filter(|word| {
                word.starts_with(char::is_uppercase)
                    && word.contains(char::is_lowercase)
                    && !KNOWN.split(' ').any(|known| known == *word)
            });
            for missing in types.filter(|word| !names.contains_key(*word) && !is_associated(word)) {
                findings.push(
                    source.finding(at, &format!("{name} names {missing}, which `tidewire` does not export")),
                );
            }
        }
    }
    findings
}

/// What programs see of a block: its public functions, fields or variants, each with its place.
fn signatures<'a>(code: &'a str, kind: &str, range: std::ops::Range<usize>) -> Vec<(usize, &'a str)> {
    let begin = range.start;
    let block = &code[range];
    if !block.contains('\n') {
        let types = block.split(['(', '=']).skip(1).flat_map(|fields| fields.split(", "));
        let shown = types.filter(|field| kind == "pub type " || field.starts_with("pub "));
        return shown.map(|field| (begin, field)).collect();
    }
    let lines =
        block.match_indices("\n    ").map(|(at, indent)| (at + indent.len(), &block[at + indent.len()..]));
    let shown = lines.filter_map(|(at, rest)| {
        let line = rest.lines().next().unwrap_or_default();
        let signature = match kind {
            "impl" if line.starts_with("pub ") && line.contains("fn ") => rest.split(['{', ';']).next(),
            "pub trait " if line.starts_with("fn ") || line.starts_with("async fn ") => {
                rest.split(['{', ';']).next()
            }
            "pub struct " if line.starts_with("pub ") => rest.split(",\n").next(),
            // Without the name of the variant.
            "pub enum " => Some(line.trim_start_matches(char::is_alphanumeric)),
            _ => None,
        };
        signature.filter(|_| !is_hidden(block, at)).map(|signature| (begin + at, signature))
    });
    shown.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caught(core: &str) -> Vec<String> {
        let facade = "//! It.\npub use bytes::Bytes;\npub use tidewire_core::{tree::{Tree, Row as Line}, error::Error};\n";
        let files = [
            (FACADE, facade),
            ("core/src/tree/core.rs", core),
            ("core/src/wal/core.rs", "\nimpl Tree {\n    pub fn f(x: Lsn) {}\n}\n"),
        ];
        findings(&files.map(|(path, text)| (path.to_owned(), text.to_owned())))
    }

    #[test]
    fn a_type_that_only_another_crate_names_is_caught() {
        for bad in [
            "\nimpl Tree {\n    pub async fn get(\n        &self,\n    ) -> Result<Value, Error> {\n        x\n    }\n}\n",
            "\npub struct Tree {\n    pub value: Option<Value>,\n}\n",
            "\nsettings! {\n    pub struct Tree {\n        pub value: Value = Private::new(),\n    }\n}\n",
            "\npub struct Tree(pub Value);\n",
            "\npub enum Tree {\n    Error,\n    Row(Value),\n}\n",
            "\npub enum Tree {\n    Row {\n        value: Value,\n    },\n}\n",
            "\n#[async_trait]\npub trait Tree: Send {\n    async fn get(&self) -> Value;\n}\n",
        ] {
            let found = caught(bad);
            assert!(found.len() == 1 && found[0].contains("names Value"), "{bad}: {found:?}");
        }
    }

    #[test]
    fn a_type_exported_from_a_private_module_is_checked_too() {
        let files = [
            (FACADE, "//! It.\npub mod http;\n"),
            ("tidewire/src/http/mod.rs", "//! It.\npub use crate::frontend::site::Site;\n"),
            ("tidewire/src/frontend/site.rs", "\npub struct Site(pub Value);\n"),
        ];
        let found = findings(&files.map(|(path, text)| (path.to_owned(), text.to_owned())));
        assert!(found.len() == 1 && found[0].contains("names Value"), "{found:?}");
    }

    #[test]
    fn a_type_of_a_lower_layer_of_core_is_checked_too() {
        for (export, path) in
            [("id::Dot", "core/log/src/id.rs"), ("tree::Dot", "core/feed/src/contract/dot.rs")]
        {
            let facade = format!("//! It.\npub use tidewire_core::{export};\n");
            let dot = "\npub struct Dot(pub Value);\n".to_owned();
            let found = findings(&[(FACADE.to_owned(), facade), (path.to_owned(), dot)]);
            assert!(found.len() == 1 && found[0].starts_with(path), "{found:?}");
        }
    }

    #[test]
    fn a_type_that_another_crate_passes_on_is_checked_too() {
        let files = [
            (FACADE, "//! It.\npub use tidewire_cluster::Tree;\n"),
            ("tidewire/cluster/src/lib.rs", "//! It.\npub use tidewire_core::tree::{Tree, Value};\n"),
            ("core/src/tree/core.rs", "\npub struct Tree(pub Value);\n"),
        ];
        let found = findings(&files.map(|(path, text)| (path.to_owned(), text.to_owned())));
        assert!(found.len() == 1 && found[0].contains("names Value"), "{found:?}");
    }

    #[test]
    fn a_type_of_a_connector_crate_is_checked_too() {
        let files = [
            (FACADE, "//! It.\npub use tidewire_connectors as connectors;\n"),
            ("connectors/src/lib.rs", "//! It.\npub mod kafka;\npub use tidewire_connectors_base::tls;\n"),
            ("connectors/src/kafka.rs", "//! It.\npub use tidewire_connectors_kafka::KafkaSink;\n"),
            ("connectors/kafka/src/sink.rs", "\npub struct KafkaSink(pub Value);\n"),
            ("connectors/base/src/tls/mod.rs", "\npub struct TlsFiles(pub Value);\n"),
        ];
        let found = findings(&files.map(|(path, text)| (path.to_owned(), text.to_owned())));
        assert_eq!(found.len(), 2, "{found:?}");
    }

    #[test]
    fn what_is_exported_hidden_or_private_is_no_finding() {
        for good in [
            "\nimpl Tree {\n    pub fn get(&self, key: impl Into<Bytes>) -> Result<Line, Error> {\n        Value\n    }\n}\n",
            "\nimpl Tree {\n    #[doc(hidden)]\n    pub fn get(&self) -> Value {}\n\n    pub(super) fn set(&self, to: Value) {}\n}\n",
            "\npub trait Tree {\n    type Made;\n    fn make(&self) -> Self::Made;\n}\n",
            "\nimpl From<Value> for Tree {\n    fn from(value: Value) -> Self {}\n}\n",
            "\npub struct Tree {\n    value: Value,\n}\n\nimpl Other {\n    pub fn get(&self) -> Value {}\n}\n",
        ] {
            assert_eq!(caught(good), Vec::<String>::new(), "{good}");
        }
    }
}
