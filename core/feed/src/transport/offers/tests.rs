//! Tests of offered links over the in-memory network, with a hub and a shop that consist of nothing else.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::*;
use crate::error::{LinkError, LinkErrorKind};
use crate::id::{BootId, ClusterId};
use crate::random::Random;
use crate::tasks::{Tasks, Threads};
use crate::transport::conformance::{Sides, hello, run};
use crate::transport::{DialTarget, Link, Listener, MemNetwork, Transport};

fn id(name: &str) -> ClusterId {
    ClusterId::new(name).expect("a name")
}

/// A hub called `dialler` and a shop called `answerer`. It dials as the hub, and listens as the shop.
#[derive(Clone)]
struct Reversed {
    network: MemNetwork,
    parked: OfferedLinks,
    returns: Arc<AtomicUsize>,
    hub: Tasks,
}

impl Reversed {
    fn new() -> Self {
        let (network, hub) = (MemNetwork::new(&Random::from_seed(1)), Tasks::new(Threads::Spawn));
        let returns = Arc::new(AtomicUsize::new(0));
        let counter = returns.clone();
        let parked = OfferedLinks::new(move |_| _ = counter.fetch_add(1, Ordering::Relaxed));
        let pair = Self { network, parked, returns, hub };
        let Self { network, parked, hub, .. } = pair.clone();
        pair.hub.spawn("hub", async move {
            let mut listener = network.endpoint(&id("dialler")).listen().await.expect("free");
            while let Ok(mut link) = listener.accept().await {
                let parked = parked.clone();
                hub.spawn("offer", async move {
                    if link.receiver.receive().await.is_ok_and(|frame| frame.as_ref().is_some_and(is_offer)) {
                        parked.park(&id("answerer"), link, bytes::Bytes::new(), |_| true).await;
                    }
                });
            }
        });
        pair
    }

    async fn offer(&self) -> Link {
        tokio::task::yield_now().await;
        let target = DialTarget { peer: id("dialler"), url: "mem://dialler".to_owned() };
        let mut link = self.network.endpoint(&id("answerer")).dial(&target).await.expect("the hub listens");
        offer(&mut link, &id("answerer"), BootId::new(1), bytes::Bytes::new(), Duration::ZERO)
            .await
            .expect("accepted");
        link
    }

    async fn call(&self) -> Result<Link, LinkError> {
        let mut link = self.parked.take(&id("answerer"), Duration::ZERO).await?;
        link.sender.send(hello()).await.map(|()| link)
    }
}

struct Shop {
    links: mpsc::Receiver<Link>,
    offering: Tasks,
}

#[async_trait]
impl Transport for Reversed {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        if target.url != "shop" {
            return Err(LinkError::new(LinkErrorKind::Config, "there is only one shop"));
        }
        self.parked.take(&target.peer, Duration::ZERO).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let ((used, links), offering, pair) = (mpsc::channel(100), Tasks::new(Threads::Spawn), self.clone());
        offering.spawn_until_stopped("shop", async move {
            while let Ok(Some(link)) = await_use(pair.offer().await, &id("dialler"), Duration::ZERO).await {
                used.send(link).await.expect("the shop listens");
            }
        });
        Ok(Box::new(Shop { links, offering }))
    }
}

#[async_trait]
impl Listener for Shop {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        self.links.recv().await.ok_or_else(|| LinkError::new(LinkErrorKind::Closed, "closed"))
    }

    fn address(&self) -> String {
        "shop".to_owned()
    }

    async fn close(&mut self) {
        self.offering.join().await;
    }
}

#[tokio::test(start_paused = true)]
async fn reversed_links_pass_the_conformance_suite() {
    run(|| {
        let pair = Arc::new(Reversed::new());
        Sides { dialler: pair.clone(), answerer: pair, url: str::to_owned }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_newest_offer_replaces_the_parked_one() {
    let (pair, hub) = (Reversed::new(), id("dialler"));
    let (older, newer) = (pair.offer().await, pair.offer().await);
    let _link = pair.call().await.expect("a link is parked");
    await_use(older, &hub, Duration::ZERO).await.expect_err("it has ended");
    assert!(await_use(newer, &hub, Duration::ZERO).await.expect("it is used").is_some());
}

#[tokio::test(start_paused = true)]
async fn a_link_serves_only_the_peer_that_was_dialled() {
    let pair = Reversed::new();
    let offered = pair.offer().await;
    let _link = pair.call().await.expect("a link is parked");
    let error = await_use(offered, &id("other"), Duration::ZERO).await.expect_err("another name");
    assert_eq!(error.kind(), LinkErrorKind::Protocol);
}

#[tokio::test(start_paused = true)]
async fn many_callers_wait_their_turn_on_a_slow_line() {
    let (pair, delay) = (Reversed::new(), Duration::from_millis(400));
    pair.network.set_default(delay, delay, 0.0);
    let _shop = pair.listen().await.expect("it offers");
    assert!(join_all((0..50).map(|_| pair.call())).await.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn a_caller_gives_up_after_five_seconds_and_the_next_offer_is_signalled() {
    let (pair, began) = (Reversed::new(), Instant::now());
    assert_eq!(pair.call().await.expect_err("no offer").kind(), LinkErrorKind::Unreachable);
    assert_eq!(began.elapsed().as_secs(), 5);
    let _offers = [pair.offer().await, pair.offer().await];
    assert_eq!(pair.returns.load(Ordering::Relaxed), 1, "no caller has given up since the first");
}
