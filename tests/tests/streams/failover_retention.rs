//! Stream rules and trims across a failover.

use std::time::Duration;

use tidewire_cluster::{Fork, StreamStart};
use tidewire_core::limits::{Limits, StreamRule};
use tidewire_tests::{Items, World, stream_items, virtual_time};
use tokio::time::sleep;

use super::failovers::{append, with_a_lost_home};

const SECOND: Duration = Duration::from_secs(1);

fn with_rule(rule: StreamRule) -> World {
    World::with_limits(1, 2, &Limits { stream_rules: vec![rule], ..Limits::tiny() })
}

fn demand_items(world: &World, path: &str, items: &Items, rolled_back: &Items) {
    for at in 0..world.sites.len() {
        let found = stream_items(&world.tree(at), path);
        assert_eq!((&found.0, &found.1), (items, rolled_back), "{path} on site {at}");
    }
}

#[test]
fn after_a_failover_only_the_age_of_an_item_decides_when_it_is_trimmed() {
    virtual_time(async {
        let rule = StreamRule { max_age: Some(300 * SECOND), ..StreamRule::default() };
        let (mut world, inherited) = with_a_lost_home(with_rule(rule)).await;
        let [old, heir] = [0, 1].map(|at| world.tree(at).stream("s"));
        sleep(150 * SECOND).await;
        heir.take_over().await.expect("taken over");
        let extra = append(&old, "extra", 2).await;
        let answered = append(&heir, "heir", 2).await;
        assert_eq!(stream_items(&world.tree(1), "s").0.len(), inherited.len() + answered.len());

        // Both sites consider themselves the home, and both trim the inherited items.
        sleep(170 * SECOND).await;
        assert_eq!(stream_items(&world.tree(0), "s").0, extra);
        assert_eq!(stream_items(&world.tree(1), "s").0, answered);
        world.recover().await;
        demand_items(&world, "s", &answered, &extra);

        // The rule leaves rolled-back items alone, and a copy counts as a new item.
        sleep(170 * SECOND).await;
        demand_items(&world, "s", &Items::new(), &extra);
        let positions = heir.append_left_out().await.expect("appended");
        sleep(20 * SECOND).await;
        demand_items(&world, "s", &positions.into_iter().zip(extra.into_values()).collect(), &Items::new());
        sleep(300 * SECOND).await;
        demand_items(&world, "s", &Items::new(), &Items::new());
    });
}

#[test]
fn a_size_limit_at_the_former_home_removes_no_item_of_the_heir() {
    virtual_time(async {
        let rule = StreamRule { max_bytes: Some(2_000), ..StreamRule::default() };
        let (mut world, inherited) = with_a_lost_home(with_rule(rule)).await;
        let [old, heir] = [0, 1].map(|at| world.tree(at).stream("s"));
        heir.take_over().await.expect("taken over");
        let answered = append(&heir, "heir", 2).await;
        append(&old, "extra", 100).await;
        sleep(10 * SECOND).await;
        assert_eq!(stream_items(&world.tree(1), "s").0.len(), inherited.len() + answered.len());
        let extra = stream_items(&world.tree(0), "s").0;
        assert!(extra.len() < 90, "the former home has trimmed past the numbers of the heir's items");
        world.recover().await;
        demand_items(&world, "s", &answered, &extra);

        // The heir still applies the limit, and does not count the items that the former home removed.
        append(&heir, "later", 100).await;
        sleep(10 * SECOND).await;
        let kept = stream_items(&world.tree(1), "s").0;
        assert!(kept.len().abs_diff(extra.len()) <= 1, "{} items, not {}", kept.len(), extra.len());
        demand_items(&world, "s", &kept, &extra);
    });
}

#[test]
fn a_fork_of_the_former_home_can_be_read_and_trimmed_after_the_heir_trimmed_its_source() {
    virtual_time(async {
        let (mut world, mut items) = with_a_lost_home(World::new(1, 2)).await;
        let [old, heir] = [0, 1].map(|at| world.tree(at).stream("s"));
        heir.take_over().await.expect("taken over");
        old.fork("fork", Fork::default()).await.expect("forked");
        let fork = world.tree(0).stream("fork");
        items.extend(append(&fork, "fork", 2).await);
        // The heir does not know that the fork needs these items.
        heir.trim(5).await.expect("trimmed");
        world.recover().await;
        let first = fork.read(StreamStart::Beginning).expect("readable").take().expect("no error");
        assert_eq!(first.map(|item| item.position.number), Some(5));

        fork.trim(7).await.expect("trimmed");
        world.recover().await;
        items.retain(|position, _| position.number >= 7);
        demand_items(&world, "fork", &items, &Items::new());
    });
}
