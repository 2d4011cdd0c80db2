//! Notices a log that has become shorter while the site was stopped.
//!
//! A log without its newest segment, or with only the start of it, looks like one that a crash has interrupted. A clean
//! shutdown therefore records where each log ends, and the next start compares. Peers notice such a log by themselves, and
//! a node gets its logs from the store, so only a site that has neither does this.

use tidewire_core::error::Error;
use tidewire_core::feed::Cursor;
use tidewire_core::meta::MetaChange;
use tidewire_core::tree::{LogView, Tree};

use super::handle::Cluster;
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};

/// The metadata key of the ends: one line for each tree, with its name and a cursor.
const LOG_ENDS_KEY: &str = "log_ends";

impl Cluster {
    /// Stores the end of each log, after the trees have stopped.
    pub(super) async fn record_log_ends(&self) {
        if self.0.tenure.is_some() || !self.peers().is_empty() {
            return;
        }
        let line = |tree: &Tree| format!("{} {}\n", tree.identity().tree, LogView::end(tree));
        let changes = vec![MetaChange::put(LOG_ENDS_KEY, self.trees().iter().map(line).collect::<String>())];
        let (meta, deadline) = (self.0.meta.store(), self.0.limits.commit_deadline());
        if !matches!(tokio::time::timeout(deadline, meta.commit(changes)).await, Ok(Ok(()))) {
            tracing::debug!("cannot store the ends of the logs");
        }
    }

    /// Compares the trees that have just been opened with the ends of the last shutdown.
    pub(super) async fn check_log_ends(&self) -> Result<(), Error> {
        let meta = self.0.meta.store();
        let Some(stored) = meta.get(LOG_ENDS_KEY).await? else { return Ok(()) };
        let find_loss = |line: &str| {
            let (name, recorded) = line.split_once(' ')?;
            let (recorded, end) = (recorded.parse::<Cursor>().ok()?, LogView::end(&self.find_tree(name)?));
            let kept = if end.incarnation == recorded.incarnation { end.lsn.get() } else { 0 };
            let lost = recorded.lsn.get().checked_sub(kept).filter(|lost| *lost > 0)?;
            tracing::error!(tree = name, records = lost, "the log is shorter than at the last shutdown");
            Some(shortened_log(name, lost))
        };
        let problems: Vec<_> = String::from_utf8_lossy(&stored).lines().filter_map(find_loss).collect();
        // Trees can be deleted from now on, which makes the record wrong. A full disk must not prevent the start, though.
        if problems.is_empty()
            && let Err(error) = meta.commit(vec![MetaChange::delete(LOG_ENDS_KEY)]).await
        {
            tracing::debug!(%error, "cannot remove the ends of the logs");
        }
        *self.0.shutdowns.shortened_logs.lock() = problems;
        Ok(())
    }
}

fn shortened_log(tree: &str, lost: u64) -> HealthProblem {
    let description = format!(
        "tree {tree}: its log lacks the last {lost} records that it had at the last shutdown, so its files were removed or cut"
    );
    HealthProblem::new(problem_kinds::LOG_SHORTENED, ProblemSubject::site().tree(tree), description)
        .with_advice("restore a backup, or restart the site to continue without those writes")
}
