//! Reports the losses that trees have noted, and ends the reports of lost data once an operator has accepted them. No restart
//! or handover does that.

use futures::future::try_join3;
use tidewire_core::dead_letters::DroppedWrites;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::tree::{LossKind, Tree};

use crate::cluster::handle::Cluster;
use crate::cluster::log_ends::damaged_log_end;
use crate::status::{HealthProblem, ProblemKind, ProblemSubject, problem_kinds};

/// Returns a problem for each kind of loss that a tree has noted.
pub(in crate::cluster) fn noted_losses(tree: &Tree) -> Vec<HealthProblem> {
    tree.loss_notes().all().iter().map(|(kind, keys)| describe(tree, *kind, keys)).collect()
}

fn describe(tree: &Tree, loss: LossKind, keys: &str) -> HealthProblem {
    let name = &tree.identity().tree;
    let (kind, description, remedy) = explain(name, loss, keys);
    HealthProblem::new(kind, ProblemSubject::of_tree(name), format!("tree {name}: {description}"))
        .with_advice(format!("{remedy}; then run `tidewire trees accept-loss {name}`"))
}

/// Returns a problem while the program relies on an observer that is no longer called.
pub(in crate::cluster) fn panicked_observer(tree: &Tree) -> Option<HealthProblem> {
    let name = &tree.identity().tree;
    tree.has_panicked_observer().then(|| {
        let description = format!("tree {name}: an observer has panicked, and has missed all writes since");
        HealthProblem::new(problem_kinds::OBSERVER_PANICKED, ProblemSubject::of_tree(name), description)
            .with_advice("find the panic in the log; then drop the observer's guard, and rebuild its data")
    })
}

/// Returns a notice while a tree lacks the effect of dropped dead letters.
pub(in crate::cluster) fn dropped_writes(tree: &Tree) -> Option<HealthProblem> {
    describe_drops(tree, &tree.unaccepted_drops())
}

fn describe_drops(tree: &Tree, drops: &DroppedWrites) -> Option<HealthProblem> {
    if drops.is_empty() {
        return None;
    }
    let name = &tree.identity().tree;
    let example =
        drops.writes().next().map(|(_, key)| format!(", for example in \"{}\"", key.escape_ascii()));
    let description = format!(
        "tree {name}: this site counts as a replica of writes that were dropped, and may differ from its peers{}",
        example.unwrap_or_default()
    );
    let advice = format!(
        "fix the cause of the dead letters and run `tidewire verify {name} --peer PEER --repair`; if the notice \
         remains although the sites agree, or you do not need the writes, run `tidewire trees accept-loss {name}`"
    );
    let subject = ProblemSubject::of_tree(name);
    Some(HealthProblem::new(problem_kinds::WRITES_DROPPED, subject, description).with_advice(advice))
}

const EXPIRED_EARLY: &str = "while memory was full, this site or the sender of its seed freed values whose deadlines were extended \
    elsewhere, such as";
const SKIPPED_DELETE: &str = "while memory was full, this site could not store the deletes of keys that it did not have; older \
    values have arrived since and may have survived them, such as";
const EXPIRED_STREAM: &str = "streams may have expired with all their items, because their home did not learn in time that this site \
    was reading or consuming them, such as";
const APPEND_AGAIN: &str = "keep any backup that has them, and append the unprocessed items again, to a stream with a longer time to live or none";
const UNMERGED: &str = "deadlines could not be merged, so a concurrent write on another site may have been \
    undone or may have lost its deadline, in keys such as";
const MERGE_DEADLINES: &str = "check the expiring keys that several sites write; deadlines merge for keys under 4,080 bytes, \
    once all sites are upgraded and have connected";
const REUSED_OFFSETS: &str = "this site was restored and wrote before it had recovered, so these sinks of other sites may have \
    skipped or repeated stream items:";
const DELETE_AGAIN: &str =
    "once this site has caught up, repeat the deletes of that time, or clear the tree if it is a cache";
const CHECK_SINKS: &str = "if one of them delivers streams, check its destination or reset it";
const DAMAGED: &str = "a loss may go unreported, because this site has discarded metadata that was damaged or written by a \
    newer release, such as";
const CHECK_COPIES: &str =
    "compare the tree with its peers using `tidewire verify`, and check its sinks and last batches";
const UNLISTED: &str =
    "batches may be incomplete, because the sender of a seed had too many gaps to list; the limit is";
const CHECK_BATCHES: &str = "check the batches that the sender reports, and the last ones of lost sites";
const PARTNERS: &str = "a seed may bring half of a batch unnoticed, because the number of trees that share batches with this \
    one has reached the limit of";
const FEWER_PARTNERS: &str = "stop writing batches that combine it with further trees";

/// Returns the kind of problem, its description and its remedy.
fn explain(name: &TreeName, loss: LossKind, keys: &str) -> (ProblemKind, String, String) {
    match loss {
        LossKind::KeptDespiteSeed => (
            problem_kinds::SEED_LACKED_KEYS,
            format!("a seed lacked values that no delete explains, so this site has kept them: {keys}"),
            format!("find its sender with `tidewire verify {name} --peer PEER`, and repair that site"),
        ),
        LossKind::DeletedBySeed => (
            problem_kinds::SEED_LACKED_KEYS,
            format!("a reseed has deleted values that its sender lacked, although no delete explains that: {keys}"),
            "if you need them, get them from a third site or a backup".to_owned(),
        ),
        LossKind::InheritedDrop => (
            problem_kinds::SEED_LACKED_KEYS,
            format!("this site may lack writes that it or the sender of a seed had dropped: {keys}"),
            format!("if a peer has them, run `tidewire verify {name} --peer PEER --repair`"),
        ),
        LossKind::ExpiredEarly => (
            problem_kinds::EXPIRED_EARLY,
            format!("{EXPIRED_EARLY} {keys}"),
            format!(
                "find them with `tidewire verify {name} --peer PEER`, and write them again; the other sites keep them for \
                 two hours after the extension, so also keep any backup that has them"
            ),
        ),
        LossKind::SagaEndedTwice => (
            problem_kinds::SAGA_ENDED_TWICE,
            format!("a saga was ended twice independently, and every commit has taken effect: {keys}"),
            "check the keys that it wrote, and those of other sagas that were open at the time".to_owned(),
        ),
        LossKind::SkippedDelete => (problem_kinds::DELETE_SKIPPED, format!("{SKIPPED_DELETE} {keys}"), DELETE_AGAIN.to_owned()),
        LossKind::ReusedOffsets => (problem_kinds::SINK_MAY_DIFFER, format!("{REUSED_OFFSETS} {keys}"), CHECK_SINKS.to_owned()),
        LossKind::UncheckedPeer => (
            problem_kinds::KEYS_DIFFER,
            format!("a peer may differ, because the run history is too short or was damaged, and cannot confirm its version {keys}"),
            format!("if this site ever ran on copied files, check each peer with `tidewire verify {name} --peer PEER`"),
        ),
        LossKind::ReturnedKey => (
            problem_kinds::DELETED_KEY_RETURNED,
            format!("a seed has brought back values that are older than their deletes: {keys}"),
            "repeat the deletes that were made while a site was sealed or retired".to_owned(),
        ),
        LossKind::RivalConsumer => (
            problem_kinds::CONSUMER_RAN_TWICE,
            format!("another site has also acted as the home of {keys}, so items may be processed twice"),
            "check the effects of this consumer, and of others that ran on both sites".to_owned(),
        ),
        LossKind::RivalEntries => (
            problem_kinds::STREAM_KEY_OVERWRITTEN,
            format!("two homes have added to the Redis stream {keys}, so entries may have been replaced or missed"),
            "read it again with XRANGE, as well as other streams that both homes wrote; keep your backup if you need the old entries".to_owned(),
        ),
        LossKind::ExpiredStream => (problem_kinds::EXPIRED_EARLY, format!("{EXPIRED_STREAM} {keys}"), APPEND_AGAIN.to_owned()),
        LossKind::UnmergedDeadline => (problem_kinds::DEADLINE_NOT_MERGED, format!("{UNMERGED} {keys}"), MERGE_DEADLINES.to_owned()),
        LossKind::DamagedRecord => (problem_kinds::METADATA_LOST, format!("{DAMAGED} {keys}"), CHECK_COPIES.to_owned()),
        LossKind::UnlistedBatches => (problem_kinds::BATCH_INCOMPLETE, format!("{UNLISTED} {keys}"), CHECK_BATCHES.to_owned()),
        LossKind::TooManyPartners => (problem_kinds::LOSS_CHECK_UNAVAILABLE, format!("{PARTNERS} {keys}"), FEWER_PARTNERS.to_owned()),
        LossKind::OverwrittenItem => (
            problem_kinds::STREAM_KEY_OVERWRITTEN,
            format!("{keys} was written again, and readers that had passed it do not get the new value"),
            "make your program write each number once, and put the values that readers need under new numbers; keep your \
             backup if you need the old values".to_owned(),
        ),
    }
}

impl Cluster {
    /// Reports and removes the site's unreadable entries about a tree that is being opened. The tree checks its own.
    pub(in crate::cluster) async fn discard_damaged_records(&self, tree: &Tree) -> Result<(), Error> {
        let (meta, name) = (self.0.meta.store(), &tree.identity().tree);
        let (mailboxes, end, refusal) = try_join3(
            tidewire_mailbox::damaged_keys(meta.as_ref(), name),
            damaged_log_end(meta.as_ref(), name),
            self.0.links.damaged_refusal(name),
        )
        .await?;
        for key in mailboxes.into_iter().chain(end).chain(refusal) {
            tree.loss_notes().discard_damaged(&key).await;
        }
        Ok(())
    }

    /// Continues without the data that health reports as lost, and returns the problems that this has ended.
    ///
    /// These are `saga_ended_twice`, `writes_dropped`, `deadline_not_merged`, `log_shortened`, `batch_incomplete`,
    /// `seed_lacked_keys`, `expired_early`,
    /// `delete_skipped`, `deleted_key_returned`, `consumer_ran_twice`, `metadata_lost` and `stream_key_overwritten` of one tree. They
    /// include its `keys_differ` about a peer that the run history cannot confirm, and its `sink_may_differ` about the
    /// sinks of other sites. Without a tree, they are those of all trees, and the site's `metadata_lost`. Afterwards a backup may
    /// replace an earlier one that still has the data.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree, `Corrupt` if it is damaged, and `Unavailable` if the decision cannot
    /// be stored.
    pub async fn accept_loss(&self, tree: Option<&str>) -> Result<Vec<HealthProblem>, Error> {
        let mut accepted = Vec::new();
        let mut note = |problem: HealthProblem| {
            tracing::warn!(kind = %problem.kind, loss = %problem.description, "an operator has accepted a loss");
            accepted.push(problem);
        };
        let trees = if let Some(name) = tree {
            self.0.check_intact(name)?;
            let missing = || Error::new(ErrorKind::NotFound, format!("no tree {name:?} on {}", self.id()));
            vec![self.find_tree(name).ok_or_else(missing)?]
        } else {
            let meta = self.0.meta.store();
            self.0.directory.accept_lost_metadata(meta.as_ref()).await?.into_iter().for_each(&mut note);
            self.trees()
        };
        for tree in &trees {
            self.0.log_ends.accept(tree, self.0.meta.store().as_ref()).await?.into_iter().for_each(&mut note);
            self.accept_split_batches(tree).await?.into_iter().for_each(&mut note);
            let drops = tree.accept_drops().await?;
            describe_drops(tree, &drops).into_iter().for_each(&mut note);
            let end = tree.size().log.next;
            for (kind, keys) in tree.loss_notes().accept(end).await? {
                note(describe(tree, kind, &keys));
            }
        }
        Ok(accepted)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use tidewire_core::disk::{Disk, MemDisk};
    use tidewire_core::id::ClusterId;
    use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
    use tidewire_core::random::Random;
    use tidewire_core::transport::MemNetwork;

    use super::*;
    use crate::config::ClusterConfig;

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
