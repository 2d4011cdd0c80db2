//! The commands for strings.

use bytes::Bytes;
use tidewire_core::tree::Tree;

use super::definition::flags::{DENYOOM, FAST, READONLY, WRITE};
use super::definition::{Command, Handler};
use crate::redis::error::CommandError;
use crate::redis::protocol::{Args, ReplyWriter};
use crate::redis::session::Session;

pub(super) const COMMANDS: &[Command] = &[
    Command::new("get", 2, READONLY | FAST, Handler::Immediate(get)).with_keys(1, 1, 1),
    Command::new("set", -3, WRITE | DENYOOM, Handler::Write(set)).with_keys(1, 1, 1),
];

fn get(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    Tree::check_key(&args[1])?;
    reply.bulk_or_null(session.tree()?.get(&args[1]).map(|found| found.value));
    Ok(())
}

fn set(args: Args<'_>) -> Result<(Bytes, Bytes), CommandError> {
    if args.len() > 3 {
        return Err(CommandError::SYNTAX);
    }
    Ok((Bytes::copy_from_slice(&args[1]), Bytes::copy_from_slice(&args[2])))
}
