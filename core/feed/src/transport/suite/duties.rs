//! The checks that need no long waits and go beyond the basic ones.

use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::integrity::SEPARATE_LINKS;
use crate::error::LinkErrorKind;
use crate::id::ClusterId;
use crate::transport::DialTarget;
use crate::transport::conformance::{ListeningPair, Sides, check, hello, number, soon};
use crate::transport::payloads::page;
use crate::transport::wire::{Frame, Hello, frame::Body};

pub(super) const RIGHT_ADDRESS: &str = "Send to the address that was dialled, not to an earlier one";

/// How long a link gets to arrive at the wrong listener.
const STRAY_WAIT: Duration = Duration::from_secs(1);
/// The pause between two polls of a future that is cancelled after each.
const POLL_PAUSE: Duration = Duration::from_millis(1);
/// More than any transport may read from a caller that has not been admitted.
const HUGE_BYTES: usize = 64 * 1024 * 1024;

pub(super) async fn run(sides: &dyn Fn() -> Sides, trusts_callers: bool) {
    check("Lose no link when accept is cancelled", a_cancelled_accept_loses_no_link(sides())).await;
    check("Keep working after a dial is cancelled", a_cancelled_dial_does_no_harm(sides())).await;
    check(SEPARATE_LINKS, concurrent_links_are_separate(sides())).await;
    let rule = "Do not let a silent or broken caller block or fail accept";
    check(rule, bad_callers_do_not_affect_others(sides())).await;
    check("Keep failing once a link has ended", the_end_of_a_link_is_final(sides())).await;
    let rule = "End the link when its sender is dropped without close";
    check(rule, dropping_the_sender_abandons_the_link(sides())).await;
    check("Say who is at the other end of a link", identities_match_what_the_listener_claims(sides())).await;
    check("Stop listening when the listener is dropped", a_dropped_listener_stops_listening(sides())).await;
    check("Accept links again after a new listen", a_second_listener_works(sides())).await;
    check(RIGHT_ADDRESS, a_dial_reaches_no_other_address(sides)).await;
    if !trusts_callers {
        let rule = "Limit the memory that a caller can use until it is admitted";
        check(rule, an_unknown_caller_cannot_send_a_huge_frame(sides())).await;
    }
}

async fn a_cancelled_accept_loses_no_link(sides: Sides) {
    let ListeningPair { dialler, mut listener, target } = ListeningPair::open(sides).await;
    let dial = async {
        let mut link = dialler.dial(&target).await.expect("a cancelled accept must not lose a link");
        // An accept that waits for the first frame is cancelled many times during this pause.
        sleep(POLL_PAUSE * 20).await;
        link.sender.send(hello()).await.expect("a cancelled accept must not lose a link");
        link
    };
    let accept = async {
        loop {
            match listener.accept().now_or_never() {
                Some(link) => break link.expect("a link is accepted"),
                None => sleep(POLL_PAUSE).await,
            }
        }
    };
    let (_mine, mut theirs) =
        soon("an accept that is cancelled and repeated", async { tokio::join!(dial, accept) }).await;
    assert_eq!(number(&mut theirs).await, 0);
}

/// Opens a link and accepts links until its frame arrives, whatever earlier callers have left in the listener.
async fn a_peer_gets_through(pair: &mut ListeningPair) {
    let mut mine = soon("dial", pair.dialler.dial(&pair.target)).await.expect("a dial succeeds");
    mine.sender.send(hello()).await.expect("a fresh link takes a frame");
    let mut accepted = Vec::new();
    let search = async {
        loop {
            if let Some(link) = pair.listener.accept().now_or_never() {
                accepted.push(link.expect("a bad caller must not make accept fail"));
            }
            if accepted
                .iter_mut()
                .any(|link| matches!(link.receiver.receive().now_or_never(), Some(Ok(Some(_)))))
            {
                return;
            }
            sleep(POLL_PAUSE).await;
        }
    };
    soon("accepting a peer after callers that are silent or gone", search).await;
}

async fn a_cancelled_dial_does_no_harm(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    for _ in 0..3 {
        drop(pair.dialler.dial(&pair.target).now_or_never());
        sleep(POLL_PAUSE).await;
    }
    a_peer_gets_through(&mut pair).await;
}

async fn bad_callers_do_not_affect_others(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    drop(soon("dial", pair.dialler.dial(&pair.target)).await);
    let _silent = soon("dial", pair.dialler.dial(&pair.target)).await;
    a_peer_gets_through(&mut pair).await;
}

async fn concurrent_links_are_separate(sides: Sides) {
    const LINKS: u64 = 20;
    let ListeningPair { dialler, mut listener, target } = ListeningPair::open(sides).await;
    let (dialler, target) = (&dialler, &target);
    let calls = join_all((0..LINKS).map(|id| async move {
        let mut link = dialler.dial(target).await.expect("concurrent dials succeed");
        link.sender.send(hello()).await.expect("a fresh link takes a frame");
        link.sender.send(page(id, 10)).await.expect("the link must stay open");
        assert_eq!(number(&mut link).await, id, "a reply must arrive on the link of its request");
        link
    }));
    let echo = async {
        let mut links = Vec::new();
        for _ in 0..LINKS {
            let mut link = listener.accept().await.expect("a link is accepted");
            number(&mut link).await;
            link.receiver.admitted();
            let id = number(&mut link).await;
            link.sender.send(page(id, 10)).await.expect("the link must stay open");
            links.push(link);
        }
        links
    };
    soon("concurrent dials", async { tokio::join!(calls, echo) }).await;
}

async fn the_end_of_a_link_is_final(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    mine.sender.close().await;
    for _ in 0..3 {
        let end = soon("a receive after the end of the stream", theirs.receiver.receive()).await;
        assert!(!matches!(end, Ok(Some(_))), "received a frame that was never sent");
    }
    let (mut mine, theirs) = pair.link().await;
    drop(theirs);
    let sends = async {
        loop {
            match mine.sender.send(page(1, 1000)).await {
                Ok(()) => sleep(POLL_PAUSE).await,
                Err(error) => break error,
            }
        }
    };
    let error = soon("failing a send on a dropped link", sends).await;
    assert_eq!(error.kind(), LinkErrorKind::Unreachable, "a broken link must report Unreachable: {error}");
    let again = soon("a send on a broken link", mine.sender.send(page(2, 1))).await;
    assert!(again.is_err(), "every send after an error must fail");
}

async fn dropping_the_sender_abandons_the_link(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mine, mut theirs) = pair.link().await;
    drop(mine.sender);
    let end = soon("noticing a dropped sender", theirs.receiver.receive()).await;
    assert!(!matches!(end, Ok(Some(_))), "received a frame that was never sent");
}

async fn identities_match_what_the_listener_claims(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mine, theirs) = pair.link().await;
    assert!(
        !pair.listener.proves_identity() || theirs.receiver.identity().is_some(),
        "a listener that proves identities must give its links an identity"
    );
    for link in [mine, theirs] {
        let transport = link.receiver.identity().and_then(|identity| identity.transport.as_ref());
        assert!(transport.is_none(), "a transport must not set PeerIdentity::transport");
        assert!(!link.remote.is_empty(), "a link must name its remote end");
    }
}

async fn a_dropped_listener_stops_listening(sides: Sides) {
    let ListeningPair { dialler, listener, target } = ListeningPair::open(sides).await;
    drop(listener);
    let refused = async {
        while dialler.dial(&target).await.is_ok() {
            sleep(POLL_PAUSE * 100).await;
        }
    };
    soon("freeing the address of a dropped listener", refused).await;
}

async fn a_second_listener_works(sides: Sides) {
    let again = Sides { dialler: sides.dialler.clone(), answerer: sides.answerer.clone(), url: sides.url };
    let mut first = ListeningPair::open(sides).await;
    soon("close", first.listener.close()).await;
    drop(first);
    ListeningPair::open(again).await.link().await;
}

/// Two pairs may be unable to reach each other, or to exist together, so the second address is that of an earlier pair.
pub(super) async fn a_dial_reaches_no_other_address(sides: &dyn Fn() -> Sides) {
    let url = {
        let mut earlier = ListeningPair::open(sides()).await;
        soon("close", earlier.listener.close()).await;
        earlier.target.url.clone()
    };
    let mut pair = ListeningPair::open(sides()).await;
    if url == pair.target.url {
        return;
    }
    let _open = pair.link().await;
    let other = DialTarget { peer: ClusterId::new("other").expect("a valid name"), url };
    let Ok(Ok(mut stray)) = timeout(STRAY_WAIT, pair.dialler.dial(&other)).await else { return };
    let _sent = timeout(STRAY_WAIT, stray.sender.send(hello())).await;
    let has_arrived = matches!(timeout(STRAY_WAIT, pair.listener.accept()).await, Ok(Ok(_)));
    assert!(!has_arrived, "a link to {} arrived at {}", other.url, pair.target.url);
}

async fn an_unknown_caller_cannot_send_a_huge_frame(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let mut mine = soon("dial", pair.dialler.dial(&pair.target)).await.expect("a dial succeeds");
    let refused = async {
        let huge = Hello { tree: "t".repeat(HUGE_BYTES), ..Hello::default() };
        if mine.sender.send(Frame::new(0, Body::Hello(huge))).await.is_ok() {
            while let Ok(Some(_)) = mine.receiver.receive().await {}
        }
        false
    };
    let delivered = async {
        let mut theirs = pair.listener.accept().await.expect("a bad caller must not make accept fail");
        matches!(theirs.receiver.receive().await, Ok(Some(_)))
    };
    let outcome = async {
        tokio::select! { biased;
            is_delivered = delivered => is_delivered,
            is_delivered = refused => is_delivered,
        }
    };
    let is_delivered = soon("refusing a huge frame", outcome).await;
    assert!(!is_delivered, "the size of frames must be limited, but an unknown caller sent 64 MiB in one");
}
