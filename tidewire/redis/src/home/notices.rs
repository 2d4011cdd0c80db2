//! The problems and the advice that the Redis port adds to the status.

use tidewire_cluster::status::causes::ports as causes;
use tidewire_cluster::status::{HealthProblem, ProblemSubject};

use crate::commands::Command;
use crate::data::Client;
use crate::protocol::Args;
use crate::pubsub::events;
use crate::state::ServerState;

/// Remembers the first pop or lock in a tree that several sites write to.
pub(crate) fn note_command(client: &Client, command: &Command, args: Args<'_>) {
    if client.tree.is_single_writer() {
        return;
    }
    let name = match command.name {
        "set" if (3..args.len()).any(|index| args.is(index, "nx")) => "set nx",
        "setnx" | "msetnx" | "lpop" | "rpop" | "blpop" | "brpop" | "lmove" | "blmove" | "rpoplpush"
        | "brpoplpush" | "lmpop" | "spop" | "zpopmin" | "zpopmax" | "bzpopmin" | "bzpopmax" | "zmpop" => {
            command.name
        }
        _ => return,
    };
    client.server.first_pop_or_lock[client.database].get_or_init(|| name);
}

pub(super) fn all(server: &ServerState) -> Vec<HealthProblem> {
    let mut notices = Vec::new();
    for (database, command) in server.first_pop_or_lock.iter().enumerate() {
        let Ok(tree) = server.find_tree(database) else { continue };
        let subject = || ProblemSubject::of_tree(&tree.identity().tree);
        #[cfg(feature = "lua")]
        notices.extend(server.scripts.stopped.problem(database));
        if let Some(command) = command.get().filter(|_| !tree.is_single_writer()) {
            notices.push(causes::HOME_SUGGESTED.problem(subject(), &[("command", &command.to_uppercase())]));
        }
        if let Some((home, reason)) = server.homes.failure(database, &tree) {
            notices.push(
                causes::REDIS_HOME_UNAVAILABLE.problem(subject(), &[("home", &home), ("reason", &reason)]),
            );
        }
        if events::are_awaited_in_vain(server, database) {
            notices.push(causes::KEYSPACE_EVENTS_OFF.problem(subject(), &[]));
        }
    }
    notices
}
