//! [`Rights`]: what an authenticated connection may do.

use std::sync::Arc;

use super::commands::{Access, Command};
use super::error::CommandError;
use crate::frontend::access::{AccessToken, Caller};

/// The token of a connection, or none if the server requires none. Cheap to clone, so a script can take it along.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rights(Option<Arc<AccessToken>>);

impl Rights {
    pub(crate) fn of(caller: Caller<'_>) -> Self {
        match caller {
            Caller::Unrestricted => Self(None),
            Caller::Token(token) => Self(Some(Arc::new(token.clone()))),
        }
    }

    pub(crate) fn caller(&self) -> Caller<'_> {
        self.0.as_deref().map_or(Caller::Unrestricted, Caller::Token)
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
