//! The checks that frames of every size arrive unchanged, and on their own link.
//!
//! They aim at the mistakes of a transport that splits frames into pieces, or carries several links on one connection.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use crate::error::LinkErrorKind;
use crate::transport::conformance::{ListeningPair, Sides, WHOLE_AND_IN_ORDER, check, soon};
use crate::transport::payloads::{assert_same, page, page_of_encoded_size};
use crate::transport::wire::{Frame, Hello, frame::Body};
use crate::transport::{Link, LinkReceiver, LinkSender};

pub(super) const SEPARATE_LINKS: &str = "Keep the frames of different links apart";

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
/// What a frame may have in addition to one record.
const HEADER_BYTES: usize = 64 * KIB;

pub(super) async fn run(sides: &dyn Fn() -> Sides, max_record_bytes: usize) {
    let largest = max_record_bytes.max(MIB) + HEADER_BYTES;
    // Damaged messages look like lost ones, so these two come first and keep a later rule from taking the blame.
    let rule =
        "Open a link and carry a small frame; a socket must return each message unchanged, without padding";
    check(rule, a_small_frame_arrives(sides())).await;
    let rule =
        "Deliver a frame of many messages; a socket must return each message whole, up to its size limit";
    check(rule, a_frame_of_many_messages_arrives(sides())).await;
    let rule = "Carry a first frame of 48 KiB before the caller is admitted";
    check(rule, the_largest_hello_arrives(sides())).await;
    let rule =
        format!("Carry frames of up to {largest} bytes unchanged, and split them if the medium needs that");
    check(&rule, the_largest_frames_arrive(sides(), largest)).await;
    check(WHOLE_AND_IN_ORDER, frames_of_many_sizes_arrive(sides())).await;
    check(SEPARATE_LINKS, large_frames_of_concurrent_links_are_not_mixed(sides())).await;
    check(SEPARATE_LINKS, a_new_link_gets_nothing_of_an_old_one(sides())).await;
    let rule = "Refuse a frame that is too large with Protocol and keep the link, or deliver it whole";
    check(rule, an_oversized_frame_is_never_cut(sides(), 2 * largest)).await;
}

async fn carry(sender: &mut dyn LinkSender, receiver: &mut dyn LinkReceiver, frames: &[Frame]) {
    let send = async {
        for frame in frames {
            let what = format!("sending a frame of {} bytes", frame.byte_len());
            soon(&what, sender.send(frame.clone())).await.expect(&what);
        }
    };
    let receive = async {
        for frame in frames {
            let what = format!("receiving a frame of {} bytes", frame.byte_len());
            assert_same(soon(&what, receiver.receive()).await.expect(&what).as_ref(), frame);
        }
    };
    tokio::join!(send, receive);
}

/// Sends frames in both directions at once. `frames` returns those that are numbered from its argument.
async fn exchange(mine: &mut Link, theirs: &mut Link, frames: impl Fn(u64) -> Vec<Frame>) {
    let (there, back) = (frames(0), frames(10_000));
    tokio::join!(
        carry(&mut *mine.sender, &mut *theirs.receiver, &there),
        carry(&mut *theirs.sender, &mut *mine.receiver, &back),
    );
}

async fn a_small_frame_arrives(sides: Sides) {
    ListeningPair::open(sides).await.link().await;
}

async fn a_frame_of_many_messages_arrives(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    let frame = page(1, 48 * KIB);
    let send = async { mine.sender.send(frame.clone()).await.expect("the link must stay open") };
    let receive = theirs.receiver.receive();
    let ((), received) = soon("a frame of 48 KiB", async { tokio::join!(send, receive) }).await;
    // Only the sending side knows which message did not arrive.
    if received.is_err()
        && let Ok(end) = timeout(Duration::from_secs(1), mine.receiver.receive()).await
    {
        end.expect("the sending side of the link must stay open");
    }
    assert_same(received.expect("the link must stay open").as_ref(), &frame);
}

async fn the_largest_hello_arrives(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let known_clusters = (0..750).map(|index| format!("{index:063}")).collect();
    let hello = Frame::new(0, Body::Hello(Hello { known_clusters, ..Hello::default() }));
    let mut mine = soon("dial", pair.dialler.dial(&pair.target)).await.expect("a dial succeeds");
    let send = async { mine.sender.send(hello.clone()).await.expect("a fresh link takes a frame") };
    let receive = async {
        let mut theirs = pair.listener.accept().await.expect("a link is accepted");
        assert_same(theirs.receiver.receive().await.expect("a fresh link delivers").as_ref(), &hello);
        theirs
    };
    soon("the first frame", async { tokio::join!(send, receive) }).await;
}

async fn frames_of_many_sizes_arrive(sides: Sides) {
    // A frame that exactly fills its last piece is a common blind spot. The sizes cover every small size of a piece, and
    // multiples of the round ones. Small frames follow large ones, which they must not overtake.
    let round = (11..=17).map(|power| 1 << power).chain([4_000, 10_000, 60_000, 100_000]);
    let large = [3 << 16, 180_000, 200_000, 1 << 19];
    let sizes: Vec<usize> =
        round.flat_map(|size| [size - 1, size, size + 1]).chain(large).chain(64..=1500).collect();
    let frames = |first: u64| {
        // Sites use all 64 bits of the session.
        let numbers = (first..).map(|number| number | 0xfedc_ba98 << 32);
        numbers.zip(&sizes).map(|(number, size)| page_of_encoded_size(number, *size)).collect()
    };
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    exchange(&mut mine, &mut theirs, frames).await;
    mine.sender.close().await;
    let end = soon("the end", theirs.receiver.receive()).await;
    assert!(!matches!(end, Ok(Some(_))), "a frame arrived after the last one");
}

async fn the_largest_frames_arrive(sides: Sides, largest: usize) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    let frames = |first| {
        (first..).zip([MIB, largest, 64]).map(|(number, size)| page_of_encoded_size(number, size)).collect()
    };
    exchange(&mut mine, &mut theirs, frames).await;
}

async fn large_frames_of_concurrent_links_are_not_mixed(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    let mut links = Vec::new();
    for _ in 0..3 {
        links.push(pair.link().await);
    }
    let exchanges = (1..).zip(&mut links).map(|(link, (mine, theirs))| {
        exchange(mine, theirs, move |first| {
            (0..2).map(|index| page(first + 100 * link + index, 300_000)).collect()
        })
    });
    join_all(exchanges).await;
}

async fn a_new_link_gets_nothing_of_an_old_one(sides: Sides) {
    let mut pair = ListeningPair::open(sides).await;
    for round in 1..=3 {
        let (mut mine, mut theirs) = pair.link().await;
        exchange(&mut mine, &mut theirs, |first| vec![page(first + round, 1000)]).await;
        // These are still in flight, or unread, when the link is dropped.
        for link in [&mut mine, &mut theirs] {
            soon("send", link.sender.send(page(u64::MAX, 1000))).await.expect("the link must stay open");
        }
    }
}

/// A transport whose limit is at the receiver may also break the link.
async fn an_oversized_frame_is_never_cut(sides: Sides, size: usize) {
    let mut pair = ListeningPair::open(sides).await;
    let (mut mine, mut theirs) = pair.link().await;
    let (oversized, next) = (page(1, size), page(2, 10));
    let send = async {
        let error = mine.sender.send(oversized.clone()).await.err();
        let is_refused = error.is_some_and(|error| error.kind() == LinkErrorKind::Protocol);
        let sent = mine.sender.send(next.clone()).await;
        assert!(!is_refused || sent.is_ok(), "the link must remain usable: {sent:?}");
        is_refused
    };
    let receive = async {
        let first = theirs.receiver.receive().await.ok().flatten();
        // Dropping a broken link releases a sender that still waits.
        let link = first.is_some().then_some(theirs);
        (first, link)
    };
    let (is_refused, (first, _link)) =
        soon("an oversized frame", async { tokio::join!(send, receive) }).await;
    if is_refused || first.is_some() {
        assert_same(first.as_ref(), if is_refused { &next } else { &oversized });
    }
}
