//! Health names a key that shares its row in a destination with an element of a collection.

use std::sync::Arc;

use tidewire_cluster::status::problem_kinds::SINK_INCOMPLETE;
use tidewire_connectors::jsonl::{JsonlConfig, JsonlSink};
use tidewire_core::disk::MemDisk;
use tidewire_core::sink::MemDestination;
use tidewire_tests::{ProblemQueries, World, virtual_time};

use super::owners::seconds;

#[test]
fn a_key_that_equals_a_joined_key_is_reported_until_the_destination_is_accepted() {
    virtual_time(async {
        let (mut world, destination) = (World::new(1, 1), MemDestination::new());
        world.start_all().await;
        world.cluster(0).add_sink("t", "out", destination.sink()).await.expect("added");
        world.tree(0).set_fields("cart", [("apples", "3")]).await.expect("written");
        world.tree(0).put("cart\x1fpears", "alone").await.expect("written");
        seconds(10).await;
        assert_eq!(destination.changes().pop().expect("a change").value, "alone");
        assert!(!world.cluster(0).has_problem(SINK_INCOMPLETE));

        world.tree(0).set_fields("cart", [("pears", "1")]).await.expect("written");
        seconds(10).await;
        world.kill_and_start(0).await;
        world.cluster(0).add_sink("t", "out", destination.sink()).await.expect("added");
        world.cluster(0).demand_problem(SINK_INCOMPLETE, &["\"cart\\x1f\"", "sinks accept out"]);

        world.tree(0).delete("cart\x1fpears").await.expect("deleted");
        seconds(10).await;
        world.cluster(0).accept_sink("t", "out").await.expect("accepted");
        world.tree(0).set_fields("cart", [("pears", "2")]).await.expect("written");
        seconds(10).await;
        assert!(!world.cluster(0).has_problem(SINK_INCOMPLETE));
    });
}

#[test]
fn a_delete_of_such_a_key_is_reported_unless_the_format_keeps_elements_apart() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.start_all().await;
        let file =
            JsonlSink::on(Arc::new(MemDisk::new()), JsonlConfig::new("/out/changes.jsonl")).expect("valid");
        world.cluster(0).add_sink("t", "file", file).await.expect("added");
        world.cluster(0).add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        world.tree(0).add("tags", ["red"]).await.expect("written");
        seconds(10).await;
        world.tree(0).delete("tags\x1fred").await.expect("deleted");
        seconds(10).await;
        world.cluster(0).demand_problem(SINK_INCOMPLETE, &["sink out"]);
        assert_eq!(world.cluster(0).problems_like(SINK_INCOMPLETE).len(), 1);
    });
}

#[test]
fn a_shared_row_that_is_delivered_after_the_operator_has_looked_needs_another_acceptance() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.start_all().await;
        let (cluster, mut ids) = (world.cluster(0), Vec::new());
        cluster.add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        for key in ["tags", "colors"] {
            world.tree(0).add(key, ["red"]).await.expect("written");
            world.tree(0).put(format!("{key}\x1fred"), "plain").await.expect("written");
            seconds(10).await;
            ids.push(cluster.problems_like(SINK_INCOMPLETE).remove(0).id);
        }
        cluster.accept_problem(&ids[0]).await.expect_err("it has occurred again");
        cluster.accept_problem(&ids[1]).await.expect("accepted");
        assert!(!cluster.has_problem(SINK_INCOMPLETE));
    });
}
