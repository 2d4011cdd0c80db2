//! [`Greeting`]: the state of a session that moves with it. It never contains the client's password.

use std::net::SocketAddr;

use bytes::Bytes;
use tidewire_cluster::config::Role;

use crate::commands::check_name;
use crate::error::CommandError;
use crate::protocol::{Args, Protocol};
use crate::session::Session;

/// The name of a command without a reply, whose arguments are a new greeting. It cannot change rights or the database.
pub(super) const UPDATE: &str = "tidewire.greeting";
/// The last item of a greeting. Without it, a home with release 0.6 would send no [reports](super::report).
const WANTS_REPORTS: &str = "true";

/// The items in the first frame of a link, which `docs/internals/format.md` describes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Greeting {
    pub(super) protocol: Protocol,
    pub(super) may_write: bool,
    /// The number of the database at the client's site.
    pub(super) database: usize,
    /// Whether the connection has written to another database, or at another home.
    pub(super) has_written: bool,
    pub(super) name: String,
    pub(super) address: Option<SocketAddr>,
}

impl Greeting {
    pub(super) fn of(session: &Session, protocol: Protocol) -> Result<Self, CommandError> {
        let rights = session.rights()?.reloaded(&session.server.tokens)?;
        Ok(Self {
            protocol,
            may_write: rights.caller().authorize(Role::Write, None).is_ok(),
            database: session.database,
            has_written: session.has_written()
                || session.placement.written.iter().any(|(database, _)| *database != session.database),
            name: String::from_utf8_lossy(&session.name).into_owned(),
            address: session.listing.remote(),
        })
    }

    /// Applies the command if it is an update of a moved connection, and returns the new protocol.
    pub(crate) fn apply_update(session: &mut Session, args: Args<'_>) -> Option<Protocol> {
        let origin = session.placement.origin.as_mut().filter(|_| args.is(0, UPDATE))?;
        let greeting = Self::decode(&args.skip(1).iter().take(7).collect::<Vec<_>>())?;
        (origin.has_written, session.name) = (greeting.has_written, greeting.name.into_bytes());
        Some(greeting.protocol)
    }

    pub(super) fn encode(&self) -> Vec<Bytes> {
        let items = [
            if self.protocol == Protocol::Resp2 { "2" } else { "3" }.to_owned(),
            self.may_write.to_string(),
            self.database.to_string(),
            self.has_written.to_string(),
            self.name.clone(),
            self.address.map(|address| address.to_string()).unwrap_or_default(),
            WANTS_REPORTS.to_owned(),
        ];
        items.map(Bytes::from).into()
    }

    pub(super) fn decode(items: &[impl AsRef<[u8]>]) -> Option<Self> {
        let text = |index: usize| str::from_utf8(items.get(index)?.as_ref()).ok();
        text(6).filter(|last| *last == WANTS_REPORTS)?;
        Some(Self {
            protocol: match text(0)? {
                "2" => Protocol::Resp2,
                "3" => Protocol::Resp3,
                _ => return None,
            },
            may_write: text(1)?.parse().ok()?,
            database: text(2)?.parse().ok()?,
            has_written: text(3)?.parse().ok()?,
            name: text(4).filter(|name| check_name(name.as_bytes()).is_ok())?.to_owned(),
            address: text(5)?.parse().ok(),
        })
    }
}
