//! [`ReplicationConnection`]: the message framing and the simple queries of PostgreSQL's protocol.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use futures::FutureExt as _;
use postgres_protocol::message::frontend;
use tidewire_source::SourceError;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};

use super::oversized::OversizedMessage;
use super::{server_error, timed_out};

/// The tag and the length in front of each message.
const HEADER_BYTES: usize = 5;
const READ_BYTES: usize = 128 * 1024;

pub(super) const AUTHENTICATION: u8 = b'R';
pub(super) const COPY_BOTH_RESPONSE: u8 = b'W';
pub(super) const COPY_DATA: u8 = b'd';
pub(super) const COPY_DONE: u8 = b'c';
pub(super) const COPY_OUT_RESPONSE: u8 = b'H';
pub(super) const ERROR_RESPONSE: u8 = b'E';
pub(super) const PARAMETER_STATUS: u8 = b'S';
pub(super) const READY_FOR_QUERY: u8 = b'Z';
const DATA_ROW: u8 = b'D';
pub(super) const NOTICE_RESPONSE: u8 = b'N';

/// A TCP, Unix or TLS stream.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> Socket for S {}

/// A connection whose two directions can be used concurrently. Dropping it closes the socket.
pub(super) struct ReplicationConnection {
    pub(super) reader: MessageReader,
    pub(super) writer: MessageWriter,
}

impl ReplicationConnection {
    pub(super) fn new(socket: Box<dyn Socket>, max_message: usize) -> Self {
        let (reader, writer) = tokio::io::split(socket);
        let buffer = BytesMut::new();
        let reader = MessageReader {
            socket: reader,
            buffer,
            max_message,
            timeout: None,
            is_stream: false,
            has_undecodable_change: false,
        };
        Self { reader, writer: MessageWriter(writer) }
    }

    /// Runs a command, and returns the fields of its last row. A null is returned as an empty string.
    pub(super) async fn query(&mut self, sql: &str) -> Result<Vec<String>, SourceError> {
        self.writer.send(|buffer| frontend::query(sql, buffer)).await?;
        self.finish_command().await
    }

    /// Like [`query`](Self::query), but returns the server's message if it refuses the command.
    pub(super) async fn try_query(&mut self, sql: &str) -> Result<Result<Vec<String>, String>, SourceError> {
        self.writer.send(|buffer| frontend::query(sql, buffer)).await?;
        let mut result = Ok(Vec::new());
        loop {
            match self.reader.next_raw().await? {
                (READY_FOR_QUERY, _) => return Ok(result),
                (DATA_ROW, body) => result = Ok(parse_data_row(&body)?),
                (ERROR_RESPONSE, body) => {
                    let (code, message) = parse_error(&body);
                    // A lack of resources, a cancellation and a shutdown are no refusals.
                    if code.starts_with("53") || code.starts_with("57") {
                        return Err(server_error(&code, &message));
                    }
                    result = Err(message);
                }
                _ => {}
            }
        }
    }

    /// Starts a command, and waits for the message with the tag `response`.
    pub(super) async fn start_copy(&mut self, sql: &str, response: u8) -> Result<(), SourceError> {
        self.writer.send(|buffer| frontend::query(sql, buffer)).await?;
        self.reader.is_stream = response == COPY_BOTH_RESPONSE;
        if self.reader.next().await?.0 == response { Ok(()) } else { Err(malformed()) }
    }

    /// Reads the remaining responses to the current command, and returns the fields of its last row.
    pub(super) async fn finish_command(&mut self) -> Result<Vec<String>, SourceError> {
        let mut row = Vec::new();
        loop {
            match self.reader.next().await? {
                (READY_FOR_QUERY, _) => return Ok(row),
                (DATA_ROW, body) => row = parse_data_row(&body)?,
                _ => {}
            }
        }
    }
}

fn parse_data_row(body: &[u8]) -> Result<Vec<String>, SourceError> {
    let mut cursor = Cursor(body);
    (0..cursor.u16()?)
        .map(|_| match cursor.u32()? {
            u32::MAX => Ok(String::new()),
            // The server does not convert the contents of a history file to UTF-8.
            length => Ok(String::from_utf8_lossy(cursor.take(length as usize)?).into_owned()),
        })
        .collect()
}

/// The receiving half of a connection.
pub(super) struct MessageReader {
    socket: ReadHalf<Box<dyn Socket>>,
    buffer: BytesMut,
    /// Longer messages are shortened while they are read, because a row can have a gigabyte.
    max_message: usize,
    /// How long the server may stay silent.
    pub(super) timeout: Option<Duration>,
    /// Whether the data is a replication stream, and not the rows of a copy.
    pub(super) is_stream: bool,
    /// Whether the server has reported a change that it can never decode.
    pub(super) has_undecodable_change: bool,
}

impl MessageReader {
    /// Returns the body of the next message if it is data and has arrived completely, as nearly all of a backlog have.
    pub(super) fn buffered_data(&mut self) -> Option<Bytes> {
        let ([tag, length @ ..], rest) = self.buffer.split_first_chunk::<HEADER_BYTES>()?;
        let length = (u32::from_be_bytes(*length) as usize).checked_sub(4)?;
        if *tag != COPY_DATA || length > rest.len() {
            return None;
        }
        self.buffer.advance(HEADER_BYTES);
        Some(self.buffer.split_to(length).freeze())
    }

    /// Returns whether the start of another message has arrived, without waiting for it.
    pub(super) fn has_input(&mut self) -> Result<bool, SourceError> {
        Ok(self.fill_to(HEADER_BYTES).now_or_never().transpose()?.is_some())
    }

    /// Returns the tag and body of the next message. Notices are skipped, and an error response becomes an error.
    pub(super) async fn next(&mut self) -> Result<(u8, Bytes), SourceError> {
        loop {
            match self.next_raw().await? {
                (NOTICE_RESPONSE | PARAMETER_STATUS, _) => {}
                (ERROR_RESPONSE, body) => {
                    let (code, message) = parse_error(&body);
                    self.has_undecodable_change = super::is_undecodable(&code);
                    return Err(server_error(&code, &message));
                }
                message => return Ok(message),
            }
        }
    }

    /// Returns the tag and body of the next message of any kind.
    pub(super) async fn next_raw(&mut self) -> Result<(u8, Bytes), SourceError> {
        loop {
            self.fill_to(HEADER_BYTES).await?;
            let tag = self.buffer[0];
            let length = (Cursor(&self.buffer[1..]).u32()? as usize).checked_sub(4).ok_or_else(malformed)?;
            self.buffer.advance(HEADER_BYTES);
            if length <= self.max_message {
                return Ok((tag, self.take(length).await?));
            }
            if tag != COPY_DATA {
                return Err(malformed());
            }
            let (is_stream, row_bytes) = (self.is_stream, self.max_message / 2);
            let message = OversizedMessage { reader: self, remaining: length };
            if !is_stream {
                return Ok((tag, Box::pin(message.shorten_line()).await?));
            }
            if let Some(change) = Box::pin(message.shorten_change(row_bytes)).await? {
                return Ok((tag, change));
            }
        }
    }

    /// Returns the next `length` bytes.
    pub(super) async fn take(&mut self, length: usize) -> Result<Bytes, SourceError> {
        self.fill_to(length).await?;
        Ok(self.buffer.split_to(length).freeze())
    }

    async fn fill_to(&mut self, wanted: usize) -> Result<(), SourceError> {
        while self.buffer.len() < wanted {
            self.fill(wanted).await?;
        }
        Ok(())
    }

    /// Reads once from the socket, with room for at least `wanted` bytes in the buffer.
    async fn fill(&mut self, wanted: usize) -> Result<(), SourceError> {
        self.buffer.reserve((wanted - self.buffer.len()).max(READ_BYTES));
        let read = self.socket.read_buf(&mut self.buffer);
        let result = match self.timeout {
            Some(timeout) => tokio::time::timeout(timeout, read).await.map_err(|_| timed_out(timeout))?,
            None => read.await,
        };
        match result.map_err(broken)? {
            0 => Err(SourceError::retry("PostgreSQL closed the replication connection")),
            _ => Ok(()),
        }
    }
}

/// Returns the SQLSTATE and the message of an error response. Its detail is left out, because it may quote a row.
pub(super) fn parse_error(body: &[u8]) -> (String, String) {
    let field = |tag: u8| {
        let value = body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[tag]));
        String::from_utf8_lossy(value.unwrap_or_default()).into_owned()
    };
    (field(b'C'), field(b'M'))
}

/// The sending half of a connection.
pub(super) struct MessageWriter(WriteHalf<Box<dyn Socket>>);

impl MessageWriter {
    /// Sends the message that `encode` writes.
    pub(super) async fn send(
        &mut self,
        encode: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> Result<(), SourceError> {
        let mut buffer = BytesMut::new();
        encode(&mut buffer).map_err(broken)?;
        self.0.write_all(&buffer).await.map_err(broken)?;
        self.0.flush().await.map_err(broken)
    }
}

pub(super) fn broken(error: io::Error) -> SourceError {
    SourceError::retry(format!("the replication connection to PostgreSQL failed: {error}"))
}

pub(super) fn malformed() -> SourceError {
    SourceError::retry("PostgreSQL sent an unexpected or malformed message")
}

/// The server converts all text to UTF-8, and reports an error if it cannot.
pub(super) fn text(bytes: &[u8]) -> Result<&str, SourceError> {
    std::str::from_utf8(bytes).map_err(|_| malformed())
}

/// Reads the big-endian fields of a message.
pub(super) struct Cursor<'a>(pub(super) &'a [u8]);

impl<'a> Cursor<'a> {
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], SourceError> {
        self.0.split_off(..length).ok_or_else(malformed)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], SourceError> {
        self.take(N)?.try_into().map_err(|_| malformed())
    }

    pub(super) fn u8(&mut self) -> Result<u8, SourceError> {
        self.array().map(u8::from_be_bytes)
    }

    pub(super) fn u16(&mut self) -> Result<u16, SourceError> {
        self.array().map(u16::from_be_bytes)
    }

    pub(super) fn u32(&mut self) -> Result<u32, SourceError> {
        self.array().map(u32::from_be_bytes)
    }

    pub(super) fn u64(&mut self) -> Result<u64, SourceError> {
        self.array().map(u64::from_be_bytes)
    }

    /// Reads a string that ends with a zero byte.
    pub(super) fn string(&mut self) -> Result<&'a str, SourceError> {
        text(self.terminated()?)
    }

    /// Reads the bytes up to a zero byte.
    pub(super) fn terminated(&mut self) -> Result<&'a [u8], SourceError> {
        let length = self.0.iter().position(|byte| *byte == 0).ok_or_else(malformed)?;
        Ok(&self.take(length + 1)?[..length])
    }
}
