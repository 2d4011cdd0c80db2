//! Finds sources that would read what a sink has written, so that the same changes go round forever.
//!
//! Only the built-in types are examined, and a system is recognized only if both sections name the same address.

use std::collections::BTreeSet;

use tidewire_source::matches_tree;

use crate::config::{ClusterConfig, Problem, SinkConfig, SourceConfig, Types};

impl ClusterConfig {
    /// Returns a problem for each source that forms a loop with `sinks`.
    pub(crate) fn source_loops(&self, sinks: &[SinkConfig], types: &Types) -> Vec<Problem> {
        let sources = self.sources.iter().enumerate();
        let built_in: Vec<_> = sources.filter(|(_, source)| !types.is_plugin_source(&source.kind)).collect();
        // Each route carries the changes of the sink's tree through a topic into the source's tree.
        let mut routes = Vec::new();
        let mut problems = Vec::new();
        for &(index, source) in &built_in {
            for sink in sinks {
                routes.extend(shared_topic(source, sink).map(|topic| (index, source, sink, topic)));
                let message = table_loop(source, sink);
                problems
                    .extend(message.map(|message| Problem::new(format!("sources[{index}].url"), message)));
            }
        }
        let mut edges: Vec<_> =
            routes.iter().map(|(_, source, sink, _)| (&*sink.tree, &*source.tree)).collect();
        problems.extend(self.collection_loops(&mut edges, types));
        for (index, source, sink, topic) in &routes {
            let remedy = if source.tree != sink.tree {
                // The header names only the last tree that a change has passed through.
                leads_to(&edges, &*source.tree, &*sink.tree).then(|| {
                    format!(
                        "other sinks and sources carry the changes of tree {} back to tree {}, so remove one of them",
                        source.tree, sink.tree
                    )
                })
            } else if !sends_tree_header(sink) {
                Some(
                    "add \"origin\" to the sink's message_headers, so that the source skips its messages"
                        .to_owned(),
                )
            } else {
                let skips = source.settings.get("skip_own_messages").and_then(toml::Value::as_bool);
                (skips == Some(false)).then(|| "remove skip_own_messages = false".to_owned())
            };
            problems.extend(remedy.map(|remedy| {
                let message = format!(
                    "sink {} of tree {} writes to the topic {topic:?}, which would form a loop; {remedy}",
                    sink.name, sink.tree
                );
                Problem::new(format!("sources[{index}].topic"), message)
            }));
        }
        let circles = table_circles(&built_in, sinks, copies_table, copies_topic);
        problems.extend(circles.into_iter().map(|(index, circle)| {
            let message = format!(
                "{circle}, which would form a loop; remove one of the sinks, or set their key_prefixes to the \
                 other tables that they should copy"
            );
            Problem::new(format!("sources[{index}].url"), message)
        }));
        problems
    }

    /// Adds to `edges` the routes from each collected tree to its copy. Returns a problem for each source whose tree leads
    /// back to one that it collects.
    fn collection_loops<'c>(&'c self, edges: &mut Vec<(&'c str, &'c str)>, types: &Types) -> Vec<Problem> {
        let mut routes = Vec::new();
        for (index, source) in self.sources.iter().enumerate() {
            let Some(from) = types.collected_by(source) else { continue };
            // Only a tree that a source writes can be part of a loop.
            let written = self.sources.iter().map(|other| &*other.tree);
            routes.extend(
                written.filter(|tree| matches_tree(from, tree)).map(|tree| (index, tree, &*source.tree)),
            );
        }
        edges.extend(routes.iter().map(|(_, tree, target)| (*tree, *target)));
        routes.retain(|(_, tree, target)| leads_to(edges, *target, *tree));
        routes.dedup_by_key(|(index, ..)| *index);
        let describe = |(index, tree, target): (usize, &str, &str)| {
            let route = if tree == target {
                "it writes".to_owned()
            } else {
                format!("gets the changes of tree {target}")
            };
            let message = format!(
                "matches tree {tree}, which {route}; that would form a loop, so use a narrower pattern"
            );
            Problem::new(format!("sources[{index}].from"), message)
        };
        routes.into_iter().map(describe).collect()
    }

    /// Returns a warning for each PostgreSQL source that may form a loop. That depends on the tables of its
    /// publication, which only the database knows.
    pub(in crate::config) fn source_warnings(&self) -> Vec<String> {
        let pairs = self.sources.iter().flat_map(|source| self.sinks.iter().map(move |sink| (source, sink)));
        let warning = |(source, sink): (&SourceConfig, &SinkConfig)| {
            format!(
                "source {} reads the database that sink {} writes, both for tree {}; keep the sink's tables out of \
                 the source's publication, or changes will go round in a loop",
                source.name, sink.name, source.tree
            )
        };
        let sources: Vec<_> = self.sources.iter().enumerate().collect();
        let circles = table_circles(&sources, &self.sinks, may_copy_table, may_copy_topic);
        let circles = circles.into_iter().map(|(_, circle)| {
            format!(
                "{circle}; keep the table out of the source's publication, or changes may go round in a loop"
            )
        });
        pairs.filter(|(source, sink)| shares_database(source, sink)).map(warning).chain(circles).collect()
    }
}

fn text<'a>(settings: &'a toml::Table, key: &str) -> Option<&'a str> {
    settings.get(key)?.as_str()
}

/// Spells an address in one way, so that `LOCALHOST` and `127.0.0.1:9092` are equal.
fn normalized(address: &str, default_port: u16) -> String {
    let address = address.trim().to_ascii_lowercase();
    let address = address.rsplit("://").next().unwrap_or_default();
    let with_port = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port): (&str, u16) = with_port.unwrap_or((address, default_port));
    let host = if matches!(host, "localhost" | "[::1]") { "127.0.0.1" } else { host };
    format!("{host}:{port}")
}

/// Returns the topic that a Kafka sink writes and a Kafka source reads, if they have a broker in common.
fn shared_topic(source: &SourceConfig, sink: &SinkConfig) -> Option<String> {
    let topic = |settings, tree| text(settings, "topic").unwrap_or("{tree}").replace("{tree}", tree);
    let brokers = |settings| -> BTreeSet<String> {
        let listed = text(settings, "brokers").into_iter().flat_map(|brokers| brokers.split(','));
        listed.map(|broker| normalized(broker, 9092)).collect()
    };
    let read = topic(&source.settings, &source.tree);
    let is_shared = source.kind == "kafka"
        && sink.kind == "kafka"
        && read == topic(&sink.settings, &sink.tree)
        && !brokers(&source.settings).is_disjoint(&brokers(&sink.settings));
    is_shared.then_some(read)
}

/// `origin` selects both `tw-origin` and `tw-tree`.
fn sends_tree_header(sink: &SinkConfig) -> bool {
    let headers = sink.settings.get("message_headers").and_then(toml::Value::as_array);
    headers.is_none_or(|headers| headers.iter().any(|header| header.as_str() == Some("origin")))
}

/// Returns whether a path of `edges` leads from one tree or sink to another.
fn leads_to<T: Copy + Ord>(edges: &[(T, T)], from: T, to: T) -> bool {
    let (mut reached, mut pending) = (BTreeSet::from([from]), vec![from]);
    while let Some(current) = pending.pop() {
        let next = edges.iter().filter(|(start, _)| *start == current).map(|(_, end)| *end);
        pending.extend(next.filter(|end| reached.insert(*end)));
    }
    reached.contains(&to)
}

/// Returns the server and the database that a PostgreSQL `url` names.
pub(super) fn database_of(settings: &toml::Table) -> Option<(String, &str)> {
    let (_, rest) = text(settings, "url")?.split('?').next()?.split_once("://")?;
    let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
    let (user, server) = authority.rsplit_once('@').unwrap_or(("", authority));
    Some((normalized(server, 5432), if database.is_empty() { user } else { database }))
}

fn shares_database(source: &SourceConfig, sink: &SinkConfig) -> bool {
    source.tree == sink.tree && reads_database_of(source, sink)
}

/// Returns whether `source` stores the rows of the database that `sink` writes.
fn reads_database_of(source: &SourceConfig, sink: &SinkConfig) -> bool {
    source.kind == "postgres"
        && !source.sends_events()
        && sink.kind == "postgres"
        && database_of(&source.settings).is_some_and(|read| Some(read) == database_of(&sink.settings))
}

/// Returns the table of a PostgreSQL sink, without the default schema.
fn table_of(sink: &SinkConfig) -> String {
    let table = text(&sink.settings, "table").unwrap_or("{tree}");
    table.strip_prefix("public.").unwrap_or(table).replace("{tree}", &sink.tree)
}

/// Returns the prefixes under which `source` may store the rows of the table that `writer` writes.
fn row_prefixes(source: &SourceConfig, writer: &SinkConfig) -> [String; 2] {
    let (key_prefix, table) = (text(&source.settings, "key_prefix").unwrap_or_default(), table_of(writer));
    [format!("{key_prefix}{table}/"), format!("{key_prefix}public.{table}/")]
}

/// Returns whether the `key_prefixes` of `reader` name the rows that `source` reads from the table of `writer`.
fn names_table(writer: &SinkConfig, source: &SourceConfig, reader: &SinkConfig) -> bool {
    let rows = row_prefixes(source, writer);
    reader.key_prefixes.iter().any(|prefix| rows.iter().any(|rows| prefix.starts_with(rows)))
}

/// Returns whether `reader` gets those rows if the table is published.
fn may_copy_table(writer: &SinkConfig, source: &SourceConfig, reader: &SinkConfig) -> bool {
    let rows = row_prefixes(source, writer);
    reader.key_prefixes.is_empty()
        || reader.key_prefixes.iter().any(|prefix| rows.iter().any(|rows| rows.starts_with(prefix)))
        || names_table(writer, source, reader)
}

/// Returns whether the settings show that `reader` is meant to copy those rows: it names them, or it fills the columns
/// of a table with the same name.
fn copies_table(writer: &SinkConfig, source: &SourceConfig, reader: &SinkConfig) -> bool {
    let matches_columns = reader.settings.get("match_columns").and_then(toml::Value::as_bool) == Some(true);
    names_table(writer, source, reader)
        || (matches_columns && table_of(writer) == table_of(reader) && may_copy_table(writer, source, reader))
}

/// Returns whether `reader` gets every key that a source reads from the topic of `writer`.
fn copies_topic(writer: &SinkConfig, _: &SourceConfig, reader: &SinkConfig) -> bool {
    let is_selected = |keys: &String| reader.key_prefixes.iter().any(|prefix| keys.starts_with(prefix));
    reader.key_prefixes.is_empty()
        || (!writer.key_prefixes.is_empty() && writer.key_prefixes.iter().all(is_selected))
}

/// Returns whether `reader` can get some of those keys.
fn may_copy_topic(writer: &SinkConfig, _: &SourceConfig, reader: &SinkConfig) -> bool {
    let overlaps = |keys: &String| {
        reader.key_prefixes.iter().any(|prefix| keys.starts_with(prefix) || prefix.starts_with(keys))
    };
    reader.key_prefixes.is_empty()
        || writer.key_prefixes.is_empty()
        || writer.key_prefixes.iter().any(overlaps)
}

/// Decides whether what one sink writes passes through a source to the next sink.
type CopyRule = fn(&SinkConfig, &SourceConfig, &SinkConfig) -> bool;

/// Finds the PostgreSQL sources on circles of two or more trees, and returns the index and a description of each. The
/// rest of a circle may lead through tables or through Kafka topics.
fn table_circles(
    sources: &[(usize, &SourceConfig)],
    sinks: &[SinkConfig],
    through_table: CopyRule,
    through_topic: CopyRule,
) -> BTreeSet<(usize, String)> {
    let mut routes = Vec::new();
    for &(index, source) in sources {
        for (from, writer) in sinks.iter().enumerate().filter(|(_, sink)| sink.tree != source.tree) {
            let copies = if reads_database_of(source, writer) {
                through_table
            } else if shared_topic(source, writer).is_some() {
                through_topic
            } else {
                continue;
            };
            let readers = sinks.iter().enumerate();
            let readers =
                readers.filter(|(_, sink)| sink.tree == source.tree && copies(writer, source, sink));
            routes.extend(readers.map(|(to, _)| (index, source, from, to)));
        }
    }
    let edges: Vec<_> = routes.iter().map(|&(_, _, from, to)| (from, to)).collect();
    routes.retain(|(_, source, _, _)| source.kind == "postgres");
    let describe = |(index, source, from, to): (usize, &SourceConfig, usize, usize)| {
        let circle = format!(
            "source {} reads the database in which sink {} writes the table {:?}, and sink {} leads back to tree {}",
            source.name,
            sinks[from].name,
            table_of(&sinks[from]),
            sinks[to].name,
            sinks[from].tree
        );
        (index, circle)
    };
    routes.into_iter().filter(|&(_, _, from, to)| leads_to(&edges, to, from)).map(describe).collect()
}

/// Describes the loop if a PostgreSQL sink selects the keys under which the source stores the sink's own table.
fn table_loop(source: &SourceConfig, sink: &SinkConfig) -> Option<String> {
    if text(&sink.settings, "source") == Some(&source.name) && shares_database(source, sink) {
        let name = &sink.name;
        return Some(format!("sink {name} would copy this database onto itself; give it another database"));
    }
    let table = text(&sink.settings, "table").unwrap_or("{tree}").replace("{tree}", &sink.tree);
    (names_table(sink, source, sink) && shares_database(source, sink)).then(|| {
        format!(
            "sink {} writes the rows of the table {table:?} back to that table, which would form a loop; give the \
             sink another table or database",
            sink.name
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section(list: &str, name: &str, tree: &str, kind: &str, keys: &str) -> String {
        format!("[[{list}]]\nname = '{name}'\ntree = '{tree}'\ntype = '{kind}'\n{keys}\n")
    }

    fn config(sections: &[String]) -> ClusterConfig {
        toml::from_str(&format!("[cluster]\nid = 'a'\n{}", sections.concat())).expect("a configuration")
    }

    fn loops(sections: &[String]) -> Vec<String> {
        let config = config(sections);
        config.source_loops(&config.sinks, &Types::default()).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_tree_may_read_its_own_topic_only_if_the_source_can_skip_its_messages() {
        const HEADER: Option<&str> = Some("add \"origin\" to the sink's message_headers");
        for (source, sink, expected) in [
            ("", "brokers = '127.0.0.1:1'", None),
            ("", "brokers = '127.0.0.1:1'\nmessage_headers = ['dot', 'origin']", None),
            ("", "brokers = '127.0.0.1:1'\nmessage_headers = ['dot']", HEADER),
            ("topic = 't'", "brokers = '127.0.0.1:2, LOCALHOST:1'\nmessage_headers = []", HEADER),
            ("topic = 'other'", "brokers = '127.0.0.1:1'\nmessage_headers = []", None),
            ("", "brokers = '127.0.0.1:2'\nmessage_headers = []", None),
            ("skip_own_messages = false", "brokers = '127.0.0.1:1'", Some("remove skip_own_messages")),
        ] {
            let found = loops(&[
                section("sources", "in", "t", "kafka", &format!("brokers = '127.0.0.1:1'\n{source}")),
                section("sinks", "out", "t", "kafka", sink),
            ]);
            assert_eq!(found.len(), usize::from(expected.is_some()), "{source} {sink}: {found:?}");
            for (problem, advice) in found.iter().zip(expected) {
                assert!(problem.starts_with("sources[0].topic") && problem.contains(advice), "{problem}");
            }
        }
    }

    #[test]
    fn a_chain_of_trees_is_allowed_and_a_circle_is_refused() {
        let route = |from: &str, to: &str| {
            let keys = format!("brokers = '127.0.0.1:1'\ntopic = '{from}'");
            section("sinks", "out", from, "kafka", &keys) + &section("sources", "in", to, "kafka", &keys)
        };
        assert_eq!(loops(&[route("a", "b"), route("b", "c")]), [""; 0]);
        let found = loops(&[route("a", "b"), route("b", "c"), route("c", "a")]);
        assert!(found.len() == 3 && found[0].contains("of tree b back to tree a"), "{found:?}");
    }

    #[test]
    fn a_circle_through_a_table_and_a_topic_is_refused_or_warned_of() {
        const URL: &str = "url = 'postgres://u@localhost/shop'";
        const TOPIC: &str = "brokers = '127.0.0.1:1'\ntopic = 'changes'";
        for (to_topic, to_table, errors, warnings) in [
            ("key_prefixes = ['items/']", "", 1, 1),
            ("key_prefixes = ['items/']", "key_prefixes = ['items/']", 1, 1),
            ("key_prefixes = ['items/', 'other/']", "key_prefixes = ['other/']", 0, 1),
            ("", "", 0, 1),
            ("key_prefixes = ['other/']", "", 0, 0),
            ("key_prefixes = ['items/']", "key_prefixes = ['own/']", 0, 0),
        ] {
            let sections = [
                section("sinks", "table", "a", "postgres", &format!("{URL}\ntable = 'items'\n{to_table}")),
                section("sources", "rows", "b", "postgres", URL),
                section("sinks", "topic", "b", "kafka", &format!("{TOPIC}\n{to_topic}")),
                section("sources", "messages", "a", "kafka", TOPIC),
            ];
            let found = (loops(&sections).len(), config(&sections).source_warnings().len());
            assert_eq!(found, (errors, warnings), "{to_topic} {to_table}");
        }
    }

    #[test]
    fn two_databases_may_exchange_different_tables_but_not_the_same_rows() {
        const SAME: &str = "table = 'items'\nmatch_columns = true";
        let route = |from: &str, to: &str, keys: &str| {
            let url = |database| format!("url = 'postgres://u@localhost/{database}'");
            section("sources", from, from, "postgres", &url(from))
                + &section("sinks", to, from, "postgres", &format!("{}\n{keys}", url(to)))
        };
        for (there, back, errors, warnings) in [
            (SAME, SAME, 2, 2),
            ("table = 'x'\nkey_prefixes = ['y/']", "table = 'y'\nkey_prefixes = ['x/']", 2, 2),
            (SAME, "table = 'copies'\nmatch_columns = true", 0, 2),
            (SAME, "table = 'items'\nmatch_columns = true\nkey_prefixes = ['other/']", 0, 0),
            ("table = 'x'\nkey_prefixes = ['x/']", "table = 'y'\nkey_prefixes = ['y/']", 0, 0),
        ] {
            let sections = [route("a", "b", there), route("b", "a", back)];
            let found = (loops(&sections).len(), config(&sections).source_warnings().len());
            assert_eq!(found, (errors, warnings), "{there} {back}");
        }
        assert_eq!(loops(&[route("a", "b", SAME), route("b", "c", SAME)]), [""; 0]);
        assert_eq!(loops(&[route("a", "b", SAME), route("b", "c", SAME), route("c", "a", SAME)]).len(), 3);
    }

    #[test]
    fn a_sink_that_writes_rows_back_to_their_table_is_refused_and_a_possible_loop_is_a_warning() {
        const SAME: &str = "url = 'postgres://writer@localhost/shop?sslmode=disable'";
        const OTHER: &str = "url = 'postgres://writer@localhost/copy'";
        for (tree, url, keys, errors, warnings) in [
            ("t", SAME, "table = 'orders'\nkey_prefixes = ['pg/orders/']", 1, 1),
            ("t", SAME, "table = 'public.orders'\nkey_prefixes = ['pg/orders/7']", 1, 1),
            ("t", SAME, "table = 'copy'\nkey_prefixes = ['pg/orders/']", 0, 1),
            ("t", SAME, "table = 'orders'", 0, 1),
            ("t", OTHER, "table = 'orders'\nkey_prefixes = ['pg/orders/']", 0, 0),
            ("u", SAME, "table = 'orders'\nkey_prefixes = ['pg/orders/']", 0, 0),
        ] {
            let source = "url = 'postgresql://reader@127.0.0.1:5432/shop'\nkey_prefix = 'pg/'";
            let sections = [
                section("sources", "in", "t", "postgres", source),
                section("sinks", "out", tree, "postgres", &format!("{url}\n{keys}")),
            ];
            let found = (loops(&sections).len(), config(&sections).source_warnings().len());
            assert_eq!(found, (errors, warnings), "{tree} {url} {keys}");
        }
    }
}
