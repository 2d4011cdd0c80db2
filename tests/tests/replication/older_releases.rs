//! A live peer with release 0.5 or earlier is refused in both directions, and links by itself once it is upgraded.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_cluster::status::{Direction, PeerState, problem_kinds};
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::LogView;
use tidewire_tests::{ProblemQueries, World, edit_accepted_links, virtual_time};
use tokio::time::sleep;

const MINUTE: Duration = Duration::from_secs(60);
const ADVICE: &str = "upgrade every site to 0.6 first, or stop all sites and upgrade them together";

/// Gives the Hellos and Welcomes of `b` the capabilities of release 0.5 while the returned flag is set.
fn play_release_0_5(world: &mut World) -> Arc<AtomicBool> {
    let is_older = Arc::new(AtomicBool::new(true));
    let flag = is_older.clone();
    let edit = move |frame: &mut Frame| {
        if let Some(
            Body::Hello(wire::Hello { cluster, capabilities, .. })
            | Body::Welcome(wire::Welcome { cluster, capabilities, .. }),
        ) = &mut frame.body
            && cluster == "b"
            && flag.load(Ordering::Relaxed)
        {
            capabilities.retain(|name| name != wire::RECEIPTS && name != wire::PULSE);
        }
    };
    for site in &mut world.sites {
        let edit = edit.clone();
        site.wrap_transport(move |inner| edit_accepted_links(inner, edit.clone()));
    }
    is_older
}

fn demand_refusal(world: &World, at: usize, direction: Direction) {
    let links = world.cluster(at).status().peers;
    let link = links.iter().find(|link| link.direction == direction).expect("a link");
    let reason = link.reason.as_deref().unwrap_or_default();
    assert!(link.state == PeerState::Refused && reason.contains(ADVICE), "{link:?}");
    world.cluster(at).demand_problem(problem_kinds::LINK_REFUSED, &["upgrade b", ADVICE]);
}

#[test]
fn a_peer_of_release_0_5_is_refused_in_both_directions_until_it_is_upgraded() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        let is_older = play_release_0_5(&mut world);
        world.start_all().await;
        world.tree(0).put("of a", "1").await.expect("written");
        world.tree(1).put("of b", "1").await.expect("written");
        sleep(5 * MINUTE).await;
        demand_refusal(&world, 0, Direction::Send);
        demand_refusal(&world, 0, Direction::Receive);
        demand_refusal(&world, 1, Direction::Send);
        assert!(world.tree(0).get("of b").is_none() && world.tree(1).get("of a").is_none());
        assert!(world.tree(0).origins().iter().all(|(origin, _)| origin.as_str() != "b"), "b was enrolled");
        assert_eq!(world.tree(0).reports().exchanges_reports(world.sites[1].id()), None, "b has met a");

        is_older.store(false, Ordering::Relaxed);
        world.demand_convergence(2 * MINUTE).await;
        assert!(world.tree(0).get("of b").is_some() && world.tree(1).get("of a").is_some());
        let links = world.cluster(0).status().peers;
        assert!(links.iter().all(|link| link.state != PeerState::Refused), "{links:?}");
    });
}
