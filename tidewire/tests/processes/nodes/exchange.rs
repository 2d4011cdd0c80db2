//! [`Exchange`]: one HTTP request, written by hand so that a test controls its headers and its timing.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::processes::server::Server;

/// A request that has been sent on a connection of its own.
pub(super) struct Exchange {
    stream: TcpStream,
    received: String,
}

impl Exchange {
    /// Sends a request such as `GET /healthz`. `headers` are whole lines, and may replace the `Host`.
    pub(super) fn start(node: &Server, request: &str, headers: &[&str], body: &str) -> Self {
        let mut head = format!("{request} HTTP/1.1\r\nConnection: close\r\n");
        let has = |name: &str| headers.iter().any(|header| header.starts_with(name));
        if !has("Host:") {
            head += &format!("Host: 127.0.0.1:{}\r\n", node.http_port());
        }
        if !has("Transfer-Encoding:") {
            head += &format!("Content-Length: {}\r\n", body.len());
        }
        for header in headers {
            head += &format!("{header}\r\n");
        }
        let mut stream = TcpStream::connect(("127.0.0.1", node.http_port())).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
        stream.write_all(format!("{head}\r\n{body}").as_bytes()).expect("sent");
        Self { stream, received: String::new() }
    }

    /// Reads until the response contains `text`.
    pub(super) fn read_until(&mut self, text: &str) {
        let mut buffer = [0; 4096];
        while !self.received.contains(text) {
            let length = self.stream.read(&mut buffer).expect("more of the response");
            assert!(length > 0, "the response ended without {text}: {}", self.received);
            self.received += &String::from_utf8_lossy(&buffer[..length]);
        }
    }

    /// Reads until the server closes the connection.
    pub(super) fn finish(mut self) -> Reply {
        self.stream.read_to_string(&mut self.received).expect("the server closes the connection");
        let (head, body) = self.received.split_once("\r\n\r\n").expect("a response");
        Reply { status: head[9..12].parse().expect("a status"), head: head.to_owned(), body: body.to_owned() }
    }
}

#[derive(Debug)]
pub(super) struct Reply {
    pub(super) status: u16,
    head: String,
    pub(super) body: String,
}

impl Reply {
    /// Returns a header, whose name must be in lower case.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// Checks the status, and that the headers or the body contain `text`.
    #[track_caller]
    pub(super) fn check(self, status: u16, text: &str) -> Self {
        assert!(
            self.status == status && (self.head.contains(text) || self.body.contains(text)),
            "expected {status} with {text}, got {self:?}"
        );
        self
    }
}

/// Sends a request and reads its response.
pub(super) fn call(node: &Server, request: &str, headers: &[&str], body: &str) -> Reply {
    Exchange::start(node, request, headers, body).finish()
}
