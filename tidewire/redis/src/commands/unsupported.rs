//! The Redis commands that Tidewire does not have, each with the reason or an alternative.

use crate::error::CommandError;
use crate::protocol::Args;

/// Names separated by spaces, and what the error says about them. `a|b` is the subcommand `b` of `a`.
const REASONS: &[(&str, &str)] = &[
    ("monitor", "follow changes with `tidewire watch` or over HTTP instead"),
    (
        "xreadgroup xack xclaim xautoclaim xpending xgroup xinfo|consumers",
        "there are no consumer groups; use XREAD, or Tidewire's streams and consumers",
    ),
    (
        "lcs setbit getbit bitcount bitpos bitop bitfield bitfield_ro",
        "read the string and work on it in the client",
    ),
    ("sort sort_ro", "read the collection and sort it in the client"),
    ("zrangestore", "use ZRANGE and ZADD in a script"),
    ("blmpop bzmpop", "use BLPOP, BRPOP, BZPOPMIN or BZPOPMAX"),
    (
        "hexpire hpexpire hexpireat hpexpireat hexpiretime hpexpiretime httl hpttl hpersist hgetex hsetex",
        "only whole keys can expire",
    ),
    ("pfadd pfcount pfmerge", "there is no HyperLogLog type; use a set"),
    (
        "geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch \
         geosearchstore",
        "there are no geospatial indexes",
    ),
    ("flushall", "use FLUSHDB in each database"),
    ("move swapdb", "each database is a separate tree"),
    #[cfg(not(feature = "lua"))]
    (
        "eval evalsha eval_ro evalsha_ro script",
        "this build lacks the Cargo feature `lua`; in a clone, `cargo install --locked --path tidewire` installs a \
         build that has it",
    ),
    ("function fcall fcall_ro module", "use EVAL instead"),
    ("config|rewrite config|resetstat", "settings are changed in Tidewire's configuration file"),
    (
        "client|tracking client|trackinginfo client|caching client|getredir",
        "the server does not track cached keys",
    ),
    ("acl", "access is controlled by the tokens in Tidewire's configuration file"),
    ("replicaof slaveof sync psync replconf failover", "sites replicate through `tidewire peers`"),
    ("save bgsave bgrewriteaof", "every write is durable before its reply; use `tidewire backup` for a copy"),
    ("dump restore migrate", "use `tidewire dump` and `tidewire load` instead"),
    ("shutdown", "send SIGTERM to the process instead"),
];

/// Returns the error for a command that Redis has and Tidewire deliberately lacks.
pub(crate) fn explain(args: Args<'_>) -> Option<CommandError> {
    // Clients recognize a standalone server by this text.
    if ["cluster", "readonly", "readwrite", "asking"].into_iter().any(|name| args.is(0, name)) {
        return Some(CommandError::fixed("ERR This instance has cluster support disabled"));
    }
    let is_called = |name: &&str| name.split('|').enumerate().all(|(index, part)| args.is(index, part));
    REASONS.iter().find_map(|(names, reason)| {
        let name = names.split(' ').find(is_called)?;
        Some(CommandError::new(format_args!("'{name}' is not supported by Tidewire: {reason}")))
    })
}
