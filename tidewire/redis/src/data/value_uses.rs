//! The keys whose strings a command needs. Those on disk are fetched before it runs, so that writers do not wait.
//!
//! A command that is missing here still works, but reads its value while the tree is locked.

use tidewire_core::tree::ValueUse;

use crate::commands::{Command, CommandBatch};
use crate::protocol::Args;

/// Returns the keys whose strings a command is likely to need. For a script, these are the keys that it declares.
pub(crate) fn value_uses<'a>(
    command: &Command,
    args: Args<'a>,
) -> impl Iterator<Item = (&'a [u8], ValueUse)> + use<'a> {
    let (first, count, usage) = match command.name {
        "get" | "getset" | "getex" | "getdel" | "getrange" | "substr" | "append" | "setrange" | "rename"
        | "renamenx" | "copy" => (1, 1, ValueUse::Read),
        "set" if (3..args.len()).any(|index| args.is(index, "get")) => (1, 1, ValueUse::Read),
        "mget" => (1, args.len(), ValueUse::Read),
        "eval" | "evalsha" | "eval_ro" | "evalsha_ro" => {
            let declared = args.integer(2).ok().and_then(|count| usize::try_from(count).ok());
            (3, declared.unwrap_or(0), ValueUse::Read)
        }
        "expire" | "pexpire" | "expireat" | "pexpireat" => (1, 1, ValueUse::SetDeadline),
        _ => (0, 0, ValueUse::Read),
    };
    (first..args.len()).take(count).filter_map(move |index| Some((args.get(index)?, usage)))
}

impl CommandBatch {
    /// Returns the [`value_uses`] of all commands.
    pub(crate) fn value_uses(&self) -> impl Iterator<Item = (&[u8], ValueUse)> {
        (0..self.len()).map(|index| self.get(index)).flat_map(|(command, args)| value_uses(command, args))
    }
}
