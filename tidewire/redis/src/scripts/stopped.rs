//! [`StoppedScripts`]: reports scripts that have exceeded a limit, because job frameworks hide such errors in failed jobs.

use std::fmt::Display;

use parking_lot::Mutex;
use tidewire_cluster::config::Role;
use tidewire_cluster::status::causes::ports as causes;
use tidewire_cluster::status::{HealthProblem, ProblemSubject};
use tidewire_core::small_map::SmallMap;
use tokio::time::Instant;

use super::cache::Script;
use crate::data::Client;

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
        let problem = causes::SCRIPT_STOPPED
            .problem(ProblemSubject::of_tree(tree), &[("script", &script.hash), ("reason", &reason)]);
        self.0.lock().insert(client.database, (Instant::now(), problem));
    }

    pub(crate) fn problem(&self, database: usize) -> Option<HealthProblem> {
        let (at, problem) = self.0.lock().get(&database).cloned()?;
        (at.elapsed() < causes::SCRIPT_STOPPED.reported_for()).then_some(problem)
    }
}
