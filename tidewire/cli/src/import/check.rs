//! `import --check`: compares the commands that a Redis server has run, and its data, with what a site supports.

use redis::{Value, cmd};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::limits::MAX_KEY_BYTES;

use super::connection::statistic;
use super::pages::{KeyType, PageStart, SourceKey};
use super::servers::Servers;
use super::summary::{CheckFindings, ImportSummary};
use crate::table::{bytes_for_people, counted};

/// Commands that operators, replicas and this import send, and that applications do not depend on.
const OPERATOR_COMMANDS: &str = "acl bgrewriteaof bgsave cluster config debug failover lastsave latency memory module \
     monitor psync replconf replicaof role save shutdown slaveof slowlog sync xinfo|groups";
/// Commands that need one place that decides.
const HOME_COMMANDS: &str = "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin eval evalsha hsetnx lmove \
     lmpop lpop msetnx psubscribe publish rpop rpoplpush setnx spop spublish ssubscribe subscribe xadd zmpop \
     zpopmax zpopmin";
/// The memory of a collection, in addition to its elements.
const COLLECTION_OVERHEAD: u64 = 200;
/// The most that encoding adds to the key of a collection, and to a record.
const ENCODING_BYTES: usize = 64;

/// Returns the memory of a string or an element in addition to its contents, as measured by the growth of a server.
fn element_overhead(key_type: KeyType) -> u64 {
    match key_type {
        KeyType::String => 60,
        KeyType::Hash | KeyType::Set | KeyType::SortedSet => 110,
        KeyType::List | KeyType::Stream => 150,
    }
}

fn is_listed(list: &str, command: &str) -> bool {
    list.split(' ').any(|name| name == command || command.split('|').next() == Some(name))
}

/// Examines the commands that the source has run since its statistics were last reset.
pub(super) fn commands(
    servers: &mut Servers,
    summary: &mut ImportSummary,
) -> Result<CheckFindings, CommandFailure> {
    let mut findings = CheckFindings::default();
    let statistics = servers.source.info(Some("commandstats"))?;
    if statistics.is_empty() {
        summary.add_problem("Redis shows no command statistics, so its commands were not checked".to_owned());
    }
    for (name, field) in &statistics {
        let (name, calls) = (name.trim_start_matches("cmdstat_"), statistic(field, "calls"));
        if calls == 0 || is_listed(OPERATOR_COMMANDS, name) {
            continue;
        }
        let shown = name.to_uppercase().replace('|', " ");
        if is_listed(HOME_COMMANDS, name) {
            findings.home_commands.push(shown.clone());
        }
        if servers.target.query::<Vec<Value>>(cmd("COMMAND").arg("INFO").arg(name))? == [Value::Nil] {
            summary.add_problem(format!("{shown} is not supported, and has had {}", counted(calls, "call")));
            findings.missing_commands.push(shown);
        }
    }
    findings.needs_home = !findings.home_commands.is_empty();
    if servers.is_source_a_cache() {
        summary
            .notes
            .push("Redis evicts keys when it is full; for a cache, set evict_above on the tree".to_owned());
    }
    Ok(findings)
}

/// Adds up the memory that keys need, and reports those that exceed a limit.
pub(super) fn keys(
    servers: &mut Servers,
    keys: &[SourceKey],
    summary: &mut ImportSummary,
) -> Result<(), CommandFailure> {
    let limit = servers.target_limit("tidewire_max_record_bytes").unwrap_or(u64::MAX);
    let mut memory = 0;
    // Each key, its next page, and the size of its largest element so far.
    let mut unread: Vec<_> = keys.iter().map(|key| (key, PageStart::default(), 0)).collect();
    while !unread.is_empty() {
        unread.iter().for_each(|(key, start, _)| key.request_page(&mut servers.source, *start));
        for (key, start, mut largest) in std::mem::take(&mut unread) {
            let page = match key.receive_page(&mut servers.source, start)? {
                Ok(page) => page,
                Err(error) => {
                    summary.add_key_problem(&key.name, &error);
                    continue;
                }
            };
            let is_string = key.key_type == KeyType::String;
            for bytes in page.elements.iter().map(|element| key.element_bytes(element) as u64) {
                memory += bytes + element_overhead(key.key_type);
                largest = bytes.max(largest);
            }
            if let Some(next) = page.next {
                unread.push((key, next, largest));
                continue;
            }
            memory += if is_string { 0 } else { COLLECTION_OVERHEAD };
            summary.keys += 1;
            if let Some(problem) = exceeded_limit(key, largest, limit) {
                summary.add_key_problem(&key.name, &problem);
            }
        }
        summary.show_progress(0)?;
    }
    if let Some(findings) = &mut summary.check {
        findings.memory_bytes += memory;
        findings.needs_home |= keys.iter().any(|key| key.key_type == KeyType::Stream);
    }
    Ok(())
}

fn exceeded_limit(key: &SourceKey, largest: u64, record_limit: u64) -> Option<String> {
    let longest = MAX_KEY_BYTES - if key.key_type == KeyType::String { 0 } else { ENCODING_BYTES };
    if !(1..=longest).contains(&key.name.len()) {
        return Some(format!("its name has {} bytes, and must have 1 to {longest}", key.name.len()));
    }
    (largest + ENCODING_BYTES as u64 > record_limit).then(|| {
        let (largest, limit) = (bytes_for_people(largest), bytes_for_people(record_limit));
        format!("a value of {largest} does not fit in limits.max_record_bytes, which is {limit}")
    })
}

/// Reports if the data would not fit within the site's memory limit.
pub(super) fn memory(servers: &Servers, summary: &mut ImportSummary) {
    let needed = summary.check.as_ref().map_or(0, |findings| findings.memory_bytes);
    if let Some(limit) = servers.target_limit("maxmemory").filter(|limit| needed > *limit) {
        let limit = bytes_for_people(limit);
        summary.add_problem(format!("the data does not fit in limits.max_memory_bytes, which is {limit}"));
    }
}
