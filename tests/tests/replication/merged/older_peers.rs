//! A tree with merged values is never sent to a release that does not support them, and the refusal names the peer.

use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::local::with_checksums;
use tidewire_cluster::status::{HealthState, PeerState, problem_kinds};
use tidewire_core::disk::read_whole;
use tidewire_core::id::ClusterId;
use tidewire_core::transport::Listener;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// Answers as the site `b` would if it lacked `merge`, and fails if it is sent any data.
async fn play_older_peer(listener: &mut dyn Listener, wants_seed: &Cell<bool>, sessions: &Cell<u64>) {
    loop {
        let mut link = listener.accept().await.expect("a link");
        let Ok(Some(Frame { body: Some(Body::Hello(hello)), .. })) = link.receiver.receive().await else {
            continue;
        };
        sessions.set(sessions.get() + 1);
        let tag = |origin: &wire::ForwardedOrigin| ClusterId::new(&origin.name).expect("a name").tag().get();
        let welcome = wire::Welcome {
            session: sessions.get(),
            protocol: 1,
            cluster: "b".to_owned(),
            boot_id: 7,
            incarnation: 9,
            credit_bytes: 1 << 20,
            forwarded: hello.forwarded.iter().map(tag).collect(),
            snapshot: wants_seed.get().then(|| wire::SnapshotRequest { now: true, ..Default::default() }),
            capabilities: [wire::STREAMS, wire::RECEIPTS].map(str::to_owned).into(),
            ..wire::Welcome::default()
        };
        let _closed = link.sender.send(Frame::new(sessions.get(), Body::Welcome(welcome))).await;
        while let Ok(Some(frame)) = link.receiver.receive().await {
            assert!(
                matches!(frame.body, Some(Body::Heartbeat(_) | Body::Holdings(_) | Body::Goodbye(_))),
                "{frame:?}"
            );
        }
    }
}

pub(in crate::replication) fn layout(world: &World, at: usize) -> String {
    let path = format!("/data/{}/VERSION", world.sites[at].id());
    String::from_utf8_lossy(&read_whole(world.sites[at].disk(), Path::new(&path)).expect("readable"))
        .into_owned()
}

fn assert_refused_by_name(world: &World) {
    let status = world.sites[0].cluster().expect("it runs").status();
    assert!(status.peers.iter().any(|link| link.id == "b" && link.state == PeerState::Refused), "{status:?}");
    assert_eq!(status.health.state, HealthState::Degraded);
    world.cluster(0).demand_problem(problem_kinds::LINK_REFUSED, &["upgrade b"]);
    assert_eq!(status.trees[0].features, ["merge", "deadlines"]);
    assert_eq!(layout(world, 0), "2\n");
}

#[test]
fn a_peer_without_the_feature_is_refused_by_name() {
    virtual_time(async {
        // The site a relays between b and c.
        let mut world = World::new(1, 3);
        let [_, b, c] = [0, 1, 2].map(|at| world.sites[at].id().clone());
        world.sites[0].link(&b, true, true);
        world.sites[1].forget(&c);
        world.sites[2].forget(&b);
        world.start(0).await;
        world.start(2).await;

        let endpoint = with_checksums(Arc::new(world.network.endpoint(&b)));
        let mut listener = endpoint.listen().await.expect("it listens");
        let (wants_seed, sessions) = (Cell::new(false), Cell::new(0));
        let steps = async {
            while sessions.get() == 0 {
                sleep(SECOND).await;
            }
            sleep(SECOND).await;
            assert!(world.tree(0).features().is_empty() && layout(&world, 0) == "1\n");

            // The tree gains the feature from c, in the middle of a session with b.
            world.tree(2).increment("n", 1).await.expect("counted");
            sleep(2 * SECOND).await;
            assert_refused_by_name(&world);
            world.tree(0).increment("n", 1).await.expect("a refused peer does not hold up writes");

            wants_seed.set(true);
            world.sites[0].crash().await;
            world.start(0).await;
            let before = sessions.get();
            sleep(100 * SECOND).await;
            assert_refused_by_name(&world);
            assert!((2..=8).contains(&(sessions.get() - before)), "{before}, then {sessions:?}");
        };
        tokio::select! { biased;
            () = play_older_peer(&mut *listener, &wants_seed, &sessions) => {}
            () = steps => {}
        }
        listener.close().await;
        world.start(1).await;
        world.demand_convergence(120 * SECOND).await;
        assert_eq!(world.tree(1).get("n").expect("it has arrived").value, "2");
        assert_eq!(layout(&world, 1), "2\n");
    });
}

#[test]
fn a_merged_value_is_not_written_until_the_feature_is_stored_and_the_feature_ends_with_its_tree() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.sites[0].allow_meta_faults();
        world.start(0).await;
        let cluster = world.sites[0].cluster().expect("it runs").clone();
        let tree = cluster.tree("other").await.expect("opens");
        tree.put("k", "v").await.expect("written");
        let faults = world.sites[0].meta_faults().expect("allowed");
        faults.fail_all();
        tree.increment("n", 1).await.expect_err("the feature cannot be stored");
        assert!(tree.get("n").is_none() && tree.features().is_empty());
        faults.heal();
        tree.increment("n", 1).await.expect("written");
        assert!(world.tree(0).features().is_empty(), "other trees are not affected");
        tree.delete("n").await.expect("deleted");
        for _ in 0..2 {
            cluster.gc("other", false).await.expect("collected");
        }
        tree.snapshot().await.expect("written");
        world.sites[0].crash().await;
        world.start(0).await;
        let cluster = world.sites[0].cluster().expect("it runs");
        assert_eq!(cluster.tree("other").await.expect("opens").features(), ["merge"]);
        cluster.delete_tree("other", true).await.expect("deleted");
        assert!(cluster.tree("other").await.expect("created again").features().is_empty());
    });
}
