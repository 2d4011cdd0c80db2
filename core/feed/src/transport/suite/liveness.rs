//! The checks that involve long waits, a dead peer, or counting tasks.

use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

use super::{TransportSuite, runtime};
use crate::error::LinkErrorKind;
use crate::id::ClusterId;
use crate::transport::conformance::{ListeningPair, Sides, broken, fill, hello, number, soon};
use crate::transport::payloads::page;
use crate::transport::{DialTarget, Link, extend_timeout};

/// The time within which a dead peer must be noticed, and a second for the transport's own delays.
const DEAD_PEER_LIMIT: Duration = Duration::from_secs(31);
/// A dial must time out after about half of this.
const DIAL_LIMIT: Duration = Duration::from_secs(10);
/// The step by which the fast clock advances.
const TICK: Duration = Duration::from_millis(100);
/// How long each of two runtimes runs before it is the other one's turn.
const TURN: Duration = Duration::from_millis(1);

pub(super) fn run(suite: &TransportSuite<'_>) {
    check("Fail send and receive within 30 s when the remote side is dead", || {
        a_dead_peer_is_noticed(suite, Survivor::Dialler);
        a_dead_peer_is_noticed(suite, Survivor::Answerer);
    });
    check("Give up a dial after about 5 s", || a_dial_to_a_dead_peer_ends(suite));
    let rule = "Keep a link open while it is idle, and while its receiver does not read";
    check(rule, || quiet_links_stay_open(suite));
    check("Stop all tasks of a listener in close", || a_closed_listener_leaves_no_task(suite));
}

fn check(rule: &str, check: impl FnOnce()) {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(check)) {
        broken(rule, panic.as_ref());
    }
}

/// Runs `check` with a clock that is about a hundred times faster, unless the suite runs in real time.
async fn with_fast_clock<T>(suite: &TransportSuite<'_>, check: impl Future<Output = T>) -> T {
    if suite.is_real_time {
        return check.await;
    }
    tokio::time::pause();
    let ticking = async {
        loop {
            // A paused clock jumps to the next timer even if bytes are about to arrive on a socket. Small steps with
            // a real pause between them let those bytes arrive first.
            sleep(TICK).await;
            #[expect(clippy::disallowed_methods, reason = "Tokio's clock is paused")]
            std::thread::sleep(Duration::from_micros(500));
        }
    };
    let result = tokio::select! { biased;
        result = check => result,
        never = ticking => never,
    };
    tokio::time::resume();
    result
}

/// Two sides on separate runtimes, so that either can be stopped.
struct SplitPair {
    /// The ends of two links. They are declared first, so that they are dropped before their runtimes.
    outgoing: [Link; 2],
    incoming: [Link; 2],
    pair: ListeningPair,
    round_trip: Duration,
    dialling: Runtime,
    answering: Runtime,
}

impl SplitPair {
    fn open(suite: &TransportSuite<'_>) -> Self {
        let (dialling, answering) = (runtime(), runtime());
        let Sides { dialler, answerer, url } = dialling.block_on(async { (suite.sides)() });
        let round_trip = dialler.round_trip().max(answerer.round_trip());
        let mut listener = answering.block_on(soon("listen", answerer.listen())).expect("a listener starts");
        let peer = ClusterId::new("answerer").expect("a valid name");
        let target = DialTarget { peer, url: url(&listener.address()) };
        let mut open_link = || {
            let dial = async {
                let mut link = soon("dial", dialler.dial(&target)).await.expect("a dial succeeds");
                link.sender.send(hello()).await.expect("a fresh link takes a frame");
                number(&mut link).await;
                link
            };
            let accept = async {
                let mut link = soon("accept", listener.accept()).await.expect("a link is accepted");
                number(&mut link).await;
                link.receiver.admitted();
                link.sender.send(hello()).await.expect("a fresh link takes a frame");
                link
            };
            let (mut dial, mut accept) = (Box::pin(dial), Box::pin(accept));
            let (mut mine, mut theirs) = (None, None);
            while mine.is_none() || theirs.is_none() {
                take_turn(&dialling, &mut dial, &mut mine);
                take_turn(&answering, &mut accept, &mut theirs);
            }
            mine.zip(theirs).expect("both ends are open")
        };
        let (first, second) = (open_link(), open_link());
        let (outgoing, incoming) = ([first.0, second.0], [first.1, second.1]);
        let pair = ListeningPair { dialler, listener, target };
        Self { outgoing, incoming, pair, round_trip, dialling, answering }
    }
}

/// Runs a runtime briefly, together with `work` unless that has already produced its `result`.
fn take_turn<T>(runtime: &Runtime, work: &mut (impl Future<Output = T> + Unpin), result: &mut Option<T>) {
    runtime.block_on(async {
        match result {
            Some(_) => sleep(TURN).await,
            None => *result = timeout(TURN, work).await.ok(),
        }
    });
}

#[derive(Clone, Copy, Debug)]
enum Survivor {
    Dialler,
    Answerer,
}

fn a_dead_peer_is_noticed(suite: &TransportSuite<'_>, survivor: Survivor) {
    let mut split = SplitPair::open(suite);
    let (runtime, [idle, busy]) = match survivor {
        Survivor::Dialler => (&split.dialling, &mut split.outgoing),
        Survivor::Answerer => (&split.answering, &mut split.incoming),
    };
    (suite.silence)();
    let limit = extend_timeout(DEAD_PEER_LIMIT, split.round_trip);
    let sends = async {
        loop {
            match busy.sender.send(page(1, 256 * 1024)).await {
                Ok(()) => sleep(TICK).await,
                Err(error) => break error,
            }
        }
    };
    let both = async { tokio::join!(timeout(limit, idle.receiver.receive()), timeout(limit, sends)) };
    let (received, sent) = runtime.block_on(with_fast_clock(suite, both));
    let advice = "Send keepalives, and break a link that stays silent";
    assert!(
        received.is_ok(),
        "a dead peer must be noticed within 30 s, but the {survivor:?} still waits in receive. {advice}"
    );
    assert!(
        sent.is_ok(),
        "a dead peer must be noticed within 30 s, but the {survivor:?} can still send or waits in send. {advice}"
    );
    // Ending the stream is allowed too, because sessions do not take that for a deliberate close.
    assert!(!matches!(received, Ok(Ok(Some(_)))), "received a frame that was never sent");
    for error in received.ok().and_then(Result::err).into_iter().chain(sent) {
        assert_eq!(
            error.kind(),
            LinkErrorKind::Unreachable,
            "a link to a dead peer must fail with Unreachable: {error}"
        );
    }
}

fn a_dial_to_a_dead_peer_ends(suite: &TransportSuite<'_>) {
    let split = SplitPair::open(suite);
    (suite.silence)();
    let limit = extend_timeout(DIAL_LIMIT, split.round_trip);
    let dial = async { timeout(limit, split.pair.dialler.dial(&split.pair.target)).await };
    // The dial may succeed, because the operating system accepts connections for a program that has stopped.
    let dialled = split.dialling.block_on(with_fast_clock(suite, dial));
    if let Err(error) = dialled.expect("a dial must time out after about 5 s") {
        assert_eq!(
            error.kind(),
            LinkErrorKind::Unreachable,
            "a dial that times out must report Unreachable: {error}"
        );
    }
}

fn quiet_links_stay_open(suite: &TransportSuite<'_>) {
    runtime().block_on(async {
        let mut pair = ListeningPair::open((suite.sides)()).await;
        let quiet_for = extend_timeout(DEAD_PEER_LIMIT, pair.dialler.round_trip()) * 2;
        let (mut mine, mut theirs) = pair.link().await;
        let (mut full, mut unread) = pair.link().await;
        let sent = fill(&mut full).await;
        let ended = async {
            tokio::select! { biased;
                ended = mine.receiver.receive() => format!("an idle link must stay open: {ended:?}"),
                ended = theirs.receiver.receive() => format!("an idle link must stay open: {ended:?}"),
                ended = full.receiver.receive() => format!("a link that is not read must stay open: {ended:?}"),
            }
        };
        let ended = with_fast_clock(suite, async { timeout(quiet_for, ended).await }).await;
        assert!(ended.is_err(), "{}", ended.unwrap_or_default());
        mine.sender.send(page(7, 1)).await.expect("an idle link must stay open");
        assert_eq!(number(&mut theirs).await, 7);
        for expected in 0..sent {
            assert_eq!(number(&mut unread).await, expected);
        }
    });
}

fn a_closed_listener_leaves_no_task(suite: &TransportSuite<'_>) {
    let SplitPair { outgoing, incoming, mut pair, dialling, answering, .. } = SplitPair::open(suite);
    dialling.block_on(async { drop(outgoing) });
    answering.block_on(async {
        drop(incoming);
        let closing = async {
            soon("close", pair.listener.close()).await;
            // A task that has just finished its work may not have been removed yet.
            sleep(TICK).await;
        };
        with_fast_clock(suite, closing).await;
    });
    assert_eq!(answering.metrics().num_alive_tasks(), 0, "no task of a listener may remain after close");
}
