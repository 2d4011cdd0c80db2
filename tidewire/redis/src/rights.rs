//! [`Rights`]: what an authenticated connection may do.

use std::sync::Arc;

use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::accepted_tokens::AcceptedTokens;
use tidewire_cluster::frontend::access::{AccessToken, Caller, authenticate};

use super::commands::{Access, Command};
use super::error::CommandError;

/// A password, and its token at the time when it was checked.
struct Login {
    /// `None` if another site has checked it.
    secret: Option<Vec<u8>>,
    token: AccessToken,
}

/// The token of a connection, or none if the server requires none. Cheap to clone, so a script can take it along.
#[derive(Clone, Default)]
pub(crate) struct Rights(Option<Arc<Login>>);

impl Rights {
    /// Returns the rights of a password, or `WRONGPASS`.
    pub(crate) fn of(secret: &[u8], tokens: &[AccessToken]) -> Result<Self, CommandError> {
        Ok(match authenticate(secret, tokens, None)? {
            Caller::Unrestricted => Self(None),
            Caller::Token(token) => {
                Self(Some(Arc::new(Login { secret: Some(secret.to_vec()), token: token.clone() })))
            }
        })
    }

    /// Returns the rights of a connection that has moved here. In errors, `name` follows the words "the token".
    pub(crate) fn granted(name: String, role: Role, tree: &str) -> Self {
        let token = AccessToken { name, secrets: Vec::new(), role, trees: vec![tree.to_owned()] };
        Self(Some(Arc::new(Login { secret: None, token })))
    }

    /// Returns the rights that the same password has now. A reload that takes rights away closes the connection, but
    /// one that adds rights is noticed only through this.
    pub(crate) fn reloaded(&self, accepted: &AcceptedTokens) -> Result<Self, CommandError> {
        match (self.0.as_ref().and_then(|login| login.secret.as_ref()), accepted.current()) {
            (Some(secret), Some(tokens)) => Self::of(secret, &tokens),
            _ => Ok(self.clone()),
        }
    }

    pub(crate) fn caller(&self) -> Caller<'_> {
        self.0.as_deref().map_or(Caller::Unrestricted, |login| Caller::Token(&login.token))
    }

    /// Fails with `NOPERM` unless the token may run the command on this tree.
    pub(crate) fn check(&self, command: &Command, tree: &str) -> Result<(), CommandError> {
        let Access::Tree(role) = command.access else { return Ok(()) };
        self.caller().authorize(role, Some(tree)).map_err(|reason| {
            let name = command.name;
            CommandError::from_text(format!(
                "NOPERM this user has no permissions to run the '{name}' command: {reason}"
            ))
        })
    }
}
