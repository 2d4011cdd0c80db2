//! The task that owns a transport's socket. It answers callers, and passes each packet to its connection.
//!
//! It ends when the socket fails, or when no listener or link needs it. The next `dial` or `listen` starts another one.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::byte_stream::{MessageStream, SharedConnection};
use super::connection::Connection;
use super::packet::Packet;
use super::{BACKLOG, LAST_RESETS_TIMEOUT, MAX_HANDSHAKES, MessageSocket, STALL_TIMEOUT};
use crate::random::Random;
use crate::tasks::{Tasks, Threads};
use crate::transport::extend_timeout;

/// A socket that is being opened.
pub(super) type Opening = BoxFuture<'static, io::Result<Box<dyn MessageSocket>>>;

/// The settings of a transport.
#[derive(Clone, Debug)]
pub(super) struct EndpointSettings {
    pub(super) address: String,
    pub(super) message_bytes: usize,
    pub(super) round_trip: Duration,
}

/// What an endpoint shares with its users.
#[derive(Debug, Default)]
pub(super) struct EndpointState {
    opened: CancellationToken,
    ended: CancellationToken,
    failure: OnceLock<String>,
    /// The queue of the latest listener.
    backlog: Mutex<Option<mpsc::Sender<MessageStream>>>,
}

impl EndpointState {
    /// Waits until the endpoint has ended, and returns why.
    pub(super) async fn failed(&self) -> io::Error {
        self.ended.cancelled().await;
        self.failure()
    }

    fn failure(&self) -> io::Error {
        let cause = self.failure.get().map_or("its task has panicked or was stopped", String::as_str);
        io::Error::new(io::ErrorKind::NotConnected, format!("the medium is unavailable: {cause}"))
    }
}

/// The endpoint closes its socket and ends when this is dropped.
#[derive(Debug)]
pub(super) struct EndpointHandle {
    pub(super) state: Arc<EndpointState>,
    settings: EndpointSettings,
    random: Random,
    dials: mpsc::Sender<Arc<SharedConnection>>,
    _stop: DropGuard,
}

impl EndpointHandle {
    pub(super) fn start(settings: &EndpointSettings, opening: Opening) -> Self {
        let ((dials, dialled), stop) = (mpsc::channel(BACKLOG), CancellationToken::new());
        // IDs must differ from those of earlier processes, so they cannot come from a fixed seed.
        let (state, random) = (Arc::<EndpointState>::default(), Random::from_os());
        let mut endpoint = Endpoint {
            state: state.clone(),
            settings: settings.clone(),
            random: random.clone(),
            dialled,
            stop: stop.clone(),
            connections: BTreeMap::new(),
            handshakes: VecDeque::new(),
        };
        let tasks = Tasks::new(Threads::Spawn);
        // The task outlives its handle to send the last resets, and dropping its set would abort it.
        let keep_running = tasks.clone();
        tasks.spawn(format!("messages of {}", settings.address), async move {
            if let Err(error) = endpoint.run(opening).await {
                endpoint.state.failure.get_or_init(|| error.to_string());
            }
            drop((endpoint, keep_running));
        });
        Self { state, settings: settings.clone(), random, dials, _stop: stop.drop_guard() }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state.ended.is_cancelled()
    }

    /// Waits until the socket is open.
    pub(super) async fn opened(&self) -> io::Result<()> {
        tokio::select! { biased;
            error = self.state.failed() => Err(error),
            () = self.state.opened.cancelled() => Ok(()),
        }
    }

    /// Returns the queue of callers, or `None` if another listener has it.
    pub(super) fn listen(&self) -> Option<mpsc::Receiver<MessageStream>> {
        let mut backlog = self.state.backlog.lock();
        backlog.as_ref().is_none_or(mpsc::Sender::is_closed).then(|| {
            let (queue, callers) = mpsc::channel(BACKLOG);
            *backlog = Some(queue);
            callers
        })
    }

    /// Opens a connection. The caller limits the time.
    pub(super) async fn connect(self: Arc<Self>, remote: &str) -> io::Result<MessageStream> {
        let id = self.random.id();
        let mut stream = MessageStream::new(id, remote, Connection::new(id, &self.settings));
        stream.keep_running(self.clone());
        let connecting = async {
            self.dials.send(stream.connection()).await.map_err(|_| self.state.failure())?;
            stream.established().await
        };
        tokio::select! { biased;
            error = self.state.failed() => return Err(error),
            connected = connecting => connected?,
        }
        Ok(stream)
    }
}

enum Action {
    Start(Arc<SharedConnection>),
    Reply(String, Bytes),
}

/// A caller whose `Open` was answered. It becomes a connection only when it uses the ID in that answer, so a repeated
/// `Open` of an old connection never reaches the listener.
struct Handshake {
    id: u64,
    caller_id: u64,
    caller: String,
    message_bytes: usize,
}

struct Endpoint {
    state: Arc<EndpointState>,
    settings: EndpointSettings,
    random: Random,
    dialled: mpsc::Receiver<Arc<SharedConnection>>,
    stop: CancellationToken,
    connections: BTreeMap<u64, Arc<SharedConnection>>,
    /// Oldest first.
    handshakes: VecDeque<Handshake>,
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.state.ended.cancel();
        let error = self.state.failure();
        for connection in self.connections.values() {
            connection.fail(error.kind(), error.to_string());
        }
    }
}

impl Endpoint {
    /// Returns `Ok` when the endpoint is no longer needed.
    async fn run(&mut self, opening: Opening) -> io::Result<()> {
        let limit = extend_timeout(STALL_TIMEOUT, self.settings.round_trip);
        let socket = tokio::select! { biased;
            () = self.stop.cancelled() => return Ok(()),
            opened = timeout(limit, opening) => opened??,
        };
        self.state.opened.cancel();
        self.serve(&*socket, limit).await
    }

    async fn serve(&mut self, socket: &dyn MessageSocket, limit: Duration) -> io::Result<()> {
        let (replies, mut queued) = mpsc::channel::<(String, Bytes)>(BACKLOG);
        let mut replying = pin!(async move {
            while let Some((address, message)) = queued.recv().await {
                if let Ok(Err(error)) = timeout(limit, socket.send(&address, message)).await {
                    tracing::debug!(address, %error, "cannot reply to a caller");
                }
            }
        });
        let (mut transmitters, mut receiving) = (FuturesUnordered::new(), socket.receive());
        loop {
            let action = tokio::select! { biased;
                () = self.stop.cancelled() => break,
                () = &mut replying => break,
                Some(id) = transmitters.next() => {
                    self.connections.remove(&id);
                    None
                }
                Some(connection) = self.dialled.recv() => Some(Action::Start(connection)),
                message = &mut receiving => {
                    let message = message?;
                    receiving = socket.receive();
                    Packet::decode(&message).and_then(|(id, packet)| self.route(id, packet))
                }
            };
            match action {
                Some(Action::Start(connection)) => {
                    self.connections.insert(connection.id, connection.clone());
                    transmitters.push(connection.transmit(socket, limit));
                }
                // If the queue is full, the caller asks again.
                Some(Action::Reply(address, message)) => _ = replies.try_send((address, message)),
                None => {}
            }
            tokio::task::coop::consume_budget().await;
        }
        drop(receiving);
        let _elapsed = timeout(LAST_RESETS_TIMEOUT, transmitters.count()).await;
        Ok(())
    }

    fn route(&mut self, id: u64, packet: Packet) -> Option<Action> {
        match (self.connections.get(&id), packet) {
            (_, Packet::Open { message_bytes, reply_to }) => {
                let reply = self.answer(id, &reply_to, message_bytes);
                Some(Action::Reply(reply_to, reply.encode(id)))
            }
            (Some(connection), packet) => {
                connection.receive(packet);
                None
            }
            (None, Packet::Probe { from, reply_to, .. }) => self.complete(id, from, reply_to),
            (None, _) => None,
        }
    }

    fn answer(&mut self, caller_id: u64, caller: &str, message_bytes: usize) -> Packet {
        if self.state.backlog.lock().as_ref().is_none_or(mpsc::Sender::is_closed) {
            return Packet::Reset;
        }
        let message_bytes = message_bytes.min(self.settings.message_bytes);
        let known =
            self.handshakes.iter().find(|known| known.caller_id == caller_id && known.caller == caller);
        if let Some(known) = known {
            return Packet::Accept { message_bytes, from: known.id };
        }
        if self.handshakes.len() == MAX_HANDSHAKES {
            self.handshakes.pop_front();
        }
        let id = self.random.id();
        self.handshakes.push_back(Handshake { id, caller_id, caller: caller.to_owned(), message_bytes });
        Packet::Accept { message_bytes, from: id }
    }

    /// Handles a probe for an unknown connection, which either completes a handshake or is answered with a reset.
    fn complete(&mut self, id: u64, caller_id: u64, reply_to: String) -> Option<Action> {
        let reset = Some(Action::Reply(reply_to, Packet::Reset.encode(caller_id)));
        let index = self.handshakes.iter().position(|known| known.id == id && known.caller_id == caller_id);
        let (Some(index), Some(backlog)) = (index, self.state.backlog.lock().clone()) else { return reset };
        let place = match backlog.try_reserve() {
            Ok(place) => place,
            // The caller probes again.
            Err(TrySendError::Full(())) => return None,
            Err(TrySendError::Closed(())) => return reset,
        };
        let Handshake { caller, message_bytes, .. } = self.handshakes.remove(index)?;
        let state = Connection::new(id, &EndpointSettings { message_bytes, ..self.settings.clone() });
        let stream = MessageStream::new(id, &caller, state.accepted_from(caller_id));
        let connection = stream.connection();
        place.send(stream);
        Some(Action::Start(connection))
    }
}
