//! The problems and the advice that the Redis port adds to the status.

use tidewire_cluster::status::{HealthProblem, ProblemSubject, problem_kinds};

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
        let name = &tree.identity().tree;
        #[cfg(feature = "lua")]
        notices.extend(server.scripts.stopped.problem(database));
        let mut add = |kind, description: String, advice: &str| {
            notices.push(
                HealthProblem::new(kind, ProblemSubject::of_tree(name), description).with_advice(advice),
            );
        };
        if let Some(command) = command.get().filter(|_| !tree.is_single_writer()) {
            let command = command.to_uppercase();
            add(
                problem_kinds::HOME_SUGGESTED,
                format!(
                    "a Redis client has sent {command} to tree {name}, where two sites can pop the same item or grant the same lock"
                ),
                "if the tree holds queues or locks, set `home` for it on every site",
            );
        }
        if let Some((home, reason)) = server.homes.failure(database, &tree) {
            add(
                problem_kinds::REDIS_HOME_UNAVAILABLE,
                format!("Redis clients cannot reach {home}, the home of tree {name}: {reason}"),
                "remove the cause, or choose another home with `tidewire trees move`",
            );
        }
        if events::are_awaited_in_vain(server, database) {
            add(
                problem_kinds::KEYSPACE_EVENTS_OFF,
                format!("Redis clients have subscribed to the keyspace events of tree {name}, which are off"),
                "send `CONFIG SET notify-keyspace-events gxKE`, and set redis.keyspace_events so that it survives a restart",
            );
        }
    }
    notices
}
