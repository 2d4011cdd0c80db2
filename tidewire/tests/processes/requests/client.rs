//! Sends a request as it is made, and reads its answer.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use flate2::read::MultiGzDecoder;

use super::making::Call;
use crate::processes::now;

#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    /// Of a stream, nothing.
    pub(super) body: Vec<u8>,
    pub(super) took: Duration,
}

/// One request on a connection of its own.
pub(super) fn ask(port: u16, call: &Call) -> Answer {
    let begun = now();
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(50))).expect("a timeout");
    // By HTTP/1.0, so that the answer ends with the connection.
    let mut request = format!("{} {} HTTP/1.0\r\nHost: localhost\r\n", call.method, call.target);
    for (name, value) in &call.headers {
        request += &format!("{name}: {value}\r\n");
    }
    request += &format!("Content-Length: {}\r\n\r\n", call.body.len());
    // It may answer, and close, before it has read all.
    let _sent = stream.write_all(&[request.as_bytes(), &call.body].concat());
    let mut answer = Vec::new();
    let mut piece = [0; 16 * 1024];
    let end = loop {
        let length = stream.read(&mut piece);
        assert!(length.is_ok(), "no answer to {call}: {length:?}");
        let length = length.unwrap_or_default();
        answer.extend_from_slice(&piece[..length]);
        if let Some(end) = answer.windows(4).position(|four| four == b"\r\n\r\n") {
            break end;
        }
        assert!(length > 0, "half an answer to {call}: {}", String::from_utf8_lossy(&answer));
    };
    let head = String::from_utf8_lossy(&answer[..end]).to_lowercase();
    let mut body = answer.split_off(end + 4);
    if !["x-ndjson", "event-stream"].iter().any(|endless| head.contains(endless)) {
        // A reset behind the last byte is an end, too.
        let _end = stream.read_to_end(&mut body);
    }
    if head.contains("content-encoding: gzip") && !body.is_empty() {
        let mut unpacked = Vec::new();
        // Of a stream there is a beginning alone.
        let _end = MultiGzDecoder::new(&body[..]).read_to_end(&mut unpacked);
        body = unpacked;
    }
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    Answer { status: status.expect("a status"), body, took: begun.elapsed() }
}
