//! Tests the parameters and the limit of the stream of conflicts, and the parameters and rights of a trace.

use axum::body::Body;
use axum::extract::Request;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::AccessToken;
use tidewire_core::tasks::Threads;

use super::harness::{Parts, Served};

const CONFLICTS: &str = "/v1/trees/orders/changes?conflicts=true";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conflicts_refuse_named_readers_other_formats_and_foreign_cursors() {
    let server = Served::start().await;
    for more in ["as=audit", "ttl=1d", "format=flat", "from=later"] {
        server.get(&format!("{CONFLICTS}&{more}")).refused(400, "invalid");
    }
    server.get("/v1/trees/orders/changes?conflicts=yes").refused(400, "invalid");
    server.get(&format!("{CONFLICTS}&cursor=c1-1-0")).refused(409, "conflict");
    assert_eq!(server.parts.tree.named_readers(), []);
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn only_a_few_clients_read_conflicts_at_once() {
    let api = Parts::new(Threads::Inline).await.api();
    let request =
        || Request::get(CONFLICTS).header("Host", "localhost").body(Body::empty()).expect("a request");
    let mut open = Vec::new();
    for _ in 0..9 {
        open.push(api.answer(request()).await);
    }
    let statuses: Vec<u16> = open.iter().map(|response| response.status().as_u16()).collect();
    assert_eq!(statuses, [200, 200, 200, 200, 200, 200, 200, 200, 429]);
    open.clear();
    assert_eq!(api.answer(request()).await.status(), 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trace_needs_a_key_and_a_token_that_may_read_the_tree() {
    let mut parts = Parts::new(Threads::Spawn).await;
    let reader = |tree: &str| AccessToken {
        name: tree.to_owned(),
        secrets: vec![tree.to_owned()],
        role: Role::Read,
        trees: vec![tree.to_owned()],
    };
    parts.config.tokens = vec![reader("orders"), reader("carts")];
    let server = parts.serve().await;
    let get = |target: &str, token: &str| {
        server.send(&format!("GET {target}"), &[("Authorization", format!("Bearer {token}").as_str())], b"")
    };
    for target in ["/v1/trees/orders/trace?key=k", CONFLICTS] {
        server.get(target).refused(401, "unauthorized");
        get(target, "carts").refused(403, "refused");
    }
    for query in ["", "key=", "key=k&key_base64=aw==", "key_base64=*"] {
        get(&format!("/v1/trees/orders/trace?{query}"), "orders").refused(400, "invalid");
    }
    assert_eq!(get("/v1/trees/orders/trace?key=k", "orders").status, 200);
    server.stop().await;
}
