//! [`Relay`]: stands between a server and the broker or a peer, and breaks their connections.
#![expect(clippy::disallowed_methods, reason = "real connections need threads, and the ports are in a file")]

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use super::pause;

/// The connections that are open, each from both ends.
type Open = Arc<Mutex<Vec<TcpStream>>>;

/// Forwards TCP connections. Dropping it closes them.
pub(super) struct Relay {
    pub(super) address: String,
    open: Open,
    is_cut: Arc<AtomicBool>,
    ends: Arc<AtomicBool>,
    listening: Option<JoinHandle<()>>,
}

impl Relay {
    /// Forwards to the broker that keeps its files in `dir`, through the listener that the broker has for this.
    #[cfg(feature = "kafka")]
    pub(super) fn to(dir: &str) -> Self {
        let ports = std::fs::read_to_string(format!("{dir}/relay")).expect("scripts/kafka has written it");
        let (broker, own) = ports.trim().split_once(' ').expect("two ports");
        Self::between(format!("127.0.0.1:{own}"), format!("127.0.0.1:{broker}"))
    }

    /// Listens on `address` and forwards to `target`.
    pub(super) fn between(address: String, target: String) -> Self {
        let listener = TcpListener::bind(&address).expect("a free port");
        let (open, is_cut, ends) =
            (Open::default(), Arc::<AtomicBool>::default(), Arc::<AtomicBool>::default());
        let (conns, cut, over) = (open.clone(), is_cut.clone(), ends.clone());
        let listening = std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                if over.load(Ordering::Acquire) {
                    return;
                }
                // A target that is away looks like a cut.
                if let Some(server) =
                    TcpStream::connect(&target).ok().filter(|_| !cut.load(Ordering::Acquire))
                {
                    connect(&client, &server, &conns);
                }
            }
        });
        Self { address, open, is_cut, ends, listening: Some(listening) }
    }

    /// Breaks every connection, and lets none through for so many milliseconds.
    pub(super) fn cut(&self, millis: u64) {
        self.is_cut.store(true, Ordering::Release);
        self.close_all();
        pause(millis);
        self.is_cut.store(false, Ordering::Release);
    }

    fn close_all(&self) {
        for stream in self.open.lock().expect("no thread panics").drain(..) {
            // It may be closed already.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

fn connect(client: &TcpStream, server: &TcpStream, open: &Open) {
    let ends = [(client, server), (server, client)];
    let pair = |(from, to): (&TcpStream, &TcpStream)| Some((from.try_clone().ok()?, to.try_clone().ok()?));
    for (mut from, mut to) in ends.into_iter().filter_map(pair) {
        open.lock().expect("no thread panics").extend(from.try_clone());
        std::thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            let _ = to.shutdown(Shutdown::Both);
        });
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Release);
        self.close_all();
        // The listener wakes up for one more connection.
        drop(TcpStream::connect(&self.address));
        if let Some(listening) = self.listening.take() {
            let _ = listening.join();
        }
    }
}
