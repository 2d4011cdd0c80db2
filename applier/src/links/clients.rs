//! Admits the links on which peers pass their clients' connections to this site. The site's front end serves them.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::record::Interest;
use tidewire_core::transport::{Link, PeerIdentity, wire};
use tidewire_core::tree::Tree;

use super::appending::authenticate;
use super::comparing::refused;
use super::link::farewell;
use super::server::{Server, ServerInner};
use crate::protocol::hello::Caller;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// The content type in the first frame of a link that carries a Redis connection.
pub const REDIS_CONNECTION: &str = "redis";

/// Takes over an admitted link, with the items of its first frame.
pub type ClientHandler = Arc<dyn Fn(Link, Vec<Bytes>, ClientPermit) + Send + Sync>;

/// The access that a peer had to a tree when it passed on a connection.
pub struct ClientPermit {
    /// The tree that the connection uses.
    pub tree: Tree,
    /// Whether the peer may write to it.
    pub may_write: bool,
    server: Arc<ServerInner>,
    caller: Caller,
    identity: Option<PeerIdentity>,
    remote: String,
}

impl ClientPermit {
    /// Returns the site that the client is connected to.
    pub fn peer(&self) -> &ClusterId {
        &self.caller.peer
    }

    /// Checks that the peer still has this access.
    ///
    /// # Errors
    /// Returns `Refused` if the peer was paused, sealed or removed, or has lost a right.
    pub fn check(&self) -> Result<(), Error> {
        let Self { server, caller, .. } = self;
        let known = server.recognise(&caller.peer, self.identity.as_ref(), &self.remote);
        let tree = known.and_then(|()| match self.may_write {
            true => server.tree_to_append_to(caller),
            false => server.tree_to_read(caller),
        });
        tree.map(drop).map_err(|refusal| Error::new(ErrorKind::Refused, refusal.detail))
    }
}

impl Server {
    /// Sets the handler for the Redis connections that peers pass on. Without one, they are refused.
    pub fn serve_clients(&self, handler: ClientHandler) {
        *self.inner.clients.lock() = Some(handler);
    }
}

pub(super) async fn serve(mut link: Link, request: wire::AppendRequest, server: Arc<ServerInner>) {
    match admit(&link, &request, server) {
        Ok((handler, permit)) => {
            link.receiver.admitted();
            handler(link, request.items, permit);
        }
        Err(refusal) => {
            // The peer retries several times a second, and then shows the reason to its client.
            tracing::debug!(remote = link.remote, %refusal, "redis connection refused");
            farewell(link.sender, link.receiver, vec![refused(&refusal)]).await;
        }
    }
}

fn admit(
    link: &Link,
    request: &wire::AppendRequest,
    server: Arc<ServerInner>,
) -> Result<(ClientHandler, ClientPermit), Refusal> {
    // A client can read any key, whichever keys its site holds.
    let caller = Caller { interest: Interest::all(), ..authenticate(request, link, &server)? };
    let tree = server.tree_to_read(&caller)?;
    let handler = server.clients.lock().clone().ok_or_else(|| {
        Refusal::new(RefusalKind::NotPermitted, "it has no Redis port; set listen.redis there")
    })?;
    let may_write = server.tree_to_append_to(&caller).is_ok();
    let (identity, remote) = (link.receiver.identity().cloned(), link.remote.clone());
    Ok((handler, ClientPermit { tree, may_write, server, caller, identity, remote }))
}
