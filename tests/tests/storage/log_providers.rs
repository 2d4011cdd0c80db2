//! Trees of one site whose logs are stored by different providers.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::{Batch, Cluster, ClusterConfig, Error, ErrorKind};
use tidewire_core::disk::{Disk, MemDisk, read_whole};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_core::random::Random;
use tidewire_core::transport::MemNetwork;
use tidewire_core::wal::{LogSource, MemSource};
use tidewire_tests::virtual_time;

/// A data directory, and the provider `memory`, which is not the default.
struct Storage {
    disk: MemDisk,
    meta: MemMeta,
    memory: MemSource,
    random: Random,
    is_isolated: bool,
}

fn tree(name: &str, provider: &str) -> TreeConfig {
    TreeConfig { log_provider: Some(provider.to_owned()), ..TreeConfig::new(name) }
}

fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, parts: &[&str]) {
    let error = result.expect_err("it is refused");
    assert_eq!(error.kind(), ErrorKind::Refused, "{error}");
    assert!(parts.iter().all(|part| error.to_string().contains(part)), "{error}");
}

impl Storage {
    fn new() -> Self {
        Self {
            disk: MemDisk::new(),
            meta: MemMeta::new(),
            memory: MemSource::new(4),
            random: Random::from_seed(1),
            is_isolated: false,
        }
    }

    async fn open(&self, trees: &[TreeConfig]) -> Result<Cluster, Error> {
        let mut config = ClusterConfig::new("a", "/data");
        (config.trees, config.backup.dir) = (trees.to_vec(), Some("/backups".into()));
        let transport = MemNetwork::new(&Random::from_seed(1)).endpoint(&ClusterId::new("a")?);
        let builder =
            Cluster::builder(config).disk(Arc::new(self.disk.clone())).transport(Arc::new(transport));
        let builder =
            builder.meta(Arc::new(self.meta.clone())).named_log_provider(Arc::new(self.memory.clone()));
        let builder = builder.random(self.random.fork());
        builder.isolated(self.is_isolated).simulated(Duration::from_millis(3)).open().await
    }

    async fn is_in_memory(&self, tree: &str) -> bool {
        self.memory.find(&TreeName::new(tree).expect("a name")).await.expect("readable").is_some()
    }
}

#[test]
fn a_batch_across_two_providers_is_whole_after_a_crash_at_any_moment() {
    for millis in 0..12 {
        virtual_time(async {
            let (mut storage, trees) = (Storage::new(), [TreeConfig::new("filed"), tree("remote", "memory")]);
            let cluster = storage.open(&trees).await.expect("opens");
            assert!(storage.is_in_memory("remote").await && !storage.is_in_memory("filed").await);
            let write = |key: &'static str| {
                cluster.batch(["filed", "remote"].map(|name| {
                    let mut batch = Batch::new();
                    batch.put(key, "v");
                    (name, batch)
                }))
            };
            write("first").await.expect("committed");
            let written = tokio::time::timeout(Duration::from_millis(millis), write("second")).await;
            cluster.abort().await;
            drop(cluster);
            (storage.disk, storage.meta) = (storage.disk.crash(millis), storage.meta.crash());

            // The batch is completed even in a tree that the configuration no longer lists.
            storage.open(&trees[..1]).await.expect("opens").shutdown().await.expect("a clean stop");
            let cluster = storage.open(&trees).await.expect("opens");
            let entries: Vec<u64> = cluster.trees().iter().map(|tree| tree.size().entries).collect();
            assert!(entries == [2, 2] || entries == [1, 1] && written.is_err(), "{millis} ms: {entries:?}");
            cluster.shutdown().await.expect("a clean stop");
        });
    }
}

#[test]
fn a_changed_provider_or_address_is_refused_instead_of_opening_an_empty_tree() {
    virtual_time(async {
        let (mut storage, trees) = (Storage::new(), [TreeConfig::new("filed"), tree("remote", "memory")]);
        let cluster = storage.open(&trees).await.expect("opens");
        cluster.trees()[1].put("k", "v").await.expect("written");
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);
        for changed in [TreeConfig::new("remote"), tree("remote", "files"), tree("filed", "memory")] {
            assert_refused(storage.open(&[changed]).await, &["\"memory\"", "\"files\"", "log_provider"]);
        }
        let right = std::mem::replace(&mut storage.memory, MemSource::new(4));
        assert_refused(storage.open(&trees).await, &["has no log at", "/data/trees/remote"]);
        let wrong = std::mem::replace(&mut storage.memory, right);
        let cluster = storage.open(&trees).await.expect("opens");
        assert!(cluster.trees()[1].get("k").is_some());
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);

        // The advice for a lost log works.
        storage.memory = wrong;
        storage.disk.remove("/data/trees/remote/LOG_PROVIDER".as_ref()).expect("removed");
        let cluster = storage.open(&trees).await.expect("opens");
        assert_eq!(cluster.trees()[1].size().entries, 0);
        cluster.shutdown().await.expect("a clean stop");
    });
}

#[test]
fn a_created_tree_keeps_its_provider_until_it_is_deleted() {
    virtual_time(async {
        let storage = Storage::new();
        let cluster = storage.open(&[]).await.expect("opens");
        let unknown = cluster.create_tree(tree("t", "memry")).await.expect_err("there is no such provider");
        assert!(unknown.to_string().contains("allowed: \"files\", \"memory\""), "{unknown}");
        cluster
            .create_tree(tree("t", "memory"))
            .await
            .expect("created")
            .put("k", "v")
            .await
            .expect("written");
        assert_refused(cluster.set_tree(TreeConfig::new("t"), false).await, &["\"memory\""]);
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);

        let cluster = storage.open(&[]).await.expect("opens");
        let status = &cluster.status().trees[0];
        assert_eq!((status.entries, status.log.provider.as_deref()), (1, Some("memory")));
        cluster.delete_tree("t", false).await.expect("deleted");
        assert!(!storage.is_in_memory("t").await);
        cluster.create_tree(TreeConfig::new("t")).await.expect("the name is free for another provider");
        assert_eq!(cluster.status().trees[0].log.provider, None);
        cluster.shutdown().await.expect("a clean stop");
    });
}

#[test]
fn a_tree_whose_provider_record_is_lost_does_not_open_empty_in_files() {
    virtual_time(async {
        let (storage, trees) = (Storage::new(), [tree("t", "memory")]);
        let cluster = storage.open(&trees).await.expect("opens");
        cluster.tree("t").await.expect("open").put("k", "v").await.expect("written");
        cluster.abort().await;
        drop(cluster);
        storage.meta.commit(vec![MetaChange::delete("log/t")]).await.expect("removed");

        let cluster = storage.open(&[]).await.expect("opens");
        assert_refused(cluster.tree("t").await, &["LOG_PROVIDER", "log_provider"]);
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);
        let cluster = storage.open(&trees).await.expect("opens with its provider");
        assert!(cluster.tree("t").await.expect("open").get("k").is_some());
        cluster.shutdown().await.expect("a clean stop");
    });
}

#[test]
fn a_backup_neither_omits_an_open_tree_nor_claims_the_log_of_a_closed_one() {
    virtual_time(async {
        let (storage, trees) = (Storage::new(), [TreeConfig::new("filed"), tree("remote", "memory")]);
        let cluster = storage.open(&trees).await.expect("opens");
        assert_refused(cluster.backup("daily").await, &["tree remote", "not stored in files"]);
        assert!(
            !storage.disk.exists("/backups".as_ref()).expect("readable"),
            "it is refused before any copy"
        );
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);

        let cluster = storage.open(&trees[..1]).await.expect("opens");
        assert_eq!(cluster.backup("daily").await.expect("written")["done"], true);
        let read = |name: &str| {
            let bytes =
                read_whole(&storage.disk, format!("/backups/daily/{name}").as_ref()).expect("readable");
            String::from_utf8_lossy(&bytes).into_owned()
        };
        let list = read("BACKUP");
        let number =
            list.lines().find(|line| line.ends_with(" META")).and_then(|line| line.split(' ').nth(1));
        let meta = read(&format!("files/{:0>8}", number.expect("it has metadata")));
        assert!(meta.contains("cluster/id") && !meta.contains("log/remote"), "{meta}");
        cluster.delete_tree("remote", true).await.expect("a closed tree is deleted from its provider");
        assert!(!storage.is_in_memory("remote").await);
        cluster.shutdown().await.expect("a clean stop");
    });
}

#[test]
fn an_isolated_site_does_not_touch_a_log_provider() {
    virtual_time(async {
        let storage = Storage { is_isolated: true, ..Storage::new() };
        let error = storage.open(&[tree("remote", "memory")]).await.expect_err("it is refused");
        assert!(error.to_string().contains("--isolated") && !storage.is_in_memory("remote").await, "{error}");
    });
}
