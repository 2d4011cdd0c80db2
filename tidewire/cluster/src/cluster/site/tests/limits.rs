//! Tests of reloaded limits and of shutdown reports on nodes.

use std::time::Duration;

use tidewire_core::error::ErrorKind;

use super::rig::{Rig, config, put, within};
use crate::config::{ClusterConfig, Peer, TokenConfig};

fn with_small_ranges(mut config: ClusterConfig) -> ClusterConfig {
    config.limits.range_delete_keys = 1;
    config
}

#[tokio::test(start_paused = true)]
async fn the_limits_that_a_standby_has_reloaded_apply_after_its_takeover() {
    let rig = Rig::new().await;
    let (owner, standby) = (rig.open(config("a")).await, rig.node(config("b")).await);
    put(&owner, "k1").await;
    put(&owner, "k2").await;
    let reloaded = owner.reload(with_small_ranges(config("a"))).await.expect("valid");
    assert_eq!(
        (reloaded.settings, reloaded.needs_restart.len()),
        (vec!["limits.range_delete_keys".to_owned()], 0)
    );
    let checksum = owner.node().expect("it is a node").settings_checksum();
    assert_ne!(standby.settings_checksum(), checksum);
    assert_eq!(standby.reload(with_small_ranges(config("b"))).expect("valid"), [""; 0]);
    assert_eq!(standby.settings_checksum(), checksum);

    let refused = owner.trees()[0].delete_range("k", "l").await.expect_err("two keys are too many");
    owner.shutdown().await.expect("a handover");
    let next = within(60, standby.acquire()).await.expect("it takes over");
    let refused_again = next.trees()[0].delete_range("k", "l").await.expect_err("two keys are too many");
    assert_eq!([refused.kind(), refused_again.kind()], [ErrorKind::TooLarge; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_node_with_a_public_port_can_replace_its_only_token_with_the_admin_token() {
    let rig = Rig::new().await;
    let mut public = config("a");
    (public.listen.http, public.listen.http_tls) = (([192, 0, 2, 1], 7401).into(), true);
    (public.listen.certificate, public.listen.key) = (Some("a.crt".into()), Some("a.key".into()));
    let tokens = vec![TokenConfig::with_defaults("app".to_owned(), "app.token".into())];
    let node = rig.node(ClusterConfig { tokens, ..public.clone() }).await;
    assert_eq!(node.reload(public.clone()).expect_err("no token is left").kind(), ErrorKind::Invalid);
    public.listen.token_file = Some("admin.token".into());
    assert_eq!(node.reload(public).expect("valid"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_reloaded_commit_deadline_also_limits_the_wait_for_the_store() {
    let rig = Rig::new().await;
    let (owner, mut wanted) = (rig.open(config("a")).await, config("a"));
    wanted.limits.commit_deadline = Duration::from_secs(1).into();
    owner.reload(wanted).await.expect("valid");
    // The first write reserves clock time in the store, and that wait is limited by the lease instead.
    put(&owner, "first").await;
    rig.faults.set_held(true);
    within(3, owner.trees()[0].put("k", "v")).await.expect_err("the store is away");
    // The cluster has to stop before this returns, which takes some seconds without the store.
    let reason = within(60, owner.resigned()).await.to_string();
    assert!(reason.contains("within 1s") || reason.contains("did not complete in time"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_shows_what_a_handover_abandoned() {
    let rig = Rig::new().await;
    let with_peer =
        |node| ClusterConfig { peers: vec![Peer::new("us", "http://127.0.0.1:1")], ..config(node) };
    let owner = rig.open(with_peer("a")).await;
    put(&owner, "k").await;
    owner.shutdown().await.expect("a handover");
    let report = rig.open(with_peer("b")).await.last_shutdown().expect("it is in the store");
    assert_eq!((report.abandoned.unsent_records, Some(report)), (1, owner.last_shutdown()));
}
