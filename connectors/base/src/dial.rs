//! Opens TCP connections by name, for every client in Tidewire except librdkafka, which does so itself.
//!
//! With a dead name server, the C library takes 5 s for each lookup, which is longer than many callers wait. A lookup
//! therefore continues when its caller gives up, and a slow answer is kept for the next attempt.

use std::collections::BTreeMap;
use std::future::{Ready, ready};
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use parking_lot::Mutex;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tower_service::Service;

/// The time limit for a lookup. It allows for two dead name servers out of the three that the C library supports.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(25);
/// An answer is kept for this many times as long as it took, so a name that is quick to look up is never out of date.
const KEEP_FACTOR: u32 = 10;
const LONGEST_KEEP: Duration = Duration::from_mins(1);
/// How long an address may be silent before the next one is tried too, as RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The result of a lookup.
#[derive(Clone)]
struct Answer {
    addresses: Result<Vec<SocketAddr>, String>,
    expires: Instant,
}

type Lookup = Shared<BoxFuture<'static, Answer>>;

/// The running and the recent lookups, by host and port.
#[derive(Default)]
struct Lookups(Mutex<BTreeMap<(String, u16), Lookup>>);

static LOOKUPS: Lookups = Lookups(Mutex::new(BTreeMap::new()));

impl Lookups {
    /// Joins the lookup of a name, or starts one that calls `resolve` on a blocking thread.
    fn join(
        &self,
        name: (String, u16),
        resolve: impl FnOnce() -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> Lookup {
        let (mut lookups, began) = (self.0.lock(), Instant::now());
        lookups.retain(|_, lookup| lookup.clone().now_or_never().is_none_or(|answer| began < answer.expires));
        let start = || {
            let answer = Tasks::new(Threads::Spawn).begin_blocking(move || {
                let addresses = resolve().map_err(|error| error.to_string());
                let factor = if addresses.is_ok() { KEEP_FACTOR } else { 1 };
                Answer { addresses, expires: Instant::now() + (began.elapsed() * factor).min(LONGEST_KEEP) }
            });
            let stopped = move |error: tidewire_core::error::Error| Answer {
                addresses: Err(error.to_string()),
                expires: began,
            };
            answer.map(move |answer| answer.unwrap_or_else(stopped)).boxed().shared()
        };
        lookups.entry(name).or_insert_with(start).clone()
    }
}

/// Returns the addresses of a host, which may be an IP address without brackets. Cancel-safe.
///
/// # Errors
/// Fails with a message that names the host if it has no address, or if the name servers do not respond in time.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![(address, port).into()]);
    }
    let name = (host.to_owned(), port);
    let lookup = LOOKUPS.join(name.clone(), move || name.to_socket_addrs().map(Vec::from_iter));
    let cause = match timeout(LOOKUP_TIMEOUT, lookup).await.map(|answer| answer.addresses) {
        Ok(Ok(addresses)) if !addresses.is_empty() => return Ok(addresses),
        Ok(Ok(_)) => "it has no address".to_owned(),
        Ok(Err(cause)) => cause,
        Err(_) => format!("no name server responded within {} s", LOOKUP_TIMEOUT.as_secs()),
    };
    Err(io::Error::other(format!("cannot look up the name {host}: {cause}")))
}

/// Connects to the first of `addresses` that responds, and turns off Nagle's algorithm. This has no time limit.
///
/// # Errors
/// Returns the first error if no address accepts the connection.
pub async fn connect(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let port = addresses.first().map_or(0, SocketAddr::port);
    let mut connector = HttpConnector::new_with_resolver(KnownAddresses(addresses));
    connector.set_nodelay(true);
    connector.set_connection_attempt_delay(Some(ATTEMPT_DELAY));
    let uri = Uri::try_from(format!("http://known:{port}")).map_err(io::Error::other)?;
    match connector.call(uri).await {
        Ok(stream) => Ok(stream.into_inner()),
        Err(error) => {
            let cause = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref::<io::Error>());
            Err(match cause {
                Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
                None => io::Error::other(error),
            })
        }
    }
}

/// Looks up a host and connects to it within `limit`, for a blocking client. The lookup has its own time limit.
///
/// # Errors
/// Fails like [`look_up`] and [`connect`].
pub fn connect_blocking(host: &str, port: u16, limit: Duration) -> io::Result<std::net::TcpStream> {
    let dial = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let stream = runtime
            .block_on(async { timeout(limit, connect(look_up(host, port).await?)).await??.into_std() });
        // Dropping it would wait for a lookup that has timed out.
        runtime.shutdown_background();
        stream
    };
    // The caller's thread may belong to a runtime, and then cannot run another.
    let stream = std::thread::scope(|scope| scope.spawn(dial).join().expect("dialing does not panic"))?;
    stream.set_nonblocking(false)?;
    Ok(stream)
}

/// Gives the connector addresses that have already been looked up.
#[derive(Clone)]
struct KnownAddresses(Vec<SocketAddr>);

impl Service<Name> for KnownAddresses {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Name) -> Self::Future {
        ready(Ok(self.0.clone().into_iter()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn a_slow_answer_serves_the_attempt_after_one_that_gave_up() {
        let (lookups, name) = (Lookups::default(), ("hub.test".to_owned(), 7400));
        let address = SocketAddr::from(([127, 0, 0, 1], 7400));
        let (respond, response) = std::sync::mpsc::sync_channel(1);
        let first = lookups.join(name.clone(), move || response.recv().map_err(io::Error::other));
        assert!(timeout(Duration::from_secs(1), first).await.is_err());
        respond.send(vec![address]).unwrap();
        for _ in 0..2 {
            let answer = lookups.join(name.clone(), || panic!("a second lookup")).await;
            assert_eq!(answer.addresses, Ok(vec![address]));
        }
        tokio::time::pause();
        tokio::time::advance(LONGEST_KEEP).await;
        assert_eq!(lookups.join(name, || Ok(Vec::new())).await.addresses, Ok(Vec::new()));
    }

    // Other systems have only one loopback address.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_silent_address_does_not_hide_the_next_one() {
        let silent = TcpSocket::new_v4().unwrap();
        silent.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let silent = silent.listen(0).unwrap();
        let first = silent.local_addr().unwrap();
        // A listener ignores further connections once its backlog is full.
        let mut waiting = Vec::new();
        while let Ok(stream) = timeout(ATTEMPT_DELAY, TcpStream::connect(first)).await {
            waiting.push(stream.unwrap());
            assert!(waiting.len() < 100);
        }
        let listener = TcpListener::bind(("127.0.0.2", first.port())).await.unwrap();
        let second = listener.local_addr().unwrap();
        let stream = timeout(PATIENCE, connect(vec![first, second])).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), second);

        drop(listener);
        assert_eq!(connect(vec![second]).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        let blocked = connect_blocking("127.0.0.1", first.port(), ATTEMPT_DELAY);
        assert_eq!(blocked.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn a_blocking_client_gets_a_blocking_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut stream =
            connect_blocking("localhost", listener.local_addr().unwrap().port(), PATIENCE).unwrap();
        let wait = Duration::from_millis(50);
        stream.set_read_timeout(Some(wait)).unwrap();
        let began = Instant::now();
        assert!(io::Read::read(&mut stream, &mut [0]).is_err() && began.elapsed() >= wait / 2);
    }
}
