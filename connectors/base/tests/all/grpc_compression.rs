//! Tests the compression of small frames over gRPC, through a proxy on the loopback interface that counts bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures::FutureExt;
use tidewire_core::error::LinkErrorKind;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{Link, Listener, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::grpc::{PROCESS, hello, joined, page, target, transport};

const ROWS: usize = 50;
const ROW_BYTES: usize = 400;

/// A page that resembles the others, but repeats little within itself.
fn row(number: usize) -> Frame {
    let block: Vec<u8> = (0..ROW_BYTES).map(|at| (at * at / 7 + at) as u8).collect();
    page(number as u64, block.into())
}

/// What the proxy does to the HTTP/2 frames of a link.
#[derive(Clone, Copy, PartialEq)]
enum Fault {
    None,
    /// Hides the offers in the headers, so that each end sees a peer of an older release.
    NoOffers,
    /// Breaks the magic number of a zstd stream.
    DamagedStream,
}

/// Passes HTTP/2 frames on after a preface of this length, and counts the bytes of their data.
async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    preface: usize,
    fault: Fault,
    count: Arc<AtomicUsize>,
) -> std::io::Result<()> {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    let mut preface = vec![0; preface];
    from.read_exact(&mut preface).await?;
    to.write_all(&preface).await?;
    loop {
        let mut head = [0; 9];
        from.read_exact(&mut head).await?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        from.read_exact(&mut payload).await?;
        if head[3] == DATA {
            count.fetch_add(payload.len(), Ordering::Relaxed);
        }
        if (head[3], fault) == (HEADERS, Fault::NoOffers) {
            hide_offer(&mut payload);
        }
        if (head[3], fault) == (DATA, Fault::DamagedStream)
            && let Some(at) = payload.windows(4).position(|bytes| bytes == [0x28, 0xb5, 0x2f, 0xfd])
        {
            payload[at] = 0;
        }
        to.write_all(&[&head[..], &payload[..]].concat()).await?;
    }
}

/// Turns the name `tidewire-accept-frames` into `ttdewire-accept-frames`, in HPACK's Huffman code.
fn hide_offer(headers: &mut [u8]) {
    if let Some(at) = headers.windows(4).position(|bytes| bytes == [0x49, 0xa4, 0x2f, 0x83]) {
        headers[at..at + 2].copy_from_slice(&[0x4a, 0x64]);
    }
}

/// A link after its handshake. Index 0 is the dialling end.
struct CountedLink {
    ends: [Link; 2],
    sent: [Arc<AtomicUsize>; 2],
    _listener: Box<dyn Listener>,
    _proxy: JoinSet<()>,
}

impl CountedLink {
    async fn open(fault: Fault) -> Self {
        let mut listener = transport().listen().await.unwrap();
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (through, address) = (port.local_addr().unwrap().to_string(), listener.address());
        let sent: [Arc<AtomicUsize>; 2] = Default::default();
        let ([up, down], mut proxy) = (sent.clone(), JoinSet::new());
        proxy.spawn(async move {
            let (client, server) =
                (port.accept().await.unwrap().0, TcpStream::connect(address).await.unwrap());
            client.set_nodelay(true).unwrap();
            server.set_nodelay(true).unwrap();
            let ((from, to), (back, out)) = (client.into_split(), server.into_split());
            let _closed = tokio::join!(pass(from, out, 24, fault, up), pass(back, to, 0, fault, down));
        });
        let (mut mine, mut theirs) = joined(&through, &mut *listener).await;
        theirs.sender.send(hello()).await.unwrap();
        mine.receiver.receive().await.unwrap();
        Self { ends: [mine, theirs], sent, _listener: listener, _proxy: proxy }
    }

    async fn carry(&mut self, from: usize, frame: Frame) {
        self.ends[from].sender.send(frame.clone()).await.unwrap();
        assert_eq!(self.ends[1 - from].receiver.receive().await.unwrap(), Some(frame));
    }

    /// Sends rows from one end, and checks whether they shrink on the wire.
    async fn expect_rows(&mut self, from: usize, are_compressed: bool) {
        let before = self.sent[from].load(Ordering::Relaxed);
        for number in 0..ROWS {
            self.carry(from, row(number)).await;
        }
        let each = (self.sent[from].load(Ordering::Relaxed) - before) / ROWS;
        assert!(if are_compressed { each < ROW_BYTES / 8 } else { each > ROW_BYTES }, "{each} bytes a row");
    }
}

#[tokio::test]
async fn either_end_switches_compression_and_the_other_answers_in_kind() {
    let _shared = PROCESS.read().await;
    for (chooser, follower) in [(0, 1), (1, 0)] {
        let mut link = CountedLink::open(Fault::None).await;
        link.expect_rows(chooser, false).await;
        for on in [true, true, false, true] {
            assert_eq!(link.ends[chooser].receiver.compress_small_frames(on), on);
            link.expect_rows(chooser, on).await;
            // A large frame is plain, and changes neither the stream nor the answers.
            link.carry(chooser, page(1, Bytes::from(vec![7; 100_000]))).await;
            link.expect_rows(follower, on).await;
        }
    }
}

#[tokio::test]
async fn ends_that_see_no_offer_send_plain_frames() {
    let _shared = PROCESS.read().await;
    let mut link = CountedLink::open(Fault::NoOffers).await;
    for end in 0..2 {
        assert!(!link.ends[end].receiver.compress_small_frames(true));
        link.expect_rows(end, false).await;
    }
}

#[tokio::test]
async fn a_cancelled_send_leaves_the_stream_intact() {
    let _shared = PROCESS.read().await;
    let mut link = CountedLink::open(Fault::None).await;
    let [mine, theirs] = &mut link.ends;
    assert!(mine.receiver.compress_small_frames(true));
    for number in 0..ROWS {
        mine.sender.send(row(number)).await.unwrap();
        // The connection's task has not run since, so the queue is full.
        assert!(mine.sender.send(row(number + 1)).now_or_never().is_none());
        assert_eq!(theirs.receiver.receive().await.unwrap(), Some(row(number)));
    }
}

#[tokio::test]
async fn a_damaged_stream_is_a_protocol_error() {
    let _shared = PROCESS.read().await;
    for from in 0..2 {
        let mut link = CountedLink::open(Fault::DamagedStream).await;
        assert!(link.ends[from].receiver.compress_small_frames(true));
        link.ends[from].sender.send(row(1)).await.unwrap();
        let error = link.ends[1 - from].receiver.receive().await.unwrap_err();
        assert_eq!(error.kind(), LinkErrorKind::Protocol, "{error}");
        assert!(error.to_string().contains("compressed frame"), "{error}");
    }
}

#[tokio::test]
async fn a_client_that_is_not_admitted_may_not_compress() {
    let _shared = PROCESS.read().await;
    let mut listener = transport().listen().await.unwrap();
    let mut mine = transport().dial(&target(&listener.address())).await.unwrap();
    assert!(mine.receiver.compress_small_frames(true));
    mine.sender.send(hello()).await.unwrap();
    mine.sender.send(row(1)).await.unwrap();
    let mut theirs = listener.accept().await.unwrap();
    assert_eq!(theirs.receiver.receive().await.unwrap(), Some(hello()));
    // A session that refuses a client closes its sender, so that reading on does not admit it.
    theirs.sender.close().await;
    let error = theirs.receiver.receive().await.unwrap_err();
    assert_eq!(error.kind(), LinkErrorKind::Protocol, "{error}");
    assert!(error.to_string().contains("not been admitted"), "{error}");
}
