//! Any node of a site answers for the trees of all its clusters.

use super::exchange::call;
use super::{SharedStore, edit, start_cluster};
use crate::processes::server::Server;
use crate::processes::{eventually, now};

/// Configures a node whose cluster has one tree.
fn node(store: &SharedStore, (cluster, name): (&'static str, &str), tree: &str, others: &str) -> Server {
    let node = store.node(cluster, name, &format!("clusters = {others}"));
    edit(&node, "name = \"t\"", &format!("name = \"{tree}\""));
    node
}

/// Waits until a cluster's descriptor names a tree of its configuration file, which takes one renewal of the lease.
fn await_published(store: &SharedStore, cluster: &str, tree: &str) {
    eventually("the descriptor names the tree", 10, || {
        let descriptor = std::fs::read_to_string(store.0.path().join(cluster).join("descriptor")).ok()?;
        descriptor.contains(&format!("\"{tree}\"")).then_some(())
    });
}

fn batch(trees: &[&str]) -> String {
    let part = |tree: &&str| {
        format!(r#""{tree}":{{"ops":[{{"op":"set","key":"batch","value":"{}"}}]}}"#, trees.join("+"))
    };
    format!(r#"{{"trees":{{{}}}}}"#, trees.iter().map(part).collect::<Vec<_>>().join(","))
}

#[test]
fn every_node_answers_for_the_trees_of_every_cluster() {
    let store = SharedStore::new();
    let [shop, shop_standby] =
        start_cluster(["a", "b"].map(|name| node(&store, ("shop", name), "orders", "['logs', 'planned']")));
    let [mut logs, _logs_standby] =
        start_cluster(["a", "b"].map(|name| node(&store, ("logs", name), "events", "['shop']")));
    await_published(&store, "shop", "orders");
    await_published(&store, "logs", "events");
    let logs_url = format!("http://127.0.0.1:{}", logs.http_port());
    for through in [&shop, &shop_standby] {
        let written = call(through, "PUT /v1/trees/events/keys/k", &[], "event").check(200, "@logs");
        assert_eq!(written.header("tidewire-owner"), Some(logs_url.as_str()));
    }
    call(&logs, "PUT /v1/trees/orders/keys/k", &[], "order").check(200, "@shop");
    call(&shop_standby, "GET /v1/trees/missing/keys/k", &[], "").check(404, "no tree");
    call(&shop, "GET /v1/trees/events/keys/k", &["Tidewire-Forwarded: 2 shop"], "").check(404, "no tree");

    call(&shop_standby, "POST /v1/admin/trees", &[], r#"{"name":"events"}"#)
        .check(409, "in the cluster logs");
    call(&logs, "POST /v1/admin/trees", &[], r#"{"name":"audit"}"#).check(200, "audit");
    call(&shop_standby, "PUT /v1/trees/audit/keys/k", &[], "v").check(200, "@logs");

    call(&shop_standby, "POST /v1/batch", &[], &batch(&["events", "audit"])).check(200, "@logs");
    call(&shop_standby, "POST /v1/batch", &[], &batch(&["orders"])).check(200, "@shop");
    for trees in [["orders", "events"], ["events", "orders"]] {
        call(&shop, "POST /v1/batch", &[], &batch(&trees)).check(400, "cannot span clusters");
    }
    call(&shop, "POST /v1/sagas/s/prepare", &[], &batch(&["events"])).check(400, "a node of logs");
    assert_eq!(call(&shop, "GET /v1/trees/events/keys/batch", &[], "").body, "events+audit");
    assert_eq!(call(&logs, "GET /v1/trees/orders/keys/batch", &[], "").body, "orders");

    logs.kill();
    call(&shop, "GET /v1/trees/events/keys/k", &[], "").check(200, "event");
    call(&shop_standby, "PUT /v1/trees/events/keys/k", &[], "later").check(200, "@logs");
}

#[test]
fn a_tree_of_two_other_clusters_is_a_conflict_and_lookups_are_paced() {
    let store = SharedStore::new();
    let [entry] = start_cluster([node(&store, ("entry", "a"), "own", "['one', 'two']")]);
    let [[one], _two] =
        ["one", "two"].map(|id| start_cluster([node(&store, (id, "a"), "twin", "['entry']")]));
    await_published(&store, "one", "twin");
    await_published(&store, "two", "twin");
    call(&entry, "PUT /v1/trees/twin/keys/k", &[], "v").check(409, "one and two");
    call(&one, "PUT /v1/trees/twin/keys/k", &[], "v").check(200, "@one");

    let requests = || entry.api().counter("tidewire_store_requests_total").expect("a metric");
    let (before, started) = (requests(), now());
    std::thread::scope(|scope| {
        for number in 0..100 {
            let entry = &entry;
            scope.spawn(move || {
                call(entry, &format!("GET /v1/trees/missing-{number}/keys/k"), &[], "").check(404, "no tree")
            });
        }
    });
    // Each second allows one read for each other cluster, and a few requests for the node's own lease.
    let (made, allowed) = (requests() - before, (started.elapsed().as_secs_f64() + 1.0) * 8.0);
    assert!(made <= allowed, "{made} requests, of at most {allowed}");
}
