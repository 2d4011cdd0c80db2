//! The settings of the gRPC transport, and its fixed limits with the reason for each.

use std::time::Duration;

use serde::Deserialize;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::limits::{Limits, MAX_RECORD_BYTES_CEILING};

/// The flow-control window of one stream, in bytes. 8 MiB sustains 160 MB/s at a round-trip time of 50 ms.
pub const STREAM_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// The flow-control window of one connection, in bytes. It is the sum of the windows of all its streams, so that a tree
/// that is not being read cannot block another.
pub const CONNECTION_WINDOW_BYTES: u32 = MAX_STREAMS * STREAM_WINDOW_BYTES;
/// The maximum size of an HTTP/2 frame. It is a quarter of a page part, so that large pages need few frame headers.
pub const FRAME_BYTES: u32 = 64 * 1024;
/// The maximum size of the headers of one request. gRPC needs a few hundred bytes.
pub const HEADER_BYTES: u32 = 8 * 1024;
/// The maximum number of concurrent streams on one connection.
pub const MAX_STREAMS: u32 = 8;
/// The maximum number of connections to one URL that wait for their first link to be admitted. More would make a storm
/// of handshakes, and with only one, 1,000 trees would open 125 connections in sequence.
pub(super) const MAX_FRESH_CONNECTIONS: usize = 4;
/// How long an open stream may go without a first frame before other links stop counting on its connection. A new
/// connection also gets twice the time that it took to open, which covers long round trips and busy machines.
pub(super) const FIRST_ANSWER: Duration = Duration::from_secs(1);
/// The maximum number of pending connections, which are those without an admitted link.
///
/// At the limit, the oldest of the younger half is closed to make room for the newest. Clients that are idle or send a
/// `Hello` that is refused therefore cannot lock a peer out.
pub const MAX_STRANGERS: usize = 64;
/// How long a connection may remain without a link, and a stream without its `Hello`. Refused links do not extend it.
pub const HELLO_DEADLINE: Duration = Duration::from_secs(5);
/// The maximum size of a stream's first frame. A `Hello` that knows and forwards 256 names of 63 bytes takes 37 KiB.
pub const HELLO_BYTES: usize = 48 * 1024;
/// The total number of bytes that a connection may send before a peer is admitted on it. This allows a request and a
/// `Hello` on each stream. A connection that sends more is closed.
pub const STRANGER_BUDGET: usize = MAX_STREAMS as usize * (HEADER_BYTES as usize + HELLO_BYTES);
/// The memory that TLS uses for a pending connection: the largest handshake message, and one record in each direction.
const HANDSHAKE_BYTES: usize = 64 * 1024 + 2 * 18 * 1024;
/// The maximum memory that all pending connections together can make this process use.
///
/// Each connection accounts for a handshake, the frame being read, one frame that exceeds its budget, and the bytes
/// that it has sent, whether or not they were read. Space for a message that has not arrived is reserved but not
/// touched.
pub const STRANGER_BYTES: usize =
    MAX_STRANGERS * (HANDSHAKE_BYTES + 2 * FRAME_BYTES as usize + STRANGER_BUDGET);
/// How long a connection may be silent before it is pinged. It is closed if no reply arrives within the same time.
pub const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// The default maximum age of an outgoing TLS connection. Certificates are verified when a new connection is made.
pub const MAX_CONNECTION_AGE: Duration = Duration::from_hours(1);
/// The time limit for connecting to a peer and receiving its response, after the lookup of its name.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a closing listener waits for its links to close cleanly before it aborts them. An outgoing link that was
/// closed and dropped also gets this long to send its last frames.
pub const CLOSE_GRACE: Duration = Duration::from_secs(1);

/// The size of the largest frame that joins a link's compressed stream. Larger ones gain little from earlier frames.
pub(super) const SMALL_FRAME_BYTES: usize = 64 * 1024;
/// The base-2 logarithm of a compressed stream's window. 32 KiB hold about 60 small pages.
pub(super) const STREAM_WINDOW_LOG: u32 = 15;
/// The maximum number of streams that a transport compresses. It also stops offering to decompress at this number. Each
/// end of a stream takes about 300 KiB, which makes 60 MiB in all. Further links send plain frames.
pub(super) const MAX_COMPRESSED_STREAMS: usize = 100;

/// The allowance for the headers of block, group, page and frame in a message, in addition to one record.
const MESSAGE_OVERHEAD: usize = 64 * 1024;
/// The lower bound of the message size limit. Page parts aim at 256 KiB, however small the records are.
const MESSAGE_BYTES_MIN: usize = 1024 * 1024;

/// The settings of the gRPC transport.
///
/// Later versions may add fields, so create it with `..Default::default()`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GrpcConfig {
    /// The host and port to listen on. Port 0 picks a free port. Defaults to `127.0.0.1:7400`.
    pub listen: String,
    /// The size of the largest record of any tree, in bytes, which must fit in one message. Defaults to 1 MiB, and can
    /// be at most 16 MiB.
    ///
    /// Use the same value on all sites that replicate a tree, because a peer with a lower limit refuses larger records.
    pub max_record_bytes: usize,
}

impl Default for GrpcConfig {
    fn default() -> Self {
        Self { listen: "127.0.0.1:7400".into(), max_record_bytes: Limits::default().max_record_bytes }
    }
}

impl GrpcConfig {
    /// Validates the settings and returns them unchanged.
    ///
    /// # Errors
    /// Returns a `Config` error that names the setting, its value and the allowed range.
    pub fn validate(self) -> Result<Self, LinkError> {
        if self.max_record_bytes == 0 || self.max_record_bytes > MAX_RECORD_BYTES_CEILING {
            let (is, most) = (self.max_record_bytes, MAX_RECORD_BYTES_CEILING);
            let message = format!("max_record_bytes is {is}; it must be from 1 to {most}");
            return Err(LinkError::new(LinkErrorKind::Config, message));
        }
        Ok(self)
    }

    /// Returns the maximum size of a message, in either direction.
    pub(super) fn message_bytes(&self) -> usize {
        self.max_record_bytes.max(MESSAGE_BYTES_MIN) + MESSAGE_OVERHEAD
    }
}
