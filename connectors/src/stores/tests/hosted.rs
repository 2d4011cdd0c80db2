//! What hosted buckets require, against scripted servers: checksums, rate limits and proxies.

use tidewire_site::store::StoreErrorKind;

use super::scripted_server::ScriptedServer;
use crate::stores::{StoreConfig, StoreType, open};

const WRITTEN: &str = "etag: \"e\"\r\n";

#[tokio::test]
async fn writes_have_a_checksum_once_the_bucket_has_required_one() {
    let server = ScriptedServer::start().await;
    let store = open(&server.config(StoreType::S3)).unwrap();
    server.respond_with_error(400, "InvalidBucketName");
    assert!(store.put("a", "x".into()).await.unwrap_err().to_string().contains("InvalidBucketName"));
    server.respond_with_error(400, "InvalidRequest");
    server.only_once();
    server.respond(200, WRITTEN, "");
    store.swap("a", None, "x".into()).await.unwrap();
    store.put("b", "x".into()).await.unwrap();
    let requests = server.requests();
    let has_checksum: Vec<bool> =
        requests.iter().map(|head| head.contains("x-amz-checksum-sha256: ")).collect();
    assert_eq!(has_checksum, [false, true, false, true, true]);
    assert!(requests[3].contains("if-none-match: *"), "{requests:?}");
}

#[tokio::test]
async fn a_write_that_follows_the_previous_one_too_soon_is_repeated() {
    let server = ScriptedServer::start().await;
    let store = open(&server.config(StoreType::S3)).unwrap();
    server.respond(200, WRITTEN, "");
    server.only_once();
    server.respond_with_error(429, "TooManyRequests");
    server.only_once();
    server.respond(200, WRITTEN, "");
    store.swap("a", None, "x".into()).await.unwrap();
    store.put("a", "y".into()).await.unwrap();
    assert_eq!(server.requests().len(), 3);
}

#[tokio::test]
async fn a_proxy_gets_whole_requests_for_http_and_only_a_tunnel_for_https() {
    let (server, proxy) = (ScriptedServer::start().await, ScriptedServer::start().await);
    let mut config = StoreConfig { proxy: Some(proxy.url.clone()), ..server.config(StoreType::S3) };
    proxy.respond(200, WRITTEN, "");
    open(&config).unwrap().put("a", "x".into()).await.unwrap();
    proxy.respond(407, "", "");
    for endpoint in [server.url.clone(), server.url.replace("http", "https")] {
        config.endpoint = Some(endpoint);
        let error = open(&config).unwrap().get("a").await.unwrap_err();
        assert_eq!(error.kind(), StoreErrorKind::Unavailable);
        assert!(error.to_string().contains("via the proxy") && error.to_string().contains("407"), "{error}");
    }
    let requests = proxy.requests();
    assert!(requests[0].starts_with(&format!("put {}/bucket/eu/a ", server.url)), "{requests:?}");
    assert!(requests[2].starts_with(&server.url.replace("http://", "connect ")), "{requests:?}");
    assert!(!requests[2].contains("authorization"), "{requests:?}");
    assert_eq!(server.requests(), [""; 0]);
}
