//! [`Departure`]: waits for the home of a tree, and passes a connection on to it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::client_links::ClientLinks;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::transport::{Link, extend_timeout};
use tidewire_core::tree::{Tree, TreeHome};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep, sleep_until};

use super::greeting::Greeting;
use super::tunnel::{ACCEPTED, Tunnel};
use crate::error::CommandError;
use crate::protocol::Protocol;
use crate::session::Session;
use crate::state::ServerState;

/// How long a command waits for the home.
const HOME_WAIT: Duration = Duration::from_secs(10);
/// The pause between two attempts doubles within these bounds.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// A connection that is looking for its home.
pub(crate) struct Departure {
    server: Arc<ServerState>,
    database: usize,
    tree: Tree,
    links: Arc<dyn ClientLinks>,
    greeting: Vec<Bytes>,
    /// Why the last attempt failed.
    reason: Option<String>,
}

/// A link on which the home has accepted a connection.
pub(crate) struct HomeLink {
    link: Link,
    server: Arc<ServerState>,
    links: Arc<dyn ClientLinks>,
    tree: Tree,
    home: ClusterId,
}

impl Departure {
    pub(crate) fn new(session: &mut Session, protocol: Protocol) -> Result<Self, CommandError> {
        let client = session.take_client()?;
        let links = client.server.site()?.client_links();
        let links = links.ok_or(CommandError::fixed("ERR this server cannot reach the home of the tree"))?;
        let rights = client.rights.reloaded(&client.server.tokens)?;
        let greeting = Greeting {
            protocol,
            may_write: rights.caller().authorize(Role::Write, None).is_ok(),
            database: client.database,
            has_written: session.has_written(),
            name: String::from_utf8_lossy(&session.name).into_owned(),
            address: session.listing.remote(),
        };
        let (server, database, tree) = (client.server, client.database, client.tree);
        Ok(Self { server, database, tree, links, greeting: greeting.encode(), reason: None })
    }

    fn name(&self) -> &TreeName {
        &self.tree.identity().tree
    }

    /// Returns the reply for a client that cannot wait any longer, and reports the failure in health.
    pub(crate) fn failure(&self) -> CommandError {
        let (tree, reason) = (self.name(), self.reason.as_deref().unwrap_or("it does not answer"));
        CommandError::loading(match self.tree.home() {
            TreeHome::Elsewhere(home) => {
                self.server.homes.note_failure(self.database, &home, reason);
                format!("the home of tree {tree}, site {home}, is unavailable: {reason}")
            }
            TreeHome::Waiting(reason) => format!("the home of tree {tree} is not ready: {reason}"),
            TreeHome::None | TreeHome::Here => format!("the home of tree {tree} has only just started"),
        })
    }

    /// Returns a link to the home, or `None` if this site has become the home.
    pub(crate) async fn find_home(&mut self) -> Result<Option<HomeLink>, CommandError> {
        let (began, mut follower) = (Instant::now(), self.tree.follow_home());
        loop {
            let home = match follower.get_and_mark_seen() {
                TreeHome::None | TreeHome::Here => return Ok(None),
                TreeHome::Waiting(_) => None,
                TreeHome::Elsewhere(home) => Some(home),
            };
            let round_trip = home.as_ref().and_then(|home| self.links.check(self.name(), home).ok());
            let deadline =
                began + extend_timeout(HOME_WAIT, round_trip.unwrap_or_default().saturating_mul(2));
            tokio::select! { biased;
                () = sleep_until(deadline) => return Err(self.failure()),
                () = follower.changed() => {}
                link = self.keep_dialling(home) => return Ok(Some(link)),
            }
        }
    }

    async fn keep_dialling(&mut self, home: Option<ClusterId>) -> HomeLink {
        let Some(home) = home else { return std::future::pending().await };
        let mut pause = FIRST_PAUSE;
        loop {
            match self.dial(&home).await {
                Ok(link) => {
                    self.server.homes.note_success(self.database);
                    return HomeLink {
                        link,
                        server: self.server.clone(),
                        links: self.links.clone(),
                        tree: self.tree.clone(),
                        home,
                    };
                }
                Err(reason) => self.reason = Some(reason),
            }
            sleep(pause).await;
            pause = MAX_PAUSE.min(2 * pause);
        }
    }

    /// Makes one attempt. It sends no command, so it can be repeated.
    async fn dial(&mut self, home: &ClusterId) -> Result<Link, String> {
        let dials = self.server.homes.dials(home);
        let earlier = self.reason.clone();
        self.reason.get_or_insert_with(|| "too many connections are waiting for a link to it".to_owned());
        let turn = dials.acquire().await;
        self.reason = earlier;
        let dialled = self.links.dial(self.name(), home, self.greeting.clone()).await;
        drop(turn);
        let mut link = dialled.map_err(|error| error.to_string())?;
        let answer = link.receiver.receive().await.map_err(|error| error.to_string())?;
        let reason = match answer.and_then(|frame| frame.body) {
            Some(Body::AppendAnswer(answer)) if answer.outcome == ACCEPTED => return Ok(link),
            Some(Body::AppendAnswer(answer)) => answer.message,
            Some(Body::Refusal(refusal)) => refusal.detail,
            _ => "it closed the link".to_owned(),
        };
        link.sender.close().await;
        Err(reason)
    }
}

impl HomeLink {
    /// Copies commands to the home and replies to the client, until the home closes the connection or the link breaks.
    pub(crate) async fn carry(
        self,
        commands: impl AsyncRead + Unpin,
        replies: impl AsyncWrite + Unpin,
        stop_reading: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let Self { link, server, links, tree, home } = self;
        let check = || links.check(&tree.identity().tree, &home);
        let tunnel = Tunnel::new(&server, &link, || check().map(drop), check().unwrap_or_default());
        // A former home normally closes the connection itself, but it may not know that it was replaced.
        let stop_reading = async {
            let (mut follower, mut stop) = (tree.follow_home(), std::pin::pin!(stop_reading));
            while matches!(follower.get_and_mark_seen(), TreeHome::Elsewhere(site) if site == home) {
                tokio::select! { biased;
                    () = stop.as_mut() => return,
                    _ = tree.gone() => return,
                    () = follower.changed() => {}
                }
            }
        };
        tunnel.run_at_client(link, commands, replies, stop_reading).await
    }
}
