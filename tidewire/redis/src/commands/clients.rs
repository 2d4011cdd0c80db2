//! `CLIENT LIST` and `CLIENT INFO`, and the list of open connections behind them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::definition::Command;
use super::definition::Handler::Immediate;
use super::definition::flags::{LOADING, NOSCRIPT};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter, parse_integer};
use crate::session::Session;

pub(super) const COMMANDS: &[Command] = &[
    Command::new("client|info", 2, NOSCRIPT | LOADING, Immediate(info)),
    Command::new("client|list", -2, NOSCRIPT | LOADING, Immediate(list)),
];

/// What a connection had published at the end of its last batch of commands.
struct ClientDetails {
    remote: Option<SocketAddr>,
    local: Option<SocketAddr>,
    name: Vec<u8>,
    database: usize,
    /// The numbers of channels, patterns and shard channels.
    subscriptions: [usize; 3],
    command: &'static str,
    connected: Instant,
    active: Instant,
}

impl ClientDetails {
    fn is_subscriber(&self) -> bool {
        self.subscriptions != [0; 3]
    }

    fn line(&self, id: u64) -> String {
        let address =
            |address: Option<SocketAddr>| address.map(|known| known.to_string()).unwrap_or_default();
        let ([channels, patterns, shards], flags) =
            (self.subscriptions, if self.is_subscriber() { 'P' } else { 'N' });
        // Libraries expect the constant fields too.
        format!(
            "id={id} addr={} laddr={} fd=0 name={} age={} idle={} flags={flags} db={} sub={channels} psub={patterns} \
             ssub={shards} multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 obl=0 oll=0 omem=0 tot-mem=0 \
             events=r cmd={} user=default redir=-1\n",
            address(self.remote),
            address(self.local),
            String::from_utf8_lossy(&self.name),
            self.connected.elapsed().as_secs(),
            self.active.elapsed().as_secs(),
            self.database,
            self.command,
        )
    }
}

/// The open connections by their IDs. Each has its own lock, so that they do not wait for each other.
#[derive(Default)]
pub(crate) struct ClientRegistry(Mutex<BTreeMap<u64, Arc<Mutex<ClientDetails>>>>);

/// The entry of one connection in the registry. It is removed on drop.
pub(crate) struct ClientListing {
    registry: Arc<ClientRegistry>,
    id: u64,
    details: Arc<Mutex<ClientDetails>>,
    /// The name of the last command, until it is published.
    pub(crate) command: Option<&'static str>,
}

impl ClientListing {
    pub(crate) fn new(registry: Arc<ClientRegistry>, id: u64) -> Self {
        let now = Instant::now();
        let details = Arc::new(Mutex::new(ClientDetails {
            remote: None,
            local: None,
            name: Vec::new(),
            database: 0,
            subscriptions: [0; 3],
            command: "NULL",
            connected: now,
            active: now,
        }));
        registry.0.lock().insert(id, details.clone());
        Self { registry, id, details, command: None }
    }

    pub(crate) fn set_addresses(&self, remote: Option<SocketAddr>, local: Option<SocketAddr>) {
        let mut details = self.details.lock();
        (details.remote, details.local) = (remote, local);
    }

    pub(crate) fn remote(&self) -> Option<SocketAddr> {
        self.details.lock().remote
    }

    /// Shows the state of the connection to the others, if it has run a command since the last call.
    pub(crate) fn publish(&mut self, name: &[u8], database: usize, subscriptions: [usize; 3]) {
        let Some(command) = self.command.take() else { return };
        let mut details = self.details.lock();
        details.subscriptions = subscriptions;
        name.clone_into(&mut details.name);
        (details.database, details.command, details.active) = (database, command, Instant::now());
    }
}

impl Drop for ClientListing {
    fn drop(&mut self) {
        self.registry.0.lock().remove(&self.id);
    }
}

fn info(session: &mut Session, _: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    session.listing.command = Some("client|info");
    session.publish_listing();
    let line = session.listing.details.lock().line(session.id);
    reply.text(&line);
    Ok(())
}

/// Returns the IDs that the options select, or `None` if they select all.
fn selected_ids(options: Args<'_>) -> Result<Option<BTreeSet<i64>>, CommandError> {
    if options.is_empty()
        || (options.len() == 2
            && options.is(0, "type")
            && (options.is(1, "normal") || options.is(1, "pubsub")))
    {
        Ok(None)
    } else if options.len() == 2 && options.is(0, "type") {
        let is_known = ["master", "replica", "slave"].into_iter().any(|name| options.is(1, name));
        if is_known {
            Ok(Some(BTreeSet::new()))
        } else {
            Err(CommandError::quoting("Unknown client type ", &options[1], ""))
        }
    } else if options.len() > 1 && options.is(0, "id") {
        let ids: Option<BTreeSet<i64>> = options.skip(1).iter().map(parse_integer).collect();
        ids.map(Some).ok_or(CommandError::fixed("ERR Invalid client ID"))
    } else {
        Err(CommandError::SYNTAX)
    }
}

/// `CLIENT LIST [TYPE type|ID id [id ...]]`. Shows other connections only if the token may read their database.
fn list(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let ids = selected_ids(args.skip(2))?;
    session.listing.command = Some("client|list");
    session.publish_listing();
    let (server, rights) = (&session.server, session.rights()?);
    let is_visible = |database: usize| {
        server.find_tree(database).is_ok_and(|tree| rights.caller().sees(tree.identity().tree.as_str()))
    };
    let visible: Vec<bool> = (0..server.database_count()).map(is_visible).collect();
    let (clients, mut text) = (server.clients.0.lock().clone(), String::new());
    for (id, details) in clients {
        let details = details.lock();
        let is_selected = ids.as_ref().is_none_or(|ids| ids.contains(&id.cast_signed()));
        let has_type = !args.is(2, "type") || args.is(3, "pubsub") == details.is_subscriber();
        if is_selected && has_type && (id == session.id || visible[details.database]) {
            text.push_str(&details.line(id));
        }
    }
    reply.text(&text);
    Ok(())
}
