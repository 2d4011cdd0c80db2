//! The bucket clients against scripted servers: where they send requests, and how they read failures.

use std::time::Duration;

use object_store::client::{HttpRequestBody, HttpService};
use tidewire_site::store::{StoreErrorKind, Swapped, Tag};

use super::scripted_server::ScriptedServer;
use crate::stores::bucket::{Machine, Transport};
use crate::stores::{StoreType, open};

const BUCKETS: [StoreType; 3] = [StoreType::S3, StoreType::Azure, StoreType::Gcs];

#[tokio::test]
async fn a_store_client_speaks_to_its_endpoint_alone() {
    let other = ScriptedServer::start().await;
    other.respond(200, "", "");
    for kind in BUCKETS {
        let endpoint = ScriptedServer::start().await;
        endpoint.respond(307, &format!("location: {}/bucket/eu/a\r\n", other.url), "");
        let config = endpoint.config(kind);
        let store = open(&config).unwrap();
        for error in [
            store.put("a", "x".into()).await.unwrap_err(),
            store.swap("a", None, "x".into()).await.unwrap_err(),
            store.get("a").await.unwrap_err(),
            store.delete("a").await.unwrap_err(),
            store.list("", "").await.unwrap_err(),
        ] {
            let message = error.to_string();
            assert!(
                message.contains("redirects are not followed") && !message.contains("hidden"),
                "{message}"
            );
        }
        assert_eq!(endpoint.requests().len(), 5, "{kind} sends each request once");

        let request = hyper::Request::get(&other.url).body(HttpRequestBody::empty()).unwrap();
        let error = Transport::new(&endpoint.url, &config, &Machine::with(&[]))
            .unwrap()
            .call(request)
            .await
            .unwrap_err();
        assert!(error.to_string().contains("refusing to contact"), "{error}");
    }
    assert_eq!(other.requests(), [""; 0]);
}

#[tokio::test]
async fn a_failure_is_never_taken_for_a_missing_object_or_a_refused_swap() {
    let server = ScriptedServer::start().await;
    for kind in BUCKETS {
        let store = open(&server.config(kind)).unwrap();
        for (status, code, expected) in [
            (404, "NoSuchBucket", StoreErrorKind::Invalid),
            (404, "ContainerNotFound", StoreErrorKind::Invalid),
            (404, "", StoreErrorKind::Unavailable),
            (403, "AccessDenied", StoreErrorKind::Denied),
            (400, "ExpiredToken", StoreErrorKind::Denied),
            (409, "ConditionalRequestConflict", StoreErrorKind::Unavailable),
            (409, "BlobImmutableDueToPolicy", StoreErrorKind::Denied),
            (429, "SlowDown", StoreErrorKind::Unavailable),
            (503, "SlowDown", StoreErrorKind::Unavailable),
            (507, "XMinioStorageFull", StoreErrorKind::Full),
            (400, "XMinioAdminBucketQuotaExceeded", StoreErrorKind::Full),
        ] {
            server.respond_with_error(status, code);
            let before = server.requests().len();
            assert_eq!(store.get("a").await.unwrap_err().kind(), expected, "{kind} {code}");
            assert_eq!(store.delete("a").await.unwrap_err().kind(), expected, "{kind} {code}");
            for seen in [None, Some(Tag("1".into()))] {
                assert_eq!(
                    store.swap("a", seen, "x".into()).await.unwrap_err().kind(),
                    expected,
                    "{kind} {code}"
                );
            }
            assert_eq!(server.requests().len(), before + 4, "{kind} does not retry {code}");
        }
    }
}

#[tokio::test]
async fn the_pages_of_a_proxy_are_temporary_failures_and_never_an_empty_store() {
    let server = ScriptedServer::start().await;
    for kind in BUCKETS {
        let store = open(&server.config(kind)).unwrap();
        for status in [200, 302, 404, 405, 421] {
            server.respond(
                status,
                "content-type: text/html\r\netag: \"1\"\r\n",
                "<html><p>Back soon</p></html>",
            );
            for error in [
                store.get("a").await.unwrap_err(),
                store.swap("a", None, "x".into()).await.unwrap_err(),
                store.delete("a").await.unwrap_err(),
                store.list("", "").await.unwrap_err(),
            ] {
                assert_eq!(error.kind(), StoreErrorKind::Unavailable, "{kind} {status}: {error}");
                assert!(error.to_string().contains("endpoint"), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn google_cloud_storage_swaps_by_generation() {
    let server = ScriptedServer::start().await;
    let store = open(&server.config(StoreType::Gcs)).unwrap();
    let headers = "etag: \"e\"\r\nx-goog-generation: 17\r\nlast-modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n";
    server.respond(200, headers, "x");
    let tag = Tag("17".into());
    assert_eq!(store.swap("a", None, "x".into()).await.unwrap(), Swapped::Written(tag.clone()));
    assert_eq!(store.get("a").await.unwrap(), Some(("x".into(), tag.clone())));
    server.respond_with_error(412, "PreconditionFailed");
    assert_eq!(store.swap("a", Some(tag), "y".into()).await.unwrap(), Swapped::Refused);
    let requests = server.requests();
    assert!(requests[0].contains("x-goog-if-generation-match: 0\r\n"), "{requests:?}");
    assert!(requests[2].contains("x-goog-if-generation-match: 17\r\n"), "{requests:?}");
}

#[tokio::test]
async fn rejected_credentials_are_read_again() {
    let server = ScriptedServer::start().await;
    let store = open(&server.config(StoreType::S3)).unwrap();
    server.write_credentials("AWS_ACCESS_KEY_ID=second\nAWS_SECRET_ACCESS_KEY=hidden");
    server.respond_with_error(403, "InvalidAccessKeyId");
    store.get("a").await.unwrap_err();
    store.get("a").await.unwrap_err();
    let requests = server.requests();
    assert!(
        requests[0].contains("credential=first/") && requests[1].contains("credential=second/"),
        "{requests:?}"
    );
}

#[tokio::test]
async fn a_silent_server_times_out_later_for_a_larger_object() {
    let server = ScriptedServer::start().await;
    let mut config = server.config(StoreType::Azure);
    config.timeout = Duration::from_secs(1).into();
    let store = open(&config).unwrap();
    let (small, large) = futures::join!(store.get("a"), store.put("a", vec![0; 256 << 10].into()));
    for (error, limit) in [(small.unwrap_err(), "within 1 s"), (large.unwrap_err(), "within 2 s")] {
        assert!(error.kind() == StoreErrorKind::Unavailable && error.to_string().contains(limit), "{error}");
    }
}
