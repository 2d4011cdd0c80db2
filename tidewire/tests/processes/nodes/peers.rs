//! A peer finds the owner through `other_urls`.

use super::{SharedStore, await_takeovers, edit, freeze, start_cluster};
use crate::processes::eventually;
use crate::processes::server::Server;

#[test]
fn a_peer_leaves_a_frozen_owner_for_the_node_that_took_over() {
    let (store, mut peer) = (SharedStore::new(), Server::new("us"));
    let nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    let to_peer = format!("[[peers]]\nid = \"us\"\nurl = \"http://127.0.0.1:{}\"\n", peer.replication_port());
    nodes.iter().for_each(|node| edit(node, "[[trees]]\n", &format!("{to_peer}[[trees]]\n")));
    let [owner_url, standby_url] =
        nodes.each_ref().map(|node| format!("http://127.0.0.1:{}", node.replication_port()));
    peer.start();
    let (code, output) = peer.tidewire(&["peers", "add", "eu", &standby_url, "--other-url", &owner_url]);
    assert_eq!(code, Some(0), "{output}");
    // The addresses are stored.
    peer.kill();
    peer.start();
    assert!(peer.tidewire(&["peers", "list"]).1.contains(&format!("{standby_url}, {owner_url}")));

    let [owner, standby] = start_cluster(nodes);
    let exchange = |key: &str, seconds| {
        eventually("both sites take writes", 20, || {
            (peer.api().wrote(&format!("us-{key}"), "v") && standby.api().wrote(&format!("eu-{key}"), "v"))
                .then_some(())
        });
        eventually("the writes are replicated", seconds, || {
            standby.api().value(&format!("us-{key}")).and(peer.api().value(&format!("eu-{key}")))
        });
    };
    exchange("before", 20);
    freeze(&owner);
    await_takeovers(&standby, 1);
    // The transport alone would take about 20 s to give up on the frozen node.
    exchange("after", 10);
    assert!(!peer.log().contains("two processes"));
}
