//! The background tasks of a restored site write nothing, even while its trees are still opening.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use async_trait::async_trait;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::{
    Batch, Bytes, Claimed, Cluster, ClusterConfig, ConsumerOptions, Outcome, Source, Version,
};
use tidewire_core::disk::{DiskOperation, MemDisk};
use tidewire_core::error::MetaError;
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_core::transport::MemNetwork;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

/// A metadata store whose reads take long enough for other tasks to write.
struct SlowMeta(MemMeta);

#[async_trait]
impl MetaStore for SlowMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        sleep(Duration::from_millis(50)).await;
        self.0.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        self.0.list(prefix).await
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        self.0.commit(changes).await
    }
}

/// Starts the first site on a copy of `files` without reaching its peer, and returns the version of its last write.
async fn last_write_after_start(world: &World, files: &(MemDisk, MemMeta)) -> Version {
    let site = &world.sites[0];
    let mut config = ClusterConfig::new(site.id().as_str(), format!("/data/{}", site.id()));
    config.trees =
        vec![TreeConfig { partitions: world.tree(0).identity().partitions, ..TreeConfig::new("t") }];
    let builder = Cluster::builder(config)
        .disk(Arc::new(files.0.copy()))
        .meta(Arc::new(SlowMeta(files.1.copy())))
        .wall(Arc::new(site.clock.clone()))
        .transport(Arc::new(MemNetwork::new(&world.random).endpoint(site.id())))
        .random(world.random.fork())
        .limits(Limits::tiny())
        .simulated(Duration::from_millis(3));
    let cluster = builder.open().await.expect("starts");
    sleep(Duration::from_secs(5)).await;
    let last = cluster.tree("t").await.expect("open").stability().last_local_version();
    cluster.abort().await;
    last
}

#[test]
fn a_restored_site_removes_no_obsolete_checkpoint_while_its_tree_opens() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        world.demand_convergence(Duration::from_mins(1)).await;
        sleep(Duration::from_secs(5)).await;
        let tree = world.tree(0);
        let (stream, consumer) = (tree.stream("job"), tree.consumer("c"));
        stream.append("item").await.expect("appended");
        consumer.create(ConsumerOptions::new(Source::pattern("*"))).await.expect("created");
        let Ok(Claimed::Leased(lease)) = consumer.claim("worker").await else { panic!("no item is ready") };
        let item = ("job", lease.next.item.position);
        consumer.settle(lease.epoch, item, &Outcome::Ack, Batch::new(), false).await.expect("settled");

        // One of the copies has the deletion of the stream, but not yet the removal of its checkpoint.
        let (site, (sender, copies)) = (&world.sites[0], mpsc::sync_channel(8));
        for nth in 1..=8 {
            let (disk, sender) = (site.disk().clone(), sender.clone());
            site.faults.before_nth(DiskOperation::Write, nth, move || _ = sender.send(disk.copy()));
        }
        stream.delete().await.expect("deleted");
        sleep(Duration::from_secs(5)).await;
        let (last, mut needs_upkeep) = (tree.stability().last_local_version(), false);
        for disk in copies.try_iter().collect::<Vec<_>>() {
            let files = (disk, site.backup().1);
            needs_upkeep |= last_write_after_start(&world, &files).await > last;
            files.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
            assert!(last_write_after_start(&world, &files).await <= last, "the restored site has written");
        }
        assert!(needs_upkeep, "no copy had an obsolete checkpoint");
    });
}
