//! Serves the stream appends that a peer forwards to this site over a dedicated link.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tidewire_core::error::Error;
use tidewire_core::transport::Link;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{Append, Appended, StreamProducer, Tree};
use tokio::time::timeout;

use super::comparing::refused;
use super::link::farewell;
use super::server::ServerInner;
use crate::protocol::hello::identify;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// The time limit for an append, which allows for a log repair. After it, the caller sees an unknown outcome.
const APPEND_TIMEOUT: Duration = Duration::from_secs(12);

/// The maximum number of concurrent appends per peer.
const AT_ONCE: usize = 1_000;
/// The number of append IDs remembered in order to detect duplicate frames.
const REMEMBERED: usize = 10_000;

/// Receives appends and replies to each once it is durable or refused. `request` identifies the caller.
pub(super) async fn serve(mut link: Link, request: wire::AppendRequest, server: &ServerInner) {
    let tree = match find(&request, &link, server) {
        Ok(tree) => tree,
        Err(refusal) => {
            tracing::warn!(remote = link.remote, %refusal, "append refused");
            return farewell(link.sender, link.receiver, vec![refused(&refusal)]).await;
        }
    };
    link.receiver.admitted();
    let (mut seen, mut work) = (BTreeSet::new(), FuturesUnordered::new());
    loop {
        tokio::select! { biased;
            () = server.stop.cancelled() => return,
            Some(answer) = work.next(), if !work.is_empty() => {
                let Some(answer) = answer else { continue };
                if link.sender.send(Frame::new(0, Body::AppendAnswer(answer))).await.is_err() {
                    break;
                }
            }
            frame = link.receiver.receive(), if work.len() < AT_ONCE => match frame {
                Ok(Some(Frame { body: Some(Body::AppendRequest(request)), .. })) => {
                    // The first frame may come again, as any other.
                    if request.hello.is_none() && seen.insert(request.id) {
                        work.push(one(&tree, request));
                    }
                    if seen.len() > REMEMBERED {
                        seen.pop_first();
                    }
                }
                _ => break,
            },
        }
    }
    // The caller is gone, but the appends that it sent still complete.
    tokio::select! { biased;
        () = server.stop.cancelled() => {}
        () = async { while work.next().await.is_some() {} } => {}
    }
}

/// Runs one append. Returns `None` on timeout.
async fn one(tree: &Tree, request: wire::AppendRequest) -> Option<wire::AppendAnswer> {
    let id = request.id;
    let answer = timeout(APPEND_TIMEOUT, append(tree, request)).await.ok()?;
    Some(wire::AppendAnswer { id, ..answer.unwrap_or_else(|error| failed(&error)) })
}

/// Checks who asks, and whether that peer may write the tree.
fn find(request: &wire::AppendRequest, link: &Link, server: &ServerInner) -> Result<Tree, Refusal> {
    let anonymous = || Refusal::new(RefusalKind::Malformed, "the request does not identify its sender");
    let caller = identify(request.hello.as_ref().ok_or_else(anonymous)?)?;
    server.recognise(&caller.peer, link.receiver.identity(), &link.remote)?;
    let may_not = |said: String| Refusal::new(RefusalKind::NotPermitted, said);
    if server.state.lock().rights.barred(&caller.tree).contains(&caller.peer) {
        return Err(may_not(format!("{} may not write to tree {}", caller.peer, caller.tree)));
    }
    let readable = server.readable.lock().clone();
    let find = readable.ok_or_else(|| may_not("no tree is open here".to_owned()))?;
    find(&caller.peer, &caller.tree).map_err(|error| may_not(error.to_string()))
}

async fn append(tree: &Tree, request: wire::AppendRequest) -> Result<wire::AppendAnswer, Error> {
    let (epoch, sequence) = (request.producer_epoch, request.producer_sequence);
    let producer = StreamProducer { id: request.producer, epoch, sequence };
    let append = Append {
        items: request.items,
        producer: Some(producer).filter(|by| !by.id.is_empty()),
        sequence: request.sequence,
        closes: request.closes,
        content_type: request.content_type,
    };
    Ok(said(&tree.stream(request.path).write_here(append).await?))
}

fn said(appended: &Appended) -> wire::AppendAnswer {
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
