//! Tests of what the transport suite cannot see: invalid bytes, the limits on callers, and slow streams.

use futures::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::driver::PREAMBLE;
use super::test_network::PipeTransport;
use super::*;
use crate::id::ClusterId;
use crate::transport::conformance::hello;
use crate::transport::payloads::page;
use crate::transport::{DialTarget, Transport};

fn target() -> DialTarget {
    DialTarget { peer: ClusterId::new("far").unwrap(), url: "pipe".to_owned() }
}

/// Returns an incoming link whose caller has sent `bytes`.
async fn caller_sends(bytes: &[&[u8]]) -> (Link, DuplexStream) {
    let (mut near, far) = duplex(1024 * 1024);
    near.write_all(&bytes.concat()).await.unwrap();
    (StreamLinks::new().incoming(far, "the caller"), near)
}

#[tokio::test(start_paused = true)]
async fn invalid_bytes_from_a_caller_are_protocol_errors() {
    let too_large = u32::try_from(CALLER_BYTES + 1).unwrap().to_be_bytes();
    let cases: [(&[&[u8]], &str); 3] = [
        (&[b"GET / HTTP/1.1\r\n"], "is not a Tidewire site"),
        (&[PREAMBLE, &too_large], "the limit is 65536"),
        (&[PREAMBLE, &[0, 0, 0, 2, 0xff, 0xff]], "invalid frame"),
    ];
    for (bytes, expected) in cases {
        let (mut link, _caller) = caller_sends(bytes).await;
        let error = link.receiver.receive().await.unwrap_err();
        assert!(error.kind() == LinkErrorKind::Protocol && error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_ends_within_a_frame_is_broken_and_not_closed() {
    let (mut link, caller) = caller_sends(&[PREAMBLE, &[0, 0, 0, 9, 8]]).await;
    drop(caller);
    assert_eq!(link.receiver.receive().await.unwrap_err().kind(), LinkErrorKind::Unreachable);
}

#[tokio::test(start_paused = true)]
async fn a_dial_reports_a_different_program() {
    let (near, mut far) = duplex(1024);
    far.write_all(b"SSH-2.0-OpenSSH\r\n").await.unwrap();
    let error = StreamLinks::new().dial("there", async { Ok(near) }).await.unwrap_err();
    assert!(error.kind() == LinkErrorKind::Protocol && error.to_string().contains("SSH-2.0-"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_oversized_frame_is_refused_and_the_link_remains_usable() {
    let (links, (near, far)) = (StreamLinks::new(), duplex(64 * 1024));
    let mut incoming = links.incoming(far, "near");
    let mut outgoing = links.dial("far", async { Ok(near) }).await.unwrap();
    let error = outgoing.sender.send(page(1, MAX_FRAME_BYTES)).await.unwrap_err();
    assert_eq!(error.kind(), LinkErrorKind::Protocol);
    outgoing.sender.send(hello()).await.unwrap();
    outgoing.sender.send(page(2, MAX_RECORD_BYTES_CEILING)).await.unwrap();
    assert_eq!(incoming.receiver.receive().await.unwrap(), Some(hello()));
    let early = timeout(Duration::from_secs(1), incoming.receiver.receive()).await;
    assert!(early.is_err(), "a large frame is not read before the caller is admitted");
    incoming.receiver.admitted();
    assert_eq!(incoming.receiver.receive().await.unwrap().unwrap().session, 2);
}

/// Admits every caller that sends a frame, as the applier does.
fn admit_callers(tasks: &Tasks, mut listener: Box<dyn Listener>) {
    let sessions = tasks.clone();
    tasks.spawn("accepting", async move {
        while let Ok(mut link) = listener.accept().await {
            sessions.spawn("session", async move {
                while let Ok(Some(frame)) = link.receiver.receive().await {
                    link.receiver.admitted();
                    link.sender.send(frame).await.unwrap();
                }
            });
        }
    });
}

async fn is_admitted(transport: &PipeTransport) -> bool {
    let mut link = transport.dial(&target()).await.unwrap();
    link.sender.send(hello()).await.is_ok() && matches!(link.receiver.receive().await, Ok(Some(_)))
}

#[tokio::test(start_paused = true)]
async fn a_listener_that_keeps_failing_ends_and_leaves_its_links_running() {
    let (links, (near, far)) = (StreamLinks::new(), duplex(4096));
    let mut listener = links.listener("here", parking_lot::Mutex::new(Some(far)), |socket| async move {
        let stream = socket.lock().take().ok_or_else(|| io::Error::other("too many open files"))?;
        Ok((stream, "a caller".to_owned()))
    });
    let mut outgoing = links.dial("here", async { Ok(near) }).await.unwrap();
    let mut incoming = listener.accept().await.unwrap();
    let error = listener.accept().await.unwrap_err();
    assert!(error.to_string().contains("too many open files"), "{error}");
    listener.close().await;
    drop(listener);
    outgoing.sender.send(hello()).await.unwrap();
    assert_eq!(incoming.receiver.receive().await.unwrap(), Some(hello()));
}

#[tokio::test(start_paused = true)]
async fn silent_callers_are_limited_and_do_not_lock_a_peer_out() {
    let (transport, tasks) = (PipeTransport::default(), Tasks::new(Threads::Spawn));
    admit_callers(&tasks, transport.listen().await.unwrap());
    let _silent: Vec<_> = (0..200).map(|_| transport.connect("pipe").unwrap()).collect();
    assert!(is_admitted(&transport).await);
    assert_eq!(transport.links.unknown_connections(), MAX_PENDING_CALLERS - 1);
    sleep(ADMISSION_TIMEOUT * 2).await;
    assert_eq!(transport.links.unknown_connections(), 0);
    tasks.abort_and_join().await;
}

#[tokio::test(start_paused = true)]
async fn a_peer_may_dial_more_links_at_once_than_there_may_be_pending_callers() {
    let (transport, tasks) = (PipeTransport::default(), Tasks::new(Threads::Spawn));
    admit_callers(&tasks, transport.listen().await.unwrap());
    let admitted = join_all((0..300).map(|_| is_admitted(&transport))).await;
    assert_eq!(admitted, [true; 300]);
    tasks.abort_and_join().await;
}

/// Returns the ends of a stream that delays all bytes by half of `round_trip`.
fn slow_stream(tasks: &Tasks, round_trip: Duration) -> (DuplexStream, DuplexStream) {
    let ((near, near_relay), (far, far_relay)) = (duplex(4096), duplex(4096));
    let ((near_in, near_out), (far_in, far_out)) =
        (tokio::io::split(near_relay), tokio::io::split(far_relay));
    for (mut from, mut to) in [(near_in, far_out), (far_in, near_out)] {
        let (queue, mut in_flight) = mpsc::channel(1024);
        tasks.spawn("reading", async move {
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = from.read(&mut buffer).await {
                queue.send((Instant::now() + round_trip / 2, buffer[..count].to_vec())).await.unwrap();
            }
        });
        tasks.spawn("writing", async move {
            while let Some((due, bytes)) = in_flight.recv().await {
                sleep_until(due).await;
                let _closed = to.write_all(&bytes).await;
            }
        });
    }
    (near, far)
}

#[tokio::test(start_paused = true)]
async fn the_timeouts_follow_the_round_trip() {
    for round_trip in [Duration::from_secs(8), Duration::from_secs(60)] {
        let (links, tasks) = (StreamLinks::with_round_trip(round_trip), Tasks::new(Threads::Spawn));
        let (near, far) = slow_stream(&tasks, round_trip);
        let connect = async {
            sleep(round_trip).await;
            Ok(near)
        };
        let mut incoming = links.incoming(far, "near");
        let mut outgoing = links.dial("far", connect).await.unwrap();
        outgoing.sender.send(hello()).await.unwrap();
        assert_eq!(incoming.receiver.receive().await.unwrap(), Some(hello()));
        incoming.receiver.admitted();

        sleep(Duration::from_secs(3_600)).await;
        incoming.sender.send(page(1, 100_000)).await.unwrap();
        incoming.sender.close().await;
        drop(incoming);
        assert_eq!(outgoing.receiver.receive().await.unwrap(), Some(page(1, 100_000)));
        assert_eq!(outgoing.receiver.receive().await.unwrap(), None);
    }
}
