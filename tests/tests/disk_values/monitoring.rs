//! What status, metrics and health say about values on disk.

use std::sync::Arc;

use tidewire_cluster::config::ValueStorage;
use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Cluster, MemoryBound};
use tidewire_core::disk::{DiskOperation, read_whole};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, TREE, value_files};

/// Starts a site, and writes 50 values of 1,000 bytes.
async fn filled(world: &mut World, storage: ValueStorage) -> Cluster {
    world.sites[0].store_values(storage);
    world.start(0).await;
    for key in 0..50 {
        world.tree(0).put(format!("k{key}"), vec![b'v'; 1_000]).await.expect("written");
    }
    sleep(5 * SECOND).await;
    world.sites[0].cluster().expect("it runs").clone()
}

#[test]
fn status_and_metrics_show_the_files_until_the_values_have_returned_to_memory() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        let cluster = filled(&mut world, ValueStorage::Disk).await;
        world.tree(0).delete("k0").await.expect("deleted");
        let (shown, site) = (cluster.status().values[TREE].clone(), &mut world.sites[0]);
        let files = value_files(site);
        let bytes: usize =
            files.iter().map(|path| read_whole(site.disk(), path).expect("a file").len()).sum();
        assert_eq!((shown.files, shown.disk_bytes), (files.len() as u64, bytes as u64));
        assert!(shown.memory_bytes < 6_000 && (1_000..5_000).contains(&shown.reclaimable_bytes), "{shown:?}");
        let metric = format!("tidewire_value_disk_bytes{{tree=\"t\"}} {bytes}\n");
        assert!(cluster.metrics().render().contains(&metric));

        site.configure(|tree| tree.values = None);
        assert_eq!(site.reload().await.expect("reloaded").needs_restart, ["trees[t].values"]);
        drop(cluster);
        site.stop().await;
        site.start().await.expect("it starts");
        sleep(60 * SECOND).await;
        let shown = site.cluster().expect("it runs").status().values;
        assert!(shown.is_empty() && value_files(site).is_empty(), "{shown:?}");
        assert!(world.tree(0).size().state_bytes > 49_000);
    });
}

#[test]
fn health_reports_a_failing_or_full_disk_until_it_recovers() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.sites[0].limit(|limits| {
            limits.value_reserve_bytes = 8 << 20;
            (limits.segment_bytes_min, limits.segment_bytes_max) = (1 << 20, 1 << 20);
        });
        let cluster = filled(&mut world, ValueStorage::Disk).await;
        let (site, tree) = (&world.sites[0], world.tree(0));
        for kind in [problem_kinds::VALUE_FILES_FAILING, problem_kinds::VALUE_DISK_FULL] {
            if kind == problem_kinds::VALUE_DISK_FULL {
                site.disk().set_quota(site.disk().used() + (4 << 20));
            } else {
                site.faults.fail_all(DiskOperation::Rename);
            }
            let mut refused = 0;
            for key in 0..20 {
                refused += u32::from(tree.put(format!("k{key}"), vec![b'w'; 1_000]).await.is_err());
                sleep(SECOND).await;
            }
            assert!(refused > 0, "{kind:?}");
            cluster.demand_problem(kind, &["tree t"]);
            tree.delete("k30").await.expect("deletes continue");
            assert!(tree.fetch("k31").await.expect("reads continue").is_some());

            site.faults.heal();
            site.disk().set_quota(1 << 40);
            sleep(90 * SECOND).await;
            assert_eq!(cluster.problems(), []);
            tree.put("later", vec![b'w'; 1_000]).await.expect("writes resume");
        }
    });
}

#[test]
fn full_memory_suggests_the_setting_only_if_it_would_help() {
    thread_local! {
        static USED: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
    }
    let cases = [
        (ValueStorage::Memory, 2 << 20, true),
        (ValueStorage::Memory, 200 << 20, false),
        (ValueStorage::Disk, 2 << 20, false),
    ];
    for (storage, limit, helps) in cases {
        virtual_time(async {
            USED.set(0);
            let (mut world, memory) =
                (World::new(1, 1), Arc::new(MemoryBound::new(limit, || Some(USED.get()))));
            world.sites[0].limit(|limits| limits.memory = memory.clone());
            let cluster = filled(&mut world, storage).await;
            for key in 0..25 {
                world.tree(0).put(format!("large{key}"), vec![b'v'; 60_000]).await.expect("written");
            }
            USED.set(2 * limit);
            assert!(memory.refuses(1 << 30).is_some());
            let error = world.tree(0).put("more", vec![b'v'; 1_000]).await.expect_err("memory is full");
            for text in [error.to_string(), cluster.problem_text(problem_kinds::MEMORY_FULL)] {
                assert_eq!(text.contains("values = \"disk\""), helps, "{text}");
            }
        });
    }
}
