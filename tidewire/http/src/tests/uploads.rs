//! Tests clients that send their request slowly or stall.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use tidewire_core::tasks::Threads;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use super::harness::{Parts, Served};

/// A batch as large as can be, of which only this much comes.
fn begin(server: &Served, bytes: usize) -> TcpStream {
    let mut stream = server.connect();
    let most = server.parts.config.max_batch_bytes;
    let head =
        format!("POST /v1/trees/orders/batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: {most}\r\n\r\n");
    stream.write_all(head.as_bytes()).expect("sent");
    stream.write_all(&vec![b' '; bytes]).expect("sent");
    stream
}

fn large_batch() -> String {
    " ".repeat(1024 * 1024) + r#"{"ops":[{"op":"set","key":"k","value":"v"}]}"#
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_that_claim_much_and_send_little_keep_nobody_out() {
    let server = Served::start().await;
    let idle: Vec<_> = (0..200).map(|at| begin(&server, at % 2)).collect();
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(server.put("k", b"v").status, 200);
    assert_eq!(server.post_batch(&large_batch()).status, 200);
    drop(idle);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_bodies_over_the_budget_of_all_are_429_and_small_ones_are_taken() {
    let server = Served::start().await;
    let most = server.parts.config.max_batch_bytes;
    let large: Vec<_> = (0..64 * 1024 * 1024 / most).map(|_| begin(&server, most - 1)).collect();
    tokio::time::sleep(Duration::from_millis(500)).await;
    let answer = server.post_batch(&large_batch());
    answer.refused(429, "busy");
    assert_eq!(answer.header("Retry-After"), Some("1"));
    assert_eq!(server.put("k", &[7; 10_000]).status, 200);
    assert_eq!(server.get("/healthz").status, 200);
    drop(large);
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let answer = server.post_batch(&large_batch());
        if answer.status == 200 {
            break;
        }
        answer.refused(429, "busy");
        assert!(Instant::now() < deadline, "the closed uploads never return their part of the budget");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_upload_that_stops_is_given_up_and_one_that_is_slow_is_not() {
    let server = Parts::new(Threads::Inline).await.serve().await;
    let put = |length: usize| {
        format!("PUT /v1/trees/orders/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n")
    };
    for pieces in [0, 3] {
        let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("it listens");
        stream.write_all(put(100).as_bytes()).await.expect("sent");
        for _ in 0..pieces {
            stream.write_all(b"x").await.expect("sent");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let began = Instant::now();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("an answer");
        assert!(answer.starts_with("HTTP/1.1 408 ") && answer.contains("\"invalid\""), "{answer}");
        assert!((8..13).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
    }
    let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("it listens");
    stream.write_all(put(100).as_bytes()).await.expect("sent");
    for _ in 0..100 {
        tokio::time::sleep(Duration::from_secs(5)).await;
        stream.write_all(b"x").await.expect("sent");
    }
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.expect("an answer");
    assert_eq!(&start, b"HTTP/1.1 200");
    assert_eq!(server.parts.tree.get("k").expect("written").value.len(), 100);
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_large_upload_that_trickles_gives_its_part_of_the_budget_back() {
    let server = Parts::new(Threads::Inline).await.serve().await;
    for (every, taken) in [(Duration::from_secs(5), false), (Duration::from_millis(1), true)] {
        let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("it listens");
        let head = "PUT /v1/trees/orders/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 25000\r\n\r\n";
        stream.write_all(head.as_bytes()).await.expect("sent");
        stream.write_all(&[b'x'; 20_000]).await.expect("sent");
        let begun = Instant::now();
        let mut start = [0; 12];
        for _ in 0..5_000 {
            if tokio::time::timeout(every, stream.peek(&mut start)).await.is_ok() {
                break;
            }
            stream.write_all(b"x").await.expect("it still waits");
        }
        assert!(begun.elapsed() < Duration::from_secs(60));
        stream.read_exact(&mut start).await.expect("an answer");
        assert_eq!(&start, if taken { b"HTTP/1.1 200" } else { b"HTTP/1.1 408" });
    }
    server.stop().await;
}
