//! A move or failover to a site that cannot be a home is refused before anything changes.

use std::time::Duration;

use tidewire_cluster::ErrorKind;
use tidewire_cluster::config::TreeRight;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

/// Changes the settings so that `b` cannot be a home, as seen from the site at an index.
type Obstacle = fn(&mut World, usize);

fn hold_some_keys(world: &mut World, _: usize) {
    world.sites[1].configure(|tree| tree.interest = vec!["eu/".into()]);
}

fn bar_writes(world: &mut World, at: usize) {
    let b = world.sites[1].id().clone();
    let right = || TreeRight { tree: "t".into(), read: true, write: false };
    world.sites[at].exchange(&b, |peer| peer.rights = vec![right()]);
}

fn receive_nothing(world: &mut World, at: usize) {
    let b = world.sites[1].id().clone();
    world.sites[at].only_send(&b);
}

fn send_nothing(world: &mut World, _: usize) {
    for other in [0, 2].map(|at: usize| world.sites[at].id().clone()) {
        world.sites[1].link(&other, false, false);
    }
}

/// Starts three sites with an obstacle, and creates the stream `s` at `a`.
async fn start_with(obstacle: Obstacle, at: usize) -> World {
    let mut world = World::new(1, 3);
    obstacle(&mut world, at);
    world.start_all().await;
    sleep(Duration::from_secs(2)).await;
    world.tree(0).stream("s").append("first").await.expect("appended");
    sleep(Duration::from_secs(2)).await;
    world
}

#[test]
fn a_move_to_a_site_that_cannot_be_a_home_changes_nothing() {
    let cases: [(Obstacle, ErrorKind, &str); 4] = [
        (hold_some_keys, ErrorKind::Refused, "holds only"),
        (bar_writes, ErrorKind::Refused, "accepts no writes"),
        (receive_nothing, ErrorKind::Refused, "accepts no writes"),
        (send_nothing, ErrorKind::Unavailable, "nothing has arrived"),
    ];
    for (obstacle, kind, reason) in cases {
        virtual_time(async {
            let world = start_with(obstacle, 0).await;
            let home = world.sites[0].cluster().expect("it runs");
            let error = home.move_streams("t", "", "b").await.expect_err(reason);
            assert!(error.kind() == kind && error.to_string().contains(reason), "{reason}: {error}");
            assert_eq!(home.move_streams("t", "", "c").await.expect("it is still here"), ["s"]);
        });
    }
}

#[test]
fn nothing_moves_while_one_of_the_two_sites_has_paused_the_other() {
    for (pausing, paused, advice) in [(0, "b", "`tidewire peers resume b` first"), (1, "a", "resume a` on b")]
    {
        virtual_time(async {
            let world = start_with(|_, _| {}, 0).await;
            let [home, pausing] = [0, pausing].map(|at: usize| world.sites[at].cluster().expect("it runs"));
            pausing.pause_peer(paused).await.expect("paused");
            sleep(Duration::from_secs(2)).await;
            let error = home.move_streams("t", "", "b").await.expect_err(advice);
            assert!(error.kind() == ErrorKind::Unavailable && error.to_string().contains(advice), "{error}");
            pausing.resume_peer(paused).await.expect("resumed");
            sleep(Duration::from_secs(40)).await;
            assert_eq!(home.move_streams("t", "", "b").await.expect("it is still here"), ["s"]);
        });
    }
}

#[test]
fn a_failover_to_a_site_that_cannot_be_a_home_changes_nothing() {
    let cases: [(Obstacle, &str); 4] = [
        (hold_some_keys, "holds only"),
        (bar_writes, "c does not accept its writes"),
        (receive_nothing, "c does not accept its writes"),
        (send_nothing, "sends it to no peer"),
    ];
    for (obstacle, reason) in cases {
        virtual_time(async {
            let mut world = start_with(obstacle, 2).await;
            world.sites[0].crash().await;
            sleep(Duration::from_secs(20)).await;
            let heir = world.sites[1].cluster().expect("it runs");
            heir.seal_peer("a").await.expect("sealed");
            let before = world.tree(1).stream("s").info().expect("readable");
            let error = heir.take_streams_over("t", "").await.expect_err(reason);
            assert!(
                error.kind() == ErrorKind::Refused && error.to_string().contains(reason),
                "{reason}: {error}"
            );
            assert_eq!(world.tree(1).stream("s").info().expect("readable"), before);
        });
    }
}
