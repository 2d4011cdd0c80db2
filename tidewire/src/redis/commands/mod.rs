//! The commands. Each file of this folder lists its own in a `COMMANDS` constant, and [`table`] joins those lists.

mod batch;
mod connection;
mod definition;
mod glob;
mod info;
mod introspection;
mod strings;
mod table;
mod unsupported;

pub(crate) use batch::CommandBatch;
pub(crate) use definition::{Access, BlockedReply, Command, Handler, flags};
pub(crate) use table::{all, find, unknown};

/// The version that `HELLO` and `INFO` report. Libraries choose their commands by it.
const REDIS_VERSION: &str = "7.0.0";
