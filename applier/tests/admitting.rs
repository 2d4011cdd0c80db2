//! Tests which callers are reported to the transport as admitted.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use tidewire_applier::Settings;
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::{Frame, Hello};
use tidewire_core::transport::{CuttableTransport, Link, LinkReceiver, TappedTransport};

use crate::rig::{Here, hello, origin, settle};

/// Counts the links that were let in.
struct CountingReceiver {
    inner: Box<dyn LinkReceiver>,
    admitted: Arc<AtomicUsize>,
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
        let admitted = admitted.clone();
        let counting = TappedTransport::new(inner).on_accept(move |link| {
            let receiver = CountingReceiver { inner: link.receiver, admitted: admitted.clone() };
            Link { receiver: Box::new(receiver), ..link }
        });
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
