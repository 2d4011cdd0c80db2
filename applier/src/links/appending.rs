//! Serves the stream appends and consumer requests that a peer forwards to this site over a dedicated link.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::logging::{log_at, warn_if};
use tidewire_core::transport::Link;
use tidewire_core::transport::append_parts::AppendAssembler;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{Append, Appended, StreamProducer, Tree};
use tokio::time::timeout;

use super::comparing::refused;
use super::link::farewell;
use super::server::ServerInner;
use crate::protocol::hello::{Caller, check_release, identify};
use crate::protocol::refusal::{Refusal, RefusalKind};

/// The time limit for an append, which allows for a log repair. After it, the caller sees an unknown outcome.
const APPEND_TIMEOUT: Duration = Duration::from_secs(12);

/// The maximum number of concurrent appends per peer.
const AT_ONCE: usize = 1_000;
/// The size of the concurrent appends of a peer at which no more are read from the link.
const BYTES_AT_ONCE: usize = 32 * 1024 * 1024;
/// The number of append IDs remembered in order to detect duplicate frames.
const REMEMBERED: usize = 10_000;

/// Receives appends and replies to each once it is durable or refused. `request` identifies the caller.
pub(super) async fn serve(mut link: Link, request: wire::AppendRequest, server: &ServerInner) {
    let caller = match authenticate(&request, &link, server) {
        Ok(caller) => caller,
        Err(refusal) => {
            server.log_refusal("append refused", &link.remote, &refusal);
            return farewell(link.sender, link.receiver, vec![refused(&refusal)]).await;
        }
    };
    link.receiver.admitted();
    let mut inbox = AppendInbox { server, caller, assembler: None, seen: BTreeSet::new(), is_refused: false };
    let (mut work, mut bytes_in_progress) = (FuturesUnordered::new(), 0);
    loop {
        let has_room = work.len() < AT_ONCE && bytes_in_progress < BYTES_AT_ONCE;
        tokio::select! { biased;
            () = server.stop.cancelled() => return,
            Some((bytes, answer)) = work.next(), if !work.is_empty() => {
                bytes_in_progress -= bytes;
                let Some(answer) = answer else { continue };
                if link.sender.send(Frame::new(0, Body::AppendAnswer(answer))).await.is_err() {
                    break;
                }
            }
            frame = link.receiver.receive(), if has_room => {
                let Ok(Some(Frame { body: Some(Body::AppendRequest(message)), .. })) = frame else { break };
                let id = message.id;
                let Some(accepted) = inbox.accept(message) else { continue };
                let items = accepted.iter().flat_map(|(_, request)| request.items.iter().chain([&request.consumer_call]));
                let bytes: usize = items.map(bytes::Bytes::len).sum();
                bytes_in_progress += bytes;
                work.push(async move { (bytes, one(id, accepted).await) });
            }
        }
    }
    // The caller is gone, but the appends that it sent still complete.
    tokio::select! { biased;
        () = server.stop.cancelled() => {}
        () = async { while work.next().await.is_some() {} } => {}
    }
}

/// A complete append and the tree that it may be written to, or the reason for refusing it.
type AcceptedAppend = Result<(Tree, wire::AppendRequest), Error>;

/// Turns the messages of one link into appends.
struct AppendInbox<'s> {
    server: &'s ServerInner,
    caller: Caller,
    /// Created for the first permitted message, because its size limit is that of the tree.
    assembler: Option<AppendAssembler>,
    /// The IDs of the appends that were accepted or refused.
    seen: BTreeSet<u64>,
    /// Whether the peer's last message was not permitted. Only the first of a series of such refusals is logged.
    is_refused: bool,
}

impl AppendInbox<'_> {
    /// Takes a message. Returns `None` if it is a duplicate, or if its append has more parts.
    fn accept(&mut self, message: wire::AppendRequest) -> Option<AcceptedAppend> {
        let id = message.id;
        // The first frame may be repeated like any other.
        if message.hello.is_some() || self.seen.contains(&id) {
            return None;
        }
        let accepted = match self.permitted_tree() {
            Ok(tree) => {
                let assembler = self
                    .assembler
                    .get_or_insert_with(|| AppendAssembler::new(tree.stream_admin().max_append_bytes()));
                assembler.push(message).transpose()?.map(|request| (tree, request))
            }
            Err(refused) => Err(refused),
        };
        self.seen.insert(id);
        if self.seen.len() > REMEMBERED {
            self.seen.pop_first();
        }
        Some(accepted)
    }

    fn permitted_tree(&mut self) -> Result<Tree, Error> {
        let tree = self.server.tree_to_append_to(&self.caller);
        let was_refused = std::mem::replace(&mut self.is_refused, tree.is_err());
        tree.map_err(|refusal| {
            if !was_refused {
                log_at!(
                    warn_if(!refusal.kind.is_ordinary()), peer = %self.caller.peer, tree = %self.caller.tree, %refusal,
                    "append refused"
                );
            }
            // Not `Refused`: to a client of a stream, status 403 means that its producer is fenced.
            Error::new(ErrorKind::Unavailable, refusal.detail)
        })
    }
}

/// Runs one append. Returns `None` on timeout.
async fn one(id: u64, accepted: AcceptedAppend) -> Option<wire::AppendAnswer> {
    let answer = match accepted {
        Ok((tree, request)) => timeout(APPEND_TIMEOUT, append(&tree, request)).await.ok()?,
        Err(refused) => Err(refused),
    };
    Some(wire::AppendAnswer { id, ..answer.unwrap_or_else(|error| failed(&error)) })
}

/// Checks that the caller is the peer that it claims to be.
pub(super) fn authenticate(
    request: &wire::AppendRequest,
    link: &Link,
    server: &ServerInner,
) -> Result<Caller, Refusal> {
    let anonymous = || Refusal::new(RefusalKind::Malformed, "the request does not identify its sender");
    let hello = request.hello.as_ref().ok_or_else(anonymous)?;
    let caller = identify(hello)?;
    server.recognise(&caller.peer, link.receiver.identity(), &link.remote)?;
    // No release lists capabilities when it passes on a Redis connection, or only asks whether it was retired.
    if !hello.capabilities.is_empty() {
        check_release(hello, &server.config.cluster, &caller.peer)?;
    }
    Ok(caller)
}

async fn append(tree: &Tree, request: wire::AppendRequest) -> Result<wire::AppendAnswer, Error> {
    if !request.consumer_call.is_empty() {
        let consumer_reply = Box::pin(tree.consumer_admin().serve_consumer_call(request.consumer_call)).await;
        return Ok(wire::AppendAnswer { outcome: "done".to_owned(), consumer_reply, ..Default::default() });
    }
    let (epoch, sequence) = (request.producer_epoch, request.producer_sequence);
    let producer = StreamProducer { id: request.producer, epoch, sequence };
    let append = Append {
        items: request.items,
        producer: Some(producer).filter(|by| !by.id.is_empty()),
        sequence: request.sequence,
        closes: request.closes,
        content_type: request.content_type,
    };
    Ok(to_answer(&tree.stream(request.path).write_here(append).await?))
}

fn to_answer(appended: &Appended) -> wire::AppendAnswer {
    let (outcome, position, sequence, flag) = match appended {
        Appended::Done(last) => ("done", Some(last), 0, false),
        Appended::Repeated { last, sequence, is_closed } => ("repeated", Some(last), *sequence, *is_closed),
        Appended::Closed(last) => ("closed", Some(last), 0, true),
        Appended::Fenced(epoch) => ("fenced", None, *epoch, false),
        Appended::Gap { expected, begins } => ("gap", None, *expected, *begins),
        Appended::Behind => ("behind", None, 0, false),
        Appended::OtherType => ("other_type", None, 0, false),
        _ => ("missing", None, 0, false),
    };
    let position = position.map(ToString::to_string).unwrap_or_default();
    wire::AppendAnswer { outcome: outcome.to_owned(), position, sequence, flag, ..Default::default() }
}

fn failed(error: &Error) -> wire::AppendAnswer {
    wire::AppendAnswer { outcome: error.name().to_owned(), message: error.to_string(), ..Default::default() }
}
