//! Tests the transport with a real server, which must be on the `PATH` as `nats-server`.

mod server;
mod two_sites;

use std::cell::Cell;
use std::sync::Arc;

use server::NatsServer;
use tidewire::plugin::testing::{Sides, TransportSuite};
use tidewire::plugin::{DialTarget, LinkErrorKind, Transport};
use tidewire::{Cluster, ClusterConfig, ClusterId};
use tidewire_nats::{NatsConfig, transport};
use two_sites::TwoSites;

#[test]
fn the_transport_meets_its_contract() {
    let mut server = NatsServer::new();
    server.start();
    let subjects = Cell::new(0);
    let side = || {
        let subject = format!("sites.{}", subjects.replace(subjects.get() + 1));
        Arc::new(transport(server.config(&subject)).unwrap())
    };
    TransportSuite::new(|| Sides { dialler: side(), answerer: side(), url: str::to_owned })
        .in_real_time()
        .run();
}

#[tokio::test(flavor = "multi_thread")]
async fn values_a_seed_and_appends_survive_restarts_of_nats() {
    let (mut server, folder) = (NatsServer::new(), tempfile::tempdir().unwrap());
    let open = async |name: &str| {
        let site = Cluster::builder(ClusterConfig::new(name, folder.path().join(name)));
        site.transport(Arc::new(transport(server.config(name)).unwrap())).open().await.unwrap()
    };
    let (europe, america) = (open("europe").await, open("america").await);
    let set_medium_up = |is_up| if is_up { server.start() } else { server.kill() };
    TwoSites { europe, america, set_medium_up, value_bytes: 1_000_000, values: 16 }.carry_everything().await;
}

#[tokio::test]
async fn wrong_settings_are_named() {
    let mut server = NatsServer::new();
    server.start();
    let config = || server.config("europe");
    for (config, expected) in [
        (NatsConfig { subject: "sites.*".into(), ..config() }, "wildcard"),
        (NatsConfig { server: "http://".into(), ..config() }, "server"),
        (NatsConfig { max_message_bytes: 10, ..config() }, "at least 64"),
        (NatsConfig { user: None, ..config() }, "both user and password_file"),
    ] {
        let error = transport(config).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    for (config, expected) in [
        (NatsConfig { max_message_bytes: 200_000, ..config() }, "its max_payload is 131072"),
        (NatsConfig { user: Some("other".into()), ..config() }, "authorization"),
    ] {
        let error = transport(config).unwrap().listen().await.err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let target = DialTarget { peer: ClusterId::new("america").unwrap(), url: "sites.>".into() };
    let error = transport(config()).unwrap().dial(&target).await.unwrap_err();
    assert_eq!(error.kind(), LinkErrorKind::Config, "{error}");
}
