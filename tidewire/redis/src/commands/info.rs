//! `INFO` and `CONFIG GET`, which describe the site in the terms of a standalone Redis server.

use std::sync::atomic::Ordering;

use tidewire_cluster::memory::used_bytes;
use tidewire_core::tree::Tree;

use super::connection::wall_millis;
use super::definition::Command;
use super::definition::Handler::{Immediate, Subcommands};
use super::definition::flags::{LOADING, NOSCRIPT};
use super::introspection::help;
use super::{REDIS_VERSION, glob};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};
use crate::pubsub::events;
use crate::session::Session;

pub(super) const COMMANDS: &[Command] = &[
    Command::new("info", -1, LOADING, Immediate(info)),
    Command::new("config", -2, 0, Subcommands),
    Command::new("config|get", -3, NOSCRIPT | LOADING, Immediate(config_get)),
    Command::new("config|help", 2, LOADING, Immediate(help)),
];

/// Returns the `name:value` lines of one section of `INFO`.
type Section = fn(&Session) -> Vec<String>;

const SECTIONS: [(&str, Section); 8] = [
    ("Server", server),
    ("Clients", clients),
    ("Memory", memory),
    ("Persistence", persistence),
    ("Stats", stats),
    ("Replication", |_| vec!["role:master".to_owned(), "connected_slaves:0".to_owned()]),
    ("Cluster", |_| vec!["cluster_enabled:0".to_owned()]),
    ("Keyspace", keyspace),
];

fn info(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let is_named = |name: &str| (1..args.len()).any(|index| args.is(index, name));
    let wants_all = args.len() == 1 || ["default", "all", "everything"].into_iter().any(is_named);
    let mut sections = Vec::new();
    for (title, lines) in SECTIONS {
        if wants_all || is_named(title) {
            sections.push(
                lines(session).iter().fold(format!("# {title}\r\n"), |text, line| text + line + "\r\n"),
            );
        }
    }
    reply.text(&sections.join("\r\n"));
    Ok(())
}

fn server(session: &Session) -> Vec<String> {
    let uptime = session.server.started.elapsed().as_secs();
    let mut lines = vec![
        format!("redis_version:{REDIS_VERSION}"),
        "redis_mode:standalone".to_owned(),
        format!("tidewire_version:{}", env!("CARGO_PKG_VERSION")),
        format!("tidewire_max_record_bytes:{}", session.server.config.max_argument_bytes),
        format!("os:{}", std::env::consts::OS),
        format!("arch_bits:{}", usize::BITS),
        format!("process_id:{}", std::process::id()),
        format!("tcp_port:{}", session.server.config.address.port()),
        format!("server_time_usec:{}", wall_millis(session) * 1000),
        format!("uptime_in_seconds:{uptime}"),
        format!("uptime_in_days:{}", uptime / 86_400),
    ];
    lines.extend(session.server.site().ok().map(|site| format!("tidewire_site:{}", site.id())));
    lines
}

fn clients(session: &Session) -> Vec<String> {
    let server = &session.server;
    vec![
        format!("connected_clients:{}", server.connections.load(Ordering::Relaxed)),
        format!("maxclients:{}", server.config.max_clients),
        format!("blocked_clients:{}", server.blocked_clients.load(Ordering::Relaxed)),
    ]
}

fn memory(session: &Session) -> Vec<String> {
    let (used, limit) = (used_bytes().unwrap_or(0), session.server.memory_limit());
    let human = |bytes: u64| format!("{:.2}M", bytes as f64 / f64::from(1_u32 << 20));
    let tree = session.server.find_tree(session.database).ok();
    let budgets = tree.iter().flat_map(|tree| tree.eviction().evicting_sites()).map(|(_, budget)| budget);
    let is_on_disk = tree.as_ref().is_some_and(Tree::has_values_on_disk);
    vec![
        format!("used_memory:{used}"),
        format!("used_memory_human:{}", human(used)),
        format!("maxmemory:{limit}"),
        format!("maxmemory_human:{}", human(limit)),
        format!("maxmemory_policy:{}", eviction_policy(session)),
        format!("mem_clients_normal:{}", session.server.memory.used()),
        format!("tidewire_evict_above:{}", budgets.min().unwrap_or(0)),
        format!("tidewire_values_on_disk:{}", u8::from(is_on_disk)),
        format!("tidewire_max_write_bytes:{}", tree.as_ref().map_or(0, Tree::max_write_bytes)),
    ]
}

/// Names the selected database's policy; `lrm` is "least recently modified". Job frameworks expect `noeviction`.
fn eviction_policy(session: &Session) -> &'static str {
    let evicts = session
        .server
        .find_tree(session.database)
        .is_ok_and(|tree| !tree.eviction().evicting_sites().is_empty());
    if evicts { "allkeys-lrm" } else { "noeviction" }
}

fn persistence(session: &Session) -> Vec<String> {
    vec![format!("loading:{}", u8::from(session.server.site().is_err())), "aof_enabled:1".to_owned()]
}

fn stats(session: &Session) -> Vec<String> {
    let trees =
        (0..session.server.database_count()).filter_map(|database| session.server.find_tree(database).ok());
    let metrics = session.server.open.get().map(|open| &open.metrics);
    vec![
        format!("total_connections_received:{}", session.server.accepted.load(Ordering::Relaxed)),
        format!("total_commands_processed:{}", metrics.map_or(0, |metrics| metrics.total_commands())),
        format!("rejected_connections:{}", metrics.map_or(0, |metrics| metrics.rejected_connections.get())),
        format!("evicted_keys:{}", trees.map(|tree| tree.eviction().evicted_keys()).sum::<u64>()),
        format!("keyspace_hits:{}", session.server.key_lookups.hits.load(Ordering::Relaxed)),
        format!("keyspace_misses:{}", session.server.key_lookups.misses.load(Ordering::Relaxed)),
    ]
}

/// Lists the databases that have keys and that the client's token may read.
fn keyspace(session: &Session) -> Vec<String> {
    let line = |database: usize| {
        let tree = session.server.find_tree(database).ok()?;
        let is_visible = session.rights().ok()?.caller().sees(tree.identity().tree.as_str());
        let keys = tree.size().entries;
        (is_visible && keys > 0).then(|| format!("db{database}:keys={keys},expires=0,avg_ttl=0"))
    };
    (0..session.server.database_count()).filter_map(line).collect()
}

fn config_get(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let server = &session.server;
    let settings = [
        ("appendfsync", "always".to_owned()),
        ("appendonly", "yes".to_owned()),
        ("databases", server.database_count().to_string()),
        ("maxclients", server.config.max_clients.to_string()),
        ("maxmemory", server.memory_limit().to_string()),
        ("maxmemory-policy", eviction_policy(session).to_owned()),
        (events::SETTING, server.events[session.database].text()),
        ("save", String::new()),
        ("timeout", "0".to_owned()),
    ];
    let mut found: Vec<(&[u8], &str)> = Vec::new();
    for pattern in args.skip(2).iter() {
        let lowercase = pattern.to_ascii_lowercase();
        let parsed = glob::Pattern::new(&lowercase);
        for (name, value) in &settings {
            let name = name.as_bytes();
            if parsed.matches(name) && !found.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
                // Redis repeats an exact name in the client's spelling.
                found.push((if lowercase == name { pattern } else { name }, value.as_str()));
            }
        }
    }
    reply.map(found.len());
    for (name, value) in found {
        reply.bulk(name);
        reply.bulk(value);
    }
    Ok(())
}
