//! Rules about who may use whom: the rooms of core stand in order, and so do the floors of a tree, of a
//! cluster and of the Kafka connector, and the crates.

use std::collections::{BTreeMap, BTreeSet};

use super::parts;
use super::source::{Source, words};

/// The source folders of the three crates that make up core.
pub(super) const CORE_SOURCES: [&str; 3] = ["core/src/", "core/log/src/", "core/feed/src/"];
/// The rooms of core, tier by tier. A room uses its own tier and those above it.
const ROOMS: &[&[&str]] = &[
    &[
        "limits",
        "id",
        "error",
        "random",
        "latest",
        "clock",
        "metrics",
        "tasks",
        "budget",
        "units",
        "testing",
        "opaque",
        "backoff",
        "logging",
        "ownership",
        "heap",
        "small_map",
        "rarely_set",
        "health",
        // The macro of `health`, which is exported from the root of its crate.
        "causes",
    ],
    // A block carries a version vector, so the vectors stand above it.
    &["causal"],
    &["record"],
    &["reports"],
    &["disk"],
    &["meta"],
    &["dead_letters"],
    &["wal"],
    // The feed knows a tree only as the trait that it reads from, so it stands above.
    &["feed"],
    // A consumer's position is the feed's cursor.
    &["cursors"],
    &["contract"],
    &["sink"],
    &["tree"],
    &["gc", "cross_tree"],
];
/// The words that a far side shares with this one; the transport uses nothing else.
const TRANSPORT_USES: &[&str] = &["transport", "record", "causal", "reports"];

/// A module whose submodules are ordered.
struct Building {
    /// The name of the module, which is at the root of its crate. It is empty for the crate itself.
    name: &'static str,
    folder: &'static str,
    /// The submodules, from the bottom up. Each uses only those before it.
    floors: &'static [&'static str],
    /// The submodules outside the order, which every floor may use.
    shared: &'static [&'static str],
    /// The submodules that see the whole building. They may use everything, and no floor may use them.
    whole: &'static [&'static str],
}

const TREE: Building = Building {
    name: "tree",
    folder: "core/src/tree/",
    floors: &[
        "formats",
        "store",
        "gate",
        "merged",
        "write",
        "read",
        "snapshot",
        "values",
        "streams",
        "sagas",
        "consumers",
        "commit",
        "transfer",
        "replication",
        "collect",
        "lifecycle",
        "typed",
    ],
    shared: &["handle", "decoders", "metrics", "sources"],
    whole: &[],
};

const CLUSTER: Building = Building {
    name: "cluster",
    folder: "tidewire/cluster/src/cluster/",
    floors: &[
        "findings",
        "meta_store",
        "reloaded",
        "owned_work",
        "log_maintenance",
        "consumers",
        "directory",
        "site_files",
        "reserve_file",
        "certificates",
        "redis_port",
        "node_ownership",
        "context",
        "recovery_status",
        "site_tree",
        "shutdowns",
        "clock_upkeep",
        "cross_tree",
        "log_ends",
        "peers",
        "first_catch_up",
        "sinks",
        "sources",
        "homes",
        "trees",
        "retirement",
        "recovery",
        "backup",
    ],
    shared: &[],
    whole: &["api", "site", "health", "reload", "isolation", "stopping"],
};

const KAFKA: Building = Building {
    name: "",
    folder: "connectors/kafka/src/",
    floors: &["partitioner", "causes", "config", "client", "audit", "sink", "source", "mailbox"],
    shared: &[],
    whole: &[],
};

const KAFKA_SINK: Building = Building {
    name: "sink",
    folder: "connectors/kafka/src/sink/",
    floors: &["delivery", "context", "topics", "output", "progress", "guarantee", "messages", "watch", "run"],
    shared: &[],
    whole: &[],
};

/// The crate that the tests of every crate depend on.
const TEST_FEATURES: &str = "tidewire-test-features";
/// What each crate of the workspace may depend on.
const CRATES: &[(&str, &[&str])] = &[
    ("core/log", &[]),
    ("core/feed", &["tidewire-core-log"]),
    ("core", &["tidewire-core-log", "tidewire-core-feed"]),
    ("tests/features", &[]),
    ("tests/tidy", &[]),
    ("shipper", &["tidewire-core"]),
    ("applier", &["tidewire-core"]),
    // The applier is needed only by its tests.
    ("shipper/mailbox", &["tidewire-core", "tidewire-shipper", "tidewire-applier"]),
    ("core/site", &["tidewire-core"]),
    ("core/source", &["tidewire-core"]),
    ("connectors/base", &["tidewire-core"]),
    // Neither of these two depends on the other, so an edit to one does not rebuild the other.
    (
        "connectors/kafka",
        &["tidewire-core", "tidewire-mailbox", "tidewire-source", "tidewire-connectors-base"],
    ),
    (
        "connectors/postgres",
        &["tidewire-core", "tidewire-site", "tidewire-source", "tidewire-connectors-base"],
    ),
    (
        "connectors",
        &[
            "tidewire-core",
            "tidewire-mailbox",
            "tidewire-site",
            "tidewire-connectors-base",
            "tidewire-connectors-kafka",
            "tidewire-connectors-postgres",
        ],
    ),
    (
        "tidewire/cluster",
        &[
            "tidewire-core",
            "tidewire-shipper",
            "tidewire-applier",
            "tidewire-mailbox",
            "tidewire-site",
            "tidewire-source",
            "tidewire-connectors",
        ],
    ),
    // The front ends do not depend on each other, so an edit to one rebuilds none of the others.
    ("tidewire/http", &["tidewire-core", "tidewire-connectors", "tidewire-cluster"]),
    ("tidewire/redis", &["tidewire-core", "tidewire-connectors", "tidewire-cluster"]),
    ("tidewire/cli", &["tidewire-core", "tidewire-site", "tidewire-connectors", "tidewire-cluster"]),
    ("tidewire/demo", &["tidewire-core", "tidewire-connectors", "tidewire-cluster"]),
    (
        "tidewire/bench",
        &["tidewire-core", "tidewire-site", "tidewire-connectors", "tidewire-cluster", "tidewire-cli"],
    ),
    (
        "tidewire",
        &[
            "tidewire-core",
            "tidewire-mailbox",
            "tidewire-site",
            "tidewire-source",
            "tidewire-connectors",
            "tidewire-connectors-base",
            "tidewire-cluster",
            "tidewire-http",
            "tidewire-redis",
            "tidewire-cli",
            "tidewire-demo",
            "tidewire-benchmarks",
        ],
    ),
    // A program needs one dependency, whatever it does.
    ("examples", &["tidewire"]),
    (
        "tests/counts",
        &[
            "tidewire",
            "tidewire-core",
            "tidewire-shipper",
            "tidewire-applier",
            "tidewire-connectors",
            "tidewire-connectors-base",
        ],
    ),
    ("tests/embedding", &["tidewire"]),
    ("examples/plugin", &["tidewire"]),
    ("examples/nats", &["tidewire"]),
    (
        "tests",
        &[
            "tidewire-cluster",
            "tidewire-mailbox",
            "tidewire-core",
            "tidewire-shipper",
            "tidewire-applier",
            "tidewire-site",
            "tidewire-source",
            "tidewire-connectors",
        ],
    ),
];

/// Imports of core against the order of its rooms. Tests may use what they need.
pub(super) fn rooms_of_core(source: &Source) -> Vec<String> {
    let inside = CORE_SOURCES.iter().find_map(|folder| source.path.strip_prefix(folder));
    let Some(inside) = inside else { return Vec::new() };
    if inside == "lib.rs" || inside.ends_with("tests.rs") || inside.ends_with("/conformance.rs") {
        return Vec::new();
    }
    let room = inside.split(['/', '.']).next().unwrap_or_default();
    if tier(room).is_none() && room != "transport" {
        return vec![format!("{}: the room {room:?} has no place in the order of rooms", source.path)];
    }
    let forbidden = |used: &str| match (tier(room), tier(used)) {
        (None, Some(words)) => words > 0 && !TRANSPORT_USES.contains(&used),
        (None, None) => !TRANSPORT_USES.contains(&used),
        (Some(own), Some(used)) => used > own,
        (Some(_), None) => true,
    };
    rooms_used(source.shipped_code())
        .into_iter()
        .filter(|(_, used)| forbidden(used))
        .map(|(at, used)| source.finding(at, &format!("{room} uses {used}, which does not stand above it")))
        .collect()
}

/// A tree works with any provider of its log, so it names none. Tests may.
pub(super) fn provider_of_a_tree(source: &Source) -> Vec<String> {
    let Some(inside) = source.path.strip_prefix("core/src/tree/") else { return Vec::new() };
    if inside.ends_with("tests.rs") || inside.split('/').any(|part| part == "tests") {
        return Vec::new();
    }
    let code = source.shipped_code();
    let named = code.match_indices("wal::").filter(|(at, _)| {
        let rest = &code[at + "wal::".len()..];
        let names = rest.strip_prefix('{').map_or_else(|| vec![head(rest)], heads_of_list);
        names.iter().any(|name| name == "file")
    });
    named
        .map(|(at, _)| source.finding(at, "a tree uses the log through its contract, not `wal::file`"))
        .collect()
}

/// Only `client` names the client library of Kafka. The root of the crate re-exports it, and tests may use it.
pub(super) fn kafka_library(source: &Source) -> Vec<String> {
    let Some(inside) = source.path.strip_prefix(KAFKA.folder) else { return Vec::new() };
    if inside.starts_with("client/") || inside.starts_with("tests/") || inside.ends_with("tests.rs") {
        return Vec::new();
    }
    let code = source.shipped_code();
    let named =
        words(code, "rdkafka").filter(|at| inside != "lib.rs" || !code[*at..].starts_with("rdkafka;"));
    named.map(|at| source.finding(at, "only `client` may use rdkafka")).collect()
}

/// Paths in a building against the order of its floors. Tests may use what they need.
pub(super) fn floors(files: &[(String, String)]) -> Vec<String> {
    [TREE, CLUSTER, KAFKA, KAFKA_SINK].iter().flat_map(|building| floors_of(building, files)).collect()
}

/// A name that the building's `mod.rs` exports, such as `crate::tree::Stream`, counts for the floor that it comes from.
fn floors_of(building: &Building, files: &[(String, String)]) -> Vec<String> {
    let mut exports = BTreeMap::new();
    let mut sources = Vec::new();
    for (path, text) in files {
        let Some(inside) = path.strip_prefix(building.folder).and_then(|inside| inside.strip_suffix(".rs"))
        else {
            continue;
        };
        let module: Vec<&str> = inside.split('/').filter(|part| !["mod", "lib"].contains(part)).collect();
        let is_test = module.iter().any(|part| part.ends_with("tests"));
        if module.is_empty() {
            for (_, used) in imports(&Source::new(path, text).code) {
                let name = used.rsplit([':', ' ']).next().unwrap_or_default();
                exports.insert(name.to_owned(), head(used.trim_start_matches("self::")));
            }
        } else if ![building.shared, building.whole].concat().contains(&module[0]) && !is_test {
            sources.push((module, Source::new(path, text)));
        }
    }
    let paths = sources.iter().flat_map(|(module, source)| upward_paths(building, source, module, &exports));
    let parts = if building.whole.is_empty() { Vec::new() } else { parts::findings(&sources) };
    paths.chain(parts).collect()
}

/// `module` is the path of `source` within the building, and `exports` has the floor of each name in its `mod.rs`.
fn upward_paths(
    building: &Building,
    source: &Source,
    module: &[&str],
    exports: &BTreeMap<String, String>,
) -> Vec<String> {
    let level = |folder: &str| building.floors.iter().position(|floor| *floor == folder);
    let own = module[0];
    if level(own).is_none() {
        return vec![format!("{}: the module {own:?} has no place in the order of floors", source.path)];
    }
    let code = source.shipped_code();
    let mut paths = imports(code);
    // Paths in expressions and types. The start of an import is found here again, so duplicates are removed below.
    for at in words(code, "crate").chain(words(code, "super")).filter(|at| !code[..*at].ends_with("::")) {
        let path: String =
            code[at..].chars().take_while(|c| c.is_alphanumeric() || "_:".contains(*c)).collect();
        if !code[..at].ends_with("pub(in ") && !code[..at].ends_with("pub(") && !path.ends_with(':') {
            paths.push((at, path));
        }
    }
    let mut findings = BTreeSet::new();
    for (at, path) in paths {
        let Some(first) = first_within(building.name, &path, module) else { continue };
        let used = exports.get(&first).unwrap_or(&first);
        if first.is_empty() {
            findings.insert(source.finding(at, "an import of the whole module hides which floors are used"));
        } else if level(used) > level(own) || building.whole.contains(&used.as_str()) {
            findings.insert(source.finding(at, &format!("{own} uses {used}, which is a higher floor")));
        }
    }
    findings.into_iter().collect()
}

/// The segment after the building in a path that is written in `module`. It is empty for the building itself or a glob.
fn first_within(building: &str, path: &str, module: &[&str]) -> Option<String> {
    let root = Vec::from_iter(Some(building).filter(|name| !name.is_empty()));
    let mut absolute = [&root, module].concat();
    let mut segments = path.split(' ').next()?.split("::").peekable();
    if !matches!(segments.peek(), Some(&("crate" | "super" | "self"))) {
        return None;
    }
    for segment in segments {
        match segment {
            "crate" => absolute.clear(),
            "super" => _ = absolute.pop(),
            "self" | "*" => {}
            name => absolute.push(name),
        }
    }
    Some(absolute.strip_prefix(&root[..])?.first().copied().unwrap_or_default().to_owned())
}

/// Every path that the code imports, with the position of its `use`.
fn imports(code: &str) -> Vec<(usize, String)> {
    let mut imports = Vec::new();
    for at in words(code, "use") {
        let list = code[at + "use".len()..].split(';').next().unwrap_or_default();
        imports.extend(leaves("", list).into_iter().map(|path| (at, path)));
    }
    imports
}

/// The paths in a list of imports, each after `prefix`: `a::{b, c::D}, e` gives `a::b`, `a::c::D` and `e`.
fn leaves(prefix: &str, list: &str) -> Vec<String> {
    let mut depth = 0;
    let items = list.split(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        c == ',' && depth == 0
    });
    let mut paths = Vec::new();
    for item in items.map(str::trim).filter(|item| !item.is_empty()) {
        match item.strip_suffix('}').and_then(|item| item.split_once('{')) {
            Some((start, inner)) => paths.extend(leaves(&format!("{prefix}{start}"), inner)),
            None => paths.push(format!("{prefix}{item}")),
        }
    }
    paths
}

fn tier(room: &str) -> Option<usize> {
    ROOMS.iter().position(|rooms| rooms.contains(&room))
}

/// The first segments behind each `crate::`, lower case, braces included: modules, that is.
fn rooms_used(code: &str) -> Vec<(usize, String)> {
    let mut used = Vec::new();
    for (at, _) in code.match_indices("crate::") {
        if code[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == '$') {
            continue;
        }
        let rest = &code[at + "crate::".len()..];
        let names = match rest.strip_prefix('{') {
            Some(list) => heads_of_list(list),
            None => vec![head(rest)],
        };
        let modules = names.into_iter().filter(|name| name.starts_with(|c: char| c.is_ascii_lowercase()));
        used.extend(modules.map(|name| (at, name)));
    }
    used
}

fn heads_of_list(list: &str) -> Vec<String> {
    let (mut depth, mut names, mut fresh) = (0, Vec::new(), true);
    for (at, c) in list.char_indices() {
        match c {
            '}' if depth == 0 => break,
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => fresh = true,
            c if fresh && !c.is_whitespace() => {
                names.push(head(&list[at..]));
                fresh = false;
            }
            _ => {}
        }
    }
    names
}

fn head(path: &str) -> String {
    path.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
}

/// A manifest's dependencies against the order of crates. Development dependencies count too.
pub(super) fn crates(path: &str, text: &str) -> Vec<String> {
    let Some(name) = path.strip_suffix("/Cargo.toml") else { return Vec::new() };
    let Some((_, allowed)) = CRATES.iter().find(|(package, _)| *package == name) else {
        return vec![format!("{path}: the crate has no place in the order of crates")];
    };
    let mut findings = Vec::new();
    let mut in_dependencies = false;
    for line in text.lines() {
        if let Some(section) = line.trim().strip_prefix('[') {
            in_dependencies = section.trim_end_matches(']').ends_with("dependencies");
            continue;
        }
        let dependency: String = line.chars().take_while(|c| c.is_alphanumeric() || *c == '-').collect();
        let ours = dependency == "tidewire" || dependency.starts_with("tidewire-");
        if in_dependencies && ours && dependency != TEST_FEATURES && !allowed.contains(&dependency.as_str()) {
            findings.push(format!("{path}: {name} must not depend on {dependency}"));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caught(path: &str, text: &str) -> usize {
        rooms_of_core(&Source::new(path, text)).len()
    }

    #[test]
    fn a_room_that_uses_what_stands_below_it_is_caught() {
        assert_eq!(caught("core/log/src/disk/real.rs", "use crate::wal::Writer;"), 1);
        assert_eq!(caught("core/src/id.rs", "fn f() { crate::record::g() }"), 1);
        assert_eq!(caught("core/src/wal/x.rs", "use crate::{tree, id::{Lsn, tree}, feed::Cursor};"), 2);
        assert_eq!(caught("core/src/wal/x.rs", "use crate::transport::Frame;"), 1);
        assert_eq!(
            caught("core/src/wal/x.rs", "use crate::disk::Disk; use crate::id::Lsn; // crate::tree"),
            0
        );
        assert_eq!(caught("core/src/wal/x.rs", "#[cfg(test)]\nmod tests { use crate::tree::Tree; }"), 0);
    }

    #[test]
    fn a_transport_that_uses_more_than_words_is_caught() {
        assert_eq!(caught("core/feed/src/transport/x.rs", "use crate::wal::X; use crate::feed::Y;"), 2);
        assert_eq!(
            caught("core/src/transport/x.rs", "use crate::{id::X, record::Y, causal::Z, transport::W};"),
            0
        );
    }

    #[test]
    fn a_tree_that_names_a_provider_is_caught() {
        let caught = |path, text| provider_of_a_tree(&Source::new(path, text)).len();
        for text in ["use crate::wal::file::FileStorage;", "use crate::wal::{Log, file::FileStorage};"] {
            assert_eq!(caught("core/src/tree/seed/x.rs", text), 1, "{text}");
            assert_eq!(caught("core/src/tree/tests/site.rs", text), 0, "{text}");
            assert_eq!(caught("core/src/wal/x.rs", text), 0, "{text}");
        }
        assert_eq!(caught("core/src/tree/x.rs", "use crate::wal::{Filter, Log};"), 0);
    }

    fn caught_on_floor(inside: &str, text: &str) -> usize {
        let exports = "pub use store::Row;\npub use handle::Tree;\npub use streams::{\n    Append, Handle as Stream,\n};";
        let files = [("mod.rs", exports), (inside, text)];
        floors(&files.map(|(inside, text)| (format!("{}{inside}", TREE.folder), text.to_owned()))).len()
    }

    #[test]
    fn a_floor_that_uses_a_higher_one_is_caught_however_the_path_is_written() {
        for (inside, text) in [
            ("write/keys.rs", "use crate::tree::streams::Streams;"),
            ("write/keys.rs", "use crate::tree::{store::State, read::{keys::Page, token}};"),
            ("write/keys.rs", "use crate::{error::Error, tree::lifecycle as above};"),
            ("write/keys.rs", "fn f() { crate::tree::replication::seed::g() }"),
            ("write/keys.rs", "use crate::tree::{Row, Append, Tree};"),
            ("write/keys.rs", "fn f(stream: crate::tree::Stream) {}"),
            ("write/keys.rs", "use super::super::consumers::Consumers;"),
            ("write/mod.rs", "pub(super) use super::snapshot::Snapshots;"),
            ("write/filter/json.rs", "fn f() { super::super::super::read::g() }"),
            ("write/keys.rs", "use crate::tree::*;"),
            ("write/keys.rs", "use crate::tree::{self, Row};"),
            ("attic/boxes.rs", ""),
        ] {
            assert_eq!(caught_on_floor(inside, text), 1, "{inside}: {text}");
        }
    }

    #[test]
    fn a_floor_may_use_lower_ones_and_the_tree_and_its_tests_may_use_any() {
        for (inside, text) in [
            ("write/keys.rs", "use crate::tree::{Row, Tree, handle::TreeInner, merged::Lane, write::batch};"),
            ("write/keys.rs", "use super::read; pub(in crate::tree) fn f() {} // crate::tree::streams"),
            ("write/mod.rs", "pub(super) mod keys; use crate::wal::read;"),
            ("write/keys.rs", "#[cfg(test)]\nmod tests { use crate::tree::Stream; }"),
            ("write/observer_tests.rs", "use crate::tree::Stream;"),
            ("merged/tests/rounds.rs", "use crate::tree::Stream;"),
            ("handle.rs", "use super::lifecycle::Reaper;"),
        ] {
            assert_eq!(caught_on_floor(inside, text), 0, "{inside}: {text}");
        }
    }

    #[test]
    fn single_files_of_a_cluster_are_floors_too() {
        for (inside, text, expected) in [
            ("directory.rs", "use super::peers::links::Links;", 1),
            ("peers/links.rs", "use crate::cluster::reload::apply;", 1),
            ("attic.rs", "", 1),
            ("peers/links.rs", "use crate::cluster::{directory::Layout, context::SiteContext};", 0),
            ("sinks/mod.rs", "use crate::cluster::homes::TreeHomes;", 1),
            ("sinks/mod.rs", "use crate::cluster::site::parts::SiteResources;", 1),
            ("sinks/mod.rs", "fn f(site: &crate::Cluster) {}", 1),
            ("sinks/mod.rs", "fn f(id: ClusterId) {} // Cluster", 0),
            ("stopping.rs", "use super::health::stalls::Delivery; impl Cluster {}", 0),
        ] {
            let files = [(format!("{}{inside}", CLUSTER.folder), text.to_owned())];
            assert_eq!(floors(&files).len(), expected, "{inside}: {text}");
        }
    }

    #[test]
    fn the_kafka_connector_and_its_sink_have_floors() {
        for (inside, text, expected) in [
            ("client/reader.rs", "use crate::audit::marks::Mark;", 1),
            ("config/mod.rs", "use super::client::properties;", 1),
            ("audit/state.rs", "use crate::KafkaSink;", 1),
            ("sink/guarantee/late/mod.rs", "use crate::sink::run::KafkaRun;", 1),
            ("attic.rs", "", 1),
            ("sink/run.rs", "use crate::{audit::marks::Mark, sink::output::Output};", 0),
        ] {
            let files = [("lib.rs", "pub use sink::KafkaSink;"), (inside, text)]
                .map(|(path, text)| (format!("{}{path}", KAFKA.folder), text.to_owned()));
            assert_eq!(floors(&files).len(), expected, "{inside}: {text}");
        }
    }

    #[test]
    fn only_the_client_of_the_kafka_connector_names_its_library() {
        for (inside, text, expected) in [
            ("sink/run.rs", "use rdkafka::Offset;", 1),
            ("lib.rs", "pub use rdkafka; pub use rdkafka::Offset;", 1),
            ("client/reader.rs", "use rdkafka::Offset;", 0),
            ("config/mod.rs", "struct Settings { librdkafka: String }", 0),
        ] {
            let path = format!("{}{inside}", KAFKA.folder);
            assert_eq!(kafka_library(&Source::new(&path, text)).len(), expected, "{inside}: {text}");
        }
    }

    #[test]
    fn a_room_without_a_place_is_caught() {
        assert_eq!(caught("core/src/attic/x.rs", ""), 1);
    }

    #[test]
    fn a_crate_that_depends_against_the_order_is_caught() {
        let shipper = "[dependencies]\ntidewire-core.workspace = true\ntidewire-applier = { path = \"x\" }\n";
        assert_eq!(crates("shipper/Cargo.toml", shipper).len(), 1);
        assert_eq!(crates("core/Cargo.toml", "[dev-dependencies]\ntidewire.workspace = true\n").len(), 1);
        assert_eq!(crates("attic/Cargo.toml", "").len(), 1);
        assert!(
            crates("tidewire/Cargo.toml", "[package]\nname = \"tidewire\"\n[dependencies]\nserde = \"1\"")
                .is_empty()
        );
    }
}
