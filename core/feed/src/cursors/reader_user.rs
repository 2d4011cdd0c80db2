//! [`ReaderUser`]: who uses a named reader, which decides whether the request may move it.

use crate::error::{Error, ErrorKind};
use crate::id::ReaderName;

/// The sender of a request for a named reader. A reader belongs to the first user that opens it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReaderUser {
    /// A client of a site without access tokens. It may move every reader, and owns none.
    Anonymous,
    /// The program that embeds the site, or a client with the unnamed token that allows everything.
    Unrestricted,
    /// A client with a named token.
    Token {
        /// The name of the token, which stays the same when its secret is rotated.
        name: String,
        /// Whether the token may move the readers of others.
        is_admin: bool,
    },
}

impl ReaderUser {
    /// Checks that this user may move a reader that belongs to `owner`.
    pub(super) fn check(&self, reader: &ReaderName, owner: Option<&str>) -> Result<(), Error> {
        let (Self::Token { name, is_admin: false }, Some(owner)) = (self, owner) else { return Ok(()) };
        let owner = match owner {
            owner if owner == name => return Ok(()),
            "" => "the site's own program or listen.token_file".to_owned(),
            owner => format!("the token {owner}"),
        };
        let message = format!(
            "the token {name} may not use the reader {reader}, because it belongs to {owner}; choose another name, \
             or let an admin free this one with `tidewire readers remove {reader}`"
        );
        Err(Error::new(ErrorKind::Refused, message))
    }

    /// Returns the owner that an ownerless reader gets when this user opens it. An admin who `restarts` an existing
    /// reader may be acting for its program, which must not be locked out.
    pub(super) fn claim(&self, restarts: bool) -> Option<String> {
        match self {
            Self::Anonymous => None,
            Self::Unrestricted | Self::Token { is_admin: true, .. } if restarts => None,
            Self::Unrestricted => Some(String::new()),
            Self::Token { name, .. } => Some(name.clone()),
        }
    }
}
