//! A [`MessageSocket`] with one of several ordinary mistakes, for the tests of the suite.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::transport::conformance::Sides;
use crate::transport::{MessageLinks, MessageSocket, Transport};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum SocketMistake {
    ReturnsItsWholeBuffer,
    TruncatesMessages,
    KeepsItsFirstDestination,
}

type Inboxes = Arc<Mutex<BTreeMap<String, mpsc::Sender<Bytes>>>>;

struct FaultySocket {
    mistake: Option<SocketMistake>,
    inboxes: Inboxes,
    inbox: tokio::sync::Mutex<mpsc::Receiver<Bytes>>,
    first_destination: OnceLock<String>,
}

#[async_trait]
impl MessageSocket for FaultySocket {
    async fn send(&self, address: &str, message: Bytes) -> io::Result<()> {
        let first = self.first_destination.get_or_init(|| address.to_owned()).as_str();
        let is_stuck = self.mistake == Some(SocketMistake::KeepsItsFirstDestination);
        let inbox = self.inboxes.lock().get(if is_stuck { first } else { address }).cloned();
        if let Some(inbox) = inbox {
            let _lost = inbox.try_send(message);
        }
        Ok(())
    }

    async fn receive(&self) -> io::Result<Bytes> {
        let message = self.inbox.lock().await.recv().await;
        let mut message = message.ok_or_else(|| io::Error::other("the socket was replaced"))?.to_vec();
        match self.mistake {
            Some(SocketMistake::ReturnsItsWholeBuffer) => message.resize(2048, 0),
            Some(SocketMistake::TruncatesMessages) => message.truncate(1024),
            _ => {}
        }
        Ok(message.into())
    }
}

fn transport(address: String, inboxes: Inboxes, mistake: Option<SocketMistake>) -> Arc<dyn Transport> {
    let own_address = address.clone();
    let open = move || {
        let (queue, inbox) = mpsc::channel(1024);
        inboxes.lock().insert(own_address.clone(), queue);
        let (inboxes, inbox) = (inboxes.clone(), tokio::sync::Mutex::new(inbox));
        let socket = FaultySocket { mistake, inboxes, inbox, first_destination: OnceLock::new() };
        std::future::ready(io::Result::Ok(socket))
    };
    Arc::new(MessageLinks::new(address, 1400, open).expect("the settings are valid"))
}

/// Returns a function that creates pairs, each with new addresses.
pub(super) fn socket_sides(mistake: Option<SocketMistake>) -> impl Fn() -> Sides {
    let pairs = std::cell::Cell::new(0_u32);
    move || {
        let (pair, inboxes) = (pairs.replace(pairs.get() + 1), Inboxes::default());
        Sides {
            dialler: transport(format!("near-{pair}"), inboxes.clone(), mistake),
            answerer: transport(format!("far-{pair}"), inboxes, mistake),
            url: str::to_owned,
        }
    }
}
