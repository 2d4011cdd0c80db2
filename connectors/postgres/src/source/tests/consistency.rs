//! At every consistent position, the tree shows a state that the database has had.

use tidewire_core::random::Random;
use tidewire_source::testing::SourceRig;

use super::changes::{DOCUMENTS, ITEMS};
use super::database::Database;
use super::history::{Rows, consistent_states, is_settled, wait_until_settled};
use crate::OnMigration;

/// A database with two tables, and every state that it has had.
struct Recording {
    database: Database,
    rig: SourceRig,
    states: Vec<Rows>,
}

impl Recording {
    async fn start() -> Self {
        let mut database =
            Database::new(&format!("{ITEMS} {DOCUMENTS} CREATE PUBLICATION p FOR TABLE items, docs")).await;
        database.config.on_migration = OnMigration::Resync;
        let mut recording = Self { database, rig: SourceRig::new().await, states: Vec::new() };
        recording
            .commit(
                "INSERT INTO items VALUES (1, 0), (2, 0); INSERT INTO docs VALUES (1, 0, repeat('a', 2500))",
            )
            .await;
        recording.check().await;
        recording
    }

    async fn commit(&mut self, sql: &str) {
        self.database.run(sql).await;
        let rows = "SELECT 'items/' || id, row_to_json(t) FROM items t; SELECT 'docs/' || id, row_to_json(t) FROM docs t";
        let rows = self.database.run(rows).await.into_iter();
        self.states.push(rows.map(|row| (row[0].clone().into(), row[1].clone().into())).collect());
    }

    /// Runs the source until it has caught up. Its consistent states must be those of the database, in the same order.
    async fn check(&mut self) {
        self.rig.start(self.database.source()).await;
        let is_done = |rig: &SourceRig| is_settled(rig) && Some(&rig.contents()) == self.states.last();
        self.rig.wait_until("the source has caught up", is_done).await;
        self.rig.stop().await;
        let mut states = self.states.iter();
        for shown in consistent_states(&self.rig).await {
            let brief: Vec<_> =
                shown.iter().map(|(key, row)| (key, row.slice(..row.len().min(40)))).collect();
            assert!(states.any(|state| *state == shown), "the database never had {brief:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_truncates_rereads_resets_and_migrations_show_no_false_state() {
    let mut it = Recording::start().await;
    it.commit("TRUNCATE items; INSERT INTO items VALUES (3, 0), (4, 0)").await;
    it.check().await;

    it.commit("UPDATE items SET n = 1; UPDATE docs SET n = 1").await;
    it.rig.reset().await;
    it.check().await;

    it.commit("ALTER TABLE items ADD extra int DEFAULT 7; UPDATE items SET n = 2 WHERE id = 3").await;
    it.commit("UPDATE docs SET n = 2").await;
    it.check().await;

    // After a client's write, the source takes the large value from the table, which has a later one or none.
    for later in ["UPDATE docs SET body = repeat('b', 2500), n = 0", "DELETE FROM docs"] {
        it.rig.tree().put("docs/1", "{}").await.unwrap();
        it.commit("UPDATE docs SET n = n + 1").await;
        it.commit(&format!("{later}; UPDATE items SET n = n + 1")).await;
        it.check().await;
    }
    it.database.finish(it.rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_resync_under_load_delivers_every_change_once() {
    let mut it = Recording::start().await;
    it.rig.start(it.database.source()).await;
    it.rig.handle().pause().await.unwrap();
    it.rig.handle().resync(Some("items")).await.unwrap();
    for n in 1..=150 {
        it.commit(&format!("UPDATE items SET n = {n} WHERE id = 1; UPDATE docs SET n = {n}")).await;
        if n == 10 {
            it.rig.handle().resume().await.unwrap();
        }
    }
    wait_until_settled(&it.rig).await;
    it.check().await;
    let delivered = it.rig.history().await.into_iter().filter(|(key, _)| key == "items/1");
    let delivered: Vec<_> = delivered.map(|(_, row)| row.unwrap()).collect();
    assert_eq!(delivered, (0..=150).map(|n| format!(r#"{{"id":1,"n":{n}}}"#)).collect::<Vec<_>>());
    it.database.finish(it.rig).await;
}

/// `TIDEWIRE_RESYNC_STEPS` makes the schedule longer, and `TIDEWIRE_SEED` chooses other steps.
#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_random_crashes_resyncs_and_resets_show_no_false_state() {
    let setting = |name: &str| std::env::var(name).ok().and_then(|number| number.parse::<u64>().ok());
    let seed = setting("TIDEWIRE_SEED").unwrap_or(1);
    println!("seed {seed}");
    let (random, mut it) = (Random::from_seed(seed), Recording::start().await);
    it.rig.start(it.database.source()).await;
    for n in 1..=setting("TIDEWIRE_RESYNC_STEPS").unwrap_or(80) {
        let id = random.below(4);
        let put = format!("INSERT INTO items VALUES ({id}, {n}) ON CONFLICT (id) DO UPDATE SET n = {n}");
        let table = if random.below(2) == 0 { "items" } else { "docs" };
        match random.below(24) {
            0 => {
                it.rig.crash().await;
                it.rig.start(it.database.source()).await;
            }
            // These two are refused while an earlier reset is unfinished.
            1 => _ = it.rig.handle().reset().await,
            2 | 3 => _ = it.rig.handle().resync(Some(table)).await,
            4 => it.commit(&format!("TRUNCATE {table}; {put}")).await,
            5 if n < 500 => it.commit(&format!("ALTER TABLE items ADD c{n} int DEFAULT 1; {put}")).await,
            6..10 => {
                it.commit(&format!("DELETE FROM {table} WHERE id = {id}; UPDATE docs SET n = {n}")).await
            }
            10..14 => {
                let insert =
                    format!("INSERT INTO docs VALUES ({id}, 0, rpad('{n}', 2500)) ON CONFLICT DO NOTHING");
                it.commit(&format!("{put}; {insert}")).await;
            }
            _ => it.commit(&format!("{put}; UPDATE docs SET n = {n}")).await,
        }
        tokio::time::sleep(std::time::Duration::from_millis(random.below(80))).await;
    }
    it.check().await;
    it.database.finish(it.rig).await;
}
