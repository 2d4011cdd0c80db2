//! Repairs of merged values, streams, consumers and sagas, whose data is stored under internal keys.

use tidewire_cluster::{ConsumerOptions, ListEnd, Prefer, RepairOutcome, SagaState, Source, Tree};
use tidewire_tests::{World, stream_items, virtual_time};
use tokio::time::sleep;

use super::{SECOND, keeping_tombstones, outcomes, reaping, repair, repair_during, started};
use crate::sagas::{prepare, sold, state};

fn text(tree: &Tree, key: &str) -> String {
    tree.get(key).map(|found| String::from_utf8_lossy(&found.value).into_owned()).unwrap_or_default()
}

#[test]
fn a_site_that_has_lost_every_internal_key_gets_them_back_and_uses_them() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &keeping_tombstones());
        world.add_trees(&["stock"]);
        world.start_all().await;
        sleep(2 * SECOND).await;
        let (a, b) = (world.tree(0), world.tree(1));
        a.increment("visits", 5).await.expect("incremented");
        b.increment("visits", 2).await.expect("incremented");
        a.add("tags", ["red"]).await.expect("added");
        a.set_fields("user", [("name", "Ada")]).await.expect("set");
        a.push("queue", ListEnd::Back, ["job"]).await.expect("pushed");
        a.stream("events").append_all(vec!["one".into(), "two".into()]).await.expect("appended");
        a.consumer("mailer").create(ConsumerOptions::new(Source::stream("events"))).await.expect("created");
        prepare(&world.cluster(0), "checkout", "stock", 3_600 * SECOND).await.expect("prepared");
        world.demand_convergence(60 * SECOND).await;
        let items = stream_items(&a, "events");

        assert!(a.stored_keys().iter().all(|key| a.lose_key(key)));
        let found = a.verify("b").await.expect("compared").differences;
        let described: Vec<String> =
            found.into_iter().map(|key| key.description.expect("it is internal")).collect();
        for expected in [
            r#"counter or deadline of "visits""#,
            r#"member "red" of set "tags""#,
            r#"field "name" of map "user""#,
            r#"item 2 of stream "events""#,
            r#"state of stream "events""#,
            r#"consumer "mailer""#,
            r#"saga "checkout""#,
            r#"step 1 of saga "checkout""#,
        ] {
            assert!(described.iter().any(|text| text == expected), "{expected} in {described:#?}");
        }

        assert_eq!(repair(&world, 0, "b", None).await.count(RepairOutcome::Repaired), described.len());
        assert!(world.agree());
        assert_eq!((stream_items(&a, "events"), a.open_saga_count()), (items, 1));
        assert_eq!(a.stream("events").append("three").await.expect("appended").number, 3);
        assert!(a.consumer("mailer").info().expect("readable").is_some());
        a.increment("visits", 1).await.expect("incremented");
        let saga = world.cluster(0).find_saga("checkout", None).expect("known");
        assert_eq!(state(saga.commit().await), Ok(SagaState::Committed));
        world.demand_convergence(60 * SECOND).await;
        assert_eq!((text(&b, "visits"), sold(&world, 1)), ("8".to_owned(), 1));
    });
}

#[test]
fn a_corrupt_field_is_replaced_although_its_bytes_are_greater() {
    virtual_time(async {
        let mut world = started(2, &keeping_tombstones()).await;
        sleep(2 * SECOND).await;
        let (a, b) = (world.tree(0), world.tree(1));
        b.set_fields("user", [("name", "Bob")]).await.expect("set");
        world.demand_convergence(60 * SECOND).await;
        // The value becomes "Boc", which a plain join would keep.
        assert!(a.flip_value(a.stored_keys().last().expect("a field")));
        let report = repair(&world, 0, "b", Some(Prefer::There)).await;
        assert_eq!(outcomes(&report), [r#"field "name" of map "user": repaired"#]);
        assert!(a.verify("b").await.expect("compared").differences.is_empty());
    });
}

#[test]
fn a_corrupt_counter_is_replaced_and_increments_during_the_repair_still_count() {
    virtual_time(async {
        let mut world = started(3, &keeping_tombstones()).await;
        sleep(2 * SECOND).await;
        let [a, b, c] = [0, 1, 2].map(|at| world.tree(at));
        b.increment("n", 4).await.expect("incremented");
        world.demand_convergence(60 * SECOND).await;
        assert!(a.flip_value(&a.stored_keys()[0]));
        let writers = [a.clone(), c];
        let report = repair_during(&world, async move {
            for writer in writers {
                writer.increment("n", 10).await.expect("incremented");
            }
            sleep(2 * SECOND).await;
        });
        assert_eq!(outcomes(&report.await), [r#"counter or deadline of "n": repaired"#]);
        assert_eq!(text(&a, "n"), "24");
        world.demand_convergence(60 * SECOND).await;
    });
}

#[test]
fn a_forgotten_delete_of_an_element_is_not_undone() {
    virtual_time(async {
        let mut world = started(2, &reaping()).await;
        sleep(2 * SECOND).await;
        let (a, b) = (world.tree(0), world.tree(1));
        a.add("tags", ["red"]).await.expect("added");
        world.demand_convergence(60 * SECOND).await;
        let lose_removal = b.save_entry(b.stored_keys().last().expect("a member")).expect("it exists");
        a.remove("tags", ["red"]).await.expect("removed");
        sleep(30 * SECOND).await;
        assert_eq!(a.contribution_counts().removed, 0, "the removal is gone");
        lose_removal();

        let member = |outcome: &str| [format!(r#"member "red" of set "tags": {outcome}"#)];
        assert_eq!(outcomes(&repair(&world, 0, "b", None).await), member("needs_preference"));
        assert_eq!(outcomes(&repair(&world, 1, "a", Some(Prefer::There)).await), member("repaired"));
        assert_eq!([a.contribution_counts().live, b.contribution_counts().live], [0, 0]);
    });
}
