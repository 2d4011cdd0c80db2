//! Tests which callers are reported to the transport as admitted.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use tidewire_applier::Settings;
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::{Frame, Hello};
use tidewire_core::transport::{CuttableTransport, DialTarget, Link, LinkReceiver, Listener, Transport};

use crate::rig::{Here, hello, origin, settle};

/// A transport that counts the links that were let in.
struct Counting {
    inner: Arc<dyn Transport>,
    admitted: Arc<AtomicUsize>,
}

struct CountingListener {
    inner: Box<dyn Listener>,
    admitted: Arc<AtomicUsize>,
}

struct CountingReceiver {
    inner: Box<dyn LinkReceiver>,
    admitted: Arc<AtomicUsize>,
}

#[async_trait]
impl Transport for Counting {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.inner.dial(target).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let (inner, admitted) = (self.inner.listen().await?, self.admitted.clone());
        Ok(Box::new(CountingListener { inner, admitted }))
    }
}

#[async_trait]
impl Listener for CountingListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.inner.accept().await?;
        let receiver = CountingReceiver { inner: link.receiver, admitted: self.admitted.clone() };
        Ok(Link { receiver: Box::new(receiver), ..link })
    }

    fn address(&self) -> String {
        self.inner.address()
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}

#[async_trait]
impl LinkReceiver for CountingReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        self.inner.receive().await
    }

    fn admitted(&mut self) {
        self.admitted.fetch_add(1, Ordering::Relaxed);
        self.inner.admitted();
    }
}

#[tokio::test(start_paused = true)]
async fn a_caller_is_let_in_once_its_hello_has_passed_every_check_also_behind_a_wrapper() {
    let admitted = Arc::new(AtomicUsize::new(0));
    let here = Here::open_behind(Settings::default(), |inner| {
        let counting = Counting { inner, admitted: admitted.clone() };
        Arc::new(CuttableTransport::new(Arc::new(counting)))
    })
    .await;
    let x = origin("x");
    let refused = [
        (origin("stranger"), hello(&origin("stranger"), 1)),
        (x.clone(), Hello { protocol_min: 9, protocol_max: 9, ..hello(&x, 1) }),
        (x.clone(), Hello { tree: "unknown".into(), ..hello(&x, 1) }),
        (x.clone(), Hello { partitions: 3, ..hello(&x, 1) }),
        (x.clone(), Hello { boot_id: 0, ..hello(&x, 1) }),
    ];
    for (caller, hello) in refused {
        here.hello_as(&caller, hello).await.unwrap_err();
        settle().await;
        assert_eq!(admitted.load(Ordering::Relaxed), 0);
    }
    let _caller = here.call(&x).await;
    assert_eq!(admitted.load(Ordering::Relaxed), 1);
    here.check();
}
