//! [`CommandError`]: an error reply, and the mapping from Tidewire's errors to Redis error codes.

use std::borrow::Cow;
use std::fmt::Display;

use tidewire_core::error::{Error, ErrorDetail, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::tree::OperationError;

/// The text of an error reply, starting with its code. It can quote arguments, so it may not be UTF-8.
///
/// Client libraries match on some of these texts, so those that Redis also has must stay exactly as they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommandError(Cow<'static, [u8]>);

impl CommandError {
    pub(crate) const SYNTAX: Self = Self::fixed("ERR syntax error");
    pub(crate) const NOT_AN_INTEGER: Self = Self::fixed("ERR value is not an integer or out of range");
    pub(crate) const NOT_A_FLOAT: Self = Self::fixed("ERR value is not a valid float");
    pub(crate) const NEGATIVE_TIMEOUT: Self = Self::fixed("ERR timeout is negative");
    pub(crate) const WRONG_TYPE: Self =
        Self::fixed("WRONGTYPE Operation against a key holding the wrong kind of value");
    pub(crate) const NO_AUTH: Self = Self::fixed("NOAUTH Authentication required.");
    pub(crate) const WRONG_PASSWORD: Self =
        Self::fixed("WRONGPASS invalid username-password pair or user is disabled.");
    pub(crate) const LOADING: Self = Self::fixed("LOADING Redis is loading the dataset in memory");
    pub(crate) const MAX_CLIENTS: Self = Self::fixed("ERR max number of clients reached");
    pub(crate) const BUFFERS_FULL: Self =
        Self::fixed("ERR too many large requests and replies are in progress; retry in a moment");
    /// Closes the connection in place of a reply. That is how Redis reports a shutdown, and the only way to tell a client
    /// that a write may have happened.
    pub(crate) const DISCONNECT: Self = Self::fixed("LOADING the connection is closing");

    /// Creates an error from a complete text, including its code.
    pub(crate) const fn fixed(text: &'static str) -> Self {
        Self(Cow::Borrowed(text.as_bytes()))
    }

    /// Like [`fixed`](Self::fixed), for a text that is built at run time.
    pub(crate) fn from_text(text: impl Into<Vec<u8>>) -> Self {
        Self(Cow::Owned(text.into()))
    }

    /// Creates an error with the code `ERR`.
    pub(crate) fn new(message: impl Display) -> Self {
        Self::from_text(format!("ERR {message}"))
    }

    /// Creates an error for a command that has not run. Client libraries retry after its code.
    pub(crate) fn loading(reason: impl Display) -> Self {
        Self::from_text(format!("LOADING {reason}"))
    }

    /// Creates an `ERR` that quotes an argument between two texts.
    pub(crate) fn quoting(before: &str, argument: &[u8], after: &str) -> Self {
        let quoted = excerpt(argument, MAX_QUOTED_BYTES);
        Self::from_text([b"ERR ", before.as_bytes(), b"'", quoted, b"'", after.as_bytes()].concat())
    }

    pub(crate) fn wrong_arity(command: &str) -> Self {
        Self::new(format_args!("wrong number of arguments for '{command}' command"))
    }

    /// Whether clients react by sending the command again.
    pub(crate) fn causes_retry(&self) -> bool {
        self.0.starts_with(b"LOADING ")
    }

    pub(crate) fn text(&self) -> &[u8] {
        &self.0
    }
}

/// Checks the outcomes of a command that needs several writes. It cannot get `LOADING` once a part has been written.
pub(crate) fn check_parts(
    outcomes: Vec<Result<Option<Version>, Error>>,
    has_written: &mut bool,
) -> Result<(), CommandError> {
    *has_written |= outcomes.iter().any(|outcome| match outcome {
        Ok(version) => version.is_some(),
        Err(error) => error.detail() == Some(ErrorDetail::OutcomeUnknown),
    });
    match outcomes.into_iter().find_map(Result::err).map(CommandError::from) {
        Some(error) if *has_written && error.causes_retry() => Err(CommandError::DISCONNECT),
        error => error.map_or(Ok(()), Err),
    }
}

/// The most bytes of an argument that an error quotes.
pub(crate) const MAX_QUOTED_BYTES: usize = 128;

/// Returns the part of an argument that Redis would quote: at most `max` bytes, and nothing after a zero byte.
pub(crate) fn excerpt(argument: &[u8], max: usize) -> &[u8] {
    let start = &argument[..argument.len().min(max)];
    &start[..memchr::memchr(0, start).unwrap_or(start.len())]
}

impl From<Error> for CommandError {
    /// `NOPERM` is left to the check of a token's rights, because a tree also refuses writes for other reasons.
    fn from(error: Error) -> Self {
        if error.is_memory_full() {
            Self::from_text(format!("OOM command not allowed when used memory > 'maxmemory'. {error}"))
        } else if error.detail() == Some(ErrorDetail::OutcomeUnknown) || error.is_shutting_down() {
            Self::DISCONNECT
        } else if error.is_temporary_refusal() {
            Self::loading(error)
        } else if error.kind() == ErrorKind::Unauthorized {
            Self::WRONG_PASSWORD
        } else {
            Self::new(error)
        }
    }
}

impl From<OperationError> for CommandError {
    fn from(error: OperationError) -> Self {
        match error {
            OperationError::WrongType(_) => Self::WRONG_TYPE,
            OperationError::NotAnInteger => Self::NOT_AN_INTEGER,
            OperationError::NotAFloat => Self::NOT_A_FLOAT,
            OperationError::Overflow => Self::fixed("ERR increment or decrement would overflow"),
            other => Error::from(other).into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_gets_the_code_that_clients_expect() {
        for (error, start) in [
            (Error::memory_full("full"), "OOM "),
            (Error::home_waiting("not ready"), "LOADING not ready"),
            (Error::new(ErrorKind::Busy, "busy"), "LOADING busy"),
            (Error::new(ErrorKind::Unauthorized, "unknown token"), "WRONGPASS "),
            (Error::new(ErrorKind::Unavailable, "retired").needing_operator(), "ERR retired"),
        ] {
            let reply = CommandError::from(error);
            assert!(reply.text().starts_with(start.as_bytes()), "{}", reply.text().escape_ascii());
        }
    }

    #[test]
    fn a_command_gets_loading_only_if_none_of_its_parts_was_written() {
        let refused = || Err(Error::home_waiting("not ready"));
        assert_eq!(
            check_parts(vec![Ok(None), refused()], &mut false),
            Err(CommandError::loading("not ready"))
        );
        assert_eq!(check_parts(vec![refused()], &mut true), Err(CommandError::DISCONNECT));
        let unknown = Err(Error::outcome_unknown("no answer"));
        assert_eq!(check_parts(vec![refused(), unknown], &mut false), Err(CommandError::DISCONNECT));
    }
}
