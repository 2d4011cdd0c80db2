//! What a sink of stream items delivers from the log, and what it refuses.

use tidewire_cluster::config::OnStall;
use tidewire_cluster::status::problem_kinds::{SINK_INCOMPLETE, SINK_MAY_DIFFER};
use tidewire_cluster::trace::DeliveryState::{LeftOut, Passed, Pending};
use tidewire_cluster::{ErrorKind, Start};
use tidewire_core::feed::KeyRange;
use tidewire_core::sink::{MemDestination, OnPoison, OnPositionLost, SinkSettings};
use tidewire_core::tree::Fork;
use tidewire_tests::{ProblemQueries, forgetful};

use super::super::owners::{put, scenario};
use super::*;

#[test]
fn trimmed_deleted_and_forked_streams_deliver_their_own_items_and_nothing_else() {
    scenario(&forgetful(), outbox, async |world, sink| {
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        for path in ["out/trimmed", "out/deleted", "out/source", "other"] {
            append(world, 1, path, 3).await;
        }
        put(world, 1, "out/key", "not an item").await;
        trim(world, 1, "out/trimmed", 3).await;
        world.tree(1).stream("out/deleted").delete().await.expect("deleted");
        append(world, 1, "out/deleted", 1).await;
        let fork = Fork { items: vec!["own".into()], ..Fork::default() };
        world.tree(1).stream("out/source").fork("out/fork", fork).await.expect("forked");
        seconds(10).await;
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");

        demand_items(world, sink, "out/trimmed", 1..=3).await;
        assert_eq!(numbers(sink, "out/deleted"), [1, 2, 3, 1]);
        assert_eq!(numbers(sink, "out/fork"), [4]);
        assert_eq!(sink.destination.changes().len(), 11);
        assert_eq!(world.sites[0].counter("tidewire_sink_delivered_records_total"), 11);
    });
}

#[test]
fn an_item_that_only_a_lost_home_has_waits_and_is_skipped_once_it_is_rolled_back() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        append(world, 0, "out/s", 2).await;
        demand_items(world, sink, "out/s", 1..=2).await;
        world.isolate(0);
        let lost = world.tree(0).stream("out/s").append("lost").await.expect("appended");
        seconds(5).await;
        world.tree(1).stream("out/s").take_over().await.expect("taken over");
        sink.take_over(&world.sites[1]).await.expect("a standby");
        append(world, 1, "out/s", 1).await;
        world.recover().await;
        demand_items(world, sink, "out/s", 1..=3).await;
        let trace = cluster(world, 1).trace(TREE, format!("out/s/{lost}")).await.expect("traced");
        assert_eq!(trace.sinks[0].state, LeftOut);

        world.tree(1).stream("out/s").append_left_out().await.expect("appended again");
        demand_items(world, sink, "out/s", 1..=4).await;
        assert_eq!(sink.destination.changes()[3].value, "lost");
    });
}

#[test]
fn a_successor_skips_the_delivered_items_that_follow_an_undelivered_one_in_its_log() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        world.isolate(1);
        append(world, 1, "out/b", 2).await;
        append(world, 2, "out/moved", 2).await;
        world.tree(2).stream("out/moved").move_to(world.sites[0].id()).await.expect("moved");
        seconds(1).await;
        append(world, 0, "out/moved", 2).await;
        demand_items(world, sink, "out/moved", 1..=4).await;
        sink.take_over(&world.sites[1]).await.expect("a standby");
        // The former owner has not heard of the takeover, and is fenced.
        append(world, 0, "out/moved", 1).await;
        world.recover().await;
        demand_items(world, sink, "out/moved", 1..=5).await;
        assert_eq!(numbers(sink, "out/b"), [1, 2]);
    });
}

/// Makes two items of `out/late` dead letters of the tree.
async fn halt_at_dead_letters(world: &World, sink: &SharedSink) {
    world.isolate(2);
    append(world, 2, "out/late", 2).await;
    readmit_after(world, sink, async {}).await;
    assert_eq!(sink.destination.changes(), []);
}

/// Seals the isolated site `c`, runs `meanwhile`, and readmits `c` so late that the sink halts at its items.
async fn readmit_after(world: &World, sink: &SharedSink, meanwhile: impl Future<Output = ()>) {
    seconds(20).await;
    for at in [0, 1] {
        cluster(world, at).seal_peer("c").await.expect("sealed");
    }
    meanwhile.await;
    world.tree(0).delete("leaves a tombstone").await.expect("deleted");
    seconds(15).await;
    world.network.heal_all();
    for at in [0, 1] {
        cluster(world, at).resume_peer("c").await.expect("readmitted");
    }
    demand_halt(world, sink, &["out/late/", "is a dead letter of the tree"]).await;
}

#[test]
fn an_item_whose_dead_letter_was_dropped_is_not_delivered() {
    scenario(&forgetful(), outbox, async |world, sink| {
        halt_at_dead_letters(world, sink).await;
        for letter in world.tree(0).dead_letters() {
            world.tree(0).drop_letter(letter.dot()).await.expect("dropped");
        }
        cluster(world, 0).restart_sink(TREE, SINK).expect("restarted");
        append(world, 0, "out/s", 1).await;
        demand_items(world, sink, "out/s", [1]).await;
        assert_eq!(sink.destination.changes().len(), 1);

        demand_sink_problem(world, 0, SINK_MAY_DIFFER, &["undelivered items were dropped"]);
        accept(world, 0).await;
        await_owner(world, sink, "caught_up").await;
        assert!(!cluster(world, 0).has_problem(SINK_MAY_DIFFER));
    });
}

#[test]
fn late_items_of_a_deleted_stream_are_reported_when_recovery_drops_their_dead_letters() {
    scenario(&forgetful(), outbox, async |world, sink| {
        append(world, 2, "out/late", 1).await;
        demand_items(world, sink, "out/late", [1]).await;
        world.isolate(2);
        append(world, 2, "out/late", 2).await;
        let delete = async {
            world.tree(0).stream("out/late").take_over().await.expect("taken over");
            world.tree(0).stream("out/late").delete().await.expect("deleted");
        };
        readmit_after(world, sink, delete).await;
        for tree in [0, 1].map(|at| world.tree(at)) {
            assert_eq!(tree.stream("out/late").append_left_out().await.expect("settled"), []);
        }
        cluster(world, 0).restart_sink(TREE, SINK).expect("restarted");
        await_owner(world, sink, "caught_up").await;
        demand_sink_problem(world, 0, SINK_MAY_DIFFER, &["undelivered items were dropped"]);
    });
}

#[test]
fn a_restored_owner_halts_when_it_recovers_items_that_its_watermarks_would_hide() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        append(world, 0, "out/s", 2).await;
        demand_items(world, sink, "out/s", 1..=2).await;
        seconds(10).await;
        let backup = world.sites[0].take_backup().await.expect("backed up");
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        append(world, 0, "out/lost", 3).await;
        seconds(5).await;
        world.sites[0].crash().await;
        world.sites[0].restore_alone(backup).await;
        world.isolate(0);
        world.start(0).await;
        sink.add_to(&world.sites[0]).await;
        put(world, 0, "order", "reuses an offset").await;
        seconds(5).await;
        world.network.heal_all();
        cluster(world, 0).reseed("b", None).await.expect("a peer");
        seconds(30).await;
        demand_halt(world, sink, &["has recovered later writes", "sinks accept out"]).await;

        accept(world, 0).await;
        append(world, 1, "out/later", 1).await;
        demand_items(world, sink, "out/later", [1]).await;
        assert_eq!(numbers(sink, "out/s"), [1, 2]);
    });
}

#[test]
fn the_sink_halts_at_an_item_that_is_a_dead_letter_of_the_tree_until_it_is_replayed() {
    scenario(&forgetful(), outbox, async |world, sink| {
        halt_at_dead_letters(world, sink).await;
        for tree in [0, 1].map(|at| world.tree(at)) {
            tree.stream("out/late").append_left_out().await.expect("the dead letters are applied");
        }
        cluster(world, 0).restart_sink(TREE, SINK).expect("restarted");
        demand_items(world, sink, "out/late", 1..=2).await;
    });
}

#[test]
fn a_skipped_item_is_neither_replayed_nor_delivered_by_a_successor() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        sink.faults.reject(|change| change.value == "refused");
        let items = ["first", "refused", "third"].map(Bytes::from);
        world.tree(1).stream("out/s").append_all(items.to_vec()).await.expect("appended");
        demand_halt(world, sink, &["refuses an item", &format!("sinks skip {SINK} b/")]).await;
        let (owner, reason) =
            (cluster(world, 0), sink.status(&world.sites[0]).and_then(|status| status.reason));
        let dot =
            reason.as_deref().and_then(|text| text.split_once("(dot ")?.1.split_once(')')).expect("a dot").0;
        owner.skip_sink_record(TREE, SINK, dot).await.expect("skipped");
        demand_items(world, sink, "out/s", [1, 3]).await;
        let advice =
            sink.status(&world.sites[0]).and_then(|status| status.dead_letters_reason).expect("a reason");
        assert!(advice.contains("dead-letters drop") && !advice.contains("replay"), "{advice}");

        sink.faults.heal();
        let letters = owner.dead_letters(TREE, SINK).await.expect("listed");
        let replayed = owner.replay_dead_letter(TREE, SINK, &letters[0]).await;
        for result in [replayed, owner.resend_sink(TREE, SINK, KeyRange::default()).await] {
            assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::Conflict));
        }
        sink.take_over(&world.sites[2]).await.expect("a standby");
        append(world, 1, "out/s", 1).await;
        demand_items(world, sink, "out/s", [1, 3, 4]).await;
        assert_eq!(owner.dead_letters(TREE, SINK).await.expect("listed")[0].value, "refused");
    });
}

#[test]
fn an_emptied_destination_gets_no_item_again_without_a_command() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        let (destination, owner) = (MemDestination::new(), cluster(world, 0));
        owner
            .add_sink_with(TREE, "plain", destination.stateful_sink(), sink.options.clone())
            .await
            .expect("added");
        append(world, 0, "out/s", 2).await;
        seconds(20).await;
        assert_eq!(destination.changes().len(), 2);
        destination.delete();
        append(world, 0, "out/s", 1).await;
        seconds(100).await;
        owner.demand_problem(SINK_HALTED, &["sinks accept plain", "retained items"]);
        assert_eq!(destination.changes(), []);

        trim(world, 0, "out/s", 2).await;
        owner.reset_sink(TREE, "plain", Start::Beginning).await.expect("reset");
        seconds(5).await;
        assert_eq!(
            arrivals(&destination.changes())["out/s"],
            arrivals(&sink.destination.changes())["out/s"][1..]
        );
    });
}

#[test]
fn a_successor_that_lacks_delivered_items_continues_once_that_is_accepted() {
    let eager = || {
        let mut sink = outbox();
        sink.options.settings.min_replicas = 1;
        sink
    };
    scenario(&keeping_tombstones(), eager, async |world, sink| {
        append(world, 1, "out/s", 2).await;
        seconds(8).await;
        world.isolate(0);
        append(world, 0, "out/lost", 1).await;
        demand_items(world, sink, "out/lost", [1]).await;
        world.sites[0].crash().await;
        append(world, 1, "out/s", 1).await;
        sink.take_over(&world.sites[1]).await.expect("a standby");
        demand_halt(world, sink, &["that this site does not have", "sinks accept out"]).await;
        accept(world, 1).await;
        demand_items(world, sink, "out/s", 1..=3).await;
        sink.take_over(&world.sites[2]).await.expect("a standby");
        append(world, 1, "out/s", 1).await;
        demand_items(world, sink, "out/s", 1..=4).await;
    });
}

#[test]
fn a_trace_follows_an_item_to_its_sink_and_leaves_keys_out() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        cluster(world, 0).add_sink(TREE, "rows", MemDestination::new().sink()).await.expect("added");
        let states = async |at: usize, key: &str| -> Vec<_> {
            cluster(world, at)
                .trace(TREE, key)
                .await
                .expect("traced")
                .sinks
                .iter()
                .map(|sink| sink.state)
                .collect()
        };
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        let item =
            format!("out/s/{}", world.tree(0).stream("out/s").append("event").await.expect("appended"));
        put(world, 0, "order", "paid").await;
        assert_eq!(states(0, &item).await, [Pending, LeftOut]);
        let write = cluster(world, 0).trace(TREE, &item).await.expect("traced").write;
        assert!(write.is_some_and(|write| write.dot.is_some()));
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
        demand_items(world, sink, "out/s", [1]).await;
        seconds(5).await;
        assert_eq!(states(0, &item).await, [Passed, LeftOut]);
        assert_eq!(states(1, &item).await, [Passed]);
        assert_eq!(states(0, "order").await, [LeftOut, Passed]);
    });
}

#[test]
fn a_pattern_that_is_added_later_is_reported_and_keeps_other_sites_from_taking_over() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        append(world, 0, "other", 1).await;
        seconds(3).await;
        let mut wider = outbox();
        wider.options.settings.streams.push("other".to_owned());
        restart(world, &wider, 0).await;
        seconds(15).await;
        demand_sink_problem(world, 0, SINK_INCOMPLETE, &["earlier items"]);
        let refusal = sink.take_over(&world.sites[1]).await.expect_err("other patterns");
        assert!(refusal.to_string().contains("the same streams"), "{refusal}");
        accept(world, 0).await;
        assert!(!cluster(world, 0).has_problem(SINK_INCOMPLETE));
    });
}

#[test]
fn settings_that_would_drop_repeat_or_reorder_items_are_refused() {
    type Mistake = fn(&mut SinkSettings);
    let mistakes: [(usize, Mistake, &str); 5] = [
        (0, |settings| settings.owner = None, "needs an owner"),
        (0, |settings| settings.streams.push(String::new()), "empty pattern"),
        (0, |settings| settings.pump.on_poison = OnPoison::DeadLetter, "on_poison"),
        (0, |settings| settings.on_position_lost = OnPositionLost::Resnapshot, "on_position_lost"),
        (1, |_| (), "on_stall"),
    ];
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        world.sites[1].configure(|tree| tree.on_stall = OnStall::ApplyAfter);
        world.kill_and_start(1).await;
        for (at, mistake, part) in mistakes {
            let mut options = sink.options.clone();
            mistake(&mut options.settings);
            let added =
                cluster(world, at).add_sink_with(TREE, "wrong", MemDestination::new().sink(), options).await;
            let error = added.expect_err(part);
            assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains(part), "{error}");
        }
    });
}
