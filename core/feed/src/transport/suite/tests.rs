//! Shows that the suite accepts correct transports, and names each of several deliberate mistakes.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::faulty_pieces::{PieceMistake, piece_sides};
use super::faulty_sockets::{SocketMistake, socket_sides};
use super::{TransportSuite, duties, integrity, liveness};
use crate::error::{LinkError, LinkErrorKind};
use crate::id::ClusterId;
use crate::random::Random;
use crate::tasks::{Tasks, Threads, panic_text};
use crate::transport::conformance::{self, Sides};
use crate::transport::stream::test_network::PipeTransport;
use crate::transport::wire::Frame;
use crate::transport::{DialTarget, Link, LinkReceiver, Listener, MemMedium, MemNetwork, Transport};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    /// Waits forever on a silent connection.
    NoKeepalives,
    /// Has a read timeout, but sends no keepalives.
    BreaksIdleLinks,
    NoDialTimeout,
    /// Waits for something else after taking a connection.
    AcceptIsNotCancelSafe,
    /// Reports a broken connection as a violation of the protocol.
    WrongErrorKind,
    LeavesATask,
    ClaimsIdentities,
}

/// Adds a mistake to a transport, a listener or a receiver.
struct Mistaken<T> {
    inner: T,
    mistake: Mistake,
    tasks: Tasks,
}

impl<T> Mistaken<T> {
    fn wrap<U>(&self, inner: U) -> Mistaken<U> {
        Mistaken { inner, mistake: self.mistake, tasks: self.tasks.clone() }
    }

    fn link(&self, link: Link) -> Link {
        Link { receiver: Box::new(self.wrap(link.receiver)), ..link }
    }
}

#[async_trait]
impl Transport for Mistaken<Arc<dyn Transport>> {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        match self.inner.dial(target).await {
            Err(error) if self.mistake == Mistake::NoDialTimeout && error.to_string().contains("within") => {
                std::future::pending().await
            }
            dialled => dialled.map(|link| self.link(link)),
        }
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        if self.mistake == Mistake::LeavesATask {
            self.tasks.spawn("forgotten", std::future::pending());
        }
        Ok(Box::new(self.wrap(self.inner.listen().await?)))
    }
}

#[async_trait]
impl Listener for Mistaken<Box<dyn Listener>> {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.inner.accept().await?;
        if self.mistake == Mistake::AcceptIsNotCancelSafe {
            sleep(Duration::from_millis(1)).await;
        }
        Ok(self.link(link))
    }

    fn address(&self) -> String {
        self.inner.address()
    }

    fn proves_identity(&self) -> bool {
        self.mistake == Mistake::ClaimsIdentities
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}

#[async_trait]
impl LinkReceiver for Mistaken<Box<dyn LinkReceiver>> {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        if self.mistake == Mistake::BreaksIdleLinks {
            let silent = |_| LinkError::new(LinkErrorKind::Unreachable, "read timeout");
            return timeout(Duration::from_secs(25), self.inner.receive()).await.map_err(silent)?;
        }
        match (self.inner.receive().await, self.mistake) {
            (Err(error), Mistake::NoKeepalives) if error.to_string().contains("received nothing") => {
                std::future::pending().await
            }
            (Err(error), Mistake::WrongErrorKind) => {
                Err(LinkError::new(LinkErrorKind::Protocol, error.to_string()))
            }
            (received, _) => received,
        }
    }

    fn admitted(&mut self) {
        self.inner.admitted();
    }
}

fn sides_with(mistake: Mistake) -> Sides {
    let (Sides { dialler, answerer, url }, tasks) = (PipeTransport::sides(), Tasks::new(Threads::Spawn));
    let wrap = |inner| Arc::new(Mistaken { inner, mistake, tasks: tasks.clone() });
    Sides { dialler: wrap(dialler), answerer: wrap(answerer), url }
}

fn paused<T>(checks: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(checks)
}

fn assert_fails_with(expected: &str, checks: impl FnOnce()) {
    let panic = catch_unwind(AssertUnwindSafe(checks)).expect_err("the suite must fail");
    let message = panic_text(panic.as_ref());
    assert!(message.starts_with("the transport breaks the rule"), "no rule is named in {message:?}");
    assert!(message.contains(expected), "expected {expected:?}, but the suite said {message:?}");
}

/// Returns a pair on a new in-memory network, and stores that network in `latest`.
fn memory_sides(latest: &Mutex<Option<MemNetwork>>) -> Sides {
    let network = MemNetwork::new(&Random::from_seed(1));
    let endpoint = |name| Arc::new(network.endpoint(&ClusterId::new(name).unwrap()));
    *latest.lock() = Some(network.clone());
    Sides { dialler: endpoint("near"), answerer: endpoint("far"), url: str::to_owned }
}

#[test]
fn stream_links_pass() {
    TransportSuite::new(PipeTransport::sides).run();
}

#[test]
fn the_memory_transport_passes_with_a_function_that_silences_it() {
    let latest = Mutex::new(None);
    let [near, far] = ["near", "far"].map(|name| ClusterId::new(name).unwrap());
    let cut = || latest.lock().iter().for_each(|network: &MemNetwork| network.cut(&near, &far));
    TransportSuite::new(|| memory_sides(&latest)).silence_with(cut).trusting_callers().run();
}

#[test]
fn message_links_pass_on_a_medium_that_loses_repeats_and_reorders() {
    let sides = |jitter| {
        let medium = MemMedium::new(&Random::from_seed(1));
        medium.set_faults(|faults| (faults.loss, faults.repeats, faults.jitter) = (0.003, 0.01, jitter));
        let transport = |address| Arc::new(medium.transport(address, 32 * 1024).unwrap());
        Sides { dialler: transport("near"), answerer: transport("far"), url: str::to_owned }
    };
    // Two of the checks wait for a dial to time out, so all that can run in virtual time do.
    paused(async {
        let sides = || sides(Duration::from_millis(2));
        conformance::run(sides).await;
        integrity::run(&sides, 0).await;
        duties::run(&sides, false).await;
    });
    liveness::run(&TransportSuite::new(|| sides(Duration::ZERO)));
}

#[test]
fn mistakes_in_splitting_frames_are_named() {
    paused(integrity::run(&|| piece_sides(None), 0));
    for (mistake, expected) in [
        (PieceMistake::SwapsPieces, "its content differs from byte"),
        (PieceMistake::RepeatsAPiece, "unchanged, and split them"),
        (PieceMistake::DropsAPiece, "unchanged, and split them"),
        (PieceMistake::OverwritesAPiece, "its content differs from byte"),
        (PieceMistake::MissesTheEndOfAFullPiece, "unchanged, and split them"),
        (PieceMistake::CountsFramesInOneByte, "once and in order"),
        (PieceMistake::RepeatsAFrame, "once and in order"),
        (PieceMistake::SendsSmallFramesFirst, "but one with session 0x2"),
        (PieceMistake::TruncatesSessions, "once and in order"),
        (PieceMistake::LimitsFrames(128 * 1024), "split them"),
        (PieceMistake::LimitsFrames(1024 * 1024 + 64 * 1024 - 1), "split them"),
        (PieceMistake::LimitsFirstFrames, "a first frame of 48 KiB"),
        (PieceMistake::TruncatesOversizedFrames, "Refuse a frame that is too large"),
        (PieceMistake::SharesABufferBetweenLinks, "Keep the frames of different links apart"),
        (PieceMistake::KeepsFramesOfOldLinks, "Keep the frames of different links apart"),
    ] {
        println!("{mistake:?}");
        assert_fails_with(expected, || paused(integrity::run(&|| piece_sides(Some(mistake)), 0)));
    }
    let small_limit = || piece_sides(Some(PieceMistake::LimitsFrames(2 * 1024 * 1024)));
    assert_fails_with("split them", || paused(integrity::run(&small_limit, 2 * 1024 * 1024)));
    // The basic checks notice changed bytes too.
    let swapped = || piece_sides(Some(PieceMistake::SwapsPieces));
    assert_fails_with("once and in order", || paused(conformance::run(swapped)));
}

#[test]
fn mistakes_of_a_socket_are_named() {
    for (mistake, expected) in [
        (SocketMistake::ReturnsItsWholeBuffer, "without padding"),
        (SocketMistake::TruncatesMessages, "return each message whole"),
        (SocketMistake::TruncatesMessages, "a message of 1400 bytes was lost"),
    ] {
        assert_fails_with(expected, || paused(integrity::run(&socket_sides(Some(mistake)), 0)));
    }
    let check_addresses = |mistake: Option<SocketMistake>| {
        let sides = socket_sides(mistake);
        paused(conformance::check(duties::RIGHT_ADDRESS, duties::a_dial_reaches_no_other_address(&sides)));
    };
    check_addresses(None);
    let stuck = Some(SocketMistake::KeepsItsFirstDestination);
    assert_fails_with("a link to far-0 arrived at far-1", || check_addresses(stuck));
}

#[test]
fn mistakes_that_involve_time_are_named() {
    for (mistake, expected) in [
        (Mistake::NoKeepalives, "a dead peer must be noticed"),
        (Mistake::WrongErrorKind, "must fail with Unreachable"),
        (Mistake::BreaksIdleLinks, "an idle link must stay open"),
        (Mistake::NoDialTimeout, "a dial must time out"),
        (Mistake::LeavesATask, "no task of a listener may remain"),
    ] {
        assert_fails_with(expected, || liveness::run(&TransportSuite::new(|| sides_with(mistake))));
    }
}

#[test]
fn other_mistakes_are_named() {
    for (mistake, expected) in [
        (Mistake::AcceptIsNotCancelSafe, "cancelled"),
        (Mistake::ClaimsIdentities, "must give its links an identity"),
    ] {
        assert_fails_with(expected, || paused(duties::run(&|| sides_with(mistake), false)));
    }
    let latest = Mutex::new(None);
    let unlimited_frames = || paused(duties::run(&|| memory_sides(&latest), false));
    assert_fails_with("the size of frames must be limited", unlimited_frames);
}

#[test]
fn the_basic_checks_still_accept_a_transport_without_keepalives() {
    paused(conformance::run(|| sides_with(Mistake::NoKeepalives)));
}
