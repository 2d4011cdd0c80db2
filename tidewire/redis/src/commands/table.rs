//! The command table, and the errors for commands that are not in it.

use std::sync::LazyLock;

use super::definition::{Command, Handler};
use super::{clients, connection, diagnostics, info, introspection, unsupported};
use crate::error::{CommandError, MAX_QUOTED_BYTES, excerpt};
use crate::protocol::Args;

const FAMILIES: &[&[Command]] = &[
    connection::COMMANDS,
    clients::COMMANDS,
    diagnostics::COMMANDS,
    info::COMMANDS,
    introspection::COMMANDS,
    crate::connection::multi::COMMANDS,
    crate::pubsub::COMMANDS,
    #[cfg(feature = "lua")]
    crate::scripts::COMMANDS,
];

/// The size of the hash table, which is several times the number of commands so that searches are short.
const SLOTS: usize = 1024;
/// Longer names are not hashed, because no command has one.
const MAX_NAME_BYTES: usize = 32;

struct CommandTable {
    commands: Vec<Command>,
    /// Indexes into `commands`, placed by linear probing. Subcommands are not included.
    slots: Vec<Option<u16>>,
}

static TABLE: LazyLock<CommandTable> = LazyLock::new(|| {
    let commands = [FAMILIES, crate::data::FAMILIES].concat().concat();
    let mut table = CommandTable { commands, slots: vec![None; SLOTS] };
    for (index, command) in table.commands.iter_mut().enumerate() {
        command.index = index;
        if !command.name.contains('|') {
            let mut slot = first_slot(command.name.as_bytes());
            while table.slots[slot].is_some() {
                slot = (slot + 1) % SLOTS;
            }
            table.slots[slot] = u16::try_from(index).ok();
        }
    }
    table
});

/// Hashes a name without regard to case.
fn first_slot(name: &[u8]) -> usize {
    name.iter().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(usize::from(byte | 0x20)))
        % SLOTS
}

/// Returns all commands and subcommands, in the order of their indexes.
pub(crate) fn all() -> &'static [Command] {
    &TABLE.commands
}

/// Looks up a command by its name, in any case.
pub(crate) fn named(name: &[u8]) -> Option<&'static Command> {
    if name.len() > MAX_NAME_BYTES {
        return None;
    }
    let (table, mut slot): (&'static CommandTable, usize) = (&TABLE, first_slot(name));
    loop {
        let command = &table.commands[usize::from(table.slots[slot]?)];
        if name.eq_ignore_ascii_case(command.name.as_bytes()) {
            return Some(command);
        }
        slot = (slot + 1) % SLOTS;
    }
}

/// Returns the subcommands of a command, each with the second part of its name.
pub(crate) fn subcommands(
    parent: &'static Command,
) -> impl Iterator<Item = (&'static str, &'static Command)> {
    all().iter().filter_map(move |command| {
        Some((command.name.strip_prefix(parent.name)?.strip_prefix('|')?, command))
    })
}

/// Returns the command or subcommand that the arguments call.
pub(crate) fn find(args: Args<'_>) -> Option<&'static Command> {
    let command = named(args.get(0)?)?;
    if args.len() > 1 && has_subcommands(command) {
        return subcommands(command).find(|(name, _)| args.is(1, name)).map(|(_, subcommand)| subcommand);
    }
    Some(command)
}

fn has_subcommands(command: &Command) -> bool {
    // `COMMAND` is the only one that also works without a subcommand.
    matches!(command.handler, Handler::Subcommands) || command.name == "command"
}

/// Returns the error for nonempty arguments for which [`find`] found nothing.
pub(crate) fn unknown(args: Args<'_>) -> CommandError {
    if let Some(error) = unsupported::explain(args) {
        return error;
    }
    if let (Some(parent), Some(subcommand)) = (named(&args[0]), args.get(1)) {
        let advice = format!(". Try {} HELP.", parent.name.to_uppercase());
        return CommandError::quoting("unknown subcommand ", subcommand, &advice);
    }
    let mut quoted: Vec<u8> = Vec::new();
    for argument in args.skip(1).iter() {
        if quoted.len() >= MAX_QUOTED_BYTES {
            break;
        }
        let argument = excerpt(argument, MAX_QUOTED_BYTES - quoted.len());
        quoted.push(b'\'');
        quoted.extend_from_slice(argument);
        quoted.extend_from_slice(b"' ");
    }
    let start = CommandError::quoting("unknown command ", &args[0], ", with args beginning with: ");
    CommandError::from_text([start.text(), quoted.as_slice()].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_found_in_any_case_and_defined_once() {
        assert!(all().len() < SLOTS / 2);
        for command in all() {
            assert_eq!(command.name, command.name.to_lowercase());
            let found = match command.name.split_once('|') {
                None => named(command.name.to_uppercase().as_bytes()),
                Some((parent, name)) => named(parent.as_bytes())
                    .filter(|parent| has_subcommands(parent))
                    .and_then(|parent| subcommands(parent).find(|(other, _)| *other == name))
                    .map(|(_, subcommand)| subcommand),
            };
            assert_eq!(found.map(|found| found.index), Some(command.index), "{}", command.name);
        }
    }
}
