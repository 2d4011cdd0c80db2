//! A site gives notice of callers that prove their name but are not its peers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_cluster::status::problem_kinds::UNKNOWN_CALLER;
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{Link, LinkReceiver, PeerIdentity, TappedTransport};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

const MINUTE: Duration = Duration::from_mins(1);

struct CertifiedReceiver(Box<dyn LinkReceiver>, PeerIdentity);

#[async_trait]
impl LinkReceiver for CertifiedReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        self.0.receive().await
    }

    fn admitted(&mut self) {
        self.0.admitted();
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        Some(&self.1)
    }
}

/// Lets `b` call `a`, which does not know it, with a certificate for the name `certified`.
async fn called_by_b(certified: &'static str) -> World {
    let mut world = World::new(0, 2);
    let certify = move |link: Link| {
        let identity =
            PeerIdentity { uris: vec![format!("tidewire://cluster/{certified}")], ..PeerIdentity::default() };
        Link { receiver: Box::new(CertifiedReceiver(link.receiver, identity)), ..link }
    };
    world.sites[0].alone();
    world.sites[0].wrap_transport(move |inner| Arc::new(TappedTransport::new(inner).on_accept(certify)));
    world.start_all().await;
    sleep(MINUTE).await;
    world
}

#[test]
fn the_notice_ends_at_once_when_the_caller_becomes_a_peer() {
    virtual_time(async {
        let mut world = called_by_b("b").await;
        world.cluster(0).demand_problem(UNKNOWN_CALLER, &["doctor --fix", "peers add b"]);
        let caller = world.sites[1].id().clone();
        world.sites[0].connect(&caller);
        world.sites[0].join().await;
        assert!(!world.cluster(0).has_problem(UNKNOWN_CALLER));
    });
}

#[test]
fn the_notice_ends_ten_minutes_after_the_last_call() {
    virtual_time(async {
        let mut world = called_by_b("b").await;
        sleep(15 * MINUTE).await;
        world.sites[1].crash().await;
        sleep(8 * MINUTE).await;
        assert!(world.cluster(0).has_problem(UNKNOWN_CALLER));
        sleep(2 * MINUTE).await;
        assert!(!world.cluster(0).has_problem(UNKNOWN_CALLER));
    });
}

#[test]
fn a_certificate_for_another_name_raises_no_notice() {
    virtual_time(async { assert_eq!(called_by_b("c").await.cluster(0).problems(), []) });
}
