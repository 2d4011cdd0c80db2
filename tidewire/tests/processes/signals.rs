//! Claims about a server that is stopped or killed while it takes writes.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use super::load::Stream;
use super::server::Server;
use super::{eventually, now, pause, random, sized, time_limit};

/// Writes, ends the server in some way once enough is acknowledged, starts it again, and checks what was acknowledged.
fn write_and_end(server: &mut Server, stream: &Stream, more: usize, end: impl FnOnce(&mut Server)) {
    let enough = stream.count() + more;
    std::thread::scope(|scope| {
        let writers = stream.start(scope, server);
        eventually("enough writes are acknowledged", 60, || (stream.count() >= enough).then_some(()));
        end(server);
        stream.stop();
        writers.into_iter().for_each(|writer| writer.join().expect("no writer panics"));
    });
    server.start();
    stream.assert_kept(server);
}

#[test]
fn a_server_told_to_stop_under_load_exits_0_and_keeps_what_it_acknowledged() {
    let mut server = Server::new("a");
    let stream = Stream::default();
    server.start();
    for _ in 0..3 {
        write_and_end(&mut server, &stream, 200, |server| {
            let begun = now();
            server.terminate();
            let status = server.ended(time_limit(10).as_secs());
            assert_eq!(status.code(), Some(0), "after {:?}", begun.elapsed());
            println!("stopped in {:?}", begun.elapsed());
        });
    }
    println!("{} writes acknowledged, all kept", stream.count());
}

#[test]
fn a_second_signal_exits_at_once_with_1() {
    let mut server = Server::new("a");
    server.start();
    // A request that never ends keeps the server waiting.
    let mut request = TcpStream::connect(("127.0.0.1", server.http_port())).expect("it listens");
    let head = "PUT /v1/trees/t/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\nExpect: 100-continue\r\n\r\n";
    request.write_all(head.as_bytes()).expect("sent");
    request.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
    let mut status = [0; 12];
    request.read_exact(&mut status).expect("the server asks for the body");
    assert_eq!(&status, b"HTTP/1.1 100");
    request.write_all(b"half").expect("sent");
    server.terminate();
    eventually("it says that it stops", 60, || server.log().contains("stopping").then_some(()));
    pause(100);
    assert!(server.runs(), "nothing held it up:\n{}", server.log());
    let begun = now();
    server.terminate();
    assert_eq!(server.ended(time_limit(5).as_secs()).code(), Some(1), "after {:?}", begun.elapsed());
}

#[test]
fn a_server_killed_under_load_keeps_what_it_acknowledged() {
    let claim = "a_server_killed_under_load_keeps_what_it_acknowledged";
    let (random, rounds) = (random(claim), sized(8, 100));
    let mut server = Server::new("a");
    let stream = Stream::default();
    server.start();
    for _ in 0..rounds {
        write_and_end(&mut server, &stream, 1 + random.below(300) as usize, |server| {
            pause(random.below(20));
            server.kill();
        });
    }
    println!("{rounds} rounds, {} writes acknowledged, all kept", stream.count());
}
