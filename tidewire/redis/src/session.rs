//! [`Session`]: the state that commands keep for one connection, and the checks before a command runs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Context;

use parking_lot::Mutex;
use tidewire_cluster::frontend::accepted_tokens::{OpenRequest, OpenRequestGuard};
use tidewire_cluster::frontend::connection_budget::{ActiveRequest, ConnectionSlot};
use tidewire_core::tree::Tree;
use tokio::sync::OwnedSemaphorePermit;

use super::commands::{Access, ClientListing, Command, flags};
use super::connection::multi::QueuedCommands;
use super::data::{Client, Handover, Watches};
use super::error::CommandError;
use super::home::{ConnectionOrigin, Placement, Report};
use super::metrics::CommandTally;
use super::protocol::{Args, RequestLimits};
use super::pubsub::{Outbox, Subscriptions};
use super::rights::Rights;
use super::state::ServerState;

/// The state of one client.
pub(crate) struct Session {
    pub(crate) server: Arc<ServerState>,
    pub(crate) id: u64,
    /// Empty if the client has set none.
    pub(crate) name: Vec<u8>,
    /// Set to close the connection after the current reply.
    pub(crate) is_closing: bool,
    /// Set between `MULTI` and `EXEC`.
    pub(crate) queued: Option<QueuedCommands>,
    /// Set while `EXEC` runs the commands that need the connection.
    pub(crate) is_in_exec: bool,
    pub(crate) subscriptions: Option<Subscriptions>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) placement: Placement,
    pub(crate) watches: Option<Watches>,
    pub(crate) handover: Handover,
    pub(crate) listing: ClientListing,
    /// Shared with each [`Client`] of this session.
    pub(crate) script_handover: Arc<Mutex<Handover>>,
    pub(crate) database: usize,
    /// The databases that the connection has written to, for `WAIT`.
    written: Vec<usize>,
    /// Holds the tree of `database`, and is kept for one batch of commands.
    client: Option<Client>,
    /// `None` until the client has authenticated.
    rights: Option<Rights>,
    /// Makes a reload close the connection if its token loses access.
    login: Option<OpenRequestGuard>,
    open_request: Arc<OpenRequest>,
    /// `None` if the connection has moved here, and so has no socket.
    slot: Option<Arc<ConnectionSlot>>,
    /// Protects the connection from eviction. Only clients that have not authenticated give way to new ones.
    seat: Option<(OwnedSemaphorePermit, Option<ActiveRequest>)>,
    tally: CommandTally,
}

impl Session {
    pub(crate) fn new(
        server: Arc<ServerState>,
        slot: Option<Arc<ConnectionSlot>>,
        open_request: Arc<OpenRequest>,
    ) -> Self {
        let id = server.accepted.fetch_add(1, Ordering::Relaxed) + 1;
        Self {
            id,
            listing: ClientListing::new(server.clients.clone(), id),
            name: Vec::new(),
            is_closing: false,
            queued: None,
            is_in_exec: false,
            subscriptions: None,
            outbox: Arc::default(),
            placement: Placement::default(),
            watches: None,
            handover: Handover::default(),
            script_handover: Arc::default(),
            database: 0,
            written: Vec::new(),
            client: None,
            rights: (!server.requires_password()).then(Rights::default),
            login: None,
            open_request,
            slot,
            seat: None,
            tally: CommandTally::default(),
            server,
        }
    }

    /// Creates the session of a client that another site has authenticated.
    pub(crate) fn with_rights(server: Arc<ServerState>, rights: Rights) -> Self {
        Self { rights: Some(rights), ..Self::new(server, None, Arc::default()) }
    }

    pub(crate) fn has_written(&self) -> bool {
        !self.written.is_empty()
    }

    /// Marks the connection for closing if it has lost its home or its messages, and returns whether it is closing.
    pub(crate) fn poll_closing(&mut self, cx: &mut Context<'_>) -> bool {
        self.is_closing |= self.placement.poll_displaced(cx)
            || self.subscriptions.as_mut().is_some_and(|subscriptions| subscriptions.poll_ended(cx));
        self.is_closing
    }

    /// Waits until the messages that the connection has published are queued for their subscribers.
    pub(crate) async fn finish_publishing(&mut self) {
        if self.outbox.is_used() {
            self.server.broker.delivered(self.database).await;
        }
    }

    /// Restores the state of a new connection.
    pub(crate) fn reset(&mut self) {
        self.name = Vec::new();
        (self.queued, self.watches, self.subscriptions) = (None, None, None);
        self.placement.parked.retain(|link| !link.report.has(Report::STATEFUL));
        self.select(0);
        if self.server.requires_password() {
            (self.rights, self.login) = (None, None);
        }
    }

    /// Counts the connection towards the client limit, or marks it for closing if the limit is reached.
    pub(crate) fn take_seat(&mut self) -> Result<(), CommandError> {
        if self.seat.is_some() {
            return Ok(());
        }
        let Ok(permit) = self.server.seats.clone().try_acquire_owned() else {
            if let Some(open) = self.server.open.get() {
                open.metrics.rejected_connections.inc();
            }
            self.is_closing = true;
            return Err(CommandError::MAX_CLIENTS);
        };
        self.seat = Some((permit, self.slot.as_ref().map(|slot| slot.begin_request())));
        Ok(())
    }

    /// Checks a password. If it is wrong, the connection keeps the rights that it had.
    pub(crate) fn authenticate(&mut self, secret: &[u8]) -> Result<(), CommandError> {
        if self.placement.origin.is_some() {
            return Err(ConnectionOrigin::cannot_authenticate());
        }
        let Some(tokens) = self.server.tokens.current() else { return Ok(()) };
        let rights = Rights::of(secret, &tokens)?;
        self.take_seat()?;
        let is_hidden = |subscriptions: &mut Subscriptions| {
            !rights.caller().sees(subscriptions.tree.identity().tree.as_str())
        };
        self.is_closing |= self.subscriptions.take_if(is_hidden).is_some();
        // Dropping the old guard clears the watched secret, so that has to come first.
        drop(self.login.take());
        self.login = Some(self.open_request.begin(secret));
        (self.rights, self.client) = (Some(rights), None);
        Ok(())
    }

    /// Returns the rights of the client, or `NOAUTH`.
    pub(crate) fn rights(&self) -> Result<&Rights, CommandError> {
        self.rights.as_ref().ok_or(CommandError::NO_AUTH)
    }

    pub(crate) fn request_limits(&self) -> RequestLimits {
        if self.rights.is_some() { self.server.limits } else { RequestLimits::UNAUTHENTICATED }
    }

    /// Checks that the client may run a command now.
    pub(crate) fn admit(&mut self, command: &Command) -> Result<(), CommandError> {
        if command.access != Access::Anyone {
            self.rights()?;
        }
        if let Some(origin) = &self.placement.origin {
            origin.check(command)?;
        }
        if !command.has(flags::LOADING) {
            self.server.site()?;
        }
        if matches!(command.access, Access::Tree(_)) && self.authorize(command).is_err() {
            (self.rights, self.client) = (Some(self.rights()?.reloaded(&self.server.tokens)?), None);
            self.authorize(command)?;
        }
        Ok(())
    }

    fn authorize(&mut self, command: &Command) -> Result<(), CommandError> {
        if let Some(name) = self.server.config.databases.get(self.database) {
            return self.rights()?.check(command, name);
        }
        let client = self.client()?;
        client.rights.check(command, client.tree.identity().tree.as_str())
    }

    pub(crate) fn select(&mut self, database: usize) {
        (self.database, self.client) = (database, None);
        self.placement.is_checked = false;
    }

    /// Returns the tree of the selected database.
    pub(crate) fn tree(&mut self) -> Result<&Tree, CommandError> {
        Ok(&self.client()?.tree)
    }

    /// Returns what data commands need to know about this session.
    pub(crate) fn client(&mut self) -> Result<&Client, CommandError> {
        if self.client.is_none() {
            self.client = Some(self.take_client()?);
        }
        Ok(self.client.as_ref().expect("it was just set"))
    }

    /// Returns the tree that the commands of this batch have used, if any.
    pub(crate) fn current_tree(&self) -> Option<&Tree> {
        self.client.as_ref().map(|client| &client.tree)
    }

    /// Like [`client`](Self::client), for a caller that needs to own it. All connections share its reference counts, so
    /// this is cheaper than a clone. The caller must [return](Self::return_client) it before the next command runs.
    pub(crate) fn take_client(&mut self) -> Result<Client, CommandError> {
        match self.client.take() {
            Some(client) => Ok(client),
            None => Ok(Client {
                tree: self.server.find_tree(self.database)?,
                rights: self.rights()?.clone(),
                database: self.database,
                server: self.server.clone(),
                script_handover: self.script_handover.clone(),
                outbox: self.outbox.clone(),
            }),
        }
    }

    pub(crate) fn return_client(&mut self, client: Client) {
        self.client = Some(client);
    }

    /// Notes that the connection writes to the selected database.
    pub(crate) fn note_write(&mut self, command: &Command, args: Args<'_>) {
        // A blocking pop would wait for those before it in any case.
        if !command.has(flags::BLOCKING) {
            self.handover.note(&self.server.pop_queues, self.database, command, args);
        }
        if !self.written.contains(&self.database) {
            self.written.push(self.database);
        }
    }

    /// Returns the trees that the connection has written to and that still exist, or else the selected one.
    pub(crate) fn written_trees(&self) -> Result<Vec<Tree>, CommandError> {
        if !self.placement.written.is_empty() {
            return Err(ConnectionOrigin::cannot_wait());
        }
        let trees: Vec<Tree> =
            self.written.iter().filter_map(|database| self.server.find_tree(*database).ok()).collect();
        Ok(if trees.is_empty() { vec![self.server.find_tree(self.database)?] } else { trees })
    }

    /// Counts a reply in the metrics. `command` is `None` if it is unknown.
    pub(crate) fn count(&mut self, command: Option<&Command>, is_ok: bool) {
        self.listing.command = Some(command.map_or("NULL", |command| command.name));
        if let Some(open) = self.server.open.get() {
            self.tally.add(&open.metrics, command, is_ok);
        }
    }

    /// Updates what `CLIENT LIST` shows of this connection.
    pub(crate) fn publish_listing(&mut self) {
        self.listing.publish(
            &self.name,
            self.database,
            self.subscriptions.as_ref().map_or([0; 3], Subscriptions::counts),
        );
    }

    /// Publishes the counts, and releases the tree so that an idle connection does not keep a deleted one in memory.
    pub(crate) fn end_batch(&mut self) {
        self.publish_listing();
        (self.client, self.placement.is_checked) = (None, false);
        if let Some(open) = self.server.open.get() {
            self.tally.publish(&open.metrics);
        }
    }
}
