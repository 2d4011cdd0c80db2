//! Deletes by condition as a step. Every site writes open and finished jobs, and any site deletes the finished ones.

use tidewire_cluster::{Batch, Bytes, Error, KeySelection, ValueFilter};

use super::ledger::Write;
use super::run::{Fate, Run};
use super::steps::Step;

const JOBS: &str = "eu/job/";

fn is_finished(key: &[u8]) -> bool {
    key.ends_with(b"/finished")
}

impl Run {
    /// Deletes the finished jobs that a site has, and then writes new jobs. The open ones get the same promises as any
    /// other key, so no site may lose them.
    pub(super) fn delete_finished_jobs(&mut self, at: usize) -> Option<()> {
        let (tree, ledger, number) = (self.world.tree(at), self.ledger.clone(), self.world.random.next_u64());
        let client = self.world.sites[at].client();
        self.issue((Step::DeleteWhere, at, ""), |count: &usize| *count > 0, async move {
            let filter = ValueFilter::json_field("state", r#""finished""#)?;
            let jobs = tree.scan(JOBS.as_bytes(), None, usize::MAX).into_iter();
            let finished: Vec<Bytes> = jobs.map(|row| row.key).filter(|key| is_finished(key)).collect();
            // Meanwhile, jobs and deletes of other sites may arrive.
            let listed = tree.keys_where(KeySelection::prefix(JOBS), filter.clone()).await?;
            let is_missed = |key: &Bytes| tree.get(key).is_some() && !listed.contains(key);
            assert!(!finished.iter().any(is_missed), "a dry run lists only {listed:?} of {finished:?}");
            let deleted = tree.delete_where(KeySelection::prefix(JOBS), filter).await?.keys;
            assert!(
                listed.iter().chain(&deleted).all(|key| is_finished(key)),
                "{listed:?} and {deleted:?} match"
            );
            assert!(
                listed.iter().all(|key| tree.get(key).is_none()),
                "only {deleted:?} of {listed:?} are deleted"
            );
            ledger.lock().deleted_jobs.extend(deleted.iter().map(|key| (key.clone(), at)));
            let mut batch = Batch::new();
            for state in ["open", "finished"] {
                batch.put(
                    format!("{JOBS}{number}/{state}"),
                    client.padded(&format!(r#"{{"state":"{state}"}}"#)),
                );
            }
            let version = tree.commit(batch).await?.version;
            ledger.lock().writes.push(Write::acknowledged(&tree, format!("{JOBS}{number}/open"), version));
            Ok::<_, Error>(deleted.len())
        });
        Some(())
    }

    /// No site has a job that was reported as deleted, unless the delete was lost with a disk or dropped.
    pub(super) fn check_deleted_jobs(&self) {
        let destroyed = (self.round.fate == Fate::Destroyed).then_some(self.round.victim);
        let mut deleted = std::mem::take(&mut self.ledger.lock().deleted_jobs);
        deleted.retain(|(key, by)| {
            ![destroyed, self.round.restored].contains(&Some(*by))
                && !self.round.dropped_keys.contains(&key[..])
        });
        for at in self.members.iter().copied() {
            let tree = self.world.tree(at);
            let kept = deleted.iter().find(|(key, _)| tree.get(key).is_some());
            assert!(kept.is_none(), "{} still has {kept:?}", self.id(at));
        }
    }
}
