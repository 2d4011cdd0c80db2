//! Tests against the real servers that `scripts/stores run` starts. What only the PostgreSQL store does is tested in
//! its own crate.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tidewire_core::disk::{RealDisk, write_atomically};
use tidewire_core::random::Random;
use tidewire_site::store::{CheckDepth, StoreError, StoreErrorKind, check, store_conformance};

use crate::stores::{StoreConfig, StoreType, open};
use crate::text_file;

fn servers_dir() -> PathBuf {
    std::env::var_os("TIDEWIRE_STORES").expect("run this test with `scripts/stores run`").into()
}

/// Returns the settings for a new, empty store on one of the servers.
fn new_store(server: &str) -> StoreConfig {
    let text = text_file::read(&servers_dir().join("stores.toml")).unwrap();
    let file: BTreeMap<String, BTreeMap<String, StoreConfig>> = toml::from_str(&text).unwrap();
    let (mut config, name) = (file["stores"][server].clone(), format!("test_{:x}", Random::from_os().id()));
    if config.kind == StoreType::Postgres {
        config.table = Some(name);
    } else {
        config.url = format!("{}/{name}", config.url);
    }
    config
}

async fn read_error(config: &StoreConfig) -> StoreError {
    open(config).unwrap().get("a").await.unwrap_err()
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_minio_conforms() {
    store_conformance(&*open(&new_store("minio")).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_azurite_conforms() {
    store_conformance(&*open(&new_store("azurite")).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_conforms_over_tls() {
    let mut config = new_store("postgres");
    config.url += "?sslmode=verify-full";
    let error = read_error(&config).await;
    assert!(error.to_string().contains("add the missing certificate to ca_file"), "{error}");
    config.ca_file = Some(servers_dir().join("postgres.crt"));
    store_conformance(&*open(&config).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_server_that_ignores_conditions_is_refused() {
    let store = open(&new_store("rclone")).unwrap();
    let report = check(&*store, CheckDepth::Short, &Random::from_os()).await.unwrap();
    assert!(report.to_string().contains("FAILED  only one writer creates an object"), "{report}");
}

/// `name` is the part of the URL that names the bucket or database.
async fn a_wrong_secret_or_bucket_is_named(server: &str, name: &str) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    let secrets = "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nAZURE_STORAGE_KEY=d3Jvbmc=";
    write_atomically(&RealDisk, &path, secrets.as_bytes()).unwrap();
    let mut config = new_store(server);
    let (start, end) = config.url.rsplit_once(name).unwrap();
    config.url = format!("{start}{}{end}", name.replace('t', "x"));
    let error = read_error(&config).await;
    assert!(error.kind() == StoreErrorKind::Invalid && error.to_string().contains("; create"), "{error}");

    let mut config = new_store(server);
    config.credentials_file.as_mut().or(config.password_file.as_mut()).unwrap().clone_from(&path);
    let error = read_error(&config).await;
    assert_eq!(error.kind(), StoreErrorKind::Denied, "{error}");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_wrong_secret_or_bucket_is_named_on_minio() {
    a_wrong_secret_or_bucket_is_named("minio", "/tidewire/").await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_wrong_secret_or_bucket_is_named_on_azurite() {
    a_wrong_secret_or_bucket_is_named("azurite", "/tidewire/").await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_wrong_secret_or_bucket_is_named_on_postgres() {
    a_wrong_secret_or_bucket_is_named("postgres", "/postgres").await;
}
