//! [`StoppedScripts`]: reports scripts that have exceeded a limit, because job frameworks hide such errors in failed jobs.

use std::fmt::Display;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::config::Role;
use tidewire_cluster::status::{HealthProblem, ProblemSubject, problem_kinds};
use tidewire_core::small_map::SmallMap;
use tokio::time::Instant;

use super::cache::Script;
use crate::data::Client;

/// How long a stopped script is reported.
const REPORTED_FOR: Duration = Duration::from_mins(10);
const ADVICE: &str = "make the script do less at once. In BullMQ, repeat `queue.clean(0, 1000, STATE)` until the \
     backlog is gone, and check the failed jobs, because successful ones may be among them";

/// The latest stopped script of each database.
#[derive(Default)]
pub(crate) struct StoppedScripts(Mutex<SmallMap<usize, (Instant, HealthProblem)>>);

impl StoppedScripts {
    pub(super) fn note(&self, client: &Client, script: &Script, reason: impl Display) {
        let tree = &client.tree.identity().tree;
        // A client that may only read has lost no write, and must not be able to change the site's health.
        if client.rights.caller().authorize(Role::Write, Some(tree.as_str())).is_err() {
            return;
        }
        let description = format!("the Redis script {} was stopped in tree {tree}: {reason}", script.hash);
        let problem = HealthProblem::new(
            problem_kinds::REDIS_SCRIPT_STOPPED,
            ProblemSubject::of_tree(tree),
            description,
        );
        self.0.lock().insert(client.database, (Instant::now(), problem.with_advice(ADVICE)));
    }

    pub(crate) fn problem(&self, database: usize) -> Option<HealthProblem> {
        let (at, problem) = self.0.lock().get(&database).cloned()?;
        (at.elapsed() < REPORTED_FOR).then_some(problem)
    }
}
