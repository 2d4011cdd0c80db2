//! The wire format, RESP: parsing requests and writing replies. Nothing here does I/O or knows any command.

mod args;
mod inline;
mod number;
mod parser;
mod reply;

#[cfg(test)]
mod tests;

pub(crate) use args::{Args, Span};
#[cfg(feature = "lua")]
pub(crate) use number::push_integer;
pub(crate) use number::{format_double, parse_integer};
pub(crate) use parser::{RequestLimits, RequestParser};
pub(crate) use reply::{MAX_REPLY_BYTES, Protocol, ReplyWriter, too_large};
