//! [`Servers`]: connects to both ends of an import, and refuses those that would give an incomplete or harmful copy.

use std::net::SocketAddr;

use redis::{Value, cmd};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::text_file;
use tidewire_connectors::tls::ServerCheck;
use tidewire_core::clock::{SystemClock, WallClock};
use ureq::http::Uri;

use super::ImportArgs;
use super::connection::{InfoFields, RedisAddress, RedisConnection, statistic};
use super::summary::ImportSummary;
use crate::client::{Connection, read_token};

/// The field of `INFO` that only Tidewire has.
const TIDEWIRE_VERSION: &str = "tidewire_version";

/// A database of the source that has keys.
pub(super) struct Database {
    pub(super) source: u32,
    pub(super) target: u32,
    pub(super) keys: u64,
    pub(super) has_expiring_fields: bool,
}

pub(super) struct Servers {
    pub(super) source: RedisConnection,
    pub(super) target: RedisConnection,
    /// How far the site's clock is ahead of this machine's.
    pub(super) clock_offset_ms: i64,
    pub(super) source_info: InfoFields,
    target_info: InfoFields,
    source_database: Option<u32>,
    target_address: RedisAddress,
}

impl Servers {
    pub(super) fn connect(args: &ImportArgs, summary: &mut ImportSummary) -> Result<Self, CommandFailure> {
        let mut from = RedisAddress::parse(&args.source, "the source")?;
        if let Some(path) = &args.password_file {
            let text = text_file::read(path).map_err(|error| {
                CommandFailure::usage(format!("--password-file {}: cannot be read: {error}", path.display()))
            })?;
            from.password = Some(text.trim_end_matches(['\r', '\n']).into());
        }
        let (mut to, access) = match &args.to {
            Some(url) => (RedisAddress::parse(url, "--to")?, args.connection.to_unlisted(url)),
            None => (redis_port_of(&args.connection)?, args.connection.resolve()?),
        };
        if let Some(path) = &access.token_file {
            to.password = Some(read_token(path)?.into());
        }
        if to.database.is_some() && from.database.is_none() {
            return Err(CommandFailure::usage(
                "--to names a database, so name one in the source too, such as /0",
            ));
        }
        for address in
            [&from, &to].into_iter().filter(|address| address.password.is_some() && !address.is_secure)
        {
            access.plaintext.check(&address.host, "rediss")?;
        }
        (from.ca_file, to.ca_file) = (args.source_ca.clone(), access.ca);
        from.check = if args.verify_ca { ServerCheck::Issuer } else { ServerCheck::Full };
        let mut source = RedisConnection::open(&from, "--password-file").map_err(|failure| {
            let advice = "name a private CA with --source-ca, and add --verify-ca if the certificate lacks the \
                          host name";
            if failure.to_string().contains("peer certificate") { failure.with(advice) } else { failure }
        })?;
        let mut target = RedisConnection::open(&to, "--token-file")?;
        let (mut source_info, target_info) = (source.info(None)?, target.info(None)?);
        if source_info.is_empty() {
            source_info = probe(&mut source, summary)?;
        }
        if !target_info.contains_key(TIDEWIRE_VERSION) {
            return Err(CommandFailure::usage(format!("{} is not a Tidewire site; check --to", target.name)));
        }
        if let Some(reason) = unfit_source(&source_info, args.shard) {
            return Err(CommandFailure::usage(format!("{} {reason}", source.name)));
        }
        Ok(Self {
            source,
            target,
            clock_offset_ms: 0,
            source_info,
            target_info,
            source_database: from.database,
            target_address: to,
        })
    }

    /// Selects a database at both ends.
    pub(super) fn select(&mut self, database: &Database) -> Result<(), CommandFailure> {
        self.source.select(database.source)?;
        self.target.select(database.target)?;
        // This moves the connection, so that the clock and the limits are those of the home.
        self.target.query::<u64>(&cmd("DBSIZE"))?;
        let (seconds, micros): (i64, i64) = self.target.query(&cmd("TIME"))?;
        self.clock_offset_ms = seconds * 1_000 + micros / 1_000 - SystemClock.now_millis().cast_signed();
        self.target_info = self.target.info(None)?;
        Ok(())
    }

    /// Returns whether the selected database is a cache, and the site has evicted keys since it was selected.
    pub(super) fn has_target_evicted(&mut self) -> Result<bool, CommandFailure> {
        const EVICTED: &str = "evicted_keys";
        Ok(is_cache(&self.target_info)
            && self.target.info(None)?.get(EVICTED) != self.target_info.get(EVICTED))
    }

    /// Lists the databases to copy. Fails if one of them has no tree.
    pub(super) fn databases(&mut self) -> Result<Vec<Database>, CommandFailure> {
        let listed = self.source_info.keys().filter_map(|name| name.strip_prefix("db")?.parse().ok());
        let mut numbers: Vec<u32> = self.source_database.map_or_else(|| listed.collect(), |only| vec![only]);
        if numbers.is_empty() {
            // Proxies may leave the databases out of `INFO`.
            numbers.push(0);
        }
        let mut databases = Vec::new();
        for source in numbers {
            let target = self.target_address.database.unwrap_or(source);
            self.target.select(target).map_err(|failure| {
                CommandFailure::usage(format!(
                    "the site cannot take database {target}: {failure}; list a tree for it in redis.databases, or \
                     add /DATABASE to both addresses"
                ))
            })?;
            let field = self.source_info.get(&format!("db{source}")).map_or("", String::as_str);
            let has_expiring_fields =
                statistic(field, "subexpiry") + statistic(field, "keys_with_volatile_items") > 0;
            databases.push(Database { source, target, keys: statistic(field, "keys"), has_expiring_fields });
        }
        Ok(databases)
    }

    /// Returns a number from the site's `INFO`, unless it is missing or turned off.
    pub(super) fn target_number(&self, name: &str) -> Option<u64> {
        self.target_info.get(name)?.parse().ok().filter(|number| *number > 0)
    }

    /// Returns whether the source evicts keys when it is full.
    pub(super) fn is_source_a_cache(&self) -> bool {
        is_cache(&self.source_info)
    }

    /// Returns whether the source has counted writes since the import began.
    pub(super) fn has_source_changed(&mut self) -> Result<bool, CommandFailure> {
        const WRITES: &str = "rdb_changes_since_last_save";
        Ok(self.source.info(None)?.get(WRITES) != self.source_info.get(WRITES))
    }
}

/// Finds the mode and the databases of a source that refuses `INFO`, and returns them as its fields.
fn probe(source: &mut RedisConnection, summary: &mut ImportSummary) -> Result<InfoFields, CommandFailure> {
    summary
        .add_note("Redis refuses INFO, so expiring hash fields, a stale replica and new writes go unnoticed");
    // Every user may send `HELLO`.
    let hello: Vec<Value> = source.query_if_allowed(cmd("HELLO").arg(2))?.unwrap_or_default();
    let is_cluster = hello.contains(&Value::BulkString(b"cluster".into()));
    let mut info = InfoFields::from([("cluster_enabled".to_owned(), u8::from(is_cluster).to_string())]);
    // A service that accepts any number ignores it, and has a single database.
    let last = source.query_if_allowed(cmd("SELECT").arg(i32::MAX))?.map_or(i32::MAX, |()| 0);
    for number in 0..=last {
        let Some(()) = source.query_if_allowed(cmd("SELECT").arg(number))? else { break };
        let keys: u64 = source.query(&cmd("DBSIZE"))?;
        info.extend((keys > 0).then(|| (format!("db{number}"), format!("keys={keys}"))));
    }
    if source.query_if_allowed::<()>(cmd("SELECT").arg(0))?.is_none() {
        summary.add_note("Redis refuses SELECT, so only database 0 is read; if it has others, allow +select");
    }
    Ok(info)
}

fn is_cache(info: &InfoFields) -> bool {
    info.get("maxmemory_policy").is_some_and(|policy| policy != "noeviction")
}

fn unfit_source(info: &InfoFields, allows_shard: bool) -> Option<&'static str> {
    let has = |name: &str, value: &str| info.get(name).is_some_and(|found| found == value);
    if info.contains_key(TIDEWIRE_VERSION) {
        // It may be the target or one of its peers, where replacing a key would destroy the original.
        Some("is a Tidewire site; copy its trees with `tidewire dump` and `tidewire load`")
    } else if has("redis_mode", "sentinel") {
        Some("is a Sentinel; give the address of the primary")
    } else if has("loading", "1") {
        Some("is still loading its data; try again later")
    } else if has("master_link_status", "down") {
        Some("is a replica that has lost its primary, so it may lack keys; give the address of the primary")
    } else if has("cluster_enabled", "1") && !allows_shard {
        Some("has only one shard of a Redis Cluster; import each primary with --shard")
    } else {
        None
    }
}

/// Asks the server for its Redis port. The host is that of `--url`, because the server may listen on all addresses.
fn redis_port_of(connection: &Connection) -> Result<RedisAddress, CommandFailure> {
    let (_, status) = crate::status::fetch(connection)?;
    let address = status.listen.redis.and_then(|address| address.parse::<SocketAddr>().ok());
    let found =
        address.zip(connection.resolve()?.url.parse::<Uri>().ok()).map(|(address, url)| RedisAddress {
            host: url.host().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
            port: address.port(),
            is_secure: url.scheme_str() == Some("https"),
            ..RedisAddress::default()
        });
    found.ok_or_else(|| CommandFailure::usage("the site has no Redis port; set listen.redis and restart it"))
}
