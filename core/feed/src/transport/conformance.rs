//! The basic checks for [`Transport`] implementations. [`TransportSuite`](super::TransportSuite) runs these and more.
//!
//! Call [`run`] from one of your tests with a function that creates a fresh pair of transports. A failed check panics
//! with the rule that was broken.

use std::any::Any;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::timeout;

use super::payloads::{assert_intact, assert_same, page};
use super::wire::{Frame, Hello, frame::Body};
use super::{DialTarget, Link, Listener, Transport};
use crate::error::LinkErrorKind;
use crate::id::ClusterId;
use crate::tasks::panic_text;

/// The timeout for an operation that must complete.
const SOON: Duration = Duration::from_secs(30);
/// The timeout for a whole check, in case it hangs in an operation that has none.
const CHECK_LIMIT: Duration = Duration::from_mins(10);
/// How long to wait before concluding that an operation is blocked.
const WHILE: Duration = Duration::from_millis(200);
/// More bytes than any transport may buffer between the two ends of a link.
const TOO_MUCH: usize = 256 * 1024 * 1024;

pub(super) const WHOLE_AND_IN_ORDER: &str = "Deliver every frame unchanged, once and in order";

/// Two transports that can reach each other.
pub struct Sides {
    /// The transport that dials.
    pub dialler: Arc<dyn Transport>,
    /// The transport that listens.
    pub answerer: Arc<dyn Transport>,
    /// Converts the listener's address into the URL to dial.
    pub url: fn(&str) -> String,
}

/// Two sides with the answerer listening.
pub(super) struct ListeningPair {
    pub(super) dialler: Arc<dyn Transport>,
    pub(super) listener: Box<dyn Listener>,
    pub(super) target: DialTarget,
}

impl ListeningPair {
    pub(super) async fn open(sides: Sides) -> Self {
        let listener = soon("listen", sides.answerer.listen()).await.expect("a listener starts");
        let peer = ClusterId::new("answerer").expect("a valid name");
        let target = DialTarget { peer, url: (sides.url)(&listener.address()) };
        Self { dialler: sides.dialler, listener, target }
    }

    /// Opens a link whose `Hello` has been received and admitted.
    pub(super) async fn link(&mut self) -> (Link, Link) {
        let mut mine = soon("dial", self.dialler.dial(&self.target)).await.expect("a dial succeeds");
        soon("send", mine.sender.send(hello())).await.expect("a fresh link takes a frame");
        let mut theirs = soon("accept", self.listener.accept()).await.expect("a link is accepted");
        let first = soon("receive", theirs.receiver.receive()).await.expect("a fresh link delivers");
        assert_eq!(first, Some(hello()), "the first frame arrives as it was sent");
        theirs.receiver.admitted();
        (mine, theirs)
    }
}

pub(super) fn hello() -> Frame {
    let hello = Hello { cluster: "dialler".into(), boot_id: 1, tree: "orders".into(), ..Hello::default() };
    Frame::new(0, Body::Hello(hello))
}

/// Fails a test with the rule that a check has found broken. `panic` is what the check has raised.
#[expect(clippy::panic, reason = "a failed check is a failed test")]
pub(super) fn broken(rule: &str, panic: &(dyn Any + Send)) -> ! {
    panic!("the transport breaks the rule \"{rule}\": {}", panic_text(panic))
}

/// Runs the check of one rule, so that any failure names that rule.
pub(super) async fn check(rule: &str, check: impl Future<Output = ()>) {
    let limited = async { timeout(CHECK_LIMIT, Box::pin(check)).await.expect("the check must end") };
    if let Err(panic) = AssertUnwindSafe(limited).catch_unwind().await {
        broken(rule, panic.as_ref());
    }
}

#[expect(clippy::panic, reason = "a failed check is a failed test")]
pub(super) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    match timeout(SOON, future).await {
        Ok(value) => value,
        Err(_) => panic!("{what} took longer than {SOON:?}"),
    }
}

/// The number of the next frame, which must come and be intact.
pub(super) async fn number(link: &mut Link) -> u64 {
    let frame = soon("receive", link.receiver.receive()).await.expect("the link must stay open");
    let frame = frame.expect("the stream must not end before its last frame");
    assert_intact(&frame);
    frame.session
}

/// Runs every check, each on a fresh pair of transports from `sides`.
///
/// # Panics
/// Panics if the transport violates a requirement.
pub async fn run(sides: impl Fn() -> Sides) {
    check(WHOLE_AND_IN_ORDER, frames_arrive_whole_and_in_order_both_ways(sides())).await;
    let rule = "Deliver the frames that were sent before close, then the end of the stream";
    check(rule, what_was_sent_before_a_close_arrives_then_the_end(sides())).await;
    let rule = "Deliver the frames that were sent before close, even if the link is dropped right afterward";
    check(rule, what_was_sent_before_a_close_arrives_though_the_link_is_dropped(sides())).await;
    check("End a link on both sides when it is dropped", a_dropped_link_ends_the_far_side(sides())).await;
    check("Make send wait while a lot of data is in flight", a_sender_waits_while_nobody_reads(sides()))
        .await;
    check("Do not let a full link delay other links", a_full_link_holds_back_no_other(sides())).await;
    check("Lose nothing when receive is cancelled", a_cancelled_receive_loses_no_frame(sides())).await;
    let rule = "Send a frame completely or not at all when send is cancelled";
    check(rule, a_cancelled_send_is_whole_or_nothing(sides())).await;
    check("Fail send with Closed after close", a_link_that_was_closed_here_takes_no_more(sides())).await;
    let rule = "Fail a dial with Unreachable if nobody listens, and with Config if the URL is invalid";
    check(rule, a_dial_to_nobody_fails(sides())).await;
    let rule = "Fail accept with Closed after close, and free the address";
    check(rule, a_closed_listener_accepts_no_more_and_frees_its_address(sides())).await;
}

async fn frames_arrive_whole_and_in_order_both_ways(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    let sizes = [0, 1, 1000, 64 * 1024, 1024 * 1024, 5, 300_000];
    for (sender, receiver) in
        [(&mut mine.sender, &mut theirs.receiver), (&mut theirs.sender, &mut mine.receiver)]
    {
        let send = async {
            for (number, size) in (0..).zip(sizes) {
                sender.send(page(number, size)).await.expect("the link must stay open");
            }
        };
        let receive = async {
            for (number, size) in (0..).zip(sizes) {
                let frame = receiver.receive().await.expect("the link must stay open");
                assert_same(frame.as_ref(), &page(number, size));
            }
        };
        soon("a few frames", async { tokio::join!(send, receive) }).await;
    }
}

async fn what_was_sent_before_a_close_arrives_then_the_end(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    mine.sender.send(page(1, 100_000)).await.expect("the link must stay open");
    mine.sender.close().await;
    mine.sender.close().await;
    assert_eq!(number(&mut theirs).await, 1);
    let end = soon("the end", theirs.receiver.receive()).await;
    assert!(matches!(end, Ok(None)), "receive must return None after a close: {end:?}");
    soon("send", theirs.sender.send(page(2, 1))).await.expect("the other direction must stay open");
    assert_eq!(number(&mut mine).await, 2);
    theirs.sender.close().await;
    let end = soon("the end", mine.receiver.receive()).await;
    assert!(matches!(end, Ok(None)), "receive must return None after a close: {end:?}");
}

async fn what_was_sent_before_a_close_arrives_though_the_link_is_dropped(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    for round in 0..20 {
        let (mut mine, mut theirs) = pair.link().await;
        theirs.sender.send(page(round, 1000)).await.expect("the link must stay open");
        theirs.sender.close().await;
        drop(theirs);
        assert_eq!(number(&mut mine).await, round, "the listening side's last frame must arrive");
        let (mut mine, mut theirs) = pair.link().await;
        mine.sender.send(page(round, 1000)).await.expect("the link must stay open");
        mine.sender.close().await;
        drop(mine);
        assert_eq!(number(&mut theirs).await, round, "the dialling side's last frame must arrive");
    }
}

async fn a_dropped_link_ends_the_far_side(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mine, mut theirs) = pair.link().await;
    drop(mine);
    let end = soon("noticing a dropped link", theirs.receiver.receive()).await;
    assert!(!matches!(end, Ok(Some(_))), "received a frame that was never sent");
    let (mut mine, theirs) = pair.link().await;
    drop(theirs);
    let end = soon("noticing a dropped link", mine.receiver.receive()).await;
    assert!(!matches!(end, Ok(Some(_))), "received a frame that was never sent");
    let sends = async {
        while mine.sender.send(page(1, 1000)).await.is_ok() {
            // Without this, a send that never waits or fails would keep the timeout from firing.
            tokio::task::coop::consume_budget().await;
        }
    };
    soon("failing a send on a dropped link", sends).await;
}

/// Sends until the link is full, and returns how many pages of 1 MiB it took.
pub(super) async fn fill(link: &mut Link) -> u64 {
    let mut sent = 0;
    while let Ok(result) = timeout(WHILE, link.sender.send(page(sent, 1024 * 1024))).await {
        result.expect("the link must stay open");
        sent += 1;
        let bytes = usize::try_from(sent).expect("few pages") * 1024 * 1024;
        assert!(bytes < TOO_MUCH, "send must wait while the receiver does not read");
    }
    sent
}

async fn a_sender_waits_while_nobody_reads(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    for towards_dialler in [false, true] {
        let (mine, theirs) = pair.link().await;
        let (mut from, mut to) = if towards_dialler { (theirs, mine) } else { (mine, theirs) };
        let sent = fill(&mut from).await;
        assert!(sent > 0, "an empty link must accept one frame of any legal size");
        for expected in 0..sent {
            assert_eq!(number(&mut to).await, expected);
        }
        // The cancelled page may or may not have been sent. The next page shows that the link still works.
        soon("send", from.sender.send(page(u64::MAX, 1))).await.expect("a drained link must accept frames");
        while number(&mut to).await != u64::MAX {}
    }
}

async fn a_full_link_holds_back_no_other(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut full, _unread) = pair.link().await;
    fill(&mut full).await;
    let (mut mine, mut theirs) = pair.link().await;
    mine.sender.send(page(9, 1000)).await.expect("the link must stay open");
    assert_eq!(number(&mut theirs).await, 9);
}

async fn a_cancelled_receive_loses_no_frame(sides: Sides) {
    const COUNT: u64 = 200;
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    let send = async {
        for number in 0..COUNT {
            mine.sender.send(page(number, 20_000)).await.expect("the link must stay open");
            tokio::task::yield_now().await;
        }
    };
    let receive = async {
        let mut next = 0;
        while next < COUNT {
            // Polled once and dropped: the hardest way to cancel.
            match theirs.receiver.receive().now_or_never() {
                Some(frame) => {
                    let frame = frame.expect("the link must stay open").expect("not ended");
                    assert_same(Some(&frame), &page(next, 20_000));
                    next += 1;
                }
                None => tokio::time::sleep(Duration::from_micros(200)).await,
            }
        }
    };
    soon("cancelled receives", async { tokio::join!(send, receive) }).await;
}

async fn a_cancelled_send_is_whole_or_nothing(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    let send = async {
        let mut sent = Vec::new();
        for number in 0..400 {
            match mine.sender.send(page(number, 100_000)).now_or_never() {
                Some(result) => {
                    result.expect("the link must stay open");
                    sent.push(number);
                }
                None => tokio::time::sleep(Duration::from_micros(200)).await,
            }
        }
        mine.sender.close().await;
        sent
    };
    let receive = async {
        let mut seen = Vec::new();
        while let Some(frame) = theirs.receiver.receive().await.expect("the link must stay open") {
            assert_same(Some(&frame), &page(frame.session, 100_000));
            seen.push(frame.session);
        }
        seen
    };
    let (sent, seen) = soon("cancelled sends", async { tokio::join!(send, receive) }).await;
    assert!(seen.windows(2).all(|pair| pair[0] < pair[1]), "frames must arrive once and in order");
    assert!(sent.iter().all(|number| seen.binary_search(number).is_ok()), "every sent frame must arrive");
}

async fn a_link_that_was_closed_here_takes_no_more(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, _theirs) = pair.link().await;
    mine.sender.close().await;
    let error = soon("send", mine.sender.send(page(1, 1))).await.expect_err("a closed sender fails");
    assert_eq!(error.kind(), LinkErrorKind::Closed, "{error}");
}

async fn a_dial_to_nobody_fails(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    soon("close", pair.listener.close()).await;
    let error = soon("dial", pair.dialler.dial(&pair.target))
        .await
        .expect_err("dialling a closed listener must fail");
    assert_eq!(error.kind(), LinkErrorKind::Unreachable, "{error}");
    let nonsense = DialTarget { url: "no address at all".into(), ..pair.target };
    let error =
        soon("dial", pair.dialler.dial(&nonsense)).await.expect_err("dialling an invalid URL must fail");
    assert_eq!(error.kind(), LinkErrorKind::Config, "{error}");
}

async fn a_closed_listener_accepts_no_more_and_frees_its_address(sides: Sides) {
    let answerer = sides.answerer.clone();
    let mut pair = ListeningPair::open(sides).await;
    let link = pair.link().await;
    soon("close", pair.listener.close()).await;
    soon("close again", pair.listener.close()).await;
    let error = soon("accept", pair.listener.accept()).await.expect_err("a closed listener accepts nothing");
    assert_eq!(error.kind(), LinkErrorKind::Closed, "{error}");
    drop(link);
    let again = soon("listen", answerer.listen()).await;
    again.expect("the address is free again");
}
