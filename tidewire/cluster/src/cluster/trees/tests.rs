//! Tests that every setting of a tree can be changed, and that a deleted tree leaves nothing behind.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_connectors::settings::{DeclaredSettings, SettingDeclaration};
use tidewire_core::disk::MemDisk;
use tidewire_core::error::ErrorKind;
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::transport::MemNetwork;
use tidewire_core::units::ByteSize;
use tidewire_source::testing::MemoryUpstream;

use crate::cluster::Cluster;
use crate::config::{ClusterConfig, TreeConfig, tree_with};
use crate::plugin::testing::MemDestination;

fn config(trees: &[TreeConfig]) -> ClusterConfig {
    let mut config = ClusterConfig::new("a", "/data");
    config.trees = trees.to_vec();
    config
}

async fn open(trees: &[TreeConfig]) -> Cluster {
    let random = Random::from_seed(1);
    let transport = MemNetwork::new(&random).endpoint(&ClusterId::new("a").expect("a name"));
    let builder =
        Cluster::builder(config(trees)).disk(Arc::new(MemDisk::new())).meta(Arc::new(MemMeta::new()));
    let builder = builder.transport(Arc::new(transport)).random(random);
    builder.simulated(Duration::from_millis(3)).open().await.expect("opens")
}

fn tree_t_with(settings: &[&str]) -> TreeConfig {
    let given: BTreeMap<String, Value> =
        settings.iter().map(|name| ((*name).to_owned(), unusual(name))).collect();
    tree_with(&TreeConfig::new("t"), given).expect("valid settings")
}

/// Returns a value of a setting that is not its default.
fn unusual(setting: &str) -> Value {
    match setting {
        "partitions" => json!(3),
        "consistency" => json!("eventual"),
        "on_stall" => json!("apply_after"),
        "interest" => json!(["k"]),
        "home" => json!("a"),
        "values" => json!("disk"),
        "log_provider" => json!("other"),
        "snapshot_records" => json!(77),
        "local_conditions" | "evict_from_sinks" => json!(true),
        "apply_after" | "canary" | "verify_every" | "gc_interval" | "snapshot_interval" => json!("47s"),
        "wal_retention" => json!("7h"),
        "dead_letter_bytes" | "evict_above" | "value_buffer_bytes" | "wal_max_bytes" => json!("777MiB"),
        _ => unreachable!("add a value of {setting} here"),
    }
}

/// Returns the settings that can have more than one value.
fn changeable_settings() -> Vec<SettingDeclaration> {
    let mut settings: Vec<SettingDeclaration> = TreeConfig::declare();
    settings.retain(|setting| !["name", "merge"].contains(&setting.name));
    settings
}

/// Returns settings to which `setting` can be added, and the result.
fn before_and_after(setting: &str) -> (TreeConfig, TreeConfig) {
    let needed: &[&str] = match setting {
        "evict_from_sinks" => &["evict_above"],
        "value_buffer_bytes" => &["values"],
        "apply_after" => &["on_stall"],
        _ => &[],
    };
    (tree_t_with(needed), tree_t_with(&[needed, &[setting]].concat()))
}

fn assert_in_force(site: &Cluster, wanted: &TreeConfig) {
    let site_tree = site.0.trees.get("t").expect("open");
    assert_eq!(site_tree.settings(), *wanted);
    assert!(site_tree.replication.get().expect("connected").bounds.get() == site_tree.log_bounds());
    assert_eq!(site_tree.tree.interest(), wanted.interest().expect("valid"));
}

#[tokio::test(start_paused = true)]
async fn a_reload_applies_refuses_or_postpones_each_setting_of_a_tree() {
    for SettingDeclaration { name, is_reloadable, .. } in changeable_settings() {
        let (before, wanted) = before_and_after(name);
        let (site, key) = (open(std::slice::from_ref(&before)).await, format!("trees[t].{name}"));
        match site.reload(config(std::slice::from_ref(&wanted))).await {
            Ok(done) if is_reloadable => {
                assert!(done.settings == [key] || done.interests == ["t"], "{name}: {done:?}");
                assert!(done.needs_restart.is_empty(), "{name}: {done:?}");
                assert_in_force(&site, &wanted);
            }
            result => {
                assert!(!is_reloadable, "{name}: {result:?}");
                result.into_iter().for_each(|done| assert_eq!(done.needs_restart, [key.as_str()]));
                assert_in_force(&site, &before);
            }
        }
        site.shutdown().await.expect("a clean stop");
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_applies_refuses_or_postpones_each_setting_of_a_tree() {
    for SettingDeclaration { name, is_reloadable, .. } in changeable_settings() {
        let ((before, wanted), site) = (before_and_after(name), open(&[]).await);
        site.create_tree(before.clone()).await.expect("created");
        match site.set_tree(wanted.clone(), false).await {
            Ok(waiting) if is_reloadable => {
                assert!(waiting.is_empty(), "{name}: {waiting:?}");
                assert_in_force(&site, &wanted);
            }
            Ok(waiting) => assert_eq!(waiting, [name]),
            Err(error) => {
                assert!(["partitions", "log_provider"].contains(&name), "{name}: {error}");
                assert_in_force(&site, &before);
            }
        }
        site.shutdown().await.expect("a clean stop");
    }
}

/// Returns the status and the metrics of a tree, without its name.
fn appearance(site: &Cluster, name: &str) -> (String, Vec<String>) {
    let (quoted, metrics) = (format!("\"{name}\""), site.metrics().render());
    let status = site.status().trees.into_iter().find(|tree| tree.name == name).expect("listed");
    let series = metrics.lines().filter(|line| line.contains(&format!("tree={quoted}")));
    // These measure real time.
    let series = series.filter(|line| !line.contains("_seconds_bucket") && !line.contains("_seconds_sum"));
    let mut series: Vec<String> = series.map(|line| line.replace(&quoted, "")).collect();
    series.sort();
    (json!(status).to_string().replace(&quoted, ""), series)
}

#[tokio::test(start_paused = true)]
async fn a_tree_with_the_name_of_a_deleted_one_is_like_any_new_tree() {
    let site = open(&[]).await;
    let settings = [
        "partitions",
        "home",
        "canary",
        "values",
        "local_conditions",
        "gc_interval",
        "snapshot_records",
        "wal_retention",
    ];
    let tree = site.create_tree(tree_t_with(&settings)).await.expect("created");
    site.add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
    site.add_source("t", "in", MemoryUpstream::new()).await.expect("added");
    for number in 0..100 {
        tree.put(format!("k{number}"), "v").await.expect("written");
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    let unusual = appearance(&site, "t");
    site.delete_tree("t", true).await.expect("deleted");

    for name in ["t", "u"] {
        site.tree(name).await.expect("created");
    }
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    assert_eq!(appearance(&site, "t"), appearance(&site, "u"));
    assert_ne!(appearance(&site, "t"), unusual);
    let status = site.status();
    assert!(status.problems.is_empty(), "{:?}", status.problems);
    assert!(status.homes.is_empty() && status.sinks.is_empty() && status.sources.is_empty());
    site.shutdown().await.expect("a clean stop");
}

#[tokio::test(start_paused = true)]
async fn a_reload_that_lists_an_open_tree_applies_its_settings() {
    let (site, wanted) = (open(&[]).await, tree_t_with(&["wal_retention"]));
    site.tree("t").await.expect("created");
    site.reload(config(std::slice::from_ref(&wanted))).await.expect("reloaded");
    assert_in_force(&site, &wanted);
    site.shutdown().await.expect("a clean stop");
}

#[tokio::test(start_paused = true)]
async fn a_budget_that_is_removed_evicts_no_later_write() {
    let site = open(&[]).await;
    let cache = TreeConfig { evict_above: Some(ByteSize::new(64 * 1024)), ..TreeConfig::new("t") };
    let tree = site.create_tree(cache).await.expect("created");
    tokio::time::sleep(Duration::from_millis(3_100)).await;
    site.set_tree(TreeConfig::new("t"), false).await.expect("changed");
    for number in 0..20 {
        tree.put(format!("k{number}"), vec![0; 20_000]).await.expect("written");
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(tree.size().entries, 20);
    site.shutdown().await.expect("a clean stop");
}

#[tokio::test(start_paused = true)]
async fn an_interest_that_is_refused_on_the_home_is_not_stored() {
    let site = open(&[]).await;
    let tree = site.create_tree(tree_t_with(&["home"])).await.expect("created");
    tree.put("other", "v").await.expect("written");
    // The site stays the home without the setting, as after a move.
    site.set_tree(TreeConfig::new("t"), false).await.expect("changed");
    let refusal = site.set_tree(tree_t_with(&["interest"]), true).await.expect_err("the home needs all keys");
    assert_eq!(refusal.kind(), ErrorKind::Conflict);
    assert_in_force(&site, &TreeConfig::new("t"));
    site.shutdown().await.expect("a clean stop");
}
