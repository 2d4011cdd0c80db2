//! Tests callers on a transport that requires certificates.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_applier::{ReceiveStatus, Settings};
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{
    CertificateNames, Link, LinkReceiver, PeerIdentity, TappedTransport, Transport,
};

use crate::rig::{Here, Last, name, origin, settle};

/// The certificate that the next callers show.
type Shown = Arc<Mutex<Option<PeerIdentity>>>;

/// A transport whose callers have shown certificates.
fn proving(inner: Arc<dyn Transport>, shown: Shown) -> TappedTransport {
    TappedTransport::new(inner).proving_identity().on_accept(move |link| {
        let shown = shown.lock().clone();
        Link { receiver: Box::new(ProvingReceiver(link.receiver, shown)), ..link }
    })
}

struct ProvingReceiver(Box<dyn LinkReceiver>, Option<PeerIdentity>);

#[async_trait]
impl LinkReceiver for ProvingReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        self.0.receive().await
    }

    fn admitted(&mut self) {
        self.0.admitted();
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        self.1.as_ref()
    }
}

fn certificate(uri: &str) -> Option<PeerIdentity> {
    Some(PeerIdentity { uris: vec![uri.to_owned()], ..PeerIdentity::default() })
}

#[tokio::test(start_paused = true)]
async fn an_unproven_name_changes_nothing() {
    let shown = Shown::default();
    let here = Here::open_behind(Settings::default(), |inner| Arc::new(proving(inner, shown.clone()))).await;
    let mut x = origin("x");
    here.server.expect_certificate(&x.cluster, CertificateNames::of(&x.cluster, None, None), true);
    let own = certificate("tidewire://cluster/x");
    shown.lock().clone_from(&own);
    let mut caller = here.call(&x).await;
    x.commit(&[&["a", "b", "c"]]);
    caller.page(&x, 0, 1).await;
    caller.acked(3).await;
    settle().await;
    let status = || ReceiveStatus { last_page_seconds: None, ..here.status("x") };
    let before = status();

    // Another peer, and a caller without a certificate, say that they are x; a second process of x would be taken for a copy.
    for (shows, boot) in [(certificate("tidewire://cluster/y"), 7), (None, 8), (certificate("spiffe://x"), 9)]
    {
        *shown.lock() = shows;
        let refusal = here.hello(&x, boot).await.unwrap_err();
        assert_eq!((refusal.kind.as_str(), refusal.retry), ("wrong_certificate", true), "{}", refusal.detail);
        settle().await;
        assert_eq!(status(), before);
    }
    let refused = here.server.refused_callers();
    assert_eq!(refused.len(), 3);
    assert!(refused.iter().all(|caller| caller.claimed == name("x") && caller.count == 1), "{refused:?}");
    assert_eq!(here.metric("tidewire_two_copies_refused_total", "x"), 0);

    x.commit(&[&["d", "e"]]);
    caller.page(&x, 1, 2).await;
    caller.acked(5).await;
    here.server.expect_certificate(
        &name("x"),
        CertificateNames::of(&name("x"), None, Some("spiffe://x")),
        true,
    );
    let (_, last) = caller.ended().await;
    assert!(
        matches!(last, Last::Goodbye(reason) if reason.contains("certificate")),
        "it was let in by another name"
    );
    here.hello(&x, 7).await.expect("the name that is set for it now");
    *shown.lock() = own;
    here.hello(&x, 7).await.expect_err("and no other one");
    let refusal = here.hello(&origin("unknown"), 1).await.unwrap_err();
    assert_eq!(refusal.kind, "unknown_peer");
    here.check();
}
