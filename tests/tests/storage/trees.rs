//! Trees that are created and deleted while everything runs.

use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::{Direction, PeerState, TreeSource};
use tidewire_cluster::{Cluster, ErrorKind, Start, Tree};
use tidewire_core::disk::DiskOperation;
use tidewire_tests::{World, virtual_time};
use tokio::time::{sleep, timeout};

fn cluster(world: &World, at: usize) -> Cluster {
    world.sites[at].cluster().expect("it runs").clone()
}

fn settings() -> TreeConfig {
    TreeConfig { partitions: 4, ..TreeConfig::new("u") }
}

async fn arrives(tree: &Tree, key: &str) {
    let comes = async {
        while tree.get(key).is_none() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    let has_come = timeout(Duration::from_secs(1), comes).await.is_ok();
    assert!(has_come, "{key} is not there within a second");
}

#[test]
fn a_new_tree_is_exchanged_as_soon_as_both_sides_have_it_and_its_successor_is_another_one() {
    virtual_time(async {
        let mut world = World::new(61, 2);
        world.start_all().await;
        let (a, b) = (cluster(&world, 0), cluster(&world, 1));
        let here = a.create_tree(settings()).await.expect("created");
        here.put("k1", "v").await.expect("written");
        // Meanwhile the link is refused, and tried ever more rarely.
        sleep(Duration::from_secs(100)).await;
        let there = b.create_tree(settings()).await.expect("created");
        arrives(&there, "k1").await;
        there.put("k2", "v").await.expect("written");
        arrives(&here, "k2").await;

        sleep(Duration::from_secs(5)).await;
        let mut changes = here.changes(Start::Now);
        a.delete_tree("u", false).await.expect("b has everything");
        assert!(a.find_tree("u").is_none() && here.put("k3", "v").await.is_err());
        let over = timeout(Duration::from_secs(1), changes.next()).await.expect("a reading ends");
        assert_eq!(over.expect_err("deleted").kind(), ErrorKind::NotFound);

        // Despite the delay, the next write waits for the refusal of its log.
        let delay = Duration::from_millis(10);
        world.network.set_delay(a.id(), b.id(), delay, delay);
        let old = here.identity().incarnation;
        let here = a.create_tree(settings()).await.expect("created anew");
        assert!(here.identity().incarnation != old);
        here.put("k4", "v").await.expect_err("it could never reach b");
        sleep(Duration::from_secs(5)).await;
        assert!(there.get("k4").is_none(), "its positions are those of other writes there");
        let links = a.status().peers.into_iter();
        let to_b = links.filter(|link| link.tree == "u" && link.direction == Direction::Send);
        let states: Vec<_> = to_b.map(|link| link.state).collect();
        assert_eq!(states, [PeerState::Refused]);
        // It holds what b wrote to the old one. On both sides anew they go together.
        a.delete_tree("u", true).await.expect("deleted");
        b.delete_tree("u", true).await.expect("deleted");
        let here = a.create_tree(settings()).await.expect("created anew");
        here.put("k4", "v").await.expect("written");
        let there = b.create_tree(settings()).await.expect("created anew");
        arrives(&there, "k4").await;
        there.put("k5", "v").await.expect("written");
        arrives(&here, "k5").await;
    });
}

#[test]
fn a_deleted_tree_leaves_no_metrics_behind() {
    virtual_time(async {
        let mut world = World::new(62, 2);
        world.start_all().await;
        let (a, b) = (cluster(&world, 0), cluster(&world, 1));
        let series = |tree: &str| -> Vec<String> {
            let (text, label) = (a.metrics().render(), format!("tree=\"{tree}\""));
            text.lines().filter(|line| line.contains(&label)).map(str::to_owned).collect()
        };
        let here = a.create_tree(settings()).await.expect("created");
        let there = b.create_tree(settings()).await.expect("created");
        there.put("k", "v").await.expect("written");
        sleep(Duration::from_secs(5)).await;
        arrives(&here, "k").await;
        drop(a.status());
        let others = series("t").len();
        assert!(others > 0 && !series("u").is_empty());

        a.delete_tree("u", true).await.expect("deleted");
        assert_eq!(series("t").len(), others);
        there.put("later", "v").await.expect("written");
        sleep(Duration::from_secs(5)).await;
        assert_eq!(series("u"), [""; 0]);
        a.create_tree(settings()).await.expect("created again");
        assert_eq!(world.sites[0].sum("tidewire_committed_records_total", "tree=\"u\"") as u64, 0);
    });
}

#[test]
fn a_deletion_that_is_cut_short_is_finished_by_the_next_start() {
    for nth in 1..8 {
        virtual_time(async move {
            let mut world = World::new(70 + nth, 1);
            world.start_all().await;
            let a = cluster(&world, 0);
            let tree = a.create_tree(settings()).await.expect("created");
            tree.put("k1", "v").await.expect("written");
            world.sites[0].faults.fail_nth(DiskOperation::Remove, nth);
            let cut = a.delete_tree("u", false).await;
            assert!(cut.is_err() || nth > 1, "{cut:?}");
            assert!(a.find_tree("u").is_none());
            drop((a, tree));
            world.sites[0].crash().await;
            world.start(0).await;
            let a = cluster(&world, 0);
            assert_eq!(a.tree_members().len(), 1, "the other one is there");
            let tree = a.create_tree(settings()).await.expect("created anew");
            assert!(tree.get("k1").is_none());
        });
    }
}

#[test]
fn a_created_tree_and_its_settings_are_there_after_a_crash() {
    virtual_time(async {
        let mut world = World::new(81, 1);
        world.start_all().await;
        let a = cluster(&world, 0);
        let tree = a.create_tree(settings()).await.expect("created");
        tree.put("k1", "v").await.expect("written");
        let wanted = TreeConfig { wal_retention: Some(Duration::from_hours(1).into()), ..settings() };
        assert!(a.set_tree(wanted.clone(), false).await.expect("set").is_empty(), "it holds at once");
        let pinned = TreeConfig { partitions: 5, ..wanted.clone() };
        assert_eq!(a.set_tree(pinned, false).await.expect_err("pinned").kind(), ErrorKind::Refused);
        let narrow = TreeConfig { interest: vec!["eu/".into()], ..wanted.clone() };
        let refused = a.set_tree(narrow, false).await.expect_err("it removes keys");
        assert!(
            refused.kind() == ErrorKind::Conflict && refused.to_string().contains("--force"),
            "{refused}"
        );
        assert!(tree.get("k1").is_some());
        let again = a.create_tree(settings()).await.expect_err("it is there");
        assert_eq!(again.kind(), ErrorKind::Conflict);
        assert_eq!(a.delete_tree("t", true).await.expect_err("listed").kind(), ErrorKind::Conflict);
        drop((a, tree));
        world.sites[0].crash().await;
        world.start(0).await;
        let a = cluster(&world, 0);
        assert!(a.find_tree("u").expect("open").get("k1").is_some());
        let members = a.tree_members();
        let kept = members.iter().find(|tree| tree.name == "u").expect("named");
        assert_eq!((kept.source, kept.settings.as_ref()), (TreeSource::Kept, Some(&wanted)));
    });
}
