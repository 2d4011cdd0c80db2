//! [`Greeting`]: the state of a session that moves with it. It never contains the client's password.

use std::net::SocketAddr;

use bytes::Bytes;

use crate::protocol::Protocol;

/// The items in the first frame of a link, which `docs/internals/format.md` describes.
pub(super) struct Greeting {
    pub(super) protocol: Protocol,
    pub(super) may_write: bool,
    /// The number of the database at the client's site.
    pub(super) database: usize,
    /// Whether the connection has written to another database before it moved.
    pub(super) has_written: bool,
    pub(super) name: String,
    pub(super) address: Option<SocketAddr>,
}

impl Greeting {
    pub(super) fn encode(&self) -> Vec<Bytes> {
        let items = [
            if self.protocol == Protocol::Resp2 { "2" } else { "3" }.to_owned(),
            self.may_write.to_string(),
            self.database.to_string(),
            self.has_written.to_string(),
            self.name.clone(),
            self.address.map(|address| address.to_string()).unwrap_or_default(),
        ];
        items.map(Bytes::from).into()
    }

    pub(super) fn decode(items: &[Bytes]) -> Option<Self> {
        let text = |index: usize| str::from_utf8(items.get(index)?).ok();
        Some(Self {
            protocol: match text(0)? {
                "2" => Protocol::Resp2,
                "3" => Protocol::Resp3,
                _ => return None,
            },
            may_write: text(1)?.parse().ok()?,
            database: text(2)?.parse().ok()?,
            has_written: text(3)?.parse().ok()?,
            name: text(4).filter(|name| name.bytes().all(|byte| byte.is_ascii_graphic()))?.to_owned(),
            address: text(5)?.parse().ok(),
        })
    }
}
