//! [`Proxy`]: counts the connections, requests and bytes between clients and one broker, which may be real or a mock.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::types::RDKafkaApiKey as Api;

/// The traffic that has passed a proxy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Traffic {
    /// The number of new connections. With SASL, each would be a login.
    pub(crate) connections: usize,
    pub(crate) bytes_from_broker: usize,
    pub(crate) largest_response: usize,
    pub(crate) bytes_to_broker: usize,
    requests: BTreeMap<i16, usize>,
}

impl Traffic {
    pub(crate) fn requests(&self, api: Api) -> usize {
        self.requests.get(&(api as i16)).copied().unwrap_or(0)
    }
}

/// A running proxy. It stops accepting connections when it is dropped.
pub(crate) struct Proxy {
    address: SocketAddr,
    traffic: Arc<Mutex<Traffic>>,
}

impl Proxy {
    /// Starts a proxy for the broker that listens on, and advertises, an address such as `127.0.0.1:9092`.
    pub(crate) fn start(broker: &str) -> Self {
        Self::with_delay(broker, Duration::ZERO)
    }

    /// Like [`start`](Self::start), for a distant broker whose responses each take `delay` longer.
    pub(crate) fn with_delay(broker: &str, delay: Duration) -> Self {
        let broker: SocketAddr = broker.parse().unwrap();
        let listener = TcpListener::bind((broker.ip(), 0)).unwrap();
        let (address, traffic) = (listener.local_addr().unwrap(), Arc::<Mutex<Traffic>>::default());
        let alive = Arc::downgrade(&traffic);
        let accept = move || {
            for client in listener.incoming() {
                let Some(traffic) = alive.upgrade() else { return };
                traffic.lock().connections += 1;
                let (Ok(client), Ok(server)) = (client, TcpStream::connect(broker)) else { continue };
                let sent = traffic.clone();
                relay(&client, &server, move |request| {
                    let mut sent = sent.lock();
                    *sent.requests.entry(i16::from_be_bytes([request[0], request[1]])).or_default() += 1;
                    sent.bytes_to_broker += request.len();
                });
                relay(&server, &client, move |response| {
                    std::thread::park_timeout(delay);
                    let mut traffic = traffic.lock();
                    traffic.bytes_from_broker += response.len();
                    traffic.largest_response = traffic.largest_response.max(response.len());
                    drop(traffic);
                    replace_address(response, broker, address);
                });
            }
        };
        std::thread::Builder::new().spawn(accept).unwrap();
        Self { address, traffic }
    }

    /// Returns the value for the setting `brokers`.
    pub(crate) fn address(&self) -> String {
        self.address.to_string()
    }

    /// Returns the traffic since the start, or since the last call of [`Self::take`].
    pub(crate) fn traffic(&self) -> Traffic {
        self.traffic.lock().clone()
    }

    /// Returns the traffic so far, and counts from zero again.
    pub(crate) fn take(&self) -> Traffic {
        std::mem::take(&mut self.traffic.lock())
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // The accepting thread ends at a connection that finds the counters gone.
        self.traffic = Arc::default();
        drop(TcpStream::connect(self.address));
    }
}

/// Passes frames in one direction, on a new thread, until either side closes its connection.
fn relay(from: &TcpStream, to: &TcpStream, visit: impl Fn(&mut [u8]) + Send + 'static) {
    let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    let run = move || {
        drop(to.set_nodelay(true));
        while pass_frame(&from, &to, &visit).is_ok() {}
        drop(to.shutdown(Shutdown::Both));
    };
    std::thread::Builder::new().spawn(run).unwrap();
}

fn pass_frame(mut from: &TcpStream, mut to: &TcpStream, visit: &impl Fn(&mut [u8])) -> io::Result<()> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    from.read_exact(&mut frame)?;
    visit(&mut frame);
    to.write_all(&[&length[..], &frame].concat())
}

/// Keeps the clients from connecting to the broker directly. In every response, a port directly follows its host.
fn replace_address(response: &mut [u8], broker: SocketAddr, proxy: SocketAddr) {
    let [old, new] = [broker, proxy].map(|address| {
        [address.ip().to_string().as_bytes(), &u32::from(address.port()).to_be_bytes()].concat()
    });
    while let Some(at) = response.windows(old.len()).position(|bytes| bytes == old) {
        response[at..at + new.len()].copy_from_slice(&new);
    }
}
