//! [`Departure`]: waits for the home of a tree, and passes a connection on to it.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::frontend::client_links::ClientLinks;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::transport::{Link, extend_timeout};
use tidewire_core::tree::{Tree, TreeHome};
use tokio::time::{Instant, sleep, sleep_until};

use super::greeting::Greeting;
use super::link::HomeLink;
use super::tunnel::{ACCEPTED, PART_BYTES, Tunnel, TunnelControl};
use crate::error::CommandError;
use crate::protocol::Protocol;
use crate::server::log_failure;
use crate::session::Session;
use crate::state::ServerState;

/// How long a command waits for the home. It is longer than the tunnel's heartbeat, and redis-py gives up after 5 s.
const HOME_WAIT: Duration = Duration::from_millis(3500);
/// The wait starts over this often if the home has accepted other connections, because a crowd has to take turns.
const EXTRA_WAITS: usize = 2;
/// The pause between two attempts doubles within these bounds.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// A connection that is looking for its home.
pub(crate) struct Departure {
    server: Arc<ServerState>,
    database: usize,
    tree: Tree,
    links: Arc<dyn ClientLinks>,
    greeting: Greeting,
    /// Why the last attempt failed.
    reason: Option<String>,
}

impl Departure {
    pub(crate) fn new(session: &mut Session, protocol: Protocol) -> Result<Self, CommandError> {
        let client = session.take_client()?;
        let links = client.server.site()?.clone();
        let greeting = Greeting::of(session, protocol)?;
        let (server, database, tree) = (client.server, client.database, client.tree);
        Ok(Self { server, database, tree, links, greeting, reason: None })
    }

    fn name(&self) -> &TreeName {
        &self.tree.identity().tree
    }

    /// Returns the time to wait for a home, which is longer only if the link is very slow.
    fn patience(&self, home: &ClusterId) -> Duration {
        let round_trip = self.links.check(self.name(), home).unwrap_or_default();
        HOME_WAIT.max(extend_timeout(MAX_PAUSE, round_trip.saturating_mul(2)))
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
            let patience = home.as_ref().map_or(HOME_WAIT, |home| self.patience(home));
            let (server, database) = (self.server.clone(), self.database);
            let timed_out = async {
                sleep_until(began + patience).await;
                for _ in 0..EXTRA_WAITS {
                    let accepted = server.homes.successes.lock().get(&database).copied();
                    sleep_until(accepted.unwrap_or(began) + patience).await;
                }
            };
            tokio::select! { biased;
                () = timed_out => return Err(self.failure()),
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
                    return self.start_tunnel(link, home);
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
        let dialled = self.links.dial(self.name(), home, self.greeting.encode()).await;
        drop(turn);
        let mut link = dialled.map_err(|error| error.to_string())?;
        let answer = link.receiver.receive().await.map_err(|error| error.to_string())?;
        let reason = match answer.and_then(|frame| frame.body) {
            Some(Body::AppendAnswer(answer)) if answer.outcome == ACCEPTED && answer.flag => return Ok(link),
            // Without the flag, the home would send its replies without reports.
            Some(Body::AppendAnswer(answer)) if answer.outcome == ACCEPTED => {
                "it needs an upgrade".to_owned()
            }
            Some(Body::AppendAnswer(answer)) => answer.message,
            Some(Body::Refusal(refusal)) => refusal.detail,
            _ => "it closed the link".to_owned(),
        };
        link.sender.close().await;
        Err(reason)
    }

    /// Runs the tunnel in a task of its own, so that it stays open while the client uses another database.
    fn start_tunnel(&self, link: Link, home: ClusterId) -> HomeLink {
        let (server, links, tree) = (self.server.clone(), self.links.clone(), self.tree.clone());
        let (control, (near, far)) = (TunnelControl::new(), tokio::io::duplex(PART_BYTES));
        let (greeting, share, patience) =
            (self.greeting.clone(), server.memory.share(), self.patience(&home));
        let started = HomeLink::new(home.clone(), greeting, near, control.clone(), share, patience);
        let Some(open) = self.server.open.get() else { return started };
        open.tasks.spawn("redis tunnel", async move {
            let check = || links.check(&tree.identity().tree, &home);
            let tunnel =
                Tunnel::new(&server, &link, || check().map(drop), check().unwrap_or_default(), control);
            // A former home normally closes the connection itself, but it may not know that it was replaced.
            let stop_reading = async {
                let mut follower = tree.follow_home();
                while matches!(follower.get_and_mark_seen(), TreeHome::Elsewhere(site) if site == home) {
                    tokio::select! { biased;
                        _ = tree.gone() => return,
                        () = follower.changed() => {}
                    }
                }
            };
            log_failure(tunnel.run_at_client(link, far, stop_reading).await);
        });
        started
    }
}
