//! [`Placement`]: decides whether a connection's commands run on this site, and when they no longer can.

use std::task::Context;

use futures::FutureExt;
use futures::future::BoxFuture;
use tidewire_core::id::{ClusterId, Incarnation};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Tree, TreeHome};

use super::greeting::UPDATE;
use super::{Greeting, HomeLink, Report};
use crate::commands::{Access, Command, glob};
use crate::connection::rare_event;
use crate::error::CommandError;
use crate::protocol::{Args, Protocol};
use crate::pubsub::events;
use crate::session::Session;

/// Where a command runs.
pub(crate) enum Route {
    Here,
    /// The connection has to wait for the home, and probably to move there.
    Home,
    /// The client has to connect again, for example because the home has left this site.
    Close,
}

/// What a connection had selected and done at the site from which it has moved here.
#[derive(Default)]
pub(crate) struct ConnectionOrigin {
    pub(crate) database: usize,
    pub(super) has_written: bool,
    /// Set after a refused `SELECT`. The commands that follow it in a pipeline were meant for another tree.
    pub(super) wants_other_database: bool,
    /// The total size of the commands that have their replies.
    pub(crate) answered: u64,
    /// The same number in the last report.
    pub(super) reported: u64,
}

fn not_after_move(action: &str) -> CommandError {
    CommandError::new(format_args!(
        "this connection has moved to the home of its tree, so it cannot {action}; use another connection"
    ))
}

impl ConnectionOrigin {
    /// Refuses the commands that only the client's own site could answer.
    pub(crate) fn check(&self, command: &Command) -> Result<(), CommandError> {
        match command.name {
            "reset" => Err(not_after_move("be reset")),
            "wait" if self.has_written => Err(Self::cannot_wait()),
            _ if self.wants_other_database && matches!(command.access, Access::Tree(_)) => {
                Err(CommandError::new(format_args!(
                    "the last SELECT was refused; send SELECT {} to continue in the previous database",
                    self.database
                )))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn cannot_wait() -> CommandError {
        not_after_move("wait for its earlier writes to other databases or homes")
    }

    pub(crate) fn cannot_authenticate() -> CommandError {
        not_after_move("authenticate now")
    }

    pub(crate) fn select(&mut self, args: Args<'_>) -> Result<(), CommandError> {
        self.wants_other_database = usize::try_from(args.integer(1)?) != Ok(self.database);
        if self.wants_other_database { Err(not_after_move("select another database now")) } else { Ok(()) }
    }
}

/// The relation of one connection to the homes of its trees.
#[derive(Default)]
pub(crate) struct Placement {
    /// Set if the connection has moved here from another site.
    pub(crate) origin: Option<ConnectionOrigin>,
    /// Whether this site serves the selected database, as checked after the current commands had arrived.
    pub(crate) is_checked: bool,
    /// By database: why the home was not reached. The rest of a pipeline gets this reply without waiting again.
    pub(crate) failures: SmallMap<usize, CommandError>,
    /// The link that gets the client's commands. This site writes no reply of its own until the link is settled.
    pub(crate) link: Option<Box<HomeLink>>,
    /// The settled links of other databases and rights.
    pub(crate) parked: Vec<HomeLink>,
    /// The databases that the connection has written to on other sites, and those sites.
    pub(crate) written: Vec<(usize, ClusterId)>,
    /// For each database that the connection has used here, a future that completes once when its home leaves.
    used: SmallMap<usize, (Incarnation, BoxFuture<'static, ()>)>,
}

impl Placement {
    pub(crate) fn has_links(&self) -> bool {
        self.link.is_some() || !self.parked.is_empty()
    }

    /// Starts passing commands on to a link, and tells its home about any change of the session.
    pub(crate) fn enter(&mut self, mut link: HomeLink, greeting: Option<Greeting>) {
        let mut greeting = greeting.unwrap_or_else(|| link.greeting.clone());
        greeting.has_written |= self.written.iter().any(|(_, home)| *home != link.home);
        if greeting != link.greeting {
            link.queue([vec![UPDATE.into()], greeting.encode()].concat().iter());
            link.greeting = greeting;
        }
        self.link = Some(Box::new(link));
    }

    /// Stops passing commands on, and keeps the link unless it has failed.
    pub(crate) fn park(&mut self, protocol: &mut Protocol) {
        let Some(mut link) = self.link.take() else { return };
        let place = (link.greeting.database, link.home.clone());
        if link.report.has(Report::HAS_WRITTEN) && !self.written.contains(&place) {
            self.written.push(place);
        }
        if link.is_settled() {
            // A transaction may have contained `HELLO`.
            *protocol = if link.report.has(Report::RESP3) { Protocol::Resp3 } else { Protocol::Resp2 };
            link.greeting.protocol = *protocol;
            self.parked.push(*link);
        }
    }

    /// Returns whether the connection must close, because this site has stopped serving a tree that it has used.
    pub(crate) fn poll_displaced(&mut self, cx: &mut Context<'_>) -> bool {
        self.used.values_mut().any(|(_, left)| left.poll_unpin(cx).is_ready())
    }

    fn note_use(&mut self, database: usize, tree: &Tree) {
        let incarnation = tree.identity().incarnation;
        if self.used.get(&database).is_none_or(|(known, _)| *known != incarnation) {
            let mut home = tree.follow_home();
            let left = rare_event(async move {
                while home.get_and_mark_seen().accepts_writes() {
                    home.changed().await;
                }
            });
            self.used.insert(database, (incarnation, left.fuse().boxed()));
        }
    }
}

/// Returns to the parked link that has the session's database and rights, if there is one.
pub(crate) fn resume(session: &mut Session, protocol: Protocol) {
    let database = session.database;
    if session.placement.parked.iter().any(|link| link.greeting.database == database)
        && (session.queued.is_none() && session.watches.is_none() && session.subscriptions.is_none())
        && let (Ok(greeting), Ok(client)) = (Greeting::of(session, protocol), session.take_client())
        && client.rights.caller().sees(client.tree.identity().tree.as_str())
    {
        let fits = |link: &mut HomeLink| {
            (link.greeting.database, link.greeting.may_write) == (database, greeting.may_write)
        };
        let found = session.placement.parked.extract_if(.., fits).next();
        if let Some(link) = found.filter(|link| !link.needs_replacing()) {
            session.placement.enter(link, Some(greeting));
        }
    }
    // After a change of its rights, a subscriber would otherwise wait for messages in vain.
    session.is_closing |= session.placement.parked.iter().any(|link| link.report.has(Report::SUBSCRIBED));
}

fn is_answered_anywhere(command: &Command, args: Args<'_>) -> bool {
    if command.name == "config|get" {
        let setting = events::SETTING.as_bytes();
        return !args
            .skip(2)
            .iter()
            .any(|name| glob::Pattern::new(&name.to_ascii_lowercase()).matches(setting));
    }
    matches!(command.name, "hello" | "auth" | "select" | "ping" | "echo" | "quit" | "reset" | "info")
        || command.name.starts_with("client")
        || command.name.starts_with("command")
}

/// Decides where a command runs that the client has the right to send.
pub(crate) fn route(session: &mut Session, command: &Command, args: Args<'_>) -> Result<Route, CommandError> {
    if session.placement.is_checked || is_answered_anywhere(command, args) {
        return Ok(Route::Here);
    }
    // A command that needs the missing tree fails on its own.
    let Ok(client) = session.take_client() else { return Ok(Route::Here) };
    let (placement, tree) = (&mut session.placement, &client.tree);
    if tree.home().accepts_writes() {
        placement.note_use(client.database, tree);
        placement.is_checked = true;
        session.return_client(client);
        return Ok(Route::Here);
    }
    if placement.origin.is_some() || placement.used.contains_key(&client.database) {
        return Ok(Route::Close);
    }
    // Scripts probe a new site with this before they start the sites that it waits for. `INFO` has the same number.
    if command.name == "dbsize" && matches!(tree.home(), TreeHome::Waiting(_)) {
        return Ok(Route::Here);
    }
    // Without access to the tree, only commands such as `TIME` get this far.
    if !client.rights.caller().sees(tree.identity().tree.as_str()) {
        return Ok(Route::Here);
    }
    let obstacle = if let Some(failure) = placement.failures.get(&client.database) {
        // Libraries subscribe again after a disconnect, but not after an error.
        if matches!(command.name, "subscribe" | "psubscribe" | "ssubscribe") {
            return Ok(Route::Close);
        }
        failure.clone()
    } else if session.watches.is_some() || session.subscriptions.is_some() {
        CommandError::new(
            "this connection has watches or subscriptions in another database, so it cannot move to the home of this \
             one; use another connection",
        )
    } else if session.queued.is_some() {
        CommandError::loading("the home of the tree was unavailable when this transaction began")
    } else {
        return Ok(Route::Home);
    };
    // If `MULTI` failed, the commands of its transaction might later run one by one.
    if matches!(command.name, "multi" | "discard" | "unwatch") || command.name.ends_with("unsubscribe") {
        return Ok(Route::Here);
    }
    Err(obstacle)
}
