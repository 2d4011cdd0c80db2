//! The problems and the advice that the Redis port adds to the status.

use tidewire_cluster::status::causes::ports as causes;
use tidewire_cluster::status::{HealthProblem, ProblemSubject};

use crate::pubsub::events;
use crate::state::ServerState;

pub(super) fn all(server: &ServerState) -> Vec<HealthProblem> {
    let mut notices = Vec::new();
    for database in 0..server.events.len() {
        let Ok(tree) = server.find_tree(database) else { continue };
        let subject = || ProblemSubject::of_tree(&tree.identity().tree);
        #[cfg(feature = "lua")]
        notices.extend(server.scripts.stopped.problem(database));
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
