//! A client that sends prepared requests. It shares its thread with the server, so it does as little as possible.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Result;

/// How long all replies of one [`Client::run`] may take.
const REPLY_TIME: Duration = Duration::from_secs(10);

/// The bytes that a connection sends at once, and the start and the end of the reply that it must get.
#[derive(Default)]
pub(super) struct Exchange {
    pub(super) request: Vec<u8>,
    pub(super) reply_start: Vec<u8>,
    pub(super) reply_end: Vec<u8>,
}

pub(super) struct Client {
    connections: Vec<TcpStream>,
    reply: Vec<u8>,
}

impl Client {
    pub(super) async fn connect(address: SocketAddr, count: usize) -> Result<Self> {
        let mut connections = Vec::new();
        for _ in 0..count {
            let connection = TcpStream::connect(address).await?;
            connection.set_nodelay(true)?;
            connections.push(connection);
        }
        Ok(Self { connections, reply: Vec::with_capacity(64 * 1024) })
    }

    /// Sends one exchange on each connection, reads the replies, and continues with the next ones.
    pub(super) async fn run(&mut self, exchanges: &[Exchange]) -> Result<()> {
        match tokio::time::timeout(REPLY_TIME, self.run_rounds(exchanges)).await {
            Ok(result) => result,
            Err(_) => Err(self.unexpected_reply()),
        }
    }

    /// Sends a request on the first connection, and returns a reply that is short enough to arrive at once.
    pub(super) async fn ask(&mut self, request: &[u8]) -> Result<&str> {
        self.reply.clear();
        self.connections[0].write_all(request).await?;
        self.connections[0].read_buf(&mut self.reply).await?;
        Ok(str::from_utf8(&self.reply)?)
    }

    async fn run_rounds(&mut self, exchanges: &[Exchange]) -> Result<()> {
        for round in exchanges.chunks(self.connections.len()) {
            for (connection, exchange) in self.connections.iter_mut().zip(round) {
                connection.write_all(&exchange.request).await?;
            }
            for (index, exchange) in round.iter().enumerate() {
                self.reply.clear();
                while !self.reply.ends_with(&exchange.reply_end) {
                    if self.connections[index].read_buf(&mut self.reply).await? == 0 {
                        return Err(self.unexpected_reply());
                    }
                }
                if !self.reply.starts_with(&exchange.reply_start) {
                    return Err(self.unexpected_reply());
                }
            }
        }
        Ok(())
    }

    fn unexpected_reply(&self) -> Box<dyn std::error::Error> {
        format!("unexpected or incomplete reply: {}", self.reply.escape_ascii()).into()
    }
}
