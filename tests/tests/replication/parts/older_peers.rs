//! A tree gains the feature `cross-tree` before it has a part, keeps it, and is then never sent to an older release.

use std::cell::Cell;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tidewire_cluster::local::with_checksums;
use tidewire_cluster::status::{HealthState, PeerState, problem_kinds};
use tidewire_core::id::ClusterId;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, Listener};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, changes_of, write_both};
use crate::replication::merged::older_peers::layout;

/// Answers one link as the site `b` would if it lacked only `cross-tree`, and fails if it is sent any data.
async fn answer_as_older_peer(mut link: Link, session: u64, wants_seed: bool) {
    let Ok(Some(Frame { body: Some(Body::Hello(hello)), .. })) = link.receiver.receive().await else {
        return;
    };
    let tag = |origin: &wire::ForwardedOrigin| ClusterId::new(&origin.name).expect("a name").tag().get();
    let welcome = wire::Welcome {
        session,
        protocol: 1,
        cluster: "b".to_owned(),
        boot_id: 7,
        incarnation: 9,
        credit_bytes: 1 << 20,
        forwarded: hello.forwarded.iter().map(tag).collect(),
        snapshot: wants_seed.then(|| wire::SnapshotRequest { now: true, ..Default::default() }),
        capabilities: [wire::STREAMS, wire::RECEIPTS, wire::MERGE].map(str::to_owned).into(),
        ..wire::Welcome::default()
    };
    let _closed = link.sender.send(Frame::new(session, Body::Welcome(welcome))).await;
    while let Ok(Some(frame)) = link.receiver.receive().await {
        assert!(
            matches!(frame.body, Some(Body::Heartbeat(_) | Body::Holdings(_) | Body::Goodbye(_))),
            "{frame:?}"
        );
    }
}

async fn play_older_peer(listener: &mut dyn Listener, wants_seed: &Cell<bool>) {
    let (mut links, mut session) = (FuturesUnordered::new(), 0);
    loop {
        tokio::select! { biased;
            Some(()) = links.next() => {}
            link = listener.accept() => {
                session += 1;
                links.push(answer_as_older_peer(link.expect("a link"), session, wants_seed.get()));
            }
        }
    }
}

fn assert_features(world: &World, at: usize, expected: &[&str]) {
    for tree in ["t", "u"] {
        assert_eq!(world.tree_named(at, tree).features(), expected, "tree {tree} on site {at}");
    }
    assert_eq!(layout(world, at), if expected.is_empty() { "1\n" } else { "2\n" });
}

fn assert_refused_by_name(world: &World) {
    let status = world.cluster(0).status();
    let refused = status.peers.iter().filter(|link| link.id == "b" && link.state == PeerState::Refused);
    assert_eq!((refused.count(), status.health.state), (2, HealthState::Degraded), "{status:?}");
    world.cluster(0).demand_problem(problem_kinds::LINK_REFUSED, &["upgrade b", "batches across trees"]);
    assert_features(world, 0, &["cross-tree"]);
}

#[test]
fn a_peer_without_the_feature_is_refused_by_name() {
    virtual_time(async {
        // The site a relays between b and c.
        let mut world = World::new(1, 3);
        world.add_trees(&["u"]);
        let [_, b, c] = [0, 1, 2].map(|at| world.sites[at].id().clone());
        world.sites[0].link(&b, true, true);
        world.sites[1].forget(&c);
        world.sites[2].forget(&b);
        world.start(0).await;
        world.start(2).await;

        let endpoint = with_checksums(Arc::new(world.network.endpoint(&b)));
        let mut listener = endpoint.listen().await.expect("it listens");
        let wants_seed = Cell::new(false);
        let steps = async {
            sleep(35 * SECOND).await;
            assert_features(&world, 0, &[]);

            // The trees gain the feature from c, in the middle of their sessions with b.
            write_both(&world, 2).await.expect("written");
            sleep(2 * SECOND).await;
            assert_refused_by_name(&world);
            write_both(&world, 0).await.expect("a refused peer does not hold up writes");

            wants_seed.set(true);
            world.sites[0].crash().await;
            world.start(0).await;
            sleep(40 * SECOND).await;
            assert_refused_by_name(&world);
        };
        tokio::select! { biased;
            () = play_older_peer(&mut *listener, &wants_seed) => {}
            () = steps => {}
        }
        listener.close().await;
        world.start(1).await;
        world.demand_convergence(120 * SECOND).await;
        assert!(world.tree_named(1, "u").get("k").is_some());
        assert_features(&world, 1, &["cross-tree"]);
    });
}

#[test]
fn a_batch_is_not_written_until_the_feature_is_stored_and_a_backup_keeps_it() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.add_trees(&["u"]);
        world.sites[0].allow_meta_faults();
        world.start(0).await;
        world.tree(0).put("plain", "v").await.expect("written");
        let faults = world.sites[0].meta_faults().expect("allowed");
        faults.fail_all();
        write_both(&world, 0).await.expect_err("the feature cannot be stored");
        assert!(
            world.cluster(0).trees().iter().all(|tree| tree.get("k").is_none() && tree.features().is_empty())
        );
        faults.heal();
        write_both(&world, 0).await.expect("written");
        for tree in world.cluster(0).trees() {
            tree.increment("n", 1).await.expect("written");
        }
        let backup = world.sites[0].take_backup().await.expect("written");
        world.sites[0].crash().await;
        world.sites[0].restore_alone(backup).await;
        world.start(0).await;
        assert_features(&world, 0, &["merge", "cross-tree"]);
    });
}

#[test]
fn a_seed_hands_on_the_feature() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.add_trees(&["u"]);
        world.start_all().await;
        sleep(SECOND).await;
        // The site b gets the batch in seeds, and never sees its records.
        for tree in ["t", "u"] {
            world.cut_tree(0, 1, tree);
        }
        sleep(SECOND).await;
        write_both(&world, 0).await.expect("written");
        world.cluster(1).reseed("a", None).await.expect("requested");
        assert_features(&world, 1, &[]);
        world.heal_trees();
        world.demand_convergence(120 * SECOND).await;
        world.sites[1].crash().await;
        world.start(1).await;
        assert_features(&world, 1, &["cross-tree"]);
        assert_eq!(changes_of(&world.tree(1)).await, ["k"], "the key came as a row");
    });
}
