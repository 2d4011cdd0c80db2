//! [`StoreJobs`]: runs one long command on the site's stores at a time, for callers that may stop waiting and return.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::latest::Latest;
use tidewire_core::tasks::Tasks;

type Outcome = Arc<Latest<Option<Result<u64, Error>>>>;

/// The command that is running, or whose result has not been collected.
#[derive(Default)]
pub(super) struct StoreJobs(Mutex<Option<(String, Outcome)>>);

impl StoreJobs {
    /// Runs `work` in a task and returns its result. If the command `name` is already running, waits for that instead.
    pub(super) async fn run(
        &self,
        name: String,
        tasks: &Tasks,
        work: impl Future<Output = Result<u64, Error>> + Send + 'static,
    ) -> Result<u64, Error> {
        let outcome = self.join_or_start(name, tasks, work)?;
        let (mut follower, stop) = (outcome.follow(), tasks.stop_token());
        loop {
            if let Some(result) = follower.get_and_mark_seen() {
                self.0.lock().take_if(|(_, latest)| Arc::ptr_eq(latest, &outcome));
                return result;
            }
            stop.run_until_cancelled(follower.changed()).await.ok_or_else(Error::shutting_down)?;
        }
    }

    fn join_or_start(
        &self,
        name: String,
        tasks: &Tasks,
        work: impl Future<Output = Result<u64, Error>> + Send + 'static,
    ) -> Result<Outcome, Error> {
        let mut current = self.0.lock();
        match &*current {
            Some((running, outcome)) if *running == name => return Ok(outcome.clone()),
            Some((running, outcome)) if outcome.get().is_none() => {
                let message = format!("the node is still {running}; try again when that has finished");
                return Err(Error::new(ErrorKind::Busy, message));
            }
            _ => {}
        }
        let outcome: Outcome = Arc::new(Latest::new(None));
        *current = Some((name.clone(), outcome.clone()));
        let (result, stop) = (outcome.clone(), tasks.stop_token());
        tasks.spawn(name, async move { result.set(stop.run_until_cancelled(work).await) });
        Ok(outcome)
    }
}
