//! [`Placement`]: decides whether a connection's commands run on this site, and when they no longer can.

use std::task::Context;

use futures::FutureExt;
use futures::future::BoxFuture;
use tidewire_core::id::Incarnation;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Tree, TreeHome};

use crate::commands::{Access, Command, glob};
use crate::connection::rare_event;
use crate::error::CommandError;
use crate::protocol::Args;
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
pub(crate) struct ConnectionOrigin {
    pub(crate) database: usize,
    pub(super) has_written: bool,
    /// Set after a refused `SELECT`. The commands that follow it in a pipeline were meant for another tree.
    pub(super) wants_other_database: bool,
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
            "auth" => Err(Self::cannot_authenticate()),
            "reset" => Err(not_after_move("be reset")),
            "wait" if self.has_written => {
                Err(not_after_move("wait for its earlier writes to other databases"))
            }
            _ if self.wants_other_database && matches!(command.access, Access::Tree(_)) => {
                Err(CommandError::new(format_args!(
                    "the last SELECT was refused; send SELECT {} to continue in the previous database",
                    self.database
                )))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn cannot_authenticate() -> CommandError {
        not_after_move("authenticate again")
    }

    pub(crate) fn select(&mut self, args: Args<'_>) -> Result<(), CommandError> {
        self.wants_other_database = usize::try_from(args.integer(1)?) != Ok(self.database);
        if self.wants_other_database { Err(not_after_move("select another database")) } else { Ok(()) }
    }
}

/// The relation of one connection to the homes of its trees.
#[derive(Default)]
pub(crate) struct Placement {
    /// Set if the connection has moved here from another site.
    pub(crate) origin: Option<ConnectionOrigin>,
    /// Whether this site serves the selected database, as checked after the current commands had arrived.
    pub(crate) is_checked: bool,
    /// Why the home was not reached. The rest of a pipeline gets this reply without waiting again.
    pub(crate) failure: Option<CommandError>,
    /// For each database that the connection has used here, a future that completes once when its home leaves.
    used: SmallMap<usize, (Incarnation, BoxFuture<'static, ()>)>,
}

impl Placement {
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
    let obstacle = if let Some(failure) = &placement.failure {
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
