//! `import --check`: compares the commands that a Redis server has run, and its data, with what a site supports.

use redis::{Value, cmd};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::limits::{MAX_ELEMENT_BYTES, MAX_KEY_BYTES};
use tidewire_core::record::RecordView;
use tidewire_core::record::merged::{EntryId, HiddenKey, ItemName, is_name_digest};
use tidewire_core::tree::{FieldList, stored_name};

use super::connection::statistic;
use super::copy::FATAL_ERRORS;
use super::pages::{KeyType, PageStart, SourceKey};
use super::servers::Servers;
use super::summary::{CheckFindings, ImportSummary};
use crate::table::{bytes_for_people, counted};

/// Commands that operators, monitoring, replicas and optional handshakes send, and that applications do not depend on.
const OPERATOR_COMMANDS: &str = "acl asking bgrewriteaof bgsave client|capa client|getredir client|kill \
     client|maint_notifications client|no-evict client|no-touch client|pause client|trackinginfo client|unpause cluster \
     command commandlog config debug failover ft._list function|dump function|list function|stats lastsave latency \
     lolwut memory module monitor pfdebug pfselftest psync readonly readwrite replconf replicaof restore-asking role \
     save script|debug script|kill shutdown slaveof slowlog sync xinfo";
/// Commands that usually come from a person or a tool, but may come from an application.
const TOOL_COMMANDS: &str = "client|unblock dump flushall migrate object randomkey restore";
/// Commands that a tree with several writing sites refuses unless it has a home or `local_conditions`.
const DECIDING_COMMANDS: &str = "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin eval evalsha getdel getset \
     hsetnx lmove lmpop lpop lpushx msetnx renamenx rpop rpoplpush rpushx setnx smove spop watch zmpop zpopmax zpopmin";
/// Commands that a tree with peers refuses unless it has a home.
const HOME_ONLY_COMMANDS: &str = "linsert psubscribe publish spublish ssubscribe subscribe xadd";
/// The channels of Sentinel, and those that the usual .NET client subscribes to by itself.
const OPERATOR_CHANNELS: [&[u8]; 3] =
    [b"__sentinel__:hello", b"__Booksleeve_MasterChanged", b"AzureRedisEvents"];
const SET_HOME: &str = "a tree with peers needs a home for that, so set `home` for it on every site";
/// The memory of a collection, in addition to its elements.
const COLLECTION_OVERHEAD: u64 = 200;
/// The memory of a value that has moved to disk, in addition to its key.
const DISK_VALUE_OVERHEAD: u64 = 95;
/// The size of a record that adds an element, without its key and value.
const ADDITION_BYTES: usize = 42;
/// The same for a record that removes an element, or adds a removed one again.
const REMOVAL_BYTES: usize = 67;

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

/// A check in progress.
#[derive(Default)]
pub(super) struct ImportCheck {
    findings: CheckFindings,
    /// The commands that need a home. Redis counts them for all databases together, so one tree with a home clears them.
    refused_commands: Vec<String>,
    /// The same for the commands that `local_conditions` also allows.
    refused_conditions: Vec<String>,
    has_renamed: bool,
    /// Whether the tree of the current database has peers and no home.
    lacks_home: bool,
    /// The memory of the keys that the site does not have yet.
    added_memory: u64,
    /// The size of the current database, including values that would move to disk.
    database_bytes: u64,
    /// The reason why the site refuses writes to the current database.
    refusal: Option<String>,
}

impl ImportCheck {
    /// Examines the commands that the source has run since its statistics were last reset.
    pub(super) fn of_commands(
        servers: &mut Servers,
        summary: &mut ImportSummary,
    ) -> Result<Self, CommandFailure> {
        let (mut check, mut statistics) = (Self::default(), servers.source.info(Some("commandstats"))?);
        check.findings.has_statistics = !statistics.is_empty();
        if statistics.is_empty() {
            summary
                .add_note("Redis shows no INFO commandstats, so the application's commands were not checked");
        }
        // Redis 6 does not count subcommands.
        if let Some(clients) = servers.source_info.get("tracking_clients") {
            statistics.entry("cmdstat_client|tracking".to_owned()).or_insert(format!("calls={clients}"));
        }
        let channels: Vec<Vec<u8>> =
            servers.source.try_query(cmd("PUBSUB").arg("CHANNELS"))?.unwrap_or_default();
        if !channels.is_empty() && channels.iter().all(|name| OPERATOR_CHANNELS.contains(&&name[..])) {
            statistics.retain(|name, _| name != "cmdstat_publish" && name != "cmdstat_subscribe");
            summary.add_note(
                "PUBLISH and SUBSCRIBE were left out, because only failover channels have subscribers",
            );
        }
        for (name, field) in &statistics {
            let name = name.trim_start_matches("cmdstat_").to_lowercase();
            let calls = statistic(field, "calls").saturating_sub(statistic(field, "failed_calls"));
            if calls == 0 || is_listed(OPERATOR_COMMANDS, &name) || name.ends_with("|help") {
                continue;
            }
            let shown = name.to_uppercase().replace('|', " ");
            check.has_renamed |= name.starts_with("rename");
            check.refused_commands.extend(is_listed(HOME_ONLY_COMMANDS, &name).then(|| shown.clone()));
            check.refused_conditions.extend(is_listed(DECIDING_COMMANDS, &name).then(|| shown.clone()));
            if is_listed(DECIDING_COMMANDS, &name) || is_listed(HOME_ONLY_COMMANDS, &name) {
                check.findings.home_commands.push(shown.clone());
            }
            if is_listed(TOOL_COMMANDS, &name) {
                summary.add_note(&format!("{shown} is not supported; make sure that only tools send it"));
            } else if servers.target.query::<Vec<Value>>(cmd("COMMAND").arg("INFO").arg(name))?
                == [Value::Nil]
            {
                summary
                    .add_problem(format!("{shown} is not supported, and has had {}", counted(calls, "call")));
                check.findings.missing_commands.push(shown);
            }
        }
        check.findings.needs_home = !check.findings.home_commands.is_empty();
        if servers.is_source_a_cache() {
            summary.add_note("Redis evicts keys when it is full; for a cache, set evict_above on the tree");
        }
        Ok(check)
    }

    /// Adds up the memory that keys need, and reports those that the site would refuse.
    pub(super) fn keys(
        &mut self,
        servers: &mut Servers,
        keys: &[SourceKey],
        summary: &mut ImportSummary,
    ) -> Result<(), CommandFailure> {
        let limit = servers.target_number("tidewire_max_record_bytes").unwrap_or(u64::MAX);
        let write_limit = servers.target_number("tidewire_max_write_bytes").unwrap_or(u64::MAX);
        let is_on_disk = servers.target_number("tidewire_values_on_disk").is_some();
        let mut unread = self.ask_site(servers, keys)?;
        while !unread.is_empty() {
            unread.iter().for_each(|(key, state)| key.request_page(&mut servers.source, state.next));
            for (key, mut state) in std::mem::take(&mut unread) {
                let page = match key.receive_page(&mut servers.source, state.next)? {
                    Ok(page) => page,
                    Err(error) => {
                        summary.add_key_problem(&key.name, &error);
                        continue;
                    }
                };
                for element in &page.elements {
                    state.memory += key.element_bytes(element) as u64 + element_overhead(key.key_type);
                    match measure(key, element, limit, self.lacks_home) {
                        Ok(bytes) => state.rename_bytes += bytes as u64,
                        Err(problem) => state.problem = state.problem.or(Some(problem)),
                    }
                }
                if let Some(next) = page.next {
                    unread.push((key, KeyState { next, ..state }));
                    continue;
                }
                let memory = match key.key_type {
                    KeyType::String if is_on_disk => {
                        state.memory.min(key.name.len() as u64 + DISK_VALUE_OVERHEAD)
                    }
                    KeyType::String => state.memory,
                    _ => state.memory + COLLECTION_OVERHEAD,
                };
                self.findings.memory_bytes += memory;
                self.added_memory += if state.is_new { memory } else { 0 };
                self.database_bytes += memory.max(state.memory);
                summary.keys += 1;
                if let Some(problem) = state.problem {
                    summary.add_key_problem(&key.name, &problem);
                } else if state.rename_bytes > write_limit && self.has_renamed {
                    summary
                        .add_key_problem(&key.name, "Redis has run RENAME, which fails on a key this large");
                } else if state.rename_bytes > write_limit {
                    summary.add_note(
                        "some keys are too large for RENAME, and may be for COPY or the STORE forms",
                    );
                }
            }
            summary.show_progress(0)?;
        }
        Ok(())
    }

    /// Asks the site whether it would accept writes to these keys, and whether it has them already.
    fn ask_site<'k>(
        &mut self,
        servers: &mut Servers,
        keys: &'k [SourceKey],
    ) -> Result<Vec<(&'k SourceKey, KeyState)>, CommandFailure> {
        let (site, mut states) = (&mut servers.target, Vec::new());
        site.send(cmd("PUBSUB").arg("NUMPAT"));
        site.send(cmd("WATCH").arg("probe"));
        site.send(&cmd("UNWATCH"));
        for key in keys {
            // No expiry time is below zero, so this changes nothing, but it is checked like any other write.
            site.send(key.command("PEXPIREAT").arg(0).arg("GT"));
            site.send(&key.command("EXISTS"));
        }
        self.lacks_home = site.receive::<()>()?.is_err_and(|error| error.starts_with("ERR"));
        self.refused_commands.retain(|_| self.lacks_home);
        let refuses_conditions = site.receive::<()>()?.is_err() && self.lacks_home;
        self.refused_conditions.retain(|_| refuses_conditions);
        let _unwatched = site.receive::<()>()?;
        for key in keys {
            let (mut problem, is_new) = (site.receive::<()>()?.err(), site.receive()? != Ok(true));
            if problem.as_ref().is_some_and(|error| FATAL_ERRORS.iter().any(|code| error.starts_with(code))) {
                self.refusal = problem.take();
            }
            if key.key_type == KeyType::Stream {
                self.findings.needs_home = true;
                problem = problem.or(self.lacks_home.then(|| format!("it is a stream; {SET_HOME}")));
            }
            states.push((key, KeyState { problem, is_new, ..KeyState::default() }));
        }
        Ok(states)
    }

    /// Reports if the tree of the current database would refuse or evict its keys.
    pub(super) fn end_database(&mut self, servers: &Servers, summary: &mut ImportSummary) {
        let needed = std::mem::take(&mut self.database_bytes);
        let budget = servers.target_number("tidewire_evict_above").filter(|budget| needed > *budget);
        let evicts = |budget| format!("the data exceeds evict_above, which is {}", bytes_for_people(budget));
        for problem in self.refusal.take().into_iter().chain(budget.map(evicts)) {
            summary.add_problem(format!("database {}: {problem}", summary.database));
        }
    }

    /// Reports if the commands need a home that no tree has, or the data would not fit within the site's memory limit.
    pub(super) fn finish(self, servers: &Servers, summary: &mut ImportSummary) {
        if !self.refused_commands.is_empty() {
            summary.add_problem(format!("Redis has run {}; {SET_HOME}", self.refused_commands.join(", ")));
        }
        if !self.refused_conditions.is_empty() {
            summary.add_problem(format!(
                "Redis has run {}; several sites write to the tree, so on every site set `home` for it, or \
                 `local_conditions = true` if it is a cache",
                self.refused_conditions.join(", ")
            ));
        }
        let used = servers.target_number("used_memory").unwrap_or(0);
        let needed = self.findings.memory_bytes.max(used + self.added_memory);
        if let Some(limit) = servers.target_number("maxmemory").filter(|limit| needed > *limit) {
            let room = format!("{}, with {} in use", bytes_for_people(limit), bytes_for_people(used));
            summary.add_problem(format!("the data does not fit in limits.max_memory_bytes, which is {room}"));
        }
        summary.check = Some(self.findings);
    }
}

/// The findings about a key whose pages are being read.
#[derive(Default)]
struct KeyState {
    next: PageStart,
    is_new: bool,
    memory: u64,
    rename_bytes: u64,
    problem: Option<String>,
}

/// Returns the bytes that an element adds to a `RENAME` of its collection, or the limit that it exceeds.
fn measure(
    key: &SourceKey,
    element: &[Vec<u8>],
    record_limit: u64,
    lacks_home: bool,
) -> Result<usize, String> {
    let fits = |bytes: usize, limit: u64, name: &str| {
        (bytes as u64 <= limit)
            .then_some(0)
            .ok_or_else(|| format!("it needs {bytes} bytes, but {name} is {limit}"))
    };
    let fits_record = |bytes| fits(bytes, record_limit, "limits.max_record_bytes");
    let fields = element[1..].as_chunks::<2>().0.iter().map(|[name, value]| (&name[..], &value[..]));
    let (name, value_bytes): (&[u8], _) = match key.key_type {
        KeyType::String => {
            let deadline = key.deadline_ms.map(i64::cast_unsigned);
            return fits_record(RecordView::unplaced(&key.name, Some(&element[0]), deadline).record_bytes());
        }
        KeyType::Hash | KeyType::Set => (&element[0], element.get(1).map_or(0, Vec::len)),
        KeyType::SortedSet => (&element[element.len() - 1], size_of::<f64>()),
        KeyType::List => (&[0; ItemName::BYTES], element[0].len()),
        KeyType::Stream => (&EntryId::ZERO.to_name().into_bytes(), FieldList::encode(fields).len()),
    };
    if is_name_digest(name) {
        return Err(format!("the name {} is reserved", name.escape_ascii()));
    }
    // A name that is too long for a key is replaced by its digest, and stored with the value.
    let stored = stored_name(&key.name, name);
    let value_bytes = value_bytes + if *stored == *name { 0 } else { name.len() };
    let key_bytes = HiddenKey::encoded_len(&key.name, &stored);
    fits(key_bytes, MAX_KEY_BYTES as u64, "the limit for a key with the name of an element")?;
    fits(value_bytes, MAX_ELEMENT_BYTES as u64, "the limit for an element")?;
    fits_record(key_bytes + REMOVAL_BYTES + value_bytes)?;
    // A single writer removes the old elements later.
    Ok(key_bytes + ADDITION_BYTES + value_bytes + if lacks_home { key_bytes + REMOVAL_BYTES } else { 0 })
}
