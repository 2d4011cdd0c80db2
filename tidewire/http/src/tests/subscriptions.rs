//! Tests that the lists of subscriptions are complete, or say that they are not, and what their patterns match.

use tidewire_core::tree::{Batch, ConsumerOptions, Source};

use super::harness::Served;

const SUBSCRIPTIONS: &str = "/v1/trees/orders/streams/__ds/subscriptions";

#[tokio::test(flavor = "multi_thread")]
async fn long_lists_are_paged_or_marked() {
    let server = Served::start().await;
    let (tree, mut batch) = (&server.parts.tree, Batch::new());
    for number in 0..=1_000 {
        let source = if number == 0 { Source::pattern("s*") } else { Source::stream("other") };
        tree.consumer(format!("c{number:04}")).create(ConsumerOptions::new(source)).await.expect("created");
        batch.append(format!("s{number}"), "item");
    }
    tree.commit(batch).await.expect("committed");
    let length = |list: &serde_json::Value| list.as_array().expect("a list").len();

    let first = server.get(SUBSCRIPTIONS).json();
    assert_eq!((length(&first["subscriptions"]), first["next"].as_str()), (1_000, Some("c0999")));
    let last = server.get(&format!("{SUBSCRIPTIONS}?after=c0999")).json();
    assert_eq!((length(&last["subscriptions"]), last["next"].as_str()), (1, None));

    let claim = server.send(&format!("POST {SUBSCRIPTIONS}/c0000/claim"), &[], br#"{"worker":"w"}"#);
    for long in [claim.json(), server.get(&format!("{SUBSCRIPTIONS}/c0000")).json()] {
        assert_eq!((length(&long["streams"]), long["streams_truncated"].as_bool()), (1_000, Some(true)));
    }
    let short = server.get(&format!("{SUBSCRIPTIONS}/c0001")).json();
    assert!(short["streams_truncated"] == false && short["skipped_truncated"] == false, "{short}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_stars_match_no_segment_only_in_new_subscriptions() {
    let server = Served::start().await;
    let tree = &server.parts.tree;
    tree.consumer("stored").create(ConsumerOptions::new(Source::pattern("audit/**"))).await.expect("created");
    for path in ["audit", "audit/eu", "auditor"] {
        tree.stream(path).append("item").await.expect("appended");
    }
    let request = br#"{"type":"pull-wake","pattern":"audit/**","from":"beginning"}"#;
    for (name, agent, status, streams) in [
        ("new", "curl", 201, 2),
        ("new", "curl", 200, 2),
        ("new", "tidewire/0.4.0", 200, 2),
        ("stored", "curl", 200, 1),
        ("command", "tidewire/0.4.0", 201, 1),
    ] {
        let answer = server.send(&format!("PUT {SUBSCRIPTIONS}/{name}"), &[("User-Agent", agent)], request);
        let found = answer.json()["streams"].as_array().map(Vec::len);
        assert_eq!((answer.status, found), (status, Some(streams)), "{name} by {agent}");
    }
    server.stop().await;
}
