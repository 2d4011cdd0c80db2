//! Tests the mechanism `OAUTHBEARER`.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde_json::json;
use tidewire_connectors_base::text_file;
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::disk::{RealDisk, write_atomically};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::FeedSource;
use tidewire_core::id::TreeName;
use tidewire_core::sink::Sink;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::LogView;
use tidewire_mailbox::{Channel, Mailbox, MessageId};
use tidewire_source::testing::SourceRig;
use tokio::time::{Instant, sleep};

use super::http_stub::HttpStub;
use super::reader::{read, read_committed};
use super::real_brokers::Brokers;
use super::scripted_broker::connect;
use super::world::World;
use crate::client::admin::{self, Retention};
use crate::client::login::OAuthLogin;
use crate::client::sharing::caller::CallerHandle;
use crate::mailbox::{KafkaMailbox, KafkaMailboxConfig};
use crate::{KafkaConfig, KafkaDelivery, KafkaOAuth, KafkaSink, KafkaSource, KafkaSourceConfig};

const SECRET: &str = "hunter2 +&";
/// The lifetime of the tokens that the renewal tests use, in seconds.
const LIFETIME: u64 = 10;

/// Returns an unsigned JSON Web Token, which the broker of `scripts/kafka` accepts until it expires.
pub(super) fn jwt(expires: u64) -> String {
    let claims = json!({"sub": "tidewire", "exp": expires}).to_string();
    format!("{}.{}.", URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#), URL_SAFE_NO_PAD.encode(claims))
}

pub(super) fn now() -> u64 {
    SystemClock.now_millis() / 1_000
}

fn grant(token: &str) -> (u16, String) {
    (200, json!({"access_token": token, "token_type": "Bearer"}).to_string())
}

fn from_endpoint(endpoint: &HttpStub, folder: &Path) -> KafkaOAuth {
    write_atomically(&RealDisk, &folder.join("secret"), format!("{SECRET}\n").as_bytes()).unwrap();
    KafkaOAuth {
        token_url: Some(format!("{}/token", endpoint.url)),
        client_id: Some("tidewire".into()),
        client_secret_file: Some(folder.join("secret")),
        scope: Some("kafka write".into()),
        ..KafkaOAuth::default()
    }
}

pub(super) fn from_file(file: &Path, token: &str) -> KafkaOAuth {
    write_atomically(&RealDisk, file, format!("{token}\n").as_bytes()).unwrap();
    KafkaOAuth { token_file: Some(file.to_owned()), ..KafkaOAuth::default() }
}

fn with_oauth(config: KafkaConfig, oauth: KafkaOAuth) -> KafkaConfig {
    let security = json!({"protocol": "sasl_plaintext", "mechanism": "OAUTHBEARER"});
    KafkaConfig { security: serde_json::from_value(security).unwrap(), oauth: Some(oauth), ..config }
}

/// Returns the settings for the broker's listener that requires a token.
pub(super) fn real_config(brokers: &Brokers, oauth: KafkaOAuth) -> KafkaConfig {
    let folder = std::env::var("TIDEWIRE_KAFKA_DIR").unwrap();
    let address = text_file::read(&Path::new(&folder).join("oauth")).unwrap();
    with_oauth(KafkaConfig { partitions: Some(1), ..KafkaConfig::new(address.trim(), &brokers.topic) }, oauth)
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    Tasks::new(Threads::Spawn).blocking(work).await.unwrap()
}

async fn log_in(oauth: KafkaOAuth) -> Result<OAuthLogin, SinkError> {
    blocking(|| OAuthLogin::new(&with_oauth(KafkaConfig::new("127.0.0.1:1", "t"), oauth))).await
}

#[test]
fn the_settings_are_complete_and_consistent() {
    let tokens = json!({"protocol": "sasl_ssl", "mechanism": "OAUTHBEARER"});
    let file = json!({"token_file": "/token"});
    let endpoint = |url: &str| json!({"token_url": url, "client_id": "a", "client_secret_file": "/secret"});
    for (security, oauth, expected) in [
        (&tokens, file.clone(), ""),
        (&tokens, endpoint("https://127.0.0.1/token"), ""),
        (&tokens, json!(null), "oauth: is missing"),
        (&tokens, json!({"client_id": "a"}), "oauth: requires token_file, or token_url"),
        (&tokens, json!({"token_file": "/token", "scope": "a"}), "cannot be combined"),
        (&tokens, endpoint("127.0.0.1"), "token_url must begin with http"),
        (&tokens, endpoint("https://a:hunter2@127.0.0.1/"), "must not contain a user name"),
        (&json!(null), file.clone(), "oauth: requires security.mechanism"),
        (&json!({"protocol": "ssl", "mechanism": "OAUTHBEARER"}), file.clone(), "requires sasl_ssl"),
    ] {
        let given = json!({"brokers": "127.0.0.1:1", "security": security, "oauth": oauth});
        let config: KafkaConfig = serde_json::from_value(given.clone()).unwrap();
        let problem = config.validate().err().map(|invalid| invalid.to_string()).unwrap_or_default();
        assert!(
            problem.contains(expected) && problem.is_empty() == expected.is_empty(),
            "{given}: {problem}"
        );
        assert!(!problem.contains("hunter2"), "{problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_credentials_halt_and_other_failures_are_retried() {
    let folder = tempfile::tempdir().unwrap();
    let refusal = json!({"error": "invalid_client", "error_description": SECRET}).to_string();
    for (status, body, kind, expected) in [
        (401, refusal, SinkErrorKind::Config, "status 401 (invalid_client)"),
        (503, String::new(), SinkErrorKind::Destination, "status 503"),
        (200, "<html>".to_owned(), SinkErrorKind::Destination, "without an access token"),
    ] {
        let endpoint = HttpStub::start(move |_| (status, body.clone())).await;
        let error = log_in(from_endpoint(&endpoint, folder.path())).await.err().unwrap();
        let text = error.to_string();
        assert!(error.kind() == kind && text.contains(expected) && !text.contains("hunter2"), "{text}");
        let request = endpoint.requests().remove(0);
        assert_eq!(request.path, "/token");
        assert_eq!(request.body, "grant_type=client_credentials&scope=kafka%20write");
        assert_eq!(request.authorization, format!("Basic {}", STANDARD.encode("tidewire:hunter2%20%2B%26")));
    }
    for (token, expected) in [(jwt(1), "expired token"), ("two words".into(), "a token and nothing else")] {
        let error = log_in(from_file(&folder.path().join("token"), &token)).await.err().unwrap();
        let text = error.to_string();
        assert!(error.kind() == SinkErrorKind::Destination && text.contains(expected), "{text}");
        assert!(!text.contains(&token), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_old_token_is_used_while_the_endpoint_is_down() {
    let (folder, calls) = (tempfile::tempdir().unwrap(), AtomicUsize::new(0));
    let endpoint = HttpStub::start(move |_| match calls.fetch_add(1, Ordering::Relaxed) {
        0 => (200, json!({"access_token": "first", "expires_in": "3600"}).to_string()),
        1 => (503, String::new()),
        _ => grant("second"),
    })
    .await;
    let login = log_in(from_endpoint(&endpoint, folder.path())).await.unwrap();
    let [first, retained, second] = blocking(move || [(); 3].map(|()| login.token().unwrap())).await;
    assert_eq!([first.token, retained.token, second.token], ["first", "first", "second"]);
    assert!(retained.lifetime_ms < first.lifetime_ms - 1_000_000, "a failed renewal is retried soon");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_client_gets_the_token_of_an_earlier_one_while_the_endpoint_is_down() {
    let (folder, calls) = (tempfile::tempdir().unwrap(), AtomicUsize::new(0));
    let endpoint = HttpStub::start(move |_| match calls.fetch_add(1, Ordering::Relaxed) {
        0 => (200, json!({"access_token": "first", "expires_in": 3600}).to_string()),
        _ => (503, String::new()),
    })
    .await;
    let oauth = from_endpoint(&endpoint, folder.path());
    for _ in 0..2 {
        assert_eq!(log_in(oauth.clone()).await.unwrap().token().unwrap().token, "first");
    }
    assert!(log_in(KafkaOAuth { scope: None, ..oauth }).await.is_err(), "another login needs its own token");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_secret_halts_a_new_client_although_an_earlier_token_is_valid() {
    let (folder, calls) = (tempfile::tempdir().unwrap(), AtomicUsize::new(0));
    let endpoint = HttpStub::start(move |_| match calls.fetch_add(1, Ordering::Relaxed) {
        0 => (200, json!({"access_token": "first", "expires_in": 3600}).to_string()),
        _ => (401, String::new()),
    })
    .await;
    let oauth = from_endpoint(&endpoint, folder.path());
    assert!(log_in(oauth.clone()).await.is_ok());
    assert!(log_in(oauth).await.is_err_and(|error| error.kind() == SinkErrorKind::Config));
}

async fn deliver_across_a_renewal() {
    let (world, brokers, folder) = (World::new(), Brokers::given("oauth"), tempfile::tempdir().unwrap());
    let endpoint = HttpStub::start(|_| grant(&jwt(now() + LIFETIME))).await;
    let config = real_config(&brokers, from_endpoint(&endpoint, folder.path()));
    let config = KafkaConfig { delivery: KafkaDelivery::ExactlyOnce, ..config };
    let KafkaConfig { brokers: address, security, oauth, .. } = config.clone();
    let source = KafkaSourceConfig {
        security,
        oauth,
        skip_own_messages: false,
        ..KafkaSourceConfig::new(address, &brokers.topic)
    };
    let mut rig = SourceRig::new().await;
    rig.start(KafkaSource::new(source).unwrap()).await;
    let mut sink = KafkaSink::new(config.clone()).unwrap();
    sink.resume(&world.context(world.beginning())).await.unwrap();
    let (mut feed, mut sent) = (world.log.feed(world.beginning()), 0);
    // The producer has its first token after the first message. The last one is sent when that token has expired.
    let mut expired: Option<Instant> = None;
    loop {
        let is_last = expired.is_some_and(|at| at < Instant::now());
        world.log.put(&format!("key-{sent}"), 10);
        sink.write(feed.next().await.unwrap()).await.unwrap();
        assert_eq!(sink.sync().await.unwrap(), world.log.end());
        sent += 1;
        if is_last {
            break;
        }
        expired.get_or_insert(Instant::now() + Duration::from_secs(LIFETIME));
        sleep(Duration::from_millis(250)).await;
    }
    sink.close().await.unwrap();
    let messages = read_committed(&brokers.address, &brokers.topic, 1);
    assert_eq!(messages.len(), sent);
    rig.wait_until("the source has read every message", |rig| rig.contents().len() == sent).await;
    rig.stop().await;
    let topic = brokers.topic.clone();
    let retention = blocking(move || admin::retention(&config, &topic, &CallerHandle::new().1)).await;
    assert_eq!(retention, Some(Retention::Forever));
}

async fn use_a_mailbox_across_a_renewal() {
    let (brokers, folder) = (Brokers::given("oauth-mailbox"), tempfile::tempdir().unwrap());
    let renew = || from_file(&folder.path().join("token"), &jwt(now() + LIFETIME));
    let KafkaConfig { brokers: address, security, oauth, .. } = real_config(&brokers, renew());
    let config = KafkaMailboxConfig { security, oauth, ..KafkaMailboxConfig::new(address, &brokers.topic) };
    let (mailbox, channel) =
        (KafkaMailbox::new(config).unwrap(), Channel::bundles(&TreeName::new("oauth").unwrap()));
    let ids = [1, 2].map(|number| MessageId { series: 1, number });
    mailbox.put(&channel, ids[0], Bytes::from("first")).await.unwrap();
    assert_eq!(mailbox.list(&channel, ids[0], 10).await.unwrap(), ids[..1]);
    let expired = Instant::now() + Duration::from_secs(LIFETIME);
    while Instant::now() < expired {
        renew();
        // The topic has no new messages, so only the renewal polls the consumer.
        assert_eq!(mailbox.list(&channel, ids[0], 10).await.unwrap(), ids[..1]);
        sleep(Duration::from_millis(250)).await;
    }
    mailbox.put(&channel, ids[1], Bytes::from("second")).await.unwrap();
    assert_eq!(mailbox.get(&channel, ids[1]).await.unwrap().unwrap(), "second");
    assert_eq!(read(&brokers.address, &brokers.topic, 1).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_sink_a_source_and_a_mailbox_stay_logged_in_across_a_token_renewal() {
    tokio::join!(deliver_across_a_renewal(), use_a_mailbox_across_a_renewal());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_token_that_the_brokers_refuse_is_reported_and_retried() {
    let (brokers, folder) = (Brokers::given("oauth-refused"), tempfile::tempdir().unwrap());
    let endpoint = HttpStub::start(|_| grant(&jwt(1))).await;
    let config = real_config(&brokers, from_endpoint(&endpoint, folder.path()));
    let with_reader = KafkaConfig { progress_topic: Some("oauth-refused".into()), ..config.clone() };
    let mut errors =
        vec![connect(config.clone()).await.unwrap_err(), connect(with_reader).await.unwrap_err()];
    errors.push(
        blocking(move || {
            admin::create(
                &config,
                &["oauth-refused"],
                crate::client::topic_settings::TopicContents::Keys,
                &CallerHandle::new().1,
            )
        })
        .await
        .unwrap_err(),
    );
    for error in errors {
        let text = error.to_string();
        assert!(error.kind() == SinkErrorKind::Destination && text.contains("invalid_token"), "{text}");
        assert!(!text.contains(&jwt(1)), "{text}");
    }
}
