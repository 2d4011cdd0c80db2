//! Reports the losses that trees have noted, the writes that they have dropped, and lost metadata.

use std::sync::Arc;

use tidewire_core::dead_letters::DroppedWrites;
use tidewire_core::health::Finding;
use tidewire_core::tree::{LossNotes, Tree};

use crate::cluster::context::SiteContext;
use crate::cluster::findings::{Accepting, FindingSource, revision_of};
use crate::cluster::site_tree::TreeTable;
use crate::status::causes::{self, losses};
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};

fn subject(tree: &Tree) -> ProblemSubject {
    ProblemSubject::of_tree(&tree.identity().tree)
}

fn describe(tree: &Tree, finding: &Finding) -> HealthProblem {
    let mut problem =
        finding.problem(causes::find(&finding.cause), problem_kinds::METADATA_LOST, subject(tree));
    if let Some(example) = finding.facts.get(LossNotes::AGAIN) {
        problem.description += &format!("; this has happened again since, for example with {example}");
    }
    problem
}

/// The findings in the registers of the trees.
pub(super) struct NotedLosses(pub(super) Arc<TreeTable>);

impl FindingSource for NotedLosses {
    fn list(&self) -> Vec<HealthProblem> {
        let of_tree =
            |tree: Tree| tree.loss_notes().list().into_iter().map(move |noted| describe(&tree, &noted));
        self.0.all().into_iter().flat_map(of_tree).collect()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let Some(tree) = self.0.tree_of(problem) else { return Ok(false) };
            let (notes, end) = (tree.loss_notes(), tree.size().log.next);
            let seen = notes.list().into_iter().find(|noted| describe(&tree, noted).id == problem.id);
            let Some(seen) = seen else { return Ok(false) };
            notes.accept(seen, end).await
        })
    }
}

fn describe_drops(tree: &Tree, drops: &DroppedWrites) -> Option<HealthProblem> {
    let example =
        drops.writes().next().map(|(_, key)| format!(", for example in \"{}\"", key.escape_ascii()));
    let (example, revision) = (example.unwrap_or_default(), revision_of(drops.encode()));
    (!drops.is_empty())
        .then(|| losses::WRITES_DROPPED.finding(subject(tree), revision, &[("example", &example)]))
}

/// The trees that lack the effect of dropped dead letters.
pub(super) struct DroppedLetters(pub(super) Arc<TreeTable>);

impl FindingSource for DroppedLetters {
    fn list(&self) -> Vec<HealthProblem> {
        self.0
            .all()
            .iter()
            .filter_map(|tree| describe_drops(tree, &tree.letters().unaccepted_drops()))
            .collect()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let Some(tree) = self.0.tree_of(problem) else { return Ok(false) };
            let drops = tree.letters().unaccepted_drops();
            if describe_drops(&tree, &drops).is_none_or(|current| current.id != problem.id) {
                return Ok(false);
            }
            tree.letters().accept_drops(&drops).await.map(|()| true)
        })
    }
}

/// The adoption of trees without their metadata.
pub(super) struct LostMetadata(pub(super) Arc<SiteContext>);

impl FindingSource for LostMetadata {
    fn list(&self) -> Vec<HealthProblem> {
        Vec::from_iter(self.0.directory.lost_metadata())
    }

    fn accept<'a>(&'a self, _: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move { self.0.directory.accept_lost_metadata(self.0.meta.as_ref()).await })
    }
}

/// Returns a problem while the program relies on an observer that is no longer called.
pub(super) fn panicked_observer(tree: &Tree) -> Option<HealthProblem> {
    tree.has_panicked_observer().then(|| losses::OBSERVER_PANICKED.problem(subject(tree), &[]))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use tidewire_core::disk::{Disk, MemDisk};
    use tidewire_core::error::ErrorKind;
    use tidewire_core::id::ClusterId;
    use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
    use tidewire_core::random::Random;
    use tidewire_core::transport::MemNetwork;

    use super::*;
    use crate::cluster::Cluster;
    use crate::config::ClusterConfig;
    use crate::status::ProblemKind;

    struct StoredSite(MemDisk, MemMeta);

    impl StoredSite {
        /// Returns a stopped site with the tree `t`, and an unreadable entry under `key`.
        async fn with_damaged(key: &str) -> Self {
            let site = Self(MemDisk::new(), MemMeta::new());
            let cluster = site.open().await;
            cluster.tree("t").await.expect("created").put("k", "v").await.expect("written");
            cluster.shutdown().await.expect("a clean stop");
            site.1.commit(vec![MetaChange::put(key.to_owned(), b"? ?".to_vec())]).await.expect("stored");
            site
        }

        async fn open(&self) -> Cluster {
            let transport =
                MemNetwork::new(&Random::from_seed(1)).endpoint(&ClusterId::new("a").expect("a name"));
            let builder = Cluster::builder(ClusterConfig::new("a", "/data")).disk(Arc::new(self.0.clone()));
            let builder = builder.meta(Arc::new(self.1.clone())).transport(Arc::new(transport));
            builder.simulated(Duration::from_millis(3)).open().await.expect("opens")
        }
    }

    fn reports(cluster: &Cluster, kind: ProblemKind) -> bool {
        cluster.problems().iter().any(|problem| problem.is(kind))
    }

    #[tokio::test(start_paused = true)]
    async fn a_damaged_record_is_reported_until_it_is_accepted() {
        for key in [
            "losses/t",
            "log_end/t",
            "lone_parts/t",
            "recovered/t",
            "refused/t",
            "mailbox/t/b/receiver",
            "mailbox/t/b/sender",
        ] {
            let site = StoredSite::with_damaged(key).await;
            for start in 0..3 {
                let cluster = site.open().await;
                assert!(cluster.tree("t").await.expect("opens").get("k").is_some());
                assert_eq!(reports(&cluster, problem_kinds::METADATA_LOST), start < 2, "{key} at {start}");
                if start == 1 {
                    cluster.accept_loss(Some("t")).await.expect("accepted");
                }
                cluster.shutdown().await.expect("a clean stop");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_id_covers_only_the_occurrences_that_were_listed() {
        let site = StoredSite::with_damaged("refused/t").await;
        let cluster = site.open().await;
        let seen = cluster.problems().remove(0);
        cluster.tree("t").await.expect("opens").loss_notes().discard_damaged("refused/t").await;
        assert_eq!(cluster.accept_problem(&seen.id).await.expect_err("outdated").kind(), ErrorKind::NotFound);
        let seen = cluster.problems().remove(0);
        assert_eq!(seen.actions.last(), Some(&format!("tidewire problems accept {}", seen.id)));
        cluster.shutdown().await.expect("a clean stop");

        let cluster = site.open().await;
        assert_eq!(cluster.accept_problem(&seen.id).await.expect("the ID outlasts a restart"), seen);
        cluster.shutdown().await.expect("a clean stop");
        assert_eq!(site.open().await.problems(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn a_problem_that_has_to_be_fixed_cannot_be_accepted() {
        let cluster = StoredSite::with_damaged("tree/t").await.open().await;
        let refusal = cluster.accept_problem(&cluster.problems()[0].id).await.expect_err("refused");
        assert_eq!(refusal.kind(), ErrorKind::Conflict);
    }

    #[tokio::test(start_paused = true)]
    async fn a_damaged_mailbox_record_is_reported_by_the_next_tree_of_its_name() {
        let site = StoredSite::with_damaged("mailbox/t/b/receiver").await;
        site.1
            .commit(vec![MetaChange::delete("tree/t")])
            .await
            .expect("the next start leaves the tree closed");
        let cluster = site.open().await;
        cluster.delete_tree("t", true).await.expect("deleted");
        cluster.tree("t").await.expect("created");
        assert!(reports(&cluster, problem_kinds::METADATA_LOST));
    }

    #[tokio::test(start_paused = true)]
    async fn a_damaged_end_does_not_hide_the_loss_of_all_segments() {
        let site = StoredSite::with_damaged("log_end/t").await;
        let wal = std::path::Path::new("/data/trees/t/wal");
        for name in site.0.list(wal).expect("listed").iter().filter(|name| name.contains(".seg")) {
            site.0.remove(&wal.join(name)).expect("removed");
        }
        let cluster = site.open().await;
        assert!(cluster.tree("t").await.is_err_and(|error| error.to_string().contains("all its segments")));
    }

    #[tokio::test(start_paused = true)]
    async fn a_tree_with_unreadable_settings_is_reported_until_it_is_deleted() {
        let cluster = StoredSite::with_damaged("tree/t").await.open().await;
        assert!(reports(&cluster, problem_kinds::TREE_DAMAGED));
        cluster.delete_tree("t", true).await.expect("deleted");
        assert!(!reports(&cluster, problem_kinds::TREE_DAMAGED));
    }
}
