//! Authentication and authorization: access tokens, and what their roles allow.
//!
//! A protocol extracts the secret from its own wire format and calls [`authenticate`]. It then calls
//! [`Caller::authorize`] for each request, with the role and the tree that the request needs.

use std::fmt;

use tidewire_core::error::{Error, ErrorKind};

use crate::config::Role;
use crate::status::Status;

/// A token that grants a role on some or all trees.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessToken {
    /// The name used in messages.
    pub name: String,
    /// The secrets that clients may present. Several are valid at once while a token is being rotated.
    pub secrets: Vec<String>,
    /// The role that the token grants.
    pub role: Role,
    /// The trees that it applies to. An empty list means all trees.
    pub trees: Vec<String>,
}

impl fmt::Debug for AccessToken {
    /// Omits the secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} {:?})", self.name, self.role, self.trees)
    }
}

/// The authenticated sender of a request.
#[derive(Clone, Copy, Debug)]
pub enum Caller<'a> {
    /// No token is required, or the client presented the secret that allows everything.
    Unrestricted,
    Token(&'a AccessToken),
}

/// Identifies the caller that presented a secret. `unrestricted` is an optional secret that allows everything.
///
/// # Errors
/// `Unauthorized` if the secret is unknown.
#[inline] // It runs for each request, and this crate may not be optimized.
pub fn authenticate<'a>(
    presented: &[u8],
    tokens: &'a [AccessToken],
    unrestricted: Option<&str>,
) -> Result<Caller<'a>, Error> {
    // Every secret is compared, so that the response time does not reveal which one matched.
    let mut caller = None;
    for token in tokens {
        for secret in &token.secrets {
            if constant_time_eq(presented, secret.as_bytes()) {
                caller = Some(Caller::Token(token));
            }
        }
    }
    if unrestricted.is_some_and(|secret| constant_time_eq(presented, secret.as_bytes())) {
        caller = Some(Caller::Unrestricted);
    }
    let message = "unknown access token; use one from listen.token_file or [[tokens]]";
    caller.ok_or_else(|| Error::new(ErrorKind::Unauthorized, message))
}

impl Caller<'_> {
    /// Checks that the caller has the `needed` role and, if the request is about a tree, access to it.
    ///
    /// # Errors
    /// `Refused` if the token lacks either.
    #[inline] // It runs for each command, and this crate may not be optimized.
    pub fn authorize(&self, needed: Role, tree: Option<&str>) -> Result<(), Error> {
        let Self::Token(token) = self else { return Ok(()) };
        let (name, refused) = (&token.name, |message| Err(Error::new(ErrorKind::Refused, message)));
        if token.role < needed {
            return refused(format!(
                "the token {name} may {}, but this request needs a token that may {needed}",
                token.role
            ));
        }
        if tree.is_some_and(|tree| !self.sees(tree)) {
            return refused(format!(
                "the token {name} is limited to these trees: {}",
                token.trees.join(", ")
            ));
        }
        Ok(())
    }

    /// Whether the caller has access to a tree.
    #[inline]
    pub fn sees(&self, tree: &str) -> bool {
        match self {
            Self::Unrestricted => true,
            Self::Token(token) => token.trees.is_empty() || token.trees.iter().any(|own| own == tree),
        }
    }

    /// Whether the caller is limited to certain trees.
    pub fn is_limited(&self) -> bool {
        matches!(self, Self::Token(token) if !token.trees.is_empty())
    }

    /// Returns the caller's role.
    pub fn role(&self) -> Role {
        match self {
            Self::Unrestricted => Role::Admin,
            Self::Token(token) => token.role,
        }
    }

    /// Removes everything from a status that could name a tree outside the caller's access, and adds the caller's role.
    pub fn narrow(&self, status: &mut Status) {
        status.role = Some(self.role());
        if self.is_limited() {
            status.restrict_to(&|tree| self.sees(tree));
        }
    }
}

/// Compares in a time that depends on the lengths only.
#[inline]
fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    let differ = a.iter().zip(b).fold(0, |differ, (a, b)| std::hint::black_box(differ | (a ^ b)));
    a.len() == b.len() && differ == 0
}
