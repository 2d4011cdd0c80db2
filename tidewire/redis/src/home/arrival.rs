//! Serves the connections that other sites pass on to this home.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::client_links::{ClientLinks, ClientPermit, RedisFrontend};
use tidewire_cluster::frontend::drain::Drain;
use tidewire_cluster::status::HealthProblem;
use tidewire_core::error::ErrorKind;
use tidewire_core::id::TreeName;
use tidewire_core::transport::Link;
use tidewire_core::transport::wire::{AppendAnswer, Frame, frame::Body};
use tidewire_core::tree::TreeHome;
use tokio::time::timeout;

use super::greeting::Greeting;
use super::notices;
use super::placement::ConnectionOrigin;
use super::tunnel::{ACCEPTED, PART_BYTES, Tunnel, TunnelControl};
use crate::connection::{CloseRequest, Connection, rare_event};
use crate::protocol::Protocol;
use crate::rights::Rights;
use crate::server::log_failure;
use crate::session::Session;
use crate::state::{Counted, ServerState};

/// How long the first answer may wait for room on the link.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl RedisFrontend for ServerState {
    fn serve_link(self: Arc<Self>, link: Link, greeting: Vec<Bytes>, permit: ClientPermit) {
        if let Some(open) = self.open.get() {
            let drain = Drain::new(open.site.stop_token());
            open.tasks.spawn("redis connection", serve(self.clone(), link, greeting, permit, drain));
        }
    }

    fn has_database(&self, tree: &TreeName) -> bool {
        self.database_of(tree).is_some()
    }

    fn notices(&self) -> Vec<HealthProblem> {
        notices::all(self)
    }
}

/// Creates the session, or returns why this site cannot serve it.
fn admit(
    server: &Arc<ServerState>,
    greeting: &[Bytes],
    permit: &ClientPermit,
) -> Result<(Session, Protocol), String> {
    let greeting = Greeting::decode(greeting).ok_or("it does not understand the request; upgrade it")?;
    let (name, peer) = (&permit.tree.identity().tree, permit.peer());
    let site = server.site().map_err(|_| "it is not ready")?;
    site.check_caller(name, peer).map_err(|error| error.to_string())?;
    match permit.tree.home() {
        TreeHome::Here => {}
        TreeHome::Waiting(reason) => return Err(reason),
        TreeHome::Elsewhere(home) => return Err(format!("it says that the home is {home}")),
        TreeHome::None => return Err("the tree has no home there; set `home` on every site".to_owned()),
    }
    let database = server.database_of(name).ok_or("its redis.databases lacks the tree")?;
    let role = if greeting.may_write && permit.may_write { Role::Write } else { Role::Read };
    let holder = match permit.may_write {
        true => format!("that the client used at site {peer}"),
        false => format!("of any client of the read-only peer {peer}"),
    };
    let mut session = Session::with_rights(server.clone(), Rights::granted(holder, role, name.as_str()));
    session.take_seat().map_err(|_| "max number of clients reached")?;
    session.select(database);
    session.name = greeting.name.into_bytes();
    session.listing.set_addresses(greeting.address, Some(server.config.address));
    session.placement.origin = Some(ConnectionOrigin {
        database: greeting.database,
        has_written: greeting.has_written,
        ..ConnectionOrigin::default()
    });
    Ok((session, greeting.protocol))
}

async fn serve(
    server: Arc<ServerState>,
    mut link: Link,
    greeting: Vec<Bytes>,
    permit: ClientPermit,
    drain: Drain,
) {
    let admitted = if drain.has_started() {
        Err("it is shutting down".to_owned())
    } else {
        admit(&server, &greeting, &permit)
    };
    let (outcome, message) = match &admitted {
        Ok(_) => (ACCEPTED, String::new()),
        Err(reason) => (ErrorKind::Unavailable.name(), reason.clone()),
    };
    let answer = AppendAnswer { outcome: outcome.to_owned(), message, flag: true, ..AppendAnswer::default() };
    let sent = timeout(ANSWER_TIMEOUT, link.sender.send(Frame::new(0, Body::AppendAnswer(answer)))).await;
    let (Ok((session, protocol)), Ok(Ok(()))) = (admitted, sent) else {
        let _timed_out = timeout(ANSWER_TIMEOUT, link.sender.close()).await;
        return;
    };
    let _counted = Counted::new(&server.connections);
    let (close, (near, far)) = (CloseRequest::default(), tokio::io::duplex(PART_BYTES));
    let tunnel = async {
        let tunnel =
            Tunnel::new(&server, &link, || permit.check(), link.receiver.round_trip(), TunnelControl::new());
        log_failure(tunnel.run_at_home(link, far).await);
        // Nobody would get the replies, so this cancels a blocked pop and the commands that have not begun.
        close.set();
    };
    let connection =
        async { log_failure(Connection::new(Box::new(near), session, protocol).run(&close).await) };
    let mut both = pin!(futures::future::join(tunnel, connection));
    tokio::select! { biased;
        () = rare_event(drain.grace_period_over()) => close.set(),
        _ = both.as_mut() => return,
    }
    drain.finish(both).await;
}
