//! Tests that the report of a second outcome survives a crash around a repair, a dead letter or a snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::keys::SagaKeys;
use super::record::{SagaRecord, SagaState};
use crate::disk::MemDisk;
use crate::error::Error;
use crate::meta::{FaultyMeta, MemMeta};
use crate::tree::replication::verify::tests::{Near, ship};
use crate::tree::snapshot::ChunkBuilder;
use crate::tree::tests::{Site, letter_of, ready_groups};
use crate::tree::write::applied_state::AppliedState;
use crate::tree::write::loss_causes;
use crate::tree::{ApplyTarget, Prefer, RepairOptions, RepairOutcome, Tree};

/// Two sites that have ended the same saga, and a third whose `tree` has neither outcome yet.
struct TwoOutcomes {
    sites: [Site; 3],
    committed: Tree,
    aborted: Tree,
    tree: Tree,
    disk: MemDisk,
    meta: FaultyMeta,
    key: Bytes,
}

impl TwoOutcomes {
    async fn new() -> Box<Self> {
        let mut sites = [Site::new("a", 1), Site::new("b", 2), Site::new("c", 3)];
        let (disk, meta) = (MemDisk::new(), FaultyMeta::new(Arc::new(MemMeta::new())));
        let committed = sites[0].open(Arc::new(MemDisk::new())).await.expect("opens");
        let aborted = sites[1].open(Arc::new(MemDisk::new())).await.expect("opens");
        let tree = sites[2].open(Arc::new(disk.clone())).await.expect("opens");
        tree.partners().load_partners(Arc::new(meta.clone())).await.expect("loaded");
        let key = SagaKeys::new("order", committed.identity().origin()).record();
        let deadline_ms = committed.view(|view| view.now_ms()) + 60_000;
        for (writer, state) in [(&aborted, SagaState::Aborted), (&committed, SagaState::Committed)] {
            let record = SagaRecord {
                name: "order".into(),
                site: "a".into(),
                trees: vec!["t".into()],
                origin: writer.identity().origin().get(),
                deadline_ms,
                ..SagaRecord::default()
            };
            writer.append(&[record.with_state(state).mutation(key.clone())]).await.expect("written");
            tree.enroll(&writer.identity().cluster, writer.identity().incarnation).await.expect("enrolled");
            sleep(Duration::from_secs(1)).await;
        }
        Box::new(Self { sites, committed, aborted, tree, disk, meta, key })
    }

    async fn lose_commit(&self) {
        ship(&self.committed, &self.tree, &mut 0).await;
        assert!(self.tree.lose_key(&self.key));
    }

    async fn repair(&self) -> Result<(), Error> {
        let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
        let report = self
            .tree
            .comparisons()
            .repair_from(&Near(self.committed.clone()), &options, &BTreeSet::new())
            .await?;
        assert_eq!(report.count(RepairOutcome::Repaired), 1);
        Ok(())
    }

    /// Applies the abort while `operation` waits for an unrelated note to be stored. No later note can be stored.
    async fn abort_during<T>(&self, operation: impl Future<Output = Result<T, Error>>) -> T {
        self.meta.hang();
        self.tree.loss_notes().note_key(loss_causes::KEPT_DESPITE_SEED.id, b"unrelated");
        let abort = Box::pin(async {
            sleep(Duration::from_secs(20)).await;
            ship(&self.aborted, &self.tree, &mut 0).await;
            self.meta.heal();
            self.meta.fail_commits_after(1);
        });
        let (result, ()) = tokio::join!(operation, abort);
        result.expect("succeeds")
    }

    async fn assert_reported_after_crash(&mut self) {
        let disk = self.disk.crash(3);
        self.tree.kill().await;
        let tree = self.sites[2].open(Arc::new(disk)).await.expect("opens again");
        self.meta.heal();
        tree.partners().load_partners(Arc::new(self.meta.clone())).await.expect("loaded");
        assert!(tree.loss_notes().all().contains_key(&loss_causes::SAGA_ENDED_TWICE.id));
    }
}

#[tokio::test(start_paused = true)]
async fn a_repair_replaces_an_outcome_only_after_storing_the_report() {
    let mut rig = TwoOutcomes::new().await;
    rig.lose_commit().await;
    ship(&rig.aborted, &rig.tree, &mut 0).await;
    ship(&rig.aborted, &rig.committed, &mut 0).await;
    rig.meta.fail_commits_after(0);
    rig.repair().await.expect_err("the note cannot be stored");
    rig.meta.heal();
    rig.repair().await.expect("repaired");
    rig.assert_reported_after_crash().await;
}

#[tokio::test(start_paused = true)]
async fn an_outcome_that_arrives_during_a_repair_is_reported_after_a_crash() {
    let mut rig = TwoOutcomes::new().await;
    rig.lose_commit().await;
    rig.abort_during(rig.repair()).await;
    rig.assert_reported_after_crash().await;
}

#[tokio::test(start_paused = true)]
async fn an_outcome_that_arrives_during_the_replay_of_a_dead_letter_is_reported_after_a_crash() {
    let mut rig = TwoOutcomes::new().await;
    let letter = letter_of(&ready_groups(&rig.committed).await, &rig.key);
    rig.tree.park(vec![letter.clone()]).await.expect("parked");
    ship(&rig.committed, &rig.tree, &mut 0).await;
    rig.abort_during(rig.tree.replay_letter(letter.dot())).await;
    rig.assert_reported_after_crash().await;
}

#[tokio::test(start_paused = true)]
async fn an_outcome_that_only_the_snapshot_has_is_compared_with_the_writes_before_its_end() {
    let mut rig = TwoOutcomes::new().await;
    ship(&rig.committed, &rig.tree, &mut 0).await;
    let entry = rig.tree.0.applied.read().export(None, 4096).pop().expect("it has the commit");
    assert!(rig.tree.lose_key(&rig.key));
    let (header, _reading) = rig.tree.snapshot_header(rig.tree.0.snapshots.next_number());
    ship(&rig.aborted, &rig.tree, &mut 0).await;
    // A repair writes this snapshot if the abort arrives after its key was read.
    let read = move |_: &AppliedState, chunk: &mut ChunkBuilder, _: Option<&[u8]>, _: usize| {
        chunk.push_image(&entry);
        (None::<Bytes>, 0_u64)
    };
    rig.tree.write_snapshot_with(&header, 0, Arc::new(read)).await.expect("written");
    rig.assert_reported_after_crash().await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_ends_before_the_writes_whose_notes_it_has_not_stored() {
    let rig = TwoOutcomes::new().await;
    rig.tree.put("k", "v").await.expect("put");
    let end = rig.tree.size().log.next;
    assert_eq!(rig.abort_during(rig.tree.snapshot()).await.snapshot.end, end);
}
