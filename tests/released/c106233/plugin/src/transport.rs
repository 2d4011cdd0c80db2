//! An example transport over plain TCP. To use another kind of byte stream, replace `connect`, `bind` and `accept`.

use std::net::SocketAddr;
use std::time::Duration;

use tidewire::config::HumanDuration;
use tidewire::plugin::{
    DialTarget, InvalidSettings, Link, LinkError, LinkErrorKind, Listener, StreamLinks, Transport,
    async_trait,
};
use tokio::net::{TcpListener, TcpStream};

/// The transport's settings, read from `[transports.tcp]`.
#[derive(Clone, Debug, serde::Deserialize)]
pub struct TcpConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The longest round trip to expect, if it can exceed a second.
    pub round_trip: Option<HumanDuration>,
}

/// A transport whose URLs have the form `HOST:PORT`.
pub struct Tcp {
    listen: SocketAddr,
    links: StreamLinks,
}

impl Tcp {
    /// Creates the transport. `config check` calls this too, so it must not open sockets.
    pub fn new(config: TcpConfig) -> Result<Self, InvalidSettings> {
        let round_trip = config.round_trip.map_or(Duration::ZERO, HumanDuration::get);
        Ok(Self { listen: config.listen, links: StreamLinks::with_round_trip(round_trip) })
    }
}

#[async_trait]
impl Transport for Tcp {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        let connect = async {
            let stream = TcpStream::connect(&target.url).await?;
            stream.set_nodelay(true)?;
            Ok(stream)
        };
        self.links.dial(&target.url, connect).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let failed = |error| LinkError::new(LinkErrorKind::Config, format!("{}: {error}", self.listen));
        let socket = TcpListener::bind(self.listen).await.map_err(failed)?;
        let address = socket.local_addr().map_err(failed)?;
        Ok(self.links.listener(address.to_string(), socket, |socket| async move {
            let (stream, caller) = socket.accept().await?;
            stream.set_nodelay(true)?;
            Ok((stream, caller.to_string()))
        }))
    }

    fn round_trip(&self) -> Duration {
        self.links.round_trip()
    }

    fn unknown_connections(&self) -> usize {
        self.links.unknown_connections()
    }
}
