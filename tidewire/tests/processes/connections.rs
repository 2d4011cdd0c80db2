//! Connections on which nothing happens keep nobody out.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use super::server::Server;
use super::{now, time_limit};

/// Files that the server may open; half of them may be connections.
const FILES: usize = 256;

#[test]
fn idle_connections_give_way_and_a_stream_stays() {
    let mut server = Server::new("a");
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -n {FILES}; exec \"$0\" serve -c \"$1\"")]);
    command.arg(env!("CARGO_BIN_EXE_tidewire")).arg(server.config());
    server.start_with(command);
    let connect = |request: &[u8]| {
        let mut stream = TcpStream::connect(("127.0.0.1", server.http_port())).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
        stream.write_all(request).expect("sent");
        stream
    };
    let mut watch = connect(b"GET /v1/trees/t/changes HTTP/1.1\r\nHost: localhost\r\n\r\n");
    assert!(watch.read(&mut [0; 4096]).expect("a head") > 0);
    let asked = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let upload = b"PUT /v1/trees/t/keys/u HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nbegun";
    for first in [&b""[..], asked, b"GET /heal", upload] {
        let mut idle = Vec::new();
        for _ in 0..FILES {
            let mut stream = connect(first);
            if first.ends_with(b"\r\n\r\n") {
                assert!(stream.read(&mut [0; 4096]).expect("an answer") > 0);
            }
            idle.push(stream);
        }
        let begun = now();
        // The client would give up before the server has timed out two rounds of connections without a request.
        assert!(server.api().wrote("k", "v"));
        // An upload may pause for a second, and there are two for each place.
        let most = time_limit(if first == upload { 5 } else { 2 });
        assert!(begun.elapsed() < most, "{first:?}: {:?}", begun.elapsed());
    }
    let mut said = Vec::new();
    while !String::from_utf8_lossy(&said).contains("\"key\":\"k\"") {
        let mut piece = [0; 4096];
        let length = watch.read(&mut piece).expect("the stream goes on");
        assert!(length > 0, "the stream has ended");
        said.extend_from_slice(&piece[..length]);
    }
}
