//! Forwards stream appends and consumer requests to the peer that is their home. All of them share one link to that
//! peer, which stays open only while it is in use.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind, LinkError};
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, LinkSender, append_parts};
use tidewire_core::tree::{Append, Appended, StreamProducer};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::error::ShipError;
use crate::peer_client::PeerClient;

/// How long to wait for the peer's reply to an append.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// After this long without an append the link ends.
const IDLE: Duration = Duration::from_secs(10);
/// The maximum number of appends queued for sending.
const WAITING: usize = 64;

type Answer = oneshot::Sender<Result<wire::AppendAnswer, Error>>;

/// An append on its way to the link.
struct AppendJob {
    request: wire::AppendRequest,
    answer: Answer,
}

/// The queue of the link for appends, if that link is open.
#[derive(Clone, Default)]
pub(crate) struct AppendLink {
    jobs: Arc<Mutex<Option<mpsc::Sender<AppendJob>>>>,
    tasks: Option<Tasks>,
}

impl AppendLink {
    pub(crate) fn new(tasks: &Tasks) -> Self {
        Self { tasks: Some(tasks.clone()), ..Self::default() }
    }
}

impl PeerClient {
    pub(crate) async fn have_appended(&self, path: &str, append: &Append) -> Result<Appended, Error> {
        self.check_peer("accept forwarded appends")?;
        let Append { items, producer, sequence, closes, content_type } = append.clone();
        let nobody = || StreamProducer { id: String::new(), epoch: 0, sequence: 0 };
        let by = producer.unwrap_or_else(nobody);
        let request = wire::AppendRequest {
            path: path.to_owned(),
            items,
            producer: by.id,
            producer_epoch: by.epoch,
            producer_sequence: by.sequence,
            sequence,
            closes,
            content_type,
            ..Default::default()
        };
        understood(self.forward(request).await?)
    }

    pub(crate) async fn forward_consumer_call(&self, consumer_call: Bytes) -> Result<Bytes, Error> {
        let answer = self.forward(wire::AppendRequest { consumer_call, ..Default::default() }).await?;
        if answer.outcome == "done" {
            Ok(answer.consumer_reply)
        } else {
            Err(failure(&answer.outcome, answer.message))
        }
    }

    /// Sends a request over the link, and waits for its answer.
    async fn forward(&self, request: wire::AppendRequest) -> Result<wire::AppendAnswer, Error> {
        if !self.config.settings.readable.is_all() {
            let peer = &self.config.peer.peer;
            let message = format!(
                "requests for streams and consumers are not forwarded to {peer}, because it may read only some keys \
                 of this tree; move the home to another site, or remove read_prefixes for {peer}"
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        let (answer, told) = oneshot::channel();
        let mut job = AppendJob { request, answer };
        // If the link has just closed, retry on a new one.
        while let Err(back) = self.append_link()?.send(job).await {
            job = back.0;
        }
        let lost = || {
            Error::outcome_unknown("the peer did not reply, so the items may or may not have been appended")
        };
        // The request may have to wait for a dial, so the timeout is extended for both.
        let limit = self.config.extended(self.config.extended(ANSWER_TIMEOUT));
        timeout(limit, told).await.map_err(|_| lost())?.map_err(|_| lost())?
    }

    /// Returns the queue of the link, opening the link if necessary.
    fn append_link(&self) -> Result<mpsc::Sender<AppendJob>, Error> {
        let AppendLink { jobs, tasks } = &self.appends;
        let peer = &self.config.peer.peer;
        let tasks = tasks.as_ref().ok_or_else(|| self.stopped())?;
        let mut jobs = jobs.lock();
        if let Some(there) = jobs.as_ref().filter(|there| !there.is_closed()) {
            return Ok(there.clone());
        }
        let (sender, taken) = mpsc::channel(WAITING);
        let (link, stop) = (self.clone(), tasks.stop_token());
        tasks.spawn(format!("appends to {peer}"), async move {
            stop.run_until_cancelled_owned(link.carry(taken)).await;
        });
        Ok(jobs.insert(sender).clone())
    }

    async fn carry(self, mut jobs: mpsc::Receiver<AppendJob>) {
        let mut waiting = BTreeMap::new();
        let reason = match self.greet_for_appends().await {
            Ok((sender, receiver)) => exchange(&self, sender, receiver, &mut jobs, &mut waiting).await,
            Err(error) => Some(error.to_string()),
        };
        jobs.close();
        let reason = reason.unwrap_or_else(|| "the link was closed".to_owned());
        for (_, answer) in waiting {
            let _gone = answer
                .send(Err(Error::outcome_unknown(format!("{reason}: the items may have been appended"))));
        }
        // These were never sent.
        while let Some(AppendJob { answer, .. }) = jobs.recv().await {
            let _gone = answer.send(Err(Error::new(ErrorKind::Unavailable, reason.clone())));
        }
    }

    async fn greet_for_appends(&self) -> Result<(Box<dyn LinkSender>, Box<dyn LinkReceiver>), ShipError> {
        let Link { mut sender, receiver, .. } = self.dial().await?;
        let greeting =
            wire::AppendRequest { hello: Some(self.hello(&self.interest())), ..Default::default() };
        let sent = sender.send(Frame::new(0, Body::AppendRequest(greeting))).await;
        sent.map_err(|error| ShipError::Link { peer: self.config.peer.peer.clone(), error })?;
        Ok((sender, receiver))
    }

    /// Sends an append, in parts if it is large. The inner error refuses only this append, of which nothing was sent.
    async fn send_append(
        &self,
        sender: &mut dyn LinkSender,
        request: wire::AppendRequest,
    ) -> Result<Result<(), Error>, LinkError> {
        // The peer may have been paused while the append was queued.
        if let Err(stopped) = self.check_running() {
            return Ok(Err(stopped));
        }
        for part in append_parts::split(request) {
            sender.send(Frame::new(0, Body::AppendRequest(part))).await?;
        }
        Ok(Ok(()))
    }
}

/// Sends appends and receives replies until the link closes or is idle. Returns the error message, if any.
async fn exchange(
    client: &PeerClient,
    mut sender: Box<dyn LinkSender>,
    mut receiver: Box<dyn LinkReceiver>,
    jobs: &mut mpsc::Receiver<AppendJob>,
    waiting: &mut BTreeMap<u64, Answer>,
) -> Option<String> {
    let (mut id, mut is_over) = (0, false);
    while !is_over || !waiting.is_empty() {
        tokio::select! { biased;
            frame = receiver.receive() => match frame.map(|frame| frame.and_then(|frame| frame.body)) {
                Ok(Some(Body::AppendAnswer(answer))) => {
                    if let Some(told) = waiting.remove(&answer.id) {
                        let _gone = told.send(Ok(answer));
                    }
                }
                Ok(Some(Body::Refusal(refusal))) => {
                    // A refusal arrives before the peer has accepted any append.
                    for (_, answer) in std::mem::take(waiting) {
                        let _gone = answer.send(Err(Error::new(ErrorKind::Unavailable, refusal.detail.clone())));
                    }
                    return Some(refusal.detail);
                }
                Ok(_) => return None,
                Err(error) => return Some(error.to_string()),
            },
            job = jobs.recv(), if !is_over => match job {
                Some(AppendJob { mut request, answer }) => {
                    id += 1;
                    request.id = id;
                    match client.send_append(sender.as_mut(), request).await {
                        Ok(Ok(())) => drop(waiting.insert(id, answer)),
                        Ok(Err(refused)) => drop(answer.send(Err(refused))),
                        Err(broken) => {
                            waiting.insert(id, answer);
                            return Some(broken.to_string());
                        }
                    }
                }
                None => is_over = true,
            },
            () = sleep(client.config.extended(IDLE)) => {
                waiting.retain(|_, answer| !answer.is_closed());
                if waiting.is_empty() {
                    jobs.close();
                }
            }
        }
    }
    sender.close().await;
    None
}

fn understood(answer: wire::AppendAnswer) -> Result<Appended, Error> {
    let wire::AppendAnswer { outcome, position, sequence, flag, message, .. } = answer;
    let position = || position.parse();
    Ok(match outcome.as_str() {
        "done" => Appended::Done(position()?),
        "repeated" => Appended::Repeated { last: position()?, sequence, is_closed: flag },
        "closed" => Appended::Closed(position()?),
        "fenced" => Appended::Fenced(sequence),
        "gap" => Appended::Gap { expected: sequence, begins: flag },
        "behind" => Appended::Behind,
        "other_type" => Appended::OtherType,
        "missing" => Appended::Missing,
        other => return Err(failure(other, message)),
    })
}

/// Returns the error that an answer names as its outcome.
fn failure(outcome: &str, message: String) -> Error {
    if outcome == "outcome_unknown" {
        return Error::outcome_unknown(message);
    }
    let kind = ErrorKind::ALL.into_iter().find(|kind| kind.name() == outcome);
    Error::new(kind.unwrap_or(ErrorKind::Unavailable), message)
}
