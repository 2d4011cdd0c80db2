//! Writes with `Tidewire-Replicas`, on a site whose only peer never answers.

use std::time::Duration;

use tidewire_core::id::ClusterId;
use tidewire_core::reports::{PeerRole, ReportPolicy};

use super::harness::Served;

const BATCH: &[u8] =
    br#"{"ops":[{"op":"set","key":"k","value":"v"},{"op":"append","stream":"mail","value":"v"}]}"#;
const WRITES: [(&str, &[u8]); 5] = [
    ("PUT /v1/trees/orders/keys/k", b"v"),
    ("DELETE /v1/trees/orders/keys/k", b""),
    ("DELETE /v1/trees/orders/keys?from=a&to=b", b""),
    ("POST /v1/trees/orders/batch", BATCH),
    ("POST /v1/trees/orders/batch", br#"{"atomic":false,"ops":[{"op":"delete","key":"k"}]}"#),
];

async fn with_a_silent_peer() -> Served {
    let server = Served::start().await;
    let role = PeerRole { may_read: true, is_sent_to: true, ..PeerRole::default() };
    let peers = [(ClusterId::new("us-east").expect("a name"), role)].into();
    server.parts.tree.reports().declare(ReportPolicy { peers, ..ReportPolicy::default() });
    server
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_with_too_few_replicas_has_happened_and_says_how_many_it_has() {
    let server = with_a_silent_peer().await;
    for (request, body) in WRITES {
        assert_eq!(server.send(request, &[], body).header("Tidewire-Replicas"), None, "{request}");
        for (replicas, status) in [("1", 200), ("2", 504)] {
            let end = server.parts.tree.size().log.next;
            let answer =
                server.send(request, &[("Tidewire-Replicas", replicas), ("Tidewire-Wait", "20")], body);
            assert_eq!((answer.status, answer.header("Tidewire-Replicas")), (status, Some("1")), "{request}");
            assert!(server.parts.tree.size().log.next > end, "{request}");
            if status == 504 {
                let version = answer.header("Tidewire-Version").expect("a version");
                let message = answer.refused(504, "too_few_replicas");
                assert!(message.contains(&format!("stored on this site as {version}")), "{message}");
            }
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_impossible_wish_for_replicas_writes_nothing() {
    let server = with_a_silent_peer().await;
    for (request, body) in WRITES {
        for (replicas, wait) in [("3", "1"), ("0", "1"), ("all", "1"), ("2", "60001")] {
            let headers = [("Tidewire-Replicas", replicas), ("Tidewire-Wait", wait)];
            let message = server.send(request, &headers, body).refused(400, "invalid");
            assert!(replicas != "3" || message.contains("eu-west, us-east"), "{message}");
        }
    }
    let append = server.send("POST /v1/stream/mail", &[("Tidewire-Replicas", "1")], b"item");
    assert!(append.refused(400, "invalid").contains("tidewire-replicas"));
    assert_eq!(server.parts.tree.size().log.records, 0);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_write_takes_its_place_before_it_writes() {
    let server = with_a_silent_peer().await;
    let api = server.parts.api();
    let places = u32::try_from(api.waits.available_permits()).expect("a small number");
    let _all = api.waits.try_acquire_many(places).expect("they are free");
    let request = axum::http::Request::put("/v1/trees/orders/keys/k").header("Host", "localhost");
    let request = request.header("Tidewire-Replicas", "2").body("v".into()).expect("a request");
    assert_eq!(api.answer(request).await.status(), 429);
    assert_eq!(server.parts.tree.size().log.records, 0);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_answers_a_waiting_write_with_what_was_reached() {
    let server = with_a_silent_peer().await;
    let (tree, stop) = (server.parts.tree.clone(), server.parts.site.stop_token());
    server.parts.tasks.spawn("stop after the write", async move {
        while tree.size().entries == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        stop.cancel();
    });
    let headers = [("Tidewire-Replicas", "2"), ("Tidewire-Wait", "60000")];
    let answer = server.send("PUT /v1/trees/orders/keys/k", &headers, b"v");
    assert_eq!((answer.status, answer.header("Tidewire-Replicas")), (504, Some("1")));
    server.stop().await;
}
