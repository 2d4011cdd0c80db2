//! The commands that decide, such as a lock or a pop. Two sites that each ran one would both report success, so a tree
//! that several sites write refuses them unless it has a home or `local_conditions`.

use std::sync::atomic::Ordering;

use super::{Client, Replied};
use crate::commands::Command;
use crate::error::CommandError;
use crate::protocol::Args;

/// Whether a command writes only if a condition holds, or hands out the value that it removes or replaces.
///
/// `WATCH` and the scripts that write also decide, but are checked where they run.
fn decides(command: &Command, args: Args<'_>) -> bool {
    let has = |first: usize, option: &str| (first..args.len()).any(|index| args.is(index, option));
    match command.name {
        "setnx" | "msetnx" | "hsetnx" | "renamenx" | "lpushx" | "rpushx" | "getset" | "getdel" | "lpop"
        | "rpop" | "blpop" | "brpop" | "lmpop" | "lmove" | "blmove" | "rpoplpush" | "brpoplpush" | "spop"
        | "smove" | "zpopmin" | "zpopmax" | "bzpopmin" | "bzpopmax" | "zmpop" => true,
        "set" => has(3, "nx") || has(3, "xx") || has(3, "get"),
        "copy" => !has(3, "replace"),
        // The options end at the first score, after which a member may be called `nx`.
        "zadd" => (2..args.len())
            .find(|index| !args.is(*index, "ch") && !args.is(*index, "incr"))
            .is_some_and(|index| ["nx", "xx", "gt", "lt"].into_iter().any(|option| args.is(index, option))),
        // The longer of two concurrent deadlines wins. One server could give that result for NX, XX and GT too.
        "expire" | "pexpire" | "expireat" | "pexpireat" => has(3, "lt"),
        _ => false,
    }
}

/// Refuses a command that decides, unless this site may decide.
pub(crate) fn check_command(client: &Client, command: &Command, args: Args<'_>) -> Replied {
    if client.tree.may_decide_conditions() || !decides(command, args) { Ok(()) } else { Err(refuse(client)) }
}

/// Fails unless this site may decide.
pub(crate) fn check_site(client: &Client) -> Replied {
    if client.tree.may_decide_conditions() { Ok(()) } else { Err(refuse(client)) }
}

/// Whether `error` came from one of the checks in this module.
pub(crate) fn is_refusal(client: &Client, error: &CommandError) -> bool {
    *error == refusal(client)
}

fn refusal(client: &Client) -> CommandError {
    CommandError::new(format_args!(
        "this command needs `home` (for queues and locks) or `local_conditions = true` (for caches) in the settings of tree \
         {} on every site. Several sites write to that tree, so two could grant the same lock or pop the same item",
        client.tree.identity().tree
    ))
}

fn refuse(client: &Client) -> CommandError {
    let error = refusal(client);
    // Cache libraries hide errors from their application, so the operator may see only this line.
    if !client.server.has_logged_condition[client.database].swap(true, Ordering::Relaxed) {
        tracing::warn!(reply = %String::from_utf8_lossy(error.text()), "refused a redis command");
    }
    error
}
